#include "support.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <sys/mount.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include "common/metrics/metrics.h"
#include "common/net/cache_handle.h"
#include "effort.h"
#include "worker/store/index.h"
#include "worker/store/store_internal.h"

#define BLOCK_BYTES (64u * MIB)
#define FILES 256u
#define SMALL_BYTES (64u << 10)

struct notes {
    _Atomic int added, removed;
};

struct fixture {
    struct place place;
    const struct clock *clock; /* NULL for the real clock */
    struct store *store;
    struct notes notes;
};

static void note_added(void *context, uint64_t block_id, const struct tier_dir *dir)
{
    (void)block_id;
    assert_non_null(dir);
    ((struct notes *)context)->added++;
}
static void note_removed(void *context, uint64_t block_id)
{
    (void)block_id;
    ((struct notes *)context)->removed++;
}

static void open_store(struct fixture *fixture)
{
    struct store_options options = {
        .conf = fixture->place.conf,
        .clock = fixture->clock != NULL ? fixture->clock : clock_real(),
        .observer = {note_added, note_removed, NULL, &fixture->notes},
    };

    assert_ok(store_open(&options, &fixture->store, TEST_ERR));
    assert_ok(store_set_pinned(fixture->store, NULL, 0, TEST_ERR));
}

static void set_quota(struct fixture *fixture, const char *quota)
{
    char quota_text[96];

    (void)snprintf(quota_text, sizeof(quota_text),
                   "alluxio.worker.tieredstore.level0.dirs.quota=%s", quota);
    place_configure(&fixture->place, "alluxio.worker.tieredstore.level0.dirs.path=%s/tier",
                    "alluxio.worker.tieredstore.level0.alias=SSD", quota_text, NULL);
}

static void setup(struct fixture *fixture, const char *quota)
{
    memset(fixture, 0, sizeof(*fixture));
    log_set_level(LOG_LEVEL_ERROR);
    place_make(&fixture->place);
    set_quota(fixture, quota);
    open_store(fixture);
}

/* Check that the block counter matches the blocks actually present. */
static void check_block_count(struct store *store)
{
    size_t cursor = 0, count = 0;
    struct file_entry *entry;

    store_lock(store);
    while ((entry = entry_next_locked(store, &cursor)) != NULL) {
        const struct cache_file *file = file_expand_locked(store, entry);

        for (uint32_t i = 0; i < block_count_locked(file); i++) {
            count += block_present_locked(file, i);
        }
    }
    assert_int_equal(store->block_count, count);
    store_unlock(store);
}

static void teardown(struct fixture *fixture)
{
    check_block_count(fixture->store);
    store_close(fixture->store);
    place_remove(&fixture->place);
}

static struct file_facts facts_of(uint64_t number, uint64_t length)
{
    return (struct file_facts){
        .file_id = id_file(number), .length_bytes = length, .block_size_bytes = BLOCK_BYTES};
}

static uint32_t page_length(struct cache_file *file, uint32_t page)
{
    struct cache_facts facts = cache_file_facts(file);

    return (uint32_t)piece_length(facts.length_bytes, facts.page_bytes, page);
}

/* Fill pages [first, first + count) of @file. Return false if there is no space. */
static bool fill(struct cache_file *file, uint32_t first, uint32_t count)
{
    uint8_t *data = malloc(MIB);
    struct page_claim claim;
    struct alx_error err = {0};
    uint64_t bytes = 0;
    bool done;

    assert_true(store_claim(file, PAGE_ABSENT, first, count, &claim));
    assert_int_equal(claim.count, count);
    for (uint32_t i = 0; i < count; i++) {
        bytes += page_length(file, first + i);
    }
    done = store_reserve(file, bytes, &err) == ALX_OK;
    for (uint32_t i = 0; done && i < count; i++) {
        uint32_t length = page_length(file, first + i);

        fill_pattern(data, length, cache_file_facts(file).file_id + first + i);
        assert_ok(store_write_page(&claim, first + i, data, length, TEST_ERR));
    }
    store_claim_end(&claim, NULL);
    free(data);
    return done;
}

static bool cache_whole(struct store *store, uint64_t number, uint64_t length)
{
    struct file_facts facts = facts_of(number, length);
    struct cache_file *file;
    bool done;

    assert_ok(store_obtain(store, &facts, &file, TEST_ERR));
    done = fill(file, 0, cache_file_facts(file).page_count);
    store_put(file);
    return done;
}

static void check_page(struct cache_file *file, uint32_t page)
{
    uint8_t *want = malloc(MIB), *got = malloc(MIB);
    uint32_t length = page_length(file, page);
    int fd;

    assert_ok(cache_file_fd(file, &fd, TEST_ERR));
    fill_pattern(want, length, cache_file_facts(file).file_id + page);
    assert_int_equal(pread(fd, got, length, (off_t)page * MIB), length);
    assert_memory_equal(want, got, length);
    free(want);
    free(got);
}

static uint64_t used(struct store *store)
{
    return store_tier_usage(store, 0).used_bytes;
}

static void name_of(struct cache_file *file, char out[PATH_MAX])
{
    char name[32];
    ssize_t length;
    int fd;

    assert_ok(cache_file_fd(file, &fd, TEST_ERR));
    (void)snprintf(name, sizeof(name), "/proc/self/fd/%d", fd);
    length = readlink(name, out, PATH_MAX - 1);
    assert_true(length > 0);
    out[length] = '\0';
}

static void path_of(struct fixture *fixture, uint64_t number, char *out)
{
    char folder[96];

    (void)snprintf(folder, sizeof(folder), "%s/tier", fixture->place.root);
    assert_true(find_cache_file(folder, number, "", out));
}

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

static void the_quota_is_never_exceeded(void **state)
{
    struct fixture fixture;
    struct alx_error err = {0};
    struct file_facts facts = facts_of(1, 5 * MIB);
    struct cache_file *file;

    (void)state;
    setup(&fixture, "4MB");
    assert_ok(store_obtain(fixture.store, &facts, &file, TEST_ERR));
    assert_ok(store_reserve(file, 4 * MIB, TEST_ERR));
    assert_int_equal(store_reserve(file, 1, &err), ALX_RESOURCE_EXHAUSTED);
    store_unreserve(file, MIB);
    assert_ok(store_reserve(file, MIB, TEST_ERR));
    store_unreserve(file, 4 * MIB);
    store_put(file);
    assert_int_equal(used(fixture.store), 0);
    teardown(&fixture);
}

static void a_failed_reservation_triggers_eviction(void **state)
{
    struct fixture fixture;

    (void)state;
    setup(&fixture, "8MB");
    for (uint64_t i = 1; i <= 8; i++) {
        assert_true(cache_whole(fixture.store, i, MIB));
    }
    /* The read path never evicts: the reservation fails now, and space is freed in the
     * background. */
    assert_false(cache_whole(fixture.store, 9, MIB));
    wait_until(used(fixture.store) <= 7 * MIB);
    assert_true(cache_whole(fixture.store, 9, MIB));
    assert_false(store_has_block(fixture.store, id_block(1, 0)));
    assert_true(store_has_block(fixture.store, id_block(8, 0)));
    assert_true(fixture.notes.removed >= 1);
    teardown(&fixture);
}

static void an_oversized_reservation_evicts_nothing(void **state)
{
    struct fixture fixture;
    struct staging_options options = {.id = id_file(9)};
    struct staging_file *staging = NULL;
    struct alx_error err = {0};

    (void)state;
    setup(&fixture, "4MB");
    assert_true(cache_whole(fixture.store, 1, MIB));
    assert_ok(staging_create(fixture.store, &options, &staging, TEST_ERR));
    assert_int_equal(staging_reserve(staging, 5 * MIB, 0, &err), ALX_RESOURCE_EXHAUSTED);
    store_run_once(fixture.store);
    assert_true(store_has_block(fixture.store, id_block(1, 0)));
    staging_abort(staging);
    teardown(&fixture);
}

static void pinned_and_used_files_stay(void **state)
{
    struct fixture fixture;
    int64_t pins[] = {(int64_t)id_file(1), (int64_t)id_file(2)};
    struct cache_file *reader;

    (void)state;
    setup(&fixture, "4MB");
    for (uint64_t i = 1; i <= 4; i++) {
        assert_true(cache_whole(fixture.store, i, MIB));
    }
    assert_ok(store_set_pinned(fixture.store, pins, 2, TEST_ERR));
    reader = store_get(fixture.store, id_file(3));
    assert_non_null(reader);
    assert_false(cache_whole(fixture.store, 5, 2 * MIB)); /* needs two evictions */
    store_run_once(fixture.store);
    assert_true(store_has_block(fixture.store, id_block(1, 0)));
    assert_true(store_has_block(fixture.store, id_block(2, 0)));
    assert_true(store_has_block(fixture.store, id_block(3, 0)));
    assert_false(store_has_block(fixture.store, id_block(4, 0)));
    store_put(reader);
    assert_ok(store_set_pinned(fixture.store, pins, 1, TEST_ERR));
    assert_false(cache_whole(fixture.store, 6, 4 * MIB));
    store_run_once(fixture.store);
    assert_true(store_has_block(fixture.store, id_block(1, 0)));
    assert_false(store_has_block(fixture.store, id_block(2, 0)));
    teardown(&fixture);
}

/* Read a file as a mount does. Return true on a hit. */
static bool read_file(struct store *store, uint64_t number)
{
    struct cache_file *file = store_get(store, id_file(number));
    bool hit = file != NULL && store_ready_bytes(file, 0, 1) > 0;

    store_put(file);
    if (!hit && !cache_whole(store, number, SMALL_BYTES)) {
        store_run_once(store); /* free space for the next file */
    }
    return hit;
}

/* Read each file once, in an order that depends on @epoch. Return the number of hits. */
static unsigned read_epoch(struct store *store, uint64_t epoch)
{
    uint64_t order[FILES];
    unsigned hits = 0;

    for (uint64_t i = 0; i < FILES; i++) {
        uint64_t other = hash_u64(epoch * FILES + i) % (i + 1);

        order[i] = order[other];
        order[other] = i + 1;
    }
    for (uint64_t i = 0; i < FILES; i++) {
        hits += read_file(store, order[i]);
    }
    return hits;
}

/* A large file is opened before any of it is fetched. */
static void opening_an_uncached_file_counts_as_a_miss(void **state)
{
    struct metric *hits = metric_counter("Worker.CacheHits", "");
    struct metric *misses = metric_counter("Worker.CacheMisses", "");
    int64_t hits_before = metric_value(hits), misses_before = metric_value(misses);
    struct file_facts facts = facts_of(1, 3 * MIB);
    struct fixture fixture;
    struct cache_file *file = NULL;

    (void)state;
    setup(&fixture, "64MB");
    assert_ok(store_obtain(fixture.store, &facts, &file, TEST_ERR));
    store_open_handle(file);
    assert_true(fill(file, 0, 3));
    assert_int_equal(metric_value(hits), hits_before);
    assert_int_equal(metric_value(misses), misses_before + 1);
    store_close_handle(file);
    store_put(file);
    teardown(&fixture);
}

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

static uint64_t next_absent(struct store *store, uint64_t number)
{
    while (store_has_block(store, id_block(number, 0))) {
        number++;
    }
    return number;
}

static struct cache_file *cache_transient(struct store *store, uint64_t number)
{
    struct file_facts facts = facts_of(number, SMALL_BYTES);
    struct cache_file *file = NULL;

    assert_ok(store_obtain(store, &facts, &file, TEST_ERR));
    assert_true(fill(file, 0, 1));
    assert_true(cache_file_facts(file).transient);
    return file;
}

/* Precondition: the policy does not evict cached dataset files for new reads. */
static void check_transient_files_stay_until_space_is_needed(struct fixture *fixture)
{
    struct store *store = fixture->store;
    uint64_t first = next_absent(store, 1), handle_number = next_absent(store, first + 1), number;
    int added = fixture->notes.added;
    struct cache_file *file = cache_transient(store, first), *handle_file, *used[FILES];
    struct file_facts facts;
    unsigned count = 0;
    struct stat status;
    int fd;

    assert_true(read_file(store, first)); /* concurrent readers share it */
    store_put(file);
    assert_true(read_file(store, first)); /* so do successive partial reads */
    assert_int_equal(fixture->notes.added, added);
    /* A mount of an older release keeps the file open. */
    handle_file = cache_transient(store, handle_number);
    store_open_handle(handle_file);
    assert_ok(cache_file_fd(handle_file, &fd, TEST_ERR));
    store_put(handle_file);
    /* Unused files are evicted first, then this one. */
    number = handle_number;
    while (!cache_file_facts(handle_file).detached) {
        number = next_absent(store, number + 1);
        assert_true(number <= FILES);
        facts = facts_of(number, SMALL_BYTES);
        assert_ok(store_obtain(store, &facts, &used[count], TEST_ERR));
        if (!fill(used[count++], 0, 1)) {
            store_run_once(store);
        }
    }
    assert_false(store_has_block(store, id_block(first, 0)));
    store_run_once(store);
    assert_int_equal(fstat(fd, &status), 0);
    assert_int_equal(status.st_nlink, 0); /* this signals the mount to close it */
    store_close_handle(handle_file);
    while (count > 0) {
        store_put(used[--count]);
    }
}

static void copy_from_elsewhere(struct store *store, uint64_t number)
{
    struct block_writer_options options = {.facts = facts_of(number, SMALL_BYTES),
                                           .reserve_bytes = SMALL_BYTES,
                                           .timeout_ms = DEADLINE_MS,
                                           .copy = true,
                                           .doubled = true};
    uint8_t data[SMALL_BYTES] = {0};
    struct block_writer *writer;

    assert_ok(block_writer_open(store, &options, &writer, TEST_ERR));
    assert_ok(block_writer_append(writer, data, sizeof(data), TEST_ERR));
    assert_ok(block_writer_commit(writer, NULL, TEST_ERR));
}

/* Precondition: the policy evicts nothing else for new reads. */
static void check_duplicate_is_evicted_for_a_unique_file(struct store *store)
{
    uint64_t copied = next_absent(store, 1), number = copied;
    struct cache_file *file, *copy = NULL;

    while (copy == NULL) { /* the block store's thread may evict it immediately */
        copy_from_elsewhere(store, copied);
        copy = store_get(store, id_file(copied)); /* a file in use is not evicted */
    }
    number = next_absent(store, copied + 1);
    assert_true(cache_whole(store, number, SMALL_BYTES));
    file = store_get(store, id_file(number));
    assert_false(cache_file_facts(file).transient);
    store_put(file);
    store_put(copy);
    while (store_has_block(store, id_block(copied, 0))) {
        store_run_once(store);
        number = next_absent(store, number + 1);
        assert_true(number <= FILES);
        assert_true(cache_whole(store, number, SMALL_BYTES));
    }
    store_run_once(store);
    store_put(cache_transient(store, next_absent(store, copied)));
    store_run_once(store);
}

static enum store_place admits_copy(struct store *store, uint64_t block_id)
{
    const struct store_admit_request request = {
        .block_id = block_id, .bytes = SMALL_BYTES, .elsewhere = true};

    return store_admits(store, &request);
}

static void caching_half_a_dataset_gives_a_hit_rate_of_half(void **state)
{
    struct fixture fixture;
    struct file_facts facts;
    struct cache_file *file;
    uint64_t number;

    (void)state;
    setup(&fixture, "8MB"); /* half of the dataset */
    for (uint64_t epoch = 0; epoch < 3; epoch++) {
        (void)read_epoch(fixture.store, epoch);
    }
    for (uint64_t epoch = 3; epoch < 6; epoch++) {
        assert_in_range(read_epoch(fixture.store, epoch), FILES * 43 / 100, FILES / 2);
    }
    store_run_once(fixture.store); /* free space for the next transient file */
    check_transient_files_stay_until_space_is_needed(&fixture);
    store_run_once(fixture.store);
    check_duplicate_is_evicted_for_a_unique_file(fixture.store);
    /* A block that another worker has is duplicated only if it is hot. */
    number = FILES + 1;
    for (int i = 0; i < 6; i++) {
        assert_int_equal(admits_copy(fixture.store, id_block(number, 0)), PLACE_NONE);
        assert_int_equal(admits_copy(fixture.store, id_block(number, 1)), PLACE_NONE);
    }
    assert_int_equal(admits_copy(fixture.store, id_block(number, 0)), PLACE_OWN);
    assert_true(cache_whole(fixture.store, number, SMALL_BYTES));
    assert_int_equal(admits_copy(fixture.store, id_block(number, 1)), PLACE_OWN);
    /* A loaded file is admitted, even if it is already present as a transient file. */
    for (int i = 0; i < 2; i++) {
        store_run_once(fixture.store);
        number = next_absent(fixture.store, 1);
        facts = facts_of(number, SMALL_BYTES);
        file = i == 0 ? cache_transient(fixture.store, number) : NULL;
        if (i == 0) {
            assert_true(store_want_block(fixture.store, id_block(number, 0)));
        } else {
            assert_ok(store_obtain(fixture.store, &facts, &file, TEST_ERR));
            store_want(file);
            assert_true(fill(file, 0, 1));
        }
        assert_false(cache_file_facts(file).transient);
        store_put(file);
    }
    teardown(&fixture);
}

