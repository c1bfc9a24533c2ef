/* WatchChanges. Happy path: fs_watch_changes() gives the question to the watchers, which hold it, and
 * answer() packs what they have to tell. A client that they do not know is first written into the
 * journal, as a key of the namespace, and taken out when it leaves or was silent for too long.
 *
 * Both are proposed in the order in which the watchers learn of them, so a client that comes back just
 * then is in the journal afterwards. */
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
#include "master/sync/ufs_sync.h"

#define KEY_SPACE "watching clients"
#define KEY_BYTES 17u
#define TICK_MS 50u
#define ARENA_BYTES 4096u

struct fs_watch {
    struct master *master;
    pthread_t thread;
    pthread_mutex_t lock;
    pthread_cond_t stop;
    bool stopping;
};

/* --- The journal --- */

/* The key of a client, put or taken out. */
struct key_change {
    Alluxd__Journal__SetKeys set;
    Alluxd__Journal__KeyValue key, *keys[1];
    char name[KEY_BYTES];
};

static void fill_key_change(struct key_change *change, uint64_t client, bool watches)
{
    change->set = (Alluxd__Journal__SetKeys)ALLUXD__JOURNAL__SET_KEYS__INIT;
    change->key = (Alluxd__Journal__KeyValue)ALLUXD__JOURNAL__KEY_VALUE__INIT;
    (void)snprintf(change->name, sizeof(change->name), "%016" PRIx64, client);
    change->key.space = (char *)(uintptr_t)KEY_SPACE;
    change->key.key = change->name;
    change->key.value = watches ? (char *)(uintptr_t) "" : NULL;
    change->keys[0] = &change->key;
    change->set.n_keys = 1;
    change->set.keys = change->keys;
}

struct removal {
    struct proposal proposal;
    struct arena *arena;
};

static void removed(struct proposal *proposal)
{
    struct removal *removal = container_of(proposal, struct removal, proposal);

    /* A key that stays makes the next leader wait a moment longer, once. */
    arena_free(removal->arena);
    free(removal);
}

static void take_out(void *context, uint64_t client)
{
    struct master *master = context;
    struct removal *removal = calloc(1, sizeof(*removal));
    Alluxd__Journal__Command command =
        journal_command(master->clock, ALLUXD__JOURNAL__COMMAND__CHANGE_SET_KEYS);
    struct key_change change;
    struct alx_error ignored; /* as in removed() */

    fill_key_change(&change, client, false);
    command.set_keys = &change.set;
    if (removal == NULL || (removal->arena = arena_new(ARENA_BYTES)) == NULL) {
        free(removal);
        return;
    }
    removal->proposal.done = removed;
    if (journal_propose_command(master->journal, &removal->proposal, &command, removal->arena,
                                &ignored) != ALX_OK) {
        removed(&removal->proposal);
    }
}

/* --- Questions --- */

struct asking {
    struct fs_call *call;
    struct watch_question question;
    struct conf_updates
        conf; /* number 0: none. Found out before, since answers are given under a lock */
    char path_hash[CONF_UPDATES_HASH_BYTES];
};

/* False: no memory. */
static bool fill_changes(struct fs_call *call, const struct list_node *news,
                         Alluxd__Posix__WatchChangesPResponse *out)
{
    size_t count = 0;

    list_for_each (at, news) {
        count++;
    }
    out->changes = arena_alloc(call->arena, (count + 1) * sizeof(out->changes[0]));
    if (out->changes == NULL) {
        return false;
    }
    list_for_each (at, news) {
        const struct watch_event *one = container_of(at, struct watch_event, link);
        Alluxd__Posix__WatchedChange *change =
            message_new(call->arena, &alluxd__posix__watched_change__descriptor);

        if (change == NULL) {
            return false;
        }
        change->path = (char *)(uintptr_t)one->path;
        change->has_file_id = change->has_renamed = change->has_below = change->has_grows = 1;
        change->file_id = (int64_t)one->file_id;
        change->renamed = one->renamed;
        change->below = one->below;
        change->grows = one->grows;
        out->changes[out->n_changes++] = change;
    }
    return true;
}

