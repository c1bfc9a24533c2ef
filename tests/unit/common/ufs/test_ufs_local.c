/* Tests for the local driver's namespace operations: stat, list, create, rename and delete. */
#include "ufs_local_fixture.h"

/* Switch to an unprivileged user, since root bypasses permission checks. */
static void drop_privileges(void)
{
    if (getuid() == 0) {
        assert_int_equal(setegid(NOBODY), 0);
        assert_int_equal(seteuid(NOBODY), 0);
    }
}

static void restore_privileges(void)
{
    if (getuid() == 0) {
        assert_int_equal(seteuid(0), 0);
        assert_int_equal(setegid(0), 0);
    }
}

static void stat_reports_file_attributes(void **state)
{
    struct fixture *f = *state;
    struct ufs_status status;
    struct stat st;

    put_file(f, "/a", "hello");
    assert_int_equal(chmod(outside(f, "/a"), 0640), 0);
    assert_int_equal(stat(outside(f, "/a"), &st), 0);
    assert_ok(ufs_stat(f->ufs, "/a", &status, &f->err), &f->err);
    assert_int_equal(status.type, UFS_FILE);
    assert_int_equal(status.length_bytes, 5);
    assert_int_equal(status.mode, 0640);
    assert_int_equal(status.mtime_ns, st.st_mtim.tv_sec * 1000000000 + st.st_mtim.tv_nsec);
    assert_true(status.owner[0] != '\0' && status.group[0] != '\0');
    assert_true(status.content_hash[0] != '\0');
}

static void shows_a_directory_without_length_and_hash(void **state)
{
    struct fixture *f = *state;
    struct ufs_status status;

    assert_ok(ufs_stat(f->ufs, "/", &status, &f->err), &f->err);
    assert_int_equal(status.type, UFS_DIRECTORY);
    assert_int_equal(status.length_bytes, 0);
    assert_int_equal(status.mode, 0755);
    assert_string_equal(status.content_hash, "");
}

/* The hash must change even if the length is the same and the mtime is restored. */
static void the_content_hash_changes_with_a_same_length_overwrite(void **state)
{
    struct fixture *f = *state;
    struct ufs_status before, after;
    struct timespec times[2];
    struct stat st;

    put_file(f, "/a", "one");
    assert_ok(ufs_stat(f->ufs, "/a", &before, &f->err), &f->err);
    assert_int_equal(stat(outside(f, "/a"), &st), 0);
    times[0] = st.st_atim;
    times[1] = st.st_mtim;
    do { /* until the file system's clock has ticked */
        put_file(f, "/a", "two");
        assert_int_equal(utimensat(AT_FDCWD, outside(f, "/a"), times, 0), 0);
        assert_int_equal(stat(outside(f, "/a"), &st), 0);
    } while (st.st_ctim.tv_sec == times[1].tv_sec && st.st_ctim.tv_nsec == times[1].tv_nsec);
    assert_ok(ufs_stat(f->ufs, "/a", &after, &f->err), &f->err);
    assert_int_equal(before.mtime_ns, after.mtime_ns);
    assert_string_not_equal(before.content_hash, after.content_hash);

    assert_ok(ufs_stat(f->ufs, "/a", &before, &f->err), &f->err);
    assert_string_equal(before.content_hash, after.content_hash);
}

static void missing_path_is_not_found(void **state)
{
    const struct ufs_attributes attributes = {NULL, NULL, 0600, UFS_TIME_UNCHANGED};
    struct fixture *f = *state;
    struct ufs_status status;
    struct ufs_reader *reader;

    put_file(f, "/file", "");
    for (int i = 0; i < 2; i++) {
        const char *path = i == 0 ? "/absent" : "/file/below";

        assert_int_equal(ufs_stat(f->ufs, path, &status, &f->err), ALX_NOT_FOUND);
        assert_int_equal(f->err.posix, i == 0 ? ENOENT : ENOTDIR);
        assert_int_equal(ufs_list(f->ufs, path, record_entry, NULL, &f->err), ALX_NOT_FOUND);
        assert_int_equal(ufs_open_reader(f->ufs, path, &reader, &f->err), ALX_NOT_FOUND);
        assert_int_equal(ufs_delete(f->ufs, path, UFS_FILE, &f->err), ALX_NOT_FOUND);
        assert_int_equal(ufs_delete(f->ufs, path, UFS_DIRECTORY, &f->err), ALX_NOT_FOUND);
        assert_int_equal(ufs_rename(f->ufs, path, "/b", &f->err), ALX_NOT_FOUND);
        assert_int_equal(ufs_set_attributes(f->ufs, path, &attributes, &f->err), ALX_NOT_FOUND);
    }
}

