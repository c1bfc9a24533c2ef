/* Creating files in directories that the master has delegated to this client. */
#include "client_fixture.h"

#include <errno.h>
#include <limits.h>
#include <pthread.h>
#include <stdatomic.h>
#include <time.h>

#define PATIENCE_MS 60000

static struct alx_status *make_directory(struct fixture *fixture, const char *path)
{
    struct alx_mkdir_options options = {.mode = 0755, .delegate = true};
    struct alx_status *status = NULL;
    struct alx_error err;

    assert_ok(alx_fs_mkdir(fixture->fs, path, &options, &status, &err), err);
    assert_true(status->folder);
    return status;
}

static struct alx_file *create(struct fixture *fixture, const char *path)
{
    struct alx_create_options options = {.mode = 0640, .write_type = ALX_WRITE_MUST_CACHE};
    struct alx_file *file = NULL;
    struct alx_error err;

    assert_ok(alx_file_create(fixture->fs, path, &options, &file, &err), err);
    return file;
}

static void write_and_close(struct alx_file *file, const char *text)
{
    struct alx_error err;

    assert_ok(alx_file_write(file, text, strlen(text), &err), err);
    assert_ok(alx_file_close(file, &err), err);
}

static void check_content(struct fixture *fixture, const char *path, const char *want)
{
    uint64_t length = 0;
    uint8_t *got = fake_cluster_content(fixture->cluster, path, &length);

    assert_non_null(got);
    assert_int_equal(length, strlen(want));
    assert_memory_equal(got, want, length);
    free(got);
}

static unsigned calls(struct fixture *fixture)
{
    return fake_cluster_counts(fixture->cluster).calls;
}

/* Start a client with a delegation on /d that outlasts any test. */
static struct fixture start_with_delegation(void)
{
    struct fixture fixture = fixture_start(&(struct fake_options){0});

    atomic_store(&fixture.trouble->delegation_ms, 600000);
    alx_status_free(make_directory(&fixture, "/d"));
    return fixture;
}

static void a_file_costs_the_master_one_call(void **state)
{
    struct fixture fixture = start_with_delegation();
    unsigned before = calls(&fixture);
    struct alx_status *status = NULL;
    struct alx_error err;
    char path[32];

    (void)state;
    for (unsigned i = 0; i < 100; i++) {
        (void)snprintf(path, sizeof(path), "/d/%u", i);
        assert_int_equal(alx_fs_get_status(fixture.fs, path, ALX_SYNC_DEFAULT, &status, &err),
                         ALX_NOT_FOUND);
        write_and_close(create(&fixture, path), path);
    }
    /* On a slow machine, some files stay open long enough to need a second call. */
    assert_in_range(calls(&fixture) - before, 100, 190);
    for (unsigned i = 0; i < 100; i++) {
        (void)snprintf(path, sizeof(path), "/d/%u", i);
        check_content(&fixture, path, path);
    }
    fixture_stop(&fixture);
}

static void a_file_that_stays_open_is_reported(void **state)
{
    struct fixture fixture = start_with_delegation();
    struct alx_file *file = create(&fixture, "/d/f");

    (void)state;
    for (unsigned waited = 0; fake_cluster_counts(fixture.cluster).makes == 0; waited++) {
        struct timespec pause = {.tv_nsec = 1000000};

        assert_in_range(waited, 0, PATIENCE_MS);
        (void)nanosleep(&pause, NULL);
    }
    write_and_close(file, "late");
    check_content(&fixture, "/d/f", "late");
    assert_int_equal(fake_cluster_counts(fixture.cluster).makes, 1);
    fixture_stop(&fixture);
}

/* Unreported files must be reported before other clients can access the directory. */
static void the_number_of_unreported_files_is_bounded(void **state)
{
    struct fixture fixture = start_with_delegation();
    struct alx_file *files[500];
    char path[32];

    (void)state;
    for (unsigned i = 0; i < 500; i++) {
        (void)snprintf(path, sizeof(path), "/d/%u", i);
        files[i] = create(&fixture, path);
        assert_in_range(i + 1 - fake_cluster_counts(fixture.cluster).creates -
                            fake_cluster_counts(fixture.cluster).makes,
                        0, 64);
    }
    for (unsigned i = 0; i < 500; i++) {
        (void)snprintf(path, sizeof(path), "/d/%u", i);
        write_and_close(files[i], path);
        check_content(&fixture, path, path);
    }
    fixture_stop(&fixture);
}

