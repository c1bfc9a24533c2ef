/* Tests of sharing blocks by path (short-circuit reads). Blocks are small to keep copies cheap. */
#include "support.h"

#include <pthread.h>
#include <sys/mount.h>
#include <sys/wait.h>

#include "common/base/io.h"
#include "common/metrics/metrics.h"
#include "worker/store/store_internal.h"

#define PAGE_BYTES 4096u
#define BLOCK_BYTES (4u * PAGE_BYTES)
#define QUOTA_BLOCKS 16u /* block files fit within the first 14 */
#define QUOTA "256KB"

struct fixture {
    struct place place;
    struct sim_clock clock;
    struct store *store;
    _Atomic int removed; /* number of blocks removed */
};

static void note_removed(void *context, uint64_t block_id)
{
    (void)block_id;
    ((struct fixture *)context)->removed++;
}

static void open_store(struct fixture *fixture)
{
    struct store_options options = {
        .conf = fixture->place.conf,
        .clock = &fixture->clock.clock,
        .observer = {.block_removed = note_removed, .context = fixture},
    };

    assert_ok(store_open(&options, &fixture->store, TEST_ERR));
    assert_ok(store_set_pinned(fixture->store, NULL, 0, TEST_ERR));
}

/* Configure the block store. It has a lower tier, to check that block files push nothing down. */
static void prepare(struct fixture *fixture, const char *more)
{
    memset(fixture, 0, sizeof(*fixture));
    log_set_level(LOG_LEVEL_ERROR);
    sim_clock_init(&fixture->clock, 0);
    place_make(&fixture->place);
    place_configure(&fixture->place, "alluxio.worker.page.store.page.size=4KB",
                    "alluxio.worker.tieredstore.levels=2",
                    "alluxio.worker.tieredstore.level0.alias=SSD",
                    "alluxio.worker.tieredstore.level0.dirs.path=%s/tier",
                    "alluxio.worker.tieredstore.level0.dirs.quota=" QUOTA,
                    "alluxio.worker.tieredstore.level1.alias=HDD",
                    "alluxio.worker.tieredstore.level1.dirs.path=%s/below",
                    "alluxio.worker.tieredstore.level1.dirs.quota=" QUOTA, more, NULL);
}

static void setup(struct fixture *fixture)
{
    prepare(fixture, NULL);
    open_store(fixture);
}

static size_t count_names(const struct fixture *fixture, const char *pattern)
{
    char path[PATH_MAX];
    glob_t found;
    size_t count;

    (void)snprintf(path, sizeof(path), "%s/%s", fixture->place.root, pattern);
    if (glob(path, 0, NULL, &found) != 0) {
        return 0;
    }
    count = found.gl_pathc;
    globfree(&found);
    return count;
}

/* Count the block files and the links made for clients. */
static size_t count_share_files(const struct fixture *fixture)
{
    return count_names(fixture, "*/alluxioworker/.tmp_blocks/*") +
           count_names(fixture, "*/alluxioworker.shared/*");
}

static void teardown(struct fixture *fixture)
{
    store_close(fixture->store);
    assert_int_equal(count_share_files(fixture), 0);
    place_remove(&fixture->place);
}

static void write_page(struct cache_file *file, uint32_t page, uint64_t seed)
{
    size_t length = piece_length(cache_file_facts(file).length_bytes, PAGE_BYTES, page);
    uint8_t data[PAGE_BYTES];
    struct page_claim claim;

    assert_true(store_claim(file, PAGE_ABSENT, page, 1, &claim));
    assert_ok(store_reserve(file, length, TEST_ERR));
    fill_pattern(data, length, seed + page);
    assert_ok(store_write_page(&claim, page, data, length, TEST_ERR));
    store_claim_end(&claim, NULL);
}

/* Cache a whole file and return a reference, which the caller releases. */
static struct cache_file *cache_whole(struct fixture *fixture, uint64_t number,
                                      uint64_t length_bytes, uint64_t seed)
{
    struct file_facts facts = {
        .file_id = id_file(number), .length_bytes = length_bytes, .block_size_bytes = BLOCK_BYTES};
    struct cache_file *file;

    assert_ok(store_obtain(fixture->store, &facts, &file, TEST_ERR));
    for (uint32_t page = 0; page < cache_file_facts(file).page_count; page++) {
        if (store_page_state(file, page) == PAGE_ABSENT) {
            write_page(file, page, seed);
        }
    }
    return file;
}

