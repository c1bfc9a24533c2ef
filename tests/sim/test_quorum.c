/* The replicated log alone, without a state machine, under all faults of world.h. */
#include "world.h"

#include <stdlib.h>

#include "iterations.h"

static void propose(struct world *world)
{
    static uint64_t number;
    struct node *leader = world_leader(world);
    uint64_t index;

    number++;
    if (leader != NULL) {
        (void)node_propose(leader, &number, sizeof(number),
                           &index); /* it may lose its leadership */
    }
}

static void run(struct world *world, uint64_t ms)
{
    for (uint64_t i = 0; i < ms; i++) {
        world_step(world);
        if (world_draw(world, 4) == 0) {
            propose(world);
        }
    }
}

static struct world *start(uint64_t seed, size_t nodes, size_t members)
{
    return world_new(&(struct world_options){.seed = seed, .nodes = nodes, .members = members});
}

/* Clear all faults and check that a leader emerges and all logs converge, even without new
 * proposals to carry the missing entries along. */
static void must_recover(struct world *world)
{
    uint64_t acked;

    world_end_trouble(world);
    for (unsigned i = 0; i < 5000; i++) {
        world_step(world);
    }
    acked = world_acked(world);
    for (size_t i = 0; i < world_count(world); i++) {
        WORLD_CHECK(world, world_node(world, i)->quorum.joined);
        WORLD_CHECK(world, world_node(world, i)->applied == acked);
    }
    run(world, 1000);
    WORLD_CHECK(world, world_acked(world) > acked + 100);
}

static unsigned seed_count(unsigned few)
{
    const char *text = getenv("SIM_SEEDS"); /* set for a long search */

    return text == NULL ? ITERATIONS(few) : (unsigned)strtoul(text, NULL, 10);
}

static void a_new_cluster_elects_a_leader(void **state)
{
    (void)state;
    for (size_t members = 1; members <= 5; members += 2) {
        struct world *world = start(members, members, members);

        run(world, 2500);
        WORLD_CHECK(world, world_leader(world) != NULL);
        WORLD_CHECK(world, world_acked(world) > 100);
        world_free(world);
    }
}

/* Two of three masters were reformatted by mistake. They must not start a new cluster without the
 * one that has the data. */
static void reformatted_majority_does_not_start_a_new_cluster(void **state)
{
    const struct quorum_members members = world_members(3);
    struct world *world = start(7, 3, 3);
    uint64_t acked;

    (void)state;
    run(world, 3000);
    for (size_t i = 0; i < 2; i++) {
        node_format(world_node(world, i), &members);
    }
    run(world, 500);
    acked = world_acked(world);
    run(world, 5000);
    assert_int_equal(world_acked(world), acked);
    assert_null(world_leader(world));
    world_free(world);
}

static void leader_that_dies_is_replaced_soon(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct world *world = start(seed, 3, 3);
        struct node *leader;
        uint64_t since_ms;

        run(world, 3000);
        leader = world_leader(world);
        WORLD_CHECK(world, leader != NULL);
        node_kill(leader);
        since_ms = world_now_ms(world);
        while (world_leader(world) == NULL) {
            WORLD_CHECK(world, world_now_ms(world) < since_ms + 2500);
            run(world, 1);
        }
        node_start(leader);
        must_recover(world);
        world_free(world);
    }
}

static void committed_entries_survive_all_faults(void **state)
{
    unsigned count = seed_count(60);

    (void)state;
    for (uint64_t seed = 1; seed <= count; seed++) {
        struct world *world = start(seed, seed % 3 == 0 ? 5 : 3, seed % 3 == 0 ? 5 : 3);

        run(world, 2000);
        for (unsigned i = 0; i < 40; i++) {
            world_cause_trouble(world);
            run(world, 50 + world_draw(world, 700));
        }
        must_recover(world);
        world_free(world);
    }
}

static void change_members(struct world *world, struct node *leader,
                           const struct quorum_members *members)
{
    struct alx_error err;

    if (quorum_change(&leader->quorum, members, node_clock_ms(leader), &err) != ALX_OK) {
        world_fail(world, err.message);
    }
}

/* Grow from one master to three under load, then shrink to two. */
static void members_are_added_and_removed(void **state)
{
    const struct quorum_members all = world_members(3);
    unsigned count = seed_count(10);

    (void)state;
    for (uint64_t seed = 1; seed <= count; seed++) {
        struct world *world = start(seed, 3, 1);
        struct quorum_members members;
        struct node *leader;
        struct alx_error err;

        for (size_t i = 1; i < 3; i++) {
            node_format(world_node(world, i), &all);
        }
        run(world, 500);
        for (size_t i = 1; i < 3; i++) {
            leader = world_leader(world);
            WORLD_CHECK(world, leader == world_node(world, 0));
            members = leader->quorum.members;
            assert_int_equal(quorum_members_add(&members, i + 1, all.all[i].address, false, &err),
                             ALX_OK);
            change_members(world, leader, &members);
            run(world, 3000);
            WORLD_CHECK(world, quorum_members_voters(&leader->quorum.members) == i + 1);
        }
        node_kill(world_node(world, 0));
        run(world, 2500);
        must_recover(world);
        leader = world_leader(world);
        members = leader->quorum.members;
        quorum_members_remove(&members, leader == world_node(world, 0) ? 1 : 0);
        change_members(world, leader, &members);
        run(world, 2000);
        WORLD_CHECK(world, world_leader(world) == leader);
        WORLD_CHECK(world, quorum_members_voters(&leader->quorum.settled_members) == 2);
        world_free(world);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_new_cluster_elects_a_leader),
        cmocka_unit_test(reformatted_majority_does_not_start_a_new_cluster),
        cmocka_unit_test(leader_that_dies_is_replaced_soon),
        cmocka_unit_test(committed_entries_survive_all_faults),
        cmocka_unit_test(members_are_added_and_removed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
