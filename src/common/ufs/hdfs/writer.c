/* HDFS writes. The name node redirects to a data node; HttpFS receives the data itself. Data goes
 * to a hidden name, because HDFS treats a broken connection as the end of the file. The file is
 * renamed once all data has arrived. */
#include <arpa/inet.h>
#include <inttypes.h>
#include <netdb.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/path.h"
#include "common/ufs/hdfs/hdfs_internal.h"

#define TRIES 4u /* attempts to find a reachable data node */

struct hdfs_writer {
    struct ufs_writer base;
    struct hdfs_ufs *ufs;
    struct ufs_attributes attributes; /* owns the owner and group strings */
    struct http_request upload;
    char *url;
    struct buf excluded; /* unreachable data nodes, by IP address */
    uint64_t length_bytes;

    pthread_mutex_t lock; /* protects the fields below, shared with the upload thread */
    pthread_cond_t moved;
    const uint8_t *data; /* buffer of the pending hdfs_write(); NULL: zeros */
    size_t left_bytes;   /* unsent bytes of @data */
    bool at_eof;         /* no more data follows */
    bool finished;       /* @upload has completed */

    char hidden[HDFS_HIDDEN_BYTES]; /* equal to @path if no rename is needed */
    char path[];
};

static struct hdfs_writer *writer_of(struct ufs_writer *writer)
{
    return container_of(writer, struct hdfs_writer, base);
}

/* Supply body data. Called on the upload thread. */
static size_t send_data(struct http_request *request, void *data, size_t capacity_bytes)
{
    struct hdfs_writer *writer = container_of(request, struct hdfs_writer, upload);
    size_t bytes;

    (void)pthread_mutex_lock(&writer->lock);
    bytes = writer->left_bytes < capacity_bytes ? writer->left_bytes : capacity_bytes;
    if (bytes == 0) {
        bytes = writer->at_eof ? 0 : HTTP_WAIT;
    } else if (writer->data == NULL) {
        memset(data, 0, bytes);
        writer->left_bytes -= bytes;
    } else {
        memcpy(data, writer->data, bytes);
        writer->data += bytes;
        writer->left_bytes -= bytes;
    }
    if (writer->left_bytes == 0) {
        (void)pthread_cond_signal(&writer->moved);
    }
    (void)pthread_mutex_unlock(&writer->lock);
    return bytes;
}

static void upload_done(struct http_request *request)
{
    struct hdfs_writer *writer = container_of(request, struct hdfs_writer, upload);

    (void)pthread_mutex_lock(&writer->lock);
    writer->finished = true;
    (void)pthread_cond_signal(&writer->moved);
    (void)pthread_mutex_unlock(&writer->lock);
}

static void writer_free(struct hdfs_writer *writer)
{
    http_request_deinit(&writer->upload);
    (void)pthread_cond_destroy(&writer->moved);
    (void)pthread_mutex_destroy(&writer->lock);
    ufs_attributes_deinit(&writer->attributes);
    free(writer->url);
    buf_deinit(&writer->excluded);
    free(writer);
}

/* Returns NULL if out of memory. */
static struct hdfs_writer *writer_new(struct hdfs_ufs *ufs, const char *path,
                                      const struct ufs_attributes *attributes)
{
    size_t path_bytes = strlen(path) + 1;
    struct hdfs_writer *writer = calloc(1, sizeof(*writer) + path_bytes);

    if (writer == NULL) {
        return NULL;
    }
    (void)pthread_mutex_init(&writer->lock, NULL); /* cannot fail with default attributes */
    (void)pthread_cond_init(&writer->moved, NULL);
    writer->ufs = ufs;
    memcpy(writer->path, path, path_bytes);
    if (ufs_is_temporary(path_name(path))) {
        memcpy(writer->hidden, path, path_bytes);
    } else {
        hdfs_hidden_path(path, writer->hidden);
    }
    if (!ufs_attributes_init(&writer->attributes, attributes)) {
        writer_free(writer);
        return NULL;
    }
    return writer;
}

static bool is_in_place(const struct hdfs_writer *writer)
{
    return strcmp(writer->hidden, writer->path) == 0;
}

/* Check the target early, before any data is written. The commit makes the final check. */
static enum alx_code check_target(const struct hdfs_writer *writer, struct alx_error *err)
{
    char parent[LIMIT_PATH_BYTES + 1];
    struct ufs_status status;
    enum alx_code code = ALX_NOT_FOUND;