static void check_share(const struct block_share *share, uint32_t sequence, size_t length,
                        uint64_t seed)
{
    uint8_t want[BLOCK_BYTES], got[BLOCK_BYTES + 1];
    int fd = open(share->path, O_RDONLY | O_CLOEXEC);

    assert_true(fd >= 0);
    for (uint32_t i = 0; i < BLOCK_BYTES / PAGE_BYTES; i++) {
        fill_pattern(want + i * PAGE_BYTES, PAGE_BYTES,
                     seed + sequence * (BLOCK_BYTES / PAGE_BYTES) + i);
    }
    /* The file of the first block also contains the later blocks. */
    assert_int_equal(io_read(fd, got, length + (sequence > 0), 0), length);
    assert_memory_equal(want, got, length);
    (void)close(fd);
}

static bool is_copying(struct store *store)
{
    store_lock(store);
    bool copying = store->copier_count > 0;
    store_unlock(store);
    return copying;
}

/* Read a block by path and check it. Return false if it cannot be shared. Also waits for the
 * background copy of the next block. */
static bool read_block(struct cache_file *file, uint32_t sequence, uint64_t seed)
{
    uint64_t length = piece_length(cache_file_facts(file).length_bytes, BLOCK_BYTES, sequence);
    struct block_share share = {0};
    bool opened = block_share_open(file, sequence, DEADLINE_MS, &share, TEST_ERR) == ALX_OK;

    if (opened) {
        check_share(&share, sequence, length, seed);
    }
    block_share_close(&share);
    wait_until(!is_copying(file->store));
    return opened;
}

static uint64_t idle_blocks(const struct fixture *fixture)
{
    return store_idle_bytes(fixture->store) / BLOCK_BYTES;
}

static int64_t copies_made(void)
{
    return metric_value(store_metrics()->block_files_made);
}

static void each_block_is_copied_once_and_the_first_one_never(void **state)
{
    struct fixture fixture;
    struct cache_file *file;
    int64_t before = copies_made();

    (void)state;
    setup(&fixture);
    file = cache_whole(&fixture, 1, 3 * BLOCK_BYTES + 5, 10);
    assert_true(read_block(file, 0, 10));
    assert_int_equal(copies_made() - before, 0);
    assert_true(read_block(file, 1, 10));
    assert_int_equal(copies_made() - before, 2); /* the next block is copied too */
    for (uint32_t i = 0; i < 8; i++) {
        assert_true(read_block(file, i % 4, 10));
    }
    assert_false(read_block(file, 4, 10));
    assert_int_equal(copies_made() - before, 3);
    assert_int_equal(store_idle_bytes(fixture.store), 2 * BLOCK_BYTES + 5);
    assert_int_equal(store_tier_usage(fixture.store, 0).used_bytes, 3 * BLOCK_BYTES + 5);
    assert_int_equal(count_share_files(&fixture), 3);
    store_put(file);
    teardown(&fixture);
}

/* Cache a file of three blocks as a load job does. Return the number of block files made. */
static int64_t load(struct fixture *fixture, uint64_t number)
{
    struct file_facts facts = {.file_id = id_file(number),
                               .length_bytes = 3 * BLOCK_BYTES,
                               .block_size_bytes = BLOCK_BYTES};
    int64_t before = copies_made();
    struct cache_file *file;

    assert_ok(store_obtain(fixture->store, &facts, &file, TEST_ERR));
    store_want(file);
    store_put(cache_whole(fixture, number, facts.length_bytes, 10));
    wait_until(!is_copying(fixture->store));
    store_put(file);
    return copies_made() - before;
}

