/* Masters, workers, clients, tiers and mounts. Replies have Alluxio's field names and formatted
 * values, plus the raw numbers that Alluxd's pages use. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/daemon.h"
#include "common/base/messages.h"
#include "common/base/version.h"
#include "common/conf/secret.h"
#include "master/persist/persist.h"
#include "master/ufs/ufs_survey.h"
#include "master/upkeep/clients.h"
#include "master/upkeep/cluster_metrics.h"
#include "master/upkeep/master_metrics.h"
#include "master/web/web_internal.h"

#define UFS_WAIT_MS 2000u         /* longest that a page waits for a UFS */
#define UFS_FAILING_MS 3000       /* minimum probe interval of a failing UFS */
#define UFS_CHARGING_MS 60000     /* probe interval of an idle UFS that charges per request */
#define UFS_WRITE_ERROR_MS 30000u /* how long a failed write is shown */

/* --- Masters --- */

struct journal *web_journal(const struct master_web *web, struct journal_status *out)
{
    struct journal *journal = atomic_load(&web->journal);

    if (journal != NULL) {
        journal_status(journal, out);
    } else {
        *out = (struct journal_status){.phase = JOURNAL_LOADING};
    }
    return journal;
}

const char *web_role(const struct journal_status *status)
{
    return status->phase == JOURNAL_LEADER ? "PRIMARY" : "STANDBY";
}

static const char *phase_name(enum journal_phase phase)
{
    static const char *const names[] = {
        [JOURNAL_LOADING] = "starting", [JOURNAL_FOLLOWER] = "standby",
        [JOURNAL_LEADER] = "leader",    [JOURNAL_FAILED] = "failed",
        [JOURNAL_FOREIGN] = "foreign",  [JOURNAL_CLOSED] = "stopped"};

    return names[phase];
}

/* Describe a master. Only the leader knows the state of the others. */
static json_t *member_json(const struct journal_member *member, bool leads,
                           const struct journal_status *status)
{
    bool known = leads || member->self;

    return json_pack(
        "{s:o, s:o, s:b, s:b, s:b, s:b, s:b, s:I}", "address", web_text(member->address),
        "clientAddress", web_text(member->client_address), "leader", (int)member->leader, "voter",
        (int)member->voter, "self", (int)member->self, "known", (int)known, "reachable",
        (int)(member->self || member->reachable), "lag",
        (json_int_t)(member->self ? status->last_index - status->applied_index : member->lag));
}

static json_t *members_json(struct journal *journal, const struct journal_status *status)
{
    struct journal_member members[JOURNAL_MEMBERS_MAX];
    size_t count = journal == NULL ? 0 : journal_members(journal, members, JOURNAL_MEMBERS_MAX);
    json_t *array = json_array();

    for (size_t i = 0; i < count; i++) {
        (void)json_array_append_new(
            array, member_json(&members[i], status->phase == JOURNAL_LEADER, status));
    }
    return array;
}

/* Build Alluxio's MasterInfo. */
static json_t *master_info(const struct journal_member *member)
{
    const char *address =
        member->client_address[0] != '\0' ? member->client_address : member->address;
    const char *colon = strrchr(address, ':');
    size_t host_bytes = colon == NULL ? strlen(address) : (size_t)(colon - address);

    return json_pack("{s:{s:o, s:i}, s:o}", "address", "host", web_bytes(address, host_bytes),
                     "rpcPort", colon == NULL ? 0 : atoi(colon + 1), "id",
                     web_text(member->address));
}

int web_masters(void *context, const struct web_request *request, struct web_response *answer)
{
    const struct master_web *web = context;
    struct journal_member members[JOURNAL_MEMBERS_MAX];
    struct journal_status status;
    struct journal *journal = web_journal(web, &status);
    size_t count = journal == NULL ? 0 : journal_members(journal, members, JOURNAL_MEMBERS_MAX);
    json_t *primary = NULL, *standby = json_array(), *lost = json_array();

    (void)request;
    for (size_t i = 0; i < count; i++) {
        bool there = members[i].self || members[i].reachable || status.phase != JOURNAL_LEADER;

        if (members[i].leader && primary == NULL) {
            primary = master_info(&members[i]);
        } else {
            (void)json_array_append_new(there ? standby : lost, master_info(&members[i]));
        }
    }
    return web_reply(answer, json_pack("{s:b, s:o, s:o, s:o, s:o}", "debug", 0, "primaryMasterInfo",
                                       primary == NULL ? json_null() : primary,
                                       "standbyMasterInfos", standby, "lostMasterInfos", lost,
                                       "masters", members_json(journal, &status)));
}

