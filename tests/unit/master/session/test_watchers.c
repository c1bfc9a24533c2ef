/* Cache invalidation: which clients must be notified before a change succeeds, and for how long. */
#include "namespace_fixture.h"

#include "master/session/watchers.h"

#define ANN 1u /* clients */
#define BOB 2u
#define EVE 3u

struct poller {
    struct watch_poll poll;
    unsigned replies;
    size_t events;
    struct watch_event last;
    char path[64];
    bool keeps;
};

struct waiting {
    struct watch_wait wait;
    bool done;
};

struct fixture {
    struct sim_clock sim;
    struct watchers *watchers;
    struct namespace *ns;
    struct poller ann, bob;
    uint64_t writer; /* client that makes the changes; 0: unknown */
    uint64_t gone;   /* the last client that timed out */
    uint64_t d, e, f, g;
};

static void on_change(void *context, const struct namespace_notice *notice)
{
    struct fixture *fixture = context;
    struct namespace_notice by_writer = *notice;

    by_writer.client = fixture->writer;
    watchers_on_change(fixture->watchers, fixture->ns, &by_writer);
}

static void on_reply(struct watch_poll *poll, const struct list_node *events)
{
    struct poller *poller = container_of(poll, struct poller, poll);

    poller->replies++;
    poller->events = 0;
    list_for_each (node, events) {
        poller->last = *container_of(node, struct watch_event, link);
        (void)snprintf(poller->path, sizeof(poller->path), "%s", poller->last.path);
        poller->events++;
    }
}

/* Send the next long poll, which acknowledges the last reply. */
static void send_poll(struct fixture *fixture, struct poller *poller, uint64_t client)
{
    poller->poll = (struct watch_poll){
        .client = client, .known = poller->poll.number, .keeps = poller->keeps, .answer = on_reply};
    if (!watchers_poll(fixture->watchers, &poller->poll)) {
        watchers_add(fixture->watchers, &poller->poll);
    }
}

static void end_wait(struct watch_wait *wait)
{
    container_of(wait, struct waiting, wait)->done = true;
}

/* Return true if the last change must wait for acknowledgements. */
static bool must_wait(struct fixture *fixture, struct waiting *waiting)
{
    *waiting = (struct waiting){.wait.done = end_wait};
    return watchers_wait(fixture->watchers, fixture_result.change, &waiting->wait);
}

static void note_gone(void *context, uint64_t client)
{
    ((struct fixture *)context)->gone = client;
}

static void advance_time(struct fixture *fixture, uint64_t ms)
{
    sim_clock_advance_ms(&fixture->sim, ms);
    watchers_tick(fixture->watchers, note_gone, fixture);
}

/* Create the files /d/f and /d/g and the empty directory /e. Ann and Bob both watch. */
static void init_fixture(struct fixture *fixture)
{
    const struct namespace_options options = {.changed = on_change, .context = fixture};

    *fixture = (struct fixture){0};
    sim_clock_init(&fixture->sim, 0);
    sim_clock_advance_ms(&fixture->sim, 100000);
    fixture->watchers = watchers_new(&fixture->sim.clock);
    assert_non_null(fixture->watchers);
    fixture->ns = fixture_namespace(&options);
    fixture->d = make_directory(fixture->ns, INODE_ROOT_ID, "d");
    fixture->e = make_directory(fixture->ns, INODE_ROOT_ID, "e");
    fixture->f = make_file(fixture->ns, fixture->d, "f");
    fixture->g = make_file(fixture->ns, fixture->d, "g");
    assert_int_equal(try_complete(fixture->ns, fixture->f, 1, -1), ALX_OK);
    assert_int_equal(try_complete(fixture->ns, fixture->g, 1, -1), ALX_OK);
    send_poll(fixture, &fixture->ann, ANN);
    send_poll(fixture, &fixture->bob, BOB);
    assert_true(fixture->bob.replies == 1 && fixture->bob.poll.everything);
    send_poll(fixture, &fixture->ann, ANN);
    send_poll(fixture, &fixture->bob, BOB);
    assert_int_equal(fixture->bob.replies, 1); /* the second poll is pending */
}