/* Every worker keeps headroom, and the sum must stay small relative to a shared dataset. */
static void a_small_cache_keeps_little_headroom(void **state)
{
    struct tier_dir dir = {.quota_bytes = 20 * MIB};

    (void)state;
    dir_note_shortage(&dir, 12288);
    assert_in_range(dir.headroom_bytes, 16 * 12288, MIB / 2);
}

/* Even though the files already cached are read repeatedly. */
static void a_path_gets_its_part_of_the_cache(void **state)
{
    static const struct dataset_place places[] = {{"/", 1, "/ufs", "", 0, "", POLICY_AUTO},
                                                  {"/a", 1, "/ufs/a", "/a", 25, "", POLICY_AUTO}};
    struct fixture fixture;
    unsigned cached = 0;

    (void)state;
    setup(&fixture, "8MB"); /* 128 files */
    assert_ok(store_set_datasets(fixture.store, places, 2, TEST_ERR));
    for (uint64_t epoch = 0; epoch < 4; epoch++) {
        (void)read_epoch(fixture.store, epoch);
    }
    for (uint64_t i = 1; i <= 64; i++) {
        struct file_facts facts = facts_of(FILES + i, SMALL_BYTES);
        struct cache_file *file = NULL;

        facts.mount_id = 1;
        facts.ufs_path = "/ufs/a/f";
        assert_ok(store_obtain(fixture.store, &facts, &file, TEST_ERR));
        (void)fill(file, 0, 1);
        store_put(file);
        store_run_once(fixture.store);
    }
    for (uint64_t i = 1; i <= 64; i++) {
        cached += store_has_block(fixture.store, id_block(FILES + i, 0));
    }
    assert_in_range(cached, 24, 40);
    teardown(&fixture);
}

static void recalling_handles_preserves_the_eviction_order(void **state)
{
    struct sim_clock clock;
    struct fixture fixture;
    struct cache_file *handle_file[2];

    (void)state;
    setup(&fixture, "8MB");
    store_close(fixture.store);
    sim_clock_init(&clock, 0);
    fixture.clock = &clock.clock;
    open_store(&fixture);
    for (uint64_t i = 1; i <= 4; i++) {
        assert_true(cache_whole(fixture.store, i, 2 * MIB));
        if (i <= 2) {
            handle_file[i - 1] = store_get(fixture.store, id_file(i));
            store_open_handle(handle_file[i - 1]);
            store_put(handle_file[i - 1]);
        }
    }
    assert_false(cache_whole(fixture.store, 5, MIB));
    store_run_once(fixture.store);
    assert_int_equal(used(fixture.store), 8 * MIB); /* no warmer file is evicted */
    assert_true(departures_count(fixture.store->departures, id_file(1)) > 0);
    assert_true(departures_count(fixture.store->departures, id_file(2)) > 0);
    store_close_handle(handle_file[0]);
    store_run_once(fixture.store);
    assert_false(store_has_block(fixture.store, id_block(1, 0)));
    /* The other file is still being read. */
    sim_clock_advance_ms(&clock, 10000);
    wait_until(cache_whole(fixture.store, 5, 3 * MIB));
    assert_true(store_has_block(fixture.store, id_block(2, 0)));
    assert_false(store_has_block(fixture.store, id_block(3, 0)));
    store_close_handle(handle_file[1]);
    teardown(&fixture);
}

/* The reservation is refused, space is freed, and the retry takes it, all between two rounds of the
 * reaper. */
static void nothing_is_evicted_for_a_reservation_that_has_its_space(void **state)
{
    struct fixture fixture;

    (void)state;
    setup(&fixture, "8MB");
    for (uint64_t i = 1; i <= 4; i++) {
        assert_true(cache_whole(fixture.store, i, 2 * MIB));
    }
    store_lock(fixture.store);
    fixture.store->pins_known = false; /* the reaper evicts nothing for now */
    store_unlock(fixture.store);
    assert_false(cache_whole(fixture.store, 5, 3 * MIB));
    for (uint64_t i = 1; i <= 2; i++) {
        struct cache_file *file = store_get(fixture.store, id_file(i));

        store_detach(file, "test");
        store_put(file);
    }
    wait_until(used(fixture.store) == 4 * MIB);
    assert_true(cache_whole(fixture.store, 5, 3 * MIB));
    assert_ok(store_set_pinned(fixture.store, NULL, 0, TEST_ERR));
    store_run_once(fixture.store);
    assert_int_equal(used(fixture.store), 7 * MIB);
    teardown(&fixture);
}

static void an_evicted_file_with_a_handle_stays_readable_and_counted(void **state)
{
    struct fixture fixture;
    struct file_facts facts = facts_of(1, 3 * MIB);
    struct cache_file *handle_file, *file;
    uint8_t *want = malloc(MIB), *got = malloc(MIB);
    int fd;

    (void)state;
    setup(&fixture, "4MB");
    assert_true(cache_whole(fixture.store, 1, 3 * MIB));
    file = store_get(fixture.store, id_file(1));
    assert_ok(cache_file_fd(file, &fd, TEST_ERR));
    store_put(file);
    handle_file = store_open_complete_handle(fixture.store, &facts, &fd);
    assert_non_null(handle_file);
    fd = dup(fd); /* the client's descriptor */
    store_put(handle_file);
    assert_false(cache_whole(fixture.store, 2, 2 * MIB));
    wait_until(!cache_whole(fixture.store, 2, 2 * MIB) &&
               !store_has_block(fixture.store, id_block(1, 0)));
    assert_int_equal(used(fixture.store), 3 * MIB); /* the disk space is not freed yet */
    assert_false(cache_whole(fixture.store, 2, 2 * MIB));
    fill_pattern(want, MIB, id_file(1) + 2);
    assert_int_equal(pread(fd, got, MIB, 2 * MIB), MIB);
    assert_memory_equal(want, got, MIB);
    store_close_handle(handle_file);
    wait_until(used(fixture.store) == 0);
    assert_true(cache_whole(fixture.store, 2, 2 * MIB));
    (void)close(fd);
    free(want);
    free(got);
    teardown(&fixture);
}

/* The file is not known to be persisted, so no single block can be removed while it is open. */
static void a_file_with_a_handle_is_removed_only_as_a_whole(void **state)
{
    struct fixture fixture;
    struct file_facts facts = facts_of(1, 9 * MIB);
    struct cache_file *file, *handle_file;
    struct map all = {0};
    int fd;

    (void)state;
    facts.block_size_bytes = 4 * MIB;
    setup(&fixture, "64MB");
    assert_ok(store_obtain(fixture.store, &facts, &file, TEST_ERR));
    assert_true(fill(file, 0, 9));
    assert_ok(cache_file_fd(file, &fd, TEST_ERR));
    handle_file = store_open_complete_handle(fixture.store, &facts, &fd);
    assert_non_null(handle_file);
    store_put(handle_file);
    store_put(file);
    for (uint32_t i = 0; i < 3; i++) {
        assert_true(map_put(&all, id_block(1, i), &all));
    }
    assert_int_equal(store_remove_block(fixture.store, id_block(1, 1), NULL, TEST_ERR),
                     ALX_UNAVAILABLE);
    assert_true(store_has_block(fixture.store, id_block(1, 1)));
    assert_ok(store_remove_block(fixture.store, id_block(1, 1), &all, TEST_ERR));
    for (uint32_t i = 0; i < 3; i++) {
        assert_false(store_has_block(fixture.store, id_block(1, i)));
    }
    assert_int_equal(used(fixture.store), 9 * MIB); /* the disk space is not freed yet */
    store_close_handle(handle_file);
    wait_until(used(fixture.store) == 0);
    map_deinit(&all);
    teardown(&fixture);
}

static void cold_parts_of_a_large_file_are_punched(void **state)
{
    struct fixture fixture;
    struct file_facts facts = facts_of(1, 192 * MIB);
    struct cache_file *file;
    char path[PATH_MAX];
    struct stat before, after;

    (void)state;
    setup(&fixture, "132MB");
    assert_ok(store_obtain(fixture.store, &facts, &file, TEST_ERR));
    assert_true(fill(file, 0, 64));
    assert_true(fill(file, 64, 64));
    store_put(file);
    path_of(&fixture, 1, path);
    assert_int_equal(stat(path, &before), 0);
    file = store_get(fixture.store, id_file(1));
    assert_true(store_ready_bytes(file, 0, MIB) > 0); /* make the first block the warmer one */
    store_put(file);
    assert_false(cache_whole(fixture.store, 2, 32 * MIB));
    store_run_once(fixture.store);
    wait_until(used(fixture.store) == 64 * MIB);
    assert_true(store_has_block(fixture.store, id_block(1, 0)));
    assert_false(store_has_block(fixture.store, id_block(1, 1)));
    assert_int_equal(stat(path, &after), 0);
    assert_true(after.st_blocks <= before.st_blocks / 2 + 64);
    teardown(&fixture);
}

struct hammer {
    struct fixture *fixture;
    unsigned seed;
    _Atomic int *failures;
};

static void *hammer_thread(void *arg)
{
    struct hammer *hammer = arg;
    struct store *store = hammer->fixture->store;
    uint8_t *want = malloc(MIB), *got = malloc(MIB);

    for (unsigned i = 0; i < 100 + EFFORT(200); i++) {
        uint64_t number = 1 + (uint64_t)rand_r(&hammer->seed) % 24;
        struct file_facts facts = facts_of(number, MIB + number);
        struct cache_file *file;
        struct alx_error err = {0};
        struct page_claim claim;

        if (i % 50 == 49) {
            (void)!store_remove_block(store, id_block(number, 0), NULL, &err);
            continue;
        }
        if (store_obtain(store, &facts, &file, &err) != ALX_OK) {
            ++*hammer->failures;
            continue;
        }
        for (uint32_t page = 0; page < 2; page++) {
            uint32_t length = page_length(file, page);
            int fd;

            fill_pattern(want, length, number * 100 + page);
            if (store_claim(file, PAGE_ABSENT, page, 1, &claim)) {
                if (store_reserve(file, length, &err) == ALX_OK &&
                    store_write_page(&claim, page, want, length, &err) != ALX_OK) {
                    store_unreserve(file, length);
                    *hammer->failures += err.code != ALX_ABORTED;
                }
                store_claim_end(&claim, NULL);
            }
            if (store_page_state(file, page) == PAGE_READY && !cache_file_facts(file).detached &&
                cache_file_fd(file, &fd, &err) == ALX_OK) {
                bool right = pread(fd, got, length, (off_t)page * MIB) == (ssize_t)length &&
                             memcmp(want, got, length) == 0;

                *hammer->failures += !right && store_page_state(file, page) == PAGE_READY;
            }
        }
        if (used(store) > 16 * MIB) {
            ++*hammer->failures;
        }
        store_put(file);
    }
    free(want);
    free(got);
    return NULL;
}

struct scrubber {
    struct store *store;
    _Atomic bool stopping;
    unsigned damaged;
};

static void *scrubber_thread(void *arg)
{
    struct scrubber *scrubber = arg;
    struct scrub walk = {0};
    struct scrubbed found;

    while (!scrubber->stopping) {
        store_scrub(scrubber->store, &walk, &found);
        scrubber->damaged += found.damaged != NULL;
        store_put(found.damaged);
    }
    return NULL;
}

static void many_threads_never_see_wrong_bytes_or_more_than_the_quota(void **state)
{
    struct fixture fixture;
    pthread_t threads[6], scrubs;
    struct hammer hammers[6];
    struct scrubber scrubber = {0};
    _Atomic int failures = 0;

    (void)state;
    setup(&fixture, "16MB");
    for (unsigned i = 0; i < 6; i++) {
        hammers[i] = (struct hammer){&fixture, i + 1, &failures};
        assert_int_equal(pthread_create(&threads[i], NULL, hammer_thread, &hammers[i]), 0);
    }
    scrubber.store = fixture.store;
    assert_int_equal(pthread_create(&scrubs, NULL, scrubber_thread, &scrubber), 0);
    for (unsigned i = 0; i < 6; i++) {
        (void)pthread_join(threads[i], NULL);
    }
    scrubber.stopping = true;
    (void)pthread_join(scrubs, NULL);
    assert_int_equal(failures, 0);
    assert_int_equal(scrubber.damaged, 0); /* despite concurrent fills and evictions */
    store_free_all(fixture.store);
    wait_until(used(fixture.store) == 0);
    teardown(&fixture);
}

/* --- Restarts --- */

static void the_cache_is_warm_after_a_restart(void **state)
{
    struct fixture fixture;
    struct cache_file *file;
    struct page_claim claim;
    struct file_facts facts = facts_of(1, 2 * MIB + 9);
    char path[PATH_MAX];

    (void)state;
    setup(&fixture, "64MB");
    assert_true(cache_whole(fixture.store, 1, 2 * MIB + 9));
    path_of(&fixture, 1, path);
    (void)strcat(path, "9");
    int stray = open(path, O_CREAT | O_RDWR, 0644); /* not in the index */
    assert_true(stray >= 0);
    (void)close(stray);
    store_close(fixture.store);
    open_store(&fixture);
    assert_int_not_equal(access(path, F_OK), 0);
    assert_int_equal(used(fixture.store), 2 * MIB + 9);
    assert_true(store_has_block(fixture.store, id_block(1, 0)));
    file = store_get(fixture.store, id_file(1));
    assert_true(store_matches(file, &facts));
    assert_true(store_claim(file, PAGE_UNVERIFIED, 0, 3, &claim));
    assert_ok(store_verify(&claim, TEST_ERR));
    store_claim_end(&claim, NULL);
    wait_until(cache_file_facts(file).complete);
    check_page(file, 2);
    store_put(file);
    teardown(&fixture);
}

static void a_lower_quota_evicts_only_persisted_files(void **state)
{
    const struct record_identity persisted = {true, 1, 1000, 11};
    const int64_t unpersisted[] = {(int64_t)id_file(2), (int64_t)id_file(4), (int64_t)id_file(6)};
    struct fixture fixture;

    (void)state;
    setup(&fixture, "64MB");
    for (uint64_t number = 1; number <= 6; number++) {
        assert_true(cache_whole(fixture.store, number, 2 * MIB));
        if (number % 2 == 1) {
            struct cache_file *file = store_get(fixture.store, id_file(number));

            store_set_identity(file, &persisted);
            store_put(file);
        }
    }
    store_close(fixture.store);
    set_quota(&fixture, "4MB");
    open_store(&fixture);
    assert_ok(store_set_pinned(fixture.store, unpersisted, 3, TEST_ERR));
    store_run_once(fixture.store);
    for (uint64_t number = 1; number <= 6; number++) {
        assert_int_equal(store_has_block(fixture.store, id_block(number, 0)), number % 2 == 0);
    }
    assert_int_equal(used(fixture.store), 6 * MIB);
    assert_false(cache_whole(fixture.store, 7, MIB)); /* no space */
    /* The files are now persisted. */
    assert_ok(store_set_pinned(fixture.store, NULL, 0, TEST_ERR));
    store_set_persisted(fixture.store, unpersisted, 3);
    wait_until(cache_whole(fixture.store, 8, MIB));
    assert_true(used(fixture.store) <= 4 * MIB);
    teardown(&fixture);
}

