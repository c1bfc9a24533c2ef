/* Before a file is read: which worker has it, and what the one of this host fetches ahead. */
#include <string.h>

#include "client/block_ref.h"
#include "client/fs_internal.h"
#include "common/base/fingerprint.h"

#define WORKERS_MS 1000 /* to ask the master who they are */

bool alx_status_is_uncached(const struct alx_status *status)
{
    return !status->folder && status->completed && status->link == NULL &&
           status->length_bytes > 0 && block_ref_persisted(status) &&
           (status->block_count == 0 || status->blocks[0].location_count == 0);
}

bool alx_fs_has_several_workers(struct alx_fs *fs)
{
    struct budget budget;

    fs_budget(fs, &budget, WORKERS_MS);
    return workers_count(fs->workers, &budget) > 1;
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

bool alx_fs_can_fetch_ahead(struct alx_fs *fs)
{
    const char *type = conf_string(fs->conf, CONF_ALLUXIO_USER_FILE_READTYPE_DEFAULT);

    return fs->leases != NULL && (type == NULL || strcmp(type, "NO_CACHE") != 0) &&
           fs_reads_stores_here(fs) && lease_client_available(fs->leases);
}

enum alx_code alx_fs_fetch_ahead(struct alx_fs *fs, struct alx_status *const *files, size_t count,
                                 struct alx_error *err)
{
    char text[LEASE_PACKET_MAX_BYTES - sizeof(struct lease_request)];
    enum alx_code code = ALX_OK;

    if (!alx_fs_can_fetch_ahead(fs)) {
        return alx_fail(err, ALX_UNAVAILABLE, "no worker of this host caches what is read");
    }
    for (size_t next = 0; code == ALX_OK && next < count;) {
        int64_t mount_id = files[next]->mount_id;
        size_t first = next, used = 0;
        struct budget budget;

        while (next < count && next - first < LEASE_AHEAD_MAX &&
               files[next]->mount_id == mount_id &&
               lease_put_file(
                   text, sizeof(text), &used,
                   &(struct lease_ahead_file){
                       .file_id = (uint64_t)files[next]->file_id,
                       .length_bytes = files[next]->length_bytes,
                       .block_size_bytes = files[next]->block_size_bytes,
                       .content_hash = fingerprint_content_hash(files[next]->ufs_fingerprint),
                       .ufs_path = files[next]->ufs_path})) {
            next++;
        }
        if (next == first) { /* its path is too long: its reader will hear of that */
            next++;
            continue;
        }
        fs_budget(fs, &budget, conf_ms(fs->conf, CONF_ALLUXIO_USER_BLOCK_READ_RETRY_MAX_DURATION));
        code = lease_ahead(fs->leases, &budget, mount_id, text, used, err);
    }
    return code;
}
