/* The workers of the cluster: the list the master gives (kept for
 * alluxio.user.worker.list.refresh.interval), which of them is near, and channels to them.
 * Thread: any. A struct worker lives until workers_close(). */
#ifndef ALX_CLIENT_WORKERS_H
#define ALX_CLIENT_WORKERS_H

#include "alluxd/alluxd.h"
#include "client/workers/latency.h"
#include "client/workers/worker_policy.h"
#include "common/rpc/client/master_link.h"

struct workers;

struct worker {
    _Atomic int64_t id; /* changes when the worker was formatted */
    const char *host, *container_host, *socket_path, *node, *rack;
    uint16_t port; /* data */
    uint16_t rpc_port;
    int nearness; /* WORKER_NEAR_* */
    bool live;    /* in the newest list */
    uint64_t capacity_bytes, used_bytes;
    _Atomic uint64_t failed_until_ns; /* skipped until then, while another one is there */
    _Atomic uint64_t failed_for_ns;   /* of the last time */
    _Atomic uint64_t
        full_until_ns; /* it had no room for a block: others are preferred for writing until then */
    /* Of this client's reads: how soon it answers with what it has, and with what it has to get from the store;
     * how many wait for it; since when others had to answer for it, and until when they are asked first. */
    struct latency cached, stored;
    _Atomic unsigned reading;
    _Atomic uint64_t outrun_ns, slow_until_ns;
};

ALX_MUST_USE enum alx_code workers_open(const struct conf *conf, struct rpc_client *client,
                                        struct master_link *master, struct workers **out_workers,
                                        struct alx_error *err);
/* No stream may be open. NULL is a no-op. */
void workers_close(struct workers *workers);

/* The worker that a policy names. @ask needs only its first three fields; the others come from the
 * configuration.
 * UNAVAILABLE: "No available Alluxio worker found". RESOURCE_EXHAUSTED: they are all too small. */
ALX_MUST_USE enum alx_code workers_pick(struct workers *workers, const struct deadline *deadline,
                                        enum worker_policy policy, const struct worker_ask *ask,
                                        struct worker **out_worker, struct alx_error *err);
/* How many have a capacity of @need_bytes. 0 also where the master does not answer. */
size_t workers_count_as_large(struct workers *workers, const struct deadline *deadline,
                              uint64_t need_bytes);
/* The nearest of a block's locations that did not fail lately (with @failed_too: or, where all have,
 * the nearest of them); NULL when there is none. Of equally near ones that which answers sooner, if the difference
 * is large. Never @except, which may be NULL. */
struct worker *workers_nearest(struct workers *workers, const struct alx_location *locations,
                               size_t count, bool failed_too, const struct worker *except);
/* Is one of the locations on another host? */
bool workers_any_far(const struct workers *workers, const struct alx_location *locations,
                     size_t count);
/* How many the list holds. */
size_t workers_count(struct workers *workers, const struct deadline *deadline);
/* The worker on this host by its data port; NULL when the list holds none. */
struct worker *workers_local(struct workers *workers, const struct deadline *deadline);

/* The worker failed, as @err says: others are preferred for a while, and for twice as long when it fails
 * again soon after. */
void workers_failed(struct workers *workers, struct worker *worker, const struct alx_error *err);
/* Another one than @worker may have room for a block of @need_bytes. */
bool workers_have_other(struct workers *workers, const struct worker *worker, uint64_t need_bytes);
/* The worker has no room for a block of @need_bytes. True: another one may have, and is preferred for a while. */
bool workers_full(struct workers *workers, struct worker *worker, uint64_t need_bytes);
/* The worker of this host failed on its other socket. If it stands still (ETIMEDOUT), nobody need find that out
 * again by gRPC. */
void workers_local_is_silent(struct workers *workers, const struct deadline *deadline,
                             const struct alx_error *err);
/* For how long is a worker waited for that has gone? */
uint64_t workers_patience_ms(const struct workers *workers);
/* Does one answer to which something could be written? It is asked. */
bool workers_any_answers(struct workers *workers, const struct deadline *deadline,
                         enum worker_policy policy);
/* One has answered. */
void workers_answered(struct workers *workers);

/* May a read that waits for its first worker ask another one, too? There is a credit for it, which each read
 * adds to. */
void workers_count_read(struct workers *workers);
bool workers_may_ask_twice(struct workers *workers);
/* The first bytes of a read came after @took_ns; @stored: which the worker had to get from the store. */
void workers_read_answered(struct worker *worker, bool stored, uint64_t took_ns);
/* Another one was asked after this one, and has answered before it. One that goes on to say nothing has failed. */
void workers_outrun(struct workers *workers, struct worker *worker);
/* Has none answered anybody for alluxd.user.worker.retry.max.duration, or for as long as calls are repeated
 * at all? Then who need not wait for a certain worker is told so. @err: of the last attempt; without one
 * (ALX_OK) the answer is yes only while it would take long to ask again. */
bool workers_are_away(struct workers *workers, struct alx_error *err);

/* A stream to the worker; streams are spread over a few connections. */
ALX_MUST_USE enum alx_code workers_stream(struct workers *workers, struct worker *worker,
                                          const char *path, struct rpc_stream **out_stream,
                                          struct alx_error *err);

/* A unary call; @reply_type, @arena and @out_reply may be NULL. */
ALX_MUST_USE enum alx_code workers_call(struct workers *workers, const struct deadline *deadline,
                                        struct worker *worker, const char *path,
                                        const ProtobufCMessage *request,
                                        const ProtobufCMessageDescriptor *reply_type,
                                        struct arena *arena, ProtobufCMessage **out_reply,
                                        struct alx_error *err);

struct cache_ask {
    struct worker *worker; /* is to cache ... */
    const struct alx_status *status;
    uint64_t block_index;        /* ... this block of the file ... */
    const struct worker *source; /* ... from there; NULL: from the UFS */
    bool async;                  /* it answers at once */
};
ALX_MUST_USE enum alx_code workers_cache(struct workers *workers, const struct deadline *deadline,
                                         const struct cache_ask *ask, struct alx_error *err);

#endif
