/* Rename, and rename(2) with replacement. Both paths are synced, target_fresh() checks them and
 * takes the path locks, rename_in_ufs() renames in the UFS, and the journal moves the inode. If the
 * journal refuses, the UFS rename is undone where possible.
 *
 * A write-through file that only extends the file it replaces is appended to that file in the UFS
 * instead (fs_grow.c).
 *
 * The UFS goes first, as for deletion. The move is journaled beforehand, so that the leader can
 * finish it after a crash or a lost reply (fs_moves.h). */
#include "master/fs/fs_service.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "common/base/log.h"
#include "common/base/random.h"
#include "common/base/times.h"
#include "master/fs/fs_delegate.h"
#include "master/fs/fs_moves.h"
#include "master/fs/fs_rename_internal.h"
#include "master/fs/fs_turns.h"
#include "master/persist/persist.h"
#include "master/persist/persist_ancestors.h"

/* --- Checks, under the lock --- */

static enum alx_code fail_invalid(struct fs_call *call, const char *why)
{
    const struct renaming *renaming = call->state;

    return alx_fail_posix(&call->err, ALX_INVALID_ARGUMENT, EINVAL,
                          "Cannot rename %.180s to %.180s: %s", call->path, renaming->to, why);
}

static enum alx_code mount_point(struct fs_call *call, const char *why)
{
    (void)fail_invalid(call, why);
    call->err.posix = EBUSY;
    return call->err.code;
}

/* Check that an incomplete file may be replaced while its writer continues. A writer that has
 * blocks under the file's id cannot append them to another file. A writer that truncated an
 * existing file cannot recognize it by its creation time, which may be shared, so such a file is
 * marked. */
static enum alx_code check_unfinished(struct fs_call *call, const struct inode_view *existing)
{
    const struct renaming *renaming = call->state;
    const Alluxd__Journal__OptionalAttrs *opt_attrs;

