/* Who watches (watchers.h), over the network and in the journal: whoever leads next has to know it. */
#ifndef ALX_MASTER_FS_WATCH_H
#define ALX_MASTER_FS_WATCH_H

#include "master/parts.h"
#include "master/session/watchers.h"

/* A thread that answers what waits for too long, and forgets the silent. */
ALX_MUST_USE enum alx_code fs_watch_start(struct master *master, struct fs_watch **out_watch,
                                          struct alx_error *err);
/* No call is left. Before the journal is closed. NULL is a no-op. */
void fs_watch_stop(struct fs_watch *watch);
/* This master begins to lead. */
void fs_watch_lead(struct master *master);

#endif
