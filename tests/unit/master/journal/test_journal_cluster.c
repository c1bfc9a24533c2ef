/* Several masters' journals in one process, over real disks and loopback connections. */
#include "journal_cluster.h"

static void three_masters_elect_one_and_have_the_same(void **state)
{
    struct cluster cluster;

    (void)state;
    cluster_init(&cluster, 3);
    cluster_start(&cluster);
    set_keys(&cluster, 200);
    must_agree(&cluster);
    WAIT_FOR(agree_on_one_leader(&cluster));
    for (size_t i = 1; i < 3; i++) {
        assert_string_equal(status_of(&cluster.members[i]).cluster_id,
                            status_of(&cluster.members[0]).cluster_id);
    }
    cluster_end(&cluster);
}

static void whoever_leads_may_go(void **state)
{
    struct cluster cluster;

    (void)state;
    cluster_init(&cluster, 3);
    cluster_start(&cluster);
    for (unsigned i = 0; i < 4; i++) {
        struct member *leader;

        set_keys(&cluster, 50);
        leader = wait_for_leader(&cluster);
        stop(leader);
        set_keys(&cluster, 50);
        start(leader);
    }
    must_agree(&cluster);
    cluster_end(&cluster);
}

/* As the leader sees it. */
static size_t count_late(struct cluster *cluster)
{
    struct journal_member members[JOURNAL_MEMBERS_MAX];
    size_t count = journal_members(wait_for_leader(cluster)->journal, members, JOURNAL_MEMBERS_MAX);
    size_t late = 0;

    for (size_t i = 0; i < count; i++) {
        late += members[i].late;
    }
    return late;
}

static void who_lacks_one_change_for_seconds_is_late(void **state)
{
    struct cluster cluster;
    struct member *standby;
    uint64_t term;

    (void)state;
    cluster_init(&cluster, 3);
    cluster_start(&cluster);
    term = status_of(wait_for_leader(&cluster)).term;
    set_keys(&cluster, 5);
    must_agree(&cluster);
    standby = &cluster.members[wait_for_leader(&cluster) == &cluster.members[0]];
    stop(standby);
    set_keys(&cluster, 1);
    /* A leader that was elected meanwhile knows nothing of the standby. */
    WAIT_FOR(count_late(&cluster) == 1 || status_of(wait_for_leader(&cluster)).term != term);
    start(standby);
    WAIT_FOR(count_late(&cluster) == 0);
    cluster_end(&cluster);
}

/* Removing segments below this folder takes its time. */
static _Atomic(const char *) slow_folder;
static _Atomic bool removing;

int unlink(const char *path)
{
    const char *folder = atomic_load(&slow_folder);

    if (folder != NULL && strncmp(path, folder, strlen(folder)) == 0 &&
        strstr(path, "/raft/0") != NULL) {
        atomic_store(&removing, true);
        (void)usleep(300000);
    }
    return unlinkat(AT_FDCWD, path, 0);
}

/* What only an old leader has is taken back when it returns. */
static void a_master_may_go_while_its_log_is_truncated(void **state)
{
    struct cluster cluster;
    struct member *old = NULL;
    struct alx_error err;
    bool taken = false;

    (void)state;
    cluster_init(&cluster, 3);
    cluster_start(&cluster);
    set_keys(&cluster, 20);
    must_agree(&cluster);
    /* Who does not lead any more by then refuses the change, and has nothing to take back. */
    for (unsigned attempt = 0; !taken; attempt++) {
        assert_in_range(attempt, 0, 9);
        old = wait_for_leader(&cluster);
        for (size_t i = 0; i < 3; i++) {
            if (&cluster.members[i] != old) {
                stop(&cluster.members[i]);
            }
        }
        assert_int_equal(try_set_key(old, 1000, &err), ALX_UNAVAILABLE);
        taken = strstr(err.message, "may have been made") != NULL;
        if (taken) {
            stop(old);
        }
        for (size_t i = 0; i < 3; i++) {
            if (&cluster.members[i] != old) {
                start(&cluster.members[i]);
            }
        }
    }
    set_keys(&cluster, 20);
    atomic_store(&slow_folder, old->folder);
    start(old);
    WAIT_FOR(atomic_load(&removing));
    stop(old);
    atomic_store(&slow_folder, NULL);
    start(old);
    must_agree(&cluster);
    cluster_end(&cluster);
}

