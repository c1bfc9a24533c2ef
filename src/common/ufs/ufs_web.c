/* Read-only driver for web servers: http://host/path and https://host/path. A directory is listed
 * by parsing its index page and sending concurrent HEAD requests for the file lengths. A path is a
 * directory if the server redirects it to the same path with a trailing slash.
 *
 * A reader sends no request before its first read. The first reply fixes the version; a later reply
 * with another version is ABORTED. */
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/array.h"
#include "common/base/chars.h"
#include "common/base/latch.h"
#include "common/base/log.h"
#include "common/base/map.h"
#include "common/base/times.h"
#include "common/http/http.h"
#include "common/http/text.h"
#include "common/ufs/ufs_driver.h"
#include "common/ufs/ufs_web_page.h"

#define REDIRECTS_MAX 5u
#define HEADS_AT_ONCE 1000u /* per listing, over fewer connections */

struct web_ufs {
    struct ufs base;
    struct http *http;
    struct http_retry retry;
    struct conf *conf; /* mount configuration; owns the strings in @marks */
    struct web_page_marks marks;
    char *url; /* root URL, without a trailing slash */
};

static struct web_ufs *web_of(struct ufs *ufs)
{
    return container_of(ufs, struct web_ufs, base);
}

/* --- Requests and redirects --- */

struct web_request {
    struct http_request http; /* the caller sets method and destination */
    struct web_ufs *ufs;
    void (*done)(struct web_request *request); /* http.error: no reply, or too many redirects */
    bool is_directory;                         /* redirected to add a trailing slash */
    bool any_length;                           /* HEAD: only the status code matters */
    unsigned redirects;
    struct buf url;
    char first_byte;
};

static void deinit_request(struct web_request *request)
{
    http_request_deinit(&request->http);
    buf_deinit(&request->url);
}

/* Return true if @location only appends a slash to @url. Compare just the last component,
 * unescaped, because servers vary in escaping and may use another host name. */
static bool adds_slash(const char *url, const char *location)
{
    const char *name = strrchr(url, '/') + 1;
    size_t end = strcspn(location, "?#"), begin;
    char *ours = strdup(name), *theirs;
    bool same;

    if (end < 2 || location[end - 1] != '/' || name[0] == '\0') {
        free(ours);
        return false;
    }
    for (begin = end - 1; begin > 0 && location[begin - 1] != '/'; begin--) {
    }
    theirs = strndup(location + begin, end - 1 - begin);
    same = ours != NULL && theirs != NULL && http_unescape(ours) && http_unescape(theirs) &&
           strcmp(ours, theirs) == 0;
    free(ours);
    free(theirs);
    return same;
}

static enum alx_code follow_redirect(struct web_request *request, const char *location,
                                     struct alx_error *err)
{
    struct buf url = {0};

    if (request->redirects++ == REDIRECTS_MAX) {
        return alx_fail(err, ALX_UNAVAILABLE, "too many redirects");
    }
    if (!http_resolve(&url, request->http.url, location) || buf_text(&url) == NULL) {
        buf_deinit(&url);
        return alx_fail(err, ALX_UNAVAILABLE, "the server redirects to an invalid URL");
    }
    buf_deinit(&request->url);
    request->url = url;
    request->http.url = buf_text(&request->url);
    return http_start(request->ufs->http, &request->http, err);
}

/* Get the length with a one-byte GET. Apache's HEAD reply has no length for an empty file. */
static enum alx_code request_first_byte(struct web_request *request, struct alx_error *err)
{
    struct http_request *http = &request->http;

    http->method = "GET";
    http->ranged = true;
    http->data = &request->first_byte;
    http->data_bytes = 1;
    return http_start(request->ufs->http, http, err);
}

static void handle_reply(struct http_request *http)
{
    struct web_request *request = container_of(http, struct web_request, http);
    const char *location =
        http->status / 100 == 3 ? http_headers_get(&http->response_headers, "Location") : NULL;
    bool is_head = strcmp(http->method, "HEAD") == 0, again = false;
    enum alx_code code = http->error.code;
    struct alx_error err;

    if (code == ALX_OK && location != NULL) {
        request->is_directory = adds_slash(http->url, location);
        again = !request->is_directory;
        code = again ? follow_redirect(request, location, &err) : ALX_OK;
    } else if (code == ALX_OK && is_head && !request->any_length && http->status == 200 &&
               http->whole_bytes == HTTP_LENGTH_UNKNOWN) {
        again = true;
        code = request_first_byte(request, &err);
    }
    if (again && code == ALX_OK) {
        return;
    }
    if (again) {
        http->error = err;
    }
    request->done(request);
}

