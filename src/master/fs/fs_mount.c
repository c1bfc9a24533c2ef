/* The mount table. Mount checks that the path is free, probes the UFS, and creates the mount and
 * its directory in one command. UpdateMount probes the UFS with the new options. Unmount and
 * UpdateMount are one command each, and the next use reopens the UFS. */
#include "master/fs/fs_service.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/log.h"
#include "common/base/messages.h"
#include "common/base/random.h"
#include "common/conf/conf.h"
#include "common/conf/security.h"
#include "common/ufs/ufs_overlap.h"
#include "master/access/mount_policy.h"
#include "master/fs/fs_delegate.h"
#include "master/namespace/memory_read.h"
#include "master/persist/persist.h"
#include "master/ufs/fingerprint.h"

/* --- Mount --- */

struct mounting {
    char ufs_uri[PATH_BUFFER_BYTES];
    bool read_only, shared;
    Alluxd__Journal__MountOption **options;
    size_t option_count;
    int64_t mount_id;
    int64_t old_id;       /* the mount to update or remove */
    uint64_t root_id;     /* the directory to remove */
    const char *left_out; /* old options that the update drops; "": none */
    char **warnings;      /* at most one for each option, and two more */
    size_t warning_count;
};

/* Log a warning and add it to the reply of a successful mount. */
static __attribute__((format(printf, 2, 3))) void add_warning(struct fs_call *call,
                                                              const char *format, ...)
{
    struct mounting *mounting = call->state;
    char text[ALX_ERROR_MESSAGE_MAX + 512];
    va_list args;

    va_start(args, format);
    (void)vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    LOG_WARN("event=mount_warning path=%s reason=\"%s\"", log_text(call->path), log_text(text));
    mounting->warnings[mounting->warning_count] = arena_strdup(call->arena, text);
    mounting->warning_count += mounting->warnings[mounting->warning_count] != NULL;
}

/* UpdateMount's reply has the same fields. */
static void reply_mounted(struct fs_call *call)
{
    struct mounting *mounting = call->state;
    Alluxio__Grpc__File__MountPResponse reply = ALLUXIO__GRPC__FILE__MOUNT_PRESPONSE__INIT;

    reply.n_warnings = mounting->warning_count;
    reply.warnings = mounting->warnings;
    fs_reply(call, &reply.base);
}

static int64_t random_mount_id(void)
{
    int64_t id;

    random_fill(&id, sizeof(id));
    /* 0 and -1 mean none, 1 is the root. */
    return (id & INT64_MAX) | 2;
}

/* Normalize a mount URI by stripping trailing slashes. */
static bool normalize_uri(const char *text, char *out, size_t out_bytes)
{
    size_t bytes = strlen(text);
    const char *authority = strstr(text, "://");
    size_t least = authority == NULL ? 1 : (size_t)(authority - text) + 4;

    while (bytes > least && text[bytes - 1] == '/') {
        bytes--;
    }
    if (bytes == 0 || bytes >= out_bytes) {
        return false;
    }
    memcpy(out, text, bytes);
    out[bytes] = '\0';
    return true;
}

/* Mask the password in "http://user:secret@host". Returns true if there was one. */
static bool wipe_password(char *uri)
{
    char *at = strstr(uri, "://"), *end, *colon;

    if (at == NULL) {
        return false;
    }
    at += 3;
    end = memrchr(at, '@', strcspn(at, "/"));
    colon = end == NULL ? NULL : memchr(at, ':', (size_t)(end - at));
    if (colon != NULL) {
        memset(colon + 1, '*', (size_t)(end - colon - 1));
    }
    return colon != NULL;
}

/* Reject unknown properties, since a typo would silently select the default. */
static enum alx_code check_option(const char *key, struct alx_error *err)
{
    const char *nearest;

    if (strncmp(key, "alluxio.", 8) != 0 || conf_property_find(key) != NULL) {
        return ALX_OK;
    }
    nearest = conf_nearest_key(key);
    return nearest == NULL
               ? alx_fail(err, ALX_INVALID_ARGUMENT, "there is no property %.200s", key)
               : alx_fail(err, ALX_INVALID_ARGUMENT,
                          "there is no property %.200s, did you mean %s?", key, nearest);
}

