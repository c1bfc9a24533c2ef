/* A small server built on common/rpc/server/server.h, for tests/e2e/test_grpc_server.py and for
 * benchmarks. Messages are plain bytes. Prints "port <n>" when ready, and exits at the end of
 * standard input. */
#include <inttypes.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

#include "common/base/assert.h"
#include "common/base/daemon.h"
#include "common/base/log.h"
#include "common/base/pool.h"
#include "common/rpc/server/auth.h"

#define QUEUE_MAX_BYTES (4u << 20)

static struct pool *pool;
static int data_file;              /* FILE_BYTES of a known pattern */
static const uint8_t *data_memory; /* data_file, mapped */
#define FILE_BYTES (64u << 20)
static _Atomic unsigned released, cancelled;

static uint8_t pattern(uint64_t offset)
{
    return (uint8_t)(offset * 31 + (offset >> 12));
}

static void fail_text(struct rpc_call *call, enum alx_code code, const char *text)
{
    struct alx_error err;

    (void)alx_fail(&err, code, "%s", text);
    rpc_call_fail(call, &err);
}

/* Parse up to @max decimal numbers from a request. Return their count. */
static unsigned parse_numbers(struct rpc_bytes request, uint64_t *out, unsigned max)
{
    char text[256];
    char *at = text;
    unsigned count = 0;

    if (request.length_bytes >= sizeof(text)) {
        return 0;
    }
    memcpy(text, request.data, request.length_bytes);
    text[request.length_bytes] = '\0';
    while (count < max && *at != '\0') {
        out[count++] = strtoull(at, &at, 10);
        at += strspn(at, " ");
    }
    return count;
}

/* --- Unary --- */

static void unary(void *service, struct rpc_call *call, struct rpc_bytes request)
{
    (void)service;
    rpc_call_reply_bytes(call, request);
}

static void user(void *service, struct rpc_call *call, struct rpc_bytes request)
{
    char *text =
        arena_printf(rpc_call_arena(call), "%s|%s", rpc_call_user(call), rpc_call_peer(call));

    (void)service;
    (void)request;
    ALX_ASSERT(text != NULL);
    rpc_call_reply_bytes(call, (struct rpc_bytes){(uint8_t *)text, strlen(text)});
}

/* Fail the call as the request specifies: "<code> <text>". */
static void fail(void *service, struct rpc_call *call, struct rpc_bytes request)
{
    char text[1024];
    char *rest;
    long code;

    (void)service;
    (void)snprintf(text, sizeof(text), "%.*s", (int)request.length_bytes,
                   (const char *)request.data);
    code = strtol(text, &rest, 10);
    fail_text(call, (enum alx_code)code, rest + (*rest == ' '));
}

struct pooled {
    struct pool_job job;
    struct rpc_call *call;
    struct rpc_bytes request;
    bool slow;
};

/* Simulate a handler that waits, checking rpc_call_cancelled() between steps. */
static void run_pooled(struct pool_job *job)
{
    struct pooled *pooled = container_of(job, struct pooled, job);
    uint64_t delay_ms = 0;

    if (pooled->slow) {
        (void)parse_numbers(pooled->request, &delay_ms, 1);
        for (; delay_ms > 0 && !rpc_call_cancelled(pooled->call); delay_ms--) {
            (void)nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
        }
    }
    if (rpc_call_cancelled(pooled->call)) {
        atomic_fetch_add(&cancelled, 1);
    }
    rpc_call_reply_bytes(pooled->call, pooled->request);
    free(pooled);
}

static void submit_to_pool(struct rpc_call *call, struct rpc_bytes request, bool slow)
{
    struct pooled *pooled = calloc(1, sizeof(*pooled));
    struct alx_error err;

    ALX_ASSERT(pooled != NULL);
    *pooled =
        (struct pooled){.job.run = run_pooled, .call = call, .request = request, .slow = slow};
    if (pool_submit(pool, &pooled->job, &err) != ALX_OK) {
        rpc_call_fail(call, &err);
        free(pooled);
    }
}

