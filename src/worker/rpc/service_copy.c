/* WorkerControl/Copy. The source is read through the cache into a staging file. That is committed
 * under a hidden name, with the same calls that a client makes, and then renamed atomically. The
 * calls run as the owner of the copy, with the owner's permissions.
 *
 * If the cache has no space for a copy that is to be persisted, it is written through instead.
 *
 * The master may abandon a copy and start another of the same file concurrently, so each has a
 * unique hidden name.
 *
 * copy_behind() does the same with a prefix, and replaces the source file. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "alluxd/posix.pb-c.h"
#include "alluxd/worker.pb-c.h"
#include "common/base/clock.h"
#include "common/base/ids.h"
#include "common/base/io.h"
#include "common/base/limits.h"
#include "common/base/messages.h"
#include "common/base/path.h"
#include "common/base/random.h"
#include "worker/parts.h"
#include "worker/rpc/copy.h"
#include "worker/rpc/services.h"
#include "worker/tasks/content.h"
#include "worker/tasks/ufs_file.h"

#define FS(name) "/alluxio.grpc.file.FileSystemMasterClientService/" name
#define POSIX(name) "/alluxd.posix.PosixService/" name
#define PERSIST_WAIT_MS 300 /* long enough for the rename */
#define SPACE_WAIT_MS 200u  /* wait for the evictor, if write-through is possible */
#define PAUSE_US 20000u     /* when the bandwidth is limited */

struct copy_call {
    struct worker *worker;
    struct rpc_call *call;          /* NULL for copy_behind() */
    const struct copy_front *front; /* set only for copy_behind() */
    const Alluxd__Worker__CopyRequest *request;
    bool through;
    int fd; /* the staging file; with @through, @ufs is used instead */
    struct ufs_file ufs;
    uint64_t written_bytes;
    uint64_t began_ms;                 /* monotonic; when writing started */
    char hidden[PATH_BUFFER_BYTES];    /* the file's name until it is complete */
    ProtobufCMessageUnknownField user; /* RequestExtension.user; zeroed for copy_behind() */
};

static enum alx_code check_wanted(const struct copy_call *copy, struct alx_error *err)
{
    return copy->call != NULL && rpc_call_cancelled(copy->call)
               ? alx_fail(err, ALX_CANCELLED, "the master cancelled the call")
               : ALX_OK;
}

/* Return the length of the new file. */
static uint64_t length_of(const struct copy_call *copy)
{
    return (uint64_t)copy->request->file->file_length +
           (copy->front == NULL ? 0 : copy->front->length_bytes);
}

/* --- Calls to the master --- */

/* Return the id for the operation that names the copy. The master may supply it. */
static Alluxio__Grpc__File__FsOpPId naming_operation(const struct copy_call *copy)
{
    Alluxio__Grpc__File__FsOpPId id = master_client_operation_id();

    if (copy->request->has_operation) {
        id.mostsignificantbits = copy->request->job_id;
        id.leastsignificantbits = copy->request->operation;
    }
    return id;
}

static Alluxio__Grpc__PMode mode_from(int32_t mode)
{
    Alluxio__Grpc__PMode wire = ALLUXIO__GRPC__PMODE__INIT;

    wire.ownerbits = (Alluxio__Grpc__Bits)((mode >> 6 & 7) + 1);
    wire.groupbits = (Alluxio__Grpc__Bits)((mode >> 3 & 7) + 1);
    wire.otherbits = (Alluxio__Grpc__Bits)((mode & 7) + 1);
    return wire;
}

static Alluxio__Grpc__File__WritePType write_type(const struct copy_call *copy)
{
    if (copy->through) {
        return ALLUXIO__GRPC__FILE__WRITE_PTYPE__THROUGH;
    }
    return copy->request->persist ? ALLUXIO__GRPC__FILE__WRITE_PTYPE__ASYNC_THROUGH
                                  : ALLUXIO__GRPC__FILE__WRITE_PTYPE__MUST_CACHE;
}

#define USER_TAG_BYTES 2u /* tag bytes before the data of a protobuf-c unknown field */

