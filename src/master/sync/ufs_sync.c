/* Sync requests and the caches of earlier results. ufs_sync_is_fresh() is the fast path. Otherwise
 * ufs_sync_start() joins or starts a flight: one run in the mount's pool, shared by equal requests.
 * flight_run() executes it (ufs_sync_run.c) and completes the requests. */
#include "master/sync/ufs_sync_internal.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/assert.h"
#include "common/base/path.h"

#define NOTIFIED_MS 2000 /* all client caches have seen a mark by then */
#define MARKS_MAX 100000u
#define SETTLED_MAX 16u /* requests that get progress callbacks; others wait for the end */

/* One run and its waiters. A sync request must see the UFS as of now or later, so it can join only
 * a run that has not started. Otherwise it waits for the next run. */
struct flight {
    struct sync_task task; /* its path is the end of @key */
    struct pool_job job;
    struct ufs_mount *mount;
    struct list_node now, next; /* of sync_request */
    bool started;
    int64_t interval_ms; /* the smallest among the waiters */
    size_t key_bytes;
    char key[];
};

enum alx_code ufs_sync_new(struct master *master, struct ufs_sync **out_sync, struct alx_error *err)
{
    struct ufs_sync *sync = calloc(1, sizeof(*sync));
    int64_t capacity = conf_int(master->conf, CONF_ALLUXIO_MASTER_UFS_PATH_CACHE_CAPACITY);
    bool remember = conf_int(master->conf, CONF_ALLUXIO_MASTER_UFS_PATH_CACHE_THREADS) > 0;

    if (sync != NULL) {
        sync->absent = path_cache_new(remember && capacity > 0 ? (size_t)capacity : 0);
        sync->times = path_cache_new(capacity > 0 ? (size_t)capacity : 0);
        sync->marks = path_cache_new(MARKS_MAX);
    }
    if (sync == NULL || sync->absent == NULL || sync->times == NULL || sync->marks == NULL) {
        ufs_sync_free(sync);
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory for the metadata sync");
    }
    sync->master = master;
    pthread_mutex_init(&sync->lock, NULL);
    pthread_cond_init(&sync->covers_ended, NULL);
    sync->ops = metric_counter("Master.MetadataSyncOpsCount", "Metadata syncs requested");
    sync->successes = metric_counter("Master.MetadataSyncSuccess", "Metadata syncs done");
    sync->failures = metric_counter("Master.MetadataSyncFail", "Metadata syncs failed");
    sync->no_changes =
        metric_counter("Master.MetadataSyncNoChange", "Metadata syncs that changed nothing");
    sync->skipped =
        metric_counter("Master.MetadataSyncSkipped", "Metadata syncs skipped by their interval");
    sync->time_ms = metric_counter("Master.MetadataSyncTimeMs", "Time spent in metadata syncs");
    *out_sync = sync;
    return ALX_OK;
}

void ufs_sync_free(struct ufs_sync *sync)
{
    if (sync == NULL) {
        return;
    }
    ALX_ASSERT(sync->flights.count == 0);
    path_cache_free(sync->absent);
    path_cache_free(sync->times);
    path_cache_free(sync->marks);
    map_deinit(&sync->flights);
    pthread_cond_destroy(&sync->covers_ended);
    pthread_mutex_destroy(&sync->lock);
    free(sync);
}

void ufs_sync_stop(struct ufs_sync *sync)
{
    atomic_store(&sync->stopping, true);
}

/* --- Caches --- */

/* Return true if @path was synced to @depth within @interval_ms. */
static bool was_synced(struct ufs_sync *sync, const char *path, int64_t mount_id,
                       enum sync_depth depth, int64_t interval_ms)
{
    int64_t since = sync_now_ms(sync) - interval_ms;
    char at[PATH_BUFFER_BYTES];
    struct path_note note;

    if (interval_ms == 0) {
        return false;
    }
    (void)snprintf(at, sizeof(at), "%s", path);
    for (unsigned above = 0;; above++) {
        if (path_cache_get(sync->times, at, &note) && note.mount_id == mount_id) {
            int64_t time_ms = note.recursive_ms;

            if (above == 0 && depth == SYNC_SELF && note.self_ms > time_ms) {
                time_ms = note.self_ms;
            }
            if (((above == 0 && depth == SYNC_CHILDREN) || (above == 1 && depth == SYNC_SELF)) &&
                note.children_ms > time_ms) {
                time_ms = note.children_ms;
            }
            if (time_ms != 0 && time_ms >= since) {
                return true;
            }
        }
        if (strcmp(at, "/") == 0) {
            return false;
        }
        path_parent(at, at);
    }
}

/* Return true if the first missing component is cached as absent. If only a later one is, the
 * earlier ones exist in the UFS and are being loaded, and a create must wait for them. */
