/* Staging files of local clients, and their commit into the cache.
 *
 * staging_create() reserves space and creates a temporary file, which the client writes directly. A
 * file that outgrows its directory is copied to another. The commit checksums the pages, adds a
 * fully claimed cache file to the table, renames it into place and writes its record before
 * replying. A single block of a larger file is copied into the cache file instead. A failure before
 * the rename leaves nothing behind; a failure after it drops the cache file. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/assert.h"
#include "common/base/cond.h"
#include "common/base/io.h"
#include "common/base/io_memory.h"
#include "common/base/limits.h"
#include "worker/store/index.h"
#include "worker/store/store_internal.h"

#define HOLES_MIN_BYTES (1u << 20) /* smaller holes are charged as data */
#define REPORT_AFTER_MS 1000u      /* most files are complete sooner */

static uint64_t writer_block(const struct staging_file *staging_file)
{
    return id_block(id_container(staging_file->id), ID_SEQUENCE_WRITER);
}

static void release_staging(struct staging_file *staging_file)
{
    struct store *store = staging_file->store;

    store_lock(store);
    if (staging_file->reported) {
        store->observer.block_removed(store->observer.context, writer_block(staging_file));
    }
    if (map_get(&store->writing, staging_file->id) == staging_file) {
        (void)map_remove(&store->writing, staging_file->id);
    }
    if (staging_file->dir != NULL) {
        space_release_locked(store, staging_file->dir, staging_file->reserved_bytes);
    }
    store_unlock(store);
    free(staging_file);
}

void staging_set_fd(struct staging_file *staging_file, int fd)
{
    int old;

    store_lock(staging_file->store); /* for staging_open_incomplete() */
    old = staging_file->fd;
    staging_file->fd = fd;
    store_unlock(staging_file->store);
    if (old >= 0) {
        (void)close(old); /* important data was already synced */
    }
}

void staging_abort(struct staging_file *staging_file)
{
    if (staging_file == NULL) {
        return;
    }
    if (staging_file->path[0] != '\0') {
        (void)unlink(staging_file->path); /* leftovers are removed at the next startup */
    }
    staging_set_fd(staging_file, -1);
    staging_part(staging_file);
    release_staging(staging_file);
}

bool staging_outgrows(const struct staging_file *staging_file, uint64_t more_bytes)
{
    return more_bytes > 0 && staging_file->dir != NULL &&
           staging_file->reserved_bytes + more_bytes > staging_file->dir->quota_bytes;
}

static enum alx_code too_large(const struct staging_file *staging_file, uint64_t more_bytes,
                               struct alx_error *err)
{
    return alx_fail(err, ALX_RESOURCE_EXHAUSTED,
                    "no space for a file of %" PRIu64 " bytes in %s, whose quota is %" PRIu64,
                    staging_file->reserved_bytes + more_bytes, staging_file->dir->root,
                    staging_file->dir->quota_bytes);
}

static enum alx_code reserve_more(struct staging_file *staging_file, uint64_t more_bytes,
                                  uint64_t deadline_ns, struct alx_error *err)
{
    struct store *store = staging_file->store;
    enum alx_code code;

    if (staging_outgrows(staging_file, more_bytes)) {
        return too_large(staging_file, more_bytes, err);
    }
    store_lock(store);
    do {
        code = space_reserve_locked(store, &staging_file->dir, more_bytes, more_bytes, NULL, err);
    } while (code == ALX_RESOURCE_EXHAUSTED && space_wait_locked(store, deadline_ns));
    if (code == ALX_OK) {
        staging_file->reserved_bytes += more_bytes;
    }
    store_unlock(store);
    return code;
}

/* If the disk cannot hold @more_bytes, release them and return true. Otherwise only the client
 * would see ENOSPC, and nothing would be evicted. */
