/* The requests of the cache handle protocol: building each request and parsing its reply. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/workers/cache_handle_internal.h"
#include "common/base/assert.h"

#define PAGE_BYTES_MAX (1u << 30)

static struct exchange start_exchange(uint32_t op, const struct cache_handle_file *file)
{
    return (struct exchange){
        .request = {.op = op,
                    .file_id = file->file_id,
                    .block_size_bytes = file->block_size_bytes,
                    .length_bytes = file->length_bytes,
                    .mount_id = file->mount_id,
                    .content_hash = file->content_hash,
                    .flags = file->flags},
        .path = file->ufs_path,
        .path_bytes = file->ufs_path == NULL ? 0 : strlen(file->ufs_path),
    };
}

static enum alx_code map_presence(struct cache_handle *handle, const struct exchange *exchange,
                                  uint64_t file_bytes, struct alx_error *err)
{
    uint64_t pages;
    void *map;

    if (exchange->reply.page_bytes == 0 || exchange->reply.page_bytes > PAGE_BYTES_MAX) {
        return alx_fail(err, ALX_INTERNAL, "the local worker's page size is %u",
                        exchange->reply.page_bytes);
    }
    pages = (file_bytes + exchange->reply.page_bytes - 1) / exchange->reply.page_bytes;
    handle->page_bytes = exchange->reply.page_bytes;
    handle->map_bytes = (size_t)(pages + 7) / 8;
    map = mmap(NULL, handle->map_bytes, PROT_READ, MAP_SHARED, exchange->fds[1], 0);
    if (map == MAP_FAILED) {
        return alx_from_errno(err, errno, "presence map of the local worker");
    }
    handle->map = map;
    return ALX_OK;
}

enum alx_code cache_handle_open(struct cache_handle_client *client, const struct deadline *deadline,
                                const struct cache_handle_file *file, struct cache_handle *handle,
                                int *out_ufs_fd, struct alx_error *err)
{
    struct exchange exchange = start_exchange(CACHE_HANDLE_OPEN, file);
    struct cache_handle opened = {.fd = -1};
    enum alx_code code;
    bool complete;

    exchange.request.flags |= out_ufs_fd != NULL ? CACHE_HANDLE_HOLD : 0;
    code = cache_handle_exchange_any(client, deadline, &exchange, &opened.conn, err);
    if (code != ALX_OK) {
        return code;
    }
    complete = (exchange.reply.flags & CACHE_HANDLE_COMPLETE) != 0;
    opened.id = exchange.reply.cache_handle_id;
    if (exchange.fd_count < (complete ? 1u : 2u)) {
        cache_handle_close_fds(&exchange);
        cache_handle_close(&opened);
        return alx_fail(err, ALX_INTERNAL,
                        "the local worker sent a cache handle without descriptors");
    }
    opened.fd = exchange.fds[0];
    if (!complete && file->length_bytes > 0) {
        code = map_presence(&opened, &exchange, file->length_bytes, err);
    }
    if (exchange.fd_count > 1) {
        (void)close(exchange.fds[1]); /* the mapping keeps the file open */
    }
    if (exchange.fd_count > 2 && (code != ALX_OK || out_ufs_fd == NULL)) {
        (void)close(exchange.fds[2]);
    }
    if (code != ALX_OK) {
        cache_handle_close(&opened);
        return code;
    }
    handle->conn = opened.conn;
    handle->id = opened.id;
    handle->fd = opened.fd;
    handle->page_bytes = opened.page_bytes;
    handle->map = opened.map;
    handle->map_bytes = opened.map_bytes;
    atomic_store(&handle->transient, (exchange.reply.flags & CACHE_HANDLE_TRANSIENT) != 0);
    atomic_init(&handle->complete, complete || file->length_bytes == 0);
    if (out_ufs_fd != NULL) {
        *out_ufs_fd = exchange.fd_count > 2 ? exchange.fds[2] : -1;
    }
    return ALX_OK;
}