/* Without a majority there are neither changes nor reads; what waits is answered. */
static void a_leader_without_a_majority_gives_up(void **state)
{
    struct cluster cluster;
    struct member *leader;
    struct alx_error err;
    uint64_t since;

    (void)state;
    cluster_init(&cluster, 3);
    cluster_start(&cluster);
    set_keys(&cluster, 10);
    WAIT_FOR((leader = leader_of(&cluster)) != NULL && journal_lead_term(leader->journal) != 0);
    for (size_t i = 0; i < 3; i++) {
        if (&cluster.members[i] != leader) {
            stop(&cluster.members[i]);
        }
    }
    since = clock_mono_ms(clock_real());
    assert_int_equal(try_set_key(leader, 1000000, &err), ALX_UNAVAILABLE);
    assert_true(clock_mono_ms(clock_real()) - since < 25 * leader->options.election_max_ms);
    assert_int_equal(journal_lead_term(leader->journal), 0);
    for (size_t i = 0; i < 3; i++) {
        if (&cluster.members[i] != leader) {
            start(&cluster.members[i]);
        }
    }
    set_keys(&cluster, 10);
    must_agree(&cluster);
    cluster_end(&cluster);
}

static void an_emptied_master_is_brought_up_to_date(void **state)
{
    struct cluster cluster;
    struct member *emptied;

    (void)state;
    cluster_init(&cluster, 3);
    cluster_start(&cluster);
    set_keys(&cluster, 300);
    emptied = wait_for_leader(&cluster) == &cluster.members[0] ? &cluster.members[1]
                                                               : &cluster.members[0];
    stop(emptied);
    format(emptied);
    start(emptied);
    set_keys(&cluster, 300);
    must_agree(&cluster);
    WAIT_FOR(!status_of(emptied).fresh);
    assert_string_equal(status_of(emptied).cluster_id,
                        status_of(wait_for_leader(&cluster)).cluster_id);
    stop(emptied);
    start(emptied);
    set_keys(&cluster, 10);
    must_agree(&cluster);
    cluster_end(&cluster);
}

/* Its journal knows nothing of others; the new masters are formatted for three. */
static void one_master_becomes_three(void **state)
{
    const bool *on_disk = *state; /* the metastore of each */
    struct journal_member members[JOURNAL_MEMBERS_MAX];
    struct metric *installs = metric_timer("Master.EmbeddedJournalSnapshotInstallTimer", "");
    int64_t installs_before = metric_value(installs);
    struct cluster cluster;
    struct member *first = &cluster.members[0];

    cluster_init(&cluster, 3);
    for (size_t i = 0; i < 3; i++) {
        cluster.members[i].on_disk = on_disk[i];
    }
    first->options.member_count = 0;
    first->options.address = "localhost:19200";
    format(first);
    start(first);
    set_keys(&cluster, 100);
    stop(first);
    first->options.member_count = 3;
    first->options.address = first->address;
    start(first);
    set_keys(&cluster, 100);
    for (size_t i = 1; i < 3; i++) {
        format(&cluster.members[i]);
        start(&cluster.members[i]);
    }
    WAIT_FOR(journal_members(first->journal, members, JOURNAL_MEMBERS_MAX) == 3 &&
             members[0].voter && members[1].voter && members[2].voter);
    assert_true(metric_value(installs) > installs_before); /* alone it kept no log for them */
    set_keys(&cluster, 100);
    must_agree(&cluster);
    stop(first);
    set_keys(&cluster, 100);
    start(first);
    must_agree(&cluster);
    cluster_end(&cluster);
}

/* By whoever leads. */
static enum alx_code hand_on(struct cluster *cluster, const char *address, struct alx_error *err)
{
    enum alx_code code;

    do {
        code = journal_transfer(wait_for_leader(cluster)->journal, address, 5000, err);
    } while (code == ALX_UNAVAILABLE);
    return code;
}

static void the_leadership_is_handed_on(void **state)
{
    struct cluster cluster;
    struct member *leader, *next;
    struct alx_error err;

    (void)state;
    cluster_init(&cluster, 3);
    cluster_start(&cluster);
    set_keys(&cluster, 10);
    assert_int_equal(hand_on(&cluster, "127.0.0.1:1", &err), ALX_NOT_FOUND);
    leader = wait_for_leader(&cluster);
    next = leader == &cluster.members[2] ? &cluster.members[0] : &cluster.members[2];
    assert_int_equal(journal_transfer(next->journal, NULL, 1000, &err), ALX_UNAVAILABLE);
    /* Until the last one is up to date it is refused. */
    WAIT_FOR(hand_on(&cluster, next->address, &err) == ALX_OK);
    WAIT_FOR(journal_phase(next->journal) == JOURNAL_LEADER);
    WAIT_FOR(journal_transfer(next->journal, NULL, 5000, &err) == ALX_OK ||
             journal_phase(next->journal) == JOURNAL_FOLLOWER);
    WAIT_FOR(journal_phase(next->journal) == JOURNAL_FOLLOWER);
    set_keys(&cluster, 10);
    must_agree(&cluster);
    cluster_end(&cluster);
}

