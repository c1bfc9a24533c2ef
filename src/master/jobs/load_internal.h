/* Internals of load.h. load.c has the phases and the window, load_batch.c builds batches and
 * processes their replies, load_workers.c chooses workers, and load_space.c checks that the data
 * fits. */
#ifndef ALX_MASTER_LOAD_INTERNAL_H
#define ALX_MASTER_LOAD_INTERNAL_H

#include "common/base/arena.h"
#include "master/jobs/load.h"
#include "master/jobs/load_walk.h"
#include "master/parts.h"

#define LOAD_REQUESTS_MAX 4u      /* requests in flight per worker */
#define LOAD_REQUESTS_ALL_MAX 16u /* the same over all jobs: half of a worker's threads per mount */
#define LOAD_UNAVAILABLE_MS 120000u /* how long to wait for unavailable workers */

struct load_failure {
    struct load_failure *next;
    char *reason;
    char path[];
};

struct load_piece_error {
    enum alx_code code; /* OK: the piece is cached */
    char *message;      /* owned; NULL: out of memory */
};

/* A live worker that is eligible for this load. */
struct load_worker {
    int64_t id;
    char host[256];
    int32_t port;
    uint64_t capacity_bytes, free_bytes;
    uint64_t directory_bytes; /* its largest storage directory; its capacity if unknown */
    unsigned asked;           /* batches in flight */
    uint64_t avoid_until_ms;  /* prefer other workers until then */
    uint64_t failed_ms;       /* time of a failed request; 0 once it has reported again */
};

struct load_workers {
    struct load_worker *all;
    size_t count;
    /* Silent workers, eligible or not. They may be dead, so their replicas do not count. */
    int64_t *silent;
    size_t silent_count;
    uint64_t capacity_bytes, capacity_min_bytes;       /* total and smallest */
    uint64_t directory_min_bytes, directory_max_bytes; /* range of directory_bytes */
    uint64_t losses;                                   /* cluster-wide; see struct block_totals */
    uint64_t enough_ms; /* last time there were enough workers for all replicas */
    bool others;        /* some live workers are not eligible */
    uint64_t seen_ms;   /* monotonic; 0: never */
};

#define LOAD_REASON_BYTES 640u

/* Space needed on the eligible workers, including data that is already cached. */
struct load_need {
    const char *path;    /* pinned and unpersisted files under it are included; NULL: none are */
    uint64_t once_bytes; /* one replica */
    uint64_t all_bytes;  /* all replicas, except those on ineligible workers */
};

enum load_phase { LOAD_AWAITS, LOAD_COUNTS, LOAD_LOADS, LOAD_REPORTS, LOAD_ENDS };

struct load {
    struct job *job;
    struct load_callbacks means;
    /* From the plan. */
    const char *path; /* borrowed from the job */
    const struct group_list *groups;
    struct caller caller; /* the job's user; only readable files are loaded */
    unsigned replication;
    uint64_t bandwidth; /* mutable, like @verify */
    bool verify;        /* end with a verify pass, unless one has run */
    unsigned pass;      /* pass number; passes after the first verify */
    bool force_sync;    /* this pass forces a metadata sync */
    bool outdated;      /* the UFS has a different version of some file */
    bool waits;         /* the job's reason holds a wait message */
    bool doubtful;      /* a worker may have lost data during this pass */
    bool crowded;       /* a worker may have evicted data during this pass */
    int64_t look_at_ms; /* wall time; if set, only check: files missing by then have failed */
    uint64_t pass_bytes, former_pass_bytes; /* bytes loaded */
    struct load_walk walk;
    struct load_workers workers;
    struct list_node window; /* of struct load_batch */
    size_t window_count, in_flight_count;
    unsigned requests_max;  /* requests per worker; lower while other jobs run */
    uint64_t send_ms;       /* earliest next request under --bandwidth */
    uint64_t phase_ms;      /* when the phase began */
    bool resumed;           /* started by another leader */
    uint64_t walk_ms;       /* earliest retry of a listing */
    unsigned ufs_tries;     /* consecutive failed listings */
    uint64_t last_reply_ms; /* time of the last reply from a worker */
    uint64_t failed_file;   /* the split file with a failed piece */
    enum load_phase phase;
    /* Used while counting. */
    struct load_need need;
    char too_large[LOAD_REASON_BYTES]; /* why a single file does not fit, or "" */
    uint64_t saving_bytes, saving_ms;  /* bytes awaiting persistence, and since when */
    /* Batches with a reply. Protected by the job's lock. */
    struct list_node answers;
};

/* --- load_workers.c --- */

#define LOAD_REFRESH_MS 1000u
/* Refresh the worker list if it is at least @age_ms old. */
void load_workers_refresh(struct load *load, uint64_t now_ms, uint64_t age_ms);
/* Choose a worker for @batch. Prefer one that need not evict, then the fewest batches in flight,
 * then the most free space. Return NULL if none is available now; *out_possible is true if one
 * could be later. */
struct load_worker *load_workers_choose(struct load *load, const struct load_batch *batch,
                                        uint64_t now_ms, bool *out_possible);
struct load_worker *load_workers_find(struct load *load, int64_t id);
/* Return true if the worker has stopped reporting. */
bool load_workers_is_silent(const struct load_workers *workers, int64_t id);

/* --- load_space.c --- */

/* Set load->too_large if a partly or wholly uncached file that needs @all_bytes (see struct
 * load_need) cannot fit. */
void load_space_note_file(struct load *load, const struct inode_view *file, const char *path,
                          uint64_t all_bytes);

struct load_shortage {
    char text[LOAD_REASON_BYTES]; /* the reason, with sizes */
    uint64_t saving_bytes;        /* if nonzero, it fits once these pending bytes are persisted */
};
/* Return true if @need does not fit even after evicting all evictable data. May block on the
 * metastore. */
bool load_space_lacks(struct load *load, const struct load_need *need, struct load_shortage *out);

/* --- load_batch.c --- */

struct load_batch *load_batch_new(struct load *load);
void load_batch_free(struct load_batch *batch); /* NULL is a no-op */
/* Fill the batch from the walk, and set *out_ended at the walk's end. In the counting phase, only
 * count. Lists directories, so it may block on the UFS. */
enum alx_code load_batch_fill(struct load_batch *batch, bool *out_ended, struct alx_error *err);
/* Fail all remaining pieces of the batch. */
void load_batch_give_up(struct load_batch *batch, const char *reason);
/* Process a reply. The batch becomes DONE, or READY with its remaining pieces. If some pieces need
 * more replicas and others a retry, *out_rest is a new batch with the latter, to be inserted before
 * this one. Otherwise it is NULL. */
void load_batch_settle(struct load_batch *batch, uint64_t now_ms, struct load_batch **out_rest);

#endif
