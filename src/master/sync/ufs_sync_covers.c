/* Handles file systems mounted over UFS directories ("covers"). The upkeep checks each UFS twice a
 * second, in its mount's pool so that a hung one does not block others. A sync that meets a cover
 * does the same. The work walks a whole share, so it is serialized per mount. */
#include <stdlib.h>
#include <string.h>

#include "common/base/log.h"
#include "common/base/path.h"
#include "master/namespace/memory_read.h"
#include "master/sync/ufs_sync_internal.h"

#define REPORTS_MS 5000 /* maximum wait for worker heartbeats */

/* Map @within to its namespace path. Returns false if the namespace has nothing there. */
static bool find_covered(struct ufs_sync *sync, int64_t mount_id, const char *within, char *out)
{
    struct namespace *ns = sync->master->ns;
    struct memory_read read = {0};
    struct namespace_lookup known;
    struct mount_view mount;
    bool mounted;

    do {
        memory_read_begin(&read, ns);
        mounted = namespace_mount(ns, mount_id, &mount);
        if (mounted && within[1] == '\0') {
            memcpy(out, mount.path, strlen(mount.path) + 1);
        } else {
            mounted = mounted && path_join(mount.path, within + 1, out);
        }
        if (mounted) {
            namespace_lookup(ns, out, NULL, NULL, &known);
        }
    } while (memory_read_retry(&read));
    return mounted && (known.found || read.unread);
}

/* Blocks cached just before the overmount are reported only with the worker's next heartbeat. */
static bool have_workers_reported(struct ufs_sync *sync, struct ufs_mount *mount)
{
    int64_t now_ms = sync_now_ms(sync);

    if (mount->covered_ms == 0) {
        mount->covered_ms = now_ms;
    }
    return !block_master_in_safe_mode(sync->master->blocks) &&
           ((int64_t)block_master_heard_ago_ms(sync->master->blocks) < now_ms - mount->covered_ms ||
            now_ms - mount->covered_ms > REPORTS_MS);
}

/* Take covers_lock. Fails rather than block too many threads of the mount's pool. */
static enum alx_code lock_covers(struct ufs_mount *mount, struct alx_error *err)
{
    if (pthread_mutex_trylock(&mount->covers_lock) == 0) {
        return ALX_OK;
    }
    bool may_wait = atomic_fetch_sub(&mount->spare_threads, 1) > 0;
    if (may_wait) {
        (void)pthread_mutex_lock(&mount->covers_lock);
    }
    (void)atomic_fetch_add(&mount->spare_threads, 1);
    return may_wait
               ? ALX_OK
               : alx_fail(
                     err, ALX_UNAVAILABLE,
                     "a file system was mounted in the UFS %.400s and is being synced: try again",
                     mount->uri);
}

enum alx_code sync_settle_covers(struct ufs_sync *sync, struct ufs_mount *mount, struct ufs *ufs,
                                 struct alx_error *err)
{
    char within[PATH_BUFFER_BYTES], path[PATH_BUFFER_BYTES];
    struct sync_task task = {.sync = sync,
                             .path = path,
                             .depth = SYNC_IN_MOUNT,
                             .load = SYNC_LOAD_NEVER,
                             .covered = true};
    enum alx_code code = lock_covers(mount, err);

    if (code != ALX_OK) {
        return code;
    }
    while (code == ALX_OK && ufs_covered(ufs, within)) {
        bool known = find_covered(sync, mount->mount_id, within, path);

        if (known && !have_workers_reported(sync, mount)) {
            code = alx_fail(err, ALX_UNAVAILABLE,
                            "a file system was mounted in the UFS of %.400s, and workers have not "
                            "reported their cached blocks yet: try again",
                            path);
            break;
        }
        if (known) {
            LOG_INFO("event=ufs_overmounted path=%s reason=\"a file system was mounted there in "
                     "the UFS\" action=sync",
                     log_text(path));
            ufs_sync_forget_absent(sync, path, true);
            code = sync_task_run(&task, err);
        }
        mount->covered_ms = 0;
        if (code == ALX_OK) {
            ufs_end_cover(ufs, within);
        }
    }
    (void)pthread_mutex_unlock(&mount->covers_lock);
    return code;
}

/* --- For the upkeep --- */

struct covers_job {
    struct pool_job job;
    struct ufs_sync *sync;
    struct ufs_mount *mount;
    struct ufs *ufs;
};

static void end_job(struct covers_job *covers)
{
    struct ufs_sync *sync = covers->sync;

    atomic_store(&covers->mount->covers_job_running, false);
    ufs_mount_unref(covers->mount);
    free(covers);
    (void)pthread_mutex_lock(&sync->lock);
    sync->covers_jobs--;
    (void)pthread_cond_broadcast(&sync->covers_ended);
    (void)pthread_mutex_unlock(&sync->lock);
}

static void run_job(struct pool_job *job)
{
    struct covers_job *covers = container_of(job, struct covers_job, job);
    static _Atomic long long last_ms;
    struct alx_error err;

    if (!atomic_load(&covers->sync->stopping) &&
        sync_settle_covers(covers->sync, covers->mount, covers->ufs, &err) != ALX_OK &&
        err.code != ALX_UNAVAILABLE && log_every(&last_ms, 10000)) {
        LOG_WARN("event=ufs_cover_not_settled error=\"%s\" action=retry", log_text(err.message));
    }
    end_job(covers);
}

static void start_job(void *context, struct ufs_mount *mount, struct ufs *ufs)
{
    struct ufs_sync *sync = context;
    struct covers_job *covers;
    struct alx_error ignored; /* retried on the next check */

    if (strcmp(ufs_type_of_uri(mount->uri), "local") != 0 ||
        atomic_exchange(&mount->covers_job_running, true)) {
        return;
    }
    covers = malloc(sizeof(*covers));
    if (covers == NULL) {
        atomic_store(&mount->covers_job_running, false);
        return;
    }
    *covers = (struct covers_job){
        .job = {.run = run_job}, .sync = sync, .mount = ufs_mount_ref(mount), .ufs = ufs};
    (void)pthread_mutex_lock(&sync->lock);
    sync->covers_jobs++;
    (void)pthread_mutex_unlock(&sync->lock);
    if (pool_submit(mount->pool, &covers->job, &ignored) != ALX_OK) {
        end_job(covers);
    }
}

void ufs_sync_covers(struct ufs_sync *sync)
{
    ufs_mounts_visit_open(sync->master->mounts, start_job, sync);
}

void ufs_sync_wait_covers(struct ufs_sync *sync)
{
    (void)pthread_mutex_lock(&sync->lock);
    while (sync->covers_jobs > 0) {
        (void)pthread_cond_wait(&sync->covers_ended, &sync->lock);
    }
    (void)pthread_mutex_unlock(&sync->lock);
}
