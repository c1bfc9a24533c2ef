/* Active sync (`fs startSync`): keeps directories in sync with the UFS without client access. The
 * sync points are stored in the namespace (SYNC_POINT_SPACE), and the leader does the work. It
 * follows change events where the UFS has them (ufs_watch_open()), and otherwise syncs
 * periodically. */
#ifndef ALX_MASTER_ACTIVE_SYNC_H
#define ALX_MASTER_ACTIVE_SYNC_H

#include <stdbool.h>

struct master;
struct namespace;
struct active_sync;

#define SYNC_POINTS_MAX 1000u /* each has a thread */

struct active_sync *active_sync_new(struct master *master); /* NULL: out of memory */
/* Waits for running syncs. NULL is a no-op. */
void active_sync_free(struct active_sync *sync);

/* Apply changes of the sync points and of leadership. Call it twice a second, from one thread. */
void active_sync_check(struct active_sync *sync);

/* Return true if there is a sync point at or above @path. Under the namespace lock. */
bool active_sync_covers(const struct namespace *ns, const char *path);

/* State of a point's first full sync in this term. The values are those of
 * alluxio.grpc.file.SyncPointStatus. */
enum active_sync_state { ACTIVE_SYNC_SKIPPED, ACTIVE_SYNC_RUNNING, ACTIVE_SYNC_DONE };
enum active_sync_state active_sync_state(struct active_sync *sync, const char *point);

#endif
