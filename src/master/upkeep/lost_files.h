/* An unpersisted file with missing blocks is LOST until a worker brings them back.
 *
 * Completed files that are NOT_PERSISTED or TO_BE_PERSISTED can be lost, and return to that state
 * when they are found. A LOST file has a persist_after_ms only if it was TO_BE_PERSISTED. */
#ifndef ALX_MASTER_LOST_FILES_H
#define ALX_MASTER_LOST_FILES_H

#include "master/blocks/block_master.h"
#include "master/namespace/namespace.h"

struct lost_files {
    /* Set by the owner; borrowed. */
    struct namespace *ns;
    struct block_master *blocks;
    /* Journal a state change. May block. Return false on failure; the next check retries. */
    bool (*mark)(void *context, Alluxd__Journal__SetAttributes *set);
    void *context;
    /* Private. */
    uint64_t losses; /* the block master's loss count at the last scan */
    bool again;      /* scan once more, for files that were being created then */
};

/* Scan for lost files after a loss, and for lost files that have returned. Call on the leader, from
 * one thread. */
void lost_files_check(struct lost_files *files);

#endif