static void lists_files_and_directories(void **state)
{
    struct fixture *f = *state;
    struct seen seen = {0};

    assert_int_equal(count_listed(f, "/"), 0);
    put_file(f, "/a", "x");
    put_dir(f, "/d");
    put_file(f, "/.hidden", "x");
    assert_ok(ufs_list(f->ufs, "/", record_entry, &seen, &f->err), &f->err);
    assert_int_equal(seen.count, 3);
    assert_int_equal(seen.directories, 1);
    assert_int_equal(count_listed(f, "/d"), 0);
    assert_int_not_equal(ufs_list(f->ufs, "/a", record_entry, &seen, &f->err), ALX_OK);
    assert_int_equal(f->err.posix, ENOTDIR);
}

static void visitor_can_stop_a_listing(void **state)
{
    struct fixture *f = *state;
    struct seen seen = {.stop_after = 2};

    put_file(f, "/a", "");
    put_file(f, "/b", "");
    put_file(f, "/c", "");
    assert_ok(ufs_list(f->ufs, "/", record_entry, &seen, &f->err), &f->err);
    assert_int_equal(seen.count, 2);
}

static void lists_each_of_a_hundred_thousand_entries_once(void **state)
{
    struct fixture *f = *state;
    struct seen seen = {.marks = calloc(MANY_ENTRIES, sizeof(bool))};
    int dir_fd;

    assert_non_null(seen.marks);
    put_dir(f, "/d");
    dir_fd = open(outside(f, "/d"), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    assert_true(dir_fd >= 0);
    for (unsigned i = 0; i < MANY_ENTRIES; i++) {
        char name[16];

        (void)snprintf(name, sizeof(name), "f%u", i);
        assert_int_equal(mknodat(dir_fd, name, S_IFREG | 0644, 0), 0);
    }
    (void)close(dir_fd);
    assert_ok(ufs_list(f->ufs, "/d", record_entry, &seen, &f->err), &f->err);
    assert_int_equal(seen.count, MANY_ENTRIES);
    free(seen.marks);
}

/* On the first entry, remove all the others, which the driver has already read. */
static bool remove_others(void *context, const char *name, const struct ufs_status *status)
{
    struct fixture *f = context;

    (void)status;
    for (unsigned i = 0; i < 100; i++) {
        char path[16];

        (void)snprintf(path, sizeof(path), "/f%u", i);
        if (strcmp(path + 1, name) != 0) {
            assert_int_equal(unlink(outside(f, path)), 0);
        }
    }
    return true;
}

static void entries_deleted_during_a_listing_are_skipped(void **state)
{
    struct fixture *f = *state;

    for (unsigned i = 0; i < 100; i++) {
        char path[16];

        (void)snprintf(path, sizeof(path), "/f%u", i);
        put_file(f, path, "");
    }
    /* A second visit would fail to unlink, and so fail the test. */
    assert_ok(ufs_list(f->ufs, "/", remove_others, f, &f->err), &f->err);
    assert_int_equal(count_raw(f->root), 1);
}

static void special_files_are_refused_and_left_out_of_listings(void **state)
{
    static const char *const paths[] = {"/fifo", "/socket", "/device"};
    struct fixture *f = *state;
    struct ufs_status status;
    struct ufs_reader *reader;
    size_t count = 2;

    assert_int_equal(mkfifo(outside(f, "/fifo"), 0644), 0);
    assert_int_equal(mknod(outside(f, "/socket"), S_IFSOCK | 0644, 0), 0);
    if (mknod(outside(f, "/device"), S_IFCHR | 0644, makedev(1, 3)) == 0) {
        count = 3; /* root only */
    }
    assert_int_equal(count_listed(f, "/"), 0);
    assert_int_equal(count_raw(f->root), count);
    for (size_t i = 0; i < count; i++) {
        assert_int_equal(ufs_stat(f->ufs, paths[i], &status, &f->err), ALX_FAILED_PRECONDITION);
        /* The open must not block waiting for a writer of the FIFO. */
        assert_int_not_equal(ufs_open_reader(f->ufs, paths[i], &reader, &f->err), ALX_OK);
        assert_int_equal(f->err.code, ALX_FAILED_PRECONDITION);
    }
}

/* Create a directory with a file in it, and a symlink to each. */
static void put_links(struct fixture *f)
{
    put_dir(f, "/d");
    put_file(f, "/d/a", "text");
    assert_int_equal(symlink("d", outside(f, "/link")), 0);
    assert_int_equal(symlink("d/a", outside(f, "/file")), 0);
}

static bool record_link(void *context, const char *name, const struct ufs_status *status)
{
    char *text = context;

    if (status->type == UFS_LINK) {
        assert_non_null(status->link);
        (void)sprintf(text + strlen(text), "%s>%s ", name, status->link);
    } else {
        assert_null(status->link);
    }
    return true;
}

static void links_are_shown_as_links(void **state)
{
    char text[LIMIT_PATH_BYTES + 1], all[256] = "";
    struct fixture *f = *state;
    struct ufs_status status;

    put_links(f);
    assert_int_equal(symlink("loop", outside(f, "/loop")), 0);
    assert_int_equal(symlink("/absent", outside(f, "/dead")), 0);
    assert_ok(ufs_stat(f->ufs, "/link", &status, &f->err), &f->err);
    assert_int_equal(status.type, UFS_LINK);
    assert_int_equal(status.length_bytes, 0);
    assert_true(status.content_hash[0] != '\0');
    assert_ok(ufs_read_link(f->ufs, "/link", text, &f->err), &f->err);
    assert_string_equal(text, "d");
    assert_int_equal(ufs_read_link(f->ufs, "/d", text, &f->err), ALX_NOT_FOUND);
    assert_int_equal(ufs_read_link(f->ufs, "/absent", text, &f->err), ALX_NOT_FOUND);
    assert_int_equal(count_listed(f, "/"), 5);
    assert_ok(ufs_list(f->ufs, "/", record_link, all, &f->err), &f->err);
    assert_non_null(strstr(all, "link>d "));
    assert_non_null(strstr(all, "file>d/a "));
    assert_non_null(strstr(all, "loop>loop "));
    assert_non_null(strstr(all, "dead>/absent "));
}

/* Operations on a path through a symlink find nothing and change nothing. */
static void links_in_paths_are_not_followed(void **state)
{
    const struct ufs_attributes attributes = {NULL, NULL, 0600, -1};
    struct fixture *f = *state;
    struct ufs_status status;
    struct ufs_reader *reader;
    struct ufs_writer *writer;
    struct stat before, after;

    put_links(f);
    assert_int_equal(stat(outside(f, "/d/a"), &before), 0);
    assert_int_equal(ufs_stat(f->ufs, "/link/a", &status, &f->err), ALX_NOT_FOUND);
    assert_int_equal(f->err.posix, ENOTDIR);
    assert_int_equal(ufs_list(f->ufs, "/link", record_entry, NULL, &f->err), ALX_NOT_FOUND);
    assert_int_equal(ufs_open_reader(f->ufs, "/link/a", &reader, &f->err), ALX_NOT_FOUND);
    assert_int_equal(ufs_open_reader(f->ufs, "/file", &reader, &f->err), ALX_NOT_FOUND);
    assert_int_equal(ufs_delete(f->ufs, "/link/a", UFS_FILE, &f->err), ALX_NOT_FOUND);
    assert_int_equal(ufs_rename(f->ufs, "/link/a", "/b", &f->err), ALX_NOT_FOUND);
    assert_int_equal(ufs_rename(f->ufs, "/d/a", "/link/b", &f->err), ALX_NOT_FOUND);
    assert_int_equal(ufs_create(f->ufs, "/link/b", NULL, &writer, &f->err), ALX_NOT_FOUND);
    assert_int_equal(ufs_mkdir(f->ufs, "/link/c/d", NULL, &f->err), ALX_NOT_FOUND);
    assert_int_equal(ufs_mkdir(f->ufs, "/link", NULL, &f->err), ALX_ALREADY_EXISTS);
    assert_int_equal(ufs_symlink(f->ufs, "x", "/link/c", NULL, &f->err), ALX_NOT_FOUND);
    assert_int_equal(ufs_set_attributes(f->ufs, "/link/a", &attributes, &f->err), ALX_NOT_FOUND);
    assert_int_equal(stat(outside(f, "/d/a"), &after), 0);
    assert_int_equal(before.st_ctim.tv_nsec, after.st_ctim.tv_nsec);
    assert_int_equal(count_raw(outside(f, "/d")), 1);
    assert_int_equal(count_raw(f->root), 3);
}

/* The root is trusted because the administrator configures it. */
static void root_may_be_a_link(void **state)
{
    struct fixture *f = *state;
    struct ufs *ufs;

    put_links(f);
    assert_ok(ufs_open(outside(f, "/link"), NULL, 0, &ufs, &f->err), &f->err);
    ufs_close(f->ufs);
    f->ufs = ufs;
    assert_content(f, "/a", "text");
}

static void deleting_a_link_keeps_its_target(void **state)
{
    struct fixture *f = *state;

    put_links(f);
    assert_ok(ufs_delete(f->ufs, "/link", UFS_DIRECTORY, &f->err), &f->err);
    assert_ok(ufs_delete(f->ufs, "/file", UFS_FILE, &f->err), &f->err);
    assert_content(f, "/d/a", "text");
    assert_int_equal(count_raw(f->root), 1);
}

static void makes_links(void **state)
{
    const struct ufs_attributes attributes = {NULL, NULL, 0600, 1234567890123456789};
    char longest[LIMIT_PATH_BYTES + 1], text[LIMIT_PATH_BYTES + 1];
    struct fixture *f = *state;
    struct ufs_status status;

    put_file(f, "/b", "old");
    assert_ok(ufs_symlink(f->ufs, "../x", "/new/dir/a", &attributes, &f->err), &f->err);
    assert_ok(ufs_stat(f->ufs, "/new/dir/a", &status, &f->err), &f->err);
    assert_int_equal(status.type, UFS_LINK);
    assert_int_equal(status.mtime_ns, 1234567890123456789);
    memset(longest, 'x', LIMIT_PATH_BYTES);
    longest[LIMIT_PATH_BYTES] = '\0';
    assert_ok(ufs_symlink(f->ufs, longest, "/b", NULL, &f->err), &f->err);
    assert_ok(ufs_read_link(f->ufs, "/b", text, &f->err), &f->err);
    assert_string_equal(text, longest);
    assert_int_not_equal(ufs_symlink(f->ufs, "x", "/new", NULL, &f->err), ALX_OK);
    assert_int_equal(count_raw(f->root), 2);
}

static void a_link_has_attributes_of_its_own(void **state)
{
    const struct ufs_attributes attributes = {NULL, NULL, 0600, 1234567890123456789};
    struct fixture *f = *state;
    struct ufs_status status;
    struct stat st;

    put_links(f);
    assert_ok(ufs_set_attributes(f->ufs, "/file", &attributes, &f->err), &f->err);
    assert_ok(ufs_stat(f->ufs, "/file", &status, &f->err), &f->err);
    assert_int_equal(status.mtime_ns, 1234567890123456789);
    assert_int_equal(stat(outside(f, "/d/a"), &st), 0);
    assert_int_not_equal(st.st_mtim.tv_sec, 1234567890);
    assert_int_not_equal(st.st_mode & 0777, 0600);
}

static void leftover_temporary_link_does_not_block_rmdir(void **state)
{
    struct fixture *f = *state;

    put_dir(f, "/d");
    assert_int_equal(symlink("x", outside(f, "/d/.alluxio_tmp.0123")), 0);
    assert_ok(ufs_delete(f->ufs, "/d", UFS_DIRECTORY, &f->err), &f->err);
}

static void permission_error_names_the_user(void **state)
{
    struct fixture *f = *state;
    struct ufs_status status;
    struct ufs_reader *reader;
    struct ufs_writer *writer;

    put_file(f, "/secret", "x");
    assert_int_equal(chmod(outside(f, "/secret"), 0), 0);
    put_dir(f, "/closed");
    put_file(f, "/closed/a", "x");
    assert_int_equal(chmod(outside(f, "/closed"), 0), 0);
    assert_int_equal(chmod(f->root, 0555), 0);
    drop_privileges();
    enum alx_code opened = ufs_open_reader(f->ufs, "/secret", &reader, &f->err);
    enum alx_code statted = ufs_stat(f->ufs, "/closed/a", &status, &f->err);
    enum alx_code listed = ufs_list(f->ufs, "/closed", record_entry, NULL, &f->err);
    enum alx_code made = ufs_mkdir(f->ufs, "/new", NULL, &f->err);
    enum alx_code created = ufs_create(f->ufs, "/new", NULL, &writer, &f->err);
    restore_privileges();
    assert_int_equal(chmod(f->root, 0755), 0);
    assert_int_equal(chmod(outside(f, "/closed"), 0755), 0);
    assert_int_equal(opened, ALX_PERMISSION_DENIED);
    assert_int_equal(statted, ALX_PERMISSION_DENIED);
    assert_int_equal(listed, ALX_PERMISSION_DENIED);
    assert_int_equal(made, ALX_PERMISSION_DENIED);
    assert_int_equal(created, ALX_PERMISSION_DENIED);
    assert_non_null(strstr(f->err.message, "as user "));
}

static void listing_error_names_the_unreadable_entry(void **state)
{
    struct fixture *f = *state;
    struct seen seen = {0};

    /* Readable but not searchable: readdir works, stat fails. */
    put_dir(f, "/d");
    put_file(f, "/d/entry", "x");
    assert_int_equal(chmod(outside(f, "/d"), 0444), 0);
    drop_privileges();
    enum alx_code code = ufs_list(f->ufs, "/d", record_entry, &seen, &f->err);
    restore_privileges();
    assert_int_equal(chmod(outside(f, "/d"), 0755), 0);
    assert_int_equal(code, ALX_PERMISSION_DENIED);
    assert_non_null(strstr(f->err.message, "entry"));
}

static void makes_directories_with_their_parents(void **state)
{
    const struct ufs_attributes attributes = {NULL, NULL, 01770, -86400123456789};
    struct fixture *f = *state;
    struct ufs_status status;

    assert_ok(ufs_mkdir(f->ufs, "/a/b/c", &attributes, &f->err), &f->err);
    assert_ok(ufs_stat(f->ufs, "/a/b/c", &status, &f->err), &f->err);
    assert_int_equal(status.type, UFS_DIRECTORY);
    assert_int_equal(status.mode, 01770);
    assert_int_equal(status.mtime_ns, -86400123456789);
    /* mkdir is idempotent. */
    assert_ok(ufs_mkdir(f->ufs, "/a/b/c", NULL, &f->err), &f->err);
    assert_ok(ufs_mkdir(f->ufs, "/", NULL, &f->err), &f->err);
    assert_ok(ufs_stat(f->ufs, "/a/b/c", &status, &f->err), &f->err);
    assert_int_equal(status.mode, 01770);
}

static void mkdir_fails_on_or_below_a_file(void **state)
{
    struct fixture *f = *state;

    put_file(f, "/a", "x");
    assert_int_equal(ufs_mkdir(f->ufs, "/a", NULL, &f->err), ALX_ALREADY_EXISTS);
    assert_int_equal(f->err.posix, EEXIST);
    assert_int_equal(ufs_mkdir(f->ufs, "/a/b/c", NULL, &f->err), ALX_NOT_FOUND);
    assert_int_equal(f->err.posix, ENOTDIR);
    assert_content(f, "/a", "x");
}

static void deletes_files_and_empty_directories_only(void **state)
{
    struct fixture *f = *state;

    put_dir(f, "/d");
    put_file(f, "/d/a", "x");
    assert_int_equal(ufs_delete(f->ufs, "/d", UFS_DIRECTORY, &f->err), ALX_FAILED_PRECONDITION);
    assert_int_equal(f->err.posix, ENOTEMPTY);
    assert_int_not_equal(ufs_delete(f->ufs, "/d", UFS_FILE, &f->err), ALX_OK);
    assert_int_equal(f->err.posix, EISDIR);
    assert_int_not_equal(ufs_delete(f->ufs, "/d/a", UFS_DIRECTORY, &f->err), ALX_OK);
    assert_int_equal(f->err.posix, ENOTDIR);
    assert_ok(ufs_delete_in_tree(f->ufs, "/d/a", UFS_FILE, &f->err), &f->err);
    assert_ok(ufs_delete(f->ufs, "/d", UFS_DIRECTORY, &f->err), &f->err);
    assert_int_equal(count_raw(f->root), 0);
}

static void rename_replaces_a_file(void **state)
{
    struct fixture *f = *state;

    put_dir(f, "/d");
    put_file(f, "/a", "new");
    put_file(f, "/d/b", "old");
    assert_ok(ufs_rename(f->ufs, "/a", "/d/b", &f->err), &f->err);
    assert_content(f, "/d/b", "new");
    assert_int_equal(count_raw(f->root), 1);
}

static void directory_rename_moves_its_children(void **state)
{
    struct fixture *f = *state;

    put_dir(f, "/d");
    put_file(f, "/d/a", "x");
    assert_ok(ufs_rename(f->ufs, "/d", "/e", &f->err), &f->err);
    assert_content(f, "/e/a", "x");
    assert_int_not_equal(ufs_rename(f->ufs, "/e", "/e/below", &f->err), ALX_OK);
    assert_int_equal(f->err.posix, EINVAL);
}

static void rename_refuses_what_rename2_refuses(void **state)
{
    struct fixture *f = *state;

    put_file(f, "/a", "x");
    put_dir(f, "/d");
    put_file(f, "/d/b", "x");
    put_dir(f, "/e");
    assert_int_not_equal(ufs_rename(f->ufs, "/a", "/e", &f->err), ALX_OK);
    assert_int_equal(f->err.posix, EISDIR);
    assert_int_equal(ufs_rename(f->ufs, "/e", "/d", &f->err), ALX_FAILED_PRECONDITION);
    assert_int_equal(f->err.posix, ENOTEMPTY);
    assert_int_equal(ufs_rename(f->ufs, "/a", "/absent/a", &f->err), ALX_NOT_FOUND);
    assert_content(f, "/a", "x");
}

static void sets_mode_and_time(void **state)
{
    const struct ufs_attributes attributes = {NULL, NULL, 0604, 1500000000123456789};
    const struct ufs_attributes nothing = {NULL, NULL, -1, UFS_TIME_UNCHANGED};
    struct fixture *f = *state;
    struct ufs_status status;

    put_file(f, "/a", "x");
    assert_ok(ufs_set_attributes(f->ufs, "/a", &attributes, &f->err), &f->err);
    assert_ok(ufs_set_attributes(f->ufs, "/a", &nothing, &f->err), &f->err);
    assert_ok(ufs_stat(f->ufs, "/a", &status, &f->err), &f->err);
    assert_int_equal(status.mode, 0604);
    assert_int_equal(status.mtime_ns, 1500000000123456789);
}

/* Otherwise a program would run as the server's user. */
static void set_id_bits_require_setting_the_owner(void **state)
{
    const struct {
        struct ufs_attributes attributes;
        uint32_t mode;
    } cases[] = {
        {{"0", "0", 06755, UFS_TIME_UNCHANGED}, 06755},
        {{NULL, "0", 06755, UFS_TIME_UNCHANGED}, 0755},
        {{NULL, NULL, 07755, UFS_TIME_UNCHANGED}, 01755},
        {{"no-such-user", "0", 06755, UFS_TIME_UNCHANGED}, 0755},
    };
    struct fixture *f = *state;
    struct ufs_status status;

    if (getuid() != 0) {
        skip();
    }
    put_file(f, "/a", "x");
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        assert_ok(ufs_set_attributes(f->ufs, "/a", &cases[i].attributes, &f->err), &f->err);
        assert_ok(ufs_stat(f->ufs, "/a", &status, &f->err), &f->err);
        assert_int_equal(status.mode, cases[i].mode);
    }
}

