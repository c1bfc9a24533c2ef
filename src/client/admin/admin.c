/* Administration calls. Each makes one or two requests, and converts the reply to plain structs
 * that point into its arena. */
#include "client/admin/admin.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "alluxd/master.pb-c.h"
#include "alluxd/posix.pb-c.h"
#include "alluxio/block_master.pb-c.h"
#include "alluxio/meta_master.pb-c.h"
#include "alluxio/metric_master.pb-c.h"
#include "client/meta/fs_internal.h"
#include "common/base/list.h"
#include "common/base/messages.h"

#define BLOCK_SERVICE "/alluxio.grpc.block.BlockMasterClientService/"
#define META_SERVICE "/alluxio.grpc.meta.MetaMasterClientService/"
#define CONFIGURATION_SERVICE "/alluxio.grpc.meta.MetaMasterConfigurationService/"
#define METRICS_SERVICE "/alluxio.grpc.metric.MetricsMasterClientService/"

/* --- The cluster --- */

struct cluster_holder {
    struct alx_cluster cluster;
    struct arena *arenas[2]; /* owned: the replies that the cluster points into */
    struct alx_tier_space *tiers[2];
};

static int compare_tiers(const void *a, const void *b)
{
    return strcmp(((const struct alx_tier_space *)a)->tier,
                  ((const struct alx_tier_space *)b)->tier);
}

/* Convert a map from tier to bytes into an array sorted by name; NULL if out of memory. It is a
 * macro because protobuf-c gives each map its own type. */
#define TIERS_OF(entries, count, out)                                                              \
    do {                                                                                           \
        (out) = calloc((count) + 1, sizeof(struct alx_tier_space));                                \
        for (size_t tier_ = 0; (out) != NULL && tier_ < (count); tier_++) {                        \
            (out)[tier_].tier = text_or_empty((entries)[tier_]->key);                              \
            (out)[tier_].bytes = (entries)[tier_]->value;                                          \
        }                                                                                          \
        if ((out) != NULL) {                                                                       \
            qsort((out), (count), sizeof(struct alx_tier_space), compare_tiers);                   \
        }                                                                                          \
    } while (0)

void alx_cluster_free(struct alx_cluster *cluster)
{
    struct cluster_holder *holder;

    if (cluster == NULL) {
        return;
    }
    holder = container_of(cluster, struct cluster_holder, cluster);
    for (size_t i = 0; i < 2; i++) {
        arena_free(holder->arenas[i]);
        free(holder->tiers[i]);
    }
    free(holder);
}

static enum alx_code fill_master(struct alx_fs *fs, struct cluster_holder *holder,
                                 struct alx_error *err)
{
    Alluxio__Grpc__Meta__GetMasterInfoPOptions request =
        ALLUXIO__GRPC__META__GET_MASTER_INFO_POPTIONS__INIT;
    struct alx_cluster *cluster = &holder->cluster;
    const Alluxio__Grpc__Meta__MasterInfo *info;
    const Alluxio__Grpc__Meta__GetMasterInfoPResponse *reply = NULL;
    enum alx_code code = fs_call(fs, META_SERVICE "GetMasterInfo", &request.base,
                                 &alluxio__grpc__meta__get_master_info_presponse__descriptor,
                                 &holder->arenas[0], &reply, err);

    if (code != ALX_OK) {
        return code;
    }
    info = reply->masterinfo;
    if (info == NULL) {
        return alx_fail(err, ALX_INTERNAL, "GetMasterInfo: the reply is empty");
    }
    cluster->leader_address = text_or_empty(info->leadermasteraddress);
    cluster->version = text_or_empty(info->version);
    cluster->rpc_port = info->rpcport;
    cluster->web_port = info->webport;
    cluster->start_time_ms = info->starttimems;
    cluster->up_time_ms = info->uptimems;
    cluster->safe_mode = info->safemode;
    cluster->raft_journal = info->raftjournal;
    cluster->raft_addresses = (const char *const *)info->raftaddress;
    cluster->raft_address_count = info->n_raftaddress;
    return ALX_OK;
}

