/* Listening sockets. One loop accepts, and hands each connection to the loop with the fewest. With
 * one listener per loop (SO_REUSEPORT), the kernel's hashing would often put a few busy connections
 * on one core, and a second server on the same port would go unnoticed.
 *
 * When descriptors run out, accept(2) keeps failing without draining the backlog, so the listener
 * pauses briefly instead of spinning. */
#include "common/rpc/server/server_internal.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "common/base/assert.h"
#include "common/base/log.h"

#define ACCEPTS_PER_TURN 64u
#define PAUSE_MS 100u

struct server_listener {
    struct server_listener *next;
    struct server_loop *loop;
    int fd;
    char *unix_path; /* unlinked at the end; NULL: TCP */
    uv_poll_t poll;
    uv_timer_t rest;
    int start_rc;
    unsigned open_handles;
    struct loop_task start_task, close_task;
};

/* --- Handing over --- */

struct handover {
    struct loop_task task;
    struct server_loop *loop;
    int fd;
};

static void run_handover(struct loop_task *task)
{
    struct handover *handover = container_of(task, struct handover, task);

    server_connection_open(handover->loop, handover->fd);
    free(handover);
}

static void refuse_connection(struct rpc_server *server, int fd)
{
    static _Atomic long long last_ms;

    metric_add(server->metrics.refused, 1);
    if (log_every(&last_ms, 10000)) {
        LOG_WARN("event=connection_refused server=%s connections_max=%u action=close", server->name,
                 server->options.connections_max);
    }
    (void)close(fd);
}

void server_adopt(struct rpc_server *server, int fd)
{
    struct server_loop *best = &server->loops[0];
    bool admitted =
        atomic_fetch_add(&server->connection_count, 1) < server->options.connections_max;
    struct handover *handover = admitted ? malloc(sizeof(*handover)) : NULL;

    if (handover == NULL) {
        atomic_fetch_sub(&server->connection_count, 1);
        refuse_connection(server, fd);
        return;
    }
    for (unsigned i = 1; i < server->options.loops; i++) {
        if (atomic_load(&server->loops[i].connection_count) <
            atomic_load(&best->connection_count)) {
            best = &server->loops[i];
        }
    }
    atomic_fetch_add(&best->connection_count, 1);
    *handover = (struct handover){.task.run = run_handover, .loop = best, .fd = fd};
    loop_post(best->loop, &handover->task);
}

/* --- Accepting --- */

static void on_acceptable(uv_poll_t *poll, int status, int events);

static void resume_accepting(uv_timer_t *timer)
{
    struct server_listener *listener = container_of(timer, struct server_listener, rest);

    (void)uv_poll_start(&listener->poll, UV_READABLE, on_acceptable); /* it worked before */
}

static void pause_accepting(struct server_listener *listener, int error)
{
    static _Atomic long long last_ms;

    if (log_every(&last_ms, 10000)) {
        LOG_ERROR("event=accept_failed server=%s error=\"%s\" action=retry delay_ms=%u",
                  listener->loop->server->name, strerror(error), PAUSE_MS);
    }
    (void)uv_poll_stop(&listener->poll);
    (void)uv_timer_start(&listener->rest, resume_accepting, PAUSE_MS, 0); /* never fails here */
}

static void on_acceptable(uv_poll_t *poll, int status, int events)
{
    struct server_listener *listener = container_of(poll, struct server_listener, poll);

    (void)status; /* accept4() reports errors */
    (void)events;
    for (unsigned i = 0; i < ACCEPTS_PER_TURN; i++) {
        int fd = accept4(listener->fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);

        if (fd >= 0) {
            server_adopt(listener->loop->server, fd);
            continue;
        }
        /* accept(2) also returns errors of the new connection; skip those. */
        if (errno == EMFILE || errno == ENFILE || errno == ENOBUFS || errno == ENOMEM) {
            pause_accepting(listener, errno);
            return;
        }
        if (errno == EAGAIN) {
            return;
        }
    }
}

/* --- Opening --- */

static void run_start(struct loop_task *task)
{
    struct server_listener *listener = container_of(task, struct server_listener, start_task);
    uv_loop_t *uv = loop_uv(listener->loop->loop);

    listener->start_rc = uv_poll_init(uv, &listener->poll, listener->fd);
    if (listener->start_rc != 0) {
        return;
    }
    (void)uv_timer_init(uv, &listener->rest); /* never fails */
    listener->open_handles = 2;
    listener->start_rc = uv_poll_start(&listener->poll, UV_READABLE, on_acceptable);
}

static void on_closed(uv_handle_t *handle)
{
    struct server_listener *listener = handle->data;

    if (--listener->open_handles > 0) {
        return;
    }
    (void)close(listener->fd);
    free(listener->unix_path);
    free(listener);
}

static void run_close(struct loop_task *task)
{
    struct server_listener *listener = container_of(task, struct server_listener, close_task);

    if (listener->unix_path != NULL) {
        (void)unlink(listener->unix_path); /* it may already be gone */
    }
    listener->poll.data = listener;
    listener->rest.data = listener;
    uv_close((uv_handle_t *)&listener->poll, on_closed);
    uv_close((uv_handle_t *)&listener->rest, on_closed);
}

void server_close_listeners(struct rpc_server *server)
{
    while (server->listeners != NULL) {
        struct server_listener *listener = server->listeners;

        server->listeners = listener->next;
        listener->close_task.run = run_close;
        loop_post(listener->loop->loop, &listener->close_task);
    }
}

/* Takes ownership of @fd. */
static enum alx_code add_listener(struct rpc_server *server, int fd, const char *unix_path,
                                  struct alx_error *err)
{
    struct server_listener *listener = calloc(1, sizeof(*listener));

