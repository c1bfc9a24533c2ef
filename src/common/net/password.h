/* The password of the web ports, which is the first line of a file. Servers and the command line
 * read the same file. Thread: any that may block on disk I/O. */
#ifndef ALX_NET_PASSWORD_H
#define ALX_NET_PASSWORD_H

#include <stdbool.h>

#include "common/base/limits.h"
#include "common/base/status.h"

struct password {
    char text[LIMIT_PASSWORD_BYTES + 1]; /* zero-padded */
};

/* INVALID_ARGUMENT: the line is empty or too long. Error messages never include file contents. */
ALX_MUST_USE enum alx_code password_read(const char *path, struct password *out_password,
                                         struct alx_error *err);
/* Compare in constant time. */
bool password_matches(const struct password *password, const char *given);

#endif
