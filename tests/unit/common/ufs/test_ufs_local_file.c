/* Tests for the local driver's readers and writers. */
#include "ufs_fixture.h"

#include <pthread.h>
#include <signal.h>
#include <sys/mount.h>
#include <sys/resource.h>

#include "common/base/io_memory.h"

#define GIB (1ull << 30)
#define READERS 4
#define READS_EACH 200

static void reads_at_any_offset_and_stops_at_the_end(void **state)
{
    struct fixture *f = *state;
    struct ufs_reader *reader;
    char data[16];
    size_t bytes;

    put_file(f, "/a", "0123456789");
    assert_ok(ufs_open_reader(f->ufs, "/a", &reader, &f->err), &f->err);
    assert_ok(ufs_pread(reader, data, 4, 3, &bytes, &f->err), &f->err);
    assert_int_equal(bytes, 4);
    assert_memory_equal(data, "3456", 4);
    assert_ok(ufs_pread(reader, data, 16, 8, &bytes, &f->err), &f->err);
    assert_int_equal(bytes, 2);
    assert_memory_equal(data, "89", 2);
    assert_ok(ufs_pread(reader, data, 16, 10, &bytes, &f->err), &f->err);
    assert_int_equal(bytes, 0);
    assert_ok(ufs_pread(reader, data, 16, 1000, &bytes, &f->err), &f->err);
    assert_int_equal(bytes, 0);
    assert_true(ufs_reader_fd(reader) >= 0);
    ufs_reader_close(reader);
}

static void a_reader_sees_its_file_after_it_was_replaced(void **state)
{
    struct fixture *f = *state;
    struct ufs_status opened, by_name;
    struct ufs_reader *reader;
    char data[8];
    size_t bytes;

    put_file(f, "/a", "old");
    assert_ok(ufs_open_reader(f->ufs, "/a", &reader, &f->err), &f->err);
    assert_ok(ufs_commit(start_file(f, "/a", "newer"), NULL, &f->err), &f->err);
    assert_ok(ufs_pread(reader, data, 8, 0, &bytes, &f->err), &f->err);
    assert_int_equal(bytes, 3);
    assert_memory_equal(data, "old", 3);
    assert_ok(ufs_reader_stat(reader, &opened, &f->err), &f->err);
    assert_ok(ufs_stat(f->ufs, "/a", &by_name, &f->err), &f->err);
    assert_int_equal(opened.length_bytes, 3);
    assert_string_not_equal(opened.content_hash, by_name.content_hash);
    ufs_reader_close(reader);
}

static void a_directory_cannot_be_read_as_a_file(void **state)
{
    struct fixture *f = *state;
    struct ufs_reader *reader;

    assert_int_equal(ufs_open_reader(f->ufs, "/", &reader, &f->err), ALX_FAILED_PRECONDITION);
    assert_int_equal(f->err.posix, EISDIR);
}

static void a_sparse_file_of_100_gib_is_read_at_its_far_end(void **state)
{
    struct fixture *f = *state;
    struct ufs_reader *reader;
    struct ufs_status status;
    char data[8];
    size_t bytes;
    int fd;

    put_file(f, "/a", "");
    fd = open(outside(f, "/a"), O_WRONLY | O_CLOEXEC);
    assert_true(fd >= 0);
    assert_int_equal(pwrite(fd, "end", 3, (off_t)(100 * GIB - 3)), 3);
    assert_int_equal(close(fd), 0);
    assert_ok(ufs_stat(f->ufs, "/a", &status, &f->err), &f->err);
    assert_int_equal(status.length_bytes, 100 * GIB);
    assert_ok(ufs_open_reader(f->ufs, "/a", &reader, &f->err), &f->err);
    assert_ok(ufs_pread(reader, data, 8, 100 * GIB - 5, &bytes, &f->err), &f->err);
    assert_int_equal(bytes, 5);
    assert_memory_equal(data, "\0\0end", 5);
    ufs_reader_close(reader);
}

#define GUARD_BYTES 64u

/* Create a file and drop it from the page cache, if the file system allows that. */
static void put_cold(struct fixture *f, const char *path, size_t bytes)
{
    int fd = open(outside(f, path), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
    uint8_t *data = malloc(bytes + 1);

    assert_true(fd >= 0);
    for (size_t i = 0; i < bytes; i++) {
        data[i] = (uint8_t)(i * 7 + i / 4096);
    }
    assert_int_equal(write(fd, data, bytes), (ssize_t)bytes);
    assert_int_equal(fsync(fd), 0);
    assert_int_equal(posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED), 0);
    assert_int_equal(close(fd), 0);
    free(data);
}

