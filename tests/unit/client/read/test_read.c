/* Reading files, by cache handle and by stream, against a fake cluster. */
#include "data_fixture.h"

static struct alx_file *open_file(struct fixture *fixture, const char *path)
{
    struct alx_file *file = NULL;
    struct alx_error err;

    assert_ok(alx_file_open(fixture->fs, path, NULL, ALX_READ_DEFAULT, &file, &err), err);
    return file;
}

static void close_reader(struct alx_file *file)
{
    struct alx_error err;

    assert_ok(alx_file_close(file, &err), err);
}

/* Read [offset, offset + length) and compare it with the pattern. */
static void check_read(struct alx_file *file, uint64_t offset, size_t length, unsigned seed)
{
    uint8_t *data = malloc(length + 1);
    size_t got = 0;
    struct alx_error err;

    assert_ok(alx_file_pread(file, data, length, offset, &got, &err), err);
    assert_int_equal(got, length);
    assert_pattern(data, length, offset, seed);
    free(data);
}

static int range_fd(struct alx_file *file, uint64_t offset, size_t length)
{
    struct alx_error err;
    int fd = -2;

    assert_ok(alx_file_range_fd(file, length, offset, &fd, &err), err);
    return fd;
}

/* Like check_read(), but read the descriptor of a partially cached file directly. */
static void check_range(struct alx_file *file, uint64_t offset, size_t length, unsigned seed)
{
    uint8_t *data = malloc(length);
    int fd = range_fd(file, offset, length);

    assert_true(fd >= 0);
    assert_int_equal(pread(fd, data, length, (off_t)offset), length);
    assert_int_equal(close(fd), 0);
    assert_pattern(data, length, offset, seed);
    free(data);
}

static void check_all_ways(const struct fake_options *options)
{
    struct fixture fixture = fixture_start(options);
    const uint64_t size = 5 * MIB + 777;
    struct alx_file *file;
    uint8_t data[16];
    size_t got = 1;
    struct alx_error err;

    fake_cluster_add_file(fixture.cluster, "/f", size, 3);
    file = open_file(&fixture, "/f");
    assert_int_equal(alx_file_length(file), size);
    check_read(file, 0, 10, 3);
    for (uint64_t at = 10; at < size;) { /* sequential, across block boundaries */
        size_t length = size - at < 300000 ? (size_t)(size - at) : 300000;

        check_read(file, at, length, 3);
        at += length;
    }
    for (unsigned i = 0; i < 50; i++) { /* random */
        check_read(file, fake_byte(9, i) * 19000ull, 4096, 3);
    }
    check_read(file, MIB - 5, 2 * MIB, 3);
    check_read(file, size - 7, 7, 3);
    assert_ok(alx_file_pread(file, data, sizeof(data), size - 3, &got, &err), err);
    assert_int_equal(got, 3);
    assert_ok(alx_file_pread(file, data, sizeof(data), size, &got, &err), err);
    assert_int_equal(got, 0);
    close_reader(file);
    fixture_stop(&fixture);
}

static void reading_gives_the_bytes_of_the_file(void **state)
{
    (void)state;
    check_all_ways(&local);
    check_all_ways(&remote);
}

/* Wait until @file is stale. */
static void expect_stale(struct alx_file *file)
{
    for (unsigned i = 0; i < 60000 && alx_file_fresh(file); i++) {
        struct timespec pause = {.tv_nsec = 1000000};

        (void)nanosleep(&pause, NULL);
    }
    assert_false(alx_file_fresh(file));
}

static void a_complete_file_is_read_without_the_worker(void **state)
{
    struct fixture fixture = fixture_start(&local);
    struct alx_file *file;

    (void)state;
    fake_cluster_add_file(fixture.cluster, "/f", 3 * MIB, 3);
    file = open_file(&fixture, "/f");
    assert_int_equal(alx_file_fd(file), -1);
    check_read(file, 0, 3 * MIB, 3);
    assert_true(alx_file_fd(file) >= 0); /* the read has cached the whole file */
    close_reader(file);
    file = open_file(&fixture, "/f");
    assert_true(alx_file_fd(file) >= 0);
    assert_int_equal(fake_cluster_counts(fixture.cluster).reads, 0);
    /* The open file stays readable after eviction and a worker restart. */
    fake_cluster_evict(fixture.cluster, "/f");
    fake_cluster_restart_worker(fixture.cluster, NULL);
    check_read(file, 100, MIB, 3);
    expect_stale(file);
    close_reader(file);
    fixture_stop(&fixture);
}

