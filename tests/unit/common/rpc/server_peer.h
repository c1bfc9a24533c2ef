/* A client for the server tests: nghttp2 over a blocking socket, with one thread and one
 * connection. It can misbehave by sending raw bytes or partial messages, or by going silent. */
#ifndef ALX_TESTS_UNIT_RPC_SERVER_PEER_H
#define ALX_TESTS_UNIT_RPC_SERVER_PEER_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <arpa/inet.h>
#include <nghttp2/nghttp2.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>
#include <cmocka.h>

#include "common/base/buf.h"
#include "common/base/clock.h"
#include "common/rpc/frame.h"
#include "common/rpc/server/server.h"

#define PEER_CALLS_MAX 512u
#define PEER_WAIT_MS 20000u /* timeout for conditions; only failing tests reach it */

struct peer_call {
    int32_t stream_id;
    int http_status;
    int grpc_status; /* -1 if none was received */
    char grpc_message[512];
    struct buf data; /* with its gRPC prefixes */
    uint32_t h2_error;
    bool closed;
    struct buf body; /* to be sent */
    size_t body_sent;
    bool body_ends;
};

struct peer {
    int fd;
    nghttp2_session *session;
    struct peer_call calls[PEER_CALLS_MAX];
    unsigned call_count;
    unsigned pings, goaways;
    bool lost;
    bool deaf; /* does not read */
};

static inline struct peer_call *peer_find(struct peer *peer, int32_t stream_id)
{
    for (unsigned i = 0; i < peer->call_count; i++) {
        if (peer->calls[i].stream_id == stream_id) {
            return &peer->calls[i];
        }
    }
    return NULL;
}

static inline int peer_on_header(nghttp2_session *session, const nghttp2_frame *frame,
                                 const uint8_t *name, size_t name_bytes, const uint8_t *value,
                                 size_t value_bytes, uint8_t flags, void *user_data)
{
    struct peer_call *call = peer_find(user_data, frame->hd.stream_id);

    (void)session;
    (void)name_bytes;
    (void)flags;
    if (call == NULL) {
        return 0;
    }
    if (strcmp((const char *)name, ":status") == 0) {
        call->http_status = atoi((const char *)value);
    } else if (strcmp((const char *)name, "grpc-status") == 0) {
        call->grpc_status = atoi((const char *)value);
    } else if (strcmp((const char *)name, "grpc-message") == 0) {
        (void)rpc_percent_decode((const char *)value, value_bytes, call->grpc_message,
                                 sizeof(call->grpc_message));
    }
    return 0;
}

static inline int peer_on_data(nghttp2_session *session, uint8_t flags, int32_t stream_id,
                               const uint8_t *data, size_t bytes, void *user_data)
{
    struct peer_call *call = peer_find(user_data, stream_id);

    (void)session;
    (void)flags;
    if (call != NULL) {
        assert_true(buf_append(&call->data, data, bytes));
    }
    return 0;
}

static inline int peer_on_close(nghttp2_session *session, int32_t stream_id, uint32_t error,
                                void *user_data)
{
    struct peer_call *call = peer_find(user_data, stream_id);

    (void)session;
    if (call != NULL) {
        call->closed = true;
        call->h2_error = error;
    }
    return 0;
}

static inline int peer_on_frame(nghttp2_session *session, const nghttp2_frame *frame,
                                void *user_data)
{
    struct peer *peer = user_data;

    (void)session;
    peer->pings += frame->hd.type == NGHTTP2_PING && (frame->hd.flags & NGHTTP2_FLAG_ACK) == 0;
    peer->goaways += frame->hd.type == NGHTTP2_GOAWAY;
    return 0;
}

static inline ssize_t peer_on_send(nghttp2_session *session, const uint8_t *data, size_t bytes,
                                   int flags, void *user_data)
{
    struct peer *peer = user_data;
    ssize_t sent;

    (void)session;
    (void)flags;
    sent = send(peer->fd, data, bytes, MSG_NOSIGNAL);
    if (sent < 0) {
        peer->lost = true;
        return NGHTTP2_ERR_CALLBACK_FAILURE;
    }
    return sent;
}

