#include "master/ufs/ufs_guard.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/path.h"

#define LOG_COUNT 65536u /* finished changes kept; a sync that outlasts them restarts */

struct ufs_guard {
    pthread_mutex_t lock;
    struct list_node running, waiting;
    uint64_t moment; /* logical clock: counts finished paths */
    /* Owned paths by moment. NULL: out of memory, so any path may have changed. */
    char *log[LOG_COUNT]; /* pages are not resident until used */
};

struct ufs_guard *ufs_guard_new(void)
{
    struct ufs_guard *guard = calloc(1, sizeof(*guard));

    if (guard != NULL) {
        pthread_mutex_init(&guard->lock, NULL);
        list_init(&guard->running);
        list_init(&guard->waiting);
    }
    return guard;
}

void ufs_guard_free(struct ufs_guard *guard)
{
    if (guard == NULL) {
        return;
    }
    for (size_t i = 0; i < LOG_COUNT; i++) {
        free(guard->log[i]);
    }
    pthread_mutex_destroy(&guard->lock);
    free(guard);
}

void ufs_guard_begin(struct ufs_guard *guard, struct ufs_change *change)
{
    pthread_mutex_lock(&guard->lock);
    list_push_back(&guard->running, &change->link);
    pthread_mutex_unlock(&guard->lock);
}

static bool touches(const char *changed, const char *path)
{
    return path_has_prefix(changed, path) || path_has_prefix(path, changed);
}

static bool collide(const char *left, const char *right)
{
    return left != NULL && right != NULL && touches(left, right);
}

static bool conflicts(const struct ufs_change *left, const struct ufs_change *right)
{
    return left->kind == UFS_CHANGE_TREE && right->kind == UFS_CHANGE_TREE &&
           (collide(left->path, right->path) || collide(left->path, right->other) ||
            collide(left->other, right->path) || collide(left->other, right->other));
}

/* Return true if @change conflicts with an entry that precedes it in @list. */
static bool conflicts_with_any(const struct ufs_change *change, const struct list_node *list)
{
    list_for_each (node, list) {
        if (node == &change->link) {
            break;
        }
        if (conflicts(change, container_of(node, struct ufs_change, link))) {
            return true;
        }
    }
    return false;
}

static bool is_given_up(const struct ufs_change *change)
{
    return change->given_up != NULL && change->given_up(change);
}

bool ufs_guard_enter(struct ufs_guard *guard, struct ufs_change *change)
{
    bool begins;

    pthread_mutex_lock(&guard->lock);
    begins = (!conflicts_with_any(change, &guard->running) &&
              !conflicts_with_any(change, &guard->waiting)) ||
             is_given_up(change);
    if (begins || change->granted != NULL) {
        list_push_back(begins ? &guard->running : &guard->waiting, &change->link);
    }
    pthread_mutex_unlock(&guard->lock);
    return begins;
}

/* Move the next waiter that can begin to the running list and return it, or NULL. Under the
 * lock. */
static struct ufs_change *grant_next(struct ufs_guard *guard, bool only_given_up)
{
    list_for_each (node, &guard->waiting) {
        struct ufs_change *change = container_of(node, struct ufs_change, link);
        bool begins = only_given_up ? is_given_up(change)
                                    : !conflicts_with_any(change, &guard->running) &&
                                          !conflicts_with_any(change, &guard->waiting);

        if (begins) {
            list_remove(node);
            list_push_back(&guard->running, node);
            return change;
        }
    }
    return NULL;
}

/* Grant path locks to waiters. Called with the lock held; drops it around each callback. */
static void grant_waiters(struct ufs_guard *guard, bool only_given_up)
{
    for (struct ufs_change *next; (next = grant_next(guard, only_given_up)) != NULL;) {
        pthread_mutex_unlock(&guard->lock);
        next->granted(next);
        pthread_mutex_lock(&guard->lock);
    }
}

static void log_end(struct ufs_guard *guard, const char *path)
{
    char **entry = &guard->log[++guard->moment % LOG_COUNT];

    free(*entry);
    *entry = strdup(path);
}

void ufs_guard_end(struct ufs_guard *guard, struct ufs_change *change)
{
    pthread_mutex_lock(&guard->lock);
    list_remove(&change->link);
    log_end(guard, change->path);
    if (change->other != NULL) {
        log_end(guard, change->other);
    }
    grant_waiters(guard, false);
    pthread_mutex_unlock(&guard->lock);
}

