/* Each file in the namespace's sets is checked block by block. block_master_need() picks a worker
 * for a missing replica, which fetches it from another worker or from the UFS. The replica is
 * recorded at once, so that the next round does not request another. An unavailable or full worker
 * is skipped for the rest of the round, and so is a block that cannot be fetched.
 *
 * A file that is pinned to certain media but stored on another is moved by each worker that has
 * it. */
#include "master/upkeep/replicas.h"

#include <inttypes.h>
#include <string.h>

#include "alluxd/worker.pb-c.h"
#include "alluxio/block_worker.pb-c.h"
#include "common/base/ids.h"
#include "common/base/log.h"
#include "common/rpc/client/client.h"
#include "master/blocks/block_locations.h"
#include "master/namespace/memory_read.h"
#include "master/parts.h"
#include "master/persist/worker_channels.h"

#define ARENA_BYTES (1u << 20)
#define COPY_MS_MIN 60000u
#define COPY_BYTES_PER_MS 10000u /* a slow disk or network */

/* The sets of unpersisted files. */
static const enum namespace_set cached_sets[] = {NAMESPACE_CACHED, NAMESPACE_TO_BE_PERSISTED,
                                                 NAMESPACE_INCOMPLETE};
#define CACHED_SETS (sizeof(cached_sets) / sizeof(cached_sets[0]))

struct round {
    struct master *master;
    const _Atomic bool *stop;
    enum replicas_of which;
    struct arena *arena; /* reset for each block */
    struct map avoided;  /* ids of workers that failed */
    uint64_t made, failed, unplaced;
};

/* The sets of files with a replication_min or an effective replication_durable. */
static const enum namespace_set wanted_sets[] = {NAMESPACE_REPLICATION, NAMESPACE_TO_BE_PERSISTED};
#define WANTED_SETS (sizeof(wanted_sets) / sizeof(wanted_sets[0]))

static unsigned copies_wanted(const struct inode_view *inode,
                              const Alluxd__Journal__OptionalAttrs *opt_attrs)
{
    int32_t copies = opt_attrs->replication_min > 0 ? opt_attrs->replication_min : 0;

    if (inode->persistence == INODE_TO_BE_PERSISTED && opt_attrs->replication_durable > 1 &&
        opt_attrs->replication_durable > copies) {
        copies = opt_attrs->replication_durable;
    }
    return (unsigned)copies < BLOCK_REPLICAS_MAX ? (unsigned)copies : BLOCK_REPLICAS_MAX;
}

static enum alx_code request_replica(struct round *round, const struct inode_view *file,
                                     uint64_t block_id, const struct block_copy *copy,
                                     struct alx_error *err)
{
    struct worker_channels *workers = round->master->workers;
    Alluxd__Worker__TakeReplicaRequest request = ALLUXD__WORKER__TAKE_REPLICA_REQUEST__INIT;
    struct worker_channel *channel = NULL;
    ProtobufCMessage *reply = NULL;
    enum alx_code code = worker_channels_take(workers, copy->to, &channel, err);

    if (code != ALX_OK) {
        return code;
    }
    request.has_block_id = request.has_unpersisted = 1;
    request.block_id = (int64_t)block_id;
    request.unpersisted = file->persistence != INODE_PERSISTED;
    if (copy->from != NULL) {
        request.source_host = copy->from->host;
        request.has_source_port = 1;
        request.source_port = copy->from->rpcport;
    }
    code = rpc_channel_unary(
        channel->rpc, "/alluxd.worker.WorkerControl/TakeReplica", &request.base,
        COPY_MS_MIN + (uint32_t)(file->block_bytes / COPY_BYTES_PER_MS),
        &alluxd__worker__take_replica_response__descriptor, round->arena, &reply, err);
    worker_channels_release(workers, channel);
    return code;
}

