/* Status, listings, changes, retries and fail-over against a fake cluster. */
#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <time.h>

#include "client_fixture.h"

static void status_matches_the_masters_reply(void **state)
{
    struct fixture fixture = fixture_start(&(struct fake_options){.block_bytes = 1 << 20});
    const struct conf *conf = fake_cluster_conf(fixture.cluster);
    struct alx_status *status = NULL;
    char uri[128];
    struct alx_error err;

    (void)state;
    fake_cluster_add_file(fixture.cluster, "/a", (3 << 20) + 5, 1);
    (void)snprintf(uri, sizeof(uri), "alluxio://%s//a",
                   conf_string(conf, CONF_ALLUXIO_MASTER_RPC_ADDRESSES));
    assert_ok(alx_fs_get_status(fixture.fs, uri, ALX_SYNC_DEFAULT, &status, &err), err);
    assert_string_equal(status->path, "/a");
    assert_string_equal(status->name, "a");
    assert_int_equal(status->length_bytes, (3 << 20) + 5);
    assert_int_equal(status->block_count, 4);
    assert_int_equal(status->blocks[3].length_bytes, 5);
    assert_int_equal(status->blocks[3].offset_bytes, 3 << 20);
    assert_string_equal(status->owner, "alice");
    assert_true(status->completed && status->persisted && !status->folder);
    alx_status_free(status);
    fixture_stop(&fixture);
}

static void missing_path_is_not_found(void **state)
{
    struct fixture fixture = fixture_start(&(struct fake_options){0});
    struct alx_status *status = NULL;
    bool exists = true;
    struct alx_error err;

    (void)state;
    assert_int_equal(alx_fs_get_status(fixture.fs, "/no", ALX_SYNC_DEFAULT, &status, &err),
                     ALX_NOT_FOUND);
    assert_int_equal(alx_error_errno(&err), ENOENT);
    assert_ok(alx_fs_exists(fixture.fs, "/no", &exists, &err), err);
    assert_false(exists);
    assert_int_equal(alx_fs_get_status(fixture.fs, "relative", ALX_SYNC_DEFAULT, &status, &err),
                     ALX_INVALID_ARGUMENT);
    assert_int_equal(
        alx_fs_get_status(fixture.fs, "alluxio://another:1/no", ALX_SYNC_DEFAULT, &status, &err),
        ALX_INVALID_ARGUMENT);
    fixture_stop(&fixture);
}

struct seen {
    char names[4000][16];
    unsigned count, stop_after;
};

static bool record_name(void *context, const struct alx_status *status)
{
    struct seen *seen = context;

    assert_true(seen->count < 4000);
    (void)snprintf(seen->names[seen->count++], sizeof(seen->names[0]), "%s", status->name);
    return seen->count != seen->stop_after;
}

static void listing_is_paged_and_sorted(void **state)
{
    struct fixture fixture = fixture_start(&(struct fake_options){0});
    struct alx_list_options options = {.sync_interval_ms = ALX_SYNC_DEFAULT};
    struct seen *seen = calloc(1, sizeof(*seen));
    struct alx_error err;

    (void)state;
    fake_cluster_add_directory(fixture.cluster, "/d");
    for (unsigned i = 0; i < 2500; i++) {
        char path[32];

        (void)snprintf(path, sizeof(path), "/d/f%04u", (i * 7919) % 2500);
        fake_cluster_add_directory(fixture.cluster, path);
    }
    assert_ok(alx_fs_list(fixture.fs, "/d", &options, record_name, seen, &err), err);
    assert_int_equal(seen->count, 2500);
    for (unsigned i = 0; i < 2500; i++) {
        char name[16];

        (void)snprintf(name, sizeof(name), "f%04u", i);
        assert_string_equal(seen->names[i], name);
    }
    /* A partial listing: start after a name and limit the count. */
    seen->count = 0;
    options.start_after = "f1234";
    options.count_max = 1001;
    assert_ok(alx_fs_list(fixture.fs, "/d", &options, record_name, seen, &err), err);
    assert_int_equal(seen->count, 1001);
    assert_string_equal(seen->names[0], "f1235");
    /* The visitor can stop the listing. */
    seen->count = 0;
    seen->stop_after = 3;
    options = (struct alx_list_options){.sync_interval_ms = ALX_SYNC_DEFAULT};
    assert_ok(alx_fs_list(fixture.fs, "/d", &options, record_name, seen, &err), err);
    assert_int_equal(seen->count, 3);
    free(seen);
    fixture_stop(&fixture);
}

