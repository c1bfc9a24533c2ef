/* ListStatus: a stream of messages of up to some thousand FileInfos. A short listing is sent at
 * once. The rest is produced in the listing pool, with backpressure: the producer pauses when a few
 * MiB are queued, and the RPC loop resumes it. During a recursive load, the loading thread sends
 * what is already final.
 *
 *   IDLE -> RUNNING -> PAUSING -> PAUSED -> RUNNING ...
 *
 * The call ends in RUNNING. In PAUSED the producer must not touch the stream, which another thread
 * may finish. The loop turns PAUSING into WOKEN to keep the producer running. */
#include "master/fs/fs_service.h"

#include <stdatomic.h>

#include "master/fs/lister.h"

#define FIRST_ITEMS 500u           /* packed on the RPC loop */
#define MESSAGE_BYTES (1u << 20)   /* approximate size of a message */
#define QUEUE_BYTES_MAX (4u << 20) /* the producer pauses at this backlog */
#define SETTLED_BYTES (64u << 10)  /* minimum message size during a load */

enum list_phase { LIST_IDLE, LIST_RUNNING, LIST_PAUSING, LIST_WOKEN, LIST_PAUSED };

struct list_stream {
    struct fs_call *call; /* NULL until the request is there */
    struct lister *lister;
    struct buf message;
    size_t items; /* in @message */
    size_t items_max;
    _Atomic int phase;
};

void fs_list_on_message(void *service, struct rpc_call *rpc, struct rpc_bytes message)
{
    struct list_stream *stream;

    if (rpc_call_state(rpc) != NULL) {
        return; /* only one request is allowed; ignore others */
    }
    stream = arena_zalloc(rpc_call_arena(rpc), sizeof(*stream));
    if (stream == NULL) {
        rpc_call_fail_memory(rpc);
        return;
    }
    rpc_call_set_state(rpc, stream);
    fs_call_start(service, rpc, message);
}

void fs_list_on_half_close(void *service, struct rpc_call *rpc)
{
    (void)service;
    if (rpc_call_state(rpc) == NULL) {
        rpc_call_fail_with(rpc, ALX_INVALID_ARGUMENT, "ListStatus: no request came");
    }
}

static void stream_end(struct list_stream *stream)
{
    struct fs_call *call = stream->call;

    lister_free(stream->lister);
    stream->lister = NULL; /* the handler may restart */
    buf_deinit(&stream->message);
    stream->items = 0;
    if (call->err.code != ALX_OK) {
        fs_fail(call);
        return;
    }
    if (fs_end(call)) {
        rpc_call_finish(call->rpc);
    } else {
        rpc_call_fail(call->rpc, &call->err);
    }
}

static void stream_send(struct list_stream *stream)
{
    if (stream->items == 0) {
        return;
    }
    rpc_call_send_bytes(stream->call->rpc,
                        (struct rpc_bytes){.data = stream->message.data,
                                           .length_bytes = stream->message.length_bytes});
    buf_clear(&stream->message);
    stream->items = 0;
}

/* Fill the message; true when the listing is over, or failed. */
static bool stream_fill(struct list_stream *stream, size_t items_max)
{
    size_t items = 0;
    bool end = true;

    if (rpc_call_cancelled(stream->call->rpc)) {
        return true;
    }
    if (lister_fill(stream->lister, 0x0A, items_max, MESSAGE_BYTES, &stream->message, &items, &end,
                    &stream->call->err) != ALX_OK) {
        return true;
    }
    stream->items += items;
    return end;
}

/* Try to pause. Returns true if the RPC loop now owns the stream. */
static bool try_pause(struct list_stream *stream)
{
    struct rpc_call *rpc = stream->call->rpc;
    int pausing = LIST_PAUSING;

    atomic_store(&stream->phase, LIST_PAUSING);
    /* The queue may have drained before the loop could see PAUSING. */
    if (rpc_call_queued_bytes(rpc) >= QUEUE_BYTES_MAX && !rpc_call_cancelled(rpc) &&
        atomic_compare_exchange_strong(&stream->phase, &pausing, LIST_PAUSED)) {
        return true;
    }
    atomic_store(&stream->phase, LIST_RUNNING);
    return false;
}

static void produce_job(struct pool_job *job)
{
    struct fs_call *call = container_of(job, struct fs_call, job);
    struct list_stream *stream = call->state;

    for (;;) {
        bool end = stream_fill(stream, stream->items_max - stream->items);

        stream_send(stream);
        if (end) {
            stream_end(stream);
            return;
        }
        if (rpc_call_queued_bytes(call->rpc) >= QUEUE_BYTES_MAX && try_pause(stream)) {
            return;
        }
    }
}

static void submit_producer(struct list_stream *stream)
{
    struct fs_call *call = stream->call;

    call->job.run = produce_job;
    if (pool_submit(call->master->lists, &call->job, &call->err) != ALX_OK) {
        stream_end(stream);
    }
}

/* After a cancellation, the producer sees that and ends. */
void fs_list_resume(void *service, struct rpc_call *rpc)
{
    struct list_stream *stream = rpc_call_state(rpc);
    int pausing = LIST_PAUSING, paused = LIST_PAUSED;

    (void)service;
    if (stream == NULL || atomic_compare_exchange_strong(&stream->phase, &pausing, LIST_WOKEN)) {
        return;
    }
    if (atomic_compare_exchange_strong(&stream->phase, &paused, LIST_RUNNING)) {
        submit_producer(stream);
    }
}

