/* Read-only calls. They are served from memory on the RPC loop. Only unknown paths and requested
 * syncs go to the UFS. */
#include "master/fs/fs_service.h"

#include <inttypes.h>
#include <stdlib.h>
#include <stdio.h>
#include <string.h>

#include "alluxd/posix.pb-c.h"
#include "common/base/ids.h"
#include "common/base/messages.h"
#include "common/base/times.h"
#include "master/fs/fs_delegate.h"
#include "master/fs/lister.h"

/* --- Access times: coarse, and written asynchronously --- */

struct forgotten {
    struct proposal proposal;
    uint8_t command[];
};

static void free_forgotten(struct proposal *proposal)
{
    free(container_of(proposal, struct forgotten, proposal));
}

void fs_propose_and_forget(struct master *master, const Alluxd__Journal__Command *command)
{
    size_t bytes = alluxd__journal__command__get_packed_size(command);
    struct forgotten *change = malloc(sizeof(*change) + bytes);
    struct alx_error ignored;

    if (change == NULL) {
        return;
    }
    alluxd__journal__command__pack(command, change->command);
    change->proposal = (struct proposal){
        .command = change->command, .command_bytes = bytes, .done = free_forgotten};
    if (journal_propose(master->journal, &change->proposal, &ignored) != ALX_OK) {
        free(change);
    }
}

static void touch_access_time(struct master *master, uint64_t id)
{
    Alluxd__Journal__Command command =
        journal_command(master->clock, ALLUXD__JOURNAL__COMMAND__CHANGE_SET_ATTRIBUTES);
    Alluxd__Journal__SetAttributes set = ALLUXD__JOURNAL__SET_ATTRIBUTES__INIT;

    set.n_ids = 1;
    set.ids = &id;
    set.has_access_ms = set.has_was_read = set.was_read = 1;
    set.access_ms = command.wall_ms;
    command.set_attributes = &set;
    fs_propose_and_forget(master, &command); /* on errors the access time is merely stale */
}

/* Return true if the caller opens the file for reading, as opposed to a stat(2). */
static bool is_read_open(const Alluxio__Grpc__File__GetStatusPOptions *options)
{
    return options != NULL && options->has_accessmode &&
           ((unsigned)(options->accessmode - 1) & PERMISSION_READ) != 0;
}

static bool wants_touch(const struct fs_call *call, const struct inode_view *inode)
{
    const Alluxio__Grpc__File__GetStatusPRequest *request = call->request;
    const Alluxio__Grpc__File__GetStatusPOptions *options = request->options;

    if (!is_read_open(options) || (options->has_updatetimestamps && !options->updatetimestamps) ||
        !conf_bool(call->master->conf, CONF_ALLUXIO_MASTER_FILE_ACCESS_TIME_UPDATER_ENABLED)) {
        return false;
    }
    return clock_wall_ms(call->master->clock) - times_to_ms(inode->access_ns) >
           conf_ms(call->master->conf, CONF_ALLUXIO_MASTER_FILE_ACCESS_TIME_UPDATE_PRECISION);
}

/* --- GetStatus --- */

/* Return the client that will cache the reply. */
static uint64_t reader_of(const Alluxio__Grpc__File__GetStatusPOptions *options)
{
    return options == NULL || options->commonoptions == NULL
               ? 0
               : fs_client_of(options->commonoptions->operationid);
}

/* Return true if a reply was sent. A missing path gets one only if @final. */
static bool reply_status(struct fs_call *call, bool final)
{
    const Alluxio__Grpc__File__GetStatusPRequest *request = call->request;
    struct namespace_lookup found;
    uint64_t touch_id = 0;

    namespace_rdlock(call->master->ns);
    enum alx_code code = fs_lookup(call, call->path, &found);
    if (code == ALX_OK && is_read_open(request->options)) {
        code =
            permission_check(&call->caller, &found.inode, PERMISSION_READ, call->path, &call->err);
    }
    if (code == ALX_OK) {
        touch_id = wants_touch(call, &found.inode) ? found.inode.id : 0;
        struct master *master = call->master;

        watchers_track_reader(master->watchers, reader_of(request->options), &found.inode);
        fs_count(FS_FILE_INFOS_GOT, 1);
        fs_reply_file_info(call, &found.inode, &found.mount, call->path);
        namespace_rdunlock(master->ns);
        if (touch_id != 0) {
            touch_access_time(master, touch_id);
        }
        return true;
    }
    namespace_rdunlock(call->master->ns);
    if (!final && code == ALX_NOT_FOUND) {
        alx_error_clear(&call->err);
        return false;
    }
    fs_fail(call);
    return true;
}

