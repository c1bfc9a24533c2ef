#include "worker/tasks/content.h"

#include <inttypes.h>
#include <semaphore.h>
#include <stdlib.h>

#include "alluxio/block_master.pb-c.h"
#include "common/base/ids.h"
#include "common/base/io.h"
#include "common/base/io_memory.h"
#include "worker/tasks/cache_task.h"

#define COPY_BYTES (1u << 20)

struct reading {
    struct worker *worker;
    const struct content *content;
    uint64_t taken_bytes;
    uint8_t *buffer;
    size_t buffer_bytes;
};

static enum alx_code take(void *context, const void *data, size_t bytes, struct alx_error *err)
{
    struct reading *reading = context;

    reading->taken_bytes += bytes;
    return reading->content->take(reading->content->context, data, bytes, err);
}

/* Read a block from the cache and verify every page, so that corrupt data is never propagated.
 * Pages from before a restart are verified up front, others while reading. */
static enum alx_code read_cached(struct reading *reading, uint32_t sequence, struct alx_error *err)
{
    struct cache_file *file = reading->content->file;
    struct cache_facts cached = cache_file_facts(file);
    uint64_t at = sequence * cached.block_size_bytes;
    uint64_t end = at + piece_length(cached.length_bytes, cached.block_size_bytes, sequence);
    enum alx_code code =
        fetch_block(reading->worker->fetcher, file, reading->content->source, sequence, err);
    int fd = -1;

    if (code == ALX_OK) {
        code = cache_file_fd(file, &fd, err);
    }
    while (code == ALX_OK && at < end) {
        uint64_t data = io_skip_hole(fd, at, end);
        /* within the first page with data */
        size_t hole = data < end ? data % cached.page_bytes : 0;
        size_t want = reading->buffer_bytes;

        data -= hole;
        want = end - data < want ? (size_t)(end - data) : want;
        if (data + hole > at) {
            code = take(reading, NULL, (size_t)(data + hole - at), err);
        }
        if (code == ALX_OK && want > 0) {
            code = io_read_all(fd, reading->buffer, want, data, "a cache file", err);
            if (code != ALX_OK && err->posix != 0) {
                store_read_failed(file, err->posix);
            }
        }
        if (code == ALX_OK && !store_is_intact(file, data, reading->buffer, want)) {
            code = alx_fail(err, ALX_UNAVAILABLE, "file %" PRIu64 " was damaged in the cache",
                            cached.file_id); /* the retry verifies the page */
        }
        if (code == ALX_OK && want > 0) {
            code = take(reading, reading->buffer + hole, want - hole, err);
        }
        at = data + want;
    }
    return code;
}

struct awaited_read {
    struct direct_read read;
    sem_t done;
};

static void read_done(struct direct_read *read)
{
    (void)sem_post(&container_of(read, struct awaited_read, read)->done); /* cannot overflow */
}

/* Read from the UFS up to byte @end, bypassing the cache. */
static enum alx_code read_uncached(struct reading *reading, uint64_t end, struct alx_error *err)
{
    struct awaited_read awaited;
    struct direct_read *read = &awaited.read;
    enum alx_code code = ALX_OK;

    (void)sem_init(&awaited.done, 0, 0); /* cannot fail with these arguments */
    while (code == ALX_OK && reading->taken_bytes < end) {
        uint64_t left = end - reading->taken_bytes;

        *read = (struct direct_read){
            .source = reading->content->source,
            .same_as = reading->content->file,
            .offset_bytes = reading->taken_bytes,
            .data = reading->buffer,
            .length_bytes = left < reading->buffer_bytes ? (size_t)left : reading->buffer_bytes,
            .done = read_done,
        };
        direct_read_start(read);
        while (sem_wait(&awaited.done) != 0) { /* interrupted by a signal */
        }
        if (read->error.code != ALX_OK) {
            *err = read->error;
            code = err->code;
        } else if (read->read_bytes < read->length_bytes) {
            code = alx_fail(err, ALX_ABORTED, "file %" PRIu64 " has become shorter in its UFS",
                            reading->content->facts.file_id);
        } else {
            code = take(reading, io_is_zeros(read->data, read->read_bytes) ? NULL : read->data,
                        read->read_bytes, err);
        }
    }
    (void)sem_destroy(&awaited.done); /* there are no waiters */
    return code;
}

