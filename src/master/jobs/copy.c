/* enter() makes each directory, copy_fill() finds the next wave, copy_wave() has it done, copy_settle() counts it. The
 * copies belong to whoever wants the job, and he may neither read nor write by it what he could not himself. */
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

/* --- The defaults of the target's path (fsadmin pathConf), under the namespace's lock --- */

/* Of the nearest path that has @key; it was checked as it was set. NULL: none has. */
static const char *default_of(const struct copying *copying, const struct copy_item *item,
                              const char *key)
{
    char space[sizeof(PATH_CONF_SPACE) + PATH_BUFFER_BYTES] = PATH_CONF_SPACE;
    char *at = space + strlen(PATH_CONF_SPACE);
    const char *value;

    (void)snprintf(at, PATH_BUFFER_BYTES, "%s", item->wire.target);
    while ((value = namespace_key(copying->job->master->ns, space, key)) == NULL &&
           strcmp(at, "/") != 0) {
        path_parent(at, at);
    }
    return value;
}

/* False: @text is NULL. */
static bool take_count(const char *text, int32_t *out)
{
    if (text != NULL) {
        *out = (int32_t)strtol(text, NULL, 10);
    }
    return text != NULL;
}

static void take_ttl(const struct copying *copying, struct copy_item *item)
{
    static const char *const actions[] = {"DELETE", "FREE", "DELETE_ALLUXIO"}; /* as TtlAction */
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

/* What the plan wants persisted is so in any case: its source may be removed afterwards. */
static void take_defaults(const struct copying *copying, struct copy_item *item)
{
    Alluxd__Worker__CopyRequest *wire = &item->wire;
    const char *type = default_of(copying, item, CONF_ALLUXIO_USER_FILE_WRITETYPE_DEFAULT);

    wire->persist = wire->persist || (type != NULL && strcasestr(type, "THROUGH") != NULL);
    wire->has_replication_min = take_count(
        default_of(copying, item, CONF_ALLUXIO_USER_FILE_REPLICATION_MIN), &wire->replication_min);
    wire->has_replication_max = take_count(
        default_of(copying, item, CONF_ALLUXIO_USER_FILE_REPLICATION_MAX), &wire->replication_max);
    wire->has_replication_durable =
        take_count(default_of(copying, item, CONF_ALLUXIO_USER_FILE_REPLICATION_DURABLE),
                   &wire->replication_durable);
    take_ttl(copying, item);
}

/* --- What there is to copy --- */

/* May a file go there? Under the namespace's lock. *out_copied: this job has done it before, under a leader that
 * could not tell. */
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
               : alx_fail(err, ALX_ALREADY_EXISTS, "%s is there already", target);
}

static enum alx_code describe_link(struct copying *copying, const struct inode_view *file,
                                   struct copy_item *item, struct alx_error *err)
{
    const Alluxd__Journal__OptionalAttrs *opt_attrs = namespace_opt_attrs(file, copying->arena);

    item->wire.link = opt_attrs == NULL ? NULL : opt_attrs->link;
    return item->wire.link == NULL ? alx_fail(err, ALX_INTERNAL, "where it leads is not known")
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
        return alx_fail(err, ALX_DATA_LOSS, "its data are lost: they were in the cache alone");
    }
    item->persisted = file->persistence == INODE_PERSISTED;
    item->piece = (Alluxd__Worker__Piece)ALLUXD__WORKER__PIECE__INIT;
    item->piece.has_file_id = item->piece.has_file_length = item->piece.has_block_size = true;
    item->piece.file_id = (int64_t)file->id;
    item->piece.file_length = (int64_t)file->length_bytes;
    item->piece.block_size = (int64_t)file->block_bytes;
    if (item->persisted) {
        if (!ufs_full_path(mount->ufs_uri, ufs_path, uri, sizeof(uri))) {
            return alx_fail(err, ALX_INVALID_ARGUMENT, "its path in the store is too long");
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
    wire->mode = (int32_t)(mode & 0777); /* set-id bits would act for another user */
    wire->overwrite = copying->overwrite;
    wire->persist = copying->persist;
}

/* The user may look through the source, and make names in the target or in what is above it so far. Under the
 * namespace's lock. */
static enum alx_code check_directory(const struct copying *copying, const char *path,
                                     const char *target, struct namespace_lookup *out_source,
                                     struct alx_error *err)
{
    const struct namespace *ns = copying->job->master->ns;
    char above[PATH_BUFFER_BYTES];
    struct namespace_lookup found;
    enum alx_code code = permission_lookup(&copying->caller, ns, path, out_source, err);

    if (code == ALX_OK && !out_source->found) {
        code = alx_fail(err, ALX_NOT_FOUND, "%s is not there any more", path);
    }
    if (code == ALX_OK && out_source->inode.directory) {
        code = permission_check(&copying->caller, &out_source->inode,
                                PERMISSION_READ | PERMISSION_EXECUTE, path, err);
    }
    if (code != ALX_OK) {
        return code;
    }
    (void)snprintf(above, sizeof(above), "%s", target);
    if (!out_source->inode.directory) { /* a file alone */
        path_parent(target, above);
    }
    for (;;) {
        char parent[PATH_BUFFER_BYTES];

        code = permission_lookup(&copying->caller, ns, above, &found, err);
        if (code != ALX_OK || found.found || strcmp(above, "/") == 0) {
            break;
        }
        path_parent(above, parent);
        memcpy(above, parent, sizeof(above));
    }
    if (code == ALX_OK && !found.inode.directory) {
        code = alx_fail(err, ALX_ALREADY_EXISTS, "%s is no directory", above);
    }
    return code == ALX_OK ? permission_check(&copying->caller, &found.inode,
                                             PERMISSION_WRITE | PERMISSION_EXECUTE, above, err)
                          : code;
}

/* The same for the directory that is walked, once for all files in it. The walk comes back to it after each one that
 * lies in it. */
static void check_place(struct copying *copying)
{
    const char *path = copying->walk.directory, *target;
    struct namespace_lookup source;

    if (strcmp(path, copying->checked) == 0) {
        return;
    }
    (void)strcpy(copying->checked, path); /* as large */
    alx_error_clear(&copying->refused);
    target = copy_target_of(copying, path);
    if (target == NULL) {
        copying->give_up = true;
        return;
    }
    (void)check_directory(copying, path, target, &source, &copying->refused);
}

/* Its files are copied at the same time. So under a bandwidth it has what may go in a second, or one file. */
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

static bool see_file(void *context, const struct inode_view *file, const char *path,
                     const struct mount_view *mount, const char *ufs_path)
{
    struct copying *copying = context;
    bool copied = false;

    if (file->directory) { /* enter() has told why not */
        return true;
    }
    if (is_wave_full(copying, file->length_bytes)) {
        return false;
    }
    struct copy_item *item = &copying->items[copying->count];
    struct alx_error *err = &item->error;

    check_place(copying);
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
        item->wire.has_operation = !copying->overwrite; /* else repeating it brings new content */
        item->wire.operation = (int64_t)file->id;
        take_defaults(copying, item);
        (void)(file->link ? describe_link(copying, file, item, err)
                          : describe_file(copying, file, mount, ufs_path, item, err));
    }
    item->done = copied || err->code != ALX_OK;
    return true;
}

