#include <limits.h>
#include <pthread.h>
#include <stdatomic.h>

#include "common/base/buf.h"
#include "conf_fixture.h"

static void defaults_come_from_the_table(void **state)
{
    struct conf *conf = load("", NULL);
    size_t count;

    (void)state;
    assert_int_equal(conf_int(conf, CONF_ALLUXIO_MASTER_RPC_PORT), 19998);
    assert_int_equal(conf_int(conf, CONF_ALLUXIO_WORKER_RPC_PORT), 29999);
    assert_int_equal(conf_bytes(conf, CONF_ALLUXIO_USER_BLOCK_SIZE_BYTES_DEFAULT), 64 << 20);
    assert_int_equal(conf_ms(conf, CONF_ALLUXIO_MASTER_WORKER_TIMEOUT), 300000);
    assert_true(conf_bool(conf, CONF_ALLUXIO_WEB_UI_ENABLED));
    assert_true(conf_double(conf, CONF_ALLUXIO_WORKER_TIEREDSTORE_LEVEL0_WATERMARK_HIGH_RATIO) ==
                0.95);
    assert_string_equal(conf_string(conf, CONF_ALLUXIO_MASTER_METASTORE), "HEAP");
    assert_string_equal(conf_string(conf, CONF_ALLUXIO_VERSION), ALLUXD_VERSION);
    assert_string_equal(conf_list(conf, CONF_ALLUXIO_FUSE_MOUNT_OPTIONS, &count)[1],
                        "entry_timeout=600");
    assert_int_equal(count, 2);
    assert_null(conf_string(conf, CONF_S3A_ACCESSKEYID));
    assert_false(conf_is_set(conf, CONF_ALLUXIO_MASTER_RPC_PORT));
    assert_string_equal(conf_source_text(conf, CONF_ALLUXIO_MASTER_RPC_PORT), "DEFAULT");
    conf_free(conf);
}

static void an_unset_key_reads_as_minus_one_false_or_empty(void **state)
{
    struct conf *conf = load("", NULL);
    size_t count = 7;

    (void)state;
    assert_int_equal(conf_int(conf, CONF_ALLUXIO_UNDERFS_S3_MAX_ERROR_RETRY), -1);
    assert_false(conf_bool(conf, CONF_FS_SWIFT_SIMULATION));
    assert_true(conf_double(conf, CONF_ALLUXIO_USER_CLIENT_CACHE_STORE_OVERHEAD) == -1);
    assert_null(conf_list(conf, CONF_ALLUXIO_MASTER_EMBEDDED_JOURNAL_ADDRESSES, &count)[0]);
    assert_int_equal(count, 0);
    /* This default refers to a key that has no value. */
    assert_null(conf_string(conf, CONF_ALLUXIO_WORKER_TIEREDSTORE_LEVEL1_DIRS_MEDIUMTYPE));
    conf_free(conf);
}

static void derived_conf_changes_independently(void **state)
{
    struct conf *conf = load("alluxio.underfs.s3.endpoint=a\nother.key=b\n"
                             "alluxio.underfs.s3.region=${other.key}\n",
                             NULL);
    struct conf *copy, *plain;
    struct alx_error err;

    (void)state;
    assert_int_equal(conf_derive(conf, &copy, &err), ALX_OK);
    assert_int_equal(conf_set(copy, "other.key", "c", CONF_SOURCE_RUNTIME, &err), ALX_OK);
    assert_int_equal(conf_set(copy, "aws.accessKeyId", "id", CONF_SOURCE_RUNTIME, &err), ALX_OK);
    assert_string_equal(conf_string(copy, CONF_ALLUXIO_UNDERFS_S3_ENDPOINT), "a");
    assert_string_equal(conf_string(copy, CONF_ALLUXIO_UNDERFS_S3_REGION), "c");
    assert_string_equal(conf_string(copy, CONF_S3A_ACCESSKEYID), "id");
    assert_string_equal(conf_string(conf, CONF_ALLUXIO_UNDERFS_S3_REGION), "b");
    assert_null(conf_string(conf, CONF_S3A_ACCESSKEYID));
    assert_int_equal(conf_derive(NULL, &plain, &err), ALX_OK);
    assert_null(conf_string(plain, CONF_ALLUXIO_UNDERFS_S3_ENDPOINT));
    assert_int_equal(conf_int(plain, CONF_ALLUXIO_MASTER_RPC_PORT), 19998);
    conf_free(plain);
    conf_free(copy);
    conf_free(conf);
}

static void machine_dependent_defaults_are_computed(void **state)
{
    struct conf *conf = load("", NULL);

    (void)state;
    assert_in_range(conf_int(conf, CONF_ALLUXIO_WORKER_RPC_EXECUTOR_FJP_PARALLELISM), 8, 100000);
    assert_in_range(conf_int(conf, CONF_ALLUXIO_MASTER_METASTORE_ROCKS_PARALLEL_BACKUP_THREADS), 1,
                    16);
    assert_true(conf_bytes(conf, CONF_ALLUXIO_WORKER_RAMDISK_SIZE) > (16 << 20));
    assert_true(strlen(conf_string(conf, CONF_ALLUXIO_MASTER_HOSTNAME)) > 0);
    assert_string_equal(conf_string(conf, CONF_ALLUXIO_MASTER_WEB_HOSTNAME),
                        conf_string(conf, CONF_ALLUXIO_MASTER_HOSTNAME));
    assert_memory_equal(conf_string(conf, CONF_ALLUXIO_USER_APP_ID), "app-", 4);
    assert_non_null(conf_string(conf, CONF_ALLUXIO_SECURITY_LOGIN_USERNAME));
    assert_null(strstr(conf_string(conf, CONF_ALLUXIO_SITE_CONF_DIR), "${"));
    conf_free(conf);
}

