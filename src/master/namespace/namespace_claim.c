/* Claims: which staging file may become the next version of a file (ClaimFilePRequest in
 * posix.proto). The claimed file records the staging file's directory and name, not its id, which
 * changes when the writer falls back to writing through. A claim ends when the staging file is
 * renamed or deleted, or when its data are known to be lost (upkeep/abandoned.h). */
#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "master/namespace/namespace_internal.h"

enum alx_code namespace_check_claim(const struct namespace *ns, const struct inode_view *file,
                                    uint64_t staging_id, struct arena *arena, struct alx_error *err)
{
    const Alluxd__Journal__OptionalAttrs *opt_attrs = namespace_opt_attrs(file, arena);
    char path[PATH_BUFFER_BYTES];
    struct inode_view holder;

    if (opt_attrs == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    if (opt_attrs->claim_name == NULL ||
        !namespace_child(ns, opt_attrs->claim_directory_id, opt_attrs->claim_name,
                         strlen(opt_attrs->claim_name), &holder) ||
        holder.id == staging_id) {
        return ALX_OK;
    }
    opt_attrs = namespace_opt_attrs(&holder, arena);
    if (opt_attrs != NULL && !opt_attrs->synced) {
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
    Alluxd__Journal__OptionalAttrs opt_attrs;
    enum alx_code code;

    namespace_get_known(change->ns, staging_id, &before);
    code = namespace_copy_opt_attrs(change, &before, &opt_attrs);
    if (code != ALX_OK) {
        return code;
    }
    opt_attrs.has_synced = opt_attrs.synced = synced;
    after = before;
    code = namespace_pack_opt_attrs(change, &opt_attrs, &after);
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
    Alluxd__Journal__OptionalAttrs opt_attrs;
    enum alx_code code = namespace_check_claim(ns, file, staging->id, ns->scratch, change->err);

    if (code == ALX_OK) {
        code = namespace_copy_opt_attrs(change, file, &opt_attrs);
    }
    if (code != ALX_OK) {
        return code;
    }
    opt_attrs.has_claim_directory_id = 1;
    opt_attrs.claim_directory_id = staging->parent_id;
    opt_attrs.claim_name = (char *)(uintptr_t)staging->name; /* protobuf-c fields are not const */
    code = namespace_pack_opt_attrs(change, &opt_attrs, &after);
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
