/* Fetches the cluster's list of masters from one of them. The caller's configuration may lack
 * masters that were added later. */
#ifndef ALX_RPC_KNOWN_MASTERS_H
#define ALX_RPC_KNOWN_MASTERS_H

#include "common/conf/masters.h"
#include "common/rpc/client/client.h"

#define KNOWN_MASTERS_PATH "/alluxd.master.MasterControl/GetMaster" /* the request is empty */
#define KNOWN_MASTERS_MAX 15u
#define KNOWN_MASTER_BYTES 300u

struct known_master {
    char name[KNOWN_MASTER_BYTES]; /* Raft host:port, its cluster-wide name */
    struct conf_master at;         /* where clients reach it */
    bool leader;
};
struct known_masters {
    char reported_by[KNOWN_MASTER_BYTES]; /* name of the master that replied */
    size_t members;                       /* size of its cluster */
    uint64_t last_index;                  /* last index of its log */
    size_t count;
    struct known_master all[KNOWN_MASTERS_MAX];
};

/* Parse the reply to KNOWN_MASTERS_PATH, omitting masters without a client address. Returns false
 * if it is malformed. */
ALX_MUST_USE bool known_masters_read(struct rpc_bytes reply, struct known_masters *out);
/* Query one master synchronously. Returns the call's error; UNIMPLEMENTED from an Alluxio
 * master. */
ALX_MUST_USE enum alx_code known_masters_fetch(struct rpc_channel *channel, uint32_t timeout_ms,
                                               struct known_masters *out, struct alx_error *err);

#endif
