/* The block store: compact entries, reading and filling pages, datasets, and checksums. */
#include "store_fixture.h"

/* --- Compact entries --- */

static size_t compact_count(struct store *store)
{
    size_t cursor = 0, count = 0;
    struct file_entry *entry;

    store_run_once(store);
    store_lock(store);
    while ((entry = entry_next_locked(store, &cursor)) != NULL) {
        count += entry->compact;
    }
    store_unlock(store);
    return count;
}

/* Copy the file's struct, clearing the fields that depend on its address. */
static void snapshot_file(struct store *store, uint64_t number, struct cache_file *out)
{
    struct cache_file *file = store_get(store, id_file(number));

    store_lock(store);
    memcpy(out, file, sizeof(*out));
    store_unlock(store);
    store_put(file);
    out->present = out->verified = NULL;
    out->crcs = NULL;
    memset(&out->identity.known + 1, 0,
           offsetof(struct record_identity, mount_id) - 1); /* padding */
    out->extents = NULL;
    out->one_extent.file = NULL;
    out->one_extent.node.link = (struct list_node){0};
    memset(&out->claims, 0,
           offsetof(struct cache_file, recall_until_ms) - offsetof(struct cache_file, claims));
}

static bool count_first_block(void *count, uint64_t block_id, const struct tier_dir *dir)
{
    assert_int_equal(id_sequence(block_id), 0);
    assert_non_null(dir);
    ++*(unsigned *)count;
    return true;
}

static void a_compact_entry_expands_unchanged(void **state)
{
    const struct record_identity identity = {true, -7, 1766700000123, UINT64_MAX - 5};
    const int64_t pinned = (int64_t)id_file(2);
    struct fixture fixture;
    struct cache_file before[3], after, *held;
    unsigned blocks = 0;

    (void)state;
    setup(&fixture, "64MB");
    for (unsigned run = 0; run < 2; run++) {
        for (uint64_t number = 1; number <= 3; number++) {
            assert_true(run > 0 ||
                        cache_whole(fixture.store, number, number == 3 ? MIB + 1 : 1000 * number));
            held = store_get(fixture.store, id_file(number));
            store_set_identity(held, &identity);
            if (number == 2) {
                store_want(held);
                assert_ok(store_set_pinned(fixture.store, &pinned, 1, TEST_ERR));
            }
            snapshot_file(fixture.store, number, &before[number - 1]);
            assert_int_equal(compact_count(fixture.store),
                             run > 0 ? 1 + (number == 3) : number - 1);
            before[number - 1].refs--;
            before[number - 1].uses--;
            store_put(held);
        }
        store_for_each_block(fixture.store, count_first_block, &blocks);
        assert_int_equal(blocks, 3 * (run + 1));
        for (uint64_t number = 1; number <= 3; number++) {
            assert_int_equal(compact_count(fixture.store), 2);
            snapshot_file(fixture.store, number, &after);
            assert_memory_equal(&after, &before[number - 1], sizeof(after));
        }
        store_close(fixture.store);
        open_store(&fixture);
    }
    held = store_get(fixture.store, id_file(1));
    check_page(held, 0);
    store_put(held);
    teardown(&fixture);
}

/* The worker was never given the file's final length. */
static void a_file_written_by_blocks_is_compacted_once_persisted(void **state)
{
    const int64_t id = (int64_t)id_file(1);
    const struct staging_options options = {.id = id_block(1, 0), .reserve_bytes = 1000};
    const struct staging_commit commit = {.facts = {id_file(1), 0, 64 * MIB, NULL, 0},
                                          .unpersisted = true};
    struct fixture fixture;
    struct staging_file *written;
    struct cache_file after;
    uint64_t length;

    (void)state;
    setup(&fixture, "64MB");
    fixture.store->open_max = 0;
    assert_ok(staging_create(fixture.store, &options, &written, TEST_ERR));
    assert_int_equal(truncate(staging_path(written), 1000), 0);
    assert_ok(staging_commit_block(written, options.id, &commit, &length, TEST_ERR));
    assert_int_equal(compact_count(fixture.store), 0);
    store_set_persisted(fixture.store, &id, 1);
    assert_int_equal(compact_count(fixture.store), 1);
    snapshot_file(fixture.store, 1, &after);
    assert_false(after.length_exact);
    assert_int_equal(after.length_bytes, 1000);
    teardown(&fixture);
}

