/* Connecting: resolve the name and try its addresses in order, within one timeout.
 *
 *   RESOLVING --addresses--> CONNECTING --connected--> OPEN (client_conn.c)
 *        '---- timeout, or all failed ----> closed: waiting calls end with UNAVAILABLE
 *
 * The timeout also covers the server's SETTINGS, to detect a peer that accepts but stays silent. */
#include <arpa/inet.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/un.h>
#include <unistd.h>

#include "common/base/assert.h"
#include "common/rpc/client/client_internal.h"

#define TCP_IDLE_S 30 /* TCP keepalive detects dead hosts when HTTP/2 pings are off */
#define TCP_INTERVAL_S 10
#define TCP_PROBES 3

static void connect_next(struct conn *conn);

/* --- Poll handle --- */

static void poll_ready(uv_poll_t *handle, int status, int events);

/* Create the poll handle. On failure the socket is not polled. */
static enum alx_code poll_open(struct conn *conn, struct alx_error *err)
{
    struct conn_poll *poll = calloc(1, sizeof(*poll));
    int rc;

    if (poll == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "no memory for a connection");
    }
    rc = uv_poll_init(loop_uv(conn->loop->loop), &poll->handle, conn->fd);
    if (rc != 0) {
        free(poll);
        return alx_from_uv(err, rc, "watching the connection to %s", conn->name);
    }
    poll->conn = conn;
    conn->poll = poll;
    conn->poll_events = 0;
    return ALX_OK;
}

static void poll_closed(uv_handle_t *handle)
{
    free(container_of(handle, struct conn_poll, handle));
}

void conn_poll_set(struct conn *conn, int events)
{
    int rc;

    if (conn->poll == NULL || conn->poll_events == events) {
        return;
    }
    conn->poll_events = events;
    rc = events == 0 ? uv_poll_stop(&conn->poll->handle)
                     : uv_poll_start(&conn->poll->handle, events, poll_ready);
    ALX_ASSERT(rc == 0); /* fails on a closing handle only */
}

static void close_socket(struct conn *conn)
{
    if (conn->poll != NULL) {
        conn->poll->conn = NULL;
        uv_close((uv_handle_t *)&conn->poll->handle, poll_closed);
        conn->poll = NULL;
    }
    if (conn->fd >= 0) {
        (void)close(conn->fd); /* the socket is abandoned anyway */
        conn->fd = -1;
    }
}

/* --- Outcome --- */

/* Report every failure as UNAVAILABLE: another address or a retry may work. */
static void dial_failed(struct conn *conn)
{
    conn->dial_error.code = ALX_UNAVAILABLE;
    conn_close(conn, &conn->dial_error);
}

static void dial_expired(struct wheel_timer *timer)
{
    struct conn *conn = container_of(timer, struct conn, timer);

    (void)alx_fail_posix(&conn->dial_error, ALX_UNAVAILABLE, ETIMEDOUT,
                         "%s %s: no answer within %u ms",
                         conn->state == CONN_RESOLVING ? "looking up" : "connecting to", conn->name,
                         conn->loop->client->dial_timeout_ms);
    dial_failed(conn);
}

static void connect_done(struct conn *conn, int status)
{
    int error = 0;
    socklen_t bytes = sizeof(error);

    if (getsockopt(conn->fd, SOL_SOCKET, SO_ERROR, &error, &bytes) != 0) {
        error = errno;
    } else if (error == 0 && status < 0) {
        error = -status; /* libuv reports any POLLERR as EBADF, so prefer SO_ERROR */
    }
    if (error == 0) {
        conn_opened(conn);
        return;
    }
    (void)alx_from_errno(&conn->dial_error, error, "connecting to %s", conn->name);
    close_socket(conn);
    connect_next(conn);
}

static void poll_ready(uv_poll_t *handle, int status, int events)
{
    struct conn_poll *poll = container_of(handle, struct conn_poll, handle);
    struct conn *conn = poll->conn;
    struct client_loop *cl;

    if (conn == NULL) {
        return;
    }
    cl = conn->loop;
    client_loop_begin_turn(cl);
    if (conn->state == CONN_CONNECTING) {
        connect_done(conn, status);
    } else {
        conn_io(conn, status, events);
    }
    client_loop_end_turn(cl);
}

/* --- Addresses --- */

static void set_options(int fd, int family)
{
    int on = 1;
    int idle = TCP_IDLE_S;
    int interval = TCP_INTERVAL_S;
    int probes = TCP_PROBES;

    if (family == AF_UNIX) {
        return;
    }
    /* These only tune the socket, so ignore failures. */
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
    (void)setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof(on));
    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &idle, sizeof(idle));
    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &interval, sizeof(interval));
    (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &probes, sizeof(probes));
}

