/* Aborts a mount's multipart uploads that exceed the configured age. Killed writers leave such
 * uploads behind; they are invisible but still billed. */
#include <string.h>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/http/text.h"
#include "common/ufs/s3/s3_internal.h"

#define PAGE_BYTES_MAX (32u << 20)

struct upload {
    struct upload *next;
    const char *key, *id;
    int64_t begun_s;
};

struct upload_page {
    struct arena *arena;
    struct upload *first;
    struct upload now;
    const char *next_key, *next_id;
    bool truncated, escaped;
};

static bool parse_upload_element(void *context, const char *parent, const char *name, char *text)
{
    struct upload_page *page = context;
    const char **out = NULL;

    if (strcmp(parent, "Upload") == 0) {
        if (strcmp(name, "Initiated") == 0) {
            page->now.begun_s = s3_parse_time(text);
        }
        out = strcmp(name, "Key") == 0        ? &page->now.key
              : strcmp(name, "UploadId") == 0 ? &page->now.id
                                              : NULL;
    } else if (strcmp(name, "Upload") == 0) {
        struct upload *upload = arena_alloc(page->arena, sizeof(*upload));

        if (upload == NULL) {
            return false;
        }
        *upload = page->now;
        upload->next = page->first;
        page->first = upload;
        page->now = (struct upload){0};
    } else if (strcmp(name, "IsTruncated") == 0) {
        page->truncated = strcmp(text, "true") == 0;
    } else if (strcmp(name, "EncodingType") == 0) {
        page->escaped = strcmp(text, "url") == 0;
    } else {
        out = strcmp(name, "NextKeyMarker") == 0        ? &page->next_key
              : strcmp(name, "NextUploadIdMarker") == 0 ? &page->next_id
                                                        : NULL;
    }
    if (out != NULL) {
        *out = arena_strdup(page->arena, text);
        return *out != NULL;
    }
    return true;
}

/* Fetch the page of uploads that follows @from, or the first if @from is NULL. */
static enum alx_code list_uploads(struct s3 *s3, const struct upload_page *from,
                                  struct upload_page *out, struct alx_error *err)
{
    struct buf query = {0};
    struct s3_call call;
    bool ok = buf_append_text(&query, "encoding-type=url&key-marker=") &&
              http_escape(&query, from != NULL ? from->next_key : "", "") &&
              buf_append_text(&query, "&max-uploads=1000&prefix=") &&
              http_escape(&query, s3->place.prefix, "") &&
              buf_append_text(&query, "&upload-id-marker=") &&
              http_escape(&query, from != NULL ? from->next_id : "", "") &&
              buf_append_text(&query, "&uploads=") && buf_text(&query) != NULL;
    enum alx_code code;

    s3_call_init(&call, s3, "GET", NULL);
    call.query = (const char *)query.data;
    code = ok ? s3_call_run(&call, err) : alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    if (code == ALX_OK) {
        code = s3_xml_parse(&call.http.answer, parse_upload_element, out, err);
    }
    s3_call_deinit(&call);
    buf_deinit(&query);
    return code;
}

static enum alx_code abort_old_uploads(struct s3 *s3, const struct upload_page *page,
                                       int64_t before_s, unsigned *count, struct alx_error *err)
{
    enum alx_code code = ALX_OK;

    for (const struct upload *upload = page->first; code == ALX_OK && upload != NULL;
         upload = upload->next) {
        struct s3_upload_state facts = {0};
        char *key = (char *)(uintptr_t)upload->key; /* our copy in the arena */

        if (upload->key == NULL || upload->id == NULL || upload->begun_s == 0 ||
            upload->begun_s >= before_s || !s3_escape_id(upload->id, facts.id) ||
            (page->escaped && !s3_unescape_key(key))) {
            continue;
        }
        code = s3_upload_abort(s3, key, &facts, err);
        *count += code == ALX_OK;
    }
    return code;
}

enum alx_code s3_clean_up(struct ufs *ufs, struct alx_error *err)
{
    struct s3 *s3 = container_of(ufs, struct s3, base);
    int64_t age_ms = conf_ms(s3->conf, CONF_ALLUXIO_UNDERFS_S3_INTERMEDIATE_UPLOAD_CLEAN_AGE);
    int64_t before_s = (clock_wall_ms(clock_real()) - age_ms) / 1000;
    struct upload_page before = {0}, page = {0};
    unsigned count = 0;
    enum alx_code code;

    do {
        page = (struct upload_page){.arena = arena_new(PAGE_BYTES_MAX)};
        code = page.arena != NULL
                   ? list_uploads(s3, before.arena != NULL ? &before : NULL, &page, err)
                   : alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
        if (code == ALX_OK) {
            code = abort_old_uploads(s3, &page, before_s, &count, err);
        }
        arena_free(before.arena);
        before = page;
    } while (code == ALX_OK && page.truncated && page.next_key != NULL && page.next_id != NULL);
    arena_free(before.arena);
    if (count > 0) {
        LOG_INFO("event=old_uploads_removed ufs=%s count=%u", log_text(ufs->uri), count);
    }
    return code;
}