static void status_fresh(struct fs_call *call)
{
    (void)reply_status(call, true);
}

void fs_get_status(struct fs_call *call)
{
    const Alluxio__Grpc__File__GetStatusPRequest *request = call->request;
    const Alluxio__Grpc__File__GetStatusPOptions *options = request->options;

    if (!fs_parse_path(call, request->path, &call->path)) {
        return;
    }
    struct fs_freshness freshness = fs_freshness_of(
        call, SYNC_SELF, options == NULL ? NULL : options->commonoptions,
        options != NULL && options->has_loadmetadatatype ? &options->loadmetadatatype : NULL);
    freshness.interval_ms =
        ufs_sync_interval(call->master->sync, call->path, SYNC_SELF, freshness.interval_ms);
    if (freshness.interval_ms < 0 && reply_status(call, false)) {
        return; /* fast path: one lock, no allocation but the reply */
    }
    fs_freshen(call, call->path, freshness, status_fresh);
}

/* --- Exists, CheckAccess --- */

static void exists_fresh(struct fs_call *call)
{
    Alluxio__Grpc__File__ExistsPResponse reply = ALLUXIO__GRPC__FILE__EXISTS_PRESPONSE__INIT;
    struct namespace_lookup found;

    namespace_rdlock(call->master->ns);
    enum alx_code code = fs_walk(call, call->path, FS_FOLLOW, &found);
    reply.has_exists = 1;
    reply.exists = code == ALX_OK && found.found;
    namespace_rdunlock(call->master->ns);
    fs_finish(call, code, &reply.base);
}

void fs_exists(struct fs_call *call)
{
    const Alluxio__Grpc__File__ExistsPRequest *request = call->request;
    const Alluxio__Grpc__File__ExistsPOptions *options = request->options;

    if (!fs_parse_path(call, request->path, &call->path)) {
        return;
    }
    fs_freshen(call, call->path,
               fs_freshness_of(call, SYNC_SELF, options == NULL ? NULL : options->commonoptions,
                               options != NULL && options->has_loadmetadatatype
                                   ? &options->loadmetadatatype
                                   : NULL),
               exists_fresh);
}

static void access_fresh(struct fs_call *call)
{
    const Alluxio__Grpc__File__CheckAccessPRequest *request = call->request;
    unsigned bits = request->options != NULL && request->options->has_bits
                        ? (unsigned)(request->options->bits - 1)
                        : 0;
    struct namespace_lookup found;

    namespace_rdlock(call->master->ns);
    enum alx_code code = fs_lookup_for(call, call->path, bits, &found);
    namespace_rdunlock(call->master->ns);
    fs_finish(call, code, NULL);
}

void fs_check_access(struct fs_call *call)
{
    const Alluxio__Grpc__File__CheckAccessPRequest *request = call->request;

    if (!fs_parse_path(call, request->path, &call->path)) {
        return;
    }
    fs_freshen(call, call->path,
               fs_freshness_of(call, SYNC_SELF,
                               request->options == NULL ? NULL : request->options->commonoptions,
                               NULL),
               access_fresh);
}

/* --- By id --- */

void fs_get_file_path(struct fs_call *call)
{
    const Alluxio__Grpc__File__GetFilePathPRequest *request = call->request;
    Alluxio__Grpc__File__GetFilePathPResponse reply =
        ALLUXIO__GRPC__FILE__GET_FILE_PATH_PRESPONSE__INIT;
    char path[PATH_BUFFER_BYTES];

    namespace_rdlock(call->master->ns);
    uint64_t id = (uint64_t)request->fileid;
    uint64_t newest = request->grown ? namespace_grown_into(call->master->ns, id) : 0;
    enum alx_code code = fs_path_of_id(call, newest != 0 ? newest : id, path);
    namespace_rdunlock(call->master->ns);
    reply.path = path;
    fs_finish(call, code, &reply.base);
}