static void compact_files_are_evicted_in_their_order(void **state)
{
    const char *const policies[] = {"LRUAnnotator", "LRFUAnnotator"};
    struct fixture fixture;
    char setting[128];

    (void)state;
    for (unsigned i = 0; i < 2; i++) {
        setup(&fixture, "16MB");
        store_close(fixture.store);
        (void)snprintf(setting, sizeof(setting), "alluxio.worker.block.annotator.class=%s",
                       policies[i]);
        place_configure(&fixture.place, "alluxio.worker.tieredstore.level0.dirs.path=%s/tier",
                        "alluxio.worker.tieredstore.level0.dirs.quota=16MB", setting, NULL);
        open_store(&fixture);
        for (uint64_t number = 1; number <= 16; number++) {
            assert_true(cache_whole(fixture.store, number, MIB));
        }
        assert_int_equal(compact_count(fixture.store), 16);
        assert_true(store_note_read(fixture.store, id_file(1)));
        assert_int_equal(compact_count(fixture.store), 16);
        assert_false(cache_whole(fixture.store, 17, MIB));
        store_run_once(fixture.store);
        assert_true(store_has_block(fixture.store, id_block(1, 0)));
        assert_false(store_has_block(fixture.store, id_block(2, 0)));
        assert_true(store_has_block(fixture.store, id_block(16, 0)));
        assert_int_equal(store_free_all(fixture.store), 0);
        store_run_once(fixture.store);
        assert_int_equal(used(fixture.store), 0);
        teardown(&fixture);
    }
}

/* --- Reading and filling --- */

static void committing_a_later_staged_block_waits_for_space(void **state)
{
    const struct staging_commit commit = {.facts = {id_file(20), 0, 4 * MIB, NULL, 0},
                                          .unpersisted = true,
                                          .timeout_ms = DEADLINE_MS};
    struct fixture fixture;

    (void)state;
    setup(&fixture, "16MB");
    for (uint64_t number = 1; number <= 15; number++) {
        assert_true(cache_whole(fixture.store, number, MIB));
    }
    for (uint32_t i = 0; i < 2; i++) {
        const struct staging_options options = {
            .id = id_block(20, i), .reserve_bytes = 4 * MIB, .timeout_ms = DEADLINE_MS};
        struct staging_file *written;
        uint64_t length;
        int fd;

        assert_ok(staging_create(fixture.store, &options, &written, TEST_ERR));
        fd = open(staging_path(written), O_WRONLY | O_CLOEXEC);
        assert_int_equal(posix_fallocate(fd, 0, 4 * MIB), 0);
        (void)close(fd);
        assert_ok(staging_commit_block(written, options.id, &commit, &length, TEST_ERR));
    }
    teardown(&fixture);
}

static void pages_are_absent_until_they_are_written(void **state)
{
    struct fixture fixture;
    struct file_facts facts = facts_of(7, 3 * MIB + 5);
    struct cache_file *file;

    (void)state;
    setup(&fixture, "64MB");
    assert_ok(store_obtain(fixture.store, &facts, &file, TEST_ERR));
    assert_int_equal(cache_file_facts(file).page_count, 4);
    assert_int_equal(store_ready_bytes(file, 0, MIB), 0);
    assert_true(fill(file, 1, 2));
    assert_int_equal(store_page_state(file, 0), PAGE_ABSENT);
    assert_int_equal(store_page_state(file, 1), PAGE_READY);
    assert_int_equal(store_ready_bytes(file, MIB + 10, 10 * MIB), 2 * MIB - 10);
    assert_int_equal(store_first_not_ready(file, 1, 3), 3);
    assert_false(cache_file_facts(file).complete);
    assert_int_equal(fixture.notes.added, 0);
    assert_true(fill(file, 0, 1));
    assert_true(fill(file, 3, 1));
    assert_true(cache_file_facts(file).complete);
    assert_int_equal(fixture.notes.added, 1);
    assert_int_equal(used(fixture.store), 3 * MIB + 5);
    for (uint32_t page = 0; page < 4; page++) {
        check_page(file, page);
    }
    store_put(file);
    teardown(&fixture);
}