static enum alx_code fill_blocks(struct alx_fs *fs, struct cluster_holder *holder,
                                 struct alx_error *err)
{
    Alluxio__Grpc__Block__GetBlockMasterInfoPOptions request =
        ALLUXIO__GRPC__BLOCK__GET_BLOCK_MASTER_INFO_POPTIONS__INIT;
    struct alx_cluster *cluster = &holder->cluster;
    const Alluxio__Grpc__Block__BlockMasterInfo *info;
    const Alluxio__Grpc__Block__GetBlockMasterInfoPResponse *reply = NULL;
    enum alx_code code = fs_call(fs, BLOCK_SERVICE "GetBlockMasterInfo", &request.base,
                                 &alluxio__grpc__block__get_block_master_info_presponse__descriptor,
                                 &holder->arenas[1], &reply, err);

    if (code != ALX_OK) {
        return code;
    }
    info = reply->blockmasterinfo;
    if (info == NULL) {
        return alx_fail(err, ALX_INTERNAL, "GetBlockMasterInfo: the reply is empty");
    }
    cluster->live_workers = info->liveworkernum;
    cluster->lost_workers = info->lostworkernum;
    cluster->capacity_bytes = info->capacitybytes;
    cluster->used_bytes = info->usedbytes;
    cluster->free_bytes = info->freebytes;
    TIERS_OF(info->capacitybytesontiers, info->n_capacitybytesontiers, holder->tiers[0]);
    TIERS_OF(info->usedbytesontiers, info->n_usedbytesontiers, holder->tiers[1]);
    if (holder->tiers[0] == NULL || holder->tiers[1] == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    cluster->capacity_tiers = holder->tiers[0];
    cluster->capacity_tier_count = info->n_capacitybytesontiers;
    cluster->used_tiers = holder->tiers[1];
    cluster->used_tier_count = info->n_usedbytesontiers;
    return ALX_OK;
}

enum alx_code alx_admin_cluster(struct alx_fs *fs, struct alx_cluster **out_cluster,
                                struct alx_error *err)
{
    struct cluster_holder *holder = calloc(1, sizeof(*holder));
    enum alx_code code;

    if (holder == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    code = fill_master(fs, holder, err);
    if (code == ALX_OK) {
        code = fill_blocks(fs, holder, err);
    }
    if (code != ALX_OK) {
        alx_cluster_free(&holder->cluster);
        return code;
    }
    *out_cluster = &holder->cluster;
    return ALX_OK;
}

/* --- Workers --- */

static enum alx_code visit_worker(const Alluxio__Grpc__Block__WorkerInfo *info, alx_worker_fn visit,
                                  void *context, struct alx_error *err)
{
    const char *state = text_or_empty(info->state);
    struct alx_tier_space *capacity, *used;
    struct alx_worker worker = {
        .id = info->id,
        .host = info->address != NULL ? text_or_empty(info->address->host) : "",
        .state = strcmp(state, "Decommissioned") == 0                   ? "DECOMMISSIONED"
                 : state[0] == '\0' || strcmp(state, "In Service") == 0 ? "ACTIVE"
                                                                        : "LOST",
        .last_contact_s = info->lastcontactsec,
        .capacity_bytes = info->capacitybytes,
        .used_bytes = info->usedbytes,
        .version = info->buildversion != NULL ? text_or_empty(info->buildversion->version) : "",
        .revision = info->buildversion != NULL ? text_or_empty(info->buildversion->revision) : "",
        .rpc_port = info->address != NULL ? (uint16_t)info->address->rpcport : 0,
        .web_port = info->address != NULL ? (uint16_t)info->address->webport : 0,
    };

    TIERS_OF(info->capacitybytesontiers, info->n_capacitybytesontiers, capacity);
    TIERS_OF(info->usedbytesontiers, info->n_usedbytesontiers, used);
    if (capacity != NULL && used != NULL) {
        worker.capacity_tiers = capacity;
        worker.capacity_tier_count = info->n_capacitybytesontiers;
        worker.used_tiers = used;
        worker.used_tier_count = info->n_usedbytesontiers;
        visit(context, &worker);
    }
    free(capacity);
    free(used);
    return capacity != NULL && used != NULL
               ? ALX_OK
               : alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
}

enum alx_code alx_admin_workers(struct alx_fs *fs, enum alx_worker_range range,
                                const char *const *hosts, alx_worker_fn visit, void *context,
                                struct alx_error *err)
{
    static const Alluxio__Grpc__Block__WorkerRange ranges[] = {
        [ALX_WORKERS_ALL] = ALLUXIO__GRPC__BLOCK__WORKER_RANGE__ALL,
        [ALX_WORKERS_LIVE] = ALLUXIO__GRPC__BLOCK__WORKER_RANGE__LIVE,
        [ALX_WORKERS_LOST] = ALLUXIO__GRPC__BLOCK__WORKER_RANGE__LOST,
        [ALX_WORKERS_DECOMMISSIONED] = ALLUXIO__GRPC__BLOCK__WORKER_RANGE__DECOMMISSIONED,
    };
    Alluxio__Grpc__Block__GetWorkerReportPOptions request =
        ALLUXIO__GRPC__BLOCK__GET_WORKER_REPORT_POPTIONS__INIT;
    struct arena *arena = NULL;
    const Alluxio__Grpc__Block__GetWorkerInfoListPResponse *list = NULL;
    enum alx_code code;

