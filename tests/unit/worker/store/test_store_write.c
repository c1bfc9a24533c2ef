/* Writing to the block store: staging files, appends, orphans and blocks. */
#include "store_fixture.h"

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

int main(void)
{
    const struct CMUnitTest tests[] = {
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
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
