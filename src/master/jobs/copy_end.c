/* The second walk waits until each copy is persisted. Until then the data may be on a single
 * worker, and a user who removed the source after the job succeeded could lose it. This walk also
 * restores the mode of directories that were created with extra owner permissions. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "master/jobs/copy_internal.h"
#include "master/namespace/memory_read.h"
#include "master/persist/persist.h"

#define CHECK_FILES 1000u /* copies checked per lock acquisition */

static void add_failure(struct copying *copying, const struct inode_view *file, const char *path,
                        const struct inode_view *copy, const struct alx_error *error)
{
    struct copy_item *item = &copying->items[copying->count++];

    *item = (struct copy_item){.copying = copying,
                               .path = arena_strdup(copying->arena, path),
                               .bytes = file->length_bytes,
                               .counted =
                                   copy->creation_ms >= copying->job->message->progress->start_ms,
                               .done = true,
                               .error = *error};
    copying->give_up |= item->path == NULL;
}

/* Return true if this copy may still be persisted. Otherwise set @err. */
static bool may_be_persisted(struct copying *copying, uint64_t copy_id, struct alx_error *err)
{
    enum persist_trouble trouble = persist_get_trouble(copying->job->master->persist, copy_id, err);

    copying->delayed = *err;
    if (trouble == PERSIST_WRITING) {
        alx_error_clear(&copying->delayed);
        return true;
    }
    if (trouble != PERSIST_REFUSED && !copying->wait_expired) {
        return true;
    }
    if (err->code == ALX_OK) {
        (void)alx_fail(err, ALX_UNAVAILABLE, "its UFS has accepted no writes for too long");
    }
    (void)alx_wrap(err, "its copy is not persisted");
    return false;
}

/* Check the copy of @file. Stop the walk before a copy that is waiting to be persisted. Add a
 * failed item for one that never will be. */
static bool visit_copy(void *context, const struct inode_view *file, const char *path,
                       const struct mount_view *mount, const char *ufs_path)
{
    struct copying *copying = context;
    char *target = copy_target_of(copying, path);
    struct namespace_lookup copy;
    struct alx_error err;

    (void)mount, (void)ufs_path;
    if (file->directory) { /* the first walk reported the error */
        return true;
    }
    if (target == NULL) {
        copying->give_up = true;
        return false;
    }
    if (copying->looked++ == CHECK_FILES || copying->count == COPY_WAVE_FILES) {
        return false;
    }
    namespace_lookup(copying->job->master->ns, target, NULL, NULL, &copy);
    bool exists = copy.found && !copy.inode.directory;
    if (exists && copy.inode.persistence == INODE_TO_BE_PERSISTED) {
        if (may_be_persisted(copying, copy.inode.id, &err)) {
            (void)snprintf(copying->waits_for, sizeof(copying->waits_for), "%s", target);
            return false;
        }
        add_failure(copying, file, path, &copy.inode, &err);
    } else if (exists && copy.inode.persistence == INODE_LOST) {
        (void)alx_fail(&err, ALX_DATA_LOSS, "its copy was lost before it was persisted");
        add_failure(copying, file, path, &copy.inode, &err);
    } else if (copying->move) {
        copy_see_moved(copying, file, path, exists ? &copy.inode : NULL);
    }
    return true;
}

/* Return true if this job created the directory with extra owner permissions. Other directories
 * keep their mode. */
static bool is_open_copy(const struct copying *copying, const struct inode_view *copy,
                         const struct inode_view *source)
{
    return copy->directory && copy->creation_ms >= copying->job->message->progress->start_ms &&
           strcmp(copy->owner, copying->caller.user) == 0 &&
           (copy->mode & 0777u) == ((source->mode & 0777u) | 0700u);
}

/* Give the copy of directory @path its final mode. Return false if the job must stop or restart. */
static bool set_mode(struct copying *copying, const char *path)
{
    struct copy_item *item = &copying->items[0];
    struct namespace_lookup source, copy;
    struct memory_read read = {0};
    bool differs;
    char *target;

    arena_reset(copying->arena);
    target = copy_target_of(copying, path);
    if (target == NULL) {
        return false;
    }
    *item = (struct copy_item){.copying = copying, .path = path};
    alluxd__worker__copy_request__init(&item->wire);
    item->wire.target = target;
    item->wire.has_directory = item->wire.directory = true;
    item->wire.has_set_mode = item->wire.set_mode = true;
    do {
        memory_read_begin(&read, copying->job->master->ns);
        namespace_lookup(copying->job->master->ns, path, NULL, NULL, &source);
        differs = source.found && source.inode.directory && (source.inode.mode & 0700) != 0700;
        if (differs) {
            copy_fill_owner(copying, source.inode.mode, &item->wire);
            namespace_lookup(copying->job->master->ns, target, NULL, NULL, &copy);
            differs = copy.found && is_open_copy(copying, &copy.inode, &source.inode);
        }
    } while (memory_read_retry(&read));
    if (read.unread || !differs) {
        return !read.unread;
    }
    copying->count = 1;
    if (!copy_wave(copying)) {
        return false;
    }
    copying->count = 0;
    if (item->error.code != ALX_OK) {
        copy_note_failure(copying, path, &item->error);
    }
    return true;
}

