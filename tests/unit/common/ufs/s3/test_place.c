/* Tests for the host and path that address a bucket. */
#include "ufs_fixture.h"

#include "common/ufs/s3/s3_internal.h"

struct example {
    const char *scheme, *root, *options[4][2];
    const char *url, *region; /* expected for the key "a b" */
};

#define ENDPOINT CONF_ALLUXIO_UNDERFS_S3_ENDPOINT
#define REGION CONF_ALLUXIO_UNDERFS_S3_REGION
#define DNS CONF_ALLUXIO_UNDERFS_S3_DISABLE_DNS_BUCKETS

static const struct example examples[] = {
    {"s3", "b", {{0}}, "https://b.s3.us-east-1.amazonaws.com/a%20b", "us-east-1"},
    {"s3a",
     "b/",
     {{REGION, "cn-north-1"}},
     "https://b.s3.cn-north-1.amazonaws.com.cn/a%20b",
     "cn-north-1"},
    {"s3",
     "b.c/d",
     {{REGION, "eu-west-1"}},
     "https://s3.eu-west-1.amazonaws.com/b.c/a%20b",
     "eu-west-1"},
    {"s3",
     "b",
     {{ENDPOINT, "s3-us-west-2.amazonaws.com"}},
     "https://b.s3.us-west-2.amazonaws.com/a%20b",
     "us-west-2"},
    {"s3", "b", {{ENDPOINT, "http://ceph:80/"}}, "http://ceph/b/a%20b", "us-east-1"},
    {"s3", "b", {{ENDPOINT, "ceph:8000"}, {DNS, "false"}}, "http://b.ceph:8000/a%20b", "us-east-1"},
    {"s3",
     "b",
     {{ENDPOINT, "https://ceph:8000"}, {REGION, "here"}},
     "https://ceph:8000/b/a%20b",
     "here"},
    {"s3",
     "b",
     {{CONF_ALLUXIO_UNDERFS_S3_SECURE_HTTP_ENABLED, "false"}},
     "http://b.s3.us-east-1.amazonaws.com/a%20b",
     "us-east-1"},
    {"oss",
     "b",
     {{CONF_FS_OSS_ENDPOINT, "oss-cn-hangzhou.aliyuncs.com"}},
     "https://b.s3.oss-cn-hangzhou.aliyuncs.com/a%20b",
     "cn-hangzhou"},
    {"cos",
     "b",
     {{CONF_FS_COS_REGION, "ap-guangzhou"}, {CONF_FS_COS_APP_ID, "125"}},
     "https://b-125.cos.ap-guangzhou.myqcloud.com/a%20b",
     "ap-guangzhou"},
    {"obs",
     "b",
     {{CONF_FS_OBS_ENDPOINT, "obs.cn-north-4.myhuaweicloud.com"}},
     "https://b.obs.cn-north-4.myhuaweicloud.com/a%20b",
     "cn-north-4"},
    {"gs", "b", {{0}}, "https://b.storage.googleapis.com/a%20b", "auto"},
};

/* Build a configuration from the options of @example. The caller frees it. */
static struct conf *configure(const struct example *example)
{
    struct ufs_option options[4];
    struct alx_error err;
    struct conf *conf;
    size_t count = 0;

    for (; count < 4 && example->options[count][0] != NULL; count++) {
        options[count] =
            (struct ufs_option){example->options[count][0], example->options[count][1]};
    }
    assert_ok(ufs_configure(options, count, &conf, &err), &err);
    return conf;
}

static void bucket_is_addressed_by_host_or_path(void **state)
{
    (void)state;
    (void)unsetenv("AWS_REGION");
    (void)unsetenv("AWS_DEFAULT_REGION");
    (void)setenv("HOME", "/nowhere", 1);
    for (size_t i = 0; i < sizeof(examples) / sizeof(examples[0]); i++) {
        const struct example *example = &examples[i];
        struct conf *conf = configure(example);
        struct buf host = {0}, path = {0};
        char region[S3_REGION_BYTES], url[512];
        struct s3_place place;
        struct alx_error err;

        assert_ok(s3_place_init(&place, example->scheme, example->root, conf, &err), &err);
        assert_true(s3_place_locate(&place, "a b", &host, &path, region));
        (void)snprintf(url, sizeof(url), "http%s://%s%s", place.tls ? "s" : "", buf_text(&host),
                       buf_text(&path));
        assert_string_equal(url, example->url);
        assert_string_equal(region, example->region);
        buf_deinit(&host);
        buf_deinit(&path);
        s3_place_deinit(&place);
        conf_free(conf);
    }
}

static void invalid_bucket_or_endpoint_is_rejected(void **state)
{
    static const struct example wrong[] = {
        {"s3", "", {{0}}},
        {"s3", "b/x//y", {{0}}},
        {"s3", "b", {{ENDPOINT, "http://host/path"}}},
        {"s3", "b", {{ENDPOINT, "ftp://host"}}},
        {"oss", "b", {{0}}},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
        struct conf *conf = configure(&wrong[i]);
        struct s3_place place;
        struct alx_error err;

        assert_int_equal(s3_place_init(&place, wrong[i].scheme, wrong[i].root, conf, &err),
                         ALX_INVALID_ARGUMENT);
        conf_free(conf);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(bucket_is_addressed_by_host_or_path),
        cmocka_unit_test(invalid_bucket_or_endpoint_is_rejected),
    };

    (void)setenv("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", "true", 1);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
