/* Tests for the S3 driver against the observed deviations from S3 of SeaweedFS 4.18 and MinIO
 * 2025-01-20. */
#include "ufs_fixture.h"

#include <pthread.h>

#include "common/ufs/ufs_driver.h"
#include "unit/common/http/http_server.h"

struct rule {
    const char *request; /* request line prefix: "PUT /bucket/p/d/" */
    const char *status, *headers, *body;
};

/* Replies by the first matching rule, and records modifying requests: "PUT /a DELETE /b ". */
struct dialect {
    const char *server;
    const struct rule *rules;
    pthread_mutex_t lock;
    struct buf changes;
};

static void record_change(struct dialect *dialect, const struct server_request *request)
{
    const char *at = (const char *)request->body.data;

    (void)pthread_mutex_lock(&dialect->lock);
    assert_true(buf_printf(&dialect->changes, "%s %s ", request->method,
                           request->target + strlen("/bucket")));
    while (request->body.length_bytes > 0 && (at = strstr(at, "<Key>")) != NULL) {
        at += strlen("<Key>");
        assert_true(buf_printf(&dialect->changes, "%.*s ", (int)strcspn(at, "<"), at));
    }
    (void)pthread_mutex_unlock(&dialect->lock);
}

static bool serve_by_rules(void *context, struct server_request *request)
{
    struct dialect *dialect = context;
    const struct rule *rule = dialect->rules;
    char line[4200], headers[256];

    (void)buf_text(&request->body);
    if (strcmp(request->method, "GET") != 0 && strcmp(request->method, "HEAD") != 0) {
        record_change(dialect, request);
    }
    (void)snprintf(line, sizeof(line), "%s %s ", request->method, request->target);
    while (rule->request != NULL && strncmp(line, rule->request, strlen(rule->request)) != 0) {
        rule++;
    }
    (void)snprintf(headers, sizeof(headers), "Server: %s\r\nx-amz-request-id: 1\r\n%s",
                   dialect->server, rule->request != NULL ? rule->headers : "");
    if (rule->request != NULL) {
        server_answer_text(request, rule->status, headers, rule->body);
    } else {
        server_answer_text(request, "200 OK", headers, "");
    }
    return true;
}

struct mock_ufs {
    struct dialect dialect;
    struct server *server;
    struct ufs *ufs;
    struct alx_error err;
};

static void open_mock(struct mock_ufs *mock_ufs, const char *server, const struct rule *rules)
{
    *mock_ufs = (struct mock_ufs){
        .dialect = {.server = server, .rules = rules, .lock = PTHREAD_MUTEX_INITIALIZER}};
    mock_ufs->server = server_start(serve_by_rules, &mock_ufs->dialect);

    const struct ufs_option options[] = {
        {CONF_ALLUXIO_UNDERFS_S3_ENDPOINT, mock_ufs->server->url},
        {CONF_S3A_ACCESSKEYID, "id"},
        {CONF_S3A_SECRETKEY, "secret"},
    };
    assert_ok(ufs_open("s3://bucket/p", options, 3, &mock_ufs->ufs, &mock_ufs->err),
              &mock_ufs->err);
}

static void close_mock(struct mock_ufs *mock_ufs)
{
    ufs_close(mock_ufs->ufs);
    server_stop(mock_ufs->server);
    buf_deinit(&mock_ufs->dialect.changes);
}

#define LIST(prefix) "GET /bucket?encoding-type=url&list-type=2&max-keys=1000&prefix=" prefix
#define LISTED(content) "<ListBucketResult>" content "</ListBucketResult>"
#define KEY(key) "<Contents><Key>" key "</Key><Size>0</Size></Contents>"

/* --- SeaweedFS --- */

#define FOLDER(folder)                                                                             \
    "GET /bucket?delimiter=%2F&encoding-type=url&list-type=2&max-keys=1000&prefix=p%2F" folder
#define PREFIX(key) "<CommonPrefixes><Prefix>" key "</Prefix></CommonPrefixes>"

