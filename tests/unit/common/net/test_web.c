#include <arpa/inet.h>
#include <errno.h>
#include <poll.h>
#include <semaphore.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/base/buf.h"
#include "common/base/log.h"
#include "common/metrics/metrics.h"
#include "common/net/password.h"
#include "common/net/web.h"

#define DEADLINE_MS 30000

static _Atomic int number_of_calls; /* counted on the web thread */

static int serve_echo(void *context, const struct web_request *request, struct web_response *answer)
{
    const char *value = web_argument(request, "a");

    answer->content_type = "text/x-echo";
    (void)atomic_fetch_add((_Atomic int *)context, 1);
    return buf_printf(&answer->body, "path=%s a=%s n=%lld", web_path(request),
                      value == NULL ? "(none)" : value, (long long)web_count(request, "n", 7))
               ? 200
               : 500;
}

static int serve_failure(void *context, const struct web_request *request,
                         struct web_response *answer)
{
    (void)context;
    (void)request;
    (void)answer;
    return 503;
}

static int serve_pair(void *context, const struct web_request *request,
                      struct web_response *answer);

static struct web_server *server;
static sem_t pair;

static int set_up(void **state)
{
    const struct web_route routes[] = {{"/echo", serve_echo, (void *)&number_of_calls},
                                       {"/fail", serve_failure, NULL},
                                       {"/pair", serve_pair, &pair},
                                       {NULL, NULL, NULL}};
    struct alx_error err;

    (void)state;
    (void)sem_init(&pair, 0, 0);
    return web_server_start("127.0.0.1", 0, routes, &server, &err) == ALX_OK ? 0 : -1;
}

static int tear_down(void **state)
{
    (void)state;
    web_server_stop(server);
    return 0;
}

static int connect_to_server(void)
{
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_port = htons(web_server_port(server)),
                                  .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

    assert_true(fd >= 0);
    assert_int_equal(connect(fd, (struct sockaddr *)&address, sizeof(address)), 0);
    return fd;
}

/* Read until the server closes the connection. */
static void receive_all(int fd, struct buf *out)
{
    struct pollfd readable = {.fd = fd, .events = POLLIN};
    char bytes[4096];
    ssize_t count = 1;

    while (count > 0) {
        assert_int_equal(poll(&readable, 1, DEADLINE_MS), 1);
        count = recv(fd, bytes, sizeof(bytes), 0);
        if (count > 0) {
            assert_true(buf_append(out, bytes, (size_t)count));
        }
    }
}

static const char *more_headers = "";

/* Send one request and return the whole response, including headers. */
static const char *send_request(const char *method, const char *target, struct buf *out)
{
    char request[8192];
    int fd = connect_to_server();
    int bytes = snprintf(
        request, sizeof(request), "%s %s HTTP/1.1\r\nHost: x\r\nConnection: close\r\n%s%s\r\n",
        method, target, strcmp(method, "POST") == 0 ? "Content-Length: 0\r\n" : "", more_headers);

    buf_clear(out);
    assert_int_equal(send(fd, request, (size_t)bytes, MSG_NOSIGNAL), bytes);
    receive_all(fd, out);
    (void)close(fd);
    return buf_text(out);
}

static void expect(const char *method, const char *target, int status, const char *word)
{
    struct buf out = {0};
    const char *text = send_request(method, target, &out);
    char line[32];

    (void)snprintf(line, sizeof(line), "HTTP/1.1 %d ", status);
    if (strncmp(text, line, strlen(line)) != 0 || strstr(text, word) == NULL) {
        fail_msg("%s %s: %s", method, target, text);
    }
    buf_deinit(&out);
}

