/* A small in-process HTTP server with one thread per connection. The test's handler writes the
 * responses, which may be malformed. Include it as "unit/common/http/http_server.h". */
#ifndef TESTS_HTTP_SERVER_H
#define TESTS_HTTP_SERVER_H

#include <arpa/inet.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/assert.h"
#include "common/base/buf.h"

#define SERVER_CONNECTIONS_MAX 1024

struct server_request {
    char method[16];
    char target[4096]; /* not decoded: "/a%20b?x=1" */
    char head[16384];  /* request line and headers */
    struct buf body;   /* sent with Content-Length or chunked */
    int socket;
    unsigned number;     /* sequence number of the request, from 1 */
    unsigned connection; /* sequence number of its connection, from 1 */
};

/* Handle a request. Return false to close the connection. Runs on several threads. */
typedef bool (*server_handler_fn)(void *context, struct server_request *request);

struct server {
    int socket;
    int port;
    char url[64]; /* "http://127.0.0.1:PORT" */
    server_handler_fn handler;
    void *context;
    pthread_t thread;
    atomic_uint requests, connections;
    atomic_bool closing;
    struct server_connection {
        struct server *server;
        pthread_t thread;
        int socket;
        unsigned number;
    } all[SERVER_CONNECTIONS_MAX];
};

static inline void server_send(const struct server_request *request, const void *data, size_t bytes)
{
    while (bytes > 0) {
        ssize_t sent = send(request->socket, data, bytes, MSG_NOSIGNAL);

        if (sent <= 0) {
            return; /* the client disconnected */
        }
        data = (const char *)data + sent;
        bytes -= (size_t)sent;
    }
}

static inline void server_send_text(const struct server_request *request, const char *text)
{
    server_send(request, text, strlen(text));
}

/* Send a response. @status is like "200 OK"; @headers is "" or "Name: value\r\n...". */
static inline void server_answer(const struct server_request *request, const char *status,
                                 const char *headers, const void *body, size_t bytes)
{
    char head[8192];
    int length = snprintf(head, sizeof(head), "HTTP/1.1 %s\r\nContent-Length: %zu\r\n%s\r\n",
                          status, bytes, headers);

    ALX_ASSERT(length > 0 && (size_t)length < sizeof(head));
    server_send(request, head, (size_t)length);
    if (strcmp(request->method, "HEAD") != 0) {
        server_send(request, body, bytes);
    }
}

static inline void server_answer_text(const struct server_request *request, const char *status,
                                      const char *headers, const char *text)
{
    server_answer(request, status, headers, text, strlen(text));
}

/* Copy the value of a request header to @out. Return false if the header is absent. */
static inline bool server_header(const struct server_request *request, const char *name, char *out,
                                 size_t out_bytes)
{
    const char *line = request->head;
    size_t length = strlen(name);

    while ((line = strstr(line, "\r\n")) != NULL) {
        line += 2;
        if (strncasecmp(line, name, length) == 0 && line[length] == ':') {
            line += length + 1;
            line += strspn(line, " ");
            (void)snprintf(out, out_bytes, "%.*s", (int)strcspn(line, "\r"), line);
            return true;
        }
    }
    return false;
}

/* Read a line, one byte at a time: slow but simple. */
static inline bool server_read_line(int socket, char *out, size_t out_bytes)
{
    size_t length = 0;

    while (length + 1 < out_bytes && recv(socket, out + length, 1, 0) == 1) {
        length++;
        if (out[length - 1] == '\n') {
            out[length] = '\0';
            return true;
        }
    }
    return false;
}

static inline bool server_read_bytes(int socket, struct buf *out, size_t bytes)
{
    ALX_ASSERT(buf_reserve(out, bytes + 1));
    while (bytes > 0) {
        ssize_t got = recv(socket, out->data + out->length_bytes, bytes, 0);

        if (got <= 0) {
            return false;
        }
        out->length_bytes += (size_t)got;
        bytes -= (size_t)got;
    }
    return true;
}

