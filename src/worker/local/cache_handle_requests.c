/* Requests on the cache handle socket. The server's thread answers those that need no waiting,
 * above all OPEN of a complete file. Any other request becomes a job, which replies when done.
 *
 * Reading: OPEN fetches a small file whole and opens a large one as it is. FETCH fetches missing
 * pages. For writing, see cache_handle_writes.c. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/assert.h"
#include "common/base/clock.h"
#include "common/base/ids.h"
#include "common/base/limits.h"
#include "common/base/log.h"
#include "common/base/trace.h"
#include "worker/local/cache_handle_internal.h"

/* How far a sequential reader may step back. The kernel issues several reads concurrently. */
#define ORDER_SLACK_BYTES (8u << 20)

/* --- Replies --- */

/* Record the request in the RPC metrics, and log it if it was slow. */
static void count(const struct cache_handle_connection *connection, enum alx_code code)
{
    static struct log_rate slow_rate;
    const struct worker *worker = connection->server->worker;
    const struct cache_handle_request *request = &connection->request;
    uint64_t ns = clock_elapsed(clock_mono_ns(clock_real()), connection->began_ns);
    struct trace_waits waits = {0};
    char waited[TRACE_TEXT_BYTES], file[32] = "";
    bool known = request->op >= CACHE_HANDLE_OPEN && request->op < CACHE_HANDLE_OPS;
    bool has_path = connection->path[0] != '\0' && /* other requests carry lists there */
                    (request->op == CACHE_HANDLE_OPEN || request->op == CACHE_HANDLE_CREATE ||
                     request->op == CACHE_HANDLE_KEEP);

    if (known) {
        metric_record_ns(worker->metrics.handles[request->op], ns);
    }
    if (worker->slow_ns != 0 && ns >= worker->slow_ns && log_some(&slow_rate)) {
        trace_take_waits(&waits);
        trace_print_waits(&waits, waited);
        if (request->file_id != 0) { /* otherwise the request names a handle */
            (void)snprintf(file, sizeof(file), " file=%" PRIu64, request->file_id);
        }
        LOG_WARN("event=slow_cache_handle operation=%s%s%s%s code=%s ms=%" PRIu64 "%s",
                 known ? worker_handle_op_names[request->op] : "unknown", file,
                 has_path ? " path=" : "", has_path ? log_text(connection->path) : "",
                 alx_code_name(code), ns / 1000000u, waited);
    }
}

void cache_handle_send_reply(struct cache_handle_connection *connection,
                             const struct cache_handle_reply *reply, const char *text,
                             const int *fds)
{
    uint8_t packet[sizeof(*reply) + CACHE_HANDLE_TEXT_MAX_BYTES];
    struct cache_handle_reply head = *reply;
    size_t text_bytes = text != NULL ? strnlen(text, CACHE_HANDLE_TEXT_MAX_BYTES) : 0;
    struct alx_error err = {0};

    count(connection, (enum alx_code)reply->code);
    head.magic = CACHE_HANDLE_MAGIC;
    head.message_bytes = (uint32_t)text_bytes;
    memcpy(packet, &head, sizeof(head));
    if (text_bytes > 0) {
        memcpy(packet + sizeof(head), text, text_bytes);
    }
    if (cache_handle_send(connection->fd, packet, sizeof(head) + text_bytes, fds, head.fd_count,
                          &err) != ALX_OK) {
        LOG_DEBUG("event=cache_handle_reply_failed error=\"%s\" action=hang_up",
                  log_text(err.message));
        /* The client is not reading its replies. Waiting for it would block all others. */
        (void)shutdown(connection->fd, SHUT_RDWR);
    }
}

void cache_handle_reply_fail(struct cache_handle_connection *connection, enum alx_code code,
                             const char *text)
{
    cache_handle_send_reply(connection, &(struct cache_handle_reply){.code = (uint32_t)code}, text,
                            NULL);
}

