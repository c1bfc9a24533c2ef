/* Who has to hear of a change before it succeeds, and for how long. */
#include "namespace_fixture.h"

#include "master/session/watchers.h"

#define ANN 1u /* clients */
#define BOB 2u
#define EVE 3u

struct asked {
    struct watch_poll question;
    unsigned answers;
    size_t news;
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
    struct asked ann, bob;
    uint64_t maker; /* of the changes; 0: a stranger */
    uint64_t gone;  /* the last client that was given up */
    uint64_t d, e, f, g;
};

static void see(void *context, const struct namespace_notice *notice)
{
    struct fixture *fixture = context;
    struct namespace_notice by_maker = *notice;

    by_maker.client = fixture->maker;
    watchers_on_change(fixture->watchers, fixture->ns, &by_maker);
}

static void take_answer(struct watch_poll *question, const struct list_node *news)
{
    struct asked *asked = container_of(question, struct asked, question);

    asked->answers++;
    asked->news = 0;
    list_for_each (node, news) {
        asked->last = *container_of(node, struct watch_event, link);
        (void)snprintf(asked->path, sizeof(asked->path), "%s", asked->last.path);
        asked->news++;
    }
}

/* It has dealt with the last answer. */
static void ask(struct fixture *fixture, struct asked *asked, uint64_t client)
{
    asked->question = (struct watch_poll){.client = client,
                                          .known = asked->question.number,
                                          .keeps = asked->keeps,
                                          .answer = take_answer};
    if (!watchers_poll(fixture->watchers, &asked->question)) {
        watchers_add(fixture->watchers, &asked->question);
    }
}

static void end_wait(struct watch_wait *wait)
{
    container_of(wait, struct waiting, wait)->done = true;
}

/* Must the last change wait? */
static bool waits(struct fixture *fixture, struct waiting *waiting)
{
    *waiting = (struct waiting){.wait.done = end_wait};
    return watchers_wait(fixture->watchers, fixture_result.change, &waiting->wait);
}

static void note_gone(void *context, uint64_t client)
{
    ((struct fixture *)context)->gone = client;
}

static void pass(struct fixture *fixture, uint64_t ms)
{
    sim_clock_advance_ms(&fixture->sim, ms);
    watchers_tick(fixture->watchers, note_gone, fixture);
}

/* Both watch. There are the files /d/f and /d/g, and the empty directory /e. */
static void begin(struct fixture *fixture)
{
    const struct namespace_options options = {.changed = see, .context = fixture};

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
    ask(fixture, &fixture->ann, ANN);
    ask(fixture, &fixture->bob, BOB);
    assert_true(fixture->bob.answers == 1 && fixture->bob.question.everything);
    ask(fixture, &fixture->ann, ANN);
    ask(fixture, &fixture->bob, BOB);
    assert_int_equal(fixture->bob.answers, 1); /* it is held */
}

static void end(struct fixture *fixture)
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

/* @client is told of the inode. */
static void know(struct fixture *fixture, uint64_t client, uint64_t id)
{
    struct inode_view inode;

    namespace_rdlock(fixture->ns);
    assert_true(namespace_get(fixture->ns, id, &inode));
    watchers_track_reader(fixture->watchers, client, &inode);
    namespace_rdunlock(fixture->ns);
}

static void who_knows_a_file_hears_before_its_change_succeeds(void **state)
{
    struct fixture fixture;
    struct waiting waiting;

    (void)state;
    begin(&fixture);
    know(&fixture, BOB, fixture.f);
    assert_int_equal(set_mode(fixture.ns, fixture.f, 0600), ALX_OK);
    assert_true(waits(&fixture, &waiting));
    assert_int_equal(fixture.bob.answers, 2);
    assert_int_equal(fixture.bob.news, 1);
    assert_string_equal(fixture.bob.path, "/d/f");
    assert_int_equal(fixture.bob.last.file_id, fixture.f);
    assert_false(fixture.bob.last.renamed || fixture.bob.last.below);
    assert_false(waiting.done);
    ask(&fixture, &fixture.bob, BOB);
    assert_true(waiting.done);
    assert_int_equal(fixture.ann.answers, 1); /* she knows nothing there */

    assert_int_equal(try_delete(fixture.ns, fixture.f, false), ALX_OK);
    assert_true(waits(&fixture, &waiting));
    assert_true(fixture.bob.news >= 1 && fixture.bob.news <= 2); /* and of its directory */
    ask(&fixture, &fixture.bob, BOB);
    assert_true(waiting.done);
    end(&fixture);
}

