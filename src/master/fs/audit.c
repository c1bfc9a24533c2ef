/* Happy path: audit_add() makes a line and puts it behind those that wait. write_lines() takes them all,
 * and writes them: put(). */
#include "master/fs/audit.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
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
#include "common/base/log.h"
#include "common/base/log_file.h"
#include "common/base/path.h"
#include "common/metrics/metrics.h"

#define FILE_NAME "master_audit.log"
#define FILE_BYTES_MAX (100u << 20)
#define OLD_FILES 10
#define GATHER_MS 50 /* others' lines come meanwhile */
#define STALL_MS 100
#define CACHE_LINE_BYTES 64u
#define WAITING_STEP                                                                               \
    64u /* the gauge follows in such steps: it is one more place that all would write */
#define COMPLAIN_MS 10000
#define BLOCK_BYTES 4096u             /* O_DIRECT wants whole ones, in the file and in memory */
#define DIRECT_BYTES_MIN (256u << 10) /* a thousand lines */
#define DIRECT_SLOW_NS 20000000u
#define DIRECT_PAUSE_NS 1000000000u
#define LATELY_MS 60000u
#define REST_BYTES 2048                                           /* of a line, beside its paths */
#define LINE_BYTES_MAX (2u * 4u * PATH_BUFFER_BYTES + REST_BYTES) /* each byte may be escaped */

struct audit {
    struct conf *conf;
    const char *authentication; /* its type, which stays while the process runs */
    _Atomic bool on;
    struct metric *waiting, *lost;

    /* Each call writes these. They lie apart from the above, which each call reads. */
    _Alignas(CACHE_LINE_BYTES) pthread_mutex_t lock; /* of all until the next remark */
    unsigned count, count_max;
    struct buf lines;
    pthread_cond_t some, room;
    bool has_writer, stopping;
    bool stalled; /* the writer has taken nothing for STALL_MS */
    pthread_t writer;

    /* The writer's. */
    int fd; /* -1: none */
    uint64_t file_bytes;
    uint64_t direct_from_ns; /* until then all goes through the page cache */
    _Atomic long long complained_ms;
    _Atomic uint64_t lost_ms; /* monotonic: when the last line was lost; 0: never */
};

/* --- One line --- */

struct line {
    char *at, *end;
};

static void add_bytes(struct line *line, const char *text, size_t bytes)
{
    if (bytes <= (size_t)(line->end - line->at)) {
        memcpy(line->at, text, bytes);
        line->at += bytes;
    }
}

/* Inlined, the length of a constant text costs nothing. */
static inline __attribute__((always_inline)) void add(struct line *line, const char *text)
{
    add_bytes(line, text, strlen(text));
}

/* snprintf() would take longer than all the rest. */
static void add_number(struct line *line, uint64_t number, unsigned digits_min)
{
    char text[24], *end = text + sizeof(text), *at = end;

    for (unsigned count = 0; number > 0 || count < digits_min; count++, number /= 10) {
        *--at = (char)('0' + number % 10);
    }
    add_bytes(line, at, (size_t)(end - at));
}

#define EACH_BYTE(byte) (UINT64_C(0x0101010101010101) * (byte))

/* Has one of the eight bytes a value below @limit (at most 128)? */
static bool has_below(uint64_t word, uint8_t limit)
{
    return ((word - EACH_BYTE(limit)) & ~word & EACH_BYTE(0x80u)) != 0;
}

static bool is_plain_byte(unsigned char byte)
{
    return byte >= ' ' && byte != 0x7f && byte != '\\';
}

/* Copies @bytes, 8 or more. False: not all of them are is_plain_byte(), as those of nearly all names are. */
static bool copy_plain(char *to, const char *text, size_t bytes)
{
    bool odd = false;

    for (size_t next = 0; next < bytes; next += sizeof(uint64_t)) {
        size_t at = next + sizeof(uint64_t) <= bytes
                        ? next
                        : bytes - sizeof(uint64_t); /* the last overlaps */
        uint64_t word;

        memcpy(&word, text + at, sizeof(word));
        memcpy(to + at, &word, sizeof(word));
        odd |= has_below(word, ' ') || has_below(word ^ EACH_BYTE(0x7fu), 1) ||
               has_below(word ^ EACH_BYTE((uint8_t)'\\'), 1);
    }
    return !odd;
}

/* Nobody can end the line by a name, or make another field of it. "\x0a" is always a line's end: a name that has
 * this text has "\x5cx0a". */
