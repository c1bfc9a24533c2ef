/* Merges a directory's UFS listing with its namespace children, in name order. list_and_merge()
 * gets the sorted listing, merge_some() collects new, changed and deleted entries, and
 * merge_propose() journals them, except those that this master changed meanwhile. */
#include "master/sync/ufs_sync_run.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/log.h"
#include "common/base/path.h"
#include "master/namespace/memory_read.h"

#define PAGE 256u   /* inodes read per lock hold */
#define BATCH 1000u /* inodes per command */
#define NEIGHBOURS_FROM 4u
#define NEIGHBOURS_PART 32u

static struct ufs_status status_of(const struct sync_child *child)
{
    struct ufs_status status = {.type = child->type,
                                .link = child->link,
                                .length_bytes = child->length_bytes,
                                .mtime_ns = child->mtime_ns,
                                .mode = child->mode};

    (void)snprintf(status.owner, sizeof(status.owner), "%s", child->owner);
    (void)snprintf(status.group, sizeof(status.group), "%s", child->group);
    (void)snprintf(status.content_hash, sizeof(status.content_hash), "%s", child->content_hash);
    return status;
}

/* Changes that are proposed together. */
struct batch {
    Alluxd__Journal__NewInode *creates[BATCH];
    Alluxd__Journal__UfsChange *changes[BATCH];
    const char *create_names[BATCH], *change_names[BATCH]; /* in order */
    size_t create_count, change_count;
    bool touched[BATCH];
};

struct merge {
    struct sync_run *run;
    const struct sync_place *directory;
    const struct sync_child *children;
    size_t count, at;
    bool compare;
    uint64_t moment;
    char after[LIMIT_NAME_BYTES + 1]; /* the last name processed */
    bool finished, dropped;
    bool mark; /* set children_loaded when done */
    bool kept; /* some creates are still pending in the journal */
    struct batch batch;
    struct memory_read read;
};

static bool batch_full(const struct batch *batch)
{
    return batch->create_count == BATCH || batch->change_count == BATCH;
}

/* Merge a child that the namespace has. @child is NULL if the UFS lacks it. Under the lock. */
static enum alx_code merge_known(struct merge *merge, const struct inode_view *inode,
                                 const struct sync_child *child)
{
    struct sync_run *run = merge->run;
    struct sync_known known = {.inode = inode};
    Alluxd__Journal__UfsChange *change;
    char path[PATH_BUFFER_BYTES];
    struct ufs_status status;

    if (!merge->compare || !sync_compares(inode)) {
        return ALX_OK;
    }
    if (child == NULL && inode->directory &&
        (!path_join(merge->directory->path, inode->name, path) ||
         namespace_has_mount_below(run->ns, path))) {
        return ALX_OK;
    }
    known.fingerprint = inode->has_fingerprint ? namespace_fingerprint(inode, run->scratch) : "";
    known.opt_attrs = inode->has_opt_attrs ? namespace_opt_attrs(inode, run->scratch) : NULL;
    if (known.fingerprint == NULL) {
        return sync_no_memory(run);
    }
    if (child != NULL) {
        status = status_of(child);
    }
    enum alx_code code =
        sync_difference(run, merge->directory, &known, child == NULL ? NULL : &status, &change);
    if (code == ALX_OK && change != NULL) {
        struct batch *batch = &merge->batch;

        batch->change_names[batch->change_count] = arena_strdup(run->scratch, inode->name);
        if (batch->change_names[batch->change_count] == NULL) {
            return sync_no_memory(run);
        }
        batch->changes[batch->change_count++] = change;
    }
    return code;
}

static enum alx_code merge_new(struct merge *merge, const struct sync_child *child)
{
    struct ufs_status status = status_of(child);
    Alluxd__Journal__NewInode *inode;
    char path[PATH_BUFFER_BYTES];

