/* Tests for running a benchmark on several hosts and merging their tasks' output into one
 * result. */
#include <ftw.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "stress/stress.h"

#define TASK(host, start, end, buckets, max)                                                       \
    "{\"baseParameters\": {\"mId\": \"" host "\"}, \"recordStartMs\": " start ", \"endMs\": " end  \
    ", \"errors\": [], \"statistics\": {\"buckets\": " buckets ", \"max\": " max                   \
    ", \"mMaxResponseTimeNs\": [-1, " max "]}}\n"

#define CAPACITY 1000       /* operations per second on each of the two hosts */
static const char *printed; /* the hosts' output; NULL: the target rate, up to CAPACITY */
static char command_line[1024];

static bool run_on_hosts(void *context, int64_t host_limit, const char *const *arguments, FILE *out)
{
    long wanted = 0;

    (void)context;
    assert_int_equal(host_limit, 2);
    if (arguments == NULL) {
        return fputs("h1\nh2\n", out) >= 0;
    }
    command_line[0] = '\0';
    for (size_t i = 0; arguments[i] != NULL; i++) {
        (void)strncat(command_line, arguments[i], sizeof(command_line) - strlen(command_line) - 2);
        (void)strcat(command_line, " ");
        if (strncmp(arguments[i], "--target-throughput=", 20) == 0) {
            wanted = atol(arguments[i] + 20); /* the last one wins */
        }
    }
    if (printed == NULL) {
        wanted = wanted < CAPACITY ? wanted : CAPACITY;
        return fprintf(out,
                       "[h1] " TASK("h1", "0", "1000", "[[100, %ld]]",
                                    "9") "[h2] " TASK("h2", "0", "1000", "[[100, %ld]]", "9"),
                       wanted, wanted) > 0;
    }
    return fputs(printed, out) >= 0;
}

static enum alx_code run(const struct stress_bench *bench, const char *tasks, json_t **out,
                         struct alx_error *err)
{
    char *argv[] = {"master",    "--operation=ListDir", "--skip-prepare",
                    "--cluster", "--cluster-limit",     "2"};
    struct conf_args args = {.conf_dir = "/"};
    struct stress stress = {.bench = bench, .run_on_hosts = run_on_hosts};
    enum alx_code code;

    printed = tasks;
    assert_int_equal(conf_load(&args, &stress.conf, err), ALX_OK);
    code = stress_run(&stress, 6, argv, out, err);
    conf_free(stress.conf);
    return code;
}

static void tasks_of_all_hosts_become_one_result(void **state)
{
    struct alx_error err;
    json_t *result, *statistics, *node;

    (void)state;
    assert_int_equal(run(&stress_master,
                         "[h1] " TASK("h1", "1000", "2900", "[[100, 3]]", "900") "[h2] " TASK(
                             "h2", "1100", "3100", "[[100, 1], [99999999, 5]]", "800"),
                         &result, &err),
                     ALX_OK);
    assert_non_null(strstr(command_line, "runClass alluxio.stress.cli.StressMasterBench "
                                         "--operation=ListDir --skip-prepare --cluster-limit 2 "
                                         "--distributed --start-ms="));
    /* Four operations in the two seconds after the last host started. */
    assert_float_equal(json_real_value(json_object_get(result, "throughput")), 2, 0.001);
    assert_int_equal(json_integer_value(json_object_get(result, "durationMs")), 2000);
    statistics = json_object_get(result, "statistics");
    assert_int_equal(json_integer_value(json_object_get(statistics, "mNumSuccess")), 4);
    assert_int_equal(json_array_size(json_object_get(statistics, "mTimePercentileMs")), 101);
    assert_float_equal(
        json_real_value(json_array_get(json_object_get(statistics, "mMaxTimeMs"), 1)), 0.0009,
        1e-9);
    node = json_object_get(json_object_get(result, "nodeResults"), "h2");
    assert_non_null(node);
    assert_null(json_object_get(json_object_get(node, "statistics"), "buckets"));
    assert_null(stress_error(result));
    json_decref(result);
}

/* The command reports the errors of a result, but not those of a task, which another command
 * reads. */
