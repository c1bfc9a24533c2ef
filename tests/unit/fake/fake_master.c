#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "alluxd/posix.pb-c.h"
#include "alluxio/block_master.pb-c.h"
#include "alluxio/file_system_master.pb-c.h"
#include "alluxio/meta_master.pb-c.h"
#include "alluxio/version.pb-c.h"
#include "common/base/path.h"
#include "common/base/times.h"
#include "fake_internal.h"

#define FS "/alluxio.grpc.file.FileSystemMasterClientService/"
#define POSIX "/alluxd.posix.PosixService/"

static void hold_call(struct fake_cluster *cluster, struct rpc_call *call)
{
    (void)pthread_mutex_lock(&cluster->lock);
    for (size_t i = 0; i < sizeof(cluster->silenced) / sizeof(cluster->silenced[0]); i++) {
        if (cluster->silenced[i] == NULL) {
            cluster->silenced[i] = call;
            break;
        }
    }
    (void)pthread_mutex_unlock(&cluster->lock);
}

void fake_cluster_reply_to_held_calls(struct fake_cluster *cluster)
{
    /* The replies to all changes are empty, so any reply type will do. */
    Alluxio__Grpc__File__CreateDirectoryPResponse reply =
        ALLUXIO__GRPC__FILE__CREATE_DIRECTORY_PRESPONSE__INIT;

    (void)pthread_mutex_lock(&cluster->lock);
    for (size_t i = 0; i < sizeof(cluster->silenced) / sizeof(cluster->silenced[0]); i++) {
        if (cluster->silenced[i] != NULL) {
            rpc_call_reply(cluster->silenced[i], &reply.base);
            cluster->silenced[i] = NULL;
        }
    }
    (void)pthread_mutex_unlock(&cluster->lock);
}

bool fake_inject_fault(struct fake_cluster *cluster, struct rpc_call *call)
{
    struct alx_error err;

    (void)pthread_mutex_lock(&cluster->lock);
    cluster->counts.calls++;
    (void)pthread_mutex_unlock(&cluster->lock);
    if (fake_consume_fault(&cluster->trouble.master_unavailable)) {
        (void)alx_fail(&err, ALX_UNAVAILABLE, "the fake master is unavailable");
        rpc_call_fail(call, &err);
        return true;
    }
    if (fake_consume_fault(&cluster->trouble.master_silent)) {
        hold_call(cluster, call);
        return true;
    }
    return false;
}

static void on_cancel(void *service, struct rpc_call *call)
{
    struct fake_cluster *cluster = service;
    bool found = false;

    (void)pthread_mutex_lock(&cluster->lock);
    for (size_t i = 0; i < sizeof(cluster->silenced) / sizeof(cluster->silenced[0]); i++) {
        if (cluster->silenced[i] == call) {
            cluster->silenced[i] = NULL;
            found = true;
        }
    }
    (void)pthread_mutex_unlock(&cluster->lock);
    if (found) {
        struct alx_error err;

        (void)alx_fail(&err, ALX_CANCELLED, "cancelled");
        rpc_call_fail(call, &err);
    }
}

void fake_fail(struct fake_cluster *cluster, struct rpc_call *call, enum alx_code code,
               const char *path)
{
    struct alx_error err;

    (void)pthread_mutex_unlock(&cluster->lock);
    (void)alx_fail(&err, code, "Path \"%s\": %s", path, alx_code_name((int)code));
    rpc_call_fail(call, &err);
}

void fake_reply(struct fake_cluster *cluster, struct rpc_call *call, const ProtobufCMessage *reply)
{
    (void)pthread_mutex_unlock(&cluster->lock);
    if (fake_consume_fault(&cluster->trouble.lose_replies)) {
        struct alx_error err;

        (void)alx_fail(&err, ALX_UNAVAILABLE, "the fake master lost its answer");
        rpc_call_fail(call, &err);
        return;
    }
    rpc_call_reply(call, reply);
}

bool fake_is_repeated(struct fake_cluster *cluster, const Alluxio__Grpc__File__FsOpPId *id)
{
    if (id == NULL) {
        return false;
    }
    for (unsigned i = 0; i < cluster->operation_count; i++) {
        if (cluster->operations[i][0] == id->mostsignificantbits &&
            cluster->operations[i][1] == id->leastsignificantbits) {
            cluster->counts.operations_repeated++;
            return true;
        }
    }
    if (cluster->operation_count < FAKE_OPERATIONS_MAX) {
        cluster->operations[cluster->operation_count][0] = id->mostsignificantbits;
        cluster->operations[cluster->operation_count++][1] = id->leastsignificantbits;
    }
    return false;
}