void ufs_guard_copies(struct ufs_guard *guard, struct ufs_change *change, bool copies)
{
    pthread_mutex_lock(&guard->lock);
    change->copies = copies;
    pthread_mutex_unlock(&guard->lock);
}

void ufs_guard_wake_abandoned(struct ufs_guard *guard)
{
    pthread_mutex_lock(&guard->lock);
    grant_waiters(guard, true);
    pthread_mutex_unlock(&guard->lock);
}

uint64_t ufs_guard_now(struct ufs_guard *guard)
{
    pthread_mutex_lock(&guard->lock);
    uint64_t moment = guard->moment;
    pthread_mutex_unlock(&guard->lock);
    return moment;
}

void ufs_guard_lock(struct ufs_guard *guard)
{
    pthread_mutex_lock(&guard->lock);
}

void ufs_guard_unlock(struct ufs_guard *guard)
{
    pthread_mutex_unlock(&guard->lock);
}

bool ufs_guard_overflowed(const struct ufs_guard *guard, uint64_t moment)
{
    return guard->moment - moment >= LOG_COUNT;
}

bool ufs_guard_all_unchanged(const struct ufs_guard *guard, uint64_t moment)
{
    return guard->moment == moment && list_empty(&guard->running);
}

/* Return true if a change of @changed affects @path. @below: also count changes below @path. */
static bool affects(const char *changed, const char *path, bool below)
{
    return changed != NULL && (below ? touches(changed, path) : path_has_prefix(path, changed));
}

static bool is_unchanged(const struct ufs_guard *guard, uint64_t moment, const char *path,
                         bool below)
{
    if (ufs_guard_overflowed(guard, moment)) {
        return false;
    }
    list_for_each (node, &guard->running) {
        const struct ufs_change *change = container_of(node, struct ufs_change, link);

        if ((affects(change->path, path, below) && (below || !change->copies)) ||
            affects(change->other, path, below)) {
            return false;
        }
    }
    for (uint64_t at = moment + 1; at <= guard->moment; at++) {
        const char *ended = guard->log[at % LOG_COUNT];

        if (ended == NULL || affects(ended, path, below)) {
            return false;
        }
    }
    return true;
}

bool ufs_guard_unchanged(const struct ufs_guard *guard, uint64_t moment, const char *path)
{
    return is_unchanged(guard, moment, path, true);
}

bool ufs_guard_in_place(const struct ufs_guard *guard, uint64_t moment, const char *path)
{
    return is_unchanged(guard, moment, path, false);
}

/* Mark the child that contains @changed, or all if @changed is the directory or an ancestor. */
static bool touch_children(const struct ufs_children *children, const char *changed)
{
    size_t directory_bytes = strlen(children->directory), low = 0, high = children->count;

    if (path_has_prefix(children->directory, changed)) {
        memset(children->touched, true, children->count * sizeof(*children->touched));
        return children->count > 0;
    }
    if (!path_has_prefix(changed, children->directory)) {
        return false;
    }
    const char *name = changed + directory_bytes + (directory_bytes > 1); /* the root ends in '/' */
    size_t name_bytes = strcspn(name, "/");
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        const char *child = children->names[middle];
        int order = strncmp(name, child, name_bytes);

        if (order == 0 && child[name_bytes] == '\0') {
            children->touched[middle] = true;
            return true;
        }
        if (order > 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return false;
}

bool ufs_guard_touched(const struct ufs_guard *guard, uint64_t moment,
                       const struct ufs_children *children)
{
    bool any = false;

    memset(children->touched, false, children->count * sizeof(*children->touched));
    if (ufs_guard_overflowed(guard, moment)) {
        return touch_children(children, "/");
    }
    list_for_each (node, &guard->running) {
        const struct ufs_change *change = container_of(node, struct ufs_change, link);

        any |= touch_children(children, change->path);
        any |= change->other != NULL && touch_children(children, change->other);
    }
    for (uint64_t at = moment + 1; at <= guard->moment; at++) {
        const char *ended = guard->log[at % LOG_COUNT];

        any |= touch_children(children, ended == NULL ? "/" : ended);
    }
    return any;
}