static enum alx_code set_user(struct copy_call *copy, struct alx_error *err)
{
    Alluxd__Posix__RequestExtension extension = ALLUXD__POSIX__REQUEST_EXTENSION__INIT;
    uint8_t *packed;
    size_t bytes;

    extension.user = copy->request->owner;
    bytes = alluxd__posix__request_extension__get_packed_size(&extension);
    packed = arena_alloc(rpc_call_arena(copy->call), bytes);
    if (packed == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    (void)alluxd__posix__request_extension__pack(&extension, packed);
    copy->user =
        (ProtobufCMessageUnknownField){REQUEST_USER_FIELD, PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED,
                                       bytes - USER_TAG_BYTES, packed + USER_TAG_BYTES};
    return ALX_OK;
}

static ProtobufCMessage *as_owner(struct copy_call *copy, ProtobufCMessage *request)
{
    request->n_unknown_fields = copy->user.data != NULL;
    request->unknown_fields = &copy->user;
    return request;
}

static enum alx_code call_master(struct copy_call *copy, const char *path,
                                 ProtobufCMessage *request, struct alx_error *err)
{
    return master_client_send(copy->worker->master, path, as_owner(copy, request), err);
}

static enum alx_code create_file(struct copy_call *copy, struct arena **out_arena,
                                 const Alluxio__Grpc__File__FileInfo **out_info,
                                 struct alx_error *err)
{
    const Alluxd__Worker__CopyRequest *wanted = copy->request;
    Alluxio__Grpc__File__CreateFilePRequest request =
        ALLUXIO__GRPC__FILE__CREATE_FILE_PREQUEST__INIT;
    Alluxio__Grpc__File__CreateFilePOptions options =
        ALLUXIO__GRPC__FILE__CREATE_FILE_POPTIONS__INIT;
    Alluxio__Grpc__File__FileSystemMasterCommonPOptions common =
        ALLUXIO__GRPC__FILE__FILE_SYSTEM_MASTER_COMMON_POPTIONS__INIT;
    Alluxio__Grpc__File__FsOpPId operation = master_client_operation_id();
    Alluxio__Grpc__PMode mode = mode_from(wanted->mode);
    const Alluxio__Grpc__File__CreateFilePResponse *response = NULL;
    enum alx_code code;

    common.operationid = &operation;
    options.commonoptions = &common;
    options.has_blocksizebytes = options.has_recursive = options.has_writetype = true;
    options.blocksizebytes = wanted->file->block_size;
    options.recursive = true;
    options.writetype = write_type(copy);
    options.mode = &mode;
    options.owner = wanted->owner;
    options.group = wanted->group;
    options.has_copyof = wanted->has_version;
    options.copyof = wanted->version;
    options.has_replicationmin = wanted->has_replication_min;
    options.replicationmin = wanted->replication_min;
    options.has_replicationmax = wanted->has_replication_max;
    options.replicationmax = wanted->replication_max;
    options.has_replicationdurable = wanted->has_replication_durable;
    options.replicationdurable = wanted->replication_durable;
    common.has_ttl = common.has_ttlaction = wanted->has_ttl_ms;
    common.ttl = wanted->ttl_ms;
    common.ttlaction = (Alluxio__Grpc__TtlAction)wanted->ttl_action;
    request.path = copy->hidden;
    request.options = &options;
    code = master_client_call(copy->worker->master, FS("CreateFile"), as_owner(copy, &request.base),
                              &alluxio__grpc__file__create_file_presponse__descriptor, out_arena,
                              &response, err);
    if (response != NULL && (response->fileinfo == NULL || response->fileinfo->fileid <= 0)) {
        return alx_fail(err, ALX_INTERNAL, "CreateFile: the reply lacks the file");
    }
    *out_info = response == NULL ? NULL : response->fileinfo;
    return code;
}

static enum alx_code complete_file(struct copy_call *copy, uint64_t file_id,
                                   struct cache_file *file, struct alx_error *err)
{
    Alluxd__Posix__CommitFilePRequest request = ALLUXD__POSIX__COMMIT_FILE_PREQUEST__INIT;
    Alluxio__Grpc__File__FsOpPId operation = master_client_operation_id();
    const struct tier_dir *dir = file == NULL ? NULL : cache_file_facts(file).dir;

