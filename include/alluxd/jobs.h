/* liballuxd: long work that the masters do with their workers. Same rules as alluxd.h. */
#ifndef ALLUXD_JOBS_H
#define ALLUXD_JOBS_H

#include "alluxd/alluxd.h"

#ifdef __cplusplus
extern "C" {
#endif

struct alx_load_options {
    uint64_t bandwidth_bytes; /* a second, of all workers together; 0: no limit */
    bool verify;              /* look again at the end, and load what is missing */
    bool partial_listing;     /* begin at once, without counting first what there is to do */
    unsigned replication;     /* workers that shall have each block; 0: one */
    /* NULL-terminated, each may be NULL: the workers that may have it, or may not. */
    const char *const *hosts, *const *localities;
    const char *const *excluded_hosts, *const *excluded_localities;
    /* Not 0: load nothing. What is not cached at this time, the end_ms of a job, or later, has failed. */
    int64_t look_at_ms;
    /* Not 0: the length of all files that are to be cached together, these and those of other loads, but for what is
     * cached and may not be evicted. Where they do not fit, this load fails before it begins. */
    uint64_t together_bytes;
};
/* Have all files at and below @path loaded. Returns as soon as the job is safe from the loss of a master.
 * *out_new false: one of this user with the same copies and workers runs there already, and takes over the bandwidth
 * and verify. */
ALX_MUST_USE enum alx_code alx_job_load(struct alx_fs *fs, const char *path,
                                        const struct alx_load_options *options, int64_t *out_id,
                                        bool *out_new, struct alx_error *err);

struct alx_copy_options {
    bool overwrite;           /* files that are there already; else each of them counts as failed */
    uint64_t bandwidth_bytes; /* a second, of all workers together; 0: no limit */
};
/* Have a file, or a tree with its links and modes, copied to @target by the workers. The copies are the caller's.
 * Returns as soon as the job is safe from the loss of a master. The same copy of this user, if it runs, takes over the
 * options from its next files on. */
ALX_MUST_USE enum alx_code alx_job_copy(struct alx_fs *fs, const char *source, const char *target,
                                        const struct alx_copy_options *options, int64_t *out_id,
                                        struct alx_error *err);
/* The same, without replacing anything. Each file whose copy is persisted is then removed from @source, if it is still
 * the one that was copied. What was changed or added meanwhile stays there, and counts as failed; whoever repeats the
 * move moves the rest. INVALID_ARGUMENT: @options say overwrite. */
ALX_MUST_USE enum alx_code alx_job_move(struct alx_fs *fs, const char *source, const char *target,
                                        const struct alx_copy_options *options, int64_t *out_id,
                                        struct alx_error *err);

enum alx_job_state {
    ALX_JOB_RUNNING,
    ALX_JOB_VERIFYING,
    ALX_JOB_STOPPED,
    ALX_JOB_SUCCEEDED,
    ALX_JOB_FAILED,
};
struct alx_job_failure {
    const char *path, *reason;
};
struct alx_job {
    int64_t id;
    const char *path;
    enum alx_job_state state;
    int64_t start_ms, end_ms;               /* since 1970; 0: it runs */
    uint64_t run_ms;                        /* it has run for so long */
    uint64_t files_total, bytes_total;      /* 0: not known */
    uint64_t files, bytes, files_failed;    /* done: what was cached before has no bytes */
    const char *reason;                     /* why it FAILED; "" */
    const struct alx_job_failure *failures; /* the first hundred */
    size_t failure_count;
    bool crowded; /* of a load: what other loads have brought may have been evicted for it */
    bool fits;    /* of a load: it was counted, and has begun */
    bool refused; /* of a load: it was counted, and fails, since it cannot fit */
};
/* NOT_FOUND: no such job. alx_job_free() frees the struct and everything in it. */
ALX_MUST_USE enum alx_code alx_job_get(struct alx_fs *fs, int64_t id, struct alx_job **out_job,
                                       struct alx_error *err);
void alx_job_free(struct alx_job *job);
/* *out_stopped false: it had ended. */
ALX_MUST_USE enum alx_code alx_job_cancel(struct alx_fs *fs, int64_t id, bool *out_stopped,
                                          struct alx_error *err);

/* Jobs as Alluxio's job master tells of them. */
struct alx_job_info {
    int64_t id;
    const char *name;        /* "Load" */
    const char *status;      /* "RUNNING", "COMPLETED", "FAILED", "CANCELED" */
    const char *description; /* what was asked for */
    const char *error;       /* ""; or why it failed */
    int64_t updated_ms;      /* since 1970 */
};
/* @visit runs for each job, the oldest first; what it gets is gone when it returns. */
typedef void (*alx_job_visit_fn)(void *context, const struct alx_job_info *job);
ALX_MUST_USE enum alx_code alx_job_list(struct alx_fs *fs, alx_job_visit_fn visit, void *context,
                                        struct alx_error *err);
/* Once, for the job @id. NOT_FOUND: there is none. */
ALX_MUST_USE enum alx_code alx_job_info(struct alx_fs *fs, int64_t id, alx_job_visit_fn visit,
                                        void *context, struct alx_error *err);
/* @visit runs for each file that the job has dealt with, first those that failed (a hundred at most). While the job
 * runs only for these. Another user's job has none. */
typedef void (*alx_job_file_fn)(void *context, const char *path, bool failed);
ALX_MUST_USE enum alx_code alx_job_files(struct alx_fs *fs, int64_t id, alx_job_file_fn visit,
                                         void *context, struct alx_error *err);

/* The newest load at @path, as Alluxio shows it: for people, or as JSON. The caller frees *out_report.
 * NOT_FOUND: there is none. */
struct alx_report_options {
    bool json, verbose;
};
ALX_MUST_USE enum alx_code alx_job_load_report(struct alx_fs *fs, const char *path,
                                               struct alx_report_options options, char **out_report,
                                               struct alx_error *err);
/* Stop it. *out_stopped false: none runs. */
ALX_MUST_USE enum alx_code alx_job_load_stop(struct alx_fs *fs, const char *path, bool *out_stopped,
                                             struct alx_error *err);

#ifdef __cplusplus
}
#endif

#endif
