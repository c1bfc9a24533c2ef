/* Each connection carries one request at a time, and a request may wait for the UFS. So a new
 * request takes an idle connection, or dials a new one if all are busy. An interrupted caller
 * leaves its reply on the connection. The next user drains it and closes any cache handle in it.
 *
 * A hung worker is detected by a probe on a separate connection, which a healthy worker answers at
 * once. It is then avoided for a while. Its connections stay open to keep the handles valid: the
 * worker may punch holes in a cache file that has no handle.
 *
 * One thread per client waits for hang-ups, so checking whether a handle is alive is free. It also
 * drains idle connections periodically. */
#include "client/workers/cache_handle_internal.h"

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "common/base/assert.h"
#include "common/base/buf.h"
#include "common/base/clock.h"
#include "common/base/list.h"
#include "common/base/log.h"
#include "common/base/status.h"
#include "common/base/trace.h"

#define CONNECTIONS_MAX 256u
#define DIAL_SECONDS 1
#define RETRY_AFTER_NS 1000000000ull /* minimum interval between failed dials */
#define CLOSE_TIMEOUT_MS 20          /* closing is best effort: the worker sees hang-ups */
/* After SILENCE_NS without a reply the client sends a probe, and waits PROBE_MS for it. gRPC
 * connections use the same values. */
#define SILENCE_NS 2000000000ull
#define PROBE_MS 5000
/* The same when another worker has the file (deadline.elsewhere). */
#define ELSEWHERE_SILENCE_NS 200000000ull
#define ELSEWHERE_PROBE_MS 300
/* A hung worker is probed again after AVOID_NS. A healthy one replies within REVIVE_MS. */
#define AVOID_NS 5000000000ull
#define REVIVE_MS 100
#define DRAIN_EVERY_MS 2000
#define CLOSE_MORE_MAX 127u
#define LATE_CLOSES_MAX 64u /* the worker hangs up on a client that reads no replies */

void cache_handle_conn_unref(struct cache_handle_conn *conn)
{
    if (atomic_fetch_sub(&conn->references, 1) == 1) {
        (void)close(conn->fd);
        (void)pthread_mutex_destroy(&conn->lock);
        buf_deinit(&conn->unsent);
        free(conn);
    }
}

/* Remove @conn from the list and mark it dead, which invalidates its handles. */
static void kill_conn(struct cache_handle_conn *conn)
{
    struct cache_handle_client *client = conn->client;
    bool listed;

    (void)pthread_mutex_lock(&client->lock);
    listed = !list_empty(&conn->link);
    if (listed) {
        list_remove(&conn->link);
        client->count--;
    }
    atomic_store(&conn->dead, true);
    (void)pthread_mutex_unlock(&client->lock);
    if (listed) {
        (void)epoll_ctl(client->epoll_fd, EPOLL_CTL_DEL, conn->fd, NULL);
        (void)shutdown(conn->fd, SHUT_RDWR);
        cache_handle_conn_unref(conn);
    }
}

static bool drain(struct cache_handle_conn *conn);

/* Drain idle connections. Abandoned replies would otherwise keep their handles open until the
 * connection is used again. */
static void drain_idle(struct cache_handle_client *client)
{
    (void)pthread_mutex_lock(&client->lock);
    list_for_each (node, &client->conns) {
        struct cache_handle_conn *conn = container_of(node, struct cache_handle_conn, link);

        if (pthread_mutex_trylock(&conn->lock) == 0) {
            (void)drain(conn); /* retried next time */
            (void)pthread_mutex_unlock(&conn->lock);
        }
    }
    (void)pthread_mutex_unlock(&client->lock);
}

