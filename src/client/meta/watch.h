/* Cache invalidation for a program that caches metadata, such as a mount. A thread long-polls the
 * master (WatchChanges in posix.proto). While this client may trust its cache, the master delays
 * the changes of other clients until this one has acknowledged them. */
#ifndef ALX_CLIENT_WATCH_H
#define ALX_CLIENT_WATCH_H

#include "client/private_api.h"

struct watch;

struct watch_change {
    const char *path; /* in the namespace */
    int64_t file_id;  /* of the file that was at @path */
    bool renamed;     /* the name is gone or refers to another file; false: the status changed */
    bool below;       /* also affects the subtree; without @renamed: its access rights changed */
    bool grows;       /* with @renamed: the same file, with data appended */
};

/* The callbacks run on the watch thread, in the order of the events. */
struct watch_listener {
    /* The listener caches for as long as the cache is trusted, not just for a second. */
    bool keeps;
    /* Invalidate what was fetched before now for @change, or everything if it is NULL. The change
     * may complete once this returns. */
    void (*changed)(void *context, const struct watch_change *change);
    /* The rest of the cache is valid until @until_ns, by clock_real(). If @may_keep is false, cache
     * for only a second despite @keeps, because lookups sync with the UFS. */
    void (*trusted)(void *context, uint64_t until_ns, bool may_keep);
    void *context;
};

/* Start watching. Call it after the first operation on @fs. Nothing may be trusted before the first
 * @listener.changed. */
ALX_MUST_USE enum alx_code watch_start(struct alx_fs *fs, const struct watch_listener *listener,
                                       struct watch **out_watch, struct alx_error *err);
/* Stop watching and unregister, so that no change waits for this client. The cache is no longer
 * trusted. NULL is a no-op. */
void watch_stop(struct watch *watch);

#endif
