/* The client's worker list: selection and failure tracking. */
#include <errno.h>
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <time.h>

#include "client/meta/fs_internal.h"
#include "client/workers/workers.h"
#include "client_fixture.h"
#include "common/base/clock.h"
#include "common/base/log.h"

static const struct fake_options remote = {.no_handle = true};

static enum alx_code pick(struct fixture *fixture, const struct deadline *deadline,
                          const struct worker *except, struct worker **out_worker,
                          struct alx_error *err)
{
    const struct worker_query query = {.except = except};

    return workers_pick(fixture->fs->workers, deadline, WORKER_POLICY_LOCAL_FIRST, &query,
                        out_worker, err);
}

/* A slow read looks for a second worker. Finding none does not make the first one unavailable. */
static void a_lone_worker_is_not_marked_unavailable(void **state)
{
    static const char *const extra[] = {"alluxd.user.worker.retry.max.duration=1ms", NULL};
    const struct alx_error refused = {.code = ALX_UNAVAILABLE, .posix = ECONNREFUSED};
    const struct alx_error full = {.code = ALX_RESOURCE_EXHAUSTED};
    const struct timespec pause = {.tv_nsec = 20000000};
    struct fake_options options = remote;
    struct fixture fixture;
    struct worker *worker, *none = NULL;
    struct deadline deadline;
    struct alx_error err;

    (void)state;
    options.extra = extra;
    fixture = fixture_start(&options);
    assert_ok(fs_begin(fixture.fs, &deadline, &err), err);
    assert_ok(pick(&fixture, &deadline, NULL, &worker, &err), err);
    workers_failed(fixture.fs->workers, worker, &full); /* it replied, but is now avoided */
    assert_int_equal(pick(&fixture, &deadline, worker, &none, &err), ALX_UNAVAILABLE);
    assert_null(none);
    (void)nanosleep(&pause, NULL);
    err = refused;
    assert_false(workers_are_unavailable(fixture.fs->workers, &err));
    fixture_stop(&fixture);
}

static void a_full_worker_is_better_than_one_that_failed(void **state)
{
    const struct alx_error refused = {.code = ALX_UNAVAILABLE, .posix = ECONNREFUSED};
    const struct worker_query query = {.need_bytes = 1};
    struct fake_options options = {.no_handle = true, .second_worker = true};
    struct fixture fixture = fixture_start(&options);
    struct worker *full, *failed, *worker;
    struct deadline deadline;
    struct alx_error err;

    (void)state;
    assert_ok(fs_begin(fixture.fs, &deadline, &err), err);
    assert_ok(pick(&fixture, &deadline, NULL, &full, &err), err);
    assert_ok(pick(&fixture, &deadline, full, &failed, &err), err);
    assert_true(workers_full(fixture.fs->workers, full, 1));
    workers_failed(fixture.fs->workers, failed, &refused);
    for (unsigned i = 0; i < 20; i++) { /* a random pick would sometimes be right */
        assert_ok(workers_pick(fixture.fs->workers, &deadline, WORKER_POLICY_LOCAL_FIRST, &query,
                               &worker, &err),
                  err);
        assert_ptr_equal(worker, full);
    }
    fixture_stop(&fixture);
}

static _Atomic bool over;

static bool is_over(void)
{
    return atomic_load(&over);
}

static void *wait_for_list(void *context)
{
    struct fixture *fixture = context;
    struct worker *worker;
    struct deadline deadline;
    struct alx_error err;

    deadline_start(&deadline, 3600000, is_over);
    assert_int_equal(pick(fixture, &deadline, NULL, &worker, &err), ALX_CANCELLED);
    return NULL;
}

/* One thread fetches the worker list for all. The others keep their own deadlines. */
static void waiting_for_a_shared_request_honours_the_deadline(void **state)
{
    struct fixture fixture = fixture_start(&remote);
    struct worker *worker;
    struct deadline deadline;
    pthread_t thread;
    struct alx_error err;

    (void)state;
    assert_ok(fs_begin(fixture.fs, &deadline, &err), err);
    atomic_store(&fixture.trouble->list_silent, 1000);
    assert_int_equal(pthread_create(&thread, NULL, wait_for_list, &fixture), 0);
    while (atomic_load(&fixture.trouble->list_silent) == 1000) {
        (void)sched_yield();
    }
    deadline_start(&deadline, 50, NULL);
    assert_int_equal(pick(&fixture, &deadline, NULL, &worker, &err), ALX_DEADLINE_EXCEEDED);
    atomic_store(&over, true);
    assert_int_equal(pthread_join(thread, NULL), 0);
    fixture_stop(&fixture);
}

/* --- Reading from workers --- */

