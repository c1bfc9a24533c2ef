/* A single configured master is used as is. With several, the primary is the one that answers
 * getServiceVersion. All are queried in parallel, so that a dead one causes no delay. The result is
 * cached until a call fails in a way that may mean "no longer the primary".
 *
 * If none is the primary, they are asked which leader they follow, which may be missing from the
 * configuration. If several claim to lead, there are two disjoint clusters, and the client sticks
 * to one (choose_leader()). */
#include "common/rpc/client/master_link.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "alluxio/version.pb-c.h"
#include "common/base/assert.h"
#include "common/base/clock.h"
#include "common/base/cond.h"
#include "common/base/list.h"
#include "common/base/version.h"
#include "common/rpc/client/known_masters.h"

#define PROBE_PATH "/alluxio.grpc.version.ServiceVersionClientService/getServiceVersion"
#define NO_LEADER (-1)
#define MASTER_NAME_BYTES (sizeof(((struct conf_master *)0)->host) + 8)
/* During an election, frequent retries are cheap and shorten the failover. */
#define ELECTION_SLEEP_MAX_MS 200
#define WATCH_MS 500      /* timeout of a leader query while a call waits */
#define STRAGGLER_MS 500u /* wait for stragglers after the first reply */
#define RIVAL_MS 50u      /* wait for a second master that also claims to lead */

struct master_end {
    struct master_link *link;
    struct conf_master at;
    char name[MASTER_NAME_BYTES]; /* host:port */
    struct rpc_channel *channel;
    struct rpc_channel *open_channel; /* unauthenticated */
};

struct master_link {
    const struct conf *conf;
    struct rpc_client *client;
    struct master_patience patience;
    _Atomic int leader;        /* index, or NO_LEADER */
    int last_leader;           /* likewise; under find_lock */
    pthread_mutex_t find_lock; /* one search at a time */
    pthread_mutex_t add_lock;
    _Atomic size_t count; /* only grows; existing entries never change */
    struct master_end ends[CONF_MASTERS_MAX];
};

static void close_end(struct master_end *end)
{
    rpc_channel_close(end->channel);
    rpc_channel_close(end->open_channel);
}

static enum alx_code add_address(struct master_link *link, const struct conf_master *at,
                                 struct alx_error *err)
{
    struct master_end *end = &link->ends[atomic_load(&link->count)];
    struct rpc_channel_options options = {.group = RPC_GROUP_RPC, .caller_driven = true};
    enum alx_code code;

    ALX_ASSERT(link->count < CONF_MASTERS_MAX);
    *end = (struct master_end){.link = link, .at = *at};
    (void)snprintf(end->name, sizeof(end->name), "%s:%u", at->host, (unsigned)at->port);
    options.address = (struct rpc_address){.host = end->at.host, .port = end->at.port};
    code = rpc_channel_new(link->client, &options, &end->channel, err);
    if (code == ALX_OK) {
        options.unauthenticated = true;
        code = rpc_channel_new(link->client, &options, &end->open_channel, err);
    }
    if (code != ALX_OK) {
        close_end(end);
        return code;
    }
    atomic_fetch_add(&link->count, 1); /* publishes the entry */
    return ALX_OK;
}

static int find_address(const struct master_link *link, const struct conf_master *at)
{
    for (size_t i = 0; i < link->count; i++) {
        if (link->ends[i].at.port == at->port && strcmp(link->ends[i].at.host, at->host) == 0) {
            return (int)i;
        }
    }
    return NO_LEADER;
}

bool master_link_add(struct master_link *link, const struct conf_master *at)
{
    struct alx_error ignored; /* on failure, continue without it */
    bool added;

    (void)pthread_mutex_lock(&link->add_lock);
    added = find_address(link, at) == NO_LEADER && link->count < CONF_MASTERS_MAX &&
            add_address(link, at, &ignored) == ALX_OK;
    (void)pthread_mutex_unlock(&link->add_lock);
    return added;
}

