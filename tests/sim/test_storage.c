/* The journal on its real storage (RocksDB's files, the manifests, the identity), with crashes in
 * the middle of a write and with disk errors. This verifies what the simulated disk of world.h
 * assumes: wherever a write is torn, every acknowledged change survives, the change in flight is
 * atomic, and the journal keeps working.
 *
 * The functions here intercept calls to libc. The n-th operation of one kind on the log's files
 * either fails or cuts the power: the process dies, and the unsynced part of the write-ahead log
 * (WAL) is torn. The seed determines the faults, but not how RocksDB's threads interleave. For
 * SIM_SEEDS and SIM_FIRST, see test_masters.c. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/log.h"
#include "common/base/map.h"
#include "master/journal/journal.h"

#define READY_MS 60000u
#define CHANGES 40u /* maximum per process run */
#define RUNS 10u
#define SPACE "test"
#define SECTOR_BYTES 512u

/* ---------------------------------------------------------------- the disk */

enum disk_operation {
    DISK_APPEND, /* to the WAL */
    DISK_COMMIT, /* a sync of the WAL */
    DISK_WRITE,  /* tables, and RocksDB's own metadata */
    DISK_SYNC,   /* of those, or of the folder */
    DISK_ALLOCATE,
    DISK_RENAME,
    DISK_UNLINK,
    DISK_OPERATIONS,
};

enum verdict { PROCEED, FAIL, DIE };

static struct {
    enum disk_operation operation;
    uint64_t at; /* which operation of that kind, from 1; 0: none */
    enum verdict verdict;
    int error;
    bool done; /* the operation still reaches the disk; a write always does in part */
    _Atomic uint64_t random;
    _Atomic uint64_t counts[DISK_OPERATIONS];
} fault;

/* The range of the WAL that is written but not synced. */
static struct {
    _Atomic int fd;
    _Atomic off_t start, end;
} unsynced;

#define REAL(name) ((__typeof__(&name))dlsym(RTLD_NEXT, #name))

static uint64_t draw(uint64_t bound)
{
    fault.random = hash_u64(fault.random + 0x9e3779b97f4a7c15u);
    return (fault.random >> 16) % bound;
}

static enum verdict next_verdict(enum disk_operation operation, const char *path)
{
    if (strstr(path, "/raft") == NULL) {
        return PROCEED;
    }
    return ++fault.counts[operation] == fault.at && operation == fault.operation ? fault.verdict
                                                                                 : PROCEED;
}

/* Get the path of @fd, and return true if it is a WAL. */
static bool find_path(int fd, char out[PATH_MAX])
{
    char link[32];
    ssize_t bytes;

    (void)snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
    bytes = readlink(link, out, PATH_MAX - 1);
    out[bytes < 0 ? 0 : bytes] = '\0';
    return strstr(out, "/raft/") != NULL && strstr(out, ".log") != NULL;
}

/* Tear the unsynced range: each sector keeps all of its new data, a prefix of them, or none. */
static void tear(void)
{
    static const char zeros[SECTOR_BYTES];

    for (off_t at = unsynced.start, end = unsynced.end; at < end;) {
        size_t sector = SECTOR_BYTES - (size_t)at % SECTOR_BYTES;
        size_t kept = draw(3) == 0 ? 0 : draw(2) == 0 ? sector : draw(sector);

        if (pwrite(unsynced.fd, zeros, sector - kept, at + (off_t)kept) < 0) {
            abort();
        }
        at += (off_t)sector;
    }
    unsynced.end = 0;
}

static void die(void)
{
    (void)kill(getpid(), SIGKILL);
    (void)pause();
}

static bool is_done(enum verdict verdict)
{
    return verdict == PROCEED || fault.done;
}

/* Apply @verdict after an operation, whether or not it was performed. */
static int finish_operation(enum verdict verdict, int result)
{
    if (verdict == DIE) {
        die();
    }
    errno = verdict == FAIL ? fault.error : errno;
    return verdict == FAIL ? -1 : result;
}

/* A write that extends a file leaves a prefix, since the file's size is updated last. */
ssize_t write(int fd, const void *data, size_t bytes)
{
    char path[PATH_MAX];
    bool wal = find_path(fd, path);
    enum verdict verdict = next_verdict(wal ? DISK_APPEND : DISK_WRITE, path);
    ssize_t written = REAL(write)(fd, data, verdict == PROCEED || wal ? bytes : draw(bytes + 1));

    if (wal && written > 0) {
        off_t end = lseek(fd, 0, SEEK_CUR);

        unsynced.start = unsynced.end != 0 && unsynced.fd == fd ? unsynced.start : end - written;
        unsynced.fd = fd;
        unsynced.end = end;
    }
    if (wal && verdict != PROCEED) {
        tear();
    }
    return verdict == PROCEED ? written : finish_operation(verdict, 0);
}