    if (merge->run->task->findings != NULL) {
        return path_join(merge->directory->path, child->name, path) ? sync_note(merge->run, path)
                                                                    : ALX_OK;
    }
    inode = sync_inode_from(merge->run, merge->directory, child->name, &status);
    if (inode == NULL) {
        return sync_no_memory(merge->run);
    }
    merge->run->made_directories |= child->type == UFS_DIRECTORY;
    merge->batch.create_names[merge->batch.create_count] = child->name;
    merge->batch.creates[merge->batch.create_count++] = inode;
    return ALX_OK;
}

/* Both lists are in order of name: walk them side by side until the batch or the page of inodes is
 * full. Under the lock. */
static enum alx_code merge_some(struct merge *merge)
{
    struct inode_view views[PAGE];
    size_t count =
        namespace_children(merge->run->ns, merge->directory->inode.id, merge->after, views, PAGE);
    enum alx_code code = ALX_OK;

    if (memory_read_missed(&merge->read)) {
        return ALX_OK;
    }
    size_t i = 0;

    while (code == ALX_OK && !batch_full(&merge->batch)) {
        const struct inode_view *inode = i < count ? &views[i] : NULL;
        const struct sync_child *child =
            merge->at < merge->count ? &merge->children[merge->at] : NULL;

        if (inode == NULL && (count == PAGE || child == NULL)) {
            break;
        }
        int order = inode == NULL ? 1 : child == NULL ? -1 : strcmp(inode->name, child->name);
        if (order > 0) {
            code = merge_new(merge, child);
            /* It will be there when the next page is read. */
            memcpy(merge->after, child->name, strlen(child->name) + 1);
        } else {
            code = merge_known(merge, inode, order == 0 ? child : NULL);
            memcpy(merge->after, inode->name, inode->name_bytes + 1u);
            i++;
        }
        merge->at += order >= 0;
    }
    merge->finished = i == count && count < PAGE && merge->at == merge->count;
    return code;
}

static bool find_touched(struct merge *merge, const char *const *names, size_t count)
{
    struct ufs_children children = {.directory = merge->directory->path,
                                    .names = names,
                                    .count = count,
                                    .touched = merge->batch.touched};

    return ufs_guard_touched(merge->run->sync->master->guard, merge->moment, &children);
}

static enum alx_code fail_lost(struct merge *merge)
{
    return alx_fail(merge->run->err, ALX_ABORTED, "%.200s changed too much while it was listed",
                    merge->directory->path);
}

/* Drop the entries that this master changed since the listing. The guard is locked, which may block
 * the journal's thread. */
static void merge_filter(struct merge *merge)
{
    const struct ufs_guard *guard = merge->run->sync->master->guard;
    struct batch *batch = &merge->batch;
    size_t kept = 0;

    if (ufs_guard_all_unchanged(guard, merge->moment)) {
        return;
    }
    if (find_touched(merge, batch->create_names, batch->create_count)) {
        for (size_t i = 0; i < batch->create_count; i++) {
            if (!batch->touched[i]) {
                batch->creates[kept++] = batch->creates[i];
            }
        }
        batch->create_count = kept;
        merge->dropped = true;
    }
    if (find_touched(merge, batch->change_names, batch->change_count)) {
        kept = 0;
        for (size_t i = 0; i < batch->change_count; i++) {
            if (!batch->touched[i]) {
                batch->changes[kept++] = batch->changes[i];
            }
        }
        batch->change_count = kept;
        merge->dropped = true;
    }
}

enum alx_code sync_note_gone(struct sync_run *run, const char *path, uint64_t id)
{
    struct memory_read read = {0};
    struct inode_view inode;
    bool there;

    do {
        memory_read_begin(&read, run->ns);
        there = namespace_get(run->ns, id, &inode) && inode.directory;
    } while (memory_read_retry(&read));
    return !there || text_list_add(run->clearing ? &run->gone_within : &run->gone, path)
               ? ALX_OK
               : sync_no_memory(run);
}

static enum alx_code note_refused(struct merge *merge)
{
    const struct batch *batch = &merge->batch;
    char path[PATH_BUFFER_BYTES];
    enum alx_code code = ALX_OK;

