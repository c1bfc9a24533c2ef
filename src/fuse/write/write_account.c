/* Room on the worker for what the kernel writes by itself, the end of mappings, and of waiting for others. */
#include "common/base/buf.h"
#include "common/base/cond.h"
#include "common/base/log.h"
#include "fuse/write/write_internal.h"

#define ACCOUNT_MS 200
#define QUIET_TICKS 10u /* without a file being written */
#define LEND_TICKS 5u /* a worker that was restarted is asked to lend again what is being written */

/* Append the handles that need attention to @handles, oldest first, each with a reference. @all:
 * also every handle that is being written. Under writers->lock. */
static void collect_handles(struct writers *writers, bool all, struct buf *handles)
{
    list_for_each (at, &writers->handles) {
        struct writer_handle *handle = container_of(at, struct writer_handle, link);

        if (handle->backing_id > 0 || handle->mapped || handle->apart || handle->kept ||
            (all && atomic_load(&handle->writing))) {
            if (!buf_append(handles, &handle, sizeof(handle))) {
                return; /* out of memory: the next tick tries again */
            }
            atomic_fetch_add(&handle->references, 1);
        }
    }
}

/* Does nobody read any more what it has written? */
static bool release_if_unread(struct writer_handle *handle)
{
    struct node *node = handle->node;
    bool ended;

    node_lock(handle->writers->nodes, node);
    ended = handle->kept && (node->use->left != handle || node->use->plain_opens == 0);
    if (ended) {
        handle->kept = false;
        node->use->left = node->use->left == handle ? NULL : node->use->left;
    }
    node_unlock(handle->writers->nodes, node);
    return ended;
}

static void account_one(struct writer_handle *handle)
{
    struct alx_error error;
    bool ended = false;

    if (release_if_unread(handle)) {
        writer_retire_unused(handle);
        return;
    }
    if (!writer_try_lock(handle)) {
        return; /* in use: the next time */
    }
    if (handle->mapped) {
        ended = writer_look_at_mapping(handle, false);
        handle->mapped = !ended;
    }
    if (handle->apart) {
        writer_join_apart(handle);
        ended = !handle->apart;
    }
    if (handle->file != NULL && alx_file_account(handle->file, &error) != ALX_OK) {
        static _Atomic long long last_ms;

        if (log_every(&last_ms, 10000)) {
            LOG_WARN("event=space_reservation_failed path=%s error=\"%s\" action=defer_to_commit",
                     log_text(handle->path), log_text(error.message));
        }
    }
    writer_unlock(handle);
    if (ended) {
        writer_retire_unused(handle);
    }
}

/* Under writers->lock, given up meanwhile. */
static void account_all(struct writers *writers, bool all)
{
    struct buf handles = {0};
    struct writer_handle *const *handle;

    collect_handles(writers, all, &handles);
    handle = (const void *)handles.data;
    (void)pthread_mutex_unlock(&writers->lock);
    for (size_t i = 0; i < handles.length_bytes / sizeof(*handle); i++) {
        account_one(handle[i]);
        writer_unref(handle[i]);
    }
    buf_deinit(&handles);
    (void)pthread_mutex_lock(&writers->lock);
}

void *writers_account(void *arg)
{
    struct writers *writers = arg;
    unsigned quiet_ticks = 0, ticks = 0;

    (void)pthread_setname_np(pthread_self(), "fuse-account");
    (void)pthread_mutex_lock(&writers->lock);
    while (!writers->stopping) {
        /* Small files come and go: it is not woken for each of them. */
        if (quiet_ticks > QUIET_TICKS) {
            writers->accountant_sleeps = true;
            (void)pthread_cond_wait(&writers->account, &writers->lock);
            writers->accountant_sleeps = false;
        }
        if (!writers->stopping) {
            (void)cond_wait_ms(&writers->account, &writers->lock, ACCOUNT_MS);
        }
        quiet_ticks = list_empty(&writers->handles) ? quiet_ticks + 1 : 0;
        account_all(writers, ++ticks % LEND_TICKS == 0);
    }
    (void)pthread_mutex_unlock(&writers->lock);
    return NULL;
}
