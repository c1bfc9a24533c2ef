/* Claims: which staging file may become the next version of a file (ClaimFilePRequest in
 * posix.proto). The claimed file records the staging file's directory and name, not its id, which
 * changes when the writer falls back to writing through. A claim ends when the staging file is renamed
 * or deleted, or when its data are known to be lost (upkeep/abandoned.h). */
#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "master/namespace/namespace_internal.h"

enum alx_code namespace_check_claim(const struct namespace *ns, const struct inode_view *file,
                                    uint64_t staging_id, struct arena *arena, struct alx_error *err)
{
    const Alluxd__Journal__Rare *rare = namespace_rare(file, arena);
    char path[PATH_BUFFER_BYTES];
    struct inode_view holder;

    if (rare == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    if (rare->claim_name == NULL ||
        !namespace_child(ns, rare->claim_directory_id, rare->claim_name, strlen(rare->claim_name),
                         &holder) ||
        holder.id == staging_id) {
        return ALX_OK;
    }
    rare = namespace_rare(&holder, arena);
    if (rare != NULL && !rare->synced) {
        return ALX_OK;
    }
    return alx_fail_posix(err, ALX_ABORTED, EBUSY,
                          "another mount has synced changes to %.100s and has not closed it. If "
                          "that mount's host is lost, delete %.250s to discard them now",
                          file->name, namespace_path(ns, holder.id, path) ? path : holder.name);
}

static enum alx_code set_synced(struct change *change, uint64_t staging_id, bool synced)
{
    struct inode_view before, after;
    Alluxd__Journal__Rare rare;
    enum alx_code code;

    namespace_get_known(change->ns, staging_id, &before);
    code = namespace_copy_rare(change, &before, &rare);
    if (code != ALX_OK) {
        return code;
    }
    rare.has_synced = rare.synced = synced;
    after = before;
    code = namespace_pack_rare(change, &rare, &after);
    if (code == ALX_OK) {
        namespace_put(change->ns, &before, &after);
        change->result->id = staging_id;
        change->result->count = 1;
    }
    return code;
}

static enum alx_code record_claim(struct change *change, const struct inode_view *file,
                                  const struct inode_view *staging)
{
    struct namespace *ns = change->ns;
    struct inode_view after = *file;
    Alluxd__Journal__Rare rare;
    enum alx_code code = namespace_check_claim(ns, file, staging->id, ns->scratch, change->err);

    if (code == ALX_OK) {
        code = namespace_copy_rare(change, file, &rare);
    }
    if (code != ALX_OK) {
        return code;
    }
    rare.has_claim_directory_id = 1;
    rare.claim_directory_id = staging->parent_id;
    rare.claim_name = (char *)(uintptr_t)staging->name; /* protobuf-c's structs know no const */
    code = namespace_pack_rare(change, &rare, &after);
    if (code == ALX_OK) {
        namespace_put(ns, file, &after);
    }
    return code;
}

enum alx_code apply_claim_file(struct change *change, const Alluxd__Journal__ClaimFile *claim)
{
    struct inode_view file, staging;
    bool of_other = !claim->release && claim->file_id != claim->staging_id;
    enum alx_code code;

    if (!namespace_get(change->ns, claim->staging_id, &staging) || staging.completed ||
        (of_other && (!namespace_get(change->ns, claim->file_id, &file) || file.directory))) {
        return alx_fail_posix(change->err, ALX_ABORTED, ESTALE,
                              "file %" PRIu64 " was changed or deleted by another client",
                              claim->file_id);
    }
    code = of_other ? record_claim(change, &file, &staging) : ALX_OK;
    return code == ALX_OK ? set_synced(change, claim->staging_id, !claim->release) : code;
}
