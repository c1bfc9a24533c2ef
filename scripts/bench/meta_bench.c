/* meta_bench [-C DIR] [-Dk=v] [-n COUNT] [-q IN_FLIGHT] [-c CLIENTS] [-d PATH] [-w WIDTH] [-s] OP...
 *
 * Metadata operations per second of the configured master, IN_FLIGHT (256) requests outstanding,
 * dealt out to CLIENTS (1), each with a thread and a connection of its own. Each OP runs COUNT
 * (200,000) requests and prints one line:
 *   op=status count=N seconds=S per_s=N p50_us=N p99_us=N p999_us=N max_us=N errors=N
 * OP: create    CreateFile below PATH (/bench), WIDTH (1,000) names a directory
 *     complete  CompleteFile of those: they stay without content
 *     status    GetStatus of them, in a scattered order
 *     list      ListStatusPartial of one directory
 *     rename    each file to a new name
 *     delete    Remove of the renamed files
 * Run them in this order: each needs what the one before left.
 * -s: with the names of `alluxio stress master`, in its order; delete is then for files that were not renamed. */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "alluxio/file_system_master.pb-c.h"
#include "common/base/clock.h"
#include "common/base/list.h"
#include "common/base/log.h"
#include "common/base/map.h"
#include "common/rpc/client/client.h"

#define SERVICE "/alluxio.grpc.file.FileSystemMasterClientService/"
#define MESSAGE_BYTES 512u
#define CLIENTS_MAX 64u

enum op { OP_CREATE, OP_COMPLETE, OP_STATUS, OP_LIST, OP_RENAME, OP_DELETE };
static const char *const op_names[] = {"create", "complete", "status", "list", "rename", "delete"};
static const char *const op_paths[] = {SERVICE "CreateFile", SERVICE "CompleteFile",
                                       SERVICE "GetStatus",  SERVICE "ListStatusPartial",
                                       SERVICE "Rename",     SERVICE "Remove"};

struct slot {
    struct rpc_request request;
    struct client *client;
    uint64_t number; /* of the request, 0..count-1 */
    uint64_t started_ns;
    uint8_t message[MESSAGE_BYTES];
};

/* Does every client_count-th request. While some run, its loop's thread alone touches it. */
struct client {
    struct rpc_client *rpc;
    struct rpc_channel *channel;
    uint64_t next; /* number of the request to begin */
    unsigned running;
    uint64_t errors;
    struct alx_error first_error;
};

static struct {
    enum op op;
    const char *root;
    uint64_t width; /* names in a directory */
    bool as_stress;
    uint64_t count;
    uint32_t *latency_us; /* by number */
    struct client clients[CLIENTS_MAX];
    unsigned client_count;
    unsigned clients_running; /* under lock */
    pthread_mutex_t lock;
    pthread_cond_t all_done;
} bench;

static size_t pack(const ProtobufCMessage *message, uint8_t *out)
{
    if (protobuf_c_message_get_packed_size(message) > MESSAGE_BYTES) {
        (void)fprintf(stderr, "meta_bench: the path is too long\n");
        exit(1);
    }
    return protobuf_c_message_pack(message, out);
}

/* Scattered, each number once: multiplication by an odd number modulo a power of two, walking over
 * what falls outside. */
static uint64_t scatter(uint64_t i)
{
    uint64_t size = 1;

    while (size < bench.count) {
        size *= 2;
    }
    do {
        i = (i * 0x9E3779B1u + 1) & (size - 1);
    } while (i >= bench.count);
    return i;
}

static void name_file(unsigned long long n, bool renamed, char out[256])
{
    if (bench.as_stress) {
        (void)snprintf(out, 256, "%s/fixed/%llu%s", bench.root, n, renamed ? "-renamed" : "");
    } else {
        (void)snprintf(out, 256, "%s/d%05llu/%s%016llu", bench.root, n / bench.width,
                       renamed ? "r" : "f", n);
    }
}