void fs_get_writer(struct fs_call *call)
{
    const Alluxd__Posix__GetWriterPRequest *request = call->request;
    Alluxd__Posix__GetWriterPResponse reply = ALLUXD__POSIX__GET_WRITER_PRESPONSE__INIT;
    uint64_t block_id = id_block(id_container((uint64_t)request->file_id), ID_SEQUENCE_WRITER);

    namespace_rdlock(call->master->ns);
    enum alx_code code = permission_check_id(&call->caller, call->master->ns,
                                             id_file_of_block(block_id), &call->err);
    namespace_rdunlock(call->master->ns);
    if (code != ALX_OK) {
        fs_fail(call);
        return;
    }
    reply.locations =
        block_master_locations(call->master->blocks, block_id, call->arena, &reply.n_locations);
    if (reply.locations == NULL) {
        fs_fail_memory(call);
        return;
    }
    fs_reply(call, &reply.base);
}

static void reply_info_by_id(struct fs_call *call)
{
    const Alluxio__Grpc__File__GetFileInfoPRequest *request = call->request;

    if (!fs_reply_file_info_of(call, (uint64_t)request->fileid)) {
        fs_fail_with(call, ALX_NOT_FOUND, "fileId %" PRId64 " does not exist.", request->fileid);
    }
}

void fs_get_file_info(struct fs_call *call)
{
    const struct fs_freshness compared = {
        .depth = SYNC_SELF, .load = SYNC_LOAD_NEVER, .interval_ms = 0};
    const Alluxio__Grpc__File__GetFileInfoPRequest *request = call->request;
    char path[PATH_BUFFER_BYTES];
    bool found = false;

    if (request->compare) {
        namespace_rdlock(call->master->ns);
        found = namespace_path(call->master->ns, (uint64_t)request->fileid, path);
        namespace_rdunlock(call->master->ns);
        call->path = found ? arena_strdup(call->arena, path) : NULL;
    }
    if (!found) {
        reply_info_by_id(call);
    } else if (call->path == NULL) {
        fs_fail_memory(call);
    } else {
        fs_freshen(call, call->path, compared, reply_info_by_id);
    }
}

/* Get the path of the file that the request names by id or by UFS path. Under the lock. */
static enum alx_code find_named(struct fs_call *call, char path[PATH_BUFFER_BYTES])
{
    const Alluxd__Posix__GetFileInfoForPRequest *request = call->request;
    struct mount_view mount;
    char joined[2 * PATH_BUFFER_BYTES];

    if (request->ufs_path == NULL) {
        uint64_t newest =
            request->grown ? namespace_grown_into(call->master->ns, (uint64_t)request->file_id) : 0;

        return fs_path_of_id(call, newest != 0 ? newest : (uint64_t)request->file_id, path);
    }
    if (!namespace_mount(call->master->ns, request->mount_id, &mount)) {
        return alx_fail(&call->err, ALX_NOT_FOUND, "mount %" PRId64 " does not exist.",
                        request->mount_id);
    }
    (void)snprintf(joined, sizeof(joined), "%s/%s", mount.path, request->ufs_path);
    return path_normalize(joined, path, &call->err) == ALX_OK
               ? ALX_OK
               : alx_fail(&call->err, ALX_NOT_FOUND, "%.300s does not exist.", request->ufs_path);
}

/* In a pool: the user's groups may have to be looked up. */
void fs_get_file_info_for(struct fs_call *call)
{
    const Alluxd__Posix__GetFileInfoForPRequest *request = call->request;
    struct namespace_lookup found = {0};
    char path[PATH_BUFFER_BYTES];
    enum alx_code code;

    if (fs_act_for(call, request->user) != ALX_OK) {
        fs_fail(call);
        return;
    }
    namespace_rdlock(call->master->ns);
    code = find_named(call, path);
    if (code == ALX_OK) {
        code = fs_lookup(call, path, &found);
    }
    if (code == ALX_OK && strcmp(call->caller.user, found.inode.owner) != 0) {
        code = permission_check(&call->caller, &found.inode, request->bits, path, &call->err);
    }
    struct namespace *ns = call->master->ns; /* the reply consumes the call */
    if (code == ALX_OK) {
        fs_reply_file_info(call, &found.inode, &found.mount, path);
    }
    namespace_rdunlock(ns);
    if (code != ALX_OK) {
        fs_fail(call);
    }
}

