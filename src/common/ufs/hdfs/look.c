/* HDFS lookups and listings. */
#include <pthread.h>
#include <stdio.h>
#include <string.h>

#include "common/base/clock.h"
#include "common/base/map.h"
#include "common/ufs/hdfs/hdfs_internal.h"

#define LISTING_BYTES_MAX (512u << 20) /* HttpFS does not paginate; about two million files */

enum alx_code hdfs_stat(struct ufs *base, const char *path, struct ufs_status *out,
                        struct alx_error *err)
{
    struct hdfs_ufs *ufs = hdfs_of(base);
    struct hdfs_call call;
    enum alx_code code;

    hdfs_call_init(&call, ufs, "GET", "op=GETFILESTATUS", path);
    code = hdfs_call_run(&call, "looking up", err);
    if (code == ALX_OK) {
        code = hdfs_reply_status(hdfs_call_reply(&call), out, err);
    }
    if (code == ALX_NOT_FOUND && strcmp(path, "/") == 0) {
        code = alx_fail(err, ALX_UNAVAILABLE, "%.300s, which was mounted, is not in HDFS any more",
                        ufs->address.root);
    }
    hdfs_call_deinit(&call);
    return code;
}

struct listing {
    struct hdfs_call call;
    struct sink sink;
    struct buf page;
};

static bool append_listing(struct sink *sink, uint64_t at, const void *data, size_t bytes)
{
    struct listing *listing = container_of(sink, struct listing, sink);

    if (at == 0) { /* discard a truncated earlier attempt */
        buf_clear(&listing->page);
    }
    return listing->page.length_bytes + bytes <= LISTING_BYTES_MAX &&
           buf_append(&listing->page, data, bytes);
}

/* List the page that follows the name @out->last. */
static enum alx_code list_page(struct hdfs_ufs *ufs, const char *path, ufs_visit_fn visit,
                               void *context, struct hdfs_page *out, struct alx_error *err)
{
    struct listing listing = {.sink = {append_listing}};
    enum alx_code code;

    hdfs_call_init(&listing.call, ufs, "GET", "op=LISTSTATUS_BATCH", path);
    listing.call.request.sink = &listing.sink;
    if (out->last[0] != '\0') {
        hdfs_call_add(&listing.call, "startafter", out->last);
    }
    code = hdfs_call_run(&listing.call, "listing", err);
    if (code == ALX_CANCELLED) { /* by append_listing() */
        code = alx_fail(
            err, ALX_RESOURCE_EXHAUSTED,
            "listing %.300s: too large for memory; unlike WebHDFS, HttpFS does not paginate", path);
    }
    if (code == ALX_OK) {
        struct hdfs_reply answer = {(const char *)listing.page.data, listing.page.length_bytes};

        code = hdfs_reply_page(answer, visit, context, out, err);
        if (code != ALX_OK) {
            code = alx_wrap(err, "listing %.300s", path);
        }
    }
    hdfs_call_deinit(&listing.call);
    buf_deinit(&listing.page);
    return code;
}

enum alx_code hdfs_list_all(struct hdfs_ufs *ufs, const char *path, ufs_visit_fn visit,
                            void *context, struct alx_error *err)
{
    struct hdfs_page page = {0};
    struct ufs_status status;
    enum alx_code code;

    do {
        char after[LIMIT_NAME_BYTES + 1];

        memcpy(after, page.last, sizeof(after));
        code = list_page(ufs, path, visit, context, &page, err);
        if (code == ALX_OK && page.left > 0 && strcmp(page.last, after) == 0) {
            code = alx_fail(err, ALX_UNAVAILABLE,
                            "listing %.300s: the server gives the same page again", path);
        }
        /* HttpFS lists a file as an empty directory. */
        if (code == ALX_OK && page.count == 0 && after[0] == '\0') {
            code = hdfs_stat(&ufs->base, path, &status, err);
            if (code == ALX_OK && status.type != UFS_DIRECTORY) {
                code = alx_fail_posix(err, ALX_NOT_FOUND, ENOTDIR, "listing %.300s: it is a file",
                                      path);
            }
        }
    } while (code == ALX_OK && page.left > 0 && !page.stopped);
    return code;
}

/* Return true if a hidden file has not changed for leftovers_ms since it was first seen. HDFS has
 * no ctime, and a hidden file's mtime is that of the file it was or will become. On a slot
 * collision the newer sighting wins. */
static bool is_leftover(struct hdfs_ufs *ufs, const char *name, const struct ufs_status *status)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    uint64_t hash = hash_bytes(name, strlen(name)), now_ms = clock_mono_ms(clock_real());
    struct hdfs_sighting *seen = &ufs->sightings[hash % HDFS_SIGHTINGS];
    bool old;

    hash ^= status->length_bytes + (uint64_t)status->mtime_ns;
    (void)pthread_mutex_lock(&lock);
    if (seen->hash != hash) {
        *seen = (struct hdfs_sighting){.hash = hash, .first_ms = now_ms};
    }
    old = now_ms >= seen->first_ms + ufs->base.leftovers_ms;
    (void)pthread_mutex_unlock(&lock);
    return old;
}

struct filter {
    struct hdfs_ufs *ufs;
    const char *path;
    ufs_visit_fn visit;
    void *context;
};

static bool filter_entry(void *context, const char *name, const struct ufs_status *status)
{
    const struct filter *filter = context;
    char file[LIMIT_PATH_BYTES + LIMIT_NAME_BYTES + 2];
    struct alx_error ignored; /* the next listing tries again */

    if (!ufs_is_temporary(name)) {
        return filter->visit(filter->context, name, status);
    }
    if (filter->ufs->base.leftovers_ms > 0 && status->type == UFS_FILE &&
        is_leftover(filter->ufs, name, status)) {
        (void)snprintf(file, sizeof(file), "%s/%s", filter->path[1] == '\0' ? "" : filter->path,
                       name);
        (void)!hdfs_delete(filter->ufs, file, &ignored);
    }
    return true;
}

enum alx_code hdfs_list(struct ufs *base, const char *path, ufs_visit_fn visit, void *context,
                        struct alx_error *err)
{
    struct filter filter = {hdfs_of(base), path, visit, context};

    return hdfs_list_all(hdfs_of(base), path, filter_entry, &filter, err);
}
