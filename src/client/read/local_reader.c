/* A complete file needs no lock. Its cache handle stays valid until close, even across a worker
 * restart, because a cache file that may be in use is only ever unlinked. A partial file is read
 * under a shared lock, because its handle is replaced after a worker restart.
 *
 * Once a file is deleted or replaced, no worker can fetch its missing pages. So the reader keeps a
 * descriptor of the UFS file until everything is cached. It reads that descriptor only in this
 * case; normally the worker reads the UFS for all clients. */
#include "client/read/local_reader.h"

#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/status/block_ref.h"
#include "common/base/fingerprint.h"
#include "common/base/io.h"
#include "common/base/log.h"
#include "common/base/status.h"

/* The fetch size for sequential reads, so that the worker makes large UFS requests. */
#define SEQUENTIAL_FETCH_BYTES (4u << 20)
#define REPORT_BYTES (4u << 20)

struct local_reader {
    struct alx_fs *fs;
    const struct alx_status *status;
    enum alx_read_type read_type;
    pthread_rwlock_t lock; /* protects @handle while it is incomplete */
    struct cache_handle handle;
    _Atomic int ufs_fd; /* changed under the write lock; -1: none */
    int64_t ufs_mtime_ns;
    _Atomic bool removed; /* all reads use @ufs_fd */
    _Atomic uint64_t last_end;
    _Atomic uint64_t report_at; /* offset of the next position report to the worker */
    _Atomic int64_t mtime_ns;   /* of the cache file when first seen complete; 0: not yet */
};

static int64_t mtime_ns(const struct stat *status)
{
    return (int64_t)status->st_mtim.tv_sec * 1000000000 + status->st_mtim.tv_nsec;
}

/* Keep the UFS descriptor @fd, or close it if there is one already: data of the first may have been
 * returned. Under the write lock. */
static void keep_ufs_fd(struct local_reader *reader, int fd)
{
    struct stat status;

    if (fd >= 0 && (reader->ufs_fd >= 0 || fstat(fd, &status) != 0)) {
        (void)close(fd); /* read-only, like all descriptors here */
    } else if (fd >= 0) {
        reader->ufs_fd = fd;
        reader->ufs_mtime_ns = mtime_ns(&status);
    }
}

static enum alx_code open_handle(struct local_reader *reader, const struct deadline *deadline,
                                 struct alx_error *err)
{
    const struct alx_status *status = reader->status;
    bool elsewhere = status->block_count > 0 && status->blocks[0].location_count > 0;
    bool only_cached = reader->read_type == ALX_READ_NO_CACHE || !fs_reads_ufs_locally(reader->fs);
    struct cache_handle_file file = {
        .file_id = (uint64_t)status->file_id,
        .block_size_bytes = status->block_size_bytes,
        .length_bytes = status->length_bytes,
        .ufs_path = status->persisted && status->ufs_path[0] != '\0' ? status->ufs_path : NULL,
        .mount_id = status->mount_id,
        .content_hash = fingerprint_content_hash(status->ufs_fingerprint),
        .flags =
            (only_cached ? CACHE_HANDLE_NO_CACHE : 0) | (elsewhere ? CACHE_HANDLE_ELSEWHERE : 0),
    };
    int ufs_fd = -1;
    enum alx_code code =
        cache_handle_open(reader->fs->handles, deadline, &file, &reader->handle, &ufs_fd, err);

    keep_ufs_fd(reader, ufs_fd);
    return code;
}

/* Return true if the complete cache file is unchanged. A change means damage, which the worker will
 * detect. */
static bool is_unchanged(struct local_reader *reader)
{
    struct stat status;
    int64_t first = 0, now;

    if (fstat(reader->handle.fd, &status) != 0 ||
        (uint64_t)status.st_size < reader->status->length_bytes) {
        return false;
    }
    now = mtime_ns(&status);
    return atomic_compare_exchange_strong(&reader->mtime_ns, &first, now) || first == now;
}

static struct local_reader *new_reader(struct alx_fs *fs, const struct alx_status *status,
                                       enum alx_read_type read_type)
{
    struct local_reader *reader = calloc(1, sizeof(*reader));

    if (reader != NULL) {
        reader->fs = fs;
        reader->status = status;
        reader->read_type = read_type;
        reader->handle.fd = -1;
        reader->ufs_fd = -1;
        (void)pthread_rwlock_init(&reader->lock, NULL);
    }
    return reader;
}

