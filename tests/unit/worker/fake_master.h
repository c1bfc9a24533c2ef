/* A fake master that knows some files and mount 1, records what workers report, and has
 * configurable replies. It listens on a real port, so the worker runs unmodified. */
#ifndef TEST_WORKER_FAKE_MASTER_H
#define TEST_WORKER_FAKE_MASTER_H

#include <limits.h>
#include <pthread.h>
#include <stdio.h>

#include "alluxd/posix.pb-c.h"
#include "alluxio/block_master.pb-c.h"
#include "alluxio/file_system_master.pb-c.h"
#include "common/base/version.h"
#include "common/rpc/server/server.h"
#include "common/ufs/ufs.h"
#include "support.h"

#define FAKE_FILES_MAX 256
#define FAKE_BLOCKS_MAX 4096
#define FAKE_WORKER_ID 4711

struct fake_file {
    uint64_t id, length_bytes, block_size_bytes;
    bool persisted, completed;
    bool changed; /* changed in the UFS: a metadata sync makes the file disappear */
    char ufs_path[256], fingerprint[256];
};

struct fake_master {
    struct rpc_server *server;
    uint16_t port;
    char ufs_uri[128];
    pthread_mutex_t lock;
    struct fake_file files[FAKE_FILES_MAX];
    size_t file_count;
    uint64_t blocks[FAKE_BLOCKS_MAX]; /* on the worker, from registration, heartbeats and commits */
    size_t block_count;
    int64_t to_free[16];
    size_t to_free_count;
    bool register_again;
    _Atomic bool leaving; /* as reported by the worker */
    _Atomic int registrations, heartbeats, commits, commits_in_ufs, mount_lookups, info_lookups;
    enum alx_code refuse_commits, refuse_infos;
    _Atomic bool other_protocol; /* refuse file lookups as a master of another version does */
    double ufs_bytes_read;       /* summed up from heartbeats */
    char address_host[128], first_tier[64], node[128];
};

static inline void fake_put_block(struct fake_master *master, uint64_t id)
{
    for (size_t i = 0; i < master->block_count; i++) {
        if (master->blocks[i] == id) {
            return;
        }
    }
    assert_true(master->block_count < FAKE_BLOCKS_MAX);
    master->blocks[master->block_count++] = id;
}

static inline void fake_drop_block(struct fake_master *master, uint64_t id)
{
    for (size_t i = 0; i < master->block_count; i++) {
        if (master->blocks[i] == id) {
            master->blocks[i] = master->blocks[--master->block_count];
            return;
        }
    }
}

static inline bool fake_has_block(struct fake_master *master, uint64_t id)
{
    bool has = false;

    (void)pthread_mutex_lock(&master->lock);
    for (size_t i = 0; i < master->block_count; i++) {
        has = has || master->blocks[i] == id;
    }
    (void)pthread_mutex_unlock(&master->lock);
    return has;
}

static inline void fake_put_blocks(struct fake_master *master,
                                   Alluxio__Grpc__Block__LocationBlockIdListEntry **entries,
                                   size_t count)
{
    for (size_t i = 0; i < count; i++) {
        for (size_t b = 0; b < entries[i]->value->n_blockid; b++) {
            fake_put_block(master, (uint64_t)entries[i]->value->blockid[b]);
        }
    }
}

static inline ProtobufCMessage *fake_unpack(struct rpc_call *call, struct rpc_bytes bytes,
                                            const ProtobufCMessageDescriptor *type)
{
    struct alx_error err = {0};
    ProtobufCMessage *message = rpc_call_unpack(call, type, bytes, &err);

    assert_non_null(message);
    return message;
}

static inline void fake_worker_id(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    struct fake_master *master = service;
    Alluxio__Grpc__Block__GetWorkerIdPRequest *request =
        (void *)fake_unpack(call, bytes, &alluxio__grpc__block__get_worker_id_prequest__descriptor);
    Alluxio__Grpc__Block__GetWorkerIdPResponse reply =
        ALLUXIO__GRPC__BLOCK__GET_WORKER_ID_PRESPONSE__INIT;
    const Alluxio__Grpc__WorkerNetAddress *address = request->workernetaddress;

    (void)pthread_mutex_lock(&master->lock);
    (void)snprintf(master->address_host, sizeof(master->address_host), "%s", address->host);
    (void)snprintf(master->first_tier, sizeof(master->first_tier), "%s",
                   address->tieredidentity->tiers[0]->tiername);
    (void)snprintf(master->node, sizeof(master->node), "%s",
                   address->tieredidentity->tiers[0]->value);
    (void)pthread_mutex_unlock(&master->lock);
    reply.has_workerid = true;
    reply.workerid = FAKE_WORKER_ID;
    rpc_call_reply(call, &reply.base);
}

