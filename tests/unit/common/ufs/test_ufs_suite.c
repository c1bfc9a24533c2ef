/* Conformance tests for all UFS drivers. Without arguments the UFS is a local directory. Any other
 * UFS is specified as for a mount, and the tests work in a new directory below it:
 *
 *   ufs_test_ufs_suite [--few] [--made-by URI] URI [KEY=VALUE ...]
 *
 * --few lists 120 names instead of 2,500 and does fewer reads. It is for a slow UFS whose page size
 * has been reduced by an option.
 *
 * Features that the UFS lacks (ufs_capabilities()) are skipped. A read-only UFS needs --made-by:
 * another URI of the same directory, through which the files are created. */
#include "suite_fixture.h"

/* --- Reading --- */

static void a_file_has_the_same_status_everywhere(void **state)
{
    struct ufs_reader *reader;
    struct ufs_status status, opened;

    (void)state;
    put("/d/a", 1000, 1);
    status = status_of("/d/a");
    assert_int_equal(status.type, UFS_FILE);
    assert_int_equal(status.length_bytes, 1000);
    assert_int_equal(status.mode & ~0777u, 0);
    assert_true(status.content_hash[0] != '\0');
    assert_in_range(status.mtime_ns, time(NULL) * 1000000000ll - HOUR_NS,
                    time(NULL) * 1000000000ll + HOUR_NS);
    list(suite.ufs, at("/d"));
    assert_int_equal(listing.count, 1);
    assert_same(&listed("a")->status, &status);
    ASSERT_OK(ufs_open_reader(suite.ufs, at("/d/a"), &reader, &suite.err));
    ASSERT_OK(ufs_reader_stat(reader, &opened, &suite.err));
    assert_same(&opened, &status);
    ufs_reader_close(reader);
}

static void a_directory_has_the_same_status_everywhere(void **state)
{
    struct ufs_status status;

    (void)state;
    put("/d/e/a", 1, 1); /* "/d/e" is created implicitly */
    status = status_of("/d/e");
    assert_int_equal(status.type, UFS_DIRECTORY);
    assert_int_equal(status.length_bytes, 0);
    assert_string_equal(status.content_hash, "");
    list(suite.ufs, at("/d"));
    assert_int_equal(listing.count, 1);
    assert_same(&listed("e")->status, &status);
    assert_int_equal(status_of("").type, UFS_DIRECTORY);
    ASSERT_OK(ufs_stat(suite.ufs, "/", &status, &suite.err));
    assert_int_equal(status.type, UFS_DIRECTORY);
}

static void missing_path_is_not_found(void **state)
{
    struct ufs_reader *reader;
    enum alx_code code;
    size_t got;
    char byte;

    (void)state;
    put("/a", 1, 1);
    assert_absent("/b");
    assert_absent("/b/c");
    assert_absent("/a/b");
    code = ufs_open_reader(suite.ufs, at("/b"), &reader, &suite.err);
    if (code == ALX_OK) { /* some drivers contact the UFS only on the first read */
        code = ufs_pread(reader, &byte, 1, 0, &got, &suite.err);
        ufs_reader_close(reader);
    }
    assert_int_equal(code, ALX_NOT_FOUND);
    assert_int_equal(ufs_list(suite.ufs, at("/b"), record_entry, &listing, &suite.err),
                     ALX_NOT_FOUND);
}

static void an_empty_file_is_a_file(void **state)
{
    (void)state;
    put("/a", 0, 1);
    assert_int_equal(status_of("/a").type, UFS_FILE);
    assert_version("/a", 0, 1);
}

static struct ufs_reader *shared_reader;

static enum alx_code read_somewhere(unsigned index, struct alx_error *err)
{
    uint64_t offset = (uint64_t)index * 7919 * 37 % LARGE_BYTES;
    size_t want = 1 + (size_t)index * 997 % 70000, got = 0;
    size_t available = LARGE_BYTES - offset < want ? (size_t)(LARGE_BYTES - offset) : want;
    uint8_t *data = malloc(want);
    enum alx_code code = ufs_pread(shared_reader, data, want, offset, &got, err);

    if (code == ALX_OK && (got != available || !is_version(data, got, offset, 3))) {
        code = alx_fail(err, ALX_INTERNAL, "%zu of %zu bytes at %llu, or wrong data", got,
                        available, (unsigned long long)offset);
    }
    free(data);
    return code;
}

