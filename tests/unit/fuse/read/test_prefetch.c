/* Prefetching, against a fake cluster. The test plays the mount: it opens files as op_open() does,
 * without a kernel. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <cmocka.h>

#include "client/status/client_conf.h"
#include "common/base/clock.h"
#include "fake_cluster.h"
#include "fuse/read/prefetch.h"
#include "fuse/read/open_file.h"

#define PATIENCE_MS 60000
#define FILE_BYTES 3000u
#define FRESH_NS 600000000000ull
#define READER 42

struct reading {
    struct fake_cluster *cluster;
    struct fake_trouble *trouble;
    struct alx_conf *conf;
    struct alx_fs *fs;
    struct node_table *nodes;
    struct passthrough passthrough;
    struct open_files *opens;
    struct prefetch *prefetch;
};

static void set_up_with(struct reading *reading, const struct fake_options *options,
                        unsigned files_max)
{
    struct alx_error err;

    *reading = (struct reading){.cluster = fake_cluster_start(options)};
    reading->trouble = fake_cluster_trouble(reading->cluster);
    reading->conf = alx_conf_wrap(fake_cluster_conf(reading->cluster));
    assert_int_equal(alx_fs_open(reading->conf, &reading->fs, &err), ALX_OK);
    reading->nodes = node_table_new("/", FRESH_NS);
    node_table_trust(reading->nodes, UINT64_MAX);
    assert_int_equal(open_files_new(reading->fs, reading->nodes, &reading->passthrough, 10000,
                                    &reading->opens, &err),
                     ALX_OK);
    assert_int_equal(prefetch_new(&(struct prefetch_options){.fs = reading->fs,
                                                             .nodes = reading->nodes,
                                                             .opens = reading->opens,
                                                             .files_max = files_max},
                                  &reading->prefetch, &err),
                     ALX_OK);
}

static void set_up(struct reading *reading, unsigned files_max)
{
    set_up_with(reading, &(struct fake_options){0}, files_max);
}

static void tear_down(struct reading *reading)
{
    prefetch_free(reading->prefetch);
    open_files_free(reading->opens);
    node_table_free(reading->nodes);
    alx_fs_close(reading->fs);
    alx_conf_free(reading->conf);
    fake_cluster_stop(reading->cluster);
}

static struct node *look_up(struct reading *reading, const char *path)
{
    struct node *node = node_of(reading->nodes, FUSE_ROOT_ID);
    char at[256] = "";

    for (const char *name = path; *name == '/';) {
        size_t bytes = strcspn(++name, "/");
        struct alx_status *status = NULL;
        char one[64];
        struct alx_error err;

        (void)snprintf(one, sizeof(one), "%.*s", (int)bytes, name);
        (void)snprintf(at + strlen(at), sizeof(at) - strlen(at), "/%s", one);
        assert_int_equal(alx_fs_get_status(reading->fs, at, ALX_SYNC_DEFAULT, &status, &err),
                         ALX_OK);
        node = node_look_up(reading->nodes, node, one, status, clock_mono_ns(clock_real()), NULL);
        assert_non_null(node);
        alx_status_free(status);
        name += bytes;
    }
    return node;
}

/* Open a file as op_open() does, then read and close it. */
static void open_and_read(struct reading *reading, const char *path, size_t length, unsigned seed)
{
    struct node *node = look_up(reading, path);
    enum open_mode mode = OPEN_DIRECT;
    uint8_t data[2 * FILE_BYTES];
    struct open_file *file;
    struct alx_error err;
    size_t got = 0;

    node_lock(reading->nodes, node);
    file = open_files_reuse(reading->opens, node, false, &mode);
    node_unlock(reading->nodes, node);
    if (file != NULL && atomic_exchange(&file->prefetch, false)) {
        prefetch_see_open(reading->prefetch, node, true, READER);
    } else if (file == NULL) {
        struct alx_file *opened = NULL;

        prefetch_see_open(reading->prefetch, node, false, READER);
        assert_int_equal(alx_file_open(reading->fs, path, NULL, ALX_READ_DEFAULT, &opened, &err),
                         ALX_OK);
        file = open_files_add(reading->opens, node, opened, false, &mode);
        assert_non_null(file);
    }
    assert_int_equal(alx_file_pread(file->file, data, sizeof(data), 0, &got, &err), ALX_OK);
    assert_int_equal(got, length);
    assert_int_equal(fake_difference(data, got, 0, seed), got);
    open_files_release(reading->opens, file, mode);
}

static struct fake_counts counts(const struct reading *reading)
{
    return fake_cluster_counts(reading->cluster);
}

/* Stop prefetching, and wait for requests in progress. */
static void stop_prefetch(struct reading *reading)
{
    prefetch_free(reading->prefetch);
    reading->prefetch = NULL;
}