    request.has_file_id = request.has_length = true;
    request.file_id = (int64_t)file_id;
    request.length = (int64_t)length_of(copy);
    if (dir != NULL) {
        request.has_worker_id = true;
        request.worker_id = master_client_worker_id(copy->worker->master);
        request.tier_alias = (char *)(uintptr_t)dir->alias;
        request.medium_type = (char *)(uintptr_t)dir->medium;
    }
    request.has_async_persist = request.has_persist_wait_ms = true;
    request.async_persist = copy->request->persist;
    request.persist_wait_ms = PERSIST_WAIT_MS;
    request.operation_id = &operation;
    return call_master(copy, POSIX("CommitFile"), &request.base, err);
}

static enum alx_code name_file(struct copy_call *copy, struct alx_error *err)
{
    const Alluxd__Worker__CopyRequest *wanted = copy->request;
    Alluxio__Grpc__File__FsOpPId operation = naming_operation(copy);

    if (wanted->overwrite) {
        Alluxd__Posix__RenameReplacePRequest request = ALLUXD__POSIX__RENAME_REPLACE_PREQUEST__INIT;

        request.path = copy->hidden;
        request.dst_path = wanted->target;
        request.has_existing_id = copy->front != NULL;
        request.existing_id = wanted->file->file_id;
        request.operation_id = &operation;
        return call_master(copy, POSIX("RenameReplace"), &request.base, err);
    }
    Alluxio__Grpc__File__RenamePRequest request = ALLUXIO__GRPC__FILE__RENAME_PREQUEST__INIT;
    Alluxio__Grpc__File__RenamePOptions options = ALLUXIO__GRPC__FILE__RENAME_POPTIONS__INIT;
    Alluxio__Grpc__File__FileSystemMasterCommonPOptions common =
        ALLUXIO__GRPC__FILE__FILE_SYSTEM_MASTER_COMMON_POPTIONS__INIT;

    common.operationid = &operation;
    options.commonoptions = &common;
    request.path = copy->hidden;
    request.dstpath = wanted->target;
    request.options = &options;
    return call_master(copy, FS("Rename"), &request.base, err);
}

static enum alx_code remove_path(struct copy_call *copy, char *path,
                                 Alluxio__Grpc__File__DeletePOptions *options,
                                 struct alx_error *err)
{
    Alluxio__Grpc__File__DeletePRequest request = ALLUXIO__GRPC__FILE__DELETE_PREQUEST__INIT;

    request.path = path;
    request.options = options;
    return call_master(copy, FS("Remove"), &request.base, err);
}

/* Remove the source of a move, from the UFS too, unless it has changed. */
static enum alx_code remove_wanted(struct copy_call *copy, struct alx_error *err)
{
    const Alluxd__Worker__CopyRequest *wanted = copy->request;
    Alluxio__Grpc__File__DeletePOptions options = ALLUXIO__GRPC__FILE__DELETE_POPTIONS__INIT;
    Alluxio__Grpc__File__FileSystemMasterCommonPOptions common =
        ALLUXIO__GRPC__FILE__FILE_SYSTEM_MASTER_COMMON_POPTIONS__INIT;
    Alluxio__Grpc__File__FsOpPId operation = master_client_operation_id();

    /* Omit the id, because a new leader skips the metadata sync for a possible retry. Removing
     * twice is harmless. */
    common.operationid = wanted->has_version ? NULL : &operation;
    common.has_syncintervalms = true;
    common.syncintervalms = 0; /* force a metadata sync */
    options.commonoptions = &common;
    options.has_folder = true;
    options.folder = wanted->directory;
    options.has_ifversion = wanted->has_version;
    options.ifversion = wanted->version;
    return remove_path(copy, wanted->target, &options, err);
}

/* --- Files --- */

/* Wait until the bandwidth covers the bytes written so far. */
static enum alx_code throttle(const struct copy_call *copy, struct alx_error *err)
{
    uint64_t bandwidth = copy->request->bandwidth;

