/* Small files, which are read through the kernel's page cache. Same setup as test_mount.c. */
#include "mount_fixture.h"

#include <pthread.h>
#include <sys/mman.h>

static void wait_for_handles(const struct mounted *mounted, unsigned count)
{
    for (long waited = 0; waited < PATIENCE_MS; waited += 5) {
        if (fake_cluster_counts(mounted->cluster).handles_open == count) {
            return;
        }
        pause_ms(5);
    }
    assert_int_equal(fake_cluster_counts(mounted->cluster).handles_open, count);
}

static void a_small_file_is_held_only_if_it_stays_open(void **state)
{
    struct mounted mounted;
    uint8_t data[10000];
    int fd;

    (void)state;
    if (!can_mount()) {
        skip();
    }
    mount_it(&mounted, &(struct fake_options){0}, NULL);
    fake_cluster_add_file(mounted.cluster, "/f", sizeof(data), 1);
    check_file(&mounted, "f", sizeof(data), 1);
    wait_for_handles(&mounted, 0);
    fd = open(at_mount(&mounted, "f"), O_RDONLY);
    assert_true(fd >= 0);
    assert_int_equal(posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED), 0); /* the kernel drops it */
    assert_int_equal(pread(fd, data, sizeof(data), 0), sizeof(data));
    check_bytes(data, sizeof(data), 0, 1);
    assert_int_equal(close(fd), 0);
    wait_for_handles(&mounted, 0);
    fd = open(at_mount(&mounted, "f"), O_RDONLY);
    assert_true(fd >= 0);
    wait_for_handles(&mounted, 1);
    assert_int_equal(unlink(at_mount(&mounted, "f")), 0);
    assert_int_equal(posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED), 0);
    assert_int_equal(pread(fd, data, sizeof(data), 0), sizeof(data));
    check_bytes(data, sizeof(data), 0, 1);
    assert_int_equal(close(fd), 0);
    unmount_it(&mounted);
}

/* The background thread keeps working afterwards: it gets cache handles for files that stay open,
 * and releases those of closed files. */
static void a_small_file_is_held_while_open_for_writing(void **state)
{
    struct mounted mounted;
    uint8_t data[10000];
    int fd, writer;

    (void)state;
    if (!can_mount()) {
        skip();
    }
    mount_it(&mounted, &(struct fake_options){0}, NULL);
    fake_cluster_add_file(mounted.cluster, "/f", sizeof(data), 1);
    fake_cluster_add_file(mounted.cluster, "/g", sizeof(data), 2);
    check_file(&mounted, "f", sizeof(data), 1);
    check_file(&mounted, "g", sizeof(data), 2);
    wait_for_handles(&mounted, 0);
    fd = open(at_mount(&mounted, "f"), O_RDONLY);
    assert_true(fd >= 0);
    assert_int_equal(posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED), 0);
    assert_int_equal(pread(fd, data, sizeof(data), 0), sizeof(data));
    writer = open(at_mount(&mounted, "f"), O_WRONLY);
    assert_true(writer >= 0);
    assert_int_equal(close(fd), 0);
    fd = open(at_mount(&mounted, "g"), O_RDONLY);
    assert_true(fd >= 0);
    wait_for_handles(&mounted, 2);
    assert_int_equal(close(fd), 0);
    wait_for_handles(&mounted, 1);
    assert_int_equal(close(writer), 0);
    fake_cluster_evict(mounted.cluster, "/f"); /* no handle blocks the eviction */
    wait_for_handles(&mounted, 0);
    unmount_it(&mounted);
}

static void check_start(int fd, const char *expected)
{
    char data[100];

    assert_int_equal(posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED), 0);
    assert_int_equal(pread(fd, data, sizeof(data), 0), strlen(expected));
    assert_memory_equal(data, expected, strlen(expected));
}

/* An existing reader shares the page cache with the writer and with later readers. */
static void readers_of_a_small_file_see_what_is_written(void **state)
{
    struct mounted mounted;
    int first, reader, writer;

    (void)state;
    if (!can_mount()) {
        skip();
    }
    mount_it(&mounted, &(struct fake_options){0}, NULL);
    fake_cluster_add_file(mounted.cluster, "/f", 10000, 1);
    first = open(at_mount(&mounted, "f"), O_RDONLY); /* holds the old version */
    assert_true(first >= 0);
    writer = open(at_mount(&mounted, "f"), O_WRONLY | O_TRUNC);
    assert_int_equal(write(writer, "new", 3), 3);
    assert_int_equal(close(writer), 0);
    check_start(first, "new");
    reader = open(at_mount(&mounted, "f"), O_RDONLY);
    assert_true(reader >= 0);
    check_start(reader, "new");
    assert_int_equal(close(reader), 0);
    assert_int_equal(close(first), 0);
    unmount_it(&mounted);
}

