#include "master/upkeep/abandoned.h"

#include <string.h>

#include "common/base/aside.h"
#include "common/base/ids.h"
#include "common/base/log.h"
#include "master/fs/fs_restore.h"
#include "master/namespace/memory_read.h"
#include "master/parts.h"
#include "master/session/watchers.h"
#include "master/ufs/ufs_guard.h"
#include "master/ufs/ufs_mounts.h"

#define ARENA_BYTES (1u << 20)

struct suspect {
    struct restore restore;
    uint64_t writer_id;
    bool holds_claim; /* otherwise it is an overwrite */
    int64_t mount_id;
    size_t mount_path_bytes; /* the rest of @path is the path in the UFS */
    char path[PATH_BUFFER_BYTES];
};

/* Return true if the file is of one of the two kinds in abandoned.h. */
static bool read_file(struct namespace *ns, uint64_t id, struct arena *arena, struct suspect *out)
{
    struct memory_read read = {0};
    struct inode_view file;
    struct mount_view mount;
    const char *rest;
    bool found;

    do {
        const Alluxd__Journal__OptionalAttrs *opt_attrs = NULL;

        arena_reset(arena);
        memory_read_begin(&read, ns);
        if (namespace_get(ns, id, &file) && !file.completed && file.has_opt_attrs) {
            opt_attrs = namespace_opt_attrs(&file, arena);
        }
        found = opt_attrs != NULL && opt_attrs->has_writer_id &&
                (aside_is_rewritten(file.name) ? opt_attrs->synced
                                               : !opt_attrs->synced && inode_is_in_ufs(&file)) &&
                namespace_path(ns, id, out->path) &&
                namespace_mount_of(ns, out->path, &mount, &rest);
        if (found) {
            out->restore = (struct restore){.file_id = id,
                                            .parent_id = file.parent_id,
                                            .block_bytes = file.block_bytes,
                                            .name = path_name(out->path),
                                            .if_unsynced = true};
            out->writer_id = opt_attrs->writer_id;
            out->holds_claim = opt_attrs->synced;
            out->mount_id = mount.id;
            out->mount_path_bytes = (size_t)(rest - out->path);
        }
    } while (memory_read_retry(&read));
    return found;
}

static bool seems_abandoned(struct master *master, const struct suspect *file)
{
    uint64_t marker = id_block(id_container(file->restore.file_id), ID_SEQUENCE_WRITER);

    return !watchers_have(master->watchers, file->writer_id) &&
           block_master_presence(master->blocks, marker).replica_count == 0;
}

/* Return true if every worker that could have the data has reported within @ms. */
static bool workers_have_reported(struct master *master, uint64_t ms)
{
    struct block_totals totals;

    block_master_totals(master->blocks, &totals);
    return block_master_losses(master->blocks) != 0 && totals.lost_workers == 0 &&
           block_master_heard_ago_ms(master->blocks) < ms;
}

static enum alx_code release_claim(struct master *master, const struct suspect *file,
                                   struct alx_error *err)
{
    Alluxd__Journal__Command command =
        journal_command(master->clock, ALLUXD__JOURNAL__COMMAND__CHANGE_CLAIM_FILE);
    Alluxd__Journal__ClaimFile claim = ALLUXD__JOURNAL__CLAIM_FILE__INIT;

    claim.has_staging_id = claim.has_release = claim.release = 1;
    claim.staging_id = file->restore.file_id;
    command.claim_file = &claim;
    return journal_change(master->journal, &command, NULL, err);
}

/* Restore the UFS version. The caller holds the path lock. NOT_FOUND: the UFS has no file there. */
static enum alx_code restore_locked(struct master *master, struct suspect *file,
                                    struct alx_error *err)
{
    Alluxd__Journal__Command command =
        journal_command(master->clock, ALLUXD__JOURNAL__COMMAND__CHANGE_CREATE_INODES);
    struct ufs_status status;
    struct ufs_mount *mount = NULL;
    struct ufs *ufs;
    enum alx_code code = ufs_mounts_get(master->mounts, file->mount_id, &mount, err);

