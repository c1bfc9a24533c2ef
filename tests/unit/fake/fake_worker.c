/* The fake worker: block streams, and a cache handle server with one thread per connection. */
#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

#include "alluxio/block_worker.pb-c.h"
#include "common/base/assert.h"
#include "common/base/io.h"
#include "common/base/path.h"
#include "common/net/cache_handle.h"
#include "fake_internal.h"

#define CHUNK_BYTES (256u << 10)

static int own_id(struct fake_cluster *cluster)
{
    return atomic_load(&cluster->trouble.worker_started) ? 0 : FAKE_WORKER_ID;
}

static void start_stream(void *service, struct rpc_call *call)
{
    (void)service;
    rpc_call_set_state(call, NULL);
}

/* --- ReadBlock --- */

static void fail_call(struct rpc_call *call, enum alx_code code, const char *text)
{
    struct alx_error err;

    (void)alx_fail(&err, code, "%s", text);
    rpc_call_fail(call, &err);
}

/* Send chunks like a 2.9.3 worker, which sets only the data field. The last chunk gets @more extra
 * bytes. */
static void send_chunks(struct fake_cluster *cluster, struct rpc_call *call, int fd,
                        uint64_t offset, uint64_t length, size_t more)
{
    size_t chunk_bytes = atomic_load(&cluster->trouble.chunk_bytes);
    uint8_t *data;

    chunk_bytes = chunk_bytes == 0 ? CHUNK_BYTES : chunk_bytes;
    data = calloc(1, chunk_bytes + more);
    while (length > 0) {
        Alluxio__Grpc__Block__ReadResponse response = ALLUXIO__GRPC__BLOCK__READ_RESPONSE__INIT;
        Alluxio__Grpc__Block__Chunk chunk = ALLUXIO__GRPC__BLOCK__CHUNK__INIT;
        size_t want = length < chunk_bytes ? (size_t)length : chunk_bytes;
        ssize_t got = pread(fd, data, want, (off_t)offset);

        if (got <= 0) {
            break;
        }
        offset += (uint64_t)got;
        length -= (uint64_t)got;
        chunk.has_data = true;
        chunk.data.data = data;
        chunk.data.len = (size_t)got + (length == 0 ? more : 0);
        response.chunk = &chunk;
        rpc_call_send(call, &response.base);
    }
    free(data);
}

static void read_message(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    struct fake_cluster *cluster = service;
    struct alx_error err;
    Alluxio__Grpc__Block__ReadRequest *request =
        (Alluxio__Grpc__Block__ReadRequest *)rpc_call_unpack(
            call, &alluxio__grpc__block__read_request__descriptor, bytes, &err);
    char path[PATH_BUFFER_BYTES];
    struct fake_node *node;
    uint64_t start, length;
    bool from_ufs;
    int fd;

    if (request->has_offset_received) {
        return;
    }
    (void)pthread_mutex_lock(&cluster->lock);
    cluster->counts.reads++;
    cluster->counts.reads_uncached +=
        request->open_ufs_block_options != NULL && request->open_ufs_block_options->no_cache;
    node = fake_find_id(cluster, (int64_t)id_file_of_block((uint64_t)request->block_id));
    if (node == NULL || (!node->cached && (request->open_ufs_block_options == NULL ||
                                           request->open_ufs_block_options->ufs_path == NULL))) {
        (void)pthread_mutex_unlock(&cluster->lock);
        fail_call(call, ALX_NOT_FOUND, "BlockMeta not found");
        return;
    }
    from_ufs = !node->cached;
    if (from_ufs) {
        fake_ufs_path(cluster, node->path, path, sizeof(path));
    } else {
        fake_cache_path(cluster, node->id, path, sizeof(path));
    }
    start =
        id_sequence((uint64_t)request->block_id) * node->block_bytes + (uint64_t)request->offset;
    length = (uint64_t)request->length;
    (void)pthread_mutex_unlock(&cluster->lock);
    fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        fail_call(call, ALX_NOT_FOUND, "no such UFS file");
        return;
    }
    if (fake_consume_fault(&cluster->trouble.reads_silent)) {
        (void)close(fd); /* the call hangs until cancelled */
        return;
    }
    if (fake_consume_fault(&cluster->trouble.reads_fail)) {
        send_chunks(cluster, call, fd, start, length / 2, 0);
        fail_call(call, ALX_UNAVAILABLE, "the fake worker gave up");
    } else if (fake_consume_fault(&cluster->trouble.reads_stall)) {
        send_chunks(cluster, call, fd, start, length / 2, 0); /* then hang until cancelled */
    } else if (fake_consume_fault(&cluster->trouble.reads_malformed)) {
        static const uint8_t bad[] = {0x0a, 0x03, 0x0a, 0x7f, 'x'}; /* data longer than its chunk */

        send_chunks(cluster, call, fd, start, length / 2, 0);
        rpc_call_send_bytes(call, (struct rpc_bytes){bad, sizeof(bad)});
        rpc_call_finish(call);
    } else {
        send_chunks(cluster, call, fd, start, length,
                    fake_consume_fault(&cluster->trouble.reads_too_long) ? 1 : 0);
        rpc_call_finish(call);
    }
    (void)close(fd);
}

