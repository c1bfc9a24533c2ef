/* Tests of a complete worker against a fake master and a local UFS, over real sockets. */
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

static void put_ufs(struct fixture *fixture, const char *name, uint64_t seed, size_t bytes)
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

static struct fake_file *add_persisted(struct fixture *fixture, uint64_t number, const char *name,
                                       size_t bytes)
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

static uint64_t get_varint(const uint8_t **at)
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

static struct read_result read_as(struct fixture *fixture, const struct fake_file *file,
                                  uint32_t sequence, int64_t offset, int64_t length, bool no_cache,
                                  bool checked)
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

static struct read_result read_block(struct fixture *fixture, const struct fake_file *file,
                                     uint32_t sequence, int64_t offset, int64_t length,
                                     bool no_cache)
{
    return read_as(fixture, file, sequence, offset, length, no_cache, false);
}

static void check_bytes(const struct read_result *result, uint64_t seed, size_t whole,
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

static void a_block_of_a_ufs_file_is_read_cached_and_reported(void **state)
{
    struct fixture fixture;
    struct fake_file *file;
    struct read_result result;
    size_t length = 9 * MIB + 77;

    (void)state;
    setup(&fixture, "64MB");
    assert_string_equal(fixture.master.address_host, "here");
    assert_string_equal(fixture.master.first_tier, "node");
    assert_string_equal(fixture.master.node, "here");
    file = add_persisted(&fixture, 5, "a", length);
    result = read_block(&fixture, file, 0, 0, BLOCK_BYTES, false);
    check_bytes(&result, 5, length, 0, BLOCK_BYTES);
    result = read_block(&fixture, file, 1, 1000, 5000, false);
    check_bytes(&result, 5, length, BLOCK_BYTES + 1000, 5000);
    /* A read past the end of the last block returns the bytes that exist. */
    result = read_block(&fixture, file, 2, 10, BLOCK_BYTES, false);
    check_bytes(&result, 5, length, 2 * BLOCK_BYTES + 10, MIB + 77 - 10);
    wait_until(fake_has_block(&fixture.master, id_block(5, 0)));
    wait_until(store_has_block(fixture.worker->store, id_block(5, 0)));
    /* Only the page that was read is cached. */
    assert_false(store_has_block(fixture.worker->store, id_block(5, 1)));
    /* The cached block is served without the UFS. */
    char path[PATH_MAX];
    (void)snprintf(path, sizeof(path), "%s/a", fixture.ufs);
    assert_int_equal(unlink(path), 0);
    result = read_block(&fixture, file, 0, 3, BLOCK_BYTES - 3, false);
    check_bytes(&result, 5, length, 3, BLOCK_BYTES - 3);
    teardown(&fixture);
}

static double ufs_bytes_reported(struct fake_master *master)
{
    double bytes;

    (void)pthread_mutex_lock(&master->lock);
    bytes = master->ufs_bytes_read;
    (void)pthread_mutex_unlock(&master->lock);
    return bytes;
}

static void bytes_read_are_reported_to_the_master_once(void **state)
{
    struct fixture fixture;
    struct fake_file *file;
    int heartbeats;

    (void)state;
    setup(&fixture, "64MB");
    for (unsigned i = 1; i <= 2; i++) {
        struct read_result result;
        char name[] = {(char)('a' + i), '\0'};

        file = add_persisted(&fixture, 5 + i, name, MIB);
        result = read_block(&fixture, file, 0, 0, MIB, false);
        check_bytes(&result, 5 + i, MIB, 0, MIB);
        wait_until(ufs_bytes_reported(&fixture.master) >= i * (double)MIB);
        heartbeats = fixture.master.heartbeats;
        wait_until(fixture.master.heartbeats >= heartbeats + 3);
        assert_true(ufs_bytes_reported(&fixture.master) == i * (double)MIB);
    }
    teardown(&fixture);
}

static void invalid_requests_fail_with_the_right_code(void **state)
{
    struct fixture fixture;
    struct fake_file file = {.id = id_file(77), .block_size_bytes = BLOCK_BYTES};
    struct fake_file *gone;
    struct read_result result;
    char path[PATH_MAX];

    (void)state;
    setup(&fixture, "64MB");
    result = read_block(&fixture, &file, 0, 0, 10, false);
    assert_int_equal(result.code, ALX_NOT_FOUND);
    assert_string_equal(TEST_ERR->message, "BlockMeta not found for blockId 1291845632");
    free(result.data);
    result = read_block(&fixture, &file, 0, -1, 10, false);
    assert_int_equal(result.code, ALX_INVALID_ARGUMENT);
    free(result.data);
    result = read_block(&fixture, &file, 0, 0, 0, false);
    assert_int_equal(result.code, ALX_INVALID_ARGUMENT);
    free(result.data);
    gone = add_persisted(&fixture, 6, "gone", 100);
    (void)snprintf(path, sizeof(path), "%s/gone", fixture.ufs);
    assert_int_equal(unlink(path), 0);
    result = read_block(&fixture, gone, 0, 0, 100, false);
    assert_int_equal(result.code, ALX_NOT_FOUND);
    free(result.data);
    teardown(&fixture);
}

static void a_mount_is_reopened_only_when_it_changes(void **state)
{
    struct fixture fixture;
    struct fake_file *file, *elsewhere;
    struct read_result result;
    struct mount *mount;
    char path[PATH_MAX];

    (void)state;
    setup(&fixture, "64MB");
    file = add_persisted(&fixture, 5, "a", 100);
    result = read_block(&fixture, file, 0, 0, 100, false);
    check_bytes(&result, 5, 100, 0, 100);
    mount = mount_find(fixture.worker->mounts, 1);
    assert_non_null(mount);
    elsewhere = add_persisted(&fixture, 6, "b", 100);
    (void)snprintf(elsewhere->ufs_path, sizeof(elsewhere->ufs_path), "%s/b", fixture.place.root);
    result = read_block(&fixture, elsewhere, 0, 0, 100, false);
    assert_int_equal(result.code, ALX_INVALID_ARGUMENT);
    free(result.data);
    assert_ptr_equal(mount_find(fixture.worker->mounts, 1), mount);
    /* The mount id is reused for another mount, whose root is the parent of the first one's. */
    (void)snprintf(fixture.master.ufs_uri, sizeof(fixture.master.ufs_uri), "%s",
                   fixture.place.root);
    (void)snprintf(path, sizeof(path), "%s/ufs/b", fixture.place.root);
    assert_int_equal(link(path, elsewhere->ufs_path), 0);
    result = read_block(&fixture, elsewhere, 0, 0, 100, false);
    check_bytes(&result, 6, 100, 0, 100);
    assert_ptr_not_equal(mount_find(fixture.worker->mounts, 1), mount);
    teardown(&fixture);
}

static void no_cache_and_a_full_cache_serve_without_caching(void **state)
{
    struct fixture fixture;
    struct fake_file *file, *large;
    struct read_result result;
    int64_t pins[1] = {(int64_t)id_file(8)};

    (void)state;
    setup(&fixture, "2MB");
    file = add_persisted(&fixture, 5, "a", 3 * MIB);
    result = read_block(&fixture, file, 0, 5, 3 * MIB - 5, true);
    check_bytes(&result, 5, 3 * MIB, 5, 3 * MIB - 5);
    assert_int_equal(store_tier_usage(fixture.worker->store, 0).used_bytes, 0);
    /* The file is larger than the cache. Its start may be cached, and all of it is returned. */
    large = add_persisted(&fixture, 7, "b", 4 * MIB);
    result = read_block(&fixture, large, 0, 0, 4 * MIB, false);
    check_bytes(&result, 7, 4 * MIB, 0, 4 * MIB);
    assert_true(store_tier_usage(fixture.worker->store, 0).used_bytes <= 2 * MIB);
    (void)pins;
    teardown(&fixture);
}

static void a_changed_ufs_file_is_never_mixed_with_cached_data(void **state)
{
    struct fixture fixture;
    struct fake_file *file;
    struct read_result result;

    (void)state;
    setup(&fixture, "64MB");
    file = add_persisted(&fixture, 5, "a", 4 * MIB);
    result = read_block(&fixture, file, 0, 0, MIB, false);
    check_bytes(&result, 5, 4 * MIB, 0, MIB);
    put_ufs(&fixture, "a", 99, 4 * MIB); /* same length */
    result = read_block(&fixture, file, 0, 2 * MIB, MIB, false);
    check_bytes(&result, 99, 4 * MIB, 2 * MIB, MIB);
    result = read_block(&fixture, file, 0, 0, 4 * MIB, false);
    check_bytes(&result, 99, 4 * MIB, 0, 4 * MIB);
    /* The UFS file is shorter than the master says: the read returns what exists and ends
     * cleanly. */
    put_ufs(&fixture, "a", 100, 3 * MIB + 5);
    assert_ok(store_remove_block(fixture.worker->store, id_block(5, 0), NULL, TEST_ERR));
    result = read_block(&fixture, file, 0, 0, 4 * MIB, false);
    check_bytes(&result, 100, 3 * MIB + 5, 0, 3 * MIB + 5);
    teardown(&fixture);
}

static void reading_a_replaced_file_never_returns_its_successor(void **state)
{
    struct fixture fixture;
    struct fake_file *file;
    struct read_result result;

    (void)state;
    setup(&fixture, "64MB");
    file = add_persisted(&fixture, 5, "a", 4 * MIB);
    result = read_block(&fixture, file, 0, 0, MIB, false);
    check_bytes(&result, 5, 4 * MIB, 0, MIB);
    struct fake_file opened = *file;
    put_ufs(&fixture, "a", 6, 4 * MIB);
    (void)pthread_mutex_lock(&fixture.master.lock);
    file->id = id_file(6);
    (void)pthread_mutex_unlock(&fixture.master.lock);
    result = read_block(&fixture, &opened, 0, 2 * MIB, MIB, false);
    assert_int_equal(result.code, ALX_NOT_FOUND);
    assert_int_equal(result.bytes, 0);
    free(result.data);
    result = read_block(&fixture, file, 0, 0, 4 * MIB, false);
    check_bytes(&result, 6, 4 * MIB, 0, 4 * MIB);
    teardown(&fixture);
}

static void note_fingerprint(struct fixture *fixture, struct fake_file *file, const char *path)
{
    struct ufs_status status;
    struct ufs *ufs;

    assert_ok(ufs_open(fixture->ufs, NULL, 0, &ufs, TEST_ERR));
    assert_ok(ufs_stat(ufs, path, &status, TEST_ERR));
    ufs_close(ufs);
    (void)pthread_mutex_lock(&fixture->master.lock);
    (void)snprintf(file->fingerprint, sizeof(file->fingerprint), "TYPE:FILE CONTENT_HASH:%s ",
                   status.content_hash);
    (void)pthread_mutex_unlock(&fixture->master.lock);
}

/* The reader may have read the start of the file from another worker. */
static void a_version_unknown_to_the_master_is_not_served(void **state)
{
    struct fixture fixture;
    struct fake_file *file;
    struct read_result result;

    (void)state;
    setup(&fixture, "64MB");
    file = add_persisted(&fixture, 5, "a", 4 * MIB);
    note_fingerprint(&fixture, file, "/a");
    struct fake_file opened = *file;
    put_ufs(&fixture, "a", 99, 4 * MIB); /* same length */
    /* The master's metadata sync finds that only the mode has changed. */
    result = read_block(&fixture, &opened, 0, 2 * MIB, MIB, false);
    check_bytes(&result, 99, 4 * MIB, 2 * MIB, MIB);
    assert_ok(store_remove_block(fixture.worker->store, id_block(5, 0), NULL, TEST_ERR));
    (void)pthread_mutex_lock(&fixture.master.lock);
    file->changed = true;
    (void)pthread_mutex_unlock(&fixture.master.lock);
    result = read_block(&fixture, &opened, 0, 2 * MIB, MIB, false);
    assert_int_equal(result.code, ALX_NOT_FOUND);
    assert_int_equal(result.bytes, 0);
    free(result.data);
    teardown(&fixture);
}

static void a_read_closed_early_ends_immediately(void **state)
{
    struct fixture fixture;
    struct fake_file *file;
    struct rpc_stream *stream;
    struct rpc_bytes message;
    Alluxio__Grpc__Block__ReadRequest request = ALLUXIO__GRPC__BLOCK__READ_REQUEST__INIT;
    Alluxio__Proto__Dataserver__OpenUfsBlockOptions ufs =
        ALLUXIO__PROTO__DATASERVER__OPEN_UFS_BLOCK_OPTIONS__INIT;
    enum alx_code code;

    (void)state;
    setup(&fixture, "256MB");
    file = add_persisted(&fixture, 5, "a", 4 * MIB);
    request.has_block_id = request.has_length = true;
    request.block_id = (int64_t)id_block(5, 0);
    request.length = 4 * MIB;
    request.open_ufs_block_options = &ufs;
    ufs.ufs_path = file->ufs_path;
    ufs.has_mountid = true;
    ufs.mountid = 1;
    assert_ok(rpc_stream_open(fixture.channel, "/alluxio.grpc.block.BlockWorker/ReadBlock",
                              RPC_NO_DEADLINE, &stream, TEST_ERR));
    assert_ok(rpc_stream_send(stream, &request.base, CALL_MS, TEST_ERR));
    assert_ok(rpc_stream_recv(stream, CALL_MS, &message, TEST_ERR));
    rpc_stream_half_close(stream);
    do {
        code = rpc_stream_recv(stream, CALL_MS, &message, TEST_ERR);
    } while (code == ALX_OK && message.data != NULL);
    assert_int_equal(code, ALX_OK);
    rpc_stream_close(stream);
    wait_until(metric_value(fixture.worker->metrics.active_reads) == 0);
    teardown(&fixture);
}

/* --- Writing by gRPC --- */

static struct rpc_stream *open_write(struct fixture *fixture)
{
    struct rpc_stream *stream;

    assert_ok(rpc_stream_open(fixture->channel, "/alluxio.grpc.block.BlockWorker/WriteBlock",
                              RPC_NO_DEADLINE, &stream, TEST_ERR));
    return stream;
}

static void send_command(struct rpc_stream *stream,
                         Alluxio__Grpc__Block__WriteRequestCommand *command)
{
    Alluxio__Grpc__Block__WriteRequest request = ALLUXIO__GRPC__BLOCK__WRITE_REQUEST__INIT;

    request.value_case = ALLUXIO__GRPC__BLOCK__WRITE_REQUEST__VALUE_COMMAND;
    request.command = command;
    assert_ok(rpc_stream_send(stream, &request.base, CALL_MS, TEST_ERR));
}

static void send_chunk(struct rpc_stream *stream, const uint8_t *data, size_t bytes)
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

static Alluxio__Grpc__Block__WriteRequestCommand block_command(uint64_t block_id)
{
    Alluxio__Grpc__Block__WriteRequestCommand command =
        ALLUXIO__GRPC__BLOCK__WRITE_REQUEST_COMMAND__INIT;

    command.has_type = command.has_id = command.has_space_to_reserve = true;
    command.type = ALLUXIO__GRPC__BLOCK__REQUEST_TYPE__ALLUXIO_BLOCK;
    command.id = (int64_t)block_id;
    command.space_to_reserve = MIB;
    return command;
}

static enum alx_code finish_stream(struct rpc_stream *stream)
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

static void a_block_is_written_committed_and_read_back(void **state)
{
    struct fixture fixture;
    struct fake_file *file;
    struct rpc_stream *streams[2];
    size_t length = BLOCK_BYTES + 2 * MIB + 5;
    uint8_t *data = malloc(length);
    struct read_result result;

    (void)state;
    setup(&fixture, "64MB");
    fill_pattern(data, length, 3);
    file = fake_add_file(&fixture.master, 3, 0, BLOCK_BYTES);
    file->completed = false;
    for (uint32_t i = 0; i < 2; i++) {
        Alluxio__Grpc__Block__WriteRequestCommand command = block_command(id_block(3, i));
        Alluxio__Grpc__Block__WriteRequestCommand flush =
            ALLUXIO__GRPC__BLOCK__WRITE_REQUEST_COMMAND__INIT;
        size_t at = i * BLOCK_BYTES, end_at = i == 0 ? BLOCK_BYTES : length;
        struct rpc_bytes message;

        streams[i] = open_write(&fixture);
        send_command(streams[i], &command);
        for (; at < end_at; at += 700000) {
            send_chunk(streams[i], data + at, end_at - at < 700000 ? end_at - at : 700000);
        }
        flush.has_flush = flush.flush = true;
        send_command(streams[i], &flush);
        assert_ok(rpc_stream_recv(streams[i], CALL_MS, &message, TEST_ERR));
        Alluxio__Grpc__Block__WriteResponse *reply =
            alluxio__grpc__block__write_response__unpack(NULL, message.length_bytes, message.data);
        assert_int_equal(reply->offset, end_at - i * BLOCK_BYTES);
        alluxio__grpc__block__write_response__free_unpacked(reply, NULL);
    }
    assert_int_equal(fixture.master.commits, 0);
    assert_int_equal(finish_stream(streams[1]),
                     ALX_OK); /* the current block first, as clients do */
    assert_int_equal(finish_stream(streams[0]), ALX_OK);
    assert_int_equal(fixture.master.commits, 2);
    file->length_bytes = length;
    file->completed = true;
    result = read_block(&fixture, file, 1, 0, BLOCK_BYTES, false);
    check_bytes(&result, 3, length, BLOCK_BYTES, length - BLOCK_BYTES);
    result = read_block(&fixture, file, 0, 1, BLOCK_BYTES - 1, false);
    check_bytes(&result, 3, length, 1, BLOCK_BYTES - 1);
    free(data);
    teardown(&fixture);
}

static void failed_writes_leave_no_block(void **state)
{
    struct fixture fixture;
    Alluxio__Grpc__Block__WriteRequestCommand command = block_command(id_block(3, 0));
    struct rpc_stream *stream;
    uint8_t data[1000] = {0};

    (void)state;
    setup(&fixture, "4MB");
    fake_add_file(&fixture.master, 3, 0, BLOCK_BYTES);
    /* An offset that does not match. */
    stream = open_write(&fixture);
    send_command(stream, &command);
    send_chunk(stream, data, sizeof(data));
    command.has_offset = true;
    command.offset = 999;
    send_command(stream, &command);
    assert_int_equal(finish_stream(stream), ALX_INVALID_ARGUMENT);
    assert_string_equal(TEST_ERR->message, "Offsets do not match [received: 999, expected: 1000].");
    /* A writer that disconnects. */
    command = block_command(id_block(3, 0));
    stream = open_write(&fixture);
    send_command(stream, &command);
    send_chunk(stream, data, sizeof(data));
    rpc_stream_close(stream);
    wait_until(metric_value(fixture.worker->metrics.active_writes) == 0);
    wait_until(store_tier_usage(fixture.worker->store, 0).used_bytes == 0);
    /* A commit that the master refuses. */
    fixture.master.refuse_commits = ALX_FAILED_PRECONDITION;
    stream = open_write(&fixture);
    send_command(stream, &command);
    send_chunk(stream, data, sizeof(data));
    assert_int_equal(finish_stream(stream), ALX_FAILED_PRECONDITION);
    fixture.master.refuse_commits = ALX_OK;
    assert_false(store_has_block(fixture.worker->store, id_block(3, 0)));
    /* A reservation that does not fit. */
    fake_add_file(&fixture.master, 4, 0, 64 * MIB);
    command = block_command(id_block(4, 0));
    command.space_to_reserve = 8 * MIB;
    stream = open_write(&fixture);
    send_command(stream, &command);
    assert_int_equal(finish_stream(stream), ALX_RESOURCE_EXHAUSTED);
    /* With reserve_after, only a block that exceeds that length makes the reservation. */
    command.has_reserve_after = true;
    for (unsigned fits = 0; fits < 2; fits++) {
        command.reserve_after = sizeof(data) - 1 + fits;
        stream = open_write(&fixture);
        send_command(stream, &command);
        send_chunk(stream, data, sizeof(data));
        assert_int_equal(finish_stream(stream), fits ? ALX_OK : ALX_RESOURCE_EXHAUSTED);
    }
    /* The same block twice. */
    command = block_command(id_block(3, 0));
    stream = open_write(&fixture);
    send_command(stream, &command);
    send_chunk(stream, data, sizeof(data));
    assert_int_equal(finish_stream(stream), ALX_OK);
    stream = open_write(&fixture);
    send_command(stream, &command);
    assert_int_equal(finish_stream(stream), ALX_INTERNAL);
    teardown(&fixture);
}

static void a_block_that_runs_out_of_space_falls_back_to_the_ufs(void **state)
{
    struct fixture fixture;
    Alluxio__Grpc__Block__WriteRequestCommand command = block_command(id_block(3, 0));
    Alluxio__Proto__Dataserver__CreateUfsBlockOptions options =
        ALLUXIO__PROTO__DATASERVER__CREATE_UFS_BLOCK_OPTIONS__INIT;
    uint8_t *data = malloc(4 * MIB), *got = malloc(4 * MIB);
    char below[PATH_MAX], path[2 * PATH_MAX];
    struct rpc_stream *stream;
    int fd;

    (void)state;
    setup(&fixture, "2MB");
    fake_add_file(&fixture.master, 3, 0, BLOCK_BYTES);
    fill_pattern(data, 4 * MIB, 3);
    command.type = ALLUXIO__GRPC__BLOCK__REQUEST_TYPE__UFS_FALLBACK_BLOCK;
    command.create_ufs_block_options = &options;
    options.has_mount_id = true;
    options.mount_id = 1;
    stream = open_write(&fixture);
    send_command(stream, &command);
    for (size_t at = 0; at < 4 * MIB; at += MIB) {
        send_chunk(stream, data + at, MIB);
    }
    assert_int_equal(finish_stream(stream), ALX_OK);
    assert_int_equal(fixture.master.commits_in_ufs, 1);
    assert_int_equal(store_tier_usage(fixture.worker->store, 0).used_bytes, 0);
    fetch_ufs_block_path(id_block(3, 0), below);
    (void)snprintf(path, sizeof(path), "%s%s", fixture.ufs, below);
    fd = open(path, O_RDONLY | O_CLOEXEC);
    assert_true(fd >= 0);
    assert_int_equal(read(fd, got, 4 * MIB), 4 * MIB);
    assert_memory_equal(data, got, 4 * MIB);
    (void)close(fd);
    free(data);
    free(got);
    teardown(&fixture);
}

static struct rpc_stream *write_hello(struct fixture *fixture,
                                      Alluxio__Grpc__Block__WriteRequestCommand *command)
{
    struct rpc_stream *stream = open_write(fixture);

    send_command(stream, command);
    send_chunk(stream, (const uint8_t *)"hello", 5);
    return stream;
}

static int count_entries(const char *directory)
{
    DIR *entries = opendir(directory);
    int count = -2; /* "." and ".." */

    assert_non_null(entries);
    while (readdir(entries) != NULL) {
        count++;
    }
    (void)closedir(entries);
    return count;
}

static void a_ufs_file_is_written_whole_or_not_at_all(void **state)
{
    struct fixture fixture;
    Alluxio__Grpc__Block__WriteRequestCommand command =
        ALLUXIO__GRPC__BLOCK__WRITE_REQUEST_COMMAND__INIT;
    Alluxio__Proto__Dataserver__CreateUfsFileOptions options =
        ALLUXIO__PROTO__DATASERVER__CREATE_UFS_FILE_OPTIONS__INIT;
    char directory[200], path[220];
    struct fake_file *file;
    struct rpc_stream *stream;
    struct stat status;

    (void)state;
    setup(&fixture, "4MB");
    (void)snprintf(directory, sizeof(directory), "%s/dir", fixture.ufs);
    (void)snprintf(path, sizeof(path), "%s/new", directory);
    assert_int_equal(mkdir(directory, 0755), 0); /* a real master would create it */
    file = fake_add_file(&fixture.master, 3, 0, BLOCK_BYTES);
    (void)snprintf(file->ufs_path, sizeof(file->ufs_path), "%s", path);
    command.has_type = command.has_id = true;
    command.type = ALLUXIO__GRPC__BLOCK__REQUEST_TYPE__UFS_FILE;
    command.id = -1; /* Alluxio's clients send only the path */
    command.create_ufs_file_options = &options;
    options.ufs_path = path;
    options.has_mount_id = options.has_mode = true;
    options.mount_id = 1;
    options.mode = 0640;
    stream = write_hello(&fixture, &command);
    rpc_stream_close(stream);
    wait_until(metric_value(fixture.worker->metrics.active_writes) == 0);
    assert_int_not_equal(stat(path, &status), 0);
    assert_int_equal(finish_stream(write_hello(&fixture, &command)), ALX_OK);
    assert_int_equal(stat(path, &status), 0);
    assert_int_equal(status.st_size, 5);
    assert_int_equal(status.st_mode & 07777, 0640);
    /* An empty file, from a client that sends the file id. */
    command.id = (int64_t)file->id;
    stream = open_write(&fixture);
    send_command(stream, &command);
    assert_int_equal(finish_stream(stream), ALX_OK);
    assert_int_equal(stat(path, &status), 0);
    assert_int_equal(status.st_size, 0);
    /* A file that is removed during the write, and one that was removed before it. */
    stream = write_hello(&fixture, &command);
    wait_until(count_entries(directory) == 2);
    file->id = id_file(4);
    assert_int_equal(finish_stream(stream), ALX_NOT_FOUND);
    assert_int_equal(finish_stream(write_hello(&fixture, &command)), ALX_NOT_FOUND);
    assert_int_equal(stat(path, &status), 0);
    assert_int_equal(status.st_size, 0);
    assert_int_equal(count_entries(directory), 1);
    teardown(&fixture);
}

/* --- Short-circuit I/O of Alluxio's clients --- */

/* Open @path as another user if the test runs as root. */
static int open_as_client(const char *path, int flags)
{
    int fd;

    (void)setfsgid(65534);
    (void)setfsuid(65534);
    fd = open(path, flags);
    (void)setfsuid(geteuid());
    (void)setfsgid(getegid());
    return fd;
}

/* Open the block and read it as a client run by another user. Return false on NOT_FOUND. */
static bool read_by_path(struct fixture *fixture, uint64_t block_id, uint8_t *out_data)
{
    Alluxio__Grpc__Block__OpenLocalBlockRequest request =
        ALLUXIO__GRPC__BLOCK__OPEN_LOCAL_BLOCK_REQUEST__INIT;
    Alluxio__Grpc__Block__OpenLocalBlockResponse *opened;
    struct rpc_stream *stream;
    struct rpc_bytes message;
    enum alx_code code;
    int fd;

    assert_ok(rpc_stream_open(fixture->channel, "/alluxio.grpc.block.BlockWorker/OpenLocalBlock",
                              RPC_NO_DEADLINE, &stream, TEST_ERR));
    request.has_block_id = true;
    request.block_id = (int64_t)block_id;
    assert_ok(rpc_stream_send(stream, &request.base, CALL_MS, TEST_ERR));
    code = rpc_stream_recv(stream, CALL_MS, &message, TEST_ERR);
    if (code != ALX_OK) {
        assert_int_equal(code, ALX_NOT_FOUND);
        rpc_stream_close(stream);
        return false;
    }
    opened = alluxio__grpc__block__open_local_block_response__unpack(NULL, message.length_bytes,
                                                                     message.data);
    assert_true(geteuid() != 0 || open_as_client(opened->path, O_WRONLY) < 0);
    fd = open_as_client(opened->path, O_RDONLY);
    assert_true(fd >= 0);
    assert_int_equal(read(fd, out_data, BLOCK_BYTES), BLOCK_BYTES);
    (void)close(fd);
    assert_int_equal(finish_stream(stream), ALX_OK);
    assert_int_equal(access(opened->path, F_OK), -1); /* the link existed only for this reader */
    alluxio__grpc__block__open_local_block_response__free_unpacked(opened, NULL);
    return true;
}

static void a_local_block_is_created_and_opened_by_path(void **state)
{
    struct fixture fixture;
    Alluxio__Grpc__Block__CreateLocalBlockRequest create =
        ALLUXIO__GRPC__BLOCK__CREATE_LOCAL_BLOCK_REQUEST__INIT;
    struct fake_file *file;
    struct rpc_stream *stream;
    struct rpc_bytes message;
    uint8_t *data = malloc(BLOCK_BYTES), *got = malloc(BLOCK_BYTES);
    struct read_result result;

    (void)state;
    setup(&fixture, "64MB");
    assert_int_equal(chmod(fixture.place.root, 0755), 0);
    file = fake_add_file(&fixture.master, 3, 2 * BLOCK_BYTES, BLOCK_BYTES);
    file->completed = false;
    for (uint32_t i = 0; i < 2; i++) {
        assert_ok(rpc_stream_open(fixture.channel,
                                  "/alluxio.grpc.block.BlockWorker/CreateLocalBlock",
                                  RPC_NO_DEADLINE, &stream, TEST_ERR));
        create.has_block_id = create.has_space_to_reserve = true;
        create.block_id = (int64_t)id_block(3, i);
        create.space_to_reserve = MIB;
        create.has_only_reserve_space = create.only_reserve_space = false;
        assert_ok(rpc_stream_send(stream, &create.base, CALL_MS, TEST_ERR));
        assert_ok(rpc_stream_recv(stream, CALL_MS, &message, TEST_ERR));
        Alluxio__Grpc__Block__CreateLocalBlockResponse *made =
            alluxio__grpc__block__create_local_block_response__unpack(NULL, message.length_bytes,
                                                                      message.data);
        assert_non_null(made->path);
        int fd = open_as_client(made->path, O_RDWR);
        assert_true(fd >= 0);
        alluxio__grpc__block__create_local_block_response__free_unpacked(made, NULL);
        create.has_only_reserve_space = create.only_reserve_space = true;
        create.space_to_reserve = 3 * MIB;
        assert_ok(rpc_stream_send(stream, &create.base, CALL_MS, TEST_ERR));
        assert_ok(rpc_stream_recv(stream, CALL_MS, &message, TEST_ERR));
        assert_int_equal(message.length_bytes, 0); /* no path */
        fill_pattern(data, BLOCK_BYTES, 30 + i);
        assert_int_equal(write(fd, data, BLOCK_BYTES), BLOCK_BYTES);
        (void)close(fd);
        assert_int_equal(finish_stream(stream), ALX_OK);
    }
    assert_int_equal(fixture.master.commits, 2);
    result = read_block(&fixture, file, 1, 0, BLOCK_BYTES, false);
    check_bytes(&result, 31, BLOCK_BYTES, 0, BLOCK_BYTES);

    for (uint32_t i = 0; i < 2; i++) {
        wait_until(read_by_path(&fixture, id_block(3, i), got));
        fill_pattern(data, BLOCK_BYTES, 30 + i);
        assert_memory_equal(data, got, BLOCK_BYTES);
    }
    assert_false(read_by_path(&fixture, id_block(3, 2), got));
    free(data);
    free(got);
    teardown(&fixture);
}

/* --- Unary --- */

static void *put_soon(void *file)
{
    (void)usleep(50000); /* the removal waits up to a second */
    store_put(file);
    return NULL;
}

static void blocks_are_cached_and_removed_on_request(void **state)
{
    struct fixture fixture;
    struct fake_file *file;
    struct cache_file *held;
    pthread_t holder;
    Alluxio__Grpc__Block__CacheRequest cache = ALLUXIO__GRPC__BLOCK__CACHE_REQUEST__INIT;
    Alluxio__Grpc__Block__RemoveBlockRequest removal =
        ALLUXIO__GRPC__BLOCK__REMOVE_BLOCK_REQUEST__INIT;
    Alluxio__Proto__Dataserver__OpenUfsBlockOptions ufs =
        ALLUXIO__PROTO__DATASERVER__OPEN_UFS_BLOCK_OPTIONS__INIT;

    (void)state;
    setup(&fixture, "64MB");
    file = add_persisted(&fixture, 5, "a", 6 * MIB);
    cache.has_block_id = cache.has_length = cache.has_source_port = true;
    cache.block_id = (int64_t)id_block(5, 1);
    cache.length = 2 * MIB;
    cache.source_host = (char *)"here";
    cache.source_port = fixture.worker->address.rpc_port;
    cache.open_ufs_block_options = &ufs;
    ufs.ufs_path = file->ufs_path;
    ufs.has_mountid = true;
    ufs.mountid = 1;
    assert_int_equal(unary(&fixture, "/alluxio.grpc.block.BlockWorker/Cache", &cache.base,
                           &alluxio__grpc__block__cache_response__descriptor),
                     ALX_OK);
    assert_true(store_has_block(fixture.worker->store, id_block(5, 1)));
    assert_false(store_has_block(fixture.worker->store, id_block(5, 0)));
    cache.has_async = cache.async = true;
    cache.block_id = (int64_t)id_block(5, 0);
    assert_int_equal(unary(&fixture, "/alluxio.grpc.block.BlockWorker/Cache", &cache.base,
                           &alluxio__grpc__block__cache_response__descriptor),
                     ALX_OK);
    wait_until(store_has_block(fixture.worker->store, id_block(5, 0)));
    wait_until(fake_has_block(&fixture.master, id_block(5, 0)));
    wait_until(metric_value(fixture.worker->metrics.async_ufs) == 1);
    assert_int_equal(metric_value(fixture.worker->metrics.async_requests), 1);
    /* The file is still being read. The removal waits, then removes only the requested block. */
    held = store_get(fixture.worker->store, id_file_of_block(id_block(5, 0)));
    assert_non_null(held);
    assert_int_equal(pthread_create(&holder, NULL, put_soon, held), 0);
    removal.has_block_id = true;
    removal.block_id = (int64_t)id_block(5, 0);
    for (int i = 0; i < 2; i++) { /* removing an absent block also succeeds */
        assert_int_equal(unary(&fixture, "/alluxio.grpc.block.BlockWorker/RemoveBlock",
                               &removal.base,
                               &alluxio__grpc__block__remove_block_response__descriptor),
                         ALX_OK);
    }
    assert_int_equal(pthread_join(holder, NULL), 0);
    assert_false(store_has_block(fixture.worker->store, id_block(5, 0)));
    assert_true(store_has_block(fixture.worker->store, id_block(5, 1)));
    wait_until(!fake_has_block(&fixture.master, id_block(5, 0)));
    /* The master frees a block through a heartbeat reply. */
    (void)pthread_mutex_lock(&fixture.master.lock);
    fixture.master.to_free[0] = (int64_t)id_block(5, 1);
    fixture.master.to_free_count = 1;
    (void)pthread_mutex_unlock(&fixture.master.lock);
    wait_until(!fake_has_block(&fixture.master, id_block(5, 1)));
    assert_false(store_has_block(fixture.worker->store, id_block(5, 1)));
    teardown(&fixture);
}

static void load_reports_which_blocks_failed(void **state)
{
    struct fixture fixture;
    struct fake_file *file;
    Alluxio__Grpc__Block__LoadRequest load = ALLUXIO__GRPC__BLOCK__LOAD_REQUEST__INIT;
    Alluxio__Grpc__Block__UfsReadOptions options = ALLUXIO__GRPC__BLOCK__UFS_READ_OPTIONS__INIT;
    Alluxio__Grpc__Block__Block blocks[2] = {ALLUXIO__GRPC__BLOCK__BLOCK__INIT,
                                             ALLUXIO__GRPC__BLOCK__BLOCK__INIT};
    Alluxio__Grpc__Block__Block *list[2] = {&blocks[0], &blocks[1]};
    struct arena *arena = arena_new(MIB);
    ProtobufCMessage *message;

    (void)state;
    setup(&fixture, "64MB");
    file = add_persisted(&fixture, 5, "a", MIB);
    for (int i = 0; i < 2; i++) {
        blocks[i].block_id = (int64_t)id_block(i == 0 ? 5 : 66, 0);
        blocks[i].length = MIB;
        blocks[i].ufs_path = file->ufs_path;
        blocks[i].has_mountid = true;
        blocks[i].mountid = 1;
    }
    load.n_blocks = 2;
    load.blocks = list;
    load.options = &options;
    options.tag = (char *)"t";
    assert_ok(rpc_channel_unary(fixture.channel, "/alluxio.grpc.block.BlockWorker/Load", &load.base,
                                CALL_MS, &alluxio__grpc__block__load_response__descriptor, arena,
                                &message, TEST_ERR));
    Alluxio__Grpc__Block__LoadResponse *reply = (void *)message;
    assert_int_equal(reply->status, ALLUXIO__GRPC__BLOCK__TASK_STATUS__PARTIAL_FAILURE);
    assert_int_equal(reply->n_block_status, 1);
    assert_int_equal(reply->block_status[0]->code, ALX_NOT_FOUND);
    assert_true(store_has_block(fixture.worker->store, id_block(5, 0)));
    arena_free(arena);
    teardown(&fixture);
}

static void load_pieces_loads_many_files_and_reports_failures(void **state)
{
    static const struct {
        uint64_t number, length, offset, bytes;
        const char *name;
    } wanted[] = {{5, 1000, 0, 1000, "a"},
                  {6, 1000, 0, 1000, "missing"},
                  {7, 9 * MIB, 4 * MIB, 4 * MIB, "large"},
                  {8, 1000, 500, 501, "behind the end"}};
    struct fixture fixture;
    Alluxd__Worker__LoadPiecesRequest request = ALLUXD__WORKER__LOAD_PIECES_REQUEST__INIT;
    Alluxd__Worker__Piece pieces[4], *list[4];
    struct arena *arena = arena_new(MIB);
    char paths[4][128];
    ProtobufCMessage *message;

    (void)state;
    setup(&fixture, "64MB");
    (void)add_persisted(&fixture, 5, "a", 1000);
    (void)add_persisted(&fixture, 7, "large", 9 * MIB);
    for (size_t i = 0; i < 4; i++) {
        alluxd__worker__piece__init(&pieces[i]);
        (void)snprintf(paths[i], sizeof(paths[i]), "%s/%s", fixture.ufs, wanted[i].name);
        pieces[i].has_file_id = pieces[i].has_file_length = pieces[i].has_block_size = true;
        pieces[i].has_offset = pieces[i].has_length = true;
        pieces[i].file_id = (int64_t)id_file(wanted[i].number);
        pieces[i].ufs_path = paths[i];
        pieces[i].file_length = (int64_t)wanted[i].length;
        pieces[i].block_size = BLOCK_BYTES;
        pieces[i].offset = (int64_t)wanted[i].offset;
        pieces[i].length = (int64_t)wanted[i].bytes;
        list[i] = &pieces[i];
    }
    request.has_mount_id = true;
    request.mount_id = 1;
    request.n_pieces = 4;
    request.pieces = list;
    assert_ok(rpc_channel_unary(
        fixture.channel, "/alluxd.worker.WorkerControl/LoadPieces", &request.base, CALL_MS,
        &alluxd__worker__load_pieces_response__descriptor, arena, &message, TEST_ERR));
    Alluxd__Worker__LoadPiecesResponse *reply = (void *)message;
    assert_int_equal(reply->n_failures, 2);
    for (size_t i = 0; i < 2; i++) {
        assert_int_equal(reply->failures[i]->code,
                         reply->failures[i]->index == 1 ? ALX_NOT_FOUND : ALX_INVALID_ARGUMENT);
    }
    assert_true(store_has_block(fixture.worker->store, id_block(5, 0)));
    assert_false(store_has_block(fixture.worker->store, id_block(7, 0)));
    assert_true(store_has_block(fixture.worker->store, id_block(7, 1)));
    arena_free(arena);
    teardown(&fixture);
}

static void a_piece_of_a_large_file_waits_for_space(void **state)
{
    struct fixture fixture;
    struct arena *arena = arena_new(MIB);
    char path[128];

    (void)state;
    setup(&fixture, "6MB");
    (void)add_persisted(&fixture, 5, "0", 4 * MIB);
    (void)add_persisted(&fixture, 6, "1", 4 * MIB);
    for (unsigned i = 0; i < 2; i++) {
        Alluxd__Worker__LoadPiecesRequest request = ALLUXD__WORKER__LOAD_PIECES_REQUEST__INIT;
        Alluxd__Worker__Piece piece = ALLUXD__WORKER__PIECE__INIT, *list = &piece;
        ProtobufCMessage *message;

        (void)snprintf(path, sizeof(path), "%s/%u", fixture.ufs, i);
        piece.has_file_id = piece.has_file_length = piece.has_block_size = piece.has_length = true;
        piece.file_id = (int64_t)id_file(5 + i);
        piece.ufs_path = path;
        piece.file_length = piece.length = 4 * MIB;
        piece.block_size = BLOCK_BYTES;
        request.has_mount_id = true;
        request.mount_id = 1;
        request.n_pieces = 1;
        request.pieces = &list;
        assert_ok(rpc_channel_unary(
            fixture.channel, "/alluxd.worker.WorkerControl/LoadPieces", &request.base, CALL_MS,
            &alluxd__worker__load_pieces_response__descriptor, arena, &message, TEST_ERR));
        assert_int_equal(((Alluxd__Worker__LoadPiecesResponse *)message)->n_failures, 0);
    }
    assert_true(store_has_block(fixture.worker->store, id_block(6, 0)));
    arena_free(arena);
    teardown(&fixture);
}

/* --- Interaction with the master --- */

/* Reserve @port while the master is stopped. The master can listen on it again because it also sets
 * SO_REUSEADDR. */
static int hold_port(uint16_t port)
{
    struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), on = 1;

    assert_int_equal(setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)), 0);
    assert_int_equal(bind(fd, (struct sockaddr *)&address, sizeof(address)), 0);
    return fd;
}