/* Start a request for UFS path @path. @suffix is "/" to get its index page. If this fails, @done is
 * never called. */
static enum alx_code start_request(struct web_ufs *ufs, struct web_request *request,
                                   const char *path, const char *suffix, struct alx_error *err)
{
    request->ufs = ufs;
    request->http.done = handle_reply;
    request->http.retry = &ufs->retry;
    if (!buf_append_text(&request->url, ufs->url) || !http_escape(&request->url, path, "/") ||
        !buf_append_text(&request->url, suffix) || buf_text(&request->url) == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "a web request: out of memory");
    }
    request->http.url = buf_text(&request->url);
    return http_start(ufs->http, &request->http, err);
}

/* --- Synchronous requests --- */

struct waited_request {
    struct web_request web;
    struct latch *latch;
};

static void end_waited(struct web_request *request)
{
    latch_done(container_of(request, struct waited_request, web)->latch);
}

static enum alx_code start_waited(struct web_ufs *ufs, struct latch *latch,
                                  struct waited_request *request, const char *path,
                                  const char *suffix, struct alx_error *err)
{
    enum alx_code code;

    request->latch = latch;
    request->web.done = end_waited;
    latch_add(latch);
    code = start_request(ufs, &request->web, path, suffix, err);
    if (code != ALX_OK) {
        latch_done(latch);
    }
    return code;
}

/* Start @request and wait for it. Returns OK if there is a reply, with any status. */
static enum alx_code run_request(struct web_ufs *ufs, struct waited_request *request,
                                 const char *path, const char *suffix, struct alx_error *err)
{
    struct latch latch;
    enum alx_code code;

    latch_init(&latch, 0);
    code = start_waited(ufs, &latch, request, path, suffix, err);
    latch_wait(&latch, 0);
    request->latch = NULL;
    return code == ALX_OK ? ufs_pass_error(&request->web.http.error, err) : code;
}

/* --- Confirming a 404 --- */

/* Decide whether to trust a 404, given the reply @root to a HEAD of the root. A proxy whose backend
 * is down returns 404 for everything. Returns NOT_FOUND, leaving @err unchanged, if the root
 * exists. */
static enum alx_code check_root_reply(const struct http_request *root, struct alx_error *err)
{
    enum alx_code code = http_check(root, NULL);

    if (root->error.code != ALX_OK) {
        return ufs_pass_error(&root->error, err);
    }
    if (code == ALX_NOT_FOUND || (code == ALX_UNAVAILABLE && root->status / 100 != 3)) {
        return alx_fail(err, ALX_UNAVAILABLE,
                        "the server answers with status %d for the mounted directory itself",
                        root->status);
    }
    return ALX_NOT_FOUND;
}

static enum alx_code confirm_absence(struct web_ufs *ufs, struct alx_error *err)
{
    struct waited_request request = {.web = {.http.method = "HEAD", .any_length = true}};
    enum alx_code code = run_request(ufs, &request, "", "/", err);

    if (code == ALX_OK) {
        code = check_root_reply(&request.web.http, err);
    }
    deinit_request(&request.web);
    return code;
}

/* --- Statuses --- */

static const struct ufs_status directory_status = {.type = UFS_DIRECTORY, .mode = 0555};

/* Parse a file's status from the reply headers. FAILED_PRECONDITION: the reply has no length. */
static enum alx_code read_status(const struct http_request *http, struct ufs_status *out,
                                 struct alx_error *err)
{
    const char *modified = http_headers_get(&http->response_headers, "Last-Modified");
    const char *version = http_headers_get(&http->response_headers, "ETag");
    int64_t modified_s = 0;

