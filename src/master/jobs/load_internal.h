/* What the files of load.h share: load.c has the phases and the window, load_batch.c makes batches of what the walk
 * meets and deals with their answers, load_workers.c chooses who is asked, load_room.c knows whether it
 * can fit. */
#ifndef ALX_MASTER_LOAD_INTERNAL_H
#define ALX_MASTER_LOAD_INTERNAL_H

#include "common/base/arena.h"
#include "master/jobs/load.h"
#include "master/jobs/load_walk.h"
#include "master/parts.h"

#define LOAD_ASKS_MAX 4u      /* of one worker at a time */
#define LOAD_ASKS_ALL_MAX 16u /* by all jobs: half of the threads that a worker has for a mount */
#define LOAD_AWAY_MS                                                                               \
    120000u /* so long workers may be away, all of them or those that are asked for a batch */

struct load_failure {
    struct load_failure *next;
    char *reason;
    char path[];
};

struct load_verdict {
    enum alx_code code; /* OK: it is there */
    char *message;      /* owned; NULL: out of memory */
};

/* A live worker that may get what is loaded. */
struct load_worker {
    int64_t id;
    char host[256];
    int32_t port;
    uint64_t capacity_bytes, free_bytes;
    uint64_t directory_bytes; /* of its largest storage directory; not known: its capacity */
    unsigned asked;           /* batches that it works on */
    uint64_t rests_until_ms;  /* it did not answer: others are asked first */
    uint64_t failed_ms;       /* it did not answer then, nor has it reported since; 0: it has */
};

struct load_workers {
    struct load_worker *all;
    size_t count;
    /* Live ones, of any kind, of which nothing is heard. They may be dead, so what they have does not count. */
    int64_t *silent;
    size_t silent_count;
    uint64_t capacity_bytes, capacity_min_bytes;       /* of all together, of the smallest */
    uint64_t directory_min_bytes, directory_max_bytes; /* of their directory_bytes */
    uint64_t losses;                                   /* of all workers, see struct block_totals */
    uint64_t enough_ms; /* when there were last as many as copies are wanted */
    bool others;        /* there are live ones that may not get it */
    uint64_t seen_ms;   /* monotonic; 0: never */
};

#define LOAD_REASON_BYTES 640u

/* What is to lie on the workers that may have it, whether it is there already or not. */
struct load_need {
    const char
        *path; /* what is pinned or unsaved at and below it is a part of this; NULL: none is */
    uint64_t once_bytes; /* of one copy */
    uint64_t all_bytes;  /* of all, but for those that other workers have */
};

enum load_phase { LOAD_AWAITS, LOAD_COUNTS, LOAD_LOADS, LOAD_REPORTS, LOAD_ENDS };

struct load {
    struct job *job;
    struct load_means means;
    /* Of the plan: */
    const char *path; /* borrowed from the job, which keeps it */
    const struct group_list *groups;
    struct caller caller; /* who wants it: what he may not read is not loaded for him */
    unsigned replication;
    uint64_t bandwidth; /* this and the next may change */
    bool verify;        /* at the end, if it was not yet */
    unsigned pass;      /* through the tree; after the first one it only sees that all is there */
    bool anew;          /* and compares the tree with the store */
    bool outdated;      /* the store has another content of a file than the namespace */
    bool waits;         /* the job's reason says for what */
    bool doubtful;      /* since this pass began a worker may have lost what it had */
    bool crowded;       /* in this pass a worker may have evicted some of it */
    int64_t
        look_at_ms; /* wall clock; not 0: nothing is loaded, and what is missing by then has failed */
    uint64_t pass_bytes, former_pass_bytes; /* that were loaded */
    struct load_walk walk;
    struct load_workers workers;
    struct list_node window; /* of struct load_batch */
    size_t window_count, asked_count;
    unsigned asks_max;    /* of one worker at a time; less while other jobs run */
    uint64_t send_ms;     /* by --bandwidth: nothing is sent before */
    uint64_t phase_ms;    /* when the phase began */
    bool resumed;         /* another leader has begun it */
    uint64_t walk_ms;     /* the store is asked for names again then */
    unsigned store_tries; /* since it answered last */
    uint64_t heard_ms;    /* when a worker answered last */
    uint64_t failed_file; /* one that comes in pieces, of which one has failed */
    enum load_phase phase;
    /* While counting: */
    struct load_need need;
    char too_large[LOAD_REASON_BYTES]; /* why one of the files does not fit; "": each does */
    uint64_t saving_bytes, saving_ms;  /* it waits for so much to be persisted, since then */
    /* Under the job's lock: batches that were answered. */
    struct list_node answers;
};

/* --- load_workers.c --- */

#define LOAD_LOOK_MS 1000u
/* Look which workers there are, if that was @age_ms ago. */
void load_workers_look(struct load *load, uint64_t now_ms, uint64_t age_ms);
/* Who gets it: one that need not evict for it, then the one that works on the fewest batches, then the one with the
 * most room. NULL: nobody now. *out_possible: somebody could, later. */
struct load_worker *load_workers_choose(struct load *load, const struct load_batch *batch,
                                        uint64_t now_ms, bool *out_possible);
struct load_worker *load_workers_find(struct load *load, int64_t id);
/* Is nothing heard of it? */
bool load_workers_is_silent(const struct load_workers *workers, int64_t id);

/* --- load_room.c --- */

/* Some of the file is missing, and it takes @all_bytes (see struct load_need). Sets load->too_large if it is. */
void load_room_note_file(struct load *load, const struct inode_view *file, const char *path,
                         uint64_t all_bytes);

struct load_lack {
    char text[LOAD_REASON_BYTES]; /* the cause, with its figures */
    uint64_t saving_bytes;        /* not 0: it fits when these are persisted, as they are to be */
};
/* True: there is no room for it, even if all gives way that may. May wait for the metastore. */
bool load_room_lacks(struct load *load, const struct load_need *need, struct load_lack *out);

/* --- load_batch.c --- */

struct load_batch *load_batch_new(struct load *load);
void load_batch_free(struct load_batch *batch); /* NULL is a no-op */
/* Fill it with what the walk meets next; *out_ended: there is nothing more. Lists directories, so it waits for
 * their store. While counting it only counts. */
enum alx_code load_batch_fill(struct load_batch *batch, bool *out_ended, struct alx_error *err);
/* All that is left of it cannot be loaded. */
void load_batch_give_up(struct load_batch *batch, const char *reason);
/* It was answered. What is to be tried again is left in it, and it is READY; or it is DONE. Where some pieces need
 * further copies and others another try, *out_rest is a batch with the latter, to be put before it; else NULL. */
void load_batch_settle(struct load_batch *batch, uint64_t now_ms, struct load_batch **out_rest);

#endif