static const struct rule seaweedfs[] = {
    {FOLDER("a%2F "), "200 OK", "", LISTED(PREFIX("p/a/b/") KEY("p/a/x"))},
    {FOLDER("a%2Fb%2F "), "200 OK", "", LISTED(PREFIX("p/a/b/c/") KEY("p/a/b/y"))},
    {FOLDER("to%2F "), "200 OK", "", LISTED(PREFIX("p/to/b/") KEY("p/to/x"))},
    {FOLDER("to%2Fb%2F "), "200 OK", "", LISTED(PREFIX("p/to/b/c/") KEY("p/to/b/y"))},
    {"HEAD /bucket/p/a/", "200 OK", "", ""},
    {"HEAD /bucket/p/to/", "200 OK", "", ""},
    {"HEAD /bucket/p/empty/", "200 OK", "", ""},
    {"HEAD /", "404 Not Found", "", ""},
    {"GET /bucket?", "200 OK", "", LISTED(KEY("p/a/x"))},
    {NULL, NULL, NULL, NULL},
};

static bool record_name(void *context, const char *name, const struct ufs_status *status)
{
    (void)status;
    return buf_append_text(context, name);
}

/* On SeaweedFS, HEAD finds any directory, but an unmarked one disappears with its last file. */
static void seaweedfs_directory_always_gets_a_marker(void **state)
{
    struct mock_ufs mock_ufs;

    (void)state;
    open_mock(&mock_ufs, "SeaweedFS 30GB 4.18", seaweedfs);
    assert_ok(ufs_delete(mock_ufs.ufs, "/d/x", UFS_FILE, &mock_ufs.err), &mock_ufs.err);
    assert_string_equal(buf_text(&mock_ufs.dialect.changes), "PUT /p/d/ DELETE /p/d/x ");
    close_mock(&mock_ufs);
}

/* "/a/b/c" is empty and has no marker. */
static void seaweedfs_rename_includes_unmarked_directories(void **state)
{
    struct mock_ufs mock_ufs;

    (void)state;
    open_mock(&mock_ufs, "SeaweedFS 30GB 4.18", seaweedfs);
    assert_ok(ufs_copy(mock_ufs.ufs, "/a", "/to", &mock_ufs.err), &mock_ufs.err);
    assert_non_null(strstr(buf_text(&mock_ufs.dialect.changes), "PUT /p/to/b/c/ "));
    buf_clear(&mock_ufs.dialect.changes);
    assert_ok(ufs_end_copy(mock_ufs.ufs, "/a", "/to", true, &mock_ufs.err), &mock_ufs.err);
    assert_string_equal(buf_text(&mock_ufs.dialect.changes),
                        "POST ?delete= p/a/ POST ?delete= p/a/x p/a/b/ p/a/ "
                        "POST ?delete= p/a/b/y p/a/b/c/ p/a/b/ p/a/ ");
    close_mock(&mock_ufs);
}

/* The directory's own listing is empty, but its parent's listing includes it. */
static void seaweedfs_empty_directory_is_found(void **state)
{
    struct ufs_status status;
    struct buf names = {0};
    struct mock_ufs mock_ufs;

    (void)state;
    open_mock(&mock_ufs, "SeaweedFS 30GB 4.18", seaweedfs);
    assert_ok(ufs_stat(mock_ufs.ufs, "/empty", &status, &mock_ufs.err), &mock_ufs.err);
    assert_int_equal(status.type, UFS_DIRECTORY);
    assert_ok(ufs_list(mock_ufs.ufs, "/empty", record_name, &names, &mock_ufs.err), &mock_ufs.err);
    assert_int_equal(names.length_bytes, 0);
    assert_int_equal(ufs_stat(mock_ufs.ufs, "/none", &status, &mock_ufs.err), ALX_NOT_FOUND);
    assert_int_equal(ufs_list(mock_ufs.ufs, "/none", record_name, &names, &mock_ufs.err),
                     ALX_NOT_FOUND);
    close_mock(&mock_ufs);
}

static void backslashes_are_rejected_for_seaweedfs(void **state)
{
    struct ufs_writer *writer;
    struct mock_ufs mock_ufs;

    (void)state;
    open_mock(&mock_ufs, "SeaweedFS 30GB 4.18", seaweedfs);
    assert_int_equal(ufs_create(mock_ufs.ufs, "/a\\b", NULL, &writer, &mock_ufs.err),
                     ALX_INVALID_ARGUMENT);
    assert_non_null(strstr(mock_ufs.err.message, "takes '\\' for '/'"));
    close_mock(&mock_ufs);
}

