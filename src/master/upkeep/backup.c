/* On the leader, backups_start() submits run_own(), which tries each master in turn
 * (take_on_standby()). A standby takes the backup in run_served(): it catches up with the leader,
 * exports the state from its journal and writes it to the directory (take_here()). The leader does
 * this itself if it is the only master, or if no standby can and the request allows it. */
#include "master/upkeep/backup.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "alluxd/master.pb-c.h"
#include "common/base/log.h"
#include "common/base/messages.h"
#include "common/conf/masters.h"
#include "common/rpc/client/client.h"
#include "master/journal/disk/checkpoint.h"
#include "master/parts.h"
#include "master/ufs/ufs_mounts.h"
#include "master/upkeep/backup_file.h"
#include "master/upkeep/master_metrics.h"

#define HISTORY_MAX 16u
#define QUEUE_MAX 4u
/* One thread for this master's own backup, which may wait for another master, and one for a
 * leader's request, which never does. With one thread, two successive leaders could deadlock. */
#define THREADS 2u
#define NICE 5        /* client requests take priority */
#define LAG_MS 30000u /* how long a standby may take to catch up */
#define POLL_US 10000u
#define REPLY_BYTES (1u << 20)
#define DAILY_RETRY_MS 300000u

struct backups {
    struct master *master;
    struct pool *pool;
    struct rpc_client *client;
    _Atomic bool stopping;
    pthread_mutex_t exporting; /* concurrent exports would write the same file */
    pthread_mutex_t lock;
    pthread_cond_t changed;
    bool running;
    struct backup_status all[HISTORY_MAX]; /* ring of recent backups */
    size_t next;
    int64_t daily_ms;        /* scheduled time of the last completed daily backup */
    uint64_t daily_retry_ms; /* monotonic; earliest next attempt */
};

struct backup_job {
    struct pool_job job;
    struct backups *backups;
    struct backup_request request; /* its directory points to @directory */
    char directory[PATH_BUFFER_BYTES];
    struct backup_status *status; /* for the leader's own backup; NULL: reply to @call */
    struct rpc_call *call;
    uint64_t applied_index;
    int64_t daily_ms; /* scheduled time of a daily backup; 0: on request */
};

/* --- Taking a backup locally --- */

/* Open the root UFS, which holds non-local backups. Always unref *out_mount. */
static enum alx_code open_root(struct backups *backups, struct ufs_mount **out_mount,
                               struct ufs **out_ufs, struct alx_error *err)
{
    enum alx_code code = ufs_mounts_get(backups->master->mounts, 1, out_mount, err);

    return code == ALX_OK ? ufs_mount_open(*out_mount, true, out_ufs, err) : code;
}

/* Write the checkpoint in @fd to a backup file, on the local disk or in the root UFS. */
static enum alx_code write_file(struct backups *backups, const struct backup_request *request,
                                int fd, struct backup_status *out, struct alx_error *err)
{
    struct ufs_mount *mount = NULL;
    struct ufs *local = NULL, *ufs = NULL;
    char name[BACKUP_NAME_BYTES], path[PATH_BUFFER_BYTES];
    enum alx_code code;

    backup_name(clock_wall_ms(backups->master->clock), name);
    if (!path_join(request->directory, name, path)) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "the path of the backup is too long");
    }
    if (request->local) {
        code = ufs_open("/", NULL, 0, &local, err);
        ufs = local;
    } else {
        code = open_root(backups, &mount, &ufs, err);
    }
    if (code == ALX_OK) {
        code = backup_file_write(ufs, path, fd, &backups->stopping, err);
    }
    if (code == ALX_OK &&
        (request->local || !ufs_full_path(ufs_uri(ufs), path, out->uri, sizeof(out->uri)))) {
        (void)snprintf(out->uri, sizeof(out->uri), "%s", path);
    }
    ufs_close(local);
    ufs_mount_unref(mount);
    return code;
}

