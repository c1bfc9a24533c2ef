/* Tests for the HDFS driver against fake name nodes and data nodes that produce rare failures.
 * test_ufs_suite.c covers a real HDFS. */
#include "ufs_fixture.h"

#include "common/ufs/hdfs/hdfs_internal.h"
#include "unit/common/http/http_server.h"

#define STATUS(type, length)                                                                       \
    "{\"FileStatus\":{\"type\":\"" type "\",\"length\":" length ",\"permission\":\"644\","         \
    "\"owner\":\"me\",\"group\":\"g\",\"modificationTime\":1000,\"fileId\":7}}"
#define REFUSAL(exception)                                                                         \
    "{\"RemoteException\":{\"exception\":\"" exception "\",\"message\":\"m\"}}"
#define STANDBY REFUSAL("StandbyException")
#define ABSENT REFUSAL("FileNotFoundException")

struct mock_ufs {
    struct server *server;
    struct ufs *ufs;
    struct alx_error err;
};

static bool is_operation(const struct server_request *request, const char *name)
{
    const char *operation = strstr(request->target, "?op=");
    size_t bytes = strlen(name);

    return operation != NULL && strncmp(operation + 4, name, bytes) == 0 &&
           (operation[4 + bytes] == '&' || operation[4 + bytes] == '\0');
}

static bool is_path(const struct server_request *request, const char *path)
{
    size_t bytes = strcspn(request->target, "?");

    return strlen(path) + 11 == bytes && strncmp(request->target, "/webhdfs/v1", 11) == 0 &&
           strncmp(request->target + 11, path, bytes - 11) == 0;
}

static void reply_json(const struct server_request *request, const char *text)
{
    const char *status = strstr(text, "FileNotFound") != NULL      ? "404 Not Found"
                         : strstr(text, "RemoteException") != NULL ? "403 Forbidden"
                                                                   : "200 OK";

    server_answer_text(request, status, "", text);
}

static void open_mock(struct mock_ufs *mock_ufs, server_handler_fn handler, void *context)
{
    const struct ufs_option user = {CONF_ALLUXD_UNDERFS_HDFS_USER, "me & you"};
    char uri[64];

    *mock_ufs = (struct mock_ufs){.server = server_start(handler, context)};
    (void)snprintf(uri, sizeof(uri), "webhdfs://127.0.0.1:%d/r", mock_ufs->server->port);
    assert_ok(ufs_open(uri, &user, 1, &mock_ufs->ufs, &mock_ufs->err), &mock_ufs->err);
}

static void close_mock(struct mock_ufs *mock_ufs)
{
    ufs_close(mock_ufs->ufs);
    server_stop(mock_ufs->server);
}

/* --- Name nodes --- */

struct name_node {
    atomic_bool active;
    atomic_uint requests;
};

static bool serve_name_node(void *context, struct server_request *request)
{
    struct name_node *node = context;

    atomic_fetch_add(&node->requests, 1);
    reply_json(request, node->active ? STATUS("DIRECTORY", "0") : STANDBY);
    return true;
}

static void finds_and_remembers_the_active_name_node(void **state)
{
    static struct name_node nodes[2];
    struct server *servers[2];
    char path[] = "/tmp/alx-hdfs-site-XXXXXX";
    const struct ufs_option option = {CONF_ALLUXIO_UNDERFS_HDFS_CONFIGURATION, path};
    FILE *site = fdopen(mkstemp(path), "w");
    struct ufs_status status;
    struct alx_error err;
    struct ufs *ufs;
    unsigned requests;

    (void)state;
    assert_true(fprintf(site, "<configuration><property><name>dfs.nameservices</name>"
                              "<value>ns</value></property><property><name>dfs.ha.namenodes.ns"
                              "</name><value>0,1</value></property>") > 0);
    for (int i = 0; i < 2; i++) {
        servers[i] = server_start(serve_name_node, &nodes[i]);
        assert_true(fprintf(site,
                            "<property><name>dfs.namenode.http-address.ns.%d</name>"
                            "<value>127.0.0.1:%d</value></property>",
                            i, servers[i]->port) > 0);
    }
    assert_true(fprintf(site, "</configuration>") > 0);
    assert_int_equal(fclose(site), 0);
    nodes[1].active = true;
    assert_ok(ufs_open("hdfs://ns/", &option, 1, &ufs, &err), &err);
    assert_int_equal(unlink(path), 0);
    requests = nodes[0].requests;
    assert_ok(ufs_stat(ufs, "/a", &status, &err), &err);
    assert_int_equal(nodes[0].requests, requests);
    nodes[1].active = false;
    nodes[0].active = true;
    assert_ok(ufs_stat(ufs, "/a", &status, &err), &err);
    requests = nodes[1].requests;
    server_stop(servers[1]); /* now the standby, so not needed */
    assert_ok(ufs_stat(ufs, "/a", &status, &err), &err);
    ufs_close(ufs);
    server_stop(servers[0]);
}

