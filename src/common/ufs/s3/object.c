/* Synchronous requests on single objects, bulk deletes and key listings. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/log.h"
#include "common/base/times.h"
#include "common/http/text.h"
#include "common/ufs/s3/s3_internal.h"

/* Larger objects are copied in concurrent parts. */
#define COPY_WHOLE_BYTES (UINT64_C(1) << 30)
#define COPY_PART_BYTES (UINT64_C(256) << 20)
#define PARTS_MAX 10000u

static enum alx_code out_of_memory(struct alx_error *err)
{
    return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "S3 request: out of memory");
}

enum alx_code s3_key_of(const struct s3 *s3, const char *path, bool directory, struct s3_key *out,
                        struct alx_error *err)
{
    int bytes = snprintf(out->text, sizeof(out->text), "%s%s%s", s3->place.prefix, path + 1,
                         directory && path[1] != '\0' ? "/" : "");

    if (atomic_load(&s3->seaweedfs) && strchr(path, '\\') != NULL) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "%.300s: SeaweedFS takes '\\' for '/'", path);
    }
    return bytes <= (int)S3_KEY_BYTES_MAX
               ? ALX_OK
               : alx_fail_posix(err, ALX_INVALID_ARGUMENT, ENAMETOOLONG,
                                "%.200s...: S3 has names of at most %u bytes, all directories "
                                "included",
                                path, S3_KEY_BYTES_MAX);
}

void s3_directory_status(const struct s3 *s3, struct ufs_status *out)
{
    *out = (struct ufs_status){
        .type = UFS_DIRECTORY, .mode = s3->mode, .mtime_ns = UFS_TIME_UNCHANGED};
}

void s3_entry_status(const struct s3 *s3, const struct s3_entry *entry, struct ufs_status *out)
{
    *out = (struct ufs_status){
        .type = UFS_FILE,
        .length_bytes = entry->length_bytes,
        /* Use whole seconds: HEAD has no more precision, although a listing does. */
        .mtime_ns = entry->mtime_s * TIMES_S_NS,
        .mode = s3->mode,
    };
    if (entry->etag[0] != '\0') {
        (void)snprintf(out->content_hash, sizeof(out->content_hash), "%s", entry->etag);
    } else {
        (void)snprintf(out->content_hash, sizeof(out->content_hash), "%" PRIu64 "@%" PRId64,
                       entry->length_bytes, entry->mtime_s);
    }
}

enum alx_code s3_head(struct s3 *s3, const char *key, struct ufs_status *out, struct alx_error *err)
{
    struct s3_call call;
    enum alx_code code;

    s3_call_init(&call, s3, "HEAD", key);
    code = s3_call_run(&call, err);
    /* The reply has no body: a 404 may be a proxy's, and a 400 may mean an expired token. The error
     * reply to a one-byte GET has a code. */
    if ((code == ALX_UNAVAILABLE && call.http.status == 404) ||
        (call.http.status == 400 && s3_credentials_are_renewable(s3->credentials))) {
        alx_error_clear(err);
        s3_call_deinit(&call);
        s3_call_init(&call, s3, "GET", key);
        call.http.ranged = true;
        call.http.data_bytes = 1;
        code = s3_call_run(&call, err);
        if (call.http.status == 416) { /* empty object; the reply has no version */
            code = alx_fail(err, ALX_UNAVAILABLE, "%.300s: GET finds it, and HEAD does not", key);
        }
    }
    if (code == ALX_OK) {
        s3_call_status(&call, out);
    }
    s3_call_deinit(&call);
    return code;
}

bool s3_add_encryption(const struct s3 *s3, struct http_headers *headers)
{
    return !conf_bool(s3->conf, CONF_ALLUXIO_UNDERFS_S3_SERVER_SIDE_ENCRYPTION_ENABLED) ||
           http_headers_add(headers, "x-amz-server-side-encryption", "AES256");
}

enum alx_code s3_put(struct s3 *s3, const char *key, const struct buf *data,
                     char out_etag[UFS_CONTENT_HASH_BYTES], struct alx_error *err)
{
    struct ufs_status status;
    struct s3_call call;
    enum alx_code code;

    s3_call_init(&call, s3, "PUT", key);
    code = s3_call_set_body(&call, data) && s3_add_encryption(s3, &call.headers)
               ? s3_call_run(&call, err)
               : out_of_memory(err);
    if (code == ALX_OK && out_etag != NULL) {
        s3_call_status(&call, &status);
        memcpy(out_etag, status.content_hash, sizeof(status.content_hash));
    }
    s3_call_deinit(&call);
    return code;
}

