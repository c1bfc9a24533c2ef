/* Tests for Hadoop configuration files, and for resolving a URI to servers with them. */
#include "ufs_fixture.h"

#include "common/ufs/hdfs/address.h"

#define PROPERTY(name, value) "<property><name>" name "</name><value>" value "</value></property>"

static struct hadoop_conf *load_all(const char *const *texts, size_t count)
{
    char dir[] = "/tmp/alx-hadoop-XXXXXX", paths[512] = "";
    struct hadoop_conf *conf;
    struct alx_error err;

    assert_non_null(mkdtemp(dir));
    for (size_t i = 0; i < count; i++) {
        char path[64];
        FILE *file;

        (void)snprintf(path, sizeof(path), "%s/%zu.xml", dir, i);
        file = fopen(path, "we");
        assert_non_null(file);
        assert_true(fprintf(file, "<?xml version=\"1.0\"?>\n<configuration>%s</configuration>\n",
                            texts[i]) > 0);
        assert_int_equal(fclose(file), 0);
        (void)snprintf(paths + strlen(paths), sizeof(paths) - strlen(paths), ":%s", path);
    }
    assert_ok(hadoop_conf_load(paths, true, &conf, &err), &err);
    remove_tree(dir);
    return conf;
}

static struct hadoop_conf *load(const char *text)
{
    return load_all(&text, 1);
}

static void later_file_overrides_all_but_final_values(void **state)
{
    const char *const texts[] = {
        "<!-- a comment --><property><name> a </name><value>\n  1 &amp; 2 </value>"
        "<description>d</description></property>" PROPERTY(
            "b", "old") "<property><name>c</name><value>kept</value><final>true</final></property>"
                        "<property><name>no value</name></property>",
        PROPERTY("b", "new") PROPERTY("c", "lost"),
    };
    struct hadoop_conf *conf = load_all(texts, 2);

    (void)state;
    assert_string_equal(hadoop_conf_get(conf, "a"), "1 & 2");
    assert_string_equal(hadoop_conf_get(conf, "b"), "new");
    assert_string_equal(hadoop_conf_get(conf, "c"), "kept");
    assert_null(hadoop_conf_get(conf, "no value"));
    assert_null(hadoop_conf_get(conf, "d"));
    hadoop_conf_free(conf);
}

static void expands_variable_references(void **state)
{
    struct hadoop_conf *conf =
        load(PROPERTY("host", "nn") PROPERTY("address", "${host}:${port}") PROPERTY("port", "1")
                 PROPERTY("home", "${env.ALX_TEST_HOME}/x ${unknown}")
                     PROPERTY("circle", "${circle}a") PROPERTY("open", "${host"));

    (void)state;
    assert_string_equal(hadoop_conf_get(conf, "address"), "nn:1");
    assert_string_equal(hadoop_conf_get(conf, "home"), "/home/x ${unknown}");
    assert_string_equal(hadoop_conf_get(conf, "open"), "${host");
    assert_non_null(hadoop_conf_get(conf, "circle"));
    hadoop_conf_free(conf);
}

static void reports_malformed_and_missing_files(void **state)
{
    static const char *const texts[] = {"<configuration><property>", "<html></html>", ""};
    char path[] = "/tmp/alx-hadoop-XXXXXX";
    int fd = mkstemp(path);
    struct hadoop_conf *conf;
    struct alx_error err;

    (void)state;
    for (size_t i = 0; i < 3; i++) {
        assert_int_equal(ftruncate(fd, 0), 0);
        assert_int_equal(pwrite(fd, texts[i], strlen(texts[i]), 0), strlen(texts[i]));
        assert_int_equal(hadoop_conf_load(path, false, &conf, &err), ALX_INVALID_ARGUMENT);
        assert_non_null(strstr(err.message, path));
    }
    assert_int_equal(close(fd), 0);
    assert_int_equal(unlink(path), 0);
    assert_int_equal(hadoop_conf_load(path, true, &conf, &err), ALX_NOT_FOUND);
    assert_ok(hadoop_conf_load(path, false, &conf, &err), &err);
    assert_null(hadoop_conf_get(conf, "a"));
    hadoop_conf_free(conf);
}

/* --- Addresses --- */

#define SERVICES                                                                                   \
    PROPERTY("dfs.nameservices", "one, two")                                                       \
    PROPERTY("dfs.ha.namenodes.one", "a,b")                                                        \
    PROPERTY("dfs.namenode.rpc-address.one.a", "nn1:8020")                                         \
    PROPERTY("dfs.namenode.http-address.one.a", "nn1:50070")                                       \
    PROPERTY("dfs.namenode.https-address.one.a", "nn1:50470")                                      \
    PROPERTY("dfs.namenode.rpc-address.one.b", "nn2:8020")                                         \
    PROPERTY("dfs.namenode.http-address.one.b", "0.0.0.0:50071")                                   \
    PROPERTY("dfs.namenode.rpc-address.two", "nn3:9000")                                           \
    PROPERTY("fs.defaultFS", "hdfs://one/")