    if (existing->completed) {
        return alx_fail_posix(&call->err, ALX_ABORTED, ESTALE, "%.300s was completed meanwhile",
                              renaming->to);
    }
    opt_attrs = namespace_opt_attrs(existing, call->arena);
    if (opt_attrs == NULL) {
        return alx_fail(&call->err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    return existing->block_count == 0 && !opt_attrs->alone
               ? ALX_OK
               : alx_fail_posix(&call->err, ALX_ABORTED, EBUSY, "%.300s is being written",
                                renaming->to);
}

static enum alx_code check_target(struct fs_call *call, const struct inode_view *source,
                                  struct namespace_lookup *target)
{
    struct renaming *renaming = call->state;
    struct namespace *ns = call->master->ns;
    struct inode_view parent;
    enum alx_code code = fs_walk(call, renaming->to, FS_NOFOLLOW, target);

    renaming->target_found = renaming->target_in_ufs = false; /* this may be a second lookup */
    renaming->target_stays = false;
    renaming->replaced_id = 0;
    if (code == ALX_OK) {
        code = fs_check_existing(call, target, renaming->how.existing_id, renaming->to);
    }
    if (code != ALX_OK) {
        return code;
    }
    if (!target->found) {
        if (target->through_file) {
            return alx_fail_posix(
                &call->err, ALX_INVALID_ARGUMENT, ENOTDIR,
                "Cannot rename %.180s to %.180s: a component of the new path is a "
                "file",
                call->path, renaming->to);
        }
        if (strchr(target->missing, '/') != NULL) {
            return alx_fail(&call->err, ALX_NOT_FOUND,
                            "Cannot rename %.180s to %.180s: the parent of the new path does not "
                            "exist",
                            call->path, renaming->to);
        }
        renaming->to_parent_id = target->inode.id;
        return permission_check(&call->caller, &target->inode, PERMISSION_WRITE, renaming->to,
                                &call->err);
    }
    if (target->inode.mount_point) {
        return mount_point(call, "the new path is a mount point");
    }
    if (!renaming->how.replace) {
        return alx_fail(&call->err, ALX_ALREADY_EXISTS,
                        "Cannot rename because destination already exists. src: %.180s dst: %.180s",
                        call->path, renaming->to);
    }
    if (source->directory != target->inode.directory) {
        return alx_fail_posix(&call->err,
                              source->directory ? ALX_FAILED_PRECONDITION : ALX_ALREADY_EXISTS,
                              source->directory ? ENOTDIR : EISDIR,
                              "Cannot rename %.180s to %.180s: one is a directory, the other not",
                              call->path, renaming->to);
    }
    if (target->inode.directory && target->inode.length_bytes > 0) {
        return alx_fail_posix(&call->err, ALX_FAILED_PRECONDITION, ENOTEMPTY,
                              "Cannot rename %.180s to %.180s: that directory is not empty",
                              call->path, renaming->to);
    }
    if (renaming->how.existing_id != 0) {
        code = fs_check_rewritable(call, &target->inode, renaming->to);
        if (code == ALX_OK) {
            code = namespace_check_claim(ns, &target->inode, source->id, call->arena, &call->err);
        }
        if (code == ALX_OK && renaming->how.unfinished) {
            code = check_unfinished(call, &target->inode);
        }
        if (code == ALX_OK && renaming->how.growth.length_bytes > 0) {
            code = rename_check_growth(call, source, &target->inode);
        }
        if (code != ALX_OK) {
            return code;
        }
    }
    renaming->kept = (struct ufs_attributes){
        .owner = arena_strdup(call->arena, target->inode.owner),
        .group = arena_strdup(call->arena, target->inode.group),
        .mode = (int32_t)(target->inode.mode),
        .mtime_ns = UFS_TIME_UNCHANGED,
    };
    enum persist_stage stage = persist_stage(call->master->persist, &target->inode);
    bool in_ufs = inode_is_in_ufs(&target->inode) || stage == PERSIST_MAY_BE_DONE;

    renaming->persisting |= stage != PERSIST_NOT_BEGUN;
    /* The UFS keeps the target's version until the source is persisted: see apply_rename(). */
    renaming->target_stays =
        in_ufs && !source->directory && !source->link && source->persistence != INODE_PERSISTED;
    renaming->target_in_ufs = in_ufs && !renaming->target_stays;
    renaming->target_persistence = target->inode.persistence;
    renaming->target_found = true;
    renaming->replaced_id = target->inode.directory ? target->inode.id : 0;
    renaming->to_parent_id = target->inode.parent_id;
    if (!namespace_get(ns, target->inode.parent_id, &parent)) {
        return fail_invalid(call, "the root cannot be replaced");
    }
    return fs_check_parent_writable(call, &target->inode, renaming->to);
}

static enum alx_code check_paths(struct fs_call *call)
{
    struct renaming *renaming = call->state;
    struct namespace_lookup source, target;
    enum alx_code code = fs_lookup_nofollow(call, call->path, &source);

    if (code != ALX_OK) {
        return code;
    }
    if (strcmp(call->path, renaming->to) == 0 && renaming->how.commit == NULL) {
        renaming->nothing_to_do = true;
        return ALX_OK;
    }
    if (source.inode.parent_id == 0 || strcmp(renaming->to, "/") == 0) {
        return fail_invalid(call, "the root cannot be renamed or replaced");
    }
    if (path_has_prefix(renaming->to, call->path)) {
        return fail_invalid(call, "the new path lies below the old one");
    }
    if (source.inode.mount_point || namespace_has_mount_below(call->master->ns, call->path)) {
        return mount_point(call, "a mount point lies there");
    }
    if (renaming->how.commit != NULL &&
        (uint64_t)renaming->how.commit->file_id != source.inode.id) {
        return alx_fail(&call->err, ALX_NOT_FOUND, "%.300s is another file by now", call->path);
    }
    renaming->id = source.inode.id;
    renaming->parent_id = source.inode.parent_id;
    enum persist_stage stage = persist_stage(call->master->persist, &source.inode);
    renaming->persisting = stage != PERSIST_NOT_BEGUN;
    code = fs_check_parent_writable(call, &source.inode, call->path);
    if (code == ALX_OK) {
        code = check_target(call, &source.inode, &target);
    }
    if (code == ALX_OK && source.mount.id != target.mount.id) {
        code =
            alx_fail_posix(&call->err, ALX_INVALID_ARGUMENT, EXDEV,
                           "Renaming %.180s to %.180s is not allowed across mount points: copy and "
                           "delete instead",
                           call->path, renaming->to);
    }
    if (code == ALX_OK) {
        code = fs_check_writable_mount(call, &source.mount, call->path);
    }
    if (code != ALX_OK) {
        return code;
    }
    renaming->directory = source.inode.directory;
    /* An outdated version of the source, such as the empty file of mkstemp(3), must not replace the
     * target in the UFS. It is deleted instead. */
    renaming->source_in_ufs = inode_is_in_ufs(&source.inode) && !renaming->target_stays;
    renaming->source_left = !renaming->source_in_ufs &&
                            (inode_is_in_ufs(&source.inode) || stage == PERSIST_MAY_BE_DONE);
    renaming->source_persisted =
        source.inode.persistence == INODE_PERSISTED && source.inode.completed;
    renaming->source_persistence = source.inode.persistence;
    renaming->old_fingerprint = namespace_fingerprint(&source.inode, call->arena);
    renaming->ufs_uri = arena_strdup(call->arena, source.mount.ufs_uri);
    renaming->to_ufs_path = arena_strdup(call->arena, fs_ufs_path(&target.mount, renaming->to));
    if (renaming->ufs_uri == NULL || renaming->to_ufs_path == NULL) {
        return alx_fail(&call->err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    return ALX_OK;
}

/* --- The change --- */

static void persist_then_reply(struct fs_call *call)
{
    const struct renaming *renaming = call->state;
    enum alx_code code = fs_persist_below(call, renaming->id);

    persist_kick(call->master->persist);
    fs_finish(call, code, NULL);
}

static const Alluxio__Grpc__File__FsOpPId *operation_of(const struct renaming *renaming)
{
    return renaming->common == NULL ? NULL : renaming->common->operationid;
}

void rename_done(struct fs_call *call)
{
    const struct renaming *renaming = call->state;

    ufs_sync_forget_absent(call->master->sync, renaming->to, renaming->directory);
    fs_count(FS_PATHS_RENAMED, 1);
    if (renaming->how.existing_id != 0) {
        fs_end_turn(call, renaming->to, operation_of(renaming));
    }
    if (renaming->how.persist && renaming->directory) {
        fs_run_in(call, call->master->lists, persist_then_reply);
        return;
    }
    if (renaming->how.commit != NULL) {
        fs_count(FS_FILES_COMPLETED, 1);
    }
    if (renaming->how.persist ||
        (renaming->how.commit != NULL && renaming->how.commit->async_persist)) {
        persist_kick(call->master->persist);
    }
    /* A rewrite has succeeded regardless: its old name was only temporary. */
    if (renaming->kept_because != NULL && renaming->how.existing_id == 0) {
        fs_fail_with(
            call, ALX_PERMISSION_DENIED,
            "%.100s was copied to %.100s, and is at both now: its UFS does not delete it: %s",
            call->path, renaming->to, renaming->kept_because);
        return;
    }
    fs_reply_empty(call);
}

Alluxd__Journal__Command rename_command(struct fs_call *call, Alluxd__Journal__Rename *change)
{
    const struct renaming *renaming = call->state;
    Alluxd__Journal__Command command =
        fs_command(call, ALLUXD__JOURNAL__COMMAND__CHANGE_RENAME, renaming->common);

    change->has_id = change->has_parent_id = change->has_to_parent_id = 1;
    change->id = renaming->id;
    change->parent_id = renaming->parent_id;
    change->name = (char *)path_name(call->path);
    change->to_parent_id = renaming->to_parent_id;
    change->to_name = (char *)path_name(renaming->to);
    change->has_replace = 1;
    change->replace = renaming->how.replace;
    change->has_rewrite = change->rewrite = renaming->how.existing_id != 0;
    change->has_to_be_persisted = 1;
    change->to_be_persisted = renaming->how.persist;
    change->fingerprint = (char *)renaming->fingerprint;
    /* Abort if a persist finishes first: it has written to the old path or the replaced file. */
    change->has_if_persistence = 1;
    change->if_persistence = (Alluxd__Journal__Persistence)renaming->source_persistence;
    change->has_if_existing_id = renaming->how.existing_id != 0;
    change->if_existing_id = renaming->how.existing_id;
    change->has_if_existing_unfinished = change->if_existing_unfinished = renaming->how.unfinished;
    change->has_grows = change->grows = renaming->how.grows;
    change->has_if_existing_persistence = renaming->target_found;
    change->if_existing_persistence = (Alluxd__Journal__Persistence)renaming->target_persistence;
    change->has_ends_move = 1;
    change->ends_move = renaming->noted && !renaming->ufs_copied;
    command.rename = change;
    return command;
}

static void propose_rename(struct fs_call *call)
{
    const struct renaming *renaming = call->state;
    Alluxd__Journal__Rename change = ALLUXD__JOURNAL__RENAME__INIT;
    Alluxd__Journal__Command command = rename_command(call, &change);
    Alluxd__Journal__CompleteFile complete;

    if (renaming->how.commit != NULL) {
        fs_fill_commit(call, renaming->how.commit, command.wall_ms, &complete);
        change.complete = &complete;
    }
    fs_propose(call, &command, rename_done);
}

/* Finish a rename by copy: delete the originals if the journal @moved the inode, else the
 * copies. */
static void end_copy(struct fs_call *call, bool moved)
{
    struct renaming *renaming = call->state;
    struct alx_error err = {0};
    enum alx_code code = ALX_OK;

    if (moved && !renaming->directory) {
        code = ufs_delete(call->ufs, call->ufs_path, UFS_FILE, &err);
    } else if (moved || renaming->directory || !renaming->target_in_ufs) {
        code = ufs_end_copy(call->ufs, call->ufs_path, renaming->to_ufs_path, moved, &err);
    }
    if (code == ALX_OK || code == ALX_NOT_FOUND) {
        fs_moves_end(call->master->moves, renaming->id);
        return;
    }
    /* Retrying until the delete is permitted could lock both paths forever. */
    if (code == ALX_PERMISSION_DENIED && moved) {
        renaming->kept_because = arena_strdup(call->arena, err.message);
        fs_moves_give_up(call->master->moves, renaming->id,
                         (struct fs_move_paths){.from = call->path, .to = renaming->to}, &err);
        return;
    }
    LOG_WARN("event=move_not_finished from=%s to=%s error=\"%s\" action=retry",
             log_text(call->path), log_text(renaming->to), log_text(err.message));
    fs_moves_later(call->master->moves, renaming->id);
}

/* Return true, and leave the move to recovery, if another master may lead and have finished it. */
static bool is_left_to_leader(struct fs_call *call)
{
    const struct renaming *renaming = call->state;

    if (!renaming->noted || fs_is_current(call)) {
        return false;
    }
    fs_moves_later(call->master->moves, renaming->id);
    return true;
}

/* Undo a failed rename in the UFS, or a sync would see the source as deleted. A replaced file
 * cannot be restored, so that rename is retried instead. */
static void undo_in_ufs(struct fs_call *call)
{
    const struct renaming *renaming = call->state;
    bool final = renaming->ufs_renamed && !renaming->directory && renaming->target_in_ufs;
    struct alx_error err = {0};
    enum alx_code code = ALX_OK;

    if (is_left_to_leader(call)) {
        return;
    }
    if (renaming->hidden != NULL) {
        code = fs_moves_put_back(call->ufs, renaming->hidden, renaming->to_ufs_path, &err);
    } else if (renaming->ufs_copied) {
        end_copy(call, false);
    } else if (renaming->ufs_renamed && !final) {
        code = ufs_rename(call->ufs, renaming->to_ufs_path, call->ufs_path, &err);
    }
    if (code == ALX_OK && renaming->directory && renaming->target_in_ufs) {
        code = ufs_mkdir(call->ufs, renaming->to_ufs_path, &renaming->kept, &err);
    }
    if (code != ALX_OK) {
        LOG_WARN("event=rename_not_undone from=%s to=%s error=%s action=retry",
                 log_text(call->path), log_text(renaming->to), log_text(err.message));
    }
    if (renaming->noted && !renaming->ufs_copied) {
        if (code != ALX_OK || final || renaming->ufs_unsure) {
            fs_moves_later(call->master->moves, renaming->id);
        } else {
            fs_moves_end(call->master->moves, renaming->id);
        }
    }
}

/* Clean up the UFS after the change, still under the path lock: afterwards the new version may be
 * persisted there. */
static void delete_rest(struct fs_call *call)
{
    const struct renaming *renaming = call->state;
    struct alx_error err = {0};

    if (is_left_to_leader(call)) {
        return;
    }
    if (renaming->ufs_copied) {
        end_copy(call, true);
    }
    if (renaming->target_goes && fs_is_current(call) &&
        ufs_delete(call->ufs, renaming->to_ufs_path, UFS_FILE, &err) != ALX_OK &&
        err.code != ALX_NOT_FOUND) {
        LOG_WARN("event=replaced_file_not_deleted path=%s error=%s action=overwrite_on_persist",
                 log_text(renaming->to), log_text(err.message));
    }
}

static enum alx_code record_move(struct fs_call *call)
{
    struct renaming *renaming = call->state;
    const Alluxio__Grpc__File__FsOpPId *operation = operation_of(renaming);
    const struct fs_move move = {
        .id = renaming->id,
        .parent_id = renaming->parent_id,
        .name = path_name(call->path),
        .to_parent_id = renaming->to_parent_id,
        .to_name = path_name(renaming->to),
        .operation_high = operation == NULL ? 0 : (uint64_t)operation->mostsignificantbits,
        .operation_low = operation == NULL ? 0 : (uint64_t)operation->leastsignificantbits,
        .replaces = renaming->target_in_ufs && !renaming->directory,
        .may_replace = renaming->how.replace,
        .rewrites = renaming->how.existing_id != 0,
        .hidden = renaming->hidden == NULL ? NULL : path_name(renaming->hidden)};
    enum alx_code code = fs_moves_begin(call->master->moves, &move, &call->err);

    renaming->noted = code == ALX_OK;
    if (code == ALX_OK && !fs_is_current(call)) { /* this master may have stalled */
        code = call->err.code;
    }
    return code;
}

/* Handle the journal's error in call->err. After UNAVAILABLE the outcome is unknown, and
 * fs_moves_finish() resolves it, here or on the next leader. */
static void end_refused(struct fs_call *call)
{
    const struct renaming *renaming = call->state;

    if (call->err.code != ALX_UNAVAILABLE) {
        undo_in_ufs(call);
    } else if (renaming->noted && !renaming->ufs_copied) {
        fs_moves_later(call->master->moves, renaming->id);
    }
    if (call->err.code == ALX_ABORTED) {
        (void)alx_fail(&call->err, ALX_UNAVAILABLE,
                       "%.300s changed while it was renamed, try again", call->path);
    }
    fs_fail(call);
}

/* Journal the rename after the UFS's part. Consumes the call. Returns false on failure. */
static bool propose_or_undo(struct fs_call *call)
{
    struct renaming *renaming = call->state;
    Alluxd__Journal__Rename change = ALLUXD__JOURNAL__RENAME__INIT;
    Alluxd__Journal__Command command = rename_command(call, &change);
    enum alx_code code;

    /* The copy may have outlasted this master's term. If it leads again, recovery may have deleted
     * the part copied until then, so have the rest deleted too. */
    if (renaming->ufs_copied && !fs_is_current(call)) {
        (void)!record_move(call); /* fails if another master leads */
        fs_moves_later(call->master->moves, renaming->id);
        fs_fail(call);
        return false;
    }
    if (renaming->directory) { /* its contents now exist there in the UFS */
        ufs_sync_forget_absent(call->master->sync, renaming->to, true);
    }
    code = journal_change(call->master->journal, &command, &call->result, &call->err);
    if (code == ALX_OK) {
        delete_rest(call);
        fs_when_acked(call, rename_done);
        return true;
    }
    end_refused(call);
    return false;
}

static void run_refused(struct pool_job *job)
{
    end_refused(container_of(job, struct fs_call, job));
}

/* Runs on the journal's thread and replies from there, saving a thread switch. */
static void on_proposed(struct proposal *proposal)
{
    struct fs_call *call = container_of(proposal, struct fs_call, proposal);
    const struct renaming *renaming = call->state;
    struct alx_error busy;

    if (proposal->error.code == ALX_OK) {
        call->result = proposal->result;
        fs_when_acked(call, rename_done);
        return;
    }
    call->err = proposal->error;
    call->job.run = run_refused; /* may block on the UFS */
    if (pool_submit(call->mount->pool, &call->job, &busy) != ALX_OK) {
        fs_moves_later(call->master->moves, renaming->id);
        fs_fail(call);
    }
}

/* Journal a native UFS rename, which needs no cleanup. */
static void propose_renamed(struct fs_call *call)
{
    const struct renaming *renaming = call->state;
    Alluxd__Journal__Rename change = ALLUXD__JOURNAL__RENAME__INIT;
    Alluxd__Journal__Command command = rename_command(call, &change);

    if (renaming->directory) { /* its contents now exist there in the UFS */
        ufs_sync_forget_absent(call->master->sync, renaming->to, true);
    }
    call->proposal = (struct proposal){.done = on_proposed};
    if (journal_propose_command(call->master->journal, &call->proposal, &command, call->arena,
                                &call->err) != ALX_OK) {
        end_refused(call);
    }
}

/* Give a write-through file the attributes of the file that it replaces. Best effort: the namespace
 * has them. */
static void keep_in_ufs(struct fs_call *call)
{
    const struct renaming *renaming = call->state;
    struct alx_error err = {0};

    if (ufs_set_attributes(call->ufs, renaming->to_ufs_path, &renaming->kept, &err) != ALX_OK) {
        LOG_WARN("event=attributes_not_in_ufs path=%s code=%s error=%s action=kept_in_namespace",
                 log_text(renaming->to), alx_code_name(err.code), log_text(err.message));
    }
}

/* Delete the empty directory at the new path, if the source exists in the UFS. */
static enum alx_code remove_target_directory(struct fs_call *call)
{
    const struct renaming *renaming = call->state;
    struct ufs_status status;
    enum alx_code code = ufs_stat(call->ufs, call->ufs_path, &status, &call->err);

    if (code == ALX_OK) {
        code = ufs_delete(call->ufs, renaming->to_ufs_path, UFS_DIRECTORY, &call->err);
    }
    return code == ALX_NOT_FOUND ? ALX_OK : code;
}

/* Return true if a call that failed with @code may still have taken effect, or may do so later. */
static bool is_unsure(enum alx_code code)
{
    return code == ALX_UNAVAILABLE || code == ALX_DEADLINE_EXCEEDED || code == ALX_CANCELLED ||
           code == ALX_UNKNOWN;
}

/* Remove the target from the UFS when the link or directory that replaces it is not there. Deleting
 * a large file can take a second, so it is only hidden now. Without native rename it is deleted
 * after the change. */
static enum alx_code remove_target(struct fs_call *call)
{
    struct renaming *renaming = call->state;
    char parent[PATH_BUFFER_BYTES], hidden[PATH_BUFFER_BYTES], name[UFS_TEMPORARY_BYTES];
    uint64_t random;
    enum alx_code code;

    if (!renaming->directory && !ufs_capabilities(call->ufs)->renames) {
        renaming->target_goes = true;
        return ALX_OK;
    }
    random_fill(&random, sizeof(random));
    ufs_temporary_name(random, name);
    path_parent(renaming->to_ufs_path, parent);
    if (renaming->directory || !path_join(parent, name, hidden)) {
        code = ufs_delete(call->ufs, renaming->to_ufs_path,
                          renaming->directory ? UFS_DIRECTORY : UFS_FILE, &call->err);
        return code == ALX_NOT_FOUND ? ALX_OK : code;
    }
    renaming->hidden = arena_strdup(call->arena, hidden);
    if (renaming->hidden == NULL) {
        return alx_fail(&call->err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    code = record_move(call);
    if (code == ALX_OK) {
        code = ufs_rename(call->ufs, renaming->to_ufs_path, hidden, &call->err);
        renaming->ufs_unsure = is_unsure(code);
    }
    if (code == ALX_NOT_FOUND) {
        renaming->hidden = NULL;
        code = ALX_OK;
    }
    return code;
}

/* Reply before deleting the hidden file. */
static void propose_and_clean_up(struct fs_call *call)
{
    const struct renaming *renaming = call->state;
    struct ufs_mount *mount = renaming->hidden == NULL ? NULL : ufs_mount_ref(call->mount);
    struct ufs *ufs = call->ufs;
    char hidden[PATH_BUFFER_BYTES] = "";
    struct alx_error err;

    if (renaming->hidden != NULL) {
        memcpy(hidden, renaming->hidden, strlen(renaming->hidden) + 1);
    }
    if (propose_or_undo(call) && hidden[0] != '\0' &&
        ufs_delete_in_tree(ufs, hidden, UFS_FILE, &err) != ALX_OK) {
        LOG_WARN("event=replaced_file_not_deleted hidden=%s error=%s", log_text(hidden),
                 log_text(err.message));
    }
    ufs_mount_unref(mount);
}

/* Do not copy a directory if neither it nor its copy could be deleted. The test deletes a
 * nonexistent key, for which the UFS checks permissions first. Files skip it: it would add a
 * request to their three. */
static enum alx_code check_may_delete(struct fs_call *call)
{
    const struct renaming *renaming = call->state;
    const struct ufs_capabilities *can = ufs_capabilities(call->ufs);
    char name[UFS_TEMPORARY_BYTES], path[PATH_BUFFER_BYTES];
    struct alx_error err; /* the copy reports other errors */

    ufs_temporary_name(0, name);
    if (!renaming->directory || can->renames || !can->refuses ||
        !path_join(call->ufs_path, name, path) ||
        ufs_delete_in_tree(call->ufs, path, UFS_FILE, &err) != ALX_PERMISSION_DENIED) {
        return ALX_OK;
    }
    call->err = err;
    return alx_wrap(&call->err, "%.200s stays where it is: its UFS does not delete", call->path);
}

static enum alx_code rename_source(struct fs_call *call)
{
    struct renaming *renaming = call->state;
    enum alx_code code = check_may_delete(call);

    if (code == ALX_OK) {
        code = persist_ancestors(call->master, call->ufs, renaming->to, &call->err);
    }
    if (code == ALX_OK) {
        code = record_move(call);
    }
    if (code == ALX_OK && renaming->target_in_ufs && renaming->directory) {
        code = remove_target_directory(call);
    }
    if (code != ALX_OK) {
        return code;
    }
    if (!ufs_capabilities(call->ufs)->renames) {
        renaming->ufs_copied = true;
        ufs_guard_copies(call->master->guard, &call->change, true);
        code = ufs_copy(call->ufs, call->ufs_path, renaming->to_ufs_path, &call->err);
        ufs_guard_copies(call->master->guard, &call->change, false);
        return code;
    }
    code = ufs_rename(call->ufs, call->ufs_path, renaming->to_ufs_path, &call->err);
    renaming->ufs_renamed = code == ALX_OK;
    renaming->ufs_unsure = is_unsure(code);
    return code;
}

/* Delete the source's leftover in the UFS; the source is persisted at the new path later. A
 * non-empty directory is kept, since it has external entries. */
static enum alx_code remove_leftover(struct fs_call *call)
{
    const struct renaming *renaming = call->state;
    enum alx_code code = ufs_delete(call->ufs, call->ufs_path,
                                    renaming->directory ? UFS_DIRECTORY : UFS_FILE, &call->err);

    return code == ALX_NOT_FOUND || code == ALX_FAILED_PRECONDITION ? ALX_OK : code;
}

/* Return true if the source is missing because an earlier, timed-out try of this call renamed
 * it. */
static bool is_renamed_late(struct fs_call *call)
{
    const struct renaming *renaming = call->state;
    char fingerprint[FINGERPRINT_BYTES];
    struct ufs_status status;
    struct alx_error err;

    if (renaming->ufs_copied || !renaming->source_persisted ||
        ufs_stat(call->ufs, renaming->to_ufs_path, &status, &err) != ALX_OK) {
        return false;
    }
    if (renaming->directory) {
        return status.type == UFS_DIRECTORY;
    }
    fingerprint_make(&status, ufs_type_of_uri(renaming->ufs_uri), fingerprint);
    return renaming->old_fingerprint != NULL &&
           fingerprint_same_content(renaming->old_fingerprint, fingerprint);
}

static void rename_in_ufs(struct fs_call *call)
{
    struct renaming *renaming = call->state;
    char fingerprint[FINGERPRINT_BYTES];
    struct ufs_status status;
    enum alx_code code = ALX_OK;
    bool known = renaming->directory || renaming->old_fingerprint == NULL ||
                 !renaming->source_in_ufs ||
                 fingerprint_holds(call->ufs, call->ufs_path, ufs_type_of_uri(renaming->ufs_uri),
                                   renaming->old_fingerprint);

    if (renaming->source_in_ufs) {
        code = rename_source(call);
        if (code == ALX_NOT_FOUND && is_renamed_late(call)) {
            code = ALX_OK;
            renaming->ufs_renamed = known = true;
        } else if (code == ALX_NOT_FOUND && !renaming->source_persisted) {
            /* The file reaches the UFS later, when it is completed or persisted. */
            code = ALX_OK;
        }
        if (code == ALX_OK && renaming->how.existing_id != 0) {
            keep_in_ufs(call);
        }
        if (code == ALX_OK && known &&
            ufs_stat(call->ufs, renaming->to_ufs_path, &status, &call->err) == ALX_OK) {
            fingerprint_make(&status, ufs_type_of_uri(renaming->ufs_uri), fingerprint);
            renaming->fingerprint = arena_strdup(call->arena, fingerprint);
        }
    } else {
        code = renaming->source_left ? remove_leftover(call) : ALX_OK;
        if (code == ALX_OK && renaming->target_in_ufs) {
            code = remove_target(call);
        }
    }
    if (code != ALX_OK) {
        undo_in_ufs(call);
        fs_fail(call);
        return;
    }
    alx_error_clear(&call->err);
    if (renaming->ufs_renamed) {
        propose_renamed(call);
    } else {
        propose_and_clean_up(call);
    }
}

/* Wait for delegations of the new parent and of a replaced directory. */
static bool begin_change(struct fs_call *call, const struct renaming *renaming)
{
    struct delegation_change change = {.directory_id = renaming->to_parent_id,
                                       .client = fs_client_of(operation_of(renaming))};

    if (!fs_begin_change(call, &change)) {
        return false;
    }
    change.directory_id = renaming->replaced_id;
    return change.directory_id == 0 || fs_begin_change(call, &change);
}

static void target_fresh(struct fs_call *call)
{
    struct renaming *renaming = call->state;
    bool repeated;

    if (renaming->how.existing_id != 0 && !call->changing &&
        !fs_begin_turn(call, renaming->to, operation_of(renaming))) {
        return;
    }
    namespace_rdlock(call->master->ns);
    repeated = fs_done_before(call, renaming->common);
    renaming->how.growth.begun = fs_begun_before(call, renaming->common);
    enum alx_code code = repeated ? ALX_OK : check_paths(call);
    namespace_rdunlock(call->master->ns);
    bool in_ufs = renaming->source_in_ufs || renaming->source_left || renaming->target_in_ufs;
    /* Files always need the path lock: a new version may be replacing them in the UFS right now.
     * That cannot be undone, so its journal entry would have to override this change. */
    bool needs_lock = in_ufs || renaming->persisting || !renaming->directory;

    if (code == ALX_ABORTED && renaming->how.growth.begun && renaming->id != 0) {
        fs_run_on_mount(call, renaming->to, true, rename_find_grown);
    } else if (code != ALX_OK) {
        fs_fail(call);
    } else if (repeated) {
        fs_when_acked(call, fs_reply_empty);
    } else if (renaming->nothing_to_do) {
        fs_reply_empty(call);
    } else if (in_ufs && renaming->how.commit != NULL) { /* the next leader could not recover it */
        fs_fail_with(call, ALX_UNIMPLEMENTED,
                     "%.300s is in the under file system: complete its new content first",
                     renaming->to);
    } else if (needs_lock && !call->changing) {
        fs_lock_paths(call, call->path, renaming->to, target_fresh);
    } else if (!begin_change(call, renaming)) {
        return;
    } else if (in_ufs) {
        fs_run_on_mount(call, call->path, true,
                        renaming->how.growth.length_bytes > 0 ? rename_grow : rename_in_ufs);
    } else {
        propose_rename(call);
    }
}

static bool is_persisted(const struct fs_call *call, uint64_t id)
{
    struct inode_view inode;
    bool persisted;

    namespace_rdlock(call->master->ns);
    persisted = namespace_get(call->master->ns, id, &inode) && inode.persistence == INODE_PERSISTED;
    namespace_rdunlock(call->master->ns);
    return persisted;
}

static void source_fresh(struct fs_call *call)
{
    struct renaming *renaming = call->state;

    /* rename(2) onto a directory needs to know whether it is empty. */
    renaming->freshness.depth = renaming->how.replace ? SYNC_CHILDREN : SYNC_SELF;
    renaming->freshness.load = SYNC_LOAD_UNLISTED;
    if (renaming->how.compare && is_persisted(call, renaming->how.existing_id)) {
        renaming->freshness.interval_ms = 0;
    }
    fs_freshen(call, renaming->to, renaming->freshness, target_fresh);
}

static void start_rename(struct fs_call *call, const char *from, const char *to,
                         const Alluxio__Grpc__File__FileSystemMasterCommonPOptions *common,
                         struct rename_how how)
{
    struct renaming *renaming = fs_new_state(call, sizeof(*renaming));

    if (renaming == NULL || !fs_parse_path(call, from, &call->path) ||
        !fs_parse_path(call, to, &renaming->to)) {
        return;
    }
    call->target = renaming->to;
    renaming->common = common;
    renaming->how = how;
    renaming->freshness = fs_freshness_of(call, SYNC_SELF, common, NULL);
    renaming->freshness.load = SYNC_LOAD_ONCE;
    fs_freshen(call, call->path, renaming->freshness, source_fresh);
}

void fs_rename(struct fs_call *call)
{
    const Alluxio__Grpc__File__RenamePRequest *request = call->request;
    const Alluxio__Grpc__File__RenamePOptions *options = request->options;
    struct rename_how how = {
        .replace = options != NULL && options->s3syntaxoptions != NULL &&
                   options->s3syntaxoptions->overwrite,
        .persist = options != NULL && options->persist,
    };

    start_rename(call, request->path, request->dstpath,
                 options == NULL ? NULL : options->commonoptions, how);
}

void rename_replace(struct fs_call *call, const Alluxd__Posix__RenameReplacePRequest *request,
                    struct rename_how how)
{
    how.replace = true;
    how.existing_id = (uint64_t)request->existing_id;
    how.unfinished = request->existing_unfinished;
    how.grows = request->grows;
    how.compare = request->compare;
    how.growth.common = fs_common_of(call, request->operation_id);
    start_rename(call, request->path, request->dst_path, how.growth.common, how);
}

void fs_rename_replace(struct fs_call *call)
{
    rename_replace(call, call->request, (struct rename_how){0});
}

static void replace_by_committed(struct fs_call *call)
{
    const Alluxd__Posix__CommitInPlacePRequest *request = call->request;

    rename_replace(call, request->rename, (struct rename_how){.commit = request->commit});
}

void fs_commit_in_place(struct fs_call *call)
{
    const Alluxd__Posix__CommitInPlacePRequest *request = call->request;

    if (request->commit == NULL || request->rename == NULL || request->rename->existing_id == 0 ||
        request->rename->existing_id == request->commit->file_id) {
        fs_fail_with(call, ALX_INVALID_ARGUMENT,
                     "CommitInPlace needs a file, and another one that it replaces");
        return;
    }
    fs_begin_commit(
        call, request->commit, request->rename->operation_id,
        (struct fs_commit_steps){.next = replace_by_committed, .repeated = replace_by_committed});
}
