/* audit_add() appends a note to its thread's lane. write_lines() takes the notes of all lanes,
 * formats them in time order with make_lines(), and writes them with flush_lines().
 *
 * Lock order: audit->lock, then a lane's lock. */
#include "master/audit/audit.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <sched.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/base/clock.h"
#include "common/base/cond.h"
#include "common/base/io.h"
#include "common/base/io_memory.h"
#include "common/base/log.h"
#include "common/base/log_file.h"
#include "common/metrics/metrics.h"
#include "master/audit/audit_line.h"

#define FILE_NAME "master_audit.log"
#define FILE_BYTES_MAX (100u << 20)
#define OLD_FILES 10
#define GATHER_MS 100 /* batching delay */
#define STALL_MS 100
#define CACHE_LINE_BYTES 64u
#define LANES 32u
#define COMPLAIN_MS 10000
#define BLOCK_BYTES 4096u             /* O_DIRECT alignment, in the file and in memory */
#define DIRECT_BYTES_MIN (256u << 10) /* a thousand lines */
#define DIRECT_SLOW_NS 20000000u
#define DIRECT_PAUSE_NS 1000000000u
#define RECENT_MS 60000u
#define TIME_BYTES (sizeof("2026-12-22 14:33:11,324") - 1)
#define OUT_BYTES (2 * IO_MEMORY_HUGE_BYTES) /* 20,000 lines */

/* The queue of one thread, or a few. With a single queue, the cache line transfers would cost more
 * than formatting the line. */
struct lane {
    _Alignas(CACHE_LINE_BYTES) _Atomic bool locked;
    struct audit_notes notes;
    unsigned slots; /* unused slots reserved from audit->count */
};

/* The notes that the writer has taken from a lane. */
struct taken {
    struct buf notes;
    size_t at; /* offset of the next note */
    struct audit_line before;
};

struct audit {
    struct conf *conf;
    const char *authentication; /* authentication type; constant */
    _Atomic bool on;
    struct metric *waiting, *lost;
    struct lane lanes[LANES];

    pthread_mutex_t lock;      /* protects the fields down to @writer */
    unsigned count, count_max; /* queue slots reserved by lanes */
    pthread_cond_t not_empty, not_full;
    bool has_writer, stopping;
    bool idle;    /* the writer waits for a first line */
    bool stalled; /* the writer has taken nothing for STALL_MS */
    pthread_t writer;

    /* Private to the writer thread. */
    struct taken taken[LANES];
    char *out;             /* OUT_BYTES */
    char *made, *made_end; /* formatted lines in @out, not yet written */
    unsigned made_count;
    struct alx_error no_file; /* why @fd is -1 */
    int fd;                   /* -1: none */
    uint64_t file_bytes;
    uint64_t direct_from_ns; /* no O_DIRECT before this time */
    _Atomic long long complained_ms;
    _Atomic uint64_t lost_ms; /* monotonic: when the last line was lost; 0: never */
};

/* --- The queue --- */

/* A spinlock: contention is rare, holders never block, and a mutex costs as much as a note. */
static void lane_lock(struct lane *lane)
{
    while (atomic_exchange_explicit(&lane->locked, true, memory_order_acquire)) {
        (void)sched_yield();
    }
}

static void lane_unlock(struct lane *lane)
{
    atomic_store_explicit(&lane->locked, false, memory_order_release);
}

static void count_lost(struct audit *audit, unsigned count, const char *reason)
{
    metric_add(audit->lost, count);
    atomic_store(&audit->lost_ms, clock_mono_ms(clock_real()));
    if (log_every(&audit->complained_ms, COMPLAIN_MS)) {
        LOG_ERROR("event=audit_lines_lost lines=%u reason=\"%s\"", count, reason);
    }
}

static bool is_nearly_full_locked(const struct audit *audit)
{
    return audit->count >= audit->count_max - audit->count_max / 4;
}

/* Wait for a free slot. Returns false if the writer is stalled. */
static bool wait_for_slot_locked(struct audit *audit)
{
    uint64_t deadline_ns = audit->count < audit->count_max ? 0 : cond_deadline_ns(STALL_MS);

    while (audit->count >= audit->count_max && !audit->stalled) {
        audit->stalled = !cond_wait_until(&audit->not_full, &audit->lock, deadline_ns) &&
                         audit->count >= audit->count_max;
    }
    return audit->count < audit->count_max;
}

