/* Retry cache: the last OPERATIONS_REMEMBERED operation ids and their results. The size must be the
 * same on all masters, or they would diverge. */
#ifndef ALX_MASTER_NAMESPACE_OPERATIONS_H
#define ALX_MASTER_NAMESPACE_OPERATIONS_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/status.h"

#define OPERATIONS_REMEMBERED 100000u /* alluxio.master.filesystem.operation.retry.cache.size */

struct operation {
    uint64_t high, low, inode_id;
    uint32_t next; /* in its chain; index + 1 */
};

struct operations {
    struct operation *ring;
    uint32_t *chains;
    uint64_t total; /* ever added */
};

ALX_MUST_USE enum alx_code operations_init(struct operations *operations, struct alx_error *err);
void operations_deinit(struct operations *operations);
/* Return the operation, or NULL if it is not in the cache. */
const struct operation *operations_find(const struct operations *operations, uint64_t high,
                                        uint64_t low);
/* Add an operation, evicting the oldest if the cache is full. */
void operations_add(struct operations *operations, uint64_t high, uint64_t low, uint64_t inode_id);
/* Rebuild the hash chains after the ring was loaded. @total is the number ever added. */
void operations_refill(struct operations *operations, uint64_t total);
/* Return the @index-th oldest operation (from 0), or NULL past the end. */
const struct operation *operations_at(const struct operations *operations, uint32_t index);

#endif