/* Also while the leader still thinks that the other one is there. */
static void who_is_needed_for_a_majority_stays(void **state)
{
    struct journal_member members[JOURNAL_MEMBERS_MAX];
    struct cluster cluster;
    struct member *leader, *dead, *needed;

    (void)state;
    cluster_init(&cluster, 3);
    cluster_start(&cluster);
    set_keys(&cluster, 10);
    WAIT_FOR(journal_members(wait_for_leader(&cluster)->journal, members, JOURNAL_MEMBERS_MAX) ==
                 3 &&
             members[0].reachable && members[1].reachable && members[2].reachable);
    leader = wait_for_leader(&cluster);
    dead = leader == &cluster.members[2] ? &cluster.members[0] : &cluster.members[2];
    needed = leader == &cluster.members[1] ? &cluster.members[0] : &cluster.members[1];
    stop(dead);
    assert_int_equal(change_members(&cluster, take_out, needed->address, ALX_NOT_FOUND),
                     ALX_FAILED_PRECONDITION);
    set_keys(&cluster, 10);
    cluster_end(&cluster);
}

static void members_are_taken_out_and_in(void **state)
{
    struct journal_member members[JOURNAL_MEMBERS_MAX];
    struct cluster cluster;
    struct member *leader, *other;
    struct alx_error err;
    enum alx_code code;

    (void)state;
    cluster_init(&cluster, 3);
    cluster_start(&cluster);
    set_keys(&cluster, 10);
    leader = wait_for_leader(&cluster);
    other = leader == &cluster.members[2] ? &cluster.members[0] : &cluster.members[2];
    assert_int_not_equal(take_out(leader->journal, leader->address, &err), ALX_OK);
    stop(other);
    /* Refused while the third one, which is needed then, has not answered for a moment. */
    WAIT_FOR((code = change_members(&cluster, take_out, other->address, ALX_NOT_FOUND)) !=
             ALX_FAILED_PRECONDITION);
    assert_int_equal(code, ALX_OK);
    assert_int_equal(change_members(&cluster, take_out, other->address, ALX_OK), ALX_NOT_FOUND);
    set_keys(&cluster, 10);
    assert_int_equal(change_members(&cluster, take_in, other->address, ALX_OK),
                     ALX_FAILED_PRECONDITION); /* nobody is there */
    assert_int_equal(change_members(&cluster, take_in_unseen, other->address, ALX_ALREADY_EXISTS),
                     ALX_OK);
    assert_int_equal(change_members(&cluster, take_in, other->address, ALX_OK), ALX_ALREADY_EXISTS);
    start(other);
    WAIT_FOR(journal_members(wait_for_leader(&cluster)->journal, members, JOURNAL_MEMBERS_MAX) ==
                 3 &&
             members[0].voter && members[1].voter && members[2].voter);
    must_agree(&cluster);
    cluster_end(&cluster);
}

/* Somebody restored its machine, or a copy of its folder. */
static void a_master_that_went_back_in_time_catches_up(void **state)
{
    struct cluster cluster;
    struct member *leader, *other;
    char command[256];

    (void)state;
    cluster_init(&cluster, 3);
    cluster_start(&cluster);
    set_keys(&cluster, 10);
    must_agree(&cluster);
    leader = wait_for_leader(&cluster);
    other = &cluster.members[leader == &cluster.members[0] ? 1 : 0];
    stop(other);
    (void)snprintf(command, sizeof(command), "cp -a %s %s.copy", other->folder, other->folder);
    assert_int_equal(system(command), 0);
    start(other);
    set_keys(&cluster, 10);
    must_agree(&cluster);
    stop(other);
    (void)snprintf(command, sizeof(command), "rm -r %s && mv %s.copy %s", other->folder,
                   other->folder, other->folder);
    assert_int_equal(system(command), 0);
    start(other);
    must_agree(&cluster);
    cluster_end(&cluster);
}

