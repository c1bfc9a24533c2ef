/* Renames of what a store has. The store and the journal can only do their parts one after the other. So the
 * journal knows of a move from before the store's part until both are done, and whoever leads next ends what was
 * half done. Until then nobody else compares or changes the two paths.
 *
 * Where the store renames (ufs_abilities.renames): the store moves the file, then the journal moves the inode, and
 * forgets the move by the same change. What only the store has done, the journal does later.
 *
 * Where the store can only copy: it copies, then the journal moves the inode, then the originals go. What the
 * journal has not done is taken back.
 *
 * Where the store has nothing of what is moved, but a file at the new path, that is hidden, and deleted once the
 * journal has moved the inode. Otherwise it gets its name again.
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
    uint64_t operation_high,
        operation_low; /* of the call: repeated, it hears that it was done; 0: none */
    bool
        replaces; /* a file at the new path in the store: what lies there afterwards cannot be taken back */
    bool may_replace, rewrites; /* as Rename.replace and .rewrite (journal.proto) */
    /* The store has nothing of the inode. What the store has at the new path lies beside it under this name, until the
     * journal has decided. NULL: it has the inode. */
    const char *hidden;
};

struct fs_moves *fs_moves_new(struct master *master); /* NULL: out of memory */
/* NULL is a no-op. */
void fs_moves_free(struct fs_moves *moves);

/* Before the store is changed. */
ALX_MUST_USE enum alx_code fs_moves_begin(struct fs_moves *moves, const struct fs_move *move,
                                          struct alx_error *err);
/* Nothing is left to do: the store has it at one path, where the namespace has it. If the journal does not take
 * that, the next leader looks at it. */
void fs_moves_end(struct fs_moves *moves, uint64_t id);
/* The store refuses what is left, for @why. The next access to either path takes over what the store has there. */
struct fs_move_paths {
    const char *from, *to;
};
void fs_moves_give_up(struct fs_moves *moves, uint64_t id, struct fs_move_paths paths,
                      const struct alx_error *why);
/* The store or the journal did not answer: fs_moves_finish() is to do what is left. */
void fs_moves_later(struct fs_moves *moves, uint64_t id);

/* What was at @path in the store gets its name again. If another one is there by now, that stays. */
ALX_MUST_USE enum alx_code fs_moves_put_back(struct ufs *ufs, const char *hidden, const char *path,
                                             struct alx_error *err);

/* This master begins to lead: the same for all that its predecessors have left. */
void fs_moves_lead(struct fs_moves *moves);
/* Finish them, as far as their stores answer, in the pools of their mounts. Call it now and then, while this master
 * leads. */
void fs_moves_finish(struct fs_moves *moves);
/* For what was begun so. Before the journal closes. */
void fs_moves_wait(struct fs_moves *moves);

#endif
