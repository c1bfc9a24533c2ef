/* CreateInodes has two forms. A chain (the missing ancestors, then the requested inode) is created
 * atomically. A load adds the children from a UFS listing and keeps existing inodes. */
#include <string.h>

#include "common/base/times.h"
#include "master/namespace/namespace_internal.h"

/* The outcome for one inode of the command. */
struct place {
    uint64_t id; /* existing or new inode; 0: skipped */
    bool exists;
};

static bool valid_name(const char *name)
{
    size_t bytes = name == NULL ? 0 : strlen(name);

    return bytes > 0 && bytes <= LIMIT_NAME_BYTES && strchr(name, '/') == NULL &&
           strcmp(name, ".") != 0 && strcmp(name, "..") != 0;
}

static bool valid_user(const char *name)
{
    return name == NULL || strlen(name) <= INODE_USER_BYTES_MAX;
}

static enum alx_code check_inode(struct change *change, const Alluxd__Journal__NewInode *wire,
                                 uint64_t last_container)
{
    struct namespace *ns = change->ns;
    struct inode_view other;

    if (wire->container <= last_container || wire->container > ID_CONTAINER_MAX ||
        metastore_find(ns->store, wire->container, &other)) {
        return alx_fail(change->err, ALX_INVALID_ARGUMENT,
                        "CreateInodes: container %llu is in use, or out of order",
                        (unsigned long long)wire->container);
    }
    if (!valid_user(wire->owner) || !valid_user(wire->group) || wire->mode > 07777 ||
        (unsigned)wire->persistence > INODE_LOST) {
        return alx_fail(change->err, ALX_INVALID_ARGUMENT,
                        "CreateInodes: owner, group, mode or state of an inode out of range");
    }
    if (!wire->directory && (wire->block_bytes == 0 || wire->block_bytes > LIMIT_BLOCK_BYTES ||
                             wire->length_bytes >= LIMIT_FILE_BYTES ||
                             wire->length_bytes / wire->block_bytes >= LIMIT_BLOCKS_PER_FILE - 1)) {
        return alx_fail(change->err, ALX_INVALID_ARGUMENT,
                        "CreateInodes: block size %llu or length %llu out of range",
                        (unsigned long long)wire->block_bytes,
                        (unsigned long long)wire->length_bytes);
    }
    if (wire->opt_attrs != NULL && wire->opt_attrs->link != NULL &&
        (wire->directory || !wire->completed || wire->length_bytes != 0)) {
        return alx_fail(change->err, ALX_INVALID_ARGUMENT,
                        "CreateInodes: a link is a completed file without blocks");
    }
    return ALX_OK;
}

static enum alx_code view_of_wire(struct change *change, const Alluxd__Journal__NewInode *wire,
                                  uint64_t parent_id, struct inode_view *out)
{
    enum alx_code code = ALX_OK;

    *out = (struct inode_view){
        .id = wire->directory ? id_directory(wire->container) : id_file(wire->container),
        .parent_id = parent_id,
        .name = wire->name == NULL ? "" : wire->name,
        .owner = wire->owner == NULL ? "" : wire->owner,
        .group = wire->group == NULL ? "" : wire->group,
        .block_bytes = wire->directory ? 0 : wire->block_bytes,
        .creation_ms = wire->has_creation_ms ? wire->creation_ms : change->wall_ms,
        .modification_ns =
            times_from_ms(wire->has_modification_ms ? wire->modification_ms : change->wall_ms,
                          wire->modification_rest_ns),
        .access_ns = times_from_ms(wire->has_access_ms ? wire->access_ms : change->wall_ms,
                                   wire->access_rest_ns),
        .mode = wire->mode,
        .persistence = (uint8_t)wire->persistence,
        .directory = wire->directory != 0,
        .completed = wire->directory || wire->completed,
        .pinned = wire->pinned != 0,
        .children_loaded = wire->directory && wire->children_loaded,
    };
    out->change_ns = wire->has_change_ms ? times_from_ms(wire->change_ms, 0) : out->modification_ns;
    out->name_bytes = (uint8_t)strlen(out->name);
    if (!out->directory && out->completed) {
        out->length_bytes = wire->length_bytes;
        out->block_count =
            (uint32_t)((out->length_bytes + out->block_bytes - 1) / out->block_bytes);
    }
    if (wire->fingerprint != NULL) {
        code = namespace_split_fingerprint(change, wire->fingerprint, out);
    }
    if (code == ALX_OK && wire->opt_attrs != NULL) {
        code = namespace_pack_opt_attrs(change, wire->opt_attrs, out);
    }
    return code;
}

