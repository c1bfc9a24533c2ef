/* Masters that ran standalone, or were abandoned by a rescue, and then meet the others again. */
#include "journal_cluster.h"

static size_t leaders_of(struct cluster *cluster)
{
    size_t leaders = 0;

    for (size_t i = 0; i < cluster->count; i++) {
        const struct member *member = &cluster->members[i];

        leaders += member->journal != NULL && journal_phase(member->journal) == JOURNAL_LEADER;
    }
    return leaders;
}

static bool is_foreign(struct member *member)
{
    return journal_phase(member->journal) == JOURNAL_FOREIGN;
}

/* Run @member standalone for @changes changes, then give it the cluster's configuration. */
static void fill_standalone(struct cluster *cluster, struct member *member, uint64_t changes)
{
    struct alx_error err;

    member->options.member_count = 0;
    format(member);
    start(member);
    WAIT_FOR(journal_phase(member->journal) == JOURNAL_LEADER);
    for (uint64_t i = 0; i < changes; i++) {
        must(try_set_key(member, 1000000 + i, &err), &err);
    }
    stop(member);
    member->options.member_count = cluster->count;
}

static void a_standalone_master_yields_to_the_cluster(void **state)
{
    struct cluster cluster;
    struct member *stray = &cluster.members[0];
    struct alx_error err;

    (void)state;
    cluster_init(&cluster, 3);
    cluster_start(&cluster);
    set_keys(&cluster, 10);
    stop(stray);
    fill_standalone(&cluster, stray, 100);
    WAIT_FOR(leaders_of(&cluster) == 1);
    start(stray);
    WAIT_FOR(is_foreign(stray) || journal_phase(stray->journal) == JOURNAL_LEADER);
    assert_true(is_foreign(stray)); /* it never served */
    assert_int_equal(try_set_key(stray, 0, &err), ALX_UNAVAILABLE);
    assert_non_null(strstr(err.message, "formatJournal"));
    set_keys(&cluster, 10);

    /* It stays foreign while the others are down. */
    for (size_t i = 0; i < 3; i++) {
        stop(&cluster.members[i]);
    }
    start(stray);
    WAIT_FOR(journal_phase(stray->journal) != JOURNAL_LOADING);
    assert_true(is_foreign(stray));
    start(&cluster.members[1]);
    start(&cluster.members[2]);
    set_keys(&cluster, 10);
    stop(stray);
    format(stray);
    start(stray);
    must_agree(&cluster);
    cluster_end(&cluster);
}

/* The others are the majority, but have not been used since they started. */
static void a_master_in_use_does_not_yield_to_newly_started_ones(void **state)
{
    struct cluster cluster;
    struct member *used = &cluster.members[0];
    struct alx_error err;

    (void)state;
    cluster_init(&cluster, 3);
    cluster_start(&cluster);
    set_keys(&cluster, 10);
    must_agree(&cluster);
    for (size_t i = 0; i < 3; i++) {
        stop(&cluster.members[i]);
    }
    fill_standalone(&cluster, used, 100);
    used->options.served_ms = 200;
    start(used);
    WAIT_FOR(journal_phase(used->journal) == JOURNAL_LEADER);
    (void)usleep(1000000);
    start(&cluster.members[1]);
    start(&cluster.members[2]);
    WAIT_FOR(is_foreign(&cluster.members[1]) && is_foreign(&cluster.members[2]));
    assert_int_equal(journal_phase(used->journal), JOURNAL_LEADER);
    must(try_set_key(used, 0, &err), &err);
    cluster_end(&cluster);
}

/* A cluster stays in use whichever of its masters is restarted and elected. The stray master knows
 * no peers, so it does not yield either. */
static void a_cluster_in_use_survives_restarts_next_to_a_rival(void **state)
{
    struct cluster cluster;
    struct member *stray = &cluster.members[0];
    const char *others[] = {stray->address, "127.0.0.1:1"};
    struct alx_error err;

    (void)state;
    cluster_init(&cluster, 3);
    for (size_t i = 0; i < 3; i++) {
        cluster.members[i].options.served_ms = 200;
    }
    cluster_start(&cluster);
    set_keys(&cluster, 10);
    must_agree(&cluster);
    (void)usleep(1000000);
    stop(stray);
    fill_standalone(&cluster, stray, 10);
    stray->options.members = others;
    stray->options.member_count = 2;
    start(stray);
    WAIT_FOR(leaders_of(&cluster) == 2);
    (void)usleep(1000000);
    for (size_t i = 1; i < 3; i++) {
        stop(&cluster.members[i]);
        cluster.members[i].options.served_ms = 60000; /* so it can only learn it from its peer */
        start(&cluster.members[i]);
        (void)usleep(2500000); /* they poll the stray master every second */
        WAIT_FOR(leaders_of(&cluster) == 2);
        assert_false(is_foreign(&cluster.members[1]) || is_foreign(&cluster.members[2]));
    }
    must(try_set_key(stray, 0, &err), &err);
    cluster_end(&cluster);
}