static void loaded_blocks_are_copied_eagerly_after_reads_by_path(void **state)
{
    struct fixture fixture;
    struct cache_file *file;
    int64_t before;

    (void)state;
    setup(&fixture);
    assert_int_equal(load(&fixture, 1), 0);
    file = store_get(fixture.store, id_file(1));
    assert_true(read_block(file, 2, 10));
    store_put(file);
    assert_int_equal(load(&fixture, 2), 2);
    before = copies_made();
    file = store_get(fixture.store, id_file(2));
    assert_true(read_block(file, 1, 10) && read_block(file, 2, 10));
    store_put(file);
    store_put(cache_whole(&fixture, 3, 2 * BLOCK_BYTES, 10)); /* read, not loaded */
    wait_until(!is_copying(fixture.store));
    assert_int_equal(copies_made(), before);
    assert_int_equal(store_free_all(fixture.store), 0);
    store_run_once(fixture.store);
    sim_clock_advance_ms(&fixture.clock, 3600000);
    assert_int_equal(load(&fixture, 4), 0);
    teardown(&fixture);
}

static _Atomic bool copiers_blocked;

static _Atomic unsigned blocked_count;

static void block_copier(struct pool_job *job)
{
    (void)job;
    blocked_count++;
    while (copiers_blocked) {
        (void)usleep(1000);
    }
}

/* Write a block as a Java client does by short circuit. This briefly needs twice its space. */
static void write_block(struct fixture *fixture, uint64_t number, uint32_t sequence)
{
    struct staging_options options = {.id = id_block(number, sequence),
                                      .reserve_bytes = BLOCK_BYTES};
    struct staging_commit commit = {.facts = {id_file(number), 0, BLOCK_BYTES, NULL, 0},
                                    .unpersisted = true};
    struct staging_file *written;
    uint64_t length;

    assert_ok(staging_create(fixture->store, &options, &written, TEST_ERR));
    assert_int_equal(truncate(staging_path(written), BLOCK_BYTES), 0);
    assert_ok(staging_commit_block(written, options.id, &commit, &length, TEST_ERR));
}

static void a_speculative_copy_does_not_block_writers(void **state)
{
    static struct pool_job jobs[STORE_COPIERS_MAX];
    struct fixture fixture;
    struct cache_file *file;

    (void)state;
    setup(&fixture);
    file = cache_whole(&fixture, 1, 2 * BLOCK_BYTES, 10);
    assert_true(read_block(file, 1, 10));
    store_put(file);
    copiers_blocked = true;
    for (unsigned i = 0; i < STORE_COPIERS_MAX; i++) {
        jobs[i].run = block_copier;
        assert_ok(pool_submit(fixture.store->copiers, &jobs[i], TEST_ERR));
    }
    /* Otherwise these jobs fill the queue and no copy starts. */
    wait_until(blocked_count == STORE_COPIERS_MAX);
    for (uint32_t i = 0; i < QUOTA_BLOCKS - 3; i++) {
        write_block(&fixture, 2, i);
    }
    assert_true(is_copying(fixture.store));
    store_run_once(fixture.store);
    copiers_blocked = false;
    wait_until(!is_copying(fixture.store) && count_share_files(&fixture) == 0);
    assert_int_equal(fixture.removed, 0);
    assert_int_equal(store_idle_bytes(fixture.store), 0);
    assert_int_equal(store_tier_usage(fixture.store, 0).used_bytes,
                     (QUOTA_BLOCKS - 1) * BLOCK_BYTES);
    teardown(&fixture);
}

static void a_copy_started_without_waiting_serves_a_later_open(void **state)
{
    struct fixture fixture;
    struct block_share share = {0};
    struct cache_file *file;

    (void)state;
    setup(&fixture);
    file = cache_whole(&fixture, 1, 2 * BLOCK_BYTES, 10);
    wait_until(block_share_open(file, 1, 0, &share, TEST_ERR) == ALX_OK);
    check_share(&share, 1, BLOCK_BYTES, 10);
    block_share_close(&share);
    store_put(file);
    teardown(&fixture);
}

static void cached_data_evicts_copies_immediately(void **state)
{
    struct fixture fixture;
    struct cache_file *file, *other;

    (void)state;
    setup(&fixture);
    file = cache_whole(&fixture, 1, 7 * BLOCK_BYTES, 10);
    for (uint32_t i = 1; i < 7; i++) {
        assert_true(read_block(file, i, 10));
    }
    assert_int_equal(idle_blocks(&fixture), 6);
    store_put(cache_whole(&fixture, 2, 3 * BLOCK_BYTES, 20));
    assert_int_equal(idle_blocks(&fixture), 4);
    assert_true(read_block(file, 6, 10));
    assert_false(read_block(file, 1, 10)); /* the oldest copy was evicted */
    store_put(file);
    other = cache_whole(&fixture, 3, 6 * BLOCK_BYTES, 30);
    assert_int_equal(store_tier_usage(fixture.store, 0).used_bytes, QUOTA_BLOCKS * BLOCK_BYTES);
    assert_int_equal(idle_blocks(&fixture), 0);
    wait_until(count_share_files(&fixture) == 0);
    /* Nothing is evicted for a copy. */
    assert_false(read_block(other, 1, 30));
    assert_true(read_block(other, 0, 30));
    store_put(other);
    store_run_once(fixture.store);
    assert_int_equal(fixture.removed, 0);
    assert_int_equal(store_tier_usage(fixture.store, 1).used_bytes, 0);
    teardown(&fixture);
}

