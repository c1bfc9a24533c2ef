/* Several masters' journals in one process, over real disks and loopback connections. */
#include "journal_cluster.h"

#include <dlfcn.h>
#include <glob.h>
#include <rocksdb/c.h>

#include "master/journal/journal_internal.h"

static void three_masters_elect_a_leader_and_converge(void **state)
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

static void the_cluster_survives_stopping_any_leader(void **state)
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

/* Count the members that the leader considers late. */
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

static void a_member_missing_a_change_for_seconds_is_late(void **state)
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

static _Atomic bool truncating;

/* Intercept the log's truncation and make it slow. */
void rocksdb_writebatch_delete_range_cf(rocksdb_writebatch_t *batch,
                                        rocksdb_column_family_handle_t *family, const char *from,
                                        size_t from_bytes, const char *to, size_t to_bytes)
{
    __typeof__(&rocksdb_writebatch_delete_range_cf) real = dlsym(RTLD_NEXT, __func__);

    if (!atomic_exchange(&truncating, true)) {
        (void)usleep(300000);
    }
    real(batch, family, from, from_bytes, to, to_bytes);
}

/* Entries that only the old leader has are truncated when it returns. */
static void a_master_can_stop_during_log_truncation(void **state)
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
    /* A leader that has already stepped down rejects the change and has nothing to truncate. */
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
    atomic_store(&truncating, false);
    start(old);
    WAIT_FOR(atomic_load(&truncating));
    stop(old);
    start(old);
    must_agree(&cluster);
    cluster_end(&cluster);
}

/* Without a majority, neither changes nor reads are served, and pending changes fail. */
static void a_leader_without_a_majority_steps_down(void **state)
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

static void a_reformatted_master_catches_up(void **state)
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

/* The first master's journal has no peers. The new masters are formatted for three. */
static void one_master_becomes_three(void **state)
{
    const bool *on_disk = *state; /* per member: use the on-disk metastore */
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
    assert_true(metric_value(installs) > installs_before); /* standalone, it kept no log for them */
    set_keys(&cluster, 100);
    must_agree(&cluster);
    stop(first);
    set_keys(&cluster, 100);
    start(first);
    must_agree(&cluster);
    cluster_end(&cluster);
}

/* Ask the current leader to transfer leadership to @address. */
static enum alx_code transfer_leadership(struct cluster *cluster, const char *address,
                                         struct alx_error *err)
{
    enum alx_code code;

    do {
        code = journal_transfer(wait_for_leader(cluster)->journal, address, 5000, err);
    } while (code == ALX_UNAVAILABLE);
    return code;
}

static void leadership_can_be_transferred(void **state)
{
    struct cluster cluster;
    struct member *leader, *next;
    struct alx_error err;

    (void)state;
    cluster_init(&cluster, 3);
    cluster_start(&cluster);
    set_keys(&cluster, 10);
    assert_int_equal(transfer_leadership(&cluster, "127.0.0.1:1", &err), ALX_NOT_FOUND);
    leader = wait_for_leader(&cluster);
    next = leader == &cluster.members[2] ? &cluster.members[0] : &cluster.members[2];
    assert_int_equal(journal_transfer(next->journal, NULL, 1000, &err), ALX_UNAVAILABLE);
    /* The transfer is refused until the target has caught up. */
    WAIT_FOR(transfer_leadership(&cluster, next->address, &err) == ALX_OK);
    WAIT_FOR(journal_phase(next->journal) == JOURNAL_LEADER);
    WAIT_FOR(journal_transfer(next->journal, NULL, 5000, &err) == ALX_OK ||
             journal_phase(next->journal) == JOURNAL_FOLLOWER);
    WAIT_FOR(journal_phase(next->journal) == JOURNAL_FOLLOWER);
    set_keys(&cluster, 10);
    must_agree(&cluster);
    cluster_end(&cluster);
}

/* This holds even while the leader still believes that the dead member is reachable. */
static void a_member_needed_for_the_majority_is_not_removed(void **state)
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

static void members_are_removed_and_added(void **state)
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
    /* Refused while the third member, which the majority would need, has not replied recently. */
    WAIT_FOR((code = change_members(&cluster, take_out, other->address, ALX_NOT_FOUND)) !=
             ALX_FAILED_PRECONDITION);
    assert_int_equal(code, ALX_OK);
    assert_int_equal(change_members(&cluster, take_out, other->address, ALX_OK), ALX_NOT_FOUND);
    set_keys(&cluster, 10);
    assert_int_equal(change_members(&cluster, take_in, other->address, ALX_OK),
                     ALX_FAILED_PRECONDITION); /* the member is down */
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

