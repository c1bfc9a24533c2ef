/* An administrator's request: superusers alone may make it. Its answer must be waited for (by the
 * journal, a disk), so it runs in a pool instead of on the network loop. */
#ifndef ALX_MASTER_CALL_JOB_H
#define ALX_MASTER_CALL_JOB_H

#include "common/base/pool.h"
#include "common/rpc/server/server.h"

struct master;

struct call_job {
    struct master *master;
    struct rpc_call *call;           /* to be finished by @run */
    const ProtobufCMessage *request; /* unpacked; lives as long as the call */
    const char *command;             /* as the logs name it; NULL of call_job_start_for_all() */
    /* Private. */
    void (*run)(struct call_job *job);
    struct pool_job job;
    uint64_t start_ns;
    bool audited; /* the audit log was on as the call came */
};

/* Unpack @request as a @type and run the job in the master's pool for long work. A failure before
 * that answers the call: PERMISSION_DENIED where the caller is no superuser, which is told as by
 * call_job_tell() with @command, a constant. */
void call_job_start(struct master *master, struct rpc_call *call, const char *command,
                    const ProtobufCMessageDescriptor *type, struct rpc_bytes request,
                    void (*run)(struct call_job *job));
/* The same of what every user may ask. */
void call_job_start_for_all(struct master *master, struct rpc_call *call,
                            const ProtobufCMessageDescriptor *type, struct rpc_bytes request,
                            void (*run)(struct call_job *job));

/* For a job of call_job_start_for_all() that tells of refusals by itself. PERMISSION_DENIED: the caller is
 * no superuser. */
ALX_MUST_USE enum alx_code call_job_check_caller(const struct call_job *job, struct alx_error *err);
/* The same of another. */
ALX_MUST_USE enum alx_code call_job_check_user(const struct call_job *job, const char *user,
                                               struct alx_error *err);

struct call_deed {
    const char *command;          /* "updateConf" */
    const char *subject, *detail; /* no secrets; NULL: none */
    const char *user;             /* for whom a worker asks; NULL: the caller */
    enum alx_code code;           /* how it went */
};
/* Who did it, or tried to: a line of the master's log, and one of the audit log if that is on, or was as the
 * call came. Before the call is answered. */
void call_job_tell(const struct call_job *job, const struct call_deed *deed);
/* Tells of a job of call_job_start(), and answers it: with @reply, or with @err unless @code is OK. */
void call_job_finish(const struct call_job *job, const char *subject, enum alx_code code,
                     const ProtobufCMessage *reply, const struct alx_error *err);

#endif
