/* Calls on a file between its creation and deletion. A Java client allocates each block
 * (GetNewBlockIdForFile) and writes it to a worker. CompleteFile makes the file readable, with the
 * length of its committed blocks, or of the UFS file after a write-through. Later the file may be
 * persisted (ScheduleAsyncPersistence) or evicted from the cache (Free). */
#include "master/fs/fs_service.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/ids.h"
#include "master/metastore/id_stack.h"
#include "master/persist/persist.h"

/* --- GetNewBlockIdForFile --- */

static void block_added(struct fs_call *call)
{
    Alluxio__Grpc__File__GetNewBlockIdForFilePResponse reply =
        ALLUXIO__GRPC__FILE__GET_NEW_BLOCK_ID_FOR_FILE_PRESPONSE__INIT;

    fs_count(FS_NEW_BLOCKS_GOT, 1);
    reply.has_id = 1;
    reply.id = (int64_t)call->result.id;
    fs_reply(call, &reply.base);
}

/* Look up the file at call->path and check write permission. Under the lock. */
static enum alx_code look_up_file(struct fs_call *call, struct namespace_lookup *out)
{
    enum alx_code code = fs_lookup(call, call->path, out);

    if (code == ALX_OK && out->inode.directory) {
        code = alx_fail_posix(&call->err, ALX_NOT_FOUND, EISDIR, "Path \"%.400s\" must be a file.",
                              call->path);
    }
    return code == ALX_OK ? fs_check_rewritable(call, &out->inode, call->path) : code;
}

static void propose_block(struct fs_call *call, uint64_t file_id,
                          const Alluxio__Grpc__File__FileSystemMasterCommonPOptions *common)
{
    Alluxd__Journal__Command command =
        fs_command(call, ALLUXD__JOURNAL__COMMAND__CHANGE_ADD_BLOCK, common);
    Alluxd__Journal__AddBlock add = ALLUXD__JOURNAL__ADD_BLOCK__INIT;

    add.has_file_id = 1;
    add.file_id = file_id;
    command.add_block = &add;
    fs_propose(call, &command, block_added);
}

void fs_get_new_block_id(struct fs_call *call)
{
    const Alluxio__Grpc__File__GetNewBlockIdForFilePRequest *request = call->request;
    struct namespace_lookup found;

    if (!fs_parse_path(call, request->path, &call->path)) {
        return;
    }
    namespace_rdlock(call->master->ns);
    enum alx_code code = look_up_file(call, &found);
    namespace_rdunlock(call->master->ns);
    if (code != ALX_OK) {
        fs_fail(call);
        return;
    }
    propose_block(call, found.inode.id,
                  request->options == NULL ? NULL : request->options->commonoptions);
}

void fs_add_block(struct fs_call *call)
{
    const Alluxd__Posix__AddBlockPRequest *request = call->request;
    struct namespace_lookup found;
    char path[PATH_BUFFER_BYTES];

    namespace_rdlock(call->master->ns);
    enum alx_code code = fs_path_of_id(call, (uint64_t)request->file_id, path);
    bool there = code != ALX_NOT_FOUND;
    if (code == ALX_OK) {
        code = fs_lookup_rewritable(call, path, &found);
    }
    namespace_rdunlock(call->master->ns);
    if (!there) {
        fs_fail_not_written(call, (uint64_t)request->file_id);
    } else if (code != ALX_OK) {
        fs_fail(call);
    } else {
        propose_block(call, (uint64_t)request->file_id, fs_common_of(call, request->operation_id));
    }
}

/* --- CompleteFile --- */

struct complete {
    struct fs_written written; /* must be first, for fs_complete_written() */
    bool persisted;
    int64_t persist_wait_ms; /* < 0: not persisted automatically */
    bool async;
};

static void completed(struct fs_call *call)
{
    const struct complete *complete = call->state;

    fs_count(FS_FILES_COMPLETED, 1);
    if (complete->async) {
        persist_kick(call->master->persist);
    }
    fs_reply_empty(call);
}

static void propose_complete(struct fs_call *call)
{
    const struct complete *complete = call->state;
    Alluxd__Journal__Command command =
        fs_command(call, ALLUXD__JOURNAL__COMMAND__CHANGE_COMPLETE_FILE, complete->written.common);
    Alluxd__Journal__CompleteFile change = ALLUXD__JOURNAL__COMPLETE_FILE__INIT;

    change.has_file_id = 1;
    change.file_id = complete->written.file_id;
    if (complete->async) {
        change.has_persistence = 1;
        change.persistence = ALLUXD__JOURNAL__PERSISTENCE__TO_BE_PERSISTED;
        change.has_persist_after_ms = complete->persist_wait_ms > 0;
        change.persist_after_ms = command.wall_ms + complete->persist_wait_ms;
    }
    command.complete_file = &change;
    fs_propose(call, &command, completed);
}