/* What the leader knows of it. */
static bool is_known_to_be_full(struct cluster *cluster, const struct member *member)
{
    struct journal_member members[JOURNAL_MEMBERS_MAX];
    size_t count = journal_members(wait_for_leader(cluster)->journal, members, JOURNAL_MEMBERS_MAX);

    for (size_t i = 0; i < count; i++) {
        if (strcmp(members[i].address, member->address) == 0) {
            return members[i].no_room;
        }
    }
    return false;
}

/* *state: is it its metastore's disk that is full, or its journal's? */
static void a_master_without_room_lets_another_lead(void **state)
{
    const bool *metastore = *state;
    struct cluster cluster;
    struct member *full;
    struct alx_error err;

    cluster_init(&cluster, 3);
    cluster_start(&cluster);
    set_keys(&cluster, 10);
    full = wait_for_leader(&cluster);
    stop(full);
    full->on_disk = *metastore;
    *(*metastore ? &full->metastore_free_min : &full->options.free_bytes_min) =
        UINT64_MAX; /* nothing is enough */
    start(full);
    set_keys(&cluster, 10);
    WAIT_FOR(is_known_to_be_full(&cluster, full));
    WAIT_FOR(hand_on(&cluster, full->address, &err) == ALX_FAILED_PRECONDITION &&
             strstr(err.message, "its disk is full") != NULL);
    must_agree(&cluster);
    /* It stands for election at once, and they only when they hear no leader for a while: so it wins,
     * and passes it on. */
    for (size_t i = 0; i < 3; i++) {
        if (&cluster.members[i] != full) {
            stop(&cluster.members[i]);
        }
    }
    for (size_t i = 0; i < 3; i++) {
        if (&cluster.members[i] != full) {
            start(&cluster.members[i]);
        }
    }
    WAIT_FOR(leader_of(&cluster) != NULL && leader_of(&cluster) != full);
    WAIT_FOR(is_known_to_be_full(&cluster, full));
    journal_pause_elections(full->journal, true); /* from here on it leads only if it is told to */
    (void)!journal_transfer(wait_for_leader(&cluster)->journal, NULL, 2000, &err);
    assert_true(wait_for_leader(&cluster) != full);
    set_keys(&cluster, 10);
    must_agree(&cluster);
    cluster_end(&cluster);
}

static void bad_members_are_refused(void **state)
{
    static const char *const bad[] = {"127.0.0.1:19200", "localhost", "127.0.0.1:19201"};
    struct cluster cluster;
    struct member *member = &cluster.members[0];
    struct alx_error err;

    (void)state;
    cluster_init(&cluster, 1);
    member->options.members = bad;
    member->options.member_count = 3;
    assert_int_equal(journal_format(&member->options, &err), ALX_INVALID_ARGUMENT);
    assert_non_null(strstr(err.message, "alluxio.master.embedded.journal.addresses: "
                                        "\"localhost\" is not host:port"));
    member->options.member_count = 1;
    assert_int_equal(journal_format(&member->options, &err), ALX_NOT_FOUND);
    assert_non_null(strstr(err.message,
                           "which is not among "
                           "alluxio.master.embedded.journal.addresses=127.0.0.1:19200"));
    member->options.member_count = 0;
    format(member);
    start(member);
    cluster_end(&cluster);
}

int main(void)
{
    static bool heap[] = {false, false, false}, disk[] = {true, false, true};
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(three_masters_elect_one_and_have_the_same),
        cmocka_unit_test(whoever_leads_may_go),
        cmocka_unit_test(who_lacks_one_change_for_seconds_is_late),
        cmocka_unit_test(a_master_may_go_while_its_log_is_truncated),
        cmocka_unit_test(a_leader_without_a_majority_gives_up),
        cmocka_unit_test(an_emptied_master_is_brought_up_to_date),
        cmocka_unit_test_prestate(one_master_becomes_three, heap),
        {"one_master_with_a_metastore_on_disk_becomes_three", one_master_becomes_three, NULL, NULL,
         disk},
        cmocka_unit_test(the_leadership_is_handed_on),
        cmocka_unit_test(who_is_needed_for_a_majority_stays),
        cmocka_unit_test(members_are_taken_out_and_in),
        cmocka_unit_test(a_master_that_went_back_in_time_catches_up),
        cmocka_unit_test_prestate(a_master_without_room_lets_another_lead, &heap[0]),
        cmocka_unit_test_prestate(a_master_without_room_lets_another_lead, &disk[0]),
        cmocka_unit_test(bad_members_are_refused),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