/* Report every block as being on the test's worker only. */
static inline void fake_block_info(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    Alluxio__Grpc__Block__GetBlockInfoPResponse reply =
        ALLUXIO__GRPC__BLOCK__GET_BLOCK_INFO_PRESPONSE__INIT;
    Alluxio__Grpc__BlockInfo info = ALLUXIO__GRPC__BLOCK_INFO__INIT;
    Alluxio__Grpc__BlockLocation location = ALLUXIO__GRPC__BLOCK_LOCATION__INIT;
    Alluxio__Grpc__WorkerNetAddress address = ALLUXIO__GRPC__WORKER_NET_ADDRESS__INIT;
    Alluxio__Grpc__BlockLocation *locations[] = {&location};

    (void)service;
    (void)bytes;
    location.has_workerid = true;
    location.workerid = FAKE_WORKER_ID;
    location.workeraddress = &address;
    info.n_locations = 1;
    info.locations = locations;
    reply.blockinfo = &info;
    rpc_call_reply(call, &reply.base);
}

static inline void fake_lease(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    Alluxio__Grpc__Block__GetRegisterLeasePResponse reply =
        ALLUXIO__GRPC__BLOCK__GET_REGISTER_LEASE_PRESPONSE__INIT;

    (void)service;
    (void)bytes;
    reply.has_allowed = reply.allowed = true;
    rpc_call_reply(call, &reply.base);
}

static inline void fake_register_start(void *service, struct rpc_call *call)
{
    struct fake_master *master = service;

    (void)call;
    (void)pthread_mutex_lock(&master->lock);
    master->block_count = 0;
    (void)pthread_mutex_unlock(&master->lock);
}

static inline void fake_register_message(void *service, struct rpc_call *call,
                                         struct rpc_bytes bytes)
{
    struct fake_master *master = service;
    Alluxio__Grpc__Block__RegisterWorkerPRequest *request = (void *)fake_unpack(
        call, bytes, &alluxio__grpc__block__register_worker_prequest__descriptor);
    Alluxio__Grpc__Block__RegisterWorkerPResponse reply =
        ALLUXIO__GRPC__BLOCK__REGISTER_WORKER_PRESPONSE__INIT;

    (void)pthread_mutex_lock(&master->lock);
    fake_put_blocks(master, request->currentblocks, request->n_currentblocks);
    (void)pthread_mutex_unlock(&master->lock);
    rpc_call_send(call, &reply.base);
}

static inline void fake_register_end(void *service, struct rpc_call *call)
{
    struct fake_master *master = service;

    (void)pthread_mutex_lock(&master->lock);
    master->registrations++;
    (void)pthread_mutex_unlock(&master->lock);
    rpc_call_finish(call);
}

static inline void fake_register_cancel(void *service, struct rpc_call *call)
{
    (void)service;
    rpc_call_finish(call);
}

/* Add up the bytes read from the only UFS. The metric's tag is the escaped UFS URI. */
static inline void fake_record_metric(struct fake_master *master,
                                      const Alluxio__Grpc__Metric *metric)
{
    char tag[2 * sizeof(master->ufs_uri)];
    size_t length = 0;

    assert_string_equal(metric->instance, "Worker");
    assert_int_equal(metric->metrictype, ALLUXIO__GRPC__METRIC_TYPE__COUNTER);
    if (strcmp(metric->name, "BytesReadPerUfs") != 0) {
        return;
    }
    for (const char *at = master->ufs_uri; *at != '\0'; at++) {
        length += (size_t)snprintf(tag + length, sizeof(tag) - length,
                                   strchr("/.%", *at) != NULL ? "%%%02X" : "%c", *at);
    }
    assert_int_equal(metric->n_tags, 1);
    assert_string_equal(metric->tags[0]->key, "UFS");
    if (strcmp(metric->tags[0]->value, tag) == 0) {
        master->ufs_bytes_read += metric->value;
    }
}

