/* Converts CreateFile, CreateDirectory, MakeLink, and the delegation calls MakeFile and
 * MakeDirectory to a struct create. */
#include "master/fs/fs_create.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "common/base/ids.h"
#include "common/base/messages.h"

/* --- Request options --- */

static enum alx_code add_xattr(struct fs_call *call, struct create *create, const char *name,
                               ProtobufCBinaryData value)
{
    create->has_opt_attrs = true;
    return fs_add_xattr(call, &create->opt_attrs.xattrs, &create->opt_attrs.n_xattrs, name, value)
               ? ALX_OK
               : alx_fail(&call->err, ALX_RESOURCE_EXHAUSTED, "out of memory");
}

static void parse_common(struct create *create,
                         const Alluxio__Grpc__File__FileSystemMasterCommonPOptions *common)
{
    create->common = common;
    if (common != NULL && common->has_ttl && common->ttl >= 0) {
        create->opt_attrs.has_ttl_ms = 1;
        create->opt_attrs.ttl_ms = common->ttl;
        create->opt_attrs.has_ttl_action = common->has_ttlaction;
        create->opt_attrs.ttl_action = (Alluxd__Journal__TtlAction)common->ttlaction;
        create->has_opt_attrs = true;
    }
}

static bool writes_through(bool has_type, Alluxio__Grpc__File__WritePType type)
{
    return has_type && (type == ALLUXIO__GRPC__FILE__WRITE_PTYPE__CACHE_THROUGH ||
                        type == ALLUXIO__GRPC__FILE__WRITE_PTYPE__THROUGH);
}

static bool writes_async(bool has_type, Alluxio__Grpc__File__WritePType type)
{
    return has_type && type == ALLUXIO__GRPC__FILE__WRITE_PTYPE__ASYNC_THROUGH;
}

static enum alx_code parse_replication(struct fs_call *call, struct create *create,
                                       const Alluxio__Grpc__File__CreateFilePOptions *options)
{
    int32_t max = options->has_replicationmax ? options->replicationmax : -1;
    int32_t min = options->has_replicationmin ? options->replicationmin : 0;

    if (min < 0 || max < -1 || (max >= 0 && max < min)) {
        return alx_fail(&call->err, ALX_INVALID_ARGUMENT,
                        "replicationMin %d and replicationMax %d of %.200s do not fit: give min >= "
                        "0, and max >= min or -1 for no limit",
                        min, max, create->path);
    }
    create->opt_attrs.has_replication_max = max != -1;
    create->opt_attrs.replication_max = max;
    create->opt_attrs.has_replication_min = min != 0;
    create->opt_attrs.replication_min = min;
    if (options->has_replicationdurable && options->replicationdurable > 1) {
        create->opt_attrs.has_replication_durable = 1;
        create->opt_attrs.replication_durable = options->replicationdurable;
    }
    create->has_opt_attrs |= max != -1 || min != 0 || create->opt_attrs.has_replication_durable;
    return ALX_OK;
}

static enum alx_code parse_file_options(struct fs_call *call, struct create *create,
                                        const Alluxio__Grpc__File__CreateFilePOptions *options)
{
    create->block_bytes = call->master->block_size_bytes;
    create->mode = 0666 & ~call->master->permission.umask;
    if (options == NULL) {
        return ALX_OK;
    }
    if (options->has_blocksizebytes) {
        if (options->blocksizebytes < 1 || (uint64_t)options->blocksizebytes > LIMIT_BLOCK_BYTES) {
            return alx_fail(&call->err, ALX_INVALID_ARGUMENT,
                            "Invalid block size %" PRId64 " for %.200s: give 1 to %llu bytes",
                            options->blocksizebytes, create->path, LIMIT_BLOCK_BYTES);
        }
        create->block_bytes = (uint64_t)options->blocksizebytes;
    }
    create->recursive = options->recursive;
    create->overwrite = options->overwrite;
    create->through = writes_through(options->has_writetype, options->writetype);
    create->async = writes_async(options->has_writetype, options->writetype);
    create->owner = options->owner;
    create->group = options->group;
    if (options->mode != NULL) {
        create->mode = mode_of(options->mode);
    }
    if (options->has_persistencewaittime && options->persistencewaittime != 0) {
        create->opt_attrs.has_persist_wait_ms = 1;
        create->opt_attrs.persist_wait_ms = options->persistencewaittime;
        create->has_opt_attrs = true;
    }
    if (options->has_writetier && options->writetier != 0) {
        create->opt_attrs.has_write_tier = 1;
        create->opt_attrs.write_tier = options->writetier;
        create->has_opt_attrs = true;
    }
    if (options->has_copyof) {
        create->opt_attrs.has_copy_of = 1;
        create->opt_attrs.copy_of = options->copyof;
        create->has_opt_attrs = true;
    }
    parse_common(create, options->commonoptions);
    for (size_t i = 0; i < options->n_xattr; i++) {
        if (add_xattr(call, create, options->xattr[i]->key, options->xattr[i]->value) != ALX_OK) {
            return call->err.code;
        }
    }
    enum alx_code code = namespace_check_opt_attrs(&create->opt_attrs, &call->err);

    return code == ALX_OK ? parse_replication(call, create, options) : code;
}