/* Neither reads nor writes evict it. */
static void unpersisted_files_are_never_evicted(void **state)
{
    struct staging_options options = {.id = id_file(1), .reserve_bytes = 6 * MIB};
    struct staging_commit commit = {.facts = facts_of(1, 6 * MIB), .unpersisted = true};
    struct staging_file *staging;
    struct fixture fixture;
    struct alx_error err = {0};
    int64_t id;

    (void)state;
    setup(&fixture, "8MB");
    assert_ok(staging_create(fixture.store, &options, &staging, TEST_ERR));
    assert_int_equal(posix_fallocate(staging_fd(staging), 0, 6 * MIB), 0);
    assert_ok(staging_commit_file(staging, &commit, NULL, TEST_ERR));
    for (uint64_t number = 2; number < 10; number++) {
        wait_until(cache_whole(fixture.store, number, 2 * MIB)); /* these evict each other */
    }
    assert_false(cache_whole(fixture.store, 10, 4 * MIB));
    options =
        (struct staging_options){.id = id_file(11), .reserve_bytes = 4 * MIB, .timeout_ms = 200};
    assert_int_equal(staging_create(fixture.store, &options, &staging, &err),
                     ALX_RESOURCE_EXHAUSTED);
    assert_true(store_has_block(fixture.store, id_block(1, 0)));
    /* It also stays after a restart, until the master reports it as persisted. */
    store_close(fixture.store);
    open_store(&fixture);
    assert_false(cache_whole(fixture.store, 10, 4 * MIB));
    store_run_once(fixture.store);
    assert_true(store_has_block(fixture.store, id_block(1, 0)));
    id = (int64_t)id_file(1);
    store_set_persisted(fixture.store, &id, 1);
    wait_until(cache_whole(fixture.store, 10, 4 * MIB));
    assert_false(store_has_block(fixture.store, id_block(1, 0)));
    teardown(&fixture);
}

static void write_unpersisted(struct store *store, uint64_t number, uint64_t length)
{
    struct staging_options options = {.id = id_file(number), .reserve_bytes = length};
    struct staging_commit commit = {.facts = facts_of(number, length), .unpersisted = true};
    struct staging_file *staging;
    uint8_t *data = malloc(MIB);

    assert_ok(staging_create(store, &options, &staging, TEST_ERR));
    for (uint64_t at = 0; at < length; at += MIB) {
        size_t bytes = length - at < MIB ? length - at : MIB;

        fill_pattern(data, bytes, id_file(number) + at / MIB);
        assert_int_equal(pwrite(staging_fd(staging), data, bytes, (off_t)at), bytes);
    }
    assert_ok(staging_commit_file(staging, &commit, NULL, TEST_ERR));
    free(data);
}

static void set_policy(struct store *store, enum policy_kind kind)
{
    const struct dataset_place place = {"/", 1, "/ufs", "", 0, "/", kind};

    assert_ok(store_set_datasets(store, &place, 1, TEST_ERR));
}

/* The policy changes while the cache is full, and while a file is being read. */
static void no_policy_evicts_pinned_unpersisted_or_used_files(void **state)
{
    const int64_t pin = (int64_t)id_file(FILES + 1);
    struct cache_file *reader;
    struct fixture fixture;

    (void)state;
    setup(&fixture, "8MB");
    assert_true(cache_whole(fixture.store, FILES + 1, SMALL_BYTES));
    assert_ok(store_set_pinned(fixture.store, &pin, 1, TEST_ERR));
    write_unpersisted(fixture.store, FILES + 2, SMALL_BYTES);
    assert_true(cache_whole(fixture.store, FILES + 3, SMALL_BYTES));
    reader = store_get(fixture.store, id_file(FILES + 3));
    for (unsigned step = 0; step < 2 * POLICY_KINDS; step++) {
        set_policy(fixture.store, step < POLICY_KINDS ? step : 2 * POLICY_KINDS - 1 - step);
        (void)read_epoch(fixture.store, step);
        for (uint64_t i = 1; i <= 3; i++) {
            assert_true(store_has_block(fixture.store, id_block(FILES + i, 0)));
        }
        check_page(reader, 0);
        assert_in_range(used(fixture.store), 6 * MIB, 8 * MIB);
    }
    store_put(reader);
    teardown(&fixture);
}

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

static void change_quota(struct fixture *fixture, const char *quota)
{
    assert_ok(conf_set(fixture->place.conf, CONF_ALLUXIO_WORKER_TIEREDSTORE_LEVEL0_DIRS_QUOTA,
                       quota, CONF_SOURCE_RUNTIME, TEST_ERR));
    store_follow_quotas(fixture->store);
}

static void the_quota_can_change_at_runtime(void **state)
{
    static const char *const wrong[] = {"1000PB", "1MB,1MB", "much", "0"};
    struct fixture fixture;

    (void)state;
    setup(&fixture, "4MB");
    write_unpersisted(fixture.store, 1, 3 * MIB);
    change_quota(&fixture, "16MB");
    for (uint64_t i = 2; i < 12; i++) {
        assert_true(cache_whole(fixture.store, i, MIB));
    }
    for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
        change_quota(&fixture, wrong[i]);
        assert_int_equal(store_tier_usage(fixture.store, 0).capacity_bytes, 16 * MIB);
    }
    change_quota(&fixture, "8MB");
    wait_until(used(fixture.store) <= 8 * MIB);
    assert_true(store_has_block(fixture.store, id_block(11, 0)));
    change_quota(&fixture, "1MB");
    wait_until(used(fixture.store) == 3 * MIB);
    store_run_once(fixture.store);
    assert_true(store_has_block(fixture.store, id_block(1, 0)));
    assert_int_equal(store_tier_usage(fixture.store, 0).capacity_bytes, MIB);
    teardown(&fixture);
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

/* Scrub the whole cache. Return how often corruption was found. Corrupt files must have no other
 * user. */
