/* Who may add names to a directory, and from when on. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "master/session/delegations.h"

#define DIRECTORY 7u
#define ANN 1u /* clients */
#define BOB 2u

struct fixture {
    struct sim_clock sim;
    struct delegations *delegations;
};

static void begin(struct fixture *fixture)
{
    sim_clock_init(&fixture->sim, 0);
    sim_clock_advance_ms(&fixture->sim, 1000);
    fixture->delegations = delegations_new(&fixture->sim.clock);
    assert_non_null(fixture->delegations);
}

static uint32_t begin_change(struct fixture *fixture, uint64_t client)
{
    struct delegation_change change = {.directory_id = DIRECTORY, .client = client};

    return delegations_begin_change(fixture->delegations, &change);
}

/* A name is added, or has to wait: for so long. */
static uint32_t add_name(struct fixture *fixture, uint64_t client)
{
    uint32_t ms = begin_change(fixture, client);

    if (ms == 0) {
        delegations_end_change(fixture->delegations, DIRECTORY);
    }
    return ms;
}

static enum delegation_result lend(struct fixture *fixture, uint64_t client, bool knows_names)
{
    const struct delegation_names names = {.known = knows_names, .complete = true};

    return delegations_grant(fixture->delegations, DIRECTORY, client, &names);
}

static void only_the_client_that_has_a_directory_adds_to_it(void **state)
{
    struct fixture fixture;

    (void)state;
    begin(&fixture);
    assert_int_equal(lend(&fixture, ANN, false), DELEGATION_GRANTED);
    assert_int_equal(add_name(&fixture, ANN), 0);
    assert_int_equal(lend(&fixture, BOB, false), DELEGATION_REFUSED);
    sim_clock_advance_ms(&fixture.sim, DELEGATION_HELD_MS - 1);
    assert_int_equal(add_name(&fixture, BOB), 1);
    assert_int_equal(add_name(&fixture, 0), 1); /* one who does not say who it is */
    sim_clock_advance_ms(&fixture.sim, 1);
    assert_int_equal(add_name(&fixture, BOB), 0);
    delegations_free(fixture.delegations);
}

static void what_somebody_waited_for_is_not_lent_again_at_once(void **state)
{
    struct fixture fixture;

    (void)state;
    begin(&fixture);
    assert_int_equal(lend(&fixture, ANN, false), DELEGATION_GRANTED);
    assert_int_equal(add_name(&fixture, BOB), DELEGATION_HELD_MS);
    /* Not even kept: else the one who waits could wait for ever. */
    assert_int_equal(lend(&fixture, ANN, true), DELEGATION_REFUSED);
    sim_clock_advance_ms(&fixture.sim, DELEGATION_HELD_MS);
    assert_int_equal(add_name(&fixture, BOB), 0);
    assert_int_equal(lend(&fixture, ANN, true), DELEGATION_REFUSED);
    sim_clock_advance_ms(&fixture.sim, 20000);
    assert_int_equal(lend(&fixture, ANN, true), DELEGATION_GRANTED);
    delegations_free(fixture.delegations);
}

static void names_are_told_again_after_somebody_else_added_one(void **state)
{
    struct fixture fixture;

    (void)state;
    begin(&fixture);
    assert_int_equal(lend(&fixture, ANN, false), DELEGATION_GRANTED);
    assert_int_equal(lend(&fixture, ANN, true), DELEGATION_RENEWED);
    assert_int_equal(lend(&fixture, ANN, false), DELEGATION_GRANTED); /* the answer was lost */
    sim_clock_advance_ms(&fixture.sim, 60000);
    assert_int_equal(lend(&fixture, ANN, true), DELEGATION_RENEWED); /* nobody was there */
    sim_clock_advance_ms(&fixture.sim, 60000);
    assert_int_equal(add_name(&fixture, BOB), 0);
    assert_int_equal(lend(&fixture, ANN, true), DELEGATION_GRANTED);
    delegations_free(fixture.delegations);
}

static void nothing_is_lent_while_a_name_is_being_added(void **state)
{
    struct fixture fixture;

    (void)state;
    begin(&fixture);
    assert_int_equal(begin_change(&fixture, BOB), 0);
    assert_int_equal(lend(&fixture, ANN, false), DELEGATION_REFUSED);
    delegations_end_change(fixture.delegations, DIRECTORY);
    assert_int_equal(lend(&fixture, ANN, false), DELEGATION_GRANTED);
    delegations_revoke(fixture.delegations, DIRECTORY);
    assert_int_equal(add_name(&fixture, BOB), 0);
    delegations_free(fixture.delegations);
}

/* What the leader before it lent may still run. Files that were made then may be told of. */
static void a_new_leader_lets_nobody_add_names_for_a_while(void **state)
{
    struct delegation_change made = {.directory_id = DIRECTORY, .client = ANN, .at_once = true};
    struct fixture fixture;

    (void)state;
    begin(&fixture);
    delegations_lead(fixture.delegations);
    assert_int_equal(add_name(&fixture, BOB), DELEGATION_HELD_MS);
    assert_int_equal(add_name(&fixture, ANN), DELEGATION_HELD_MS);
    assert_int_equal(lend(&fixture, ANN, true), DELEGATION_REFUSED);
    assert_int_equal(delegations_begin_change(fixture.delegations, &made), 0);
    delegations_end_change(fixture.delegations, DIRECTORY);
    sim_clock_advance_ms(&fixture.sim, DELEGATION_HELD_MS);
    assert_int_equal(add_name(&fixture, BOB), 0);
    delegations_free(fixture.delegations);
}

