/* look_up() copies the file's metadata, choose_worker() picks the worker that holds most of it,
 * prepare_place() creates the UFS directories, call_worker() has a hidden file written, and
 * put_in_place() publishes it and marks it PERSISTED.
 *
 * The worker may take hours, and the file may be renamed meanwhile. run_step_locked() therefore
 * runs prepare_place() and conclude_attempt() under the path lock of the current paths. Each
 * attempt first removes the leftovers of the previous one. A symbolic link is created directly. */
#include "master/persist/persist_attempt.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "alluxd/worker.pb-c.h"
#include "common/base/assert.h"
#include "common/base/ids.h"
#include "common/base/log.h"
#include "common/base/map.h"
#include "common/base/messages.h"
#include "common/base/path.h"
#include "common/base/times.h"
#include "master/namespace/memory_read.h"
#include "master/parts.h"
#include "master/persist/persist_ancestors.h"
#include "master/ufs/fingerprint.h"
#include "master/ufs/ufs_mounts.h"

#define PERSIST_FILE_PATH "/alluxd.worker.WorkerControl/PersistFile"
#define ARENA_BYTES (1u << 20)
#define OPT_ATTRS_BYTES_MAX (1u << 20)

/* --- Path locks --- */

/* Continue with @run in the mount's pool. */
static enum alx_code submit_step(struct persist_attempt *attempt, void (*run)(struct pool_job *job))
{
    attempt->job.run = run;
    return pool_submit(attempt->mount->pool, &attempt->job, &attempt->error);
}

static void unlock_paths(struct persist_attempt *attempt)
{
    if (attempt->changing) {
        attempt->changing = false;
        ufs_guard_end(attempt->master->guard, &attempt->change);
    }
}

/* The attempt may be gone when this returns. */
static void finish(struct persist_attempt *attempt, enum persist_outcome outcome)
{
    ALX_ASSERT(!attempt->asking); /* the reply would be written to freed memory */
    unlock_paths(attempt);
    attempt->done(attempt, outcome);
}

static bool has_origin(const struct inode_view *file, uint64_t origin_id)
{
    struct arena *arena = arena_new(OPT_ATTRS_BYTES_MAX);
    const Alluxd__Journal__OptionalAttrs *opt_attrs =
        arena == NULL ? NULL : namespace_opt_attrs(file, arena);
    bool has = opt_attrs != NULL && namespace_origin_id(file, opt_attrs) == origin_id;

    arena_free(arena);
    return has;
}

/* Find the newer version that has replaced the file. */
static bool find_newer(const struct namespace *ns, const struct persist_identity *identity,
                       struct inode_view *out)
{
    return namespace_child(ns, identity->parent_id, identity->name, strlen(identity->name), out) &&
           out->id != identity->file_id && !out->directory &&
           out->persistence == INODE_TO_BE_PERSISTED && inode_is_in_ufs(out) &&
           has_origin(out, identity->origin_id);
}

/* Resolve the current paths. Both follow renames of their ancestors, and the file can be renamed
 * without its temporary file. */
static void find_places(const struct persist_attempt *attempt, struct persist_places *out)
{
    struct namespace *ns = attempt->master->ns;
    char directory[PATH_BUFFER_BYTES];
    struct memory_read read = {0};
    struct inode_view file;
    bool wanted, there;

    do {
        memory_read_begin(&read, ns);
        wanted = namespace_get(ns, attempt->file_id, &file) &&
                 file.persistence == INODE_TO_BE_PERSISTED &&
                 (file.directory || file.length_bytes == attempt->length_bytes);
        out->newer = !wanted && find_newer(ns, &attempt->identity, &file);
        wanted = (wanted || out->newer) && namespace_path(ns, file.id, out->file);
        there = namespace_path(ns, attempt->directory_id, directory);
    } while (memory_read_retry(&read));
    if (!wanted) {
        out->file[0] = '\0';
    }
    if (!there || !path_join(directory, attempt->temporary_name, out->temporary)) {
        out->temporary[0] = '\0';
    }
}

static void run_step_locked(struct persist_attempt *attempt);

