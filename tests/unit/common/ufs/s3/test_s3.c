/* The S3 driver against servers that say and do what real ones rarely do. What it does with a real one is
 * in test_ufs_suite.c. */
#include "ufs_fixture.h"

#include <semaphore.h>

#include "common/base/list.h"
#include "common/base/log.h"
#include "common/ufs/s3/xml.h"
#include "common/ufs/ufs_driver.h"
#include "unit/common/http/http_server.h"

#define LISTING "<?xml version=\"1.0\"?><ListBucketResult>%s</ListBucketResult>"
#define ONE_KEY "<IsTruncated>false</IsTruncated><Contents><Key>a</Key><Size>1</Size></Contents>"

struct store {
    struct server *server;
    struct ufs *ufs;
    struct alx_error err;
};

static void answer_listing(struct server_request *request, const char *content)
{
    struct buf text = {0};

    assert_true(buf_printf(&text, LISTING, content));
    server_answer(request, "200 OK", "", text.data, text.length_bytes);
    buf_deinit(&text);
}

static enum alx_code open_store_with(struct store *store, server_handler_fn handler, void *context,
                                     struct ufs_option option)
{
    struct ufs_option options[] = {
        {CONF_ALLUXIO_UNDERFS_S3_ENDPOINT, NULL},
        {CONF_S3A_ACCESSKEYID, "id"},
        {CONF_S3A_SECRETKEY, "secret"},
        {CONF_ALLUXIO_UNDERFS_S3_REQUEST_TIMEOUT, "2s"},
        option,
    };

    *store = (struct store){.server = server_start(handler, context)};
    options[0].value = store->server->url;
    return ufs_open("s3://bucket/p", options, option.key != NULL ? 5 : 4, &store->ufs, &store->err);
}

static enum alx_code open_store(struct store *store, server_handler_fn handler, void *context)
{
    return open_store_with(store, handler, context, (struct ufs_option){0});
}

static void close_store(struct store *store)
{
    ufs_close(store->ufs);
    server_stop(store->server);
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

static void a_refused_mount_says_what_to_repair(void **state)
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
    struct store store;

    (void)state;
    for (size_t i = 0; i < sizeof(refusals) / sizeof(refusals[0]); i++) {
        assert_int_equal(open_store(&store, refuse, &refusals[i]), refusals[i].code);
        assert_non_null(strstr(store.err.message, refusals[i].text));
        close_store(&store);
    }
}

static void a_server_that_is_not_there_is_named(void **state)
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

static bool answer_in_region(void *context, struct server_request *request)
{
    (void)context;
    if (strstr(request->head, "/far-away-1/s3/") == NULL) {
        server_answer_text(request, "400 Bad Request", "",
                           "<Error><Code>AuthorizationHeaderMalformed</Code>"
                           "<Region>far-away-1</Region></Error>");
    } else {
        answer_listing(request, ONE_KEY);
    }
    return true;
}

static void the_server_says_the_right_region(void **state)
{
    struct store store;

    (void)state;
    assert_ok(open_store(&store, answer_in_region, NULL), &store.err);
    assert_int_equal(store.server->requests, 2);
    close_store(&store);
}

/* --- Listings --- */

struct pages {
    const char *pages[4]; /* the first one answers the opening, the last one all further requests */
    atomic_uint next;
};

static bool answer_pages(void *context, struct server_request *request)
{
    struct pages *pages = context;
    unsigned page = pages->next;

    pages->next += pages->pages[page + 1] != NULL;
    answer_listing(request, pages->pages[page]);
    return true;
}

static bool note_name(void *context, const char *name, const struct ufs_status *status)
{
    struct buf *out = context;

    assert_true(buf_printf(out, "%s%s ", name, status->type == UFS_DIRECTORY ? "/" : ""));
    return true;
}

static enum alx_code list_pages(const char *first, const char *second, struct buf *out,
                                struct store *store)
{
    struct pages pages = {{ONE_KEY, first, second}, 0};
    enum alx_code code;