static void add_foreign(struct line *line, const char *text)
{
    static const char digits[] = "0123456789abcdef";
    size_t bytes;

    if (text == NULL) {
        add(line, "null");
        return;
    }
    bytes = strlen(text);
    if (bytes >= sizeof(uint64_t) && bytes <= (size_t)(line->end - line->at) &&
        copy_plain(line->at, text, bytes)) {
        line->at += bytes;
        return;
    }
    for (; *text != '\0' && line->end - line->at >= 4; text++) {
        unsigned char byte = (unsigned char)*text;

        if (is_plain_byte(byte)) {
            *line->at++ = *text;
        } else {
            *line->at++ = '\\';
            *line->at++ = 'x';
            *line->at++ = digits[byte >> 4];
            *line->at++ = digits[byte & 15];
        }
    }
}

/* Local time, as Alluxio's logs have it: "2026-12-22 14:33:11,324". */
static void add_time(struct line *line)
{
    static _Thread_local time_t second;
    static _Thread_local char text[64];
    static _Thread_local size_t text_bytes;
    struct timespec now;
    struct tm local;

    /* Some ms old, and so much cheaper. It cannot fail with a valid clock id. */
    (void)clock_gettime(CLOCK_REALTIME_COARSE, &now);
    if (now.tv_sec != second) {
        second = now.tv_sec;
        (void)localtime_r(&second, &local);
        text_bytes = strftime(text, sizeof(text), "%Y-%m-%d %H:%M:%S", &local);
    }
    add_bytes(line, text, text_bytes);
    add(line, ",");
    add_number(line, (uint64_t)now.tv_nsec / 1000000u, 3);
}

static void add_user(struct line *line, const struct audit_entry *entry, const char *authentication)
{
    add(line, "\tugi=");
    add_foreign(line, entry->user);
    if (entry->groups != NULL && entry->groups->count > 0) {
        add(line, ",");
        add_foreign(line, entry->groups->names[0]);
    }
    add(line, " (AUTH=");
    add(line, authentication);
    add(line, ")");
}

static void add_entry(struct line *line, const struct audit_entry *entry,
                      const char *authentication)
{
    add_time(line);
    add(line, " INFO AUDIT_LOG - succeeded=");
    add(line, entry->succeeded ? "true" : "false");
    add(line, entry->allowed ? "\tallowed=true" : "\tallowed=false");
    add_user(line, entry, authentication);
    add(line, "\tip=/");
    add(line, entry->peer != NULL ? entry->peer : "null"); /* made here */
    add(line, "\tcmd=");
    add(line, entry->command);
    add(line, "\tsrc=");
    add_foreign(line, entry->source);
    add(line, "\tdst=");
    add_foreign(line, entry->target);
    add(line, "\tperm=");
    add_foreign(line, entry->permission);
    add(line, "\texecutionTimeUs=");
    add_number(line, entry->took_us, 1);
    add(line, "\tproto=rpc");
}