/* --- ListStatusPartial, ListDirectory --- */

/* The call->state of both calls. */
struct partial {
    uint64_t directory_id; /* 0: any directory at the path */
    const Alluxio__Grpc__File__ListStatusPartialPOptions *options; /* may be NULL */
};

/* Make @start_after relative to the listed path. Fails the call and returns false if it is
 * outside. */
static bool parse_start_after(struct fs_call *call, const char *start_after, const char **out)
{
    const char *rest = start_after, *listed = fs_requested_path(call, call->path);
    char normal[PATH_BUFFER_BYTES];
    bool valid = true;

    if (start_after[0] == '/') {
        valid = path_normalize(start_after, normal, &call->err) == ALX_OK;
        listed = valid && path_has_prefix(normal, listed) ? listed : call->path;
        valid = valid && path_has_prefix(normal, listed);
    }
    if (!valid) {
        fs_fail_with(call, ALX_INVALID_ARGUMENT,
                     "startAfter %.200s does not lie below the listed path %.200s", start_after,
                     call->path);
        return false;
    }
    if (start_after[0] == '/') {
        rest = normal + (strcmp(listed, "/") == 0 ? 0 : strlen(listed));
        rest += *rest == '/';
    }
    *out = arena_strdup(call->arena, rest);
    if (*out == NULL) {
        fs_fail_memory(call);
    }
    return *out != NULL;
}

/* Use the current path of inode @id as the start. */
static bool parse_offset_id(struct fs_call *call, int64_t id, const char **out)
{
    char path[PATH_BUFFER_BYTES];

    namespace_rdlock(call->master->ns);
    enum alx_code code = fs_path_of_id(call, (uint64_t)id, path);
    namespace_rdunlock(call->master->ns);
    if (code == ALX_NOT_FOUND) {
        (void)alx_fail(&call->err, ALX_NOT_FOUND,
                       "the last listed item (id %" PRId64 ") is gone: start the listing again",
                       id);
    }
    if (code != ALX_OK) {
        fs_fail(call);
        return false;
    }
    return parse_start_after(call, path, out);
}

static bool parse_partial(struct fs_call *call, struct lister_options *options)
{
    const struct partial *asked = call->state;
    const Alluxio__Grpc__File__ListStatusPartialPOptions *partial = asked->options;

    *options = (struct lister_options){.id = asked->directory_id};
    if (partial == NULL) {
        return true;
    }
    if (partial->options != NULL) {
        options->recursive = partial->options->recursive;
        options->client = partial->options->commonoptions == NULL
                              ? 0
                              : fs_client_of(partial->options->commonoptions->operationid);
        options->leave_out_mount = partial->options->excludemountinfo;
    }
    options->prefix = partial->prefix;
    switch (partial->offset_type_case) {
    case ALLUXIO__GRPC__FILE__LIST_STATUS_PARTIAL_POPTIONS__OFFSET_TYPE_OFFSET_ID:
        return parse_offset_id(call, partial->offsetid, &options->start_after);
    case ALLUXIO__GRPC__FILE__LIST_STATUS_PARTIAL_POPTIONS__OFFSET_TYPE_START_AFTER:
        return parse_start_after(call, text_or_empty(partial->startafter), &options->start_after);
    case ALLUXIO__GRPC__FILE__LIST_STATUS_PARTIAL_POPTIONS__OFFSET_TYPE_OFFSET_COUNT:
        options->skip = partial->offsetcount < 0 ? 0 : (uint64_t)partial->offsetcount;
        return true;
    default:
        return true;
    }
}