    if (!is_in_place(writer)) {
        code = hdfs_stat(&writer->ufs->base, writer->path, &status, err);
    }
    if (code == ALX_OK && status.type == UFS_DIRECTORY) {
        return alx_fail_posix(err, ALX_ALREADY_EXISTS, EISDIR,
                              "creating %.300s: a directory has this name", writer->path);
    }
    if (code != ALX_NOT_FOUND) {
        return code;
    }
    path_parent(writer->path, parent);
    code = hdfs_stat(&writer->ufs->base, parent, &status, err);
    if (code == ALX_OK && status.type != UFS_DIRECTORY) {
        return alx_fail_posix(err, ALX_NOT_FOUND, ENOTDIR,
                              "creating %.300s: a parent is not a directory", writer->path);
    }
    /* missing parents are created */
    return code == ALX_NOT_FOUND && !is_in_place(writer) ? ALX_OK : code;
}

/* Get the upload URL from the name node. */
static enum alx_code find_node(struct hdfs_writer *writer, struct alx_error *err)
{
    struct hdfs_call call;
    char mode[16];
    enum alx_code code;

    hdfs_call_init(&call, writer->ufs, "PUT", "op=CREATE&overwrite=false", writer->hidden);
    (void)snprintf(mode, sizeof(mode), "%" PRIo32, (uint32_t)writer->attributes.mode & 0777u);
    hdfs_call_add(&call, "permission", mode);
    hdfs_call_add(&call, "createparent", is_in_place(writer) ? "false" : "true");
    call.full = call.full || !buf_append_text(&call.query, writer->ufs->creation);
    if (writer->excluded.length_bytes > 0 && buf_text(&writer->excluded) != NULL) {
        hdfs_call_add(&call, "excludedatanodes", buf_text(&writer->excluded));
    }
    code = hdfs_call_run(&call, "creating", err);
    if (code == ALX_OK && call.location == NULL) {
        code = alx_fail(err, ALX_UNAVAILABLE, "creating %.300s: the server names no data node",
                        writer->path);
    } else if (code == ALX_OK) {
        free(writer->url);
        writer->url = strdup(call.location);
        code = writer->url != NULL ? ALX_OK
                                   : alx_fail(err, ALX_RESOURCE_EXHAUSTED,
                                              "creating %.300s: out of memory", writer->path);
    }
    hdfs_call_deinit(&call);
    return code;
}

static enum alx_code begin_upload(struct hdfs_writer *writer, struct alx_error *err)
{
    enum alx_code code = find_node(writer, err);

    if (code == ALX_OK) {
        writer->upload.url = writer->url;
        writer->finished = false;
        code = http_start(writer->ufs->data, &writer->upload, err);
    }
    return code;
}

enum alx_code hdfs_create(struct ufs *base, const char *path,
                          const struct ufs_attributes *attributes, struct ufs_writer **out_writer,
                          struct alx_error *err)
{
    struct hdfs_writer *writer = writer_new(hdfs_of(base), path, attributes);
    enum alx_code code;

    if (writer == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "creating %.300s: out of memory", path);
    }
    code = check_target(writer, err);
    if (code == ALX_OK) {
        writer->upload.method = "PUT";
        writer->upload.body_bytes = HTTP_LENGTH_UNKNOWN;
        writer->upload.send = send_data;
        writer->upload.done = upload_done;
        code = http_headers_add(&writer->upload.headers, "Content-Type", "application/octet-stream")
                   ? begin_upload(writer, err)
                   : alx_fail(err, ALX_RESOURCE_EXHAUSTED, "creating %.300s: out of memory", path);
    }
    if (code != ALX_OK) {
        writer_free(writer);
        return code;
    }
    *out_writer = &writer->base;
    return ALX_OK;
}

/* Exclude the current data node, by IP address as the name node requires. */
static void exclude_node(struct hdfs_writer *writer)
{
    const struct addrinfo hints = {.ai_family = AF_INET, .ai_socktype = SOCK_STREAM};
    const char *start = strstr(writer->url, "://");
    struct addrinfo *found = NULL;
    char host[256], address[INET_ADDRSTRLEN];

    start = start != NULL ? start + 3 : writer->url;
    (void)snprintf(host, sizeof(host), "%.*s", (int)strcspn(start, ":/"), start);
    if (getaddrinfo(host, NULL, &hints, &found) != 0) {
        return; /* the node may be chosen again */
    }
    for (const struct addrinfo *one = found; one != NULL; one = one->ai_next) {
        if (getnameinfo(one->ai_addr, one->ai_addrlen, address, sizeof(address), NULL, 0,
                        NI_NUMERICHOST) == 0) {
            (void)!buf_printf(&writer->excluded, "%s,", address); /* best effort */
        }
    }
    freeaddrinfo(found);
}