/* Otherwise the worker would evict files that seem unused. */
static void rereads_are_reported_to_the_worker(void **state)
{
    struct fixture fixture = fixture_start(&local);
    uint64_t many[2500]; /* more than one message */
    struct alx_file *file;

    (void)state;
    fake_cluster_add_file(fixture.cluster, "/f", 3 * MIB, 3);
    file = open_file(&fixture, "/f");
    memset(many, 1, sizeof(many));
    alx_fs_read_again(fixture.fs, many, 0);
    assert_int_equal(fake_cluster_counts(fixture.cluster).read_again, 0);
    alx_fs_read_again(fixture.fs, many, 2500);
    assert_int_equal(fake_cluster_counts(fixture.cluster).read_again, 2500);
    assert_false(alx_fs_read_again(fixture.fs, many, 1));
    atomic_store(&fake_cluster_trouble(fixture.cluster)->worker_broken, true);
    assert_true(alx_fs_read_again(fixture.fs, many, 1));
    assert_false(alx_file_is_transient(file));
    close_reader(file);
    fixture_stop(&fixture);
}

static void a_partial_file_survives_its_worker(void **state)
{
    struct fixture fixture = fixture_start(&local);
    struct alx_file *file;

    (void)state;
    fake_cluster_add_file(fixture.cluster, "/f", 30 * MIB, 3);
    file = open_file(&fixture, "/f");
    assert_int_equal(range_fd(file, 0, 1000), -1); /* the version is unknown until a read */
    check_read(file, 0, 1000, 3);
    check_range(file, 10 * MIB - 5, 1000, 3);
    assert_int_equal(range_fd(file, 30 * MIB - 999, 1000), -1); /* past its end */
    assert_int_equal(alx_file_fd(file), -1);                    /* the rest is missing */
    fake_cluster_restart_worker(fixture.cluster, NULL);
    check_read(file, 20 * MIB, 1000, 3); /* by a new cache handle, or by stream */
    close_reader(file);
    fixture_stop(&fixture);
}

static void a_full_cache_falls_back_to_streaming(void **state)
{
    struct fixture fixture = fixture_start(&local);
    struct alx_file *file;

    (void)state;
    fake_cluster_add_file(fixture.cluster, "/f", 3 * MIB, 3);
    file = open_file(&fixture, "/f");
    atomic_store(&fixture.trouble->worker_full, true);
    check_read(file, 0, 3 * MIB, 3);
    assert_true(fake_cluster_counts(fixture.cluster).reads > 0);
    close_reader(file);
    file = open_file(&fixture, "/f");
    check_read(file, 5, 1000, 3);
    close_reader(file);
    fixture_stop(&fixture);
}

/* The file is held in the local cache if possible, otherwise as a copy. */
static void a_held_file_survives_change_and_eviction(void **state)
{
    const struct fake_options *const ways[] = {&local, &local, &remote};

    (void)state;
    for (size_t i = 0; i < 3; i++) {
        struct fixture fixture = fixture_start(ways[i]);
        struct alx_file *file;
        struct alx_error err;
        size_t reads;

        fake_cluster_add_file(fixture.cluster, "/f", 9 * MIB + 5, 3);
        file = open_file(&fixture, "/f");
        atomic_store(&fixture.trouble->worker_full, i == 1);
        assert_ok(alx_file_hold(file, &err), err);
        assert_int_equal(alx_file_fd(file) >= 0, i == 0);
        reads = fake_cluster_counts(fixture.cluster).reads;
        assert_int_equal(reads > 0, i > 0);
        assert_ok(alx_file_hold(file, &err), err); /* already held */
        fake_cluster_change_ufs(fixture.cluster, "/f", MIB, 4);
        fake_cluster_evict(fixture.cluster, "/f");
        check_read(file, 0, 9 * MIB + 5, 3);
        assert_int_equal(fake_cluster_counts(fixture.cluster).reads, reads);
        close_reader(file);
        fixture_stop(&fixture);
    }
}

