/* The journal on its real storage (libraft's files, the manifests, the identity), with crashes in
 * the middle of a write and with disk errors. This verifies what the simulated disk of world.h
 * assumes: wherever a write is torn, every acknowledged change survives, the change in flight is
 * atomic, and the journal keeps working.
 *
 * The functions here intercept libraft's calls to libc and libuv. The n-th operation of one kind
 * either fails or kills the process. The seed determines everything. For SIM_SEEDS and SIM_FIRST,
 * see test_masters.c. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <linux/aio_abi.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <sys/wait.h>
#include <unistd.h>
#include <uv.h>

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
    DISK_APPEND,   /* to a segment */
    DISK_WRITE,    /* term and vote, manifests */
    DISK_ALLOCATE, /* a segment */
    DISK_TRUNCATE,
    DISK_RENAME,
    DISK_SYNC,
    DISK_OPERATIONS,
};

enum verdict { PROCEED, FAIL, DIE };

static struct {
    enum disk_operation operation;
    uint64_t at; /* which operation of that kind, from 1; 0: none */
    enum verdict verdict;
    int error;
    bool done; /* the operation still reaches the disk; an append always does in part */
    uint64_t random;
    _Atomic uint64_t counts[DISK_OPERATIONS];
} fault;

static uint64_t draw(uint64_t finish_operation)
{
    fault.random = hash_u64(fault.random + 0x9e3779b97f4a7c15u);
    return (fault.random >> 16) % finish_operation;
}

static enum verdict next_verdict(enum disk_operation operation)
{
    uint64_t count = atomic_fetch_add(&fault.counts[operation], 1) + 1;

    return operation == fault.operation && count == fault.at ? fault.verdict : PROCEED;
}

static void die(void)
{
    (void)kill(getpid(), SIGKILL);
}

static void *find_real_function(const char *name)
{
    void *function = dlsym(RTLD_NEXT, name);

    if (function == NULL) {
        abort();
    }
    return function;
}

/* Simulate a torn write: each sector keeps its old data, gets the new data, or gets a prefix of
 * it. */
static void tear(int fd, const uint8_t *data, size_t bytes, off_t offset)
{
    for (size_t at = 0; at < bytes; at += SECTOR_BYTES) {
        size_t sector = bytes - at < SECTOR_BYTES ? bytes - at : SECTOR_BYTES;
        size_t written = draw(3) == 0 ? 0 : draw(2) == 0 ? sector : draw(sector);

        if (pwrite(fd, data + at, written, offset + (off_t)at) != (ssize_t)written) {
            abort();
        }
    }
}

static void tear_append(const struct iocb *request)
{
    const struct iovec whole = {.iov_base = (void *)(uintptr_t)request->aio_buf,
                                .iov_len = request->aio_nbytes};
    bool vector = request->aio_lio_opcode == IOCB_CMD_PWRITEV;
    const struct iovec *parts = vector ? (void *)(uintptr_t)request->aio_buf : &whole;
    off_t offset = request->aio_offset;
    char path[64];
    int fd;

    (void)snprintf(path, sizeof(path), "/proc/self/fd/%u", request->aio_fildes);
    fd = open(path, O_WRONLY | O_CLOEXEC); /* no O_DIRECT, which only accepts whole blocks */
    if (fd < 0) {
        abort();
    }
    for (size_t i = 0; i < (vector ? request->aio_nbytes : 1); i++) {
        tear(fd, parts[i].iov_base, parts[i].iov_len, offset);
        offset += (off_t)parts[i].iov_len;
    }
    (void)close(fd);
}

/* libraft submits its appends through syscall(). */
long syscall(long number, ...)
{
    long (*real)(long, ...) = (long (*)(long, ...))find_real_function("syscall");
    enum verdict verdict = number == SYS_io_submit ? next_verdict(DISK_APPEND) : PROCEED;
    long arguments[6];
    va_list list;

    va_start(list, number);
    for (size_t i = 0; i < 6; i++) {
        arguments[i] = va_arg(list, long);
    }
    va_end(list);
    if (verdict == PROCEED) {
        return real(number, arguments[0], arguments[1], arguments[2], arguments[3], arguments[4],
                    arguments[5]);
    }
    tear_append(((struct iocb **)arguments[2])[0]);
    if (verdict == DIE) {
        die();
    }
    errno = fault.error;
    return -1;
}

