/* After kill -9 at any moment, every acknowledged change is present exactly once. The victim is
 * this program, re-executed, because a plain fork would lack the threads that RocksDB has started
 * here. It opens the journal, proposes changes continuously and records acknowledgements in shared
 * memory, while checkpoints are taken frequently. The test runs on each metastore, and also
 * alternates between them. */
#include <dirent.h>
#include <ftw.h>
#include <signal.h>
#include <stdatomic.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "iterations.h"
#include "master/journal/journal.h"
#include "namespace_fixture.h"

#define CHANGES_MAX 200000u
#define IN_FLIGHT 32u
#define ROUNDS (3u + ITERATIONS(9u))

struct shared {
    _Atomic uint32_t started;                  /* names below this number were proposed */
    _Atomic uint8_t acknowledged[CHANGES_MAX]; /* by name */
    _Atomic uint32_t acknowledged_count;
    _Atomic uint32_t repeated; /* changes already made by an earlier run */
};

static struct shared *shared;
static int shared_fd; /* backs @shared; passed to the child */
static char folder[64];

enum stores { ON_HEAP, ON_DISK, ALTERNATING };
static enum stores stores;
static unsigned starts;

static struct namespace *new_namespace(void)
{
    bool disk = stores == ON_DISK || (stores == ALTERNATING && starts % 2 == 1);
    struct metastore_rocks_options rocks;
    struct namespace_options options = {.rocks = disk ? &rocks : NULL};
    struct namespace *ns = NULL;
    char path[80];

    (void)snprintf(path, sizeof(path), "%s/metastore", folder);
    rocks = fixture_rocks(path);
    return namespace_new(&options, &ns, NULL) == ALX_OK ? ns : NULL;
}

static void sleep_ms(long ms)
{
    struct timespec pause = {.tv_nsec = ms * 1000000};

    (void)nanosleep(&pause, NULL);
}

static int remove_visit(const char *path, const struct stat *status, int flag, struct FTW *ftw)
{
    (void)status;
    (void)flag;
    (void)ftw;
    return remove(path);
}

static struct journal_options options_of(void)
{
    struct journal_options options;

    journal_options_init(&options);
    options.folder = folder;
    options.address = "localhost:19200";
    options.checkpoint_entries = 500;
    options.free_bytes_min = 0;
    return options;
}

static void map_shared(void)
{
    shared = mmap(NULL, sizeof(*shared), PROT_READ | PROT_WRITE, MAP_SHARED, shared_fd, 0);
}

static int set_up(void **state)
{
    struct journal_options options;
    struct alx_error error;

    stores = *(enum stores *)*state;
    starts = 0;
    shared_fd = memfd_create("shared", 0); /* inherited by the child */
    assert_true(shared_fd >= 0);
    assert_int_equal(ftruncate(shared_fd, sizeof(*shared)), 0);
    map_shared();
    assert_true(shared != MAP_FAILED);
    (void)snprintf(folder, sizeof(folder), "/tmp/alx-crash-XXXXXX");
    assert_non_null(mkdtemp(folder));
    options = options_of();
    if (journal_format(&options, &error) != ALX_OK) {
        fail_msg("%s", error.message);
    }
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    (void)munmap(shared, sizeof(*shared));
    (void)close(shared_fd);
    return nftw(folder, remove_visit, 16, FTW_DEPTH | FTW_PHYS);
}

/* ---------------------------------------------------------------- the child */

struct slot {
    struct proposal proposal;
    uint32_t number;
    uint8_t packed[512];
};

static struct journal *journal;
static struct namespace *child_ns;
static struct slot slots[IN_FLIGHT];

static void pack_create(struct slot *slot)
{
    Alluxd__Journal__CreateInodes create;
    Alluxd__Journal__NewInode inode;
    Alluxd__Journal__NewInode *inodes[] = {&inode};
    Alluxd__Journal__Command command = create_command(&create, inodes, 1, INODE_ROOT_ID);
    char name[32];

    (void)snprintf(name, sizeof(name), "%u", slot->number);
    new_inode_init(&inode, child_ns, name, false);
    command.has_wall_ms = command.has_operation_high = command.has_operation_low = 1;
    command.wall_ms = FIXTURE_WALL_MS;
    command.operation_high = 1;
    command.operation_low = slot->number + 1;
    slot->proposal.command = slot->packed;
    slot->proposal.command_bytes = alluxd__journal__command__pack(&command, slot->packed);
}

static void propose(struct slot *slot)
{
    slot->number = atomic_fetch_add(&shared->started, 1);
    if (slot->number >= CHANGES_MAX) {
        return;
    }
    pack_create(slot);
    if (journal_propose(journal, &slot->proposal, NULL) != ALX_OK) {
        _exit(3);
    }
}

static void slot_done(struct proposal *proposal)
{
    struct slot *slot = container_of(proposal, struct slot, proposal);

    if (proposal->error.code != ALX_OK) {
        _exit(4);
    }
    shared->repeated += proposal->result.repeated;
    shared->acknowledged[slot->number] = 1;
    shared->acknowledged_count++;
    propose(slot);
}