static void copies_stay_below_a_watermark(void **state)
{
    struct fixture fixture;
    struct cache_file *file;

    (void)state;
    prepare(&fixture, "alluxio.worker.tieredstore.level0.watermark.high.ratio=0.75");
    open_store(&fixture);
    file = cache_whole(&fixture, 1, 9 * BLOCK_BYTES, 10);
    assert_true(read_block(file, 1, 10));
    assert_false(read_block(file, 2, 10));
    store_put(file);
    teardown(&fixture);
}

static void only_an_idle_copy_is_evicted_for_another(void **state)
{
    struct fixture fixture;
    struct cache_file *file;

    (void)state;
    setup(&fixture);
    file = cache_whole(&fixture, 1, 13 * BLOCK_BYTES, 10);
    assert_true(read_block(file, 1, 10));
    sim_clock_advance_ms(&fixture.clock, 59999);
    assert_false(read_block(file, 12, 10));
    sim_clock_advance_ms(&fixture.clock, 1);
    assert_true(read_block(file, 12, 10));
    assert_false(read_block(file, 1, 10));
    assert_int_equal(count_share_files(&fixture), 1);
    store_put(file);
    teardown(&fixture);
}

static void a_reader_keeps_its_copy_when_the_file_changes(void **state)
{
    struct fixture fixture;
    struct block_share share = {0};
    struct cache_file *file;

    (void)state;
    setup(&fixture);
    file = cache_whole(&fixture, 1, 3 * BLOCK_BYTES, 10);
    assert_ok(block_share_open(file, 1, DEADLINE_MS, &share, TEST_ERR));
    store_detach(file, "test");
    assert_false(read_block(file, 1, 10));
    store_put(file);
    wait_until(store_tier_usage(fixture.store, 0).used_bytes == BLOCK_BYTES);
    file = cache_whole(&fixture, 1, 3 * BLOCK_BYTES, 20);
    assert_true(read_block(file, 1, 20));
    assert_true(read_block(file, 2, 20));
    store_discard(file, "test");
    store_put(file);
    check_share(&share, 1, BLOCK_BYTES, 10);
    block_share_close(&share);
    wait_until(count_share_files(&fixture) == 0 &&
               store_tier_usage(fixture.store, 0).used_bytes == 0);
    teardown(&fixture);
}

static void a_copy_is_dropped_when_its_block_is_removed_or_moved(void **state)
{
    struct fixture fixture;
    struct cache_file *file;

    (void)state;
    setup(&fixture);
    file = cache_whole(&fixture, 1, 3 * BLOCK_BYTES, 10);
    assert_true(read_block(file, 1, 10));
    store_put(file);
    store_wait_unused(fixture.store, id_file(1), DEADLINE_MS);
    assert_ok(store_remove_block(fixture.store, id_block(1, 1), NULL, TEST_ERR));
    assert_int_equal(idle_blocks(&fixture), 1);
    assert_ok(store_move(fixture.store, id_file(1), "HDD", TEST_ERR));
    assert_int_equal(idle_blocks(&fixture), 0);
    file = store_get(fixture.store, id_file(1));
    assert_false(read_block(file, 1, 10));
    assert_true(read_block(file, 2, 10));
    store_put(file);
    teardown(&fixture);
}

static void scrub_round(struct fixture *fixture)
{
    struct scrub walk = {0};
    struct scrubbed found;

    do {
        store_scrub(fixture->store, &walk, &found);
        store_put(found.damaged);
    } while (!found.round);
}

