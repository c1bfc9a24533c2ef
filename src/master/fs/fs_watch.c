/* WatchChanges. fs_watch_changes() hands the long poll to the watchers, and reply_to_poll() packs
 * their events. A new client is first journaled as a namespace key, which is removed when the
 * client leaves or times out.
 *
 * Additions and removals are proposed in the order in which the watchers see them, so a client that
 * reconnects just then stays in the journal. */
#include "master/fs/fs_watch.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/base/assert.h"
#include "common/base/cond.h"
#include "common/base/messages.h"
#include "master/access/conf_updates.h"
#include "master/fs/fs_service.h"
#include "master/metastore/id_stack.h"
#include "master/sync/ufs_sync.h"

#define KEY_SPACE "watching clients"
#define KEY_BYTES 17u
#define TICK_MS 50u

struct fs_watch {
    struct master *master;
    pthread_t thread;
    pthread_mutex_t lock;
    pthread_cond_t stop;
    bool stopping;
};

/* --- The journal --- */

/* Adds or removes a client's key. */
struct key_change {
    struct one_key key;
    char name[KEY_BYTES];
};

static Alluxd__Journal__SetKeys *fill_key_change(struct key_change *change, uint64_t client,
                                                 bool watches)
{
    (void)snprintf(change->name, sizeof(change->name), "%016" PRIx64, client);
    return one_key_init(&change->key, KEY_SPACE, change->name, watches ? "" : NULL);
}

static void remove_client(void *context, uint64_t client)
{
    struct master *master = context;
    Alluxd__Journal__Command command =
        journal_command(master->clock, ALLUXD__JOURNAL__COMMAND__CHANGE_SET_KEYS);
    struct key_change change;

    command.set_keys = fill_key_change(&change, client, false);
    /* Ignore errors: a stale key only delays the next leader briefly, once. */
    fs_propose_and_forget(master, &command);
}

/* --- Long polls --- */

struct poll_state {
    struct fs_call *call;
    struct watch_poll long_poll;
    struct conf_updates conf; /* number 0: none. Computed early, as replies are sent under a lock */
    char path_hash[CONF_UPDATES_HASH_BYTES];
};

/* Returns false when memory runs out. */
static bool fill_changes(struct fs_call *call, const struct list_node *events,
                         Alluxd__Posix__WatchChangesPResponse *out)
{
    list_for_each (at, events) {
        const struct watch_event *one = container_of(at, struct watch_event, link);
        Alluxd__Posix__WatchedChange *change = MESSAGE_APPEND(
            call->arena, out->changes, out->n_changes, &alluxd__posix__watched_change__descriptor);

        if (change == NULL) {
            return false;
        }
        change->path = (char *)(uintptr_t)one->path;
        change->has_file_id = change->has_renamed = change->has_below = change->has_grows = 1;
        change->file_id = (int64_t)one->file_id;
        change->renamed = one->renamed;
        change->below = one->below;
        change->grows = one->grows;
    }
    return true;
}

static void reply_to_poll(struct watch_poll *long_poll, const struct list_node *events)
{
    const struct poll_state *poll_state = container_of(long_poll, struct poll_state, long_poll);
    struct fs_call *call = poll_state->call;
    Alluxd__Posix__WatchChangesPResponse reply = ALLUXD__POSIX__WATCH_CHANGES_PRESPONSE__INIT;

    if (long_poll->replaced) {
        fs_fail_with(call, ALX_ABORTED, "superseded by a newer poll");
    } else if (!fill_changes(call, events, &reply)) {
        fs_fail_memory(call); /* the client polls again and drops its whole cache */
    } else {
        reply.has_number = reply.has_trust_ms = reply.has_everything = 1;
        reply.number = long_poll->number;
        reply.trust_ms = long_poll->trust_ms;
        reply.everything = long_poll->everything;
        reply.has_may_keep = 1;
        reply.may_keep = long_poll->keeps && !ufs_sync_needs_revalidation(call->master->sync);
        reply.path_config_hash =
            (char *)(uintptr_t)poll_state->path_hash; /* protobuf-c has no const fields */
        if (poll_state->conf.number != 0) {
            reply.has_configuration = 1;
            reply.configuration = poll_state->conf.number;
            reply.updates = poll_state->conf.list;
            reply.n_updates = poll_state->conf.count;
        }
        fs_reply(call, &reply.base);
    }
}

static void on_client_journaled(struct fs_call *call)
{
    struct poll_state *poll_state = call->state;

    watchers_add(call->master->watchers, &poll_state->long_poll);
}