static void a_file_that_is_too_long_for_this_host_is_not_held(void **state)
{
    static const char *const extra[] = {"alluxd.user.file.private.size=1MB", NULL};
    struct fake_options options = remote;
    struct fixture fixture;
    struct alx_file *file;
    struct alx_error err;

    (void)state;
    options.extra = extra;
    fixture = fixture_start(&options);
    fake_cluster_add_file(fixture.cluster, "/f", MIB + 1, 3);
    file = open_file(&fixture, "/f");
    assert_int_equal(alx_file_hold(file, &err), ALX_RESOURCE_EXHAUSTED);
    check_read(file, 0, MIB + 1, 3);
    close_reader(file);
    fixture_stop(&fixture);
}

static void a_read_that_fails_halfway_is_retried(void **state)
{
    static const char *const extra[] = {"alluxio.user.block.read.retry.sleep.base=1ms", NULL};
    struct fake_options options = remote;
    struct fixture fixture;
    struct alx_file *file;

    (void)state;
    options.extra = extra;
    fixture = fixture_start(&options);
    fake_cluster_add_file(fixture.cluster, "/f", 3 * MIB, 3);
    file = open_file(&fixture, "/f");
    atomic_store(&fixture.trouble->reads_fail, 3);
    check_read(file, 0, 3 * MIB, 3);
    close_reader(file);
    fixture_stop(&fixture);
}

/* Chunk sizes range from the smallest that a worker may send to larger than any read. Reads end
 * inside messages, and are both above and below 256 KiB, from where the loop fills the buffer. */
static void chunks_of_every_size_are_reassembled(void **state)
{
    static const unsigned chunks[] = {1000, 65536, 1048575, MIB, 4 * MIB};
    static const size_t reads[] = {4096, 65537, 300000, MIB + 1};
    struct fake_options options = {.block_bytes = 4 * MIB, .no_handle = true};
    struct fixture fixture = fixture_start(&options);
    const uint64_t size = 9 * MIB + 777;

    (void)state;
    fake_cluster_add_file(fixture.cluster, "/f", size, 3);
    for (unsigned c = 0; c < sizeof(chunks) / sizeof(chunks[0]); c++) {
        struct alx_file *file = open_file(&fixture, "/f");
        unsigned step = 0;

        atomic_store(&fixture.trouble->chunk_bytes, chunks[c]);
        for (uint64_t at = 0; at < size; step++) { /* cycle through the sizes on one stream */
            size_t want = reads[step % (sizeof(reads) / sizeof(reads[0]))];
            size_t length = size - at < want ? (size_t)(size - at) : want;

            check_read(file, at, length, 3);
            at += length;
        }
        check_read(file, 5, size - 5, 3);
        close_reader(file);
    }
    fixture_stop(&fixture);
}

/* Check that a protocol error names the worker and the file, and that the next read works. */
static void check_protocol_error(_Atomic unsigned *trouble, struct fixture *fixture, size_t length,
                                 const char *what)
{
    struct alx_file *file;
    uint8_t *data = malloc(length);
    size_t got;
    struct alx_error err;

    atomic_store(trouble, 1000);
    file = open_file(fixture, "/f");
    assert_int_equal(alx_file_pread(file, data, length, 0, &got, &err), ALX_INTERNAL);
    if (strstr(err.message, what) == NULL || strstr(err.message, "/f: worker ") == NULL) {
        fail_msg("%s: unexpected message: %s", what, err.message);
    }
    atomic_store(trouble, 0);
    check_read(file, 0, length, 3);
    close_reader(file);
    free(data);
}