/* --- WriteBlock --- */

struct write_state {
    struct fake_cluster *cluster;
    int fd;
    bool to_ufs, whole;
    int64_t file_id;
    uint64_t at, length;
};

static void end_write(struct rpc_call *call)
{
    struct write_state *state = rpc_call_state(call);

    if (state != NULL) {
        (void)close(state->fd);
        free(state);
        rpc_call_set_state(call, NULL);
    }
}

/* Start a whole-file write by copying the retained part of the old version. Return false if that
 * version is not cached. */
static bool begin_whole(struct fake_cluster *cluster, int fd, const Alluxd__Write__WholeFile *file)
{
    char path[PATH_BUFFER_BYTES];
    const struct fake_node *old;
    bool cached = true;

    ALX_ASSERT(ftruncate(fd, 0) == 0);
    if (file->old_id != 0) {
        (void)pthread_mutex_lock(&cluster->lock);
        old = fake_find_id(cluster, file->old_id);
        cached = old != NULL && old->cached && old->length == (uint64_t)file->old_length;
        fake_cache_path(cluster, file->old_id, path, sizeof(path));
        (void)pthread_mutex_unlock(&cluster->lock);
        int from = cached ? open(path, O_RDONLY | O_CLOEXEC) : -1;
        ALX_ASSERT(!cached || io_copy(from, 0, fd, 0, (size_t)file->old_kept) == file->old_kept);
        (void)close(from);
    }
    ALX_ASSERT(ftruncate(fd, (off_t)file->length) == 0);
    return cached;
}

