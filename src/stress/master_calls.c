/* The load starts an operation with start_operation(), which sends its first RPC. call_done() sends
 * each following RPC, and calls load_done() after the last. */
#include "stress/master_calls.h"

#include <stdlib.h>

#include "alluxio/file_system_master.pb-c.h"
#include "common/base/list.h"
#include "common/rpc/client/master_link.h"

#define SERVICE "/alluxio.grpc.file.FileSystemMasterClientService/"
#define CLIENTS_MAX 64
#define CALL_MS 60000u
#define FIND_MS 5000
#define REPEATS_MAX 5u /* retries of an RPC that fails with UNAVAILABLE */

/* One operation in flight. */
struct lane {
    struct rpc_request request;
    struct master_calls *calls;
    unsigned index;
    uint64_t number;
    const enum master_call *next;
    unsigned repeats;                             /* retries of the current RPC */
    uint8_t message[2 * PATH_BUFFER_BYTES + 256]; /* a request has at most two paths */
};

/* Each client has one connection and one thread. */
struct client {
    struct rpc_client *rpc;
    struct rpc_channel *channel;
};

struct master_calls {
    struct master_calls_options options;
    Alluxio__Grpc__File__WritePType write_type;
    struct client clients[CLIENTS_MAX];
    unsigned client_count;
    struct lane *lanes;
};

/* --- Messages --- */

static size_t pack_create(struct lane *lane, char *path)
{
    Alluxio__Grpc__File__CreateFilePRequest request =
        ALLUXIO__GRPC__FILE__CREATE_FILE_PREQUEST__INIT;
    Alluxio__Grpc__File__CreateFilePOptions options =
        ALLUXIO__GRPC__FILE__CREATE_FILE_POPTIONS__INIT;

    options.has_blocksizebytes = options.has_recursive = options.has_writetype = 1;
    options.blocksizebytes = 64 << 20;
    options.recursive = 1;
    options.writetype = lane->calls->write_type;
    request.path = path;
    request.options = &options;
    return protobuf_c_message_pack(&request.base, lane->message);
}

static size_t pack_complete(struct lane *lane, char *path)
{
    Alluxio__Grpc__File__CompleteFilePRequest request =
        ALLUXIO__GRPC__FILE__COMPLETE_FILE_PREQUEST__INIT;
    Alluxio__Grpc__File__CompleteFilePOptions options =
        ALLUXIO__GRPC__FILE__COMPLETE_FILE_POPTIONS__INIT;
    Alluxio__Grpc__File__ScheduleAsyncPersistencePOptions persist =
        ALLUXIO__GRPC__FILE__SCHEDULE_ASYNC_PERSISTENCE_POPTIONS__INIT;

    if (lane->calls->write_type == ALLUXIO__GRPC__FILE__WRITE_PTYPE__ASYNC_THROUGH) {
        options.asyncpersistoptions = &persist;
    }
    request.path = path;
    request.options = &options;
    return protobuf_c_message_pack(&request.base, lane->message);
}

static size_t pack_mkdir(struct lane *lane, char *path)
{
    Alluxio__Grpc__File__CreateDirectoryPRequest request =
        ALLUXIO__GRPC__FILE__CREATE_DIRECTORY_PREQUEST__INIT;
    Alluxio__Grpc__File__CreateDirectoryPOptions options =
        ALLUXIO__GRPC__FILE__CREATE_DIRECTORY_POPTIONS__INIT;

    options.has_recursive = options.has_writetype = 1;
    options.recursive = 1;
    options.writetype = lane->calls->write_type;
    request.path = path;
    request.options = &options;
    return protobuf_c_message_pack(&request.base, lane->message);
}

/* Pack a GetStatus, ListStatusPartial or Remove request. The path is field 1 in all three, and no
 * other field is set. */
static size_t pack_path(struct lane *lane, char *path)
{
    Alluxio__Grpc__File__GetStatusPRequest request = ALLUXIO__GRPC__FILE__GET_STATUS_PREQUEST__INIT;

    request.path = path;
    return protobuf_c_message_pack(&request.base, lane->message);
}

static size_t pack_chmod(struct lane *lane, char *path)
{
    Alluxio__Grpc__File__SetAttributePRequest request =
        ALLUXIO__GRPC__FILE__SET_ATTRIBUTE_PREQUEST__INIT;
    Alluxio__Grpc__File__SetAttributePOptions options =
        ALLUXIO__GRPC__FILE__SET_ATTRIBUTE_POPTIONS__INIT;
    Alluxio__Grpc__PMode mode = ALLUXIO__GRPC__PMODE__INIT;

    mode.ownerbits = mode.groupbits = mode.otherbits = ALLUXIO__GRPC__BITS__ALL;
    options.mode = &mode;
    request.path = path;
    request.options = &options;
    return protobuf_c_message_pack(&request.base, lane->message);
}

static size_t pack_rename(struct lane *lane, char *path)
{
    Alluxio__Grpc__File__RenamePRequest request = ALLUXIO__GRPC__FILE__RENAME_PREQUEST__INIT;
    char to[PATH_BUFFER_BYTES + 8];

    (void)snprintf(to, sizeof(to), "%s-renamed", path);
    request.path = path;
    request.dstpath = to;
    return protobuf_c_message_pack(&request.base, lane->message);
}

