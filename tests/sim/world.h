/* Deterministic simulation of master clusters, in one process and in simulated time. Messages are
 * delayed, lost and reordered. Clocks drift and jump. Processes are killed, paused and lose their
 * disks. Disks fail writes, and keep part of a write that a crash interrupted. The seed determines
 * everything.
 *
 * The nodes run master/quorum/quorum.h unmodified. Every step checks that:
 * - an entry committed on one node is at the same index on every other node, or absent;
 * - a node whose leader lease lets it serve reads has applied every acknowledged entry.
 *
 * A violation fails the test and prints the seed and the time. Single-threaded. */
#ifndef TEST_SIM_WORLD_H
#define TEST_SIM_WORLD_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "master/quorum/quorum.h"

#define WORLD_NODES_MAX 6u
#define WORLD_WALL_MS 1700000000000 /* initial wall time, in ms since 1970 */

struct world;
struct node;

/* Immutable bytes that live as long as the world. */
struct blob {
    struct blob *next;
    size_t bytes;
    uint8_t data[];
};

/* An optional state machine on top of the log. */
struct world_machine {
    /* Start the process from @checkpoint, or with an empty state if it is NULL. */
    void (*start)(struct node *node, const struct blob *checkpoint);
    void (*stop)(struct node *node);
    /* Apply a LOG_COMMANDS entry that is committed and on this node's disk. Called in log order,
     * once per entry and process run. */
    void (*apply)(struct node *node, uint64_t index, uint64_t term, const struct blob *data);
    /* Return a checkpoint from which start() can restore the current state. */
    const struct blob *(*save)(struct node *node);
};

struct node {
    uint64_t id; /* from 1 */
    struct world *world;
    bool up, paused;
    struct quorum quorum; /* zeroed while the node is down or its journal is closed */
    uint64_t applied;     /* last applied index */
    void *machine;        /* private to the state machine */
    struct node_private *private;
};

struct world_options {
    uint64_t seed;
    size_t nodes, members; /* the first @members nodes form the cluster; the others are not in it */
    const struct world_machine *machine;
    void *context;
};
struct world *world_new(const struct world_options *options);
void world_free(struct world *world);

/* Advance the simulation by one millisecond. */
void world_step(struct world *world);
uint64_t world_now_ms(const struct world *world);
void *world_context(const struct world *world);
uint64_t world_draw(struct world *world, uint64_t end); /* 0 .. end - 1 */
const struct blob *world_blob(struct world *world, const void *data, size_t bytes);

/* Decide whether a message from outside the quorum protocol is lost. */
bool world_loses(struct world *world);

struct node *world_node(struct world *world, size_t index);
size_t world_count(const struct world *world);
/* Return the node that accepts changes, or NULL. */
struct node *world_leader(struct world *world);
/* Return the highest index that any leader knew to be committed. */
uint64_t world_acked(const struct world *world);

/* Return the node's monotonic clock, and its wall clock (since 1970; it may jump). */
uint64_t node_clock_ms(const struct node *node);
int64_t node_wall_ms(const struct node *node);
/* Return true if the node may serve reads now. */
bool node_has_lease(const struct node *node);
/* Propose an entry and return its index in @out_index. Returns false if the node accepts no
 * changes. */
bool node_propose(struct node *node, const void *data, size_t bytes, uint64_t *out_index);
void node_start(struct node *node); /* the node must be down */
void node_kill(struct node *node);
/* Wipe the node's disk, format it for a cluster of @members, and restart the node. */
void node_format(struct node *node, const struct quorum_members *members);

/* Return @count members with the addresses m1:19200, m2:19200 and so on. */
struct quorum_members world_members(size_t count);

/* Inject one random fault, or clear all faults. */
void world_cause_trouble(struct world *world);
/* Clear all faults. */
void world_end_trouble(struct world *world);

_Noreturn void world_fail(const struct world *world, const char *what);
#define WORLD_CHECK(world, condition)                                                              \
    do {                                                                                           \
        if (!(condition)) {                                                                        \
            world_fail(world, #condition);                                                         \
        }                                                                                          \
    } while (0)

#endif