static enum alx_code take_here(struct backups *backups, const struct backup_request *request,
                               struct backup_status *out, struct alx_error *err)
{
    struct master *master = backups->master;
    uint64_t began_ms = clock_mono_ms(master->clock);
    struct namespace_counts counts;
    struct checkpoint checkpoint;
    enum alx_code code;
    int fd;

    pthread_mutex_lock(&backups->exporting);
    code = journal_export(master->journal, &checkpoint, &fd, err);
    pthread_mutex_unlock(&backups->exporting);
    if (code != ALX_OK) {
        return code;
    }
    namespace_rdlock(master->ns);
    namespace_counts(master->ns, &counts); /* slightly later, but only informational */
    namespace_rdunlock(master->ns);
    code = write_file(backups, request, fd, out, err);
    (void)close(fd); /* read-only */
    if (code == ALX_OK) {
        (void)snprintf(out->host, sizeof(out->host), "%s", master->host);
        out->inodes = counts.files + counts.directories;
        master_metrics_set_backup(
            MASTER_BACKUP_TAKEN,
            (struct master_backup){.inodes = out->inodes,
                                   .took_ms =
                                       clock_elapsed(clock_mono_ms(master->clock), began_ms)});
        LOG_INFO("event=backup_taken uri=%s inodes=%" PRIu64 " index=%" PRIu64, log_text(out->uri),
                 out->inodes, checkpoint.applied_index);
    }
    return code;
}

/* --- Delegating to a standby --- */

struct delegation {
    struct rpc_request request;
    struct backups *backups;
    struct arena *arena;
    const Alluxd__Master__WriteBackupReply *reply;
    bool done;
};

static void delegation_done(struct rpc_request *request)
{
    struct delegation *delegation = container_of(request, struct delegation, request);
    struct backups *backups = delegation->backups;

    if (request->error.code == ALX_OK) {
        delegation->reply = alluxd__master__write_backup_reply__unpack(
            arena_protobuf(delegation->arena), request->reply.length_bytes, request->reply.data);
    }
    pthread_mutex_lock(&backups->lock);
    delegation->done = true;
    pthread_cond_broadcast(&backups->changed);
    pthread_mutex_unlock(&backups->lock);
}

/* Send the request and wait without a timeout. A dead connection or backups_stop() ends the
 * wait. */
static void wait_for_reply(struct backups *backups, struct delegation *delegation,
                           struct rpc_channel *channel)
{
    rpc_channel_call(channel, &delegation->request);
    pthread_mutex_lock(&backups->lock);
    while (!delegation->done) {
        if (atomic_load(&backups->stopping)) {
            rpc_request_cancel(&delegation->request);
        }
        pthread_cond_wait(&backups->changed, &backups->lock);
    }
    pthread_mutex_unlock(&backups->lock);
}

static enum alx_code delegate_to(struct backups *backups, const struct conf_master *at,
                                 struct rpc_bytes message, struct backup_status *out,
                                 struct alx_error *err)
{
    struct rpc_channel_options options = {.address = {.host = at->host, .port = at->port}};
    struct delegation delegation = {.request = {.path = "/alluxd.master.MasterControl/WriteBackup",
                                                .message = message,
                                                .done = delegation_done},
                                    .backups = backups,
                                    .arena = arena_new(REPLY_BYTES)};
    struct rpc_channel *channel = NULL;
    enum alx_code code = ALX_OK;