/* Reserve more slots for @lane and lock it. Mostly idle lanes hold at most half of the queue.
 * Returns false, with the lane unlocked, if the queue is full. */
static __attribute__((noinline)) bool reserve_slots(struct audit *audit, struct lane *lane)
{
    unsigned slots;
    bool has_space;

    (void)pthread_mutex_lock(&audit->lock);
    has_space = wait_for_slot_locked(audit);
    if (has_space) {
        slots = 1 + (audit->count_max - audit->count) / (2 * LANES);
        metric_set(audit->waiting, audit->count + 1);
        audit->count += slots;
        if (audit->idle || is_nearly_full_locked(audit)) {
            (void)pthread_cond_signal(&audit->not_empty);
        }
        lane_lock(lane);
        lane->slots += slots;
    }
    (void)pthread_mutex_unlock(&audit->lock);
    return has_space;
}

static struct lane *own_lane(struct audit *audit)
{
    static _Atomic unsigned threads;
    static _Thread_local unsigned number; /* starts at 1 */

    if (number == 0) {
        number = ++threads;
    }
    return &audit->lanes[number % LANES];
}

void audit_add(struct audit *audit, const struct audit_entry *entry)
{
    struct lane *lane = own_lane(audit);
    bool kept;

    lane_lock(lane);
    if (lane->slots == 0) {
        lane_unlock(lane);
        if (!reserve_slots(audit, lane)) {
            count_lost(audit, 1, "the disk is stalled");
            return;
        }
    }
    lane->slots--;
    kept = audit_notes_add(&lane->notes, entry);
    lane_unlock(lane);
    if (!kept) {
        count_lost(audit, 1, "memory ran out");
    }
}

/* Lock all lanes at once. Otherwise a note could be left behind although its call ended before the
 * call of a taken note began. */
static void take_lines_locked(struct audit *audit)
{
    for (unsigned i = 0; i < LANES; i++) {
        lane_lock(&audit->lanes[i]);
    }
    for (unsigned i = 0; i < LANES; i++) {
        struct lane *lane = &audit->lanes[i];
        struct buf empty = audit->taken[i].notes;

        buf_clear(&empty);
        audit->taken[i] = (struct taken){.notes = lane->notes.buf};
        lane->notes.buf = empty;
        lane->slots = 0;
        lane_unlock(lane);
    }
    audit->count = 0;
    metric_set(audit->waiting, 0);
    audit->stalled = false;
    (void)pthread_cond_broadcast(&audit->not_full);
}

/* --- The file --- */

/* If the rename fails, the file keeps growing. */
static void rotate(const char *path)
{
    static _Atomic long long complained_ms;

    if (!log_file_rotate(path, OLD_FILES) && log_every(&complained_ms, COMPLAIN_MS)) {
        LOG_WARN("event=audit_log_not_rotated path=%s error=\"%s\"", path, strerror(errno));
    }
}

/* Return true if a full disk or a killed master left a partial last line. */
static bool ends_within_line(const char *path, uint64_t file_bytes)
{
    int fd = file_bytes == 0 ? -1 : open(path, O_RDONLY | O_CLOEXEC);
    char last = '\n';

    if (fd >= 0) {
        (void)!io_read(fd, &last, 1, file_bytes - 1); /* on failure, assume a whole line */
        (void)close(fd);
    }
    return last != '\n';
}

static bool append(struct audit *audit, const void *data, size_t bytes)
{
    audit->file_bytes += bytes;
    return io_write(audit->fd, data, bytes, IO_NEXT);
}

