/* Which inconsistent properties `fsadmin doctor` reports. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <string.h>

#include "master/upkeep/conf_check.h"

#define MUST CONF_ALLUXIO_LOCALITY_ORDER           /* applies to all processes */
#define SHOULD CONF_ALLUXIO_WORKER_ALLOCATOR_CLASS /* applies to workers */
#define MAY CONF_ALLUXIO_WORKER_HOSTNAME

static struct conf_check *check;
static struct arena *arena;

static int set_up(void **state)
{
    (void)state;
    check = conf_check_new();
    arena = arena_new(1 << 20);
    return check == NULL || arena == NULL;
}

static int tear_down(void **state)
{
    (void)state;
    conf_check_free(check);
    arena_free(arena);
    return 0;
}

struct said {
    const char *must, *should, *may; /* NULL: not set */
    const char *source;
};

static size_t fill(const struct said *said, Alluxio__Grpc__ConfigProperty out[3],
                   Alluxio__Grpc__ConfigProperty *list[3])
{
    const char *const names[] = {MUST, SHOULD, MAY};
    const char *const values[] = {said->must, said->should, said->may};
    size_t count = 0;

    for (size_t i = 0; i < 3; i++) {
        if (values[i] != NULL) {
            alluxio__grpc__config_property__init(&out[count]);
            out[count].name = (char *)(uintptr_t)names[i];
            out[count].value = (char *)(uintptr_t)values[i];
            out[count].source = (char *)(uintptr_t)said->source;
            list[count] = &out[count];
            count++;
        }
    }
    return count;
}

static void report_worker_conf(int64_t id, struct said said)
{
    Alluxio__Grpc__ConfigProperty properties[3], *list[3];

    conf_check_note(check, id, list, fill(&said, properties, list));
}

static const struct conf_server workers[] = {{.name = "a:1", .worker_id = 1},
                                             {.name = "b:1", .worker_id = 2},
                                             {.name = "c:1", .worker_id = 3}};

static const Alluxio__Grpc__Meta__ConfigCheckReport *compare(size_t count)
{
    const Alluxio__Grpc__Meta__ConfigCheckReport *report =
        conf_check_compare(check, workers, count, arena);

    assert_non_null(report);
    return report;
}

static void servers_that_agree_pass(void **state)
{
    (void)state;
    report_worker_conf(1, (struct said){"node", "x", "a", "SITE_PROPERTY"});
    report_worker_conf(2, (struct said){"node", "x", "b", "SITE_PROPERTY"});
    assert_int_equal(compare(3)->status, ALLUXIO__GRPC__META__CONFIG_STATUS__PASSED);
    report_worker_conf(2, (struct said){"rack", "x", "b", "DEFAULT"});
    report_worker_conf(1, (struct said){"node", "x", "a", "DEFAULT"}); /* only defaults differ */
    assert_int_equal(compare(2)->status, ALLUXIO__GRPC__META__CONFIG_STATUS__PASSED);
}

static void each_value_is_reported_with_its_servers(void **state)
{
    const Alluxio__Grpc__Meta__ConfigCheckReport *report;
    const Alluxio__Grpc__Meta__InconsistentProperty *property;

    (void)state;
    report_worker_conf(1, (struct said){"node", "x", NULL, "DEFAULT"});
    report_worker_conf(2, (struct said){"rack", NULL, NULL, "SITE_PROPERTY"});
    report_worker_conf(3, (struct said){"node", "x", NULL, "SITE_PROPERTY"});
    report = compare(3);
    assert_int_equal(report->status, ALLUXIO__GRPC__META__CONFIG_STATUS__FAILED);
    assert_int_equal(report->n_errors, 1);
    assert_string_equal(report->errors[0]->key, "SERVER");
    assert_int_equal(report->errors[0]->value->n_properties, 1);
    property = report->errors[0]->value->properties[0];
    assert_string_equal(property->name, MUST);
    assert_int_equal(property->n_values, 2);
    assert_string_equal(property->values[0]->key, "node");
    assert_int_equal(property->values[0]->value->n_values, 2);
    assert_string_equal(property->values[0]->value->values[1], "c:1");
    assert_string_equal(property->values[1]->key, "rack");
    assert_int_equal(report->n_warns, 1);
    property = report->warns[0]->value->properties[0];
    assert_string_equal(property->name, SHOULD);
    assert_string_equal(property->values[1]->key, "__Optional__"); /* not set */
    assert_string_equal(property->values[1]->value->values[0], "b:1");
}

static void worker_properties_are_not_checked_on_masters(void **state)
{
    const struct said of_master = {"node", NULL, NULL, "SITE_PROPERTY"};
    Alluxio__Grpc__ConfigProperty properties[3], *list[3];
    struct conf_reported *said =
        conf_reported_new(list, fill(&of_master, properties, list), CONF_SCOPE_MASTER);
    const struct conf_server servers[] = {workers[0], {.name = "m:1", .said = said}};
    const Alluxio__Grpc__Meta__ConfigCheckReport *report;

    (void)state;
    report_worker_conf(1, (struct said){"node", "x", NULL, "SITE_PROPERTY"});
    report = conf_check_compare(check, servers, 2, arena);
    assert_int_equal(report->status, ALLUXIO__GRPC__META__CONFIG_STATUS__PASSED);
    report_worker_conf(1, (struct said){"rack", "x", NULL, "SITE_PROPERTY"});
    report = conf_check_compare(check, servers, 2, arena);
    assert_int_equal(report->status, ALLUXIO__GRPC__META__CONFIG_STATUS__FAILED);
    conf_reported_free(said);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(servers_that_agree_pass, set_up, tear_down),
        cmocka_unit_test_setup_teardown(each_value_is_reported_with_its_servers, set_up, tear_down),
        cmocka_unit_test_setup_teardown(worker_properties_are_not_checked_on_masters, set_up,
                                        tear_down),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
