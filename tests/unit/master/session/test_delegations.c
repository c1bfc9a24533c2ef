/* Directory delegations: which client may add names to a directory, and when. */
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

static void init_fixture(struct fixture *fixture)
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

/* Try to add a name. Return 0 on success, or the time to wait in ms. */
static uint32_t add_name(struct fixture *fixture, uint64_t client)
{
    uint32_t ms = begin_change(fixture, client);

    if (ms == 0) {
        delegations_end_change(fixture->delegations, DIRECTORY);
    }
    return ms;
}

static enum delegation_result delegate(struct fixture *fixture, uint64_t client, bool knows_names)
{
    const struct delegation_names names = {.known = knows_names, .complete = true};

    return delegations_grant(fixture->delegations, DIRECTORY, client, &names);
}

static void only_the_holder_may_add_names(void **state)
{
    struct fixture fixture;

    (void)state;
    init_fixture(&fixture);
    assert_int_equal(delegate(&fixture, ANN, false), DELEGATION_GRANTED);
    assert_int_equal(add_name(&fixture, ANN), 0);
    assert_int_equal(delegate(&fixture, BOB, false), DELEGATION_REFUSED);
    sim_clock_advance_ms(&fixture.sim, DELEGATION_HELD_MS - 1);
    assert_int_equal(add_name(&fixture, BOB), 1);
    assert_int_equal(add_name(&fixture, 0), 1); /* an anonymous client */
    sim_clock_advance_ms(&fixture.sim, 1);
    assert_int_equal(add_name(&fixture, BOB), 0);
    delegations_free(fixture.delegations);
}

static void a_contended_directory_is_not_delegated_again_at_once(void **state)
{
    struct fixture fixture;

    (void)state;
    init_fixture(&fixture);
    assert_int_equal(delegate(&fixture, ANN, false), DELEGATION_GRANTED);
    assert_int_equal(add_name(&fixture, BOB), DELEGATION_HELD_MS);
    /* Renewal is refused too. Otherwise the waiting client could starve. */
    assert_int_equal(delegate(&fixture, ANN, true), DELEGATION_REFUSED);
    sim_clock_advance_ms(&fixture.sim, DELEGATION_HELD_MS);
    assert_int_equal(add_name(&fixture, BOB), 0);
    assert_int_equal(delegate(&fixture, ANN, true), DELEGATION_REFUSED);
    sim_clock_advance_ms(&fixture.sim, 20000);
    assert_int_equal(delegate(&fixture, ANN, true), DELEGATION_GRANTED);
    delegations_free(fixture.delegations);
}

static void names_are_resent_after_another_client_added_one(void **state)
{
    struct fixture fixture;

    (void)state;
    init_fixture(&fixture);
    assert_int_equal(delegate(&fixture, ANN, false), DELEGATION_GRANTED);
    assert_int_equal(delegate(&fixture, ANN, true), DELEGATION_RENEWED);
    assert_int_equal(delegate(&fixture, ANN, false), DELEGATION_GRANTED); /* the reply was lost */
    sim_clock_advance_ms(&fixture.sim, 60000);
    /* no other client added a name */
    assert_int_equal(delegate(&fixture, ANN, true), DELEGATION_RENEWED);
    sim_clock_advance_ms(&fixture.sim, 60000);
    assert_int_equal(add_name(&fixture, BOB), 0);
    assert_int_equal(delegate(&fixture, ANN, true), DELEGATION_GRANTED);
    delegations_free(fixture.delegations);
}

static void no_delegation_while_a_name_is_being_added(void **state)
{
    struct fixture fixture;

    (void)state;
    init_fixture(&fixture);
    assert_int_equal(begin_change(&fixture, BOB), 0);
    assert_int_equal(delegate(&fixture, ANN, false), DELEGATION_REFUSED);
    delegations_end_change(fixture.delegations, DIRECTORY);
    assert_int_equal(delegate(&fixture, ANN, false), DELEGATION_GRANTED);
    delegations_revoke(fixture.delegations, DIRECTORY);
    assert_int_equal(add_name(&fixture, BOB), 0);
    delegations_free(fixture.delegations);
}