static inline bool server_read_body(struct server_request *request)
{
    char text[64];
    size_t bytes;

    if (server_header(request, "Transfer-Encoding", text, sizeof(text))) {
        do {
            if (!server_read_line(request->socket, text, sizeof(text))) {
                return false;
            }
            bytes = strtoul(text, NULL, 16);
            if (!server_read_bytes(request->socket, &request->body, bytes) ||
                !server_read_line(request->socket, text, sizeof(text))) {
                return false;
            }
        } while (bytes > 0);
        return true;
    }
    return !server_header(request, "Content-Length", text, sizeof(text)) ||
           server_read_bytes(request->socket, &request->body, strtoul(text, NULL, 10));
}

static inline bool server_read_request(struct server_request *request)
{
    size_t length = 0;

    do {
        char *line = request->head + length;

        if (!server_read_line(request->socket, line, sizeof(request->head) - length)) {
            return false;
        }
        length += strlen(line);
    } while (length < 4 || strcmp(request->head + length - 4, "\r\n\r\n") != 0);
    return sscanf(request->head, "%15s %4095s", request->method, request->target) == 2;
}

static inline void *server_serve(void *arg)
{
    struct server_connection *connection = arg;
    struct server *server = connection->server;
    bool open = true;

    while (open) {
        struct server_request *request = calloc(1, sizeof(*request));

        ALX_ASSERT(request != NULL);
        request->socket = connection->socket;
        request->connection = connection->number;
        open = server_read_request(request);
        if (open) {
            request->number = atomic_fetch_add(&server->requests, 1) + 1;
            /* A truncated body closes the connection without calling the handler. */
            open = server_read_body(request) && server->handler(server->context, request);
        }
        buf_deinit(&request->body);
        free(request);
    }
    (void)shutdown(connection->socket, SHUT_RDWR); /* closed by server_stop() */
    return NULL;
}

static inline void *server_accept(void *arg)
{
    struct server *server = arg;

    for (;;) {
        int one = 1, socket = accept(server->socket, NULL, NULL);
        struct server_connection *connection;

        if (socket < 0) {
            return NULL;
        }
        (void)setsockopt(socket, IPPROTO_TCP, TCP_NODELAY, &one, sizeof(one));
        ALX_ASSERT(server->connections < SERVER_CONNECTIONS_MAX);
        connection = &server->all[server->connections++];
        *connection = (struct server_connection){
            .server = server, .socket = socket, .number = server->connections};
        ALX_ASSERT(pthread_create(&connection->thread, NULL, server_serve, connection) == 0);
    }
}

/* Start a server. Free it with server_stop(). */
static inline struct server *server_start(server_handler_fn handler, void *context)
{
    struct server *server = calloc(1, sizeof(*server));
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t bytes = sizeof(address);

    ALX_ASSERT(server != NULL);
    server->handler = handler;
    server->context = context;
    server->socket = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    ALX_ASSERT(bind(server->socket, (struct sockaddr *)&address, sizeof(address)) == 0);
    ALX_ASSERT(listen(server->socket, 1024) == 0);
    ALX_ASSERT(getsockname(server->socket, (struct sockaddr *)&address, &bytes) == 0);
    server->port = ntohs(address.sin_port);
    (void)snprintf(server->url, sizeof(server->url), "http://127.0.0.1:%d", server->port);
    ALX_ASSERT(pthread_create(&server->thread, NULL, server_accept, server) == 0);
    return server;
}

static inline void server_stop(struct server *server)
{
    (void)shutdown(server->socket, SHUT_RDWR);
    (void)pthread_join(server->thread, NULL);
    for (unsigned i = 0; i < server->connections; i++) {
        (void)shutdown(server->all[i].socket, SHUT_RDWR);
        (void)pthread_join(server->all[i].thread, NULL);
        (void)close(server->all[i].socket);
    }
    (void)close(server->socket);
    free(server);
}

#endif