static void routes_get_path_and_decoded_arguments(void **state)
{
    (void)state;
    atomic_store(&number_of_calls, 0);
    expect("GET", "/echo", 200, "path=/echo a=(none) n=7");
    expect("GET", "/echo?b=1&a=%2Fx+y%26%FF&n=12", 200, "a=/x y&\xff n=12");
    expect("GET", "/echo?a", 200, "a= n=7");
    expect("GET", "/echo?a=&n=", 200, "a= n=7");
    expect("GET", "/echo?n=-1", 200, "n=-1");
    expect("GET", "/echo?n=1x", 200, "n=-1");
    expect("GET", "/echo?n=99999999999999999999", 200, "n=-1");
    expect("GET", "/echo?x", 200, "Content-Type: text/x-echo");
    expect("POST", "/echo?a=y", 200, "a=y");
    assert_int_equal(atomic_load(&number_of_calls), 9);
    expect("GET", "/echo?a=x%00y", 400, "zero byte");
    assert_int_equal(atomic_load(&number_of_calls), 9);
}

static void unknown_paths_and_methods_are_refused(void **state)
{
    (void)state;
    expect("GET", "/echo/", 404, "no such page");
    expect("GET", "/", 404, "no such page");
    expect("GET", "/../etc/passwd", 404, "no such page");
    expect("DELETE", "/echo", 405, "GET, HEAD or POST");
    expect("GET", "/fail", 503, "could not be made");
}

static void metrics_come_in_both_forms_with_and_without_the_slash(void **state)
{
    (void)state;
    metric_add(metric_counter("Web.Test", "x"), 3);
    expect("GET", "/metrics/prometheus/", 200, "\nWeb_Test 3\n");
    expect("GET", "/metrics/prometheus", 200, "text/plain; version=0.0.4");
    expect("GET", "/metrics/json/", 200, "\"Web.Test\":{\"count\":3}");
    expect("GET", "/metrics/json", 200, "application/json");
    expect("GET", "/api/v1/health", 200, "{\"status\":\"ok\"}");
}

static void log_level_can_be_read_and_changed(void **state)
{
    enum log_level before = log_get_level();

    (void)state;
    log_set_level(LOG_LEVEL_ERROR);
    expect("GET", "/logLevel", 200, "{\"level\":\"ERROR\"");
    expect("POST", "/logLevel?level=warn", 200, "{\"level\":\"WARN\"");
    assert_int_equal(log_get_level(), LOG_LEVEL_WARN);
    expect("GET", "/logLevel?level=debug", 405, "a POST changes");
    expect("POST", "/logLevel?level=loudest", 400, "OFF, ERROR");
    expect("POST", "/logLevel?level=", 400, "OFF, ERROR");
    expect("POST", "/logLevel?level=aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa", 400, "OFF, ERROR");
    assert_int_equal(log_get_level(), LOG_LEVEL_WARN);
    log_set_level(before);
}

static void log_level_is_served_at_the_alluxio_paths(void **state)
{
    enum log_level before = log_get_level();

    (void)state;
    expect("POST", "/api/v1/master/logLevel?logName=alluxio.master.file.A$B&level=DEBUG", 200,
           "{\"level\":\"DEBUG\",\"logName\":\"alluxio.master.file.A$B\",\"message\":\"");
    assert_int_equal(log_get_level(), LOG_LEVEL_DEBUG);
    expect("POST", "/api/v1/worker/logLevel?logName=alluxio&level=WARN", 200, "\"alluxio\"");
    expect("POST", "/api/v1/worker/logLevel?logName=io.grpc&level=INFO", 400, "begins with");
    expect("POST", "/api/v1/worker/logLevel?logName=alluxio.%22&level=INFO", 400, "begins with");
    expect("POST", "/api/v1/worker/logLevel?logName=alluxios&level=INFO", 400, "begins with");
    assert_int_equal(log_get_level(), LOG_LEVEL_WARN);
    log_set_level(before);
}

static void write_file(const char *path, const char *text)
{
    FILE *file = fopen(path, "w");

    assert_non_null(file);
    assert_true(fputs(text, file) >= 0);
    assert_int_equal(fclose(file), 0);
}

static void try_level(const char *authorization, int status, const char *word)
{
    more_headers = authorization;
    log_set_level(LOG_LEVEL_OFF);
    expect("POST", "/logLevel?level=error", status, word);
    assert_int_equal(log_get_level(), status == 200 ? LOG_LEVEL_ERROR : LOG_LEVEL_OFF);
    more_headers = "";
}

