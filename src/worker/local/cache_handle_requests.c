/* The requests of the lease socket. The server's thread answers what needs no waiting, above all the
 * OPEN of a complete file. Any other request becomes a job, which answers when it is done.
 *
 * Reading: OPEN brings a small file whole, and leases a large one as it is. FETCH brings missing pages.
 * Writing: see cache_handle_writes.c. */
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

/* How far a reader in order may step back: the kernel asks for several pieces at a time. */
#define ORDER_SLACK_BYTES (8u << 20)

/* --- Answers --- */

/* Leases count among the worker's calls. */
static void count(const struct lease_connection *connection, enum alx_code code)
{
    static struct log_rate slow_rate;
    const struct worker *worker = connection->server->worker;
    const struct lease_request *request = &connection->request;
    uint64_t ns = clock_elapsed(clock_mono_ns(clock_real()), connection->began_ns);
    struct trace_waits waits = {0};
    char waited[TRACE_TEXT_BYTES], file[32] = "";
    bool known = request->op >= LEASE_OPEN && request->op < LEASE_OPS;
    bool has_path =
        connection->path[0] != '\0' && /* others have lists in its place */
        (request->op == LEASE_OPEN || request->op == LEASE_CREATE || request->op == LEASE_KEEP);

    if (known) {
        metric_record_ns(worker->metrics.leases[request->op], ns);
    }
    if (worker->slow_ns != 0 && ns >= worker->slow_ns && log_some(&slow_rate)) {
        trace_take_waits(&waits);
        trace_print_waits(&waits, waited);
        if (request->file_id != 0) { /* else it goes by a lease */
            (void)snprintf(file, sizeof(file), " file=%" PRIu64, request->file_id);
        }
        LOG_WARN("event=slow_lease operation=%s%s%s%s code=%s ms=%" PRIu64 "%s",
                 known ? worker_lease_names[request->op] : "unknown", file,
                 has_path ? " path=" : "", has_path ? log_text(connection->path) : "",
                 alx_code_name(code), ns / 1000000u, waited);
    }
}

void lease_answer(struct lease_connection *connection, const struct lease_reply *reply,
                  const char *text, const int *fds)
{
    uint8_t packet[sizeof(*reply) + LEASE_TEXT_MAX_BYTES];
    struct lease_reply head = *reply;
    size_t text_bytes = text != NULL ? strnlen(text, LEASE_TEXT_MAX_BYTES) : 0;
    struct alx_error err = {0};

    count(connection, (enum alx_code)reply->code);
    head.magic = LEASE_MAGIC;
    head.message_bytes = (uint32_t)text_bytes;
    memcpy(packet, &head, sizeof(head));
    if (text_bytes > 0) {
        memcpy(packet + sizeof(head), text, text_bytes);
    }
    if (lease_send(connection->fd, packet, sizeof(head) + text_bytes, fds, head.fd_count, &err) !=
        ALX_OK) {
        LOG_DEBUG("event=lease_answer_lost error=\"%s\" action=hang_up", log_text(err.message));
        /* It reads none of its replies. Waiting for it would hold up all others. */
        (void)shutdown(connection->fd, SHUT_RDWR);
    }
}

void lease_answer_error(struct lease_connection *connection, const struct alx_error *error)
{
    struct lease_reply reply = {.code = (uint32_t)error->code};

    lease_answer(connection, &reply, error->message, NULL);
}

void lease_answer_fail(struct lease_connection *connection, enum alx_code code, const char *text)
{
    struct alx_error err = {0};

    (void)alx_fail(&err, code, "%s", text);
    lease_answer_error(connection, &err);
}

void lease_release(struct lease_connection *connection, struct lease *lease)
{
    if (lease->file != NULL) {
        if (lease->withheld) {
            store_tell(lease->file); /* the master knows it now, or never will */
        }
        store_unlease(lease->file);
    }
    if (atomic_load(&connection->server->stopping)) { /* and perhaps all of this host */
        private_leave(lease->private);
    } else {
        private_abort(lease->private);
    }
    if (lease->writes) {
        worker_write_end(connection->server->worker);
    }
    fetch_source_unref(lease->source);
    free(lease->left);
    lease->left = NULL;
    lease->file = NULL;
    lease->private = NULL;
    lease->source = NULL;
    metric_add(connection->server->worker->metrics.leases_now, -1);
    lease_forget(connection, lease);
}