/* Collect up to one wave of temporary files that attempts left in a directory when their master or
 * worker died. Return false if out of memory or if the metastore is unreadable. */
static bool find_leftovers(struct copying *copying, const char *path)
{
    const struct namespace *ns = copying->job->master->ns;
    char prefix[24], place[PATH_BUFFER_BYTES], file[PATH_BUFFER_BYTES];
    struct inode_view children[COPY_WAVE_FILES];
    struct memory_read read = {0};
    struct namespace_lookup found;

    (void)snprintf(prefix, sizeof(prefix), ".%016" PRIx64 ".", (uint64_t)copying->job->message->id);
    do {
        arena_reset(copying->arena);
        copying->count = 0;
        const char *target = copy_target_of(copying, path);
        if (target == NULL) {
            copying->give_up = true;
            target = "/";
        }
        (void)snprintf(place, sizeof(place), "%s", target);
        memory_read_begin(&read, copying->job->master->ns);
        namespace_lookup(ns, place, NULL, NULL, &found);
        if (!found.found || !found.inode.directory) { /* the source is a single file */
            path_parent(target, place);
            namespace_lookup(ns, place, NULL, NULL, &found);
        }
        size_t count =
            found.found ? namespace_children(ns, found.inode.id, prefix, children, COPY_WAVE_FILES)
                        : 0;
        for (size_t i = 0; i < count && strncmp(children[i].name, prefix, strlen(prefix)) == 0;
             i++) {
            struct copy_item *item = &copying->items[copying->count++];

            *item = (struct copy_item){.copying = copying, .path = path};
            alluxd__worker__copy_request__init(&item->wire);
            copy_fill_owner(copying, 0, &item->wire);
            item->wire.has_remove = item->wire.remove = true;
            item->wire.target = path_join(place, children[i].name, file)
                                    ? arena_strdup(copying->arena, file)
                                    : NULL;
            copying->give_up |= item->wire.target == NULL;
        }
    } while (memory_read_retry(&read));
    return !copying->give_up && !read.unread;
}

/* Remove leftover temporary files. Return false if the job must stop or restart. */
static bool remove_leftovers(struct copying *copying, const char *path)
{
    bool again = true;

    while (again) {
        if (!find_leftovers(copying, path) || (copying->count > 0 && !copy_wave(copying))) {
            return false;
        }
        again = copying->count == COPY_WAVE_FILES;
        for (size_t i = 0; i < copying->count; i++) { /* do not loop on a failed removal */
            again &= copying->items[i].error.code == ALX_OK;
        }
        copying->count = 0;
    }
    return true;
}

/* Finish the directories that the walk has left since it was in @path. Return false if the job must
 * stop or restart. */
static bool leave_directories(struct copying *copying, char path[PATH_BUFFER_BYTES])
{
    while (path_has_prefix(path, copying->root) &&
           (copying->walk.ended || !path_has_prefix(copying->walk.directory, path))) {
        if (!remove_leftovers(copying, path) || !set_mode(copying, path) ||
            (copying->move && !copy_remove_directory(copying, path))) {
            return false;
        }
        if (strcmp(path, copying->root) == 0) {
            break;
        }
        path_parent(path, path);
    }
    return true;
}

/* Wait for a copy to be persisted. Return false if the job is suspended or must stop. */
static bool wait_for_copy(struct copying *copying)
{
    const char *before = copying->job->message->progress->reason;
    char what[PATH_BUFFER_BYTES + 64], reason[sizeof(what) + sizeof(copying->delayed.message) + 2];

    (void)snprintf(what, sizeof(what), "waits until %s is persisted", copying->waits_for);
    if (strncmp(before, what, strlen(what)) != 0) { /* the previous copy was persisted */
        copy_note_progress(copying);
    }
    (void)snprintf(reason, sizeof(reason), "%s%s%s", what,
                   copying->delayed.code == ALX_OK ? "" : ": ", copying->delayed.message);
    persist_kick(copying->job->master->persist);
    return copy_wait(copying, copying->delayed.code != ALX_OK, reason);
}

bool copy_await_persisted(struct copying *copying, void (*keep)(struct job *job))
{
    char before[PATH_BUFFER_BYTES];
    enum load_walk_end end;

    do {
        (void)strcpy(before, copying->walk.directory); /* same size */
        if (!copy_next_wave(copying, visit_copy, &end)) {
            return false;
        }
        copying->walk.listed |= end == LOAD_WALK_ENTERS; /* listed by the first walk */
        copy_settle(copying);
        if (copying->waits_for[0] != '\0' && !wait_for_copy(copying)) {
            return false;
        }
        if (job_is_stopping(copying->job) || !leave_directories(copying, before)) {
            return false;
        }
        keep(copying->job);
    } while (end != LOAD_WALK_ENDED);
    return true;
}
