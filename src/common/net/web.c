/* libmicrohttpd reads and decodes requests. This file adds limits and the routes common to all
 * daemons. A struct web_request lives from the headers (handle_request) until the response is sent
 * or the connection ends (request_end). */
#include "common/net/web.h"

#include <errno.h>
#include <microhttpd.h>
#include <netdb.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/log.h"
#include "common/metrics/metrics.h"
#include "common/net/password.h"

#define CONNECTIONS_MAX 256u /* scrapers and browsers, no data */
#define CONNECTIONS_OF_CLIENT_MAX 64u
#define CONNECTION_MEMORY_BYTES                                                                    \
    32768u /* a path of 4,095 bytes takes three times as many in a URL */
#define THREAD_STACK_BYTES (1u << 20)
#define IDLE_TIMEOUT_S 30u
#define UPLOAD_BYTES_MAX 65536u /* bodies of POST are read and dropped */
#define LISTEN_BACKLOG 64
#define ROUTES_MAX 256u
#define LOG_INTERVAL_MS 10000

struct web_server {
    struct MHD_Daemon *daemon;
    uint16_t port;
    size_t route_count;
    struct web_route routes[];
};

struct web_request {
    struct MHD_Connection *connection;
    const char *path, *method;
    size_t upload_bytes; /* so far */
};

static const char *_Atomic password_file; /* NULL: none */

/* ---- handler API ---- */

const char *web_path(const struct web_request *request)
{
    return request->path;
}

bool web_may_change(const struct web_request *request)
{
    return strcmp(request->method, MHD_HTTP_METHOD_POST) == 0;
}

const char *web_argument(const struct web_request *request, const char *name)
{
    const char *value = NULL;

    return MHD_lookup_connection_value_n(request->connection, MHD_GET_ARGUMENT_KIND, name,
                                         strlen(name), &value, NULL) == MHD_NO
               ? NULL
           : value == NULL ? ""
                           : value;
}

int64_t web_count(const struct web_request *request, const char *name, int64_t otherwise)
{
    const char *text = web_argument(request, name);
    char *end;
    long long value;

    if (text == NULL || text[0] == '\0') {
        return otherwise;
    }
    errno = 0;
    value = strtoll(text, &end, 10);
    return *end != '\0' || errno != 0 || text[0] < '0' || text[0] > '9' ? -1 : value;
}

int web_refuse(struct web_response *answer, int status, const char *message)
{
    buf_clear(&answer->body);
    answer->content_type = "application/json";
    return buf_printf(&answer->body, "{\"message\":\"%s\"}\n", message)
               ? status
               : MHD_HTTP_INTERNAL_SERVER_ERROR;
}

void web_set_password_file(const char *path)
{
    atomic_store(&password_file, path);
}

int web_admit(const struct web_request *request, struct web_response *answer)
{
    static _Atomic long long logged_ms;
    const char *path = atomic_load(&password_file);
    struct password password;
    struct alx_error err;
    char *user, *given = NULL;
    bool right;

    if (path == NULL) {
        return MHD_HTTP_OK;
    }
    if (password_read(path, &password, &err) != ALX_OK) {
        if (log_every(&logged_ms, LOG_INTERVAL_MS)) {
            LOG_ERROR("event=no_web_password error=\"%s\" action=deny_all", log_text(err.message));
        }
        return web_refuse(answer, MHD_HTTP_FORBIDDEN,
                          "sign-in is disabled: the server cannot read alluxd.web.password.file");
    }
    user = MHD_basic_auth_get_username_password(request->connection, &given);
    right = given != NULL && password_matches(&password, given);
    if (given != NULL && !right && log_every(&logged_ms, LOG_INTERVAL_MS)) {
        LOG_WARN("event=wrong_web_password path=%s", log_text(request->path));
    }
    MHD_free(user);
    MHD_free(given);
    return right ? MHD_HTTP_OK
                 : web_refuse(
                       answer, MHD_HTTP_UNAUTHORIZED,
                       "this needs the password in alluxd.web.password.file, with any user name");
}

/* ---- routes of every server ---- */

static int status_of_write(bool whole)
{
    return whole ? MHD_HTTP_OK : MHD_HTTP_INTERNAL_SERVER_ERROR;
}

static int serve_prometheus(void *context, const struct web_request *request,
                            struct web_response *answer)
{
    (void)context;
    (void)request;
    answer->content_type = "text/plain; version=0.0.4; charset=utf-8";
    return status_of_write(metrics_render_prometheus(&answer->body));
}

static int serve_json(void *context, const struct web_request *request, struct web_response *answer)
{
    (void)context;
    (void)request;
    return status_of_write(metrics_render_json(&answer->body));
}