static bool parse_complete(struct fs_call *call, struct complete *complete)
{
    const Alluxio__Grpc__File__CompleteFilePRequest *request = call->request;
    const Alluxio__Grpc__File__CompleteFilePOptions *options = request->options;

    complete->persist_wait_ms = -1;
    if (options == NULL) {
        return true;
    }
    if (options->has_ufslength) {
        if (options->ufslength < 0 || (uint64_t)options->ufslength > LIMIT_FILE_BYTES) {
            (void)alx_fail(&call->err, ALX_INVALID_ARGUMENT, "ufsLength %" PRId64 " of %.300s",
                           options->ufslength, call->path);
            return false;
        }
        complete->written.has_length = true;
        complete->written.length_bytes = (uint64_t)options->ufslength;
    }
    complete->written.common = options->commonoptions;
    if (options->asyncpersistoptions != NULL) {
        complete->persist_wait_ms = options->asyncpersistoptions->persistencewaittime;
    }
    return true;
}

/* Under the lock. */
static enum alx_code check_complete(struct fs_call *call, struct complete *complete)
{
    struct namespace_lookup found;
    enum alx_code code = look_up_file(call, &found);

    if (code != ALX_OK) {
        return code;
    }
    if (found.inode.completed) {
        return alx_fail(&call->err, ALX_ALREADY_EXISTS, "File %.300s has already been completed.",
                        call->path);
    }
    complete->written.file_id = found.inode.id;
    /* Without a UFS copy, the committed blocks determine the length. */
    complete->persisted = found.inode.persistence == INODE_PERSISTED;
    complete->async =
        !complete->persisted && complete->persist_wait_ms >= 0 && !fs_is_blacklisted(call);
    return ALX_OK;
}

/* Resolve the path to complete. After a write-through, the worker returns the file id to the
 * writer. Alluxd clients and Alluxio clients since 2.9.3 pass it on, so a rename in between is
 * harmless. Alluxio 2.9.0 to 2.9.2 send only the path. */
static bool resolve_written_path(struct fs_call *call)
{
    const Alluxio__Grpc__File__CompleteFilePRequest *request = call->request;
    const char *text = request->options == NULL ? NULL : request->options->contenthash;
    char path[PATH_BUFFER_BYTES];
    uint64_t file_id;
    enum alx_code code;
    bool repeated;

    if (text == NULL || sscanf(text, ID_WRITTEN, &file_id) != 1) {
        return fs_parse_path(call, request->path, &call->path);
    }
    namespace_rdlock(call->master->ns);
    code = fs_path_of_id(call, file_id, path);
    repeated = code != ALX_OK && fs_done_before(call, request->options->commonoptions);
    namespace_rdunlock(call->master->ns);
    if (code == ALX_OK) {
        return fs_parse_path(call, path, &call->path);
    }
    if (repeated) { /* a retry; the file was removed or replaced since */
        fs_reply_empty(call);
    } else if (code == ALX_NOT_FOUND) {
        fs_fail_not_written(call, file_id);
    } else {
        fs_fail(call);
    }
    return false;
}

void fs_complete_file(struct fs_call *call)
{
    const Alluxio__Grpc__File__CompleteFilePRequest *request = call->request;
    struct complete *complete = fs_new_state(call, sizeof(*complete));

    if (complete == NULL || !resolve_written_path(call)) {
        return;
    }
    if (!parse_complete(call, complete)) {
        fs_fail(call);
        return;
    }
    namespace_rdlock(call->master->ns);
    bool repeated =
        fs_done_before(call, request->options == NULL ? NULL : request->options->commonoptions);
    enum alx_code code = repeated ? ALX_OK : check_complete(call, complete);
    namespace_rdunlock(call->master->ns);
    if (code != ALX_OK) {
        fs_fail(call);
    } else if (repeated) {
        fs_reply_empty(call);
    } else if (!complete->persisted) {
        propose_complete(call);
    } else if (!call->changing) {
        fs_lock_paths(call, call->path, NULL, fs_complete_file);
    } else if (strcmp(call->path, call->change.path) != 0) { /* renamed while this call waited */
        fs_restart(call);
    } else {
        fs_run_on_mount(call, call->path, true, fs_complete_written);
    }
}

/* --- ScheduleAsyncPersistence --- */

