/* Namespace changes. For example, alx_fs_mkdir() normalizes the path, adds an operation id and
 * calls the leader. parse_created() converts the status in the reply, and delegations_apply_reply()
 * records the delegation, if the master granted one.
 *
 * The operation id makes a call idempotent, so a retry after a lost reply is safe. */
#include <errno.h>
#include <stdlib.h>
#include <time.h>

#include "alluxd/posix.pb-c.h"
#include "alluxio/block_master.pb-c.h"
#include "client/meta/fs_internal.h"
#include "client/status/file_info.h"
#include "common/base/times.h"

struct mkdir_wire {
    Alluxio__Grpc__File__CreateDirectoryPOptions options;
    Alluxio__Grpc__File__FileSystemMasterCommonPOptions common;
    Alluxio__Grpc__PMode mode;
};

/* Fill @out in place: its options point to its other fields and to @operation. */
static void fill_mkdir(struct alx_fs *fs, const char *path, const struct alx_mkdir_options *options,
                       Alluxio__Grpc__File__FsOpPId *operation, struct mkdir_wire *out)
{
    out->options = (Alluxio__Grpc__File__CreateDirectoryPOptions)
        ALLUXIO__GRPC__FILE__CREATE_DIRECTORY_POPTIONS__INIT;
    fs_common_options(fs, ALX_SYNC_DEFAULT, operation, &out->common);
    out->mode = fs_mode(fs_default_mode(fs, options->mode, options->has_mode, 0777));
    out->options.has_recursive = true;
    out->options.recursive = options->recursive;
    out->options.has_allowexists = true;
    out->options.allowexists = options->allow_exists;
    out->options.mode = &out->mode;
    out->options.has_writetype = true;
    out->options.writetype = fs_write_type(fs, path, options->write_type);
    out->options.commonoptions = &out->common;
    out->options.owner = (char *)(uintptr_t)options->owner;
    out->options.group = (char *)(uintptr_t)options->group;
}

/* Copy the caller's options, normalize @path, and publish a locally created file of that name. */
static enum alx_code prepare_create(struct alx_fs *fs, const char *path,
                                    const struct alx_mkdir_options *wanted,
                                    struct alx_mkdir_options *options,
                                    char normal[PATH_BUFFER_BYTES], struct alx_error *err)
{
    struct deadline deadline;
    enum alx_code code = OPTIONS_COPY(options, wanted, group, err);

    if (code == ALX_OK) {
        code = uri_path(fs->conf, path, normal, err);
    }
    if (code == ALX_OK) {
        code = fs_check_mode(options->mode, err);
    }
    if (code == ALX_OK) {
        code = fs_begin(fs, &deadline, err); /* the options come from the merged configuration */
    }
    return code == ALX_OK ? delegations_publish(fs->delegations, normal, false, err) : code;
}

/* Like fs_call(), for a call that creates @path. */
static enum alx_code call_create(struct alx_fs *fs, const char *path, const char *method,
                                 ProtobufCMessage *request,
                                 const ProtobufCMessageDescriptor *reply_type,
                                 struct arena **out_arena, void *out_reply, struct alx_error *err)
{
    struct delegated *directory = delegations_begin_add(fs->delegations, path);
    enum alx_code code = fs_call(fs, method, request, reply_type, out_arena, out_reply, err);

    delegations_end_add(fs->delegations, directory, false);
    fs_changed(fs, path, false);
    return code;
}

/* Convert the FileInfo in the reply of such a call. */
static enum alx_code parse_created(const char *path, const Alluxio__Grpc__File__FileInfo *made,
                                   struct alx_status **out_status, struct alx_error *err)
{
    return made == NULL ? alx_fail(err, ALX_INTERNAL, "making %s: the reply is empty", path)
                        : file_info_to_status(made, out_status, err);
}

enum alx_code alx_fs_mkdir(struct alx_fs *fs, const char *path,
                           const struct alx_mkdir_options *wanted, struct alx_status **out_status,
                           struct alx_error *err)
{
    Alluxd__Posix__MakeDirectoryPRequest request = ALLUXD__POSIX__MAKE_DIRECTORY_PREQUEST__INIT;
    Alluxio__Grpc__File__CreateDirectoryPRequest plain =
        ALLUXIO__GRPC__FILE__CREATE_DIRECTORY_PREQUEST__INIT;
    Alluxio__Grpc__File__FsOpPId operation = fs_operation_id(fs);
    struct alx_status *status = NULL;
    struct delegation_request wish;
    struct mkdir_wire wire;
    struct arena *arena = NULL;
    const Alluxd__Posix__MakeDirectoryPResponse *reply = NULL;
    char normal[PATH_BUFFER_BYTES];
    struct alx_mkdir_options options;
    enum alx_code code = prepare_create(fs, path, wanted, &options, normal, err);

