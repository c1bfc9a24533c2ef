/* A sync point has one branch, with its own thread, for each mount that it spans. branch_round()
 * subscribes to the UFS's change events, does a full sync, and then applies the events in batches.
 * A UFS without events is synced periodically.
 *
 * While the UFS is unavailable nothing changes. A full sync follows when it is back, and whenever
 * events were lost. */
#include "master/sync/active_sync.h"

#include <inttypes.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/base/cond.h"
#include "common/base/log.h"
#include "master/parts.h"
#include "master/sync/ufs_events.h"
#include "master/sync/ufs_sync.h"
#include "master/ufs/ufs_mounts.h"

#define LISTEN_MS 100u       /* timeout of one wait for events */
#define RETRY_FIRST_MS 1000u /* initial backoff; doubles with each failure */

struct active_sync {
    struct master *master;
    pthread_mutex_t lock; /* of the list */
    struct list_node branches;
    uint64_t keys_version;
    bool leads;
};

/* The part of a sync point within one mount. */
struct branch {
    struct active_sync *sync;
    struct list_node link;
    pthread_t thread;
    pthread_mutex_t lock;
    pthread_cond_t changed;
    _Atomic bool stopping; /* set under the lock */
    _Atomic bool ended;
    _Atomic int state; /* enum active_sync_state */
    bool wanted;       /* private to active_sync_check() */
    /* Private to the branch's thread. */
    bool skip;               /* skip the initial sync */
    bool watch_limit_hit;    /* the system's watch limit was hit; not retried */
    struct ufs_watch *watch; /* NULL: no change events */
    struct ufs_events *events;
    bool missed; /* events were lost */
    char watch_error[ALX_ERROR_MESSAGE_MAX], sync_error[ALX_ERROR_MESSAGE_MAX]; /* logged last */
    _Atomic long long sync_error_ms;
    /* Immutable. */
    int64_t mount_id;
    size_t mount_path_bytes; /* of the path; 0: the root */
    char path[];             /* in the namespace */
};

static uint64_t interval_ms(const struct branch *branch)
{
    return (uint64_t)conf_ms(branch->sync->master->conf,
                             CONF_ALLUXIO_MASTER_UFS_ACTIVE_SYNC_INTERVAL);
}

/* --- Change events --- */

static void on_ufs_event(void *context, const struct ufs_event *heard)
{
    struct branch *branch = context;
    bool top = heard->directory[1] == '\0' && branch->mount_path_bytes > 0;
    char path[2 * PATH_BUFFER_BYTES];
    int bytes = snprintf(path, sizeof(path), "%.*s%s", (int)branch->mount_path_bytes, branch->path,
                         top ? "" : heard->directory);

    if (bytes <= (int)LIMIT_PATH_BYTES &&
        !ufs_events_add(branch->events, path, heard->name, heard->tree,
                        clock_mono_ms(branch->sync->master->clock))) {
        branch->missed = true;
    }
}

static void poll_events(struct branch *branch, uint32_t ms)
{
    struct alx_error err;

    if (branch->watch != NULL && !branch->missed &&
        ufs_watch_wait(branch->watch, ms, on_ufs_event, branch, &err) != ALX_OK) {
        LOG_INFO("event=ufs_events_lost path=%s reason=\"%s\" action=full_sync",
                 log_text(branch->path), log_text(err.message));
        branch->missed = true;
    }
}

static void begin_listening(struct branch *branch, struct ufs_mount *mount)
{
    const char *within = branch->path + branch->mount_path_bytes;
    struct alx_error err;
    struct ufs *ufs;

    branch->missed = false;
    if (branch->watch_limit_hit || ufs_mount_open(mount, false, &ufs, &err) != ALX_OK) {
        return; /* the sync will report the UFS error */
    }
    branch->events = ufs_events_new((size_t)conf_int(
        branch->sync->master->conf, CONF_ALLUXIO_MASTER_UFS_ACTIVE_SYNC_MAX_ACTIVITIES));
    if (branch->events != NULL &&
        ufs_watch_open(ufs, within[0] == '\0' ? "/" : within, &branch->watch, &err) == ALX_OK) {
        branch->watch_error[0] = '\0';
        return;
    }
    branch->watch_limit_hit = branch->events != NULL && err.code == ALX_RESOURCE_EXHAUSTED;
    if (branch->events != NULL && strcmp(branch->watch_error, err.message) != 0) {
        memcpy(branch->watch_error, err.message, sizeof(err.message));
        LOG_INFO("event=ufs_watch_unavailable path=%s reason=\"%s\" action=periodic_sync "
                 "interval_ms=%" PRIu64,
                 log_text(branch->path), log_text(err.message), interval_ms(branch));
    }
}

