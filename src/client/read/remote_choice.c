/* Chooses the worker for a block: from the file's status, and after a failure from the master's
 * current locations. Any worker can read an uncached block from the UFS. */
#include "alluxio/block_master.pb-c.h"
#include "client/read/remote_reader_internal.h"
#include "client/status/block_ref.h"
#include "client/status/file_info.h"
#include "common/base/clock.h"
#include "common/base/status.h"

#define LOCATIONS_TIMEOUT_MS 3000
#define OTHER_TIMEOUT_MS 300 /* short, because a read is in progress */

/* Get the current locations of a block from the master, or NULL on failure. *out_gone is true if no
 * worker has the block, and the master knows all that the workers held at @since_ms. */
static struct alx_status *fetch_locations(struct remote_reader *reader, int64_t timeout_ms,
                                          uint64_t block_index, uint64_t since_ms, bool *out_gone)
{
    uint64_t waited_ms = clock_mono_ms(clock_real()) - since_ms;
    struct deadline deadline;
    Alluxio__Grpc__Block__GetBlockInfoPRequest request =
        ALLUXIO__GRPC__BLOCK__GET_BLOCK_INFO_PREQUEST__INIT;
    struct arena *arena = arena_new(REPLY_ARENA_BYTES);
    struct alx_status *found = NULL;
    ProtobufCMessage *reply = NULL;
    struct alx_error ignored;

    /* Keep the timeout short: cached data must stay readable while the masters are unavailable. */
    fs_start_deadline(reader->fs, &deadline, timeout_ms);
    request.has_blockid = true;
    request.blockid = (int64_t)block_ref_id(reader->status, block_index);
    if (arena != NULL &&
        master_call(reader->fs->master, &deadline,
                    "/alluxio.grpc.block.BlockMasterClientService/GetBlockInfo", &request.base,
                    &alluxio__grpc__block__get_block_info_presponse__descriptor, arena, &reply,
                    &ignored) == ALX_OK) {
        Alluxio__Grpc__File__FileBlockInfo block = ALLUXIO__GRPC__FILE__FILE_BLOCK_INFO__INIT;
        Alluxio__Grpc__File__FileBlockInfo *list[] = {&block};
        Alluxio__Grpc__File__FileInfo info = ALLUXIO__GRPC__FILE__FILE_INFO__INIT;

        const Alluxio__Grpc__Block__GetBlockInfoPResponse *response =
            (Alluxio__Grpc__Block__GetBlockInfoPResponse *)reply;

        block.blockinfo = response->blockinfo;
        info.fileblockinfos = list;
        info.n_fileblockinfos = 1;
        if (block.blockinfo == NULL || file_info_to_status(&info, &found, &ignored) != ALX_OK) {
            found = NULL;
        }
        *out_gone = found != NULL && block.blockinfo->n_locations == 0 &&
                    response->has_reportedms && response->reportedms < waited_ms;
    }
    arena_free(arena);
    return found;
}

static bool was_persisted_since(const struct remote_reader *reader)
{
    struct alx_status *newest = NULL;
    struct alx_error ignored; /* the read then keeps waiting */
    bool persisted =
        alx_fs_find(reader->fs, reader->status->file_id, &newest, &ignored) == ALX_OK &&
        block_ref_persisted(newest);

    alx_status_free(newest);
    return persisted;
}

static enum worker_policy ufs_read_policy(const struct conf *conf)
{
    return worker_policy_parse(conf_class(conf, CONF_ALLUXIO_USER_UFS_BLOCK_READ_LOCATION_POLICY));
}

bool fs_reads_ufs_locally(const struct alx_fs *fs)
{
    enum worker_policy policy = ufs_read_policy(fs->conf);

    return policy == WORKER_POLICY_LOCAL_FIRST ||
           policy == WORKER_POLICY_LOCAL_FIRST_AVOID_EVICTION;
}