    if (code != ALX_OK) {
        return code;
    }
    fill_mkdir(fs, normal, &options, &operation, &wire);
    request.path = plain.path = normal;
    request.options = plain.options = &wire.options;
    if (out_status == NULL && !options.delegate) { /* the empty reply is cheaper */
        const Alluxio__Grpc__File__CreateDirectoryPResponse *empty;

        code = call_create(fs, normal, FS_SERVICE "CreateDirectory", &plain.base,
                           &alluxio__grpc__file__create_directory_presponse__descriptor, &arena,
                           &empty, err);
        arena_free(arena);
        return code;
    }
    request.delegation =
        delegations_request(options.delegate ? fs->delegations : NULL, normal, true, &wish);
    code = call_create(fs, normal, POSIX_SERVICE "MakeDirectory", &request.base,
                       &alluxd__posix__make_directory_presponse__descriptor, &arena, &reply, err);

    if (code == ALX_OK) {
        code = parse_created(normal, reply->file_info, &status, err);
    }
    delegations_apply_reply(fs->delegations, &wish, code == ALX_OK ? reply->delegation : NULL,
                            code == ALX_OK ? reply->containers : NULL, status);
    arena_free(arena);
    if (code == ALX_OK && out_status != NULL) {
        *out_status = status;
    } else {
        alx_status_free(status);
    }
    return code;
}

enum alx_code alx_fs_make_link(struct alx_fs *fs, const char *target, const char *path,
                               const struct alx_mkdir_options *wanted,
                               struct alx_status **out_status, struct alx_error *err)
{
    Alluxd__Posix__MakeLinkPRequest request = ALLUXD__POSIX__MAKE_LINK_PREQUEST__INIT;
    Alluxio__Grpc__File__FsOpPId operation = fs_operation_id(fs);
    struct arena *arena = NULL;
    const Alluxd__Posix__MakeLinkPResponse *reply = NULL;
    char normal[PATH_BUFFER_BYTES];
    struct alx_mkdir_options options;
    enum alx_code code = prepare_create(fs, path, wanted, &options, normal, err);

    if (code != ALX_OK) {
        return code;
    }
    request.path = normal;
    request.target = (char *)(uintptr_t)target;
    request.has_write_type = true;
    request.write_type = fs_write_type(fs, normal, options.write_type);
    request.owner = (char *)(uintptr_t)options.owner;
    request.group = (char *)(uintptr_t)options.group;
    request.operation_id = &operation;
    code = call_create(fs, normal, POSIX_SERVICE "MakeLink", &request.base,
                       &alluxd__posix__make_link_presponse__descriptor, &arena, &reply, err);

    if (code == ALX_OK && out_status != NULL) {
        code = parse_created(normal, reply->file_info, out_status, err);
    }
    arena_free(arena);
    return code;
}

enum alx_code alx_fs_delete(struct alx_fs *fs, const char *path,
                            const struct alx_delete_options *wanted, struct alx_error *err)
{
    Alluxio__Grpc__File__DeletePRequest request = ALLUXIO__GRPC__FILE__DELETE_PREQUEST__INIT;
    Alluxio__Grpc__File__DeletePOptions wire = ALLUXIO__GRPC__FILE__DELETE_POPTIONS__INIT;
    Alluxio__Grpc__File__FileSystemMasterCommonPOptions common;
    Alluxio__Grpc__File__FsOpPId operation = fs_operation_id(fs);
    struct delegation_removal removal;
    struct deadline deadline;
    char normal[PATH_BUFFER_BYTES];
    struct alx_delete_options options;
    enum alx_code code = OPTIONS_COPY(&options, wanted, sync_parent, err);

    if (code == ALX_OK) {
        code = uri_path(fs->conf, path, normal, err);
    }
    if (code == ALX_OK) {
        code = fs_begin(fs, &deadline, err);
    }
    if (code == ALX_OK) {
        code = delegations_publish(fs->delegations, normal, true, err);
    }
    if (code != ALX_OK) {
        return code;
    }
    fs_common_options(fs, ALX_SYNC_DEFAULT, &operation, &common);
    request.path = normal;
    request.options = &wire;
    wire.has_recursive = true;
    wire.recursive = options.recursive;
    wire.has_alluxioonly = true;
    wire.alluxioonly = options.alluxio_only;
    wire.has_unchecked = true;
    wire.unchecked =
        options.unchecked || conf_bool(fs->conf, CONF_ALLUXIO_USER_FILE_DELETE_UNCHECKED);
    wire.has_deletemountpoint = options.unmount;
    wire.deletemountpoint = options.unmount;
    wire.has_syncparentnexttime = options.sync_parent;
    wire.syncparentnexttime = options.sync_parent;
    wire.commonoptions = &common;
    wire.has_folder = options.kind != ALX_DELETE_ANY;
    wire.folder = options.kind == ALX_DELETE_DIRECTORY;
    delegations_begin_remove(fs->delegations, normal, &removal);
    code = fs_call_only(fs, FS_SERVICE "Remove", &request.base, err);
    delegations_end_remove(fs->delegations, &removal, normal, code == ALX_OK);
    delegations_forget(fs->delegations, normal);
    fs_changed(fs, normal, options.recursive);
    if (code == ALX_FAILED_PRECONDITION && err->posix == 0) {
        err->posix = ENOTEMPTY; /* what this code means for Remove (wire contract 2.1) */
    }
    return code;
}

