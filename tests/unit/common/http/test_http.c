#include <pthread.h>
#include <semaphore.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>

#include <cmocka.h>

#include "unit/common/http/http_fixture.h"

static const struct http_options defaults;

/* --- Requests and responses --- */

static bool echo(void *context, struct server_request *request)
{
    struct buf text = {0};

    (void)context;
    assert_true(buf_printf(&text, "%s %s ", request->method, request->target));
    assert_true(buf_append(&text, request->body.data, request->body.length_bytes));
    server_answer(request, "200 OK", "X-Is: here \r\n", text.data, text.length_bytes);
    buf_deinit(&text);
    return true;
}

static void a_request_is_answered(void **state)
{
    struct fixture f = open_fixture(echo, NULL, &defaults);
    struct http_request request = {.method = "GET", .url = url_of(&f, "/a/../b%2f?x=%20+")};

    (void)state;
    assert_int_equal(http_run(f.http, &request, &f.err), ALX_OK);
    assert_int_equal(request.status, 200);
    assert_string_equal(buf_text(&request.answer), "GET /a/../b%2f?x=%20+ ");
    assert_string_equal(http_headers_get(&request.response_headers, "x-is"), "here");
    assert_int_equal(request.whole_bytes, request.answer.length_bytes);
    assert_int_equal(http_check(&request, &f.err), ALX_OK);

    /* Reusing the struct clears the previous response. */
    request.method = "HEAD";
    assert_int_equal(http_run(f.http, &request, &f.err), ALX_OK);
    assert_int_equal(request.answer.length_bytes, 0);
    assert_int_equal(request.whole_bytes, strlen("HEAD /a/../b%2f?x=%20+ "));
    assert_int_equal(request.response_headers.count, 2);
    http_request_deinit(&request);
    close_fixture(&f);
}

static bool echo_headers(void *context, struct server_request *request)
{
    (void)context;
    server_answer_text(request, "200 OK", "", request->head);
    return true;
}

static void headers_are_sent_as_given_with_few_defaults(void **state)
{
    struct fixture f = open_fixture(echo_headers, NULL, &defaults);
    struct http_request request = {.method = "POST", .url = url_of(&f, "/?delete=")};
    char expected[256];

    (void)state;
    assert_true(http_headers_add(&request.headers, "x-amz-date", "%d", 20261222));
    assert_true(http_headers_add(&request.headers, "x-empty", "%s", ""));
    assert_int_equal(http_run(f.http, &request, &f.err), ALX_OK);
    (void)snprintf(expected, sizeof(expected),
                   "POST /?delete= HTTP/1.1\r\nHost: 127.0.0.1:%d\r\nUser-Agent: alluxd\r\n"
                   "Accept: */*\r\nx-amz-date: 20261222\r\nx-empty:\r\nContent-Length: 0\r\n\r\n",
                   f.server->port);
    assert_string_equal(buf_text(&request.answer), expected);
    http_request_deinit(&request);
    close_fixture(&f);
}

static void a_long_body_is_sent_from_memory_and_received_into_memory(void **state)
{
    struct fixture f = open_fixture(echo, NULL, &defaults);
    size_t bytes = (3u << 20) + 7;
    char *body = malloc(bytes), *back = malloc(bytes + 7);
    struct http_request request = {
        .method = "PUT",
        .url = url_of(&f, "/f"),
        .body = body,
        .body_bytes = bytes,
        .data = back,
        .data_bytes = bytes + 7,
    };

    (void)state;
    assert_true(body != NULL && back != NULL);
    for (size_t i = 0; i < bytes; i++) {
        body[i] = (char)(i * 31 + i / 251);
    }
    assert_int_equal(http_run(f.http, &request, &f.err), ALX_OK);
    assert_int_equal(request.received_bytes, bytes + 7);
    assert_memory_equal(back, "PUT /f ", 7);
    assert_memory_equal(back + 7, body, bytes);

    request.data_bytes--;
    assert_int_equal(http_run(f.http, &request, &f.err), ALX_OUT_OF_RANGE);
    http_request_deinit(&request);
    free(body);
    free(back);
    close_fixture(&f);
}

