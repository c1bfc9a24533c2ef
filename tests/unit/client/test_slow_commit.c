/* The local worker's commit checksums and syncs the whole file, however long that takes. */
#include <stdatomic.h>

#include "client_fixture.h"

static void a_commit_continues_while_the_worker_replies_to_probes(void **state)
{
    struct fixture fixture = fixture_start(&(struct fake_options){.block_bytes = 1u << 20});
    const struct alx_create_options options = {.mode = 0644, .write_type = ALX_WRITE_MUST_CACHE};
    struct alx_file *file = NULL;
    struct alx_error err;

    (void)state;
    assert_ok(conf_set(alx_conf_unwrap(fixture.conf), "alluxio.user.streaming.writer.close.timeout",
                       "50ms", CONF_SOURCE_RUNTIME, &err),
              err);
    assert_ok(alx_file_create(fixture.fs, "/f", &options, &file, &err), err);
    assert_ok(alx_file_write(file, "data", 4, &err), err);
    atomic_store(&fixture.trouble->commit_probes, 3);
    assert_ok(alx_file_close(file, &err), err);
    assert_int_equal(atomic_load(&fixture.trouble->commit_probes), 0);
    fixture_stop(&fixture);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_commit_continues_while_the_worker_replies_to_probes),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
