/* The cache handle socket, its connections and their handle tables.
 *
 * The server's thread accepts connections, receives and validates packets, and passes requests to
 * cache_handle_dispatch() (cache_handle_requests.c). A request that must wait becomes a job. The
 * connection is not polled between cache_handle_job_begin() and cache_handle_job_end(). When a
 * client disconnects, the thread releases all its handles. */
#include "worker/local/cache_handle_server.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "common/base/array.h"
#include "common/base/assert.h"
#include "common/base/clock.h"
#include "common/base/io.h"
#include "common/base/log.h"
#include "common/base/trace.h"
#include "common/ufs/ufs_users.h"
#include "worker/local/cache_handle_internal.h"

#define EVENTS_MAX 64

/* --- Handles of a connection --- */

uint64_t cache_handle_id_of(const struct cache_handle_connection *connection,
                            const struct cache_handle *handle)
{
    return (uint64_t)handle->generation << 32 | (uint64_t)(handle - connection->handles);
}

struct cache_handle *cache_handle_find(struct cache_handle_connection *connection,
                                       uint64_t cache_handle_id)
{
    uint32_t slot = (uint32_t)cache_handle_id;
    struct cache_handle *handle =
        slot < connection->cache_handle_count ? &connection->handles[slot] : NULL;

    return handle != NULL && handle->used && handle->generation == cache_handle_id >> 32 ? handle
                                                                                         : NULL;
}

struct cache_handle *cache_handle_new(struct cache_handle_connection *connection,
                                      struct alx_error *err)
{
    struct cache_handle *handle;
    uint32_t generation;

    if (connection->free_count == 0 &&
        connection->cache_handle_count == connection->cache_handle_capacity) {
        uint32_t capacity =
            connection->cache_handle_capacity == 0 ? 16 : 2 * connection->cache_handle_capacity;
        struct cache_handle *handles = NULL;
        uint32_t *slots = NULL;

        if (capacity <= HANDLES_PER_CONNECTION_MAX) {
            handles = realloc(connection->handles, capacity * sizeof(*handles));
            connection->handles = handles != NULL ? handles : connection->handles;
            slots = realloc(connection->free_slots, capacity * sizeof(*slots));
            connection->free_slots = slots != NULL ? slots : connection->free_slots;
        }
        if (handles == NULL || slots == NULL) {
            (void)alx_fail(err, ALX_RESOURCE_EXHAUSTED,
                           "this connection holds %u cache handles; close some",
                           connection->cache_handle_count);
            return NULL;
        }
        memset(handles + connection->cache_handle_capacity, 0,
               (capacity - connection->cache_handle_capacity) * sizeof(*handles));
        connection->cache_handle_capacity = capacity;
    }
    handle = connection->free_count > 0
                 ? &connection->handles[connection->free_slots[--connection->free_count]]
                 : &connection->handles[connection->cache_handle_count++];
    generation = handle->generation + 1;
    *handle = (struct cache_handle){.used = true, .generation = generation};
    metric_add(connection->server->worker->metrics.handles_now, 1);
    return handle;
}

void cache_handle_forget(struct cache_handle_connection *connection, struct cache_handle *handle)
{
    handle->used = false;
    metric_add(connection->server->worker->metrics.handles_now, -1);
    connection->free_slots[connection->free_count++] = (uint32_t)(handle - connection->handles);
}

/* --- Connections --- */

static void poll_connection(struct cache_handle_connection *connection, int operation,
                            uint32_t events)
{
    struct epoll_event event = {.events = events, .data.ptr = connection};

    /* Only adding can fail, for lack of memory. The client's deadline then ends the connection. */
    if (epoll_ctl(connection->server->epoll_fd, operation, connection->fd, &event) != 0) {
        LOG_WARN("event=cache_handle_epoll_failed error=\"%s\"", strerrordesc_np(errno));
    }
}

void cache_handle_job_begin(struct cache_handle_connection *connection)
{
    struct cache_handle_server *server = connection->server;

    /* Remove it entirely, since epoll reports a hangup regardless of the event mask. */
    (void)epoll_ctl(server->epoll_fd, EPOLL_CTL_DEL, connection->fd, NULL);
    (void)pthread_mutex_lock(&server->lock);
    server->jobs++;
    (void)pthread_mutex_unlock(&server->lock);
}