static void readers_of_cached_pages_see_writes_in_progress(void **state)
{
    struct mounted mounted;
    int reader, second, writer;

    (void)state;
    if (!can_mount()) {
        skip();
    }
    mount_it(&mounted, &(struct fake_options){0}, NULL);
    fake_cluster_add_file(mounted.cluster, "/f", 10000, 1);
    check_file(&mounted, "f", 10000, 1);
    reader = open(at_mount(&mounted, "f"), O_RDONLY);
    assert_true(reader >= 0);
    writer = open(at_mount(&mounted, "f"), O_WRONLY | O_TRUNC);
    assert_int_equal(write(writer, "new", 3), 3);
    check_start(reader, "new");
    second = open(at_mount(&mounted, "f"), O_RDONLY);
    assert_true(second >= 0);
    assert_int_equal(close(writer), 0);
    check_start(reader, "new");
    writer = open(at_mount(&mounted, "f"), O_WRONLY | O_TRUNC);
    assert_int_equal(write(writer, "newer", 5), 5);
    check_start(second, "newer");
    assert_int_equal(close(writer), 0);
    check_start(second, "newer");
    assert_int_equal(close(second), 0);
    assert_int_equal(close(reader), 0);
    unmount_it(&mounted);
}

/* Another client replaces the file before the mount has a cache handle for the old version. */
static void dropped_pages_are_never_read_from_another_version(void **state)
{
    struct mounted mounted;
    uint8_t data[10000];
    int fd;

    (void)state;
    if (!can_mount()) {
        skip();
    }
    mount_it(&mounted, &(struct fake_options){0}, NULL);
    fake_cluster_add_file(mounted.cluster, "/f", sizeof(data), 1);
    check_file(&mounted, "f", sizeof(data), 1);
    wait_for_handles(&mounted, 0);
    fd = open(at_mount(&mounted, "f"), O_RDONLY);
    assert_true(fd >= 0);
    fake_cluster_rewrite(mounted.cluster, "/f", sizeof(data), 2);
    assert_int_equal(posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED), 0);
    if (pread(fd, data, sizeof(data), 0) < 0) {
        assert_int_equal(errno, ESTALE);
    } else { /* on a slow machine, the mount got the handle first */
        check_bytes(data, sizeof(data), 0, 1);
    }
    assert_int_equal(close(fd), 0);
    unmount_it(&mounted);
}

static void holding_an_open_file_is_retried(void **state)
{
    struct mounted mounted;
    int fd;

    (void)state;
    if (!can_mount()) {
        skip();
    }
    mount_it(&mounted, &(struct fake_options){0}, NULL);
    fake_cluster_add_file(mounted.cluster, "/f", 10000, 1);
    check_file(&mounted, "f", 10000, 1);
    wait_for_handles(&mounted, 0);
    atomic_store(&mounted.trouble->open_expires, 1); /* the first open times out */
    fd = open(at_mount(&mounted, "f"), O_RDONLY);
    assert_true(fd >= 0);
    wait_for_handles(&mounted, 1);
    assert_int_equal(atomic_load(&mounted.trouble->open_expires), 0);
    assert_int_equal(close(fd), 0);
    unmount_it(&mounted);
}

static void a_reader_sees_data_written_before_unlink(void **state)
{
    struct mounted mounted;
    int reader, writer;

    (void)state;
    if (!can_mount()) {
        skip();
    }
    mount_it(&mounted, &(struct fake_options){0}, NULL);
    fake_cluster_add_file(mounted.cluster, "/f", 10000, 1);
    reader = open(at_mount(&mounted, "f"), O_RDONLY); /* holds the old version */
    assert_true(reader >= 0);
    writer = open(at_mount(&mounted, "f"), O_WRONLY | O_TRUNC);
    assert_int_equal(write(writer, "new", 3), 3);
    assert_int_equal(close(writer), 0);
    assert_int_equal(unlink(at_mount(&mounted, "f")), 0);
    check_start(reader, "new");
    assert_int_equal(close(reader), 0);
    unmount_it(&mounted);
}

/* An evicted file is reloaded from the UFS, where it may have changed. */
static void an_evicted_file_is_revalidated(void **state)
{
    struct mounted mounted;

    (void)state;
    if (!can_mount()) {
        skip();
    }
    mount_it(&mounted, &(struct fake_options){0}, NULL);
    fake_cluster_add_file(mounted.cluster, "/f", 10000, 1);
    check_file(&mounted, "f", 10000, 1);
    wait_for_handles(&mounted, 0);
    fake_cluster_change_ufs(mounted.cluster, "/f", 9000, 2);
    fake_cluster_evict(mounted.cluster, "/f");
    check_file(&mounted, "f", 9000, 2);
    unmount_it(&mounted);
}