static inline int peer_connect_tcp(uint16_t port)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port)};
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

    assert_true(fd >= 0);
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    assert_int_equal(connect(fd, (struct sockaddr *)&address, sizeof(address)), 0);
    return fd;
}

static inline int peer_connect_unix(const char *path)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);

    assert_true(fd >= 0);
    (void)snprintf(address.sun_path, sizeof(address.sun_path), "%s", path);
    assert_int_equal(connect(fd, (struct sockaddr *)&address, sizeof(address)), 0);
    return fd;
}

/* Create a peer that owns @fd. Sends nothing yet. It acknowledges pings if @auto_ping is set. */
static inline struct peer *peer_new_options(int fd, bool auto_ping, uint32_t window_bytes)
{
    struct peer *peer = calloc(1, sizeof(*peer));
    nghttp2_session_callbacks *callbacks;
    nghttp2_option *option;
    nghttp2_settings_entry settings[] = {{NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, window_bytes}};

    assert_non_null(peer);
    peer->fd = fd;
    assert_int_equal(nghttp2_session_callbacks_new(&callbacks), 0);
    nghttp2_session_callbacks_set_on_header_callback(callbacks, peer_on_header);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, peer_on_data);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, peer_on_close);
    nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, peer_on_frame);
    nghttp2_session_callbacks_set_send_callback(callbacks, peer_on_send);
    assert_int_equal(nghttp2_option_new(&option), 0);
    nghttp2_option_set_no_auto_ping_ack(option, !auto_ping);
    nghttp2_option_set_peer_max_concurrent_streams(option, 100000);
    assert_int_equal(nghttp2_session_client_new2(&peer->session, callbacks, peer, option), 0);
    nghttp2_option_del(option);
    nghttp2_session_callbacks_del(callbacks);
    assert_int_equal(nghttp2_submit_settings(peer->session, 0, settings, 1), 0);
    assert_int_equal(
        nghttp2_session_set_local_window_size(peer->session, 0, 0, (int32_t)window_bytes), 0);
    return peer;
}

static inline struct peer *peer_new(uint16_t port)
{
    return peer_new_options(peer_connect_tcp(port), true, 1u << 20);
}

static inline void peer_free(struct peer *peer)
{
    for (unsigned i = 0; i < peer->call_count; i++) {
        buf_deinit(&peer->calls[i].data);
        buf_deinit(&peer->calls[i].body);
    }
    nghttp2_session_del(peer->session);
    (void)close(peer->fd);
    free(peer);
}

static inline void peer_send(struct peer *peer)
{
    if (!peer->lost && nghttp2_session_send(peer->session) != 0) {
        peer->lost = true;
    }
}

/* Send pending output, then read once, waiting up to @wait_ms (0: do not block). */
static inline void peer_turn(struct peer *peer, int wait_ms)
{
    struct pollfd poll_fd = {.fd = peer->fd, .events = POLLIN};
    uint8_t bytes[65536];
    ssize_t got;

    peer_send(peer);
    if (peer->lost || peer->deaf || poll(&poll_fd, 1, wait_ms) <= 0) {
        return;
    }
    got = recv(peer->fd, bytes, sizeof(bytes), 0);
    if (got <= 0) {
        peer->lost = true;
        return;
    }
    if (nghttp2_session_mem_recv(peer->session, bytes, (size_t)got) < 0) {
        peer->lost = true;
    }
    peer_send(peer);
}

