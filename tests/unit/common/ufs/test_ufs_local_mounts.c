/* Tests for the local driver when file systems are mounted or unmounted at or below its root. */
#include "ufs_local_fixture.h"

/* Assert that every call fails with UNAVAILABLE, not NOT_FOUND, and names the UFS root. */
static void assert_unavailable(struct fixture *f, const char *why)
{
    struct ufs_status status;
    struct ufs_reader *reader;
    struct ufs_writer *writer;
    int64_t total, used;

#define ASSERT_UNAVAILABLE(call)                                                                   \
    do {                                                                                           \
        memset(&f->err, 0, sizeof(f->err));                                                        \
        assert_int_equal(call, ALX_UNAVAILABLE);                                                   \
        assert_non_null(strstr(f->err.message, f->root));                                          \
        assert_non_null(strstr(f->err.message, why));                                              \
    } while (0)
    ASSERT_UNAVAILABLE(ufs_stat(f->ufs, "/", &status, &f->err));
    ASSERT_UNAVAILABLE(ufs_stat(f->ufs, "/old", &status, &f->err));
    ASSERT_UNAVAILABLE(ufs_list(f->ufs, "/", record_entry, NULL, &f->err));
    ASSERT_UNAVAILABLE(ufs_open_reader(f->ufs, "/old", &reader, &f->err));
    ASSERT_UNAVAILABLE(ufs_create(f->ufs, "/d/new", NULL, &writer, &f->err));
    ASSERT_UNAVAILABLE(ufs_mkdir(f->ufs, "/d", NULL, &f->err));
    ASSERT_UNAVAILABLE(ufs_delete(f->ufs, "/old", UFS_FILE, &f->err));
    ASSERT_UNAVAILABLE(ufs_rename(f->ufs, "/old", "/new", &f->err));
    ASSERT_UNAVAILABLE(
        ufs_set_attributes(f->ufs, "/old", &(struct ufs_attributes){NULL, NULL, -1, -1}, &f->err));
    ASSERT_UNAVAILABLE(ufs_space(f->ufs, &total, &used, &f->err));
#undef ASSERT_UNAVAILABLE
}

static void recreated_root_is_found(void **state)
{
    struct fixture *f = *state;
    struct ufs_status status;

    put_file(f, "/old", "x");
    remove_tree(f->root);
    assert_unavailable(f, "is not there");
    assert_int_equal(mkdir(f->root, 0755), 0);
    assert_int_equal(count_listed(f, "/"), 0);
    assert_int_equal(ufs_stat(f->ufs, "/old", &status, &f->err), ALX_NOT_FOUND);
    put_file(f, "/new", "x");
    assert_int_equal(count_listed(f, "/"), 1);
    assert_content(f, "/new", "x");
}