static bool count_entry(void *context, const struct alx_status *status)
{
    (void)status;
    (*(unsigned *)context)++;
    return true;
}

/* Later calls of the same client find the file, although it is not reported to the master yet. */
static void the_creator_sees_a_new_file_at_once(void **state)
{
    struct fixture fixture = start_with_delegation();
    struct alx_attributes attributes = {0};
    struct alx_list_options list = {.sync_interval_ms = ALX_SYNC_DEFAULT};
    struct alx_create_options options = {0};
    struct alx_delete_options delete = {0};
    struct alx_file *files[5], *other = NULL;
    struct alx_status *status = NULL;
    struct alx_error err;
    unsigned count = 0;
    char path[32];

    (void)state;
    for (unsigned i = 0; i < 5; i++) {
        (void)snprintf(path, sizeof(path), "/d/%u", i);
        files[i] = create(&fixture, path);
    }
    attributes.mode = 0600;
    attributes.modification_time_ns = 1234567890123;
    assert_ok(alx_fs_set_attributes(fixture.fs, "/d/0", &attributes, &err), err);
    assert_ok(alx_fs_get_status(fixture.fs, "/d/0", ALX_SYNC_DEFAULT, &status, &err), err);
    assert_int_equal(status->mode, 0600);
    assert_int_equal(status->modification_time_ns, 1234567890123);
    assert_false(status->completed);
    assert_int_equal(status->file_id, alx_file_status(files[0])->file_id);
    alx_status_free(status);
    assert_int_equal(alx_file_create(fixture.fs, "/d/1", &options, &other, &err),
                     ALX_ALREADY_EXISTS);
    assert_ok(alx_fs_delete(fixture.fs, "/d/2", &delete, &err), err);
    alx_file_abandon(files[2]);
    assert_ok(alx_fs_rename(fixture.fs, "/d/3", "/d/moved", ALX_RENAME_NEW, &err), err);
    assert_int_equal(alx_fs_delete(fixture.fs, "/d", &delete, &err), ALX_FAILED_PRECONDITION);
    assert_ok(alx_fs_list(fixture.fs, "/d", &list, count_entry, &count, &err), err);
    assert_int_equal(count, 4);
    for (unsigned i = 0; i < 5; i++) {
        if (i != 2) {
            write_and_close(files[i], "x");
        }
    }
    check_content(&fixture, "/d/moved", "x");
    check_content(&fixture, "/d/0", "x");
    fixture_stop(&fixture);
}

/* Set the times before close, as tar(1) does, for both reported and unreported files. */
static void times_survive_close(void **state)
{
    struct fixture fixture = start_with_delegation();
    struct alx_list_options list = {.sync_interval_ms = ALX_SYNC_DEFAULT};
    struct alx_error err;
    unsigned count = 0;

    (void)state;
    for (unsigned reported = 0; reported < 2; reported++) {
        const char *path = reported != 0 ? "/d/told" : "/d/made";
        struct alx_file *file = create(&fixture, path);
        struct alx_status *status = NULL;

        alx_file_set_times(file, &(struct alx_attributes){.modification_time_ns = 1234567890123});
        if (reported != 0) {
            assert_ok(alx_fs_list(fixture.fs, "/d", &list, count_entry, &count, &err), err);
        }
        write_and_close(file, "x");
        assert_ok(alx_fs_get_status(fixture.fs, path, ALX_SYNC_ALWAYS, &status, &err), err);
        assert_int_equal(status->modification_time_ns, 1234567890123);
        alx_status_free(status);
    }
    fixture_stop(&fixture);
}

