/* SASL PLAIN, impersonation rules, and a server's registry of authenticated channels. */
#include "server_peer.h"

#include <semaphore.h>
#include <signal.h>
#include <stdatomic.h>

#include "alluxio/sasl_server.pb-c.h"
#include "common/base/pool.h"
#include "common/rpc/server/auth.h"
#include "common/rpc/server/auth_internal.h"

#define ID_1 "11111111-2222-3333-4444-555555555555"
#define ID_2 "AAAAAAAA-bbbb-cccc-dddd-eeeeeeeeeeee"
#define PURGE_MS 3600000u

/* --- Without a server --- */

static enum alx_code parse(const char *bytes, size_t length, struct auth_plain *plain)
{
    static char buffer[1024];
    struct alx_error err;
    enum alx_code code = auth_plain_parse((const uint8_t *)bytes, length, buffer, plain, &err);

    if (code != ALX_OK) {
        assert_memory_equal(err.message, "Plain authentication failed: ", 29);
    }
    return code;
}

static void plain_is_two_users_and_a_password(void **state)
{
    struct auth_plain plain;

    (void)state;
    assert_int_equal(parse("\0alice\0noPassword", 17, &plain), ALX_OK);
    assert_string_equal(plain.authzid, "alice");
    assert_string_equal(plain.authcid, "alice");
    assert_string_equal(plain.password, "noPassword");
    assert_int_equal(parse("bob\0alice\0pw", 12, &plain), ALX_OK);
    assert_string_equal(plain.authzid, "bob");
    assert_string_equal(plain.authcid, "alice");
}

static void truncated_or_malformed_plain_is_unauthenticated(void **state)
{
    static const char whole[] = "bob\0alice\0p";
    char long_user[AUTH_USER_MAX_BYTES + 8] = {0};
    struct auth_plain plain;

    (void)state;
    for (size_t prefix_bytes = 0; prefix_bytes < sizeof(whole) - 1; prefix_bytes++) {
        assert_int_equal(parse(whole, prefix_bytes, &plain), ALX_UNAUTHENTICATED);
    }
    assert_int_equal(parse("\0\0pw", 4, &plain), ALX_UNAUTHENTICATED);
    assert_int_equal(parse("\0alice\0", 7, &plain), ALX_UNAUTHENTICATED);
    assert_int_equal(parse("\0al\nice\0pw", 10, &plain), ALX_UNAUTHENTICATED);
    memset(long_user + 1, 'u', AUTH_USER_MAX_BYTES);
    memcpy(long_user + 1 + AUTH_USER_MAX_BYTES, "\0p", 2);
    assert_int_equal(parse(long_user, AUTH_USER_MAX_BYTES + 3, &plain), ALX_OK);
    memcpy(long_user + 1 + AUTH_USER_MAX_BYTES, "u\0p", 3);
    assert_int_equal(parse(long_user, AUTH_USER_MAX_BYTES + 4, &plain), ALX_UNAUTHENTICATED);
}

static void channel_ids_are_uuids(void **state)
{
    (void)state;
    assert_true(auth_channel_id_valid(ID_1, 36));
    assert_true(auth_channel_id_valid(ID_2, 36));
    assert_false(auth_channel_id_valid(ID_1, 35));
    assert_false(auth_channel_id_valid("11111111-2222-3333-4444-55555555555g", 36));
    assert_false(auth_channel_id_valid("111111111222-3333-4444-555555555555a", 36));
}

static struct conf *conf_of(const char *const *overrides, size_t count)
{
    struct conf_args args = {.overrides = (const char **)(uintptr_t)overrides,
                             .override_count = count};
    struct conf *conf = NULL;
    struct alx_error err;

    assert_int_equal(conf_load(&args, &conf, &err), ALX_OK);
    return conf;
}

static void impersonation_follows_the_rules_of_the_connecting_user(void **state)
{
    static const char *const overrides[] = {
        "alluxio.master.security.impersonation.hdfs.users=bob, carol",
        "alluxio.master.security.impersonation.root.users=*",
        "alluxio.master.security.impersonation.svc.groups=staff",
        "alluxio.master.security.impersonation.any.groups=*",
    };
    static const struct {
        const char *authcid, *authzid;
        enum auth_verdict verdict;
    } rows[] = {
        {"hdfs", "hdfs", AUTH_ALLOWED},  {"hdfs", "bob", AUTH_ALLOWED},
        {"hdfs", "carol", AUTH_ALLOWED}, {"hdfs", "car", AUTH_DENIED},
        {"hdfs", "eve", AUTH_DENIED},    {"root", "eve", AUTH_ALLOWED},
        {"svc", "eve", AUTH_ASK_GROUPS}, {"any", "eve", AUTH_ALLOWED},
        {"eve", "bob", AUTH_DENIED},     {"e v=e,*", "bob", AUTH_DENIED},
        {"", "bob", AUTH_DENIED},        {"a.users", "bob", AUTH_DENIED},
    };
    struct conf *conf = conf_of(overrides, sizeof(overrides) / sizeof(overrides[0]));

    (void)state;
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        struct auth_plain plain = {rows[i].authzid, rows[i].authcid, "p"};

        assert_int_equal(auth_plain_judge(conf, &plain), rows[i].verdict);
    }
    conf_free(conf);
}