/* --- Workers --- */

size_t web_list_workers(const struct master *master, bool lost, struct arena *arena,
                        Alluxio__Grpc__Block__WorkerInfo ***out)
{
    struct block_worker_filter filter = {.live = !lost, .leaving = !lost, .lost = lost};
    struct alx_error err;
    size_t count = 0;

    return block_master_workers(master->blocks, &filter, arena, out, &count, &err) == ALX_OK ? count
                                                                                             : 0;
}

static json_t *address_json(const Alluxio__Grpc__WorkerNetAddress *address)
{
    return json_pack("{s:s?, s:i, s:i, s:i, s:s?, s:s?}", "host", address->host, "rpcPort",
                     address->rpcport, "dataPort", address->dataport, "webPort", address->webport,
                     "domainSocketPath", address->domainsocketpath, "containerHost",
                     address->containerhost);
}

static json_t *worker_json(const Alluxio__Grpc__Block__WorkerInfo *worker)
{
    json_t *capacity = json_object(), *used = json_object(), *info;

    for (size_t i = 0; i < worker->n_capacitybytesontiers; i++) {
        (void)json_object_set_new(capacity, worker->capacitybytesontiers[i]->key,
                                  json_integer(worker->capacitybytesontiers[i]->value));
    }
    for (size_t i = 0; i < worker->n_usedbytesontiers; i++) {
        (void)json_object_set_new(used, worker->usedbytesontiers[i]->key,
                                  json_integer(worker->usedbytesontiers[i]->value));
    }
    info = json_pack("{s:I, s:o, s:i, s:s?, s:I, s:I, s:I, s:o, s:o}", "id", (json_int_t)worker->id,
                     "address", address_json(worker->address), "lastContactSec",
                     worker->lastcontactsec, "state", worker->state, "capacityBytes",
                     (json_int_t)worker->capacitybytes, "usedBytes", (json_int_t)worker->usedbytes,
                     "startTimeMs", (json_int_t)worker->starttimems, "capacityBytesOnTiers",
                     capacity, "usedBytesOnTiers", used);
    if (worker->buildversion != NULL) {
        (void)json_object_set_new(info, "version", web_text(worker->buildversion->version));
        (void)json_object_set_new(info, "revision", web_text(worker->buildversion->revision));
    }
    return info;
}

/* Describe a worker with the fields of Alluxio's pages. */
static json_t *node_json(const struct conf *conf, const Alluxio__Grpc__Block__WorkerInfo *worker,
                         int64_t now_ms)
{
    int used = web_percent(worker->usedbytes, worker->capacitybytes);
    json_t *node = worker_json(worker);
    json_t *more = json_pack(
        "{s:o, s:o, s:i, s:i, s:i, s:o, s:o, s:o, s:o, s:o}", "workerId",
        json_integer((json_int_t)worker->id), "host", web_text(worker->address->host), "webPort",
        worker->address->webport, "usedSpacePercent", used, "freeSpacePercent", 100 - used,
        "capacity", web_size(worker->capacitybytes), "usedMemory", web_size(worker->usedbytes),
        "lastHeartbeat", json_sprintf("%d", worker->lastcontactsec), "uptimeClockTime",
        web_duration(now_ms - worker->starttimems), "startTime",
        web_date(conf, worker->starttimems));

    (void)json_object_set_new(more, "silent",
                              json_boolean(worker->lastcontactsec >= web_silent_s(conf)));
    (void)json_object_update_new(node, more);
    return node;
}

/* Return NULL if out of memory. */
static json_t *workers_json(const struct master *master, bool lost, bool shown)
{
    struct arena *arena = arena_new(WEB_ARENA_BYTES);
    Alluxio__Grpc__Block__WorkerInfo **workers;
    int64_t now_ms = clock_wall_ms(master->clock);
    json_t *array = NULL;
    size_t count;

    if (arena != NULL) {
        count = web_list_workers(master, lost, arena, &workers);
        array = json_array();
        for (size_t i = 0; i < count; i++) {
            (void)json_array_append_new(array, shown ? node_json(master->conf, workers[i], now_ms)
                                                     : worker_json(workers[i]));
        }
    }
    arena_free(arena);
    return array;
}

