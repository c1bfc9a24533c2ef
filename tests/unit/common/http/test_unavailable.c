/* The client distinguishes an unavailable server from a slow server and from its own stalls. */
#include <linux/filter.h>

#include "common/base/clock.h"
#include "unit/common/http/http_fixture.h"

static atomic_bool server_hangs;

/* Delay "/slow" for a while, and block every request while server_hangs is set. */
static bool reply_unless_hanging(void *context, struct server_request *request)
{
    (void)context;
    if (strcmp(request->target, "/slow") == 0) {
        (void)usleep(600000);
    }
    while (atomic_load(&server_hangs)) {
        (void)usleep(1000);
    }
    server_answer_text(request, "200 OK", "", "here");
    return true;
}

static void hung_server_is_distinguished_from_a_slow_response(void **state)
{
    struct fixture f = open_fixture(reply_unless_hanging, NULL,
                                    &(struct http_options){.silent_ms = 300, .idle_ms = 60000});
    const struct http_retry retry = {.first_ms = 1, .most_ms = 1};
    struct http_request request = {.method = "GET", .retry = &retry};

    (void)state;
    request.url = url_of(&f, "/slow");
    request.keeps_trying = true; /* the test machine itself may stall */
    assert_int_equal(http_run(f.http, &request, &f.err), ALX_OK);
    request.keeps_trying = false;
    atomic_store(&server_hangs, true);
    for (int i = 0; i < 100; i++) { /* only the first request waits */
        assert_int_equal(http_run(f.http, &request, &f.err), ALX_UNAVAILABLE);
        assert_int_equal(f.err.posix, ALX_ERRNO_UFS_UNAVAILABLE);
    }
    assert_non_null(strstr(f.err.message, "no data transferred for 300 ms"));
    atomic_store(&server_hangs, false);
    while (http_run(f.http, &request, &f.err) != ALX_OK) { /* a background probe detects recovery */
        (void)usleep(1000);
    }
    http_request_deinit(&request);
    close_fixture(&f);
}

/* Once @broken is set, requests on the first two connections are lost. Later connections work. */
struct firewall {
    atomic_bool broken, over;
    atomic_uint lost, opened;
};

static bool reply_through_firewall(void *context, struct server_request *request)
{
    struct firewall *firewall = context;

    if (request->connection > 2) {
        server_answer_text(request, "200 OK", "", "here");
        return true;
    }
    if (atomic_load(&firewall->broken)) {
        atomic_fetch_add(&firewall->lost, 1);
        while (!atomic_load(&firewall->over)) {
            (void)usleep(1000);
        }
        return false;
    }
    atomic_fetch_add(&firewall->opened, 1);
    while (atomic_load(&firewall->opened) < 2) {
        (void)usleep(1000);
    }
    server_answer_text(request, "200 OK", "", "here");
    return true;
}

static void broken_keepalive_connections_cost_one_timeout(void **state)
{
    struct firewall firewall = {0};
    struct fixture f = open_fixture(reply_through_firewall, &firewall,
                                    &(struct http_options){.silent_ms = 90, .idle_ms = 200});
    const struct http_retry retry = {.first_ms = 1, .most_ms = 1};
    struct running two[2] = {0};

    (void)state;
    for (int i = 0; i < 2; i++) {
        two[i].request = (struct http_request){
            .method = "GET", .url = f.server->url, .retry = &retry, .keeps_trying = true};
        start(&f, &two[i]);
    }
    for (int i = 0; i < 2; i++) {
        wait_for(&two[i]);
        assert_int_equal(two[i].request.status, 200);
    }
    (void)usleep(2100000); /* libcurl measures connection age in seconds */
    atomic_store(&firewall.broken, true);
    for (int i = 0; i < 3; i++) {
        assert_int_equal(http_run(f.http, &two[0].request, &f.err), ALX_OK);
        assert_int_equal(firewall.lost, 1);
    }
    atomic_store(&firewall.over, true);
    http_request_deinit(&two[0].request);
    http_request_deinit(&two[1].request);
    close_fixture(&f);
}

