/* Multipart uploads. Parts are sent concurrently, and the object appears on completion. Completing
 * needs only the upload's saved state, so another process can do it. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/array.h"
#include "common/base/assert.h"
#include "common/base/chars.h"
#include "common/base/times.h"
#include "common/http/text.h"
#include "common/ufs/s3/s3_internal.h"

#define PARTS_RUNNING_MAX 8u

struct part {
    struct s3_batch_call call;
    struct s3_upload *upload;
    unsigned number; /* 1, 2 ... */
    char query[S3_UPLOAD_ID_BYTES + 64];
};

static enum alx_code out_of_memory(struct alx_error *err)
{
    return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "uploading to S3: out of memory");
}

bool s3_escape_id(const char *id, char out[S3_UPLOAD_ID_BYTES])
{
    struct buf escaped = {0};
    bool ok = http_escape(&escaped, id, "") && buf_text(&escaped) != NULL &&
              escaped.length_bytes < S3_UPLOAD_ID_BYTES;

    if (ok) {
        memcpy(out, escaped.data, escaped.length_bytes + 1);
    }
    buf_deinit(&escaped);
    return ok;
}

enum alx_code s3_upload_begin(struct s3_upload *upload, struct s3 *s3, const char *key,
                              struct alx_error *err)
{
    char id[S3_UPLOAD_ID_BYTES];
    struct s3_call call;
    const char *date;
    enum alx_code code;

    *upload = (struct s3_upload){.s3 = s3, .key = key};
    s3_call_init(&call, s3, "POST", key);
    call.query = "uploads=";
    code = s3_add_encryption(s3, &call.headers) ? s3_call_run(&call, err) : out_of_memory(err);
    if (code == ALX_OK && (!s3_xml_text(&call.http.answer, "UploadId", id, sizeof(id)) ||
                           !s3_escape_id(id, upload->facts.id))) {
        code = alx_fail(err, ALX_UNAVAILABLE, "%s: the server gave no upload id", key);
    }
    date = http_headers_get(&call.http.response_headers, "Date");
    if (date != NULL) {
        (void)!http_parse_date(date, &upload->facts.begun_s);
    }
    s3_call_deinit(&call);
    if (code == ALX_OK) {
        s3_batch_init(&upload->batch, s3->parallel_parts < PARTS_RUNNING_MAX ? s3->parallel_parts
                                                                             : PARTS_RUNNING_MAX);
    }
    return code;
}

/* Called under the batch's lock. */
static void note_etag(struct s3_batch_call *call)
{
    struct part *part = container_of(call, struct part, call);
    const char *etag = http_headers_get(&call->call.http.response_headers, "ETag");
    char *out = part->upload->etags[part->number - 1];

    if (etag != NULL && strlen(etag) < S3_ETAG_BYTES) {
        memcpy(out, etag, strlen(etag) + 1);
    } else { /* a copied part has its ETag in the body */
        (void)s3_xml_text(&call->call.http.answer, "ETag", out, S3_ETAG_BYTES);
    }
}

struct s3_batch_call *s3_upload_part(struct s3_upload *upload)
{
    struct part *part = calloc(1, sizeof(*part));
    bool ok = part != NULL;

    (void)pthread_mutex_lock(&upload->batch.lock);
    ok = ok && ARRAY_RESERVE(upload->etags, upload->etag_capacity, upload->facts.part_count + 1);
    (void)pthread_mutex_unlock(&upload->batch.lock);
    if (!ok) {
        free(part);
        return NULL;
    }
    part->upload = upload;
    part->number = ++upload->facts.part_count;
    upload->etags[part->number - 1][0] = '\0';
    (void)snprintf(part->query, sizeof(part->query), "partNumber=%u&uploadId=%s", part->number,
                   upload->facts.id);
    s3_call_init(&part->call.call, upload->s3, "PUT", upload->key);
    part->call.call.query = part->query;
    part->call.succeeded = note_etag;
    return &part->call;
}

/* --- Predicting the object's ETag --- */

static bool parse_md5(const char *etag, uint8_t out[S3_MD5_BYTES])
{
    etag += etag[0] == '"';
    for (size_t i = 0; i < S3_MD5_BYTES; i++) {
        int byte = chars_parse_hex(etag + 2 * i, 2);

        if (byte < 0) {
            return false;
        }
        out[i] = (uint8_t)byte;
    }
    return etag[2 * S3_MD5_BYTES] == '\0' || etag[2 * S3_MD5_BYTES] == '"';
}

