/* The web port of a daemon (libmicrohttpd): pages, and JSON for dashboards and scripts. Each connection
 * has a thread of its own, so that an answer which waits for a store or a worker holds up nobody else;
 * how many there are is bounded, for each client as well.
 *
 * Routes present in every server: /metrics/prometheus/ and /metrics/json/ (also without the last
 * slash), /api/v1/health, and /logLevel, also below /api/v1/master, worker, job_master and job_worker,
 * where Alluxio's logLevel command goes: GET tells the level, POST with level=L sets it.
 *
 * Signing in is HTTP's Basic authentication (RFC 7617), with any user name. A handler asks for it by web_admit(). */
#ifndef ALX_NET_WEB_H
#define ALX_NET_WEB_H

#include <stdint.h>

#include "common/base/buf.h"

struct web_server;

/* Valid while its handler runs, and all that it gives, too. */
struct web_request;
const char *web_path(const struct web_request *request);
/* A POST, which may change something. One that another site's page has a browser send was refused. */
bool web_may_change(const struct web_request *request);
/* The decoded value of the argument @name in the query: bytes without a NUL, which need not be UTF-8. ""
 * when it has none, NULL when it is not there. */
const char *web_argument(const struct web_request *request, const char *name);
/* The same as a number. Absent or "": @otherwise. -1: it is no number from 0 on. */
int64_t web_count(const struct web_request *request, const char *name, int64_t otherwise);

struct web_answer {
    struct buf body;          /* empty with a status from 500 on: a sentence is made */
    const char *content_type; /* a constant; application/json unless it is set */
};
/* Runs on the connection's thread, beside others: fill @answer, return the HTTP status. */
typedef int (*web_handler_fn)(void *context, const struct web_request *request,
                              struct web_answer *answer);
/* Why the request is not answered, as {"message":...}. @message has neither quotes nor backslashes.
 * Returns @status. */
int web_refuse(struct web_answer *answer, int status, const char *message);
/* For all web ports of this process, before they start. @path is borrowed until they have stopped; NULL: all are admitted.
 * The file is read for each who signs in, so it may change. While it cannot be read nobody is admitted. */
void web_set_password_file(const char *path);
/* For what is not for everybody. 200: the request has the password, or there is none. Any other status is
 * the handler's, and @answer is filled: with 401 a browser asks its user for the password. */
int web_admit(const struct web_request *request, struct web_answer *answer);

struct web_route {
    const char *path; /* exact */
    web_handler_fn handler;
    void *context;
};

/* @port 0 picks one. ALX_ALREADY_EXISTS "port 19999 on 0.0.0.0 is in use ...".
 * @routes is copied; NULL-path ends it; may be NULL. */
ALX_MUST_USE enum alx_code web_server_start(const char *bind_host, uint16_t port,
                                            const struct web_route *routes,
                                            struct web_server **out_server, struct alx_error *err);
uint16_t web_server_port(const struct web_server *server);
/* Waits for the handlers that run. NULL is a no-op. */
void web_server_stop(struct web_server *server);

#endif
