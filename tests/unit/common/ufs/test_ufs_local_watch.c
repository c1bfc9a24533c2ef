/* Tests for the local driver's notifications of external changes, also while directories move. */
#include "ufs_fixture.h"

#include <sched.h>
#include <sys/wait.h>

#include "common/base/clock.h"

#define DEADLINE_MS 60000u
#define TEST(name) cmocka_unit_test_setup_teardown(name, fixture_setup, fixture_teardown)

/* The event that a test waits for, and whether a forbidden one arrived. */
struct expected {
    const char *directory, *name;
    bool received, tree, hidden;
};

static void on_event(void *context, const struct ufs_event *event)
{
    struct expected *expected = context;

    expected->hidden = expected->hidden || strstr(event->name, ".alluxio_tmp.") != NULL;
    if (strcmp(event->directory, expected->directory) == 0 &&
        strcmp(event->name, expected->name) == 0) {
        expected->received = true;
        expected->tree = expected->tree || event->tree;
    }
}

static struct ufs_watch *watch_all(struct fixture *f)
{
    struct ufs_watch *watch = NULL;

    assert_ok(ufs_watch_open(f->ufs, "/", &watch, &f->err), &f->err);
    return watch;
}

static struct expected wait_for(struct fixture *f, struct ufs_watch *watch, const char *directory,
                                const char *name)
{
    struct expected expected = {.directory = directory, .name = name};
    uint64_t end_ms = clock_mono_ms(clock_real()) + DEADLINE_MS;

    while (!expected.received) {
        if (clock_mono_ms(clock_real()) > end_ms) {
            fail_msg("no event for %s in %s", name, directory);
        }
        assert_ok(ufs_watch_wait(watch, 10, on_event, &expected, &f->err), &f->err);
    }
    return expected;
}

/* Wait for the watch to fail, and return the error code. */
static enum alx_code wait_for_end(struct fixture *f, struct ufs_watch *watch)
{
    struct expected expected = {.directory = "", .name = ""};
    uint64_t end_ms = clock_mono_ms(clock_real()) + DEADLINE_MS;
    enum alx_code code = ALX_OK;

    while (code == ALX_OK && clock_mono_ms(clock_real()) < end_ms) {
        code = ufs_watch_wait(watch, 10, on_event, &expected, &f->err);
    }
    return code;
}

static void reports_every_kind_of_change(void **state)
{
    struct fixture *f = *state;
    struct ufs_watch *watch;

    put_dir(f, "/d");
    put_dir(f, "/d/deep");
    put_file(f, "/d/deep/old", "1");
    watch = watch_all(f);
    put_file(f, "/new", "1");
    (void)wait_for(f, watch, "/", "new");
    put_file(f, "/d/deep/old", "2");
    (void)wait_for(f, watch, "/d/deep", "old");
    assert_int_equal(chmod(outside(f, "/d/deep/old"), 0600), 0);
    (void)wait_for(f, watch, "/d/deep", "old");
    assert_int_equal(rename(outside(f, "/d/deep/old"), outside(f, "/moved")), 0);
    (void)wait_for(f, watch, "/", "moved");
    assert_int_equal(unlink(outside(f, "/moved")), 0);
    (void)wait_for(f, watch, "/", "moved");
    assert_int_equal(rmdir(outside(f, "/d/deep")), 0);
    (void)wait_for(f, watch, "/d", "deep");
    ufs_watch_close(watch);
}

static void reports_changes_in_new_and_moved_directories(void **state)
{
    struct fixture *f = *state;
    struct ufs_watch *watch;

    put_dir(f, "/a");
    put_dir(f, "/a/b");
    watch = watch_all(f);
    put_dir(f, "/x");
    put_dir(f, "/x/y");
    put_dir(f, "/x/y/z");
    assert_true(wait_for(f, watch, "/", "x").tree);
    put_file(f, "/x/y/z/f", "1");
    (void)wait_for(f, watch, "/x/y/z", "f");
    assert_int_equal(rename(outside(f, "/a"), outside(f, "/x/a")), 0);
    assert_true(wait_for(f, watch, "/x", "a").tree);
    put_file(f, "/x/a/b/f", "1");
    (void)wait_for(f, watch, "/x/a/b", "f");
    ufs_watch_close(watch);
}

static unsigned next_random(unsigned *seed, unsigned below)
{
    *seed = *seed * 1103515245u + 12345u;
    return (*seed >> 16) % below;
}

/* Renames outpace event processing, so a path may refer to another directory by the time its event
 * is read. */