static enum alx_code
parse_directory_options(struct fs_call *call, struct create *create,
                        const Alluxio__Grpc__File__CreateDirectoryPOptions *options)
{
    create->directory = true;
    create->mode = 0777 & ~call->master->permission.umask;
    if (options == NULL) {
        return ALX_OK;
    }
    create->recursive = options->recursive;
    create->allow_exists = options->allowexists;
    create->through = writes_through(options->has_writetype, options->writetype);
    create->async = writes_async(options->has_writetype, options->writetype);
    create->owner = options->owner;
    create->group = options->group;
    if (options->mode != NULL) {
        create->mode = mode_of(options->mode);
    }
    parse_common(create, options->commonoptions);
    for (size_t i = 0; i < options->n_xattr; i++) {
        if (add_xattr(call, create, options->xattr[i]->key, options->xattr[i]->value) != ALX_OK) {
            return call->err.code;
        }
    }
    return namespace_check_opt_attrs(&create->opt_attrs, &call->err);
}

/* --- The requests --- */

static struct create *create_new(struct fs_call *call, const char *path)
{
    struct create *create = fs_new_state(call, sizeof(*create));

    if (create == NULL || !fs_parse_path(call, path, &create->path)) {
        return NULL;
    }
    alluxd__journal__optional_attrs__init(&create->opt_attrs);
    call->path = create->path;
    return create;
}

static struct create *create_file_new(struct fs_call *call, const char *path,
                                      const Alluxio__Grpc__File__CreateFilePOptions *options)
{
    struct create *create = create_new(call, path);

    if (create != NULL && parse_file_options(call, create, options) != ALX_OK) {
        fs_fail(call);
        return NULL;
    }
    return create;
}

void fs_create_file(struct fs_call *call)
{
    const Alluxio__Grpc__File__CreateFilePRequest *request = call->request;
    struct create *create = create_file_new(call, request->path, request->options);

    if (create != NULL) {
        create_start(call, create);
    }
}

void fs_rewrite_file(struct fs_call *call)
{
    const Alluxd__Posix__RewriteFilePRequest *request = call->request;
    struct create *create = create_file_new(call, request->path, request->options);

    if (create != NULL) {
        create->overwrite = create->rewrite = true;
        create->existing_id = (uint64_t)request->existing_id;
        create_start(call, create);
    }
}

static struct create *
create_directory_new(struct fs_call *call, const char *path,
                     const Alluxio__Grpc__File__CreateDirectoryPOptions *options)
{
    struct create *create = create_new(call, path);

    if (create != NULL && parse_directory_options(call, create, options) != ALX_OK) {
        fs_fail(call);
        return NULL;
    }
    return create;
}

void fs_create_directory(struct fs_call *call)
{
    const Alluxio__Grpc__File__CreateDirectoryPRequest *request = call->request;
    struct create *create = create_directory_new(call, request->path, request->options);

    if (create != NULL) {
        create_start(call, create);
    }
}

/* --- Clients with delegations --- */

