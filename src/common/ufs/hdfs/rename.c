/* Renames over WebHDFS and over HttpFS, which cannot replace an existing destination.
 *
 * A reply can be lost after the rename took effect, so a retry that finds the source gone and the
 * destination present counts as success. */
#include <string.h>

#include "common/ufs/hdfs/hdfs_internal.h"

/* Send one rename. *out_done is true if this or an earlier attempt succeeded. With renameoptions,
 * HDFS signals success by an empty reply. */
static enum alx_code rename_once(struct hdfs_ufs *ufs, const char *from, const char *to,
                                 bool *out_done, struct alx_error *err)
{
    struct ufs_status status;
    struct alx_error ignored;
    struct hdfs_call call;
    enum alx_code code;

    hdfs_call_init(&call, ufs, "PUT", "op=RENAME&renameoptions=OVERWRITE", from);
    hdfs_call_add_destination(&call, to);
    code = hdfs_call_run(&call, "renaming", err);
    *out_done = true;
    if (code == ALX_OK && hdfs_call_reply(&call).bytes > 0) {
        code = hdfs_reply_boolean(hdfs_call_reply(&call), out_done, err);
    }
    if ((code == ALX_NOT_FOUND || (code == ALX_OK && !*out_done)) && call.sent > 1 &&
        hdfs_stat(&ufs->base, from, &status, &ignored) == ALX_NOT_FOUND &&
        hdfs_stat(&ufs->base, to, &status, &ignored) == ALX_OK) {
        *out_done = true;
        code = ALX_OK;
    }
    hdfs_call_deinit(&call);
    return code;
}

/* Detect, once, whether the server can replace, by renaming a nonexistent path. HttpFS ignores
 * renameoptions: it returns false if the destination is a file, and moves into it if it is a
 * directory. */
static enum alx_code detect_rename_mode(struct hdfs_ufs *ufs, const char *beside,
                                        struct alx_error *err)
{
    char from[HDFS_HIDDEN_BYTES], to[HDFS_HIDDEN_BYTES];
    bool done = true;
    enum alx_code code;

    if (atomic_load(&ufs->renames) != HDFS_RENAMES_UNKNOWN) {
        return ALX_OK;
    }
    hdfs_hidden_path(beside, from);
    hdfs_hidden_path(beside, to);
    code = rename_once(ufs, from, to, &done, err);
    if (code == ALX_OK || code == ALX_NOT_FOUND) {
        atomic_store(&ufs->renames, code == ALX_OK ? HDFS_RENAMES_REFUSE : HDFS_RENAMES_REPLACE);
        return ALX_OK;
    }
    return code;
}

/* Emulate a replacing rename. Move the destination aside first, so that it can be restored. */
static enum alx_code emulate_replace(struct hdfs_ufs *ufs, const char *from, const char *to,
                                     struct alx_error *err)
{
    char aside[HDFS_HIDDEN_BYTES];
    struct ufs_status source, target;
    struct alx_error ignored;
    enum alx_code code = hdfs_stat(&ufs->base, from, &source, err);
    enum alx_code target_code = hdfs_stat(&ufs->base, to, &target, &ignored);
    bool done = false;

    if (code != ALX_OK || strcmp(from, to) == 0) {
        return code;
    }
    if (target_code != ALX_OK && target_code != ALX_NOT_FOUND) {
        return ufs_pass_error(&ignored, err);
    }
    if (target_code == ALX_OK && (source.type == UFS_DIRECTORY || target.type == UFS_DIRECTORY)) {
        if (source.type != target.type) {
            return alx_fail_posix(err, ALX_INVALID_ARGUMENT,
                                  source.type == UFS_DIRECTORY ? ENOTDIR : EISDIR,
                                  "renaming %.200s: %.200s is %s", from, to,
                                  source.type == UFS_DIRECTORY ? "a file" : "a directory");
        }
        target_code = hdfs_delete(ufs, to, err);
        if (target_code != ALX_OK) {
            return target_code;
        }
        target_code = ALX_NOT_FOUND;
    }
    hdfs_hidden_path(to, aside);
    if (target_code == ALX_OK) {
        code = rename_once(ufs, to, aside, &done, err);
    }
    if (code == ALX_OK) {
        code = rename_once(ufs, from, to, &done, err);
    }
    if (code == ALX_OK && !done) {
        code = alx_fail(err, ALX_NOT_FOUND,
                        "renaming %.200s to %.200s: HDFS refused; the directory may be missing",
                        from, to);
    }
    if (target_code == ALX_OK && code != ALX_OK) {
        (void)!rename_once(ufs, aside, to, &done, &ignored);
    } else if (target_code == ALX_OK) {
        (void)!hdfs_delete(ufs, aside, &ignored); /* on failure, it stays hidden */
    }
    return code;
}

enum alx_code hdfs_rename(struct ufs *base, const char *from, const char *to, struct alx_error *err)
{
    struct hdfs_ufs *ufs = hdfs_of(base);
    enum alx_code code = detect_rename_mode(ufs, from, err);
    bool done;

    if (code != ALX_OK) {
        return code;
    }
    return atomic_load(&ufs->renames) == HDFS_RENAMES_REFUSE
               ? emulate_replace(ufs, from, to, err)
               : rename_once(ufs, from, to, &done, err);
}