static void scheduled(struct fs_call *call)
{
    persist_kick(call->master->persist);
    fs_reply_empty(call);
}

struct scheduling {
    uint64_t id;
    bool persisted, refuses; /* refuses: the UFS can report missing write access up front */
};

static void schedule(struct fs_call *call)
{
    const Alluxio__Grpc__File__ScheduleAsyncPersistencePRequest *request = call->request;
    struct scheduling *scheduling = call->state;
    Alluxd__Journal__Command command =
        fs_command(call, ALLUXD__JOURNAL__COMMAND__CHANGE_SET_ATTRIBUTES, NULL);
    Alluxd__Journal__SetAttributes set = ALLUXD__JOURNAL__SET_ATTRIBUTES__INIT;
    int64_t wait_ms = request->options != NULL ? request->options->persistencewaittime : 0;

    set.n_ids = 1;
    set.ids = &scheduling->id;
    set.has_persistence = 1;
    set.persistence = ALLUXD__JOURNAL__PERSISTENCE__TO_BE_PERSISTED;
    set.has_persist_after_ms = 1;
    set.persist_after_ms = wait_ms > 0 ? command.wall_ms + wait_ms : 0;
    command.set_attributes = &set;
    fs_propose(call, &command, scheduled);
}

/* Fail now if the UFS is not writable, or the file and its user would wait forever. */
static void schedule_unless_refused(struct fs_call *call)
{
    if (ufs_check_writable(call->ufs, call->ufs_path, &call->err) == ALX_PERMISSION_DENIED) {
        fs_fail(call);
        return;
    }
    alx_error_clear(&call->err);
    schedule(call);
}

static enum alx_code check_scheduled(struct fs_call *call, struct scheduling *scheduling)
{
    struct namespace_lookup found;
    enum alx_code code = fs_lookup_for(call, call->path, PERMISSION_WRITE, &found);

    if (code == ALX_OK) {
        code = fs_check_writable_mount(call, &found.mount, call->path);
    }
    if (code == ALX_OK && !found.inode.directory && !found.inode.completed) {
        code = alx_fail(&call->err, ALX_INVALID_ARGUMENT,
                        "Cannot persist an incomplete Alluxio file: %.300s", call->path);
    }
    if (code == ALX_OK) {
        const struct ufs_capabilities *can = ufs_capabilities_of_uri(found.mount.ufs_uri);

        scheduling->id = found.inode.id;
        scheduling->persisted = found.inode.persistence == INODE_PERSISTED;
        scheduling->refuses = can != NULL && can->refuses;
    }
    return code;
}

static void schedule_fresh(struct fs_call *call)
{
    struct scheduling *scheduling = fs_new_state(call, sizeof(*scheduling));

    if (scheduling == NULL) {
        return;
    }
    namespace_rdlock(call->master->ns);
    enum alx_code code = check_scheduled(call, scheduling);
    namespace_rdunlock(call->master->ns);
    if (code != ALX_OK) {
        fs_fail(call);
    } else if (scheduling->persisted) {
        fs_reply_empty(call);
    } else if (scheduling->refuses) {
        fs_run_on_mount(call, call->path, true, schedule_unless_refused);
    } else {
        schedule(call);
    }
}

void fs_schedule_async_persistence(struct fs_call *call)
{
    const Alluxio__Grpc__File__ScheduleAsyncPersistencePRequest *request = call->request;

    if (fs_parse_path(call, request->path, &call->path)) {
        fs_freshen(call, call->path, fs_freshness_of(call, SYNC_SELF, NULL, NULL), schedule_fresh);
    }
}

/* --- Free --- */

#define FREE_PAGE 256u

struct freeing {
    bool forced;
    bool check;                  /* only verify that nothing is cached */
    struct id_stack directories; /* still to be visited */
    struct id_stack unpin;       /* pinned ones, to be unpinned when forced */
};

/* Return the name of @inode for messages. @buffer: PATH_BUFFER_BYTES. Under the lock. */
static const char *path_or_name(const struct fs_call *call, const struct inode_view *inode,
                                char *buffer)
{
    return namespace_path(call->master->ns, inode->id, buffer) ? buffer : inode->name;
}

/* Under the lock. */
static enum alx_code check_free(struct fs_call *call, const struct inode_view *file)
{
    char path[PATH_BUFFER_BYTES];

    if (file->persistence != INODE_PERSISTED /* created since */ ||
        block_master_is_free(call->master->blocks, file->id, file->block_count)) {
        return ALX_OK;
    }
    return alx_fail(&call->err, ALX_FAILED_PRECONDITION,
                    "%.300s is still cached: it is being read, or a worker is unavailable",
                    path_or_name(call, file, path));
}