/* Unmounting does not wait for the worker. */
static void a_mount_ends_while_the_worker_hangs(void **state)
{
    struct mounted mounted;
    int fds[3];

    (void)state;
    if (!can_mount()) {
        skip();
    }
    mount_it(&mounted, &(struct fake_options){0}, NULL);
    fake_cluster_add_file(mounted.cluster, "/f", 10000, 1);
    check_file(&mounted, "f", 10000, 1);
    wait_for_handles(&mounted, 0);
    atomic_store(&mounted.trouble->handles_silent, true);
    for (size_t i = 0; i < 3; i++) {
        fds[i] = open(at_mount(&mounted, "f"), O_RDONLY);
        assert_true(fds[i] >= 0);
    }
    for (size_t i = 0; i < 3; i++) {
        assert_int_equal(close(fds[i]), 0);
    }
    assert_int_equal(umount2(mounted.point, 0), 0);
    assert_int_equal(waitpid(mounted.pid, NULL, 0), mounted.pid);
    atomic_store(&mounted.trouble->handles_silent, false);
    fake_cluster_stop(mounted.cluster);
}

/* Another client then rewrites the file. Existing readers keep this mount's version. */
static void readers_keep_the_version_that_this_mount_wrote(void **state)
{
    struct mounted mounted;
    struct stat status;
    uint8_t data[10000];
    int reader, writer, truncated;

    (void)state;
    if (!can_mount()) {
        skip();
    }
    mount_it(&mounted, &(struct fake_options){0}, "attr_timeout=0,entry_timeout=0");
    fake_cluster_add_file(mounted.cluster, "/f", 10000, 1);
    fake_cluster_add_file(mounted.cluster, "/g", 10000, 3);
    reader = open(at_mount(&mounted, "f"), O_RDONLY);
    assert_true(reader >= 0);
    writer = open(at_mount(&mounted, "f"), O_WRONLY | O_TRUNC);
    assert_int_equal(write(writer, "new", 3), 3);
    assert_int_equal(close(writer), 0);
    wait_for_handles(&mounted, 2); /* for the old and the new version */
    truncated = open(at_mount(&mounted, "g"), O_RDONLY);
    assert_true(truncated >= 0);
    assert_int_equal(truncate(at_mount(&mounted, "g"), 5000), 0);
    wait_for_handles(&mounted, 4);
    fake_cluster_rewrite(mounted.cluster, "/f", 20000, 2);
    fake_cluster_rewrite(mounted.cluster, "/g", 20000, 2);
    check_start(reader, "new");
    assert_int_equal(fstat(reader, &status), 0);
    assert_int_equal(status.st_size, 3);
    assert_int_equal(posix_fadvise(truncated, 0, 0, POSIX_FADV_DONTNEED), 0);
    assert_int_equal(pread(truncated, data, sizeof(data), 0), 5000);
    check_bytes(data, 5000, 0, 3);
    assert_int_equal(close(truncated), 0);
    assert_int_equal(close(reader), 0);
    check_file(&mounted, "f", 20000, 2);
    unmount_it(&mounted);
}

/* The worker refuses the commit. The file is unchanged, also for open descriptors and mappings. */
static void a_failed_rewrite_changes_nothing(void **state)
{
    struct mounted mounted;
    uint8_t data[10000];
    uint8_t *map;
    int reader, writer;

    (void)state;
    if (!can_mount()) {
        skip();
    }
    mount_it(&mounted, &(struct fake_options){0}, NULL);
    fake_cluster_add_file(mounted.cluster, "/f", sizeof(data), 1);
    reader = open(at_mount(&mounted, "f"), O_RDONLY);
    assert_true(reader >= 0);
    map = mmap(NULL, sizeof(data), PROT_READ, MAP_SHARED, reader, 0);
    assert_ptr_not_equal(map, MAP_FAILED);
    check_bytes(map, sizeof(data), 0, 1);
    writer = open(at_mount(&mounted, "f"), O_WRONLY);
    assert_int_equal(pwrite(writer, "new", 3, 0), 3);
    assert_int_equal(pread(reader, data, sizeof(data), 0), sizeof(data));
    assert_memory_equal(data, "new", 3);
    atomic_store(&mounted.trouble->commits_fail, 1);
    assert_int_equal(close(writer), -1);
    for (long waited = 0; waited < PATIENCE_MS && memcmp(data, "new", 3) == 0; waited += 5) {
        pause_ms(5); /* RELEASE arrives after close(2) has returned */
        assert_int_equal(pread(reader, data, sizeof(data), 0), sizeof(data));
    }
    check_bytes(data, sizeof(data), 0, 1);
    assert_int_equal(posix_fadvise(reader, 0, 0, POSIX_FADV_DONTNEED), 0);
    assert_int_equal(pread(reader, data, sizeof(data), 0), sizeof(data));
    check_bytes(data, sizeof(data), 0, 1);
    check_bytes(map, sizeof(data), 0, 1);
    assert_int_equal(munmap(map, sizeof(data)), 0);
    assert_int_equal(close(reader), 0);
    check_file(&mounted, "f", sizeof(data), 1);
    unmount_it(&mounted);
}