static bool is_absent(struct ufs_sync *sync, const char *path, const char *missing,
                      int64_t mount_id)
{
    size_t bytes = (size_t)(missing - path) + strcspn(missing, "/");
    char at[PATH_BUFFER_BYTES];
    struct path_note note;

    memcpy(at, path, bytes);
    at[bytes] = '\0';
    return path_cache_get(sync->absent, at, &note) && note.mount_id == mount_id;
}

void ufs_sync_forget_absent(struct ufs_sync *sync, const char *path, bool below)
{
    if (below) {
        path_cache_clear(sync->absent);
    } else {
        path_cache_forget(sync->absent, path);
    }
}

void ufs_sync_forget_all(struct ufs_sync *sync)
{
    path_cache_clear(sync->absent);
    path_cache_clear(sync->times);
}

/* Return a time later than the start of any running sync. */
static int64_t mark_ms(struct ufs_sync *sync)
{
    int64_t now_ms = sync_now_ms(sync) + 1;

    atomic_store(&sync->marked_ms, now_ms);
    return now_ms;
}

bool ufs_sync_needs_revalidation(const struct ufs_sync *sync)
{
    int64_t marked_ms = atomic_load(&sync->marked_ms);

    return atomic_load(&sync->path_intervals) ||
           (marked_ms != 0 && sync_now_ms(sync) - marked_ms < NOTIFIED_MS);
}

void ufs_sync_invalidate(struct ufs_sync *sync)
{
    atomic_store(&sync->invalidated_ms, mark_ms(sync));
}

void ufs_sync_mark_stale(struct ufs_sync *sync, const char *path)
{
    int64_t now_ms = mark_ms(sync);
    struct path_note note = {.self_ms = now_ms};
    char at[PATH_BUFFER_BYTES];

    path_cache_forget(sync->absent, path);
    if (path_cache_free_slots(sync->marks) <= path_depth(path)) {
        ufs_sync_invalidate(sync); /* rather than evict a mark */
        path_cache_clear(sync->marks);
        return;
    }
    (void)snprintf(at, sizeof(at), "%s", path);
    for (;;) {
        path_cache_put(sync->marks, at, &note);
        if (strcmp(at, "/") == 0) {
            break;
        }
        note = (struct path_note){.children_ms = note.self_ms, .recursive_ms = now_ms};
        path_parent(at, at);
    }
    atomic_store(&sync->marked, true);
}

static int64_t later(int64_t a, int64_t b)
{
    return a > b ? a : b;
}

/* Return when a path that such a request covers was last marked stale, or 0. */
static int64_t marked_ms(struct ufs_sync *sync, const char *path, enum sync_depth depth)
{
    char at[PATH_BUFFER_BYTES];
    struct path_note note;
    int64_t found_ms = 0;

    if (!atomic_load_explicit(&sync->marked, memory_order_relaxed)) {
        return 0;
    }
    if (depth != SYNC_SELF && path_cache_get(sync->marks, path, &note)) {
        found_ms = depth == SYNC_CHILDREN ? note.children_ms : note.recursive_ms;
    }
    (void)snprintf(at, sizeof(at), "%s", path);
    for (;;) {
        if (path_cache_get(sync->marks, at, &note)) {
            found_ms = later(found_ms, note.self_ms);
        }
        if (strcmp(at, "/") == 0) {
            return found_ms;
        }
        path_parent(at, at);
    }
}

static bool is_fresh(struct ufs_sync *sync, const char *path, const struct namespace_lookup *found,
                     const struct sync_task *task)
{
    const struct inode_view *inode = &found->inode;

    if (task->interval_ms >= 0) {
        bool ours = found->found && !inode->directory && inode->persistence != INODE_PERSISTED;

        if (!ours && !was_synced(sync, path, found->mount.id, task->depth, task->interval_ms)) {
            return false;
        }
        metric_add(sync->skipped, 1);
    }
    /* An unpersisted inode has nothing below it in the UFS. */
    if (task->load == SYNC_LOAD_NEVER || inode->persistence != INODE_PERSISTED) {
        return true;
    }
    if (!found->found) {
        return found->through_file ||
               (task->load == SYNC_LOAD_UNLISTED && inode->children_loaded) ||
               (task->load != SYNC_LOAD_ALWAYS &&
                is_absent(sync, path, found->missing, found->mount.id));
    }
    if (task->depth == SYNC_SELF || !inode->directory) {
        return true;
    }
    if (task->load == SYNC_LOAD_ALWAYS || !inode->children_loaded) {
        return false;
    }
    struct path_note note;
    return task->depth == SYNC_CHILDREN ||
           (path_cache_get(sync->times, path, &note) && note.recursive_ms != 0);
}

