/* A point has a branch for each mount that it reaches into, and each branch a thread. Happy path:
 * branch_round() has the store tell what others change, compares all that is there, then takes over what it
 * hears, some names at a time. A store that tells nothing is compared again after a while.
 *
 * Ways to fail: the store is away, then nothing changes here, and everything is compared once it is back;
 * or some news were missed, then everything is compared as well. */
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

#define LISTEN_MS 100u       /* for news, at a time */
#define RETRY_FIRST_MS 1000u /* after a failure; twice as long after each further one */

struct active_sync {
    struct master *master;
    pthread_mutex_t lock; /* of the list */
    struct list_node branches;
    uint64_t keys_version;
    bool leads;
};

/* What one mount has of a point. */
struct branch {
    struct active_sync *sync;
    struct list_node link;
    pthread_t thread;
    pthread_mutex_t lock;
    pthread_cond_t changed;
    _Atomic bool stopping; /* set under the lock */
    _Atomic bool ended;
    _Atomic int state; /* enum active_sync_state */
    bool wanted;       /* active_sync_check()'s own */
    /* Its thread's own. */
    bool skip;               /* what is there already does not count */
    bool deaf;               /* the system does not let us watch so much: not tried again */
    struct ufs_watch *watch; /* NULL: the store tells nothing */
    struct ufs_events *news;
    bool missed; /* some of them */
    char watch_error[ALX_ERROR_MESSAGE_MAX], compare_error[ALX_ERROR_MESSAGE_MAX]; /* logged last */
    _Atomic long long compare_error_ms;
    /* Never changes. */
    int64_t mount_id;
    size_t mount_path_bytes; /* of the path; 0: the root */
    char path[];             /* in the namespace */
};

static uint64_t interval_ms(const struct branch *branch)
{
    return (uint64_t)conf_ms(branch->sync->master->conf,
                             CONF_ALLUXIO_MASTER_UFS_ACTIVE_SYNC_INTERVAL);
}

/* --- News --- */

static void hear(void *context, const struct ufs_event *heard)
{
    struct branch *branch = context;
    bool top = heard->directory[1] == '\0' && branch->mount_path_bytes > 0;
    char path[2 * PATH_BUFFER_BYTES];
    int bytes = snprintf(path, sizeof(path), "%.*s%s", (int)branch->mount_path_bytes, branch->path,
                         top ? "" : heard->directory);

    if (bytes <= (int)LIMIT_PATH_BYTES &&
        !ufs_events_add(branch->news, path, heard->name, heard->tree,
                        clock_mono_ms(branch->sync->master->clock))) {
        branch->missed = true;
    }
}

