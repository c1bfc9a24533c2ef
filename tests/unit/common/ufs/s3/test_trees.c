/* A recursive listing must match per-directory listings, whatever the bucket holds. The fake server
 * lists like S3, with a few keys per page. */
#include "ufs_fixture.h"

#include "common/base/map.h"
#include "common/http/text.h"
#include "common/ufs/ufs_driver.h"
#include "unit/common/http/http_server.h"

#define D20 "dddddddddddddddddddd"
#define LONG D20 D20 D20 D20 D20 D20 D20 D20 D20 D20
#define D200 LONG "/"

/* Sorted bytewise. The first character is the object's size, not part of the key. */
static const char *const keys[] = {"1before",
                                   "0t/",
                                   "0t/.alluxio_tmp.x",
                                   "1t/.alluxio_tmp.y/z",
                                   "1t/a-b/deep/er/x",
                                   "1t/a-b/deep/y",
                                   "1t/a.txt",
                                   "0t/a/",
                                   "1t/a/../up",
                                   "1t/a//hidden",
                                   "1t/a//hidden2",
                                   "1t/a/1",
                                   "1t/a/2",
                                   "1t/a/b/1",
                                   "1t/a/b/2",
                                   "1t/a/b/3",
                                   "1t/" D200 D200 D200 D200 D200 "a/x",
                                   "1t/" D200 D200 D200 D200 D200 "b/x",
                                   "1t/" D200 D200 D200 D200 D200 D200 "longer/than/a/key",
                                   "1t/" D200 D200 D200 D200 D200 "short",
                                   "0t/empty/",
                                   "1t/file",
                                   "1t/file-x",
                                   "1t/file/below",
                                   "1t/file/below/2",
                                   "0t/mark",
                                   "1t/mark-x",
                                   "1t/mark/x",
                                   "1t/old/x",
                                   "0t/old_$folder$",
                                   "1t/plus+%/a b",
                                   "1t/z/1",
                                   "1t/z/2",
                                   "1t/z/3",
                                   "1t/z/4",
                                   "0t/z/empty",
                                   "1t/z/empty-not/x",
                                   "1t/z/\xc3\xa9/x",
                                   "1u"};
#define KEY_COUNT (sizeof(keys) / sizeof(keys[0]))

struct bucket {
    unsigned page;          /* keys and prefixes per reply */
    bool repeats;           /* keeps sending the first page, with new tokens */
    atomic_uint flat, deep; /* requests with and without a delimiter */
};

/* Copy the query parameter @name to @out, or "" if it is absent. */
static void get_parameter(const struct server_request *request, const char *name, char *out,
                          size_t out_bytes)
{
    const char *at = strchr(request->target, '?');
    size_t bytes = strlen(name);

    out[0] = '\0';
    while (at != NULL) {
        at++;
        if (strncmp(at, name, bytes) == 0 && at[bytes] == '=') {
            (void)snprintf(out, out_bytes, "%.*s", (int)strcspn(at + bytes + 1, "& "),
                           at + bytes + 1);
            assert_true(http_unescape(out));
            return;
        }
        at = strchr(at, '&');
    }
}