static void recursive_listing_has_parents_before_children(void **state)
{
    struct fixture fixture = fixture_start(&(struct fake_options){0});
    struct alx_list_options options = {.recursive = true, .sync_interval_ms = ALX_SYNC_DEFAULT};
    struct seen *seen = calloc(1, sizeof(*seen));
    struct alx_error err;

    (void)state;
    fake_cluster_add_directory(fixture.cluster, "/d");
    fake_cluster_add_directory(fixture.cluster, "/d/e");
    fake_cluster_add_file(fixture.cluster, "/d/e/f", 1, 1);
    assert_ok(alx_fs_list(fixture.fs, "/d", &options, record_name, seen, &err), err);
    assert_int_equal(seen->count, 2);
    assert_string_equal(seen->names[0], "e");
    assert_string_equal(seen->names[1], "f");
    assert_int_equal(alx_fs_list(fixture.fs, "/no", &options, record_name, seen, &err),
                     ALX_NOT_FOUND);
    free(seen);
    fixture_stop(&fixture);
}

static void mutations_take_effect(void **state)
{
    struct fixture fixture = fixture_start(&(struct fake_options){0});
    struct alx_mkdir_options mkdir = {.mode = 0750};
    struct alx_delete_options delete = {0};
    struct alx_attributes attributes = {0};
    struct alx_status *status = NULL;
    struct alx_space space;
    struct alx_error err;

    (void)state;
    assert_ok(alx_fs_mkdir(fixture.fs, "/d", &mkdir, NULL, &err), err);
    assert_int_equal(alx_fs_mkdir(fixture.fs, "/d", &mkdir, NULL, &err), ALX_ALREADY_EXISTS);
    assert_ok(alx_fs_mkdir(fixture.fs, "/d/e", &mkdir, NULL, &err), err);
    assert_int_equal(alx_fs_delete(fixture.fs, "/d", &delete, &err), ALX_FAILED_PRECONDITION);
    assert_int_equal(alx_error_errno(&err), ENOTEMPTY);
    assert_ok(alx_fs_rename(fixture.fs, "/d/e", "/f", ALX_RENAME_NEW, &err), err);
    assert_int_equal(alx_fs_rename(fixture.fs, "/f", "/d", ALX_RENAME_NEW, &err),
                     ALX_ALREADY_EXISTS);
    assert_ok(alx_fs_rename(fixture.fs, "/f", "/d", ALX_RENAME_REPLACE, &err), err);
    attributes.mode = 0711;
    attributes.owner = "bob";
    attributes.modification_time_ns = -123456;
    assert_ok(alx_fs_set_attributes(fixture.fs, "/d", &attributes, &err), err);
    assert_ok(alx_fs_get_status(fixture.fs, "/d", ALX_SYNC_DEFAULT, &status, &err), err);
    assert_int_equal(status->mode, 0711);
    assert_string_equal(status->owner, "bob");
    assert_int_equal(status->modification_time_ns, -123456);
    alx_status_free(status);
    delete.recursive = true;
    assert_ok(alx_fs_delete(fixture.fs, "/d", &delete, &err), err);
    assert_ok(alx_fs_space(fixture.fs, &space, &err), err);
    assert_int_equal(space.capacity_bytes, 1 << 30);
    fixture_stop(&fixture);
}

static void unavailable_master_is_retried(void **state)
{
    struct fixture fixture = fixture_start(&(struct fake_options){0});
    struct alx_status *status = NULL;
    struct alx_error err;

    (void)state;
    atomic_store(&fixture.trouble->master_unavailable, 3);
    assert_ok(alx_fs_get_status(fixture.fs, "/", ALX_SYNC_DEFAULT, &status, &err), err);
    alx_status_free(status);
    fixture_stop(&fixture);
}

static void retry_after_a_lost_reply_is_idempotent(void **state)
{
    struct fixture fixture = fixture_start(&(struct fake_options){0});
    struct alx_mkdir_options mkdir = {0};
    struct alx_delete_options delete = {0};
    struct alx_error err;

    (void)state;
    atomic_store(&fixture.trouble->lose_replies, 1);
    assert_ok(alx_fs_mkdir(fixture.fs, "/d", &mkdir, NULL, &err), err);
    atomic_store(&fixture.trouble->lose_replies, 1);
    assert_ok(alx_fs_rename(fixture.fs, "/d", "/e", ALX_RENAME_NEW, &err), err);
    atomic_store(&fixture.trouble->lose_replies, 1);
    assert_ok(alx_fs_rename(fixture.fs, "/e", "/f", ALX_RENAME_REPLACE, &err), err);
    atomic_store(&fixture.trouble->lose_replies, 1);
    assert_ok(alx_fs_delete(fixture.fs, "/f", &delete, &err), err);
    assert_int_equal(fake_cluster_counts(fixture.cluster).operations_repeated, 4);
    fixture_stop(&fixture);
}