static void *monitor_connections(void *context)
{
    struct cache_handle_client *client = context;
    struct epoll_event event;

    (void)pthread_setname_np(pthread_self(), "lease-monitor");
    for (;;) {
        if (epoll_wait(client->epoll_fd, &event, 1, DRAIN_EVERY_MS) != 1) {
            drain_idle(client);
            continue;
        }
        if (event.data.ptr == client) {
            return NULL; /* cache_handle_client_free() */
        }
        /* Take a reference before another thread can kill the connection. A connection leaves the
         * epoll set only in kill_conn(), and only this thread turns events into pointers. */
        struct cache_handle_conn *found = NULL;

        (void)pthread_mutex_lock(&client->lock);
        list_for_each (node, &client->conns) {
            struct cache_handle_conn *conn = container_of(node, struct cache_handle_conn, link);

            if (conn == event.data.ptr) {
                atomic_fetch_add(&conn->references, 1);
                found = conn;
                break;
            }
        }
        (void)pthread_mutex_unlock(&client->lock);
        if (found != NULL) {
            kill_conn(found);
            cache_handle_conn_unref(found);
        }
    }
}

enum alx_code cache_handle_client_new(const char *path, struct cache_handle_client **out_client,
                                      struct alx_error *err)
{
    struct cache_handle_client *client = calloc(1, sizeof(*client));
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = client};

    if (client == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "cache handle client: out of memory");
    }
    client->address.sun_family = AF_UNIX;
    if (strlen(path) >= sizeof(client->address.sun_path)) {
        free(client);
        return alx_fail(
            err, ALX_INVALID_ARGUMENT,
            "alluxd.worker.lease.socket: %s is longer than a socket's path may be (%zu)", path,
            sizeof(client->address.sun_path) - 1);
    }
    memcpy(client->address.sun_path, path, strlen(path) + 1);
    (void)pthread_mutex_init(&client->lock, NULL);
    list_init(&client->conns);
    client->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    client->stop_fd = eventfd(0, EFD_CLOEXEC);
    if (client->epoll_fd < 0 || client->stop_fd < 0 ||
        epoll_ctl(client->epoll_fd, EPOLL_CTL_ADD, client->stop_fd, &event) != 0 ||
        pthread_create(&client->monitor, NULL, monitor_connections, client) != 0) {
        enum alx_code code = alx_from_errno(err, errno, "cache handle client");

        (void)close(client->epoll_fd);
        (void)close(client->stop_fd);
        free(client);
        return code;
    }
    *out_client = client;
    return ALX_OK;
}

void cache_handle_client_free(struct cache_handle_client *client)
{
    if (client == NULL) {
        return;
    }
    (void)eventfd_write(client->stop_fd, 1);
    (void)pthread_join(client->monitor, NULL);
    while (!list_empty(&client->conns)) {
        kill_conn(container_of(client->conns.next, struct cache_handle_conn, link));
    }
    (void)close(client->epoll_fd);
    (void)close(client->stop_fd);
    (void)pthread_mutex_destroy(&client->lock);
    free(client);
}

/* --- Connections --- */

/* Connect with a timeout, because connect(2) blocks once the backlog of a hung worker is full. */
static int connect_with_timeout(struct cache_handle_client *client, int fd)
{
    const struct timeval timeout = {.tv_sec = DIAL_SECONDS}, forever = {0};

    return setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof(timeout)) != 0 ||
                   connect(fd, (const struct sockaddr *)&client->address,
                           sizeof(client->address)) != 0
               ? -1
               : setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &forever, sizeof(forever));
}

/* Open a connection, and return it locked and with a reference. Under client->lock. */
static enum alx_code dial(struct cache_handle_client *client, struct cache_handle_conn **out_conn,
                          struct alx_error *err)
{
    uint64_t now_ns = clock_mono_ns(clock_real());
    struct cache_handle_conn *conn;
    struct epoll_event event = {.events = EPOLLRDHUP}; /* EPOLLHUP is always reported */
    int fd;