static void pooled_unary(void *service, struct rpc_call *call, struct rpc_bytes request)
{
    (void)service;
    submit_to_pool(call, request, false);
}

static void slow_unary(void *service, struct rpc_call *call, struct rpc_bytes request)
{
    (void)service;
    submit_to_pool(call, request, true);
}

static void counts(void *service, struct rpc_call *call, struct rpc_bytes request)
{
    char *text = arena_printf(rpc_call_arena(call), "%u %u", atomic_load(&released),
                              atomic_load(&cancelled));

    (void)service;
    (void)request;
    ALX_ASSERT(text != NULL);
    rpc_call_reply_bytes(call, (struct rpc_bytes){(uint8_t *)text, strlen(text)});
}

/* --- Server streams: "<count> <bytes> [<mode>]" --- */

enum producer_mode { COPY, FROM_FILE, FROM_MEMORY, CUT_FILE };

struct producer {
    uint64_t left, bytes, mode, offset;
    uint8_t *memory;
    bool started, pausing;
};

static void count_release(void *context)
{
    (void)context;
    atomic_fetch_add(&released, 1);
}

static void send_one(struct rpc_call *call, struct producer *producer)
{
    struct rpc_bytes head = {(const uint8_t *)"head", 4};
    uint64_t offset = producer->offset % (FILE_BYTES - producer->bytes + 1);

    switch (producer->mode) {
    case FROM_FILE:
        rpc_call_send_file(call, head,
                           (struct rpc_file_part){.fd = data_file,
                                                  .offset_bytes = offset,
                                                  .length_bytes = producer->bytes,
                                                  .release = count_release});
        producer->offset += producer->bytes;
        break;
    case CUT_FILE:
        rpc_call_send_file(call, head,
                           (struct rpc_file_part){.fd = data_file,
                                                  .offset_bytes = FILE_BYTES - 1,
                                                  .length_bytes = producer->bytes,
                                                  .release = count_release});
        break;
    case FROM_MEMORY:
        rpc_call_send_memory(call, head,
                             (struct rpc_memory_part){.data = data_memory,
                                                      .length_bytes = producer->bytes,
                                                      .release = count_release});
        break;
    case COPY:
    default:
        rpc_call_send_bytes(call, (struct rpc_bytes){producer->memory, producer->bytes});
        break;
    }
}

static void produce(struct rpc_call *call)
{
    struct producer *producer = rpc_call_state(call);

    while (producer->left > 0) {
        if (rpc_call_queued_bytes(call) > QUEUE_MAX_BYTES) {
            return; /* continues in on_writable */
        }
        send_one(call, producer);
        producer->left--;
    }
    rpc_call_finish(call);
}

static void stream_start(void *service, struct rpc_call *call)
{
    (void)service;
    (void)call;
}

static void stream_message(void *service, struct rpc_call *call, struct rpc_bytes message)
{
    struct producer *producer = arena_zalloc(rpc_call_arena(call), sizeof(*producer));
    uint64_t values[3] = {0};

    (void)service;
    ALX_ASSERT(producer != NULL);
    if (rpc_call_state(call) != NULL || parse_numbers(message, values, 3) < 2 ||
        values[1] > FILE_BYTES) {
        fail_text(call, ALX_INVALID_ARGUMENT, "count bytes [mode]");
        return;
    }
    producer->left = values[0];
    producer->bytes = values[1];
    producer->mode = values[2];
    producer->memory = arena_alloc(rpc_call_arena(call), values[1] + 1);
    ALX_ASSERT(producer->memory != NULL);
    for (uint64_t i = 0; i < values[1]; i++) {
        producer->memory[i] = pattern(i);
    }
    rpc_call_set_state(call, producer);
    produce(call);
}

static void stream_writable(void *service, struct rpc_call *call)
{
    (void)service;
    produce(call);
}

static void finish_cancelled(void *service, struct rpc_call *call)
{
    (void)service;
    atomic_fetch_add(&cancelled, 1);
    rpc_call_finish(call);
}

