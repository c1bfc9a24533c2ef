/* Helpers that create UFS files and call the worker of worker_fixture.h. */
#ifndef TEST_WORKER_CALLS_H
#define TEST_WORKER_CALLS_H

#include "worker_fixture.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <sys/fsuid.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <sys/wait.h>

#include "alluxd/worker.pb-c.h"
#include "alluxio/block_worker.pb-c.h"
#include "common/base/departures.h"
#include "common/net/cache_handle.h"
#include "unit/common/http/http_server.h"

/* --- The UFS and the namespace --- */

static inline void put_ufs(struct fixture *fixture, const char *name, uint64_t seed, size_t bytes)
{
    char path[PATH_MAX], temp[PATH_MAX];
    uint8_t *data = malloc(bytes + 1);
    int fd;

    (void)snprintf(path, sizeof(path), "%s/%s", fixture->ufs, name);
    (void)snprintf(temp, sizeof(temp), "%s/%s.new", fixture->ufs, name);
    fill_pattern(data, bytes, seed);
    fd = open(temp, O_CREAT | O_TRUNC | O_WRONLY, 0644);
    assert_true(fd >= 0);
    assert_int_equal(write(fd, data, bytes), (ssize_t)bytes);
    (void)close(fd);
    assert_int_equal(rename(temp, path), 0);
    free(data);
}

static inline struct fake_file *add_persisted(struct fixture *fixture, uint64_t number,
                                              const char *name, size_t bytes)
{
    struct fake_file *file;

    put_ufs(fixture, name, number, bytes);
    file = fake_add_file(&fixture->master, number, bytes, BLOCK_BYTES);
    file->persisted = true;
    (void)snprintf(file->ufs_path, sizeof(file->ufs_path), "%s/%s", fixture->ufs, name);
    return file;
}

/* --- Reading by gRPC --- */

struct read_result {
    enum alx_code code;
    uint8_t *data;
    size_t bytes;
    bool canonical;
};

static inline uint64_t get_varint(const uint8_t **at)
{
    uint64_t value = 0;

    for (unsigned shift = 0;; shift += 7) {
        uint8_t byte = *(*at)++;

        value |= (uint64_t)(byte & 0x7f) << shift;
        if ((byte & 0x80) == 0) {
            return value;
        }
    }
}

static inline struct read_result read_as(struct fixture *fixture, const struct fake_file *file,
                                         uint32_t sequence, int64_t offset, int64_t length,
                                         bool no_cache, bool checked)
{
    Alluxio__Grpc__Block__ReadRequest request = ALLUXIO__GRPC__BLOCK__READ_REQUEST__INIT;
    Alluxio__Proto__Dataserver__OpenUfsBlockOptions ufs =
        ALLUXIO__PROTO__DATASERVER__OPEN_UFS_BLOCK_OPTIONS__INIT;
    struct read_result result = {.canonical = true, .data = malloc((size_t)length + 1)};
    uint64_t begin_at = sequence * file->block_size_bytes;
    struct rpc_stream *stream;
    struct rpc_bytes message;

    request.has_block_id = request.has_offset = request.has_length = true;
    request.block_id = (int64_t)id_block(id_container(file->id), sequence);
    request.offset = offset;
    request.length = length;
    request.has_chunk_size = true;
    request.chunk_size = checked ? 8 * MIB : MIB; /* larger than one verification batch */
    request.has_checked = request.checked = checked;
    request.open_ufs_block_options = &ufs;
    if (file->persisted) {
        ufs.ufs_path = (char *)file->ufs_path;
        ufs.has_offset_in_file = ufs.has_block_size = ufs.has_mountid = ufs.has_no_cache = true;
        ufs.offset_in_file = (int64_t)begin_at;
        ufs.block_size = (int64_t)(file->length_bytes - begin_at < file->block_size_bytes
                                       ? file->length_bytes - begin_at
                                       : file->block_size_bytes);
        ufs.mountid = 1;
        ufs.no_cache = no_cache;
    }
    assert_ok(rpc_stream_open(fixture->channel, "/alluxio.grpc.block.BlockWorker/ReadBlock",
                              RPC_NO_DEADLINE, &stream, TEST_ERR));
    assert_ok(rpc_stream_send(stream, &request.base, CALL_MS, TEST_ERR));
    for (;;) {
        alx_error_clear(TEST_ERR);
        result.code = rpc_stream_recv(stream, CALL_MS, &message, TEST_ERR);
        if (result.code != ALX_OK || message.data == NULL) {
            break;
        }
        const uint8_t *at = message.data, *end_at = at + message.length_bytes;
        result.canonical = result.canonical && *at++ == 0x0a;
        result.canonical = result.canonical && get_varint(&at) == (uint64_t)(end_at - at);
        result.canonical = result.canonical && *at++ == 0x0a;
        result.canonical =
            result.canonical && get_varint(&at) == (uint64_t)(end_at - at) && at < end_at;
        if (!result.canonical || result.bytes + (size_t)(end_at - at) > (size_t)length) {
            fail_msg("more bytes than asked for, or not in the form clients take");
        }
        memcpy(result.data + result.bytes, at, (size_t)(end_at - at));
        result.bytes += (size_t)(end_at - at);
    }
    rpc_stream_close(stream);
    return result;
}