static void write_message(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    struct fake_cluster *cluster = service;
    struct write_state *state = rpc_call_state(call);
    struct alx_error err;
    Alluxio__Grpc__Block__WriteRequest *request =
        (Alluxio__Grpc__Block__WriteRequest *)rpc_call_unpack(
            call, &alluxio__grpc__block__write_request__descriptor, bytes, &err);
    char path[PATH_BUFFER_BYTES];
    uint64_t full_at;

    if (state != NULL && state->fd < 0) {
        return; /* already rejected, but the peer has not noticed yet */
    }
    if (request->value_case == ALLUXIO__GRPC__BLOCK__WRITE_REQUEST__VALUE_CHUNK) {
        ALX_ASSERT(state != NULL);
        ALX_ASSERT(pwrite(state->fd, request->chunk->data.data, request->chunk->data.len,
                          (off_t)(state->at + state->length)) == (ssize_t)request->chunk->data.len);
        state->length += request->chunk->data.len;
        atomic_fetch_add(&cluster->trouble.bytes_written, request->chunk->data.len);
        full_at = atomic_load(&cluster->trouble.refused_at_bytes);
        if (!state->to_ufs && full_at != 0 && state->length >= full_at) {
            atomic_store(&cluster->trouble.refused_at_bytes, 0);
            ALX_ASSERT(ftruncate(state->fd, (off_t)state->at) == 0);
            end_write(call);
            fail_call(call, ALX_RESOURCE_EXHAUSTED, "the fake worker is full by now");
        }
        return;
    }
    if (state != NULL && request->command->flush) {
        Alluxio__Grpc__Block__WriteResponse reply = ALLUXIO__GRPC__BLOCK__WRITE_RESPONSE__INIT;

        reply.has_worker_id = true;
        reply.worker_id = own_id(cluster);
        rpc_call_send(call, &reply.base);
        return;
    }
    if (state != NULL) { /* skip ahead to the given offset */
        state->length = (uint64_t)request->command->offset - state->at;
        return;
    }
    state = calloc(1, sizeof(*state));
    state->cluster = cluster;
    rpc_call_set_state(call, state);
    if (request->command->type == ALLUXIO__GRPC__BLOCK__REQUEST_TYPE__UFS_FILE) {
        state->to_ufs = true;
        state->file_id = request->command->id;
        (void)snprintf(path, sizeof(path), "%s",
                       request->command->create_ufs_file_options->ufs_path);
    } else {
        struct fake_node *node;

        (void)pthread_mutex_lock(&cluster->lock);
        state->whole = request->command->file != NULL;
        state->file_id = (int64_t)id_file_of_block((uint64_t)request->command->id);
        node = fake_find_id(cluster, state->file_id);
        state->at = state->whole ? 0
                                 : id_sequence((uint64_t)request->command->id) *
                                       (node == NULL ? 0 : node->block_bytes);
        fake_cache_path(cluster, state->file_id, path, sizeof(path));
        (void)pthread_mutex_unlock(&cluster->lock);
    }
    if (state->to_ufs && fake_consume_fault(&cluster->trouble.ufs_writes_fail)) {
        free(state);
        rpc_call_set_state(call, NULL);
        fail_call(call, ALX_INTERNAL, "the fake UFS is broken");
        return;
    }
    state->fd = !state->to_ufs && (atomic_load(&cluster->trouble.worker_full) ||
                                   fake_consume_fault(&cluster->trouble.blocks_refused))
                    ? -1
                    : open(path, O_CREAT | O_WRONLY | O_CLOEXEC, 0644);
    if (state->fd < 0) {
        free(state);
        rpc_call_set_state(call, NULL);
        fail_call(call, ALX_RESOURCE_EXHAUSTED, "the fake worker is full");
    } else if (state->whole && !begin_whole(cluster, state->fd, request->command->file)) {
        end_write(call);
        fail_call(call, ALX_FAILED_PRECONDITION, "the old content is not cached");
    }
}

static void write_half_close(void *service, struct rpc_call *call)
{
    struct fake_cluster *cluster = service;
    struct write_state *state = rpc_call_state(call);

    if (state != NULL && state->to_ufs) {
        fake_complete(cluster, state->file_id, state->length);
    } else if (state != NULL && !state->whole) { /* whole files are committed separately */
        struct fake_node *node;

        (void)pthread_mutex_lock(&cluster->lock);
        node = fake_find_id(cluster, state->file_id);
        if (node != NULL) {
            node->cached = true;
            if (!node->has_ufs && state->at + state->length > node->length) {
                node->length = state->at + state->length;
            }
        }
        (void)pthread_mutex_unlock(&cluster->lock);
    }
    end_write(call);
    rpc_call_finish(call);
}

static void write_cancel(void *service, struct rpc_call *call)
{
    (void)service;
    end_write(call);
    fail_call(call, ALX_CANCELLED, "cancelled");
}

static void read_cancel(void *service, struct rpc_call *call)
{
    (void)service;
    fail_call(call, ALX_CANCELLED, "cancelled");
}

static void cache_block(void *service, struct rpc_call *call, struct rpc_bytes bytes)
{
    struct fake_cluster *cluster = service;
    struct alx_error err;
    Alluxio__Grpc__Block__CacheResponse reply = ALLUXIO__GRPC__BLOCK__CACHE_RESPONSE__INIT;
    Alluxio__Grpc__Block__CacheRequest *request =
        (Alluxio__Grpc__Block__CacheRequest *)rpc_call_unpack(
            call, &alluxio__grpc__block__cache_request__descriptor, bytes, &err);
    struct fake_node *node;

    (void)pthread_mutex_lock(&cluster->lock);
    node = fake_find_id(cluster, (int64_t)id_file_of_block((uint64_t)request->block_id));
    if (node != NULL) {
        (void)fake_fetch(cluster, node, 0, node->length);
    }
    (void)pthread_mutex_unlock(&cluster->lock);
    rpc_call_reply(call, &reply.base);
}