/* --- Client streams: the reply is "<messages> <bytes>" --- */

struct sum {
    uint64_t messages, bytes;
};

static void sum_start(void *service, struct rpc_call *call)
{
    struct sum *sum = arena_zalloc(rpc_call_arena(call), sizeof(*sum));

    (void)service;
    ALX_ASSERT(sum != NULL);
    rpc_call_set_state(call, sum);
}

static void sum_message(void *service, struct rpc_call *call, struct rpc_bytes message)
{
    struct sum *sum = rpc_call_state(call);

    (void)service;
    sum->messages++;
    sum->bytes += message.length_bytes;
}

static void manual_message(void *service, struct rpc_call *call, struct rpc_bytes message)
{
    sum_message(service, call, message);
    rpc_call_consume(call, message.length_bytes);
}

static void sum_end(void *service, struct rpc_call *call)
{
    struct sum *sum = rpc_call_state(call);
    char text[64];
    int length = snprintf(text, sizeof(text), "%" PRIu64 " %" PRIu64, sum->messages, sum->bytes);

    (void)service;
    rpc_call_reply_bytes(call, (struct rpc_bytes){(uint8_t *)text, (size_t)length});
}

static void early_message(void *service, struct rpc_call *call, struct rpc_bytes message)
{
    (void)service;
    (void)message;
    fail_text(call, ALX_FAILED_PRECONDITION, "enough");
}

/* --- Bidirectional streams: every message is echoed --- */

static void echo_message(void *service, struct rpc_call *call, struct rpc_bytes message)
{
    (void)service;
    rpc_call_send_bytes(call, message);
}

static void echo_end(void *service, struct rpc_call *call)
{
    (void)service;
    rpc_call_finish(call);
}

static const struct rpc_method methods[] = {
    {.path = "/echo.Echo/Unary", .on_unary = unary},
    {.path = "/echo.Echo/Open", .caller = RPC_CALLER_ANYONE, .on_unary = user},
    {.path = "/echo.Echo/User", .on_unary = user},
    {.path = "/echo.Echo/Fail", .on_unary = fail},
    {.path = "/echo.Echo/Pooled", .on_unary = pooled_unary},
    {.path = "/echo.Echo/Slow", .on_unary = slow_unary},
    {.path = "/echo.Echo/Counts", .caller = RPC_CALLER_ANYONE, .on_unary = counts},
    {.path = "/echo.Echo/ServerStream",
     .on_start = stream_start,
     .on_message = stream_message,
     .on_writable = stream_writable,
     .on_cancel = finish_cancelled},
    {.path = "/echo.Echo/ClientStream",
     .on_start = sum_start,
     .on_message = sum_message,
     .on_half_close = sum_end,
     .on_cancel = finish_cancelled},
    {.path = "/echo.Echo/Manual",
     .flags = RPC_METHOD_MANUAL_WINDOW,
     .on_start = sum_start,
     .on_message = manual_message,
     .on_half_close = sum_end,
     .on_cancel = finish_cancelled},
    {.path = "/echo.Echo/Early",
     .on_start = sum_start,
     .on_message = early_message,
     .on_cancel = finish_cancelled},
    {.path = "/echo.Echo/Bidi",
     .on_start = stream_start,
     .on_message = echo_message,
     .on_half_close = echo_end,
     .on_cancel = finish_cancelled},
    {.path = NULL},
};

static const struct rpc_service_version versions[] = {{1, 2}, {17, 1}, {0, 0}};

static void make_file(void)
{
    static uint8_t block[1 << 20];

    data_file = memfd_create("echo", MFD_CLOEXEC);
    ALX_ASSERT(data_file >= 0);
    for (uint64_t at = 0; at < FILE_BYTES; at += sizeof(block)) {
        for (size_t i = 0; i < sizeof(block); i++) {
            block[i] = pattern(at + i);
        }
        ALX_ASSERT(write(data_file, block, sizeof(block)) == (ssize_t)sizeof(block));
    }
    data_memory = mmap(NULL, FILE_BYTES, PROT_READ, MAP_SHARED, data_file, 0);
    ALX_ASSERT(data_memory != MAP_FAILED);
}

