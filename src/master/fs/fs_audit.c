/* Audit log entries for file system calls. */
#include "master/fs/fs_call.h"

void fs_audit_see(struct fs_call *call, const struct inode_view *inode)
{
    call->unseen = false;
    if (call->audited) {
        audit_permission_set(&call->permission, call->arena, inode);
    }
}

/* Record the permissions of the changed inode, if the reply did not read it. */
static void see_result(struct fs_call *call)
{
    struct namespace *ns = call->master->ns;
    struct inode_view inode;

    namespace_rdlock(ns);
    if (namespace_get(ns, call->result.id, &inode)) {
        fs_audit_see(call, &inode);
    }
    namespace_rdunlock(ns);
}

/* Alluxio names a change of attributes by the first of them. */
static const char *command_of(const struct fs_call *call)
{
    const Alluxio__Grpc__File__SetAttributePRequest *request = call->request;

    if (call->method->request != &alluxio__grpc__file__set_attribute_prequest__descriptor ||
        request == NULL || request->options == NULL) { /* the request may have failed to parse */
        return call->method->audited;
    }
    return request->options->owner != NULL   ? "chown"
           : request->options->group != NULL ? "chgrp"
           : request->options->mode != NULL  ? "chmod"
                                             : call->method->audited;
}

void fs_audit(struct fs_call *call, bool succeeded)
{
    struct audit_entry entry;

    if (!call->audited) {
        return;
    }
    if (call->unseen) {
        see_result(call);
    }
    entry = (struct audit_entry){
        .succeeded = succeeded,
        .allowed = !call->denied && call->err.code != ALX_PERMISSION_DENIED,
        .user = call->caller.user,
        .groups = call->caller.groups,
        .peer = rpc_call_peer(call->rpc),
        .command = command_of(call),
        .connection = rpc_call_connection(call->rpc),
        .source = call->path != NULL ? fs_requested_path(call, call->path) : call->subject,
        .target = call->target != NULL ? fs_requested_path(call, call->target) : NULL,
        .permission = &call->permission,
        .took_us = call->took_ns / 1000u,
        .ended_ns = call->start_ns + call->took_ns,
    };
    audit_add(call->master->audit, &entry);
}
