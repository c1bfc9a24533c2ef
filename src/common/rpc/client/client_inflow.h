/* The receiving half of a stream whose reader runs on another thread than the connection. It tracks
 * unconsumed data, what the reader waits for, and flow control credit.
 *
 * The reader requests a message, or bytes into its own buffer, consumes what is there and waits for
 * the rest. While it waits for many bytes, they are written to its buffer as they arrive
 * ("direct"). All other data stays in the receive buffers until the reader consumes it.
 *
 * Flow control: consumed bytes are credited to the window. While the reader waits for more than is
 * buffered, all received bytes are credited, so that a message larger than the window gets through.
 *
 * Thread: every function needs the owner's lock. No socket or loop is involved. */
#ifndef ALX_RPC_CLIENT_INFLOW_H
#define ALX_RPC_CLIENT_INFLOW_H

#include <pthread.h>

#include "common/base/list.h"
#include "common/rpc/client/client_bulk.h"

struct rbuf; /* client_internal.h */
struct slice;

struct inflow {
    /* Results for the reader. */
    struct rpc_bytes message; /* valid until the next request; data NULL: none yet */
    struct bulk_sink sink;
    /* Private. */
    bool asks_message;
    bool waits;  /* the reader is waiting */
    bool direct; /* incoming data goes straight to the sink; decided when the wait begins */
    size_t minimum_bytes;    /* needed in the sink to wake the reader */
    size_t need_bytes;       /* needed in @slices to wake the reader */
    size_t ready_bytes;      /* in @slices */
    size_t uncredited_bytes; /* received, not yet credited to the window */
    size_t small_bytes;      /* received in consecutive small frames */
    struct list_node slices;
    struct slice *borrowed;   /* holds the message, if no longer on @slices */
    struct rpc_reader reader; /* assembles fragmented messages */
    struct bulk bulk;         /* field parser; used by the connection in direct mode */
    struct alx_error broken;  /* parse error */
};

void inflow_init(struct inflow *in, size_t message_max_bytes);
void inflow_deinit(struct inflow *in);

/* --- The reader --- */

/* Release the previous message and request the next. FAILED_PRECONDITION: the last request for
 * bytes ended within a message. */
ALX_MUST_USE enum alx_code inflow_ask_message(struct inflow *in, struct alx_error *err);
/* Likewise, but request @minimum_bytes (at least 1) in @sink. */
void inflow_ask_bytes(struct inflow *in, const struct bulk_sink *sink, size_t minimum_bytes);
/* Consume buffered data, temporarily releasing @lock. *out_done: the request is satisfied. Errors
 * are those of rpc_reader_next() and bulk_feed(), and are sticky. */
ALX_MUST_USE enum alx_code inflow_take(struct inflow *in, pthread_mutex_t *lock, bool *out_done,
                                       struct alx_error *err);
/* Begin or end the reader's wait. Beginning decides on direct mode. Do not begin again before
 * consuming something, or the tail of a large read would be copied. */
void inflow_set_waiting(struct inflow *in, bool waits);
/* Return true if the data received so far ends at a message boundary. */
bool inflow_is_whole(const struct inflow *in);

/* --- The connection --- */

/* Add received @data. It is in @buf, which is referenced if needed, or already in the sink.
 * @large_frame: the peer's frames are worth reading in place. Errors are those of bulk_feed(), and
 * RESOURCE_EXHAUSTED if out of memory. */
ALX_MUST_USE enum alx_code inflow_add(struct inflow *in, struct rbuf *buf, struct rpc_bytes data,
                                      bool large_frame, struct alx_error *err);
/* Return true if the reader is waiting and should be woken. */
bool inflow_is_enough(const struct inflow *in);
/* Return how many of the stream's next bytes may be read directly to *out_data. */
size_t inflow_direct_bytes(const struct inflow *in, uint8_t **out_data);
/* Return true if the reader is waiting in direct mode. */
bool inflow_waits_direct(const struct inflow *in);
/* Return true if a direct reader is busy, so that data read now would be copied twice. */
bool inflow_is_behind(const struct inflow *in);

/* Return how many bytes may be credited to the window. */
size_t inflow_creditable(const struct inflow *in);
/* Likewise, and mark them as credited. */
size_t inflow_take_credit(struct inflow *in);

#endif
