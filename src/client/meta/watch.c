#include "client/meta/watch.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "alluxd/posix.pb-c.h"
#include "client/meta/fs_internal.h"
#include "common/base/cond.h"
#include "common/base/log.h"
#include "common/rpc/client/follow_conf.h"

#define CALL_MS 1000 /* by then the cache is no longer trusted */
#define PAUSE_MS 100u
#define ARENA_BYTES (64u << 20) /* more than a thousand paths of maximum length */

struct watch {
    struct alx_fs *fs;
    struct watch_listener listener;
    _Atomic uint64_t known;         /* number of the last reply */
    _Atomic uint64_t configuration; /* from the last reply that included it */
    uint64_t trusted_until_ns;
    _Atomic bool failing; /* the failure has been logged */
    pthread_t thread;
    pthread_mutex_t lock;
    pthread_cond_t stop;
    bool stopping;
};

static enum alx_code call_watch_changes(struct watch *watch, bool leaves, struct arena *arena,
                                        const Alluxd__Posix__WatchChangesPResponse **out_reply,
                                        struct alx_error *err)
{
    Alluxd__Posix__WatchChangesPRequest request = ALLUXD__POSIX__WATCH_CHANGES_PREQUEST__INIT;
    ProtobufCMessage *reply = NULL;
    struct deadline deadline;
    enum alx_code code;

    request.has_client_id = request.has_known = request.has_leaves = true;
    request.client_id = watch->fs->client_id;
    request.known = watch->known;
    request.leaves = leaves;
    request.has_keeps = true;
    request.keeps = watch->listener.keeps;
    request.has_configuration = true;
    request.configuration = watch->configuration;
    deadline_start(&deadline, CALL_MS, NULL);
    code = master_call(watch->fs->master, &deadline, POSIX_SERVICE "WatchChanges", &request.base,
                       &alluxd__posix__watch_changes_presponse__descriptor, arena, &reply, err);
    *out_reply = (const Alluxd__Posix__WatchChangesPResponse *)reply;
    return code;
}

static void apply_changes(struct watch *watch, const Alluxd__Posix__WatchChangesPResponse *reply)
{
    const struct watch_listener *listener = &watch->listener;

    if (reply->everything) {
        fs_changed(watch->fs, "/", true);
        delegations_invalidate(watch->fs->delegations, "/", true);
        listener->changed(listener->context, NULL);
    }
    for (size_t i = 0; i < reply->n_changes; i++) {
        const Alluxd__Posix__WatchedChange *wire = reply->changes[i];
        struct watch_change change = {.path = wire->path,
                                      .file_id = wire->file_id,
                                      .renamed = wire->renamed,
                                      .below = wire->below,
                                      .grows = wire->grows};

        /* otherwise it only needs an acknowledgement */
        if (wire->path != NULL && wire->path[0] == '/') {
            fs_changed(watch->fs, change.path, change.below);
            if (change.renamed && change.below) {
                delegations_invalidate(watch->fs->delegations, change.path, true);
            }
            listener->changed(listener->context, &change);
        }
    }
}

static void note_failure(struct watch *watch, const struct alx_error *err)
{
    if (!atomic_exchange(&watch->failing, true)) {
        LOG_WARN(
            "event=change_notifications_unavailable error=\"%s\" action=disable_metadata_cache",
            log_text(err->message));
    }
}

static void follow_path_defaults(struct watch *watch, const char *hash)
{
    struct deadline deadline;
    struct alx_error ignored; /* the next reply has the hash again */

    if (hash != NULL && !path_defaults_match(watch->fs->path_defaults, hash)) {
        deadline_start(&deadline, CALL_MS, NULL);
        (void)!fs_load_path_defaults(watch->fs, &deadline, &ignored);
    }
}

static void poll_changes(struct watch *watch)
{
    struct arena *arena = arena_new(ARENA_BYTES);
    const Alluxd__Posix__WatchChangesPResponse *reply;
    uint64_t sent_ns = clock_mono_ns(clock_real());
    struct alx_error err;
    enum alx_code code = arena == NULL ? alx_fail(&err, ALX_RESOURCE_EXHAUSTED, "out of memory")
                                       : call_watch_changes(watch, false, arena, &reply, &err);

    (void)pthread_mutex_lock(&watch->lock);
    if (code != ALX_OK && !watch->stopping) {
        note_failure(watch, &err);
        (void)cond_wait_ms(&watch->stop, &watch->lock, PAUSE_MS);
    }
    (void)pthread_mutex_unlock(&watch->lock);
    if (code == ALX_OK) {
        apply_changes(watch, reply);
        if (reply->has_configuration &&
            follow_conf(watch->fs->conf, reply->updates, reply->n_updates)) {
            watch->configuration = reply->configuration;
            fs_log_slower(watch->fs);
        }
        watch->known = reply->number;
        watch->trusted_until_ns = sent_ns + (uint64_t)reply->trust_ms * 1000000u;
        watch->listener.trusted(watch->listener.context, watch->trusted_until_ns, reply->may_keep);
        atomic_store(&watch->failing, false);
        follow_path_defaults(watch, reply->path_config_hash);
    }
    arena_free(arena);
}

static bool is_stopping(struct watch *watch)
{
    bool stopping;

    (void)pthread_mutex_lock(&watch->lock);
    stopping = watch->stopping;
    (void)pthread_mutex_unlock(&watch->lock);
    return stopping;
}

static void *run_watch(void *arg)
{
    struct watch *watch = arg;

    (void)pthread_setname_np(pthread_self(), "watch-changes");
    while (!is_stopping(watch)) {
        poll_changes(watch);
    }
    return NULL;
}

enum alx_code watch_start(struct alx_fs *fs, const struct watch_listener *listener,
                          struct watch **out_watch, struct alx_error *err)
{
    struct watch *watch = calloc(1, sizeof(*watch));
    int error;

    if (watch == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "watching for changes: out of memory");
    }
    watch->fs = fs;
    watch->listener = *listener;
    (void)pthread_mutex_init(&watch->lock, NULL);
    (void)pthread_cond_init(&watch->stop, NULL);
    atomic_store(&fs->caches_metadata, true);
    error = pthread_create(&watch->thread, NULL, run_watch, watch);
    if (error != 0) {
        free(watch);
        return alx_from_errno(err, error, "starting the thread that watches for changes");
    }
    *out_watch = watch;
    return ALX_OK;
}

/* Unregister. The master also replies to the pending long poll. */
static void unregister_watch(struct watch *watch)
{
    struct arena *arena = arena_new(ARENA_BYTES);
    const Alluxd__Posix__WatchChangesPResponse *reply;
    struct alx_error ignored; /* other clients then wait for our timeout */

    if (arena != NULL) {
        (void)!call_watch_changes(watch, true, arena, &reply, &ignored);
        arena_free(arena);
    }
}

void watch_stop(struct watch *watch)
{
    bool registered;

    if (watch == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&watch->lock);
    watch->stopping = true;
    registered = !atomic_load(&watch->failing);
    (void)pthread_cond_signal(&watch->stop);
    (void)pthread_mutex_unlock(&watch->lock);
    if (registered) {
        unregister_watch(watch);
    }
    (void)pthread_join(watch->thread, NULL);
    if (registered) {
        unregister_watch(watch); /* a last poll may have arrived after the first call */
    }
    (void)pthread_cond_destroy(&watch->stop);
    (void)pthread_mutex_destroy(&watch->lock);
    free(watch);
}
