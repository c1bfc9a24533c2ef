/* A single request to a bucket. Each attempt is rebuilt and signed again, because the time, keys
 * and region may have changed. Server errors are translated here, by one table. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/http/text.h"
#include "common/ufs/s3/s3_internal.h"

#define NO_BODY_SHA256 "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
#define MOVES_MAX 3u         /* region redirects */
#define SHORT_RETRIES_MAX 3u /* after a conflict or a damaged body: more would not help */

/* --- The request --- */

static struct s3_call *call_of(const struct http_request *request)
{
    return container_of(request, struct s3_call, http);
}

static bool add_headers(struct s3_call *call)
{
    struct http_headers *headers = &call->http.headers;
    time_t now = (time_t)(clock_wall_ms(clock_real()) / 1000);
    char time_text[32];
    struct tm tm;
    bool ok = true;

    http_headers_clear(headers);
    for (size_t i = 0; ok && i < call->headers.count; i++) {
        ok = http_headers_add(headers, call->headers.items[i].name, "%s",
                              call->headers.items[i].value);
    }
    (void)strftime(time_text, sizeof(time_text), "%Y%m%dT%H%M%SZ", gmtime_r(&now, &tm));
    return ok && http_headers_add(headers, "x-amz-date", "%s", time_text) &&
           http_headers_add(headers, "x-amz-content-sha256", "%s", call->payload);
}

static enum alx_code prepare_request(struct http_request *request, struct alx_error *err)
{
    struct s3_call *call = call_of(request);
    struct s3_place *place = &call->s3->place;
    struct buf host = {0}, path = {0};
    char region[S3_REGION_BYTES];
    bool ok = add_headers(call) && s3_place_locate(place, call->key, &host, &path, region);

    buf_clear(&call->url);
    ok = ok &&
         buf_printf(&call->url, "%s://%s%s%s%s", place->tls ? "https" : "http", host.data,
                    path.data, call->query[0] != '\0' ? "?" : "", call->query) &&
         buf_text(&call->url) != NULL &&
         s3_credentials_sign(call->s3->credentials,
                             (struct s3_signing){.method = request->method,
                                                 .host = (const char *)host.data,
                                                 .path = (const char *)path.data,
                                                 .query = call->query,
                                                 .region = region,
                                                 .service = "s3"},
                             &request->headers, &call->keys);
    request->url = (const char *)call->url.data;
    buf_deinit(&host);
    buf_deinit(&path);
    return ok ? ALX_OK : alx_fail(err, ALX_RESOURCE_EXHAUSTED, "S3 request: out of memory");
}

/* --- The reply --- */

/* Return true if the reply is an error, and copy its code to @out ("" if none, as for HEAD). A copy
 * or an upload completion can fail with status 200. */
static bool error_code_of(const struct http_request *request, char *out, size_t out_bytes)
{
    out[0] = '\0';
    if (request->status / 100 == 2 &&
        (request->answer.length_bytes == 0 ||
         memmem(request->answer.data, request->answer.length_bytes, "<Error>", 7) == NULL)) {
        return false;
    }
    (void)s3_xml_text(&request->answer, "Code", out, out_bytes);
    return true;
}

/* Adopt the region in the reply, which Amazon sends after a request to the wrong one. Returns true
 * if the request should be retried there. */
static bool adopt_region(struct s3_call *call)
{
    const char *header = http_headers_get(&call->http.response_headers, "x-amz-bucket-region");
    char region[S3_REGION_BYTES];

    if (header == NULL && s3_xml_text(&call->http.answer, "Region", region, sizeof(region))) {
        header = region;
    }
    return header != NULL && call->moves < MOVES_MAX &&
           s3_place_set_region(&call->s3->place, header) && ++call->moves > 0;
}

static bool is_one_of(const char *name, const char *const *names)
{
    while (*names != NULL && strcmp(name, *names) != 0) {
        names++;
    }
    return *names != NULL;
}