/* Get the parent of the command's first inode. */
static enum alx_code find_parent(struct change *change, uint64_t id, struct inode_view *out)
{
    if (!namespace_get(change->ns, id, out)) {
        return alx_fail(change->err, ALX_ABORTED, "the parent directory was removed meanwhile");
    }
    if (!out->directory) {
        return alx_fail_posix(change->err, ALX_NOT_FOUND, ENOTDIR, "%s is not a directory",
                              namespace_path_for_message(change->ns, id));
    }
    return ALX_OK;
}

/* Fail because the last inode of a chain already exists. */
static enum alx_code refuse_existing(struct change *change, const struct inode_view *existing,
                                     const Alluxd__Journal__NewInode *wire, bool overwrite)
{
    const char *path = namespace_path_for_message(change->ns, existing->id);

    if (wire->directory) {
        return alx_fail(change->err, ALX_ALREADY_EXISTS,
                        "Not allowed to create directory because path already exists: %s", path);
    }
    if (existing->directory && overwrite) {
        return alx_fail_posix(change->err, ALX_ALREADY_EXISTS, EISDIR,
                              "%s already exists. Directories cannot be overwritten with create",
                              path);
    }
    return alx_fail(change->err, ALX_ALREADY_EXISTS,
                    "%s already exists. If you want to overwrite the file, you need to specify "
                    "the overwrite option.",
                    path);
}

/* Find which directories of the chain exist. They form a prefix; the rest are new. */
static enum alx_code place_chain(struct change *change, const Alluxd__Journal__CreateInodes *create,
                                 struct place *places, struct inode_view *out_replaced)
{
    struct namespace *ns = change->ns;
    struct inode_view parent;
    bool fresh = false; /* the parent is new, so nothing can exist below it */
    enum alx_code code = find_parent(change, create->parent_id, &parent);

    for (size_t i = 0; code == ALX_OK && i < create->n_inodes; i++) {
        const Alluxd__Journal__NewInode *wire = create->inodes[i];
        bool last = i + 1 == create->n_inodes;
        struct inode_view existing;

        if (!valid_name(wire->name) || (!last && !wire->directory) ||
            (i > 0 && (!wire->has_parent_index || wire->parent_index != i - 1))) {
            return alx_fail(change->err, ALX_INVALID_ARGUMENT,
                            "CreateInodes: not a chain of directories and one inode");
        }
        places[i].id = wire->directory ? id_directory(wire->container) : id_file(wire->container);
        places[i].exists = false;
        if (fresh ||
            !metastore_child(ns->store, parent.id, wire->name, strlen(wire->name), &existing)) {
            fresh = true;
            continue;
        }
        if (wire->allow_exists && existing.directory && wire->directory) {
            places[i] = (struct place){.id = existing.id, .exists = true};
            parent = existing;
        } else if (!last) {
            return alx_fail_posix(change->err, ALX_NOT_FOUND, ENOTDIR, "%s is not a directory",
                                  namespace_path_for_message(ns, existing.id));
        } else if (create->overwrite && !existing.directory && !wire->directory) {
            *out_replaced = existing;
        } else {
            return refuse_existing(change, &existing, wire, create->overwrite != 0);
        }
    }
    return code;
}

static enum alx_code check_inodes(struct change *change,
                                  const Alluxd__Journal__CreateInodes *create)
{
    uint64_t container = 0;

    if (create->n_inodes == 0 || create->n_inodes > LIMIT_COMMAND_INODES) {
        return alx_fail(change->err, ALX_INVALID_ARGUMENT, "CreateInodes: %zu inodes",
                        create->n_inodes);
    }
    for (size_t i = 0; i < create->n_inodes; i++) {
        enum alx_code code = check_inode(change, create->inodes[i], container);

        if (code != ALX_OK) {
            return code;
        }
        container = create->inodes[i]->container;
    }
    return ALX_OK;
}

/* See OptionalAttrs.alone. */
static enum alx_code note_alone(struct change *change, struct inode_view *inode)
{
    Alluxd__Journal__OptionalAttrs opt_attrs;
    enum alx_code code = namespace_copy_opt_attrs(change, inode, &opt_attrs);

    opt_attrs.has_alone = opt_attrs.alone = 1;
    return code == ALX_OK ? namespace_pack_opt_attrs(change, &opt_attrs, inode) : code;
}