/* Wait until the worker has prefetched the file. */
static void wait_fetched(struct reading *reading, const char *path)
{
    for (long waited = 0; waited < PATIENCE_MS; waited++) {
        struct timespec pause = {.tv_nsec = 1000000};
        struct alx_status *status = NULL;
        struct alx_error err;
        bool uncached;

        assert_int_equal(alx_fs_get_status(reading->fs, path, ALX_SYNC_DEFAULT, &status, &err),
                         ALX_OK);
        uncached = alx_status_is_uncached(status);
        alx_status_free(status);
        if (!uncached) {
            return;
        }
        (void)nanosleep(&pause, NULL);
    }
    fail_msg("%s was not prefetched", path);
}

static void add_files(struct reading *reading, const char *directory, unsigned count)
{
    char path[128];

    fake_cluster_add_directory(reading->cluster, directory);
    for (unsigned i = 0; i < count; i++) {
        (void)snprintf(path, sizeof(path), "%s/%03u", directory, i);
        fake_cluster_add_file(reading->cluster, path, FILE_BYTES, i);
    }
}

static void read_files(struct reading *reading, const char *directory, unsigned first,
                       unsigned end_index)
{
    char path[128];

    for (unsigned i = first; i < end_index; i++) {
        (void)snprintf(path, sizeof(path), "%s/%03u", directory, i);
        open_and_read(reading, path, FILE_BYTES, i);
    }
}

/* Otherwise the worker would consider the file cold and evict it. */
static void a_reread_is_reported_even_if_closed_at_once(void **state)
{
    struct reading reading;
    struct node *node;

    (void)state;
    set_up(&reading, 0);
    add_files(&reading, "/d", 1);
    read_files(&reading, "/d", 0, 1);
    read_files(&reading, "/d", 0, 1);
    node = look_up(&reading, "/d/000");
    node_lock(reading.nodes, node);
    open_files_forget(reading.opens, node);
    node_unlock(reading.nodes, node);
    for (long waited = 0; counts(&reading).read_again == 0; waited++) {
        assert_true(waited < PATIENCE_MS);
        (void)nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
    }
    tear_down(&reading);
}

static void a_sequential_reader_finds_files_cached(void **state)
{
    struct reading reading;

    (void)state;
    set_up(&reading, 100);
    add_files(&reading, "/d", 400);
    read_files(&reading, "/d", 0, 4);
    for (unsigned i = 4; i < 400; i++) {
        char path[32];

        (void)snprintf(path, sizeof(path), "/d/%03u", i);
        wait_fetched(&reading, path);
        read_files(&reading, "/d", i, i + 1);
    }
    stop_prefetch(&reading);
    assert_int_equal(counts(&reading).cache_handle_misses, 4);
    assert_int_equal(counts(&reading).prefetch_files, 396); /* none twice */
    assert_in_range(counts(&reading).prefetch_requests, 1, 40);
    assert_in_range(counts(&reading).many_requests, 1, 40);
    open_files_free(reading.opens);
    reading.opens = NULL;
    for (long waited = 0; counts(&reading).handles_open > 0;
         waited++) { /* the last handles are closed lazily */
        assert_true(waited < PATIENCE_MS);
        (void)nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
    }
    tear_down(&reading);
}

static void the_next_directories_are_prefetched(void **state)
{
    struct reading reading;
    char path[64];

    (void)state;
    set_up(&reading, 100);
    fake_cluster_add_directory(reading.cluster, "/t");
    for (unsigned i = 0; i < 50; i++) {
        (void)snprintf(path, sizeof(path), "/t/%03u", i);
        add_files(&reading, path, 2);
    }
    for (unsigned i = 0; i < 50; i++) {
        for (unsigned k = 0; k < 2 && i >= 2; k++) {
            (void)snprintf(path, sizeof(path), "/t/%03u/%03u", i, k);
            wait_fetched(&reading, path);
        }
        (void)snprintf(path, sizeof(path), "/t/%03u", i);
        read_files(&reading, path, 0, 2);
    }
    assert_int_equal(counts(&reading).cache_handle_misses, 4);
    tear_down(&reading);
}

/* Read files in reverse order, so that no two opens are sequential. */
static void read_in_reverse(struct reading *reading, const char *directory, unsigned end_index,
                            unsigned count)
{
    for (unsigned i = end_index; i > end_index - count; i--) {
        read_files(reading, directory, i - 1, i);
    }
}

static void a_few_random_opens_prefetch_nothing(void **state)
{
    struct reading reading;

    (void)state;
    set_up(&reading, 100);
    add_files(&reading, "/d", 100);
    read_in_reverse(&reading, "/d", 50, PREFETCH_SHUFFLED_MIN);
    stop_prefetch(&reading);
    assert_int_equal(counts(&reading).prefetch_requests, 0);
    tear_down(&reading);
}