static void setting_the_owner_is_best_effort(void **state)
{
    const struct ufs_attributes owner = {"65533", "65532", -1, UFS_TIME_UNCHANGED};
    const struct ufs_attributes unknown = {"no-such-user", "no-such-group", 0600,
                                           UFS_TIME_UNCHANGED};
    struct fixture *f = *state;
    struct ufs_status status;

    put_file(f, "/a", "x");
    assert_ok(ufs_set_attributes(f->ufs, "/a", &unknown, &f->err), &f->err);
    assert_ok(ufs_stat(f->ufs, "/a", &status, &f->err), &f->err);
    assert_int_equal(status.mode, 0600);
    if (getuid() == 0) {
        assert_ok(ufs_set_attributes(f->ufs, "/a", &owner, &f->err), &f->err);
        assert_ok(ufs_stat(f->ufs, "/a", &status, &f->err), &f->err);
        assert_string_equal(status.owner, "65533");
        assert_string_equal(status.group, "65532");
        assert_int_equal(chown(outside(f, "/a"), NOBODY, NOBODY), 0);
    }
    drop_privileges();
    enum alx_code code = ufs_set_attributes(f->ufs, "/a", &owner, &f->err);
    restore_privileges();
    assert_ok(code, &f->err);
}

static void a_mode_that_cannot_be_set_is_an_error(void **state)
{
    const struct ufs_attributes mode = {NULL, NULL, 0777, UFS_TIME_UNCHANGED};
    struct fixture *f = *state;

    if (getuid() != 0) {
        skip();
    }
    put_file(f, "/a", "x");
    drop_privileges();
    enum alx_code code = ufs_set_attributes(f->ufs, "/a", &mode, &f->err);
    restore_privileges();
    assert_int_equal(code, ALX_PERMISSION_DENIED);
}