static const struct {
    const char *path;
    size_t (*pack)(struct lane *lane, char *path);
} messages[] = {
    [MASTER_CALL_CREATE] = {SERVICE "CreateFile", pack_create},
    [MASTER_CALL_COMPLETE] = {SERVICE "CompleteFile", pack_complete},
    [MASTER_CALL_MKDIR] = {SERVICE "CreateDirectory", pack_mkdir},
    [MASTER_CALL_STATUS] = {SERVICE "GetStatus", pack_path},
    [MASTER_CALL_OPEN] = {SERVICE "GetStatus", pack_path},
    [MASTER_CALL_LIST] = {SERVICE "ListStatusPartial", pack_path},
    [MASTER_CALL_CHMOD] = {SERVICE "SetAttribute", pack_chmod},
    [MASTER_CALL_RENAME] = {SERVICE "Rename", pack_rename},
    [MASTER_CALL_REMOVE] = {SERVICE "Remove", pack_path},
};

/* --- One operation --- */

static void send_next(struct lane *lane)
{
    struct master_calls *calls = lane->calls;
    enum master_call call = *lane->next++;
    char path[PATH_BUFFER_BYTES];

    calls->options.path(calls->options.load, lane->number, path);
    lane->request.path = messages[call].path;
    lane->request.message = (struct rpc_bytes){lane->message, messages[call].pack(lane, path)};
    rpc_channel_call(calls->clients[lane->index % calls->client_count].channel, &lane->request);
}

static void call_done(struct rpc_request *request)
{
    struct lane *lane = container_of(request, struct lane, request);

    if (request->error.code == ALX_UNAVAILABLE && lane->repeats < REPEATS_MAX) {
        lane->repeats++;
        lane->next--;
        send_next(lane);
    } else if (request->error.code == ALX_OK && *lane->next != MASTER_CALL_NONE) {
        lane->repeats = 0;
        send_next(lane);
    } else {
        load_done(lane->calls->options.load, lane->index, &request->error);
    }
}

static void start_operation(struct load *load, unsigned thread, uint64_t number)
{
    struct master_calls *calls = load->context;
    struct lane *lane = &calls->lanes[thread];

    lane->number = number;
    lane->repeats = 0;
    lane->next = calls->options.calls;
    send_next(lane);
}

/* --- Setup --- */

/* Connect to the current leader. */
static enum alx_code connect_clients(struct master_calls *calls, struct alx_error *err)
{
    const struct conf *conf = calls->options.stress->conf;
    struct rpc_channel_options options = {.group = RPC_GROUP_RPC};
    struct rpc_client *finder = NULL;
    struct master_link *link = NULL;
    struct master_address leader;
    struct deadline deadline;
    enum alx_code code = rpc_client_new(conf, 1, &finder, err);

    if (code == ALX_OK) {
        code = master_link_open(conf, finder, NULL, &link, err);
    }
    if (code == ALX_OK) {
        deadline_start(&deadline, FIND_MS, NULL);
        code = master_find(link, &deadline, &leader, err);
    }
    for (unsigned i = 0; i < calls->client_count && code == ALX_OK; i++) {
        options.address = (struct rpc_address){.host = leader.host, .port = leader.port};
        code = rpc_client_new(conf, 1, &calls->clients[i].rpc, err);
        if (code == ALX_OK) {
            code =
                rpc_channel_new(calls->clients[i].rpc, &options, &calls->clients[i].channel, err);
        }
    }
    master_link_close(link);
    rpc_client_free(finder);
    return code;
}

enum alx_code master_calls_open(const struct master_calls_options *options,
                                struct master_calls **out_calls, struct alx_error *err)
{
    const struct params *params = &options->stress->params;
    int64_t clients = params_number(params, "clients");
    bool persisted = params_is(params, "write-type", "ASYNC_THROUGH");
    struct master_calls *calls;

    if (clients < 1 || clients > CLIENTS_MAX) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "--clients must be from 1 to %d", CLIENTS_MAX);
    }
    if (params_number(params, "create-file-size") > 0 ||
        (!persisted && !params_is(params, "write-type", "MUST_CACHE"))) {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "--client-type AlluxioNative supports only empty files with --write-type "
                        "MUST_CACHE or ASYNC_THROUGH: other files need workers");
    }
    calls = calloc(1, sizeof(*calls));
    if (calls == NULL ||
        (calls->lanes = calloc(options->load->threads, sizeof(*calls->lanes))) == NULL) {
        free(calls);
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    calls->options = *options;
    calls->client_count = (unsigned)clients;
    calls->write_type = persisted ? ALLUXIO__GRPC__FILE__WRITE_PTYPE__ASYNC_THROUGH
                                  : ALLUXIO__GRPC__FILE__WRITE_PTYPE__MUST_CACHE;
    for (unsigned i = 0; i < options->load->threads; i++) {
        calls->lanes[i].calls = calls;
        calls->lanes[i].index = i;
        calls->lanes[i].request.done = call_done;
        calls->lanes[i].request.timeout_ms = CALL_MS;
    }
    if (connect_clients(calls, err) != ALX_OK) {
        master_calls_close(calls);
        return err->code;
    }
    options->load->start = start_operation;
    options->load->context = calls;
    *out_calls = calls;
    return ALX_OK;
}

void master_calls_close(struct master_calls *calls)
{
    if (calls == NULL) {
        return;
    }
    for (unsigned i = 0; i < calls->client_count; i++) {
        rpc_channel_close(calls->clients[i].channel);
        rpc_client_free(calls->clients[i].rpc);
    }
    free(calls->lanes);
    free(calls);
}