static void sources_follow_their_precedence(void **state)
{
    struct conf *conf;
    struct alx_error err;

    (void)state;
    assert_int_equal(setenv("ALLUXIO_MASTER_HOSTNAME", "from-environment", 1), 0);
    conf = load("alluxio.master.hostname=from-site\n", NULL);
    assert_string_equal(conf_string(conf, CONF_ALLUXIO_MASTER_HOSTNAME), "from-environment");
    assert_string_equal(conf_source_text(conf, CONF_ALLUXIO_MASTER_HOSTNAME),
                        "ENVIRONMENT (ALLUXIO_MASTER_HOSTNAME)");
    conf_free(conf);
    conf = load("alluxio.master.hostname=from-site\n",
                (const char *const[]){"alluxio.master.hostname=from-d", NULL});
    assert_string_equal(conf_string(conf, CONF_ALLUXIO_MASTER_HOSTNAME), "from-d");
    assert_string_equal(conf_source_text(conf, CONF_ALLUXIO_MASTER_HOSTNAME), "SYSTEM_PROPERTY");
    conf_free(conf);
    (void)unsetenv("ALLUXIO_MASTER_HOSTNAME");
    conf = load("alluxio.master.hostname=from-site\n", NULL);
    assert_string_equal(conf_string(conf, CONF_ALLUXIO_MASTER_HOSTNAME), "from-site");
    assert_int_equal(conf_set(conf, CONF_ALLUXIO_MASTER_HOSTNAME, "from-cluster",
                              CONF_SOURCE_CLUSTER_DEFAULT, &err),
                     ALX_OK);
    assert_string_equal(conf_string(conf, CONF_ALLUXIO_MASTER_HOSTNAME), "from-site");
    char text[256];

    (void)snprintf(text, sizeof(text), "SITE_PROPERTY (%s)", site_path);
    assert_string_equal(conf_source_text(conf, CONF_ALLUXIO_MASTER_HOSTNAME), text);
    assert_int_equal(conf_set(conf, CONF_ALLUXIO_MASTER_HOSTNAME, "now", CONF_SOURCE_RUNTIME, &err),
                     ALX_OK);
    assert_string_equal(conf_string(conf, CONF_ALLUXIO_MASTER_HOSTNAME), "now");
    assert_int_equal(conf_source(conf, CONF_ALLUXIO_MASTER_HOSTNAME), CONF_SOURCE_RUNTIME);
    conf_free(conf);
}

static void cluster_updates_apply_unless_set_on_the_command_line(void **state)
{
    struct conf *conf = load("alluxio.user.file.writetype.default=THROUGH\n",
                             (const char *const[]){"alluxio.worker.rpc.port=1", NULL});
    const struct conf_update updates[] = {
        {CONF_ALLUXIO_USER_FILE_WRITETYPE_DEFAULT, "MUST_CACHE"},
        {CONF_ALLUXIO_WORKER_RPC_PORT, "2"},
        {CONF_ALLUXIO_USER_RPC_RETRY_MAX_DURATION, "no time"},
        {CONF_ALLUXIO_USER_RPC_RETRY_BASE_SLEEP, "77ms"},
    };

    (void)state;
    conf_follow(conf, updates, 4);
    assert_string_equal(conf_string(conf, CONF_ALLUXIO_USER_FILE_WRITETYPE_DEFAULT), "MUST_CACHE");
    assert_int_equal(conf_int(conf, CONF_ALLUXIO_WORKER_RPC_PORT), 1);
    assert_int_equal(conf_source(conf, CONF_ALLUXIO_USER_RPC_RETRY_MAX_DURATION),
                     CONF_SOURCE_DEFAULT);
    assert_int_equal(conf_ms(conf, CONF_ALLUXIO_USER_RPC_RETRY_BASE_SLEEP), 77);
    conf_follow(conf, updates + 3, 1);
    assert_string_equal(conf_string(conf, CONF_ALLUXIO_USER_FILE_WRITETYPE_DEFAULT), "THROUGH");
    assert_int_equal(conf_ms(conf, CONF_ALLUXIO_USER_RPC_RETRY_BASE_SLEEP), 77);
    conf_free(conf);
}

