/* Parses the JSON replies of name nodes, data nodes and HttpFS. Strings are borrowed. Thread:
 * any. */
#ifndef ALX_UFS_HDFS_ANSWER_H
#define ALX_UFS_HDFS_ANSWER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/ufs/ufs.h"

struct hdfs_reply {
    const char *text; /* not NUL-terminated */
    size_t bytes;
};

/* The functions below return UNAVAILABLE if the reply is truncated or is not from WebHDFS. */

/* Parse a GETFILESTATUS reply. FAILED_PRECONDITION: neither a file nor a directory. */
ALX_MUST_USE enum alx_code hdfs_reply_status(struct hdfs_reply answer, struct ufs_status *out,
                                             struct alx_error *err);
/* Parse {"boolean": true}, by which some operations report whether they took effect. */
ALX_MUST_USE enum alx_code hdfs_reply_boolean(struct hdfs_reply answer, bool *out,
                                              struct alx_error *err);
/* Parse a GETSTATUS reply. */
ALX_MUST_USE enum alx_code hdfs_reply_space(struct hdfs_reply answer, int64_t *out_total_bytes,
                                            int64_t *out_used_bytes, struct alx_error *err);

struct hdfs_page {
    size_t count;                    /* entries of all kinds */
    uint64_t left;                   /* entries remaining after this page */
    char last[LIMIT_NAME_BYTES + 1]; /* the next page starts after this name */
    bool stopped;                    /* @visit returned false */
};
/* Parse a LISTSTATUS_BATCH reply. @visit sees only files and directories. NOT_FOUND (posix
 * ENOTDIR): the path is a file. */
ALX_MUST_USE enum alx_code hdfs_reply_page(struct hdfs_reply answer, ufs_visit_fn visit,
                                           void *context, struct hdfs_page *out,
                                           struct alx_error *err);

/* From a GET_BLOCK_LOCATIONS reply, append "IP:PORT," of the data node with web address @node, for
 * use in excludedatanodes. Appends nothing unless the block has more than @failed_count
 * replicas. */
void hdfs_reply_exclude(struct hdfs_reply answer, const char *node, unsigned failed_count,
                        struct buf *out);

/* Translate an error reply. The exception name takes precedence over the HTTP status. */
enum alx_code hdfs_reply_fail(int http_status, struct hdfs_reply answer, struct alx_error *err);
/* Return true if a retry may succeed, perhaps on another name node: this one is a standby or is
 * starting. */
bool hdfs_reply_is_transient(int http_status, struct hdfs_reply answer);

/* Update *status after SETTIMES, including its content hash, which consists of file id, length and
 * mtime. */
void hdfs_status_set_time(struct ufs_status *status, int64_t mtime_ms);

#endif
