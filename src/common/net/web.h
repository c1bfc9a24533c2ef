/* The web port of a daemon (libmicrohttpd): pages, and JSON for dashboards and scripts. Each
 * connection has its own thread, so a handler that waits for a UFS or a worker delays no other.
 * Connections are limited in total and per client.
 *
 * Every server has these routes: /metrics/prometheus/ and /metrics/json/ (trailing slash optional),
 * /api/v1/health, and /logLevel. The last is also below /api/v1/master, worker, job_master and
 * job_worker, for Alluxio's logLevel command. GET returns the level, and POST with level=L sets it.
 *
 * Authentication is HTTP Basic (RFC 7617) with any user name. A handler requires it by calling
 * web_admit(). */
#ifndef ALX_NET_WEB_H
#define ALX_NET_WEB_H

#include <stdint.h>

#include "common/base/buf.h"

struct web_server;

/* The request and all strings obtained from it are valid while its handler runs. */
struct web_request;
const char *web_path(const struct web_request *request);
/* Return true for a POST, which may change state. Cross-origin POSTs never reach a handler. */
bool web_may_change(const struct web_request *request);
/* Return the decoded query argument @name: "" if it has no value, NULL if absent. It contains no
 * NUL but need not be UTF-8. */
const char *web_argument(const struct web_request *request, const char *name);
/* Return the argument as a number: @otherwise if absent or "", -1 if it is not a non-negative
 * integer. */
int64_t web_count(const struct web_request *request, const char *name, int64_t otherwise);

struct web_response {
    struct buf body;          /* if empty with status >= 500, a default message is sent */
    const char *content_type; /* a constant; application/json unless it is set */
};
/* Fill @answer and return the HTTP status. Runs on the connection's thread, concurrently with other
 * handlers. */
typedef int (*web_handler_fn)(void *context, const struct web_request *request,
                              struct web_response *answer);
/* Set the body to {"message":...} and return @status. @message must not contain quotes or
 * backslashes. */
int web_refuse(struct web_response *answer, int status, const char *message);
/* Set the password file for all web ports of this process, before they start. @path is borrowed
 * until they stop; NULL disables authentication. The file is read on every check, so it may change.
 * While it is unreadable, every check fails. */
void web_set_password_file(const char *path);
/* Authenticate a request. Returns 200 if it has the password or none is configured. Otherwise
 * @answer is filled and the handler must return the status; 401 makes a browser prompt for the
 * password. */
int web_admit(const struct web_request *request, struct web_response *answer);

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
/* Stop the server and wait for running handlers. NULL is a no-op. */
void web_server_stop(struct web_server *server);

#endif