/* --- Reading the namespace --- */

static void free_node(struct fake_node *node);

/* Sync @path with the UFS. The caller holds the lock, which may be dropped temporarily. */
static struct fake_node *sync_with_ufs(struct fake_cluster *cluster, const char *path)
{
    void (*meanwhile)(void) = atomic_exchange(&cluster->trouble.before_metadata_sync, NULL);
    char ufs[PATH_BUFFER_BYTES];

    if (meanwhile != NULL) {
        (void)pthread_mutex_unlock(&cluster->lock);
        meanwhile();
        (void)pthread_mutex_lock(&cluster->lock);
    }
    struct fake_node *node = fake_find(cluster, path);

    if (node == NULL || !node->has_ufs || !node->completed) {
        return node;
    }
    fake_ufs_path(cluster, path, ufs, sizeof(ufs));
    if (access(ufs, F_OK) != 0) {
        free_node(node);
        return NULL;
    }
    if (node->ufs_length != node->length) {
        node->length = node->ufs_length;
        fake_uncache(cluster, node);
        node->mtime_ns = times_from_ms(++cluster->now_ms, 0);
    }
    return node;
}

static void get_status(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    Alluxio__Grpc__File__GetStatusPResponse reply = ALLUXIO__GRPC__FILE__GET_STATUS_PRESPONSE__INIT;
    BEGIN(Alluxio__Grpc__File__GetStatusPRequest,
          alluxio__grpc__file__get_status_prequest__descriptor)
    bool syncs = request->options != NULL && request->options->commonoptions != NULL &&
                 request->options->commonoptions->syncintervalms == 0;
    struct fake_node *node =
        syncs ? sync_with_ufs(cluster, request->path) : fake_find(cluster, request->path);

    if (node == NULL) {
        fake_fail(cluster, call, ALX_NOT_FOUND, request->path);
        return;
    }
    reply.fileinfo = fake_make_info(cluster, node, rpc_call_arena(call));
    fake_reply(cluster, call, &reply.base);
}

static void get_file_path(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    Alluxio__Grpc__File__GetFilePathPResponse reply =
        ALLUXIO__GRPC__FILE__GET_FILE_PATH_PRESPONSE__INIT;
    BEGIN(Alluxio__Grpc__File__GetFilePathPRequest,
          alluxio__grpc__file__get_file_path_prequest__descriptor)
    const struct fake_node *node = fake_find_id(cluster, request->fileid);

    if (node == NULL) {
        fake_fail(cluster, call, ALX_NOT_FOUND, "no such file");
        return;
    }
    reply.path = node->path;
    fake_reply(cluster, call, &reply.base);
}

/* Grant access to every path that exists. */
static void check_access(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    Alluxio__Grpc__File__CheckAccessPResponse reply =
        ALLUXIO__GRPC__FILE__CHECK_ACCESS_PRESPONSE__INIT;
    BEGIN(Alluxio__Grpc__File__CheckAccessPRequest,
          alluxio__grpc__file__check_access_prequest__descriptor)

    if (strcmp(request->path, "/") != 0 && fake_find(cluster, request->path) == NULL) {
        fake_fail(cluster, call, ALX_NOT_FOUND, request->path);
        return;
    }
    fake_reply(cluster, call, &reply.base);
}

static int compare_nodes(const void *a, const void *b)
{
    return strcmp((*(struct fake_node *const *)a)->path, (*(struct fake_node *const *)b)->path);
}

/* List up to @max children that follow @after, sorted by name. @recursive includes all
 * descendants. */
static size_t list_children(struct fake_cluster *cluster, const char *path, bool recursive,
                            const char *after, size_t max, struct fake_node **out, bool *out_more)
{
    struct fake_node **all = calloc(cluster->node_count + 1, sizeof(*all));
    size_t count = 0, given = 0;

    for (unsigned i = 0; i < cluster->node_count; i++) {
        char parent[PATH_BUFFER_BYTES];
        struct fake_node *node = &cluster->nodes[i];

        if (node->path == NULL || strcmp(node->path, path) == 0) {
            continue;
        }
        path_parent(node->path, parent);
        if (recursive ? path_has_prefix(node->path, path) : strcmp(parent, path) == 0) {
            all[count++] = node;
        }
    }
    qsort(all, count, sizeof(*all), compare_nodes);
    *out_more = false;
    for (size_t i = 0; i < count; i++) {
        if (after != NULL && strcmp(path_name(all[i]->path), after) <= 0) {
            continue;
        }
        if (given == max) {
            *out_more = true;
            break;
        }
        out[given++] = all[i];
    }
    free(all);
    return given;
}