static void protocol_errors_are_reported(void **state)
{
    static const char *const extra[] = {"alluxio.user.block.read.retry.sleep.base=1ms",
                                        "alluxio.user.block.read.retry.sleep.max=1ms", NULL};
    struct fake_options options = remote;
    struct fixture fixture;

    (void)state;
    options.extra = extra;
    fixture = fixture_start(&options);
    fake_cluster_add_file(fixture.cluster, "/f", MIB, 3);
    check_protocol_error(&fixture.trouble->reads_malformed, &fixture, MIB, "malformed");
    check_protocol_error(&fixture.trouble->reads_too_long, &fixture, MIB,
                         "sent more than was asked for");
    fixture_stop(&fixture);
}

static void an_open_that_times_out_on_the_worker_is_retried(void **state)
{
    struct fixture fixture = fixture_start(&local);
    struct alx_file *file;

    (void)state;
    fake_cluster_add_file(fixture.cluster, "/f", MIB, 3);
    atomic_store(&fixture.trouble->open_expires, 1);
    file = open_file(&fixture, "/f");
    check_read(file, 0, MIB, 3);
    close_reader(file);
    fixture_stop(&fixture);
}

static void a_changed_ufs_file_is_seen_at_open(void **state)
{
    struct fixture fixture = fixture_start(&local);
    struct alx_file *file;

    (void)state;
    fake_cluster_add_file(fixture.cluster, "/f", 3 * MIB, 3);
    fake_cluster_change_ufs(fixture.cluster, "/f", 2 * MIB + 1, 4);
    file = open_file(&fixture, "/f");
    assert_int_equal(alx_file_length(file), 2 * MIB + 1);
    assert_int_equal(alx_file_status(file)->length_bytes, 2 * MIB + 1);
    check_read(file, 0, 2 * MIB + 1, 4);
    close_reader(file);
    fixture_stop(&fixture);
}

static void a_truncated_ufs_file_gives_a_clear_error(void **state)
{
    struct fixture fixture = fixture_start(&remote);
    uint8_t *data = malloc(3 * MIB);
    struct alx_file *file;
    size_t got;
    struct alx_error err;

    (void)state;
    fake_cluster_add_file(fixture.cluster, "/f", 3 * MIB, 3);
    file = open_file(&fixture, "/f");
    fake_cluster_change_ufs(fixture.cluster, "/f", MIB + 100, 3);
    assert_int_equal(alx_file_pread(file, data, 3 * MIB, 0, &got, &err), ALX_OUT_OF_RANGE);
    assert_non_null(strstr(err.message, "expected to be"));
    close_reader(file);
    file = open_file(&fixture, "/f"); /* the failed read triggered a metadata sync */
    assert_int_equal(alx_file_length(file), MIB + 100);
    close_reader(file);
    free(data);
    fixture_stop(&fixture);
}

static void directories_and_unfinished_files_cannot_be_read(void **state)
{
    struct fixture fixture = fixture_start(&local);
    struct alx_create_options create = {.write_type = ALX_WRITE_MUST_CACHE};
    struct alx_file *file = NULL, *writer = NULL;
    struct alx_error err;

    (void)state;
    assert_int_equal(alx_file_open(fixture.fs, "/", NULL, ALX_READ_DEFAULT, &file, &err),
                     ALX_FAILED_PRECONDITION);
    assert_int_equal(alx_error_errno(&err), EISDIR);
    assert_ok(alx_file_create(fixture.fs, "/w", &create, &writer, &err), err);
    assert_int_equal(alx_file_open(fixture.fs, "/w", NULL, ALX_READ_DEFAULT, &file, &err),
                     ALX_UNAVAILABLE);
    alx_file_cancel(writer);
    fixture_stop(&fixture);
}

/* --- Interrupted cache handle requests --- */

static _Atomic bool interrupted;

static bool is_interrupted(void)
{
    return atomic_load(&interrupted);
}

static void *interrupt_soon(void *arg)
{
    struct timespec pause = {.tv_nsec = 30000000};

    (void)nanosleep(&pause, NULL);
    atomic_store(&interrupted, true);
    return arg;
}

