/* The driver against name nodes and data nodes that say and do what real ones rarely do. What it does with
 * a real HDFS is in test_ufs_suite.c. */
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

struct store {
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

static void answer_json(const struct server_request *request, const char *text)
{
    const char *status = strstr(text, "FileNotFound") != NULL      ? "404 Not Found"
                         : strstr(text, "RemoteException") != NULL ? "403 Forbidden"
                                                                   : "200 OK";

    server_answer_text(request, status, "", text);
}

static void open_store(struct store *store, server_handler_fn handler, void *context)
{
    const struct ufs_option user = {CONF_ALLUXD_UNDERFS_HDFS_USER, "me & you"};
    char uri[64];

    *store = (struct store){.server = server_start(handler, context)};
    (void)snprintf(uri, sizeof(uri), "webhdfs://127.0.0.1:%d/r", store->server->port);
    assert_ok(ufs_open(uri, &user, 1, &store->ufs, &store->err), &store->err);
}

static void close_store(struct store *store)
{
    ufs_close(store->ufs);
    server_stop(store->server);
}

/* --- Name nodes --- */

struct name_node {
    atomic_bool active;
    atomic_uint asked;
};

static bool be_name_node(void *context, struct server_request *request)
{
    struct name_node *node = context;

    atomic_fetch_add(&node->asked, 1);
    answer_json(request, node->active ? STATUS("DIRECTORY", "0") : STANDBY);
    return true;
}

static void the_active_name_node_is_found_and_kept(void **state)
{
    static struct name_node nodes[2];
    struct server *servers[2];
    char path[] = "/tmp/alx-hdfs-site-XXXXXX";
    const struct ufs_option option = {CONF_ALLUXIO_UNDERFS_HDFS_CONFIGURATION, path};
    FILE *site = fdopen(mkstemp(path), "w");
    struct ufs_status status;
    struct alx_error err;
    struct ufs *ufs;
    unsigned asked;

    (void)state;
    assert_true(fprintf(site, "<configuration><property><name>dfs.nameservices</name>"
                              "<value>ns</value></property><property><name>dfs.ha.namenodes.ns"
                              "</name><value>0,1</value></property>") > 0);
    for (int i = 0; i < 2; i++) {
        servers[i] = server_start(be_name_node, &nodes[i]);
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
    asked = nodes[0].asked;
    assert_ok(ufs_stat(ufs, "/a", &status, &err), &err);
    assert_int_equal(nodes[0].asked, asked);
    nodes[1].active = false;
    nodes[0].active = true;
    assert_ok(ufs_stat(ufs, "/a", &status, &err), &err);
    asked = nodes[1].asked;
    server_stop(servers[1]); /* nobody misses it */
    assert_ok(ufs_stat(ufs, "/a", &status, &err), &err);
    ufs_close(ufs);
    server_stop(servers[0]);
}

static bool refuse(void *context, struct server_request *request)
{
    server_answer_text(request, context, "", "<html>");
    return true;
}

static void a_refused_mount_says_why(void **state)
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
    answer_json(request, strstr(request->target, "&user.name=me%20%26%20you") != NULL
                             ? STATUS("DIRECTORY", "0")
                             : REFUSAL("AccessControlException"));
    return true;
}

static void each_request_says_who_asks(void **state)
{
    struct ufs_status status;
    struct store store;

    (void)state;
    open_store(&store, check_user, NULL);
    assert_ok(ufs_stat(store.ufs, "/a", &status, &store.err), &store.err);
    close_store(&store);
}

/* --- Answers that get lost --- */

struct losing {
    atomic_bool done;
};

/* Does what it is asked to, and closes the connection without a word. */
static bool lose_answer(void *context, struct server_request *request)
{
    struct losing *losing = context;

    if (is_operation(request, "GETFILESTATUS")) {
        answer_json(request, is_path(request, "/r")                     ? STATUS("DIRECTORY", "0")
                             : is_path(request, "/r/b") == losing->done ? STATUS("FILE", "1")
                                                                        : ABSENT);
        return true;
    }
    if (strstr(request->target, ".alluxio_tmp.") != NULL) { /* HDFS's answer where nothing is */
        answer_json(request, ABSENT);
        return true;
    }
    if (!atomic_exchange(&losing->done, true)) {
        return false;
    }
    answer_json(request, is_operation(request, "DELETE") ? "{\"boolean\":false}" : ABSENT);
    return true;
}

static void what_was_done_without_an_answer_is_done(void **state)
{
    struct losing losing = {false};
    struct store store;

    (void)state;
    open_store(&store, lose_answer, &losing);
    assert_ok(ufs_rename(store.ufs, "/a", "/b", &store.err), &store.err);
    assert_int_equal(ufs_rename(store.ufs, "/a", "/b", &store.err), ALX_NOT_FOUND);
    losing.done = false;
    assert_ok(ufs_delete(store.ufs, "/a", UFS_FILE, &store.err), &store.err);
    assert_int_equal(ufs_delete(store.ufs, "/a", UFS_FILE, &store.err), ALX_NOT_FOUND);
    close_store(&store);
}

/* --- Listings --- */

static bool repeat_page(void *context, struct server_request *request)
{
    (void)context;
    answer_json(
        request,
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

static void a_page_that_comes_again_is_an_error(void **state)
{
    struct store store;

    (void)state;
    open_store(&store, repeat_page, NULL);
    assert_int_equal(ufs_list(store.ufs, "/", visit, NULL, &store.err), ALX_UNAVAILABLE);
    assert_non_null(strstr(store.err.message, "same page"));
    close_store(&store);
}

/* --- Data --- */

struct data_node {
    struct store *store;
    bool has_dead_neighbour; /* whom the name node prefers */
    atomic_uint reads, uploads, deletes;
    const char *length; /* of the file, as the name node has it */
    char last_path[256];
};

/* Name node and data node in one: the latter's requests say so. */
static bool be_data_node(void *context, struct server_request *request)
{
    struct data_node *node = context;
    bool is_neighbour = node->has_dead_neighbour &&
                        strstr(request->target, "&excludedatanodes=127.0.0.2%2C") == NULL;
    char location[512];

    if (is_operation(request, "GETFILESTATUS")) {
        answer_json(request, is_path(request, "/r")           ? STATUS("DIRECTORY", "0")
                             : is_path(request, "/r/new")     ? ABSENT
                             : strcmp(node->length, "5") == 0 ? STATUS("FILE", "5")
                                                              : STATUS("FILE", "3"));
    } else if (is_operation(request, "DELETE")) {
        atomic_fetch_add(&node->deletes, 1);
        answer_json(request, "{\"boolean\":true}");
    } else if (strstr(request->target, "&node=1") == NULL) {
        /* As Java writes it: "e" with an accent after it has become one character. */
        (void)snprintf(location, sizeof(location),
                       "Location: %s/webhdfs/v1/r/%%C3%%A9?op=%s&node=1\r\n",
                       is_neighbour ? "http://127.0.0.2:1" : node->store->server->url,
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

static void a_read_that_is_cut_is_made_again(void **state)
{
    struct store store;
    struct data_node node = {.store = &store, .length = "5"};
    struct ufs_reader *reader;
    char data[10];
    size_t bytes;

    (void)state;
    open_store(&store, be_data_node, &node);
    assert_ok(ufs_open_reader(store.ufs, "/e\xcc\x81", &reader, &store.err), &store.err);
    assert_ok(ufs_pread(reader, data, sizeof(data), 0, &bytes, &store.err), &store.err);
    assert_int_equal(bytes, 5);
    assert_memory_equal(data, "hello", 5);
    assert_int_equal(node.reads, 2);
    assert_string_equal(node.last_path, "/webhdfs/v1/r/e%CC%81");
    ufs_reader_close(reader);
    close_store(&store);
}

/* Names the data node that is gone, as long as it is not told otherwise. */
static bool prefer_a_dead_node(void *context, struct server_request *request)
{
    const struct store *store = context;
    const char *excluded = strstr(request->target, "&excludedatanodes=10.0.0.1%3A9866%2C&");
    char text[512];

    if (is_operation(request, "GETFILESTATUS")) {
        answer_json(request,
                    is_path(request, "/r") ? STATUS("DIRECTORY", "0") : STATUS("FILE", "5"));
    } else if (is_operation(request, "GET_BLOCK_LOCATIONS")) {
        (void)snprintf(
            text, sizeof(text),
            "{\"LocatedBlocks\":{\"locatedBlocks\":[{\"locations\":["
            "{\"hostName\":\"127.0.0.1\",\"infoPort\":1,\"name\":\"10.0.0.1:9866\"},"
            "{\"hostName\":\"127.0.0.1\",\"infoPort\":%d,\"name\":\"10.0.0.2:9866\"}]}]}}",
            store->server->port);
        answer_json(request, text);
    } else if (strstr(request->target, "&node=1") == NULL) {
        (void)snprintf(text, sizeof(text), "Location: %s/webhdfs/v1/r/a?op=OPEN&node=1\r\n",
                       excluded != NULL ? store->server->url : "http://127.0.0.1:1");
        server_answer_text(request, "307 Temporary Redirect", text, "");
    } else {
        server_answer_text(request, "200 OK", "", "hello");
    }
    return true;
}

static void a_dead_data_node_is_not_asked_again(void **state)
{
    struct store store;
    struct ufs_reader *reader;
    char data[10];
    size_t bytes;

    (void)state;
    open_store(&store, prefer_a_dead_node, &store);
    assert_ok(ufs_open_reader(store.ufs, "/a", &reader, &store.err), &store.err);
    assert_ok(ufs_pread(reader, data, sizeof(data), 0, &bytes, &store.err), &store.err);
    assert_int_equal(bytes, 5);
    assert_memory_equal(data, "hello", 5);
    ufs_reader_close(reader);
    close_store(&store);
}

static void a_data_node_that_is_away_is_not_the_store(void **state)
{
    const struct http_request lost = {.error = {.code = ALX_UNAVAILABLE,
                                                .posix = ALX_ERRNO_UFS_UNAVAILABLE,
                                                .message = "d: refused"}};
    struct store store;
    struct data_node node = {.store = &store};

    (void)state;
    open_store(&store, be_data_node, &node);
    assert_int_equal(hdfs_check(hdfs_of(store.ufs), &lost, "reading", "/a", &store.err),
                     ALX_UNAVAILABLE);
    assert_int_equal(store.err.posix, ALX_ERRNO_UFS);
    assert_string_equal(store.err.message, "reading /r/a: d: refused");
    close_store(&store);
}

static void a_file_that_arrived_in_part_never_gets_its_name(void **state)
{
    struct store store;
    struct data_node node = {.store = &store, .length = "3"};
    struct ufs_writer *writer;

    (void)state;
    open_store(&store, be_data_node, &node);
    assert_ok(ufs_create(store.ufs, "/new", NULL, &writer, &store.err), &store.err);
    assert_ok(ufs_write(writer, "hello", 5, &store.err), &store.err);
    assert_int_equal(ufs_commit(writer, NULL, &store.err), ALX_UNAVAILABLE);
    assert_non_null(strstr(store.err.message, "3 of 5 bytes"));
    assert_int_equal(node.uploads, 1);
    assert_int_equal(node.deletes, 1); /* nothing is left of it, and nothing was renamed */
    close_store(&store);
}

static void a_dead_data_node_is_not_written_to_again(void **state)
{
    struct store store;
    struct data_node node = {.store = &store, .length = "3", .has_dead_neighbour = true};
    struct ufs_writer *writer;

    (void)state;
    open_store(&store, be_data_node, &node);
    for (unsigned empty = 0; empty < 2; empty++) {
        assert_ok(ufs_create(store.ufs, "/new", NULL, &writer, &store.err), &store.err);
        if (!empty) {
            assert_ok(ufs_write(writer, "hello", 5, &store.err), &store.err);
        }
        assert_int_equal(ufs_commit(writer, NULL, &store.err), ALX_UNAVAILABLE);
        assert_non_null(strstr(store.err.message, empty ? "3 of 0 bytes" : "3 of 5 bytes"));
        assert_int_equal(node.uploads, empty + 1);
    }
    close_store(&store);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_active_name_node_is_found_and_kept),
        cmocka_unit_test(a_refused_mount_says_why),
        cmocka_unit_test(each_request_says_who_asks),
        cmocka_unit_test(what_was_done_without_an_answer_is_done),
        cmocka_unit_test(a_page_that_comes_again_is_an_error),
        cmocka_unit_test(a_read_that_is_cut_is_made_again),
        cmocka_unit_test(a_dead_data_node_is_not_asked_again),
        cmocka_unit_test(a_data_node_that_is_away_is_not_the_store),
        cmocka_unit_test(a_dead_data_node_is_not_written_to_again),
        cmocka_unit_test(a_file_that_arrived_in_part_never_gets_its_name),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