static void run_step_job(struct pool_job *job)
{
    run_step_locked(container_of(job, struct persist_attempt, job));
}

static void on_paths_locked(struct ufs_change *change)
{
    struct persist_attempt *attempt = container_of(change, struct persist_attempt, change);

    attempt->changing = true;
    if (submit_step(attempt, run_step_job) != ALX_OK) {
        finish(attempt, PERSIST_FAILED);
    }
}

static bool is_in_place(const struct persist_attempt *attempt)
{
    struct persist_places now;

    find_places(attempt, &now);
    return strcmp(now.file, attempt->places.file) == 0 &&
           strcmp(now.temporary, attempt->places.temporary) == 0;
}

static bool is_rewritten(const struct persist_attempt *attempt)
{
    struct persist_places now;

    find_places(attempt, &now);
    return now.newer && strcmp(now.file, attempt->places.file) == 0;
}

/* Run attempt->step under the path lock, relocking if the paths have changed. On the mount's
 * pool. */
static void run_step_locked(struct persist_attempt *attempt)
{
    const struct persist_places *places = &attempt->places;

    if (attempt->changing && is_in_place(attempt)) {
        attempt->step(attempt);
        return;
    }
    unlock_paths(attempt);
    find_places(attempt, &attempt->places);
    attempt->change = (struct ufs_change){
        .path = places->temporary[0] != '\0' ? places->temporary : attempt->path,
        .other = places->file[0] != '\0' ? places->file : NULL,
        .kind = UFS_CHANGE_TREE,
        .granted = on_paths_locked,
    };
    if (ufs_guard_enter(attempt->master->guard, &attempt->change)) {
        attempt->changing = true;
        run_step_locked(attempt);
    }
}

static const char *in_ufs(const struct persist_attempt *attempt, const char *path)
{
    return path + attempt->mount_path_bytes;
}

/* --- Last step: publishing --- */

static struct ufs_hidden hidden_at(const struct persist_attempt *attempt, const char *ufs_path)
{
    const char *path = attempt->places.file;

    return (struct ufs_hidden){.hidden = ufs_path,
                               .path = path[0] == '\0' ? path : in_ufs(attempt, path),
                               .ticket = attempt->ticket};
}

/* Discard the hidden file at its original and current paths. The worker may still be writing, or
 * may have started after the directory was renamed and recreated. */
static void discard(struct persist_attempt *attempt, struct ufs *ufs)
{
    struct ufs_hidden original = hidden_at(attempt, attempt->temporary);
    const char *now = attempt->places.temporary;

    ufs_discard(ufs, &original);
    if (now[0] != '\0' && strcmp(in_ufs(attempt, now), attempt->temporary) != 0) {
        struct ufs_hidden moved = hidden_at(attempt, in_ufs(attempt, now));

        ufs_discard(ufs, &moved);
    }
}

/* Journal the fingerprint. With @mark, also set PERSISTED, or NOT_PERSISTED for a link that the UFS
 * cannot store (fingerprint ""). */
static enum alx_code journal_fingerprint(struct persist_attempt *attempt, const char *fingerprint,
                                         bool mark)
{
    Alluxd__Journal__SetAttributes set = ALLUXD__JOURNAL__SET_ATTRIBUTES__INIT;

    set.n_ids = 1;
    set.ids = &attempt->file_id;
    set.has_persistence = mark;
    set.persistence = fingerprint[0] != '\0' ? ALLUXD__JOURNAL__PERSISTENCE__PERSISTED
                                             : ALLUXD__JOURNAL__PERSISTENCE__NOT_PERSISTED;
    set.expect_path = attempt->places.file;
    set.fingerprint = (char *)(uintptr_t)fingerprint;
    return master_set_attributes(attempt->master, &set, &attempt->error);
}

/* Apply owner, group, mode and time changes made since the worker was called. SetAttribute updates
 * the UFS only for PERSISTED files. Best effort. */