static void an_interrupted_fetch_leaves_the_connection_usable(void **state)
{
    struct fixture fixture = fixture_start(&local);
    uint8_t data[100];
    struct alx_file *file;
    pthread_t thread;
    size_t got;
    struct alx_error err;

    (void)state;
    fake_cluster_add_file(fixture.cluster, "/f", 30 * MIB, 3);
    fake_cluster_add_file(fixture.cluster, "/g", 30 * MIB, 4);
    file = open_file(&fixture, "/f");
    alx_fs_set_interrupt(fixture.fs, is_interrupted);
    atomic_store(&interrupted, false);
    atomic_store(&fixture.trouble->handles_stall, true);
    assert_int_equal(pthread_create(&thread, NULL, interrupt_soon, NULL), 0);
    assert_int_equal(alx_file_pread(file, data, sizeof(data), 0, &got, &err), ALX_CANCELLED);
    (void)pthread_join(thread, NULL);
    atomic_store(&interrupted, false);
    /* Other requests do not wait behind the outstanding reply. */
    struct alx_file *other = open_file(&fixture, "/g");

    atomic_store(&fixture.trouble->handles_stall, false);
    check_read(file, 0, 100, 3);
    check_read(other, 12345, 100, 4);
    close_reader(other);
    close_reader(file);
    alx_fs_set_interrupt(fixture.fs, NULL);
    fixture_stop(&fixture);
}

static void a_hung_local_worker_is_bypassed(void **state)
{
    struct fixture fixture = fixture_start(&local);
    struct alx_create_options options = {.write_type = ALX_WRITE_MUST_CACHE};
    struct alx_file *before, *after, *writer, *many[300];
    struct timespec pause = {.tv_nsec = 10000000};
    uint64_t began_ms;
    unsigned opens;
    struct alx_error err;

    (void)state;
    fake_cluster_add_file(fixture.cluster, "/f", 3 * MIB, 3);
    fake_cluster_add_file(fixture.cluster, "/g", 3 * MIB, 4);
    before = open_file(&fixture, "/f");
    check_read(before, 0, 100, 3);
    for (size_t i = 0; i < sizeof(many) / sizeof(many[0]); i++) {
        many[i] = open_file(&fixture, "/f");
    }
    atomic_store(&fixture.trouble->handles_silent, true);
    began_ms = clock_mono_ms(clock_real());
    after = open_file(&fixture, "/g");
    assert_in_range(clock_mono_ms(clock_real()) - began_ms, 5000, 25000);
    /* Only the first request waits for the timeout. */
    began_ms = clock_mono_ms(clock_real());
    check_read(after, 0, 3 * MIB, 4);
    check_read(before, 2 * MIB, 100, 3);
    close_reader(before);
    close_reader(after);
    for (size_t i = 0; i < sizeof(many) / sizeof(many[0]); i++) {
        close_reader(many[i]);
    }
    assert_ok(alx_file_create(fixture.fs, "/h", &options, &writer, &err), err);
    assert_ok(alx_file_write(writer, "content", 7, &err), err);
    assert_ok(alx_file_close(writer, &err), err);
    /* a second timeout takes 7,000 ms */
    assert_in_range(clock_mono_ms(clock_real()) - began_ms, 0, 6500);
    /* The worker resumes. The idle client closes its cache handles, then uses the worker again. */
    atomic_store(&fixture.trouble->handles_silent, false);
    assert_all_given_back(&fixture);
    opens = fake_cluster_counts(fixture.cluster).cache_handle_opens;
    for (unsigned i = 0;
         i < 6000 && fake_cluster_counts(fixture.cluster).cache_handle_opens <= opens + 1; i++) {
        close_reader(open_file(&fixture, "/g"));
        (void)nanosleep(&pause, NULL);
    }
    assert_true(fake_cluster_counts(fixture.cluster).cache_handle_opens > opens + 1);
    assert_all_given_back(&fixture);
    fixture_stop(&fixture);
}