static void end_listening(struct branch *branch)
{
    ufs_watch_close(branch->watch);
    ufs_events_free(branch->events);
    branch->watch = NULL;
    branch->events = NULL;
}

/* --- Syncing --- */

struct sync_wait {
    struct sync_request request;
    sem_t done;
};

static void on_sync_done(struct sync_request *request)
{
    sem_post(&container_of(request, struct sync_wait, request)->done);
}

/* Wait for the sync, draining events meanwhile because the kernel's queue is small. */
static void await_sync(struct branch *branch, struct sync_wait *sync_wait)
{
    struct timespec until;

    do {
        poll_events(branch, 0);
        (void)clock_gettime(CLOCK_REALTIME, &until);
        until.tv_nsec += LISTEN_MS * 1000000;
        until.tv_sec += until.tv_nsec / 1000000000;
        until.tv_nsec %= 1000000000;
    } while (sem_timedwait(&sync_wait->done, &until) != 0);
}

/* Sync @path. Returns false if it should be retried. Permanent errors are skipped. */
static bool sync_path(struct branch *branch, const char *path, enum sync_depth depth)
{
    struct sync_wait sync_wait = {
        .request = {.path = path, .depth = depth, .load = SYNC_LOAD_ALWAYS, .done = on_sync_done}};
    struct alx_error err = {0};

    sem_init(&sync_wait.done, 0, 0);
    if (ufs_sync_start(branch->sync->master->sync, &sync_wait.request, &err) == ALX_OK) {
        await_sync(branch, &sync_wait);
        err = sync_wait.request.error;
    }
    sem_destroy(&sync_wait.done);
    if (err.code == ALX_OK) {
        return true;
    }
    if (strcmp(branch->sync_error, err.message) != 0 && log_every(&branch->sync_error_ms, 10000)) {
        memcpy(branch->sync_error, err.message, sizeof(err.message));
        LOG_WARN("event=active_sync_failed path=%s reason=\"%s\"", log_text(path),
                 log_text(err.message));
    }
    return err.code == ALX_PERMISSION_DENIED || err.code == ALX_INVALID_ARGUMENT;
}

/* Sync what @change names. Returns false if it should be retried. */
static bool apply_change(struct branch *branch, const struct ufs_event_batch *change)
{
    char path[PATH_BUFFER_BYTES];
    bool done = true;

    if (change->tree || change->whole) {
        return sync_path(branch, change->path, change->tree ? SYNC_IN_MOUNT : SYNC_CHILDREN);
    }
    for (size_t i = 0; done && i < change->names.count; i++) {
        if (change->names.items[i][0] == '\0') {
            done = sync_path(branch, change->path, SYNC_SELF);
        } else if (path_join(change->path, change->names.items[i], path)) {
            done = sync_path(branch, path, SYNC_SELF);
        }
    }
    return done;
}

static void apply_events(struct branch *branch)
{
    const struct master *master = branch->sync->master;
    uint64_t busy_max_ms =
        interval_ms(branch) *
        (uint64_t)conf_int(master->conf, CONF_ALLUXIO_MASTER_UFS_ACTIVE_SYNC_MAX_AGE);
    uint64_t now_ms = clock_mono_ms(master->clock);
    struct ufs_event_batch *change;

    while (!branch->missed && !atomic_load(&branch->stopping) &&
           (change = ufs_events_take(branch->events, now_ms, busy_max_ms)) != NULL) {
        if (apply_change(branch, change)) {
            ufs_event_batch_free(change);
        } else if (!ufs_events_put_back(branch->events, change, clock_mono_ms(master->clock))) {
            branch->missed = true;
        }
    }
}

/* --- A branch's thread --- */

/* Sleep for @ms. Returns false if the branch is stopping. */
static bool branch_wait(struct branch *branch, uint64_t ms)
{
    uint64_t deadline_ns = cond_deadline_ns(ms);

    pthread_mutex_lock(&branch->lock);
    while (!branch->stopping && cond_wait_until(&branch->changed, &branch->lock, deadline_ns)) {
    }
    bool go_on = !branch->stopping;
    pthread_mutex_unlock(&branch->lock);
    return go_on;
}