static void apply_late_attributes(struct persist_attempt *attempt, struct ufs *ufs)
{
    const char *ufs_path = in_ufs(attempt, attempt->places.file);
    struct ufs_attributes now;
    char fingerprint[FINGERPRINT_BYTES];
    struct ufs_status status;
    struct inode_view file;
    struct memory_read read = {0};
    struct alx_error err;

    do {
        now = (struct ufs_attributes){.mode = -1, .mtime_ns = UFS_TIME_UNCHANGED};
        memory_read_begin(&read, attempt->master->ns);
        if (namespace_get(attempt->master->ns, attempt->file_id, &file)) {
            if (strcmp(file.owner, attempt->user) != 0 || strcmp(file.group, attempt->group) != 0 ||
                file.mode != attempt->mode) {
                now.owner = arena_strdup(attempt->arena, file.owner);
                now.group = arena_strdup(attempt->arena, file.group);
                now.mode = (int32_t)file.mode;
            }
            if (file.modification_ns != attempt->modification_ns) {
                now.mtime_ns = file.modification_ns;
            }
        }
    } while (memory_read_retry(&read));
    if (!ufs_stores_attributes(ufs, &now)) {
        return;
    }
    if (ufs_set_attributes(ufs, ufs_path, &now, &err) != ALX_OK ||
        ufs_stat(ufs, ufs_path, &status, &err) != ALX_OK) {
        LOG_WARN("event=attributes_not_in_ufs path=%s code=%s error=%s action=kept_in_namespace",
                 log_text(attempt->path), alx_code_name(err.code), log_text(err.message));
        return;
    }
    fingerprint_make(&status, ufs_type_of_uri(attempt->mount->uri), fingerprint);
    (void)journal_fingerprint(attempt, fingerprint, false); /* on failure a sync sees a change */
}

/* Fingerprint the published file. If it was modified externally since, use the worker's content
 * hash, if any, so that a later sync detects the change. */
static enum alx_code take_fingerprint(struct persist_attempt *attempt, struct ufs *ufs,
                                      char out[FINGERPRINT_BYTES])
{
    const char *type = ufs_type_of_uri(attempt->mount->uri);
    char written[FINGERPRINT_BYTES];
    struct ufs_status status;
    enum alx_code code =
        ufs_stat(ufs, in_ufs(attempt, attempt->places.file), &status, &attempt->error);

    if (code == ALX_OK) {
        fingerprint_make(&status, type, out);
    }
    if (code == ALX_OK && attempt->content_hash[0] != '\0') {
        (void)snprintf(status.content_hash, sizeof(status.content_hash), "%s",
                       attempt->content_hash);
        fingerprint_make(&status, type, written);
        if (!fingerprint_same_content(written, out)) {
            memcpy(out, written, sizeof(written));
        }
    }
    return code;
}

/* Check the length: a worker still running an earlier attempt may have restarted the file. Uploads
 * are private to an attempt. */
static enum alx_code check_whole(struct persist_attempt *attempt, struct ufs *ufs)
{
    struct ufs_status status;
    enum alx_code code;

    if (attempt->ticket[0] != '\0') {
        return ALX_OK;
    }
    code = ufs_stat(ufs, in_ufs(attempt, attempt->places.temporary), &status, &attempt->error);
    return code == ALX_OK && status.length_bytes != attempt->length_bytes
               ? alx_fail(&attempt->error, ALX_ABORTED, "what was written is replaced")
               : code;
}

bool persist_may_be(struct master *master, uint64_t file_id, enum inode_persistence persistence)
{
    struct memory_read read = {0};
    struct inode_view file;
    bool is;

    do {
        memory_read_begin(&read, master->ns);
        is = namespace_get(master->ns, file_id, &file) && file.persistence == persistence;
    } while (memory_read_retry(&read));
    return is || read.unread;
}