static bool is_disk_full(struct staging_file *staging_file, uint64_t more_bytes)
{
    struct store *store = staging_file->store;
    struct tier_dir *dir = staging_file->dir;

    if (tier_disk_free_bytes(dir) >= more_bytes) {
        return false;
    }
    store_lock(store);
    ALX_ASSERT(staging_file->reserved_bytes >= more_bytes);
    staging_file->reserved_bytes -= more_bytes;
    space_release_locked(store, dir, more_bytes);
    store_unlock(store);
    return dir_failed(store, dir, ENOSPC, staging_file->path);
}

enum alx_code staging_reserve(struct staging_file *staging_file, uint64_t more_bytes,
                              uint32_t timeout_ms, struct alx_error *err)
{
    uint64_t deadline_ns = cond_deadline_ns(timeout_ms);
    enum alx_code code;

    if (more_bytes > LIMIT_FILE_BYTES) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "reserve %" PRIu64 " bytes: too many",
                        more_bytes);
    }
    do {
        code = reserve_more(staging_file, more_bytes, deadline_ns, err);
    } while (code == ALX_OK && is_disk_full(staging_file, more_bytes));
    return code;
}

static enum alx_code reserve_initial(struct staging_file *staging_file,
                                     const struct staging_options *options, struct alx_error *err)
{
    struct store *store = staging_file->store;
    uint64_t deadline_ns = cond_deadline_ns(options->timeout_ms);
    uint64_t whole_bytes = options->expected_bytes > options->reserve_bytes
                               ? options->expected_bytes
                               : options->reserve_bytes;
    struct cache_file *beside;
    enum alx_code code;

    store_lock(store);
    /* Later blocks go where the file already is: a copy within one file system is cheap. */
    beside = file_find_locked(store, id_file_of_block(options->id));
    staging_file->dir = beside != NULL ? beside->dir : NULL;
    do {
        code = space_reserve_locked(store, &staging_file->dir, options->reserve_bytes, whole_bytes,
                                    options->medium, err);
    } while (code == ALX_RESOURCE_EXHAUSTED && space_wait_locked(store, deadline_ns));
    if (code == ALX_OK) {
        staging_file->reserved_bytes = options->reserve_bytes;
    }
    if (code != ALX_OK) {
        staging_file->dir = NULL;
    }
    store_unlock(store);
    return code;
}

static enum alx_code make_staging(struct staging_file *staging_file,
                                  const struct staging_options *options, struct alx_error *err)
{
    struct store *store = staging_file->store;
    mode_t mode = options->shared ? 0666 : MODE_PERSISTED;
    const char *note = options->note;

    staging_file->shared = options->shared;
    if (options->shared) {
        tier_dir_shared_path(staging_file->dir, staging_file->path);
    } else {
        (void)snprintf(staging_file->path, sizeof(staging_file->path),
                       "%.*s/%" PRIu64 ".%" PRIu64 "%s%s", PATH_MAX - 48 - (int)STAGING_NOTE_BYTES,
                       note != NULL ? staging_file->dir->left : staging_file->dir->temp,
                       staging_file->id, ++store->last_version, note != NULL ? "." : "",
                       note != NULL ? note : "");
    }
    staging_file->fd = open(staging_file->path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, mode);
    /* open(2) applies the umask. */
    if (staging_file->fd < 0 || fchmod(staging_file->fd, mode) != 0) {
        int error = errno;

        (void)dir_failed(store, staging_file->dir, error, staging_file->path);
        return alx_from_errno(err, error, "making %s", staging_file->path);
    }
    return ALX_OK;
}

enum alx_code staging_create(struct store *store, const struct staging_options *options,
                             struct staging_file **out_staging, struct alx_error *err)
{
    struct staging_file *staging_file = calloc(1, sizeof(*staging_file));
    enum alx_code code = ALX_OK;