static inline void fake_heartbeat(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    struct fake_master *master = service;
    Alluxio__Grpc__Block__BlockHeartbeatPRequest *request = (void *)fake_unpack(
        call, bytes, &alluxio__grpc__block__block_heartbeat_prequest__descriptor);
    Alluxio__Grpc__Block__BlockHeartbeatPResponse reply =
        ALLUXIO__GRPC__BLOCK__BLOCK_HEARTBEAT_PRESPONSE__INIT;
    Alluxio__Grpc__Command command = ALLUXIO__GRPC__COMMAND__INIT;
    int64_t to_free[16];

    master->leaving = request->leaving != 0;
    (void)pthread_mutex_lock(&master->lock);
    fake_put_blocks(master, request->addedblocks, request->n_addedblocks);
    for (size_t i = 0; i < request->n_removedblockids; i++) {
        fake_drop_block(master, (uint64_t)request->removedblockids[i]);
    }
    for (size_t i = 0; request->options != NULL && i < request->options->n_metrics; i++) {
        fake_record_metric(master, request->options->metrics[i]);
    }
    master->heartbeats++;
    command.has_commandtype = true;
    command.commandtype = ALLUXIO__GRPC__COMMAND_TYPE__Nothing;
    if (master->register_again) {
        command.commandtype = ALLUXIO__GRPC__COMMAND_TYPE__Register;
        master->register_again = false;
    } else if (master->to_free_count > 0) {
        command.commandtype = ALLUXIO__GRPC__COMMAND_TYPE__Free;
        command.n_data = master->to_free_count;
        memcpy(to_free, master->to_free, sizeof(to_free));
        command.data = to_free;
        master->to_free_count = 0;
    }
    (void)pthread_mutex_unlock(&master->lock);
    reply.command = &command;
    rpc_call_reply(call, &reply.base);
}

static inline void fake_commit(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    struct fake_master *master = service;
    Alluxio__Grpc__Block__CommitBlockPRequest *request =
        (void *)fake_unpack(call, bytes, &alluxio__grpc__block__commit_block_prequest__descriptor);
    Alluxio__Grpc__Block__CommitBlockPResponse reply =
        ALLUXIO__GRPC__BLOCK__COMMIT_BLOCK_PRESPONSE__INIT;
    struct alx_error err = {0};
    enum alx_code refuse;

    (void)pthread_mutex_lock(&master->lock);
    refuse = master->refuse_commits;
    if (refuse == ALX_OK) {
        assert_int_equal(request->workerid, FAKE_WORKER_ID);
        fake_put_block(master, (uint64_t)request->blockid);
        master->commits++;
    }
    (void)pthread_mutex_unlock(&master->lock);
    if (refuse != ALX_OK) {
        (void)alx_fail(&err, refuse, "refused");
        rpc_call_fail(call, &err);
        return;
    }
    rpc_call_reply(call, &reply.base);
}

static inline void fake_commit_in_ufs(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    struct fake_master *master = service;
    Alluxio__Grpc__Block__CommitBlockInUfsPResponse reply =
        ALLUXIO__GRPC__BLOCK__COMMIT_BLOCK_IN_UFS_PRESPONSE__INIT;

    (void)bytes;
    master->commits_in_ufs++;
    rpc_call_reply(call, &reply.base);
}

static inline void fake_pins(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    Alluxio__Grpc__File__GetPinnedFileIdsPResponse reply =
        ALLUXIO__GRPC__FILE__GET_PINNED_FILE_IDS_PRESPONSE__INIT;

    (void)service;
    (void)bytes;
    rpc_call_reply(call, &reply.base);
}

/* Report that none of the files written to the worker is persisted. */
static inline void fake_find_persisted(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    Alluxd__Posix__FindPersistedPResponse reply = ALLUXD__POSIX__FIND_PERSISTED_PRESPONSE__INIT;

    (void)service;
    (void)bytes;
    rpc_call_reply(call, &reply.base);
}

/* Find a file by id or by UFS path, or return NULL. The caller holds the lock. */
static inline struct fake_file *fake_find_file(struct fake_master *master, uint64_t id,
                                               const char *ufs_path)
{
    char path[PATH_MAX];

    (void)snprintf(path, sizeof(path), "%s%s", master->ufs_uri, ufs_path == NULL ? "" : ufs_path);
    for (size_t i = 0; i < master->file_count; i++) {
        struct fake_file *file = &master->files[i];

        if (ufs_path == NULL ? file->id == id : strcmp(file->ufs_path, path) == 0) {
            return file;
        }
    }
    return NULL;
}