    request.has_workerrange = 1;
    request.workerrange = ranges[range];
    if (hosts != NULL) {
        request.workerrange = ALLUXIO__GRPC__BLOCK__WORKER_RANGE__SPECIFIED;
        request.addresses = (char **)(uintptr_t)hosts;
        while (hosts[request.n_addresses] != NULL) {
            request.n_addresses++;
        }
    }
    code = fs_call(fs, BLOCK_SERVICE "GetWorkerReport", &request.base,
                   &alluxio__grpc__block__get_worker_info_list_presponse__descriptor, &arena, &list,
                   err);
    if (code != ALX_OK) {
        return code;
    }
    for (size_t i = 0; i < list->n_workerinfos && code == ALX_OK; i++) {
        code = visit_worker(list->workerinfos[i], visit, context, err);
    }
    arena_free(arena);
    return code;
}

static void visit_lost(const Alluxio__Grpc__Block__WorkerLostStorageInfo *info,
                       alx_lost_storage_fn visit, void *context)
{
    for (size_t i = 0; i < info->n_loststorage; i++) {
        const Alluxio__Grpc__Block__StorageList *paths = info->loststorage[i]->value;

        for (size_t j = 0; paths != NULL && j < paths->n_storage; j++) {
            struct alx_lost_storage lost = {
                .host = info->address != NULL ? text_or_empty(info->address->host) : "",
                .tier = text_or_empty(info->loststorage[i]->key),
                .path = paths->storage[j],
            };

            visit(context, &lost);
        }
    }
}

enum alx_code alx_admin_lost_storage(struct alx_fs *fs, alx_lost_storage_fn visit, void *context,
                                     struct alx_error *err)
{
    Alluxio__Grpc__Block__GetWorkerLostStoragePOptions request =
        ALLUXIO__GRPC__BLOCK__GET_WORKER_LOST_STORAGE_POPTIONS__INIT;
    struct arena *arena = NULL;
    const Alluxio__Grpc__Block__GetWorkerLostStoragePResponse *list = NULL;
    enum alx_code code = fs_call(
        fs, BLOCK_SERVICE "GetWorkerLostStorage", &request.base,
        &alluxio__grpc__block__get_worker_lost_storage_presponse__descriptor, &arena, &list, err);

    if (code != ALX_OK) {
        return code;
    }
    for (size_t i = 0; i < list->n_workerloststorageinfo; i++) {
        visit_lost(list->workerloststorageinfo[i], visit, context);
    }
    arena_free(arena);
    return ALX_OK;
}

/* NULL: out of memory. */
static const struct alx_problem_file *problem_files(Alluxd__Posix__UnpersistedFile *const *wire,
                                                    size_t count, struct arena *arena)
{
    struct alx_problem_file *files = arena_alloc(arena, (count + 1) * sizeof(*files));

    for (size_t i = 0; files != NULL && i < count; i++) {
        files[i] = (struct alx_problem_file){.path = text_or_empty(wire[i]->path),
                                             .error = text_or_empty(wire[i]->error)};
    }
    return files;
}

enum alx_code alx_admin_storage_problems(struct alx_fs *fs, alx_storage_problems_fn visit,
                                         void *context, struct alx_error *err)
{
    Alluxd__Posix__GetStorageProblemsPRequest request =
        ALLUXD__POSIX__GET_STORAGE_PROBLEMS_PREQUEST__INIT;
    struct arena *arena = NULL;
    const Alluxd__Posix__GetStorageProblemsPResponse *reply = NULL;
    enum alx_code code =
        fs_call(fs, "/alluxd.posix.PosixService/GetStorageProblems", &request.base,
                &alluxd__posix__get_storage_problems_presponse__descriptor, &arena, &reply, err);

    if (code != ALX_OK) {
        return code;
    }
    const struct alx_storage_problems problems = {
        .lost_total = reply->lost_count,
        .failing_total = reply->failing_count,
        .lost = problem_files(reply->lost, reply->n_lost, arena),
        .failing = problem_files(reply->failing, reply->n_failing, arena),
        .lost_count = reply->n_lost,
        .failing_count = reply->n_failing,
        .root_ufs_error = reply->root_ufs_error,
    };

    if (problems.lost == NULL || problems.failing == NULL) {
        code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "GetStorageProblems: out of memory");
    } else {
        visit(context, &problems);
    }
    arena_free(arena);
    return code;
}

static enum alx_code decommission(struct alx_fs *fs, const char *host, int32_t web_port, bool back,
                                  struct alx_decommission *out, struct alx_error *err)
{
    Alluxd__Master__DecommissionRequest request = ALLUXD__MASTER__DECOMMISSION_REQUEST__INIT;
    const Alluxd__Master__DecommissionReply *reply = NULL;
    struct arena *arena = NULL;
    enum alx_code code;