    if (staging_file == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "staging file: out of memory");
    }
    staging_file->store = store;
    staging_file->id = options->id;
    staging_file->since_ms = clock_mono_ms(store->clock);
    staging_file->fd = -1;
    store_lock(store);
    if (map_get(&store->writing, options->id) != NULL) {
        code = alx_fail(err, ALX_ALREADY_EXISTS, "%" PRIu64 " is being written", options->id);
    } else if (!map_put(&store->writing, options->id, staging_file)) {
        code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "staging file: out of memory");
    }
    store_unlock(store);
    if (code == ALX_OK) {
        code = reserve_initial(staging_file, options, err);
    }
    if (code == ALX_OK) {
        code = make_staging(staging_file, options, err);
    }
    if (code != ALX_OK) {
        staging_abort(staging_file);
        return code;
    }
    *out_staging = staging_file;
    return ALX_OK;
}

int staging_fd(const struct staging_file *staging_file)
{
    return staging_file->fd;
}

const char *staging_path(const struct staging_file *staging_file)
{
    return staging_file->path;
}

void store_report_writing(struct store *store)
{
    uint64_t now_ms = clock_mono_ms(store->clock);
    size_t cursor = 0;
    struct map_slot slot;

    store_lock(store);
    while (map_next(&store->writing, &cursor, &slot)) {
        struct staging_file *staging_file = slot.value;

        if (!staging_file->reported && id_is_file(staging_file->id) && staging_file->fd >= 0 &&
            clock_elapsed(now_ms, staging_file->since_ms) >= REPORT_AFTER_MS &&
            store->observer.block_added != NULL) {
            staging_file->reported = true;
            store->observer.block_added(store->observer.context, writer_block(staging_file),
                                        staging_file->dir);
        }
    }
    store_unlock(store);
}

void staging_for_each_reported_locked(struct store *store, store_block_fn visit, void *context)
{
    size_t cursor = 0;
    struct map_slot slot;
    bool more = true;

    while (more && map_next(&store->writing, &cursor, &slot)) {
        const struct staging_file *staging_file = slot.value;

        more = !staging_file->reported ||
               visit(context, writer_block(staging_file), staging_file->dir);
    }
}

enum alx_code staging_open_incomplete(struct store *store, uint64_t id, int *out_fd,
                                      struct alx_error *err)
{
    struct staging_file *staging_file;
    struct cache_file *file;
    char path[64];
    int fd = -1, error = ENOENT;

    store_lock(store); /* keeps the file alive; reopening does no disk I/O */
    staging_file = map_get(&store->writing, id);
    if (staging_file != NULL && staging_file->fd >= 0) {
        staging_file->read_incomplete = true;
        file = file_find_locked(store, id);
        if (file != NULL) { /* it is being committed */
            file->unpunched = true;
        }
        (void)snprintf(path, sizeof(path), "/proc/self/fd/%d", staging_file->fd);
        fd = open(path, O_RDONLY | O_CLOEXEC);
        error = errno;
    }
    store_unlock(store);
    if (fd < 0) {
        return alx_from_errno(err, error, "staging file %" PRIu64, id);
    }
    *out_fd = fd;
    return ALX_OK;
}

/* --- Moving to a larger directory --- */

/* Copy @from into @copy, whose space is reserved. With a note, the newer @copy wins at the next
 * startup. */
static enum alx_code copy_staging(const struct staging_file *from, struct staging_file *copy,
                                  struct alx_error *err)
{
    const struct staging_options options = {0};
    char note[STAGING_NOTE_BYTES];
    bool noted = staging_get_note(from, note);
    struct stat status;
    enum alx_code code = make_staging(copy, &options, err);

    if (code != ALX_OK) {
        return code;
    }
    if (fstat(from->fd, &status) != 0 || ftruncate(copy->fd, status.st_size) != 0 ||
        !io_copy_data(from->fd, copy->fd, 0, (uint64_t)status.st_size) ||
        (noted && fdatasync(copy->fd) != 0)) {
        return alx_from_errno(err, errno, "copying %s to %s", from->path, copy->dir->root);
    }
    return noted ? staging_keep(copy, note, err) : ALX_OK;
}