static void a_result_is_not_taken_for_a_task(void **state)
{
    char *argv[] = {"ufs", "--path=/nosuch", "--cluster", "--cluster-limit=2"};
    struct conf_args args = {.conf_dir = "/"};
    struct stress stress = {.bench = &stress_ufs, .run_on_hosts = run_on_hosts};
    struct alx_error err;
    json_t *result, *base;

    (void)state;
    printed = "{\"baseParameters\": {\"mId\": \"h1\", \"mDistributed\": true}, \"points\": [], "
              "\"errors\": [\"no space\"]}\n";
    assert_int_equal(conf_load(&args, &stress.conf, &err), ALX_OK);
    assert_int_equal(stress_run(&stress, 4, argv, &result, &err), ALX_OK);
    base = json_object_get(result, "baseParameters");
    assert_true(json_is_false(json_object_get(base, "mDistributed")));
    assert_true(json_is_true(json_object_get(base, "mCluster")));
    assert_string_equal(stress_error(result), "no space");
    json_decref(result);
    conf_free(stress.conf);
}

static void a_host_without_a_result_is_an_error(void **state)
{
    struct alx_error err;
    json_t *result;

    (void)state;
    assert_int_equal(run(&stress_master, "", &result, &err), ALX_UNAVAILABLE);
    assert_int_equal(run(&stress_master, "[h1] no such file {\n", &result, &err), ALX_UNAVAILABLE);
}

static void the_highest_rate_is_found(void **state)
{
    struct alx_error err;
    json_t *result, *runs;
    const char *rate;

    (void)state;
    assert_int_equal(run(&stress_max, NULL, &result, &err), ALX_OK);
    assert_in_range(json_number_value(json_object_get(result, "maxThroughput")),
                    2 * CAPACITY * 96 / 100, 2 * CAPACITY * 103 / 100);
    json_object_foreach(json_object_get(result, "passedRuns"), rate, runs)
    {
        assert_in_range(atol(rate), 1, 2 * CAPACITY * 103 / 100);
    }
    assert_true(json_object_size(json_object_get(result, "failedRuns")) > 0);
    json_decref(result);
}

static enum alx_code run_below(const struct stress_bench *bench, const char *directory,
                               char *operation, struct alx_error *err)
{
    char base[64];
    char *argv[] = {"bench", operation,       "--client-type=AlluxioPOSIX",
                    base,    "--duration=0s", "--stop-count=1"};
    bool counts = bench == &stress_master; /* the others have no --stop-count */
    struct conf_args args = {.conf_dir = "/"};
    struct stress stress = {.bench = bench};
    json_t *result = NULL;
    enum alx_code code;

    (void)snprintf(base, sizeof(base), "--base=%s", directory);
    assert_int_equal(conf_load(&args, &stress.conf, err), ALX_OK);
    code = stress_run(&stress, counts ? 6 : 5, argv, &result, err);
    conf_free(stress.conf);
    json_decref(result);
    return code;
}

static void files_not_created_by_a_benchmark_are_kept(void **state)
{
    char directory[] = "/tmp/test-stress-XXXXXX", files[64], thesis[80];
    struct alx_error err;
    FILE *file;

    (void)state;
    assert_non_null(mkdtemp(directory));
    (void)snprintf(files, sizeof(files), "%s/files", directory);
    (void)snprintf(thesis, sizeof(thesis), "%s/thesis", files);
    assert_int_equal(mkdir(files, 0700), 0);
    file = fopen(thesis, "w");
    assert_non_null(file);
    assert_int_equal(fclose(file), 0);
    assert_int_equal(run_below(&stress_client, files, "--operation=Write", &err),
                     ALX_FAILED_PRECONDITION);
    assert_non_null(strstr(err.message, "no benchmark has made thesis there"));
    assert_int_equal(run_below(&stress_master, directory, "--operation=CreateFile", &err),
                     ALX_FAILED_PRECONDITION);
    assert_int_equal(remove(thesis), 0); /* fails if it was deleted */
    assert_int_equal(remove(files), 0);
    assert_int_equal(remove(directory), 0);
}

static void timed_run_needs_a_positive_duration(void **state)
{
    struct alx_error err;

    (void)state;
    assert_int_equal(run_below(&stress_client, "/tmp", "--operation=PosRead", &err),
                     ALX_INVALID_ARGUMENT);
    assert_string_equal(err.message, "--duration must be more than 0");
}

static char tree_base[] = "/tmp/test-tree-XXXXXX";
static unsigned long long levels[8];

static int count_and_remove(const char *path, const struct stat *st, int type, struct FTW *ftw)
{
    (void)type;
    levels[ftw->level] += S_ISREG(st->st_mode);
    return remove(path);
}

