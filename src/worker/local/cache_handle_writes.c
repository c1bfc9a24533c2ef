/* Write requests. CREATE makes a staging file, or returns an existing one to its writer. RESERVE
 * reserves space for it, KEEP makes it recoverable, and COMMIT turns it into the cache file. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/limits.h"
#include "worker/local/cache_handle_internal.h"

/* Return NULL if out of memory. */
static struct cache_handle_recovery *
new_recovery_state(const struct cache_handle_connection *connection)
{
    size_t bytes = connection->request.path_bytes + 1;
    struct cache_handle_recovery *left = calloc(1, sizeof(*left) + bytes);

    if (left != NULL) {
        left->client_id = connection->request.client_id;
        memcpy(left->path, connection->path, bytes);
    }
    return left;
}

static void keep_job(struct pool_job *job)
{
    struct cache_handle_connection *connection =
        container_of(job, struct cache_handle_connection, job);
    struct cache_handle *handle = connection->handle;
    struct cache_handle_reply reply = {.cache_handle_id = connection->request.cache_handle_id};
    char note[STAGING_NOTE_BYTES];
    struct alx_error err = {0};
    enum alx_code code;

    cache_handle_write_note(handle, note);
    code = staging_keep(handle->staging, note, &err);
    if (code == ALX_OK) {
        cache_handle_send_reply(connection, &reply, NULL, NULL);
    }
    cache_handle_finish_job(connection, code == ALX_OK ? NULL : &err);
}

void cache_handle_serve_keep(struct cache_handle_connection *connection,
                             struct cache_handle *handle)
{
    const struct cache_handle_request *request = &connection->request;
    struct cache_handle_recovery *left =
        handle->staging == NULL ? NULL : new_recovery_state(connection);

    if (handle->staging == NULL) {
        cache_handle_reply_fail(connection, ALX_INVALID_ARGUMENT,
                                "KEEP: the cache handle is for reading");
        return;
    }
    if (left == NULL) {
        cache_handle_reply_fail(connection, ALX_RESOURCE_EXHAUSTED, "KEEP: out of memory");
        return;
    }
    left->kept = (struct cache_handle_kept){
        .replaced_id = request->file_id,
        .continued_id = request->continued_id,
        .continued_bytes = request->offset_bytes,
    };
    free(handle->left);
    handle->left = left;
    connection->handle = handle;
    cache_handle_start_job(connection, connection->server->worker->write_pool, keep_job);
}

/* Create a staging file, or reclaim the one that the client already has. */
static enum alx_code make_staging(struct cache_handle_connection *connection,
                                  struct cache_handle *handle, uint32_t timeout_ms,
                                  struct alx_error *err)
{
    const struct cache_handle_request *request = &connection->request;
    struct worker *worker = connection->server->worker;
    struct staging_options options = {
        .id = request->file_id, .expected_bytes = request->length_bytes, .timeout_ms = timeout_ms};
    char note[STAGING_NOTE_BYTES];

    if ((request->flags & CACHE_HANDLE_RECLAIM) != 0) {
        struct cache_handle_kept kept = {0};

        struct staging_file *staging =
            cache_handle_reclaim(connection->server, request->file_id, &kept);

        if (staging == NULL) {
            return alx_fail(err, ALX_NOT_FOUND, "file %" PRIu64 " is not being written here",
                            request->file_id);
        }
        if (staging_resume(staging, err) != ALX_OK) {
            store_put_orphan(staging);
            return err->code;
        }
        handle->staging = staging;
        handle->left->kept = kept;
        return ALX_OK;
    }
    if (request->client_id != 0) {
        cache_handle_write_note(handle, note);
        options.note = note;
    }
    return staging_create(worker->store, &options, &handle->staging, err);
}

/* Create a staging file and its handle, and reply on success. */
static enum alx_code create_and_reply(struct cache_handle_connection *connection,
                                      uint32_t timeout_ms, struct alx_error *err)
{
    const struct cache_handle_request *request = &connection->request;
    struct worker *worker = connection->server->worker;
    struct cache_file *cached = store_get(worker->store, request->file_id);
    struct cache_handle *handle;
    enum alx_code code;
    int fd;

    if (cached != NULL) {
        store_put(cached);
        return alx_fail(err, ALX_ALREADY_EXISTS, "file %" PRIu64 " is cached already",
                        request->file_id);
    }
    if (worker_write_begin(worker, err) != ALX_OK) {
        return err->code;
    }
    handle = cache_handle_new(connection, err);
    if (handle == NULL) {
        worker_write_end(worker);
        return err->code;
    }
    handle->writes = true;
    handle->file_id = request->file_id;
    handle->block_size_bytes = request->block_size_bytes;
    handle->unpersisted = (request->flags & CACHE_HANDLE_UNPERSISTED) != 0;
    handle->cached_only = (request->flags & CACHE_HANDLE_CACHED_ONLY) != 0;
    handle->left = new_recovery_state(connection);
    if (handle->left == NULL) {
        code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "CREATE: out of memory");
    } else {
        handle->left->recoverable = (request->flags & CACHE_HANDLE_RECOVERABLE) != 0;
        code = make_staging(connection, handle, timeout_ms, err);
    }
    if (code != ALX_OK) {
        cache_handle_release(connection, handle);
        return code;
    }
    fd = staging_fd(handle->staging);
    struct cache_handle_reply reply = {.cache_handle_id = cache_handle_id_of(connection, handle),
                                       .fd_count = (request->flags & CACHE_HANDLE_RECLAIM) == 0};
    cache_handle_send_reply(connection, &reply, NULL, &fd);
    return ALX_OK;
}