static inline void fake_refuse_file(struct rpc_call *call)
{
    struct alx_error err;

    (void)alx_fail(&err, ALX_NOT_FOUND, "no such file");
    rpc_call_fail(call, &err);
}

/* Serve GetFileInfoFor, and also GetFileInfo, whose request is a subset of it. */
static inline void fake_file_info(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    struct fake_master *master = service;
    Alluxd__Posix__GetFileInfoForPRequest *request =
        (void *)fake_unpack(call, bytes, &alluxd__posix__get_file_info_for_prequest__descriptor);
    Alluxio__Grpc__File__GetFileInfoPResponse reply =
        ALLUXIO__GRPC__FILE__GET_FILE_INFO_PRESPONSE__INIT;
    Alluxio__Grpc__File__FileInfo info = ALLUXIO__GRPC__FILE__FILE_INFO__INIT;
    const struct fake_file *found;
    struct fake_file file = {0};
    struct alx_error err;

    (void)pthread_mutex_lock(&master->lock);
    master->info_lookups++;
    (void)alx_fail(&err, master->refuse_infos, "refused");
    if (master->other_protocol) {
        (void)protocol_fail_mismatch(&err, "master", PROTOCOL_VERSION + 1, PROTOCOL_VERSION);
    }
    found = fake_find_file(master, (uint64_t)request->file_id, request->ufs_path);
    if (found != NULL) {
        file = *found;
    }
    (void)pthread_mutex_unlock(&master->lock);
    if (err.code != ALX_OK) {
        rpc_call_fail(call, &err);
        return;
    }
    if (file.id == 0) {
        fake_refuse_file(call);
        return;
    }
    info.has_fileid = true;
    info.fileid = (int64_t)file.id;
    info.has_length = info.has_blocksizebytes = info.has_completed = info.has_persisted = true;
    info.has_mountid = true;
    info.mountid = 1;
    info.length = (int64_t)file.length_bytes;
    info.blocksizebytes = (int64_t)file.block_size_bytes;
    info.completed = file.completed;
    info.persisted = file.persisted;
    info.ufspath = file.ufs_path;
    info.ufsfingerprint = file.fingerprint;
    reply.fileinfo = &info;
    rpc_call_reply(call, &reply.base);
}

static inline void fake_file_info_by_id(void *service, struct rpc_call *call,
                                        struct rpc_bytes bytes)
{
    struct fake_master *master = service;
    const Alluxio__Grpc__File__GetFileInfoPRequest *request =
        (void *)fake_unpack(call, bytes, &alluxio__grpc__file__get_file_info_prequest__descriptor);

    (void)pthread_mutex_lock(&master->lock);
    struct fake_file *file = fake_find_file(master, (uint64_t)request->fileid, NULL);
    if (file != NULL && request->compare && file->changed) {
        file->id = 0;
    }
    (void)pthread_mutex_unlock(&master->lock);
    fake_file_info(service, call, bytes);
}

/* Report every client as dead. */
static inline void fake_find_client(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    Alluxd__Posix__FindClientPResponse reply = ALLUXD__POSIX__FIND_CLIENT_PRESPONSE__INIT;

    (void)service;
    (void)bytes;
    reply.has_watches = true;
    rpc_call_reply(call, &reply.base);
}

static inline void fake_restore_file(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    struct alx_error err;

    (void)service;
    (void)bytes;
    (void)alx_fail(&err, ALX_FAILED_PRECONDITION, "the file is new");
    rpc_call_fail(call, &err);
}

static inline void fake_place_file(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    struct fake_master *master = service;
    Alluxd__Posix__PlaceFilePRequest *request =
        (void *)fake_unpack(call, bytes, &alluxd__posix__place_file_prequest__descriptor);
    Alluxd__Posix__PlaceFilePResponse reply = ALLUXD__POSIX__PLACE_FILE_PRESPONSE__INIT;
    char name[UFS_TEMPORARY_BYTES], path[PATH_MAX];
    const struct fake_file *file;
    bool placed;

    ufs_temporary_name(request->temporary, name);
    (void)snprintf(path, sizeof(path), "%s%s/%s", master->ufs_uri, request->directory, name);
    (void)pthread_mutex_lock(&master->lock);
    file = fake_find_file(master, (uint64_t)request->file_id, NULL);
    placed = file != NULL && rename(path, file->ufs_path) == 0;
    (void)pthread_mutex_unlock(&master->lock);
    if (placed) {
        rpc_call_reply(call, &reply.base);
    } else {
        fake_refuse_file(call);
    }
}