/* The folder is in memory, so there is nothing to sync. */
int fdatasync(int fd)
{
    char path[PATH_MAX];
    bool wal = find_path(fd, path);
    enum verdict verdict = next_verdict(wal ? DISK_COMMIT : DISK_SYNC, path);

    if (wal && unsynced.fd == fd) {
        if (!is_done(verdict)) {
            tear();
        }
        unsynced.end = 0;
    }
    return finish_operation(verdict, 0);
}

int fsync(int fd)
{
    return fdatasync(fd);
}

int fallocate(int fd, int mode, off_t offset, off_t bytes)
{
    char path[PATH_MAX];
    enum verdict verdict = find_path(fd, path) ? next_verdict(DISK_ALLOCATE, path) : PROCEED;

    return finish_operation(verdict,
                            is_done(verdict) ? REAL(fallocate)(fd, mode, offset, bytes) : 0);
}

int rename(const char *from, const char *to)
{
    enum verdict verdict = next_verdict(DISK_RENAME, from);

    return finish_operation(verdict, is_done(verdict) ? REAL(rename)(from, to) : 0);
}

int unlink(const char *path)
{
    enum verdict verdict = next_verdict(DISK_UNLINK, path);

    return finish_operation(verdict, is_done(verdict) ? REAL(unlink)(path) : 0);
}

/* ---------------------------------------------------------------- a master's journal */

struct master {
    char folder[64];
    struct journal_options options;
    struct namespace *ns;
    struct journal *journal;
};

static enum alx_code start(struct master *master, struct alx_error *err)
{
    enum alx_code code = namespace_new(NULL, &master->ns, err);

    if (code == ALX_OK) {
        code = journal_open(&master->options, master->ns, &master->journal, err);
    }
    return code == ALX_OK ? journal_wait_ready(master->journal, READY_MS, err) : code;
}

static void key_of(uint64_t number, char out[32])
{
    (void)snprintf(out, 32, "%020" PRIu64, number);
}

/* Return the size of a value. Some are large, so that writes span blocks. */
static size_t value_bytes(uint64_t number)
{
    return hash_u64(number) % 5 == 0 ? hash_u64(number + 1) % 40000 : number % 60;
}

static enum alx_code set_key(struct master *master, uint64_t number, struct alx_error *err)
{
    Alluxd__Journal__Command command = ALLUXD__JOURNAL__COMMAND__INIT;
    Alluxd__Journal__SetKeys set = ALLUXD__JOURNAL__SET_KEYS__INIT;
    Alluxd__Journal__KeyValue pair = ALLUXD__JOURNAL__KEY_VALUE__INIT, *pairs[] = {&pair};
    struct namespace_result result;
    static char value[40001];
    char key[32];

    key_of(number, key);
    memset(value, 'a' + (int)(number % 26), sizeof(value));
    value[value_bytes(number)] = '\0';
    pair.space = (char *)(uintptr_t)SPACE;
    pair.key = key;
    pair.value = value;
    set.n_keys = 1;
    set.keys = pairs;
    command.has_wall_ms = true;
    command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_SET_KEYS;
    command.set_keys = &set;
    return journal_change(master->journal, &command, &result, err);
}

/* Count the consecutive keys, from the first, that have the expected value. */
static uint64_t count_keys(const struct master *master)
{
    uint64_t count = 0;
    const char *value;
    char key[32];

    namespace_rdlock(master->ns);
    while (key_of(count, key), (value = namespace_key(master->ns, SPACE, key)) != NULL) {
        if (strlen(value) != value_bytes(count) ||
            (value[0] != '\0' && value[0] != 'a' + (int)(count % 26))) {
            break;
        }
        count++;
    }
    namespace_rdunlock(master->ns);
    return count;
}

/* ---------------------------------------------------------------- process runs */