struct local_reader *local_reader_new(struct alx_fs *fs, const struct alx_status *status,
                                      struct cache_handle *handle)
{
    struct local_reader *reader = new_reader(fs, status, ALX_READ_NO_CACHE);

    if (reader == NULL) {
        cache_handle_close(handle);
        return NULL;
    }
    reader->handle = *handle;
    (void)is_unchanged(reader); /* records the mtime */
    return reader;
}

enum alx_code local_reader_open(struct alx_fs *fs, const struct deadline *deadline,
                                const struct alx_status *status, enum alx_read_type read_type,
                                struct local_reader **out_reader, struct alx_error *err)
{
    struct local_reader *reader = new_reader(fs, status, read_type);
    enum alx_code code;

    if (reader == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "reading %s: out of memory", status->path);
    }
    code = open_handle(reader, deadline, err);
    if (code != ALX_OK) {
        local_reader_free(reader);
        return code;
    }
    if (atomic_load(&reader->handle.complete)) {
        (void)is_unchanged(reader); /* records the mtime */
    }
    *out_reader = reader;
    return ALX_OK;
}

void local_reader_free(struct local_reader *reader)
{
    if (reader != NULL) {
        cache_handle_close(&reader->handle);
        if (reader->ufs_fd >= 0) {
            (void)close(reader->ufs_fd);
        }
        (void)pthread_rwlock_destroy(&reader->lock);
        free(reader);
    }
}

static bool is_unlinked(int fd)
{
    struct stat status;

    return fd >= 0 && fstat(fd, &status) == 0 && status.st_nlink == 0;
}

/* Check that the UFS file is unchanged since the open. Under the lock. */
static enum alx_code check_ufs_fd(const struct local_reader *reader, struct alx_error *err)
{
    struct stat status;

    return fstat(atomic_load(&reader->ufs_fd), &status) == 0 &&
                   mtime_ns(&status) == reader->ufs_mtime_ns &&
                   (uint64_t)status.st_size == reader->status->length_bytes
               ? ALX_OK
               : alx_fail_posix(err, ALX_NOT_FOUND, ESTALE, "%s was removed or replaced",
                                reader->status->path);
}

bool local_reader_switch_to_ufs(struct local_reader *reader)
{
    struct alx_error ignored; /* the caller already has an error */
    bool usable;

    (void)pthread_rwlock_rdlock(&reader->lock);
    usable = check_ufs_fd(reader, &ignored) == ALX_OK;
    if (usable) {
        atomic_store(&reader->removed, true);
    }
    (void)pthread_rwlock_unlock(&reader->lock);
    return usable;
}

static enum alx_code read_fd(const struct local_reader *reader, int fd, uint8_t *data,
                             size_t length_bytes, uint64_t offset_bytes, struct alx_error *err)
{
    enum alx_code code =
        io_read_all(fd, data, length_bytes, offset_bytes, reader->status->path, err);

    if (code == ALX_OK) {
        io_metrics_add(reader->fs->io_metrics, IO_READ_LOCAL, length_bytes);
    }
    return code;
}

static bool has_range(const struct local_reader *reader, uint64_t offset_bytes, size_t length_bytes)
{
    return reader->handle.map != NULL &&
           cache_handle_map_has_range(reader->handle.map, reader->handle.page_bytes, offset_bytes,
                                      length_bytes);
}

static uint64_t count_pages(const struct local_reader *reader, struct cache_handle_range range)
{
    uint64_t page_bytes = reader->handle.page_bytes, count = 0;

    for (uint64_t at = range.offset_bytes - range.offset_bytes % page_bytes;
         at < range.offset_bytes + range.length_bytes; at += page_bytes) {
        count += has_range(reader, at, 1);
    }
    return count;
}

/* Fetch @range, restarting the deadline as long as pages arrive. A timeout is blamed on the UFS,
 * because an unresponsive worker gives UNAVAILABLE much earlier. */
static enum alx_code wait_for_range(struct local_reader *reader, const struct deadline *deadline,
                                    struct cache_handle_range range, struct alx_error *err)
{
    struct deadline renewed = *deadline;

    for (;;) {
        uint64_t before = count_pages(reader, range);
        enum alx_code code = cache_handle_fetch(&reader->handle, &renewed, range, err);

        if (code != ALX_DEADLINE_EXCEEDED || !reader->status->persisted) {
            return code;
        }
        if (count_pages(reader, range) == before) {
            return block_ref_blame_ufs(reader->status, &renewed, err);
        }
        deadline_start(&renewed, deadline->total_ms, deadline->interrupted);
    }
}