static void deinit_fixture(struct fixture *fixture)
{
    watchers_stop(fixture->watchers);
    namespace_free(fixture->ns);
    watchers_free(fixture->watchers);
}

static enum alx_code set_mode(struct namespace *ns, uint64_t id, uint32_t mode)
{
    Alluxd__Journal__SetAttributes set = ALLUXD__JOURNAL__SET_ATTRIBUTES__INIT;

    set.has_mode = 1;
    set.mode = mode;
    return try_set(ns, id, &set);
}

/* Record that @client has read inode @id and may cache it. */
static void track_reader(struct fixture *fixture, uint64_t client, uint64_t id)
{
    struct inode_view inode;

    namespace_rdlock(fixture->ns);
    assert_true(namespace_get(fixture->ns, id, &inode));
    watchers_track_reader(fixture->watchers, client, &inode);
    namespace_rdunlock(fixture->ns);
}

static void a_reader_is_notified_before_the_change_succeeds(void **state)
{
    struct fixture fixture;
    struct waiting waiting;

    (void)state;
    init_fixture(&fixture);
    track_reader(&fixture, BOB, fixture.f);
    assert_int_equal(set_mode(fixture.ns, fixture.f, 0600), ALX_OK);
    assert_true(must_wait(&fixture, &waiting));
    assert_int_equal(fixture.bob.replies, 2);
    assert_int_equal(fixture.bob.events, 1);
    assert_string_equal(fixture.bob.path, "/d/f");
    assert_int_equal(fixture.bob.last.file_id, fixture.f);
    assert_false(fixture.bob.last.renamed || fixture.bob.last.below);
    assert_false(waiting.done);
    send_poll(&fixture, &fixture.bob, BOB);
    assert_true(waiting.done);
    assert_int_equal(fixture.ann.replies, 1); /* Ann has cached nothing there */

    assert_int_equal(try_delete(fixture.ns, fixture.f, false), ALX_OK);
    assert_true(must_wait(&fixture, &waiting));
    assert_true(fixture.bob.events >= 1 &&
                fixture.bob.events <= 2); /* the file, maybe its directory */
    send_poll(&fixture, &fixture.bob, BOB);
    assert_true(waiting.done);
    deinit_fixture(&fixture);
}

static void the_writer_and_non_readers_are_not_notified(void **state)
{
    struct fixture fixture;
    struct waiting waiting;

    (void)state;
    init_fixture(&fixture);
    fixture.writer = BOB;
    track_reader(&fixture, BOB, fixture.f);
    assert_int_equal(try_delete(fixture.ns, fixture.f, false), ALX_OK);
    assert_false(must_wait(&fixture, &waiting));
    /* Bob caches what Bob creates, and so is notified when another client changes it. */
    (void)make_directory(fixture.ns, INODE_ROOT_ID, "his");
    fixture.writer = ANN;
    assert_int_equal(try_delete(fixture.ns, fixture_result.id, false), ALX_OK);
    assert_true(must_wait(&fixture, &waiting));
    assert_int_equal(fixture.ann.replies, 1);
    deinit_fixture(&fixture);
}

static void an_incomplete_file_causes_no_invalidation(void **state)
{
    struct fixture fixture;
    struct waiting waiting;
    uint64_t id;

    (void)state;
    init_fixture(&fixture);
    id = make_file(fixture.ns, fixture.e, "new");
    track_reader(&fixture, BOB, id);
    assert_int_equal(try_complete(fixture.ns, id, 1, -1), ALX_OK);
    assert_false(must_wait(&fixture, &waiting));
    assert_int_equal(set_mode(fixture.ns, id, 0600), ALX_OK);
    assert_true(must_wait(&fixture, &waiting));
    deinit_fixture(&fixture);
}

