/* Tests for the driver registry and the argument checks that every driver relies on. */
#include "ufs_fixture.h"

#include <pthread.h>

#include "common/ufs/ufs_driver.h"

static void refuses_unknown_schemes_and_names_the_known_ones(void **state)
{
    static const char *const uris[] = {"gopher://host/a",
                                       "relative/path",
                                       "",
                                       "nosuch:/a",
                                       "averyveryveryveryveryverylongscheme://a",
                                       "s3//a"};
    struct fixture *f = *state;
    struct ufs *ufs = NULL;

    for (size_t i = 0; i < sizeof(uris) / sizeof(uris[0]); i++) {
        assert_int_equal(ufs_open(uris[i], NULL, 0, &ufs, &f->err), ALX_INVALID_ARGUMENT);
        assert_non_null(strstr(f->err.message, "file://"));
        assert_null(ufs);
    }
}

static void opens_a_directory_by_path_and_by_uri(void **state)
{
    static const char *const forms[] = {"%s", "%s/", "file://%s", "file:%s", "file://%s///"};
    struct fixture *f = *state;

    put_file(f, "/a", "text");
    for (size_t i = 0; i < sizeof(forms) / sizeof(forms[0]); i++) {
        struct ufs_status status;
        struct ufs *ufs;
        char uri[128];

#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral"
        (void)snprintf(uri, sizeof(uri), forms[i], f->root);
#pragma GCC diagnostic pop
        assert_ok(ufs_open(uri, NULL, 0, &ufs, &f->err), &f->err);
        assert_string_equal(ufs_uri(ufs), uri);
        assert_ok(ufs_stat(ufs, "/a", &status, &f->err), &f->err);
        assert_int_equal(status.length_bytes, 4);
        ufs_close(ufs);
    }
}

static void ignores_unused_options(void **state)
{
    const struct ufs_option option = {"s3a.accessKeyId", "x"};
    struct fixture *f = *state;
    struct ufs *ufs;

    assert_ok(ufs_open(f->root, &option, 1, &ufs, &f->err), &f->err);
    ufs_close(ufs);
}

static void reports_why_a_root_cannot_be_opened(void **state)
{
    struct fixture *f = *state;
    struct ufs *ufs;

    put_file(f, "/file", "");
    assert_int_equal(ufs_open(outside(f, "/absent"), NULL, 0, &ufs, &f->err), ALX_NOT_FOUND);
    assert_int_equal(ufs_open(outside(f, "/file"), NULL, 0, &ufs, &f->err),
                     ALX_FAILED_PRECONDITION);
    assert_int_equal(ufs_open("file://host/a", NULL, 0, &ufs, &f->err), ALX_INVALID_ARGUMENT);
    assert_int_equal(ufs_open("file://", NULL, 0, &ufs, &f->err), ALX_INVALID_ARGUMENT);
}

static void closing_null_is_harmless(void **state)
{
    (void)state;
    ufs_close(NULL);
    ufs_reader_close(NULL);
    ufs_abort(NULL);
}

static void joins_root_and_path(void **state)
{
    static const struct {
        const char *root, *path, *full;
    } cases[] = {
        {"/data", "/a/b", "/data/a/b"},
        {"/data/", "/a", "/data/a"},
        {"/data///", "/", "/data"},
        {"/", "/a", "/a"},
        {"/", "/", "/"},
        {"file:///data", "/a", "file:///data/a"},
        {"file:///", "/a", "file:///a"},
        {"file:///", "/", "file:///"},
        {"s3://bucket", "/a", "s3://bucket/a"},
        {"s3://bucket/", "/", "s3://bucket"},
        {"s3://bucket/prefix/", "/a b", "s3://bucket/prefix/a b"},
    };
    char out[64];

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        assert_true(ufs_full_path(cases[i].root, cases[i].path, out, sizeof(out)));
        assert_string_equal(out, cases[i].full);
        assert_true(ufs_full_path(cases[i].root, cases[i].path, out, strlen(cases[i].full) + 1));
        assert_false(ufs_full_path(cases[i].root, cases[i].path, out, strlen(cases[i].full)));
    }
}

