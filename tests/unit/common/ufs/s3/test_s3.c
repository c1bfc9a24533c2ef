/* Tests for the S3 driver against fake servers that produce rare replies. test_ufs_suite.c covers a
 * real server. */
#include "ufs_fixture.h"

#include <semaphore.h>

#include "common/base/list.h"
#include "common/base/log.h"
#include "common/ufs/s3/xml.h"
#include "common/ufs/ufs_driver.h"
#include "unit/common/http/http_server.h"

#define LISTING "<?xml version=\"1.0\"?><ListBucketResult>%s</ListBucketResult>"
#define ONE_KEY "<IsTruncated>false</IsTruncated><Contents><Key>a</Key><Size>1</Size></Contents>"

struct mock_ufs {
    struct server *server;
    struct ufs *ufs;
    struct alx_error err;
};

static void reply_listing(struct server_request *request, const char *content)
{
    struct buf text = {0};

    assert_true(buf_printf(&text, LISTING, content));
    server_answer(request, "200 OK", "", text.data, text.length_bytes);
    buf_deinit(&text);
}

static enum alx_code open_mock_with(struct mock_ufs *mock_ufs, server_handler_fn handler,
                                    void *context, struct ufs_option option)
{
    struct ufs_option options[] = {
        {CONF_ALLUXIO_UNDERFS_S3_ENDPOINT, NULL},
        {CONF_S3A_ACCESSKEYID, "id"},
        {CONF_S3A_SECRETKEY, "secret"},
        {CONF_ALLUXIO_UNDERFS_S3_REQUEST_TIMEOUT, "2s"},
        option,
    };

    *mock_ufs = (struct mock_ufs){.server = server_start(handler, context)};
    options[0].value = mock_ufs->server->url;
    return ufs_open("s3://bucket/p", options, option.key != NULL ? 5 : 4, &mock_ufs->ufs,
                    &mock_ufs->err);
}

static enum alx_code open_mock(struct mock_ufs *mock_ufs, server_handler_fn handler, void *context)
{
    return open_mock_with(mock_ufs, handler, context, (struct ufs_option){0});
}

static void close_mock(struct mock_ufs *mock_ufs)
{
    ufs_close(mock_ufs->ufs);
    server_stop(mock_ufs->server);
}

/* --- Opening --- */

struct refusal {
    const char *status, *name;
    enum alx_code code;
    const char *text;
};

static bool refuse(void *context, struct server_request *request)
{
    const struct refusal *refusal = context;
    char body[256];

    (void)snprintf(body, sizeof(body), "<Error><Code>%s</Code><Message>m</Message></Error>",
                   refusal->name);
    server_answer_text(request, refusal->status, "", body);
    return true;
}

static void failed_mount_reports_what_to_fix(void **state)
{
    static struct refusal refusals[] = {
        {"403 Forbidden", "InvalidAccessKeyId", ALX_PERMISSION_DENIED,
         "s3://bucket: the server does not know the access key (InvalidAccessKeyId); "
         "the keys come from s3a.accessKeyId"},
        {"403 Forbidden", "SignatureDoesNotMatch", ALX_PERMISSION_DENIED, "secret"},
        {"404 Not Found", "NoSuchBucket", ALX_NOT_FOUND, "there is no such bucket"},
        {"403 Forbidden", "RequestTimeTooSkewed", ALX_UNAVAILABLE, "clock"},
        {"400 Bad Request", "IncompleteBody", ALX_UNAVAILABLE, "its disk may be full"},
        {"418 Teapot", "Strange", ALX_UNAVAILABLE, "m (Strange)"},
    };
    struct mock_ufs mock_ufs;

    (void)state;
    for (size_t i = 0; i < sizeof(refusals) / sizeof(refusals[0]); i++) {
        assert_int_equal(open_mock(&mock_ufs, refuse, &refusals[i]), refusals[i].code);
        assert_non_null(strstr(mock_ufs.err.message, refusals[i].text));
        close_mock(&mock_ufs);
    }
}

