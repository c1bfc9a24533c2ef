/* `alluxio stress maxthroughput`: the highest rate that the masters can sustain. find_highest()
 * runs `stress master`, doubles the rate as long as it is reached, and then bisects. */
#include <stdlib.h>
#include <string.h>

#include "common/base/clock.h"
#include "stress/stress.h"

const char stress_max_help[] =
    "Finds the highest rate of an operation that the masters can sustain, by running 'stress "
    "master' at several rates. Takes the same options; --target-throughput is the first rate.";

#define TOLERANCE 0.02 /* tolerance, as a fraction of the rate */
#define ARGUMENTS_MORE 8

struct search {
    struct stress stress; /* for one run */
    int argc;
    char **argv; /* as given */
    const char *operation;
    int64_t hosts, fixed_count, seconds;
    json_t *passed, *failed;
};

/* Run `stress master` with the original arguments plus the NULL-terminated @more, which take
 * precedence. */
static enum alx_code run_once(struct search *search, const char *const *more, json_t **out_result,
                              struct alx_error *err)
{
    char **argv = calloc((size_t)search->argc + ARGUMENTS_MORE, sizeof(*argv));
    int argc = search->argc;
    enum alx_code code;

    if (argv == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    memcpy(argv, search->argv, (size_t)argc * sizeof(*argv));
    while (*more != NULL) {
        argv[argc++] = (char *)(uintptr_t)*more++; /* not modified */
    }
    code = stress_run(&search->stress, argc, argv, out_result, err);
    free(argv);
    return code;
}

/* Create @count files on each host. */
static enum alx_code create_files(struct search *search, int64_t count, struct alx_error *err)
{
    char stop_count[48];
    const char *const more[] = {"--operation=CreateFile",    "--warmup=0s", "--threads=128",
                                "--target-throughput=10000", stop_count,    NULL};
    const char *error;
    json_t *result;

    (void)snprintf(stop_count, sizeof(stop_count), "--stop-count=%lld", (long long)count);
    if (run_once(search, more, &result, err) != ALX_OK) {
        return err->code;
    }
    error = stress_error(result);
    if (error != NULL) {
        (void)alx_fail(err, ALX_UNAVAILABLE, "creating files: %s", error);
    }
    json_decref(result);
    return error != NULL ? err->code : ALX_OK;
}

static bool is_one_of(const char *operation, const char *names)
{
    const char *found = strstr(names, operation);

    return found != NULL && found[strlen(operation)] == ' ';
}

/* Run once and find out whether all hosts together reach @rate. */
static enum alx_code try_rate(struct search *search, int64_t rate, bool *out_reached,
                              struct alx_error *err)
{
    char target[48], key[24];
    const char *const more[] = {target, NULL};
    int64_t wanted = rate / search->hosts * search->hosts;
    double reached;
    json_t *result;

    if (is_one_of(search->operation, "RenameFile DeleteFile ")) {
        int64_t count = rate / search->hosts * search->seconds * 3 / 2;

        count = count > search->fixed_count ? count : search->fixed_count;
        if (create_files(search, count, err) != ALX_OK) {
            return err->code;
        }
    }
    (void)snprintf(target, sizeof(target), "--target-throughput=%lld",
                   (long long)(rate / search->hosts));
    if (run_once(search, more, &result, err) != ALX_OK) {
        return err->code;
    }
    reached = json_number_value(json_object_get(result, "throughput"));
    if (reached <= 0 && stress_error(result) != NULL) {
        (void)alx_fail(err, ALX_FAILED_PRECONDITION, "%s", stress_error(result));
        json_decref(result);
        return err->code;
    }
    (void)fprintf(stderr, "target %lld/s, reached %.0f/s\n", (long long)wanted, reached);
    *out_reached = reached >= (double)wanted * (1 - TOLERANCE);
    (void)snprintf(key, sizeof(key), "%lld", (long long)rate);
    json_object_set_new(*out_reached ? search->passed : search->failed, key, result);
    return ALX_OK;
}

static enum alx_code find_highest(struct search *search, int64_t first, int64_t *out_rate,
                                  struct alx_error *err)
{
    int64_t lower = 0, upper = 0, rate = first, last;

    do {
        bool reached = false;

        last = rate;
        if (try_rate(search, rate, &reached, err) != ALX_OK) {
            return err->code;
        }
        *(reached ? &lower : &upper) = rate;
        rate = upper == 0 ? rate * 2 : (lower + upper) / 2;
    } while (rate >= search->hosts && llabs(rate - last) > (int64_t)((double)last * TOLERANCE));
    *out_rate = lower;
    return ALX_OK;
}

static enum alx_code count_hosts(const struct stress *stress, int64_t *out_count,
                                 struct alx_error *err)
{
    FILE *lines;
    bool listed;
    int letter;

    *out_count = 1;
    if (!params_has(&stress->base, "cluster")) {
        return ALX_OK;
    }
    lines = tmpfile();
    if (lines == NULL) {
        return alx_from_errno(err, errno, "creating a temporary file");
    }
    listed = stress->run_on_hosts(stress->context, params_number(&stress->base, "cluster-limit"),
                                  NULL, lines);
    *out_count = 0;
    rewind(lines);
    while ((letter = fgetc(lines)) != EOF) {
        *out_count += letter == '\n';
    }
    (void)fclose(lines); /* already read */
    return listed && *out_count > 0
               ? ALX_OK
               : alx_fail(err, ALX_UNAVAILABLE, "there are no hosts to run on");
}

static enum alx_code measure(struct stress *stress, int argc, char **argv, json_t *result,
                             struct alx_error *err)
{
    const struct params *params = &stress->params;
    struct search search = {.stress = *stress,
                            .argc = argc,
                            .argv = argv,
                            .operation = params_text(params, "operation"),
                            .fixed_count = params_number(params, "fixed-count"),
                            .passed = json_object(),
                            .failed = json_object()};
    int64_t first = params_number(params, "target-throughput"), highest = 0;
    enum alx_code code = count_hosts(stress, &search.hosts, err);

    search.stress.bench = &stress_master;
    search.seconds =
        (params_number(params, "warmup") + params_number(params, "duration")) / 1000 + 1;
    if (code == ALX_OK && first < search.hosts) {
        code = alx_fail(err, ALX_INVALID_ARGUMENT,
                        "--target-throughput is the first rate to try: 1 or more for each host");
    }
    if (code == ALX_OK && !params_has(params, "skip-prepare") &&
        is_one_of(search.operation, "GetFileStatus GetBlockLocations OpenFile ListDir "
                                    "ListDirLocated SetAttribute ")) {
        code = create_files(&search, search.fixed_count, err);
    }
    if (code == ALX_OK) {
        code = find_highest(&search, first, &highest, err);
    }
    json_object_set_new(result, "endTimeMs", json_integer(clock_wall_ms(clock_real())));
    json_object_set_new(result, "maxThroughput", json_real((double)highest));
    json_object_set_new(result, "passedRuns", search.passed);
    json_object_set_new(result, "failedRuns", search.failed);
    return code;
}

const struct stress_bench stress_max = {
    .class_name = "alluxio.stress.cli.suite.MaxThroughput",
    .params_class = "alluxio.stress.master.MasterBenchParameters",
    .summary_class = "alluxio.stress.master.MaxThroughputSummary",
    .of = &stress_master,
    .measure = measure,
};
