/* The frames of one loop iteration are gathered in the loop's wire and written with one sendmsg(2),
 * so normally a connection owns no buffer. A file range is written by sendfile(2) from the page
 * cache; MSG_MORE keeps its frame header in the same segment. If the socket is full, the remainder
 * moves to a per-connection wire.
 *
 * Once a frame header is on the wire, its payload must follow, whatever happens to the call. */
#include "common/rpc/server/server_wire.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/uio.h>

#include "common/base/assert.h"

#define IOVECS 32
#define FRAME_HEADER_BYTES 9u
#define PIECES_SPARE 8u

/* --- Messages --- */

struct server_message *server_message_new(size_t head_bytes)
{
    struct server_message *message = malloc(sizeof(*message) + head_bytes);

    if (message != NULL) {
        *message = (struct server_message){
            .op.kind = SERVER_OP_MESSAGE, .refs = 1, .fd = -1, .head_bytes = head_bytes};
        message->head = (uint8_t *)(message + 1);
    }
    return message;
}

void server_message_unref(struct server_message *message)
{
    ALX_ASSERT(message->refs > 0);
    if (--message->refs > 0) {
        return;
    }
    if (message->release != NULL) {
        message->release(message->context);
    }
    if (message->embedded) {
        atomic_store_explicit(&message->in_use, false, memory_order_release);
    } else {
        free(message);
    }
}

/* --- Wire --- */

static bool init_wire(struct server_wire *wire, size_t bytes, unsigned pieces)
{
    *wire = (struct server_wire){.capacity_bytes = bytes, .capacity = pieces};
    wire->bytes = malloc(bytes + 1); /* never malloc(0) */
    wire->pieces = malloc(pieces * sizeof(*wire->pieces));
    if (wire->bytes == NULL || wire->pieces == NULL) {
        free(wire->bytes);
        free(wire->pieces);
        *wire = (struct server_wire){0};
        return false;
    }
    return true;
}

bool server_wire_init(struct server_wire *wire)
{
    return init_wire(wire, SERVER_WIRE_BYTES, SERVER_WIRE_PIECES);
}

bool server_wire_empty(const struct server_wire *wire)
{
    return wire->first == wire->count;
}

static void reset_wire(struct server_wire *wire)
{
    wire->used_bytes = 0;
    wire->first = wire->count = 0;
    wire->total_bytes = 0;
}

static void drop_piece(struct server_wire *wire)
{
    struct server_piece *piece = &wire->pieces[wire->first++];

    wire->total_bytes -= piece->length_bytes;
    if (piece->message != NULL) {
        server_message_unref(piece->message);
    }
}

void server_wire_clear(struct server_wire *wire)
{
    while (!server_wire_empty(wire)) {
        drop_piece(wire);
    }
    reset_wire(wire);
}

void server_wire_deinit(struct server_wire *wire)
{
    server_wire_clear(wire);
    free(wire->bytes);
    free(wire->pieces);
    *wire = (struct server_wire){0};
}

bool server_wire_ready(const struct server_wire *wire)
{
    return wire->capacity_bytes - wire->used_bytes >= SERVER_WIRE_FRAME_BYTES &&
           wire->count + PIECES_SPARE <= wire->capacity &&
           wire->total_bytes < SERVER_WIRE_TOTAL_BYTES;
}

static void add_piece(struct server_wire *wire, struct server_piece piece)
{
    ALX_ASSERT(wire->count < wire->capacity);
    wire->total_bytes += piece.length_bytes;
    wire->pieces[wire->count++] = piece;
}

void server_wire_append(struct server_wire *wire, const void *data, size_t bytes)
{
    uint8_t *at = wire->bytes + wire->used_bytes;
    struct server_piece *last = wire->count > wire->first ? &wire->pieces[wire->count - 1] : NULL;

    ALX_ASSERT(bytes <= wire->capacity_bytes - wire->used_bytes);
    memcpy(at, data, bytes);
    wire->used_bytes += bytes;
    if (last != NULL && last->message == NULL) { /* contiguous with the new bytes */
        last->length_bytes += bytes;
        wire->total_bytes += bytes;
    } else {
        add_piece(wire, (struct server_piece){.data = at, .length_bytes = bytes});
    }
}

/* Return true if the message's next byte is copied rather than referenced. */
static bool is_copied(const struct server_message *message)
{
    return message->sent_bytes < message->head_bytes &&
           message->head_bytes <= SERVER_WIRE_COPY_BYTES;
}

