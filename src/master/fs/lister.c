/* The walk is a stack of frames, each a directory and the last name returned from it. lister_fill()
 * reads a page of the top frame under the lock and packs each child. A recursive listing pushes a
 * subdirectory right after returning it, and later resumes after its name. A listing therefore
 * never goes backwards, whatever changes. */
#include "master/fs/lister.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/array.h"
#include "common/base/path.h"
#include "master/fs/file_info.h"
#include "master/fs/fs_call.h"
#include "master/namespace/memory_read.h"

#define PAGE 128u                 /* inodes read per lock hold */
#define SCRATCH_BYTES (64u << 20) /* for the optional attributes of one page */

/* A directory and the position in it. */
struct frame {
    uint64_t id;
    char *path; /* owned */
    char after[LIMIT_NAME_BYTES + 1];
    size_t page; /* children to read next; small after a run of subdirectories */
};

struct lister {
    struct master *master;
    const struct caller *caller;
    struct arena *scratch;
    char *root;        /* the listed path */
    char *shown_root;  /* the path reported instead; NULL: the same */
    size_t root_bytes; /* length of the prefix "root/" */
    char *prefix;
    struct frame *frames;
    size_t depth, capacity;
    uint64_t skip, child_count, client;
    int64_t begun_ms;
    bool torn;               /* is_torn() */
    struct memory_read read; /* reused for each page */
    const char *limit;       /* lister_limit() */
    bool held;
    bool recursive, leave_out_mount, show_links, file;
    struct inode_view views[PAGE];
};

static bool push_frame(struct lister *lister, uint64_t id, const char *path, const char *after,
                       size_t after_bytes)
{
    if (!ARRAY_RESERVE(lister->frames, lister->capacity, lister->depth + 1)) {
        return false;
    }
    struct frame *frame = &lister->frames[lister->depth];
    frame->id = id;
    frame->path = strdup(path);
    if (frame->path == NULL || after_bytes > LIMIT_NAME_BYTES) {
        free(frame->path);
        return false;
    }
    memcpy(frame->after, after, after_bytes);
    frame->after[after_bytes] = '\0';
    frame->page = PAGE;
    lister->depth++;
    return true;
}

static void pop_frame(struct lister *lister)
{
    free(lister->frames[--lister->depth].path);
}

/* Push the frames to resume after "a/b/c": the root after a, a after b, a/b after c, and c from its
 * start if it is a directory to descend into. Under the lock. */
static bool push_start(struct lister *lister, uint64_t root_id, const char *start_after)
{
    char path[PATH_BUFFER_BYTES], child_path[PATH_BUFFER_BYTES];
    uint64_t id = root_id;

    (void)snprintf(path, sizeof(path), "%s", lister->root);
    for (const char *name = start_after;;) {
        size_t bytes = strcspn(name, "/");
        struct inode_view child;
        char text[LIMIT_NAME_BYTES + 1];

        if (!push_frame(lister, id, path, name, bytes)) {
            return false;
        }
        memcpy(text, name, bytes);
        text[bytes] = '\0';
        if (bytes == 0 || !lister->recursive ||
            !namespace_child(lister->master->ns, id, name, bytes, &child) || !child.directory ||
            !permission_has(lister->caller, &child, PERMISSION_READ | PERMISSION_EXECUTE) ||
            !path_join(path, text, child_path)) {
            return true;
        }
        id = child.id;
        memcpy(path, child_path, sizeof(path));
        if (name[bytes] == '\0') {
            return push_frame(lister, id, path, "", 0);
        }
        name += bytes + 1;
    }
}

static enum alx_code start_listing(struct lister *lister, const struct lister_options *options,
                                   struct alx_error *err)
{
    struct namespace *ns = lister->master->ns;
    struct namespace_lookup found;
    enum alx_code code;