/* ABORTED: the file to be replaced is not in the state that the leader saw. */
static enum alx_code check_replaced(struct change *change,
                                    const Alluxd__Journal__CreateInodes *create,
                                    const struct inode_view *replaced)
{
    Alluxd__Journal__OptionalAttrs opt_attrs;
    enum alx_code code = namespace_copy_opt_attrs(change, replaced, &opt_attrs);

    if (code != ALX_OK) {
        return code;
    }
    if ((create->if_existing_incomplete && replaced->completed) ||
        (create->if_existing_unsynced && opt_attrs.synced)) {
        return alx_fail(change->err, ALX_ABORTED, "the file was completed or synced meanwhile");
    }
    return namespace_check_persistence(change, create->has_if_existing_persistence,
                                       create->if_existing_persistence, replaced);
}

static enum alx_code create_chain(struct change *change,
                                  const Alluxd__Journal__CreateInodes *create, bool mount_point)
{
    struct namespace *ns = change->ns;
    struct inode_view replaced = {0};
    struct place *places;
    struct inode_view *views;
    size_t last = create->n_inodes - 1;
    uint64_t parent_id = create->parent_id;
    enum alx_code code = check_inodes(change, create);

    if (code != ALX_OK) {
        return code;
    }
    if (create->n_inodes > LIMIT_PATH_DEPTH) {
        return alx_fail(change->err, ALX_INVALID_ARGUMENT, "CreateInodes: a path of %zu names",
                        create->n_inodes);
    }
    places = arena_alloc(ns->scratch, create->n_inodes * sizeof(*places));
    views = arena_alloc(ns->scratch, create->n_inodes * sizeof(*views));
    if (places == NULL || views == NULL) {
        return alx_fail(change->err, ALX_RESOURCE_EXHAUSTED, "CreateInodes: too large");
    }
    code = place_chain(change, create, places, &replaced);
    if (code == ALX_OK && create->has_if_existing_id && replaced.id != create->if_existing_id) {
        code = alx_fail(change->err, ALX_ABORTED, "another file was put in its place meanwhile");
    }
    if (code == ALX_OK && replaced.id != 0) {
        code = check_replaced(change, create, &replaced);
    }
    for (size_t i = 0; code == ALX_OK && i < create->n_inodes; i++) {
        if (!places[i].exists) {
            code = view_of_wire(change, create->inodes[i], parent_id, &views[i]);
            views[i].written = true;
        }
        parent_id = places[i].id;
    }
    if (code == ALX_OK && create->rewrite && replaced.id != 0) {
        code = namespace_take_over(change, &replaced, NULL, &views[last]);
    }
    if (code == ALX_OK && replaced.id != 0) {
        code = namespace_keep_ufs_version(change, &replaced, &views[last]);
    }
    if (code == ALX_OK && create->overwrite && !places[last].exists && !views[last].completed) {
        code = note_alone(change, &views[last]);
    }
    if (code != ALX_OK) {
        return code;
    }
    if (mount_point) {
        if (places[last].exists || !create->inodes[last]->directory) {
            return alx_fail(change->err, ALX_ALREADY_EXISTS,
                            "Mount point %s already exists: choose a path that does not",
                            namespace_path_for_message(ns, places[last].id));
        }
        views[last].mount_point = true;
    }
    if (replaced.id != 0) {
        change->result->replaced_id = replaced.id;
        namespace_remove(ns, &replaced);
    }
    for (size_t i = 0; i < create->n_inodes; i++) {
        if (!places[i].exists) {
            if (change->result->count == 0) {
                namespace_touch(ns, views[i].parent_id, change->wall_ms);
            }
            namespace_put(ns, NULL, &views[i]);
            change->result->count++;
        }
    }
    change->result->id = places[last].id;
    return ALX_OK;
}

/* Add one inode of a load, or skip it if it does not fit the tree. Call check_load() first. */
static enum alx_code load_inode(struct change *change, const Alluxd__Journal__CreateInodes *create,
                                size_t index, struct place *places)
{
    struct namespace *ns = change->ns;
    const Alluxd__Journal__NewInode *wire = create->inodes[index];
    uint64_t parent_id = create->parent_id;
    struct inode_view view;
    enum alx_code code;

    places[index] = (struct place){0};
    if (wire->has_parent_index) {
        parent_id = places[wire->parent_index].id;
        if (parent_id == 0 || id_is_file(parent_id)) {
            return ALX_OK;
        }
    }
    if (!valid_name(wire->name)) {
        return ALX_OK; /* a UFS may have names that are invalid in a path */
    }
    if (metastore_child(ns->store, parent_id, wire->name, strlen(wire->name), &view)) {
        places[index] = (struct place){.id = view.id, .exists = true};
        return ALX_OK;
    }
    code = view_of_wire(change, wire, parent_id, &view);
    if (code != ALX_OK) {
        return code;
    }
    namespace_put(ns, NULL, &view);
    change->result->count++;
    places[index] = (struct place){.id = view.id};
    return ALX_OK;
}

