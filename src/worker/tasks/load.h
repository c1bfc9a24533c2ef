/* Many files, or pieces of them, come from one store into the cache: for a job of the master, or ahead of a reader.
 *
 * A thread of the mount's pool goes through the pieces. It brings small files of a store that is read by threads itself.
 * It only begins all others, so that hundreds are on their way from a distant store. Thread: any; the callbacks run on
 * threads of the worker's pools, several at a time. */
#ifndef ALX_WORKER_LOAD_H
#define ALX_WORKER_LOAD_H

#include <stdatomic.h>

#include "worker/parts.h"

struct load;

struct load_piece {
    /* Set by the caller, and checked here. The path is borrowed until load.done. */
    struct file_facts facts; /* but for mount_id */
    uint64_t content_hash;   /* fingerprint_content_hash() of what is meant; 0: not known */
    uint64_t offset_bytes, length_bytes;
    /* Private. */
    struct load *load;
    struct cache_file *file; /* a use */
    struct fetch_source *source;
    struct fetch fetch;
    bool refused; /* for want of room: it is fetched again when the others have ended */
};

/* Embedded in the caller's struct, and all zero but for what he sets. */
struct load {
    struct worker *worker;
    int64_t mount_id;
    struct load_piece *pieces; /* the caller's */
    size_t count;
    uint64_t bandwidth_bytes; /* a second; 0: no limit */
    /* For a reader who is still to come. Then nothing is evicted or waited for: a piece for which there is no room to
     * spare is RESOURCE_EXHAUSTED. Else the files stay in the cache, whatever is read more often. */
    bool ahead;
    /* True: no more pieces are begun. They fail as CANCELLED. */
    bool (*is_over)(struct load *load);
    /* Once for each piece, unless the store cannot be found. @error NULL: it is cached. */
    void (*ended)(struct load *load, size_t index, const struct alx_error *error);
    /* Once, at the end; maybe inside load_start(). @error: no piece was tried. */
    void (*done)(struct load *load, const struct alx_error *error);
    /* Private. */
    struct pool_job job;
    struct pool *pool;      /* of the mount */
    uint64_t room_until_ms; /* monotonic: how long to wait for the evictor */
    uint64_t began_ms;      /* monotonic */
    uint64_t paced_bytes;   /* were asked of the store since */
    uint64_t coming_bytes;  /* of the pieces that were only begun */
    _Atomic size_t running; /* pieces, and the thread that begins them */
};

void load_start(struct load *load);

#endif