int posix_fallocate(int fd, off_t offset, off_t bytes)
{
    int (*real)(int, off_t, off_t) =
        (int (*)(int, off_t, off_t))find_real_function("posix_fallocate");
    enum verdict verdict = next_verdict(DISK_ALLOCATE);
    int error = verdict == PROCEED || fault.done ? real(fd, offset, bytes) : 0;

    if (verdict == DIE) {
        die();
    }
    return verdict == FAIL ? fault.error : error;
}

/* Apply @verdict after a libuv operation, whether or not it was performed. */
static int finish_operation(uv_fs_t *request, enum verdict verdict, int result)
{
    if (verdict == DIE) {
        die();
    }
    if (verdict == FAIL) {
        request->result = result = -fault.error;
    }
    return result;
}

/* Return @file, or an invalid descriptor if the operation must have no effect. */
static uv_file file_for(enum verdict verdict, uv_file file)
{
    return verdict == PROCEED || fault.done ? file : -1;
}

int uv_fs_write(uv_loop_t *loop, uv_fs_t *request, uv_file file, const uv_buf_t buffers[],
                unsigned count, int64_t offset, uv_fs_cb callback)
{
    int (*real)(uv_loop_t *, uv_fs_t *, uv_file, const uv_buf_t *, unsigned, int64_t, uv_fs_cb) =
        (int (*)(uv_loop_t *, uv_fs_t *, uv_file, const uv_buf_t *, unsigned, int64_t,
                 uv_fs_cb))find_real_function("uv_fs_write");
    enum verdict verdict = next_verdict(DISK_WRITE);

    return finish_operation(
        request, verdict,
        real(loop, request, file_for(verdict, file), buffers, count, offset, callback));
}

int uv_fs_ftruncate(uv_loop_t *loop, uv_fs_t *request, uv_file file, int64_t bytes,
                    uv_fs_cb callback)
{
    int (*real)(uv_loop_t *, uv_fs_t *, uv_file, int64_t, uv_fs_cb) = (int (*)(
        uv_loop_t *, uv_fs_t *, uv_file, int64_t, uv_fs_cb))find_real_function("uv_fs_ftruncate");
    enum verdict verdict = next_verdict(DISK_TRUNCATE);

    return finish_operation(request, verdict,
                            real(loop, request, file_for(verdict, file), bytes, callback));
}

int uv_fs_rename(uv_loop_t *loop, uv_fs_t *request, const char *path, const char *to,
                 uv_fs_cb callback)
{
    int (*real)(uv_loop_t *, uv_fs_t *, const char *, const char *, uv_fs_cb) =
        (int (*)(uv_loop_t *, uv_fs_t *, const char *, const char *, uv_fs_cb))find_real_function(
            "uv_fs_rename");
    enum verdict verdict = next_verdict(DISK_RENAME);
    bool done = verdict == PROCEED || fault.done;

    return finish_operation(request, verdict,
                            real(loop, request, done ? path : "/nowhere", to, callback));
}

int uv_fs_fsync(uv_loop_t *loop, uv_fs_t *request, uv_file file, uv_fs_cb callback)
{
    int (*real)(uv_loop_t *, uv_fs_t *, uv_file, uv_fs_cb) =
        (int (*)(uv_loop_t *, uv_fs_t *, uv_file, uv_fs_cb))find_real_function("uv_fs_fsync");
    enum verdict verdict = next_verdict(DISK_SYNC);

    return finish_operation(request, verdict,
                            real(loop, request, file_for(verdict, file), callback));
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

/* Return the size of a value. Some are large, so that writes span blocks and eventually fill
 * several segments. */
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

    fault.operation = draw(2) == 0 ? DISK_APPEND : (enum disk_operation)draw(DISK_OPERATIONS);
    fault.at = 1 + draw(fault.operation == DISK_APPEND ? CHANGES : 6);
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
    die();
    abort();
}

static void run_seed(uint64_t seed)
{
    _Atomic uint64_t *acknowledged = mmap(NULL, sizeof(*acknowledged), PROT_READ | PROT_WRITE,
                                          MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    struct master master = {.folder = "/dev/shm/storage-XXXXXX"};
    struct alx_error err;
    char command[128];

    assert_true(acknowledged != MAP_FAILED);
    assert_non_null(mkdtemp(master.folder));
    journal_options_init(&master.options);
    master.options.folder = master.folder;
    master.options.address = "127.0.0.1:19200";
    master.options.checkpoint_entries = 70;
    assert_int_equal(journal_format(&master.options, &err), ALX_OK);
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