int web_workers(void *context, const struct web_request *request, struct web_response *answer)
{
    const struct master_web *web = context;

    (void)request;
    return web_reply(answer, json_pack("{s:b, s:o, s:o}", "debug", 0, "normalNodeInfos",
                                       workers_json(web->master, false, true), "failedNodeInfos",
                                       workers_json(web->master, true, true)));
}

/* --- Clients --- */

static json_t *client_json(const struct client_info *client, uint64_t now_ms)
{
    const double *totals = client->totals, *rates = client->rates;

    return json_pack(
        "{s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:I, s:I, s:b, s:f, s:f, s:f, s:f, s:f, s:f}", "appId",
        web_text(client->app_id), "user", web_text(client->user), "host", web_text(client->host),
        "program", web_text(client->program), "pid", web_text(client->pid), "version",
        web_text(client->version), "mountPoint", web_text(client->mount_point), "startTimeMs",
        (json_int_t)client->start_ms, "lastContactSec",
        (json_int_t)(clock_elapsed(now_ms, client->seen_ms) / 1000), "exited", (int)client->exited,
        "requests", totals[CLIENT_REQUESTS], "bytesRead", totals[CLIENT_READ_BYTES], "bytesWritten",
        totals[CLIENT_WRITTEN_BYTES], "requestsPerSec", rates[CLIENT_REQUESTS], "bytesReadPerSec",
        rates[CLIENT_READ_BYTES], "bytesWrittenPerSec", rates[CLIENT_WRITTEN_BYTES]);
}

int web_clients(void *context, const struct web_request *request, struct web_response *answer)
{
    const struct master_web *web = context;
    uint64_t now_ms = clock_mono_ms(web->master->clock);
    size_t count;
    struct client_info *all;
    json_t *clients;
    struct journal_status status;

    (void)request;
    if (!web_site_shows_files(web->master->conf)) {
        return web_refuse(answer, 403,
                          "clients are not shown: " CONF_ALLUXIO_WEB_FILE_INFO_ENABLED "=false");
    }
    all = clients_list(web->master->clock, &count);
    clients = all != NULL ? json_array() : NULL;
    for (size_t i = 0; i < count; i++) {
        (void)json_array_append_new(clients, client_json(&all[i], now_ms));
    }
    free(all);
    (void)web_journal(web, &status);
    return web_reply(answer,
                     json_pack("{s:o, s:s}", "clients", clients, "masterRole", web_role(&status)));
}

/* --- Tiers --- */

static json_t *tiers_json(const struct block_totals *totals, bool shown)
{
    json_t *all = shown ? json_array() : json_object();

    for (size_t i = 0; i < totals->tier_count; i++) {
        const struct block_tier *tier = &totals->tiers[i];

        if (shown) {
            (void)json_array_append_new(
                all, web_storage(tier->alias, tier->capacity_bytes, tier->used_bytes));
        } else {
            (void)json_object_set_new(all, tier->alias,
                                      web_used_of(tier->capacity_bytes, tier->used_bytes));
        }
    }
    return all;
}

/* --- Mounts --- */

static json_t *options_json(const struct mount_view *mount)
{
    json_t *object = json_object();

    for (size_t i = 0; i < mount->info->n_options; i++) {
        const char *key = text_or_empty(mount->info->options[i]->key);

        (void)json_object_set_new(object, key,
                                  conf_is_secret(key, mount->info->options[i]->value)
                                      ? json_string("******")
                                      : web_text(mount->info->options[i]->value));
    }
    return object;
}

static json_t *mount_json(const struct mount_view *mount)
{
    return json_pack("{s:o, s:o, s:o, s:s, s:b, s:b, s:o, s:I}", "mountPoint",
                     web_text(mount->path), "urlPath", web_url_text(mount->path), "ufsUri",
                     web_text(mount->ufs_uri), "ufsType", ufs_type_of_uri(mount->ufs_uri),
                     "readOnly", (int)mount->read_only, "shared", (int)mount->shared, "properties",
                     options_json(mount), "mountId", (json_int_t)mount->id);
}