    if (http->whole_bytes > INT64_MAX) {
        return alx_fail(err, ALX_FAILED_PRECONDITION, "the server does not report the file length");
    }
    if (modified == NULL || !http_parse_date(modified, &modified_s)) {
        modified_s = 0;
    }
    version = version != NULL ? version : modified != NULL ? modified : "";
    if (strncmp(version, "W/", 2) == 0) {
        version += 2; /* Apache marks the same ETag as weak for the first second */
    }
    *out = (struct ufs_status){
        .type = UFS_FILE,
        .length_bytes = http->whole_bytes,
        .mtime_ns = times_from_ms(modified_s * 1000, 0),
        .mode = 0444,
    };
    (void)snprintf(out->content_hash, sizeof(out->content_hash), "%" PRIx64 "-%016" PRIx64,
                   out->length_bytes, hash_bytes(version, strlen(version)));
    return ALX_OK;
}

/* Convert the reply to a HEAD into a status. */
static enum alx_code parse_head_reply(const struct web_request *request, struct ufs_status *out,
                                      struct alx_error *err)
{
    if (request->http.error.code != ALX_OK) {
        return ufs_pass_error(&request->http.error, err);
    }
    if (request->is_directory) {
        *out = directory_status;
        return ALX_OK;
    }
    return http_check(&request->http, err) == ALX_OK ? read_status(&request->http, out, err)
                                                     : err->code;
}

static enum alx_code web_stat(struct ufs *base, const char *path, struct ufs_status *out,
                              struct alx_error *err)
{
    struct web_ufs *ufs = web_of(base);
    struct waited_request request = {.web.http.method = "HEAD"};
    enum alx_code code;

    if (strcmp(path, "/") == 0) {
        *out = directory_status; /* checked when the UFS was opened */
        return ALX_OK;
    }
    code = run_request(ufs, &request, path, "", err);
    if (code == ALX_OK) {
        code = parse_head_reply(&request.web, out, err);
    }
    deinit_request(&request.web);
    if (code == ALX_NOT_FOUND) {
        code = confirm_absence(ufs, err);
    }
    return code == ALX_OK ? ALX_OK : alx_wrap(err, "%.200s", path);
}

/* --- Listings --- */

struct child {
    char *name;
    bool is_directory;
};

struct listing {
    struct map seen; /* set of names */
    struct child *children;
    size_t count, capacity;
    bool out_of_memory;
};

static void deinit_listing(struct listing *listing)
{
    for (size_t i = 0; i < listing->count; i++) {
        free(listing->children[i].name);
    }
    free(listing->children);
    map_deinit(&listing->seen);
}

static bool note_name(void *context, const char *name, bool is_directory)
{
    struct listing *listing = context;
    size_t length = strlen(name);
    char *copy = NULL;

    if (length > LIMIT_NAME_BYTES || map_get_text(&listing->seen, name, length) != NULL) {
        return true;
    }
    if (ARRAY_RESERVE(listing->children, listing->capacity, listing->count + 1)) {
        copy = strdup(name);
        listing->children[listing->count++] = (struct child){copy, is_directory};
    }
    listing->out_of_memory = copy == NULL || !map_put_text(&listing->seen, copy, length, copy);
    return !listing->out_of_memory;
}

/* Collect the names on an index page. */
static enum alx_code read_page(struct web_ufs *ufs, struct http_request *http,
                               struct listing *listing, struct alx_error *err)
{
    const char *path = strstr(http->url, "://") + 3;
    char *html = (char *)(uintptr_t)buf_text(&http->answer);
    char *plain = strdup(path + strcspn(path, "/"));
    enum alx_code code = ALX_OK;

    if (html == NULL || plain == NULL) {
        listing->out_of_memory = true;
    } else {
        plain[strcspn(plain, "?#")] = '\0';
        if (!http_unescape(plain) || !web_page_read(html, plain, &ufs->marks, note_name, listing)) {
            code = alx_fail(err, ALX_PERMISSION_DENIED,
                            "the server shows a page, but no listing "
                            "(alluxio.underfs.web.titles sets the accepted title prefixes)");
        }
    }
    free(plain);
    return listing->out_of_memory ? alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory") : code;
}

static enum alx_code list_names(struct web_ufs *ufs, const char *path, struct listing *listing,
                                struct alx_error *err)
{
    struct waited_request request = {.web.http.method = "GET"};
    struct http_request *http = &request.web.http;
    enum alx_code code = run_request(ufs, &request, strcmp(path, "/") == 0 ? "" : path, "/", err);

