/* What the block store keeps across restarts, index damage and changes of the cluster. */
#include "store_fixture.h"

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

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_cache_is_warm_after_a_restart),
        cmocka_unit_test(a_lower_quota_evicts_only_persisted_files),
        cmocka_unit_test(unpersisted_files_are_never_evicted),
        cmocka_unit_test(a_directory_in_the_place_of_a_cache_file_is_removed),
        cmocka_unit_test(an_index_that_lags_costs_pages_never_correctness),
        cmocka_unit_test(a_corrupt_index_is_repaired),
        cmocka_unit_test(unpersisted_files_survive_the_loss_of_the_index),
        cmocka_unit_test(another_namespace_gets_nothing_and_deletes_nothing),
        cmocka_unit_test(files_unknown_to_a_restored_master_are_set_aside),
        cmocka_unit_test(dropped_unpersisted_files_are_set_aside),
        cmocka_unit_test(persisting_clears_the_only_copy_mark),
        cmocka_unit_test(a_bad_index_block_loses_only_its_own_records),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
