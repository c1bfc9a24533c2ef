/* The master's periodic tasks, run on a dedicated thread: lost workers and files, expired TTLs,
 * surplus replicas, orphaned blocks, unused UFS handles and runtime configuration changes.
 *
 * Thread: call upkeep_start() and upkeep_stop() from the thread that starts the master. */
#ifndef ALX_MASTER_UPKEEP_H
#define ALX_MASTER_UPKEEP_H

#include "common/base/status.h"

struct master;
struct upkeep;

/* Start the thread. All other components of @master must exist. */
ALX_MUST_USE enum alx_code upkeep_start(struct master *master, struct upkeep **out_upkeep,
                                        struct alx_error *err);
/* Stop and join the thread. Call before the components are freed. NULL is a no-op. */
void upkeep_stop(struct upkeep *upkeep);

#endif