    if (client->failed_ns != 0 && now_ns - client->failed_ns < RETRY_AFTER_NS) {
        return alx_fail(err, ALX_UNAVAILABLE, "no worker on this host (%s)",
                        client->address.sun_path);
    }
    fd = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0);
    conn = fd < 0 ? NULL : calloc(1, sizeof(*conn));
    if (conn == NULL) {
        int error = fd < 0 ? errno : ENOMEM;

        if (fd >= 0) {
            (void)close(fd);
        }
        return alx_from_errno(err, error, "connecting to the local worker");
    }
    event.data.ptr = conn;
    if (connect_with_timeout(client, fd) != 0 ||
        epoll_ctl(client->epoll_fd, EPOLL_CTL_ADD, fd, &event) != 0) {
        (void)alx_from_errno(err, errno, "no worker on this host (%s)", client->address.sun_path);
        if (err->posix == EACCES && !client->refused) {
            client->refused = true;
            LOG_INFO("event=cache_handles_denied socket=%s action=read_by_grpc "
                     "hint=alluxd.worker.lease.socket.group",
                     client->address.sun_path);
        }
        err->code = ALX_UNAVAILABLE;
        err->posix = 0;
        /* the attempt may have taken a whole retry interval */
        client->failed_ns = clock_mono_ns(clock_real());
        if (atomic_load(&client->unavailable_ns) == 0) {
            atomic_store(&client->unavailable_ns, now_ns);
        }
        (void)close(fd);
        free(conn);
        return err->code;
    }
    client->failed_ns = 0;
    atomic_store(&client->unavailable_ns, 0);
    conn->client = client;
    conn->fd = fd;
    (void)pthread_mutex_init(&conn->lock, NULL);
    /* The connection is not shared yet, so this succeeds. pthread_mutex_lock() would invert the
     * lock order, which is connection first, then client. */
    (void)pthread_mutex_trylock(&conn->lock);
    atomic_init(&conn->dead, false);
    atomic_init(&conn->references, 2);
    list_push_back(&client->conns, &conn->link);
    client->count++;
    *out_conn = conn;
    return ALX_OK;
}

static uint64_t pop_unsent(struct cache_handle_conn *conn)
{
    uint64_t id;

    memcpy(&id, conn->unsent.data, sizeof(id));
    buf_consume(&conn->unsent, sizeof(id));
    return id;
}

/* Send the queued close requests, as far as the worker accepts them. */
static void send_unsent(struct cache_handle_conn *conn)
{
    struct {
        struct cache_handle_request head;
        char more[CLOSE_MORE_MAX * CACHE_HANDLE_ID_DIGITS];
    } packet;
    struct pollfd ready = {.fd = conn->fd, .events = POLLOUT};
    struct alx_error ignored; /* a broken connection releases its handles anyway */

    while (conn->unsent.length_bytes > 0 && conn->late_closes < LATE_CLOSES_MAX &&
           poll(&ready, 1, 0) > 0) {
        packet.head = (struct cache_handle_request){.magic = CACHE_HANDLE_MAGIC,
                                                    .op = CACHE_HANDLE_CLOSE,
                                                    .cache_handle_id = pop_unsent(conn)};
        while (conn->unsent.length_bytes > 0 && packet.head.path_bytes < sizeof(packet.more)) {
            cache_handle_put_id(packet.more + packet.head.path_bytes, pop_unsent(conn));
            packet.head.path_bytes += CACHE_HANDLE_ID_DIGITS;
        }
        if (cache_handle_send(conn->fd, &packet, sizeof(packet.head) + packet.head.path_bytes, NULL,
                              0, &ignored) == ALX_OK) {
            conn->late_closes++;
        }
    }
}

static void add_unsent(struct cache_handle_conn *conn, uint64_t cache_handle_id)
{
    /* If out of memory, the handle is released with the connection. */
    (void)!buf_append(&conn->unsent, &cache_handle_id, sizeof(cache_handle_id));
}

bool cache_handle_one_of_many(const char *text, size_t text_bytes, size_t index, uint64_t *out_id,
                              uint64_t *out_flags)
{
    return 2 * (index + 1) * CACHE_HANDLE_ID_DIGITS <= text_bytes &&
           cache_handle_get_id(text + 2 * index * CACHE_HANDLE_ID_DIGITS, out_id) &&
           cache_handle_get_id(text + (2 * index + 1) * CACHE_HANDLE_ID_DIGITS, out_flags);
}

