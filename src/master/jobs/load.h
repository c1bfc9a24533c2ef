/* Brings a tree into the cache: walks it, has workers load pieces of files, many small ones at a time, and asks
 * others for what failed.
 *
 *   wait for the workers -> count what there is to do (unless partial_listing) -> load -> (verify: once more)
 *
 * Where room was short it goes through the tree again, as long as ever less is missing. Else a last pass only looks:
 * what is not cached then has failed.
 *
 * What is under way lies in a window of batches, in the order of the walk. The progress counts them in that order.
 * So its cursor and its figures always fit together, and whoever goes on from there does nothing twice. Memory is
 * bounded by the window, however many files there are.
 *
 * Thread: one calls load_step(); load_piece_failed() and load_answered() come from any. */
#ifndef ALX_MASTER_LOAD_H
#define ALX_MASTER_LOAD_H

#include "common/base/list.h"
#include "master/jobs/job.h"

struct load;

/* A part of a file, or the whole. */
struct load_piece {
    uint64_t file_id, file_bytes, block_bytes, content_hash;
    uint64_t offset_bytes, bytes;
    uint32_t blocks;      /* that end in it */
    const char *path;     /* in the namespace */
    const char *ufs_path; /* with the root's URI */
};

/* What a worker is asked for at a time. */
struct load_batch {
    int64_t mount_id;
    struct load_piece **pieces;
    size_t count;
    uint64_t bytes;
    uint64_t bandwidth; /* bytes a second at which the worker is to read it; 0: no limit */
    const char *host;   /* of the worker; valid in ask() */
    int32_t port;
    void *asking; /* the asker's own: freed when the answer is dealt with */
    bool crowded; /* set with the answer: the worker is short of room */
    /* The answer, if there was none. */
    struct alx_error error;
    /* Private to load.c. */
    struct load *load;
    struct list_node link, answer;
    enum load_batch_state { BATCH_READY, BATCH_ASKED, BATCH_DONE } state;
    uint64_t due_ms;
    unsigned attempts;
    uint64_t away_ms; /* since when nobody has answered for it; 0: somebody has */
    int64_t worker_id, avoided_id;
    unsigned copies; /* that are missing */
    struct load_holders {
        int64_t ids[16];
        unsigned count;
    } holders;                     /* workers that have it already */
    struct load_verdict *verdicts; /* of pieces that failed at this attempt */
    struct load_done {
        uint64_t files, bytes, blocks, files_failed, bytes_failed;
        uint64_t looked;                /* names that the walk met, whatever they are */
        uint64_t bytes_once, bytes_all; /* while counting: see struct load_need */
        uint64_t part_of; /* it is a piece of this file alone; 0: all its files are whole */
        bool last_part;
        struct load_failure *failures;
    } done;
    char *cursor; /* up to here all is done when it is; NULL: as before it */
};

/* What it needs of others. */
struct load_means {
    /* Have the names of a directory in the namespace; @anew: as they are in the store now. Waits. */
    enum alx_code (*list)(void *context, const char *path, bool anew, struct alx_error *err);
    /* Ask batch->host. load_answered() follows in any case, maybe before this returns. */
    void (*ask)(void *context, struct load_batch *batch);
    /* load_answered() is to come soon. Under a lock: must not block. */
    void (*cancel)(void *context, struct load_batch *batch);
    void *context;
};
/* Of an asked batch: this piece is not in the cache. Before load_answered(). */
void load_piece_failed(struct load_batch *batch, size_t index, const struct alx_error *error);
/* @error NULL: all other pieces are there. */
void load_answered(struct load_batch *batch, const struct alx_error *error);

/* Goes on from the job's progress. Of job->master the clock, namespace and blocks are used. NULL: out of memory. */
struct load *load_new(struct job *job, const struct load_means *means);
/* No batch is asked for. NULL is a no-op. */
void load_free(struct load *load);

#define LOAD_ENDED UINT64_MAX
/* Do what can be done now. Returns after how many ms to call it again, or when job->changed is signalled;
 * LOAD_ENDED: nothing runs any more. The job's progress says how it ended; where the job was to stop, it says
 * that it runs. */
uint64_t load_step(struct load *load);

#endif
