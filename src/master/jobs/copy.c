/* The first walk of a copy job. enter_directory() creates each directory, fill_wave() collects the
 * next wave of files, copy_wave() copies them, and copy_settle() counts them. The copies belong to
 * the job's user, and the job has only that user's permissions. */
#include "master/jobs/copy.h"

#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/base/fingerprint.h"
#include "common/metrics/metrics.h"
#include "common/ufs/ufs.h"
#include "master/jobs/copy_internal.h"
#include "master/jobs/tree_names.h"
#include "master/metastore/inode_version.h"
#include "master/namespace/memory_read.h"
#include "master/persist/persist.h"

#define ARENA_BYTES (32u << 20)

char *copy_target_of(const struct copying *copying, const char *path)
{
    const char *rest = path + (strcmp(copying->root, "/") == 0 ? 0 : strlen(copying->root));

    if (strcmp(rest, "/") == 0) {
        rest = "";
    }
    return arena_printf(copying->arena, "%s%s",
                        strcmp(copying->target, "/") == 0 && rest[0] != '\0' ? "" : copying->target,
                        rest);
}

/* --- Path defaults of the target (fsadmin pathConf), under the namespace lock --- */

/* Return the value of @key on the nearest ancestor that has it, or NULL. It was validated when
 * set. */
static const char *default_of(const struct copying *copying, const struct copy_item *item,
                              const char *key)
{
    char at[PATH_BUFFER_BYTES];

    return namespace_path_default(copying->job->master->ns, item->wire.target, key, at);
}

/* Parse a count. Return false if @text is NULL. */
static bool parse_count(const char *text, int32_t *out)
{
    if (text != NULL) {
        *out = (int32_t)strtol(text, NULL, 10);
    }
    return text != NULL;
}

static void apply_default_ttl(const struct copying *copying, struct copy_item *item)
{
    /* in TtlAction order */
    static const char *const actions[] = {"DELETE", "FREE", "DELETE_ALLUXIO"};
    const char *ttl = default_of(copying, item, CONF_ALLUXIO_USER_FILE_CREATE_TTL), *action;
    struct alx_error ignored;

    item->wire.has_ttl_ms = item->wire.has_ttl_action =
        ttl != NULL && conf_parse_ms(ttl, &item->wire.ttl_ms, &ignored) == ALX_OK &&
        item->wire.ttl_ms > 0;
    if (!item->wire.has_ttl_ms) {
        return;
    }
    action = default_of(copying, item, CONF_ALLUXIO_USER_FILE_CREATE_TTL_ACTION);
    if (action == NULL) {
        action = conf_string(copying->job->master->conf, CONF_ALLUXIO_USER_FILE_CREATE_TTL_ACTION);
    }
    item->wire.ttl_action = ALLUXD__JOURNAL__TTL_ACTION__TTL_FREE;
    for (int32_t i = 0; action != NULL && i < 3; i++) {
        item->wire.ttl_action = strcasecmp(action, actions[i]) == 0 ? i : item->wire.ttl_action;
    }
}

/* Apply the path defaults. They never override the plan's persist flag, because the source may be
 * removed afterwards. */
static void apply_defaults(const struct copying *copying, struct copy_item *item)
{
    Alluxd__Worker__CopyRequest *wire = &item->wire;
    const char *type = default_of(copying, item, CONF_ALLUXIO_USER_FILE_WRITETYPE_DEFAULT);

    wire->persist = wire->persist || (type != NULL && strcasestr(type, "THROUGH") != NULL);
    wire->has_replication_min = parse_count(
        default_of(copying, item, CONF_ALLUXIO_USER_FILE_REPLICATION_MIN), &wire->replication_min);
    wire->has_replication_max = parse_count(
        default_of(copying, item, CONF_ALLUXIO_USER_FILE_REPLICATION_MAX), &wire->replication_max);
    wire->has_replication_durable =
        parse_count(default_of(copying, item, CONF_ALLUXIO_USER_FILE_REPLICATION_DURABLE),
                    &wire->replication_durable);
    apply_default_ttl(copying, item);
}

/* --- Collecting files --- */

/* Check that a file may be copied to @target. Set *out_copied if this job already copied it under a
 * leader that did not record the progress. The caller holds the namespace lock. */