/* Return the length of the contiguous run that starts at the next byte. */
static size_t run_bytes(const struct server_message *message)
{
    return message->sent_bytes < message->head_bytes ? message->head_bytes - message->sent_bytes
                                                     : server_message_left(message);
}

/* Wire capacity left while planning a frame. A frame may carry parts of several messages, and its
 * length must be fixed before any of them is put on the wire. */
struct plan {
    size_t free_bytes;
    unsigned pieces;
};

/* Return the capacity left after a frame header. */
static struct plan plan_frame(const struct server_wire *wire)
{
    size_t capacity_left = wire->capacity_bytes - wire->used_bytes;
    size_t kept = FRAME_HEADER_BYTES + SERVER_WIRE_FRAME_BYTES; /* for a frame after this one */
    unsigned pieces = wire->capacity - wire->count;

    if (wire->total_bytes >= SERVER_WIRE_TOTAL_BYTES) {
        return (struct plan){0};
    }
    return (struct plan){.free_bytes = capacity_left > kept ? capacity_left - kept : 0,
                         .pieces = pieces > 2 ? pieces - 2 : 0};
}

/* Return how many bytes of @message, at most @length_max, fit in the remaining capacity. A short
 * count means that the wire is full. */
static size_t plan_message(struct plan *plan, const struct server_message *message,
                           size_t length_max)
{
    size_t left = server_message_left(message);
    size_t copied = 0;

    left = left < length_max ? left : length_max;
    if (is_copied(message)) {
        copied = run_bytes(message) < left ? run_bytes(message) : left;
        copied = copied < plan->free_bytes ? copied : plan->free_bytes;
        plan->free_bytes -= copied;
        if (copied < run_bytes(message)) {
            return copied;
        }
    }
    /* Not copied: a piece for a large head, one for the part, and one for the bytes after it. */
    if (copied < left) {
        if (plan->pieces < 3) {
            return copied;
        }
        plan->pieces -= 3;
    }
    return left;
}

static void send_message(struct server_wire *wire, struct server_message *message, size_t bytes)
{
    while (bytes > 0) {
        size_t run = run_bytes(message);
        size_t in_part = message->sent_bytes - message->head_bytes; /* only used in the part */
        struct server_piece piece = {.message = message, .fd = -1};

        run = run < bytes ? run : bytes;
        piece.length_bytes = run;
        if (is_copied(message)) {
            server_wire_append(wire, message->head + message->sent_bytes, run);
        } else {
            if (message->sent_bytes < message->head_bytes) {
                piece.data = message->head + message->sent_bytes;
            } else if (message->memory != NULL) {
                piece.data = message->memory + in_part;
            } else {
                piece.fd = message->fd;
                piece.offset_bytes = message->offset_bytes + in_part;
            }
            message->refs++;
            add_piece(wire, piece);
        }
        message->sent_bytes += run;
        bytes -= run;
    }
}

/* --- Queues --- */

void server_queue_add(struct server_queue *queue, struct server_message *message)
{
    message->next = NULL;
    if (queue->first == NULL) {
        queue->first = message;
    } else {
        queue->last->next = message;
    }
    queue->last = message;
}

static void drop_first(struct server_queue *queue)
{
    struct server_message *message = queue->first;

    queue->first = message->next;
    if (queue->first == NULL) {
        queue->last = NULL;
    }
    server_message_unref(message);
}

void server_queue_drop(struct server_queue *queue)
{
    while (queue->first != NULL) {
        atomic_fetch_sub_explicit(&queue->bytes, server_message_left(queue->first),
                                  memory_order_relaxed);
        drop_first(queue);
    }
}

/* Check, once per message, that the file is long enough. A frame must not start with a file that is
 * too short, or the peer would get it filled with other data. */
static bool file_long_enough(struct server_message *message)
{
    struct stat stat;

    if (message->memory != NULL || message->part_bytes == 0 || message->file_checked) {
        return true;
    }
    if (fstat(message->fd, &stat) != 0 || stat.st_size < 0 ||
        (uint64_t)stat.st_size < message->offset_bytes ||
        (uint64_t)stat.st_size - message->offset_bytes < message->part_bytes) {
        return false;
    }
    message->file_checked = true;
    return true;
}

