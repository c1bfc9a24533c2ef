#include "master/upkeep/backup_file.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <zlib.h>

#include "common/base/io.h"
#include "common/base/log.h"
#include "common/base/path.h"

#define PREFIX "alluxio-backup-"
#define SUFFIX ".gz"
#define BUFFER_BYTES (256u << 10)
#define WINDOW_BITS (15 + 16) /* with gzip header and trailer */
#define MEMORY_LEVEL 8        /* zlib's default */
#define DAY_MS 86400000

void backup_name(int64_t wall_ms, char out[BACKUP_NAME_BYTES])
{
    time_t seconds = wall_ms / 1000;
    struct tm date;

    (void)gmtime_r(&seconds, &date);
    (void)snprintf(out, BACKUP_NAME_BYTES, PREFIX "%04d-%02d-%02d-%" PRId64 SUFFIX,
                   (date.tm_year + 1900) % 10000, (date.tm_mon + 1) % 100, date.tm_mday % 100,
                   wall_ms);
}

bool backup_name_time(const char *name, int64_t *out_wall_ms)
{
    unsigned year, month, day;
    int end = 0;

    return sscanf(name, PREFIX "%4u-%2u-%2u-%" SCNd64 SUFFIX "%n", &year, &month, &day, out_wall_ms,
                  &end) == 4 &&
           end > 0 && name[end] == '\0';
}

int64_t backup_last_ms(const char *hour_minute, int64_t now_ms)
{
    unsigned hour, minute;
    int64_t last_ms;
    int end = 0;

    if (sscanf(hour_minute, "%2u:%2u%n", &hour, &minute, &end) != 2 || hour_minute[end] != '\0' ||
        hour > 23 || minute > 59) {
        return 0;
    }
    last_ms = now_ms - now_ms % DAY_MS + (int64_t)(hour * 60 + minute) * 60000;
    return last_ms > now_ms ? last_ms - DAY_MS : last_ms;
}

struct buffers {
    uint8_t in[BUFFER_BYTES], out[BUFFER_BYTES];
};

/* --- Writing --- */

/* Write the compressor's pending output; all of it if @flush is Z_FINISH. */
static enum alx_code drain(z_stream *stream, int flush, struct buffers *buffers,
                           struct ufs_writer *writer, struct alx_error *err)
{
    enum alx_code code = ALX_OK;

    do {
        stream->next_out = buffers->out;
        stream->avail_out = BUFFER_BYTES;
        (void)deflate(stream, flush); /* fails only on an uninitialized stream */
        code = ufs_write(writer, buffers->out, BUFFER_BYTES - stream->avail_out, err);
    } while (code == ALX_OK && stream->avail_out == 0);
    return code;
}

static enum alx_code compress_all(z_stream *stream, struct buffers *buffers, int fd,
                                  const _Atomic bool *give_up, struct ufs_writer *writer,
                                  struct alx_error *err)
{
    enum alx_code code = ALX_OK;
    uint64_t offset = 0;
    ssize_t got;

    do {
        got = io_read(fd, buffers->in, BUFFER_BYTES, offset);
        if (got < 0) {
            return alx_from_errno(err, errno, "reading a checkpoint");
        }
        if (atomic_load_explicit(give_up, memory_order_relaxed)) {
            return alx_fail(err, ALX_CANCELLED, "the master is stopping");
        }
        stream->next_in = buffers->in;
        stream->avail_in = (uInt)got;
        code = drain(stream, got == 0 ? Z_FINISH : Z_NO_FLUSH, buffers, writer, err);
        offset += (uint64_t)got;
    } while (code == ALX_OK && got > 0);
    return code;
}

enum alx_code backup_file_write(struct ufs *ufs, const char *path, int fd,
                                const _Atomic bool *give_up, struct alx_error *err)
{
    /* The backup contains the credentials of mounts. */
    struct ufs_attributes attributes = {.mode = 0600, .mtime_ns = UFS_TIME_UNCHANGED};
    struct buffers *buffers = malloc(sizeof(*buffers));
    struct ufs_writer *writer;
    z_stream stream = {0};
    enum alx_code code;

    if (buffers == NULL || deflateInit2(&stream, Z_BEST_SPEED, Z_DEFLATED, WINDOW_BITS,
                                        MEMORY_LEVEL, Z_DEFAULT_STRATEGY) != Z_OK) {
        free(buffers);
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "no memory for a backup");
    }
    code = ufs_create(ufs, path, &attributes, &writer, err);
    if (code == ALX_OK) {
        code = compress_all(&stream, buffers, fd, give_up, writer, err);
        if (code == ALX_OK) {
            code = ufs_commit(writer, NULL, err);
        } else {
            ufs_abort(writer);
        }
    }
    (void)deflateEnd(&stream); /* only reports an unfinished stream */
    free(buffers);
    return code == ALX_OK ? code : alx_wrap(err, "writing the backup %s", path);
}

