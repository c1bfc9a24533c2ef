/* Channels for what the master asks of workers: one for each address, shared by all who ask, and kept
 * for some minutes after the last of them.
 * Thread: any. */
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
/* All that were taken have been given back. NULL is a no-op. */
void worker_channels_free(struct worker_channels *channels);

/* Does not connect. The channel belongs to @channels, and stays until it is given back as often as it
 * was taken.
 * INTERNAL: the worker has announced an address that is none. */
ALX_MUST_USE enum alx_code worker_channels_take(struct worker_channels *channels,
                                                const Alluxio__Grpc__WorkerNetAddress *worker,
                                                struct worker_channel **out_channel,
                                                struct alx_error *err);
/* No call of the taker runs on it any more. NULL is a no-op. */
void worker_channels_give_back(struct worker_channels *channels, struct worker_channel *channel);

/* Close those that nobody has used for WORKER_CHANNEL_IDLE_MS; called now and then. Returns how many
 * are left. */
size_t worker_channels_reap(struct worker_channels *channels);

#endif