/* Swap directory, reservation, path and descriptor. */
static void swap_staging(struct staging_file *staging_file, struct staging_file *copy)
{
    struct staging_file old;

    store_lock(staging_file->store);
    old = *staging_file;
    staging_file->dir = copy->dir;
    staging_file->reserved_bytes = copy->reserved_bytes;
    staging_file->fd = copy->fd;
    staging_file->shared = false;
    memcpy(staging_file->path, copy->path, sizeof(copy->path));
    store_unlock(staging_file->store);
    copy->dir = old.dir;
    copy->reserved_bytes = old.reserved_bytes;
    copy->fd = old.fd;
    memcpy(copy->path, old.path, sizeof(old.path));
}

enum alx_code staging_move(struct staging_file *staging_file, uint64_t more_bytes,
                           uint32_t timeout_ms, struct alx_error *err)
{
    struct store *store = staging_file->store;
    uint64_t bytes = staging_file->reserved_bytes + more_bytes;
    struct staging_file *copy;
    enum alx_code code;
    bool possible;

    store_lock(store);
    possible = more_bytes <= LIMIT_FILE_BYTES && staging_file->older == NULL &&
               space_exists_locked(store, bytes);
    store_unlock(store);
    if (!possible) {
        return too_large(staging_file, more_bytes, err);
    }
    copy = calloc(1, sizeof(*copy));
    if (copy == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "staging file: out of memory");
    }
    copy->store = store;
    copy->id = staging_file->id;
    copy->fd = -1;
    code = staging_reserve(copy, bytes, timeout_ms, err);
    if (code == ALX_OK) {
        code = copy_staging(staging_file, copy, err);
    }
    if (code == ALX_OK) {
        swap_staging(staging_file, copy);
    }
    staging_abort(copy);
    return code;
}

/* --- Checksums of client-written data --- */

/* Fill in the checksums of a hole, which may have millions of pages. It covers the page before @at
 * and extends to @data. Skip the last page, so that truncation is detected, and return its
 * offset. */
static uint64_t sum_hole(uint32_t page_bytes, uint64_t at, uint64_t data, uint32_t *crcs)
{
    for (; at + page_bytes < data; at += page_bytes) {
        crcs[at / page_bytes] = crcs[at / page_bytes - 1];
    }
    return at;
}

/* Compute the CRC32C of each page of [0, length_bytes). @crcs already covers the first @at
 * bytes. */
static enum alx_code sum_pages(int fd, uint32_t page_bytes, uint64_t at, uint64_t length_bytes,
                               uint32_t *crcs, struct alx_error *err)
{
    uint8_t *buffer = io_memory_new(SUM_BUFFER_BYTES);
    enum alx_code code = ALX_OK;

    if (buffer == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "checksums: out of memory");
    }
    while (code == ALX_OK && at < length_bytes) {
        uint64_t page = at / page_bytes;
        uint64_t end = (page + 1) * page_bytes;
        uint64_t data = at % page_bytes == 0 ? io_skip_hole(fd, at, length_bytes) : at;

        end = end < length_bytes ? end : length_bytes;
        code = sum_page(fd, at, (size_t)(end - at), buffer, &crcs[page], err);
        at = data > end ? sum_hole(page_bytes, end, data, crcs) : end;
    }
    free(buffer);
    return code == ALX_DATA_LOSS
               ? alx_fail(err, ALX_FAILED_PRECONDITION, "the file became shorter meanwhile")
               : code;
}

/* Return the space to charge. A sparse file is charged only for its data. */
static uint64_t charged_bytes(const struct stat *status, uint64_t length)
{
    uint64_t taken = (uint64_t)status->st_blocks * 512;

    return taken + HOLES_MIN_BYTES < length ? taken : length;
}

/* Determine the length to commit. The client may keep writing; data past the announced length is
 * excluded. */