/* Return true if a retention period, a hold or an object lock forbids the change. Some servers use
 * a general error code for that and give the cause only in the message. */
static bool is_locked(const struct http_request *request, const char *name)
{
    static const char *const names[] = {"ObjectUnderRetention",  "ObjectLocked",
                                        "RetentionPolicyNotMet", "ObjectUnderActiveHold",
                                        "FileImmutable",         NULL};
    char message[300];

    return is_one_of(name, names) ||
           (s3_xml_text(&request->answer, "Message", message, sizeof(message)) &&
            (strcasestr(message, "by object lock") != NULL ||
             strcasestr(message, "WORM protected") != NULL));
}

/* Return true if the request's body did not match its checksum when it arrived. */
static bool is_damaged(const char *name)
{
    static const char *const names[] = {"BadDigest", "InvalidDigest", "XAmzContentSHA256Mismatch",
                                        "XAmzContentChecksumMismatch", NULL};

    return is_one_of(name, names);
}

static bool is_expired(const char *name)
{
    return strcmp(name, "ExpiredToken") == 0 || strcmp(name, "TokenRefreshRequired") == 0;
}

static bool is_transient(const struct http_request *request)
{
    static const char *const later[] = {"InternalError",  "SlowDown",         "ServiceUnavailable",
                                        "RequestTimeout", "OperationAborted", NULL};
    struct s3_call *call = call_of(request);
    bool refused, expired;
    char name[64];

    if (http_is_transient(request)) {
        return true;
    }
    if (!error_code_of(request, name, sizeof(name))) {
        return false;
    }
    if (is_one_of(name, later)) {
        return true;
    }
    if (is_locked(request, name) || strcmp(name, "InvalidObjectState") == 0 /* archived */) {
        return false;
    }
    if (request->status == 409 || is_damaged(name)) {
        return call->short_retries++ < SHORT_RETRIES_MAX;
    }
    refused = request->status == 400 || request->status == 403;
    expired = is_expired(name);
    if ((refused || request->status / 100 == 3) && adopt_region(call)) {
        return true;
    }
    if (expired && strstr(call->query, "upload") != NULL) {
        /* A streamed file cannot be sent again, so wait for new keys until the request timeout. */
        call->http.keeps_trying = true;
    }
    /* Servers use many codes for expired keys, and a HEAD reply has no code at all. */
    return (refused || expired) &&
           s3_credentials_renew(call->s3->credentials, &call->keys, expired);
}

/* --- Errors --- */

static const struct {
    const char *name;
    enum alx_code code;
    int posix;
    const char *advice; /* NULL: use the server's message */
} known[] = {
    {"NoSuchKey", ALX_NOT_FOUND, 0, NULL},
    {"NoSuchUpload", ALX_NOT_FOUND, 0, NULL},
    {"NoSuchBucket", ALX_UNAVAILABLE, ENODEV, "there is no such bucket"},
    {"InvalidBucketName", ALX_INVALID_ARGUMENT, 0, "no bucket can have this name"},
    {"InvalidAccessKeyId", ALX_PERMISSION_DENIED, 0, "the server does not know the access key"},
    {"SignatureDoesNotMatch", ALX_PERMISSION_DENIED, 0, "the secret does not match the access key"},
    {"AccessDenied", ALX_PERMISSION_DENIED, 0, "access is refused"},
    {"ExpiredToken", ALX_PERMISSION_DENIED, 0, "the session token has expired"},
    {"InvalidToken", ALX_PERMISSION_DENIED, 0, "the session token is wrong"},
    {"RequestTimeTooSkewed", ALX_UNAVAILABLE, 0,
     "this machine's clock is wrong by more than 15 minutes: set it"},
    {"AuthorizationHeaderMalformed", ALX_PERMISSION_DENIED, 0, NULL},
    {"PermanentRedirect", ALX_UNAVAILABLE, 0, "the bucket is reached by another endpoint"},
    {"KeyTooLongError", ALX_INVALID_ARGUMENT, ENAMETOOLONG, "the name is too long for the server"},
    /* seen on MinIO with a full disk */
    {"XMinioInvalidObjectName", ALX_INVALID_ARGUMENT, 0,
     "the name is too long for the server, or not UTF-8"},
    {"IncompleteBody", ALX_UNAVAILABLE, 0,
     "the server did not accept the whole body: its disk may be full"},
    {"QuotaExceeded", ALX_RESOURCE_EXHAUSTED, 0, NULL},
    {"PreconditionFailed", ALX_UNAVAILABLE, 0, "the object was replaced meanwhile"},
    {"InvalidObjectState", ALX_FAILED_PRECONDITION, ENODATA,
     "the object is archived and must be restored before it can be read"},
    {"MethodNotAllowed", ALX_UNIMPLEMENTED, 0, NULL},
    {"NotImplemented", ALX_UNIMPLEMENTED, 0, NULL},
};

