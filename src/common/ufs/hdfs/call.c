/* A call goes to the name node that replied last. If that node is unavailable or a standby, the
 * call is retried on the next. A failover thus delays calls, but fails none if it ends within the
 * retry period. */
#include <stdio.h>
#include <string.h>

#include "common/http/text.h"
#include "common/ufs/hdfs/hdfs_internal.h"

#define PREFIX "/webhdfs/v1"

/* A failover takes seconds. Longer outages are left to the callers, which have their own
 * timeouts. */
static const struct http_retry failover_retry = {
    .first_ms = 50, .most_ms = 1000, .total_ms = 20000};

static struct hdfs_call *call_of(const struct http_request *request)
{
    return container_of((struct http_request *)(uintptr_t)request, struct hdfs_call, request);
}

/* Return the part of the HDFS path after the root, so that the root has no trailing slash. */
static const char *below_root(const struct hdfs_ufs *ufs, const char *path)
{
    return strcmp(path, "/") == 0 && ufs->address.root[0] != '\0' ? "" : path;
}

static bool add_path(struct buf *out, const struct hdfs_ufs *ufs, const char *path,
                     const char *kept)
{
    return http_escape(out, ufs->address.root, kept) &&
           http_escape(out, below_root(ufs, path), kept);
}

static enum alx_code prepare_request(struct http_request *request, struct alx_error *err)
{
    struct hdfs_call *call = call_of(request);
    struct hdfs_ufs *ufs = call->ufs;

    if (call->tries++ > 0) {
        call->node = (call->node + 1) % (unsigned)ufs->address.node_count;
    }
    buf_clear(&call->url);
    if (call->full || !buf_append_text(&call->url, ufs->address.nodes[call->node]) ||
        !buf_append_text(&call->url, PREFIX) || !add_path(&call->url, ufs, call->path, "/") ||
        !buf_append_text(&call->url, "?") ||
        !buf_append(&call->url, call->query.data, call->query.length_bytes) ||
        !buf_append_text(&call->url, ufs->identity) || buf_text(&call->url) == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    request->url = buf_text(&call->url);
    return ALX_OK;
}

static bool is_transient(const struct http_request *request)
{
    return hdfs_reply_is_transient(request->status, hdfs_call_reply(call_of(request)));
}

void hdfs_call_init(struct hdfs_call *call, struct hdfs_ufs *ufs, const char *method,
                    const char *operation, const char *path)
{
    *call = (struct hdfs_call){
        .request = {.method = method,
                    .retry = &failover_retry,
                    .prepare = prepare_request,
                    .is_transient = is_transient,
                    .keeps_trying = ufs->address.node_count > 1},
        .ufs = ufs,
        .path = path,
        .node = atomic_load(&ufs->active),
    };
    call->full = !buf_append_text(&call->query, operation);
}

void hdfs_call_add(struct hdfs_call *call, const char *key, const char *value)
{
    call->full = call->full || (value != NULL && (!buf_printf(&call->query, "&%s=", key) ||
                                                  !http_escape(&call->query, value, "")));
}

void hdfs_call_add_destination(struct hdfs_call *call, const char *path)
{
    /* Add a trailing slash, or HttpFS strips trailing spaces. */
    call->full = call->full || !buf_append_text(&call->query, "&destination=") ||
                 !add_path(&call->query, call->ufs, path, "/") ||
                 !buf_append_text(&call->query, "/");
}

static enum alx_code check_reply(const struct hdfs_ufs *ufs, const struct http_request *request,
                                 const char *verb, const char *path, struct alx_error *err)
{
    struct hdfs_reply answer = {(const char *)request->answer.data, request->answer.length_bytes};

    if (request->error.code != ALX_OK) {
        *err = request->error;
    } else if (request->status / 100 == 2 || request->status == 307) {
        return ALX_OK;
    } else {
        (void)hdfs_reply_fail(request->status, answer, err);
    }
    return alx_wrap(err, "%s %.100s%.200s", verb, ufs->address.root, below_root(ufs, path));
}

enum alx_code hdfs_check(const struct hdfs_ufs *ufs, const struct http_request *request,
                         const char *verb, const char *path, struct alx_error *err)
{
    enum alx_code code = check_reply(ufs, request, verb, path, err);

    if (code != ALX_OK && err->posix == ALX_ERRNO_UFS_UNAVAILABLE) {
        err->posix = ALX_ERRNO_UFS; /* the next attempt may use another data node */
    }
    return code;
}

/* Get the redirect URL, restoring our own path in it. The name node normalises Unicode (it composes
 * "e" and a combining accent), which would name another file. A gateway's path is left
 * unchanged. */
static enum alx_code find_location(struct hdfs_call *call, struct alx_error *err)
{
    const char *given = http_headers_get(&call->request.response_headers, "Location");
    const char *path = given == NULL ? NULL : strstr(given, "://");
    const char *query = path == NULL ? NULL : strchr(path, '?');

    path = path == NULL ? NULL : path + 3 + strcspn(path + 3, "/");
    call->location = given;
    if (query == NULL || strncmp(path, PREFIX "/", sizeof(PREFIX)) != 0) {
        return ALX_OK;
    }
    buf_clear(&call->url);
    call->location = buf_append(&call->url, given, (size_t)(path - given)) &&
                             buf_append_text(&call->url, PREFIX) &&
                             add_path(&call->url, call->ufs, call->path, "/") &&
                             buf_append_text(&call->url, query)
                         ? buf_text(&call->url)
                         : NULL;
    return call->location != NULL ? ALX_OK : alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
}

enum alx_code hdfs_call_end(struct hdfs_call *call, const char *verb, struct alx_error *err)
{
    struct hdfs_ufs *ufs = call->ufs;
    enum alx_code code = check_reply(ufs, &call->request, verb, call->path, err);
    unsigned next = code == ALX_UNAVAILABLE ? call->node + 1 : call->node;

    atomic_store(&ufs->active, next % (unsigned)ufs->address.node_count);
    return code == ALX_OK && call->request.status == 307 ? find_location(call, err) : code;
}

enum alx_code hdfs_call_run(struct hdfs_call *call, const char *verb, struct alx_error *err)
{
    enum alx_code code;

    do { /* a request to a name node known to be unresponsive fails at once; try the next */
        if (http_run(call->ufs->names, &call->request, err) != ALX_OK) {
            call->request.error = *err; /* even if the request was never started */
        }
        call->sent += call->request.sent;
        code = hdfs_call_end(call, verb, err);
    } while (code == ALX_UNAVAILABLE && call->tries < call->ufs->address.node_count);
    return code;
}

enum alx_code hdfs_call_run_boolean(struct hdfs_call *call, const char *verb, bool *out_done,
                                    struct alx_error *err)
{
    enum alx_code code = hdfs_call_run(call, verb, err);

    return code == ALX_OK ? hdfs_reply_boolean(hdfs_call_reply(call), out_done, err) : code;
}

struct hdfs_reply hdfs_call_reply(const struct hdfs_call *call)
{
    return (struct hdfs_reply){(const char *)call->request.answer.data,
                               call->request.answer.length_bytes};
}

void hdfs_call_deinit(struct hdfs_call *call)
{
    http_request_deinit(&call->request);
    buf_deinit(&call->query);
    buf_deinit(&call->url);
}
