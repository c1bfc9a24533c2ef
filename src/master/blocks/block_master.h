/* Workers and the blocks they hold. Nothing here is journaled: workers report to the master, and
 * report all again to a new one.
 *
 * A worker's life:   unknown -> PENDING (has an id) -> LIVE (registered) -> LOST (silent for
 * worker_timeout_ms; its replicas vanish at once) -> forgotten (forget_ms later). Registering again
 * makes it LIVE with exactly the blocks it listed.
 *
 * A LIVE one that says it is leaving gets nothing new, and what it has does not count as kept. A simulated one that
 * says it is gone is forgotten at once.
 *
 * Thread: any. Callbacks run on the calling thread with no lock held. */
#ifndef ALX_MASTER_BLOCK_MASTER_H
#define ALX_MASTER_BLOCK_MASTER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "alluxio/block_master.pb-c.h"
#include "common/base/arena.h"
#include "common/base/buf.h"
#include "common/base/clock.h"
#include "common/base/map.h"
#include "common/base/status.h"
#include "common/conf/conf.h"

struct block_master;

/* What may change while it runs. */
struct block_master_limits {
    uint64_t worker_timeout_ms;
    uint64_t forget_ms;    /* after a worker was lost */
    uint64_t safe_mode_ms; /* after block_master_serving(); less when all who came registered */
    bool lease_enabled;
    unsigned lease_count;
    uint64_t lease_ttl_ms;
};

struct block_master_options {
    const struct clock *clock; /* borrowed */
    struct block_master_limits limits;
    /* Set unknown[i] for every block that belongs to no file: it will be freed. NULL: all are
     * known. Takes the namespace's lock. */
    void (*find_unknown)(void *context, const uint64_t *block_ids, size_t count, bool *unknown);
    void *context;
};

ALX_MUST_USE enum alx_code block_master_new(const struct block_master_options *options,
                                            struct block_master **out, struct alx_error *err);
void block_master_free(struct block_master *blocks);

struct block_master_limits block_master_limits(const struct conf *conf);
void block_master_set_limits(struct block_master *blocks, const struct block_master_limits *limits);

/* --- What workers say --- */

/* The id of the worker at @address (all fields count), made from it: every master gives the same.
 * A worker asks for it before it lists the blocks that it registers with.
 * INVALID_ARGUMENT: no host. RESOURCE_EXHAUSTED: BLOCK_SLOT_MAX workers are known. */
ALX_MUST_USE enum alx_code block_master_worker_id(struct block_master *blocks,
                                                  const Alluxio__Grpc__WorkerNetAddress *address,
                                                  int64_t *out_id, struct alx_error *err);
/* Another master gave this id. */
ALX_MUST_USE enum alx_code
block_master_notify_worker_id(struct block_master *blocks, int64_t worker_id,
                              const Alluxio__Grpc__WorkerNetAddress *address,
                              struct alx_error *err);

/* May this worker register now? *out_expiry_ms is wall time. NOT_FOUND: unknown worker. */
ALX_MUST_USE enum alx_code block_master_request_lease(struct block_master *blocks,
                                                      int64_t worker_id, bool *out_allowed,
                                                      int64_t *out_expiry_ms,
                                                      struct alx_error *err);

/* Registration in pieces: begin with the first message (tiers, bytes and its blocks), add the
 * blocks of the others, finish. The replicas of the worker's earlier life stay visible until then.
 * NOT_FOUND: unknown worker. UNAVAILABLE: it holds no lease. */
struct block_registration;
ALX_MUST_USE enum alx_code
block_master_register_begin(struct block_master *blocks,
                            const Alluxio__Grpc__Block__RegisterWorkerPRequest *request,
                            struct block_registration **out, struct alx_error *err);
ALX_MUST_USE enum alx_code
block_registration_add(struct block_registration *registration,
                       const Alluxio__Grpc__Block__RegisterWorkerPRequest *request,
                       struct alx_error *err);
/* Both free @registration. */
ALX_MUST_USE enum alx_code block_registration_finish(struct block_registration *registration,
                                                     struct alx_error *err);
void block_registration_abort(struct block_registration *registration);

/* @out_command and what it points to come from @arena. An unknown or lost worker is told to
 * register. */
ALX_MUST_USE enum alx_code block_master_heartbeat(
    struct block_master *blocks, const Alluxio__Grpc__Block__BlockHeartbeatPRequest *request,
    struct arena *arena, Alluxio__Grpc__Command **out_command, struct alx_error *err);