    assert_ok(open_store(store, answer_pages, &pages), &store->err);
    code = ufs_list(store->ufs, "/d", note_name, out, &store->err);
    close_store(store);
    return code;
}

#define KEY(name, size) "<Contents><Key>p/d/" name "</Key><Size>" size "</Size></Contents>"
#define PREFIX(name) "<CommonPrefixes><Prefix>p/d/" name "</Prefix></CommonPrefixes>"
#define MORE "<IsTruncated>true</IsTruncated><NextContinuationToken>t</NextContinuationToken>"

static void odd_keys_are_names_once_or_left_out(void **state)
{
    struct buf names = {0};
    struct store store;

    (void)state;
    /* A file that is a prefix, too; another tool's markers; what no path can name; a prefix twice. */
    assert_ok(list_pages(MORE KEY("", "0") PREFIX("/") PREFIX("../") PREFIX("b/"),
                         "<EncodingType>url</EncodingType>" PREFIX("b/") KEY("c%2Bd+e%25", "1")
                             KEY("file", "5") KEY("mark", "0") KEY("mark-x", "1") KEY(
                                 "old_$folder$", "0") KEY("z", "0") PREFIX("file/") PREFIX("mark/"),
                         &names, &store),
              &store.err);
    assert_string_equal(buf_text(&names), "b/ c+d e% file mark-x mark/ z ");
    buf_deinit(&names);
}

static void half_a_listing_is_an_error(void **state)
{
    struct buf names = {0};
    struct store store;

    (void)state;
    assert_int_equal(list_pages(KEY("x", "1") "<Contents>", NULL, &names, &store), ALX_UNAVAILABLE);
    assert_int_equal(list_pages(MORE KEY("x", "1"), MORE KEY("x", "1"), &names, &store),
                     ALX_UNAVAILABLE);
    assert_non_null(
        strstr(store.err.message, "listing s3://bucket/p/d/: the server sends the same page"));
    assert_int_equal(list_pages("", NULL, &names, &store), ALX_NOT_FOUND);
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
    struct store store;

    (void)state;
    expect_next(TOKEN("a&#x01;b&#31;&#x41;&amp;#x01;&#9;"), "a\001b\037A&#x01;\t");
    expect_next(TOKEN("\002 \303\251 \351 \357\277\277 \357\267\22041"),
                "\002 \303\251 \351 \357\277\277 \357\267\22041");
    expect_next(ESCAPED KEY("a%257A%2B", "1") "<NextMarker>p/d/a%7A+</NextMarker>", "p/d/a%7A+");
    expect_next(ESCAPED KEY("a%257A%2B", "1") "<NextMarker>p/d/a%257A%2B</NextMarker>",
                "p/d/a%7A+");
    assert_ok(list_pages(ESCAPED "<IsTruncated>true</IsTruncated>" TOKEN("p/d/a&#x01;")
                             KEY("a%01", "1"),
                         KEY("b&#x02;", "1"), &names, &store),
              &store.err);
    assert_string_equal(buf_text(&names), "a\001 b\002 ");
    buf_deinit(&names);
}

/* --- Markers with a suffix --- */

#define SUFFIX(text) ((struct ufs_option){CONF_ALLUXIO_UNDERFS_S3_DIRECTORY_SUFFIX, text})

