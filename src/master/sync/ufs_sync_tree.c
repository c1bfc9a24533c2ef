/* Syncs a subtree in listing order: pre-order, sorted by name. */
#include <stdlib.h>
#include <string.h>

#include "common/base/log.h"
#include "common/base/path.h"
#include "master/namespace/memory_read.h"
#include "master/sync/ufs_sync_run.h"

#define PAGE 256u /* inodes read per lock hold */

/* The names of the directories in @path. */
static enum alx_code find_directories(struct sync_run *run, const char *path,
                                      struct text_list *names)
{
    char after[LIMIT_NAME_BYTES + 1] = "";
    struct inode_view views[PAGE];
    struct memory_read read = {0};
    enum alx_code code = ALX_OK;
    size_t count;

    do {
        struct namespace_lookup found;

        memory_read_begin(&read, run->ns);
        namespace_lookup(run->ns, path, NULL, NULL, &found);
        count = found.found && found.inode.directory
                    ? namespace_children(run->ns, found.inode.id, after, views, PAGE)
                    : 0;
        for (size_t i = 0; i < count && !memory_read_missed(&read); i++) {
            if (views[i].directory &&
                (!views[i].mount_point || run->task->depth != SYNC_IN_MOUNT) &&
                (!run->task->covered || views[i].length_bytes > 0)) {
                code = code != ALX_OK || text_list_add(names, views[i].name) ? code
                                                                             : sync_no_memory(run);
            }
        }
        if (count > 0 && !memory_read_missed(&read)) {
            memcpy(after, views[count - 1].name, views[count - 1].name_bytes + 1u);
        }
    } while (memory_read_retry(&read) || (code == ALX_OK && !read.unread && count == PAGE));
    return read.unread ? namespace_fail_unread(run->err) : code;
}

static enum alx_code push_level(struct sync_run *run, const char *path, struct sync_level **top)
{
    struct sync_level *level;

    if (run->made_directories && sync_wait_for_all(run) != ALX_OK) {
        return run->err->code;
    }
    level = calloc(1, sizeof(*level));
    if (level == NULL) {
        return sync_no_memory(run);
    }
    level->above = *top;
    *top = level;
    level->path = strdup(path);
    return level->path == NULL ? sync_no_memory(run) : find_directories(run, path, &level->names);
}

static void pop_level(struct sync_level **top)
{
    struct sync_level *level = *top;

    *top = level->above;
    text_list_deinit(&level->names);
    free(level->path);
    free(level);
}

/* Log and skip a directory. Its inodes are kept. */
static void skip_directory(struct sync_run *run, const char *path)
{
    static _Atomic long long last_ms;

    if (log_every(&last_ms, 60000)) {
        LOG_WARN("event=directory_left_out path=%s reason=\"%s\"", log_text(path),
                 log_text(run->err->message));
    }
    alx_error_clear(run->err);
}

enum alx_code sync_settle_below(struct sync_run *run, const char *path, bool compare)
{
    struct alx_error refused = {0};
    struct sync_level *top = NULL;
    enum alx_code code = push_level(run, path, &top);
    char at[PATH_BUFFER_BYTES];

    sync_settled(run, path);
    run->walking = run->task->findings == NULL && !compare;
    while (code == ALX_OK && top != NULL) {
        arena_reset(run->arena);
        sync_prefetch_advance(run, top, compare);
        if (top->next == top->names.count) {
            pop_level(&top);
            continue;
        }
        if (!path_join(top->path, top->names.items[top->next++], at)) {
            continue; /* the path is too long to be accessed */
        }
        code = atomic_load_explicit(&run->sync->stopping, memory_order_relaxed)
                   ? alx_fail(run->err, ALX_UNAVAILABLE, "the master is stopping")
                   : sync_settle_directory(run, at, compare);
        if (code == ALX_PERMISSION_DENIED && run->err->posix == UFS_ERRNO_UNLISTED) {
            skip_directory(run, at);
            code = ALX_OK;
        } else if (code == ALX_PERMISSION_DENIED) { /* continue with the other directories */
            refused = *run->err;
            code = ALX_OK;
        } else if (code == ALX_OK) {
            sync_settled(run, at);
            code = push_level(run, at, &top);
        }
    }
    run->walking = false;
    sync_prefetch_clear(run);
    while (top != NULL) {
        pop_level(&top);
    }
    if (code == ALX_OK && refused.code != ALX_OK) {
        *run->err = refused;
        code = refused.code;
    }
    return code;
}