static void large_file_supports_concurrent_random_reads(void **state)
{
    uint8_t *data = io_memory_new(4096);
    size_t got;

    (void)state;
    put("/a", LARGE_BYTES, 3);
    assert_int_equal(status_of("/a").length_bytes, LARGE_BYTES);
    ASSERT_OK(ufs_open_reader(suite.ufs, at("/a"), &shared_reader, &suite.err));
    for_each(suite.listed == FEW ? 40 : 200, read_somewhere);
    ASSERT_OK(ufs_pread(shared_reader, data, 100, LARGE_BYTES, &got, &suite.err));
    assert_int_equal(got, 0);
    ASSERT_OK(ufs_pread(shared_reader, data, 100, 10ull * LARGE_BYTES, &got, &suite.err));
    assert_int_equal(got, 0);
    ASSERT_OK(ufs_pread(shared_reader, data, 100, LARGE_BYTES - 10, &got, &suite.err));
    assert_int_equal(got, 10);
    ASSERT_OK(ufs_pread_once(shared_reader, data, 4000, 8192, &got, &suite.err));
    assert_int_equal(got, 4000);
    assert_true(is_version(data, got, 8192, 3));
    ufs_reader_close(shared_reader);
    free(data);
}

/* A reader either keeps reading the old version or reports the change, at the latest in
 * ufs_reader_stat(). */
static void a_reader_never_mixes_two_versions(void **state)
{
    enum { BYTES = 3000000, HALF = BYTES / 2 };
    uint8_t *data = malloc(BYTES);
    struct ufs_status before, after;
    struct ufs_reader *reader;
    size_t got;

    (void)state;
    put("/a", BYTES, 1);
    ASSERT_OK(ufs_open_reader(suite.ufs, at("/a"), &reader, &suite.err));
    ASSERT_OK(ufs_reader_stat(reader, &before, &suite.err));
    ASSERT_OK(ufs_pread(reader, data, HALF, 0, &got, &suite.err));
    assert_true(is_version(data, got, 0, 1));
    put("/a", BYTES, 2);
    enum alx_code code = ufs_pread(reader, data, HALF, HALF, &got, &suite.err);
    if (code == ALX_OK && !is_version(data, got, HALF, 1)) {
        ASSERT_OK(ufs_reader_stat(reader, &after, &suite.err));
        assert_string_not_equal(after.content_hash, before.content_hash);
    } else if (code != ALX_OK) {
        assert_int_equal(code, ALX_ABORTED);
    }
    ufs_reader_close(reader);
    free(data);
    /* The hash differs although the length is the same. */
    assert_string_not_equal(status_of("/a").content_hash, before.content_hash);
    assert_version("/a", BYTES, 2);
}

static enum alx_code make_numbered(unsigned index, struct alx_error *err)
{
    char path[128];

    /* Some entries are implicit directories, which exist only through their files. */
    (void)snprintf(path, sizeof(path), "%s/many/%04u%s", suite.base, index,
                   index % 250 == 7 ? "/x" : "");
    return create_file(path, index % 3, 1, NULL, err);
}

static bool stop_after_count(void *context, const char *name, const struct ufs_status *status)
{
    (void)name;
    (void)status;
    return --*(unsigned *)context > 0;
}

static void a_listing_of_several_pages_has_each_name_once(void **state)
{
    unsigned want = 3;

    (void)state;
    for_each(suite.listed, make_numbered);
    list(suite.ufs, at("/many"));
    assert_int_equal(listing.count, suite.listed);
    for (unsigned i = 0; i < suite.listed; i++) {
        const struct entry *entry = &listing.entries[i];
        char name[16];

        (void)snprintf(name, sizeof(name), "%04u", i);
        assert_string_equal(entry->name, name);
        assert_int_equal(entry->status.type, i % 250 == 7 ? UFS_DIRECTORY : UFS_FILE);
        assert_int_equal(entry->status.length_bytes, i % 250 == 7 ? 0 : i % 3);
    }
    ASSERT_OK(ufs_list(suite.ufs, at("/many"), stop_after_count, &want, &suite.err));
    assert_int_equal(want, 0);
}

