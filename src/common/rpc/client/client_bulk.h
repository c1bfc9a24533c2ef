/* Extracts a `bytes` field from each message of a gRPC stream on the fly, so that bulk data goes
 * directly to the reader's buffer. Pure logic, without stream or socket. */
#ifndef ALX_RPC_CLIENT_BULK_H
#define ALX_RPC_CLIENT_BULK_H

#include "common/rpc/frame.h"

enum bulk_state {
    BULK_PREFIX, /* the five-byte gRPC prefix */
    BULK_KEY,    /* number and wire type of a field */
    BULK_VALUE,  /* a varint to skip */
    BULK_LENGTH, /* of a length-delimited field */
    BULK_SKIP,   /* bytes of a field to skip */
    BULK_BYTES,  /* bytes of the wanted field */
};

#define BULK_LEVELS 2u

/* To initialise, zero it and set max_bytes. */
struct bulk {
    size_t max_bytes; /* of one message */
    /* Private. */
    uint32_t fields[BULK_LEVELS]; /* wanted field numbers, outermost first */
    unsigned fields_count;
    enum bulk_state state;
    uint8_t prefix[RPC_PREFIX_BYTES];
    unsigned prefix_have;
    unsigned level;             /* 0: in the message itself */
    uint64_t left[BULK_LEVELS]; /* bytes left per level; outer levels include inner ones */
    uint64_t field_left;        /* BULK_SKIP, BULK_BYTES */
    bool wanted;
    uint64_t varint;
    unsigned varint_shift;
};

/* Where the bytes go. */
struct bulk_sink {
    uint32_t field;
    uint32_t inner_field; /* 0: @field itself is the bytes; else it is a message that holds them */
    uint8_t *data;
    size_t capacity_bytes;
    size_t length_bytes; /* filled so far */
};

/* Consume input, advancing *data and *bytes. Stops when the input is exhausted, or when the sink is
 * full and the current message has ended or its next byte belongs in the sink. @data may point to
 * the sink's free space, for bytes that were read in place. Do not call again after an error.
 *
 * INTERNAL            malformed message
 * RESOURCE_EXHAUSTED  a message longer than max_bytes
 * UNIMPLEMENTED       a compressed message */
ALX_MUST_USE enum alx_code bulk_feed(struct bulk *bulk, const uint8_t **data, size_t *bytes,
                                     struct bulk_sink *sink, struct alx_error *err);

/* Return how many of the stream's next bytes go to the sink unchanged. */
size_t bulk_direct_bytes(const struct bulk *bulk, const struct bulk_sink *sink);

/* Return how many bytes of the wanted field remain in the current message. */
uint64_t bulk_rest_bytes(const struct bulk *bulk);

/* Return true between messages. */
bool bulk_idle(const struct bulk *bulk);

#endif