static bool open_file(struct audit *audit, struct alx_error *err)
{
    const char *folder = conf_string(audit->conf, CONF_ALLUXIO_LOGS_DIR);
    char path[PATH_MAX];
    struct stat status;

    (void)snprintf(path, sizeof(path), "%s/%s", folder, FILE_NAME);
    if (audit->fd >= 0 && audit->file_bytes < FILE_BYTES_MAX && log_file_is_at(path, audit->fd)) {
        return true;
    }
    if (audit->fd >= 0) {
        (void)close(audit->fd);
        audit->fd = -1;
    }
    if (io_make_directories(folder, err) != ALX_OK) {
        return false;
    }
    if (stat(path, &status) == 0 && status.st_size >= FILE_BYTES_MAX) {
        rotate(path);
    }
    audit->fd = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0640);
    if (audit->fd < 0) {
        (void)alx_from_errno(err, errno, "opening %s", path);
        return false;
    }
    audit->file_bytes = fstat(audit->fd, &status) == 0 ? (uint64_t)status.st_size : 0;
    if (ends_within_line(path, audit->file_bytes) && !append(audit, "\n", 1)) {
        (void)alx_from_errno(err, errno, "writing %s", path);
        (void)close(audit->fd);
        audit->fd = -1;
        return false;
    }
    return true;
}

/* Append whole blocks with O_DIRECT. Returns the bytes written, 0 if it is unsupported. A slow
 * write suspends O_DIRECT for a while, since the queue would overflow. */
static size_t append_directly(struct audit *audit, const char *blocks, size_t bytes)
{
    uint64_t began_ns = clock_mono_ns(clock_real()), now_ns;
    ssize_t taken = 0;

    if (fcntl(audit->fd, F_SETFL, O_APPEND | O_DIRECT) == 0) {
        taken = write(audit->fd, blocks, bytes);
        (void)fcntl(audit->fd, F_SETFL, O_APPEND); /* clearing the flag cannot fail */
    }
    now_ns = clock_mono_ns(clock_real());
    if (taken <= 0 || now_ns - began_ns > DIRECT_SLOW_NS) {
        audit->direct_from_ns = now_ns + DIRECT_PAUSE_NS;
    }
    taken = taken < 0 ? 0 : taken;
    audit->file_bytes += (size_t)taken;
    return (size_t)taken;
}

/* Write large batches with O_DIRECT, because allocating page cache costs more than formatting the
 * lines. @lines must have the same offset within a block in memory as in the file. */
static bool append_lines(struct audit *audit, const char *lines, size_t bytes)
{
    size_t head = (size_t)(-audit->file_bytes % BLOCK_BYTES), taken;

    if (bytes < DIRECT_BYTES_MIN || clock_mono_ns(clock_real()) < audit->direct_from_ns) {
        return append(audit, lines, bytes);
    }
    if (!append(audit, lines, head)) {
        return false;
    }
    lines += head;
    bytes -= head;
    taken = append_directly(audit, lines, bytes - bytes % BLOCK_BYTES);
    return append(audit, lines + taken, bytes - taken);
}

/* --- The writer --- */

/* Merges the taken notes, oldest first. */
struct merge {
    struct taken *lanes[LANES]; /* the non-empty ones */
    unsigned lane_count;
    int64_t wall_offset_ns; /* wall clock minus monotonic clock */
    int64_t time_ms;        /* of the last line; @time is its text */
    char time[64];
};

static void merge_init(struct merge *merge, struct audit *audit)
{
    struct timespec wall;

    (void)clock_gettime(CLOCK_REALTIME, &wall); /* it cannot fail with a valid clock id */
    *merge = (struct merge){.wall_offset_ns = wall.tv_sec * 1000000000ll + wall.tv_nsec -
                                              (int64_t)clock_mono_ns(clock_real())};
    for (unsigned i = 0; i < LANES; i++) {
        if (audit->taken[i].notes.length_bytes > 0) {
            merge->lanes[merge->lane_count++] = &audit->taken[i];
        }
    }
}

static const struct audit_note *next_note(const struct taken *taken)
{
    return (const struct audit_note *)(taken->notes.data + taken->at);
}

/* Return the oldest note. At least one must remain. */
static const struct audit_note *merge_next(struct merge *merge, struct taken **out_lane)
{
    const struct audit_note *note = next_note(merge->lanes[0]);
    unsigned oldest = 0;

    for (unsigned i = 1; i < merge->lane_count; i++) {
        if (next_note(merge->lanes[i])->ended_ns < note->ended_ns) {
            note = next_note(merge->lanes[i]);
            oldest = i;
        }
    }
    *out_lane = merge->lanes[oldest];
    merge->lanes[oldest]->at += note->bytes;
    if (merge->lanes[oldest]->at == merge->lanes[oldest]->notes.length_bytes) {
        merge->lanes[oldest] = merge->lanes[--merge->lane_count];
    }
    return note;
}