/* Otherwise the mount would fall back to alx_file_pread() and wait as long again. */
static void a_range_request_that_times_out_is_an_error(void **state)
{
    static const char *const extra[] = {"alluxio.user.block.read.retry.max.duration=500ms", NULL};
    struct fake_options options = local;
    struct fixture fixture;
    struct alx_file *file;
    struct alx_error err;
    int fd;

    (void)state;
    options.extra = extra;
    fixture = fixture_start(&options);
    fake_cluster_add_file(fixture.cluster, "/f", 30 * MIB, 3);
    file = open_file(&fixture, "/f");
    check_read(file, 0, 1000, 3);
    atomic_store(&fixture.trouble->handles_silent, true);
    assert_int_equal(alx_file_range_fd(file, 1000, 20 * MIB, &fd, &err), ALX_DEADLINE_EXCEEDED);
    atomic_store(&fixture.trouble->handles_silent, false);
    close_reader(file);
    fixture_stop(&fixture);
}

/* A read from a stalled stream ends at its deadline. */
static void a_stalled_stream_ends_at_the_deadline(void **state)
{
    static const char *const extra[] = {"alluxio.user.block.read.retry.max.duration=200ms", NULL};
    struct fake_options options = remote;
    uint8_t *data = calloc(1, MIB);
    struct fixture fixture;
    struct alx_file *file;
    size_t got;
    struct alx_error err;

    (void)state;
    options.extra = extra;
    fixture = fixture_start(&options);
    fake_cluster_add_file(fixture.cluster, "/f", 2 * MIB, 3); /* too large to be prefetched */
    file = open_file(&fixture, "/f");
    atomic_store(&fixture.trouble->reads_stall, 1000);
    assert_int_equal(alx_file_pread(file, data, MIB, 0, &got, &err), ALX_DEADLINE_EXCEEDED);
    free(data); /* the sanitizers would catch a late write */
    close_reader(file);
    fixture_stop(&fixture);
}

/* An interrupt ends a read from a stalled stream, both a large read that the loop fills and a small
 * one that copies received data. */
static void a_stalled_stream_can_be_interrupted(void **state)
{
    struct fixture fixture = fixture_start(&remote);
    struct alx_file *file;
    struct alx_error err;

    (void)state;
    fake_cluster_add_file(fixture.cluster, "/f", 2 * MIB, 3); /* too large to be prefetched */
    file = open_file(&fixture, "/f");
    alx_fs_set_interrupt(fixture.fs, is_interrupted);
    for (unsigned i = 0; i < 2; i++) {
        size_t got, bytes = i == 0 ? MIB : 200000;
        uint8_t *data = calloc(1, bytes);
        pthread_t thread;

        atomic_store(&fixture.trouble->reads_stall, 1000);
        assert_int_equal(pthread_create(&thread, NULL, interrupt_soon, NULL), 0);
        assert_int_equal(alx_file_pread(file, data, bytes, 0, &got, &err), ALX_CANCELLED);
        assert_int_equal(alx_error_errno(&err), EINTR);
        (void)pthread_join(thread, NULL);
        free(data);
        atomic_store(&interrupted, false);
        atomic_store(&fixture.trouble->reads_stall, 0);
        check_read(file, 0, MIB, 3);
    }
    alx_fs_set_interrupt(fixture.fs, NULL);
    close_reader(file);
    fixture_stop(&fixture);
}

/* --- Several workers --- */

static void cache_all(struct fixture *fixture, const char *path)
{
    struct alx_error err;

    assert_ok(alx_fs_load(fixture->fs, path, &err), err);
}

/* Check that reads are hedged. An unresponsive worker gets seven seconds only if no other worker
 * has the data. */
static void check_hedged_reads(bool cached, _Atomic unsigned *trouble, struct fixture *fixture)
{
    struct alx_file *file;

    if (cached) {
        cache_all(fixture, "/f");
    }
    for (unsigned i = 0; i < 3; i++) {
        unsigned reads = fake_cluster_counts(fixture->cluster).reads;

        atomic_store(trouble, 1);
        file = open_file(fixture, "/f");
        check_read(file, i * 1000, MIB, 3);
        check_read(file, i * 1000 + MIB, 2 * MIB, 3); /* same stream, which may end halfway */
        /* One worker did not reply, and the other one did. */
        assert_int_equal(atomic_load(trouble), 0);
        assert_true(fake_cluster_counts(fixture->cluster).reads >= reads + 2);
        close_reader(file);
    }
}

