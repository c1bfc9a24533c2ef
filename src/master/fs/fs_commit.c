/* CommitFile: completes, in one journal entry, a file whose blocks are all on one worker. */
#include "master/fs/fs_delegate.h"
#include "master/fs/fs_service.h"

#include <inttypes.h>
#include <string.h>

#include "common/base/ids.h"
#include "common/base/times.h"
#include "master/persist/persist.h"

#define BLOCKS_AT_ONCE 1000u /* most blocks to register on the network loop */

bool fs_is_blacklisted(const struct fs_call *call)
{
    size_t count;
    const char *const *parts =
        conf_list(call->master->conf, CONF_ALLUXIO_MASTER_PERSISTENCE_BLACKLIST, &count);

    for (size_t i = 0; i < count; i++) {
        if (parts[i][0] != '\0' && strstr(call->path, parts[i]) != NULL) {
            return true;
        }
    }
    return false;
}

/* Report success even if the file was replaced or removed since. On NOT_FOUND the writer would
 * merge its data into the newer file again. */
static void reply_committed(struct fs_call *call)
{
    const Alluxd__Posix__CommitFilePRequest *request = call->request;

    if (!fs_reply_file_info_of(call, (uint64_t)request->file_id)) {
        fs_reply_empty(call);
    }
}

static void file_committed(struct fs_call *call)
{
    const Alluxd__Posix__CommitFilePRequest *request = call->request;
    struct inode_view inode;
    uint64_t directory_id = 0;

    fs_count(FS_FILES_COMPLETED, 1);
    if (request->async_persist) {
        persist_kick(call->master->persist);
    }
    if (request->delegation != NULL) {
        namespace_rdlock(call->master->ns);
        if (namespace_get(call->master->ns, (uint64_t)request->file_id, &inode)) {
            directory_id = inode.parent_id;
        }
        namespace_rdunlock(call->master->ns);
    }
    fs_delegate(call, directory_id, fs_client_of(request->operation_id), request->delegation,
                reply_committed);
}

enum alx_code fs_check_commit(struct fs_call *call, const Alluxd__Posix__CommitFilePRequest *commit,
                              int64_t file_id)
{
    return commit->length < 0 || (uint64_t)commit->length > LIMIT_FILE_BYTES || file_id < 0 ||
                   !id_is_file((uint64_t)file_id)
               ? alx_fail(&call->err, ALX_INVALID_ARGUMENT,
                          "file %" PRId64 " committed with length %" PRId64, file_id,
                          commit->length)
               : ALX_OK;
}

struct locating {
    struct fs_blocks blocks;
    uint64_t count;
    fs_step_fn next;
};

static void register_blocks(struct fs_call *call)
{
    const struct locating *locating = call->locating;
    const Alluxd__Posix__CommitFilePRequest *request = locating->blocks.commit;
    uint64_t container = id_container((uint64_t)locating->blocks.file_id);

    for (uint64_t i = 0; i < locating->count; i++) {
        struct block_commit commit = {
            .worker_id = request->worker_id,
            .block_id = id_block(container, (uint32_t)i),
            .tier_alias = request->tier_alias,
            .medium_type = request->medium_type,
            .used_bytes_on_tier = -1,
        };
        enum alx_code code = block_master_commit(call->master->blocks, &commit, &call->err);

        if (code == ALX_NOT_FOUND) {
            /* The worker has not yet registered with this new leader. Make the client retry. */
            code = call->err.code = ALX_UNAVAILABLE;
        }
        if (code != ALX_OK) {
            fs_fail(call);
            return;
        }
    }
    locating->next(call);
}

void fs_locate_blocks(struct fs_call *call, struct fs_blocks blocks, fs_step_fn next)
{
    uint64_t length = (uint64_t)blocks.commit->length;
    struct locating *locating = arena_alloc(call->arena, sizeof(*locating));

    if (locating == NULL) {
        fs_fail_memory(call);
        return;
    }
    *locating = (struct locating){.blocks = blocks,
                                  .count = (length + blocks.block_bytes - 1) / blocks.block_bytes,
                                  .next = next};
    call->locating = locating;
    if (locating->count >= LIMIT_BLOCKS_PER_FILE) {
        fs_fail_with(call, ALX_INVALID_ARGUMENT,
                     "%" PRIu64 " bytes in blocks of %" PRIu64 ": a file has less than %u blocks",
                     length, blocks.block_bytes, LIMIT_BLOCKS_PER_FILE);
    } else if (locating->count > BLOCKS_AT_ONCE) {
        fs_run_in(call, call->master->lists, register_blocks);
    } else {
        register_blocks(call);
    }
}

