/* Load a tree into the cache. The job walks the tree and sends pieces of files to the workers,
 * batching small files. Failed pieces are retried on other workers.
 *
 *   wait for workers -> count the work (unless partial_listing) -> load -> (verify pass)
 *
 * If workers had to evict, the job repeats the walk as long as each pass has less to load.
 * Otherwise a final pass only checks, and reports uncached files as failed.
 *
 * Batches in progress form a window, in walk order, and are added to the progress in that order.
 * The cursor and the counters therefore always agree, and a resumed job does nothing twice. The
 * window bounds memory regardless of the number of files.
 *
 * Thread: one thread calls load_step(); any may call load_piece_failed() and
 * load_batch_replied(). */
#ifndef ALX_MASTER_LOAD_H
#define ALX_MASTER_LOAD_H

#include "common/base/list.h"
#include "master/jobs/job.h"

struct load;

/* A whole file or a range of one. */
struct load_piece {
    uint64_t file_id, file_bytes, block_bytes, content_hash;
    uint64_t offset_bytes, bytes;
    uint32_t blocks;      /* blocks that end in this piece */
    const char *path;     /* in the namespace */
    const char *ufs_path; /* including the mount's URI */
};

/* One request to a worker. */
struct load_batch {
    int64_t mount_id;
    struct load_piece **pieces;
    size_t count;
    uint64_t bytes;
    uint64_t bandwidth; /* read limit in bytes per second; 0: none */
    const char *host;   /* the worker; valid during ask() */
    int32_t port;
    void *asking; /* private to ask(); freed once the reply is processed */
    bool crowded; /* from the reply: the worker is short of space */
    /* Set if the whole request failed. */
    struct alx_error error;
    /* Private to load.c. */
    struct load *load;
    struct list_node link, answer;
    enum load_batch_state { BATCH_READY, BATCH_ASKED, BATCH_DONE } state;
    uint64_t due_ms;
    unsigned attempts;
    uint64_t unavailable_since_ms; /* since when its workers are unavailable; 0: they are not */
    int64_t worker_id, avoided_id;
    unsigned copies; /* missing replicas */
    struct load_holders {
        int64_t ids[16];
        unsigned count;
    } holders;                         /* workers that already have the data */
    struct load_piece_error *verdicts; /* per-piece errors of this attempt */
    struct load_done {
        uint64_t files, bytes, blocks, files_failed, bytes_failed;
        uint64_t looked;                /* entries of any type visited by the walk */
        uint64_t bytes_once, bytes_all; /* while counting: see struct load_need */
        uint64_t part_of; /* file ID if the batch is one piece of a file; otherwise 0 */
        bool last_part;
        struct load_failure *failures;
    } done;
    char *cursor; /* walk position after this batch; NULL: unchanged */
};

/* Callbacks for UFS and worker access. */
struct load_callbacks {
    /* Load a directory's listing into the namespace; with @force_sync, force a metadata sync.
     * Blocks. */
    enum alx_code (*list)(void *context, const char *path, bool force_sync, struct alx_error *err);
    /* Send the batch to batch->host. load_batch_replied() always follows, possibly before this
     * returns. */
    void (*ask)(void *context, struct load_batch *batch);
    /* Cancel the request so that load_batch_replied() follows soon. Called under a lock; must not
     * block. */
    void (*cancel)(void *context, struct load_batch *batch);
    void *context;
};
/* Report a failed piece of a batch in flight. Call before load_batch_replied(). */
void load_piece_failed(struct load_batch *batch, size_t index, const struct alx_error *error);
/* Complete a batch. If @error is NULL, all pieces not reported as failed are cached. */
void load_batch_replied(struct load_batch *batch, const struct alx_error *error);

/* Create a load that resumes from the job's progress. It uses the clock, namespace and blocks of
 * job->master. Return NULL if out of memory. */
struct load *load_new(struct job *job, const struct load_callbacks *means);
/* Free a load that has no batch in flight. NULL is a no-op. */
void load_free(struct load *load);

#define LOAD_ENDED UINT64_MAX
/* Advance the load. Return the delay in ms until the next call, which is also due when job->changed
 * is signalled. Return LOAD_ENDED when nothing is in flight any more. The job's progress then holds
 * the outcome, or still says running if the job was asked to stop. */
uint64_t load_step(struct load *load);

#endif