static void a_read_from_an_unresponsive_worker_is_hedged(void **state)
{
    static const char *const extra[] = {"alluxio.user.network.streaming.keepalive.time=1h",
                                        "alluxio.user.block.read.retry.max.duration=1h", NULL};
    struct fake_options options = {
        .block_bytes = 4 * MIB, .no_handle = true, .second_worker = true, .extra = extra};
    struct fixture fixture = fixture_start(&options);

    (void)state;
    fake_cluster_add_file(fixture.cluster, "/f", 4 * MIB, 3);
    check_hedged_reads(false, &fixture.trouble->reads_silent, &fixture);
    check_hedged_reads(false, &fixture.trouble->reads_stall, &fixture);
    check_hedged_reads(true, &fixture.trouble->reads_silent, &fixture);
    check_hedged_reads(true, &fixture.trouble->reads_stall, &fixture);
    fixture_stop(&fixture);
}

static uint64_t read_past_a_silent_local_worker(void)
{
    struct fake_options options = {.block_bytes = MIB, .second_worker = true};
    struct fixture fixture = fixture_start(&options);
    struct alx_file *file;
    uint64_t began_ms, took_ms;

    fake_cluster_add_file(fixture.cluster, "/f", 3 * MIB, 3);
    cache_all(&fixture, "/f");
    atomic_store(&fixture.trouble->handles_silent, true);
    began_ms = clock_mono_ms(clock_real());
    file = open_file(&fixture, "/f");
    check_read(file, 0, 3 * MIB, 3);
    took_ms = clock_mono_ms(clock_real()) - began_ms;
    atomic_store(&fixture.trouble->handles_silent, false);
    close_reader(file);
    fixture_stop(&fixture);
    return took_ms;
}

/* Without failover every attempt would take 7 s. A slow machine may take that long once, but not
 * five times. */
static void a_hung_local_worker_fails_over_quickly_to_a_replica(void **state)
{
    uint64_t least_ms = UINT64_MAX;

    (void)state;
    for (unsigned i = 0; i < 5 && least_ms > 6500; i++) {
        uint64_t took_ms = read_past_a_silent_local_worker();

        least_ms = took_ms < least_ms ? took_ms : least_ms;
    }
    assert_in_range(least_ms, 0, 6500);
}

/* --- Writing --- */

static struct fixture restarted;
static struct alx_file *opened;

static void open_without_worker(void)
{
    struct alx_error err;

    assert_ok(alx_file_open(restarted.fs, "/f", NULL, ALX_READ_DEFAULT, &opened, &err), err);
    assert_true(alx_file_fresh(opened));
}

/* Otherwise a reader that keeps the file open would read it over the network forever. */
static void a_file_opened_without_the_worker_goes_stale_when_it_returns(void **state)
{
    (void)state;
    restarted = fixture_start(&local);
    fake_cluster_add_file(restarted.cluster, "/f", 1000, 1);
    fake_cluster_restart_worker(restarted.cluster, open_without_worker);
    expect_stale(opened); /* the client probes for the worker every second */
    alx_file_cancel(opened);
    fixture_stop(&restarted);
}

/* --- Threads --- */

struct reader_thread {
    struct alx_file *file;
    uint64_t size;
    unsigned index;
};

static void *read_interleaved(void *arg)
{
    struct reader_thread *reader = arg;

    for (uint64_t at = reader->index * 65536ull; at < reader->size; at += 4 * 65536ull) {
        size_t length = reader->size - at < 65536 ? (size_t)(reader->size - at) : 65536;

        check_read(reader->file, at, length, 3);
    }
    return NULL;
}