static int serve_health(void *context, const struct web_request *request,
                        struct web_response *answer)
{
    (void)context;
    (void)request;
    return status_of_write(buf_append_text(&answer->body, "{\"status\":\"ok\"}\n"));
}

/* Accept "alluxio" and every name below it. Alluxio names loggers after classes, but we have one
 * level for the whole process. */
static bool is_our_logger(const char *name)
{
    size_t bytes =
        strspn(name, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._$");

    return name[bytes] == '\0' &&
           (strcmp(name, "alluxio") == 0 || strncmp(name, "alluxio.", 8) == 0);
}

static int serve_log_level(void *context, const struct web_request *request,
                           struct web_response *answer)
{
    const char *name = web_argument(request, "logName"), *text = web_argument(request, "level");
    enum log_level level;

    (void)context;
    name = name == NULL ? "alluxio" : name;
    if (!is_our_logger(name)) {
        return web_refuse(answer, MHD_HTTP_BAD_REQUEST,
                          "logName is alluxio, or begins with alluxio.");
    }
    if (text != NULL) {
        int status = web_may_change(request) ? web_admit(request, answer)
                                             : web_refuse(answer, MHD_HTTP_METHOD_NOT_ALLOWED,
                                                          "a POST changes the level");

        if (status != MHD_HTTP_OK) {
            return status;
        }
        if (!log_level_parse(text, &level)) {
            return web_refuse(
                answer, MHD_HTTP_BAD_REQUEST,
                "level is one of OFF, ERROR, WARN, INFO, DEBUG (or FATAL, TRACE, ALL)");
        }
        log_set_level(level);
        LOG_INFO("event=log_level_set level=%s", log_level_name(level));
    }
    return status_of_write(buf_printf(&answer->body,
                                      "{\"level\":\"%s\",\"logName\":\"%s\","
                                      "\"message\":\"the level of the whole process\"}\n",
                                      log_level_name(log_get_level()), name));
}

static const struct web_route own_routes[] = {
    {"/metrics/prometheus/", serve_prometheus, NULL},
    {"/metrics/prometheus", serve_prometheus, NULL},
    {"/metrics/json/", serve_json, NULL},
    {"/metrics/json", serve_json, NULL},
    {"/api/v1/health", serve_health, NULL},
    {"/logLevel", serve_log_level, NULL},
    {"/api/v1/master/logLevel", serve_log_level, NULL},
    {"/api/v1/worker/logLevel", serve_log_level, NULL},
    {"/api/v1/job_master/logLevel", serve_log_level, NULL},
    {"/api/v1/job_worker/logLevel", serve_log_level, NULL},
};

/* ---- requests ---- */

static const struct web_route *find_route(const struct web_server *server, const char *path)
{
    for (size_t i = 0; i < server->route_count; i++) {
        if (strcmp(server->routes[i].path, path) == 0) {
            return &server->routes[i];
        }
    }
    for (size_t i = 0; i < sizeof(own_routes) / sizeof(own_routes[0]); i++) {
        if (strcmp(own_routes[i].path, path) == 0) {
            return &own_routes[i];
        }
    }
    return NULL;
}

/* Takes ownership of @answer's body. */
static enum MHD_Result send_response(struct MHD_Connection *connection, int status,
                                     struct web_response *answer)
{
    static const struct {
        const char *name, *value;
    } headers[] = {
        {MHD_HTTP_HEADER_CACHE_CONTROL, "no-store"},
        {"X-Content-Type-Options", "nosniff"},
        /* Pages show user-supplied names. Even if one is injected as markup, it must not run or
         * load anything from elsewhere. */
        {"Content-Security-Policy", "default-src 'self'; img-src 'self' data:; "
                                    "frame-ancestors 'none'; form-action 'self'; base-uri 'none'"},
    };
    struct MHD_Response *response;
    enum MHD_Result result;

    response = MHD_create_response_from_buffer(answer->body.length_bytes, answer->body.data,
                                               MHD_RESPMEM_MUST_FREE);
    if (response == NULL) {
        buf_deinit(&answer->body);
        return MHD_NO; /* out of memory: close the connection */
    }
    answer->body = (struct buf){0};
    result = MHD_add_response_header(response, MHD_HTTP_HEADER_CONTENT_TYPE, answer->content_type);
    for (size_t i = 0; i < sizeof(headers) / sizeof(headers[0]) && result == MHD_YES; i++) {
        result = MHD_add_response_header(response, headers[i].name, headers[i].value);
    }
    if (result == MHD_YES && status == MHD_HTTP_UNAUTHORIZED) {
        result = MHD_add_response_header(response, MHD_HTTP_HEADER_WWW_AUTHENTICATE,
                                         "Basic realm=\"Alluxd\", charset=\"UTF-8\"");
    }
    if (result == MHD_YES) {
        result = MHD_queue_response(connection, (unsigned)status, response);
    }
    MHD_destroy_response(response); /* the queue holds its own reference */
    return result;
}

static enum MHD_Result send_text(struct MHD_Connection *connection, int status, const char *text)
{
    struct web_response answer = {.content_type = "text/plain; charset=utf-8"};

    return buf_append_text(&answer.body, text) ? send_response(connection, status, &answer)
                                               : MHD_NO;
}

/* Reject embedded NULs, which would truncate the string that a handler sees. */
static enum MHD_Result check_argument(void *cls, enum MHD_ValueKind kind, const char *key,
                                      size_t key_size, const char *value, size_t value_size)
{
    bool *whole = cls;

    (void)kind;
    *whole = *whole && strlen(key) == key_size && (value == NULL || strlen(value) == value_size);
    return *whole ? MHD_YES : MHD_NO;
}

/* Return true for a cross-origin request. A POST from another site's page must not change anything
 * (CSRF). */
static bool is_cross_origin(struct MHD_Connection *connection)
{
    const char *origin =
        MHD_lookup_connection_value(connection, MHD_HEADER_KIND, MHD_HTTP_HEADER_ORIGIN);
    const char *host =
        MHD_lookup_connection_value(connection, MHD_HEADER_KIND, MHD_HTTP_HEADER_HOST);
    const char *authority = origin == NULL ? NULL : strstr(origin, "://");

    return origin != NULL &&
           (host == NULL || authority == NULL || strcasecmp(authority + 3, host) != 0);
}

static enum MHD_Result dispatch(const struct web_server *server, const struct web_request *request)
{
    const struct web_route *route = find_route(server, request->path);
    struct web_response answer = {.content_type = "application/json"};
    bool whole = true;
    int status;

    (void)MHD_get_connection_values_n(request->connection, MHD_GET_ARGUMENT_KIND, check_argument,
                                      &whole);
    if (route == NULL) {
        return send_text(request->connection, MHD_HTTP_NOT_FOUND, "There is no such page.\n");
    }
    if (!whole) {
        return send_text(request->connection, MHD_HTTP_BAD_REQUEST,
                         "An argument has a zero byte in it.\n");
    }
    if (web_may_change(request) && is_cross_origin(request->connection)) {
        return send_text(request->connection, MHD_HTTP_FORBIDDEN,
                         "Cross-origin changes are not allowed.\n");
    }
    status = route->handler(route->context, request, &answer);
    if (status >= MHD_HTTP_INTERNAL_SERVER_ERROR && answer.body.length_bytes == 0) {
        buf_deinit(&answer.body);
        return send_text(request->connection, status, "The page could not be made.\n");
    }
    return send_response(request->connection, status, &answer);
}

/* libmicrohttpd calls this once for the headers, once per piece of the body, and once for the
 * response. */
static enum MHD_Result handle_request(void *cls, struct MHD_Connection *connection, const char *url,
                                      const char *method, const char *version,
                                      const char *upload_data, size_t *upload_data_size,
                                      void **con_cls)
{
    struct web_request *request = *con_cls;

    (void)version;
    (void)upload_data;
    if (request == NULL) {
        if (strcmp(method, MHD_HTTP_METHOD_GET) != 0 && strcmp(method, MHD_HTTP_METHOD_HEAD) != 0 &&
            strcmp(method, MHD_HTTP_METHOD_POST) != 0) {
            return send_text(connection, MHD_HTTP_METHOD_NOT_ALLOWED,
                             "GET, HEAD or POST, please.\n");
        }
        *con_cls = request = calloc(1, sizeof(*request));
        return request != NULL ? MHD_YES : MHD_NO;
    }
    if (*upload_data_size > 0) {
        request->upload_bytes += *upload_data_size;
        *upload_data_size = 0;
        return request->upload_bytes <= UPLOAD_BYTES_MAX ? MHD_YES : MHD_NO;
    }
    request->connection = connection;
    request->path = url;
    request->method = method;
    return dispatch(cls, request);
}

static void request_end(void *cls, struct MHD_Connection *connection, void **con_cls,
                        enum MHD_RequestTerminationCode code)
{
    (void)cls;
    (void)connection;
    (void)code;
    free(*con_cls);
    *con_cls = NULL;
}

static void log_library(void *cls, const char *format, va_list args)
{
    char text[256];

    (void)cls;
    (void)vsnprintf(text, sizeof(text), format, args); /* may truncate */
    LOG_DEBUG("event=web_library message=\"%s\"", log_text(text));
}

/* ---- start and stop ---- */

static enum alx_code listen_on(const char *host, const struct addrinfo *address, int *out_fd,
                               struct alx_error *err)
{
    int fd = socket(address->ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    int on = 1, error;

    if (fd < 0) {
        return alx_from_errno(err, errno, "web server: a socket for %s", host);
    }
    /* Let a restarted daemon bind while connections of its predecessor linger. */
    (void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
    if (bind(fd, address->ai_addr, address->ai_addrlen) == 0 && listen(fd, LISTEN_BACKLOG) == 0) {
        *out_fd = fd;
        return ALX_OK;
    }
    error = errno;
    (void)close(fd); /* nothing was written */
    return alx_from_errno(err, error, "web server: listening on %s", host);
}

static enum alx_code open_listener(const char *host, uint16_t port, int *out_fd,
                                   struct alx_error *err)
{
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_PASSIVE | AI_NUMERICSERV};
    struct addrinfo *found = NULL;
    char service[8];
    enum alx_code code;
    int status;

    (void)snprintf(service, sizeof(service), "%u", port);
    status = getaddrinfo(host, service, &hints, &found);
    if (status != 0) {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "web server: the bind address \"%s\" is not known here: %s", host,
                        gai_strerror(status));
    }
    code = listen_on(host, found, out_fd, err);
    freeaddrinfo(found);
    if (code != ALX_OK && err != NULL && err->posix == EADDRINUSE) {
        return alx_fail_posix(err, ALX_ALREADY_EXISTS, EADDRINUSE,
                              "port %u on %s is in use: stop the other program or set another web "
                              "port",
                              port, host);
    }
    return code;
}

static uint16_t bound_port(int fd)
{
    struct sockaddr_storage address;
    socklen_t bytes = sizeof(address);

    if (getsockname(fd, (struct sockaddr *)&address, &bytes) != 0) {
        return 0;
    }
    return ntohs(address.ss_family == AF_INET6
                     ? ((const struct sockaddr_in6 *)(const void *)&address)->sin6_port
                     : ((const struct sockaddr_in *)(const void *)&address)->sin_port);
}

static enum alx_code server_new(const struct web_route *routes, struct web_server **out_server,
                                struct alx_error *err)
{
    struct web_server *server;
    size_t count = 0;

    while (routes != NULL && routes[count].path != NULL) {
        count++;
    }
    if (count > ROUTES_MAX) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "web server: more than %u routes", ROUTES_MAX);
    }
    server = calloc(1, sizeof(*server) + count * sizeof(server->routes[0]));
    if (server == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "web server: out of memory");
    }
    if (count > 0) {
        memcpy(server->routes, routes, count * sizeof(*routes));
    }
    server->route_count = count;
    *out_server = server;
    return ALX_OK;
}