static void the_worker_reregisters_on_command_and_survives_a_master_outage(void **state)
{
    struct fixture fixture;
    struct fake_file *file;
    struct read_result result;
    int before, port_fd;

    (void)state;
    setup(&fixture, "64MB");
    file = add_persisted(&fixture, 5, "a", MIB);
    result = read_block(&fixture, file, 0, 0, MIB, false);
    check_bytes(&result, 5, MIB, 0, MIB);
    wait_until(fake_has_block(&fixture.master, id_block(5, 0)));
    (void)pthread_mutex_lock(&fixture.master.lock);
    before = fixture.master.registrations;
    fixture.master.register_again = true;
    (void)pthread_mutex_unlock(&fixture.master.lock);
    wait_until(fixture.master.registrations > before);
    assert_true(fake_has_block(&fixture.master, id_block(5, 0)));
    /* Cached data is served while the master is unavailable. */
    log_set_level(LOG_LEVEL_OFF);
    fake_master_stop(&fixture.master);
    port_fd = hold_port(fixture.master.port);
    result = read_block(&fixture, file, 0, 0, MIB, false);
    check_bytes(&result, 5, MIB, 0, MIB);
    /* Without a master, an uncached file is read directly from the UFS, bypassing the cache. */
    struct fake_file other = *file;
    other.id = id_file(6);
    result = read_block(&fixture, &other, 0, 0, MIB, false);
    check_bytes(&result, 5, MIB, 0, MIB);
    fake_master_start(&fixture.master, fixture.ufs);
    (void)close(port_fd);
    before = fixture.master.heartbeats;
    wait_until(fixture.master.heartbeats > before + 1);
    teardown(&fixture);
}