struct arguments {
    struct rpc_server_options options;
    const char *unix_path;
    uint16_t port;
    bool authenticate;
};

static bool parse_arguments(int argc, char **argv, struct arguments *out)
{
    for (int i = 1; i < argc; i++) {
        const char *value = i + 1 < argc ? argv[i + 1] : NULL;

        if (strcmp(argv[i], "--auth") == 0) {
            out->authenticate = true;
            continue;
        }
        if (value == NULL) {
            return false;
        }
        if (strcmp(argv[i], "--port") == 0) {
            out->port = (uint16_t)atoi(value);
        } else if (strcmp(argv[i], "--unix") == 0) {
            out->unix_path = value;
        } else if (strcmp(argv[i], "--loops") == 0) {
            out->options.loops = (unsigned)atoi(value);
        } else if (strcmp(argv[i], "--message-max") == 0) {
            out->options.message_max_bytes = (size_t)atol(value);
        } else if (strcmp(argv[i], "--connections-max") == 0) {
            out->options.connections_max = (unsigned)atoi(value);
        } else if (strcmp(argv[i], "--keepalive-ms") == 0) {
            out->options.keepalive_ms = out->options.keepalive_timeout_ms = (uint32_t)atoi(value);
        } else {
            return false;
        }
        i++;
    }
    return true;
}

static int die(const struct alx_error *err)
{
    (void)fprintf(stderr, "rpc_echo_server: %s\n", err->message);
    return 1;
}

/* Wait for the end of standard input, which comes however the test harness exits. */
static void wait_for_eof(void)
{
    char byte;

    while (read(STDIN_FILENO, &byte, 1) > 0) {
    }
}

int main(int argc, char **argv)
{
    struct arguments arguments = {.options.name = "echo"};
    struct rpc_address address = {.host = "127.0.0.1"};
    struct rpc_server *server = NULL;
    struct rpc_auth *auth = NULL;
    struct conf_args conf_args;
    struct conf *conf = NULL;
    struct alx_error err;
    uint16_t port = 0;

    if (conf_parse_args(&argc, argv, &conf_args, &err) != ALX_OK) {
        return die(&err);
    }
    if (!parse_arguments(argc, argv, &arguments)) {
        (void)fprintf(stderr, "rpc_echo_server [-Dkey=value] [--auth] [--port n] [--unix path] "
                              "[--loops n] [--message-max bytes] [--connections-max n] "
                              "[--keepalive-ms n]\n");
        return 2;
    }
    make_file();
    if (pool_new("echo", 16, 100000, &pool, &err) != ALX_OK ||
        conf_load(&conf_args, &conf, &err) != ALX_OK) {
        return die(&err);
    }
    if (arguments.authenticate && rpc_auth_new(conf, &auth, &err) != ALX_OK) {
        return die(&err);
    }
    arguments.options.auth = auth;
    if (rpc_server_new(&arguments.options, &server, &err) != ALX_OK) {
        return die(&err);
    }
    rpc_server_add(server, methods, NULL);
    rpc_version_add_service(server, versions);
    if (auth != NULL) {
        rpc_auth_add_service(auth, server);
    }
    address.port = arguments.port;
    if (rpc_server_listen(server, &address, &port, &err) != ALX_OK) {
        return die(&err);
    }
    address.unix_path = arguments.unix_path;
    if (address.unix_path != NULL && rpc_server_listen(server, &address, NULL, &err) != ALX_OK) {
        return die(&err);
    }
    (void)printf("port %u\n", port);
    (void)fflush(stdout);
    wait_for_eof();
    rpc_server_stop(server, 30000);
    rpc_server_free(server);
    rpc_auth_free(auth);
    pool_free(pool);
    conf_free(conf);
    free(conf_args.overrides);
    (void)close(data_file);
    return 0;
}