    if (delegation.arena == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    code = rpc_channel_new(backups->client, &options, &channel, err);
    if (code == ALX_OK) {
        wait_for_reply(backups, &delegation, channel);
        if (delegation.reply != NULL) {
            const Alluxd__Master__WriteBackupReply *reply = delegation.reply;

            (void)snprintf(out->host, sizeof(out->host), "%s", text_or_empty(reply->host));
            (void)snprintf(out->uri, sizeof(out->uri), "%s", text_or_empty(reply->uri));
            out->inodes = reply->inodes;
        } else {
            *err = delegation.request.error;
            code = err->code == ALX_OK ? alx_fail(err, ALX_INTERNAL, "malformed reply") : err->code;
        }
        rpc_channel_close(channel);
    }
    arena_free(delegation.arena);
    return code;
}

/* Return true if another master may succeed after this error. */
static bool may_try_next(enum alx_code code)
{
    return code == ALX_UNAVAILABLE || code == ALX_FAILED_PRECONDITION ||
           code == ALX_UNIMPLEMENTED || code == ALX_DEADLINE_EXCEEDED;
}

/* Try each master in turn. This one is included and refuses as the leader. FAILED_PRECONDITION:
 * none can take the backup. */
static enum alx_code take_on_standby(struct backups *backups, const struct backup_request *request,
                                     struct backup_status *out, struct alx_error *err)
{
    Alluxd__Master__WriteBackupRequest wire = ALLUXD__MASTER__WRITE_BACKUP_REQUEST__INIT;
    uint8_t packed[PATH_BUFFER_BYTES + 64];
    struct conf_master masters[CONF_MASTERS_MAX];
    struct journal_status status;
    size_t count = 0;
    enum alx_code code = conf_masters(backups->master->conf, masters, &count, err);
    struct alx_error last = {.message = "alluxio.master.rpc.addresses names none"};

    journal_status(backups->master->journal, &status);
    wire.directory = (char *)(uintptr_t)request->directory; /* protobuf-c fields are not const */
    wire.has_local = wire.has_applied_index = 1;
    wire.local = request->local;
    wire.applied_index = status.applied_index;
    struct rpc_bytes message = {packed, alluxd__master__write_backup_request__pack(&wire, packed)};

    for (size_t i = 0; i < count && code == ALX_OK; i++) {
        code = delegate_to(backups, &masters[i], message, out, err);
        if (code == ALX_OK) {
            return code;
        }
        if (!may_try_next(code)) {
            /* identifies the disk for --local */
            return alx_wrap(err, "master %.200s", masters[i].host);
        }
        if (masters[i].port != backups->master->rpc_port ||
            strcmp(masters[i].host, backups->master->host) != 0) {
            last = *err;
        }
        code = ALX_OK;
    }
    return code != ALX_OK
               ? code
               : alx_fail(err, ALX_FAILED_PRECONDITION,
                          "no standby can take the backup (%.300s): allow the leader to, "
                          "with --allow-leader",
                          last.message);
}

/* --- Daily backups --- */

/* Return true if this daily backup exists, possibly from an earlier leader. On errors return false;
 * taking the backup then reports them. */
static bool is_taken(struct backups *backups, const struct backup_job *job)
{
    struct ufs_mount *mount = NULL;
    int64_t newest_ms = 0;
    struct alx_error err;
    struct ufs *ufs;
    enum alx_code code = open_root(backups, &mount, &ufs, &err);

    if (code == ALX_OK) {
        code = backup_file_newest(ufs, job->directory, clock_wall_ms(backups->master->clock),
                                  &newest_ms, &err);
    }
    ufs_mount_unref(mount);
    return code == ALX_OK && newest_ms >= job->daily_ms;
}

static void remove_old(struct backups *backups, const char *directory)
{
    int64_t retained =
        conf_int(backups->master->conf, CONF_ALLUXIO_MASTER_DAILY_BACKUP_FILES_RETAINED);
    struct ufs_mount *mount = NULL;
    struct alx_error err;
    struct ufs *ufs;
    enum alx_code code = open_root(backups, &mount, &ufs, &err);

    if (code == ALX_OK) {
        code = backup_file_retain(ufs, directory, clock_wall_ms(backups->master->clock),
                                  retained < 1 ? 1 : (size_t)retained, &err);
    }
    if (code != ALX_OK) {
        LOG_WARN("event=old_backups_not_removed error=\"%s\"", log_text(err.message));
    }
    ufs_mount_unref(mount);
}

/* --- The job --- */

static enum alx_code take_backup(struct backups *backups, const struct backup_request *request,
                                 struct backup_status *out, struct alx_error *err)
{
    struct journal_member members[JOURNAL_MEMBERS_MAX];
    const struct conf *conf = backups->master->conf;
    enum alx_code code;