void cache_handle_release(struct cache_handle_connection *connection, struct cache_handle *handle)
{
    if (handle->file != NULL) {
        if (handle->withheld) {
            store_report_file(handle->file); /* the master knows it by now, or never will */
        }
        store_close_handle(handle->file);
    }
    if (atomic_load(&connection->server->stopping)) { /* the whole host may be going down */
        staging_leave(handle->staging);
    } else {
        staging_abort(handle->staging);
    }
    if (handle->writes) {
        worker_write_end(connection->server->worker);
    }
    fetch_source_unref(handle->source);
    free(handle->left);
    handle->left = NULL;
    handle->file = NULL;
    handle->staging = NULL;
    handle->source = NULL;
    cache_handle_forget(connection, handle);
}

/* --- Jobs --- */

/* Release the job's resources, reply with @error if set, and resume polling the connection. */
void cache_handle_finish_job(struct cache_handle_connection *connection,
                             const struct alx_error *error)
{
    store_put(connection->file);
    fetch_source_unref(connection->source);
    connection->file = NULL;
    connection->source = NULL;
    if (error != NULL) {
        cache_handle_reply_fail(connection, error->code, error->message);
    }
    connection->handle = NULL;
    cache_handle_job_end(connection);
}

void cache_handle_start_job(struct cache_handle_connection *connection, struct pool *pool,
                            void (*run)(struct pool_job *job))
{
    struct alx_error err = {0};

    connection->job.run = run;
    cache_handle_job_begin(connection);
    if (pool_submit(pool, &connection->job, &err) != ALX_OK) {
        cache_handle_finish_job(connection, &err);
    }
}

/* --- OPEN --- */

static struct file_facts facts_of(const struct cache_handle_connection *connection)
{
    const struct cache_handle_request *request = &connection->request;

    return (struct file_facts){
        .file_id = request->file_id,
        .length_bytes = request->length_bytes,
        .block_size_bytes = request->block_size_bytes,
        .ufs_path = request->path_bytes > 0 ? connection->path : NULL,
        .mount_id = request->mount_id,
    };
}

bool cache_handle_good_open(const struct cache_handle_request *request)
{
    return request->file_id <= INT64_MAX && id_is_file(request->file_id) &&
           request->length_bytes <= LIMIT_FILE_BYTES && request->block_size_bytes > 0 &&
           request->block_size_bytes <= LIMIT_BLOCK_BYTES;
}

/* Count an open. A prefetched file is not a hit. */
static void count_open(struct worker *worker, const struct file_facts *facts,
                       struct cache_file *file, bool cached)
{
    bool prefetched = store_take_prefetched(file);

    metric_add(worker->metrics.handles_opened, 1);
    metric_add(worker->metrics.handles_prefetched, prefetched);
    store_count_read(worker->store, facts->mount_id, facts->ufs_path, cached && !prefetched);
}

struct cache_handle *cache_handle_take_complete(struct cache_handle_connection *connection,
                                                const struct file_facts *facts,
                                                struct cache_handle_reply *out_reply, int *out_fd)
{
    struct worker *worker = connection->server->worker;
    struct cache_file *file = store_open_complete_handle(worker->store, facts, out_fd);
    struct alx_error ignored; /* the slow path reports it */
    struct cache_handle *handle = file == NULL ? NULL : cache_handle_new(connection, &ignored);

    if (handle != NULL) {
        struct cache_facts cached = cache_file_facts(file);

        handle->file = file;
        handle->file_id = facts->file_id;
        handle->complete = true;
        *out_reply = (struct cache_handle_reply){
            .cache_handle_id = cache_handle_id_of(connection, handle),
            .flags = CACHE_HANDLE_COMPLETE | (cached.transient ? CACHE_HANDLE_TRANSIENT : 0),
            .page_bytes = cached.page_bytes,
            .fd_count = 1,
        };
        count_open(worker, facts, file, true);
    } else if (file != NULL) {
        store_close_handle(file);
        store_put(file);
    }
    return handle;
}

/* Reply immediately and return true if the file is fully cached. */
static bool open_fast(struct cache_handle_connection *connection)
{
    const struct file_facts facts = facts_of(connection);
    struct cache_handle_reply reply;
    int fd;
    struct cache_handle *handle = cache_handle_take_complete(connection, &facts, &reply, &fd);

    if (handle != NULL) {
        cache_handle_send_reply(connection, &reply, NULL, &fd);
        store_put(handle->file);
    }
    return handle != NULL;
}