static unsigned scrub(struct store *store)
{
    struct scrub walk = {.from = 0.6};
    struct scrubbed found;
    unsigned damaged = 0;

    for (unsigned rounds = 0; rounds < 2; rounds += found.round) { /* the first round is partial */
        store_scrub(store, &walk, &found);
        damaged += found.damaged != NULL;
        store_put(found.damaged);
    }
    return damaged;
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

static void a_directory_in_the_place_of_a_cache_file_is_removed(void **state)
{
    struct fixture fixture;

    (void)state;
    setup(&fixture, "128MB");
    for (uint64_t number = 1; number <= 64; number++) {
        assert_true(cache_whole(fixture.store, number, MIB));
    }
    store_close(fixture.store);
    open_store(&fixture);
    for (uint64_t number = 1; number <= 64; number++) {
        struct cache_file *file = store_get(fixture.store, id_file(number));
        struct page_claim claim;
        struct alx_error err = {0};
        char path[PATH_MAX];

        assert_true(store_claim(file, PAGE_UNVERIFIED, 0, 1, &claim));
        path_of(&fixture, number, path);
        assert_int_equal(unlink(path), 0);
        assert_int_equal(mkdir(path, 0755), 0);
        assert_int_equal(store_verify(&claim, &err), ALX_ABORTED);
        store_claim_end(&claim, &err);
        store_put(file);
        assert_true(cache_whole(fixture.store, number, MIB));
    }
    teardown(&fixture);
}

/* Simulate a crash by copying the directory while in use. The index may then list less or more than
 * the disk has. */
static void an_index_that_lags_costs_pages_never_correctness(void **state)
{
    struct fixture fixture;
    char path[PATH_MAX], lost[PATH_MAX], command[512];

    (void)state;
    setup(&fixture, "64MB");
    assert_true(cache_whole(fixture.store, 1, 2 * MIB));
    assert_true(cache_whole(fixture.store, 2, 2 * MIB));
    store_run_once(fixture.store);                       /* flush these two to the index */
    assert_true(cache_whole(fixture.store, 3, 2 * MIB)); /* this one may be missing from it */
    (void)snprintf(command, sizeof(command), "cp -a --sparse=always %s/tier %s/crashed",
                   fixture.place.root, fixture.place.root);
    assert_int_equal(system(command), 0);
    store_close(fixture.store);
    place_configure(&fixture.place, "alluxio.worker.tieredstore.level0.dirs.path=%s/crashed",
                    "alluxio.worker.tieredstore.level0.dirs.quota=64MB", NULL);
    /* One file shrank, one is gone. */
    (void)snprintf(command, sizeof(command), "%s/crashed", fixture.place.root);
    assert_true(find_cache_file(command, 1, "", path));
    assert_true(find_cache_file(command, 2, "", lost));
    assert_int_equal(truncate(path, MIB), 0);
    assert_int_equal(unlink(lost), 0);
    open_store(&fixture);
    assert_false(store_has_block(fixture.store, id_block(2, 0)));
    struct cache_file *file = store_get(fixture.store, id_file(1));
    assert_non_null(file);
    struct page_claim claim;
    if (store_claim(file, PAGE_UNVERIFIED, 0, 2, &claim)) {
        assert_ok(store_verify(&claim, TEST_ERR));
        store_claim_end(&claim, NULL);
    }
    wait_until(store_page_state(file, 0) == PAGE_READY && store_page_state(file, 1) == PAGE_ABSENT);
    check_page(file, 0);
    store_put(file);
    teardown(&fixture);
}

static void verify_checksums(struct fixture *fixture, uint64_t number)
{
    struct cache_file *file = store_get(fixture->store, id_file(number));
    uint32_t count = cache_file_facts(file).page_count;
    struct page_claim claim;

    for (uint32_t page = 0; page < count; page++) {
        if (store_claim(file, PAGE_UNVERIFIED, page, 1, &claim)) {
            assert_ok(store_verify(&claim, TEST_ERR));
            store_claim_end(&claim, NULL);
        }
    }
    wait_until(cache_file_facts(file).complete);
    store_put(file);
}

static void a_corrupt_index_is_repaired(void **state)
{
    struct fixture fixture;
    char path[PATH_MAX];
    DIR *dir;

    (void)state;
    setup(&fixture, "64MB");
    log_set_level(LOG_LEVEL_OFF);
    assert_true(cache_whole(fixture.store, 1, MIB));
    store_close(fixture.store);
    (void)snprintf(path, sizeof(path), "%s/tier/alluxioworker/.index", fixture.place.root);
    dir = opendir(path);
    assert_non_null(dir);
    for (struct dirent *entry = readdir(dir); entry != NULL; entry = readdir(dir)) {
        if (strncmp(entry->d_name, "MANIFEST", 8) == 0) {
            int fd = openat(dirfd(dir), entry->d_name, O_WRONLY | O_TRUNC);

            assert_true(fd >= 0);
            assert_int_equal(write(fd, "garbage in here", 15), 15);
            (void)close(fd);
        }
    }
    (void)closedir(dir);
    open_store(&fixture);
    verify_checksums(&fixture, 1);
    assert_true(cache_whole(fixture.store, 2, MIB));
    teardown(&fixture);
}

static void unpersisted_files_survive_the_loss_of_the_index(void **state)
{
    const struct record_identity persisted = {.known = true, .mount_id = 1, .mtime_ms = 1};
    struct fixture fixture;
    struct cache_file *file;
    struct stat status;
    char folder[96], path[PATH_MAX];

    (void)state;
    setup(&fixture, "64MB");
    log_set_level(LOG_LEVEL_OFF);
    write_unpersisted(fixture.store, 1, 2 * MIB);
    assert_true(cache_whole(fixture.store, 2, MIB));
    file = store_get(fixture.store, id_file(2));
    store_set_identity(file, &persisted);
    store_put(file);
    store_close(fixture.store);
    (void)snprintf(path, sizeof(path), "%s/tier/alluxioworker/.index", fixture.place.root);
    assert_ok(tier_remove_tree(path, TEST_ERR));
    open_store(&fixture);
    assert_int_equal(store_file_count(fixture.store), 0);
    (void)snprintf(folder, sizeof(folder), "%s/tier", fixture.place.root);
    assert_true(find_cache_file(folder, 1, ".", path));
    assert_int_equal(stat(path, &status), 0);
    assert_int_equal(status.st_size, 2 * MIB);
    assert_false(find_cache_file(folder, 2, "", path));
    assert_false(find_cache_file(folder, 2, ".", path));
    teardown(&fixture);
}

static void join_cluster(struct store *store, const char *id, int64_t namespace_ms,
                         uint64_t last_version)
{
    const struct store_cluster cluster = {id, namespace_ms, last_version};

    assert_ok(store_join(store, &cluster, TEST_ERR));
}

static void another_namespace_gets_nothing_and_deletes_nothing(void **state)
{
    const struct record_identity persisted = {.known = true, .mount_id = 1, .mtime_ms = 1};
    struct fixture fixture;
    struct cache_file *file;
    uint64_t before;

    (void)state;
    setup(&fixture, "64MB");
    log_set_level(LOG_LEVEL_OFF);
    join_cluster(fixture.store, "one", 1000, 0);
    write_unpersisted(fixture.store, 1, 2 * MIB);
    assert_true(cache_whole(fixture.store, 2, MIB));
    file = store_get(fixture.store, id_file(2));
    store_set_identity(file, &persisted);
    store_put(file);
    store_close(fixture.store);
    open_store(&fixture);
    before = store_last_version(fixture.store);
    write_unpersisted(fixture.store, 3, MIB); /* already in the new namespace */
    join_cluster(fixture.store, "two", 2000, before);
    assert_false(store_has_block(fixture.store, id_block(1, 0)));
    assert_false(store_has_block(fixture.store, id_block(2, 0)));
    assert_true(store_has_block(fixture.store, id_block(3, 0)));
    write_unpersisted(fixture.store, 1, MIB); /* the file id is reused */
    store_close(fixture.store);

    /* Recover the old namespace's files as the log message advises. */
    place_configure(&fixture.place, "alluxio.worker.tieredstore.level0.dirs.path=%s/tier",
                    "alluxio.worker.tieredstore.level0.dirs.quota=64MB",
                    "alluxio.worker.data.folder=alluxioworker.1000", NULL);
    open_store(&fixture);
    join_cluster(fixture.store, "one", 1000, store_last_version(fixture.store));
    assert_int_equal(store_file_count(fixture.store), 1);
    assert_int_equal(used(fixture.store), 2 * MIB);
    verify_checksums(&fixture, 1);
    teardown(&fixture);
}

/* File 1 predates the restore and is set aside when removed. File 2 is newer and is deleted. */
static void files_unknown_to_a_restored_master_are_set_aside(void **state)
{
    struct fixture fixture;
    char folder[96], path[PATH_MAX];

    (void)state;
    setup(&fixture, "64MB");
    log_set_level(LOG_LEVEL_OFF);
    join_cluster(fixture.store, "one", 1000, 0);
    write_unpersisted(fixture.store, 1, MIB);
    join_cluster(fixture.store, "restored", 1000, store_last_version(fixture.store));
    write_unpersisted(fixture.store, 2, MIB);
    for (uint64_t number = 1; number <= 2; number++) {
        assert_true(store_has_block(fixture.store, id_block(number, 0)));
        assert_ok(store_remove_block(fixture.store, id_block(number, 0), NULL, TEST_ERR));
    }
    store_run_once(fixture.store);
    (void)snprintf(folder, sizeof(folder), "%s/tier", fixture.place.root);
    assert_true(find_cache_file(folder, 1, ".", path));
    assert_false(find_cache_file(folder, 2, ".", path));
    teardown(&fixture);
}

/* The files were never reported as persisted. */
static void dropped_unpersisted_files_are_set_aside(void **state)
{
    struct file_facts other = facts_of(1, MIB);
    struct fixture fixture;
    struct cache_file *file;
    char folder[96], path[PATH_MAX];
    int fd;

    (void)state;
    setup(&fixture, "64MB");
    log_set_level(LOG_LEVEL_OFF);
    write_unpersisted(fixture.store, 1, 2 * MIB);
    write_unpersisted(fixture.store, 2, MIB);
    assert_ok(store_obtain(fixture.store, &other, &file, TEST_ERR));
    store_put(file);
    assert_ok(store_remove_block(fixture.store, id_block(2, 0), NULL,
                                 TEST_ERR)); /* as on the master's command */
    store_run_once(fixture.store);
    (void)snprintf(folder, sizeof(folder), "%s/tier", fixture.place.root);
    assert_false(find_cache_file(folder, 1, "", path));
    assert_true(find_cache_file(folder, 1, ".", path));
    assert_false(find_cache_file(folder, 2, "", path));
    assert_false(find_cache_file(folder, 2, ".", path));
    write_unpersisted(fixture.store, 5, MIB);
    path_of(&fixture, 5, path);
    store_close(fixture.store);
    fd = open(path, O_RDWR | O_CLOEXEC);
    assert_int_equal(pwrite(fd, "!", 1, 77), 1);
    (void)close(fd);
    open_store(&fixture);
    assert_int_equal(scrub(fixture.store), 1);
    store_run_once(fixture.store);
    assert_true(find_cache_file(folder, 5, ".", path));
    write_unpersisted(fixture.store, 3, MIB);
    assert_true(cache_whole(fixture.store, 4, MIB));
    assert_int_equal(store_free_all(fixture.store), 1); /* as on a user's command */
    assert_true(store_has_block(fixture.store, id_block(3, 0)));
    assert_false(store_has_block(fixture.store, id_block(4, 0)));
    teardown(&fixture);
}

static bool is_marked_only_copy(const char *path)
{
    struct stat status;

    assert_int_equal(stat(path, &status), 0);
    return (status.st_mode & S_ISVTX) != 0;
}

/* Otherwise the file would be set aside if the index were lost. */
static void persisting_clears_the_only_copy_mark(void **state)
{
    const int64_t ids[] = {(int64_t)id_file(1), (int64_t)id_file(2)};
    char paths[2][PATH_MAX], other[PATH_MAX + 8];
    struct fixture fixture;

    (void)state;
    setup(&fixture, "64MB");
    for (unsigned i = 0; i < 2; i++) {
        write_unpersisted(fixture.store, i + 1, MIB);
        path_of(&fixture, i + 1, paths[i]);
        assert_true(is_marked_only_copy(paths[i]));
    }
    (void)snprintf(other, sizeof(other), "%s.newer", paths[1]);
    assert_int_equal(link(paths[1], other), 0); /* as after an append */
    store_set_persisted(fixture.store, ids, 2);
    assert_false(is_marked_only_copy(paths[0]));
    assert_true(is_marked_only_copy(other));
    teardown(&fixture);
}

/* Corrupt the middle of the index's largest table. The other tables hold later changes. */
static void corrupt_index(struct fixture *fixture)
{
    char path[PATH_MAX], name[NAME_MAX + 1];
    off_t length = 0;
    DIR *dir;
    int fd;

    (void)snprintf(path, sizeof(path), "%s/tier/alluxioworker/.index", fixture->place.root);
    dir = opendir(path);
    assert_non_null(dir);
    for (struct dirent *entry = readdir(dir); entry != NULL; entry = readdir(dir)) {
        struct stat status;

        if (strstr(entry->d_name, ".sst") != NULL &&
            fstatat(dirfd(dir), entry->d_name, &status, 0) == 0 && status.st_size > length) {
            length = status.st_size;
            (void)snprintf(name, sizeof(name), "%s", entry->d_name);
        }
    }
    assert_true(length > 0);
    fd = openat(dirfd(dir), name, O_WRONLY | O_CLOEXEC);
    assert_true(fd >= 0);
    assert_int_equal(pwrite(fd, "garbage in here", 15, length / 2), 15);
    (void)close(fd);
    (void)closedir(dir);
}

static void a_bad_index_block_loses_only_its_own_records(void **state)
{
    struct fixture fixture;
    char folder[96], path[PATH_MAX];
    size_t kept;

    (void)state;
    setup(&fixture, "64MB");
    log_set_level(LOG_LEVEL_OFF);
    for (uint64_t i = 1; i <= 500; i++) {
        write_unpersisted(fixture.store, i, 10);
    }
    for (int i = 0; i < 2; i++) { /* the log becomes a table at the next start */
        store_close(fixture.store);
        open_store(&fixture);
    }
    store_close(fixture.store);
    corrupt_index(&fixture);
    open_store(&fixture);
    kept = store_file_count(fixture.store);
    assert_in_range(kept, 300, 499);
    assert_true(store_has_block(fixture.store, id_block(1, 0)));
    assert_true(store_has_block(fixture.store, id_block(500, 0)));
    (void)snprintf(folder, sizeof(folder), "%s/tier", fixture.place.root);
    for (uint64_t i = 1; i <= 500; i++) { /* each may be the only copy */
        assert_true(find_cache_file(
            folder, i, store_has_block(fixture.store, id_block(i, 0)) ? "" : ".", path));
    }
    store_close(fixture.store);
    open_store(&fixture);
    assert_int_equal(store_file_count(fixture.store), kept);
    teardown(&fixture);
}

/* --- Writing --- */

static void a_staging_file_becomes_the_cache_file(void **state)
{
    struct fixture fixture;
    struct staging_options options = {.id = id_file(5), .reserve_bytes = MIB};
    struct staging_commit commit = {
        .facts = facts_of(5, 3 * MIB + 1), .sync = true, .unpersisted = true};
    struct staging_file *staging, *other;
    struct cache_file *file;
    struct alx_error err = {0};
    int64_t ids[2];
    uint8_t *data = malloc(MIB);

    (void)state;
    setup(&fixture, "4MB");
    assert_ok(staging_create(fixture.store, &options, &staging, TEST_ERR));
    assert_int_equal(staging_create(fixture.store, &options, &other, &err), ALX_ALREADY_EXISTS);
    assert_ok(staging_reserve(staging, 2 * MIB, 0, TEST_ERR));
    assert_int_equal(staging_reserve(staging, 2 * MIB, 0, &err), ALX_RESOURCE_EXHAUSTED);
    assert_ok(staging_reserve(staging, MIB, 0, TEST_ERR));
    for (uint32_t page = 0; page < 4; page++) { /* pages can be written in any order */
        uint32_t at = 3 - page;
        size_t length = at == 3 ? 1 : MIB;

        fill_pattern(data, length, id_file(5) + at);
        assert_int_equal(pwrite(staging_fd(staging), data, length, (off_t)at * MIB), length);
    }
    assert_ok(staging_commit_file(staging, &commit, &file, TEST_ERR));
    assert_true(cache_file_facts(file).complete);
    assert_int_equal(used(fixture.store), 3 * MIB + 1);
    for (uint32_t page = 0; page < 4; page++) {
        check_page(file, page);
    }
    store_put(file);
    /* This is the only copy, so it stays even when space is needed. */
    assert_false(cache_whole(fixture.store, 6, 2 * MIB));
    store_run_once(fixture.store);
    assert_true(store_has_block(fixture.store, id_block(5, 0)));
    assert_int_equal(store_list_unpersisted(fixture.store, ids, 2), 1);
    assert_int_equal(ids[0], id_file(5));
    store_set_persisted(fixture.store, ids, 1);
    assert_int_equal(store_list_unpersisted(fixture.store, ids, 2), 0);
    assert_false(cache_whole(fixture.store, 6, 2 * MIB));
    wait_until(cache_whole(fixture.store, 6, 2 * MIB));
    free(data);
    teardown(&fixture);
}

/* Commit a file as a mount does, while applications still have its inode open for reading and
 * writing. */
static struct cache_file *commit_open(struct store *store, uint64_t number, uint64_t length,
                                      int *out_fd)
{
    struct staging_options options = {.id = id_file(number)};
    struct staging_commit commit = {.facts = facts_of(number, length), .withhold = true};
    struct staging_file *staging;
    struct cache_file *file;

    assert_ok(staging_create(store, &options, &staging, TEST_ERR));
    assert_ok(staging_reserve(staging, length, 0, TEST_ERR));
    *out_fd = dup(staging_fd(staging));
    assert_int_equal(posix_fallocate(*out_fd, 0, (off_t)length), 0);
    assert_int_equal(pwrite(*out_fd, "first", 5, 0), 5);
    assert_ok(staging_commit_file(staging, &commit, &file, TEST_ERR));
    return file;
}

static void a_file_open_for_writing_is_never_punched(void **state)
{
    struct fixture fixture;
    struct stat before, after;
    char got[6] = {0};
    int fd;

    (void)state;
    setup(&fixture, "66MB");
    store_put(commit_open(fixture.store, 5, 65 * MIB, &fd));
    assert_int_equal(fstat(fd, &before), 0);
    wait_until(cache_whole(fixture.store, 6, 2 * MIB));
    assert_int_equal(fstat(fd, &after), 0);
    assert_int_equal(after.st_blocks, before.st_blocks);
    /* A new mtime would look like a write. */
    assert_int_equal(after.st_mtim.tv_nsec, before.st_mtim.tv_nsec);
    assert_int_equal(pread(fd, got, 5, 0), 5);
    assert_string_equal(got, "first");
    assert_false(store_has_block(fixture.store, id_block(5, 0))); /* evicted as a whole */
    assert_false(store_has_block(fixture.store, id_block(5, 1)));
    (void)close(fd);
    store_free_all(fixture.store);
    wait_until(used(fixture.store) == 0);
    store_put(commit_open(fixture.store, 7, 65 * MIB, &fd));
    (void)close(fd);
    wait_until(cache_whole(fixture.store, 8, 2 * MIB));
    assert_true(store_has_block(fixture.store, id_block(7, 0)) ||
                store_has_block(fixture.store, id_block(7, 1)));
    teardown(&fixture);
}

/* The block store finds that its copy differs from what was committed, and refetches the data into
 * a different file. */
static void writes_after_a_commit_are_never_overwritten(void **state)
{
    struct fixture fixture;
    struct cache_file *file;
    struct page_claim claim;
    struct alx_error err;
    uint8_t *data = calloc(1, MIB);
    const struct timespec times[2] = {{.tv_sec = 1}, {.tv_sec = 1}};
    char got[6] = {0};
    int fd, cache_fd;

    (void)state;
    setup(&fixture, "4MB");
    file = commit_open(fixture.store, 5, MIB, &fd);
    assert_int_equal(pwrite(fd, "later", 5, 0), 5);
    assert_int_equal(futimens(fd, times), 0); /* the clock may not have ticked yet */
    assert_ok(cache_file_fd(file, &cache_fd, TEST_ERR));
    assert_true(store_claim(file, PAGE_UNVERIFIED, 0, 1, &claim));
    assert_ok(store_verify(&claim, TEST_ERR));
    store_claim_end(&claim, NULL);
    wait_until(store_claim(file, PAGE_ABSENT, 0, 1, &claim));
    assert_ok(store_reserve(file, MIB, TEST_ERR));
    assert_int_equal(store_write_page(&claim, 0, data, MIB, &err), ALX_ABORTED);
    store_unreserve(file, MIB);
    store_claim_end(&claim, &err);
    store_put(file);
    assert_int_equal(pread(fd, got, 5, 0), 5);
    assert_string_equal(got, "later");
    assert_true(cache_whole(fixture.store, 5, MIB));
    (void)close(fd);
    free(data);
    teardown(&fixture);
}

/* The mount commits the length it sees, and the application writes more before the worker
 * checks. */
static void a_file_can_be_committed_while_being_written(void **state)
{
    struct fixture fixture;
    struct staging_options options = {.id = id_file(5), .reserve_bytes = 20};
    struct staging_commit commit = {.facts = facts_of(5, 5), .unpersisted = true, .withhold = true};
    struct staging_file *staging;
    struct cache_file *file;
    struct stat status;
    char got[16] = {0};
    int fd, cache_fd;

    (void)state;
    setup(&fixture, "4MB");
    assert_ok(staging_create(fixture.store, &options, &staging, TEST_ERR));
    fd = dup(staging_fd(staging));
    assert_int_equal(pwrite(fd, "first later", 11, 0), 11);
    assert_ok(staging_commit_file(staging, &commit, &file, TEST_ERR));
    assert_true(cache_file_facts(file).complete);
    assert_int_equal(cache_file_facts(file).length_bytes, 5);
    assert_int_equal(used(fixture.store), 5);
    assert_ok(cache_file_fd(file, &cache_fd, TEST_ERR));
    assert_int_equal(pread(fd, got, sizeof(got), 0), 11); /* the application keeps what it wrote */
    assert_string_equal(got, "first later");
    (void)close(fd);
    assert_ok(cache_file_fd(file, &cache_fd, TEST_ERR));
    assert_int_equal(fstat(cache_fd, &status), 0);
    assert_int_equal(status.st_size, 5);
    store_put(file);
    teardown(&fixture);
}

/* A sparse 1 GiB file fits into a cache of a few MiB. It is evicted as a whole, because its pages
 * do not reflect its disk usage. */
static void holes_take_no_space(void **state)
{
    struct fixture fixture;
    struct staging_options options = {.id = id_file(5)};
    struct staging_commit commit = {.facts = facts_of(5, 1024ull * MIB)};
    const int64_t id = (int64_t)id_file(5);
    struct staging_file *staging;
    struct cache_file *file;
    struct page_claim claim;
    uint8_t *data = malloc(MIB);
    uint32_t page;

    (void)state;
    setup(&fixture, "4MB");
    assert_ok(staging_create(fixture.store, &options, &staging, TEST_ERR));
    assert_ok(staging_reserve(staging, MIB, 0, TEST_ERR));
    fill_pattern(data, MIB, id_file(5) + 700);
    assert_int_equal(pwrite(staging_fd(staging), data, MIB, (off_t)700 * MIB), MIB);
    assert_int_equal(ftruncate(staging_fd(staging), (off_t)1024 * MIB), 0);
    assert_ok(staging_commit_file(staging, &commit, &file, TEST_ERR));
    assert_true(cache_file_facts(file).complete);
    assert_in_range(used(fixture.store), MIB, MIB + 65536);
    store_put(file);
    store_close(fixture.store);
    open_store(&fixture);
    assert_in_range(used(fixture.store), MIB, MIB + 65536);
    file = store_get(fixture.store, id_file(5));
    while ((page = store_first_not_ready(file, 0, 1024)) < 1024) {
        if (store_claim(file, PAGE_UNVERIFIED, page, 1024, &claim)) {
            assert_ok(store_verify(&claim, TEST_ERR));
            store_claim_end(&claim, NULL);
        }
    }
    assert_true(cache_file_facts(file).complete);
    check_page(file, 700);
    store_put(file);
    store_set_persisted(fixture.store, &id, 1);
    assert_false(cache_whole(fixture.store, 6, 4 * MIB));
    wait_until(cache_whole(fixture.store, 6, 4 * MIB));
    assert_int_equal(used(fixture.store), 4 * MIB);
    free(data);
    teardown(&fixture);
}

/* Append as a client does: write the new bytes after a hole in a staging file. Return NULL if the
 * block store refuses to continue the old file. */
static struct staging_file *append_to(struct store *store, uint64_t number, uint64_t old_length,
                                      uint64_t next_number, uint64_t next_length)
{
    struct staging_options options = {.id = id_file(next_number)};
    struct file_facts old = facts_of(number, old_length);
    struct staging_file *staging;
    struct alx_error err;
    uint8_t *data = malloc(MIB);
    bool fits;

    assert_ok(staging_create(store, &options, &staging, TEST_ERR));
    assert_ok(staging_reserve(staging, next_length - old_length, 0, TEST_ERR));
    for (uint64_t at = old_length; at < next_length; at++) {
        data[at - old_length] = (uint8_t)at;
    }
    assert_int_equal(pwrite(staging_fd(staging), data, next_length - old_length, (off_t)old_length),
                     next_length - old_length);
    free(data);
    fits = staging_continue(staging, &old, &err) == ALX_OK;
    if (!fits) {
        assert_int_equal(err.code, ALX_FAILED_PRECONDITION);
        staging_abort(staging);
    }
    return fits ? staging : NULL;
}

static struct cache_file *commit_as(struct staging_file *staging, uint64_t number, uint64_t length)
{
    struct staging_commit commit = {.facts = facts_of(number, length)};
    struct cache_file *file;

    assert_ok(staging_commit_file(staging, &commit, &file, TEST_ERR));
    return file;
}

static void check_appended(struct cache_file *file, uint64_t from, uint64_t length)
{
    uint8_t *data = malloc(2 * MIB);
    struct stat status;
    int fd;

    assert_ok(cache_file_fd(file, &fd, TEST_ERR));
    assert_int_equal(fstat(fd, &status), 0);
    assert_int_equal(status.st_size, length);
    assert_int_equal(pread(fd, data, 2 * MIB, (off_t)from), length - from);
    for (uint64_t at = from; at < length; at++) {
        assert_int_equal(data[at - from], (uint8_t)at);
    }
    free(data);
}

/* Remove a block. Retry while the block store's own thread is using the file. */
static void remove_block(struct store *store, uint64_t block_id)
{
    struct alx_error err = {0};

    while (store_remove_block(store, block_id, NULL, &err) != ALX_OK) {
        assert_int_equal(err.code, ALX_UNAVAILABLE);
        alx_error_clear(&err);
        (void)usleep(1000);
    }
}

static void an_append_does_not_copy_existing_data(void **state)
{
    const uint64_t old = 40 * MIB + 100, next = old + 7, last = next + MIB;
    struct fixture fixture;
    struct staging_file *staging;
    struct cache_file *file;

    (void)state;
    setup(&fixture, "64MB"); /* too small for two copies */
    assert_true(cache_whole(fixture.store, 1, old));
    staging = append_to(fixture.store, 1, old, 2, next);
    assert_non_null(staging);
    assert_null(append_to(fixture.store, 1, old, 3, old + 9)); /* a concurrent appender */
    file = commit_as(staging, 2, next);
    assert_int_equal(used(fixture.store), next);
    check_page(file, 3);
    check_appended(file, old, next);
    store_put(file);
    /* it would overwrite the first append */
    assert_null(append_to(fixture.store, 1, old, 3, old + 9));
    file = commit_as(append_to(fixture.store, 2, next, 4, last), 4, last);
    check_appended(file, old, last);
    store_put(file);
    assert_int_equal(used(fixture.store), last);
    for (uint32_t block = 0; block < 1; block++) { /* as on the master's command */
        remove_block(fixture.store, id_block(1, block));
        remove_block(fixture.store, id_block(2, block));
    }
    store_run_once(fixture.store);
    assert_int_equal(used(fixture.store), last);
    store_close(fixture.store);
    open_store(&fixture);
    assert_in_range(used(fixture.store), last, last + 8192);
    verify_checksums(&fixture, 4);
    remove_block(fixture.store, id_block(4, 0));
    store_run_once(fixture.store);
    assert_int_equal(used(fixture.store), 0);
    teardown(&fixture);
}

static void existing_files_keep_their_page_size(void **state)
{
    const uint64_t old = 2 * MIB + 100, next = old + 7;
    struct fixture fixture;
    struct cache_file *file;
    int fd;

    (void)state;
    setup(&fixture, "64MB");
    write_unpersisted(fixture.store, 1, 3 * MIB);
    assert_true(cache_whole(fixture.store, 2, old));
    store_close(fixture.store);
    place_configure(&fixture.place, "alluxio.worker.tieredstore.level0.dirs.path=%s/tier",
                    "alluxio.worker.tieredstore.level0.dirs.quota=64MB",
                    "alluxio.worker.page.store.page.size=64KB", NULL);
    open_store(&fixture);
    verify_checksums(&fixture, 1);
    verify_checksums(&fixture, 2);
    store_put(commit_as(append_to(fixture.store, 2, old, 3, next), 3, next));
    store_put(commit_open(fixture.store, 4, MIB, &fd));
    (void)close(fd);
    store_close(fixture.store);
    open_store(&fixture);
    for (uint64_t number = 1; number <= 4; number++) {
        verify_checksums(&fixture, number);
        file = store_get(fixture.store, id_file(number));
        assert_int_equal(cache_file_facts(file).page_bytes, number < 4 ? MIB : 64 << 10);
        store_put(file);
    }
    teardown(&fixture);
}

/* The append is abandoned before its commit, after its commit, and across a worker restart. */
static void an_appender_that_fails_leaves_the_file_as_it_was(void **state)
{
    const uint64_t old = 2 * MIB + 100, next = old + 7;
    struct fixture fixture;
    struct cache_file *file;

    (void)state;
    setup(&fixture, "64MB");
    assert_true(cache_whole(fixture.store, 1, old));
    staging_abort(append_to(fixture.store, 1, old, 2, next));
    file = store_get(fixture.store, id_file(1));
    check_appended(file, old, old);
    store_put(file);
    assert_int_equal(used(fixture.store), old);
    store_put(commit_as(append_to(fixture.store, 1, old, 2, next), 2, next));
    remove_block(fixture.store, id_block(2, 0));
    store_run_once(fixture.store);
    file = store_get(fixture.store, id_file(1));
    check_appended(file, old, old);
    check_page(file, 2);
    store_put(file);
    assert_int_equal(used(fixture.store), old);
    /* Both versions exist after a restart, and the master still has the older one. */
    store_put(commit_as(append_to(fixture.store, 1, old, 2, next), 2, next));
    store_close(fixture.store);
    open_store(&fixture);
    assert_null(append_to(fixture.store, 1, old, 3, old + 9));
    remove_block(fixture.store, id_block(2, 0));
    store_run_once(fixture.store);
    verify_checksums(&fixture, 1);
    file = store_get(fixture.store, id_file(1));
    check_appended(file, old, old);
    store_put(file);
    store_put(commit_as(append_to(fixture.store, 1, old, 3, next), 3, next));
    teardown(&fixture);
}

/* Two changes in quick succession. A fetch keeps filling a version that was dropped meanwhile. */
static void versions_of_a_file_never_share_a_name(void **state)
{
    struct fixture fixture;
    struct file_facts facts = facts_of(1, 2 * MIB);
    struct cache_file *versions[3];
    char paths[3][PATH_MAX];

    (void)state;
    setup(&fixture, "64MB");
    for (unsigned i = 0; i < 3; i++) {
        assert_ok(store_obtain(fixture.store, &facts, &versions[i], TEST_ERR));
        assert_true(fill(versions[i], 0, 1));
        name_of(versions[i], paths[i]);
        if (i < 2) {
            store_detach(versions[i], "test");
        }
    }
    assert_string_not_equal(paths[0], paths[1]);
    assert_string_not_equal(paths[0], paths[2]);
    assert_string_not_equal(paths[1], paths[2]);
    wait_until(access(paths[0], F_OK) != 0 && access(paths[1], F_OK) != 0);
    assert_int_equal(access(paths[2], F_OK), 0);
    for (unsigned i = 0; i < 3; i++) {
        store_put(versions[i]);
    }
    /* Names also stay unique after a restart, which finds only the last version. */
    store_close(fixture.store);
    open_store(&fixture);
    for (unsigned i = 0; i < 3; i++) {
        assert_ok(store_obtain(fixture.store, &facts, &versions[0], TEST_ERR));
        assert_true(i == 0 || fill(versions[0], 0, 1));
        name_of(versions[0], paths[0]);
        assert_int_equal(strcmp(paths[0], paths[2]) == 0, i == 0);
        store_detach(versions[0], "test");
        store_put(versions[0]);
    }
    teardown(&fixture);
}

static void a_staging_file_of_the_wrong_length_is_discarded(void **state)
{
    struct fixture fixture;
    struct staging_options options = {.id = id_file(5), .reserve_bytes = 1};
    struct staging_commit commit = {.facts = facts_of(5, 10)};
    struct staging_file *staging;
    struct alx_error err = {0};

    (void)state;
    setup(&fixture, "4MB");
    assert_ok(staging_create(fixture.store, &options, &staging, TEST_ERR));
    assert_int_equal(pwrite(staging_fd(staging), "abc", 3, 0), 3);
    assert_int_equal(staging_commit_file(staging, &commit, NULL, &err), ALX_FAILED_PRECONDITION);
    assert_int_equal(used(fixture.store), 0);
    assert_null(store_get(fixture.store, id_file(5)));
    teardown(&fixture);
}

static void write_orphan(struct store *store, uint64_t number, const char *note)
{
    struct staging_options options = {.id = id_file(number), .note = note};
    struct staging_file *staging;

    assert_ok(staging_create(store, &options, &staging, TEST_ERR));
    assert_int_equal(pwrite(staging_fd(staging), "abc", 3, 0), 3);
    staging_leave(staging);
    assert_int_equal(used(store), 0);
}

static void an_orphaned_staging_file_survives_restarts(void **state)
{
    struct fixture fixture;
    struct staging_commit commit = {.facts = facts_of(5, 3)};
    struct staging_file *staging;
    char note[STAGING_NOTE_BYTES];
    uint64_t id = 0;
    int program;

    (void)state;
    setup(&fixture, "4MB");
    write_orphan(fixture.store, 5, "8.fedcba9876543210");
    write_orphan(fixture.store, 6, NULL);
    for (unsigned run = 0; run < 2; run++) { /* unclaimed after the first restart */
        store_close(fixture.store);
        open_store(&fixture);
        assert_in_range(used(fixture.store), 1, MIB); /* rounded up to disk blocks */
    }
    staging = store_take_orphan(fixture.store, &id, note);
    assert_non_null(staging);
    assert_int_equal(id, id_file(5));
    assert_string_equal(note, "8.fedcba9876543210");
    assert_null(store_take_orphan(fixture.store, &id, note));
    assert_ok(staging_open(staging, TEST_ERR));
    program = dup(staging_fd(staging)); /* the application's descriptor */
    assert_true(staging_is_held(staging, false));
    assert_int_equal(close(program), 0);
    assert_false(staging_is_held(staging, true));
    assert_ok(staging_commit_file(staging, &commit, NULL, TEST_ERR));
    assert_int_equal(used(fixture.store), 3);
    store_close(fixture.store);
    open_store(&fixture);
    assert_null(store_take_orphan(fixture.store, &id, note));
    assert_true(store_has_block(fixture.store, id_block(5, 0)));
    teardown(&fixture);
}

/* Several successive workers exited while the same file was being written. */
static void only_the_newest_orphan_of_a_file_is_kept(void **state)
{
    struct fixture fixture;
    struct staging_file *staging;
    char note[STAGING_NOTE_BYTES];
    uint64_t id;

    (void)state;
    setup(&fixture, "4MB");
    for (unsigned i = 0; i < 5; i++) { /* the directory's listing order must not matter */
        const char *notes[] = {"8.1", "8.2", "8.3", "8.4", "8.5"};

        write_orphan(fixture.store, 5, notes[i]);
    }
    write_orphan(fixture.store, 6, "8.6");
    store_close(fixture.store);
    open_store(&fixture);
    for (unsigned i = 0; i < 2; i++) {
        staging = store_take_orphan(fixture.store, &id, note);
        assert_non_null(staging);
        assert_string_equal(note, id == id_file(5) ? "8.5" : "8.6");
        staging_abort(staging);
    }
    assert_null(store_take_orphan(fixture.store, &id, note));
    assert_int_equal(used(fixture.store), 0);
    teardown(&fixture);
}

static void orphans_can_outnumber_the_descriptor_limit(void **state)
{
    struct fixture fixture;
    struct staging_file *staging;
    char note[STAGING_NOTE_BYTES];
    struct rlimit files, few;
    uint64_t id, count = 0;

    (void)state;
    setup(&fixture, "4MB");
    for (uint64_t number = 1; number <= 300; number++) {
        write_orphan(fixture.store, number, "8.1");
    }
    store_close(fixture.store);
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &files), 0);
    few = (struct rlimit){.rlim_cur = 250, .rlim_max = files.rlim_max};
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &few), 0);
    open_store(&fixture);
    while ((staging = store_take_orphan(fixture.store, &id, note)) != NULL) {
        assert_ok(staging_open(staging, TEST_ERR));
        staging_abort(staging);
        count++;
    }
    assert_int_equal(count, 300);
    assert_int_equal(used(fixture.store), 0);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &files), 0);
    teardown(&fixture);
}

