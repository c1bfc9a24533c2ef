/* Asynchronous HDFS reads. The name node redirects to a data node; HttpFS sends the data itself.
 *
 * WebHDFS reads a path, not an open file. The file is therefore looked up at open and after each
 * read, and the data is valid only if the file is unchanged.
 *
 * If a data node fails, the read is retried on another replica. The failed node must be excluded
 * explicitly, because the name node keeps choosing it for ten minutes after it dies. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/ufs/hdfs/hdfs_internal.h"

#define TRIES 3u

struct hdfs_reader {
    struct ufs_reader base;
    struct hdfs_ufs *ufs;
    struct ufs_status status; /* status at open */
    char path[];
};

/* One read. Its callbacks run sequentially, on the threads of the two HTTP clients. */
struct fetch {
    struct ufs_read *read;
    struct hdfs_reader *reader;
    size_t want_bytes;
    unsigned tries;
    struct hdfs_call call;    /* OPEN, then GETFILESTATUS */
    struct http_request data; /* to the data node */
    struct alx_error error;   /* result of the data transfer */
    char node[256];           /* the last data node tried, or "" */
    struct buf excluded;      /* data nodes that failed */
};

static struct hdfs_reader *reader_of(struct ufs_reader *reader)
{
    return container_of(reader, struct hdfs_reader, base);
}

static void end_requests(struct fetch *fetch)
{
    http_request_deinit(&fetch->data);
    hdfs_call_deinit(&fetch->call);
}

static void finish_fetch(struct fetch *fetch, const struct alx_error *err)
{
    struct ufs_read *read = fetch->read;

    read->error = *err;
    read->read_bytes = err->code == ALX_OK ? fetch->want_bytes : 0;
    end_requests(fetch);
    buf_deinit(&fetch->excluded);
    free(fetch);
    ufs_read_done(read);
}

/* --- Verifying the version --- */

static enum alx_code start_stat(struct fetch *fetch, struct alx_error *err);

static void on_stat_done(struct http_request *request)
{
    struct fetch *fetch = container_of(request, struct fetch, call.request);
    struct hdfs_reader *reader = fetch->reader;
    struct ufs_status now = {0};
    struct alx_error err = {0};
    enum alx_code code = hdfs_call_end(&fetch->call, "looking up", &err);

    if (code == ALX_OK) {
        code = hdfs_reply_status(hdfs_call_reply(&fetch->call), &now, &err);
    }
    if (code == ALX_UNAVAILABLE && ++fetch->tries < TRIES && start_stat(fetch, &err) == ALX_OK) {
        return;
    }
    if (code == ALX_NOT_FOUND ||
        (code == ALX_OK && strcmp(now.content_hash, reader->status.content_hash) != 0)) {
        code =
            alx_fail(&err, ALX_ABORTED, "reading %.300s: it was replaced meanwhile", reader->path);
    }
    finish_fetch(fetch, code == ALX_OK ? &fetch->error : &err);
}

static enum alx_code start_stat(struct fetch *fetch, struct alx_error *err)
{
    struct hdfs_reader *reader = fetch->reader;

    end_requests(fetch);
    hdfs_call_init(&fetch->call, reader->ufs, "GET", "op=GETFILESTATUS", reader->path);
    fetch->call.request.done = on_stat_done;
    return http_start(reader->ufs->names, &fetch->call.request, err);
}

/* --- The data --- */

static enum alx_code start_open(struct fetch *fetch, struct alx_error *err);

static void on_locate_done(struct http_request *request)
{
    struct fetch *fetch = container_of(request, struct fetch, call.request);
    struct alx_error err = {0};

    /* on failure, no node is excluded */
    if (hdfs_call_end(&fetch->call, "finding", &err) == ALX_OK) {
        hdfs_reply_exclude(hdfs_call_reply(&fetch->call), fetch->node, fetch->tries,
                           &fetch->excluded);
    }
    if (start_open(fetch, &err) != ALX_OK) {
        finish_fetch(fetch, &err);
    }
}

/* Request the block locations, to get the failed data node's id and see whether other replicas
 * exist. */
static enum alx_code start_locate(struct fetch *fetch, struct alx_error *err)
{
    struct hdfs_reader *reader = fetch->reader;
    char offset[24];

    end_requests(fetch);
    hdfs_call_init(&fetch->call, reader->ufs, "GET", "op=GET_BLOCK_LOCATIONS&length=1",
                   reader->path);
    (void)snprintf(offset, sizeof(offset), "%" PRIu64, fetch->read->offset_bytes);
    hdfs_call_add(&fetch->call, "offset", offset);
    fetch->call.request.done = on_locate_done;
    return http_start(reader->ufs->names, &fetch->call.request, err);
}

