/* What a UFS has in the directories that come next in a walk through a tree (ufs_sync_tree.c): they are listed
 * side by side, while the names of the last one are taken into the namespace. Else each of them costs the time
 * that the store is away.
 *
 * Each such listing is a job in the pool of the mount. Whoever needs it before a thread has begun with it does
 * it himself, so nobody waits for a thread. A store that lists whole trees is asked for several small
 * directories by one job, with all that lies below them. */
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/map.h"
#include "common/base/path.h"
#include "master/sync/ufs_sync_run.h"

#define JOBS_MAX 8u           /* of which nothing was needed yet */
#define JOB_ENTRIES 10000u    /* that one for several directories is to find */
#define JOB_DIRECTORIES 1000u /* at most */
#define ALONE_ENTRIES                                                                              \
    500u /* in a directory that has a job of its own: one for several reads past their end */
#define ENTRIES_MAX 100000u /* of all jobs of a run, before their turn: some 20 MB */

struct sync_prefetch {
    atomic_uint refs; /* of the run and of the jobs */
    pthread_mutex_t lock;
    pthread_cond_t changed;
    size_t entries; /* under the lock */
    /* Of the run. */
    struct ahead_job *jobs;     /* the newest first */
    struct sync_listing *taken; /* the last one, out of a job that is still there */
    size_t width;               /* how many directories the next one is for */
};

/* A directory whose names are coming. */
struct open_listing {
    struct open_listing *above;
    struct sync_listing listing;
    size_t path_bytes;
};

struct ahead_job {
    struct pool_job job;
    atomic_uint refs;  /* of the run and of the pool */
    atomic_bool begun; /* by one of them */
    struct sync_prefetch *ahead;
    struct ufs_mount *mount;
    struct ufs *ufs;
    struct arena *arena;
    const char *within; /* the path in the mount in which the directories lie */
    const char **names;
    size_t count;
    uint64_t moment;
    /* Under the lock of @ahead. */
    const char *awaited; /* the directory that the run waits for; NULL: it does not */
    bool dropped, ended;
    size_t held;         /* entries that wait for their turn */
    struct map listings; /* whole ones, by their path in the mount */
    /* Of whoever does it, and when it has ended of the run. */
    size_t entries;
    struct open_listing *open;
    char path[PATH_BUFFER_BYTES]; /* of @open */
    bool stopped;
    /* Of the run. */
    struct ahead_job *next;
    const struct sync_level *level; /* to which the directories belong, and which of them */
    size_t first, end;
    bool used, measured;
};

static void unref_ahead(struct sync_prefetch *ahead)
{
    if (ahead != NULL && atomic_fetch_sub(&ahead->refs, 1) == 1) {
        (void)pthread_mutex_destroy(&ahead->lock);
        (void)pthread_cond_destroy(&ahead->changed);
        free(ahead);
    }
}

static void unref_job(struct ahead_job *job)
{
    struct map_slot slot;
    size_t cursor = 0;

    if (atomic_fetch_sub(&job->refs, 1) != 1) {
        return;
    }
    while (map_next(&job->listings, &cursor, &slot)) {
        free(((struct sync_listing *)slot.value)->children);
    }
    map_deinit(&job->listings);
    arena_free(job->arena);
    ufs_mount_unref(job->mount);
    unref_ahead(job->ahead);
    free(job);
}

/* --- What a job does --- */

/* With the lock. */
static bool has_room(const struct ahead_job *job)
{
    return job->ahead->entries < ENTRIES_MAX ||
           (job->awaited != NULL &&
            (job->held < 2 * JOB_ENTRIES || strcmp(job->path, job->awaited) == 0));
}

/* Wait until there is room for one more entry. False: stop. */
static bool take_room(struct ahead_job *job)
{
    struct sync_prefetch *ahead = job->ahead;

    (void)pthread_mutex_lock(&ahead->lock);
    /* Stores without trees may be taken for dead while they wait: ufs_silent_ms(). */
    if (!has_room(job) && ufs_lists_trees(job->ufs)) {
        bool may_wait = atomic_fetch_sub(&job->mount->spare_threads, 1) > 0;

        while (may_wait && !has_room(job) && job->awaited == NULL && !job->dropped) {
            (void)pthread_cond_wait(&ahead->changed, &ahead->lock);
        }
        (void)atomic_fetch_add(&job->mount->spare_threads, 1);
    }
    bool taken = !job->dropped && has_room(job);
    if (taken) {
        ahead->entries++;
        job->held++;
        job->entries++;
    }
    (void)pthread_mutex_unlock(&ahead->lock);
    return taken;
}

