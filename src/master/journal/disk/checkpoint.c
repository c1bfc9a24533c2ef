/* File checkpoints.
 *
 * namespace_save() delivers the state in blocks, and each is written with its checksum. The file is
 * then synced and renamed, and its folder synced. Reading verifies each block before using it. */
#include "master/journal/disk/checkpoint.h"

#include <dirent.h>
#include <endian.h>
#include <fcntl.h>
#include <ftw.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/crc32c.h"
#include "common/base/io.h"
#include "common/base/log.h"
#include "common/base/numbers.h"
#include "master/journal/disk/checkpoint_internal.h"

#define MAGIC "AXCP"
#define VERSION 1u
#define HEAD_BYTES 16u
#define BLOCK_HEAD_BYTES 8u
#define BLOCK_BYTES_MAX (1u << 20)
#define PREFIX "checkpoint-"
#define SUFFIX ".tmp"
/* Throttling, to keep the journal's writes on the same disk fast. A sync may wait for the dirty
 * pages of other new files, so we write pieces with O_DIRECT. After each piece we pause
 * PAUSE_FACTOR times as long as its write took. */
#define PIECE_BYTES (64u << 10)
#define PAUSE_FACTOR 2u
#define PAUSE_MAX_NS 100000000u
#define THROTTLE_FOR_NS 60000000000u /* throttling then ends, so that a slow disk finishes */
/* The next sync of any file waits for freed space, so files are freed in steps too. */
#define FREED_BYTES (2 << 20)
#define FREED_PAUSE_NS 10000000

void checkpoint_name(uint64_t applied_index, char out[CHECKPOINT_NAME_BYTES])
{
    (void)snprintf(out, CHECKPOINT_NAME_BYTES, PREFIX "%020" PRIu64, applied_index);
}

/* ---------------------------------------------------------------- writing */

struct writer {
    int fd;
    int error; /* errno of the first failure */
    uint64_t bytes;
    uint32_t crc; /* of the blocks' CRCs */
    uint8_t *piece;
    size_t filled_bytes;
    uint64_t throttle_until_ns;
};

/* Clear O_DIRECT. Returns true if it was set. */
static bool clear_direct(int fd)
{
    int flags = fcntl(fd, F_GETFL);

    return flags >= 0 && (flags & O_DIRECT) != 0 && fcntl(fd, F_SETFL, flags & ~O_DIRECT) == 0;
}

/* Write the buffered piece. Returns false and sets writer->error on failure. */
static bool write_piece(struct writer *writer)
{
    uint64_t began_ns = clock_mono_ns(clock_real());
    uint64_t ended_ns, pause_ns;

    if (writer->filled_bytes < PIECE_BYTES) {
        (void)clear_direct(writer->fd); /* the last piece is unaligned */
    }
    for (size_t done = 0; done < writer->filled_bytes;) {
        ssize_t got = write(writer->fd, writer->piece + done, writer->filled_bytes - done);

        if (got < 0 && errno == EINTR) {
            continue;
        }
        if (got < 0 && errno == EINVAL && clear_direct(writer->fd)) {
            continue; /* a short write, or a file system that needs larger blocks */
        }
        if (got <= 0) {
            writer->error = got < 0 ? errno : EIO;
            return false;
        }
        done += (size_t)got;
    }
    writer->filled_bytes = 0;
    ended_ns = clock_mono_ns(clock_real());
    if (ended_ns < writer->throttle_until_ns) {
        pause_ns = (ended_ns - began_ns) * PAUSE_FACTOR;
        pause_ns = pause_ns < PAUSE_MAX_NS ? pause_ns : PAUSE_MAX_NS;
        (void)nanosleep(&(struct timespec){.tv_nsec = (long)pause_ns}, NULL);
    }
    return true;
}

static bool write_all(struct writer *writer, const void *data, size_t bytes)
{
    const uint8_t *at = data;

    writer->bytes += bytes;
    while (bytes > 0) {
        size_t space = PIECE_BYTES - writer->filled_bytes;
        size_t part = bytes < space ? bytes : space;

        memcpy(writer->piece + writer->filled_bytes, at, part);
        writer->filled_bytes += part;
        at += part;
        bytes -= part;
        if (writer->filled_bytes == PIECE_BYTES && !write_piece(writer)) {
            return false;
        }
    }
    return true;
}

