/* Directories lent to clients (posix.proto, Delegation). For DELEGATION_MS only the client that has
 * a directory adds names to it: it makes files there by itself and tells the master afterwards.
 * Others may add names after DELEGATION_HELD_MS, when the client has had time to tell of the last
 * files. So a name is its maker's from the moment it was made. Nobody is called back: a call that
 * wants to add a name waits until the loan is over, and then the directory is not lent for a while.
 *
 * All in memory. A master that begins to lead knows nothing of what was lent before it, so it lets
 * nobody add a name anywhere for as long as a delegation can last. Thread: any. */
#ifndef ALX_MASTER_DELEGATIONS_H
#define ALX_MASTER_DELEGATIONS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/clock.h"
#include "common/base/status.h"

struct delegations;

#define DELEGATION_MS 200u                        /* the client makes files */
#define DELEGATION_HELD_MS (DELEGATION_MS + 200u) /* nobody else adds names */

/* NULL when memory runs out. */
struct delegations *delegations_new(const struct clock *clock);
void delegations_free(struct delegations *delegations); /* NULL is a no-op */
/* This master leads from now on, for the first time or again. */
void delegations_lead(struct delegations *delegations);

struct delegation_change {
    uint64_t directory_id;
    uint64_t client; /* 0: unknown */
    /* Not against what the leader before this one may have lent: the client made the file while it
     * had the directory, or nobody had it. */
    bool at_once;
};
/* Call it before a name is added to the directory. 0: go on, and call delegations_end_change() when
 * that is done or has failed. Otherwise wait for so many ms, and look at the directory again. */
ALX_MUST_USE uint32_t delegations_begin_change(struct delegations *delegations,
                                               const struct delegation_change *change);
void delegations_end_change(struct delegations *delegations, uint64_t directory_id);

enum delegation_answer {
    DELEGATION_REFUSED,
    DELEGATION_GRANTED, /* the client has to be told which names are there */
    DELEGATION_RENEWED, /* nobody else added one since it was */
};
struct delegation_names {
    bool known; /* the client still has those that it was told, and those that it added */
    /* The namespace has all that there are. Where it may not, only the loan of a new directory is renewed: who
     * has it knows all its names, as long as he has it. */
    bool complete;
};
/* Lend the directory for DELEGATION_MS from now. */
enum delegation_answer delegations_grant(struct delegations *delegations, uint64_t directory_id,
                                         uint64_t client, const struct delegation_names *names);
/* Before a directory becomes persistent: did the under file system have none there until now? */
void delegations_note_new(struct delegations *delegations, uint64_t directory_id, bool is_new);
/* Containers for the files that clients make, out of stretches that the journal was told of
 * (UseContainers). Returns the first of @count; 0: there are not so many left at the moment. */
uint64_t delegations_take_containers(struct delegations *delegations, uint32_t count);
/* Is another stretch needed? */
bool delegations_want_containers(struct delegations *delegations);
void delegations_add_containers(struct delegations *delegations, uint64_t first, uint32_t count);
/* The client was not told of the loan after all. */
void delegations_take_back(struct delegations *delegations, uint64_t directory_id);
/* Directories remembered. */
size_t delegations_count(struct delegations *delegations);

#endif