/* Another master led meanwhile, and may have let others add names. */
static void who_leads_again_does_not_trust_what_it_knew(void **state)
{
    struct fixture fixture;

    (void)state;
    begin(&fixture);
    assert_int_equal(lend(&fixture, ANN, false), DELEGATION_GRANTED);
    assert_int_equal(lend(&fixture, ANN, true), DELEGATION_RENEWED);
    delegations_lead(fixture.delegations);
    sim_clock_advance_ms(&fixture.sim, DELEGATION_HELD_MS);
    assert_int_equal(lend(&fixture, ANN, true), DELEGATION_GRANTED);
    delegations_free(fixture.delegations);
}

/* Memory does not grow with the directories that were ever changed. */
static void a_million_directories_are_forgotten_again(void **state)
{
    struct fixture fixture;

    (void)state;
    begin(&fixture);
    for (uint64_t id = 1; id <= 1000000; id++) {
        struct delegation_change change = {.directory_id = id, .client = BOB};

        assert_int_equal(delegations_begin_change(fixture.delegations, &change), 0);
        delegations_end_change(fixture.delegations, id);
        if (id % 3 == 0) {
            assert_int_equal(delegations_grant(fixture.delegations, id, ANN,
                                               &(struct delegation_names){.complete = true}),
                             DELEGATION_GRANTED);
        }
        if (id % 100 == 0) {
            sim_clock_advance_ms(&fixture.sim, 1);
        }
    }
    assert_in_range(delegations_count(fixture.delegations), 1, 70000);
    delegations_free(fixture.delegations);
}

static void a_new_directory_stays_lent_where_the_store_may_have_more_names(void **state)
{
    const struct delegation_names known = {.known = true};
    struct fixture fixture;

    (void)state;
    begin(&fixture);
    assert_int_equal(lend(&fixture, ANN, false), DELEGATION_GRANTED);
    assert_int_equal(delegations_grant(fixture.delegations, DIRECTORY, ANN, &known),
                     DELEGATION_REFUSED);
    delegations_note_new(fixture.delegations, DIRECTORY, true);
    assert_int_equal(delegations_grant(fixture.delegations, DIRECTORY, BOB, &known),
                     DELEGATION_REFUSED);
    assert_int_equal(delegations_grant(fixture.delegations, DIRECTORY, ANN, &known),
                     DELEGATION_RENEWED);
    sim_clock_advance_ms(&fixture.sim, DELEGATION_HELD_MS);
    assert_int_equal(delegations_grant(fixture.delegations, DIRECTORY, ANN, &known),
                     DELEGATION_REFUSED);
    assert_int_equal(lend(&fixture, ANN, true), DELEGATION_RENEWED);
    delegations_note_new(fixture.delegations, DIRECTORY, false);
    assert_int_equal(delegations_grant(fixture.delegations, DIRECTORY, ANN, &known),
                     DELEGATION_REFUSED);
    delegations_free(fixture.delegations);
}

static void containers_are_given_out_once_and_asked_for_in_time(void **state)
{
    struct fixture fixture;

    (void)state;
    begin(&fixture);
    assert_int_equal(delegations_take_containers(fixture.delegations, 1), 0);
    assert_true(delegations_want_containers(fixture.delegations));
    delegations_add_containers(fixture.delegations, 100, 10);
    assert_false(delegations_want_containers(fixture.delegations));
    assert_int_equal(delegations_take_containers(fixture.delegations, 6), 100);
    assert_true(delegations_want_containers(fixture.delegations)); /* before the rest is used */
    delegations_add_containers(fixture.delegations, 200, 10);
    assert_int_equal(delegations_take_containers(fixture.delegations, 4), 106);
    assert_int_equal(delegations_take_containers(fixture.delegations, 10), 200);
    assert_int_equal(delegations_take_containers(fixture.delegations, 1), 0);
    delegations_free(fixture.delegations);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_the_client_that_has_a_directory_adds_to_it),
        cmocka_unit_test(what_somebody_waited_for_is_not_lent_again_at_once),
        cmocka_unit_test(names_are_told_again_after_somebody_else_added_one),
        cmocka_unit_test(nothing_is_lent_while_a_name_is_being_added),
        cmocka_unit_test(a_new_leader_lets_nobody_add_names_for_a_while),
        cmocka_unit_test(who_leads_again_does_not_trust_what_it_knew),
        cmocka_unit_test(a_million_directories_are_forgotten_again),
        cmocka_unit_test(a_new_directory_stays_lent_where_the_store_may_have_more_names),
        cmocka_unit_test(containers_are_given_out_once_and_asked_for_in_time),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
