/* A connection's output: the messages queued by calls, and the wire, a short queue of bytes,
 * borrowed memory and file ranges in HTTP/2 frame order. Thread: the connection's loop, except for
 * server_message_new(). */
#ifndef ALX_RPC_SERVER_WIRE_H
#define ALX_RPC_SERVER_WIRE_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/status.h"

/* Operations on a call, run in order; see server_call.c. */
enum server_op_kind { SERVER_OP_MESSAGE, SERVER_OP_FINISH, SERVER_OP_ABORT, SERVER_OP_CONSUME };
struct server_op {
    struct server_op *next;
    enum server_op_kind kind;
};

/* One gRPC message: the prefix and copied bytes (head), optionally followed by borrowed memory or a
 * file range (part). Its queue and each piece of the wire hold a reference. */
struct server_message {
    struct server_op op;
    struct server_message *next; /* in the call's queue */
    unsigned refs;
    bool embedded;       /* in its call, which outlives it */
    _Atomic bool in_use; /* only for an embedded message */
    bool file_checked;   /* the file was long enough when the part was begun */
    uint8_t *head;
    size_t head_bytes;
    size_t part_bytes;
    size_t sent_bytes; /* bytes of head and part already on the wire */
    const uint8_t *memory;
    int fd; /* used when memory is NULL */
    uint64_t offset_bytes;
    void (*release)(void *context);
    void *context;
};

/* Allocate a message with @head_bytes. Returns NULL if out of memory. Any thread. */
struct server_message *server_message_new(size_t head_bytes);
/* Runs release() with the last reference. */
void server_message_unref(struct server_message *message);
static inline size_t server_message_left(const struct server_message *message)
{
    return message->head_bytes + message->part_bytes - message->sent_bytes;
}

#define SERVER_WIRE_BYTES (64u << 10)
#define SERVER_WIRE_PIECES 64u
#define SERVER_WIRE_TOTAL_BYTES (1u << 20) /* flush threshold */
/* The longest frame that nghttp2 builds in its own buffer: 16 KiB, header and padding byte. */
#define SERVER_WIRE_FRAME_BYTES (16384u + 16u)
/* Heads up to this long are copied next to their frame header: cheaper than an iovec each. */
#define SERVER_WIRE_COPY_BYTES 4096u

struct server_piece {
    struct server_message *message; /* referenced; NULL: the wire's own bytes */
    const uint8_t *data;            /* NULL: a file range */
    int fd;
    uint64_t offset_bytes;
    size_t length_bytes;
};

struct server_wire {
    uint8_t *bytes;
    size_t used_bytes;
    size_t capacity_bytes;
    struct server_piece *pieces;
    unsigned first, count, capacity; /* pieces[first..count) are to be written */
    size_t total_bytes;              /* in all pieces not written yet */
};

/* False when memory runs out. */
ALX_MUST_USE bool server_wire_init(struct server_wire *wire);
/* Drops what is left on it. */
void server_wire_deinit(struct server_wire *wire);
void server_wire_clear(struct server_wire *wire); /* drops it and keeps the memory */
bool server_wire_empty(const struct server_wire *wire);
/* Return true if any non-DATA frame fits. A DATA frame is shortened to fit. */
bool server_wire_ready(const struct server_wire *wire);
/* Append at most SERVER_WIRE_FRAME_BYTES, after server_wire_ready() returned true. */
void server_wire_append(struct server_wire *wire, const void *data, size_t bytes);

/* The messages of one call on their way to the wire, in order. */
struct server_queue {
    struct server_message *first, *last;
    _Atomic size_t bytes; /* left to send; added by the producer, on any thread */
};

/* Append @message and take ownership. Its bytes are already counted. */
void server_queue_add(struct server_queue *queue, struct server_message *message);
void server_queue_drop(struct server_queue *queue);
/* Compute how much of @queue fits on @wire in a frame of at most @length_max, allowing for its
 * header. *out_all: that empties the queue. 0 bytes without *out_all means that the wire is full.
 * Returns false if the next bytes come from a file that is too short. */
ALX_MUST_USE bool server_queue_plan(const struct server_queue *queue,
                                    const struct server_wire *wire, size_t length_max,
                                    size_t *out_bytes, bool *out_all);
/* Put the next @bytes on the wire, as planned. Returns how many are left. */
size_t server_queue_send(struct server_queue *queue, struct server_wire *wire, size_t bytes);

enum server_wire_result {
    SERVER_WIRE_DONE,      /* empty again */
    SERVER_WIRE_BLOCKED,   /* the socket is full */
    SERVER_WIRE_LOST,      /* the peer is gone */
    SERVER_WIRE_TRUNCATED, /* a file was truncated while its frame was being sent */
};
/* Write as much as the socket takes. @socket is non-blocking. */
enum server_wire_result server_wire_write(struct server_wire *wire, int socket);
/* Move what is left to a wire of its own, as large as needed; @from is empty then. NULL when
 * memory runs out (@from keeps it). */
struct server_wire *server_wire_save(struct server_wire *from);

#endif