enum alx_code fs_new_lister(struct fs_call *call, struct lister_options *options,
                            struct lister **out_lister)
{
    struct namespace_lookup found;
    enum alx_code code;

    namespace_rdlock(call->master->ns);
    code = fs_walk(call, call->path, FS_FOLLOW, &found);
    namespace_rdunlock(call->master->ns);
    options->path = call->path;
    options->shown_path = fs_requested_path(call, call->path);
    options->show_links = call->links != ALLUXD__POSIX__LINKS__LINKS_HIDDEN;
    return code != ALX_OK
               ? code
               : lister_new(call->master, &call->caller, options, out_lister, &call->err);
}

static struct lister_options options_of(const struct fs_call *call)
{
    const Alluxio__Grpc__File__ListStatusPOptions *options =
        ((const Alluxio__Grpc__File__ListStatusPRequest *)call->request)->options;

    return (struct lister_options){.recursive = options != NULL && options->recursive,
                                   .leave_out_mount = options != NULL && options->excludemountinfo};
}

static void stream_begin(struct list_stream *stream, struct fs_call *call)
{
    stream->call = call;
    stream->items_max = (size_t)conf_int(
        call->master->conf, CONF_ALLUXIO_MASTER_FILESYSTEM_LISTSTATUS_RESULT_MESSAGE_LENGTH);
    stream->items_max = stream->items_max == 0 ? 1 : stream->items_max;
    call->state = stream;
}

/* Send the tree up to @path, which is final. list_fresh() handles any backlog and errors. */
static void list_settled(struct fs_call *call, const char *path)
{
    struct list_stream *stream = rpc_call_state(call->rpc);
    struct namespace_lookup found;
    bool directory;

    if (call->err.code != ALX_OK) {
        return; /* continuing could leave gaps in the listing */
    }
    if (stream->lister == NULL) {
        struct lister_options options = options_of(call);

        namespace_rdlock(call->master->ns);
        namespace_lookup(call->master->ns, call->path, NULL, NULL, &found);
        directory =
            found.found && found.inode.directory; /* not a link, which would restart the call */
        namespace_rdunlock(call->master->ns);
        options.path = call->path;
        options.shown_path = fs_requested_path(call, call->path);
        options.show_links = call->links != ALLUXD__POSIX__LINKS__LINKS_HIDDEN;
        if (!directory || lister_new(call->master, &call->caller, &options, &stream->lister,
                                     &call->err) != ALX_OK) {
            alx_error_clear(&call->err);
            return;
        }
        stream_begin(stream, call);
    }
    lister_limit(stream->lister, path);
    for (bool end = false; !end && !rpc_call_cancelled(call->rpc) &&
                           rpc_call_queued_bytes(call->rpc) < QUEUE_BYTES_MAX;) {
        end = stream_fill(stream, stream->items_max - stream->items) ||
              lister_is_held(stream->lister);
        if (!end || stream->message.length_bytes >= SETTLED_BYTES) {
            stream_send(stream);
        }
    }
}

static void list_fresh(struct fs_call *call)
{
    const Alluxio__Grpc__File__ListStatusPRequest *request = call->request;
    const Alluxio__Grpc__File__ListStatusPOptions *options = request->options;
    struct list_stream *stream = rpc_call_state(call->rpc);
    struct lister_options wanted = options_of(call);

    if (stream->lister != NULL) { /* the beginning has been sent */
        lister_limit(stream->lister, NULL);
        if (call->err.code != ALX_OK) {
            stream_end(stream);
            return;
        }
    } else if (call->err.code != ALX_OK ||
               fs_new_lister(call, &wanted, &stream->lister) != ALX_OK) {
        fs_fail(call);
        return;
    }
    stream_begin(stream, call);
    atomic_store(&stream->phase, LIST_RUNNING);
    if (options != NULL && options->loadmetadataonly) {
        stream_end(stream);
        return;
    }
    bool end =
        stream_fill(stream, stream->items_max < FIRST_ITEMS ? stream->items_max : FIRST_ITEMS);
    if (end) {
        stream_send(stream);
        stream_end(stream);
        return;
    }
    if (stream->items >= stream->items_max) {
        stream_send(stream);
    }
    submit_producer(stream);
}

void fs_list_fresh(struct fs_call *call, const char *path,
                   const Alluxio__Grpc__File__ListStatusPOptions *options,
                   void (*settled)(struct fs_call *call, const char *path), fs_step_fn next)
{
    if (!fs_parse_path(call, path, &call->path)) {
        return;
    }
    struct fs_freshness freshness = fs_freshness_of(
        call, options != NULL && options->recursive ? SYNC_RECURSIVE : SYNC_CHILDREN,
        options == NULL ? NULL : options->commonoptions,
        options != NULL && options->has_loadmetadatatype ? &options->loadmetadatatype : NULL);

    freshness.settled = settled;
    fs_freshen(call, call->path, freshness, next);
}

void fs_list_status(struct fs_call *call)
{
    const Alluxio__Grpc__File__ListStatusPRequest *request = call->request;
    bool listed = request->options == NULL || !request->options->loadmetadataonly;

    fs_list_fresh(call, request->path, request->options, listed ? list_settled : NULL, list_fresh);
}