static void space_is_that_of_the_file_system(void **state)
{
    struct fixture *f = *state;
    int64_t total = 0, used = 0;

    assert_ok(ufs_space(f->ufs, &total, &used, &f->err), &f->err);
    assert_true(total > 0);
    assert_true(used >= 0 && used <= total);
}

static void names_of_255_bytes_work_everywhere(void **state)
{
    struct fixture *f = *state;
    char path[2 + LIMIT_NAME_BYTES], other[2 + LIMIT_NAME_BYTES];
    struct seen seen = {0};
    struct ufs_writer *writer;

    memset(path, 'n', sizeof(path));
    path[0] = '/';
    path[sizeof(path) - 1] = '\0';
    memcpy(other, path, sizeof(path));
    other[1] = 'm';
    assert_ok(ufs_create(f->ufs, path, NULL, &writer, &f->err), &f->err);
    assert_ok(ufs_write(writer, "x", 1, &f->err), &f->err);
    assert_ok(ufs_commit(writer, NULL, &f->err), &f->err);
    assert_ok(ufs_list(f->ufs, "/", record_entry, &seen, &f->err), &f->err);
    assert_string_equal(seen.last, path + 1);
    assert_ok(ufs_rename(f->ufs, path, other, &f->err), &f->err);
    assert_content(f, other, "x");
    assert_ok(ufs_delete(f->ufs, other, UFS_FILE, &f->err), &f->err);
}