static void cluster_updates_survive_a_restart(void **state)
{
    struct conf *conf = load("alluxio.user.file.writetype.default=THROUGH\n", NULL);
    const struct conf_update updates[] = {
        {CONF_ALLUXIO_USER_FILE_WRITETYPE_DEFAULT, "MUST_CACHE"},
        {"alluxio.master.security.impersonation.a=b c.users", "x=1\\2\n#y"},
        {CONF_ALLUXIO_WORKER_NETWORK_KEEPALIVE_TIME, "77s"},
        {"alluxio.of.a.later.version", "1"},
    };
    char path[160];

    (void)state;
    (void)snprintf(path, sizeof(path), "%s/new/updates", conf_dir);
    conf_keep_updates(conf, path);
    assert_int_equal(access(path, F_OK), -1);
    conf_follow(conf, updates, 4);
    conf_free(conf);

    conf = load("alluxio.user.file.writetype.default=THROUGH\n", NULL);
    conf_keep_updates(conf, path);
    assert_string_equal(conf_string(conf, updates[0].key), "MUST_CACHE");
    assert_string_equal(conf_string(conf, updates[1].key), updates[1].value);
    assert_int_equal(conf_ms(conf, updates[2].key), 77000);
    assert_null(conf_string(conf, updates[3].key));
    assert_string_equal(conf_source_text(conf, updates[0].key), "CLUSTER_UPDATE");
    assert_string_equal(conf_source_text(conf, updates[2].key),
                        "CLUSTER_UPDATE (workers apply it at startup)");
    conf_follow(conf, updates + 2, 1);
    assert_string_equal(conf_string(conf, updates[0].key), "THROUGH");
    assert_null(conf_string(conf, updates[1].key));
    conf_free(conf);

    conf = load("", NULL);
    conf_keep_updates(conf, path);
    assert_int_equal(conf_source(conf, updates[0].key), CONF_SOURCE_DEFAULT);
    assert_int_equal(conf_ms(conf, updates[2].key), 77000);
    conf_free(conf);
    assert_int_equal(unlink(path), 0);
    *strrchr(path, '/') = '\0';
    assert_int_equal(rmdir(path), 0);
}

static void roles_that_need_a_restart_are_named(void **state)
{
    (void)state;
    assert_string_equal(conf_starting(CONF_ALLUXIO_WORKER_NETWORK_KEEPALIVE_TIME), "workers");
    assert_string_equal(conf_starting(CONF_ALLUXIO_UNDERFS_S3_THREADS_MAX), "masters and workers");
    assert_null(conf_starting(CONF_ALLUXIO_MASTER_WORKER_TIMEOUT));
    assert_null(conf_starting(CONF_ALLUXIO_MASTER_HOSTNAME));
    assert_null(conf_starting("no.such.key"));
}

static void duration_at_the_threshold_is_slow(void **state)
{
    struct conf *conf = load("alluxio.fuse.logging.threshold=2ms\n", NULL);
    struct alx_error err;

    (void)state;
    assert_false(conf_is_slow(conf, CONF_ALLUXIO_FUSE_LOGGING_THRESHOLD, 1999999));
    assert_true(conf_is_slow(conf, CONF_ALLUXIO_FUSE_LOGGING_THRESHOLD, 2000000));
    assert_int_equal(
        conf_set(conf, CONF_ALLUXIO_FUSE_LOGGING_THRESHOLD, "0", CONF_SOURCE_RUNTIME, &err),
        ALX_OK);
    assert_false(conf_is_slow(conf, CONF_ALLUXIO_FUSE_LOGGING_THRESHOLD, UINT64_MAX));
    conf_free(conf);
}

static void java_options_in_the_environment_apply(void **state)
{
    struct conf *conf;

    (void)state;
    assert_int_equal(setenv("ALLUXIO_JAVA_OPTS",
                            " -Xmx4g -Dalluxio.master.hostname=\"a b\"  "
                            "'-Dalluxio.worker.rpc.port=1234' -Dverbose -D=x",
                            1),
                     0);
    conf = load("alluxio.worker.rpc.port=1\n", NULL);
    assert_string_equal(conf_string(conf, CONF_ALLUXIO_MASTER_HOSTNAME), "a b");
    assert_int_equal(conf_int(conf, CONF_ALLUXIO_WORKER_RPC_PORT), 1234);
    assert_int_equal(conf_source(conf, CONF_ALLUXIO_WORKER_RPC_PORT), CONF_SOURCE_SYSTEM_PROPERTY);
    conf_free(conf);
    (void)unsetenv("ALLUXIO_JAVA_OPTS");
}

static void references_are_expanded_across_sources(void **state)
{
    struct conf *conf = load("alluxio.home=/srv/alluxio\n"
                             "alluxio.master.journal.folder=${alluxio.work.dir}/j-${my.own}\n"
                             "my.own=${undefined.key}x\n",
                             (const char *const[]){"alluxio.work.dir=/data", NULL});

    (void)state;
    assert_string_equal(conf_string(conf, CONF_ALLUXIO_MASTER_JOURNAL_FOLDER),
                        "/data/j-${undefined.key}x");
    assert_string_equal(conf_string(conf, CONF_ALLUXIO_LOGS_DIR), "/data/logs");
    assert_string_equal(conf_string(conf, CONF_ALLUXIO_EXTENSIONS_DIR), "/srv/alluxio/extensions");
    assert_string_equal(conf_string(conf, CONF_ALLUXD_WORKER_LEASE_SOCKET),
                        "/data/run/worker-29999.lease");
    conf_free(conf);
}

/* Assert that loading @site fails with a message that contains all of @words. */
static void expect_refused(const char *site, const char *const *words)
{
    struct conf *conf = NULL;
    struct alx_error err;

    assert_int_equal(try_load(site, NULL, &conf, &err), ALX_INVALID_ARGUMENT);
    assert_null(conf);
    for (; *words != NULL; words++) {
        if (strstr(err.message, *words) == NULL) {
            fail_msg("\"%s\" is not in: %s", *words, err.message);
        }
    }
}

#define WORDS(...)                                                                                 \
    (const char *const[])                                                                          \
    {                                                                                              \
        __VA_ARGS__, NULL                                                                          \
    }