/* --- Reading --- */

/* Decompress the pending input to @fd. *out_result is the last result of inflate(). */
static enum alx_code expand(z_stream *stream, struct buffers *buffers, int fd, int *out_result,
                            struct alx_error *err)
{
    enum alx_code code = ALX_OK;

    do {
        stream->next_out = buffers->out;
        stream->avail_out = BUFFER_BYTES;
        *out_result = inflate(stream, Z_NO_FLUSH);
        if (!io_write(fd, buffers->out, BUFFER_BYTES - stream->avail_out, IO_NEXT)) {
            code = alx_from_errno(err, errno, "unpacking a backup");
        }
    } while (code == ALX_OK && *out_result == Z_OK && stream->avail_out == 0);
    return code;
}

static enum alx_code expand_all(z_stream *stream, struct buffers *buffers,
                                struct ufs_reader *reader, int fd, struct alx_error *err)
{
    uint64_t offset = 0;
    int result = Z_OK;
    size_t bytes = 0;

    do {
        enum alx_code code = ufs_pread(reader, buffers->in, BUFFER_BYTES, offset, &bytes, err);

        offset += bytes;
        stream->next_in = buffers->in;
        stream->avail_in = (uInt)bytes;
        if (code == ALX_OK && bytes > 0) {
            code = expand(stream, buffers, fd, &result, err);
        }
        if (code != ALX_OK) {
            return code;
        }
    } while (bytes > 0 && (result == Z_OK || result == Z_BUF_ERROR));
    if (result != Z_STREAM_END) {
        return bytes == 0 ? alx_fail(err, ALX_DATA_LOSS, "it is truncated")
                          : alx_fail(err, ALX_DATA_LOSS, "it is damaged, or not a backup: %s",
                                     stream->msg == NULL ? "not in gzip format" : stream->msg);
    }
    return ALX_OK;
}

enum alx_code backup_file_read(struct ufs *ufs, const char *path, int fd, struct alx_error *err)
{
    struct buffers *buffers = malloc(sizeof(*buffers));
    struct ufs_reader *reader;
    z_stream stream = {0};
    enum alx_code code;

    if (buffers == NULL || inflateInit2(&stream, WINDOW_BITS) != Z_OK) {
        free(buffers);
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "no memory for a backup");
    }
    code = ufs_open_reader(ufs, path, &reader, err);
    if (code == ALX_OK) {
        code = expand_all(&stream, buffers, reader, fd, err);
        ufs_reader_close(reader);
    }
    (void)inflateEnd(&stream);
    free(buffers);
    return code;
}

/* --- Retention --- */

struct found {
    int64_t end_ms; /* later backups are ignored */
    int64_t newest_ms;
    int64_t times[1024];
    char names[1024][BACKUP_NAME_BYTES];
    size_t count;
};

static bool note_backup(void *context, const char *name, const struct ufs_status *status)
{
    struct found *found = context;
    int64_t time_ms;

    if (status->type != UFS_FILE || !backup_name_time(name, &time_ms) || time_ms > found->end_ms) {
        return true;
    }
    found->newest_ms = time_ms > found->newest_ms ? time_ms : found->newest_ms;
    if (found->count == sizeof(found->times) / sizeof(found->times[0])) {
        return true; /* any excess is removed on a later run */
    }
    found->times[found->count] = time_ms;
    (void)snprintf(found->names[found->count], BACKUP_NAME_BYTES, "%s", name);
    found->count++;
    return true;
}

enum alx_code backup_file_newest(struct ufs *ufs, const char *directory, int64_t now_ms,
                                 int64_t *out_wall_ms, struct alx_error *err)
{
    struct found found = {.end_ms = now_ms + DAY_MS};
    enum alx_code code = ufs_list(ufs, directory, note_backup, &found, err);

    if (code != ALX_OK && code != ALX_NOT_FOUND) { /* the first backup creates the directory */
        return code;
    }
    *out_wall_ms = found.newest_ms;
    return ALX_OK;
}

enum alx_code backup_file_retain(struct ufs *ufs, const char *directory, int64_t now_ms,
                                 size_t retained, struct alx_error *err)
{
    struct found found = {.end_ms = now_ms + DAY_MS};
    enum alx_code code = ufs_list(ufs, directory, note_backup, &found, err);

    while (code == ALX_OK && found.count > retained) {
        char path[PATH_BUFFER_BYTES];
        size_t oldest = 0;

        for (size_t i = 1; i < found.count; i++) {
            oldest = found.times[i] < found.times[oldest] ? i : oldest;
        }
        if (path_join(directory, found.names[oldest], path)) {
            code = ufs_delete(ufs, path, UFS_FILE, err);
            LOG_INFO("event=backup_removed path=%s", path);
        }
        found.count--;
        found.times[oldest] = found.times[found.count];
        memcpy(found.names[oldest], found.names[found.count], BACKUP_NAME_BYTES);
    }
    return code;
}