static enum alx_code fetch_range(struct local_reader *reader, const struct deadline *deadline,
                                 size_t length_bytes, uint64_t offset_bytes, struct alx_error *err)
{
    uint64_t end = offset_bytes + length_bytes;

    if (offset_bytes == atomic_load(&reader->last_end) && length_bytes < SEQUENTIAL_FETCH_BYTES) {
        end = offset_bytes + SEQUENTIAL_FETCH_BYTES;
    }
    if (end > reader->status->length_bytes) {
        end = reader->status->length_bytes;
    }
    return wait_for_range(
        reader, deadline,
        (struct cache_handle_range){.offset_bytes = offset_bytes,
                                    .length_bytes = length_bytes,
                                    .more_bytes = end - offset_bytes - length_bytes},
        err);
}

/* Have the worker fetch the missing part of a range. Under the shared lock. */
static enum alx_code ensure_range(struct local_reader *reader, const struct deadline *deadline,
                                  size_t length_bytes, uint64_t offset_bytes, struct alx_error *err)
{
    struct alx_error ignored; /* the range is cached anyway */
    enum alx_code code = ALX_OK;

    if (reader->handle.conn == NULL) {
        return alx_fail(err, ALX_UNAVAILABLE, "no cache handle for %s", reader->status->path);
    }
    if (!has_range(reader, offset_bytes, length_bytes)) {
        code = fetch_range(reader, deadline, length_bytes, offset_bytes, err);
    } else if (offset_bytes == atomic_load(&reader->last_end) &&
               offset_bytes >= atomic_load(&reader->report_at)) {
        /* The range is cached. Report the read position, so that the worker keeps prefetching. */
        atomic_store(&reader->report_at, offset_bytes + REPORT_BYTES);
        if (cache_handle_fetch(&reader->handle, deadline,
                               (struct cache_handle_range){.offset_bytes = offset_bytes,
                                                           .length_bytes = length_bytes},
                               &ignored) != ALX_OK) {
            LOG_DEBUG("event=read_position_not_reported path=%s error=\"%s\"", reader->status->path,
                      ignored.message);
        }
    }
    atomic_store(&reader->last_end, offset_bytes + length_bytes);
    return code;
}

/* Replace a partial cache handle after the worker has restarted. */
static enum alx_code renew_handle(struct local_reader *reader, const struct deadline *deadline,
                                  struct alx_error *err)
{
    enum alx_code code = ALX_OK;

    (void)pthread_rwlock_wrlock(&reader->lock);
    if (!atomic_load(&reader->handle.complete) && !cache_handle_alive(&reader->handle)) {
        cache_handle_close(&reader->handle);
        code = open_handle(reader, deadline, err);
    }
    (void)pthread_rwlock_unlock(&reader->lock);
    return code;
}

/* Return the descriptor that holds a range. Under the shared lock. */
static enum alx_code find_range(struct local_reader *reader, const struct deadline *deadline,
                                size_t length_bytes, uint64_t offset_bytes, int *out_fd,
                                struct alx_error *err)
{
    bool removed = atomic_load(&reader->removed);
    enum alx_code code =
        removed ? ALX_NOT_FOUND : ensure_range(reader, deadline, length_bytes, offset_bytes, err);

    if (code == ALX_OK) {
        *out_fd = reader->handle.fd;
        return ALX_OK;
    }
    if (!removed && !is_unlinked(atomic_load(&reader->ufs_fd))) {
        return code;
    }
    code = check_ufs_fd(reader, err);
    if (code == ALX_OK) {
        atomic_store(&reader->removed, true);
        *out_fd = atomic_load(&reader->ufs_fd);
    }
    return code;
}

enum alx_code local_reader_read(struct local_reader *reader, const struct deadline *deadline,
                                void *data, size_t length_bytes, uint64_t offset_bytes,
                                struct alx_error *err)
{
    enum alx_code code = ALX_OK;
    int fd;

    if (atomic_load_explicit(&reader->handle.complete, memory_order_acquire)) {
        return read_fd(reader, reader->handle.fd, data, length_bytes, offset_bytes, err);
    }
    for (unsigned attempt = 0; attempt < 2; attempt++) {
        (void)pthread_rwlock_rdlock(&reader->lock);
        code = find_range(reader, deadline, length_bytes, offset_bytes, &fd, err);
        if (code == ALX_OK) {
            code = read_fd(reader, fd, data, length_bytes, offset_bytes, err);
        }
        (void)pthread_rwlock_unlock(&reader->lock);
        if (code != ALX_UNAVAILABLE || attempt > 0) {
            break;
        }
        code = renew_handle(reader, deadline, err);
        if (code != ALX_OK) {
            break;
        }
    }
    return code;
}

