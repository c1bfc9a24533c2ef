/* Cache handles and staging files that a complete worker gives to local clients. */
#include "worker_calls.h"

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
    /* The reader may still hold the block for a moment after its last reply. */
    wait_until(store_remove_block(fixture.worker->store, id_block(7, 0), NULL, TEST_ERR) == ALX_OK);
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

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(clients_see_files_leave_the_cache),
        cmocka_unit_test(reads_fall_back_to_the_ufs_when_a_disk_fails),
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
