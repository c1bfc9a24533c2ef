/* Files that are created locally under a delegation, until they are published to the master:
 *
 *   created --close--> MakeFile with its length: complete --> published
 *     '-- open for a while, or needed by a call: MakeFile --> published; CommitFile later
 *
 * The file's lock is held while it is published, so a thread that needs the file on the master
 * waits for that. A call without a reply may have created the file, so it is retried with the same
 * operation id. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/meta/delegation_internal.h"
#include "client/status/file_info.h"
#include "common/base/clock.h"
#include "common/base/cond.h"
#include "common/base/log.h"

#define KEEPER_MS 20u
#define OPEN_NS 40000000u /* most small files are closed by then */
#define FILES_MAX 64u     /* unpublished files; more might not be published in time */
#define QUIET_TICKS 50u   /* idle ticks before the keeper sleeps until it is woken */

struct delegated_create {
    struct list_node link; /* in delegations->files; the list holds a reference */
    struct delegations *delegations;
    struct delegated *directory; /* counted in its uses */
    int64_t directory_id;
    _Atomic unsigned references;
    uint64_t made_ns;
    struct alx_create_options options;
    Alluxio__Grpc__File__WritePType type;
    struct alx_status *status; /* under delegations->lock */
    bool frozen;     /* under the same lock: publishing has started, so the status is frozen */
    bool for_others; /* send the owner and group of the status */
    pthread_mutex_t lock;
    bool published;
    Alluxio__Grpc__File__FsOpPId operation; /* for publishing without a length */
    bool uncertain;                         /* that call got no reply */
    bool master_may_know;                   /* the master may know the file */
    struct alx_error error;                 /* sticky: the master refused the file */
};

/* Drop a reference. Do not hold delegations->lock, unless the caller has another reference. */
static void unref(struct delegated_create *file)
{
    if (atomic_fetch_sub(&file->references, 1) == 1) {
        (void)pthread_mutex_lock(&file->delegations->lock);
        delegated_unuse(file->directory);
        (void)pthread_mutex_unlock(&file->delegations->lock);
        alx_status_free(file->status);
        (void)pthread_mutex_destroy(&file->lock);
        free(file);
    }
}

/* Under delegations->lock. */
static void leave_list(struct delegated_create *file)
{
    struct delegations *delegations = file->delegations;

    if (!list_empty(&file->link)) {
        list_remove(&file->link);
        atomic_fetch_sub(&delegations->file_count, 1);
        unref(file); /* the caller has another reference */
    }
}

/* Return the unpublished file at @path, or NULL. Under delegations->lock. */
static struct delegated_create *find_unpublished(struct delegations *delegations, const char *path)
{
    const char *name;
    const struct delegated *directory;

    if (atomic_load(&delegations->file_count) == 0) {
        return NULL;
    }
    directory = delegated_of(delegations, path, &name);
    if (directory == NULL || !name_set_has(&directory->names, hash_bytes(name, strlen(name)))) {
        return NULL;
    }
    list_for_each (node, &delegations->files) {
        struct delegated_create *file = container_of(node, struct delegated_create, link);

        if (file->directory == directory && strcmp(file->status->name, name) == 0) {
            return file;
        }
    }
    return NULL;
}

enum delegation_lookup delegations_lookup(struct delegations *delegations, const char *path,
                                          struct alx_status **out_status)
{
    enum delegation_lookup knows = DELEGATION_ASK;
    const struct delegated *directory;
    const struct delegated_create *file;
    const char *name;

    if (delegations == NULL || path[1] == '\0') {
        return DELEGATION_ASK;
    }
    (void)pthread_mutex_lock(&delegations->lock);
    file = find_unpublished(delegations, path);
    if (file != NULL) {
        knows = DELEGATION_MADE;
        if (out_status != NULL) {
            *out_status = alx_status_ref(file->status);
        }
    } else {
        directory = delegated_of(delegations, path, &name);
        if (directory != NULL && delegated_is_granted(directory) &&
            !name_set_has(&directory->names, hash_bytes(name, strlen(name)))) {
            knows = DELEGATION_ABSENT;
        }
    }
    (void)pthread_mutex_unlock(&delegations->lock);
    return knows;
}

