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

/* The first of some files, for one request to the worker: they are of one store. */
struct some {
    size_t
        count; /* 0: the first is not to be cached, or its path is too long: left to its reader */
    size_t text_bytes;
    char text[LEASE_PACKET_MAX_BYTES - sizeof(struct lease_request)];
    struct budget budget;
};

static void take_some(struct alx_fs *fs, struct alx_status *const *files, size_t count,
                      size_t count_max, struct some *some)
{
    some->text_bytes = 0;
    for (some->count = 0; some->count < count && some->count < count_max; some->count++) {
        const struct alx_status *file = files[some->count];

        if (file->mount_id != files[0]->mount_id ||
            fs_read_type(fs, file->path, ALX_READ_DEFAULT) == ALX_READ_NO_CACHE ||
            !lease_put_file(some->text, sizeof(some->text), &some->text_bytes,
                            &(struct lease_ahead_file){
                                .file_id = (uint64_t)file->file_id,
                                .length_bytes = file->length_bytes,
                                .block_size_bytes = file->block_size_bytes,
                                .content_hash = fingerprint_content_hash(file->ufs_fingerprint),
                                .ufs_path = file->persisted ? file->ufs_path : ""})) {
            break;
        }
    }
    fs_budget(fs, &some->budget,
              conf_ms(fs->conf, CONF_ALLUXIO_USER_BLOCK_READ_RETRY_MAX_DURATION));
}

static enum alx_code check_worker(struct alx_fs *fs, struct alx_error *err)
{
    return alx_fs_can_fetch_ahead(fs)
               ? ALX_OK
               : alx_fail(err, ALX_UNAVAILABLE, "no worker of this host caches what is read");
}

enum alx_code alx_fs_fetch_ahead(struct alx_fs *fs, struct alx_status *const *files, size_t count,
                                 struct alx_error *err)
{
    enum alx_code code = check_worker(fs, err);
    struct some some;

    for (size_t next = 0; code == ALX_OK && next < count; next += some.count + (some.count == 0)) {
        take_some(fs, files + next, count - next, LEASE_AHEAD_MAX, &some);
        if (some.count > 0) {
            code = lease_ahead(fs->leases, &some.budget, files[next]->mount_id, some.text,
                               some.text_bytes, err);
        }
    }
    return code;
}

static enum alx_code open_some(struct alx_fs *fs, struct alx_status *const *files,
                               const struct some *some, struct alx_file **out_files,
                               struct alx_error *err)
{
    struct lease leases[LEASE_MANY_MAX] = {0};
    uint64_t presences[LEASE_MANY_MAX];
    enum alx_code code;

    presence_learn(fs->presence, fs->leases, &some->budget);
    for (size_t i = 0; i < some->count; i++) {
        presences[i] = presence_of(fs->presence, (uint64_t)files[i]->file_id);
    }
    code = lease_open_many(fs->leases, &some->budget, files[0]->mount_id, some->text,
                           some->text_bytes, leases, some->count, err);
    for (size_t i = 0; i < some->count; i++) {
        if (leases[i].conn != NULL) {
            leases[i].in_no_hurry = files[i]->length_bytes <= NO_HURRY_BYTES;
            out_files[i] = file_of_lease(fs, files[i], &leases[i], presences[i]);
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
        take_some(fs, files + next, count - next, LEASE_MANY_MAX, &some);
        if (some.count > 0) {
            code = open_some(fs, files + next, &some, out_files + next, &ignored);
        }
    }
}