static void check_piece(const uint8_t *data, size_t from, size_t bytes)
{
    for (size_t i = 0; i < bytes; i++) {
        assert_int_equal(data[i], (uint8_t)((from + i) * 7 + (from + i) / 4096));
    }
}

static void pread_once_is_correct_at_every_size(void **state)
{
    static const size_t sizes[] = {0, 1, 511, 4095, 4096, 4097, 112640, (3u << 20) + 7};
    struct fixture *f = *state;

    for (size_t i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++) {
        size_t size = sizes[i],
               capacity = size / IO_MEMORY_ALIGN * IO_MEMORY_ALIGN + IO_MEMORY_ALIGN;
        uint8_t *data = io_memory_new(capacity + GUARD_BYTES), guard[GUARD_BYTES];
        struct ufs_reader *reader;
        size_t bytes = 99;

        put_cold(f, "/a", size);
        assert_ok(ufs_open_reader(f->ufs, "/a", &reader, &f->err), &f->err);
        memset(data, 0xee, capacity + GUARD_BYTES);
        memset(guard, 0xee, GUARD_BYTES);
        assert_ok(ufs_pread_once(reader, data, size, 0, &bytes, &f->err), &f->err);
        assert_int_equal(bytes, size);
        check_piece(data, 0, size);
        assert_memory_equal(data + capacity, guard, GUARD_BYTES);
        /* Read past the end of the file, then read an unaligned range with ufs_pread(). */
        assert_ok(ufs_pread_once(reader, data, capacity, 0, &bytes, &f->err), &f->err);
        assert_int_equal(bytes, size);
        check_piece(data, 0, size);
        assert_ok(ufs_pread(reader, data + 3, size / 2, size / 3, &bytes, &f->err), &f->err);
        assert_int_equal(bytes, size / 2);
        check_piece(data + 3, size / 3, size / 2);
        ufs_reader_close(reader);
        free(data);
    }
}

/* If the file has grown since its stat, bytes beyond the requested range are not counted. */
static void pread_once_returns_no_more_than_requested(void **state)
{
    struct fixture *f = *state;
    uint8_t *data = io_memory_new(IO_MEMORY_ALIGN);
    struct ufs_reader *reader;
    size_t bytes;

    put_cold(f, "/a", 100000);
    assert_ok(ufs_open_reader(f->ufs, "/a", &reader, &f->err), &f->err);
    assert_ok(ufs_pread_once(reader, data, 1000, 4096, &bytes, &f->err), &f->err);
    assert_int_equal(bytes, 1000);
    check_piece(data, 4096, 1000);
    ufs_reader_close(reader);
    free(data);
}

/* RLIMIT_FSIZE simulates a full disk: a partial write, then an error. */
static void failed_append_is_rolled_back(void **state)
{
    struct fixture *f = *state;
    struct ufs_status known, status;
    struct rlimit all, some;
    struct sigaction before, ignore = {.sa_handler = SIG_IGN};
    char *data = calloc(1, 100000);

    put_cold(f, "/a", 100000);
    assert_ok(ufs_stat(f->ufs, "/a", &known, &f->err), &f->err);
    assert_int_equal(getrlimit(RLIMIT_FSIZE, &all), 0);
    some = (struct rlimit){.rlim_cur = 150000, .rlim_max = all.rlim_max};
    assert_int_equal(sigaction(SIGXFSZ, &ignore, &before), 0);
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &some), 0);
    assert_int_not_equal(
        ufs_append(f->ufs, "/a", &known, data, 100000, UFS_TIME_UNCHANGED, &status, &f->err),
        ALX_OK);
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &all), 0);
    assert_int_equal(sigaction(SIGXFSZ, &before, NULL), 0);
    assert_ok(ufs_stat(f->ufs, "/a", &status, &f->err), &f->err);
    assert_int_equal(status.length_bytes, 100000);
    /* The mtime has changed, so the next append needs a fresh status. */
    assert_int_equal(ufs_append(f->ufs, "/a", &known, data, 1, UFS_TIME_UNCHANGED, &known, &f->err),
                     ALX_FAILED_PRECONDITION);
    assert_ok(ufs_append(f->ufs, "/a", &status, data, 1, UFS_TIME_UNCHANGED, &known, &f->err),
              &f->err);
    assert_int_equal(known.length_bytes, 100001);
    free(data);
}