static _Noreturn void child_main(void)
{
    struct journal_options options = options_of();

    child_ns = new_namespace();
    if (child_ns == NULL || journal_open(&options, child_ns, &journal, NULL) != ALX_OK ||
        journal_wait_ready(journal, 60000, NULL) != ALX_OK) {
        _exit(2);
    }
    if (namespace_is_empty(child_ns)) {
        Alluxd__Journal__Command command = ALLUXD__JOURNAL__COMMAND__INIT;
        Alluxd__Journal__Mount mount = ALLUXD__JOURNAL__MOUNT__INIT;
        Alluxd__Journal__MountInfo info = ALLUXD__JOURNAL__MOUNT_INFO__INIT;
        Alluxd__Journal__CreateInodes create;
        Alluxd__Journal__NewInode inode;
        Alluxd__Journal__NewInode *inodes[] = {&inode};

        (void)create_command(&create, inodes, 1, 0);
        new_inode_init(&inode, child_ns, "", true);
        inode.container = INODE_ROOT_CONTAINER;
        info.has_mount_id = 1;
        info.mount_id = 1;
        info.path = (char *)(uintptr_t) "/";
        info.ufs_uri = (char *)(uintptr_t) "/nowhere";
        mount.mount = &info;
        mount.create = &create;
        command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_MOUNT;
        command.mount = &mount;
        if (journal_change(journal, &command, NULL, NULL) != ALX_OK) {
            _exit(5);
        }
    }
    /* Retry the previous run's last proposals, which may be unacknowledged. */
    {
        uint32_t started = shared->started;

        shared->started = started > IN_FLIGHT ? started - IN_FLIGHT : 0;
    }
    for (unsigned i = 0; i < IN_FLIGHT; i++) {
        slots[i].proposal.done = slot_done;
        propose(&slots[i]);
    }
    for (;;) {
        (void)pause();
    }
}

/* ---------------------------------------------------------------- the parent */

static void check_state(bool *out_checkpoint)
{
    struct journal_options options = options_of();
    struct namespace *ns = new_namespace();
    struct journal *again = NULL;
    struct alx_error error;
    struct journal_status status;
    struct namespace_counts counts;
    uint64_t present = 0;
    uint32_t started = shared->started < CHANGES_MAX ? shared->started : CHANGES_MAX;

    assert_non_null(ns);
    if (journal_open(&options, ns, &again, &error) != ALX_OK ||
        journal_wait_ready(again, 60000, &error) != ALX_OK) {
        fail_msg("%s", error.message);
    }
    namespace_rdlock(ns);
    for (uint32_t i = 0; i < started; i++) {
        char name[32];
        struct inode_view view;
        bool found;

        (void)snprintf(name, sizeof(name), "%u", i);
        found = namespace_child(ns, INODE_ROOT_ID, name, strlen(name), &view);
        if (shared->acknowledged[i] && !found) {
            fail_msg("change %u was acknowledged and is lost", i);
        }
        present += found;
    }
    namespace_counts(ns, &counts);
    assert_int_equal(counts.files, present);
    namespace_rdunlock(ns);
    journal_status(again, &status);
    *out_checkpoint |= status.checkpoint_index > 0;
    journal_close(again);
    namespace_free(ns);
}

static pid_t start_child(void)
{
    char fd[16], which[16], start[16];
    pid_t child;

    (void)snprintf(fd, sizeof(fd), "%d", shared_fd);
    (void)snprintf(which, sizeof(which), "%d", (int)stores);
    (void)snprintf(start, sizeof(start), "%u", starts);
    child = fork();
    if (child == 0) {
        (void)execl("/proc/self/exe", "child", folder, fd, which, start, (char *)NULL);
        _exit(1);
    }
    return child;
}

static void acknowledged_changes_survive_kill_9(void **state)
{
    bool checkpoint = false;

    (void)state;
    /* Run extra rounds until one kill has left a change applied but unacknowledged, and one
     * checkpoint has completed. */
    for (unsigned round = 0;
         round < ROUNDS || ((shared->repeated == 0 || !checkpoint) && round < ROUNDS * 5);
         round++) {
        uint32_t before = shared->acknowledged_count;
        uint64_t deadline = clock_mono_ms(clock_real()) + 60000;
        pid_t child = start_child();
        int status = 0;

        starts++; /* when alternating, the check uses the other metastore */
        assert_true(child > 0);
        /* Kill after a few hundred more changes; the number varies by round. */
        while (shared->acknowledged_count < before + 300 + round % ROUNDS * 130 &&
               clock_mono_ms(clock_real()) < deadline) {
            assert_int_equal(waitpid(child, &status, WNOHANG), 0);
            sleep_ms(1);
        }
        assert_int_equal(kill(child, SIGKILL), 0);
        assert_int_equal(waitpid(child, &status, 0), child);
        assert_true(WIFSIGNALED(status));
        assert_true(shared->acknowledged_count > before);
        check_state(&checkpoint);
    }
    assert_true(checkpoint);
    assert_true(shared->repeated > 0); /* some retries found their change already made */
}

int main(int argc, char **argv)
{
    static enum stores each[] = {ON_HEAP, ON_DISK, ALTERNATING};
    const struct CMUnitTest tests[] = {
        {"on the heap", acknowledged_changes_survive_kill_9, set_up, tear_down, &each[0]},
        {"on disk", acknowledged_changes_survive_kill_9, set_up, tear_down, &each[1]},
        {"alternating", acknowledged_changes_survive_kill_9, set_up, tear_down, &each[2]},
    };

    if (argc == 5) { /* start_child() */
        (void)snprintf(folder, sizeof(folder), "%s", argv[1]);
        shared_fd = (int)strtol(argv[2], NULL, 10);
        stores = (enum stores)strtol(argv[3], NULL, 10);
        starts = (unsigned)strtoul(argv[4], NULL, 10);
        map_shared();
        child_main();
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