/* With the root prepended, the path exceeds the kernel's limit. */
static void a_path_of_4095_bytes_works_everywhere(void **state)
{
    struct fixture *f = *state;
    char path[LIMIT_PATH_BYTES + 1], last[LIMIT_PATH_BYTES + 1];
    struct ufs_writer *writer;
    struct ufs_status status;

    for (size_t i = 0; i < LIMIT_PATH_BYTES; i++) {
        path[i] = i % 200 == 0 ? '/' : 'd';
    }
    path[LIMIT_PATH_BYTES] = '\0';
    assert_int_equal(strlen(path), LIMIT_PATH_BYTES);
    assert_ok(ufs_create(f->ufs, path, NULL, &writer, &f->err), &f->err);
    assert_ok(ufs_write(writer, "deep", 4, &f->err), &f->err);
    assert_ok(ufs_commit(writer, &status, &f->err), &f->err);
    assert_int_equal(status.length_bytes, 4);
    assert_content(f, path, "deep");
    memcpy(last, path, sizeof(path));
    last[LIMIT_PATH_BYTES - 1] = 'e';
    assert_ok(ufs_rename(f->ufs, path, last, &f->err), &f->err);
    assert_ok(ufs_stat(f->ufs, last, &status, &f->err), &f->err);
    assert_ok(ufs_delete(f->ufs, last, UFS_FILE, &f->err), &f->err);
    assert_ok(ufs_mkdir(f->ufs, last, NULL, &f->err), &f->err);
    assert_int_equal(count_listed(f, last), 0);
    for (char *end = last + LIMIT_PATH_BYTES; end != last; end = strrchr(last, '/')) {
        *end = '\0'; /* bottom up, since the path is too long for remove() */
        assert_ok(ufs_delete(f->ufs, last, UFS_DIRECTORY, &f->err), &f->err);
    }
}