struct waiting {
    struct page_waiter waiter;
    int calls;
    enum alx_code code;
};

static void on_page_done(struct page_waiter *waiter, const struct alx_error *error)
{
    struct waiting *waiting = container_of(waiter, struct waiting, waiter);

    waiting->calls++;
    waiting->code = error == NULL ? ALX_OK : error->code;
}

static void page_waiters_are_notified_once_of_success_or_error(void **state)
{
    struct fixture fixture;
    struct file_facts facts = facts_of(7, 2 * MIB);
    struct cache_file *file;
    struct page_claim claim, other;
    struct waiting first = {.waiter.done = on_page_done}, second = {.waiter.done = on_page_done};
    struct alx_error failure = {.code = ALX_UNAVAILABLE};
    uint8_t *data = calloc(1, MIB);

    (void)state;
    setup(&fixture, "64MB");
    assert_ok(store_obtain(fixture.store, &facts, &file, TEST_ERR));
    assert_false(store_wait(file, 0, &first.waiter)); /* the page is not claimed */
    assert_true(store_claim(file, PAGE_ABSENT, 0, 2, &claim));
    assert_false(store_claim(file, PAGE_ABSENT, 0, 2, &other));
    assert_true(store_wait(file, 0, &first.waiter));
    assert_true(store_wait(file, 1, &second.waiter));
    assert_ok(store_reserve(file, 2 * MIB, TEST_ERR));
    assert_ok(store_write_page(&claim, 0, data, MIB, TEST_ERR));
    assert_int_equal(first.calls, 1);
    assert_int_equal(first.code, ALX_OK);
    assert_int_equal(second.calls, 0);
    store_unreserve(file, MIB);
    store_claim_end(&claim, &failure);
    assert_int_equal(first.calls, 1);
    assert_int_equal(second.calls, 1);
    assert_int_equal(second.code, ALX_UNAVAILABLE);
    assert_int_equal(used(fixture.store), MIB);
    store_put(file);
    free(data);
    teardown(&fixture);
}

static void another_version_of_a_file_never_mixes_with_the_old_one(void **state)
{
    struct fixture fixture;
    struct file_facts facts = facts_of(7, 2 * MIB);
    struct record_identity one = {true, 1, 1000, 11}, two = {true, 1, 1000, 22};
    struct cache_file *file, *later;
    struct alx_error err = {0};
    int fd;
    uint8_t byte;

    (void)state;
    setup(&fixture, "64MB");
    assert_ok(store_obtain(fixture.store, &facts, &file, TEST_ERR));
    assert_ok(store_check_identity(file, &one, TEST_ERR));
    assert_true(fill(file, 0, 1));
    assert_ok(store_check_identity(file, &one, TEST_ERR));
    assert_ok(cache_file_fd(file, &fd, TEST_ERR));
    assert_int_equal(store_check_identity(file, &two, &err), ALX_ABORTED);
    assert_true(cache_file_facts(file).detached);
    /* The file is no longer cached, but a reader that is halfway through still knows its
     * version. */
    assert_int_equal(store_check_identity(file, &one, &err), ALX_ABORTED);
    assert_int_equal(err.posix, ESTALE);
    assert_int_equal(store_check_identity(file, &two, &err), ALX_ABORTED);
    assert_int_not_equal(err.posix, ESTALE);
    assert_ok(store_obtain(fixture.store, &facts, &later, TEST_ERR));
    assert_ptr_not_equal(file, later);
    assert_int_equal(store_page_state(later, 0), PAGE_ABSENT);
    /* Readers of the old version keep reading the old version. */
    assert_true(fill(later, 0, 1));
    assert_int_equal(pread(fd, &byte, 1, 0), 1);
    check_page(later, 0);
    store_put(file);
    store_put(later);
    /* A different length also means a different version. */
    facts.length_bytes = 2 * MIB + 1;
    assert_ok(store_obtain(fixture.store, &facts, &later, TEST_ERR));
    assert_int_equal(store_page_state(later, 0), PAGE_ABSENT);
    store_put(later);
    teardown(&fixture);
}