void cache_handle_job_end(struct cache_handle_connection *connection)
{
    struct cache_handle_server *server = connection->server;

    /* Under the lock: a stopping server frees connections once there are no jobs. */
    (void)pthread_mutex_lock(&server->lock);
    poll_connection(connection, EPOLL_CTL_ADD, EPOLLIN);
    server->jobs--;
    if (server->jobs == 0) {
        (void)pthread_cond_signal(&server->idle);
    }
    (void)pthread_mutex_unlock(&server->lock);
}

static void close_connection(struct cache_handle_connection *connection)
{
    struct cache_handle_server *server = connection->server;
    struct cache_handle_connection *last = server->connections[--server->connection_count];

    server->connections[connection->position] = last;
    last->position = connection->position;
    for (uint32_t i = 0; i < connection->cache_handle_count; i++) {
        if (connection->handles[i].used) {
            cache_handle_leave(connection, &connection->handles[i]);
            cache_handle_release(connection, &connection->handles[i]);
        }
    }
    (void)close(connection->fd); /* also removes it from the epoll set */
    free(connection->handles);
    free(connection->free_slots);
    free(connection);
}

static void accept_connection(struct cache_handle_server *server)
{
    struct cache_handle_connection *connection;
    int fd = accept4(server->listen_fd, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);

    if (fd < 0) {
        return; /* the peer is gone or descriptors are short; it will retry */
    }
    connection = server->connection_count < CACHE_HANDLE_CONNECTIONS_MAX &&
                         ARRAY_RESERVE(server->connections, server->connection_capacity,
                                       server->connection_count + 1)
                     ? calloc(1, sizeof(*connection))
                     : NULL;
    if (connection == NULL) {
        (void)close(fd);
        return;
    }
    connection->server = server;
    connection->fd = fd;
    connection->position = server->connection_count;
    server->connections[server->connection_count++] = connection;
    poll_connection(connection, EPOLL_CTL_ADD, EPOLLIN);
}

static bool is_valid_request(const struct cache_handle_connection *connection,
                             const uint8_t *packet, size_t bytes)
{
    const struct cache_handle_request *request = &connection->request;

    return bytes >= sizeof(*request) && request->magic == CACHE_HANDLE_MAGIC &&
           request->path_bytes == bytes - sizeof(*request) &&
           request->path_bytes < sizeof(connection->path) &&
           memchr(packet + sizeof(*request), '\0', request->path_bytes) == NULL;
}

/* Reply with our version, from which the client builds its error. */
static void refuse_protocol(const struct cache_handle_connection *connection, uint32_t version)
{
    static struct log_rate rate;
    const uint32_t magic = CACHE_HANDLE_MAGIC;
    struct alx_error ignored; /* the client is gone, or reads no replies */

    if (log_some(&rate)) {
        LOG_WARN("event=protocol_mismatch peer=%s peer_protocol=%u protocol=%u action=refuse",
                 log_text(connection->server->socket_path), version, PROTOCOL_VERSION);
    }
    (void)!cache_handle_send(connection->fd, &magic, sizeof(magic), NULL, 0, &ignored);
}

static void receive_request(struct cache_handle_connection *connection)
{
    uint8_t packet[CACHE_HANDLE_PACKET_MAX_BYTES];
    int fds[CACHE_HANDLE_FDS_MAX];
    size_t bytes, fd_count = 0;
    uint32_t other;
    struct alx_error err = {0};

    if (cache_handle_recv(connection->fd, packet, sizeof(packet), &bytes, fds, &fd_count, &err) !=
        ALX_OK) {
        close_connection(connection);
        return;
    }
    for (size_t i = 0; i < fd_count; i++) {
        (void)close(fds[i]); /* requests carry no descriptors */
    }
    other = cache_handle_other_protocol(packet, bytes);
    if (other != 0) {
        refuse_protocol(connection, other);
        return;
    }
    if (bytes >= sizeof(connection->request)) {
        memcpy(&connection->request, packet, sizeof(connection->request));
    }
    if (!is_valid_request(connection, packet, bytes)) {
        static _Atomic long long last_ms;

        if (log_every(&last_ms, 10000)) {
            LOG_WARN("event=cache_handle_bad_packet bytes=%zu action=close", bytes);
        }
        close_connection(connection);
        return;
    }
    memcpy(connection->path, packet + sizeof(connection->request), connection->request.path_bytes);
    connection->path[connection->request.path_bytes] = '\0';
    connection->began_ns = clock_mono_ns(clock_real());
    trace_take_waits(NULL);
    (void)trace_set_request(connection->request.trace);
    cache_handle_dispatch(connection);
    (void)trace_set_request(0);
}

