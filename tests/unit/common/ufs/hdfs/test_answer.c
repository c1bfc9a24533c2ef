/* Tests for parsing name node and HttpFS replies, including truncated ones. */
#include "ufs_fixture.h"

#include "common/ufs/hdfs/answer.h"

#define FILE_A                                                                                     \
    "{\"fileId\":17,\"group\":\"g\",\"length\":5,\"modificationTime\":1500000000123,"              \
    "\"owner\":\"o\",\"pathSuffix\":\"a\",\"permission\":\"1755\",\"type\":\"FILE\"}"
#define DIRECTORY_B                                                                                \
    "{\"pathSuffix\":\"]},b\\\"[\",\"type\":\"DIRECTORY\",\"length\":0,\"owner\":\"o\","           \
    "\"group\":\"g\",\"permission\":\"700\",\"modificationTime\":1,\"fileId\":18}"
#define LINK_C "{\"pathSuffix\":\"c\",\"type\":\"SYMLINK\"}"
#define PAGE(entries, left)                                                                        \
    "{\"DirectoryListing\":{\"partialListing\":{\"FileStatuses\":{\"FileStatus\":[" entries        \
    "]}},\"remainingEntries\":" left "}}"

static struct hdfs_reply make_reply(const char *text)
{
    return (struct hdfs_reply){text, strlen(text)};
}

static void reads_a_status(void **state)
{
    struct ufs_status status;
    struct alx_error err;

    (void)state;
    assert_ok(hdfs_reply_status(make_reply("{\"FileStatus\":" FILE_A "}"), &status, &err), &err);
    assert_int_equal(status.type, UFS_FILE);
    assert_int_equal(status.length_bytes, 5);
    assert_int_equal(status.mode, 01755);
    assert_int_equal(status.mtime_ns, 1500000000123000000);
    assert_string_equal(status.owner, "o");
    assert_string_equal(status.group, "g");
    assert_string_equal(status.content_hash, "11-5-15d3ef7987b");
    hdfs_status_set_time(&status, 255);
    assert_int_equal(status.mtime_ns, 255000000);
    assert_string_equal(status.content_hash, "11-5-ff");
    assert_int_equal(hdfs_reply_status(make_reply("{\"FileStatus\":" LINK_C "}"), &status, &err),
                     ALX_FAILED_PRECONDITION);
    assert_int_equal(hdfs_reply_status(make_reply("<html>"), &status, &err), ALX_UNAVAILABLE);
    assert_int_equal(hdfs_reply_status(make_reply(""), &status, &err), ALX_UNAVAILABLE);
}

struct seen {
    char names[64];
    unsigned stop_after;
};

static bool record_entry(void *context, const char *name, const struct ufs_status *status)
{
    struct seen *seen = context;

    (void)status;
    (void)strcat(strcat(seen->names, name), " ");
    return --seen->stop_after > 0;
}

static enum alx_code parse_page(struct hdfs_reply text, struct seen *seen, struct hdfs_page *page)
{
    struct alx_error err;

    *seen = (struct seen){.stop_after = 10};
    return hdfs_reply_page(text, record_entry, seen, page, &err);
}

static void reads_a_page(void **state)
{
    struct hdfs_page page;
    struct seen seen;

    (void)state;
    assert_int_equal(
        parse_page(make_reply(PAGE(FILE_A ",\n" DIRECTORY_B "," LINK_C, "7")), &seen, &page),
        ALX_OK);
    assert_string_equal(seen.names, "a ]},b\"[ ");
    assert_int_equal(page.count, 3);
    assert_int_equal(page.left, 7);
    assert_string_equal(page.last, "c");
    assert_int_equal(parse_page(make_reply(PAGE("", "0")), &seen, &page), ALX_OK);
    assert_int_equal(page.count, 0);
    assert_int_equal(page.left, 0);
}

static void truncated_page_is_rejected(void **state)
{
    static const char whole[] = PAGE(FILE_A "," DIRECTORY_B, "0");
    struct hdfs_page page;
    struct seen seen;

    (void)state;
    for (size_t bytes = 0; bytes < sizeof(whole) - 1; bytes++) {
        char *truncated = malloc(bytes + 1); /* lets a sanitizer catch overreads */

        assert_non_null(truncated);
        memcpy(truncated, whole, bytes);
        assert_int_equal(parse_page((struct hdfs_reply){truncated, bytes}, &seen, &page),
                         ALX_UNAVAILABLE);
        free(truncated);
    }
}