/* Write one 64 KiB piece from namespace_save() as a block. */
static bool write_block(void *context, const void *data, size_t bytes)
{
    struct writer *writer = context;
    uint8_t head[BLOCK_HEAD_BYTES];

    le32_put(head, (uint32_t)bytes);
    le32_put(head + 4, crc32c(0, data, bytes));
    writer->crc = crc32c(writer->crc, head, sizeof(head));
    return write_all(writer, head, sizeof(head)) && write_all(writer, data, bytes);
}

static bool write_content(struct writer *writer, const struct namespace *ns, uint64_t applied_index)
{
    uint8_t head[HEAD_BYTES] = MAGIC;
    uint8_t tail[BLOCK_HEAD_BYTES];
    uint64_t index = htole64(applied_index);

    le32_put(head + 4, VERSION);
    memcpy(head + 8, &index, sizeof(index));
    if (!write_all(writer, head, sizeof(head)) || !namespace_save(ns, write_block, writer)) {
        return false;
    }
    le32_put(tail, 0);
    le32_put(tail + 4, writer->crc);
    return write_all(writer, tail, sizeof(tail)) && write_piece(writer);
}

int checkpoint_sync_folder(const char *folder)
{
    int fd = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int error = 0;

    if (fd < 0) {
        return errno;
    }
    if (fsync(fd) != 0) {
        error = errno;
    }
    (void)close(fd);
    return error;
}

enum alx_code checkpoint_path(const char *folder, uint64_t applied_index, char out[PATH_MAX],
                              struct alx_error *err)
{
    char name[CHECKPOINT_NAME_BYTES];

    checkpoint_name(applied_index, name);
    if (snprintf(out, PATH_MAX, "%s/%s", folder, name) >= PATH_MAX) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "the journal folder's path is too long");
    }
    return ALX_OK;
}

enum alx_code checkpoint_write(const char *folder, const struct namespace *ns,
                               uint64_t applied_index, struct checkpoint *out,
                               struct alx_error *err)
{
    char path[PATH_MAX];
    char temporary[PATH_MAX + sizeof(SUFFIX)];
    struct writer writer = {.throttle_until_ns = clock_mono_ns(clock_real()) + THROTTLE_FOR_NS};