static bool refuse(void *context, struct server_request *request)
{
    server_answer_text(request, context, "", "<html>");
    return true;
}

static void failed_mount_reports_the_reason(void **state)
{
    struct server *server = server_start(refuse, "401 Unauthorized");
    struct alx_error err;
    struct ufs *ufs;
    char uri[64];

    (void)state;
    (void)snprintf(uri, sizeof(uri), "webhdfs://127.0.0.1:%d/r", server->port);
    assert_int_equal(ufs_open(uri, NULL, 0, &ufs, &err), ALX_PERMISSION_DENIED);
    assert_non_null(strstr(err.message, "Kerberos"));
    server_stop(server);
    assert_int_equal(ufs_open(uri, NULL, 0, &ufs, &err), ALX_UNAVAILABLE);
    *strrchr(uri, '/') = '\0';
    assert_non_null(strstr(err.message, uri + strlen("webhdfs://")));
}

static bool check_user(void *context, struct server_request *request)
{
    (void)context;
    reply_json(request, strstr(request->target, "&user.name=me%20%26%20you") != NULL
                            ? STATUS("DIRECTORY", "0")
                            : REFUSAL("AccessControlException"));
    return true;
}

static void requests_carry_the_user_name(void **state)
{
    struct ufs_status status;
    struct mock_ufs mock_ufs;

    (void)state;
    open_mock(&mock_ufs, check_user, NULL);
    assert_ok(ufs_stat(mock_ufs.ufs, "/a", &status, &mock_ufs.err), &mock_ufs.err);
    close_mock(&mock_ufs);
}

/* --- Lost replies --- */

struct lost_reply {
    atomic_bool done;
};

/* Perform the first change, then close the connection without replying. */
static bool drop_reply(void *context, struct server_request *request)
{
    struct lost_reply *lost_reply = context;

    if (is_operation(request, "GETFILESTATUS")) {
        reply_json(request, is_path(request, "/r") ? STATUS("DIRECTORY", "0")
                            : is_path(request, "/r/b") == lost_reply->done ? STATUS("FILE", "1")
                                                                           : ABSENT);
        return true;
    }
    if (strstr(request->target, ".alluxio_tmp.") != NULL) { /* HDFS's reply for a missing path */
        reply_json(request, ABSENT);
        return true;
    }
    if (!atomic_exchange(&lost_reply->done, true)) {
        return false;
    }
    reply_json(request, is_operation(request, "DELETE") ? "{\"boolean\":false}" : ABSENT);
    return true;
}

static void change_succeeds_when_its_reply_is_lost(void **state)
{
    struct lost_reply lost_reply = {false};
    struct mock_ufs mock_ufs;

    (void)state;
    open_mock(&mock_ufs, drop_reply, &lost_reply);
    assert_ok(ufs_rename(mock_ufs.ufs, "/a", "/b", &mock_ufs.err), &mock_ufs.err);
    assert_int_equal(ufs_rename(mock_ufs.ufs, "/a", "/b", &mock_ufs.err), ALX_NOT_FOUND);
    lost_reply.done = false;
    assert_ok(ufs_delete(mock_ufs.ufs, "/a", UFS_FILE, &mock_ufs.err), &mock_ufs.err);
    assert_int_equal(ufs_delete(mock_ufs.ufs, "/a", UFS_FILE, &mock_ufs.err), ALX_NOT_FOUND);
    close_mock(&mock_ufs);
}

/* --- Listings --- */

static bool repeat_page(void *context, struct server_request *request)
{
    (void)context;
    reply_json(request,
               is_operation(request, "GETFILESTATUS")
                   ? STATUS("DIRECTORY", "0")
                   : "{\"DirectoryListing\":{\"partialListing\":{\"FileStatuses\":{\"FileStatus\":["
                     "{\"pathSuffix\":\"a\",\"type\":\"FILE\"}]}},\"remainingEntries\":5}}");
    return true;
}

static bool visit(void *context, const char *name, const struct ufs_status *status)
{
    (void)context;
    (void)name;
    (void)status;
    return true;
}

static void repeated_page_is_an_error(void **state)
{
    struct mock_ufs mock_ufs;

    (void)state;
    open_mock(&mock_ufs, repeat_page, NULL);
    assert_int_equal(ufs_list(mock_ufs.ufs, "/", visit, NULL, &mock_ufs.err), ALX_UNAVAILABLE);
    assert_non_null(strstr(mock_ufs.err.message, "same page"));
    close_mock(&mock_ufs);
}

