/* UFS files that grow in place: the UFS is changed first, then the journal. Covers a master crash
 * between the two, a full UFS and external changes. */
#include "common/base/messages.h"
#include "master_fixture.h"

static struct alx_error append_result; /* injected error; OK: return the UFS's result */
static uint64_t old_id;

static enum alx_code append_then(struct ufs *ufs, const char *path, const struct ufs_status *known,
                                 const void *data, size_t length_bytes, int64_t mtime_ns,
                                 struct ufs_status *out, struct alx_error *err)
{
    enum alx_code code =
        ufs_local_driver.append(ufs, path, known, data, length_bytes, mtime_ns, out, err);

    run_once(&after_change);
    if (append_result.code != ALX_OK) {
        *err = append_result;
        code = err->code;
    }
    return code;
}

/* Create "/new" as a write-through file, next to a file that the UFS has. */
static void create_new_file(void)
{
    Alluxio__Grpc__File__CreateFilePRequest request =
        ALLUXIO__GRPC__FILE__CREATE_FILE_PREQUEST__INIT;
    Alluxio__Grpc__File__CreateFilePOptions options =
        ALLUXIO__GRPC__FILE__CREATE_FILE_POPTIONS__INIT;

    driver.append = append_then;
    alx_error_clear(&append_result);
    options.commonoptions = call_options(100);
    options.has_writetype = options.has_blocksizebytes = 1;
    options.writetype = ALLUXIO__GRPC__FILE__WRITE_PTYPE__THROUGH;
    options.blocksizebytes = 1 << 20;
    request.path = (char *)(uintptr_t) "/new";
    request.options = &options;
    assert_int_equal(ask(FILE_SYSTEM "CreateFile", &request.base), ALX_OK);
}

/* Replace "/a" with "/new", which consists of the three bytes of "/a" followed by @more. */
static enum alx_code grow(int64_t number, const char *more)
{
    Alluxd__Posix__GrowFilePRequest request = ALLUXD__POSIX__GROW_FILE_PREQUEST__INIT;
    Alluxd__Posix__RenameReplacePRequest rename = ALLUXD__POSIX__RENAME_REPLACE_PREQUEST__INIT;

    rename.path = (char *)(uintptr_t) "/new";
    rename.dst_path = (char *)(uintptr_t) "/a";
    rename.operation_id = call_options(number)->operationid;
    rename.has_existing_id = rename.has_grows = rename.grows = 1;
    rename.existing_id = (int64_t)old_id;
    request.rename = &rename;
    request.has_existing_length = request.has_data = 1;
    request.existing_length = 3;
    request.data = (ProtobufCBinaryData){.data = (uint8_t *)(uintptr_t)more, .len = strlen(more)};
    return ask("/alluxd.posix.PosixService/GrowFile", &request.base);
}

static void expect_grown(const char *content)
{
    uint64_t id = id_of("/a");

    assert_int_not_equal(id, 0);
    expect("a", id, content);
    assert_int_equal(id_of("/new"), 0);
    shell("test \"$(ls ufs)\" = \"$(printf 'a\\nlink')\"");
}

static int set_up_file(void **state)
{
    int result = set_up(state);

    shell("printf one >ufs/a && ln ufs/a ufs/link");
    compare();
    old_id = id_of("/a");
    create_new_file();
    return result;
}

static void only_the_new_data_is_written_to_the_ufs(void **state)
{
    uint64_t id = id_of("/new");

    (void)state;
    assert_int_equal(grow(1, "two"), ALX_OK);
    assert_int_equal(id_of("/a"), id);
    assert_int_equal(namespace_grown_into(master.ns, old_id), id);
    expect_grown("onetwo");
    shell("test \"$(cat ufs/link)\" = onetwo"); /* hard links see it, as with any append */
    assert_int_equal(grow(1, "two"), ALX_OK);   /* retry after a lost reply */
    expect_grown("onetwo");
}

