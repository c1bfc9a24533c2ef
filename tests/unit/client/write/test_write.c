/* Writing files, to a staging file and by stream, against a fake cluster. */
#include "data_fixture.h"

/* --- Interrupted cache handle requests --- */

/* If this succeeded, killing both worker and client would lose a file reported as recoverable. */
static void make_recoverable_fails_without_acknowledgement(void **state)
{
    const struct alx_create_options options = {.write_type = ALX_WRITE_MUST_CACHE};
    struct fixture fixture = fixture_start(&local);
    struct conf *conf = alx_conf_unwrap(fixture.conf);
    struct alx_file *file;
    struct alx_error err;

    (void)state;
    assert_ok(alx_file_create(fixture.fs, "/new", &options, &file, &err), err);
    assert_ok(alx_file_write(file, "new", 3, &err), err);
    assert_ok(alx_file_publish(file, &err), err);
    atomic_store(&fixture.trouble->handles_silent, true);
    assert_ok(
        conf_set(conf, "alluxio.user.rpc.retry.max.duration", "100ms", CONF_SOURCE_RUNTIME, &err),
        err);
    assert_int_equal(alx_file_make_recoverable(file, "/old", 7, &err), ALX_DEADLINE_EXCEEDED);
    assert_int_equal(alx_error_errno(&err), EIO);
    atomic_store(&fixture.trouble->handles_silent, false);
    assert_ok(
        conf_set(conf, "alluxio.user.rpc.retry.max.duration", "2min", CONF_SOURCE_RUNTIME, &err),
        err);
    assert_ok(alx_file_make_recoverable(file, "/old", 7, &err), err);
    alx_file_cancel(file);
    fixture_stop(&fixture);
}

/* --- Writing --- */

static void check_written(struct fixture *fixture, const char *path, const uint8_t *want,
                          uint64_t length)
{
    uint64_t got_length = 0;
    uint8_t *got = fake_cluster_content(fixture->cluster, path, &got_length);

    assert_non_null(got);
    assert_int_equal(got_length, length);
    assert_memory_equal(got, want, length);
    free(got);
}

static void write_one(struct fixture *fixture, const char *path, enum alx_write_type type,
                      const uint8_t *data, size_t length)
{
    struct alx_create_options create = {.mode = 0640, .write_type = type};
    struct alx_file *file = NULL;
    struct alx_status *status = NULL;
    struct alx_error err;

    assert_ok(alx_file_create(fixture->fs, path, &create, &file, &err), err);
    for (size_t at = 0; at < length;) {
        size_t piece = length - at < 123457 ? length - at : 123457;

        assert_ok(alx_file_write(file, data + at, piece, &err), err);
        at += piece;
        assert_int_equal(alx_file_length(file), at);
    }
    assert_ok(alx_file_close(file, &err), err);
    assert_ok(alx_fs_get_status(fixture->fs, path, ALX_SYNC_DEFAULT, &status, &err), err);
    assert_true(status->completed);
    assert_int_equal(status->length_bytes, length);
    assert_int_equal(status->mode, 0640);
    alx_status_free(status);
    check_written(fixture, path, data, length);
}

static void every_write_type_stores_the_bytes(void **state)
{
    static const enum alx_write_type types[] = {ALX_WRITE_MUST_CACHE, ALX_WRITE_TRY_CACHE,
                                                ALX_WRITE_CACHE_THROUGH, ALX_WRITE_THROUGH,
                                                ALX_WRITE_ASYNC_THROUGH};
    static const size_t lengths[] = {0, 1, MIB, 3 * MIB + 99};
    uint8_t *data = make_pattern(3 * MIB + 99, 8);

    (void)state;
    for (unsigned where = 0; where < 2; where++) {
        struct fixture fixture = fixture_start(where == 0 ? &local : &remote);

        for (size_t i = 0; i < sizeof(types) / sizeof(types[0]); i++) {
            for (size_t j = 0; j < sizeof(lengths) / sizeof(lengths[0]); j++) {
                char path[32];

                (void)snprintf(path, sizeof(path), "/f%zu-%zu", i, j);
                write_one(&fixture, path, types[i], data, lengths[j]);
            }
        }
        assert_all_given_back(&fixture);
        fixture_stop(&fixture);
    }
    free(data);
}