static bool serve_list(void *context, struct server_request *request)
{
    struct bucket *bucket = context;
    char prefix[1400], delimiter[8], after[1400], token[1400], last[1400] = "";
    struct buf text = {0};
    unsigned count = 0;
    bool more = false;

    get_parameter(request, "prefix", prefix, sizeof(prefix));
    get_parameter(request, "delimiter", delimiter, sizeof(delimiter));
    get_parameter(request, "start-after", after, sizeof(after));
    if (strstr(request->target, "list-type=2") == NULL) {
        get_parameter(request, "marker", after, sizeof(after));
    }
    get_parameter(request, "continuation-token", token, sizeof(token));
    atomic_fetch_add(delimiter[0] == '/' ? &bucket->flat : &bucket->deep, 1);
    if (token[0] != '\0' && !bucket->repeats) {
        (void)snprintf(after, sizeof(after), "%s", token);
    }
    assert_true(buf_append_text(&text, "<ListBucketResult><EncodingType>url</EncodingType>"));
    for (size_t i = 0; i < KEY_COUNT && !more; i++) {
        const char *key = keys[i] + 1, *slash;
        char entry[1400];

        if (strncmp(key, prefix, strlen(prefix)) != 0) {
            continue;
        }
        slash = delimiter[0] == '/' ? strchr(key + strlen(prefix), '/') : NULL;
        (void)snprintf(entry, sizeof(entry), "%.*s",
                       slash != NULL ? (int)(slash + 1 - key) : (int)strlen(key), key);
        if (strcmp(entry, after) <= 0 || strcmp(entry, last) == 0) {
            continue;
        }
        more = count == bucket->page;
        if (!more) {
            assert_true(buf_append_text(&text, slash != NULL ? "<CommonPrefixes><Prefix>"
                                                             : "<Contents><Key>") &&
                        http_escape(&text, entry, "/") &&
                        (slash != NULL
                             ? buf_append_text(&text, "</Prefix></CommonPrefixes>")
                             : buf_printf(&text, "</Key><Size>%c</Size></Contents>", keys[i][0])));
            (void)strcpy(last, entry);
            count++;
        }
    }
    assert_true(buf_printf(&text, "<IsTruncated>%s</IsTruncated>", more ? "true" : "false"));
    if (more) {
        assert_true(buf_append_text(&text, "<NextContinuationToken>") &&
                    (!bucket->repeats || buf_printf(&text, "%u", bucket->deep + bucket->flat)) &&
                    buf_append_text(&text, last) &&
                    buf_append_text(&text, "</NextContinuationToken>"));
    }
    assert_true(buf_append_text(&text, "</ListBucketResult>"));
    server_answer(request, "200 OK", "", text.data, text.length_bytes);
    buf_deinit(&text);
    return true;
}

/* --- Recursive and per-directory listing --- */

struct tree {
    struct ufs *ufs;
    struct buf text; /* "/a/b/ name/ file:1 ...\n" for each directory */
    char path[1100];
    struct buf names[16]; /* one per directory entered but not yet left */
    unsigned depth, left, stop_at;
};

static bool append_entry(struct buf *out, const char *name, const struct ufs_status *status)
{
    return buf_printf(out, "%s%s%llu ", name, status->type == UFS_DIRECTORY ? "/" : ":",
                      (unsigned long long)status->length_bytes);
}

static bool visit(void *context, const char *name, const struct ufs_status *status)
{
    struct tree *tree = context;

    assert_true(append_entry(&tree->names[tree->depth], name, status));
    return tree->stop_at == 0 || --tree->stop_at > 0;
}

static bool enter(void *context, const char *name)
{
    struct tree *tree = context;
    size_t bytes = strlen(tree->path);

    (void)snprintf(tree->path + bytes, sizeof(tree->path) - bytes, "/%s", name);
    tree->depth++;
    assert_int_equal(tree->names[tree->depth].length_bytes, 0);
    return true;
}

static void leave(void *context)
{
    struct tree *tree = context;
    struct buf *names = &tree->names[tree->depth--];

    assert_true(buf_printf(&tree->text, "%s: %s\n", tree->path,
                           names->length_bytes > 0 ? buf_text(names) : ""));
    buf_clear(names);
    *strrchr(tree->path, '/') = '\0';
    tree->left++;
}

/* Build the same text with one ufs_list() per directory, in post-order. */
static bool list_one(void *context, const char *name, const struct ufs_status *status);

static void list_below(struct tree *tree, const char *name)
{
    struct alx_error err;

    (void)enter(tree, name);
    assert_ok(ufs_list(tree->ufs, tree->path, list_one, tree, &err), &err);
    leave(tree);
}

static bool list_one(void *context, const char *name, const struct ufs_status *status)
{
    struct tree *tree = context;

    (void)visit(tree, name, status);
    if (status->type == UFS_DIRECTORY) {
        list_below(tree, name);
    }
    return true;
}

static int compare_lines(const void *a, const void *b)
{
    return strcmp(*(char *const *)a, *(char *const *)b);
}