enum alx_code s3_delete(struct s3 *s3, const char *key, struct alx_error *err)
{
    struct s3_call call;
    enum alx_code code;

    s3_call_init(&call, s3, "DELETE", key);
    code = s3_call_finish(&call, err);
    if (code == ALX_NOT_FOUND) { /* most servers report success instead */
        alx_error_clear(err);
        return ALX_OK;
    }
    return code;
}

/* --- Copies --- */

static bool add_source(const struct s3 *s3, const char *from, struct http_headers *headers)
{
    struct buf source = {0};
    bool ok = buf_append(&source, "/", 1) && http_escape(&source, s3->place.bucket, "") &&
              buf_append(&source, "/", 1) && http_escape(&source, from, "/") &&
              buf_text(&source) != NULL &&
              http_headers_add(headers, "x-amz-copy-source", "%s", (const char *)source.data);

    buf_deinit(&source);
    return ok;
}

bool s3_copies_whole(const struct s3 *s3, const struct ufs_status *status)
{
    return status->length_bytes <= COPY_WHOLE_BYTES || !s3->place.dialect->copies_parts;
}

bool s3_call_init_copy(struct s3_call *call, struct s3 *s3, const char *from, const char *to)
{
    s3_call_init(call, s3, "PUT", to);
    call->http.may_take_long = true;
    return add_source(s3, from, &call->headers) && s3_add_encryption(s3, &call->headers);
}

static enum alx_code start_copying_part(struct s3_upload *upload, const char *from,
                                        const char *etag, uint64_t first, uint64_t last,
                                        struct alx_error *err)
{
    struct s3_batch_call *call = s3_upload_part(upload);

    if (call == NULL) {
        return out_of_memory(err);
    }
    if (!add_source(upload->s3, from, &call->call.headers) ||
        !http_headers_add(&call->call.headers, "x-amz-copy-source-if-match", "\"%s\"", etag) ||
        !http_headers_add(&call->call.headers, "x-amz-copy-source-range",
                          "bytes=%" PRIu64 "-%" PRIu64, first, last)) {
        s3_batch_call_free(call);
        return out_of_memory(err);
    }
    call->call.http.may_take_long = true;
    upload->facts.length_bytes += last + 1 - first;
    return s3_batch_start(&upload->batch, call, err);
}

static enum alx_code copy_parts(struct s3 *s3, const char *from, const char *to,
                                const struct ufs_status *status, struct alx_error *err)
{
    uint64_t length = status->length_bytes, step = length / PARTS_MAX + 1;
    struct s3_upload upload;
    enum alx_code code = s3_upload_begin(&upload, s3, to, err);

    if (code != ALX_OK) {
        return code;
    }
    step = step > COPY_PART_BYTES ? step : COPY_PART_BYTES;
    for (uint64_t first = 0; code == ALX_OK && first < length; first += step) {
        code = start_copying_part(&upload, from, status->content_hash, first,
                                  (length - first > step ? first + step : length) - 1, err);
    }
    return s3_upload_end(&upload, code, err);
}

enum alx_code s3_copy(struct s3 *s3, const char *from, const char *to,
                      const struct ufs_status *status, struct alx_error *err)
{
    struct s3_call call;
    enum alx_code code;

    if (!s3_copies_whole(s3, status)) {
        return copy_parts(s3, from, to, status, err);
    }
    code = s3_call_init_copy(&call, s3, from, to) ? s3_call_run(&call, err) : out_of_memory(err);
    s3_call_deinit(&call);
    return code;
}

/* --- Bulk deletes --- */

/* Return true if XML can represent @key. */
static bool is_xml(const char *key)
{
    for (; *key != '\0'; key++) {
        if ((unsigned char)*key < ' ' && *key != '\t') {
            return false;
        }
    }
    return true;
}

static bool add_key(struct buf *out, const char *key)
{
    bool ok = buf_append_text(out, "<Object><Key>");

    for (; ok && *key != '\0'; key++) {
        const char *entity = *key == '<' ? "&lt;" : *key == '>' ? "&gt;" : "&amp;";

        ok = strchr("<>&", *key) != NULL ? buf_append_text(out, entity) : buf_append(out, key, 1);
    }
    return ok && buf_append_text(out, "</Key></Object>");
}