#define BASIC(base64) "Authorization: Basic " base64 "\r\n"

static void changing_the_log_level_requires_the_password(void **state)
{
    static char path[] = "/tmp/alluxd-password-XXXXXX"; /* borrowed until the server stops */
    enum log_level before = log_get_level();

    (void)state;
    assert_int_equal(close(mkstemp(path)), 0);
    web_set_password_file(path);
    try_level(BASIC("YTo="), 403, "sign-in is disabled"); /* a: */
    write_file(path, "se:same\r\nsecond line\n");
    try_level("", 401, "WWW-Authenticate: Basic ");
    try_level(BASIC("YTo="), 401, "needs the password");
    try_level(BASIC("YTpzZTpzYW0="), 401, "");     /* a:se:sam */
    try_level(BASIC("YTpzZTpzYW1lcw=="), 401, ""); /* a:se:sames */
    try_level(BASIC("c2VzYW1l"), 401, "");         /* sesame */
    try_level(BASIC("!"), 401, "");
    try_level(BASIC("YTpzZTpzYW1l"), 200, "ERROR"); /* a:se:same */
    expect("POST", "/logLevel", 200, "ERROR");
    expect("GET", "/metrics/prometheus/", 200, "");
    write_file(path, "another");
    try_level(BASIC("YTpzZTpzYW1l"), 401, "");
    assert_int_equal(unlink(path), 0);
    try_level(BASIC("YTpzZTpzYW1l"), 403, "sign-in is disabled");
    web_set_password_file(NULL);
    log_set_level(before);
}

static void overlong_password_is_refused_not_truncated(void **state)
{
    char path[] = "/tmp/alluxd-password-XXXXXX", text[LIMIT_PASSWORD_BYTES + 2] = {0};
    struct password password;
    struct alx_error err;

    (void)state;
    assert_int_equal(close(mkstemp(path)), 0);
    write_file(path, memset(text, 'x', LIMIT_PASSWORD_BYTES));
    assert_int_equal(password_read(path, &password, &err), ALX_OK);
    assert_true(password_matches(&password, text));
    text[LIMIT_PASSWORD_BYTES] = 'x';
    assert_false(password_matches(&password, text));
    write_file(path, text);
    assert_int_equal(password_read(path, &password, &err), ALX_INVALID_ARGUMENT);
    assert_int_equal(unlink(path), 0);
}

static void cross_origin_posts_are_refused(void **state)
{
    (void)state;
    more_headers = "Origin: http://evil.example\r\n";
    expect("POST", "/echo", 403, "Cross-origin");
    expect("GET", "/echo", 200, "path=/echo");
    more_headers = "Origin: null\r\n";
    expect("POST", "/echo", 403, "Cross-origin");
    more_headers = "Origin: http://x\r\n";
    expect("POST", "/echo", 200, "path=/echo");
    more_headers = "";
}

/* Block the first request until the second has been handled. */
static int serve_pair(void *context, const struct web_request *request, struct web_response *answer)
{
    sem_t *second = context;

    if (web_argument(request, "second") != NULL) {
        (void)sem_post(second);
    } else if (sem_wait(second) != 0) {
        return 500;
    }
    return buf_append_text(&answer->body, "done") ? 200 : 500;
}

static void slow_handler_does_not_block_others(void **state)
{
    static const char slow[] = "GET /pair HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n";
    struct buf out = {0};
    int fd = connect_to_server();

    (void)state;
    assert_int_equal(send(fd, slow, sizeof(slow) - 1, MSG_NOSIGNAL), sizeof(slow) - 1);
    expect("GET", "/pair?second", 200, "done");
    receive_all(fd, &out);
    (void)close(fd);
    assert_non_null(strstr(buf_text(&out), "done"));
    buf_deinit(&out);
}

static void head_response_has_no_body(void **state)
{
    struct buf out = {0};
    const char *text = send_request("HEAD", "/echo", &out);

    (void)state;
    assert_memory_equal(text, "HTTP/1.1 200 ", 13);
    assert_null(strstr(text, "path="));
    buf_deinit(&out);
}