static enum alx_code rename_plain(struct alx_fs *fs, char *from, char *to, struct alx_error *err)
{
    Alluxio__Grpc__File__RenamePRequest request = ALLUXIO__GRPC__FILE__RENAME_PREQUEST__INIT;
    Alluxio__Grpc__File__RenamePOptions wire = ALLUXIO__GRPC__FILE__RENAME_POPTIONS__INIT;
    Alluxio__Grpc__File__FileSystemMasterCommonPOptions common;
    Alluxio__Grpc__File__FsOpPId operation = fs_operation_id(fs);

    fs_common_options(fs, ALX_SYNC_DEFAULT, &operation, &common);
    request.path = from;
    request.dstpath = to;
    request.options = &wire;
    wire.commonoptions = &common;
    wire.has_persist = true;
    wire.persist = conf_bool(fs->conf, CONF_ALLUXIO_USER_FILE_PERSIST_ON_RENAME);
    return fs_call_only(fs, FS_SERVICE "Rename", &request.base, err);
}

static enum alx_code rename_replace(struct alx_fs *fs, char *from, char *to,
                                    const struct fs_renaming *renaming, struct alx_error *err)
{
    const struct alx_existing *existing = &renaming->existing;
    Alluxd__Posix__RenameReplacePRequest request = ALLUXD__POSIX__RENAME_REPLACE_PREQUEST__INIT;
    Alluxd__Posix__GrowFilePRequest growing = ALLUXD__POSIX__GROW_FILE_PREQUEST__INIT;
    Alluxd__Posix__CommitInPlacePRequest committing = ALLUXD__POSIX__COMMIT_IN_PLACE_PREQUEST__INIT;
    const char *method = POSIX_SERVICE "RenameReplace";
    ProtobufCMessage *message = &request.base;
    Alluxio__Grpc__File__FsOpPId operation = fs_operation_id(fs);
    enum alx_code code;

    if (existing->moved) { /* pose as another client, to get an invalidation: see watch.h */
        operation.mostsignificantbits = ~operation.mostsignificantbits;
    }
    request.path = from;
    request.dst_path = to;
    request.operation_id = &operation;
    request.has_existing_id = existing->file_id != 0;
    request.existing_id = existing->file_id;
    request.has_existing_unfinished = request.existing_unfinished = existing->unfinished;
    request.has_grows = request.grows = existing->grows;
    request.has_compare = request.compare = existing->joins;
    if (renaming->rest != NULL) {
        growing.rename = &request;
        growing.has_existing_length = growing.has_data = true;
        growing.has_modification_time_ms = true;
        growing.modification_time_ms = renaming->written_ms;
        growing.existing_length = (int64_t)renaming->existing_bytes;
        growing.data = (ProtobufCBinaryData){.data = (uint8_t *)(uintptr_t)renaming->rest,
                                             .len = renaming->rest_bytes};
        method = POSIX_SERVICE "GrowFile";
        message = &growing.base;
    } else if (renaming->commit != NULL) {
        committing.rename = &request;
        committing.commit = renaming->commit;
        method = POSIX_SERVICE "CommitInPlace";
        message = &committing.base;
    }
    code = fs_call_only(fs, method, message, err);
    if (code == ALX_FAILED_PRECONDITION && err->posix == 0) {
        err->posix = ENOTEMPTY;
    } else if (code == ALX_ABORTED && err->posix == 0) {
        err->posix = ESTALE;
    }
    return code;
}

