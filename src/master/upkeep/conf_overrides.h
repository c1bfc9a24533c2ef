/* Configuration that was changed while the cluster ran (`fsadmin updateConf`) and path defaults
 * (`fsadmin pathConf`): shared keys of the namespace, so that every master has them and a restart
 * keeps them. Thread: any. */
#ifndef ALX_MASTER_CONF_OVERRIDES_H
#define ALX_MASTER_CONF_OVERRIDES_H

#include "master/access/conf_updates.h"
#include "master/parts.h"

/* INVALID_ARGUMENT: no property that may be changed at run time, or not a value of it. @value NULL
 * takes a change back. */
ALX_MUST_USE enum alx_code conf_override_check(const struct master *master, const char *key,
                                               const char *value, struct alx_error *err);
/* Make the running configuration what the namespace says, and keep it for the next start, which waits for the disk.
 * Returns conf_updates.number of that; 0: out of memory. */
uint64_t conf_overrides_apply(struct master *master);
/* Have all workers send their next heartbeat now, whose answer tells them of the change. One that is not reached
 * hears of it with its regular one. Blocks, for half a second at most. */
void conf_overrides_hurry_workers(struct master *master);

/* INVALID_ARGUMENT: no property that a client may be given for a path, or not a value of it: a
 * client that gets one it cannot parse does not start. */
ALX_MUST_USE enum alx_code path_conf_check(const char *key, const char *value,
                                           struct alx_error *err);

#endif
