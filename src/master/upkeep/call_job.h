/* An administrative request, restricted to superusers. It may block on the journal or a disk, so it
 * runs in a thread pool instead of on the network loop. */
#ifndef ALX_MASTER_CALL_JOB_H
#define ALX_MASTER_CALL_JOB_H

#include "common/base/pool.h"
#include "common/rpc/server/server.h"

struct master;

struct call_job {
    struct master *master;
    struct rpc_call *call;           /* @run must finish it */
    const ProtobufCMessage *request; /* unpacked; lives as long as the call */
    const char *command;             /* name in the logs; NULL with call_job_start_for_all() */
    /* Private. */
    void (*run)(struct call_job *job);
    struct pool_job job;
    uint64_t start_ns;
    bool audited; /* the audit log was on when the call arrived */
};

/* Unpack @request as @type and run the job in the master's pool for slow work. Any earlier failure
 * finishes the call. A caller that is not a superuser gets PERMISSION_DENIED, which is logged by
 * call_job_log() under @command, a constant string. */
void call_job_start(struct master *master, struct rpc_call *call, const char *command,
                    const ProtobufCMessageDescriptor *type, struct rpc_bytes request,
                    void (*run)(struct call_job *job));
/* Like call_job_start(), for a request that any user may make. */
void call_job_start_for_all(struct master *master, struct rpc_call *call,
                            const ProtobufCMessageDescriptor *type, struct rpc_bytes request,
                            void (*run)(struct call_job *job));

/* Fail with PERMISSION_DENIED unless the caller is a superuser. For jobs of
 * call_job_start_for_all() that log refusals themselves. */
ALX_MUST_USE enum alx_code call_job_check_caller(const struct call_job *job, struct alx_error *err);
/* The same check for @user. */
ALX_MUST_USE enum alx_code call_job_check_user(const struct call_job *job, const char *user,
                                               struct alx_error *err);

struct call_action {
    const char *command;          /* "updateConf" */
    const char *subject, *detail; /* no secrets; NULL: none */
    const char *user;             /* the user that a worker acts for; NULL: the caller */
    enum alx_code code;           /* the result */
};
/* Log an administrative action or attempt to the master's log. Also write it to the audit log if
 * that is on, or was when the call arrived. Call before replying. */
void call_job_log(const struct call_job *job, const struct call_action *deed);
/* Log a job of call_job_start() and finish its call: with @reply if @code is OK, otherwise with
 * @err. */
void call_job_finish(const struct call_job *job, const char *subject, enum alx_code code,
                     const ProtobufCMessage *reply, const struct alx_error *err);

#endif