static enum alx_code check_target(const struct copying *copying, const struct inode_view *source,
                                  const char *target, bool *out_copied, struct alx_error *err)
{
    const Alluxd__Jobs__Job *job = copying->job->message;
    struct namespace_lookup found;

    namespace_lookup(copying->job->master->ns, target, NULL, NULL, &found);
    *out_copied = false;
    if (!found.found) {
        return ALX_OK;
    }
    if (found.inode.directory) {
        return alx_fail(err, ALX_ALREADY_EXISTS, "%s is a directory", target);
    }
    *out_copied =
        (copying->move && copy_is_moved(copying, source, &found.inode)) ||
        (!copying->overwrite &&
         namespace_operation_done(copying->job->master->ns, (uint64_t)job->id, source->id, NULL));
    return *out_copied || copying->overwrite
               ? ALX_OK
               : alx_fail(err, ALX_ALREADY_EXISTS, "%s already exists", target);
}

static enum alx_code describe_link(struct copying *copying, const struct inode_view *file,
                                   struct copy_item *item, struct alx_error *err)
{
    const Alluxd__Journal__OptionalAttrs *opt_attrs = namespace_opt_attrs(file, copying->arena);

    item->wire.link = opt_attrs == NULL ? NULL : opt_attrs->link;
    return item->wire.link == NULL ? alx_fail(err, ALX_INTERNAL, "the symlink target is unknown")
                                   : ALX_OK;
}

static enum alx_code describe_file(struct copying *copying, const struct inode_view *file,
                                   const struct mount_view *mount, const char *ufs_path,
                                   struct copy_item *item, struct alx_error *err)
{
    char uri[2 * PATH_MAX];

    if (!file->completed) {
        return alx_fail(err, ALX_FAILED_PRECONDITION, "it is being written");
    }
    if (file->persistence == INODE_LOST) {
        return alx_fail(err, ALX_DATA_LOSS, "data lost: it was never persisted");
    }
    item->persisted = file->persistence == INODE_PERSISTED;
    item->piece = (Alluxd__Worker__Piece)ALLUXD__WORKER__PIECE__INIT;
    item->piece.has_file_id = item->piece.has_file_length = item->piece.has_block_size = true;
    item->piece.file_id = (int64_t)file->id;
    item->piece.file_length = (int64_t)file->length_bytes;
    item->piece.block_size = (int64_t)file->block_bytes;
    if (item->persisted) {
        if (!ufs_full_path(mount->ufs_uri, ufs_path, uri, sizeof(uri))) {
            return alx_fail(err, ALX_INVALID_ARGUMENT, "its UFS path is too long");
        }
        item->piece.ufs_path = arena_strdup(copying->arena, uri);
        item->piece.has_content_hash = item->wire.has_mount_id = true;
        item->piece.content_hash =
            fingerprint_content_hash(namespace_fingerprint(file, copying->arena));
        item->wire.mount_id = mount->id;
    }
    item->wire.file = &item->piece;
    item->wire.has_bandwidth = copying->bandwidth > 0;
    item->wire.bandwidth = copying->bandwidth;
    copying->give_up |= item->persisted && item->piece.ufs_path == NULL;
    return ALX_OK;
}

void copy_fill_owner(const struct copying *copying, uint32_t mode,
                     Alluxd__Worker__CopyRequest *wire)
{
    wire->owner = (char *)(uintptr_t)copying->caller.user;
    wire->group = (char *)(uintptr_t)caller_group(&copying->caller);
    wire->has_job_id = wire->has_mode = wire->has_overwrite = wire->has_persist = true;
    wire->job_id = copying->job->message->id;
    wire->mode = (int32_t)(mode & 0777); /* set-ID bits would apply to another user */
    wire->overwrite = copying->overwrite;
    wire->persist = copying->persist;
}

/* Check that the user may list the source and create entries in the target, or in its nearest
 * existing ancestor. The caller holds the namespace lock. */
static enum alx_code check_directory(const struct copying *copying, const char *path,
                                     const char *target, struct namespace_lookup *out_source,
                                     struct alx_error *err)
{
    const struct namespace *ns = copying->job->master->ns;
    char above[PATH_BUFFER_BYTES];
    struct namespace_lookup found;
    enum alx_code code = permission_lookup(&copying->caller, ns, path, out_source, err);