    code = permission_lookup(lister->caller, ns, options->path, &found, err);
    if (code != ALX_OK) {
        return code;
    }
    if (options->id != 0 && (!found.found || found.inode.id != options->id)) {
        return alx_fail(err, ALX_ABORTED, "%.400s was moved meanwhile", options->path);
    }
    if (!found.found) {
        return alx_fail_posix(err, ALX_NOT_FOUND, found.through_file ? ENOTDIR : ENOENT,
                              "Path \"%.400s\" does not exist.", options->path);
    }
    lister->file = !found.inode.directory;
    lister->child_count = lister->file ? 1 : found.inode.length_bytes;
    if (lister->file) {
        return ALX_OK;
    }
    code = permission_check(lister->caller, &found.inode, PERMISSION_READ, options->path, err);
    if (code == ALX_OK && !push_start(lister, found.inode.id,
                                      options->start_after == NULL ? "" : options->start_after)) {
        code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory for a listing");
    }
    return code;
}

enum alx_code lister_new(struct master *master, const struct caller *caller,
                         const struct lister_options *options, struct lister **out_lister,
                         struct alx_error *err)
{
    struct lister *lister = calloc(1, sizeof(*lister));
    bool same = strcmp(options->path, options->shown_path) == 0;
    enum alx_code code;

    if (lister != NULL) {
        lister->scratch = arena_new(SCRATCH_BYTES);
        lister->root = strdup(options->path);
        lister->shown_root = same ? NULL : strdup(options->shown_path);
        lister->prefix = options->prefix == NULL ? NULL : strdup(options->prefix);
    }
    if (lister == NULL || lister->scratch == NULL || lister->root == NULL ||
        (!same && lister->shown_root == NULL) ||
        (options->prefix != NULL && lister->prefix == NULL)) {
        lister_free(lister);
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory for a listing");
    }
    lister->master = master;
    lister->caller = caller;
    lister->root_bytes = strcmp(options->path, "/") == 0 ? 1 : strlen(options->path) + 1;
    lister->recursive = options->recursive;
    lister->show_links = options->show_links;
    lister->leave_out_mount = options->leave_out_mount;
    lister->skip = options->skip;
    lister->client = options->client;
    lister->begun_ms = clock_wall_ms(master->clock);
    do {
        while (lister->depth > 0) {
            pop_frame(lister);
        }
        memory_read_begin(&lister->read, master->ns);
        code = start_listing(lister, options, err);
    } while (memory_read_retry(&lister->read));
    if (lister->read.unread) {
        code = namespace_fail_unread(err);
    }
    if (code != ALX_OK) {
        lister_free(lister);
        return code;
    }
    *out_lister = lister;
    return ALX_OK;
}

void lister_free(struct lister *lister)
{
    if (lister == NULL) {
        return;
    }
    while (lister->depth > 0) {
        pop_frame(lister);
    }
    free(lister->frames);
    free(lister->root);
    free(lister->shown_root);
    free(lister->prefix);
    arena_free(lister->scratch);
    free(lister);
}

void lister_limit(struct lister *lister, const char *path)
{
    lister->limit = path;
    lister->held = false;
}

bool lister_is_held(const struct lister *lister)
{
    return lister->held;
}

uint64_t lister_child_count(const struct lister *lister)
{
    return lister->child_count;
}

/* The output and limits of one lister_fill(). */
struct filling {
    struct buf *out;
    uint8_t tag;
    size_t items, items_max, bytes_max, start_bytes;
};

static bool filled(const struct filling *filling)
{
    return filling->items >= filling->items_max ||
           filling->out->length_bytes - filling->start_bytes >= filling->bytes_max;
}

static bool matches_prefix(const struct lister *lister, const char *path)
{
    return lister->prefix == NULL ||
           strncmp(path + lister->root_bytes, lister->prefix, strlen(lister->prefix)) == 0;
}

