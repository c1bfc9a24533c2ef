#include "support.h"

#include "common/base/map.h"
#include "common/conf/conf.h"
#include "worker/store/policy.h"

#define NODES 100

struct fixture {
    struct reuse *reuse;
    struct cache_parts parts;
    struct policy *policy;
    uint64_t reads;
    struct policy_node nodes[NODES];
};

static void set_policy(struct fixture *fixture, enum policy_kind kind)
{
    cache_parts_set_rule(&fixture->parts, 0, &(struct part_rule){.kind = kind});
}

static void setup(struct fixture *fixture, enum policy_kind kind, double step)
{
    struct policy_options options = {.step_factor = step, .attenuation_factor = 2.0};

    memset(fixture, 0, sizeof(*fixture));
    assert_true(cache_parts_add(&fixture->parts));
    fixture->reuse = fixture->parts.at[0].reuse;
    set_policy(fixture, kind);
    for (unsigned i = 0; i < NODES; i++) {
        fixture->nodes[i] = (struct policy_node){.key = policy_key(i), .bytes = 1000};
    }
    options.parts = &fixture->parts;
    fixture->policy = policy_new(&options);
    assert_non_null(fixture->policy);
}

static void teardown(struct fixture *fixture)
{
    policy_free(fixture->policy);
    cache_parts_deinit(&fixture->parts);
}

static int coldest(struct fixture *fixture)
{
    struct policy_node *node = policy_coldest(fixture->policy);

    return node == NULL ? -1 : (int)(node - fixture->nodes);
}

static void lru_evicts_the_least_recently_used_node(void **state)
{
    struct fixture fixture;

    (void)state;
    setup(&fixture, POLICY_LRU, 0);
    for (int i = 0; i < 3; i++) {
        policy_insert(fixture.policy, &fixture.nodes[i]);
    }
    assert_int_equal(coldest(&fixture), 0);
    policy_access(fixture.policy, &fixture.nodes[0]);
    assert_int_equal(coldest(&fixture), 1);
    policy_remove(fixture.policy, &fixture.nodes[1]);
    assert_int_equal(coldest(&fixture), 2);
    policy_access(fixture.policy, &fixture.nodes[1]); /* not a member: no effect */
    assert_int_equal(policy_count(fixture.policy), 2);
    teardown(&fixture);
}

static void lrfu_of_step_zero_counts_accesses(void **state)
{
    struct fixture fixture;

    (void)state;
    setup(&fixture, POLICY_LRFU, 0);
    for (int i = 0; i < NODES; i++) {
        policy_insert(fixture.policy, &fixture.nodes[i]);
    }
    for (int i = 0; i < NODES; i++) {
        for (int times = 0; times < (i * 37) % NODES; times++) {
            policy_access(fixture.policy, &fixture.nodes[i]);
        }
    }
    for (int want = 0; want < NODES; want++) {
        int at = coldest(&fixture);

        assert_int_equal((at * 37) % NODES, want);
        policy_remove(fixture.policy, &fixture.nodes[at]);
    }
    assert_null(policy_coldest(fixture.policy));
    teardown(&fixture);
}

static void lrfu_of_step_one_is_nearly_lru(void **state)
{
    struct fixture fixture;

    (void)state;
    setup(&fixture, POLICY_LRFU, 1);
    for (int i = 0; i < 4; i++) {
        policy_insert(fixture.policy, &fixture.nodes[i]);
    }
    for (int i = 0; i < 20; i++) {
        policy_access(fixture.policy, &fixture.nodes[0]);
    }
    for (int i = 1; i < 4; i++) {
        policy_access(fixture.policy, &fixture.nodes[i]);
        policy_access(fixture.policy, &fixture.nodes[i]);
    }
    assert_int_equal(coldest(&fixture), 0);
    teardown(&fixture);
}

static void nodes_set_aside_are_restored_in_order(void **state)
{
    static const enum policy_kind kinds[] = {POLICY_LRU, POLICY_LRFU, POLICY_S3FIFO};

    (void)state;
    for (size_t k = 0; k < 3; k++) {
        struct fixture fixture;

        setup(&fixture, kinds[k], 0.25);
        for (int i = 0; i < 6; i++) {
            policy_insert(fixture.policy, &fixture.nodes[i]);
        }
        policy_set_aside(fixture.policy, &fixture.nodes[0]);
        policy_set_aside(fixture.policy, &fixture.nodes[1]);
        assert_int_equal(coldest(&fixture), 2);
        policy_remove(fixture.policy, &fixture.nodes[1]); /* works while it is set aside */
        policy_remove(fixture.policy, &fixture.nodes[2]);
        policy_restore_aside(fixture.policy);
        assert_int_equal(coldest(&fixture), 0);
        policy_remove(fixture.policy, &fixture.nodes[0]);
        assert_int_equal(coldest(&fixture), 3);
        teardown(&fixture);
    }
}

