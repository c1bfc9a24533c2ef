/* The FileInfo messages of the fake master. */
#include <string.h>

#include "alluxio/file_system_master.pb-c.h"
#include "common/base/path.h"
#include "common/base/times.h"
#include "fake_internal.h"

uint64_t fake_count_children(struct fake_cluster *cluster, const char *path)
{
    uint64_t count = 0;

    for (unsigned i = 0; i < cluster->node_count; i++) {
        char parent[PATH_BUFFER_BYTES];

        if (cluster->nodes[i].path != NULL && strcmp(cluster->nodes[i].path, "/") != 0) {
            path_parent(cluster->nodes[i].path, parent);
            count += strcmp(parent, path) == 0;
        }
    }
    return count;
}

Alluxio__Grpc__WorkerNetAddress *fake_worker_address(struct fake_cluster *cluster, const char *host,
                                                     struct arena *arena)
{
    Alluxio__Grpc__WorkerNetAddress *address = arena_alloc(arena, sizeof(*address));

    *address = (Alluxio__Grpc__WorkerNetAddress)ALLUXIO__GRPC__WORKER_NET_ADDRESS__INIT;
    address->host = arena_strdup(arena, host);
    address->has_rpcport = address->has_dataport = true;
    address->rpcport = address->dataport = cluster->worker_port;
    return address;
}

static void add_blocks(struct fake_cluster *cluster, const struct fake_node *node,
                       struct arena *arena, Alluxio__Grpc__File__FileInfo *info)
{
    size_t count = (size_t)((node->length + node->block_bytes - 1) / node->block_bytes);
    Alluxio__Grpc__File__FileBlockInfo **list = arena_alloc(arena, (count + 1) * sizeof(void *));

    for (size_t i = 0; i < count; i++) {
        Alluxio__Grpc__File__FileBlockInfo *block = arena_alloc(arena, sizeof(*block));
        Alluxio__Grpc__BlockInfo *inner = arena_alloc(arena, sizeof(*inner));
        Alluxio__Grpc__BlockLocation *location = arena_alloc(arena, 2 * sizeof(*location));
        Alluxio__Grpc__BlockLocation **locations = arena_alloc(arena, 2 * sizeof(*locations));
        uint64_t rest = node->length - i * node->block_bytes;

        *block = (Alluxio__Grpc__File__FileBlockInfo)ALLUXIO__GRPC__FILE__FILE_BLOCK_INFO__INIT;
        *inner = (Alluxio__Grpc__BlockInfo)ALLUXIO__GRPC__BLOCK_INFO__INIT;
        *location = (Alluxio__Grpc__BlockLocation)ALLUXIO__GRPC__BLOCK_LOCATION__INIT;
        block->blockinfo = inner;
        block->has_offset = true;
        block->offset = (int64_t)(i * node->block_bytes);
        inner->has_blockid = inner->has_length = true;
        inner->blockid = (int64_t)id_block(id_container((uint64_t)node->id), (uint32_t)i);
        inner->length = (int64_t)(rest < node->block_bytes ? rest : node->block_bytes);
        location->has_workerid = true;
        location->workerid = FAKE_WORKER_ID;
        location->workeraddress = fake_worker_address(cluster, "127.0.0.1", arena);
        location->tieralias = arena_strdup(arena, "MEM");
        location->mediumtype = arena_strdup(arena, "MEM");
        locations[0] = location;
        location[1] = *location;
        location[1].workerid++;
        location[1].workeraddress = fake_worker_address(cluster, "127.0.0.2", arena);
        locations[1] = &location[1];
        inner->locations = locations;
        inner->n_locations = !node->cached                                                  ? 0
                             : cluster->options.second_worker && !cluster->options.one_copy ? 2
                                                                                            : 1;
        list[i] = block;
    }
    info->fileblockinfos = list;
    info->n_fileblockinfos = count;
}

Alluxio__Grpc__File__FileInfo *fake_make_info(struct fake_cluster *cluster,
                                              const struct fake_node *node, struct arena *arena)
{
    Alluxio__Grpc__File__FileInfo *info = arena_alloc(arena, sizeof(*info));
    char ufs[PATH_BUFFER_BYTES];

    fake_ufs_path(cluster, node->path, ufs, sizeof(ufs));
    *info = (Alluxio__Grpc__File__FileInfo)ALLUXIO__GRPC__FILE__FILE_INFO__INIT;
    info->has_fileid = true;
    info->fileid = node->id;
    info->name = arena_strdup(arena, path_name(node->path));
    info->path = arena_strdup(arena, node->path);
    info->ufspath = arena_strdup(arena, ufs);
    info->has_length = true;
    info->length =
        (int64_t)(node->folder ? fake_count_children(cluster, node->path) : node->length);
    info->has_blocksizebytes = true;
    info->blocksizebytes = node->folder ? 0 : (int64_t)node->block_bytes;
    info->has_completed = info->has_folder = info->has_persisted = true;
    info->completed = node->completed;
    info->folder = node->folder;
    info->persisted = node->persisted;
    info->persistencestate = arena_strdup(arena, node->persisted         ? "PERSISTED"
                                                 : node->to_be_persisted ? "TO_BE_PERSISTED"
                                                                         : "NOT_PERSISTED");
    info->has_lastmodificationtimems = info->has_creationtimems = info->has_lastaccesstimems = true;
    info->lastmodificationtimems = times_to_ms(node->mtime_ns);
    info->creationtimems = times_to_ms(node->mtime_ns);
    info->has_originid = node->origin_id != 0;
    info->originid = node->origin_id;
    info->has_grownid = node->grown_id != 0;
    info->grownid = node->grown_id;
    info->has_displacedid = node->displaced_id != 0;
    info->displacedid = node->displaced_id;
    info->lastaccesstimems = times_to_ms(node->atime_ns);
    info->has_lastmodificationtimerestns = info->has_lastaccesstimerestns = true;
    info->lastmodificationtimerestns = times_rest_ns(node->mtime_ns);
    info->lastaccesstimerestns = times_rest_ns(node->atime_ns);
    info->has_mode = true;
    info->mode = (int32_t)node->mode;
    info->owner = arena_strdup(arena, node->owner);
    info->group = arena_strdup(arena, node->group);
    info->has_mountid = true;
    info->mountid = 1;
    if (!node->folder) {
        add_blocks(cluster, node, arena, info);
    }
    return info;
}
