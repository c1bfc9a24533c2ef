/* Tests for benchmark options: accepted values, error messages, and their JSON form in the
 * result. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "stress/params.h"

#define PARAMS(P)                                                                                  \
    P(CHOICE, "operation", "=CreateFile|CRURD", "mOperation", NULL, "")                            \
    P(COUNT, "clients", "=<n>", "mClients", "1", "")                                               \
    P(COUNTS, "threads", "=<n>,...", "mThreads", "1", "")                                          \
    P(NUMBER, "stop-count", "=<n>", "mStopCount", "-1", "")                                        \
    P(BYTES, "file-size", "=<size>", "mFileSize", "1g", "")                                        \
    P(MS, "warmup", "=<duration>", "mWarmup", "30s", "")                                           \
    P(SWITCH, "free", "", "mFree", NULL, "")                                                       \
    P(TIERS, "tiers", "=<n>,...;<n>,...", "mTiers", "5", "")                                       \
    P(PAIRS, "conf", "=<key>=<value>", "mConf", NULL, "")                                          \
    P(IDLE, "java-opt", "=<option>", "mJavaOpts", NULL, "")
static const struct param table[] = {PARAMS(PARAM_ROW)};
static const char usage[] = "x" PARAMS(PARAM_USAGE);

/* Parse the space-separated @arguments. */
static enum alx_code parse(struct params *params, const char *arguments, struct alx_error *err)
{
    static char copy[512];
    struct params *const sets[] = {params};
    char *argv[32] = {copy};
    int argc = 1;

    *params = (struct params){.all = table, .count = sizeof(table) / sizeof(table[0])};
    (void)snprintf(copy, sizeof(copy), "%s", arguments);
    for (char *word = strtok(copy, " "); word != NULL; word = strtok(NULL, " ")) {
        argv[argc++] = word;
    }
    return params_parse(argc, argv, sets, 1, err);
}

static void parses_values_in_alluxio_syntax(void **state)
{
    struct params params;
    struct alx_error err;
    int64_t tiers[PARAM_TIERS_MAX];
    json_t *json, *wanted;

    (void)state;
    assert_int_equal(
        parse(
            &params,
            "--operation createfile --threads=1,16 -free --conf a.b=c=d --conf e=f "
            "--java-opt -Xmx4g --tiers 1,2;30 --file-size 64k --warmup=2s --clients 1 --clients 2",
            &err),
        ALX_OK);
    assert_int_equal(params_number(&params, "file-size"), 65536);
    assert_int_equal(params_number(&params, "warmup"), 2000);
    assert_int_equal(params_number(&params, "stop-count"), -1);
    assert_true(params_has(&params, "free") && params_is(&params, "operation", "CreateFile"));
    params_tiers(&params, "tiers", tiers);
    assert_true(tiers[0] == 3 && tiers[1] == 30 && tiers[2] == 0);
    json = params_json(&params, "some.Class");
    wanted = json_pack(
        "{s:s, s:s, s:i, s:[i,i], s:i, s:s, s:s, s:b, s:{s:[i,i],s:[i]}, s:{s:s,s:s}, s:[]}",
        "className", "some.Class", "mOperation", "CREATE_FILE", "mClients", 2, "mThreads", 1, 16,
        "mStopCount", -1, "mFileSize", "64k", "mWarmup", "2s", "mFree", 1, "mTiers", "MEM", 1, 2,
        "SSD", 30, "mConf", "a.b", "c=d", "e", "f", "mJavaOpts");
    assert_true(json_equal(json, wanted));
    json_decref(json);
    json_decref(wanted);
    params_free(&params);
}

static void errors_name_the_invalid_option(void **state)
{
    static const struct {
        const char *arguments, *message;
    } cases[] = {
        {"", "--operation=CreateFile|CRURD is missing"},
        {"--operation", "--operation takes CreateFile|CRURD"},
        {"--operation Create", "--operation takes CreateFile|CRURD"},
        {"--operation CRURD --client 2", "unknown option: --client. Did you mean --clients?"},
        {"--operation CRURD 2", "'2' is not an option"},
        {"--operation CRURD --clients -1", "--clients takes <n>"},
        {"--operation CRURD --threads 1,,2", "--threads takes <n>,..."},
        {"--operation CRURD --threads 0", "--threads takes <n>,..."},
        {"--operation CRURD --threads 1,", "--threads takes <n>,..."},
        {"--operation CRURD --file-size 1x", "--file-size takes a size such as 64k"},
        {"--operation CRURD --tiers 1;;2", "--tiers takes <n>,...;<n>,..."},
        {"--operation CRURD --tiers 1;2;3;4", "--tiers takes <n>,...;<n>,..."},
        {"--operation CRURD --warmup soon", "--warmup takes a duration such as 30s"},
        {"--operation CRURD --free=1", "--free takes no value"},
        {"--operation CRURD --conf a", "--conf takes <key>=<value>"},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct params params;
        struct alx_error err;

        assert_int_equal(parse(&params, cases[i].arguments, &err), ALX_INVALID_ARGUMENT);
        assert_string_equal(err.message, cases[i].message);
        params_free(&params);
    }
}

static void usage_is_generated_from_the_table(void **state)
{
    (void)state;
    assert_string_equal(usage,
                        "x [--operation=CreateFile|CRURD] [--clients=<n>] [--threads=<n>,...] "
                        "[--stop-count=<n>] [--file-size=<size>] [--warmup=<duration>] [--free] "
                        "[--tiers=<n>,...;<n>,...] [--conf=<key>=<value>] [--java-opt=<option>]");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(parses_values_in_alluxio_syntax),
        cmocka_unit_test(errors_name_the_invalid_option),
        cmocka_unit_test(usage_is_generated_from_the_table),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
