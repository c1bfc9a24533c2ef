#include "fuse/inode/path_lock.h"

#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "common/base/cond.h"
#include "fuse/kernel/session.h"

#define WAIT_SLICE_MS 50u /* interval of checking for interrupts */

struct path_lock {
    struct node_table *nodes;
    pthread_mutex_t lock;
    pthread_cond_t released;
    struct list_node uses;    /* holders and waiters, in arrival order */
    _Atomic unsigned changes; /* how many of them change a path */
    unsigned waiting;
};

struct path_lock *path_lock_new(struct node_table *nodes)
{
    struct path_lock *paths = calloc(1, sizeof(*paths));

    if (paths != NULL) {
        paths->nodes = nodes;
        list_init(&paths->uses);
        (void)pthread_mutex_init(&paths->lock, NULL);
        (void)pthread_cond_init(&paths->released, NULL);
    }
    return paths;
}

void path_lock_free(struct path_lock *paths)
{
    if (paths != NULL) {
        (void)pthread_cond_destroy(&paths->released);
        (void)pthread_mutex_destroy(&paths->lock);
        free(paths);
    }
}

/* Return true if @node is at or below a node that @by changes. */
static bool is_changed(struct path_lock *paths, struct node *node, const struct path_use *by)
{
    bool changed = false;

    for (size_t i = 0; node != NULL && !changed && i < 2; i++) {
        changed = by->changed[i] != NULL && node_is_below(paths->nodes, node, by->changed[i]);
    }
    return changed;
}

static bool blocks_use(struct path_lock *paths, const struct path_use *by,
                       const struct path_use *use)
{
    return is_changed(paths, use->kept, by) || is_changed(paths, use->changed[0], by) ||
           is_changed(paths, use->changed[1], by);
}

static bool changes(const struct path_use *use)
{
    return use->changed[0] != NULL || use->changed[1] != NULL;
}

/* Return true if @use conflicts with an earlier entry. The caller holds the lock. */
static bool must_wait(struct path_lock *paths, const struct path_use *use)
{
    if (atomic_load(&paths->changes) == 0) {
        return false;
    }
    list_for_each (at, &paths->uses) {
        const struct path_use *before = container_of(at, struct path_use, link);

        if (before == use) {
            return false;
        }
        if (blocks_use(paths, before, use) || blocks_use(paths, use, before)) {
            return true;
        }
    }
    return false;
}

static void hold_node(struct path_lock *paths, struct node *node)
{
    if (node != NULL) {
        node_hold(paths->nodes, node);
    }
}

static void release_node(struct path_lock *paths, struct node *node)
{
    if (node != NULL) {
        node_unhold(paths->nodes, node);
    }
}

static enum alx_code acquire_lock(struct path_lock *paths, fuse_req_t request, struct path_use *use,
                                  struct alx_error *err)
{
    bool interrupted = false;

    hold_node(paths, use->kept);
    hold_node(paths, use->changed[0]);
    hold_node(paths, use->changed[1]);
    (void)pthread_mutex_lock(&paths->lock);
    list_push_back(&paths->uses, &use->link);
    atomic_fetch_add(&paths->changes, changes(use));
    paths->waiting++;
    while (!interrupted && must_wait(paths, use)) {
        session_set_request(request);
        session_may_wait(fuse_req_userdata(request));
        (void)cond_wait_ms(&paths->released, &paths->lock, WAIT_SLICE_MS);
        interrupted = session_interrupted();
    }
    paths->waiting--;
    (void)pthread_mutex_unlock(&paths->lock);
    if (interrupted) {
        path_lock_release(paths, use);
        return alx_fail_posix(err, ALX_CANCELLED, EINTR, "interrupted");
    }
    return ALX_OK;
}

enum alx_code path_lock_keep(struct path_lock *paths, fuse_req_t request, struct node *node,
                             struct path_use *use, struct alx_error *err)
{
    *use = (struct path_use){.kept = node};
    return acquire_lock(paths, request, use, err);
}

enum alx_code path_lock_change(struct path_lock *paths, fuse_req_t request, struct node *node,
                               struct node *target, struct node *directory, struct path_use *use,
                               struct alx_error *err)
{
    *use = (struct path_use){.kept = directory, .changed = {node, target}};
    return acquire_lock(paths, request, use, err);
}

void path_lock_release(struct path_lock *paths, struct path_use *use)
{
    (void)pthread_mutex_lock(&paths->lock);
    list_remove(&use->link);
    atomic_fetch_sub(&paths->changes, changes(use));
    if (paths->waiting > 0) {
        (void)pthread_cond_broadcast(&paths->released);
    }
    (void)pthread_mutex_unlock(&paths->lock);
    release_node(paths, use->kept);
    release_node(paths, use->changed[0]);
    release_node(paths, use->changed[1]);
}

bool path_lock_changing(struct path_lock *paths, struct node *node)
{
    const struct path_use asked = {.kept = node};
    bool changing = false;

    if (atomic_load(&paths->changes) == 0) {
        return false;
    }
    (void)pthread_mutex_lock(&paths->lock);
    list_for_each (at, &paths->uses) {
        changing = changing || blocks_use(paths, container_of(at, struct path_use, link), &asked);
    }
    (void)pthread_mutex_unlock(&paths->lock);
    return changing;
}