static void groups_come_from_the_system_or_are_the_user_itself(void **state)
{
    static const char *const shell[] = {
        "alluxio.master.security.impersonation.svc.groups=root,no-such-group"};
    static const char *const identity[] = {
        "alluxio.master.security.impersonation.svc.groups=eve",
        "alluxio.security.group.mapping.class="
        "alluxio.security.group.provider.IdentityUserGroupsMapping"};
    struct auth_plain root = {"root", "svc", "p"}, eve = {"eve", "svc", "p"};
    struct conf *conf = conf_of(shell, 1);

    (void)state;
    assert_true(auth_plain_groups_allow(conf, &root));
    assert_false(auth_plain_groups_allow(conf, &eve));
    conf_free(conf);
    conf = conf_of(identity, 2);
    assert_false(auth_plain_groups_allow(conf, &root));
    assert_true(auth_plain_groups_allow(conf, &eve));
    conf_free(conf);
}

static void a_type_without_provider_is_refused(void **state)
{
    static const char *const overrides[] = {"alluxio.security.authentication.type=CUSTOM"};
    struct conf *conf = conf_of(overrides, 1);
    struct rpc_auth *auth = NULL;
    struct alx_error err;

    (void)state;
    assert_int_equal(rpc_auth_new(conf, &auth, &err), ALX_INVALID_ARGUMENT);
    conf_free(conf);
    rpc_auth_free(NULL);
}

/* --- With a server --- */

static struct conf *conf;
static struct rpc_auth *auth;
static struct rpc_server *server;
static uint16_t port;
static struct pool *check_pool;
static sem_t check_permits; /* each caller check waits for one */
static atomic_uint server_calls;

static bool is_known_server(void *context, const char *user)
{
    (void)context;
    return strcmp(user, "master") == 0;
}

static enum alx_code check_server(void *context, const char *user, const char *method,
                                  struct alx_error *err)
{
    (void)context;
    (void)method;
    while (sem_wait(&check_permits) != 0) {
    }
    return strcmp(user, "worker") == 0 ? ALX_OK : alx_fail(err, ALX_PERMISSION_DENIED, "no");
}

static void echo_for_servers(void *service, struct rpc_call *call, struct rpc_bytes request)
{
    (void)service;
    server_calls++;
    rpc_call_reply_bytes(call, request);
}

static void reply_with_user(void *service, struct rpc_call *call, struct rpc_bytes request)
{
    const char *user = rpc_call_user(call);

    (void)service;
    (void)request;
    rpc_call_reply_bytes(call, (struct rpc_bytes){(const uint8_t *)user, strlen(user)});
}

static const struct rpc_method methods[] = {
    {.path = "/t.T/Server", .caller = RPC_CALLER_SERVER, .on_unary = echo_for_servers},
    {.path = "/t.T/User", .caller = RPC_CALLER_USER, .on_unary = reply_with_user},
    {.path = "/t.T/Open", .caller = RPC_CALLER_ANYONE, .on_unary = reply_with_user},
    {.path = NULL},
};

static int setup(void **state)
{
    static const char *const overrides[] = {
        "alluxio.security.stale.channel.purge.interval=3600000ms"};
    struct rpc_server_options options = {.name = "auth-test", .loops = 2};
    struct rpc_address address = {.host = "127.0.0.1"};
    struct alx_error err;

    (void)state;
    conf = conf_of(overrides, 1);
    assert_int_equal(rpc_auth_new(conf, &auth, &err), ALX_OK);
    assert_int_equal(pool_new("checks", 1, 16, &check_pool, &err), ALX_OK);
    assert_int_equal(sem_init(&check_permits, 0, 0), 0);
    server_calls = 0;
    options.auth = auth;
    options.servers = (struct rpc_server_check){
        .is_known = is_known_server, .check = check_server, .pool = check_pool};
    assert_int_equal(rpc_server_new(&options, &server, &err), ALX_OK);
    rpc_server_add(server, methods, NULL);
    rpc_auth_add_service(auth, server);
    assert_int_equal(rpc_server_listen(server, &address, &port, &err), ALX_OK);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    rpc_server_stop(server, 0);
    pool_free(check_pool);
    assert_int_equal(sem_destroy(&check_permits), 0);
    rpc_server_free(server);
    rpc_auth_free(auth);
    conf_free(conf);
    return 0;
}