    for (size_t i = 0; code == ALX_OK && i < batch->change_count; i++) {
        const Alluxd__Journal__Delete *gone = batch->changes[i]->delete_;

        if (gone != NULL && path_join(merge->directory->path, batch->change_names[i], path)) {
            code = sync_note_gone(merge->run, path, gone->id);
        }
    }
    return code;
}

/* Log the files whose only copy is hidden by an overmount. An administrator can recover them. */
static void log_hidden(const struct merge *merge)
{
    const struct batch *batch = &merge->batch;
    const char *first = NULL;
    unsigned count = 0;

    for (size_t i = 0; i < batch->change_count; i++) {
        const Alluxd__Journal__SetAttributes *set = batch->changes[i]->set;

        if (set != NULL && set->has_persistence &&
            set->persistence == ALLUXD__JOURNAL__PERSISTENCE__LOST) {
            first = first == NULL ? batch->change_names[i] : first;
            count++;
        }
    }
    if (count > 0) {
        LOG_WARN("event=files_hidden directory=%s count=%u first=%s ufs=%s "
                 "reason=\"another file system was mounted over them, and no worker has them\" "
                 "action=mark_lost",
                 log_text(merge->directory->path), count, log_text(first),
                 log_text(merge->directory->ufs_uri));
    }
}

/* Record the differences of a dry run. */
static enum alx_code merge_note(struct merge *merge)
{
    struct ufs_guard *guard = merge->run->sync->master->guard;
    const struct batch *batch = &merge->batch;
    char path[PATH_BUFFER_BYTES];
    enum alx_code code = ALX_OK;

    ufs_guard_lock(guard);
    bool lost = ufs_guard_overflowed(guard, merge->moment);
    merge_filter(merge);
    ufs_guard_unlock(guard);
    if (lost) {
        return fail_lost(merge);
    }
    for (size_t i = 0; code == ALX_OK && i < batch->change_count; i++) {
        if (sync_is_visible(batch->changes[i]) &&
            path_join(merge->directory->path, batch->change_names[i], path)) {
            code = sync_note(merge->run, path);
        }
    }
    return code;
}

/* In a walk, pipeline a batch that has only creates. */
static enum alx_code take_pending(struct merge *merge, struct sync_pending **out_pending)
{
    struct sync_run *run = merge->run;
    bool later = run->walking && merge->batch.create_count > 0 && merge->batch.change_count == 0;

    /* The directory must not be marked loaded before its earlier batches are applied. */
    if (merge->kept && merge->finished && sync_wait_for_all(run) != ALX_OK) {
        return run->err->code;
    }
    return later ? sync_pending_take(run, out_pending) : ALX_OK;
}

static enum alx_code merge_propose(struct merge *merge)
{
    struct sync_run *run = merge->run;
    struct ufs_guard *guard = run->sync->master->guard;
    struct batch *batch = &merge->batch;
    struct sync_pending *pending = NULL;
    struct sync_change created, changed;
    bool adds = batch->create_count > 0, did_create = false, did_change = false, loaded;
    enum alx_code code = sync_check_settled(
        run, merge->directory, batch->change_count > 0 || merge->directory->inode.children_loaded);
    enum alx_code later;