const struct rpc_method fake_worker_methods[] = {
    {.path = "/alluxio.grpc.block.BlockWorker/ReadBlock",
     .on_start = start_stream,
     .on_message = read_message,
     .on_cancel = read_cancel},
    {.path = "/alluxio.grpc.block.BlockWorker/WriteBlock",
     .on_start = start_stream,
     .on_message = write_message,
     .on_half_close = write_half_close,
     .on_cancel = write_cancel},
    {.path = "/alluxio.grpc.block.BlockWorker/Cache", .on_unary = cache_block},
    {.path = NULL},
};

/* --- Cache handles --- */

struct fake_handle {
    int64_t file_id;
    bool writing;
};

struct cache_handle_session {
    struct fake_cluster *cluster;
    int fd;
    struct fake_handle handles[FAKE_HANDLES_MAX]; /* file_id 0: free; the index + 1 is the id */
};

struct cache_reply {
    struct cache_handle_reply head;
    char text[CACHE_HANDLE_TEXT_MAX_BYTES + 1];
    int fds[CACHE_HANDLE_FDS_MAX];
    size_t fd_count;
};

static void set_error(struct cache_reply *cache_reply, enum alx_code code, const char *text)
{
    cache_reply->head.code = (uint32_t)code;
    (void)snprintf(cache_reply->text, sizeof(cache_reply->text), "%s", text);
}

static uint64_t add_handle(struct cache_handle_session *session, int64_t file_id, bool writing)
{
    for (uint64_t i = 0; i < FAKE_HANDLES_MAX; i++) {
        if (session->handles[i].file_id == 0) {
            session->handles[i] = (struct fake_handle){file_id, writing};
            session->cluster->counts.handles_open++;
            return i + 1;
        }
    }
    abort();
}

/* The caller holds the lock. */
static void serve_prefetch(struct fake_cluster *cluster, const struct cache_handle_request *request,
                           struct cache_reply *cache_reply)
{
    char files[CACHE_HANDLE_PACKET_MAX_BYTES] = "", *text = files;
    struct cache_handle_prefetch_file file;

    memcpy(files, request + 1, request->path_bytes);
    cluster->counts.prefetch_requests++;
    while (cache_handle_get_file(&text, &file)) {
        struct fake_node *node = fake_find_id(cluster, (int64_t)file.file_id);

        cluster->counts.prefetch_files++;
        if (atomic_load(&cluster->trouble.worker_full)) {
            set_error(cache_reply, ALX_RESOURCE_EXHAUSTED, "no free space");
        } else if (node != NULL && node->has_ufs && node->ufs_length == file.length_bytes) {
            (void)fake_fetch(cluster, node, 0, node->length);
        }
    }
}

/* The caller holds the lock. */
static void serve_open_many(struct cache_handle_session *session,
                            const struct cache_handle_request *request,
                            struct cache_reply *cache_reply)
{
    char files[CACHE_HANDLE_PACKET_MAX_BYTES] = "", *text = files, path[PATH_BUFFER_BYTES];
    struct cache_handle_prefetch_file file;

    memcpy(files, request + 1, request->path_bytes);
    session->cluster->counts.many_requests++;
    for (char *at = cache_reply->text; cache_handle_get_file(&text, &file);
         at += 2 * CACHE_HANDLE_ID_DIGITS) {
        struct fake_node *node = fake_find_id(session->cluster, (int64_t)file.file_id);
        bool cached = node != NULL && node->cached;

        cache_handle_put_id(at, cached ? add_handle(session, node->id, false) : 0);
        cache_handle_put_id(at + CACHE_HANDLE_ID_DIGITS, cached ? CACHE_HANDLE_COMPLETE : 0);
        if (cached) {
            session->cluster->counts.cache_handle_opens++;
            fake_cache_path(session->cluster, node->id, path, sizeof(path));
            cache_reply->fds[cache_reply->fd_count++] = open(path, O_RDONLY | O_CLOEXEC);
        }
    }
}