static void who_makes_a_change_and_who_knows_nothing_are_not_asked(void **state)
{
    struct fixture fixture;
    struct waiting waiting;

    (void)state;
    begin(&fixture);
    fixture.maker = BOB;
    know(&fixture, BOB, fixture.f);
    assert_int_equal(try_delete(fixture.ns, fixture.f, false), ALX_OK);
    assert_false(waits(&fixture, &waiting));
    /* He knows what he made: so others' changes are told to him. */
    (void)make_directory(fixture.ns, INODE_ROOT_ID, "his");
    fixture.maker = ANN;
    assert_int_equal(try_delete(fixture.ns, fixture_result.id, false), ALX_OK);
    assert_true(waits(&fixture, &waiting));
    assert_int_equal(fixture.ann.answers, 1);
    end(&fixture);
}

static void a_file_that_is_being_written_is_nobodys_news(void **state)
{
    struct fixture fixture;
    struct waiting waiting;
    uint64_t id;

    (void)state;
    begin(&fixture);
    id = make_file(fixture.ns, fixture.e, "new");
    know(&fixture, BOB, id);
    assert_int_equal(try_complete(fixture.ns, id, 1, -1), ALX_OK);
    assert_false(waits(&fixture, &waiting));
    assert_int_equal(set_mode(fixture.ns, id, 0600), ALX_OK);
    assert_true(waits(&fixture, &waiting));
    end(&fixture);
}

/* Else he would look for it in caches alone, and not in its store. */
static void who_knows_a_file_hears_that_it_was_persisted(void **state)
{
    Alluxd__Journal__SetAttributes set = ALLUXD__JOURNAL__SET_ATTRIBUTES__INIT;
    struct fixture fixture;
    struct waiting waiting;

    (void)state;
    begin(&fixture);
    know(&fixture, BOB, fixture.f);
    set.has_persistence = 1;
    set.persistence = ALLUXD__JOURNAL__PERSISTENCE__PERSISTED;
    assert_int_equal(try_set(fixture.ns, fixture.f, &set), ALX_OK);
    assert_true(waits(&fixture, &waiting));
    assert_int_equal(fixture.bob.answers, 2);
    ask(&fixture, &fixture.bob, BOB);
    assert_true(waiting.done);
    end(&fixture);
}

static void directories_that_move_concern_everybody(void **state)
{
    struct fixture fixture;
    struct waiting waiting;

    (void)state;
    begin(&fixture);
    assert_int_equal(try_rename(fixture.ns, fixture.e, fixture.d, "e", false), ALX_OK);
    assert_false(waits(&fixture, &waiting)); /* an empty one */
    assert_int_equal(try_rename(fixture.ns, fixture.d, INODE_ROOT_ID, "x", false), ALX_OK);
    assert_true(waits(&fixture, &waiting));
    assert_string_equal(fixture.ann.path, "/d");
    assert_true(fixture.ann.last.renamed && fixture.ann.last.below);
    ask(&fixture, &fixture.ann, ANN);
    assert_false(waiting.done);
    ask(&fixture, &fixture.bob, BOB);
    assert_true(waiting.done);
    assert_int_equal(try_delete(fixture.ns, fixture.d, true), ALX_OK);
    assert_true(waits(&fixture, &waiting));
    assert_string_equal(fixture.ann.path, "/x");
    end(&fixture);
}

static void who_is_silent_is_waited_for_once(void **state)
{
    struct fixture fixture;
    struct waiting waiting;

    (void)state;
    begin(&fixture);
    know(&fixture, BOB, fixture.f);
    know(&fixture, BOB, fixture.e);
    assert_int_equal(set_mode(fixture.ns, fixture.f, 0600), ALX_OK);
    assert_true(waits(&fixture, &waiting));
    pass(&fixture, WATCH_TRUST_MS);
    assert_false(waiting.done);
    pass(&fixture, WATCH_GONE_MS - WATCH_TRUST_MS);
    assert_true(waiting.done);
    assert_int_equal(set_mode(fixture.ns, fixture.f, 0640), ALX_OK);
    assert_false(waits(&fixture, &waiting));
    pass(&fixture, 1);
    assert_int_equal(fixture.gone, BOB);
    ask(&fixture, &fixture.bob, BOB); /* back again, he has missed something */
    assert_true(fixture.bob.question.everything);
    end(&fixture);
}