static void tree_has_files_only_in_leaf_directories(void **state)
{
    char base[64];
    char *argv[] = {"master",
                    "--operation=CreateTree",
                    "--client-type=AlluxioPOSIX",
                    base,
                    "--tree-threads=3",
                    "--tree-depth=2",
                    "--tree-width=2",
                    "--tree-files=5",
                    "--target-throughput=0"};
    struct conf_args args = {.conf_dir = "/"};
    struct stress stress = {.bench = &stress_master};
    struct alx_error err;
    json_t *result;

    (void)state;
    assert_non_null(mkdtemp(tree_base));
    (void)snprintf(base, sizeof(base), "--base=%s", tree_base);
    assert_int_equal(conf_load(&args, &stress.conf, &err), ALX_OK);
    assert_int_equal(stress_run(&stress, 9, argv, &result, &err), ALX_OK);
    assert_null(stress_error(result));
    json_decref(result);
    assert_int_equal(nftw(tree_base, count_and_remove, 16, FTW_DEPTH | FTW_PHYS), 0);
    assert_int_equal(levels[6], 3 * 2 * 2 * 5); /* trees/local-task-0/SUBTREE/A/B/FILE */
    assert_int_equal(levels[3] + levels[4] + levels[5], 0);
    argv[4] = "--tree-width=100";
    argv[5] = "--tree-depth=100";
    assert_int_equal(stress_run(&stress, 6, argv, &result, &err), ALX_INVALID_ARGUMENT);
    assert_non_null(strstr(err.message, "--tree-depth"));
    conf_free(stress.conf);
}

static void put_file(const char *top, const char *name, const char *text)
{
    char path[128];
    FILE *file;

    (void)snprintf(path, sizeof(path), "%s/%s", top, name);
    file = fopen(path, "w");
    assert_non_null(file);
    assert_true(fputs(text, file) >= 0);
    assert_int_equal(fclose(file), 0);
}

/* Read @top/@tree using the file names in @top/a. The caller owns the result. */
static json_t *read_tree(const char *top, const char *tree, char *option)
{
    char names[96], root[96];
    char *argv[] = {"tree", names, root, "--digest", "--threads=2", option};
    struct conf_args args = {.conf_dir = "/"};
    struct stress stress = {.bench = &stress_tree};
    struct alx_error err;
    json_t *result;

    (void)snprintf(names, sizeof(names), "--names=%s/a/", top);
    (void)snprintf(root, sizeof(root), "--local-path=%s/%s", top, tree);
    assert_int_equal(conf_load(&args, &stress.conf, &err), ALX_OK);
    assert_int_equal(stress_run(&stress, option != NULL ? 6 : 5, argv, &result, &err), ALX_OK);
    conf_free(stress.conf);
    return result;
}

static bool have_same_digest(json_t *first, json_t *second)
{
    bool same = json_equal(json_object_get(first, "digest"), json_object_get(second, "digest"));

    json_decref(first);
    json_decref(second);
    return same;
}

static void trees_are_compared_using_one_list_of_names(void **state)
{
    char top[] = "/tmp/test-trees-XXXXXX", path[64];
    json_t *result;

    (void)state;
    assert_non_null(mkdtemp(top));
    for (const char *tree = "ab"; *tree != '\0'; tree++) {
        (void)snprintf(path, sizeof(path), "%s/%c", top, *tree);
        assert_int_equal(mkdir(path, 0700), 0);
        put_file(path, "one", "1");
        put_file(path, "two", "22");
    }
    put_file(top, "b/more", "not among the names");
    result = read_tree(top, "b", "--shuffle");
    assert_int_equal(json_integer_value(json_object_get(result, "files")), 2);
    assert_int_equal(json_integer_value(json_object_get(result, "iobytes")), 3);
    assert_true(have_same_digest(result, read_tree(top, "a", NULL)));
    result = read_tree(top, "a", "--limit=1");
    assert_int_equal(json_integer_value(json_object_get(result, "files")), 1);
    json_decref(result);
    put_file(top, "b/two", "23");
    assert_false(have_same_digest(read_tree(top, "a", NULL), read_tree(top, "b", NULL)));
    put_file(top, "a/three", "333");
    result = read_tree(top, "b", NULL);
    assert_non_null(strstr(stress_error(result), "/b/three"));
    json_decref(result);
    assert_int_equal(nftw(top, count_and_remove, 16, FTW_DEPTH | FTW_PHYS), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(tasks_of_all_hosts_become_one_result),
        cmocka_unit_test(the_highest_rate_is_found),
        cmocka_unit_test(a_result_is_not_taken_for_a_task),
        cmocka_unit_test(a_host_without_a_result_is_an_error),
        cmocka_unit_test(files_not_created_by_a_benchmark_are_kept),
        cmocka_unit_test(timed_run_needs_a_positive_duration),
        cmocka_unit_test(tree_has_files_only_in_leaf_directories),
        cmocka_unit_test(trees_are_compared_using_one_list_of_names),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
