/* The messages of registration and heartbeat, built in an arena. Thread: one at a time. */
#ifndef ALX_WORKER_HEARTBEAT_MESSAGES_H
#define ALX_WORKER_HEARTBEAT_MESSAGES_H

#include "alluxio/block_master.pb-c.h"
#include "worker/master/heartbeat.h"
#include "worker/master/metrics_report.h"

#define MESSAGES_ARENA_BYTES (1u << 30) /* millions of block ids */

/* The builders return NULL if out of memory. Their results live in @arena. */
struct messages {
    struct arena *arena;
    struct store *store;
    const struct worker_address *address;
};

Alluxio__Grpc__WorkerNetAddress *messages_address(struct messages *messages);

/* A block and its directory. */
struct block_entry {
    uint64_t block_id;
    const struct tier_dir *dir;
};
struct block_list {
    struct block_entry *entries; /* the caller frees it */
    size_t count, capacity;
    bool failed;
};
ALX_MUST_USE bool block_list_fill(struct block_list *list, struct store *store);

/* With @first, include the tiers, sizes and configuration, by which the master recognizes the first
 * message. */
const ProtobufCMessage *messages_register(struct messages *messages, const struct conf *conf,
                                          int64_t worker_id, const struct block_entry *blocks,
                                          size_t block_count, bool first);
Alluxio__Grpc__Block__BlockHeartbeatPRequest *
messages_heartbeat(struct messages *messages, int64_t worker_id, const struct map *changes,
                   uint64_t configuration, struct metrics_report *metrics);

#endif
