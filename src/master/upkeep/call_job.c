#include "master/upkeep/call_job.h"

#include "common/base/log.h"
#include "common/base/messages.h"
#include "master/audit/audit.h"
#include "master/parts.h"

enum alx_code call_job_check_user(const struct call_job *job, const char *user,
                                  struct alx_error *err)
{
    return permission_check_superuser_name(&job->master->permission, job->master->groups, user,
                                           err);
}

enum alx_code call_job_check_caller(const struct call_job *job, struct alx_error *err)
{
    return call_job_check_user(job, rpc_call_user(job->call), err);
}

void call_job_log(const struct call_job *job, const struct call_action *deed)
{
    static struct log_rate denied_rate;
    struct master *master = job->master;
    uint64_t now_ns = clock_mono_ns(master->clock);
    struct audit_entry entry = {
        .succeeded = deed->code == ALX_OK,
        .allowed = deed->code != ALX_PERMISSION_DENIED,
        .user = deed->user != NULL ? deed->user : rpc_call_user(job->call),
        .peer = rpc_call_peer(job->call),
        .command = deed->command,
        .source = deed->subject,
        .target = deed->detail,
        .took_us = clock_elapsed(now_ns, job->start_ns) / 1000u,
        .ended_ns = now_ns,
    };

    if (entry.allowed || log_some(&denied_rate)) {
        LOG_INFO("event=administered command=%s subject=\"%s\" detail=\"%s\" user=%s code=%s",
                 log_text(deed->command), log_text(text_or_empty(deed->subject)),
                 log_text(text_or_empty(deed->detail)), log_text(entry.user),
                 alx_code_name(deed->code));
    }
    if (job->audited || audit_is_on(master->audit)) {
        entry.groups = groups_lookup(master->groups, entry.user);
        audit_add(master->audit, &entry);
        group_list_unref(entry.groups);
    }
}

void call_job_finish(const struct call_job *job, const char *subject, enum alx_code code,
                     const ProtobufCMessage *reply, const struct alx_error *err)
{
    call_job_log(job,
                 &(struct call_action){.command = job->command, .subject = subject, .code = code});
    call_job_reply(job, code, reply, err);
}

void call_job_reply(const struct call_job *job, enum alx_code code, const ProtobufCMessage *reply,
                    const struct alx_error *err)
{
    if (code != ALX_OK) {
        rpc_call_fail(job->call, err);
    } else if (reply == NULL) {
        rpc_call_reply_empty(job->call);
    } else {
        rpc_call_reply(job->call, reply);
    }
}

static void run_job(struct pool_job *pool_job)
{
    struct call_job *job = container_of(pool_job, struct call_job, job);
    const struct call_method *method = rpc_call_method_data(job->call);
    struct alx_error err;

    if (job->command != NULL && call_job_check_caller(job, &err) != ALX_OK) {
        call_job_log(job, &(struct call_action){.command = job->command, .code = err.code});
        rpc_call_fail(job->call, &err);
        return;
    }
    method->run(job);
}

void call_job_start(void *service, struct rpc_call *call, struct rpc_bytes request)
{
    const struct call_method *method = rpc_call_method_data(call);
    struct master *master = service;
    struct call_job *job = arena_alloc(rpc_call_arena(call), sizeof(*job));
    struct alx_error err;

    if (job == NULL) {
        rpc_call_fail_memory(call);
        return;
    }
    *job = (struct call_job){.master = master,
                             .call = call,
                             .command = method->command,
                             .job = {.run = run_job},
                             .start_ns = clock_mono_ns(master->clock),
                             .audited = audit_is_on(master->audit)};
    job->request = rpc_call_unpack(call, method->request, request, &err);
    if (job->request == NULL || pool_submit(master->lists, &job->job, &err) != ALX_OK) {
        rpc_call_fail(call, &err);
    }
}

void call_serve(void *service, struct rpc_call *call, struct rpc_bytes request)
{
    const struct call_method *method = rpc_call_method_data(call);
    struct alx_error err;
    const ProtobufCMessage *message = rpc_call_unpack(call, method->request, request, &err);

    if (message == NULL) {
        rpc_call_fail(call, &err);
    } else {
        method->serve(service, call, message);
    }
}