enum alx_code master_link_open(const struct conf *conf, struct rpc_client *client,
                               const struct master_patience *patience,
                               struct master_link **out_link, struct alx_error *err)
{
    struct master_link *link = calloc(1, sizeof(*link));
    struct conf_master masters[CONF_MASTERS_MAX];
    size_t count = 0;
    enum alx_code code;

    if (link == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "master link: out of memory");
    }
    link->conf = conf;
    link->client = client;
    if (patience != NULL) {
        link->patience = *patience;
    }
    (void)pthread_mutex_init(&link->find_lock, NULL);
    (void)pthread_mutex_init(&link->add_lock, NULL);
    code = conf_masters(conf, masters, &count, err);
    for (size_t i = 0; i < count && code == ALX_OK; i++) {
        code = add_address(link, &masters[i], err);
    }
    if (code != ALX_OK) {
        master_link_close(link);
        return code;
    }
    link->last_leader = NO_LEADER;
    atomic_store(&link->leader, link->count == 1 ? 0 : NO_LEADER);
    *out_link = link;
    return ALX_OK;
}

void master_link_close(struct master_link *link)
{
    if (link == NULL) {
        return;
    }
    for (size_t i = 0; i < link->count; i++) {
        close_end(&link->ends[i]);
    }
    (void)pthread_mutex_destroy(&link->find_lock);
    (void)pthread_mutex_destroy(&link->add_lock);
    free(link);
}

/* --- Looking for the primary --- */

static enum alx_code check_patience(const struct master_link *link, const struct deadline *deadline,
                                    struct alx_error *err)
{
    return link->patience.waits == NULL || link->patience.waits(link->patience.context)
               ? deadline_check(deadline, err)
               : alx_fail(err, ALX_UNAVAILABLE, "no master answers (the first is %s)",
                          link->ends[0].name);
}

struct search {
    pthread_mutex_t lock;
    pthread_cond_t wake;
    size_t running;
    bool answered;             /* at least one probe has completed */
    int found;                 /* index of the first matching master, or NO_LEADER */
    uint64_t all;              /* bitmap of all matching masters */
    struct conf_master leader; /* the leader named in the reply */
    bool leader_reported;      /* a master reported its leader, or that it has none */
    struct alx_error last;
    size_t mismatches; /* masters that speak another protocol */
    struct alx_error mismatch;
};

struct probe {
    struct rpc_request request;
    struct search *search;
    int index;
};

/* A query that is sent to all masters in parallel. */
struct query {
    const char *path;
    struct rpc_bytes message;
    uint32_t timeout_ms;
    bool authenticated;
    uint32_t patience_ms; /* wait for more matches after the first */
    /* Return true if the reply matches. Called under the search's lock. */
    bool (*matches)(struct search *search, struct rpc_bytes reply);
};

struct query_round {
    const struct query *query;
    struct search search;
    struct probe probes[CONF_MASTERS_MAX];
};

static void probe_done(struct rpc_request *request)
{
    struct probe *probe = container_of(request, struct probe, request);
    struct search *search = probe->search;
    const struct query *query = container_of(search, struct query_round, search)->query;

    (void)pthread_mutex_lock(&search->lock);
    if (request->error.code == ALX_OK && query->matches(search, request->reply)) {
        search->found = search->found == NO_LEADER ? probe->index : search->found;
        search->all |= UINT64_C(1) << probe->index;
    } else if (request->error.code != ALX_OK && request->error.code != ALX_CANCELLED) {
        search->last = request->error;
    }
    if (protocol_is_mismatch(&request->error)) {
        search->mismatches++;
        search->mismatch = request->error;
    }
    search->answered = true;
    ALX_ASSERT(search->running > 0);
    search->running--;
    (void)pthread_cond_signal(&search->wake);
    (void)pthread_mutex_unlock(&search->lock);
}

