#include "master/jobs/load_walk.h"

#include <stdio.h>
#include <string.h>

#define CHILDREN 64u /* read at a time; those after a subdirectory are read again */

void load_walk_init(struct load_walk *walk, const char *root, const char *cursor,
                    const struct caller *caller)
{
    const char *slash = strrchr(cursor, '/');

    *walk = (struct load_walk){.caller = caller};
    (void)snprintf(walk->root, sizeof(walk->root), "%s", root);
    (void)snprintf(walk->directory, sizeof(walk->directory), "%s", root);
    if (slash != NULL) {
        int bytes = slash == cursor ? 1 : (int)(slash - cursor); /* the root keeps its slash */

        (void)snprintf(walk->directory, sizeof(walk->directory), "%.*s", bytes, cursor);
        (void)snprintf(walk->after, sizeof(walk->after), "%s", slash + 1);
    }
}

void load_walk_cursor(const struct load_walk *walk, char out[LOAD_CURSOR_BYTES])
{
    bool top = strcmp(walk->directory, "/") == 0;

    (void)snprintf(out, LOAD_CURSOR_BYTES, "%s/%s", top ? "" : walk->directory, walk->after);
}

/* Move up to the parent, positioned after the finished directory. */
static void leave_directory(struct load_walk *walk)
{
    if (strcmp(walk->directory, walk->root) == 0 || !path_has_prefix(walk->directory, walk->root)) {
        walk->ended = true;
        return;
    }
    (void)snprintf(walk->after, sizeof(walk->after), "%s", path_name(walk->directory));
    path_parent(walk->directory, walk->directory);
    walk->listed = true; /* it was listed before the walk descended */
}

static void enter_directory(struct load_walk *walk, const char *path)
{
    (void)snprintf(walk->directory, sizeof(walk->directory), "%s", path);
    walk->after[0] = '\0';
    walk->listed = false;
}

/* Context for visiting the files of one directory. */
struct view {
    const struct namespace *ns;
    struct mount_view mount;
    const char *rest; /* the directory's path within the mount */
    load_walk_fn visit;
    void *context;
};

static bool visit_file(struct load_walk *walk, const struct view *view,
                       const struct inode_view *file, const char *path)
{
    char ufs_path[PATH_BUFFER_BYTES];

    if (!path_join(view->rest, file->name, ufs_path)) {
        return true; /* too long for a UFS path */
    }
    if (!view->visit(view->context, file, path, &view->mount, ufs_path)) {
        return false;
    }
    memcpy(walk->after, file->name, file->name_bytes + 1u);
    return true;
}

/* Visit the next CHILDREN entries. Return false to stop, with the reason in *out_end. */
static bool visit_children(struct load_walk *walk, const struct view *view, uint64_t directory_id,
                           enum load_walk_end *out_end)
{
    struct inode_view children[CHILDREN];
    char path[PATH_BUFFER_BYTES];
    size_t count = namespace_children(view->ns, directory_id, walk->after, children, CHILDREN);

    for (size_t i = 0; i < count; i++) {
        if (!path_join(walk->directory, children[i].name, path)) {
            memcpy(walk->after, children[i].name, children[i].name_bytes + 1u);
            continue;
        }
        if (children[i].directory) {
            enter_directory(walk, path);
            *out_end = LOAD_WALK_ENTERS;
            return false;
        }
        if (!visit_file(walk, view, &children[i], path)) {
            *out_end = LOAD_WALK_STOPPED;
            return false;
        }
    }
    if (count < CHILDREN) {
        leave_directory(walk);
    }
    return true;
}

enum load_walk_end load_walk_continue(struct load_walk *walk, const struct namespace *ns,
                                      load_walk_fn visit, void *context)
{
    struct view view = {.ns = ns, .visit = visit, .context = context};
    enum load_walk_end end = LOAD_WALK_ENDED;
    struct namespace_lookup found;

    while (!walk->ended) {
        if (!walk->listed) {
            return LOAD_WALK_ENTERS;
        }
        namespace_lookup(ns, walk->directory, NULL, NULL, &found);
        if (!found.found) {
            leave_directory(walk);
            continue;
        }
        (void)namespace_mount_of(ns, walk->directory, &view.mount, &view.rest);
        if (!found.inode.directory) {
            if (strcmp(walk->directory, walk->root) == 0) { /* the root is a file */
                walk->ended = visit(context, &found.inode, walk->root, &view.mount, view.rest);
                return walk->ended ? LOAD_WALK_ENDED : LOAD_WALK_STOPPED;
            }
            leave_directory(walk);
            continue;
        }
        if (!permission_has(walk->caller, &found.inode, PERMISSION_READ | PERMISSION_EXECUTE)) {
            if (!visit(context, &found.inode, walk->directory, &view.mount, view.rest)) {
                return LOAD_WALK_STOPPED;
            }
            leave_directory(walk);
            continue;
        }
        if (!visit_children(walk, &view, found.inode.id, &end)) {
            return end;
        }
    }
    return LOAD_WALK_ENDED;
}