static void invalid_values_are_reported_with_location_and_value(void **state)
{
    (void)state;
    expect_refused("# c\n\nalluxio.worker.rpc.port=12x\n",
                   WORDS("alluxio-site.properties:3", "alluxio.worker.rpc.port", "12x", "65535"));
    expect_refused("alluxio.worker.rpc.port=65536\n", WORDS("65536"));
    expect_refused("alluxio.worker.rpc.port=-1\n", WORDS("-1"));
    expect_refused("alluxio.worker.rpc.port=\n", WORDS("alluxio.worker.rpc.port"));
    expect_refused("alluxio.web.threads=2147483648\n", WORDS("2147483648"));
    expect_refused("alluxio.web.ui.enabled=yes\n", WORDS("yes", "true", "false"));
    expect_refused("alluxio.security.authentication.type=none\n",
                   WORDS("none", "SIMPLE", "NOSASL"));
    expect_refused("alluxio.user.block.size.bytes.default=64MiBs\n", WORDS("64MiBs", "KB"));
    expect_refused("alluxio.master.worker.timeout=5 fortnights\n", WORDS("fortnights", "min"));
    expect_refused("alluxio.worker.tieredstore.level0.watermark.high.ratio=high\n", WORDS("high"));
    expect_refused("alluxio.worker.tieredstore.level0.watermark.high.ratio=nan\n", WORDS("nan"));
    expect_refused("alluxio.worker.tieredstore.level7.watermark.high.ratio=x\n", WORDS("level7"));
    expect_refused("alluxio.master.mount.table.hive.readonly=x\n", WORDS("hive"));
    expect_refused("a=\\u12", WORDS("alluxio-site.properties", "line 1"));
}

static void circular_references_are_an_error(void **state)
{
    (void)state;
    expect_refused("alluxio.home=${alluxio.work.dir}\n", WORDS("refers back to itself"));
    expect_refused("a=${a}\n", WORDS("refers back to itself"));
    /* Not a cycle, but the expansion doubles at each level. */
    expect_refused("a=${b}${b}\nb=${c}${c}\nc=${d}${d}\nd=${e}${e}\ne=${f}${f}\nf=${g}${g}\n"
                   "g=${h}${h}\nh=${i}${i}\ni=${j}${j}\nj=${k}${k}\nk=${l}${l}\nl=${m}${m}\n"
                   "m=${n}${n}\nn=\n",
                   WORDS("refers back to itself"));
}

static void enums_are_case_insensitive_and_normalised(void **state)
{
    struct conf *conf = load("alluxio.user.file.writetype.default=cache_through\n", NULL);

    (void)state;
    assert_string_equal(conf_string(conf, CONF_ALLUXIO_USER_FILE_WRITETYPE_DEFAULT),
                        "CACHE_THROUGH");
    conf_free(conf);
}

static void aliases_set_the_key_with_lower_precedence(void **state)
{
    struct conf *conf = load("alluxio.master.port=5\nalluxio.worker.memory.size=2GB\n", NULL);

    (void)state;
    assert_int_equal(conf_int(conf, CONF_ALLUXIO_MASTER_RPC_PORT), 5);
    assert_int_equal(conf_int(conf, "alluxio.master.port"), 5);
    assert_int_equal(conf_bytes(conf, CONF_ALLUXIO_WORKER_RAMDISK_SIZE), 2ll << 30);
    conf_free(conf);
    conf = load("alluxio.master.rpc.port=6\nalluxio.master.port=5\n", NULL);
    assert_int_equal(conf_int(conf, CONF_ALLUXIO_MASTER_RPC_PORT), 6);
    conf_free(conf);
    conf = load("alluxio.master.port=5\nalluxio.master.rpc.port=6\n", NULL);
    assert_int_equal(conf_int(conf, CONF_ALLUXIO_MASTER_RPC_PORT), 6);
    conf_free(conf);
}

static void the_last_of_two_lines_wins(void **state)
{
    struct conf *conf = load("alluxio.web.threads=1\nalluxio.web.threads=2\n", NULL);

    (void)state;
    assert_int_equal(conf_int(conf, CONF_ALLUXIO_WEB_THREADS), 2);
    conf_free(conf);
}

static void templates_are_typed_by_their_row(void **state)
{
    struct conf *conf = load("alluxio.worker.tieredstore.level3.dirs.path=/a, /b ,,\n"
                             "alluxio.master.mount.table.hive.option.s3a.secretKey=abc\n"
                             "alluxio.master.security.impersonation.yarn.users=*\n",
                             NULL);
    size_t count;
    const char *const *dirs;

    (void)state;
    dirs = conf_list(conf, "alluxio.worker.tieredstore.level3.dirs.path", &count);
    assert_int_equal(count, 2);
    assert_string_equal(dirs[0], "/a");
    assert_string_equal(dirs[1], "/b");
    assert_null(dirs[2]);
    (void)conf_list(conf, "alluxio.worker.tieredstore.level4.dirs.path", &count);
    assert_int_equal(count, 0);
    assert_string_equal(conf_string(conf, "alluxio.master.mount.table.hive.option.s3a.secretKey"),
                        "abc");
    assert_string_equal(conf_string(conf, "alluxio.master.security.impersonation.yarn.users"), "*");
    assert_null(conf_string(conf, "alluxio.master.security.impersonation.other.users"));
    assert_true(conf_key_known("alluxio.master.rpc.address.ns.m1"));
    assert_false(conf_key_known("alluxio.worker.tieredstore.levelx.dirs.path"));
    assert_false(conf_key_known("alluxio.worker.tieredstore.level.dirs.path"));
    conf_free(conf);
}