/* Wait until a master matches, all have failed, or the remaining ones time out. Interruptible. */
static enum alx_code wait_probes(const struct master_link *link, struct query_round *all,
                                 const struct deadline *deadline, struct alx_error *err)
{
    struct search *search = &all->search;
    enum alx_code code = ALX_OK;
    uint32_t waited_ms = 0;

    (void)pthread_mutex_lock(&search->lock);
    while (search->running > 0 && code == ALX_OK &&
           waited_ms < (search->found == NO_LEADER ? STRAGGLER_MS : all->query->patience_ms)) {
        if (!cond_wait_ms(&search->wake, &search->lock, WAIT_SLICE_MS) && search->answered) {
            waited_ms += WAIT_SLICE_MS;
        }
        (void)pthread_mutex_unlock(&search->lock);
        code = check_patience(link, deadline, err);
        (void)pthread_mutex_lock(&search->lock);
    }
    if (search->found != NO_LEADER) {
        code = ALX_OK;
    }
    (void)pthread_mutex_unlock(&search->lock);
    return code;
}

static void end_probes(struct query_round *all, size_t count)
{
    struct search *search = &all->search;

    (void)pthread_mutex_lock(&search->lock);
    if (search->running > 0) {
        (void)pthread_mutex_unlock(&search->lock);
        for (size_t i = 0; i < count; i++) {
            rpc_request_cancel(&all->probes[i].request); /* a no-op if finished */
        }
        (void)pthread_mutex_lock(&search->lock);
        while (search->running > 0) {
            (void)pthread_cond_wait(&search->wake, &search->lock);
        }
    }
    (void)pthread_mutex_unlock(&search->lock);
    (void)pthread_cond_destroy(&search->wake);
    (void)pthread_mutex_destroy(&search->lock);
}

/* Query all masters. The result is in @all->search. */
static enum alx_code query_all(struct master_link *link, const struct query *query,
                               const struct deadline *deadline, struct query_round *all,
                               struct alx_error *err)
{
    size_t count = link->count;
    enum alx_code code;

    all->query = query;
    all->search = (struct search){.found = NO_LEADER, .running = count};
    (void)pthread_mutex_init(&all->search.lock, NULL);
    (void)pthread_cond_init(&all->search.wake, NULL);
    for (size_t i = 0; i < count; i++) {
        const struct master_end *end = &link->ends[i];

        all->probes[i] = (struct probe){
            .request = {.path = query->path,
                        .message = query->message,
                        .timeout_ms = query->timeout_ms,
                        .done = probe_done},
            .search = &all->search,
            .index = (int)i,
        };
        rpc_channel_call(query->authenticated ? end->channel : end->open_channel,
                         &all->probes[i].request);
    }
    code = wait_probes(link, all, deadline, err);
    end_probes(all, count);
    return code;
}

static bool match_any(struct search *search, struct rpc_bytes reply)
{
    (void)search;
    (void)reply;
    return true;
}

static bool match_leader(struct search *search, struct rpc_bytes reply)
{
    struct known_masters known;

    if (!known_masters_read(reply, &known)) {
        return false;
    }
    search->leader_reported = true;
    for (size_t i = 0; i < known.count; i++) {
        if (known.all[i].leader) {
            search->leader = known.all[i].at;
            return true;
        }
    }
    return false;
}

/* No known master leads, so ask them for a leader that the configuration lacks, and use it until it
 * steps down. Otherwise set @err to why there is no leader. @err is unchanged if no master
 * replies. */
static enum alx_code learn_leader(struct master_link *link, const struct deadline *deadline,
                                  struct alx_error *err)
{
    const struct query query = {
        .path = KNOWN_MASTERS_PATH,
        .timeout_ms = WATCH_MS,
        .authenticated = true,
        .matches = match_leader,
    };
    struct query_round all;
    struct alx_error ignored; /* @err is more informative */

