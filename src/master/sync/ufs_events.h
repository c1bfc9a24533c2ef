/* What a store has told of, gathered by directory until it is time to look. Names that change together
 * are looked at together. A directory in which more happens is looked at as a whole, once it is quiet
 * there. Memory is bounded. It keeps no time of its own. Thread: one at a time. */
#ifndef ALX_MASTER_UFS_EVENTS_H
#define ALX_MASTER_UFS_EVENTS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/list.h"

#define UFS_EVENTS_SETTLE_MS 200u /* names are looked at when nothing more has come for so long */
#define UFS_EVENTS_QUIET_MS 1000u /* a busy directory; and names at the latest */
#define UFS_EVENTS_DIRECTORIES_MAX 10000u

struct ufs_events;

/* Something to look at. */
struct store_change {
    bool tree;  /* the directory, and all below it */
    bool whole; /* all that is in the directory. Else the names */
    char **names;
    size_t name_count;
    const char *path; /* of the directory */
    /* Private. */
    struct list_node link;
    uint64_t first_ms, last_ms;
};

/* A directory in which more than @names_max names change is busy. NULL: out of memory. */
struct ufs_events *ufs_events_new(size_t names_max);
void ufs_events_free(struct ufs_events *news); /* NULL is a no-op */

/* @name changed in @directory; "": the directory itself. @tree: it is a directory that has come. False: there
 * is too much to remember it. */
bool ufs_events_add(struct ufs_events *news, const char *directory, const char *name, bool tree,
                    uint64_t now_ms);
/* What is to be looked at by now; NULL: nothing. A busy directory is waited for for @busy_max_ms at most. */
struct store_change *ufs_events_take(struct ufs_events *news, uint64_t now_ms,
                                     uint64_t busy_max_ms);
/* It could not be looked at: later. False: as ufs_events_add(). Takes the change. */
bool ufs_events_put_back(struct ufs_events *news, struct store_change *change, uint64_t now_ms);
void store_change_free(struct store_change *change);

#endif