/* Assert that every UFS call rejects the invalid @path. */
static void assert_path_refused(struct fixture *f, const char *path, int posix)
{
    const struct ufs_attributes attributes = {NULL, NULL, -1, UFS_TIME_UNCHANGED};
    struct ufs_status status;
    struct ufs_reader *reader;
    struct ufs_writer *writer;

#define ASSERT_REFUSED(call)                                                                       \
    do {                                                                                           \
        memset(&f->err, 0, sizeof(f->err));                                                        \
        assert_int_equal(call, ALX_INVALID_ARGUMENT);                                              \
        assert_int_equal(f->err.posix, posix);                                                     \
    } while (0)
    ASSERT_REFUSED(ufs_stat(f->ufs, path, &status, &f->err));
    ASSERT_REFUSED(ufs_list(f->ufs, path, NULL, NULL, &f->err));
    ASSERT_REFUSED(ufs_open_reader(f->ufs, path, &reader, &f->err));
    ASSERT_REFUSED(ufs_create(f->ufs, path, &attributes, &writer, &f->err));
    ASSERT_REFUSED(ufs_mkdir(f->ufs, path, &attributes, &f->err));
    ASSERT_REFUSED(ufs_delete(f->ufs, path, UFS_FILE, &f->err));
    ASSERT_REFUSED(ufs_rename(f->ufs, path, "/fine", &f->err));
    ASSERT_REFUSED(ufs_rename(f->ufs, "/fine", path, &f->err));
    ASSERT_REFUSED(ufs_set_attributes(f->ufs, path, &attributes, &f->err));
#undef ASSERT_REFUSED
}

static void refuses_paths_that_could_leave_the_root(void **state)
{
    static const char *const paths[] = {"",     "a",   "..",     "/..",     "/../etc", "/a/../..",
                                        "/a/.", "/.",  "/a//b",  "//",      "/a/",     "/a/..",
                                        "/../", "./a", "/a/./b", "/a/..//b"};
    struct fixture *f = *state;

    for (size_t i = 0; i < sizeof(paths) / sizeof(paths[0]); i++) {
        assert_path_refused(f, paths[i], 0);
    }
}

static void names_with_dots_are_valid(void **state)
{
    static const char *const paths[] = {"/...", "/..a", "/.a", "/a..", "/a."};
    struct fixture *f = *state;

    for (size_t i = 0; i < sizeof(paths) / sizeof(paths[0]); i++) {
        put_file(f, paths[i], "x");
        assert_content(f, paths[i], "x");
    }
}

static void refuses_names_and_paths_that_are_too_long(void **state)
{
    struct fixture *f = *state;
    char path[LIMIT_PATH_BYTES + 2];

    memset(path, 'n', sizeof(path));
    path[0] = '/';
    path[1 + LIMIT_NAME_BYTES + 1] = '\0';
    assert_path_refused(f, path, ENAMETOOLONG);

    for (size_t i = 0; i <= LIMIT_PATH_BYTES; i++) {
        path[i] = i % 2 == 0 ? '/' : 'd';
    }
    path[LIMIT_PATH_BYTES] = 'd'; /* avoid a trailing "/" */
    path[LIMIT_PATH_BYTES + 1] = '\0';
    assert_path_refused(f, path, ENAMETOOLONG);
}

static void the_root_is_neither_deleted_nor_renamed_nor_replaced(void **state)
{
    struct fixture *f = *state;
    struct ufs_writer *writer;

    put_file(f, "/a", "x");
    assert_int_equal(ufs_delete(f->ufs, "/", UFS_DIRECTORY, &f->err), ALX_INVALID_ARGUMENT);
    assert_int_equal(ufs_rename(f->ufs, "/", "/b", &f->err), ALX_INVALID_ARGUMENT);
    assert_int_equal(ufs_rename(f->ufs, "/a", "/", &f->err), ALX_INVALID_ARGUMENT);
    assert_int_equal(ufs_create(f->ufs, "/", NULL, &writer, &f->err), ALX_INVALID_ARGUMENT);
    assert_content(f, "/a", "x");
}