static void error_names_the_unreachable_server(void **state)
{
    const struct ufs_option options[] = {{CONF_ALLUXIO_UNDERFS_S3_ENDPOINT, "http://127.0.0.1:9"},
                                         {CONF_S3A_ACCESSKEYID, "id"},
                                         {CONF_S3A_SECRETKEY, "secret"}};
    struct alx_error err;
    struct ufs *ufs;

    (void)state;
    assert_int_equal(ufs_open("s3://bucket", options, 3, &ufs, &err), ALX_UNAVAILABLE);
    assert_non_null(strstr(err.message, "127.0.0.1:9"));
    assert_non_null(strstr(err.message, "; check alluxio.underfs.s3.endpoint"));
    assert_int_equal(ufs_open("s3://bucket", options, 2, &ufs, &err), ALX_INVALID_ARGUMENT);
    assert_string_equal(err.message, "s3a.accessKeyId is set, and s3a.secretKey is not");
    assert_int_equal(ufs_open("s3:///x", options, 3, &ufs, &err), ALX_INVALID_ARGUMENT);
    assert_int_equal(ufs_open("s3://bucket",
                              &(struct ufs_option){options[0].key, "http://host/path"}, 1, &ufs,
                              &err),
                     ALX_INVALID_ARGUMENT);
}

static bool serve_in_region(void *context, struct server_request *request)
{
    (void)context;
    if (strstr(request->head, "/far-away-1/s3/") == NULL) {
        server_answer_text(request, "400 Bad Request", "",
                           "<Error><Code>AuthorizationHeaderMalformed</Code>"
                           "<Region>far-away-1</Region></Error>");
    } else {
        reply_listing(request, ONE_KEY);
    }
    return true;
}

static void region_is_learned_from_the_server(void **state)
{
    struct mock_ufs mock_ufs;

    (void)state;
    assert_ok(open_mock(&mock_ufs, serve_in_region, NULL), &mock_ufs.err);
    assert_int_equal(mock_ufs.server->requests, 2);
    close_mock(&mock_ufs);
}

/* --- Listings --- */

struct pages {
    const char *pages[4]; /* the first is for ufs_open(); the last one repeats */
    atomic_uint next;
};

static bool serve_pages(void *context, struct server_request *request)
{
    struct pages *pages = context;
    unsigned page = pages->next;

    pages->next += pages->pages[page + 1] != NULL;
    reply_listing(request, pages->pages[page]);
    return true;
}

static bool record_name(void *context, const char *name, const struct ufs_status *status)
{
    struct buf *out = context;

    assert_true(buf_printf(out, "%s%s ", name, status->type == UFS_DIRECTORY ? "/" : ""));
    return true;
}

static enum alx_code list_pages(const char *first, const char *second, struct buf *out,
                                struct mock_ufs *mock_ufs)
{
    struct pages pages = {{ONE_KEY, first, second}, 0};
    enum alx_code code;

    assert_ok(open_mock(mock_ufs, serve_pages, &pages), &mock_ufs->err);
    code = ufs_list(mock_ufs->ufs, "/d", record_name, out, &mock_ufs->err);
    close_mock(mock_ufs);
    return code;
}

#define KEY(name, size) "<Contents><Key>p/d/" name "</Key><Size>" size "</Size></Contents>"
#define PREFIX(name) "<CommonPrefixes><Prefix>p/d/" name "</Prefix></CommonPrefixes>"
#define MORE "<IsTruncated>true</IsTruncated><NextContinuationToken>t</NextContinuationToken>"

static void odd_keys_are_listed_once_or_skipped(void **state)
{
    struct buf names = {0};
    struct mock_ufs mock_ufs;

    (void)state;
    /* Covers a file that is also a prefix, another tool's markers, keys that are not valid paths,
     * and a repeated prefix. */
    assert_ok(list_pages(MORE KEY("", "0") PREFIX("/") PREFIX("../") PREFIX("b/"),
                         "<EncodingType>url</EncodingType>" PREFIX("b/") KEY("c%2Bd+e%25", "1")
                             KEY("file", "5") KEY("mark", "0") KEY("mark-x", "1") KEY(
                                 "old_$folder$", "0") KEY("z", "0") PREFIX("file/") PREFIX("mark/"),
                         &names, &mock_ufs),
              &mock_ufs.err);
    assert_string_equal(buf_text(&names), "b/ c+d e% file mark-x mark/ z ");
    buf_deinit(&names);
}

static void incomplete_listing_is_an_error(void **state)
{
    struct buf names = {0};
    struct mock_ufs mock_ufs;

    (void)state;
    assert_int_equal(list_pages(KEY("x", "1") "<Contents>", NULL, &names, &mock_ufs),
                     ALX_UNAVAILABLE);
    assert_int_equal(list_pages(MORE KEY("x", "1"), MORE KEY("x", "1"), &names, &mock_ufs),
                     ALX_UNAVAILABLE);
    assert_non_null(
        strstr(mock_ufs.err.message, "listing s3://bucket/p/d/: the server sends the same page"));
    assert_int_equal(list_pages("", NULL, &names, &mock_ufs), ALX_NOT_FOUND);
    buf_deinit(&names);
}