/* Compute the usual multipart ETag: the MD5 of the parts' MD5s, then "-" and the part count. */
static void predict_etag(struct s3_upload *upload)
{
    struct s3_upload_state *facts = &upload->facts;
    uint8_t *all = malloc((size_t)facts->part_count * S3_MD5_BYTES), one[S3_MD5_BYTES];
    bool ok = all != NULL;

    for (unsigned i = 0; ok && i < facts->part_count; i++) {
        ok = parse_md5(upload->etags[i], all + (size_t)i * S3_MD5_BYTES);
    }
    if (ok) {
        s3_md5(all, (size_t)facts->part_count * S3_MD5_BYTES, one);
        s3_write_hex(one, S3_MD5_BYTES, facts->whole);
        (void)snprintf(facts->whole + 2 * S3_MD5_BYTES, 12, "-%u", facts->part_count);
    }
    free(all);
}

/* --- Completion --- */

enum alx_code s3_upload_wait(struct s3_upload *upload, struct alx_error *err)
{
    enum alx_code code = s3_batch_end(&upload->batch, ALX_OK, err);

    if (code == ALX_OK) {
        predict_etag(upload);
        if (upload->facts.part_count == 1) {
            memcpy(upload->facts.etag, upload->etags[0], S3_ETAG_BYTES);
        }
    }
    return code;
}

static bool add_part(struct buf *parts, unsigned number, const char *etag)
{
    return buf_printf(parts, "<Part><PartNumber>%u</PartNumber><ETag>%s</ETag></Part>", number,
                      etag);
}

struct part_list {
    struct buf xml;
    unsigned count, number; /* @number is the last part number seen */
    char etag[S3_ETAG_BYTES];
    bool truncated;
};

static bool parse_part_element(void *context, const char *parent, const char *name, char *text)
{
    struct part_list *list = context;

    if (strcmp(parent, "Part") == 0 && strcmp(name, "PartNumber") == 0) {
        list->number = (unsigned)strtoul(text, NULL, 10);
    } else if (strcmp(parent, "Part") == 0 && strcmp(name, "ETag") == 0) {
        (void)snprintf(list->etag, sizeof(list->etag), "%s", text);
    } else if (strcmp(name, "IsTruncated") == 0) {
        list->truncated = strcmp(text, "true") == 0;
    } else if (strcmp(name, "Part") == 0) {
        list->count++;
        return add_part(&list->xml, list->number, list->etag);
    }
    return true;
}

/* Fetch the list of parts from the server, a thousand per page. */
static enum alx_code list_parts(struct s3 *s3, const char *key, const struct s3_upload_state *facts,
                                struct part_list *out, struct alx_error *err)
{
    enum alx_code code;

    do {
        char query[S3_UPLOAD_ID_BYTES + 64];
        unsigned before = out->count;
        struct s3_call call;

        (void)snprintf(query, sizeof(query), "max-parts=1000&part-number-marker=%u&uploadId=%s",
                       out->number, facts->id);
        s3_call_init(&call, s3, "GET", key);
        call.query = query;
        code = s3_call_run(&call, err);
        if (code == ALX_OK) {
            code = s3_xml_parse(&call.http.answer, parse_part_element, out, err);
        }
        s3_call_deinit(&call);
        if (out->count == before) {
            break;
        }
    } while (code == ALX_OK && out->truncated);
    if (code == ALX_OK && out->count == 0) { /* SeaweedFS's reply for a nonexistent upload */
        return alx_fail(err, ALX_NOT_FOUND, "%s: the server has none of the upload's parts", key);
    }
    if (code == ALX_OK && out->count != facts->part_count) {
        code = alx_fail(err, ALX_UNAVAILABLE, "%s: the server has %u of the upload's %u parts", key,
                        out->count, facts->part_count);
    }
    return code;
}

/* Check whether a nonexistent upload was completed, with the reply lost, rather than aborted. */
static enum alx_code check_completed(struct s3 *s3, const char *key,
                                     const struct s3_upload_state *facts, struct alx_error *err)
{
    struct ufs_status status;
    struct alx_error gone = *err;
    enum alx_code code = s3_head(s3, key, &status, err);

    if (code != ALX_OK && code != ALX_NOT_FOUND) {
        return code;
    }
    /* A few servers compute ETags differently. For those, rely on length and mtime. */
    if (code == ALX_OK && status.length_bytes == facts->length_bytes &&
        (strcmp(status.content_hash, facts->whole) == 0 ||
         ((facts->whole[0] == '\0' || strchr(status.content_hash, '-') == NULL) &&
          status.mtime_ns >= facts->begun_s * TIMES_S_NS))) {
        return ALX_OK;
    }
    *err = gone;
    return ALX_NOT_FOUND;
}