static void add_condition(json_t *info, const struct ufs_condition *found)
{
    int used = web_percent(found->used_bytes, found->total_bytes);

    (void)json_object_set_new(info, "ufsCapacityBytes", web_size(found->total_bytes));
    (void)json_object_set_new(info, "ufsUsedBytes", web_size(found->used_bytes));
    (void)json_object_set_new(info, "usedSpacePercent", json_integer(used));
    (void)json_object_set_new(info, "spaceBytes",
                              web_used_of(found->total_bytes, found->used_bytes));
    (void)json_object_set_new(info, "spaceKnown", json_boolean(found->total_bytes >= 0));
    (void)json_object_set_new(
        info, "error", found->error.code == ALX_OK ? json_null() : web_text(found->error.message));
}

struct web_store {
    struct ufs_condition found; /* result of the last probe */
    bool probed;
    uint64_t probed_ms;
    /* For a UFS that charges: the activity count at the last probe, and now. It counts calls that
     * failed on this master and calls that workers started, since workers retry for a long time
     * before failing. */
    int64_t activity, activity_now;
    bool spared; /* it charges, has no call pending here, and shows no new activity */
    struct alx_error write_error; /* why writes fail, although it may respond */
};

struct web_stores {
    struct web_store *all;
    size_t count;
};

static void count_activity(void *context, struct ufs_mount *mount, struct ufs *ufs)
{
    const struct web_stores *stores = context;

    for (size_t i = 0; ufs_capabilities(ufs)->charges && i < stores->count; i++) {
        struct web_store *store = &stores->all[i];

        if (store->found.mount_id == mount->mount_id) {
            store->activity_now = ufs_failure_count(ufs) + cluster_metrics_ufs_calls(ufs_uri(ufs));
            store->spared = !ufs_is_busy(ufs) && store->activity_now == store->activity;
        }
    }
}

/* Return true if the last probe is recent enough. A page that reloads after @refresh_ms gets a new
 * result, and any number of pages cause at most twice the probes of one. */
static bool is_fresh(const struct web_store *store, uint64_t now_ms, int64_t refresh_ms)
{
    int64_t age_ms = (int64_t)(now_ms - store->probed_ms);
    int64_t rest_ms = store->found.error.code != ALX_OK ? UFS_FAILING_MS
                      : store->spared                   ? UFS_CHARGING_MS
                                                        : 0;

    return store->probed && (age_ms < refresh_ms / 2 || age_ms < rest_ms);
}

/* Return the last probe result for a mount, or an empty one. */
static struct web_store last_probe(const struct master_web *web, int64_t mount_id)
{
    for (size_t i = 0; i < web->store_count; i++) {
        if (web->stores[i].found.mount_id == mount_id) {
            return web->stores[i];
        }
    }
    return (struct web_store){.found = {.mount_id = mount_id}};
}

/* Probe each UFS whose result is stale. Return false if out of memory. */
static bool probe_stale(const struct master *master, struct web_store *stores, size_t count)
{
    struct ufs_condition *found = calloc(count + 1, sizeof(*found));
    uint64_t now_ms = clock_mono_ms(master->clock);
    int64_t refresh_ms = conf_ms(master->conf, CONF_ALLUXIO_WEB_REFRESH_INTERVAL);
    size_t probed = 0;

    if (found == NULL) {
        return false;
    }
    for (size_t i = 0; i < count; i++) {
        stores[i].spared = false; /* set again below if it is open */
    }
    ufs_mounts_visit_open(master->mounts, count_activity, &(struct web_stores){stores, count});
    for (size_t i = 0; i < count; i++) {
        if (!is_fresh(&stores[i], now_ms, refresh_ms)) {
            found[probed++].mount_id = stores[i].found.mount_id;
        }
    }
    ufs_survey(master->mounts, true, UFS_WAIT_MS, found, probed);
    for (size_t i = count; i > 0; i--) {
        if (!is_fresh(&stores[i - 1], now_ms, refresh_ms)) {
            struct web_store *store = &stores[i - 1];

            store->found = found[--probed];
            store->probed = true;
            store->probed_ms = clock_mono_ms(master->clock);
            store->activity = store->activity_now;
        }
    }
    free(found);
    return true;
}