/* Wait until the pending data is consumed or, if @ended, until the upload completes. The caller
 * holds the lock. */
static void wait_until_taken(struct hdfs_writer *writer, bool ended)
{
    if (!writer->finished) {
        http_wake(&writer->upload);
    }
    while (!writer->finished && (ended || writer->left_bytes > 0)) {
        (void)pthread_cond_wait(&writer->moved, &writer->lock);
    }
}

/* Like wait_until_taken(), but switch to another data node if this one is unreachable. The name
 * node keeps choosing a dead node for ten minutes. */
static void send_with_failover(struct hdfs_writer *writer, bool ended)
{
    struct alx_error ignored; /* the original connection error is more useful */
    bool begun = true;

    wait_until_taken(writer, ended);
    for (unsigned tries = 1; tries < TRIES && writer->finished && writer->upload.sent == 0 &&
                             writer->upload.error.code == ALX_UNAVAILABLE;
         tries++) {
        (void)pthread_mutex_unlock(&writer->lock); /* no other thread uses it between uploads */
        if (begun) {
            exclude_node(writer);
        } else { /* no other node is left; an excluded one may have recovered */
            buf_clear(&writer->excluded);
        }
        begun = begin_upload(writer, &ignored) == ALX_OK;
        (void)pthread_mutex_lock(&writer->lock);
        writer->finished = writer->finished || !begun;
        wait_until_taken(writer, ended);
    }
}

enum alx_code hdfs_write(struct ufs_writer *base, const void *data, size_t length_bytes,
                         struct alx_error *err)
{
    struct hdfs_writer *writer = writer_of(base);
    enum alx_code code = ALX_OK;

    (void)pthread_mutex_lock(&writer->lock);
    writer->data = data;
    writer->left_bytes = length_bytes;
    send_with_failover(writer, false);
    if (writer->finished) { /* the upload ended early, so it failed */
        code = hdfs_check(writer->ufs, &writer->upload, "writing", writer->path, err);
        code = code != ALX_OK ? code
                              : alx_fail(err, ALX_UNAVAILABLE,
                                         "writing %.300s: the server ended it early", writer->path);
    }
    (void)pthread_mutex_unlock(&writer->lock);
    writer->length_bytes += length_bytes;
    return code;
}

/* Verify the length, set the attributes and rename into place. */
static enum alx_code finish_file(struct hdfs_writer *writer, struct ufs_status *out,
                                 struct alx_error *err)
{
    enum alx_code code = hdfs_check(writer->ufs, &writer->upload, "writing", writer->path, err);

    if (code == ALX_OK) {
        code = hdfs_stat(&writer->ufs->base, writer->hidden, out, err);
    }
    if (code == ALX_OK && out->length_bytes != writer->length_bytes) {
        code = alx_fail(err, ALX_UNAVAILABLE,
                        "writing %.300s: %" PRIu64 " of %" PRIu64 " bytes arrived", writer->path,
                        out->length_bytes, writer->length_bytes);
    }
    if (code == ALX_OK) {
        code = hdfs_apply(writer->ufs, writer->hidden, &writer->attributes, out, err);
    }
    return code == ALX_OK && !is_in_place(writer)
               ? hdfs_rename(&writer->ufs->base, writer->hidden, writer->path, err)
               : code;
}

enum alx_code hdfs_commit(struct ufs_writer *base, struct ufs_status *out, struct alx_error *err)
{
    struct hdfs_writer *writer = writer_of(base);
    struct ufs_status status;
    struct alx_error ignored;
    enum alx_code code;

    (void)pthread_mutex_lock(&writer->lock);
    writer->at_eof = true;
    send_with_failover(writer, true);
    (void)pthread_mutex_unlock(&writer->lock);
    code = finish_file(writer, &status, err);
    if (code != ALX_OK) {
        (void)!hdfs_delete(writer->ufs, writer->hidden, &ignored); /* on failure, it stays hidden */
    } else if (out != NULL) {
        *out = status;
    }
    writer_free(writer);
    return code;
}

void hdfs_abort(struct ufs_writer *base)
{
    struct hdfs_writer *writer = writer_of(base);
    struct alx_error ignored;

    (void)pthread_mutex_lock(&writer->lock);
    if (!writer->finished) {
        http_cancel(&writer->upload);
    }
    wait_until_taken(writer, true);
    (void)pthread_mutex_unlock(&writer->lock);
    (void)!hdfs_delete(writer->ufs, writer->hidden, &ignored); /* on failure, it stays hidden */
    writer_free(writer);
}
