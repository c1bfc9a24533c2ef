/* A complete worker against a fake master: loads, registration, persistence and a remote UFS. */
#include "worker_calls.h"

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

    (void)snprintf(out_path, PATH_MAX, "%s/tier/alluxioworker/.left/%" PRIu64 ".1.208.1.0.0.0",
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

static void an_orphan_is_kept_while_the_master_speaks_another_protocol(void **state)
{
    struct fixture fixture;
    char path[PATH_MAX];

    (void)state;
    setup_with_commits(&fixture);
    (void)fake_add_file(&fixture.master, 5, 0, BLOCK_BYTES);
    stop_worker(&fixture);
    create_orphan(&fixture, path);
    fixture.master.other_protocol = true;
    start_worker(&fixture);
    /* A second lookup shows that the worker has handled the first refusal. */
    wait_until(fixture.master.info_lookups > 1 || access(path, F_OK) != 0);
    assert_int_equal(access(path, F_OK), 0);
    fixture.master.other_protocol = false;
    wait_until(fake_has_block(&fixture.master, id_block(5, 0)));
    assert_true(completions > 0);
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
        if (!leaving) { /* the rejection needs no message, and may arrive before the first */
            send_command(stream, &command);
            send_chunk(stream, &byte, 1);
        }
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
        cmocka_unit_test(blocks_are_cached_and_removed_on_request),
        cmocka_unit_test(load_reports_which_blocks_failed),
        cmocka_unit_test(the_worker_reregisters_on_command_and_survives_a_master_outage),
        cmocka_unit_test(the_cache_is_warm_and_listed_after_a_restart),
        cmocka_unit_test(an_orphan_is_kept_until_the_master_replies),
        cmocka_unit_test(an_orphan_commit_is_retried_after_a_lost_reply),
        cmocka_unit_test(an_orphan_is_kept_while_the_master_speaks_another_protocol),
        cmocka_unit_test(a_flipped_byte_in_the_cache_is_fetched_again),
        cmocka_unit_test(corrupt_pages_are_not_sent_to_other_workers),
        cmocka_unit_test(load_pieces_loads_many_files_and_reports_failures),
        cmocka_unit_test(a_piece_of_a_large_file_waits_for_space),
        cmocka_unit_test(a_leaving_worker_rejects_writes),
        cmocka_unit_test(take_replica_caches_the_block),
        cmocka_unit_test(a_cached_file_is_persisted_for_the_master),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
