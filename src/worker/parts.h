/* The worker's parts, as its services see them, and what those share. The parts are set before the RPC
 * server listens, and stay until it has stopped; each locks itself. */
#ifndef ALX_WORKER_PARTS_H
#define ALX_WORKER_PARTS_H

#include "common/conf/conf.h"
#include "common/metrics/metrics.h"
#include "common/net/cache_handle.h"
#include "common/rpc/client/client.h"
#include "common/rpc/server/auth.h"
#include "common/rpc/server/server.h"
#include "worker/master/heartbeat.h"
#include "worker/master/master_client.h"
#include "worker/master/report.h"
#include "worker/store/store.h"
#include "worker/ufs/fetch.h"
#include "worker/ufs/ufs_mounts.h"

struct cache_handle_server;
struct scrubber;
struct worker_web;

/* The counters of the services, under Alluxio's names. */
struct worker_metrics {
    struct metric *active_reads, *active_writes;
    struct metric *blocks_accessed, *blocks_read_local, *blocks_read_remote, *blocks_read_ufs;
    struct metric *blocks_cancelled;
    struct metric *bytes_read_remote, *bytes_read_domain, *bytes_read_cache, *bytes_read_around;
    struct metric *bytes_written_remote, *bytes_written_domain, *bytes_written_ufs;
    struct metric *cache_requests, *cache_requests_async, *cache_requests_sync;
    struct metric *cache_succeeded, *cache_failed, *cache_ufs, *cache_remote, *cache_bytes;
    /* Of the requests that nobody waits for, under the older names that Alluxio's dashboard asks for. */
    struct metric *async_requests, *async_duplicates;
    struct metric *async_succeeded, *async_failed, *async_ufs, *async_remote;
    struct metric *handles_opened, *handles_foreseen, *handles_missed, *handles_now;
    struct metric *handles[CACHE_HANDLE_OPS]; /* how long they take, by enum cache_handle_op */
};

struct worker {
    struct conf *conf;
    uint64_t slow_ns; /* requests that take longer are logged; 0: none */
    struct store *store;
    struct report *report;
    struct rpc_client *rpc;
    struct master_client *master;
    struct mounts *mounts;
    struct fetcher *fetcher;
    struct heartbeat *_Atomic heartbeat; /* NULL: calls are served before it begins */
    struct rpc_auth *auth;
    struct rpc_server *server;
    struct cache_handle_server *handles;
    struct worker_web *web;
    struct scrubber *scrubber;
    /* What may block, by kind: the master's answers; the cache's disks; streams that write; cache
     * requests that nobody waits for. UFSs have pools of their own (mounts.h). */
    struct pool *lookup_pool, *disk_pool, *write_pool, *cache_pool;
    struct worker_address address;
    struct worker_metrics metrics;
    /* Files and blocks that are being written. A worker that leaves waits for them, and begins no
     * others. */
    _Atomic unsigned writes;
    atomic_bool leaving;
    /* Bytes that PersistFile calls have written, less those of calls that failed. */
    _Atomic uint64_t persisted_bytes;
    atomic_bool decommissioned; /* by the master: it may take this back */
};

/* What the configuration allows now. */
uint32_t worker_chunk_bytes_max(const struct worker *worker);   /* of one ReadResponse */
uint32_t worker_read_buffer_bytes(const struct worker *worker); /* unsent, of one stream */
uint32_t worker_space_wait_ms(const struct worker *worker); /* until there is room in the cache */

/* Facts of the file of @block_id, for writing a block of it as @call asks. Blocks.
 *
 * PERMISSION_DENIED    the caller may not write the file
 * FAILED_PRECONDITION  it is complete: blocks of it come from its UFS, or from other workers */
ALX_MUST_USE enum alx_code worker_write_facts(struct worker *worker, const struct rpc_call *call,
                                              uint64_t block_id, struct file_facts *out,
                                              struct alx_error *err);
/* Tell the master of a committed block. Blocks. */
ALX_MUST_USE enum alx_code worker_commit_block(struct worker *worker, uint64_t block_id,
                                               uint64_t length_bytes, const struct tier_dir *dir,
                                               struct alx_error *err);
/* A write begins; UNAVAILABLE: not here, the worker is about to stop. */
ALX_MUST_USE enum alx_code worker_write_begin(struct worker *worker, struct alx_error *err);
void worker_write_end(struct worker *worker);
/* Did the call come over the Unix socket? */
bool worker_call_is_local(const struct rpc_call *call);

/* By enum cache_handle_op, for metrics and logs. */
extern const char *const worker_handle_op_names[];

#endif