/* The first open has no cache handle, but the second one does. */
static void a_reader_uses_the_cache_handle_of_another_open(void **state)
{
    struct mounted mounted;
    struct timespec times[2] = {{.tv_nsec = UTIME_OMIT}, {.tv_sec = 1000000000}};
    uint8_t data[10000];
    int first, second;

    (void)state;
    if (!can_mount()) {
        skip();
    }
    mount_it(&mounted, &(struct fake_options){0}, NULL);
    fake_cluster_add_file(mounted.cluster, "/f", sizeof(data), 1);
    check_file(&mounted, "f", sizeof(data), 1);
    wait_for_handles(&mounted, 0);
    first = open(at_mount(&mounted, "f"), O_RDONLY);
    assert_true(first >= 0);
    assert_int_equal(utimensat(AT_FDCWD, at_mount(&mounted, "f"), times, 0), 0);
    second = open(at_mount(&mounted, "f"), O_RDONLY);
    assert_true(second >= 0);
    assert_int_equal(unlink(at_mount(&mounted, "f")), 0);
    assert_int_equal(posix_fadvise(first, 0, 0, POSIX_FADV_DONTNEED), 0);
    assert_int_equal(pread(first, data, sizeof(data), 0), sizeof(data));
    check_bytes(data, sizeof(data), 0, 1);
    assert_int_equal(close(first), 0);
    assert_int_equal(close(second), 0);
    unmount_it(&mounted);
}

static void *open_and_read_new(void *path)
{
    char data[100] = {0};
    int fd = open(path, O_RDONLY);

    assert_true(fd >= 0);
    assert_int_equal(read(fd, data, sizeof(data)), 3);
    assert_memory_equal(data, "new", 3);
    assert_int_equal(close(fd), 0);
    return NULL;
}

/* The worker was unresponsive when the mount tried to hold the new version for existing readers. */
static void a_version_that_is_not_held_is_readable_with_direct_io(void **state)
{
    struct mounted mounted;
    pthread_t thread;
    int reader, writer, last;

    (void)state;
    if (!can_mount()) {
        skip();
    }
    mount_it(&mounted, &(struct fake_options){0}, "direct_io");
    fake_cluster_add_file(mounted.cluster, "/f", 10000, 1);
    reader = open(at_mount(&mounted, "f"), O_RDONLY);
    assert_true(reader >= 0);
    writer = open(at_mount(&mounted, "f"), O_WRONLY | O_TRUNC);
    last = dup(writer);
    assert_int_equal(write(writer, "new", 3), 3);
    assert_int_equal(close(writer), 0);
    atomic_store(&mounted.trouble->handles_silent, true);
    assert_int_equal(close(last), 0);
    pause_ms(500); /* the mount tries for this long */
    assert_int_equal(pthread_create(&thread, NULL, open_and_read_new,
                                    (void *)(uintptr_t)at_mount(&mounted, "f")),
                     0);
    pause_ms(100);
    atomic_store(&mounted.trouble->handles_silent, false);
    assert_int_equal(pthread_join(thread, NULL), 0);
    assert_int_equal(close(reader), 0);
    unmount_it(&mounted);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_small_file_is_held_only_if_it_stays_open),
        cmocka_unit_test(a_small_file_is_held_while_open_for_writing),
        cmocka_unit_test(readers_of_a_small_file_see_what_is_written),
        cmocka_unit_test(readers_of_cached_pages_see_writes_in_progress),
        cmocka_unit_test(dropped_pages_are_never_read_from_another_version),
        cmocka_unit_test(holding_an_open_file_is_retried),
        cmocka_unit_test(a_reader_sees_data_written_before_unlink),
        cmocka_unit_test(an_evicted_file_is_revalidated),
        cmocka_unit_test(a_mount_ends_while_the_worker_hangs),
        cmocka_unit_test(readers_keep_the_version_that_this_mount_wrote),
        cmocka_unit_test(a_failed_rewrite_changes_nothing),
        cmocka_unit_test(a_reader_uses_the_cache_handle_of_another_open),
        cmocka_unit_test(a_version_that_is_not_held_is_readable_with_direct_io),
    };

    (void)signal(SIGPIPE, SIG_IGN);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