static enum alx_code fail_from_reply(const struct s3_call *call, const char *name,
                                     struct alx_error *err)
{
    char message[300];

    for (size_t i = 0; i < sizeof(known) / sizeof(known[0]); i++) {
        if (strcmp(known[i].name, name) == 0) {
            if (known[i].advice == NULL) {
                (void)s3_xml_text(&call->http.answer, "Message", message, sizeof(message));
            }
            return alx_fail_posix(err, known[i].code, known[i].posix, "%s (%s)",
                                  known[i].advice != NULL ? known[i].advice : log_text(message),
                                  name);
        }
    }
    if (http_check(&call->http, err) == ALX_OK) { /* an error reply with status 200 */
        (void)alx_fail(err, ALX_UNAVAILABLE, "the server failed");
    }
    return s3_xml_text(&call->http.answer, "Message", message, sizeof(message))
               ? alx_wrap(err, "%s (%s)", log_text(message), log_text(name))
               : err->code;
}

/* Return true if a "not found" can be trusted. A proxy whose backend is down also returns 404, so
 * require an S3 error code or request id. It must also concern a key. */
static bool is_absent(const struct s3_call *call, const char *name)
{
    static const char *const ids[] = {"x-amz-request-id", "x-guploader-uploadid",
                                      "x-oss-request-id", "x-cos-request-id", "x-obs-request-id"};
    bool from_s3 = strcmp(name, "NoSuchKey") == 0 || strcmp(name, "NoSuchUpload") == 0;

    for (size_t i = 0; !from_s3 && i < sizeof(ids) / sizeof(ids[0]); i++) {
        from_s3 = http_headers_get(&call->http.response_headers, ids[i]) != NULL;
    }
    /* 2xx: a key in a bulk delete */
    return from_s3 && (call->key != NULL || call->http.status / 100 == 2);
}

/* Append the source of the refused keys, or the properties to set. */
static void add_advice(const struct s3_call *call, struct alx_error *err)
{
    const struct s3_dialect *dialect = call->s3->place.dialect;
    const char *source = s3_credentials_source(call->s3->credentials);
    size_t used = strlen(err->message), free_bytes = sizeof(err->message) - used;

    if (source != NULL) {
        (void)snprintf(err->message + used, free_bytes, "; the keys come from %s", source);
    } else {
        (void)snprintf(err->message + used, free_bytes, "; no keys were given: set %s and %s",
                       dialect->key_id, dialect->secret);
    }
}