static void answer(struct watch_question *question, const struct list_node *news)
{
    const struct asking *asking = container_of(question, struct asking, question);
    struct fs_call *call = asking->call;
    Alluxd__Posix__WatchChangesPResponse reply = ALLUXD__POSIX__WATCH_CHANGES_PRESPONSE__INIT;

    if (question->replaced) {
        (void)alx_fail(&call->err, ALX_ABORTED, "the client asked again");
        fs_fail(call);
    } else if (!fill_changes(call, news, &reply)) {
        fs_fail_memory(call); /* it asks again, and is told to forget all */
    } else {
        reply.has_number = reply.has_trust_ms = reply.has_everything = 1;
        reply.number = question->number;
        reply.trust_ms = question->trust_ms;
        reply.everything = question->everything;
        reply.has_may_keep = 1;
        reply.may_keep = question->keeps && !ufs_sync_waits_for_questions(call->master->sync);
        reply.path_config_hash =
            (char *)(uintptr_t)asking->path_hash; /* protobuf-c knows no const */
        if (asking->conf.number != 0) {
            reply.has_configuration = 1;
            reply.configuration = asking->conf.number;
            reply.updates = asking->conf.list;
            reply.n_updates = asking->conf.count;
        }
        fs_reply(call, &reply.base);
    }
}

static void written(struct fs_call *call)
{
    struct asking *asking = call->state;

    watchers_add(call->master->watchers, &asking->question);
}

static void write_client(struct fs_call *call, uint64_t client)
{
    Alluxd__Journal__Command command =
        fs_command(call, ALLUXD__JOURNAL__COMMAND__CHANGE_SET_KEYS, NULL);
    struct key_change change;

    fill_key_change(&change, client, true);
    command.set_keys = &change.set;
    fs_propose(call, &command, written);
}

void fs_watch_changes(struct fs_call *call)
{
    const Alluxd__Posix__WatchChangesPRequest *request = call->request;
    uint64_t client = (uint64_t)request->client_id;
    struct asking *asking = arena_zalloc(call->arena, sizeof(*asking));

    if (asking == NULL) {
        fs_fail_memory(call);
    } else if (client == 0) {
        (void)alx_fail(&call->err, ALX_INVALID_ARGUMENT, "WatchChanges: client_id is missing");
        fs_fail(call);
    } else if (request->leaves) {
        watchers_leave(call->master->watchers, client);
        take_out(call->master, client);
        fs_reply_empty(call);
    } else {
        asking->call = call;
        asking->question = (struct watch_question){
            .client = client, .known = request->known, .keeps = request->keeps, .answer = answer};
        call->state = asking;
        if (!conf_updates_since(call->master->ns, request->configuration, call->arena,
                                &asking->conf)) {
            asking->conf.number = 0;
        }
        namespace_rdlock(call->master->ns);
        conf_updates_hash_paths(call->master->ns, asking->path_hash);
        namespace_rdunlock(call->master->ns);
        if (!watchers_ask(call->master->watchers, &asking->question)) {
            write_client(call, client);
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

static void *look_after(void *context)
{
    struct fs_watch *watch = context;

    (void)pthread_setname_np(pthread_self(), "watchers");
    (void)pthread_mutex_lock(&watch->lock);
    while (!watch->stopping) {
        (void)cond_wait_ms(&watch->stop, &watch->lock, TICK_MS);
        (void)pthread_mutex_unlock(&watch->lock);
        watchers_tick(watch->master->watchers, take_out, watch->master);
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
    error = pthread_create(&watch->thread, NULL, look_after, watch);
    if (error != 0) {
        free(watch);
        return alx_from_errno(err, error, "starting the thread that looks after watching clients");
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

struct clients {
    uint64_t *ids;
    size_t count, capacity;
};

static void note_client(void *context, const char *space, const char *key, const char *value)
{
    struct clients *clients = context;

    (void)space;
    (void)value;
    if (clients->count == clients->capacity) {
        size_t capacity = clients->capacity * 2 + 64;
        uint64_t *ids = realloc(clients->ids, capacity * sizeof(*ids));

        ALX_ASSERT(ids != NULL); /* else their files would change behind their backs */
        clients->ids = ids;
        clients->capacity = capacity;
    }
    clients->ids[clients->count++] = strtoull(key, NULL, 16);
}

void fs_watch_lead(struct master *master)
{
    struct clients clients = {0};

    namespace_rdlock(master->ns);
    namespace_keys(master->ns, KEY_SPACE, note_client, &clients);
    namespace_rdunlock(master->ns);
    watchers_lead(master->watchers, clients.ids, clients.count);
    free(clients.ids);
}
