/* fs_call_start() unpacks the request, resolves the caller's groups and runs the method's handler
 * on the RPC loop. The handler replies at once or continues in steps: fs_freshen() syncs the
 * namespace with the UFS, fs_run_on_mount() moves to the mount's pool for UFS calls, and
 * fs_propose() changes the namespace through the journal.
 *
 * The handler restarts after a metastore cache miss, once fetch_misses() has loaded the data. It
 * also restarts, a limited number of times, if its change conflicts with another (ABORTED). */
#include "master/fs/fs_call.h"

#include <pthread.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/assert.h"
#include "common/base/messages.h"
#include "common/base/trace.h"
#include "master/fs/file_info.h"
#include "master/fs/fs_delegate.h"

#define ATTEMPTS_MAX 5u                 /* on conflicts */
#define FETCHES_MAX 64u                 /* beyond this, the cache is too small for the call */
#define REPLY_MS 1000u                  /* time allowed for a reply to reach the client */
#define SCRATCH_KEPT_BYTES (256u << 10) /* per replying thread */

/* Run a step on this thread, recording failed metastore reads in the call. The handler itself can
 * be restarted, so it reads from memory only: disk I/O would block the thread and the namespace
 * lock. */
static void run_step(struct fs_call *call, fs_step_fn step)
{
    bool memory_only = step == call->method->handle && call->fetches < FETCHES_MAX;

    uint64_t before = trace_set_request(rpc_call_trace(call->rpc));

    (void)namespace_watch(&call->unread);
    namespace_use_memory_only(memory_only ? &call->misses : NULL);
    step(call);
    (void)trace_set_request(before);
    (void)namespace_watch(NULL); /* the call may be gone */
    namespace_use_memory_only(NULL);
}

/* End the changes that the call has declared, and release its path lock. */
static void end_changes(struct fs_call *call)
{
    fs_end_change(call);
    if (call->changing) {
        ufs_guard_end(call->master->guard, &call->change);
        call->changing = false;
    }
}

static void reset_attempt(struct fs_call *call)
{
    end_changes(call);
    alx_error_clear(&call->err);
}

static void fetch_misses(struct pool_job *job)
{
    struct fs_call *call = container_of(job, struct fs_call, job);

    ALX_ASSERT(!call->settled); /* a restart would apply the change twice */
    namespace_fetch(call->master->ns, &call->misses);
    call->misses.any = call->unread = false;
    call->fetches++;
    reset_attempt(call);
    run_step(call, call->method->handle);
}

/* Call wherever a handler hands off the call. Returns true if it had a metastore cache miss; the
 * data is then fetched and the handler restarted. */
static bool fetched_first(struct fs_call *call)
{
    struct alx_error full;

    if (!call->misses.any) {
        return false;
    }
    call->job.run = fetch_misses;
    rpc_call_keep_waits(call->rpc);
    if (pool_submit(call->master->reads, &call->job, &full) == ALX_OK) {
        return true;
    }
    call->misses.any = false; /* the call fails, since its reads are incomplete */
    return false;
}

/* --- Completion --- */

/* Fail the RPC while the call's thread is still blocked in the UFS. */
static void fail_early(struct ufs_wait *wait, const struct alx_error *why)
{
    rpc_call_abort(container_of(wait, struct fs_call, wait)->rpc, why);
}

/* Register the call, until it ends, as a waiter on the UFS of @path. */
static void register_ufs_wait(struct fs_call *call, const char *path)
{
    uint32_t patience_ms = rpc_call_timeout_ms(call->rpc);

    if (!call->waits) {
        call->waits = true;
        call->wait = (struct ufs_wait){
            .path = path,
            .patience_ms = patience_ms > 2 * REPLY_MS ? patience_ms - REPLY_MS : patience_ms / 2,
            .give_up = fail_early};
        ufs_mounts_wait(call->master->mounts, &call->wait);
    }
}

