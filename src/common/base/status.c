#include "common/base/status.h"

#include <stdio.h>
#include <string.h>

static const struct {
    const char *name;
    int posix;
} codes[] = {
#define CODE_ROW(name, number, posix) [number] = {#name, posix},
    ALX_CODE_MAP(CODE_ROW)
#undef CODE_ROW
};

#define CODE_COUNT ((int)(sizeof(codes) / sizeof(codes[0])))

const char *alx_code_name(int code)
{
    return code >= 0 && code < CODE_COUNT ? codes[code].name : "UNKNOWN";
}

static bool is_ufs_errno(int posix)
{
    return posix == ALX_ERRNO_UFS || posix == ALX_ERRNO_UFS_UNAVAILABLE ||
           posix == ALX_ERRNO_UFS_REFUSED;
}

int alx_error_errno(const struct alx_error *err)
{
    if (err->posix != 0) {
        return is_ufs_errno(err->posix) ? EIO : err->posix;
    }
    return (int)err->code >= 0 && (int)err->code < CODE_COUNT ? codes[err->code].posix : EIO;
}

enum alx_code alx_blame_ufs(enum alx_code code, struct alx_error *err)
{
    if (err != NULL && (code == ALX_UNAVAILABLE || code == ALX_DEADLINE_EXCEEDED) &&
        !is_ufs_errno(err->posix)) {
        err->posix = ALX_ERRNO_UFS;
    }
    return code;
}

bool alx_error_is_ufs(const struct alx_error *err)
{
    return is_ufs_errno(err->posix) &&
           (err->code == ALX_UNAVAILABLE || err->code == ALX_DEADLINE_EXCEEDED);
}

static void fill_error(struct alx_error *err, enum alx_code code, int posix, const char *format,
                       va_list args)
{
    err->code = code;
    err->posix = posix;
    (void)vsnprintf(err->message, sizeof(err->message), format, args); /* may truncate */
}

enum alx_code alx_fail(struct alx_error *err, enum alx_code code, const char *format, ...)
{
    va_list args;

    if (err != NULL) {
        va_start(args, format);
        fill_error(err, code, 0, format, args);
        va_end(args);
    }
    return code;
}

enum alx_code alx_fail_posix(struct alx_error *err, enum alx_code code, int posix,
                             const char *format, ...)
{
    va_list args;

    if (err != NULL) {
        va_start(args, format);
        fill_error(err, code, posix, format, args);
        va_end(args);
    }
    return code;
}

enum alx_code alx_wrap(struct alx_error *err, const char *format, ...)
{
    char old[ALX_ERROR_MESSAGE_MAX];
    va_list args;
    size_t used;

    if (err == NULL) {
        return ALX_UNKNOWN;
    }
    memcpy(old, err->message, sizeof(old));
    va_start(args, format);
    fill_error(err, err->code, err->posix, format, args);
    va_end(args);
    used = strlen(err->message);
    (void)snprintf(err->message + used, sizeof(err->message) - used, ": %s", old);
    return err->code;
}

static enum alx_code code_of_errno(int error)
{
    switch (error) {
    case 0:
        return ALX_OK;
    case ENOENT:
    case ESTALE:
        return ALX_NOT_FOUND;
    case EEXIST:
        return ALX_ALREADY_EXISTS;
    case EACCES:
    case EPERM:
    case EROFS:
        return ALX_PERMISSION_DENIED;
    case EINVAL:
    case ENAMETOOLONG:
    case ENOTDIR:
    case EISDIR:
    case ELOOP:
    case EXDEV:
        return ALX_INVALID_ARGUMENT;
    case ENOTEMPTY:
    case EBUSY:
        return ALX_FAILED_PRECONDITION;
    case ENOSPC:
    case EDQUOT:
    case ENOMEM:
    case EMFILE:
    case ENFILE:
        return ALX_RESOURCE_EXHAUSTED;
    case ETIMEDOUT:
        return ALX_DEADLINE_EXCEEDED;
    case ECANCELED:
    case EINTR:
        return ALX_CANCELLED;
    case EAGAIN:
    case ECONNREFUSED:
    case ECONNRESET:
    case ECONNABORTED:
    case ENOTCONN:
    case EPIPE:
    case EHOSTUNREACH:
    case ENETUNREACH:
    case EHOSTDOWN:
    case EIO:
        return ALX_UNAVAILABLE;
    case ENOSYS:
    case EOPNOTSUPP:
        return ALX_UNIMPLEMENTED;
    default:
        return ALX_UNKNOWN;
    }
}

enum alx_code alx_from_errno(struct alx_error *err, int error, const char *format, ...)
{
    enum alx_code code = code_of_errno(error);
    char reason[128];
    va_list args;
    size_t used;

    if (err == NULL) {
        return code;
    }
    va_start(args, format);
    /* A peer that is down must not look like an unavailable UFS, whose mark has the same number. */
    fill_error(err, code, error == ALX_ERRNO_UFS_UNAVAILABLE ? EHOSTUNREACH : error, format, args);
    va_end(args);
    used = strlen(err->message);
    (void)snprintf(err->message + used, sizeof(err->message) - used, ": %s",
                   strerror_r(error, reason, sizeof(reason)));
    return code;
}

void alx_error_clear(struct alx_error *err)
{
    if (err != NULL) {
        err->code = ALX_OK;
        err->posix = 0;
        err->message[0] = '\0';
    }
}