/* --- Creating --- */

static bool can_create_locally(const struct alx_create_options *options,
                               Alluxio__Grpc__File__WritePType type)
{
    return !options->overwrite && !options->rewrite &&
           (type == ALLUXIO__GRPC__FILE__WRITE_PTYPE__MUST_CACHE ||
            type == ALLUXIO__GRPC__FILE__WRITE_PTYPE__TRY_CACHE ||
            type == ALLUXIO__GRPC__FILE__WRITE_PTYPE__ASYNC_THROUGH);
}

static enum alx_code make_status(const struct delegated *directory, const char *path,
                                 const struct alx_create_options *options, struct alx_fs *fs,
                                 int64_t container, struct alx_status **out_status)
{
    int64_t now_ms = clock_wall_ms(clock_real());
    char ufs_path[2 * PATH_BUFFER_BYTES];
    struct alx_error ignored; /* the master then creates the file */
    struct local_file_attrs facts = {
        .file_id = container << 24 | 0xFFFFFF,
        .mount_id = directory->mount_id,
        .path = path,
        .ufs_path = ufs_path,
        .owner = options->owner != NULL ? options->owner : directory->owner,
        .group = options->group != NULL ? options->group : directory->group,
        .mode = fs_default_mode(fs, options->mode, options->has_mode, 0666),
        .block_size_bytes =
            options->block_size_bytes != 0
                ? options->block_size_bytes
                : (uint64_t)path_defaults_number(fs->path_defaults, path,
                                                 CONF_ALLUXIO_USER_BLOCK_SIZE_BYTES_DEFAULT),
        .now_ms = now_ms,
        .ttl_ms = options->ttl_ms > 0 ? options->ttl_ms : -1,
        .ttl_action = options->ttl_action,
    };

    if (snprintf(ufs_path, sizeof(ufs_path), "%s/%s", directory->ufs_path, path_name(path)) >=
        (int)sizeof(ufs_path)) {
        return ALX_INVALID_ARGUMENT;
    }
    return file_info_of_local_file(&facts, out_status, &ignored);
}

/* The keeper thread: publishes files that stay open. */
static void *run_keeper(void *context);

static void wake_keeper(struct delegations *delegations)
{
    if (!delegations->keeper_started) {
        delegations->keeper_started =
            pthread_create(&delegations->keeper, NULL, run_keeper, delegations) == 0;
    } else if (delegations->keeper_sleeps) {
        (void)pthread_cond_signal(&delegations->wake);
    }
}

/* Under the lock. */
static struct delegated_create *create_locally(struct delegations *delegations,
                                               struct delegated *directory, const char *path,
                                               const struct alx_create_options *options,
                                               Alluxio__Grpc__File__WritePType type)
{
    struct delegated_create *file;

    wake_keeper(delegations);
    if (!delegations->keeper_started) {
        return NULL;
    }
    file = calloc(1, sizeof(*file));
    if (file == NULL) {
        return NULL;
    }
    if (make_status(directory, path, options, delegations->fs, delegations->next_container,
                    &file->status) != ALX_OK) {
        free(file);
        return NULL;
    }
    delegations->next_container++;
    file->delegations = delegations;
    file->directory = directory;
    file->directory_id = directory->id;
    file->options = *options;
    file->options.mode = file->status->mode;
    file->options.has_mode = true;
    file->options.block_size_bytes = file->status->block_size_bytes; /* the default may change */
    file->options.recursive = false;                                 /* its directory exists */
    file->options.owner = file->options.group = NULL;
    file->for_others = options->owner != NULL || options->group != NULL;
    file->type = type;
    file->operation = fs_operation_id(delegations->fs);
    file->made_ns = clock_mono_ns(clock_real());
    (void)pthread_mutex_init(&file->lock, NULL); /* cannot fail with default attributes */
    atomic_init(&file->references, 2);           /* the list's and the caller's */
    list_push_back(&delegations->files, &file->link);
    atomic_fetch_add(&delegations->file_count, 1);
    directory->uses++;
    return file;
}