struct lease *lease_take(struct lease_connection *connection, struct alx_error *err)
{
    struct lease *lease = lease_new(connection, err);

    if (lease != NULL) {
        metric_add(connection->server->worker->metrics.leases_now, 1);
    }
    return lease;
}

/* --- Jobs --- */

/* Gives back what the job held, answers an @error, and listens to the connection again. */
void lease_finish_job(struct lease_connection *connection, const struct alx_error *error)
{
    store_put(connection->file);
    fetch_source_unref(connection->source);
    connection->file = NULL;
    connection->source = NULL;
    if (error != NULL) {
        lease_answer_error(connection, error);
    }
    connection->lease = NULL;
    lease_job_end(connection);
}

void lease_start_job(struct lease_connection *connection, struct pool *pool,
                     void (*run)(struct pool_job *job))
{
    struct alx_error err = {0};

    connection->job.run = run;
    lease_job_begin(connection);
    if (pool_submit(pool, &connection->job, &err) != ALX_OK) {
        lease_finish_job(connection, &err);
    }
}

/* --- OPEN --- */

static struct file_facts facts_of(const struct lease_connection *connection)
{
    const struct lease_request *request = &connection->request;

    return (struct file_facts){
        .file_id = request->file_id,
        .length_bytes = request->length_bytes,
        .block_size_bytes = request->block_size_bytes,
        .ufs_path = request->path_bytes > 0 ? connection->path : NULL,
        .mount_id = request->mount_id,
    };
}

bool lease_good_open(const struct lease_request *request)
{
    return request->file_id <= INT64_MAX && id_is_file(request->file_id) &&
           request->length_bytes <= LIMIT_FILE_BYTES && request->block_size_bytes > 0 &&
           request->block_size_bytes <= LIMIT_BLOCK_BYTES;
}

/* What was fetched ahead for this reader is no hit. */
static void count_open(struct worker *worker, const struct file_facts *facts,
                       struct cache_file *file, bool cached)
{
    bool foreseen = store_take_foreseen(file);

    metric_add(worker->metrics.leases_opened, 1);
    metric_add(worker->metrics.leases_foreseen, foreseen);
    store_count_read(worker->store, facts->mount_id, facts->ufs_path, cached && !foreseen);
}

struct lease *lease_take_complete(struct lease_connection *connection,
                                  const struct file_facts *facts, struct lease_reply *out_reply,
                                  int *out_fd)
{
    struct worker *worker = connection->server->worker;
    struct cache_file *file = store_lease_complete(worker->store, facts, out_fd);
    struct alx_error ignored; /* who asks for the file alone will hear */
    struct lease *lease = file == NULL ? NULL : lease_take(connection, &ignored);

    if (lease != NULL) {
        struct cache_facts cached = cache_file_facts(file);

        lease->file = file;
        lease->file_id = facts->file_id;
        lease->complete = true;
        *out_reply = (struct lease_reply){
            .lease_id = lease_id_of(connection, lease),
            .flags = LEASE_COMPLETE | (cached.passing ? LEASE_PASSING : 0),
            .page_bytes = cached.page_bytes,
            .fd_count = 1,
        };
        count_open(worker, facts, file, true);
    } else if (file != NULL) {
        store_unlease(file);
        store_put(file);
    }
    return lease;
}

/* The file is all here: true, and answered, without any waiting. */
static bool open_fast(struct lease_connection *connection)
{
    const struct file_facts facts = facts_of(connection);
    struct lease_reply reply;
    int fd;
    struct lease *lease = lease_take_complete(connection, &facts, &reply, &fd);

    if (lease != NULL) {
        lease_answer(connection, &reply, NULL, &fd);
        store_put(lease->file);
    }
    return lease != NULL;
}

static void open_failed(struct lease_connection *connection, struct alx_error *err);