static void keys_that_are_not_in_the_table_are_kept(void **state)
{
    struct conf *conf = load("fs.custom.thing=5\n", NULL);

    (void)state;
    assert_string_equal(conf_string(conf, "fs.custom.thing"), "5");
    assert_true(conf_is_set(conf, "fs.custom.thing"));
    assert_null(conf_string(conf, "fs.other.thing"));
    assert_string_equal(conf_source_text(conf, "fs.other.thing"), "DEFAULT");
    conf_free(conf);
}

static void keys_not_allowed_in_a_site_file_are_ignored_there(void **state)
{
    struct conf *conf = load("alluxio.logs.dir=/elsewhere\n", NULL);

    (void)state;
    assert_false(conf_is_set(conf, CONF_ALLUXIO_LOGS_DIR));
    conf_free(conf);
    conf = load("", (const char *const[]){"alluxio.logs.dir=/elsewhere", NULL});
    assert_string_equal(conf_string(conf, CONF_ALLUXIO_LOGS_DIR), "/elsewhere");
    conf_free(conf);
}

static void error_names_a_missing_directory(void **state)
{
    struct conf_args args = {.conf_dir = "/nonexistent/conf"};
    struct conf *conf = NULL;
    struct alx_error err;

    (void)state;
    assert_int_equal(conf_load(&args, &conf, &err), ALX_NOT_FOUND);
    assert_non_null(strstr(err.message, "/nonexistent/conf"));
    assert_int_equal(setenv("ALLUXIO_CONF_DIR", "/nonexistent/other", 1), 0);
    assert_int_equal(conf_load(NULL, &conf, &err), ALX_NOT_FOUND);
    assert_non_null(strstr(err.message, "/nonexistent/other"));
    (void)unsetenv("ALLUXIO_CONF_DIR");
}

static void site_file_is_optional(void **state)
{
    struct conf_args args = {.conf_dir = conf_dir};
    struct conf *conf = NULL;
    struct alx_error err;

    (void)state;
    (void)unlink(site_path);
    assert_int_equal(conf_load(&args, &conf, &err), ALX_OK);
    assert_string_equal(conf_string(conf, CONF_ALLUXIO_CONF_DIR), conf_dir);
    conf_free(conf);
    conf_free(NULL);
}

static void the_search_path_ends_at_the_first_site_file(void **state)
{
    struct conf_args args = {.overrides = (const char *[1]){0}, .override_count = 1};
    char override[256];
    struct conf *conf = NULL;
    struct alx_error err;

    (void)state;
    write_site("alluxio.web.threads=9\n");
    (void)snprintf(override, sizeof(override), "alluxio.site.conf.dir=/nonexistent/,%s/", conf_dir);
    args.overrides[0] = override;
    assert_int_equal(conf_load(&args, &conf, &err), ALX_OK);
    assert_int_equal(conf_int(conf, CONF_ALLUXIO_WEB_THREADS), 9);
    conf_free(conf);
}

static void options_are_consumed_up_to_a_double_dash(void **state)
{
    char *argv[] = {"p", "-Da.b=c=d", "fs", "-C", "/conf", "ls", "-Dx=", "--", "-Dkept=1", NULL};
    char *broken[] = {"p", "-Dnothing", NULL}, *alone[] = {"p", "-C", NULL};
    int argc = 9, broken_argc = 2;
    struct conf_args args;
    struct alx_error err;

    (void)state;
    assert_int_equal(conf_parse_args(&argc, argv, &args, &err), ALX_OK);
    assert_int_equal(argc, 5);
    assert_string_equal(argv[1], "fs");
    assert_string_equal(argv[2], "ls");
    assert_string_equal(argv[3], "--");
    assert_string_equal(argv[4], "-Dkept=1");
    assert_null(argv[5]);
    assert_string_equal(args.conf_dir, "/conf");
    assert_int_equal(args.override_count, 2);
    assert_string_equal(args.overrides[0], "a.b=c=d");
    assert_string_equal(args.overrides[1], "x=");
    free(args.overrides);
    assert_int_equal(conf_parse_args(&broken_argc, broken, &args, &err), ALX_INVALID_ARGUMENT);
    assert_non_null(strstr(err.message, "-Dnothing"));
    assert_int_equal(conf_parse_args(&broken_argc, alone, &args, &err), ALX_INVALID_ARGUMENT);
}