static void *run_thread(void *arg)
{
    struct cache_handle_server *server = arg;
    struct epoll_event events[EVENTS_MAX];

    (void)pthread_setname_np(pthread_self(), "leases"); /* only for debugging */
    while (!atomic_load(&server->stopping)) {
        int count = epoll_wait(server->epoll_fd, events, EVENTS_MAX, -1);

        for (int i = 0; i < count; i++) {
            if (events[i].data.ptr == server) {
                accept_connection(server);
            } else if (events[i].data.ptr != NULL) {
                receive_request(events[i].data.ptr);
            }
        }
    }
    return NULL;
}

/* --- Starting and stopping --- */

static enum alx_code make_parents(const char *path, struct alx_error *err)
{
    char folder[sizeof(((struct sockaddr_un *)0)->sun_path)];

    (void)snprintf(folder, sizeof(folder), "%.*s", (int)(strrchr(path, '/') - path), path);
    if (folder[0] != '\0' && io_make_directories(folder, err) != ALX_OK) {
        return alx_wrap(err, "the folder of the lease socket (%s)",
                        CONF_ALLUXD_WORKER_LEASE_SOCKET);
    }
    return ALX_OK;
}

/* Remove a socket file without a listener, which a crash left behind. */
static enum alx_code remove_stale(const struct sockaddr_un *address, struct alx_error *err)
{
    int probe = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0);
    bool alive;

    if (probe < 0) {
        return alx_from_errno(err, errno, "making a socket");
    }
    alive = connect(probe, (const struct sockaddr *)address, sizeof(*address)) == 0;
    (void)close(probe);
    if (alive) {
        return alx_fail(err, ALX_ALREADY_EXISTS, "another worker listens on %s: stop it, or set %s",
                        address->sun_path, CONF_ALLUXD_WORKER_LEASE_SOCKET);
    }
    (void)unlink(address->sun_path); /* on failure bind(2) reports the error */
    return ALX_OK;
}

/* Restrict the socket to root, the worker's user and the configured group, since a cache handle
 * bypasses namespace permissions. */
static enum alx_code restrict_access(const char *socket_path, const char *group,
                                     struct alx_error *err)
{
    mode_t mode = 0600;
    gid_t gid;

    if (group != NULL && group[0] != '\0') {
        if (!ufs_group_id(group, &gid)) {
            return alx_fail(err, ALX_INVALID_ARGUMENT, "%s=%s: there is no such group",
                            CONF_ALLUXD_WORKER_LEASE_SOCKET_GROUP, group);
        }
        if (chown(socket_path, (uid_t)-1, gid) != 0) {
            (void)alx_from_errno(err, errno, "chown of %s", socket_path);
            return alx_wrap(err, "%s=%s: the worker's own user must be a member",
                            CONF_ALLUXD_WORKER_LEASE_SOCKET_GROUP, group);
        }
        mode = 0660;
    }
    return chmod(socket_path, mode) == 0 ? ALX_OK
                                         : alx_from_errno(err, errno, "chmod of %s", socket_path);
}

enum alx_code cache_handle_server_check_path(const char *socket_path, struct alx_error *err)
{
    struct sockaddr_un address;

    if (socket_path[0] != '/' || strlen(socket_path) >= sizeof(address.sun_path)) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "%s=%s: want an absolute path below %zu bytes",
                        CONF_ALLUXD_WORKER_LEASE_SOCKET, socket_path, sizeof(address.sun_path));
    }
    return ALX_OK;
}

