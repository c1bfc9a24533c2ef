/* Keeps clients' metadata caches coherent. The reply to a change is delayed until every client that
 * may have cached the old state has been notified.
 *
 * Each client long-polls for changes (WatchChanges in posix.proto). Its next poll acknowledges the
 * last reply. A change that no client has cached does not wait, and the client that made it is not
 * notified. A client's cache is valid for WATCH_TRUST_MS from the last reply. A client that is
 * silent for longer is not waited for until it polls again.
 *
 * Readers are tracked per directory, not per file, in a hashed bitmap of the clients that recently
 * read the directory or its files. A false positive costs one message. Clients that cache for an
 * hour while they keep polling have bits that last as long.
 *
 * All state is in memory except the ids of the watching clients, so that a new leader can wait for
 * the previous leader's clients. Thread: any. */
#ifndef ALX_MASTER_WATCHERS_H
#define ALX_MASTER_WATCHERS_H

#include "common/base/clock.h"
#include "common/base/list.h"
#include "master/namespace/namespace.h"

struct watchers;

/* How long a client trusts its cache after a reply: the cache timeout of one second, plus the time
 * until the next reply. */
#define WATCH_TRUST_MS 1250u
#define WATCH_GONE_MS (WATCH_TRUST_MS + 100u) /* the same by the master's clock */
#define WATCH_KEPT_MS 3660000u                /* the longest cache timeout of any client */
#define WATCH_HOLD_MS 200u                    /* how long a poll is held without events */

/* NULL when memory runs out. */
struct watchers *watchers_new(const struct clock *clock);
void watchers_free(struct watchers *watchers); /* NULL is a no-op */
/* Call when this master becomes the leader. @clients may have cached another leader's replies. */
void watchers_lead(struct watchers *watchers, const uint64_t *clients, size_t count);
/* Reply to polls immediately from now on. */
void watchers_stop(struct watchers *watchers);

/* --- What clients cache --- */

/* Record that @client (0: none) may cache @inode. Call it within the namespace lock hold in which
 * the inode was read. */
void watchers_track_reader(struct watchers *watchers, uint64_t client,
                           const struct inode_view *inode);
/* The namespace_options.changed callback. */
void watchers_on_change(struct watchers *watchers, const struct namespace *ns,
                        const struct namespace_notice *notice);

/* --- Long polls --- */

/* Part of a reply. Freed by the next poll. */
struct watch_event {
    struct list_node link;
    uint64_t file_id;
    bool renamed, below, grows; /* as in WatchedChange */
    const char *path;           /* "": no change, only a request to acknowledge */
};
struct watch_poll {
    /* Set by the caller. */
    uint64_t client;
    uint64_t known; /* number of the last reply received */
    bool keeps;     /* the client caches for an hour, not a second; constant per client */
    /* Called exactly once, possibly at once, with a list of struct watch_event. It must not call
     * into this module. */
    void (*answer)(struct watch_poll *long_poll, const struct list_node *events);
    /* Valid in the callback. */
    uint64_t number;
    uint32_t trust_ms; /* counted from when the poll was sent */
    bool everything;   /* drop the whole cache; the list is empty */
    bool replaced;     /* superseded by another poll of the client: reply with an error */
};
/* Submit a poll. Returns false if the client is not registered. */
ALX_MUST_USE bool watchers_poll(struct watchers *watchers, struct watch_poll *long_poll);
/* Submit a poll, registering the client if needed. */
void watchers_add(struct watchers *watchers, struct watch_poll *long_poll);
/* Return true if @client is registered. That ends after WATCH_GONE_MS without a poll. */
bool watchers_have(struct watchers *watchers, uint64_t client);
/* Unregister a client that has dropped its cache. */
void watchers_leave(struct watchers *watchers, uint64_t client);
/* Call about 20 times a second. @gone runs for each client that timed out, and must not call into
 * this module. */
void watchers_tick(struct watchers *watchers, void (*gone)(void *context, uint64_t client),
                   void *context);

/* --- Waiting --- */

struct watch_wait {
    void (*done)(struct watch_wait *wait);
    struct list_node link; /* private */
};
/* Return false if all clients have acknowledged @change (namespace_result). Otherwise @wait->done
 * runs, on any thread, once they have or their caches have expired: within WATCH_GONE_MS. */
ALX_MUST_USE bool watchers_wait(struct watchers *watchers, uint64_t change,
                                struct watch_wait *wait);
/* The same for all changes so far, including those of earlier leaders. */
ALX_MUST_USE bool watchers_wait_all(struct watchers *watchers, struct watch_wait *wait);

#endif
