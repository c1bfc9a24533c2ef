/* The RPC and journal side of watchers.h. Clients are journaled so that the next leader knows
 * them. */
#ifndef ALX_MASTER_FS_WATCH_H
#define ALX_MASTER_FS_WATCH_H

#include "master/parts.h"
#include "master/session/watchers.h"

/* Start the thread that replies to expired polls and drops clients that timed out. */
ALX_MUST_USE enum alx_code fs_watch_start(struct master *master, struct fs_watch **out_watch,
                                          struct alx_error *err);
/* Call after the last RPC has ended and before closing the journal. NULL is a no-op. */
void fs_watch_stop(struct fs_watch *watch);
/* Call when this master becomes the leader. */
void fs_watch_lead(struct master *master);

#endif
