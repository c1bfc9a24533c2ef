/* Quotas, reservations and eviction in the block store. */
#include "store_fixture.h"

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
    /* A client keeps the file open. */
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

    for (unsigned i = 0; i < 100 + ITERATIONS(200); i++) {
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

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_quota_is_never_exceeded),
        cmocka_unit_test(a_failed_reservation_triggers_eviction),
        cmocka_unit_test(an_oversized_reservation_evicts_nothing),
        cmocka_unit_test(pinned_and_used_files_stay),
        cmocka_unit_test(opening_an_uncached_file_counts_as_a_miss),
        cmocka_unit_test(caching_half_a_dataset_gives_a_hit_rate_of_half),
        cmocka_unit_test(no_policy_evicts_pinned_unpersisted_or_used_files),
        cmocka_unit_test(a_small_cache_keeps_little_headroom),
        cmocka_unit_test(a_path_gets_its_part_of_the_cache),
        cmocka_unit_test(recalling_handles_preserves_the_eviction_order),
        cmocka_unit_test(nothing_is_evicted_for_a_reservation_that_has_its_space),
        cmocka_unit_test(an_evicted_file_with_a_handle_stays_readable_and_counted),
        cmocka_unit_test(a_file_with_a_handle_is_removed_only_as_a_whole),
        cmocka_unit_test(cold_parts_of_a_large_file_are_punched),
        cmocka_unit_test(many_threads_never_see_wrong_bytes_or_more_than_the_quota),
        cmocka_unit_test(the_quota_can_change_at_runtime),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
