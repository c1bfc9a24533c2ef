/* One master's quorum, driven by hand through cases that the simulation (tests/sim) rarely hits. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <stdlib.h>
#include <string.h>

#include "master/quorum/quorum.h"

#define ELECTION_MS 600u

struct master {
    struct quorum quorum;
    struct journal_log log;
    uint64_t now_ms;
    /* Non-empty append requests to master 3: their count, and the last one. */
    size_t requests;
    struct append_sent sent;
};

static bool save_vote(void *context, uint64_t term, uint64_t voted_for)
{
    (void)context;
    (void)term;
    (void)voted_for;
    return true;
}

static bool truncate_nothing(void *context, uint64_t index)
{
    (void)context;
    (void)index;
    return true;
}

static void send_vote(void *context, uint64_t to, const struct vote_request *request)
{
    (void)context;
    (void)to;
    (void)request;
}

static void send_append(void *context, uint64_t to, const struct append_request *request,
                        const struct append_sent *sent)
{
    struct master *master = context;

    if (to == 3 && request->count > 0) {
        master->requests++;
        master->sent = *sent;
    }
}

static const struct quorum_ops ops = {
    .save_vote = save_vote,
    .truncate = truncate_nothing,
    .send_vote = send_vote,
    .send_append = send_append,
};

static struct quorum_members members_of(size_t count)
{
    const char *addresses[] = {"m1:1", "m2:1", "m3:1"};
    struct quorum_members members = {0};
    struct alx_error err;

    for (size_t i = 0; i < count; i++) {
        assert_int_equal(quorum_members_add(&members, i + 1, addresses[i], true, &err), ALX_OK);
    }
    return members;
}

static struct log_entry entry_of(uint64_t term, const struct quorum_members *members)
{
    uint8_t packed[QUORUM_MEMBERS_PACKED_MAX] = {0};
    size_t bytes = members == NULL ? 8 : quorum_members_pack(members, packed);
    struct log_entry entry = {.term = term,
                              .kind = members == NULL ? LOG_NOTHING : LOG_MEMBERS,
                              .bytes = (uint32_t)bytes,
                              .data = malloc(bytes)};

    assert_non_null(entry.data);
    memcpy(entry.data, packed, bytes);
    return entry;
}

/* Set up master 1 of @count, with only the first log entry. */
static void master_init(struct master *master, size_t count)
{
    struct quorum_options options = {.self_id = 1,
                                     .election_min_ms = ELECTION_MS / 2,
                                     .election_max_ms = ELECTION_MS,
                                     .heartbeat_ms = ELECTION_MS / 10,
                                     .seed = 1,
                                     .ops = &ops,
                                     .context = master};
    struct quorum_state state = {.term = 1, .commit_index = 1, .joined = true};
    struct log_entry first;
    struct alx_error err;

    *master = (struct master){.now_ms = 1000};
    state.members = state.settled_members = members_of(count);
    state.members_index = state.settled_members_index = 1;
    first = entry_of(1, &state.members);
    journal_log_init(&master->log, 1, 0);
    assert_int_equal(journal_log_append(&master->log, &first, &err), ALX_OK);
    quorum_start(&master->quorum, &options, &master->log, &state, master->now_ms);
}

static struct append_reply receive_append(struct master *master, uint64_t from,
                                          struct append_request request)
{
    struct append_reply reply;

    assert_true(quorum_on_append(&master->quorum, from, &request, &reply, master->now_ms));
    quorum_stored(&master->quorum, journal_log_last(&master->log), master->now_ms);
    return reply;
}

/* ---------------------------------------------------------------- tests */

/* Otherwise the others could not replace a dead leader. */
static void a_member_votes_while_fetching_a_checkpoint(void **state)
{
    struct vote_request request = {.term = 2, .last_index = 9, .last_term = 1};
    struct vote_reply reply;
    struct master master;

    (void)state;
    master_init(&master, 3);
    (void)receive_append(&master, 2, (struct append_request){.term = 1});
    quorum_install(&master.quorum, true);
    master.now_ms += ELECTION_MS;
    quorum_on_vote(&master.quorum, 3, &request, &reply, master.now_ms);
    assert_true(reply.granted);
    journal_log_deinit(&master.log);
}

