/* A source file is removed by a single journal change, on condition that its version equals the one
 * recorded in the copy. No other state is needed, so the next leader can continue. Files changed or
 * added in the meantime are kept and reported. */
#include <string.h>

#include "common/base/times.h"
#include "master/jobs/copy_internal.h"
#include "master/metastore/inode_version.h"
#include "master/namespace/memory_read.h"

static const struct alx_error added = {
    .code = ALX_FAILED_PRECONDITION,
    .message = "not removed: it was changed or added after the tree was copied"};

bool copy_is_moved(const struct copying *copying, const struct inode_view *file,
                   const struct inode_view *copy)
{
    const Alluxd__Journal__OptionalAttrs *opt_attrs = namespace_opt_attrs(copy, copying->arena);

    if (copy->directory || opt_attrs == NULL || strcmp(copy->owner, copying->caller.user) != 0) {
        return false;
    }
    if (file->link) {
        const Alluxd__Journal__OptionalAttrs *link = namespace_opt_attrs(file, copying->arena);

        return copy->link && link != NULL && opt_attrs->link != NULL && link->link != NULL &&
               strcmp(link->link, opt_attrs->link) == 0;
    }
    return copy->completed && opt_attrs->has_copy_of && opt_attrs->copy_of == inode_version(file);
}

void copy_see_moved(struct copying *copying, const struct inode_view *file, const char *path,
                    const struct inode_view *copy)
{
    int64_t start_ms = copying->job->message->progress->start_ms;
    struct copy_item *item = &copying->items[copying->count];

    *item = (struct copy_item){.copying = copying,
                               .path = arena_strdup(copying->arena, path),
                               .bytes = file->length_bytes,
                               .counted = copy != NULL && copy->creation_ms >= start_ms};
    copying->give_up |= item->path == NULL;
    bool moved = copy != NULL && copy_is_moved(copying, file, copy);
    /* A symlink may exist only in the namespace. */
    if (moved && copy->persistence != INODE_PERSISTED && !copy->link) {
        item->done = true;
        (void)alx_fail(&item->error, ALX_FAILED_PRECONDITION,
                       "not removed: its copy is not persisted");
        copying->count++;
    } else if (moved) {
        alluxd__worker__copy_request__init(&item->wire);
        copy_fill_owner(copying, 0, &item->wire);
        item->wire.target = (char *)(uintptr_t)item->path;
        item->wire.has_remove = item->wire.remove = true;
        item->wire.has_version = true;
        item->wire.version = inode_version(file);
        copying->count++;
    } else if (times_to_ms(file->change_ns) >= start_ms) {
        item->done = true;
        item->error = added;
        copying->count++;
    } /* otherwise the first walk reported the error */
}

/* Return true if a failure was reported for @path or a descendant. */
static bool is_reported(const struct copying *copying, const char *path)
{
    const Alluxd__Jobs__Progress *progress = copying->job->message->progress;

    for (size_t i = 0; i < progress->n_failures; i++) {
        if (path_has_prefix(progress->failures[i]->path, path)) {
            return true;
        }
    }
    return progress->n_failures == JOB_FAILURES_MAX; /* list full: assume so */
}

/* List up to one wave of a source directory's entries. Return false if it is not a directory, or is
 * a mount point. */
static bool find_names(struct copying *copying, const char *path, const char **out,
                       size_t *out_count)
{
    struct namespace *ns = copying->job->master->ns;
    struct inode_view children[COPY_WAVE_FILES];
    struct namespace_lookup found;
    struct memory_read read = {0};
    char child[PATH_BUFFER_BYTES];

    do {
        arena_reset(copying->arena);
        memory_read_begin(&read, ns);
        namespace_lookup(ns, path, NULL, NULL, &found);
        *out_count = found.found && found.inode.directory
                         ? namespace_children(ns, found.inode.id, "", children, COPY_WAVE_FILES)
                         : 0;
        for (size_t i = 0; i < *out_count; i++) {
            out[i] = path_join(path, children[i].name, child) ? arena_strdup(copying->arena, child)
                                                              : NULL;
        }
    } while (memory_read_retry(&read));
    return found.found && found.inode.directory && !found.inode.mount_point;
}

/* Return true if the directory's copy exists. */
static bool has_copy(struct copying *copying, const char *path)
{
    const char *target = copy_target_of(copying, path);
    struct namespace_lookup found = {0};
    struct memory_read read = {0};

    if (target == NULL) {
        return false;
    }
    do {
        memory_read_begin(&read, copying->job->master->ns);
        namespace_lookup(copying->job->master->ns, target, NULL, NULL, &found);
    } while (memory_read_retry(&read));
    return found.found && found.inode.directory;
}

/* Report a directory that cannot be removed. Entries not reported yet were added after the copy. */
static void report_remaining(struct copying *copying, const char *path,
                             const struct alx_error *error)
{
    const char *names[COPY_WAVE_FILES];
    size_t count;

    (void)find_names(copying, path, names, &count);
    for (size_t i = 0; i < count; i++) {
        if (names[i] != NULL && !is_reported(copying, names[i])) {
            copy_note_failure(copying, names[i], &added);
        }
    }
    if (!is_reported(copying, path)) {
        copy_note_failure(copying, path, error);
    }
}

bool copy_remove_directory(struct copying *copying, const char *path)
{
    struct copy_item *item = &copying->items[0];
    const char *names[COPY_WAVE_FILES];
    size_t count;

    if (!find_names(copying, path, names, &count)) {
        return true;
    }
    if (!has_copy(copying, path)) { /* not copied, or created since */
        report_remaining(copying, path, &added);
        return true;
    }
    *item = (struct copy_item){.copying = copying, .path = path};
    alluxd__worker__copy_request__init(&item->wire);
    copy_fill_owner(copying, 0, &item->wire);
    item->wire.target = (char *)(uintptr_t)path;
    item->wire.has_remove = item->wire.remove = true;
    item->wire.has_directory = item->wire.directory = true;
    copying->count = 1;
    if (!copy_wave(copying)) {
        return false;
    }
    copying->count = 0;
    if (item->error.code != ALX_OK) {
        report_remaining(copying, path, &item->error);
    }
    return true;
}