    if (code == ALX_OK && !out_source->found) {
        code = alx_fail(err, ALX_NOT_FOUND, "%s no longer exists", path);
    }
    if (code == ALX_OK && out_source->inode.directory) {
        code = permission_check(&copying->caller, &out_source->inode,
                                PERMISSION_READ | PERMISSION_EXECUTE, path, err);
    }
    if (code != ALX_OK) {
        return code;
    }
    (void)snprintf(above, sizeof(above), "%s", target);
    if (!out_source->inode.directory) { /* the source is a single file */
        path_parent(target, above);
    }
    for (;;) {
        code = permission_lookup(&copying->caller, ns, above, &found, err);
        if (code != ALX_OK || found.found || strcmp(above, "/") == 0) {
            break;
        }
        path_parent(above, above);
    }
    if (code == ALX_OK && !found.inode.directory) {
        code = alx_fail(err, ALX_ALREADY_EXISTS, "%s is not a directory", above);
    }
    return code == ALX_OK ? permission_check(&copying->caller, &found.inode,
                                             PERMISSION_WRITE | PERMISSION_EXECUTE, above, err)
                          : code;
}

/* Run check_directory() on the current directory, once for all its files. The check is repeated
 * when the walk returns from a subdirectory. */
static void check_current_directory(struct copying *copying)
{
    const char *path = copying->walk.directory, *target;
    struct namespace_lookup source;

    if (strcmp(path, copying->checked) == 0) {
        return;
    }
    (void)strcpy(copying->checked, path); /* same size */
    alx_error_clear(&copying->refused);
    target = copy_target_of(copying, path);
    if (target == NULL) {
        copying->give_up = true;
        return;
    }
    (void)check_directory(copying, path, target, &source, &copying->refused);
}

/* Return true if the wave cannot take @more_bytes. Its files are copied concurrently, so with a
 * bandwidth limit a wave holds one second's worth of data, or one file. */
static bool is_wave_full(const struct copying *copying, uint64_t more_bytes)
{
    uint64_t bytes = more_bytes;

    if (copying->bandwidth == 0 || copying->count == 0 || copying->count == COPY_WAVE_FILES) {
        return copying->count == COPY_WAVE_FILES;
    }
    for (size_t i = 0; i < copying->count; i++) {
        bytes += copying->items[i].bytes;
    }
    return bytes > copying->bandwidth;
}

static bool visit_file(void *context, const struct inode_view *file, const char *path,
                       const struct mount_view *mount, const char *ufs_path)
{
    struct copying *copying = context;
    bool copied = false;

    if (file->directory) { /* enter_directory() reported the error */
        return true;
    }
    if (is_wave_full(copying, file->length_bytes)) {
        return false;
    }
    struct copy_item *item = &copying->items[copying->count];
    struct alx_error *err = &item->error;

    check_current_directory(copying);
    *item = (struct copy_item){.copying = copying,
                               .path = arena_strdup(copying->arena, path),
                               .bytes = file->length_bytes};
    alluxd__worker__copy_request__init(&item->wire);
    item->wire.target = copy_target_of(copying, path);
    if (item->path == NULL || item->wire.target == NULL) {
        copying->give_up = true;
        return false;
    }
    copy_fill_owner(copying, file->mode, &item->wire);
    copying->count++;
    if (copying->refused.code != ALX_OK) {
        *err = copying->refused;
    } else if (strlen(item->wire.target) > LIMIT_PATH_BYTES) {
        (void)alx_fail(err, ALX_INVALID_ARGUMENT, "its new path is too long");
    } else if ((file->link ||
                permission_check(&copying->caller, file, PERMISSION_READ, path, err) == ALX_OK) &&
               check_target(copying, file, item->wire.target, &copied, err) == ALX_OK && !copied) {
        item->wire.has_version = copying->move;
        item->wire.version = inode_version(file);
        /* with overwrite, a retry copies the latest version */
        item->wire.has_operation = !copying->overwrite;
        item->wire.operation = (int64_t)file->id;
        apply_defaults(copying, item);
        (void)(file->link ? describe_link(copying, file, item, err)
                          : describe_file(copying, file, mount, ufs_path, item, err));
    }
    item->done = copied || err->code != ALX_OK;
    return true;
}

/* --- Directories --- */

/* Load the listing of copying->walk.directory and create its counterpart in the target. The result
 * goes to *out_error. Return false if the job must stop. */