/* The caller holds the lock. */
static void serve_open(struct cache_handle_session *session,
                       const struct cache_handle_request *request, struct cache_reply *cache_reply)
{
    struct fake_cluster *cluster = session->cluster;
    struct fake_node *node = fake_find_id(cluster, (int64_t)request->file_id);
    char path[PATH_BUFFER_BYTES];

    cluster->counts.cache_handle_opens++;
    cluster->counts.cache_handle_misses += node != NULL && !node->cached;
    if (fake_consume_fault(&cluster->trouble.open_expires)) {
        set_error(cache_reply, ALX_DEADLINE_EXCEEDED, "the UFS has not answered");
        return;
    }
    if (fake_consume_fault(&cluster->trouble.open_aborts) ||
        (node != NULL && node->has_ufs && node->ufs_length != request->length_bytes)) {
        set_error(cache_reply, ALX_ABORTED, "the UFS file is another one");
        return;
    }
    if (node == NULL || (!node->cached && !node->has_ufs)) {
        set_error(cache_reply, ALX_NOT_FOUND, "not cached");
        return;
    }
    if (!node->cached && atomic_load(&cluster->trouble.worker_full)) {
        set_error(cache_reply, ALX_NOT_FOUND, "no space to cache it");
        return;
    }
    if (!node->cached && !fake_fetch(cluster, node, 0, 0)) {
        set_error(cache_reply, ALX_NOT_FOUND, "no such UFS file");
        return;
    }
    fake_cache_path(cluster, node->id, path, sizeof(path));
    cache_reply->fds[cache_reply->fd_count++] = open(path, O_RDONLY | O_CLOEXEC);
    ALX_ASSERT(cache_reply->fds[0] >= 0);
    if (node->cached) {
        cache_reply->head.flags = CACHE_HANDLE_COMPLETE;
    } else {
        cache_reply->fds[cache_reply->fd_count++] = dup(node->pages_fd);
        cache_reply->head.page_bytes = FAKE_PAGE_BYTES;
    }
    cache_reply->head.cache_handle_id = add_handle(session, node->id, false);
}

static void serve_create(struct cache_handle_session *session,
                         const struct cache_handle_request *request,
                         struct cache_reply *cache_reply)
{
    struct fake_cluster *cluster = session->cluster;
    char path[PATH_BUFFER_BYTES];

    if (atomic_load(&cluster->trouble.worker_full)) {
        set_error(cache_reply, ALX_RESOURCE_EXHAUSTED, "the fake worker is full");
        return;
    }
    fake_cache_path(cluster, (int64_t)request->file_id, path, sizeof(path));
    cache_reply->fds[0] = open(path, O_CREAT | O_TRUNC | O_RDWR | O_CLOEXEC, 0644);
    ALX_ASSERT(cache_reply->fds[0] >= 0);
    cache_reply->fd_count = 1;
    cache_reply->head.cache_handle_id = add_handle(session, (int64_t)request->file_id, true);
}

static void serve_commit(struct cache_handle_session *session,
                         const struct cache_handle_request *request,
                         struct cache_reply *cache_reply)
{
    struct fake_cluster *cluster = session->cluster;
    struct fake_handle *handle = &session->handles[request->cache_handle_id - 1];
    char path[PATH_BUFFER_BYTES];
    struct stat status;

    if (request->continued_id != 0) {
        set_error(cache_reply, ALX_FAILED_PRECONDITION, "the fake worker continues no file");
        return;
    }
    fake_cache_path(cluster, handle->file_id, path, sizeof(path));
    if (fake_consume_fault(&cluster->trouble.commits_fail)) {
        set_error(cache_reply, ALX_INTERNAL, "the fake worker does not want it");
        return;
    }
    if (stat(path, &status) != 0 || (uint64_t)status.st_size < request->length_bytes) {
        set_error(cache_reply, ALX_DATA_LOSS, "the file is shorter");
        return;
    }
    handle->writing = false;
    (void)snprintf(cache_reply->text, sizeof(cache_reply->text), "%d MEM MEM", own_id(cluster));
}

static void close_handle(struct cache_handle_session *session, uint64_t id)
{
    struct fake_handle *handle = id == 0 ? NULL : &session->handles[id - 1];
    char path[PATH_BUFFER_BYTES];

    if (handle != NULL && handle->file_id != 0) {
        if (handle->writing) {
            fake_cache_path(session->cluster, handle->file_id, path, sizeof(path));
            (void)unlink(path);
        }
        handle->file_id = 0;
        session->cluster->counts.handles_open--;
    }
}