static void class_names_of_all_releases_are_known(void **state)
{
    (void)state;
    assert_int_equal(policy_kind_parse("AUTO"), POLICY_AUTO);
    assert_int_equal(policy_kind_parse("LRFUAnnotator"), POLICY_LRFU);
    assert_int_equal(policy_kind_parse("LRUAnnotator"), POLICY_LRU);
    assert_int_equal(policy_kind_parse("PartialLRUEvictor"), POLICY_LRU);
}

static void an_empty_policy_replaces_nothing(void **state)
{
    struct fixture fixture;
    struct policy_node added = {0};

    (void)state;
    setup(&fixture, POLICY_AUTO, 0);
    assert_false(policy_replaces(fixture.policy, &added));
    policy_insert(fixture.policy, &fixture.nodes[0]);
    assert_true(policy_replaces(fixture.policy, &added));
    teardown(&fixture);
}

static void a_node_keeps_its_age_in_another_tier(void **state)
{
    struct fixture fixture;
    struct policy_options options = {0};
    struct policy *below;

    (void)state;
    setup(&fixture, POLICY_AUTO, 0);
    options.parts = &fixture.parts;
    below = policy_new(&options);
    assert_non_null(below);
    policy_insert(fixture.policy, &fixture.nodes[0]);
    assert_int_equal(reuse_note(fixture.reuse, 7, false).reads, 1); /* advance the clock */
    policy_hand_over(fixture.policy, below, &fixture.nodes[0]);
    assert_int_equal(policy_count(fixture.policy), 0);
    assert_ptr_equal(policy_coldest(below), &fixture.nodes[0]);
    assert_int_equal(fixture.nodes[0].time, 0);
    policy_free(below);
    teardown(&fixture);
}

static void insert_all(struct fixture *fixture, int count)
{
    for (int i = 0; i < count; i++) {
        policy_insert(fixture->policy, &fixture->nodes[i]);
    }
}

/* Access @node again, after reads of other files. */
static void read_again(struct fixture *fixture, int node)
{
    for (int i = 0; i < 2; i++) {
        (void)cache_parts_note_read(&fixture->parts, 0, ++fixture->reads, false);
    }
    policy_access(fixture->policy, &fixture->nodes[node]);
}

static int evict(struct fixture *fixture)
{
    int node = coldest(fixture);

    assert_true(node >= 0);
    policy_evict(fixture->policy, &fixture->nodes[node]);
    return node;
}

static void s3fifo_evicts_nodes_read_once_first(void **state)
{
    struct fixture fixture;

    (void)state;
    setup(&fixture, POLICY_S3FIFO, 0);
    insert_all(&fixture, 20);
    policy_access(fixture.policy, &fixture.nodes[1]); /* next page of the same read */
    read_again(&fixture, 0);
    read_again(&fixture, 2);
    assert_int_equal(evict(&fixture), 1);
    for (int i = 3; i < 20; i++) {
        assert_int_equal(evict(&fixture), i);
    }
    read_again(&fixture, 0); /* one more round in the main queue */
    assert_int_equal(evict(&fixture), 2);
    assert_int_equal(evict(&fixture), 0);
    teardown(&fixture);
}

static void s3fifo_remembers_evicted_nodes(void **state)
{
    struct fixture fixture;

    (void)state;
    setup(&fixture, POLICY_S3FIFO, 0);
    insert_all(&fixture, 5);
    assert_int_equal(evict(&fixture), 0);
    policy_remove(fixture.policy, &fixture.nodes[1]); /* freed, or pinned */
    insert_all(&fixture, 2);
    for (int i = 2; i <= 4; i++) {
        assert_int_equal(evict(&fixture), i);
    }
    assert_int_equal(evict(&fixture), 1);
    assert_int_equal(evict(&fixture), 0);
    teardown(&fixture);
}