static void note_write_errors(void *context, struct ufs_mount *mount, struct ufs *ufs)
{
    const struct web_stores *stores = context;

    for (size_t i = 0; i < stores->count; i++) {
        struct web_store *store = &stores->all[i];

        if (store->found.mount_id != mount->mount_id || store->write_error.code != ALX_OK) {
            continue;
        }
        if (ufs_has_refused(ufs, UFS_WRITE_ERROR_MS)) {
            (void)alx_fail(&store->write_error, ALX_UNAVAILABLE,
                           "it has just refused a change: it is read-only or full");
        } else if (cluster_metrics_ufs_write_failed(ufs_uri(ufs), UFS_WRITE_ERROR_MS)) {
            (void)alx_fail(&store->write_error, ALX_UNAVAILABLE,
                           "workers have just failed to write to it");
        }
    }
}

static void note_refusal(void *context, int64_t mount_id, const char *reason)
{
    const struct web_stores *stores = context;

    for (size_t i = 0; i < stores->count; i++) {
        struct web_store *store = &stores->all[i];

        if (store->found.mount_id == mount_id && store->write_error.code == ALX_OK) {
            (void)alx_fail(&store->write_error, ALX_UNAVAILABLE,
                           "files wait to be written to it: %s", reason);
        }
    }
}

/* Find the UFSs that reject writes. A full or read-only UFS passes the probe, which never writes,
 * so use the errors of real writers. */
static void find_write_errors(const struct master *master, struct web_store *all, size_t count)
{
    struct web_stores stores = {all, count};

    for (size_t i = 0; i < count; i++) {
        alx_error_clear(&all[i].write_error);
    }
    persist_visit_refusals(master->persist, note_refusal, &stores);
    ufs_mounts_visit_open(master->mounts, note_write_errors, &stores);
}

/* Return NULL if out of memory. The caller holds stores_lock. */
static json_t *stores_json(struct master_web *web)
{
    const struct master *master = web->master;
    json_t *infos = json_array();
    struct web_store *stores;
    struct mount_view mount;
    size_t count = 0;

    namespace_rdlock(master->ns);
    stores = calloc(namespace_mount_count(master->ns) + 1, sizeof(*stores));
    for (; stores != NULL && namespace_mount_at(master->ns, count, &mount); count++) {
        stores[count] = last_probe(web, mount.id);
        (void)json_array_append_new(infos, mount_json(&mount));
    }
    namespace_rdunlock(master->ns);
    if (stores == NULL || !probe_stale(master, stores, count)) {
        free(stores);
        json_decref(infos);
        return NULL;
    }
    find_write_errors(master, stores, count);
    for (size_t i = 0; i < count; i++) {
        struct ufs_condition shown = stores[i].found;

        if (shown.error.code == ALX_OK) {
            shown.error = stores[i].write_error;
        }
        add_condition(json_array_get(infos, i), &shown);
    }
    free(web->stores);
    web->stores = stores;
    web->store_count = count;
    return infos;
}

int web_mount_table(void *context, const struct web_request *request, struct web_response *answer)
{
    struct master_web *web = context;
    json_t *infos;

    (void)request;
    pthread_mutex_lock(&web->stores_lock);
    infos = stores_json(web);
    pthread_mutex_unlock(&web->stores_lock);
    return web_reply(answer, json_pack("{s:b, s:o}", "debug", 0, "mountPointInfos", infos));
}

/* Return the mounts keyed by mount point, for /info. */
static json_t *mount_points_json(const struct master *master)
{
    json_t *object = json_object();
    struct mount_view mount;

    namespace_rdlock(master->ns);
    for (size_t i = 0; namespace_mount_at(master->ns, i, &mount); i++) {
        bool root = strcmp(mount.path, "/") == 0;
        json_t *info = mount_json(&mount);

        (void)json_object_set_new(
            info, "ufsCapacityBytes",
            json_integer((json_int_t)(root ? master_metrics_root_ufs_total() : -1)));
        (void)json_object_set_new(
            info, "ufsUsedBytes",
            json_integer((json_int_t)(root ? master_metrics_root_ufs_used() : -1)));
        (void)json_object_set_new(object, mount.path, info);
    }
    namespace_rdunlock(master->ns);
    return object;
}

/* --- Overview --- */

static json_t *address_text(const struct master *master)
{
    return json_sprintf("%s:%u", master->host, master->rpc_port);
}