static void expect_next(const char *content, const char *next)
{
    struct arena *arena = arena_new(1u << 20);
    struct buf xml = {0};
    struct alx_error err;
    struct s3_page page;

    assert_true(buf_printf(
        &xml, "<ListBucketResult><IsTruncated>true</IsTruncated>%s</ListBucketResult>", content));
    assert_ok(s3_parse_page(&xml, arena, &page, &err), &err);
    assert_string_equal(page.next, next);
    buf_deinit(&xml);
    arena_free(arena);
}

#define TOKEN(text) "<NextContinuationToken>" text "</NextContinuationToken>"
#define ESCAPED "<EncodingType>url</EncodingType>"

static void a_page_may_end_with_any_key(void **state)
{
    struct buf names = {0};
    struct mock_ufs mock_ufs;

    (void)state;
    expect_next(TOKEN("a&#x01;b&#31;&#x41;&amp;#x01;&#9;"), "a\001b\037A&#x01;\t");
    expect_next(TOKEN("\002 \303\251 \351 \357\277\277 \357\267\22041"),
                "\002 \303\251 \351 \357\277\277 \357\267\22041");
    expect_next(ESCAPED KEY("a%257A%2B", "1") "<NextMarker>p/d/a%7A+</NextMarker>", "p/d/a%7A+");
    expect_next(ESCAPED KEY("a%257A%2B", "1") "<NextMarker>p/d/a%257A%2B</NextMarker>",
                "p/d/a%7A+");
    assert_ok(list_pages(ESCAPED "<IsTruncated>true</IsTruncated>" TOKEN("p/d/a&#x01;")
                             KEY("a%01", "1"),
                         KEY("b&#x02;", "1"), &names, &mock_ufs),
              &mock_ufs.err);
    assert_string_equal(buf_text(&names), "a\001 b\002 ");
    buf_deinit(&names);
}

/* --- Markers with a suffix --- */

#define SUFFIX(text) ((struct ufs_option){CONF_ALLUXIO_UNDERFS_S3_DIRECTORY_SUFFIX, text})

static void expect_names(struct ufs_option suffix, const char *page, const char *expected)
{
    struct pages pages = {{ONE_KEY, page}, 0};
    struct buf names = {0};
    struct mock_ufs mock_ufs;

    assert_ok(open_mock_with(&mock_ufs, serve_pages, &pages, suffix), &mock_ufs.err);
    assert_ok(ufs_list(mock_ufs.ufs, "/d", record_name, &names, &mock_ufs.err), &mock_ufs.err);
    assert_string_equal(buf_text(&names), expected);
    buf_deinit(&names);
    close_mock(&mock_ufs);
}

static void a_marker_with_the_suffix_is_listed_as_its_directory(void **state)
{
    (void)state;
    expect_names(SUFFIX("_$folder$"),
                 PREFIX("a/") KEY("a_", "0") KEY("a_$folder$", "0") PREFIX("a_/")
                     KEY("full_$folder$", "1") KEY("lone_$folder$", "0") KEY(".._$folder$", "0"),
                 "a/ a_/ full_$folder$ lone/ ");
    expect_names(SUFFIX(".dir"), KEY("a.dir", "0") KEY("a.txt", "1") PREFIX("a/"), "a/ a.txt ");
}

/* Serve a bucket that holds only the marker of "/old", and record modifying requests. */
static bool serve_markers(void *context, struct server_request *request)
{
    if (strcmp(request->method, "GET") == 0) {
        reply_listing(request, "");
    } else if (strcmp(request->method, "HEAD") == 0) {
        server_answer_text(
            request, strcmp(request->target, "/bucket/p/old.dir") == 0 ? "200 OK" : "404 Not Found",
            "x-amz-request-id: 1\r\n", "");
    } else {
        assert_true(
            buf_printf(context, "%s %s ", request->method, request->target + strlen("/bucket/p")));
        server_answer_text(request, "200 OK", "", "");
    }
    return true;
}

