/* What other clients change, for a program that remembers what the master said: a mount. A thread asks
 * the master for it all the time (WatchChanges in posix.proto). The master lets nobody else's change
 * succeed before this client knows of it, as long as the client may trust its memory. */
#ifndef ALX_CLIENT_WATCH_H
#define ALX_CLIENT_WATCH_H

#include "alluxd/alluxd.h"

struct watch;

struct watch_change {
    const char *path; /* in the namespace */
    int64_t file_id;  /* of what was there */
    bool
        renamed; /* the name means another file by now, or nothing; else the file's status changed */
    bool below;  /* so does what lies below; not @renamed: who may get at that has changed */
    bool grows;  /* with @renamed: it is the same file still, to which something was appended */
};

/* Called on the thread of the watch, in the order of what happened. */
struct watch_listener {
    /* It remembers things not only for a second, but as long as they are trusted. */
    bool keeps;
    /* What the master was asked before now may be out of date. NULL: all of it. When this returns,
     * the change may succeed. */
    void (*changed)(void *context, const struct watch_change *change);
    /* All else may be trusted until then, by clock_real(). Not @may_keep: in spite of @keeps only for a second,
     * since files are compared with their store when somebody asks. */
    void (*trusted)(void *context, uint64_t until_ns, bool may_keep);
    void *context;
};

/* Nothing may be trusted before the first @listener.changed. After the first operation on @fs. */
ALX_MUST_USE enum alx_code watch_start(struct alx_fs *fs, const struct watch_listener *listener,
                                       struct watch **out_watch, struct alx_error *err);
/* Nothing is trusted any more: nobody shall wait for us. NULL is a no-op. */
void watch_stop(struct watch *watch);

#endif