int web_init(void *context, const struct web_request *request, struct web_response *answer)
{
    const struct master_web *web = context;
    const struct conf *conf = web->master->conf;

    (void)request;
    return web_reply(
        answer,
        json_pack("{s:b, s:b, s:b, s:b, s:I, s:I, s:{s:s, s:s}, s:s, s:o, s:s}", "debug", 0,
                  "newerVersionAvailable", 0, "securityAuthorizationPermissionEnabled",
                  (int)web->master->permission.enabled, "webFileInfoEnabled",
                  (int)web_site_shows_files(conf), "workerPort",
                  (json_int_t)conf_int(conf, CONF_ALLUXIO_WORKER_WEB_PORT), "refreshInterval",
                  (json_int_t)conf_ms(conf, CONF_ALLUXIO_WEB_REFRESH_INTERVAL),
                  "proxyDownloadFileApiUrl", "prefix", "", "suffix", "", "role", "master",
                  "address", address_text(web->master), "version", web->master->version));
}

/* Add the journal fields of Alluxio's overview. */
static void add_journal(json_t *overview, const struct journal_status *status)
{
    json_t *disk = json_array();

    if (status->disk_full) {
        (void)json_array_append_new(
            disk, json_string("The disk of the journal is full: changes are refused"));
    }
    (void)json_object_set_new(overview, "journalDiskWarnings", disk);
    (void)json_object_set_new(
        overview, "journalCheckpointTimeWarning",
        json_string(status->checkpoint_due && !status->checkpoint_running
                        ? "A checkpoint of the journal is due and was not taken"
                        : ""));
    (void)json_object_set_new(overview, "clusterId", json_string(status->cluster_id));
    (void)json_object_set_new(overview, "leaderId", web_text(status->leader_client_address));
    (void)json_object_set_new(overview, "masterRole", json_string(web_role(status)));
    (void)json_object_set_new(overview, "phase", json_string(phase_name(status->phase)));
}

static void add_space(json_t *overview, const struct master *master)
{
    int64_t total = master_metrics_root_ufs_total(), used = master_metrics_root_ufs_used();
    struct block_totals totals;

    block_master_totals(master->blocks, &totals);
    (void)json_object_update_new(
        overview,
        json_pack("{s:o, s:o, s:o, s:I, s:I, s:o, s:o, s:i, s:o, s:o, s:o, s:o, s:o}", "capacity",
                  web_size(totals.capacity_bytes), "usedCapacity", web_size(totals.used_bytes),
                  "freeCapacity", web_size(totals.capacity_bytes - totals.used_bytes),
                  "capacityBytes", (json_int_t)totals.capacity_bytes, "usedBytes",
                  (json_int_t)totals.used_bytes, "storageTierInfos", tiers_json(&totals, true),
                  "liveWorkerNodes", json_sprintf("%u", totals.live_workers), "lostWorkerNodes",
                  (int)totals.lost_workers, "uniqueBlockCount",
                  json_sprintf("%" PRIu64, totals.blocks), "replicaBlockCount",
                  json_sprintf("%" PRIu64, totals.replicas), "diskCapacity", web_size(total),
                  "diskUsedCapacity", web_size(used), "diskFreeCapacity",
                  web_size(total < 0 ? -1 : total - used)));
    (void)json_object_set_new(overview, "diskBytes", web_used_of(total, used));
}

int web_overview(void *context, const struct web_request *request, struct web_response *answer)
{
    const struct master_web *web = context;
    const struct master *master = web->master;
    int64_t uptime_ms = clock_wall_ms(master->clock) - master->start_ms;
    struct namespace_counts counts;
    struct journal_status status;
    struct journal *journal = web_journal(web, &status);
    uint64_t unpersisted;
    json_t *overview;

    namespace_rdlock(master->ns);
    namespace_counts(master->ns, &counts);
    unpersisted = namespace_set_count(master->ns, NAMESPACE_TO_BE_PERSISTED);
    namespace_rdunlock(master->ns);
    overview = json_pack(
        "{s:b, s:o, s:o, s:o, s:s, s:s, s:o, s:I, s:o, s:o}", "debug", 0, "masterNodeAddress",
        address_text(master), "startTime", web_date(master->conf, master->start_ms), "uptime",
        web_duration(uptime_ms), "version", master->version, "revision", daemon_revision(),
        "totalPath", json_sprintf("%" PRIu64, counts.files + counts.directories), "uptimeMs",
        (json_int_t)uptime_ms, "masters", members_json(journal, &status), "problems",
        web_problems(web));
    add_journal(overview, &status);
    add_space(overview, master);
    (void)json_object_set_new(overview, "startTimeMs", json_integer((json_int_t)master->start_ms));
    (void)json_object_set_new(overview, "release", json_string(version_release()));
    if (web_count(request, "configCheck", 1) != 0) {
        web_add_conf_check(overview, web->master);
    }
    (void)json_object_set_new(overview, "silentWorkerNodes",
                              json_integer(web_silent_workers(master)));
    (void)json_object_set_new(overview, "filesToBePersisted",
                              json_integer((json_int_t)unpersisted));
    return web_reply(answer, overview);
}