enum alx_code remote_choose(struct remote_reader *reader, const struct deadline *deadline,
                            uint64_t block_index, const struct failed_tries *failed,
                            struct worker **out_worker, bool *out_from_ufs, struct alx_error *err)
{
    struct alx_fs *fs = reader->fs;
    const struct alx_block *block = block_ref_find(reader->status, block_index);
    struct worker_query ask = {.block_id = block_ref_id(reader->status, block_index)};
    struct worker *worker = NULL;
    /* must wait for a worker that has it */
    bool only_cached = !block_ref_persisted(reader->status);
    bool gone = false;

    *out_from_ufs = false;
    if (failed->since_ms != 0) { /* the known locations have failed */
        struct alx_status *newest =
            fetch_locations(reader, LOCATIONS_TIMEOUT_MS, block_index, failed->since_ms, &gone);

        if (newest != NULL) {
            worker = workers_nearest(fs->workers, newest->blocks[0].locations,
                                     newest->blocks[0].location_count, only_cached, NULL);
        }
        /* Do not wait for a worker to return with the block: follow_file() in file.c reopens the
         * file from the UFS. */
        if (newest != NULL && worker == NULL && only_cached && was_persisted_since(reader)) {
            alx_status_free(newest);
            return alx_fail(err, ALX_DATA_LOSS, "%s: block %llu is now in the UFS, and in no cache",
                            reader->status->path, (unsigned long long)ask.block_id);
        }
        alx_status_free(newest);
        /* A file that was to be persisted may be in the UFS by now. But with this status, workers
         * look for it in another place. */
        if (gone && only_cached && (failed->not_found || !block_ref_may_read_ufs(reader->status))) {
            return alx_fail(err, ALX_DATA_LOSS,
                            "%s: block %llu is unavailable in both Alluxio and UFS: the UFS does "
                            "not have the file, and no worker has it any more",
                            reader->status->path, (unsigned long long)ask.block_id);
        }
    }
    if (worker == NULL && block != NULL && !gone) {
        worker = workers_nearest(fs->workers, block->locations, block->location_count, only_cached,
                                 NULL);
    }
    if (worker != NULL) {
        *out_worker = worker;
        return ALX_OK;
    }
    if (!block_ref_may_read_ufs(reader->status)) {
        return alx_fail(err, ALX_UNAVAILABLE,
                        "%s: block %llu is unavailable in both Alluxio and UFS",
                        reader->status->path, (unsigned long long)ask.block_id);
    }
    *out_from_ufs = !only_cached;
    return workers_pick(fs->workers, deadline, ufs_read_policy(fs->conf), &ask, out_worker, err);
}

struct worker *remote_choose_other(struct remote_reader *reader, uint64_t block_index,
                                   const struct worker *asked, bool *out_from_ufs)
{
    struct alx_fs *fs = reader->fs;
    const struct alx_block *block = block_ref_find(reader->status, block_index);
    struct worker_query ask = {.block_id = block_ref_id(reader->status, block_index),
                               .except = asked};
    struct worker *worker = NULL;
    struct deadline deadline;
    struct alx_error ignored; /* no other worker then */

    *out_from_ufs = false;
    if (block != NULL) {
        worker =
            workers_nearest(fs->workers, block->locations, block->location_count, false, asked);
    }
    if (worker == NULL) { /* there may be more replicas by now */
        bool gone;
        struct alx_status *newest = fetch_locations(reader, OTHER_TIMEOUT_MS, block_index,
                                                    clock_mono_ms(clock_real()), &gone);

        if (newest != NULL) {
            worker = workers_nearest(fs->workers, newest->blocks[0].locations,
                                     newest->blocks[0].location_count, false, asked);
        }
        alx_status_free(newest);
    }
    if (worker == NULL && block_ref_persisted(reader->status) && !remote_caches_nothing(reader)) {
        *out_from_ufs = true;
        fs_start_deadline(fs, &deadline, OTHER_TIMEOUT_MS);
        (void)!workers_pick(fs->workers, &deadline, ufs_read_policy(fs->conf), &ask, &worker,
                            &ignored);
    }
    return worker;
}
