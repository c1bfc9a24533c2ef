/* The worker's components, and helpers shared by its services. The components are set before the
 * RPC server listens and stay valid until it has stopped. Each does its own locking. */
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
    /* Asynchronous cache requests, under the older names that Alluxio's dashboard uses. */
    struct metric *async_requests, *async_duplicates;
    struct metric *async_succeeded, *async_failed, *async_ufs, *async_remote;
    struct metric *handles_opened, *handles_prefetched, *handles_missed, *handles_now;
    struct metric *handles[CACHE_HANDLE_OPS]; /* latency by enum cache_handle_op */
};

struct worker {
    struct conf *conf;
    uint64_t slow_ns; /* log slower requests; 0 disables that */
    struct store *store;
    struct report *report;
    struct rpc_client *rpc;
    struct master_client *master;
    struct mounts *mounts;
    struct fetcher *fetcher;
    struct heartbeat *_Atomic heartbeat; /* may be NULL while the first calls are served */
    struct rpc_auth *auth;
    struct rpc_server *server;
    struct cache_handle_server *handles;
    struct worker_web *web;
    struct scrubber *scrubber;
    /* Pools for blocking work: master calls, cache disk I/O, write streams and asynchronous cache
     * requests. Each UFS has its own pool (ufs_mounts.h). */
    struct pool *lookup_pool, *disk_pool, *write_pool, *cache_pool;
    struct worker_address address;
    struct worker_metrics metrics;
    /* Files and blocks being written. A stopping worker waits for them and accepts no new ones. */
    _Atomic unsigned writes;
    atomic_bool leaving;
    /* Bytes that PersistFile calls have written, less those of calls that failed. */
    _Atomic uint64_t persisted_bytes;
    atomic_bool decommissioned; /* set by the master, which may clear it again */
};

/* Current configured limits. */
uint32_t worker_chunk_bytes_max(const struct worker *worker);   /* of one ReadResponse */
uint32_t worker_read_buffer_bytes(const struct worker *worker); /* unsent bytes per stream */
uint32_t worker_space_wait_ms(const struct worker *worker);     /* wait for cache space */

/* Look up the file of @block_id for a block write by @call. Blocking.
 *
 * PERMISSION_DENIED    the caller may not write the file
 * FAILED_PRECONDITION  the file is complete; its blocks come from the UFS or other workers */
ALX_MUST_USE enum alx_code worker_write_facts(struct worker *worker, const struct rpc_call *call,
                                              uint64_t block_id, struct file_facts *out,
                                              struct alx_error *err);
/* Report a committed block to the master. Blocking. */
ALX_MUST_USE enum alx_code worker_commit_block(struct worker *worker, uint64_t block_id,
                                               uint64_t length_bytes, const struct tier_dir *dir,
                                               struct alx_error *err);
/* Register a write. UNAVAILABLE: the worker is stopping or decommissioned. */
ALX_MUST_USE enum alx_code worker_write_begin(struct worker *worker, struct alx_error *err);
void worker_write_end(struct worker *worker);
/* Return true if the call came over the Unix socket. */
bool worker_call_is_local(const struct rpc_call *call);

/* Indexed by enum cache_handle_op, for metrics and logs. */
extern const char *const worker_handle_op_names[];

#endif