/* Close the handles in a successful reply to @op that no caller wants. */
static void release_reply_handles(struct cache_handle_conn *conn, uint32_t op,
                                  const struct cache_handle_reply *reply, const char *text,
                                  size_t text_bytes)
{
    uint64_t id, flags;

    if (op == CACHE_HANDLE_OPEN || op == CACHE_HANDLE_CREATE) {
        add_unsent(conn, reply->cache_handle_id);
    }
    for (size_t i = 0;
         op == CACHE_HANDLE_OPEN_MANY && cache_handle_one_of_many(text, text_bytes, i, &id, &flags);
         i++) {
        if (id != 0) {
            add_unsent(conn, id);
        }
    }
    send_unsent(conn);
}

/* Consume abandoned replies that have arrived. Returns true if the connection is ready for a
 * request. Never blocks, because callers hold the client's lock. */
static bool drain(struct cache_handle_conn *conn)
{
    send_unsent(conn);
    while (conn->late_op != 0 || conn->late_closes > 0) {
        struct pollfd ready = {.fd = conn->fd, .events = POLLIN};
        struct {
            struct cache_handle_reply head;
            char text[CACHE_HANDLE_PACKET_MAX_BYTES - sizeof(struct cache_handle_reply)];
        } packet;
        int fds[CACHE_HANDLE_FDS_MAX];
        size_t fd_count = 0, bytes = 0;
        struct alx_error ignored; /* the next request detects a broken connection */
        uint32_t op = conn->late_op;

        if (poll(&ready, 1, 0) <= 0) {
            return false;
        }
        if (cache_handle_recv(conn->fd, &packet, sizeof(packet), &bytes, fds, &fd_count,
                              &ignored) != ALX_OK) {
            return true;
        }
        conn->late_closes -= op == 0;
        conn->late_op = 0;
        for (size_t i = 0; i < fd_count; i++) {
            (void)close(fds[i]);
        }
        if (bytes >= sizeof(packet.head) && packet.head.code == ALX_OK) {
            release_reply_handles(conn, op, &packet.head, packet.text, bytes - sizeof(packet.head));
        }
        send_unsent(conn);
    }
    return true;
}

/* Return an idle connection, locked and with a reference. Replies to CACHE_HANDLE_CLOSE may still
 * be pending. The worker sends them at once, so the caller waits for them without the client's
 * lock. */
static enum alx_code take_conn(struct cache_handle_client *client,
                               struct cache_handle_conn **out_conn, struct alx_error *err)
{
    struct cache_handle_conn *busy = NULL;
    enum alx_code code = ALX_OK;

    (void)pthread_mutex_lock(&client->lock);
    list_for_each (node, &client->conns) {
        struct cache_handle_conn *conn = container_of(node, struct cache_handle_conn, link);

        if (pthread_mutex_trylock(&conn->lock) == 0) {
            if (drain(conn) || conn->late_op == 0) {
                atomic_fetch_add(&conn->references, 1);
                (void)pthread_mutex_unlock(&client->lock);
                *out_conn = conn;
                return ALX_OK;
            }
            (void)pthread_mutex_unlock(&conn->lock);
        }
        busy = conn;
    }
    if (client->count < CONNECTIONS_MAX) {
        code = dial(client, out_conn, err);
        (void)pthread_mutex_unlock(&client->lock);
        return code;
    }
    /* All are busy: queue on the least recently used one, and move it to the end. */
    busy = container_of(client->conns.next, struct cache_handle_conn, link);
    list_remove(&busy->link);
    list_push_back(&client->conns, &busy->link);
    atomic_fetch_add(&busy->references, 1);
    (void)pthread_mutex_unlock(&client->lock);
    (void)pthread_mutex_lock(&busy->lock);
    *out_conn = busy;
    return ALX_OK;
}

/* --- Hung workers --- */

