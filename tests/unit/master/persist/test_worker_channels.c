#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "master/persist/worker_channels.h"

struct world {
    struct sim_clock clock;
    struct conf *conf;
    struct worker_channels *channels;
};

static int set_up(void **state)
{
    struct world *world = calloc(1, sizeof(*world));
    struct conf_args args = {0};
    struct alx_error err = {0};

    assert_non_null(world);
    sim_clock_init(&world->clock, 1000000);
    assert_int_equal(conf_load(&args, &world->conf, &err), ALX_OK);
    assert_int_equal(
        worker_channels_new(world->conf, "master", &world->clock.clock, &world->channels, &err),
        ALX_OK);
    *state = world;
    return 0;
}

static int tear_down(void **state)
{
    struct world *world = *state;

    worker_channels_free(world->channels);
    conf_free(world->conf);
    free(world);
    return 0;
}

static enum alx_code take_at(struct world *world, char *host, int32_t port,
                             struct worker_channel **out_channel)
{
    Alluxio__Grpc__WorkerNetAddress address = ALLUXIO__GRPC__WORKER_NET_ADDRESS__INIT;
    struct alx_error err;

    address.host = host;
    address.rpcport = port;
    return worker_channels_take(world->channels, &address, out_channel, &err);
}

static struct worker_channel *take(struct world *world, char *host)
{
    struct worker_channel *channel = NULL;

    assert_int_equal(take_at(world, host, 29999, &channel), ALX_OK);
    return channel;
}

static void callers_share_one_channel_per_worker(void **state)
{
    struct world *world = *state;
    struct worker_channel *one = take(world, "one"), *two = take(world, "two");

    assert_string_equal(one->address, "one:29999");
    assert_string_equal(two->address, "two:29999");
    assert_ptr_equal(take(world, "one"), one);
    worker_channels_release(world->channels, one);
    worker_channels_release(world->channels, one);
    worker_channels_release(world->channels, two);
}

static void an_idle_channel_is_closed(void **state)
{
    struct world *world = *state;
    struct worker_channel *one = take(world, "one"), *two = take(world, "two");

    worker_channels_release(world->channels, two);
    sim_clock_advance_ms(&world->clock, WORKER_CHANNEL_IDLE_MS);
    assert_int_equal(worker_channels_reap(world->channels), 2);
    sim_clock_advance_ms(&world->clock, 1);
    assert_int_equal(worker_channels_reap(world->channels), 1); /* "one" is still in use */
    worker_channels_release(world->channels, one);
    assert_int_equal(worker_channels_reap(world->channels), 1);
    sim_clock_advance_ms(&world->clock, WORKER_CHANNEL_IDLE_MS + 1);
    assert_int_equal(worker_channels_reap(world->channels), 0);
    worker_channels_release(world->channels, take(world, "one")); /* opens a new channel */
}

static void an_invalid_address_is_rejected(void **state)
{
    struct world *world = *state;
    static char long_host[600];
    static const int32_t ports[] = {-1, 0, 65536};
    struct worker_channel *channel;

    for (size_t i = 0; i < sizeof(ports) / sizeof(ports[0]); i++) {
        assert_int_equal(take_at(world, "one", ports[i], &channel), ALX_INTERNAL);
    }
    memset(long_host, 'a', sizeof(long_host) - 1);
    assert_int_equal(take_at(world, long_host, 29999, &channel), ALX_INTERNAL);
    assert_int_equal(worker_channels_reap(world->channels), 0);
}

int main(void)
{
#define T(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        T(callers_share_one_channel_per_worker),
        T(an_idle_channel_is_closed),
        T(an_invalid_address_is_rejected),
    };
#undef T
    return cmocka_run_group_tests(tests, NULL, NULL);
}