static void what_was_told_long_ago_is_forgotten(void **state)
{
    struct fixture fixture;
    struct waiting waiting;

    (void)state;
    begin(&fixture);
    know(&fixture, BOB, fixture.f);
    for (unsigned ms = 0; ms <= 2 * WATCH_GONE_MS; ms += WATCH_HOLD_MS) {
        unsigned answers = fixture.bob.answers;

        pass(&fixture, WATCH_HOLD_MS);
        assert_int_equal(fixture.bob.answers, answers + 1); /* nothing new */
        assert_true(fixture.bob.news == 0 && !fixture.bob.question.everything);
        ask(&fixture, &fixture.bob, BOB);
        ask(&fixture, &fixture.ann, ANN);
        (void)make_file(fixture.ns, fixture.e, fixture.bob.answers % 2 ? "x" : "y");
        assert_int_equal(try_delete(fixture.ns, fixture_result.id, false), ALX_OK);
    }
    assert_int_equal(set_mode(fixture.ns, fixture.f, 0600), ALX_OK);
    assert_false(waits(&fixture, &waiting));
    end(&fixture);
}

/* Time goes by, and others change other things. */
static void go_on(struct fixture *fixture, uint64_t ms)
{
    pass(fixture, ms);
    ask(fixture, &fixture->bob, BOB);
    ask(fixture, &fixture->ann, ANN);
    (void)make_file(fixture->ns, fixture->e, "x");
    assert_int_equal(try_delete(fixture->ns, fixture_result.id, false), ALX_OK);
}

/* Who knew what lies below would not ask for it. */
static void who_may_get_at_less_hears_of_it(void **state)
{
    struct fixture fixture;
    struct waiting waiting;

    (void)state;
    begin(&fixture);
    assert_int_equal(set_mode(fixture.ns, fixture.d, 0777), ALX_OK);
    assert_false(waits(&fixture, &waiting));
    assert_int_equal(set_mode(fixture.ns, fixture.d, 0766), ALX_OK);
    assert_true(waits(&fixture, &waiting));
    assert_true(fixture.bob.last.below && !fixture.bob.last.renamed);
    assert_string_equal(fixture.bob.path, "/d");
    ask(&fixture, &fixture.ann, ANN);
    ask(&fixture, &fixture.bob, BOB);
    assert_true(waiting.done);
    assert_int_equal(set_mode(fixture.ns, fixture.e, 0600), ALX_OK); /* nothing lies there */
    assert_false(waits(&fixture, &waiting));
    end(&fixture);
}

static void who_keeps_what_he_knows_hears_of_it_for_an_hour(void **state)
{
    struct fixture fixture;
    struct waiting waiting;

    (void)state;
    begin(&fixture);
    fixture.bob.keeps = true;
    ask(&fixture, &fixture.bob, BOB);
    know(&fixture, BOB, fixture.f);
    know(&fixture, ANN, fixture.f);
    for (unsigned ms = 0; ms <= WATCH_KEPT_MS; ms += WATCH_GONE_MS / 2) {
        go_on(&fixture, WATCH_GONE_MS / 2);
    }
    assert_int_equal(set_mode(fixture.ns, fixture.f, 0600), ALX_OK);
    assert_true(waits(&fixture, &waiting));
    assert_string_equal(fixture.bob.path, "/d/f");
    ask(&fixture, &fixture.bob, BOB);
    assert_true(waiting.done); /* nobody waits for Ann */
    for (unsigned ms = 0; ms <= 2 * WATCH_KEPT_MS; ms += WATCH_GONE_MS / 2) {
        go_on(&fixture, WATCH_GONE_MS / 2);
    }
    assert_int_equal(set_mode(fixture.ns, fixture.f, 0640), ALX_OK);
    assert_false(waits(&fixture, &waiting));
    know(&fixture, BOB, fixture.f);
    /* When he has left, and another one keeps things, nobody is told for him. */
    watchers_leave(fixture.watchers, BOB);
    fixture.ann.keeps = true;
    ask(&fixture, &fixture.ann, ANN);
    pass(&fixture, WATCH_HOLD_MS);
    assert_int_equal(set_mode(fixture.ns, fixture.f, 0600), ALX_OK);
    assert_false(waits(&fixture, &waiting));
    end(&fixture);
}