/* A request body that another thread supplies piece by piece. */
struct pieces {
    struct running running;
    _Atomic int ready;
    int given;
};

static size_t give_piece(struct http_request *request, void *data, size_t capacity_bytes)
{
    struct pieces *pieces = container_of(request, struct pieces, running.request);

    assert_true(capacity_bytes > 0);
    if (pieces->given == 3) {
        return 0;
    }
    if (pieces->given == pieces->ready) {
        return HTTP_WAIT;
    }
    *(char *)data = (char)('a' + pieces->given++);
    return 1;
}

static void body_of_unknown_length_is_streamed(void **state)
{
    /* Time spent waiting for our own body does not count as idle time. */
    struct fixture f = open_fixture(echo, NULL, &(struct http_options){.idle_ms = 400});
    struct pieces pieces = {.running.request = {
                                .method = "PUT",
                                .url = url_of(&f, "/f"),
                                .body_bytes = HTTP_LENGTH_UNKNOWN,
                                .send = give_piece,
                            }};

    (void)state;
    start(&f, &pieces.running);
    for (int i = 0; i < 3; i++) {
        (void)usleep(i == 1 ? 600000 : 1000);
        pieces.ready++;
        http_wake(&pieces.running.request);
    }
    wait_for(&pieces.running);
    assert_int_equal(pieces.running.request.error.code, ALX_OK);
    assert_string_equal(buf_text(&pieces.running.request.answer), "PUT /f abc");
    http_request_deinit(&pieces.running.request);
    close_fixture(&f);
}

struct counter {
    struct sink sink;
    size_t count;
};

static bool count_content(struct sink *sink, uint64_t at, const void *data, size_t bytes)
{
    struct counter *counter = container_of(sink, struct counter, sink);

    assert_non_null(data);
    assert_int_equal(at, counter->count % 900000);
    counter->count += bytes;
    return counter->count < 1000000;
}

static bool answer_a_lot(void *context, struct server_request *request)
{
    static const char zeros[900000];

    (void)context;
    server_answer(request, strcmp(request->target, "/bad") == 0 ? "500 Bad" : "200 OK", "", zeros,
                  sizeof(zeros));
    return true;
}

static void response_is_streamed_until_the_sink_cancels(void **state)
{
    struct fixture f = open_fixture(answer_a_lot, NULL, &defaults);
    struct counter counter = {{count_content}, 0};
    struct http_request request = {.method = "GET", .url = url_of(&f, "/"), .sink = &counter.sink};

    (void)state;
    assert_int_equal(http_run(f.http, &request, &f.err), ALX_OK);
    assert_int_equal(counter.count, 900000);
    assert_int_equal(request.received_bytes, 900000);
    assert_int_equal(http_run(f.http, &request, &f.err), ALX_CANCELLED);

    /* An error body bypasses the sink and is truncated. */
    counter.count = 0;
    request.url = url_of(&f, "/bad");
    assert_int_equal(http_run(f.http, &request, &f.err), ALX_OK);
    assert_int_equal(request.status, 500);
    assert_int_equal(counter.count, 0);
    assert_int_equal(request.answer.length_bytes, 65536);
    assert_int_equal(http_check(&request, &f.err), ALX_UNAVAILABLE);
    http_request_deinit(&request);
    close_fixture(&f);
}

/* --- Ranges --- */

#define ALPHABET "abcdefghijklmnopqrstuvwxyz"