/* Publish the file or link at @ufs_path and return its fingerprint. */
static enum alx_code publish(struct persist_attempt *attempt, struct ufs *ufs, const char *ufs_path,
                             char out_fingerprint[FINGERPRINT_BYTES])
{
    const struct ufs_attributes attributes = {.owner = attempt->user,
                                              .group = attempt->group,
                                              .mode = -1,
                                              .mtime_ns = attempt->modification_ns};
    struct ufs_hidden file = hidden_at(attempt, in_ufs(attempt, attempt->places.temporary));
    enum alx_code code;

    if (attempt->link != NULL) {
        return persist_link(ufs, attempt->mount->uri, ufs_path, attempt->link, &attributes,
                            out_fingerprint, &attempt->error);
    }
    code = ufs_publish(ufs, &file, &attempt->error);
    return code == ALX_OK ? take_fingerprint(attempt, ufs, out_fingerprint) : code;
}

/* Called with the path lock held. */
static enum persist_outcome put_in_place(struct persist_attempt *attempt, struct ufs *ufs)
{
    const char *ufs_path = in_ufs(attempt, attempt->places.file);
    char fingerprint[FINGERPRINT_BYTES];
    struct alx_error err;
    enum alx_code code =
        persist_ancestors(attempt->master, ufs, attempt->places.file, &attempt->error);

    ALX_ASSERT(attempt->changing);
    if (code == ALX_OK && attempt->link == NULL) {
        code = check_whole(attempt, ufs);
    }
    if (code == ALX_OK && journal_lead_term(attempt->master->journal) == 0) {
        code = alx_fail(&attempt->error, ALX_UNAVAILABLE, "another master may lead");
    }
    if (code == ALX_OK) {
        code = publish(attempt, ufs, ufs_path, fingerprint);
    }
    if (code != ALX_OK) {
        discard(attempt, ufs);
        return PERSIST_FAILED;
    }
    if (attempt->places.newer) {
        return PERSIST_DONE;
    }
    code = journal_fingerprint(attempt, fingerprint, true);
    if (code == ALX_NOT_FOUND || code == ALX_ABORTED) {
        /* A namespace-only delete takes no path lock. Remove the UFS file, or the next sync would
         * bring it back. Keep it if a newer version expects an older one there, or if another
         * leader persisted the file while this one was blocked on the UFS. */
        if (!persist_may_be(attempt->master, attempt->file_id, INODE_PERSISTED) &&
            !is_rewritten(attempt) && ufs_delete(ufs, ufs_path, UFS_FILE, &err) != ALX_OK &&
            err.code != ALX_NOT_FOUND) {
            LOG_WARN("event=persisted_orphan path=%s reason=\"%s\" action=keep_in_ufs",
                     log_text(attempt->places.file), log_text(err.message));
        }
        return PERSIST_OBSOLETE;
    }
    if (code == ALX_OK) {
        apply_late_attributes(attempt, ufs);
    }
    return code == ALX_OK ? PERSIST_DONE : PERSIST_FAILED;
}

static void conclude_attempt(struct persist_attempt *attempt)
{
    bool failed = attempt->error.code != ALX_OK, wanted = attempt->places.file[0] != '\0';
    enum persist_outcome outcome = wanted ? PERSIST_FAILED : PERSIST_OBSOLETE;
    struct alx_error err = {0};
    struct ufs *ufs;

    if (ufs_mount_open(attempt->mount, true, &ufs, &err) != ALX_OK) {
        attempt->error = failed ? attempt->error : err;
    } else if (failed || !wanted || attempt->places.temporary[0] == '\0') {
        discard(attempt, ufs);
    } else {
        outcome = put_in_place(attempt, ufs);
    }
    finish(attempt, outcome);
}

/* --- Calling the worker --- */

static void parse_reply(struct persist_attempt *attempt)
{
    const struct rpc_request *request = &attempt->request;
    const Alluxd__Worker__PersistFileResponse *reply = NULL;

    alx_error_clear(&attempt->error);
    if (request->error.code != ALX_OK) {
        attempt->error = request->error;
        (void)alx_wrap(&attempt->error, "worker %s", attempt->worker->address);
        return;
    }
    reply = alluxd__worker__persist_file_response__unpack(
        arena_protobuf(attempt->arena), request->reply.length_bytes, request->reply.data);
    if (reply == NULL || reply->content_hash == NULL || reply->length < 0 ||
        (uint64_t)reply->length != attempt->length_bytes) {
        (void)alx_fail(&attempt->error, ALX_INTERNAL,
                       "worker %s says it wrote %" PRId64 " bytes, the file has %" PRIu64,
                       attempt->worker->address, reply == NULL ? -1 : reply->length,
                       attempt->length_bytes);
        return;
    }
    attempt->content_hash = reply->content_hash;
    attempt->ticket = text_or_empty(reply->ticket);
}

