/* Prefetches the listings of the next directories of a tree walk (ufs_sync_tree.c) in parallel, to
 * hide UFS latency.
 *
 * Each prefetch is a job in the mount's pool. If the walk needs a job that has not started, it runs
 * the job itself and so never waits for a free thread. If the UFS can list whole trees, one job
 * covers several small directories with their subtrees. */
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/map.h"
#include "common/base/path.h"
#include "master/sync/ufs_sync_run.h"

#define JOBS_MAX 8u           /* jobs whose results are still unused */
#define JOB_ENTRIES 10000u    /* target size of a multi-directory job */
#define JOB_DIRECTORIES 1000u /* at most */
#define ALONE_ENTRIES                                                                              \
    500u /* larger directories get their own job: a shared one reads past their end */
#define ENTRIES_MAX 100000u /* buffered entries per run: about 20 MB */

struct sync_prefetch {
    atomic_uint refs; /* held by the run and the jobs */
    pthread_mutex_t lock;
    pthread_cond_t changed;
    size_t entries; /* under the lock */
    /* Private to the run. */
    struct prefetch_job *jobs;  /* the newest first */
    struct sync_listing *taken; /* the last listing taken; its job still exists */
    size_t width;               /* directories for the next job */
};

/* A directory whose listing is in progress. */
struct open_listing {
    struct open_listing *above;
    struct sync_listing listing;
    size_t path_bytes;
};

struct prefetch_job {
    struct pool_job job;
    atomic_uint refs;  /* held by the run and the pool */
    atomic_bool begun; /* claimed by either */
    struct sync_prefetch *prefetch;
    struct ufs_mount *mount;
    struct ufs *ufs;
    struct arena *arena;
    const char *within; /* parent of the directories, relative to the mount */
    const char **names;
    size_t count;
    uint64_t moment;
    /* Under the lock of struct sync_prefetch. */
    const char *awaited; /* the directory that the run waits for, or NULL */
    bool dropped, ended;
    size_t held;         /* entries buffered */
    struct map listings; /* complete ones, by path in the mount */
    /* Owned by the executing thread, and by the run once the job has ended. */
    size_t entries;
    struct open_listing *open;
    char path[PATH_BUFFER_BYTES]; /* of @open */
    bool stopped;
    /* Private to the run. */
    struct prefetch_job *next;
    const struct sync_level *level; /* the job covers its names from @first to @end */
    size_t first, end;
    bool used, measured;
};

static void unref_prefetch(struct sync_prefetch *prefetch)
{
    if (prefetch != NULL && atomic_fetch_sub(&prefetch->refs, 1) == 1) {
        (void)pthread_mutex_destroy(&prefetch->lock);
        (void)pthread_cond_destroy(&prefetch->changed);
        free(prefetch);
    }
}

static void unref_job(struct prefetch_job *job)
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
    unref_prefetch(job->prefetch);
    free(job);
}

/* --- Job side --- */

/* Under the lock. */
static bool has_capacity(const struct prefetch_job *job)
{
    return job->prefetch->entries < ENTRIES_MAX ||
           (job->awaited != NULL &&
            (job->held < 2 * JOB_ENTRIES || strcmp(job->path, job->awaited) == 0));
}

/* Wait for capacity for one more entry. Returns false if the job must stop. */
static bool reserve_entry(struct prefetch_job *job)
{
    struct sync_prefetch *prefetch = job->prefetch;

    (void)pthread_mutex_lock(&prefetch->lock);
    /* Block only in tree listings. Others would look like a hung UFS: see ufs_silent_ms(). */
    if (!has_capacity(job) && ufs_lists_trees(job->ufs)) {
        bool may_wait = atomic_fetch_sub(&job->mount->spare_threads, 1) > 0;

        while (may_wait && !has_capacity(job) && job->awaited == NULL && !job->dropped) {
            (void)pthread_cond_wait(&prefetch->changed, &prefetch->lock);
        }
        (void)atomic_fetch_add(&job->mount->spare_threads, 1);
    }
    bool taken = !job->dropped && has_capacity(job);
    if (taken) {
        prefetch->entries++;
        job->held++;
        job->entries++;
    }
    (void)pthread_mutex_unlock(&prefetch->lock);
    return taken;
}

static bool enter(void *context, const char *name)
{
    struct prefetch_job *job = context;
    struct open_listing *open = arena_zalloc(job->arena, sizeof(*open));
    size_t bytes = job->open != NULL ? job->open->path_bytes : strlen(job->within);
    size_t name_bytes = strlen(name);

    bytes -= bytes == 1; /* the root's slash */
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
    struct prefetch_job *job = context;

    /* A subtree can have any size, so stop at a limit. Complete listings are still used. */
    bool too_deep = job->open->above != NULL && job->entries >= 2 * JOB_ENTRIES;

    job->stopped =
        too_deep || !reserve_entry(job) || !sync_listing_add(&job->open->listing, name, status);
    return !job->stopped;
}

