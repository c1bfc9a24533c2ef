/* Test fixture: a block store in a temporary directory, and helpers that fill and check it. */
#ifndef TEST_STORE_FIXTURE_H
#define TEST_STORE_FIXTURE_H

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
#include "iterations.h"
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

static inline void note_added(void *context, uint64_t block_id, const struct tier_dir *dir)
{
    (void)block_id;
    assert_non_null(dir);
    ((struct notes *)context)->added++;
}
static inline void note_removed(void *context, uint64_t block_id)
{
    (void)block_id;
    ((struct notes *)context)->removed++;
}

static inline void open_store(struct fixture *fixture)
{
    struct store_options options = {
        .conf = fixture->place.conf,
        .clock = fixture->clock != NULL ? fixture->clock : clock_real(),
        .observer = {note_added, note_removed, NULL, &fixture->notes},
    };

    assert_ok(store_open(&options, &fixture->store, TEST_ERR));
    assert_ok(store_set_pinned(fixture->store, NULL, 0, TEST_ERR));
}

static inline void set_quota(struct fixture *fixture, const char *quota)
{
    char quota_text[96];

    (void)snprintf(quota_text, sizeof(quota_text),
                   "alluxio.worker.tieredstore.level0.dirs.quota=%s", quota);
    place_configure(&fixture->place, "alluxio.worker.tieredstore.level0.dirs.path=%s/tier",
                    "alluxio.worker.tieredstore.level0.alias=SSD", quota_text, NULL);
}

static inline void setup(struct fixture *fixture, const char *quota)
{
    memset(fixture, 0, sizeof(*fixture));
    log_set_level(LOG_LEVEL_ERROR);
    place_make(&fixture->place);
    set_quota(fixture, quota);
    open_store(fixture);
}

/* Check that the block counter matches the blocks actually present. */
static inline void check_block_count(struct store *store)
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

static inline void teardown(struct fixture *fixture)
{
    check_block_count(fixture->store);
    store_close(fixture->store);
    place_remove(&fixture->place);
}

static inline struct file_facts facts_of(uint64_t number, uint64_t length)
{
    return (struct file_facts){
        .file_id = id_file(number), .length_bytes = length, .block_size_bytes = BLOCK_BYTES};
}

static inline uint32_t page_length(struct cache_file *file, uint32_t page)
{
    struct cache_facts facts = cache_file_facts(file);

    return (uint32_t)piece_length(facts.length_bytes, facts.page_bytes, page);
}

/* Fill pages [first, first + count) of @file. Return false if there is no space. */
static inline bool fill(struct cache_file *file, uint32_t first, uint32_t count)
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

static inline bool cache_whole(struct store *store, uint64_t number, uint64_t length)
{
    struct file_facts facts = facts_of(number, length);
    struct cache_file *file;
    bool done;

    assert_ok(store_obtain(store, &facts, &file, TEST_ERR));
    done = fill(file, 0, cache_file_facts(file).page_count);
    store_put(file);
    return done;
}

static inline void check_page(struct cache_file *file, uint32_t page)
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

static inline uint64_t used(struct store *store)
{
    return store_tier_usage(store, 0).used_bytes;
}

static inline void name_of(struct cache_file *file, char out[PATH_MAX])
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

static inline void path_of(struct fixture *fixture, uint64_t number, char *out)
{
    char folder[96];

    (void)snprintf(folder, sizeof(folder), "%s/tier", fixture->place.root);
    assert_true(find_cache_file(folder, number, "", out));
}

static inline void write_unpersisted(struct store *store, uint64_t number, uint64_t length)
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

/* Scrub the whole cache. Return how often corruption was found. Corrupt files must have no other
 * user. */
static inline unsigned scrub(struct store *store)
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

static inline void verify_checksums(struct fixture *fixture, uint64_t number)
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

static inline void join_cluster(struct store *store, const char *id, int64_t namespace_ms,
                                uint64_t last_version)
{
    const struct store_cluster cluster = {id, namespace_ms, last_version};

    assert_ok(store_join(store, &cluster, TEST_ERR));
}

/* Append as a client does: write the new bytes after a hole in a staging file. Return NULL if the
 * block store refuses to continue the old file. */
static inline struct staging_file *append_to(struct store *store, uint64_t number,
                                             uint64_t old_length, uint64_t next_number,
                                             uint64_t next_length)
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

static inline struct cache_file *commit_as(struct staging_file *staging, uint64_t number,
                                           uint64_t length)
{
    struct staging_commit commit = {.facts = facts_of(number, length)};
    struct cache_file *file;

    assert_ok(staging_commit_file(staging, &commit, &file, TEST_ERR));
    return file;
}

#endif
