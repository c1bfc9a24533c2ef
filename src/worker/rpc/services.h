/* The worker's gRPC methods. @service is the struct worker. */
#ifndef ALX_WORKER_SERVICES_H
#define ALX_WORKER_SERVICES_H

#include "common/base/pool.h"
#include "common/rpc/server/server.h"

extern const struct rpc_method block_worker_methods[];
extern const struct rpc_method worker_control_methods[];

/* A unary call that runs as one job. It lives in the call's arena, like its messages. */
struct unary_call {
    struct worker *worker;
    struct rpc_call *call;
    const void *request;
    void *reply; /* initialised; sent if the method returns ALX_OK */
    struct pool_job job;
};

enum unary_pool { UNARY_ON_LOOP, UNARY_LOOKUP, UNARY_DISK, UNARY_WRITE, UNARY_CACHE };

struct unary_method {
    const ProtobufCMessageDescriptor *request_type, *reply_type;
    enum unary_pool pool;
    enum alx_code (*run)(struct unary_call *unary, struct alx_error *err);
};

void unary_start(void *service, struct rpc_call *call, struct rpc_bytes request);
/* The members of a struct rpc_method whose messages are named @type_request and @type_response. */
#define UNARY(type, pool, run)                                                                     \
    .on_unary = unary_start, .data = &(const struct unary_method)                                  \
    {                                                                                              \
        &type##_request__descriptor, &type##_response__descriptor, pool, run                       \
    }

enum alx_code serve_read_so_far(struct unary_call *unary, struct alx_error *err);
enum alx_code serve_copy(struct unary_call *unary, struct alx_error *err);
enum alx_code serve_take_replica(struct unary_call *unary, struct alx_error *err);
enum alx_code serve_set_leaving(struct unary_call *unary, struct alx_error *err);

/* LoadPieces */
void load_pieces_unary(void *service, struct rpc_call *call, struct rpc_bytes message);

/* ReadBlock */
void read_block_start(void *service, struct rpc_call *call);
void read_block_message(void *service, struct rpc_call *call, struct rpc_bytes message);
void read_block_half_close(void *service, struct rpc_call *call);
void read_block_writable(void *service, struct rpc_call *call);
void read_block_cancel(void *service, struct rpc_call *call);

/* WriteBlock */
void write_block_start(void *service, struct rpc_call *call);

/* OpenLocalBlock, CreateLocalBlock */
void open_local_start(void *service, struct rpc_call *call);
void open_local_message(void *service, struct rpc_call *call, struct rpc_bytes message);
void open_local_half_close(void *service, struct rpc_call *call);
void open_local_cancel(void *service, struct rpc_call *call);
void create_local_start(void *service, struct rpc_call *call);

#endif
