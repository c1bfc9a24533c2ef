/* Push parser for the gRPC prefix and just enough of protobuf's wire format to find one field.
 * Every byte counts against the length of its message, so a malformed field cannot run into the
 * next message. */
#include "common/rpc/client/client_bulk.h"

#include <string.h>

#include "common/base/assert.h"

#define WIRE_VARINT 0u
#define WIRE_FIXED64 1u
#define WIRE_LENGTH 2u
#define WIRE_FIXED32 5u
#define VARINT_SHIFT_MAX 63u

bool bulk_idle(const struct bulk *bulk)
{
    return bulk->state == BULK_PREFIX && bulk->prefix_have == 0;
}

size_t bulk_direct_bytes(const struct bulk *bulk, const struct bulk_sink *sink)
{
    size_t space = sink->capacity_bytes - sink->length_bytes;

    if (bulk->state != BULK_BYTES) {
        return 0;
    }
    return bulk->field_left < space ? (size_t)bulk->field_left : space;
}

uint64_t bulk_rest_bytes(const struct bulk *bulk)
{
    return bulk->state == BULK_BYTES ? bulk->field_left : 0;
}

static enum alx_code malformed(struct alx_error *err, const char *what)
{
    return alx_fail(err, ALX_INTERNAL, "malformed message from the server: %s", what);
}

static void count_bytes(struct bulk *bulk, uint64_t bytes)
{
    for (unsigned i = 0; i <= bulk->level; i++) {
        bulk->left[i] -= bytes;
    }
}

/* Advance to the next field at this or an outer level, or to the next message. */
static void begin_field(struct bulk *bulk)
{
    while (bulk->level > 0 && bulk->left[bulk->level] == 0) {
        bulk->level--;
    }
    bulk->varint = 0;
    bulk->varint_shift = 0;
    bulk->wanted = false;
    bulk->state = bulk->left[bulk->level] > 0 ? BULK_KEY : BULK_PREFIX;
}

static enum alx_code begin_message(struct bulk *bulk, const struct bulk_sink *sink,
                                   struct alx_error *err)
{
    uint32_t bytes;

    if (rpc_prefix_get(bulk->prefix, bulk->max_bytes, &bytes, err) != ALX_OK) {
        return err->code;
    }
    bulk->prefix_have = 0;
    bulk->level = 0;
    bulk->left[0] = bytes;
    bulk->fields[0] = sink->field;
    bulk->fields[1] = sink->inner_field;
    bulk->fields_count = sink->inner_field == 0 ? 1 : 2;
    begin_field(bulk);
    return ALX_OK;
}

static enum alx_code begin_bytes(struct bulk *bulk, uint64_t length, struct alx_error *err)
{
    if (length > bulk->left[bulk->level]) {
        return malformed(err, "field longer than its message");
    }
    if (bulk->wanted && bulk->level + 1 < bulk->fields_count) {
        bulk->level++;
        bulk->left[bulk->level] = length;
        begin_field(bulk);
        return ALX_OK;
    }
    bulk->field_left = length;
    if (length == 0) {
        begin_field(bulk);
    } else {
        bulk->state = bulk->wanted ? BULK_BYTES : BULK_SKIP;
    }
    return ALX_OK;
}

static enum alx_code parse_key(struct bulk *bulk, struct alx_error *err)
{
    uint64_t key = bulk->varint;

    bulk->varint = 0;
    bulk->varint_shift = 0;
    switch (key & 7u) {
    case WIRE_VARINT:
    case WIRE_LENGTH:
        if (bulk->left[bulk->level] == 0) {
            return malformed(err, "it ends within a field");
        }
        bulk->wanted = (key & 7u) == WIRE_LENGTH && key >> 3 == bulk->fields[bulk->level];
        bulk->state = (key & 7u) == WIRE_LENGTH ? BULK_LENGTH : BULK_VALUE;
        return ALX_OK;
    case WIRE_FIXED64:
        return begin_bytes(bulk, 8, err);
    case WIRE_FIXED32:
        return begin_bytes(bulk, 4, err);
    default:
        return malformed(err, "unknown wire type");
    }
}

static enum alx_code parse_varint_byte(struct bulk *bulk, uint8_t byte, struct alx_error *err)
{
    if (bulk->varint_shift > VARINT_SHIFT_MAX) {
        return malformed(err, "varint of more than 10 bytes");
    }
    count_bytes(bulk, 1);
    bulk->varint |= (uint64_t)(byte & 0x7f) << bulk->varint_shift;
    bulk->varint_shift += 7;
    if (byte & 0x80) {
        return bulk->left[bulk->level] > 0 ? ALX_OK : malformed(err, "it ends within a varint");
    }
    switch (bulk->state) {
    case BULK_KEY:
        return parse_key(bulk, err);
    case BULK_LENGTH:
        return begin_bytes(bulk, bulk->varint, err);
    case BULK_VALUE:
        begin_field(bulk);
        return ALX_OK;
    default:
        ALX_ASSERT(!"a state without varint");
        return ALX_INTERNAL;
    }
}

/* Consume bytes of the current field. Returns how many. */
static size_t consume_field_bytes(struct bulk *bulk, const uint8_t *data, size_t bytes,
                                  struct bulk_sink *sink)
{
    size_t take = bulk->field_left < bytes ? (size_t)bulk->field_left : bytes;

    if (bulk->state == BULK_BYTES) {
        size_t direct = bulk_direct_bytes(bulk, sink);
        uint8_t *to = sink->data + sink->length_bytes;

        take = take < direct ? take : direct;
        if (to != data && take > 0) {
            memcpy(to, data, take);
        }
        sink->length_bytes += take;
    }
    bulk->field_left -= take;
    count_bytes(bulk, take);
    if (bulk->field_left == 0) {
        begin_field(bulk);
    }
    return take;
}

enum alx_code bulk_feed(struct bulk *bulk, const uint8_t **data, size_t *bytes,
                        struct bulk_sink *sink, struct alx_error *err)
{
    while (*bytes > 0) {
        size_t take = 1;
        enum alx_code code = ALX_OK;

        if (sink->length_bytes == sink->capacity_bytes && bulk_idle(bulk)) {
            return ALX_OK;
        }
        switch (bulk->state) {
        case BULK_PREFIX:
            bulk->prefix[bulk->prefix_have++] = **data;
            if (bulk->prefix_have == RPC_PREFIX_BYTES) {
                code = begin_message(bulk, sink, err);
            }
            break;
        case BULK_KEY:
        case BULK_VALUE:
        case BULK_LENGTH:
            code = parse_varint_byte(bulk, **data, err);
            break;
        case BULK_SKIP:
        case BULK_BYTES:
            take = consume_field_bytes(bulk, *data, *bytes, sink);
            if (take == 0) {
                return ALX_OK; /* the sink is full */
            }
            break;
        }
        if (code != ALX_OK) {
            return code;
        }
        *data += take;
        *bytes -= take;
    }
    return ALX_OK;
}