static inline void fake_ufs_info(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    struct fake_master *master = service;
    Alluxio__Grpc__File__GetUfsInfoPRequest *request =
        (void *)fake_unpack(call, bytes, &alluxio__grpc__file__get_ufs_info_prequest__descriptor);
    Alluxio__Grpc__File__GetUfsInfoPResponse reply =
        ALLUXIO__GRPC__FILE__GET_UFS_INFO_PRESPONSE__INIT;
    Alluxio__Grpc__File__UfsInfo info = ALLUXIO__GRPC__FILE__UFS_INFO__INIT;

    (void)pthread_mutex_lock(&master->lock);
    master->mount_lookups++;
    (void)pthread_mutex_unlock(&master->lock);
    if (request->mountid == 1) {
        info.uri = master->ufs_uri;
    }
    reply.ufsinfo = &info;
    rpc_call_reply(call, &reply.base);
}

#define FAKE_BLOCK "/alluxio.grpc.block.BlockMasterWorkerService/"
#define FAKE_FILE "/alluxio.grpc.file.FileSystemMasterWorkerService/"
static const struct rpc_method fake_methods[] = {
    {.path = FAKE_BLOCK "GetWorkerId", .on_unary = fake_worker_id},
    {.path = FAKE_BLOCK "RequestRegisterLease", .on_unary = fake_lease},
    {.path = FAKE_BLOCK "RegisterWorkerStream",
     .on_start = fake_register_start,
     .on_message = fake_register_message,
     .on_half_close = fake_register_end,
     .on_cancel = fake_register_cancel},
    {.path = FAKE_BLOCK "BlockHeartbeat", .on_unary = fake_heartbeat},
    {.path = FAKE_BLOCK "CommitBlock", .on_unary = fake_commit},
    {.path = FAKE_BLOCK "CommitBlockInUfs", .on_unary = fake_commit_in_ufs},
    {.path = "/alluxio.grpc.block.BlockMasterClientService/GetBlockInfo",
     .on_unary = fake_block_info},
    {.path = FAKE_FILE "GetPinnedFileIds", .on_unary = fake_pins},
    {.path = FAKE_FILE "GetFileInfo", .on_unary = fake_file_info_by_id},
    {.path = "/alluxd.posix.PosixService/GetFileInfoFor", .on_unary = fake_file_info},
    {.path = "/alluxd.posix.PosixService/FindClient", .on_unary = fake_find_client},
    {.path = "/alluxd.posix.PosixService/FindPersisted", .on_unary = fake_find_persisted},
    {.path = "/alluxd.posix.PosixService/PlaceFile", .on_unary = fake_place_file},
    {.path = "/alluxd.posix.PosixService/RestoreFile", .on_unary = fake_restore_file},
    {.path = FAKE_FILE "GetUfsInfo", .on_unary = fake_ufs_info},
    {.path = NULL},
};

/* Additional methods that some tests need, or NULL. */
static const struct rpc_method *fake_more_methods;

static inline void fake_master_start(struct fake_master *master, const char *ufs_uri)
{
    struct rpc_server_options options = {.name = "fake", .loops = 1};
    struct rpc_address address = {.host = "127.0.0.1", .port = master->port};

    (void)snprintf(master->ufs_uri, sizeof(master->ufs_uri), "%s", ufs_uri);
    (void)pthread_mutex_init(&master->lock, NULL);
    assert_ok(rpc_server_new(&options, &master->server, TEST_ERR));
    rpc_server_add(master->server, fake_methods, master);
    if (fake_more_methods != NULL) {
        rpc_server_add(master->server, fake_more_methods, master);
    }
    assert_ok(rpc_server_listen(master->server, &address, &master->port, TEST_ERR));
}

static inline void fake_master_stop(struct fake_master *master)
{
    rpc_server_stop(master->server, 100);
    rpc_server_free(master->server);
    master->server = NULL;
}

static inline struct fake_file *fake_add_file(struct fake_master *master, uint64_t number,
                                              uint64_t length, uint64_t block_size)
{
    struct fake_file *file;

    (void)pthread_mutex_lock(&master->lock);
    file = &master->files[master->file_count++];
    *file = (struct fake_file){.id = id_file(number),
                               .length_bytes = length,
                               .block_size_bytes = block_size,
                               .completed = length > 0};
    (void)pthread_mutex_unlock(&master->lock);
    return file;
}

#endif
