/* Opening sends no request; the first reply fixes the version that a reader reads. Later requests
 * send If-Match, and each reply's version is checked too, because some servers ignore that header.
 *
 * A reply with a whole object is verified against its checksum and fetched again on a mismatch. */
#include <stdlib.h>
#include <string.h>

#include "common/base/log.h"
#include "common/ufs/s3/checksum.h"
#include "common/ufs/s3/s3_internal.h"

#define FETCHES_MAX 4u /* attempts after a checksum mismatch */
/* Stop verifying ETags after this many consecutive ones that are not an MD5. Detecting each costs a
 * second fetch. */
#define ODD_ETAGS_MAX 16u

struct reader {
    struct ufs_reader base;
    struct s3 *s3;
    pthread_mutex_t lock; /* protects the fields below */
    bool known;
    struct ufs_status version;
    struct s3_key key;
};

struct object_read {
    struct s3_call call;
    struct reader *reader;
    struct ufs_read *read;
    struct sink sink; /* checksums the data, then passes it to @read's sink */
    struct s3_checksum checksum;
    unsigned mismatches;
    char last_sum[S3_CHECKSUM_BYTES]; /* checksum of the previous attempt */
};

static struct reader *reader_of(struct ufs_reader *reader)
{
    return container_of(reader, struct reader, base);
}

enum alx_code s3_open_reader(struct ufs *ufs, const char *path, struct ufs_reader **out_reader,
                             struct alx_error *err)
{
    struct reader *reader = calloc(1, sizeof(*reader));
    enum alx_code code;

    if (reader == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "opening %.300s: out of memory", path);
    }
    reader->s3 = container_of(ufs, struct s3, base);
    code = s3_key_of(reader->s3, path, false, &reader->key, err);
    if (code != ALX_OK) {
        free(reader);
        return code;
    }
    (void)pthread_mutex_init(&reader->lock, NULL); /* cannot fail with default attributes */
    *out_reader = &reader->base;
    return ALX_OK;
}

void s3_reader_close(struct ufs_reader *base)
{
    struct reader *reader = reader_of(base);

    (void)pthread_mutex_destroy(&reader->lock);
    free(reader);
}

/* Record the version from the first reply, and check later replies against it. */
static enum alx_code check_version(struct reader *reader, const struct ufs_status *seen,
                                   struct alx_error *err)
{
    bool same;

    (void)pthread_mutex_lock(&reader->lock);
    if (!reader->known) {
        reader->version = *seen;
        reader->known = true;
    }
    same = reader->version.length_bytes == seen->length_bytes &&
           strcmp(reader->version.content_hash, seen->content_hash) == 0;
    (void)pthread_mutex_unlock(&reader->lock);
    return same ? ALX_OK
                : alx_fail(err, ALX_ABORTED, "%.300s was replaced while it was read",
                           reader->key.text);
}

/* --- Checksums --- */

/* Start the checksum, once the headers have arrived. */
static void begin_checksum(struct object_read *own)
{
    const struct http_request *http = &own->call.http;
    struct s3 *s3 = own->reader->s3;

    s3_checksum_deinit(&own->checksum);
    if (s3->verifies && http->offset_bytes == 0 && http->whole_bytes <= http->data_bytes) {
        /* An ETag only detects corruption in transit, which TLS does far more cheaply. */
        s3_checksum_begin(&own->checksum, &http->response_headers,
                          !s3->place.tls && atomic_load(&s3->odd_etags) < ODD_ETAGS_MAX);
    }
}

static bool checksum_and_forward(struct sink *sink, uint64_t at, const void *data, size_t bytes)
{
    struct object_read *own = container_of(sink, struct object_read, sink);

    if (at == 0) {
        begin_checksum(own);
    }
    s3_checksum_add(&own->checksum, data, bytes);
    return own->read->sink->take(own->read->sink, at, data, bytes);
}

static void note_odd_etag(const struct reader *reader)
{
    static _Atomic long long last_ms;
    struct s3 *s3 = reader->s3;

    if (log_every(&last_ms, 60000)) {
        LOG_WARN(
            "event=etag_differs ufs=%s key=\"%s\" reason=\"not an MD5, or the object is damaged\" "
            "action=accept_identical_refetch",
            log_text(s3->base.uri), log_text(reader->key.text));
    }
    if (atomic_fetch_add(&s3->odd_etags, 1) + 1 == ODD_ETAGS_MAX) {
        LOG_INFO("event=etags_not_md5 ufs=%s action=stop_verifying_etags", log_text(s3->base.uri));
    }
}

/* Verify the received data. UNAVAILABLE: it may have been corrupted in transit. */
static enum alx_code verify_checksum(struct object_read *own, struct alx_error *err)
{
    struct s3_checksum *checksum = &own->checksum;
    char sum[S3_CHECKSUM_BYTES];
    bool again;

