/* What `fsadmin updateConf` changed, as workers and mounts are told of it (BlockHeartbeatPResponse in
 * block_master.proto). Thread: any. */
#ifndef ALX_MASTER_CONF_UPDATES_H
#define ALX_MASTER_CONF_UPDATES_H

#include "alluxio/common.pb-c.h"
#include "master/namespace/namespace.h"

#define CONF_SPACE "conf" /* of the shared keys: key and value are the property's */

struct conf_updates {
    uint64_t number;                      /* stands for what is in the list; never 0 */
    Alluxio__Grpc__ConfigProperty **list; /* all that was changed, but for credentials */
    size_t count;
};
/* False: @known is the number of what holds, or there is no memory now. The list lies in the arena. */
bool conf_updates_since(struct namespace *ns, uint64_t known, struct arena *arena,
                        struct conf_updates *out);

#define CONF_UPDATES_HASH_BYTES 33u
/* Of all path defaults (`fsadmin pathConf`): it changes with them only. Under the namespace's lock. */
void conf_updates_hash_paths(const struct namespace *ns, char out_hash[CONF_UPDATES_HASH_BYTES]);

#endif