static enum alx_code delete_by_list(struct s3 *s3, const struct s3_entry *entries, size_t count,
                                    struct alx_error *err)
{
    struct buf body = {0};
    bool ok = buf_append_text(&body, "<Delete><Quiet>true</Quiet>");
    struct s3_call call;
    enum alx_code code;

    for (size_t i = 0; ok && i < count; i++) {
        ok = add_key(&body, entries[i].key);
    }
    ok = ok && buf_append_text(&body, "</Delete>");
    s3_call_init(&call, s3, "POST", NULL);
    call.query = "delete=";
    call.http.may_take_long = true;
    code = ok && s3_call_set_body(&call, &body) ? s3_call_run(&call, err) : out_of_memory(err);
    s3_call_deinit(&call);
    buf_deinit(&body);
    return code;
}

struct deletion {
    struct s3_batch_call call;
    struct s3_key key;
};

static enum alx_code delete_one_by_one(struct s3 *s3, const struct s3_entry *entries, size_t count,
                                       struct alx_error *err)
{
    struct s3_batch batch;
    enum alx_code code = ALX_OK;

    s3_batch_init(&batch, s3->parallel);
    for (size_t i = 0; code == ALX_OK && i < count; i++) {
        struct deletion *one = calloc(1, sizeof(*one));

        if (one == NULL) {
            code = out_of_memory(err);
            break;
        }
        (void)snprintf(one->key.text, sizeof(one->key.text), "%s", entries[i].key);
        s3_call_init(&one->call.call, s3, "DELETE", one->key.text);
        code = s3_batch_start(&batch, &one->call, err);
    }
    return s3_batch_end(&batch, code, err);
}

enum alx_code s3_delete_many(struct s3 *s3, const struct s3_entry *entries, size_t count,
                             struct alx_error *err)
{
    bool listed = s3->place.dialect->deletes_many &&
                  conf_bool(s3->conf, CONF_ALLUXIO_UNDERFS_S3_BULK_DELETE_ENABLED);

    for (size_t i = 0; listed && i < count; i++) {
        listed = is_xml(entries[i].key);
    }
    if (count == 0) {
        return ALX_OK;
    }
    return listed ? delete_by_list(s3, entries, count, err)
                  : delete_one_by_one(s3, entries, count, err);
}

/* --- Listings --- */

static bool add_parameter(struct buf *query, const char *name, const char *value)
{
    return buf_printf(query, "%s%s=", query->length_bytes > 0 ? "&" : "", name) &&
           http_escape(query, value, "");
}

/* Build the query, with parameters sorted by name as signing requires. */
static bool make_query(const struct s3 *s3, const struct s3_listing *listing, const char *from,
                       struct buf *out)
{
    bool first = conf_bool(s3->conf, CONF_ALLUXIO_UNDERFS_S3_LIST_OBJECTS_V1);
    const char *after = from == NULL ? listing->after : NULL;
    char entries[16];

    (void)snprintf(entries, sizeof(entries), "%u",
                   listing->page_entries > 0 ? listing->page_entries : s3->page_entries);
    return (first || from == NULL || add_parameter(out, "continuation-token", from)) &&
           (!listing->flat || add_parameter(out, "delimiter", "/")) &&
           add_parameter(out, "encoding-type", "url") &&
           (first ? from == NULL || add_parameter(out, "marker", from)
                  : add_parameter(out, "list-type", "2")) &&
           (!first || after == NULL || add_parameter(out, "marker", after)) &&
           add_parameter(out, "max-keys", entries) &&
           add_parameter(out, "prefix", listing->prefix) &&
           (first || after == NULL || add_parameter(out, "start-after", after)) &&
           buf_text(out) != NULL;
}

/* Drop keys outside @prefix, which some servers return. */
static void drop_foreign_keys(const char *prefix, struct s3_page *page)
{
    size_t bytes = strlen(prefix), kept = 0;

    for (size_t i = 0; i < page->count; i++) {
        if (strncmp(page->entries[i].key, prefix, bytes) == 0) {
            page->entries[kept++] = page->entries[i];
        }
    }
    page->count = kept;
}

/* Detect the server type. Without a delimiter, many SeaweedFS versions omit empty directories, and
 * some omit whole trees. */