/* A read from an unresponsive worker is hedged even if the hedge credit is used up. */
static void an_unresponsive_worker_is_hedged_without_credit(void **state)
{
    static const char *const extra[] = {"alluxio.user.network.streaming.keepalive.time=1h",
                                        "alluxio.user.block.read.retry.max.duration=1h", NULL};
    struct fake_options options = {.no_handle = true, .second_worker = true, .extra = extra};
    struct fixture fixture = fixture_start(&options);
    struct alx_file *file;
    uint8_t data[1000];
    size_t got;
    struct alx_error err;

    (void)state;
    fake_cluster_add_file(fixture.cluster, "/f", sizeof(data), 3);
    assert_ok(alx_file_open(fixture.fs, "/f", NULL, ALX_READ_DEFAULT, &file, &err), err);
    while (workers_may_hedge(fixture.fs->workers)) {
    }
    atomic_store(&fixture.trouble->reads_silent, 1);
    assert_ok(alx_file_pread(file, data, sizeof(data), 0, &got, &err), err);
    assert_int_equal(got, sizeof(data));
    assert_pattern(data, got, 0, 3);
    /* A worker checks the version only of data that it caches. */
    assert_int_equal(fake_cluster_counts(fixture.cluster).reads_uncached, 0);
    assert_ok(alx_file_close(file, &err), err);
    fixture_stop(&fixture);
}

/* One slow reply should not cost a load from the UFS and space for a second replica. */
static void the_only_replica_is_waited_for_longer(void **state)
{
    struct fake_options options = {.no_handle = true, .second_worker = true, .one_copy = true};
    struct fixture fixture = fixture_start(&options);
    struct alx_file *file;
    uint8_t data[1000];
    uint64_t began_ms;
    size_t got;
    struct alx_error err;

    (void)state;
    fake_cluster_add_file(fixture.cluster, "/f", sizeof(data), 3);
    assert_ok(alx_fs_load(fixture.fs, "/f", &err), err);
    assert_ok(alx_file_open(fixture.fs, "/f", NULL, ALX_READ_DEFAULT, &file, &err), err);
    atomic_store(&fixture.trouble->reads_silent, 1);
    began_ms = clock_mono_ms(clock_real());
    assert_ok(alx_file_pread(file, data, sizeof(data), 0, &got, &err), err);
    assert_true(clock_mono_ms(clock_real()) - began_ms >= 450); /* 200 with two replicas */
    assert_pattern(data, got, 0, 3);
    assert_ok(alx_file_close(file, &err), err);
    fixture_stop(&fixture);
}

static bool log_has(const char *path, const char *text)
{
    char line[4096];
    bool found = false;
    FILE *log = fopen(path, "re");

    assert_non_null(log);
    while (!found && fgets(line, sizeof(line), log) != NULL) {
        found = strstr(line, text) != NULL;
    }
    (void)fclose(log);
    return found;
}

/* The read waits in slices, looking for another worker in between. The threshold applies to the
 * total time. */
static void a_slow_read_is_logged(void **state)
{
    static const char *const extra[] = {"alluxio.user.logging.threshold=300ms",
                                        "alluxio.user.block.read.retry.max.duration=400ms", NULL};
    struct fake_options options = {.no_handle = true, .extra = extra};
    struct fixture fixture = fixture_start(&options);
    struct alx_file *file;
    char path[256];
    uint8_t data[1000];
    size_t got;
    struct alx_error err;

    (void)state;
    (void)snprintf(path, sizeof(path), "%s/log", fake_cluster_directory(fixture.cluster));
    assert_ok(log_open(path, LOG_LEVEL_INFO, &err), err);
    fake_cluster_add_file(fixture.cluster, "/f", sizeof(data), 3);
    assert_ok(alx_file_open(fixture.fs, "/f", NULL, ALX_READ_NO_CACHE, &file, &err), err);
    atomic_store(&fixture.trouble->reads_silent, 1000);
    for (unsigned i = 0; !log_has(path, "event=slow_reply call=ReadBlock"); i++) {
        assert_in_range(i, 0, 100); /* a busy machine may spend the time elsewhere */
        assert_int_equal(alx_file_pread(file, data, sizeof(data), 0, &got, &err),
                         ALX_DEADLINE_EXCEEDED);
    }
    assert_ok(alx_file_close(file, &err), err);
    fixture_stop(&fixture);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_lone_worker_is_not_marked_unavailable),
        cmocka_unit_test(a_full_worker_is_better_than_one_that_failed),
        cmocka_unit_test(waiting_for_a_shared_request_honours_the_deadline),
        cmocka_unit_test(an_unresponsive_worker_is_hedged_without_credit),
        cmocka_unit_test(the_only_replica_is_waited_for_longer),
        cmocka_unit_test(a_slow_read_is_logged),
    };

    return cmocka_run_group_tests_name("workers", tests, NULL, NULL);
}