static void suffix_marker_is_found_created_copied_and_deleted(void **state)
{
    struct buf changes = {0}, names = {0};
    struct ufs_status status;
    struct mock_ufs mock_ufs;

    (void)state;
    assert_int_equal(open_mock_with(&mock_ufs, serve_markers, &changes, SUFFIX("/x")),
                     ALX_INVALID_ARGUMENT);
    close_mock(&mock_ufs);
    assert_ok(open_mock_with(&mock_ufs, serve_markers, &changes, SUFFIX(".dir")), &mock_ufs.err);
    assert_ok(ufs_stat(mock_ufs.ufs, "/old", &status, &mock_ufs.err), &mock_ufs.err);
    assert_int_equal(status.type, UFS_DIRECTORY);
    assert_ok(ufs_list(mock_ufs.ufs, "/old", record_name, &names, &mock_ufs.err), &mock_ufs.err);
    assert_int_equal(ufs_stat(mock_ufs.ufs, "/new", &status, &mock_ufs.err), ALX_NOT_FOUND);
    assert_ok(ufs_mkdir(mock_ufs.ufs, "/new", &(struct ufs_attributes){.mode = -1}, &mock_ufs.err),
              &mock_ufs.err);
    assert_ok(ufs_copy(mock_ufs.ufs, "/old", "/copy", &mock_ufs.err), &mock_ufs.err);
    assert_ok(ufs_end_copy(mock_ufs.ufs, "/old", "/copy", true, &mock_ufs.err),
              &mock_ufs.err); /* finds no copy */
    assert_ok(ufs_delete(mock_ufs.ufs, "/old", UFS_DIRECTORY, &mock_ufs.err), &mock_ufs.err);
    assert_string_equal(buf_text(&changes),
                        "PUT /new.dir PUT /copy.dir DELETE /old/ DELETE /old.dir ");
    buf_deinit(&changes);
    close_mock(&mock_ufs);
}

static void skipped_keys_are_logged_once(void **state)
{
    struct pages pages = {{ONE_KEY, PREFIX("a/") KEY("a_$folder$", "0") KEY("lone_$folder$", "0")},
                          0};
    char path[] = "/tmp/alx-log-XXXXXX", text[4096] = "";
    enum log_level level = log_get_level();
    int fd = mkstemp(path);
    struct buf names = {0};
    struct mock_ufs mock_ufs;

    (void)state;
    assert_ok(open_mock(&mock_ufs, serve_pages, &pages), &mock_ufs.err);
    assert_ok(log_open(path, LOG_LEVEL_WARN, &mock_ufs.err), &mock_ufs.err);
    for (unsigned i = 0; i < 2; i++) {
        assert_ok(ufs_list(mock_ufs.ufs, "/d", record_name, &names, &mock_ufs.err), &mock_ufs.err);
    }
    assert_ok(log_open(NULL, level, &mock_ufs.err), &mock_ufs.err);
    assert_true(read(fd, text, sizeof(text) - 1) > 0 && close(fd) == 0 && unlink(path) == 0);
    assert_non_null(strstr(text, "count=1 first=\"lone_$folder$\""));
    assert_string_equal(strchr(text, '\n'), "\n");
    buf_deinit(&names);
    close_mock(&mock_ufs);
}

/* --- Telling a missing key from a proxy's 404 --- */

/* The reply to each kind of request. NULL gives an empty listing, or the object "x". */
struct absence {
    _Atomic(const char *) listing, head, object; /* bodies of a 404 */
    const char *headers;
};

#define PROXY_PAGE "<html>404</html>"
#define NO_SUCH_KEY "<Error><Code>NoSuchKey</Code></Error>"

static bool serve_absent(void *context, struct server_request *request)
{
    struct absence *absence = context;
    bool listing = strstr(request->target, "list-type") != NULL;
    const char *body = listing                                ? absence->listing
                       : strcmp(request->method, "HEAD") == 0 ? absence->head
                                                              : absence->object;

    if (body != NULL) {
        server_answer_text(request, "404 Not Found", absence->headers, body);
    } else if (listing) {
        reply_listing(request, "");
    } else {
        server_answer_text(request, "200 OK", "ETag: \"e\"\r\n", "x");
    }
    return true;
}