/* After a power failure or kill -9 during a write, the directory can still be deleted. */
static void leftovers_of_a_dead_writer_do_not_block_rmdir(void **state)
{
    struct fixture *f = *state;
    int wait_status;
    pid_t child = fork();

    if (child == 0) {
        struct ufs_writer *writer;

        _exit(ufs_create(f->ufs, "/d/a", NULL, &writer, &f->err) == ALX_OK ? 0 : 1);
    }
    assert_true(child > 0);
    assert_int_equal(waitpid(child, &wait_status, 0), child);
    assert_int_equal(wait_status, 0);
    assert_int_equal(count_raw(outside(f, "/d")), 1);
    assert_int_equal(count_listed(f, "/d"), 0);
    assert_ok(ufs_delete(f->ufs, "/d", UFS_DIRECTORY, &f->err), &f->err);
    assert_int_equal(count_raw(f->root), 0);
}

static void live_writer_blocks_rmdir(void **state)
{
    struct fixture *f = *state;
    struct ufs_writer *writer;

    assert_ok(ufs_create(f->ufs, "/d/a", NULL, &writer, &f->err), &f->err);
    assert_int_equal(ufs_delete(f->ufs, "/d", UFS_DIRECTORY, &f->err), ALX_FAILED_PRECONDITION);
    assert_ok(ufs_write(writer, "x", 1, &f->err), &f->err);
    assert_ok(ufs_commit(writer, NULL, &f->err), &f->err);
    assert_content(f, "/d/a", "x");
}