    if (request->bypass || !conf_bool(conf, CONF_ALLUXIO_MASTER_BACKUP_DELEGATION_ENABLED) ||
        journal_members(backups->master->journal, members, JOURNAL_MEMBERS_MAX) <= 1) {
        return take_here(backups, request, out, err);
    }
    code = take_on_standby(backups, request, out, err);
    if (code == ALX_FAILED_PRECONDITION && request->allow_leader) {
        code = take_here(backups, request, out, err);
    }
    return code;
}

static void finish_backup(struct backup_job *job, const struct backup_status *result,
                          enum alx_code code, const struct alx_error *err)
{
    struct backups *backups = job->backups;
    struct backup_status *status = job->status;

    if (code != ALX_OK) {
        LOG_ERROR("event=%s id=%s error=\"%s\" action=%s",
                  job->daily_ms != 0 ? "daily_backup_failed" : "backup_failed", status->id,
                  log_text(err->message), job->daily_ms != 0 ? "retry" : "none");
    }
    pthread_mutex_lock(&backups->lock);
    if (code == ALX_OK && job->daily_ms != 0) {
        backups->daily_ms = job->daily_ms;
        backups->daily_retry_ms = 0;
    }
    if (code == ALX_OK) {
        memcpy(status->host, result->host, sizeof(status->host));
        memcpy(status->uri, result->uri, sizeof(status->uri));
        status->inodes = result->inodes;
        status->state = BACKUP_COMPLETED;
    } else {
        status->error = *err;
        status->state = BACKUP_FAILED;
    }
    backups->running = false;
    pthread_cond_broadcast(&backups->changed);
    pthread_mutex_unlock(&backups->lock);
    if (code == ALX_OK && job->daily_ms != 0) {
        remove_old(backups, job->directory);
    }
}

static void run_own(struct pool_job *pool_job)
{
    struct backup_job *job = container_of(pool_job, struct backup_job, job);
    struct backups *backups = job->backups;
    struct backup_status result = {0};
    struct alx_error err;
    enum alx_code code;

    (void)setpriority(PRIO_PROCESS, (id_t)gettid(), NICE); /* best effort */
    pthread_mutex_lock(&backups->lock);
    job->status->state = BACKUP_RUNS;
    pthread_mutex_unlock(&backups->lock);
    if (job->daily_ms != 0 && is_taken(backups, job)) {
        LOG_INFO("event=daily_backup_exists directory=%s", log_text(job->directory));
        code = ALX_OK;
    } else {
        code = take_backup(backups, &job->request, &result, &err);
    }
    finish_backup(job, &result, code, &err);
    free(job);
}

static enum alx_code job_new(struct backups *backups, const struct backup_request *request,
                             void (*run)(struct pool_job *job), struct backup_job **out,
                             struct alx_error *err)
{
    const char *directory = request->directory;
    struct backup_job *job = calloc(1, sizeof(*job));

    if (job == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    if (directory == NULL || directory[0] == '\0') {
        directory = conf_string(backups->master->conf, CONF_ALLUXIO_MASTER_BACKUP_DIRECTORY);
    }
    if (path_normalize(directory, job->directory, err) != ALX_OK) {
        free(job);
        return alx_wrap(err, "a backup needs an absolute path in the root UFS, or with --local on "
                             "the master's disk");
    }
    job->job.run = run;
    job->backups = backups;
    job->request = *request;
    job->request.directory = job->directory;
    *out = job;
    return ALX_OK;
}

/* The caller holds the lock. */
static enum alx_code submit_own(struct backups *backups, struct backup_job *job,
                                struct backup_status *out, struct alx_error *err)
{
    enum alx_code code;

