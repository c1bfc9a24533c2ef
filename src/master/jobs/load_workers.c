#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/base/messages.h"
#include "master/jobs/load_internal.h"

#define SILENT_S 10               /* several heartbeats */
#define WORKERS_BYTES (16u << 20) /* enough for the info of thousands of workers */

static bool is_named(char *const *names, size_t count, const char *name)
{
    for (size_t i = 0; i < count; i++) {
        if (strcasecmp(names[i], name) == 0) {
            return true;
        }
    }
    return false;
}

/* Return true if @worker is in one of @localities, each "tier=value" or just a value. */
static bool is_in_locality(char *const *localities, size_t count,
                           const Alluxio__Grpc__WorkerNetAddress *worker)
{
    const Alluxio__Grpc__TieredIdentity *identity = worker->tieredidentity;
    char text[512];

    for (size_t i = 0; identity != NULL && i < identity->n_tiers; i++) {
        const char *value = text_or_empty(identity->tiers[i]->value);

        (void)snprintf(text, sizeof(text), "%s=%s", text_or_empty(identity->tiers[i]->tiername),
                       value);
        if (value[0] != '\0' &&
            (is_named(localities, count, value) || is_named(localities, count, text))) {
            return true;
        }
    }
    return false;
}

static bool is_eligible(const Alluxd__Jobs__Load *plan,
                        const Alluxio__Grpc__WorkerNetAddress *worker)
{
    bool any = plan->n_hosts == 0 && plan->n_localities == 0;

    return !is_named(plan->excluded_hosts, plan->n_excluded_hosts, worker->host) &&
           !is_in_locality(plan->excluded_localities, plan->n_excluded_localities, worker) &&
           (any || is_named(plan->hosts, plan->n_hosts, worker->host) ||
            is_in_locality(plan->localities, plan->n_localities, worker));
}

bool load_workers_is_silent(const struct load_workers *workers, int64_t id)
{
    for (size_t i = 0; i < workers->silent_count; i++) {
        if (workers->silent[i] == id) {
            return true;
        }
    }
    return false;
}

/* Return the time of the worker's failed request, or 0 if it has reported since. */
static uint64_t failed_ms(const struct load_worker *before,
                          const Alluxio__Grpc__Block__WorkerInfo *info, uint64_t now_ms)
{
    uint64_t silent_ms = ((uint64_t)info->lastcontactsec + 1) * 1000; /* upper bound */

    return before == NULL || now_ms >= before->failed_ms + silent_ms ? 0 : before->failed_ms;
}

/* Find the silent workers. The master declares a worker lost only after minutes, and counts its
 * replicas until then. */
static void find_silent(struct load *load, Alluxio__Grpc__Block__WorkerInfo *const *infos,
                        size_t count, uint64_t now_ms)
{
    struct load_workers *workers = &load->workers;
    int64_t *silent = calloc(count + 1, sizeof(*silent));
    size_t found = 0;

    if (silent == NULL) {
        return;
    }
    for (size_t i = 0; i < count; i++) {
        if (infos[i]->lastcontactsec >= SILENT_S ||
            failed_ms(load_workers_find(load, infos[i]->id), infos[i], now_ms) != 0) {
            load->doubtful |= !load_workers_is_silent(workers, infos[i]->id);
            silent[found++] = infos[i]->id;
        }
    }
    free(workers->silent);
    workers->silent = silent;
    workers->silent_count = found;
}

static void sum_up(struct load_workers *workers)
{
    workers->capacity_bytes = 0;
    workers->capacity_min_bytes = workers->directory_min_bytes = UINT64_MAX;
    workers->directory_max_bytes = 0;
    for (size_t i = 0; i < workers->count; i++) {
        uint64_t bytes = workers->all[i].capacity_bytes;

        workers->capacity_bytes += bytes;
        if (bytes < workers->capacity_min_bytes) {
            workers->capacity_min_bytes = bytes;
        }
        bytes = workers->all[i].directory_bytes;
        if (bytes < workers->directory_min_bytes) {
            workers->directory_min_bytes = bytes;
        }
        if (bytes > workers->directory_max_bytes) {
            workers->directory_max_bytes = bytes;
        }
    }
}