/* Return true if a path below this directory could match the prefix. */
static bool may_match_below(const struct lister *lister, const char *path)
{
    const char *below = path + lister->root_bytes;

    return lister->prefix == NULL || matches_prefix(lister, path) ||
           strncmp(below, lister->prefix, strlen(below)) == 0;
}

/* An inode, and the name by which it is listed. */
struct entry {
    const struct inode_view *inode;
    const struct mount_view *mount;
    const char *path;      /* of the name */
    const char *real_path; /* of the inode; differs for a followed link */
};

/* A link's target, under the link's name. */
struct link_end {
    struct namespace_route route;
    struct inode_view inode;
    struct mount_view mount;
};

/* Translate @path to the path that the caller used. */
static bool show_path(const struct lister *lister, const char *path, char *out)
{
    if (strlen(path) < lister->root_bytes) {
        (void)snprintf(out, PATH_BUFFER_BYTES, "%s", lister->shown_root);
        return true;
    }
    return path_join(lister->shown_root, path + lister->root_bytes, out);
}

/* Under the lock. False: out of memory. */
static bool emit_entry(struct lister *lister, struct filling *filling, const struct entry *entry)
{
    const char *path = entry->path;
    char shown[PATH_BUFFER_BYTES];
    struct file_info_source source = {.inode = entry->inode,
                                      .path = path,
                                      .mount = lister->leave_out_mount ? NULL : entry->mount,
                                      .ufs_path = fs_ufs_path(entry->mount, entry->real_path),
                                      .blocks = lister->master->blocks,
                                      .arena = lister->scratch};

    if (!lister->file && !matches_prefix(lister, path)) {
        return true;
    }
    if (lister->skip > 0) {
        lister->skip--;
        return true;
    }
    if (lister->shown_root != NULL) {
        if (!show_path(lister, path, shown)) {
            return true; /* too long to be accessed */
        }
        source.path = shown;
    }
    filling->items++;
    watchers_track_reader(lister->master->watchers, lister->client, entry->inode);
    return file_info_append(filling->out, filling->tag, &source);
}

/* Replace the link @entry by its target. Returns false if the entry should be omitted. */
static bool resolve_link(const struct lister *lister, struct link_end *end, struct entry *entry)
{
    const struct namespace *ns = lister->master->ns;
    const char *to = end->route.path;
    struct alx_error ignored;

    end->route.links = 0;
    if (permission_follow(lister->caller, ns, entry->path, true, &end->route, &ignored) != ALX_OK) {
        return true;
    }
    if (!end->route.found || !namespace_mount_of(ns, to, &end->mount, NULL)) {
        return false;
    }
    end->inode = end->route.inode;
    end->inode.name = entry->inode->name;
    end->inode.name_bytes = entry->inode->name_bytes;
    entry->inode = &end->inode;
    entry->mount = &end->mount;
    entry->real_path = to;
    return !end->inode.directory ||
           !(path_has_prefix(entry->path, to) ||
             (lister->shown_root != NULL && path_has_prefix(lister->shown_root, to)));
}

/* Return true if a sync dropped the directory during the listing. It may have been renamed in the
 * UFS, so the remaining names may still exist. Removal by a client does not count. Under the
 * lock. */
static bool is_torn(const struct lister *lister, const struct frame *frame)
{
    const struct namespace *ns = lister->master->ns;
    char path[PATH_BUFFER_BYTES];

    return namespace_was_unloaded(ns, frame->id, lister->begun_ms) &&
           !namespace_path(ns, frame->id, path);
}