/* --- Space --- */

static int64_t reads_below(const char *name, const char *path)
{
    return metric_value(metric_counter_of(name, "PATH", path, ""));
}

static void reads_are_counted_for_the_longest_path(void **state)
{
    static const struct dataset_place places[] = {
        {"/", 1, "/ufs", "", 0, "", POLICY_AUTO},
        {"/data", 2, "s3://bucket/data", "", 0, "", POLICY_AUTO},
        {"/data/a", 2, "s3://bucket/data/a", "/data/a", 50, "", POLICY_AUTO}};
    struct file_facts facts = facts_of(1, SMALL_BYTES);
    struct cache_file *file = NULL;
    struct fixture fixture;

    (void)state;
    setup(&fixture, "64MB");
    for (int i = 0; i < 2; i++) { /* every heartbeat repeats this */
        assert_ok(store_set_datasets(fixture.store, places, 3, TEST_ERR));
    }
    store_count_read(fixture.store, 1, "/ufs/x", false);
    store_count_read(fixture.store, 2, "s3://bucket/data/ab", false);
    store_count_read(fixture.store, 2, "s3://bucket/data/a/b", true);
    store_count_read(fixture.store, 3, "/ufs/x", true); /* mount not yet known from the master */
    store_count_read(fixture.store, 1, NULL, true);
    /* A mount keeps the file open and later reports that it was read again. */
    facts.mount_id = 1;
    facts.ufs_path = "/ufs/x";
    assert_ok(store_obtain(fixture.store, &facts, &file, TEST_ERR));
    store_note_read(fixture.store, facts.file_id);
    store_put(file);
    assert_int_equal(reads_below("Worker.CacheHitsPerPath", "/"), 1);
    assert_int_equal(reads_below("Worker.CacheMissesPerPath", "/"), 1);
    assert_int_equal(reads_below("Worker.CacheHitsPerPath", "/data"), 0);
    assert_int_equal(reads_below("Worker.CacheMissesPerPath", "/data"), 1);
    assert_int_equal(reads_below("Worker.CacheHitsPerPath", "/data/a"), 1);
    teardown(&fixture);
}

/* --- Restarts --- */

static int64_t counter_of(const char *name)
{
    return metric_value(metric_counter_of(name, "PATH", "/expected", ""));
}

/* Read eight epochs of a dataset twice the size of the cache. */
static void expected_hits_are_reported_per_dataset(void **state)
{
    static const struct dataset_place place = {"/expected", 1, "/ufs", "", 0, "", POLICY_AUTO};
    struct metric *policy = metric_gauge_of("Worker.CachePolicyPerPath", "PATH", "/expected", "");
    struct fixture fixture;
    int64_t hits;

    (void)state;
    setup(&fixture, "8MB");
    assert_ok(store_set_datasets(fixture.store, &place, 1, TEST_ERR));
    assert_int_equal(metric_value(policy), POLICY_STATE_AUTO_LRU);
    for (uint64_t i = 0; i < 8 * FILES; i++) {
        struct file_facts facts = facts_of(1 + i % FILES, SMALL_BYTES);
        struct cache_file *file = NULL;
        bool hit;

        facts.mount_id = 1;
        facts.ufs_path = "/ufs/f";
        assert_ok(store_obtain(fixture.store, &facts, &file, TEST_ERR));
        hit = store_ready_bytes(file, 0, 1) > 0;
        store_count_read(fixture.store, 1, facts.ufs_path, hit);
        if (!hit && !fill(file, 0, 1)) {
            store_run_once(fixture.store);
        }
        store_put(file);
    }
    hits = counter_of("Worker.CacheHitsPerPath");
    assert_in_range(hits, 2 * FILES, 4 * FILES);
    assert_in_range(counter_of("Worker.CacheHitsExpectedPerPath"), hits - FILES / 2,
                    hits + FILES / 2);
    assert_ok(store_set_datasets(fixture.store, &place, 1, TEST_ERR));
    assert_int_equal(metric_value(policy), POLICY_STATE_AUTO_EPOCH);
    assert_ok(store_set_datasets(fixture.store, &place, 0, TEST_ERR));
    assert_int_equal(metric_value(policy), POLICY_STATE_NONE);
    teardown(&fixture);
}

