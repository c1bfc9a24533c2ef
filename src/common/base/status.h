/* Errors: a gRPC code, the errno that a POSIX caller should see, and a message. Thread: any;
 * nothing allocates. */
#ifndef ALX_BASE_STATUS_H
#define ALX_BASE_STATUS_H

#include <errno.h>
#include <stdarg.h>
#include <stdbool.h>

#include "alluxd/status.h"

#define ALX_PRINTF(fmt, args) __attribute__((format(printf, fmt, args)))

/* Fill @err (may be NULL) and return @code, so that failing is one line:
 * return alx_fail(err, ALX_NOT_FOUND, "inode %" PRIu64, id); */
enum alx_code alx_fail(struct alx_error *err, enum alx_code code, const char *format, ...)
    ALX_PRINTF(3, 4);

/* As alx_fail() with the errno a POSIX caller should see (ENOTEMPTY, EISDIR ...). */
enum alx_code alx_fail_posix(struct alx_error *err, enum alx_code code, int posix,
                             const char *format, ...) ALX_PRINTF(4, 5);

/* Prefix the message with what was being tried: "loading /a: <old message>". Returns err->code. */
enum alx_code alx_wrap(struct alx_error *err, const char *format, ...) ALX_PRINTF(2, 3);

/* Translate an errno where it enters: "<what>: <strerror>"; err->posix keeps the errno. */
enum alx_code alx_from_errno(struct alx_error *err, int error, const char *format, ...)
    ALX_PRINTF(3, 4);

void alx_error_clear(struct alx_error *err);

/* Marks an UNAVAILABLE or DEADLINE_EXCEEDED as caused by the UFS, not by the server that reports
 * it. Callers see EIO. */
#define ALX_ERRNO_UFS EREMOTEIO
/* Likewise, but other requests have already timed out on this UFS: do not retry. */
#define ALX_ERRNO_UFS_UNAVAILABLE EHOSTDOWN
/* The UFS is up and refused a worker's read. Another worker may succeed; waiting will not help. */
#define ALX_ERRNO_UFS_REFUSED EKEYREJECTED

/* Mark an UNAVAILABLE or DEADLINE_EXCEEDED as caused by the UFS. Other errors are unchanged.
 * Returns @code. */
enum alx_code alx_blame_ufs(enum alx_code code, struct alx_error *err);
bool alx_error_is_ufs(const struct alx_error *err);

#endif