static void create_job(struct pool_job *job)
{
    struct cache_handle_connection *connection =
        container_of(job, struct cache_handle_connection, job);
    struct alx_error err = {0};
    enum alx_code code =
        create_and_reply(connection, worker_space_wait_ms(connection->server->worker), &err);

    cache_handle_finish_job(connection, code == ALX_OK ? NULL : &err);
}

void cache_handle_serve_create(struct cache_handle_connection *connection)
{
    struct cache_handle_request *request = &connection->request;
    struct alx_error err = {0};
    enum alx_code code;

    if (!cache_handle_good_open(request)) {
        cache_handle_reply_fail(connection, ALX_INVALID_ARGUMENT,
                                "CREATE: a number is out of its range");
        return;
    }
    /* Creating an empty file takes microseconds. Use a job only to wait for space. */
    code = create_and_reply(connection, 0, &err);
    if (code == ALX_RESOURCE_EXHAUSTED) {
        cache_handle_start_job(connection, connection->server->worker->write_pool, create_job);
    } else if (code != ALX_OK) {
        cache_handle_reply_fail(connection, err.code, err.message);
    }
}

static void reserve_job(struct pool_job *job)
{
    struct cache_handle_connection *connection =
        container_of(job, struct cache_handle_connection, job);
    struct cache_handle_reply reply = {.cache_handle_id = connection->request.cache_handle_id};
    struct staging_file *staging = connection->handle->staging;
    uint64_t bytes = connection->request.length_bytes;
    uint32_t timeout_ms = worker_space_wait_ms(connection->server->worker);
    bool moves = (connection->request.flags & CACHE_HANDLE_MAY_MOVE) != 0 &&
                 staging_outgrows(staging, bytes);
    struct alx_error err = {0};
    enum alx_code code = moves ? staging_move(staging, bytes, timeout_ms, &err)
                               : staging_reserve(staging, bytes, timeout_ms, &err);

    if (code == ALX_OK) {
        int fd = staging_fd(staging);

        reply.fd_count = moves;
        cache_handle_send_reply(connection, &reply, NULL, &fd);
    }
    cache_handle_finish_job(connection, code == ALX_OK ? NULL : &err);
}

void cache_handle_serve_reserve(struct cache_handle_connection *connection,
                                struct cache_handle *handle)
{
    struct cache_handle_reply reply = {.cache_handle_id = connection->request.cache_handle_id};
    struct alx_error err = {0};
    enum alx_code code;

    if (handle->staging == NULL) {
        cache_handle_reply_fail(connection, ALX_INVALID_ARGUMENT,
                                "RESERVE: the cache handle is for reading");
        return;
    }
    code = staging_reserve(handle->staging, connection->request.length_bytes, 0, &err);
    if (code == ALX_OK) {
        cache_handle_send_reply(connection, &reply, NULL, NULL);
    } else if (code == ALX_RESOURCE_EXHAUSTED) {
        connection->handle = handle;
        cache_handle_start_job(connection, connection->server->worker->write_pool, reserve_job);
    } else {
        cache_handle_reply_fail(connection, err.code, err.message);
    }
}

static void commit_job(struct pool_job *job)
{
    struct cache_handle_connection *connection =
        container_of(job, struct cache_handle_connection, job);
    const struct cache_handle_request *request = &connection->request;
    struct worker *worker = connection->server->worker;
    struct cache_handle *handle = connection->handle;
    struct staging_file *staging = handle->staging;
    struct staging_commit commit = {
        .facts = {.file_id = handle->file_id,
                  .length_bytes = request->length_bytes,
                  .block_size_bytes = handle->block_size_bytes},
        .sync = (request->flags & CACHE_HANDLE_SYNC) != 0,
        .unpersisted = handle->unpersisted,
        .withhold = true,
        .timeout_ms = worker_space_wait_ms(worker),
    };
    struct file_facts old = {.file_id = request->continued_id,
                             .length_bytes = request->offset_bytes,
                             .block_size_bytes = handle->block_size_bytes};
    struct cache_handle_reply reply = {.cache_handle_id = request->cache_handle_id,
                                       .flags = CACHE_HANDLE_COMPLETE};
    char text[2 * TIER_NAME_BYTES + 32];
    struct alx_error err = {0};

    if (old.file_id != 0 && staging_continue(staging, &old, &err) != ALX_OK) {
        cache_handle_finish_job(connection, &err);
        return;
    }
    handle->staging = NULL;
    if (staging_commit_file(staging, &commit, &connection->file, &err) != ALX_OK) {
        cache_handle_release(connection, handle);
        cache_handle_finish_job(connection, &err);
        return;
    }
    store_open_handle(connection->file);
    handle->file = connection->file;
    handle->complete = handle->withheld = true;
    const struct tier_dir *dir = cache_file_facts(connection->file).dir;
    (void)snprintf(text, sizeof(text), "%" PRId64 " %s %s", master_client_worker_id(worker->master),
                   dir->alias, dir->medium);
    cache_handle_send_reply(connection, &reply, text, NULL);
    cache_handle_finish_job(connection, NULL);
}

void cache_handle_serve_commit(struct cache_handle_connection *connection,
                               struct cache_handle *handle)
{
    if (handle->staging == NULL) {
        cache_handle_reply_fail(connection, ALX_INVALID_ARGUMENT,
                                "COMMIT: the cache handle is for reading");
        return;
    }
    if (connection->request.length_bytes > LIMIT_FILE_BYTES) {
        cache_handle_reply_fail(connection, ALX_INVALID_ARGUMENT,
                                "COMMIT: the length is out of its range");
        return;
    }
    connection->handle = handle;
    cache_handle_start_job(connection, connection->server->worker->write_pool, commit_job);
}