/* Authenticate channel @id as @user. The returned stream stays open. */
static struct peer_call *login(struct peer *peer, const char *id, const char *user)
{
    Alluxio__Grpc__Sasl__SaslMessage message = ALLUXIO__GRPC__SASL__SASL_MESSAGE__INIT;
    struct peer_call *call =
        peer_start(peer, "/alluxio.grpc.sasl.SaslAuthenticationService/authenticate", NULL);
    char plain[300];
    uint8_t packed[1024];
    int length = snprintf(plain, sizeof(plain), "%c%s%cnoPassword", 0, user, 0);

    message.has_messagetype = 1;
    message.has_message = 1;
    message.message.data = (uint8_t *)plain;
    message.message.len = (size_t)length;
    message.clientid = (char *)(uintptr_t)id;
    message.has_authenticationscheme = 1;
    message.authenticationscheme = ALLUXIO__GRPC__SASL__CHANNEL_AUTHENTICATION_SCHEME__SIMPLE;
    peer_message(peer, call, packed, alluxio__grpc__sasl__sasl_message__pack(&message, packed),
                 false);
    PEER_WAIT(peer, call->data.length_bytes > 0 || call->closed);
    return call;
}

static void assert_success(const struct peer_call *call)
{
    assert_int_equal(call->data.length_bytes, 7);
    assert_memory_equal(call->data.data, "\0\0\0\0\2\x08\x01", 7);
    assert_false(call->closed);
}

static struct peer_call *call_method(struct peer *peer, const char *path, const char *id)
{
    const char *const more[] = {"channel-id", id, NULL};
    struct peer_call *call = peer_start(peer, path, id != NULL ? more : NULL);

    peer_message(peer, call, "", 0, true);
    PEER_WAIT(peer, call->closed);
    return call;
}

static void assert_user(const struct peer_call *call, const char *user)
{
    assert_int_equal(call->grpc_status, ALX_OK);
    assert_int_equal(call->data.length_bytes, 5 + strlen(user));
    assert_memory_equal(call->data.data + 5, user, strlen(user));
}

static void a_channel_lives_as_long_as_its_stream(void **state)
{
    struct peer *peer = peer_new(port);
    struct peer_call *stream = login(peer, ID_1, "alice");

    (void)state;
    assert_success(stream);
    assert_user(call_method(peer, "/t.T/User", ID_1), "alice");
    assert_user(call_method(peer, "/t.T/Open", ID_1), "alice");
    assert_user(call_method(peer, "/t.T/Open", ID_2), "");
    assert_user(call_method(peer, "/t.T/Open", NULL), "");
    assert_int_equal(call_method(peer, "/t.T/User", NULL)->grpc_status, ALX_UNAUTHENTICATED);
    assert_int_equal(call_method(peer, "/t.T/User", ID_2)->grpc_status, ALX_UNAUTHENTICATED);
    assert_int_equal(call_method(peer, "/t.T/User", "x")->grpc_status, ALX_UNAUTHENTICATED);
    peer_body(peer, stream, "", 0, true);
    assert_status(peer, stream, ALX_OK);
    assert_int_equal(call_method(peer, "/t.T/User", ID_1)->grpc_status, ALX_UNAUTHENTICATED);
    peer_free(peer);
}

static void channels_of_one_connection_keep_their_users(void **state)
{
    struct peer *peer = peer_new(port);

    (void)state;
    assert_success(login(peer, ID_1, "alice"));
    assert_success(login(peer, ID_2, "bob"));
    for (unsigned i = 0; i < 10; i++) {
        assert_user(call_method(peer, "/t.T/User", ID_1), "alice");
        assert_user(call_method(peer, "/t.T/User", ID_2), "bob");
    }
    peer_free(peer);
}

static void duplicate_channel_id_ends_the_first_channel(void **state)
{
    struct peer *peer = peer_new(port);
    struct peer_call *first = login(peer, ID_1, "alice");
    struct peer_call *second = login(peer, ID_1, "mallory");

    (void)state;
    assert_status(peer, second, ALX_INTERNAL);
    assert_status(peer, first, ALX_OK);
    assert_int_equal(call_method(peer, "/t.T/User", ID_1)->grpc_status, ALX_UNAUTHENTICATED);
    assert_success(login(peer, ID_1, "alice"));
    assert_user(call_method(peer, "/t.T/User", ID_1), "alice");
    peer_free(peer);
}

static void idle_channels_are_purged_and_their_streams_end(void **state)
{
    struct peer *peer = peer_new(port);
    struct peer_call *stream = login(peer, ID_1, "alice");
    uint64_t now_ms = clock_mono_ms(clock_real());

    (void)state;
    assert_success(stream);
    rpc_auth_purge(auth, now_ms + PURGE_MS / 2);
    assert_user(call_method(peer, "/t.T/User", ID_1), "alice");
    rpc_auth_purge(auth, now_ms + 2 * PURGE_MS);
    assert_status(peer, stream, ALX_OK);
    assert_int_equal(call_method(peer, "/t.T/User", ID_1)->grpc_status, ALX_UNAUTHENTICATED);
    peer_free(peer);
}