/* connection->file is ready to be leased, wholly or in part. */
static void grant(struct lease_connection *connection)
{
    struct cache_file *file = connection->file;
    struct alx_error err = {0};
    struct lease *lease = lease_take(connection, &err);
    struct cache_facts cached = cache_file_facts(file);
    const struct file_facts facts = facts_of(connection);
    struct lease_reply reply = {.page_bytes = cached.page_bytes, .fd_count = 1};
    int fds[LEASE_FDS_MAX] = {-1, -1, -1};
    enum alx_code code = ALX_OK;

    if (lease == NULL) {
        lease_finish_job(connection, &err);
        return;
    }
    store_lease(file);
    lease->file = file;
    lease->file_id = cached.file_id;
    lease->complete = cached.complete;
    if (!lease->complete) {
        code = cache_file_materialize(file, &err);
    }
    if (code == ALX_OK) {
        code = cache_file_fd(file, &fds[0], &err);
    }
    if (code == ALX_OK && !lease->complete) {
        code = store_lease_map(file, &fds[1], &err);
        reply.fd_count = 2;
    }
    if (code == ALX_OK && !lease->complete && connection->source != NULL &&
        (connection->request.flags & LEASE_HOLD) != 0) {
        fds[2] = fetch_source_fd(connection->source, file);
        reply.fd_count += fds[2] >= 0;
    }
    if (code != ALX_OK) {
        lease_release(connection, lease);
        open_failed(connection, &err);
        return;
    }
    if (!lease->complete) {
        lease->source = connection->source;
        connection->source = NULL;
    }
    reply.lease_id = lease_id_of(connection, lease);
    reply.flags = (lease->complete ? LEASE_COMPLETE : 0) |
                  (cache_file_facts(file).passing ? LEASE_PASSING : 0);
    lease_answer(connection, &reply, NULL, fds);
    if (fds[2] >= 0) {
        (void)close(fds[2]); /* it was sent, or not */
    }
    count_open(connection->server->worker, &facts, file, connection->cached);
    lease_finish_job(connection, NULL);
}

static void open_job(struct pool_job *job);
static void resolve_job(struct pool_job *job);

/* To the pool where the UFS of the source may be waited for. */
static void resubmit_open(struct lease_connection *connection)
{
    struct mount *mount = fetch_source_mount_if_known(connection->source);
    struct pool *pool = mount != NULL ? mount_pool(mount) : connection->server->worker->lookup_pool;
    struct alx_error err = {0};

    connection->job.run = mount != NULL ? open_job : resolve_job;
    if (pool_submit(pool, &connection->job, &err) != ALX_OK) {
        lease_finish_job(connection, &err);
    }
}

static void open_failed(struct lease_connection *connection, struct alx_error *err)
{
    if (err->code == ALX_ABORTED && connection->source != NULL && !connection->again) {
        connection->again = true;
        store_put(connection->file);
        connection->file = NULL;
        resubmit_open(connection);
        return;
    }
    if (err->code == ALX_RESOURCE_EXHAUSTED) {
        err->code = ALX_NOT_FOUND; /* not to be cached now: read by gRPC */
    }
    lease_finish_job(connection, err);
}

static void open_fetched(struct fetch *fetch, const struct alx_error *error)
{
    struct lease_connection *connection = container_of(fetch, struct lease_connection, fetch);
    struct alx_error err;

    if (error == NULL) {
        grant(connection);
    } else {
        err = *error;
        open_failed(connection, &err);
    }
}