static void proxy_404_means_the_ufs_is_unavailable(void **state)
{
    struct absence absence = {PROXY_PAGE, PROXY_PAGE, PROXY_PAGE, ""};
    struct ufs_reader *reader;
    struct ufs_status status;
    struct buf names = {0};
    struct mock_ufs mock_ufs;
    char data[4];
    size_t got;

    (void)state;
    assert_int_equal(open_mock(&mock_ufs, serve_absent, &absence), ALX_UNAVAILABLE);
    close_mock(&mock_ufs);
    absence.listing = NULL;
    assert_ok(open_mock(&mock_ufs, serve_absent, &absence), &mock_ufs.err);
    assert_int_equal(ufs_stat(mock_ufs.ufs, "/a", &status, &mock_ufs.err), ALX_UNAVAILABLE);
    absence.listing = PROXY_PAGE;
    assert_int_equal(ufs_stat(mock_ufs.ufs, "/", &status, &mock_ufs.err), ALX_UNAVAILABLE);
    assert_int_equal(ufs_list(mock_ufs.ufs, "/d", record_name, &names, &mock_ufs.err),
                     ALX_UNAVAILABLE);
    assert_int_equal(ufs_delete(mock_ufs.ufs, "/a", UFS_FILE, &mock_ufs.err), ALX_UNAVAILABLE);
    assert_ok(ufs_open_reader(mock_ufs.ufs, "/a", &reader, &mock_ufs.err), &mock_ufs.err);
    assert_int_equal(ufs_pread(reader, data, 4, 0, &got, &mock_ufs.err), ALX_UNAVAILABLE);
    assert_int_equal(ufs_reader_stat(reader, &status, &mock_ufs.err), ALX_UNAVAILABLE);
    ufs_reader_close(reader);
    close_mock(&mock_ufs);
}

static void listing_fails_on_404(void **state)
{
    struct absence absence = {.headers = "x-amz-request-id: 1\r\n"};
    struct buf names = {0};
    struct mock_ufs mock_ufs;

    (void)state;
    assert_ok(open_mock(&mock_ufs, serve_absent, &absence), &mock_ufs.err);
    absence.listing = NO_SUCH_KEY;
    assert_int_equal(ufs_list(mock_ufs.ufs, "/d", record_name, &names, &mock_ufs.err),
                     ALX_UNAVAILABLE);
    close_mock(&mock_ufs);
}

static void head_404_without_request_id_is_confirmed_by_get(void **state)
{
    struct absence absence = {NULL, "", NO_SUCH_KEY, "x-amz-request-id: 1\r\n"};
    struct absence unsigned_absence = {NULL, "", NO_SUCH_KEY, ""};
    struct ufs_status status;
    struct mock_ufs mock_ufs;

    (void)state;
    assert_ok(open_mock(&mock_ufs, serve_absent, &absence), &mock_ufs.err);
    assert_int_equal(ufs_stat(mock_ufs.ufs, "/a", &status, &mock_ufs.err), ALX_NOT_FOUND);
    assert_int_equal(mock_ufs.server->requests, 1 + 2); /* HEAD, and a listing */
    close_mock(&mock_ufs);
    assert_ok(open_mock(&mock_ufs, serve_absent, &unsigned_absence), &mock_ufs.err);
    assert_int_equal(ufs_stat(mock_ufs.ufs, "/a", &status, &mock_ufs.err), ALX_NOT_FOUND);
    assert_int_equal(mock_ufs.server->requests, 1 + 3);
    unsigned_absence.object = NULL;
    assert_ok(ufs_stat(mock_ufs.ufs, "/a", &status, &mock_ufs.err), &mock_ufs.err);
    assert_int_equal(status.length_bytes, 1);
    close_mock(&mock_ufs);
}

/* --- Reading --- */

/* Ignore If-Match, and serve a different object after two reads. */
static bool serve_object(void *context, struct server_request *request)
{
    atomic_uint *reads = context;

    if (strstr(request->target, "list-type") != NULL) {
        reply_listing(request, ONE_KEY);
    } else if (strstr(request->head, "bytes=8-") != NULL) {
        server_answer_text(request, "416 Range Not Satisfiable", "Content-Range: bytes */8\r\n",
                           "");
    } else {
        bool old = atomic_fetch_add(reads, 1) < 2;

        server_answer_text(request, "206 Partial Content",
                           old ? "ETag: \"one\"\r\nContent-Range: bytes 0-3/8\r\n"
                                 "Last-Modified: Sun, 06 Nov 1994 08:49:37 GMT\r\n"
                               : "ETag: \"two\"\r\nContent-Range: bytes 0-3/8\r\n",
                           "abcd");
    }
    return true;
}