static void on_worker_reply(struct rpc_request *request)
{
    struct persist_attempt *attempt = container_of(request, struct persist_attempt, request);

    pthread_mutex_lock(&attempt->lock);
    attempt->asking = false;
    pthread_mutex_unlock(&attempt->lock);
    parse_reply(attempt);
    attempt->step = conclude_attempt;
    if (submit_step(attempt, run_step_job) != ALX_OK) {
        finish(attempt, PERSIST_FAILED);
    }
}

/* Returns false with attempt->error set. */
static bool pack_request(struct persist_attempt *attempt)
{
    Alluxd__Worker__PersistFileRequest message = ALLUXD__WORKER__PERSIST_FILE_REQUEST__INIT;
    uint8_t *packed;

    message.has_file_id = message.has_mount_id = message.has_length = message.has_block_size =
        message.has_mode = message.has_modification_time_ms =
            message.has_modification_time_rest_ns = 1;
    message.file_id = (int64_t)attempt->file_id;
    message.ufs_path = attempt->temporary;
    message.final_path = (char *)(uintptr_t)in_ufs(attempt, attempt->places.file);
    message.mount_id = attempt->mount_id;
    message.length = (int64_t)attempt->length_bytes;
    message.block_size = (int64_t)attempt->block_bytes;
    message.owner = (char *)(uintptr_t)attempt->user;
    message.group = (char *)(uintptr_t)attempt->group;
    message.mode = (int32_t)attempt->mode;
    message.modification_time_ms = times_to_ms(attempt->modification_ns);
    message.modification_time_rest_ns = times_rest_ns(attempt->modification_ns);
    packed = arena_alloc(attempt->arena,
                         alluxd__worker__persist_file_request__get_packed_size(&message));
    if (packed == NULL) {
        (void)alx_fail(&attempt->error, ALX_RESOURCE_EXHAUSTED, "out of memory");
        return false;
    }
    attempt->request = (struct rpc_request){
        .path = PERSIST_FILE_PATH,
        .message = {.data = packed,
                    .length_bytes = alluxd__worker__persist_file_request__pack(&message, packed)},
        .done = on_worker_reply,
    };
    return true;
}

/* Runs on the mount's pool, after the ancestors exist. */
static void call_worker(struct persist_attempt *attempt)
{
    int64_t timeout_ms =
        conf_ms(attempt->master->conf, CONF_ALLUXIO_MASTER_PERSISTENCE_MAX_TOTAL_WAIT_TIME);
    bool cancelled;

    if (!pack_request(attempt)) {
        finish(attempt, PERSIST_FAILED);
        return;
    }
    attempt->request.timeout_ms =
        timeout_ms <= 0 || timeout_ms > UINT32_MAX ? RPC_NO_DEADLINE : (uint32_t)timeout_ms;
    pthread_mutex_lock(&attempt->lock);
    cancelled = attempt->cancelled;
    if (!cancelled) { /* under the lock, so that a cancel sees the request */
        attempt->asking = true;
        rpc_channel_call(attempt->worker->rpc, &attempt->request);
    }
    pthread_mutex_unlock(&attempt->lock);
    if (cancelled) {
        finish(attempt, PERSIST_OBSOLETE);
    }
}

/* Recreate the directory in case it was removed externally. The worker never does, because its
 * request may be stale. */
static enum alx_code make_directory(struct persist_attempt *attempt, struct ufs *ufs)
{
    char directory[PATH_BUFFER_BYTES];

