/* The worker's gRPC methods. @service is the struct worker. */
#ifndef ALX_WORKER_SERVICES_H
#define ALX_WORKER_SERVICES_H

#include "common/rpc/server/server.h"

extern const struct rpc_method block_worker_methods[];
extern const struct rpc_method worker_control_methods[];

/* ReadSoFar */
void read_incomplete_unary(void *service, struct rpc_call *call, struct rpc_bytes message);

/* LoadPieces */
void load_pieces_unary(void *service, struct rpc_call *call, struct rpc_bytes message);

/* Copy */
void copy_unary(void *service, struct rpc_call *call, struct rpc_bytes message);

/* TakeReplica, SetLeaving */
void take_replica_unary(void *service, struct rpc_call *call, struct rpc_bytes message);
void set_leaving_unary(void *service, struct rpc_call *call, struct rpc_bytes message);

/* ReadBlock */
void read_block_start(void *service, struct rpc_call *call);
void read_block_message(void *service, struct rpc_call *call, struct rpc_bytes message);
void read_block_half_close(void *service, struct rpc_call *call);
void read_block_writable(void *service, struct rpc_call *call);
void read_block_cancel(void *service, struct rpc_call *call);

/* WriteBlock */
void write_block_start(void *service, struct rpc_call *call);
void write_block_message(void *service, struct rpc_call *call, struct rpc_bytes message);
void write_block_half_close(void *service, struct rpc_call *call);
void write_block_cancel(void *service, struct rpc_call *call);

/* OpenLocalBlock, CreateLocalBlock */
void open_local_start(void *service, struct rpc_call *call);
void open_local_message(void *service, struct rpc_call *call, struct rpc_bytes message);
void open_local_half_close(void *service, struct rpc_call *call);
void open_local_cancel(void *service, struct rpc_call *call);
void create_local_start(void *service, struct rpc_call *call);
void create_local_message(void *service, struct rpc_call *call, struct rpc_bytes message);
void create_local_half_close(void *service, struct rpc_call *call);
void create_local_cancel(void *service, struct rpc_call *call);

#endif