/* A block is now on the worker (its length is the namespace's matter). @tier_alias and @medium_type
 * may be NULL: the worker's first tier. @used_bytes_on_tier < 0: unknown. NOT_FOUND: "No worker
 * with workerId N is found". */
struct block_commit {
    int64_t worker_id;
    uint64_t block_id;
    const char *tier_alias, *medium_type;
    int64_t used_bytes_on_tier;
    bool kept; /* the worker will not evict it before a store has it */
};
ALX_MUST_USE enum alx_code block_master_commit(struct block_master *blocks,
                                               const struct block_commit *commit,
                                               struct alx_error *err);

/* --- What the namespace says --- */

/* Tell the workers, by the commands of the next heartbeats, to remove all replicas of a block but
 * @keep. */
void block_master_trim(struct block_master *blocks, uint64_t block_id, unsigned keep);
/* The same for all replicas of a deleted file's blocks. One that is reported later belongs to no file,
 * and goes then. This and the next two take no lock but their own, so they may be called under the
 * namespace's. */
void block_master_free_file(struct block_master *blocks, uint64_t file_id, uint32_t block_count);
/* Tell all live workers to remove the file's blocks: one may have them that has not said so yet. */
void block_master_free_everywhere(struct block_master *blocks, uint64_t file_id,
                                  uint32_t block_count);
/* No live worker has a block of the file, or is still to remove one. */
bool block_master_is_free(struct block_master *blocks, uint64_t file_id, uint32_t block_count);

/* --- What clients ask --- */

struct block_presence {
    unsigned replica_count;
    bool in_memory; /* some replica lies on a tier named MEM */
};
struct block_presence block_master_presence(struct block_master *blocks, uint64_t block_id);

/* Append the replicas as packed `BlockLocation` messages, each preceded by @tag (one byte: a
 * length-delimited field) and its length, at @out. Returns the bytes written, SIZE_MAX when
 * @capacity_bytes are too few. @out_presence as above. */
size_t block_master_pack_locations(struct block_master *blocks, uint64_t block_id, uint8_t tag,
                                   uint8_t *out, size_t capacity_bytes,
                                   struct block_presence *out_presence);
/* The same as messages in @arena. NULL when out of memory. */
Alluxio__Grpc__BlockLocation **block_master_locations(struct block_master *blocks,
                                                      uint64_t block_id, struct arena *arena,
                                                      size_t *out_count);

/* A file that some worker is to read. */
struct block_choice {
    uint64_t container;   /* files of successive ones are spread over the workers */
    uint32_t block_count; /* of those that may lie in caches alone; 0: any worker can read it */
    unsigned attempt;     /* how often it has failed before */
};
/* The address, in @arena, of the live worker to ask: one of those that hold most of the file. After failures each
 * other one has its turn, which reads from them: they may be those that cannot reach the store. What need not be read
 * from a cache is asked of one that is leaving only after the others. NULL: a block is on no live worker, or memory is
 * short. */
Alluxio__Grpc__WorkerNetAddress *block_master_choose(struct block_master *blocks,
                                                     const struct block_choice *choice,
                                                     struct arena *arena);

/* True while clients must wait for the workers to come back after a start. */
bool block_master_in_safe_mode(struct block_master *blocks);
/* The master serves from now on: the time of safe mode begins. */
void block_master_serving(struct block_master *blocks);
/* Rises when blocks may have lost their last copy: a worker or one of its directories was lost, a page was damaged, or
 * this master began to serve and does not know what was there before. 0 while a living worker may
 * still have to say what it holds: until then a block without replicas need not be lost. */
uint64_t block_master_losses(struct block_master *blocks);
/* How many registrations have finished. */
uint64_t block_master_registrations(struct block_master *blocks);
/* Declare that no workers but these, and those that have registered, hold blocks. Once they have
 * all reported, block_master_losses() does not wait worker_timeout_ms for unknown workers. */
void block_master_expect(struct block_master *blocks, const int64_t *worker_ids, size_t count);
/* Append the ids (int64_t) of the live workers and of those that are still expected. False: out of
 * memory. */
ALX_MUST_USE bool block_master_roster(struct block_master *blocks, struct buf *ids);

