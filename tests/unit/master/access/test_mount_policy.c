#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "master/access/mount_policy.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

static struct conf *conf_with(const char *prefixes)
{
    struct conf *conf = NULL;
    struct alx_error err;

    assert_int_equal(conf_derive(NULL, &conf, &err), ALX_OK);
    assert_int_equal(conf_set(conf, CONF_ALLUXD_MASTER_MOUNT_ALLOWED_PREFIXES, prefixes,
                              CONF_SOURCE_RUNTIME, &err),
                     ALX_OK);
    return conf;
}

static void uris_match_prefixes_by_whole_components(void **state)
{
    static const char *const allowed[] = {
        "/data/teams", "/data/teams/a",   "file:///data/teams/a", "/data/teams/..a",
        "s3://bucket", "s3://bucket/a/b", "http://host/pub/a",    "cephfs://mon/a",
    };
    static const char *const refused[] = {
        "/data",
        "/data/teams2",
        "/data/teams/..",
        "/data/teams/./a",
        "/data/teams//a",
        "s3://bucket2",
        "s3://bucket.example",
        "gs://bucket",
        "s3://bucket/a/../b",
        "http://host:81/pub",
        "http://host/pub/%41",
        "http://host/pub/a?b",
        "cephfs://mon/a/b",
        "cephfs://mon,other/a",
        "",
    };
    struct conf *conf = conf_with("file:///data/teams/,s3://bucket,http://host/pub,cephfs://mon/a");
    struct alx_error err;

    (void)state;
    assert_int_equal(mount_policy_check_conf(conf, &err), ALX_OK);
    for (size_t i = 0; i < COUNT(allowed); i++) {
        assert_int_equal(mount_policy_check_uri(conf, allowed[i], &err), ALX_OK);
    }
    for (size_t i = 0; i < COUNT(refused); i++) {
        assert_int_equal(mount_policy_check_uri(conf, refused[i], &err), ALX_PERMISSION_DENIED);
    }
    conf_free(conf);
}

static void a_prefix_must_name_the_server(void **state)
{
    static const char *const wrong[] = {"s3://", "http:", "data", "/a/../b", "nosuch://a"};
    struct alx_error err;

    (void)state;
    for (size_t i = 0; i < COUNT(wrong); i++) {
        struct conf *conf = conf_with(wrong[i]);

        assert_int_equal(mount_policy_check_conf(conf, &err), ALX_INVALID_ARGUMENT);
        assert_int_equal(mount_policy_check_uri(conf, "s3://bucket", &err), ALX_PERMISSION_DENIED);
        conf_free(conf);
    }
}

static void users_may_set_credentials_but_not_endpoints_or_files(void **state)
{
    static const char *const refused[] = {
        CONF_ALLUXIO_UNDERFS_S3_ENDPOINT,
        CONF_ALLUXIO_UNDERFS_S3_REGION,
        CONF_ALLUXIO_UNDERFS_S3_PROXY_HOST,
        CONF_ALLUXIO_UNDERFS_CEPHFS_AUTH_KEYRING,
        CONF_ALLUXIO_UNDERFS_CEPHFS_CONF_OPTIONS,
        CONF_ALLUXIO_UNDERFS_HDFS_CONFIGURATION,
        CONF_ALLUXD_UNDERFS_HDFS_USER,
        "not.a.property",
    };
    struct alx_error err;

    (void)state;
    assert_int_equal(mount_policy_check_option("aws.secretKey", "a", &err), ALX_OK);
    assert_int_equal(mount_policy_check_option(CONF_S3A_ACCESSKEYID, "${alluxio.home}", &err),
                     ALX_PERMISSION_DENIED);
    for (size_t i = 0; i < COUNT(refused); i++) {
        assert_int_equal(mount_policy_check_option(refused[i], "a", &err), ALX_PERMISSION_DENIED);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(uris_match_prefixes_by_whole_components),
        cmocka_unit_test(a_prefix_must_name_the_server),
        cmocka_unit_test(users_may_set_credentials_but_not_endpoints_or_files),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