/* Resolve @scheme://@root. Return the servers, each followed by a space, then the path. A trailing
 * " ?" means that the servers were guessed. */
static const char *resolve_uri(const char *text, const char *scheme, const char *root)
{
    static char out[1024];
    const struct hdfs_uri uri = {.scheme = scheme, .root = root};
    struct hadoop_conf *conf = load(text);
    struct hdfs_address address;
    struct alx_error err;
    enum alx_code code = hdfs_address_find(&uri, conf, &address, &err);

    hadoop_conf_free(conf);
    out[0] = '\0';
    if (code != ALX_OK) {
        assert_int_equal(code, ALX_INVALID_ARGUMENT);
        return "none";
    }
    for (size_t i = 0; i < address.node_count; i++) {
        (void)strcat(strcat(out, address.nodes[i]), " ");
    }
    return strcat(strcat(out, address.root), address.guessed ? " ?" : "");
}

static void ports_default_to_those_of_hadoop(void **state)
{
    (void)state;
    assert_string_equal(resolve_uri("", "hdfs", "nn:8020/a/b/"), "http://nn:9870 /a/b ?");
    assert_string_equal(resolve_uri("", "hdfs", "nn"), "http://nn:9870  ?");
    assert_string_equal(resolve_uri("", "webhdfs", "nn/a b"), "http://nn:9870 /a b");
    assert_string_equal(resolve_uri("", "webhdfs", "nn:1//"), "http://nn:1 ");
    assert_string_equal(resolve_uri("", "swebhdfs", "nn/"), "https://nn:9871 ");
    assert_string_equal(resolve_uri("", "httpfs", "gate"), "http://gate:14000 ");
    assert_string_equal(resolve_uri("", "webhdfs", "[::1]:7/a"), "http://[::1]:7 /a");
    assert_string_equal(resolve_uri("", "hdfs", "/a"), "none");
    assert_string_equal(resolve_uri("", "hdfs", ":8020/a"), "none");
}

static void name_service_resolves_to_all_its_name_nodes(void **state)
{
    (void)state;
    assert_string_equal(resolve_uri(SERVICES, "hdfs", "one/a"),
                        "http://nn1:50070 http://nn2:50071 /a");
    assert_string_equal(resolve_uri(SERVICES, "webhdfs", "one/a"),
                        "http://nn1:50070 http://nn2:50071 /a");
    assert_string_equal(resolve_uri(SERVICES, "hdfs", "/a"),
                        "http://nn1:50070 http://nn2:50071 /a");
    assert_string_equal(resolve_uri(SERVICES, "hdfs", "two"), "http://nn3:9870 ");
    /* A name node given by its own address, and one that is not in the configuration. */
    assert_string_equal(resolve_uri(SERVICES, "hdfs", "nn2/a"), "http://nn2:50071 /a");
    assert_string_equal(resolve_uri(SERVICES, "hdfs", "nn3:9000/a"), "http://nn3:9870 /a");
    assert_string_equal(resolve_uri(SERVICES, "hdfs", "other:8020/a"), "http://other:9870 /a ?");
}

static void http_address_comes_from_the_configuration(void **state)
{
    (void)state;
    assert_string_equal(
        resolve_uri(PROPERTY("dfs.namenode.http-address", "0.0.0.0:1234"), "hdfs", "nn:8020/a"),
        "http://nn:1234 /a");
    assert_string_equal(
        resolve_uri(PROPERTY("dfs.http.policy", "HTTPS_ONLY") SERVICES, "hdfs", "one/a"),
        "https://nn1:50470 https://nn2:9871 /a");
    assert_string_equal(resolve_uri(PROPERTY("dfs.http.policy", "HTTPS_ONLY"), "hdfs", "nn/a"),
                        "https://nn:9871 /a ?");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(later_file_overrides_all_but_final_values),
        cmocka_unit_test(expands_variable_references),
        cmocka_unit_test(reports_malformed_and_missing_files),
        cmocka_unit_test(ports_default_to_those_of_hadoop),
        cmocka_unit_test(name_service_resolves_to_all_its_name_nodes),
        cmocka_unit_test(http_address_comes_from_the_configuration),
    };

    if (setenv("ALX_TEST_HOME", "/home", 1) != 0) {
        return 1;
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