static void refuses_attributes_out_of_range(void **state)
{
    static const struct ufs_attributes wrong[] = {{NULL, NULL, 010000, UFS_TIME_UNCHANGED},
                                                  {NULL, NULL, -2, UFS_TIME_UNCHANGED}};
    struct fixture *f = *state;
    struct ufs_writer *writer;

    for (size_t i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
        assert_int_equal(ufs_mkdir(f->ufs, "/d", &wrong[i], &f->err), ALX_INVALID_ARGUMENT);
        assert_int_equal(ufs_create(f->ufs, "/f", &wrong[i], &writer, &f->err),
                         ALX_INVALID_ARGUMENT);
        assert_int_equal(ufs_set_attributes(f->ufs, "/", &wrong[i], &f->err), ALX_INVALID_ARGUMENT);
    }
}

static void refuses_reads_past_the_maximum_offset(void **state)
{
    struct fixture *f = *state;
    struct ufs_reader *reader;
    char data[8];
    size_t bytes;

    put_file(f, "/a", "x");
    assert_ok(ufs_open_reader(f->ufs, "/a", &reader, &f->err), &f->err);
    assert_int_equal(ufs_pread(reader, data, 8, (uint64_t)INT64_MAX - 7, &bytes, &f->err),
                     ALX_INVALID_ARGUMENT);
    assert_int_equal(ufs_pread(reader, data, 8, UINT64_MAX, &bytes, &f->err), ALX_INVALID_ARGUMENT);
    assert_ok(ufs_pread(reader, data, 0, INT64_MAX, &bytes, &f->err), &f->err);
    assert_int_equal(bytes, 0);
    ufs_reader_close(reader);
}

/* A driver that supports no attributes. These record the arguments of its latest calls. */
static struct ufs_attributes last_attributes;
static char published[64];

static enum alx_code bare_mkdir(struct ufs *ufs, const char *path,
                                const struct ufs_attributes *attributes, struct alx_error *err)
{
    (void)ufs;
    (void)path;
    (void)err;
    last_attributes = *attributes;
    return ALX_OK;
}

static enum alx_code bare_create_hidden(struct ufs *ufs, const char *path,
                                        const struct ufs_attributes *attributes,
                                        struct ufs_writer **out_writer, struct alx_error *err)
{
    static struct ufs_writer writer;

    (void)ufs;
    (void)path;
    (void)attributes;
    (void)err;
    *out_writer = &writer;
    return ALX_OK;
}

static enum alx_code bare_commit_hidden(struct ufs_writer *writer, struct ufs_status *out,
                                        char *out_ticket, struct alx_error *err)
{
    (void)writer;
    (void)out;
    (void)err;
    (void)snprintf(out_ticket, UFS_TICKET_BYTES, "upload 7");
    return ALX_OK;
}

static enum alx_code bare_publish(struct ufs *ufs, const char *ticket, const char *path,
                                  struct alx_error *err)
{
    (void)ufs;
    (void)err;
    (void)snprintf(published, sizeof(published), "%s as %s", ticket, path);
    return ALX_OK;
}

static const struct ufs_driver bare_driver = {
    .can = {.changes = true},
    .mkdir = bare_mkdir,
    .create_hidden = bare_create_hidden,
    .commit_hidden = bare_commit_hidden,
    .publish = bare_publish,
};