/* Finish one attempt. @request is valid if @code is OK. */
static void end_try(struct fetch *fetch, const struct http_request *request, enum alx_code code)
{
    struct alx_error err = {0};

    if (code == ALX_OK && request->received_bytes != fetch->want_bytes) {
        code = alx_fail(&fetch->error, ALX_UNAVAILABLE,
                        "reading %.300s: %" PRIu64 " bytes received, %zu requested",
                        fetch->reader->path, request->received_bytes, fetch->want_bytes);
    }
    if (code != ALX_UNAVAILABLE || ++fetch->tries == TRIES) {
        code = start_stat(fetch, &err);
    } else {
        code = fetch->node[0] != '\0' ? start_locate(fetch, &err) : start_open(fetch, &err);
    }
    if (code != ALX_OK) {
        finish_fetch(fetch, &err);
    }
}

static void on_data_done(struct http_request *request)
{
    struct fetch *fetch = container_of(request, struct fetch, data);
    struct hdfs_reader *reader = fetch->reader;

    end_try(fetch, request,
            hdfs_check(reader->ufs, request, "reading", reader->path, &fetch->error));
}

/* Handle the reply to OPEN: a redirect from the name node, or the data from HttpFS. */
static void on_open_done(struct http_request *request)
{
    struct fetch *fetch = container_of(request, struct fetch, call.request);
    enum alx_code code = hdfs_call_end(&fetch->call, "reading", &fetch->error);
    const char *node;

    if (code != ALX_OK || fetch->call.location == NULL) {
        end_try(fetch, request, code);
        return;
    }
    node = strstr(fetch->call.location, "://");
    node = node != NULL ? node + 3 : "";
    (void)snprintf(fetch->node, sizeof(fetch->node), "%.*s", (int)strcspn(node, "/"), node);
    fetch->data = (struct http_request){
        .method = "GET",
        .url = fetch->call.location,
        .data = fetch->read->data,
        .sink = fetch->read->sink,
        .data_bytes = fetch->want_bytes,
        .done = on_data_done,
    };
    if (http_start(fetch->reader->ufs->data, &fetch->data, &fetch->error) != ALX_OK) {
        finish_fetch(fetch, &fetch->error);
    }
}

static enum alx_code start_open(struct fetch *fetch, struct alx_error *err)
{
    struct hdfs_reader *reader = fetch->reader;
    struct hdfs_call *call = &fetch->call;
    char number[24];

    end_requests(fetch);
    alx_error_clear(&fetch->error);
    hdfs_call_init(call, reader->ufs, "GET", "op=OPEN", reader->path);
    (void)snprintf(number, sizeof(number), "%" PRIu64, fetch->read->offset_bytes);
    hdfs_call_add(call, "offset", number);
    (void)snprintf(number, sizeof(number), "%zu", fetch->want_bytes);
    hdfs_call_add(call, "length", number);
    if (fetch->excluded.length_bytes > 0 && buf_text(&fetch->excluded) != NULL) {
        hdfs_call_add(call, "excludedatanodes", buf_text(&fetch->excluded));
    }
    fetch->node[0] = '\0';
    call->request.data = fetch->read->data;
    call->request.sink = fetch->read->sink;
    call->request.data_bytes = fetch->want_bytes;
    call->request.done = on_open_done;
    return http_start(reader->ufs->names, &call->request, err);
}

enum alx_code hdfs_read_start(struct ufs_read *read, struct alx_error *err)
{
    struct hdfs_reader *reader = reader_of(read->reader);
    uint64_t length = reader->status.length_bytes;
    uint64_t left = read->offset_bytes < length ? length - read->offset_bytes : 0;
    struct fetch *fetch = calloc(1, sizeof(*fetch));
    enum alx_code code;

    if (fetch == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "reading %.300s: out of memory", reader->path);
    }
    fetch->read = read;
    fetch->reader = reader;
    fetch->want_bytes = left < read->length_bytes ? (size_t)left : read->length_bytes;
    /* HDFS rejects a read past the end of the file. */
    code = fetch->want_bytes > 0 ? start_open(fetch, err) : start_stat(fetch, err);
    if (code != ALX_OK) {
        end_requests(fetch);
        free(fetch);
    }
    return code;
}

/* --- Open and close --- */

enum alx_code hdfs_open_reader(struct ufs *base, const char *path, struct ufs_reader **out_reader,
                               struct alx_error *err)
{
    size_t path_bytes = strlen(path) + 1;
    struct hdfs_reader *reader;
    struct ufs_status status;
    enum alx_code code = hdfs_stat(base, path, &status, err);

    if (code != ALX_OK) {
        return code;
    }
    if (status.type != UFS_FILE) {
        return alx_fail_posix(err, ALX_FAILED_PRECONDITION, EISDIR,
                              "opening %.300s: it is a directory", path);
    }
    reader = calloc(1, sizeof(*reader) + path_bytes);
    if (reader == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "opening %.300s: out of memory", path);
    }
    reader->ufs = hdfs_of(base);
    reader->status = status;
    memcpy(reader->path, path, path_bytes);
    *out_reader = &reader->base;
    return ALX_OK;
}

enum alx_code hdfs_reader_stat(struct ufs_reader *base, struct ufs_status *out,
                               struct alx_error *err)
{
    (void)err;
    *out = reader_of(base)->status;
    return ALX_OK;
}

void hdfs_reader_close(struct ufs_reader *base)
{
    free(reader_of(base));
}
