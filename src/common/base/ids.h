/* Ids on the wire (reference: Alluxio 2.9): a file is a container of blocks.
 * block id = container << 24 | sequence; file id = container << 24 | 0xFFFFFF;
 * ours for a directory = container << 24 (a directory's container holds no blocks). */
#ifndef ALX_BASE_IDS_H
#define ALX_BASE_IDS_H

#include <inttypes.h>
#include <stdbool.h>
#include <stdint.h>

#define ID_SEQUENCE_BITS 24
#define ID_SEQUENCE_MASK 0xFFFFFFu
/* printf()/sscanf() format that identifies the file a worker wrote through. It is sent in
 * WriteResponse.contentHash, and the writer forwards it as CompleteFilePOptions.contentHash. */
#define ID_WRITTEN "file:%" PRIu64
/* Reserved sequence number. A worker reports this block to indicate that the file is being written
 * there. */
#define ID_SEQUENCE_WRITER 0xFFFFFEu
/* Host name suffix of simulated workers. No real host has it (RFC 6761, 6.4). */
#define ID_SIMULATED_DOMAIN ".invalid"
#define ID_CONTAINER_MAX ((1ull << 39) - 1) /* ids stay positive as int64 */

static inline uint64_t id_container(uint64_t id)
{
    return id >> ID_SEQUENCE_BITS;
}
static inline uint32_t id_sequence(uint64_t block_id)
{
    return (uint32_t)(block_id & ID_SEQUENCE_MASK);
}
static inline uint64_t id_file(uint64_t container)
{
    return container << ID_SEQUENCE_BITS | ID_SEQUENCE_MASK;
}
static inline uint64_t id_directory(uint64_t container)
{
    return container << ID_SEQUENCE_BITS;
}
static inline uint64_t id_block(uint64_t container, uint32_t sequence)
{
    return container << ID_SEQUENCE_BITS | sequence;
}
static inline bool id_is_file(uint64_t id)
{
    return (id & ID_SEQUENCE_MASK) == ID_SEQUENCE_MASK;
}
static inline uint64_t id_file_of_block(uint64_t block_id)
{
    return block_id | ID_SEQUENCE_MASK;
}

#endif
