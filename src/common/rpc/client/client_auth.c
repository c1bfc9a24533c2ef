/* SASL PLAIN for a channel (wire contract 1.4). One stream without `channel-id` carries one message
 * in each direction, and stays open as long as the server knows the channel.
 *
 *   NONE --auth_begin()--> RUNNING --SUCCESS--> DONE
 *     ^------- the stream ended, the connection is lost, UNAUTHENTICATED ------'
 *
 * Each authentication uses a new channel id. A server that has not yet noticed the end of the old
 * stream would reject the old id as a duplicate. */
#include <stdlib.h>
#include <string.h>

#include "alluxio/sasl_server.pb-c.h"
#include "common/base/assert.h"
#include "common/rpc/client/client_internal.h"

#define AUTH_PATH "/alluxio.grpc.sasl.SaslAuthenticationService/authenticate"
#define AUTH_REPLY_MAX_BYTES 65536u
#define PASSWORD "noPassword" /* what every Alluxio client without credentials sends */

struct auth_call {
    struct call call;
    struct alx_error error;
    struct rpc_reader reader;
    struct segment *message; /* to send */
    bool closing;            /* half-close after the message */
};

static struct auth_call *auth_of(struct call *call)
{
    return container_of(call, struct auth_call, call);
}

static enum alx_code handle_reply(struct auth_call *auth, struct rpc_bytes message,
                                  struct alx_error *err)
{
    struct rpc_channel *channel = auth->call.channel;
    Alluxio__Grpc__Sasl__SaslMessage *reply =
        alluxio__grpc__sasl__sasl_message__unpack(NULL, message.length_bytes, message.data);
    bool success;

    if (reply == NULL) {
        return alx_fail(err, ALX_INTERNAL, "the server's SaslMessage is malformed");
    }
    success = reply->has_messagetype &&
              reply->messagetype == ALLUXIO__GRPC__SASL__SASL_MESSAGE_TYPE__SUCCESS;
    alluxio__grpc__sasl__sasl_message__free_unpacked(reply, NULL);
    if (!success) {
        return alx_fail(err, ALX_UNAUTHENTICATED, "the server requires more than SASL PLAIN");
    }
    if (channel != NULL && channel->auth_state == AUTH_RUNNING) {
        channel->auth_state = AUTH_DONE;
        wheel_remove(&channel->auth->call.deadline);
        channel_pump(channel);
    }
    return ALX_OK;
}

static enum alx_code auth_data(struct call *call, struct rbuf *buf, const uint8_t *data,
                               size_t bytes, struct alx_error *err)
{
    struct auth_call *auth = auth_of(call);
    bool ready = true;

    (void)buf; /* messages are consumed immediately */
    conn_consume(call->conn, call->stream_id, bytes);
    while (bytes > 0) {
        struct rpc_bytes message;

        if (rpc_reader_next(&auth->reader, &data, &bytes, &message, &ready, err) != ALX_OK ||
            (ready && handle_reply(auth, message, err) != ALX_OK)) {
            return err->code;
        }
    }
    return ALX_OK;
}

static size_t auth_sendable(struct call *call, bool *out_last)
{
    const struct auth_call *auth = auth_of(call);

    *out_last = auth->closing;
    return auth->message == NULL ? 0 : auth->message->length_bytes - auth->message->sent_bytes;
}

static void auth_emit(struct call *call, struct conn *conn, size_t bytes)
{
    struct auth_call *auth = auth_of(call);

    if (bytes == 0) {
        return;
    }
    conn_out_copy(conn, auth->message->data + auth->message->sent_bytes, bytes);
    auth->message->sent_bytes += bytes;
    if (auth->message->sent_bytes == auth->message->length_bytes) {
        segment_unref(auth->message);
        auth->message = NULL;
    }
}

/* Calls that waited for this authentication end with its error. */
static void auth_end(struct call *call)
{
    struct auth_call *auth = auth_of(call);
    struct rpc_channel *channel = call->channel;
    bool running = channel != NULL && channel->auth_state == AUTH_RUNNING;

    if (channel != NULL) {
        channel->auth = NULL;
        channel->auth_state = AUTH_NONE;
        driven_pool_close(&channel->driven);
    }
    if (running) {
        struct alx_error *err = &auth->error;

        if (err->code == ALX_OK) {
            (void)alx_fail(err, ALX_UNAUTHENTICATED, "the server ended the authentication");
        } else if (err->code == ALX_UNIMPLEMENTED) {
            (void)alx_fail(err, ALX_UNAUTHENTICATED,
                           "authentication is disabled on the server: set "
                           "alluxio.security.authentication.type to NOSASL here too");
        } else if (err->code == ALX_DEADLINE_EXCEEDED) {
            (void)alx_fail_posix(err, ALX_UNAVAILABLE, ETIMEDOUT, "no answer within %u ms",
                                 call->timeout_ms);
        }
        (void)alx_wrap(err, "authenticating user %s with %s", channel->client->user,
                       channel->endpoint->name);
        channel_fail_waiting(channel, err);
    }
    rpc_reader_deinit(&auth->reader);
    segment_unref(auth->message);
    free(auth);
}