void ufs_sync_lead(struct ufs_sync *sync, bool alone)
{
    struct namespace_counts counts;
    int64_t wait_ms = alone ? conf_ms(sync->master->conf, CONF_ALLUXIO_USER_RPC_RETRY_MAX_SLEEP)
                            : journal_election_ms(sync->master->journal);

    /* Entries from an earlier term are stale: other leaders have changed the UFS. */
    path_cache_clear(sync->absent);
    namespace_rdlock(sync->master->ns);
    namespace_counts(sync->master->ns, &counts);
    namespace_rdunlock(sync->master->ns);
    if (counts.files + counts.directories > 1) { /* an empty namespace has no interrupted changes */
        atomic_store(&sync->loads_at_once, alone);
        atomic_store(&sync->settled_ms, sync_now_ms(sync) + wait_ms);
    }
}

bool ufs_sync_is_settled(const struct ufs_sync *sync)
{
    return sync_now_ms(sync) >= atomic_load(&sync->settled_ms);
}

int64_t ufs_sync_interval(struct ufs_sync *sync, const char *path, enum sync_depth depth,
                          int64_t wanted_ms)
{
    int64_t since_ms = later(atomic_load_explicit(&sync->invalidated_ms, memory_order_relaxed),
                             marked_ms(sync, path, depth));

    if (since_ms == 0) {
        return wanted_ms;
    }
    int64_t age_ms = later(sync_now_ms(sync) - since_ms, 0);
    return wanted_ms >= 0 && wanted_ms < age_ms ? wanted_ms : age_ms;
}

static void note_interval(void *context, const char *space, const char *key, const char *value)
{
    bool *any = context;

    (void)space;
    (void)value;
    *any = *any || strcmp(key, CONF_ALLUXIO_USER_FILE_METADATA_SYNC_INTERVAL) == 0;
}

void ufs_sync_keys_changed(struct ufs_sync *sync)
{
    bool any = false;

    namespace_rdlock(sync->master->ns);
    namespace_keys(sync->master->ns, PATH_CONF_SPACE, note_interval, &any);
    namespace_rdunlock(sync->master->ns);
    atomic_store(&sync->path_intervals, any);
}

int64_t ufs_sync_path_interval(struct ufs_sync *sync, const char *path, int64_t otherwise_ms)
{
    char at[PATH_BUFFER_BYTES];
    const char *value;
    struct alx_error err;
    int64_t ms;

    if (!atomic_load_explicit(&sync->path_intervals, memory_order_relaxed)) {
        return otherwise_ms;
    }
    namespace_rdlock(sync->master->ns);
    value = namespace_path_default(sync->master->ns, path,
                                   CONF_ALLUXIO_USER_FILE_METADATA_SYNC_INTERVAL, at);
    if (value == NULL || conf_parse_ms(value, &ms, &err) != ALX_OK) {
        ms = otherwise_ms;
    }
    namespace_rdunlock(sync->master->ns);
    return ms;
}

bool ufs_sync_is_fresh(struct ufs_sync *sync, const char *path, enum sync_depth depth,
                       enum sync_load load, int64_t interval_ms)
{
    struct sync_task task = {.depth = depth,
                             .load = load,
                             .interval_ms = ufs_sync_interval(sync, path, depth, interval_ms)};
    struct namespace_lookup found;

    namespace_rdlock(sync->master->ns);
    namespace_lookup(sync->master->ns, path, NULL, NULL, &found);
    bool fresh = is_fresh(sync, path, &found, &task);
    namespace_rdunlock(sync->master->ns);
    return fresh;
}

enum alx_code ufs_sync_check(struct ufs_sync *sync, const char *path,
                             struct sync_findings *findings, struct alx_error *err)
{
    struct sync_task task = {.sync = sync,
                             .path = path,
                             .depth = SYNC_RECURSIVE,
                             .load = SYNC_LOAD_NEVER,
                             .findings = findings};

    return sync_task_run(&task, err);
}

/* --- Runs and waiters --- */

static void complete_requests(struct list_node *waiting, const struct alx_error *error)
{
    struct list_node *node;

    while ((node = list_pop_front(waiting)) != NULL) {
        struct sync_request *request = container_of(node, struct sync_request, link);

        request->error = *error;
        request->done(request);
    }
}

static void report_progress(struct sync_task *task, const char *path)
{
    struct flight *flight = container_of(task, struct flight, task);
    struct sync_request *requests[SETTLED_MAX];
    struct list_node *node;
    size_t count = 0;

    /* The requests stay valid until this thread completes them. */
    pthread_mutex_lock(&task->sync->lock);
    for (node = flight->now.next; node != &flight->now && count < SETTLED_MAX; node = node->next) {
        requests[count] = container_of(node, struct sync_request, link);
        count += requests[count]->settled != NULL;
    }
    pthread_mutex_unlock(&task->sync->lock);
    for (size_t i = 0; i < count; i++) {
        requests[i]->settled(requests[i], path);
    }
}