/* Translate the error reply with the code @name ("": it has none). */
static void translate_error(const struct s3_call *call, const char *name, struct alx_error *err)
{
    const struct http_request *http = &call->http;
    char message[300];

    if (is_locked(http, name)) {
        (void)s3_xml_text(&http->answer, "Message", message, sizeof(message));
        (void)alx_fail_posix(err, ALX_PERMISSION_DENIED, EPERM,
                             "the object is protected against changes: %s (%s)", log_text(message),
                             log_text(name));
        return;
    }
    (void)fail_from_reply(call, name, err);
    if (is_expired(name) && s3_credentials_are_renewable(call->s3->credentials)) {
        err->code = ALX_UNAVAILABLE; /* callers wait for new keys as for the end of an outage */
        add_advice(call, err);
    } else if (is_damaged(name)) {
        err->code = ALX_UNAVAILABLE;
    } else if (http->status == 412 && http_headers_get(&call->headers, "If-Match") != NULL) {
        err->code = ALX_ABORTED; /* a read, as ufs_pread() documents */
    } else if (err->code == ALX_PERMISSION_DENIED) {
        add_advice(call, err);
    } else if (err->code == ALX_NOT_FOUND && !is_absent(call, name)) {
        (void)alx_fail(
            err, ALX_UNAVAILABLE,
            "%s returned status %d, but not from an object store: a proxy may have lost its server",
            http->method, http->status);
    }
}

/* The caller may see no more than an errno, so the server's reason is logged here. */
static void log_refusal(const struct s3_call *call, const struct alx_error *err)
{
    static _Atomic long long last_ms;

    if ((call->http.status == 409 || err->posix == EPERM) && log_every(&last_ms, 1000)) {
        LOG_WARN("event=ufs_request_refused method=%s status=%d error=\"%s\"", call->http.method,
                 call->http.status, log_text(err->message));
    }
}

enum alx_code s3_call_check(const struct s3_call *call, struct alx_error *err)
{
    const struct http_request *http = &call->http;
    const struct s3_place *place = &call->s3->place;
    struct alx_error own = http->error;
    char name[64];

    if (own.code == ALX_OK) {
        if (!error_code_of(http, name, sizeof(name))) {
            return ALX_OK;
        }
        translate_error(call, name, &own);
    }
    (void)alx_wrap(&own, "%s://%s%s%.200s", place->dialect->scheme, place->bucket,
                   call->key != NULL ? "/" : "", call->key != NULL ? call->key : "");
    log_refusal(call, &own);
    return ufs_pass_error(&own, err);
}

void s3_call_status(const struct s3_call *call, struct ufs_status *out)
{
    const struct http_headers *headers = &call->http.response_headers;
    const char *etag = http_headers_get(headers, "ETag");
    const char *modified = http_headers_get(headers, "Last-Modified");
    char plain[UFS_CONTENT_HASH_BYTES + 2];
    struct s3_entry entry = {.key = call->key, .etag = ""};

    if (etag != NULL) {
        (void)snprintf(plain, sizeof(plain), "%s", etag);
        entry.etag = s3_plain_etag(plain);
    }
    if (modified != NULL) {
        (void)!http_parse_date(modified, &entry.mtime_s);
    }
    if (call->http.whole_bytes != HTTP_LENGTH_UNKNOWN) {
        entry.length_bytes = call->http.whole_bytes;
    }
    s3_entry_status(call->s3, &entry, out);
}

/* --- Lifetime --- */

void s3_call_init(struct s3_call *call, struct s3 *s3, const char *method, const char *key)
{
    *call = (struct s3_call){
        .http = {.method = method,
                 .retry = &s3->retry,
                 .prepare = prepare_request,
                 .is_transient = is_transient},
        .key = key,
        .query = "",
        .s3 = s3,
    };
}

void s3_call_deinit(struct s3_call *call)
{
    http_request_deinit(&call->http);
    http_headers_deinit(&call->headers);
    buf_deinit(&call->url);
}

