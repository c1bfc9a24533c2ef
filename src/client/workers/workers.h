/* The workers of the cluster: the master's list (cached for
 * alluxio.user.worker.list.refresh.interval), their locality, and channels to them. Thread: any. A
 * struct worker lives until workers_close(). */
#ifndef ALX_CLIENT_WORKERS_H
#define ALX_CLIENT_WORKERS_H

#include "client/private_api.h"
#include "client/workers/latency.h"
#include "client/workers/worker_policy.h"
#include "common/rpc/client/master_link.h"

struct workers;

struct worker {
    _Atomic int64_t id; /* changes when the worker is formatted */
    const char *host, *container_host;
    uint16_t port; /* data */
    uint16_t rpc_port;
    int nearness; /* WORKER_NEAR_* */
    bool live;    /* in the latest list */
    uint64_t capacity_bytes, used_bytes;
    _Atomic uint64_t failed_until_ns; /* avoided until then, if there is another worker */
    _Atomic uint64_t failed_for_ns;   /* length of the last backoff */
    _Atomic uint64_t
        full_until_ns; /* it had no space for a block: writes prefer other workers until then */
    /* Read statistics of this client: latency for cached data and for UFS data; reads in progress;
     * since when it has been losing hedged reads, and until when other workers are preferred. */
    struct latency cached, stored;
    _Atomic unsigned reading;
    _Atomic uint64_t outrun_ns, slow_until_ns;
};

ALX_MUST_USE enum alx_code workers_open(const struct conf *conf, struct rpc_client *client,
                                        struct master_link *master, struct workers **out_workers,
                                        struct alx_error *err);
/* No stream may be open. NULL is a no-op. */
void workers_close(struct workers *workers);

/* Pick a worker by @policy. Only the first three fields of @ask are used; the others come from the
 * configuration. UNAVAILABLE: "No available Alluxio worker found". RESOURCE_EXHAUSTED: all workers
 * are too small. */
ALX_MUST_USE enum alx_code workers_pick(struct workers *workers, const struct deadline *deadline,
                                        enum worker_policy policy, const struct worker_query *ask,
                                        struct worker **out_worker, struct alx_error *err);
/* Count the workers with a capacity of at least @need_bytes. 0 if the master does not reply. */
size_t workers_count_as_large(struct workers *workers, const struct deadline *deadline,
                              uint64_t need_bytes);
/* Return the nearest of a block's locations that has not failed recently, or NULL. With
 * @failed_too, fall back to the nearest failed one. Among equally near workers, prefer a much
 * faster one. Never returns @except, which may be NULL. */
struct worker *workers_nearest(struct workers *workers, const struct alx_location *locations,
                               size_t count, bool failed_too, const struct worker *except);
/* Return true if one of the locations is on another host. */
bool workers_any_remote(const struct workers *workers, const struct alx_location *locations,
                        size_t count);
/* Count the live workers. */
size_t workers_count(struct workers *workers, const struct deadline *deadline);
/* Return the worker on this host, or NULL. Among several, prefer the one on the configured port. */
struct worker *workers_local(struct workers *workers, const struct deadline *deadline);

/* Record that @worker failed with @err. It is avoided for a while, with exponential backoff. */
void workers_failed(struct workers *workers, struct worker *worker, const struct alx_error *err);
/* Return true if a worker other than @worker may have space for a block of @need_bytes. */
bool workers_have_other(struct workers *workers, const struct worker *worker, uint64_t need_bytes);
/* Record that @worker has no space for a block of @need_bytes, so that it is avoided for a while.
 * Returns true if another worker may have space. */
bool workers_full(struct workers *workers, struct worker *worker, uint64_t need_bytes);
/* Record a failure on the local worker's Unix socket. If it hangs (ETIMEDOUT), gRPC need not time
 * out on it too. */
void workers_local_failed(struct workers *workers, const struct deadline *deadline,
                          const struct alx_error *err);
/* Return how long to wait for an unavailable worker. */
uint64_t workers_retry_limit_ms(const struct workers *workers);
/* Probe the workers that @policy picks, and return true if one responds. */
bool workers_any_answers(struct workers *workers, const struct deadline *deadline,
                         enum worker_policy policy);
/* Record that a worker has responded. */
void workers_answered(struct workers *workers);

/* The rate limit for hedged reads: each read earns credit, and each hedged read spends it. */
void workers_count_read(struct workers *workers);
bool workers_may_hedge(struct workers *workers);
/* Record that a read's first bytes took @took_ns. @stored: the worker had to read the UFS. */
void workers_read_answered(struct worker *worker, bool stored, uint64_t took_ns);
/* Record that @worker lost a hedged read. If it keeps not responding, it counts as failed. */
void workers_lost_hedge(struct workers *workers, struct worker *worker);
/* Return true if no worker has responded for alluxd.user.worker.retry.max.duration, or for the RPC
 * retry limit if that is shorter. A caller that needs no particular worker should then fail. @err
 * holds the error of the last attempt. Without one (ALX_OK), the result is true only while another
 * attempt would take long. */
bool workers_are_unavailable(struct workers *workers, struct alx_error *err);

/* Open a stream to @worker. Streams are spread over a few connections. */
ALX_MUST_USE enum alx_code workers_stream(struct workers *workers, struct worker *worker,
                                          const char *path, struct rpc_stream **out_stream,
                                          struct alx_error *err);

/* Make a unary call. @reply_type, @arena and @out_reply may be NULL. */
ALX_MUST_USE enum alx_code workers_call(struct workers *workers, const struct deadline *deadline,
                                        struct worker *worker, const char *path,
                                        const ProtobufCMessage *request,
                                        const ProtobufCMessageDescriptor *reply_type,
                                        struct arena *arena, ProtobufCMessage **out_reply,
                                        struct alx_error *err);

struct worker_cache_request {
    struct worker *worker; /* the worker that caches the block */
    const struct alx_status *status;
    uint64_t block_index;        /* in the file @status */
    const struct worker *source; /* where to copy it from; NULL: the UFS */
    bool async;                  /* reply at once */
};
ALX_MUST_USE enum alx_code workers_cache(struct workers *workers, const struct deadline *deadline,
                                         const struct worker_cache_request *ask,
                                         struct alx_error *err);

#endif
