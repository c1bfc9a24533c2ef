/* Files that other clients change while a mount writes them. */
#include "mount_fixture.h"

/* The mount hung until its delegation of the directory had expired. */
static void a_new_file_replaces_another_clients_unless_exclusive(void **state)
{
    static const struct {
        const char *name, *text;
        int flags;
    } cases[] = {{"a", "ours", O_TRUNC}, {"b", "", O_TRUNC}, {"c", "ours", O_EXCL | O_TRUNC}};
    struct mounted mounted;
    struct stat before, after;
    uint8_t theirs[100];

    (void)state;
    if (!can_mount()) {
        skip();
    }
    mount_it(&mounted, &(struct fake_options){0}, NULL);
    fake_cluster_await_watcher(mounted.cluster); /* otherwise fchmod(2) looks the file up */
    atomic_store(&mounted.trouble->delegation_ms, 600000);
    fake_fill(theirs, sizeof(theirs), 0, 7);
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        size_t bytes = strlen(cases[i].text);
        char path[8];
        int fd;

        (void)snprintf(path, sizeof(path), "/%s/f", cases[i].name);
        assert_int_equal(mkdir(at_mount(&mounted, cases[i].name), 0755), 0);
        fake_cluster_add_file(mounted.cluster, path, 100, 7);
        fd = open(at_mount(&mounted, path), O_CREAT | O_WRONLY | cases[i].flags, 0600);
        assert_int_equal(write(fd, cases[i].text, bytes), bytes);
        assert_int_equal(fchmod(fd, 0640), 0);
        assert_int_equal(fstat(fd, &before), 0);
        if ((cases[i].flags & O_EXCL) == 0) {
            assert_int_equal(close(fd), 0);
            check_content(&mounted, path, cases[i].text, bytes);
            assert_int_equal(stat(at_mount(&mounted, path), &after), 0);
            assert_int_equal(after.st_mode, S_IFREG | 0640);
            assert_int_equal(after.st_gid, before.st_gid);
        } else {
            assert_int_equal(close(fd), -1);
            assert_int_equal(errno, EIO);
            check_content(&mounted, path, theirs, sizeof(theirs));
        }
    }
    unmount_it(&mounted);
}

/* Check what happens when another client rewrites a file that this mount is writing. */
static void check_concurrent_rewrite(const struct fake_options *options)
{
    struct mounted mounted;
    uint8_t want[200 + 4];
    int fd;

    mount_it(&mounted, options, "attr_timeout=0");
    fake_cluster_add_file(mounted.cluster, "/f", 100, 5);
    fd = open(at_mount(&mounted, "f"), O_WRONLY | O_APPEND);
    assert_int_equal(write(fd, "one", 3), 3);
    fake_cluster_rewrite(mounted.cluster, "/f", 200, 6);
    assert_int_equal(write(fd, "2", 1), 1);
    assert_int_equal(fsync(fd), 0);
    assert_int_equal(close(fd), 0);
    fake_fill(want, 200, 0, 6);
    memcpy(want + 200, "one2", 4);
    check_content(&mounted, "/f", want, sizeof(want));
    if (!options->no_handle) {
        fd = open(at_mount(&mounted, "f"), O_WRONLY);
        assert_int_equal(pwrite(fd, "one", 3, 204), 3);
        assert_int_equal(fsync(fd), 0);
        fake_cluster_rewrite(mounted.cluster, "/f", 200, 7);
        assert_int_equal(fsync(fd), -1);
        assert_int_equal(errno, ESTALE);
        assert_int_equal(close(fd), -1);
        assert_int_equal(errno, ESTALE);
        fake_fill(want, 200, 0, 7);
        check_content(&mounted, "/f", want, 200);
    }
    unmount_it(&mounted);
}

static void only_appends_survive_a_concurrent_rewrite(void **state)
{
    (void)state;
    if (!can_mount()) {
        skip();
    }
    check_concurrent_rewrite(&(struct fake_options){0});
    check_concurrent_rewrite(&(struct fake_options){.no_handle = true, .block_bytes = MIB});
}