static void hash_payload(struct s3_call *call)
{
    if (call->http.body_bytes == 0) {
        memcpy(call->payload, NO_BODY_SHA256, sizeof(NO_BODY_SHA256));
    } else if (call->s3->place.tls || http_headers_get(&call->headers, "Content-MD5") != NULL) {
        /* TLS or the signed MD5 protects the body. */
        (void)snprintf(call->payload, sizeof(call->payload), "UNSIGNED-PAYLOAD");
    } else {
        s3_sha256_hex(call->http.body, call->http.body_bytes, call->payload);
    }
}

enum alx_code s3_call_run(struct s3_call *call, struct alx_error *err)
{
    enum alx_code code;

    s3_credentials_await(call->s3->credentials);
    hash_payload(call);
    code = http_run(call->s3->http, &call->http, err);
    return code == ALX_OK || call->http.error.code != ALX_OK ? s3_call_check(call, err) : code;
}

enum alx_code s3_call_finish(struct s3_call *call, struct alx_error *err)
{
    enum alx_code code = s3_call_run(call, err);

    s3_call_deinit(call);
    return code;
}

bool s3_call_set_body(struct s3_call *call, const struct buf *data)
{
    char md5[S3_MD5_BASE64_BYTES];

    call->http.body = data->data;
    call->http.body_bytes = data->length_bytes;
    s3_md5_base64(data->data, data->length_bytes, md5);
    return http_headers_add(&call->headers, "Content-MD5", "%s", md5);
}

static void end_call(struct http_request *request)
{
    struct s3_call *call = call_of(request);

    call->done(call);
}

enum alx_code s3_call_start(struct s3_call *call, struct alx_error *err)
{
    hash_payload(call);
    call->http.done = end_call;
    return http_start(call->s3->http, &call->http, err);
}

/* --- Batches --- */

void s3_batch_init(struct s3_batch *batch, unsigned running_max)
{
    *batch = (struct s3_batch){.running_max = running_max, .lock = PTHREAD_MUTEX_INITIALIZER};
    latch_init(&batch->running, 0);
}

void s3_batch_call_free(struct s3_batch_call *call)
{
    if (call->release != NULL) {
        call->release(call);
    }
    s3_call_deinit(&call->call);
    free(call);
}

static void end_batch_call(struct s3_call *ended)
{
    struct s3_batch_call *call = container_of(ended, struct s3_batch_call, call);
    struct s3_batch *batch = call->batch;
    struct alx_error err = {0};
    enum alx_code code = s3_call_check(ended, &err);

    (void)pthread_mutex_lock(&batch->lock);
    if (code == ALX_OK && call->succeeded != NULL) {
        call->succeeded(call);
    } else if (code != ALX_OK && batch->error.code == ALX_OK) {
        batch->error = err;
    }
    (void)pthread_mutex_unlock(&batch->lock);
    s3_batch_call_free(call);
    latch_done(&batch->running); /* last access: the waiter may free the batch */
}

/* Wait until at most @running calls are running. */
static enum alx_code wait_for(struct s3_batch *batch, unsigned running, struct alx_error *err)
{
    enum alx_code code;

    latch_wait(&batch->running, running);
    (void)pthread_mutex_lock(&batch->lock);
    code = ufs_pass_error(&batch->error, err);
    (void)pthread_mutex_unlock(&batch->lock);
    return code;
}

enum alx_code s3_batch_start(struct s3_batch *batch, struct s3_batch_call *call,
                             struct alx_error *err)
{
    enum alx_code code = wait_for(batch, batch->running_max - 1, err);

    if (code == ALX_OK) {
        call->batch = batch;
        call->call.done = end_batch_call;
        latch_add(&batch->running);
        code = s3_call_start(&call->call, err);
        if (code == ALX_OK) {
            return ALX_OK;
        }
        latch_done(&batch->running);
    }
    s3_batch_call_free(call);
    return code;
}

enum alx_code s3_batch_end(struct s3_batch *batch, enum alx_code code, struct alx_error *err)
{
    latch_wait(&batch->running, 0);
    return code != ALX_OK ? code : ufs_pass_error(&batch->error, err);
}