static void open_failed(struct cache_handle_connection *connection, struct alx_error *err);

/* Grant a handle for connection->file, which may be only partly cached. */
static void grant_handle(struct cache_handle_connection *connection)
{
    struct cache_file *file = connection->file;
    struct alx_error err = {0};
    struct cache_handle *handle = cache_handle_new(connection, &err);
    struct cache_facts cached = cache_file_facts(file);
    const struct file_facts facts = facts_of(connection);
    struct cache_handle_reply reply = {.page_bytes = cached.page_bytes, .fd_count = 1};
    int fds[CACHE_HANDLE_FDS_MAX] = {-1, -1, -1};
    enum alx_code code = ALX_OK;

    if (handle == NULL) {
        cache_handle_finish_job(connection, &err);
        return;
    }
    store_open_handle(file);
    handle->file = file;
    handle->file_id = cached.file_id;
    handle->complete = cached.complete;
    if (!handle->complete) {
        code = cache_file_materialize(file, &err);
    }
    if (code == ALX_OK) {
        code = cache_file_fd(file, &fds[0], &err);
    }
    if (code == ALX_OK && !handle->complete) {
        code = store_handle_map(file, &fds[1], &err);
        reply.fd_count = 2;
    }
    if (code == ALX_OK && !handle->complete && connection->source != NULL &&
        (connection->request.flags & CACHE_HANDLE_HOLD) != 0) {
        fds[2] = fetch_source_fd(connection->source, file);
        reply.fd_count += fds[2] >= 0;
    }
    if (code != ALX_OK) {
        cache_handle_release(connection, handle);
        open_failed(connection, &err);
        return;
    }
    if (!handle->complete) {
        handle->source = connection->source;
        connection->source = NULL;
    }
    reply.cache_handle_id = cache_handle_id_of(connection, handle);
    reply.flags = (handle->complete ? CACHE_HANDLE_COMPLETE : 0) |
                  (cache_file_facts(file).transient ? CACHE_HANDLE_TRANSIENT : 0);
    cache_handle_send_reply(connection, &reply, NULL, fds);
    if (fds[2] >= 0) {
        (void)close(fds[2]); /* whether or not it was sent */
    }
    count_open(connection->server->worker, &facts, file, connection->cached);
    cache_handle_finish_job(connection, NULL);
}

static void open_job(struct pool_job *job);
static void resolve_job(struct pool_job *job);

/* Resubmit the job to a pool that may block on the source's UFS. */
static void resubmit_open(struct cache_handle_connection *connection)
{
    struct mount *mount = fetch_source_mount_if_known(connection->source);
    struct pool *pool = mount != NULL ? mount_pool(mount) : connection->server->worker->lookup_pool;
    struct alx_error err = {0};

    connection->job.run = mount != NULL ? open_job : resolve_job;
    if (pool_submit(pool, &connection->job, &err) != ALX_OK) {
        cache_handle_finish_job(connection, &err);
    }
}

static void open_failed(struct cache_handle_connection *connection, struct alx_error *err)
{
    if (err->code == ALX_ABORTED && connection->source != NULL && !connection->again) {
        connection->again = true;
        store_put(connection->file);
        connection->file = NULL;
        resubmit_open(connection);
        return;
    }
    if (err->code == ALX_RESOURCE_EXHAUSTED) {
        err->code = ALX_NOT_FOUND; /* not cacheable now: the client reads through gRPC */
    }
    cache_handle_finish_job(connection, err);
}

static void open_fetched(struct fetch *fetch, const struct alx_error *error)
{
    struct cache_handle_connection *connection =
        container_of(fetch, struct cache_handle_connection, fetch);
    struct alx_error err;

    if (error == NULL) {
        grant_handle(connection);
    } else {
        err = *error;
        open_failed(connection, &err);
    }
}

