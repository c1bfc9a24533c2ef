// libs: alx_decoders
/* Fuzz the decoder of Raft log entries, which may come from a damaged disk. Half of the inputs get
 * a valid magic and checksum, so that the code behind those checks is reached too. */
#include <string.h>

#include "alluxd/journal.pb-c.h"
#include "common/base/crc32c.h"
#include "master/journal/disk/journal_entry.h"

int LLVMFuzzerTestOneInput(const uint8_t *input, size_t bytes);

int LLVMFuzzerTestOneInput(const uint8_t *input, size_t bytes)
{
    static uint8_t entry[1 << 16];
    struct journal_entry_reader reader;
    const uint8_t *data;
    struct alx_error err;
    size_t length;

    if (bytes > sizeof(entry)) {
        return 0;
    }
    memcpy(entry, input, bytes);
    if (bytes >= 8 && (input[bytes - 1] & 1) != 0) {
        uint32_t crc = crc32c(0, entry + 8, bytes - 8);

        memcpy(entry, "AXJ1", 4);
        memcpy(entry + 4, &crc, sizeof(crc));
    }
    if (journal_entry_open(&reader, entry, bytes, &err) != ALX_OK) {
        return 0;
    }
    while (journal_entry_next(&reader, &data, &length)) {
        Alluxd__Journal__Command *command = alluxd__journal__command__unpack(NULL, length, data);

        if (command != NULL) {
            alluxd__journal__command__free_unpacked(command, NULL);
        }
    }
    return 0;
}
