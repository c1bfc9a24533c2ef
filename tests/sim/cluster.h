/* Masters with a namespace and the block master, workers, and clients, over world.h.
 *
 *   masters.c  the state machine on the log; what the leader answers and looks after
 *   workers.c  who holds the data: registrations, heartbeats, lost disks
 *   clients.c  who asks, and repeats what nobody answered
 *
 * A client that creates a file writes its one block to a worker first, as the mount does. */
#ifndef TEST_SIM_CLUSTER_H
#define TEST_SIM_CLUSTER_H

#include "history.h"
#include "world.h"

#include "common/base/clock.h"
#include "common/base/map.h"
#include "master/blocks/block_master.h"
#include "master/namespace/namespace.h"
#include "master/session/delegations.h"
#include "master/upkeep/lost_files.h"

#define CLUSTER_WORKERS 3u
#define PENDING_MAX 64u      /* changes of one master that wait to be committed */
#define ATTEMPTS_MAX 64u     /* blocks that a client wrote for one file */
#define WORKER_LOST_MS 2000u /* a silent worker is lost */
#define CALM_MS 8000u        /* without faults: then everybody knows everything */

/* Bugs, to see that they are found. */
enum plant {
    PLANT_NONE,
    PLANT_READ_WITHOUT_LEASE, /* a master that leads no more answers from its old namespace */
    PLANT_ANSWER_TOO_EARLY,   /* before the change is committed */
    PLANT_FORGET_OPERATIONS,  /* what is repeated is done again */
    PLANT_TRUST_PREDECESSOR,  /* a new leader looks for no loss from before its time */
    PLANTS,
};

struct pending {
    uint64_t index, term; /* of its entry; 0: free */
    size_t client;
    uint32_t attempt;
};

struct master { /* node->machine */
    struct node *node;
    struct namespace *ns;
    struct block_master *blocks;
    struct lost_files lost;
    struct delegations *delegations; /* for the containers of files */
    uint64_t containers_index,
        containers_term; /* of the entry that brings more; 0: none is asked for */
    struct sim_clock clock;
    struct pending pending[PENDING_MAX];
    bool leads;
    uint64_t workers_due_ms, lost_due_ms, integrity_due_ms; /* its upkeep */
};

/* The only one of its file. */
struct block {
    struct block *next;
    uint64_t container;
    size_t worker;
    bool kept;        /* the file exists: the masters are told of it */
    uint64_t gone_ms; /* 0: it is there */
};

/* A worker with one master: one call at a time. */
struct standing {
    enum { REGISTERS, LISTED, LISTS, BEATS, BEATEN } phase;
    uint64_t due_ms;
    struct map untold, telling; /* blocks that came or went, by container */
    int64_t *list;              /* of the registration under way; owned */
    size_t list_count;
    struct block_registration *registration;
};

struct worker {
    bool up;
    uint32_t cut; /* masters that it cannot reach, by bit */
    int64_t id;   /* the same at every master; 0: unknown so far */
    struct map blocks;
    struct standing standings[WORLD_NODES_MAX];
};

struct client {
    struct action action; /* at hand */
    uint64_t operation;   /* its number; the same when it is repeated */
    uint32_t attempt;
    size_t master; /* who is asked */
    bool busy;
    uint64_t request_ms, reply_ms; /* when it arrives; 0: none is on its way */
    struct action reply;
    uint32_t reply_attempt;
    uint64_t retry_ms, think_ms;
    struct block *written[ATTEMPTS_MAX]; /* for the file that it creates */
    size_t written_count;
};

struct cluster {
    struct world *world;
    struct client clients[HISTORY_CLIENTS];
    struct worker workers[CLUSTER_WORKERS];
    struct block *blocks; /* all there ever were */
    struct history history;
    uint64_t operations, wanted;
    uint64_t *hashes; /* of the namespace, by index of the log / HASH_ENTRIES */
    size_t hash_count;
    struct arena *arena; /* of one call */
    enum plant plant;
    bool violated; /* with a plant: found */
};

static inline struct cluster *cluster_of(const struct node *node)
{
    return world_context(node->world);
}
/* With a plant it is noted, else the end. */
void cluster_violation(struct cluster *cluster, const char *what);

/* ---------------------------------------------------------------- masters.c */

extern const struct world_machine masters_machine;
/* The first change: the root. */
void masters_make_root(struct cluster *cluster);
void masters_on_request(struct node *node, size_t client);
/* Upkeep, a millisecond of it. */
void masters_run(struct cluster *cluster);
/* After CALM_MS: every master knows where each block is, and what is lost is LOST. */
void masters_check_blocks(struct cluster *cluster);

/* ---------------------------------------------------------------- workers.c */

void workers_start(struct cluster *cluster);
void workers_free(struct cluster *cluster);
void workers_run(struct cluster *cluster);
/* Write a file's block to any worker; NULL: none is up. */
struct block *workers_write(struct cluster *cluster, uint64_t container);
/* The file exists (@kept), or will never. */
void workers_settle_block(struct cluster *cluster, struct block *block, bool kept);
/* The process of this master ends: what was registering is broken off. */
void workers_leave(struct cluster *cluster, struct node *node);
void workers_cause_trouble(struct cluster *cluster);
void workers_end_trouble(struct cluster *cluster);

/* ---------------------------------------------------------------- clients.c */

void clients_run(struct cluster *cluster);
bool clients_are_idle(const struct cluster *cluster);
/* A master answers; it may be lost on its way. */
void clients_reply(struct cluster *cluster, size_t client, uint32_t attempt, enum outcome outcome,
                   uint64_t inode_id);

#endif