/* The master's machine or its folder was restored from an old copy. */
static void a_master_restored_from_an_old_copy_catches_up(void **state)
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

/* Return true if the leader knows that @member's disk is full. */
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

/* *state selects the full disk: true for the metastore's, false for the journal's. */
static void a_master_with_a_full_disk_transfers_leadership(void **state)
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
        UINT64_MAX; /* no disk has this much free space */
    start(full);
    set_keys(&cluster, 10);
    WAIT_FOR(is_known_to_be_full(&cluster, full));
    WAIT_FOR(transfer_leadership(&cluster, full->address, &err) == ALX_FAILED_PRECONDITION &&
             strstr(err.message, "its disk is full") != NULL);
    must_agree(&cluster);
    /* The full master stands for election at once, the others only after an election timeout. So it
     * wins, and then transfers leadership. */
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
    journal_pause_elections(full->journal, true); /* from now on it can only lead by transfer */
    (void)!journal_transfer(wait_for_leader(&cluster)->journal, NULL, 2000, &err);
    assert_true(wait_for_leader(&cluster) != full);
    set_keys(&cluster, 10);
    must_agree(&cluster);
    cluster_end(&cluster);
}

static struct journal *_Atomic voter;
static _Atomic bool voted;

/* Vote on the journal's thread. In a real election, the winner's first entry would follow. */
static void vote_once_loaded(void *context, enum journal_phase phase)
{
    (void)context;
    if (phase == JOURNAL_FOLLOWER) {
        WAIT_FOR(voter != NULL);
        voted = journal_store_vote(voter, 2, 7);
    }
}

/* Overwrite a part of the first record in the newest WAL. */
static void damage_wal(const struct member *member)
{
    char pattern[96];
    glob_t found;
    int fd;

    (void)snprintf(pattern, sizeof(pattern), "%s/raft/*.log", member->folder);
    assert_int_equal(glob(pattern, 0, NULL, &found), 0);
    fd = open(found.gl_pathv[found.gl_pathc - 1], O_WRONLY | O_CLOEXEC);
    assert_int_equal(pwrite(fd, "damage", 6, 100), 6);
    assert_int_equal(close(fd), 0);
    globfree(&found);
}

/* A master that dropped the vote as a torn write could vote twice in one term. */
static void a_damaged_last_vote_is_data_loss(void **state)
{
    struct cluster cluster;
    struct member *member = &cluster.members[0];
    struct alx_error err;

    (void)state;
    cluster_init(&cluster, 3); /* the others stay down, so the vote is the only write */
    format(member);
    member->options.phase_changed = vote_once_loaded;
    start(member);
    voter = member->journal;
    WAIT_FOR(voted);
    stop(member);
    damage_wal(member);
    member->options.phase_changed = NULL;
    start(member);
    assert_int_equal(journal_wait_ready(member->journal, SOON_MS, &err), ALX_DATA_LOSS);
    assert_non_null(strstr(err.message, "later writes were acknowledged"));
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
        cmocka_unit_test(three_masters_elect_a_leader_and_converge),
        cmocka_unit_test(the_cluster_survives_stopping_any_leader),
        cmocka_unit_test(a_member_missing_a_change_for_seconds_is_late),
        cmocka_unit_test(a_master_can_stop_during_log_truncation),
        cmocka_unit_test(a_leader_without_a_majority_steps_down),
        cmocka_unit_test(a_reformatted_master_catches_up),
        cmocka_unit_test_prestate(one_master_becomes_three, heap),
        {"one_master_with_a_metastore_on_disk_becomes_three", one_master_becomes_three, NULL, NULL,
         disk},
        cmocka_unit_test(leadership_can_be_transferred),
        cmocka_unit_test(a_member_needed_for_the_majority_is_not_removed),
        cmocka_unit_test(members_are_removed_and_added),
        cmocka_unit_test(a_master_restored_from_an_old_copy_catches_up),
        cmocka_unit_test_prestate(a_master_with_a_full_disk_transfers_leadership, &heap[0]),
        cmocka_unit_test_prestate(a_master_with_a_full_disk_transfers_leadership, &disk[0]),
        cmocka_unit_test(a_damaged_last_vote_is_data_loss),
        cmocka_unit_test(bad_members_are_refused),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
