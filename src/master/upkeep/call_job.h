/* Unary calls outside the file system services. A quick one is served on the network loop. An
 * administrative request may block on the journal or a disk, so it runs as a job in a pool. */
#ifndef ALX_MASTER_CALL_JOB_H
#define ALX_MASTER_CALL_JOB_H

#include "common/base/pool.h"
#include "common/rpc/server/server.h"

struct master;

struct call_job {
    struct master *master;
    struct rpc_call *call;           /* @run must finish it */
    const ProtobufCMessage *request; /* unpacked; lives as long as the call */
    const char *command;             /* call_method.command */
    /* Private. */
    struct pool_job job;
    uint64_t start_ns;
    bool audited; /* the audit log was on when the call arrived */
};

/* The rpc_method.data of such a call. */
struct call_method {
    const ProtobufCMessageDescriptor *request;
    /* For call_serve(). It must finish @call. @request is unpacked and lives as long as @call. */
    void (*serve)(struct master *master, struct rpc_call *call, const void *request);
    /* For call_job_start(). With a @command, a caller that is not a superuser gets
     * PERMISSION_DENIED, which is logged under that name. NULL: any user may call. */
    void (*run)(struct call_job *job);
    const char *command;
};

/* The callback and the data in an rpc_method, for requests of the type @message. */
#define CALL_METHOD(message, ...) (&(const struct call_method){&message##__descriptor, __VA_ARGS__})
#define ON_LOOP(message, serve) .on_unary = call_serve, .data = CALL_METHOD(message, serve)
#define IN_POOL(command, message, run)                                                             \
    .on_unary = call_job_start, .data = CALL_METHOD(message, NULL, run, command)

/* Unpack @request and serve it on this thread, or in the master's pool for slow work. Any earlier
 * failure finishes the call. @service is the struct master. */
void call_serve(void *service, struct rpc_call *call, struct rpc_bytes request);
void call_job_start(void *service, struct rpc_call *call, struct rpc_bytes request);

/* Fail with PERMISSION_DENIED unless the caller is a superuser. For jobs without a command that log
 * refusals themselves. */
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
/* Log a job under its command and finish its call: with @reply (NULL: an empty one) if @code is OK,
 * otherwise with @err. */
void call_job_finish(const struct call_job *job, const char *subject, enum alx_code code,
                     const ProtobufCMessage *reply, const struct alx_error *err);
/* The same without logging. */
void call_job_reply(const struct call_job *job, enum alx_code code, const ProtobufCMessage *reply,
                    const struct alx_error *err);

#endif