/* Names that are special in URLs, XML or patterns, or that sort close to a slash. */
static const char *const odd_names[] = {"a b",
                                        " a",
                                        "a ",
                                        "a+b",
                                        "a=b",
                                        "a%b",
                                        "a%20b",
                                        "a%2Fb",
                                        "a?b",
                                        "a#b",
                                        "a&b",
                                        "a;b",
                                        "a,b",
                                        "a@b",
                                        "a$b",
                                        "a!b",
                                        "a'b",
                                        "a\"b",
                                        "a<b>",
                                        "a*b",
                                        "a(b)",
                                        "a[b]",
                                        "a{b}",
                                        "a|b",
                                        "~a",
                                        "-a",
                                        ".a",
                                        "..a",
                                        "a..",
                                        "...",
                                        "a&amp;b",
                                        "a-b",
                                        "a0",
                                        "A",
                                        "\xc3\xa9",
                                        "e\xcc\x81",
                                        "\xe6\x97\xa5\xe6\x9c\xac",
                                        "\xef\xbd\x9e",
                                        "\xf0\x9f\x98\x80"};

#define ODD_COUNT (sizeof(odd_names) / sizeof(odd_names[0]))

static enum alx_code make_odd(unsigned index, struct alx_error *err)
{
    const char *name = odd_names[index / 2];
    char path[128];

    (void)snprintf(path, sizeof(path), "%s/%s/%s", suite.base, index % 2 == 0 ? "odd" : name, name);
    return create_file(path, 5, 1, NULL, err);
}

static void special_characters_work_in_names(void **state)
{
    (void)state;
    for_each(2 * ODD_COUNT, make_odd);
    list(suite.ufs, at(""));
    assert_int_equal(listing.count, ODD_COUNT + 1);
    list(suite.ufs, at("/odd"));
    assert_int_equal(listing.count, ODD_COUNT);
    for (size_t i = 0; i < ODD_COUNT; i++) {
        const struct ufs_status status = listed(odd_names[i])->status;
        char path[64];

        assert_int_equal(status.type, UFS_FILE);
        (void)snprintf(path, sizeof(path), "/%s/%s", odd_names[i], odd_names[i]);
        assert_version(path, 5, 1);
    }
}

/* In a flat key space, "a" is a prefix of "ab". */
static void listing_excludes_siblings_with_the_same_prefix(void **state)
{
    (void)state;
    put("/a/x", 1, 1);
    put("/ab/y", 2, 2);
    put("/a-/z", 3, 3);
    put("/a0", 4, 4);
    list(suite.ufs, at("/a"));
    assert_int_equal(listing.count, 1);
    list(suite.ufs, at(""));
    assert_int_equal(listing.count, 4);
    assert_absent("/a-/x");
}

/* --- Writing --- */

static void names_of_255_bytes_work_everywhere(void **state)
{
    char long_name[LIMIT_NAME_BYTES + 1], other[LIMIT_NAME_BYTES + 1], path[1024], to[1024];

    (void)state;
    memset(long_name, 'n', LIMIT_NAME_BYTES);
    memset(other, 'o', LIMIT_NAME_BYTES);
    long_name[LIMIT_NAME_BYTES] = other[LIMIT_NAME_BYTES] = '\0';
    (void)snprintf(path, sizeof(path), "/%s/%s", long_name, long_name);
    (void)snprintf(to, sizeof(to), "/%s/%s", long_name, other);
    put(path, 10, 1);
    assert_version(path, 10, 1);
    ASSERT_OK(rename_path(at(path), at(to)));
    assert_version(to, 10, 1);
    *strrchr(path, '/') = '\0';
    list(suite.ufs, at(path));
    assert_int_equal(listing.count, 1);
    assert_string_equal(listing.entries[0].name, other);
    ASSERT_OK(ufs_delete(suite.ufs, at(to), UFS_FILE, &suite.err));
    assert_absent(to);
}

static void file_creation_is_atomic(void **state)
{
    struct ufs_writer *writer;
    struct ufs_status status, later;

    (void)state;
    ASSERT_OK(ufs_create(suite.ufs, at("/new/a"), NULL, &writer, &suite.err));
    ASSERT_OK(write_version(writer, 5000, 1, &suite.err));
    assert_absent("/new/a");
    ASSERT_OK(ufs_commit(writer, &status, &suite.err));
    assert_version("/new/a", 5000, 1);
    later = status_of("/new/a");
    assert_same(&status, &later);
    /* An aborted writer changes nothing. */
    ASSERT_OK(ufs_create(suite.ufs, at("/new/a"), NULL, &writer, &suite.err));
    ASSERT_OK(write_version(writer, 6000, 2, &suite.err));
    ufs_abort(writer);
    assert_version("/new/a", 5000, 1);
    ASSERT_OK(ufs_create(suite.ufs, at("/new/b"), NULL, &writer, &suite.err));
    ufs_abort(writer);
    assert_absent("/new/b");
    list(suite.ufs, at("/new"));
    assert_int_equal(listing.count, 1);
}