/* Return the lines of @text sorted, so that the order of directories does not matter. */
static char *sort_lines(struct buf *text)
{
    char *copy = strdup(buf_text(text)), *lines[64], *out = calloc(1, text->length_bytes + 2);
    size_t count = 0;

    for (char *line = strtok(copy, "\n"); line != NULL; line = strtok(NULL, "\n")) {
        assert_true(count < 64);
        lines[count++] = line;
    }
    qsort(lines, count, sizeof(lines[0]), compare_lines);
    for (size_t i = 0; i < count; i++) {
        (void)strcat(strcat(out, lines[i]), "\n");
    }
    free(copy);
    return out;
}

static struct ufs *open_bucket(const struct server *server, const char *version_1)
{
    const struct ufs_option options[] = {{CONF_ALLUXIO_UNDERFS_S3_ENDPOINT, server->url},
                                         {CONF_S3A_ACCESSKEYID, "id"},
                                         {CONF_S3A_SECRETKEY, "secret"},
                                         {CONF_ALLUXIO_UNDERFS_S3_LIST_OBJECTS_V1, version_1}};
    struct alx_error err;
    struct ufs *ufs;

    assert_ok(ufs_open("s3://bucket", options, 4, &ufs, &err), &err);
    return ufs;
}

static void tree_deinit(struct tree *tree)
{
    buf_deinit(&tree->text);
    for (size_t i = 0; i < 16; i++) {
        buf_deinit(&tree->names[i]);
    }
}

static void tree_listing_matches_directory_listings(void **state)
{
    static const char *const all[] = {"t"}, *const some[] = {"z", "a", "a-b", "gone", "plus+%"};
    static const char *const before_long[] = {"a", "b", "gone"};
    static const struct {
        const char *path, *const *names;
        size_t count;
    } cases[] = {{"/", all, 1}, {"/t", some, 5}, {"/t/" D200 D200 D200 D200 LONG, before_long, 3}};

    (void)state;
    for (unsigned i = 0; i < 2 * 3 * 12; i++) {
        struct bucket bucket = {.page = i / 6 + 1};
        struct server *server = server_start(serve_list, &bucket);
        struct ufs *ufs = open_bucket(server, i % 2 == 0 ? "false" : "true");
        struct tree whole = {.ufs = ufs}, single = {.ufs = ufs};
        const struct ufs_trees trees = {.path = cases[i / 2 % 3].path,
                                        .names = cases[i / 2 % 3].names,
                                        .count = cases[i / 2 % 3].count,
                                        .context = &whole,
                                        .enter = enter,
                                        .visit = visit,
                                        .leave = leave};
        struct alx_error err;

        if (strcmp(trees.path, "/") != 0) {
            (void)strcpy(whole.path, trees.path);
            (void)strcpy(single.path, trees.path);
        }
        assert_ok(ufs_list_trees(ufs, &trees, &err), &err);
        for (size_t j = 0; j < trees.count; j++) {
            if (strcmp(trees.names[j], "gone") != 0) {
                list_below(&single, trees.names[j]);
            }
        }
        char *expected = sort_lines(&single.text), *got = sort_lines(&whole.text);
        assert_string_equal(got, expected);
        assert_int_equal(whole.depth, 0);
        free(expected);
        free(got);
        tree_deinit(&whole);
        tree_deinit(&single);
        ufs_close(ufs);
        server_stop(server);
    }
}

static void leave_is_not_called_for_incomplete_directories(void **state)
{
    static const char *const names[] = {"t"};
    struct bucket bucket = {.page = 3};
    struct server *server = server_start(serve_list, &bucket);
    struct ufs *ufs = open_bucket(server, "false");
    struct tree tree = {.ufs = ufs, .stop_at = 7};
    struct ufs_trees trees = {.path = "/",
                              .names = names,
                              .count = 1,
                              .context = &tree,
                              .enter = enter,
                              .visit = visit,
                              .leave = leave};
    struct alx_error err;

    (void)state;
    assert_ok(ufs_list_trees(ufs, &trees, &err), &err);
    assert_null(strstr(buf_text(&tree.text), "/t:"));
    tree_deinit(&tree);

    tree = (struct tree){.ufs = ufs};
    bucket.repeats = true;
    assert_int_equal(ufs_list_trees(ufs, &trees, &err), ALX_UNAVAILABLE);
    assert_non_null(strstr(err.message, "out of their order"));
    assert_int_equal(tree.left, 0);
    tree_deinit(&tree);
    ufs_close(ufs);
    server_stop(server);
}