enum alx_code fs_change_name(struct alx_fs *fs, const char *from, const char *to,
                             const struct fs_renaming *renaming, struct alx_error *err)
{
    struct delegation_removal removal;
    struct delegated *directory;
    struct deadline deadline;
    char normal_from[PATH_BUFFER_BYTES], normal_to[PATH_BUFFER_BYTES];
    enum alx_code code = uri_path(fs->conf, from, normal_from, err);

    if (code == ALX_OK) {
        code = uri_path(fs->conf, to, normal_to, err);
    }
    if (code == ALX_OK) {
        code = fs_begin(fs, &deadline, err);
    }
    if (code == ALX_OK) {
        code = delegations_publish(fs->delegations, normal_from, true, err);
    }
    if (code == ALX_OK) {
        code = delegations_publish(fs->delegations, normal_to, true, err);
    }
    if (code != ALX_OK) {
        return code;
    }
    delegations_begin_remove(fs->delegations, normal_from, &removal);
    directory = delegations_begin_add(fs->delegations, normal_to);
    code = renaming->how == ALX_RENAME_NEW
               ? rename_plain(fs, normal_from, normal_to, err)
               : rename_replace(fs, normal_from, normal_to, renaming, err);
    delegations_end_add(fs->delegations, directory, false);
    delegations_end_remove(fs->delegations, &removal, normal_from, code == ALX_OK);
    delegations_forget(fs->delegations, normal_from);
    delegations_forget(fs->delegations, normal_to);
    fs_changed(fs, normal_from, true);
    fs_changed(fs, normal_to, true);
    return code;
}

enum alx_code alx_fs_rename(struct alx_fs *fs, const char *from, const char *to,
                            enum alx_rename how, struct alx_error *err)
{
    return fs_change_name(fs, from, to, &(struct fs_renaming){.how = how}, err);
}

static enum alx_code request_replace_lock(struct alx_fs *fs, char *path, uint32_t ms,
                                          uint32_t *out_wait_ms, struct alx_error *err)
{
    Alluxd__Posix__TakeTurnPRequest request = ALLUXD__POSIX__TAKE_TURN_PREQUEST__INIT;
    Alluxio__Grpc__File__FsOpPId operation = fs_operation_id(fs);
    struct arena *arena = NULL;
    const Alluxd__Posix__TakeTurnPResponse *reply = NULL;
    enum alx_code code;

    request.path = path;
    request.operation_id = &operation;
    request.has_ms = true;
    request.ms = ms;
    code = fs_call(fs, POSIX_SERVICE "TakeTurn", &request.base,
                   &alluxd__posix__take_turn_presponse__descriptor, &arena, &reply, err);
    if (code == ALX_OK) {
        *out_wait_ms = reply->wait_ms;
        arena_free(arena);
    }
    return code;
}

enum alx_code alx_fs_lock_replace(struct alx_fs *fs, const char *path, uint32_t ms,
                                  struct alx_error *err)
{
    char normal[PATH_BUFFER_BYTES];
    uint32_t wait_ms = 0;
    enum alx_code code = uri_path(fs->conf, path, normal, err);

    do {
        const struct timespec pause = {.tv_sec = wait_ms / 1000,
                                       .tv_nsec = (long)(wait_ms % 1000) * 1000000};

        (void)nanosleep(&pause, NULL);
        if (code == ALX_OK) {
            code = request_replace_lock(fs, normal, ms, &wait_ms, err);
        }
    } while (code == ALX_OK && wait_ms > 0);
    return code;
}

/* --- Attributes --- */

#define SET_TIMES ((uint32_t)(ALX_SET_MODIFICATION_TIME | ALX_SET_ACCESS_TIME))
#define SET_ALL (((uint32_t)ALX_SET_REPLICATION_MAX << 1) - 1)

/* The functions below need a complete mask: see alx_attributes_mask(). */
static bool is_set(const struct alx_attributes *attributes, uint32_t bits)
{
    return (attributes->mask & bits) != 0;
}

static bool has_others(const struct alx_attributes *attributes)
{
    return attributes->owner != NULL || attributes->group != NULL || attributes->sync_next != 0 ||
           is_set(attributes, ~SET_TIMES);
}

static enum alx_code check_attributes(const struct alx_attributes *attributes,
                                      struct alx_error *err)
{
    enum alx_code code = fs_check_mode(attributes->mode, err);

    if (is_set(attributes, ~SET_ALL)) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "attribute mask %#x has unknown bits",
                        attributes->mask);
    }
    if (attributes->pinned_media_count != 0 && !attributes->pinned) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "pinned_media is set, but pinned is not");
    }
    if (attributes->ttl_action != ALX_TTL_DEFAULT && !is_set(attributes, ALX_SET_TTL)) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "ttl_action is set, but ttl_ms is not");
    }
    return code == ALX_OK ? fs_check_ttl_action(attributes->ttl_action, err) : code;
}