static void a_reader_reads_one_version(void **state)
{
    struct ufs_reader *reader;
    struct ufs_status status;
    struct mock_ufs mock_ufs;
    atomic_uint reads = 0;
    char data[4];
    size_t got;

    (void)state;
    assert_ok(open_mock(&mock_ufs, serve_object, &reads), &mock_ufs.err);
    assert_ok(ufs_open_reader(mock_ufs.ufs, "/a", &reader, &mock_ufs.err), &mock_ufs.err);
    assert_int_equal(mock_ufs.server->requests, 1); /* no request before the first read */
    for (unsigned i = 0; i < 2; i++) {
        assert_ok(ufs_pread(reader, data, 4, 0, &got, &mock_ufs.err), &mock_ufs.err);
        assert_int_equal(got, 4);
    }
    assert_ok(ufs_reader_stat(reader, &status, &mock_ufs.err), &mock_ufs.err);
    assert_int_equal(status.length_bytes, 8);
    assert_string_equal(status.content_hash, "one");
    assert_int_equal(status.mtime_ns, 784111777000000000);
    assert_int_equal(mock_ufs.server->requests, 3);
    assert_ok(ufs_pread(reader, data, 4, 8, &got, &mock_ufs.err), &mock_ufs.err);
    assert_int_equal(got, 0);
    assert_int_equal(ufs_pread(reader, data, 4, 0, &got, &mock_ufs.err), ALX_ABORTED);
    ufs_reader_close(reader);
    close_mock(&mock_ufs);
}

#define DIGITS "123456789"
#define DIGITS_ETAG "ETag: \"25f9e794323b453885f5181f1b624d0b\"\r\n"

struct copies {
    const char *headers;
    const char *bodies[5]; /* the last one repeats */
    atomic_uint next;
};

static bool serve_copies(void *context, struct server_request *request)
{
    struct copies *copies = context;
    unsigned copy = copies->next;

    if (strstr(request->target, "list-type") != NULL) {
        reply_listing(request, ONE_KEY);
        return true;
    }
    copies->next += copies->bodies[copy + 1] != NULL;
    server_answer_text(request, "200 OK",
                       strstr(copies->headers, "checksum") == NULL ||
                               strstr(request->head, "x-amz-checksum-mode: ENABLED") != NULL
                           ? copies->headers
                           : "",
                       copies->bodies[copy]);
    return true;
}

struct capture {
    struct ufs_read read;
    struct sink sink;
    sem_t ended;
    char text[16];
};

static bool capture_data(struct sink *sink, uint64_t at, const void *data, size_t bytes)
{
    memcpy(container_of(sink, struct capture, sink)->text + at, data, bytes);
    return true;
}

static void end_capture(struct ufs_read *read)
{
    (void)sem_post(&container_of(read, struct capture, read)->ended);
}

/* Expected outcome of reading the first @bytes of "/a": it takes @requests requests and returns
 * @text. If @text is NULL, it fails with @code. */
struct fetch {
    size_t bytes;
    unsigned requests;
    const char *text;
    enum alx_code code;
};

static void expect_fetch(struct mock_ufs *mock_ufs, bool by_sink, struct fetch fetch)
{
    struct capture capture = {.read = {.length_bytes = fetch.bytes, .done = end_capture},
                              .sink = {capture_data}};
    unsigned before = mock_ufs->server->requests;

    capture.read.sink = by_sink ? &capture.sink : NULL;
    capture.read.data = by_sink ? NULL : capture.text;
    (void)sem_init(&capture.ended, 0, 0);
    assert_ok(ufs_open_reader(mock_ufs->ufs, "/a", &capture.read.reader, &mock_ufs->err),
              &mock_ufs->err);
    assert_ok(ufs_read_start(&capture.read, &mock_ufs->err), &mock_ufs->err);
    while (sem_wait(&capture.ended) != 0) {
    }
    ufs_reader_close(capture.read.reader);
    assert_int_equal(capture.read.error.code, fetch.code);
    assert_int_equal(mock_ufs->server->requests - before, fetch.requests);
    if (fetch.text != NULL) {
        assert_string_equal(capture.text, fetch.text);
        assert_int_equal(capture.read.read_bytes, strlen(fetch.text));
    }
}

/* Check @fetch twice: into a buffer, and through a sink. */
static void expect_copies(struct copies *copies, struct fetch fetch)
{
    struct mock_ufs mock_ufs;

    assert_ok(open_mock(&mock_ufs, serve_copies, copies), &mock_ufs.err);
    expect_fetch(&mock_ufs, false, fetch);
    copies->next = 0;
    expect_fetch(&mock_ufs, true, fetch);
    close_mock(&mock_ufs);
}