static struct part_rule rule_of(const struct datasets *datasets, const char *ufs_path)
{
    return datasets_rule(datasets, datasets_part(datasets, datasets_find(datasets, 1, ufs_path)));
}

static void a_file_has_the_innermost_policy_and_the_innermost_percent(void **state)
{
    static const struct dataset_place places[] = {
        {"/", 1, "/ufs", "", 0, "/", POLICY_LRFU},
        {"/a", 1, "/ufs/a", "/a", 25, "/", POLICY_LRFU},
        {"/a/b", 1, "/ufs/a/b", "/a", 25, "/a/b", POLICY_EPOCH},
        {"/c", 1, "/ufs/c", "", 0, "/c", POLICY_S3FIFO}};
    static const struct dataset_place plain = {"/", 1, "/ufs", "", 0, "", POLICY_AUTO};
    struct datasets *datasets = datasets_new(POLICY_LRU);

    (void)state;
    assert_true(datasets_set(datasets, places, 4));
    assert_int_equal(datasets_rule(datasets, 0).kind, POLICY_LRFU);
    assert_int_equal(rule_of(datasets, "/ufs/a/f").kind, POLICY_LRFU);
    assert_int_equal(rule_of(datasets, "/ufs/a/f").percent, 25);
    assert_int_equal(rule_of(datasets, "/ufs/a/b/f").kind, POLICY_EPOCH);
    assert_int_equal(rule_of(datasets, "/ufs/a/b/f").pool, rule_of(datasets, "/ufs/a/f").pool);
    assert_int_equal(rule_of(datasets, "/ufs/c/f").kind, POLICY_S3FIFO);
    assert_int_equal(rule_of(datasets, "/ufs/c/f").pool, 0);
    assert_true(datasets_set(datasets, &plain, 1));
    assert_int_equal(rule_of(datasets, "/ufs/c/f").kind, POLICY_LRU);
    datasets_free(datasets);
}

static void a_flipped_byte_is_found_and_the_page_dropped(void **state)
{
    struct fixture fixture;
    struct cache_file *file;
    struct page_claim claim;
    char path[PATH_MAX];
    int fd;

    (void)state;
    setup(&fixture, "64MB");
    assert_true(cache_whole(fixture.store, 1, 3 * MIB));
    path_of(&fixture, 1, path);
    store_close(fixture.store);
    fd = open(path, O_RDWR);
    assert_true(fd >= 0);
    assert_int_equal(pwrite(fd, "!", 1, MIB + 77), 1);
    (void)close(fd);
    open_store(&fixture);
    file = store_get(fixture.store, id_file(1));
    assert_true(store_claim(file, PAGE_UNVERIFIED, 0, 3, &claim));
    assert_ok(store_verify(&claim, TEST_ERR));
    store_claim_end(&claim, NULL);
    wait_until(store_page_state(file, 1) == PAGE_ABSENT && store_page_state(file, 2) == PAGE_READY);
    assert_int_equal(store_page_state(file, 0), PAGE_READY);
    assert_int_equal(used(fixture.store), 2 * MIB);
    assert_true(fill(file, 1, 1)); /* the page can be fetched again */
    assert_true(cache_file_facts(file).complete);
    check_page(file, 1);
    store_put(file);
    teardown(&fixture);
}

