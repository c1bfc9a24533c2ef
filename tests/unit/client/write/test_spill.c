/* Random writes on a host without a worker: files are staged on local disk, up to a size limit. */
#include <errno.h>
#include <stdatomic.h>

#include "client_fixture.h"

#define MIB (1u << 20)
#define LONG (3u * MIB + 99)

static const char *const extra[] = {"alluxd.user.file.private.size=2MB", NULL};
static const struct fake_options remote = {.block_bytes = MIB, .no_handle = true, .extra = extra};
static const enum alx_write_type types[] = {ALX_WRITE_MUST_CACHE, ALX_WRITE_CACHE_THROUGH,
                                            ALX_WRITE_THROUGH, ALX_WRITE_ASYNC_THROUGH};

#define TYPES (sizeof(types) / sizeof(types[0]))

static struct fixture fixture;

static struct alx_file *create(const char *path, enum alx_write_type type)
{
    struct alx_create_options options = {.write_type = type, .random_access = true};
    struct alx_file *file = NULL;
    struct alx_error err;

    assert_ok(alx_file_create(fixture.fs, path, &options, &file, &err), err);
    return file;
}

static void write_at(struct alx_file *file, const void *data, size_t bytes, uint64_t offset)
{
    struct alx_error err;

    assert_ok(alx_file_pwrite(file, data, bytes, offset, &err), err);
}

static void check_closed(struct alx_file *file, const char *path, const uint8_t *want,
                         uint64_t length)
{
    uint64_t got_length = 0;
    struct alx_error err;

    assert_ok(alx_file_close(file, &err), err);
    uint8_t *got = fake_cluster_content(fixture.cluster, path, &got_length);
    assert_non_null(got);
    assert_int_equal(got_length, length);
    assert_memory_equal(got, want, length);
    free(got);
}

static void staged_files_can_be_read_back_and_truncated(void **state)
{
    uint8_t *want = make_pattern(MIB + 100, 1), seen[4];
    size_t got;
    struct alx_error err;

    (void)state;
    fixture = fixture_start(&remote);
    for (size_t i = 0; i < TYPES; i++) {
        struct alx_file *file = create("/f", types[i]);

        assert_true(alx_file_fd(file) >= 0);
        /* passthrough writes would bypass the limit */
        assert_false(alx_file_has_cache_handle(file));
        write_at(file, want + 100, MIB, 100);
        write_at(file, want, 100, 0);
        assert_ok(alx_file_pread(file, seen, 4, 98, &got, &err), err);
        assert_int_equal(got, 4);
        assert_memory_equal(seen, want + 98, 4);
        assert_ok(alx_file_set_length(file, MIB + 7, &err), err);
        check_closed(file, "/f", want, MIB + 7);
        assert_ok(alx_fs_delete(fixture.fs, "/f", &(struct alx_delete_options){0}, &err), err);
    }
    free(want);
    fixture_stop(&fixture);
}

static void a_worker_that_has_just_started_can_be_written_to(void **state)
{
    const struct fake_options local = {.block_bytes = MIB}, *const both[] = {&remote, &local};

    (void)state;
    for (size_t i = 0; i < 2; i++) {
        struct alx_file *file;

        fixture = fixture_start(both[i]);
        atomic_store(&fake_cluster_trouble(fixture.cluster)->worker_started, true);
        file = create("/f", ALX_WRITE_MUST_CACHE);
        write_at(file, "abc", 3, 0);
        check_closed(file, "/f", (const uint8_t *)"abc", 3);
        fixture_stop(&fixture);
    }
}

static void files_over_the_limit_are_streamed_sequentially(void **state)
{
    uint8_t *want = make_pattern(LONG, 2);
    struct alx_error err;

    (void)state;
    fixture = fixture_start(&remote);
    for (size_t i = 0; i < TYPES; i++) {
        struct alx_file *file = create("/f", types[i]);

        write_at(file, want, MIB, 0);
        /* A file extended past the limit could not be spilled. */
        assert_int_equal(alx_file_set_length(file, LONG, &err), ALX_RESOURCE_EXHAUSTED);
        assert_non_null(strstr(err.message, "alluxd.user.file.private.size"));
        write_at(file, want + MIB, MIB, MIB);
        write_at(file, want + 2 * MIB, MIB, 2 * MIB);
        assert_int_equal(alx_file_fd(file), -1);
        assert_int_equal(alx_file_pwrite(file, want, 1, 0, &err), ALX_UNIMPLEMENTED);
        write_at(file, want + 3 * MIB, 99, 3 * MIB);
        check_closed(file, "/f", want, LONG);
        assert_ok(alx_fs_delete(fixture.fs, "/f", &(struct alx_delete_options){0}, &err), err);
    }
    free(want);
    fixture_stop(&fixture);
}

static struct alx_file *open_old(const char *path)
{
    struct alx_file *old = NULL;
    struct alx_error err;

    assert_ok(alx_file_open(fixture.fs, path, NULL, ALX_READ_DEFAULT, &old, &err), err);
    return old;
}