/* Store a path such as "/d/.alluxio_tmp.0123456789abcdef" in @out. */
static void temporary_path(const char *directory, char out[64])
{
    char name[UFS_TEMPORARY_BYTES];

    ufs_temporary_name(0x0123456789abcdef, name);
    (void)snprintf(out, 64, "%s/%s", directory, name);
}

static void a_file_with_a_temporary_name_is_hidden_until_it_is_renamed(void **state)
{
    struct fixture *f = *state;
    struct ufs_writer *writer;
    char path[64];

    temporary_path("/d", path);
    assert_int_equal(ufs_create(f->ufs, path, NULL, &writer, &f->err), ALX_NOT_FOUND);
    put_dir(f, "/d");
    put_file(f, "/d/a", "old");
    assert_ok(ufs_commit(start_file(f, path, "new"), NULL, &f->err), &f->err);
    assert_int_equal(count_listed(f, "/d"), 1);
    assert_content(f, "/d/a", "old");
    assert_ok(ufs_rename(f->ufs, path, "/d/a", &f->err), &f->err);
    assert_content(f, "/d/a", "new");
    assert_int_equal(count_raw(outside(f, "/d")), 1);
}

static void listing_removes_old_leftovers(void **state)
{
    struct fixture *f = *state;
    struct ufs_writer *writer;
    char path[64];
    int fd;

    assert_ok(ufs_create(f->ufs, "/d/a", NULL, &writer, &f->err), &f->err); /* a live writer */
    temporary_path("/d", path);
    fd = open(outside(f, path), O_WRONLY | O_CREAT, 0600);
    assert_true(fd >= 0);
    (void)close(fd);
    assert_int_equal(count_listed(f, "/d"), 0);
    assert_int_equal(count_raw(outside(f, "/d")), 2);
    ufs_remove_leftovers(f->ufs, 3600000);
    assert_int_equal(count_listed(f, "/d"), 0);
    assert_int_equal(count_raw(outside(f, "/d")), 2);
    ufs_remove_leftovers(f->ufs, 1);
    (void)usleep(50000);
    assert_int_equal(count_listed(f, "/d"), 0);
    assert_int_equal(count_raw(outside(f, "/d")), 1);
    assert_ok(ufs_commit(writer, NULL, &f->err), &f->err);
    assert_int_equal(count_listed(f, "/d"), 1);
}