/* Create one replica if needed. Return true if the caller should try for another. */
static bool make_replica(struct round *round, const struct inode_view *file, unsigned copies,
                         uint64_t block_id)
{
    struct block_master *blocks = round->master->blocks;
    struct block_copy copy = {0};
    struct block_want want = {.copies = copies,
                              .unpersisted = file->persistence != INODE_PERSISTED,
                              .leaving = round->which == REPLICAS_LEAVING};
    struct block_commit commit = {.block_id = block_id,
                                  .used_bytes_on_tier = -1,
                                  .kept = file->persistence != INODE_PERSISTED};
    struct alx_error err = {0};
    enum block_need need;

    arena_reset(round->arena);
    need = block_master_need(blocks, block_id, &want, &round->avoided, round->arena, &copy);
    if (need != BLOCK_NEEDS_COPY || (copy.from == NULL && file->persistence != INODE_PERSISTED)) {
        round->unplaced += need == BLOCK_NEEDS_WORKER;
        return false;
    }
    if (request_replica(round, file, block_id, &copy, &err) != ALX_OK) {
        LOG_WARN("event=replica_not_made block=%" PRIu64 " worker=%" PRId64
                 " code=%s error=\"%s\" action=retry_later",
                 block_id, copy.to_id, alx_code_name((int)err.code), log_text(err.message));
        round->failed++;
        /* ABORTED: the block could not be fetched, which is not this worker's fault. */
        return err.code != ALX_ABORTED && map_put(&round->avoided, (uint64_t)copy.to_id, round);
    }
    round->made++;
    commit.worker_id = copy.to_id;
    /* fails if the worker was just lost */
    return block_master_commit(blocks, &commit, &err) == ALX_OK;
}

static void make_replicas(struct round *round, uint64_t file_id)
{
    struct inode_view file;
    unsigned copies = 0;

    if (round->which == REPLICAS_LEAVING) {
        copies = memory_read_inode(round->master->ns, file_id, &file) ? 1 : 0;
    } else {
        const Alluxd__Journal__OptionalAttrs *opt_attrs =
            memory_read_attrs(round->master->ns, file_id, round->arena, &file);

        copies = opt_attrs != NULL && file.completed ? copies_wanted(&file, opt_attrs) : 0;
    }
    for (uint32_t i = 0; copies > 0 && i < file.block_count; i++) {
        while (!atomic_load(round->stop) &&
               make_replica(round, &file, copies, id_block(id_container(file_id), i))) {
        }
    }
}

void replicas_make(struct master *master, enum replicas_of which, const _Atomic bool *stop)
{
    struct round round = {
        .master = master, .stop = stop, .which = which, .arena = arena_new(ARENA_BYTES)};
    size_t sets = which == REPLICAS_LEAVING ? CACHED_SETS : WANTED_SETS;

    for (size_t i = 0; round.arena != NULL && i < sets; i++) {
        struct set_walk walk = {.set = which == REPLICAS_LEAVING ? cached_sets[i] : wanted_sets[i]};

        while (!atomic_load(stop) && set_walk_next(&walk, master->ns)) {
            make_replicas(&round, walk.id);
        }
    }
    if (round.made > 0 || round.failed > 0) {
        LOG_INFO("event=replicas_made blocks=%" PRIu64 " failed=%" PRIu64
                 " without_worker=%" PRIu64,
                 round.made, round.failed, round.unplaced);
    }
    map_deinit(&round.avoided);
    arena_free(round.arena);
}

/* --- Media --- */

static enum alx_code request_move(struct round *round, const struct inode_view *file,
                                  const Alluxio__Grpc__BlockLocation *at, char *medium,
                                  struct alx_error *err)
{
    struct worker_channels *workers = round->master->workers;
    Alluxio__Grpc__Block__MoveBlockRequest request = ALLUXIO__GRPC__BLOCK__MOVE_BLOCK_REQUEST__INIT;
    uint64_t ms = COPY_MS_MIN + file->block_bytes / COPY_BYTES_PER_MS * file->block_count;
    struct worker_channel *channel = NULL;
    ProtobufCMessage *reply = NULL;
    enum alx_code code = worker_channels_take(workers, at->workeraddress, &channel, err);