static size_t build_message(uint64_t i, uint8_t *out)
{
    uint64_t n = bench.op == OP_STATUS && !bench.as_stress ? scatter(i) : i;
    char path[256], to[256];

    name_file(n, bench.op == OP_DELETE && !bench.as_stress, path);
    switch (bench.op) {
    case OP_CREATE: {
        Alluxio__Grpc__File__CreateFilePRequest r = ALLUXIO__GRPC__FILE__CREATE_FILE_PREQUEST__INIT;
        Alluxio__Grpc__File__CreateFilePOptions o = ALLUXIO__GRPC__FILE__CREATE_FILE_POPTIONS__INIT;

        o.has_blocksizebytes = o.has_recursive = o.has_writetype = 1;
        o.blocksizebytes = 64 << 20;
        o.recursive = 1;
        o.writetype = ALLUXIO__GRPC__FILE__WRITE_PTYPE__MUST_CACHE;
        r.path = path;
        r.options = &o;
        return pack(&r.base, out);
    }
    case OP_COMPLETE: {
        Alluxio__Grpc__File__CompleteFilePRequest r =
            ALLUXIO__GRPC__FILE__COMPLETE_FILE_PREQUEST__INIT;

        r.path = path;
        return pack(&r.base, out);
    }
    case OP_STATUS: {
        Alluxio__Grpc__File__GetStatusPRequest r = ALLUXIO__GRPC__FILE__GET_STATUS_PREQUEST__INIT;

        r.path = path;
        return pack(&r.base, out);
    }
    case OP_LIST: {
        Alluxio__Grpc__File__ListStatusPartialPRequest r =
            ALLUXIO__GRPC__FILE__LIST_STATUS_PARTIAL_PREQUEST__INIT;

        (void)snprintf(path, sizeof(path), "%s/d00000", bench.root);
        r.path = path;
        return pack(&r.base, out);
    }
    case OP_RENAME: {
        Alluxio__Grpc__File__RenamePRequest r = ALLUXIO__GRPC__FILE__RENAME_PREQUEST__INIT;

        name_file(n, true, to);
        r.path = path;
        r.dstpath = to;
        return pack(&r.base, out);
    }
    default: {
        Alluxio__Grpc__File__DeletePRequest r = ALLUXIO__GRPC__FILE__DELETE_PREQUEST__INIT;

        r.path = path;
        return pack(&r.base, out);
    }
    }
}

/* The client's next request. False: it has begun all of them. */
static bool prepare(struct slot *slot)
{
    struct client *client = slot->client;

    if (client->next >= bench.count) {
        return false;
    }
    slot->number = client->next;
    client->next += bench.client_count;
    slot->request.message =
        (struct rpc_bytes){slot->message, build_message(slot->number, slot->message)};
    slot->started_ns = clock_mono_ns(clock_real());
    return true;
}

static void request_done(struct rpc_request *request)
{
    struct slot *slot = container_of(request, struct slot, request);
    struct client *client = slot->client;

    if (request->error.code != ALX_OK && client->errors++ == 0) {
        client->first_error = request->error;
    }
    bench.latency_us[slot->number] =
        (uint32_t)((clock_mono_ns(clock_real()) - slot->started_ns) / 1000);
    if (prepare(slot)) {
        rpc_channel_call(client->channel, &slot->request);
    } else if (--client->running == 0) {
        (void)pthread_mutex_lock(&bench.lock);
        bench.clients_running--;
        (void)pthread_cond_signal(&bench.all_done);
        (void)pthread_mutex_unlock(&bench.lock);
    }
}

static int compare_u32(const void *a, const void *b)
{
    uint32_t x = *(const uint32_t *)a, y = *(const uint32_t *)b;

    return x < y ? -1 : x > y;
}

/* @in_flight slots, dealt out to the clients; all are ready before the first is sent. */
static void run_requests(struct slot *slots, unsigned in_flight)
{
    for (unsigned i = 0; i < bench.client_count; i++) {
        bench.clients[i].next = i;
        bench.clients[i].running = 0;
        bench.clients[i].errors = 0;
    }
    bench.clients_running = bench.client_count;
    for (unsigned i = 0; i < in_flight; i++) {
        slots[i].client = &bench.clients[i % bench.client_count];
        slots[i].request.path = op_paths[bench.op];
        slots[i].request.done = request_done;
        slots[i].request.timeout_ms = 60000;
        slots[i].client->running++;
        (void)prepare(&slots[i]); /* there are as many: main() has looked */
    }
    for (unsigned i = 0; i < in_flight; i++) {
        rpc_channel_call(slots[i].client->channel, &slots[i].request);
    }
    (void)pthread_mutex_lock(&bench.lock);
    while (bench.clients_running > 0) {
        (void)pthread_cond_wait(&bench.all_done, &bench.lock);
    }
    (void)pthread_mutex_unlock(&bench.lock);
}

/* Of the sorted latencies, the one that @of of 1,000 requests do not exceed. */
static uint32_t percentile(unsigned of)
{
    return bench.latency_us[(bench.count - 1) * of / 1000];
}