/* The caller holds the lock, and this releases it. @node may be NULL. */
static void reply_partial(struct fake_cluster *cluster, struct rpc_call *call,
                          struct fake_node *node, const char *requested,
                          const Alluxio__Grpc__File__ListStatusPartialPOptions *options)
{
    Alluxio__Grpc__File__ListStatusPartialPResponse reply =
        ALLUXIO__GRPC__FILE__LIST_STATUS_PARTIAL_PRESPONSE__INIT;
    size_t max = options->has_batchsize ? (size_t)options->batchsize : 100000;
    struct fake_node **found;
    const char *after = NULL;
    bool more = false;

    if (node == NULL) {
        fake_fail(cluster, call, ALX_NOT_FOUND, requested);
        return;
    }
    if (options->offset_type_case ==
        ALLUXIO__GRPC__FILE__LIST_STATUS_PARTIAL_POPTIONS__OFFSET_TYPE_START_AFTER) {
        after = options->startafter;
    }
    found = calloc(max + 1, sizeof(*found));
    reply.n_fileinfos = list_children(cluster, node->path, false, after, max, found, &more);
    if (!node->folder) {
        reply.n_fileinfos = 1;
        found[0] = node;
    }
    reply.fileinfos = arena_alloc(rpc_call_arena(call), (max + 1) * sizeof(void *));
    for (size_t i = 0; i < reply.n_fileinfos; i++) {
        reply.fileinfos[i] = fake_make_info(cluster, found[i], rpc_call_arena(call));
    }
    free(found);
    reply.has_istruncated = true;
    reply.istruncated = more;
    fake_reply(cluster, call, &reply.base);
}

static void list_partial(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    BEGIN(Alluxio__Grpc__File__ListStatusPartialPRequest,
          alluxio__grpc__file__list_status_partial_prequest__descriptor)
    reply_partial(cluster, call, fake_find(cluster, request->path), request->path,
                  request->options);
}

static void list_directory(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    BEGIN(Alluxd__Posix__ListDirectoryPRequest, alluxd__posix__list_directory_prequest__descriptor)
    reply_partial(cluster, call, fake_find_id(cluster, request->directory_id), "the directory",
                  request->options);
}

static void list_message(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    Alluxio__Grpc__File__ListStatusPResponse reply =
        ALLUXIO__GRPC__FILE__LIST_STATUS_PRESPONSE__INIT;
    BEGIN(Alluxio__Grpc__File__ListStatusPRequest,
          alluxio__grpc__file__list_status_prequest__descriptor)
    struct fake_node *node = fake_find(cluster, request->path);
    struct fake_node **found;
    size_t count;
    bool more;

    if (node == NULL) {
        fake_fail(cluster, call, ALX_NOT_FOUND, request->path);
        return;
    }
    found = calloc(FAKE_NODES_MAX, sizeof(*found));
    count = list_children(cluster, request->path, request->options->recursive, NULL, FAKE_NODES_MAX,
                          found, &more);
    for (size_t i = 0; i < count; i++) { /* one message per entry, in order */
        Alluxio__Grpc__File__FileInfo *info =
            fake_make_info(cluster, found[i], rpc_call_arena(call));

        reply.fileinfos = &info;
        reply.n_fileinfos = 1;
        rpc_call_send(call, &reply.base);
    }
    free(found);
    (void)pthread_mutex_unlock(&cluster->lock);
    rpc_call_finish(call);
}

static void list_start(void *service, struct rpc_call *call)
{
    (void)service;
    (void)call;
}

/* --- Changing the namespace --- */

