/* The master's table of clients: rates, identity, expiry and its bound. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "master/upkeep/clients.h"

#define WALL_MS 1000000

static struct sim_clock sim;

/* Send a heartbeat as a Java client does: one counter, and no description of the process. */
static void report(const char *app_id, const char *peer, double read_bytes)
{
    Alluxio__Grpc__Metric__ClientMetrics client = ALLUXIO__GRPC__METRIC__CLIENT_METRICS__INIT;
    Alluxio__Grpc__Metric metric = ALLUXIO__GRPC__METRIC__INIT, *list[] = {&metric};

    metric.name = (char *)(uintptr_t) "Client.BytesReadLocal";
    metric.metrictype = ALLUXIO__GRPC__METRIC_TYPE__COUNTER;
    metric.value = read_bytes;
    client.source = (char *)(uintptr_t)app_id;
    client.metrics = list;
    client.n_metrics = 1;
    clients_record(&sim.clock, "alice", peer, &client);
}

static struct client_info get_oldest(size_t expected_count)
{
    size_t count;
    struct client_info *all = clients_list(&sim.clock, &count), oldest;

    assert_non_null(all);
    oldest = all[0];
    free(all);
    assert_int_equal(count, expected_count);
    return oldest;
}

static int expire_all(void **state)
{
    (void)state;
    sim_clock_advance_ms(&sim, CLIENTS_SILENT_MS + 1);
    return clients_count(&sim.clock) != 0;
}

static void heartbeats_give_totals_and_rates(void **state)
{
    struct client_info client;

    (void)state;
    report("app", "10.0.0.1:4711", 100);
    report("app", "10.0.0.1:4711", NAN);
    report("app", "10.0.0.1:4711", -5);
    sim_clock_advance_ms(&sim, 10000);
    report("app", "10.0.0.1:4712", 5000); /* it has reconnected */
    client = get_oldest(1);
    assert_string_equal(client.host, "10.0.0.1");
    assert_string_equal(client.user, "alice");
    assert_int_equal(client.start_ms, WALL_MS);
    assert_int_equal((int)client.totals[CLIENT_READ_BYTES], 5100);
    assert_int_equal((int)client.rates[CLIENT_READ_BYTES], 500);
}

static void a_silent_client_is_dropped(void **state)
{
    (void)state;
    report("app", "10.0.0.1:1", 0);
    sim_clock_advance_ms(&sim, CLIENTS_SILENT_MS);
    report("app", "10.0.0.2:1", 0);
    assert_string_equal(get_oldest(2).host, "10.0.0.1");
    sim_clock_advance_ms(&sim, 1);
    assert_string_equal(get_oldest(1).host, "10.0.0.2");
}

static void a_full_table_drops_the_oldest_client(void **state)
{
    char app_id[16];

    (void)state;
    for (unsigned i = 0; i <= CLIENTS_MAX; i++) {
        (void)snprintf(app_id, sizeof(app_id), "%u", i);
        report(app_id, "10.0.0.1:1", 0);
    }
    assert_string_equal(get_oldest(CLIENTS_MAX).app_id, "1");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(heartbeats_give_totals_and_rates, expire_all),
        cmocka_unit_test_teardown(a_silent_client_is_dropped, expire_all),
        cmocka_unit_test_teardown(a_full_table_drops_the_oldest_client, expire_all),
    };

    sim_clock_init(&sim, WALL_MS);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
