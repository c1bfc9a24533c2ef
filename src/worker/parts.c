/* Helpers that the worker's services share. */
#include "worker/parts.h"

#include <assert.h>
#include <inttypes.h>
#include <string.h>

#include "common/base/ids.h"

const char *const worker_handle_op_names[] = {[CACHE_HANDLE_OPEN] = "LeaseOpen",
                                              [CACHE_HANDLE_FETCH] = "LeaseFetch",
                                              [CACHE_HANDLE_CREATE] = "LeaseCreate",
                                              [CACHE_HANDLE_COMMIT] = "LeaseCommit",
                                              [CACHE_HANDLE_CLOSE] = "LeaseClose",
                                              [CACHE_HANDLE_RESERVE] = "LeaseReserve",
                                              [CACHE_HANDLE_READ_AGAIN] = "LeaseReadAgain",
                                              [CACHE_HANDLE_KEEP] = "LeaseKeep",
                                              [CACHE_HANDLE_DEPARTURES] = "LeaseDepartures",
                                              [CACHE_HANDLE_PREFETCH] = "LeaseAhead",
                                              [CACHE_HANDLE_OPEN_MANY] = "LeaseOpenMany"};
static_assert(sizeof(worker_handle_op_names) / sizeof(worker_handle_op_names[0]) ==
                  CACHE_HANDLE_OPS,
              "each request has a timer");

enum alx_code worker_write_facts(struct worker *worker, const struct rpc_call *call,
                                 uint64_t block_id, struct file_facts *out, struct alx_error *err)
{
    uint64_t file_id = id_file_of_block(block_id);
    struct file_info info;
    enum alx_code code =
        master_client_file_to_write(worker->master, file_id, rpc_call_user(call), &info, err);

    if (code != ALX_OK) {
        return code;
    }
    if (info.completed) {
        return alx_fail(err, ALX_FAILED_PRECONDITION,
                        "file %" PRIu64 " is complete: its blocks cannot be written", file_id);
    }
    *out = (struct file_facts){.file_id = file_id,
                               .length_bytes = STORE_LENGTH_UNKNOWN,
                               .block_size_bytes = info.block_size_bytes};
    return ALX_OK;
}

enum alx_code worker_commit_block(struct worker *worker, uint64_t block_id, uint64_t length_bytes,
                                  const struct tier_dir *dir, struct alx_error *err)
{
    struct commit_info commit = {
        .block_id = block_id,
        .length_bytes = length_bytes,
        .dir = dir,
        .tier_used_bytes = store_tier_usage(worker->store, dir->level).used_bytes,
    };
    struct alx_error ignored = {0};
    enum alx_code code = master_client_commit_block(worker->master, &commit, err);

    if (code != ALX_OK) {
        /* The writer gets an error, so remove the block. If that fails, the next registration
         * reports it and the master frees it. */
        (void)!store_remove_block(worker->store, block_id, NULL, &ignored);
    } else { /* only the leader knows the block; report it to the standbys too */
        store_report_block(worker->store, block_id);
    }
    return code;
}

enum alx_code worker_write_begin(struct worker *worker, struct alx_error *err)
{
    /* before the check: shutdown sets leaving, then reads this */
    atomic_fetch_add(&worker->writes, 1);
    if (atomic_load(&worker->leaving)) {
        worker_write_end(worker);
        return alx_fail(err, ALX_UNAVAILABLE, "the worker is being stopped");
    }
    if (atomic_load(&worker->decommissioned)) {
        worker_write_end(worker);
        return alx_fail(err, ALX_UNAVAILABLE, "the worker was decommissioned");
    }
    return ALX_OK;
}

void worker_write_end(struct worker *worker)
{
    atomic_fetch_sub(&worker->writes, 1);
}

bool worker_call_is_local(const struct rpc_call *call)
{
    const char *peer = rpc_call_peer(call);

    return peer == NULL || strchr(peer, ':') == NULL || strncmp(peer, "unix", 4) == 0;
}

static uint32_t clamp_u32(int64_t value, uint32_t lowest, uint32_t highest)
{
    return value < lowest ? lowest : value > highest ? highest : (uint32_t)value;
}

uint32_t worker_chunk_bytes_max(const struct worker *worker)
{
    return clamp_u32(
        conf_bytes(worker->conf, CONF_ALLUXIO_WORKER_NETWORK_READER_MAX_CHUNK_SIZE_BYTES), 4096,
        64u << 20);
}

uint32_t worker_read_buffer_bytes(const struct worker *worker)
{
    return clamp_u32(conf_bytes(worker->conf, CONF_ALLUXIO_WORKER_NETWORK_READER_BUFFER_SIZE),
                     1u << 20 /* the on_writable() threshold */, 256u << 20);
}

uint32_t worker_space_wait_ms(const struct worker *worker)
{
    return clamp_u32(conf_ms(worker->conf, CONF_ALLUXIO_WORKER_FREE_SPACE_TIMEOUT), 0, 600000);
}
