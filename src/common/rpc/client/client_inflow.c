/* A message that is contiguous in a receive buffer is borrowed from there; a fragmented one is
 * assembled once it is complete. For bulk bytes the reader waits while the connection reads them
 * from the socket into its buffer. */
#include "common/rpc/client/client_inflow.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/assert.h"
#include "common/rpc/client/client_internal.h"

#define SLICE_COPY_BYTES 8192u    /* smaller pieces are copied: they must not pin a whole buffer */
#define SLICE_INLINE_BYTES 16384u /* buffer size for such copies */
#define DIRECT_BYTES_MIN (256u << 10) /* for less, two wake-ups cost more than a copy */
/* after this much, assume the peer only sends small frames */
#define SMALL_FRAMES_BYTES (256u << 10)
#define KEPT_MESSAGE_BYTES (4u << 20)

/* A received piece of the stream. */
struct slice {
    struct list_node link;
    struct rbuf *buf; /* referenced; NULL: the bytes are in @own */
    const uint8_t *data;
    size_t bytes;
    size_t own_used;
    uint8_t own[];
};

static struct slice *slice_of(struct list_node *node)
{
    return container_of(node, struct slice, link);
}

static void slice_free(struct slice *slice)
{
    if (slice != NULL) {
        rbuf_unref(slice->buf);
        free(slice);
    }
}

void inflow_init(struct inflow *in, size_t message_max_bytes)
{
    *in = (struct inflow){
        .reader = {.max_bytes = message_max_bytes, .kept_bytes = KEPT_MESSAGE_BYTES},
        .bulk = {.max_bytes = message_max_bytes}};
    list_init(&in->slices);
}

void inflow_deinit(struct inflow *in)
{
    struct list_node *node;

    while ((node = list_pop_front(&in->slices)) != NULL) {
        slice_free(slice_of(node));
    }
    slice_free(in->borrowed);
    rpc_reader_deinit(&in->reader);
}

/* --- The connection --- */

/* Queue received bytes as a slice. Returns false if out of memory. */
static bool queue_slice(struct inflow *in, struct rbuf *buf, const uint8_t *data, size_t bytes)
{
    bool copy = bytes < SLICE_COPY_BYTES;
    struct slice *slice;

    if (copy && !list_empty(&in->slices)) {
        slice = slice_of(in->slices.prev);
        if (slice->buf == NULL && SLICE_INLINE_BYTES - slice->own_used >= bytes) {
            memcpy(slice->own + slice->own_used, data, bytes);
            slice->own_used += bytes;
            slice->bytes += bytes;
            return true;
        }
    }
    slice = malloc(sizeof(*slice) + (copy ? SLICE_INLINE_BYTES : 0));
    if (slice == NULL) {
        return false;
    }
    *slice = (struct slice){.data = data, .bytes = bytes};
    if (copy) {
        memcpy(slice->own, data, bytes);
        slice->data = slice->own;
        slice->own_used = bytes;
    } else {
        rbuf_ref(buf);
        slice->buf = buf;
    }
    list_push_back(&in->slices, &slice->link);
    return true;
}

enum alx_code inflow_add(struct inflow *in, struct rbuf *buf, struct rpc_bytes data,
                         bool large_frame, struct alx_error *err)
{
    const uint8_t *at = data.data;
    size_t left = data.length_bytes;

    in->small_bytes = large_frame ? 0 : in->small_bytes + left;
    if (inflow_waits_direct(in) && in->ready_bytes == 0 &&
        bulk_feed(&in->bulk, &at, &left, &in->sink, err) != ALX_OK) {
        return err->code;
    }
    if (left > 0 && !queue_slice(in, buf, at, left)) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "no memory for received data");
    }
    in->ready_bytes += left;
    in->uncredited_bytes += data.length_bytes;
    return ALX_OK;
}

bool inflow_is_enough(const struct inflow *in)
{
    return in->waits && (in->ready_bytes >= in->need_bytes ||
                         (in->direct && in->sink.length_bytes >= in->minimum_bytes));
}

bool inflow_waits_direct(const struct inflow *in)
{
    return in->waits && in->direct;
}

size_t inflow_direct_bytes(const struct inflow *in, uint8_t **out_data)
{
    if (!inflow_waits_direct(in) || in->ready_bytes > 0) {
        return 0;
    }
    *out_data = in->sink.data + in->sink.length_bytes;
    return bulk_direct_bytes(&in->bulk, &in->sink);
}

bool inflow_is_behind(const struct inflow *in)
{
    /* A satisfied reader counts as behind: it is about to stop waiting. */
    return in->direct && (!in->waits || in->sink.length_bytes >= in->minimum_bytes);
}

size_t inflow_creditable(const struct inflow *in)
{
    size_t held = in->waits && in->ready_bytes < in->need_bytes ? 0 : in->ready_bytes;

    return in->uncredited_bytes > held ? in->uncredited_bytes - held : 0;
}