/* Covers a sparse file, and files that continue an older version. */
static void only_new_data_is_sent(void **state)
{
    const uint64_t length = MIB + 100;
    uint8_t *want = calloc(1, length + 9000), *seen = malloc(length + 9000);
    _Atomic uint64_t *sent;
    struct alx_file *file;
    size_t got;
    struct alx_error err;

    (void)state;
    fixture = fixture_start(&(struct fake_options){.no_handle = true});
    sent = &fixture.trouble->bytes_written;
    file = create("/f", ALX_WRITE_MUST_CACHE);
    assert_ok(alx_file_set_length(file, length, &err), err);
    write_at(file, "x", 1, 700000);
    want[700000] = 'x';
    check_closed(file, "/f", want, length);
    assert_in_range(atomic_exchange(sent, 0), 1, MIB / 2);

    file = create("/g", ALX_WRITE_MUST_CACHE);
    assert_true(alx_file_continue(file, open_old("/f")));
    write_at(file, "abc", 3, 4095); /* both touched pages are sent whole */
    memcpy(want + 4095, "abc", 3);
    write_at(file, "end", 3, length);
    memcpy(want + length, "end", 3);
    assert_ok(alx_file_pread(file, seen, length + 9000, 0, &got, &err), err);
    assert_int_equal(got, length + 3);
    assert_memory_equal(seen, want, got);
    check_closed(file, "/g", want, length + 3);
    assert_in_range(atomic_exchange(sent, 0), 6, 3 * 4096);

    /* Truncated data must not reappear. */
    file = create("/h", ALX_WRITE_MUST_CACHE);
    assert_true(alx_file_continue(file, open_old("/g")));
    assert_ok(alx_file_set_length(file, 700001, &err), err);
    assert_ok(alx_file_set_length(file, length + 9000, &err), err);
    memset(want + 700001, 0, length + 9000 - 700001);
    check_closed(file, "/h", want, length + 9000);
    assert_int_equal(atomic_exchange(sent, 0), 0);

    /* The UFS gets the whole file. */
    file = create("/i", ALX_WRITE_CACHE_THROUGH);
    assert_true(alx_file_continue(file, open_old("/h")));
    write_at(file, "last", 4, 5);
    memcpy(want + 5, "last", 4);
    check_closed(file, "/i", want, length + 9000);
    free(want);
    free(seen);
    fixture_stop(&fixture);
}

/* The cache is full when the file is closed. */
static void a_full_cache_falls_back_to_write_through(void **state)
{
    uint8_t *want = make_pattern(MIB, 3);
    struct alx_file *file;
    struct alx_error err;

    (void)state;
    fixture = fixture_start(&remote);
    atomic_store(&fixture.trouble->worker_full, true);
    for (size_t i = 0; i < TYPES; i++) {
        file = create("/f", types[i]);
        write_at(file, want, MIB, 0);
        if (types[i] == ALX_WRITE_MUST_CACHE) {
            assert_int_equal(alx_file_close(file, &err), ALX_RESOURCE_EXHAUSTED);
            continue;
        }
        check_closed(file, "/f", want, MIB);
        assert_ok(alx_fs_delete(fixture.fs, "/f", &(struct alx_delete_options){0}, &err), err);
    }
    free(want);
    fixture_stop(&fixture);
}

/* This happens when the zeros of an old version are copied. */
static void gaps_are_sent_as_zeros(void **state)
{
    uint8_t *want = make_pattern(LONG, 4);
    struct alx_error err;

    (void)state;
    memset(want + MIB, 0, MIB + 7);
    fixture = fixture_start(&remote);
    for (size_t i = 0; i < TYPES; i++) {
        struct alx_file *file = create("/f", types[i]);

        write_at(file, want, MIB, 0);
        /* A huge gap would fill the cache or the UFS with zeros. */
        assert_int_equal(alx_file_pwrite(file, want, 1, 99 * MIB, &err), ALX_RESOURCE_EXHAUSTED);
        assert_int_equal(alx_file_length(file), MIB);
        write_at(file, want + 2 * MIB + 7, MIB + 92, 2 * MIB + 7);
        check_closed(file, "/f", want, LONG);
        assert_ok(alx_fs_delete(fixture.fs, "/f", &(struct alx_delete_options){0}, &err), err);
    }
    free(want);
    fixture_stop(&fixture);
}

static void check_read(const char *path, const uint8_t *want, uint64_t length)
{
    uint8_t *got = calloc(1, length);
    struct alx_file *file = NULL;
    size_t bytes = 0;
    struct alx_error err;

    assert_ok(alx_file_open(fixture.fs, path, NULL, ALX_READ_DEFAULT, &file, &err), err);
    assert_ok(alx_file_pread(file, got, length, 0, &bytes, &err), err);
    assert_int_equal(bytes, length);
    assert_memory_equal(got, want, length);
    alx_file_cancel(file);
    free(got);
}