static enum alx_code parse_options(struct fs_call *call, struct mounting *mounting,
                                   const Alluxio__Grpc__File__MountPOptions *options)
{
    size_t count = options == NULL ? 0 : options->n_properties;

    if (count > LIMIT_MOUNT_OPTIONS) {
        return alx_fail(&call->err, ALX_INVALID_ARGUMENT, "%zu options; a mount has at most %u",
                        count, LIMIT_MOUNT_OPTIONS);
    }
    mounting->warnings = arena_alloc(call->arena, (count + 2) * sizeof(void *));
    if (mounting->warnings == NULL) {
        return alx_fail(&call->err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    for (size_t i = 0; i < count; i++) {
        Alluxd__Journal__MountOption *option =
            MESSAGE_APPEND(call->arena, mounting->options, mounting->option_count,
                           &alluxd__journal__mount_option__descriptor);

        if (option == NULL) {
            return alx_fail(&call->err, ALX_RESOURCE_EXHAUSTED, "out of memory");
        }
        option->key = (char *)text_or_empty(options->properties[i]->key);
        option->value = (char *)text_or_empty(options->properties[i]->value);
        if (strlen(option->key) > LIMIT_MOUNT_OPTION_BYTES ||
            strlen(option->value) > LIMIT_MOUNT_OPTION_BYTES) {
            return alx_fail(&call->err, ALX_INVALID_ARGUMENT,
                            "the mount option %.100s is longer than %u bytes", option->key,
                            LIMIT_MOUNT_OPTION_BYTES);
        }
        if (check_option(option->key, &call->err) != ALX_OK ||
            conf_check_security_setting(option->key, option->value, &call->err) != ALX_OK) {
            return call->err.code;
        }
    }
    mounting->read_only = options != NULL && options->readonly;
    mounting->shared = options != NULL && options->shared;
    mounting->mount_id = random_mount_id();
    return ALX_OK;
}

enum alx_code fs_check_mount_policy(struct fs_call *call, const Alluxd__Journal__MountInfo *info)
{
    enum alx_code code;

    if (call->caller.superuser) {
        return ALX_OK;
    }
    if (strcmp(call->path, "/") == 0) { /* it has no parent whose mode could protect it */
        return permission_check_superuser(&call->master->permission, &call->caller, &call->err);
    }
    code = mount_policy_check_uri(call->master->conf, info->ufs_uri, &call->err);
    if (code == ALX_OK && info->shared) { /* it opens the directory whatever its mode in the UFS */
        code = alx_fail(&call->err, ALX_PERMISSION_DENIED,
                        "Permission denied: shared mounts are for superusers");
    }
    for (size_t i = 0; code == ALX_OK && i < info->n_options; i++) {
        code = mount_policy_check_option(text_or_empty(info->options[i]->key),
                                         text_or_empty(info->options[i]->value), &call->err);
    }
    return code;
}

/* Every failure of Mount has this code, whatever the cause, as clients of 2.9.3 expect. */
static void fail_mount(struct fs_call *call)
{
    const struct mounting *mounting = call->state;

    (void)alx_wrap(&call->err, "Failed to mount %.200s at %.200s", mounting->ufs_uri, call->path);
    call->denied = call->err.code == ALX_PERMISSION_DENIED;
    call->err.code = ALX_UNKNOWN;
    fs_fail(call);
}

static bool is_prefix(const char *prefix, const char *uri)
{
    size_t bytes = strlen(prefix);

    return strncmp(prefix, uri, bytes) == 0 &&
           (uri[bytes] == '\0' || uri[bytes] == '/' || prefix[bytes - 1] == '/');
}

/* Convert the options; the caller frees the array. Returns NULL when memory runs out. */
static struct ufs_option *plain_options(Alluxd__Journal__MountOption *const *options, size_t count)
{
    struct ufs_option *plain = calloc(count + 1, sizeof(*plain));

    for (size_t i = 0; plain != NULL && i < count; i++) {
        plain[i] = (struct ufs_option){.key = text_or_empty(options[i]->key),
                                       .value = text_or_empty(options[i]->value)};
    }
    return plain;
}

/* Returns true when memory runs out. */
static bool overlaps(const Alluxd__Journal__MountInfo *one, const Alluxd__Journal__MountInfo *other)
{
    struct ufs_option *ones = plain_options(one->options, one->n_options);
    struct ufs_option *others = plain_options(other->options, other->n_options);
    bool result =
        ones == NULL || others == NULL ||
        ufs_locations_overlap(&(struct ufs_location){one->ufs_uri, ones, one->n_options},
                              &(struct ufs_location){other->ufs_uri, others, other->n_options});

    free(ones);
    free(others);
    return result;
}

/* Check that no mount's UFS path lies inside another's. @old is the mount that is being updated,
 * or NULL. Under the lock. */
static enum alx_code check_overlap(struct fs_call *call, const struct mount_view *old)
{
    struct mounting *mounting = call->state;
    Alluxd__Journal__MountInfo wanted = ALLUXD__JOURNAL__MOUNT_INFO__INIT;
    struct mount_view other;

    wanted.ufs_uri = mounting->ufs_uri;
    wanted.options = mounting->options;
    wanted.n_options = mounting->option_count;
    for (size_t i = 0; namespace_mount_at(call->master->ns, i, &other); i++) {
        if ((old == NULL || other.id != old->id) && overlaps(&wanted, other.info)) {
            return alx_fail(&call->err, ALX_INVALID_ARGUMENT,
                            "the under file system path %.150s of %.100s is above, below or equal",
                            other.ufs_uri, other.path);
        }
    }
    return ALX_OK;
}

/* Check that the path is free, its parent exists, and the UFS overlaps no other. Under the lock. */
static enum alx_code check_place(struct fs_call *call, uint64_t *out_parent_id)
{
    struct namespace_lookup found;
    enum alx_code code = fs_walk(call, call->path, FS_NOFOLLOW, &found);

    if (code != ALX_OK) {
        return code;
    }
    if (found.found) {
        return alx_fail(&call->err, ALX_ALREADY_EXISTS,
                        "the path exists already: a mount needs a new path");
    }
    if (found.through_file || strchr(found.missing, '/') != NULL) {
        return alx_fail(&call->err, ALX_NOT_FOUND, "the parent of the path does not exist");
    }
    if (check_overlap(call, NULL) != ALX_OK) {
        return call->err.code;
    }
    *out_parent_id = found.inode.id;
    return permission_check(&call->caller, &found.inode, PERMISSION_WRITE, call->path, &call->err);
}

/* Only warn if the UFS is not writable, since many mounts are just read. */
static void check_writable(struct fs_call *call, struct ufs *ufs)
{
    struct alx_error refused = {0};

    if (ufs_check_writable(ufs, "/", &refused) == ALX_PERMISSION_DENIED) {
        add_warning(
            call,
            "nothing can be written there: %s. Mount it with --readonly, or with a key that may "
            "write",
            refused.message);
    }
}

static void check_effects(struct fs_call *call)
{
    const struct mounting *mounting = call->state;

    for (size_t i = 0; i < mounting->option_count; i++) {
        const char *reason = conf_option_no_effect(mounting->options[i]->key);

        if (reason != NULL) {
            add_warning(call, "%s has no effect: %s", mounting->options[i]->key, reason);
        }
    }
}

/* Check an empty prefix through its parent, if the credentials allow. In a bucket every prefix
 * exists, even a mistyped one. */
static enum alx_code check_prefix(struct fs_call *call, struct ufs *ufs,
                                  const struct ufs_option *options)
{
    const struct mounting *mounting = call->state;
    const char *bucket = strstr(mounting->ufs_uri, "://");
    const char *name = bucket == NULL ? NULL : strrchr(bucket + 3, '/');
    char uri[PATH_BUFFER_BYTES];
    struct alx_error ignored; /* an error counts as not found */
    struct ufs_status status;
    struct ufs *parent = NULL;
    bool any, found;

    if (name == NULL || ufs_mounts_has_entries(ufs, &any, &ignored) != ALX_OK || any) {
        return ALX_OK;
    }
    (void)snprintf(uri, sizeof(uri), "%.*s", (int)(name - mounting->ufs_uri), mounting->ufs_uri);
    found = ufs_open(uri, options, mounting->option_count, &parent, &ignored) == ALX_OK &&
            ufs_stat(parent, name, &status, &ignored) == ALX_OK;
    ufs_close(parent);
    if (found && status.type != UFS_DIRECTORY) {
        return alx_fail(&call->err, ALX_INVALID_ARGUMENT,
                        "it is an object, not a directory: mount %.200s", uri);
    }
    if (!found) {
        add_warning(call, "the bucket has nothing below %.200s yet: is it spelled right?",
                    mounting->ufs_uri);
    }
    return ALX_OK;
}

/* Check that the UFS is reachable and stat its root. */
static enum alx_code probe_ufs(struct fs_call *call, struct ufs_status *out_status)
{
    struct mounting *mounting = call->state;
    struct ufs_option *options = plain_options(mounting->options, mounting->option_count);
    struct ufs *ufs = NULL;
    enum alx_code code;

    if (options == NULL) {
        return alx_fail(&call->err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    code = ufs_open(mounting->ufs_uri, options, mounting->option_count, &ufs, &call->err);
    if (code == ALX_OK) {
        mounting->read_only = mounting->read_only || !ufs_capabilities(ufs)->changes;
        code = ufs_stat(ufs, "/", out_status, &call->err);
    }
    mounting->warning_count = 0;
    check_effects(call);
    if (code == ALX_OK && mounting->old_id == 0 && !ufs_capabilities(ufs)->directories) {
        code = check_prefix(call, ufs, options);
    }
    if (code == ALX_OK && !mounting->read_only) {
        check_writable(call, ufs);
    }
    ufs_close(ufs);
    free(options);
    return code;
}

static void fill_info(const struct mounting *mounting, const char *path,
                      Alluxd__Journal__MountInfo *info)
{
    const struct ufs_capabilities *can = ufs_capabilities_of_uri(mounting->ufs_uri);

    info->has_mount_id = 1;
    info->mount_id = mounting->mount_id;
    info->path = (char *)path;
    info->ufs_uri = (char *)mounting->ufs_uri;
    info->has_read_only = info->has_shared = 1;
    info->read_only = mounting->read_only || (can != NULL && !can->changes);
    info->shared = mounting->shared;
    info->n_options = mounting->option_count;
    info->options = mounting->options;
}

/* fs_check_mount_policy() of the mount that the request describes. */
static enum alx_code check_requested(struct fs_call *call)
{
    Alluxd__Journal__MountInfo info = ALLUXD__JOURNAL__MOUNT_INFO__INIT;

    fill_info(call->state, call->path, &info);
    return fs_check_mount_policy(call, &info);
}

static enum alx_code make_mount(struct fs_call *call, const struct ufs_status *status)
{
    const struct mounting *mounting = call->state;
    Alluxd__Journal__Command command =
        fs_command(call, ALLUXD__JOURNAL__COMMAND__CHANGE_MOUNT, NULL);
    Alluxd__Journal__Mount mount = ALLUXD__JOURNAL__MOUNT__INIT;
    Alluxd__Journal__MountInfo info = ALLUXD__JOURNAL__MOUNT_INFO__INIT;
    Alluxd__Journal__CreateInodes create = ALLUXD__JOURNAL__CREATE_INODES__INIT;
    Alluxd__Journal__NewInode inode = ALLUXD__JOURNAL__NEW_INODE__INIT, *inodes[] = {&inode};
    char fingerprint[FINGERPRINT_BYTES];

    namespace_rdlock(call->master->ns);
    enum alx_code code = check_place(call, &create.parent_id);
    namespace_rdunlock(call->master->ns);
    if (code != ALX_OK) {
        return code;
    }
    fill_info(mounting, call->path, &info);
    fingerprint_make(status, ufs_type_of_uri(mounting->ufs_uri), fingerprint);
    inode.has_container = inode.has_directory = inode.has_mode = inode.has_persistence = 1;
    inode.container = namespace_allocate(call->master->ns, 1);
    inode.directory = 1;
    inode.name = (char *)path_name(call->path);
    inode.owner = (char *)(status->owner[0] != '\0' ? status->owner : call->caller.user);
    inode.group = (char *)(status->group[0] != '\0' ? status->group : caller_group(&call->caller));
    inode.mode = status->mode | (mounting->shared ? 0777 : 0);
    inode.persistence = ALLUXD__JOURNAL__PERSISTENCE__PERSISTED;
    inode.fingerprint = fingerprint;
    create.has_parent_id = 1;
    create.n_inodes = 1;
    create.inodes = inodes;
    mount.mount = &info;
    mount.create = &create;
    command.mount = &mount;
    return journal_change(call->master->journal, &command, &call->result, &call->err);
}

static void mount_waiting(struct fs_call *call)
{
    const struct mounting *mounting = call->state;
    struct ufs_status status;
    enum alx_code code =
        call->caller.superuser
            ? ALX_OK
            : mount_policy_check_links(call->master->conf, mounting->ufs_uri, &call->err);

    if (code == ALX_OK) {
        code = probe_ufs(call, &status);
    }
    if (code == ALX_OK) {
        code = make_mount(call, &status);
    }
    if (code != ALX_OK) {
        fail_mount(call);
        return;
    }
    ufs_sync_forget_all(call->master->sync);
    fs_count(FS_PATHS_MOUNTED, 1);
    LOG_INFO("event=mounted path=%s ufs=%s user=%s", log_text(call->path),
             log_text(mounting->ufs_uri), log_text(call->caller.user));
    reply_mounted(call);
}

static void mount_fresh(struct fs_call *call)
{
    struct delegation_change change = {0};

    namespace_rdlock(call->master->ns);
    enum alx_code code = check_place(call, &change.directory_id);
    namespace_rdunlock(call->master->ns);
    if (code != ALX_OK) {
        fail_mount(call);
    } else if (fs_begin_change(call, &change)) {
        fs_run_in(call, call->master->probes, mount_waiting);
    }
}

void fs_mount(struct fs_call *call)
{
    const Alluxio__Grpc__File__MountPRequest *request = call->request;
    struct mounting *mounting = fs_new_state(call, sizeof(*mounting));

    if (mounting == NULL || !fs_parse_path(call, request->alluxiopath, &call->path)) {
        return;
    }
    if (!normalize_uri(text_or_empty(request->ufspath), mounting->ufs_uri,
                       sizeof(mounting->ufs_uri))) {
        (void)alx_fail(&call->err, ALX_INVALID_ARGUMENT,
                       "the URI of the under file system is empty or too long");
        fail_mount(call);
    } else if (wipe_password(mounting->ufs_uri)) {
        (void)alx_fail(&call->err, ALX_INVALID_ARGUMENT,
                       "this URI is visible to all users: it must not have a password");
        fail_mount(call);
    } else if (parse_options(call, mounting, request->options) != ALX_OK ||
               check_requested(call) != ALX_OK) {
        fail_mount(call);
    } else {
        /* Load the name first: the mount would hide an entry of the parent's UFS. */
        fs_freshen(call, call->path,
                   (struct fs_freshness){
                       .depth = SYNC_SELF, .load = SYNC_LOAD_UNLISTED, .interval_ms = -1},
                   mount_fresh);
    }
}

/* --- Unmount, UpdateMount --- */

/* Find the mount at call->path and check that the caller may change it. Under the lock. */
static enum alx_code look_up_mount(struct fs_call *call, struct mount_view *out)
{
    struct namespace_lookup found;
    enum alx_code code = fs_lookup(call, call->path, &found);

    if (code != ALX_OK) {
        return code;
    }
    if (strcmp(found.mount.path, call->path) != 0) {
        return alx_fail(&call->err, ALX_INVALID_ARGUMENT, "%.300s is not a mount point",
                        call->path);
    }
    *out = found.mount;
    code = fs_check_parent_writable(call, &found.inode, call->path);
    return code == ALX_OK ? fs_check_mount_policy(call, out->info) : code;
}

static void drop_old(struct fs_call *call)
{
    const struct mounting *mounting = call->state;

    ufs_mounts_drop(call->master->mounts, mounting->old_id);
    ufs_sync_forget_all(call->master->sync);
}

static void unmounted(struct fs_call *call)
{
    drop_old(call);
    fs_count(FS_PATHS_UNMOUNTED, 1);
    LOG_INFO("event=unmounted path=%s user=%s", log_text(call->path), log_text(call->caller.user));
    fs_reply_empty(call);
}

/* UpdateMount confirms that a UFS was emptied while no master ran. Sync it, so that the namespace
 * drops its inodes too and later masters accept the empty UFS. */
static void forget_emptied(struct fs_call *call)
{
    bool any;

    if (ufs_mounts_has_entries(call->ufs, &any, &call->err) != ALX_OK) {
        fs_fail(call);
    } else if (any) {
        reply_mounted(call);
    } else {
        fs_freshen(call, call->path,
                   (struct fs_freshness){.depth = SYNC_CHILDREN, .load = SYNC_LOAD_ONCE},
                   reply_mounted);
    }
}

static void updated(struct fs_call *call)
{
    const struct mounting *mounting = call->state;
    struct ufs_mount *mount;

    drop_old(call);
    persist_retry_mount(call->master->persist, mounting->old_id); /* the credentials may be new */
    LOG_INFO("event=mount_updated path=%s user=%s", log_text(call->path),
             log_text(call->caller.user));
    if (ufs_mounts_get(call->master->mounts, mounting->mount_id, &mount, &call->err) != ALX_OK) {
        fs_fail(call);
        return;
    }
    ufs_mount_allow_empty(mount);
    ufs_mount_unref(mount);
    fs_run_on_mount(call, call->path, false, forget_emptied);
}

/* Find the first TO_BE_PERSISTED file below the directory. */
static bool find_unpersisted(struct master *master, uint64_t root_id,
                             char out_path[PATH_BUFFER_BYTES])
{
    struct set_walk walk = {.set = NAMESPACE_TO_BE_PERSISTED};
    struct memory_read read = {0};
    bool below = false;

    while (!below && set_walk_next(&walk, master->ns)) {
        do {
            memory_read_begin(&read, master->ns);
            below = namespace_is_below(master->ns, walk.id, root_id) &&
                    namespace_path(master->ns, walk.id, out_path);
        } while (memory_read_retry(&read));
    }
    return below;
}

/* Unmount unless files await persistence. Clients retry long enough for most to be persisted. */
static void unmount_if_persisted(struct fs_call *call)
{
    const struct mounting *mounting = call->state;
    Alluxd__Journal__Command command =
        fs_command(call, ALLUXD__JOURNAL__COMMAND__CHANGE_UNMOUNT, NULL);
    Alluxd__Journal__Unmount unmount = ALLUXD__JOURNAL__UNMOUNT__INIT;
    char path[PATH_BUFFER_BYTES];

    if (find_unpersisted(call->master, mounting->root_id, path)) {
        persist_kick(call->master->persist);
        fs_fail_with(
            call, ALX_UNAVAILABLE,
            "%.300s is not in its under file system yet, and would be lost: persist or remove it",
            path);
        return;
    }
    unmount.has_mount_id = 1;
    unmount.mount_id = mounting->old_id;
    command.unmount = &unmount;
    fs_propose(call, &command, unmounted);
}

void fs_unmount(struct fs_call *call)
{
    const Alluxio__Grpc__File__UnmountPRequest *request = call->request;
    struct mounting *mounting = fs_new_state(call, sizeof(*mounting));
    struct mount_view view;

    if (mounting == NULL || !fs_parse_path(call, request->alluxiopath, &call->path)) {
        return;
    }
    namespace_rdlock(call->master->ns);
    enum alx_code code = look_up_mount(call, &view);
    mounting->old_id = code == ALX_OK ? view.id : 0;
    mounting->root_id = code == ALX_OK ? view.root_id : 0;
    namespace_rdunlock(call->master->ns);
    if (code == ALX_OK && strcmp(call->path, "/") == 0) {
        code = alx_fail(&call->err, ALX_INVALID_ARGUMENT, "Cannot unmount the root");
    }
    if (code != ALX_OK) {
        fs_fail(call);
        return;
    }
    fs_run_in(call, call->master->lists, unmount_if_persisted);
}

#define NOT_GIVEN_AGAIN "updateMount replaces all options, and these were not given again: "

/* Return the names of the mount's options that the update would drop. */
static const char *find_left_out(struct fs_call *call, const struct mount_view *mount)
{
    const struct mounting *mounting = call->state;
    char names[512] = "";
    size_t used = 0;

    for (size_t i = 0; i < mount->info->n_options && used < sizeof(names); i++) {
        const char *key = text_or_empty(mount->info->options[i]->key);
        size_t at = 0;

        while (at < mounting->option_count && strcmp(mounting->options[at]->key, key) != 0) {
            at++;
        }
        if (at == mounting->option_count) {
            used += (size_t)snprintf(names + used, sizeof(names) - used, "%s%s",
                                     used > 0 ? ", " : "", key);
        }
    }
    return arena_strdup(call->arena, names);
}

static void update_waiting(struct fs_call *call)
{
    struct mounting *mounting = call->state;
    Alluxd__Journal__Command command =
        fs_command(call, ALLUXD__JOURNAL__COMMAND__CHANGE_UPDATE_MOUNT, NULL);
    Alluxd__Journal__UpdateMount update = ALLUXD__JOURNAL__UPDATE_MOUNT__INIT;
    Alluxd__Journal__MountInfo info = ALLUXD__JOURNAL__MOUNT_INFO__INIT;
    bool any_left_out = mounting->left_out[0] != '\0';
    struct ufs_status status;

    if (probe_ufs(call, &status) != ALX_OK) {
        (void)alx_wrap(&call->err,
                       any_left_out ? "%.200s stays as it is (" NOT_GIVEN_AGAIN "%s)"
                                    : "%.200s stays as it is%s",
                       call->path, mounting->left_out);
        fs_fail(call);
        return;
    }
    if (any_left_out) {
        add_warning(call, NOT_GIVEN_AGAIN "%s", mounting->left_out);
    }
    if (mounting->old_id == 1) {
        mounting->mount_id = 1; /* the root's id never changes */
    }
    fill_info(mounting, call->path, &info);
    info.ufs_uri = NULL; /* unchanged */
    update.has_mount_id = 1;
    update.mount_id = mounting->old_id;
    update.mount = &info;
    command.update_mount = &update;
    fs_propose(call, &command, updated);
}

void fs_update_mount(struct fs_call *call)
{
    const Alluxio__Grpc__File__UpdateMountPRequest *request = call->request;
    struct mounting *mounting = fs_new_state(call, sizeof(*mounting));
    struct mount_view view;

    if (mounting == NULL) {
        return;
    }
    if (parse_options(call, mounting, request->options) != ALX_OK) {
        fs_fail(call);
        return;
    }
    if (!fs_parse_path(call, request->alluxiopath, &call->path)) {
        return;
    }
    namespace_rdlock(call->master->ns);
    enum alx_code code = look_up_mount(call, &view);
    if (code == ALX_OK) {
        mounting->old_id = view.id;
        (void)snprintf(mounting->ufs_uri, sizeof(mounting->ufs_uri), "%s", view.ufs_uri);
        mounting->left_out = find_left_out(call, &view);
        code = check_requested(call);
    }
    if (code == ALX_OK) {
        code = check_overlap(call, &view);
    }
    namespace_rdunlock(call->master->ns);
    if (code != ALX_OK) {
        fs_fail(call);
    } else if (mounting->left_out == NULL) {
        fs_fail_memory(call);
    } else {
        fs_run_in(call, call->master->probes, update_waiting);
    }
}

/* --- ReverseResolve, GetUfsInfo, UpdateUfsMode --- */

void fs_reverse_resolve(struct fs_call *call)
{
    const Alluxio__Grpc__File__ReverseResolvePRequest *request = call->request;
    Alluxio__Grpc__File__ReverseResolvePResponse reply =
        ALLUXIO__GRPC__FILE__REVERSE_RESOLVE_PRESPONSE__INIT;
    char uri[PATH_BUFFER_BYTES], root[PATH_BUFFER_BYTES], path[2 * PATH_BUFFER_BYTES] = "";
    struct mount_view view;
    unsigned found_count = 0;

    if (!normalize_uri(text_or_empty(request->ufsuri), uri, sizeof(uri))) {
        fs_fail_with(call, ALX_INVALID_ARGUMENT, "the URI is empty or too long");
        return;
    }
    namespace_rdlock(call->master->ns);
    for (size_t i = 0; namespace_mount_at(call->master->ns, i, &view); i++) {
        if (normalize_uri(view.ufs_uri, root, sizeof(root)) && is_prefix(root, uri)) {
            const char *rest = uri + strlen(root);

            found_count++;
            (void)snprintf(path, sizeof(path), "%s%s%s",
                           strcmp(view.path, "/") == 0 ? "" : view.path,
                           rest[0] == '\0' || rest[0] == '/' ? "" : "/", rest);
            if (path[0] == '\0') {
                (void)snprintf(path, sizeof(path), "/");
            }
        }
    }
    namespace_rdunlock(call->master->ns);
    if (found_count != 1) {
        fs_fail_with(call, ALX_INVALID_ARGUMENT, "%.300s is %s", uri,
                     found_count == 0 ? "not mounted" : "mounted from several servers");
        return;
    }
    reply.alluxiopath = path;
    fs_reply(call, &reply.base);
}

static bool fill_ufs_info(struct fs_call *call, const struct mount_view *view,
                          Alluxio__Grpc__File__UfsInfo *info)
{
    Alluxio__Grpc__File__MountPOptions *options =
        message_new(call->arena, &alluxio__grpc__file__mount_poptions__descriptor);

    if (options == NULL) {
        return false;
    }
    info->uri = arena_strdup(call->arena, view->ufs_uri);
    info->properties = options;
    options->has_readonly = options->has_shared = 1;
    options->readonly = view->read_only;
    options->shared = view->shared;
    for (size_t i = 0; i < view->info->n_options; i++) {
        Alluxio__Grpc__File__MountPOptions__PropertiesEntry *entry =
            MESSAGE_APPEND(call->arena, options->properties, options->n_properties,
                           &alluxio__grpc__file__mount_poptions__properties_entry__descriptor);

        if (entry == NULL) {
            return false;
        }
        entry->key = arena_strdup(call->arena, text_or_empty(view->info->options[i]->key));
        entry->value = arena_strdup(call->arena, text_or_empty(view->info->options[i]->value));
        if (entry->key == NULL || entry->value == NULL) {
            return false;
        }
    }
    return info->uri != NULL;
}

/* An RPC_CALLER_SERVER method: the reply contains the credentials of the mount. */
void fs_get_ufs_info(struct fs_call *call)
{
    const Alluxio__Grpc__File__GetUfsInfoPRequest *request = call->request;
    Alluxio__Grpc__File__GetUfsInfoPResponse reply =
        ALLUXIO__GRPC__FILE__GET_UFS_INFO_PRESPONSE__INIT;
    Alluxio__Grpc__File__UfsInfo info = ALLUXIO__GRPC__FILE__UFS_INFO__INIT;
    struct mount_view view;
    bool whole = true;

    namespace_rdlock(call->master->ns);
    if (namespace_mount(call->master->ns, request->mountid, &view)) {
        whole = fill_ufs_info(call, &view, &info);
    }
    namespace_rdunlock(call->master->ns);
    if (!whole) {
        fs_fail_memory(call);
        return;
    }
    reply.ufsinfo = &info; /* empty for an unknown mount */
    fs_reply(call, &reply.base);
}

void fs_update_ufs_mode(struct fs_call *call)
{
    const Alluxio__Grpc__File__UpdateUfsModePRequest *request = call->request;
    Alluxd__Journal__Command command =
        fs_command(call, ALLUXD__JOURNAL__COMMAND__CHANGE_SET_KEYS, NULL);
    struct one_key key;
    const char *mode = NULL;
    char uri[PATH_BUFFER_BYTES];

    call->subject = request->ufspath;
    if (permission_check_superuser(&call->master->permission, &call->caller, &call->err) !=
        ALX_OK) {
        fs_fail(call);
        return;
    }
    if (!normalize_uri(text_or_empty(request->ufspath), uri, sizeof(uri)) ||
        !ufs_mounts_any_under(call->master->mounts, uri)) {
        fs_fail_with(call, ALX_INVALID_ARGUMENT, "nothing is mounted from %.300s",
                     text_or_empty(request->ufspath));
        return;
    }
    if (request->options != NULL && request->options->has_ufsmode) {
        mode = request->options->ufsmode == ALLUXIO__GRPC__FILE__UFS_PMODE__NO_ACCESS ? "NO_ACCESS"
               : request->options->ufsmode == ALLUXIO__GRPC__FILE__UFS_PMODE__READ_ONLY
                   ? "READ_ONLY"
                   : NULL;
    }
    command.set_keys = one_key_init(&key, UFS_MODE_SPACE, uri, mode);
    fs_propose(call, &command, fs_reply_empty);
}