static enum alx_code set_times(struct alx_fs *fs, char *path,
                               const struct alx_attributes *attributes, struct alx_error *err)
{
    Alluxd__Posix__SetTimesPRequest request = ALLUXD__POSIX__SET_TIMES_PREQUEST__INIT;
    Alluxio__Grpc__File__FsOpPId operation = fs_operation_id(fs);

    request.path = path;
    request.operation_id = &operation;
    if (is_set(attributes, ALX_SET_MODIFICATION_TIME)) {
        request.has_modification_time_ms = request.has_modification_time_rest_ns = true;
        request.modification_time_ms = times_to_ms(attributes->modification_time_ns);
        request.modification_time_rest_ns = times_rest_ns(attributes->modification_time_ns);
    }
    if (is_set(attributes, ALX_SET_ACCESS_TIME)) {
        request.has_access_time_ms = request.has_access_time_rest_ns = true;
        request.access_time_ms = times_to_ms(attributes->access_time_ns);
        request.access_time_rest_ns = times_rest_ns(attributes->access_time_ns);
    }
    return fs_call_only(fs, POSIX_SERVICE "SetTimes", &request.base, err);
}

static enum alx_code set_others(struct alx_fs *fs, char *path,
                                const struct alx_attributes *attributes, struct alx_error *err)
{
    Alluxio__Grpc__File__SetAttributePRequest request =
        ALLUXIO__GRPC__FILE__SET_ATTRIBUTE_PREQUEST__INIT;
    Alluxio__Grpc__File__SetAttributePOptions wire =
        ALLUXIO__GRPC__FILE__SET_ATTRIBUTE_POPTIONS__INIT;
    Alluxio__Grpc__File__FileSystemMasterCommonPOptions common;
    Alluxio__Grpc__File__FsOpPId operation = fs_operation_id(fs);
    Alluxio__Grpc__PMode mode;

    fs_common_options(fs, ALX_SYNC_DEFAULT, &operation, &common);
    request.path = path;
    request.options = &wire;
    wire.commonoptions = &common;
    wire.owner = (char *)(uintptr_t)attributes->owner;
    wire.group = (char *)(uintptr_t)attributes->group;
    wire.has_anygroup = true;
    wire.anygroup = attributes->any_group;
    if (is_set(attributes, ALX_SET_MODE)) {
        mode = fs_mode(attributes->mode);
        wire.mode = &mode;
    }
    wire.has_pinned = is_set(attributes, ALX_SET_PINNED);
    wire.pinned = attributes->pinned;
    wire.pinnedmedia = (char **)(uintptr_t)attributes->pinned_media;
    wire.n_pinnedmedia = attributes->pinned_media_count;
    if (is_set(attributes, ALX_SET_TTL)) {
        common.has_ttl = true;
        common.ttl = attributes->ttl_ms;
        common.has_ttlaction = true;
        common.ttlaction = ttl_action_to_wire(fs_ttl_action(fs, path, attributes->ttl_action));
    }
    wire.has_directchildrenloaded = attributes->sync_next != 0;
    wire.directchildrenloaded = attributes->sync_next < 0;
    wire.has_replicationmin = is_set(attributes, ALX_SET_REPLICATION_MIN);
    wire.replicationmin = attributes->replication_min;
    wire.has_replicationmax = is_set(attributes, ALX_SET_REPLICATION_MAX);
    wire.replicationmax = attributes->replication_max;
    wire.has_recursive = true;
    wire.recursive = attributes->recursive;
    return fs_call_only(fs, FS_SERVICE "SetAttribute", &request.base, err);
}

enum alx_code alx_fs_set_attributes(struct alx_fs *fs, const char *path,
                                    const struct alx_attributes *wanted, struct alx_error *err)
{
    struct alx_attributes change;
    const struct alx_attributes *attributes = &change;
    struct deadline deadline;
    char normal[PATH_BUFFER_BYTES];
    enum alx_code code = OPTIONS_COPY(&change, wanted, sync_next, err);

    change.mask = alx_attributes_mask(&change);
    if (code == ALX_OK) {
        code = uri_path(fs->conf, path, normal, err);
    }
    if (code == ALX_OK) {
        code = check_attributes(attributes, err);
    }
    if (code == ALX_OK) {
        code = fs_begin(fs, &deadline, err);
    }
    if (code == ALX_OK && delegations_set_attributes(fs->delegations, normal, attributes)) {
        return ALX_OK;
    }
    if (code == ALX_OK) {
        code = delegations_publish(fs->delegations, normal, attributes->recursive, err);
    }
    if (code == ALX_OK && has_others(attributes)) {
        code = set_others(fs, normal, attributes, err);
        delegations_invalidate(fs->delegations, normal, attributes->recursive);
    }
    if (code == ALX_OK && is_set(attributes, SET_TIMES)) {
        code = set_times(fs, normal, attributes, err);
    }
    fs_changed(fs, normal, attributes->recursive);
    return code;
}

/* --- Access control lists --- */

struct acl_entry_wire {
    Alluxio__Grpc__File__PAclEntry entry;
    Alluxio__Grpc__File__PAclAction actions[3];
};