/* --- Data --- */

struct data_node {
    struct mock_ufs *mock_ufs;
    bool has_dead_neighbour; /* the name node prefers the dead node */
    atomic_uint reads, uploads, deletes;
    const char *length; /* file length that the name node reports */
    char last_path[256];
};

/* Act as both name node and data node. Requests to the data node carry "&node=1". */
static bool serve_data_node(void *context, struct server_request *request)
{
    struct data_node *node = context;
    bool is_neighbour = node->has_dead_neighbour &&
                        strstr(request->target, "&excludedatanodes=127.0.0.2%2C") == NULL;
    char location[512];

    if (is_operation(request, "GETFILESTATUS")) {
        reply_json(request, is_path(request, "/r")           ? STATUS("DIRECTORY", "0")
                            : is_path(request, "/r/new")     ? ABSENT
                            : strcmp(node->length, "5") == 0 ? STATUS("FILE", "5")
                                                             : STATUS("FILE", "3"));
    } else if (is_operation(request, "DELETE")) {
        atomic_fetch_add(&node->deletes, 1);
        reply_json(request, "{\"boolean\":true}");
    } else if (strstr(request->target, "&node=1") == NULL) {
        /* Like Java, normalize "e" plus a combining accent to one character. */
        (void)snprintf(location, sizeof(location),
                       "Location: %s/webhdfs/v1/r/%%C3%%A9?op=%s&node=1\r\n",
                       is_neighbour ? "http://127.0.0.2:1" : node->mock_ufs->server->url,
                       is_operation(request, "OPEN") ? "OPEN" : "CREATE");
        server_answer_text(request, "307 Temporary Redirect", location, "");
    } else if (is_operation(request, "OPEN")) {
        (void)snprintf(node->last_path, sizeof(node->last_path), "%.*s",
                       (int)strcspn(request->target, "?"), request->target);
        if (atomic_fetch_add(&node->reads, 1) == 0) {
            server_send_text(request, "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhe");
            return false;
        }
        server_answer_text(request, "200 OK", "Connection: close\r\n", "hello");
        return false;
    } else {
        atomic_fetch_add(&node->uploads, 1);
        server_answer_text(request, "201 Created", "Connection: close\r\n", "");
        return false;
    }
    return true;
}

static void truncated_read_is_retried(void **state)
{
    struct mock_ufs mock_ufs;
    struct data_node node = {.mock_ufs = &mock_ufs, .length = "5"};
    struct ufs_reader *reader;
    char data[10];
    size_t bytes;

    (void)state;
    open_mock(&mock_ufs, serve_data_node, &node);
    assert_ok(ufs_open_reader(mock_ufs.ufs, "/e\xcc\x81", &reader, &mock_ufs.err), &mock_ufs.err);
    assert_ok(ufs_pread(reader, data, sizeof(data), 0, &bytes, &mock_ufs.err), &mock_ufs.err);
    assert_int_equal(bytes, 5);
    assert_memory_equal(data, "hello", 5);
    assert_int_equal(node.reads, 2);
    assert_string_equal(node.last_path, "/webhdfs/v1/r/e%CC%81");
    ufs_reader_close(reader);
    close_mock(&mock_ufs);
}

/* Redirect to a dead data node unless the request excludes it. */
static bool prefer_a_dead_node(void *context, struct server_request *request)
{
    const struct mock_ufs *mock_ufs = context;
    const char *excluded = strstr(request->target, "&excludedatanodes=10.0.0.1%3A9866%2C&");
    char text[512];

    if (is_operation(request, "GETFILESTATUS")) {
        reply_json(request,
                   is_path(request, "/r") ? STATUS("DIRECTORY", "0") : STATUS("FILE", "5"));
    } else if (is_operation(request, "GET_BLOCK_LOCATIONS")) {
        (void)snprintf(
            text, sizeof(text),
            "{\"LocatedBlocks\":{\"locatedBlocks\":[{\"locations\":["
            "{\"hostName\":\"127.0.0.1\",\"infoPort\":1,\"name\":\"10.0.0.1:9866\"},"
            "{\"hostName\":\"127.0.0.1\",\"infoPort\":%d,\"name\":\"10.0.0.2:9866\"}]}]}}",
            mock_ufs->server->port);
        reply_json(request, text);
    } else if (strstr(request->target, "&node=1") == NULL) {
        (void)snprintf(text, sizeof(text), "Location: %s/webhdfs/v1/r/a?op=OPEN&node=1\r\n",
                       excluded != NULL ? mock_ufs->server->url : "http://127.0.0.1:1");
        server_answer_text(request, "307 Temporary Redirect", text, "");
    } else {
        server_answer_text(request, "200 OK", "", "hello");
    }
    return true;
}

