/* Runtime configuration changes (`fsadmin updateConf`) and path defaults (`fsadmin pathConf`). Both
 * are shared keys of the namespace, so every master has them and they survive a restart. Thread:
 * any. */
#ifndef ALX_MASTER_CONF_OVERRIDES_H
#define ALX_MASTER_CONF_OVERRIDES_H

#include "master/access/conf_updates.h"
#include "master/parts.h"

/* Validate a runtime change; a NULL @value unsets the key. INVALID_ARGUMENT: the property is not
 * dynamic, or the value is invalid. */
ALX_MUST_USE enum alx_code conf_override_check(const struct master *master, const char *key,
                                               const char *value, struct alx_error *err);
/* Apply the namespace's overrides to the running configuration and save them for the next start.
 * Blocks on the disk. Return their conf_updates.number, or 0 if out of memory. */
uint64_t conf_overrides_apply(struct master *master);
/* Ask all workers to send a heartbeat now; its reply carries the change. An unreachable worker gets
 * it with its regular heartbeat. Blocks for at most half a second. */
void conf_overrides_notify_workers(struct master *master);

/* Validate a path default. A client does not start with a value that it cannot parse.
 * INVALID_ARGUMENT: the property cannot be set per path, or the value is invalid. */
ALX_MUST_USE enum alx_code path_conf_check(const char *key, const char *value,
                                           struct alx_error *err);

#endif