/* Runs in the mount's pool, where it may block on the UFS, or in the disk pool. */
static void open_job(struct pool_job *job)
{
    struct cache_handle_connection *connection =
        container_of(job, struct cache_handle_connection, job);
    const struct cache_handle_request *request = &connection->request;
    struct worker *worker = connection->server->worker;
    struct file_facts facts = facts_of(connection);
    struct fetch_inline result;
    struct alx_error err = {0};
    bool from_ufs = connection->source != NULL;
    uint64_t in_open;

    connection->file = store_get(worker->store, facts.file_id);
    if (connection->file != NULL && !store_matches(connection->file, &facts)) {
        store_put(connection->file);
        connection->file = NULL;
    }
    if (connection->file == NULL && (request->flags & CACHE_HANDLE_ELSEWHERE) != 0) {
        (void)alx_fail(&err, ALX_NOT_FOUND, "another worker has file %" PRIu64, facts.file_id);
        cache_handle_finish_job(connection, &err);
        return;
    }
    if (connection->file == NULL && (!from_ufs || (request->flags & CACHE_HANDLE_NO_CACHE) != 0)) {
        (void)alx_fail(&err, ALX_NOT_FOUND, "nothing of file %" PRIu64 " is cached on this worker",
                       facts.file_id);
        cache_handle_finish_job(connection, &err);
        return;
    }
    store_put(connection->file);
    connection->file = NULL;
    if (store_obtain(worker->store, &facts, &connection->file, &err) != ALX_OK) {
        err.code = ALX_NOT_FOUND;
        cache_handle_finish_job(connection, &err);
        return;
    }
    if (from_ufs && facts.length_bytes <= CACHE_HANDLE_FETCH_IN_OPEN_BYTES &&
        fetch_run_inline(worker->fetcher, connection->file, connection->source, &result)) {
        if (result.code != ALX_OK) {
            open_failed(connection, &result.error);
            return;
        }
    }
    /* OPEN waits for all pages of a file up to this length. The limit is higher for pages that only
     * need verification. Without a UFS there is no limit, since nothing can be fetched later. */
    in_open = !from_ufs ? UINT64_MAX
              : store_page_state(connection->file, 0) == PAGE_UNVERIFIED
                  ? CACHE_HANDLE_VERIFY_IN_OPEN_BYTES
                  : CACHE_HANDLE_FETCH_IN_OPEN_BYTES;
    if (facts.length_bytes > in_open) {
        /* The path may now belong to another file. Fail the open rather than a later read. */
        if (from_ufs && fetch_source_check(connection->source, connection->file, &err) != ALX_OK) {
            open_failed(connection, &err);
        } else {
            grant_handle(connection);
        }
        return;
    }
    connection->fetch = (struct fetch){
        .fetcher = worker->fetcher,
        .file = connection->file,
        .source = connection->source,
        .count = cache_file_facts(connection->file).page_count,
        .done = open_fetched,
    };
    fetch_start(&connection->fetch);
}

/* Resolve the mount in the lookup pool, then continue in the mount's pool. */
static void resolve_job(struct pool_job *job)
{
    struct cache_handle_connection *connection =
        container_of(job, struct cache_handle_connection, job);
    struct mount *mount = NULL;
    struct alx_error err = {0};
    enum alx_code code = fetch_source_mount(connection->source, &mount, &err);

    if (code == ALX_OK) {
        connection->job.run = open_job;
        code = pool_submit(mount_pool(mount), &connection->job, &err);
    }
    if (code != ALX_OK) {
        cache_handle_finish_job(connection, &err);
    }
}

static bool is_fully_cached(struct cache_handle_connection *connection)
{
    struct file_facts facts = facts_of(connection);
    struct cache_file *file =
        store_get(connection->server->worker->store, connection->request.file_id);
    bool whole = file != NULL && store_matches(file, &facts) && cache_file_facts(file).whole;

    store_put(file);
    return whole;
}

/* Open a file that was just committed, which the master may not know yet. Runs in a pool. */
static void open_committed(struct pool_job *job)
{
    struct cache_handle_connection *connection =
        container_of(job, struct cache_handle_connection, job);
    struct alx_error err = {0};

    connection->file = store_get(connection->server->worker->store, connection->request.file_id);
    if (connection->file != NULL && cache_file_facts(connection->file).complete) {
        grant_handle(connection);
        return;
    }
    (void)alx_fail(&err, ALX_NOT_FOUND, "file %" PRIu64 " is not being written on this host",
                   connection->request.file_id);
    cache_handle_finish_job(connection, &err);
}

