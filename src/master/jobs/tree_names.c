/* One recursive sync request lists the whole tree and reports its progress. If it fails, each
 * directory is listed separately, so that only unreadable directories are missing. */
#include "master/jobs/tree_names.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/cond.h"
#include "common/base/path.h"
#include "common/conf/conf.h"
#include "master/jobs/job.h"
#include "master/parts.h"
#include "master/sync/ufs_sync.h"

#define POLL_MS 200u /* interval for checking whether the job must stop */

/* A sync request. It may outlive its caller, because a UFS call cannot be cancelled. */
struct listing {
    struct sync_request sync;
    _Atomic unsigned refs; /* references: the waiter and the request */
    pthread_mutex_t lock;
    pthread_cond_t changed;
    /* Under the lock. */
    bool done;
    char settled[PATH_BUFFER_BYTES]; /* last directory listed; "": none yet */
    char path[];
};

struct tree_names {
    struct job *job;
    bool force_sync;
    bool whole;           /* the whole tree is listed */
    struct listing *tree; /* NULL: not started, or finished */
    bool begun;
};

/* --- Requests --- */

static void listing_unref(struct listing *listing)
{
    if (listing != NULL && atomic_fetch_sub(&listing->refs, 1) == 1) {
        pthread_cond_destroy(&listing->changed);
        pthread_mutex_destroy(&listing->lock);
        free(listing);
    }
}

static void listed(struct sync_request *sync)
{
    struct listing *listing = container_of(sync, struct listing, sync);

    pthread_mutex_lock(&listing->lock);
    listing->done = true;
    pthread_cond_signal(&listing->changed);
    pthread_mutex_unlock(&listing->lock);
    listing_unref(listing);
}

static void settled(struct sync_request *sync, const char *path)
{
    struct listing *listing = container_of(sync, struct listing, sync);

    pthread_mutex_lock(&listing->lock);
    (void)snprintf(listing->settled, sizeof(listing->settled), "%s", path);
    pthread_cond_signal(&listing->changed);
    pthread_mutex_unlock(&listing->lock);
}

/* Start a listing. Fails like ufs_sync_start(). */
static enum alx_code start_listing(const struct tree_names *names, const char *path,
                                   enum sync_depth depth, int64_t interval_ms, struct listing **out,
                                   struct alx_error *err)
{
    size_t bytes = strlen(path) + 1;
    struct listing *listing = calloc(1, sizeof(*listing) + bytes);
    enum alx_code code;

    if (listing == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    memcpy(listing->path, path, bytes);
    atomic_init(&listing->refs, 2);
    pthread_mutex_init(&listing->lock, NULL);
    pthread_cond_init(&listing->changed, NULL);
    listing->sync = (struct sync_request){.path = listing->path,
                                          .depth = depth,
                                          .load = SYNC_LOAD_ONCE,
                                          .interval_ms = interval_ms,
                                          .done = listed,
                                          .settled = interval_ms < 0 ? settled : NULL};
    code = ufs_sync_start(names->job->master->sync, &listing->sync, err);
    if (code != ALX_OK) {
        listing_unref(listing);
        listing_unref(listing);
        return code;
    }
    *out = listing;
    return ALX_OK;
}

enum progress { LISTING_DONE, LISTING_THERE, LISTING_GIVEN_UP };

/* Wait until the listing is done or, unless @directory is NULL, has reached @directory. */
static enum progress await_listing(const struct tree_names *names, struct listing *listing,
                                   const char *directory)
{
    enum progress progress = LISTING_GIVEN_UP;

    pthread_mutex_lock(&listing->lock);
    while (progress == LISTING_GIVEN_UP) {
        if (listing->done) {
            progress = LISTING_DONE;
        } else if (directory != NULL && listing->settled[0] != '\0' &&
                   path_compare_walk(directory, listing->settled) <= 0) {
            progress = LISTING_THERE;
        } else if (!cond_wait_ms(&listing->changed, &listing->lock, POLL_MS) &&
                   job_is_stopping(names->job)) {
            break;
        }
    }
    pthread_mutex_unlock(&listing->lock);
    return progress;
}

static enum alx_code fail_stopping(struct alx_error *err)
{
    return alx_fail(err, ALX_UNAVAILABLE, "the job is stopping");
}

/* --- The tree --- */

static int64_t interval_of(const struct tree_names *names, const char *path, enum sync_depth depth)
{
    const struct master *master = names->job->master;
    int64_t interval_ms =
        names->force_sync
            ? 0
            : ufs_sync_path_interval(
                  master->sync, path,
                  conf_ms(master->conf, CONF_ALLUXIO_USER_FILE_METADATA_SYNC_INTERVAL));

    return ufs_sync_interval(master->sync, path, depth, interval_ms);
}

struct tree_names *tree_names_new(struct job *job, bool force_sync)
{
    struct tree_names *names = calloc(1, sizeof(*names));

    if (names != NULL) {
        names->job = job;
        names->force_sync = force_sync;
    }
    return names;
}

void tree_names_free(struct tree_names *names)
{
    if (names != NULL) {
        listing_unref(names->tree);
        free(names);
    }
}

static enum alx_code list_directory(const struct tree_names *names, const char *directory,
                                    int64_t interval_ms, struct alx_error *err)
{
    struct listing *listing;
    enum alx_code code = start_listing(names, directory, SYNC_CHILDREN, interval_ms, &listing, err);

    if (code != ALX_OK) {
        return code;
    }
    if (await_listing(names, listing, NULL) == LISTING_GIVEN_UP) {
        code = fail_stopping(err);
    } else if (listing->sync.error.code != ALX_OK) {
        *err = listing->sync.error;
        code = err->code;
    }
    listing_unref(listing);
    return code;
}

enum alx_code tree_names_await(struct tree_names *names, const char *directory,
                               struct alx_error *err)
{
    struct ufs_sync *sync = names->job->master->sync;
    int64_t interval_ms;

    if (names->whole && names->force_sync) { /* just synced */
        return ALX_OK;
    }
    interval_ms = interval_of(names, directory, SYNC_CHILDREN);
    if (ufs_sync_is_fresh(sync, directory, SYNC_CHILDREN, SYNC_LOAD_ONCE, interval_ms)) {
        return ALX_OK;
    }
    if (!names->begun) {
        const char *path = names->job->message->plan->path;
        struct alx_error ignored; /* the per-directory listings report the error */

        names->begun = true;
        (void)start_listing(names, path, SYNC_RECURSIVE, interval_of(names, path, SYNC_RECURSIVE),
                            &names->tree, &ignored);
    }
    if (names->tree != NULL) {
        enum progress progress = await_listing(names, names->tree, directory);

        if (progress != LISTING_DONE) {
            return progress == LISTING_THERE ? ALX_OK : fail_stopping(err);
        }
        names->whole = names->tree->sync.error.code == ALX_OK;
        listing_unref(names->tree);
        names->tree = NULL;
    }
    return names->whole ? ALX_OK : list_directory(names, directory, interval_ms, err);
}
