#include "client/status/block_ref.h"

#include <string.h>

#include "common/base/clock.h"
#include "common/base/ids.h"
#include "common/rpc/client/call.h"

uint64_t block_ref_id(const struct alx_status *status, uint64_t index)
{
    return id_block(id_container((uint64_t)status->file_id), (uint32_t)index);
}

uint64_t block_ref_length(const struct alx_status *status, uint64_t index)
{
    uint64_t rest = status->length_bytes - index * status->block_size_bytes;

    return rest < status->block_size_bytes ? rest : status->block_size_bytes;
}

uint64_t block_ref_count(const struct alx_status *status)
{
    return status->length_bytes == 0 ? 0
                                     : (status->length_bytes - 1) / status->block_size_bytes + 1;
}

const struct alx_block *block_ref_find(const struct alx_status *status, uint64_t index)
{
    uint64_t id = block_ref_id(status, index);

    /* Try the expected index first. A list with gaps needs a search. */
    if (index < status->block_count && (uint64_t)status->blocks[index].block_id == id) {
        return &status->blocks[index];
    }
    for (size_t i = 0; i < status->block_count; i++) {
        if ((uint64_t)status->blocks[i].block_id == id) {
            return &status->blocks[i];
        }
    }
    return NULL;
}

bool block_ref_persisted(const struct alx_status *status)
{
    return status->persisted || strcmp(status->persistence_state, "PERSISTED") == 0;
}

bool block_ref_may_read_ufs(const struct alx_status *status)
{
    return block_ref_persisted(status) || strcmp(status->persistence_state, "TO_BE_PERSISTED") == 0;
}

void block_ref_ufs_options(const struct conf *conf, const struct alx_status *status, uint64_t index,
                           bool no_cache, Alluxio__Proto__Dataserver__OpenUfsBlockOptions *out)
{
    *out = (Alluxio__Proto__Dataserver__OpenUfsBlockOptions)
        ALLUXIO__PROTO__DATASERVER__OPEN_UFS_BLOCK_OPTIONS__INIT;
    if (!block_ref_may_read_ufs(status)) {
        return;
    }
    out->has_offset_in_file = true;
    if (block_ref_persisted(status)) {
        out->ufs_path = (char *)(uintptr_t)status->ufs_path;
        out->offset_in_file = (int64_t)(index * status->block_size_bytes);
    } else {
        out->has_block_in_ufs_tier = true;
        out->block_in_ufs_tier = true;
    }
    out->has_block_size = true;
    out->block_size = (int64_t)block_ref_length(status, index);
    out->has_maxufsreadconcurrency = true;
    out->maxufsreadconcurrency =
        (int32_t)conf_int(conf, CONF_ALLUXIO_USER_UFS_BLOCK_READ_CONCURRENCY_MAX);
    out->has_mountid = true;
    out->mountid = status->mount_id;
    out->has_no_cache = true;
    out->no_cache = no_cache;
}

enum alx_code block_ref_blame_ufs(const struct alx_status *status, const struct deadline *deadline,
                                  struct alx_error *err)
{
    if (clock_mono_ns(clock_real()) < deadline->deadline_ns) {
        return err->code; /* the worker's own timeout, which is more specific */
    }
    return alx_fail(err, ALX_DEADLINE_EXCEEDED,
                    "the UFS is too slow: the worker has not got a page of %.300s within %lld ms "
                    "(" CONF_ALLUXIO_USER_BLOCK_READ_RETRY_MAX_DURATION ")",
                    status->ufs_path, (long long)deadline->total_ms);
}