static void expect_names(struct ufs_option suffix, const char *page, const char *expected)
{
    struct pages pages = {{ONE_KEY, page}, 0};
    struct buf names = {0};
    struct store store;

    assert_ok(open_store_with(&store, answer_pages, &pages, suffix), &store.err);
    assert_ok(ufs_list(store.ufs, "/d", note_name, &names, &store.err), &store.err);
    assert_string_equal(buf_text(&names), expected);
    buf_deinit(&names);
    close_store(&store);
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

/* Has the marker of "/old" alone, and notes the changes. */
static bool answer_markers(void *context, struct server_request *request)
{
    if (strcmp(request->method, "GET") == 0) {
        answer_listing(request, "");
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

static void a_marker_with_the_suffix_is_found_made_moved_and_removed(void **state)
{
    struct buf changes = {0}, names = {0};
    struct ufs_status status;
    struct store store;

    (void)state;
    assert_int_equal(open_store_with(&store, answer_markers, &changes, SUFFIX("/x")),
                     ALX_INVALID_ARGUMENT);
    close_store(&store);
    assert_ok(open_store_with(&store, answer_markers, &changes, SUFFIX(".dir")), &store.err);
    assert_ok(ufs_stat(store.ufs, "/old", &status, &store.err), &store.err);
    assert_int_equal(status.type, UFS_DIRECTORY);
    assert_ok(ufs_list(store.ufs, "/old", note_name, &names, &store.err), &store.err);
    assert_int_equal(ufs_stat(store.ufs, "/new", &status, &store.err), ALX_NOT_FOUND);
    assert_ok(ufs_mkdir(store.ufs, "/new", &(struct ufs_attributes){.mode = -1}, &store.err),
              &store.err);
    assert_ok(ufs_copy(store.ufs, "/old", "/copy", &store.err), &store.err);
    assert_ok(ufs_end_copy(store.ufs, "/old", "/copy", true, &store.err),
              &store.err); /* no copy is found */
    assert_ok(ufs_delete(store.ufs, "/old", UFS_DIRECTORY, &store.err), &store.err);
    assert_string_equal(buf_text(&changes),
                        "PUT /new.dir PUT /copy.dir DELETE /old/ DELETE /old.dir ");
    buf_deinit(&changes);
    close_store(&store);
}

static void what_is_left_out_is_told_once(void **state)
{
    struct pages pages = {{ONE_KEY, PREFIX("a/") KEY("a_$folder$", "0") KEY("lone_$folder$", "0")},
                          0};
    char path[] = "/tmp/alx-log-XXXXXX", text[4096] = "";
    enum log_level level = log_get_level();
    int fd = mkstemp(path);
    struct buf names = {0};
    struct store store;

    (void)state;
    assert_ok(open_store(&store, answer_pages, &pages), &store.err);
    assert_ok(log_open(path, LOG_LEVEL_WARN, &store.err), &store.err);
    for (unsigned i = 0; i < 2; i++) {
        assert_ok(ufs_list(store.ufs, "/d", note_name, &names, &store.err), &store.err);
    }
    assert_ok(log_open(NULL, level, &store.err), &store.err);
    assert_true(read(fd, text, sizeof(text) - 1) > 0 && close(fd) == 0 && unlink(path) == 0);
    assert_non_null(strstr(text, "count=1 first=\"lone_$folder$\""));
    assert_string_equal(strchr(text, '\n'), "\n");
    buf_deinit(&names);
    close_store(&store);
}

/* --- Who says that something is not there --- */

/* Each is the answer to some requests; NULL: a listing without keys, or the object "x". */
struct absence {
    _Atomic(const char *) listing, head, object; /* bodies of a 404 */
    const char *headers;
};

#define PROXY_PAGE "<html>404</html>"
#define NO_SUCH_KEY "<Error><Code>NoSuchKey</Code></Error>"

static bool answer_absent(void *context, struct server_request *request)
{
    struct absence *absence = context;
    bool listing = strstr(request->target, "list-type") != NULL;
    const char *body = listing                                ? absence->listing
                       : strcmp(request->method, "HEAD") == 0 ? absence->head
                                                              : absence->object;

    if (body != NULL) {
        server_answer_text(request, "404 Not Found", absence->headers, body);
    } else if (listing) {
        answer_listing(request, "");
    } else {
        server_answer_text(request, "200 OK", "ETag: \"e\"\r\n", "x");
    }
    return true;
}

static void the_404_of_a_proxy_is_a_store_that_is_away(void **state)
{
    struct absence absence = {PROXY_PAGE, PROXY_PAGE, PROXY_PAGE, ""};
    struct ufs_reader *reader;
    struct ufs_status status;
    struct buf names = {0};
    struct store store;
    char data[4];
    size_t got;

    (void)state;
    assert_int_equal(open_store(&store, answer_absent, &absence), ALX_UNAVAILABLE);
    close_store(&store);
    absence.listing = NULL;
    assert_ok(open_store(&store, answer_absent, &absence), &store.err);
    assert_int_equal(ufs_stat(store.ufs, "/a", &status, &store.err), ALX_UNAVAILABLE);
    absence.listing = PROXY_PAGE;
    assert_int_equal(ufs_stat(store.ufs, "/", &status, &store.err), ALX_UNAVAILABLE);
    assert_int_equal(ufs_list(store.ufs, "/d", note_name, &names, &store.err), ALX_UNAVAILABLE);
    assert_int_equal(ufs_delete(store.ufs, "/a", UFS_FILE, &store.err), ALX_UNAVAILABLE);
    assert_ok(ufs_open_reader(store.ufs, "/a", &reader, &store.err), &store.err);
    assert_int_equal(ufs_pread(reader, data, 4, 0, &got, &store.err), ALX_UNAVAILABLE);
    assert_int_equal(ufs_reader_stat(reader, &status, &store.err), ALX_UNAVAILABLE);
    ufs_reader_close(reader);
    close_store(&store);
}

static void no_404_ends_a_listing(void **state)
{
    struct absence absence = {.headers = "x-amz-request-id: 1\r\n"};
    struct buf names = {0};
    struct store store;

    (void)state;
    assert_ok(open_store(&store, answer_absent, &absence), &store.err);
    absence.listing = NO_SUCH_KEY;
    assert_int_equal(ufs_list(store.ufs, "/d", note_name, &names, &store.err), ALX_UNAVAILABLE);
    close_store(&store);
}

static void a_head_without_a_sender_is_asked_again_by_get(void **state)
{
    struct absence absence = {NULL, "", NO_SUCH_KEY, "x-amz-request-id: 1\r\n"};
    struct absence unsigned_absence = {NULL, "", NO_SUCH_KEY, ""};
    struct ufs_status status;
    struct store store;

    (void)state;
    assert_ok(open_store(&store, answer_absent, &absence), &store.err);
    assert_int_equal(ufs_stat(store.ufs, "/a", &status, &store.err), ALX_NOT_FOUND);
    assert_int_equal(store.server->requests, 1 + 2); /* HEAD, and a listing */
    close_store(&store);
    assert_ok(open_store(&store, answer_absent, &unsigned_absence), &store.err);
    assert_int_equal(ufs_stat(store.ufs, "/a", &status, &store.err), ALX_NOT_FOUND);
    assert_int_equal(store.server->requests, 1 + 3);
    unsigned_absence.object = NULL;
    assert_ok(ufs_stat(store.ufs, "/a", &status, &store.err), &store.err);
    assert_int_equal(status.length_bytes, 1);
    close_store(&store);
}

/* --- Reading --- */

/* Ignores If-Match, and has another object after two reads. */
static bool answer_object(void *context, struct server_request *request)
{
    atomic_uint *reads = context;

    if (strstr(request->target, "list-type") != NULL) {
        answer_listing(request, ONE_KEY);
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
    struct store store;
    atomic_uint reads = 0;
    char data[4];
    size_t got;

    (void)state;
    assert_ok(open_store(&store, answer_object, &reads), &store.err);
    assert_ok(ufs_open_reader(store.ufs, "/a", &reader, &store.err), &store.err);
    assert_int_equal(store.server->requests, 1); /* nobody asks before the first read */
    for (unsigned i = 0; i < 2; i++) {
        assert_ok(ufs_pread(reader, data, 4, 0, &got, &store.err), &store.err);
        assert_int_equal(got, 4);
    }
    assert_ok(ufs_reader_stat(reader, &status, &store.err), &store.err);
    assert_int_equal(status.length_bytes, 8);
    assert_string_equal(status.content_hash, "one");
    assert_int_equal(status.mtime_ns, 784111777000000000);
    assert_int_equal(store.server->requests, 3);
    assert_ok(ufs_pread(reader, data, 4, 8, &got, &store.err), &store.err);
    assert_int_equal(got, 0);
    assert_int_equal(ufs_pread(reader, data, 4, 0, &got, &store.err), ALX_ABORTED);
    ufs_reader_close(reader);
    close_store(&store);
}

#define DIGITS "123456789"
#define DIGITS_ETAG "ETag: \"25f9e794323b453885f5181f1b624d0b\"\r\n"

struct copies {
    const char *headers;
    const char *bodies[5]; /* the last one answers all further requests */
    atomic_uint next;
};

static bool answer_copies(void *context, struct server_request *request)
{
    struct copies *copies = context;
    unsigned copy = copies->next;

    if (strstr(request->target, "list-type") != NULL) {
        answer_listing(request, ONE_KEY);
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

struct poured {
    struct ufs_read read;
    struct sink sink;
    sem_t ended;
    char text[16];
};

static bool pour(struct sink *sink, uint64_t at, const void *data, size_t bytes)
{
    memcpy(container_of(sink, struct poured, sink)->text + at, data, bytes);
    return true;
}

static void end_pouring(struct ufs_read *read)
{
    (void)sem_post(&container_of(read, struct poured, read)->ended);
}

/* The first @bytes of "/a" take so many @requests. @text NULL: it fails with @code. */
struct fetch {
    size_t bytes;
    unsigned requests;
    const char *text;
    enum alx_code code;
};

static void expect_fetch(struct store *store, bool by_sink, struct fetch fetch)
{
    struct poured poured = {.read = {.length_bytes = fetch.bytes, .done = end_pouring},
                            .sink = {pour}};
    unsigned before = store->server->requests;

    poured.read.sink = by_sink ? &poured.sink : NULL;
    poured.read.data = by_sink ? NULL : poured.text;
    (void)sem_init(&poured.ended, 0, 0);
    assert_ok(ufs_open_reader(store->ufs, "/a", &poured.read.reader, &store->err), &store->err);
    assert_ok(ufs_read_start(&poured.read, &store->err), &store->err);
    while (sem_wait(&poured.ended) != 0) {
    }
    ufs_reader_close(poured.read.reader);
    assert_int_equal(poured.read.error.code, fetch.code);
    assert_int_equal(store->server->requests - before, fetch.requests);
    if (fetch.text != NULL) {
        assert_string_equal(poured.text, fetch.text);
        assert_int_equal(poured.read.read_bytes, strlen(fetch.text));
    }
}

/* Into memory, and by pieces. */
static void expect_copies(struct copies *copies, struct fetch fetch)
{
    struct store store;

    assert_ok(open_store(&store, answer_copies, copies), &store.err);
    expect_fetch(&store, false, fetch);
    copies->next = 0;
    expect_fetch(&store, true, fetch);
    close_store(&store);
}

static void an_object_that_was_damaged_on_the_way_is_fetched_again(void **state)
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

static void an_object_that_is_damaged_in_the_store_is_read_only_on_demand(void **state)
{
    struct copies copies = {"x-amz-checksum-crc32: y/Q5Jg==\r\n" DIGITS_ETAG, {"other"}, 0};
    struct store store;

    (void)state;
    expect_copies(&copies, (struct fetch){9, 2, NULL, ALX_FAILED_PRECONDITION});
    copies.headers = DIGITS_ETAG;
    assert_ok(
        open_store_with(&store, answer_copies, &copies,
                        (struct ufs_option){CONF_ALLUXD_UNDERFS_S3_CHECKSUM_ENABLED, "false"}),
        &store.err);
    expect_fetch(&store, true, (struct fetch){9, 1, "other", ALX_OK});
    close_store(&store);
}

static void what_is_no_checksum_of_the_answer_is_passed_over(void **state)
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

static void a_store_whose_etags_are_no_md5_is_read_and_soon_believed(void **state)
{
    struct copies copies = {DIGITS_ETAG, {"other"}, 0};
    struct store store;

    (void)state;
    assert_ok(open_store(&store, answer_copies, &copies), &store.err);
    for (unsigned i = 0; i < 18; i++) {
        expect_fetch(&store, i % 2 == 0, (struct fetch){9, i < 16 ? 2 : 1, "other", ALX_OK});
    }
    close_store(&store);
}

/* --- Writing --- */

/* Copies fail in an answer with status 200, after SlowDown. */
static bool answer_slowly(void *context, struct server_request *request)
{
    atomic_uint *copies = context;
    char text[64];

    if (strstr(request->target, "list-type") != NULL) {
        answer_listing(request, ONE_KEY);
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

static void an_error_behind_status_200_is_an_error(void **state)
{
    atomic_uint copies = 0;
    struct store store;

    (void)state;
    assert_ok(open_store(&store, answer_slowly, &copies), &store.err);
    assert_int_equal(ufs_copy(store.ufs, "/a", "/b", &store.err), ALX_PERMISSION_DENIED);
    assert_int_equal(copies, 3);
    close_store(&store);
}

/* --- What killed writers left --- */

#define UPLOADS                                                                                    \
    "<ListMultipartUploadsResult><EncodingType>url</EncodingType>%s</ListMultipartUploadsResult>"
#define UPLOAD(key, id, time)                                                                      \
    "<Upload><Key>p/" key "</Key><UploadId>" id "</UploadId><Initiated>" time                      \
    "</Initiated></Upload>"

static bool answer_uploads(void *context, struct server_request *request)
{
    struct buf *deleted = context;
    char text[1024];

    if (strcmp(request->method, "DELETE") == 0) {
        assert_true(buf_printf(deleted, "%s ", request->target));
        server_answer_text(request, "204 No Content", "", "");
    } else if (strstr(request->target, "uploads=") == NULL) {
        answer_listing(request, ONE_KEY);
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

static void old_uploads_are_given_up(void **state)
{
    struct buf deleted = {0};
    struct store store;

    (void)state;
    assert_ok(open_store(&store, answer_uploads, &deleted), &store.err);
    assert_ok(ufs_clean_up(store.ufs, &store.err), &store.err);
    assert_string_equal(buf_text(&deleted),
                        "/bucket/p/a%20b?uploadId=2~x%2Fy /bucket/p/c?uploadId=3 ");
    buf_deinit(&deleted);
    close_store(&store);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_refused_mount_says_what_to_repair),
        cmocka_unit_test(a_server_that_is_not_there_is_named),
        cmocka_unit_test(the_server_says_the_right_region),
        cmocka_unit_test(odd_keys_are_names_once_or_left_out),
        cmocka_unit_test(half_a_listing_is_an_error),
        cmocka_unit_test(a_reader_reads_one_version),
        cmocka_unit_test(an_error_behind_status_200_is_an_error),
        cmocka_unit_test(old_uploads_are_given_up),
        cmocka_unit_test(the_404_of_a_proxy_is_a_store_that_is_away),
        cmocka_unit_test(no_404_ends_a_listing),
        cmocka_unit_test(a_head_without_a_sender_is_asked_again_by_get),
        cmocka_unit_test(an_object_that_was_damaged_on_the_way_is_fetched_again),
        cmocka_unit_test(an_object_that_is_damaged_in_the_store_is_read_only_on_demand),
        cmocka_unit_test(what_is_no_checksum_of_the_answer_is_passed_over),
        cmocka_unit_test(a_store_whose_etags_are_no_md5_is_read_and_soon_believed),
        cmocka_unit_test(a_page_may_end_with_any_key),
        cmocka_unit_test(a_marker_with_the_suffix_is_listed_as_its_directory),
        cmocka_unit_test(a_marker_with_the_suffix_is_found_made_moved_and_removed),
        cmocka_unit_test(what_is_left_out_is_told_once),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
