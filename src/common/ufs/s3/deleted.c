/* In a versioned bucket, MinIO keeps listing directories whose objects were all deleted. Each
 * listed directory is therefore probed for its first key. */
#include <stdlib.h>

#include "common/base/clock.h"
#include "common/http/text.h"
#include "common/ufs/s3/s3_internal.h"

#define VERSIONS_MS 60000u /* how long the versioning state is cached */

struct first_key {
    struct s3_batch_call call;
    struct buf query;
    const char **directory; /* set to NULL if the directory is empty */
};

static enum alx_code out_of_memory(struct alx_error *err)
{
    return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "listing directories: out of memory");
}

/* Find out whether the bucket is versioned. If the query is denied, assume it is: that is slower
 * but always correct. */
static enum alx_code keeps_versions(struct s3 *s3, bool *out, struct alx_error *err)
{
    uint64_t now_ms = clock_mono_ms(clock_real());
    uint64_t checked_ms = atomic_load(&s3->versions_checked_ms);
    struct alx_error refused = {0};
    struct s3_call call;
    enum alx_code code;
    char status[16];

    if (checked_ms != 0 && now_ms - checked_ms < VERSIONS_MS) {
        *out = atomic_load(&s3->versions);
        return ALX_OK;
    }
    s3_call_init(&call, s3, "GET", NULL);
    call.query = "versioning=";
    code = s3_call_run(&call, &refused);
    if (code == ALX_OK || code == ALX_PERMISSION_DENIED) {
        /* Enabled or Suspended */
        *out = code != ALX_OK || s3_xml_text(&call.http.answer, "Status", status, sizeof(status));
        atomic_store(&s3->versions, *out);
        atomic_store(&s3->versions_checked_ms, now_ms);
        code = ALX_OK;
    } else if (err != NULL) {
        *err = refused;
    }
    s3_call_deinit(&call);
    return code;
}

/* Called under the batch's lock. */
static void note_first_key(struct s3_batch_call *call)
{
    struct first_key *first = container_of(call, struct first_key, call);
    char key[3 * S3_KEY_BYTES_MAX + 1]; /* escaped */

    if (!s3_xml_text(&call->call.http.answer, "Key", key, sizeof(key))) {
        *first->directory = NULL;
    }
}

static void release_query(struct s3_batch_call *call)
{
    buf_deinit(&container_of(call, struct first_key, call)->query);
}

static enum alx_code request_first_key(struct s3 *s3, struct s3_batch *batch,
                                       const char **directory, struct alx_error *err)
{
    struct first_key *first = calloc(1, sizeof(*first));

    if (first == NULL) {
        return out_of_memory(err);
    }
    s3_call_init(&first->call.call, s3, "GET", NULL);
    first->call.succeeded = note_first_key;
    first->call.release = release_query;
    first->directory = directory;
    if (!buf_append_text(&first->query, "encoding-type=url&list-type=2&max-keys=1&prefix=") ||
        !http_escape(&first->query, *directory, "") || buf_text(&first->query) == NULL) {
        s3_batch_call_free(&first->call);
        return out_of_memory(err);
    }
    first->call.call.query = (const char *)first->query.data;
    return s3_batch_start(batch, &first->call, err);
}

enum alx_code s3_drop_deleted_directories(struct s3 *s3, struct s3_page *page,
                                          struct alx_error *err)
{
    size_t directories = 0, kept = 0;
    enum alx_code code;
    struct s3_batch batch;
    bool versions = false;

    for (size_t i = 0; i < page->count; i++) {
        directories += page->entries[i].prefix;
    }
    if (!atomic_load(&s3->minio) || directories == 0) {
        return ALX_OK;
    }
    code = keeps_versions(s3, &versions, err);
    if (code != ALX_OK || !versions) {
        return code;
    }
    s3_batch_init(&batch, s3->parallel);
    for (size_t i = 0; code == ALX_OK && i < page->count; i++) {
        if (page->entries[i].prefix) {
            code = request_first_key(s3, &batch, &page->entries[i].key, err);
        }
    }
    code = s3_batch_end(&batch, code, err);
    for (size_t i = 0; i < page->count; i++) {
        if (page->entries[i].key != NULL) {
            page->entries[kept++] = page->entries[i];
        }
    }
    page->count = kept;
    return code;
}
