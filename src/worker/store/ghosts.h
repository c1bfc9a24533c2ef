/* Which keys were evicted lately: the ghost queue of S3-FIFO. It is a table of keys, each with the number of its
 * turn, so nothing has to be taken out at the queue's end. A key may be forgotten early. Pure.
 * Thread: one at a time; the owner locks. */
#ifndef ALX_WORKER_GHOSTS_H
#define ALX_WORKER_GHOSTS_H

#include <stdbool.h>
#include <stdint.h>

/* Of 8 bytes each. A longer queue is cut to this. */
#define GHOSTS_MAX (1u << 20)

/* A zeroed one is empty. */
struct ghosts {
    struct ghost *table;
    uint32_t capacity; /* a power of two, or 0 */
    uint32_t turn;     /* of the last one that was added */
};

void ghosts_deinit(struct ghosts *ghosts); /* it is empty then */

/* @key: a hash, not 0. @length: of the queue. Without memory it is not remembered. */
void ghosts_add(struct ghosts *ghosts, uint32_t key, uint64_t length);
/* Is @key among the last @length that were added? It is not any more then. */
bool ghosts_take(struct ghosts *ghosts, uint32_t key, uint64_t length);

#endif
