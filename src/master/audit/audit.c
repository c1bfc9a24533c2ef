/* Happy path: audit_add() puts a note behind those that wait in its thread's lane. write_lines() takes those of
 * all lanes, makes their lines in the order of their times, make_lines(), and writes them: put().
 *
 * Order of locks: audit->lock, then a lane's. */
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
#define GATHER_MS 100 /* others' lines come meanwhile */
#define STALL_MS 100
#define CACHE_LINE_BYTES 64u
#define LANES 32u
#define COMPLAIN_MS 10000
#define BLOCK_BYTES 4096u             /* O_DIRECT wants whole ones, in the file and in memory */
#define DIRECT_BYTES_MIN (256u << 10) /* a thousand lines */
#define DIRECT_SLOW_NS 20000000u
#define DIRECT_PAUSE_NS 1000000000u
#define LATELY_MS 60000u
#define TIME_BYTES (sizeof("2026-12-22 14:33:11,324") - 1)
#define OUT_BYTES (2 * IO_MEMORY_HUGE_BYTES) /* 20,000 lines */

/* Where the lines of one thread wait, or of a few. Memory that all threads write would go from processor to
 * processor with each call, which takes longer than to make its line. */
struct lane {
    _Alignas(CACHE_LINE_BYTES) _Atomic bool locked;
    struct audit_notes notes;
    unsigned places; /* that it has of audit->count, and no line yet */
};

/* The lines of a lane that the writer has taken. */
struct taken {
    struct buf notes;
    size_t at; /* of the next one */
    struct audit_line before;
};

struct audit {
    struct conf *conf;
    const char *authentication; /* its type, which stays while the process runs */
    _Atomic bool on;
    struct metric *waiting, *lost;
    struct lane lanes[LANES];

    pthread_mutex_t lock;      /* of all until the next remark */
    unsigned count, count_max; /* places in the queue that lanes have got */
    pthread_cond_t some, room;
    bool has_writer, stopping;
    bool idle;    /* the writer waits for a first line */
    bool stalled; /* the writer has taken nothing for STALL_MS */
    pthread_t writer;

    /* The writer's. */
    struct taken taken[LANES];
    char *out;             /* OUT_BYTES */
    char *made, *made_end; /* lines in there that are to be written */
    unsigned made_count;
    struct alx_error no_file; /* why @fd is none */
    int fd;                   /* -1: none */
    uint64_t file_bytes;
    uint64_t direct_from_ns; /* until then all goes through the page cache */
    _Atomic long long complained_ms;
    _Atomic uint64_t lost_ms; /* monotonic: when the last line was lost; 0: never */
};

/* --- The queue --- */

/* Hardly ever does another want it, and nobody waits for anything under it. A mutex takes as long as the note. */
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

static void lose(struct audit *audit, unsigned count, const char *reason)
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

/* Waits for it, unless the writer stands still. */
static bool has_room_locked(struct audit *audit)
{
    uint64_t deadline_ns = audit->count < audit->count_max ? 0 : cond_deadline_ns(STALL_MS);

    while (audit->count >= audit->count_max && !audit->stalled) {
        audit->stalled = !cond_wait_until(&audit->room, &audit->lock, deadline_ns) &&
                         audit->count >= audit->count_max;
    }
    return audit->count < audit->count_max;
}

/* @lane gets some more places, and is locked. Lanes that use few of theirs take half of the queue at most.
 * False: there are none, and it is not locked. */
static __attribute__((noinline)) bool take_places(struct audit *audit, struct lane *lane)
{
    unsigned places;
    bool has_room;

    (void)pthread_mutex_lock(&audit->lock);
    has_room = has_room_locked(audit);
    if (has_room) {
        places = 1 + (audit->count_max - audit->count) / (2 * LANES);
        metric_set(audit->waiting, audit->count + 1);
        audit->count += places;
        if (audit->idle || is_nearly_full_locked(audit)) {
            (void)pthread_cond_signal(&audit->some);
        }
        lane_lock(lane);
        lane->places += places;
    }
    (void)pthread_mutex_unlock(&audit->lock);
    return has_room;
}

static struct lane *own_lane(struct audit *audit)
{
    static _Atomic unsigned threads;
    static _Thread_local unsigned number; /* from 1 on */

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
    if (lane->places == 0) {
        lane_unlock(lane);
        if (!take_places(audit, lane)) {
            lose(audit, 1, "the disk stands still");
            return;
        }
    }
    lane->places--;
    kept = audit_notes_add(&lane->notes, entry);
    lane_unlock(lane);
    if (!kept) {
        lose(audit, 1, "memory ran out");
    }
}

/* All lanes are locked at once. Else a line could be left behind whose call had ended before that of a line which is
 * taken began. */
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
        lane->places = 0;
        lane_unlock(lane);
    }
    audit->count = 0;
    metric_set(audit->waiting, 0);
    audit->stalled = false;
    (void)pthread_cond_broadcast(&audit->room);
}

/* --- The file --- */

/* What cannot be renamed goes on to grow. */
static void rotate(const char *path)
{
    static _Atomic long long complained_ms;

    if (!log_file_put_aside(path, OLD_FILES) && log_every(&complained_ms, COMPLAIN_MS)) {
        LOG_WARN("event=audit_log_not_rotated path=%s error=\"%s\"", path, strerror(errno));
    }
}