static void a_call_to_an_unavailable_master_times_out(void **state)
{
    /* Long enough that a slow master is not mistaken for an unresponsive one. */
    static const char *const extra[] = {"alluxio.user.rpc.retry.max.duration=4s", NULL};
    struct fixture fixture = fixture_start(&(struct fake_options){.extra = extra});
    struct alx_status *status = NULL;
    struct alx_error err;

    (void)state;
    atomic_store(&fixture.trouble->master_unavailable, 100000);
    assert_int_equal(alx_fs_get_status(fixture.fs, "/", ALX_SYNC_DEFAULT, &status, &err),
                     ALX_UNAVAILABLE);
    assert_non_null(strstr(err.message, "the fake master is unavailable"));
    atomic_store(&fixture.trouble->master_unavailable, 0);
    assert_ok(alx_fs_get_status(fixture.fs, "/", ALX_SYNC_DEFAULT, &status, &err), err);
    alx_status_free(status);
    /* A master that accepts the call and never replies. */
    atomic_store(&fixture.trouble->master_stopped, true);
    atomic_store(&fixture.trouble->master_silent, 1);
    assert_int_equal(alx_fs_get_status(fixture.fs, "/", ALX_SYNC_DEFAULT, &status, &err),
                     ALX_DEADLINE_EXCEEDED);
    fixture_stop(&fixture);
}

static void *reply_late(void *arg)
{
    struct timespec pause = {.tv_nsec = 10000000}, late = {.tv_sec = 6};

    /* no call has arrived yet */
    while (atomic_load(&fake_cluster_trouble(arg)->master_silent) > 0) {
        (void)nanosleep(&pause, NULL);
    }
    (void)nanosleep(&late, NULL);
    fake_cluster_reply_to_held_calls(arg);
    return NULL;
}

/* A slow call does not mean that the master is unavailable. */
static void a_busy_master_is_waited_for(void **state)
{
    static const char *const extra[] = {"alluxio.user.rpc.retry.max.duration=4s", NULL};
    struct fixture fixture = fixture_start(&(struct fake_options){.extra = extra});
    struct alx_status *status = NULL;
    pthread_t thread;
    struct alx_error err;

    (void)state;
    assert_ok(alx_fs_get_status(fixture.fs, "/", ALX_SYNC_DEFAULT, &status, &err), err);
    alx_status_free(status);
    atomic_store(&fixture.trouble->master_silent, 1);
    assert_int_equal(pthread_create(&thread, NULL, reply_late, fixture.cluster), 0);
    assert_ok(alx_fs_rename(fixture.fs, "/a", "/b", ALX_RENAME_NEW, &err), err);
    (void)pthread_join(thread, NULL);
    fixture_stop(&fixture);
}

static _Atomic bool interrupted;

static bool is_interrupted(void)
{
    return atomic_load(&interrupted);
}

static void *interrupt_soon(void *arg)
{
    struct timespec pause = {.tv_nsec = 20000000};

    (void)nanosleep(&pause, NULL);
    atomic_store(&interrupted, true);
    return arg;
}

static void an_interrupt_ends_a_wait(void **state)
{
    static const char *const extra[] = {"alluxio.user.rpc.retry.max.duration=1h", NULL};
    struct fixture fixture = fixture_start(&(struct fake_options){.extra = extra});
    struct alx_status *status = NULL;
    pthread_t thread;
    struct alx_error err;

    (void)state;
    assert_ok(alx_fs_get_status(fixture.fs, "/", ALX_SYNC_DEFAULT, &status, &err), err);
    alx_status_free(status);
    alx_fs_set_interrupt(fixture.fs, is_interrupted);
    for (unsigned round = 0; round < 2; round++) {
        atomic_store(&interrupted, false);
        if (round == 0) {
            atomic_store(&fixture.trouble->master_silent, 1);
        } else {
            atomic_store(&fixture.trouble->master_unavailable, 1000000);
        }
        assert_int_equal(pthread_create(&thread, NULL, interrupt_soon, NULL), 0);
        assert_int_equal(alx_fs_get_status(fixture.fs, "/", ALX_SYNC_DEFAULT, &status, &err),
                         ALX_CANCELLED);
        assert_int_equal(alx_error_errno(&err), EINTR);
        (void)pthread_join(thread, NULL);
    }
    fixture_stop(&fixture);
}