/* In a pool: the mount's, so that its UFS may be waited for, or the disks'. */
static void open_job(struct pool_job *job)
{
    struct lease_connection *connection = container_of(job, struct lease_connection, job);
    const struct lease_request *request = &connection->request;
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
    if (connection->file == NULL && (request->flags & LEASE_ELSEWHERE) != 0) {
        (void)alx_fail(&err, ALX_NOT_FOUND, "another worker has file %" PRIu64, facts.file_id);
        lease_finish_job(connection, &err);
        return;
    }
    if (connection->file == NULL && (!from_ufs || (request->flags & LEASE_NO_CACHE) != 0)) {
        (void)alx_fail(&err, ALX_NOT_FOUND, "nothing of file %" PRIu64 " is cached on this worker",
                       facts.file_id);
        lease_finish_job(connection, &err);
        return;
    }
    store_put(connection->file);
    connection->file = NULL;
    if (store_obtain(worker->store, &facts, &connection->file, &err) != ALX_OK) {
        err.code = ALX_NOT_FOUND;
        lease_finish_job(connection, &err);
        return;
    }
    if (from_ufs && facts.length_bytes <= LEASE_FETCH_IN_OPEN_BYTES &&
        fetch_run_inline(worker->fetcher, connection->file, connection->source, &result)) {
        if (result.code != ALX_OK) {
            open_failed(connection, &result.error);
            return;
        }
    }
    /* OPEN waits for all pages of a file up to this length. The limit is higher for pages of an
     * earlier life, which are only checked. Without a UFS there is none: nothing can come later. */
    in_open = !from_ufs ? UINT64_MAX
              : store_page_state(connection->file, 0) == PAGE_UNVERIFIED
                  ? LEASE_VERIFY_IN_OPEN_BYTES
                  : LEASE_FETCH_IN_OPEN_BYTES;
    if (facts.length_bytes > in_open) {
        /* The path may belong to another file by now. Then the open fails, not a later read. */
        if (from_ufs && fetch_source_check(connection->source, connection->file, &err) != ALX_OK) {
            open_failed(connection, &err);
        } else {
            grant(connection);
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

/* In the look-up pool: which UFS is it? Then in the pool of that. */
static void resolve_job(struct pool_job *job)
{
    struct lease_connection *connection = container_of(job, struct lease_connection, job);
    struct mount *mount = NULL;
    struct alx_error err = {0};
    enum alx_code code = fetch_source_mount(connection->source, &mount, &err);

    if (code == ALX_OK) {
        connection->job.run = open_job;
        code = pool_submit(mount_pool(mount), &connection->job, &err);
    }
    if (code != ALX_OK) {
        lease_finish_job(connection, &err);
    }
}

static bool all_here(struct lease_connection *connection)
{
    struct file_facts facts = facts_of(connection);
    struct cache_file *file =
        store_get(connection->server->worker->store, connection->request.file_id);
    bool whole = file != NULL && store_matches(file, &facts) && cache_file_facts(file).whole;

    store_put(file);
    return whole;
}

/* In a pool. The writer has just committed it, and the master may not have heard of that yet. */
static void open_committed(struct pool_job *job)
{
    struct lease_connection *connection = container_of(job, struct lease_connection, job);
    struct alx_error err = {0};

    connection->file = store_get(connection->server->worker->store, connection->request.file_id);
    if (connection->file != NULL && cache_file_facts(connection->file).complete) {
        grant(connection);
        return;
    }
    (void)alx_fail(&err, ALX_NOT_FOUND, "nobody writes file %" PRIu64 " on this host",
                   connection->request.file_id);
    lease_finish_job(connection, &err);
}

/* The lease holds nothing: what is being written stays as long as the descriptor. */
static void open_so_far(struct lease_connection *connection)
{
    struct worker *worker = connection->server->worker;
    struct lease_reply reply = {.flags = LEASE_COMPLETE, .fd_count = 1};
    struct alx_error err = {0};
    struct lease *lease;
    int fd = -1;

    if (private_open_so_far(worker->store, connection->request.file_id, &fd, &err) != ALX_OK) {
        lease_start_job(connection, worker->disk_pool, open_committed);
        return;
    }
    lease = lease_take(connection, &err);
    if (lease == NULL) {
        lease_answer_error(connection, &err);
    } else {
        reply.lease_id = lease_id_of(connection, lease);
        lease_answer(connection, &reply, NULL, &fd);
    }
    (void)close(fd); /* it was sent, or not */
}

static void handle_open(struct lease_connection *connection)
{
    const struct lease_request *request = &connection->request;
    struct worker *worker = connection->server->worker;

    if (!lease_good_open(request)) {
        lease_answer_fail(connection, ALX_INVALID_ARGUMENT, "OPEN: a number is out of its range");
        return;
    }
    if ((request->flags & LEASE_SO_FAR) != 0) {
        connection->cached = true;
        open_so_far(connection);
        return;
    }
    if (request->length_bytes == 0) {
        lease_answer_fail(connection, ALX_NOT_FOUND, "an empty file has nothing to lease");
        return;
    }
    if (open_fast(connection)) {
        return;
    }
    metric_add(worker->metrics.leases_missed, 1);
    connection->again = false;
    connection->cached = all_here(connection);
    if (request->path_bytes > 0) {
        connection->source = fetch_source_new(worker->fetcher, request->mount_id, connection->path,
                                              request->content_hash);
        if (connection->source == NULL) {
            lease_answer_fail(connection, ALX_RESOURCE_EXHAUSTED, "OPEN: out of memory");
            return;
        }
    }
    /* What is all here must not wait behind a UFS that is dead; the source is only for a page whose
     * checksum turns out wrong. */
    if (connection->source == NULL || connection->cached) {
        lease_start_job(connection, worker->disk_pool, open_job);
        return;
    }
    lease_job_begin(connection);
    resubmit_open(connection);
}

/* --- FETCH --- */

static void answer_fetched(struct lease_connection *connection, struct lease *lease)
{
    struct lease_reply reply = {.lease_id = connection->request.lease_id};

    lease->complete = lease->complete || cache_file_facts(lease->file).complete;
    reply.flags = lease->complete ? LEASE_COMPLETE : 0;
    lease_answer(connection, &reply, NULL, NULL);
}

static void lease_fetched(struct fetch *fetch, const struct alx_error *error)
{
    struct lease_connection *connection = container_of(fetch, struct lease_connection, fetch);

    struct alx_error err;

    if (error == NULL) {
        answer_fetched(connection, connection->lease);
        lease_finish_job(connection, NULL);
        return;
    }
    err = *error;
    if (err.code == ALX_ABORTED && err.posix == ESTALE) {
        err.code = ALX_NOT_FOUND; /* evicted under the lease: the same bytes are read by gRPC */
    }
    lease_finish_job(connection, &err);
}

/* Bring what a reader in order will want next. @offset to @end is what it asks for now. It may pass over what
 * it finds, up to where it was fetched ahead; and the kernel reads a little out of order. */
static void fetch_on(struct lease_connection *connection, struct lease *lease, uint64_t offset,
                     uint64_t end)
{
    struct cache_facts cached = cache_file_facts(lease->file);
    uint64_t most = lease->ahead_end > lease->next_offset ? lease->ahead_end : lease->next_offset;
    bool in_order = offset + ORDER_SLACK_BYTES >= lease->next_offset && offset <= most;
    uint64_t ahead_bytes, to, from;

    lease->next_offset = in_order && lease->next_offset > end ? lease->next_offset : end;
    if (!in_order) {
        lease->order_begin = offset;
        lease->ahead_end = 0;
        return;
    }
    if (lease->source == NULL || end >= cached.length_bytes) {
        return;
    }
    ahead_bytes = fetch_ahead_bytes(lease->source, end - lease->order_begin);
    to = end + ahead_bytes < cached.length_bytes ? end + ahead_bytes : cached.length_bytes;
    from = offset > lease->ahead_end ? offset : lease->ahead_end;
    if (to <= from ||
        (lease->ahead_end > end && to < cached.length_bytes && to - from < ahead_bytes / 2)) {
        return; /* more at a time, so that requests are large */
    }
    fetch_ahead(
        connection->server->worker->fetcher, lease->file, lease->source,
        (uint32_t)(from / cached.page_bytes),
        (uint32_t)((to + cached.page_bytes - 1) / cached.page_bytes - from / cached.page_bytes));
    lease->ahead_end = to;
}

/* Of the @count pages from @first on that a FETCH asks for: how many its answer waits for. Those of a local store come
 * at once, and an answer for each would cost more than waiting for all. */
static uint32_t pages_awaited(struct lease_connection *connection, struct lease *lease,
                              uint32_t first, uint32_t count)
{
    const struct lease_request *request = &connection->request;
    uint64_t page_bytes = cache_file_facts(lease->file).page_bytes;
    struct mount *mount = lease->source != NULL ? fetch_source_mount_if_known(lease->source) : NULL;
    uint64_t needed;

    if (mount == NULL || mount_flight(mount) == NULL || request->needed_bytes == 0 ||
        request->needed_bytes >= request->length_bytes ||
        request->length_bytes > ORDER_SLACK_BYTES) {
        return count;
    }
    fetch_ahead(connection->server->worker->fetcher, lease->file, lease->source, first, count);
    needed = (request->offset_bytes + request->needed_bytes + page_bytes - 1) / page_bytes - first;
    return needed < count ? (uint32_t)needed : count;
}

static void handle_fetch(struct lease_connection *connection, struct lease *lease)
{
    const struct lease_request *request = &connection->request;
    struct worker *worker = connection->server->worker;
    struct cache_facts cached;
    uint64_t length, page_bytes, end;
    uint32_t first, count;

    if (lease->file == NULL) {
        lease_answer_fail(connection, ALX_INVALID_ARGUMENT, "FETCH: the lease is one of writing");
        return;
    }
    cached = cache_file_facts(lease->file);
    length = cached.length_bytes;
    page_bytes = cached.page_bytes;
    if (request->offset_bytes >= length || request->length_bytes == 0) {
        answer_fetched(connection, lease);
        return;
    }
    end = request->length_bytes < length - request->offset_bytes
              ? request->offset_bytes + request->length_bytes
              : length;
    first = (uint32_t)(request->offset_bytes / page_bytes);
    count = (uint32_t)((end + page_bytes - 1) / page_bytes) - first;
    fetch_on(connection, lease, request->offset_bytes, end);
    count = pages_awaited(connection, lease, first, count);
    if (store_first_not_ready(lease->file, first, count) == first + count) {
        answer_fetched(connection, lease);
        return;
    }
    connection->lease = lease;
    connection->file = lease->file;
    store_ref(lease->file);
    connection->source = lease->source != NULL ? fetch_source_ref(lease->source) : NULL;
    connection->fetch = (struct fetch){
        .fetcher = worker->fetcher,
        .file = connection->file,
        .source = connection->source,
        .first = first,
        .count = count,
        .done = lease_fetched,
    };
    lease_job_begin(connection);
    fetch_start(&connection->fetch);
}

/* --- All --- */

static void handle_read_again(struct lease_connection *connection)
{
    struct lease_reply reply = {0};
    uint64_t file_id;

    for (size_t at = 0; at < connection->request.path_bytes; at += LEASE_ID_DIGITS) {
        /* The path ends with a NUL, which is no digit. */
        if (!lease_get_id(connection->path + at, &file_id)) {
            lease_answer_fail(connection, ALX_INVALID_ARGUMENT,
                              "READ_AGAIN: what follows are no ids");
            return;
        }
        if (!store_note_read(connection->server->worker->store, file_id)) {
            reply.flags = LEASE_BROKEN;
        }
    }
    lease_answer(connection, &reply, NULL, NULL);
}

static void handle_departures(struct lease_connection *connection)
{
    const struct lease_reply reply = {.fd_count = 1};
    int fd = store_departures_fd(connection->server->worker->store);

    lease_answer(connection, &reply, NULL, &fd);
}

static void handle_close(struct lease_connection *connection, struct lease *lease)
{
    struct lease_reply reply = {.lease_id = connection->request.lease_id};
    uint64_t id;

    lease_release(connection, lease);
    for (const char *at = connection->path; lease_get_id(at, &id); at += LEASE_ID_DIGITS) {
        lease = lease_find(connection, id);
        if (lease != NULL) {
            lease_release(connection, lease);
        }
    }
    lease_answer(connection, &reply, NULL, NULL);
}

void lease_handle(struct lease_connection *connection)
{
    const struct lease_request *request = &connection->request;
    struct lease *lease;

    if (request->op == LEASE_OPEN) {
        handle_open(connection);
        return;
    }
    if (request->op == LEASE_CREATE) {
        lease_handle_create(connection);
        return;
    }
    if (request->op == LEASE_READ_AGAIN) {
        handle_read_again(connection);
        return;
    }
    if (request->op == LEASE_AHEAD) {
        lease_handle_ahead(connection);
        return;
    }
    if (request->op == LEASE_OPEN_MANY) {
        lease_handle_open_many(connection);
        return;
    }
    if (request->op == LEASE_DEPARTURES) {
        handle_departures(connection);
        return;
    }
    lease = lease_find(connection, request->lease_id);
    if (lease == NULL) {
        lease_answer_fail(connection, ALX_FAILED_PRECONDITION, "this lease is not held here");
        return;
    }
    switch (request->op) {
    case LEASE_FETCH:
        handle_fetch(connection, lease);
        break;
    case LEASE_RESERVE:
        lease_handle_reserve(connection, lease);
        break;
    case LEASE_COMMIT:
        lease_handle_commit(connection, lease);
        break;
    case LEASE_KEEP:
        lease_handle_keep(connection, lease);
        break;
    case LEASE_CLOSE:
        handle_close(connection, lease);
        break;
    default:
        lease_answer_fail(connection, ALX_UNIMPLEMENTED, "an unknown request");
        break;
    }
}
