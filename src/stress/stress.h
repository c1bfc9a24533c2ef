/* `alluxio stress`: what a cluster can do, measured as Alluxio's StressBench does, with its options and results.
 *
 * A benchmark prepares once, then runs as one task on each of some hosts, which begin together; the results of the tasks
 * make the summary that is printed. Without --cluster there is one task, in this process. */
#ifndef ALX_STRESS_STRESS_H
#define ALX_STRESS_STRESS_H

#include <stdio.h>

#include "common/conf/conf.h"
#include "stress/load.h"
#include "stress/params.h"

/* Options that all benchmarks have, behind their own. */
#define STRESS_PARAMS(P)                                                                           \
    P(SWITCH, "cluster", "", "mCluster", NULL,                                                     \
      "on all hosts of conf/workers, which ssh reaches, as 'alluxio-workers.sh -h' says; client "  \
      "runs on one alone")                                                                         \
    P(NUMBER, "cluster-limit", "=<n>", "mClusterLimit", "0",                                       \
      "on the first so many of them, below 0 on the last")                                         \
    P(MS, "cluster-start-delay", "=<duration>", "mClusterStartDelay", "10s",                       \
      "until all have started, and begin together (10s)")                                          \
    P(MS, "bench-timeout", "=<duration>", "mBenchTimeout", "20m", "for one run (20m)")

struct stress;

struct stress_bench {
    const char *class_name;   /* as `alluxio runClass` names it; NULL: Alluxio has none */
    const char *params_class; /* of the parameters in its results, as the next two */
    const char *task_class;
    const char *summary_class;
    const struct param *params;
    size_t param_count;
    bool alone; /* it cannot run on several hosts */
    /* Instead of the rest: it fills @result beside "parameters" by itself. With @of it has the options of that one, and runs
     * it several times. */
    const struct stress_bench *of;
    enum alx_code (*measure)(struct stress *stress, int argc, char **argv, json_t *result,
                             struct alx_error *err);
    /* Once, before the tasks; may be NULL. */
    enum alx_code (*prepare)(struct stress *stress, struct alx_error *err);
    void (*clean_up)(struct stress *stress); /* after them; may be NULL */
    /* One task: fills @task beside what all results have. */
    enum alx_code (*run)(struct stress *stress, json_t *task, struct alx_error *err);
    /* Of all results, which are in an array: fills @summary beside "parameters". */
    void (*summarise)(const json_t *tasks, json_t *summary);
};

struct stress {
    const struct stress_bench *bench;
    struct conf *conf; /* with what --conf says */
    struct params params, base;
    /* Runs @arguments, ended by NULL, as `alluxio ARGUMENT...` on all hosts of workers, or so many of them, and gives what
     * they print to @out. NULL: their names, one a line. False: it failed somewhere, and that was said. */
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

/* The whole of it. @stress has @bench, @conf, @run_on_hosts and @context. *out_result: what is to be printed; the caller's.
 * An error: nothing was measured. What failed on the way is in the result. */
ALX_MUST_USE enum alx_code stress_run(struct stress *stress, int argc, char **argv,
                                      json_t **out_result, struct alx_error *err);
/* One of the errors that a result tells of, borrowed; NULL: there is none. */
const char *stress_error(const json_t *result);

/* --- For the benchmarks --- */

/* Of --threads, --warmup, --duration ... as far as the bench has them. */
void stress_load_init(const struct stress *stress, struct load *load);
/* For what only --duration ends. INVALID_ARGUMENT: it is 0. */
ALX_MUST_USE enum alx_code stress_check_duration(const struct stress *stress,
                                                 struct alx_error *err);
/* INVALID_ARGUMENT: none, or more than LOAD_THREADS_MAX. */
ALX_MUST_USE enum alx_code stress_set_threads(struct load *load, int64_t count,
                                              struct alx_error *err);
/* Moves what @load has counted to @task: its times and errors. */
void stress_put_times(json_t *task, struct load *load);
/* "statistics" of Alluxio's task results, with the histogram by which results are added. */
json_t *stress_latency_json(const struct load *load);
/* "statistics" of summaries, from those of tasks. */
json_t *stress_add_latencies(const json_t *tasks, int64_t *out_count);
/* How long the tasks counted together, as Alluxio has it: from the last one's beginning to the last one's end. */
struct stress_span {
    int64_t start_ms, end_ms;
};
struct stress_span stress_span(const json_t *tasks);
/* MB/s, as Alluxio counts them: of 2^20 bytes. */
double stress_mbps(int64_t bytes, int64_t ms);
/* "nodeResults" of summaries. Last: it leaves out of @tasks what adding them needs. */
json_t *stress_nodes(const json_t *tasks);
/* The sum of a member of all tasks. */
int64_t stress_sum(const json_t *tasks, const char *member);

#endif