static void corrupt_copies_are_dropped(void **state)
{
    struct fixture fixture;
    struct block_share share = {0};
    struct cache_file *file;
    char folder[96], path[PATH_MAX];
    uint8_t zeros[PAGE_BYTES] = {0};

    (void)state;
    setup(&fixture);
    file = cache_whole(&fixture, 1, 2 * BLOCK_BYTES, 10);
    (void)snprintf(folder, sizeof(folder), "%s/tier", fixture.place.root);
    assert_true(find_cache_file(folder, 1, "", path));

    /* Corrupt the block before it is copied. The check made when persisting it detects that. */
    flip_bit(path, BLOCK_BYTES + PAGE_BYTES);
    assert_ok(block_share_open(file, 1, DEADLINE_MS, &share, TEST_ERR));
    block_share_close(&share);
    assert_false(store_is_intact(file, BLOCK_BYTES + PAGE_BYTES, zeros, PAGE_BYTES));
    assert_int_equal(idle_blocks(&fixture), 0);
    assert_false(read_block(file, 1, 10));
    scrub_round(&fixture);
    write_page(file, 5, 10);
    assert_true(read_block(file, 1, 10));

    /* Corrupt only the copy. */
    assert_ok(block_share_open(file, 1, DEADLINE_MS, &share, TEST_ERR));
    flip_bit(share.path, 7);
    block_share_close(&share);
    scrub_round(&fixture);
    assert_true(read_block(file, 1, 10));

    /* Truncate the copy, then the cache file, as an operator might by mistake. */
    assert_ok(block_share_open(file, 1, DEADLINE_MS, &share, TEST_ERR));
    assert_int_equal(truncate(share.path, PAGE_BYTES), 0);
    block_share_close(&share);
    assert_false(read_block(file, 1, 10));
    assert_true(read_block(file, 1, 10));
    assert_int_equal(truncate(path, BLOCK_BYTES), 0);
    store_put(store_get(fixture.store, id_file(1)));
    assert_int_equal(idle_blocks(&fixture), 0);
    assert_false(read_block(file, 1, 10));
    store_put(file);
    teardown(&fixture);
}

static void a_file_open_for_writing_is_not_copied(void **state)
{
    struct fixture fixture;
    struct staging_options options = {.id = id_file(1), .reserve_bytes = 2 * BLOCK_BYTES};
    struct staging_commit commit = {.facts = {id_file(1), 2 * BLOCK_BYTES, BLOCK_BYTES, NULL, 0},
                                    .withhold = true};
    struct staging_file *written;
    struct cache_file *file;
    uint8_t data[PAGE_BYTES];
    int fd;

    (void)state;
    setup(&fixture);
    assert_ok(staging_create(fixture.store, &options, &written, TEST_ERR));
    fd = open(staging_path(written), O_WRONLY | O_CLOEXEC);
    for (uint32_t page = 0; page < 2 * BLOCK_BYTES / PAGE_BYTES; page++) {
        fill_pattern(data, PAGE_BYTES, 10 + page);
        assert_int_equal(write(fd, data, PAGE_BYTES), PAGE_BYTES);
    }
    assert_ok(staging_commit_file(written, &commit, &file, TEST_ERR));
    assert_false(read_block(file, 1, 10));
    (void)close(fd);
    assert_true(read_block(file, 1, 10));
    store_put(file);
    teardown(&fixture);
}

