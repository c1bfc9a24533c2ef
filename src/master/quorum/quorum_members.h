/* The cluster membership, as stored in the Raft log and in checkpoint manifests. */
#ifndef ALX_MASTER_QUORUM_MEMBERS_H
#define ALX_MASTER_QUORUM_MEMBERS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/status.h"

#define QUORUM_MEMBERS_MAX 15u
#define QUORUM_ADDRESS_BYTES 300u

struct quorum_member {
    uint64_t id;
    bool voter;                         /* false: a learner */
    char address[QUORUM_ADDRESS_BYTES]; /* host:port of its Raft endpoint */
};
struct quorum_members {
    size_t count;
    struct quorum_member all[QUORUM_MEMBERS_MAX]; /* by address */
};

/* Return the member id for @address: the same on every master, and never 0. */
uint64_t quorum_id_of(const char *address);

/* Return a member's index, or -1. */
int quorum_members_find(const struct quorum_members *members, uint64_t id);
int quorum_members_find_address(const struct quorum_members *members, const char *address);
/* Insert a member in address order. ALREADY_EXISTS: duplicate address or id. RESOURCE_EXHAUSTED:
 * too many. INVALID_ARGUMENT: the address is not host:port. */
ALX_MUST_USE enum alx_code quorum_members_add(struct quorum_members *members, uint64_t id,
                                              const char *address, bool voter,
                                              struct alx_error *err);
void quorum_members_remove(struct quorum_members *members, size_t at);
size_t quorum_members_voters(const struct quorum_members *members);

#define QUORUM_MEMBERS_PACKED_MAX (16u + QUORUM_MEMBERS_MAX * (QUORUM_ADDRESS_BYTES + 9u))
/* Pack the members. Returns the size, a multiple of 8. */
size_t quorum_members_pack(const struct quorum_members *members,
                           uint8_t out[QUORUM_MEMBERS_PACKED_MAX]);
/* Unpack the members. DATA_LOSS: the data are malformed. */
ALX_MUST_USE enum alx_code quorum_members_unpack(const uint8_t *data, size_t bytes,
                                                 struct quorum_members *out, struct alx_error *err);

#endif