static bool is_ready(struct store *store, uint64_t number, uint32_t page)
{
    struct cache_file *file = store_get(store, id_file(number));
    bool ready = file != NULL && store_page_state(file, page) == PAGE_READY;

    store_put(file);
    return ready;
}

static void check_first_page(struct store *store, uint64_t number)
{
    struct cache_file *file = store_get(store, id_file(number));
    struct page_claim claim;

    assert_true(store_claim(file, PAGE_UNVERIFIED, 0, 1, &claim));
    assert_ok(store_verify(&claim, TEST_ERR));
    store_claim_end(&claim, NULL);
    store_put(file);
}

static void a_change_is_noticed_before_all_pages_are_checked(void **state)
{
    struct fixture fixture;
    char path[PATH_MAX];
    int fd;

    (void)state;
    setup(&fixture, "128MB");
    assert_true(cache_whole(fixture.store, 1, 3 * MIB));
    path_of(&fixture, 1, path);
    store_close(fixture.store);
    open_store(&fixture);
    check_first_page(fixture.store, 1);
    assert_true(is_ready(fixture.store, 1, 0));
    fd = open(path, O_RDWR);
    assert_true(fd >= 0);
    assert_int_equal(pwrite(fd, "!", 1, 77), 1);
    (void)close(fd);
    assert_false(is_ready(fixture.store, 1, 0));
    teardown(&fixture);
}

static void the_scrub_finds_flipped_bits_in_every_file(void **state)
{
    struct fixture fixture;
    struct stat before, after;
    char path[PATH_MAX];

    (void)state;
    setup(&fixture, "128MB");
    log_set_level(LOG_LEVEL_OFF);
    assert_true(cache_whole(fixture.store, 1, 3 * MIB + 5));
    assert_true(cache_whole(fixture.store, 2, 12000));
    assert_true(cache_whole(fixture.store, 3, 2 * MIB));
    write_unpersisted(fixture.store, 4, 2 * MIB);
    assert_int_equal(scrub(fixture.store), 0);
    path_of(&fixture, 1, path);
    flip_bit(path, 3 * MIB + 4);
    path_of(&fixture, 2, path);
    flip_bit(path, 0);
    path_of(&fixture, 3, path);
    flip_bit(path, MIB);
    path_of(&fixture, 4, path);
    flip_bit(path, 2 * MIB - 1);
    assert_int_equal(stat(path, &before), 0);
    assert_int_equal(scrub(fixture.store), 4);
    assert_int_equal(scrub(fixture.store), 0);
    assert_false(is_ready(fixture.store, 1, 3));
    assert_false(is_ready(fixture.store, 3, 1));
    assert_null(store_get(fixture.store, id_file(2))); /* its only page was dropped */
    /* The only copy is kept, including its data on disk. The new mtime makes mounts that have it
     * open request it again. */
    assert_false(is_ready(fixture.store, 4, 1));
    assert_int_equal(stat(path, &after), 0);
    assert_int_equal(after.st_size, before.st_size);
    assert_int_not_equal(after.st_mtim.tv_nsec, before.st_mtim.tv_nsec);
    teardown(&fixture);
}

static void the_scrub_rechecks_verified_pages(void **state)
{
    struct fixture fixture;
    char path[PATH_MAX];

    (void)state;
    setup(&fixture, "128MB");
    assert_true(cache_whole(fixture.store, 1, 64 * MIB));
    path_of(&fixture, 1, path);
    store_close(fixture.store);
    open_store(&fixture);
    assert_int_equal(scrub(fixture.store), 0);
    assert_true(is_ready(fixture.store, 1, 63)); /* the scrub has verified it */
    assert_int_equal(truncate(path, MIB), 0);
    assert_int_equal(scrub(fixture.store), 63);
    assert_int_equal(used(fixture.store), MIB);
    teardown(&fixture);
}

/* --- Cache handles, moves, directories --- */