/* Do a full sync, then follow events until another one is needed. Returns false on failure. */
static bool branch_round(struct branch *branch, bool *out_watched)
{
    struct ufs_mount *mount;
    struct alx_error err;

    if (ufs_mounts_get(branch->sync->master->mounts, branch->mount_id, &mount, &err) != ALX_OK) {
        return false; /* unmounted: the branch will end */
    }
    begin_listening(branch, mount);
    bool done = branch->skip || sync_path(branch, branch->path, SYNC_IN_MOUNT);
    if (done && !branch->skip) {
        atomic_store(&branch->state, ACTIVE_SYNC_DONE);
    }
    branch->skip = branch->skip && !done;
    *out_watched = branch->watch != NULL;
    while (done && branch->watch != NULL && !branch->missed && branch_wait(branch, 0)) {
        poll_events(branch, LISTEN_MS);
        apply_events(branch);
    }
    end_listening(branch);
    ufs_mount_unref(mount);
    return done;
}

static void *branch_run(void *context)
{
    struct branch *branch = context;
    uint64_t retry_ms = RETRY_FIRST_MS, wait_ms;
    bool heard = false;

    (void)pthread_setname_np(pthread_self(), "active-sync");
    do {
        if (branch_round(branch, &heard)) {
            retry_ms = RETRY_FIRST_MS;
            wait_ms = heard ? RETRY_FIRST_MS : interval_ms(branch);
        } else {
            wait_ms = retry_ms < interval_ms(branch) ? retry_ms : interval_ms(branch);
            retry_ms *= 2;
        }
    } while (branch_wait(branch, wait_ms));
    atomic_store(&branch->ended, true);
    return NULL;
}

/* --- Managing branches --- */

static void branch_free(struct branch *branch)
{
    pthread_cond_destroy(&branch->changed);
    pthread_mutex_destroy(&branch->lock);
    free(branch);
}

static void branch_stop(struct branch *branch)
{
    pthread_mutex_lock(&branch->lock);
    branch->stopping = true;
    pthread_cond_signal(&branch->changed);
    pthread_mutex_unlock(&branch->lock);
}

/* NULL: out of memory. */
static struct branch *branch_new(struct active_sync *sync, const char *path,
                                 const struct mount_view *mount)
{
    size_t bytes = strlen(path);
    struct branch *branch = calloc(1, sizeof(*branch) + bytes + 1);

    if (branch != NULL) {
        branch->sync = sync;
        branch->wanted = true;
        branch->mount_id = mount->id;
        branch->mount_path_bytes = strcmp(mount->path, "/") == 0 ? 0 : strlen(mount->path);
        memcpy(branch->path, path, bytes + 1);
        pthread_mutex_init(&branch->lock, NULL);
        pthread_cond_init(&branch->changed, NULL);
    }
    return branch;
}

/* Takes ownership of @branch. @old: the point predates this term, so a full sync is required. */
static bool branch_start(struct branch *branch, bool old)
{
    struct active_sync *sync = branch->sync;

    branch->skip = !old && !conf_bool(sync->master->conf,
                                      CONF_ALLUXIO_MASTER_UFS_ACTIVE_SYNC_INITIAL_SYNC_ENABLED);
    branch->state = branch->skip ? ACTIVE_SYNC_SKIPPED : ACTIVE_SYNC_RUNNING;
    if (pthread_create(&branch->thread, NULL, branch_run, branch) != 0) {
        branch_free(branch);
        return false;
    }
    list_push_back(&sync->branches, &branch->link);
    return true;
}

/* Join and free the branches that have ended, or all if @all. */
static void join_branches(struct active_sync *sync, bool all)
{
    list_for_each_safe (node, &sync->branches) {
        struct branch *branch = container_of(node, struct branch, link);

        if (all || atomic_load(&branch->ended)) {
            (void)pthread_join(branch->thread, NULL);
            list_remove(&branch->link);
            branch_free(branch);
        }
    }
}

struct point_scan {
    struct active_sync *sync;
    struct list_node begun; /* branches without a thread */
    bool failed;
};

static void want_branch(struct point_scan *point_scan, const char *path,
                        const struct mount_view *mount)
{
    struct branch *branch;

    list_for_each (node, &point_scan->sync->branches) {
        branch = container_of(node, struct branch, link);
        if (branch->mount_id == mount->id && strcmp(branch->path, path) == 0 &&
            !atomic_load(&branch->stopping)) {
            branch->wanted = true;
            return;
        }
    }
    branch = branch_new(point_scan->sync, path, mount);
    if (branch == NULL) {
        point_scan->failed = true;
    } else {
        list_push_back(&point_scan->begun, &branch->link);
    }
}