static void create(void *service, struct rpc_call *call, struct rpc_bytes bytes, bool rewrite)
{
    Alluxio__Grpc__File__CreateFilePResponse reply =
        ALLUXIO__GRPC__FILE__CREATE_FILE_PRESPONSE__INIT;
    BEGIN(Alluxio__Grpc__File__CreateFilePRequest,
          alluxio__grpc__file__create_file_prequest__descriptor)
    struct fake_node *node = fake_find(cluster, request->path);
    uint32_t old_mode = rewrite && node != NULL ? node->mode : 0;
    int64_t origin_id = rewrite && node != NULL ? fake_origin_id(node) : 0;
    char parent[PATH_BUFFER_BYTES];
    int type = (int)request->options->writetype;

    cluster->counts.creates++;
    if (!fake_is_repeated(cluster, request->options->commonoptions->operationid)) {
        if (node != NULL && (node->folder || !(request->options->overwrite || rewrite))) {
            fake_fail(cluster, call, ALX_ALREADY_EXISTS, request->path);
            return;
        }
        path_parent(request->path, parent);
        if (fake_find(cluster, parent) == NULL && !request->options->recursive) {
            fake_fail(cluster, call, ALX_NOT_FOUND, parent);
            return;
        }
        if (node != NULL) {
            free(node->path);
            node->path = NULL;
        }
        node = fake_new_node(cluster, request->path, false);
        node->block_bytes = (uint64_t)request->options->blocksizebytes;
        node->persisted = type == ALLUXIO__GRPC__FILE__WRITE_PTYPE__CACHE_THROUGH ||
                          type == ALLUXIO__GRPC__FILE__WRITE_PTYPE__THROUGH;
        node->to_be_persisted = type == ALLUXIO__GRPC__FILE__WRITE_PTYPE__ASYNC_THROUGH;
        if (request->options->mode != NULL) {
            node->mode = (uint32_t)((request->options->mode->ownerbits - 1) << 6 |
                                    (request->options->mode->groupbits - 1) << 3 |
                                    (request->options->mode->otherbits - 1));
        }
        node->mode = old_mode != 0 ? old_mode : node->mode;
        node->origin_id = origin_id;
        if (request->options->group != NULL) {
            (void)snprintf(node->group, sizeof(node->group), "%s", request->options->group);
        }
    }
    reply.fileinfo = fake_make_info(cluster, node, rpc_call_arena(call));
    fake_reply(cluster, call, &reply.base);
}

static void create_file(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    create(service, call, bytes, false);
}

static void rewrite_file(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    create(service, call, bytes, true);
}

static void new_block(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    Alluxio__Grpc__File__GetNewBlockIdForFilePResponse reply =
        ALLUXIO__GRPC__FILE__GET_NEW_BLOCK_ID_FOR_FILE_PRESPONSE__INIT;
    BEGIN(Alluxd__Posix__AddBlockPRequest, alluxd__posix__add_block_prequest__descriptor)
    struct fake_node *node = fake_find_id(cluster, request->file_id);

    if (node == NULL) {
        fake_fail(cluster, call, ALX_NOT_FOUND, "no such file");
        return;
    }
    reply.has_id = true;
    reply.id = (int64_t)id_block(id_container((uint64_t)node->id), node->blocks++);
    fake_reply(cluster, call, &reply.base);
}

void fake_complete(struct fake_cluster *cluster, int64_t id, uint64_t length)
{
    struct fake_node *node;

    (void)pthread_mutex_lock(&cluster->lock);
    node = fake_find_id(cluster, id);
    if (node != NULL && !node->completed) {
        node->completed = node->has_ufs = true;
        node->length = node->ufs_length = length;
        node->mtime_ns = times_from_ms(++cluster->now_ms, 0);
    }
    (void)pthread_mutex_unlock(&cluster->lock);
}

static void complete_file(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    Alluxio__Grpc__File__CompleteFilePResponse reply =
        ALLUXIO__GRPC__FILE__COMPLETE_FILE_PRESPONSE__INIT;
    BEGIN(Alluxio__Grpc__File__CompleteFilePRequest,
          alluxio__grpc__file__complete_file_prequest__descriptor)
    struct fake_node *node = fake_find(cluster, request->path);

    cluster->counts.completes++;
    if (node == NULL) {
        fake_fail(cluster, call, ALX_NOT_FOUND, request->path);
        return;
    }
    if (request->options->commonoptions == NULL ||
        !fake_is_repeated(cluster, request->options->commonoptions->operationid)) {
        if (node->completed) {
            fake_fail(cluster, call, ALX_ALREADY_EXISTS, request->path);
            return;
        }
        node->completed = true;
        node->mtime_ns = times_from_ms(++cluster->now_ms, 0);
        if (request->options->has_ufslength) {
            node->length = node->ufs_length = (uint64_t)request->options->ufslength;
            node->has_ufs = true;
        }
    }
    fake_reply(cluster, call, &reply.base);
}

