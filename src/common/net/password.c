#include "common/net/password.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "common/base/io.h"

enum alx_code password_read(const char *path, struct password *out_password, struct alx_error *err)
{
    char start[LIMIT_PASSWORD_BYTES + 2] = {0};
    int fd = open(path, O_RDONLY | O_CLOEXEC), error;
    ssize_t count;
    size_t bytes;

    if (fd < 0) {
        return alx_from_errno(err, errno, "opening %s", path);
    }
    count = io_read(fd, start, sizeof(start) - 1, 0);
    error = errno;
    (void)close(fd); /* nothing was written */
    if (count < 0) {
        return alx_from_errno(err, error, "reading %s", path);
    }
    bytes = strcspn(start, "\r\n");
    if (bytes == 0 || bytes > LIMIT_PASSWORD_BYTES) {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "the first line of %s must be a password of 1 to %u bytes", path,
                        LIMIT_PASSWORD_BYTES);
    }
    *out_password = (struct password){0};
    memcpy(out_password->text, start, bytes);
    return ALX_OK;
}

bool password_matches(const struct password *password, const char *given)
{
    struct password padded = {0};
    volatile unsigned char different = 0; /* keeps the compiler from exiting the loop early */

    /* An overlong password also fills the last byte, and differs there. */
    memcpy(padded.text, given, strnlen(given, sizeof(padded.text)));
    for (size_t i = 0; i < sizeof(padded.text); i++) {
        different |= (unsigned char)(password->text[i] ^ padded.text[i]);
    }
    return different == 0;
}