enum alx_code cache_handle_read_again(struct cache_handle_client *client,
                                      const struct deadline *deadline, const uint64_t *file_ids,
                                      size_t count, bool *out_broken, struct alx_error *err)
{
    char digits[CACHE_HANDLE_READ_AGAIN_MAX * CACHE_HANDLE_ID_DIGITS];
    struct exchange exchange = {.request = {.op = CACHE_HANDLE_READ_AGAIN},
                                .path = digits,
                                .path_bytes = count * CACHE_HANDLE_ID_DIGITS};
    enum alx_code code;

    ALX_ASSERT(count <= CACHE_HANDLE_READ_AGAIN_MAX);
    for (size_t i = 0; i < count; i++) {
        cache_handle_put_id(digits + i * CACHE_HANDLE_ID_DIGITS, file_ids[i]);
    }
    code = cache_handle_exchange_any(client, deadline, &exchange, NULL, err);
    if (code == ALX_OK) {
        *out_broken = (exchange.reply.flags & CACHE_HANDLE_BROKEN) != 0;
    }
    return code;
}

enum alx_code cache_handle_prefetch(struct cache_handle_client *client,
                                    const struct deadline *deadline, int64_t mount_id,
                                    const char *files, size_t files_bytes, struct alx_error *err)
{
    struct exchange exchange = {.request = {.op = CACHE_HANDLE_PREFETCH, .mount_id = mount_id},
                                .path = files,
                                .path_bytes = files_bytes};

    return cache_handle_exchange_any(client, deadline, &exchange, NULL, err);
}

enum alx_code cache_handle_open_many(struct cache_handle_client *client,
                                     const struct deadline *deadline, int64_t mount_id,
                                     const char *files, size_t files_bytes,
                                     struct cache_handle *out_handles, size_t count,
                                     struct alx_error *err)
{
    struct exchange exchange = {.request = {.op = CACHE_HANDLE_OPEN_MANY, .mount_id = mount_id},
                                .path = files,
                                .path_bytes = files_bytes};
    struct cache_handle_conn *conn = NULL;
    enum alx_code code = cache_handle_exchange_any(client, deadline, &exchange, &conn, err);
    size_t text_bytes = strlen(exchange.text), taken = 0;
    uint64_t id, flags;

    if (code != ALX_OK) {
        return code;
    }
    for (size_t i = 0; i < count && taken < exchange.fd_count &&
                       cache_handle_one_of_many(exchange.text, text_bytes, i, &id, &flags);
         i++) {
        if (id != 0) {
            atomic_fetch_add(&conn->references, 1);
            out_handles[i] =
                (struct cache_handle){.conn = conn,
                                      .id = id,
                                      .fd = exchange.fds[taken++],
                                      .complete = true,
                                      .transient = (flags & CACHE_HANDLE_TRANSIENT) != 0};
        }
    }
    while (taken < exchange.fd_count) { /* surplus descriptors from a faulty worker */
        (void)close(exchange.fds[taken++]);
    }
    cache_handle_conn_unref(conn);
    return ALX_OK;
}

static struct exchange start_create(const struct cache_handle_file *file)
{
    struct exchange exchange = start_exchange(CACHE_HANDLE_CREATE, file);

    exchange.request.client_id = file->client_id;
    if ((file->flags & CACHE_HANDLE_RECOVERABLE) != 0) {
        exchange.path = file->path;
        exchange.path_bytes = strlen(file->path);
    }
    return exchange;
}

enum alx_code cache_handle_reclaim(struct cache_handle_client *client,
                                   const struct deadline *deadline,
                                   const struct cache_handle_file *file,
                                   struct cache_handle *handle, struct alx_error *err)
{
    struct exchange exchange = start_create(file);
    struct cache_handle again = {.fd = -1};
    struct stat status;
    enum alx_code code;

    exchange.request.flags |= CACHE_HANDLE_RECLAIM;
    code = cache_handle_exchange_any(client, deadline, &exchange, &again.conn, err);
    if (code != ALX_OK) {
        return code;
    }
    again.id = exchange.reply.cache_handle_id;
    /* The previous worker moved the file and died before it replied. */
    if (fstat(handle->fd, &status) == 0 && status.st_nlink == 0) {
        cache_handle_close(&again);
        return alx_fail(err, ALX_NOT_FOUND, "the local worker cannot return the staging file");
    }
    cache_handle_conn_unref(handle->conn);
    handle->conn = again.conn;
    handle->id = again.id;
    return ALX_OK;
}

/* Make a request whose reply is a handle with one descriptor. */
static enum alx_code request_fd(struct cache_handle_client *client, const struct deadline *deadline,
                                struct exchange *exchange, struct cache_handle *handle,
                                struct alx_error *err)
{
    struct cache_handle got = {.fd = -1};
    enum alx_code code = cache_handle_exchange_any(client, deadline, exchange, &got.conn, err);

