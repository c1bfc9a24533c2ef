/* Applies run-time updates of the cluster configuration on a worker or mount. */
#ifndef ALX_RPC_FOLLOW_CONF_H
#define ALX_RPC_FOLLOW_CONF_H

#include "alluxio/common.pb-c.h"
#include "common/conf/conf.h"

/* Call conf_follow() with the updates in a master's reply (BlockHeartbeatPResponse). Returns false
 * if out of memory. */
ALX_MUST_USE bool follow_conf(struct conf *conf, Alluxio__Grpc__ConfigProperty *const *updates,
                              size_t count);

#endif
