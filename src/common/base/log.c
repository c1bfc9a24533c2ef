#include "common/base/log.h"

#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "common/base/assert.h"
#include "common/base/clock.h"
#include "common/base/log_file.h"
#include "common/base/log_kept.h"
#include "common/base/trace.h"

#define LINE_BYTES 4096
#define REQUEST_BYTES 32 /* " request=" and 16 digits */
#define TEXT_BYTES 512
#define TEXT_BUFFERS 4
#define ROTATION_CHECK_MS 200 /* interval between checks for external rotation */

static _Atomic int log_fd = STDERR_FILENO;
static _Atomic int log_level = LOG_LEVEL_INFO;
static char log_path[4096];

static const char *const level_names[] = {"OFF", "ERROR", "WARN", "INFO", "DEBUG"};

static int open_path(const char *path)
{
    return open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644);
}

enum alx_code log_open(const char *path, enum log_level level, struct alx_error *err)
{
    log_set_level(level);
    if (path == NULL) {
        return ALX_OK;
    }
    if (strlen(path) >= sizeof(log_path)) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "log file name is too long: %s", path);
    }
    int fd = open_path(path);

    if (fd < 0) {
        return alx_from_errno(err, errno, "opening the log file %s", path);
    }
    (void)strcpy(log_path, path);
    atomic_store(&log_fd, fd);
    return ALX_OK;
}

/* Redirect stdout and stderr to @to if they refer to the old log file. */
static void move_output(int to)
{
    struct stat old, output;

    if (fstat(atomic_load(&log_fd), &old) != 0) {
        return;
    }
    for (int fd = STDOUT_FILENO; fd <= STDERR_FILENO; fd++) {
        if (fstat(fd, &output) == 0 && output.st_dev == old.st_dev && output.st_ino == old.st_ino) {
            (void)dup2(to, fd); /* on failure, keep the old file */
        }
    }
}

void log_reopen(void)
{
    if (log_path[0] == '\0') {
        return;
    }
    int fd = open_path(log_path);

    if (fd >= 0) {
        move_output(fd);
        /* dup3() keeps the descriptor number, so a concurrent write never sees a closed one. */
        (void)dup3(fd, atomic_load(&log_fd), O_CLOEXEC); /* on failure, keep the old file */
        (void)close(fd);                                 /* only a duplicate */
    }
}

/* --- Rotation --- */

static struct {
    _Atomic uint64_t limit_bytes, written_bytes;
    unsigned old_files;
    atomic_flag busy;
} log_size = {.busy = ATOMIC_FLAG_INIT};

bool log_file_is_at(const char *path, int fd)
{
    struct stat named, own;

    return stat(path, &named) == 0 && fstat(fd, &own) == 0 && named.st_dev == own.st_dev &&
           named.st_ino == own.st_ino;
}

void log_file_adopt(const char *path)
{
    struct alx_error ignored; /* on failure, keep logging to stderr */

    if (log_file_is_at(path, STDERR_FILENO)) {
        (void)!log_open(path, log_get_level(), &ignored);
    }
}

static uint64_t size_of_log(void)
{
    struct stat status;

    return fstat(atomic_load(&log_fd), &status) == 0 ? (uint64_t)status.st_size : 0;
}

void log_file_limit(uint64_t file_bytes, unsigned old_files)
{
    if (log_path[0] == '\0') {
        return; /* the parent process manages stderr */
    }
    log_size.old_files = old_files;
    atomic_store(&log_size.written_bytes, size_of_log());
    atomic_store(&log_size.limit_bytes, file_bytes);
}

bool log_file_rotate(const char *path, unsigned old_files)
{
    char from[PATH_MAX + 16], to[PATH_MAX + 16];
    bool good = true;

    if (old_files == 0) {
        return unlink(path) == 0 || errno == ENOENT;
    }
    for (unsigned i = old_files; i > 0; i--) {
        (void)snprintf(to, sizeof(to), "%s.%u", path, i);
        (void)snprintf(from, sizeof(from), i > 1 ? "%s.%u" : "%s", path, i - 1);
        good = (rename(from, to) == 0 || errno == ENOENT) && good;
    }
    return good;
}

/* Reopen the log if it was rotated by logrotate(8) or by another mount on this host that shares the
 * file. Otherwise we would keep writing to a renamed, and eventually deleted, file. */
static void reopen_if_rotated(void)
{
    static _Atomic long long checked_ms;

    if (atomic_load_explicit(&log_size.limit_bytes, memory_order_relaxed) == 0 ||
        !log_every(&checked_ms, ROTATION_CHECK_MS) ||
        log_file_is_at(log_path, atomic_load(&log_fd)) ||
        atomic_flag_test_and_set(&log_size.busy)) {
        return;
    }
    log_reopen();
    atomic_store(&log_size.written_bytes, size_of_log());
    atomic_flag_clear(&log_size.busy);
}

/* Rotate the log unless another process already has. Mounts on one host share the file, so take its
 * lock, but without blocking: any reader of the file could hold it. Returns false if the caller
 * should retry later. */