static void flight_run(struct pool_job *job)
{
    struct flight *flight = container_of(job, struct flight, job);
    struct sync_task *task = &flight->task;
    struct ufs_sync *sync = task->sync;
    bool again;

    do {
        struct alx_error err = {0};
        struct list_node done;
        uint64_t start_ms = clock_mono_ms(sync->master->clock);

        list_init(&done);
        pthread_mutex_lock(&sync->lock);
        flight->started = true;
        task->changes = 0;
        task->interval_ms = flight->interval_ms;
        task->settled = flight->interval_ms < 0 ? report_progress : NULL;
        pthread_mutex_unlock(&sync->lock);
        metric_add(sync->ops, 1);
        enum alx_code code = sync_task_run(task, &err);
        if (code == ALX_OK) {
            alx_error_clear(&err); /* left by an intermediate call, such as a stat */
        }
        metric_add(code == ALX_OK ? sync->successes : sync->failures, 1);
        metric_add(sync->no_changes, code == ALX_OK && task->changes == 0);
        metric_add(sync->time_ms, (int64_t)(clock_mono_ms(sync->master->clock) - start_ms));
        pthread_mutex_lock(&sync->lock);
        list_splice_back(&done, &flight->now);
        list_splice_back(&flight->now, &flight->next);
        again = !list_empty(&flight->now);
        if (!again) {
            (void)map_remove_text(&sync->flights, flight->key, flight->key_bytes);
        }
        pthread_mutex_unlock(&sync->lock);
        complete_requests(&done, &err);
    } while (again);
    ufs_mount_unref(flight->mount);
    free(flight);
}

static struct flight *flight_new(struct ufs_sync *sync, const struct sync_request *request,
                                 const char *key)
{
    size_t key_bytes = strlen(key);
    struct flight *flight = malloc(sizeof(*flight) + key_bytes + 1);

    if (flight == NULL) {
        return NULL;
    }
    *flight =
        (struct flight){.task = {.sync = sync, .depth = request->depth, .load = request->load},
                        .job = {.run = flight_run},
                        .interval_ms = request->interval_ms,
                        .key_bytes = key_bytes};
    memcpy(flight->key, key, key_bytes + 1);
    flight->task.path = flight->key + key_bytes - strlen(request->path);
    list_init(&flight->now);
    list_init(&flight->next);
    return flight;
}

/* Start a run for the first request for a path. Under the lock. */
static enum alx_code flight_start(struct ufs_sync *sync, struct sync_request *request,
                                  const char *key, struct ufs_mount *mount, struct alx_error *err)
{
    struct flight *flight = flight_new(sync, request, key);

    if (flight == NULL || !map_put_text(&sync->flights, flight->key, flight->key_bytes, flight)) {
        free(flight);
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory for a metadata sync");
    }
    flight->mount = ufs_mount_ref(mount);
    list_push_back(&flight->now, &request->link);
    enum alx_code code = pool_submit(mount->pool, &flight->job, err);
    if (code != ALX_OK) {
        (void)map_remove_text(&sync->flights, flight->key, flight->key_bytes);
        list_remove(&request->link);
        ufs_mount_unref(flight->mount);
        free(flight);
    }
    return code;
}

enum alx_code ufs_sync_start(struct ufs_sync *sync, struct sync_request *request,
                             struct alx_error *err)
{
    char key[PATH_BUFFER_BYTES + 8];
    struct ufs_mount *mount = NULL;
    struct mount_view view;
    enum alx_code code;

    namespace_rdlock(sync->master->ns);
    int64_t mount_id =
        namespace_mount_of(sync->master->ns, request->path, &view, NULL) ? view.id : 0;
    namespace_rdunlock(sync->master->ns);
    code = ufs_mounts_get(sync->master->mounts, mount_id, &mount, err);
    if (code != ALX_OK) {
        return code;
    }
    alx_error_clear(&request->error);
    list_init(&request->link);
    request->interval_ms =
        ufs_sync_interval(sync, request->path, request->depth, request->interval_ms);
    (void)snprintf(key, sizeof(key), "%d%d%c%s", (int)request->depth, (int)request->load,
                   request->interval_ms >= 0 ? 'c' : 'l', request->path);
    pthread_mutex_lock(&sync->lock);
    struct flight *flight = map_get_text(&sync->flights, key, strlen(key));
    if (flight == NULL) {
        code = flight_start(sync, request, key, mount, err);
    } else {
        bool wait = flight->started && request->interval_ms >= 0;

        list_push_back(wait ? &flight->next : &flight->now, &request->link);
        if (request->interval_ms < flight->interval_ms) {
            flight->interval_ms = request->interval_ms;
        }
    }
    pthread_mutex_unlock(&sync->lock);
    ufs_mount_unref(mount);
    return code;
}