    if (code == ALX_OK) {
        code = http_check(http, err);
    }
    if (code == ALX_OK) {
        code = read_page(ufs, http, listing, err);
    }
    if (code == ALX_PERMISSION_DENIED) { /* a custom page, or 403 because indexes are disabled */
        err->posix = UFS_ERRNO_UNLISTED;
    }
    deinit_request(&request.web);
    return code;
}

/* A batch of children and their HEAD requests. */
struct heads {
    struct web_ufs *ufs;
    const char *path; /* the parent directory */
    const struct child *children;
    size_t count;
    struct waited_request *requests; /* one for each child */
};

static enum alx_code send_heads(struct heads *heads, struct alx_error *err)
{
    struct latch latch;
    enum alx_code code = ALX_OK;

    latch_init(&latch, 0);
    for (size_t i = 0; i < heads->count && code == ALX_OK; i++) {
        char child_path[LIMIT_PATH_BYTES + LIMIT_NAME_BYTES + 2];

        heads->requests[i] = (struct waited_request){.web.http.method = "HEAD"};
        if (!heads->children[i].is_directory) {
            (void)snprintf(child_path, sizeof(child_path), "%s/%s",
                           strcmp(heads->path, "/") == 0 ? "" : heads->path,
                           heads->children[i].name);
            code = start_waited(heads->ufs, &latch, &heads->requests[i], child_path, "", err);
        }
    }
    latch_wait(&latch, 0);
    return code;
}

/* Confirm any 404 in the batch. The server may have gone down since it sent the page. */
static enum alx_code confirm_heads(const struct heads *heads, struct alx_error *err)
{
    for (size_t i = 0; i < heads->count; i++) {
        if (http_check(&heads->requests[i].web.http, NULL) == ALX_NOT_FOUND) {
            return confirm_absence(heads->ufs, err) == ALX_NOT_FOUND ? ALX_OK : err->code;
        }
    }
    return ALX_OK;
}

/* Get the status of child @i. NOT_FOUND means omit it from the listing. */
static enum alx_code get_child_status(const struct heads *heads, size_t i, struct ufs_status *out,
                                      struct alx_error *err)
{
    static _Atomic long long last_ms;
    enum alx_code code;

    if (heads->children[i].is_directory) {
        *out = directory_status;
        return ALX_OK;
    }
    code = parse_head_reply(&heads->requests[i].web, out, err);
    if (code != ALX_PERMISSION_DENIED && code != ALX_FAILED_PRECONDITION) {
        return code;
    }
    if (log_every(&last_ms, 60000)) {
        LOG_WARN("event=web_entry_skipped ufs=\"%s\" path=\"%s\" name=\"%s\" reason=\"%s\"",
                 log_text(heads->ufs->url), log_text(heads->path),
                 log_text(heads->children[i].name), log_text(err->message));
    }
    return ALX_NOT_FOUND;
}

/* Visit the batch. Sets *stopped if @visit returns false. */
static enum alx_code visit_heads(const struct heads *heads, ufs_visit_fn visit, void *context,
                                 bool *stopped, struct alx_error *err)
{
    for (size_t i = 0; i < heads->count && !*stopped; i++) {
        struct ufs_status status;
        enum alx_code code = get_child_status(heads, i, &status, err);

        if (code == ALX_OK) {
            *stopped = !visit(context, heads->children[i].name, &status);
        } else if (code != ALX_NOT_FOUND) {
            return alx_wrap(err, "%.200s", heads->children[i].name);
        }
    }
    return ALX_OK;
}

