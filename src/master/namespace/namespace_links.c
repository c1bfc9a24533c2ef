/* Symlink resolution for clients without symlink support. On a FUSE mount the kernel does it.
 *
 * Components move one by one from the unresolved rest to the resolved path. A link's target
 * replaces its name in the rest, so ".." always applies after the preceding links are resolved. */
#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "master/namespace/namespace_internal.h"

#define LINKS_MAX 40u /* per resolution, as in Linux */

struct walk {
    const struct namespace *ns;
    struct namespace_route *route;
    struct alx_error *err;
    size_t bytes;         /* of route->path */
    struct inode_view at; /* deepest existing inode of the path */
    unsigned missing;     /* components after it */
    char rest[PATH_BUFFER_BYTES];
};

static void start_at_root(struct walk *walk)
{
    namespace_get_known(walk->ns, INODE_ROOT_ID, &walk->at);
    walk->missing = 0;
    walk->bytes = 0;
}

/* Move to the parent. Returns false at the root. */
static bool go_up(struct walk *walk)
{
    if (walk->bytes == 0) {
        return false;
    }
    while (walk->route->path[--walk->bytes] != '/') {
    }
    if (walk->missing > 0) {
        walk->missing--;
    } else {
        namespace_get_known(walk->ns, walk->at.parent_id, &walk->at);
    }
    return true;
}

/* Return the directory of a local UFS, or NULL for other kinds. */
static const char *local_root(const char *ufs_uri)
{
    const char *root = ufs_uri + (strncmp(ufs_uri, "file:", 5) == 0 ? 5 : 0);

    while (root[0] == '/' && root[1] == '/') {
        root++;
    }
    return root[0] == '/' ? root : NULL;
}

/* Find the local UFS mount that contains the absolute path @text. Returns the path within
 * *@out_mount, or NULL if there is none. */
static const char *find_mounted(const struct namespace *ns, const char *text,
                                struct mount_view *out_mount)
{
    for (size_t i = 0; namespace_mount_at(ns, i, out_mount); i++) {
        const char *root = local_root(out_mount->ufs_uri);
        size_t bytes = root == NULL ? 0 : strlen(root);

        bytes -= bytes > 0 && root[bytes - 1] == '/';
        if (root != NULL && strncmp(text, root, bytes) == 0 &&
            (text[bytes] == '/' || text[bytes] == '\0')) {
            return text + bytes;
        }
    }
    return NULL;
}

/* Continue the walk with the link's target @text, then @left. */
static enum alx_code follow_link(struct walk *walk, const struct inode_view *link, const char *text,
                                 const char *left)
{
    struct mount_view mount = {.path = ""};
    char rest[PATH_BUFFER_BYTES];
    const char *within = text;
    int bytes;

    if (++walk->route->links > LINKS_MAX) {
        return alx_fail_posix(walk->err, ALX_INVALID_ARGUMENT, ELOOP,
                              "more than %u symbolic links in the path, the last is %s", LINKS_MAX,
                              link->name);
    }
    if (text[0] == '/') {
        within = find_mounted(walk->ns, text, &mount);
        start_at_root(walk);
    }
    if (within == NULL) {
        return alx_fail(walk->err, ALX_NOT_FOUND,
                        "the symbolic link %s leads to %.300s, outside the namespace", link->name,
                        text);
    }
    bytes = snprintf(rest, sizeof(rest), "%s/%s/%s", mount.path, within, left);
    if (bytes < 0 || (size_t)bytes >= sizeof(rest)) {
        return alx_fail_posix(walk->err, ALX_INVALID_ARGUMENT, ENAMETOOLONG,
                              "the symbolic link %s leads to a path of more than %u bytes",
                              link->name, LIMIT_PATH_BYTES);
    }
    memcpy(walk->rest, rest, (size_t)bytes + 1);
    return ALX_OK;
}

static enum alx_code read_and_follow_link(struct walk *walk, const struct inode_view *link,
                                          const char *left)
{
    Alluxd__Journal__OptionalAttrs *opt_attrs =
        alluxd__journal__optional_attrs__unpack(NULL, link->opt_attrs_bytes, link->opt_attrs);
    enum alx_code code;

    if (opt_attrs == NULL || opt_attrs->link == NULL) {
        code = alx_fail(walk->err, ALX_RESOURCE_EXHAUSTED, "out of memory for a symbolic link");
    } else {
        code = follow_link(walk, link, opt_attrs->link, left);
    }
    alluxd__journal__optional_attrs__free_unpacked(opt_attrs, NULL);
    return code;
}

/* Descend one component. *@cursor points just after it in walk->rest. */
static enum alx_code go_down(struct walk *walk, const char *name, size_t name_bytes, bool last,
                             const char **cursor)
{
    bool ends = (*cursor)[strspn(*cursor, "/")] == '\0';
    struct inode_view child;

    if (walk->missing == 0 && walk->at.directory &&
        metastore_child(walk->ns->store, walk->at.id, name, name_bytes, &child)) {
        if (child.link && (last || !ends)) {
            enum alx_code code = read_and_follow_link(walk, &child, *cursor);

            *cursor = walk->rest;
            return code;
        }
        walk->at = child;
    } else {
        walk->missing++;
    }
    if (walk->bytes + 1 + name_bytes > LIMIT_PATH_BYTES) {
        return alx_fail_posix(walk->err, ALX_INVALID_ARGUMENT, ENAMETOOLONG,
                              "symbolic links lead to a path of more than %u bytes",
                              LIMIT_PATH_BYTES);
    }
    walk->route->path[walk->bytes++] = '/';
    memcpy(walk->route->path + walk->bytes, name, name_bytes);
    walk->bytes += name_bytes;
    return ALX_OK;
}

enum alx_code namespace_follow(const struct namespace *ns, const char *path, bool last,
                               namespace_visit_fn visit, void *context,
                               struct namespace_route *route, struct alx_error *err)
{
    struct walk walk = {.ns = ns, .route = route, .err = err};
    const char *cursor = walk.rest, *name;
    enum alx_code code = ALX_OK;
    size_t name_bytes;

    (void)snprintf(walk.rest, sizeof(walk.rest), "%s", path);
    start_at_root(&walk);
    while (code == ALX_OK && (name = path_next(&cursor, &name_bytes)) != NULL) {
        if (name_bytes == 1 && name[0] == '.') {
            continue;
        }
        if (name_bytes == 2 && memcmp(name, "..", 2) == 0) {
            if (!go_up(&walk)) {
                code = alx_fail(err, ALX_NOT_FOUND,
                                "a symbolic link leads above the root of the namespace");
            }
            continue;
        }
        if (walk.missing == 0 && walk.at.directory && visit != NULL && !visit(context, &walk.at)) {
            return alx_fail(err, ALX_PERMISSION_DENIED,
                            "no search permission on a directory in the path");
        }
        code = go_down(&walk, name, name_bytes, last, &cursor);
    }
    if (walk.bytes == 0) {
        route->path[walk.bytes++] = '/';
    }
    route->path[walk.bytes] = '\0';
    route->found = code == ALX_OK && walk.missing == 0;
    route->inode = walk.at;
    return code;
}