static void one_connection_serves_many_requests(void **state)
{
    static const char requests[] = "GET /echo?a=1 HTTP/1.1\r\nHost: x\r\n\r\n"
                                   "GET /echo?a=2 HTTP/1.1\r\nHost: x\r\n\r\n"
                                   "GET /echo?a=3 HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n";
    struct buf out = {0};
    int fd = connect_to_server();

    (void)state;
    assert_int_equal(send(fd, requests, sizeof(requests) - 1, MSG_NOSIGNAL), sizeof(requests) - 1);
    receive_all(fd, &out);
    (void)close(fd);
    const char *text = buf_text(&out);

    assert_non_null(strstr(text, "a=1"));
    assert_non_null(strstr(text, "a=2"));
    assert_non_null(strstr(text, "a=3"));
    buf_deinit(&out);
}

static void malformed_or_oversized_request_closes_only_its_connection(void **state)
{
    static const char upload[] =
        "POST /echo HTTP/1.1\r\nHost: x\r\nContent-Length: 10000000\r\n\r\n";
    char *big = malloc(100000);
    struct buf out = {0};
    int fd = connect_to_server();

    (void)state;
    assert_non_null(big);
    memset(big, 'x', 100000);
    (void)send(fd, big, 100000, MSG_NOSIGNAL); /* the server may close the connection early */
    shutdown(fd, SHUT_WR);
    receive_all(fd, &out);
    (void)close(fd);
    fd = connect_to_server();
    (void)send(fd, upload, sizeof(upload) - 1, MSG_NOSIGNAL);
    for (int i = 0; i < 2; i++) {
        (void)send(fd, big, 100000, MSG_NOSIGNAL);
    }
    shutdown(fd, SHUT_WR);
    receive_all(fd, &out);
    (void)close(fd);
    buf_deinit(&out);
    free(big);
    expect("GET", "/echo", 200, "path=/echo");
}

static void error_names_the_port_in_use(void **state)
{
    struct web_server *second = NULL;
    struct alx_error err;
    char port[16];

    (void)state;
    assert_int_equal(web_server_start("127.0.0.1", web_server_port(server), NULL, &second, &err),
                     ALX_ALREADY_EXISTS);
    (void)snprintf(port, sizeof(port), "port %u on", web_server_port(server));
    assert_non_null(strstr(err.message, port));
    assert_null(second);
    assert_int_equal(web_server_start("999.1.1.1", 0, NULL, &second, &err), ALX_INVALID_ARGUMENT);
    assert_non_null(strstr(err.message, "999.1.1.1"));
}

static void stopping_frees_the_port(void **state)
{
    struct web_server *one = NULL;
    struct alx_error err;
    uint16_t port;

    (void)state;
    assert_int_equal(web_server_start("127.0.0.1", 0, NULL, &one, &err), ALX_OK);
    port = web_server_port(one);
    assert_int_not_equal(port, 0);
    web_server_stop(one);
    assert_int_equal(web_server_start("127.0.0.1", port, NULL, &one, &err), ALX_OK);
    web_server_stop(one);
    web_server_stop(NULL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(routes_get_path_and_decoded_arguments),
        cmocka_unit_test(unknown_paths_and_methods_are_refused),
        cmocka_unit_test(metrics_come_in_both_forms_with_and_without_the_slash),
        cmocka_unit_test(log_level_can_be_read_and_changed),
        cmocka_unit_test(log_level_is_served_at_the_alluxio_paths),
        cmocka_unit_test(changing_the_log_level_requires_the_password),
        cmocka_unit_test(overlong_password_is_refused_not_truncated),
        cmocka_unit_test(cross_origin_posts_are_refused),
        cmocka_unit_test(slow_handler_does_not_block_others),
        cmocka_unit_test(head_response_has_no_body),
        cmocka_unit_test(one_connection_serves_many_requests),
        cmocka_unit_test(malformed_or_oversized_request_closes_only_its_connection),
        cmocka_unit_test(error_names_the_port_in_use),
        cmocka_unit_test(stopping_frees_the_port),
    };
    return cmocka_run_group_tests(tests, set_up, tear_down);
}