enum alx_code local_reader_range_fd(struct local_reader *reader, const struct deadline *deadline,
                                    size_t length_bytes, uint64_t offset_bytes, int *out_fd,
                                    struct alx_error *err)
{
    enum alx_code code;
    int fd;

    (void)pthread_rwlock_rdlock(&reader->lock);
    code = find_range(reader, deadline, length_bytes, offset_bytes, &fd, err);
    if (code == ALX_OK) {
        fd = fcntl(fd, F_DUPFD_CLOEXEC, 0);
        if (fd < 0) {
            code = alx_from_errno(err, errno, "%s", reader->status->path);
        } else {
            *out_fd = fd;
        }
    }
    (void)pthread_rwlock_unlock(&reader->lock);
    return code;
}

/* Return true if all pages are present. Other clients may have fetched the rest. */
static bool map_is_full(const struct local_reader *reader)
{
    return reader->status->length_bytes > 0 && reader->handle.map != NULL &&
           cache_handle_map_has_range(reader->handle.map, reader->handle.page_bytes, 0,
                                      reader->status->length_bytes);
}

/* Close the UFS descriptor of a fully cached file. Skipped while a read is in progress. */
static void close_ufs_fd(struct local_reader *reader)
{
    if (pthread_rwlock_trywrlock(&reader->lock) == 0) {
        int fd = atomic_exchange(&reader->ufs_fd, -1);

        if (fd >= 0) {
            (void)close(fd);
        }
        (void)pthread_rwlock_unlock(&reader->lock);
    }
}

int local_reader_fd(struct local_reader *reader)
{
    int fd;

    if (atomic_load_explicit(&reader->handle.complete, memory_order_acquire)) {
        if (atomic_load_explicit(&reader->ufs_fd, memory_order_relaxed) >= 0) {
            close_ufs_fd(reader);
        }
        return reader->handle.fd;
    }
    (void)pthread_rwlock_rdlock(&reader->lock);
    if (cache_handle_alive(&reader->handle) && map_is_full(reader)) {
        atomic_store(&reader->handle.complete, true);
    }
    fd = atomic_load(&reader->handle.complete) ? reader->handle.fd : -1;
    (void)pthread_rwlock_unlock(&reader->lock);
    return fd;
}

bool local_reader_holds(struct local_reader *reader)
{
    return local_reader_fd(reader) >= 0 || atomic_load(&reader->ufs_fd) >= 0;
}

enum alx_code local_reader_fetch_all(struct local_reader *reader, const struct deadline *deadline,
                                     struct alx_error *err)
{
    uint64_t length = reader->status->length_bytes;
    enum alx_code code = ALX_OK;

    for (uint64_t at = 0; code == ALX_OK && local_reader_fd(reader) < 0 && at < length;
         at += SEQUENTIAL_FETCH_BYTES) {
        (void)pthread_rwlock_rdlock(&reader->lock);
        code = ensure_range(reader, deadline,
                            length - at < SEQUENTIAL_FETCH_BYTES ? (size_t)(length - at)
                                                                 : SEQUENTIAL_FETCH_BYTES,
                            at, err);
        (void)pthread_rwlock_unlock(&reader->lock);
    }
    return code != ALX_OK || local_reader_fd(reader) >= 0
               ? code
               : alx_fail(err, ALX_UNAVAILABLE, "the local worker does not keep all of %s",
                          reader->status->path);
}

bool local_reader_evicted(struct local_reader *reader)
{
    bool evicted;

    (void)pthread_rwlock_rdlock(&reader->lock);
    evicted = is_unlinked(reader->handle.fd) || is_unlinked(atomic_load(&reader->ufs_fd));
    (void)pthread_rwlock_unlock(&reader->lock);
    return evicted;
}

bool local_reader_is_transient(const struct local_reader *reader)
{
    return atomic_load(&reader->handle.transient); /* renew_handle() may be replacing the handle */
}

bool local_reader_alive(struct local_reader *reader)
{
    bool alive;

    if (atomic_load_explicit(&reader->handle.complete, memory_order_acquire)) {
        return cache_handle_alive(&reader->handle) && is_unchanged(reader);
    }
    (void)pthread_rwlock_rdlock(&reader->lock);
    alive = cache_handle_alive(&reader->handle);
    (void)pthread_rwlock_unlock(&reader->lock);
    return alive;
}
