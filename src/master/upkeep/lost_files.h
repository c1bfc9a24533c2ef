/* Files whose only copies were cached, and are gone: LOST, until they come back with their worker.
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
    /* Journal this change of the state of files. False: that failed; the next check tries again.
     * May wait. */
    bool (*mark)(void *context, Alluxd__Journal__SetAttributes *set);
    void *context;
    /* Private. */
    uint64_t losses; /* of the block master, that were looked into */
    bool again;      /* once more: for files that were being made then */
};

/* Look for files that were lost, where there was a loss, and for lost ones that came back. On the
 * leader, by one thread. */
void lost_files_check(struct lost_files *files);

#endif