    attempt->temporary = arena_strdup(attempt->arena, in_ufs(attempt, attempt->places.temporary));
    if (attempt->temporary == NULL) {
        return alx_fail(&attempt->error, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    path_parent(attempt->temporary, directory);
    if (!ufs_capabilities(ufs)->directories) { /* object stores need no parent */
        return ALX_OK;
    }
    return ufs_mkdir(ufs, directory, NULL, &attempt->error);
}

static void prepare_place(struct persist_attempt *attempt)
{
    struct ufs *ufs;

    if (attempt->places.file[0] == '\0' || attempt->places.temporary[0] == '\0') {
        finish(attempt, PERSIST_OBSOLETE);
        return;
    }
    if (ufs_mount_open(attempt->mount, true, &ufs, &attempt->error) != ALX_OK ||
        persist_ancestors(attempt->master, ufs, attempt->places.file, &attempt->error) != ALX_OK) {
        finish(attempt, PERSIST_FAILED);
        return;
    }
    /* Renames of the directories take the path lock only now that they are persisted. */
    if (!is_in_place(attempt)) {
        run_step_locked(attempt);
        return;
    }
    if (make_directory(attempt, ufs) != ALX_OK) {
        finish(attempt, PERSIST_FAILED);
        return;
    }
    discard(attempt, ufs); /* leftovers of an earlier attempt */
    if (attempt->link != NULL) {
        finish(attempt, put_in_place(attempt, ufs));
        return;
    }
    unlock_paths(attempt); /* do not hold it while the worker writes */
    call_worker(attempt);
}

/* --- A directory --- */

static void persist_as_directory(struct persist_attempt *attempt)
{
    const char *path = attempt->places.file;
    struct ufs *ufs;

    if (path[0] == '\0') {
        finish(attempt, PERSIST_OBSOLETE);
    } else if (ufs_mount_open(attempt->mount, true, &ufs, &attempt->error) != ALX_OK ||
               persist_with_ancestors(attempt->master, ufs, path, &attempt->error) != ALX_OK) {
        finish(attempt, PERSIST_FAILED);
    } else {
        finish(attempt, PERSIST_DONE);
    }
}

/* --- First step: the file and its worker --- */

/* Choose the directory for the temporary file: the parent, or an ancestor if the path would be too
 * long. */
static uint64_t choose_directory(const struct namespace *ns, const struct inode_view *file,
                                 size_t path_bytes, size_t mount_path_bytes)
{
    struct inode_view below = *file;
    size_t bytes = path_bytes - file->name_bytes - 1;

    while (bytes + UFS_TEMPORARY_BYTES > LIMIT_PATH_BYTES && bytes > mount_path_bytes &&
           namespace_get(ns, below.parent_id, &below)) {
        bytes -= below.name_bytes + 1u;
    }
    return below.parent_id;
}

/* Fills the attempt from the namespace. */
static enum alx_code look_up(struct persist_attempt *attempt)
{
    struct master *master = attempt->master;
    struct arena *arena = attempt->arena;
    char path[PATH_BUFFER_BYTES];
    bool ready;
    struct memory_read read = {0};
    struct inode_view file;
    struct mount_view mount;
    const char *rest;

    do {
        ready = false;
        memory_read_begin(&read, master->ns);
        if (namespace_get(master->ns, attempt->file_id, &file) &&
            (file.directory || file.completed) && file.persistence == INODE_TO_BE_PERSISTED &&
            namespace_path(master->ns, file.id, path) &&
            namespace_mount_of(master->ns, path, &mount, &rest)) {
            const Alluxd__Journal__OptionalAttrs *opt_attrs = namespace_opt_attrs(&file, arena);

            ready = opt_attrs == NULL || !opt_attrs->has_persist_after_ms ||
                    opt_attrs->persist_after_ms <= clock_wall_ms(master->clock);
            attempt->link = opt_attrs == NULL ? NULL : opt_attrs->link;
            attempt->path = arena_strdup(arena, path);
            attempt->directory = file.directory;
            attempt->identity = (struct persist_identity){
                .file_id = file.id,
                .parent_id = file.parent_id,
                .origin_id = opt_attrs == NULL ? file.id : namespace_origin_id(&file, opt_attrs)};
            memcpy(attempt->identity.name, file.name, file.name_bytes + 1u);
            attempt->mount_path_bytes = (size_t)(rest - path);
            attempt->directory_id =
                choose_directory(master->ns, &file, strlen(path), attempt->mount_path_bytes);
            /* Include the time: other clusters on the same UFS use the same ids. */
            ufs_temporary_name(hash_u64(attempt->file_id ^ hash_u64((uint64_t)file.creation_ms)),
                               attempt->temporary_name);
            attempt->user = arena_strdup(arena, file.owner);
            attempt->group = arena_strdup(arena, file.group);
            attempt->mode = file.mode;
            attempt->modification_ns = file.modification_ns;
            attempt->length_bytes = file.length_bytes;
            attempt->block_bytes = file.block_bytes;
            attempt->mount_id = mount.id;
            attempt->block_count = file.block_count;
        }
    } while (memory_read_retry(&read));
    if (!ready) {
        return alx_fail(&attempt->error, ALX_FAILED_PRECONDITION, "nothing to persist");
    }
    if (attempt->path == NULL || attempt->user == NULL || attempt->group == NULL) {
        return alx_fail(&attempt->error, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    return ALX_OK;
}

/* The worker fetches missing blocks from others. Any worker can write an empty file. */
static enum alx_code choose_worker(struct persist_attempt *attempt, unsigned earlier_failures)
{
    const struct block_choice choice = {.container = id_container(attempt->file_id),
                                        .block_count = attempt->block_count,
                                        .attempt = earlier_failures};
    const Alluxio__Grpc__WorkerNetAddress *worker =
        block_master_choose(attempt->master->blocks, &choice, attempt->arena);

    return worker == NULL ? alx_fail(&attempt->error, ALX_UNAVAILABLE,
                                     "data is missing: no live worker has some of its blocks")
                          : worker_channels_take(attempt->master->workers, worker, &attempt->worker,
                                                 &attempt->error);
}

/* --- Lifecycle --- */

enum alx_code persist_attempt_init(struct persist_attempt *attempt)
{
    pthread_mutex_init(&attempt->lock, NULL);
    attempt->ticket = "";
    attempt->arena = arena_new(ARENA_BYTES);
    if (attempt->arena == NULL) {
        return alx_fail(&attempt->error, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    return look_up(attempt);
}

void persist_attempt_deinit(struct persist_attempt *attempt)
{
    worker_channels_release(attempt->master->workers, attempt->worker);
    ufs_mount_unref(attempt->mount);
    arena_free(attempt->arena);
    pthread_mutex_destroy(&attempt->lock);
}

enum alx_code persist_attempt_start(struct persist_attempt *attempt, unsigned earlier_failures)
{
    enum alx_code code = ufs_mounts_get(attempt->master->mounts, attempt->mount_id, &attempt->mount,
                                        &attempt->error);

    if (code == ALX_OK && !attempt->directory && attempt->link == NULL) {
        code = choose_worker(attempt, earlier_failures);
    }
    if (code == ALX_OK && attempt->mount->read_only) {
        code = alx_fail(&attempt->error, ALX_FAILED_PRECONDITION, "the mount of %s is read-only",
                        attempt->mount->uri);
    }
    if (code == ALX_OK) {
        attempt->step = attempt->directory ? persist_as_directory : prepare_place;
        code = submit_step(attempt, run_step_job);
    }
    return code;
}

bool persist_attempt_is_wanted(struct master *master, const struct persist_identity *identity)
{
    struct memory_read read = {0};
    struct inode_view file;
    bool wanted;

    do {
        memory_read_begin(&read, master->ns);
        wanted = (namespace_get(master->ns, identity->file_id, &file) &&
                  file.persistence == INODE_TO_BE_PERSISTED) ||
                 find_newer(master->ns, identity, &file);
    } while (memory_read_retry(&read));
    return wanted || read.unread;
}

void persist_attempt_cancel(struct persist_attempt *attempt)
{
    pthread_mutex_lock(&attempt->lock);
    attempt->cancelled = true;
    if (attempt->asking) {
        rpc_request_cancel(&attempt->request);
    }
    pthread_mutex_unlock(&attempt->lock);
}
