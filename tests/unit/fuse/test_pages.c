/* Small files, which are read through the kernel's page cache. As test_mount.c. */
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

static void a_small_file_is_held_only_by_who_has_it_open_for_long(void **state)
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

/* The keeper of open files goes on after it: it fetches what is open for long, and gives back what was closed. */
static void a_small_file_is_kept_for_who_may_write_it(void **state)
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
    fake_cluster_evict(mounted.cluster, "/f"); /* nobody is in the way */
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

/* Who has it open shares the kernel's pages with the writer, and with who opens it next. */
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
    first = open(at_mount(&mounted, "f"), O_RDONLY); /* holds the old content */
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

static void readers_of_what_the_kernel_has_see_what_is_being_written(void **state)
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

/* Others replace the file before the worker was asked for the old content. */
static void what_the_kernel_dropped_is_never_taken_from_another_file(void **state)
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
    } else { /* so slow a machine that the worker was asked before */
        check_bytes(data, sizeof(data), 0, 1);
    }
    assert_int_equal(close(fd), 0);
    unmount_it(&mounted);
}

static void the_worker_is_asked_until_it_has_what_is_open(void **state)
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
    atomic_store(&mounted.trouble->open_expires, 1); /* the first answer */
    fd = open(at_mount(&mounted, "f"), O_RDONLY);
    assert_true(fd >= 0);
    wait_for_handles(&mounted, 1);
    assert_int_equal(atomic_load(&mounted.trouble->open_expires), 0);
    assert_int_equal(close(fd), 0);
    unmount_it(&mounted);
}

static void who_has_it_open_reads_what_was_written_before_it_was_removed(void **state)
{
    struct mounted mounted;
    int reader, writer;

    (void)state;
    if (!can_mount()) {
        skip();
    }
    mount_it(&mounted, &(struct fake_options){0}, NULL);
    fake_cluster_add_file(mounted.cluster, "/f", 10000, 1);
    reader = open(at_mount(&mounted, "f"), O_RDONLY); /* holds the old content */
    assert_true(reader >= 0);
    writer = open(at_mount(&mounted, "f"), O_WRONLY | O_TRUNC);
    assert_int_equal(write(writer, "new", 3), 3);
    assert_int_equal(close(writer), 0);
    assert_int_equal(unlink(at_mount(&mounted, "f")), 0);
    check_start(reader, "new");
    assert_int_equal(close(reader), 0);
    unmount_it(&mounted);
}

/* What the worker does not have any more comes from the store, where it may have changed. */
static void what_left_the_cache_is_asked_for_again(void **state)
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

/* Nobody has to wait for it at the end. */
static void a_mount_ends_while_the_worker_is_silent(void **state)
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

/* Another client gives the file a new content, too. Who has it open goes on with this mount's. */
static void what_this_mount_wrote_stays_for_who_has_it_open(void **state)
{
    struct mounted mounted;
    struct stat status;
    uint8_t data[10000];
    int reader, writer, cut;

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
    wait_for_handles(&mounted, 2); /* of the old content, and of the new one */
    cut = open(at_mount(&mounted, "g"), O_RDONLY);
    assert_true(cut >= 0);
    assert_int_equal(truncate(at_mount(&mounted, "g"), 5000), 0);
    wait_for_handles(&mounted, 4);
    fake_cluster_rewrite(mounted.cluster, "/f", 20000, 2);
    fake_cluster_rewrite(mounted.cluster, "/g", 20000, 2);
    check_start(reader, "new");
    assert_int_equal(fstat(reader, &status), 0);
    assert_int_equal(status.st_size, 3);
    assert_int_equal(posix_fadvise(cut, 0, 0, POSIX_FADV_DONTNEED), 0);
    assert_int_equal(pread(cut, data, sizeof(data), 0), 5000);
    check_bytes(data, 5000, 0, 3);
    assert_int_equal(close(cut), 0);
    assert_int_equal(close(reader), 0);
    check_file(&mounted, "f", 20000, 2);
    unmount_it(&mounted);
}

/* The worker refuses what was written: the file is as it was, also for who has it open or mapped. */
static void a_rewriting_that_fails_changes_nothing(void **state)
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
        pause_ms(5); /* the mount hears of the last close after close(2) has returned */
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

/* The one who opened it first holds nothing, the next one does. */
static void who_holds_nothing_reads_what_others_hold(void **state)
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

static void *read_anew(void *path)
{
    char data[100] = {0};
    int fd = open(path, O_RDONLY);

    assert_true(fd >= 0);
    assert_int_equal(read(fd, data, sizeof(data)), 3);
    assert_memory_equal(data, "new", 3);
    assert_int_equal(close(fd), 0);
    return NULL;
}

/* The worker was silent when the mount wanted to hold what it had written, for who has it open. */
static void what_is_not_held_can_be_read_past_the_page_cache(void **state)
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
    pause_ms(500); /* so long it tries */
    assert_int_equal(
        pthread_create(&thread, NULL, read_anew, (void *)(uintptr_t)at_mount(&mounted, "f")), 0);
    pause_ms(100);
    atomic_store(&mounted.trouble->handles_silent, false);
    assert_int_equal(pthread_join(thread, NULL), 0);
    assert_int_equal(close(reader), 0);
    unmount_it(&mounted);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_small_file_is_held_only_by_who_has_it_open_for_long),
        cmocka_unit_test(a_small_file_is_kept_for_who_may_write_it),
        cmocka_unit_test(readers_of_a_small_file_see_what_is_written),
        cmocka_unit_test(readers_of_what_the_kernel_has_see_what_is_being_written),
        cmocka_unit_test(what_the_kernel_dropped_is_never_taken_from_another_file),
        cmocka_unit_test(the_worker_is_asked_until_it_has_what_is_open),
        cmocka_unit_test(who_has_it_open_reads_what_was_written_before_it_was_removed),
        cmocka_unit_test(what_left_the_cache_is_asked_for_again),
        cmocka_unit_test(a_mount_ends_while_the_worker_is_silent),
        cmocka_unit_test(what_this_mount_wrote_stays_for_who_has_it_open),
        cmocka_unit_test(a_rewriting_that_fails_changes_nothing),
        cmocka_unit_test(who_holds_nothing_reads_what_others_hold),
        cmocka_unit_test(what_is_not_held_can_be_read_past_the_page_cache),
    };

    (void)signal(SIGPIPE, SIG_IGN);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
