/* What node.c, node_status.c and node_trust.c share. */
#ifndef ALX_FUSE_NODE_INTERNAL_H
#define ALX_FUSE_NODE_INTERNAL_H

#include <stdatomic.h>

#include "common/base/changes.h"
#include "fuse/inode/ino.h"
#include "fuse/inode/node.h"

#define NODE_LOCKS 256u

struct node_lock {
    pthread_mutex_t mutex;
    /* For a node that has none while it is locked. Where it keeps that, the next one is made. */
    struct node_use *spare;
};

struct node_table {
    struct numbers *numbers;
    struct briefs *briefs;
    pthread_mutex_t lock; /* of the tree and the hash */
    struct node **buckets;
    size_t bucket_count; /* a power of two */
    size_t count;
    fuse_ino_t foreseen[NODE_FORESEEN_MAX]; /* a ring of the last ones; 0: none */
    size_t foreseen_next;
    struct node root;
    uint64_t trust_ns;
    _Atomic uint64_t trusted_from_ns; /* what was asked for before, and comes later, is not */
    _Atomic uint64_t trusted_until_ns;
    _Atomic uint64_t missed_ns; /* when others last changed what has no node at its path */
    _Atomic enum node_memory memory;
    _Atomic uint64_t closed_ns; /* node_table_closed() */
    _Atomic uint64_t brief_ns; /* it was NODE_TRUSTED_BRIEFLY: so stays what was asked for before */
    _Atomic bool kept;         /* was it ever more than that? */
    _Atomic bool entrusts;
    pthread_mutex_t expired_lock; /* the innermost of all */
    struct buf expired;           /* node_take_expired() */
    char root_path[PATH_BUFFER_BYTES];
    atomic_bool renamed;
    struct changes names; /* that this mount took away or gave to another file */
    struct node_lock locks[NODE_LOCKS];
};

/* Under table->lock. */
uint64_t node_name_hash(const struct node *parent, const char *name);
struct node *node_find_name(const struct node_table *table, const struct node *parent,
                            const char *name);
/* What is known of @node was asked for then. */
void node_trust_from(const struct node_table *table, struct node *node, uint64_t asked_ns);
/* Of a node that is freed. */
void node_free_status(struct node *node);
/* Under node_lock(): it was entrusted, and is no longer. */
void node_expire(struct node_table *table, struct node *node);
/* The next node, after @last (NULL: the first), that the kernel has looked up by this name, also when that means something
 * else now. */
struct node *node_next_known(const struct node_table *table, const struct node *parent,
                             const char *name, const struct node *last);

#endif
