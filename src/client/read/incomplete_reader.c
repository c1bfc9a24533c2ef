#include "client/read/incomplete_reader.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "alluxd/posix.pb-c.h"
#include "alluxd/worker.pb-c.h"
#include "client/status/file_info.h"
#include "common/base/io.h"

#define ARENA_BYTES (4u << 20) /* for a reply with 1 MiB of data */

struct incomplete_reader {
    struct alx_fs *fs;
    struct cache_handle handle;
};

enum alx_code incomplete_reader_open(struct alx_fs *fs, int64_t file_id,
                                     struct incomplete_reader **out_incomplete,
                                     struct alx_error *err)
{
    struct cache_handle_file file = {
        .file_id = (uint64_t)file_id, .block_size_bytes = 1, .flags = CACHE_HANDLE_INCOMPLETE};
    struct incomplete_reader *incomplete_reader;
    struct deadline deadline;
    enum alx_code code;

    if (fs->handles == NULL || !cache_handle_client_available(fs->handles)) {
        return alx_fail(err, ALX_NOT_FOUND, "this host has no worker");
    }
    incomplete_reader = calloc(1, sizeof(*incomplete_reader));
    if (incomplete_reader == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "opening a file: out of memory");
    }
    incomplete_reader->fs = fs;
    fs_start_deadline(fs, &deadline,
                      conf_ms(fs->conf, CONF_ALLUXIO_USER_BLOCK_READ_RETRY_MAX_DURATION));
    code = cache_handle_open(fs->handles, &deadline, &file, &incomplete_reader->handle, NULL, err);
    if (code != ALX_OK) {
        free(incomplete_reader);
        return code;
    }
    *out_incomplete = incomplete_reader;
    return ALX_OK;
}

void incomplete_reader_free(struct incomplete_reader *incomplete_reader)
{
    if (incomplete_reader != NULL) {
        cache_handle_close(&incomplete_reader->handle);
        free(incomplete_reader);
    }
}

enum alx_code incomplete_reader_read(const struct incomplete_reader *incomplete_reader, void *data,
                                     size_t length_bytes, uint64_t offset_bytes, size_t *out_bytes,
                                     struct alx_error *err)
{
    ssize_t got = io_read(incomplete_reader->handle.fd, data, length_bytes, offset_bytes);

    if (got < 0) {
        return alx_from_errno(err, errno, "a file that is being written");
    }
    *out_bytes = (size_t)got;
    io_metrics_add(incomplete_reader->fs->io_metrics, IO_READ_LOCAL, (uint64_t)got);
    return ALX_OK;
}

uint64_t incomplete_reader_length(const struct incomplete_reader *incomplete_reader)
{
    struct stat status;

    return fstat(incomplete_reader->handle.fd, &status) == 0 ? (uint64_t)status.st_size : 0;
}

/* --- Written on another host --- */

static struct worker *worker_at(struct alx_fs *fs, const Alluxd__Posix__GetWriterPResponse *reply)
{
    struct alx_location at = {0};

    if (reply->n_locations > 0) {
        at = location_from_wire(reply->locations[0]->workerid, reply->locations[0]->workeraddress);
    }
    return at.host == NULL ? NULL : workers_nearest(fs->workers, &at, 1, true, NULL);
}

static enum alx_code find_worker(struct alx_fs *fs, int64_t file_id, struct worker **out_worker,
                                 struct alx_error *err)
{
    Alluxd__Posix__GetWriterPRequest request = ALLUXD__POSIX__GET_WRITER_PREQUEST__INIT;
    struct arena *arena = NULL;
    const Alluxd__Posix__GetWriterPResponse *reply = NULL;
    enum alx_code code;

    request.has_file_id = true;
    request.file_id = file_id;
    code = fs_call(fs, POSIX_SERVICE "GetWriter", &request.base,
                   &alluxd__posix__get_writer_presponse__descriptor, &arena, &reply, err);
    if (code != ALX_OK) {
        return code;
    }
    *out_worker = worker_at(fs, reply);
    arena_free(arena);
    return *out_worker != NULL
               ? ALX_OK
               : alx_fail(err, ALX_NOT_FOUND, "no worker knows the writer of the file");
}

enum alx_code incomplete_reader_fetch(struct alx_fs *fs, int64_t file_id, void *data,
                                      size_t length_bytes, uint64_t offset_bytes, size_t *out_bytes,
                                      uint64_t *out_length, struct alx_error *err)
{
    Alluxd__Worker__ReadSoFarRequest request = ALLUXD__WORKER__READ_SO_FAR_REQUEST__INIT;
    struct worker *worker = NULL;
    struct deadline deadline;
    size_t done = 0, got;
    enum alx_code code = find_worker(fs, file_id, &worker, err);

    if (code != ALX_OK) {
        return code;
    }
    fs_start_deadline(fs, &deadline,
                      conf_ms(fs->conf, CONF_ALLUXIO_USER_BLOCK_READ_RETRY_MAX_DURATION));
    request.has_file_id = request.has_offset = request.has_length = true;
    request.file_id = file_id;
    do {
        struct arena *arena = arena_new(ARENA_BYTES);
        ProtobufCMessage *reply = NULL;

        if (arena == NULL) {
            return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "reading a file: out of memory");
        }
        request.offset = (int64_t)(offset_bytes + done);
        request.length = (int64_t)(length_bytes - done);
        code = workers_call(fs->workers, &deadline, worker,
                            "/alluxd.worker.WorkerControl/ReadSoFar", &request.base,
                            &alluxd__worker__read_so_far_response__descriptor, arena, &reply, err);
        const Alluxd__Worker__ReadSoFarResponse *part =
            (const Alluxd__Worker__ReadSoFarResponse *)reply;

        got = code == ALX_OK && part->data.len <= length_bytes - done ? part->data.len : 0;
        if (got > 0) {
            memcpy((char *)data + done, part->data.data, got);
            done += got;
        }
        if (code == ALX_OK) {
            *out_length = (uint64_t)part->length;
        }
        arena_free(arena);
    } while (code == ALX_OK && got > 0 && done < length_bytes);
    *out_bytes = done;
    return code;
}