static void changes_propagate_to_references_unless_invalid(void **state)
{
    struct conf *conf = load("my.key=${alluxio.web.threads}\n", NULL);
    struct alx_error err;

    (void)state;
    assert_int_equal(conf_set(conf, CONF_ALLUXIO_WORK_DIR, "/w", CONF_SOURCE_RUNTIME, &err),
                     ALX_OK);
    assert_string_equal(conf_string(conf, CONF_ALLUXIO_LOGS_DIR), "/w/logs");
    const char *before = conf_string(conf, CONF_ALLUXIO_LOGS_DIR);

    assert_int_equal(conf_set(conf, CONF_ALLUXIO_WORK_DIR, "/v", CONF_SOURCE_RUNTIME, &err),
                     ALX_OK);
    assert_string_equal(before, "/w/logs"); /* earlier strings stay valid */
    assert_int_equal(conf_set(conf, CONF_ALLUXIO_WEB_THREADS, "many", CONF_SOURCE_RUNTIME, &err),
                     ALX_INVALID_ARGUMENT);
    assert_non_null(strstr(err.message, "alluxio.web.threads"));
    assert_int_equal(conf_int(conf, CONF_ALLUXIO_WEB_THREADS), 1);
    assert_string_equal(conf_string(conf, "my.key"), "1");
    assert_int_equal(
        conf_set(conf, CONF_ALLUXIO_WORK_DIR, "${alluxio.logs.dir}", CONF_SOURCE_RUNTIME, &err),
        ALX_INVALID_ARGUMENT);
    assert_string_equal(conf_string(conf, CONF_ALLUXIO_WORK_DIR), "/v");
    assert_int_equal(conf_set(conf, CONF_ALLUXIO_WORK_DIR, NULL, CONF_SOURCE_RUNTIME, &err),
                     ALX_OK);
    assert_false(conf_is_set(conf, CONF_ALLUXIO_WORK_DIR));
    assert_int_equal(conf_set(conf, "brand.new", "1", CONF_SOURCE_RUNTIME, &err), ALX_OK);
    assert_string_equal(conf_string(conf, "brand.new"), "1");
    conf_free(conf);
}

struct walk {
    char last[256];
    size_t count;
    bool masked, shown;
};

static void visit(void *context, const char *key, const char *value, const char *source_text)
{
    struct walk *walk = context;

    assert_true(strcmp(walk->last, key) < 0);
    assert_non_null(source_text);
    assert_null(strchr(key, '%'));
    (void)snprintf(walk->last, sizeof(walk->last), "%s", key);
    walk->count++;
    if (strcmp(key, CONF_S3A_SECRETKEY) == 0 ||
        strcmp(key, "alluxio.master.mount.table.root.option.s3a.secretKey") == 0) {
        walk->masked = strcmp(value, "******") == 0;
        walk->shown = strcmp(value, "hunter2") == 0;
        assert_true(walk->masked != walk->shown);
    }
}

static void iteration_is_sorted_and_masks_credentials(void **state)
{
    struct conf *conf = load("s3a.secretKey=hunter2\nzzz.own=1\n"
                             "alluxio.master.mount.table.root.option.s3a.secretKey=hunter2\n",
                             NULL);
    struct walk masked = {""}, shown = {""};

    (void)state;
    conf_for_each(conf, true, visit, &masked);
    conf_for_each(conf, false, visit, &shown);
    assert_true(masked.masked);
    assert_true(shown.shown);
    assert_int_equal(masked.count, shown.count);
    assert_true(masked.count > 700);
    assert_string_equal(masked.last, "zzz.own");
    assert_true(conf_key_is_credential("fs.oss.accessKeySecret"));
    assert_false(conf_key_is_credential(CONF_ALLUXIO_MASTER_RPC_PORT));
    conf_free(conf);
}

static void the_digest_depends_on_set_values_only(void **state)
{
    char one[33], two[33], three[33];
    struct conf *a = load("alluxio.web.threads=1\nalluxio.debug=true\n", NULL);
    struct conf *b = load("alluxio.debug = true\nalluxio.web.threads:1\n", NULL);
    struct conf *c = load("alluxio.debug=true\nalluxio.web.threads=2\n", NULL);

    (void)state;
    conf_hash(a, one);
    conf_hash(b, two);
    conf_hash(c, three);
    assert_int_equal(strlen(one), 32);
    assert_int_equal(strspn(one, "0123456789abcdef"), 32);
    assert_string_equal(one, two);
    assert_string_not_equal(one, three);
    conf_free(a);
    conf_free(b);
    conf_free(c);
}

static void rows_describe_scope_level_and_values(void **state)
{
    const struct conf_property *row = conf_property_find("alluxio.worker.memory.size");

    (void)state;
    assert_string_equal(row->name, CONF_ALLUXIO_WORKER_RAMDISK_SIZE);
    assert_int_equal(row->type, CONF_TYPE_BYTES);
    row = conf_property_find(CONF_ALLUXIO_SECURITY_AUTHENTICATION_TYPE);
    assert_int_equal(row->level, CONF_LEVEL_ENFORCE);
    assert_false(row->dynamic);
    assert_string_equal(row->enum_values[1], "SIMPLE");
    assert_true((row->scope & CONF_SCOPE_CLIENT) != 0);
    assert_null(conf_property_find("alluxio.no.such.key"));
    assert_null(conf_property_find(""));
}

static void expect_no_effect(const char *site, const char *key, const char *reason)
{
    struct conf *conf = load(site, NULL);
    const char *found = conf_no_effect(conf, key);

    if (reason == NULL) {
        assert_null(found);
    } else {
        assert_non_null(found);
        assert_string_equal(found, reason);
    }
    conf_free(conf);
}

