/* The UFS status that the web port reports, on a master with a scripted UFS. */
#include "master_fixture.h"

#include <arpa/inet.h>
#include <errno.h>
#include <jansson.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include "master/upkeep/cluster_metrics.h"
#include "master/web/web_internal.h"

static struct master_web web;
static struct master shown; /* a copy of the master with a simulated clock */
static struct sim_clock time_now;
static struct rpc_client *web_client;

static atomic_uint lists, lists_to_fail;
static sem_t *_Atomic list_waits_for; /* NULL: listings do not block */

static enum alx_code list_then(struct ufs *ufs, const char *path, ufs_visit_fn visit, void *context,
                               struct alx_error *err)
{
    sem_t *answer = atomic_load(&list_waits_for);

    atomic_fetch_add(&lists, 1);
    if (answer != NULL) {
        (void)sem_wait(answer);
    }
    if (atomic_load(&lists_to_fail) > 0) {
        atomic_fetch_sub(&lists_to_fail, 1);
        return alx_fail(err, ALX_UNAVAILABLE, "out of order");
    }
    return ufs_local_driver.list(ufs, path, visit, context, err);
}

/* Behave like an old HDFS: one attempt fails, then the space is reported as unknown. */
static enum alx_code no_space_known(struct ufs *ufs, int64_t *out_total_bytes,
                                    int64_t *out_used_bytes, struct alx_error *err)
{
    (void)ufs;
    (void)alx_fail(err, ALX_INVALID_ARGUMENT, "op=GETSTATUS is not known");
    *out_total_bytes = *out_used_bytes = -1;
    return ALX_OK;
}

static int set_up_browsing(void **state, uint32_t browse_ms)
{
    const struct web_route routes[] = {
        {"/stores", web_mount_table, &web}, {"/browse", web_browse, &web}, {NULL, NULL, NULL}};
    char port[16];
    struct alx_error err;

    (void)set_up(state);
    driver.list = list_then;
    driver.space = no_space_known;
    (void)snprintf(port, sizeof(port), "%u", master_port);
    must(conf_set(conf, "alluxio.master.rpc.port", port, CONF_SOURCE_RUNTIME, &err), &err);
    sim_clock_init(&time_now, 1000000);
    shown = master;
    shown.clock = &time_now.clock;
    cluster_metrics_init(shown.clock);
    web = (struct master_web){.master = &shown, .browse_ms = browse_ms};
    pthread_mutex_init(&web.stores_lock, NULL);
    must(rpc_client_new(conf, 1, &web_client, &err), &err);
    web.rpc = web_client;
    must(master_link_open(conf, web_client, NULL, &web.masters, &err), &err);
    must(web_server_start("127.0.0.1", 0, routes, &web.server, &err), &err);
    atomic_store(&lists, 0);
    return 0;
}

static int set_up_web(void **state)
{
    return set_up_browsing(state, READY_MS);
}

static int set_up_short_timeout(void **state)
{
    return set_up_browsing(state, 300);
}

static int tear_down_web(void **state)
{
    web_server_stop(web.server);
    master_link_close(web.masters);
    rpc_client_free(web_client);
    free(web.stores);
    pthread_mutex_destroy(&web.stores_lock);
    return tear_down(state);
}

/* Fetch @target and parse it as JSON. The caller owns the result. */
static json_t *get(const char *target)
{
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_port = htons(web_server_port(web.server)),
                                  .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    static char answer[65536];
    size_t bytes = 0;
    ssize_t count;
    json_t *page;

    assert_int_equal(connect(fd, (struct sockaddr *)&address, sizeof(address)), 0);
    assert_true(dprintf(fd, "GET %s HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n", target) > 0);
    while ((count = recv(fd, answer + bytes, sizeof(answer) - 1 - bytes, 0)) > 0) {
        bytes += (size_t)count;
    }
    (void)close(fd);
    answer[bytes] = '\0';
    assert_non_null(strstr(answer, "\r\n\r\n"));
    page = json_loads(strstr(answer, "\r\n\r\n") + 4, 0, NULL);
    if (page == NULL) {
        fail_msg("%s: %s", target, answer);
    }
    return page;
}

