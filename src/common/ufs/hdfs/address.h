/* Resolves a URI to the WebHDFS addresses of its name nodes, or to an HttpFS address, without
 * network access. Thread: any. */
#ifndef ALX_UFS_HDFS_ADDRESS_H
#define ALX_UFS_HDFS_ADDRESS_H

#include <stdbool.h>
#include <stddef.h>

#include "common/base/limits.h"
#include "common/base/status.h"
#include "common/ufs/hdfs/hadoop_conf.h"

#define HDFS_NODES_MAX 8u
#define HDFS_NODE_BYTES 288u /* "https://", a host name of 255 bytes, ":65535" */

struct hdfs_address {
    char nodes[HDFS_NODES_MAX][HDFS_NODE_BYTES]; /* "http://nn1:9870"; any of them may be active */
    size_t node_count;                           /* 1 or more */
    bool guessed;                    /* hdfs:// with a host that is not in the configuration */
    char root[LIMIT_PATH_BYTES + 1]; /* "/data", as written; "" for the whole file system */
};

struct hdfs_uri {
    const char *scheme; /* "hdfs", "webhdfs", "swebhdfs" (with TLS) or "httpfs" */
    const char *root;   /* HOST[:PORT] or a configured name service, followed by a path */
};

/* Resolve @uri. hdfs:///a uses fs.defaultFS. For hdfs://, the web ports come from @hadoop or
 * default to those of Hadoop 3. INVALID_ARGUMENT: @uri has no host. */
ALX_MUST_USE enum alx_code hdfs_address_find(const struct hdfs_uri *uri,
                                             const struct hadoop_conf *hadoop,
                                             struct hdfs_address *out, struct alx_error *err);

#endif
