/* Status codes of the client library and the servers: the 17 codes of gRPC. Any thread may
 * call the functions, and they cannot fail. */
#ifndef ALLUXD_STATUS_H
#define ALLUXD_STATUS_H

#ifdef __cplusplus
extern "C" {
#endif

#define ALX_MUST_USE __attribute__((warn_unused_result))

/* X(name, gRPC number, errno shown when the error carries none) */
#define ALX_CODE_MAP(X)                                                                            \
    X(OK, 0, 0)                                                                                    \
    X(CANCELLED, 1, ECANCELED)                                                                     \
    X(UNKNOWN, 2, EIO)                                                                             \
    X(INVALID_ARGUMENT, 3, EINVAL)                                                                 \
    X(DEADLINE_EXCEEDED, 4, ETIMEDOUT)                                                             \
    X(NOT_FOUND, 5, ENOENT)                                                                        \
    X(ALREADY_EXISTS, 6, EEXIST)                                                                   \
    X(PERMISSION_DENIED, 7, EACCES)                                                                \
    X(RESOURCE_EXHAUSTED, 8, ENOSPC)                                                               \
    X(FAILED_PRECONDITION, 9, EIO)                                                                 \
    X(ABORTED, 10, EIO)                                                                            \
    X(OUT_OF_RANGE, 11, EIO)                                                                       \
    X(UNIMPLEMENTED, 12, EOPNOTSUPP)                                                               \
    X(INTERNAL, 13, EIO)                                                                           \
    X(UNAVAILABLE, 14, EIO)                                                                        \
    X(DATA_LOSS, 15, EIO)                                                                          \
    X(UNAUTHENTICATED, 16, EACCES)

enum alx_code {
#define ALX_CODE_ENUM(name, number, posix) ALX_##name = number,
    ALX_CODE_MAP(ALX_CODE_ENUM)
#undef ALX_CODE_ENUM
};

#define ALX_ERROR_MESSAGE_MAX 512

/* Describes a failure. The caller provides the storage, so failing allocates nothing. */
struct alx_error {
    enum alx_code code;
    int posix; /* errno for the user; 0: the default errno of @code */
    char message[ALX_ERROR_MESSAGE_MAX];
};

/* Return the name of @code ("NOT_FOUND", ...) as a static string; "UNKNOWN" if out of range. */
const char *alx_code_name(int code);

/* Return the errno of @err: its own, or the default for its code. */
int alx_error_errno(const struct alx_error *err);

#ifdef __cplusplus
}
#endif
#endif