/* SeaweedFS reports a completed upload as having no parts. */
static void an_upload_without_parts_was_completed_or_is_gone(void **state)
{
    static const struct rule rules[] = {
        {"GET /bucket?", "200 OK", "", LISTED(KEY("p/a/x"))},
        {"GET /bucket/p/", "200 OK", "", "<ListPartsResult></ListPartsResult>"},
        {"HEAD /bucket/p/done", "200 OK", "ETag: \"0123-2\"\r\n", "0123456789"},
        {"HEAD /bucket/p/other", "200 OK", "ETag: \"4567-2\"\r\n", "0123456789"},
        {NULL, NULL, NULL, NULL},
    };
    struct ufs_hidden done = {.path = "/done", .ticket = "id 2 10 0 - 0123-2 /done"};
    struct ufs_hidden other = {.path = "/other", .ticket = "id 2 10 0 - 0123-2 /other"};
    struct mock_ufs mock_ufs;

    (void)state;
    open_mock(&mock_ufs, "SeaweedFS 30GB 4.18", rules);
    assert_ok(ufs_publish(mock_ufs.ufs, &done, &mock_ufs.err), &mock_ufs.err);
    assert_int_equal(ufs_publish(mock_ufs.ufs, &other, &mock_ufs.err), ALX_NOT_FOUND);
    close_mock(&mock_ufs);
}

/* --- MinIO --- */

static void directories_with_only_deleted_keys_are_not_listed(void **state)
{
#define FIRST_KEY(prefix) "GET /bucket?encoding-type=url&list-type=2&max-keys=1&prefix=" prefix " "
    static const struct rule rules[] = {
        {"GET /bucket?versioning= ", "200 OK", "",
         "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"},
        {FIRST_KEY("p%2Fa%2F"), "200 OK", "", LISTED(KEY("p/a/x"))},
        {FIRST_KEY("p%2Fgone%2F"), "200 OK", "", LISTED("")},
        {"GET /bucket?", "200 OK", "", LISTED(PREFIX("p/a/") PREFIX("p/gone/") KEY("p/file"))},
        {NULL, NULL, NULL, NULL},
    };
    struct buf names = {0};
    struct mock_ufs mock_ufs;

    (void)state;
    open_mock(&mock_ufs, "MinIO", rules);
    assert_ok(ufs_list(mock_ufs.ufs, "/", record_name, &names, &mock_ufs.err), &mock_ufs.err);
    assert_string_equal(buf_text(&names), "afile");
    buf_deinit(&names);
    close_mock(&mock_ufs);
}

/* MinIO accepts longer names for files than for markers. */
static void directory_is_usable_when_its_marker_is_rejected(void **state)
{
#define REFUSED                                                                                    \
    "400 Bad Request", "",                                                                         \
        "<Error><Code>XMinioInvalidObjectName</Code><Message>Object name contains unsupported "    \
        "characters.</Message></Error>"
    static const struct rule rules[] = {
        {"HEAD /bucket/p/long/", "400 Bad Request", "", ""},
        {"PUT /bucket/p/long/", REFUSED},
        {"DELETE /bucket/p/long/x", "204 No Content", "", ""},
        {"DELETE /bucket/p/long/", REFUSED},
        {"HEAD /bucket/p/long", "404 Not Found", "", ""},
        {"GET /bucket?", "200 OK", "", LISTED("")},
        {NULL, NULL, NULL, NULL},
    };
    struct mock_ufs mock_ufs;

    (void)state;
    open_mock(&mock_ufs, "MinIO", rules);
    assert_ok(ufs_delete(mock_ufs.ufs, "/long/x", UFS_FILE, &mock_ufs.err), &mock_ufs.err);
    assert_ok(ufs_delete(mock_ufs.ufs, "/long", UFS_DIRECTORY, &mock_ufs.err), &mock_ufs.err);
    assert_int_equal(ufs_mkdir(mock_ufs.ufs, "/long", NULL, &mock_ufs.err), ALX_INVALID_ARGUMENT);
    assert_non_null(strstr(mock_ufs.err.message, "the name is too long for the server"));
    close_mock(&mock_ufs);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(seaweedfs_directory_always_gets_a_marker),
        cmocka_unit_test(seaweedfs_rename_includes_unmarked_directories),
        cmocka_unit_test(seaweedfs_empty_directory_is_found),
        cmocka_unit_test(backslashes_are_rejected_for_seaweedfs),
        cmocka_unit_test(an_upload_without_parts_was_completed_or_is_gone),
        cmocka_unit_test(directories_with_only_deleted_keys_are_not_listed),
        cmocka_unit_test(directory_is_usable_when_its_marker_is_rejected),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
