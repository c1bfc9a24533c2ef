/* A position in a pre-order walk of a tree, with names in byte order. It holds paths, so it stays
 * valid when the tree changes. */
#ifndef ALX_MASTER_LOAD_WALK_H
#define ALX_MASTER_LOAD_WALK_H

#include "common/base/path.h"
#include "master/access/permission.h"
#include "master/namespace/namespace.h"

#define LOAD_CURSOR_BYTES (PATH_BUFFER_BYTES + LIMIT_NAME_BYTES + 1u)

struct load_walk {
    const struct caller *caller;
    char root[PATH_BUFFER_BYTES];
    char directory[PATH_BUFFER_BYTES]; /* at or below the root */
    char after[LIMIT_NAME_BYTES + 1];  /* the walk continues after this name */
    bool listed;                       /* the directory's listing is in the namespace */
    bool ended;
    /* For a file loaded in pieces: its ID, and the offset of the next piece. */
    uint64_t part_of, part_offset;
};

/* Initialize a walk at @cursor: "" for the start, or a result of load_walk_cursor(). The walk
 * enters only directories that @caller (borrowed) may list. */
void load_walk_init(struct load_walk *walk, const char *root, const char *cursor,
                    const struct caller *caller);
void load_walk_cursor(const struct load_walk *walk, char out[LOAD_CURSOR_BYTES]);

/* Called under the namespace lock for each file, readable or not, and for each directory that
 * cannot be entered. Return false to stop before it. */
typedef bool (*load_walk_fn)(void *context, const struct inode_view *file, const char *path,
                             const struct mount_view *mount, const char *ufs_path);

enum load_walk_end {
    LOAD_WALK_STOPPED, /* @visit returned false */
    LOAD_WALK_ENTERS,  /* list walk->directory, set @listed and continue */
    LOAD_WALK_ENDED,
};
/* Continue the walk. The caller holds the namespace lock. */
enum load_walk_end load_walk_continue(struct load_walk *walk, const struct namespace *ns,
                                      load_walk_fn visit, void *context);

#endif