/* Release the call's resources. */
static void fs_release(struct fs_call *call)
{
    rpc_call_keep_waits(call->rpc); /* the next holder of the path lock starts on this thread */
    if (call->waits) {
        ufs_mounts_end_wait(call->master->mounts, &call->wait);
        call->waits = false;
    }
    end_changes(call);
    ufs_mount_unref(call->mount);
    call->mount = NULL;
    group_list_unref(call->caller.groups);
    call->caller.groups = NULL;
    fs_record_rpc(call->took_ns);
    rpc_call_set_subject(call->rpc, call->path);
}

bool fs_is_current(struct fs_call *call)
{
    if (call->unread) {
        (void)namespace_fail_unread(&call->err); /* an inode that seemed absent may exist */
        return false;
    }
    if (call->settled ||
        (call->lead_term != 0 && journal_lead_term(call->master->journal) == call->lead_term)) {
        return true;
    }
    (void)alx_fail(&call->err, ALX_UNAVAILABLE,
                   "this master has lost its quorum: another may lead");
    return false;
}

/* A call that fails for lost leadership is retried on, and audited by, another master. */
bool fs_end(struct fs_call *call)
{
    bool current = fs_is_current(call);

    call->took_ns = clock_mono_ns(call->master->clock) - call->start_ns;
    if (current) {
        fs_audit(call, true);
    }
    fs_release(call);
    return current;
}

void fs_reply(struct fs_call *call, const ProtobufCMessage *reply)
{
    if (fetched_first(call)) {
        return;
    }
    if (fs_end(call)) {
        rpc_call_reply(call->rpc, reply);
    } else {
        rpc_call_fail(call->rpc, &call->err);
    }
}

void fs_reply_bytes(struct fs_call *call, struct rpc_bytes packed)
{
    if (fetched_first(call)) {
        return;
    }
    if (fs_end(call)) {
        rpc_call_reply_bytes(call->rpc, packed);
    } else {
        rpc_call_fail(call->rpc, &call->err);
    }
}

void fs_reply_empty(struct fs_call *call)
{
    fs_reply_bytes(call, (struct rpc_bytes){.data = (const uint8_t *)"", .length_bytes = 0});
}

void fs_fail(struct fs_call *call)
{
    if (fetched_first(call)) {
        return;
    }
    if (call->link_followed) {
        call->link_followed = false;
        reset_attempt(call);
        fs_run_in(call, call->master->names, call->method->handle);
        return;
    }
    call->took_ns = clock_mono_ns(call->master->clock) - call->start_ns;
    if (call->err.code == ALX_UNAVAILABLE || fs_is_current(call)) {
        fs_audit(call, false);
    } /* otherwise the error may be stale, and another master will reply */
    fs_release(call);
    rpc_call_fail(call->rpc, &call->err);
}

void fs_finish(struct fs_call *call, enum alx_code code, const ProtobufCMessage *reply)
{
    if (code != ALX_OK) {
        fs_fail(call);
    } else if (reply == NULL) {
        fs_reply_empty(call);
    } else {
        fs_reply(call, reply);
    }
}

void fs_fail_with(struct fs_call *call, enum alx_code code, const char *format, ...)
{
    char text[sizeof(call->err.message)];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    (void)alx_fail(&call->err, code, "%s", text);
    fs_fail(call);
}

void fs_fail_memory(struct fs_call *call)
{
    fs_fail_with(call, ALX_RESOURCE_EXHAUSTED, "the master is out of memory for this call");
}

/* --- Start: request, caller, handler --- */

/* Parse RequestExtension.user, a length-prefixed string. Returns false when memory runs out. */
static bool parse_user(struct fs_call *call, const ProtobufCMessageUnknownField *field)
{
    size_t at = 0;

    while (at < field->len && field->data[at] >= 0x80) {
        at++;
    }
    at += at < field->len;
    call->for_user = arena_strndup(call->arena, (const char *)field->data + at, field->len - at);
    return call->for_user != NULL;
}

