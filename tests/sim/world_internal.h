/* Internals of the simulated world.
 *
 *   world.c   time, the network, the invariants checked at every step
 *   node.c    one master's journal: its disk and lifecycle
 *   faults.c  fault injection */
#ifndef TEST_SIM_WORLD_INTERNAL_H
#define TEST_SIM_WORLD_INTERNAL_H

#include "world.h"

#define HELD_MAX 256u

struct value {
    uint64_t term;
    enum log_kind kind;
    const struct blob *data;
};

/* Entries 1 .. count, of which those up to base are only in the checkpoint. */
struct disk {
    struct value *values;
    uint64_t capacity;
    uint64_t count, base;
    uint64_t noted;                /* applied index, saved periodically */
    const struct blob *checkpoint; /* state machine checkpoint at base */
    uint64_t term, voted_for;
    bool joined;
};

struct held { /* a reply that waits for a disk write */
    uint64_t index, term, to;
    struct append_sent sent;
    struct append_reply reply;
};

struct node_private {
    struct disk disk;
    struct journal_log log;
    uint64_t writing, written_ms; /* last index being written (0: none), completion time */
    uint64_t untruncated; /* end of the log before a truncation that may not be durable yet */
    uint64_t install_ms;  /* when the checkpoint install completes; 0: none */
    struct disk install;
    struct held held[HELD_MAX];
    size_t held_count;
    uint32_t refusals;  /* disk failures per 1000 writes */
    bool failing;       /* a write failed, so the journal must close */
    uint64_t reopen_ms; /* the journal is closed until then; 0: it is open */
    int drift;          /* clock drift, in thousandths */
    int64_t wall_ms;    /* wall clock offset */
};

struct world {
    struct world_options options;
    uint64_t random, now_ms;
    struct node nodes[WORLD_NODES_MAX];
    struct node_private privates[WORLD_NODES_MAX];
    struct event *events;
    size_t event_count;
    struct value *chosen; /* committed entries, by index */
    uint64_t chosen_count, chosen_capacity, acked;
    struct blob *blobs;
    uint32_t delay_ms, loss; /* loss: per 1000 messages */
    uint64_t blocked;        /* blocked links: bit from * 8 + to */
};

/* ---------------------------------------------------------------- world.c */

/* Return an element of a growable array. New elements are zeroed. */
struct value *value_at(struct value **values, uint64_t *capacity, uint64_t index);
/* Post a timeout event, so that every request completes even without a reply. */
void post_no_answer(struct world *world, uint64_t from, uint64_t to, const struct append_sent *sent,
                    uint64_t in_ms);
/* The send callbacks use the simulated network, the others the simulated disk. */
extern const struct quorum_ops world_quorum_ops;
/* Record that @value is committed at @index, and check that all nodes agree. */
void world_choose(struct world *world, uint64_t index, const struct value *value);

/* ---------------------------------------------------------------- node.c */

/* Return true if the node is running and its journal is open. */
bool node_works(const struct node *node);
/* Return the entry at @index on the node's disk. */
struct value *node_value(struct node *node, uint64_t index);
/* Format the node's disk for a cluster of @members. */
void node_format_disk(struct node *node, const struct quorum_members *members);
bool node_save_vote(void *node, uint64_t term, uint64_t voted_for);
bool node_save_joined(void *node);
bool node_truncate(void *node, uint64_t index);
/* Run one millisecond of disk activity. */
void node_run_disk(struct node *node);
/* Apply what the quorum knows to be committed. */
void node_apply(struct node *node);
/* Close the journal if a disk operation failed. Call it after each event. */
void node_settle(struct node *node);

#endif