static void the_primary_is_found_among_several(void **state)
{
    struct fixture fixture = fixture_start(&(struct fake_options){.masters = 3});
    struct alx_status *status = NULL;
    char leader[64];
    struct alx_error err;

    (void)state;
    assert_ok(alx_fs_get_status(fixture.fs, "/", ALX_SYNC_DEFAULT, &status, &err), err);
    alx_status_free(status);
    assert_ok(alx_fs_leader(fixture.fs, leader, sizeof(leader), &err), err);
    assert_non_null(strstr(leader, "127.0.0.1:"));
    fixture_stop(&fixture);
}

static void cluster_defaults_are_taken_but_not_the_masters_own_paths(void **state)
{
    struct fixture fixture = fixture_start(&(struct fake_options){0});
    const struct conf *conf = fake_cluster_conf(fixture.cluster);
    struct alx_status *status = NULL;
    struct alx_error err;

    (void)state;
    assert_ok(alx_fs_get_status(fixture.fs, "/", ALX_SYNC_DEFAULT, &status, &err), err);
    alx_status_free(status);
    assert_int_equal(conf_bytes(conf, CONF_ALLUXIO_USER_FILE_BUFFER_BYTES), 3 << 20);
    assert_string_equal(conf_string(conf, CONF_ALLUXIO_WORK_DIR),
                        fake_cluster_directory(fixture.cluster));
    fixture_stop(&fixture);
}

static void metadata_cache_is_invalidated_by_own_changes(void **state)
{
    static const char *const extra[] = {"alluxio.user.metadata.cache.enabled=true", NULL};
    struct fixture fixture = fixture_start(&(struct fake_options){.extra = extra});
    struct alx_mkdir_options mkdir = {0};
    struct alx_status *status = NULL;
    struct alx_error err;
    unsigned calls;

    (void)state;
    fake_cluster_add_file(fixture.cluster, "/a", 5, 1);
    assert_ok(alx_fs_get_status(fixture.fs, "/a", ALX_SYNC_DEFAULT, &status, &err), err);
    alx_status_free(status);
    assert_int_equal(alx_fs_get_status(fixture.fs, "/d", ALX_SYNC_DEFAULT, &status, &err),
                     ALX_NOT_FOUND);
    calls = fake_cluster_counts(fixture.cluster).calls;
    assert_ok(alx_fs_get_status(fixture.fs, "/a", ALX_SYNC_DEFAULT, &status, &err), err);
    alx_status_free(status);
    assert_int_equal(alx_fs_get_status(fixture.fs, "/d", ALX_SYNC_DEFAULT, &status, &err),
                     ALX_NOT_FOUND);
    assert_int_equal(fake_cluster_counts(fixture.cluster).calls, calls);
    assert_ok(alx_fs_mkdir(fixture.fs, "/d", &mkdir, NULL, &err), err);
    assert_ok(alx_fs_get_status(fixture.fs, "/d", ALX_SYNC_DEFAULT, &status, &err), err);
    alx_status_free(status);
    fixture_stop(&fixture);
}

static void *get_status_repeatedly(void *arg)
{
    struct fixture *fixture = arg;

    for (unsigned i = 0; i < 200; i++) {
        struct alx_status *status = NULL;
        struct alx_error err;

        assert_ok(alx_fs_get_status(fixture->fs, "/a", ALX_SYNC_DEFAULT, &status, &err), err);
        alx_status_free(status);
    }
    return NULL;
}

static void many_threads_may_call_at_once(void **state)
{
    struct fixture fixture = fixture_start(&(struct fake_options){0});
    pthread_t threads[8];

    (void)state;
    fake_cluster_add_file(fixture.cluster, "/a", 5, 1);
    for (unsigned i = 0; i < 8; i++) {
        assert_int_equal(pthread_create(&threads[i], NULL, get_status_repeatedly, &fixture), 0);
    }
    for (unsigned i = 0; i < 8; i++) {
        (void)pthread_join(threads[i], NULL);
    }
    fixture_stop(&fixture);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(status_matches_the_masters_reply),
        cmocka_unit_test(missing_path_is_not_found),
        cmocka_unit_test(listing_is_paged_and_sorted),
        cmocka_unit_test(recursive_listing_has_parents_before_children),
        cmocka_unit_test(mutations_take_effect),
        cmocka_unit_test(unavailable_master_is_retried),
        cmocka_unit_test(retry_after_a_lost_reply_is_idempotent),
        cmocka_unit_test(a_call_to_an_unavailable_master_times_out),
        cmocka_unit_test(a_busy_master_is_waited_for),
        cmocka_unit_test(an_interrupt_ends_a_wait),
        cmocka_unit_test(the_primary_is_found_among_several),
        cmocka_unit_test(cluster_defaults_are_taken_but_not_the_masters_own_paths),
        cmocka_unit_test(metadata_cache_is_invalidated_by_own_changes),
        cmocka_unit_test(many_threads_may_call_at_once),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
