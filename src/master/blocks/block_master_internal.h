/* Internals of the block master.
 *
 * Replicas refer to a worker by its slot. A slot belongs to one registration of one worker.
 * Registering again takes a new slot and retires the old one, whose replicas become invisible at
 * once and are swept later. So neither a lost worker nor a new block list needs a pass over the
 * table. */
#ifndef ALX_MASTER_BLOCK_MASTER_INTERNAL_H
#define ALX_MASTER_BLOCK_MASTER_INTERNAL_H

#include <pthread.h>
#include <stdatomic.h>

#include "common/base/ids.h"
#include "common/base/map.h"
#include "master/blocks/block_locations.h"
#include "master/blocks/block_master.h"

#define NAME_BYTES 32u
#define LOST_STORAGE_MAX 256u /* lost directories recorded per worker */
#define REPORT_BEATS 2u       /* the second heartbeat is sent after the first was processed */
#define BLOCK_BATCH 4096u     /* ids processed at a time */
#define BLOCK_IDLE_BEATS 2u   /* likewise: the second reports the last block */

enum worker_state { WORKER_PENDING, WORKER_LIVE, WORKER_LOST };

struct packed {
    uint8_t *data;
    size_t length_bytes;
};

struct lost_directory {
    char *tier_alias, *path; /* owned */
};

struct worker {
    int64_t id;
    enum worker_state state;
    uint16_t slot;         /* 0 unless LIVE */
    uint16_t registering;  /* slot of a registration in progress, or 0 */
    struct packed address; /* WorkerNetAddress as the worker sent it: also the key of by_address */
    char host[256];
    int32_t rpc_port;
    struct block_tier tiers[BLOCK_TIERS_MAX];
    size_t tier_count;
    struct lost_directory *lost; /* owned */
    size_t lost_count;
    char version[64], revision[64];
    int64_t start_wall_ms;
    uint64_t contact_ms;  /* monotonic: last contact */
    uint64_t answered_ms; /* monotonic: its last heartbeat; 0: none since it registered */
    uint64_t reported_ms; /* monotonic: its blocks are known as of then; 0: not yet */
    uint64_t lost_ms;
    uint64_t lease_until_ms; /* monotonic; 0: none */
    bool leaving;
    uint64_t directory_bytes;  /* size of its largest directory; 0: not reported */
    uint64_t damaged_pages;    /* as reported by heartbeats */
    unsigned idle_beats;       /* while leaving: heartbeats since its last write ended */
    unsigned unreported_beats; /* heartbeats until the changes during registration are known */
    struct map to_remove;      /* block ids to remove, until it confirms */
    size_t removal_turn;       /* selects the next part of them */
    size_t removal_cursor;     /* for very many: where the last part ended */
    struct packed locations[BLOCK_KIND_MAX + 1]; /* BlockLocation for each kind */
    /* Block id -> kind + 1, for blocks committed since its last heartbeat or id request. It may
     * register with a list that it built before these commits. */
    struct map newest;
    /* Unpersisted blocks that it has promised to keep. Copies that a client made it cache from
     * another worker would be evicted first. A new leader requests the promises again. */
    struct map kept;
};

/* A slot is SLOT_REGISTERING while its registration exists, which may add to it without the
 * lock. */
enum slot_state { SLOT_FREE, SLOT_REGISTERING, SLOT_LIVE, SLOT_RETIRED };

struct kind {
    char tier_alias[NAME_BYTES], medium_type[NAME_BYTES];
};

struct block_master {
    struct block_master_options options;
    struct block_locations *locations;
    pthread_rwlock_t lock; /* guards all below; never held during a callback */
    struct map by_id, by_address;
    struct worker *slots[BLOCK_SLOT_MAX + 1];       /* LIVE ones */
    struct worker *registering[BLOCK_SLOT_MAX + 1]; /* by worker->registering */
    uint8_t slot_state[BLOCK_SLOT_MAX + 1];
    struct kind kinds[BLOCK_KIND_MAX + 1];
    size_t kind_count;
    uint64_t serving_ms; /* monotonic, 0: not yet */
    uint64_t losses;     /* see block_master_losses() */
    uint64_t registrations;
    struct map expected; /* ids from block_master_expect() that have not registered yet */
    bool has_roster;     /* no other unknown worker holds blocks */
    _Atomic bool safe_mode_over;
    struct map suspects; /* orphans at the last integrity check; owned by that thread */
};

static inline uint64_t block_now_ms(const struct block_master *blocks)
{
    return clock_mono_ms(blocks->options.clock);
}

static inline struct worker *worker_find(const struct block_master *blocks, int64_t worker_id)
{
    return map_get(&blocks->by_id, (uint64_t)worker_id);
}

/* A reported batch of block ids of one kind. */
struct reported {
    uint16_t kind;
    const int64_t *ids;
    size_t count;
};

enum alx_code block_fail_no_worker(struct alx_error *err, int64_t worker_id);
/* Get the storage kind of a block list. Takes the lock. */
ALX_MUST_USE enum alx_code
block_kind_of(struct block_master *blocks,
              const Alluxio__Grpc__Block__LocationBlockIdListEntry *entry, uint16_t *out_kind,
              struct alx_error *err);

/* Look up a storage kind. Returns false if it is not known yet. */
bool block_kind_find(const struct block_master *blocks, const char *tier_alias,
                     const char *medium_type, uint16_t *out_kind);

/* The rest needs the write lock. */

/* Look up or add a storage kind. RESOURCE_EXHAUSTED: there are too many, or out of memory. */
ALX_MUST_USE enum alx_code block_kind_intern(struct block_master *blocks, const char *tier_alias,
                                             const char *medium_type, uint16_t *out_kind,
                                             struct alx_error *err);
uint16_t block_slot_take(struct block_master *blocks); /* 0: none is free */
void worker_set_live(struct block_master *blocks, struct worker *worker, uint16_t slot);
void worker_free(struct worker *worker);
/* sent with its next heartbeats */
void worker_ask_removal(struct worker *worker, uint64_t block_id);
bool worker_set_tier_used(struct worker *worker, const char *alias, int64_t used_bytes);
bool worker_set_tier_capacity(struct worker *worker, const char *alias, int64_t capacity_bytes);
/* Remove and free @worker and its replicas at once. It must not be registering. */
void worker_dismiss(struct block_master *blocks, struct worker *worker);
void worker_clear_lost(struct worker *worker);
/* Record a lost directory. Returns true if it is new. */
bool worker_add_lost(struct worker *worker, const char *alias, const char *path);

#endif
