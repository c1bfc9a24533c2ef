/* The requests of those who write: CREATE makes a private file, or lends one again to who has it already. RESERVE takes
 * room for it, KEEP has it outlive its writer, and COMMIT makes it the cache file. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/limits.h"
#include "worker/local/cache_handle_internal.h"

/* NULL: no memory. */
static struct lease_left *note_left(const struct lease_connection *connection)
{
    size_t bytes = connection->request.path_bytes + 1;
    struct lease_left *left = calloc(1, sizeof(*left) + bytes);

    if (left != NULL) {
        left->client_id = connection->request.client_id;
        memcpy(left->path, connection->path, bytes);
    }
    return left;
}

static void keep_job(struct pool_job *job)
{
    struct lease_connection *connection = container_of(job, struct lease_connection, job);
    struct lease *lease = connection->lease;
    struct lease_reply reply = {.lease_id = connection->request.lease_id};
    char note[PRIVATE_NOTE_BYTES];
    struct alx_error err = {0};
    enum alx_code code;

    lease_write_note(lease, note);
    code = private_keep(lease->private, note, &err);
    if (code == ALX_OK) {
        lease_answer(connection, &reply, NULL, NULL);
    }
    lease_finish_job(connection, code == ALX_OK ? NULL : &err);
}

void lease_handle_keep(struct lease_connection *connection, struct lease *lease)
{
    const struct lease_request *request = &connection->request;
    struct lease_left *left = lease->private == NULL ? NULL : note_left(connection);

    if (lease->private == NULL) {
        lease_answer_fail(connection, ALX_INVALID_ARGUMENT, "KEEP: the lease is one of reading");
        return;
    }
    if (left == NULL) {
        lease_answer_fail(connection, ALX_RESOURCE_EXHAUSTED, "KEEP: out of memory");
        return;
    }
    left->kept = (struct lease_kept){
        .replaced_id = request->file_id,
        .continued_id = request->continued_id,
        .continued_bytes = request->offset_bytes,
    };
    free(lease->left);
    lease->left = left;
    connection->lease = lease;
    lease_start_job(connection, connection->server->worker->write_pool, keep_job);
}

/* A new private file, or the one that the client has already. */
static enum alx_code make_private(struct lease_connection *connection, struct lease *lease,
                                  uint32_t timeout_ms, struct alx_error *err)
{
    const struct lease_request *request = &connection->request;
    struct worker *worker = connection->server->worker;
    struct private_options options = {
        .id = request->file_id, .expected_bytes = request->length_bytes, .timeout_ms = timeout_ms};
    char note[PRIVATE_NOTE_BYTES];

    if ((request->flags & LEASE_AGAIN) != 0) {
        struct lease_kept kept = {0};

        struct private_file *private = lease_take_back(connection->server, request->file_id, &kept);

        if (private == NULL) {
            return alx_fail(err, ALX_NOT_FOUND, "file %" PRIu64 " is not being written here",
                            request->file_id);
        }
        if (private_resume(private, err) != ALX_OK) {
            store_put_left(private);
            return err->code;
        }
        lease->private = private;
        lease->left->kept = kept;
        return ALX_OK;
    }
    if (request->client_id != 0) {
        lease_write_note(lease, note);
        options.note = note;
    }
    return private_create(worker->store, &options, &lease->private, err);
}

/* A private file and its lease, answered. */
static enum alx_code create(struct lease_connection *connection, uint32_t timeout_ms,
                            struct alx_error *err)
{
    const struct lease_request *request = &connection->request;
    struct worker *worker = connection->server->worker;
    struct cache_file *cached = store_get(worker->store, request->file_id);
    struct lease *lease;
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
    lease = lease_take(connection, err);
    if (lease == NULL) {
        worker_write_end(worker);
        return err->code;
    }
    lease->writes = true;
    lease->file_id = request->file_id;
    lease->block_size_bytes = request->block_size_bytes;
    lease->unsaved = (request->flags & LEASE_UNSAVED) != 0;
    lease->cached_only = (request->flags & LEASE_CACHED_ONLY) != 0;
    lease->left = note_left(connection);
    if (lease->left == NULL) {
        code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "CREATE: out of memory");
    } else {
        lease->left->outlives = (request->flags & LEASE_OUTLIVES) != 0;
        code = make_private(connection, lease, timeout_ms, err);
    }
    if (code != ALX_OK) {
        lease_release(connection, lease);
        return code;
    }
    fd = private_fd(lease->private);
    struct lease_reply reply = {.lease_id = lease_id_of(connection, lease),
                                .fd_count = (request->flags & LEASE_AGAIN) == 0};
    lease_answer(connection, &reply, NULL, &fd);
    return ALX_OK;
}

static void create_job(struct pool_job *job)
{
    struct lease_connection *connection = container_of(job, struct lease_connection, job);
    struct alx_error err = {0};
    enum alx_code code = create(connection, worker_room_wait_ms(connection->server->worker), &err);

    lease_finish_job(connection, code == ALX_OK ? NULL : &err);
}