/* Wait until the socket is readable, in interruptible slices like call.c. */
static enum alx_code wait_readable(int fd, const struct deadline *deadline, struct alx_error *err)
{
    for (;;) {
        struct pollfd ready = {.fd = fd, .events = POLLIN};
        uint32_t ms = deadline_remaining_ms(deadline);
        enum alx_code code;

        if (deadline->interrupted != NULL && ms > WAIT_SLICE_MS) {
            ms = WAIT_SLICE_MS;
        }
        if (poll(&ready, 1, (int)ms) > 0) {
            return ALX_OK;
        }
        code = deadline_check(deadline, err);
        if (code != ALX_OK) {
            return code == ALX_DEADLINE_EXCEEDED ? alx_wrap(err, "the worker of this host") : code;
        }
    }
}

/* Check that the worker responds, by closing a nonexistent handle, which it answers at once. */
static enum alx_code probe_worker(const struct cache_handle_client *client, int64_t timeout_ms,
                                  alx_interrupted_fn interrupted, struct alx_error *err)
{
    const struct cache_handle_request request = {.magic = CACHE_HANDLE_MAGIC,
                                                 .op = CACHE_HANDLE_CLOSE};
    const struct timeval send_time = {.tv_sec = 1}; /* also limits connect(2) */
    struct deadline deadline;
    enum alx_code code;
    int fd = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0);

    deadline_start(&deadline, timeout_ms, interrupted);
    if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &send_time, sizeof(send_time)) != 0 ||
        connect(fd, (const struct sockaddr *)&client->address, sizeof(client->address)) != 0) {
        code = alx_from_errno(err, errno, "connecting to the local worker");
    } else {
        code = cache_handle_send(fd, &request, sizeof(request), NULL, 0, err);
    }
    if (code == ALX_OK) {
        code = wait_readable(fd, &deadline, err);
    }
    if (fd >= 0) {
        (void)close(fd);
    }
    return code;
}

static bool is_silent(struct cache_handle_client *client)
{
    uint64_t until_ns = atomic_load(&client->silent_until_ns);
    uint64_t now_ns = until_ns == 0 ? 0 : clock_mono_ns(clock_real());
    struct alx_error ignored; /* it then still counts as hung */

    if (until_ns == 0) {
        return false;
    }
    /* One thread probes. The others avoid the worker meanwhile. */
    if (now_ns >= until_ns &&
        atomic_compare_exchange_strong(&client->silent_until_ns, &until_ns, now_ns + AVOID_NS) &&
        probe_worker(client, REVIVE_MS, NULL, &ignored) == ALX_OK) {
        atomic_store(&client->silent_until_ns, 0);
        return false;
    }
    return true;
}

static enum alx_code fail_silent(struct alx_error *err)
{
    return alx_fail_posix(err, ALX_UNAVAILABLE, ETIMEDOUT, "the local worker does not answer");
}

/* Return true if @op need not wait for a hung worker, because it has a fallback. For CLOSE, the
 * handle is released with its connection at the latest. */
static bool has_fallback(uint32_t op)
{
    return op == CACHE_HANDLE_OPEN || op == CACHE_HANDLE_FETCH || op == CACHE_HANDLE_CREATE ||
           op == CACHE_HANDLE_CLOSE || op == CACHE_HANDLE_READ_AGAIN ||
           op == CACHE_HANDLE_DEPARTURES || op == CACHE_HANDLE_PREFETCH ||
           op == CACHE_HANDLE_OPEN_MANY;
}

/* Return true if @op may checksum, copy or sync a whole file. */
static bool may_take_long(uint32_t op)
{
    return op == CACHE_HANDLE_COMMIT || op == CACHE_HANDLE_RESERVE || op == CACHE_HANDLE_KEEP;
}