static void object_corrupted_in_transit_is_fetched_again(void **state)
{
    static const char *const headers[] = {
        DIGITS_ETAG,
        "ETag: 25F9E794323B453885F5181F1B624D0B\r\nx-amz-server-side-encryption: AES256\r\n",
        "x-amz-checksum-crc32: y/Q5Jg==\r\n",
        "x-amz-checksum-crc32c: 4waSgw==\r\n",
        "x-amz-checksum-crc64nvme: rosUhgp5mIg=\r\nx-amz-checksum-type: FULL_OBJECT\r\n",
        "x-amz-checksum-sha1: 98O8HYCOBHMq32eZZczDTKeuNEE=\r\n",
        "x-amz-checksum-sha256: FeKw08M4keuw8e9gnsQZQgwg4yDOlMZfvIwzEkSOsiU=\r\n",
    };

    (void)state;
    for (size_t i = 0; i < sizeof(headers) / sizeof(headers[0]); i++) {
        expect_copies(&(struct copies){headers[i], {DIGITS}, 0},
                      (struct fetch){9, 1, DIGITS, ALX_OK});
        expect_copies(&(struct copies){headers[i], {"023456789", DIGITS}, 0},
                      (struct fetch){12, 2, DIGITS, ALX_OK});
    }
    expect_copies(&(struct copies){DIGITS_ETAG, {"a", "b", "c", "d"}, 0},
                  (struct fetch){9, 4, NULL, ALX_UNAVAILABLE});
}

static void corrupt_object_is_readable_only_with_checksums_off(void **state)
{
    struct copies copies = {"x-amz-checksum-crc32: y/Q5Jg==\r\n" DIGITS_ETAG, {"other"}, 0};
    struct mock_ufs mock_ufs;

    (void)state;
    expect_copies(&copies, (struct fetch){9, 2, NULL, ALX_FAILED_PRECONDITION});
    copies.headers = DIGITS_ETAG;
    assert_ok(open_mock_with(&mock_ufs, serve_copies, &copies,
                             (struct ufs_option){CONF_ALLUXD_UNDERFS_S3_CHECKSUM_ENABLED, "false"}),
              &mock_ufs.err);
    expect_fetch(&mock_ufs, true, (struct fetch){9, 1, "other", ALX_OK});
    close_mock(&mock_ufs);
}

static void inapplicable_checksums_are_ignored(void **state)
{
    static const char *const headers[] = {
        "ETag: \"25f9e794323b453885f5181f1b624d0b-2\"\r\n",
        DIGITS_ETAG "x-amz-server-side-encryption: aws:kms\r\n",
        DIGITS_ETAG "x-amz-server-side-encryption-customer-algorithm: AES256\r\n",
        "x-amz-checksum-crc32: y/Q5Jg==-2\r\n",
        "x-amz-checksum-crc32: y/Q5Jg==\r\nx-amz-checksum-type: COMPOSITE\r\n",
    };

    (void)state;
    for (size_t i = 0; i < sizeof(headers) / sizeof(headers[0]); i++) {
        expect_copies(&(struct copies){headers[i], {"other"}, 0},
                      (struct fetch){9, 1, "other", ALX_OK});
    }
    expect_copies(&(struct copies){DIGITS_ETAG, {DIGITS}, 0}, (struct fetch){4, 1, "1234", ALX_OK});
}

static void etag_check_stops_when_etags_are_not_md5(void **state)
{
    struct copies copies = {DIGITS_ETAG, {"other"}, 0};
    struct mock_ufs mock_ufs;

    (void)state;
    assert_ok(open_mock(&mock_ufs, serve_copies, &copies), &mock_ufs.err);
    for (unsigned i = 0; i < 18; i++) {
        expect_fetch(&mock_ufs, i % 2 == 0, (struct fetch){9, i < 16 ? 2 : 1, "other", ALX_OK});
    }
    close_mock(&mock_ufs);
}

/* --- Writing --- */

/* Fail copies with SlowDown first, then with errors in the body of a 200 reply. */
static bool serve_failing_copies(void *context, struct server_request *request)
{
    atomic_uint *copies = context;
    char text[64];

    if (strstr(request->target, "list-type") != NULL) {
        reply_listing(request, ONE_KEY);
    } else if (server_header(request, "x-amz-copy-source", text, sizeof(text))) {
        switch (atomic_fetch_add(copies, 1)) {
        case 0:
            server_answer_text(request, "503 Slow Down", "",
                               "<Error><Code>SlowDown</Code></Error>");
            break;
        case 1:
            server_answer_text(request, "200 OK", "", "<Error><Code>InternalError</Code></Error>");
            break;
        default:
            server_answer_text(request, "200 OK", "", "<Error><Code>AccessDenied</Code></Error>");
        }
    } else {
        server_answer_text(request, "200 OK", "ETag: \"e\"\r\n", "x");
    }
    return true;
}