static void serve_request(struct cache_handle_session *session,
                          const struct cache_handle_request *request,
                          struct cache_reply *cache_reply)
{
    struct fake_cluster *cluster = session->cluster;
    struct fake_node *node;

    if (request->op == CACHE_HANDLE_CLOSE && request->cache_handle_id == 0) {
        (void)fake_consume_fault(&cluster->trouble.commit_probes);
    }
    while (
        atomic_load(&cluster->trouble.handles_silent) ||
        (request->op == CACHE_HANDLE_COMMIT && atomic_load(&cluster->trouble.commit_probes) > 0) ||
        (request->op == CACHE_HANDLE_FETCH && atomic_load(&cluster->trouble.handles_stall))) {
        struct timespec pause = {.tv_nsec = 1000000};

        (void)nanosleep(&pause, NULL);
    }
    (void)pthread_mutex_lock(&cluster->lock);
    switch ((enum cache_handle_op)request->op) {
    case CACHE_HANDLE_OPEN:
        serve_open(session, request, cache_reply);
        break;
    case CACHE_HANDLE_FETCH:
        cluster->counts.cache_handle_fetches++;
        node = fake_find_id(cluster, session->handles[request->cache_handle_id - 1].file_id);
        if (atomic_load(&cluster->trouble.worker_full)) {
            set_error(cache_reply, ALX_RESOURCE_EXHAUSTED, "the fake worker is full");
        } else if (node == NULL ||
                   !fake_fetch(cluster, node, request->offset_bytes, request->length_bytes)) {
            set_error(cache_reply, ALX_NOT_FOUND, "no such UFS file");
        } else if (node->cached) {
            cache_reply->head.flags = CACHE_HANDLE_COMPLETE;
        }
        break;
    case CACHE_HANDLE_CREATE:
        serve_create(session, request, cache_reply);
        break;
    case CACHE_HANDLE_COMMIT:
        cluster->counts.synced += (request->flags & CACHE_HANDLE_SYNC) != 0;
        serve_commit(session, request, cache_reply);
        break;
    case CACHE_HANDLE_CLOSE:
        close_handle(session, request->cache_handle_id);
        for (size_t at = 0; at < request->path_bytes; at += CACHE_HANDLE_ID_DIGITS) {
            uint64_t id = 0;

            ALX_ASSERT(cache_handle_get_id((const char *)(request + 1) + at, &id));
            close_handle(session, id);
        }
        break;
    case CACHE_HANDLE_RESERVE:
        if (atomic_load(&cluster->trouble.worker_full)) {
            set_error(cache_reply, ALX_RESOURCE_EXHAUSTED, "the fake worker is full");
        }
        break;
    case CACHE_HANDLE_DEPARTURES:
        cache_reply->fds[0] = dup(departures_fd(cluster->departures));
        cache_reply->fd_count = 1;
        break;
    case CACHE_HANDLE_READ_AGAIN:
        cluster->counts.read_again += request->path_bytes / CACHE_HANDLE_ID_DIGITS;
        cache_reply->head.flags =
            atomic_load(&cluster->trouble.worker_broken) ? CACHE_HANDLE_BROKEN : 0;
        break;
    case CACHE_HANDLE_PREFETCH:
        serve_prefetch(cluster, request, cache_reply);
        break;
    case CACHE_HANDLE_OPEN_MANY:
        serve_open_many(session, request, cache_reply);
        break;
    case CACHE_HANDLE_KEEP: /* a no-op: clients do not crash here */
        break;
    }
    (void)pthread_mutex_unlock(&cluster->lock);
}