static void temporary_file_does_not_block_rmdir(void **state)
{
    struct fixture *f = *state;

    for (unsigned committed = 0; committed < 2; committed++) {
        struct ufs_writer *writer;
        char path[64];

        temporary_path("/d", path);
        put_dir(f, "/d");
        writer = start_file(f, path, "x");
        if (committed) {
            assert_ok(ufs_commit(writer, NULL, &f->err), &f->err);
        }
        assert_ok(ufs_delete(f->ufs, "/d", UFS_DIRECTORY, &f->err), &f->err);
        if (!committed) {
            assert_int_equal(ufs_commit(writer, NULL, &f->err), ALX_NOT_FOUND);
        }
        assert_int_equal(count_raw(f->root), 0);
    }
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, fixture_setup, fixture_teardown)
    const struct CMUnitTest tests[] = {
        TEST(stat_reports_file_attributes),
        TEST(shows_a_directory_without_length_and_hash),
        TEST(the_content_hash_changes_with_a_same_length_overwrite),
        TEST(missing_path_is_not_found),
        TEST(lists_files_and_directories),
        TEST(visitor_can_stop_a_listing),
        TEST(lists_each_of_a_hundred_thousand_entries_once),
        TEST(entries_deleted_during_a_listing_are_skipped),
        TEST(special_files_are_refused_and_left_out_of_listings),
        TEST(links_are_shown_as_links),
        TEST(links_in_paths_are_not_followed),
        TEST(root_may_be_a_link),
        TEST(deleting_a_link_keeps_its_target),
        TEST(makes_links),
        TEST(a_link_has_attributes_of_its_own),
        TEST(leftover_temporary_link_does_not_block_rmdir),
        TEST(permission_error_names_the_user),
        TEST(listing_error_names_the_unreadable_entry),
        TEST(makes_directories_with_their_parents),
        TEST(mkdir_fails_on_or_below_a_file),
        TEST(deletes_files_and_empty_directories_only),
        TEST(rename_replaces_a_file),
        TEST(directory_rename_moves_its_children),
        TEST(rename_refuses_what_rename2_refuses),
        TEST(sets_mode_and_time),
        TEST(set_id_bits_require_setting_the_owner),
        TEST(setting_the_owner_is_best_effort),
        TEST(a_mode_that_cannot_be_set_is_an_error),
        TEST(space_is_that_of_the_file_system),
        TEST(names_of_255_bytes_work_everywhere),
        TEST(a_path_of_4095_bytes_works_everywhere),
        TEST(leftovers_of_a_dead_writer_do_not_block_rmdir),
        TEST(listing_removes_old_leftovers),
        TEST(live_writer_blocks_rmdir),
        TEST(a_file_with_a_temporary_name_is_hidden_until_it_is_renamed),
        TEST(temporary_file_does_not_block_rmdir),
    };

    int failed = cmocka_run_group_tests(tests, NULL, NULL);

    if (!refuse_openat2()) {
        return failed;
    }
    cmocka_set_skip_filter("lists_each_of_a_hundred_thousand_entries_once"); /* too slow */
    return failed + cmocka_run_group_tests_name("without openat2(2)", tests, NULL, NULL);
}
