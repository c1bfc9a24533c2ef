/* Reading and writing blocks through a complete worker's gRPC service, and short-circuit I/O. */
#include "worker_calls.h"

/* --- Reading by gRPC --- */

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
    (void)pthread_mutex_lock(&fixture.master.lock); /* heartbeats read the URI */
    (void)snprintf(fixture.master.ufs_uri, sizeof(fixture.master.ufs_uri), "%s",
                   fixture.place.root);
    (void)pthread_mutex_unlock(&fixture.master.lock);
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

int main(void)
{
    const struct CMUnitTest tests[] = {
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
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
