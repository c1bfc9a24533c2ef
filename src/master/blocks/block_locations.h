/* Map from block id to cached replicas. It takes 18 to 24 bytes per block and shrinks after
 * removals. It is not journaled: workers report what they hold.
 *
 * A replica is a worker's slot (1..BLOCK_SLOT_MAX) and a storage kind (0..BLOCK_KIND_MAX: a pair of
 * tier alias and medium type, numbered by the owner).
 *
 * Thread: any; locked in shards. Callbacks run with no lock held. */
#ifndef ALX_MASTER_BLOCK_LOCATIONS_H
#define ALX_MASTER_BLOCK_LOCATIONS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/status.h"

#define BLOCK_SLOT_MAX 4094u
#define BLOCK_KIND_MAX 15u
#define BLOCK_REPLICAS_MAX 64u /* per block; further ones are dropped */

struct block_locations;

struct block_replica {
    uint16_t slot;
    uint16_t kind;
};

/* NULL when memory runs out. */
struct block_locations *block_locations_new(void);
void block_locations_free(struct block_locations *locations);

/* Add a replica, or update the kind of an existing one. Returns false without a change if out of
 * memory or the block has BLOCK_REPLICAS_MAX replicas. */
bool block_locations_add(struct block_locations *locations, uint64_t block_id,
                         struct block_replica replica);
/* Add many blocks at a fifth of the cost each. Skips those that cannot be added. */
void block_locations_add_all(struct block_locations *locations, const uint64_t *block_ids,
                             size_t count, struct block_replica replica);
/* Remove a replica. Returns true if it existed. */
bool block_locations_remove(struct block_locations *locations, uint64_t block_id, uint16_t slot);
/* Copy a block's replicas to @out and return their number. */
size_t block_locations_get(const struct block_locations *locations, uint64_t block_id,
                           struct block_replica out[BLOCK_REPLICAS_MAX]);

/* Drop every replica whose slot has @retired[slot]. One pass over all blocks, shard by shard. */
void block_locations_sweep(struct block_locations *locations,
                           const bool retired[BLOCK_SLOT_MAX + 1]);
/* Visit all blocks that have a replica, in batches, until @visit returns false. */
typedef bool (*block_ids_fn)(void *context, const uint64_t *block_ids, size_t count);
void block_locations_for_each(struct block_locations *locations, block_ids_fn visit, void *context);

uint64_t block_locations_block_count(const struct block_locations *locations);
uint64_t block_locations_replica_count(const struct block_locations *locations);
/* Memory held by the tables. */
uint64_t block_locations_bytes(const struct block_locations *locations);

#endif