static void partial_fill(struct fs_call *call, struct lister *lister, bool recursive)
{
    const Alluxio__Grpc__File__ListStatusPartialPOptions *partial =
        ((const struct partial *)call->state)->options;
    Alluxio__Grpc__File__ListStatusPartialPResponse tail =
        ALLUXIO__GRPC__FILE__LIST_STATUS_PARTIAL_PRESPONSE__INIT;
    size_t batch =
        partial != NULL && partial->batchsize > 0 ? (size_t)partial->batchsize : SIZE_MAX;
    struct buf out = {0}, beyond = {0};
    uint8_t packed[64];
    size_t items = 0;
    bool end = false;
    enum alx_code code =
        lister_fill(lister, 0x0A, batch, LIMIT_MESSAGE_BYTES / 2, &out, &items, &end, &call->err);

    if (code == ALX_OK && !end) { /* check whether another entry follows */
        code = lister_fill(lister, 0x0A, 1, 1, &beyond, &items, &end, &call->err);
        end = items == 0;
    }
    buf_deinit(&beyond);
    tail.has_istruncated = tail.has_filecount = 1;
    tail.istruncated = !end;
    tail.filecount = recursive ? -1 : (int64_t)lister_child_count(lister);
    if (code == ALX_OK &&
        !buf_append(&out, packed,
                    alluxio__grpc__file__list_status_partial_presponse__pack(&tail, packed))) {
        code = alx_fail(&call->err, ALX_RESOURCE_EXHAUSTED, "out of memory for a listing");
    }
    lister_free(lister);
    if (code == ALX_OK) {
        fs_reply_bytes(call,
                       (struct rpc_bytes){.data = out.data, .length_bytes = out.length_bytes});
    } else {
        fs_fail(call);
    }
    buf_deinit(&out);
}

static void partial_list(struct fs_call *call)
{
    struct lister_options options;
    struct lister *lister;

    if (!parse_partial(call, &options)) {
        return;
    }
    switch (fs_new_lister(call, &options, &lister)) {
    case ALX_OK:
        partial_fill(call, lister, options.recursive);
        return;
    case ALX_ABORTED:
        fs_restart(call); /* with the current path */
        return;
    default:
        fs_fail(call);
    }
}

static void partial_fresh(struct fs_call *call)
{
    const Alluxio__Grpc__File__ListStatusPartialPOptions *partial =
        ((const struct partial *)call->state)->options;

    if (partial != NULL && partial->batchsize > 0 && partial->batchsize <= 1000 &&
        !namespace_is_on_disk(call->master->ns)) {
        partial_list(call);
    } else {
        fs_run_in(call, call->master->lists, partial_list);
    }
}

static void partial_begin(struct fs_call *call, const char *path, struct partial asked)
{
    struct partial *state = fs_new_state(call, sizeof(*state));

    if (state != NULL) {
        *state = asked;
        fs_list_fresh(call, path, asked.options == NULL ? NULL : asked.options->options, NULL,
                      partial_fresh);
    }
}

void fs_list_status_partial(struct fs_call *call)
{
    const Alluxio__Grpc__File__ListStatusPartialPRequest *request = call->request;

    partial_begin(call, request->path, (struct partial){.options = request->options});
}

/* For this long, a continued listing detects that its directory vanished from the UFS. */
#define TORN_MS 3600000

void fs_list_directory(struct fs_call *call)
{
    const Alluxd__Posix__ListDirectoryPRequest *request = call->request;
    struct namespace *ns = call->master->ns;
    struct mount_view mount;
    char path[PATH_BUFFER_BYTES];

    namespace_rdlock(ns);
    enum alx_code code = fs_path_of_id(call, (uint64_t)request->directory_id, path);
    bool mounted = !request->has_mount_id || namespace_mount(ns, request->mount_id, &mount);
    bool torn = namespace_was_unloaded(ns, (uint64_t)request->directory_id,
                                       clock_wall_ms(call->master->clock) - TORN_MS);
    namespace_rdunlock(ns);
    if (code == ALX_PERMISSION_DENIED) {
        fs_fail(call);
        return;
    }
    if (code == ALX_OK) {
        partial_begin(call, path,
                      (struct partial){.directory_id = (uint64_t)request->directory_id,
                                       .options = request->options});
        return;
    }
    /* Avoid ENOENT if entries may remain: programs treat it as the end of the directory. */
    fs_fail_with(call, mounted && !torn ? ALX_NOT_FOUND : ALX_FAILED_PRECONDITION, "%s",
                 !mounted ? "the UFS of the directory was unmounted"
                 : torn   ? "the directory was removed, or renamed in its under file system"
                          : "the directory was removed");
}
