/* Path locks. They isolate this master's UFS changes from each other and from metadata syncs,
 * without holding a mutex during UFS calls. A change begins before the UFS and the namespace
 * disagree about its paths, and ends when they agree again. It waits for the path lock if another
 * change conflicts. A sync is optimistic: it notes the logical time ("moment") before it reads the
 * UFS, and checks for intervening changes before it acts. Thread: any. */
#ifndef ALX_MASTER_UFS_GUARD_H
#define ALX_MASTER_UFS_GUARD_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/list.h"
#include "common/base/status.h"

struct ufs_guard;

/* What a change conflicts with. */
enum ufs_change_kind {
    UFS_CHANGE_BESIDE, /* nothing */
    UFS_CHANGE_TREE,   /* another tree change at, above or below the path */
};

struct ufs_change {
    const char *path, *other; /* borrowed until the end; @other may be NULL (not a rename) */
    enum ufs_change_kind kind;
    /* Called when the path lock is granted; see ufs_guard_enter(). Runs on the thread that ended
     * the conflicting change, without the guard's lock, and must be brief. May be NULL. */
    void (*granted)(struct ufs_change *change);
    /* Return true if the change was abandoned. It then begins despite conflicts, and must end
     * without changing anything. Called with the guard's lock held. May be NULL. */
    bool (*given_up)(const struct ufs_change *change);
    bool copies;           /* ufs_guard_copies() */
    struct list_node link; /* private */
};

struct ufs_guard *ufs_guard_new(void); /* NULL: out of memory */
void ufs_guard_free(struct ufs_guard *guard);

/* Begin @change without checking for conflicts. */
void ufs_guard_begin(struct ufs_guard *guard, struct ufs_change *change);
/* Take the path lock and begin @change. Returns false if it conflicts with a running or waiting
 * change. It is then queued and its callback runs once it has begun; look the paths up again at
 * that point. Without a callback it is not queued. */
ALX_MUST_USE bool ufs_guard_enter(struct ufs_guard *guard, struct ufs_change *change);
void ufs_guard_end(struct ufs_guard *guard, struct ufs_change *change);
/* Declare that the running @change only copies its subtree, which can take minutes. The source
 * stays intact in the UFS meanwhile, so a path missing there is really absent. */
void ufs_guard_copies(struct ufs_guard *guard, struct ufs_change *change, bool copies);
/* Begin, on this thread, the waiting changes that were abandoned. */
void ufs_guard_wake_abandoned(struct ufs_guard *guard);

/* Return the current moment. Call it before reading the UFS. */
uint64_t ufs_guard_now(struct ufs_guard *guard);
/* No change begins or ends while the guard is locked. Check for changes and submit the result to
 * the journal under the lock, without blocking. */
void ufs_guard_lock(struct ufs_guard *guard);
void ufs_guard_unlock(struct ufs_guard *guard);
/* Return true if no change at, above or below @path ran since @moment. Under the lock. */
bool ufs_guard_unchanged(const struct ufs_guard *guard, uint64_t moment, const char *path);
/* The same, but ignore changes below @path and changes that only copy it. */
bool ufs_guard_in_place(const struct ufs_guard *guard, uint64_t moment, const char *path);

/* Names in a directory. */
struct ufs_children {
    const char *directory;
    const char *const *names; /* in order of strcmp() */
    size_t count;
    bool *touched; /* for each name: set by ufs_guard_touched() */
};
/* Batch form of ufs_guard_unchanged(), in one pass. Returns false if no name changed. Under the
 * lock. */
bool ufs_guard_touched(const struct ufs_guard *guard, uint64_t moment,
                       const struct ufs_children *children);

/* Return true if nothing at all changed since @moment. Under the lock. */
bool ufs_guard_all_unchanged(const struct ufs_guard *guard, uint64_t moment);
/* Return true if the change log has overflowed since @moment. Under the lock. */
bool ufs_guard_overflowed(const struct ufs_guard *guard, uint64_t moment);

#endif