static bool enter(void *context, const char *name)
{
    struct ahead_job *job = context;
    struct open_listing *open = arena_zalloc(job->arena, sizeof(*open));
    size_t bytes = job->open != NULL ? job->open->path_bytes : strlen(job->within);
    size_t name_bytes = strlen(name);

    bytes -= bytes == 1; /* the root's */
    if (open == NULL || bytes + name_bytes + 2 > sizeof(job->path)) {
        job->stopped = true;
        return false;
    }
    job->path[bytes] = '/';
    memcpy(job->path + bytes + 1, name, name_bytes + 1);
    open->path_bytes = bytes + 1 + name_bytes;
    open->listing =
        (struct sync_listing){.arena = job->arena, .count_max = SIZE_MAX, .moment = job->moment};
    open->above = job->open;
    job->open = open;
    return true;
}

static bool visit(void *context, const char *name, const struct ufs_status *status)
{
    struct ahead_job *job = context;

    /* The tree below one directory may have any size. What is whole so far is used. */
    bool too_deep = job->open->above != NULL && job->entries >= 2 * JOB_ENTRIES;

    job->stopped =
        too_deep || !take_room(job) || !sync_listing_add(&job->open->listing, name, status);
    return !job->stopped;
}

static void leave(void *context)
{
    struct ahead_job *job = context;
    struct open_listing *open = job->open;
    const char *path = arena_strndup(job->arena, job->path, open->path_bytes);

    sync_listing_sort(&open->listing);
    (void)pthread_mutex_lock(&job->ahead->lock);
    if (path == NULL || !map_put_text(&job->listings, path, open->path_bytes, &open->listing)) {
        free(open->listing.children);
    }
    (void)pthread_cond_broadcast(&job->ahead->changed);
    (void)pthread_mutex_unlock(&job->ahead->lock);
    job->open = open->above;
    if (job->open != NULL) {
        job->path[job->open->path_bytes] = '\0';
    }
}

static void list_directories(struct ahead_job *job)
{
    const struct ufs_trees trees = {.path = job->within,
                                    .names = job->names,
                                    .count = job->count,
                                    .context = job,
                                    .enter = enter,
                                    .visit = visit,
                                    .leave = leave};
    struct alx_error err; /* told to who asks for the directory in its turn */

    (void)strcpy(job->path, job->within);
    if (ufs_lists_trees(job->ufs)) {
        (void)!ufs_list_trees(job->ufs, &trees, &err);
    } else if (enter(job, job->names[0])) {
        if (ufs_list(job->ufs, job->path, visit, job, &err) == ALX_OK && !job->stopped) {
            leave(job);
        }
    }
    for (; job->open != NULL; job->open = job->open->above) {
        free(job->open->listing.children);
    }
    (void)pthread_mutex_lock(&job->ahead->lock);
    job->ended = true;
    (void)pthread_cond_broadcast(&job->ahead->changed);
    (void)pthread_mutex_unlock(&job->ahead->lock);
}

/* True: nobody has begun it, and from now on only the caller may. */
static bool claim(struct ahead_job *job)
{
    return !atomic_exchange(&job->begun, true);
}

static void run_job(struct pool_job *pool_job)
{
    struct ahead_job *job = container_of(pool_job, struct ahead_job, job);

    if (claim(job)) {
        list_directories(job);
    }
    unref_job(job);
}

/* --- What the run does --- */

static void drop(struct ahead_job *job)
{
    struct sync_prefetch *ahead = job->ahead;

    (void)pthread_mutex_lock(&ahead->lock);
    job->dropped = true;
    ahead->entries -= job->held;
    (void)pthread_cond_broadcast(&ahead->changed);
    (void)pthread_mutex_unlock(&ahead->lock);
    (void)claim(job);
    unref_job(job);
}

/* Is the walk in one of its directories? Each level stands behind the one that it has come to. */
static bool is_at(const struct ahead_job *job)
{
    return job->first < job->level->next && job->level->next <= job->end;
}

static void drop_taken(struct sync_prefetch *ahead)
{
    if (ahead->taken != NULL) {
        free(ahead->taken->children);
        ahead->taken = NULL;
    }
}