    while (check_wanted(copy, err) == ALX_OK) {
        if (bandwidth == 0 || clock_mono_ms(clock_real()) >=
                                  copy->began_ms + copy->written_bytes * 1000 / bandwidth) {
            return ALX_OK;
        }
        (void)usleep(PAUSE_US); /* an early wakeup is harmless */
    }
    return err->code;
}

static enum alx_code write_copy(void *context, const void *data, size_t bytes,
                                struct alx_error *err)
{
    struct copy_call *copy = context;

    if (throttle(copy, err) != ALX_OK) {
        return err->code;
    }
    if (copy->through) {
        if (ufs_write(copy->ufs.writer, data, bytes, err) != ALX_OK) {
            return err->code;
        }
        metric_add(copy->worker->metrics.bytes_written_ufs, (int64_t)bytes);
        mount_count_written(copy->ufs.mount, bytes);
    } else if (data != NULL && !io_write(copy->fd, data, bytes, copy->written_bytes)) {
        return alx_from_errno(err, errno, "writing to the cache");
    }
    copy->written_bytes += bytes;
    return ALX_OK;
}

static enum alx_code copy_content(struct copy_call *copy, struct alx_error *err)
{
    const Alluxd__Worker__Piece *wire = copy->request->file;
    struct content content = {
        .facts = {.file_id = (uint64_t)wire->file_id,
                  .length_bytes = (uint64_t)wire->file_length,
                  .block_size_bytes = (uint64_t)wire->block_size},
        .take = write_copy,
        .context = copy,
    };
    enum alx_code code;

    if (copy->front != NULL) {
        copy->written_bytes = copy->front->length_bytes;
        if (!io_copy_data(copy->front->fd, copy->fd, 0, copy->written_bytes)) {
            return alx_from_errno(err, errno, "writing to the cache");
        }
    }
    code = content_read_file(copy->worker, content,
                             copy->request->has_mount_id ? wire->ufs_path : NULL,
                             copy->request->mount_id, wire->content_hash, err);
    if (code == ALX_OK && !copy->through &&
        ftruncate(copy->fd, (off_t)length_of(copy)) != 0) { /* it may end with a hole */
        code = alx_from_errno(err, errno, "writing to the cache");
    }
    return code;
}

static bool may_go_through(const struct copy_call *copy)
{
    return copy->request->persist && copy->front == NULL && !copy->through;
}

/* Write the copy through to the UFS and complete it. Do not use the mount's pool, which may be
 * needed to read the source. */
static enum alx_code write_through(struct copy_call *copy,
                                   const Alluxio__Grpc__File__FileInfo *info, struct alx_error *err)
{
    const Alluxd__Worker__CopyRequest *wanted = copy->request;
    enum alx_code code;

    copy->ufs = (struct ufs_file){
        .worker = copy->worker,
        .file_id = (uint64_t)info->fileid,
        .completes = true,
        .attributes = {.owner = wanted->owner,
                       .group = wanted->group[0] == '\0' ? NULL : wanted->group,
                       .mode = info->mode,
                       .mtime_ns = UFS_TIME_UNCHANGED},
    };
    code = ufs_file_locate(&copy->ufs, info->mountid, text_or_empty(info->ufspath), err);
    code = code == ALX_OK ? ufs_file_create(&copy->ufs, err) : code;
    code = code == ALX_OK ? copy_content(copy, err) : code;
    code = code == ALX_OK ? ufs_file_commit(&copy->ufs, wanted->owner, err) : code;
    ufs_file_deinit(&copy->ufs);
    return code;
}

/* Write the copy to the cache. *out_file receives a use. */
static enum alx_code cache_copy(struct copy_call *copy, uint64_t file_id,
                                struct cache_file **out_file, struct alx_error *err)
{
    const Alluxd__Worker__Piece *wire = copy->request->file;
    const struct staging_options options = {
        .id = file_id,
        .reserve_bytes = length_of(copy),
        .timeout_ms = may_go_through(copy) ? SPACE_WAIT_MS : worker_space_wait_ms(copy->worker),
    };
    const struct staging_commit commit = {
        .facts = {.file_id = file_id,
                  .length_bytes = length_of(copy),
                  .block_size_bytes = (uint64_t)wire->block_size},
        .sync = copy->request->persist,
        .unpersisted = true,
        .withhold = true,
        .timeout_ms = worker_space_wait_ms(copy->worker),
    };
    struct staging_file *staging = NULL;
    enum alx_code code = staging_create(copy->worker->store, &options, &staging, err);

