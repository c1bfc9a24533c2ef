/* Helpers shared by the tests of the local driver's namespace operations. */
#ifndef TEST_UFS_LOCAL_FIXTURE_H
#define TEST_UFS_LOCAL_FIXTURE_H

#include "ufs_fixture.h"

#include "common/ufs/ufs_local_internal.h"

#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sched.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <sys/wait.h>

#define MANY_ENTRIES 100000u
#define NOBODY 65534u

/* The entries that a listing visited. */
struct seen {
    size_t count, directories;
    size_t stop_after; /* 0: never */
    char last[LIMIT_NAME_BYTES + 1];
    bool *marks; /* entry "f<i>" sets marks[i] */
};

static inline bool record_entry(void *context, const char *name, const struct ufs_status *status)
{
    struct seen *seen = context;

    seen->count++;
    seen->directories += status->type == UFS_DIRECTORY;
    (void)snprintf(seen->last, sizeof(seen->last), "%s", name);
    if (seen->marks != NULL) {
        unsigned long i = strtoul(name + 1, NULL, 10);

        assert_true(i < MANY_ENTRIES && !seen->marks[i]);
        seen->marks[i] = true;
    }
    return seen->stop_after == 0 || seen->count < seen->stop_after;
}

static inline size_t count_listed(struct fixture *f, const char *path)
{
    struct seen seen = {0};

    assert_ok(ufs_list(f->ufs, path, record_entry, &seen, &f->err), &f->err);
    return seen.count;
}

/* Block openat2() for the rest of this process, like container runtimes that predate Linux 5.6.
 * Return false if there are no seccomp filters, as under qemu-user. */
static inline bool refuse_openat2(void)
{
    struct sock_filter filter[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_openat2, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EPERM),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    const struct sock_fprog program = {.len = sizeof(filter) / sizeof(filter[0]), .filter = filter};

    assert_int_equal(prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0), 0);
    if (prctl(PR_GET_SECCOMP) < 0) {
        print_message("skipped: the tests without openat2(2) need seccomp\n");
        return false;
    }
    assert_int_equal(prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program), 0);
    assert_int_equal(syscall(SYS_openat2, AT_FDCWD, "/", NULL, 0), -1);
    assert_int_equal(errno, EPERM);
    return true;
}

#endif