/* All masters start together, and the others take longer to load. */
static void a_standalone_master_waits_for_loading_peers(void **state)
{
    struct cluster cluster;
    struct member *stray = &cluster.members[0];
    uint64_t end_ms;

    (void)state;
    cluster_init(&cluster, 3);
    cluster_start(&cluster);
    set_keys(&cluster, 10);
    must_agree(&cluster);
    for (size_t i = 0; i < 3; i++) {
        stop(&cluster.members[i]);
    }
    fill_standalone(&cluster, stray, 100);
    for (size_t i = 1; i < 3; i++) {
        open_namespace(&cluster.members[i]);
        namespace_wrlock(cluster.members[i].ns); /* blocks its journal */
        open_journal(&cluster.members[i]);
    }
    start(stray);
    end_ms = clock_mono_ms(clock_real()) + LOADING_MS;
    while (clock_mono_ms(clock_real()) < end_ms) {
        assert_int_not_equal(journal_phase(stray->journal), JOURNAL_LEADER);
        (void)usleep(20000);
    }
    for (size_t i = 1; i < 3; i++) {
        assert_int_equal(journal_phase(cluster.members[i].journal), JOURNAL_LOADING);
        namespace_wrunlock(cluster.members[i].ns);
    }
    WAIT_FOR(is_foreign(stray));
    set_keys(&cluster, 10);
    cluster_end(&cluster);
}

static void rescue(struct member *member)
{
    const struct namespace_options options = {0};
    struct namespace *ns;
    char copy[PATH_MAX];
    struct alx_error err;

    must(namespace_new(&options, &ns, &err), &err);
    must(journal_rescue(&member->options, ns, copy, &err), &err);
    namespace_free(ns);
}

/* The rescue abandons two of three masters, which would form a majority. */
static void masters_abandoned_by_a_rescue_yield(void **state)
{
    struct cluster cluster;
    struct member *first = &cluster.members[0];

    (void)state;
    cluster_init(&cluster, 3);
    cluster_start(&cluster);
    set_keys(&cluster, 10);
    must_agree(&cluster);
    for (size_t i = 0; i < 3; i++) {
        stop(&cluster.members[i]);
    }
    rescue(first);
    start(&cluster.members[1]);
    start(&cluster.members[2]);
    set_keys(&cluster, 10); /* they do not know of the rescue yet */
    start(first);
    WAIT_FOR(is_foreign(&cluster.members[1]) && is_foreign(&cluster.members[2]));
    WAIT_FOR(journal_phase(first->journal) == JOURNAL_LEADER);

    /* They remember it while the rescued master is down. */
    for (size_t i = 0; i < 3; i++) {
        stop(&cluster.members[i]);
    }
    start(&cluster.members[1]);
    start(&cluster.members[2]);
    WAIT_FOR(is_foreign(&cluster.members[1]) && is_foreign(&cluster.members[2]));

    start(first);
    stop(&cluster.members[1]);
    format(&cluster.members[1]);
    start(&cluster.members[1]);
    WAIT_FOR(strcmp(status_of(&cluster.members[1]).cluster_id, status_of(first).cluster_id) == 0);
    stop(&cluster.members[2]);
    format(&cluster.members[2]);
    start(&cluster.members[2]);
    cluster.next_key = 10; /* the others' changes are lost, as after any rescue */
    set_keys(&cluster, 10);
    must_agree(&cluster);
    cluster_end(&cluster);
}

/* The third master returns when only the second, which joined after the rescue, is running. */
static void a_new_member_learns_which_cluster_a_rescue_replaced(void **state)
{
    struct cluster cluster;
    struct member *first = &cluster.members[0], *second = &cluster.members[1];

    (void)state;
    cluster_init(&cluster, 3);
    cluster_start(&cluster);
    set_keys(&cluster, 10);
    must_agree(&cluster);
    for (size_t i = 0; i < 3; i++) {
        stop(&cluster.members[i]);
    }
    rescue(first);
    start(first);
    format(second);
    start(second);
    WAIT_FOR(strcmp(status_of(second).cluster_id, status_of(first).cluster_id) == 0);
    stop(first);
    start(&cluster.members[2]);
    WAIT_FOR(is_foreign(&cluster.members[2]));
    assert_false(is_foreign(second));
    cluster_end(&cluster);
}

/* Both ran standalone. The one with the longer log serves if they start together. */
static void only_one_of_two_standalone_masters_serves(void **state)
{
    struct cluster cluster;
    struct member *more = &cluster.members[0], *less = &cluster.members[1];

    (void)state;
    cluster_init(&cluster, 2);
    fill_standalone(&cluster, more, 50);
    fill_standalone(&cluster, less, 5);
    start(more);
    start(less);
    WAIT_FOR(is_foreign(less) && journal_phase(more->journal) == JOURNAL_LEADER);
    stop(less);
    fill_standalone(&cluster, less, 100);
    start(less); /* a master that already serves keeps serving */
    WAIT_FOR(is_foreign(less));
    assert_int_equal(journal_phase(more->journal), JOURNAL_LEADER);
    cluster_end(&cluster);
}