/* Reply to a range request in the way that the URL selects. */
static bool answer_range(void *context, struct server_request *request)
{
    char range[64] = "";
    unsigned first = 0, last = 0;
    char headers[128];

    (void)context;
    assert_true(server_header(request, "Range", range, sizeof(range)));
    assert_int_equal(sscanf(range, "bytes=%u-%u", &first, &last), 2);
    if (strcmp(request->target, "/whole") == 0) {
        server_answer_text(request, "200 OK", "", ALPHABET);
        return true;
    }
    if (strcmp(request->target, "/unsaid") == 0) {
        server_answer_text(request, "206 Partial Content", "", "abc");
        return true;
    }
    if (strcmp(request->target, "/long") == 0) {
        server_answer_text(request, "206 Partial Content", "Content-Range: bytes 3-6/26\r\n",
                           "xxdefg");
        return true;
    }
    if (strcmp(request->target, "/long-chunks") == 0) {
        server_send_text(request,
                         "HTTP/1.1 206 Partial Content\r\nContent-Range: bytes 3-6/26\r\n"
                         "Transfer-Encoding: chunked\r\n\r\n4\r\nxxde\r\n2\r\nfg\r\n0\r\n\r\n");
        return true;
    }
    if (strcmp(request->target, "/piece-as-200") == 0) {
        server_answer_text(request, "200 OK", "Content-Range: bytes 3-6/26\r\n", "defg");
        return true;
    }
    if (strcmp(request->target, "/other") == 0) {
        first++;
    }
    if (first >= 26) {
        server_answer_text(request, "416 No", "Content-Range: bytes */26\r\n", "");
        return true;
    }
    last = last < 25 ? last : 25;
    if (strcmp(request->target, "/short") == 0) {
        last--;
    }
    (void)snprintf(headers, sizeof(headers), "Content-Range: bytes %u-%u/%s\r\n", first, last,
                   strcmp(request->target, "/unknown") == 0 ? "*" : "26");
    server_answer(request, "206 Partial Content", headers, ALPHABET + first, last + 1 - first);
    return true;
}

static void expect_range(struct fixture *f, const char *path, uint64_t offset_bytes, size_t bytes,
                         const char *expected)
{
    char data[32] = "";
    struct http_request request = {
        .method = "GET",
        .url = url_of(f, path),
        .ranged = true,
        .offset_bytes = offset_bytes,
        .data = data,
        .data_bytes = bytes,
    };
    enum alx_code code = http_run(f->http, &request, &f->err);

    if (expected == NULL) {
        assert_int_equal(code, ALX_UNAVAILABLE);
    } else {
        assert_int_equal(code, ALX_OK);
        assert_int_equal(request.received_bytes, strlen(expected));
        assert_string_equal(data, expected);
    }
    http_request_deinit(&request);
}

static void only_the_requested_range_is_accepted(void **state)
{
    struct fixture f = open_fixture(answer_range, NULL, &defaults);

    (void)state;
    expect_range(&f, "/", 3, 4, "defg");
    expect_range(&f, "/", 22, 10, "wxyz");
    expect_range(&f, "/", 26, 10, ""); /* 416 */
    expect_range(&f, "/unknown", 3, 4, "defg");
    expect_range(&f, "/whole", 3, 4, "defg");
    expect_range(&f, "/whole", 22, 10, "wxyz");
    expect_range(&f, "/whole", 30, 10, "");
    expect_range(&f, "/unsaid", 0, 3, NULL);
    expect_range(&f, "/other", 3, 4, NULL);
    expect_range(&f, "/short", 3, 4, NULL);
    expect_range(&f, "/long", 3, 4, NULL);
    expect_range(&f, "/long-chunks", 3, 4, NULL);
    expect_range(&f, "/piece-as-200", 3, 4, "defg");
    close_fixture(&f);
}

/* --- Servers that misbehave --- */

/* Send nothing until the client disconnects. */
static void wait_for_end(struct server_request *request)
{
    char byte;

    assert_true(recv(request->socket, &byte, 1, 0) <= 0);
}