    request.host = (char *)(uintptr_t)host; /* only read */
    request.has_web_port = web_port != 0;
    request.web_port = web_port;
    request.has_back = request.back = back;
    code = fs_call(fs, "/alluxd.master.MasterControl/DecommissionWorker", &request.base,
                   &alluxd__master__decommission_reply__descriptor, &arena, &reply, err);
    if (code == ALX_OK) {
        *out = (struct alx_decommission){.idle = reply->idle != 0, .files_left = reply->files_left};
        arena_free(arena);
    }
    return code;
}

enum alx_code alx_admin_decommission(struct alx_fs *fs, const char *host, int32_t web_port,
                                     struct alx_decommission *out, struct alx_error *err)
{
    return decommission(fs, host, web_port, false, out, err);
}

enum alx_code alx_admin_recommission(struct alx_fs *fs, const char *host, int32_t web_port,
                                     struct alx_error *err)
{
    struct alx_decommission ignored; /* no progress to report */

    return decommission(fs, host, web_port, true, &ignored, err);
}

/* --- Metrics, masters, properties --- */

static int compare_metrics(const void *a, const void *b)
{
    const Alluxio__Grpc__Metric__GetMetricsPResponse__MetricsEntry *const *one = a, *const *two = b;

    return strcmp(text_or_empty((*one)->key), text_or_empty((*two)->key));
}

enum alx_code alx_admin_metrics(struct alx_fs *fs, alx_metric_fn visit, void *context,
                                struct alx_error *err)
{
    Alluxio__Grpc__Metric__GetMetricsPOptions request =
        ALLUXIO__GRPC__METRIC__GET_METRICS_POPTIONS__INIT;
    struct arena *arena = NULL;
    const Alluxio__Grpc__Metric__GetMetricsPResponse *metrics = NULL;
    enum alx_code code =
        fs_call(fs, METRICS_SERVICE "GetMetrics", &request.base,
                &alluxio__grpc__metric__get_metrics_presponse__descriptor, &arena, &metrics, err);

    if (code != ALX_OK) {
        return code;
    }
    if (metrics->n_metrics > 0) {
        qsort(metrics->metrics, metrics->n_metrics, sizeof(metrics->metrics[0]), compare_metrics);
    }
    for (size_t i = 0; i < metrics->n_metrics; i++) {
        const Alluxio__Grpc__Metric__MetricValue *value = metrics->metrics[i]->value;
        struct alx_metric metric = {.name = text_or_empty(metrics->metrics[i]->key)};
        const ProtobufCEnumValue *type;

        if (value == NULL) {
            continue;
        }
        type = protobuf_c_enum_descriptor_get_value(&alluxio__grpc__metric_type__descriptor,
                                                    value->metrictype);
        metric.type = type == NULL ? "GAUGE" : type->name;
        metric.text = value->stringvalue;
        metric.value = value->doublevalue;
        visit(context, &metric);
    }
    arena_free(arena);
    return ALX_OK;
}

enum alx_code alx_admin_masters(struct alx_fs *fs, alx_master_fn visit, void *context,
                                struct alx_error *err)
{
    struct master_address primary;
    struct deadline deadline;
    char address[300];
    enum alx_code code = fs_begin(fs, &deadline, err);