/* A deleted name can be created again, and names created by other calls are visible. */
static void names_are_kept_up_to_date(void **state)
{
    struct fixture fixture = start_with_delegation();
    struct alx_delete_options delete = {0};
    struct alx_status *status = NULL;
    struct alx_error err;

    (void)state;
    for (unsigned i = 0; i < 20; i++) {
        write_and_close(create(&fixture, "/d/lock"), "x");
        assert_ok(alx_fs_delete(fixture.fs, "/d/lock", &delete, &err), err);
        assert_int_equal(alx_fs_get_status(fixture.fs, "/d/lock", ALX_SYNC_DEFAULT, &status, &err),
                         ALX_NOT_FOUND);
        alx_status_free(make_directory(&fixture, "/d/sub"));
        assert_ok(alx_fs_rename(fixture.fs, "/d/sub", "/d/lock", ALX_RENAME_NEW, &err), err);
        assert_ok(alx_fs_get_status(fixture.fs, "/d/lock", ALX_SYNC_DEFAULT, &status, &err), err);
        alx_status_free(status);
        assert_ok(alx_fs_delete(fixture.fs, "/d/lock", &delete, &err), err);
    }
    fixture_stop(&fixture);
}

/* Another client has replaced the delegated directory. */
static void create_in_a_replaced_directory_goes_to_the_master(void **state)
{
    struct fixture fixture = start_with_delegation();
    unsigned before = calls(&fixture);
    struct alx_file *file = create(&fixture, "/d/ours");

    (void)state;
    assert_int_equal(calls(&fixture), before);
    alx_fs_expect_directory("/d", 12345);
    write_and_close(create(&fixture, "/d/theirs"), "x");
    assert_true(calls(&fixture) > before + 1);
    alx_fs_expect_nothing();
    write_and_close(file, "x");
    fixture_stop(&fixture);
}

static void lost_replies_create_a_file_once(void **state)
{
    struct fixture fixture = start_with_delegation();
    struct alx_list_options list = {.sync_interval_ms = ALX_SYNC_DEFAULT};
    struct alx_file *file = create(&fixture, "/d/a");
    struct alx_error err;
    unsigned count = 0;

    (void)state;
    atomic_store(&fixture.trouble->lose_replies, 2);
    write_and_close(file, "one"); /* reported together with its completion */
    check_content(&fixture, "/d/a", "one");
    file = create(&fixture, "/d/b");
    atomic_store(&fixture.trouble->lose_replies, 2);
    assert_ok(alx_fs_list(fixture.fs, "/d", &list, count_entry, &count, &err), err);
    assert_int_equal(count, 2);
    write_and_close(file, "two"); /* already reported */
    check_content(&fixture, "/d/b", "two");
    assert_int_equal(fake_cluster_counts(fixture.cluster).makes, 2);
    fixture_stop(&fixture);
}

/* The master was unavailable until the delegation had expired. */
static void close_fails_if_another_client_took_the_name(void **state)
{
    struct fixture fixture = start_with_delegation();
    struct alx_file *file;
    struct alx_error err;

    (void)state;
    fake_cluster_add_file(fixture.cluster, "/d/f", 100, 7);
    file = create(&fixture, "/d/f"); /* no RPC: the directory is delegated */
    assert_ok(alx_file_write(file, "x", 1, &err), err);
    assert_int_equal(alx_file_close(file, &err), ALX_ABORTED);
    assert_int_equal(alx_error_errno(&err), EIO);
    assert_non_null(strstr(err.message, "/d/f"));
    /* The other client's file is untouched. */
    assert_int_equal(fake_cluster_counts(fixture.cluster).removes, 0);
    fixture_stop(&fixture);
}

struct closing {
    struct alx_file *file;
    struct alx_error err;
    enum alx_code code;
};

static void *close_file(void *context)
{
    struct closing *closing = context;

    closing->code = alx_file_close(closing->file, &closing->err);
    return NULL;
}

/* The file cannot be reported to the master until the worker has restarted. The master did not know
 * its blocks when the worker registered, so they may be gone. */