/* Check everything that could fail, before the first inode is put. */
static enum alx_code check_load(struct change *change, const Alluxd__Journal__CreateInodes *create)
{
    char path[PATH_BUFFER_BYTES];
    struct inode_view parent;
    enum alx_code code = find_parent(change, create->parent_id, &parent);

    if (code != ALX_OK) {
        return code;
    }
    if (create->parent_path != NULL && (!namespace_path(change->ns, create->parent_id, path) ||
                                        strcmp(path, create->parent_path) != 0)) {
        return alx_fail(change->err, ALX_ABORTED, "%s was moved while it was loaded",
                        create->parent_path);
    }
    for (size_t i = 0; i < create->n_inodes; i++) {
        const Alluxd__Journal__NewInode *wire = create->inodes[i];
        struct inode_view view;

        if (wire->has_parent_index && wire->parent_index >= i) {
            return alx_fail(change->err, ALX_INVALID_ARGUMENT,
                            "CreateInodes: parent_index %u of inode %zu", wire->parent_index, i);
        }
        code =
            valid_name(wire->name) ? view_of_wire(change, wire, create->parent_id, &view) : ALX_OK;
        if (code != ALX_OK) {
            return code;
        }
    }
    return ALX_OK;
}

static enum alx_code create_load(struct change *change, const Alluxd__Journal__CreateInodes *create)
{
    struct namespace *ns = change->ns;
    struct place *places;
    enum alx_code code = ALX_OK;

    if (create->n_inodes > 0) { /* zero when loading an empty directory */
        code = check_inodes(change, create);
    }
    if (code == ALX_OK) {
        code = check_load(change, create);
    }
    if (code != ALX_OK) {
        return code;
    }
    places = arena_alloc(ns->scratch, (create->n_inodes + 1) * sizeof(*places));
    if (places == NULL) {
        return alx_fail(change->err, ALX_RESOURCE_EXHAUSTED, "CreateInodes: too large");
    }
    for (size_t i = 0; code == ALX_OK && i < create->n_inodes; i++) {
        code = load_inode(change, create, i, places);
    }
    if (create->children_loaded) {
        struct inode_view before;
        struct inode_view after;

        if (metastore_get(ns->store, create->parent_id, &before) && !before.children_loaded) {
            after = before;
            after.children_loaded = true;
            namespace_put(ns, &before, &after);
        }
    }
    change->result->id =
        create->n_inodes == 0 ? create->parent_id : places[create->n_inodes - 1].id;
    return code;
}

enum alx_code apply_create(struct change *change, const Alluxd__Journal__CreateInodes *create)
{
    if (namespace_is_empty(change->ns)) {
        return alx_fail(change->err, ALX_FAILED_PRECONDITION,
                        "CreateInodes: there is no root directory yet");
    }
    return create->load ? create_load(change, create) : create_chain(change, create, false);
}

static enum alx_code create_root(struct change *change, const Alluxd__Journal__CreateInodes *create)
{
    const Alluxd__Journal__NewInode *wire;
    struct inode_view view;
    enum alx_code code = check_inodes(change, create);

    if (code != ALX_OK) {
        return code;
    }
    wire = create->inodes[0];
    if (create->n_inodes != 1 || wire->container != INODE_ROOT_CONTAINER || !wire->directory ||
        create->parent_id != 0 || (wire->name != NULL && wire->name[0] != '\0')) {
        return alx_fail(change->err, ALX_INVALID_ARGUMENT,
                        "Mount: the first one makes the root directory");
    }
    code = view_of_wire(change, wire, 0, &view);
    if (code != ALX_OK) {
        return code;
    }
    view.mount_point = true;
    namespace_put(change->ns, NULL, &view);
    change->result->id = view.id;
    change->result->count = 1;
    return ALX_OK;
}

enum alx_code apply_create_mount_point(struct change *change,
                                       const Alluxd__Journal__CreateInodes *create)
{
    return namespace_is_empty(change->ns) ? create_root(change, create)
                                          : create_chain(change, create, true);
}