/* Local time, as Alluxio's logs have it: "2026-12-22 14:33:11,324". */
static char *add_time(char *at, struct merge *merge, uint64_t mono_ns)
{
    int64_t time_ms = ((int64_t)mono_ns + merge->wall_offset_ns) / 1000000;

    if (time_ms != merge->time_ms) {
        time_t second = (time_t)(time_ms / 1000);
        struct tm local;
        size_t bytes;

        merge->time_ms = time_ms;
        (void)localtime_r(&second, &local);
        bytes = strftime(merge->time, sizeof(merge->time), "%Y-%m-%d %H:%M:%S", &local);
        (void)snprintf(merge->time + bytes, sizeof(merge->time) - bytes, ",%03d",
                       (int)(time_ms % 1000));
    }
    return mempcpy(at, merge->time, TIME_BYTES);
}

/* Count the lines that a failed write at offset @file_bytes did not write completely. */
static unsigned count_unwritten(const struct audit *audit, uint64_t file_bytes)
{
    const char *at = audit->made;
    unsigned count = audit->made_count;
    struct stat status;

    if (fstat(audit->fd, &status) != 0) {
        return count;
    }
    for (; at < audit->made_end && file_bytes < (uint64_t)status.st_size; at++, file_bytes++) {
        count -= *at == '\n';
    }
    return count;
}

/* Write the formatted lines. */
static void flush_lines(struct audit *audit)
{
    const uint64_t file_bytes = audit->file_bytes;
    unsigned count = audit->made_count;

    if (count == 0) {
        return;
    }
    if (audit->fd >= 0 &&
        !append_lines(audit, audit->made, (size_t)(audit->made_end - audit->made))) {
        (void)alx_from_errno(&audit->no_file, errno, "writing %s", FILE_NAME);
        count = count_unwritten(audit, file_bytes);
        (void)close(audit->fd); /* reopening may help */
        audit->fd = -1;
    }
    if (audit->fd < 0) {
        count_lost(audit, count, audit->no_file.message);
    }
    audit->made_count = 0;
}

/* Format as many lines as fit in audit->out. Returns false if it is full. */
static bool make_lines(struct audit *audit, struct merge *merge)
{
    const char *full = audit->out + OUT_BYTES - TIME_BYTES - AUDIT_LINE_BYTES_MAX;

    if (audit->made_count == 0) {
        (void)open_file(audit, &audit->no_file); /* flush_lines() reports a failure */
        audit->made = audit->made_end = audit->out + audit->file_bytes % BLOCK_BYTES;
    }
    for (unsigned i = 0; i < merge->lane_count; i++) {
        merge->lanes[i]->before.text = NULL;
    }
    for (; merge->lane_count > 0 && audit->made_end < full; audit->made_count++) {
        struct taken *lane;
        const struct audit_note *note = merge_next(merge, &lane);
        char *at = add_time(audit->made_end, merge, note->ended_ns);

        audit->made_end = audit_line_add(at, note, audit->authentication, &lane->before);
    }
    return audit->made_end < full;
}

/* Format the lines that arrive within GATHER_MS, draining the queue before it fills. An early flush
 * of a full buffer restarts the interval. */
static void gather_locked(struct audit *audit)
{
    uint64_t deadline_ns = cond_deadline_ns(GATHER_MS);
    struct merge merge;

    do {
        while (!is_nearly_full_locked(audit) && !audit->stopping &&
               cond_wait_until(&audit->not_empty, &audit->lock, deadline_ns)) {
        }
        take_lines_locked(audit);
        (void)pthread_mutex_unlock(&audit->lock);
        for (merge_init(&merge, audit); merge.lane_count > 0;) {
            if (!make_lines(audit, &merge)) {
                flush_lines(audit);
                deadline_ns = cond_deadline_ns(GATHER_MS);
            }
        }
        (void)pthread_mutex_lock(&audit->lock);
    } while (!audit->stopping && clock_mono_ns(clock_real()) < deadline_ns);
}