static enum alx_code visit_children(struct web_ufs *ufs, const char *path,
                                    const struct listing *listing, ufs_visit_fn visit,
                                    void *context, struct alx_error *err)
{
    struct waited_request *requests = calloc(HEADS_AT_ONCE, sizeof(*requests));
    enum alx_code code = ALX_OK;
    bool stopped = false;

    if (requests == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    for (size_t i = 0; i < listing->count && code == ALX_OK && !stopped; i += HEADS_AT_ONCE) {
        size_t left = listing->count - i;
        struct heads heads = {
            .ufs = ufs,
            .path = path,
            .children = listing->children + i,
            .count = left < HEADS_AT_ONCE ? left : HEADS_AT_ONCE,
            .requests = requests,
        };

        code = send_heads(&heads, err);
        if (code == ALX_OK) {
            code = confirm_heads(&heads, err);
        }
        if (code == ALX_OK) {
            code = visit_heads(&heads, visit, context, &stopped, err);
        }
        for (size_t k = 0; k < heads.count; k++) {
            deinit_request(&requests[k].web);
        }
    }
    free(requests);
    return code;
}

static enum alx_code web_list(struct ufs *base, const char *path, ufs_visit_fn visit, void *context,
                              struct alx_error *err)
{
    struct web_ufs *ufs = web_of(base);
    struct listing listing = {0};
    enum alx_code code = list_names(ufs, path, &listing, err);

    if (code == ALX_OK) {
        code = visit_children(ufs, path, &listing, visit, context, err);
    } else if (code == ALX_NOT_FOUND) {
        code = confirm_absence(ufs, err);
    }
    deinit_listing(&listing);
    return code == ALX_OK ? ALX_OK : alx_wrap(err, "listing %.200s", path);
}

/* Fetch only the root's index page, without any HEAD requests. */
static enum alx_code web_check(struct ufs *base, struct alx_error *err)
{
    struct listing listing = {0};
    enum alx_code code = list_names(web_of(base), "/", &listing, err);

    deinit_listing(&listing);
    return code;
}

/* --- Reading --- */

struct web_reader {
    struct ufs_reader base;
    struct web_ufs *ufs;
    pthread_mutex_t lock;
    bool seen; /* @status is set from a read reply */
    struct ufs_status status;
    char path[];
};

static struct web_reader *reader_of(struct ufs_reader *reader)
{
    return container_of(reader, struct web_reader, base);
}

static enum alx_code web_open_reader(struct ufs *base, const char *path,
                                     struct ufs_reader **out_reader, struct alx_error *err)
{
    size_t bytes = strlen(path) + 1;
    struct web_reader *reader = calloc(1, sizeof(*reader) + bytes);

    if (reader == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "opening %.200s: out of memory", path);
    }
    reader->ufs = web_of(base);
    (void)pthread_mutex_init(&reader->lock, NULL); /* cannot fail with default attributes */
    memcpy(reader->path, path, bytes);
    *out_reader = &reader->base;
    return ALX_OK;
}

static void web_reader_close(struct ufs_reader *base)
{
    struct web_reader *reader = reader_of(base);

    (void)pthread_mutex_destroy(&reader->lock);
    free(reader);
}

static enum alx_code web_reader_stat(struct ufs_reader *base, struct ufs_status *out,
                                     struct alx_error *err)
{
    struct web_reader *reader = reader_of(base);
    bool seen;

    (void)pthread_mutex_lock(&reader->lock);
    seen = reader->seen;
    *out = reader->status;
    (void)pthread_mutex_unlock(&reader->lock);
    return seen ? ALX_OK : web_stat(&reader->ufs->base, reader->path, out, err);
}

/* Record the version from the first reply, and check later replies against it. */
static enum alx_code check_version(struct web_reader *reader, const struct http_request *http,
                                   struct alx_error *err)
{
    struct ufs_status status;
    enum alx_code code = read_status(http, &status, err);

    if (code != ALX_OK) {
        return code;
    }
    (void)pthread_mutex_lock(&reader->lock);
    if (!reader->seen) {
        reader->seen = true;
        reader->status = status;
    } else if (strcmp(reader->status.content_hash, status.content_hash) != 0) {
        code = alx_fail(err, ALX_ABORTED, "the file was replaced on the server");
    }
    (void)pthread_mutex_unlock(&reader->lock);
    return code;
}

struct web_read {
    struct web_request web;
    struct ufs_read *read;
};

static void finish_read(struct web_read *own)
{
    struct ufs_read *read = own->read;

    if (read->error.code != ALX_OK) {
        (void)alx_wrap(&read->error, "reading %.200s", reader_of(read->reader)->path);
    }
    deinit_request(&own->web);
    free(own);
    ufs_read_done(read);
}

static void end_absent_read(struct web_request *request)
{
    struct web_read *own = container_of(request, struct web_read, web);

    (void)check_root_reply(&request->http, &own->read->error); /* always sets an error */
    finish_read(own);
}