static void a_retry_after_a_master_crash_appends_once(void **state)
{
    (void)state;
    atomic_store(&after_change, die);
    assert_int_equal(grow(1, "two"), ALX_OK);
    start_again();
    assert_int_equal(id_of("/a"), old_id);
    assert_int_equal(grow(1, "two"), ALX_OK);
    expect_grown("onetwo");
}

static void a_retry_after_a_crash_and_a_sync_appends_once(void **state)
{
    uint64_t found;

    (void)state;
    atomic_store(&after_change, die);
    assert_int_equal(grow(1, "two"), ALX_OK);
    start_again();
    compare();
    found = id_of("/a");
    assert_int_not_equal(found, old_id);
    assert_int_equal(grow(1, "two"), ALX_OK);
    assert_int_equal(id_of("/a"), found);
    expect_grown("onetwo");
}

static void die_half_way(void)
{
    die();
    shell("truncate -s 4 ufs/a");
}

static void a_retry_completes_a_partial_append(void **state)
{
    (void)state;
    atomic_store(&after_change, die_half_way);
    assert_int_equal(grow(1, "two"), ALX_OK);
    start_again();
    driver.append = append_then;
    assert_int_equal(grow(1, "two"), ALX_OK);
    expect_grown("onetwo");
}

static void a_different_call_does_not_append_to_the_grown_file(void **state)
{
    (void)state;
    atomic_store(&after_change, die);
    assert_int_equal(grow(1, "two"), ALX_OK);
    start_again();
    assert_int_equal(grow(2, "two"), ALX_UNIMPLEMENTED);
    compare();
    assert_int_equal(grow(2, "two"), ALX_ABORTED);
    shell("test \"$(cat ufs/a)\" = onetwo");
}

static void an_externally_changed_file_is_left_alone(void **state)
{
    static const char *const changes[] = {"printf ONE >ufs/a", "printf two >>ufs/a",
                                          "rm ufs/a && printf one >ufs/a", "rm ufs/a"};

    (void)state;
    for (size_t i = 0; i < sizeof(changes) / sizeof(changes[0]); i++) {
        shell("%s && cp -r ufs was", changes[i]);
        assert_int_equal(grow((int64_t)i, "two"), ALX_UNIMPLEMENTED);
        shell("diff -r ufs was && rm -r was");
    }
    assert_int_equal(id_of("/a"), old_id);
}

static void append_in_ufs(void)
{
    shell("printf 3 >>ufs/a");
}

static void a_concurrent_external_append_is_not_lost(void **state)
{
    (void)state;
    atomic_store(&after_change, append_in_ufs);
    assert_int_equal(grow(1, "two"), ALX_OK);
    compare();
    expect_grown("onetwo3");
}

static void a_full_ufs_fails_the_call(void **state)
{
    (void)state;
    (void)alx_fail(&append_result, ALX_RESOURCE_EXHAUSTED, "full");
    assert_int_equal(grow(1, "two"), ALX_RESOURCE_EXHAUSTED);
    assert_int_equal(id_of("/a"), old_id);
}

static void a_ufs_without_append_returns_unimplemented(void **state)
{
    (void)state;
    driver.can.grows = false;
    assert_int_equal(grow(1, "two"), ALX_UNIMPLEMENTED);
    expect("a", old_id, "one");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up_file, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(only_the_new_data_is_written_to_the_ufs),
        TEST(a_retry_after_a_master_crash_appends_once),
        TEST(a_retry_after_a_crash_and_a_sync_appends_once),
        TEST(a_retry_completes_a_partial_append),
        TEST(a_different_call_does_not_append_to_the_grown_file),
        TEST(an_externally_changed_file_is_left_alone),
        TEST(a_concurrent_external_append_is_not_lost),
        TEST(a_full_ufs_fails_the_call),
        TEST(a_ufs_without_append_returns_unimplemented),
    };

    log_set_level(LOG_LEVEL_WARN);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
