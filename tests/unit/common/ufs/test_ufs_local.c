/* Tests for the local driver's namespace operations: stat, list, create, rename and delete. */
#include "ufs_fixture.h"

#include "common/ufs/ufs_local_internal.h"

#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sched.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <sys/wait.h>

#define MANY_ENTRIES 100000u
#define NOBODY 65534u

/* The entries that a listing visited. */
struct seen {
    size_t count, directories;
    size_t stop_after; /* 0: never */
    char last[LIMIT_NAME_BYTES + 1];
    bool *marks; /* entry "f<i>" sets marks[i] */
};

static bool record_entry(void *context, const char *name, const struct ufs_status *status)
{
    struct seen *seen = context;

    seen->count++;
    seen->directories += status->type == UFS_DIRECTORY;
    (void)snprintf(seen->last, sizeof(seen->last), "%s", name);
    if (seen->marks != NULL) {
        unsigned long i = strtoul(name + 1, NULL, 10);

        assert_true(i < MANY_ENTRIES && !seen->marks[i]);
        seen->marks[i] = true;
    }
    return seen->stop_after == 0 || seen->count < seen->stop_after;
}

static size_t count_listed(struct fixture *f, const char *path)
{
    struct seen seen = {0};

    assert_ok(ufs_list(f->ufs, path, record_entry, &seen, &f->err), &f->err);
    return seen.count;
}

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

/* Block openat2() for the rest of this process, like container runtimes that predate Linux 5.6. */
static void refuse_openat2(void)
{
    struct sock_filter filter[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_openat2, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EPERM),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    const struct sock_fprog program = {.len = sizeof(filter) / sizeof(filter[0]), .filter = filter};

    assert_int_equal(prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0), 0);
    assert_int_equal(prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program), 0);
    assert_int_equal(syscall(SYS_openat2, AT_FDCWD, "/", NULL, 0), -1);
    assert_int_equal(errno, EPERM);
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
        TEST(recreated_root_is_found),
        TEST(uses_a_file_system_mounted_over_the_root),
        TEST(missing_path_is_not_found_on_the_first_call),
        TEST(submount_is_part_of_the_ufs),
        TEST(mount_over_no_known_entries_covers_nothing),
        TEST(untracked_directories_count_as_their_ancestor),
        TEST(automount_is_triggered_again),
        TEST(bind_mounted_file_is_listed_with_current_status),
        TEST(unmounted_share_is_detected_in_a_chroot),
        TEST(leftovers_of_a_dead_writer_do_not_block_rmdir),
        TEST(listing_removes_old_leftovers),
        TEST(live_writer_blocks_rmdir),
        TEST(a_file_with_a_temporary_name_is_hidden_until_it_is_renamed),
        TEST(temporary_file_does_not_block_rmdir),
    };

    int failed = cmocka_run_group_tests(tests, NULL, NULL);

    refuse_openat2();
    cmocka_set_skip_filter("lists_each_of_a_hundred_thousand_entries_once"); /* too slow */
    return failed + cmocka_run_group_tests_name("without openat2(2)", tests, NULL, NULL);
}
