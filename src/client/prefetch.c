/* Before a file is read: which worker has it, and what the one of this host fetches ahead. */
#include <string.h>

#include "client/file_internal.h"
#include "client/status/block_ref.h"
#include "common/base/fingerprint.h"

#define NO_HURRY_BYTES (128u << 10) /* nobody waits for the room of such a file */
#define WORKERS_MS 1000             /* to ask the master who they are */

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
           fs_reads_stores_here(fs) && cache_handle_client_available(fs->handles);
}

/* The first of some files, for one request to the worker: they are of one store. */
struct some {
    size_t
        count; /* 0: the first is not to be cached, or its path is too long: left to its reader */
    size_t text_bytes;
    char text[CACHE_HANDLE_PACKET_MAX_BYTES - sizeof(struct cache_handle_request)];
    struct deadline deadline;
};

static void take_some(struct alx_fs *fs, struct alx_status *const *files, size_t count,
                      size_t count_max, struct some *some)
{
    some->text_bytes = 0;
    for (some->count = 0; some->count < count && some->count < count_max; some->count++) {
        const struct alx_status *file = files[some->count];

        if (file->mount_id != files[0]->mount_id ||
            fs_read_type(fs, file->path, ALX_READ_DEFAULT) == ALX_READ_NO_CACHE ||
            !cache_handle_put_file(
                some->text, sizeof(some->text), &some->text_bytes,
                &(struct cache_handle_prefetch_file){
                    .file_id = (uint64_t)file->file_id,
                    .length_bytes = file->length_bytes,
                    .block_size_bytes = file->block_size_bytes,
                    .content_hash = fingerprint_content_hash(file->ufs_fingerprint),
                    .ufs_path = file->persisted ? file->ufs_path : ""})) {
            break;
        }
    }
    fs_start_deadline(fs, &some->deadline,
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
    struct some some;

    for (size_t next = 0; code == ALX_OK && next < count; next += some.count + (some.count == 0)) {
        take_some(fs, files + next, count - next, CACHE_HANDLE_PREFETCH_MAX, &some);
        if (some.count > 0) {
            code = cache_handle_prefetch(fs->handles, &some.deadline, files[next]->mount_id,
                                         some.text, some.text_bytes, err);
        }
    }
    return code;
}

static enum alx_code open_some(struct alx_fs *fs, struct alx_status *const *files,
                               const struct some *some, struct alx_file **out_files,
                               struct alx_error *err)
{
    struct cache_handle handles[CACHE_HANDLE_MANY_MAX] = {0};
    uint64_t presences[CACHE_HANDLE_MANY_MAX];
    enum alx_code code;

    eviction_map_learn(fs->presence, fs->handles, &some->deadline);
    for (size_t i = 0; i < some->count; i++) {
        presences[i] = eviction_map_stamp(fs->presence, (uint64_t)files[i]->file_id);
    }
    code = cache_handle_open_many(fs->handles, &some->deadline, files[0]->mount_id, some->text,
                                  some->text_bytes, handles, some->count, err);
    for (size_t i = 0; i < some->count; i++) {
        if (handles[i].conn != NULL) {
            handles[i].in_no_hurry = files[i]->length_bytes <= NO_HURRY_BYTES;
            out_files[i] = file_of_handle(fs, files[i], &handles[i], presences[i]);
        }
    }
    return code;
}

void alx_fs_open_cached(struct alx_fs *fs, struct alx_status *const *files, size_t count,
                        struct alx_file **out_files)
{
    struct alx_error ignored; /* who opens them alone will hear */
    enum alx_code code = check_worker(fs, &ignored);
    struct some some;

    memset(out_files, 0, count * sizeof(*out_files));
    for (size_t next = 0; code == ALX_OK && next < count; next += some.count + (some.count == 0)) {
        take_some(fs, files + next, count - next, CACHE_HANDLE_MANY_MAX, &some);
        if (some.count > 0) {
            code = open_some(fs, files + next, &some, out_files + next, &ignored);
        }
    }
}
