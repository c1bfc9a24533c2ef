/* Crash recovery for renames in a UFS. The UFS and the journal cannot change atomically, so the
 * journal records a move before the UFS changes and until both are done. The next leader finishes
 * half-done moves. Until then both paths are locked against syncs and changes.
 *
 * - With native rename (ufs_capabilities.renames), the UFS moves the file. One journal entry then
 *   moves the inode and clears the record. Recovery rolls forward.
 * - Without it, the UFS copies, the journal moves the inode, and the originals are deleted.
 *   Recovery rolls back unless the journal has moved the inode.
 * - If the UFS has only a file at the new path, and not the source, that file is hidden. It is
 *   deleted once the journal has moved the inode, and restored otherwise.
 *
 * Thread: any that may wait for the journal. */
#ifndef ALX_MASTER_FS_MOVES_H
#define ALX_MASTER_FS_MOVES_H

#include "master/parts.h"

struct fs_moves;
struct ufs;

struct fs_move {
    uint64_t id; /* of the inode */
    uint64_t parent_id, to_parent_id;
    const char *name, *to_name;
    uint64_t operation_high, operation_low; /* the call's id, so that a retry succeeds; 0: none */
    bool replaces;                          /* overwrites a UFS file, so it cannot be rolled back */
    bool may_replace, rewrites;             /* as Rename.replace and .rewrite (journal.proto) */
    /* Temporary name of the UFS file at the new path until the journal has decided. Set only if the
     * UFS does not have the source. */
    const char *hidden;
};

struct fs_moves *fs_moves_new(struct master *master); /* NULL: out of memory */
/* NULL is a no-op. */
void fs_moves_free(struct fs_moves *moves);

/* Record a move. Call it before changing the UFS. */
ALX_MUST_USE enum alx_code fs_moves_begin(struct fs_moves *moves, const struct fs_move *move,
                                          struct alx_error *err);
/* Clear the record once the UFS and the namespace agree. On failure the next leader does it. */
void fs_moves_end(struct fs_moves *moves, uint64_t id);
/* Abandon a move whose rest the UFS refuses for @why. The next access to either path syncs it. */
struct fs_move_paths {
    const char *from, *to;
};
void fs_moves_give_up(struct fs_moves *moves, uint64_t id, struct fs_move_paths paths,
                      const struct alx_error *why);
/* Leave the rest to fs_moves_finish(), after the UFS or the journal failed to reply. */
void fs_moves_later(struct fs_moves *moves, uint64_t id);

/* Rename @hidden back to @path in the UFS, unless another file is there by now. */
ALX_MUST_USE enum alx_code fs_moves_put_back(struct ufs *ufs, const char *hidden, const char *path,
                                             struct alx_error *err);

/* Queue all recorded moves. Call when this master becomes the leader. */
void fs_moves_lead(struct fs_moves *moves);
/* Try to finish the queued moves, in their mounts' pools. Call periodically on the leader. */
void fs_moves_finish(struct fs_moves *moves);
/* Wait for the attempts of fs_moves_finish(). Call it before closing the journal. */
void fs_moves_wait(struct fs_moves *moves);

#endif