    if (query_all(link, &query, deadline, &all, &ignored) != ALX_OK ||
        !all.search.leader_reported) {
        return err->code;
    }
    if (all.search.found == NO_LEADER) {
        return alx_fail(err, ALX_UNAVAILABLE,
                        "no master leads at the moment: see 'alluxio raft info'");
    }
    if (link->patience.waits == NULL && master_link_add(link, &all.search.leader)) {
        atomic_store(&link->leader, find_address(link, &all.search.leader));
        return ALX_OK;
    }
    return alx_fail(err, ALX_UNAVAILABLE,
                    "the masters follow %s:%u, which does not serve at the moment: see "
                    "'alluxio raft info'",
                    all.search.leader.host, (unsigned)all.search.leader.port);
}

/* Choose among several leaders: the previous one, or else, by the masters' own rule, the one with
 * more members and then the longer log. */
static int choose_leader(const struct master_link *link, const struct search *search)
{
    struct known_masters best = {0}, known;
    int chosen = search->found;
    struct alx_error ignored; /* on failure, choose another */

    if ((search->all & (search->all - 1)) == 0) {
        return chosen; /* only one */
    }
    if (link->last_leader != NO_LEADER && (search->all >> link->last_leader & 1) != 0) {
        return link->last_leader;
    }
    for (int i = 0; i < (int)CONF_MASTERS_MAX; i++) {
        if ((search->all >> i & 1) != 0 &&
            known_masters_fetch(link->ends[i].channel, WATCH_MS, &known, &ignored) == ALX_OK &&
            (known.members > best.members ||
             (known.members == best.members && known.last_index > best.last_index))) {
            best = known;
            chosen = i;
        }
    }
    return chosen;
}

static enum alx_code search_leader(struct master_link *link, const struct deadline *deadline,
                                   struct alx_error *err)
{
    Alluxio__Grpc__Version__GetServiceVersionPRequest message =
        ALLUXIO__GRPC__VERSION__GET_SERVICE_VERSION_PREQUEST__INIT;
    struct query query = {
        .path = PROBE_PATH,
        .timeout_ms = (uint32_t)conf_ms(link->conf, CONF_ALLUXIO_USER_MASTER_POLLING_TIMEOUT),
        .patience_ms = RIVAL_MS,
        .matches = match_any,
    };
    struct query_round all;
    uint8_t packed[16];
    enum alx_code code;

    message.has_servicetype = true;
    message.servicetype = ALLUXIO__GRPC__VERSION__SERVICE_TYPE__META_MASTER_CLIENT_SERVICE;
    ALX_ASSERT(protobuf_c_message_get_packed_size(&message.base) <= sizeof(packed));
    query.message = (struct rpc_bytes){packed, protobuf_c_message_pack(&message.base, packed)};
    code = query_all(link, &query, deadline, &all, err);
    if (code != ALX_OK) {
        return code;
    }
    if (all.search.found != NO_LEADER) {
        link->last_leader = choose_leader(link, &all.search);
        atomic_store(&link->leader, link->last_leader);
        return ALX_OK;
    }
    if (2 * all.search.mismatches > link->count) { /* the others cannot elect a leader */
        *err = all.search.mismatch;
        return err->code;
    }
    (void)alx_fail(err, ALX_UNAVAILABLE, "none of %zu masters (the first is %s) is the primary: %s",
                   link->count, link->ends[0].name, all.search.last.message);
    return learn_leader(link, deadline, err);
}

static enum alx_code find_leader(struct master_link *link, const struct deadline *deadline,
                                 struct master_end **out_end, struct alx_error *err)
{
    int leader = atomic_load(&link->leader);

