/* workers_pick() refreshes the worker list from the master if it is stale, and applies the policy.
 * workers_call() and workers_stream() use channels that make_channel() opens once.
 * workers_answered() records a success.
 *
 * Workers are never removed: a cluster has few, and their channels are worth keeping. A worker that
 * is missing from the latest list is not live. One mutex protects the registry. The master is
 * called outside it, by one thread at a time. */
#include "client/workers/workers.h"

#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "alluxio/block_master.pb-c.h"
#include "alluxio/block_worker.pb-c.h"
#include "alluxio/version.pb-c.h"
#include "client/status/block_ref.h"
#include "client/status/file_info.h"
#include "common/base/array.h"
#include "common/base/clock.h"
#include "common/base/list.h"
#include "common/base/map.h"
#include "common/base/messages.h"
#include "common/base/status.h"

#define WORKERS_MAX 16384u
#define DATA_CHANNELS 4u
#define FAILED_FOR_NS 5000000000ull
#define FAILED_MAX_NS (8 * FAILED_FOR_NS)
#define REPLY_ARENA_BYTES (64u << 20)
#define SILENT_NS 5000000000ull /* time needed to detect a hung worker */
#define SLOW_FOR_NS 1000000000ull
#define FULL_FOR_NS 30000000000ull /* a full worker refuses only after 10 s */
#define PROBE_TRIES 3u
#define VERSION_PATH "/alluxio.grpc.version.ServiceVersionClientService/getServiceVersion"
#define LIST_PATH "/alluxio.grpc.block.BlockMasterClientService/GetWorkerInfoList"

struct entry {
    struct worker worker; /* strings are owned */
    struct rpc_channel *data[DATA_CHANNELS], *rpc;
    _Atomic unsigned turn;
};

struct workers {
    const struct conf *conf;
    struct rpc_client *client;
    struct master_link *master;
    const char *host, *rack; /* of this client */
    uint64_t salt;
    _Atomic uint64_t turn;
    struct latency_credit credit;
    /* Since when no worker has responded (0: one has), when that was last confirmed, and until when
     * it need not be confirmed again. */
    _Atomic uint64_t unavailable_ns, found_ns, silent_until_ns;
    pthread_mutex_t refresh_lock; /* one request to the master at a time */
    pthread_mutex_t lock;         /* protects everything below */
    bool listed;                  /* a list has been received */
    uint64_t fresh_until_ns;
    struct entry **entries; /* sorted by host and port */
    size_t count, capacity;
};

enum alx_code workers_open(const struct conf *conf, struct rpc_client *client,
                           struct master_link *master, struct workers **out_workers,
                           struct alx_error *err)
{
    struct workers *workers;

    workers = calloc(1, sizeof(*workers));
    if (workers == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "list of workers: out of memory");
    }
    workers->conf = conf;
    workers->client = client;
    workers->master = master;
    workers->host = conf_string(conf, CONF_ALLUXIO_USER_HOSTNAME);
    if (workers->host == NULL || workers->host[0] == '\0') {
        workers->host = conf_string(conf, CONF_ALLUXIO_LOCALITY_NODE);
    }
    workers->rack = conf_string(conf, CONF_ALLUXIO_LOCALITY_RACK);
    workers->salt = hash_u64(clock_mono_ns(clock_real()) ^ (uint64_t)getpid());
    (void)pthread_mutex_init(&workers->refresh_lock, NULL);
    (void)pthread_mutex_init(&workers->lock, NULL);
    *out_workers = workers;
    return ALX_OK;
}

static void free_entry(struct entry *entry)
{
    if (entry != NULL) {
        for (unsigned i = 0; i < DATA_CHANNELS; i++) {
            rpc_channel_close(entry->data[i]);
        }
        rpc_channel_close(entry->rpc);
        free((char *)(uintptr_t)entry->worker.host);
        free((char *)(uintptr_t)entry->worker.container_host);
        free(entry);
    }
}

void workers_close(struct workers *workers)
{
    if (workers != NULL) {
        for (size_t i = 0; i < workers->count; i++) {
            free_entry(workers->entries[i]);
        }
        free(workers->entries);
        (void)pthread_mutex_destroy(&workers->lock);
        (void)pthread_mutex_destroy(&workers->refresh_lock);
        free(workers);
    }
}