static enum alx_code try_to_complete(struct s3 *s3, const char *key, const char *query,
                                     const struct buf *body, const struct http_retry *retry,
                                     struct alx_error *err)
{
    struct s3_call call;

    s3_call_init(&call, s3, "POST", key);
    call.query = query;
    call.http.body = body->data;
    call.http.body_bytes = body->length_bytes;
    call.http.may_take_long = true; /* some gateways join the parts by copying them */
    call.http.retry = retry;
    return s3_call_finish(&call, err);
}

static enum alx_code complete_upload(struct s3 *s3, const char *key,
                                     const struct s3_upload_state *facts, const struct buf *parts,
                                     struct alx_error *err)
{
    static const struct http_retry soon = {.tries_max = 2, .first_ms = 100, .most_ms = 100};
    char query[S3_UPLOAD_ID_BYTES + 16];
    struct part_list list = {0};
    struct buf body = {0};
    struct alx_error own = {0};
    enum alx_code code;

    (void)snprintf(query, sizeof(query), "uploadId=%s", facts->id);
    if (!buf_append_text(&body, "<CompleteMultipartUpload>") ||
        !buf_append(&body, parts->data, parts->length_bytes) ||
        !buf_append_text(&body, "</CompleteMultipartUpload>")) {
        code = out_of_memory(&own);
    } else {
        code = try_to_complete(s3, key, query, &body, &soon, &own);
    }
    if (code == ALX_UNAVAILABLE || code == ALX_UNKNOWN /* a conflict */) {
        /* Ceph keeps returning this error for a nonexistent upload. */
        code = list_parts(s3, key, facts, &list, &own);
        if (code == ALX_OK) {
            code = try_to_complete(s3, key, query, &body, &s3->retry, &own);
        }
    }
    buf_deinit(&list.xml);
    buf_deinit(&body);
    if (code == ALX_NOT_FOUND) {
        code = check_completed(s3, key, facts, &own);
    }
    return code == ALX_OK ? ALX_OK : ufs_pass_error(&own, err);
}

enum alx_code s3_upload_abort(struct s3 *s3, const char *key, const struct s3_upload_state *facts,
                              struct alx_error *err)
{
    char query[S3_UPLOAD_ID_BYTES + 16];
    struct s3_call call;
    enum alx_code code;

    if (facts->id[0] == '\0') {
        return ALX_OK;
    }
    (void)snprintf(query, sizeof(query), "uploadId=%s", facts->id);
    s3_call_init(&call, s3, "DELETE", key);
    call.query = query;
    code = s3_call_finish(&call, err);
    return code == ALX_NOT_FOUND ? ALX_OK : code;
}

void s3_upload_detach(struct s3_upload *upload)
{
    ALX_ASSERT(upload->batch.running.count == 0);
    free(upload->etags);
}

enum alx_code s3_upload_end(struct s3_upload *upload, enum alx_code code, struct alx_error *err)
{
    struct buf parts = {0};
    enum alx_code ended = s3_upload_wait(upload, code == ALX_OK ? err : NULL);

    code = code == ALX_OK ? ended : code;
    for (unsigned i = 0; code == ALX_OK && i < upload->facts.part_count; i++) {
        code = add_part(&parts, i + 1, upload->etags[i]) ? ALX_OK : out_of_memory(err);
    }
    if (code == ALX_OK) {
        code = complete_upload(upload->s3, upload->key, &upload->facts, &parts, err);
    }
    if (code != ALX_OK) { /* if the abort fails, periodic cleanup removes it */
        (void)!s3_upload_abort(upload->s3, upload->key, &upload->facts, NULL);
    }
    buf_deinit(&parts);
    s3_upload_detach(upload);
    return code;
}

/* --- Completion by another process --- */

enum alx_code s3_complete(struct s3 *s3, const char *key, const struct s3_upload_state *facts,
                          struct alx_error *err)
{
    struct part_list list = {0};
    struct alx_error own = {0};
    enum alx_code code;

    if (facts->id[0] == '\0') {
        return s3_put(s3, key, &(struct buf){0}, NULL, err);
    }
    if (facts->part_count == 1) {
        code = add_part(&list.xml, 1, facts->etag) ? ALX_OK : out_of_memory(&own);
    } else {
        code = list_parts(s3, key, facts, &list, &own);
    }
    if (code == ALX_OK) {
        code = complete_upload(s3, key, facts, &list.xml, &own);
    } else if (code == ALX_NOT_FOUND) {
        code = check_completed(s3, key, facts, &own);
    }
    buf_deinit(&list.xml);
    return code == ALX_OK ? ALX_OK : ufs_pass_error(&own, err);
}