struct delegated_create *delegations_create_file(struct delegations *delegations, const char *path,
                                                 const struct alx_create_options *options,
                                                 Alluxio__Grpc__File__WritePType type,
                                                 struct alx_status **out_status)
{
    struct delegated_create *file = NULL;
    struct delegated *directory;
    const char *name;
    uint64_t hash;

    if (delegations == NULL || path[1] == '\0' || !can_create_locally(options, type)) {
        return NULL;
    }
    (void)pthread_mutex_lock(&delegations->lock);
    directory = delegated_of(delegations, path, &name);
    hash = hash_bytes(name, strlen(name));
    if (directory != NULL && delegated_is_granted(directory) &&
        (directory->any_owner || (options->owner == NULL && options->group == NULL)) &&
        delegations->next_container < delegations->containers_end &&
        atomic_load(&delegations->file_count) < FILES_MAX &&
        !name_set_has(&directory->names, hash) && name_set_add(&directory->names, hash)) {
        file = create_locally(delegations, directory, path, options, type);
    }
    if (file != NULL) {
        *out_status = alx_status_ref(file->status);
    }
    (void)pthread_mutex_unlock(&delegations->lock);
    return file;
}

bool delegated_create_drop(struct delegated_create *file)
{
    bool unknown;

    (void)pthread_mutex_lock(&file->lock);
    unknown = !file->master_may_know;
    (void)pthread_mutex_lock(&file->delegations->lock);
    leave_list(file);
    (void)pthread_mutex_unlock(&file->delegations->lock);
    (void)pthread_mutex_unlock(&file->lock);
    return unknown;
}

void delegated_create_release(struct delegated_create *file)
{
    if (file != NULL) {
        unref(file);
    }
}

/* --- Publishing --- */

static enum alx_code send_make_file(struct delegated_create *file, const struct alx_status *status,
                                    const Alluxd__Posix__CommitFilePRequest *commit,
                                    Alluxio__Grpc__File__FsOpPId *operation, struct alx_error *err)
{
    struct delegations *delegations = file->delegations;
    Alluxd__Posix__MakeFilePRequest request = ALLUXD__POSIX__MAKE_FILE_PREQUEST__INIT;
    struct alx_create_options options = file->options;
    struct delegation_request wish;
    struct create_wire wire;
    struct arena *arena = NULL;
    const Alluxd__Posix__MakeFilePResponse *reply = NULL;
    enum alx_code code;

    options.mode = status->mode;
    if (file->for_others) {
        options.owner = status->owner;
        options.group = status->group;
    }
    fs_create_options(delegations->fs, status->path, &options, file->type, operation, &wire);
    request.has_directory_id = request.has_file_id = true;
    request.directory_id = file->directory_id;
    request.file_id = status->file_id;
    request.name = (char *)(uintptr_t)status->name;
    request.options = &wire.options;
    request.commit = (Alluxd__Posix__CommitFilePRequest *)(uintptr_t)commit;
    request.has_creation_time_ms = true;
    request.creation_time_ms = status->creation_time_ms;
    request.delegation = delegations_request(delegations, file->directory->path, false, &wish);
    code = fs_call(delegations->fs, "/alluxd.posix.PosixService/MakeFile", &request.base,
                   &alluxd__posix__make_file_presponse__descriptor, &arena, &reply, err);

    delegations_apply_reply(delegations, &wish, code == ALX_OK ? reply->delegation : NULL,
                            code == ALX_OK ? reply->containers : NULL, NULL);
    arena_free(arena);
    return code;
}

