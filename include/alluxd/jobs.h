/* liballuxd: long-running jobs, which the masters run on the workers. The rules of alluxd.h
 * apply. */
#ifndef ALLUXD_JOBS_H
#define ALLUXD_JOBS_H

#include "alluxd/alluxd.h"

#ifdef __cplusplus
extern "C" {
#endif

struct alx_load_options {
    size_t size;
    uint64_t bandwidth_bytes; /* per second, for all workers together; 0: no limit */
    bool verify;              /* check again at the end, and load what is missing */
    bool partial_listing;     /* start at once, without counting the files first */
    unsigned replication;     /* replicas per block; 0: one */
    /* The workers to use or to exclude. Each list is NULL-terminated, or NULL. */
    const char *const *hosts, *const *localities;
    const char *const *excluded_hosts, *const *excluded_localities;
    /* If not 0, only verify: data that is not cached at this time (the end_ms of a job) or later
     * counts as failed. */
    int64_t look_at_ms;
    /* If not 0: the total length of all files that this load and others are to cache together,
     * excluding cached data that cannot be evicted. If they do not fit, the load fails before it
     * starts. */
    uint64_t together_bytes;
};
/* Submit a job that loads all files at and below @path. Returns once the job would survive the loss
 * of a master. If this user already runs a load there with the same replication and workers, that
 * job adopts @bandwidth_bytes and @verify, and *out_new is false. Pass *out_id to alx_job_get(),
 * which also reports the files that failed. */
ALX_MUST_USE enum alx_code alx_job_load(struct alx_fs *fs, const char *path,
                                        const struct alx_load_options *options, int64_t *out_id,
                                        bool *out_new, struct alx_error *err);

struct alx_copy_options {
    size_t size;
    bool overwrite;           /* replace existing files; otherwise each counts as failed */
    uint64_t bandwidth_bytes; /* per second, for all workers together; 0: no limit */
};
/* Submit a job that copies a file, or a tree with its links and modes, to @target. The calling user
 * owns the copies. Returns once the job would survive the loss of a master. If this user already
 * runs the same copy, that job adopts @options for its remaining files. Pass *out_id to
 * alx_job_get(), which also reports the files that failed. */
ALX_MUST_USE enum alx_code alx_job_copy(struct alx_fs *fs, const char *source, const char *target,
                                        const struct alx_copy_options *options, int64_t *out_id,
                                        struct alx_error *err);
/* Like alx_job_copy() without overwriting, but delete each file from @source once its copy is
 * persisted. Files that were changed or added meanwhile stay and count as failed; repeat the move
 * for them. INVALID_ARGUMENT: @options has overwrite set. */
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
    size_t size;
    int64_t id;
    const char *path;
    enum alx_job_state state;
    int64_t start_ms, end_ms;               /* since the epoch; 0: still running */
    uint64_t run_ms;                        /* running time so far */
    uint64_t files_total, bytes_total;      /* 0: unknown */
    uint64_t files, bytes, files_failed;    /* done; @bytes excludes data that was cached before */
    const char *reason;                     /* why it FAILED, or "" */
    const struct alx_job_failure *failures; /* the first hundred */
    size_t failure_count;
    bool crowded; /* load: it may have evicted data of other loads */
    bool fits;    /* load: the data was counted, and loading has started */
    bool refused; /* load: the data was counted and does not fit, so the job fails */
};
/* Get the current progress of job @id. Free *out_job with alx_job_free(). NOT_FOUND: no such
 * job. */
ALX_MUST_USE enum alx_code alx_job_get(struct alx_fs *fs, int64_t id, struct alx_job **out_job,
                                       struct alx_error *err);
/* Free @job and everything it points to. NULL is a no-op. */
void alx_job_free(struct alx_job *job);
/* Cancel job @id. *out_stopped is false if it had already ended. NOT_FOUND: no such job. */
ALX_MUST_USE enum alx_code alx_job_cancel(struct alx_fs *fs, int64_t id, bool *out_stopped,
                                          struct alx_error *err);

#ifdef __cplusplus
}
#endif

#endif