size_t inflow_take_credit(struct inflow *in)
{
    size_t credit = inflow_creditable(in);

    in->uncredited_bytes -= credit;
    return credit;
}

/* --- The reader --- */

static void release_message(struct inflow *in)
{
    in->message = (struct rpc_bytes){0};
    slice_free(in->borrowed);
    in->borrowed = NULL;
    rpc_reader_release(&in->reader);
}

enum alx_code inflow_ask_message(struct inflow *in, struct alx_error *err)
{
    release_message(in);
    if (in->broken.code == ALX_OK && !bulk_idle(&in->bulk)) {
        return alx_fail(err, ALX_FAILED_PRECONDITION,
                        "a message was filled in part: go on with rpc_stream_fill()");
    }
    in->asks_message = true;
    in->direct = false;
    in->need_bytes = RPC_PREFIX_BYTES;
    return ALX_OK;
}

void inflow_ask_bytes(struct inflow *in, const struct bulk_sink *sink, size_t minimum_bytes)
{
    release_message(in);
    in->asks_message = false;
    in->sink = *sink;
    in->minimum_bytes = minimum_bytes;
    in->need_bytes = 1;
}

void inflow_set_waiting(struct inflow *in, bool waits)
{
    in->waits = waits;
    /* If frames are too small to read in place, do not stall the peer between fills. */
    if (waits && !in->asks_message) {
        in->direct = in->sink.capacity_bytes - in->sink.length_bytes >= DIRECT_BYTES_MIN &&
                     in->small_bytes < SMALL_FRAMES_BYTES;
    }
}

bool inflow_is_whole(const struct inflow *in)
{
    return in->ready_bytes == 0 && bulk_idle(&in->bulk);
}

static bool is_done(const struct inflow *in)
{
    return in->asks_message ? in->message.data != NULL : in->sink.length_bytes >= in->minimum_bytes;
}

/* Copy the first @bytes of the slices, which must hold that many. */
static void peek_bytes(const struct inflow *in, uint8_t *out, size_t bytes)
{
    list_for_each (node, &in->slices) {
        const struct slice *slice = slice_of(node);
        size_t take = slice->bytes < bytes ? slice->bytes : bytes;

        memcpy(out, slice->data, take);
        out += take;
        bytes -= take;
        if (bytes == 0) {
            return;
        }
    }
    ALX_ASSERT(!"peeking past the end");
}

/* Set need_bytes from the message's prefix. Nothing is consumed until the message is complete, so
 * the reader may still switch to bulk bytes. */
static void measure_message(struct inflow *in)
{
    uint8_t prefix[RPC_PREFIX_BYTES];
    uint32_t length;

    if (in->asks_message && in->need_bytes == RPC_PREFIX_BYTES &&
        in->ready_bytes >= RPC_PREFIX_BYTES) {
        peek_bytes(in, prefix, sizeof(prefix));
        if (rpc_prefix_get(prefix, in->reader.max_bytes, &length, &in->broken) == ALX_OK) {
            in->need_bytes += length;
        }
    }
}

/* Consume @slices and return the number of bytes. Called without the lock. */
static size_t consume_slices(struct inflow *in, struct list_node *slices)
{
    size_t taken = 0;
    bool done = false;

    while (!done && !list_empty(slices)) {
        struct slice *slice = slice_of(slices->next);
        size_t before = slice->bytes;
        enum alx_code code =
            in->asks_message
                ? rpc_reader_next(&in->reader, &slice->data, &slice->bytes, &in->message, &done,
                                  &in->broken)
                : bulk_feed(&in->bulk, &slice->data, &slice->bytes, &in->sink, &in->broken);

        taken += before - slice->bytes;
        if (code != ALX_OK || slice->bytes > 0) {
            break; /* malformed, or the reader has enough */
        }
        list_remove(&slice->link);
        if (in->asks_message) {
            slice_free(in->borrowed);
            in->borrowed = slice; /* the message may point into it */
        } else {
            slice_free(slice); /* free early, so the connection can reuse the buffer */
        }
    }
    return taken;
}

enum alx_code inflow_take(struct inflow *in, pthread_mutex_t *lock, bool *out_done,
                          struct alx_error *err)
{
    for (;;) {
        struct list_node slices;
        size_t taken;

        if (in->broken.code == ALX_OK) {
            measure_message(in);
        }
        if (in->broken.code != ALX_OK) {
            *err = in->broken;
            return err->code;
        }
        if (in->ready_bytes < in->need_bytes) {
            break;
        }
        list_init(&slices);
        list_splice_back(&slices, &in->slices);
        (void)pthread_mutex_unlock(lock); /* large copies; the connection only appends meanwhile */
        taken = consume_slices(in, &slices);
        (void)pthread_mutex_lock(lock);
        list_splice_back(&slices, &in->slices);
        list_splice_back(&in->slices, &slices);
        in->ready_bytes -= taken;
        if (in->broken.code == ALX_OK && is_done(in)) {
            break;
        }
    }
    *out_done = is_done(in);
    return ALX_OK;
}