static void last_commit_wins(void **state)
{
    struct ufs_writer *first, *second;

    (void)state;
    ASSERT_OK(ufs_create(suite.ufs, at("/a"), NULL, &first, &suite.err));
    ASSERT_OK(ufs_create(suite.ufs, at("/a"), NULL, &second, &suite.err));
    ASSERT_OK(write_version(first, 2000, 1, &suite.err));
    ASSERT_OK(write_version(second, 1000, 2, &suite.err));
    ASSERT_OK(ufs_commit(second, NULL, &suite.err));
    assert_version("/a", 1000, 2);
    ASSERT_OK(ufs_commit(first, NULL, &suite.err));
    assert_version("/a", 2000, 1);
}

static void null_data_writes_zeros(void **state)
{
    enum { HOLE = 7000000 };
    uint8_t *data = malloc(HOLE + 2);
    struct ufs_reader *reader;
    struct ufs_writer *writer;
    size_t got, zeros = 0;

    (void)state;
    ASSERT_OK(ufs_create(suite.ufs, at("/a"), NULL, &writer, &suite.err));
    ASSERT_OK(ufs_write(writer, "x", 1, &suite.err));
    ASSERT_OK(ufs_write(writer, NULL, HOLE, &suite.err));
    ASSERT_OK(ufs_write(writer, "y", 1, &suite.err));
    ASSERT_OK(ufs_commit(writer, NULL, &suite.err));
    ASSERT_OK(ufs_open_reader(suite.ufs, at("/a"), &reader, &suite.err));
    ASSERT_OK(ufs_pread(reader, data, HOLE + 2, 0, &got, &suite.err));
    assert_int_equal(got, HOLE + 2);
    for (size_t i = 1; i <= HOLE; i++) {
        zeros += data[i] == 0;
    }
    assert_int_equal(zeros, HOLE);
    assert_int_equal(data[0], 'x');
    assert_int_equal(data[HOLE + 1], 'y');
    ufs_reader_close(reader);
    free(data);
}

static void a_directory_stays_until_it_is_deleted(void **state)
{
    (void)state;
    ASSERT_OK(ufs_mkdir(suite.ufs, at("/a/b/c"), NULL, &suite.err));
    ASSERT_OK(ufs_mkdir(suite.ufs, at("/a/b/c"), NULL, &suite.err));
    assert_int_equal(status_of("/a/b/c").type, UFS_DIRECTORY);
    list(suite.ufs, at("/a/b/c"));
    assert_int_equal(listing.count, 0);
    list(suite.ufs, at("/a/b"));
    assert_int_equal(listing.count, 1);
    /* An implicit directory also survives the removal of its last file. */
    put("/d/x", 1, 1);
    ASSERT_OK(ufs_delete(suite.ufs, at("/d/x"), UFS_FILE, &suite.err));
    assert_int_equal(status_of("/d").type, UFS_DIRECTORY);
    put("/e/x", 1, 1);
    ASSERT_OK(rename_path(at("/e/x"), at("/y")));
    assert_int_equal(status_of("/e").type, UFS_DIRECTORY);
    ASSERT_OK(ufs_delete(suite.ufs, at("/e"), UFS_DIRECTORY, &suite.err));
    assert_absent("/e");
}

static void mkdir_recreates_an_externally_deleted_directory(void **state)
{
    struct ufs *other;

    (void)state;
    ASSERT_OK(ufs_open(suite.uri, suite.options, suite.option_count, &other, &suite.err));
    ASSERT_OK(ufs_mkdir(suite.ufs, at("/d"), NULL, &suite.err));
    ASSERT_OK(ufs_delete(other, at("/d"), UFS_DIRECTORY, &suite.err));
    ASSERT_OK(ufs_mkdir(suite.ufs, at("/d"), NULL, &suite.err));
    assert_int_equal(status_of("/d").type, UFS_DIRECTORY);
    assert_int_not_equal(status_of("/d").mtime_ns, 0);
    ufs_close(other);
}

static void check_writable_changes_nothing(void **state)
{
    (void)state;
    put("/d/a", 1, 1);
    ASSERT_OK(ufs_check_writable(suite.ufs, "/", &suite.err));
    ASSERT_OK(ufs_check_writable(suite.ufs, at("/d/a"), &suite.err));
    ASSERT_OK(ufs_check_writable(suite.ufs, at("/d/b"), &suite.err));
    assert_version("/d/a", 1, 1);
    assert_absent("/d/b");
}