static void leave(void *context)
{
    struct prefetch_job *job = context;
    struct open_listing *open = job->open;
    const char *path = arena_strndup(job->arena, job->path, open->path_bytes);

    sync_listing_sort(&open->listing);
    (void)pthread_mutex_lock(&job->prefetch->lock);
    if (path == NULL || !map_put_text(&job->listings, path, open->path_bytes, &open->listing)) {
        free(open->listing.children);
    }
    (void)pthread_cond_broadcast(&job->prefetch->changed);
    (void)pthread_mutex_unlock(&job->prefetch->lock);
    job->open = open->above;
    if (job->open != NULL) {
        job->path[job->open->path_bytes] = '\0';
    }
}

static void list_directories(struct prefetch_job *job)
{
    const struct ufs_trees trees = {.path = job->within,
                                    .names = job->names,
                                    .count = job->count,
                                    .context = job,
                                    .enter = enter,
                                    .visit = visit,
                                    .leave = leave};
    struct alx_error err; /* the walk repeats a failed listing and reports the error */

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
    (void)pthread_mutex_lock(&job->prefetch->lock);
    job->ended = true;
    (void)pthread_cond_broadcast(&job->prefetch->changed);
    (void)pthread_mutex_unlock(&job->prefetch->lock);
}

/* Return true if the caller is the first to claim the job. */
static bool claim_job(struct prefetch_job *job)
{
    return !atomic_exchange(&job->begun, true);
}

static void run_job(struct pool_job *pool_job)
{
    struct prefetch_job *job = container_of(pool_job, struct prefetch_job, job);

    if (claim_job(job)) {
        list_directories(job);
    }
    unref_job(job);
}

/* --- Run side --- */

static void drop_job(struct prefetch_job *job)
{
    struct sync_prefetch *prefetch = job->prefetch;

    (void)pthread_mutex_lock(&prefetch->lock);
    job->dropped = true;
    prefetch->entries -= job->held;
    (void)pthread_cond_broadcast(&prefetch->changed);
    (void)pthread_mutex_unlock(&prefetch->lock);
    (void)claim_job(job);
    unref_job(job);
}

/* Return true if the walk is in one of the job's directories. level->next is one past it. */
static bool is_current(const struct prefetch_job *job)
{
    return job->first < job->level->next && job->level->next <= job->end;
}

static void drop_taken(struct sync_prefetch *prefetch)
{
    if (prefetch->taken != NULL) {
        free(prefetch->taken->children);
        prefetch->taken = NULL;
    }
}

static bool is_used_up(struct prefetch_job *job)
{
    (void)pthread_mutex_lock(&job->prefetch->lock);
    bool used_up = job->ended && job->listings.count == 0;
    (void)pthread_mutex_unlock(&job->prefetch->lock);
    return used_up;
}

/* Drop consumed jobs and those that the walk has passed. It is about to enter the next directory of
 * @top. */
static void drop_passed(struct sync_prefetch *prefetch, const struct sync_level *top)
{
    struct prefetch_job **link = &prefetch->jobs;

    drop_taken(prefetch);
    while (*link != NULL) {
        struct prefetch_job *job = *link;
        bool passed = job->level->next >= job->end + (job->level == top ? 0 : 1);

        if (passed || (job->used && is_used_up(job))) {
            *link = job->next;
            drop_job(job);
        } else {
            link = &job->next;
        }
    }
}

/* Find the job that has the complete listing. Under the lock. */
static struct prefetch_job *find_job(const struct sync_run *run, const char *within)
{
    struct prefetch_job *job = run->prefetch->jobs;

    while (job != NULL &&
           (job->ufs != run->ufs || map_get_text(&job->listings, within, strlen(within)) == NULL)) {
        job = job->next;
    }
    return job;
}

static bool is_listed(const struct sync_run *run, const char *within)
{
    (void)pthread_mutex_lock(&run->prefetch->lock);
    bool listed = find_job(run, within) != NULL;
    (void)pthread_mutex_unlock(&run->prefetch->lock);
    return listed;
}

/* Return true if the walk will list @place, in the current mount. */
static bool is_to_be_listed(const struct sync_run *run, const struct sync_place *place,
                            bool compare)
{
    const char *within = sync_within_mount(place, place->path);

    return place->missing == NULL && place->inode.directory &&
           place->inode.persistence == INODE_PERSISTED && place->mount_id == run->mount->mount_id &&
           strcmp(within, "/") != 0 &&
           (compare || !place->inode.children_loaded || run->task->load == SYNC_LOAD_ALWAYS) &&
           !is_listed(run, within);
}

static struct prefetch_job *new_job(struct sync_run *run, struct sync_level *level, size_t width)
{
    struct prefetch_job *job = calloc(1, sizeof(*job));