    if (code != ALX_OK) {
        return code;
    }
    copy->fd = staging_fd(staging);
    code = copy_content(copy, err);
    if (code != ALX_OK) {
        staging_abort(staging);
        return code;
    }
    return staging_commit_file(staging, &commit, out_file, err);
}

static enum alx_code choose_hidden_name(struct copy_call *copy, struct alx_error *err)
{
    char parent[PATH_BUFFER_BYTES], name[64];
    uint64_t number;

    random_fill(&number, sizeof(number));
    (void)snprintf(name, sizeof(name), ".%016" PRIx64 ".%016" PRIx64 ".alluxio-copy",
                   (uint64_t)copy->request->job_id, number);
    path_parent(copy->request->target, parent);
    return path_join(parent, name, copy->hidden)
               ? ALX_OK
               : alx_fail(err, ALX_INVALID_ARGUMENT, "its new path is too long");
}

static enum alx_code try_copy(struct copy_call *copy, struct alx_error *err)
{
    struct cache_file *file = NULL;
    struct alx_error ignored; /* the master cleans up leftovers */
    const Alluxio__Grpc__File__FileInfo *info = NULL;
    struct arena *arena = NULL;
    enum alx_code code = choose_hidden_name(copy, err);

    code = code == ALX_OK ? create_file(copy, &arena, &info, err) : code;
    if (code != ALX_OK) {
        arena_free(arena);
        return code;
    }
    copy->written_bytes = 0;
    copy->began_ms = clock_mono_ms(clock_real());
    if (copy->through) {
        code = write_through(copy, info, err);
    } else if (length_of(copy) > 0) {
        code = cache_copy(copy, (uint64_t)info->fileid, &file, err);
    }
    if (code == ALX_OK && !copy->through) {
        code = complete_file(copy, (uint64_t)info->fileid, file, err);
    }
    if (code == ALX_OK) {
        if (file != NULL) {
            store_report_file(file);
        }
        code = check_wanted(copy, err);
        code = code == ALX_OK ? name_file(copy, err) : code;
    } else if (file != NULL) {
        store_discard(file, "the copy was aborted");
    }
    store_put(file);
    arena_free(arena);
    /* With an operation id from the master, another attempt may have won the rename, leaving our
     * hidden file behind. */
    if (code != ALX_OK || copy->request->has_operation) {
        (void)remove_path(copy, copy->hidden, NULL, &ignored);
    }
    return code;
}

static enum alx_code copy_file(struct copy_call *copy, struct alx_error *err)
{
    enum alx_code code = try_copy(copy, err);

    if (code == ALX_RESOURCE_EXHAUSTED && may_go_through(copy)) {
        alx_error_clear(err);
        copy->through = true;
        code = try_copy(copy, err);
    }
    return code;
}

/* --- Links and directories --- */

static enum alx_code make_link(struct copy_call *copy, struct alx_error *err)
{
    const Alluxd__Worker__CopyRequest *wanted = copy->request;
    Alluxd__Posix__MakeLinkPRequest request = ALLUXD__POSIX__MAKE_LINK_PREQUEST__INIT;
    Alluxio__Grpc__File__FsOpPId operation = naming_operation(copy);

    request.path = wanted->target;
    request.target = wanted->link;
    request.has_write_type = true;
    request.write_type = write_type(copy);
    request.operation_id = &operation;
    request.owner = wanted->owner;
    request.group = wanted->group;
    return call_master(copy, POSIX("MakeLink"), &request.base, err);
}

static enum alx_code copy_link(struct copy_call *copy, struct alx_error *err)
{
    enum alx_code code = make_link(copy, err);

