/* The requests of the lease protocol: what goes into each, and what is made of its reply. */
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

static struct exchange start_exchange(uint32_t op, const struct lease_file *file)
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

static enum alx_code map_presence(struct lease *lease, const struct exchange *exchange,
                                  uint64_t file_bytes, struct alx_error *err)
{
    uint64_t pages;
    void *map;

    if (exchange->reply.page_bytes == 0 || exchange->reply.page_bytes > PAGE_BYTES_MAX) {
        return alx_fail(err, ALX_INTERNAL, "the local worker's page size is %u",
                        exchange->reply.page_bytes);
    }
    pages = (file_bytes + exchange->reply.page_bytes - 1) / exchange->reply.page_bytes;
    lease->page_bytes = exchange->reply.page_bytes;
    lease->map_bytes = (size_t)(pages + 7) / 8;
    map = mmap(NULL, lease->map_bytes, PROT_READ, MAP_SHARED, exchange->fds[1], 0);
    if (map == MAP_FAILED) {
        return alx_from_errno(err, errno, "presence map of the local worker");
    }
    lease->map = map;
    return ALX_OK;
}

enum alx_code lease_open(struct lease_client *client, const struct budget *budget,
                         const struct lease_file *file, struct lease *lease, int *out_ufs_fd,
                         struct alx_error *err)
{
    struct exchange exchange = start_exchange(LEASE_OPEN, file);
    struct lease opened = {.fd = -1};
    enum alx_code code;
    bool complete;

    exchange.request.flags |= out_ufs_fd != NULL ? LEASE_HOLD : 0;
    code = lease_exchange_any(client, budget, &exchange, &opened.conn, err);
    if (code != ALX_OK) {
        return code;
    }
    complete = (exchange.reply.flags & LEASE_COMPLETE) != 0;
    opened.id = exchange.reply.lease_id;
    if (exchange.fd_count < (complete ? 1u : 2u)) {
        lease_close_fds(&exchange);
        lease_close(&opened);
        return alx_fail(err, ALX_INTERNAL, "the local worker gave a lease without descriptors");
    }
    opened.fd = exchange.fds[0];
    if (!complete && file->length_bytes > 0) {
        code = map_presence(&opened, &exchange, file->length_bytes, err);
    }
    if (exchange.fd_count > 1) {
        (void)close(exchange.fds[1]); /* the mapping keeps it */
    }
    if (exchange.fd_count > 2 && (code != ALX_OK || out_ufs_fd == NULL)) {
        (void)close(exchange.fds[2]);
    }
    if (code != ALX_OK) {
        lease_close(&opened);
        return code;
    }
    lease->conn = opened.conn;
    lease->id = opened.id;
    lease->fd = opened.fd;
    lease->page_bytes = opened.page_bytes;
    lease->map = opened.map;
    lease->map_bytes = opened.map_bytes;
    atomic_store(&lease->passing, (exchange.reply.flags & LEASE_PASSING) != 0);
    atomic_init(&lease->complete, complete || file->length_bytes == 0);
    if (out_ufs_fd != NULL) {
        *out_ufs_fd = exchange.fd_count > 2 ? exchange.fds[2] : -1;
    }
    return ALX_OK;
}

enum alx_code lease_read_again(struct lease_client *client, const struct budget *budget,
                               const uint64_t *file_ids, size_t count, bool *out_broken,
                               struct alx_error *err)
{
    char digits[LEASE_READ_AGAIN_MAX * LEASE_ID_DIGITS];
    struct exchange exchange = {
        .request = {.op = LEASE_READ_AGAIN}, .path = digits, .path_bytes = count * LEASE_ID_DIGITS};
    struct lease_conn *conn = NULL;
    enum alx_code code;

    ALX_ASSERT(count <= LEASE_READ_AGAIN_MAX);
    if (atomic_load(&client->is_old)) {
        return alx_fail(err, ALX_FAILED_PRECONDITION,
                        "the local worker is too old to hear what is read again");
    }
    for (size_t i = 0; i < count; i++) {
        lease_put_id(digits + i * LEASE_ID_DIGITS, file_ids[i]);
    }
    code = lease_exchange_any(client, budget, &exchange, &conn, err);
    if (code == ALX_OK) {
        *out_broken = (exchange.reply.flags & LEASE_BROKEN) != 0;
        lease_conn_unref(conn);
    } else if (code == ALX_FAILED_PRECONDITION) {
        atomic_store(&client->is_old, true);
    }
    return code;
}