    if (leader == NO_LEADER) {
        enum alx_code code = deadline_lock(deadline, &link->find_lock, err);

        if (code != ALX_OK) {
            return error_is_interrupt(err)
                       ? code
                       : alx_fail(err, ALX_UNAVAILABLE, "no primary master was found in time");
        }
        /* no other thread found it while we waited */
        if (atomic_load(&link->leader) == NO_LEADER) {
            code = search_leader(link, deadline, err);
        }
        (void)pthread_mutex_unlock(&link->find_lock);
        if (code != ALX_OK) {
            return code;
        }
        leader = atomic_load(&link->leader);
        if (leader == NO_LEADER) { /* found and lost again meanwhile */
            return alx_fail(err, ALX_UNAVAILABLE, "the primary master is changing");
        }
    }
    ALX_ASSERT((size_t)leader < link->count);
    *out_end = &link->ends[leader];
    return ALX_OK;
}

void master_link_lost(struct master_link *link)
{
    if (link->count > 1) {
        atomic_store(&link->leader, NO_LEADER);
    }
}

bool master_should_retry(const struct alx_error *err)
{
    return (err->code == ALX_UNAVAILABLE || err->code == ALX_CANCELLED ||
            err->code == ALX_UNAUTHENTICATED) &&
           !error_is_interrupt(err);
}

/* --- Calls --- */

/* Sleep before the next attempt. If there is none, return the last attempt's error. */
static enum alx_code wait_retry(struct master_link *link, const struct deadline *deadline,
                                struct backoff *backoff, struct alx_error *err)
{
    struct alx_error stopped, last = *err;

    if (check_patience(link, deadline, &stopped) == ALX_UNAVAILABLE) {
        return err->code;
    }
    /* The only configured master may have become a follower. */
    if (link->count == 1 && pthread_mutex_trylock(&link->find_lock) == 0) {
        (void)!learn_leader(link, deadline, &last); /* on failure, keep @err */
        (void)pthread_mutex_unlock(&link->find_lock);
    } else {
        master_link_lost(link);
    }
    if (deadline_sleep(deadline, backoff_next_ms(backoff), &stopped) == ALX_OK) {
        return ALX_OK;
    }
    if (error_is_interrupt(&stopped)) {
        *err = stopped;
        return err->code;
    }
    err->code = ALX_UNAVAILABLE;
    return alx_wrap(err, "gave up after %lld s (%u attempts)",
                    (long long)(deadline->total_ms + 999) / 1000, backoff->attempts);
}

/* Return true, after sleeping, if an attempt that ended with *@code should be retried. Otherwise
 * *@code is the final result. */
static bool wait_and_retry(struct master_link *link, const struct deadline *deadline,
                           struct backoff *backoff, enum alx_code *code, struct alx_error *err)
{
    if (*code == ALX_OK || !master_should_retry(err) ||
        backoff_ufs_is_unavailable(backoff, err,
                                   conf_ms(link->conf, CONF_ALLUXD_USER_UFS_RETRY_MAX_DURATION))) {
        return false;
    }
    *code = wait_retry(link, deadline, backoff, err);
    return *code == ALX_OK;
}

static void start_backoff(const struct master_link *link, struct backoff *backoff)
{
    int64_t max_ms = conf_ms(link->conf, CONF_ALLUXIO_USER_RPC_RETRY_MAX_SLEEP);

    if (link->count > 1 && max_ms > ELECTION_SLEEP_MAX_MS) {
        max_ms = ELECTION_SLEEP_MAX_MS;
    }
    backoff_init(backoff, conf_ms(link->conf, CONF_ALLUXIO_USER_RPC_RETRY_BASE_SLEEP), max_ms);
}

struct attempt {
    const char *path;
    const ProtobufCMessage *message;
    const ProtobufCMessageDescriptor *reply_type;
    struct arena *arena;
    bool unauthenticated;
};

/* Probe a master. Any reply shows that it is alive. */
static enum alx_code probe_end(void *context, const struct deadline *deadline,
                               struct alx_error *err)
{
    struct master_end *end = context;
    Alluxio__Grpc__Version__GetServiceVersionPRequest message =
        ALLUXIO__GRPC__VERSION__GET_SERVICE_VERSION_PREQUEST__INIT;
    enum alx_code code;