/* Delegations granted by the previous leader may still be active. Files created under them may
 * still be reported. */
static void a_new_leader_blocks_new_names_for_a_grace_period(void **state)
{
    struct delegation_change made = {.directory_id = DIRECTORY, .client = ANN, .at_once = true};
    struct fixture fixture;

    (void)state;
    init_fixture(&fixture);
    delegations_lead(fixture.delegations);
    assert_int_equal(add_name(&fixture, BOB), DELEGATION_HELD_MS);
    assert_int_equal(add_name(&fixture, ANN), DELEGATION_HELD_MS);
    assert_int_equal(delegate(&fixture, ANN, true), DELEGATION_REFUSED);
    assert_int_equal(delegations_begin_change(fixture.delegations, &made), 0);
    delegations_end_change(fixture.delegations, DIRECTORY);
    sim_clock_advance_ms(&fixture.sim, DELEGATION_HELD_MS);
    assert_int_equal(add_name(&fixture, BOB), 0);
    delegations_free(fixture.delegations);
}

/* Another master was the leader in between, and may have let other clients add names. */
static void a_reelected_leader_discards_its_old_state(void **state)
{
    struct fixture fixture;

    (void)state;
    init_fixture(&fixture);
    assert_int_equal(delegate(&fixture, ANN, false), DELEGATION_GRANTED);
    assert_int_equal(delegate(&fixture, ANN, true), DELEGATION_RENEWED);
    delegations_lead(fixture.delegations);
    sim_clock_advance_ms(&fixture.sim, DELEGATION_HELD_MS);
    assert_int_equal(delegate(&fixture, ANN, true), DELEGATION_GRANTED);
    delegations_free(fixture.delegations);
}

/* Memory must not grow with the number of directories ever changed. */
static void state_stays_bounded_over_a_million_directories(void **state)
{
    struct fixture fixture;

    (void)state;
    init_fixture(&fixture);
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

static void a_new_directory_stays_delegated_without_a_complete_listing(void **state)
{
    const struct delegation_names known = {.known = true};
    struct fixture fixture;

    (void)state;
    init_fixture(&fixture);
    assert_int_equal(delegate(&fixture, ANN, false), DELEGATION_GRANTED);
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
    assert_int_equal(delegate(&fixture, ANN, true), DELEGATION_RENEWED);
    delegations_note_new(fixture.delegations, DIRECTORY, false);
    assert_int_equal(delegations_grant(fixture.delegations, DIRECTORY, ANN, &known),
                     DELEGATION_REFUSED);
    delegations_free(fixture.delegations);
}

static void containers_are_allocated_once_and_refilled_early(void **state)
{
    struct fixture fixture;

    (void)state;
    init_fixture(&fixture);
    assert_int_equal(delegations_take_containers(fixture.delegations, 1), 0);
    assert_true(delegations_want_containers(fixture.delegations));
    delegations_add_containers(fixture.delegations, 100, 10);
    assert_false(delegations_want_containers(fixture.delegations));
    assert_int_equal(delegations_take_containers(fixture.delegations, 6), 100);
    assert_true(delegations_want_containers(fixture.delegations)); /* refill before running out */
    delegations_add_containers(fixture.delegations, 200, 10);
    assert_int_equal(delegations_take_containers(fixture.delegations, 4), 106);
    assert_int_equal(delegations_take_containers(fixture.delegations, 10), 200);
    assert_int_equal(delegations_take_containers(fixture.delegations, 1), 0);
    delegations_free(fixture.delegations);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_the_holder_may_add_names),
        cmocka_unit_test(a_contended_directory_is_not_delegated_again_at_once),
        cmocka_unit_test(names_are_resent_after_another_client_added_one),
        cmocka_unit_test(no_delegation_while_a_name_is_being_added),
        cmocka_unit_test(a_new_leader_blocks_new_names_for_a_grace_period),
        cmocka_unit_test(a_reelected_leader_discards_its_old_state),
        cmocka_unit_test(state_stays_bounded_over_a_million_directories),
        cmocka_unit_test(a_new_directory_stays_delegated_without_a_complete_listing),
        cmocka_unit_test(containers_are_allocated_once_and_refilled_early),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