enum alx_code lease_ahead(struct lease_client *client, const struct budget *budget,
                          int64_t mount_id, const char *files, size_t files_bytes,
                          struct alx_error *err)
{
    struct exchange exchange = {.request = {.op = LEASE_AHEAD, .mount_id = mount_id},
                                .path = files,
                                .path_bytes = files_bytes};
    struct lease_conn *conn = NULL;
    enum alx_code code = lease_exchange_any(client, budget, &exchange, &conn, err);

    if (code == ALX_OK) {
        lease_conn_unref(conn);
    }
    return code;
}

enum alx_code lease_open_many(struct lease_client *client, const struct budget *budget,
                              int64_t mount_id, const char *files, size_t files_bytes,
                              struct lease *out_leases, size_t count, struct alx_error *err)
{
    struct exchange exchange = {.request = {.op = LEASE_OPEN_MANY, .mount_id = mount_id},
                                .path = files,
                                .path_bytes = files_bytes};
    struct lease_conn *conn = NULL;
    enum alx_code code = lease_exchange_any(client, budget, &exchange, &conn, err);
    size_t text_bytes = strlen(exchange.text), taken = 0;
    uint64_t id, flags;

    if (code != ALX_OK) {
        return code;
    }
    for (size_t i = 0; i < count && taken < exchange.fd_count &&
                       lease_one_of_many(exchange.text, text_bytes, i, &id, &flags);
         i++) {
        if (id != 0) {
            atomic_fetch_add(&conn->references, 1);
            out_leases[i] = (struct lease){.conn = conn,
                                           .id = id,
                                           .fd = exchange.fds[taken++],
                                           .complete = true,
                                           .passing = (flags & LEASE_PASSING) != 0};
        }
    }
    while (taken < exchange.fd_count) { /* of a worker that is mistaken */
        (void)close(exchange.fds[taken++]);
    }
    lease_conn_unref(conn);
    return ALX_OK;
}

static struct exchange start_create(const struct lease_file *file)
{
    struct exchange exchange = start_exchange(LEASE_CREATE, file);

    exchange.request.client_id = file->client_id;
    if ((file->flags & LEASE_OUTLIVES) != 0) {
        exchange.path = file->path;
        exchange.path_bytes = strlen(file->path);
    }
    return exchange;
}

enum alx_code lease_take_again(struct lease_client *client, const struct budget *budget,
                               const struct lease_file *file, struct lease *lease,
                               struct alx_error *err)
{
    struct exchange exchange = start_create(file);
    struct lease again = {.fd = -1};
    struct stat status;
    enum alx_code code;

    exchange.request.flags |= LEASE_AGAIN;
    code = lease_exchange_any(client, budget, &exchange, &again.conn, err);
    if (code != ALX_OK) {
        return code;
    }
    again.id = exchange.reply.lease_id;
    /* An older worker has made another file; or the last one has moved it, and could not say so. */
    if (exchange.fd_count > 0 || (fstat(lease->fd, &status) == 0 && status.st_nlink == 0)) {
        lease_close_fds(&exchange);
        lease_close(&again);
        return alx_fail(err, ALX_NOT_FOUND, "the local worker lends no file again");
    }
    lease_conn_unref(lease->conn);
    lease->conn = again.conn;
    lease->id = again.id;
    return ALX_OK;
}

enum alx_code lease_departures(struct lease_client *client, const struct budget *budget,
                               struct lease *lease, struct alx_error *err)
{
    struct exchange exchange = {.request = {.op = LEASE_DEPARTURES}};
    struct lease opened = {.fd = -1};
    enum alx_code code = lease_exchange_any(client, budget, &exchange, &opened.conn, err);

