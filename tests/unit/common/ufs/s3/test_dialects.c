/* The S3 driver against what SeaweedFS 4.18 and MinIO 2025-01-20 do otherwise than S3, as they were seen to. */
#include "ufs_fixture.h"

#include <pthread.h>

#include "common/ufs/ufs_driver.h"
#include "unit/common/http/http_server.h"

struct rule {
    const char *request; /* how it begins: "PUT /bucket/p/d/" */
    const char *status, *headers, *body;
};

/* Answers by the first rule that fits, and notes what changes the bucket: "PUT /a DELETE /b ". */
struct dialect {
    const char *server;
    const struct rule *rules;
    pthread_mutex_t lock;
    struct buf changes;
};

static void note_change(struct dialect *dialect, const struct server_request *request)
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

static bool answer(void *context, struct server_request *request)
{
    struct dialect *dialect = context;
    const struct rule *rule = dialect->rules;
    char line[4200], headers[256];

    (void)buf_text(&request->body);
    if (strcmp(request->method, "GET") != 0 && strcmp(request->method, "HEAD") != 0) {
        note_change(dialect, request);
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

struct store {
    struct dialect dialect;
    struct server *server;
    struct ufs *ufs;
    struct alx_error err;
};

static void open_store(struct store *store, const char *server, const struct rule *rules)
{
    *store = (struct store){
        .dialect = {.server = server, .rules = rules, .lock = PTHREAD_MUTEX_INITIALIZER}};
    store->server = server_start(answer, &store->dialect);

    const struct ufs_option options[] = {
        {CONF_ALLUXIO_UNDERFS_S3_ENDPOINT, store->server->url},
        {CONF_S3A_ACCESSKEYID, "id"},
        {CONF_S3A_SECRETKEY, "secret"},
    };
    assert_ok(ufs_open("s3://bucket/p", options, 3, &store->ufs, &store->err), &store->err);
}

static void close_store(struct store *store)
{
    ufs_close(store->ufs);
    server_stop(store->server);
    buf_deinit(&store->dialect.changes);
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

static bool note_name(void *context, const char *name, const struct ufs_status *status)
{
    (void)status;
    return buf_append_text(context, name);
}

/* HEAD finds any directory there, and it would go with its last file. */
static void a_directory_gets_a_marker_whatever_seaweedfs_says(void **state)
{
    struct store store;

    (void)state;
    open_store(&store, "SeaweedFS 30GB 4.18", seaweedfs);
    assert_ok(ufs_delete(store.ufs, "/d/x", UFS_FILE, &store.err), &store.err);
    assert_string_equal(buf_text(&store.dialect.changes), "PUT /p/d/ DELETE /p/d/x ");
    close_store(&store);
}

/* "/a/b/c" is empty, and nobody has marked it. */
static void directories_are_renamed_with_all_that_seaweedfs_has_in_them(void **state)
{
    struct store store;

    (void)state;
    open_store(&store, "SeaweedFS 30GB 4.18", seaweedfs);
    assert_ok(ufs_copy(store.ufs, "/a", "/to", &store.err), &store.err);
    assert_non_null(strstr(buf_text(&store.dialect.changes), "PUT /p/to/b/c/ "));
    buf_clear(&store.dialect.changes);
    assert_ok(ufs_end_copy(store.ufs, "/a", "/to", true, &store.err), &store.err);
    assert_string_equal(buf_text(&store.dialect.changes),
                        "POST ?delete= p/a/ POST ?delete= p/a/x p/a/b/ p/a/ "
                        "POST ?delete= p/a/b/y p/a/b/c/ p/a/b/ p/a/ ");
    close_store(&store);
}

/* Its listing has nothing, but that of the directory above names it. */
static void an_empty_directory_of_seaweedfs_is_there(void **state)
{
    struct ufs_status status;
    struct buf names = {0};
    struct store store;

    (void)state;
    open_store(&store, "SeaweedFS 30GB 4.18", seaweedfs);
    assert_ok(ufs_stat(store.ufs, "/empty", &status, &store.err), &store.err);
    assert_int_equal(status.type, UFS_DIRECTORY);
    assert_ok(ufs_list(store.ufs, "/empty", note_name, &names, &store.err), &store.err);
    assert_int_equal(names.length_bytes, 0);
    assert_int_equal(ufs_stat(store.ufs, "/none", &status, &store.err), ALX_NOT_FOUND);
    assert_int_equal(ufs_list(store.ufs, "/none", note_name, &names, &store.err), ALX_NOT_FOUND);
    close_store(&store);
}

static void seaweedfs_gets_no_backslashes(void **state)
{
    struct ufs_writer *writer;
    struct store store;

    (void)state;
    open_store(&store, "SeaweedFS 30GB 4.18", seaweedfs);
    assert_int_equal(ufs_create(store.ufs, "/a\\b", NULL, &writer, &store.err),
                     ALX_INVALID_ARGUMENT);
    assert_non_null(strstr(store.err.message, "takes '\\' for '/'"));
    close_store(&store);
}

/* Of an upload that was completed it says that it has no parts. */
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
    struct store store;

    (void)state;
    open_store(&store, "SeaweedFS 30GB 4.18", rules);
    assert_ok(ufs_publish(store.ufs, &done, &store.err), &store.err);
    assert_int_equal(ufs_publish(store.ufs, &other, &store.err), ALX_NOT_FOUND);
    close_store(&store);
}

/* --- MinIO --- */

static void directories_where_all_was_deleted_are_not_listed(void **state)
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
    struct store store;

    (void)state;
    open_store(&store, "MinIO", rules);
    assert_ok(ufs_list(store.ufs, "/", note_name, &names, &store.err), &store.err);
    assert_string_equal(buf_text(&names), "afile");
    buf_deinit(&names);
    close_store(&store);
}

/* Names of files may be longer there than those of markers. */
static void a_directory_that_can_have_no_marker_is_used_all_the_same(void **state)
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
    struct store store;

    (void)state;
    open_store(&store, "MinIO", rules);
    assert_ok(ufs_delete(store.ufs, "/long/x", UFS_FILE, &store.err), &store.err);
    assert_ok(ufs_delete(store.ufs, "/long", UFS_DIRECTORY, &store.err), &store.err);
    assert_int_equal(ufs_mkdir(store.ufs, "/long", NULL, &store.err), ALX_INVALID_ARGUMENT);
    assert_non_null(strstr(store.err.message, "the name is too long for the server"));
    close_store(&store);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_directory_gets_a_marker_whatever_seaweedfs_says),
        cmocka_unit_test(directories_are_renamed_with_all_that_seaweedfs_has_in_them),
        cmocka_unit_test(an_empty_directory_of_seaweedfs_is_there),
        cmocka_unit_test(seaweedfs_gets_no_backslashes),
        cmocka_unit_test(an_upload_without_parts_was_completed_or_is_gone),
        cmocka_unit_test(directories_where_all_was_deleted_are_not_listed),
        cmocka_unit_test(a_directory_that_can_have_no_marker_is_used_all_the_same),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