static void note_server(struct s3 *s3, const struct s3_call *call)
{
    const char *server = http_headers_get(&call->http.response_headers, "Server");

    if (server != NULL && strncmp(server, "SeaweedFS", strlen("SeaweedFS")) == 0) {
        atomic_store(&s3->base.no_trees, true);
        atomic_store(&s3->seaweedfs, true);
    } else if (server != NULL && strncmp(server, "MinIO", strlen("MinIO")) == 0) {
        atomic_store(&s3->minio, true);
    }
}

static void wrap_listing_error(const struct s3 *s3, const struct s3_listing *listing,
                               struct alx_error *err)
{
    (void)alx_wrap(err, "listing %s://%s/%.200s", s3->place.dialect->scheme, s3->place.bucket,
                   listing->prefix);
}

/* Fetch one page, the first if @from is NULL. */
static enum alx_code fetch_page(struct s3 *s3, const struct s3_listing *listing, const char *from,
                                struct arena *arena, struct s3_page *out, struct alx_error *err)
{
    struct buf query = {0};
    struct s3_call call;
    enum alx_code code;

    s3_call_init(&call, s3, "GET", NULL);
    call.query = make_query(s3, listing, from, &query) ? (const char *)query.data : NULL;
    code = call.query != NULL ? s3_call_run(&call, err) : out_of_memory(err);
    if (code == ALX_OK) {
        note_server(s3, &call);
        code = s3_parse_page(&call.http.answer, arena, out, err);
        if (code == ALX_OK) {
            drop_foreign_keys(listing->prefix, out);
        } else {
            wrap_listing_error(s3, listing, err);
        }
    }
    s3_call_deinit(&call);
    buf_deinit(&query);
    return code;
}

/* Return true if @page is sorted and starts after @last, and update @last. A server that walks real
 * directories sorts "a/b" before "a.b/c". Others repeat a page or start at the wrong key. */
static bool continues_in_order(const struct s3_page *page, struct s3_key *last)
{
    if (page->count == 0) {
        return true;
    }
    if (!page->ordered || strcmp(page->entries[0].key, last->text) <= 0) {
        return false;
    }
    (void)snprintf(last->text, sizeof(last->text), "%s", page->entries[page->count - 1].key);
    return true;
}

static enum alx_code fail_unordered(struct s3 *s3, const struct s3_listing *listing,
                                    struct alx_error *err)
{
    if (!atomic_exchange(&s3->base.no_trees, true)) {
        LOG_INFO("event=keys_unordered ufs=%s action=list_directories_one_by_one",
                 log_text(s3->base.uri));
    }
    (void)alx_fail(err, ALX_UNAVAILABLE, "the server sends keys out of their order");
    wrap_listing_error(s3, listing, err);
    return ALX_UNAVAILABLE;
}

enum alx_code s3_list_keys(struct s3 *s3, const struct s3_listing *listing, s3_page_fn visit,
                           void *context, struct alx_error *err)
{
    struct arena *arena = arena_new(HTTP_RESPONSE_BYTES_MAX * 2u);
    struct buf from = {0};
    struct s3_page page = {0};
    struct s3_key last = {""};
    enum alx_code code;

    if (arena == NULL) {
        return out_of_memory(err);
    }
    if (listing->after != NULL) {
        (void)snprintf(last.text, sizeof(last.text), "%s", listing->after);
    }
    do {
        arena_reset(arena);
        code = fetch_page(s3, listing, from.length_bytes > 0 ? (const char *)from.data : NULL,
                          arena, &page, err);
        if (code == ALX_OK && listing->ordered && !continues_in_order(&page, &last)) {
            code = fail_unordered(s3, listing, err);
        }
        if (code == ALX_OK && listing->flat) {
            code = s3_drop_deleted_directories(s3, &page, err);
        }
        if (code != ALX_OK || !visit(context, page.entries, page.count) || page.next == NULL) {
            break;
        }
        if (page.next[0] == '\0' ||
            (from.length_bytes > 0 && strcmp(page.next, (const char *)from.data) == 0)) {
            code = alx_fail(err, ALX_UNAVAILABLE, "the server sends the same page again");
            wrap_listing_error(s3, listing, err);
            break;
        }
        buf_clear(&from);
        if (!buf_append_text(&from, page.next) || buf_text(&from) == NULL) {
            code = out_of_memory(err);
        }
    } while (code == ALX_OK);
    buf_deinit(&from);
    arena_free(arena);
    return code;
}