static void error_body_with_status_200_is_an_error(void **state)
{
    atomic_uint copies = 0;
    struct mock_ufs mock_ufs;

    (void)state;
    assert_ok(open_mock(&mock_ufs, serve_failing_copies, &copies), &mock_ufs.err);
    assert_int_equal(ufs_copy(mock_ufs.ufs, "/a", "/b", &mock_ufs.err), ALX_PERMISSION_DENIED);
    assert_int_equal(copies, 3);
    close_mock(&mock_ufs);
}

/* --- Uploads orphaned by killed writers --- */

#define UPLOADS                                                                                    \
    "<ListMultipartUploadsResult><EncodingType>url</EncodingType>%s</ListMultipartUploadsResult>"
#define UPLOAD(key, id, time)                                                                      \
    "<Upload><Key>p/" key "</Key><UploadId>" id "</UploadId><Initiated>" time                      \
    "</Initiated></Upload>"

static bool serve_uploads(void *context, struct server_request *request)
{
    struct buf *deleted = context;
    char text[1024];

    if (strcmp(request->method, "DELETE") == 0) {
        assert_true(buf_printf(deleted, "%s ", request->target));
        server_answer_text(request, "204 No Content", "", "");
    } else if (strstr(request->target, "uploads=") == NULL) {
        reply_listing(request, ONE_KEY);
    } else if (strstr(request->target, "key-marker=&") != NULL) {
        (void)snprintf(
            text, sizeof(text), UPLOADS,
            "<IsTruncated>true</IsTruncated><NextKeyMarker>k</NextKeyMarker>"
            "<NextUploadIdMarker>i</NextUploadIdMarker>" UPLOAD("new", "1", "2999-01-01T00:00:00Z")
                UPLOAD("a+b", "2~x/y", "2020-01-01T00:00:00Z"));
        server_answer_text(request, "200 OK", "", text);
    } else {
        assert_non_null(strstr(request->target, "key-marker=k&"));
        assert_non_null(strstr(request->target, "upload-id-marker=i&"));
        (void)snprintf(text, sizeof(text), UPLOADS, UPLOAD("c", "3", "2020-01-01T00:00:00Z"));
        server_answer_text(request, "200 OK", "", text);
    }
    return true;
}

static void old_uploads_are_aborted(void **state)
{
    struct buf deleted = {0};
    struct mock_ufs mock_ufs;

    (void)state;
    assert_ok(open_mock(&mock_ufs, serve_uploads, &deleted), &mock_ufs.err);
    assert_ok(ufs_clean_up(mock_ufs.ufs, &mock_ufs.err), &mock_ufs.err);
    assert_string_equal(buf_text(&deleted),
                        "/bucket/p/a%20b?uploadId=2~x%2Fy /bucket/p/c?uploadId=3 ");
    buf_deinit(&deleted);
    close_mock(&mock_ufs);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(failed_mount_reports_what_to_fix),
        cmocka_unit_test(error_names_the_unreachable_server),
        cmocka_unit_test(region_is_learned_from_the_server),
        cmocka_unit_test(odd_keys_are_listed_once_or_skipped),
        cmocka_unit_test(incomplete_listing_is_an_error),
        cmocka_unit_test(a_reader_reads_one_version),
        cmocka_unit_test(error_body_with_status_200_is_an_error),
        cmocka_unit_test(old_uploads_are_aborted),
        cmocka_unit_test(proxy_404_means_the_ufs_is_unavailable),
        cmocka_unit_test(listing_fails_on_404),
        cmocka_unit_test(head_404_without_request_id_is_confirmed_by_get),
        cmocka_unit_test(object_corrupted_in_transit_is_fetched_again),
        cmocka_unit_test(corrupt_object_is_readable_only_with_checksums_off),
        cmocka_unit_test(inapplicable_checksums_are_ignored),
        cmocka_unit_test(etag_check_stops_when_etags_are_not_md5),
        cmocka_unit_test(a_page_may_end_with_any_key),
        cmocka_unit_test(a_marker_with_the_suffix_is_listed_as_its_directory),
        cmocka_unit_test(suffix_marker_is_found_created_copied_and_deleted),
        cmocka_unit_test(skipped_keys_are_logged_once),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