    if (code == ALX_OK) {
        code = ufs_mount_open(mount, false, &ufs, err);
    }
    if (code == ALX_OK) {
        code = ufs_stat(ufs, file->path + file->mount_path_bytes, &status, err);
    }
    if (code == ALX_OK && status.type != UFS_FILE) {
        code = ALX_NOT_FOUND;
    }
    if (code == ALX_OK) {
        restore_fill_command(&file->restore, master->ns, mount->uri, &status, &command);
        code = journal_change(master->journal, &command, NULL, err);
    }
    ufs_mount_unref(mount);
    return code;
}

static enum alx_code restore(struct master *master, struct suspect *file, struct arena *arena,
                             struct alx_error *err)
{
    char path[PATH_BUFFER_BYTES];
    struct ufs_change change = {.path = path, .kind = UFS_CHANGE_TREE};
    enum alx_code code = ALX_ABORTED;

    memcpy(path, file->path, strlen(file->path) + 1);
    if (ufs_guard_enter(master->guard, &change)) {
        if (read_file(master->ns, file->restore.file_id, arena, file) &&
            strcmp(file->path, path) == 0) {
            code = restore_locked(master, file, err);
        }
        ufs_guard_end(master->guard, &change);
    }
    return code;
}

/* Clean up an abandoned file. Return true if an attempt was made, which restarts its timeout. */
static bool clean_up(struct master *master, struct suspect *file, uint64_t timeout_ms,
                     struct arena *arena)
{
    struct alx_error err;
    enum alx_code code;

    if (file->holds_claim && !workers_have_reported(master, timeout_ms)) {
        return false;
    }
    code =
        file->holds_claim ? release_claim(master, file, &err) : restore(master, file, arena, &err);
    if (code == ALX_OK) {
        LOG_WARN("event=write_abandoned path=%s reason=\"its mount is gone, and no worker has the "
                 "data\" action=%s",
                 log_text(file->path), file->holds_claim ? "release_claim" : "restore_ufs_version");
    } else if (code != ALX_ABORTED && code != ALX_NOT_FOUND) {
        LOG_WARN("event=abandoned_write_cleanup_failed path=%s error=\"%s\" action=retry",
                 log_text(file->path), log_text(err.message));
    }
    return code != ALX_ABORTED;
}

void abandoned_check(struct abandoned *abandoned, struct master *master, const _Atomic bool *stop)
{
    int64_t timeout_ms = conf_ms(master->conf, CONF_ALLUXD_MASTER_ABANDONED_WRITE_TIMEOUT);
    uint64_t lead_term = journal_lead_term(master->journal);
    struct set_walk walk = {.set = NAMESPACE_INCOMPLETE};
    struct arena *arena = timeout_ms > 0 && lead_term != 0 ? arena_new(ARENA_BYTES) : NULL;
    struct map suspects = {0};
    struct suspect file;

    if (lead_term != abandoned->lead_term) { /* FUSE mounts may have polled another leader */
        map_deinit(&abandoned->suspects);
        abandoned->lead_term = lead_term;
    }
    while (arena != NULL && !atomic_load(stop) && set_walk_next(&walk, master->ns)) {
        uint64_t now_ms = clock_mono_ms(master->clock);
        uintptr_t since_ms = (uintptr_t)map_get(&abandoned->suspects, walk.id);

        if (!read_file(master->ns, walk.id, arena, &file) || !seems_abandoned(master, &file)) {
            continue;
        }
        if (since_ms == 0 || (clock_elapsed(now_ms, since_ms) >= (uint64_t)timeout_ms &&
                              clean_up(master, &file, (uint64_t)timeout_ms, arena))) {
            since_ms = (uintptr_t)now_ms | 1; /* map values must not be NULL */
        }
        (void)!map_put(&suspects, walk.id, (void *)since_ms); /* on failure its timeout restarts */
    }
    arena_free(arena);
    map_deinit(&abandoned->suspects);
    abandoned->suspects = suspects;
}

void abandoned_deinit(struct abandoned *abandoned)
{
    map_deinit(&abandoned->suspects);
}