static void no_effect_reason_depends_on_other_keys(void **state)
{
    static const char cache[] = CONF_ALLUXIO_MASTER_METASTORE_INODE_CACHE_MAX_SIZE;
    static const char user[] = CONF_ALLUXIO_FUSE_AUTH_POLICY_CUSTOM_USER;
    static const char level[] = "alluxio.worker.tieredstore.level3.alias";
    static const char option[] =
        "alluxio.master.mount.table.root.option.alluxio.underfs.ozone.prefixes";
    static const char ttl[] = CONF_ALLUXIO_USER_FILE_CREATE_TTL_ACTION;

    (void)state;
    expect_no_effect("", cache, NULL); /* not set */
    expect_no_effect("alluxio.master.metastore.inode.cache.max.size=9\n", cache,
                     "unless alluxio.master.metastore.inode=ROCKS");
    expect_no_effect("alluxio.master.metastore.inode.cache.max.size=9\n"
                     "alluxio.master.metastore=rocks\n",
                     cache, NULL);
    expect_no_effect("alluxio.fuse.auth.policy.custom.user=u\n", user,
                     "unless alluxio.fuse.auth.policy.class=CustomAuthPolicy");
    expect_no_effect("alluxio.fuse.auth.policy.custom.user=u\n"
                     "alluxio.fuse.auth.policy.class=alluxio.fuse.auth.CustomAuthPolicy\n",
                     user, NULL);
    expect_no_effect("alluxio.worker.tieredstore.level3.alias=HDD\n"
                     "alluxio.worker.tieredstore.levels=3\n",
                     level, "unless alluxio.worker.tieredstore.levels>3");
    expect_no_effect("alluxio.worker.tieredstore.level3.alias=HDD\n"
                     "alluxio.worker.tieredstore.levels=4\n",
                     level, NULL);
    expect_no_effect("alluxio.master.mount.table.root.option.alluxio.underfs.ozone.prefixes=x\n",
                     option, "Ozone as an under file system is not built yet");
    expect_no_effect("alluxio.master.mount.table.root.option.my.own=x\n",
                     "alluxio.master.mount.table.root.option.my.own", NULL);
    expect_no_effect("alluxio.user.file.create.ttl.action=FREE\n", ttl,
                     "unless alluxio.user.file.create.ttl is set");
    expect_no_effect("alluxio.user.file.create.ttl.action=FREE\nalluxio.user.file.create.ttl=1d\n",
                     ttl, NULL);
}

static void custom_class_falls_back_to_the_default(void **state)
{
    static const char key[] = CONF_ALLUXIO_USER_BLOCK_WRITE_LOCATION_POLICY_CLASS;
    struct conf_args args = {.conf_dir = "/"};
    struct conf *conf =
        load("alluxio.user.block.write.location.policy.class=com.example.Ours\n", NULL);
    struct alx_error err;

    (void)state;
    assert_string_equal(conf_class(conf, key), "LocalFirstPolicy");
    assert_string_equal(conf_string(conf, key), "com.example.Ours"); /* for Java clients */
    assert_string_equal(conf_no_effect(conf, key),
                        "unless it is one of Alluxio's classes: LocalFirstPolicy is used");
    conf_free(conf);
    assert_int_equal(conf_load(&args, &conf, &err), ALX_OK);
    assert_string_equal(conf_class(conf, key), "LocalFirstPolicy");
    assert_null(conf_class(conf, CONF_ALLUXIO_WORKER_EVICTOR_CLASS));
    assert_int_equal(conf_set(conf, key, "alluxio.client.block.policy.RoundRobinPolicy",
                              CONF_SOURCE_RUNTIME, &err),
                     ALX_OK);
    assert_string_equal(conf_class(conf, key), "RoundRobinPolicy");
    assert_null(conf_no_effect(conf, key));
    assert_int_equal(conf_set(conf, key, "RoundRobbinPolicy", CONF_SOURCE_RUNTIME, &err),
                     ALX_INVALID_ARGUMENT);
    assert_int_equal(conf_set(conf, key, "alluxio.client.block.policy.RoundRobbinPolicy",
                              CONF_SOURCE_RUNTIME, &err),
                     ALX_INVALID_ARGUMENT);
    conf_free(conf);
}

static void mount_options_are_ufs_properties(void **state)
{
    static const char root[] = "alluxio.master.mount.table.root.option.";
    char key[256];

    (void)state;
    assert_null(conf_option_no_effect("alluxio.underfs.s3.endpoint"));
    assert_null(conf_option_no_effect("s3a.accessKeyId"));
    assert_null(conf_option_no_effect("my.own"));
    assert_string_equal(conf_option_no_effect("alluxio.worker.rpc.port"), "it is not a UFS option");
    assert_non_null(conf_option_no_effect("alluxio.underfs.s3.inherit.acl"));
    (void)snprintf(key, sizeof(key), "%salluxio.underfs.s3.endpoint", root);
    assert_true(conf_key_known(key));
    (void)snprintf(key, sizeof(key), "%salluxio.underfs.s3.endpont", root);
    assert_false(conf_key_known(key));
    (void)snprintf(key, sizeof(key), "%smy.own", root);
    assert_true(conf_key_known(key));
}

