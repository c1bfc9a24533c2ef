/* Copy files in parallel. The caller walks a tree and adds its files one by one. After a failed
 * copy, files that have not started are skipped. After a failed walk, files already added are still
 * copied. copy_finish() returns either error. Each completed file is printed to standard output.
 * Thread: call all functions from the walking thread. */
#ifndef ALX_CLI_COPY_H
#define ALX_CLI_COPY_H

#include "client/private_api.h"

#define COPY_LOCAL_SCHEME "file://" /* prefix of local paths in arguments and output */

struct copy;

struct copy_options {
    enum { COPY_INSIDE, COPY_FROM_LOCAL, COPY_TO_LOCAL } kind;
    unsigned threads;
    bool preserve; /* COPY_INSIDE: keep mode, owner and group */
};

ALX_MUST_USE enum alx_code copy_start(struct alx_fs *fs, const struct copy_options *options,
                                      struct copy **out_copy, struct alx_error *err);
/* Queue a copy of the file @from to @to; the strings are duplicated. Block while all threads are
 * busy. Return false after any failure: the caller should stop walking. */
bool copy_add(struct copy *copy, const char *from, const char *to);
/* Record that the walk ended with @err. */
void copy_fail_walk(struct copy *copy, const struct alx_error *err);
/* Wait for the running copies and free @copy. */
ALX_MUST_USE enum alx_code copy_finish(struct copy *copy, struct alx_error *err);

#endif
