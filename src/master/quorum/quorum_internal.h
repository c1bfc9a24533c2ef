/* Internals of the quorum. quorum.c handles timers, elections and membership; quorum_append.c
 * handles log replication. */
#ifndef ALX_MASTER_QUORUM_INTERNAL_H
#define ALX_MASTER_QUORUM_INTERNAL_H

#include "master/quorum/quorum.h"

struct quorum_peer *quorum_peer_of(struct quorum *quorum, uint64_t id);
bool quorum_is_self(const struct quorum *quorum, uint64_t id);
/* Return the highest value that a majority has reached, or 0. @values has one per member and is
 * overwritten. Learners and fresh members do not count. */
uint64_t quorum_majority_value(const struct quorum *quorum, uint64_t values[QUORUM_MEMBERS_MAX]);
/* Become a follower in the higher @term. Returns false if the term could not be persisted. */
bool quorum_adopt_term(struct quorum *quorum, uint64_t term);
void quorum_follow(struct quorum *quorum, uint64_t leader_id);
/* Switch to the membership in @entry (NULL: the last committed membership). */
bool quorum_set_members(struct quorum *quorum, uint64_t index, const struct log_entry *entry);

void quorum_replicate_all(struct quorum *quorum);

#endif