static void threads_may_interleave_reads_of_one_file(void **state)
{
    (void)state;
    for (unsigned where = 0; where < 2; where++) {
        struct fixture fixture = fixture_start(where == 0 ? &local : &remote);
        struct reader_thread readers[4];
        pthread_t threads[4];
        struct alx_file *file;

        fake_cluster_add_file(fixture.cluster, "/f", 6 * MIB + 5, 3);
        file = open_file(&fixture, "/f");
        for (unsigned i = 0; i < 4; i++) {
            readers[i] = (struct reader_thread){file, 6 * MIB + 5, i};
            assert_int_equal(pthread_create(&threads[i], NULL, read_interleaved, &readers[i]), 0);
        }
        for (unsigned i = 0; i < 4; i++) {
            (void)pthread_join(threads[i], NULL);
        }
        close_reader(file);
        fixture_stop(&fixture);
    }
}

static void loading_brings_the_file_into_the_cache(void **state)
{
    struct fixture fixture = fixture_start(&local);
    struct alx_file *file;
    struct alx_error err;

    (void)state;
    fake_cluster_add_file(fixture.cluster, "/f", 3 * MIB, 3);
    assert_ok(alx_fs_load(fixture.fs, "/f", &err), err);
    file = open_file(&fixture, "/f");
    assert_true(alx_file_fd(file) >= 0);
    close_reader(file);
    fixture_stop(&fixture);
}

static void a_slow_ufs_is_named_in_the_error(void **state)
{
    static const char *const extra[] = {"alluxio.user.block.read.retry.max.duration=500ms", NULL};

    (void)state;
    for (int is_remote = 0; is_remote < 2; is_remote++) {
        struct fake_options options = is_remote ? remote : local;
        struct fixture fixture;
        struct alx_file *file;
        struct alx_error err;
        uint8_t data[100];
        size_t got;

        options.extra = extra;
        fixture = fixture_start(&options);
        fake_cluster_add_file(fixture.cluster, "/f", 30 * MIB, 3);
        file = open_file(&fixture, "/f");
        atomic_store(&fixture.trouble->handles_stall, true);
        atomic_store(&fixture.trouble->reads_silent, 1000);
        assert_int_equal(alx_file_pread(file, data, sizeof(data), 20 * MIB, &got, &err),
                         ALX_DEADLINE_EXCEEDED);
        assert_non_null(strstr(err.message, "the UFS is too slow"));
        atomic_store(&fixture.trouble->handles_stall, false);
        close_reader(file);
        fixture_stop(&fixture);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(reading_gives_the_bytes_of_the_file),
        cmocka_unit_test(a_complete_file_is_read_without_the_worker),
        cmocka_unit_test(rereads_are_reported_to_the_worker),
        cmocka_unit_test(a_partial_file_survives_its_worker),
        cmocka_unit_test(a_full_cache_falls_back_to_streaming),
        cmocka_unit_test(a_held_file_survives_change_and_eviction),
        cmocka_unit_test(a_file_that_is_too_long_for_this_host_is_not_held),
        cmocka_unit_test(a_read_that_fails_halfway_is_retried),
        cmocka_unit_test(chunks_of_every_size_are_reassembled),
        cmocka_unit_test(protocol_errors_are_reported),
        cmocka_unit_test(an_open_that_times_out_on_the_worker_is_retried),
        cmocka_unit_test(a_changed_ufs_file_is_seen_at_open),
        cmocka_unit_test(a_truncated_ufs_file_gives_a_clear_error),
        cmocka_unit_test(directories_and_unfinished_files_cannot_be_read),
        cmocka_unit_test(an_interrupted_fetch_leaves_the_connection_usable),
        cmocka_unit_test(a_hung_local_worker_is_bypassed),
        cmocka_unit_test(a_range_request_that_times_out_is_an_error),
        cmocka_unit_test(a_stalled_stream_ends_at_the_deadline),
        cmocka_unit_test(a_stalled_stream_can_be_interrupted),
        cmocka_unit_test(a_read_from_an_unresponsive_worker_is_hedged),
        cmocka_unit_test(a_hung_local_worker_fails_over_quickly_to_a_replica),
        cmocka_unit_test(a_file_opened_without_the_worker_goes_stale_when_it_returns),
        cmocka_unit_test(threads_may_interleave_reads_of_one_file),
        cmocka_unit_test(loading_brings_the_file_into_the_cache),
        cmocka_unit_test(a_slow_ufs_is_named_in_the_error),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