/* Check the error that the page shows for the only UFS. NULL means healthy. */
static void expect_ufs_error(const char *error)
{
    json_t *page = get("/stores");
    json_t *said =
        json_object_get(json_array_get(json_object_get(page, "mountPointInfos"), 0), "error");

    if (error == NULL) {
        assert_true(json_is_null(said));
    } else {
        assert_non_null(strstr(json_string_value(said), error));
    }
    json_decref(page);
}

static void a_failing_ufs_is_shown_at_the_next_refresh(void **state)
{
    (void)state;
    atomic_store(&lists_to_fail, 1);
    expect_ufs_error("out of order");
    expect_ufs_error("out of order");
    assert_int_equal(atomic_load(&lists), 1);
    sim_clock_advance_ms(&time_now, 3000);
    expect_ufs_error(NULL);
    assert_int_equal(atomic_load(&lists), 2);
    sim_clock_advance_ms(&time_now, 999);
    expect_ufs_error(NULL);
    assert_int_equal(atomic_load(&lists), 2);
    atomic_store(&lists_to_fail, 1);
    sim_clock_advance_ms(&time_now, 1);
    expect_ufs_error("out of order");
    assert_int_equal(atomic_load(&lists), 3);
}

static void expect_lists_after(uint64_t ms, const char *error, unsigned count)
{
    sim_clock_advance_ms(&time_now, ms);
    expect_ufs_error(error);
    assert_int_equal(atomic_load(&lists), count);
}

static void a_metered_ufs_is_probed_each_minute_and_while_in_use(void **state)
{
    Alluxio__Grpc__Metric begun = ALLUXIO__GRPC__METRIC__INIT, *reported = &begun;
    Alluxio__Grpc__Metric__TagsEntry tag = ALLUXIO__GRPC__METRIC__TAGS_ENTRY__INIT, *tags = &tag;
    char other[] = "%2Fother", own[128];
    struct alx_error err;
    struct ufs *ufs;

    (void)state;
    driver.can.charges = true;
    expect_lists_after(0, NULL, 1);
    expect_lists_after(2000, NULL, 1);
    expect_lists_after(57999, NULL, 1);
    expect_lists_after(1, NULL, 2);

    /* A UFS call made by this master fails. */
    must(ufs_mount_open(mount, false, &ufs, &err), &err);
    atomic_store(&lists_to_fail, 2);
    assert_int_equal(ufs_check(ufs, &err), ALX_UNAVAILABLE);
    expect_lists_after(2000, "out of order", 4);
    expect_lists_after(3000, NULL, 5);
    expect_lists_after(2000, NULL, 5);

    /* A worker starts a call, first to another UFS and then to this one. */
    begun.tags = &tags;
    begun.n_tags = 1;
    tag.key = (char *)(uintptr_t) "UFS";
    tag.value = other;
    begun.name = (char *)(uintptr_t) "UfsCalls";
    begun.metrictype = ALLUXIO__GRPC__METRIC_TYPE__COUNTER;
    begun.has_value = true;
    begun.value = 1;
    cluster_metrics_add("Worker", &reported, 1);
    expect_lists_after(0, NULL, 5);
    (void)snprintf(own, sizeof(own), "%%2Ftmp%%2F%s%%2Fufs", strrchr(folder, '/') + 1);
    tag.value = own;
    cluster_metrics_add("Worker", &reported, 1);
    expect_lists_after(0, NULL, 6);
    expect_lists_after(2000, NULL, 6);
}

