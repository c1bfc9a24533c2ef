/* Moves between the tiers and directories of the block store, and failed disks. */
#include "store_fixture.h"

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

int main(void)
{
    const struct CMUnitTest tests[] = {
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
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