static void lose(struct audit *audit, unsigned count, const char *reason)
{
    metric_add(audit->lost, count);
    atomic_store(&audit->lost_ms, clock_mono_ms(clock_real()));
    if (log_every(&audit->complained_ms, COMPLAIN_MS)) {
        LOG_ERROR("event=audit_lines_lost lines=%u reason=\"%s\"", count, reason);
    }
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

void audit_add(struct audit *audit, const struct audit_entry *entry)
{
    char text[LINE_BYTES_MAX + 1];
    struct line line = {.at = text, .end = text + LINE_BYTES_MAX};
    bool kept;

    add_entry(&line, entry, audit->authentication);
    *line.at++ = '\n';
    (void)pthread_mutex_lock(&audit->lock);
    kept = has_room_locked(audit) &&
           buf_append(&audit->lines, text, (size_t)(line.at - text)); /* else: out of memory */
    audit->count += kept;
    if (audit->count == 1 || audit->count == audit->count_max / 2) {
        (void)pthread_cond_signal(&audit->some);
    }
    if (audit->count < WAITING_STEP || audit->count % WAITING_STEP == 0) {
        metric_set(audit->waiting, audit->count);
    }
    (void)pthread_mutex_unlock(&audit->lock);
    if (!kept) {
        lose(audit, 1, "the disk stands still, or memory ran out");
    }
}

const char *audit_permission(struct arena *arena, const struct inode_view *inode)
{
    static const char letters[8][4] = {"---", "--x", "-w-", "-wx", "r--", "r-x", "rw-", "rwx"};
    size_t owner = strlen(inode->owner), group = strlen(inode->group);
    char *text = arena_alloc(arena, owner + group + sizeof("::rwxrwxrwx")), *at = text;

    if (text == NULL) {
        return NULL;
    }
    memcpy(at, inode->owner, owner);
    at += owner;
    *at++ = ':';
    memcpy(at, inode->group, group);
    at += group;
    *at++ = ':';
    memcpy(at, letters[inode->mode >> 6 & 7], 4);
    memcpy(at + 3, letters[inode->mode >> 3 & 7], 4);
    memcpy(at + 6, letters[inode->mode & 7], 4);
    return text;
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
static size_t append_directly(struct audit *audit, const uint8_t *blocks, size_t bytes)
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
 * whole blocks of a flood go straight to the disk. Changes @lines. */
static bool append_lines(struct audit *audit, struct buf *lines)
{
    size_t head = (size_t)(-audit->file_bytes % BLOCK_BYTES), rest, taken;
    uint8_t *blocks;

    if (lines->length_bytes < DIRECT_BYTES_MIN ||
        clock_mono_ns(clock_real()) < audit->direct_from_ns || !buf_reserve(lines, BLOCK_BYTES)) {
        return append(audit, lines->data, lines->length_bytes);
    }
    if (!append(audit, lines->data, head)) {
        return false;
    }
    rest = lines->length_bytes - head;
    blocks = memmove(lines->data + -(uintptr_t)lines->data % BLOCK_BYTES, lines->data + head, rest);
    taken = append_directly(audit, blocks, rest - rest % BLOCK_BYTES);
    return append(audit, blocks + taken, rest - taken);
}

static void put(struct audit *audit, struct buf *lines, unsigned count)
{
    struct alx_error err = {0};

    if (open_file(audit, &err)) {
        if (append_lines(audit, lines)) {
            return;
        }
        (void)alx_from_errno(&err, errno, "writing %s", FILE_NAME);
        (void)close(audit->fd); /* opened anew, it may be well */
        audit->fd = -1;
    }
    lose(audit, count, err.message);
}

static void *write_lines(void *arg)
{
    struct audit *audit = arg;
    struct buf taken = {0}, empty;
    unsigned count;

    (void)pthread_setname_np(pthread_self(), "audit");
    (void)pthread_mutex_lock(&audit->lock);
    for (;;) {
        while (audit->count == 0 && !audit->stopping) {
            (void)pthread_cond_wait(&audit->some, &audit->lock);
        }
        if (audit->count == 0) {
            break;
        }
        if (audit->count < audit->count_max / 2 && !audit->stopping) {
            (void)cond_wait_ms(&audit->some, &audit->lock, GATHER_MS);
        }
        empty = taken;
        taken = audit->lines;
        audit->lines = empty;
        count = audit->count;
        audit->count = 0;
        metric_set(audit->waiting, 0);
        audit->stalled = false;
        (void)pthread_cond_broadcast(&audit->room);
        (void)pthread_mutex_unlock(&audit->lock);
        put(audit, &taken, count);
        buf_clear(&taken);
        (void)pthread_mutex_lock(&audit->lock);
    }
    (void)pthread_mutex_unlock(&audit->lock);
    buf_deinit(&taken);
    return NULL;
}

/* --- Life --- */

struct audit *audit_new(struct conf *conf)
{
    struct audit *audit = aligned_alloc(CACHE_LINE_BYTES, sizeof(*audit));
    pthread_mutexattr_t spins;

    if (audit == NULL) {
        return NULL;
    }
    memset(audit, 0, sizeof(*audit));
    audit->conf = conf;
    audit->authentication = conf_string(conf, CONF_ALLUXIO_SECURITY_AUTHENTICATION_TYPE);
    audit->fd = -1;
    audit->waiting = metric_gauge("Master.AuditLogEntriesSize", "Lines of the audit log that wait");
    audit->lost = metric_counter("Master.AuditLogEntriesLost", "Lines that the disk did not take");
    /* It is held for the copying of a line, and to sleep costs a hundred times that. None of these can fail. */
    (void)pthread_mutexattr_init(&spins);
    (void)pthread_mutexattr_settype(&spins, PTHREAD_MUTEX_ADAPTIVE_NP);
    (void)pthread_mutex_init(&audit->lock, &spins);
    (void)pthread_mutexattr_destroy(&spins);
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
        audit->has_writer = pthread_create(&audit->writer, NULL, write_lines, audit) == 0;
        if (!audit->has_writer) {
            LOG_ERROR("event=no_audit_log reason=\"no thread can be started\"");
        }
    }
    on = on && audit->has_writer;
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
    buf_deinit(&audit->lines);
    (void)pthread_cond_destroy(&audit->room);
    (void)pthread_cond_destroy(&audit->some);
    (void)pthread_mutex_destroy(&audit->lock);
    free(audit);
}
