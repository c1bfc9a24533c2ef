/* Per-test fixture: an HTTP client and a scripted server. Include it as
 * "unit/common/http/http_fixture.h". */
#ifndef TESTS_HTTP_FIXTURE_H
#define TESTS_HTTP_FIXTURE_H

#include <semaphore.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/http/http.h"
#include "unit/common/http/http_server.h"

/* A server and its client. */
struct fixture {
    struct server *server;
    struct http *http;
    struct alx_error err;
    char url[4200];
};

static inline struct fixture open_fixture(server_handler_fn handler, void *context,
                                          const struct http_options *options)
{
    struct fixture f = {.server = server_start(handler, context)};

    assert_int_equal(http_open(options, &f.http, &f.err), ALX_OK);
    return f;
}

static inline void close_fixture(struct fixture *f)
{
    http_close(f->http);
    server_stop(f->server);
}

static inline const char *url_of(struct fixture *f, const char *rest)
{
    (void)snprintf(f->url, sizeof(f->url), "%s%s", f->server->url, rest);
    return f->url;
}

/* An asynchronous request. */
struct running {
    struct http_request request;
    sem_t ended;
};

static inline void end_running(struct http_request *request)
{
    (void)sem_post(&container_of(request, struct running, request)->ended);
}

static inline void start(struct fixture *f, struct running *running)
{
    (void)sem_init(&running->ended, 0, 0);
    running->request.done = end_running;
    assert_int_equal(http_start(f->http, &running->request, &f->err), ALX_OK);
}

static inline void wait_for(struct running *running)
{
    while (sem_wait(&running->ended) != 0) {
    }
}

#endif