/* Wait for the reply. Renew @deadline whenever it expires and the worker answers a probe. */
static enum alx_code wait_while_alive(struct cache_handle_conn *conn,
                                      const struct deadline *deadline, struct alx_error *err)
{
    struct deadline renewed = *deadline;
    struct alx_error probed;
    enum alx_code code;

    while ((code = wait_readable(conn->fd, &renewed, err)) == ALX_DEADLINE_EXCEEDED) {
        if (probe_worker(conn->client, PROBE_MS, deadline->interrupted, &probed) != ALX_OK) {
            if (error_is_interrupt(&probed)) {
                *err = probed;
            }
            return err->code;
        }
        alx_error_clear(err);
        deadline_start(&renewed, deadline->total_ms, deadline->interrupted);
    }
    return code;
}

static enum alx_code wait_reply(struct cache_handle_conn *conn, uint32_t op,
                                const struct deadline *deadline, struct alx_error *err)
{
    struct cache_handle_client *client = conn->client;
    struct deadline part = *deadline;
    enum alx_code code;

    if (may_take_long(op)) {
        return wait_while_alive(conn, deadline, err);
    }
    if (!has_fallback(op)) {
        return wait_readable(conn->fd, deadline, err);
    }
    do {
        uint64_t probe_ns =
            clock_mono_ns(clock_real()) + (deadline->elsewhere ? ELSEWHERE_SILENCE_NS : SILENCE_NS);

        part.deadline_ns = probe_ns < deadline->deadline_ns ? probe_ns : deadline->deadline_ns;
        code = wait_readable(conn->fd, &part, err);
        if (code != ALX_DEADLINE_EXCEEDED || part.deadline_ns == deadline->deadline_ns) {
            return code;
        }
        alx_error_clear(err);
        code = probe_worker(client, deadline->elsewhere ? ELSEWHERE_PROBE_MS : PROBE_MS,
                            deadline->interrupted, err);
    } while (code == ALX_OK);
    if (error_is_interrupt(err)) {
        return code;
    }
    if (atomic_exchange(&client->silent_until_ns, clock_mono_ns(clock_real()) + AVOID_NS) == 0) {
        LOG_WARN("event=local_worker_silent socket=%s action=use_other_workers",
                 client->address.sun_path);
    }
    return fail_silent(err);
}

bool cache_handle_client_available(struct cache_handle_client *client)
{
    struct cache_handle_conn *conn = NULL;
    struct alx_error ignored; /* only success matters */
    bool available;

    if (is_silent(client)) {
        return false;
    }
    (void)pthread_mutex_lock(&client->lock);
    available = client->count > 0 || dial(client, &conn, &ignored) == ALX_OK;
    (void)pthread_mutex_unlock(&client->lock);
    if (conn != NULL) {
        (void)pthread_mutex_unlock(&conn->lock);
        cache_handle_conn_unref(conn);
    }
    return available;
}

uint64_t cache_handle_client_unavailable_ms(struct cache_handle_client *client)
{
    uint64_t unavailable_ns = atomic_load(&client->unavailable_ns);

    return unavailable_ns == 0
               ? 0
               : clock_elapsed(clock_mono_ns(clock_real()), unavailable_ns) / 1000000u;
}

/* --- Requests --- */

void cache_handle_close_fds(struct exchange *exchange)
{
    for (size_t i = 0; i < exchange->fd_count; i++) {
        (void)close(exchange->fds[i]);
    }
    exchange->fd_count = 0;
}

static enum alx_code receive_reply(struct cache_handle_conn *conn, struct exchange *exchange,
                                   struct alx_error *err)
{
    struct {
        struct cache_handle_reply head;
        char text[CACHE_HANDLE_PACKET_MAX_BYTES - sizeof(struct cache_handle_reply)];
    } packet;
    size_t bytes = 0, text_bytes;
    uint32_t other;
    enum alx_code code = cache_handle_recv(conn->fd, &packet, sizeof(packet), &bytes, exchange->fds,
                                           &exchange->fd_count, err);