static bool enter_directory(struct copying *copying, struct alx_error *out_error)
{
    struct copy_item *item = &copying->items[0];
    struct namespace_lookup source = {0};
    struct memory_read read = {0};
    char *target;
    enum alx_code code;

    arena_reset(copying->arena);
    for (unsigned attempt = 0;; attempt++) {
        alx_error_clear(out_error);
        code = tree_names_await(copying->names, copying->walk.directory, out_error);
        if (!persist_is_transient(code) || attempt == COPY_TRIES || copying->wait_expired) {
            break;
        }
        if (!copy_pause_before(copying, attempt)) {
            return false;
        }
    }
    copying->walk.listed = true;
    target = copy_target_of(copying, copying->walk.directory);
    if (target == NULL) {
        copying->give_up = true;
    }
    if (code != ALX_OK || target == NULL) {
        return true;
    }
    *item = (struct copy_item){.copying = copying, .path = copying->walk.directory};
    alluxd__worker__copy_request__init(&item->wire);
    item->wire.target = target;
    item->wire.has_directory = item->wire.directory = true;
    do {
        alx_error_clear(out_error);
        memory_read_begin(&read, copying->job->master->ns);
        code = check_directory(copying, copying->walk.directory, target, &source, out_error);
        copy_fill_owner(copying, source.inode.mode | 0700, &item->wire);
    } while (memory_read_retry(&read));
    copying->give_up |= read.unread;
    if (copying->give_up || code != ALX_OK || !source.inode.directory) {
        return true;
    }
    copying->count = 1;
    if (!copy_wave(copying)) {
        return false;
    }
    *out_error = item->error;
    copying->count = 0;
    return true;
}

/* --- The walk --- */

/* Collect the next wave, stopping at a directory that has not been entered yet. */
static enum load_walk_end fill_wave(struct copying *copying, load_walk_fn see)
{
    const struct load_walk place = copying->walk;
    const Alluxd__Jobs__Copy *plan = copying->job->message->plan->copy;
    struct memory_read read = {0};
    enum load_walk_end end;

    pthread_mutex_lock(&copying->job->lock);
    copying->overwrite = plan->overwrite;
    copying->persist = plan->persist;
    copying->bandwidth = plan->bandwidth;
    pthread_mutex_unlock(&copying->job->lock);
    do {
        arena_reset(copying->arena);
        copying->walk = place;
        copying->count = copying->looked = 0;
        copying->checked[0] = copying->waits_for[0] = '\0'; /* may have changed since */
        memory_read_begin(&read, copying->job->master->ns);
        end = load_walk_continue(&copying->walk, copying->job->master->ns, see, copying);
    } while (memory_read_retry(&read));
    copying->give_up |= read.unread; /* what seemed absent may exist */
    return end;
}

/* The caller holds the job's lock. */
static void note_failure(struct job *job, const char *path, const struct alx_error *error)
{
    job->message->progress->files_failed++;
    job_add_failure(job, path, error->message);
}

void copy_note_failure(struct copying *copying, const char *path, const struct alx_error *error)
{
    pthread_mutex_lock(&copying->job->lock);
    note_failure(copying->job, path, error);
    pthread_mutex_unlock(&copying->job->lock);
}

void copy_settle(struct copying *copying)
{
    struct job *job = copying->job;
    Alluxd__Jobs__Progress *progress = job->message->progress;
    char cursor[LOAD_CURSOR_BYTES];
    uint64_t files = 0, bytes = 0;

    load_walk_cursor(&copying->walk, cursor);
    pthread_mutex_lock(&job->lock);
    for (size_t i = 0; i < copying->count; i++) {
        const struct copy_item *item = &copying->items[i];

        if (item->error.code != ALX_OK) {
            note_failure(copying->job, item->path, &item->error);
            progress->bytes_failed += item->bytes;
            if (item->counted) {
                progress->files -= progress->files > 0;
                progress->bytes -= progress->bytes < item->bytes ? progress->bytes : item->bytes;
            }
        } else if (!item->counted) {
            files++;
            bytes += item->bytes;
        }
    }
    progress->files += files;
    progress->bytes += bytes;
    job_set_text(&progress->cursor, cursor);
    pthread_mutex_unlock(&job->lock);
    copying->count = 0;
    metric_add(metric_counter("Master.MigrateJobFileCount", "Files copied by jobs"),
               (int64_t)files);
    metric_add(metric_counter("Master.MigrateJobFileSize", "Bytes copied by jobs"), (int64_t)bytes);
}