static void plan_fault(void)
{
    static const int errors[] = {EIO, ENOSPC};
    static const unsigned counts[DISK_OPERATIONS] = {CHANGES, CHANGES, 12, 16,
                                                     2,       2,       8}; /* a run's */

    fault.operation = (enum disk_operation)draw(draw(2) == 0 ? DISK_WRITE : DISK_OPERATIONS);
    fault.at = 1 + draw(counts[fault.operation]);
    fault.verdict = draw(3) == 0 ? FAIL : DIE;
    fault.error = errors[draw(2)];
    fault.done = draw(2) == 0;
}

_Noreturn static void fail_child(const char *what)
{
    (void)fprintf(stderr, "%s\n", what);
    _exit(1);
}

/* Check that the journal holds all acknowledged changes and at most one more. */
static void check_acknowledged(const struct master *master, _Atomic uint64_t *acknowledged)
{
    uint64_t count = count_keys(master), expected = atomic_load(acknowledged);
    char text[100];

    if (count != expected && count != expected + 1) {
        (void)snprintf(text, sizeof(text),
                       "%" PRIu64 " changes are present, %" PRIu64 " were acknowledged", count,
                       expected);
        fail_child(text);
    }
    atomic_store(acknowledged, count);
}

/* Make changes in a child process until it is killed. */
_Noreturn static void run_child(struct master *master, _Atomic uint64_t *acknowledged)
{
    struct alx_error err;

    /* A disk error may be transient, in which case the journal reopens itself. */
    if (start(master, &err) != ALX_OK && err.code != ALX_UNAVAILABLE &&
        err.code != ALX_RESOURCE_EXHAUSTED) {
        fail_child(err.message);
    }
    while (journal_phase(master->journal) != JOURNAL_LEADER) {
        (void)usleep(1000);
    }
    check_acknowledged(master, acknowledged);
    for (unsigned i = 0; i < CHANGES; i++) {
        while (set_key(master, atomic_load(acknowledged), &err) != ALX_OK) {
            if (err.code != ALX_UNAVAILABLE && err.code != ALX_RESOURCE_EXHAUSTED) {
                fail_child(err.message);
            }
            (void)usleep(1000);
        }
        atomic_fetch_add(acknowledged, 1);
    }
    tear(); /* a no-op unless a change was acknowledged before its sync */
    die();
    abort();
}

/* Format in a child process. Later children would otherwise lack the threads that RocksDB has
 * started in this one. */
static void format(const struct master *master)
{
    struct alx_error err;
    pid_t pid = fork();
    int status;

    if (pid == 0) {
        _exit(journal_format(&master->options, &err) != ALX_OK);
    }
    assert_int_equal(waitpid(pid, &status, 0), pid);
    assert_int_equal(status, 0);
}

static void run_seed(uint64_t seed)
{
    _Atomic uint64_t *acknowledged = mmap(NULL, sizeof(*acknowledged), PROT_READ | PROT_WRITE,
                                          MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    struct master master = {.folder = "/dev/shm/storage-XXXXXX"};
    char command[128];

    assert_true(acknowledged != MAP_FAILED);
    assert_non_null(mkdtemp(master.folder));
    journal_options_init(&master.options);
    master.options.folder = master.folder;
    master.options.address = "127.0.0.1:19200";
    master.options.checkpoint_entries = 25;
    format(&master);
    for (unsigned i = 0; i < RUNS; i++) {
        pid_t pid = fork();
        int status;

        assert_true(pid >= 0);
        if (pid == 0) {
            memset(&fault, 0, sizeof(fault));
            fault.random = seed * RUNS + i;
            plan_fault();
            run_child(&master, acknowledged);
        }
        assert_int_equal(waitpid(pid, &status, 0), pid);
        if (!WIFSIGNALED(status) || WTERMSIG(status) != SIGKILL) {
            fail_msg("seed %" PRIu64 ", run %u", seed, i);
        }
    }
    (void)munmap((void *)(uintptr_t)acknowledged, sizeof(*acknowledged));
    (void)snprintf(command, sizeof(command), "rm -rf %s", master.folder);
    assert_int_equal(system(command), 0);
}

static uint64_t env_or_default(const char *name, uint64_t otherwise)
{
    const char *text = getenv(name);

    return text == NULL ? otherwise : strtoull(text, NULL, 10);
}

static void acknowledged_changes_survive_torn_writes(void **state)
{
    uint64_t first = env_or_default("SIM_FIRST", 1), seeds = env_or_default("SIM_SEEDS", 1);

    (void)state;
    for (uint64_t seed = first; seed < first + seeds; seed++) {
        run_seed(seed);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(acknowledged_changes_survive_torn_writes),
    };

    log_set_level(LOG_LEVEL_OFF);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
