/* The block store on small file systems of its own: full disks and memory-backed caches. */
#include "store_fixture.h"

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
    for (unsigned i = 0; i < 2 + ITERATIONS(18); i++) {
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

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_full_disk_is_out_of_space_not_lost),
        cmocka_unit_test(a_worker_joins_with_a_full_disk),
        cmocka_unit_test(pages_are_streamed_into_a_memory_backed_cache),
        cmocka_unit_test(a_disk_that_fills_before_its_quota_keeps_caching),
        cmocka_unit_test(staging_reservations_detect_a_full_disk),
        cmocka_unit_test(an_index_write_is_retried_after_a_full_disk),
        cmocka_unit_test(the_index_may_use_space_reserved_for_root),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