static void create_directory(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    Alluxio__Grpc__File__CreateDirectoryPResponse reply =
        ALLUXIO__GRPC__FILE__CREATE_DIRECTORY_PRESPONSE__INIT;
    BEGIN(Alluxio__Grpc__File__CreateDirectoryPRequest,
          alluxio__grpc__file__create_directory_prequest__descriptor)
    struct fake_node *node = fake_find(cluster, request->path);

    if (!fake_is_repeated(cluster, request->options->commonoptions->operationid)) {
        if (node != NULL && !request->options->allowexists) {
            fake_fail(cluster, call, ALX_ALREADY_EXISTS, request->path);
            return;
        }
        if (node == NULL) {
            const Alluxio__Grpc__PMode *mode = request->options->mode;

            node = fake_new_node(cluster, request->path, true);
            node->mode = (uint32_t)((mode->ownerbits - 1) << 6 | (mode->groupbits - 1) << 3 |
                                    (mode->otherbits - 1));
        }
    }
    fake_reply(cluster, call, &reply.base);
}

static void free_node(struct fake_node *node)
{
    if (node->pages_fd >= 0) {
        (void)close(node->pages_fd);
        node->pages_fd = -1;
    }
    free(node->path);
    node->path = NULL;
}

static void remove_path(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    Alluxio__Grpc__File__DeletePResponse reply = ALLUXIO__GRPC__FILE__DELETE_PRESPONSE__INIT;
    BEGIN(Alluxio__Grpc__File__DeletePRequest, alluxio__grpc__file__delete_prequest__descriptor)
    struct fake_node *node = fake_find(cluster, request->path);

    cluster->counts.removes++;
    if (fake_consume_fault(&cluster->trouble.removes_abort)) {
        fake_fail(cluster, call, ALX_ABORTED, request->path);
        return;
    }
    if (!fake_is_repeated(cluster, request->options->commonoptions->operationid)) {
        if (node == NULL) {
            fake_fail(cluster, call, ALX_NOT_FOUND, request->path);
            return;
        }
        if (fake_count_children(cluster, request->path) > 0 && !request->options->recursive) {
            fake_fail(cluster, call, ALX_FAILED_PRECONDITION, request->path);
            return;
        }
        for (unsigned i = 0; i < cluster->node_count; i++) {
            if (cluster->nodes[i].path != NULL &&
                path_has_prefix(cluster->nodes[i].path, request->path)) {
                free_node(&cluster->nodes[i]);
            }
        }
    }
    fake_reply(cluster, call, &reply.base);
}

/* The caller holds the lock. @existing_id and @grows are as in RenameReplacePRequest. */
static enum alx_code rename_nodes(struct fake_cluster *cluster, const char *from, const char *to,
                                  bool replace, int64_t existing_id, bool grows)
{
    struct fake_node *node = fake_find(cluster, from), *old = fake_find(cluster, to);
    size_t from_bytes = strlen(from);
    char old_ufs[PATH_BUFFER_BYTES], new_ufs[PATH_BUFFER_BYTES];

    if (node == NULL) {
        return ALX_NOT_FOUND;
    }
    if (old != NULL && !replace) {
        return ALX_ALREADY_EXISTS;
    }
    if (existing_id != 0) {
        if (old == NULL || old->id != existing_id) {
            return ALX_ABORTED;
        }
        node->origin_id = fake_origin_id(old);
        node->grown_id = !grows ? 0 : old->grown_id != 0 ? old->grown_id : old->id;
    }
    if (old != NULL && fake_count_children(cluster, to) > 0) {
        return ALX_FAILED_PRECONDITION;
    }
    if (old != NULL) {
        free_node(old);
    }
    for (unsigned i = 0; i < cluster->node_count; i++) {
        char path[PATH_BUFFER_BYTES];

        node = &cluster->nodes[i];
        if (node->path == NULL || !path_has_prefix(node->path, from)) {
            continue;
        }
        (void)snprintf(path, sizeof(path), "%s%s", to, node->path + from_bytes);
        fake_ufs_path(cluster, node->path, old_ufs, sizeof(old_ufs));
        fake_ufs_path(cluster, path, new_ufs, sizeof(new_ufs));
        (void)rename(old_ufs, new_ufs); /* fails for unpersisted files */
        free(node->path);
        node->path = strdup(path);
    }
    return ALX_OK;
}

