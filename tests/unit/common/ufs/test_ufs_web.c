#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "common/ufs/ufs.h"
#include "unit/common/http/http_server.h"

static atomic_uint heads;
static atomic_bool closed;

static bool serve(void *context, struct server_request *request)
{
    (void)context;
    atomic_fetch_add(&heads, strcmp(request->method, "HEAD") == 0);
    if (atomic_load(&closed)) {
        server_answer_text(request, "403 Forbidden", "", "");
    } else {
        server_answer_text(
            request, "200 OK", "",
            "<title>Index of /</title><a href=\"one\">one</a><a href=\"two\">two</a>");
    }
    return true;
}

static void check_requests_only_the_root_page(void **state)
{
    struct server *server = server_start(serve, NULL);
    struct alx_error err;
    struct ufs *ufs;
    unsigned before;

    (void)state;
    assert_int_equal(ufs_open(server->url, NULL, 0, &ufs, &err), ALX_OK);
    before = atomic_load(&server->requests);
    assert_int_equal(ufs_check(ufs, &err), ALX_OK);
    assert_int_equal(atomic_load(&server->requests), before + 1);
    assert_int_equal(atomic_load(&heads), 0);
    atomic_store(&closed, true);
    assert_int_equal(ufs_check(ufs, &err), ALX_PERMISSION_DENIED);
    ufs_close(ufs);
    server_stop(server);
}

/* Serve only the root page, and only for *@context more requests. */
static bool serve_root(void *context, struct server_request *request)
{
    atomic_int *pages = context;

    if (strcmp(request->target, "/") == 0 && atomic_fetch_sub(pages, 1) > 0) {
        server_answer_text(request, "200 OK", "",
                           "<title>Index of /</title><a href=\"one\">one</a>");
    } else {
        server_answer_text(request, "404 Not Found", "", "");
    }
    return true;
}

static bool fail_on_entry(void *context, const char *name, const struct ufs_status *status)
{
    (void)context;
    (void)status;
    fail_msg("%s is listed", name);
    return false;
}

static void expect_absent(struct ufs *ufs, enum alx_code code)
{
    struct ufs_reader *reader;
    struct ufs_status status;
    struct alx_error err;
    char data[4];
    size_t got;

    assert_int_equal(ufs_stat(ufs, "/one", &status, &err), code);
    assert_int_equal(ufs_list(ufs, "/d", fail_on_entry, NULL, &err), code);
    assert_int_equal(ufs_open_reader(ufs, "/one", &reader, &err), ALX_OK);
    assert_int_equal(ufs_pread(reader, data, sizeof(data), 0, &got, &err), code);
    ufs_reader_close(reader);
}

static void missing_root_means_unavailable(void **state)
{
    atomic_int pages = 100;
    struct server *server = server_start(serve_root, &pages);
    struct alx_error err;
    struct ufs *ufs;

    (void)state;
    assert_int_equal(ufs_open(server->url, NULL, 0, &ufs, &err), ALX_OK);
    expect_absent(ufs, ALX_NOT_FOUND);
    assert_int_equal(ufs_list(ufs, "/", fail_on_entry, NULL, &err), ALX_OK);
    pages = 1; /* the root disappears during the listing */
    assert_int_equal(ufs_list(ufs, "/", fail_on_entry, NULL, &err), ALX_UNAVAILABLE);
    assert_int_equal(ufs_list(ufs, "/", fail_on_entry, NULL, &err), ALX_UNAVAILABLE);
    expect_absent(ufs, ALX_UNAVAILABLE);
    ufs_close(ufs);
    server_stop(server);
}

static bool serve_a_page(void *context, struct server_request *request)
{
    (void)context;
    server_answer_text(request, "200 OK", "",
                       strcmp(request->target, "/") == 0 ? "<title>Index of /</title>"
                                                         : "<title>Hello</title>");
    return true;
}

static void directory_with_a_custom_page_cannot_be_listed(void **state)
{
    struct server *server = server_start(serve_a_page, NULL);
    struct alx_error err;
    struct ufs *ufs;

    (void)state;
    assert_int_equal(ufs_open(server->url, NULL, 0, &ufs, &err), ALX_OK);
    assert_int_equal(ufs_list(ufs, "/own", NULL, NULL, &err), ALX_PERMISSION_DENIED);
    assert_int_equal(err.posix, UFS_ERRNO_UNLISTED);
    ufs_close(ufs);
    server_stop(server);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(check_requests_only_the_root_page),
        cmocka_unit_test(missing_root_means_unavailable),
        cmocka_unit_test(directory_with_a_custom_page_cannot_be_listed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