/* Return true if the call may have taken effect: no reply came, or not from the master. */
static bool is_uncertain(const struct alx_error *err)
{
    return err->code == ALX_UNAVAILABLE || err->code == ALX_DEADLINE_EXCEEDED ||
           err->code == ALX_CANCELLED || err->code == ALX_UNAUTHENTICATED;
}

/* Under file->lock. */
static enum alx_code publish_file(struct delegated_create *file,
                                  const Alluxd__Posix__CommitFilePRequest *commit,
                                  struct alx_error *err)
{
    struct delegations *delegations = file->delegations;
    Alluxio__Grpc__File__FsOpPId complete = fs_operation_id(delegations->fs);
    struct alx_status *status;
    enum alx_code code;

    (void)pthread_mutex_lock(&delegations->lock);
    file->frozen = true;
    status = alx_status_ref(file->status);
    (void)pthread_mutex_unlock(&delegations->lock);
    code = send_make_file(file, status, commit, commit == NULL ? &file->operation : &complete, err);
    if (code == ALX_ALREADY_EXISTS) {
        (void)alx_fail_posix(err, ALX_ABORTED, EIO,
                             "%s was created by another client while the master was unreachable",
                             status->path);
    }
    alx_status_free(status);
    file->uncertain = commit == NULL && code != ALX_OK && is_uncertain(err);
    file->published = code == ALX_OK;
    file->master_may_know = file->master_may_know || code == ALX_OK || is_uncertain(err);
    if (code != ALX_OK && !is_uncertain(err)) {
        file->error = *err;
    }
    (void)pthread_mutex_lock(&delegations->lock);
    if (code == ALX_OK || !is_uncertain(err) || commit != NULL) {
        leave_list(file);
    }
    (void)pthread_mutex_unlock(&delegations->lock);
    return code;
}

enum alx_code delegated_create_publish(struct delegated_create *file,
                                       const Alluxd__Posix__CommitFilePRequest *commit,
                                       bool *out_before, struct alx_error *err)
{
    enum alx_code code = ALX_OK;

    (void)pthread_mutex_lock(&file->lock);
    if (file->uncertain) {
        code = publish_file(file, NULL, err); /* retry the call whose outcome is unknown */
    }
    *out_before = file->published;
    if (file->error.code != ALX_OK) {
        *err = file->error;
        code = err->code;
    } else if (code == ALX_OK && !file->published) {
        code = publish_file(file, commit, err);
    }
    (void)pthread_mutex_unlock(&file->lock);
    return code;
}

/* --- Operations on unpublished files --- */

/* Under delegations->lock. */
static bool change_mode(struct delegated_create *file, uint32_t mode)
{
    const struct alx_status *old = file->status;
    struct alx_status *changed = NULL;
    struct alx_error ignored; /* the master then changes the mode */
    struct local_file_attrs facts = {
        .file_id = old->file_id,
        .mount_id = old->mount_id,
        .path = old->path,
        .ufs_path = old->ufs_path,
        .owner = old->owner,
        .group = old->group,
        .mode = mode,
        .block_size_bytes = old->block_size_bytes,
        .now_ms = old->creation_time_ms,
        .ttl_ms = old->ttl_ms,
        .ttl_action = old->ttl_action,
    };

    if (file->frozen || list_empty(&file->link) ||
        file_info_of_local_file(&facts, &changed, &ignored) != ALX_OK) {
        return false;
    }
    alx_status_free(file->status);
    file->status = changed;
    return true;
}

bool delegations_set_attributes(struct delegations *delegations, const char *path,
                                const struct alx_attributes *attributes)
{
    struct delegated_create *file;
    bool done;

    if (delegations == NULL || atomic_load(&delegations->file_count) == 0 || path[1] == '\0' ||
        alx_attributes_mask(attributes) != ALX_SET_MODE || attributes->sync_next != 0) {
        return false;
    }
    (void)pthread_mutex_lock(&delegations->lock);
    file = find_unpublished(delegations, path);
    done = file != NULL &&
           (attributes->owner == NULL || strcmp(attributes->owner, file->status->owner) == 0) &&
           (attributes->group == NULL || strcmp(attributes->group, file->status->group) == 0) &&
           change_mode(file, attributes->mode);
    (void)pthread_mutex_unlock(&delegations->lock);
    return done;
}