static void rename_path(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    Alluxio__Grpc__File__RenamePResponse reply = ALLUXIO__GRPC__FILE__RENAME_PRESPONSE__INIT;
    BEGIN(Alluxio__Grpc__File__RenamePRequest, alluxio__grpc__file__rename_prequest__descriptor)
    enum alx_code code =
        fake_is_repeated(cluster, request->options->commonoptions->operationid)
            ? ALX_OK
            : rename_nodes(cluster, request->path, request->dstpath, false, 0, false);

    if (code != ALX_OK) {
        fake_fail(cluster, call, code, request->path);
        return;
    }
    fake_reply(cluster, call, &reply.base);
}

/* The fake has one mount, so every claim succeeds. */
static void claim_file(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    Alluxd__Posix__ClaimFilePResponse reply = ALLUXD__POSIX__CLAIM_FILE_PRESPONSE__INIT;
    BEGIN(Alluxd__Posix__ClaimFilePRequest, alluxd__posix__claim_file_prequest__descriptor)

    fake_reply(cluster, call, &reply.base);
}

static void rename_replace(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    Alluxd__Posix__RenameReplacePResponse reply = ALLUXD__POSIX__RENAME_REPLACE_PRESPONSE__INIT;
    BEGIN(Alluxd__Posix__RenameReplacePRequest, alluxd__posix__rename_replace_prequest__descriptor)
    enum alx_code code = fake_is_repeated(cluster, request->operation_id)
                             ? ALX_OK
                             : rename_nodes(cluster, request->path, request->dst_path, true,
                                            request->existing_id, request->grows);

    if (code != ALX_OK) {
        fake_fail(cluster, call, code, request->path);
        return;
    }
    fake_reply(cluster, call, &reply.base);
}

static void set_times(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    Alluxd__Posix__SetTimesPResponse reply = ALLUXD__POSIX__SET_TIMES_PRESPONSE__INIT;
    BEGIN(Alluxd__Posix__SetTimesPRequest, alluxd__posix__set_times_prequest__descriptor)
    struct fake_node *node = fake_find(cluster, request->path);

    if (node == NULL) {
        fake_fail(cluster, call, ALX_NOT_FOUND, request->path);
        return;
    }
    if (request->has_modification_time_ms) {
        node->mtime_ns =
            times_from_ms(request->modification_time_ms, request->modification_time_rest_ns);
    }
    if (request->has_access_time_ms) {
        node->atime_ns = times_from_ms(request->access_time_ms, request->access_time_rest_ns);
    }
    fake_reply(cluster, call, &reply.base);
}

static void describe_attributes(const Alluxio__Grpc__File__SetAttributePOptions *options,
                                struct fake_counts *counts)
{
    const Alluxio__Grpc__File__FileSystemMasterCommonPOptions *common = options->commonoptions;
    const struct {
        const char *name;
        bool set;
        long long value;
    } fields[] = {
        {"mode", options->mode != NULL, options->mode != NULL ? options->mode->ownerbits - 1 : 0},
        {"pinned", options->has_pinned, options->pinned},
        {"ttl", common->has_ttl, common->ttl},
        {"action", common->has_ttlaction, common->ttlaction},
        {"min", options->has_replicationmin, options->replicationmin},
        {"max", options->has_replicationmax, options->replicationmax},
        {"loaded", options->has_directchildrenloaded, options->directchildrenloaded},
    };

    counts->attributes[0] = '\0';
    for (size_t i = 0; i < sizeof(fields) / sizeof(fields[0]); i++) {
        size_t used = strlen(counts->attributes);

        if (fields[i].set) {
            (void)snprintf(counts->attributes + used, sizeof(counts->attributes) - used, "%s=%lld ",
                           fields[i].name, fields[i].value);
        }
    }
}

static void set_attribute(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    Alluxio__Grpc__File__SetAttributePResponse reply =
        ALLUXIO__GRPC__FILE__SET_ATTRIBUTE_PRESPONSE__INIT;
    BEGIN(Alluxio__Grpc__File__SetAttributePRequest,
          alluxio__grpc__file__set_attribute_prequest__descriptor)
    struct fake_node *node = fake_find(cluster, request->path);
    const Alluxio__Grpc__PMode *mode = request->options->mode;

    if (node == NULL) {
        fake_fail(cluster, call, ALX_NOT_FOUND, request->path);
        return;
    }
    describe_attributes(request->options, &cluster->counts);
    if (mode != NULL) {
        node->mode = (uint32_t)((mode->ownerbits - 1) << 6 | (mode->groupbits - 1) << 3 |
                                (mode->otherbits - 1));
    }
    if (request->options->owner != NULL) {
        (void)snprintf(node->owner, sizeof(node->owner), "%s", request->options->owner);
    }
    if (request->options->group != NULL) {
        (void)snprintf(node->group, sizeof(node->group), "%s", request->options->group);
    }
    fake_reply(cluster, call, &reply.base);
}