static void a_new_leader_waits_for_those_who_watched_the_last_one(void **state)
{
    const uint64_t clients[] = {ANN, EVE};
    struct fixture fixture;
    struct waiting waiting, again;

    (void)state;
    begin(&fixture);
    watchers_lead(fixture.watchers, clients, 2);
    assert_true(fixture.ann.question.replaced && fixture.bob.question.replaced);
    assert_int_equal(set_mode(fixture.ns, fixture.f, 0600), ALX_OK);
    assert_true(waits(&fixture, &waiting));
    again = (struct waiting){.wait.done = end_wait}; /* made under the last one, and repeated */
    assert_true(watchers_wait_all(fixture.watchers, &again.wait));
    ask(&fixture, &fixture.ann, ANN);
    assert_true(fixture.ann.question.everything);
    ask(&fixture, &fixture.ann, ANN);
    assert_false(waiting.done || again.done);
    watchers_leave(fixture.watchers, EVE);
    assert_true(waiting.done && again.done);
    assert_int_equal(set_mode(fixture.ns, fixture.f, 0640), ALX_OK);
    assert_false(waits(&fixture, &waiting)); /* both have forgotten all */
    end(&fixture);
}

/* Not even when as many were lost as it had heard of the last one. */
static void who_has_heard_the_last_leader_alone_has_to_forget_all(void **state)
{
    const uint64_t clients[] = {BOB};
    struct fixture fixture;
    struct waiting waiting;
    uint64_t heard;

    (void)state;
    begin(&fixture);
    heard = fixture.bob.question.known;
    watchers_lead(fixture.watchers, clients, 1);
    assert_int_equal(set_mode(fixture.ns, fixture.f, 0600), ALX_OK);
    assert_true(waits(&fixture, &waiting));
    for (unsigned i = 0; i < 3; i++) {
        fixture.bob.question.number = heard;
        ask(&fixture, &fixture.bob, BOB);
        assert_true(fixture.bob.question.everything);
        assert_false(waiting.done);
    }
    ask(&fixture, &fixture.bob, BOB);
    assert_true(waiting.done);
    end(&fixture);
}

static void too_much_news_is_one(void **state)
{
    struct fixture fixture;
    struct waiting waiting;

    (void)state;
    begin(&fixture);
    know(&fixture, BOB, fixture.f);
    for (uint32_t i = 0; i <= 1000; i++) {
        assert_int_equal(set_mode(fixture.ns, fixture.f, i % 2 ? 0600 : 0640), ALX_OK);
    }
    assert_true(waits(&fixture, &waiting));
    assert_true(fixture.bob.question.everything && fixture.bob.news == 0);
    ask(&fixture, &fixture.bob, BOB);
    assert_true(waiting.done);
    end(&fixture);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(who_knows_a_file_hears_before_its_change_succeeds),
        cmocka_unit_test(who_makes_a_change_and_who_knows_nothing_are_not_asked),
        cmocka_unit_test(a_file_that_is_being_written_is_nobodys_news),
        cmocka_unit_test(who_knows_a_file_hears_that_it_was_persisted),
        cmocka_unit_test(directories_that_move_concern_everybody),
        cmocka_unit_test(who_is_silent_is_waited_for_once),
        cmocka_unit_test(what_was_told_long_ago_is_forgotten),
        cmocka_unit_test(who_may_get_at_less_hears_of_it),
        cmocka_unit_test(who_keeps_what_he_knows_hears_of_it_for_an_hour),
        cmocka_unit_test(a_new_leader_waits_for_those_who_watched_the_last_one),
        cmocka_unit_test(who_has_heard_the_last_leader_alone_has_to_forget_all),
        cmocka_unit_test(too_much_news_is_one),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