/* Return the template with its examples enabled: "# key=value" lines lose their "# ". */
static char *template_with_examples(void)
{
    char program[PATH_MAX] = "", path[PATH_MAX + 64], line[1024];
    struct buf text = {0};
    FILE *file;

    /* Find the template from the executable, build/KIND/tests/conf_test_conf. The compiler's path
     * of the source may be relative, or belong to another copy of the tree (ccache). */
    assert_true(readlink("/proc/self/exe", program, sizeof(program) - 1) > 0);
    *strrchr(program, '/') = '\0';
    (void)snprintf(path, sizeof(path), "%s/../../../conf/alluxio-site.properties.template",
                   program);
    file = fopen(path, "re");
    assert_non_null(file);
    while (fgets(line, sizeof(line), file) != NULL) {
        bool example = strncmp(line, "# ", 2) == 0 && strchr(line, '=') != NULL &&
                       strcspn(line + 2, " =") == strcspn(line + 2, "=");

        if (example || line[0] != '#') {
            const char *entry = example ? line + 2 : line;

            assert_true(buf_append_text(&text, entry));
            char key[256];

            (void)snprintf(key, sizeof(key), "%.*s", (int)strcspn(entry, "=\n"), entry);
            if (key[0] != '\0' && !conf_key_known(key)) {
                fail_msg("the template names %s", key);
            }
        }
    }
    (void)fclose(file);
    assert_non_null(buf_text(&text));
    return (char *)text.data;
}

static void the_template_of_the_site_file_is_valid(void **state)
{
    char *text = template_with_examples();
    struct conf *conf = load(text, NULL);
    size_t count;

    (void)state;
    assert_string_equal(conf_string(conf, CONF_ALLUXIO_WORK_DIR), "/var/lib/alluxio");
    (void)conf_list(conf, CONF_ALLUXIO_MASTER_RPC_ADDRESSES, &count);
    assert_int_equal(count, 3);
    conf_free(conf);
    free(text);
}

struct race {
    struct conf *conf;
    _Atomic bool done;
};

static void *read_until_done(void *arg)
{
    struct race *race = arg;

    while (!atomic_load(&race->done)) {
        const char *dir = conf_string(race->conf, CONF_ALLUXIO_LOGS_DIR);

        assert_int_equal(strlen(dir), 7);
        assert_string_equal(dir + 2, "/logs");
        (void)conf_int(race->conf, CONF_ALLUXIO_WEB_THREADS);
        (void)conf_string(race->conf, "alluxio.locality.rack9");
    }
    return NULL;
}

static void readers_see_whole_values_while_others_write(void **state)
{
    struct race race = {.conf = load("alluxio.work.dir=/0\n", NULL)};
    struct alx_error err;
    pthread_t threads[3];

    (void)state;
    for (int i = 0; i < 3; i++) {
        assert_int_equal(pthread_create(&threads[i], NULL, read_until_done, &race), 0);
    }
    for (int i = 0; i < 200; i++) {
        char text[8], name[32];

        (void)snprintf(text, sizeof(text), "/%d", i % 10);
        (void)snprintf(name, sizeof(name), "alluxio.locality.rack%d", i % 20);
        assert_int_equal(
            conf_set(race.conf, CONF_ALLUXIO_WORK_DIR, text, CONF_SOURCE_RUNTIME, &err), ALX_OK);
        assert_int_equal(conf_set(race.conf, name, text, CONF_SOURCE_RUNTIME, &err), ALX_OK);
    }
    atomic_store(&race.done, true);
    for (int i = 0; i < 3; i++) {
        assert_int_equal(pthread_join(threads[i], NULL), 0);
    }
    conf_free(race.conf);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(defaults_come_from_the_table),
        cmocka_unit_test(an_unset_key_reads_as_minus_one_false_or_empty),
        cmocka_unit_test(derived_conf_changes_independently),
        cmocka_unit_test(machine_dependent_defaults_are_computed),
        cmocka_unit_test(sources_follow_their_precedence),
        cmocka_unit_test(cluster_updates_apply_unless_set_on_the_command_line),
        cmocka_unit_test(cluster_updates_survive_a_restart),
        cmocka_unit_test(roles_that_need_a_restart_are_named),
        cmocka_unit_test(duration_at_the_threshold_is_slow),
        cmocka_unit_test(java_options_in_the_environment_apply),
        cmocka_unit_test(references_are_expanded_across_sources),
        cmocka_unit_test(invalid_values_are_reported_with_location_and_value),
        cmocka_unit_test(circular_references_are_an_error),
        cmocka_unit_test(enums_are_case_insensitive_and_normalised),
        cmocka_unit_test(aliases_set_the_key_with_lower_precedence),
        cmocka_unit_test(the_last_of_two_lines_wins),
        cmocka_unit_test(templates_are_typed_by_their_row),
        cmocka_unit_test(keys_that_are_not_in_the_table_are_kept),
        cmocka_unit_test(keys_not_allowed_in_a_site_file_are_ignored_there),
        cmocka_unit_test(error_names_a_missing_directory),
        cmocka_unit_test(site_file_is_optional),
        cmocka_unit_test(the_search_path_ends_at_the_first_site_file),
        cmocka_unit_test(options_are_consumed_up_to_a_double_dash),
        cmocka_unit_test(changes_propagate_to_references_unless_invalid),
        cmocka_unit_test(iteration_is_sorted_and_masks_credentials),
        cmocka_unit_test(the_digest_depends_on_set_values_only),
        cmocka_unit_test(rows_describe_scope_level_and_values),
        cmocka_unit_test(no_effect_reason_depends_on_other_keys),
        cmocka_unit_test(custom_class_falls_back_to_the_default),
        cmocka_unit_test(mount_options_are_ufs_properties),
        cmocka_unit_test(the_template_of_the_site_file_is_valid),
        cmocka_unit_test(readers_see_whole_values_while_others_write),
    };
    log_set_level(LOG_LEVEL_ERROR); /* the tests provoke warnings */
    return cmocka_run_group_tests(tests, set_up_dir, tear_down_dir);
}