static void the_cache_is_warm_and_listed_after_a_restart(void **state)
{
    struct fixture fixture;
    struct fake_file *file;
    struct read_result result;
    char path[PATH_MAX];

    (void)state;
    setup(&fixture, "64MB");
    file = add_persisted(&fixture, 5, "a", 3 * MIB);
    result = read_block(&fixture, file, 0, 0, 3 * MIB, false);
    check_bytes(&result, 5, 3 * MIB, 0, 3 * MIB);
    wait_until(store_has_block(fixture.worker->store, id_block(5, 0)));
    stop_worker(&fixture);
    (void)snprintf(path, sizeof(path), "%s/a", fixture.ufs);
    assert_int_equal(unlink(path), 0);
    start_worker(&fixture);
    assert_true(fake_has_block(&fixture.master, id_block(5, 0)));
    result = read_block(&fixture, file, 0, 0, 3 * MIB, false);
    check_bytes(&result, 5, 3 * MIB, 0, 3 * MIB);
    teardown(&fixture);
}

/* Create an orphaned staging file for file 5. The worker must be stopped. */
static void create_orphan(struct fixture *fixture, char out_path[PATH_MAX])
{
    int fd;

    (void)snprintf(out_path, PATH_MAX, "%s/tier/alluxioworker/.left/%" PRIu64 ".1.8.1",
                   fixture->place.root, id_file(5));
    fd = open(out_path, O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
    assert_int_equal(write(fd, "left", 4), 4);
    assert_int_equal(close(fd), 0);
}

/* The orphan may be the only copy, and only the master knows whether it is still needed. */
static void an_orphan_is_kept_until_the_master_replies(void **state)
{
    struct fixture fixture;
    char path[PATH_MAX];

    (void)state;
    setup(&fixture, "64MB");
    stop_worker(&fixture);
    create_orphan(&fixture, path);
    fixture.master.refuse_infos = ALX_DEADLINE_EXCEEDED;
    start_worker(&fixture);
    wait_until(fixture.master.info_lookups > 0);
    stop_worker(&fixture);
    assert_int_equal(access(path, F_OK), 0);
    fixture.master.refuse_infos = ALX_OK; /* the master now reports the file as removed */
    start_worker(&fixture);
    wait_until(access(path, F_OK) != 0);
    teardown(&fixture);
}

static _Atomic int completions;
static _Atomic int64_t completed_by; /* operation id of the first call */

/* Serve CommitFile, simulating a lost reply to the first call. */
static void on_complete(void *service, struct rpc_call *call, struct rpc_bytes bytes)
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
static void on_file_path(void *service, struct rpc_call *call, struct rpc_bytes bytes)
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

static void setup_with_commits(struct fixture *fixture)
{
    completions = 0;
    fake_more_methods = completing;
    setup(fixture, "64MB");
    fake_more_methods = NULL;
}

static void an_orphan_commit_is_retried_after_a_lost_reply(void **state)
{
    struct fixture fixture;
    char path[PATH_MAX];

    (void)state;
    setup_with_commits(&fixture);
    (void)fake_add_file(&fixture.master, 5, 0, BLOCK_BYTES);
    stop_worker(&fixture);
    create_orphan(&fixture, path);
    start_worker(&fixture);
    wait_until(fake_has_block(&fixture.master, id_block(5, 0)));
    assert_int_equal(completions, 2);
    teardown(&fixture);
}

static void a_flipped_byte_in_the_cache_is_fetched_again(void **state)
{
    struct fixture fixture;
    struct fake_file *file;
    struct read_result result;
    char path[PATH_MAX], before, now;
    int fd;

    (void)state;
    setup(&fixture, "64MB");
    file = add_persisted(&fixture, 5, "a", 3 * MIB);
    result = read_block(&fixture, file, 0, 0, 3 * MIB, false);
    check_bytes(&result, 5, 3 * MIB, 0, 3 * MIB);
    wait_until(store_has_block(fixture.worker->store, id_block(5, 0)));
    assert_true(find_cache_file(store_tiers(fixture.worker->store)->dirs[0]->root, 5, "", path));
    stop_worker(&fixture);
    fd = open(path, O_RDWR);
    assert_int_equal(pwrite(fd, "!!!", 3, MIB + 5), 3);
    (void)close(fd);
    start_worker(&fixture);
    result = read_block(&fixture, file, 0, 0, 3 * MIB, false);
    check_bytes(&result, 5, 3 * MIB, 0, 3 * MIB);
    assert_true(metric_value(metric_counter("Worker.PagesCorrupted", "")) >= 1);
    /* Once enabled, the scrub repairs a page without any read. Applications may have the file
     * open. */
    fd = open(path, O_RDONLY);
    assert_int_equal(pread(fd, &before, 1, 2 * MIB), 1);
    flip_bit(path, 2 * MIB);
    assert_ok(conf_set(fixture.place.conf, CONF_ALLUXD_WORKER_SCRUB_PERIOD, "100ms",
                       CONF_SOURCE_RUNTIME, TEST_ERR));
    wait_until(pread(fd, &now, 1, 2 * MIB) == 1 && now == before);
    (void)close(fd);
    teardown(&fixture);
}

/* The other worker would cache the corrupt page and advertise it. */
static void corrupt_pages_are_not_sent_to_other_workers(void **state)
{
    struct fixture fixture;
    struct fake_file *files[2];
    Alluxio__Grpc__Block__WriteRequestCommand command = block_command(id_block(3, 0));
    struct rpc_stream *stream;
    uint8_t *data = malloc(MIB);
    struct read_result result;
    char path[PATH_MAX];

    (void)state;
    setup(&fixture, "64MB");
    files[0] = add_persisted(&fixture, 5, "a", 7 * MIB);
    files[0]->block_size_bytes = 8 * MIB;
    result = read_block(&fixture, files[0], 0, 0, 7 * MIB, false);
    check_bytes(&result, 5, 7 * MIB, 0, 7 * MIB);
    result = read_as(&fixture, files[0], 0, 100, 7 * MIB - 100, false, true);
    check_bytes(&result, 5, 7 * MIB, 100, 7 * MIB - 100);
    files[1] = fake_add_file(&fixture.master, 3, MIB, BLOCK_BYTES);
    files[1]->completed = false;
    fill_pattern(data, MIB, 3);
    stream = open_write(&fixture);
    send_command(stream, &command);
    send_chunk(stream, data, MIB);
    assert_int_equal(finish_stream(stream), ALX_OK);
    result = read_as(&fixture, files[1], 0, 100, MIB - 100, false, true);
    check_bytes(&result, 3, MIB, 100, MIB - 100);
    log_set_level(LOG_LEVEL_OFF);
    for (unsigned i = 0; i < 2; i++) {
        assert_true(find_cache_file(store_tiers(fixture.worker->store)->dirs[0]->root,
                                    i == 0 ? 5 : 3, "", path));
        flip_bit(path, i == 0 ? 2 * MIB + 5 : 5);
    }
    result = read_as(&fixture, files[0], 0, 100, 7 * MIB - 100, false, true);
    check_bytes(&result, 5, 7 * MIB, 100, 7 * MIB - 100); /* refetched from the UFS */
    result = read_as(&fixture, files[1], 0, 100, MIB - 100, false, true);
    assert_int_equal(result.code, ALX_NOT_FOUND);
    assert_int_equal(result.bytes, 0);
    free(result.data);
    free(data);
    teardown(&fixture);
}

static void a_leaving_worker_rejects_writes(void **state)
{
    struct fixture fixture;
    Alluxd__Worker__SetLeavingRequest request = ALLUXD__WORKER__SET_LEAVING_REQUEST__INIT;
    Alluxio__Grpc__Block__WriteRequestCommand command = block_command(id_block(3, 0));
    struct rpc_stream *stream;
    uint8_t byte = 1;

    (void)state;
    setup(&fixture, "64MB");
    fake_add_file(&fixture.master, 3, 1, BLOCK_BYTES)->completed = false;
    request.has_leaving = true;
    for (int leaving = 1; leaving >= 0; leaving--) {
        request.leaving = leaving;
        assert_int_equal(unary(&fixture, "/alluxd.worker.WorkerControl/SetLeaving", &request.base,
                               &alluxd__worker__set_leaving_response__descriptor),
                         ALX_OK);
        wait_until(fixture.master.leaving == (leaving != 0));
        stream = open_write(&fixture);
        send_command(stream, &command);
        send_chunk(stream, &byte, 1);
        assert_int_equal(finish_stream(stream), leaving ? ALX_UNAVAILABLE : ALX_OK);
    }
    teardown(&fixture);
}

static void take_replica_caches_the_block(void **state)
{
    struct fixture fixture;
    Alluxd__Worker__TakeReplicaRequest request = ALLUXD__WORKER__TAKE_REPLICA_REQUEST__INIT;
    int64_t id;

    (void)state;
    setup(&fixture, "64MB");
    (void)add_persisted(&fixture, 5, "a", MIB);
    request.has_block_id = request.has_unpersisted = true;
    for (request.unpersisted = 0; request.unpersisted <= 1; request.unpersisted++) {
        request.block_id = (int64_t)id_block(5, 0);
        assert_int_equal(unary(&fixture, "/alluxd.worker.WorkerControl/TakeReplica", &request.base,
                               &alluxd__worker__take_replica_response__descriptor),
                         ALX_OK);
        assert_true(store_has_block(fixture.worker->store, id_block(5, 0)));
        if (!request.unpersisted) { /* otherwise the master soon reports it as persisted */
            assert_int_equal(store_list_unpersisted(fixture.worker->store, &id, 1), 0);
        }
    }
    request.block_id = (int64_t)id_block(77, 0);
    assert_int_equal(unary(&fixture, "/alluxd.worker.WorkerControl/TakeReplica", &request.base,
                           &alluxd__worker__take_replica_response__descriptor),
                     ALX_ABORTED);
    teardown(&fixture);
}

#define ODD_BYTES 1500000 /* two pages */

static void a_cached_file_is_persisted_for_the_master(void **state)
{
    struct fixture fixture;
    Alluxio__Grpc__Block__WriteRequestCommand command = block_command(id_block(3, 0));
    Alluxd__Worker__PersistFileRequest request = ALLUXD__WORKER__PERSIST_FILE_REQUEST__INIT;
    struct arena *arena = arena_new(MIB);
    ProtobufCMessage *message;
    struct rpc_stream *stream;
    uint8_t *data = malloc(2 * MIB), *got = malloc(2 * MIB);
    char path[PATH_MAX];
    int fd;

    (void)state;
    setup(&fixture, "64MB");
    fake_add_file(&fixture.master, 3, 2 * MIB, BLOCK_BYTES)->completed = false;
    fill_pattern(data, 2 * MIB, 3);
    command.has_pin_on_create = command.pin_on_create = true;
    stream = open_write(&fixture);
    send_command(stream, &command);
    send_chunk(stream, data, MIB);
    send_chunk(stream, data + MIB, MIB);
    assert_int_equal(finish_stream(stream), ALX_OK);
    request.has_file_id = request.has_mount_id = request.has_length = true;
    request.has_block_size = request.has_mode = true;
    request.file_id = (int64_t)id_file(3);
    request.mount_id = 1;
    request.length = 2 * MIB;
    request.block_size = BLOCK_BYTES;
    request.mode = 0600;
    request.ufs_path = (char *)"/.alluxio_tmp.1";
    request.final_path = (char *)"/x/y";
    assert_ok(rpc_channel_unary(
        fixture.channel, "/alluxd.worker.WorkerControl/PersistFile", &request.base, CALL_MS,
        &alluxd__worker__persist_file_response__descriptor, arena, &message, TEST_ERR));
    Alluxd__Worker__PersistFileResponse *reply = (void *)message;
    assert_int_equal(reply->length, 2 * MIB);
    assert_true(reply->content_hash != NULL && reply->content_hash[0] != '\0');
    assert_string_equal(reply->ticket, "");
    (void)snprintf(path, sizeof(path), "%s/.alluxio_tmp.1", fixture.ufs);
    fd = open(path, O_RDONLY);
    assert_true(fd >= 0);
    assert_int_equal(read(fd, got, 2 * MIB), 2 * MIB);
    assert_memory_equal(data, got, 2 * MIB);
    (void)close(fd);
    request.file_id = (int64_t)id_file(33);
    request.ufs_path = (char *)"/.alluxio_tmp.2";
    assert_int_equal(unary(&fixture, "/alluxd.worker.WorkerControl/PersistFile", &request.base,
                           &alluxd__worker__persist_file_response__descriptor),
                     ALX_NOT_FOUND);
    /* Data that was corrupted in the cache is not persisted. */
    log_set_level(LOG_LEVEL_OFF);
    request.file_id = (int64_t)id_file(3);
    request.ufs_path = (char *)"/.alluxio_tmp.3";
    assert_true(find_cache_file(store_tiers(fixture.worker->store)->dirs[0]->root, 3, "", path));
    flip_bit(path, MIB + 5);
    for (unsigned i = 0; i < 2; i++) {
        assert_int_equal(unary(&fixture, "/alluxd.worker.WorkerControl/PersistFile", &request.base,
                               &alluxd__worker__persist_file_response__descriptor),
                         i == 0 ? ALX_UNAVAILABLE : ALX_NOT_FOUND);
    }
    /* The same holds for a file whose page size does not divide 1 MiB. */
    fake_add_file(&fixture.master, 4, ODD_BYTES, ODD_BYTES)->completed = false;
    command = block_command(id_block(4, 0));
    stream = open_write(&fixture);
    send_command(stream, &command);
    send_chunk(stream, data, MIB);
    send_chunk(stream, data + MIB, ODD_BYTES - MIB);
    assert_int_equal(finish_stream(stream), ALX_OK);
    request.file_id = (int64_t)id_file(4);
    request.length = request.block_size = ODD_BYTES;
    assert_true(find_cache_file(store_tiers(fixture.worker->store)->dirs[0]->root, 4, "", path));
    flip_bit(path, ODD_BYTES / 2 + 5);
    assert_int_equal(unary(&fixture, "/alluxd.worker.WorkerControl/PersistFile", &request.base,
                           &alluxd__worker__persist_file_response__descriptor),
                     ALX_UNAVAILABLE);
    arena_free(arena);
    free(data);
    free(got);
    teardown(&fixture);
}

/* --- Cache handles --- */

static int cache_handle_connect(struct fixture *fixture)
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

static struct handle send_request(int socket_fd, struct cache_handle_request request,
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

static struct handle cache_handle_open(int socket_fd, const struct fake_file *file)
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

static void check_fd(int fd, uint64_t seed, size_t whole, size_t offset, size_t bytes)
{
    uint8_t *want = malloc(whole), *got = malloc(bytes);

    fill_pattern(want, whole, seed);
    assert_int_equal(pread(fd, got, bytes, (off_t)offset), (ssize_t)bytes);
    assert_memory_equal(want + offset, got, bytes);
    free(want);
    free(got);
}

/* Clients see removals from the cache in the shared departure counters. */
static void clients_see_files_leave_the_cache(void **state)
{
    struct fixture fixture;
    struct departures *departures;
    struct handle handle;
    uint32_t before[2];
    int socket_fd;

    (void)state;
    setup(&fixture, "64MB");
    for (uint64_t i = 0; i < 2; i++) {
        struct fake_file *file = add_persisted(&fixture, 7 + i, i == 0 ? "a" : "b", MIB);
        struct read_result result = read_block(&fixture, file, 0, 0, MIB, false);

        check_bytes(&result, 7 + (unsigned)i, MIB, 0, MIB);
    }
    socket_fd = cache_handle_connect(&fixture);
    handle =
        send_request(socket_fd, (struct cache_handle_request){.op = CACHE_HANDLE_DEPARTURES}, NULL);
    assert_int_equal(handle.reply.code, ALX_OK);
    assert_ok(departures_map(handle.fds[0], &departures, TEST_ERR));
    before[0] = departures_count(departures, id_file(7));
    before[1] = departures_count(departures, id_file(8));
    assert_ok(store_remove_block(fixture.worker->store, id_block(7, 0), NULL, TEST_ERR));
    assert_int_not_equal(departures_count(departures, id_file(7)), before[0]);
    assert_int_equal(departures_count(departures, id_file(8)), before[1]);
    store_free_all(fixture.worker->store);
    assert_int_not_equal(departures_count(departures, id_file(8)), before[1]);
    departures_free(departures);
    (void)close(handle.fds[0]);
    (void)close(socket_fd);
    teardown(&fixture);
}

static void reads_fall_back_to_the_ufs_when_a_disk_fails(void **state)
{
    struct fixture fixture;
    struct fake_file *file;
    struct cache_file *cached;
    struct read_result result;
    struct cache_handle_request read_again = {.op = CACHE_HANDLE_READ_AGAIN};
    int fd, broken, socket_fd;

    (void)state;
    setup(&fixture, "64MB");
    log_set_level(LOG_LEVEL_OFF);
    file = add_persisted(&fixture, 7, "dead", 3 * MIB);
    result = read_block(&fixture, file, 0, 0, 3 * MIB, false);
    check_bytes(&result, 7, 3 * MIB, 0, 3 * MIB);
    cached = store_get(fixture.worker->store, id_file(7));
    store_tiers(fixture.worker->store)->dirs[0]->memory_backed = false;
    broken = open("/proc/self/mem", O_RDONLY | O_CLOEXEC);
    assert_ok(cache_file_fd(cached, &fd, TEST_ERR));
    assert_int_equal(dup3(broken, fd, O_CLOEXEC), fd);
    (void)close(broken);
    store_put(cached);
    result = read_block(&fixture, file, 0, 0, 3 * MIB, false);
    check_bytes(&result, 7, 3 * MIB, 0, 3 * MIB);
    assert_true(store_dir_lost(fixture.worker->store, store_tiers(fixture.worker->store)->dirs[0]));
    socket_fd = cache_handle_connect(&fixture); /* a descriptor's holder is notified */
    assert_int_equal(send_request(socket_fd, read_again, "0000000000000007").reply.flags,
                     CACHE_HANDLE_BROKEN);
    (void)close(socket_fd);
    teardown(&fixture);
}

static void a_small_file_comes_complete_with_its_first_handle(void **state)
{
    struct fixture fixture;
    struct fake_file *file;
    struct handle handle;
    int socket_fd;

    (void)state;
    setup(&fixture, "64MB");
    file = add_persisted(&fixture, 5, "a", 110 * 1024);
    socket_fd = cache_handle_connect(&fixture);
    for (int i = 0; i < 3; i++) {
        handle = cache_handle_open(socket_fd, file);
        assert_int_equal(handle.reply.code, ALX_OK);
        assert_int_equal(handle.reply.flags, CACHE_HANDLE_COMPLETE);
        assert_int_equal(handle.reply.fd_count, 1);
        check_fd(handle.fds[0], 5, 110 * 1024, 0, 110 * 1024);
        assert_int_equal(write(handle.fds[0], "x", 1), -1);
        (void)close(handle.fds[0]);
        struct cache_handle_request request = {.op = CACHE_HANDLE_CLOSE,
                                               .cache_handle_id = handle.reply.cache_handle_id};
        handle = send_request(socket_fd, request, NULL);
        assert_int_equal(handle.reply.code, ALX_OK);
        handle = send_request(socket_fd, request, NULL);
        assert_int_equal(handle.reply.code, ALX_FAILED_PRECONDITION);
    }
    wait_until(fake_has_block(&fixture.master, id_block(5, 0)));
    assert_int_equal(metric_value(fixture.worker->metrics.handles_now), 0);
    (void)close(socket_fd);
    teardown(&fixture);
}

static struct handle send_batch(int socket_fd, enum cache_handle_op op,
                                struct fake_file *const *files, size_t count)
{
    char text[4096] = "";
    size_t used = 0;

    for (size_t i = 0; i < count; i++) {
        assert_true(cache_handle_put_file(
            text, sizeof(text) - 1, &used,
            &(struct cache_handle_prefetch_file){.file_id = files[i]->id,
                                                 .length_bytes = files[i]->length_bytes,
                                                 .block_size_bytes = BLOCK_BYTES,
                                                 .ufs_path = files[i]->ufs_path}));
    }
    return send_request(socket_fd, (struct cache_handle_request){.op = op, .mount_id = 1}, text);
}

/* Prefetch fetches even larger files whole, but skips any file that would require an eviction. */
static void files_are_prefetched_only_into_free_space(void **state)
{
    const struct cache_handle_request bad = {.op = CACHE_HANDLE_PREFETCH, .mount_id = 1};
    struct fixture fixture;
    struct fake_file *files[4];
    struct handle handle;
    int64_t prefetched;
    int socket_fd;

    (void)state;
    setup(&fixture, "128MB");
    prefetched = metric_value(fixture.worker->metrics.handles_prefetched);
    socket_fd = cache_handle_connect(&fixture);
    files[0] = add_persisted(&fixture, 4, "gone", 1000);
    files[1] = add_persisted(&fixture, 7, "line\nfeed", 1000);
    files[2] = add_persisted(&fixture, 5, "a", 5 * MIB + 7);
    files[3] = add_persisted(&fixture, 6, "b", 12 * MIB);
    assert_int_equal(unlink(files[0]->ufs_path), 0);
    assert_int_equal(send_batch(socket_fd, CACHE_HANDLE_PREFETCH, files, 3).reply.code, ALX_OK);
    assert_int_equal(send_batch(socket_fd, CACHE_HANDLE_PREFETCH, files + 3, 1).reply.code,
                     ALX_RESOURCE_EXHAUSTED);
    assert_int_equal(store_tier_usage(fixture.worker->store, 0).used_bytes, 5 * MIB + 7 + 1000);
    assert_int_equal(metric_value(fixture.worker->metrics.handles_now), 0);
    for (int i = 0; i < 2; i++) {
        handle = cache_handle_open(socket_fd, files[2]);
        assert_int_equal(handle.reply.flags, CACHE_HANDLE_COMPLETE);
        check_fd(handle.fds[0], 5, 5 * MIB + 7, 0, 5 * MIB + 7);
        (void)close(handle.fds[0]);
    }
    assert_int_equal(send_request(socket_fd, bad, "no file").reply.code, ALX_INVALID_ARGUMENT);
    assert_int_equal(metric_value(fixture.worker->metrics.handles_prefetched), prefetched + 1);
    (void)close(socket_fd);
    teardown(&fixture);
}

/* The UFS is not contacted. Files cached before a restart are verified first. */
static void handles_are_opened_and_closed_in_batches(void **state)
{
    struct cache_handle_request close_all = {.op = CACHE_HANDLE_CLOSE};
    struct fixture fixture;
    struct fake_file *files[4], none = {.length_bytes = 1};
    uint64_t ids[4];
    char more[CACHE_HANDLE_ID_DIGITS + 1] = "";
    int socket_fd;

    (void)state;
    setup(&fixture, "128MB");
    socket_fd = cache_handle_connect(&fixture);
    files[0] = add_persisted(&fixture, 4, "a", 1000);
    files[1] = add_persisted(&fixture, 5, "uncached", 1000);
    files[2] = add_persisted(&fixture, 6, "b", 2 * MIB + 7);
    files[3] = &none;
    assert_int_equal(send_batch(socket_fd, CACHE_HANDLE_PREFETCH, files, 1).reply.code, ALX_OK);
    assert_int_equal(send_batch(socket_fd, CACHE_HANDLE_PREFETCH, files + 2, 1).reply.code, ALX_OK);
    for (int run = 0; run < 2; run++) {
        struct handle handle = send_batch(socket_fd, CACHE_HANDLE_OPEN_MANY, files, 4);

        assert_int_equal(handle.reply.fd_count, 2);
        for (size_t i = 0; i < 4; i++) {
            assert_true(cache_handle_get_id(handle.text + 2 * i * CACHE_HANDLE_ID_DIGITS, &ids[i]));
            assert_int_equal(ids[i] != 0, i % 2 == 0);
        }
        check_fd(handle.fds[0], 4, 1000, 0, 1000);
        check_fd(handle.fds[1], 6, 2 * MIB + 7, 0, 2 * MIB + 7);
        (void)close(handle.fds[0]);
        (void)close(handle.fds[1]);
        assert_int_equal(metric_value(fixture.worker->metrics.handles_now), 2);
        close_all.cache_handle_id = ids[0];
        cache_handle_put_id(more, ids[2]);
        assert_int_equal(send_request(socket_fd, close_all, more).reply.code, ALX_OK);
        assert_int_equal(metric_value(fixture.worker->metrics.handles_now), 0);
        (void)close(socket_fd);
        stop_worker(&fixture);
        start_worker(&fixture);
        socket_fd = cache_handle_connect(&fixture);
    }
    assert_int_equal(send_request(socket_fd,
                                  (struct cache_handle_request){.op = CACHE_HANDLE_OPEN_MANY},
                                  "no file")
                         .reply.code,
                     ALX_INVALID_ARGUMENT);
    (void)close(socket_fd);
    teardown(&fixture);
}

/* Even with free space, since that would read data from the UFS that is already cached. */
static void a_file_cached_elsewhere_is_not_fetched_from_the_ufs(void **state)
{
    struct cache_handle_request open = {.op = CACHE_HANDLE_OPEN,
                                        .block_size_bytes = BLOCK_BYTES,
                                        .mount_id = 1,
                                        .flags = CACHE_HANDLE_ELSEWHERE};
    struct fixture fixture;
    struct fake_file *file;
    struct handle handle;
    int socket_fd;

    (void)state;
    setup(&fixture, "128MB");
    socket_fd = cache_handle_connect(&fixture);
    file = add_persisted(&fixture, 5, "a", 1000);
    open.file_id = file->id;
    open.length_bytes = file->length_bytes;
    handle = send_request(socket_fd, open, file->ufs_path);
    assert_int_equal(handle.reply.code, ALX_NOT_FOUND);
    assert_int_equal(store_tier_usage(fixture.worker->store, 0).used_bytes, 0);
    (void)close(socket_fd);
    teardown(&fixture);
}

static void a_large_file_gets_a_partial_handle_and_is_fetched_on_demand(void **state)
{
    struct fixture fixture;
    struct fake_file *file;
    struct handle handle, fetched;
    struct cache_handle_request fetch = {.op = CACHE_HANDLE_FETCH};
    uint8_t map[4];
    size_t length = 20 * MIB + 7;
    int socket_fd;

    (void)state;
    setup(&fixture, "64MB");
    file = add_persisted(&fixture, 5, "a", length);
    socket_fd = cache_handle_connect(&fixture);
    handle = cache_handle_open(socket_fd, file);
    assert_int_equal(handle.reply.code, ALX_OK);
    assert_int_equal(handle.reply.fd_count, 2);
    assert_int_equal(handle.reply.page_bytes, MIB);
    fetch.cache_handle_id = handle.reply.cache_handle_id;
    fetch.offset_bytes = 5 * MIB + 3;
    fetch.length_bytes = 2 * MIB;
    fetched = send_request(socket_fd, fetch, NULL);
    assert_int_equal(fetched.reply.code, ALX_OK);
    assert_int_equal(fetched.reply.flags, 0);
    assert_int_equal(pread(handle.fds[1], map, 3, 0), 3);
    assert_true(cache_handle_map_has_range(map, MIB, 5 * MIB + 3, 2 * MIB));
    check_fd(handle.fds[0], 5, length, 5 * MIB + 3, 2 * MIB);
    fetch.offset_bytes = 0;
    fetch.length_bytes = length;
    fetched = send_request(socket_fd, fetch, NULL);
    assert_int_equal(fetched.reply.code, ALX_OK);
    assert_int_equal(fetched.reply.flags, CACHE_HANDLE_COMPLETE);
    check_fd(handle.fds[0], 5, length, 0, length);
    /* Closing the connection releases its cache handles. */
    assert_int_equal(metric_value(fixture.worker->metrics.handles_now), 1);
    (void)close(socket_fd);
    wait_until(metric_value(fixture.worker->metrics.handles_now) == 0);
    (void)close(handle.fds[0]);
    (void)close(handle.fds[1]);
    teardown(&fixture);
}

static uint64_t content_hash(struct fixture *fixture, const char *path)
{
    struct ufs_status status;
    struct ufs *ufs;

    assert_ok(ufs_open(fixture->ufs, NULL, 0, &ufs, TEST_ERR));
    assert_ok(ufs_stat(ufs, path, &status, TEST_ERR));
    ufs_close(ufs);
    return hash_bytes(status.content_hash, strlen(status.content_hash));
}

static void a_reused_ufs_path_is_not_cached_under_the_old_file_id(void **state)
{
    struct fixture fixture;
    struct cache_handle_request open_old = {.op = CACHE_HANDLE_OPEN,
                                            .file_id = id_file(5),
                                            .block_size_bytes = BLOCK_BYTES,
                                            .length_bytes = 3 * MIB,
                                            .mount_id = 1};
    struct cache_handle_request fetch = {.op = CACHE_HANDLE_FETCH, .length_bytes = MIB};
    struct fake_file *file;
    struct handle handle, fetched;
    char before[128], after[128];
    int socket_fd;

    (void)state;
    setup(&fixture, "64MB");
    socket_fd = cache_handle_connect(&fixture);
    file = add_persisted(&fixture, 5, "a", 3 * MIB);
    open_old.content_hash = content_hash(&fixture, "/a");
    handle = send_request(socket_fd, open_old, file->ufs_path);
    assert_int_equal(handle.reply.code, ALX_OK);
    /* Before the first read, rename the file and create another of the same length at its path. */
    (void)snprintf(before, sizeof(before), "%s/a", fixture.ufs);
    (void)snprintf(after, sizeof(after), "%s/b", fixture.ufs);
    assert_int_equal(rename(before, after), 0);
    put_ufs(&fixture, "a", 6, 3 * MIB);
    (void)pthread_mutex_lock(&fixture.master.lock);
    (void)snprintf(file->ufs_path, sizeof(file->ufs_path), "%s", after);
    (void)pthread_mutex_unlock(&fixture.master.lock);
    fetch.cache_handle_id = handle.reply.cache_handle_id;
    fetched = send_request(socket_fd, fetch, NULL);
    assert_int_equal(fetched.reply.code, ALX_ABORTED);
    (void)close(handle.fds[0]);
    (void)close(handle.fds[1]);
    assert_int_equal(send_request(socket_fd, open_old, before).reply.code, ALX_ABORTED);
    /* The master is not contacted as long as the UFS file is the expected version. */
    int lookups = fixture.master.info_lookups;
    open_old.content_hash = content_hash(&fixture, "/b");
    handle = send_request(socket_fd, open_old, after);
    assert_int_equal(handle.reply.code, ALX_OK);
    fetch.cache_handle_id = handle.reply.cache_handle_id;
    fetched = send_request(socket_fd, fetch, NULL);
    assert_int_equal(fetched.reply.code, ALX_OK);
    check_fd(handle.fds[0], 5, 3 * MIB, 0, MIB);
    assert_int_equal(fixture.master.info_lookups, lookups);
    (void)close(handle.fds[0]);
    (void)close(handle.fds[1]);
    (void)close(socket_fd);
    teardown(&fixture);
}

static void the_hold_flag_also_returns_a_ufs_descriptor(void **state)
{
    struct fixture fixture;
    struct cache_handle_request open_file = {.op = CACHE_HANDLE_OPEN,
                                             .file_id = id_file(5),
                                             .block_size_bytes = BLOCK_BYTES,
                                             .length_bytes = 3 * MIB,
                                             .mount_id = 1,
                                             .flags = CACHE_HANDLE_HOLD};
    struct fake_file *file;
    struct handle handle;
    char path[128];
    int socket_fd;

    (void)state;
    setup(&fixture, "64MB");
    socket_fd = cache_handle_connect(&fixture);
    file = add_persisted(&fixture, 5, "a", 3 * MIB);
    (void)snprintf(path, sizeof(path), "%s/a", fixture.ufs);
    handle = send_request(socket_fd, open_file, file->ufs_path); /* no version is specified */
    assert_int_equal(handle.reply.fd_count, 2);
    (void)close(handle.fds[0]);
    (void)close(handle.fds[1]);
    open_file.content_hash = content_hash(&fixture, "/a");
    handle = send_request(socket_fd, open_file, file->ufs_path);
    assert_int_equal(handle.reply.fd_count, 3);
    assert_int_equal(unlink(path), 0);
    check_fd(handle.fds[2], 5, 3 * MIB, 0, 3 * MIB);
    assert_int_equal(fcntl(handle.fds[2], F_GETFL) & O_ACCMODE, O_RDONLY);
    for (int i = 0; i < 3; i++) {
        (void)close(handle.fds[i]);
    }
    (void)close(socket_fd);
    teardown(&fixture);
}

static void handles_are_refused_with_the_right_code(void **state)
{
    struct fixture fixture;
    struct fake_file *file,
        missing = {.id = id_file(9), .length_bytes = 10, .block_size_bytes = BLOCK_BYTES};
    struct handle handle;
    int socket_fd;
    struct cache_handle_request fetch = {.op = CACHE_HANDLE_FETCH, .length_bytes = MIB};

    (void)state;
    setup(&fixture, "2MB");
    socket_fd = cache_handle_connect(&fixture);
    handle = cache_handle_open(socket_fd, &missing);
    assert_int_equal(handle.reply.code, ALX_NOT_FOUND);
    file = add_persisted(&fixture, 5, "a", 100);
    struct cache_handle_request quiet = {.op = CACHE_HANDLE_OPEN,
                                         .file_id = file->id,
                                         .block_size_bytes = BLOCK_BYTES,
                                         .length_bytes = 100,
                                         .mount_id = 1,
                                         .flags = CACHE_HANDLE_NO_CACHE};
    handle = send_request(socket_fd, quiet, file->ufs_path);
    assert_int_equal(handle.reply.code, ALX_NOT_FOUND);
    quiet.flags = 0;
    quiet.length_bytes = 99; /* the UFS has 100 */
    handle = send_request(socket_fd, quiet, file->ufs_path);
    assert_int_equal(handle.reply.code, ALX_ABORTED);
    /* The whole file does not fit. */
    file = add_persisted(&fixture, 6, "b", 3 * MIB);
    handle = cache_handle_open(socket_fd, file);
    assert_int_equal(handle.reply.code, ALX_OK);
    fetch.cache_handle_id = handle.reply.cache_handle_id;
    fetch.length_bytes = 3 * MIB;
    struct handle fetched = send_request(socket_fd, fetch, NULL);
    assert_int_equal(fetched.reply.code, ALX_RESOURCE_EXHAUSTED);
    /* The UFS file changes while a cache handle is open. */
    put_ufs(&fixture, "b", 66, 3 * MIB);
    struct handle again = cache_handle_open(socket_fd, file);
    assert_int_equal(again.reply.code, ALX_OK);
    fetch.cache_handle_id = again.reply.cache_handle_id;
    fetch.length_bytes = MIB;
    fetched = send_request(socket_fd, fetch, NULL);
    assert_true(fetched.reply.code == ALX_ABORTED || fetched.reply.code == ALX_OK);
    struct cache_handle_request read_again = {.op = CACHE_HANDLE_READ_AGAIN};
    fetched = send_request(socket_fd, read_again, "00000000000000050000000000000006");
    assert_int_equal(fetched.reply.code, ALX_OK);
    fetched = send_request(socket_fd, read_again, "000000000000000500000000000006");
    assert_int_equal(fetched.reply.code, ALX_INVALID_ARGUMENT);
    fetch.op = 99;
    fetched = send_request(socket_fd, fetch, NULL);
    assert_int_equal(fetched.reply.code, ALX_UNIMPLEMENTED);
    for (int i = 0; i < 2; i++) {
        (void)close(handle.fds[i]);
        (void)close(again.fds[i]);
    }
    (void)close(socket_fd);
    teardown(&fixture);
}

static void a_local_writer_commits_its_staging_file(void **state)
{
    struct fixture fixture;
    struct cache_handle_request create = {
        .op = CACHE_HANDLE_CREATE, .file_id = id_file(3), .block_size_bytes = BLOCK_BYTES};
    struct cache_handle_request next = {0};
    struct handle handle, reply;
    size_t length = 5 * MIB + 1;
    uint8_t *data = malloc(length);
    int socket_fd;

    (void)state;
    setup(&fixture, "64MB");
    fill_pattern(data, length, 3);
    socket_fd = cache_handle_connect(&fixture);
    handle = send_request(socket_fd, create, NULL);
    assert_int_equal(handle.reply.code, ALX_OK);
    reply = send_request(socket_fd, create, NULL);
    assert_int_equal(reply.reply.code, ALX_ALREADY_EXISTS);
    next.cache_handle_id = handle.reply.cache_handle_id;
    next.op = CACHE_HANDLE_RESERVE;
    next.length_bytes = 8 * MIB;
    reply = send_request(socket_fd, next, NULL);
    assert_int_equal(reply.reply.code, ALX_OK);
    next.length_bytes = 80 * MIB;
    reply = send_request(socket_fd, next, NULL);
    assert_int_equal(reply.reply.code, ALX_RESOURCE_EXHAUSTED);
    assert_int_equal(pwrite(handle.fds[0], data + MIB, length - MIB, MIB), length - MIB);
    assert_int_equal(pwrite(handle.fds[0], data, MIB, 0), MIB);
    next.op = CACHE_HANDLE_COMMIT;
    next.length_bytes = length;
    next.flags = CACHE_HANDLE_SYNC;
    reply = send_request(socket_fd, next, NULL);
    assert_int_equal(reply.reply.code, ALX_OK);
    assert_string_equal(reply.text, "4711 MEM MEM");
    struct fake_file file = {
        .id = id_file(3), .length_bytes = length, .block_size_bytes = BLOCK_BYTES};
    struct handle reading = cache_handle_open(socket_fd, &file);
    assert_int_equal(reading.reply.flags, CACHE_HANDLE_COMPLETE);
    check_fd(reading.fds[0], 3, length, 0, length);
    assert_int_equal(store_tier_usage(fixture.worker->store, 0).used_bytes, length);
    /* An uncommitted file is discarded when the connection closes. */
    create.file_id = id_file(4);
    reply = send_request(socket_fd, create, NULL);
    assert_int_equal(reply.reply.code, ALX_OK);
    (void)close(reply.fds[0]);
    (void)close(socket_fd);
    wait_until(metric_value(fixture.worker->metrics.handles_now) == 0);
    (void)close(handle.fds[0]);
    (void)close(reading.fds[0]);
    free(data);
    teardown(&fixture);
}

/* A live client reclaims its staging file and continues. If it closes the descriptor instead, the
 * worker commits the file. */
static void a_live_client_reclaims_its_staging_file(void **state)
{
    struct fixture fixture;
    struct cache_handle_request create = {.op = CACHE_HANDLE_CREATE,
                                          .file_id = id_file(3),
                                          .block_size_bytes = BLOCK_BYTES,
                                          .client_id = 1,
                                          .flags = CACHE_HANDLE_RECOVERABLE};
    struct cache_handle_request commit = {.op = CACHE_HANDLE_COMMIT, .length_bytes = 3};
    struct handle first, second, again;
    int socket_fd;

    (void)state;
    setup_with_commits(&fixture);
    (void)fake_add_file(&fixture.master, 4, 0, BLOCK_BYTES);
    socket_fd = cache_handle_connect(&fixture);
    first = send_request(socket_fd, create, "/a");
    create.file_id = id_file(4);
    second = send_request(socket_fd, create, "/b");
    assert_int_equal(pwrite(first.fds[0], "a", 1, 0), 1);
    assert_int_equal(pwrite(second.fds[0], "b", 1, 0), 1);
    for (unsigned i = 0; i < 2; i++) {
        (void)close(socket_fd); /* disconnect; the second time, restart the worker too */
        if (i == 1) {
            stop_worker(&fixture);
            start_worker(&fixture);
        }
        socket_fd = cache_handle_connect(&fixture);
        create.flags = CACHE_HANDLE_RECOVERABLE | CACHE_HANDLE_RECLAIM;
        create.file_id = id_file(3);
        do { /* the worker may not have noticed the disconnect yet */
            again = send_request(socket_fd, create, "/a");
        } while (again.reply.code == ALX_NOT_FOUND && i == 0);
        assert_int_equal(again.reply.code, ALX_OK);
        assert_int_equal(again.reply.fd_count, 0);
    }
    create.file_id = id_file(5);
    assert_int_equal(send_request(socket_fd, create, "/c").reply.code, ALX_NOT_FOUND);
    assert_int_equal(pwrite(first.fds[0], "aa", 2, 1), 2);
    commit.cache_handle_id = again.reply.cache_handle_id;
    assert_int_equal(send_request(socket_fd, commit, NULL).reply.code, ALX_OK);
    assert_false(fake_has_block(&fixture.master, id_block(4, 0)));
    (void)close(second.fds[0]);
    wait_until(fake_has_block(&fixture.master, id_block(4, 0)));
    (void)close(first.fds[0]);
    (void)close(socket_fd);
    teardown(&fixture);
}

/* Append to @old, sync, and exit without committing. */
static void append_and_die(struct fixture *fixture, const struct fake_file *old, uint64_t new_id)
{
    struct cache_handle_request create = {.op = CACHE_HANDLE_CREATE,
                                          .file_id = new_id,
                                          .block_size_bytes = BLOCK_BYTES,
                                          .client_id = 1,
                                          .flags = CACHE_HANDLE_RECOVERABLE};
    struct cache_handle_request keep = {.op = CACHE_HANDLE_KEEP,
                                        .file_id = old->id,
                                        .continued_id = old->id,
                                        .offset_bytes = old->length_bytes,
                                        .client_id = 1};
    int socket_fd = cache_handle_connect(fixture);
    struct handle handle = send_request(socket_fd, create, "/hidden");
    bool good = handle.reply.code == ALX_OK &&
                pwrite(handle.fds[0], "new", 3, (off_t)old->length_bytes) == 3;

    keep.cache_handle_id = handle.reply.cache_handle_id;
    _exit(good && send_request(socket_fd, keep, "/old").reply.code == ALX_OK ? 0 : 1);
}

static void an_orphaned_append_fetches_its_base_from_the_ufs(void **state)
{
    struct fixture fixture;
    struct fake_file *old;
    char path[PATH_MAX], tail[3];
    int status, fd;
    pid_t writer;

    (void)state;
    setup_with_commits(&fixture);
    old = add_persisted(&fixture, 7, "old", 3 * MIB); /* not cached */
    (void)fake_add_file(&fixture.master, 8, 0, BLOCK_BYTES);
    writer = fork();
    if (writer == 0) {
        append_and_die(&fixture, old, id_file(8));
    }
    assert_int_equal(waitpid(writer, &status, 0), writer);
    assert_int_equal(status, 0);
    wait_until(fake_has_block(&fixture.master, id_block(8, 0)));
    assert_true(find_cache_file(store_tiers(fixture.worker->store)->dirs[0]->root, 8, "", path));
    fd = open(path, O_RDONLY | O_CLOEXEC);
    check_fd(fd, 7, 3 * MIB, 0, 3 * MIB);
    assert_int_equal(pread(fd, tail, 3, 3 * MIB), 3);
    assert_memory_equal(tail, "new", 3);
    (void)close(fd);
    teardown(&fixture);
}

static void others_read_a_staging_file_as_it_grows(void **state)
{
    struct fixture fixture;
    struct cache_handle_request create = {
        .op = CACHE_HANDLE_CREATE, .file_id = id_file(3), .block_size_bytes = BLOCK_BYTES};
    struct cache_handle_request open_incomplete = {.op = CACHE_HANDLE_OPEN,
                                                   .file_id = id_file(3),
                                                   .block_size_bytes = BLOCK_BYTES,
                                                   .flags = CACHE_HANDLE_INCOMPLETE};
    struct cache_handle_request commit = {.op = CACHE_HANDLE_COMMIT, .length_bytes = 2 * MIB};
    struct handle writer, reader, late;
    uint8_t *data = malloc(2 * MIB);
    int socket_fd;

    (void)state;
    setup(&fixture, "64MB");
    fill_pattern(data, 2 * MIB, 3);
    socket_fd = cache_handle_connect(&fixture);
    assert_int_equal(send_request(socket_fd, open_incomplete, NULL).reply.code, ALX_NOT_FOUND);
    writer = send_request(socket_fd, create, NULL);
    assert_int_equal(pwrite(writer.fds[0], data, MIB, 0), MIB);
    reader = send_request(socket_fd, open_incomplete, NULL);
    assert_int_equal(reader.reply.code, ALX_OK);
    check_fd(reader.fds[0], 3, 2 * MIB, 0, MIB);
    assert_int_equal(write(reader.fds[0], "x", 1), -1);
    assert_int_equal(pwrite(writer.fds[0], data + MIB, MIB, MIB), MIB);
    commit.cache_handle_id = writer.reply.cache_handle_id;
    assert_int_equal(send_request(socket_fd, commit, NULL).reply.code, ALX_OK);
    late = send_request(socket_fd, open_incomplete,
                        NULL); /* before the master knows that it is complete */
    assert_int_equal(late.reply.code, ALX_OK);
    check_fd(reader.fds[0], 3, 2 * MIB, 0, 2 * MIB);
    check_fd(late.fds[0], 3, 2 * MIB, 0, 2 * MIB);
    (void)close(writer.fds[0]);
    (void)close(reader.fds[0]);
    (void)close(late.fds[0]);
    (void)close(socket_fd);
    free(data);
    teardown(&fixture);
}

/* The cache file is deleted by mistake while the worker does not have it open. */
static void an_unlinked_cache_file_is_fetched_again(void **state)
{
    struct fixture fixture;
    struct fake_file *file;
    size_t length = 100 * 1024;
    char path[PATH_MAX];
    int socket_fd;

    (void)state;
    setup(&fixture, "64MB");
    socket_fd = cache_handle_connect(&fixture);
    file = add_persisted(&fixture, 5, "a", length);
    for (int by_handle = 0; by_handle <= 1; by_handle++) {
        struct cache_handle_request request = {
            .op = CACHE_HANDLE_CREATE, .file_id = file->id, .block_size_bytes = BLOCK_BYTES};
        uint8_t *data = malloc(length);
        struct handle handle = send_request(socket_fd, request, NULL);

        assert_int_equal(handle.reply.code, ALX_OK);
        fill_pattern(data, length, 5);
        assert_int_equal(write(handle.fds[0], data, length), length);
        (void)close(handle.fds[0]);
        free(data);
        request.op = CACHE_HANDLE_COMMIT;
        request.cache_handle_id = handle.reply.cache_handle_id;
        request.length_bytes = length;
        assert_int_equal(send_request(socket_fd, request, NULL).reply.code, ALX_OK);
        assert_true(find_cache_file(store_tiers(fixture.worker->store)->dirs[0]->root,
                                    id_container(file->id), "", path));
        assert_int_equal(unlink(path), 0);
        if (by_handle) {
            handle = cache_handle_open(socket_fd, file);
            assert_int_equal(handle.reply.code, ALX_OK);
            check_fd(handle.fds[0], 5, length, 0, length);
            (void)close(handle.fds[0]);
        } else {
            struct read_result result = read_block(&fixture, file, 0, 0, (int64_t)length, false);

            check_bytes(&result, 5, length, 0, length);
        }
        store_free_all(fixture.worker->store);
    }
    (void)close(socket_fd);
    teardown(&fixture);
}

static void a_thousand_connections_are_served(void **state)
{
    struct fixture fixture;
    struct fake_file *file;
    static int sockets[1000];

    (void)state;
    setup(&fixture, "64MB");
    file = add_persisted(&fixture, 5, "a", 1000);
    for (size_t i = 0; i < 1000; i++) {
        sockets[i] = cache_handle_connect(&fixture);
        struct handle handle = cache_handle_open(sockets[i], file);
        assert_int_equal(handle.reply.code, ALX_OK);
        (void)close(handle.fds[0]);
    }
    assert_int_equal(metric_value(fixture.worker->metrics.handles_now), 1000);
    for (size_t i = 0; i < 1000; i++) {
        (void)close(sockets[i]);
    }
    wait_until(metric_value(fixture.worker->metrics.handles_now) == 0);
    teardown(&fixture);
}

/* Send one more request. Return false once the worker has closed the connection. */
static bool send_more(int socket_fd)
{
    struct cache_handle_request request = {.magic = CACHE_HANDLE_MAGIC, .op = CACHE_HANDLE_CLOSE};

    return send(socket_fd, &request, sizeof(request), MSG_DONTWAIT | MSG_NOSIGNAL) > 0 ||
           errno == EAGAIN;
}

static void a_client_that_reads_no_replies_does_not_block_others(void **state)
{
    struct fixture fixture;
    int socket_fd;

    (void)state;
    setup(&fixture, "64MB");
    socket_fd = cache_handle_connect(&fixture);
    wait_until(!send_more(socket_fd));
    (void)close(socket_fd);
    socket_fd = cache_handle_connect(&fixture);
    struct handle handle = cache_handle_open(socket_fd, add_persisted(&fixture, 5, "a", 1000));
    assert_int_equal(handle.reply.code, ALX_OK);
    (void)close(handle.fds[0]);
    (void)close(socket_fd);
    teardown(&fixture);
}

static void malformed_packets_close_only_their_connection(void **state)
{
    struct fixture fixture;
    struct cache_handle_request request = {
        .magic = CACHE_HANDLE_MAGIC, .op = CACHE_HANDLE_OPEN, .path_bytes = 5};
    struct fake_file *file;
    int socket_fd, good;
    char byte;

    (void)state;
    setup(&fixture, "64MB");
    log_set_level(LOG_LEVEL_OFF);
    file = add_persisted(&fixture, 5, "a", 1000);
    good = cache_handle_connect(&fixture);
    for (size_t cut = 1; cut <= sizeof(request); cut++) {
        socket_fd = cache_handle_connect(&fixture);
        assert_ok(cache_handle_send(socket_fd, &request, cut, NULL, 0, TEST_ERR));
        assert_true(recv(socket_fd, &byte, 1, 0) <= 0);
        (void)close(socket_fd);
    }
    struct handle handle = cache_handle_open(good, file);
    assert_int_equal(handle.reply.code, ALX_OK);
    (void)close(handle.fds[0]);
    (void)close(good);
    teardown(&fixture);
}

/* --- A remote UFS --- */

#define REMOTE_BYTES (6u * MIB)

struct remote_ufs {
    uint8_t *data; /* contents of its only file */
    atomic_bool refuses, released;
};

/* Serve the file. Until released, only trickle data, unless just the first page is requested. */
static bool serve_remote(void *context, struct server_request *request)
{
    struct remote_ufs *remote = context;
    size_t first = 0, last = REMOTE_BYTES - 1;
    char text[200];
    bool slow;
    bool ranged = server_header(request, "Range", text, sizeof(text)) &&
                  sscanf(text, "bytes=%zu-%zu", &first, &last) == 2;

    if (strcmp(request->target, "/") == 0) {
        server_answer_text(request, "200 OK", "", "<title>Index of /</title>");
        return true;
    }
    if (atomic_load(&remote->refuses)) {
        server_answer_text(request, "403 Forbidden", "", "");
        return true;
    }
    (void)snprintf(text, sizeof(text),
                   "HTTP/1.1 %s\r\nContent-Length: %zu\r\nContent-Range: bytes %zu-%zu/%zu\r\n\r\n",
                   ranged ? "206 Some" : "200 OK", last + 1 - first, first, last,
                   (size_t)REMOTE_BYTES);
    server_send_text(request, text);
    slow = ranged && (first > 0 || last >= MIB);
    while (slow && !atomic_load(&remote->released)) {
        server_send(request, remote->data + first++, 1);
        (void)usleep(20000);
    }
    server_send(request, remote->data + first, ranged ? last + 1 - first : 0);
    return true;
}

static struct fake_file *add_remote_file(struct fixture *fixture, const struct server *server)
{
    struct fake_file *file = fake_add_file(&fixture->master, 5, REMOTE_BYTES, BLOCK_BYTES);

    (void)pthread_mutex_lock(&fixture->master.lock);
    (void)snprintf(fixture->master.ufs_uri, sizeof(fixture->master.ufs_uri), "%s", server->url);
    file->persisted = true;
    (void)snprintf(file->ufs_path, sizeof(file->ufs_path), "%s/a", server->url);
    (void)pthread_mutex_unlock(&fixture->master.lock);
    return file;
}

static void check_refusal_is_a_ufs_error(struct fixture *fixture, const struct fake_file *file)
{
    for (int no_cache = 0; no_cache < 2; no_cache++) {
        struct read_result result = read_block(fixture, file, 0, 0, 100, no_cache);

        assert_int_equal(result.code, ALX_UNAVAILABLE); /* another worker may have access */
        assert_true(alx_error_is_ufs(TEST_ERR));
        assert_non_null(strstr(TEST_ERR->message, "403"));
        free(result.data);
    }
}

static void check_one_page_is_waited_for(struct fixture *fixture, const struct fake_file *file,
                                         struct remote_ufs *remote)
{
    struct cache_handle_request fetch = {
        .op = CACHE_HANDLE_FETCH, .length_bytes = 4 * MIB, .needed_bytes = 100};
    int socket_fd = cache_handle_connect(fixture);
    struct handle handle = cache_handle_open(socket_fd, file);

    assert_int_equal(handle.reply.code, ALX_OK);
    fetch.cache_handle_id = handle.reply.cache_handle_id;
    assert_int_equal(send_request(socket_fd, fetch, NULL).reply.code, ALX_OK);
    check_fd(handle.fds[0], 5, REMOTE_BYTES, 0, MIB);
    atomic_store(&remote->released, true);
    fetch.length_bytes = REMOTE_BYTES;
    fetch.needed_bytes = 0;
    assert_int_equal(send_request(socket_fd, fetch, NULL).reply.flags, CACHE_HANDLE_COMPLETE);
    check_fd(handle.fds[0], 5, REMOTE_BYTES, 0, REMOTE_BYTES);
    (void)close(socket_fd);
    (void)close(handle.fds[0]);
    (void)close(handle.fds[1]);
}

/* This is the only test that uses HTTP, and it must run first: a worker that stops shuts down HTTP
 * for the whole process. */
static void a_refusing_or_slow_ufs_does_not_block_readers(void **state)
{
    struct remote_ufs remote = {.data = malloc(REMOTE_BYTES), .refuses = true};
    struct server *server = server_start(serve_remote, &remote);
    struct fixture fixture;
    struct fake_file *file;

    (void)state;
    fill_pattern(remote.data, REMOTE_BYTES, 5);
    setup(&fixture, "64MB");
    file = add_remote_file(&fixture, server);
    check_refusal_is_a_ufs_error(&fixture, file);
    atomic_store(&remote.refuses, false);
    check_one_page_is_waited_for(&fixture, file, &remote);
    teardown(&fixture);
    server_stop(server);
    free(remote.data);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_refusing_or_slow_ufs_does_not_block_readers),
        cmocka_unit_test(a_block_of_a_ufs_file_is_read_cached_and_reported),
        cmocka_unit_test(bytes_read_are_reported_to_the_master_once),
        cmocka_unit_test(invalid_requests_fail_with_the_right_code),
        cmocka_unit_test(a_mount_is_reopened_only_when_it_changes),
        cmocka_unit_test(no_cache_and_a_full_cache_serve_without_caching),
        cmocka_unit_test(a_changed_ufs_file_is_never_mixed_with_cached_data),
        cmocka_unit_test(reading_a_replaced_file_never_returns_its_successor),
        cmocka_unit_test(a_version_unknown_to_the_master_is_not_served),
        cmocka_unit_test(a_read_closed_early_ends_immediately),
        cmocka_unit_test(a_block_is_written_committed_and_read_back),
        cmocka_unit_test(failed_writes_leave_no_block),
        cmocka_unit_test(a_block_that_runs_out_of_space_falls_back_to_the_ufs),
        cmocka_unit_test(a_ufs_file_is_written_whole_or_not_at_all),
        cmocka_unit_test(a_local_block_is_created_and_opened_by_path),
        cmocka_unit_test(blocks_are_cached_and_removed_on_request),
        cmocka_unit_test(load_reports_which_blocks_failed),
        cmocka_unit_test(the_worker_reregisters_on_command_and_survives_a_master_outage),
        cmocka_unit_test(the_cache_is_warm_and_listed_after_a_restart),
        cmocka_unit_test(an_orphan_is_kept_until_the_master_replies),
        cmocka_unit_test(an_orphan_commit_is_retried_after_a_lost_reply),
        cmocka_unit_test(a_flipped_byte_in_the_cache_is_fetched_again),
        cmocka_unit_test(corrupt_pages_are_not_sent_to_other_workers),
        cmocka_unit_test(load_pieces_loads_many_files_and_reports_failures),
        cmocka_unit_test(a_piece_of_a_large_file_waits_for_space),
        cmocka_unit_test(clients_see_files_leave_the_cache),
        cmocka_unit_test(reads_fall_back_to_the_ufs_when_a_disk_fails),
        cmocka_unit_test(a_leaving_worker_rejects_writes),
        cmocka_unit_test(take_replica_caches_the_block),
        cmocka_unit_test(a_cached_file_is_persisted_for_the_master),
        cmocka_unit_test(a_small_file_comes_complete_with_its_first_handle),
        cmocka_unit_test(files_are_prefetched_only_into_free_space),
        cmocka_unit_test(handles_are_opened_and_closed_in_batches),
        cmocka_unit_test(a_file_cached_elsewhere_is_not_fetched_from_the_ufs),
        cmocka_unit_test(a_large_file_gets_a_partial_handle_and_is_fetched_on_demand),
        cmocka_unit_test(a_reused_ufs_path_is_not_cached_under_the_old_file_id),
        cmocka_unit_test(the_hold_flag_also_returns_a_ufs_descriptor),
        cmocka_unit_test(handles_are_refused_with_the_right_code),
        cmocka_unit_test(a_local_writer_commits_its_staging_file),
        cmocka_unit_test(a_live_client_reclaims_its_staging_file),
        cmocka_unit_test(an_orphaned_append_fetches_its_base_from_the_ufs),
        cmocka_unit_test(others_read_a_staging_file_as_it_grows),
        cmocka_unit_test(an_unlinked_cache_file_is_fetched_again),
        cmocka_unit_test(a_thousand_connections_are_served),
        cmocka_unit_test(a_client_that_reads_no_replies_does_not_block_others),
        cmocka_unit_test(malformed_packets_close_only_their_connection),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