    if (code != ALX_OK) {
        return code;
    }
    other = cache_handle_other_protocol(&packet, bytes);
    if (other != 0) {
        cache_handle_close_fds(exchange);
        return protocol_fail_mismatch(err, "local worker", other, PROTOCOL_VERSION);
    }
    if (bytes < sizeof(packet.head) || packet.head.magic != CACHE_HANDLE_MAGIC ||
        packet.head.message_bytes != bytes - sizeof(packet.head) ||
        (packet.head.fd_count != exchange->fd_count && exchange->fd_count != 0)) {
        cache_handle_close_fds(exchange);
        return alx_fail(err, ALX_UNAVAILABLE, "the local worker's cache handle reply is malformed");
    }
    text_bytes = packet.head.message_bytes;
    if (text_bytes >= sizeof(exchange->text)) {
        text_bytes = sizeof(exchange->text) - 1;
    }
    memcpy(exchange->text, packet.text, text_bytes);
    exchange->text[text_bytes] = '\0';
    exchange->reply = packet.head;
    return ALX_OK;
}

/* Make one request on a locked, drained connection. Kills the connection if it is broken. */
static enum alx_code exchange_on(struct cache_handle_conn *conn, const struct deadline *deadline,
                                 struct exchange *exchange, struct alx_error *err)
{
    union {
        struct cache_handle_request head;
        char bytes[CACHE_HANDLE_PACKET_MAX_BYTES];
    } packet;
    size_t path_bytes = exchange->path_bytes;
    enum alx_code code;

    if (path_bytes > sizeof(packet) - sizeof(packet.head)) {
        return alx_fail_posix(err, ALX_INVALID_ARGUMENT, ENAMETOOLONG,
                              "the UFS path is longer than %zu bytes",
                              sizeof(packet) - sizeof(packet.head));
    }
    packet.head = exchange->request;
    packet.head.magic = CACHE_HANDLE_MAGIC;
    packet.head.path_bytes = (uint32_t)path_bytes;
    packet.head.trace = trace_request();
    if (path_bytes > 0) {
        memcpy(packet.bytes + sizeof(packet.head), exchange->path, path_bytes);
    }
    code = cache_handle_send(conn->fd, &packet, sizeof(packet.head) + path_bytes, NULL, 0, err);
    if (code == ALX_OK) {
        uint64_t began_ns = clock_mono_ns(clock_real());

        code = wait_reply(conn, exchange->request.op, deadline, err);
        call_waited(TRACE_WORKER, "lease", began_ns);
        if (code != ALX_OK) {
            conn->late_op = exchange->request.op;
            return code;
        }
        code = receive_reply(conn, exchange, err);
        if (code != ALX_OK && protocol_is_mismatch(err)) {
            return code;
        }
    }
    if (code != ALX_OK) {
        kill_conn(conn);
        err->code = ALX_UNAVAILABLE;
        return alx_wrap(err, "the local worker");
    }
    if (exchange->reply.code != ALX_OK) {
        cache_handle_close_fds(exchange);
        return alx_fail(err,
                        exchange->reply.code <= ALX_UNAUTHENTICATED
                            ? (enum alx_code)exchange->reply.code
                            : ALX_UNKNOWN,
                        "%s", exchange->text);
    }
    if (exchange->fd_count < exchange->reply.fd_count) {
        release_reply_handles(conn, exchange->request.op, &exchange->reply, exchange->text,
                              strlen(exchange->text));
        return alx_fail_posix(
            err, ALX_RESOURCE_EXHAUSTED, EMFILE,
            "this process has too many open files for one more of the local worker");
    }
    return ALX_OK;
}

/* Drain @conn within the deadline, before a request on it. */
static enum alx_code drain_wait(struct cache_handle_conn *conn, uint32_t op,
                                const struct deadline *deadline, struct alx_error *err)
{
    if (has_fallback(op) && is_silent(conn->client)) {
        return fail_silent(err);
    }
    while (!drain(conn)) {
        enum alx_code code = wait_reply(conn, op, deadline, err);

        if (code != ALX_OK) {
            return code;
        }
    }
    return ALX_OK;
}