static bool misbehave(void *context, struct server_request *request)
{
    const char *how = request->target + 1;

    (void)context;
    if (strcmp(how, "cut") == 0) {
        server_send_text(request, "HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\nabc");
    } else if (strcmp(how, "cut-headers") == 0) {
        server_send_text(request, "HTTP/1.1 200 OK\r\nContent-");
    } else if (strcmp(how, "cut-chunk") == 0) {
        server_send_text(request, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n9\r\nabc");
    } else if (strcmp(how, "no-http") == 0) {
        server_send_text(request, "SSH-2.0-OpenSSH_9.2\r\n");
    } else if (strcmp(how, "stall") == 0) {
        server_send_text(request, "HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\nabc");
        wait_for_end(request);
    } else if (strcmp(how, "silence") == 0) {
        wait_for_end(request);
    } else if (strcmp(how, "headers") == 0) {
        static const char line[] = "X-A: 0123456789012345678901234567890123456789012345678901\r\n";

        server_send_text(request, "HTTP/1.1 200 OK\r\n");
        for (int i = 0; i < 2000; i++) {
            server_send(request, line, sizeof(line) - 1);
        }
    } else if (strcmp(how, "continue") == 0) {
        server_send_text(request, "HTTP/1.1 100 Continue\r\nX-Is: 1\r\n\r\n");
        server_answer_text(request, "200 OK", "", "good");
    }
    return false;
}

static void protocol_errors_name_the_server(void **state)
{
    struct fixture f = open_fixture(misbehave, NULL, &(struct http_options){.idle_ms = 100});
    static const char *const ways[] = {"/cut",     "/cut-headers", "/cut-chunk", "/no-http",
                                       "/headers", "/closed",      "/stall",     "/silence"};
    struct http_request request = {.method = "GET"};
    unsigned requests_before;

    (void)state;
    request.url = url_of(&f, "/continue");
    assert_int_equal(http_run(f.http, &request, &f.err), ALX_OK);
    assert_string_equal(buf_text(&request.answer), "good");
    assert_null(http_headers_get(&request.response_headers, "X-Is"));
    for (size_t i = 0; i < sizeof(ways) / sizeof(ways[0]); i++) {
        request.url = url_of(&f, ways[i]);
        assert_int_equal(http_run(f.http, &request, &f.err), ALX_UNAVAILABLE);
        assert_non_null(strstr(f.err.message, "127.0.0.1:"));
    }
    /* The next request to a silent server fails immediately. */
    requests_before = f.server->requests;
    assert_int_equal(http_run(f.http, &request, &f.err), ALX_UNAVAILABLE);
    assert_non_null(strstr(f.err.message, "no data transferred for 100 ms"));
    assert_int_equal(f.server->requests, requests_before);
    http_request_deinit(&request);
    close_fixture(&f);
}

static void connect_error_names_the_host_without_secrets(void **state)
{
    struct fixture f = open_fixture(echo, NULL, &defaults);
    char url[128];
    struct http_request request = {.method = "GET", .url = url};

    (void)state;
    (void)snprintf(url, sizeof(url), "http://user:secret@127.0.0.1:%d/?token=secret",
                   f.server->port);
    server_stop(f.server);
    assert_int_equal(http_run(f.http, &request, &f.err), ALX_UNAVAILABLE);
    assert_non_null(strstr(f.err.message, ": cannot connect: Connection refused"));
    assert_non_null(strstr(f.err.message, "127.0.0.1:"));
    assert_null(strstr(f.err.message, "secret"));
    request.url = "ftp://127.0.0.1/";
    assert_int_equal(http_run(f.http, &request, &f.err), ALX_INVALID_ARGUMENT);
    request.url = "http://[/";
    assert_int_equal(http_run(f.http, &request, &f.err), ALX_INVALID_ARGUMENT);
    http_request_deinit(&request);
    http_close(f.http);
}

/* --- Retries --- */

/* Refuse every odd-numbered request. */
static bool refuse_first(void *context, struct server_request *request)
{
    const char *retry_after = context;

    if (request->number % 2 == 1) {
        server_answer_text(request, "503 Slow Down", retry_after, "later");
    } else {
        server_answer_text(request, "200 OK", "", request->target);
    }
    return true;
}

struct signed_request {
    struct http_request request;
    char url[128];
    unsigned signatures;
    const char *server_url;
};

static enum alx_code sign(struct http_request *request, struct alx_error *err)
{
    struct signed_request *own = container_of(request, struct signed_request, request);

    if (own->signatures == 7) {
        return alx_fail(err, ALX_PERMISSION_DENIED, "no credentials");
    }
    (void)snprintf(own->url, sizeof(own->url), "%s/%u", own->server_url, ++own->signatures);
    request->url = own->url;
    return ALX_OK;
}

static void refused_request_is_prepared_again_and_retried(void **state)
{
    struct fixture f = open_fixture(refuse_first, (void *)(uintptr_t) "", &defaults);
    const struct http_retry retry = {.tries_max = 2, .first_ms = 10, .most_ms = 1000};
    struct signed_request own = {
        .request = {.method = "GET", .prepare = sign, .retry = &retry},
        .server_url = f.server->url,
    };

    (void)state;
    assert_int_equal(http_run(f.http, &own.request, &f.err), ALX_OK);
    assert_string_equal(buf_text(&own.request.answer), "/2");

    own.request.retry = &(const struct http_retry){.tries_max = 1};
    assert_int_equal(http_run(f.http, &own.request, &f.err), ALX_OK);
    assert_int_equal(own.request.status, 503);
    assert_string_equal(buf_text(&own.request.answer), "later");
    own.signatures = 7;
    assert_int_equal(http_run(f.http, &own.request, &f.err), ALX_PERMISSION_DENIED);
    http_request_deinit(&own.request);
    close_fixture(&f);
}

static void retry_after_beyond_the_deadline_ends_retries(void **state)
{
    struct fixture f =
        open_fixture(refuse_first, (void *)(uintptr_t) "Retry-After: 1\r\n", &defaults);
    const struct http_retry retry = {.first_ms = 1, .most_ms = 1, .total_ms = 900};
    struct http_request request = {.method = "GET", .url = url_of(&f, "/"), .retry = &retry};

    (void)state;
    /* Retry-After is 1 s, which exceeds total_ms. */
    assert_int_equal(http_run(f.http, &request, &f.err), ALX_OK);
    assert_int_equal(request.status, 503);
    http_request_deinit(&request);
    close_fixture(&f);
}

static void transport_error_is_retried_and_then_reported(void **state)
{
    struct fixture f = open_fixture(misbehave, NULL, &defaults);
    const struct http_retry retry = {.tries_max = 3, .first_ms = 1, .most_ms = 4};
    struct http_request request = {.method = "GET", .url = url_of(&f, "/cut"), .retry = &retry};

    (void)state;
    assert_int_equal(http_run(f.http, &request, &f.err), ALX_UNAVAILABLE);
    assert_non_null(strstr(f.err.message, "tried 3 times"));
    assert_int_equal(f.server->requests, 3);
    http_request_deinit(&request);
    close_fixture(&f);
}

/* --- Concurrency --- */

#define MANY 400u

static bool answer_slowly(void *context, struct server_request *request)
{
    (void)context;
    (void)usleep(1000);
    server_answer_text(request, "200 OK", "", request->target);
    return true;
}

static void many_requests_share_few_connections(void **state)
{
    struct fixture f =
        open_fixture(answer_slowly, NULL, &(struct http_options){.connections_max = 20});
    struct running *all = calloc(MANY, sizeof(*all));
    char(*urls)[128] = calloc(MANY, sizeof(*urls));

    (void)state;
    assert_true(all != NULL && urls != NULL);
    for (unsigned i = 0; i < MANY; i++) {
        (void)snprintf(urls[i], sizeof(urls[i]), "%s/%u", f.server->url, i);
        all[i].request = (struct http_request){.method = "GET", .url = urls[i]};
        start(&f, &all[i]);
    }
    for (unsigned i = 0; i < MANY; i++) {
        wait_for(&all[i]);
        assert_int_equal(all[i].request.error.code, ALX_OK);
        assert_string_equal(buf_text(&all[i].request.answer), urls[i] + strlen(f.server->url));
        http_request_deinit(&all[i].request);
    }
    assert_in_range(f.server->connections, 2, 20);
    free(all);
    free(urls);
    close_fixture(&f);
}

/* Close each connection at its second request, without a response. Requests must be sequential. */
static bool answer_once(void *context, struct server_request *request)
{
    atomic_uint *count = context;

    if (atomic_fetch_add(count, 1) % 2 == 1) {
        return false;
    }
    server_answer(request, "200 OK", "", request->body.data, request->body.length_bytes);
    return true;
}

static void closed_keepalive_connection_is_replaced(void **state)
{
    atomic_uint count = 0;
    struct fixture f = open_fixture(answer_once, &count, &defaults);
    struct http_request request = {
        .method = "PUT", .url = url_of(&f, "/"), .body = "content", .body_bytes = 7};

    (void)state;
    for (unsigned i = 0; i < 20; i++) {
        assert_int_equal(http_run(f.http, &request, &f.err), ALX_OK);
        assert_string_equal(buf_text(&request.answer), "content");
        assert_int_equal(request.sent, i == 0 ? 1 : 2);
    }
    http_request_deinit(&request);
    close_fixture(&f);
}

/* --- Cancellation --- */

static void requests_can_be_cancelled_in_every_state(void **state)
{
    struct fixture f = open_fixture(misbehave, NULL, &(struct http_options){.connections_max = 1});
    const struct http_retry retry = {.first_ms = 60000, .most_ms = 60000};
    struct running delayed = {.request = {.method = "GET", .retry = &retry}};
    struct running stalled = {.request = {.method = "GET"}}, queued = stalled, left = stalled;
    char closed[128], silence[128];

    (void)state;
    (void)snprintf(closed, sizeof(closed), "%s/closed", f.server->url);
    (void)snprintf(silence, sizeof(silence), "%s/silence", f.server->url);
    delayed.request.url = closed;
    stalled.request.url = queued.request.url = left.request.url = silence;
    start(&f, &delayed);
    start(&f, &stalled);
    start(&f, &queued);
    start(&f, &left);
    while (f.server->requests < 2) { /* the first request is in backoff */
        (void)usleep(1000);
    }
    http_cancel(&queued.request);
    http_cancel(&queued.request);
    wait_for(&queued);
    http_cancel(&delayed.request);
    wait_for(&delayed);
    http_cancel(&stalled.request);
    wait_for(&stalled);
    http_stop_all(); /* cancels remaining requests and refuses new ones */
    wait_for(&left);
    assert_int_equal(http_run(f.http, &queued.request, &f.err), ALX_UNAVAILABLE);
    http_close(f.http);
    assert_int_equal(queued.request.error.code, ALX_CANCELLED);
    assert_int_equal(delayed.request.error.code, ALX_CANCELLED);
    assert_int_equal(stalled.request.error.code, ALX_CANCELLED);
    assert_int_equal(left.request.error.code, ALX_UNAVAILABLE);
    http_request_deinit(&delayed.request);
    http_request_deinit(&stalled.request);
    http_request_deinit(&queued.request);
    http_request_deinit(&left.request);
    server_stop(f.server);
}

/* --- Proxies and TLS --- */

static void configured_proxy_is_used(void **state)
{
    struct fixture f = open_fixture(echo, NULL, &defaults);
    struct http_options options = {.proxy = f.server->url};
    struct http_request request = {.method = "GET", .url = "http://store.invalid/a"};

    (void)state;
    http_close(f.http);
    assert_int_equal(http_open(&options, &f.http, &f.err), ALX_OK);
    assert_int_equal(http_run(f.http, &request, &f.err), ALX_OK);
    assert_string_equal(buf_text(&request.answer), "GET http://store.invalid/a ");
    http_request_deinit(&request);
    close_fixture(&f);
}

/* OpenSSL's test server with a self-signed certificate. */
#define TLS_SERVER                                                                                 \
    "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -keyout key "       \
    "-out certificate -days 2 -subj /CN=x -addext subjectAltName=IP:127.0.0.1 2>/dev/null && "     \
    "exec openssl s_server -accept 127.0.0.1:0 -key key -cert certificate -www 2>&1"

/* Start the TLS server and return its port. The caller kills @out_pid. */
static int start_tls_server(const char *folder, pid_t *out_pid)
{
    char line[256];
    int ends[2], port = 0;
    pid_t pid;
    FILE *output;

    assert_int_equal(pipe(ends), 0);
    pid = fork();
    assert_true(pid >= 0);
    if (pid == 0) {
        (void)dup2(ends[1], STDOUT_FILENO);
        if (chdir(folder) == 0) {
            (void)execl("/bin/sh", "sh", "-c", TLS_SERVER, (char *)NULL);
        }
        _exit(1);
    }
    (void)close(ends[1]);
    output = fdopen(ends[0], "r");
    assert_non_null(output);
    while (port == 0 && fgets(line, sizeof(line), output) != NULL) {
        (void)sscanf(line, "ACCEPT 127.0.0.1:%d", &port);
    }
    (void)fclose(output);
    *out_pid = pid;
    return port;
}

static void self_signed_certificate_needs_ca_file(void **state)
{
    char folder[] = "/tmp/alluxd-http-XXXXXX", command[64], file[64], url[64];
    const struct http_options options[] = {{0}, {.ca_file = file}};
    struct http_request request = {.method = "GET", .url = url};
    struct alx_error err;
    pid_t pid;

    (void)state;
    assert_non_null(mkdtemp(folder));
    (void)snprintf(file, sizeof(file), "%s/certificate", folder);
    (void)snprintf(url, sizeof(url), "https://127.0.0.1:%d/", start_tls_server(folder, &pid));
    for (int i = 0; i < 2; i++) {
        struct http *http = NULL;

        assert_int_equal(http_open(&options[i], &http, &err), ALX_OK);
        assert_int_equal(http_run(http, &request, &err), i == 0 ? ALX_UNAVAILABLE : ALX_OK);
        http_close(http);
    }
    assert_non_null(strstr(err.message, "its certificate is not trusted"));
    http_request_deinit(&request);
    assert_int_equal(kill(pid, SIGKILL), 0);
    assert_int_equal(waitpid(pid, NULL, 0), pid);
    (void)snprintf(command, sizeof(command), "rm -r %s", folder);
    assert_int_equal(system(command), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_request_is_answered),
        cmocka_unit_test(headers_are_sent_as_given_with_few_defaults),
        cmocka_unit_test(a_long_body_is_sent_from_memory_and_received_into_memory),
        cmocka_unit_test(body_of_unknown_length_is_streamed),
        cmocka_unit_test(response_is_streamed_until_the_sink_cancels),
        cmocka_unit_test(only_the_requested_range_is_accepted),
        cmocka_unit_test(protocol_errors_name_the_server),
        cmocka_unit_test(connect_error_names_the_host_without_secrets),
        cmocka_unit_test(refused_request_is_prepared_again_and_retried),
        cmocka_unit_test(retry_after_beyond_the_deadline_ends_retries),
        cmocka_unit_test(transport_error_is_retried_and_then_reported),
        cmocka_unit_test(many_requests_share_few_connections),
        cmocka_unit_test(closed_keepalive_connection_is_replaced),
        cmocka_unit_test(configured_proxy_is_used),
        cmocka_unit_test(self_signed_certificate_needs_ca_file),
        /* Must be last: it calls http_stop_all(). */
        cmocka_unit_test(requests_can_be_cancelled_in_every_state),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