static enum alx_code find_length(const struct staging_file *staging_file, const struct stat *status,
                                 uint64_t announced, uint64_t *out_length, struct alx_error *err)
{
    uint64_t written = (uint64_t)status->st_size;

    if (announced != STORE_LENGTH_UNKNOWN && announced > written) {
        return alx_fail(err, ALX_FAILED_PRECONDITION,
                        "%" PRIu64 " bytes of file %" PRIu64 " were written, %" PRIu64 " announced",
                        written, staging_file->id, announced);
    }
    *out_length = announced != STORE_LENGTH_UNKNOWN ? announced : written;
    return ALX_OK;
}

/* Determine the length and adjust the reservation to it. The client may have written more than it
 * reserved. */
static enum alx_code adjust_reservation(struct staging_file *staging_file,
                                        const struct staging_commit *commit, uint64_t *out_length,
                                        struct alx_error *err)
{
    struct store *store = staging_file->store;
    struct stat status;
    uint64_t space;
    enum alx_code code;

    if (fstat(staging_file->fd, &status) != 0) {
        return alx_from_errno(err, errno, "%s", staging_file->path);
    }
    code = find_length(staging_file, &status, commit->facts.length_bytes, out_length, err);
    if (code != ALX_OK) {
        return code;
    }
    space = charged_bytes(&status, *out_length);
    store_lock(store);
    if (staging_file->older != NULL) { /* the older data is already charged */
        space -= space < staging_file->older->used_bytes ? space : staging_file->older->used_bytes;
    }
    if (space <= staging_file->reserved_bytes) {
        space_release_locked(store, staging_file->dir, staging_file->reserved_bytes - space);
        staging_file->reserved_bytes = space;
    }
    store_unlock(store);
    space -= staging_file->reserved_bytes;
    if (staging_outgrows(staging_file, space)) {
        return staging_move(staging_file, space, commit->timeout_ms, err);
    }
    return space > 0 ? reserve_more(staging_file, space, cond_deadline_ns(commit->timeout_ms), err)
                     : ALX_OK;
}

/* --- Commit --- */

/* Sync the file and its directory entry, which fsync(2) of the file does not cover. */
static int sync_with_name(const struct cache_file *file, int fd)
{
    char folder[PATH_MAX];
    int folder_fd, error = 0;

    file_path(file, file->dir, folder);
    *strrchr(folder, '/') = '\0';
    folder_fd = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (folder_fd < 0 || fdatasync(fd) != 0 || fsync(folder_fd) != 0) {
        error = errno;
    }
    if (folder_fd >= 0) {
        (void)close(folder_fd); /* nothing was written */
    }
    return error;
}

enum alx_code file_keep(struct cache_file *file, bool sync, struct alx_error *err)
{
    enum alx_code code = file_write_record(file, err);
    char path[PATH_MAX];
    bool unpersisted;
    int fd, error;

    store_lock(file->store);
    unpersisted = file->unpersisted;
    file_path(file, file->dir, path);
    store_unlock(file->store);
    if (code == ALX_OK && unpersisted) {
        (void)chmod(path, MODE_UNPERSISTED); /* only a fallback in case the record is lost */
    }
    if (code != ALX_OK || !sync || file->dir->memory_backed) {
        return code;
    }
    code = cache_file_fd(file, &fd, err);
    if (code != ALX_OK) {
        return code;
    }
    error = sync_with_name(file, fd);
    if (error != 0) {
        (void)dir_failed(file->store, file->dir, error, file->dir->data);
        return alx_from_errno(err, error, "syncing file %" PRIu64, file->file_id);
    }
    return index_sync(file->dir->index, err);
}

/* Create a cache file for the written data, not yet in the table. An append keeps the older page
 * size, so that its checksums stay valid. */
static struct cache_file *whole_file(struct staging_file *staging_file,
                                     const struct file_facts *facts, uint64_t length_bytes)
{
    struct store *store = staging_file->store;
    const struct cache_file *older = staging_file->older;
    uint32_t page_bytes = older != NULL
                              ? older->page_bytes
                              : page_bytes_for(store->page_bytes, facts->block_size_bytes);
    struct cache_file *file = file_new(store, facts->file_id, facts->block_size_bytes, page_bytes);

    if (file != NULL && !file_set_length_locked(file, length_bytes)) {
        file_free(file);
        return NULL;
    }
    return file;
}