/* --- Everything else --- */

static void get_version(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    Alluxio__Grpc__Version__GetServiceVersionPResponse reply =
        ALLUXIO__GRPC__VERSION__GET_SERVICE_VERSION_PRESPONSE__INIT;
    struct fake_cluster *cluster = service;

    (void)bytes;
    if (atomic_load(&cluster->trouble.master_stopped)) {
        hold_call(cluster, call);
        return;
    }
    reply.has_version = true;
    reply.version = 2;
    rpc_call_reply(call, &reply.base);
}

static void get_version_on_standby(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    struct alx_error err;

    (void)service;
    (void)bytes;
    (void)alx_fail(&err, ALX_UNAVAILABLE, "GetServiceVersion is not supported on standby master");
    rpc_call_fail(call, &err);
}

static void get_configuration(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    Alluxio__Grpc__Meta__GetConfigurationPResponse reply =
        ALLUXIO__GRPC__META__GET_CONFIGURATION_PRESPONSE__INIT;
    Alluxio__Grpc__ConfigProperty pairs[3];
    Alluxio__Grpc__ConfigProperty *list[] = {&pairs[0], &pairs[1], &pairs[2]};
    static const char *const texts[3][3] = {
        {"alluxio.version", "2.9.3", "DEFAULT"},
        {"alluxio.user.file.buffer.bytes", "3MB", "SITE_PROPERTY (/x)"},
        {"alluxio.work.dir", "/the/masters/own", "SITE_PROPERTY (/x)"},
    };

    (void)service;
    (void)bytes;
    for (unsigned i = 0; i < 3; i++) {
        pairs[i] = (Alluxio__Grpc__ConfigProperty)ALLUXIO__GRPC__CONFIG_PROPERTY__INIT;
        pairs[i].name = (char *)(uintptr_t)texts[i][0];
        pairs[i].value = (char *)(uintptr_t)texts[i][1];
        pairs[i].source = (char *)(uintptr_t)texts[i][2];
    }
    reply.clusterconfigs = list;
    reply.n_clusterconfigs = 3;
    rpc_call_reply(call, &reply.base);
}

static void get_workers(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    Alluxio__Grpc__Block__GetWorkerInfoListPResponse reply =
        ALLUXIO__GRPC__BLOCK__GET_WORKER_INFO_LIST_PRESPONSE__INIT;
    Alluxio__Grpc__Block__WorkerInfo worker = ALLUXIO__GRPC__BLOCK__WORKER_INFO__INIT;
    Alluxio__Grpc__Block__WorkerInfo second = ALLUXIO__GRPC__BLOCK__WORKER_INFO__INIT;
    Alluxio__Grpc__Block__WorkerInfo *list[] = {&worker, &second};
    struct fake_cluster *cluster = service;

    (void)bytes;
    if (fake_consume_fault(&cluster->trouble.list_silent)) {
        hold_call(cluster, call);
        return;
    }
    worker.has_id = true;
    worker.id = FAKE_WORKER_ID;
    worker.address = fake_worker_address(cluster, "127.0.0.1", rpc_call_arena(call));
    worker.has_capacitybytes = true;
    worker.capacitybytes = 1ll << 40;
    reply.workerinfos = list;
    second = worker;
    worker.has_usedbytes = cluster->options.first_is_full;
    worker.usedbytes = worker.capacitybytes;
    second.id++;
    second.address = fake_worker_address(cluster, "127.0.0.2", rpc_call_arena(call));
    reply.n_workerinfos = cluster->options.second_worker ? 2 : 1;
    rpc_call_reply(call, &reply.base);
}