static void a_second_message_ends_the_stream(void **state)
{
    struct peer *peer = peer_new(port);
    struct peer_call *stream = login(peer, ID_1, "alice");

    (void)state;
    assert_success(stream);
    peer_message(peer, stream, "", 0, false);
    assert_status(peer, stream, ALX_UNAUTHENTICATED);
    assert_int_equal(call_method(peer, "/t.T/User", ID_1)->grpc_status, ALX_UNAUTHENTICATED);
    peer_free(peer);
}

static void a_stream_without_message_ends_quietly(void **state)
{
    struct peer *peer = peer_new(port);
    struct peer_call *stream =
        peer_start(peer, "/alluxio.grpc.sasl.SaslAuthenticationService/authenticate", NULL);

    (void)state;
    peer_body(peer, stream, "", 0, true);
    assert_status(peer, stream, ALX_OK);
    peer_free(peer);
}

/* Send a whole request and return once the server has read it. */
static struct peer_call *start_server_call(struct peer *peer, const char *id)
{
    const char *const more[] = {"channel-id", id, NULL};
    struct peer_call *call = peer_start(peer, "/t.T/Server", more);

    peer_message(peer, call, "body", 4, true);
    assert_int_equal(call_method(peer, "/t.T/Open", NULL)->grpc_status, ALX_OK);
    return call;
}

static void a_request_waits_for_the_caller_check(void **state)
{
    struct peer *peer = peer_new(port);
    struct peer_call *allowed, *refused;

    (void)state;
    assert_success(login(peer, ID_1, "worker"));
    assert_success(login(peer, ID_2, "alice"));
    allowed = start_server_call(peer, ID_1);
    refused = start_server_call(peer, ID_2);
    assert_int_equal(server_calls, 0);
    assert_int_equal(sem_post(&check_permits), 0);
    assert_int_equal(sem_post(&check_permits), 0);
    assert_status(peer, refused, ALX_PERMISSION_DENIED);
    assert_status(peer, allowed, ALX_OK);
    assert_user(allowed, "body");
    assert_int_equal(server_calls, 1);
    peer_free(peer);
}

static void a_known_server_is_not_checked(void **state)
{
    struct peer *peer = peer_new(port);

    (void)state;
    assert_success(login(peer, ID_1, "master"));
    assert_int_equal(call_method(peer, "/t.T/Server", ID_1)->grpc_status, ALX_OK);
    peer_free(peer);
}

static void a_call_that_ends_during_the_caller_check_is_not_handled(void **state)
{
    const char *const short_deadline[] = {"channel-id", ID_1, "grpc-timeout", "1m", NULL};
    struct peer *peer = peer_new(port);
    struct peer_call *call;

    (void)state;
    assert_success(login(peer, ID_1, "worker"));
    call = peer_start(peer, "/t.T/Server", short_deadline);
    peer_message(peer, call, "body", 4, true);
    assert_status(peer, call, ALX_DEADLINE_EXCEEDED);
    call = start_server_call(peer, ID_1); /* checked after the first one */
    assert_int_equal(sem_post(&check_permits), 0);
    assert_int_equal(sem_post(&check_permits), 0);
    assert_status(peer, call, ALX_OK);
    assert_int_equal(server_calls, 1);
    (void)start_server_call(peer, ID_1);
    peer_free(peer); /* the teardown waits until this call is freed */
    assert_int_equal(sem_post(&check_permits), 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(plain_is_two_users_and_a_password),
        cmocka_unit_test(truncated_or_malformed_plain_is_unauthenticated),
        cmocka_unit_test(channel_ids_are_uuids),
        cmocka_unit_test(impersonation_follows_the_rules_of_the_connecting_user),
        cmocka_unit_test(groups_come_from_the_system_or_are_the_user_itself),
        cmocka_unit_test(a_type_without_provider_is_refused),
        TEST(a_channel_lives_as_long_as_its_stream),
        TEST(channels_of_one_connection_keep_their_users),
        TEST(duplicate_channel_id_ends_the_first_channel),
        TEST(idle_channels_are_purged_and_their_streams_end),
        TEST(a_second_message_ends_the_stream),
        TEST(a_stream_without_message_ends_quietly),
        TEST(a_request_waits_for_the_caller_check),
        TEST(a_known_server_is_not_checked),
        TEST(a_call_that_ends_during_the_caller_check_is_not_handled),
    };

    (void)signal(SIGPIPE, SIG_IGN);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