/* Returns false, with dial_error set, if this address failed. */
static bool connect_address(struct conn *conn, int family, const struct sockaddr *address,
                            socklen_t bytes)
{
    int rc;

    conn->fd = socket(family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (conn->fd < 0) {
        (void)alx_from_errno(&conn->dial_error, errno, "a socket for %s", conn->name);
        return false;
    }
    set_options(conn->fd, family);
    do {
        rc = connect(conn->fd, address, bytes);
    } while (rc != 0 && errno == EINTR);
    if (rc != 0 && errno != EINPROGRESS) {
        (void)alx_from_errno(&conn->dial_error, errno, "connecting to %s", conn->name);
        close_socket(conn);
        return false;
    }
    if (poll_open(conn, &conn->dial_error) != ALX_OK) {
        close_socket(conn);
        return false;
    }
    if (rc == 0) {
        conn_opened(conn);
    } else {
        conn_poll_set(conn, UV_WRITABLE);
    }
    return true;
}

static void connect_next(struct conn *conn)
{
    conn->state = CONN_CONNECTING;
    while (conn->next_address != NULL) {
        const struct addrinfo *address = conn->next_address;

        conn->next_address = address->ai_next;
        if (connect_address(conn, address->ai_family, address->ai_addr, address->ai_addrlen)) {
            return;
        }
    }
    dial_failed(conn);
}

static void on_resolved(uv_getaddrinfo_t *request, int status, struct addrinfo *addresses)
{
    struct conn *conn = container_of(request, struct conn, resolve);
    struct client_loop *cl = conn->loop;

    conn->resolving = false;
    if (conn->state == CONN_CLOSED) {
        uv_freeaddrinfo(addresses);
        free(conn);
        return;
    }
    client_loop_begin_turn(cl);
    if (status != 0) {
        (void)alx_from_uv(&conn->dial_error, status, "looking up %s", conn->name);
        dial_failed(conn);
    } else {
        conn->addresses = addresses;
        conn->next_address = addresses;
        connect_next(conn);
    }
    client_loop_end_turn(cl);
}

/* Connect to an address that needs no lookup in libuv's small thread pool. */
static void connect_directly(struct conn *conn, int family, const void *address, socklen_t bytes)
{
    conn->state = CONN_CONNECTING;
    if (!connect_address(conn, family, address, bytes)) {
        dial_failed(conn);
    }
}

static void connect_name(struct conn *conn, const char *host, uint16_t port)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_ADDRCONFIG};
    char service[8];
    int rc;

    (void)snprintf(service, sizeof(service), "%u", port); /* fits */
    rc = uv_getaddrinfo(loop_uv(conn->loop->loop), &conn->resolve, on_resolved, host, service,
                        &hints);
    if (rc != 0) {
        (void)alx_from_uv(&conn->dial_error, rc, "looking up %s", conn->name);
        dial_failed(conn);
        return;
    }
    conn->resolving = true;
}

bool conn_dial_stop(struct conn *conn)
{
    close_socket(conn);
    uv_freeaddrinfo(conn->addresses);
    conn->addresses = NULL;
    conn->next_address = NULL;
    if (conn->resolving) {
        (void)uv_cancel((uv_req_t *)&conn->resolve); /* if already running, it completes normally */
    }
    return !conn->resolving;
}

/* --- Dialling --- */

static struct conn *conn_new(struct endpoint *endpoint)
{
    struct conn *conn = malloc(sizeof(*conn));

    if (conn == NULL) {
        return NULL;
    }
    memset(conn, 0, offsetof(struct conn, out_buf));
    conn->name = strdup(endpoint->name);
    if (conn->name == NULL) {
        free(conn);
        return NULL;
    }
    conn->loop = endpoint->loop;
    conn->endpoint = endpoint;
    conn->group = endpoint->group;
    conn->fd = -1;
    list_init(&conn->dirty);
    list_init(&conn->calls);
    list_init(&conn->borrowers);
    wheel_timer_init(&conn->timer, dial_expired);
    wheel_timer_init(&conn->unpause, NULL);
    list_push_back(&endpoint->loop->conns, &conn->node);
    endpoint->conn = conn;
    return conn;
}

void conn_dial(struct endpoint *endpoint)
{
    struct client_loop *cl = endpoint->loop;
    struct conn *conn = conn_new(endpoint);
    struct sockaddr_un local = {.sun_family = AF_UNIX};
    struct sockaddr_in v4 = {.sin_family = AF_INET, .sin_port = htons(endpoint->port)};
    struct sockaddr_in6 v6 = {.sin6_family = AF_INET6, .sin6_port = htons(endpoint->port)};

    if (conn == NULL) {
        struct alx_error err = {0};

        (void)alx_fail(&err, ALX_RESOURCE_EXHAUSTED, "no memory for a connection to %s",
                       endpoint->name);
        list_for_each_safe (node, &endpoint->channels) {
            channel_fail_waiting(container_of(node, struct rpc_channel, endpoint_node), &err);
        }
        return;
    }
    wheel_add(&cl->wheel, &conn->timer, client_loop_now_ms(cl) + cl->client->dial_timeout_ms);
    if (endpoint->unix_path != NULL) {
        /* rpc_channel_new() checked the length */
        (void)strcpy(local.sun_path, endpoint->unix_path);
        connect_directly(conn, AF_UNIX, &local, sizeof(local));
    } else if (inet_pton(AF_INET, endpoint->host, &v4.sin_addr) == 1) {
        connect_directly(conn, AF_INET, &v4, sizeof(v4));
    } else if (inet_pton(AF_INET6, endpoint->host, &v6.sin6_addr) == 1) {
        connect_directly(conn, AF_INET6, &v6, sizeof(v6));
    } else {
        connect_name(conn, endpoint->host, endpoint->port);
    }
}
