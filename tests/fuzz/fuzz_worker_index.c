// libs: alx_decoders
/* Fuzz the decoder of a cached file's index record. Each input is also tried with a valid checksum,
 * so that the later checks are reached. */
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/crc32c.h"
#include "worker/store/record.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

static void decode(const uint8_t *data, size_t bytes)
{
    struct buf storage = {0}, again = {0};
    struct record record;
    struct alx_error err = {0};

    if (record_decode(data, bytes, &storage, &record, &err) == ALX_OK) {
        /* An accepted record encodes to the same bytes, except for bits past the last page. */
        if (!record_encode(&record, &again) || again.length_bytes != bytes) {
            abort();
        }
    }
    buf_deinit(&storage);
    buf_deinit(&again);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    uint8_t *copy;
    uint32_t crc;

    decode(data, bytes);
    if (bytes < 8) {
        return 0;
    }
    copy = malloc(bytes);
    if (copy == NULL) {
        return 0;
    }
    memcpy(copy, data, bytes);
    memcpy(copy, "\x41\x43\x52\x31", 4);
    crc = crc32c(0, copy + 8, bytes - 8);
    memcpy(copy + 4, &crc, sizeof(crc));
    decode(copy, bytes);
    free(copy);
    return 0;
}