static void listen(struct branch *branch, uint32_t ms)
{
    struct alx_error err;

    if (branch->watch != NULL && !branch->missed &&
        ufs_watch_wait(branch->watch, ms, hear, branch, &err) != ALX_OK) {
        LOG_INFO("event=store_news_missed path=%s reason=\"%s\" action=compare_all",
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
    if (branch->deaf || ufs_mount_open(mount, false, &ufs, &err) != ALX_OK) {
        return; /* comparing says what is wrong with the store */
    }
    branch->news = ufs_events_new((size_t)conf_int(
        branch->sync->master->conf, CONF_ALLUXIO_MASTER_UFS_ACTIVE_SYNC_MAX_ACTIVITIES));
    if (branch->news != NULL &&
        ufs_watch_open(ufs, within[0] == '\0' ? "/" : within, &branch->watch, &err) == ALX_OK) {
        branch->watch_error[0] = '\0';
        return;
    }
    branch->deaf = branch->news != NULL && err.code == ALX_RESOURCE_EXHAUSTED;
    if (branch->news != NULL && strcmp(branch->watch_error, err.message) != 0) {
        memcpy(branch->watch_error, err.message, sizeof(err.message));
        LOG_INFO("event=store_not_heard path=%s reason=\"%s\" action=compare interval_ms=%" PRIu64,
                 log_text(branch->path), log_text(err.message), interval_ms(branch));
    }
}

static void end_listening(struct branch *branch)
{
    ufs_watch_close(branch->watch);
    ufs_events_free(branch->news);
    branch->watch = NULL;
    branch->news = NULL;
}

/* --- Comparing --- */

struct comparison {
    struct sync_request request;
    sem_t done;
};

static void compared(struct sync_request *request)
{
    sem_post(&container_of(request, struct comparison, request)->done);
}

/* Goes on listening meanwhile, since the system keeps few news. */
static void await(struct branch *branch, struct comparison *comparison)
{
    struct timespec until;

    do {
        listen(branch, 0);
        (void)clock_gettime(CLOCK_REALTIME, &until);
        until.tv_nsec += LISTEN_MS * 1000000;
        until.tv_sec += until.tv_nsec / 1000000000;
        until.tv_nsec %= 1000000000;
    } while (sem_timedwait(&comparison->done, &until) != 0);
}

/* False: not now. What no other time will change is passed over. */
static bool compare(struct branch *branch, const char *path, enum sync_depth depth)
{
    struct comparison comparison = {
        .request = {.path = path, .depth = depth, .load = SYNC_LOAD_ALWAYS, .done = compared}};
    struct alx_error err = {0};

    sem_init(&comparison.done, 0, 0);
    if (ufs_sync_start(branch->sync->master->sync, &comparison.request, &err) == ALX_OK) {
        await(branch, &comparison);
        err = comparison.request.error;
    }
    sem_destroy(&comparison.done);
    if (err.code == ALX_OK) {
        return true;
    }
    if (strcmp(branch->compare_error, err.message) != 0 &&
        log_every(&branch->compare_error_ms, 10000)) {
        memcpy(branch->compare_error, err.message, sizeof(err.message));
        LOG_WARN("event=active_sync_failed path=%s reason=\"%s\"", log_text(path),
                 log_text(err.message));
    }
    return err.code == ALX_PERMISSION_DENIED || err.code == ALX_INVALID_ARGUMENT;
}

/* False: not now. */
static bool take_over(struct branch *branch, const struct store_change *change)
{
    char path[PATH_BUFFER_BYTES];
    bool done = true;

    if (change->tree || change->whole) {
        return compare(branch, change->path, change->tree ? SYNC_IN_MOUNT : SYNC_CHILDREN);
    }
    for (size_t i = 0; done && i < change->name_count; i++) {
        if (change->names[i][0] == '\0') {
            done = compare(branch, change->path, SYNC_SELF);
        } else if (path_join(change->path, change->names[i], path)) {
            done = compare(branch, path, SYNC_SELF);
        }
    }
    return done;
}

static void take_over_news(struct branch *branch)
{
    const struct master *master = branch->sync->master;
    uint64_t busy_max_ms =
        interval_ms(branch) *
        (uint64_t)conf_int(master->conf, CONF_ALLUXIO_MASTER_UFS_ACTIVE_SYNC_MAX_AGE);
    uint64_t now_ms = clock_mono_ms(master->clock);
    struct store_change *change;

    while (!branch->missed && !atomic_load(&branch->stopping) &&
           (change = ufs_events_take(branch->news, now_ms, busy_max_ms)) != NULL) {
        if (take_over(branch, change)) {
            store_change_free(change);
        } else if (!ufs_events_put_back(branch->news, change, clock_mono_ms(master->clock))) {
            branch->missed = true;
        }
    }
}

/* --- A branch's thread --- */

/* False: it is to end. */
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

/* From comparing everything until that is to be done again. False: it could not be done. */
static bool branch_round(struct branch *branch, bool *out_heard)
{
    struct ufs_mount *mount;
    struct alx_error err;

    if (ufs_mounts_get(branch->sync->master->mounts, branch->mount_id, &mount, &err) != ALX_OK) {
        return false; /* unmounted: the branch will end */
    }
    begin_listening(branch, mount);
    bool done = branch->skip || compare(branch, branch->path, SYNC_IN_MOUNT);
    if (done && !branch->skip) {
        atomic_store(&branch->state, ACTIVE_SYNC_DONE);
    }
    branch->skip = branch->skip && !done;
    *out_heard = branch->watch != NULL;
    while (done && branch->watch != NULL && !branch->missed && branch_wait(branch, 0)) {
        listen(branch, LISTEN_MS);
        take_over_news(branch);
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

/* --- Which branches there are --- */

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

/* Takes the branch. @old: its point was there before this master led, so much may have changed since. */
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

/* Those that have ended, or with @all every one of them. */
static void join(struct active_sync *sync, bool all)
{
    for (struct list_node *node = sync->branches.next, *next; node != &sync->branches;
         node = next) {
        struct branch *branch = container_of(node, struct branch, link);

        next = node->next;
        if (all || atomic_load(&branch->ended)) {
            (void)pthread_join(branch->thread, NULL);
            list_remove(&branch->link);
            branch_free(branch);
        }
    }
}

struct looking {
    struct active_sync *sync;
    struct list_node begun; /* branches without a thread */
    bool failed;
};

static void want(struct looking *looking, const char *path, const struct mount_view *mount)
{
    struct branch *branch;

    list_for_each (node, &looking->sync->branches) {
        branch = container_of(node, struct branch, link);
        if (branch->mount_id == mount->id && strcmp(branch->path, path) == 0 &&
            !atomic_load(&branch->stopping)) {
            branch->wanted = true;
            return;
        }
    }
    branch = branch_new(looking->sync, path, mount);
    if (branch == NULL) {
        looking->failed = true;
    } else {
        list_push_back(&looking->begun, &branch->link);
    }
}

bool active_sync_covers(const struct namespace *ns, const char *path)
{
    char at[PATH_BUFFER_BYTES], above[PATH_BUFFER_BYTES];

    (void)snprintf(at, sizeof(at), "%s", path);
    while (namespace_key(ns, SYNC_POINT_SPACE, at) == NULL) {
        if (strcmp(at, "/") == 0) {
            return false;
        }
        path_parent(at, above);
        memcpy(at, above, sizeof(at));
    }
    return true;
}

static void look_at_point(void *context, const char *space, const char *point, const char *value)
{
    struct looking *looking = context;
    const struct namespace *ns = looking->sync->master->ns;
    char above[PATH_BUFFER_BYTES];
    struct mount_view mount;

    (void)space;
    (void)value;
    path_parent(point, above);
    if ((strcmp(point, "/") != 0 && active_sync_covers(ns, above)) ||
        !namespace_mount_of(ns, point, &mount, NULL)) {
        return;
    }
    want(looking, point, &mount);
    for (size_t i = 0; namespace_mount_at(ns, i, &mount); i++) {
        if (strcmp(mount.path, point) != 0 && path_has_prefix(mount.path, point)) {
            want(looking, mount.path, &mount);
        }
    }
}

static void follow_points(struct active_sync *sync, struct looking *looking, bool leads)
{
    struct list_node *begun;

    list_for_each (node, &sync->branches) {
        struct branch *branch = container_of(node, struct branch, link);

        if (!branch->wanted) {
            branch_stop(branch);
        }
    }
    while ((begun = list_pop_front(&looking->begun)) != NULL) {
        if (!branch_start(container_of(begun, struct branch, link), !sync->leads)) {
            looking->failed = true;
        }
    }
    sync->leads = leads;
}

void active_sync_check(struct active_sync *sync)
{
    struct namespace *ns = sync->master->ns;
    struct looking looking = {.sync = sync};
    bool leads = journal_phase(sync->master->journal) == JOURNAL_LEADER;

    list_init(&looking.begun);
    pthread_mutex_lock(&sync->lock);
    join(sync, false);
    namespace_rdlock(ns);
    uint64_t version = namespace_keys_version(ns);
    bool changed = leads != sync->leads || (leads && version != sync->keys_version);
    if (changed) {
        list_for_each (node, &sync->branches) {
            container_of(node, struct branch, link)->wanted = false;
        }
    }
    if (changed && leads) {
        namespace_keys(ns, SYNC_POINT_SPACE, look_at_point, &looking);
    }
    namespace_rdunlock(ns);
    if (changed) {
        follow_points(sync, &looking, leads);
        sync->keys_version = looking.failed ? 0 : version; /* 0: look again */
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

/* --- Life --- */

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
    join(sync, true);
    pthread_mutex_destroy(&sync->lock);
    free(sync);
}