static void only_an_empty_directory_is_deleted(void **state)
{
    (void)state;
    put("/d/a", 1, 1);
    put("/db", 2, 2);
    assert_int_equal(ufs_delete(suite.ufs, at("/d"), UFS_DIRECTORY, &suite.err),
                     ALX_FAILED_PRECONDITION);
    assert_int_equal(suite.err.posix, ENOTEMPTY);
    ASSERT_OK(ufs_delete_in_tree(suite.ufs, at("/d/a"), UFS_FILE, &suite.err));
    ASSERT_OK(ufs_delete(suite.ufs, at("/d"), UFS_DIRECTORY, &suite.err));
    assert_absent("/d");
    assert_version("/db", 2, 2);
    /* A UFS without directories may not notice that the file is missing. */
    enum alx_code code = ufs_delete(suite.ufs, at("/absent"), UFS_FILE, &suite.err);
    assert_true(code == ALX_NOT_FOUND || (code == ALX_OK && !suite.can->directories));
}

static void many_files_are_deleted_at_once(void **state)
{
    const char *const names[] = {"a<&>", "absent", "b"};

    (void)state;
    put("/d/a<&>", 1, 1);
    put("/d/b", 1, 1);
    put("/d/c", 3, 3);
    ASSERT_OK(ufs_delete_files(suite.ufs, at("/d"), names, 3, &suite.err));
    ASSERT_OK(ufs_delete_files(suite.ufs, at("/d"), names, 0, &suite.err));
    list(suite.ufs, at("/d"));
    assert_int_equal(listing.count, 1);
    assert_version("/d/c", 3, 3);
}

static void rename_replaces_a_file(void **state)
{
    (void)state;
    put("/a", 1000, 1);
    put("/d/b", 2000, 2);
    ASSERT_OK(rename_path(at("/a"), at("/d/b")));
    assert_absent("/a");
    assert_version("/d/b", 1000, 1);
    assert_int_equal(rename_path(at("/a"), at("/c")), ALX_NOT_FOUND);
    assert_absent("/c");
}

static void directory_rename_moves_the_subtree(void **state)
{
    (void)state;
    put("/a/x", 10, 1);
    put("/a/b/c/y", 20, 2);
    put("/ab/z", 30, 3);
    ASSERT_OK(ufs_mkdir(suite.ufs, at("/a/empty"), NULL, &suite.err));
    ASSERT_OK(ufs_mkdir(suite.ufs, at("/to"), NULL, &suite.err));
    ASSERT_OK(rename_path(at("/a"), at("/to/b")));
    assert_absent("/a");
    assert_absent("/a/x");
    assert_version("/to/b/x", 10, 1);
    assert_version("/to/b/b/c/y", 20, 2);
    assert_int_equal(status_of("/to/b/empty").type, UFS_DIRECTORY);
    assert_version("/ab/z", 30, 3);
}

/* Where a rename is a copy, it may be committed or rolled back, repeatedly, and by another
 * process. */
static void end_copy_deletes_the_originals_or_the_copies(void **state)
{
    (void)state;
    if (suite.can->renames || !suite.can->changes) {
        return;
    }
    put("/a/x", 10, 1);
    put("/a/b/y", 20, 2);
    put("/to/other", 5, 5);
    ASSERT_OK(ufs_copy(suite.ufs, at("/a"), at("/to"), &suite.err));
    put("/a/new", 30, 3);
    put("/a/b/y", 21, 4);
    for (unsigned i = 0; i < 2; i++) {
        ASSERT_OK(ufs_end_copy(suite.ufs, at("/a"), at("/to"), false, &suite.err));
        assert_absent("/to/x");
        assert_version("/a/x", 10, 1);
        assert_version("/to/other", 5, 5);
    }
    ASSERT_OK(ufs_copy(suite.ufs, at("/a"), at("/to"), &suite.err));
    put("/a/b/y", 22, 6);
    for (unsigned i = 0; i < 2; i++) {
        ASSERT_OK(ufs_end_copy(suite.ufs, at("/a"), at("/to"), true, &suite.err));
        assert_absent("/a/x");
        assert_version("/a/b/y", 22, 6); /* kept because it changed after the copy */
        assert_version("/to/b/y", 21, 4);
        assert_version("/to/x", 10, 1);
        assert_version("/to/new", 30, 3);
        assert_version("/to/other", 5, 5);
    }
    ASSERT_OK(ufs_end_copy(suite.ufs, at("/absent"), at("/to"), true, &suite.err));
    ASSERT_OK(ufs_end_copy(suite.ufs, at("/to"), at("/absent"), true, &suite.err));
    assert_version("/to/x", 10, 1);
    ASSERT_OK(ufs_copy(suite.ufs, at("/to/x"), at("/z"), &suite.err));
    ASSERT_OK(ufs_end_copy(suite.ufs, at("/to/x"), at("/z"), false, &suite.err));
    assert_absent("/z");
    assert_version("/to/x", 10, 1);
}