/* Open a file that is being written. The handle holds nothing: the descriptor keeps the data
 * alive. */
static void open_incomplete(struct cache_handle_connection *connection)
{
    struct worker *worker = connection->server->worker;
    struct cache_handle_reply reply = {.flags = CACHE_HANDLE_COMPLETE, .fd_count = 1};
    struct alx_error err = {0};
    struct cache_handle *handle;
    int fd = -1;

    if (staging_open_incomplete(worker->store, connection->request.file_id, &fd, &err) != ALX_OK) {
        cache_handle_start_job(connection, worker->disk_pool, open_committed);
        return;
    }
    handle = cache_handle_new(connection, &err);
    if (handle == NULL) {
        cache_handle_reply_fail(connection, err.code, err.message);
    } else {
        reply.cache_handle_id = cache_handle_id_of(connection, handle);
        cache_handle_send_reply(connection, &reply, NULL, &fd);
    }
    (void)close(fd); /* whether or not it was sent */
}

static void handle_open(struct cache_handle_connection *connection)
{
    const struct cache_handle_request *request = &connection->request;
    struct worker *worker = connection->server->worker;

    if (!cache_handle_good_open(request)) {
        cache_handle_reply_fail(connection, ALX_INVALID_ARGUMENT,
                                "OPEN: a number is out of its range");
        return;
    }
    if ((request->flags & CACHE_HANDLE_INCOMPLETE) != 0) {
        connection->cached = true;
        open_incomplete(connection);
        return;
    }
    if (request->length_bytes == 0) {
        cache_handle_reply_fail(connection, ALX_NOT_FOUND, "an empty file has no cache handle");
        return;
    }
    if (open_fast(connection)) {
        return;
    }
    metric_add(worker->metrics.handles_missed, 1);
    connection->again = false;
    connection->cached = is_fully_cached(connection);
    if (request->path_bytes > 0) {
        connection->source = fetch_source_new(worker->fetcher, request->mount_id, connection->path,
                                              request->content_hash);
        if (connection->source == NULL) {
            cache_handle_reply_fail(connection, ALX_RESOURCE_EXHAUSTED, "OPEN: out of memory");
            return;
        }
    }
    /* A fully cached file must not queue behind a dead UFS. Its source is needed only if a checksum
     * fails. */
    if (connection->source == NULL || connection->cached) {
        cache_handle_start_job(connection, worker->disk_pool, open_job);
        return;
    }
    cache_handle_job_begin(connection);
    resubmit_open(connection);
}

/* --- FETCH --- */

static void reply_fetched(struct cache_handle_connection *connection, struct cache_handle *handle)
{
    struct cache_handle_reply reply = {.cache_handle_id = connection->request.cache_handle_id};

    handle->complete = handle->complete || cache_file_facts(handle->file).complete;
    reply.flags = handle->complete ? CACHE_HANDLE_COMPLETE : 0;
    cache_handle_send_reply(connection, &reply, NULL, NULL);
}

static void cache_handle_fetched(struct fetch *fetch, const struct alx_error *error)
{
    struct cache_handle_connection *connection =
        container_of(fetch, struct cache_handle_connection, fetch);

    struct alx_error err;

    if (error == NULL) {
        reply_fetched(connection, connection->handle);
        cache_handle_finish_job(connection, NULL);
        return;
    }
    err = *error;
    if (err.code == ALX_ABORTED && err.posix == ESTALE) {
        err.code = ALX_NOT_FOUND; /* evicted while open: the client reads through gRPC */
    }
    cache_handle_finish_job(connection, &err);
}

/* Read ahead for a sequential reader that now requests @offset to @end. It still counts as
 * sequential if it skips cached data within the readahead window, or reads slightly out of
 * order. */