static void a_staging_file_allows_random_writes(void **state)
{
    static const enum alx_write_type types[] = {ALX_WRITE_MUST_CACHE, ALX_WRITE_CACHE_THROUGH,
                                                ALX_WRITE_THROUGH, ALX_WRITE_ASYNC_THROUGH};
    struct fixture fixture = fixture_start(&local);
    uint8_t want[1000] = {0};

    (void)state;
    memcpy(want, "head", 4);
    memcpy(want + 500, "mid", 3);
    memcpy(want + 996, "tail", 4);
    for (size_t i = 0; i < sizeof(types) / sizeof(types[0]); i++) {
        struct alx_create_options create = {.write_type = types[i]};
        struct alx_file *file = NULL;
        struct alx_error err;
        char path[8];

        (void)snprintf(path, sizeof(path), "/f%zu", i);
        assert_ok(alx_file_create(fixture.fs, path, &create, &file, &err), err);
        assert_ok(alx_file_pwrite(file, "tail", 4, 996, &err), err);
        assert_ok(alx_file_pwrite(file, "head", 4, 0, &err), err);
        /* As the kernel does in passthrough. */
        assert_int_equal(pwrite(alx_file_fd(file), "mid", 3, 500), 3);
        assert_ok(alx_file_account(file, &err), err);
        assert_int_equal(alx_file_length(file), 1000);
        assert_ok(alx_file_close(file, &err), err);
        check_written(&fixture, path, want, sizeof(want));
    }
    fixture_stop(&fixture);
}

static void remote_writes_must_be_sequential(void **state)
{
    struct fixture fixture = fixture_start(&remote);
    struct alx_create_options create = {.write_type = ALX_WRITE_THROUGH};
    struct alx_file *file = NULL;
    struct alx_error err;

    (void)state;
    assert_ok(alx_file_create(fixture.fs, "/g", &create, &file, &err), err);
    assert_int_equal(alx_file_fd(file), -1);
    assert_int_equal(alx_file_pwrite(file, "x", 1, 5, &err), ALX_UNIMPLEMENTED);
    assert_int_equal(alx_error_errno(&err), EOPNOTSUPP);
    assert_ok(alx_file_pwrite(file, "x", 1, 0, &err), err);
    assert_ok(alx_file_close(file, &err), err);
    fixture_stop(&fixture);
}

static void a_cancelled_file_leaves_nothing(void **state)
{
    (void)state;
    for (unsigned where = 0; where < 2; where++) {
        struct fixture fixture = fixture_start(where == 0 ? &local : &remote);
        struct alx_create_options create = {.write_type = ALX_WRITE_CACHE_THROUGH};
        struct alx_file *file = NULL;
        bool exists = true;
        struct alx_error err;

        assert_ok(alx_file_create(fixture.fs, "/f", &create, &file, &err), err);
        assert_ok(alx_file_write(file, "abc", 3, &err), err);
        alx_file_cancel(file);
        assert_ok(alx_fs_exists(fixture.fs, "/f", &exists, &err), err);
        assert_false(exists);
        assert_all_given_back(&fixture);
        fixture_stop(&fixture);
    }
}

static void a_full_cache_fails_must_cache_but_not_cache_through(void **state)
{
    struct fixture fixture = fixture_start(&local);
    struct alx_create_options create = {.write_type = ALX_WRITE_MUST_CACHE};
    uint8_t *data = make_pattern(3 * MIB, 8);
    struct alx_file *file = NULL;
    struct alx_error err;
    enum alx_code code;
    bool exists;

    (void)state;
    atomic_store(&fixture.trouble->worker_full, true);
    assert_ok(alx_file_create(fixture.fs, "/m", &create, &file, &err), err);
    code = alx_file_write(file, data, 3 * MIB, &err);
    if (code == ALX_OK) { /* the error may not arrive until close */
        code = alx_file_close(file, &err);
    } else {
        alx_file_cancel(file);
    }
    assert_int_equal(code, ALX_RESOURCE_EXHAUSTED);
    assert_int_equal(alx_error_errno(&err), ENOSPC);
    assert_ok(alx_fs_exists(fixture.fs, "/m", &exists, &err), err);
    assert_false(exists);
    write_one(&fixture, "/c", ALX_WRITE_CACHE_THROUGH, data, 3 * MIB);
    free(data);
    fixture_stop(&fixture);
}

static void a_refused_block_goes_to_another_worker(void **state)
{
    struct fake_options options = {.block_bytes = MIB, .no_handle = true, .second_worker = true};
    struct fixture fixture = fixture_start(&options);
    uint8_t *data = make_pattern(3 * MIB, 8);

    (void)state;
    atomic_store(&fixture.trouble->blocks_refused, 1);
    write_one(&fixture, "/m", ALX_WRITE_MUST_CACHE, data, 3 * MIB);
    assert_int_equal(atomic_load(&fixture.trouble->blocks_refused), 0);
    free(data);
    fixture_stop(&fixture);
}