static void unsupported_features_do_not_reach_the_driver(void **state)
{
    const struct ufs_attributes all = {
        .owner = "me", .group = "us", .mode = 0700, .mtime_ns = 1, .owner_required = true};
    struct ufs ufs = {.driver = &bare_driver, .uri = "none://"};
    char text[LIMIT_PATH_BYTES + 1];
    struct fixture *f = *state;

    assert_int_equal(ufs_symlink(&ufs, "x", "/a", NULL, &f->err), ALX_UNIMPLEMENTED);
    assert_int_equal(ufs_read_link(&ufs, "/a", text, &f->err), ALX_NOT_FOUND);
    assert_ok(ufs_set_attributes(&ufs, "/a", &all, &f->err), &f->err);
    assert_ok(ufs_mkdir(&ufs, "/a", &all, &f->err), &f->err);
    assert_null(last_attributes.owner);
    assert_null(last_attributes.group);
    assert_int_equal(last_attributes.mode, -1);
    assert_int_equal(last_attributes.mtime_ns, UFS_TIME_UNCHANGED);
}

static void read_only_ufs_refuses_changes(void **state)
{
    static const struct ufs_driver driver; /* implements no function */
    struct ufs ufs = {.driver = &driver, .uri = "none://"};
    const struct ufs_hidden hidden = {.hidden = "/.alluxio_tmp.1", .path = "/a", .ticket = ""};
    struct fixture *f = *state;
    struct ufs_writer *writer;

    assert_int_equal(ufs_create(&ufs, "/a", NULL, &writer, &f->err), ALX_FAILED_PRECONDITION);
    assert_int_equal(f->err.posix, EROFS);
    assert_int_equal(ufs_create_hidden(&ufs, &hidden, NULL, &writer, &f->err),
                     ALX_FAILED_PRECONDITION);
    assert_int_equal(ufs_publish(&ufs, &hidden, &f->err), ALX_FAILED_PRECONDITION);
    assert_int_equal(ufs_mkdir(&ufs, "/a", NULL, &f->err), ALX_FAILED_PRECONDITION);
    assert_int_equal(ufs_delete(&ufs, "/a", UFS_FILE, &f->err), ALX_FAILED_PRECONDITION);
    assert_int_equal(ufs_rename(&ufs, "/a", "/b", &f->err), ALX_FAILED_PRECONDITION);
    ufs_discard(&ufs, &hidden);
}

static void hidden_file_is_published_by_its_ticket(void **state)
{
    struct ufs ufs = {.driver = &bare_driver, .uri = "none://"};
    struct ufs_hidden file = {.hidden = "/.alluxio_tmp.1", .path = "/a"};
    char ticket[UFS_TICKET_BYTES];
    struct fixture *f = *state;
    struct ufs_writer *writer;
    struct ufs_status status;

    assert_ok(ufs_create_hidden(&ufs, &file, NULL, &writer, &f->err), &f->err);
    assert_ok(ufs_commit_hidden(writer, &status, ticket, &f->err), &f->err);
    file.ticket = ticket;
    file.path = "/b";
    assert_ok(ufs_publish(&ufs, &file, &f->err), &f->err);
    assert_string_equal(published, "upload 7 as /b");
    file.ticket = "";
    assert_int_equal(ufs_publish(&ufs, &file, &f->err), ALX_INVALID_ARGUMENT);
    file.ticket = ticket;
    assert_int_equal(ufs_publish(f->ufs, &file, &f->err), ALX_INVALID_ARGUMENT);
}

/* Complete the read on a separate thread. */
static void *complete_read(void *arg)
{
    struct ufs_read *read = arg;

    if (read->offset_bytes == 100) {
        (void)alx_fail(&read->error, ALX_ABORTED, "replaced");
    } else {
        memcpy(read->data, "abc", 3);
        read->read_bytes = 3;
    }
    read->done(read);
    return NULL;
}

static enum alx_code bare_read_start(struct ufs_read *read, struct alx_error *err)
{
    pthread_t thread;