/* Parse RequestExtension from the request's unknown fields. Returns false when memory runs out. */
static bool parse_extension(struct fs_call *call, const ProtobufCMessage *request)
{
    for (unsigned i = 0; i < request->n_unknown_fields; i++) {
        const ProtobufCMessageUnknownField *field = &request->unknown_fields[i];

        if (field->tag == REQUEST_LINKS_FIELD && field->wire_type == PROTOBUF_C_WIRE_TYPE_VARINT &&
            field->len == 1 && field->data[0] <= ALLUXD__POSIX__LINKS__LINKS_RESOLVED) {
            call->links = (Alluxd__Posix__Links)field->data[0];
        }
        if (field->tag == REQUEST_DIRECTORIES_FIELD &&
            field->wire_type == PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED && field->len > 0 &&
            field->len < 128 && field->data[0] == field->len - 1) {
            call->directories = field->data + 1;
            call->directory_count = field->data[0] / 16u;
        }
        if (field->tag == REQUEST_USER_FIELD &&
            field->wire_type == PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED && !parse_user(call, field)) {
            return false;
        }
    }
    return true;
}

static void run_job(struct pool_job *job)
{
    struct fs_call *call = container_of(job, struct fs_call, job);

    run_step(call, call->next);
}

void fs_run_in(struct fs_call *call, struct pool *pool, fs_step_fn next)
{
    if (fetched_first(call)) {
        return;
    }
    call->next = next;
    call->job.run = run_job;
    rpc_call_keep_waits(call->rpc);
    if (pool_submit(pool, &call->job, &call->err) != ALX_OK) {
        fs_fail(call);
    }
}

void fs_run_blocking(struct fs_call *call)
{
    fs_run_in(call, call->master->names, call->method->blocking);
}

static void handle_for_user(struct fs_call *call)
{
    enum alx_code code =
        strcmp(call->caller.user, call->for_user) == 0
            ? ALX_OK
            : permission_check_superuser(&call->master->permission, &call->caller, &call->err);

    if (code != ALX_OK || fs_act_for(call, call->for_user) != ALX_OK) {
        fs_fail(call);
        return;
    }
    run_step(call, call->method->handle);
}

static void with_groups(struct fs_call *call, const struct group_list *groups)
{
    caller_init(&call->caller, &call->master->permission, rpc_call_user(call->rpc), groups);
    if (call->for_user != NULL) {
        fs_run_in(call, call->master->names, handle_for_user);
        return;
    }
    run_step(call, call->method->handle);
}

static void look_up_groups(struct fs_call *call)
{
    const struct group_list *groups = groups_lookup(call->master->groups, rpc_call_user(call->rpc));

    if (groups == NULL) {
        fs_fail_memory(call);
        return;
    }
    with_groups(call, groups);
}

enum alx_code fs_act_for(struct fs_call *call, const char *user)
{
    const struct group_list *groups = groups_lookup(call->master->groups, text_or_empty(user));

