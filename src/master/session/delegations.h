/* Directory delegations (posix.proto, Delegation). For DELEGATION_MS only the holder adds names to
 * the directory: it creates files locally and reports them to the master afterwards. Other clients
 * may add names after DELEGATION_HELD_MS, which leaves time to report the last files. A name thus
 * belongs to its creator from the moment of creation. There is no recall: a conflicting call waits
 * for the delegation to expire, and the directory is then not delegated for a while.
 *
 * All state is in memory. A new leader does not know the earlier delegations, so it blocks all new
 * names for the longest time a delegation can last. Thread: any. */
#ifndef ALX_MASTER_DELEGATIONS_H
#define ALX_MASTER_DELEGATIONS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/clock.h"
#include "common/base/status.h"

struct delegations;

#define DELEGATION_MS 200u                        /* the holder may create files */
#define DELEGATION_HELD_MS (DELEGATION_MS + 200u) /* other clients cannot add names */

/* NULL when memory runs out. */
struct delegations *delegations_new(const struct clock *clock);
void delegations_free(struct delegations *delegations); /* NULL is a no-op */
/* Call when this master becomes the leader. */
void delegations_lead(struct delegations *delegations);

struct delegation_change {
    uint64_t directory_id;
    uint64_t client; /* 0: unknown */
    /* Skip the wait for the previous leader's delegations: the client created the file under its
     * own delegation, or there was none. */
    bool at_once;
};
/* Call before adding a name to the directory. If it returns 0, proceed and then call
 * delegations_end_change(), even on failure. Otherwise wait that many ms and repeat the lookup. */
ALX_MUST_USE uint32_t delegations_begin_change(struct delegations *delegations,
                                               const struct delegation_change *change);
void delegations_end_change(struct delegations *delegations, uint64_t directory_id);

enum delegation_result {
    DELEGATION_REFUSED,
    DELEGATION_GRANTED, /* the client must be sent the directory's names */
    DELEGATION_RENEWED, /* no other client has added a name since */
};
struct delegation_names {
    bool known; /* the client still has the names it received or added */
    /* The namespace has all names of the directory. Otherwise only the delegation of a new
     * directory can be renewed, since its holder knows all names while it holds it. */
    bool complete;
};
/* Delegate the directory for DELEGATION_MS from now. */
enum delegation_result delegations_grant(struct delegations *delegations, uint64_t directory_id,
                                         uint64_t client, const struct delegation_names *names);
/* Record, before a directory is persisted, whether it was absent from the UFS. */
void delegations_note_new(struct delegations *delegations, uint64_t directory_id, bool is_new);
/* Allocate container ids for files that clients create, from journaled ranges (UseContainers).
 * Returns the first of @count, or 0 if too few are left. */
uint64_t delegations_take_containers(struct delegations *delegations, uint32_t count);
/* Return true if another range is needed. */
bool delegations_want_containers(struct delegations *delegations);
void delegations_add_containers(struct delegations *delegations, uint64_t first, uint32_t count);
/* Undo a grant that was never sent to the client. */
void delegations_revoke(struct delegations *delegations, uint64_t directory_id);
/* Return the number of tracked directories. */
size_t delegations_count(struct delegations *delegations);

#endif
