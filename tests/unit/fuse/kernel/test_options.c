#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "fuse/kernel/options.h"

#define SECOND 1000000000ull

static struct conf *load(const char *override)
{
    struct conf_args args = {.overrides = &override, .override_count = override == NULL ? 0 : 1};
    struct conf *conf = NULL;
    struct alx_error err;

    assert_int_equal(conf_load(&args, &conf, &err), ALX_OK);
    return conf;
}

static void parse(const char *override, const char *text, struct mount_options *out)
{
    struct conf *conf = load(override);
    struct alx_error err;

    assert_int_equal(mount_options_parse(conf, &text, text == NULL ? 0 : 1, out, &err), ALX_OK);
    conf_free(conf);
}

static void timeouts_come_from_the_nearest_source(void **state)
{
    struct mount_options options;

    (void)state;
    parse(NULL, NULL, &options);
    assert_int_equal(options.attr_timeout_ns, SECOND);
    assert_int_equal(options.entry_timeout_ns, SECOND);
    assert_int_equal(options.negative_timeout_ns, 0);
    assert_true(options.passthrough);
    assert_string_equal(options.kernel, "fsname=alluxio-fuse,subtype=alluxio-fuse");
    parse("alluxio.user.metadata.cache.enabled=true", NULL, &options);
    assert_int_equal(options.attr_timeout_ns, 600 * SECOND);
    assert_int_equal(options.negative_timeout_ns, 0);
    parse("alluxio.fuse.mount.options=attr_timeout=30,entry_timeout=0.5", NULL, &options);
    assert_int_equal(options.attr_timeout_ns, 30 * SECOND);
    assert_int_equal(options.entry_timeout_ns, SECOND / 2);
    assert_int_equal(options.negative_timeout_ns, 0);
    parse("alluxio.fuse.mount.options=attr_timeout=30", "entry_timeout=7,negative_timeout=0",
          &options);
    assert_int_equal(options.attr_timeout_ns, SECOND); /* -o replaces the property */
    assert_int_equal(options.entry_timeout_ns, 7 * SECOND);
    assert_int_equal(options.negative_timeout_ns, 0);
    assert_true(options.protect && !options.nonempty);
    parse("alluxio.fuse.mount.options=attr_timeout=30", "nonempty,no_protect", &options);
    assert_int_equal(options.attr_timeout_ns, 30 * SECOND); /* these two only add to it */
    assert_true(!options.protect && options.nonempty);
}

static void the_kernel_opens_files_of_read_only_mounts(void **state)
{
    struct mount_options options;

    (void)state;
    parse(NULL, NULL, &options);
    assert_false(options.kernel_opens);
    parse(NULL, "ro", &options);
    assert_true(options.kernel_opens);
    parse(NULL, "passthrough,ro", &options);
    assert_true(!options.kernel_opens && options.passthrough);
    parse(NULL, "ro,no_passthrough", &options);
    assert_true(options.kernel_opens);
    parse(NULL, "ro,direct_io", &options);
    assert_false(options.kernel_opens);
}

static void fstab_options_pass(void **state)
{
    struct mount_options options;

    (void)state;
    parse(NULL,
          "rw,noauto,_netdev,nofail,x-systemd.automount,big_writes,allow_other,ro,max_read=4096",
          &options);
    assert_true(options.read_only);
    assert_string_equal(options.kernel,
                        "allow_other,ro,max_read=4096,fsname=alluxio-fuse,subtype=alluxio-fuse");
    parse(NULL, "direct_io,kernel_cache,no_passthrough,fsname=mine,max_idle_threads=64", &options);
    assert_true(options.direct_io && options.kernel_cache && !options.passthrough);
    assert_int_equal(options.threads_idle_max, 64);
    assert_string_equal(options.kernel, "fsname=mine,subtype=alluxio-fuse");
}

static void errors_name_the_invalid_option(void **state)
{
    static const char *const texts[] = {
        "colour=red",        "attr_timeout=soon",     "attr_timeout=-1",
        "attr_timeout=1e99", "max_idle_threads=many", "what"};
    struct conf *conf = load(NULL);
    char long_text[3000];
    const char *list = long_text;
    struct mount_options options;
    struct alx_error err;

    (void)state;
    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        assert_int_equal(mount_options_parse(conf, &texts[i], 1, &options, &err),
                         ALX_INVALID_ARGUMENT);
        assert_non_null(strstr(err.message, texts[i]));
    }
    (void)snprintf(long_text, sizeof(long_text), "fsname=%02000d", 1);
    assert_int_equal(mount_options_parse(conf, &list, 1, &options, &err), ALX_INVALID_ARGUMENT);
    conf_free(conf);
}

static void the_configuration_may_be_named_in_fstab(void **state)
{
    static const char *const texts[] = {"ro,xconf_dir=/no", "_netdev,conf_dir=/etc/a,ro"};
    char *directory = mount_options_conf_dir(texts, 2);
    struct mount_options options;

    (void)state;
    assert_string_equal(directory, "/etc/a");
    free(directory);
    assert_null(mount_options_conf_dir(texts, 1));
    parse(NULL, texts[1], &options);
    assert_string_equal(options.kernel, "ro,fsname=alluxio-fuse,subtype=alluxio-fuse");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(timeouts_come_from_the_nearest_source),
        cmocka_unit_test(the_kernel_opens_files_of_read_only_mounts),
        cmocka_unit_test(fstab_options_pass),
        cmocka_unit_test(errors_name_the_invalid_option),
        cmocka_unit_test(the_configuration_may_be_named_in_fstab),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
