/* State and helpers shared by the fake master and the fake worker. */
#ifndef ALX_FAKE_INTERNAL_H
#define ALX_FAKE_INTERNAL_H

#include <pthread.h>

#include "alluxio/file_system_master.pb-c.h"
#include "common/base/departures.h"
#include "common/base/ids.h"
#include "common/base/path.h"
#include "common/rpc/server/server.h"
#include "fake_cluster.h"

#define FAKE_NODES_MAX 20000u
#define FAKE_PAGE_BYTES (64u << 10)
#define FAKE_WORKER_ID 4711
#define FAKE_OPERATIONS_MAX 4096u
#define FAKE_HANDLES_MAX 4096u
#define FAKE_MASTERS_MAX 5u

struct fake_node {
    char *path; /* NULL: free slot */
    int64_t id;
    int64_t displaced_id; /* as in FileInfo; 0: none */
    bool folder, completed, persisted, removed_data;
    bool to_be_persisted; /* until fake_cluster_persist() */
    uint64_t length, block_bytes;
    uint32_t mode;
    char owner[64], group[64];
    int64_t mtime_ns, atime_ns;
    int64_t origin_id; /* first id, if the file was rewritten; else 0 */
    int64_t grown_id;  /* id before the file was appended to; else 0 */
    unsigned blocks;   /* block ids allocated */
    bool cached;       /* the cache file is complete */
    bool has_ufs;      /* the file exists in the UFS */
    uint64_t ufs_length;
    int pages_fd; /* page bitmap while partly cached; -1: none */
};

static inline int64_t fake_origin_id(const struct fake_node *node)
{
    return node->origin_id != 0 ? node->origin_id : node->id;
}

struct fake_cluster {
    pthread_mutex_t lock; /* protects everything below */
    char directory[64];
    char cache_handle_path[96];
    struct conf *conf;
    char override_texts[32][384];
    const char *overrides[32];
    size_t override_count;
    struct fake_options options;
    struct fake_trouble trouble;
    struct fake_counts counts;
    struct fake_node nodes[FAKE_NODES_MAX];
    unsigned node_count; /* slots used so far */
    uint64_t next_container;
    int64_t now_ms;
    int64_t operations[FAKE_OPERATIONS_MAX][2];
    unsigned operation_count;
    struct rpc_call *silenced[64];
    struct rpc_call *watching; /* the pending WatchChanges long poll */
    uint64_t watch_number;     /* number of the last reply to it */
    uint64_t watch_known;      /* last number that the client acknowledged */
    struct rpc_server *masters[FAKE_MASTERS_MAX], *worker;
    uint16_t master_ports[FAKE_MASTERS_MAX];
    _Atomic uint16_t worker_port;
    unsigned master_count;
    /* The cache handle server, in fake_worker.c. */
    struct departures *departures;
    int cache_handle_fd;
    pthread_t cache_handle_thread;
    bool cache_handle_stopping;
    int cache_handle_conns[256];
    unsigned cache_handle_conn_count;
};

/* The caller holds the lock. */
struct fake_node *fake_find(struct fake_cluster *cluster, const char *path);
struct fake_node *fake_find_id(struct fake_cluster *cluster, int64_t id);
/* Complete a file that a worker has written to the UFS. Takes the lock. */
void fake_complete(struct fake_cluster *cluster, int64_t id, uint64_t length);
void fake_cache_path(const struct fake_cluster *cluster, int64_t id, char *out, size_t bytes);
void fake_ufs_path(const struct fake_cluster *cluster, const char *path, char *out, size_t bytes);
/* Copy the pages that cover a range from the UFS into the cache file. */
bool fake_fetch(struct fake_cluster *cluster, struct fake_node *node, uint64_t offset,
                uint64_t length);
/* Drop the file from the cache. Open descriptors stay valid. */
void fake_uncache(struct fake_cluster *cluster, struct fake_node *node);
/* Decrement a fault counter. Return true if it was positive, so that the fault applies. */
bool fake_consume_fault(_Atomic unsigned *count);

struct fake_node *fake_new_node(struct fake_cluster *cluster, const char *path, bool folder);

/* --- Helpers for the master's RPC handlers --- */

#define BEGIN(Type, type)                                                                          \
    struct fake_cluster *cluster = service;                                                        \
    struct alx_error unpack_error;                                                                 \
    Type *request;                                                                                 \
    if (fake_inject_fault(cluster, call)) {                                                        \
        return;                                                                                    \
    }                                                                                              \
    request = (Type *)rpc_call_unpack(call, &type, bytes, &unpack_error);                          \
    if (request == NULL) {                                                                         \
        rpc_call_fail(call, &unpack_error);                                                        \
        return;                                                                                    \
    }                                                                                              \
    (void)pthread_mutex_lock(&cluster->lock);
/* Return true if an injected fault consumed the call. */
bool fake_inject_fault(struct fake_cluster *cluster, struct rpc_call *call);
/* The caller holds the lock. Both functions release it. */
void fake_reply(struct fake_cluster *cluster, struct rpc_call *call, const ProtobufCMessage *reply);
void fake_fail(struct fake_cluster *cluster, struct rpc_call *call, enum alx_code code,
               const char *path);
/* Return true if operation @id was seen before. The caller holds the lock. */
bool fake_is_repeated(struct fake_cluster *cluster, const Alluxio__Grpc__File__FsOpPId *id);
Alluxio__Grpc__File__FileInfo *fake_make_info(struct fake_cluster *cluster,
                                              const struct fake_node *node, struct arena *arena);
uint64_t fake_count_children(struct fake_cluster *cluster, const char *path);
Alluxio__Grpc__WorkerNetAddress *fake_worker_address(struct fake_cluster *cluster, const char *host,
                                                     struct arena *arena);

/* fake_posix.c */
void fake_commit_file(void *service, struct rpc_call *call, struct rpc_bytes bytes);
void fake_make_file(void *service, struct rpc_call *call, struct rpc_bytes bytes);
void fake_make_directory(void *service, struct rpc_call *call, struct rpc_bytes bytes);
void fake_watch_changes(void *service, struct rpc_call *call, struct rpc_bytes bytes);
void fake_watch_on_cancel(void *service, struct rpc_call *call);

extern const struct rpc_method fake_master_methods[], fake_standby_methods[], fake_worker_methods[];
void fake_handle_start(struct fake_cluster *cluster);
void fake_handle_stop(struct fake_cluster *cluster);

#endif
