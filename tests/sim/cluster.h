/* Simulated masters (namespace and block master), workers and clients, built on world.h.
 *
 *   masters.c  the state machine, the leader's request handling and its upkeep
 *   workers.c  block holders: registrations, heartbeats, lost disks
 *   clients.c  requests and retries
 *
 * To create a file, a client first writes its single block to a worker, as the mount does. */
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
#define PENDING_MAX 64u      /* uncommitted changes per master */
#define ATTEMPTS_MAX 64u     /* blocks that a client may write for one file */
#define WORKER_LOST_MS 2000u /* a worker that is silent this long is lost */
#define CALM_MS 8000u        /* fault-free time after which all nodes have converged */

/* Bugs injected to verify that the simulation detects them. */
enum plant {
    PLANT_NONE,
    PLANT_READ_WITHOUT_LEASE, /* a deposed leader serves reads from its stale namespace */
    PLANT_ANSWER_TOO_EARLY,   /* reply before the change is committed */
    PLANT_FORGET_OPERATIONS,  /* a retried operation is applied again */
    PLANT_TRUST_PREDECESSOR,  /* a new leader ignores losses from before its term */
    PLANTS,
};

struct pending {
    uint64_t index, term; /* of the log entry; 0: the slot is free */
    size_t client;
    uint32_t attempt;
};

struct master { /* node->machine */
    struct node *node;
    struct namespace *ns;
    struct block_master *blocks;
    struct lost_files lost;
    struct delegations *delegations; /* allocates containers for files */
    uint64_t containers_index,
        containers_term; /* of the entry that reserves more containers; 0: none is pending */
    struct sim_clock clock;
    struct pending pending[PENDING_MAX];
    bool leads;
    uint64_t workers_due_ms, lost_due_ms, integrity_due_ms; /* next upkeep runs */
};

/* The only block of a file. */
struct block {
    struct block *next;
    uint64_t container;
    size_t worker;
    bool kept;        /* the file exists, so the block is reported to the masters */
    uint64_t gone_ms; /* when the block was lost; 0: it is present */
};

/* A worker's session with one master. At most one call is in flight. */
struct standing {
    enum { REGISTERS, LISTED, LISTS, BEATS, BEATEN } phase;
    uint64_t due_ms;
    struct map untold, telling; /* added and removed blocks, by container */
    int64_t *list;              /* blocks of the registration in progress; owned */
    size_t list_count;
    struct block_registration *registration;
};

struct worker {
    bool up;
    uint32_t cut; /* bit mask of unreachable masters */
    int64_t id;   /* the same on every master; 0: not assigned yet */
    struct map blocks;
    struct standing standings[WORLD_NODES_MAX];
};

struct client {
    struct action action; /* the current one */
    uint64_t operation;   /* operation id; unchanged on retry */
    uint32_t attempt;
    size_t master; /* target of the request */
    bool busy;
    uint64_t request_ms, reply_ms; /* arrival times; 0: not in flight */
    struct action reply;
    uint32_t reply_attempt;
    uint64_t retry_ms, think_ms;
    struct block *written[ATTEMPTS_MAX]; /* for the file being created */
    size_t written_count;
};

struct cluster {
    struct world *world;
    struct client clients[HISTORY_CLIENTS];
    struct worker workers[CLUSTER_WORKERS];
    struct block *blocks; /* every block ever written */
    struct history history;
    uint64_t operations, wanted;
    uint64_t *hashes; /* namespace hashes, by log index / HASH_ENTRIES */
    size_t hash_count;
    struct arena *arena; /* reset for each call */
    enum plant plant;
    bool violated; /* the injected bug was detected */
};

static inline struct cluster *cluster_of(const struct node *node)
{
    return world_context(node->world);
}
/* Record a violation. Fails the test unless a bug was injected. */
void cluster_violation(struct cluster *cluster, const char *what);

/* ---------------------------------------------------------------- masters.c */

extern const struct world_machine masters_machine;
/* Propose the first change, which mounts the root. */
void masters_make_root(struct cluster *cluster);
void masters_on_request(struct node *node, size_t client);
/* Run one millisecond of upkeep. */
void masters_run(struct cluster *cluster);
/* Check that every master knows each block's location and that lost files are LOST. Call it after
 * CALM_MS without faults. */
void masters_check_blocks(struct cluster *cluster);

/* ---------------------------------------------------------------- workers.c */

void workers_start(struct cluster *cluster);
void workers_free(struct cluster *cluster);
void workers_run(struct cluster *cluster);
/* Write a file's block to a random worker. Returns NULL if that worker is down. */
struct block *workers_write(struct cluster *cluster, uint64_t container);
/* Keep the block if its file was created (@kept), otherwise discard it. */
void workers_settle_block(struct cluster *cluster, struct block *block, bool kept);
/* Abort the registrations in progress with @node, whose process is exiting. */
void workers_leave(struct cluster *cluster, struct node *node);
void workers_cause_trouble(struct cluster *cluster);
void workers_end_trouble(struct cluster *cluster);

/* ---------------------------------------------------------------- clients.c */

void clients_run(struct cluster *cluster);
bool clients_are_idle(const struct cluster *cluster);
/* Send a master's reply to a client. The reply may be lost. */
void clients_reply(struct cluster *cluster, size_t client, uint32_t attempt, enum outcome outcome,
                   uint64_t inode_id);

#endif