    message.has_servicetype = true;
    message.servicetype = ALLUXIO__GRPC__VERSION__SERVICE_TYPE__META_MASTER_CLIENT_SERVICE;
    code = call_unary(end->open_channel, deadline, NULL, PROBE_PATH, &message.base, NULL, NULL,
                      NULL, err);
    if (code == ALX_OK || error_is_interrupt(err)) {
        return code;
    }
    if (code == ALX_DEADLINE_EXCEEDED || code == ALX_UNAVAILABLE) {
        return alx_fail(err, ALX_DEADLINE_EXCEEDED,
                        "master %s has not answered for %lld ms, and does not respond to a probe",
                        end->name, (long long)deadline->total_ms);
    }
    return ALX_OK;
}

/* Check whether the primary was replaced without our noticing, because it hangs or is partitioned
 * from us. If another master leads now, fail the call so that it is retried there. */
static enum alx_code watch_end(void *context, const struct deadline *deadline,
                               struct alx_error *err)
{
    struct master_end *end = context;
    struct master_link *link = end->link;
    int index = (int)(end - link->ends), leader;
    struct deadline short_deadline;
    struct alx_error ignored; /* no other leader is known */

    if (link->count == 1 || pthread_mutex_trylock(&link->find_lock) != 0) {
        return ALX_OK;
    }
    if (check_patience(link, deadline, err) != ALX_OK) {
        (void)pthread_mutex_unlock(&link->find_lock);
        return err->code;
    }
    deadline_start(&short_deadline, WATCH_MS, deadline->interrupted);
    leader = atomic_load(&link->leader);
    if (leader == index || leader == NO_LEADER) {
        (void)!search_leader(link, &short_deadline, &ignored);
        leader = atomic_load(&link->leader);
    }
    (void)pthread_mutex_unlock(&link->find_lock);
    return leader == index || leader == NO_LEADER
               ? ALX_OK
               : alx_fail(err, ALX_UNAVAILABLE,
                          "master %s does not answer, and is no longer the leader", end->name);
}

/* These methods may walk a whole tree, complete or move data in a UFS, wait for a path lock held by
 * such a call, wait for other masters, or diagnose an unresponsive new UFS. All others complete
 * within the retry time, unless the master is waiting for a dead UFS. */
bool master_call_may_take_long(const char *path)
{
    static const char *const methods[] = {"PlaceFile",
                                          "CompleteFile",
                                          "RestoreFile",
                                          "ClaimFile",
                                          "GrowFile",
                                          "CreateFile",
                                          "RewriteFile",
                                          "MakeFile",
                                          "CreateDirectory",
                                          "MakeDirectory",
                                          "MakeLink",
                                          "SetTimes",
                                          "Remove",
                                          "Rename",
                                          "RenameReplace",
                                          "CommitInPlace",
                                          "SetAttribute",
                                          "SetAcl",
                                          "Free",
                                          "ListStatus",
                                          "ListStatusPartial",
                                          "CheckConsistency",
                                          "Checkpoint",
                                          "Mount",
                                          "UpdateMount",
                                          "AddMember",
                                          "RemoveMember",
                                          "RemoveQuorumServer",
                                          "TransferLeadership"};
    const char *method = strrchr(path, '/') + 1;

    for (size_t i = 0; i < sizeof(methods) / sizeof(methods[0]); i++) {
        if (strcmp(method, methods[i]) == 0) {
            return true;
        }
    }
    return false;
}

/* Return true for the long poll, which is never logged as slow. */
static bool is_long_poll(const char *path)
{
    return strcmp(strrchr(path, '/') + 1, "WatchChanges") == 0;
}

static enum alx_code call_primary(struct master_link *link, const struct deadline *deadline,
                                  const struct attempt *attempt, ProtobufCMessage **out_reply,
                                  struct alx_error *err)
{
    struct backoff backoff;
    uint64_t began_ns = clock_mono_ns(clock_real());
    enum alx_code code;