/* True: what any worker held *out_ago_ms ago is known. A block that was somewhere then and has no replica
 * is gone for good. False: a worker that this master knows, or may not know yet, is away, or has not
 * said all that it holds. @of_lost: for a file that is LOST, for which only workers that
 * are just registering are awaited. */
bool block_master_reported(struct block_master *blocks, bool of_lost, uint64_t *out_ago_ms);
/* What any living worker held so long ago is known. */
uint64_t block_master_heard_ago_ms(struct block_master *blocks);

/* --- Replicas that are missing --- */

struct block_copy {
    int64_t to_id;
    Alluxio__Grpc__WorkerNetAddress *to;
    Alluxio__Grpc__WorkerNetAddress *from; /* NULL: no live worker has it */
};
enum block_need {
    BLOCK_HAS_ENOUGH,
    BLOCK_NEEDS_COPY,   /* as *out says */
    BLOCK_NEEDS_WORKER, /* but nobody can take one */
};
struct block_want {
    unsigned copies;  /* on workers that do not leave */
    bool unpersisted; /* no store has it: only copies that were committed as kept count */
    bool leaving;     /* only what a worker that leaves has; who is silent does not count */
};
/* Is there what is wanted? If not, who shall take a copy? That may be one that has an evictable one already.
 * @avoided: ids of workers, with any value. *out is in @arena. */
enum block_need block_master_need(struct block_master *blocks, uint64_t block_id,
                                  const struct block_want *want, const struct map *avoided,
                                  struct arena *arena, struct block_copy *out);
/* The worker has the block, and nobody who stays and answers keeps it. */
bool block_master_strands(struct block_master *blocks, int64_t worker_id, uint64_t block_id);
bool block_master_any_leaving(struct block_master *blocks);

struct block_found {
    int64_t id;
    Alluxio__Grpc__WorkerNetAddress *address; /* in the arena */
    bool leaving;
    bool idle; /* leaving, and it has told of all that was ever written to it */
};
/* @web_port 0: any. NOT_FOUND: no live worker has this address. */
ALX_MUST_USE enum alx_code block_master_find(struct block_master *blocks, const char *host,
                                             int32_t web_port, struct arena *arena,
                                             struct block_found *out, struct alx_error *err);

struct block_worker_filter {
    bool live, lost;
    bool leaving; /* live ones that leave; @live means the others */
    /* NULL: all fields. */
    const Alluxio__Grpc__Block__WorkerInfoField *fields;
    size_t field_count;
    /* SPECIFIED: host names as the workers announced them; INVALID_ARGUMENT names unknown ones. */
    char *const *addresses;
    size_t address_count;
};
ALX_MUST_USE enum alx_code block_master_workers(struct block_master *blocks,
                                                const struct block_worker_filter *filter,
                                                struct arena *arena,
                                                Alluxio__Grpc__Block__WorkerInfo ***out_workers,
                                                size_t *out_count, struct alx_error *err);
/* Worker -> lost directories, of live workers that lost some. */
ALX_MUST_USE enum alx_code
block_master_lost_storage(struct block_master *blocks, struct arena *arena,
                          Alluxio__Grpc__Block__WorkerLostStorageInfo ***out, size_t *out_count,
                          struct alx_error *err);

#define BLOCK_TIERS_MAX 8u
struct block_tier {
    char alias[32];
    int64_t capacity_bytes, used_bytes;
};
struct block_totals {
    int64_t capacity_bytes, used_bytes;
    struct block_tier tiers[BLOCK_TIERS_MAX]; /* of live workers, by the order they came */
    size_t tier_count;
    unsigned live_workers, lost_workers, leaving_workers;
    uint64_t
        losses; /* rises when a worker, a directory of one, or a page was lost, or it registered anew */
    uint64_t blocks, replicas, blocks_to_remove, table_bytes;
};
void block_master_totals(struct block_master *blocks, struct block_totals *out);

/* First blocks of files that some worker has, @max at most: which ones is chance. Returns how many. */
size_t block_master_sample(struct block_master *blocks, uint64_t *out_ids, size_t max);

/* --- Upkeep, by one thread --- */

/* Find lost and forgotten workers, drop the replicas of those that are gone. */
void block_master_check_workers(struct block_master *blocks);
/* Free every block that belongs to no file (alluxio.master.periodic.block.integrity.check.*), and did
 * not at the last check either: clients write files before the journal has them. Returns how many
 * are freed. */
uint64_t block_master_check_integrity(struct block_master *blocks);

#endif