static void *write_lines(void *arg)
{
    struct audit *audit = arg;

    (void)pthread_setname_np(pthread_self(), "audit");
    (void)pthread_mutex_lock(&audit->lock);
    for (;;) {
        audit->idle = true;
        while (audit->count == 0 && !audit->stopping) {
            (void)pthread_cond_wait(&audit->not_empty, &audit->lock);
        }
        audit->idle = false;
        if (audit->count == 0) {
            break;
        }
        gather_locked(audit);
        (void)pthread_mutex_unlock(&audit->lock);
        flush_lines(audit);
        (void)pthread_mutex_lock(&audit->lock);
    }
    (void)pthread_mutex_unlock(&audit->lock);
    return NULL;
}

/* --- Lifecycle --- */

struct audit *audit_new(struct conf *conf)
{
    struct audit *audit = aligned_alloc(CACHE_LINE_BYTES, sizeof(*audit));

    if (audit == NULL) {
        return NULL;
    }
    memset(audit, 0, sizeof(*audit));
    audit->conf = conf;
    audit->authentication = conf_string(conf, CONF_ALLUXIO_SECURITY_AUTHENTICATION_TYPE);
    audit->fd = -1;
    audit->waiting =
        metric_gauge("Master.AuditLogEntriesSize", "Approximate number of queued audit log lines");
    audit->lost =
        metric_counter("Master.AuditLogEntriesLost", "Audit log lines that could not be written");
    /* None of these can fail. */
    (void)pthread_mutex_init(&audit->lock, NULL);
    (void)pthread_cond_init(&audit->not_empty, NULL);
    (void)pthread_cond_init(&audit->not_full, NULL);
    audit_configure(audit);
    return audit;
}

void audit_configure(struct audit *audit)
{
    bool on = conf_bool(audit->conf, CONF_ALLUXIO_MASTER_AUDIT_LOGGING_ENABLED);
    int64_t most = conf_int(audit->conf, CONF_ALLUXIO_MASTER_AUDIT_LOGGING_QUEUE_CAPACITY);

    (void)pthread_mutex_lock(&audit->lock);
    audit->count_max = most < 1 ? 1 : most > UINT_MAX ? UINT_MAX : (unsigned)most;
    if (on && !audit->has_writer) {
        audit->out = audit->out != NULL ? audit->out : io_memory_new_huge(OUT_BYTES);
        audit->has_writer =
            audit->out != NULL && pthread_create(&audit->writer, NULL, write_lines, audit) == 0;
        if (!audit->has_writer) {
            LOG_ERROR("event=no_audit_log reason=\"no memory, or no thread can be started\"");
        }
    }
    on = on && audit->has_writer;
    (void)pthread_cond_signal(&audit->not_empty); /* a shorter queue may be full */
    (void)pthread_cond_broadcast(&audit->not_full);
    (void)pthread_mutex_unlock(&audit->lock);
    if (atomic_exchange(&audit->on, on) != on) {
        LOG_INFO("event=audit_log %s path=%s/%s", on ? "on" : "off",
                 conf_string(audit->conf, CONF_ALLUXIO_LOGS_DIR), FILE_NAME);
    }
}

bool audit_is_on(const struct audit *audit)
{
    return audit != NULL && atomic_load_explicit(&audit->on, memory_order_relaxed);
}

bool audit_loses_lines(const struct audit *audit)
{
    uint64_t lost_ms = audit != NULL ? atomic_load(&audit->lost_ms) : 0;

    return lost_ms != 0 && clock_elapsed(clock_mono_ms(clock_real()), lost_ms) < RECENT_MS;
}

void audit_free(struct audit *audit)
{
    if (audit == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&audit->lock);
    audit->stopping = true;
    (void)pthread_cond_signal(&audit->not_empty);
    (void)pthread_mutex_unlock(&audit->lock);
    if (audit->has_writer) {
        (void)pthread_join(audit->writer, NULL);
    }
    if (audit->fd >= 0) {
        (void)close(audit->fd);
    }
    for (unsigned i = 0; i < LANES; i++) {
        buf_deinit(&audit->taken[i].notes);
        buf_deinit(&audit->lanes[i].notes.buf);
    }
    free(audit->out);
    (void)pthread_cond_destroy(&audit->not_full);
    (void)pthread_cond_destroy(&audit->not_empty);
    (void)pthread_mutex_destroy(&audit->lock);
    free(audit);
}