enum alx_code web_server_start(const char *bind_host, uint16_t port, const struct web_route *routes,
                               struct web_server **out_server, struct alx_error *err)
{
    struct web_server *server = NULL;
    int fd = -1;
    enum alx_code code = server_new(routes, &server, err);

    if (code != ALX_OK) {
        return code;
    }
    code = open_listener(bind_host, port, &fd, err);
    if (code != ALX_OK) {
        free(server);
        return code;
    }
    server->port = bound_port(fd);
    server->daemon = MHD_start_daemon(
        MHD_USE_AUTO | MHD_USE_INTERNAL_POLLING_THREAD | MHD_USE_THREAD_PER_CONNECTION |
            MHD_USE_ITC | MHD_USE_ERROR_LOG,
        0, NULL, NULL, handle_request, server, MHD_OPTION_EXTERNAL_LOGGER, log_library, NULL,
        MHD_OPTION_LISTEN_SOCKET, fd, MHD_OPTION_CONNECTION_LIMIT, CONNECTIONS_MAX,
        MHD_OPTION_PER_IP_CONNECTION_LIMIT, CONNECTIONS_OF_CLIENT_MAX,
        MHD_OPTION_CONNECTION_MEMORY_LIMIT, (size_t)CONNECTION_MEMORY_BYTES,
        MHD_OPTION_THREAD_STACK_SIZE, (size_t)THREAD_STACK_BYTES, MHD_OPTION_CONNECTION_TIMEOUT,
        IDLE_TIMEOUT_S, MHD_OPTION_NOTIFY_COMPLETED, request_end, NULL, MHD_OPTION_END);
    if (server->daemon == NULL) {
        (void)close(fd); /* libmicrohttpd did not take it */
        free(server);
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED,
                        "web server: its thread or its descriptors could not be made: raise the "
                        "limits of this process");
    }
    *out_server = server;
    return ALX_OK;
}

uint16_t web_server_port(const struct web_server *server)
{
    return server->port;
}

void web_server_stop(struct web_server *server)
{
    if (server != NULL) {
        MHD_stop_daemon(server->daemon); /* closes the listening socket, joins the threads */
        free(server);
    }
}