/* Add the file to the table. On success it takes over the space and descriptor. */
static enum alx_code adopt_locked(struct staging_file *staging_file, struct cache_file *file,
                                  const struct staging_commit *commit, struct page_claim *claim,
                                  struct alx_error *err)
{
    struct store *store = staging_file->store;
    struct cache_file *old = file_find_locked(store, file->file_id);

    if (old != NULL && (old->pages_present > 0 || !list_empty(&old->claims))) {
        return alx_fail(err, ALX_ALREADY_EXISTS, "file %" PRIu64 " is cached already",
                        file->file_id);
    }
    if (old != NULL) {
        file_detach_locked(old, true);
    }
    if (!file_insert_locked(file)) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "cache file: out of memory");
    }
    ALX_ASSERT(staging_file->reserved_bytes <= file->length_bytes);
    file->undivided = staging_file->reserved_bytes < file->length_bytes;
    file->dir = staging_file->dir;
    file->used_bytes = staging_file->reserved_bytes;
    staging_file->reserved_bytes = 0;
    file_continue_locked(file, staging_file);
    file->length_exact = commit->facts.length_bytes != STORE_LENGTH_UNKNOWN;
    file->withheld = commit->withhold;
    file->unpunched = staging_file->read_incomplete;
    file->writer_open = commit->withhold;
    claim_begin_locked(file, 0, file->page_count, claim); /* until it is renamed */
    if (commit->unpersisted) {
        file_set_unpersisted_locked(file, true);
    }
    file->refs++;
    file->uses++;
    return ALX_OK;
}

static enum alx_code rename_and_publish(struct staging_file *staging_file, struct cache_file *file,
                                        const uint32_t *crcs, struct alx_error *err)
{
    char path[PATH_MAX];
    struct stat status;
    bool detached, grown;

    file_path(file, file->dir, path);
    if (rename(staging_file->path, path) != 0) {
        int error = errno;

        (void)dir_failed(file->store, file->dir, error, path);
        store_detach(file, "rename failed");
        return alx_from_errno(err, error, "renaming to %s", path);
    }
    staging_file->path[0] = '\0';
    if (staging_file->shared) {
        (void)chmod(path, MODE_PERSISTED);
    }
    grown = fstat(staging_file->fd, &status) == 0 && (uint64_t)status.st_size > file->length_bytes;
    store_lock(file->store);
    file->on_disk = true;
    file->surplus = grown; /* the client kept writing; truncate after it closes */
    detached = file->detached;
    for (uint32_t page = 0; page < file->page_count; page++) {
        page_commit_locked(file, page, crcs[page], false);
    }
    store_unlock(file->store);
    if (detached) {
        (void)unlink(path); /* detached before the rename */
    }
    file_stamp(file, staging_file->fd);
    return ALX_OK;
}

/* Copy the older file's checksums to avoid rereading it. Return the bytes that they cover. */
static uint64_t copy_older_crcs(const struct staging_file *staging_file, uint32_t *crcs)
{
    const struct cache_file *older = staging_file->older;

    if (older == NULL) {
        return 0;
    }
    store_lock(older->store);
    memcpy(crcs, older->crcs, older->page_count * sizeof(*crcs));
    store_unlock(older->store);
    return older->length_bytes;
}

enum alx_code staging_commit_file(struct staging_file *staging_file,
                                  const struct staging_commit *commit, struct cache_file **out_file,
                                  struct alx_error *err)
{
    struct store *store = staging_file->store;
    struct cache_file *older = staging_file->older;
    struct cache_file *file = NULL;
    uint32_t *crcs = NULL;
    uint64_t length = 0;
    struct page_claim claim;
    bool adopted = false;
    enum alx_code code = adjust_reservation(staging_file, commit, &length, err);