static void ghosts_are_recent_and_bounded(void **state)
{
    struct ghosts ghosts = {0};
    unsigned known = 0;

    (void)state;
    for (uint64_t i = 0; i < 2000; i++) {
        ghosts_add(&ghosts, policy_key(i), 600);
    }
    for (uint64_t i = 0; i < 2000; i++) {
        known += ghosts_take(&ghosts, policy_key(i), 600);
        assert_true(i >= 1400 || known == 0);
        assert_false(ghosts_take(&ghosts, policy_key(i), 600));
    }
    assert_in_range(known, 570, 600);
    for (uint64_t i = 0; i < 100; i++) {
        ghosts_add(&ghosts, policy_key(i), UINT64_MAX);
    }
    assert_int_equal(ghosts.capacity, GHOSTS_MAX);
    ghosts_deinit(&ghosts);
}

static void a_node_read_after_a_policy_change_is_evicted_last(void **state)
{
    (void)state;
    for (unsigned pair = 0; pair < POLICY_KINDS * POLICY_KINDS; pair++) {
        struct fixture fixture;

        setup(&fixture, pair / POLICY_KINDS, 0.25);
        insert_all(&fixture, 4);
        set_policy(&fixture, pair % POLICY_KINDS);
        read_again(&fixture, 0);
        for (int i = 1; i <= 4; i++) {
            assert_int_equal(evict(&fixture), i % 4);
        }
        teardown(&fixture);
    }
}

static void apply_random_operation(struct fixture *fixture, uint64_t random)
{
    int number = (int)((random >> 8) % NODES);
    struct policy_node *node = &fixture->nodes[number];

    if (random % 64 == 0) {
        set_policy(fixture, (unsigned)number % POLICY_KINDS);
    } else if (!node->member) {
        node->doubled = number % 3 == 0;
        policy_insert(fixture->policy, node);
    } else if (random % 8 == 1) {
        policy_remove(fixture->policy, node);
    } else if (random % 8 == 2 && coldest(fixture) >= 0) {
        (void)evict(fixture);
    } else if (random % 8 == 3 && !node->aside) {
        policy_set_aside(fixture->policy, node);
    } else if (random % 8 == 4) {
        policy_restore_aside(fixture->policy);
    } else if (random % 8 == 5) {
        policy_resize(fixture->policy, node, 10);
    } else {
        read_again(fixture, number);
    }
}

static void no_member_is_lost_however_the_policy_changes(void **state)
{
    struct fixture fixture;

    (void)state;
    setup(&fixture, POLICY_AUTO, 0.25);
    for (uint64_t step = 1; step <= 50000; step++) {
        apply_random_operation(&fixture, hash_u64(step));
        if (step % 1000 != 0) {
            continue;
        }
        policy_restore_aside(fixture.policy);
        while (policy_count(fixture.policy) > 0) {
            (void)evict(&fixture);
        }
        assert_int_equal(coldest(&fixture), -1);
        for (int i = 0; i < NODES; i++) {
            assert_false(fixture.nodes[i].member);
        }
    }
    teardown(&fixture);
}

static void the_property_accepts_each_policy_name(void **state)
{
    const char *const *names = conf_property_find(CONF_ALLUXD_WORKER_CACHE_POLICY)->enum_values;
    enum policy_kind kind;

    (void)state;
    for (unsigned i = 0; i < POLICY_KINDS; i++) {
        assert_string_equal(names[i], policy_kind_name(i));
        assert_string_equal(names[i], policy_state_names(policy_state_of(i, true)).set);
    }
    assert_null(names[POLICY_KINDS]);
    assert_true(policy_kind_find("S3FIFO", &kind));
    assert_int_equal(kind, POLICY_S3FIFO);
    assert_false(policy_kind_find("", &kind));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(lru_evicts_the_least_recently_used_node),
        cmocka_unit_test(lrfu_of_step_zero_counts_accesses),
        cmocka_unit_test(lrfu_of_step_one_is_nearly_lru),
        cmocka_unit_test(nodes_set_aside_are_restored_in_order),
        cmocka_unit_test(an_empty_policy_replaces_nothing),
        cmocka_unit_test(a_node_keeps_its_age_in_another_tier),
        cmocka_unit_test(s3fifo_evicts_nodes_read_once_first),
        cmocka_unit_test(s3fifo_remembers_evicted_nodes),
        cmocka_unit_test(ghosts_are_recent_and_bounded),
        cmocka_unit_test(a_node_read_after_a_policy_change_is_evicted_last),
        cmocka_unit_test(no_member_is_lost_however_the_policy_changes),
        cmocka_unit_test(the_property_accepts_each_policy_name),
        cmocka_unit_test(class_names_of_all_releases_are_known),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
