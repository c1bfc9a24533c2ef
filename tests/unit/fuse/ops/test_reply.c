#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/base/status.h"
#include "fuse/ops/ops.h"

static int errno_for(enum op op, int error)
{
    struct alx_error err;

    (void)alx_from_errno(&err, error, "a call");
    return reply_errno_for(op, &err);
}

static void transport_errors_become_eio(void **state)
{
    static const int errors[] = {ECONNRESET, ECONNREFUSED, ECONNABORTED, EPIPE,       ENOTCONN,
                                 ETIMEDOUT,  EHOSTUNREACH, EHOSTDOWN,    ENETUNREACH, EAGAIN,
                                 ECANCELED,  EMSGSIZE,     ENODEV,       ENOSYS};

    (void)state;
    for (int op = 0; op < OP_COUNT; op++) {
        for (size_t i = 0; i < sizeof(errors) / sizeof(errors[0]); i++) {
            assert_int_equal(errno_for((enum op)op, errors[i]), EIO);
        }
    }
    assert_int_equal(reply_errno_for(OP_flush, &(struct alx_error){.code = ALX_CANCELLED}), EIO);
    assert_int_equal(reply_errno_for(OP_read, &(struct alx_error){.code = ALX_DEADLINE_EXCEEDED}),
                     EIO);
}

static void file_system_errors_pass(void **state)
{
    static const int errors[] = {ENOSPC, EDQUOT, EACCES, EPERM, EROFS, ESTALE, EFBIG, EINTR};

    (void)state;
    for (size_t i = 0; i < sizeof(errors) / sizeof(errors[0]); i++) {
        assert_int_equal(errno_for(OP_flush, errors[i]), errors[i]);
    }
    assert_int_equal(errno_for(OP_rename, EINVAL), EINVAL);
    assert_int_equal(errno_for(OP_write, EOPNOTSUPP), EOPNOTSUPP);
}

static void a_failed_sync_does_not_look_unsupported(void **state)
{
    (void)state;
    assert_int_equal(errno_for(OP_fsync, EINVAL), EIO);
    assert_int_equal(errno_for(OP_fsync, EOPNOTSUPP), EIO);
    assert_int_equal(errno_for(OP_flush, EINVAL), EIO);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(transport_errors_become_eio),
        cmocka_unit_test(file_system_errors_pass),
        cmocka_unit_test(a_failed_sync_does_not_look_unsupported),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
