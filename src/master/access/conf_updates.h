/* The changes made by `fsadmin updateConf`, as sent to workers and mounts (BlockHeartbeatPResponse
 * in block_master.proto).
 *
 * Thread: any. */
#ifndef ALX_MASTER_CONF_UPDATES_H
#define ALX_MASTER_CONF_UPDATES_H

#include "alluxio/common.pb-c.h"
#include "master/namespace/namespace.h"

#define CONF_SPACE "conf" /* of the shared keys: key and value are the property's */

struct conf_updates {
    uint64_t number;                      /* hash of the list; never 0 */
    Alluxio__Grpc__ConfigProperty **list; /* all changed properties except credentials */
    size_t count;
};
/* Get the updates, allocated in @arena. Returns false if @known is current, or if out of memory. */
bool conf_updates_since(struct namespace *ns, uint64_t known, struct arena *arena,
                        struct conf_updates *out);

/* A growing list of properties. Set @arena and zero the rest. */
struct property_list {
    struct arena *arena;
    Alluxio__Grpc__ConfigProperty **list;
    size_t count;
    bool failed; /* out of memory: do not use the list */
};
/* Append copies of the strings. @value and @source may be NULL. */
void property_list_add(struct property_list *all, const char *name, const char *value,
                       const char *source);

#define CONF_UPDATES_HASH_BYTES 33u
/* Hash all path defaults (`fsadmin pathConf`). Under the namespace's lock. */
void conf_updates_hash_paths(const struct namespace *ns, char out_hash[CONF_UPDATES_HASH_BYTES]);

#endif
