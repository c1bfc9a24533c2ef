/* Hadoop's configuration files, such as core-site.xml and hdfs-site.xml.
 * Thread: any, once it is loaded. */
#ifndef ALX_UFS_HDFS_HADOOP_CONF_H
#define ALX_UFS_HDFS_HADOOP_CONF_H

#include <stdbool.h>

#include "common/base/status.h"

struct hadoop_conf;

/* Load the colon-separated @files. Later files override earlier ones, except for final properties.
 * Missing files are skipped unless @required.
 * INVALID_ARGUMENT  malformed XML (the message has the line), or not a Hadoop file
 * NOT_FOUND         a @required file is missing */
ALX_MUST_USE enum alx_code hadoop_conf_load(const char *files, bool required,
                                            struct hadoop_conf **out_conf, struct alx_error *err);
void hadoop_conf_free(struct hadoop_conf *conf); /* NULL is a no-op */

/* Return the value with ${other.key} and ${env.NAME} expanded, or NULL if unset. @conf owns it. */
const char *hadoop_conf_get(const struct hadoop_conf *conf, const char *key);
/* Look up "FIRST.SECOND.THIRD", omitting NULL parts. Hadoop names the keys of a name service and of
 * a name node this way. */
const char *hadoop_conf_get_of(const struct hadoop_conf *conf, const char *first,
                               const char *second, const char *third);

#endif