/* Otherwise the client would look for the data only in caches, not in the UFS. */
static void a_reader_is_notified_when_the_file_is_persisted(void **state)
{
    Alluxd__Journal__SetAttributes set = ALLUXD__JOURNAL__SET_ATTRIBUTES__INIT;
    struct fixture fixture;
    struct waiting waiting;

    (void)state;
    init_fixture(&fixture);
    track_reader(&fixture, BOB, fixture.f);
    set.has_persistence = 1;
    set.persistence = ALLUXD__JOURNAL__PERSISTENCE__PERSISTED;
    assert_int_equal(try_set(fixture.ns, fixture.f, &set), ALX_OK);
    assert_true(must_wait(&fixture, &waiting));
    assert_int_equal(fixture.bob.replies, 2);
    send_poll(&fixture, &fixture.bob, BOB);
    assert_true(waiting.done);
    deinit_fixture(&fixture);
}

static void a_directory_rename_notifies_all_clients(void **state)
{
    struct fixture fixture;
    struct waiting waiting;

    (void)state;
    init_fixture(&fixture);
    assert_int_equal(try_rename(fixture.ns, fixture.e, fixture.d, "e", false), ALX_OK);
    assert_false(must_wait(&fixture, &waiting)); /* an empty directory */
    assert_int_equal(try_rename(fixture.ns, fixture.d, INODE_ROOT_ID, "x", false), ALX_OK);
    assert_true(must_wait(&fixture, &waiting));
    assert_string_equal(fixture.ann.path, "/d");
    assert_true(fixture.ann.last.renamed && fixture.ann.last.below);
    send_poll(&fixture, &fixture.ann, ANN);
    assert_false(waiting.done);
    send_poll(&fixture, &fixture.bob, BOB);
    assert_true(waiting.done);
    assert_int_equal(try_delete(fixture.ns, fixture.d, true), ALX_OK);
    assert_true(must_wait(&fixture, &waiting));
    assert_string_equal(fixture.ann.path, "/x");
    deinit_fixture(&fixture);
}

static void a_silent_client_delays_only_one_change(void **state)
{
    struct fixture fixture;
    struct waiting waiting;

    (void)state;
    init_fixture(&fixture);
    track_reader(&fixture, BOB, fixture.f);
    track_reader(&fixture, BOB, fixture.e);
    assert_int_equal(set_mode(fixture.ns, fixture.f, 0600), ALX_OK);
    assert_true(must_wait(&fixture, &waiting));
    advance_time(&fixture, WATCH_TRUST_MS);
    assert_false(waiting.done);
    advance_time(&fixture, WATCH_GONE_MS - WATCH_TRUST_MS);
    assert_true(waiting.done);
    assert_int_equal(set_mode(fixture.ns, fixture.f, 0640), ALX_OK);
    assert_false(must_wait(&fixture, &waiting));
    advance_time(&fixture, 1);
    assert_int_equal(fixture.gone, BOB);
    send_poll(&fixture, &fixture.bob, BOB); /* Bob returns and has missed invalidations */
    assert_true(fixture.bob.poll.everything);
    deinit_fixture(&fixture);
}

static void reader_tracking_expires(void **state)
{
    struct fixture fixture;
    struct waiting waiting;

    (void)state;
    init_fixture(&fixture);
    track_reader(&fixture, BOB, fixture.f);
    for (unsigned ms = 0; ms <= 2 * WATCH_GONE_MS; ms += WATCH_HOLD_MS) {
        unsigned replies = fixture.bob.replies;

        advance_time(&fixture, WATCH_HOLD_MS);
        assert_int_equal(fixture.bob.replies, replies + 1); /* an empty reply */
        assert_true(fixture.bob.events == 0 && !fixture.bob.poll.everything);
        send_poll(&fixture, &fixture.bob, BOB);
        send_poll(&fixture, &fixture.ann, ANN);
        (void)make_file(fixture.ns, fixture.e, fixture.bob.replies % 2 ? "x" : "y");
        assert_int_equal(try_delete(fixture.ns, fixture_result.id, false), ALX_OK);
    }
    assert_int_equal(set_mode(fixture.ns, fixture.f, 0600), ALX_OK);
    assert_false(must_wait(&fixture, &waiting));
    deinit_fixture(&fixture);
}