static void end(struct job *job)
{
    Alluxd__Jobs__Progress *progress = job->message->progress;
    char reason[128] = "";

    pthread_mutex_lock(&job->lock);
    if (progress->files_failed > 0) {
        (void)snprintf(reason, sizeof(reason),
                       "%" PRIu64 " of %" PRIu64 " files could not be copied",
                       progress->files_failed, progress->files + progress->files_failed);
    }
    progress->state =
        progress->files_failed > 0 ? ALLUXD__JOBS__STATE__FAILED : ALLUXD__JOBS__STATE__SUCCEEDED;
    job_set_text(&progress->reason, reason);
    pthread_mutex_unlock(&job->lock);
}

/* Enter a directory, waiting out transient errors. Return false if the job must stop or restart. */
static bool enter_with_retries(struct copying *copying)
{
    struct alx_error error;

    for (;;) {
        if (!enter_directory(copying, &error) || copying->give_up) {
            return false;
        }
        if (!persist_is_transient(error.code) || copying->wait_expired) {
            break;
        }
        if (!copy_wait_after(copying, &error)) {
            return false;
        }
    }
    if (error.code != ALX_OK) {
        copy_note_failure(copying, copying->walk.directory, &error);
    }
    return true;
}

bool copy_next_wave(struct copying *copying, load_walk_fn see, enum load_walk_end *out_end)
{
    for (;;) {
        const struct load_walk place = copying->walk;
        const struct alx_error *unavailable;

        *out_end = fill_wave(copying, see);
        if (copying->give_up || !copy_wave(copying)) {
            return false;
        }
        unavailable = copy_find_unavailable(copying);
        if (unavailable == NULL || copying->wait_expired) {
            return true;
        }
        if (!copy_wait_after(copying, unavailable)) {
            return false;
        }
        copying->walk = place;
    }
}

/* Run the first walk. Return false if the job must stop or restart. */
static bool copy_tree(struct copying *copying, void (*keep)(struct job *job))
{
    enum load_walk_end end;

    do {
        if (!copy_next_wave(copying, visit_file, &end)) {
            return false;
        }
        if (copying->count > 0 && copy_find_unavailable(copying) == NULL) {
            copy_note_progress(copying);
        }
        copy_settle(copying);
        if (end == LOAD_WALK_ENTERS && !enter_with_retries(copying)) {
            return false;
        }
        keep(copying->job);
    } while (end != LOAD_WALK_ENDED);
    return true;
}

/* Switch to VERIFYING and save that at once, so that the next leader does not recount: it may find
 * fewer files in the source. */
static bool begin_second_walk(struct copying *copying, void (*keep)(struct job *job))
{
    Alluxd__Jobs__Progress *progress = copying->job->message->progress;

    pthread_mutex_lock(&copying->job->lock);
    job_set_text(&progress->cursor, "");
    bool begun = progress->cursor[0] == '\0'; /* false if out of memory */
    if (begun) {
        progress->state = ALLUXD__JOBS__STATE__VERIFYING;
    }
    pthread_mutex_unlock(&copying->job->lock);
    load_walk_init(&copying->walk, copying->root, "", &copying->caller);
    copying->job->milestone = true;
    keep(copying->job);
    return begun;
}

/* Run both walks. Return false if the job must stop or restart. */
static bool run_walks(struct copying *copying, void (*keep)(struct job *job))
{
    const Alluxd__Jobs__Progress *progress = copying->job->message->progress;

    load_walk_init(&copying->walk, copying->root, progress->cursor, &copying->caller);
    copy_begin_waiting(copying);
    return (progress->state == ALLUXD__JOBS__STATE__VERIFYING ||
            (copy_tree(copying, keep) && begin_second_walk(copying, keep))) &&
           copy_await_persisted(copying, keep);
}

void copy_run(struct job *job, void (*keep)(struct job *job))
{
    const Alluxd__Jobs__Plan *plan = job->message->plan;
    struct copying *copying = calloc(1, sizeof(*copying));

    if (copying == NULL) {
        return; /* the scheduler restarts the job */
    }
    copying->job = job;
    copying->root = plan->path;
    copying->target = plan->copy->target;
    copying->move = plan->copy->move;
    copying->arena = arena_new(ARENA_BYTES);
    copying->groups = groups_lookup(job->master->groups, plan->user);
    copying->names = tree_names_new(job, false);
    if (copying->arena != NULL && copying->groups != NULL && copying->names != NULL) {
        caller_init(&copying->caller, &job->master->permission, plan->user, copying->groups);
        if (run_walks(copying, keep)) {
            end(job);
        }
    }
    tree_names_free(copying->names);
    group_list_unref(copying->groups);
    arena_free(copying->arena);
    free(copying);
}