    if (code != ALX_OK) {
        return code;
    }
    if (exchange.fd_count != 1) {
        lease_close_fds(&exchange);
        lease_close(&opened);
        return alx_fail(err, ALX_INTERNAL, "the local worker does not say what leaves its cache");
    }
    lease->conn = opened.conn;
    lease->fd = exchange.fds[0];
    return ALX_OK;
}

enum alx_code lease_create(struct lease_client *client, const struct budget *budget,
                           const struct lease_file *file, struct lease *lease,
                           struct alx_error *err)
{
    struct exchange exchange = start_create(file);
    struct lease created = {.fd = -1};
    enum alx_code code = lease_exchange_any(client, budget, &exchange, &created.conn, err);

    if (code != ALX_OK) {
        return code;
    }
    created.id = exchange.reply.lease_id;
    if (exchange.fd_count != 1) {
        lease_close_fds(&exchange);
        lease_close(&created);
        return alx_fail(err, ALX_INTERNAL, "the local worker gave a lease without a descriptor");
    }
    lease->conn = created.conn;
    lease->id = created.id;
    lease->fd = exchange.fds[0];
    lease->map = NULL;
    lease->map_bytes = 0;
    lease->page_bytes = 0;
    atomic_init(&lease->complete, false);
    return ALX_OK;
}

enum alx_code lease_fetch(struct lease *lease, const struct budget *budget,
                          struct lease_range range, struct alx_error *err)
{
    struct exchange exchange = {.request = {.op = LEASE_FETCH,
                                            .offset_bytes = range.offset_bytes,
                                            .length_bytes = range.length_bytes + range.more_bytes,
                                            .needed_bytes = range.length_bytes}};
    enum alx_code code = lease_exchange(lease, budget, &exchange, err);

    if (code == ALX_OK && (exchange.reply.flags & LEASE_COMPLETE) != 0) {
        atomic_store(&lease->complete, true);
    }
    return code;
}

enum alx_code lease_reserve(struct lease *lease, const struct budget *budget, uint64_t more_bytes,
                            bool may_move, struct alx_error *err)
{
    struct exchange exchange = {.request = {.op = LEASE_RESERVE,
                                            .length_bytes = more_bytes,
                                            .flags = may_move ? LEASE_MAY_MOVE : 0}};
    enum alx_code code = lease_exchange(lease, budget, &exchange, err);

    if (code == ALX_OK && may_move && exchange.fd_count > 0) {
        if (dup3(exchange.fds[0], lease->fd, O_CLOEXEC) < 0) {
            code =
                alx_fail(err, ALX_INTERNAL, "a private file was moved: %s", strerrordesc_np(errno));
        }
        lease_close_fds(&exchange);
    }
    return code;
}

enum alx_code lease_keep(struct lease *lease, const struct budget *budget,
                         const struct lease_file *file, const struct lease_file *continued,
                         struct alx_error *err)
{
    struct exchange exchange = {.request = {.op = LEASE_KEEP,
                                            .file_id = file->file_id,
                                            .client_id = file->client_id,
                                            .continued_id = continued->file_id,
                                            .offset_bytes = continued->length_bytes},
                                .path = file->path,
                                .path_bytes = strlen(file->path)};

    return lease_exchange(lease, budget, &exchange, err);
}

enum alx_code lease_commit(struct lease *lease, const struct budget *budget, uint64_t length_bytes,
                           const struct lease_file *continued, uint32_t flags,
                           struct lease_place *out_place, struct alx_error *err)
{
    struct exchange exchange = {
        .request = {.op = LEASE_COMMIT, .length_bytes = length_bytes, .flags = flags}};
    long long worker_id = -1;
    enum alx_code code;

    if (continued != NULL) {
        exchange.request.continued_id = continued->file_id;
        exchange.request.offset_bytes = continued->length_bytes;
    }
    code = lease_exchange(lease, budget, &exchange, err);
    if (code != ALX_OK) {
        return code;
    }
    *out_place = (struct lease_place){.worker_id = -1};
    if (sscanf(exchange.text, "%lld %63s %63s", &worker_id, out_place->tier, out_place->medium) >=
        1) {
        out_place->worker_id = worker_id != 0 ? worker_id : -1; /* it has just started */
    }
    atomic_store(&lease->complete, true);
    return ALX_OK;
}
