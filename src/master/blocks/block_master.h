/* Workers and the blocks they hold. Nothing here is journaled: workers report to the master, and
 * report everything again to a new one.
 *
 * A worker goes from unknown to PENDING (has an id), LIVE (registered), LOST (silent for
 * worker_timeout_ms; its replicas vanish at once) and forgotten (forget_ms later). Registering
 * again makes it LIVE with exactly the listed blocks. A LIVE worker that reports that it is leaving
 * gets no new blocks, and its replicas do not count as kept. A simulated worker that reports that
 * it is gone is forgotten at once.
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

/* Settings that may change at run time. */
struct block_master_limits {
    uint64_t worker_timeout_ms;
    uint64_t forget_ms; /* after a worker was lost */
    /* after block_master_serving(); less once all known workers have registered */
    uint64_t safe_mode_ms;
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

/* --- Requests from workers --- */

/* Get the id of the worker at @address. It is derived from all address fields, so every master
 * assigns the same. A worker calls this before listing its blocks for registration.
 * INVALID_ARGUMENT: no host. RESOURCE_EXHAUSTED: BLOCK_SLOT_MAX workers are known. */
ALX_MUST_USE enum alx_code block_master_worker_id(struct block_master *blocks,
                                                  const Alluxio__Grpc__WorkerNetAddress *address,
                                                  int64_t *out_id, struct alx_error *err);
/* Record an id that another master assigned. */
ALX_MUST_USE enum alx_code
block_master_notify_worker_id(struct block_master *blocks, int64_t worker_id,
                              const Alluxio__Grpc__WorkerNetAddress *address,
                              struct alx_error *err);

/* Request a registration lease. *@out_expiry_ms is wall time. NOT_FOUND: unknown worker. */
ALX_MUST_USE enum alx_code block_master_request_lease(struct block_master *blocks,
                                                      int64_t worker_id, bool *out_allowed,
                                                      int64_t *out_expiry_ms,
                                                      struct alx_error *err);

/* Streamed registration: begin with the first message (tiers, bytes and blocks), add the blocks of
 * the others, then finish. The worker's previous replicas stay visible until then. NOT_FOUND:
 * unknown worker. UNAVAILABLE: it holds no registration lease. */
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

/* Handle a heartbeat. *@out_command is allocated in @arena. An unknown or lost worker gets a
 * Register command. */
ALX_MUST_USE enum alx_code block_master_heartbeat(
    struct block_master *blocks, const Alluxio__Grpc__Block__BlockHeartbeatPRequest *request,
    struct arena *arena, Alluxio__Grpc__Command **out_command, struct alx_error *err);

/* A block that a worker now holds; the namespace tracks its length. @tier_alias and @medium_type
 * may be NULL for the worker's first tier. @used_bytes_on_tier < 0: unknown. Committing fails with
 * NOT_FOUND: "No worker with workerId N is found". */
struct block_commit {
    int64_t worker_id;
    uint64_t block_id;
    const char *tier_alias, *medium_type;
    int64_t used_bytes_on_tier;
    bool kept; /* the worker will not evict it before it is persisted */
};
ALX_MUST_USE enum alx_code block_master_commit(struct block_master *blocks,
                                               const struct block_commit *commit,
                                               struct alx_error *err);

/* --- Requests from the namespace --- */

/* Remove all but @keep replicas of a block, through the next heartbeat commands. */
void block_master_trim(struct block_master *blocks, uint64_t block_id, unsigned keep);
/* Remove all replicas of a deleted file's blocks. A replica reported later is an orphan and is
 * removed then. This and the next two take only their own lock, so they may be called under the
 * namespace's. */
void block_master_free_file(struct block_master *blocks, uint64_t file_id, uint32_t block_count);
/* Make all live workers remove the file's blocks, including those not reported yet. */
void block_master_free_everywhere(struct block_master *blocks, uint64_t file_id,
                                  uint32_t block_count);
/* Return true if no live worker holds a block of the file or has a removal pending. */
bool block_master_is_free(struct block_master *blocks, uint64_t file_id, uint32_t block_count);

/* --- Requests from clients --- */

struct block_presence {
    unsigned replica_count;
    bool in_memory; /* some replica is on a tier named MEM */
};
struct block_presence block_master_presence(struct block_master *blocks, uint64_t block_id);

/* Write the replicas to @out as packed `BlockLocation` messages, each preceded by @tag (one byte: a
 * length-delimited field) and its length. Returns the bytes written, or SIZE_MAX if @capacity_bytes
 * is too small. @out_presence as above. */
size_t block_master_pack_locations(struct block_master *blocks, uint64_t block_id, uint8_t tag,
                                   uint8_t *out, size_t capacity_bytes,
                                   struct block_presence *out_presence);
/* Return the replicas as messages in @arena, or NULL if out of memory. */
Alluxio__Grpc__BlockLocation **block_master_locations(struct block_master *blocks,
                                                      uint64_t block_id, struct arena *arena,
                                                      size_t *out_count);

/* A file that some worker is to read. */
struct block_choice {
    uint64_t container;   /* consecutive containers are spread over the workers */
    uint32_t block_count; /* blocks that may exist only in caches; 0: any worker can read it */
    unsigned attempt;     /* number of earlier failures */
};
/* Choose a live worker to read a file, and return its address in @arena. Workers that hold most of
 * the file come first. Later attempts rotate through the others, which read from the holders, since
 * those may be unable to reach the UFS. If no cached block is needed, leaving workers come last.
 * Returns NULL if a block is on no live worker, or if out of memory. */
Alluxio__Grpc__WorkerNetAddress *block_master_choose(struct block_master *blocks,
                                                     const struct block_choice *choice,
                                                     struct arena *arena);

/* Return true while clients must wait for the workers to register after a start. */
bool block_master_in_safe_mode(struct block_master *blocks);
/* Mark the master as serving, which starts the safe mode period. */
void block_master_serving(struct block_master *blocks);
/* Return a counter that increases whenever blocks may have lost their last copy: a worker or
 * directory was lost, a page was damaged, or this master started serving. Returns 0 while a live
 * worker's report may be outstanding; until then a block without replicas may not be lost. */
uint64_t block_master_losses(struct block_master *blocks);
/* Return the number of finished registrations. */
uint64_t block_master_registrations(struct block_master *blocks);
/* Declare that no workers but these, and those that have registered, hold blocks. Once they have
 * all reported, block_master_losses() does not wait worker_timeout_ms for unknown workers. */
void block_master_expect(struct block_master *blocks, const int64_t *worker_ids, size_t count);
/* Append the ids (int64_t) of the live workers and of those that are still expected. False: out of
 * memory. */
ALX_MUST_USE bool block_master_roster(struct block_master *blocks, struct buf *ids);

/* Return true if every worker's blocks are known as of *@out_ago_ms ago. A block that existed then
 * and has no replica is permanently lost. Returns false if a worker, possibly an unknown one, is
 * unavailable or has not fully reported. Set @of_lost for a LOST file, to wait only for workers
 * that are registering. */
bool block_master_reported(struct block_master *blocks, bool of_lost, uint64_t *out_ago_ms);
/* Return how long ago the blocks of all live workers were last known. */
uint64_t block_master_heard_ago_ms(struct block_master *blocks);

/* --- Missing replicas --- */

struct block_copy {
    int64_t to_id;
    Alluxio__Grpc__WorkerNetAddress *to;
    Alluxio__Grpc__WorkerNetAddress *from; /* NULL: no live worker has it */
};
enum block_need {
    BLOCK_HAS_ENOUGH,
    BLOCK_NEEDS_COPY,   /* as described by *out */
    BLOCK_NEEDS_WORKER, /* but no worker can take one */
};
struct block_want {
    unsigned copies;  /* on workers that are not leaving */
    bool unpersisted; /* not in the UFS: only copies committed as kept count */
    bool leaving;     /* only blocks on a leaving worker; silent workers do not count */
};
/* Check whether a block has the wanted replicas, and if not choose a worker for a copy. That may be
 * one that has an evictable copy. @avoided is keyed by worker id. *@out points into @arena. */
enum block_need block_master_need(struct block_master *blocks, uint64_t block_id,
                                  const struct block_want *want, const struct map *avoided,
                                  struct arena *arena, struct block_copy *out);
/* Return true if the worker has the block and no responsive, staying worker keeps it. */
bool block_master_strands(struct block_master *blocks, int64_t worker_id, uint64_t block_id);
bool block_master_any_leaving(struct block_master *blocks);

struct block_found {
    int64_t id;
    Alluxio__Grpc__WorkerNetAddress *address; /* in the arena */
    bool leaving;
    bool idle; /* leaving, and has reported all blocks written to it */
};
/* Find a live worker by address; @web_port 0 matches any. NOT_FOUND: there is none. */
ALX_MUST_USE enum alx_code block_master_find(struct block_master *blocks, const char *host,
                                             int32_t web_port, struct arena *arena,
                                             struct block_found *out, struct alx_error *err);

struct block_worker_filter {
    bool live, lost;
    bool leaving; /* live workers that are leaving; @live selects the others */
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
/* List the lost directories of each live worker that has any. */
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
    struct block_tier tiers[BLOCK_TIERS_MAX]; /* of live workers, in order of appearance */
    size_t tier_count;
    unsigned live_workers, lost_workers, leaving_workers;
    uint64_t
        losses; /* increases when a worker, directory or page is lost, or a worker re-registers */
    uint64_t blocks, replicas, blocks_to_remove, table_bytes;
};
void block_master_totals(struct block_master *blocks, struct block_totals *out);

/* Get the first blocks of up to @max arbitrary cached files. Returns the count. */
size_t block_master_sample(struct block_master *blocks, uint64_t *out_ids, size_t max);

/* --- Upkeep, by one thread --- */

/* Find lost and forgotten workers, drop the replicas of those that are gone. */
void block_master_check_workers(struct block_master *blocks);
/* Free the blocks that belong to no file in this check and the previous one
 * (alluxio.master.periodic.block.integrity.check.*). Two checks are needed because clients write
 * files before the journal has them. Returns the number freed. */
uint64_t block_master_check_integrity(struct block_master *blocks);

#endif