/* Add a member through the current leader, which fills @err. */
static enum alx_code add_via_leader(struct cluster *cluster, const char *address,
                                    struct alx_error *err)
{
    enum alx_code code;

    do {
        code = take_in(wait_for_leader(cluster)->journal, address, err);
    } while (code == ALX_UNAVAILABLE);
    return code;
}

/* A master cannot be added while it holds another cluster's journal. */
static void a_master_of_another_cluster_is_not_added(void **state)
{
    struct cluster cluster;
    struct member *stray = &cluster.members[2];
    struct alx_error err;

    (void)state;
    cluster_init(&cluster, 3);
    for (size_t i = 0; i < 2; i++) { /* their configuration omits the third master */
        cluster.members[i].options.member_count = 2;
        format(&cluster.members[i]);
        start(&cluster.members[i]);
    }
    set_keys(&cluster, 10);
    fill_standalone(&cluster, stray, 5);
    stray->options.members = &cluster.addresses[2];
    stray->options.member_count = 1;
    start(stray); /* as the only configured member, it does not listen */
    WAIT_FOR(journal_phase(stray->journal) == JOURNAL_LEADER);
    cluster.count = 2; /* ignore the stray master when looking for the leader */
    assert_int_equal(add_via_leader(&cluster, stray->address, &err), ALX_FAILED_PRECONDITION);
    assert_non_null(strstr(err.message, "no master answers at"));
    assert_int_equal(take_in_unseen(stray->journal, cluster.members[0].address, &err),
                     ALX_FAILED_PRECONDITION);
    assert_non_null(strstr(err.message, "alluxio.master.embedded.journal.addresses"));
    stop(stray);
    stray->options.members = cluster.addresses;
    stray->options.member_count = 3;
    start(stray);
    assert_int_equal(add_via_leader(&cluster, stray->address, &err), ALX_FAILED_PRECONDITION);
    assert_non_null(strstr(err.message, "formatJournal"));
    stop(stray);
    format(stray);
    start(stray);
    assert_int_equal(change_members(&cluster, take_in, stray->address, ALX_ALREADY_EXISTS), ALX_OK);
    cluster.count = 3;
    must_agree(&cluster);
    cluster_end(&cluster);
}

/* Under an alias, it would have two votes but one disk. */
static void a_master_cannot_be_added_under_an_alias(void **state)
{
    struct cluster cluster;
    struct alx_error err;
    char alias[32];

    (void)state;
    cluster_init(&cluster, 3);
    for (size_t i = 0; i < 3; i++) {
        format(&cluster.members[i]);
        start(&cluster.members[i]);
    }
    for (size_t i = 0; i < 3; i++) {
        (void)snprintf(alias, sizeof(alias), "localhost%s",
                       strchr(cluster.members[i].address, ':'));
        assert_int_equal(add_via_leader(&cluster, alias, &err), ALX_FAILED_PRECONDITION);
        assert_non_null(strstr(err.message, cluster.members[i].address));
    }
    cluster_end(&cluster);
}

static uint64_t ms_until_it_leads(bool another_is_new)
{
    struct cluster cluster;
    struct member *first = &cluster.members[0];
    uint64_t since_ms, took_ms;

    cluster_init(&cluster, 3);
    fill_standalone(&cluster, first, 5);
    if (another_is_new) {
        format(&cluster.members[1]);
        start(&cluster.members[1]);
    }
    since_ms = clock_mono_ms(clock_real());
    start(first);
    WAIT_FOR(journal_phase(first->journal) == JOURNAL_LEADER);
    took_ms = clock_mono_ms(clock_real()) - since_ms;
    cluster_end(&cluster);
    return took_ms;
}

/* The others are down or freshly formatted, so there is no peer to wait for. */
static void a_standalone_master_does_not_wait_for_down_or_new_peers(void **state)
{
    (void)state;
    for (unsigned others = 0; others < 2; others++) {
        uint64_t took_ms = UINT64_MAX;

        /* Waiting for peers costs 3,000 ms on every attempt; a slow machine does not. */
        for (unsigned attempt = 0; attempt < 4 && took_ms > 2500; attempt++) {
            took_ms = ms_until_it_leads(others != 0);
        }
        assert_in_range(took_ms, 0, 2500);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_standalone_master_yields_to_the_cluster),
        cmocka_unit_test(a_master_in_use_does_not_yield_to_newly_started_ones),
        cmocka_unit_test(a_cluster_in_use_survives_restarts_next_to_a_rival),
        cmocka_unit_test(a_standalone_master_waits_for_loading_peers),
        cmocka_unit_test(masters_abandoned_by_a_rescue_yield),
        cmocka_unit_test(a_new_member_learns_which_cluster_a_rescue_replaced),
        cmocka_unit_test(only_one_of_two_standalone_masters_serves),
        cmocka_unit_test(a_master_of_another_cluster_is_not_added),
        cmocka_unit_test(a_master_cannot_be_added_under_an_alias),
        cmocka_unit_test(a_standalone_master_does_not_wait_for_down_or_new_peers),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