static void read_ahead(struct cache_handle_connection *connection, struct cache_handle *handle,
                       uint64_t offset, uint64_t end)
{
    struct cache_facts cached = cache_file_facts(handle->file);
    uint64_t most =
        handle->readahead_end > handle->next_offset ? handle->readahead_end : handle->next_offset;
    bool in_order = offset + ORDER_SLACK_BYTES >= handle->next_offset && offset <= most;
    uint64_t ahead_bytes, to, from;

    handle->next_offset = in_order && handle->next_offset > end ? handle->next_offset : end;
    if (!in_order) {
        handle->order_begin = offset;
        handle->readahead_end = 0;
        return;
    }
    if (handle->source == NULL || end >= cached.length_bytes) {
        return;
    }
    ahead_bytes = fetch_readahead_bytes(handle->source, end - handle->order_begin);
    to = end + ahead_bytes < cached.length_bytes ? end + ahead_bytes : cached.length_bytes;
    from = offset > handle->readahead_end ? offset : handle->readahead_end;
    if (to <= from ||
        (handle->readahead_end > end && to < cached.length_bytes && to - from < ahead_bytes / 2)) {
        return; /* batch readahead into large requests */
    }
    fetch_readahead(
        connection->server->worker->fetcher, handle->file, handle->source,
        (uint32_t)(from / cached.page_bytes),
        (uint32_t)((to + cached.page_bytes - 1) / cached.page_bytes - from / cached.page_bytes));
    handle->readahead_end = to;
}

/* Return how many of the @count requested pages the reply waits for. For a local UFS wait for all,
 * since they arrive quickly and a reply per page would cost more. */
static uint32_t pages_awaited(struct cache_handle_connection *connection,
                              struct cache_handle *handle, uint32_t first, uint32_t count)
{
    const struct cache_handle_request *request = &connection->request;
    uint64_t page_bytes = cache_file_facts(handle->file).page_bytes;
    struct mount *mount =
        handle->source != NULL ? fetch_source_mount_if_known(handle->source) : NULL;
    uint64_t needed;

    if (mount == NULL || mount_inflight_limit(mount) == NULL || request->needed_bytes == 0 ||
        request->needed_bytes >= request->length_bytes ||
        request->length_bytes > ORDER_SLACK_BYTES) {
        return count;
    }
    fetch_readahead(connection->server->worker->fetcher, handle->file, handle->source, first,
                    count);
    needed = (request->offset_bytes + request->needed_bytes + page_bytes - 1) / page_bytes - first;
    return needed < count ? (uint32_t)needed : count;
}

static void handle_fetch(struct cache_handle_connection *connection, struct cache_handle *handle)
{
    const struct cache_handle_request *request = &connection->request;
    struct worker *worker = connection->server->worker;
    struct cache_facts cached;
    uint64_t length, page_bytes, end;
    uint32_t first, count;

    if (handle->file == NULL) {
        cache_handle_reply_fail(connection, ALX_INVALID_ARGUMENT,
                                "FETCH: the cache handle is for writing");
        return;
    }
    cached = cache_file_facts(handle->file);
    length = cached.length_bytes;
    page_bytes = cached.page_bytes;
    if (request->offset_bytes >= length || request->length_bytes == 0) {
        reply_fetched(connection, handle);
        return;
    }
    end = request->length_bytes < length - request->offset_bytes
              ? request->offset_bytes + request->length_bytes
              : length;
    first = (uint32_t)(request->offset_bytes / page_bytes);
    count = (uint32_t)((end + page_bytes - 1) / page_bytes) - first;
    read_ahead(connection, handle, request->offset_bytes, end);
    count = pages_awaited(connection, handle, first, count);
    if (store_first_not_ready(handle->file, first, count) == first + count) {
        reply_fetched(connection, handle);
        return;
    }
    connection->handle = handle;
    connection->file = handle->file;
    store_ref(handle->file);
    connection->source = handle->source != NULL ? fetch_source_ref(handle->source) : NULL;
    connection->fetch = (struct fetch){
        .fetcher = worker->fetcher,
        .file = connection->file,
        .source = connection->source,
        .first = first,
        .count = count,
        .done = cache_handle_fetched,
    };
    cache_handle_job_begin(connection);
    fetch_start(&connection->fetch);
}

