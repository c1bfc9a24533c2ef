/* Reading a file that changes in the UFS meanwhile, and replacing a file when the reply is lost. */
#include <errno.h>
#include <stdatomic.h>

#include "client_fixture.h"

#define LENGTH 1100000u /* a shorter file would be prefetched at open */

static struct fixture fixture;

static void rewrite(void)
{
    fake_cluster_rewrite(fixture.cluster, "/f", LENGTH, 2);
}

static void restore_in_ufs(void)
{
    fake_cluster_change_ufs(fixture.cluster, "/f", LENGTH, 1);
}

/* Open the file, remove it from the UFS, then read it. @meanwhile runs before the master's metadata
 * sync. */
static enum alx_code read_lost(void (*meanwhile)(void), uint8_t data[LENGTH], struct alx_error *err)
{
    struct alx_file *file = NULL;
    size_t got = 0;

    assert_ok(alx_file_open(fixture.fs, "/f", NULL, ALX_READ_DEFAULT, &file, err), *err);
    fake_cluster_lose_ufs(fixture.cluster, "/f");
    atomic_store(&fixture.trouble->before_metadata_sync, meanwhile);
    enum alx_code code = alx_file_pread(file, data, LENGTH, 0, &got, err);
    assert_int_equal(got, code == ALX_OK ? LENGTH : 0);
    alx_file_cancel(file);
    return code;
}

/* A replace or rename changes the UFS before the namespace. */
static void a_file_briefly_missing_from_the_ufs_is_read(void **state)
{
    uint8_t *data = malloc(LENGTH);
    struct alx_error err;

    (void)state;
    fixture = fixture_start(&(struct fake_options){.no_handle = true});
    fake_cluster_add_file(fixture.cluster, "/f", LENGTH, 1);
    assert_ok(read_lost(restore_in_ufs, data, &err), err);
    assert_pattern(data, LENGTH, 0, 1);
    assert_ok(read_lost(rewrite, data, &err), err);
    assert_pattern(data, LENGTH, 0, 2);
    free(data);
    fixture_stop(&fixture);
}

static void a_file_deleted_from_the_ufs_fails_with_estale(void **state)
{
    uint8_t *data = malloc(LENGTH);
    struct alx_error err;

    (void)state;
    fixture = fixture_start(&(struct fake_options){.no_handle = true});
    fake_cluster_add_file(fixture.cluster, "/f", LENGTH, 1);
    assert_int_equal(read_lost(NULL, data, &err), ALX_NOT_FOUND);
    assert_int_equal(alx_error_errno(&err), ESTALE); /* the file is open */
    assert_non_null(strstr(err.message, "deleted"));
    free(data);
    fixture_stop(&fixture);
}

/* The reader may have mapped the old length, and would see the new version truncated. */
static void a_file_replaced_by_a_longer_one_fails_with_estale(void **state)
{
    uint8_t *data = malloc(LENGTH);
    struct alx_file *file = NULL;
    size_t got = 0;
    struct alx_error err;

    (void)state;
    fixture = fixture_start(&(struct fake_options){.no_handle = true});
    fake_cluster_add_file(fixture.cluster, "/f", LENGTH, 1);
    assert_ok(alx_file_open(fixture.fs, "/f", NULL, ALX_READ_DEFAULT, &file, &err), err);
    fake_cluster_rewrite(fixture.cluster, "/f", LENGTH + 1, 2);
    assert_int_equal(alx_file_pread(file, data, LENGTH, 0, &got, &err), ALX_NOT_FOUND);
    assert_int_equal(alx_error_errno(&err), ESTALE);
    alx_file_cancel(file);
    assert_ok(alx_file_open(fixture.fs, "/f", NULL, ALX_READ_DEFAULT, &file, &err), err);
    assert_int_equal(alx_file_length(file), LENGTH + 1);
    alx_file_cancel(file);
    free(data);
    fixture_stop(&fixture);
}

/* According to the old status the file exists only in the cache, but no worker has it any more. */
static void a_file_persisted_after_open_is_read_from_the_ufs(void **state)
{
    struct alx_create_options create = {.write_type = ALX_WRITE_ASYNC_THROUGH};
    uint8_t *data = make_pattern(LENGTH, 1);
    struct alx_file *file = NULL;
    size_t got = 0;
    struct alx_error err;

    (void)state;
    fixture = fixture_start(&(struct fake_options){.no_handle = true});
    assert_ok(alx_file_create(fixture.fs, "/f", &create, &file, &err), err);
    assert_ok(alx_file_write(file, data, LENGTH, &err), err);
    assert_ok(alx_file_close(file, &err), err);
    assert_ok(alx_file_open(fixture.fs, "/f", NULL, ALX_READ_DEFAULT, &file, &err), err);
    fake_cluster_persist(fixture.cluster, "/f");
    atomic_store(&fake_cluster_trouble(fixture.cluster)->worker_awaited, true);
    memset(data, 0, LENGTH);
    assert_ok(alx_file_pread(file, data, LENGTH, 0, &got, &err), err);
    assert_int_equal(got, LENGTH);
    assert_pattern(data, LENGTH, 0, 1);
    alx_file_cancel(file);
    free(data);
    fixture_stop(&fixture);
}

/* The old version is already gone, so cleaning up the new one would delete the file. */
static void a_replacement_survives_cancel_after_a_lost_reply(void **state)
{
    static const char *const extra[] = {"alluxio.user.rpc.retry.max.duration=2s", NULL};
    struct alx_create_options create = {.write_type = ALX_WRITE_MUST_CACHE};
    struct alx_status *status = NULL;
    struct alx_file *file = NULL;
    struct alx_error err;

    (void)state;
    fixture = fixture_start(&(struct fake_options){.extra = extra});
    fake_cluster_add_file(fixture.cluster, "/f", 10, 1);
    assert_ok(alx_file_create(fixture.fs, "/.new", &create, &file, &err), err);
    assert_ok(alx_file_write(file, "new", 3, &err), err);
    assert_ok(alx_file_complete(file, &err), err);
    atomic_store(&fixture.trouble->lose_replies, 100000);
    assert_int_not_equal(alx_file_put_in_place(file, "/f", &(struct alx_existing){0}, &err),
                         ALX_OK);
    atomic_store(&fixture.trouble->lose_replies, 0);
    alx_file_cancel(file);
    assert_ok(alx_fs_get_status(fixture.fs, "/f", ALX_SYNC_NEVER, &status, &err), err);
    assert_int_equal(status->length_bytes, 3);
    alx_status_free(status);
    fixture_stop(&fixture);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_file_briefly_missing_from_the_ufs_is_read),
        cmocka_unit_test(a_file_deleted_from_the_ufs_fails_with_estale),
        cmocka_unit_test(a_file_replaced_by_a_longer_one_fails_with_estale),
        cmocka_unit_test(a_file_persisted_after_open_is_read_from_the_ufs),
        cmocka_unit_test(a_replacement_survives_cancel_after_a_lost_reply),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