static const struct call_ops auth_ops = {
    .data = auth_data,
    .sendable = auth_sendable,
    .emit = auth_emit,
    .end = auth_end,
};

/* The first and only message; NULL: no memory. */
static struct segment *make_message(const struct rpc_channel *channel)
{
    Alluxio__Grpc__Sasl__SaslMessage message = ALLUXIO__GRPC__SASL__SASL_MESSAGE__INIT;
    const char *user = channel->client->user;
    size_t user_bytes = strlen(user);
    uint8_t plain[1 + USER_MAX_BYTES + sizeof(PASSWORD)];
    char id[UUID_BYTES];
    struct segment *segment;

    plain[0] = 0; /* no authorization id: act as the user itself */
    memcpy(plain + 1, user, user_bytes);
    plain[1 + user_bytes] = 0;
    memcpy(plain + 2 + user_bytes, PASSWORD, sizeof(PASSWORD) - 1);
    memcpy(id, channel->id, sizeof(id));
    message.has_messagetype = true;
    message.messagetype = ALLUXIO__GRPC__SASL__SASL_MESSAGE_TYPE__CHALLENGE;
    message.has_message = true;
    message.message.data = plain;
    message.message.len = 2 + user_bytes + sizeof(PASSWORD) - 1;
    message.clientid = id;
    message.has_authenticationscheme = true;
    message.authenticationscheme = ALLUXIO__GRPC__SASL__CHANNEL_AUTHENTICATION_SCHEME__SIMPLE;
    message.channelref = id;
    segment = segment_new(alluxio__grpc__sasl__sasl_message__get_packed_size(&message));
    if (segment != NULL) {
        (void)alluxio__grpc__sasl__sasl_message__pack(&message, segment->data + RPC_PREFIX_BYTES);
    }
    return segment;
}

void auth_begin(struct rpc_channel *channel)
{
    struct client_loop *cl = channel->endpoint->loop;
    struct auth_call *auth = calloc(1, sizeof(*auth));
    struct call *call;

    ALX_ASSERT(channel->auth_state == AUTH_NONE && channel->auth == NULL);
    if (auth == NULL) {
        struct alx_error err = {0};

        (void)alx_fail(&err, ALX_RESOURCE_EXHAUSTED, "no memory to authenticate");
        channel_fail_waiting(channel, &err);
        return;
    }
    call = &auth->call;
    call_init(call, &auth_ops, channel, AUTH_PATH, channel->client->auth_timeout_ms, &auth->error);
    call->is_auth = true;
    auth->reader.max_bytes = AUTH_REPLY_MAX_BYTES;
    uuid_new(channel->id);
    channel->auth = auth;
    channel->auth_epoch++;
    channel->auth_state = AUTH_RUNNING;
    auth->message = make_message(channel);
    if (auth->message == NULL) {
        (void)alx_fail(&auth->error, ALX_RESOURCE_EXHAUSTED, "no memory");
        call_end(call, NGHTTP2_NO_ERROR);
        return;
    }
    wheel_add(&cl->wheel, &call->deadline, client_loop_now_ms(cl) + call->timeout_ms);
    if (session_submit(channel->endpoint->conn, call, &auth->error) != ALX_OK) {
        call_end(call, NGHTTP2_NO_ERROR);
    }
}

/* Timeout: the server has not ended the stream that we half-closed. */
static void on_linger_timeout(struct wheel_timer *timer)
{
    struct call *call = container_of(timer, struct call, deadline);

    (void)alx_fail(call->error, ALX_CANCELLED, "not needed any more");
    call_end(call, NGHTTP2_CANCEL);
}

void auth_drop(struct rpc_channel *channel, enum auth_end how)
{
    struct client_loop *cl = channel->endpoint->loop;
    struct auth_call *auth = channel->auth;

    channel->auth_state = AUTH_NONE;
    channel->auth = NULL;
    if (auth == NULL) {
        return;
    }
    driven_pool_close(&channel->driven);
    auth->call.channel = NULL;
    wheel_remove(&auth->call.deadline);
    switch (how) {
    case AUTH_CANCEL:
        (void)alx_fail(&auth->error, ALX_CANCELLED, "not needed any more");
        call_end(&auth->call, NGHTTP2_CANCEL);
        break;
    case AUTH_CLOSE:
        auth->closing = true;
        auth->call.deadline.fire = on_linger_timeout;
        wheel_add(&cl->wheel, &auth->call.deadline,
                  client_loop_now_ms(cl) + channel->client->auth_timeout_ms);
        session_resume_call(&auth->call);
        break;
    case AUTH_LEAVE:
        break;
    }
}
