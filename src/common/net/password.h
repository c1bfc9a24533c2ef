/* The password of the web ports: the first line of a file. Servers and the command line read the same one.
 * Thread: any that may wait for a disk. */
#ifndef ALX_NET_PASSWORD_H
#define ALX_NET_PASSWORD_H

#include <stdbool.h>

#include "common/base/limits.h"
#include "common/base/status.h"

struct password {
    char text[LIMIT_PASSWORD_BYTES + 1]; /* zeros to its end */
};

/* INVALID_ARGUMENT: the line is empty, or too long. No message has anything of the file's content. */
ALX_MUST_USE enum alx_code password_read(const char *path, struct password *out_password,
                                         struct alx_error *err);
/* How long it takes tells nothing of @password. */
bool password_matches(const struct password *password, const char *given);

#endif