/* --- The registry --- */

static int compare_entry(const struct entry *entry, const char *host, uint16_t port)
{
    int order = strcmp(entry->worker.host, host);

    return order != 0 ? order : (int)entry->worker.port - (int)port;
}

/* Return the index or insertion point of host:port. Under the lock. */
static size_t find_slot(const struct workers *workers, const char *host, uint16_t port)
{
    size_t low = 0, high = workers->count;

    while (low < high) {
        size_t middle = (low + high) / 2;

        if (compare_entry(workers->entries[middle], host, port) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static struct entry *find_entry(const struct workers *workers, const char *host, uint16_t port)
{
    size_t slot = find_slot(workers, host, port);

    return slot < workers->count && compare_entry(workers->entries[slot], host, port) == 0
               ? workers->entries[slot]
               : NULL;
}

static int nearness_of(const struct workers *workers, const char *host, const char *node,
                       const char *rack)
{
    if (workers->host != NULL &&
        (strcmp(host, workers->host) == 0 || (node != NULL && strcmp(node, workers->host) == 0))) {
        return WORKER_NEAR_LOCAL;
    }
    if (workers->rack != NULL && rack != NULL && strcmp(rack, workers->rack) == 0) {
        return WORKER_NEAR_RACK;
    }
    return WORKER_NEAR_FAR;
}

/* Add a worker that find_entry() does not know. NULL: out of memory, or too many workers. Under the
 * lock. */
static struct entry *add_entry(struct workers *workers, const struct alx_location *seen)
{
    size_t slot = find_slot(workers, seen->host, seen->port);
    struct entry *entry;

    if (workers->count == WORKERS_MAX ||
        !ARRAY_RESERVE(workers->entries, workers->capacity, workers->count + 1)) {
        return NULL;
    }
    entry = calloc(1, sizeof(*entry));
    if (entry == NULL) {
        return NULL;
    }
    entry->worker = (struct worker){
        .id = seen->worker_id,
        .host = strdup(seen->host),
        .container_host = strdup(text_or_empty(seen->container_host)),
        .port = seen->port,
        .rpc_port = seen->rpc_port,
        .nearness = nearness_of(workers, seen->host, seen->node, seen->rack),
    };
    if (entry->worker.host == NULL || entry->worker.container_host == NULL) {
        free_entry(entry);
        return NULL;
    }
    memmove(&workers->entries[slot + 1], &workers->entries[slot],
            (workers->count - slot) * sizeof(struct entry *));
    workers->entries[slot] = entry;
    workers->count++;
    return entry;
}

/* Under the lock. */
static void apply_list(struct workers *workers,
                       const Alluxio__Grpc__Block__GetWorkerInfoListPResponse *list)
{
    workers->listed = true;
    for (size_t i = 0; i < workers->count; i++) {
        workers->entries[i]->worker.live = false;
    }
    for (size_t i = 0; i < list->n_workerinfos; i++) {
        const Alluxio__Grpc__Block__WorkerInfo *info = list->workerinfos[i];
        const struct alx_location at = location_from_wire(info->id, info->address);
        struct entry *entry;

        if (at.host == NULL || at.host[0] == '\0' || info->address->dataport <= 0 ||
            info->address->dataport > UINT16_MAX) {
            continue; /* no usable address */
        }
        entry = find_entry(workers, at.host, at.port);
        entry = entry != NULL ? entry : add_entry(workers, &at);
        if (entry != NULL) {
            entry->worker.id = info->id;
            entry->worker.live = true;
            entry->worker.capacity_bytes = (uint64_t)info->capacitybytes;
            entry->worker.used_bytes = (uint64_t)info->usedbytes;
        }
    }
}

static bool is_fresh(struct workers *workers)
{
    bool fresh;

    (void)pthread_mutex_lock(&workers->lock);
    fresh = clock_mono_ns(clock_real()) < workers->fresh_until_ns;
    (void)pthread_mutex_unlock(&workers->lock);
    return fresh;
}

static enum alx_code refresh_list(struct workers *workers, const struct deadline *deadline,
                                  struct alx_error *err)
{
    Alluxio__Grpc__Block__GetWorkerInfoListPOptions message =
        ALLUXIO__GRPC__BLOCK__GET_WORKER_INFO_LIST_POPTIONS__INIT;
    struct arena *arena;
    ProtobufCMessage *reply = NULL;
    enum alx_code code = ALX_OK;

    if (is_fresh(workers)) {
        return ALX_OK;
    }
    arena = arena_new(REPLY_ARENA_BYTES);
    if (arena == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "list of workers: out of memory");
    }
    /* Lock with a deadline: the holder may have a much longer one, and an unresponsive master. */
    code = deadline_lock(deadline, &workers->refresh_lock, err);
    if (code != ALX_OK) {
        arena_free(arena);
        return code;
    }
    if (!is_fresh(workers)) { /* no other thread refreshed meanwhile */
        code = master_call(workers->master, deadline, LIST_PATH, &message.base,
                           &alluxio__grpc__block__get_worker_info_list_presponse__descriptor, arena,
                           &reply, err);
        if (code == ALX_OK) {
            (void)pthread_mutex_lock(&workers->lock);
            apply_list(workers, (const Alluxio__Grpc__Block__GetWorkerInfoListPResponse *)reply);
            workers->fresh_until_ns =
                clock_mono_ns(clock_real()) +
                (uint64_t)conf_ms(workers->conf, CONF_ALLUXIO_USER_WORKER_LIST_REFRESH_INTERVAL) *
                    1000000u;
            (void)pthread_mutex_unlock(&workers->lock);
        }
    }
    (void)pthread_mutex_unlock(&workers->refresh_lock);
    arena_free(arena);
    return code;
}

/* Make the next pick refresh the list. */
static void expire_list(struct workers *workers)
{
    (void)pthread_mutex_lock(&workers->lock);
    workers->fresh_until_ns = 0;
    (void)pthread_mutex_unlock(&workers->lock);
}

/* --- All workers unavailable --- */

static uint64_t retry_limit_ns(const struct workers *workers)
{
    int64_t own_ms = conf_ms(workers->conf, CONF_ALLUXD_USER_WORKER_RETRY_MAX_DURATION);
    int64_t all_ms = conf_ms(workers->conf, CONF_ALLUXIO_USER_RPC_RETRY_MAX_DURATION);

    return (uint64_t)(own_ms < all_ms ? own_ms : all_ms) * 1000000u;
}

uint64_t workers_retry_limit_ms(const struct workers *workers)
{
    return retry_limit_ns(workers) / 1000000u;
}

static void note_unavailable(struct workers *workers, bool silent)
{
    uint64_t now_ns = clock_mono_ns(clock_real());
    uint64_t found_ns = atomic_exchange(&workers->found_ns, now_ns);

    /* An old observation may belong to an earlier outage. */
    if (atomic_load(&workers->unavailable_ns) == 0 ||
        clock_elapsed(now_ns, found_ns) > SILENT_NS + retry_limit_ns(workers)) {
        atomic_store(&workers->unavailable_ns, now_ns - (silent ? SILENT_NS : 0));
    }
    if (silent) {
        atomic_store(&workers->silent_until_ns, now_ns + SILENT_NS);
    }
}

void workers_answered(struct workers *workers)
{
    if (atomic_load_explicit(&workers->unavailable_ns, memory_order_relaxed) != 0) {
        atomic_store(&workers->silent_until_ns, 0);
        atomic_store(&workers->unavailable_ns, 0);
    }
}

static bool failed_recently(const struct worker *worker)
{
    uint64_t until_ns = atomic_load(&worker->failed_until_ns);

    return until_ns != 0 && clock_mono_ns(clock_real()) < until_ns;
}

static bool full_recently(const struct worker *worker)
{
    uint64_t until_ns = atomic_load(&worker->full_until_ns);

    return until_ns != 0 && clock_mono_ns(clock_real()) < until_ns;
}

/* Return true if some live worker has not failed recently, or there is no list yet. */
static bool any_may_answer(struct workers *workers)
{
    bool any;

    (void)pthread_mutex_lock(&workers->lock);
    any = !workers->listed;
    for (size_t i = 0; i < workers->count && !any; i++) {
        any = workers->entries[i]->worker.live && !failed_recently(&workers->entries[i]->worker);
    }
    (void)pthread_mutex_unlock(&workers->lock);
    return any;
}

bool workers_are_unavailable(struct workers *workers, struct alx_error *err)
{
    uint64_t unavailable_ns = atomic_load(&workers->unavailable_ns),
             now_ns = clock_mono_ns(clock_real());
    unsigned long long away_s = clock_elapsed(now_ns, unavailable_ns) / 1000000000u;

    if (unavailable_ns == 0 || clock_elapsed(now_ns, unavailable_ns) < retry_limit_ns(workers) ||
        any_may_answer(workers)) {
        return false;
    }
    if (err->code != ALX_OK) {
        err->posix = EIO;
        (void)alx_wrap(err, "no worker has answered for %llu s", away_s);
        return true;
    }
    if (now_ns >= atomic_load(&workers->silent_until_ns)) {
        return false;
    }
    (void)alx_fail(err, ALX_UNAVAILABLE, "no worker has answered for %llu s", away_s);
    return true;
}

/* --- Choosing --- */

enum exclude { EXCLUDE_NONE, EXCLUDE_FAILED, EXCLUDE_FAILED_AND_FULL };

/* Under the lock. */
static struct worker *pick_once(struct workers *workers, enum worker_policy policy,
                                const struct worker_query *ask, enum exclude exclude)
{
    struct worker_choice *choices = calloc(workers->count, sizeof(*choices));
    struct worker *picked = NULL;
    int index;

    if (choices == NULL) {
        return NULL;
    }
    for (size_t i = 0; i < workers->count; i++) {
        const struct worker *worker = &workers->entries[i]->worker;

        choices[i] = (struct worker_choice){
            .host = worker->host,
            .port = worker->port,
            .capacity_bytes = worker->capacity_bytes,
            .used_bytes = worker->used_bytes,
            .nearness = worker->nearness,
            .excluded = !worker->live || worker == ask->except ||
                        (exclude >= EXCLUDE_FAILED && failed_recently(worker)) ||
                        (exclude == EXCLUDE_FAILED_AND_FULL && full_recently(worker)),
        };
    }
    index = worker_policy_pick(policy, choices, workers->count, ask);
    if (index >= 0) {
        picked = &workers->entries[index]->worker;
    }
    free(choices);
    return picked;
}

static struct worker_query complete_ask(struct workers *workers, const struct worker_query *ask)
{
    const struct conf *conf = workers->conf;

    return (struct worker_query){
        .block_id = ask->block_id,
        .need_bytes = ask->need_bytes,
        .except = ask->except,
        .reserved_bytes = (uint64_t)conf_bytes(
            conf, CONF_ALLUXIO_USER_BLOCK_AVOID_EVICTION_POLICY_RESERVED_SIZE_BYTES),
        .specific_host = conf_string(conf, CONF_ALLUXIO_WORKER_HOSTNAME),
        .shards = (unsigned)conf_int(
            conf, CONF_ALLUXIO_USER_UFS_BLOCK_READ_LOCATION_POLICY_DETERMINISTIC_HASH_SHARDS),
        .turn = atomic_fetch_add(&workers->turn, 1),
        .taken_max = (unsigned)conf_int(conf, CONF_ALLUXD_USER_ROUND_ROBIN_WORKERS),
        .salt = workers->salt,
    };
}

enum alx_code workers_pick(struct workers *workers, const struct deadline *deadline,
                           enum worker_policy policy, const struct worker_query *ask,
                           struct worker **out_worker, struct alx_error *err)
{
    struct worker_query full = complete_ask(workers, ask);
    struct worker *worker = NULL;
    bool too_small = false;
    enum alx_code code = refresh_list(workers, deadline, err);

    if (code != ALX_OK) {
        return code;
    }
    (void)pthread_mutex_lock(&workers->lock);
    /* Relax the exclusions in steps: a full worker may have space again, a failed one may be
     * gone. */
    for (int exclude = ask->need_bytes > 0 ? EXCLUDE_FAILED_AND_FULL : EXCLUDE_FAILED;
         worker == NULL && exclude >= EXCLUDE_NONE; exclude--) {
        worker = pick_once(workers, policy, &full, (enum exclude)exclude);
    }
    if (worker == NULL && ask->except == NULL) {
        workers->fresh_until_ns = 0; /* a worker may register before the next pick */
        full.need_bytes = 1;         /* an unregistered worker has no capacity */
        too_small = pick_once(workers, policy, &full, EXCLUDE_NONE) != NULL;
    }
    (void)pthread_mutex_unlock(&workers->lock);
    if (too_small) {
        return alx_fail_posix(
            err, ALX_RESOURCE_EXHAUSTED, ENOSPC,
            "No available Alluxio worker found: all are smaller than a block (%llu bytes)",
            (unsigned long long)ask->need_bytes);
    }
    if (worker == NULL) {
        if (ask->except == NULL) { /* otherwise the excluded worker exists */
            note_unavailable(workers, false);
        }
        return alx_fail(err, ALX_UNAVAILABLE, "No available Alluxio worker found");
    }
    *out_worker = worker;
    return ALX_OK;
}

size_t workers_count_as_large(struct workers *workers, const struct deadline *deadline,
                              uint64_t need_bytes)
{
    struct alx_error ignored; /* workers_pick() reports it */
    size_t count = 0;

    if (refresh_list(workers, deadline, &ignored) != ALX_OK) {
        return 0;
    }
    (void)pthread_mutex_lock(&workers->lock);
    for (size_t i = 0; i < workers->count; i++) {
        const struct worker *worker = &workers->entries[i]->worker;

        count += worker->live && worker->capacity_bytes >= need_bytes;
    }
    (void)pthread_mutex_unlock(&workers->lock);
    return count;
}

/* The rank of a replica, most significant field first. Lower is better. */
struct rank {
    bool failed, slow;
    int nearness;
    uint64_t cost_ns;
};

static struct rank rank_of(const struct worker *worker, uint64_t now_ns)
{
    return (struct rank){
        .failed = failed_recently(worker),
        .slow = now_ns < atomic_load(&worker->slow_until_ns),
        .nearness = worker->nearness,
        .cost_ns = latency_cost_ns(&worker->cached, atomic_load(&worker->reading), now_ns),
    };
}

/* Compare ranks. Costs are estimates, so only a large difference counts. Otherwise all clients
 * would pick the same worker. */
static bool is_better(const struct rank *rank, const struct rank *than)
{
    if (rank->failed != than->failed) {
        return than->failed;
    }
    if (rank->slow != than->slow) {
        return than->slow;
    }
    return rank->nearness != than->nearness ? rank->nearness < than->nearness
                                            : 2 * rank->cost_ns < than->cost_ns;
}

struct worker *workers_nearest(struct workers *workers, const struct alx_location *locations,
                               size_t count, bool failed_too, const struct worker *except)
{
    struct worker *best = NULL;
    struct rank best_rank = {0};
    uint64_t turn = atomic_fetch_add(&workers->turn, 1), now_ns = clock_mono_ns(clock_real());

    (void)pthread_mutex_lock(&workers->lock);
    for (size_t i = 0; i < count; i++) {
        /* Rotate the start, to spread readers over equally near replicas. */
        const struct alx_location *at = &locations[(turn + i) % count];
        struct entry *entry;

        if (at->host[0] == '\0' || at->port == 0) {
            continue;
        }
        entry = find_entry(workers, at->host, at->port);
        if (entry == NULL) {
            entry = add_entry(workers, at);
        }
        if (entry == NULL || &entry->worker == except) {
            continue;
        }
        struct rank rank = rank_of(&entry->worker, now_ns);

        if ((failed_too || !rank.failed) && (best == NULL || is_better(&rank, &best_rank))) {
            best = &entry->worker;
            best_rank = rank;
        }
    }
    (void)pthread_mutex_unlock(&workers->lock);
    return best;
}

bool workers_any_remote(const struct workers *workers, const struct alx_location *locations,
                        size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (locations[i].host[0] != '\0' &&
            nearness_of(workers, locations[i].host, locations[i].node, locations[i].rack) !=
                WORKER_NEAR_LOCAL) {
            return true;
        }
    }
    return false;
}

size_t workers_count(struct workers *workers, const struct deadline *deadline)
{
    size_t count = 0;
    struct alx_error ignored; /* use the old list, if any */

    (void)!refresh_list(workers, deadline, &ignored);
    (void)pthread_mutex_lock(&workers->lock);
    for (size_t i = 0; i < workers->count; i++) {
        count += workers->entries[i]->worker.live;
    }
    (void)pthread_mutex_unlock(&workers->lock);
    return count;
}

struct worker *workers_local(struct workers *workers, const struct deadline *deadline)
{
    int64_t port = conf_int(workers->conf, CONF_ALLUXIO_WORKER_RPC_PORT);
    struct worker *found = NULL;
    struct alx_error ignored; /* use the old list, if any */

    (void)!refresh_list(workers, deadline, &ignored);
    (void)pthread_mutex_lock(&workers->lock);
    for (size_t i = 0; i < workers->count; i++) {
        struct worker *worker = &workers->entries[i]->worker;

        if (worker->live && worker->nearness == WORKER_NEAR_LOCAL &&
            (found == NULL || worker->rpc_port == port)) {
            found = worker;
        }
    }
    (void)pthread_mutex_unlock(&workers->lock);
    return found;
}

/* Return true if @err is a transport failure, not a reply from the worker. */
static bool is_unreachable(const struct alx_error *err)
{
    switch (err->posix) {
    case ECONNREFUSED:
    case ECONNRESET:
    case EPIPE:
    case ETIMEDOUT:
    case EHOSTUNREACH:
    case ENETUNREACH:
        return err->code == ALX_UNAVAILABLE;
    default:
        return false;
    }
}

void workers_failed(struct workers *workers, struct worker *worker, const struct alx_error *err)
{
    uint64_t now_ns = clock_mono_ns(clock_real());
    uint64_t until_ns = atomic_load(&worker->failed_until_ns);
    uint64_t for_ns = atomic_load(&worker->failed_for_ns);

    if (until_ns <= now_ns) { /* otherwise this failure is already recorded */
        for_ns = now_ns - until_ns > for_ns ? FAILED_FOR_NS
                 : for_ns < FAILED_MAX_NS   ? 2 * for_ns
                                            : for_ns;
        atomic_store(&worker->failed_for_ns, for_ns);
        atomic_store(&worker->failed_until_ns, now_ns + for_ns);
    }
    if (is_unreachable(err)) {
        note_unavailable(workers, err->posix == ETIMEDOUT);
    } else {
        workers_answered(workers);
    }
    expire_list(workers);
}

bool workers_have_other(struct workers *workers, const struct worker *worker, uint64_t need_bytes)
{
    bool other = false;

    (void)pthread_mutex_lock(&workers->lock);
    for (size_t i = 0; i < workers->count && !other; i++) {
        const struct worker *at = &workers->entries[i]->worker;

        other = at != worker && at->live && at->capacity_bytes >= need_bytes &&
                !failed_recently(at) && !full_recently(at);
    }
    (void)pthread_mutex_unlock(&workers->lock);
    return other;
}

bool workers_full(struct workers *workers, struct worker *worker, uint64_t need_bytes)
{
    atomic_store(&worker->full_until_ns, clock_mono_ns(clock_real()) + FULL_FOR_NS);
    return workers_have_other(workers, worker, need_bytes);
}

/* --- Latency --- */

void workers_count_read(struct workers *workers)
{
    latency_credit_earn(&workers->credit);
}

bool workers_may_hedge(struct workers *workers)
{
    return latency_credit_take(&workers->credit, clock_mono_ns(clock_real()));
}

void workers_read_answered(struct worker *worker, bool stored, uint64_t took_ns)
{
    latency_answered(stored ? &worker->stored : &worker->cached, took_ns,
                     clock_mono_ns(clock_real()));
    atomic_store_explicit(&worker->outrun_ns, 0, memory_order_relaxed);
}

void workers_lost_hedge(struct workers *workers, struct worker *worker)
{
    uint64_t now_ns = clock_mono_ns(clock_real()), since_ns = 0;
    struct alx_error silence;

    atomic_store(&worker->slow_until_ns, now_ns + SLOW_FOR_NS);
    if (!atomic_compare_exchange_strong(&worker->outrun_ns, &since_ns, now_ns) &&
        clock_elapsed(now_ns, since_ns) >= SLOW_FOR_NS) {
        (void)alx_fail(&silence, ALX_UNAVAILABLE, "worker %s:%u does not respond", worker->host,
                       (unsigned)worker->port);
        workers_failed(workers, worker, &silence);
    }
}

void workers_local_failed(struct workers *workers, const struct deadline *deadline,
                          const struct alx_error *err)
{
    struct worker *local = err->posix == ETIMEDOUT ? workers_local(workers, deadline) : NULL;

    if (local != NULL) {
        workers_failed(workers, local, err);
    }
}

/* --- Channels --- */

static const char *host_of(const struct worker *worker)
{
    return worker->container_host[0] != '\0' ? worker->container_host : worker->host;
}

static enum alx_code make_channel(struct workers *workers, struct entry *entry,
                                  struct rpc_channel **slot, enum rpc_group group,
                                  struct alx_error *err)
{
    const struct worker *worker = &entry->worker;
    struct rpc_channel_options options = {
        .address = {.host = host_of(worker), .port = worker->port},
        .group = group,
    };
    enum alx_code code = ALX_OK;

    (void)pthread_mutex_lock(&workers->lock);
    if (*slot == NULL) {
        code = rpc_channel_new(workers->client, &options, slot, err);
    }
    (void)pthread_mutex_unlock(&workers->lock);
    return code;
}

enum alx_code workers_stream(struct workers *workers, struct worker *worker, const char *path,
                             struct rpc_stream **out_stream, struct alx_error *err)
{
    struct entry *entry = container_of(worker, struct entry, worker);
    struct rpc_channel **slot = &entry->data[atomic_fetch_add(&entry->turn, 1) % DATA_CHANNELS];
    enum alx_code code = make_channel(workers, entry, slot, RPC_GROUP_STREAMING, err);

    return code != ALX_OK ? code : rpc_stream_open(*slot, path, RPC_NO_DEADLINE, out_stream, err);
}

enum alx_code workers_call(struct workers *workers, const struct deadline *deadline,
                           struct worker *worker, const char *path, const ProtobufCMessage *request,
                           const ProtobufCMessageDescriptor *reply_type, struct arena *arena,
                           ProtobufCMessage **out_reply, struct alx_error *err)
{
    struct entry *entry = container_of(worker, struct entry, worker);
    enum alx_code code = make_channel(workers, entry, &entry->rpc, RPC_GROUP_RPC, err);
    uint64_t began_ns = clock_mono_ns(clock_real());

    if (code == ALX_OK) {
        code = call_unary(entry->rpc, deadline, NULL, path, request, reply_type, arena, out_reply,
                          err);
        call_waited(TRACE_WORKER, path, began_ns);
    }
    return code;
}

bool workers_any_answers(struct workers *workers, const struct deadline *deadline,
                         enum worker_policy policy)
{
    const struct worker_query ask = {0};
    Alluxio__Grpc__Version__GetServiceVersionPRequest message =
        ALLUXIO__GRPC__VERSION__GET_SERVICE_VERSION_PREQUEST__INIT;
    struct worker *worker;

    for (unsigned i = 0; i < PROBE_TRIES; i++) {
        struct alx_error err = {0};

        if (workers_pick(workers, deadline, policy, &ask, &worker, &err) != ALX_OK) {
            return false;
        }
        if (workers_call(workers, deadline, worker, VERSION_PATH, &message.base, NULL, NULL, NULL,
                         &err) == ALX_OK ||
            err.code != ALX_UNAVAILABLE) {
            return true;
        }
        workers_failed(workers, worker, &err); /* the next pick avoids it */
    }
    return false;
}

enum alx_code workers_cache(struct workers *workers, const struct deadline *deadline,
                            const struct worker_cache_request *ask, struct alx_error *err)
{
    const struct worker *source = ask->source == NULL ? ask->worker : ask->source;
    Alluxio__Grpc__Block__CacheRequest request = ALLUXIO__GRPC__BLOCK__CACHE_REQUEST__INIT;
    Alluxio__Proto__Dataserver__OpenUfsBlockOptions ufs;

    block_ref_ufs_options(workers->conf, ask->status, ask->block_index, false, &ufs);
    request.has_block_id = true;
    request.block_id = (int64_t)block_ref_id(ask->status, ask->block_index);
    request.source_host = (char *)(uintptr_t)host_of(source);
    request.has_source_port = true;
    request.source_port = source->port;
    request.open_ufs_block_options = &ufs;
    request.has_length = true;
    request.length = (int64_t)block_ref_length(ask->status, ask->block_index);
    request.has_async = true;
    request.async = ask->async;
    return workers_call(workers, deadline, ask->worker, "/alluxio.grpc.block.BlockWorker/Cache",
                        &request.base, NULL, NULL, NULL, err);
}