/* The master has allocated block ids for the first attempt, and continues after them. */
static void a_retried_spill_leaves_no_wrong_blocks(void **state)
{
    /* Larger than the buffers between client and worker, so the write sees the worker's error. */
    static const char *const more[] = {"alluxd.user.file.private.size=20MB", NULL};
    const uint64_t disk = 20 * MIB, length = disk + 99;
    uint8_t *want = make_pattern(length, 5);
    struct alx_file *file;
    struct alx_error err;

    (void)state;
    fixture = fixture_start(
        &(struct fake_options){.block_bytes = 2 * disk, .no_handle = true, .extra = more});
    file = create("/through", ALX_WRITE_CACHE_THROUGH);
    write_at(file, want, disk, 0);
    atomic_store(&fixture.trouble->ufs_writes_fail, 1);
    assert_int_equal(alx_file_pwrite(file, want + disk, 99, disk, &err), ALX_INTERNAL);
    write_at(file, want + disk, 99, disk);
    check_closed(file, "/through", want, length);
    check_read("/through", want, length);

    file = create("/cached", ALX_WRITE_MUST_CACHE);
    write_at(file, want, disk, 0);
    atomic_store(&fixture.trouble->worker_full, true);
    assert_int_equal(alx_file_pwrite(file, want, 1, disk, &err), ALX_RESOURCE_EXHAUSTED);
    atomic_store(&fixture.trouble->worker_full, false);
    assert_int_equal(alx_file_pwrite(file, want, 1, disk, &err), ALX_RESOURCE_EXHAUSTED);
    assert_int_equal(alx_file_close(file, &err), ALX_RESOURCE_EXHAUSTED);

    /* ASYNC_THROUGH falls back to the UFS when all workers are full. */
    file = create("/later", ALX_WRITE_ASYNC_THROUGH);
    write_at(file, want, disk, 0);
    atomic_store(&fixture.trouble->worker_full, true);
    write_at(file, want + disk, 99, disk);
    check_closed(file, "/later", want, length);
    free(want);
    fixture_stop(&fixture);
}

static void deleted_files_are_not_spilled(void **state)
{
    uint8_t *want = make_pattern(2 * MIB, 6), seen[4];
    struct alx_file *file;
    size_t got;
    struct alx_error err;

    (void)state;
    fixture = fixture_start(&remote);
    file = create("/f", ALX_WRITE_MUST_CACHE);
    write_at(file, want, 2 * MIB, 0);
    assert_ok(alx_fs_delete(fixture.fs, "/f", &(struct alx_delete_options){0}, &err), err);
    assert_int_equal(alx_file_pwrite(file, want, 1, 2 * MIB, &err), ALX_RESOURCE_EXHAUSTED);
    write_at(file, "x", 1, 5);
    assert_ok(alx_file_pread(file, seen, 4, 2 * MIB - 4, &got, &err), err);
    assert_memory_equal(seen, want + 2 * MIB - 4, 4);
    alx_file_abandon(file);
    free(want);
    fixture_stop(&fixture);
}

static void the_disk_reserve_is_honoured(void **state)
{
    static const char *const all[] = {"alluxd.user.file.private.reserve=1000PB", NULL};
    struct alx_file *file;

    (void)state;
    fixture = fixture_start(&(struct fake_options){.no_handle = true, .extra = all});
    file = create("/f", ALX_WRITE_MUST_CACHE);
    write_at(file, "a", 1, 0);
    assert_int_equal(alx_file_fd(file), -1);
    write_at(file, "b", 1, 1);
    check_closed(file, "/f", (const uint8_t *)"ab", 2);
    fixture_stop(&fixture);
}

static void without_a_disk_writes_must_be_sequential(void **state)
{
    static const char *const nowhere[] = {"alluxio.tmp.dirs=/proc/none", NULL};
    static const char *const none[] = {"alluxd.user.file.private.size=0", NULL};
    const char *const *const sites[] = {nowhere, none};
    struct alx_error err;

    (void)state;
    for (size_t i = 0; i < 2; i++) {
        fixture = fixture_start(&(struct fake_options){.no_handle = true, .extra = sites[i]});
        struct alx_file *file = create("/f", ALX_WRITE_ASYNC_THROUGH);
        assert_int_equal(alx_file_fd(file), -1);
        assert_int_equal(alx_file_pwrite(file, "x", 1, 5, &err), ALX_UNIMPLEMENTED);
        write_at(file, "x", 1, 0);
        check_closed(file, "/f", (const uint8_t *)"x", 1);
        fixture_stop(&fixture);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(staged_files_can_be_read_back_and_truncated),
        cmocka_unit_test(a_worker_that_has_just_started_can_be_written_to),
        cmocka_unit_test(files_over_the_limit_are_streamed_sequentially),
        cmocka_unit_test(only_new_data_is_sent),
        cmocka_unit_test(a_full_cache_falls_back_to_write_through),
        cmocka_unit_test(gaps_are_sent_as_zeros),
        cmocka_unit_test(a_retried_spill_leaves_no_wrong_blocks),
        cmocka_unit_test(deleted_files_are_not_spilled),
        cmocka_unit_test(the_disk_reserve_is_honoured),
        cmocka_unit_test(without_a_disk_writes_must_be_sequential),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