bool server_queue_plan(const struct server_queue *queue, const struct server_wire *wire,
                       size_t length_max, size_t *out_bytes, bool *out_all)
{
    struct plan capacity_left = plan_frame(wire);
    size_t total = 0;
    bool all = true;

    for (struct server_message *message = queue->first; all && message != NULL;
         message = message->next) {
        if (file_long_enough(message)) {
            size_t planned = plan_message(&capacity_left, message, length_max - total);

            total += planned;
            all = planned == server_message_left(message);
        } else if (total > 0) {
            all = false; /* send the preceding messages first */
        } else {
            return false;
        }
    }
    *out_bytes = total;
    *out_all = all;
    return true;
}

size_t server_queue_send(struct server_queue *queue, struct server_wire *wire, size_t bytes)
{
    size_t left = atomic_fetch_sub_explicit(&queue->bytes, bytes, memory_order_relaxed) - bytes;

    while (bytes > 0) {
        size_t of_first = server_message_left(queue->first);
        size_t take = of_first < bytes ? of_first : bytes;

        send_message(wire, queue->first, take);
        bytes -= take;
        if (take == of_first) {
            drop_first(queue);
        }
    }
    return left;
}

/* --- Writing --- */

static void advance_wire(struct server_wire *wire, size_t bytes)
{
    while (bytes > 0) {
        struct server_piece *piece = &wire->pieces[wire->first];

        if (bytes < piece->length_bytes) {
            if (piece->data != NULL) {
                piece->data += bytes;
            } else {
                piece->offset_bytes += bytes;
            }
            piece->length_bytes -= bytes;
            wire->total_bytes -= bytes;
            return;
        }
        bytes -= piece->length_bytes;
        drop_piece(wire);
    }
}

static ssize_t write_memory(const struct server_wire *wire, int socket)
{
    struct iovec iovecs[IOVECS];
    struct msghdr header = {.msg_iov = iovecs};
    unsigned at = wire->first;
    int flags = MSG_NOSIGNAL;

    for (; at < wire->count && header.msg_iovlen < IOVECS; at++) {
        const struct server_piece *piece = &wire->pieces[at];

        if (piece->data == NULL) {
            break;
        }
        iovecs[header.msg_iovlen++] = (struct iovec){.iov_base = (void *)(uintptr_t)piece->data,
                                                     .iov_len = piece->length_bytes};
    }
    if (at < wire->count) {
        flags |= MSG_MORE;
    }
    return sendmsg(socket, &header, flags);
}

static ssize_t write_file(const struct server_wire *wire, int socket)
{
    const struct server_piece *piece = &wire->pieces[wire->first];
    off_t offset = (off_t)piece->offset_bytes;

    return sendfile(socket, piece->fd, &offset, piece->length_bytes);
}

enum server_wire_result server_wire_write(struct server_wire *wire, int socket)
{
    while (!server_wire_empty(wire)) {
        bool file = wire->pieces[wire->first].data == NULL;
        ssize_t sent = file ? write_file(wire, socket) : write_memory(wire, socket);

        if (sent > 0) {
            advance_wire(wire, (size_t)sent);
        } else if (sent == 0) {
            return SERVER_WIRE_TRUNCATED;
        } else if (errno == EAGAIN) {
            return SERVER_WIRE_BLOCKED;
        } else if (errno != EINTR) {
            /* Treat a disk error in sendfile() like a truncated file. */
            return file && errno != EPIPE && errno != ECONNRESET ? SERVER_WIRE_TRUNCATED
                                                                 : SERVER_WIRE_LOST;
        }
    }
    reset_wire(wire);
    return SERVER_WIRE_DONE;
}

struct server_wire *server_wire_save(struct server_wire *from)
{
    struct server_wire *to = malloc(sizeof(*to));
    size_t own_bytes = 0;

    for (unsigned i = from->first; i < from->count; i++) {
        if (from->pieces[i].message == NULL) {
            own_bytes += from->pieces[i].length_bytes;
        }
    }
    if (to == NULL || !init_wire(to, own_bytes, from->count - from->first)) {
        free(to);
        return NULL;
    }
    for (unsigned i = from->first; i < from->count; i++) {
        struct server_piece piece = from->pieces[i];

        if (piece.message == NULL) {
            memcpy(to->bytes + to->used_bytes, piece.data, piece.length_bytes);
            piece.data = to->bytes + to->used_bytes;
            to->used_bytes += piece.length_bytes;
        }
        add_piece(to, piece); /* with its reference */
    }
    reset_wire(from);
    return to;
}
