/* `alluxio stress`: benchmarks with the methods, options and result format of Alluxio's
 * StressBench.
 *
 * A benchmark prepares once, then runs one task on each host, all starting together. The tasks'
 * results are merged into the printed summary. Without --cluster there is one task, in this
 * process. */
#ifndef ALX_STRESS_STRESS_H
#define ALX_STRESS_STRESS_H

#include <stdio.h>

#include "common/conf/conf.h"
#include "stress/load.h"
#include "stress/params.h"

/* Options common to all benchmarks, listed after their own. */
#define STRESS_PARAMS(P)                                                                           \
    P(SWITCH, "cluster", "", "mCluster", NULL,                                                     \
      "run on all hosts in conf/workers over ssh (see 'alluxio-workers.sh -h'); the client "       \
      "benchmark runs on one only")                                                                \
    P(NUMBER, "cluster-limit", "=<n>", "mClusterLimit", "0",                                       \
      "use only the first <n> hosts, or the last if negative")                                     \
    P(MS, "cluster-start-delay", "=<duration>", "mClusterStartDelay", "10s",                       \
      "delay before all hosts start together (10s)")                                               \
    P(MS, "bench-timeout", "=<duration>", "mBenchTimeout", "20m", "timeout of one run (20m)")

struct stress;

struct stress_bench {
    const char *class_name;   /* for `alluxio runClass`; NULL if Alluxio has no equivalent */
    const char *params_class; /* "className" values in the results, like the next two */
    const char *task_class;
    const char *summary_class;
    const struct param *params;
    size_t param_count;
    bool alone; /* runs on a single host only */
    /* Alternative to the callbacks below: @measure fills @result (except "parameters") itself. With
     * @of, the benchmark takes that one's options and runs it repeatedly. */
    const struct stress_bench *of;
    enum alx_code (*measure)(struct stress *stress, int argc, char **argv, json_t *result,
                             struct alx_error *err);
    /* Called once before the tasks; may be NULL. */
    enum alx_code (*prepare)(struct stress *stress, struct alx_error *err);
    void (*clean_up)(struct stress *stress); /* after the tasks; may be NULL */
    /* Run one task and add its specific fields to @task. */
    enum alx_code (*run)(struct stress *stress, json_t *task, struct alx_error *err);
    /* Merge the array of task results into @summary (except "parameters"). */
    void (*summarise)(const json_t *tasks, json_t *summary);
};

struct stress {
    const struct stress_bench *bench;
    struct conf *conf; /* includes --conf */
    struct params params, base;
    /* Run `alluxio ARGUMENT...` (NULL-terminated) on all worker hosts, or on @host_limit of them,
     * and write their output to @out. If @arguments is NULL, write the host names, one per line.
     * Return false if it failed on any host; the error was printed. */
    bool (*run_on_hosts)(void *context, int64_t host_limit, const char *const *arguments,
                         FILE *out);
    void *context;
};

extern const struct stress_bench stress_client, stress_fuse, stress_heartbeat, stress_master,
    stress_max, stress_pinned, stress_register, stress_stream, stress_tree, stress_ufs,
    stress_worker;
extern const char stress_client_usage[], stress_client_help[];
extern const char stress_fuse_usage[], stress_fuse_help[];
extern const char stress_heartbeat_usage[], stress_heartbeat_help[];
extern const char stress_master_usage[], stress_master_help[];
extern const char stress_max_usage[], stress_max_help[];
extern const char stress_pinned_usage[], stress_pinned_help[];
extern const char stress_register_usage[], stress_register_help[];
extern const char stress_stream_usage[], stress_stream_help[];
extern const char stress_tree_usage[], stress_tree_help[];
extern const char stress_ufs_usage[], stress_ufs_test_usage[], stress_ufs_help[];
extern const char stress_worker_usage[], stress_worker_help[];

/* Run a benchmark. The caller sets @bench, @conf, @run_on_hosts and @context, and owns *out_result.
 * An error means that nothing was measured; errors during the run are in the result. */
ALX_MUST_USE enum alx_code stress_run(struct stress *stress, int argc, char **argv,
                                      json_t **out_result, struct alx_error *err);
/* Return one error message of @result (borrowed), or NULL. */
const char *stress_error(const json_t *result);

/* --- For the benchmarks --- */

/* Initialize @load from --warmup, --duration etc., where the benchmark has them. */
void stress_load_init(const struct stress *stress, struct load *load);
/* Check --duration for a run that ends only by time. INVALID_ARGUMENT: it is 0. */
ALX_MUST_USE enum alx_code stress_check_duration(const struct stress *stress,
                                                 struct alx_error *err);
/* Set the thread count. INVALID_ARGUMENT: below 1 or above LOAD_THREADS_MAX. */
ALX_MUST_USE enum alx_code stress_set_threads(struct load *load, int64_t count,
                                              struct alx_error *err);
/* Move the times and errors of @load to @task. */
void stress_put_times(json_t *task, struct load *load);
/* Build the "statistics" of Alluxio's task result, plus the histogram used for merging. */
json_t *stress_latency_json(const struct load *load);
/* Merge the tasks' "statistics" into those of a summary. */
json_t *stress_add_latencies(const json_t *tasks, int64_t *out_count);
/* The measured interval of all tasks, as Alluxio defines it: from the latest start to the latest
 * end. */
struct stress_span {
    int64_t start_ms, end_ms;
};
struct stress_span stress_span(const json_t *tasks);
/* Return MB/s, where 1 MB is 2^20 bytes as in Alluxio. */
double stress_mbps(int64_t bytes, int64_t ms);
/* Build the "nodeResults" of a summary. Call it last: it removes the merge data from @tasks. */
json_t *stress_nodes(const json_t *tasks);
/* Return the sum of @member over all tasks. */
int64_t stress_sum(const json_t *tasks, const char *member);

#endif