static void journal_client(struct fs_call *call, uint64_t client)
{
    Alluxd__Journal__Command command =
        fs_command(call, ALLUXD__JOURNAL__COMMAND__CHANGE_SET_KEYS, NULL);
    struct key_change change;

    command.set_keys = fill_key_change(&change, client, true);
    fs_propose(call, &command, on_client_journaled);
}

void fs_watch_changes(struct fs_call *call)
{
    const Alluxd__Posix__WatchChangesPRequest *request = call->request;
    uint64_t client = (uint64_t)request->client_id;
    struct poll_state *poll_state = arena_zalloc(call->arena, sizeof(*poll_state));

    if (poll_state == NULL) {
        fs_fail_memory(call);
    } else if (client == 0) {
        fs_fail_with(call, ALX_INVALID_ARGUMENT, "WatchChanges: client_id is missing");
    } else if (request->leaves) {
        watchers_leave(call->master->watchers, client);
        remove_client(call->master, client);
        fs_reply_empty(call);
    } else {
        poll_state->call = call;
        poll_state->long_poll = (struct watch_poll){.client = client,
                                                    .known = request->known,
                                                    .keeps = request->keeps,
                                                    .answer = reply_to_poll};
        call->state = poll_state;
        if (!conf_updates_since(call->master->ns, request->configuration, call->arena,
                                &poll_state->conf)) {
            poll_state->conf.number = 0;
        }
        namespace_rdlock(call->master->ns);
        conf_updates_hash_paths(call->master->ns, poll_state->path_hash);
        namespace_rdunlock(call->master->ns);
        if (!watchers_poll(call->master->watchers, &poll_state->long_poll)) {
            journal_client(call, client);
        }
    }
}

void fs_find_client(struct fs_call *call)
{
    const Alluxd__Posix__FindClientPRequest *request = call->request;
    Alluxd__Posix__FindClientPResponse reply = ALLUXD__POSIX__FIND_CLIENT_PRESPONSE__INIT;

    reply.has_watches = 1;
    reply.watches = watchers_have(call->master->watchers, (uint64_t)request->client_id);
    fs_reply(call, &reply.base);
}

/* --- Upkeep --- */

static void *run_upkeep(void *context)
{
    struct fs_watch *watch = context;

    (void)pthread_setname_np(pthread_self(), "watchers");
    (void)pthread_mutex_lock(&watch->lock);
    while (!watch->stopping) {
        (void)cond_wait_ms(&watch->stop, &watch->lock, TICK_MS);
        (void)pthread_mutex_unlock(&watch->lock);
        watchers_tick(watch->master->watchers, remove_client, watch->master);
        (void)pthread_mutex_lock(&watch->lock);
    }
    (void)pthread_mutex_unlock(&watch->lock);
    return NULL;
}

enum alx_code fs_watch_start(struct master *master, struct fs_watch **out_watch,
                             struct alx_error *err)
{
    struct fs_watch *watch = calloc(1, sizeof(*watch));
    int error;

    if (watch == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    watch->master = master;
    (void)pthread_mutex_init(&watch->lock, NULL);
    (void)pthread_cond_init(&watch->stop, NULL);
    error = pthread_create(&watch->thread, NULL, run_upkeep, watch);
    if (error != 0) {
        free(watch);
        return alx_from_errno(err, error, "starting the thread for watching clients");
    }
    *out_watch = watch;
    return ALX_OK;
}

void fs_watch_stop(struct fs_watch *watch)
{
    if (watch == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&watch->lock);
    watch->stopping = true;
    (void)pthread_cond_signal(&watch->stop);
    (void)pthread_mutex_unlock(&watch->lock);
    (void)pthread_join(watch->thread, NULL);
    (void)pthread_cond_destroy(&watch->stop);
    (void)pthread_mutex_destroy(&watch->lock);
    free(watch);
}

static void note_client(void *context, const char *space, const char *key, const char *value)
{
    struct id_stack *clients = context;

    (void)space;
    (void)value;
    id_stack_push(clients, strtoull(key, NULL, 16));
    ALX_ASSERT(!clients->failed); /* a dropped client would miss invalidations */
}

void fs_watch_lead(struct master *master)
{
    struct id_stack clients = {0};

    namespace_rdlock(master->ns);
    namespace_keys(master->ns, KEY_SPACE, note_client, &clients);
    namespace_rdunlock(master->ns);
    watchers_lead(master->watchers, clients.ids, clients.count);
    free(clients.ids);
}