static void read_retry_excludes_a_dead_data_node(void **state)
{
    struct mock_ufs mock_ufs;
    struct ufs_reader *reader;
    char data[10];
    size_t bytes;

    (void)state;
    open_mock(&mock_ufs, prefer_a_dead_node, &mock_ufs);
    assert_ok(ufs_open_reader(mock_ufs.ufs, "/a", &reader, &mock_ufs.err), &mock_ufs.err);
    assert_ok(ufs_pread(reader, data, sizeof(data), 0, &bytes, &mock_ufs.err), &mock_ufs.err);
    assert_int_equal(bytes, 5);
    assert_memory_equal(data, "hello", 5);
    ufs_reader_close(reader);
    close_mock(&mock_ufs);
}

static void unavailable_data_node_is_not_a_ufs_outage(void **state)
{
    const struct http_request lost = {.error = {.code = ALX_UNAVAILABLE,
                                                .posix = ALX_ERRNO_UFS_UNAVAILABLE,
                                                .message = "d: refused"}};
    struct mock_ufs mock_ufs;
    struct data_node node = {.mock_ufs = &mock_ufs};

    (void)state;
    open_mock(&mock_ufs, serve_data_node, &node);
    assert_int_equal(hdfs_check(hdfs_of(mock_ufs.ufs), &lost, "reading", "/a", &mock_ufs.err),
                     ALX_UNAVAILABLE);
    assert_int_equal(mock_ufs.err.posix, ALX_ERRNO_UFS);
    assert_string_equal(mock_ufs.err.message, "reading /r/a: d: refused");
    close_mock(&mock_ufs);
}

static void partial_upload_is_not_renamed_into_place(void **state)
{
    struct mock_ufs mock_ufs;
    struct data_node node = {.mock_ufs = &mock_ufs, .length = "3"};
    struct ufs_writer *writer;

    (void)state;
    open_mock(&mock_ufs, serve_data_node, &node);
    assert_ok(ufs_create(mock_ufs.ufs, "/new", NULL, &writer, &mock_ufs.err), &mock_ufs.err);
    assert_ok(ufs_write(writer, "hello", 5, &mock_ufs.err), &mock_ufs.err);
    assert_int_equal(ufs_commit(writer, NULL, &mock_ufs.err), ALX_UNAVAILABLE);
    assert_non_null(strstr(mock_ufs.err.message, "3 of 5 bytes"));
    assert_int_equal(node.uploads, 1);
    assert_int_equal(node.deletes, 1); /* the temporary file was deleted, not renamed */
    close_mock(&mock_ufs);
}

static void write_retry_excludes_a_dead_data_node(void **state)
{
    struct mock_ufs mock_ufs;
    struct data_node node = {.mock_ufs = &mock_ufs, .length = "3", .has_dead_neighbour = true};
    struct ufs_writer *writer;

    (void)state;
    open_mock(&mock_ufs, serve_data_node, &node);
    for (unsigned empty = 0; empty < 2; empty++) {
        assert_ok(ufs_create(mock_ufs.ufs, "/new", NULL, &writer, &mock_ufs.err), &mock_ufs.err);
        if (!empty) {
            assert_ok(ufs_write(writer, "hello", 5, &mock_ufs.err), &mock_ufs.err);
        }
        assert_int_equal(ufs_commit(writer, NULL, &mock_ufs.err), ALX_UNAVAILABLE);
        assert_non_null(strstr(mock_ufs.err.message, empty ? "3 of 0 bytes" : "3 of 5 bytes"));
        assert_int_equal(node.uploads, empty + 1);
    }
    close_mock(&mock_ufs);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(finds_and_remembers_the_active_name_node),
        cmocka_unit_test(failed_mount_reports_the_reason),
        cmocka_unit_test(requests_carry_the_user_name),
        cmocka_unit_test(change_succeeds_when_its_reply_is_lost),
        cmocka_unit_test(repeated_page_is_an_error),
        cmocka_unit_test(truncated_read_is_retried),
        cmocka_unit_test(read_retry_excludes_a_dead_data_node),
        cmocka_unit_test(unavailable_data_node_is_not_a_ufs_outage),
        cmocka_unit_test(write_retry_excludes_a_dead_data_node),
        cmocka_unit_test(partial_upload_is_not_renamed_into_place),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
