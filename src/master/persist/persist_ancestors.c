#include "master/persist/persist_ancestors.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/base/path.h"
#include "master/namespace/memory_read.h"
#include "master/session/delegations.h"
#include "master/ufs/fingerprint.h"

enum alx_code persist_directory(struct ufs *ufs, const char *ufs_uri, const char *ufs_path,
                                const struct ufs_attributes *attributes, char *out_fingerprint,
                                struct alx_error *err)
{
    struct ufs_status status;
    enum alx_code code = ufs_mkdir(ufs, ufs_path, attributes, err);

    if (code == ALX_OK) {
        code = ufs_stat(ufs, ufs_path, &status, err);
    }
    if (code == ALX_OK) {
        fingerprint_make(&status, ufs_type_of_uri(ufs_uri), out_fingerprint);
    }
    return code;
}

enum alx_code persist_link(struct ufs *ufs, const char *ufs_uri, const char *ufs_path,
                           const char *target, const struct ufs_attributes *attributes,
                           char *out_fingerprint, struct alx_error *err)
{
    struct ufs_status status;
    enum alx_code code;

    out_fingerprint[0] = '\0';
    if (!ufs_capabilities(ufs)->links) {
        return ALX_OK;
    }
    code = ufs_symlink(ufs, target, ufs_path, attributes, err);
    if (code == ALX_OK) {
        code = ufs_stat(ufs, ufs_path, &status, err);
    }
    if (code == ALX_OK) {
        fingerprint_make(&status, ufs_type_of_uri(ufs_uri), out_fingerprint);
    }
    return code;
}

/* The topmost directory above @path that is not persisted. */
struct unpersisted {
    uint64_t id;
    char path[PATH_BUFFER_BYTES];
    char ufs_path[PATH_BUFFER_BYTES];
    char ufs_uri[PATH_BUFFER_BYTES];
    char owner[256], group[256];
    uint32_t mode;
    bool found;
};

static bool note_unpersisted(void *context, const struct inode_view *directory)
{
    struct unpersisted *first = context;

    if (first->found || directory->persistence == INODE_PERSISTED) {
        return true;
    }
    first->found = true;
    first->id = directory->id;
    first->mode = directory->mode;
    (void)snprintf(first->owner, sizeof(first->owner), "%s", directory->owner);
    (void)snprintf(first->group, sizeof(first->group), "%s", directory->group);
    return true;
}

/* Considers the deepest existing directory if @path is missing, and @path too if @itself. */
static void find_unpersisted(struct master *master, const char *path, bool itself,
                             struct unpersisted *out)
{
    struct namespace_lookup found;
    struct mount_view mount;
    struct memory_read read = {0};
    const char *rest;

    do {
        out->found = false;
        memory_read_begin(&read, master->ns);
        namespace_lookup(master->ns, path, note_unpersisted, out, &found);
        if (!out->found && (itself || !found.found) && found.inode.directory) {
            (void)note_unpersisted(out, &found.inode);
        }
        if (out->found && (!namespace_path(master->ns, out->id, out->path) ||
                           !namespace_mount_of(master->ns, out->path, &mount, &rest))) {
            out->found = false;
        }
        if (out->found) {
            (void)snprintf(out->ufs_path, sizeof(out->ufs_path), "%s", rest);
            (void)snprintf(out->ufs_uri, sizeof(out->ufs_uri), "%s", mount.ufs_uri);
        }
    } while (memory_read_retry(&read));
}

static enum alx_code mark_persisted(struct master *master, struct unpersisted *directory,
                                    const char *fingerprint, struct alx_error *err)
{
    Alluxd__Journal__SetAttributes set = ALLUXD__JOURNAL__SET_ATTRIBUTES__INIT;

    set.n_ids = 1;
    set.ids = &directory->id;
    set.has_persistence = 1;
    set.persistence = ALLUXD__JOURNAL__PERSISTENCE__PERSISTED;
    set.expect_path = directory->path;
    set.fingerprint = (char *)fingerprint;
    return master_set_attributes(master, &set, err);
}

static enum alx_code persist_directories(struct master *master, struct ufs *ufs, const char *path,
                                         bool itself, struct alx_error *err)
{
    struct unpersisted *first = malloc(sizeof(*first));
    enum alx_code code = ALX_OK;

    if (first == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    /* Go top down, so that a crash leaves only what a later sync can load. */
    for (unsigned i = 0; code == ALX_OK && i <= path_depth(path); i++) {
        char fingerprint[FINGERPRINT_BYTES];

        find_unpersisted(master, path, itself, first);
        if (!first->found) {
            break;
        }
        struct ufs_attributes attributes = {.owner = first->owner,
                                            .group = first->group,
                                            .mode = (int32_t)first->mode,
                                            .mtime_ns = UFS_TIME_UNCHANGED};
        struct ufs_status status;
        struct alx_error ignored; /* then assume that it exists and has external entries */

        delegations_note_new(master->delegations, first->id,
                             ufs_stat(ufs, first->ufs_path, &status, &ignored) == ALX_NOT_FOUND);
        code =
            persist_directory(ufs, first->ufs_uri, first->ufs_path, &attributes, fingerprint, err);
        if (code == ALX_OK) {
            code = mark_persisted(master, first, fingerprint, err);
        }
        /* A namespace-only delete takes no path lock, so undo the mkdir. If that fails, a sync
         * loads the directory as an external change. */
        if (code == ALX_ABORTED || code == ALX_NOT_FOUND) {
            (void)!ufs_delete(ufs, first->ufs_path, UFS_DIRECTORY, err);
            alx_error_clear(err);
            code = ALX_OK;
        }
    }
    free(first);
    return code;
}

enum alx_code persist_ancestors(struct master *master, struct ufs *ufs, const char *path,
                                struct alx_error *err)
{
    return persist_directories(master, ufs, path, false, err);
}

enum alx_code persist_with_ancestors(struct master *master, struct ufs *ufs, const char *path,
                                     struct alx_error *err)
{
    return persist_directories(master, ufs, path, true, err);
}