    if (checkpoint_path(folder, applied_index, path, err) != ALX_OK) {
        return ALX_INVALID_ARGUMENT;
    }
    (void)snprintf(temporary, sizeof(temporary), "%s%s", path, SUFFIX);
    writer.fd = open(temporary, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (writer.fd < 0) {
        return alx_from_errno(err, errno, "creating %s", temporary);
    }
    (void)fcntl(writer.fd, F_SETFL, O_DIRECT); /* on failure, use the page cache */
    writer.piece =
        mmap(NULL, PIECE_BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (writer.piece == MAP_FAILED) {
        writer.error = errno;
    } else {
        if (write_content(&writer, ns, applied_index)) {
            writer.error = fsync(writer.fd) != 0 ? errno : 0;
        } else if (writer.error == 0) {
            writer.error = EIO; /* reading the metastore failed; it logged the cause */
        }
        (void)munmap(writer.piece, PIECE_BYTES);
    }
    if (close(writer.fd) != 0 && writer.error == 0) {
        writer.error = errno;
    }
    if (writer.error == 0 && rename(temporary, path) != 0) {
        writer.error = errno;
    }
    if (writer.error != 0) {
        (void)unlink(temporary);
        return alx_from_errno(err, writer.error, "writing %s", temporary);
    }
    writer.error = checkpoint_sync_folder(folder);
    if (writer.error != 0) {
        return alx_from_errno(err, writer.error, "syncing %s", folder);
    }
    *out = (struct checkpoint){
        .applied_index = applied_index, .bytes = writer.bytes, .crc = writer.crc};
    return ALX_OK;
}

/* ---------------------------------------------------------------- reading */

struct reader {
    int fd;
    const char *path;
    _Atomic uint64_t *loaded;
    const _Atomic bool *give_up;
    uint64_t bytes; /* read so far */
    uint32_t crc;
    size_t at, filled;
    uint8_t block[BLOCK_BYTES_MAX];
};

static enum alx_code read_all(struct reader *reader, void *data, size_t bytes,
                              struct alx_error *err)
{
    reader->bytes += bytes;
    return io_read_all(reader->fd, data, bytes, IO_NEXT, reader->path, err);
}

static enum alx_code read_block(struct reader *reader, struct alx_error *err)
{
    uint8_t head[BLOCK_HEAD_BYTES];
    uint32_t bytes;
    enum alx_code code;

    if (reader->give_up != NULL && atomic_load_explicit(reader->give_up, memory_order_relaxed)) {
        return alx_fail(err, ALX_CANCELLED, "reading %s: the master is stopping", reader->path);
    }
    code = read_all(reader, head, sizeof(head), err);
    if (code != ALX_OK) {
        return code;
    }
    bytes = le32_get(head);
    if (bytes == 0 || bytes > sizeof(reader->block)) {
        return alx_fail(err, ALX_DATA_LOSS, "%s is damaged: a block of %u bytes", reader->path,
                        bytes);
    }
    code = read_all(reader, reader->block, bytes, err);
    if (code != ALX_OK) {
        return code;
    }
    if (crc32c(0, reader->block, bytes) != le32_get(head + 4)) {
        return alx_fail(err, ALX_DATA_LOSS,
                        "%s is damaged: wrong checksum of the block before byte %" PRIu64,
                        reader->path, reader->bytes);
    }
    reader->crc = crc32c(reader->crc, head, sizeof(head));
    reader->at = 0;
    reader->filled = bytes;
    if (reader->loaded != NULL) {
        atomic_store_explicit(reader->loaded, reader->bytes, memory_order_relaxed);
    }
    return ALX_OK;
}

static enum alx_code read_source(void *context, void *data, size_t bytes, struct alx_error *err)
{
    struct reader *reader = context;
    uint8_t *out = data;

    while (bytes > 0) {
        size_t piece = reader->filled - reader->at;

        if (piece == 0) {
            enum alx_code code = read_block(reader, err);

            if (code != ALX_OK) {
                return code;
            }
            continue;
        }
        piece = piece < bytes ? piece : bytes;
        memcpy(out, reader->block + reader->at, piece);
        reader->at += piece;
        out += piece;
        bytes -= piece;
    }
    return ALX_OK;
}

static enum alx_code check_head(struct reader *reader, const struct checkpoint *expected,
                                struct alx_error *err)
{
    uint8_t head[HEAD_BYTES];
    uint64_t index;
    struct stat status;
    enum alx_code code;

    if (fstat(reader->fd, &status) != 0) {
        return alx_from_errno(err, errno, "stat of %s", reader->path);
    }
    if ((uint64_t)status.st_size != expected->bytes) {
        return alx_fail(err, ALX_DATA_LOSS, "%s has %lld bytes, not %" PRIu64, reader->path,
                        (long long)status.st_size, expected->bytes);
    }
    code = read_all(reader, head, sizeof(head), err);
    if (code != ALX_OK) {
        return code;
    }
    memcpy(&index, head + 8, sizeof(index));
    if (memcmp(head, MAGIC, 4) != 0 || le64toh(index) != expected->applied_index) {
        return alx_fail(err, ALX_DATA_LOSS, "%s is not the checkpoint of entry %" PRIu64,
                        reader->path, expected->applied_index);
    }
    if (le32_get(head + 4) != VERSION) {
        return alx_fail(err, ALX_FAILED_PRECONDITION,
                        "%s has version %u: use the release that wrote it", reader->path,
                        le32_get(head + 4));
    }
    return ALX_OK;
}

static enum alx_code check_tail(struct reader *reader, const struct checkpoint *expected,
                                struct alx_error *err)
{
    uint8_t tail[BLOCK_HEAD_BYTES];
    enum alx_code code = read_all(reader, tail, sizeof(tail), err);

    if (code == ALX_OK &&
        (le32_get(tail) != 0 || le32_get(tail + 4) != reader->crc || reader->at != reader->filled ||
         reader->crc != expected->crc || reader->bytes != expected->bytes)) {
        return alx_fail(err, ALX_DATA_LOSS, "%s is damaged: it does not end as it should",
                        reader->path);
    }
    return code;
}

enum alx_code checkpoint_peek(int fd, struct checkpoint *out, struct alx_error *err)
{
    uint8_t head[HEAD_BYTES];
    uint8_t tail[BLOCK_HEAD_BYTES];
    struct stat status;
    uint64_t index;

    if (fstat(fd, &status) != 0) {
        return alx_from_errno(err, errno, "stat of a checkpoint");
    }
    if (status.st_size < (off_t)(sizeof(head) + sizeof(tail)) ||
        pread(fd, head, sizeof(head), 0) != sizeof(head) ||
        pread(fd, tail, sizeof(tail), status.st_size - (off_t)sizeof(tail)) != sizeof(tail) ||
        memcmp(head, MAGIC, 4) != 0 || le32_get(tail) != 0) {
        return alx_fail(err, ALX_DATA_LOSS, "it is not a checkpoint, or only a part of one");
    }
    memcpy(&index, head + 8, sizeof(index));
    *out = (struct checkpoint){.applied_index = le64toh(index),
                               .bytes = (uint64_t)status.st_size,
                               .crc = le32_get(tail + 4)};
    return ALX_OK;
}

/* Verify the blocks up to the trailer. The file size is already checked. */
static enum alx_code verify_blocks(struct reader *reader, const struct checkpoint *expected,
                                   struct alx_error *err)
{
    while (reader->bytes + BLOCK_HEAD_BYTES < expected->bytes) {
        enum alx_code code = read_block(reader, err);

        if (code != ALX_OK) {
            return code;
        }
    }
    reader->at = reader->filled;
    return ALX_OK;
}

/* Load the file into @ns, or only verify it if @ns is NULL. */
static enum alx_code read_file(struct reader *reader, const struct checkpoint *expected,
                               struct namespace *ns, struct alx_error *err)
{
    enum alx_code code;

    reader->fd = open(reader->path, O_RDONLY | O_CLOEXEC);
    if (reader->fd < 0) {
        return errno == ENOENT ? alx_fail(err, ALX_DATA_LOSS, "%s is missing", reader->path)
                               : alx_from_errno(err, errno, "opening %s", reader->path);
    }
    (void)posix_fadvise(reader->fd, 0, 0, POSIX_FADV_SEQUENTIAL); /* only for speed */
    code = check_head(reader, expected, err);
    if (code == ALX_OK && ns == NULL) {
        code = verify_blocks(reader, expected, err);
    } else if (code == ALX_OK) {
        code = namespace_load(ns, read_source, reader, err);
        if (code != ALX_OK) {
            (void)alx_wrap(err, "loading %s", reader->path);
        }
    }
    if (code == ALX_OK) {
        code = check_tail(reader, expected, err);
    }
    (void)close(reader->fd); /* read-only */
    return code;
}

static enum alx_code read_checkpoint(const char *folder, const struct checkpoint *expected,
                                     struct namespace *ns, _Atomic uint64_t *out_loaded_bytes,
                                     const _Atomic bool *give_up, struct alx_error *err)
{
    char path[PATH_MAX];
    struct reader *reader;
    enum alx_code code = checkpoint_path(folder, expected->applied_index, path, err);

    if (code != ALX_OK) {
        return code;
    }
    reader = malloc(sizeof(*reader));
    if (reader == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "no memory for reading %s", path);
    }
    reader->path = path;
    reader->loaded = out_loaded_bytes;
    reader->give_up = give_up;
    reader->bytes = 0;
    reader->crc = 0;
    reader->at = reader->filled = 0;
    code = read_file(reader, expected, ns, err);
    free(reader);
    return code;
}

enum alx_code checkpoint_verify(const char *folder, const struct checkpoint *expected,
                                const _Atomic bool *give_up, struct alx_error *err)
{
    return checkpoint_is_folder(folder, expected->applied_index)
               ? checkpoint_verify_folder(folder, expected, give_up, err)
               : read_checkpoint(folder, expected, NULL, NULL, give_up, err);
}

/* Commit the later of the two positions. A folder's content may be newer than its name, or older if
 * the last entry changed nothing. */
static enum alx_code commit_position(struct namespace *ns, const struct checkpoint *checkpoint,
                                     struct alx_error *err)
{
    struct namespace_position position;
    enum alx_code code;