    if (groups == NULL) {
        return alx_fail(&call->err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    group_list_unref(call->caller.groups);
    caller_init(&call->caller, &call->master->permission, text_or_empty(user), groups);
    return ALX_OK;
}

void fs_call_start(void *service, struct rpc_call *rpc, struct rpc_bytes request)
{
    const struct fs_method *method = rpc_call_method_data(rpc);
    struct master *master = service;
    struct arena *arena = rpc_call_arena(rpc);
    struct fs_call *call = arena_alloc(arena, sizeof(*call));

    if (call == NULL) {
        rpc_call_fail_memory(rpc);
        return;
    }
    memset(call, 0, offsetof(struct fs_call, err));
    alx_error_clear(&call->err);
    call->misses.any = false;
    call->master = master;
    call->rpc = rpc;
    call->arena = arena;
    call->method = method;
    call->audited = method->audited != NULL && audit_is_on(master->audit);
    call->start_ns = clock_mono_ns(master->clock);
    call->lead_term = journal_lead_term(master->journal); /* rechecked by fs_is_current() */
    call->request = rpc_call_unpack(rpc, method->request, request, &call->err);
    if (call->request == NULL || !fs_is_current(call)) {
        fs_fail(call);
        return;
    }
    if (!parse_extension(call, call->request)) {
        fs_fail_memory(call);
        return;
    }
    fs_count(method->operations, 1);
    fs_count(method->audited != NULL ? FS_FILE_OPERATIONS : FS_NO_METRIC, 1);
    const struct group_list *groups = groups_cached(master->groups, rpc_call_user(rpc));
    if (groups != NULL) {
        with_groups(call, groups);
    } else {
        fs_run_in(call, master->names, look_up_groups);
    }
}

void *fs_new_state(struct fs_call *call, size_t bytes)
{
    void *state = call->state = arena_zalloc(call->arena, bytes);

    if (state == NULL) {
        fs_fail_memory(call);
    }
    return state;
}

bool fs_parse_path(struct fs_call *call, const char *text, const char **out_path)
{
    char normal[PATH_BUFFER_BYTES];

    if (path_normalize(text_or_empty(text), normal, &call->err) != ALX_OK) {
        fs_fail(call);
        return false;
    }
    *out_path = fs_resolved_path(call, normal);
    if (*out_path == normal) {
        *out_path = arena_strdup(call->arena, normal);
    }
    if (*out_path == NULL) {
        fs_fail_memory(call);
        return false;
    }
    return true;
}

/* --- Freshness --- */

/* Return true if the request may retry a change that an earlier leader left half done. A sync would
 * mistake that for an external change. */
static bool may_be_repeated(const struct fs_call *call,
                            const Alluxio__Grpc__File__FileSystemMasterCommonPOptions *common)
{
    return common != NULL && common->operationid != NULL &&
           common->operationid->has_leastsignificantbits &&
           !ufs_sync_is_settled(call->master->sync);
}

struct fs_freshness
fs_freshness_of(const struct fs_call *call, enum sync_depth depth,
                const Alluxio__Grpc__File__FileSystemMasterCommonPOptions *common,
                const Alluxio__Grpc__File__LoadMetadataPType *load)
{
    struct fs_freshness freshness = {.depth = depth};

    freshness.interval_ms =
        common != NULL && common->has_syncintervalms
            ? common->syncintervalms
            : conf_ms(call->master->conf, CONF_ALLUXIO_USER_FILE_METADATA_SYNC_INTERVAL);
    if (common == NULL || !common->has_syncintervalms || common->syncintervalisdefault) {
        freshness.interval_ms =
            ufs_sync_path_interval(call->master->sync, call->path, freshness.interval_ms);
    }
    if (may_be_repeated(call, common)) {
        freshness.interval_ms = -1;
    }
    if (load != NULL) {
        freshness.load = (enum sync_load) * load;
    } else {
        const char *text =
            conf_string(call->master->conf, CONF_ALLUXIO_USER_FILE_METADATA_LOAD_TYPE);

        freshness.load = strcmp(text, "NEVER") == 0    ? SYNC_LOAD_NEVER
                         : strcmp(text, "ALWAYS") == 0 ? SYNC_LOAD_ALWAYS
                                                       : SYNC_LOAD_ONCE;
    }
    return freshness;
}

static void on_synced(struct sync_request *request)
{
    struct fs_call *call = container_of(request, struct fs_call, sync);

    if (request->error.code != ALX_OK) {
        call->err = request->error;
        if (request->settled != NULL) {
            run_step(call, call->next);
        } else {
            fs_fail(call);
        }
    } else if (request->interval_ms >= 0) { /* the sync may have changed cached inodes */
        fs_when_all_acked(call, call->next);
    } else {
        run_step(call, call->next);
    }
}

static void tree_settled(struct sync_request *request, const char *path)
{
    struct fs_call *call = container_of(request, struct fs_call, sync);

    call->tree_settled(call, path);
}

void fs_freshen(struct fs_call *call, const char *path, struct fs_freshness freshness,
                fs_step_fn next)
{
    bool fresh = ufs_sync_is_fresh(call->master->sync, path, freshness.depth, freshness.load,
                                   freshness.interval_ms);

    if (fetched_first(call)) {
        return;
    }
    if (fresh) {
        next(call);
        return;
    }
    register_ufs_wait(call, path);
    call->next = next;
    call->sync = (struct sync_request){.path = path,
                                       .depth = freshness.depth,
                                       .load = freshness.load,
                                       .interval_ms = freshness.interval_ms,
                                       .done = on_synced};
    if (freshness.settled != NULL && freshness.interval_ms < 0) {
        call->tree_settled = freshness.settled;
        call->sync.settled = tree_settled;
    }
    if (ufs_sync_start(call->master->sync, &call->sync, &call->err) != ALX_OK) {
        fs_fail(call);
    }
}

/* --- The UFS of a mount --- */

/* Return true if the client cancelled the call. A journaled change must still reach the UFS. */
static bool is_given_up(const struct fs_call *call)
{
    return !call->settled && rpc_call_cancelled(call->rpc);
}

static void run_on_mount(struct pool_job *job)
{
    struct fs_call *call = container_of(job, struct fs_call, job);

    if (is_given_up(call)) {
        fs_fail_with(call, ALX_CANCELLED, "the caller did not wait for the UFS");
        return;
    }
    /* The UFS has no fencing, so recheck leadership: this master may have stalled meanwhile. */
    if ((call->opening_for_write && !fs_is_current(call)) ||
        ufs_mount_open(call->mount, call->opening_for_write, &call->ufs, &call->err) != ALX_OK) {
        fs_fail(call);
        return;
    }
    run_step(call, call->next);
}

void fs_run_on_mount(struct fs_call *call, const char *path, bool write, fs_step_fn next)
{
    struct mount_view view;
    const char *rest;
    int64_t mount_id = 0;

    if (fetched_first(call)) {
        return;
    }
    namespace_rdlock(call->master->ns);
    if (namespace_mount_of(call->master->ns, path, &view, &rest)) {
        mount_id = view.id;
        call->ufs_path = arena_strdup(call->arena, rest);
    }
    namespace_rdunlock(call->master->ns);
    if (call->ufs_path == NULL) {
        fs_fail_memory(call);
        return;
    }
    register_ufs_wait(call, path);
    ufs_mount_unref(call->mount);
    call->mount = NULL;
    call->opening_for_write = write;
    call->next = next;
    call->job.run = run_on_mount;
    if (ufs_mounts_get(call->master->mounts, mount_id, &call->mount, &call->err) != ALX_OK ||
        pool_submit(call->mount->pool, &call->job, &call->err) != ALX_OK) {
        fs_fail(call);
    }
}

void fs_change_begin(struct fs_call *call, const char *path)
{
    if (!call->changing) {
        call->change = (struct ufs_change){.path = path};
        ufs_guard_begin(call->master->guard, &call->change);
        call->changing = true;
    }
}

/* Continue with the path lock held, unless the client gave up: it may have changed the path
 * since. */
static void continue_locked(struct fs_call *call)
{
    if (is_given_up(call)) {
        fs_fail_with(call, ALX_CANCELLED, "the caller did not wait for the change");
    } else {
        call->after_lock(call);
    }
}

static void on_paths_locked(struct ufs_change *change)
{
    struct fs_call *call = container_of(change, struct fs_call, change);

    trace_take_waits(NULL); /* they belong to the previous lock holder */
    trace_waited(TRACE_LOCK, clock_mono_ns(clock_real()) - call->waits_since_ns);
    call->changing = true;
    fs_run_in(call, call->master->names, continue_locked);
}

/* Called while the UFS change waits for its path lock. The call is not freed before then. */
static bool given_up(const struct ufs_change *change)
{
    return is_given_up(container_of(change, struct fs_call, change));
}

/* Do not touch the call: it may be anywhere, or finished. The guard checks its current waiters for
 * cancellation now, and later ones when they enter. */
void fs_call_on_cancel(void *service, struct rpc_call *rpc)
{
    struct master *master = service;

    (void)rpc;
    ufs_guard_wake_abandoned(master->guard);
}

void fs_lock_paths(struct fs_call *call, const char *path, const char *other, fs_step_fn next)
{
    if (fetched_first(call)) {
        return;
    }
    ALX_ASSERT(!call->changing); /* the guard has call->change in a list */
    register_ufs_wait(call, path);
    call->after_lock = next;
    call->change = (struct ufs_change){.path = path,
                                       .other = other,
                                       .kind = UFS_CHANGE_TREE,
                                       .granted = on_paths_locked,
                                       .given_up = given_up};
    call->waits_since_ns = clock_mono_ns(clock_real());
    rpc_call_keep_waits(call->rpc);
    if (ufs_guard_enter(call->master->guard, &call->change)) {
        call->changing = true;
        continue_locked(call);
    }
}

/* --- Changes --- */

const Alluxio__Grpc__File__FileSystemMasterCommonPOptions *
fs_common_of(struct fs_call *call, Alluxio__Grpc__File__FsOpPId *operation)
{
    alluxio__grpc__file__file_system_master_common_poptions__init(&call->common);
    call->common.operationid = operation;
    return &call->common;
}

Alluxd__Journal__Command
fs_command(const struct fs_call *call, Alluxd__Journal__Command__ChangeCase change,
           const Alluxio__Grpc__File__FileSystemMasterCommonPOptions *common)
{
    Alluxd__Journal__Command command = journal_command(call->master->clock, change);

    if (common != NULL && common->operationid != NULL) {
        command.has_operation_high = command.has_operation_low = 1;
        command.operation_high = (uint64_t)common->operationid->mostsignificantbits;
        command.operation_low = (uint64_t)common->operationid->leastsignificantbits;
    }
    return command;
}

bool fs_done_before(struct fs_call *call,
                    const Alluxio__Grpc__File__FileSystemMasterCommonPOptions *common)
{
    call->result.repeated =
        common != NULL && common->operationid != NULL &&
        namespace_operation_done(
            call->master->ns, (uint64_t)common->operationid->mostsignificantbits,
            (uint64_t)common->operationid->leastsignificantbits, &call->result.id);
    return call->result.repeated;
}

enum alx_code fs_note_begun(struct fs_call *call,
                            const Alluxio__Grpc__File__FileSystemMasterCommonPOptions *common)
{
    Alluxd__Journal__Command command =
        fs_command(call, ALLUXD__JOURNAL__COMMAND__CHANGE_BEGIN, common);
    Alluxd__Journal__Begin begin = ALLUXD__JOURNAL__BEGIN__INIT;

    if (!command.has_operation_low) {
        return ALX_OK;
    }
    command.operation_low = ~command.operation_low;
    command.begin = &begin;
    return journal_change(call->master->journal, &command, NULL, &call->err);
}

bool fs_begun_before(const struct fs_call *call,
                     const Alluxio__Grpc__File__FileSystemMasterCommonPOptions *common)
{
    return common != NULL && common->operationid != NULL &&
           namespace_operation_done(call->master->ns,
                                    (uint64_t)common->operationid->mostsignificantbits,
                                    ~(uint64_t)common->operationid->leastsignificantbits, NULL);
}

void fs_restart(struct fs_call *call)
{
    reset_attempt(call);
    call->route_count = call->links_followed = 0; /* link targets may have changed */
    if (++call->attempts >= ATTEMPTS_MAX) {
        fs_fail_with(call, ALX_UNAVAILABLE, "the path kept changing concurrently, try again");
        return;
    }
    call->method->handle(call);
}

static void on_acknowledged(struct watch_wait *wait)
{
    struct fs_call *call = container_of(wait, struct fs_call, ack_wait);

    run_step(call, call->next);
}

void fs_when_all_acked(struct fs_call *call, fs_step_fn next)
{
    call->next = next;
    call->ack_wait.done = on_acknowledged;
    if (!watchers_wait_all(call->master->watchers, &call->ack_wait)) {
        run_step(call, next);
    }
}

void fs_when_acked(struct fs_call *call, fs_step_fn next)
{
    if (call->result.repeated) { /* the state of its invalidations is unknown */
        fs_when_all_acked(call, next);
        return;
    }
    call->next = next;
    call->ack_wait.done = on_acknowledged;
    if (!watchers_wait(call->master->watchers, call->result.change, &call->ack_wait)) {
        run_step(call, next);
    }
}

static void on_proposed(struct proposal *proposal)
{
    struct fs_call *call = container_of(proposal, struct fs_call, proposal);

    trace_take_waits(NULL);
    trace_waited(TRACE_JOURNAL, clock_mono_ns(clock_real()) - call->waits_since_ns);
    call->result = proposal->result;
    if (proposal->error.code == ALX_ABORTED) {
        fs_run_in(call, call->master->names, fs_restart);
        return;
    }
    call->settled = true;
    if (proposal->error.code != ALX_OK) {
        call->err = proposal->error;
        fs_fail(call);
        return;
    }
    call->unseen = true;
    fs_when_acked(call, call->next);
}

void fs_propose(struct fs_call *call, const Alluxd__Journal__Command *command, fs_step_fn applied)
{
    if (fetched_first(call)) {
        return;
    }
    call->next = applied;
    call->proposal = (struct proposal){.done = on_proposed};
    call->waits_since_ns = clock_mono_ns(clock_real());
    rpc_call_keep_waits(call->rpc);
    if (call->unread || journal_propose_command(call->master->journal, &call->proposal, command,
                                                call->arena, &call->err) != ALX_OK) {
        fs_fail(call);
    }
}

bool fs_change(struct fs_call *call, const Alluxd__Journal__Command *command, fs_step_fn undo)
{
    enum alx_code code =
        call->unread ? namespace_fail_unread(&call->err)
                     : journal_change(call->master->journal, command, &call->result, &call->err);

    if (code != ALX_OK && code != ALX_UNAVAILABLE && undo != NULL) {
        undo(call);
    }
    if (code == ALX_ABORTED) {
        fs_restart(call);
        return false;
    }
    call->settled = true;
    if (code != ALX_OK) {
        fs_fail(call);
        return false;
    }
    call->unseen = true;
    return true;
}

/* --- Replies with a FileInfo --- */

/* Key of a reusable per-thread buffer for packing replies. */
static pthread_key_t scratch_key;

static void scratch_free(void *value)
{
    buf_deinit(value);
    free(value);
}

static void scratch_make_key(void)
{
    int error = pthread_key_create(&scratch_key, scratch_free);

    ALX_ASSERT(error == 0); /* a process has 1024 keys */
}

static struct buf *scratch_buffer(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    struct buf *buf;

    (void)pthread_once(&once, scratch_make_key);
    buf = pthread_getspecific(scratch_key);
    if (buf == NULL) {
        buf = calloc(1, sizeof(*buf));
        if (buf != NULL && pthread_setspecific(scratch_key, buf) != 0) {
            free(buf);
            buf = NULL;
        }
    }
    if (buf != NULL) {
        buf_clear(buf);
    }
    return buf;
}

void fs_reply_file_info(struct fs_call *call, const struct inode_view *inode,
                        const struct mount_view *mount, const char *path)
{
    struct buf *out = scratch_buffer();
    const char *asked = fs_requested_path(call, path);
    struct inode_view named;
    struct file_info_source source = {.inode = inode,
                                      .path = asked,
                                      .mount = mount,
                                      .ufs_path = fs_ufs_path(mount, path),
                                      .blocks = call->master->blocks,
                                      .arena = call->arena};

    if (asked != path) {
        named = *inode;
        named.name = path_name(asked);
        named.name_bytes = (uint8_t)strlen(named.name);
        source.inode = &named;
    }
    if (out == NULL || !file_info_append(out, 0x0A, &source) || !fs_append_delegation(call, out)) {
        fs_fail_memory(call);
        return;
    }
    fs_reply_bytes(call, (struct rpc_bytes){.data = out->data, .length_bytes = out->length_bytes});
    if (out->capacity_bytes > SCRATCH_KEPT_BYTES) {
        buf_deinit(out);
    }
}

bool fs_reply_file_info_of(struct fs_call *call, uint64_t id)
{
    struct namespace *ns = call->master->ns;
    struct mount_view mount;
    struct inode_view inode;
    char path[PATH_BUFFER_BYTES];

    namespace_rdlock(ns);
    bool found = namespace_get(ns, id, &inode) && namespace_path(ns, id, path) &&
                 namespace_mount_of(ns, path, &mount, NULL);
    if (found) {
        fs_audit_see(call, &inode);
        fs_reply_file_info(call, &inode, &mount, path);
    }
    namespace_rdunlock(ns);
    return found;
}

uint32_t mode_of(const Alluxio__Grpc__PMode *mode)
{
    return (uint32_t)(mode->ownerbits - 1) << 6 | (uint32_t)(mode->groupbits - 1) << 3 |
           (uint32_t)(mode->otherbits - 1) | (mode->special & 7) << 9;
}