static void *serve_session(void *arg)
{
    struct cache_handle_session *session = arg;
    struct alx_error err;

    for (;;) {
        union {
            struct cache_handle_request head;
            char bytes[CACHE_HANDLE_PACKET_MAX_BYTES];
        } packet;
        struct cache_reply cache_reply = {.head = {.magic = CACHE_HANDLE_MAGIC}};
        int fds[CACHE_HANDLE_FDS_MAX];
        size_t bytes = 0, fd_count = 0;

        if (cache_handle_recv(session->fd, &packet, sizeof(packet), &bytes, fds, &fd_count, &err) !=
                ALX_OK ||
            bytes < sizeof(packet.head) ||
            memchr(packet.bytes + sizeof(packet.head), '\0', bytes - sizeof(packet.head)) != NULL) {
            break;
        }
        serve_request(session, &packet.head, &cache_reply);
        cache_reply.head.fd_count = (uint32_t)cache_reply.fd_count;
        cache_reply.head.message_bytes = (uint32_t)strlen(cache_reply.text);
        char reply[sizeof(cache_reply.head) + sizeof(cache_reply.text)];

        memcpy(reply, &cache_reply.head, sizeof(cache_reply.head));
        memcpy(reply + sizeof(cache_reply.head), cache_reply.text, strlen(cache_reply.text));
        if (cache_handle_send(session->fd, reply,
                              sizeof(cache_reply.head) + strlen(cache_reply.text), cache_reply.fds,
                              cache_reply.fd_count, &err) != ALX_OK) {
            break;
        }
        for (size_t i = 0; i < cache_reply.fd_count; i++) {
            (void)close(cache_reply.fds[i]);
        }
    }
    (void)pthread_mutex_lock(&session->cluster->lock);
    for (uint64_t i = 1; i <= FAKE_HANDLES_MAX; i++) {
        close_handle(session, i);
    }
    for (unsigned i = 0; i < session->cluster->cache_handle_conn_count; i++) {
        if (session->cluster->cache_handle_conns[i] == session->fd) {
            session->cluster->cache_handle_conns[i] =
                session->cluster->cache_handle_conns[--session->cluster->cache_handle_conn_count];
            break;
        }
    }
    (void)close(session->fd);
    (void)pthread_mutex_unlock(&session->cluster->lock);
    free(session);
    return NULL;
}

static void *accept_sessions(void *arg)
{
    struct fake_cluster *cluster = arg;

    for (;;) {
        int fd = accept4(cluster->cache_handle_fd, NULL, NULL, SOCK_CLOEXEC);
        struct cache_handle_session *session;
        pthread_t thread;

        if (fd < 0) {
            return NULL;
        }
        session = calloc(1, sizeof(*session));
        session->cluster = cluster;
        session->fd = fd;
        (void)pthread_mutex_lock(&cluster->lock);
        cluster->cache_handle_conns[cluster->cache_handle_conn_count++] = fd;
        (void)pthread_mutex_unlock(&cluster->lock);
        ALX_ASSERT(pthread_create(&thread, NULL, serve_session, session) == 0);
        (void)pthread_detach(thread);
    }
}

void fake_handle_start(struct fake_cluster *cluster)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};

    (void)snprintf(address.sun_path, sizeof(address.sun_path), "%s", cluster->cache_handle_path);
    (void)unlink(cluster->cache_handle_path);
    cluster->cache_handle_fd = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0);
    ALX_ASSERT(bind(cluster->cache_handle_fd, (struct sockaddr *)&address, sizeof(address)) == 0);
    ALX_ASSERT(listen(cluster->cache_handle_fd, 64) == 0);
    ALX_ASSERT(pthread_create(&cluster->cache_handle_thread, NULL, accept_sessions, cluster) == 0);
}

void fake_handle_stop(struct fake_cluster *cluster)
{
    (void)shutdown(cluster->cache_handle_fd, SHUT_RDWR);
    (void)pthread_join(cluster->cache_handle_thread, NULL);
    (void)close(cluster->cache_handle_fd);
    (void)unlink(cluster->cache_handle_path);
    for (;;) {
        struct timespec pause = {.tv_nsec = 1000000};
        unsigned left;

        (void)pthread_mutex_lock(&cluster->lock);
        left = cluster->cache_handle_conn_count;
        for (unsigned i = 0; i < left; i++) {
            (void)shutdown(cluster->cache_handle_conns[i], SHUT_RDWR);
        }
        (void)pthread_mutex_unlock(&cluster->lock);
        if (left == 0) {
            return;
        }
        (void)nanosleep(&pause, NULL);
    }
}
