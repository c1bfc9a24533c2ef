/* The UFS source of a fetch, and the check that it is still the cached file. The UFS content hash
 * usually decides. If it differs or is unknown, the master is asked. */
#include "worker/ufs/fetch_internal.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/map.h"
#include "common/base/path.h"
#include "common/base/times.h"

/* Retries for a UFS file whose state the namespace does not know yet. */
#define RETRIES_MAX 5u
#define RETRY_DELAY_US 4000u

struct fetch_source *fetch_source_new(struct fetcher *fetcher, int64_t mount_id,
                                      const char *ufs_path, uint64_t content_hash)
{
    size_t bytes = strlen(ufs_path) + 1;
    struct fetch_source *source = calloc(1, sizeof(*source) + bytes);

    if (source == NULL) {
        return NULL;
    }
    source->fetcher = fetcher;
    atomic_init(&source->refs, 1);
    source->mount_id = mount_id;
    source->content_hash = content_hash;
    (void)pthread_mutex_init(&source->lock, NULL); /* cannot fail with default attributes */
    memcpy(source->ufs_path, ufs_path, bytes);
    return source;
}

struct fetch_source *fetch_source_new_ufs_block(struct fetcher *fetcher, int64_t mount_id,
                                                uint64_t block_id)
{
    struct fetch_source *source = fetch_source_new(fetcher, mount_id, "", 0);

    if (source != NULL) {
        source->ufs_block_id = block_id;
    }
    return source;
}

void fetch_source_is_for_load(struct fetch_source *source)
{
    source->for_load = true;
}

struct fetch_source *fetch_source_ref(struct fetch_source *source)
{
    (void)atomic_fetch_add_explicit(&source->refs, 1, memory_order_relaxed);
    return source;
}

void fetch_source_unref(struct fetch_source *source)
{
    if (source == NULL || atomic_fetch_sub_explicit(&source->refs, 1, memory_order_acq_rel) != 1) {
        return;
    }
    ufs_reader_close(source->reader);
    (void)pthread_mutex_destroy(&source->lock);
    free(source);
}

void fetch_ufs_block_path(uint64_t block_id, char *out)
{
    (void)snprintf(out, PATH_MAX, "/.alluxio_ufs_blocks.alluxio.0x1D91AC0E01AB0165.tmp/%" PRIu64,
                   block_id);
}

enum alx_code fetch_source_mount(struct fetch_source *source, struct mount **out_mount,
                                 struct alx_error *err)
{
    struct mount *mount = fetch_source_mount_if_known(source);
    enum alx_code code;

    if (mount != NULL) {
        *out_mount = mount;
        return ALX_OK;
    }
    code = mount_get(source->fetcher->options.mounts, source->mount_id, out_mount, err);
    return code == ALX_OK ? ALX_OK : alx_wrap(err, "mount %" PRId64, source->mount_id);
}

struct mount *fetch_source_mount_if_known(struct fetch_source *source)
{
    return mount_find(source->fetcher->options.mounts, source->mount_id);
}

static enum alx_code open_reader_locked(struct fetch_source *source, struct alx_error *err)
{
    char path[PATH_BUFFER_BYTES];
    struct ufs *ufs;
    enum alx_code code;

    if (source->reader != NULL) {
        return ALX_OK;
    }
    if (source->ufs_block_id != 0) {
        fetch_ufs_block_path(source->ufs_block_id, path);
        code = fetch_source_mount(source, &source->mount, err);
    } else {
        code = mount_locate(source->fetcher->options.mounts, source->mount_id, source->ufs_path,
                            &source->mount, path, err);
    }
    if (code == ALX_OK) {
        code = mount_open_ufs(source->mount, &ufs, err);
    }
    return code == ALX_OK ? ufs_open_reader(ufs, path, &source->reader, err) : code;
}

enum alx_code fetch_source_open(struct fetch_source *source, struct ufs_reader **out_reader,
                                struct alx_error *err)
{
    enum alx_code code;

    (void)pthread_mutex_lock(&source->lock);
    code = open_reader_locked(source, err);
    *out_reader = source->reader;
    (void)pthread_mutex_unlock(&source->lock);
    return code;
}

/* Ask the master whether a UFS file with an unfamiliar identity belongs to @file. */
static enum alx_code confirm_identity(struct fetch_source *source, struct cache_file *file,
                                      const struct record_identity *identity, struct alx_error *err)
{
    struct master_client *master = source->fetcher->options.master;
    uint64_t file_id = cache_file_facts(file).file_id;
    struct file_info info;
    enum alx_code code = master_client_file_info(master, file_id, true, &info, err);
    bool same = false;

    /* The file changed in the UFS, and the master does not know yet whether the data or only the
     * mode changed. Sync the metadata: the reader may have got the old version's first part from
     * another worker. */
    if (code == ALX_OK && info.completed && info.persisted && info.content_hash != 0 &&
        info.content_hash != identity->content_hash) {
        code = master_client_sync_file(master, file_id, &info, err);
    }
    if (code == ALX_OK) {
        same = info.ufs_path[0] != '\0' ? strcmp(info.ufs_path, source->ufs_path) == 0
                                        : info.content_hash == identity->content_hash;
    }
    if (code == ALX_NOT_FOUND || (code == ALX_OK && !same)) {
        (void)alx_fail(err, ALX_ABORTED, "%s is no longer file %" PRIu64, source->ufs_path,
                       file_id);
        store_detach(file, err->message);
        return ALX_ABORTED;
    }
    if (code == ALX_OK && info.completed && info.content_hash == identity->content_hash) {
        store_set_identity(file, identity);
    }
    return code;
}