static void fill_acl_entry(const struct alx_acl_entry *entry, struct acl_entry_wire *out)
{
    out->entry = (Alluxio__Grpc__File__PAclEntry)ALLUXIO__GRPC__FILE__PACL_ENTRY__INIT;
    out->entry.has_type = out->entry.has_isdefault = true;
    out->entry.type = (Alluxio__Grpc__File__PAclEntryType)entry->type;
    out->entry.isdefault = entry->is_default;
    out->entry.subject = (char *)(uintptr_t)(entry->name == NULL ? "" : entry->name);
    out->entry.actions = out->actions;
    for (unsigned i = 0; i < 3; i++) { /* READ, WRITE, EXECUTE */
        if ((entry->bits & 4u >> i) != 0) {
            out->actions[out->entry.n_actions++] = (Alluxio__Grpc__File__PAclAction)i;
        }
    }
}

enum alx_code alx_fs_set_acl(struct alx_fs *fs, const char *path,
                             const struct alx_acl_options *wanted, struct alx_error *err)
{
    static const Alluxio__Grpc__File__SetAclAction actions[] = {
        [ALX_ACL_MODIFY] = ALLUXIO__GRPC__FILE__SET_ACL_ACTION__MODIFY,
        [ALX_ACL_REPLACE] = ALLUXIO__GRPC__FILE__SET_ACL_ACTION__REPLACE,
        [ALX_ACL_REMOVE] = ALLUXIO__GRPC__FILE__SET_ACL_ACTION__REMOVE,
        [ALX_ACL_REMOVE_ALL] = ALLUXIO__GRPC__FILE__SET_ACL_ACTION__REMOVE_ALL,
        [ALX_ACL_REMOVE_DEFAULT] = ALLUXIO__GRPC__FILE__SET_ACL_ACTION__REMOVE_DEFAULT,
    };
    Alluxio__Grpc__File__SetAclPRequest request = ALLUXIO__GRPC__FILE__SET_ACL_PREQUEST__INIT;
    Alluxio__Grpc__File__SetAclPOptions wire = ALLUXIO__GRPC__FILE__SET_ACL_POPTIONS__INIT;
    Alluxio__Grpc__File__FileSystemMasterCommonPOptions common;
    Alluxio__Grpc__File__FsOpPId operation = fs_operation_id(fs);
    struct acl_entry_wire *entries;
    Alluxio__Grpc__File__PAclEntry **list;
    struct deadline deadline;
    char normal[PATH_BUFFER_BYTES];
    struct alx_acl_options options;
    enum alx_code code = OPTIONS_COPY(&options, wanted, entry_count, err);

    if (code == ALX_OK) {
        code = uri_path(fs->conf, path, normal, err);
    }
    entries = calloc(options.entry_count + 1, sizeof(*entries));
    list = calloc(options.entry_count + 1, sizeof(*list));
    if (code == ALX_OK && (size_t)options.change >= sizeof(actions) / sizeof(actions[0])) {
        code = alx_fail(err, ALX_INVALID_ARGUMENT, "ACL change %d is unknown", (int)options.change);
    }
    if (code == ALX_OK && (entries == NULL || list == NULL)) {
        code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "the ACL of %s: out of memory", normal);
    }
    if (code == ALX_OK) {
        code = fs_begin(fs, &deadline, err);
    }
    if (code == ALX_OK) {
        code = delegations_publish(fs->delegations, normal, options.recursive, err);
    }
    if (code != ALX_OK) {
        goto out;
    }
    for (size_t i = 0; i < options.entry_count; i++) {
        fill_acl_entry(&options.entries[i], &entries[i]);
        list[i] = &entries[i].entry;
    }
    fs_common_options(fs, ALX_SYNC_DEFAULT, &operation, &common);
    wire.commonoptions = &common;
    wire.has_recursive = true;
    wire.recursive = options.recursive;
    request.path = normal;
    request.has_action = true;
    request.action = actions[options.change];
    request.entries = list;
    request.n_entries = options.entry_count;
    request.options = &wire;
    code = fs_call_only(fs, FS_SERVICE "SetAcl", &request.base, err);
    delegations_invalidate(fs->delegations, normal, options.recursive);
    fs_changed(fs, normal, options.recursive);
out:
    free(entries);
    free(list);
    return code;
}

/* --- Evict, persist, load --- */

static enum alx_code call_free(struct alx_fs *fs, const char *path,
                               Alluxio__Grpc__File__FreePOptions *options, struct alx_error *err)
{
    Alluxio__Grpc__File__FreePRequest request = ALLUXIO__GRPC__FILE__FREE_PREQUEST__INIT;
    char normal[PATH_BUFFER_BYTES];
    enum alx_code code = uri_path(fs->conf, path, normal, err);

    if (code != ALX_OK) {
        return code;
    }
    request.path = normal;
    request.options = options;
    options->has_recursive = true;
    code = fs_call_only(fs, FS_SERVICE "Free", &request.base, err);
    fs_changed(fs, normal, options->recursive);
    return code;
}