    if (read->offset_bytes == 200) {
        return alx_fail(err, ALX_UNAVAILABLE, "closing");
    }
    assert_int_equal(pthread_create(&thread, NULL, complete_read, read), 0);
    return pthread_detach(thread) == 0 ? ALX_OK : ALX_UNKNOWN;
}

static void pread_waits_for_an_async_driver(void **state)
{
    static const struct ufs_driver driver = {.can = {.async = true}, .read_start = bare_read_start};
    struct fixture *f = *state;
    struct ufs_reader reader = {.driver = &driver, .meter = &f->ufs->meter};
    size_t bytes = 0;
    char data[10];

    assert_ok(ufs_pread(&reader, data, sizeof(data), 7, &bytes, &f->err), &f->err);
    assert_int_equal(bytes, 3);
    assert_memory_equal(data, "abc", 3);
    assert_ok(ufs_pread_once(&reader, data, 0, 7, &bytes, &f->err), &f->err);
    assert_int_equal(bytes, 0);
    assert_int_equal(ufs_pread(&reader, data, 10, 100, &bytes, &f->err), ALX_ABORTED);
    assert_string_equal(f->err.message, "replaced");
    assert_int_equal(ufs_pread(&reader, data, 10, 200, &bytes, &f->err), ALX_UNAVAILABLE);
    assert_int_equal(ufs_pread(&reader, data, 10, UINT64_MAX, &bytes, &f->err),
                     ALX_INVALID_ARGUMENT);
    assert_int_equal(ufs_reader_fd(&reader), -1);
}

static void types_are_named_as_alluxio_names_them(void **state)
{
    (void)state;
    assert_string_equal(ufs_type_of_uri("/data"), "local");
    assert_string_equal(ufs_type_of_uri("file:///data"), "local");
    assert_string_equal(ufs_type_of_uri("gopher://host/a"), "unknown");
    assert_false(ufs_capabilities_of_uri("https://host/a")->changes);
    assert_true(ufs_capabilities_of_uri("/data")->changes);
    assert_null(ufs_capabilities_of_uri("gopher://host/a"));
}

struct descent {
    struct fixture *fixture;
    unsigned depth;
};

static bool descend(void *context, const char *name, const struct ufs_status *status)
{
    struct descent *descent = context;

    (void)name;
    (void)status;
    if (++descent->depth < 40) {
        assert_int_equal(
            ufs_list(descent->fixture->ufs, "/", descend, descent, &descent->fixture->err), ALX_OK);
    }
    return true;
}

static void listings_nest_to_any_depth(void **state)
{
    struct descent descent = {.fixture = *state};

    assert_int_equal(ufs_mkdir(descent.fixture->ufs, "/a", NULL, &descent.fixture->err), ALX_OK);
    assert_int_equal(ufs_list(descent.fixture->ufs, "/", descend, &descent, &descent.fixture->err),
                     ALX_OK);
    assert_int_equal(descent.depth, 40);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, fixture_setup, fixture_teardown)
    const struct CMUnitTest tests[] = {
        TEST(listings_nest_to_any_depth),
        TEST(refuses_unknown_schemes_and_names_the_known_ones),
        TEST(opens_a_directory_by_path_and_by_uri),
        TEST(ignores_unused_options),
        TEST(reports_why_a_root_cannot_be_opened),
        TEST(closing_null_is_harmless),
        TEST(joins_root_and_path),
        TEST(refuses_paths_that_could_leave_the_root),
        TEST(names_with_dots_are_valid),
        TEST(refuses_names_and_paths_that_are_too_long),
        TEST(the_root_is_neither_deleted_nor_renamed_nor_replaced),
        TEST(refuses_attributes_out_of_range),
        TEST(refuses_reads_past_the_maximum_offset),
        TEST(unsupported_features_do_not_reach_the_driver),
        TEST(read_only_ufs_refuses_changes),
        TEST(hidden_file_is_published_by_its_ticket),
        TEST(pread_waits_for_an_async_driver),
        TEST(types_are_named_as_alluxio_names_them),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
