/* A mount of a fake cluster, for one test. */
#ifndef ALX_MOUNT_FIXTURE_H
#define ALX_MOUNT_FIXTURE_H

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>
#include <cmocka.h>

#include "fake_cluster.h"

#define MIB (1u << 20)
#define PATIENCE_MS 60000

struct mounted {
    struct fake_cluster *cluster;
    struct fake_trouble *trouble;
    char point[128];
    char program[PATH_MAX];
    pid_t pid;
};

static inline bool can_mount(void)
{
    return geteuid() == 0 && access("/dev/fuse", R_OK | W_OK) == 0;
}

static inline void pause_ms(long ms)
{
    struct timespec pause = {.tv_sec = ms / 1000, .tv_nsec = ms % 1000 * 1000000};

    (void)nanosleep(&pause, NULL);
}

/* Find alluxio-fuse relative to this test's executable. */
static inline void find_program(char out[PATH_MAX])
{
    char self[PATH_MAX - 64];
    ssize_t bytes = readlink("/proc/self/exe", self, sizeof(self) - 1);
    char *slash;

    assert_true(bytes > 0);
    self[bytes] = '\0';
    slash = strrchr(self, '/');
    *slash = '\0';
    (void)snprintf(out, PATH_MAX, "%s/../bin/alluxio-fuse", self);
}

static inline pid_t start_program(struct mounted *mounted, const char *options)
{
    size_t count = 0, used = 0;
    const char *const *overrides = fake_cluster_overrides(mounted->cluster, &count);
    char texts[40][512];
    char *argv[64];
    size_t at = 0;
    pid_t pid;

    argv[at++] = mounted->program;
    argv[at++] = "mount";
    argv[at++] = "-n";
    argv[at++] = "-o";
    argv[at++] = "no_protect"; /* the directory is removed after umount(2) or a kill */
    for (size_t i = 0; i < count; i++) {
        (void)snprintf(texts[used], sizeof(texts[0]), "-D%s", overrides[i]);
        argv[at++] = texts[used++];
    }
    if (options != NULL) {
        argv[at++] = "-o";
        argv[at++] = (char *)(uintptr_t)options;
    }
    argv[at++] = mounted->point;
    argv[at++] = "/";
    argv[at] = NULL;
    pid = fork();
    if (pid == 0) {
        /* Otherwise the mount would outlive a failed test and keep its output pipe open. */
        (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
        (void)execv(mounted->program, argv);
        _exit(127);
    }
    assert_true(pid > 0);
    return pid;
}

static inline void wait_mounted(struct mounted *mounted)
{
    struct stat at, above;
    struct statvfs space;
    char parent[160];

    (void)snprintf(parent, sizeof(parent), "%s/..", mounted->point);
    for (long waited = 0; waited < PATIENCE_MS; waited += 5) {
        if (stat(mounted->point, &at) == 0 && stat(parent, &above) == 0 &&
            at.st_dev != above.st_dev && statvfs(mounted->point, &space) == 0) {
            return;
        }
        assert_int_equal(waitpid(mounted->pid, NULL, WNOHANG), 0);
        pause_ms(5);
    }
    fail_msg("not mounted within %d ms", PATIENCE_MS);
}

static inline void mount_it(struct mounted *mounted, const struct fake_options *options,
                            const char *mount_options)
{
    mounted->cluster = fake_cluster_start(options);
    mounted->trouble = fake_cluster_trouble(mounted->cluster);
    find_program(mounted->program);
    (void)snprintf(mounted->point, sizeof(mounted->point), "%s/mnt",
                   fake_cluster_directory(mounted->cluster));
    assert_int_equal(mkdir(mounted->point, 0755), 0);
    mounted->pid = start_program(mounted, mount_options);
    wait_mounted(mounted);
}

static inline void unmount_it(struct mounted *mounted)
{
    int status = -1;

    assert_int_equal(umount2(mounted->point, 0), 0);
    assert_int_equal(waitpid(mounted->pid, &status, 0), mounted->pid);
    assert_int_equal(status, 0);
    fake_cluster_stop(mounted->cluster);
}

static inline const char *at_mount(const struct mounted *mounted, const char *name)
{
    static char paths[4][PATH_MAX + 512];
    static unsigned next;
    char *path = paths[next++ % 4];

    (void)snprintf(path, sizeof(paths[0]), "%s/%s", mounted->point, name);
    return path;
}

static inline void check_bytes(const uint8_t *data, size_t length, uint64_t offset, unsigned seed)
{
    size_t at = fake_difference(data, length, offset, seed);

    if (at < length) {
        fail_msg("byte %llu differs", (unsigned long long)(offset + at));
    }
}

static inline void check_file(const struct mounted *mounted, const char *name, uint64_t length,
                              unsigned seed)
{
    uint8_t *data = malloc(length + 10);
    int fd = open(at_mount(mounted, name), O_RDONLY);
    size_t done = 0;

    assert_true(fd >= 0);
    for (;;) {
        ssize_t got = read(fd, data + done, length + 10 - done);

        assert_true(got >= 0);
        if (got == 0) {
            break;
        }
        done += (size_t)got;
    }
    assert_int_equal(done, length);
    check_bytes(data, length, 0, seed);
    assert_int_equal(pread(fd, data, 100, (off_t)(length / 2)),
                     length - length / 2 < 100 ? length - length / 2 : 100);
    check_bytes(data, length - length / 2 < 100 ? length - length / 2 : 100, length / 2, seed);
    assert_int_equal(close(fd), 0);
    free(data);
}

static inline void check_content(struct mounted *mounted, const char *path, const void *want,
                                 uint64_t length)
{
    uint64_t got_length = 0;
    uint8_t *got = NULL;

    /* The kernel sends RELEASE asynchronously, after close(2) has returned. */
    for (long waited = 0; waited < PATIENCE_MS; waited += 5) {
        got = fake_cluster_content(mounted->cluster, path, &got_length);
        if (got != NULL && got_length == length && memcmp(got, want, length) == 0) {
            free(got);
            return;
        }
        free(got);
        pause_ms(5);
    }
    fail_msg("%s: not the content that was written (%llu bytes)", path,
             (unsigned long long)got_length);
}

#endif
