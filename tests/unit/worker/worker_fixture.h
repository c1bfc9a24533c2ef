/* Test fixture: a complete worker, a fake master, and a UFS in a local directory. */
#ifndef TEST_WORKER_FIXTURE_H
#define TEST_WORKER_FIXTURE_H

#include "fake_master.h"

#include <sys/stat.h>

#include "common/rpc/client/client.h"
#include "worker/worker.h"

#define BLOCK_BYTES (4u * MIB)
#define CALL_MS 60000u

struct fixture {
    struct place place;
    struct fake_master master;
    struct worker *worker;
    struct conf *client_conf;
    struct rpc_client *client;
    struct rpc_channel *channel;
    _Atomic int registered;
    char ufs[96];
};

static inline void on_registered(void *context)
{
    ((struct fixture *)context)->registered++;
}
static inline void on_gave_up(void *context, const struct alx_error *error)
{
    (void)context;
    (void)error;
}

static inline void start_worker(struct fixture *fixture)
{
    struct worker_options options = {.conf = fixture->place.conf,
                                     .registered = on_registered,
                                     .gave_up = on_gave_up,
                                     .context = fixture};

    fixture->registered = 0;
    assert_ok(worker_start(&options, &fixture->worker, TEST_ERR));
    wait_until(fixture->registered > 0);
    struct rpc_channel_options to = {
        .address = {.host = "127.0.0.1", .port = fixture->worker->address.rpc_port}};
    assert_ok(rpc_channel_new(fixture->client, &to, &fixture->channel, TEST_ERR));
}

static inline void stop_worker(struct fixture *fixture)
{
    rpc_channel_close(fixture->channel);
    worker_stop(fixture->worker);
    fixture->worker = NULL;
}

static inline void setup(struct fixture *fixture, const char *quota)
{
    char port[64], size[96];

    memset(fixture, 0, sizeof(*fixture));
    log_set_level(LOG_LEVEL_ERROR);
    place_make(&fixture->place);
    (void)snprintf(fixture->ufs, sizeof(fixture->ufs), "%s/ufs", fixture->place.root);
    assert_int_equal(mkdir(fixture->ufs, 0755), 0);
    fake_master_start(&fixture->master, fixture->ufs);
    (void)snprintf(port, sizeof(port), "alluxio.master.rpc.port=%u", fixture->master.port);
    (void)snprintf(size, sizeof(size), "alluxio.worker.tieredstore.level0.dirs.quota=%s", quota);
    place_configure(&fixture->place, "alluxio.worker.tieredstore.level0.dirs.path=%s/tier", size,
                    port, "alluxio.master.hostname=127.0.0.1", "alluxio.worker.hostname=here",
                    "alluxio.worker.bind.host=127.0.0.1", "alluxio.worker.web.bind.host=127.0.0.1",
                    "alluxio.worker.rpc.port=0", "alluxio.worker.web.port=0",
                    "alluxd.worker.lease.socket=%s/lease",
                    "alluxio.worker.block.heartbeat.interval=50ms",
                    "alluxio.worker.free.space.timeout=500ms",
                    "alluxio.worker.network.reader.max.chunk.size.bytes=8MB",
                    "alluxio.security.authentication.type=NOSASL", NULL);
    assert_ok(rpc_client_new(fixture->place.conf, 1, &fixture->client, TEST_ERR));
    start_worker(fixture);
}

static inline void teardown(struct fixture *fixture)
{
    stop_worker(fixture);
    rpc_client_free(fixture->client);
    fake_master_stop(&fixture->master);
    place_remove(&fixture->place);
}

static inline enum alx_code unary(struct fixture *fixture, const char *path,
                                  const ProtobufCMessage *request,
                                  const ProtobufCMessageDescriptor *type)
{
    struct arena *arena = arena_new(MIB);
    ProtobufCMessage *reply;
    enum alx_code code;

    alx_error_clear(TEST_ERR);
    code =
        rpc_channel_unary(fixture->channel, path, request, CALL_MS, type, arena, &reply, TEST_ERR);
    arena_free(arena);
    return code;
}

#endif