/* Simulate a firewall that forgets the first connection and drops its packets. */
static bool drop_first_connection(void *context, struct server_request *request)
{
    struct sock_filter none = {.code = BPF_RET | BPF_K};
    const struct sock_fprog drop = {.len = 1, .filter = &none};

    server_answer_text(request, "200 OK", "", "here");
    if (request->connection == 1) {
        assert_int_equal(
            setsockopt(request->socket, SOL_SOCKET, SO_ATTACH_FILTER, &drop, sizeof(drop)), 0);
        atomic_store((atomic_bool *)context, true);
    }
    return true;
}

static void dropped_connection_is_distinguished_from_a_slow_response(void **state)
{
    atomic_bool forgotten = false;
    struct fixture f = open_fixture(drop_first_connection, &forgotten,
                                    &(struct http_options){.silent_ms = 300, .idle_ms = 60000});
    const struct http_retry retry = {.first_ms = 1, .most_ms = 1};
    struct http_request request = {
        .method = "GET", .url = url_of(&f, "/"), .retry = &retry, .keeps_trying = true};
    uint64_t begun_ms = clock_mono_ms(clock_real());

    (void)state;
    assert_int_equal(http_run(f.http, &request, &f.err), ALX_OK);
    while (!atomic_load(&forgotten)) {
        (void)usleep(1000);
    }
    assert_int_equal(http_run(f.http, &request, &f.err), ALX_OK);
    assert_true(request.sent > 1);
    assert_in_range(clock_mono_ms(clock_real()) - begun_ms, 300, 30000);
    http_request_deinit(&request);
    close_fixture(&f);
}

/* Reply 503 to probes. Hold other requests until the first probe has arrived and a second one would
 * be due. */
static bool reply_503_to_probes(void *context, struct server_request *request)
{
    atomic_uint *probes = context;

    if (strcmp(request->method, "HEAD") == 0) {
        atomic_fetch_add(probes, 1);
        server_answer_text(request, "503 Slow Down", "", "");
        return true;
    }
    while (atomic_load(probes) == 0) {
        (void)usleep(1000);
    }
    (void)usleep(1100000);
    server_answer_text(request, "200 OK", "", "here");
    return true;
}

static void server_that_throttles_probes_is_available(void **state)
{
    atomic_uint probes = 0;
    struct fixture f = open_fixture(reply_503_to_probes, &probes,
                                    &(struct http_options){.silent_ms = 900, .idle_ms = 60000});
    struct http_request request = {.method = "GET", .url = url_of(&f, "/")};

    (void)state;
    assert_int_equal(http_run(f.http, &request, &f.err), ALX_OK);
    assert_int_equal(probes, 1);
    http_request_deinit(&request);
    close_fixture(&f);
}

/* The request whose response another thread sends, and the semaphore that it then posts. */
static struct server_request *_Atomic unanswered;
static sem_t answered;

static bool defer_response(void *context, struct server_request *request)
{
    (void)context;
    if (strcmp(request->method, "HEAD") == 0) {
        server_answer_text(request, "200 OK", "", "");
        return true;
    }
    atomic_store(&unanswered, request);
    while (sem_wait(&answered) != 0) {
    }
    return true;
}

/* Runs on the client's thread and stalls it. */
static void pause_and_answer(struct http_request *request)
{
    (void)usleep(600000);
    server_answer_text(atomic_load(&unanswered), "200 OK", "", "here");
    (void)sem_post(&answered);
    end_running(request);
}

static void client_stall_does_not_count_towards_the_timeout(void **state)
{
    struct fixture f = open_fixture(defer_response, NULL,
                                    &(struct http_options){.silent_ms = 500, .idle_ms = 60000});
    struct running waiting = {.request = {.method = "GET", .url = url_of(&f, "/")}};
    struct running refused = {.request = {.method = "GET", .url = "http://127.0.0.1:1/"}};

    (void)state;
    (void)sem_init(&answered, 0, 0);
    start(&f, &waiting);
    while (atomic_load(&unanswered) == NULL) {
        (void)usleep(1000);
    }
    (void)sem_init(&refused.ended, 0, 0);
    refused.request.done = pause_and_answer;
    assert_int_equal(http_start(f.http, &refused.request, &f.err), ALX_OK);
    wait_for(&refused);
    wait_for(&waiting);
    assert_string_equal(waiting.request.error.message, "");
    assert_int_equal(waiting.request.status, 200);
    http_request_deinit(&refused.request);
    http_request_deinit(&waiting.request);
    close_fixture(&f);
}

#define LONG_WORK_PROBES 4u /* probes are at least idle_ms / 3 apart */