static void get_block_info(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    Alluxio__Grpc__Block__GetBlockInfoPResponse reply =
        ALLUXIO__GRPC__BLOCK__GET_BLOCK_INFO_PRESPONSE__INIT;
    BEGIN(Alluxio__Grpc__Block__GetBlockInfoPRequest,
          alluxio__grpc__block__get_block_info_prequest__descriptor)
    struct fake_node *node =
        fake_find_id(cluster, (int64_t)id_file_of_block((uint64_t)request->blockid));

    if (node == NULL) {
        fake_fail(cluster, call, ALX_INVALID_ARGUMENT, "block");
        return;
    }
    reply.blockinfo = fake_make_info(cluster, node, rpc_call_arena(call))
                          ->fileblockinfos[id_sequence((uint64_t)request->blockid)]
                          ->blockinfo;
    /* the block locations are final */
    reply.has_reportedms = !atomic_load(&cluster->trouble.worker_awaited);
    fake_reply(cluster, call, &reply.base);
}

static void get_space(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    Alluxio__Grpc__Block__GetBlockMasterInfoPResponse reply =
        ALLUXIO__GRPC__BLOCK__GET_BLOCK_MASTER_INFO_PRESPONSE__INIT;
    Alluxio__Grpc__Block__BlockMasterInfo info = ALLUXIO__GRPC__BLOCK__BLOCK_MASTER_INFO__INIT;

    (void)service;
    (void)bytes;
    info.has_capacitybytes = info.has_usedbytes = true;
    info.capacitybytes = 1ll << 30;
    info.usedbytes = 1ll << 29;
    reply.blockmasterinfo = &info;
    rpc_call_reply(call, &reply.base);
}

const struct rpc_method fake_master_methods[] = {
    {.path = FS "GetStatus", .on_unary = get_status, .on_cancel = on_cancel},
    {.path = FS "GetFilePath", .on_unary = get_file_path, .on_cancel = on_cancel},
    {.path = FS "CheckAccess", .on_unary = check_access, .on_cancel = on_cancel},
    {.path = FS "ListStatusPartial", .on_unary = list_partial, .on_cancel = on_cancel},
    {.path = FS "ListStatus", .on_start = list_start, .on_message = list_message},
    {.path = FS "CreateFile", .on_unary = create_file, .on_cancel = on_cancel},
    {.path = POSIX "AddBlock", .on_unary = new_block, .on_cancel = on_cancel},
    {.path = FS "CompleteFile", .on_unary = complete_file, .on_cancel = on_cancel},
    {.path = FS "CreateDirectory", .on_unary = create_directory, .on_cancel = on_cancel},
    {.path = FS "Remove", .on_unary = remove_path, .on_cancel = on_cancel},
    {.path = FS "Rename", .on_unary = rename_path, .on_cancel = on_cancel},
    {.path = FS "SetAttribute", .on_unary = set_attribute, .on_cancel = on_cancel},
    {.path = POSIX "CommitFile", .on_unary = fake_commit_file, .on_cancel = on_cancel},
    {.path = POSIX "MakeFile", .on_unary = fake_make_file, .on_cancel = on_cancel},
    {.path = POSIX "MakeDirectory", .on_unary = fake_make_directory, .on_cancel = on_cancel},
    {.path = POSIX "RewriteFile", .on_unary = rewrite_file, .on_cancel = on_cancel},
    {.path = POSIX "RenameReplace", .on_unary = rename_replace},
    {.path = POSIX "ClaimFile", .on_unary = claim_file},
    {.path = POSIX "SetTimes", .on_unary = set_times},
    {.path = POSIX "ListDirectory", .on_unary = list_directory, .on_cancel = on_cancel},
    {.path = POSIX "WatchChanges",
     .on_unary = fake_watch_changes,
     .on_cancel = fake_watch_on_cancel},
    {.path = "/alluxio.grpc.version.ServiceVersionClientService/getServiceVersion",
     .on_unary = get_version,
     .on_cancel = on_cancel},
    {.path = "/alluxio.grpc.meta.MetaMasterConfigurationService/GetConfiguration",
     .on_unary = get_configuration},
    {.path = "/alluxio.grpc.block.BlockMasterClientService/GetWorkerInfoList",
     .on_unary = get_workers,
     .on_cancel = on_cancel},
    {.path = "/alluxio.grpc.block.BlockMasterClientService/GetBlockInfo",
     .on_unary = get_block_info,
     .on_cancel = on_cancel},
    {.path = "/alluxio.grpc.block.BlockMasterClientService/GetBlockMasterInfo",
     .on_unary = get_space},
    {.path = NULL},
};

const struct rpc_method fake_standby_methods[] = {
    {.path = "/alluxio.grpc.version.ServiceVersionClientService/getServiceVersion",
     .on_unary = get_version_on_standby},
    {.path = NULL},
};
