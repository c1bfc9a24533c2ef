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

static enum alx_code read_incomplete(struct unary_call *unary, int fd, struct alx_error *err)
{
    const Alluxd__Worker__ReadSoFarRequest *request = unary->request;
    Alluxd__Worker__ReadSoFarResponse *out = unary->reply;
    size_t bytes =
        request->length < REPLY_BYTES_MAX ? (size_t)request->length : (size_t)REPLY_BYTES_MAX;
    uint8_t *data = arena_alloc(rpc_call_arena(unary->call), bytes + 1);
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
enum alx_code serve_read_so_far(struct unary_call *unary, struct alx_error *err)
{
    const Alluxd__Worker__ReadSoFarRequest *request = unary->request;
    uint64_t file_id = (uint64_t)request->file_id;
    enum alx_code code;
    int fd = -1;

    if (request->file_id <= 0 || !id_is_file(file_id) || request->offset < 0 ||
        (uint64_t)request->offset > LIMIT_FILE_BYTES || request->length < 0) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "ReadSoFar: a number is out of its range");
    }
    code =
        master_client_check_reader(unary->worker->master, file_id, rpc_call_user(unary->call), err);
    if (code == ALX_OK) {
        code = staging_open_incomplete(unary->worker->store, file_id, &fd, err);
    }
    if (code == ALX_OK) {
        code = read_incomplete(unary, fd, err);
        (void)close(fd); /* read-only */
    }
    return code;
}