void fs_fill_commit(const struct fs_call *call, const Alluxd__Posix__CommitFilePRequest *commit,
                    int64_t now_ms, Alluxd__Journal__CompleteFile *out)
{
    bool later = commit->async_persist && !fs_is_blacklisted(call);

    alluxd__journal__complete_file__init(out);
    out->has_file_id = out->has_length_bytes = 1;
    out->file_id = (uint64_t)commit->file_id;
    out->length_bytes = (uint64_t)commit->length;
    out->has_modification_ms = out->has_modification_rest_ns = 1;
    out->modification_ms = now_ms;
    if (commit->has_modification_time_ms) {
        out->modification_ms = commit->modification_time_ms;
        out->modification_rest_ns = commit->modification_time_rest_ns % TIMES_MS_NS;
    }
    out->has_access_ms = out->has_access_rest_ns = 1;
    out->access_ms = out->modification_ms;
    out->access_rest_ns = out->modification_rest_ns;
    if (commit->has_access_time_ms) {
        out->access_ms = commit->access_time_ms;
        out->access_rest_ns = commit->access_time_rest_ns % TIMES_MS_NS;
    }
    out->has_change_ms = 1;
    out->change_ms = commit->times_set ? now_ms : out->modification_ms;
    out->has_unsent = out->unsent = commit->unsent;
    if (later || commit->unsent) {
        out->has_persistence = 1;
        out->persistence = later ? ALLUXD__JOURNAL__PERSISTENCE__TO_BE_PERSISTED
                                 : ALLUXD__JOURNAL__PERSISTENCE__NOT_PERSISTED;
        out->has_persist_after_ms = commit->persist_wait_ms > 0;
        out->persist_after_ms = now_ms + commit->persist_wait_ms;
    }
}

static void propose_commit(struct fs_call *call)
{
    const Alluxd__Posix__CommitFilePRequest *request = call->request;
    Alluxd__Journal__Command command =
        fs_command(call, ALLUXD__JOURNAL__COMMAND__CHANGE_COMPLETE_FILE,
                   fs_common_of(call, request->operation_id));
    Alluxd__Journal__CompleteFile change;

    fs_fill_commit(call, request, command.wall_ms, &change);
    command.complete_file = &change;
    fs_propose(call, &command, file_committed);
}

void fs_begin_commit(struct fs_call *call, const Alluxd__Posix__CommitFilePRequest *commit,
                     const Alluxio__Grpc__File__FsOpPId *operation, struct fs_commit_steps steps)
{
    struct master *master = call->master;
    struct namespace_lookup lookup = {0};
    char path[PATH_BUFFER_BYTES] = "";
    enum alx_code code;
    bool done;

    if (fs_check_commit(call, commit, commit->file_id) != ALX_OK) {
        fs_fail(call);
        return;
    }
    namespace_rdlock(master->ns);
    done = operation != NULL &&
           namespace_operation_done(master->ns, (uint64_t)operation->mostsignificantbits,
                                    (uint64_t)operation->leastsignificantbits, NULL);
    /* Also for a repeated request: its reply describes the file. */
    code = fs_path_of_id(call, (uint64_t)commit->file_id, path);
    if (code == ALX_OK && !done) {
        call->path = arena_strdup(call->arena, path);
        code = call->path != NULL ? fs_lookup_rewritable(call, path, &lookup)
                                  : alx_fail(&call->err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    namespace_rdunlock(master->ns);
    if (done && code != ALX_PERMISSION_DENIED) {
        alx_error_clear(&call->err);
        steps.repeated(call);
    } else if (code != ALX_OK) {
        fs_fail(call);
    } else if (lookup.inode.completed) {
        fs_fail_with(call, ALX_ALREADY_EXISTS, "File %.300s has already been completed.",
                     call->path);
    } else {
        fs_locate_blocks(call,
                         (struct fs_blocks){.commit = commit,
                                            .file_id = commit->file_id,
                                            .block_bytes = lookup.inode.block_bytes},
                         steps.next);
    }
}

void fs_commit_file(struct fs_call *call)
{
    const Alluxd__Posix__CommitFilePRequest *request = call->request;

    fs_begin_commit(call, request, request->operation_id,
                    (struct fs_commit_steps){.next = propose_commit, .repeated = file_committed});
}