    if (backups->running) {
        return alx_fail(err, ALX_FAILED_PRECONDITION, "a backup is already in progress");
    }
    memset(out, 0, sizeof(*out));
    out->state = BACKUP_WAITS;
    uuid_new(out->id);
    job->status = &backups->all[backups->next];
    code = pool_submit(backups->pool, &job->job, err);
    if (code == ALX_OK) {
        *job->status = *out; /* the job first takes the lock */
        backups->running = true;
        backups->next = (backups->next + 1) % HISTORY_MAX;
    }
    return code;
}

static enum alx_code start_backup(struct backups *backups, const struct backup_request *request,
                                  int64_t daily_ms, struct backup_status *out,
                                  struct alx_error *err)
{
    struct backup_job *job;
    enum alx_code code = job_new(backups, request, run_own, &job, err);

    if (code != ALX_OK) {
        return code;
    }
    job->daily_ms = daily_ms;
    pthread_mutex_lock(&backups->lock);
    code = submit_own(backups, job, out, err);
    pthread_mutex_unlock(&backups->lock);
    if (code != ALX_OK) {
        free(job);
    }
    return code;
}

enum alx_code backups_start(struct backups *backups, const struct backup_request *request,
                            struct backup_status *out, struct alx_error *err)
{
    return start_backup(backups, request, 0, out, err);
}

void backups_status(struct backups *backups, const char *id, bool wait, struct backup_status *out)
{
    const struct backup_status *found = NULL;

    pthread_mutex_lock(&backups->lock);
    for (size_t i = 0; i < HISTORY_MAX; i++) {
        found = backups->all[i].id[0] != '\0' && strcmp(backups->all[i].id, id) == 0
                    ? &backups->all[i]
                    : found;
    }
    while (wait && found != NULL && found->state < BACKUP_COMPLETED) {
        pthread_cond_wait(&backups->changed, &backups->lock);
    }
    if (found != NULL) {
        *out = *found;
    } else {
        memset(out, 0, sizeof(*out));
        (void)snprintf(out->id, sizeof(out->id), "%s", id);
    }
    pthread_mutex_unlock(&backups->lock);
}

/* --- Serving the leader's request --- */

static enum alx_code catch_up(struct backups *backups, uint64_t applied_index,
                              struct alx_error *err)
{
    uint64_t end_ms = clock_mono_ms(backups->master->clock) + LAG_MS;
    struct journal_status status;

