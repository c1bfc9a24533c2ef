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
    /* Assigned to an unused node while it is locked. Reallocated if the node keeps it. */
    struct node_use *spare;
};

struct node_table {
    struct ino_table *ino_table;
    struct status_models *status_models;
    pthread_mutex_t lock; /* protects the tree and the hash table */
    struct node **buckets;
    size_t bucket_count; /* a power of two */
    size_t count;
    fuse_ino_t listed[NODE_LISTED_MAX]; /* ring buffer for node_cache_listed(); 0: empty */
    size_t listed_next;
    struct node root;
    uint64_t trust_ns;
    _Atomic uint64_t trusted_from_ns; /* replies to earlier requests are invalid */
    _Atomic uint64_t trusted_until_ns;
    _Atomic uint64_t missed_ns; /* last invalidation of a path without a node */
    _Atomic enum node_memory memory;
    _Atomic uint64_t closed_ns; /* node_table_access_revoked() */
    /* last NODE_TRUSTED_BRIEFLY; earlier statuses keep the short timeout */
    _Atomic uint64_t short_timeout_ns;
    _Atomic bool kept; /* the long timeout has been in use */
    _Atomic bool caches_long;
    pthread_mutex_t expired_lock; /* innermost lock */
    struct buf expired;           /* node_take_expired() */
    char root_path[PATH_BUFFER_BYTES];
    atomic_bool renamed;
    struct changes names; /* names that this mount removed or replaced */
    struct node_lock locks[NODE_LOCKS];
};

/* Under table->lock. */
uint64_t node_name_hash(const struct node *parent, const char *name);
struct node *node_find_name(const struct node_table *table, const struct node *parent,
                            const char *name);
/* Record that the status of @node was requested at @asked_ns. */
void node_trust_from(const struct node_table *table, struct node *node, uint64_t asked_ns);
/* Release the status of a node that is being freed. */
void node_free_status(struct node *node);
/* Queue a node with the long timeout for invalidation. Needs node_lock(). */
void node_expire(struct node_table *table, struct node *node);
/* Return the next node after @last (NULL: the first) that the kernel has looked up by this name,
 * including detached ones. */
struct node *node_next_known(const struct node_table *table, const struct node *parent,
                             const char *name, const struct node *last);

#endif