void lease_handle_create(struct lease_connection *connection)
{
    struct lease_request *request = &connection->request;
    struct alx_error err = {0};
    enum alx_code code;

    if (!lease_good_open(request)) {
        lease_answer_fail(connection, ALX_INVALID_ARGUMENT, "CREATE: a number is out of its range");
        return;
    }
    /* An empty file takes microseconds; only room is to be waited for. */
    code = create(connection, 0, &err);
    if (code == ALX_RESOURCE_EXHAUSTED) {
        lease_start_job(connection, connection->server->worker->write_pool, create_job);
    } else if (code != ALX_OK) {
        lease_answer_error(connection, &err);
    }
}

static void reserve_job(struct pool_job *job)
{
    struct lease_connection *connection = container_of(job, struct lease_connection, job);
    struct lease_reply reply = {.lease_id = connection->request.lease_id};
    struct private_file *private = connection->lease->private;
    uint64_t bytes = connection->request.length_bytes;
    uint32_t timeout_ms = worker_room_wait_ms(connection->server->worker);
    bool moves =
        (connection->request.flags & LEASE_MAY_MOVE) != 0 && private_outgrows(private, bytes);
    struct alx_error err = {0};
    enum alx_code code = moves ? private_move(private, bytes, timeout_ms, &err)
                               : private_reserve(private, bytes, timeout_ms, &err);

    if (code == ALX_OK) {
        int fd = private_fd(private);

        reply.fd_count = moves;
        lease_answer(connection, &reply, NULL, &fd);
    }
    lease_finish_job(connection, code == ALX_OK ? NULL : &err);
}

void lease_handle_reserve(struct lease_connection *connection, struct lease *lease)
{
    struct lease_reply reply = {.lease_id = connection->request.lease_id};
    struct alx_error err = {0};
    enum alx_code code;

    if (lease->private == NULL) {
        lease_answer_fail(connection, ALX_INVALID_ARGUMENT, "RESERVE: the lease is one of reading");
        return;
    }
    code = private_reserve(lease->private, connection->request.length_bytes, 0, &err);
    if (code == ALX_OK) {
        lease_answer(connection, &reply, NULL, NULL);
    } else if (code == ALX_RESOURCE_EXHAUSTED) {
        connection->lease = lease;
        lease_start_job(connection, connection->server->worker->write_pool, reserve_job);
    } else {
        lease_answer_error(connection, &err);
    }
}

static void commit_job(struct pool_job *job)
{
    struct lease_connection *connection = container_of(job, struct lease_connection, job);
    const struct lease_request *request = &connection->request;
    struct worker *worker = connection->server->worker;
    struct lease *lease = connection->lease;
    struct private_file *private = lease->private;
    struct private_commit commit = {
        .facts = {.file_id = lease->file_id,
                  .length_bytes = request->length_bytes,
                  .block_size_bytes = lease->block_size_bytes},
        .sync = (request->flags & LEASE_SYNC) != 0,
        .unsaved = lease->unsaved,
        .withhold = true,
        .timeout_ms = worker_room_wait_ms(worker),
    };
    struct file_facts old = {.file_id = request->continued_id,
                             .length_bytes = request->offset_bytes,
                             .block_size_bytes = lease->block_size_bytes};
    struct lease_reply reply = {.lease_id = request->lease_id, .flags = LEASE_COMPLETE};
    char text[2 * TIER_NAME_BYTES + 32];
    struct alx_error err = {0};

    if (old.file_id != 0 && private_continue(private, &old, &err) != ALX_OK) {
        lease_finish_job(connection, &err);
        return;
    }
    lease->private = NULL;
    if (private_commit_file(private, &commit, &connection->file, &err) != ALX_OK) {
        lease_release(connection, lease);
        lease_finish_job(connection, &err);
        return;
    }
    store_lease(connection->file);
    lease->file = connection->file;
    lease->complete = lease->withheld = true;
    const struct tier_dir *dir = cache_file_facts(connection->file).dir;
    (void)snprintf(text, sizeof(text), "%" PRId64 " %s %s", master_client_worker_id(worker->master),
                   dir->alias, dir->medium);
    lease_answer(connection, &reply, text, NULL);
    lease_finish_job(connection, NULL);
}

void lease_handle_commit(struct lease_connection *connection, struct lease *lease)
{
    if (lease->private == NULL) {
        lease_answer_fail(connection, ALX_INVALID_ARGUMENT, "COMMIT: the lease is one of reading");
        return;
    }
    if (connection->request.length_bytes > LIMIT_FILE_BYTES) {
        lease_answer_fail(connection, ALX_INVALID_ARGUMENT,
                          "COMMIT: the length is out of its range");
        return;
    }
    connection->lease = lease;
    lease_start_job(connection, connection->server->worker->write_pool, commit_job);
}