enum alx_code alx_fs_evict(struct alx_fs *fs, const char *path, bool recursive, bool forced,
                           struct alx_error *err)
{
    Alluxio__Grpc__File__FreePOptions options = ALLUXIO__GRPC__FILE__FREE_POPTIONS__INIT;

    options.recursive = recursive;
    options.has_forced = true;
    options.forced = forced;
    return call_free(fs, path, &options, err);
}

enum alx_code alx_fs_check_evicted(struct alx_fs *fs, const char *path, struct alx_error *err)
{
    Alluxio__Grpc__File__FreePOptions options = ALLUXIO__GRPC__FILE__FREE_POPTIONS__INIT;
    Alluxio__Grpc__File__FileSystemMasterCommonPOptions common;

    fs_common_options(fs, ALX_SYNC_NEVER, NULL, &common);
    options.recursive = true;
    options.has_check = true;
    options.check = true;
    options.commonoptions = &common;
    return call_free(fs, path, &options, err);
}

enum alx_code alx_fs_persist(struct alx_fs *fs, const char *path, int64_t wait_ms,
                             struct alx_error *err)
{
    Alluxio__Grpc__File__ScheduleAsyncPersistencePRequest request =
        ALLUXIO__GRPC__FILE__SCHEDULE_ASYNC_PERSISTENCE_PREQUEST__INIT;
    Alluxio__Grpc__File__ScheduleAsyncPersistencePOptions options =
        ALLUXIO__GRPC__FILE__SCHEDULE_ASYNC_PERSISTENCE_POPTIONS__INIT;
    char normal[PATH_BUFFER_BYTES];
    enum alx_code code = uri_path(fs->conf, path, normal, err);

    if (code != ALX_OK) {
        return code;
    }
    request.path = normal;
    request.options = &options;
    options.has_persistencewaittime = true;
    options.persistencewaittime = wait_ms;
    code = fs_call_only(fs, FS_SERVICE "ScheduleAsyncPersistence", &request.base, err);
    fs_changed(fs, normal, false);
    return code;
}

/* --- Mounts --- */

/* Mount @ufs_uri at @path, or update the existing mount if @ufs_uri is NULL. */
static enum alx_code set_mount(struct alx_fs *fs, const char *path, const char *ufs_uri,
                               const struct alx_mount_options *wanted, struct alx_error *err)
{
    Alluxio__Grpc__File__MountPRequest mount = ALLUXIO__GRPC__FILE__MOUNT_PREQUEST__INIT;
    Alluxio__Grpc__File__UpdateMountPRequest update =
        ALLUXIO__GRPC__FILE__UPDATE_MOUNT_PREQUEST__INIT;
    Alluxio__Grpc__File__MountPOptions wire = ALLUXIO__GRPC__FILE__MOUNT_POPTIONS__INIT;
    Alluxio__Grpc__File__MountPOptions__PropertiesEntry *entries;
    Alluxio__Grpc__File__MountPOptions__PropertiesEntry **list;
    const Alluxio__Grpc__File__MountPResponse *mounted = NULL; /* UpdateMount has the same reply */
    struct arena *arena = NULL;
    char normal[PATH_BUFFER_BYTES];
    struct alx_mount_options options;
    enum alx_code code = OPTIONS_COPY(&options, wanted, warn, err);

    if (code == ALX_OK) {
        code = uri_path(fs->conf, path, normal, err);
    }
    entries = calloc(options.property_count + 1, sizeof(*entries));
    list = calloc(options.property_count + 1, sizeof(*list));
    if (code == ALX_OK && (entries == NULL || list == NULL)) {
        code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "mounting %s: out of memory", normal);
    }
    if (code != ALX_OK) {
        goto out;
    }
    for (size_t i = 0; i < options.property_count; i++) {
        entries[i] = (Alluxio__Grpc__File__MountPOptions__PropertiesEntry)
            ALLUXIO__GRPC__FILE__MOUNT_POPTIONS__PROPERTIES_ENTRY__INIT;
        entries[i].key = (char *)(uintptr_t)options.properties[i].key;
        entries[i].value = (char *)(uintptr_t)options.properties[i].value;
        list[i] = &entries[i];
    }
    wire.has_readonly = true;
    wire.readonly = options.read_only;
    wire.has_shared = true;
    wire.shared = options.shared;
    wire.properties = list;
    wire.n_properties = options.property_count;
    mount.alluxiopath = update.alluxiopath = normal;
    mount.ufspath = (char *)(uintptr_t)ufs_uri;
    mount.options = update.options = &wire;
    code = fs_call(fs, ufs_uri != NULL ? FS_SERVICE "Mount" : FS_SERVICE "UpdateMount",
                   ufs_uri != NULL ? &mount.base : &update.base,
                   &alluxio__grpc__file__mount_presponse__descriptor, &arena, &mounted, err);
    for (size_t i = 0; code == ALX_OK && options.warn != NULL && i < mounted->n_warnings; i++) {
        options.warn(mounted->warnings[i]);
    }
    arena_free(arena);
    fs_changed(fs, normal, true);