    if (code == ALX_ALREADY_EXISTS && copy->request->overwrite) {
        code = remove_path(copy, copy->request->target, NULL, err);
        code = code == ALX_OK || code == ALX_NOT_FOUND ? make_link(copy, err) : code;
    }
    return code;
}

static enum alx_code make_directory(struct copy_call *copy, struct alx_error *err)
{
    const Alluxd__Worker__CopyRequest *wanted = copy->request;
    Alluxio__Grpc__File__CreateDirectoryPRequest request =
        ALLUXIO__GRPC__FILE__CREATE_DIRECTORY_PREQUEST__INIT;
    Alluxio__Grpc__File__CreateDirectoryPOptions options =
        ALLUXIO__GRPC__FILE__CREATE_DIRECTORY_POPTIONS__INIT;
    Alluxio__Grpc__PMode mode = mode_from(wanted->mode);

    options.has_recursive = options.has_allowexists = options.has_writetype = true;
    options.recursive = options.allowexists = true;
    options.writetype = write_type(copy);
    options.mode = &mode;
    options.owner = wanted->owner;
    options.group = wanted->group;
    request.path = wanted->target;
    request.options = &options;
    return call_master(copy, FS("CreateDirectory"), &request.base, err);
}

static enum alx_code set_mode(struct copy_call *copy, struct alx_error *err)
{
    Alluxio__Grpc__File__SetAttributePRequest request =
        ALLUXIO__GRPC__FILE__SET_ATTRIBUTE_PREQUEST__INIT;
    Alluxio__Grpc__File__SetAttributePOptions options =
        ALLUXIO__GRPC__FILE__SET_ATTRIBUTE_POPTIONS__INIT;
    Alluxio__Grpc__PMode mode = mode_from(copy->request->mode);

    options.mode = &mode;
    request.path = copy->request->target;
    request.options = &options;
    return call_master(copy, FS("SetAttribute"), &request.base, err);
}

/* --- The call --- */

enum alx_code copy_behind(struct worker *worker, const struct copy_front *front,
                          const Alluxd__Worker__CopyRequest *request, struct alx_error *err)
{
    return copy_file(&(struct copy_call){.worker = worker, .front = front, .request = request},
                     err);
}

static bool is_valid_request(const Alluxd__Worker__CopyRequest *request)
{
    const Alluxd__Worker__Piece *file = request->file;

    if (request->target == NULL || request->owner == NULL || request->group == NULL) {
        return false;
    }
    return file == NULL
               ? request->link != NULL || request->directory || request->remove
               : file->file_id > 0 && id_is_file((uint64_t)file->file_id) &&
                     file->file_length >= 0 && (uint64_t)file->file_length <= LIMIT_FILE_BYTES &&
                     file->block_size > 0 && (uint64_t)file->block_size <= LIMIT_BLOCK_BYTES &&
                     (!request->has_mount_id || file->ufs_path != NULL);
}

enum alx_code serve_copy(struct unary_call *unary, struct alx_error *err)
{
    const Alluxd__Worker__CopyRequest *request = unary->request;
    struct copy_call copy = {.worker = unary->worker, .call = unary->call, .request = request};
    enum alx_code code =
        is_valid_request(request)
            ? check_wanted(&copy, err) /* it may have been cancelled while queued */
            : alx_fail(err, ALX_INVALID_ARGUMENT, "Copy: invalid source or target");

    code = code == ALX_OK ? set_user(&copy, err) : code;
    code = code == ALX_OK ? worker_write_begin(copy.worker, err) : code;
    if (code != ALX_OK) {
        return code;
    }
    code = request->file != NULL   ? copy_file(&copy, err)
           : request->link != NULL ? copy_link(&copy, err)
           : request->set_mode     ? set_mode(&copy, err)
           : request->remove       ? remove_wanted(&copy, err)
                                   : make_directory(&copy, err);
    worker_write_end(copy.worker);
    return code;
}