/* Another client appends to a file while its creator writes it, and may then rewrite it. */
static void a_new_file_is_merged_only_with_appends(void **state)
{
    struct mounted mounted;
    uint8_t want[4 + 100];

    (void)state;
    if (!can_mount()) {
        skip();
    }
    mount_it(&mounted, &(struct fake_options){0}, "attr_timeout=0");
    atomic_store(&mounted.trouble->no_delegations, true);
    for (unsigned rewritten = 0; rewritten < 2; rewritten++) {
        int fd = open(at_mount(&mounted, "f"), O_CREAT | O_TRUNC | O_WRONLY, 0644);

        assert_int_equal(write(fd, "made", 4), 4);
        fake_cluster_rewrite(mounted.cluster, "/f", 100, 5);
        if (rewritten) {
            fake_cluster_rewrite(mounted.cluster, "/f", 100, 6);
        }
        errno = 0;
        assert_int_equal(close(fd), rewritten ? -1 : 0);
        assert_int_equal(errno, rewritten ? ESTALE : 0);
        memcpy(want, "made", 4);
        fake_fill(want + 4, 100, 0, rewritten ? 6 : 5);
        check_content(&mounted, "/f", rewritten ? want + 4 : want, rewritten ? 100 : 104);
        assert_int_equal(unlink(at_mount(&mounted, "f")), 0);
    }
    unmount_it(&mounted);
}

/* The old version is still open, and is revalidated before the invalidation arrives. */
static void opening_a_replaced_file_gets_the_new_version(void **state)
{
    struct mounted mounted;
    struct stat status;
    uint8_t byte;
    int fd;

    (void)state;
    if (!can_mount()) {
        skip();
    }
    mount_it(&mounted, &(struct fake_options){0}, "attr_timeout=0,entry_timeout=600");
    fake_cluster_add_file(mounted.cluster, "/f", 100, 1);
    fd = open(at_mount(&mounted, "f"), O_RDONLY);
    assert_int_equal(read(fd, &byte, 1), 1);
    fake_cluster_rewrite(mounted.cluster, "/f", 200, 2);
    assert_int_equal(fstat(fd, &status), 0);
    fake_cluster_notify_rewritten(mounted.cluster, "/f");
    check_file(&mounted, "f", 200, 2);
    assert_int_equal(close(fd), 0);
    unmount_it(&mounted);
}

/* Another client replaces a file that is open here. This mount then renames the new file. */
static void a_new_name_means_the_file_that_was_renamed(void **state)
{
    struct mounted mounted;
    struct stat status;
    uint8_t data[100];
    int fd;

    (void)state;
    if (!can_mount()) {
        skip();
    }
    mount_it(&mounted, &(struct fake_options){0}, "attr_timeout=0,entry_timeout=600");
    fake_cluster_add_file(mounted.cluster, "/old", 100, 5);
    fd = open(at_mount(&mounted, "old"), O_RDONLY);
    assert_int_equal(read(fd, data, sizeof(data)), sizeof(data));
    fake_cluster_rewrite(mounted.cluster, "/old", 200, 6);
    assert_int_equal(stat(at_mount(&mounted, "old"), &status), 0); /* the mount notices */
    assert_int_equal(rename(at_mount(&mounted, "old"), at_mount(&mounted, "new")), 0);
    check_file(&mounted, "new", 200, 6);
    for (long waited = 0; status.st_size != 200 && waited < PATIENCE_MS; waited += 5) {
        assert_int_equal(stat(at_mount(&mounted, "new"), &status), 0);
        pause_ms(5);
    }
    assert_int_equal(status.st_size, 200);
    assert_int_equal(close(fd), 0);
    unmount_it(&mounted);
}

/* ABORTED means that another client has moved the directory, so the mount restarts the call. */
static void an_operation_that_always_loses_a_race_ends(void **state)
{
    struct mounted mounted;

    (void)state;
    if (!can_mount()) {
        skip();
    }
    mount_it(&mounted, &(struct fake_options){0}, NULL);
    fake_cluster_add_directory(mounted.cluster, "/d");
    fake_cluster_add_file(mounted.cluster, "/d/f", 100, 1);
    atomic_store(&mounted.trouble->removes_abort, 200);
    assert_int_equal(unlink(at_mount(&mounted, "d/f")), -1);
    assert_in_range(fake_cluster_counts(mounted.cluster).removes, 2, 100);
    atomic_store(&mounted.trouble->removes_abort, 10);
    assert_int_equal(unlink(at_mount(&mounted, "d/f")), 0);
    unmount_it(&mounted);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_new_file_replaces_another_clients_unless_exclusive),
        cmocka_unit_test(only_appends_survive_a_concurrent_rewrite),
        cmocka_unit_test(a_new_file_is_merged_only_with_appends),
        cmocka_unit_test(opening_a_replaced_file_gets_the_new_version),
        cmocka_unit_test(a_new_name_means_the_file_that_was_renamed),
        cmocka_unit_test(an_operation_that_always_loses_a_race_ends),
    };

    (void)signal(SIGPIPE, SIG_IGN);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
