/* Administrative changes to the set of masters: journal.h plus safety rules and priorities. The
 * eligible master with the highest priority becomes the leader; a tie changes nothing. Priorities
 * are shared keys of the namespace, so every leader knows them. Members are identified by their
 * Raft address. Changes block, and fail with UNAVAILABLE on a standby. Thread: any except loops. */
#ifndef ALX_MASTER_MEMBERS_H
#define ALX_MASTER_MEMBERS_H

#include "master/parts.h"

#define MEMBERS_PRIORITY 1 /* the default */

/* Return a master's priority. The caller holds the namespace lock. */
int32_t members_priority(const struct namespace *ns, const char *address);
/* Set a master's priority, or reset all if @address is NULL. NOT_FOUND: no such master. */
ALX_MUST_USE enum alx_code members_set_priority(struct master *master, const char *address,
                                                int32_t priority, struct alx_error *err);
/* Transfer leadership to the eligible master with the highest priority, and wait. Call only on the
 * leader. */
void members_follow_priorities(struct master *master);

/* Call journal_transfer(). If another master has a higher priority than the target, first reset all
 * priorities and set *out_reset. An error message mentions such a reset. */
ALX_MUST_USE enum alx_code members_transfer(struct master *master, const char *address,
                                            bool *out_reset, struct alx_error *err);
/* Call journal_remove_member() and drop the member's priority. */
ALX_MUST_USE enum alx_code members_remove(struct master *master, const char *address, bool force,
                                          struct alx_error *err);

#endif