/* The worker waits for free space, while the client sends until its queue and the worker's window
 * are full. */
static void data_sent_to_a_full_worker_is_resent_to_another(void **state)
{
    struct fake_options options = {
        .block_bytes = 16 * MIB, .no_handle = true, .second_worker = true};
    struct alx_create_options create = {.write_type = ALX_WRITE_MUST_CACHE};
    struct fixture fixture = fixture_start(&options);
    uint8_t *data = make_pattern(16 * MIB, 8);
    struct alx_file *file;
    struct alx_error err;

    (void)state;
    atomic_store(&fixture.trouble->refused_at_bytes, 6 * MIB);
    write_one(&fixture, "/m", ALX_WRITE_MUST_CACHE, data, 6 * MIB);
    assert_int_equal(atomic_load(&fixture.trouble->refused_at_bytes), 0);
    fixture_stop(&fixture);
    fixture = fixture_start(&options); /* a new client does not know which worker is full */
    atomic_store(&fixture.trouble->blocks_refused, 1);
    assert_ok(alx_file_create(fixture.fs, "/at-once", &create, &file, &err), err);
    assert_ok(alx_file_write(file, data, 16 * MIB, &err), err);
    assert_ok(alx_file_close(file, &err), err);
    check_written(&fixture, "/at-once", data, 16 * MIB);
    free(data);
    fixture_stop(&fixture);
}

static void avoid_eviction_policy_skips_a_full_local_worker(void **state)
{
    static const char *const extra[] = {
        "alluxio.user.block.write.location.policy.class=LocalFirstAvoidEvictionPolicy", NULL};
    struct fake_options options = {.block_bytes = MIB, .second_worker = true, .extra = extra};
    struct alx_create_options create = {.write_type = ALX_WRITE_MUST_CACHE};

    (void)state;
    for (unsigned i = 0; i < 2; i++) {
        struct fixture fixture;
        struct alx_file *file;
        struct alx_error err;

        options.first_is_full = i == 1;
        fixture = fixture_start(&options);
        assert_ok(alx_file_create(fixture.fs, "/m", &create, &file, &err), err);
        assert_int_equal(alx_file_has_cache_handle(file), i == 0);
        assert_ok(alx_file_write(file, "content", 7, &err), err);
        assert_ok(alx_file_close(file, &err), err);
        fixture_stop(&fixture);
    }
}

static void a_failed_write_through_is_retried_by_the_next_write(void **state)
{
    struct fixture fixture = fixture_start(&local);
    struct alx_create_options create = {.write_type = ALX_WRITE_ASYNC_THROUGH};
    uint8_t *data = make_pattern(33 * MIB, 8);
    struct alx_file *file = NULL;
    struct alx_error err;
    char ufs_path[256];
    unsigned creates;

    (void)state;
    assert_ok(alx_file_create(fixture.fs, "/f", &create, &file, &err), err);
    (void)snprintf(ufs_path, sizeof(ufs_path), "%s", alx_file_status(file)->ufs_path);
    assert_int_equal(mkdir(ufs_path, 0700), 0); /* makes the UFS write fail */
    assert_ok(alx_file_write(file, data, 32 * MIB, &err), err);
    atomic_store(&fixture.trouble->worker_full, true);
    creates = fake_cluster_counts(fixture.cluster).creates;
    for (unsigned i = 0; i < 2; i++) {
        assert_int_equal(alx_file_write(file, data + 32 * MIB, MIB, &err), ALX_RESOURCE_EXHAUSTED);
    }
    assert_int_equal(rmdir(ufs_path), 0);
    assert_ok(alx_file_write(file, data + 32 * MIB, MIB, &err), err);
    assert_ok(alx_file_close(file, &err), err);
    assert_int_equal(fake_cluster_counts(fixture.cluster).creates, creates + 1);
    check_written(&fixture, "/f", data, 33 * MIB);
    free(data);
    fixture_stop(&fixture);
}

