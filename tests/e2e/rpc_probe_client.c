/* A test client for src/common/rpc. Reads one command per line from standard input and prints one
 * result line for each. See commands[] at the end.
 *
 *   rpc_probe_client [-Dkey=value]... HOST:PORT|/unix/path rpc|streaming auth|open */
#include <inttypes.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "alluxio/version.pb-c.h"
#include "common/base/arena.h"
#include "common/base/crc32c.h"
#include "common/rpc/client/client.h"

#define ARGS_MAX 8
#define IN_FLIGHT_MAX 4096u
#define RECV_TIMEOUT_MS 20000u

static struct rpc_client *client;
static struct rpc_channel *channel;
static struct rpc_channel_options options;
static struct rpc_stream *held;

static uint64_t now_ms(void)
{
    struct timespec now;

    (void)clock_gettime(CLOCK_MONOTONIC, &now); /* cannot fail */
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

static void print_error(const struct alx_error *err)
{
    printf("%s %s\n", alx_code_name((int)err->code), err->message);
}

static uint8_t *pattern(size_t bytes)
{
    uint8_t *data = malloc(bytes + 1);

    for (size_t i = 0; data != NULL && i < bytes; i++) {
        data[i] = (uint8_t)(i * 7 + i / 251);
    }
    return data;
}

/* --- Unary --- */

struct call {
    struct rpc_request request;
    sem_t *done;
    size_t reply_bytes;
    uint32_t crc;
};

static void call_done(struct rpc_request *request)
{
    struct call *call = (struct call *)(void *)request;

    call->reply_bytes = request->reply.length_bytes;
    call->crc = crc32c(0, request->reply.data, request->reply.length_bytes);
    (void)sem_post(call->done);
}

/* unary PATH BYTES TIMEOUT_MS COUNT CANCEL_AFTER_MS (0: never) */
static void run_unary(char **args)
{
    size_t bytes = strtoul(args[1], NULL, 10);
    size_t count = strtoul(args[3], NULL, 10);
    uint64_t cancel_ms = strtoul(args[4], NULL, 10);
    uint8_t *data = pattern(bytes);
    struct call *calls = calloc(count, sizeof(*calls));
    struct alx_error worst = {0};
    size_t total = 0;
    uint32_t crc = 0;
    sem_t done;

    if (data == NULL || calls == NULL || count > IN_FLIGHT_MAX) {
        printf("too large\n");
        exit(1);
    }
    (void)sem_init(&done, 0, 0);
    for (size_t i = 0; i < count; i++) {
        calls[i].request.path = args[0];
        calls[i].request.message = (struct rpc_bytes){data, bytes};
        calls[i].request.timeout_ms = (uint32_t)strtoul(args[2], NULL, 10);
        calls[i].request.done = call_done;
        calls[i].done = &done;
        rpc_channel_call(channel, &calls[i].request);
    }
    if (cancel_ms > 0) {
        struct timespec wait = {.tv_sec = (time_t)(cancel_ms / 1000),
                                .tv_nsec = (long)(cancel_ms % 1000) * 1000000};

        (void)nanosleep(&wait, NULL);
        for (size_t i = 0; i < count; i++) {
            rpc_request_cancel(&calls[i].request);
        }
    }
    for (size_t i = 0; i < count; i++) {
        (void)sem_wait(&done);
    }
    for (size_t i = 0; i < count; i++) {
        total += calls[i].reply_bytes;
        crc = calls[i].crc;
        if (calls[i].request.error.code != ALX_OK) {
            worst = calls[i].request.error;
        }
    }
    if (worst.code != ALX_OK) {
        print_error(&worst);
    } else {
        printf("OK %zu %08x\n", total, crc);
    }
    (void)sem_destroy(&done);
    free(calls);
    free(data);
}

/* version TYPE: call getServiceVersion through the blocking API */
static void run_version(char **args)
{
    Alluxio__Grpc__Version__GetServiceVersionPRequest request =
        ALLUXIO__GRPC__VERSION__GET_SERVICE_VERSION_PREQUEST__INIT;
    struct arena *arena = arena_new(65536);
    ProtobufCMessage *reply = NULL;
    struct alx_error err = {0};

    request.has_servicetype = 1;
    request.servicetype = (Alluxio__Grpc__Version__ServiceType)atoi(args[0]);
    if (rpc_channel_unary(channel,
                          "/alluxio.grpc.version.ServiceVersionClientService/"
                          "getServiceVersion",
                          &request.base, 20000,
                          &alluxio__grpc__version__get_service_version_presponse__descriptor, arena,
                          &reply, &err) != ALX_OK) {
        print_error(&err);
    } else {
        const Alluxio__Grpc__Version__GetServiceVersionPResponse *version = (const void *)reply;

        printf("OK %" PRId64 "\n", (int64_t)version->version);
    }
    arena_free(arena);
}

/* --- Streams --- */

/* Receive until the stream ends, and print the result. */
static void receive_all(struct rpc_stream *stream, uint32_t timeout_ms)
{
    struct alx_error err = {0};
    size_t count = 0;
    size_t total = 0;
    uint32_t crc = 0;

    for (;;) {
        struct rpc_bytes message;

        if (rpc_stream_recv(stream, timeout_ms, &message, &err) != ALX_OK) {
            printf("%s posix=%d count=%zu bytes=%zu %s\n", alx_code_name((int)err.code), err.posix,
                   count, total, err.message);
            return;
        }
        if (message.data == NULL) {
            printf("OK count=%zu bytes=%zu crc=%08x\n", count, total, crc);
            return;
        }
        count++;
        total += message.length_bytes;
        crc = crc32c(crc, message.data, message.length_bytes);
    }
}

/* stream PATH COUNT BYTES TIMEOUT_MS RECV_TIMEOUT_MS: send, half-close, receive all */
static void run_stream(char **args)
{
    size_t count = strtoul(args[1], NULL, 10);
    size_t bytes = strtoul(args[2], NULL, 10);
    uint8_t *data = pattern(bytes);
    struct rpc_stream *stream = NULL;
    struct alx_error err = {0};
    enum alx_code code = ALX_OK;

    if (data == NULL || rpc_stream_open(channel, args[0], (uint32_t)strtoul(args[3], NULL, 10),
                                        &stream, &err) != ALX_OK) {
        print_error(&err);
        free(data);
        return;
    }
    for (size_t i = 0; i < count && code == ALX_OK; i++) {
        size_t head = bytes / 3;

        code = rpc_stream_send_parts(stream, (struct rpc_bytes){data, head},
                                     (struct rpc_bytes){data + head, bytes - head}, RECV_TIMEOUT_MS,
                                     &err);
    }
    rpc_stream_half_close(stream);
    receive_all(stream, (uint32_t)strtoul(args[4], NULL, 10));
    rpc_stream_close(stream);
    free(data);
}

/* fill PATH REQUEST CAPACITY MINIMUM: send the text REQUEST, then read field 1 of all replies */
static void run_fill(char **args)
{
    size_t capacity = strtoul(args[2], NULL, 10);
    uint8_t *memory = malloc(capacity + 1);
    struct rpc_stream *stream = NULL;
    struct alx_error err = {0};
    size_t total = 0;
    uint32_t crc = 0;
    enum alx_code code;

    if (memory == NULL ||
        rpc_stream_open(channel, args[0], RPC_NO_DEADLINE, &stream, &err) != ALX_OK) {
        print_error(&err);
        free(memory);
        return;
    }
    code =
        rpc_stream_send_parts(stream, (struct rpc_bytes){(const uint8_t *)args[1], strlen(args[1])},
                              (struct rpc_bytes){NULL, 0}, RECV_TIMEOUT_MS, &err);
    rpc_stream_half_close(stream);
    while (code == ALX_OK) {
        struct rpc_fill fill = {.field = 1,
                                .data = memory,
                                .capacity_bytes = capacity,
                                .minimum_bytes = strtoul(args[3], NULL, 10)};

        code = rpc_stream_fill(stream, &fill, RECV_TIMEOUT_MS, &err);
        total += fill.length_bytes;
        crc = crc32c(crc, memory, fill.length_bytes);
        if (fill.length_bytes < (fill.minimum_bytes == 0 ? 1 : fill.minimum_bytes)) {
            break;
        }
    }
    if (code == ALX_OK) {
        printf("OK bytes=%zu crc=%08x\n", total, crc);
    } else {
        printf("%s posix=%d bytes=%zu %s\n", alx_code_name((int)err.code), err.posix, total,
               err.message);
    }
    rpc_stream_close(stream);
    free(memory);
}

/* open PATH TIMEOUT_MS: open a stream and keep it for later commands */
static void run_open(char **args)
{
    struct alx_error err = {0};

    rpc_stream_close(held);
    held = NULL;
    if (rpc_stream_open(channel, args[0], (uint32_t)strtoul(args[1], NULL, 10), &held, &err) ==
        ALX_OK) {
        printf("OK\n");
    } else {
        print_error(&err);
    }
}

/* send TEXT */
static void run_send(char **args)
{
    struct alx_error err = {0};

    if (rpc_stream_send_parts(held, (struct rpc_bytes){(const uint8_t *)args[0], strlen(args[0])},
                              (struct rpc_bytes){NULL, 0}, 1000, &err) == ALX_OK) {
        printf("OK\n");
    } else {
        print_error(&err);
    }
}

/* flood BYTES TIMEOUT_MS: send messages until one times out, and print how many were sent */
static void run_flood(char **args)
{
    size_t bytes = strtoul(args[0], NULL, 10);
    uint8_t *data = pattern(bytes);
    struct alx_error err = {0};
    size_t count = 0;

    while (rpc_stream_send_parts(held, (struct rpc_bytes){data, bytes}, (struct rpc_bytes){NULL, 0},
                                 (uint32_t)strtoul(args[1], NULL, 10), &err) == ALX_OK) {
        count++;
    }
    printf("%s posix=%d count=%zu\n", alx_code_name((int)err.code), err.posix, count);
    free(data);
}

/* recv TIMEOUT_MS */
static void run_recv(char **args)
{
    struct alx_error err = {0};
    struct rpc_bytes message;

    if (rpc_stream_recv(held, (uint32_t)strtoul(args[0], NULL, 10), &message, &err) != ALX_OK) {
        printf("%s posix=%d %s\n", alx_code_name((int)err.code), err.posix, err.message);
    } else if (message.data == NULL) {
        printf("OK end\n");
    } else {
        printf("OK %.*s\n", message.length_bytes > 200 ? 200 : (int)message.length_bytes,
               (const char *)message.data);
    }
}

static void run_half_close(char **args)
{
    (void)args;
    rpc_stream_half_close(held);
    printf("OK\n");
}

static void run_close(char **args)
{
    (void)args;
    rpc_stream_close(held);
    held = NULL;
    printf("OK\n");
}

/* time: print the clock in milliseconds, for timing other commands */
static void run_time(char **args)
{
    (void)args;
    printf("%" PRIu64 "\n", now_ms());
}

/* reopen: close the channel and open a new one */
static void run_reopen(char **args)
{
    struct alx_error err = {0};

    (void)args;
    rpc_channel_close(channel);
    channel = NULL;
    if (rpc_channel_new(client, &options, &channel, &err) != ALX_OK) {
        print_error(&err);
        exit(1);
    }
    printf("OK\n");
}

static const struct command {
    const char *name;
    int args;
    void (*run)(char **args);
} commands[] = {
    {"unary", 5, run_unary}, {"version", 1, run_version}, {"stream", 5, run_stream},
    {"fill", 4, run_fill},   {"open", 2, run_open},       {"send", 1, run_send},
    {"flood", 2, run_flood}, {"recv", 1, run_recv},       {"half_close", 0, run_half_close},
    {"close", 0, run_close}, {"time", 0, run_time},       {"reopen", 0, run_reopen},
};

static void run_line(char *line)
{
    char *args[ARGS_MAX];
    char *save = NULL;
    int count = 0;

    for (char *word = strtok_r(line, " \n", &save); word != NULL && count < ARGS_MAX;
         word = strtok_r(NULL, " \n", &save)) {
        args[count++] = word;
    }
    for (size_t i = 0; i < sizeof(commands) / sizeof(commands[0]); i++) {
        if (count == commands[i].args + 1 && strcmp(args[0], commands[i].name) == 0) {
            commands[i].run(args + 1);
            (void)fflush(stdout);
            return;
        }
    }
    printf("unknown command\n");
    (void)fflush(stdout);
}

int main(int argc, char **argv)
{
    struct conf_args conf_args;
    struct conf *conf = NULL;
    struct alx_error err = {0};
    char line[1024];

    if (conf_parse_args(&argc, argv, &conf_args, &err) != ALX_OK || argc != 4 ||
        conf_load(&conf_args, &conf, &err) != ALX_OK ||
        rpc_client_new(conf, 1, &client, &err) != ALX_OK) {
        fprintf(stderr, "%s\n", err.message);
        return 1;
    }
    if (argv[1][0] == '/') {
        options.address.unix_path = argv[1];
    } else {
        char *colon = strrchr(argv[1], ':');

        *colon = '\0';
        options.address.host = argv[1];
        options.address.port = (uint16_t)atoi(colon + 1);
    }
    options.group = strcmp(argv[2], "rpc") == 0 ? RPC_GROUP_RPC : RPC_GROUP_STREAMING;
    options.unauthenticated = strcmp(argv[3], "open") == 0;
    if (rpc_channel_new(client, &options, &channel, &err) != ALX_OK) {
        fprintf(stderr, "%s\n", err.message);
        return 1;
    }
    while (fgets(line, sizeof(line), stdin) != NULL) {
        run_line(line);
    }
    rpc_stream_close(held);
    rpc_channel_close(channel);
    rpc_client_free(client);
    conf_free(conf);
    free(conf_args.overrides);
    return 0;
}