    if (code != ALX_OK) {
        return code;
    }
    request.has_block_id = 1;
    request.block_id = (int64_t)id_block(id_container(file->id), 0);
    request.medium_type = medium;
    code = rpc_channel_unary(channel->rpc, "/alluxio.grpc.block.BlockWorker/MoveBlock",
                             &request.base, ms < UINT32_MAX ? (uint32_t)ms : UINT32_MAX,
                             &alluxio__grpc__block__move_block_response__descriptor, round->arena,
                             &reply, err);
    worker_channels_release(workers, channel);
    return code;
}

/* Move a replica to the first pinned medium that accepts it. */
static void move_replica(struct round *round, const struct inode_view *file,
                         const Alluxio__Grpc__BlockLocation *at,
                         const Alluxd__Journal__OptionalAttrs *opt_attrs)
{
    static _Atomic long long last_ms;
    struct alx_error err = {0};

    for (size_t i = 0; i < opt_attrs->n_pinned_media; i++) {
        if (strcmp(opt_attrs->pinned_media[i], at->mediumtype) == 0) {
            return;
        }
    }
    for (size_t i = 0; i < opt_attrs->n_pinned_media; i++) {
        if (request_move(round, file, at, opt_attrs->pinned_media[i], &err) == ALX_OK) {
            return;
        }
    }
    if (err.code == ALX_DEADLINE_EXCEEDED) { /* if out of memory, it is just tried again */
        (void)!map_put(&round->avoided, (uint64_t)at->workerid, round);
    }
    if (log_every(&last_ms, 10000)) {
        LOG_WARN("event=pinned_file_not_moved file=%" PRIu64 " worker=%" PRId64
                 " error=\"%s\" action=retry_later",
                 file->id, at->workerid, log_text(err.message));
    }
}

/* A worker keeps all its blocks of a file in one directory, so checking the first block is
 * enough. */
static void move_replicas(struct round *round, uint64_t file_id)
{
    struct inode_view file;
    const Alluxd__Journal__OptionalAttrs *opt_attrs =
        memory_read_attrs(round->master->ns, file_id, round->arena, &file);
    Alluxio__Grpc__BlockLocation **locations = NULL;
    size_t count = 0;

    if (opt_attrs != NULL && opt_attrs->n_pinned_media > 0 && !file.directory && file.completed) {
        locations = block_master_locations(
            round->master->blocks, id_block(id_container(file_id), 0), round->arena, &count);
    }
    for (size_t i = 0; locations != NULL && i < count; i++) {
        if (map_get(&round->avoided, (uint64_t)locations[i]->workerid) == NULL) {
            move_replica(round, &file, locations[i], opt_attrs);
        }
    }
}

void replicas_move_pinned(struct master *master, const _Atomic bool *stop)
{
    struct round round = {.master = master, .stop = stop, .arena = arena_new(ARENA_BYTES)};
    struct set_walk walk = {.set = NAMESPACE_PINNED};

    while (round.arena != NULL && !atomic_load(stop) && set_walk_next(&walk, master->ns)) {
        move_replicas(&round, walk.id);
    }
    map_deinit(&round.avoided);
    arena_free(round.arena);
}

/* --- Decommissioning --- */

static bool is_only_on(struct master *master, int64_t worker_id, uint64_t file_id)
{
    struct inode_view file;
    uint32_t count = memory_read_inode(master->ns, file_id, &file) ? file.block_count : 0;

    for (uint32_t i = 0; i < count; i++) {
        if (block_master_strands(master->blocks, worker_id, id_block(id_container(file_id), i))) {
            return true;
        }
    }
    return false;
}

uint64_t replicas_only_on(struct master *master, int64_t worker_id)
{
    uint64_t files = 0;

    for (size_t i = 0; i < CACHED_SETS; i++) {
        struct set_walk walk = {.set = cached_sets[i]};

        while (set_walk_next(&walk, master->ns)) {
            files += is_only_on(master, worker_id, walk.id);
        }
    }
    return files;
}