    if (listener == NULL ||
        (unix_path != NULL && (listener->unix_path = strdup(unix_path)) == NULL)) {
        free(listener);
        (void)close(fd);
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "no memory for a listening socket");
    }
    listener->loop = &server->loops[0];
    listener->fd = fd;
    listener->start_task.run = run_start;
    loop_run_sync(listener->loop->loop, &listener->start_task);
    if (listener->start_rc != 0) {
        int rc = listener->start_rc;

        if (listener->open_handles == 0) {
            (void)close(fd);
            free(listener->unix_path);
            free(listener);
        } else {
            listener->close_task.run = run_close;
            loop_post(listener->loop->loop, &listener->close_task);
        }
        return alx_from_uv(err, rc, "polling a listening socket");
    }
    listener->next = server->listeners;
    server->listeners = listener;
    return ALX_OK;
}

/* The socket, or -1 and errno. */
static int open_tcp(const struct addrinfo *at, uint16_t *out_port)
{
    struct sockaddr_storage bound;
    socklen_t length = sizeof(bound);
    int one = 1;
    int error;
    int fd = socket(at->ai_family, at->ai_socktype | SOCK_NONBLOCK | SOCK_CLOEXEC, at->ai_protocol);

    if (fd < 0) {
        return -1;
    }
    if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof(one)) == 0 &&
        bind(fd, at->ai_addr, at->ai_addrlen) == 0 && listen(fd, SOMAXCONN) == 0 &&
        getsockname(fd, (struct sockaddr *)&bound, &length) == 0) {
        *out_port = ntohs(bound.ss_family == AF_INET6 ? ((struct sockaddr_in6 *)&bound)->sin6_port
                                                      : ((struct sockaddr_in *)&bound)->sin_port);
        return fd;
    }
    error = errno;
    (void)close(fd);
    errno = error;
    return -1;
}

static enum alx_code listen_tcp(struct rpc_server *server, const struct rpc_address *address,
                                uint16_t *out_port, struct alx_error *err)
{
    const char *host =
        address->host == NULL || address->host[0] == '\0' ? "0.0.0.0" : address->host;
    struct addrinfo hints = {.ai_family = AF_UNSPEC,
                             .ai_socktype = SOCK_STREAM,
                             .ai_flags = AI_PASSIVE | AI_NUMERICSERV};
    struct addrinfo *found = NULL;
    uint16_t port = 0;
    char service[8];
    int fd = -1;
    int error;

    (void)snprintf(service, sizeof(service), "%u", address->port);
    error = getaddrinfo(host, service, &hints, &found);
    if (error != 0) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "bind address %s cannot be resolved: %s", host,
                        gai_strerror(error));
    }
    for (const struct addrinfo *at = found; at != NULL && fd < 0; at = at->ai_next) {
        fd = open_tcp(at, &port);
        error = errno;
    }
    freeaddrinfo(found);
    if (fd < 0 && error == EADDRINUSE) {
        return alx_fail_posix(err, ALX_ALREADY_EXISTS, EADDRINUSE,
                              "port %u on %s is in use: stop the other process or choose another "
                              "port",
                              address->port, host);
    }
    if (fd < 0) {
        return alx_from_errno(err, error, "listening on %s port %u", host, address->port);
    }
    if (add_listener(server, fd, NULL, err) != ALX_OK) {
        return err->code;
    }
    if (out_port != NULL) {
        *out_port = port;
    }
    return ALX_OK;
}

/* Remove a stale socket file. */
static enum alx_code remove_stale(const struct sockaddr_un *address, struct alx_error *err)
{
    struct stat stat;
    int probe, rc, error;

    if (lstat(address->sun_path, &stat) != 0) {
        return ALX_OK; /* no file; bind() reports other problems */
    }
    if (!S_ISSOCK(stat.st_mode)) {
        return alx_fail(err, ALX_ALREADY_EXISTS,
                        "%s exists and is not a socket: remove it or choose another path",
                        address->sun_path);
    }
    probe = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (probe < 0) {
        return alx_from_errno(err, errno, "probing socket %s", address->sun_path);
    }
    rc = connect(probe, (const struct sockaddr *)address, sizeof(*address));
    error = errno;
    (void)close(probe);
    if (rc == 0 || error != ECONNREFUSED) { /* EAGAIN: alive, with a full backlog */
        return alx_fail_posix(err, ALX_ALREADY_EXISTS, EADDRINUSE,
                              "socket %s is in use by a running process", address->sun_path);
    }
    (void)unlink(address->sun_path); /* bind() reports a failure */
    return ALX_OK;
}

static enum alx_code listen_unix(struct rpc_server *server, const char *path, struct alx_error *err)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    size_t length = strlen(path);
    int fd;

    if (length == 0 || length >= sizeof(address.sun_path)) {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "socket path %s has %zu bytes; 1 to %zu are possible", path, length,
                        sizeof(address.sun_path) - 1);
    }
    memcpy(address.sun_path, path, length + 1);
    if (remove_stale(&address, err) != ALX_OK) {
        return err->code;
    }
    fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return alx_from_errno(err, errno, "opening socket %s", path);
    }
    if (bind(fd, (struct sockaddr *)&address, sizeof(address)) != 0 || chmod(path, 0777) != 0 ||
        listen(fd, SOMAXCONN) != 0) {
        int error = errno;

        (void)close(fd);
        return alx_from_errno(err, error, "listening on socket %s", path);
    }
    return add_listener(server, fd, path, err);
}

enum alx_code rpc_server_listen(struct rpc_server *server, const struct rpc_address *address,
                                uint16_t *out_port, struct alx_error *err)
{
    ALX_ASSERT(!server->stopped);
    if (address->unix_path != NULL) {
        return listen_unix(server, address->unix_path, err);
    }
    return listen_tcp(server, address, out_port, err);
}