    if (code != ALX_OK) {
        return code;
    }
    got.id = exchange->reply.cache_handle_id;
    if (exchange->fd_count != 1) {
        cache_handle_close_fds(exchange);
        cache_handle_close(&got);
        return alx_fail(err, ALX_INTERNAL,
                        "the local worker sent a cache handle without a descriptor");
    }
    got.fd = exchange->fds[0];
    *handle = got;
    return ALX_OK;
}

enum alx_code cache_handle_departures(struct cache_handle_client *client,
                                      const struct deadline *deadline, struct cache_handle *handle,
                                      struct alx_error *err)
{
    struct exchange exchange = {.request = {.op = CACHE_HANDLE_DEPARTURES}};

    return request_fd(client, deadline, &exchange, handle, err);
}

enum alx_code cache_handle_create(struct cache_handle_client *client,
                                  const struct deadline *deadline,
                                  const struct cache_handle_file *file, struct cache_handle *handle,
                                  struct alx_error *err)
{
    struct exchange exchange = start_create(file);

    return request_fd(client, deadline, &exchange, handle, err);
}

enum alx_code cache_handle_fetch(struct cache_handle *handle, const struct deadline *deadline,
                                 struct cache_handle_range range, struct alx_error *err)
{
    struct exchange exchange = {.request = {.op = CACHE_HANDLE_FETCH,
                                            .offset_bytes = range.offset_bytes,
                                            .length_bytes = range.length_bytes + range.more_bytes,
                                            .needed_bytes = range.length_bytes}};
    enum alx_code code = cache_handle_exchange(handle, deadline, &exchange, err);

    if (code == ALX_OK && (exchange.reply.flags & CACHE_HANDLE_COMPLETE) != 0) {
        atomic_store(&handle->complete, true);
    }
    return code;
}

enum alx_code cache_handle_reserve(struct cache_handle *handle, const struct deadline *deadline,
                                   uint64_t more_bytes, bool may_move, struct alx_error *err)
{
    struct exchange exchange = {.request = {.op = CACHE_HANDLE_RESERVE,
                                            .length_bytes = more_bytes,
                                            .flags = may_move ? CACHE_HANDLE_MAY_MOVE : 0}};
    enum alx_code code = cache_handle_exchange(handle, deadline, &exchange, err);

    if (code == ALX_OK && may_move && exchange.fd_count > 0) {
        if (dup3(exchange.fds[0], handle->fd, O_CLOEXEC) < 0) {
            code =
                alx_fail(err, ALX_INTERNAL, "a staging file was moved: %s", strerrordesc_np(errno));
        }
        cache_handle_close_fds(&exchange);
    }
    return code;
}

enum alx_code cache_handle_keep(struct cache_handle *handle, const struct deadline *deadline,
                                const struct cache_handle_file *file,
                                const struct cache_handle_file *continued, struct alx_error *err)
{
    struct exchange exchange = {.request = {.op = CACHE_HANDLE_KEEP,
                                            .file_id = file->file_id,
                                            .client_id = file->client_id,
                                            .continued_id = continued->file_id,
                                            .offset_bytes = continued->length_bytes},
                                .path = file->path,
                                .path_bytes = strlen(file->path)};

    return cache_handle_exchange(handle, deadline, &exchange, err);
}

enum alx_code cache_handle_commit(struct cache_handle *handle, const struct deadline *deadline,
                                  uint64_t length_bytes, const struct cache_handle_file *continued,
                                  uint32_t flags, struct cache_handle_place *out_place,
                                  struct alx_error *err)
{
    struct exchange exchange = {
        .request = {.op = CACHE_HANDLE_COMMIT, .length_bytes = length_bytes, .flags = flags}};
    long long worker_id = -1;
    enum alx_code code;

    if (continued != NULL) {
        exchange.request.continued_id = continued->file_id;
        exchange.request.offset_bytes = continued->length_bytes;
    }
    code = cache_handle_exchange(handle, deadline, &exchange, err);
    if (code != ALX_OK) {
        return code;
    }
    *out_place = (struct cache_handle_place){.worker_id = -1};
    if (sscanf(exchange.text, "%lld %63s %63s", &worker_id, out_place->tier, out_place->medium) >=
        1) {
        out_place->worker_id = worker_id != 0 ? worker_id : -1; /* 0: the worker has just started */
    }
    atomic_store(&handle->complete, true);
    return ALX_OK;
}