static void many_random_opens_prefetch_neighbours(void **state)
{
    struct reading reading;

    (void)state;
    set_up(&reading, 100);
    add_files(&reading, "/d", 100);
    add_files(&reading, "/c", 10);
    read_in_reverse(&reading, "/d", 100, PREFETCH_SHUFFLED_MIN);
    read_files(&reading, "/d", 10, 11);
    wait_fetched(&reading, "/d/042");
    assert_int_equal(counts(&reading).prefetch_files, PREFETCH_BATCH_FILES);
    read_files(&reading, "/c", 5, 6); /* a small directory is prefetched whole */
    wait_fetched(&reading, "/c/000");
    wait_fetched(&reading, "/c/009");
    read_in_reverse(&reading, "/d", 43, PREFETCH_BATCH_FILES);
    stop_prefetch(&reading);
    assert_int_equal(counts(&reading).prefetch_requests, 2);
    assert_in_range(counts(&reading).cache_handle_misses, PREFETCH_SHUFFLED_MIN + 1,
                    PREFETCH_SHUFFLED_MIN + 2);
    tear_down(&reading);
}

static void neighbours_are_not_prefetched_with_several_workers(void **state)
{
    struct reading reading;

    (void)state;
    set_up_with(&reading, &(struct fake_options){.second_worker = true}, 100);
    add_files(&reading, "/d", 100);
    read_in_reverse(&reading, "/d", 50, 40);
    stop_prefetch(&reading);
    assert_int_equal(counts(&reading).prefetch_requests, 0);
    tear_down(&reading);
}

static void a_sparse_reader_ends_its_walk(void **state)
{
    struct reading reading;

    (void)state;
    set_up(&reading, 100);
    add_files(&reading, "/d", 900);
    for (unsigned i = 0; i < 900; i += 20) { /* in order, but one in twenty */
        read_files(&reading, "/d", i, i + 1);
    }
    stop_prefetch(&reading);
    assert_in_range(counts(&reading).prefetch_files, 0, 40);
    tear_down(&reading);
}

static void a_full_cache_ends_a_walk(void **state)
{
    struct reading reading;

    (void)state;
    set_up(&reading, 100);
    add_files(&reading, "/d", 300);
    atomic_store(&reading.trouble->worker_full, true);
    read_files(&reading, "/d", 0, 300);
    stop_prefetch(&reading);
    /* Each attempt requests a batch, and the backoff doubles after it. */
    assert_in_range(counts(&reading).prefetch_files, 0, 150);
    tear_down(&reading);
}

static void nothing_is_prefetched_when_disabled(void **state)
{
    struct reading reading;

    (void)state;
    set_up(&reading, 0);
    add_files(&reading, "/d", 100);
    read_files(&reading, "/d", 0, 100);
    add_files(&reading, "/e", 100);
    read_in_reverse(&reading, "/e", 100, 100);
    stop_prefetch(&reading);
    assert_int_equal(counts(&reading).prefetch_requests, 0);
    tear_down(&reading);
}

static void a_changed_file_is_not_served_from_prefetch(void **state)
{
    struct reading reading;
    struct alx_status *newest = NULL;
    struct alx_error err;
    struct node *node;

    (void)state;
    set_up(&reading, 100);
    add_files(&reading, "/d", 50);
    read_files(&reading, "/d", 0, 5);
    wait_fetched(&reading, "/d/006");
    /* The file changes in the UFS, and the master syncs it. */
    fake_cluster_change_ufs(reading.cluster, "/d/006", FILE_BYTES + 500, 77);
    assert_int_equal(alx_fs_get_status(reading.fs, "/d/006", ALX_SYNC_ALWAYS, &newest, &err),
                     ALX_OK);
    node = look_up(&reading, "/d/006");
    node_lock(reading.nodes, node);
    (void)node_update(reading.nodes, node, newest, clock_mono_ns(clock_real()));
    node_unlock(reading.nodes, node);
    alx_status_free(newest);
    open_and_read(&reading, "/d/006", FILE_BYTES + 500, 77);
    tear_down(&reading);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_reread_is_reported_even_if_closed_at_once),
        cmocka_unit_test(a_sequential_reader_finds_files_cached),
        cmocka_unit_test(the_next_directories_are_prefetched),
        cmocka_unit_test(a_few_random_opens_prefetch_nothing),
        cmocka_unit_test(many_random_opens_prefetch_neighbours),
        cmocka_unit_test(neighbours_are_not_prefetched_with_several_workers),
        cmocka_unit_test(a_sparse_reader_ends_its_walk),
        cmocka_unit_test(a_full_cache_ends_a_walk),
        cmocka_unit_test(nothing_is_prefetched_when_disabled),
        cmocka_unit_test(a_changed_file_is_not_served_from_prefetch),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