static void a_restart_removes_block_files_left_by_a_crash(void **state)
{
    struct fixture fixture;
    int status;
    pid_t child;

    (void)state;
    prepare(&fixture, NULL);
    child = fork();
    if (child == 0) {
        struct block_share share = {0};

        open_store(&fixture);
        _exit(block_share_open(cache_whole(&fixture, 1, 2 * BLOCK_BYTES, 10), 1, DEADLINE_MS,
                               &share, TEST_ERR) != ALX_OK);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
    assert_int_equal(count_share_files(&fixture), 2);
    open_store(&fixture);
    assert_int_equal(count_share_files(&fixture), 0);
    teardown(&fixture);
}

static void nothing_is_copied_on_a_disk_smaller_than_the_quota(void **state)
{
    struct fixture fixture;
    struct cache_file *file;
    char folder[96];

    (void)state;
    prepare(&fixture, "alluxio.worker.tieredstore.level0.dirs.quota=64MB");
    (void)snprintf(folder, sizeof(folder), "%s/tier", fixture.place.root);
    assert_int_equal(mkdir(folder, 0755), 0);
    if (mount("tmpfs", folder, "tmpfs", 0, "size=128m") != 0) {
        place_remove(&fixture.place);
        skip();
    }
    open_store(&fixture);
    file = cache_whole(&fixture, 1, 2 * BLOCK_BYTES, 10);
    assert_int_equal(mount(NULL, folder, NULL, MS_REMOUNT, "size=32m"), 0);
    assert_false(read_block(file, 1, 10));
    assert_int_equal(mount(NULL, folder, NULL, MS_REMOUNT, "size=128m"), 0);
    assert_true(read_block(file, 1, 10));
    store_put(file);
    store_close(fixture.store);
    assert_int_equal(umount2(folder, MNT_DETACH), 0);
    place_remove(&fixture.place);
}

#define VERSIONS 50u

/* Each version has a distinct length, from which the reader derives the expected data. */
static void *read_all_versions(void *context)
{
    struct fixture *fixture = context;

    for (uint32_t i = 0, version = 0; version < VERSIONS; i++) {
        struct cache_file *file = store_get(fixture->store, id_file(1));
        struct block_share share = {0};

        if (file == NULL) {
            continue;
        }
        version = (uint32_t)(cache_file_facts(file).length_bytes % BLOCK_BYTES);
        if (block_share_open(file, 1 + i % 3, i % 2, &share, TEST_ERR) == ALX_OK) {
            check_share(&share, 1 + i % 3, BLOCK_BYTES, version);
        }
        store_put(file);
        block_share_close(&share);
        (void)usleep(100);
    }
    return NULL;
}

static void readers_never_get_a_copy_of_another_version(void **state)
{
    struct fixture fixture;
    pthread_t readers[3];

    (void)state;
    prepare(&fixture, "alluxio.worker.tieredstore.level0.dirs.quota=64MB");
    open_store(&fixture);
    store_put(cache_whole(&fixture, 1, 4 * BLOCK_BYTES + 1, 1));
    for (unsigned i = 0; i < 3; i++) {
        assert_int_equal(pthread_create(&readers[i], NULL, read_all_versions, &fixture), 0);
    }
    for (uint32_t version = 2; version <= VERSIONS; version++) {
        struct cache_file *file = cache_whole(&fixture, 1, 4 * BLOCK_BYTES + version, version);
        struct block_share share = {0};

        wait_until(block_share_open(file, 2, DEADLINE_MS, &share, TEST_ERR) == ALX_OK);
        check_share(&share, 2, BLOCK_BYTES, version);
        block_share_close(&share);
        store_put(file);
    }
    for (unsigned i = 0; i < 3; i++) {
        assert_int_equal(pthread_join(readers[i], NULL), 0);
    }
    assert_int_equal(store_free_all(fixture.store), 0);
    wait_until(count_share_files(&fixture) == 0 &&
               store_tier_usage(fixture.store, 0).used_bytes == 0);
    assert_int_equal(store_idle_bytes(fixture.store), 0);
    teardown(&fixture);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        /* before any thread starts */
        cmocka_unit_test(a_restart_removes_block_files_left_by_a_crash),
        cmocka_unit_test(each_block_is_copied_once_and_the_first_one_never),
        cmocka_unit_test(loaded_blocks_are_copied_eagerly_after_reads_by_path),
        cmocka_unit_test(a_speculative_copy_does_not_block_writers),
        cmocka_unit_test(a_copy_started_without_waiting_serves_a_later_open),
        cmocka_unit_test(cached_data_evicts_copies_immediately),
        cmocka_unit_test(copies_stay_below_a_watermark),
        cmocka_unit_test(only_an_idle_copy_is_evicted_for_another),
        cmocka_unit_test(a_reader_keeps_its_copy_when_the_file_changes),
        cmocka_unit_test(a_copy_is_dropped_when_its_block_is_removed_or_moved),
        cmocka_unit_test(corrupt_copies_are_dropped),
        cmocka_unit_test(a_file_open_for_writing_is_not_copied),
        cmocka_unit_test(nothing_is_copied_on_a_disk_smaller_than_the_quota),
        cmocka_unit_test(readers_never_get_a_copy_of_another_version),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
