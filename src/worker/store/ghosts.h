/* The ghost queue of S3-FIFO: recently evicted keys. It is a hash table of keys with sequence
 * numbers, so old entries need no removal. A key may be dropped early. Pure.
 *
 * Thread: one at a time; the owner locks. */
#ifndef ALX_WORKER_GHOSTS_H
#define ALX_WORKER_GHOSTS_H

#include <stdbool.h>
#include <stdint.h>

/* Maximum queue length, in entries of 8 bytes. */
#define GHOSTS_MAX (1u << 20)

/* A zeroed struct is empty. */
struct ghosts {
    struct ghost *table;
    uint32_t capacity; /* a power of two, or 0 */
    uint32_t sequence; /* sequence number of the newest entry */
};

void ghosts_deinit(struct ghosts *ghosts); /* leaves it empty */

/* Add @key, a nonzero hash, to a queue of @length entries. Dropped if out of memory. */
void ghosts_add(struct ghosts *ghosts, uint32_t key, uint64_t length);
/* Remove @key. Return true if it was among the last @length keys added. */
bool ghosts_take(struct ghosts *ghosts, uint32_t key, uint64_t length);

#endif