    if (code == ALX_OK) {
        code = take_pending(merge, &pending);
    }
    if (code != ALX_OK) {
        return code;
    }
    if (adds) {
        sync_names_begin(run, merge->directory);
    }
    ufs_guard_lock(guard);
    if (ufs_guard_overflowed(guard, merge->moment)) {
        code = fail_lost(merge);
    }
    merge_filter(merge);
    loaded = merge->mark && merge->finished && !merge->dropped;
    if (code == ALX_OK && batch->create_count > 0) {
        code = sync_begin_load(run, pending != NULL ? &pending->change : &created, merge->directory,
                               batch->creates, batch->create_count, loaded);
        did_create = code == ALX_OK;
    }
    if (code == ALX_OK && batch->change_count > 0) {
        code = sync_begin_update(run, &changed, batch->changes, batch->change_count);
        did_change = code == ALX_OK;
    }
    ufs_guard_unlock(guard);
    if (did_create && pending != NULL) {
        sync_pending_keep(run, pending, merge->directory->inode.id);
        merge->kept = true;
        merge->mark = merge->mark && !loaded;
        return ALX_OK;
    }
    if (did_create) {
        later = sync_change_wait(run, &created);
        merge->mark = merge->mark && !(later == ALX_OK && loaded);
        code = code == ALX_OK ? later : code;
    }
    if (adds) {
        sync_names_end(run, merge->directory->inode.id);
    }
    if (did_change) {
        later = sync_change_wait(run, &changed);
        code = code == ALX_OK ? later : code;
        log_hidden(merge);
    }
    if (code == ALX_OK && did_change && changed.proposal.result.count < batch->change_count) {
        code = note_refused(merge);
    }
    return code;
}

static enum alx_code merge_children(struct merge *merge)
{
    enum alx_code code = ALX_OK;

    while (code == ALX_OK && !merge->finished) {
        arena_reset(merge->run->scratch);
        merge->batch.create_count = merge->batch.change_count = 0;
        do {
            memory_read_begin(&merge->read, merge->run->ns);
            code = merge_some(merge);
        } while (memory_read_retry(&merge->read));
        if (merge->read.unread) {
            return namespace_fail_unread(merge->run->err);
        }
        if (code == ALX_OK && merge->batch.create_count + merge->batch.change_count > 0) {
            code = merge->run->task->findings != NULL ? merge_note(merge) : merge_propose(merge);
        }
    }
    return code;
}

/* Mark the directory as fully loaded. Best effort: otherwise the next listing reloads it. A
 * returned error belongs to an earlier pending change. */
static enum alx_code set_children_loaded(struct sync_run *run, const struct sync_place *place)
{
    Alluxd__Journal__Command command =
        journal_command(run->sync->master->clock, ALLUXD__JOURNAL__COMMAND__CHANGE_SET_ATTRIBUTES);
    Alluxd__Journal__SetAttributes set = ALLUXD__JOURNAL__SET_ATTRIBUTES__INIT;
    struct namespace_result result;
    struct sync_pending *pending;
    uint64_t id = place->inode.id;

    set.n_ids = 1;
    set.ids = &id;
    set.has_children_loaded = set.children_loaded = 1;
    command.set_attributes = &set;
    if (!run->walking) {
        if (journal_change(run->sync->master->journal, &command, &result, run->err) != ALX_OK) {
            alx_error_clear(run->err);
        }
        return ALX_OK;
    }
    if (sync_pending_take(run, &pending) != ALX_OK) {
        return run->err->code;
    }
    if (sync_change_begin(run, &pending->change, &command) == ALX_OK) {
        sync_pending_keep(run, pending, 0);
    } else {
        alx_error_clear(run->err);
    }
    return ALX_OK;
}

