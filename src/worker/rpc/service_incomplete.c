/* ReadSoFar: lets remote clients read a file that a local client is still writing. */
#include <errno.h>
#include <inttypes.h>
#include <sys/stat.h>
#include <unistd.h>

#include "alluxd/worker.pb-c.h"
#include "common/base/ids.h"
#include "common/base/io.h"
#include "common/base/limits.h"
#include "worker/parts.h"
#include "worker/rpc/services.h"

#define REPLY_BYTES_MAX (1u << 20)

struct incomplete_reader_call {
    struct worker *worker;
    struct rpc_call *call;
    const Alluxd__Worker__ReadSoFarRequest *request; /* in the call's arena */
    struct pool_job job;
};

static enum alx_code read_incomplete(const struct incomplete_reader_call *incomplete_reader, int fd,
                                     Alluxd__Worker__ReadSoFarResponse *out, struct alx_error *err)
{
    const Alluxd__Worker__ReadSoFarRequest *request = incomplete_reader->request;
    size_t bytes =
        request->length < REPLY_BYTES_MAX ? (size_t)request->length : (size_t)REPLY_BYTES_MAX;
    uint8_t *data = arena_alloc(rpc_call_arena(incomplete_reader->call), bytes + 1);
    struct stat status;
    ssize_t got;

    if (data == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "ReadSoFar: out of memory");
    }
    got = io_read(fd, data, bytes, (uint64_t)request->offset);
    if (got < 0 || fstat(fd, &status) != 0) {
        return alx_from_errno(err, errno, "reading staging file %" PRId64, request->file_id);
    }
    out->has_data = out->has_length = true;
    out->data = (ProtobufCBinaryData){.data = data, .len = (size_t)got};
    out->length = status.st_size;
    return ALX_OK;
}

/* Runs in the lookup pool, since the permission check may call the master. */
static void read_job(struct pool_job *job)
{
    struct incomplete_reader_call *incomplete_reader =
        container_of(job, struct incomplete_reader_call, job);
    Alluxd__Worker__ReadSoFarResponse reply = ALLUXD__WORKER__READ_SO_FAR_RESPONSE__INIT;
    struct worker *worker = incomplete_reader->worker;
    uint64_t file_id = (uint64_t)incomplete_reader->request->file_id;
    struct alx_error err = {0};
    int fd = -1;
    enum alx_code code = master_client_check_reader(worker->master, file_id,
                                                    rpc_call_user(incomplete_reader->call), &err);

    if (code == ALX_OK) {
        code = staging_open_incomplete(worker->store, file_id, &fd, &err);
    }
    if (code == ALX_OK) {
        code = read_incomplete(incomplete_reader, fd, &reply, &err);
        (void)close(fd); /* read-only */
    }
    if (code == ALX_OK) {
        rpc_call_reply(incomplete_reader->call, &reply.base);
    } else {
        rpc_call_fail(incomplete_reader->call, &err);
    }
}

void read_incomplete_unary(void *service, struct rpc_call *call, struct rpc_bytes message)
{
    struct worker *worker = service;
    struct incomplete_reader_call *incomplete_reader =
        arena_zalloc(rpc_call_arena(call), sizeof(*incomplete_reader));
    const Alluxd__Worker__ReadSoFarRequest *request;
    struct alx_error err = {0};

    if (incomplete_reader == NULL) {
        rpc_call_fail_memory(call);
        return;
    }
    request = (const Alluxd__Worker__ReadSoFarRequest *)rpc_call_unpack(
        call, &alluxd__worker__read_so_far_request__descriptor, message, &err);
    if (request != NULL &&
        (request->file_id <= 0 || !id_is_file((uint64_t)request->file_id) || request->offset < 0 ||
         (uint64_t)request->offset > LIMIT_FILE_BYTES || request->length < 0)) {
        (void)alx_fail(&err, ALX_INVALID_ARGUMENT, "ReadSoFar: a number is out of its range");
        request = NULL;
    }
    if (request == NULL) {
        rpc_call_fail(call, &err);
        return;
    }
    *incomplete_reader = (struct incomplete_reader_call){
        .worker = worker, .call = call, .request = request, .job.run = read_job};
    if (pool_submit(worker->lookup_pool, &incomplete_reader->job, &err) != ALX_OK) {
        rpc_call_fail(call, &err);
    }
}
