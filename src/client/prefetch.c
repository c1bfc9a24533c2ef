/* Block locations and prefetching by the local worker, before a file is read. */
#include <string.h>

#include "client/file_internal.h"
#include "client/status/block_ref.h"
#include "common/base/fingerprint.h"

#define LAZY_CLOSE_BYTES (128u << 10) /* handles of files up to this size are closed in batches */
#define WORKERS_MS 1000               /* for fetching the worker list */

bool alx_status_is_uncached(const struct alx_status *status)
{
    return !status->folder && status->completed && status->link == NULL &&
           status->length_bytes > 0 && block_ref_persisted(status) &&
           (status->block_count == 0 || status->blocks[0].location_count == 0);
}

bool alx_fs_has_several_workers(struct alx_fs *fs)
{
    struct deadline deadline;

    fs_start_deadline(fs, &deadline, WORKERS_MS);
    return workers_count(fs->workers, &deadline) > 1;
}

bool alx_fs_may_be_elsewhere(struct alx_fs *fs, const struct alx_status *status)
{
    const struct alx_block *first = block_ref_find(status, 0);
    const struct worker *nearest =
        first == NULL
            ? NULL
            : workers_nearest(fs->workers, first->locations, first->location_count, true, NULL);

    return !status->folder && status->completed && status->length_bytes > 0 &&
           (nearest == NULL || nearest->nearness != WORKER_NEAR_LOCAL) &&
           alx_fs_has_several_workers(fs);
}

bool alx_fs_can_prefetch(struct alx_fs *fs)
{
    const char *type = conf_string(fs->conf, CONF_ALLUXIO_USER_FILE_READTYPE_DEFAULT);

    return fs->handles != NULL && (type == NULL || strcmp(type, "NO_CACHE") != 0) &&
           fs_reads_ufs_locally(fs) && cache_handle_client_available(fs->handles);
}

/* A batch of files from one UFS, for one request to the worker. */
struct batch {
    size_t count; /* 0: skip the first file, which is not to be cached or has too long a path */
    size_t text_bytes;
    char text[CACHE_HANDLE_PACKET_MAX_BYTES - sizeof(struct cache_handle_request)];
    struct deadline deadline;
};

static void fill_batch(struct alx_fs *fs, struct alx_status *const *files, size_t count,
                       size_t count_max, struct batch *batch)
{
    batch->text_bytes = 0;
    for (batch->count = 0; batch->count < count && batch->count < count_max; batch->count++) {
        const struct alx_status *file = files[batch->count];

        if (file->mount_id != files[0]->mount_id ||
            fs_read_type(fs, file->path, ALX_READ_DEFAULT) == ALX_READ_NO_CACHE ||
            !cache_handle_put_file(
                batch->text, sizeof(batch->text), &batch->text_bytes,
                &(struct cache_handle_prefetch_file){
                    .file_id = (uint64_t)file->file_id,
                    .length_bytes = file->length_bytes,
                    .block_size_bytes = file->block_size_bytes,
                    .content_hash = fingerprint_content_hash(file->ufs_fingerprint),
                    .ufs_path = file->persisted ? file->ufs_path : ""})) {
            break;
        }
    }
    fs_start_deadline(fs, &batch->deadline,
                      conf_ms(fs->conf, CONF_ALLUXIO_USER_BLOCK_READ_RETRY_MAX_DURATION));
}

static enum alx_code check_worker(struct alx_fs *fs, struct alx_error *err)
{
    return alx_fs_can_prefetch(fs)
               ? ALX_OK
               : alx_fail(err, ALX_UNAVAILABLE, "no worker of this host caches what is read");
}

enum alx_code alx_fs_prefetch(struct alx_fs *fs, struct alx_status *const *files, size_t count,
                              struct alx_error *err)
{
    enum alx_code code = check_worker(fs, err);
    struct batch batch;

    for (size_t next = 0; code == ALX_OK && next < count;
         next += batch.count + (batch.count == 0)) {
        fill_batch(fs, files + next, count - next, CACHE_HANDLE_PREFETCH_MAX, &batch);
        if (batch.count > 0) {
            code = cache_handle_prefetch(fs->handles, &batch.deadline, files[next]->mount_id,
                                         batch.text, batch.text_bytes, err);
        }
    }
    return code;
}

static enum alx_code open_batch(struct alx_fs *fs, struct alx_status *const *files,
                                const struct batch *batch, struct alx_file **out_files,
                                struct alx_error *err)
{
    struct cache_handle handles[CACHE_HANDLE_MANY_MAX] = {0};
    uint64_t stamps[CACHE_HANDLE_MANY_MAX];
    enum alx_code code;

    eviction_map_attach(fs->presence, fs->handles, &batch->deadline);
    for (size_t i = 0; i < batch->count; i++) {
        stamps[i] = eviction_map_stamp(fs->presence, (uint64_t)files[i]->file_id);
    }
    code = cache_handle_open_many(fs->handles, &batch->deadline, files[0]->mount_id, batch->text,
                                  batch->text_bytes, handles, batch->count, err);
    for (size_t i = 0; i < batch->count; i++) {
        if (handles[i].conn != NULL) {
            handles[i].lazy_close = files[i]->length_bytes <= LAZY_CLOSE_BYTES;
            out_files[i] = file_of_handle(fs, files[i], &handles[i], stamps[i]);
        }
    }
    return code;
}

void alx_fs_open_cached(struct alx_fs *fs, struct alx_status *const *files, size_t count,
                        struct alx_file **out_files)
{
    struct alx_error ignored; /* a later individual open reports it */
    enum alx_code code = check_worker(fs, &ignored);
    struct batch batch;

    memset(out_files, 0, count * sizeof(*out_files));
    for (size_t next = 0; code == ALX_OK && next < count;
         next += batch.count + (batch.count == 0)) {
        fill_batch(fs, files + next, count - next, CACHE_HANDLE_MANY_MAX, &batch);
        if (batch.count > 0) {
            code = open_batch(fs, files + next, &batch, out_files + next, &ignored);
        }
    }
}