    start_backoff(link, &backoff);
    do {
        struct master_end *end = NULL;

        if (backoff.attempts > 0 && attempt->arena != NULL) {
            arena_reset(attempt->arena);
        }
        code = find_leader(link, deadline, &end, err);
        if (code == ALX_OK) {
            struct rpc_channel *channel =
                attempt->unauthenticated ? end->open_channel : end->channel;
            struct call_peer peer = {
                .watch = watch_end,
                .probe = master_call_may_take_long(attempt->path) ? probe_end : NULL,
                .context = end,
            };

            code = call_unary(channel, deadline, &peer, attempt->path, attempt->message,
                              attempt->reply_type, attempt->arena, out_reply, err);
            if (code == ALX_DEADLINE_EXCEEDED && peer.probe == NULL && !alx_error_is_ufs(err)) {
                (void)alx_wrap(err, "master %s", end->name);
            }
        }
    } while (wait_and_retry(link, deadline, &backoff, &code, err));
    if (!is_long_poll(attempt->path)) {
        call_waited(TRACE_MASTER, attempt->path, began_ns);
    }
    return code;
}

enum alx_code master_call(struct master_link *link, const struct deadline *deadline,
                          const char *path, const ProtobufCMessage *message,
                          const ProtobufCMessageDescriptor *reply_type, struct arena *arena,
                          ProtobufCMessage **out_reply, struct alx_error *err)
{
    struct attempt attempt = {path, message, reply_type, arena, false};

    return call_primary(link, deadline, &attempt, out_reply, err);
}

enum alx_code master_call_open(struct master_link *link, const struct deadline *deadline,
                               const char *path, const ProtobufCMessage *message,
                               const ProtobufCMessageDescriptor *reply_type, struct arena *arena,
                               ProtobufCMessage **out_reply, struct alx_error *err)
{
    struct attempt attempt = {path, message, reply_type, arena, true};

    return call_primary(link, deadline, &attempt, out_reply, err);
}

enum alx_code master_stream(struct master_link *link, const struct deadline *deadline,
                            const char *path, struct rpc_stream **out_stream, struct alx_error *err)
{
    struct backoff backoff;
    enum alx_code code;

    start_backoff(link, &backoff);
    do {
        struct master_end *end = NULL;

        code = find_leader(link, deadline, &end, err);
        if (code == ALX_OK) {
            code = rpc_stream_open(end->channel, path, RPC_NO_DEADLINE, out_stream, err);
        }
    } while (wait_and_retry(link, deadline, &backoff, &code, err));
    return code;
}

enum alx_code master_find(struct master_link *link, const struct deadline *deadline,
                          struct master_address *out_address, struct alx_error *err)
{
    struct master_end *end = NULL;
    struct backoff backoff;
    enum alx_code code;

    start_backoff(link, &backoff);
    do {
        code = find_leader(link, deadline, &end, err);
    } while (wait_and_retry(link, deadline, &backoff, &code, err));
    if (code == ALX_OK) {
        *out_address = (struct master_address){end->at.host, end->at.port};
    }
    return code;
}

enum alx_code master_call_one(struct master_link *link, size_t index,
                              const struct deadline *deadline, const char *path,
                              const ProtobufCMessage *message,
                              const ProtobufCMessageDescriptor *reply_type, struct arena *arena,
                              ProtobufCMessage **out_reply, struct alx_error *err)
{
    struct call_peer peer = {.probe = probe_end, .context = &link->ends[index]};

    return call_unary(link->ends[index].channel, deadline, &peer, path, message, reply_type, arena,
                      out_reply, err);
}

struct rpc_channel *master_channel_at(const struct master_link *link, size_t index)
{
    return link->ends[index].channel;
}

size_t master_count(const struct master_link *link)
{
    return link->count;
}

struct master_address master_address_at(const struct master_link *link, size_t index)
{
    return (struct master_address){link->ends[index].at.host, link->ends[index].at.port};
}

const char *master_name_at(const struct master_link *link, size_t index)
{
    return link->ends[index].name;
}