/* Build the path of @name in the directory. */
static enum alx_code build_child_path(struct fs_call *call, int64_t directory_id, const char *name,
                                      char out[PATH_BUFFER_BYTES])
{
    char parent[PATH_BUFFER_BYTES];
    enum alx_code code;

    if (name == NULL || name[0] == '\0' || strchr(name, '/') != NULL || strcmp(name, ".") == 0 ||
        strcmp(name, "..") == 0) {
        return alx_fail(&call->err, ALX_INVALID_ARGUMENT, "MakeFile: invalid name: \"%.200s\"",
                        text_or_empty(name));
    }
    namespace_rdlock(call->master->ns);
    code = fs_path_of_id(call, (uint64_t)directory_id, parent);
    namespace_rdunlock(call->master->ns);
    if (code == ALX_NOT_FOUND) {
        return alx_fail(&call->err, code, "the directory of %.200s was removed meanwhile", name);
    }
    if (code == ALX_OK && !path_join(parent, name, out)) {
        return alx_fail_posix(&call->err, ALX_INVALID_ARGUMENT, ENAMETOOLONG,
                              "the path of %.200s is too long", name);
    }
    return code;
}

static enum alx_code parse_made_file(struct fs_call *call, struct create *create)
{
    const Alluxd__Posix__MakeFilePRequest *request = call->request;
    const Alluxd__Posix__CommitFilePRequest *commit = request->commit;

    if (request->file_id < 0 || !id_is_file((uint64_t)request->file_id) ||
        !namespace_is_allocated(call->master->ns, id_container((uint64_t)request->file_id)) ||
        create->through || create->overwrite || create->recursive) {
        return alx_fail(&call->err, ALX_INVALID_ARGUMENT, "MakeFile %.300s: invalid id or option",
                        create->path);
    }
    if (commit == NULL) {
        return ALX_OK;
    }
    create->persist = commit->async_persist && !fs_is_blacklisted(call);
    if (create->persist && commit->persist_wait_ms > 0) {
        create->opt_attrs.has_persist_after_ms = 1;
        create->opt_attrs.persist_after_ms =
            clock_wall_ms(call->master->clock) + commit->persist_wait_ms;
        create->has_opt_attrs = true;
    }
    return fs_check_commit(call, commit, request->file_id);
}

void fs_make_file(struct fs_call *call)
{
    const Alluxd__Posix__MakeFilePRequest *request = call->request;
    char path[PATH_BUFFER_BYTES];
    struct create *create;

    if (build_child_path(call, request->directory_id, request->name, path) != ALX_OK) {
        fs_fail(call);
        return;
    }
    create = create_file_new(call, path, request->options);
    if (create == NULL) {
        return;
    }
    create->made = request;
    create->delegation = request->delegation;
    if (parse_made_file(call, create) != ALX_OK) {
        fs_fail(call);
        return;
    }
    create_start(call, create);
}

void fs_make_directory(struct fs_call *call)
{
    const Alluxd__Posix__MakeDirectoryPRequest *request = call->request;
    struct create *create = create_directory_new(call, request->path, request->options);

    if (create != NULL) {
        create->delegation = request->delegation;
        create->reply_with_info = true;
        create_start(call, create);
    }
}

/* --- Symbolic links --- */

void fs_make_link(struct fs_call *call)
{
    const Alluxd__Posix__MakeLinkPRequest *request = call->request;
    struct create *create = create_new(call, request->path);

    if (create == NULL) {
        return;
    }
    create->common = fs_common_of(call, request->operation_id);
    create->link = text_or_empty(request->target);
    create->owner = request->owner;
    create->group = request->group;
    create->mode = 0777;
    create->block_bytes = call->master->block_size_bytes;
    create->through = writes_through(request->has_write_type != 0, request->write_type);
    create->persist =
        writes_async(request->has_write_type != 0, request->write_type) && !fs_is_blacklisted(call);
    create->opt_attrs.link = (char *)create->link;
    create->has_opt_attrs = true;
    if (namespace_check_opt_attrs(&create->opt_attrs, &call->err) != ALX_OK) {
        fs_fail(call);
        return;
    }
    create_start(call, create);
}