/* The second membership change arrives with the commit of the first, and is then truncated. */
static void members_fall_back_to_the_newest_committed_ones(void **state)
{
    const struct quorum_members two = members_of(2), one = members_of(1);
    struct log_entry entries[] = {entry_of(1, &two), entry_of(1, &one)};
    struct log_entry other = entry_of(2, NULL);
    struct master master;

    (void)state;
    master_init(&master, 3);
    (void)receive_append(&master, 2,
                         (struct append_request){.term = 1,
                                                 .previous_index = 1,
                                                 .previous_term = 1,
                                                 .commit_index = 2,
                                                 .entries = entries,
                                                 .count = 2});
    assert_int_equal(master.quorum.members.count, 1);
    assert_int_equal(master.quorum.settled_members.count, 2);
    assert_int_equal(master.quorum.settled_members_index, 2);
    (void)receive_append(&master, 2,
                         (struct append_request){.term = 2,
                                                 .previous_index = 2,
                                                 .previous_term = 1,
                                                 .commit_index = 2,
                                                 .entries = &other,
                                                 .count = 1});
    assert_int_equal(master.quorum.members.count, 2);
    assert_int_equal(master.quorum.members_index, 2);
    journal_log_deinit(&master.log);
}

/* Commit the whole log with an acknowledgement from master 2, which completes the majority. */
static void commit_all(struct master *master)
{
    struct append_sent sent = {.term = master->quorum.term, .sent_ms = master->now_ms};
    struct append_reply reply = {.term = master->quorum.term,
                                 .accepted = true,
                                 .index = journal_log_last(&master->log),
                                 .settled = journal_log_last(&master->log)};

    quorum_stored(&master->quorum, reply.index, master->now_ms);
    quorum_on_append_reply(&master->quorum, 2, &sent, &reply, master->now_ms);
    assert_int_equal(master->quorum.commit_index, reply.index);
}

static void change_members(struct master *master, size_t count)
{
    const struct quorum_members members = members_of(count);
    struct alx_error err;

    assert_int_equal(quorum_change(&master->quorum, &members, master->now_ms, &err), ALX_OK);
    commit_all(master);
}

/* A request sent before the removal completes after the member is added again. */
static void a_removed_and_readded_member_is_sent_entries(void **state)
{
    struct vote_reply yes = {.granted = true};
    struct append_sent before;
    struct master master;

    (void)state;
    master_init(&master, 3);
    (void)receive_append(&master, 2, (struct append_request){.term = 1});
    quorum_on_elect(&master.quorum, 2, 1, master.now_ms);
    quorum_on_vote_reply(&master.quorum, 2, &(struct vote_request){.term = 2}, &yes, master.now_ms);
    assert_int_equal(master.quorum.role, QUORUM_LEADER);
    before = master.sent;
    commit_all(&master);
    change_members(&master, 2);
    change_members(&master, 3);
    quorum_on_append_reply(&master.quorum, 3, &before, NULL, master.now_ms);
    master.requests = 0;
    assert_int_not_equal(quorum_propose_nothing(&master.quorum), 0);
    assert_int_equal(master.requests, 1);
    journal_log_deinit(&master.log);
}

/* The leader has already dropped the entry and no longer knows its term. This master's disk was
 * restored to an older state. */
static void entries_past_the_end_of_the_log_are_not_committed(void **state)
{
    const struct checkpoint_offer offer = {.term = 1, .index = 5};
    struct append_reply reply;
    struct master master;

    (void)state;
    master_init(&master, 3);
    reply = receive_append(
        &master, 2, (struct append_request){.term = 1, .previous_index = 5, .commit_index = 5});
    assert_false(reply.accepted);
    assert_int_equal(reply.settled, 1);
    assert_true(quorum_on_checkpoint(&master.quorum, 2, &offer, &reply, master.now_ms));
    assert_int_equal(master.quorum.commit_index, 1);
    journal_log_deinit(&master.log);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_member_votes_while_fetching_a_checkpoint),
        cmocka_unit_test(members_fall_back_to_the_newest_committed_ones),
        cmocka_unit_test(a_removed_and_readded_member_is_sent_entries),
        cmocka_unit_test(entries_past_the_end_of_the_log_are_not_committed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