static void end_read(struct web_request *request)
{
    struct web_read *own = container_of(request, struct web_read, web);
    struct http_request *http = &request->http;
    struct ufs_read *read = own->read;
    struct web_reader *reader = reader_of(read->reader);
    struct alx_error *err = &read->error;

    if (http->error.code != ALX_OK) {
        *err = http->error;
    } else if (request->is_directory) {
        (void)alx_fail_posix(err, ALX_FAILED_PRECONDITION, EISDIR, "it is a directory");
    } else if (http->status != 416 && /* 416: the offset is past the end of the file */
               http_check(http, err) == ALX_OK && check_version(reader, http, err) == ALX_OK) {
        read->read_bytes = (size_t)http->received_bytes;
    }
    if (err->code == ALX_NOT_FOUND) {
        deinit_request(request);
        *request = (struct web_request){
            .http.method = "HEAD", .any_length = true, .done = end_absent_read};
        if (start_request(reader->ufs, request, "", "/", err) == ALX_OK) {
            return;
        }
    }
    finish_read(own);
}

static enum alx_code web_read_start(struct ufs_read *read, struct alx_error *err)
{
    struct web_reader *reader = reader_of(read->reader);
    struct web_read *own = calloc(1, sizeof(*own));
    enum alx_code code;

    if (own == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "reading %.200s: out of memory", reader->path);
    }
    own->read = read;
    own->web = (struct web_request){
        .http = {.method = "GET",
                 .data = read->data,
                 .sink = read->sink,
                 .data_bytes = read->length_bytes,
                 .ranged = true,
                 .offset_bytes = read->offset_bytes},
        .done = end_read,
    };
    code = start_request(reader->ufs, &own->web, reader->path, "", err);
    if (code != ALX_OK) {
        deinit_request(&own->web);
        free(own);
    }
    return code;
}

/* --- Open and close --- */

static void web_close(struct ufs *base)
{
    struct web_ufs *ufs = web_of(base);

    http_close(ufs->http);
    conf_free(ufs->conf);
    free(ufs->url);
    free(ufs);
}

static enum alx_code configure(struct web_ufs *ufs, const struct ufs_option *options,
                               size_t option_count, struct alx_error *err)
{
    enum alx_code code = ufs_configure(options, option_count, &ufs->conf, err);
    struct http_options http = {.name = "ufs-web"};
    int64_t timeout_ms;

    if (code != ALX_OK) {
        return code;
    }
    timeout_ms = conf_ms(ufs->conf, CONF_ALLUXIO_UNDERFS_WEB_CONNNECTION_TIMEOUT);
    timeout_ms = timeout_ms < 1 ? 1 : timeout_ms > INT32_MAX ? INT32_MAX : timeout_ms;
    http.connect_ms = http.idle_ms = (uint32_t)timeout_ms;
    ufs->retry = (struct http_retry){
        .tries_max = 4, .first_ms = 100, .most_ms = 2000, .total_ms = (uint32_t)timeout_ms};
    ufs->marks.titles =
        conf_list(ufs->conf, CONF_ALLUXIO_UNDERFS_WEB_TITLES, &ufs->marks.title_count);
    ufs->marks.parents =
        conf_list(ufs->conf, CONF_ALLUXIO_UNDERFS_WEB_PARENT_NAMES, &ufs->marks.parent_count);
    return http_open(&http, &ufs->http, err);
}

static enum alx_code web_open(const char *scheme, const char *root,
                              const struct ufs_option *options, size_t option_count,
                              struct ufs **out_ufs, struct alx_error *err)
{
    struct web_ufs *ufs = calloc(1, sizeof(*ufs));
    size_t length = chars_trim_end(root, strlen(root), "/");
    enum alx_code code;

    if (ufs == NULL || asprintf(&ufs->url, "%s://%.*s", scheme, (int)length, root) < 0) {
        free(ufs);
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "opening a web server: out of memory");
    }
    code = configure(ufs, options, option_count, err);
    if (code == ALX_OK) {
        code = web_check(&ufs->base, err);
    }
    if (code != ALX_OK) {
        web_close(&ufs->base);
        return code;
    }
    *out_ufs = &ufs->base;
    return ALX_OK;
}

const struct ufs_driver ufs_web_driver = {
    .can = {.directories = true, .async = true},
    .open = web_open,
    .close = web_close,
    .stat = web_stat,
    .list = web_list,
    .check = web_check,
    .open_reader = web_open_reader,
    .read_start = web_read_start,
    .reader_stat = web_reader_stat,
    .reader_close = web_reader_close,
    .space = ufs_space_unknown,
};