/* Advance the clock by @ms, poll, and make unrelated changes. */
static void advance_with_changes(struct fixture *fixture, uint64_t ms)
{
    advance_time(fixture, ms);
    send_poll(fixture, &fixture->bob, BOB);
    send_poll(fixture, &fixture->ann, ANN);
    (void)make_file(fixture->ns, fixture->e, "x");
    assert_int_equal(try_delete(fixture->ns, fixture_result.id, false), ALX_OK);
}

/* A client that has cached the entries below the directory would not look them up again. */
static void restricting_a_directory_invalidates_its_subtree(void **state)
{
    struct fixture fixture;
    struct waiting waiting;

    (void)state;
    init_fixture(&fixture);
    assert_int_equal(set_mode(fixture.ns, fixture.d, 0777), ALX_OK);
    assert_false(must_wait(&fixture, &waiting));
    assert_int_equal(set_mode(fixture.ns, fixture.d, 0766), ALX_OK);
    assert_true(must_wait(&fixture, &waiting));
    assert_true(fixture.bob.last.below && !fixture.bob.last.renamed);
    assert_string_equal(fixture.bob.path, "/d");
    send_poll(&fixture, &fixture.ann, ANN);
    send_poll(&fixture, &fixture.bob, BOB);
    assert_true(waiting.done);
    assert_int_equal(set_mode(fixture.ns, fixture.e, 0600), ALX_OK); /* /e is empty */
    assert_false(must_wait(&fixture, &waiting));
    deinit_fixture(&fixture);
}

static void a_long_term_caching_client_is_tracked_for_an_hour(void **state)
{
    struct fixture fixture;
    struct waiting waiting;

    (void)state;
    init_fixture(&fixture);
    fixture.bob.keeps = true;
    send_poll(&fixture, &fixture.bob, BOB);
    track_reader(&fixture, BOB, fixture.f);
    track_reader(&fixture, ANN, fixture.f);
    for (unsigned ms = 0; ms <= WATCH_KEPT_MS; ms += WATCH_GONE_MS / 2) {
        advance_with_changes(&fixture, WATCH_GONE_MS / 2);
    }
    assert_int_equal(set_mode(fixture.ns, fixture.f, 0600), ALX_OK);
    assert_true(must_wait(&fixture, &waiting));
    assert_string_equal(fixture.bob.path, "/d/f");
    send_poll(&fixture, &fixture.bob, BOB);
    assert_true(waiting.done); /* the change does not wait for Ann */
    for (unsigned ms = 0; ms <= 2 * WATCH_KEPT_MS; ms += WATCH_GONE_MS / 2) {
        advance_with_changes(&fixture, WATCH_GONE_MS / 2);
    }
    assert_int_equal(set_mode(fixture.ns, fixture.f, 0640), ALX_OK);
    assert_false(must_wait(&fixture, &waiting));
    track_reader(&fixture, BOB, fixture.f);
    /* After Bob leaves, another long-term caching client is not notified in Bob's place. */
    watchers_leave(fixture.watchers, BOB);
    fixture.ann.keeps = true;
    send_poll(&fixture, &fixture.ann, ANN);
    advance_time(&fixture, WATCH_HOLD_MS);
    assert_int_equal(set_mode(fixture.ns, fixture.f, 0600), ALX_OK);
    assert_false(must_wait(&fixture, &waiting));
    deinit_fixture(&fixture);
}

