#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/base/io.h"

#define BYTES 3000000u /* more than a pipe holds */

static uint8_t content[BYTES], got[BYTES + 1];

static void on_signal(int number)
{
    (void)number;
}

/* Start or stop a fast timer whose signal has no SA_RESTART. */
static void set_interrupting(bool on)
{
    struct sigaction action = {.sa_handler = on_signal};
    struct itimerval every = {0};

    every.it_interval.tv_usec = every.it_value.tv_usec = on ? 100 : 0;
    assert_int_equal(sigaction(SIGALRM, &action, NULL), 0);
    assert_int_equal(setitimer(ITIMER_REAL, &every, NULL), 0);
}

static void *write_slowly(void *arg)
{
    int fd = *(int *)arg;

    for (size_t done = 0; done < BYTES; done += BYTES / 100) {
        (void)usleep(200); /* let the reader block and be interrupted */
        assert_true(io_write(fd, content + done, BYTES / 100, IO_NEXT));
    }
    (void)close(fd);
    return NULL;
}

static void signals_and_short_reads_lose_no_data(void **state)
{
    pthread_t writer;
    int ends[2];

    (void)state;
    assert_int_equal(pipe(ends), 0);
    set_interrupting(true);
    assert_int_equal(pthread_create(&writer, NULL, write_slowly, &ends[1]), 0);
    assert_int_equal(io_read(ends[0], got, sizeof(got), IO_NEXT), BYTES);
    assert_int_equal(pthread_join(writer, NULL), 0);
    set_interrupting(false);
    assert_memory_equal(got, content, BYTES);
    (void)close(ends[0]);
}

static void reads_and_writes_honour_offsets(void **state)
{
    int fd = memfd_create("test", MFD_CLOEXEC);
    struct alx_error err = {0};

    (void)state;
    assert_true(io_write(fd, content, 100, 50));
    assert_int_equal(io_read(fd, got, 1000, 60), 90); /* short read at EOF */
    assert_memory_equal(got, content + 10, 90);
    assert_int_equal(io_read(fd, got, 1000, 150), 0);
    assert_int_equal(io_read_all(fd, got, 90, 60, "it", &err), ALX_OK);
    assert_int_equal(io_read_all(fd, got, 91, 60, "it", &err), ALX_DATA_LOSS);
    assert_int_equal(io_read(-1, got, 1, 0), -1);
    assert_int_equal(errno, EBADF);
    assert_false(io_write(-1, got, 1, 0));
    assert_int_equal(errno, EBADF);
    (void)close(fd);
}

static int open_temp_file(const char *folder)
{
    char path[64];
    int fd;

    (void)snprintf(path, sizeof(path), "%s/alx_io_test.XXXXXX", folder);
    fd = mkstemp(path);
    assert_true(fd >= 0);
    assert_int_equal(unlink(path), 0);
    return fd;
}

/* Copy within one file system and across two. Some kernels leave the latter to the caller. */
static void range_copy_stops_at_eof(void **state)
{
    const char *folders[] = {"/tmp", "/dev/shm"};
    int from = open_temp_file("/tmp");

    (void)state;
    assert_true(io_write(from, content, BYTES, 0));
    for (size_t i = 0; i < 2; i++) {
        int to = open_temp_file(folders[i]);

        assert_int_equal(io_copy(from, 1000, to, 7, BYTES - 2000), BYTES - 2000);
        assert_int_equal(io_read(to, got, sizeof(got), 7), BYTES - 2000);
        assert_memory_equal(got, content + 1000, BYTES - 2000);
        assert_int_equal(io_copy(from, 1000, to, 7, SIZE_MAX), BYTES - 1000);
        assert_int_equal(io_copy(from, BYTES, to, 0, 1), 0);
        assert_int_equal(io_copy(from, 0, -1, 0, 1), -1);
        assert_int_equal(errno, EBADF);
        (void)close(to);
    }
    (void)close(from);
}

static void missing_directories_are_created(void **state)
{
    char root[] = "/tmp/alx_io_test.XXXXXX", path[64];
    struct alx_error err = {0};

    (void)state;
    assert_non_null(mkdtemp(root));
    (void)snprintf(path, sizeof(path), "%s/a/b", root);
    assert_int_equal(io_make_directories(path, &err), ALX_OK);
    assert_int_equal(io_make_directories(path, &err), ALX_OK);
    assert_int_equal(rmdir(path), 0);
    (void)snprintf(path, sizeof(path), "%s/a/file", root);
    assert_int_equal(mknod(path, S_IFREG | 0600, 0), 0);
    (void)strcat(path, "/below");
    assert_int_not_equal(io_make_directories(path, &err), ALX_OK);
    assert_non_null(strstr(err.message, path));
    *strrchr(path, '/') = '\0';
    assert_int_equal(unlink(path), 0);
    *strrchr(path, '/') = '\0';
    assert_int_equal(rmdir(path), 0);
    assert_int_equal(rmdir(root), 0);
}

static void copy_preserves_holes(void **state)
{
    const off_t length = 64 << 20, at = 30 << 20;
    FILE *from = tmpfile(), *to = tmpfile();
    struct stat status;
    char data[5];

    (void)state;
    assert_true(from != NULL && to != NULL);
    assert_int_equal(ftruncate(fileno(from), length), 0);
    assert_int_equal(ftruncate(fileno(to), length), 0);
    assert_int_equal(io_skip_hole(fileno(from), 0, (uint64_t)length), length);
    assert_int_equal(pwrite(fileno(from), "data", 5, at), 5);
    assert_in_range(io_skip_hole(fileno(from), 0, (uint64_t)length), 1, at);
    assert_int_equal(io_skip_hole(fileno(from), 0, (uint64_t)at / 2), at / 2);
    assert_int_equal(io_skip_hole(fileno(from), (uint64_t)at + 2, (uint64_t)length), at + 2);
    assert_true(io_copy_data(fileno(from), fileno(to), 0, (uint64_t)length));
    assert_int_equal(pread(fileno(to), data, 5, at), 5);
    assert_string_equal(data, "data");
    assert_int_equal(fstat(fileno(to), &status), 0);
    assert_in_range(status.st_blocks * 512, 5, 2 << 20);
    (void)fclose(from);
    (void)fclose(to);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(signals_and_short_reads_lose_no_data),
        cmocka_unit_test(reads_and_writes_honour_offsets),
        cmocka_unit_test(range_copy_stops_at_eof),
        cmocka_unit_test(copy_preserves_holes),
        cmocka_unit_test(missing_directories_are_created),
    };

    for (size_t i = 0; i < BYTES; i++) {
        content[i] = (uint8_t)(i * 131 + (i >> 12));
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
