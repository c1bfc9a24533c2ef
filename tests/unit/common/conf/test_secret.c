/* Detection of property values that must be masked. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/conf/secret.h"

static void keys_and_embedded_passwords_are_secret(void **state)
{
    static const char proxy[] = "alluxio.underfs.s3.proxy.host";

    (void)state;
    assert_true(conf_is_secret("alluxio.underfs.cephfs.conf.options", "key=AQ=="));
    assert_true(conf_is_secret("fs.s3a.access.key", "A"));
    assert_true(conf_is_secret("fs.s3a.encryption.key", "A"));
    assert_true(conf_is_secret(proxy, "user:pass@proxy"));
    assert_true(conf_is_secret(proxy, "http://user:pa/ss@proxy:3128"));
    assert_false(conf_is_secret(proxy, "http://proxy:3128"));
    assert_false(conf_is_secret(proxy, "http://user@proxy:3128"));
    assert_false(conf_is_secret(proxy, NULL));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(keys_and_embedded_passwords_are_secret),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