/* Return true if only the hash differs, as after a change of mode, owner or name. */
static bool has_only_other_hash(const struct cache_facts *cached,
                                const struct record_identity *seen)
{
    const struct record_identity *known = &cached->identity;

    return cached->identity_state == IDENTITY_KNOWN && known->content_hash != seen->content_hash &&
           known->mtime_ms == seen->mtime_ms && known->mount_id == seen->mount_id;
}

/* Return true if only the master can decide whether @seen is the cached file. */
static bool is_in_doubt(const struct fetch_source *source, const struct cache_facts *cached,
                        const struct record_identity *seen)
{
    return cached->identity_state == IDENTITY_OF_WRITTEN ||
           (cached->identity_state == IDENTITY_OF_NOTHING &&
            source->content_hash != seen->content_hash) ||
           has_only_other_hash(cached, seen);
}

/* Return true if the master confirms that a longer UFS file was only appended to, so that the
 * cached data is still valid. */
static bool has_grown(struct fetch_source *source, struct cache_file *file,
                      const struct record_identity *seen, uint64_t length_bytes)
{
    struct master_client *master = source->fetcher->options.master;
    struct cache_facts cached = cache_file_facts(file);
    struct file_info info;
    struct alx_error ignored; /* an error counts as a change */

    if (cached.identity_state == IDENTITY_KNOWN &&
        cached.identity.content_hash == seen->content_hash) {
        return true; /* confirmed earlier */
    }
    for (unsigned i = 0; i <= RETRIES_MAX; i++) {
        if (master_client_grown_file(master, cached.file_id, &info, &ignored) != ALX_OK) {
            return false;
        }
        if (info.completed && info.length_bytes == length_bytes &&
            info.content_hash == seen->content_hash) {
            store_set_identity(file, seen);
            return true;
        }
        (void)usleep(RETRY_DELAY_US); /* the UFS is updated before the master */
    }
    return false;
}

/* Get the identity of @reader's file. Fail if it cannot be the cached file. */
static enum alx_code read_identity(struct fetch_source *source, struct ufs_reader *reader,
                                   struct cache_file *file, struct record_identity *out,
                                   struct alx_error *err)
{
    struct cache_facts cached = cache_file_facts(file);
    struct ufs_status status;
    enum alx_code code = ufs_reader_stat(reader, &status, err);

    if (code != ALX_OK) {
        return code;
    }
    *out = (struct record_identity){
        .known = true,
        .mount_id = source->mount_id,
        .mtime_ms = times_to_ms(status.mtime_ns),
        .content_hash = hash_bytes(status.content_hash, strlen(status.content_hash)),
    };
    if (status.length_bytes > cached.length_bytes &&
        has_grown(source, file, out, status.length_bytes)) {
        return ALX_OK;
    }
    if (status.length_bytes != cached.length_bytes) {
        (void)alx_fail(err, ALX_ABORTED,
                       "%s has %" PRIu64 " bytes in the UFS, the namespace says %" PRIu64
                       "; it changed there",
                       source->ufs_path, status.length_bytes, cached.length_bytes);
        store_detach(file, err->message);
        return ALX_ABORTED;
    }
    return is_in_doubt(source, &cached, out) ? confirm_identity(source, file, out, err) : ALX_OK;
}

enum alx_code fetch_source_check_reader(struct fetch_source *source, struct ufs_reader *reader,
                                        struct cache_file *file, struct alx_error *err)
{
    struct record_identity identity;
    struct cache_facts cached;
    enum alx_code code;

    /* During a change the UFS is updated before the namespace, so retry briefly. */
    for (unsigned i = 0;; i++) {
        code = read_identity(source, reader, file, &identity, err);
        cached = cache_file_facts(file);
        if (code != ALX_OK || i == RETRIES_MAX || !has_only_other_hash(&cached, &identity)) {
            break;
        }
        (void)usleep(RETRY_DELAY_US);
    }
    return code == ALX_OK ? store_check_identity(file, &identity, err) : code;
}

enum alx_code fetch_source_check(struct fetch_source *source, struct cache_file *file,
                                 struct alx_error *err)
{
    struct cache_facts cached = cache_file_facts(file);
    struct record_identity identity;
    struct ufs_reader *reader;
    enum alx_code code;

    if (cached.identity_state == IDENTITY_OF_WRITTEN ||
        (cached.identity_state == IDENTITY_KNOWN &&
         (source->content_hash == cached.identity.content_hash || source->content_hash == 0 ||
          cached.whole))) {
        return ALX_OK;
    }
    code = fetch_source_open(source, &reader, err);
    if (code == ALX_OK && cached.identity_state == IDENTITY_KNOWN) {
        return fetch_source_check_reader(source, reader, file, err);
    }
    /* The identity is recorded only with the first cached bytes. */
    return code == ALX_OK ? read_identity(source, reader, file, &identity, err) : code;
}

int fetch_source_fd(struct fetch_source *source, struct cache_file *file)
{
    struct cache_facts cached = cache_file_facts(file);
    uint64_t hash = cached.identity_state == IDENTITY_KNOWN ? cached.identity.content_hash
                                                            : source->content_hash;
    struct ufs_reader *reader;
    struct ufs_status status;
    struct alx_error ignored; /* a later read reports it */
    char path[64];

    if (fetch_source_open(source, &reader, &ignored) != ALX_OK || ufs_reader_fd(reader) < 0 ||
        ufs_reader_stat(reader, &status, &ignored) != ALX_OK ||
        status.length_bytes != cached.length_bytes ||
        hash_bytes(status.content_hash, strlen(status.content_hash)) != hash) {
        return -1;
    }
    /* Reopen it, so that the descriptor does not share the reader's flags. */
    (void)snprintf(path, sizeof(path), "/proc/self/fd/%d", ufs_reader_fd(reader));
    return open(path, O_RDONLY | O_CLOEXEC);
}
