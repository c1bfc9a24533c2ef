/* Runs an uninterruptible libcephfs call on its own thread, so that the caller can abandon it after
 * a timeout. The call must not reference the caller's memory: embed it in a struct that holds
 * copies of its inputs and space for its results. Thread: any. */
#ifndef ALX_UFS_CEPHFS_CALL_H
#define ALX_UFS_CEPHFS_CALL_H

#include <pthread.h>
#include <stdint.h>

#include "common/base/pool.h"

struct cephfs_call {
    /* Set by the caller. */
    void (*run)(struct cephfs_call *call);
    void (*free)(struct cephfs_call *call); /* frees the embedding struct and its resources */
    /* Private to cephfs_call.c. */
    struct pool_job job;
    pthread_cond_t ended_cond;
    bool ended, abandoned;
};

/* Run @call. Returns true if it completed; the caller then frees it. Returns false if it did not
 * complete within @timeout_ms; it then frees itself when done. A timeout of 0 does not wait. */
bool cephfs_call_run(struct cephfs_call *call, uint64_t timeout_ms);

#endif