    if (job == NULL) {
        return NULL;
    }
    atomic_init(&job->refs, 1);
    job->job.run = run_job;
    job->prefetch = run->prefetch;
    (void)atomic_fetch_add(&run->prefetch->refs, 1);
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

/* Start a job for the next directories of @level. Returns false if none was started. */
static bool begin_job(struct sync_run *run, struct sync_level *level, bool compare)
{
    size_t left = level->names.count - level->asked;
    size_t width = ufs_lists_trees(run->ufs) ? run->prefetch->width : 1;
    struct prefetch_job *job = new_job(run, level, width < left ? width : left);
    char path[PATH_BUFFER_BYTES], parent[PATH_BUFFER_BYTES];
    struct alx_error ignored;
    struct sync_place place;

    if (job == NULL || job->names == NULL) {
        level->asked = level->names.count;
        if (job != NULL) {
            drop_job(job);
        }
        return false;
    }
    for (; level->asked < job->end; level->asked++) {
        if (!path_join(level->path, level->names.items[level->asked], path)) {
            continue;
        }
        if (sync_lookup(run, path, &place) != ALX_OK) {
            alx_error_clear(run->err); /* reported when the walk gets there */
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
        drop_job(job);
        return false;
    }
    job->next = run->prefetch->jobs;
    run->prefetch->jobs = job;
    return true;
}

static bool init_prefetch(struct sync_run *run)
{
    if (run->prefetch == NULL) {
        run->prefetch = calloc(1, sizeof(*run->prefetch));
        if (run->prefetch != NULL) {
            atomic_init(&run->prefetch->refs, 1);
            run->prefetch->width = 1;
            (void)pthread_mutex_init(&run->prefetch->lock, NULL);
            (void)pthread_cond_init(&run->prefetch->changed, NULL);
        }
    }
    return run->prefetch != NULL;
}

/* Adapt the number of directories per job, aiming at JOB_ENTRIES entries. */
static void adapt_width(struct sync_prefetch *prefetch, struct prefetch_job *job)
{
    (void)pthread_mutex_lock(&prefetch->lock);
    job->measured = job->ended;
    (void)pthread_mutex_unlock(&prefetch->lock);
    if (job->measured) {
        size_t each = job->entries / job->count;

        prefetch->width = job->stopped || each > ALONE_ENTRIES ? 1 : JOB_ENTRIES / (each + 1);
        prefetch->width = prefetch->width > JOB_DIRECTORIES ? JOB_DIRECTORIES : prefetch->width;
    }
}

void sync_prefetch_advance(struct sync_run *run, struct sync_level *top, bool compare)
{
    size_t waiting = 0;

    if (!init_prefetch(run)) {
        return;
    }
    drop_passed(run->prefetch, top); /* always, because the caller frees levels */
    if (run->mount == NULL) {
        return; /* the last mount failed to open */
    }
    for (struct prefetch_job *job = run->prefetch->jobs; job != NULL; job = job->next) {
        waiting += !job->used;
        if (!job->measured) {
            adapt_width(run->prefetch, job);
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

/* Return true if the guard's log has overflowed, which makes the listing unusable. */
static bool is_lost(const struct sync_run *run, uint64_t moment)
{
    struct ufs_guard *guard = run->sync->master->guard;

    ufs_guard_lock(guard);
    bool lost = ufs_guard_overflowed(guard, moment);
    ufs_guard_unlock(guard);
    return lost;
}

/* Wait until the job has the listing or has ended. Under the lock. */
static struct prefetch_job *wait_for_listing(struct sync_run *run, struct prefetch_job *job,
                                             const char *within)
{
    struct sync_prefetch *prefetch = run->prefetch;
    struct prefetch_job *found;

    job->awaited = within;
    job->used = true;
    (void)pthread_cond_broadcast(&prefetch->changed);
    if (claim_job(job)) {
        (void)pthread_mutex_unlock(&prefetch->lock);
        list_directories(job);
        (void)pthread_mutex_lock(&prefetch->lock);
    }
    while ((found = find_job(run, within)) == NULL && !job->ended) {
        (void)pthread_cond_wait(&prefetch->changed, &prefetch->lock);
    }
    job->awaited = NULL;
    return found;
}

struct sync_listing *sync_prefetch_take(struct sync_run *run, const char *within)
{
    struct sync_prefetch *prefetch = run->prefetch;
    struct prefetch_job *job, *next;

    if (prefetch == NULL) {
        return NULL;
    }
    drop_taken(prefetch);
    (void)pthread_mutex_lock(&prefetch->lock);
    job = find_job(run, within);
    for (next = prefetch->jobs; job == NULL && next != NULL; next = next->next) {
        if (next->ufs == run->ufs && is_current(next) && !next->ended) {
            job = wait_for_listing(run, next, within);
        }
    }
    if (job != NULL) {
        job->used = true;
        prefetch->taken = map_remove_text(&job->listings, within, strlen(within));
        job->held -= prefetch->taken->count;
        prefetch->entries -= prefetch->taken->count;
        (void)pthread_cond_broadcast(&prefetch->changed);
    }
    (void)pthread_mutex_unlock(&prefetch->lock);
    return job == NULL || is_lost(run, prefetch->taken->moment) ? NULL : prefetch->taken;
}

void sync_prefetch_clear(struct sync_run *run)
{
    struct sync_prefetch *prefetch = run->prefetch;

    if (prefetch != NULL) {
        drop_taken(prefetch);
    }
    while (prefetch != NULL && prefetch->jobs != NULL) {
        struct prefetch_job *job = prefetch->jobs;

        prefetch->jobs = job->next;
        drop_job(job);
    }
    unref_prefetch(prefetch);
    run->prefetch = NULL;
}
