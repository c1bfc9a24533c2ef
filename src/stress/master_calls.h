/* The operations of `alluxio stress master` as raw RPCs to the leader. Without the client library,
 * one host can generate far more load than its applications would. */
#ifndef ALX_STRESS_MASTER_CALLS_H
#define ALX_STRESS_MASTER_CALLS_H

#include "common/base/path.h"
#include "stress/stress.h"

enum master_call {
    MASTER_CALL_NONE, /* terminates the list of an operation */
    MASTER_CALL_CREATE,
    MASTER_CALL_COMPLETE,
    MASTER_CALL_MKDIR,
    MASTER_CALL_STATUS,
    MASTER_CALL_LIST,
    MASTER_CALL_CHMOD,
    MASTER_CALL_RENAME, /* appends "-renamed" to the path */
    MASTER_CALL_REMOVE,
    MASTER_CALL_OPEN,          /* as an RPC, the same as MASTER_CALL_STATUS */
    MASTER_CALL_LOAD_METADATA, /* only through the client library */
};

struct master_calls;

struct master_calls_options {
    const struct stress *stress;
    struct load *load;             /* its threads are set; one step is one operation */
    const enum master_call *calls; /* sent in sequence */
    /* Build the path for operation @number. Thread: any. */
    void (*path)(const struct load *load, uint64_t number, char out[PATH_BUFFER_BYTES]);
};
/* Connect, and set load->start. @options is copied. */
ALX_MUST_USE enum alx_code master_calls_open(const struct master_calls_options *options,
                                             struct master_calls **out_calls,
                                             struct alx_error *err);
void master_calls_close(struct master_calls *calls); /* after load_run(); NULL is a no-op */

#endif