static void a_worker_crash_fails_only_cache_only_writes(void **state)
{
    struct fixture fixture = fixture_start(&local);
    struct alx_create_options create = {.write_type = ALX_WRITE_MUST_CACHE};
    struct alx_file *file = NULL, *through = NULL;
    bool exists;
    struct alx_error err;

    (void)state;
    assert_ok(alx_file_create(fixture.fs, "/f", &create, &file, &err), err);
    assert_ok(alx_file_write(file, "abc", 3, &err), err);
    create.write_type = ALX_WRITE_CACHE_THROUGH;
    assert_ok(alx_file_create(fixture.fs, "/g", &create, &through, &err), err);
    assert_ok(alx_file_write(through, "abc", 3, &err), err);
    fake_cluster_restart_worker(fixture.cluster, NULL);
    assert_int_equal(alx_file_close(file, &err), ALX_UNAVAILABLE);
    assert_ok(alx_fs_exists(fixture.fs, "/f", &exists, &err), err);
    assert_false(exists);
    assert_ok(alx_file_close(through, &err), err);
    check_written(&fixture, "/g", (const uint8_t *)"abc", 3);
    fixture_stop(&fixture);
}

/* Check that a successful write to the only worker ends the worker outage. */
static void check_write_ends_outage(const struct fake_options *options)
{
    static const char *const extra[] = {"alluxd.user.worker.retry.max.duration=1ms", NULL};
    const struct alx_error refused = {.code = ALX_UNAVAILABLE, .posix = ECONNREFUSED};
    struct alx_create_options create = {.write_type = ALX_WRITE_MUST_CACHE};
    struct fake_options patient = *options;
    struct fixture fixture;
    struct alx_file *file;
    struct worker *worker;
    struct deadline deadline;
    struct alx_error err;

    patient.extra = extra;
    fixture = fixture_start(&patient);
    assert_ok(fs_begin(fixture.fs, &deadline, &err), err);
    assert_ok(workers_pick(fixture.fs->workers, &deadline, WORKER_POLICY_LOCAL_FIRST,
                           &(struct worker_query){0}, &worker, &err),
              err);
    workers_failed(fixture.fs->workers, worker, &refused);
    do {
        err = refused;
    } while (!workers_are_unavailable(fixture.fs->workers, &err));
    assert_ok(alx_file_create(fixture.fs, "/f", &create, &file, &err), err);
    assert_ok(alx_file_write(file, "abc", 3, &err), err);
    assert_ok(alx_file_close(file, &err), err);
    err = refused;
    assert_false(workers_are_unavailable(fixture.fs->workers, &err));
    fixture_stop(&fixture);
}

static void a_successful_write_ends_a_worker_outage(void **state)
{
    (void)state;
    check_write_ends_outage(&local);
    check_write_ends_outage(&remote);
}

static void a_lost_reply_at_close_completes_the_file_once(void **state)
{
    struct fixture fixture = fixture_start(&local);
    struct alx_create_options create = {.write_type = ALX_WRITE_MUST_CACHE};
    struct alx_file *file = NULL;
    struct alx_error err;

    (void)state;
    atomic_store(&fixture.trouble->lose_replies, 1);
    assert_ok(alx_file_create(fixture.fs, "/f", &create, &file, &err), err);
    assert_ok(alx_file_write(file, "abc", 3, &err), err);
    atomic_store(&fixture.trouble->lose_replies, 1);
    assert_ok(alx_file_close(file, &err), err);
    check_written(&fixture, "/f", (const uint8_t *)"abc", 3);
    assert_int_equal(alx_file_create(fixture.fs, "/f", &create, &file, &err), ALX_ALREADY_EXISTS);
    create.overwrite = true;
    assert_ok(alx_file_create(fixture.fs, "/f", &create, &file, &err), err);
    assert_ok(alx_file_close(file, &err), err);
    fixture_stop(&fixture);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(make_recoverable_fails_without_acknowledgement),
        cmocka_unit_test(every_write_type_stores_the_bytes),
        cmocka_unit_test(a_staging_file_allows_random_writes),
        cmocka_unit_test(remote_writes_must_be_sequential),
        cmocka_unit_test(a_cancelled_file_leaves_nothing),
        cmocka_unit_test(a_full_cache_fails_must_cache_but_not_cache_through),
        cmocka_unit_test(a_refused_block_goes_to_another_worker),
        cmocka_unit_test(data_sent_to_a_full_worker_is_resent_to_another),
        cmocka_unit_test(avoid_eviction_policy_skips_a_full_local_worker),
        cmocka_unit_test(a_failed_write_through_is_retried_by_the_next_write),
        cmocka_unit_test(a_worker_crash_fails_only_cache_only_writes),
        cmocka_unit_test(a_successful_write_ends_a_worker_outage),
        cmocka_unit_test(a_lost_reply_at_close_completes_the_file_once),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
