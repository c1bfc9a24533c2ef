/* Mounts remember what the master said of a file, and ask nobody for a while. Who changes something gets
 * his answer when all mounts that may remember the old know of it.
 *
 * A mount asks again and again what was changed (WatchChanges in posix.proto). Its next question says
 * that it has dealt with the last answer. So nothing is waited for where nobody remembers anything, and
 * the client that makes a change is not told: it knows. What a mount remembers holds for WATCH_TRUST_MS
 * from the last answer. One that is silent for longer is waited for no more, until it asks again.
 *
 * For each directory there are some bits, shared with others, for the clients that were told lately of it
 * or of files in it. Nothing is kept for each file. A bit too many costs one message. Clients that remember
 * for an hour, as long as they are heard, have bits that stay for as long.
 *
 * All in memory, but for the names of the watching clients: a master that begins to lead waits for those
 * who watched the one before it. Thread: any. */
#ifndef ALX_MASTER_WATCHERS_H
#define ALX_MASTER_WATCHERS_H

#include "common/base/clock.h"
#include "common/base/list.h"
#include "master/namespace/namespace.h"

struct watchers;

/* From an answer on a client trusts its memory for so long: a second, which is what it remembers anything
 * for, and the time until the next answer. */
#define WATCH_TRUST_MS 1250u
#define WATCH_GONE_MS (WATCH_TRUST_MS + 100u) /* the same by the master's clock */
#define WATCH_KEPT_MS 3660000u                /* no client remembers anything for longer */
#define WATCH_HOLD_MS 200u /* a question waits so long for something to be told */

/* NULL when memory runs out. */
struct watchers *watchers_new(const struct clock *clock);
void watchers_free(struct watchers *watchers); /* NULL is a no-op */
/* This master leads from now on. @clients may remember what another one told them. */
void watchers_lead(struct watchers *watchers, const uint64_t *clients, size_t count);
/* Questions are answered at once from now on. */
void watchers_stop(struct watchers *watchers);

/* --- What clients know --- */

/* @client is told of the inode. Call it under the lock of the namespace under which that was read. 0:
 * nobody who remembers it. */
void watchers_know(struct watchers *watchers, uint64_t client, const struct inode_view *inode);
/* A namespace_options.changed. */
void watchers_see(struct watchers *watchers, const struct namespace *ns,
                  const struct namespace_notice *notice);

/* --- Questions --- */

/* Lies in the answer, and is gone with the next question. */
struct watch_event {
    struct list_node link;
    uint64_t file_id;
    bool renamed, below, grows; /* as in WatchedChange */
    const char *path;           /* "": nothing changed, but an answer is wanted */
};
struct watch_question {
    /* Set by the caller. */
    uint64_t client;
    uint64_t known; /* number of the last answer */
    bool keeps;     /* the client remembers for an hour, not only for a second; always the same */
    /* Exactly once, maybe at once; it must not call the watchers. @news: of struct watch_event. */
    void (*answer)(struct watch_question *question, const struct list_node *news);
    /* Valid in @answer. */
    uint64_t number;
    uint32_t trust_ms; /* from when the question was sent */
    bool everything;   /* forget all; @news is empty */
    bool replaced;     /* by another question of the client: this one is answered with an error */
};
/* False: it is not one of the watching clients. */
ALX_MUST_USE bool watchers_ask(struct watchers *watchers, struct watch_question *question);
/* It is from now on, if it was not. */
void watchers_add(struct watchers *watchers, struct watch_question *question);
/* Is it one of them? Not any more from WATCH_GONE_MS after it fell silent. */
bool watchers_have(struct watchers *watchers, uint64_t client);
/* The client remembers nothing any more. */
void watchers_leave(struct watchers *watchers, uint64_t client);
/* Call it some twenty times a second. @gone runs for each client that was silent too long and is
 * waited for no more; it must not call the watchers. */
void watchers_tick(struct watchers *watchers, void (*gone)(void *context, uint64_t client),
                   void *context);

/* --- Waiting --- */

struct watch_wait {
    void (*done)(struct watch_wait *wait);
    struct list_node link; /* private */
};
/* Has everybody heard of @change (namespace_result)? Then false; else @wait->done will run once it is
 * so, or nobody remembers the old any more: on any thread, in WATCH_GONE_MS at the latest. */
ALX_MUST_USE bool watchers_wait(struct watchers *watchers, uint64_t change,
                                struct watch_wait *wait);
/* The same for all that was changed so far, by this master or the ones before it. */
ALX_MUST_USE bool watchers_wait_all(struct watchers *watchers, struct watch_wait *wait);

#endif