static void no_directory_is_lost_among_many_moves(void **state)
{
    static const char *const places[] = {"/a",   "/b",   "/c",   "/a/a", "/a/b",
                                         "/b/a", "/b/b", "/c/a", "/c/b", "/a/a/a"};
    const unsigned count = sizeof(places) / sizeof(places[0]);
    struct fixture *f = *state;

    for (unsigned seed = 1; seed <= 30; seed++) {
        struct expected any = {.directory = "", .name = ""};
        struct ufs_watch *watch = watch_all(f);
        unsigned random = seed;

        for (unsigned i = 0; i < 60; i++) {
            const char *from = outside(f, places[next_random(&random, count)]);
            const char *to = outside(f, places[next_random(&random, count)]);

            (void)mkdir(from, 0755); /* random churn; any call may fail */
            (void)rename(from, to);
            if (next_random(&random, 4) == 0) {
                (void)rmdir(to);
            }
            if (next_random(&random, 8) == 0 &&
                ufs_watch_wait(watch, 0, on_event, &any, &f->err) != ALX_OK) {
                assert_int_equal(f->err.code, ALX_ABORTED);
                ufs_watch_close(watch);
                watch = watch_all(f);
            }
        }
        if (ufs_watch_wait(watch, 0, on_event, &any, &f->err) != ALX_OK) {
            assert_int_equal(f->err.code, ALX_ABORTED);
            ufs_watch_close(watch);
            watch = watch_all(f);
        }
        for (unsigned i = 0; i < count; i++) {
            char name[32];

            (void)snprintf(name, sizeof(name), "%s/f", places[i]);
            if (access(outside(f, places[i]), F_OK) == 0) {
                put_file(f, name, "1");
                (void)wait_for(f, watch, places[i], "f");
                assert_int_equal(unlink(outside(f, name)), 0);
            }
        }
        ufs_watch_close(watch);
    }
}

static void ignores_our_temporary_files(void **state)
{
    struct fixture *f = *state;
    struct ufs_watch *watch = watch_all(f);
    const struct ufs_attributes attributes = {.mode = -1, .mtime_ns = UFS_TIME_UNCHANGED};
    struct ufs_writer *writer;

    assert_ok(ufs_create(f->ufs, "/f", &attributes, &writer, &f->err), &f->err);
    assert_ok(ufs_write(writer, "1", 1, &f->err), &f->err);
    assert_ok(ufs_commit(writer, NULL, &f->err), &f->err);
    assert_false(wait_for(f, watch, "/", "f").hidden);
    ufs_watch_close(watch);
}

static void aborts_when_events_may_be_lost(void **state)
{
    struct fixture *f = *state;
    struct ufs_watch *watch;
    char moved_root[80];

    put_file(f, "/a", "1");
    put_file(f, "/b", "1");
    watch = watch_all(f);
    for (unsigned i = 0; i < 40000;
         i++) { /* overflow the kernel's queue, which merges identical consecutive events */
        assert_int_equal(chmod(outside(f, i % 2 == 0 ? "/a" : "/b"), 0600 + i % 8), 0);
    }
    assert_int_equal(wait_for_end(f, watch), ALX_ABORTED);
    ufs_watch_close(watch);
    watch = watch_all(f);
    (void)snprintf(moved_root, sizeof(moved_root), "%s-away", f->root);
    assert_int_equal(rename(f->root, moved_root), 0);
    enum alx_code code = wait_for_end(f, watch);
    assert_int_equal(rename(moved_root, f->root), 0);
    assert_int_equal(code, ALX_ABORTED);
    ufs_watch_close(watch);
}

static void refuses_a_file_system_with_incomplete_events(void **state)
{
    struct fixture *f = *state;
    struct ufs_watch *watch;
    struct ufs *ufs;

    assert_ok(ufs_open("/proc/sys/kernel", NULL, 0, &ufs, &f->err), &f->err);
    assert_int_equal(ufs_watch_open(ufs, "/", &watch, &f->err), ALX_UNIMPLEMENTED);
    ufs_close(ufs);
}

/* Run in a user namespace, which has its own watch limit. Return 77 if it cannot be created. */
static int watch_with_too_few(struct fixture *f)
{
    struct ufs_watch *watch;
    FILE *file;

    if (unshare(CLONE_NEWUSER) != 0 || (file = fopen("/proc/self/uid_map", "we")) == NULL ||
        fprintf(file, "0 %d 1", 0) < 0 || fclose(file) != 0 ||
        (file = fopen("/proc/sys/user/max_inotify_watches", "we")) == NULL ||
        fputs("2", file) < 0 || fclose(file) != 0) {
        return 77;
    }
    return ufs_watch_open(f->ufs, "/", &watch, &f->err) == ALX_RESOURCE_EXHAUSTED ? 0 : 1;
}

static void fails_at_the_inotify_watch_limit(void **state)
{
    struct fixture *f = *state;
    int status;

    put_dir(f, "/a");
    put_dir(f, "/b");
    put_dir(f, "/c");
    pid_t child = fork();
    assert_true(child >= 0);
    if (child == 0) {
        _exit(watch_with_too_few(f));
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFEXITED(status));
    if (WEXITSTATUS(status) == 77) {
        skip();
    }
    assert_int_equal(WEXITSTATUS(status), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(reports_every_kind_of_change),
        TEST(reports_changes_in_new_and_moved_directories),
        TEST(no_directory_is_lost_among_many_moves),
        TEST(ignores_our_temporary_files),
        TEST(aborts_when_events_may_be_lost),
        TEST(refuses_a_file_system_with_incomplete_events),
        TEST(fails_at_the_inotify_watch_limit),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