static void a_new_leader_waits_for_the_previous_leaders_watchers(void **state)
{
    const uint64_t clients[] = {ANN, EVE};
    struct fixture fixture;
    struct waiting waiting, again;

    (void)state;
    init_fixture(&fixture);
    watchers_lead(fixture.watchers, clients, 2);
    assert_true(fixture.ann.poll.replaced && fixture.bob.poll.replaced);
    assert_int_equal(set_mode(fixture.ns, fixture.f, 0600), ALX_OK);
    assert_true(must_wait(&fixture, &waiting));
    /* Retry of a change made under the previous leader. */
    again = (struct waiting){.wait.done = end_wait};
    assert_true(watchers_wait_all(fixture.watchers, &again.wait));
    send_poll(&fixture, &fixture.ann, ANN);
    assert_true(fixture.ann.poll.everything);
    send_poll(&fixture, &fixture.ann, ANN);
    assert_false(waiting.done || again.done);
    watchers_leave(fixture.watchers, EVE);
    assert_true(waiting.done && again.done);
    assert_int_equal(set_mode(fixture.ns, fixture.f, 0640), ALX_OK);
    assert_false(must_wait(&fixture, &waiting)); /* both have dropped their caches */
    deinit_fixture(&fixture);
}

/* This holds even if the number of lost replies equals the number of the previous leader's last
 * reply. */
static void a_client_of_the_previous_leader_must_invalidate_everything(void **state)
{
    const uint64_t clients[] = {BOB};
    struct fixture fixture;
    struct waiting waiting;
    uint64_t last_seen;

    (void)state;
    init_fixture(&fixture);
    last_seen = fixture.bob.poll.known;
    watchers_lead(fixture.watchers, clients, 1);
    assert_int_equal(set_mode(fixture.ns, fixture.f, 0600), ALX_OK);
    assert_true(must_wait(&fixture, &waiting));
    for (unsigned i = 0; i < 3; i++) {
        fixture.bob.poll.number = last_seen;
        send_poll(&fixture, &fixture.bob, BOB);
        assert_true(fixture.bob.poll.everything);
        assert_false(waiting.done);
    }
    send_poll(&fixture, &fixture.bob, BOB);
    assert_true(waiting.done);
    deinit_fixture(&fixture);
}

static void too_many_events_become_one_full_invalidation(void **state)
{
    struct fixture fixture;
    struct waiting waiting;

    (void)state;
    init_fixture(&fixture);
    track_reader(&fixture, BOB, fixture.f);
    for (uint32_t i = 0; i <= 1000; i++) {
        assert_int_equal(set_mode(fixture.ns, fixture.f, i % 2 ? 0600 : 0640), ALX_OK);
    }
    assert_true(must_wait(&fixture, &waiting));
    assert_true(fixture.bob.poll.everything && fixture.bob.events == 0);
    send_poll(&fixture, &fixture.bob, BOB);
    assert_true(waiting.done);
    deinit_fixture(&fixture);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_reader_is_notified_before_the_change_succeeds),
        cmocka_unit_test(the_writer_and_non_readers_are_not_notified),
        cmocka_unit_test(an_incomplete_file_causes_no_invalidation),
        cmocka_unit_test(a_reader_is_notified_when_the_file_is_persisted),
        cmocka_unit_test(a_directory_rename_notifies_all_clients),
        cmocka_unit_test(a_silent_client_delays_only_one_change),
        cmocka_unit_test(reader_tracking_expires),
        cmocka_unit_test(restricting_a_directory_invalidates_its_subtree),
        cmocka_unit_test(a_long_term_caching_client_is_tracked_for_an_hour),
        cmocka_unit_test(a_new_leader_waits_for_the_previous_leaders_watchers),
        cmocka_unit_test(a_client_of_the_previous_leader_must_invalidate_everything),
        cmocka_unit_test(too_many_events_become_one_full_invalidation),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