static void the_presence_map_shows_pages_as_they_arrive(void **state)
{
    struct fixture fixture;
    struct file_facts facts = facts_of(7, 20 * MIB);
    struct cache_file *file;
    uint8_t map[3];
    int fd;

    (void)state;
    setup(&fixture, "64MB");
    assert_ok(store_obtain(fixture.store, &facts, &file, TEST_ERR));
    assert_true(fill(file, 0, 1));
    store_open_handle(file);
    assert_ok(store_handle_map(file, &fd, TEST_ERR));
    assert_int_equal(pread(fd, map, sizeof(map), 0), sizeof(map));
    assert_true(cache_handle_map_has_range(map, MIB, 0, MIB));
    assert_false(cache_handle_map_has_range(map, MIB, 0, MIB + 1));
    assert_true(fill(file, 1, 19));
    assert_int_equal(pread(fd, map, sizeof(map), 0), sizeof(map));
    assert_true(cache_handle_map_has_range(map, MIB, 0, 20 * MIB));
    assert_int_equal(pwrite(fd, "x", 1, 0), -1); /* read-only */
    store_put(file);
    store_close_handle(file);
    teardown(&fixture);
}

static void invalid_directories_give_a_one_line_error(void **state)
{
    struct fixture fixture;
    struct tiers tiers, second;
    struct alx_error err = {0};

    (void)state;
    memset(&fixture, 0, sizeof(fixture));
    place_make(&fixture.place);
    place_configure(&fixture.place, "alluxio.worker.tieredstore.level0.dirs.path=%s/no/such/place",
                    "alluxio.worker.tieredstore.level0.dirs.quota=4MB", NULL);
    assert_int_equal(tiers_open(fixture.place.conf, &tiers, &err), ALX_NOT_FOUND);
    assert_non_null(strstr(err.message, "alluxio.worker.tieredstore.level0.dirs.path"));
    assert_null(strchr(err.message, '\n'));
    place_configure(&fixture.place, "alluxio.worker.tieredstore.level0.dirs.path=%s/one",
                    "alluxio.worker.tieredstore.level0.dirs.quota=4MB", NULL);
    assert_ok(tiers_open(fixture.place.conf, &tiers, TEST_ERR));
    assert_int_equal(tiers_open(fixture.place.conf, &second, &err), ALX_ALREADY_EXISTS);
    tiers_close(&tiers);
    place_configure(&fixture.place, "alluxio.worker.tieredstore.levels=2",
                    "alluxio.worker.tieredstore.level0.dirs.path=%s/one",
                    "alluxio.worker.tieredstore.level0.dirs.quota=4MB", NULL);
    assert_int_equal(tiers_open(fixture.place.conf, &tiers, &err), ALX_INVALID_ARGUMENT);
    assert_non_null(strstr(err.message, "level1"));
    place_remove(&fixture.place);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_compact_entry_expands_unchanged),
        cmocka_unit_test(a_file_written_by_blocks_is_compacted_once_persisted),
        cmocka_unit_test(compact_files_are_evicted_in_their_order),
        cmocka_unit_test(committing_a_later_staged_block_waits_for_space),
        cmocka_unit_test(pages_are_absent_until_they_are_written),
        cmocka_unit_test(page_waiters_are_notified_once_of_success_or_error),
        cmocka_unit_test(another_version_of_a_file_never_mixes_with_the_old_one),
        cmocka_unit_test(reads_are_counted_for_the_longest_path),
        cmocka_unit_test(expected_hits_are_reported_per_dataset),
        cmocka_unit_test(a_file_has_the_innermost_policy_and_the_innermost_percent),
        cmocka_unit_test(a_flipped_byte_is_found_and_the_page_dropped),
        cmocka_unit_test(a_change_is_noticed_before_all_pages_are_checked),
        cmocka_unit_test(the_scrub_finds_flipped_bits_in_every_file),
        cmocka_unit_test(the_scrub_rechecks_verified_pages),
        cmocka_unit_test(the_presence_map_shows_pages_as_they_arrive),
        cmocka_unit_test(invalid_directories_give_a_one_line_error),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
