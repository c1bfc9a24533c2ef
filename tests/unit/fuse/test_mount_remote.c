/* A mount on a host without a worker: files over the staging limit, and files that are read or
 * changed during a sequential write. */
#include "mount_fixture.h"

#define MUST_CACHE "alluxio.user.file.writetype.default=MUST_CACHE"

static const char *const extra[] = {MUST_CACHE, "alluxd.user.file.private.size=2MB", NULL};
static const struct fake_options remote = {.block_bytes = MIB, .no_handle = true, .extra = extra};
static const struct fake_options unbounded = {
    .block_bytes = MIB, .no_handle = true, .extra = (const char *const[]){MUST_CACHE, NULL}};

static int open_to(const struct mounted *mounted, const char *name, int flags)
{
    int fd = open(at_mount(mounted, name), flags, 0644);

    assert_true(fd >= 0);
    return fd;
}

static void write_all(int fd, const uint8_t *data, size_t bytes)
{
    while (bytes > 0) {
        ssize_t done = write(fd, data, bytes);

        assert_true(done > 0);
        data += done;
        bytes -= (size_t)done;
    }
}

/* Append to a file whose old version has a run of zeros before or after the staging limit. */
static void check_append_to_long_file(struct mounted *mounted, uint64_t zeros_at, uint64_t zeros,
                                      uint64_t length)
{
    uint8_t *want = malloc(length + 2);
    int fd = open_to(mounted, "long", O_CREAT | O_TRUNC | O_WRONLY);

    fake_fill(want, length + 2, 0, 1);
    memset(want + zeros_at, 0, zeros);
    write_all(fd, want, length);
    assert_int_equal(close(fd), 0);
    fd = open_to(mounted, "long", O_RDWR | O_APPEND);
    write_all(fd, want + length, 1);
    write_all(fd, want + length + 1, 1);
    assert_int_equal(close(fd), 0);
    check_content(mounted, "/long", want, length + 2);
    free(want);
}

static void long_files_with_zeros_are_appended_to(void **state)
{
    struct mounted mounted;

    (void)state;
    if (!can_mount()) {
        skip();
    }
    mount_it(&mounted, &remote, NULL);
    check_append_to_long_file(&mounted, 2 * MIB, MIB, 4 * MIB);
    check_append_to_long_file(&mounted, MIB, MIB, 3 * MIB);
    check_append_to_long_file(&mounted, MIB, 2 * MIB, 3 * MIB); /* up to the end */
    unmount_it(&mounted);
}

/* A read completes the data so far. The next write continues from there without copying it. */
static void long_files_are_read_while_they_are_written(void **state)
{
    uint8_t *want = malloc(3 * MIB + 1);
    struct mounted mounted;
    char seen[4];
    int fd, reader;

    (void)state;
    if (!can_mount()) {
        skip();
    }
    fake_fill(want, 3 * MIB + 1, 0, 2);
    mount_it(&mounted, &unbounded, NULL);
    fd = open_to(&mounted, "f", O_CREAT | O_WRONLY);
    write_all(fd, want, 3 * MIB);
    reader = open_to(&mounted, "f", O_RDONLY | O_DIRECT); /* bypass the page cache */
    assert_int_equal(pread(reader, seen, 4, 100), 4);
    assert_memory_equal(seen, want + 100, 4);
    atomic_store(&mounted.trouble->bytes_written, 0);
    write_all(fd, want + 3 * MIB, 1);
    assert_int_equal(fsync(fd), 0); /* now visible to other clients */
    check_content(&mounted, "/f", want, 3 * MIB + 1);
    assert_int_equal(atomic_load(&mounted.trouble->bytes_written), 1);
    assert_int_equal(ftruncate(fd, 0), 0);
    assert_int_equal(pwrite(fd, want, MIB, 0), MIB);
    assert_int_equal(close(reader), 0);
    assert_int_equal(close(fd), 0);
    check_content(&mounted, "/f", want, MIB);
    free(want);
    unmount_it(&mounted);
}

static void an_interrupted_reader_leaves_the_file_to_its_writer(void **state)
{
    struct mounted mounted;
    int status = 0, fd, reader;
    pid_t child;

    (void)state;
    if (!can_mount()) {
        skip();
    }
    mount_it(&mounted, &remote, "attr_timeout=600,entry_timeout=600");
    fd = open_to(&mounted, "f", O_CREAT | O_WRONLY);
    write_all(fd, (const uint8_t *)"one", 3);
    reader = open_to(&mounted, "f", O_RDONLY | O_DIRECT);
    atomic_store(&mounted.trouble->master_unavailable, 1000000);
    child = fork();
    if (child == 0) {
        char buffer[3];

        (void)!read(reader, buffer, 3);
        _exit(0);
    }
    pause_ms(100);
    assert_int_equal(kill(child, SIGKILL), 0);
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFSIGNALED(status));
    atomic_store(&mounted.trouble->master_unavailable, 0);
    write_all(fd, (const uint8_t *)"two", 3);
    assert_int_equal(close(reader), 0);
    assert_int_equal(close(fd), 0);
    check_content(&mounted, "/f", "onetwo", 6);
    unmount_it(&mounted);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(long_files_with_zeros_are_appended_to),
        cmocka_unit_test(long_files_are_read_while_they_are_written),
        cmocka_unit_test(an_interrupted_reader_leaves_the_file_to_its_writer),
    };

    (void)signal(SIGPIPE, SIG_IGN);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
