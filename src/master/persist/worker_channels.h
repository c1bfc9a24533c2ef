/* RPC channels from the master to workers: one shared channel per address, kept for some minutes
 * after its last use. Thread: any. */
#ifndef ALX_MASTER_WORKER_CHANNELS_H
#define ALX_MASTER_WORKER_CHANNELS_H

#include "alluxio/common.pb-c.h"
#include "common/base/clock.h"
#include "common/conf/conf.h"
#include "common/rpc/client/client.h"

#define WORKER_CHANNEL_IDLE_MS 600000u

struct worker_channels;

struct worker_channel {
    struct rpc_channel *rpc;
    const char *address; /* "host:port" */
};

/* @conf and @clock are borrowed. The channels log in as @user, who must be a superuser. */
ALX_MUST_USE enum alx_code worker_channels_new(const struct conf *conf, const char *user,
                                               const struct clock *clock,
                                               struct worker_channels **out_channels,
                                               struct alx_error *err);
/* All channels must have been released. NULL is a no-op. */
void worker_channels_free(struct worker_channels *channels);

/* Get a reference to the worker's channel, without connecting. INTERNAL: the address is invalid. */
ALX_MUST_USE enum alx_code worker_channels_take(struct worker_channels *channels,
                                                const Alluxio__Grpc__WorkerNetAddress *worker,
                                                struct worker_channel **out_channel,
                                                struct alx_error *err);
/* Release a channel once the caller's calls on it have ended. NULL is a no-op. */
void worker_channels_release(struct worker_channels *channels, struct worker_channel *channel);

/* Close channels idle for WORKER_CHANNEL_IDLE_MS and return how many remain. Call periodically. */
size_t worker_channels_reap(struct worker_channels *channels);

#endif
