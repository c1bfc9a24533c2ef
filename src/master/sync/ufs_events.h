/* Coalesces UFS change events by directory. Names that change together are synced together. A busy
 * directory is synced as a whole once it is quiet. Memory is bounded, and the caller supplies the
 * time. Thread: one at a time. */
#ifndef ALX_MASTER_UFS_EVENTS_H
#define ALX_MASTER_UFS_EVENTS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/array.h"
#include "common/base/list.h"

#define UFS_EVENTS_SETTLE_MS 200u /* quiet time before names are synced */
#define UFS_EVENTS_QUIET_MS 1000u /* quiet time for a busy directory; maximum delay for names */
#define UFS_EVENTS_DIRECTORIES_MAX 10000u

struct ufs_events;

/* A pending sync of one directory. */
struct ufs_event_batch {
    bool tree;  /* sync the whole subtree */
    bool whole; /* sync all children, not only @names */
    struct text_list names;
    const char *path; /* of the directory */
    /* Private. */
    struct list_node link;
    uint64_t first_ms, last_ms;
};

/* A directory in which more than @names_max names change is busy. NULL: out of memory. */
struct ufs_events *ufs_events_new(size_t names_max);
void ufs_events_free(struct ufs_events *events); /* NULL is a no-op */

/* Record that @name ("": the directory itself) changed in @directory. @tree: it is a new directory.
 * Returns false on overflow. */
bool ufs_events_add(struct ufs_events *events, const char *directory, const char *name, bool tree,
                    uint64_t now_ms);
/* Take the next change that is due, or NULL. A busy directory is delayed by at most
 * @busy_max_ms. */
struct ufs_event_batch *ufs_events_take(struct ufs_events *events, uint64_t now_ms,
                                        uint64_t busy_max_ms);
/* Requeue a change whose sync failed, taking ownership. Returns false on overflow. */
bool ufs_events_put_back(struct ufs_events *events, struct ufs_event_batch *change,
                         uint64_t now_ms);
void ufs_event_batch_free(struct ufs_event_batch *change);

#endif
