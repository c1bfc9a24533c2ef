/* Files that are being written while their names change. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "fuse/write/write_internal.h"

static bool is_below(struct writers *writers, struct node *node, struct node *other)
{
    return node == other ||
           (other != NULL && other->is_directory && node_is_below(writers->nodes, node, other));
}

/* All handles at or below the two, in the order of the list, each with a reference. */
static enum alx_code find_concerned(struct writers *writers, struct node *node, struct node *target,
                                    struct writers_rename *out, struct alx_error *err)
{
    size_t count = 0;

    *out = (struct writers_rename){0};
    (void)pthread_mutex_lock(&writers->lock);
    list_for_each (at, &writers->handles) {
        count++;
    }
    out->handles = count == 0 ? NULL : calloc(count, sizeof(struct writer_handle *));
    list_for_each (at, &writers->handles) {
        struct writer_handle *handle = container_of(at, struct writer_handle, link);

        if (out->handles != NULL &&
            (is_below(writers, handle->node, target) || is_below(writers, handle->node, node))) {
            atomic_fetch_add(&handle->references, 1);
            out->handles[out->count++] = handle;
        }
    }
    (void)pthread_mutex_unlock(&writers->lock);
    return count > 0 && out->handles == NULL
               ? alx_fail(err, ALX_RESOURCE_EXHAUSTED, "renaming: out of memory")
               : ALX_OK;
}

static enum alx_code prepare_handle(struct writer_handle *handle, const struct node *node,
                                    const struct node *target, struct alx_error *err)
{
    enum alx_code code;

    if (handle->node == target) {
        writer_hold_content(handle);
        return ALX_OK;
    }
    if (handle->node->unlinked && handle->file != NULL && alx_file_fd(handle->file) < 0) {
        /* What it writes lies in the directory, at a worker elsewhere: it cannot come with us. */
        (void)alx_fail_posix(&handle->error, ALX_ABORTED, EIO,
                             "%s was removed, and its directory moved", handle->path);
        writer_throw_away(handle);
    }
    /* What its close(2) will tell is not told here, and what lies apart comes with us. */
    code = handle->error.code == ALX_OK && !handle->apart ? writer_settle(handle, err) : ALX_OK;
    /* A directory can be moved, though others have removed or replaced a file that was written there. */
    if (handle->node != node && (code == ALX_NOT_FOUND || code == ALX_ABORTED) &&
        handle->error.code != ALX_OK) {
        alx_error_clear(err);
        return ALX_OK;
    }
    return code;
}

/* Two renames at a time lock in the same order: that of the list, where new ones come last. */
enum alx_code writers_begin_rename(struct writers *writers, struct node *node, struct node *target,
                                   struct writers_rename *out, struct alx_error *err)
{
    enum alx_code code = find_concerned(writers, node, target, out, err);

    out->named = target != NULL && !target->unlinked ? target : NULL;
    while (code == ALX_OK && out->locked < out->count) {
        struct writer_handle *handle = out->handles[out->locked];

        code = writer_lock(handle, err);
        if (code == ALX_OK) {
            out->locked++;
            code = prepare_handle(handle, node, target, err);
        }
    }
    if (code != ALX_OK) {
        writers_end_rename(out);
    }
    return code;
}

static void follow_name(struct writer_handle *handle)
{
    char path[PATH_BUFFER_BYTES];
    char *copy;

    if (!node_path(handle->writers->nodes, handle->node, path) ||
        strcmp(path, handle->path) == 0) { /* removed; not renamed */
        return;
    }
    copy = strdup(path);
    if (copy == NULL) { /* it must not write to what is now somebody else's name */
        (void)alx_fail_posix(&handle->error, ALX_RESOURCE_EXHAUSTED, ENOMEM,
                             "%s was renamed: out of memory", handle->path);
        return;
    }
    free(handle->path);
    handle->path = copy;
}

/* The node had the name that went, but the file may have had another one by then: news of others' moves can be missed.
 * In doubt it is taken to be somewhere. Then its close(2) tells if it is not. */
static void check_unlinked(struct writer_handle *handle)
{
    struct alx_status *status = NULL;
    struct alx_error error;
    enum alx_code code = writer_find(handle, &status, &error);

    alx_status_free(status);
    if (code != ALX_NOT_FOUND) {
        node_lock(handle->writers->nodes, handle->node);
        handle->node->unlinked = false;
        handle->node->displaced = true;
        node_unlock(handle->writers->nodes, handle->node);
    }
}

void writers_end_rename(struct writers_rename *rename)
{
    for (size_t i = 0; i < rename->count; i++) {
        struct writer_handle *handle = rename->handles[i];

        if (i < rename->locked) {
            if (handle->node == rename->named && handle->node->unlinked) {
                check_unlinked(handle);
            }
            follow_name(handle);
            writer_unlock(handle);
        }
        writer_unref(handle);
    }
    free(rename->handles);
    *rename = (struct writers_rename){0};
}
