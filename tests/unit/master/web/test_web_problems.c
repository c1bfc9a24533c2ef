#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "master/web/web_internal.h"

static int64_t register_worker(struct block_master *blocks, char *host, int64_t used)
{
    Alluxio__Grpc__WorkerNetAddress address = ALLUXIO__GRPC__WORKER_NET_ADDRESS__INIT;
    Alluxio__Grpc__Block__RegisterWorkerPRequest request =
        ALLUXIO__GRPC__BLOCK__REGISTER_WORKER_PREQUEST__INIT;
    Alluxio__Grpc__Block__RegisterWorkerPRequest__TotalBytesOnTiersEntry total =
        ALLUXIO__GRPC__BLOCK__REGISTER_WORKER_PREQUEST__TOTAL_BYTES_ON_TIERS_ENTRY__INIT;
    Alluxio__Grpc__Block__RegisterWorkerPRequest__UsedBytesOnTiersEntry taken =
        ALLUXIO__GRPC__BLOCK__REGISTER_WORKER_PREQUEST__USED_BYTES_ON_TIERS_ENTRY__INIT;
    Alluxio__Grpc__Block__RegisterWorkerPRequest__TotalBytesOnTiersEntry *totals[] = {&total};
    Alluxio__Grpc__Block__RegisterWorkerPRequest__UsedBytesOnTiersEntry *useds[] = {&taken};
    struct block_registration *registration;
    char *tiers[] = {"MEM"};
    struct alx_error err;

    address.host = host;
    address.has_rpcport = 1;
    address.rpcport = 29999;
    assert_int_equal(block_master_worker_id(blocks, &address, &request.workerid, &err), ALX_OK);
    request.has_workerid = 1;
    request.n_storagetiers = 1;
    request.storagetiers = tiers;
    total.key = taken.key = "MEM";
    total.has_value = taken.has_value = 1;
    total.value = 1000;
    taken.value = used;
    request.n_totalbytesontiers = request.n_usedbytesontiers = 1;
    request.totalbytesontiers = totals;
    request.usedbytesontiers = useds;
    assert_int_equal(block_master_register_begin(blocks, &request, &registration, &err), ALX_OK);
    assert_int_equal(block_registration_finish(registration, &err), ALX_OK);
    return request.workerid;
}

static void heartbeat(struct block_master *blocks, int64_t id)
{
    Alluxio__Grpc__Block__BlockHeartbeatPRequest request =
        ALLUXIO__GRPC__BLOCK__BLOCK_HEARTBEAT_PREQUEST__INIT;
    struct arena *arena = arena_new(1u << 20);
    Alluxio__Grpc__Command *command;
    struct alx_error err;

    request.has_workerid = 1;
    request.workerid = id;
    assert_int_equal(block_master_heartbeat(blocks, &request, arena, &command, &err), ALX_OK);
    arena_free(arena);
}

/* Check that problem @index has @level and contains @text. A NULL @level means that the list ends
 * at @index. */
static void expect_problem(const struct master *master, size_t index, const char *level,
                           const char *text)
{
    json_t *all = web_worker_problems(master), *one = json_array_get(all, index);

    if (level == NULL) {
        assert_int_equal(json_array_size(all), index);
    } else {
        assert_string_equal(json_string_value(json_object_get(one, "level")), level);
        if (strstr(json_string_value(json_object_get(one, "text")), text) == NULL) {
            fail_msg("%s", json_string_value(json_object_get(one, "text")));
        }
    }
    json_decref(all);
}

static void set_heartbeat(struct conf *conf, const char *interval)
{
    struct alx_error err;

    assert_int_equal(conf_set(conf, CONF_ALLUXIO_WORKER_BLOCK_HEARTBEAT_INTERVAL, interval,
                              CONF_SOURCE_RUNTIME, &err),
                     ALX_OK);
}

static void silent_workers_lost_workers_and_full_tiers_are_reported(void **state)
{
    struct sim_clock clock;
    struct block_master_options options = {
        .clock = &clock.clock, .limits.worker_timeout_ms = 60000, .limits.forget_ms = 600000};
    struct master master = {.clock = &clock.clock};
    struct alx_error err;
    int64_t first;

    (void)state;
    assert_int_equal(conf_derive(NULL, &master.conf, &err), ALX_OK);
    sim_clock_init(&clock, 1000000);
    sim_clock_advance_ms(&clock, 1000);
    assert_int_equal(block_master_new(&options, &master.blocks, &err), ALX_OK);
    expect_problem(&master, 0, "error", "No worker is running");
    first = register_worker(master.blocks, "alpha", 10);
    (void)register_worker(master.blocks, "beta", 20);
    expect_problem(&master, 0, NULL, NULL);
    sim_clock_advance_ms(&clock, 3000);
    heartbeat(master.blocks, first);
    expect_problem(&master, 0, "error", "No heartbeat from 1 worker: beta");
    expect_problem(&master, 1, NULL, NULL);
    set_heartbeat(master.conf, "10s");
    expect_problem(&master, 0, NULL, NULL);
    set_heartbeat(master.conf, "1s");
    sim_clock_advance_ms(&clock, 58000);
    heartbeat(master.blocks, first);
    block_master_check_workers(master.blocks);
    expect_problem(&master, 0, "error", "1 worker is lost: beta");
    expect_problem(&master, 1, NULL, NULL);
    for (int i = 0; i < 7; i++) {
        char host[] = "full-0";

        host[5] = (char)('0' + i);
        (void)register_worker(master.blocks, host, 1000);
    }
    sim_clock_advance_ms(&clock, 5000);
    expect_problem(&master, 1, "error", "from 8 workers: ");
    expect_problem(&master, 1, "error", " and 3 more");
    expect_problem(&master, 2, "note", "A tier is full on 7 workers: full-");
    expect_problem(&master, 3, NULL, NULL); /* 7,010 of 8,000 bytes */
    block_master_free(master.blocks);

    assert_int_equal(block_master_new(&options, &master.blocks, &err), ALX_OK);
    (void)register_worker(master.blocks, "alpha", 960);
    expect_problem(&master, 0, "note", "Tier MEM is 96 % full");
    block_master_free(master.blocks);
    conf_free(master.conf);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(silent_workers_lost_workers_and_full_tiers_are_reported),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