    if (own->read->data != NULL ||
        own->call.http.received_bytes == 0) { /* otherwise the sink has checksummed it */
        begin_checksum(own);
        s3_checksum_add(checksum, own->read->data, own->call.http.received_bytes);
    }
    if (checksum->kind == NULL) {
        return ALX_OK;
    }
    s3_checksum_end(checksum, sum);
    if (strcmp(sum, checksum->expected) == 0) {
        if (s3_checksum_is_etag(checksum)) {
            atomic_store(&own->reader->s3->odd_etags, 0);
        }
        return ALX_OK;
    }
    again = strcmp(sum, own->last_sum) == 0; /* same data twice: that is what is stored */
    if (again && s3_checksum_is_etag(checksum)) {
        note_odd_etag(own->reader);
        return ALX_OK;
    }
    memcpy(own->last_sum, sum, sizeof(sum));
    return alx_fail_posix(
        err, again ? ALX_FAILED_PRECONDITION : ALX_UNAVAILABLE, EIO,
        "%.200s is damaged %s: its %s is %s, but the data has %s (%s=false disables this check)",
        own->reader->key.text, again ? "in the UFS" : "in transit", s3_checksum_name(checksum),
        log_text(checksum->expected), sum, CONF_ALLUXD_UNDERFS_S3_CHECKSUM_ENABLED);
}

/* --- Reading --- */

static void free_read(struct object_read *own)
{
    s3_checksum_deinit(&own->checksum);
    s3_call_deinit(&own->call);
    free(own);
}

/* Verify and accept the data. Returns true if the request was restarted instead. */
static bool accept_or_refetch(struct object_read *own)
{
    struct ufs_read *read = own->read;
    enum alx_code code = verify_checksum(own, &read->error);

    if (code == ALX_UNAVAILABLE && ++own->mismatches < FETCHES_MAX) {
        alx_error_clear(&read->error);
        return s3_call_start(&own->call, &read->error) == ALX_OK;
    }
    if (code == ALX_OK) {
        read->read_bytes = own->call.http.received_bytes;
    }
    return false;
}

static void end_read(struct s3_call *call)
{
    struct object_read *own = container_of(call, struct object_read, call);
    struct ufs_read *read = own->read;
    struct ufs_status status;

    /* 416: the offset is past the end of the object. */
    if (call->http.status != 416 && s3_call_check(call, &read->error) == ALX_OK) {
        s3_call_status(call, &status);
        if (check_version(own->reader, &status, &read->error) == ALX_OK && accept_or_refetch(own)) {
            return;
        }
    }
    free_read(own);
    ufs_read_done(read);
}

/* Returns false if out of memory. */
static bool add_headers(struct object_read *own, const char *etag)
{
    struct http_headers *headers = &own->call.headers;
    const struct s3 *s3 = own->reader->s3;
    bool maybe_whole = s3->verifies && s3->place.dialect->aws && own->read->offset_bytes == 0;

    return (etag[0] == '\0' || http_headers_add(headers, "If-Match", "\"%s\"", etag)) &&
           (!maybe_whole || http_headers_add(headers, "x-amz-checksum-mode", "ENABLED"));
}

enum alx_code s3_read_start(struct ufs_read *read, struct alx_error *err)
{
    struct reader *reader = reader_of(read->reader);
    struct object_read *own = calloc(1, sizeof(*own));
    char etag[UFS_CONTENT_HASH_BYTES] = "";
    enum alx_code code;

    if (own == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "reading %.300s: out of memory",
                        reader->key.text);
    }
    own->reader = reader;
    own->read = read;
    s3_call_init(&own->call, reader->s3, "GET", reader->key.text);
    own->call.http.data = read->data;
    own->sink.take = checksum_and_forward;
    own->call.http.sink = read->sink != NULL ? &own->sink : NULL;
    own->call.http.data_bytes = read->length_bytes;
    own->call.http.ranged = true;
    own->call.http.offset_bytes = read->offset_bytes;
    own->call.done = end_read;
    (void)pthread_mutex_lock(&reader->lock);
    if (reader->known && strchr(reader->version.content_hash, '@') == NULL) {
        memcpy(etag, reader->version.content_hash, sizeof(etag));
    }
    (void)pthread_mutex_unlock(&reader->lock);
    code = add_headers(own, etag) ? s3_call_start(&own->call, err)
                                  : alx_fail(err, ALX_RESOURCE_EXHAUSTED,
                                             "reading %.300s: out of memory", reader->key.text);
    if (code != ALX_OK) {
        free_read(own);
    }
    return code;
}

enum alx_code s3_reader_stat(struct ufs_reader *base, struct ufs_status *out, struct alx_error *err)
{
    struct reader *reader = reader_of(base);
    struct ufs_status seen;
    bool known;

    (void)pthread_mutex_lock(&reader->lock);
    known = reader->known;
    (void)pthread_mutex_unlock(&reader->lock);
    if (!known) {
        enum alx_code code = s3_head(reader->s3, reader->key.text, &seen, err);

        if (code == ALX_OK) {
            code = check_version(reader, &seen, err);
        }
        if (code != ALX_OK) {
            return code;
        }
    }
    (void)pthread_mutex_lock(&reader->lock);
    *out = reader->version;
    (void)pthread_mutex_unlock(&reader->lock);
    return ALX_OK;
}