struct shared_reader {
    struct ufs_reader *reader;
    unsigned seed;
    unsigned wrong;
};

static void *read_at_random(void *argument)
{
    struct shared_reader *shared = argument;
    unsigned seed = shared->seed;

    for (unsigned i = 0; i < READS_EACH; i++) {
        uint32_t numbers[64];
        struct alx_error err;
        size_t bytes;

        seed = seed * 1664525u + 1013904223u;
        uint32_t first = (seed >> 8) % 10000;
        if (ufs_pread(shared->reader, numbers, sizeof(numbers), first * sizeof(uint32_t), &bytes,
                      &err) != ALX_OK ||
            bytes != sizeof(numbers)) {
            shared->wrong++;
            continue;
        }
        for (uint32_t k = 0; k < 64; k++) {
            shared->wrong += numbers[k] != first + k;
        }
    }
    return NULL;
}

static void one_reader_serves_many_threads(void **state)
{
    struct fixture *f = *state;
    struct shared_reader shared[READERS];
    struct ufs_reader *reader;
    struct ufs_writer *writer;
    pthread_t threads[READERS];

    assert_ok(ufs_create(f->ufs, "/a", NULL, &writer, &f->err), &f->err);
    for (uint32_t i = 0; i < 10064; i++) {
        assert_ok(ufs_write(writer, &i, sizeof(i), &f->err), &f->err);
    }
    assert_ok(ufs_commit(writer, NULL, &f->err), &f->err);
    assert_ok(ufs_open_reader(f->ufs, "/a", &reader, &f->err), &f->err);
    for (unsigned i = 0; i < READERS; i++) {
        shared[i] = (struct shared_reader){.reader = reader, .seed = i};
        assert_int_equal(pthread_create(&threads[i], NULL, read_at_random, &shared[i]), 0);
    }
    for (unsigned i = 0; i < READERS; i++) {
        assert_int_equal(pthread_join(threads[i], NULL), 0);
        assert_int_equal(shared[i].wrong, 0);
    }
    ufs_reader_close(reader);
}

static void commit_publishes_data_and_attributes_atomically(void **state)
{
    const struct ufs_attributes attributes = {NULL, NULL, 0711, 1234567890123456789};
    struct fixture *f = *state;
    struct ufs_status committed, seen;
    struct ufs_writer *writer;

    assert_ok(ufs_create(f->ufs, "/x/y/a", &attributes, &writer, &f->err), &f->err);
    assert_ok(ufs_write(writer, "hello ", 6, &f->err), &f->err);
    assert_ok(ufs_write(writer, NULL, 0, &f->err), &f->err);
    assert_ok(ufs_write(writer, "world", 5, &f->err), &f->err);
    assert_int_equal(ufs_stat(f->ufs, "/x/y/a", &seen, &f->err), ALX_NOT_FOUND);
    assert_ok(ufs_commit(writer, &committed, &f->err), &f->err);
    assert_content(f, "/x/y/a", "hello world");
    assert_int_equal(committed.length_bytes, 11);
    assert_int_equal(committed.mode, 0711);
    assert_int_equal(committed.mtime_ns, 1234567890123456789);
    /* The status that the commit returned matches a later stat. */
    assert_ok(ufs_stat(f->ufs, "/x/y/a", &seen, &f->err), &f->err);
    assert_string_equal(committed.content_hash, seen.content_hash);
    assert_int_equal(count_raw(outside(f, "/x/y")), 1);
}

static void a_file_without_a_mode_gets_0644(void **state)
{
    struct fixture *f = *state;
    struct ufs_status status;

    assert_ok(ufs_commit(start_file(f, "/a", ""), &status, &f->err), &f->err);
    assert_int_equal(status.mode, 0644);
    assert_int_equal(status.length_bytes, 0);
}

static void an_aborted_file_leaves_nothing_and_the_old_one_in_place(void **state)
{
    struct fixture *f = *state;

    put_file(f, "/a", "old");
    ufs_abort(start_file(f, "/a", "new"));
    assert_content(f, "/a", "old");
    ufs_abort(start_file(f, "/b", "new"));
    assert_int_equal(count_raw(f->root), 1);
}