bool active_sync_covers(const struct namespace *ns, const char *path)
{
    char at[PATH_BUFFER_BYTES];

    (void)snprintf(at, sizeof(at), "%s", path);
    while (namespace_key(ns, SYNC_POINT_SPACE, at) == NULL) {
        if (strcmp(at, "/") == 0) {
            return false;
        }
        path_parent(at, at);
    }
    return true;
}

static void scan_point(void *context, const char *space, const char *point, const char *value)
{
    struct point_scan *point_scan = context;
    const struct namespace *ns = point_scan->sync->master->ns;
    char above[PATH_BUFFER_BYTES];
    struct mount_view mount;

    (void)space;
    (void)value;
    path_parent(point, above);
    if ((strcmp(point, "/") != 0 && active_sync_covers(ns, above)) ||
        !namespace_mount_of(ns, point, &mount, NULL)) {
        return;
    }
    want_branch(point_scan, point, &mount);
    for (size_t i = 0; namespace_mount_at(ns, i, &mount); i++) {
        if (strcmp(mount.path, point) != 0 && path_has_prefix(mount.path, point)) {
            want_branch(point_scan, mount.path, &mount);
        }
    }
}

static void follow_points(struct active_sync *sync, struct point_scan *point_scan, bool leads)
{
    struct list_node *begun;

    list_for_each (node, &sync->branches) {
        struct branch *branch = container_of(node, struct branch, link);

        if (!branch->wanted) {
            branch_stop(branch);
        }
    }
    while ((begun = list_pop_front(&point_scan->begun)) != NULL) {
        if (!branch_start(container_of(begun, struct branch, link), !sync->leads)) {
            point_scan->failed = true;
        }
    }
    sync->leads = leads;
}

void active_sync_check(struct active_sync *sync)
{
    struct namespace *ns = sync->master->ns;
    struct point_scan point_scan = {.sync = sync};
    bool leads = journal_phase(sync->master->journal) == JOURNAL_LEADER;

    list_init(&point_scan.begun);
    pthread_mutex_lock(&sync->lock);
    join_branches(sync, false);
    namespace_rdlock(ns);
    uint64_t version = namespace_keys_version(ns);
    bool changed = leads != sync->leads || (leads && version != sync->keys_version);
    if (changed) {
        list_for_each (node, &sync->branches) {
            container_of(node, struct branch, link)->wanted = false;
        }
    }
    if (changed && leads) {
        namespace_keys(ns, SYNC_POINT_SPACE, scan_point, &point_scan);
    }
    namespace_rdunlock(ns);
    if (changed) {
        follow_points(sync, &point_scan, leads);
        sync->keys_version = point_scan.failed ? 0 : version; /* 0 forces a retry */
    }
    pthread_mutex_unlock(&sync->lock);
}

enum active_sync_state active_sync_state(struct active_sync *sync, const char *point)
{
    bool any = false, running = false, skipped = false;

    pthread_mutex_lock(&sync->lock);
    list_for_each (node, &sync->branches) {
        struct branch *branch = container_of(node, struct branch, link);

        if (path_has_prefix(branch->path, point) || path_has_prefix(point, branch->path)) {
            any = true;
            running = running || atomic_load(&branch->state) == ACTIVE_SYNC_RUNNING;
            skipped = skipped || atomic_load(&branch->state) == ACTIVE_SYNC_SKIPPED;
        }
    }
    pthread_mutex_unlock(&sync->lock);
    return running || !any ? ACTIVE_SYNC_RUNNING : skipped ? ACTIVE_SYNC_SKIPPED : ACTIVE_SYNC_DONE;
}

/* --- Lifecycle --- */

struct active_sync *active_sync_new(struct master *master)
{
    struct active_sync *sync = calloc(1, sizeof(*sync));

    if (sync != NULL) {
        sync->master = master;
        pthread_mutex_init(&sync->lock, NULL);
        list_init(&sync->branches);
    }
    return sync;
}

void active_sync_free(struct active_sync *sync)
{
    if (sync == NULL) {
        return;
    }
    list_for_each (node, &sync->branches) {
        branch_stop(container_of(node, struct branch, link));
    }
    join_branches(sync, true);
    pthread_mutex_destroy(&sync->lock);
    free(sync);
}