/* List a page of the top frame. Returns false if out of memory or lister->torn. Under the lock. */
static bool fill_page(struct lister *lister, struct filling *filling)
{
    struct namespace *ns = lister->master->ns;
    struct frame *frame = &lister->frames[lister->depth - 1];
    size_t depth = lister->depth;
    char path[PATH_BUFFER_BYTES];
    struct mount_view mount, own;
    struct link_end end;
    size_t page = frame->page;
    size_t count = namespace_children(ns, frame->id, frame->after, lister->views, page);

    lister->torn = is_torn(lister, frame);
    if (memory_read_missed(&lister->read)) {
        return true;
    }
    if (lister->torn) {
        return false;
    }
    if (count == 0 || !namespace_mount_of(ns, frame->path, &mount, NULL)) {
        pop_frame(lister);
        return true;
    }
    for (size_t i = 0; i < count && !filled(filling); i++) {
        const struct inode_view *inode = &lister->views[i];
        struct entry entry = {.inode = inode, .mount = &mount, .path = path, .real_path = path};
        /* false: too long to be accessed */
        bool listed = path_join(frame->path, inode->name, path);

        if (listed && inode->mount_point && namespace_mount_of(ns, path, &own, NULL)) {
            entry.mount = &own;
        }
        if (listed && inode->link && !lister->show_links) {
            listed = resolve_link(lister, &end, &entry);
            if (memory_read_missed(&lister->read)) {
                return true;
            }
        }
        if (listed && inode->directory && lister->limit != NULL &&
            path_compare_walk(path, lister->limit) > 0) {
            lister->held = true;
            return true;
        }
        memcpy(frame->after, inode->name, inode->name_bytes + 1u);
        if (!listed) {
            continue;
        }
        if (!emit_entry(lister, filling, &entry)) {
            return false;
        }
        /* An unreadable directory is listed but not entered. */
        if (lister->recursive && inode->directory && may_match_below(lister, path) &&
            permission_has(lister->caller, inode, PERMISSION_READ | PERMISSION_EXECUTE)) {
            frame->page = i + 2 < PAGE ? i + 2 : PAGE;
            return push_frame(lister, inode->id, path, "", 0);
        }
    }
    frame->page = page * 2 < PAGE ? page * 2 : PAGE;
    if (count < page && !filled(filling) && lister->depth == depth) {
        pop_frame(lister);
    }
    return true;
}

static bool fill_file(struct lister *lister, struct filling *filling)
{
    struct namespace_lookup found;
    struct entry entry = {.inode = &found.inode,
                          .mount = &found.mount,
                          .path = lister->root,
                          .real_path = lister->root};

    namespace_lookup(lister->master->ns, lister->root, NULL, NULL, &found);
    if (lister->shown_root != NULL) {
        found.inode.name = path_name(lister->shown_root);
        found.inode.name_bytes = (uint8_t)strlen(found.inode.name);
    }
    return !found.found || emit_entry(lister, filling, &entry);
}

enum alx_code lister_fill(struct lister *lister, uint8_t tag, size_t items_max, size_t bytes_max,
                          struct buf *out, size_t *out_items, bool *out_end, struct alx_error *err)
{
    struct filling filling = {.out = out,
                              .tag = tag,
                              .items_max = items_max,
                              .bytes_max = bytes_max,
                              .start_bytes = out->length_bytes};
    bool whole = true, file = lister->file, again, failed = false;

    while (whole && !lister->held && !filled(&filling) && (file || lister->depth > 0)) {
        arena_reset(lister->scratch);
        memory_read_begin(&lister->read, lister->master->ns);
        whole = file ? fill_file(lister, &filling) : fill_page(lister, &filling);
        again = memory_read_retry(&lister->read);
        failed |= lister->read.unread && !again;
        file &= again;
    }
    if (failed) {
        return namespace_fail_unread(err);
    }
    if (lister->torn) {
        return alx_fail(
            err, ALX_UNAVAILABLE,
            "%.400s was removed or renamed in its under file system while it was listed: "
            "list it again",
            lister->frames[lister->depth - 1].path);
    }
    if (!whole) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory for a listing");
    }
    if (lister->file && filling.items_max > 0) {
        lister->file = false; /* the single entry was returned */
    }
    *out_items = filling.items;
    *out_end = lister->depth == 0 && !lister->file;
    return ALX_OK;
}