static void two_writers_of_one_name_do_not_mix(void **state)
{
    struct fixture *f = *state;
    struct ufs_writer *first = start_file(f, "/a", "first");
    struct ufs_writer *second = start_file(f, "/a", "second");

    assert_ok(ufs_commit(second, NULL, &f->err), &f->err);
    assert_content(f, "/a", "second");
    assert_ok(ufs_commit(first, NULL, &f->err), &f->err);
    assert_content(f, "/a", "first");
    assert_int_equal(count_raw(f->root), 1);
}

static void a_file_cannot_take_a_directorys_name(void **state)
{
    struct fixture *f = *state;
    struct ufs_writer *writer;

    put_dir(f, "/d");
    assert_int_equal(ufs_create(f->ufs, "/d", NULL, &writer, &f->err), ALX_ALREADY_EXISTS);
    assert_int_equal(f->err.posix, EISDIR);
    /* The same holds if the directory appears during the write. */
    writer = start_file(f, "/e", "x");
    put_dir(f, "/e");
    assert_int_not_equal(ufs_commit(writer, NULL, &f->err), ALX_OK);
    assert_int_equal(f->err.posix, EISDIR);
    assert_int_equal(count_raw(f->root), 2);
}

static void a_file_below_a_file_is_refused(void **state)
{
    struct fixture *f = *state;
    struct ufs_writer *writer;

    put_file(f, "/a", "x");
    assert_int_equal(ufs_create(f->ufs, "/a/b/c", NULL, &writer, &f->err), ALX_NOT_FOUND);
    assert_int_equal(f->err.posix, ENOTDIR);
}

static void commit_fails_when_the_directory_is_deleted(void **state)
{
    struct fixture *f = *state;
    struct ufs_writer *writer = start_file(f, "/d/a", "x");

    remove_tree(outside(f, "/d"));
    assert_int_equal(ufs_commit(writer, NULL, &f->err), ALX_NOT_FOUND);
    assert_int_equal(count_raw(f->root), 0);
}

static void a_full_disk_fails_the_write_and_leaves_nothing(void **state)
{
    static char data[1 << 20];
    struct fixture *f = *state;
    struct ufs_writer *writer;
    enum alx_code code = ALX_OK;

    put_dir(f, "/small");
    if (mount("tmpfs", outside(f, "/small"), "tmpfs", MS_NOSUID | MS_NODEV, "size=4m") != 0) {
        skip(); /* needs privilege */
    }
    assert_ok(ufs_create(f->ufs, "/small/a", NULL, &writer, &f->err), &f->err);
    for (int i = 0; i < 8 && code == ALX_OK; i++) {
        code = ufs_write(writer, data, sizeof(data) - 1, &f->err);
    }
    enum alx_code again = ufs_write(writer, data, 1, &f->err);
    enum alx_code committed = ufs_commit(writer, NULL, &f->err);
    size_t left = count_raw(outside(f, "/small"));
    bool recovered = ufs_create(f->ufs, "/small/b", NULL, &writer, &f->err) == ALX_OK &&
                     ufs_write(writer, data, sizeof(data), &f->err) == ALX_OK &&
                     ufs_commit(writer, NULL, &f->err) == ALX_OK;
    assert_int_equal(umount(outside(f, "/small")), 0);
    assert_int_equal(code, ALX_RESOURCE_EXHAUSTED);
    assert_int_equal(again, ALX_RESOURCE_EXHAUSTED); /* continuing would leave a hole in the file */
    assert_int_equal(committed, ALX_RESOURCE_EXHAUSTED);
    assert_int_equal(left, 0);
    assert_true(recovered);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, fixture_setup, fixture_teardown)
    const struct CMUnitTest tests[] = {
        TEST(reads_at_any_offset_and_stops_at_the_end),
        TEST(a_reader_sees_its_file_after_it_was_replaced),
        TEST(a_directory_cannot_be_read_as_a_file),
        TEST(a_sparse_file_of_100_gib_is_read_at_its_far_end),
        TEST(pread_once_is_correct_at_every_size),
        TEST(pread_once_returns_no_more_than_requested),
        TEST(one_reader_serves_many_threads),
        TEST(commit_publishes_data_and_attributes_atomically),
        TEST(a_file_without_a_mode_gets_0644),
        TEST(an_aborted_file_leaves_nothing_and_the_old_one_in_place),
        TEST(two_writers_of_one_name_do_not_mix),
        TEST(a_file_cannot_take_a_directorys_name),
        TEST(a_file_below_a_file_is_refused),
        TEST(commit_fails_when_the_directory_is_deleted),
        TEST(a_full_disk_fails_the_write_and_leaves_nothing),
        TEST(failed_append_is_rolled_back),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
