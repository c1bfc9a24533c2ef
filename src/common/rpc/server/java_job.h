/* Parses the jobs that Alluxio's shell and Java clients submit as serialised Java objects to the
 * job master (Run, Submit) and the file system master (submitJob). Thread: any. */
#ifndef ALX_RPC_JAVA_JOB_H
#define ALX_RPC_JAVA_JOB_H

#include "common/base/arena.h"
#include "common/rpc/rpc.h"

enum java_job_kind {
    JAVA_JOB_LOAD, /* @path into the cache */
    JAVA_JOB_COPY, /* @path to @target */
};

struct java_texts {
    char **texts; /* NULL where there are none */
    size_t count;
};

/* All strings are in the arena. Paths are not validated. */
struct java_job {
    enum java_job_kind kind;
    const char *path;
    /* Copy only: */
    const char *target;
    const char *write_type; /* "CACHE_THROUGH"; NULL: unspecified */
    bool overwrite;
    /* Load only: */
    uint32_t replication; /* at least 1 */
    struct java_texts hosts, excluded_hosts, localities, excluded_localities;
    /* submitJob only, otherwise 0 and false: */
    uint64_t bandwidth_bytes; /* per second; 0: no limit */
    bool verify, partial_listing;
};

/* INVALID_ARGUMENT: @body is not a serialised object, or a field is missing or invalid.
 * UNIMPLEMENTED: the job type, named in @err, needs Alluxio's own job master. */
ALX_MUST_USE enum alx_code java_job_read(struct rpc_bytes body, struct arena *arena,
                                         struct java_job *out_job, struct alx_error *err);

#endif