    namespace_wrlock(ns);
    position = namespace_position(ns);
    if (position.index < checkpoint->applied_index) {
        position = (struct namespace_position){.index = checkpoint->applied_index};
    }
    code = namespace_commit(ns, position, err);
    namespace_wrunlock(ns);
    return code;
}

enum alx_code checkpoint_read(const char *folder, const struct checkpoint *expected,
                              struct namespace *ns, _Atomic uint64_t *out_loaded_bytes,
                              const _Atomic bool *give_up, struct alx_error *err)
{
    enum alx_code code =
        checkpoint_is_folder(folder, expected->applied_index)
            ? checkpoint_read_folder(folder, expected, ns, out_loaded_bytes, give_up, err)
            : read_checkpoint(folder, expected, ns, out_loaded_bytes, give_up, err);

    return code == ALX_OK ? commit_position(ns, expected, err) : code;
}

int64_t checkpoint_written_ms(const char *folder, const struct checkpoint *checkpoint)
{
    char path[PATH_MAX];
    struct stat status;

    if (checkpoint_path(folder, checkpoint->applied_index, path, NULL) != ALX_OK ||
        stat(path, &status) != 0) {
        return 0;
    }
    return status.st_mtim.tv_sec * 1000 + status.st_mtim.tv_nsec / 1000000;
}

/* ---------------------------------------------------------------- old checkpoints */

/* Parse the index from a checkpoint's name. Returns false for other names. */
static bool index_of(const char *name, uint64_t *out)
{
    char *end;

    if (strncmp(name, PREFIX, strlen(PREFIX)) != 0) {
        return false;
    }
    *out = strtoull(name + strlen(PREFIX), &end, 10);
    return end != name + strlen(PREFIX) && *end == '\0';
}

static int remove_visit(const char *path, const struct stat *status, int flag, struct FTW *ftw)
{
    (void)status;
    (void)flag;
    (void)ftw;
    return remove(path);
}

/* Remove a file or folder. On failure, the next cleanup retries. */
static void remove_entry(const char *folder, const char *name)
{
    char path[PATH_MAX];

    if (snprintf(path, sizeof(path), "%s/%s", folder, name) < (int)sizeof(path)) {
        (void)nftw(path, remove_visit, 16, FTW_DEPTH | FTW_PHYS);
    }
}

/* Unlink a file and truncate it in steps until *@hurry is set. Skips the truncation if a metastore
 * has a hard link to it or a backup has it open. */
static void remove_slowly(const char *folder, const char *name, const _Atomic bool *hurry)
{
    struct stat status;
    char path[PATH_MAX];
    int fd;

    if (snprintf(path, sizeof(path), "%s/%s", folder, name) >= (int)sizeof(path)) {
        return;
    }
    fd = open(path, O_WRONLY | O_NOFOLLOW | O_CLOEXEC); /* fails for a folder */
    if (fd < 0) {
        return;
    }
    /* A write lease is granted only if no other descriptor is open. */
    if (unlink(path) == 0 && fstat(fd, &status) == 0 && status.st_nlink == 0 &&
        fcntl(fd, F_SETLEASE, F_WRLCK) == 0) {
        while (status.st_size > FREED_BYTES && !atomic_load(hurry)) {
            status.st_size -= FREED_BYTES;
            if (ftruncate(fd, status.st_size) != 0) {
                break; /* close() frees the rest */
            }
            (void)nanosleep(&(struct timespec){.tv_nsec = FREED_PAUSE_NS}, NULL);
        }
    }
    (void)close(fd);
}

void checkpoint_remove(const char *folder, uint64_t applied_index)
{
    char name[CHECKPOINT_NAME_BYTES];

    checkpoint_name(applied_index, name);
    remove_entry(folder, name);
}

void checkpoint_clean(const char *folder, uint64_t current_index, const _Atomic bool *hurry)
{
    DIR *dir = opendir(folder);
    const struct dirent *entry;
    uint64_t before = 0; /* the newest one older than the current */
    uint64_t index;

    if (dir == NULL) {
        LOG_WARN("event=checkpoint_clean_failed folder=%s error=\"%s\"", folder, strerror(errno));
        return;
    }
    while ((entry = readdir(dir)) != NULL) {
        if (index_of(entry->d_name, &index) && index < current_index && index > before) {
            before = index;
        }
    }
    rewinddir(dir);
    while ((entry = readdir(dir)) != NULL) {
        bool known = index_of(entry->d_name, &index);
        bool temporary = !known && strncmp(entry->d_name, PREFIX, strlen(PREFIX)) == 0;

        if (temporary || (known && index != current_index && index != before)) {
            if (hurry != NULL) {
                remove_slowly(folder, entry->d_name, hurry);
            }
            remove_entry(folder, entry->d_name); /* folders, and any remaining file */
        }
    }
    (void)closedir(dir);
}