static void tree_listing_takes_one_request_per_page(void **state)
{
    static const char *const names[] = {"t"};
    struct bucket bucket = {.page = 1000};
    struct server *server = server_start(serve_list, &bucket);
    struct ufs *ufs = open_bucket(server, "false");
    struct tree tree = {.ufs = ufs};
    const struct ufs_trees trees = {.path = "/",
                                    .names = names,
                                    .count = 1,
                                    .context = &tree,
                                    .enter = enter,
                                    .visit = visit,
                                    .leave = leave};
    struct alx_error err;

    (void)state;
    bucket.deep = bucket.flat = 0; /* ignore the requests of ufs_open() */
    assert_ok(ufs_list_trees(ufs, &trees, &err), &err);
    assert_int_equal(bucket.deep, 1);
    assert_int_equal(bucket.flat, 0);
    assert_true(tree.left > 5);
    tree_deinit(&tree);
    ufs_close(ufs);
    server_stop(server);
}

/* --- Nonconforming servers --- */

struct replies {
    const char *headers;
    const char *pages[2]; /* the second is for requests with a token */
};

static bool serve_page(void *context, struct server_request *request)
{
    const struct replies *replies = context;
    bool second = strstr(request->target, "continuation-token") != NULL;

    server_answer_text(request, "200 OK", replies->headers, replies->pages[second]);
    return true;
}

#define KEY(text) "<Contents><Key>" text "</Key><Size>1</Size></Contents>"
#define MORE "<IsTruncated>true</IsTruncated><NextContinuationToken>2</NextContinuationToken>"

static void misordered_keys_disable_tree_listing(void **state)
{
    static const char *const names[] = {"t"};
    /* Each page is in order once sorted, which makes a.b look complete too early. */
    struct replies replies = {
        "",
        {"<ListBucketResult>" KEY("t/a/1") KEY("t/a.b/1") MORE "</ListBucketResult>",
         "<ListBucketResult>" KEY("t/a.b/2") KEY("t/c/1") "</ListBucketResult>"}};
    struct server *server = server_start(serve_page, &replies);
    struct ufs *ufs = open_bucket(server, "false");
    struct tree tree = {.ufs = ufs};
    const struct ufs_trees trees = {.path = "/",
                                    .names = names,
                                    .count = 1,
                                    .context = &tree,
                                    .enter = enter,
                                    .visit = visit,
                                    .leave = leave};
    struct alx_error err;

    (void)state;
    assert_true(ufs_lists_trees(ufs));
    assert_int_equal(ufs_list_trees(ufs, &trees, &err), ALX_UNAVAILABLE);
    assert_non_null(strstr(err.message, "out of their order"));
    assert_int_equal(tree.left, 0);
    assert_false(ufs_lists_trees(ufs)); /* recursive listing is now disabled */
    tree_deinit(&tree);
    ufs_close(ufs);

    replies.headers = "Server: SeaweedFS 30GB 3.96\r\n";
    ufs = open_bucket(server, "false");
    assert_false(ufs_lists_trees(ufs));
    ufs_close(ufs);
    server_stop(server);
}

static void keys_outside_the_prefix_are_ignored(void **state)
{
    struct replies replies = {
        "", {"<ListBucketResult>" KEY("t") KEY("t/a/x") KEY("t/b/y") "</ListBucketResult>"}};
    struct server *server = server_start(serve_page, &replies);
    struct ufs *ufs = open_bucket(server, "false");
    struct tree tree = {.ufs = ufs};
    struct alx_error err;

    (void)state;
    assert_ok(ufs_list(ufs, "/t/a", visit, &tree, &err), &err);
    assert_string_equal(buf_text(&tree.names[0]), "x:1 ");
    tree_deinit(&tree);
    ufs_close(ufs);
    server_stop(server);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(tree_listing_matches_directory_listings),
        cmocka_unit_test(leave_is_not_called_for_incomplete_directories),
        cmocka_unit_test(tree_listing_takes_one_request_per_page),
        cmocka_unit_test(misordered_keys_disable_tree_listing),
        cmocka_unit_test(keys_outside_the_prefix_are_ignored),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
