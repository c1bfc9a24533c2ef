/* UFS health check. All UFSs are probed in parallel, with a common deadline. Blocks. */
#ifndef ALX_MASTER_UFS_SURVEY_H
#define ALX_MASTER_UFS_SURVEY_H

#include "master/ufs/ufs_mounts.h"

struct ufs_condition {
    int64_t mount_id;                /* set by the caller */
    int64_t total_bytes, used_bytes; /* -1: not known */
    /* Why the UFS is unusable. DEADLINE_EXCEEDED: it has not replied yet. */
    struct alx_error error;
};

/* Fill in @conditions. @look: also try to list the root, because many UFS types do not report space
 * and would not be contacted otherwise. */
void ufs_survey(struct ufs_mounts *mounts, bool look, uint32_t wait_ms,
                struct ufs_condition *conditions, size_t count);

#endif