/* A full disk, or a master that was killed, has left a part of a line. */
static bool ends_within_line(const char *path, uint64_t file_bytes)
{
    int fd = file_bytes == 0 ? -1 : open(path, O_RDONLY | O_CLOEXEC);
    char last = '\n';

    if (fd >= 0) {
        (void)!io_read(fd, &last, 1, file_bytes - 1); /* else it is taken to be whole */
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

/* Appends whole blocks past the page cache, and returns how many bytes of them the file has taken: none where
 * the file system cannot do that. A disk that is slow with it gets none for a while, since lines would be lost
 * behind it. */
static size_t append_directly(struct audit *audit, const char *blocks, size_t bytes)
{
    uint64_t began_ns = clock_mono_ns(clock_real()), now_ns;
    ssize_t taken = 0;

    if (fcntl(audit->fd, F_SETFL, O_APPEND | O_DIRECT) == 0) {
        taken = write(audit->fd, blocks, bytes);
        (void)fcntl(audit->fd, F_SETFL, O_APPEND); /* taking the flag away cannot fail */
    }
    now_ns = clock_mono_ns(clock_real());
    if (taken <= 0 || now_ns - began_ns > DIRECT_SLOW_NS) {
        audit->direct_from_ns = now_ns + DIRECT_PAUSE_NS;
    }
    taken = taken < 0 ? 0 : taken;
    audit->file_bytes += (size_t)taken;
    return (size_t)taken;
}

/* To make new pages for a flood of lines takes the kernel longer than it takes us to make the lines. So the
 * whole blocks of a flood go straight to the disk. @lines lie in their block of memory as they will in the file's. */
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

/* The lines that it has taken, oldest first. */
struct merge {
    struct taken *lanes[LANES]; /* that have some left */
    unsigned lane_count;
    int64_t wall_ahead_ns; /* of the monotonic clock */
    int64_t time_ms;       /* of the last line, and as a text */
    char time[64];
};

static void merge_init(struct merge *merge, struct audit *audit)
{
    struct timespec wall;

    (void)clock_gettime(CLOCK_REALTIME, &wall); /* it cannot fail with a valid clock id */
    *merge = (struct merge){.wall_ahead_ns = wall.tv_sec * 1000000000ll + wall.tv_nsec -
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

/* There is one. */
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
    int64_t time_ms = ((int64_t)mono_ns + merge->wall_ahead_ns) / 1000000;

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

/* A write of the lines that were made has failed, behind @file_bytes. How many of them the file has not got whole. */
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

/* Writes the lines that were made. */
static void put(struct audit *audit)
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
        (void)close(audit->fd); /* opened anew, it may be well */
        audit->fd = -1;
    }
    if (audit->fd < 0) {
        lose(audit, count, audit->no_file.message);
    }
    audit->made_count = 0;
}

/* The next lines, as many as audit->out takes. False: it is full. */
static bool make_lines(struct audit *audit, struct merge *merge)
{
    const char *full = audit->out + OUT_BYTES - TIME_BYTES - AUDIT_LINE_BYTES_MAX;

    if (audit->made_count == 0) {
        (void)open_file(audit, &audit->no_file); /* put() tells of it */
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

/* Makes the lines that come within GATHER_MS, and keeps the queue from filling. While a flood has them written sooner,
 * the time begins anew. */
static void gather_locked(struct audit *audit)
{
    uint64_t deadline_ns = cond_deadline_ns(GATHER_MS);
    struct merge merge;

    do {
        while (!is_nearly_full_locked(audit) && !audit->stopping &&
               cond_wait_until(&audit->some, &audit->lock, deadline_ns)) {
        }
        take_lines_locked(audit);
        (void)pthread_mutex_unlock(&audit->lock);
        for (merge_init(&merge, audit); merge.lane_count > 0;) {
            if (!make_lines(audit, &merge)) {
                put(audit);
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
            (void)pthread_cond_wait(&audit->some, &audit->lock);
        }
        audit->idle = false;
        if (audit->count == 0) {
            break;
        }
        gather_locked(audit);
        (void)pthread_mutex_unlock(&audit->lock);
        put(audit);
        (void)pthread_mutex_lock(&audit->lock);
    }
    (void)pthread_mutex_unlock(&audit->lock);
    return NULL;
}

/* --- Life --- */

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
        metric_gauge("Master.AuditLogEntriesSize", "About how many lines of the audit log wait");
    audit->lost = metric_counter("Master.AuditLogEntriesLost", "Lines that the disk did not take");
    /* None of these can fail. */
    (void)pthread_mutex_init(&audit->lock, NULL);
    (void)pthread_cond_init(&audit->some, NULL);
    (void)pthread_cond_init(&audit->room, NULL);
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
    (void)pthread_cond_signal(&audit->some); /* a shorter queue may be full */
    (void)pthread_cond_broadcast(&audit->room);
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

    return lost_ms != 0 && clock_elapsed(clock_mono_ms(clock_real()), lost_ms) < LATELY_MS;
}

void audit_free(struct audit *audit)
{
    if (audit == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&audit->lock);
    audit->stopping = true;
    (void)pthread_cond_signal(&audit->some);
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
    (void)pthread_cond_destroy(&audit->room);
    (void)pthread_cond_destroy(&audit->some);
    (void)pthread_mutex_destroy(&audit->lock);
    free(audit);
}