static bool is_used_up(struct ahead_job *job)
{
    (void)pthread_mutex_lock(&job->ahead->lock);
    bool used_up = job->ended && job->listings.count == 0;
    (void)pthread_mutex_unlock(&job->ahead->lock);
    return used_up;
}

/* Forget what has been taken, and what lies behind the walk, which is about to take the next directory of
 * @top. */
static void drop_passed(struct sync_prefetch *ahead, const struct sync_level *top)
{
    struct ahead_job **link = &ahead->jobs;

    drop_taken(ahead);
    while (*link != NULL) {
        struct ahead_job *job = *link;
        bool passed = job->level->next >= job->end + (job->level == top ? 0 : 1);

        if (passed || (job->used && is_used_up(job))) {
            *link = job->next;
            drop(job);
        } else {
            link = &job->next;
        }
    }
}

/* Under the lock: the job that has the whole listing already. */
static struct ahead_job *find_job(const struct sync_run *run, const char *within)
{
    struct ahead_job *job = run->ahead->jobs;

    while (job != NULL &&
           (job->ufs != run->ufs || map_get_text(&job->listings, within, strlen(within)) == NULL)) {
        job = job->next;
    }
    return job;
}

static bool is_listed(const struct sync_run *run, const char *within)
{
    (void)pthread_mutex_lock(&run->ahead->lock);
    bool listed = find_job(run, within) != NULL;
    (void)pthread_mutex_unlock(&run->ahead->lock);
    return listed;
}

/* Will it be listed when its turn comes, in the mount that was asked last? */
static bool is_to_be_listed(const struct sync_run *run, const struct sync_place *place,
                            bool compare)
{
    const char *within = sync_within_mount(place, place->path);

    return place->missing == NULL && place->directory && place->persistence == INODE_PERSISTED &&
           place->mount_id == run->mount->mount_id && strcmp(within, "/") != 0 &&
           (compare || !place->children_loaded || run->task->load == SYNC_LOAD_ALWAYS) &&
           !is_listed(run, within);
}

static struct ahead_job *new_job(struct sync_run *run, struct sync_level *level, size_t width)
{
    struct ahead_job *job = calloc(1, sizeof(*job));

    if (job == NULL) {
        return NULL;
    }
    atomic_init(&job->refs, 1);
    job->job.run = run_job;
    job->ahead = run->ahead;
    (void)atomic_fetch_add(&run->ahead->refs, 1);
    job->mount = ufs_mount_ref(run->mount);
    job->ufs = run->ufs;
    job->moment = ufs_guard_now(run->sync->master->guard);
    job->level = level;
    job->first = level->asked;
    job->end = level->asked + width;
    job->arena = arena_new(SYNC_ARENA_BYTES);
    job->names = job->arena == NULL ? NULL : arena_alloc(job->arena, width * sizeof(*job->names));
    return job;
}

/* What has to be listed of the next directories of @level. False: nothing, or it is listed in its turn. */
static bool begin_job(struct sync_run *run, struct sync_level *level, bool compare)
{
    size_t left = level->names.count - level->asked;
    size_t width = ufs_lists_trees(run->ufs) ? run->ahead->width : 1;
    struct ahead_job *job = new_job(run, level, width < left ? width : left);
    char path[PATH_BUFFER_BYTES], parent[PATH_BUFFER_BYTES];
    struct alx_error ignored;
    struct sync_place place;

    if (job == NULL || job->names == NULL) {
        level->asked = level->names.count;
        if (job != NULL) {
            drop(job);
        }
        return false;
    }
    for (; level->asked < job->end; level->asked++) {
        if (!path_join(level->path, level->names.paths[level->asked], path)) {
            continue;
        }
        if (sync_look(run, path, &place) != ALX_OK) {
            alx_error_clear(run->err); /* told in its turn */
            continue;
        }
        if (is_to_be_listed(run, &place, compare)) {
            path_parent(sync_within_mount(&place, path), parent);
            job->names[job->count] = arena_strdup(job->arena, path_name(path));
            job->count += job->names[job->count] != NULL;
        }
    }
    job->within = job->count > 0 ? arena_strdup(job->arena, parent) : NULL;
    (void)atomic_fetch_add(&job->refs, 1);
    if (job->within == NULL || pool_submit(run->mount->pool, &job->job, &ignored) != ALX_OK) {
        unref_job(job);
        drop(job);
        return false;
    }
    job->next = run->ahead->jobs;
    run->ahead->jobs = job;
    return true;
}