static void uses_a_file_system_mounted_over_the_root(void **state)
{
    struct fixture *f = *state;

    if (unshare(CLONE_NEWNS) != 0 || mount("none", "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0) {
        skip(); /* no permission to mount */
    }
    put_file(f, "/early", "x");
    assert_int_equal(count_listed(f, "/"), 1);
    for (unsigned round = 0; round < 2; round++) {
        assert_int_equal(mount("none", f->root, "tmpfs", 0, NULL), 0);
        assert_int_equal(count_listed(f, "/"), 0);
        assert_ok(ufs_mkdir(f->ufs, "/d", NULL, &f->err), &f->err);
        assert_int_equal(umount(f->root), 0); /* the driver does not keep it busy */
        assert_unavailable(f, "is not mounted any more");
        assert_int_equal(count_raw(f->root), 1);
    }
}

static void missing_path_is_not_found_on_the_first_call(void **state)
{
    struct fixture *f = *state;
    struct ufs_writer *writer;

    assert_int_equal(ufs_create(f->ufs, "/gone/.alluxio_tmp.1", NULL, &writer, &f->err),
                     ALX_NOT_FOUND);
}

static void mount_tmpfs(const struct fixture *f, const char *name)
{
    assert_int_equal(mount(name, outside(f, "/d"), "tmpfs", 0, "mode=0711"), 0);
}

static void submount_is_part_of_the_ufs(void **state)
{
    struct fixture *f = *state;
    char covered[LIMIT_PATH_BYTES + 1];
    struct ufs_status status;
    struct ufs_writer *writer;

    if (unshare(CLONE_NEWNS) != 0 || mount("none", "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0) {
        skip(); /* no permission to mount */
    }
    assert_ok(ufs_mkdir(f->ufs, "/d", NULL, &f->err), &f->err);
    put_file(f, "/d/early", "x");
    assert_int_equal(count_listed(f, "/d"), 1);
    assert_false(ufs_covered(f->ufs, covered));
    mount_tmpfs(f, "one");
    assert_true(ufs_covered(f->ufs, covered)); /* detected before any access below it */
    assert_string_equal(covered, "/d");
    ufs_end_cover(f->ufs, covered);
    assert_false(ufs_covered(f->ufs, covered));
    assert_int_equal(ufs_stat(f->ufs, "/d/early", &status, &f->err), ALX_NOT_FOUND);
    assert_ok(ufs_mkdir(f->ufs, "/d/sub", NULL, &f->err), &f->err);

    for (unsigned removed = 0; removed < 2; removed++) {
        assert_int_equal(umount(outside(f, "/d")), 0); /* the driver does not keep it busy */
        if (removed == 1) {                            /* the mount point is removed too */
            remove_tree(outside(f, "/d"));
        }
        assert_int_equal(ufs_stat(f->ufs, "/d/early", &status, &f->err), ALX_UNAVAILABLE);
        assert_int_equal(ufs_stat(f->ufs, "/d/sub/late", &status, &f->err), ALX_UNAVAILABLE);
        assert_non_null(strstr(f->err.message, "/d is not mounted any more"));
        assert_int_equal(ufs_list(f->ufs, "/d", record_entry, NULL, &f->err), ALX_UNAVAILABLE);
        assert_int_equal(ufs_create(f->ufs, "/d/sub/new", NULL, &writer, &f->err), ALX_UNAVAILABLE);
        assert_int_equal(count_listed(f, "/"), 1);
        assert_int_equal(ufs_stat(f->ufs, "/other", &status, &f->err), ALX_NOT_FOUND);
        assert_int_equal(mkdir(outside(f, "/d"), 0755), removed == 1 ? 0 : -1);
        mount_tmpfs(f, "two");
        assert_int_equal(count_listed(f, "/d"), 0);
    }
}

/* This happens at every start with automounted shares: the entries known from earlier runs are in
 * the share, not under it. */
static void mount_over_no_known_entries_covers_nothing(void **state)
{
    struct fixture *f = *state;
    char covered[LIMIT_PATH_BYTES + 1];
    struct ufs_status status;

    if (unshare(CLONE_NEWNS) != 0 || mount("none", "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0) {
        skip(); /* no permission to mount */
    }
    put_dir(f, "/d");
    put_dir(f, "/e");
    put_file(f, "/e/file", "x");
    assert_int_equal(count_listed(f, "/"), 2);
    assert_int_equal(count_listed(f, "/d"), 0);
    assert_int_equal(ufs_stat(f->ufs, "/d/file", &status, &f->err), ALX_NOT_FOUND);
    for (unsigned seen_by_call = 0; seen_by_call < 2; seen_by_call++) {
        mount_tmpfs(f, seen_by_call ? "two" : "one");
        put_dir(f, "/d/sub");
        assert_int_equal(mount("deep", outside(f, "/d/sub"), "tmpfs", 0, NULL), 0);
        put_file(f, "/d/sub/file", "x");
        if (seen_by_call) {
            assert_ok(ufs_stat(f->ufs, "/d/sub/file", &status, &f->err), &f->err);
        }
        assert_false(ufs_covered(f->ufs, covered));
        if (!seen_by_call) { /* the driver has not used these mounts */
            assert_int_equal(umount2(outside(f, "/d"), MNT_DETACH), 0);
            assert_false(ufs_covered(f->ufs, covered));
        }
    }
    /* By now the driver has found an entry in "/d". */
    mount_tmpfs(f, "three");
    assert_true(ufs_covered(f->ufs, covered));
    assert_string_equal(covered, "/d");
    ufs_end_cover(f->ufs, covered);
    assert_false(ufs_covered(f->ufs, covered));
    /* One entry is enough, even if it arrived by a rename of its directory. */
    assert_ok(ufs_stat(f->ufs, "/e/file", &status, &f->err), &f->err);
    assert_ok(ufs_rename(f->ufs, "/e", "/f", &f->err), &f->err);
    assert_int_equal(mount("none", outside(f, "/f"), "tmpfs", 0, NULL), 0);
    assert_true(ufs_covered(f->ufs, covered));
    assert_string_equal(covered, "/f");
    assert_int_equal(umount(outside(f, "/f")), 0);
    assert_int_equal(umount2(outside(f, "/d"), MNT_DETACH), 0);
    assert_int_equal(umount2(outside(f, "/d"), MNT_DETACH), 0);
}

/* With this many directories, the driver tracks only the upper levels. */
static void untracked_directories_count_as_their_ancestor(void **state)
{
    struct fixture *f = *state;
    struct local_ufs *ufs = container_of(f->ufs, struct local_ufs, base);
    char covered[LIMIT_PATH_BYTES + 1], path[64];

    if (unshare(CLONE_NEWNS) != 0 || mount("none", "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0) {
        skip(); /* no permission to mount */
    }
    put_dir(f, "/d");
    put_dir(f, "/e");
    put_dir(f, "/e/sub");
    assert_int_equal(count_listed(f, "/d"), 0);
    for (unsigned i = 0; i < 100000; i++) {
        (void)snprintf(path, sizeof(path), "/e/%u", i);
        local_mount_found(ufs, path);
    }
    mount_tmpfs(f, "one");
    assert_false(ufs_covered(f->ufs, covered));
    assert_int_equal(mount("none", outside(f, "/e/sub"), "tmpfs", 0, NULL), 0);
    assert_true(ufs_covered(f->ufs, covered));
    assert_string_equal(covered, "/e/sub");
    assert_int_equal(umount(outside(f, "/e/sub")), 0);
    assert_int_equal(umount(outside(f, "/d")), 0);
}

/* Automounts, as with autofs or NFS servers that export several file systems. The test uses the one
 * in debugfs because every kernel has it. */
static void automount_is_triggered_again(void **state)
{
    struct fixture *f = *state;
    enum alx_code before, after = ALX_INTERNAL;
    struct ufs_status status = {0};

    if (unshare(CLONE_NEWNS) != 0 || mount("none", "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0) {
        skip(); /* no permission to mount */
    }
    assert_ok(ufs_mkdir(f->ufs, "/d", NULL, &f->err), &f->err);
    if (mount("none", outside(f, "/d"), "debugfs", 0, NULL) != 0) {
        skip();
    }
    before = ufs_stat(f->ufs, "/d/tracing/README", &status, &f->err);
    bool unmounted = umount(outside(f, "/d/tracing")) == 0;
    if (unmounted) {
        after = ufs_stat(f->ufs, "/d/tracing", &status, &f->err);
    }
    /* Unmount before any assertion can fail, since teardown deletes everything in the UFS. */
    assert_int_equal(umount2(outside(f, "/d"), MNT_DETACH), 0);
    if (before != ALX_OK || !unmounted) {
        skip(); /* this kernel has no automount there */
    }
    assert_ok(after, &f->err);
    assert_int_equal(status.type, UFS_DIRECTORY);
}

static bool record_length(void *context, const char *name, const struct ufs_status *status)
{
    if (strcmp(name, "one") == 0) {
        *(uint64_t *)context = status->length_bytes;
    }
    return true;
}

/* Container runtimes bind-mount single files like this. */
static void bind_mounted_file_is_listed_with_current_status(void **state)
{
    struct fixture *f = *state;
    struct ufs_status status;
    uint64_t length_bytes = 0;
    char other[PATH_MAX];

    if (unshare(CLONE_NEWNS) != 0 || mount("none", "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0) {
        skip(); /* no permission to mount */
    }
    put_file(f, "/one", "");
    put_file(f, "/other", "x");
    (void)snprintf(other, sizeof(other), "%s", outside(f, "/other"));
    assert_int_equal(mount(other, outside(f, "/one"), NULL, MS_BIND, NULL), 0);
    assert_ok(ufs_stat(f->ufs, "/one", &status, &f->err), &f->err);
    assert_int_equal(status.length_bytes, 1);
    put_file(f, "/other", "longer");
    assert_ok(ufs_list(f->ufs, "/", record_length, &length_bytes, &f->err), &f->err);
    /* A mounted file is not a directory, and must not be reported as unavailable. */
    enum alx_code listed = ufs_list(f->ufs, "/one", record_length, &length_bytes, &f->err);
    enum alx_code below = ufs_stat(f->ufs, "/one/below", &status, &f->err);
    assert_int_equal(umount(outside(f, "/one")), 0);
    assert_int_equal(length_bytes, 6);
    assert_int_equal(listed, ALX_NOT_FOUND);
    assert_int_equal(below, ALX_NOT_FOUND);
    assert_int_equal(ufs_list(f->ufs, "/one", record_length, &length_bytes, &f->err),
                     ALX_UNAVAILABLE);
}

#define NO_JAIL 1 /* a container may not allow mounting /proc */

/* Return 0 on success, or the number of the step that failed. */
static int use_in_jail(const char *jail)
{
    struct ufs_status status;
    struct alx_error err;
    struct ufs *ufs;

    if (chroot(jail) != 0 || chdir("/") != 0 || mount("none", "/proc", "proc", 0, NULL) != 0 ||
        mount("none", "/store", "tmpfs", 0, NULL) != 0 || mkdir("/store/d", 0755) != 0) {
        return NO_JAIL;
    }
    if (ufs_open("/store", NULL, 0, &ufs, &err) != ALX_OK ||
        ufs_stat(ufs, "/d", &status, &err) != ALX_OK) {
        return 2;
    }
    if (umount("/store") != 0) {
        return 3;
    }
    return ufs_stat(ufs, "/d", &status, &err) == ALX_UNAVAILABLE ? 0 : 4;
}

/* In a chroot, the kernel's mount table omits the file system that holds the root directory. */
static void unmounted_share_is_detected_in_a_chroot(void **state)
{
    struct fixture *f = *state;
    int status;

    if (unshare(CLONE_NEWNS) != 0 || mount("none", "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0) {
        skip(); /* no permission to mount */
    }
    assert_int_equal(mkdir(outside(f, "/proc"), 0755), 0);
    assert_int_equal(mkdir(outside(f, "/store"), 0755), 0);
    pid_t child = fork();

    assert_true(child >= 0);
    if (child == 0) {
        _exit(use_in_jail(f->root));
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    (void)umount2(outside(f, "/store"), MNT_DETACH); /* in case the child exited early */
    (void)umount2(outside(f, "/proc"), MNT_DETACH);
    if (WIFEXITED(status) && WEXITSTATUS(status) == NO_JAIL) {
        skip();
    }
    assert_int_equal(status, 0);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, fixture_setup, fixture_teardown)
    const struct CMUnitTest tests[] = {
        TEST(recreated_root_is_found),
        TEST(uses_a_file_system_mounted_over_the_root),
        TEST(missing_path_is_not_found_on_the_first_call),
        TEST(submount_is_part_of_the_ufs),
        TEST(mount_over_no_known_entries_covers_nothing),
        TEST(untracked_directories_count_as_their_ancestor),
        TEST(automount_is_triggered_again),
        TEST(bind_mounted_file_is_listed_with_current_status),
        TEST(unmounted_share_is_detected_in_a_chroot),
    };

    int failed = cmocka_run_group_tests(tests, NULL, NULL);

    if (!refuse_openat2()) {
        return failed;
    }
    return failed + cmocka_run_group_tests_name("without openat2(2)", tests, NULL, NULL);
}