    if (code == ALX_OK) {
        code = master_find(fs->master, &deadline, &primary, err);
    }
    if (code != ALX_OK) {
        return code;
    }
    for (size_t i = 0; i < master_count(fs->master); i++) {
        struct master_address at = master_address_at(fs->master, i);

        (void)snprintf(address, sizeof(address), "%s:%u", at.host, at.port);
        visit(context, address, at.port == primary.port && strcmp(at.host, primary.host) == 0);
    }
    return ALX_OK;
}

enum alx_code alx_admin_properties(struct alx_fs *fs, alx_property_fn visit, void *context,
                                   struct alx_error *err)
{
    Alluxio__Grpc__Meta__GetConfigurationPOptions request =
        ALLUXIO__GRPC__META__GET_CONFIGURATION_POPTIONS__INIT;
    struct arena *arena = NULL;
    const Alluxio__Grpc__Meta__GetConfigurationPResponse *response = NULL;
    enum alx_code code;

    request.has_ignorepathconf = 1;
    request.ignorepathconf = 1;
    code = fs_call(fs, CONFIGURATION_SERVICE "GetConfiguration", &request.base,
                   &alluxio__grpc__meta__get_configuration_presponse__descriptor, &arena, &response,
                   err);
    if (code != ALX_OK) {
        return code;
    }
    for (size_t i = 0; i < response->n_clusterconfigs; i++) {
        visit(context, text_or_empty(response->clusterconfigs[i]->name),
              text_or_empty(response->clusterconfigs[i]->value),
              text_or_empty(response->clusterconfigs[i]->source));
    }
    arena_free(arena);
    return ALX_OK;
}

/* --- Backups --- */

static void parse_backup(const Alluxio__Grpc__Meta__BackupPStatus *from, struct alx_backup *out)
{
    bool known =
        from->has_backupstate && from->backupstate != ALLUXIO__GRPC__META__BACKUP_STATE__None;

    (void)snprintf(out->id, sizeof(out->id), "%s", text_or_empty(from->backupid));
    (void)snprintf(out->host, sizeof(out->host), "%s", text_or_empty(from->backuphost));
    (void)snprintf(out->uri, sizeof(out->uri), "%s", text_or_empty(from->backupuri));
    out->entries = (uint64_t)from->entrycount;
    out->state = !known ? ALX_BACKUP_UNKNOWN
                 : from->backupstate == ALLUXIO__GRPC__META__BACKUP_STATE__Completed
                     ? ALX_BACKUP_COMPLETED
                     : ALX_BACKUP_RUNNING;
}

static enum alx_code call_backup(struct alx_fs *fs, const char *path, ProtobufCMessage *request,
                                 struct alx_backup *out, struct alx_error *err)
{
    struct arena *arena = NULL;
    const Alluxio__Grpc__Meta__BackupPStatus *reply = NULL;
    enum alx_code code = fs_call(
        fs, path, request, &alluxio__grpc__meta__backup_pstatus__descriptor, &arena, &reply, err);

    if (code == ALX_OK) {
        parse_backup(reply, out);
    }
    arena_free(arena);
    return code;
}

enum alx_code alx_admin_backup(struct alx_fs *fs, const struct alx_backup_options *options,
                               struct alx_backup *out, struct alx_error *err)
{
    Alluxio__Grpc__Meta__BackupPRequest request = ALLUXIO__GRPC__META__BACKUP_PREQUEST__INIT;
    Alluxio__Grpc__Meta__BackupPOptions wire = ALLUXIO__GRPC__META__BACKUP_POPTIONS__INIT;

    wire.has_localfilesystem = wire.has_runasync = 1;
    wire.localfilesystem = options->local;
    wire.runasync = 1;
    wire.has_allowleader = wire.has_bypassdelegation = 1;
    wire.allowleader = options->allow_leader;
    wire.bypassdelegation = options->bypass_delegation;
    request.options = &wire;
    request.targetdirectory = (char *)(uintptr_t)options->directory; /* only read */
    return call_backup(fs, META_SERVICE "Backup", &request.base, out, err);
}

enum alx_code alx_admin_backup_status(struct alx_fs *fs, const char *id, struct alx_backup *out,
                                      struct alx_error *err)
{
    Alluxio__Grpc__Meta__BackupStatusPRequest request =
        ALLUXIO__GRPC__META__BACKUP_STATUS_PREQUEST__INIT;
    char copy[sizeof(out->id)];

    (void)snprintf(copy, sizeof(copy), "%s", id);
    request.backupid = copy;
    return call_backup(fs, META_SERVICE "GetBackupStatus", &request.base, out, err);
}