static void page_with_invalid_entries_is_rejected(void **state)
{
    struct hdfs_page page;
    struct seen seen;

    (void)state;
    assert_int_equal(
        parse_page(make_reply(PAGE("{\"pathSuffix\":\"\",\"type\":\"FILE\"}", "0")), &seen, &page),
        ALX_NOT_FOUND); /* the listed path is a file */
    assert_int_equal(
        parse_page(make_reply(PAGE("{\"pathSuffix\":\"../x\",\"type\":\"FILE\"}", "0")), &seen,
                   &page),
        ALX_UNAVAILABLE);
    assert_int_equal(parse_page(make_reply(PAGE("{\"pathSuffix\":\"..\",\"type\":\"FILE\"}", "0")),
                                &seen, &page),
                     ALX_UNAVAILABLE);
    assert_int_equal(parse_page(make_reply(PAGE("{\"type\":\"FILE\"}", "-1")), &seen, &page),
                     ALX_NOT_FOUND);
    assert_int_equal(parse_page(make_reply(PAGE("", "-1")), &seen, &page), ALX_UNAVAILABLE);
}

static void a_visitor_may_stop(void **state)
{
    struct seen seen = {.stop_after = 1};
    struct hdfs_page page;
    struct alx_error err;

    (void)state;
    assert_ok(hdfs_reply_page(make_reply(PAGE(FILE_A "," DIRECTORY_B, "7")), record_entry, &seen,
                              &page, &err),
              &err);
    assert_true(page.stopped);
    assert_string_equal(seen.names, "a ");
}

static void maps_remote_exceptions_to_error_codes(void **state)
{
    static const struct {
        int status;
        const char *exception, *message;
        enum alx_code code;
        int posix;
    } cases[] = {
        {404, "FileNotFoundException", "File does not exist: /a", ALX_NOT_FOUND, 0},
        {403, "AccessControlException", "Permission denied: user=x", ALX_PERMISSION_DENIED, 0},
        {500, "AccessControlException", "Permission denied: user=x", ALX_PERMISSION_DENIED, 0},
        {403, "AccessControlException", "/a (is not a directory)", ALX_NOT_FOUND, ENOTDIR},
        {403, "StandbyException", "not supported in state standby", ALX_UNAVAILABLE, 0},
        {403, "SafeModeException", "Name node is in safe mode", ALX_UNAVAILABLE, 0},
        {403, "DSQuotaExceededException", "quota", ALX_RESOURCE_EXHAUSTED, EDQUOT},
        {403, "PathIsNotEmptyDirectoryException", "x", ALX_FAILED_PRECONDITION, ENOTEMPTY},
        {400, "InvalidPathException", "Invalid path name", ALX_INVALID_ARGUMENT, EINVAL},
        {403, "IOException", "anything", ALX_UNAVAILABLE, 0},
    };
    struct alx_error err;
    char text[256];

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        (void)snprintf(text, sizeof(text),
                       "{\"RemoteException\":{\"exception\":\"%s\",\"message\":\"%s\"}}",
                       cases[i].exception, cases[i].message);
        assert_int_equal(hdfs_reply_fail(cases[i].status, make_reply(text), &err), cases[i].code);
        assert_int_equal(err.posix, cases[i].posix);
        assert_non_null(strstr(err.message, cases[i].message));
        assert_int_equal(hdfs_reply_is_transient(cases[i].status, make_reply(text)),
                         strcmp(cases[i].exception, "StandbyException") == 0);
    }
    assert_int_equal(hdfs_reply_fail(401, make_reply("<html>"), &err), ALX_PERMISSION_DENIED);
    assert_non_null(strstr(err.message, "alluxd.underfs.hdfs.token"));
    assert_int_equal(hdfs_reply_fail(503, make_reply("<html>"), &err), ALX_UNAVAILABLE);
    assert_true(hdfs_reply_is_transient(503, make_reply("<html>")));
    assert_false(hdfs_reply_is_transient(404, make_reply("<html>")));
}

static void error_omits_the_java_stack_trace(void **state)
{
    static const char text[] = "{\"RemoteException\":{\"exception\":\"AccessControlException\","
                               "\"message\":\"Permission denied: user=a\\n\\tat org.apache\"}}";
    struct alx_error err;

    (void)state;
    assert_int_equal(hdfs_reply_fail(403, make_reply(text), &err), ALX_PERMISSION_DENIED);
    assert_string_equal(err.message, "Permission denied: user=a (AccessControlException)");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(reads_a_status),
        cmocka_unit_test(reads_a_page),
        cmocka_unit_test(truncated_page_is_rejected),
        cmocka_unit_test(page_with_invalid_entries_is_rejected),
        cmocka_unit_test(a_visitor_may_stop),
        cmocka_unit_test(maps_remote_exceptions_to_error_codes),
        cmocka_unit_test(error_omits_the_java_stack_trace),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