static void close_fails_if_the_worker_restarted(void **state)
{
    struct fixture fixture = start_with_delegation();
    struct closing closing = {.file = create(&fixture, "/d/f")};
    struct alx_status *status = NULL;
    struct alx_error err;
    unsigned before = calls(&fixture);
    pthread_t thread;

    (void)state;
    assert_ok(alx_file_write(closing.file, "x", 1, &err), err);
    atomic_store(&fixture.trouble->master_unavailable, UINT_MAX);
    assert_int_equal(pthread_create(&thread, NULL, close_file, &closing), 0);
    /* close calls the master after the commit, but the first call may be the background report of
     * open files. */
    for (unsigned paused = 0; paused < 200; paused += calls(&fixture) != before) {
        struct timespec pause = {.tv_nsec = 1000000};

        (void)nanosleep(&pause, NULL);
    }
    fake_cluster_restart_worker(fixture.cluster, NULL);
    atomic_store(&fixture.trouble->master_unavailable, 0);
    assert_int_equal(pthread_join(thread, NULL), 0);
    assert_int_equal(closing.code, ALX_ABORTED);
    assert_int_equal(alx_error_errno(&closing.err), EIO);
    assert_int_equal(alx_fs_get_status(fixture.fs, "/d/f", ALX_SYNC_ALWAYS, &status, &err),
                     ALX_NOT_FOUND);
    fixture_stop(&fixture);
}

static void a_cancelled_file_leaves_nothing(void **state)
{
    struct fixture fixture = start_with_delegation();
    struct alx_file *file = create(&fixture, "/d/f");
    struct alx_status *status = NULL;
    struct alx_error err;

    (void)state;
    alx_file_cancel(file);
    assert_int_equal(alx_fs_get_status(fixture.fs, "/d/f", ALX_SYNC_ALWAYS, &status, &err),
                     ALX_NOT_FOUND);
    write_and_close(create(&fixture, "/d/f"), "again");
    check_content(&fixture, "/d/f", "again");
    fixture_stop(&fixture);
}

static void without_a_delegation_the_master_creates_the_files(void **state)
{
    struct fixture fixture = fixture_start(&(struct fake_options){0});

    (void)state;
    atomic_store(&fixture.trouble->no_delegations, true);
    alx_status_free(make_directory(&fixture, "/d"));
    for (unsigned i = 0; i < 10; i++) {
        char path[32];

        (void)snprintf(path, sizeof(path), "/d/%u", i);
        write_and_close(create(&fixture, path), "x");
        check_content(&fixture, path, "x");
    }
    assert_int_equal(fake_cluster_counts(fixture.cluster).makes, 0);
    assert_int_equal(fake_cluster_counts(fixture.cluster).creates, 10);
    /* The client requests a delegation on an existing directory after a few creates. */
    atomic_store(&fixture.trouble->no_delegations, false);
    atomic_store(&fixture.trouble->delegation_ms, 600000);
    for (unsigned i = 0; i < 20 && fake_cluster_counts(fixture.cluster).makes == 0; i++) {
        char path[32];

        (void)snprintf(path, sizeof(path), "/d/more-%u", i); /* a pause resets the count */
        write_and_close(create(&fixture, path), "x");
    }
    assert_true(fake_cluster_counts(fixture.cluster).makes >= 1);
    fixture_stop(&fixture);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_file_costs_the_master_one_call),
        cmocka_unit_test(a_file_that_stays_open_is_reported),
        cmocka_unit_test(the_number_of_unreported_files_is_bounded),
        cmocka_unit_test(the_creator_sees_a_new_file_at_once),
        cmocka_unit_test(times_survive_close),
        cmocka_unit_test(names_are_kept_up_to_date),
        cmocka_unit_test(create_in_a_replaced_directory_goes_to_the_master),
        cmocka_unit_test(lost_replies_create_a_file_once),
        cmocka_unit_test(close_fails_if_another_client_took_the_name),
        cmocka_unit_test(close_fails_if_the_worker_restarted),
        cmocka_unit_test(a_cancelled_file_leaves_nothing),
        cmocka_unit_test(without_a_delegation_the_master_creates_the_files),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