int web_info(void *context, const struct web_request *request, struct web_response *answer)
{
    const struct master_web *web = context;
    const struct master *master = web->master;
    struct block_totals totals;

    (void)request; /* raw_configuration is ignored: effective values are shown */
    block_master_totals(master->blocks, &totals);
    return web_reply(
        answer,
        json_pack("{s:o, s:o, s:o, s:o, s:o, s:o, s:I, s:o, s:o, s:I, s:s, s:s, s:o}", "capacity",
                  web_used_of(totals.capacity_bytes, totals.used_bytes), "configuration",
                  web_configuration(master->conf), "lostWorkers", workers_json(master, true, false),
                  "metrics", web_metrics(), "mountPoints", mount_points_json(master), "rpcAddress",
                  address_text(master), "startTimeMs", (json_int_t)master->start_ms, "tierCapacity",
                  tiers_json(&totals, false), "ufsCapacity",
                  web_used_of(master_metrics_root_ufs_total(), master_metrics_root_ufs_used()),
                  "uptimeMs", (json_int_t)(clock_wall_ms(master->clock) - master->start_ms),
                  "version", master->version, "revision", daemon_revision(), "workers",
                  workers_json(master, false, false)));
}

/* --- Single values --- */

static json_t *on_tiers(const struct block_totals *totals, bool used)
{
    json_t *object = json_object();

    for (size_t i = 0; i < totals->tier_count; i++) {
        const struct block_tier *tier = &totals->tiers[i];

        (void)json_object_set_new(
            object, tier->alias,
            json_integer((json_int_t)(used ? tier->used_bytes : tier->capacity_bytes)));
    }
    return object;
}

static json_t *value_of(const struct master *master, const char *name)
{
    int64_t ufs_total = master_metrics_root_ufs_total(), ufs_used = master_metrics_root_ufs_used();
    struct block_totals totals;

    block_master_totals(master->blocks, &totals);
    const struct {
        const char *name;
        int64_t value;
    } numbers[] = {
        {"capacity_bytes", totals.capacity_bytes},
        {"used_bytes", totals.used_bytes},
        {"free_bytes", totals.capacity_bytes - totals.used_bytes},
        {"ufs_capacity_bytes", ufs_total},
        {"ufs_used_bytes", ufs_used},
        {"ufs_free_bytes", ufs_total < 0 ? -1 : ufs_total - ufs_used},
        {"start_time_ms", master->start_ms},
        {"uptime_ms", clock_wall_ms(master->clock) - master->start_ms},
        {"worker_count", totals.live_workers},
    };

    for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++) {
        if (strcmp(name, numbers[i].name) == 0) {
            return json_integer((json_int_t)numbers[i].value);
        }
    }
    return strcmp(name, "rpc_address") == 0               ? address_text(master)
           : strcmp(name, "version") == 0                 ? json_string(master->version)
           : strcmp(name, "configuration") == 0           ? web_configuration(master->conf)
           : strcmp(name, "metrics") == 0                 ? web_metrics()
           : strcmp(name, "capacity_bytes_on_tiers") == 0 ? on_tiers(&totals, false)
           : strcmp(name, "used_bytes_on_tiers") == 0     ? on_tiers(&totals, true)
                                                          : workers_json(master, false, false);
}

int web_value(void *context, const struct web_request *request, struct web_response *answer)
{
    const struct master_web *web = context;

    return web_reply(answer, value_of(web->master, strrchr(web_path(request), '/') + 1));
}