/* Drive the connection until @condition holds. Fail after PEER_WAIT_MS. */
#define PEER_WAIT(peer, condition)                                                                 \
    do {                                                                                           \
        uint64_t peer_until_ms = clock_mono_ms(clock_real()) + PEER_WAIT_MS;                       \
        while (!(condition)) {                                                                     \
            if (clock_mono_ms(clock_real()) > peer_until_ms) {                                     \
                fail_msg("timed out waiting for %s", #condition);                                  \
            }                                                                                      \
            peer_turn((peer), 10);                                                                 \
        }                                                                                          \
    } while (0)

static inline ssize_t peer_read_body(nghttp2_session *session, int32_t stream_id, uint8_t *buf,
                                     size_t length, uint32_t *flags, nghttp2_data_source *source,
                                     void *user_data)
{
    struct peer_call *call = source->ptr;
    size_t left = call->body.length_bytes - call->body_sent;
    size_t take = left < length ? left : length;

    (void)session;
    (void)stream_id;
    (void)user_data;
    if (take == 0 && !call->body_ends) {
        return NGHTTP2_ERR_DEFERRED;
    }
    if (take > 0) {
        memcpy(buf, call->body.data + call->body_sent, take);
    }
    call->body_sent += take;
    if (call->body_ends && take == left) {
        *flags |= NGHTTP2_DATA_FLAG_EOF;
    }
    return (ssize_t)take;
}

static inline nghttp2_nv peer_nv(const char *name, const char *value)
{
    return (nghttp2_nv){.name = (uint8_t *)(uintptr_t)name,
                        .value = (uint8_t *)(uintptr_t)value,
                        .namelen = strlen(name),
                        .valuelen = strlen(value)};
}

/* Start a call by submitting only its headers. The name and value pairs in @more (NULL-terminated,
 * may be NULL) replace or extend the default headers. */
static inline struct peer_call *peer_start(struct peer *peer, const char *path,
                                           const char *const *more)
{
    nghttp2_nv nv[32];
    size_t count = 0;
    struct peer_call *call;
    nghttp2_data_provider provider = {.read_callback = peer_read_body};

    assert_in_range(peer->call_count, 0, PEER_CALLS_MAX - 1);
    call = &peer->calls[peer->call_count];
    nv[count++] = peer_nv(":method", "POST");
    nv[count++] = peer_nv(":scheme", "http");
    nv[count++] = peer_nv(":path", path);
    nv[count++] = peer_nv(":authority", "test");
    nv[count++] = peer_nv("content-type", "application/grpc");
    nv[count++] = peer_nv("te", "trailers");
    for (; more != NULL && more[0] != NULL; more += 2) {
        bool replaced = false;

        for (size_t i = 0; i < count; i++) {
            if (strcmp((const char *)nv[i].name, more[0]) == 0) {
                nv[i] = peer_nv(more[0], more[1]);
                replaced = true;
            }
        }
        if (!replaced) {
            nv[count++] = peer_nv(more[0], more[1]);
        }
    }
    provider.source.ptr = call;
    call->grpc_status = -1;
    call->stream_id = nghttp2_submit_request(peer->session, NULL, nv, count, &provider, NULL);
    assert_true(call->stream_id > 0);
    peer->call_count++;
    return call;
}

static inline void peer_body(struct peer *peer, struct peer_call *call, const void *bytes,
                             size_t length, bool ends)
{
    assert_true(buf_append(&call->body, bytes, length));
    call->body_ends = ends;
    /* Fails if the stream was not deferred, in which case nghttp2 reads the body anyway. */
    (void)nghttp2_session_resume_data(peer->session, call->stream_id);
}

static inline void peer_message(struct peer *peer, struct peer_call *call, const void *bytes,
                                size_t length, bool ends)
{
    uint8_t prefix[RPC_PREFIX_BYTES];

    rpc_prefix_put(prefix, length);
    assert_true(buf_append(&call->body, prefix, sizeof(prefix)));
    peer_body(peer, call, bytes, length, ends);
}

/* Submit a complete unary request. */
static inline struct peer_call *peer_unary(struct peer *peer, const char *path, const char *text)
{
    struct peer_call *call = peer_start(peer, path, NULL);

    peer_message(peer, call, text, strlen(text), true);
    return call;
}

static inline void assert_status(struct peer *peer, struct peer_call *call, enum alx_code code)
{
    PEER_WAIT(peer, call->closed || peer->lost);
    assert_int_equal(call->http_status, 200);
    assert_int_equal(call->grpc_status, code);
}

#endif