    for (;;) {
        journal_status(backups->master->journal, &status);
        if (status.phase == JOURNAL_LEADER) {
            return alx_fail(err, ALX_FAILED_PRECONDITION, "this master leads");
        }
        if (status.phase == JOURNAL_FOLLOWER && status.applied_index >= applied_index) {
            return ALX_OK;
        }
        if (atomic_load(&backups->stopping) || clock_mono_ms(backups->master->clock) >= end_ms) {
            return alx_fail(err, ALX_UNAVAILABLE, "this master is not up to date");
        }
        (void)usleep(POLL_US);
    }
}

static void run_served(struct pool_job *pool_job)
{
    struct backup_job *job = container_of(pool_job, struct backup_job, job);
    Alluxd__Master__WriteBackupReply reply = ALLUXD__MASTER__WRITE_BACKUP_REPLY__INIT;
    struct backup_status result = {0};
    struct alx_error err;
    enum alx_code code;

    (void)setpriority(PRIO_PROCESS, (id_t)gettid(), NICE);
    code = catch_up(job->backups, job->applied_index, &err);
    if (code == ALX_OK) {
        code = take_here(job->backups, &job->request, &result, &err);
    }
    if (code == ALX_OK) {
        reply.host = result.host;
        reply.uri = result.uri;
        reply.has_inodes = 1;
        reply.inodes = result.inodes;
        rpc_call_reply(job->call, &reply.base);
    } else {
        rpc_call_fail(job->call, &err);
    }
    free(job);
}

void backups_serve(struct backups *backups, struct rpc_call *call,
                   const struct backup_request *request, uint64_t applied_index)
{
    struct backup_job *job = NULL;
    struct alx_error err;
    enum alx_code code = journal_phase(backups->master->journal) == JOURNAL_LEADER
                             ? alx_fail(&err, ALX_FAILED_PRECONDITION, "this master leads")
                             : job_new(backups, request, run_served, &job, &err);

    if (code == ALX_OK) {
        job->call = call;
        job->applied_index = applied_index;
        code = pool_submit(backups->pool, &job->job, &err);
    }
    if (code != ALX_OK) {
        free(job);
        rpc_call_fail(call, &err);
    }
}

/* --- Daily schedule --- */

/* Return true if the daily backup is due, and delay the next attempt. It is not due while a backup
 * runs, since that may be the one. */
static bool is_due(struct backups *backups, int64_t daily_ms)
{
    const struct master *master = backups->master;
    uint64_t now_ms = clock_mono_ms(master->clock);
    bool due, empty;

    namespace_rdlock(master->ns);
    empty = namespace_is_empty(master->ns); /* the root is still being created or restored */
    namespace_rdunlock(master->ns);
    pthread_mutex_lock(&backups->lock);
    due = !empty && !backups->running && daily_ms != backups->daily_ms &&
          now_ms >= backups->daily_retry_ms;
    if (due) {
        backups->daily_retry_ms = now_ms + DAILY_RETRY_MS;
    }
    pthread_mutex_unlock(&backups->lock);
    return due;
}

void backups_daily(struct backups *backups)
{
    const struct conf *conf = backups->master->conf;
    struct backup_request request = {.allow_leader = true};
    struct backup_status started;
    struct alx_error err;
    int64_t daily_ms;

    if (!conf_bool(conf, CONF_ALLUXIO_MASTER_DAILY_BACKUP_ENABLED)) {
        return;
    }
    daily_ms = backup_last_ms(conf_string(conf, CONF_ALLUXIO_MASTER_DAILY_BACKUP_TIME),
                              clock_wall_ms(backups->master->clock));
    if (daily_ms == 0) {
        LOG_WARN("event=no_daily_backup reason=\"%s is not HH:MM\"",
                 CONF_ALLUXIO_MASTER_DAILY_BACKUP_TIME);
    } else if (is_due(backups, daily_ms) &&
               start_backup(backups, &request, daily_ms, &started, &err) != ALX_OK) {
        LOG_WARN("event=daily_backup_failed error=\"%s\" action=retry", log_text(err.message));
    }
}

/* --- Lifecycle --- */

enum alx_code backups_new(struct master *master, struct backups **out, struct alx_error *err)
{
    struct backups *backups = calloc(1, sizeof(*backups));
    enum alx_code code;

    if (backups == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    backups->master = master;
    (void)pthread_mutex_init(&backups->exporting, NULL);
    (void)pthread_mutex_init(&backups->lock, NULL);
    (void)pthread_cond_init(&backups->changed, NULL);
    code = pool_new("backup", THREADS, QUEUE_MAX, &backups->pool, err);
    if (code == ALX_OK) {
        code = rpc_client_new(master->conf, 1, &backups->client, err);
    }
    if (code != ALX_OK) {
        backups_free(backups);
        return code;
    }
    /* other masters accept only a superuser */
    rpc_client_set_user(backups->client, master->permission.superuser);
    *out = backups;
    return ALX_OK;
}

void backups_stop(struct backups *backups)
{
    if (backups == NULL) {
        return;
    }
    pthread_mutex_lock(&backups->lock);
    atomic_store(&backups->stopping, true);
    pthread_cond_broadcast(&backups->changed);
    pthread_mutex_unlock(&backups->lock);
    pool_close(backups->pool);
}

void backups_free(struct backups *backups)
{
    if (backups == NULL) {
        return;
    }
    pool_free(backups->pool);
    rpc_client_free(backups->client);
    (void)pthread_cond_destroy(&backups->changed);
    (void)pthread_mutex_destroy(&backups->lock);
    (void)pthread_mutex_destroy(&backups->exporting);
    free(backups);
}
