/* Number encodings: little-endian, and varints for hand-encoded protobuf messages. */
#ifndef ALX_BASE_NUMBERS_H
#define ALX_BASE_NUMBERS_H

#include <endian.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#define LE_FUNCTIONS(bits)                                                                         \
    static inline void le##bits##_put(void *at, uint##bits##_t value)                              \
    {                                                                                              \
        value = htole##bits(value);                                                                \
        memcpy(at, &value, sizeof(value));                                                         \
    }                                                                                              \
    static inline uint##bits##_t le##bits##_get(const void *at)                                    \
    {                                                                                              \
        uint##bits##_t value;                                                                      \
                                                                                                   \
        memcpy(&value, at, sizeof(value));                                                         \
        return le##bits##toh(value);                                                               \
    }
LE_FUNCTIONS(16)
LE_FUNCTIONS(32)
LE_FUNCTIONS(64)
#undef LE_FUNCTIONS

/* Parse a numeric user or group name. Returns false if @name is not a valid id; UINT32_MAX is
 * not. */
static inline bool user_number(const char *name, uint32_t *out_id)
{
    uint64_t id = 0;

    for (const char *at = name; *at != '\0'; at++) {
        if (*at < '0' || *at > '9' || at - name == 10) {
            return false;
        }
        id = id * 10 + (uint64_t)(*at - '0');
    }
    if (name[0] == '\0' || id >= UINT32_MAX) {
        return false;
    }
    *out_id = (uint32_t)id;
    return true;
}

#define VARINT_BYTES_MAX 10u
#define DATA_HEAD_BYTES_MAX (2 + 2 * VARINT_BYTES_MAX)

/* Encode a varint: seven bits per byte, lowest first. Returns its length. */
static inline size_t varint_put(uint8_t *out, uint64_t value)
{
    size_t bytes = 0;

    for (; value >= 0x80; value >>= 7) {
        out[bytes++] = (uint8_t)(value | 0x80);
    }
    out[bytes++] = (uint8_t)value;
    return bytes;
}

/* Encode the header of a message { @tag { 1 data } } with @data_bytes of data. Returns its
 * length. */
static inline size_t varint_put_data_head(uint8_t out[DATA_HEAD_BYTES_MAX], uint8_t tag,
                                          size_t data_bytes)
{
    uint8_t inner[1 + VARINT_BYTES_MAX] = {0x0a};
    size_t inner_bytes = 1 + varint_put(inner + 1, data_bytes);
    size_t bytes = 1 + varint_put(out + 1, inner_bytes + data_bytes);

    out[0] = tag;
    memcpy(out + bytes, inner, inner_bytes);
    return bytes + inner_bytes;
}

#endif