    if (code == ALX_OK) {
        file = whole_file(staging_file, &commit->facts, length);
        crcs = file != NULL ? calloc((size_t)file->page_count + 1, sizeof(*crcs)) : NULL;
        code = crcs != NULL ? sum_pages(staging_file->fd, file->page_bytes,
                                        copy_older_crcs(staging_file, crcs), length, crcs, err)
                            : alx_fail(err, ALX_RESOURCE_EXHAUSTED,
                                       "a file of %" PRIu64 " bytes in blocks of %" PRIu64
                                       " cannot be cached",
                                       length, commit->facts.block_size_bytes);
    }
    if (code == ALX_OK) {
        store_lock(store);
        code = adopt_locked(staging_file, file, commit, &claim, err);
        adopted = code == ALX_OK;
        store_unlock(store);
    }
    if (code == ALX_OK) {
        code = rename_and_publish(staging_file, file, crcs, err);
        if (code == ALX_OK) {
            code = file_keep(file, commit->sync, err);
            if (code != ALX_OK) {
                store_discard(file, "it could not be kept");
            }
        }
        store_claim_end(&claim, NULL);
    }
    if (!adopted && file != NULL) {
        file_free(file);
    }
    if (adopted && (code != ALX_OK || out_file == NULL)) {
        store_put(file);
    } else if (adopted) {
        *out_file = file;
    }
    free(crcs);
    staging_abort(staging_file); /* on success it was already renamed */
    store_put(adopted ? older : NULL);
    return code;
}

/* --- One block of several --- */

enum alx_code block_claim(struct cache_file *file, uint32_t sequence, struct page_claim *claim,
                          struct alx_error *err)
{
    uint64_t pages = file->block_size_bytes / file->page_bytes;
    uint64_t first = pages * sequence;
    bool busy;

    if (first + pages > RECORD_PAGES_MAX) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "file %" PRIu64 " is too large to be cached",
                        file->file_id);
    }
    store_lock(file->store);
    busy = file->detached || claim_over_locked(file, (uint32_t)first, (uint32_t)pages) != NULL;
    for (uint64_t page = first; !busy && page < first + pages && page < file->page_count; page++) {
        busy = bit_get(file->present, (uint32_t)page);
    }
    if (!busy) {
        claim_begin_locked(file, (uint32_t)first, (uint32_t)pages, claim);
    }
    store_unlock(file->store);
    return busy ? alx_fail(err, ALX_ALREADY_EXISTS,
                           "block %" PRIu64 " is cached or being written already",
                           id_block(id_container(file->file_id), sequence))
                : ALX_OK;
}

/* Extend the file if needed and mark the block's pages present. */
enum alx_code block_publish(struct page_claim *claim, uint64_t length_bytes, const uint32_t *crcs,
                            bool copy, struct alx_error *err)
{
    struct cache_file *file = claim->file;
    uint64_t begin = (uint64_t)claim->first * file->page_bytes;
    uint64_t end = begin + length_bytes;
    enum alx_code code = ALX_OK;

    store_lock(file->store);
    if (file->detached) {
        code = alx_fail(err, ALX_ABORTED, "the file was removed while its block was written");
    } else if (length_bytes < file->block_size_bytes &&
               (file->length_bytes > end || (file->length_exact && file->length_bytes != end))) {
        code = alx_fail(err, ALX_INVALID_ARGUMENT,
                        "a block of %" PRIu64 " bytes, shorter than %" PRIu64
                        ", is not the last of its file",
                        length_bytes, file->block_size_bytes);
    } else if ((end > file->length_bytes && file->length_exact) ||
               (begin > file->length_bytes && file->length_bytes % file->block_size_bytes != 0)) {
        code = alx_fail(err, ALX_INVALID_ARGUMENT, "the block lies behind the end of its file");
    } else if (end > file->length_bytes && !file_set_length_locked(file, end)) {
        code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "cache file: out of memory");
    }
    if (code == ALX_OK && !copy) {
        file_set_unpersisted_locked(file, true);
    }
    file->stamped = file->stamped && code != ALX_OK;
    for (uint32_t i = 0; code == ALX_OK && (uint64_t)i * file->page_bytes < length_bytes; i++) {
        page_commit_locked(file, claim->first + i, crcs[i], copy);
    }
    store_unlock(file->store);
    return code;
}