static void files_and_directories_do_not_share_names(void **state)
{
    struct ufs_writer *writer;

    (void)state;
    put("/a", 1, 1);
    put("/d/b", 2, 2);
    if (!suite.can->directories) {
        return;
    }
    assert_int_equal(ufs_mkdir(suite.ufs, at("/a"), NULL, &suite.err), ALX_ALREADY_EXISTS);
    assert_int_equal(ufs_mkdir(suite.ufs, at("/a/b"), NULL, &suite.err), ALX_NOT_FOUND);
    assert_int_equal(ufs_create(suite.ufs, at("/a/b"), NULL, &writer, &suite.err), ALX_NOT_FOUND);
    assert_int_equal(ufs_create(suite.ufs, at("/d"), NULL, &writer, &suite.err),
                     ALX_ALREADY_EXISTS);
    assert_int_equal(rename_path(at("/a"), at("/absent/a")), ALX_NOT_FOUND);
    assert_int_not_equal(rename_path(at("/a"), at("/d")), ALX_OK);
    assert_version("/a", 1, 1);
    assert_version("/d/b", 2, 2);
}

/* Supported attributes are stored. The others never change. */
static void attributes_are_stored_if_supported(void **state)
{
    const struct ufs_attributes first = {.mode = 0640, .mtime_ns = 1500000000000000000};
    const struct ufs_attributes then = {.mode = 0600, .mtime_ns = 1600000001000000000};
    struct ufs_status before, after;
    struct ufs_writer *writer;

    (void)state;
    ASSERT_OK(ufs_create(suite.ufs, at("/a"), &first, &writer, &suite.err));
    ASSERT_OK(ufs_commit(writer, NULL, &suite.err));
    before = status_of("/a");
    ASSERT_OK(ufs_set_attributes(suite.ufs, at("/a"), &then, &suite.err));
    after = status_of("/a");
    if (suite.can->modes) {
        assert_int_equal(before.mode, 0640);
        assert_int_equal(after.mode, 0600);
    } else {
        assert_int_equal(after.mode, before.mode);
    }
    if (suite.can->times) {
        assert_int_equal(before.mtime_ns, first.mtime_ns);
        assert_int_equal(after.mtime_ns, then.mtime_ns);
    } else {
        assert_int_equal(after.mtime_ns, before.mtime_ns);
    }
    if (!suite.can->modes && !suite.can->times) {
        assert_same(&before, &after);
    }
}

static void symlinks_work_if_supported(void **state)
{
    char text[LIMIT_PATH_BYTES + 1];

    (void)state;
    if (!suite.can->links) {
        assert_int_equal(ufs_symlink(suite.ufs, "x", at("/l"), NULL, &suite.err),
                         ALX_UNIMPLEMENTED);
        return;
    }
    put("/d/a", 1, 1);
    ASSERT_OK(ufs_symlink(suite.ufs, "d", at("/l"), NULL, &suite.err));
    assert_int_equal(status_of("/l").type, UFS_LINK);
    ASSERT_OK(ufs_read_link(suite.ufs, at("/l"), text, &suite.err));
    assert_string_equal(text, "d");
    list(suite.ufs, at(""));
    assert_string_equal(listed("l")->link, "d");
    assert_absent("/l/a"); /* the link is not followed */
    ASSERT_OK(ufs_delete(suite.ufs, at("/l"), UFS_LINK, &suite.err));
    assert_version("/d/a", 1, 1);
}

/* --- Hidden files, published by another process --- */

/* Return a hidden file whose final path is "/d/a". */
static struct ufs_hidden hidden_file(void)
{
    static char hidden[128], path[128];

    (void)snprintf(hidden, sizeof(hidden), "%s", at("/d/.alluxio_tmp.00000000000000aa"));
    (void)snprintf(path, sizeof(path), "%s", at("/d/a"));
    return (struct ufs_hidden){.hidden = hidden, .path = path};
}