static enum alx_code open_socket(struct cache_handle_server *server, const char *socket_path,
                                 struct alx_error *err)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    enum alx_code code = cache_handle_server_check_path(socket_path, err);

    if (code != ALX_OK) {
        return code;
    }
    memcpy(address.sun_path, socket_path, strlen(socket_path) + 1);
    code = make_parents(socket_path, err);
    if (code == ALX_OK) {
        code = remove_stale(&address, err);
    }
    if (code != ALX_OK) {
        return code;
    }
    server->listen_fd = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (server->listen_fd < 0 ||
        bind(server->listen_fd, (const struct sockaddr *)&address, sizeof(address)) != 0) {
        return alx_from_errno(err, errno, "binding %s", socket_path);
    }
    memcpy(server->socket_path, socket_path, strlen(socket_path) + 1);
    code = restrict_access(
        socket_path, conf_string(server->worker->conf, CONF_ALLUXD_WORKER_LEASE_SOCKET_GROUP), err);
    /* Listen only now that the permissions are set. */
    if (code == ALX_OK && listen(server->listen_fd, 1024) != 0) {
        code = alx_from_errno(err, errno, "listening on %s", socket_path);
    }
    return code;
}

static enum alx_code open_epoll(struct cache_handle_server *server, struct alx_error *err)
{
    struct epoll_event listening = {.events = EPOLLIN, .data.ptr = server};
    struct epoll_event waking = {.events = EPOLLIN, .data.ptr = NULL};

    server->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    server->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (server->epoll_fd < 0 || server->wake_fd < 0 ||
        epoll_ctl(server->epoll_fd, EPOLL_CTL_ADD, server->listen_fd, &listening) != 0 ||
        epoll_ctl(server->epoll_fd, EPOLL_CTL_ADD, server->wake_fd, &waking) != 0) {
        return alx_from_errno(err, errno, "lease socket");
    }
    return ALX_OK;
}

static void free_server(struct cache_handle_server *server)
{
    if (server->listen_fd >= 0) {
        (void)close(server->listen_fd);
    }
    if (server->epoll_fd >= 0) {
        (void)close(server->epoll_fd);
    }
    if (server->wake_fd >= 0) {
        (void)close(server->wake_fd);
    }
    if (server->socket_path[0] != '\0') {
        (void)unlink(server->socket_path);
    }
    free(server->connections);
    (void)pthread_mutex_destroy(&server->lock);
    (void)pthread_cond_destroy(&server->idle);
    free(server);
}

enum alx_code cache_handle_server_start(struct worker *worker, const char *socket_path,
                                        struct cache_handle_server **out_server,
                                        struct alx_error *err)
{
    struct cache_handle_server *server = calloc(1, sizeof(*server));
    enum alx_code code;

    if (server == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "lease socket: out of memory");
    }
    server->worker = worker;
    server->listen_fd = server->epoll_fd = server->wake_fd = -1;
    (void)pthread_mutex_init(&server->lock, NULL); /* cannot fail with default attributes */
    (void)pthread_cond_init(&server->idle, NULL);
    list_init(&server->orphans);
    code = open_socket(server, socket_path, err);
    if (code == ALX_OK) {
        code = open_epoll(server, err);
    }
    if (code == ALX_OK) {
        int error = pthread_create(&server->thread, NULL, run_thread, server);

        code = error == 0 ? ALX_OK : alx_from_errno(err, error, "starting the cache handle thread");
    }
    if (code != ALX_OK) {
        free_server(server);
        return code;
    }
    cache_handle_recover_orphans(server);
    *out_server = server;
    return ALX_OK;
}

void cache_handle_server_stop(struct cache_handle_server *server)
{
    uint64_t one = 1;

    if (server == NULL) {
        return;
    }
    atomic_store(&server->stopping, true);
    bool woken = io_write(server->wake_fd, &one, sizeof(one), IO_NEXT);
    ALX_ASSERT(woken);
    (void)pthread_join(server->thread, NULL);
    (void)pthread_mutex_lock(&server->lock);
    while (server->jobs > 0) {
        (void)pthread_cond_wait(&server->idle, &server->lock);
    }
    (void)pthread_mutex_unlock(&server->lock);
    while (server->connection_count > 0) {
        close_connection(server->connections[server->connection_count - 1]);
    }
    free_server(server);
}