static bool count_block(void *context, uint64_t block_id, const struct tier_dir *dir)
{
    (void)block_id;
    (void)dir;
    (*(unsigned *)context)++;
    return true;
}

static unsigned listed_blocks(struct store *store)
{
    unsigned count = 0;

    store_for_each_block(store, count_block, &count);
    return count;
}

/* A master that does not know the file yet would order the only copy of its blocks removed. */
static void withheld_blocks_are_hidden_until_reported(void **state)
{
    struct fixture fixture;
    struct staging_options options = {.id = id_file(5), .reserve_bytes = 3};
    struct staging_commit commit = {.facts = facts_of(5, 3), .withhold = true};
    struct staging_file *staging;
    struct cache_file *file;

    (void)state;
    setup(&fixture, "4MB");
    assert_ok(staging_create(fixture.store, &options, &staging, TEST_ERR));
    assert_int_equal(pwrite(staging_fd(staging), "abc", 3, 0), 3);
    assert_ok(staging_commit_file(staging, &commit, &file, TEST_ERR));
    assert_true(cache_file_facts(file).complete);
    assert_int_equal(fixture.notes.added, 0);
    assert_int_equal(listed_blocks(fixture.store), 0);
    store_report_file(file);
    store_report_file(file);
    assert_int_equal(fixture.notes.added, 1);
    assert_int_equal(listed_blocks(fixture.store), 1);
    store_put(file);
    teardown(&fixture);
}

/* Alluxio's clients commit the last block first. */
static void blocks_are_written_in_any_order(void **state)
{
    struct fixture fixture;
    struct file_facts facts = {
        .file_id = id_file(9), .length_bytes = STORE_LENGTH_UNKNOWN, .block_size_bytes = 2 * MIB};
    struct block_writer *writers[3];
    uint8_t *data = malloc(MIB);
    struct alx_error err = {0};
    struct cache_file *file;
    static const uint32_t order[] = {2, 0, 1};

    (void)state;
    setup(&fixture, "64MB");
    for (uint32_t i = 0; i < 3; i++) {
        struct block_writer_options options = {
            .facts = facts, .sequence = i, .reserve_bytes = MIB, .copy = true};
        struct block_writer *again;

        assert_ok(block_writer_open(fixture.store, &options, &writers[i], TEST_ERR));
        assert_int_equal(block_writer_open(fixture.store, &options, &again, &err),
                         ALX_ALREADY_EXISTS);
        for (uint32_t half = 0; half < (i == 2 ? 1 : 2); half++) {
            fill_pattern(data, MIB, id_file(9) + 2 * i + half);
            /* Append in pieces that are not page-aligned. */
            assert_ok(block_writer_append(writers[i], data, 1000, TEST_ERR));
            assert_ok(block_writer_append(writers[i], data + 1000, MIB - 1000, TEST_ERR));
        }
    }
    assert_int_equal(block_writer_append(writers[0], data, 1, &err), ALX_INVALID_ARGUMENT);
    for (uint32_t i = 0; i < 3; i++) {
        const struct tier_dir *dir;

        assert_ok(block_writer_commit(writers[order[i]], &dir, TEST_ERR));
        assert_true(store_has_block(fixture.store, id_block(9, order[i])));
    }
    assert_int_equal(fixture.notes.added, 3);
    facts.length_bytes = 5 * MIB;
    assert_ok(store_obtain(fixture.store, &facts, &file, TEST_ERR));
    assert_true(cache_file_facts(file).complete);
    for (uint32_t page = 0; page < 5; page++) {
        check_page(file, page);
    }
    store_put(file);
    free(data);
    teardown(&fixture);
}

static void an_aborted_block_leaves_nothing(void **state)
{
    struct fixture fixture;
    struct block_writer_options options = {.facts = {.file_id = id_file(9),
                                                     .length_bytes = STORE_LENGTH_UNKNOWN,
                                                     .block_size_bytes = 2 * MIB},
                                           .reserve_bytes = 2 * MIB};
    struct block_writer *writer;

    (void)state;
    setup(&fixture, "64MB");
    assert_ok(block_writer_open(fixture.store, &options, &writer, TEST_ERR));
    assert_ok(block_writer_append(writer, "hello", 5, TEST_ERR));
    block_writer_abort(writer);
    wait_until(used(fixture.store) == 0);
    assert_null(store_get(fixture.store, id_file(9)));
    teardown(&fixture);
}