/* Write the hidden file as a worker does, through a separate UFS handle. */
static void write_hidden(struct ufs_hidden *file, size_t bytes, unsigned version,
                         char ticket[UFS_TICKET_BYTES])
{
    struct ufs_writer *writer;
    struct ufs_status status;
    struct ufs *worker;

    ASSERT_OK(ufs_open(suite.uri, suite.options, suite.option_count, &worker, &suite.err));
    ASSERT_OK(ufs_create_hidden(worker, file, NULL, &writer, &suite.err));
    ASSERT_OK(write_version(writer, bytes, version, &suite.err));
    ASSERT_OK(ufs_commit_hidden(writer, &status, ticket, &suite.err));
    assert_int_equal(status.length_bytes, bytes);
    file->ticket = ticket;
    ufs_close(worker);
}

static void a_hidden_file_is_seen_when_it_is_published(void **state)
{
    struct ufs_hidden file = hidden_file();
    char ticket[UFS_TICKET_BYTES];

    (void)state;
    put("/d/a", 100, 1);
    for (unsigned version = 2; version < 4; version++) { /* small, then multipart */
        size_t bytes = version == 2 ? 200 : LARGE_BYTES;

        write_hidden(&file, bytes, version, ticket);
        list(suite.ufs, at("/d"));
        assert_int_equal(listing.count, 1);
        assert_version("/d/a", version == 2 ? 100 : 200, version - 1);
        ASSERT_OK(ufs_publish(suite.ufs, &file, &suite.err));
        assert_version("/d/a", bytes, version);
        /* A master that got no reply retries. */
        assert_int_equal(ufs_publish(suite.ufs, &file, &suite.err),
                         ticket[0] != '\0' ? ALX_OK : ALX_NOT_FOUND);
        assert_version("/d/a", bytes, version);
    }
}

static bool ignore_entry(void *context, const char *name, const struct ufs_status *status)
{
    (void)context;
    (void)name;
    (void)status;
    return true;
}

static void listing_removes_an_abandoned_hidden_file(void **state)
{
    struct ufs_hidden file = hidden_file();
    char ticket[UFS_TICKET_BYTES];
    struct ufs_status status;
    struct ufs *master;

    (void)state;
    if (!ufs_capabilities(suite.ufs)->renames) {
        return; /* hidden files are uploads on such a UFS */
    }
    put("/d/a", 1, 1);
    write_hidden(&file, 10, 1, ticket);
    ASSERT_OK(ufs_open(suite.uri, suite.options, suite.option_count, &master, &suite.err));
    ufs_remove_leftovers(master, 10 * 3600000u);
    for (int i = 0; i < 2; i++) {
        ASSERT_OK(ufs_list(master, at("/d"), ignore_entry, NULL, &suite.err));
        ASSERT_OK(ufs_stat(master, file.hidden, &status, &suite.err));
    }
    ufs_remove_leftovers(master, 1);
    for (int i = 0; ufs_stat(master, file.hidden, &status, &suite.err) != ALX_NOT_FOUND; i++) {
        assert_in_range(i, 0, 1000);
        (void)usleep(10000);
        ASSERT_OK(ufs_list(master, at("/d"), ignore_entry, NULL, &suite.err));
    }
    ufs_close(master);
}

static void a_discarded_file_is_never_seen(void **state)
{
    struct ufs_hidden file = hidden_file();
    char ticket[UFS_TICKET_BYTES];

    (void)state;
    ASSERT_OK(ufs_mkdir(suite.ufs, at("/d"), NULL, &suite.err));
    write_hidden(&file, 100, 1, ticket);
    ufs_discard(suite.ufs, &file);
    assert_int_equal(ufs_publish(suite.ufs, &file, &suite.err), ALX_NOT_FOUND);
    assert_absent("/d/a");
    /* An abandoned hidden file does not block the deletion of its directory. */
    write_hidden(&file, 100, 1, ticket);
    ASSERT_OK(ufs_delete(suite.ufs, at("/d"), UFS_DIRECTORY, &suite.err));
    assert_absent("/d");
}

/* The file was renamed while it was being written. */
static void a_hidden_file_is_published_elsewhere_or_written_again(void **state)
{
    struct ufs_hidden file = hidden_file();
    char ticket[UFS_TICKET_BYTES];

    (void)state;
    ASSERT_OK(ufs_mkdir(suite.ufs, at("/d"), NULL, &suite.err));
    write_hidden(&file, 100, 1, ticket);
    file.path = at("/b");
    if (ticket[0] == '\0') {
        ASSERT_OK(ufs_publish(suite.ufs, &file, &suite.err));
        assert_version("/b", 100, 1);
    } else {
        assert_int_equal(ufs_publish(suite.ufs, &file, &suite.err), ALX_ABORTED);
        assert_absent("/b");
        ufs_discard(suite.ufs, &file);
    }
    assert_absent("/d/a");
}