enum alx_code content_check(struct cache_file *file, uint64_t offset_bytes, uint64_t end_bytes,
                            uint64_t *out_end_bytes, struct alx_error *err)
{
    struct cache_facts cached = cache_file_facts(file);
    uint32_t page = (uint32_t)(offset_bytes / cached.page_bytes);
    uint64_t at = (uint64_t)page * cached.page_bytes;
    uint8_t *buffer = io_memory_new(cached.page_bytes);
    enum alx_code code;
    int fd = -1;

    end_bytes = end_bytes - offset_bytes < CONTENT_CHECK_BYTES ? end_bytes
                                                               : offset_bytes + CONTENT_CHECK_BYTES;
    code = buffer == NULL ? alx_fail(err, ALX_RESOURCE_EXHAUSTED, "checking a file: out of memory")
                          : cache_file_fd(file, &fd, err);
    while (code == ALX_OK && at < end_bytes && store_page_state(file, page) == PAGE_READY) {
        size_t bytes = (size_t)piece_length(cached.length_bytes, cached.page_bytes, page);

        code = io_read_all(fd, buffer, bytes, at, "a cache file", err);
        if (code != ALX_OK || !store_is_intact(file, at, buffer, bytes)) {
            break;
        }
        at += bytes;
        page++;
    }
    free(buffer);
    if (code == ALX_OK) {
        *out_end_bytes = at;
    }
    return code;
}

enum alx_code content_read_elsewhere(struct worker *worker, struct remote_block *block,
                                     const uint64_t *taken_bytes, struct alx_error *err)
{
    struct master_client *master = worker->master;
    Alluxio__Grpc__Block__GetBlockInfoPRequest request =
        ALLUXIO__GRPC__BLOCK__GET_BLOCK_INFO_PREQUEST__INIT;
    uint64_t before = *taken_bytes;
    struct arena *arena;
    const Alluxio__Grpc__Block__GetBlockInfoPResponse *reply;
    const Alluxio__Grpc__BlockInfo *info = NULL;
    enum alx_code code;

    request.has_blockid = true;
    request.blockid = (int64_t)block->block_id;
    code = master_client_call(
        master, "/alluxio.grpc.block.BlockMasterClientService/GetBlockInfo", &request.base,
        &alluxio__grpc__block__get_block_info_presponse__descriptor, &arena, &reply, err);
    if (code == ALX_OK) {
        info = reply->blockinfo;
        code =
            alx_fail(err, ALX_NOT_FOUND, "block %" PRIu64 " is on no live worker", block->block_id);
    }
    for (size_t i = 0;
         info != NULL && i < info->n_locations && code != ALX_OK && *taken_bytes == before; i++) {
        const Alluxio__Grpc__BlockLocation *at = info->locations[i];

        if (at->workerid != master_client_worker_id(master) && at->workeraddress != NULL) {
            block->host = at->workeraddress->host;
            block->port = (uint16_t)at->workeraddress->rpcport;
            code = remote_block_read(worker, block, err);
        }
    }
    arena_free(arena);
    return code;
}

enum alx_code content_read(struct worker *worker, const struct content *content,
                           struct alx_error *err)
{
    const struct file_facts *facts = &content->facts;
    size_t page_bytes = content->file == NULL ? 1 : cache_file_facts(content->file).page_bytes;
    struct reading reading = {
        .worker = worker,
        .content = content,
        /* Use whole pages, since only those can be verified. */
        .buffer_bytes = page_bytes > COPY_BYTES ? page_bytes : COPY_BYTES / page_bytes * page_bytes,
    };
    enum alx_code code = ALX_OK;

    reading.buffer = io_memory_new(reading.buffer_bytes);
    if (reading.buffer == NULL) {
        code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "reading a file: out of memory");
    }
    for (uint32_t i = 0; code == ALX_OK && reading.taken_bytes < facts->length_bytes; i++) {
        struct remote_block block = {
            .block_id = id_block(id_container(facts->file_id), i),
            .length_bytes = piece_length(facts->length_bytes, facts->block_size_bytes, i),
            .take = take,
            .context = &reading,
        };

        code = content->file == NULL ? ALX_NOT_FOUND : read_cached(&reading, i, err);
        if (code == ALX_NOT_FOUND && content->source == NULL &&
            reading.taken_bytes == i * facts->block_size_bytes) {
            alx_error_clear(err);
            code = content_read_elsewhere(worker, &block, &reading.taken_bytes, err);
        } else if (code == ALX_RESOURCE_EXHAUSTED && content->source != NULL &&
                   reading.taken_bytes == i * facts->block_size_bytes) {
            alx_error_clear(err);
            code = read_uncached(&reading, reading.taken_bytes + block.length_bytes, err);
        }
    }
    free(reading.buffer);
    return code;
}

enum alx_code content_read_file(struct worker *worker, struct content content, const char *ufs_path,
                                int64_t mount_id, uint64_t content_hash, struct alx_error *err)
{
    enum alx_code code = ALX_OK;

    if (ufs_path != NULL) {
        content.source = fetch_source_new(worker->fetcher, mount_id, ufs_path, content_hash);
        code = content.source == NULL
                   ? alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory")
                   : store_obtain(worker->store, &content.facts, &content.file, err);
    } else {
        content.file = store_get(worker->store, content.facts.file_id);
    }
    if (code == ALX_OK) {
        code = content_read(worker, &content, err);
    }
    store_put(content.file);
    fetch_source_unref(content.source);
    return code;
}