/* --- Dispatch --- */

static void handle_read_again(struct cache_handle_connection *connection)
{
    struct cache_handle_reply reply = {0};
    uint64_t file_id;

    for (size_t at = 0; at < connection->request.path_bytes; at += CACHE_HANDLE_ID_DIGITS) {
        /* The terminating NUL is not a digit, so parsing stops there. */
        if (!cache_handle_get_id(connection->path + at, &file_id)) {
            cache_handle_reply_fail(connection, ALX_INVALID_ARGUMENT,
                                    "READ_AGAIN: malformed id list");
            return;
        }
        if (!store_note_read(connection->server->worker->store, file_id)) {
            reply.flags = CACHE_HANDLE_BROKEN;
        }
    }
    cache_handle_send_reply(connection, &reply, NULL, NULL);
}

static void handle_departures(struct cache_handle_connection *connection)
{
    const struct cache_handle_reply reply = {.fd_count = 1};
    int fd = store_departures_fd(connection->server->worker->store);

    cache_handle_send_reply(connection, &reply, NULL, &fd);
}

/* Close @handle, which is NULL if it is unknown, and the handles whose ids follow the request. */
static void handle_close(struct cache_handle_connection *connection, struct cache_handle *handle)
{
    struct cache_handle_reply reply = {.cache_handle_id = connection->request.cache_handle_id};
    uint64_t id;

    if (handle != NULL) {
        cache_handle_release(connection, handle);
    }
    for (const char *at = connection->path; cache_handle_get_id(at, &id);
         at += CACHE_HANDLE_ID_DIGITS) {
        struct cache_handle *other = cache_handle_find(connection, id);

        if (other != NULL) {
            cache_handle_release(connection, other);
        }
    }
    if (handle == NULL) {
        cache_handle_reply_fail(connection, ALX_FAILED_PRECONDITION, "unknown cache handle");
    } else {
        cache_handle_send_reply(connection, &reply, NULL, NULL);
    }
}

void cache_handle_dispatch(struct cache_handle_connection *connection)
{
    static const struct {
        void (*serve)(struct cache_handle_connection *connection);
        void (*serve_handle)(struct cache_handle_connection *connection,
                             struct cache_handle *handle);
    } ops[CACHE_HANDLE_OPS] = {
        [CACHE_HANDLE_OPEN] = {.serve = handle_open},
        [CACHE_HANDLE_CREATE] = {.serve = cache_handle_serve_create},
        [CACHE_HANDLE_READ_AGAIN] = {.serve = handle_read_again},
        [CACHE_HANDLE_PREFETCH] = {.serve = cache_handle_serve_prefetch},
        [CACHE_HANDLE_OPEN_MANY] = {.serve = cache_handle_serve_open_many},
        [CACHE_HANDLE_DEPARTURES] = {.serve = handle_departures},
        [CACHE_HANDLE_FETCH] = {.serve_handle = handle_fetch},
        [CACHE_HANDLE_RESERVE] = {.serve_handle = cache_handle_serve_reserve},
        [CACHE_HANDLE_COMMIT] = {.serve_handle = cache_handle_serve_commit},
        [CACHE_HANDLE_KEEP] = {.serve_handle = cache_handle_serve_keep},
        [CACHE_HANDLE_CLOSE] = {.serve_handle = handle_close},
    };
    uint32_t op = connection->request.op;
    struct cache_handle *handle =
        cache_handle_find(connection, connection->request.cache_handle_id);

    if (op < CACHE_HANDLE_OPEN || op >= CACHE_HANDLE_OPS) {
        cache_handle_reply_fail(connection, ALX_UNIMPLEMENTED, "an unknown request");
    } else if (ops[op].serve != NULL) {
        ops[op].serve(connection);
    } else if (handle != NULL || op == CACHE_HANDLE_CLOSE) {
        ops[op].serve_handle(connection, handle);
    } else {
        cache_handle_reply_fail(connection, ALX_FAILED_PRECONDITION, "unknown cache handle");
    }
}