out:
    free(list);
    free(entries);
    return code;
}

enum alx_code alx_fs_mount(struct alx_fs *fs, const char *path, const char *ufs_uri,
                           const struct alx_mount_options *options, struct alx_error *err)
{
    return set_mount(fs, path, ufs_uri, options, err);
}

enum alx_code alx_fs_update_mount(struct alx_fs *fs, const char *path,
                                  const struct alx_mount_options *options, struct alx_error *err)
{
    return set_mount(fs, path, NULL, options, err);
}

enum alx_code alx_fs_unmount(struct alx_fs *fs, const char *path, struct alx_error *err)
{
    Alluxio__Grpc__File__UnmountPRequest request = ALLUXIO__GRPC__FILE__UNMOUNT_PREQUEST__INIT;
    char normal[PATH_BUFFER_BYTES];
    enum alx_code code = uri_path(fs->conf, path, normal, err);

    if (code != ALX_OK) {
        return code;
    }
    request.alluxiopath = normal;
    code = fs_call_only(fs, FS_SERVICE "Unmount", &request.base, err);
    fs_changed(fs, normal, true);
    return code;
}

static enum alx_code visit_mount(const char *path, const Alluxio__Grpc__File__MountPointInfo *info,
                                 alx_mount_fn visit, void *context, struct alx_error *err)
{
    struct alx_mount_option *properties = calloc(info->n_properties + 1, sizeof(*properties));

    if (properties == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "mount table: out of memory");
    }
    for (size_t i = 0; i < info->n_properties; i++) {
        properties[i] =
            (struct alx_mount_option){info->properties[i]->key, info->properties[i]->value};
    }
    visit(context, &(struct alx_mount_point){
                       .size = sizeof(struct alx_mount_point),
                       .path = path,
                       .ufs_uri = info->ufsuri == NULL ? "" : info->ufsuri,
                       .ufs_type = info->ufstype == NULL ? "" : info->ufstype,
                       .capacity_bytes = info->ufscapacitybytes,
                       .used_bytes = info->ufsusedbytes,
                       .read_only = info->readonly,
                       .shared = info->shared,
                       .mount_id = info->mountid,
                       .properties = properties,
                       .property_count = info->n_properties,
                   });
    free(properties);
    return ALX_OK;
}

enum alx_code alx_fs_mounts(struct alx_fs *fs, alx_mount_fn visit, void *context,
                            struct alx_error *err)
{
    Alluxio__Grpc__File__GetMountTablePRequest request =
        ALLUXIO__GRPC__FILE__GET_MOUNT_TABLE_PREQUEST__INIT;
    struct arena *arena = NULL;
    const Alluxio__Grpc__File__GetMountTablePResponse *table = NULL;
    enum alx_code code =
        fs_call(fs, FS_SERVICE "GetMountTable", &request.base,
                &alluxio__grpc__file__get_mount_table_presponse__descriptor, &arena, &table, err);

    if (code != ALX_OK) {
        return code;
    }
    for (size_t i = 0; i < table->n_mountpoints && code == ALX_OK; i++) {
        if (table->mountpoints[i]->key != NULL && table->mountpoints[i]->value != NULL) {
            code = visit_mount(table->mountpoints[i]->key, table->mountpoints[i]->value, visit,
                               context, err);
        }
    }
    arena_free(arena);
    return code;
}

enum alx_code alx_fs_space(struct alx_fs *fs, struct alx_space *out_space, struct alx_error *err)
{
    Alluxio__Grpc__Block__GetBlockMasterInfoPOptions request =
        ALLUXIO__GRPC__BLOCK__GET_BLOCK_MASTER_INFO_POPTIONS__INIT;
    struct arena *arena = NULL;
    const Alluxio__Grpc__Block__GetBlockMasterInfoPResponse *reply = NULL;
    enum alx_code code = fs_call(
        fs, "/alluxio.grpc.block.BlockMasterClientService/GetBlockMasterInfo", &request.base,
        &alluxio__grpc__block__get_block_master_info_presponse__descriptor, &arena, &reply, err);

    if (code != ALX_OK) {
        return code;
    }
    const Alluxio__Grpc__Block__BlockMasterInfo *info = reply->blockmasterinfo;

    if (info == NULL) {
        code = alx_fail(err, ALX_INTERNAL, "GetBlockMasterInfo: the reply is empty");
    } else {
        *out_space = (struct alx_space){info->capacitybytes, info->usedbytes};
    }
    arena_free(arena);
    return code;
}