static enum alx_code copy_block(struct staging_file *staging_file, struct cache_file *file,
                                uint32_t sequence, uint64_t length, uint32_t timeout_ms,
                                struct alx_error *err)
{
    struct page_claim claim;
    uint32_t *crcs = NULL;
    bool reserved = false;
    enum alx_code code = block_claim(file, sequence, &claim, err);
    int fd;

    if (code != ALX_OK) {
        return code;
    }
    crcs = calloc((size_t)(length / file->page_bytes) + 1, sizeof(*crcs));
    code = crcs != NULL ? sum_pages(staging_file->fd, file->page_bytes, 0, length, crcs, err)
                        : alx_fail(err, ALX_RESOURCE_EXHAUSTED, "checksums: out of memory");
    if (code == ALX_OK) {
        code = file_reserve_wait(file, length, NULL, timeout_ms, err);
        reserved = code == ALX_OK;
    }
    if (code == ALX_OK) {
        code = file_write_fd(file, &fd, err);
    }
    if (code == ALX_OK) {
        ssize_t copied =
            io_copy(staging_file->fd, 0, fd, sequence * file->block_size_bytes, (size_t)length);

        if (copied < 0) {
            code = alx_from_errno(err, errno, "copying a block into its file");
        } else if ((uint64_t)copied < length) {
            code = alx_fail(err, ALX_FAILED_PRECONDITION, "the block became shorter meanwhile");
        }
    }
    if (code == ALX_OK) {
        code = block_publish(&claim, length, crcs, false, err);
    }
    if (code != ALX_OK && reserved) {
        store_unreserve(file, length);
    }
    store_claim_end(&claim, NULL);
    free(crcs);
    return code;
}

enum alx_code staging_commit_block(struct staging_file *staging_file, uint64_t block_id,
                                   const struct staging_commit *commit, uint64_t *out_length_bytes,
                                   struct alx_error *err)
{
    struct store *store = staging_file->store;
    struct file_facts facts = commit->facts;
    struct staging_commit whole = *commit;
    struct cache_file *file = NULL;
    struct stat status;
    enum alx_code code = ALX_OK;

    facts.length_bytes = STORE_LENGTH_UNKNOWN;
    whole.facts = facts;
    if (fstat(staging_file->fd, &status) != 0) {
        code = alx_from_errno(err, errno, "%s", staging_file->path);
    } else if ((uint64_t)status.st_size > facts.block_size_bytes) {
        code = alx_fail(err, ALX_INVALID_ARGUMENT,
                        "a block of %jd bytes in a file whose blocks have %" PRIu64,
                        (intmax_t)status.st_size, facts.block_size_bytes);
    }
    if (code != ALX_OK) {
        staging_abort(staging_file);
        return code;
    }
    *out_length_bytes = (uint64_t)status.st_size;
    file = store_get(store, facts.file_id);
    if (file == NULL && id_sequence(block_id) == 0) {
        /* The first block is the whole file so far, so rename it instead of copying. */
        return staging_commit_file(staging_file, &whole, NULL, err);
    }
    if (file == NULL) {
        code = store_obtain(store, &facts, &file, err);
    }
    if (code == ALX_OK) {
        code = copy_block(staging_file, file, id_sequence(block_id), (uint64_t)status.st_size,
                          commit->timeout_ms, err);
    }
    if (code == ALX_OK) {
        code = file_keep(file, commit->sync, err);
    }
    store_put(file);
    staging_abort(staging_file);
    return code;
}