static void update_workers(struct load *load, Alluxio__Grpc__Block__WorkerInfo *const *infos,
                           size_t count, uint64_t now_ms)
{
    struct load_worker *all = calloc(count + 1, sizeof(*all));
    size_t taken = 0;

    if (all == NULL) {
        return; /* keep the previous list */
    }
    for (size_t i = 0; i < count; i++) {
        const Alluxio__Grpc__WorkerNetAddress *address = infos[i]->address;
        uint64_t capacity = (uint64_t)infos[i]->capacitybytes, used = (uint64_t)infos[i]->usedbytes;

        if (address == NULL || address->host == NULL ||
            !is_eligible(load->job->message->plan->load, address)) {
            continue;
        }
        all[taken] = (struct load_worker){.id = infos[i]->id,
                                          .port = address->rpcport,
                                          .capacity_bytes = capacity,
                                          .free_bytes = capacity > used ? capacity - used : 0};
        all[taken].directory_bytes =
            infos[i]->has_directorybytes ? infos[i]->directorybytes : capacity;
        (void)snprintf(all[taken].host, sizeof(all[taken].host), "%s", address->host);
        const struct load_worker *before = load_workers_find(load, infos[i]->id);
        all[taken].avoid_until_ms = before == NULL ? 0 : before->avoid_until_ms;
        all[taken].failed_ms = failed_ms(before, infos[i], now_ms);
        taken++;
    }
    free(load->workers.all);
    load->workers.all = all;
    load->workers.count = taken;
    load->workers.others = taken < count;
    sum_up(&load->workers);
    list_for_each (node, &load->window) {
        const struct load_batch *batch = container_of(node, struct load_batch, link);
        struct load_worker *worker =
            batch->state == BATCH_ASKED ? load_workers_find(load, batch->worker_id) : NULL;

        if (worker != NULL) {
            worker->asked++;
        }
    }
}

void load_workers_refresh(struct load *load, uint64_t now_ms, uint64_t age_ms)
{
    const struct block_worker_filter filter = {.live = true};
    Alluxio__Grpc__Block__WorkerInfo **infos;
    struct block_totals totals;
    struct arena *arena;
    struct alx_error err;
    size_t count;

    if (load->workers.seen_ms != 0 && now_ms < load->workers.seen_ms + age_ms) {
        return;
    }
    block_master_totals(load->job->master->blocks, &totals);
    load->doubtful |= load->workers.seen_ms != 0 && totals.losses != load->workers.losses;
    load->workers.losses = totals.losses;
    load->workers.seen_ms = now_ms + (now_ms == 0);
    arena = arena_new(WORKERS_BYTES);
    if (arena != NULL && block_master_workers(load->job->master->blocks, &filter, arena, &infos,
                                              &count, &err) == ALX_OK) {
        find_silent(load, infos, count, now_ms);
        update_workers(load, infos, count, now_ms);
        if (load->workers.count >= load->replication) {
            load->workers.enough_ms = now_ms;
        }
    }
    arena_free(arena);
}

struct load_worker *load_workers_find(struct load *load, int64_t id)
{
    for (size_t i = 0; i < load->workers.count; i++) {
        if (load->workers.all[i].id == id) {
            return &load->workers.all[i];
        }
    }
    return NULL;
}

static bool is_holder(const struct load_batch *batch, int64_t id)
{
    for (unsigned i = 0; i < batch->holders.count; i++) {
        if (batch->holders.ids[i] == id) {
            return true;
        }
    }
    return false;
}

static bool is_better(const struct load_worker *worker, const struct load_worker *than,
                      uint64_t bytes)
{
    if (than != NULL && (worker->free_bytes >= bytes) != (than->free_bytes >= bytes)) {
        return worker->free_bytes >= bytes;
    }
    return than == NULL || worker->asked < than->asked ||
           (worker->asked == than->asked && worker->free_bytes > than->free_bytes);
}

struct load_worker *load_workers_choose(struct load *load, const struct load_batch *batch,
                                        uint64_t now_ms, bool *out_possible)
{
    struct load_worker *best = NULL, *last_resort = NULL;
    bool others = false;

    *out_possible = false;
    for (size_t i = 0; i < load->workers.count; i++) {
        struct load_worker *worker = &load->workers.all[i];
        bool doubtful = worker->id == batch->avoided_id || now_ms < worker->avoid_until_ms ||
                        load_workers_is_silent(&load->workers, worker->id);
        struct load_worker **among = doubtful ? &last_resort : &best;

        if (is_holder(batch, worker->id)) {
            continue;
        }
        *out_possible = true;
        others |= !doubtful;
        if (worker->asked < load->requests_max && is_better(worker, *among, batch->bytes)) {
            *among = worker;
        }
    }
    return others ? best : last_resort;
}