static void a_write_error_before_the_first_page_view_is_shown(void **state)
{
    Alluxio__Grpc__Metric failed = ALLUXIO__GRPC__METRIC__INIT, *reported = &failed;
    Alluxio__Grpc__Metric__TagsEntry tag = ALLUXIO__GRPC__METRIC__TAGS_ENTRY__INIT, *tags = &tag;
    char own[128];

    (void)state;
    (void)snprintf(own, sizeof(own), "%%2Ftmp%%2F%s%%2Fufs", strrchr(folder, '/') + 1);
    tag.key = (char *)(uintptr_t) "UFS";
    tag.value = own;
    failed.tags = &tags;
    failed.n_tags = 1;
    failed.name = (char *)(uintptr_t) "UfsWriteErrors";
    failed.metrictype = ALLUXIO__GRPC__METRIC_TYPE__COUNTER;
    failed.has_value = true;
    failed.value = 1;
    cluster_metrics_add("Worker", &reported, 1);
    sim_clock_advance_ms(&time_now, 29999);
    expect_ufs_error("failed to write");
    failed.value = 0;
    cluster_metrics_add("Worker", &reported, 1);
    sim_clock_advance_ms(&time_now, 1);
    expect_ufs_error(NULL);
}

static int mkdir_errno;

static enum alx_code mkdir_fails(struct ufs *ufs, const char *path,
                                 const struct ufs_attributes *attributes, struct alx_error *err)
{
    (void)ufs;
    (void)attributes;
    return alx_from_errno(err, mkdir_errno, "making %s", path);
}

static void a_ufs_that_rejects_the_masters_changes_is_shown(void **state)
{
    struct alx_error err;
    struct ufs *ufs;

    (void)state;
    driver.mkdir = mkdir_fails;
    must(ufs_mount_open(mount, false, &ufs, &err), &err);
    mkdir_errno = EEXIST;
    assert_int_not_equal(ufs_mkdir(ufs, "/d", NULL, &err), ALX_OK);
    expect_ufs_error(NULL);
    mkdir_errno = EROFS;
    assert_int_not_equal(ufs_mkdir(ufs, "/d", NULL, &err), ALX_OK);
    expect_ufs_error("read-only");
}

static void expect_file(const char *name, const char *error)
{
    json_t *page = get("/browse");
    json_t *file = json_array_get(json_object_get(page, "fileInfos"), 0);

    assert_non_null(strstr(json_string_value(json_object_get(page, "fatalError")), error));
    if (name == NULL) {
        assert_null(file);
    } else {
        assert_string_equal(json_string_value(json_object_get(file, "name")), name);
        assert_string_equal(json_string_value(json_object_get(page, "fatalError")), "");
    }
    json_decref(page);
}

static void a_successful_retry_shows_no_error(void **state)
{
    (void)state;
    shell("touch ufs/file");
    atomic_store(&lists_to_fail, 1);
    expect_file("file", "");
    assert_int_equal(atomic_load(&lists_to_fail), 0);
}

static void browsing_times_out_before_the_ufs_does(void **state)
{
    static sem_t answer; /* static: the UFS thread may wait on it after the test returns */

    (void)state;
    (void)sem_init(&answer, 0, 0);
    atomic_store(&list_waits_for, &answer);
    expect_file(NULL, "no answer within 300 ms");
    atomic_store(&list_waits_for, NULL);
    sem_post(&answer);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_failing_ufs_is_shown_at_the_next_refresh, set_up_web,
                                        tear_down_web),
        cmocka_unit_test_setup_teardown(a_metered_ufs_is_probed_each_minute_and_while_in_use,
                                        set_up_web, tear_down_web),
        cmocka_unit_test_setup_teardown(a_write_error_before_the_first_page_view_is_shown,
                                        set_up_web, tear_down_web),
        cmocka_unit_test_setup_teardown(a_ufs_that_rejects_the_masters_changes_is_shown, set_up_web,
                                        tear_down_web),
        cmocka_unit_test_setup_teardown(a_successful_retry_shows_no_error, set_up_web,
                                        tear_down_web),
        cmocka_unit_test_setup_teardown(browsing_times_out_before_the_ufs_does,
                                        set_up_short_timeout, tear_down_web),
    };

    log_set_level(LOG_LEVEL_WARN);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