static bool rotate_log(void)
{
    int fd = atomic_load(&log_fd);
    bool good;

    if (flock(fd, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK) {
        return false;
    }
    good = !log_file_is_at(log_path, fd) || log_file_rotate(log_path, log_size.old_files);
    (void)flock(fd, LOCK_UN); /* a child may share the descriptor and would keep the lock */
    return good;
}

static void note_written(size_t bytes)
{
    uint64_t limit = atomic_load_explicit(&log_size.limit_bytes, memory_order_relaxed);

    if (limit == 0 || atomic_fetch_add(&log_size.written_bytes, bytes) + bytes < limit ||
        atomic_flag_test_and_set(&log_size.busy)) {
        return;
    }
    if (atomic_load(&log_size.written_bytes) >= limit) { /* unless another thread just rotated */
        bool good = rotate_log();

        log_reopen();
        /* On failure, retry after another @limit bytes rather than on every line. */
        atomic_store(&log_size.written_bytes, good ? size_of_log() : 0);
    }
    atomic_flag_clear(&log_size.busy);
}

void log_set_level(enum log_level level)
{
    atomic_store_explicit(&log_level, (int)level, memory_order_relaxed);
}

enum log_level log_get_level(void)
{
    return (enum log_level)atomic_load_explicit(&log_level, memory_order_relaxed);
}

bool log_level_parse(const char *text, enum log_level *out_level)
{
    /* Map log4j's additional levels. */
    if (strcasecmp(text, "TRACE") == 0 || strcasecmp(text, "ALL") == 0) {
        text = "DEBUG";
    } else if (strcasecmp(text, "FATAL") == 0) {
        text = "ERROR";
    }
    for (int i = 0; i <= LOG_LEVEL_DEBUG; i++) {
        if (strcasecmp(text, level_names[i]) == 0) {
            *out_level = (enum log_level)i;
            return true;
        }
    }
    return false;
}

const char *log_level_name(enum log_level level)
{
    return level_names[level];
}

void log_write(enum log_level level, const char *file, int line, const char *format, ...)
{
    char text[LINE_BYTES];
    const char *base = strrchr(file, '/');
    struct timespec now;
    struct tm utc;
    va_list args;
    int used;

    (void)clock_gettime(CLOCK_REALTIME, &now); /* cannot fail with a valid clock id */
    (void)gmtime_r(&now.tv_sec, &utc);
    used = snprintf(text, sizeof(text), "%04d-%02d-%02dT%02d:%02d:%02d.%03ldZ %s [%ld] %s:%d ",
                    utc.tm_year + 1900, utc.tm_mon + 1, utc.tm_mday, utc.tm_hour, utc.tm_min,
                    utc.tm_sec, now.tv_nsec / 1000000, level_names[level],
                    (long)syscall(SYS_gettid), base != NULL ? base + 1 : file, line);
    va_start(args, format);
    int more = vsnprintf(text + used, sizeof(text) - (size_t)used - 1, format, args);
    va_end(args);
    used += more < 0 ? 0 : more;
    if (used > (int)sizeof(text) - REQUEST_BYTES - 2) {
        used = (int)sizeof(text) - REQUEST_BYTES - 2;
    }
    if (trace_request() != 0) {
        used += snprintf(text + used, REQUEST_BYTES, " request=%016" PRIx64, trace_request());
    }
    text[used++] = '\n';
    log_kept_add(text, (size_t)used);
    reopen_if_rotated();
    /* A write error must not stop the server: drop the line. */
    if (write(atomic_load(&log_fd), text, (size_t)used) > 0) {
        note_written((size_t)used);
    }
}

bool log_every(_Atomic long long *last_ms, long long interval_ms)
{
    long long now = (long long)clock_mono_ms(clock_real());
    long long last = atomic_load(last_ms);

    return (last == 0 || now - last >= interval_ms) &&
           atomic_compare_exchange_strong(last_ms, &last, now);
}

bool log_some(struct log_rate *rate)
{
    unsigned left_out;

    if (log_every(&rate->since_ms, 60000)) {
        atomic_store(&rate->lines, 0);
    }
    if (atomic_fetch_add(&rate->lines, 1) >= LOG_RATE_LINES) {
        atomic_fetch_add(&rate->left_out, 1);
        return false;
    }
    left_out = atomic_exchange(&rate->left_out, 0);
    if (left_out > 0) {
        LOG_WARN("event=lines_suppressed count=%u action=see_next_line", left_out);
    }
    return true;
}

const char *log_text(const char *text)
{
    static _Thread_local char buffers[TEXT_BUFFERS][TEXT_BYTES];
    static _Thread_local unsigned next_buffer;
    char *out = buffers[next_buffer++ % TEXT_BUFFERS];
    size_t used = 0;

    if (text == NULL) {
        return "(none)";
    }
    for (; *text != '\0' && used < TEXT_BYTES - 8; text++) {
        unsigned char c = (unsigned char)*text;

        if (c < 0x20 || c == 0x7f || c == '"' || c == '\\') {
            used += (size_t)snprintf(out + used, TEXT_BYTES - used, "\\x%02x", c);
        } else {
            out[used++] = (char)c;
        }
    }
    (void)strcpy(out + used, *text != '\0' ? "..." : "");
    return out;
}

_Noreturn void alx_assert_failed(const char *condition, const char *file, int line)
{
    log_write(LOG_LEVEL_ERROR, file, line, "event=assertion_failed condition=\"%s\" action=abort",
              condition);
    __builtin_trap();
}
