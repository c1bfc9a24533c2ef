/* Finding the master addresses in the configuration. */
#include "conf_fixture.h"

#include "common/conf/masters.h"

static enum alx_code masters_of(const char *site, struct conf_master *out, size_t *out_count,
                                struct alx_error *err)
{
    struct conf *conf = load(site, NULL);
    enum alx_code code = conf_masters(conf, out, out_count, err);

    conf_free(conf);
    return code;
}

static void first_property_that_is_set_wins(void **state)
{
    struct conf_master masters[CONF_MASTERS_MAX];
    struct alx_error err;
    size_t count = 0;

    (void)state;
    assert_int_equal(masters_of("alluxio.master.hostname=one\nalluxio.master.rpc.port=7\n", masters,
                                &count, &err),
                     ALX_OK);
    assert_int_equal(count, 1);
    assert_string_equal(masters[0].host, "one");
    assert_int_equal(masters[0].port, 7);
    assert_int_equal(masters_of("alluxio.master.hostname=one\nalluxio.master.rpc.port=7\n"
                                "alluxio.master.embedded.journal.addresses=a:1,[::1]:2\n",
                                masters, &count, &err),
                     ALX_OK);
    assert_int_equal(count, 2);
    assert_string_equal(masters[1].host, "::1");
    assert_int_equal(masters[1].port, 7); /* the RPC port, not the Raft port */
    assert_int_equal(masters_of("alluxio.master.rpc.addresses=b:3\n"
                                "alluxio.master.embedded.journal.addresses=a:1,[::1]:2\n",
                                masters, &count, &err),
                     ALX_OK);
    assert_int_equal(count, 1);
    assert_string_equal(masters[0].host, "b");
    assert_int_equal(masters[0].port, 3);
}

static void invalid_address_error_names_the_property(void **state)
{
    static const char *const wrong[] = {"a", "a:", ":5", "a:x", "a:0", "a:65536", "a:5x"};
    struct conf_master masters[CONF_MASTERS_MAX];
    struct alx_error err;
    size_t count;

    (void)state;
    for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
        char site[128];

        (void)snprintf(site, sizeof(site), "alluxio.master.rpc.addresses=good:1,%s\n", wrong[i]);
        assert_int_equal(masters_of(site, masters, &count, &err), ALX_INVALID_ARGUMENT);
        assert_non_null(strstr(err.message, "alluxio.master.rpc.addresses"));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(first_property_that_is_set_wins, set_up_dir, tear_down_dir),
        cmocka_unit_test_setup_teardown(invalid_address_error_names_the_property, set_up_dir,
                                        tear_down_dir),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
