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

#define PAGE 512u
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

struct file {
    uint64_t id, block_bytes;
    uint32_t block_count;
    unsigned copies;
    bool persisted;
};

/* The sets of files with a replication_min or an effective replication_durable. */
static const enum namespace_set wanted_sets[] = {NAMESPACE_REPLICATION, NAMESPACE_TO_BE_PERSISTED};
#define WANTED_SETS (sizeof(wanted_sets) / sizeof(wanted_sets[0]))

static unsigned copies_wanted(const struct inode_view *inode,
                              const Alluxd__Journal__OptionalAttrs *opt_attrs)
{
    int32_t copies =
        opt_attrs != NULL && opt_attrs->replication_min > 0 ? opt_attrs->replication_min : 0;

    if (opt_attrs != NULL && inode->persistence == INODE_TO_BE_PERSISTED &&
        opt_attrs->replication_durable > 1 && opt_attrs->replication_durable > copies) {
        copies = opt_attrs->replication_durable;
    }
    return (unsigned)copies < BLOCK_REPLICAS_MAX ? (unsigned)copies : BLOCK_REPLICAS_MAX;
}

/* Look up a file. Return false if it is gone or needs no replicas. */
static bool look_up_file(struct round *round, uint64_t file_id, struct file *out)
{
    struct memory_read read = {0};
    struct inode_view inode;
    bool wanted;

    do {
        arena_reset(round->arena);
        memory_read_begin(&read, round->master->ns);
        wanted = namespace_get(round->master->ns, file_id, &inode) && !inode.directory;
        if (wanted) {
            *out = (struct file){.id = file_id,
                                 .block_bytes = inode.block_bytes,
                                 .block_count = inode.block_count,
                                 .copies = 1,
                                 .persisted = inode.persistence == INODE_PERSISTED};
        }
        if (wanted && round->which == REPLICAS_WANTED) {
            out->copies = copies_wanted(&inode, namespace_opt_attrs(&inode, round->arena));
            wanted = out->copies > 0 && inode.completed;
        }
    } while (memory_read_retry(&read));
    return wanted;
}

static enum alx_code request_replica(struct round *round, const struct file *file,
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
    request.unpersisted = !file->persisted;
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
static bool make_replica(struct round *round, const struct file *file, uint64_t block_id)
{
    struct block_master *blocks = round->master->blocks;
    struct block_copy copy = {0};
    struct block_want want = {.copies = file->copies,
                              .unpersisted = !file->persisted,
                              .leaving = round->which == REPLICAS_LEAVING};
    struct block_commit commit = {
        .block_id = block_id, .used_bytes_on_tier = -1, .kept = !file->persisted};
    struct alx_error err = {0};
    enum block_need need;

    arena_reset(round->arena);
    need = block_master_need(blocks, block_id, &want, &round->avoided, round->arena, &copy);
    if (need != BLOCK_NEEDS_COPY || (copy.from == NULL && !file->persisted)) {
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
    struct file file = {0};

    if (!look_up_file(round, file_id, &file)) {
        return;
    }
    for (uint32_t i = 0; i < file.block_count; i++) {
        while (!atomic_load(round->stop) &&
               make_replica(round, &file, id_block(id_container(file_id), i))) {
        }
    }
}

/* Read the next IDs after *after. Return false at the end. */
static bool next_page(struct master *master, enum namespace_set set, uint64_t *after,
                      uint64_t out[PAGE], size_t *out_count)
{
    namespace_rdlock(master->ns);
    *out_count = namespace_set_ids(master->ns, set, *after, out, PAGE);
    namespace_rdunlock(master->ns);
    *after = *out_count > 0 ? out[*out_count - 1] : *after;
    return *out_count > 0;
}

void replicas_make(struct master *master, enum replicas_of which, const _Atomic bool *stop)
{
    struct round round = {
        .master = master, .stop = stop, .which = which, .arena = arena_new(ARENA_BYTES)};
    size_t sets = which == REPLICAS_LEAVING ? CACHED_SETS : WANTED_SETS;

    for (size_t i = 0; round.arena != NULL && i < sets; i++) {
        enum namespace_set set = which == REPLICAS_LEAVING ? cached_sets[i] : wanted_sets[i];
        uint64_t ids[PAGE], after = 0;
        size_t count;

        while (!atomic_load(stop) && next_page(master, set, &after, ids, &count)) {
            for (size_t j = 0; j < count; j++) {
                make_replicas(&round, ids[j]);
            }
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

/* Return the attributes with the file's pinned media, in the round's arena, or NULL if it has
 * none. */
static const Alluxd__Journal__OptionalAttrs *find_media(struct round *round, uint64_t file_id,
                                                        struct file *out)
{
    const Alluxd__Journal__OptionalAttrs *opt_attrs;
    struct memory_read read = {0};
    struct inode_view inode;

    do {
        opt_attrs = NULL;
        arena_reset(round->arena);
        memory_read_begin(&read, round->master->ns);
        if (namespace_get(round->master->ns, file_id, &inode) && !inode.directory &&
            inode.completed) {
            *out = (struct file){
                .id = file_id, .block_bytes = inode.block_bytes, .block_count = inode.block_count};
            opt_attrs = namespace_opt_attrs(&inode, round->arena);
        }
    } while (memory_read_retry(&read));
    return opt_attrs != NULL && opt_attrs->n_pinned_media > 0 ? opt_attrs : NULL;
}

static enum alx_code request_move(struct round *round, const struct file *file,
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
static void move_replica(struct round *round, const struct file *file,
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
    struct file file = {0};
    const Alluxd__Journal__OptionalAttrs *opt_attrs = find_media(round, file_id, &file);
    Alluxio__Grpc__BlockLocation **locations = NULL;
    size_t count = 0;

    if (opt_attrs != NULL) {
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
    uint64_t ids[PAGE], after = 0;
    size_t count;

    while (round.arena != NULL && !atomic_load(stop) &&
           next_page(master, NAMESPACE_PINNED, &after, ids, &count)) {
        for (size_t i = 0; i < count && !atomic_load(stop); i++) {
            move_replicas(&round, ids[i]);
        }
    }
    map_deinit(&round.avoided);
    arena_free(round.arena);
}

/* --- Decommissioning --- */

static bool is_only_on(struct master *master, int64_t worker_id, uint64_t file_id)
{
    struct memory_read read = {0};
    struct inode_view file;
    uint32_t count;

    do {
        memory_read_begin(&read, master->ns);
        count = namespace_get(master->ns, file_id, &file) ? file.block_count : 0;
    } while (memory_read_retry(&read));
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
        uint64_t ids[PAGE], after = 0;
        size_t count;

        while (next_page(master, cached_sets[i], &after, ids, &count)) {
            for (size_t j = 0; j < count; j++) {
                files += is_only_on(master, worker_id, ids[j]);
            }
        }
    }
    return files;
}