static void space_is_reported_or_unknown(void **state)
{
    int64_t total, used;

    (void)state;
    ASSERT_OK(ufs_space(suite.ufs, &total, &used, &suite.err));
    assert_true(total >= -1 && used >= -1);
}

/* --- Options --- */

static void usage(void)
{
    (void)fprintf(stderr, "ufs_test_ufs_suite [--few] [--made-by URI] URI [KEY=VALUE ...]\n");
    exit(2);
}

static void parse_arguments(char **arguments)
{
    const char *made_by = NULL;

    suite.listed = ITERATIONS(LISTED);
    if (arguments[0] != NULL && strcmp(arguments[0], "--few") == 0) {
        suite.listed = FEW;
        arguments++;
    }
    if (arguments[0] != NULL && strcmp(arguments[0], "--made-by") == 0) {
        made_by = arguments[1];
        arguments += made_by == NULL ? 1 : 2;
    }
    if (arguments[0] == NULL || arguments[0][0] == '-') {
        usage();
    }
    suite.uri = *arguments++;
    for (; *arguments != NULL; arguments++) {
        char *value = strchr(*arguments, '=');

        if (value == NULL || suite.option_count == OPTIONS_MAX) {
            usage();
        }
        *value = '\0';
        suite.options[suite.option_count++] =
            (struct ufs_option){.key = *arguments, .value = value + 1};
    }
    if (ufs_open(suite.uri, suite.options, suite.option_count, &suite.ufs, &suite.err) != ALX_OK ||
        (made_by != NULL && ufs_open(made_by, NULL, 0, &suite.creator, &suite.err) != ALX_OK)) {
        (void)fprintf(stderr, "%s\n", suite.err.message);
        exit(1);
    }
    suite.can = ufs_capabilities(suite.ufs);
    if (made_by == NULL && !suite.can->changes) {
        usage();
    }
    suite.creator = made_by == NULL ? suite.ufs : suite.creator;
}

int main(int count, char **arguments)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest reading[] = {
        TEST(a_file_has_the_same_status_everywhere),
        TEST(a_directory_has_the_same_status_everywhere),
        TEST(missing_path_is_not_found),
        TEST(an_empty_file_is_a_file),
        TEST(large_file_supports_concurrent_random_reads),
        TEST(a_reader_never_mixes_two_versions),
        TEST(a_listing_of_several_pages_has_each_name_once),
        TEST(special_characters_work_in_names),
        TEST(listing_excludes_siblings_with_the_same_prefix),
        TEST(space_is_reported_or_unknown),
    };
    const struct CMUnitTest writing[] = {
        TEST(names_of_255_bytes_work_everywhere),
        TEST(file_creation_is_atomic),
        TEST(last_commit_wins),
        TEST(null_data_writes_zeros),
        TEST(a_directory_stays_until_it_is_deleted),
        TEST(mkdir_recreates_an_externally_deleted_directory),
        TEST(check_writable_changes_nothing),
        TEST(only_an_empty_directory_is_deleted),
        TEST(many_files_are_deleted_at_once),
        TEST(rename_replaces_a_file),
        TEST(directory_rename_moves_the_subtree),
        TEST(end_copy_deletes_the_originals_or_the_copies),
        TEST(files_and_directories_do_not_share_names),
        TEST(attributes_are_stored_if_supported),
        TEST(symlinks_work_if_supported),
        TEST(a_hidden_file_is_seen_when_it_is_published),
        TEST(listing_removes_an_abandoned_hidden_file),
        TEST(a_discarded_file_is_never_seen),
        TEST(a_hidden_file_is_published_elsewhere_or_written_again),
    };
#undef TEST
    char local[] = "/tmp/alx-suite-XXXXXX";
    int failed;

    if (count < 2) {
        assert_non_null(mkdtemp(local));
        parse_arguments((char *[]){local, NULL});
    } else {
        parse_arguments(arguments + 1);
    }
    failed = cmocka_run_group_tests_name("reading", reading, NULL, NULL);
    if (suite.can->changes) {
        failed += cmocka_run_group_tests_name("writing", writing, NULL, NULL);
    }
    if (suite.creator != suite.ufs) {
        ufs_close(suite.creator);
    }
    ufs_close(suite.ufs);
    free(listing.entries);
    if (count < 2) {
        remove_tree(local);
    }
    return failed;
}
