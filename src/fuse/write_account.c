/* Room on the worker for what the kernel writes by itself, the end of mappings, and of waiting for others. */
#include "common/base/cond.h"
#include "common/base/log.h"
#include "fuse/write_internal.h"

#define ACCOUNT_MS 200
#define QUIET_TICKS 10u /* without a file being written */
#define LEND_TICKS 5u /* a worker that was restarted is asked to lend again what is being written */

/* The oldest handle after @after that is to be looked after, with a reference. @all: whatever is being written. */
static struct writer_handle *next_concerned(struct writers *writers,
                                            const struct writer_handle *after, bool all)
{
    bool passed = after == NULL;

    list_for_each (at, &writers->handles) {
        struct writer_handle *handle = container_of(at, struct writer_handle, link);

        if (passed && (handle->backing_id > 0 || handle->mapped || handle->apart || handle->kept ||
                       (all && atomic_load(&handle->writing)))) {
            atomic_fetch_add(&handle->references, 1);
            return handle;
        }
        passed = passed || handle == after;
    }
    return NULL;
}

/* Does nobody read any more what it has written? */
static bool let_go(struct writer_handle *handle)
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

    if (let_go(handle)) {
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
            LOG_WARN("event=no_room_reserved path=%s error=\"%s\" action=commit_decides",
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
    struct writer_handle *handle = next_concerned(writers, NULL, all);

    while (handle != NULL) {
        struct writer_handle *next;

        (void)pthread_mutex_unlock(&writers->lock);
        account_one(handle);
        (void)pthread_mutex_lock(&writers->lock);
        next = next_concerned(writers, handle, all);
        (void)pthread_mutex_unlock(&writers->lock);
        writer_unref(handle);
        (void)pthread_mutex_lock(&writers->lock);
        handle = next;
    }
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