static inline struct read_result read_block(struct fixture *fixture, const struct fake_file *file,
                                            uint32_t sequence, int64_t offset, int64_t length,
                                            bool no_cache)
{
    return read_as(fixture, file, sequence, offset, length, no_cache, false);
}

static inline void check_bytes(const struct read_result *result, uint64_t seed, size_t whole,
                               size_t offset, size_t bytes)
{
    uint8_t *want = malloc(whole + 1);

    fill_pattern(want, whole, seed);
    if (result->code != ALX_OK) {
        fail_msg("%s: %s", alx_code_name((int)result->code), TEST_ERR->message);
    }
    assert_int_equal(result->bytes, bytes);
    assert_memory_equal(result->data, want + offset, bytes);
    free(want);
    free(result->data);
}

static inline struct rpc_stream *open_write(struct fixture *fixture)
{
    struct rpc_stream *stream;

    assert_ok(rpc_stream_open(fixture->channel, "/alluxio.grpc.block.BlockWorker/WriteBlock",
                              RPC_NO_DEADLINE, &stream, TEST_ERR));
    return stream;
}

static inline void send_command(struct rpc_stream *stream,
                                Alluxio__Grpc__Block__WriteRequestCommand *command)
{
    Alluxio__Grpc__Block__WriteRequest request = ALLUXIO__GRPC__BLOCK__WRITE_REQUEST__INIT;

    request.value_case = ALLUXIO__GRPC__BLOCK__WRITE_REQUEST__VALUE_COMMAND;
    request.command = command;
    assert_ok(rpc_stream_send(stream, &request.base, CALL_MS, TEST_ERR));
}

static inline void send_chunk(struct rpc_stream *stream, const uint8_t *data, size_t bytes)
{
    Alluxio__Grpc__Block__WriteRequest request = ALLUXIO__GRPC__BLOCK__WRITE_REQUEST__INIT;
    Alluxio__Grpc__Block__Chunk chunk = ALLUXIO__GRPC__BLOCK__CHUNK__INIT;

    request.value_case = ALLUXIO__GRPC__BLOCK__WRITE_REQUEST__VALUE_CHUNK;
    request.chunk = &chunk;
    chunk.has_data = true;
    chunk.data.data = (uint8_t *)(uintptr_t)data;
    chunk.data.len = bytes;
    assert_ok(rpc_stream_send(stream, &request.base, CALL_MS, TEST_ERR));
}

static inline Alluxio__Grpc__Block__WriteRequestCommand block_command(uint64_t block_id)
{
    Alluxio__Grpc__Block__WriteRequestCommand command =
        ALLUXIO__GRPC__BLOCK__WRITE_REQUEST_COMMAND__INIT;

    command.has_type = command.has_id = command.has_space_to_reserve = true;
    command.type = ALLUXIO__GRPC__BLOCK__REQUEST_TYPE__ALLUXIO_BLOCK;
    command.id = (int64_t)block_id;
    command.space_to_reserve = MIB;
    return command;
}

static inline enum alx_code finish_stream(struct rpc_stream *stream)
{
    struct rpc_bytes message;
    enum alx_code code;

    alx_error_clear(TEST_ERR);
    rpc_stream_half_close(stream);
    do {
        code = rpc_stream_recv(stream, CALL_MS, &message, TEST_ERR);
    } while (code == ALX_OK && message.data != NULL);
    rpc_stream_close(stream);
    return code;
}