static bool begin_ahead(struct sync_run *run)
{
    if (run->ahead == NULL) {
        run->ahead = calloc(1, sizeof(*run->ahead));
        if (run->ahead != NULL) {
            atomic_init(&run->ahead->refs, 1);
            run->ahead->width = 1;
            (void)pthread_mutex_init(&run->ahead->lock, NULL);
            (void)pthread_cond_init(&run->ahead->changed, NULL);
        }
    }
    return run->ahead != NULL;
}

/* The next ones are for as many directories as have some pages of names. */
static void measure(struct sync_prefetch *ahead, struct ahead_job *job)
{
    (void)pthread_mutex_lock(&ahead->lock);
    job->measured = job->ended;
    (void)pthread_mutex_unlock(&ahead->lock);
    if (job->measured) {
        size_t each = job->entries / job->count;

        ahead->width = job->stopped || each > ALONE_ENTRIES ? 1 : JOB_ENTRIES / (each + 1);
        ahead->width = ahead->width > JOB_DIRECTORIES ? JOB_DIRECTORIES : ahead->width;
    }
}

void sync_prefetch_look(struct sync_run *run, struct sync_level *top, bool compare)
{
    size_t waiting = 0;

    if (!begin_ahead(run)) {
        return;
    }
    drop_passed(run->ahead, top); /* in any case: the caller frees levels */
    if (run->mount == NULL) {
        return; /* the last one could not be opened */
    }
    for (struct ahead_job *job = run->ahead->jobs; job != NULL; job = job->next) {
        waiting += !job->used;
        if (!job->measured) {
            measure(run->ahead, job);
        }
    }
    for (struct sync_level *level = top; level != NULL && waiting < JOBS_MAX;
         level = level->above) {
        level->asked = level->asked < level->next ? level->next : level->asked;
        while (level->asked < level->names.count && waiting < JOBS_MAX) {
            waiting += begin_job(run, level, compare);
        }
    }
}

/* Too much has changed since for the listing to be compared. */
static bool is_lost(const struct sync_run *run, uint64_t moment)
{
    struct ufs_guard *guard = run->sync->master->guard;

    ufs_guard_lock(guard);
    bool lost = ufs_guard_lost(guard, moment);
    ufs_guard_unlock(guard);
    return lost;
}

/* With the lock: until the job has the listing, or has ended without it. */
static struct ahead_job *wait_for(struct sync_run *run, struct ahead_job *job, const char *within)
{
    struct sync_prefetch *ahead = run->ahead;
    struct ahead_job *found;

    job->awaited = within;
    job->used = true;
    (void)pthread_cond_broadcast(&ahead->changed);
    if (claim(job)) {
        (void)pthread_mutex_unlock(&ahead->lock);
        list_directories(job);
        (void)pthread_mutex_lock(&ahead->lock);
    }
    while ((found = find_job(run, within)) == NULL && !job->ended) {
        (void)pthread_cond_wait(&ahead->changed, &ahead->lock);
    }
    job->awaited = NULL;
    return found;
}

struct sync_listing *sync_prefetch_take(struct sync_run *run, const char *within)
{
    struct sync_prefetch *ahead = run->ahead;
    struct ahead_job *job, *next;

    if (ahead == NULL) {
        return NULL;
    }
    drop_taken(ahead);
    (void)pthread_mutex_lock(&ahead->lock);
    job = find_job(run, within);
    for (next = ahead->jobs; job == NULL && next != NULL; next = next->next) {
        if (next->ufs == run->ufs && is_at(next) && !next->ended) {
            job = wait_for(run, next, within);
        }
    }
    if (job != NULL) {
        job->used = true;
        ahead->taken = map_remove_text(&job->listings, within, strlen(within));
        job->held -= ahead->taken->count;
        ahead->entries -= ahead->taken->count;
        (void)pthread_cond_broadcast(&ahead->changed);
    }
    (void)pthread_mutex_unlock(&ahead->lock);
    return job == NULL || is_lost(run, ahead->taken->moment) ? NULL : ahead->taken;
}

void sync_prefetch_clear(struct sync_run *run)
{
    struct sync_prefetch *ahead = run->ahead;

    if (ahead != NULL) {
        drop_taken(ahead);
    }
    while (ahead != NULL && ahead->jobs != NULL) {
        struct ahead_job *job = ahead->jobs;

        ahead->jobs = job->next;
        drop(job);
    }
    unref_ahead(ahead);
    run->ahead = NULL;
}