/* Return the next file to publish before a call on @path, with a reference. */
static struct delegated_create *next_for(struct delegations *delegations, const char *path,
                                         bool below)
{
    struct delegated_create *found;

    (void)pthread_mutex_lock(&delegations->lock);
    found = path[1] == '\0' ? NULL : find_unpublished(delegations, path);
    for (struct list_node *node = delegations->files.next;
         below && found == NULL && node != &delegations->files; node = node->next) {
        struct delegated_create *file = container_of(node, struct delegated_create, link);

        if (path_has_prefix(file->directory->path, path)) {
            found = file;
        }
    }
    if (found != NULL) {
        atomic_fetch_add(&found->references, 1);
    }
    (void)pthread_mutex_unlock(&delegations->lock);
    return found;
}

enum alx_code delegations_publish(struct delegations *delegations, const char *path, bool below,
                                  struct alx_error *err)
{
    struct delegated_create *file;
    enum alx_code code = ALX_OK;

    if (delegations == NULL || atomic_load(&delegations->file_count) == 0) {
        return ALX_OK;
    }
    while (code == ALX_OK && (file = next_for(delegations, path, below)) != NULL) {
        bool before;

        code = delegated_create_publish(file, NULL, &before, err);
        if (code != ALX_OK && !is_uncertain(err)) {
            code = ALX_OK; /* the file does not exist; its creator gets the error */
        }
        unref(file);
    }
    return code;
}

/* --- The keeper --- */

/* Return the oldest file, with a reference, if it has been open for OPEN_NS. Under the lock. */
static struct delegated_create *next_open(struct delegations *delegations)
{
    struct delegated_create *file;

    if (list_empty(&delegations->files)) {
        return NULL;
    }
    file = container_of(delegations->files.next, struct delegated_create, link);
    if (clock_mono_ns(clock_real()) - file->made_ns < OPEN_NS) {
        return NULL;
    }
    atomic_fetch_add(&file->references, 1);
    return file;
}

static void wait_tick(struct delegations *delegations, unsigned *quiet_ticks)
{
    if (*quiet_ticks > QUIET_TICKS) {
        delegations->keeper_sleeps = true;
        (void)pthread_cond_wait(&delegations->wake, &delegations->lock);
        delegations->keeper_sleeps = false;
        *quiet_ticks = 0;
        return;
    }
    (void)cond_wait_ms(&delegations->wake, &delegations->lock, KEEPER_MS);
}

static void *run_keeper(void *context)
{
    struct delegations *delegations = context;
    unsigned quiet_ticks = 0;

    (void)pthread_setname_np(pthread_self(), "alx-keeper");
    (void)pthread_mutex_lock(&delegations->lock);
    while (!delegations->stopping) {
        struct delegated_create *file = next_open(delegations);

        if (file != NULL) {
            struct alx_error err = {0};
            bool before;

            (void)pthread_mutex_unlock(&delegations->lock);
            if (delegated_create_publish(file, NULL, &before, &err) != ALX_OK) {
                LOG_WARN("event=new_file_not_published path=%s error=\"%s\"",
                         log_text(file->status->path), log_text(err.message));
            }
            unref(file);
            (void)pthread_mutex_lock(&delegations->lock);
            if (err.code == ALX_OK) {
                continue;
            }
        }
        quiet_ticks = list_empty(&delegations->files) ? quiet_ticks + 1 : 0;
        if (!delegations->stopping) { /* the lock was released meanwhile */
            wait_tick(delegations, &quiet_ticks);
        }
    }
    (void)pthread_mutex_unlock(&delegations->lock);
    return NULL;
}