static _Atomic int completions;
static _Atomic int64_t completed_by; /* operation id of the first call */

/* Serve CommitFile, simulating a lost reply to the first call. */
static inline void on_complete(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    Alluxd__Posix__CommitFilePRequest *request =
        (void *)fake_unpack(call, bytes, &alluxd__posix__commit_file_prequest__descriptor);
    struct alx_error err;

    (void)service;
    if (completions++ == 0) {
        completed_by = request->operation_id->leastsignificantbits;
        (void)alx_fail(&err, ALX_DEADLINE_EXCEEDED, "lost");
        rpc_call_fail(call, &err);
        return;
    }
    assert_int_equal(request->operation_id->leastsignificantbits, completed_by);
    rpc_call_reply_bytes(call, (struct rpc_bytes){.data = (const uint8_t *)""});
}

/* Report every file as already being at its final path. */
static inline void on_file_path(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    Alluxio__Grpc__File__GetFilePathPResponse reply =
        ALLUXIO__GRPC__FILE__GET_FILE_PATH_PRESPONSE__INIT;

    (void)service, (void)bytes;
    reply.path = (char *)(uintptr_t) "/old";
    rpc_call_reply(call, &reply.base);
}

static const struct rpc_method completing[] = {
    {.path = "/alluxd.posix.PosixService/CommitFile", .on_unary = on_complete},
    {.path = "/alluxio.grpc.file.FileSystemMasterClientService/GetFilePath",
     .on_unary = on_file_path},
    {.path = NULL},
};

static inline void setup_with_commits(struct fixture *fixture)
{
    completions = 0;
    fake_more_methods = completing;
    setup(fixture, "64MB");
    fake_more_methods = NULL;
}

static inline int cache_handle_connect(struct fixture *fixture)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    int fd = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0);

    (void)snprintf(address.sun_path, sizeof(address.sun_path), "%s/lease", fixture->place.root);
    assert_true(fd >= 0);
    assert_int_equal(connect(fd, (struct sockaddr *)&address, sizeof(address)), 0);
    return fd;
}

struct handle {
    struct cache_handle_reply reply;
    int fds[CACHE_HANDLE_FDS_MAX];
    char text[CACHE_HANDLE_TEXT_MAX_BYTES + 1];
};

static inline struct handle send_request(int socket_fd, struct cache_handle_request request,
                                         const char *path)
{
    uint8_t packet[CACHE_HANDLE_PACKET_MAX_BYTES];
    struct handle handle = {.fds = {-1, -1}};
    size_t bytes, fd_count;

    request.magic = CACHE_HANDLE_MAGIC;
    request.path_bytes = path != NULL ? (uint32_t)strlen(path) : 0;
    memcpy(packet, &request, sizeof(request));
    if (path != NULL) {
        memcpy(packet + sizeof(request), path, request.path_bytes);
    }
    assert_ok(cache_handle_send(socket_fd, packet, sizeof(request) + request.path_bytes, NULL, 0,
                                TEST_ERR));
    assert_ok(cache_handle_recv(socket_fd, packet, sizeof(packet), &bytes, handle.fds, &fd_count,
                                TEST_ERR));
    memcpy(&handle.reply, packet, sizeof(handle.reply));
    assert_int_equal(handle.reply.magic, CACHE_HANDLE_MAGIC);
    assert_int_equal(handle.reply.fd_count, fd_count);
    memcpy(handle.text, packet + sizeof(handle.reply), handle.reply.message_bytes);
    return handle;
}

static inline struct handle cache_handle_open(int socket_fd, const struct fake_file *file)
{
    struct cache_handle_request request = {
        .op = CACHE_HANDLE_OPEN,
        .file_id = file->id,
        .block_size_bytes = file->block_size_bytes,
        .length_bytes = file->length_bytes,
        .mount_id = 1,
    };

    return send_request(socket_fd, request, file->persisted ? file->ufs_path : NULL);
}

static inline void check_fd(int fd, uint64_t seed, size_t whole, size_t offset, size_t bytes)
{
    uint8_t *want = malloc(whole), *got = malloc(bytes);

    fill_pattern(want, whole, seed);
    assert_int_equal(pread(fd, got, bytes, (off_t)offset), (ssize_t)bytes);
    assert_memory_equal(want + offset, got, bytes);
    free(want);
    free(got);
}

#endif
