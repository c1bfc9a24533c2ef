/* The lock that decides which of several appending clients may replace a file. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "master/access/turns.h"

#define LOG 7u /* files */
#define OTHER 8u
#define ANN 1u /* clients */
#define BOB 2u
#define CID 3u

struct fixture {
    struct sim_clock sim;
    struct turns *turns;
};

static void init_fixture(struct fixture *fixture)
{
    sim_clock_init(&fixture->sim, 0);
    sim_clock_advance_ms(&fixture->sim, 1000);
    fixture->turns = turns_new(&fixture->sim.clock);
    assert_non_null(fixture->turns);
}

static bool try_lock(struct fixture *fixture, uint64_t client, uint32_t ms)
{
    const struct turn_asker asker = {LOG, client};

    return turns_take(fixture->turns, &asker, ms) == 0;
}

static bool may_replace(struct fixture *fixture, uint64_t file, uint64_t client)
{
    const struct turn_asker asker = {file, client};

    return turns_wait(fixture->turns, &asker) == 0;
}

static void unlock(struct fixture *fixture, uint64_t client)
{
    const struct turn_asker asker = {LOG, client};

    turns_end(fixture->turns, &asker);
}

static void only_the_lock_holder_may_replace_the_file(void **state)
{
    struct fixture fixture;

    (void)state;
    init_fixture(&fixture);
    assert_true(may_replace(&fixture, LOG, BOB));
    assert_true(try_lock(&fixture, ANN, 100));
    assert_true(may_replace(&fixture, LOG, ANN));
    assert_false(may_replace(&fixture, LOG, BOB));
    assert_true(may_replace(&fixture, OTHER, BOB));
    unlock(&fixture, BOB); /* Bob does not hold the lock */
    assert_false(may_replace(&fixture, LOG, BOB));
    unlock(&fixture, ANN);
    assert_true(may_replace(&fixture, LOG, BOB));
    turns_free(fixture.turns);
}

static void the_lock_is_granted_in_fifo_order(void **state)
{
    struct fixture fixture;

    (void)state;
    init_fixture(&fixture);
    assert_true(try_lock(&fixture, ANN, 100));
    assert_false(try_lock(&fixture, BOB, 100));
    assert_false(try_lock(&fixture, CID, 100));
    unlock(&fixture, ANN);
    assert_false(try_lock(&fixture, CID, 100));
    assert_false(try_lock(&fixture, ANN, 100));
    assert_true(try_lock(&fixture, BOB, 100));
    unlock(&fixture, BOB);
    assert_true(try_lock(&fixture, CID, 100));
    turns_free(fixture.turns);
}

static void dead_holders_and_waiters_expire(void **state)
{
    struct fixture fixture;

    (void)state;
    init_fixture(&fixture);
    assert_true(try_lock(&fixture, ANN, 2 * TURN_MAX_MS));
    assert_false(try_lock(&fixture, BOB, 100)); /* Bob never retries */
    sim_clock_advance_ms(&fixture.sim, TURN_MAX_MS - 1);
    assert_false(may_replace(&fixture, LOG, CID));
    assert_false(try_lock(&fixture, CID, 100));
    sim_clock_advance_ms(&fixture.sim, 1);
    assert_true(may_replace(&fixture, LOG, CID));
    assert_true(try_lock(&fixture, CID, 100));
    assert_int_equal(turns_count(fixture.turns), 1);
    sim_clock_advance_ms(&fixture.sim, 100);
    assert_true(may_replace(&fixture, LOG, ANN));
    assert_int_equal(turns_count(fixture.turns), 0);
    turns_free(fixture.turns);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_the_lock_holder_may_replace_the_file),
        cmocka_unit_test(the_lock_is_granted_in_fifo_order),
        cmocka_unit_test(dead_holders_and_waiters_expire),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