struct long_work {
    atomic_uint probes;
    atomic_bool hangs; /* from the second probe on */
};

static bool answer_after_probes(void *context, struct server_request *request)
{
    struct long_work *work = context;
    bool is_probe = strcmp(request->method, "HEAD") == 0;
    unsigned probes = is_probe ? atomic_fetch_add(&work->probes, 1) : 1;

    while (probes > 0 && atomic_load(&work->hangs)) {
        (void)usleep(1000);
    }
    for (unsigned ms = 0; !is_probe && ms < 20000 && atomic_load(&work->probes) < LONG_WORK_PROBES;
         ms++) {
        (void)usleep(1000);
    }
    server_answer_text(request, "200 OK", "", "");
    return true;
}

static void a_long_request_waits_while_its_host_answers_probes(void **state)
{
    struct long_work work = {0};
    struct fixture f =
        open_fixture(answer_after_probes, &work, &(struct http_options){.idle_ms = 1500});
    struct http_request request = {.method = "POST", .url = url_of(&f, "/"), .may_take_long = true};

    (void)state;
    assert_int_equal(http_run(f.http, &request, &f.err), ALX_OK);
    assert_int_equal(request.sent, 1);
    assert_true(work.probes >= LONG_WORK_PROBES);
    http_request_deinit(&request);
    close_fixture(&f);
}

static void a_long_request_fails_when_its_host_stops_answering(void **state)
{
    struct long_work work = {.hangs = true};
    struct fixture f =
        open_fixture(answer_after_probes, &work, &(struct http_options){.idle_ms = 300});
    struct http_request request = {.method = "POST", .url = url_of(&f, "/"), .may_take_long = true};

    (void)state;
    assert_int_equal(http_run(f.http, &request, &f.err), ALX_UNAVAILABLE);
    atomic_store(&work.probes, LONG_WORK_PROBES);
    atomic_store(&work.hangs, false);
    http_request_deinit(&request);
    close_fixture(&f);
}

enum fault { FAULT_NONE, FAULT_ERROR, FAULT_TRUNCATED };

static bool inject_fault(void *context, struct server_request *request)
{
    enum fault fault = atomic_load((_Atomic enum fault *)context);

    if (fault == FAULT_TRUNCATED) {
        server_send_text(request, "HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\nsome");
        return false;
    }
    server_answer_text(request, fault == FAULT_ERROR ? "500 Failed" : "200 OK", "", "here");
    return true;
}

static void server_that_only_fails_is_unavailable(void **state)
{
    const struct http_retry forever = {.first_ms = 10, .most_ms = 10};

    (void)state;
    for (enum fault kind = FAULT_ERROR; kind <= FAULT_TRUNCATED; kind++) {
        _Atomic enum fault fault = kind;
        struct fixture f =
            open_fixture(inject_fault, &fault, &(struct http_options){.silent_ms = 300});
        struct http_request request = {.method = "GET", .url = url_of(&f, "/a"), .retry = &forever};

        for (int i = 0; i < 3; i++) {
            if (http_run(f.http, &request, &f.err) == ALX_OK) {
                assert_int_equal(http_check(&request, &f.err), ALX_UNAVAILABLE);
            }
            assert_int_equal(f.err.posix, ALX_ERRNO_UFS_UNAVAILABLE);
            assert_true(i == 0 || request.sent <= 1); /* only the first request waits */
        }
        atomic_store(&fault, FAULT_NONE);
        for (int tries = 0; http_run(f.http, &request, &f.err) != ALX_OK; tries++) {
            assert_in_range(tries, 0, 10000);
            (void)usleep(1000); /* the test machine itself may have stalled */
        }
        assert_int_equal(request.status, 200);
        http_request_deinit(&request);
        close_fixture(&f);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(hung_server_is_distinguished_from_a_slow_response),
        cmocka_unit_test(broken_keepalive_connections_cost_one_timeout),
        cmocka_unit_test(dropped_connection_is_distinguished_from_a_slow_response),
        cmocka_unit_test(server_that_throttles_probes_is_available),
        cmocka_unit_test(client_stall_does_not_count_towards_the_timeout),
        cmocka_unit_test(a_long_request_waits_while_its_host_answers_probes),
        cmocka_unit_test(a_long_request_fails_when_its_host_stops_answering),
        cmocka_unit_test(server_that_only_fails_is_unavailable),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