enum alx_code cache_handle_exchange_any(struct cache_handle_client *client,
                                        const struct deadline *deadline, struct exchange *exchange,
                                        struct cache_handle_conn **out_conn, struct alx_error *err)
{
    /* Retry once if the connection turns out to be dead after a worker restart. */
    for (unsigned attempt = 0;; attempt++) {
        struct cache_handle_conn *conn = NULL;
        enum alx_code code = take_conn(client, &conn, err);

        if (code != ALX_OK) {
            return code;
        }
        code = drain_wait(conn, exchange->request.op, deadline, err);
        if (code == ALX_OK) {
            code = exchange_on(conn, deadline, exchange, err);
        }
        (void)pthread_mutex_unlock(&conn->lock);
        if (code == ALX_OK && out_conn != NULL) {
            *out_conn = conn; /* the handle gets the reference */
            return ALX_OK;
        }
        bool dead = atomic_load(&conn->dead);

        cache_handle_conn_unref(conn);
        if (code == ALX_OK || !dead || attempt > 0) {
            return code;
        }
    }
}

enum alx_code cache_handle_exchange(struct cache_handle *handle, const struct deadline *deadline,
                                    struct exchange *exchange, struct alx_error *err)
{
    struct cache_handle_conn *conn = handle->conn;
    enum alx_code code;

    if (atomic_load(&conn->dead)) {
        return alx_fail(err, ALX_UNAVAILABLE, "the local worker was restarted");
    }
    exchange->request.cache_handle_id = handle->id;
    (void)pthread_mutex_lock(&conn->lock);
    code = drain_wait(conn, exchange->request.op, deadline, err);
    if (code == ALX_OK) {
        code = exchange_on(conn, deadline, exchange, err);
    }
    (void)pthread_mutex_unlock(&conn->lock);
    if (code == ALX_OK && (exchange->request.flags & CACHE_HANDLE_MAY_MOVE) == 0) {
        cache_handle_close_fds(exchange); /* these requests return no descriptors */
    }
    return code;
}

/* --- Cache handles --- */

bool cache_handle_alive(const struct cache_handle *handle)
{
    return handle->conn != NULL && !atomic_load_explicit(&handle->conn->dead, memory_order_relaxed);
}

bool cache_handle_holds(const struct cache_handle *handle)
{
    struct pollfd hangup = {.fd = handle->conn->fd, .events = POLLRDHUP};

    return cache_handle_alive(handle) && poll(&hangup, 1, 0) == 0;
}

/* Release the handle without waiting for the reply. The next request on the connection is ordered
 * after it. */
static void release_handle(struct cache_handle *handle)
{
    struct cache_handle_conn *conn = handle->conn;
    struct deadline deadline;
    struct alx_error ignored; /* the handle is released with the connection at the latest */

    (void)pthread_mutex_lock(&conn->lock);
    add_unsent(conn, handle->id);
    if (handle->lazy_close &&
        conn->unsent.length_bytes < CACHE_HANDLE_MANY_MAX * sizeof(handle->id)) {
        (void)pthread_mutex_unlock(&conn->lock);
        return;
    }
    send_unsent(conn);
    if (conn->unsent.length_bytes > 0 && conn->late_op == 0) {
        /* Too many closes are pending. Wait briefly, since no other request may follow. */
        deadline_start(&deadline, CLOSE_TIMEOUT_MS, NULL);
        (void)drain_wait(conn, CACHE_HANDLE_CLOSE, &deadline, &ignored);
    }
    (void)pthread_mutex_unlock(&conn->lock);
}

void cache_handle_close(struct cache_handle *handle)
{
    if (handle->conn != NULL) {
        if (handle->id != 0 && !atomic_load(&handle->conn->dead)) {
            release_handle(handle);
        }
        cache_handle_conn_unref(handle->conn);
        handle->conn = NULL;
    }
    if (handle->fd >= 0) {
        (void)close(handle->fd);
        handle->fd = -1;
    }
    if (handle->map != NULL) {
        (void)munmap((void *)(uintptr_t)handle->map, handle->map_bytes);
        handle->map = NULL;
    }
}