/* A directory of more than @count_max entries is left as it is. */
static enum alx_code list_and_merge(struct sync_run *run, const struct sync_place *place,
                                    bool compare, bool mark, size_t count_max)
{
    const char *path = sync_within_mount(place, place->path);
    struct sync_listing own = {
        .arena = run->arena, .count_max = count_max, .moment = place->moment};
    struct sync_listing *listing = run->clearing ? NULL : sync_prefetch_take(run, path);
    struct merge *merge = malloc(sizeof(*merge));
    enum alx_code code;

    if (merge == NULL) {
        return sync_no_memory(run);
    }
    if (run->clearing) {
        listing = &own;
        own.moment = run->gone_moment;
        own.error.code = ALX_NOT_FOUND;
    } else if (listing == NULL) {
        listing = &own;
        sync_list(&own, run->ufs, path);
    }
    run->links = listing->links;
    code = listing->error.code;
    if (listing->out_of_memory) {
        code = sync_no_memory(run);
    } else if (code == ALX_NOT_FOUND && (!compare || place->inode.mount_point)) {
        /* The directory is not in the UFS. The sync of the directory itself handles that. */
        code = sync_check_in_place(run, place, listing->moment);
    } else if (code != ALX_OK && code != ALX_NOT_FOUND) {
        *run->err = listing->error;
        code = alx_wrap(run->err, "listing %.200s in the under file system", place->path);
    } else if (!listing->too_long) {
        *merge = (struct merge){.run = run,
                                .directory = place,
                                .children = listing->children,
                                .count = code == ALX_NOT_FOUND ? 0 : listing->count,
                                .compare = compare,
                                .mark = mark && code != ALX_NOT_FOUND,
                                .moment = listing->moment};
        code = merge_children(merge);
        if (code == ALX_OK && (merge->dropped || merge->mark)) {
            code = sync_check_in_place(run, place, listing->moment);
        }
        if (code == ALX_OK && merge->mark && !merge->dropped) {
            code = merge->kept ? sync_wait_for_all(run) : ALX_OK;
            code = code == ALX_OK ? set_children_loaded(run, place) : code;
        }
    }
    free(own.children);
    free(merge);
    return code;
}

/* Load a link's target. Best effort: a later access reports any error. */
static void load_target(struct sync_run *run, const char *link_path)
{
    struct namespace_route route = {0};
    char loaded[PATH_BUFFER_BYTES] = "";
    struct memory_read read = {0};
    enum alx_code code;

    for (;;) {
        do {
            memory_read_begin(&read, run->ns);
            route.links = 0;
            code = namespace_follow(run->ns, link_path, true, NULL, NULL, &route, run->err);
        } while (memory_read_retry(&read));
        /* The loaded path may be another link. */
        if (code != ALX_OK || route.found || strcmp(route.path, loaded) == 0) {
            break;
        }
        memcpy(loaded, route.path, sizeof(loaded));
        if (sync_settle_self(run, loaded, false) != ALX_OK) {
            break;
        }
    }
    alx_error_clear(run->err);
}

static void load_targets(struct sync_run *run, const char *path)
{
    const struct sync_link *link = run->links;
    char link_path[PATH_BUFFER_BYTES];

    for (; link != NULL; link = link->next) {
        if (path_join(path, link->name, link_path)) {
            load_target(run, link_path);
        }
    }
}

enum alx_code sync_settle_children(struct sync_run *run, const char *path, bool compare)
{
    struct sync_place place;
    enum alx_code code = sync_lookup(run, path, &place);

    if (code != ALX_OK || place.missing != NULL || !place.inode.directory ||
        place.inode.persistence != INODE_PERSISTED) {
        return code;
    }
    if (!compare && place.inode.children_loaded && run->task->load != SYNC_LOAD_ALWAYS) {
        return ALX_OK;
    }
    code = sync_open_mount(run, place.mount_id);
    if (code != ALX_OK) {
        return code;
    }
    bool noting = run->task->findings != NULL;
    code = list_and_merge(run, &place, compare, !place.inode.children_loaded && !noting, SIZE_MAX);
    if (code == ALX_OK && !noting) {
        struct path_note note = {.mount_id = place.mount_id,
                                 .self_ms = compare ? run->start_ms : 0,
                                 .children_ms = compare ? run->start_ms : 0};

        path_cache_put(run->sync->times, path, &note);
        if (run->links != NULL) {
            code = sync_wait_for_all(run);
            load_targets(run, path);
        }
    }
    return code;
}

void sync_load_neighbours(struct sync_run *run, const struct sync_place *directory,
                          uint64_t known_count)
{
    if (directory->inode.children_loaded || known_count < NEIGHBOURS_FROM ||
        (known_count & (known_count - 1)) != 0) {
        return;
    }
    arena_reset(run->scratch);
    /* Best effort, since the requested path is loaded. The directory is not marked, so the first
     * listing still sees newer entries. */
    if (list_and_merge(run, directory, false, false, known_count * NEIGHBOURS_PART) != ALX_OK) {
        alx_error_clear(run->err);
    }
}