static void the_page_size_divides_small_and_odd_block_sizes(void **state)
{
    struct fixture fixture;
    static const uint64_t sizes[] = {1, 100, 4096, 1000003, 3 * MIB + 512, 5 * MIB};

    (void)state;
    setup(&fixture, "64MB");
    for (size_t i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++) {
        struct file_facts facts = {.file_id = id_file(20 + i),
                                   .length_bytes = sizes[i] * 2 + (sizes[i] + 1) / 2,
                                   .block_size_bytes = sizes[i]};
        struct cache_file *file;
        struct cache_facts cached;

        assert_ok(store_obtain(fixture.store, &facts, &file, TEST_ERR));
        cached = cache_file_facts(file);
        assert_int_equal(sizes[i] % cached.page_bytes, 0);
        assert_int_equal(piece_length(cached.length_bytes, cached.block_size_bytes, 2),
                         (sizes[i] + 1) / 2);
        store_put(file);
    }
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

static void setup_two_tiers(struct fixture *fixture, const char *fast_quota)
{
    char quota_text[96];

    memset(fixture, 0, sizeof(*fixture));
    log_set_level(LOG_LEVEL_ERROR);
    place_make(&fixture->place);
    (void)snprintf(quota_text, sizeof(quota_text),
                   "alluxio.worker.tieredstore.level0.dirs.quota=%s", fast_quota);
    place_configure(&fixture->place, "alluxio.worker.tieredstore.levels=2",
                    "alluxio.worker.tieredstore.level0.dirs.path=%s/fast", quota_text,
                    "alluxio.worker.tieredstore.level1.alias=HDD",
                    "alluxio.worker.tieredstore.level1.dirs.path=%s/slow",
                    "alluxio.worker.tieredstore.level1.dirs.quota=64MB", NULL);
    open_store(fixture);
}

static void a_slow_disk_does_not_block_other_directories(void **state)
{
    struct fixture fixture;
    struct staging_options options = {.id = id_file(2)};
    struct staging_commit commit = {.facts = facts_of(2, 0), .sync = true};
    struct staging_file *staging;
    struct index *slow;

    (void)state;
    setup_two_tiers(&fixture, "4MB");
    slow = store_tiers(fixture.store)->dirs[1]->index;
    assert_true(cache_whole(fixture.store, 1, 8 * MIB)); /* goes to the lower tier */
    index_lock(slow);                                    /* as during a sync */
    assert_ok(staging_create(fixture.store, &options, &staging, TEST_ERR));
    assert_ok(staging_commit_file(staging, &commit, NULL, TEST_ERR));
    store_run_once(fixture.store);
    index_unlock(slow);
    store_close(fixture.store);
    open_store(&fixture);
    assert_true(store_has_block(fixture.store, id_block(1, 0)));
    teardown(&fixture);
}

static void files_move_between_tiers(void **state)
{
    struct fixture fixture;
    struct alx_error err = {0};
    struct cache_file *file;

    (void)state;
    setup_two_tiers(&fixture, "4MB");
    for (uint64_t i = 1; i <= 4; i++) {
        assert_true(cache_whole(fixture.store, i, MIB));
    }
    assert_int_equal(store_tier_usage(fixture.store, 1).used_bytes, 0);
    assert_true(cache_whole(fixture.store, 5, 2 * MIB)); /* the lower tier has space */
    assert_ok(store_move(fixture.store, id_file(1), "HDD", TEST_ERR));
    assert_int_equal(store_tier_usage(fixture.store, 0).used_bytes, 3 * MIB);
    file = store_get(fixture.store, id_file(1));
    check_page(file, 0);
    assert_int_equal(store_move(fixture.store, id_file(1), "MEM", &err), ALX_UNAVAILABLE);
    store_put(file);
    assert_ok(store_move(fixture.store, id_file(1), "MEM", TEST_ERR));
    assert_int_equal(store_move(fixture.store, id_file(1), "TAPE", &err), ALX_NOT_FOUND);
    store_close(fixture.store);
    open_store(&fixture);
    assert_int_equal(store_tier_usage(fixture.store, 0).used_bytes, 4 * MIB);
    assert_int_equal(store_tier_usage(fixture.store, 1).used_bytes, 2 * MIB);
    teardown(&fixture);
}

static void *move_down(void *store)
{
    struct alx_error err = {0};

    (void)!store_move(store, id_file(1), "HDD", &err); /* the file may be dropped meanwhile */
    return NULL;
}

/* Write a block of file 1, whose block size is 32 MiB. */
static void write_block(struct store *store, uint32_t sequence, size_t bytes)
{
    struct block_writer_options options = {
        .facts = {id_file(1), STORE_LENGTH_UNKNOWN, 32 * MIB}, .sequence = sequence, .copy = true};
    struct block_writer *writer;
    uint8_t *data = malloc(bytes);

    memset(data, (int)sequence + 1, bytes);
    assert_ok(block_writer_open(store, &options, &writer, TEST_ERR));
    assert_ok(block_writer_append(writer, data, bytes, TEST_ERR));
    assert_ok(block_writer_commit(writer, NULL, TEST_ERR));
    free(data);
}

static void a_write_during_a_move_is_kept_and_counted(void **state)
{
    struct fixture fixture;
    struct cache_file *file;
    pthread_t mover;
    uint8_t byte = 0;
    int fd;

    (void)state;
    setup_two_tiers(&fixture, "48MB");
    write_block(fixture.store, 0, 32 * MIB);
    assert_int_equal(pthread_create(&mover, NULL, move_down, fixture.store), 0);
    wait_until(store_tier_usage(fixture.store, 1).used_bytes > 0);
    write_block(fixture.store, 1, 1); /* the first block is being copied */
    (void)pthread_join(mover, NULL);
    assert_int_equal(store_tier_usage(fixture.store, 0).used_bytes +
                         store_tier_usage(fixture.store, 1).used_bytes,
                     32 * MIB + 1);
    file = store_get(fixture.store, id_file(1));
    assert_ok(cache_file_fd(file, &fd, TEST_ERR));
    assert_int_equal(pread(fd, &byte, 1, 32 * MIB), 1);
    assert_int_equal(byte, 2);
    store_put(file);
    teardown(&fixture);
}

static void a_file_that_outgrows_its_tier_moves_down(void **state)
{
    struct fixture fixture;
    struct cache_file *file;
    uint8_t byte = 0;
    int fd;

    (void)state;
    setup_two_tiers(&fixture, "48MB");
    write_block(fixture.store, 0, 32 * MIB);
    assert_int_equal(used(fixture.store), 32 * MIB);
    write_block(fixture.store, 1, 32 * MIB);
    assert_int_equal(used(fixture.store), 0);
    file = store_get(fixture.store, id_file(1));
    assert_ok(cache_file_fd(file, &fd, TEST_ERR));
    assert_int_equal(pread(fd, &byte, 1, 32 * MIB - 1), 1);
    assert_int_equal(byte, 1);
    store_put(file);
    teardown(&fixture);
}

/* The expected size selects the tier, even if that tier has to evict first. */
static void a_file_is_created_in_a_tier_that_can_hold_it(void **state)
{
    struct fixture fixture;
    struct staging_options options = {.id = id_file(2), .expected_bytes = 30 * MIB};
    struct staging_file *staging;

    (void)state;
    setup_two_tiers(&fixture, "4MB");
    assert_true(cache_whole(fixture.store, 1, 40 * MIB)); /* must be evicted for the new file */
    assert_ok(staging_create(fixture.store, &options, &staging, TEST_ERR));
    assert_ok(staging_reserve(staging, 30 * MIB, DEADLINE_MS, TEST_ERR));
    assert_int_equal(used(fixture.store), 0);
    staging_abort(staging);
    teardown(&fixture);
}

static void a_staging_file_that_outgrows_its_tier_moves_down(void **state)
{
    struct fixture fixture;
    struct staging_options options = {.id = id_file(2), .reserve_bytes = MIB, .note = "a.1"};
    struct staging_file *staging;
    struct alx_error err = {0};
    struct cache_file *file;
    char note[STAGING_NOTE_BYTES], byte = 0;

    (void)state;
    setup_two_tiers(&fixture, "4MB");
    assert_ok(staging_create(fixture.store, &options, &staging, TEST_ERR));
    assert_int_equal(pwrite(staging_fd(staging), "x", 1, 7), 1);
    assert_int_equal(staging_reserve(staging, 4 * MIB, UINT32_MAX, &err), ALX_RESOURCE_EXHAUSTED);
    assert_int_equal(staging_move(staging, 64 * MIB, UINT32_MAX, &err), ALX_RESOURCE_EXHAUSTED);
    assert_ok(staging_move(staging, 4 * MIB, 0, TEST_ERR));
    assert_int_equal(used(fixture.store), 0);
    assert_int_equal(store_tier_usage(fixture.store, 1).used_bytes, 5 * MIB);
    staging_leave(staging);
    store_close(fixture.store);
    open_store(&fixture);
    staging = store_take_orphan_by_id(fixture.store, id_file(2), note);
    assert_string_equal(note, "a.1");
    assert_ok(staging_open(staging, TEST_ERR));
    assert_int_equal(pread(staging_fd(staging), &byte, 1, 7), 1);
    assert_int_equal(byte, 'x');
    staging_abort(staging);
    /* The kernel writes without reserving space first. */
    options = (struct staging_options){.id = id_file(3)};
    assert_ok(staging_create(fixture.store, &options, &staging, TEST_ERR));
    for (uint32_t page = 0; page < 6; page++) {
        static uint8_t data[MIB];

        fill_pattern(data, MIB, id_file(3) + page);
        assert_int_equal(pwrite(staging_fd(staging), data, MIB, (off_t)page * MIB), MIB);
    }
    assert_ok(staging_commit_file(staging, &(struct staging_commit){.facts = facts_of(3, 6 * MIB)},
                                  &file, TEST_ERR));
    assert_int_equal(cache_file_facts(file).dir->level, 1);
    check_page(file, 5);
    store_put(file);
    assert_int_equal(used(fixture.store), 0);
    teardown(&fixture);
}

/* The lower tier's index is slow. Until it has the record, the file stays in the upper tier. */
static void a_moved_file_leaves_its_successor_alone(void **state)
{
    struct fixture fixture;
    char path[PATH_MAX];
    struct cache_file *file;
    struct index *slow;
    pthread_t mover;

    (void)state;
    setup_two_tiers(&fixture, "4MB");
    slow = store_tiers(fixture.store)->dirs[1]->index;
    assert_true(cache_whole(fixture.store, 1, MIB));
    index_lock(slow);
    assert_int_equal(pthread_create(&mover, NULL, move_down, fixture.store), 0);
    wait_until(store_tier_usage(fixture.store, 1).used_bytes == MIB &&
               store_tier_usage(fixture.store, 0).used_bytes == 0);
    store_free_all(fixture.store);
    assert_true(cache_whole(fixture.store, 1, MIB));
    index_unlock(slow);
    (void)pthread_join(mover, NULL);
    file = store_get(fixture.store, id_file(1));
    name_of(file, path);
    assert_int_equal(access(path, F_OK), 0);
    store_put(file);
    teardown(&fixture);
}

static void a_directory_that_vanishes_is_lost_and_the_others_serve(void **state)
{
    struct fixture fixture;
    char path[PATH_MAX], two[96], paths[256];

    (void)state;
    if (geteuid() != 0) {
        skip();
    }
    memset(&fixture, 0, sizeof(fixture));
    log_set_level(LOG_LEVEL_OFF);
    place_make(&fixture.place);
    (void)snprintf(path, sizeof(path), "%s/one", fixture.place.root);
    assert_int_equal(mkdir(path, 0755), 0);
    if (mount("tmpfs", path, "tmpfs", 0, "size=16m") != 0) {
        place_remove(&fixture.place);
        skip();
    }
    (void)snprintf(two, sizeof(two), "%s/two", fixture.place.root);
    assert_int_equal(mkdir(two, 0755), 0);
    (void)snprintf(paths, sizeof(paths),
                   "alluxio.worker.tieredstore.level0.dirs.path=%s/one,%s/two", fixture.place.root,
                   fixture.place.root);
    place_configure(&fixture.place, paths, "alluxio.worker.tieredstore.level0.dirs.quota=8MB,4MB",
                    NULL);
    open_store(&fixture);
    assert_true(cache_whole(fixture.store, 1, MIB)); /* goes to the directory with more space */
    assert_int_equal(umount2(path, MNT_DETACH), 0);
    store_run_once(fixture.store); /* checks the directories */
    assert_true(store_dir_lost(fixture.store, store_tiers(fixture.store)->dirs[0]));
    assert_false(store_has_block(fixture.store, id_block(1, 0)));
    assert_int_equal(store_tier_usage(fixture.store, 0).capacity_bytes, 4 * MIB);
    assert_true(cache_whole(fixture.store, 2, MIB));
    store_free_all(fixture.store);
    store_close(fixture.store);
    place_remove(&fixture.place);
}

/* Configure two directories. New files go to the first. */
static void setup_two_dirs(struct fixture *fixture)
{
    char paths[256];

    memset(fixture, 0, sizeof(*fixture));
    log_set_level(LOG_LEVEL_OFF);
    place_make(&fixture->place);
    (void)snprintf(paths, sizeof(paths),
                   "alluxio.worker.tieredstore.level0.dirs.path=%s/on/one,%s/two",
                   fixture->place.root, fixture->place.root);
    place_configure(&fixture->place, paths, "alluxio.worker.tieredstore.level0.dirs.quota=8MB,4MB",
                    NULL);
}

static unsigned dir_of(struct store *store, uint64_t number)
{
    struct cache_file *file = store_get(store, id_file(number));
    unsigned position;

    assert_non_null(file);
    position = cache_file_facts(file).dir->position;
    store_put(file);
    return position;
}

static void write_unpersisted_block(struct store *store, uint32_t sequence)
{
    struct block_writer_options options = {.facts = {id_file(1), STORE_LENGTH_UNKNOWN, MIB},
                                           .sequence = sequence};
    struct block_writer *writer;
    uint8_t *data = malloc(MIB);

    fill_pattern(data, MIB, id_file(1) + sequence);
    assert_ok(block_writer_open(store, &options, &writer, TEST_ERR));
    assert_ok(block_writer_append(writer, data, MIB, TEST_ERR));
    assert_ok(block_writer_commit(writer, NULL, TEST_ERR));
    free(data);
}

/* The first disk was unavailable while the last block was written. */
static void blocks_split_across_directories_are_kept(void **state)
{
    struct fixture fixture;
    char folder[96], path[PATH_MAX], moved[PATH_MAX];

    (void)state;
    setup_two_dirs(&fixture);
    (void)snprintf(path, sizeof(path), "%s/on", fixture.place.root);
    (void)snprintf(moved, sizeof(moved), "%s/away", fixture.place.root);
    assert_int_equal(mkdir(path, 0755), 0);
    open_store(&fixture);
    write_unpersisted_block(fixture.store, 0);
    write_unpersisted_block(fixture.store, 1);
    assert_int_equal(dir_of(fixture.store, 1), 0);
    store_close(fixture.store);
    assert_int_equal(rename(path, moved), 0);
    open_store(&fixture);
    write_unpersisted_block(fixture.store, 2);
    store_close(fixture.store);
    assert_int_equal(rename(moved, path), 0);
    open_store(&fixture);
    assert_true(store_has_block(fixture.store, id_block(1, 0)));
    assert_true(store_has_block(fixture.store, id_block(1, 1)));
    (void)snprintf(folder, sizeof(folder), "%s/two", fixture.place.root);
    assert_true(find_cache_file(folder, 1, ".", path));
    teardown(&fixture);
}

static void unevictable_files_move_down_for_a_waiting_writer(void **state)
{
    struct fixture fixture;
    struct staging_options options = {.id = id_file(3), .reserve_bytes = MIB};
    struct staging_file *staging;
    struct cache_file *file;

    (void)state;
    setup_two_tiers(&fixture, "4MB");
    write_unpersisted(fixture.store, 1, 2 * MIB);
    write_unpersisted(fixture.store, 2, MIB);
    assert_ok(staging_create(fixture.store, &options, &staging, TEST_ERR));
    assert_ok(staging_reserve(staging, 2 * MIB, DEADLINE_MS, TEST_ERR));
    assert_int_equal(used(fixture.store), 3 * MIB);
    assert_int_equal(dir_of(fixture.store, 2), 1);
    assert_int_equal(dir_of(fixture.store, 1), 1);
    file = store_get(fixture.store, id_file(1));
    check_page(file, 1);
    store_put(file);
    staging_abort(staging);
    teardown(&fixture);
}

static void unevictable_files_move_within_a_tier_to_free_space(void **state)
{
    struct fixture fixture;
    struct staging_options options = {.id = id_file(3), .reserve_bytes = MIB};
    struct staging_file *staging;
    char path[PATH_MAX];

    (void)state;
    setup_two_dirs(&fixture); /* 8 MiB and 4 MiB */
    (void)snprintf(path, sizeof(path), "%s/on", fixture.place.root);
    assert_int_equal(mkdir(path, 0755), 0);
    open_store(&fixture);
    write_unpersisted(fixture.store, 1, 3 * MIB);
    write_unpersisted(fixture.store, 2, MIB);
    assert_ok(staging_create(fixture.store, &options, &staging, TEST_ERR));
    write_unpersisted(fixture.store, 4, 2 * MIB);
    assert_int_equal(dir_of(fixture.store, 2), 0);
    assert_int_equal(dir_of(fixture.store, 4), 1);
    assert_ok(staging_reserve(staging, 4 * MIB, DEADLINE_MS, TEST_ERR));
    assert_int_equal(dir_of(fixture.store, 1), 0);
    assert_int_equal(dir_of(fixture.store, 2), 1);
    staging_abort(staging);
    teardown(&fixture);
}

static void reread_files_move_up_and_cold_files_down(void **state)
{
    struct fixture fixture;
    struct sim_clock clock;

    (void)state;
    setup_two_tiers(&fixture, "4MB");
    store_close(fixture.store);
    sim_clock_init(&clock, 0);
    sim_clock_advance_ms(&clock, 1);
    fixture.clock = &clock.clock;
    open_store(&fixture);
    for (uint64_t i = 1; i <= 5; i++) {
        assert_true(cache_whole(fixture.store, i, MIB));
    }
    assert_int_equal(dir_of(fixture.store, 5), 1);
    store_note_read(fixture.store, id_file(5));
    store_note_read(fixture.store, id_file(5)); /* counts as the same read */
    /* A move is aborted if the file is in use, as in dir_of(). The next read starts another
     * move. */
    for (unsigned ms = 10; dir_of(fixture.store, 5) != 0; ms *= 2) {
        assert_true(ms < DEADLINE_MS);
        sim_clock_advance_ms(&clock, 2000);
        store_note_read(fixture.store, id_file(5));
        (void)usleep(ms * 1000);
    }
    assert_int_equal(dir_of(fixture.store, 1), 1);
    assert_int_equal(dir_of(fixture.store, 2), 0);
    teardown(&fixture);
}

/* An upper tier may be in memory, which a reboot clears. */
static void unpersisted_files_do_not_move_up(void **state)
{
    struct fixture fixture;
    struct sim_clock clock;

    (void)state;
    setup_two_tiers(&fixture, "4MB");
    store_close(fixture.store);
    sim_clock_init(&clock, 0);
    sim_clock_advance_ms(&clock, 1);
    fixture.clock = &clock.clock;
    open_store(&fixture);
    write_unpersisted(fixture.store, 1, MIB);
    assert_true(cache_whole(fixture.store, 2, 2 * MIB));
    for (uint64_t i = 1; i <= 2; i++) {
        assert_ok(store_move(fixture.store, id_file(i), "HDD", TEST_ERR));
        store_note_read(fixture.store, id_file(i));
    }
    assert_ok(store_move(fixture.store, id_file(1), "", TEST_ERR)); /* promotion for a reader */
    assert_int_equal(dir_of(fixture.store, 1), 1);
    sim_clock_advance_ms(&clock, 2000);
    store_note_read(fixture.store, id_file(1));
    store_note_read(fixture.store, id_file(2)); /* queued for promotion after file 1 */
    wait_until(store_tier_usage(fixture.store, 0).used_bytes == 2 * MIB &&
               store_tier_usage(fixture.store, 1).used_bytes == MIB);
    assert_int_equal(dir_of(fixture.store, 1), 1);
    teardown(&fixture);
}

/* Leave @index closed, as after a failed write. */
static void break_index(struct fixture *fixture, struct index *index)
{
    struct alx_error err = {0};
    struct index *other;
    char path[PATH_MAX];

    (void)snprintf(path, sizeof(path), "%s/other", fixture->place.root);
    assert_ok(index_open(path, &other, TEST_ERR));
    assert_ok(tier_remove_tree(path, TEST_ERR));
    assert_int_equal(rmdir(path), 0);
    index_lock(index);
    assert_int_not_equal(index_replace(index, other, &err), ALX_OK); /* it stays closed */
    index_unlock(index);
    index_close(other);
}

static void a_move_keeps_an_unpersisted_source_until_the_copy_is_durable(void **state)
{
    struct fixture fixture;
    char paths[2][PATH_MAX], path[PATH_MAX], moved[PATH_MAX];
    struct cache_file *file;
    struct index *slow;
    pthread_t mover;

    (void)state;
    setup_two_tiers(&fixture, "4MB");
    log_set_level(LOG_LEVEL_OFF);
    slow = store_tiers(fixture.store)->dirs[1]->index;
    for (uint64_t i = 1; i <= 2; i++) {
        write_unpersisted(fixture.store, i, MIB);
        file = store_get(fixture.store, id_file(i));
        name_of(file, paths[i - 1]);
        store_put(file);
    }
    index_lock(slow);
    assert_int_equal(pthread_create(&mover, NULL, move_down, fixture.store), 0);
    wait_until(store_tier_usage(fixture.store, 0).used_bytes == MIB);
    assert_int_equal(access(paths[0], F_OK), 0);
    store_lock(fixture.store);
    assert_null(map_get(&fixture.store->deleted[0], id_file(1)));
    store_unlock(fixture.store);
    index_unlock(slow);
    (void)pthread_join(mover, NULL);
    assert_int_not_equal(access(paths[0], F_OK), 0);

    break_index(&fixture, slow);
    (void)snprintf(path, sizeof(path), "%s/slow/alluxioworker/.index", fixture.place.root);
    (void)snprintf(moved, sizeof(moved), "%s/away", fixture.place.root);
    assert_int_equal(rename(path, moved), 0); /* prevent the index from reopening */
    assert_int_equal(close(open(path, O_WRONLY | O_CREAT, 0644)), 0);
    assert_ok(store_move(fixture.store, id_file(2), "HDD", TEST_ERR));
    assert_int_equal(access(paths[1], F_OK), 0);
    assert_int_equal(store_tier_usage(fixture.store, 0).used_bytes, MIB);
    assert_int_equal(unlink(path), 0);
    assert_int_equal(rename(moved, path), 0);
    wait_until(access(paths[1], F_OK) != 0 && store_tier_usage(fixture.store, 0).used_bytes == 0);
    store_close(fixture.store);
    open_store(&fixture);
    for (uint64_t i = 1; i <= 2; i++) {
        file = store_get(fixture.store, id_file(i));
        assert_non_null(file);
        check_page(file, 0);
        store_put(file);
    }
    wait_until(store_tier_usage(fixture.store, 0).used_bytes +
                   store_tier_usage(fixture.store, 1).used_bytes ==
               2 * MIB);
    teardown(&fixture);
}

static void an_append_during_a_move_is_counted_once(void **state)
{
    const uint64_t old = 56 * MIB + 100, next = old + 7;
    struct fixture fixture;
    pthread_t mover;

    (void)state;
    setup_two_tiers(&fixture, "60MB");
    assert_true(cache_whole(fixture.store, 1, old));
    assert_int_equal(pthread_create(&mover, NULL, move_down, fixture.store), 0);
    wait_until(store_tier_usage(fixture.store, 1).used_bytes > 0);
    store_put(commit_as(append_to(fixture.store, 1, old, 2, next), 2, next));
    (void)pthread_join(mover, NULL);
    assert_int_equal(store_tier_usage(fixture.store, 0).used_bytes +
                         store_tier_usage(fixture.store, 1).used_bytes,
                     next);
    teardown(&fixture);
}

static void unpersisted_files_move_off_a_read_only_disk(void **state)
{
    struct fixture fixture;
    struct cache_file *file;
    char path[PATH_MAX];
    int64_t persisted = (int64_t)id_file(3);

    (void)state;
    if (geteuid() != 0) {
        skip();
    }
    setup_two_dirs(&fixture);
    (void)snprintf(path, sizeof(path), "%s/on", fixture.place.root);
    assert_int_equal(mkdir(path, 0755), 0);
    open_store(&fixture);
    assert_true(cache_whole(fixture.store, 1, MIB));
    write_unpersisted(fixture.store, 2, 2 * MIB);
    write_unpersisted(fixture.store, 3, MIB);
    assert_int_equal(dir_of(fixture.store, 2), 0);
    file = store_get(fixture.store, id_file(3)); /* a file in use is not moved */
    if (mount(path, path, NULL, MS_BIND, NULL) != 0 ||
        mount(NULL, path, NULL, MS_REMOUNT | MS_BIND | MS_RDONLY, NULL) != 0) {
        skip();
    }
    store_run_once(fixture.store); /* checks the directories */
    assert_true(store_dir_lost(fixture.store, store_tiers(fixture.store)->dirs[0]));
    assert_false(store_has_block(fixture.store, id_block(1, 0)));
    assert_true(store_has_block(fixture.store, id_block(3, 0)));
    check_page(file, 0);
    wait_until(dir_of(fixture.store, 2) == 1);
    store_set_persisted(fixture.store, &persisted, 1); /* the UFS has it now */
    assert_false(store_has_block(fixture.store, id_block(3, 0)));
    store_put(file);

    /* The disk is repaired. A file present in both directories is kept only once. */
    store_close(fixture.store);
    assert_int_equal(umount2(path, MNT_DETACH), 0);
    open_store(&fixture);
    wait_until(used(fixture.store) == 4 * MIB);
    assert_int_equal(dir_of(fixture.store, 2), 1); /* the newer copy */
    file = store_get(fixture.store, id_file(2));
    check_page(file, 1);
    store_put(file);
    teardown(&fixture);
}

static void files_on_a_failed_disk_move_to_a_disk_not_to_memory(void **state)
{
    struct fixture fixture = {0};
    struct cache_file *file;
    char path[PATH_MAX], paths[256];

    (void)state;
    log_set_level(LOG_LEVEL_OFF);
    place_make(&fixture.place);
    (void)snprintf(paths, sizeof(paths),
                   "alluxio.worker.tieredstore.level1.dirs.path=%s/one,%s/two", fixture.place.root,
                   fixture.place.root);
    place_configure(&fixture.place, "alluxio.worker.tieredstore.levels=2",
                    "alluxio.worker.tieredstore.level0.dirs.path=%s/memory",
                    "alluxio.worker.tieredstore.level0.dirs.quota=16MB",
                    "alluxio.worker.tieredstore.level1.alias=HDD", paths,
                    "alluxio.worker.tieredstore.level1.dirs.quota=8MB,4MB", NULL);
    open_store(&fixture);
    for (unsigned i = 0; i < 3; i++) { /* regardless of the actual file system */
        fixture.store->tiers.dirs[i]->memory_backed = i == 0;
    }
    write_unpersisted(fixture.store, 1, MIB);
    assert_ok(store_move(fixture.store, id_file(1), "HDD", TEST_ERR));
    assert_int_equal(dir_of(fixture.store, 1), 1);
    file = store_get(fixture.store, id_file(1));
    name_of(file, path);
    store_put(file);
    store_lock(fixture.store);
    dir_lost_locked(fixture.store, fixture.store->tiers.dirs[1], "a test");
    store_unlock(fixture.store);
    wait_until(dir_of(fixture.store, 1) != 1);
    assert_int_equal(dir_of(fixture.store, 1), 2);
    store_close(fixture.store);
    assert_int_equal(access(path, F_OK), 0); /* kept in case the other disk fails too */
    open_store(&fixture);
    assert_int_equal(dir_of(fixture.store, 1), 2);
    wait_until(access(path, F_OK) != 0);
    verify_checksums(&fixture, 1);
    teardown(&fixture);
}

/* Make reads of @file fail with EIO, as on a failed disk. */
static void break_descriptor(struct cache_file *file)
{
    int fd, broken = open("/proc/self/mem", O_RDONLY | O_CLOEXEC);

    assert_true(broken >= 0);
    assert_ok(cache_file_fd(file, &fd, TEST_ERR));
    assert_int_equal(dup3(broken, fd, O_CLOEXEC), fd);
    (void)close(broken);
}

static void an_unreadable_file_is_dropped(void **state)
{
    struct fixture fixture;
    struct cache_file *file;
    char path[PATH_MAX];

    (void)state;
    setup_two_dirs(&fixture);
    (void)snprintf(path, sizeof(path), "%s/on", fixture.place.root);
    assert_int_equal(mkdir(path, 0755), 0);
    open_store(&fixture);
    write_unpersisted(fixture.store, 1, MIB);
    write_unpersisted(fixture.store, 2, MIB);
    file = store_get(fixture.store, id_file(1));
    break_descriptor(file);
    store_read_failed(file, EIO);
    store_put(file);
    wait_until(!store_has_block(fixture.store, id_block(1, 0)));
    wait_until(dir_of(fixture.store, 2) == 1);
    /* The file is still on disk and may be readable after a restart. */
    store_close(fixture.store);
    open_store(&fixture);
    assert_int_equal(dir_of(fixture.store, 1), 0);
    teardown(&fixture);
}

static void a_directory_missing_at_startup_is_skipped(void **state)
{
    struct fixture fixture;
    struct alx_error err = {0};
    char path[PATH_MAX];

    (void)state;
    setup_two_dirs(&fixture); /* the first one's disk is not mounted */
    open_store(&fixture);
    assert_true(store_dir_lost(fixture.store, store_tiers(fixture.store)->dirs[0]));
    assert_int_equal(store_tier_usage(fixture.store, 0).capacity_bytes, 4 * MIB);
    assert_true(cache_whole(fixture.store, 1, MIB));
    store_run_once(fixture.store);
    assert_int_equal(store_records_pending(fixture.store), 0);
    assert_int_equal(tiers_format(fixture.place.conf, &err), ALX_NOT_FOUND);
    store_close(fixture.store);
    (void)snprintf(path, sizeof(path), "%s/on", fixture.place.root);
    assert_int_equal(mkdir(path, 0755), 0);
    open_store(&fixture);
    assert_int_equal(store_tier_usage(fixture.store, 0).capacity_bytes, 12 * MIB);
    assert_true(store_has_block(fixture.store, id_block(1, 0)));
    teardown(&fixture);
}

/* Mount a 64 MiB disk and configure an equal quota. The caller then calls open_store(). */
static void setup_small_disk(struct fixture *fixture, char disk[PATH_MAX])
{
    if (geteuid() != 0) {
        skip();
    }
    memset(fixture, 0, sizeof(*fixture));
    log_set_level(LOG_LEVEL_OFF);
    place_make(&fixture->place);
    (void)snprintf(disk, PATH_MAX, "%s/one", fixture->place.root);
    assert_int_equal(mkdir(disk, 0755), 0);
    if (mount("tmpfs", disk, "tmpfs", 0, "size=64m") != 0) {
        place_remove(&fixture->place);
        skip();
    }
    place_configure(&fixture->place, "alluxio.worker.tieredstore.level0.dirs.path=%s/one",
                    "alluxio.worker.tieredstore.level0.dirs.quota=64MB", NULL);
}

/* Like setup_small_disk(), on an ext4 disk that reserves a fifth of its space for root. */
static void setup_ext4(struct fixture *fixture, char disk[PATH_MAX])
{
    char command[PATH_MAX + 128];

    setup_small_disk(fixture, disk);
    assert_int_equal(umount2(disk, 0), 0);
    (void)snprintf(command, sizeof(command),
                   "cd %s && truncate -s 96M image && mkfs.ext4 -q -b 4096 -m 20 image &&"
                   " mount -o loop image one",
                   fixture->place.root);
    if (system(command) != 0) {
        place_remove(&fixture->place);
        skip();
    }
}

static void teardown_small_disk(struct fixture *fixture, const char *disk)
{
    store_close(fixture->store);
    assert_int_equal(umount2(disk, MNT_DETACH), 0);
    place_remove(&fixture->place);
}

static void fill_disk(const char *path)
{
    int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    static const uint8_t zeros[4096];

    assert_true(fd >= 0);
    while (write(fd, zeros, sizeof(zeros)) > 0) {
    }
    assert_int_equal(errno, ENOSPC);
    (void)close(fd);
}

static void a_full_disk_is_out_of_space_not_lost(void **state)
{
    struct fixture fixture;
    struct file_facts facts = facts_of(1, 32 * MIB);
    struct cache_file *file;
    struct page_claim claim;
    uint8_t *data = calloc(1, MIB);
    struct alx_error err = {0};
    enum alx_code code = ALX_OK;
    char disk[PATH_MAX], path[PATH_MAX];

    (void)state;
    setup_small_disk(&fixture, disk);
    open_store(&fixture);
    /* The disk is large enough for the quota, but another process fills most of it. */
    (void)snprintf(path, sizeof(path), "%s/one/other", fixture.place.root);
    int other = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    assert_true(other >= 0);
    assert_int_equal(posix_fallocate(other, 0, 48 * (off_t)MIB), 0);
    assert_int_equal(close(other), 0);
    assert_ok(store_obtain(fixture.store, &facts, &file, TEST_ERR));
    assert_true(store_claim(file, PAGE_ABSENT, 0, 32, &claim));
    assert_ok(store_reserve(file, 32 * MIB, TEST_ERR));
    uint32_t page = 0;
    for (; code == ALX_OK && page < 32; page++) {
        code = store_write_page(&claim, page, data, MIB, &err);
    }
    assert_int_equal(code, ALX_RESOURCE_EXHAUSTED);
    store_unreserve(file, (32 - (page - 1)) * (uint64_t)MIB);
    store_claim_end(&claim, NULL);
    /* The directory takes no new data for a while, but still serves what it has. */
    assert_int_equal(store_reserve(file, MIB, &err), ALX_RESOURCE_EXHAUSTED);
    assert_false(store_dir_lost(fixture.store, store_tiers(fixture.store)->dirs[0]));
    assert_true(store_ready_bytes(file, 0, MIB) == MIB);
    store_put(file);
    teardown_small_disk(&fixture, disk);
    free(data);
}

/* Otherwise the worker would never learn what it may evict. */
static void a_worker_joins_with_a_full_disk(void **state)
{
    struct fixture fixture;
    char disk[PATH_MAX], other[PATH_MAX], note[PATH_MAX];

    (void)state;
    setup_small_disk(&fixture, disk);
    open_store(&fixture);
    (void)snprintf(other, sizeof(other), "%s/one/other", fixture.place.root);
    (void)snprintf(note, sizeof(note), "%s/one/alluxioworker/.cluster", fixture.place.root);
    fill_disk(other);
    join_cluster(fixture.store, "one", 1000, 0);
    assert_int_not_equal(access(note, F_OK), 0);
    assert_int_equal(unlink(other), 0);
    join_cluster(fixture.store, "one", 1000, 0);
    assert_int_equal(access(note, F_OK), 0);
    teardown_small_disk(&fixture, disk);
}

/* Deliver @data as a UFS does, in unaligned pieces. */
static bool pour(struct page_pour *pour, const uint8_t *data, size_t bytes)
{
    struct sink *sink = store_pour_sink(pour);
    bool took = true;

    for (size_t at = 0; took && at < bytes; at += 300007) {
        took = sink->take(sink, at, data + at, bytes - at < 300007 ? bytes - at : 300007);
    }
    return took;
}

static void pages_are_streamed_into_a_memory_backed_cache(void **state)
{
    struct fixture fixture;
    const size_t bytes = 2 * MIB + 5000;
    struct file_facts facts = facts_of(1, bytes), large = facts_of(2, 62 * MIB),
                      part = facts_of(3, 2 * MIB);
    struct cache_file *file;
    struct page_claim claim;
    struct page_pour *poured;
    struct alx_error err = {0};
    uint8_t *data = malloc(bytes), *got = malloc(bytes);
    char disk[PATH_MAX], filler[PATH_MAX + 8];
    struct stat status;
    int fd;

    (void)state;
    setup_small_disk(&fixture, disk);
    open_store(&fixture);
    fill_pattern(data, bytes, 1);
    assert_ok(store_obtain(fixture.store, &facts, &file, TEST_ERR));
    assert_true(store_claim(file, PAGE_ABSENT, 0, 3, &claim));
    assert_ok(store_reserve(file, bytes, TEST_ERR));
    poured = store_pour_new(&claim);
    assert_non_null(poured);
    assert_true(pour(poured, data + 1, MIB + 5)); /* an interrupted transfer, retried below */
    assert_true(pour(poured, data, bytes));
    assert_ok(store_pour_end(poured, TEST_ERR));
    assert_int_equal(store_first_not_ready(file, 0, 3), 0);
    for (uint32_t page = 0; page < 3; page++) {
        store_keep_poured(poured, page);
        assert_int_equal(store_first_not_ready(file, 0, 3), page + 1);
    }
    store_pour_free(poured);
    store_claim_end(&claim, NULL);
    store_put(file);

    assert_ok(store_obtain(fixture.store, &part, &file, TEST_ERR));
    assert_true(fill(file, 0, 1));
    store_put(file);

    /* After a restart, the same bytes are found and pass their checksums. */
    store_close(fixture.store);
    open_store(&fixture);
    assert_ok(store_obtain(fixture.store, &facts, &file, TEST_ERR));
    assert_true(store_claim(file, PAGE_UNVERIFIED, 0, 3, &claim));
    assert_ok(store_verify(&claim, TEST_ERR));
    store_claim_end(&claim, NULL);
    wait_until(store_first_not_ready(file, 0, 3) == 3);
    assert_ok(cache_file_fd(file, &fd, TEST_ERR));
    assert_int_equal(pread(fd, got, bytes, 0), bytes);
    assert_memory_equal(got, data, bytes);
    store_put(file);

    /* Cache handles from before the restart may use pages that the index does not list. */
    assert_ok(store_obtain(fixture.store, &part, &file, TEST_ERR));
    assert_true(store_claim(file, PAGE_ABSENT, 1, 1, &claim));
    assert_null(store_pour_new(&claim));
    store_claim_end(&claim, NULL);
    store_put(file);

    /* Other processes have filled the tmpfs. */
    assert_ok(store_obtain(fixture.store, &large, &file, TEST_ERR));
    assert_true(store_claim(file, PAGE_ABSENT, 0, 3, &claim));
    assert_ok(store_reserve(file, 3 * MIB, TEST_ERR));
    poured = store_pour_new(&claim);
    assert_non_null(poured);
    (void)snprintf(filler, sizeof(filler), "%s/other", disk);
    fill_disk(filler);
    assert_false(pour(poured, data, bytes));
    assert_int_equal(store_pour_end(poured, &err), ALX_RESOURCE_EXHAUSTED);
    store_pour_free(poured);
    assert_ok(cache_file_fd(file, &fd, TEST_ERR));
    assert_int_equal(fstat(fd, &status), 0);
    assert_int_equal(status.st_blocks, 0); /* the partial data was discarded */
    store_unreserve(file, 3 * MIB);
    store_claim_end(&claim, &err);
    store_put(file);
    teardown_small_disk(&fixture, disk);
    free(data);
    free(got);
}

/* Cache a file of 5000 bytes, which takes 8192 bytes on disk. */
static enum alx_code cache_small(struct store *store, uint64_t number)
{
    static const uint8_t data[5000];
    struct file_facts facts = facts_of(number, sizeof(data));
    struct alx_error err = {0};
    struct cache_file *file;
    struct page_claim claim;
    enum alx_code code;

    assert_ok(store_obtain(store, &facts, &file, TEST_ERR));
    assert_true(store_claim(file, PAGE_ABSENT, 0, 1, &claim));
    code = store_reserve(file, sizeof(data), &err);
    if (code == ALX_OK) {
        code = store_write_page(&claim, 0, data, sizeof(data), &err);
        if (code != ALX_OK) {
            store_unreserve(file, sizeof(data));
        }
    }
    store_claim_end(&claim, NULL);
    store_put(file);
    return code;
}

static void a_disk_that_fills_before_its_quota_keeps_caching(void **state)
{
    struct fixture fixture;
    struct sim_clock clock;
    char disk[PATH_MAX];
    uint64_t number = 1;

    (void)state;
    setup_small_disk(&fixture, disk);
    sim_clock_init(&clock, 0);
    fixture.clock = &clock.clock;
    open_store(&fixture);
    while (cache_small(fixture.store, number) == ALX_OK) {
        number++;
    }
    assert_true(used(fixture.store) < 48 * MIB);
    /* Each failed write pauses the directory again. */
    wait_until((sim_clock_advance_ms(&clock, 10000), cache_small(fixture.store, number)) == ALX_OK);
    assert_false(store_has_block(fixture.store, id_block(1, 0)));
    /* Once the disk has free space again, the cache holds as much as before. */
    store_free_all(fixture.store);
    store_run_once(fixture.store);
    assert_true(cache_whole(fixture.store, 1, 48 * MIB));
    teardown_small_disk(&fixture, disk);
}

/* Fill the disk except for @bytes. Return false if a concurrent index write took some of the free
 * space. */
static bool fill_disk_except(int fd, off_t bytes)
{
    struct statvfs space;

    assert_int_equal(ftruncate(fd, 0), 0);
    assert_int_equal(fstatvfs(fd, &space), 0);
    return posix_fallocate(fd, 0, (off_t)(space.f_bavail * space.f_frsize) - bytes) == 0;
}

static void staging_reservations_detect_a_full_disk(void **state)
{
    struct fixture fixture;
    struct sim_clock clock;
    struct staging_options options = {.id = id_file(2)};
    struct staging_file *staging;
    struct alx_error err = {0};
    char disk[PATH_MAX], path[PATH_MAX];

    (void)state;
    setup_small_disk(&fixture, disk);
    sim_clock_init(&clock, 0);
    fixture.clock = &clock.clock;
    open_store(&fixture);
    assert_true(cache_whole(fixture.store, 1, 12 * MIB));
    (void)snprintf(path, sizeof(path), "%s/one/other", fixture.place.root);
    int other = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    assert_true(other >= 0);
    wait_until(fill_disk_except(other, 4 * (off_t)MIB));
    assert_int_equal(close(other), 0);
    assert_ok(staging_create(fixture.store, &options, &staging, TEST_ERR));
    assert_int_equal(staging_reserve(staging, 8 * MIB, 0, &err), ALX_RESOURCE_EXHAUSTED);
    wait_until((sim_clock_advance_ms(&clock, 10000), staging_reserve(staging, 8 * MIB, 0, &err)) ==
               ALX_OK);
    assert_false(store_has_block(fixture.store, id_block(1, 0)));
    staging_abort(staging);
    teardown_small_disk(&fixture, disk);
}

/* Check that the index is written once 16 MiB are free. On ext4, only root may use that space. */
static void check_index_is_written_later(struct fixture *fixture, const char *disk)
{
    struct record_identity identity = {.known = true, .mount_id = 1};
    /* Use so many pages that the file's record alone takes several MiB. */
    struct file_facts facts = facts_of(1, (RECORD_PAGES_MAX - 1) * (uint64_t)MIB);
    struct cache_file *file;
    char other[PATH_MAX];
    struct stat status;

    open_store(fixture);
    assert_ok(store_obtain(fixture->store, &facts, &file, TEST_ERR));
    assert_true(fill(file, 3, 1));
    (void)snprintf(other, sizeof(other), "%s/one/other", fixture->place.root);
    fill_disk(other);
    for (unsigned i = 0; i < 2 + EFFORT(18); i++) {
        identity.content_hash = i;
        store_set_identity(file, &identity);
        store_run_once(fixture->store);
    }
    assert_int_equal(stat(other, &status), 0);
    assert_int_equal(truncate(other, status.st_size - 16 * (off_t)MIB), 0);
    wait_until(store_records_pending(fixture->store) == 0);
    store_put(file);
    store_close(fixture->store);
    open_store(fixture);
    file = store_get(fixture->store, id_file(1));
    assert_non_null(file);
    assert_int_equal(store_page_state(file, 3), PAGE_UNVERIFIED);
    assert_ok(store_check_identity(file, &identity, TEST_ERR)); /* the newest record */
    store_put(file);
    teardown_small_disk(fixture, disk);
}

static void an_index_write_is_retried_after_a_full_disk(void **state)
{
    struct fixture fixture;
    char disk[PATH_MAX];

    (void)state;
    setup_small_disk(&fixture, disk);
    check_index_is_written_later(&fixture, disk);
}

static void the_index_may_use_space_reserved_for_root(void **state)
{
    struct fixture fixture;
    char disk[PATH_MAX];

    (void)state;
    setup_ext4(&fixture, disk);
    check_index_is_written_later(&fixture, disk);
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
        cmocka_unit_test(the_quota_is_never_exceeded),
        cmocka_unit_test(a_failed_reservation_triggers_eviction),
        cmocka_unit_test(an_oversized_reservation_evicts_nothing),
        cmocka_unit_test(pinned_and_used_files_stay),
        cmocka_unit_test(opening_an_uncached_file_counts_as_a_miss),
        cmocka_unit_test(reads_are_counted_for_the_longest_path),
        cmocka_unit_test(caching_half_a_dataset_gives_a_hit_rate_of_half),
        cmocka_unit_test(expected_hits_are_reported_per_dataset),
        cmocka_unit_test(no_policy_evicts_pinned_unpersisted_or_used_files),
        cmocka_unit_test(a_file_has_the_innermost_policy_and_the_innermost_percent),
        cmocka_unit_test(a_small_cache_keeps_little_headroom),
        cmocka_unit_test(a_path_gets_its_part_of_the_cache),
        cmocka_unit_test(recalling_handles_preserves_the_eviction_order),
        cmocka_unit_test(nothing_is_evicted_for_a_reservation_that_has_its_space),
        cmocka_unit_test(an_evicted_file_with_a_handle_stays_readable_and_counted),
        cmocka_unit_test(a_file_with_a_handle_is_removed_only_as_a_whole),
        cmocka_unit_test(cold_parts_of_a_large_file_are_punched),
        cmocka_unit_test(many_threads_never_see_wrong_bytes_or_more_than_the_quota),
        cmocka_unit_test(the_cache_is_warm_after_a_restart),
        cmocka_unit_test(a_lower_quota_evicts_only_persisted_files),
        cmocka_unit_test(the_quota_can_change_at_runtime),
        cmocka_unit_test(unpersisted_files_are_never_evicted),
        cmocka_unit_test(a_flipped_byte_is_found_and_the_page_dropped),
        cmocka_unit_test(a_change_is_noticed_before_all_pages_are_checked),
        cmocka_unit_test(the_scrub_finds_flipped_bits_in_every_file),
        cmocka_unit_test(the_scrub_rechecks_verified_pages),
        cmocka_unit_test(a_directory_in_the_place_of_a_cache_file_is_removed),
        cmocka_unit_test(an_index_that_lags_costs_pages_never_correctness),
        cmocka_unit_test(a_corrupt_index_is_repaired),
        cmocka_unit_test(unpersisted_files_survive_the_loss_of_the_index),
        cmocka_unit_test(another_namespace_gets_nothing_and_deletes_nothing),
        cmocka_unit_test(files_unknown_to_a_restored_master_are_set_aside),
        cmocka_unit_test(dropped_unpersisted_files_are_set_aside),
        cmocka_unit_test(persisting_clears_the_only_copy_mark),
        cmocka_unit_test(a_bad_index_block_loses_only_its_own_records),
        cmocka_unit_test(a_staging_file_becomes_the_cache_file),
        cmocka_unit_test(a_file_open_for_writing_is_never_punched),
        cmocka_unit_test(writes_after_a_commit_are_never_overwritten),
        cmocka_unit_test(a_file_can_be_committed_while_being_written),
        cmocka_unit_test(holes_take_no_space),
        cmocka_unit_test(an_append_does_not_copy_existing_data),
        cmocka_unit_test(existing_files_keep_their_page_size),
        cmocka_unit_test(an_appender_that_fails_leaves_the_file_as_it_was),
        cmocka_unit_test(versions_of_a_file_never_share_a_name),
        cmocka_unit_test(a_staging_file_of_the_wrong_length_is_discarded),
        cmocka_unit_test(an_orphaned_staging_file_survives_restarts),
        cmocka_unit_test(only_the_newest_orphan_of_a_file_is_kept),
        cmocka_unit_test(orphans_can_outnumber_the_descriptor_limit),
        cmocka_unit_test(withheld_blocks_are_hidden_until_reported),
        cmocka_unit_test(blocks_are_written_in_any_order),
        cmocka_unit_test(an_aborted_block_leaves_nothing),
        cmocka_unit_test(the_page_size_divides_small_and_odd_block_sizes),
        cmocka_unit_test(the_presence_map_shows_pages_as_they_arrive),
        cmocka_unit_test(a_slow_disk_does_not_block_other_directories),
        cmocka_unit_test(files_move_between_tiers),
        cmocka_unit_test(a_write_during_a_move_is_kept_and_counted),
        cmocka_unit_test(a_file_that_outgrows_its_tier_moves_down),
        cmocka_unit_test(a_file_is_created_in_a_tier_that_can_hold_it),
        cmocka_unit_test(a_staging_file_that_outgrows_its_tier_moves_down),
        cmocka_unit_test(a_moved_file_leaves_its_successor_alone),
        cmocka_unit_test(a_directory_that_vanishes_is_lost_and_the_others_serve),
        cmocka_unit_test(blocks_split_across_directories_are_kept),
        cmocka_unit_test(unevictable_files_move_down_for_a_waiting_writer),
        cmocka_unit_test(unevictable_files_move_within_a_tier_to_free_space),
        cmocka_unit_test(reread_files_move_up_and_cold_files_down),
        cmocka_unit_test(unpersisted_files_do_not_move_up),
        cmocka_unit_test(a_move_keeps_an_unpersisted_source_until_the_copy_is_durable),
        cmocka_unit_test(an_append_during_a_move_is_counted_once),
        cmocka_unit_test(unpersisted_files_move_off_a_read_only_disk),
        cmocka_unit_test(files_on_a_failed_disk_move_to_a_disk_not_to_memory),
        cmocka_unit_test(an_unreadable_file_is_dropped),
        cmocka_unit_test(a_directory_missing_at_startup_is_skipped),
        cmocka_unit_test(a_full_disk_is_out_of_space_not_lost),
        cmocka_unit_test(a_worker_joins_with_a_full_disk),
        cmocka_unit_test(pages_are_streamed_into_a_memory_backed_cache),
        cmocka_unit_test(a_disk_that_fills_before_its_quota_keeps_caching),
        cmocka_unit_test(staging_reservations_detect_a_full_disk),
        cmocka_unit_test(an_index_write_is_retried_after_a_full_disk),
        cmocka_unit_test(the_index_may_use_space_reserved_for_root),
        cmocka_unit_test(invalid_directories_give_a_one_line_error),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