static uint64_t run(enum op op, uint64_t count, unsigned in_flight)
{
    struct slot *slots = calloc(in_flight, sizeof(*slots));
    const char *first_error = "";
    uint64_t errors = 0;
    uint64_t start_ns;
    double seconds;

    bench.op = op;
    bench.count = op == OP_LIST ? count / 100 + in_flight : count;
    bench.latency_us = calloc(bench.count, sizeof(*bench.latency_us));
    if (slots == NULL || bench.latency_us == NULL) {
        (void)fprintf(stderr, "meta_bench: out of memory\n");
        exit(1);
    }
    start_ns = clock_mono_ns(clock_real());
    run_requests(slots, in_flight);
    seconds = (double)(clock_mono_ns(clock_real()) - start_ns) / 1e9;
    for (unsigned i = 0; i < bench.client_count; i++) {
        errors += bench.clients[i].errors;
        if (bench.clients[i].errors > 0) {
            first_error = bench.clients[i].first_error.message;
        }
    }
    qsort(bench.latency_us, bench.count, sizeof(*bench.latency_us), compare_u32);
    printf("op=%s count=%llu seconds=%.3f per_s=%.0f p50_us=%u p99_us=%u p999_us=%u max_us=%u "
           "errors=%llu%s%s\n",
           op_names[op], (unsigned long long)bench.count, seconds, (double)bench.count / seconds,
           percentile(500), percentile(990), percentile(999), percentile(1000),
           (unsigned long long)errors, errors > 0 ? " first_error=" : "", first_error);
    (void)fflush(stdout); /* the figures of one operation, while the next runs */
    free(slots);
    free(bench.latency_us);
    return errors;
}

static enum alx_code connect_clients(const struct conf *conf, struct alx_error *err)
{
    struct rpc_channel_options options = {.group = RPC_GROUP_RPC};

    options.address.host = conf_string(conf, CONF_ALLUXIO_MASTER_HOSTNAME);
    options.address.port = (uint16_t)conf_int(conf, CONF_ALLUXIO_MASTER_RPC_PORT);
    for (unsigned i = 0; i < bench.client_count; i++) {
        struct client *client = &bench.clients[i];

        if (rpc_client_new(conf, 1, &client->rpc, err) != ALX_OK ||
            rpc_channel_new(client->rpc, &options, &client->channel, err) != ALX_OK) {
            return err->code;
        }
    }
    return ALX_OK;
}

int main(int argc, char **argv)
{
    struct conf_args args = {0};
    struct conf *conf;
    struct alx_error err;
    uint64_t count = 200000;
    uint64_t errors = 0;
    unsigned in_flight = 256;
    int option;

    log_set_level(LOG_LEVEL_WARN);
    bench.root = "/bench";
    bench.width = 1000;
    bench.client_count = 1;
    if (conf_parse_args(&argc, argv, &args, &err) != ALX_OK ||
        conf_load(&args, &conf, &err) != ALX_OK) {
        (void)fprintf(stderr, "meta_bench: %s\n", err.message);
        return 1;
    }
    while ((option = getopt(argc, argv, "n:q:c:d:w:s")) != -1) {
        if (option == 'n') {
            count = strtoull(optarg, NULL, 10);
        } else if (option == 'q') {
            in_flight = (unsigned)strtoul(optarg, NULL, 10);
        } else if (option == 'c') {
            bench.client_count = (unsigned)strtoul(optarg, NULL, 10);
        } else if (option == 'd') {
            bench.root = optarg;
        } else if (option == 'w') {
            bench.width = strtoull(optarg, NULL, 10);
        } else if (option == 's') {
            bench.as_stress = true;
        } else {
            return 2;
        }
    }
    if (optind == argc || bench.width == 0 || bench.client_count == 0 ||
        bench.client_count > CLIENTS_MAX || in_flight < bench.client_count || count < in_flight) {
        (void)fprintf(stderr,
                      "usage: meta_bench [-n COUNT] [-q IN_FLIGHT] [-c CLIENTS] [-d PATH] "
                      "[-w WIDTH] [-s] OP...\n1 <= CLIENTS <= IN_FLIGHT <= COUNT, CLIENTS <= %u\n",
                      CLIENTS_MAX);
        return 2;
    }
    (void)pthread_mutex_init(&bench.lock, NULL); /* cannot fail with default attributes */
    (void)pthread_cond_init(&bench.all_done, NULL);
    if (connect_clients(conf, &err) != ALX_OK) {
        (void)fprintf(stderr, "meta_bench: %s\n", err.message);
        return 1;
    }
    for (int i = optind; i < argc; i++) {
        unsigned op = 0;

        while (op <= OP_DELETE && strcmp(op_names[op], argv[i]) != 0) {
            op++;
        }
        if (op > OP_DELETE) {
            (void)fprintf(stderr, "meta_bench: unknown operation %s\n", argv[i]);
            return 2;
        }
        errors += run((enum op)op, count, in_flight);
    }
    for (unsigned i = 0; i < bench.client_count; i++) {
        rpc_channel_close(bench.clients[i].channel);
        rpc_client_free(bench.clients[i].rpc);
    }
    conf_free(conf);
    free(args.overrides);
    return errors == 0 ? 0 : 1;
}