/* --- Directories --- */

/* Have the names in copying->walk.directory, and make a directory like it. *out_error says why that failed, or OK.
 * False: the job is to stop. */
static bool enter(struct copying *copying, struct alx_error *out_error)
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
        if (!persist_may_pass(code) || attempt == COPY_TRIES || copying->late) {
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

/* --- All --- */

/* The next wave, up to a directory that was not entered yet. */
static enum load_walk_end fill(struct copying *copying, load_walk_fn see)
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
        copying->checked[0] = copying->waits_for[0] = '\0'; /* things change */
        memory_read_begin(&read, copying->job->master->ns);
        end = load_walk_on(&copying->walk, copying->job->master->ns, see, copying);
    } while (memory_read_retry(&read));
    copying->give_up |= read.unread; /* what seems to be absent may be there */
    return end;
}

void copy_note_failure(struct job *job, const char *path, const struct alx_error *error)
{
    job->message->progress->files_failed++;
    job_add_failure(job, path, error->message);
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
            copy_note_failure(copying->job, item->path, &item->error);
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

/* False: the job is to stop, or begun anew. */
static bool enter_in_time(struct copying *copying)
{
    struct alx_error error;

    for (;;) {
        if (!enter(copying, &error) || copying->give_up) {
            return false;
        }
        if (!persist_may_pass(error.code) || copying->late) {
            break;
        }
        if (!copy_wait_after(copying, &error)) {
            return false;
        }
    }
    if (error.code != ALX_OK) {
        pthread_mutex_lock(&copying->job->lock);
        copy_note_failure(copying->job, copying->walk.directory, &error);
        pthread_mutex_unlock(&copying->job->lock);
    }
    return true;
}

bool copy_next_wave(struct copying *copying, load_walk_fn see, enum load_walk_end *out_end)
{
    for (;;) {
        const struct load_walk place = copying->walk;
        const struct alx_error *away;

        *out_end = fill(copying, see);
        if (copying->give_up || !copy_wave(copying)) {
            return false;
        }
        away = copy_find_away(copying);
        if (away == NULL || copying->late) {
            return true;
        }
        if (!copy_wait_after(copying, away)) {
            return false;
        }
        copying->walk = place;
    }
}

/* False: the job is to stop, or begun anew. */
static bool copy_tree(struct copying *copying, void (*keep)(struct job *job))
{
    enum load_walk_end end;

    do {
        if (!copy_next_wave(copying, see_file, &end)) {
            return false;
        }
        if (copying->count > 0 && copy_find_away(copying) == NULL) {
            copy_went_on(copying);
        }
        copy_settle(copying);
        if (end == LOAD_WALK_ENTERS && !enter_in_time(copying)) {
            return false;
        }
        keep(copying->job);
    } while (end != LOAD_WALK_ENDED);
    return true;
}

/* What is counted so far is not counted again by the next leader, who may find less in the source. */
static bool begin_second_walk(struct copying *copying, void (*keep)(struct job *job))
{
    Alluxd__Jobs__Progress *progress = copying->job->message->progress;

    pthread_mutex_lock(&copying->job->lock);
    job_set_text(&progress->cursor, "");
    bool begun = progress->cursor[0] == '\0'; /* else there was no memory */
    if (begun) {
        progress->state = ALLUXD__JOBS__STATE__VERIFYING;
    }
    pthread_mutex_unlock(&copying->job->lock);
    load_walk_init(&copying->walk, copying->root, "", &copying->caller);
    copying->job->milestone = true;
    keep(copying->job);
    return begun;
}

/* False: the job is to stop, or begun anew. */
static bool run(struct copying *copying, void (*keep)(struct job *job))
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
        return; /* the keeper begins it anew */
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
        if (run(copying, keep)) {
            end(job);
        }
    }
    tree_names_free(copying->names);
    group_list_unref(copying->groups);
    arena_free(copying->arena);
    free(copying);
}