/* Free one inode, or return why it cannot be freed. Under the lock. */
static enum alx_code free_inode(struct fs_call *call, struct freeing *freeing,
                                const struct inode_view *inode)
{
    char path[PATH_BUFFER_BYTES];

    if (inode->pinned && !freeing->check) {
        if (!freeing->forced) {
            return alx_fail(&call->err, ALX_UNKNOWN,
                            "Cannot free file %.200s which is pinned. Please unpin it first or set "
                            "the \"forced\" flag of free operation to true",
                            path_or_name(call, inode, path));
        }
        id_stack_push(&freeing->unpin, inode->id);
    }
    if (inode->directory) {
        id_stack_push(&freeing->directories, inode->id);
        return ALX_OK;
    }
    if (inode->link) {
        return ALX_OK; /* links have no blocks */
    }
    if (freeing->check) {
        return check_free(call, inode);
    }
    if (inode->persistence != INODE_PERSISTED) {
        return alx_fail(&call->err, ALX_UNKNOWN, "Cannot free file %.200s which is not persisted",
                        path_or_name(call, inode, path));
    }
    block_master_free_everywhere(call->master->blocks, inode->id, inode->block_count);
    return ALX_OK;
}

static enum alx_code free_children(struct fs_call *call, struct freeing *freeing, uint64_t id)
{
    struct inode_view views[FREE_PAGE];
    char after[LIMIT_NAME_BYTES + 1] = "";
    enum alx_code code = ALX_OK;
    size_t count;

    do {
        namespace_rdlock(call->master->ns);
        count = namespace_next_children(call->master->ns, id, after, views, FREE_PAGE);
        for (size_t i = 0; code == ALX_OK && i < count; i++) {
            code = free_inode(call, freeing, &views[i]);
        }
        namespace_rdunlock(call->master->ns);
    } while (code == ALX_OK && count == FREE_PAGE);
    return code;
}

static enum alx_code unpin(struct fs_call *call, struct freeing *freeing)
{
    Alluxd__Journal__SetAttributes set = ALLUXD__JOURNAL__SET_ATTRIBUTES__INIT;
    enum alx_code code = ALX_OK;

    for (size_t at = 0; code == ALX_OK && at < freeing->unpin.count; at += set.n_ids) {
        set.n_ids = freeing->unpin.count - at < 1000 ? freeing->unpin.count - at : 1000;
        set.ids = freeing->unpin.ids + at;
        set.has_pinned = 1;
        set.pinned = 0;
        code = master_set_attributes(call->master, &set, &call->err);
    }
    return code;
}

static void free_tree(struct fs_call *call)
{
    const Alluxio__Grpc__File__FreePRequest *request = call->request;
    struct freeing freeing = {.forced = request->options != NULL && request->options->forced,
                              .check = request->options != NULL && request->options->check};
    bool recursive = request->options != NULL && request->options->recursive;
    struct namespace_lookup found;
    uint64_t id;

    namespace_rdlock(call->master->ns);
    enum alx_code code = fs_lookup_for(call, call->path, PERMISSION_READ, &found);
    if (code == ALX_OK && found.inode.directory && found.inode.length_bytes > 0 && !recursive) {
        code = alx_fail(&call->err, ALX_UNKNOWN,
                        "Cannot free directory %.300s which is not empty. Please set the "
                        "\"recursive\" flag of free operation to true",
                        call->path);
    }
    if (code == ALX_OK) {
        code = free_inode(call, &freeing, &found.inode);
    }
    namespace_rdunlock(call->master->ns);
    while (code == ALX_OK && id_stack_pop(&freeing.directories, &id)) {
        code = free_children(call, &freeing, id);
    }
    code = id_stack_close(&freeing.directories, code, &call->err);
    if (code == ALX_OK && !freeing.unpin.failed) {
        code = unpin(call, &freeing);
    }
    code = id_stack_close(&freeing.unpin, code, &call->err);
    fs_count(FS_FILES_FREED, code == ALX_OK && !freeing.check);
    fs_finish(call, code, NULL);
}

static void free_fresh(struct fs_call *call)
{
    fs_run_in(call, call->master->lists, free_tree);
}

void fs_free(struct fs_call *call)
{
    const Alluxio__Grpc__File__FreePRequest *request = call->request;

    if (fs_parse_path(call, request->path, &call->path)) {
        fs_freshen(call, call->path,
                   fs_freshness_of(
                       call, SYNC_SELF,
                       request->options == NULL ? NULL : request->options->commonoptions, NULL),
                   free_fresh);
    }
}
