/* What a mount was writing when it died. On a local disk that would still be there, and so it is here: the worker
 * completes the file with what has arrived. Others have waited for nothing meanwhile. Who has emptied the file made
 * another one of it, and then there is nothing to complete. Who has appended to it made a newer content of it: what the
 * dead one wrote then gets its place before that, as it would have had when he closed the file.
 *
 * What he wrote to a file that was there before lies beside it, and has been written whole once he has synced it
 * (CACHE_HANDLE_KEEP). Then it takes the place of the old content, unless others have changed that.
 *
 * Only for a client that has said so (CACHE_HANDLE_RECOVERABLE), and whose process is gone. A process in another container cannot
 * be seen: then the master tells whether it still hears the client. So it does where the worker ended, too, alone or with
 * the whole host: the next worker finds the private files.
 *
 * Who lives has the descriptor still. He comes back for his lease (CACHE_HANDLE_RECLAIM), or sends the file by another worker. If
 * he lets go of it, and has not completed it, he has given up, and it is completed for him as well. */
#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "alluxd/posix.pb-c.h"
#include "common/base/clock.h"
#include "common/base/fingerprint.h"
#include "common/base/io.h"
#include "common/base/log.h"
#include "common/base/path.h"
#include "common/base/random.h"
#include "common/base/times.h"
#include "worker/local/cache_handle_internal.h"
#include "worker/rpc/copy.h"
#include "worker/tasks/content.h"

#define HEARD_MAX_MS 5000u /* who is heard for so long after he hung up lives */
#define HEARD_PAUSE_MS 500
#define SILENT_TIMES 2u    /* one that is merely slow is heard again */
#define HELD_MAX_MS 30000u /* who has not come back by then is looked after again later */
#define TRY_MAX_MS 300000u /* others change the file all the time */
#define TRY_PAUSE_MS 100
#define TRY_DOUBLINGS_MAX 3u
#define PERSIST_WAIT_MS 300 /* by then the file has its name */
#define PATH_LOCK_MS 10000u /* in which nobody else changes it */
#define ORPHANS_AT_ONCE 64u /* of an earlier worker, or of who has not come back for a while */

struct orphan {
    struct cache_handle_server *server;
    struct cache_handle_recovery *left;
    struct staging_file *staging; /* or */
    struct cache_file *file;      /* a use: it was committed, and the master perhaps not told yet */
    struct file_facts facts;
    bool unpersisted, cached_only;
    bool inherited;    /* from an earlier worker */
    uint64_t since_ms; /* the client has hung up */
    int process;       /* -1: it is gone, or cannot be seen */
    bool unseen;
    bool restored;  /* see restore_ufs_version() */
    bool undecided; /* it waits for him, or for the next worker */
    /* Under server->lock. */
    struct list_node link; /* in server->orphans, until something is done with it */
    atomic_bool taken_back;
    struct pool_job job;
};

/* The process at the other end. */
static void find_process(struct orphan *orphan, int socket)
{
    struct ucred peer = {0};
    socklen_t bytes = sizeof(peer);

    orphan->process = -1;
    orphan->unseen =
        getsockopt(socket, SOL_SOCKET, SO_PEERCRED, &peer, &bytes) != 0 || peer.pid <= 0;
    if (!orphan->unseen) {
        orphan->process = (int)syscall(SYS_pidfd_open, peer.pid, 0);
        orphan->unseen = orphan->process < 0 && errno != ESRCH;
    }
}

/* He may have left many files: the first of them finds it out for all. False: nobody has found it out. */
static bool get_cached_liveness(const struct orphan *orphan, bool *out_silent)
{
    struct cache_handle_server *server = orphan->server;
    struct cache_handle_client_seen seen;

    (void)pthread_mutex_lock(&server->lock);
    seen = server->seen;
    (void)pthread_mutex_unlock(&server->lock);
    *out_silent = !seen.heard;
    return seen.client_id == orphan->left->client_id &&
           seen.at_ms >= orphan->since_ms + (seen.heard ? HEARD_MAX_MS : 0);
}

/* A master that is away says nothing; nor does it know a worker's files before that has registered. */
static bool query_liveness(const struct orphan *orphan, bool *out_heard)
{
    struct master_client *master = orphan->server->worker->master;
    struct alx_error ignored; /* it is asked again */

    return master_client_worker_id(master) != 0 &&
           master_client_find_client(master, orphan->left->client_id, out_heard, &ignored) ==
               ALX_OK;
}

static bool is_silent(const struct orphan *orphan)
{
    const struct timespec pause = {.tv_nsec = HEARD_PAUSE_MS * 1000000};
    struct cache_handle_server *server = orphan->server;
    unsigned silent_times = 0;
    bool silent = false, heard;

    while (!get_cached_liveness(orphan, &silent)) {
        uint64_t now_ms = clock_mono_ms(clock_real());

        if (atomic_load(&server->stopping)) {
            return false;
        }
        if (!query_liveness(orphan, &heard)) {
            if (atomic_load(&server->worker->leaving)) {
                return false; /* who stops the cluster has stopped the master first */
            }
            silent_times = 0;
        } else if (heard ? now_ms >= orphan->since_ms + HEARD_MAX_MS
                         : ++silent_times == SILENT_TIMES) {
            (void)pthread_mutex_lock(&server->lock);
            server->seen = (struct cache_handle_client_seen){
                .client_id = orphan->left->client_id, .heard = heard, .at_ms = now_ms};
            (void)pthread_mutex_unlock(&server->lock);
            return !heard;
        } else if (heard) {
            silent_times = 0;
        }
        (void)nanosleep(&pause, NULL); /* woken early it only asks earlier */
    }
    return silent;
}

/* Did the master not answer? Then nothing is decided. */
static bool is_undecided(enum alx_code code)
{
    return code == ALX_UNAVAILABLE || code == ALX_DEADLINE_EXCEEDED;
}

/* Under server->lock: else he could take it back meanwhile. */
static bool is_held(struct orphan *orphan, bool unsure)
{
    struct cache_handle_server *server = orphan->server;
    bool held = unsure;

    (void)pthread_mutex_lock(&server->lock);
    if (orphan->taken_back) {
        held = true;
    } else if (orphan->staging != NULL) {
        held = staging_is_held(orphan->staging, unsure);
    }
    (void)pthread_mutex_unlock(&server->lock);
    return held;
}

/* Who is cut off from the master, or stands still, is silent, too. But he has the file open, and goes on writing it. So
 * it is with a program that writes on past a dead mount, as the kernel lets it. @unsure: does he live where nobody can
 * tell whether he has it open? */
static bool wait_until_closed(struct orphan *orphan, bool unsure)
{
    struct pollfd died = {.fd = orphan->process, .events = POLLIN};
    const struct cache_handle_server *server = orphan->server;
    uint64_t end_ms = orphan->since_ms + HELD_MAX_MS;

    while (is_held(orphan, unsure)) {
        if (orphan->taken_back || atomic_load(&server->stopping) ||
            atomic_load(&server->worker->leaving) || clock_mono_ms(clock_real()) >= end_ms) {
            orphan->undecided = true;
            return false;
        }
        if (poll(&died, 1, HEARD_PAUSE_MS) == 1) { /* without a process it only waits */
            return true;
        }
    }
    return true;
}

static bool has_died(struct orphan *orphan)
{
    if (!is_held(orphan, true)) {
        return true; /* nobody has it: he will write no more */
    }
    return orphan->unseen
               ? orphan->left->client_id != 0 && wait_until_closed(orphan, !is_silent(orphan))
               : orphan->process < 0 || wait_until_closed(orphan, true);
}

/* Who lives, and has let go of a file, has perhaps written it anew: that is not to be joined with it. */
static bool has_ended(const struct orphan *orphan)
{
    struct pollfd died = {.fd = orphan->process, .events = POLLIN};
    uint64_t end_ms = clock_mono_ms(clock_real()) + HELD_MAX_MS;

    if (orphan->unseen) {
        return is_silent(orphan);
    }
    while (orphan->process >= 0 && poll(&died, 1, HEARD_PAUSE_MS) != 1) {
        if (atomic_load(&orphan->server->stopping) || clock_mono_ms(clock_real()) >= end_ms) {
            return false;
        }
    }
    return true;
}

/* From now on he comes too late. False: he was here. */
static bool claim_orphan(struct orphan *orphan)
{
    struct cache_handle_server *server = orphan->server;

    (void)pthread_mutex_lock(&server->lock);
    list_remove(&orphan->link);
    (void)pthread_mutex_unlock(&server->lock);
    return !orphan->taken_back;
}

/* *out_file stays NULL for an empty one. Takes the private file. */
static enum alx_code commit(struct orphan *orphan, struct cache_file **out_file,
                            struct alx_error *err)
{
    struct worker *worker = orphan->server->worker;
    const struct staging_commit commit = {
        .facts = orphan->facts,
        .sync = !orphan->cached_only,
        .unpersisted = true,
        .withhold = true,
        .timeout_ms = worker_space_wait_ms(worker),
    };
    struct staging_file *staging = orphan->staging;

    orphan->staging = NULL;
    if (orphan->facts.length_bytes == 0) {
        staging_abort(staging);
        return ALX_OK;
    }
    return staging_commit_file(staging, &commit, out_file, err);
}

/* --- Others have appended to the file --- */

static enum alx_code find_newest(const struct orphan *orphan, struct arena **out_arena,
                                 const Alluxio__Grpc__File__FileInfo **out_info,
                                 struct alx_error *err)
{
    Alluxio__Grpc__File__GetStatusPRequest request = ALLUXIO__GRPC__FILE__GET_STATUS_PREQUEST__INIT;
    const Alluxio__Grpc__File__FileInfo *info;
    const Alluxio__Grpc__File__GetStatusPResponse *reply;
    enum alx_code code;

    request.path = orphan->left->path;
    code = master_client_call(orphan->server->worker->master,
                              "/alluxio.grpc.file.FileSystemMasterClientService/GetStatus",
                              &request.base, &alluxio__grpc__file__get_status_presponse__descriptor,
                              out_arena, &reply, err);
    if (code != ALX_OK) {
        return code;
    }
    info = reply->fileinfo;
    if (info == NULL || info->displacedid != (int64_t)orphan->facts.file_id) {
        return alx_fail(err, ALX_NOT_FOUND, "%s was replaced or rewritten", orphan->left->path);
    }
    *out_info = info;
    return info->completed ? ALX_OK
                           : alx_fail(err, ALX_ABORTED, "%s is being written", orphan->left->path);
}

/* Else those who append all the time would always be faster. */
static void acquire_path_lock(const struct orphan *orphan, int64_t requester)
{
    Alluxd__Posix__TakeTurnPRequest request = ALLUXD__POSIX__TAKE_TURN_PREQUEST__INIT;
    Alluxio__Grpc__File__FsOpPId operation = master_client_operation_id();
    struct alx_error ignored; /* then it is tried without one */

    operation.mostsignificantbits = requester;
    request.path = orphan->left->path;
    request.operation_id = &operation;
    request.has_ms = true;
    request.ms = PATH_LOCK_MS;
    (void)!master_client_send(orphan->server->worker->master, "/alluxd.posix.PosixService/TakeTurn",
                              &request.base, &ignored);
}

/* @operation is the same each time: the answer to one that went well may have been lost. */
static enum alx_code prepend_once(const struct orphan *orphan, const struct copy_front *front,
                                  int64_t requester, int64_t operation, struct arena **out_arena,
                                  struct alx_error *err)
{
    Alluxd__Worker__CopyRequest request = ALLUXD__WORKER__COPY_REQUEST__INIT;
    Alluxd__Worker__Piece piece = ALLUXD__WORKER__PIECE__INIT;
    const Alluxio__Grpc__File__FileInfo *info = NULL;
    enum alx_code code = find_newest(orphan, out_arena, &info, err);

    if (code != ALX_OK) {
        return code;
    }
    piece.file_id = info->fileid;
    piece.file_length = info->length;
    piece.block_size = info->blocksizebytes;
    piece.ufs_path = info->ufspath;
    piece.content_hash = fingerprint_content_hash(info->ufsfingerprint);
    request.file = &piece;
    request.has_mount_id = info->persisted;
    request.mount_id = info->mountid;
    request.target = orphan->left->path;
    request.owner = info->owner;
    request.group = info->group;
    request.mode = info->mode;
    request.overwrite = true;
    request.persist = info->persisted || !orphan->cached_only;
    request.job_id = requester;
    request.has_operation = true;
    request.operation = operation;
    code = copy_behind(orphan->server->worker, front, &request, err);
    if (code == ALX_ABORTED) {
        acquire_path_lock(orphan, requester);
    }
    return code;
}

/* Back off, and return true if the call is to be retried. The data may have no other copy, so only
 * a definite result or the worker's shutdown ends the retries. *retries is 0 at first. */
static bool back_off_and_retry(const struct orphan *orphan, enum alx_code code, unsigned *retries)
{
    const struct timespec pause = {.tv_nsec = (TRY_PAUSE_MS * 1000000L) << *retries};

    if (!is_undecided(code)) {
        return false;
    }
    *retries += *retries < TRY_DOUBLINGS_MAX;
    (void)nanosleep(&pause, NULL); /* woken early it only tries earlier */
    return !atomic_load(&orphan->server->stopping);
}

/* Until the master answers. A worker that is to go leaves the question to the next one. */
static enum alx_code fetch_file_info(const struct orphan *orphan, struct file_info *out_info,
                                     struct alx_error *err)
{
    const struct worker *worker = orphan->server->worker;
    unsigned retries = 0;
    enum alx_code code;

    do {
        code = master_client_file_info(worker->master, orphan->facts.file_id, true, out_info, err);
    } while (!atomic_load(&worker->leaving) && back_off_and_retry(orphan, code, &retries));
    return code;
}

static enum alx_code prepend_orphan(const struct orphan *orphan, int fd, struct alx_error *err)
{
    const struct copy_front front = {.fd = fd, .length_bytes = orphan->facts.length_bytes};
    uint64_t end_ms = clock_mono_ms(clock_real()) + TRY_MAX_MS;
    int64_t requester, operation;
    unsigned retries = 0;
    enum alx_code code;

    if (orphan->left->path[0] == '\0') {
        return alx_fail(err, ALX_NOT_FOUND, "its path was lost in a worker restart");
    }
    random_fill(&requester, sizeof(requester));
    random_fill(&operation, sizeof(operation));
    do {
        struct arena *arena;

        code = prepend_once(orphan, &front, requester, operation, &arena, err);
        arena_free(arena);
        if (code == ALX_ABORTED && clock_mono_ms(clock_real()) < end_ms) { /* others were faster */
            code = ALX_UNAVAILABLE;
            retries = 0; /* the turn that was just taken is short */
        }
    } while (back_off_and_retry(orphan, code, &retries));
    return code;
}

/* --- It is a new content for another file --- */

struct old_content {
    int fd; /* gets it */
    uint64_t written_bytes;
};

static enum alx_code write_old(void *context, const void *data, size_t bytes, struct alx_error *err)
{
    struct old_content *old = context;

    if (data != NULL && !io_write(old->fd, data, bytes, old->written_bytes)) {
        return alx_from_errno(err, errno, "staging file");
    }
    old->written_bytes += bytes;
    return ALX_OK;
}

/* From its UFS, or from other workers. */
static enum alx_code read_old(const struct orphan *orphan, struct alx_error *err)
{
    struct worker *worker = orphan->server->worker;
    struct old_content old = {.fd = staging_fd(orphan->staging)};
    struct content content = {.take = write_old, .context = &old};
    struct file_info info;
    enum alx_code code =
        master_client_file_info(worker->master, orphan->left->kept.continued_id, true, &info, err);

    if (code != ALX_OK) {
        return code;
    }
    if (!info.completed || info.length_bytes != orphan->left->kept.continued_bytes) {
        return alx_fail(err, ALX_DATA_LOSS, "the base of the append has changed");
    }
    content.facts = (struct file_facts){.file_id = info.file_id,
                                        .length_bytes = info.length_bytes,
                                        .block_size_bytes = info.block_size_bytes};
    return content_read_file(worker, content, info.persisted ? info.ufs_path : NULL, info.mount_id,
                             info.content_hash, err);
}

/* What was appended to it lies behind a hole. */
static enum alx_code fill_hole(const struct orphan *orphan, struct alx_error *err)
{
    const struct cache_handle_kept *left = &orphan->left->kept;
    struct cache_file *old;
    enum alx_code code;
    int fd;

    if (left->continued_id == 0) {
        return ALX_OK;
    }
    old = store_get(orphan->server->worker->store, left->continued_id);
    if (old != NULL && cache_file_facts(old).complete &&
        cache_file_facts(old).length_bytes == left->continued_bytes) {
        code = cache_file_fd(old, &fd, err);
        if (code == ALX_OK &&
            !io_copy_data(fd, staging_fd(orphan->staging), 0, left->continued_bytes)) {
            code = alx_from_errno(err, errno, "staging file");
        }
    } else {
        unsigned retries = 0;

        do {
            code = read_old(orphan, err);
        } while (back_off_and_retry(orphan, code, &retries));
    }
    store_put(old);
    return code == ALX_NOT_FOUND
               ? alx_fail(err, ALX_DATA_LOSS, "the base of the append no longer exists")
               : code;
}

/* Get the current path of a file. */
static enum alx_code find_path(const struct orphan *orphan, uint64_t file_id,
                               char out_path[PATH_BUFFER_BYTES], struct alx_error *err)
{
    Alluxio__Grpc__File__GetFilePathPRequest request =
        ALLUXIO__GRPC__FILE__GET_FILE_PATH_PREQUEST__INIT;
    const Alluxio__Grpc__File__GetFilePathPResponse *reply;
    struct arena *arena;
    enum alx_code code;

    request.has_fileid = true;
    request.fileid = (int64_t)file_id;
    code = master_client_call(
        orphan->server->worker->master,
        "/alluxio.grpc.file.FileSystemMasterClientService/GetFilePath", &request.base,
        &alluxio__grpc__file__get_file_path_presponse__descriptor, &arena, &reply, err);
    if (code == ALX_OK) {
        code = reply->path != NULL ? path_normalize(reply->path, out_path, err)
                                   : alx_fail(err, ALX_NOT_FOUND, "a file without a path");
    }
    arena_free(arena);
    return code;
}

static enum alx_code put_in_place_once(const struct orphan *orphan,
                                       Alluxio__Grpc__File__FsOpPId *operation,
                                       struct alx_error *err)
{
    uint64_t replaced_id = orphan->left->kept.replaced_id;
    Alluxd__Posix__RenameReplacePRequest request = ALLUXD__POSIX__RENAME_REPLACE_PREQUEST__INIT;
    char from[PATH_BUFFER_BYTES], to[PATH_BUFFER_BYTES];
    enum alx_code code = find_path(orphan, orphan->facts.file_id, from, err);

    request.path = from;
    request.dst_path = orphan->left->path;
    if (code == ALX_OK && request.dst_path[0] == '\0') { /* only an earlier worker knew it */
        request.dst_path = to;
        code = find_path(orphan, replaced_id, to, err);
    }
    if (code != ALX_OK || strcmp(request.path, request.dst_path) == 0) {
        return code; /* the client has done it */
    }
    request.operation_id = operation;
    request.has_existing_id = true;
    request.existing_id = (int64_t)replaced_id;
    return master_client_send(orphan->server->worker->master,
                              "/alluxd.posix.PosixService/RenameReplace", &request.base, err);
}

/* ABORTED: others have changed or removed that file, and the content stays beside it. */
static enum alx_code put_in_place(const struct orphan *orphan, struct alx_error *err)
{
    Alluxio__Grpc__File__FsOpPId operation = master_client_operation_id();
    unsigned retries = 0;
    enum alx_code code;

    do {
        code = put_in_place_once(orphan, &operation, err);
    } while (back_off_and_retry(orphan, code, &retries));
    return code;
}

/* --- One --- */

/* A cache file of what was written; @code tells what came of it. */
static void drop_cache_file(struct cache_file *file, enum alx_code code)
{
    if (code == ALX_OK || code == ALX_NOT_FOUND || code == ALX_ALREADY_EXISTS) {
        store_discard(file, "its writer has died, and another file has its content, or its place");
    } else {
        store_detach(file, "its writer has died, and it could not be completed");
    }
}

/* What there is, and how long it is. */
static enum alx_code stat_orphan(struct orphan *orphan, int *out_fd, struct stat *out_written,
                                 struct alx_error *err)
{
    enum alx_code code = ALX_OK;

    if (orphan->file != NULL) {
        code = cache_file_fd(orphan->file, out_fd, err);
    } else {
        code = staging_open(orphan->staging, err);
        *out_fd = staging_fd(orphan->staging);
    }
    if (code == ALX_OK && fstat(*out_fd, out_written) != 0) {
        code = alx_from_errno(err, errno, "orphaned staging file");
    }
    if (code == ALX_OK) {
        orphan->facts.length_bytes = orphan->file != NULL
                                         ? cache_file_facts(orphan->file).length_bytes
                                         : (uint64_t)out_written->st_size;
    }
    return code;
}

/* The file itself, unless the client has. */
static enum alx_code complete_itself(struct orphan *orphan, const struct stat *written,
                                     struct alx_error *err)
{
    Alluxio__Grpc__File__FsOpPId operation = master_client_operation_id();
    struct orphan_file left = {
        .operation = &operation,
        .file_id = orphan->facts.file_id,
        .length_bytes = orphan->facts.length_bytes,
        .modification_ms = times_to_ms(times_from_timespec(&written->st_mtim)),
        .persists = !orphan->cached_only,
        .persist_wait_ms = orphan->left->kept.replaced_id == 0 ? 0 : PERSIST_WAIT_MS,
        .unsent = !orphan->unpersisted,
    };
    unsigned retries = 0;
    enum alx_code code = ALX_OK;

    if (orphan->file == NULL) {
        code = fill_hole(orphan, err);
        code = code == ALX_OK ? commit(orphan, &orphan->file, err) : code;
    }
    if (code != ALX_OK) {
        return code;
    }
    left.dir = orphan->file == NULL ? NULL : cache_file_facts(orphan->file).dir;
    do {
        code = master_client_complete_orphan(orphan->server->worker->master, &left, err);
    } while (back_off_and_retry(orphan, code, &retries));
    return code;
}

/* A fragment that was neither synced nor closed must not replace the good version in the UFS.
 * OK: the name shows that version again. NOT_FOUND: this does not apply to the file. */
static enum alx_code restore_ufs_version(const struct orphan *orphan, struct alx_error *err)
{
    const struct worker *worker = orphan->server->worker;
    Alluxd__Posix__RestoreFilePRequest request = ALLUXD__POSIX__RESTORE_FILE_PREQUEST__INIT;
    enum alx_code code;

    request.has_file_id = request.has_if_unsynced = request.if_unsynced = true;
    request.file_id = (int64_t)orphan->facts.file_id;
    code = master_client_send(worker->master, "/alluxd.posix.PosixService/RestoreFile",
                              &request.base, err);
    return code == ALX_FAILED_PRECONDITION ? ALX_NOT_FOUND : code;
}

static enum alx_code complete_orphan(struct orphan *orphan, struct alx_error *err)
{
    bool replaces = orphan->left->kept.replaced_id != 0;
    bool committed = orphan->file != NULL, joined = false;
    struct file_info info;
    struct stat written;
    int fd;
    enum alx_code code = stat_orphan(orphan, &fd, &written, err);

    if (code != ALX_OK) {
        return code;
    }
    code = fetch_file_info(orphan, &info, err);
    if (code == ALX_OK && info.completed) {
        code = alx_fail(err, ALX_ALREADY_EXISTS, "it is complete");
    } else if (code == ALX_OK) {
        code = replaces || committed ? ALX_NOT_FOUND : restore_ufs_version(orphan, err);
        if (code != ALX_NOT_FOUND) {
            orphan->restored = code == ALX_OK;
            return code;
        }
        orphan->facts.block_size_bytes = info.block_size_bytes;
        code = complete_itself(orphan, &written, err);
    }
    if (code == ALX_NOT_FOUND && !replaces && orphan->facts.length_bytes > 0 &&
        (orphan->file != NULL || orphan->staging != NULL) && has_ended(orphan) &&
        stat_orphan(orphan, &fd, &written, err) == ALX_OK) {
        code = prepend_orphan(orphan, fd, err);
        joined = true;
    }
    /* Where nobody knows what the master has done, the file stays: it may be complete. */
    if (orphan->file != NULL && (joined || !is_undecided(code))) {
        if (!joined && (code == ALX_OK || (committed && code == ALX_ALREADY_EXISTS))) {
            store_report_file(orphan->file);
        } else {
            drop_cache_file(orphan->file, code);
        }
        store_put(orphan->file);
        orphan->file = NULL;
    }
    return replaces && (code == ALX_OK || code == ALX_ALREADY_EXISTS) ? put_in_place(orphan, err)
                                                                      : code;
}

static void end_orphan(struct orphan *orphan)
{
    struct cache_handle_server *server = orphan->server;

    (void)claim_orphan(orphan); /* else he could take it back while it goes */
    if (orphan->file != NULL) { /* as if the client had given it back */
        store_report_file(orphan->file);
        store_put(orphan->file);
    }
    staging_abort(orphan->staging);
    worker_write_end(server->worker);
    if (orphan->process >= 0) {
        (void)close(orphan->process);
    }
    free(orphan->left);
    (void)pthread_mutex_lock(&server->lock);
    server->inherited -= orphan->inherited;
    server->jobs--;
    if (server->jobs == 0) {
        (void)pthread_cond_signal(&server->idle);
    }
    (void)pthread_mutex_unlock(&server->lock);
    free(orphan);
}

/* He may come back for it, or the next worker sees to it. */
static void put_back(struct orphan *orphan)
{
    (void)pthread_mutex_lock(&orphan->server->lock);
    if (orphan->staging != NULL) {
        store_put_orphan(orphan->staging);
        orphan->staging = NULL;
    }
    (void)pthread_mutex_unlock(&orphan->server->lock);
}

static void adopt_next_orphan(struct cache_handle_server *server);

static void orphan_job(struct pool_job *job)
{
    struct orphan *orphan = container_of(job, struct orphan, job);
    struct cache_handle_server *server = orphan->server;
    struct alx_error err = {0};
    bool died = has_died(orphan) && claim_orphan(orphan);
    bool wanted = died && (orphan->left->recoverable || orphan->left->kept.replaced_id != 0);
    enum alx_code code = wanted ? complete_orphan(orphan, &err) : ALX_OK;
    bool stays = is_undecided(code) || code == ALX_RESOURCE_EXHAUSTED;

    if (orphan->restored) {
        LOG_WARN("event=write_abandoned file=%" PRIu64 " reason=\"its mount died before fsync or "
                 "close\" action=restore_ufs_version",
                 orphan->facts.file_id);
    } else if (wanted && code == ALX_OK) {
        LOG_INFO("event=orphan_completed file=%" PRIu64 " bytes=%" PRIu64
                 " reason=\"its writer has died\"",
                 orphan->facts.file_id, orphan->facts.length_bytes);
    } else if (wanted && code != ALX_NOT_FOUND && code != ALX_ALREADY_EXISTS) {
        LOG_WARN("event=%s file=%" PRIu64 " error=\"%s\"",
                 stays && (orphan->staging != NULL || orphan->file != NULL) ? "orphan_deferred"
                                                                            : "orphan_lost",
                 orphan->facts.file_id, log_text(err.message));
    }
    if (stays || orphan->undecided || (!died && atomic_load(&server->worker->leaving))) {
        put_back(orphan);
    }
    if (!atomic_load(&server->stopping) && !atomic_load(&server->worker->leaving)) {
        adopt_next_orphan(server);
    }
    end_orphan(orphan);
}

/* Takes it. The write is counted already. */
static void start_orphan(struct orphan *orphan)
{
    struct cache_handle_server *server = orphan->server;
    struct alx_error err;

    orphan->job.run = orphan_job;
    (void)pthread_mutex_lock(&server->lock);
    server->jobs++;
    list_push_back(&server->orphans, &orphan->link);
    (void)pthread_mutex_unlock(&server->lock);
    if (pool_submit(server->worker->write_pool, &orphan->job, &err) != ALX_OK) {
        put_back(orphan);
        end_orphan(orphan);
    }
}

void cache_handle_leave(struct cache_handle_connection *connection, struct cache_handle *handle)
{
    struct cache_handle_server *server = connection->server;
    const struct cache_handle_recovery *left = handle->left;
    struct orphan *orphan;

    if ((handle->staging == NULL && !handle->withheld) || atomic_load(&server->stopping) ||
        left == NULL || (!left->recoverable && left->client_id == 0) ||
        (orphan = calloc(1, sizeof(*orphan))) == NULL) {
        return;
    }
    if (handle->withheld) {
        orphan->file = handle->file;
        store_ref(handle->file);
        handle->withheld = false;
    }
    find_process(orphan, connection->fd);
    orphan->since_ms = clock_mono_ms(clock_real());
    orphan->server = server;
    orphan->staging = handle->staging;
    orphan->left = handle->left;
    handle->left = NULL;
    orphan->facts = (struct file_facts){.file_id = handle->file_id,
                                        .block_size_bytes = handle->block_size_bytes};
    orphan->unpersisted = handle->unpersisted;
    orphan->cached_only = handle->cached_only;
    handle->staging = NULL;
    handle->writes = false; /* it counts until the orphan's end */
    start_orphan(orphan);
}

/* --- Of an earlier worker --- */

void cache_handle_write_note(const struct cache_handle *handle, char out_note[STAGING_NOTE_BYTES])
{
    const struct cache_handle_recovery *left = handle->left;
    unsigned flags = (handle->unpersisted ? CACHE_HANDLE_UNPERSISTED : 0) |
                     (handle->cached_only ? CACHE_HANDLE_CACHED_ONLY : 0) |
                     (left->recoverable ? CACHE_HANDLE_RECOVERABLE : 0);

    (void)snprintf(out_note, STAGING_NOTE_BYTES, "%x.%" PRIx64 ".%" PRIx64 ".%" PRIx64 ".%" PRIx64,
                   flags, (uint64_t)left->client_id, left->kept.replaced_id,
                   left->kept.continued_id, left->kept.continued_bytes);
}

static unsigned read_note(const char *note, uint64_t *out_client_id,
                          struct cache_handle_kept *out_kept)
{
    unsigned flags = 0;

    *out_client_id = 0; /* nobody, and it goes */
    *out_kept = (struct cache_handle_kept){0};
    (void)sscanf(note, "%x.%" SCNx64 ".%" SCNx64 ".%" SCNx64 ".%" SCNx64, &flags, out_client_id,
                 &out_kept->replaced_id, &out_kept->continued_id, &out_kept->continued_bytes);
    return flags;
}

struct staging_file *cache_handle_reclaim(struct cache_handle_server *server, uint64_t file_id,
                                          struct cache_handle_kept *out_kept)
{
    struct staging_file *staging = NULL;
    char note[STAGING_NOTE_BYTES];
    uint64_t client_id;

    (void)pthread_mutex_lock(&server->lock);
    list_for_each (at, &server->orphans) {
        struct orphan *orphan = container_of(at, struct orphan, link);

        if (orphan->facts.file_id == file_id && orphan->staging != NULL) {
            staging = orphan->staging;
            orphan->staging = NULL;
            orphan->taken_back = true;
            *out_kept = orphan->left->kept;
            break;
        }
    }
    if (staging == NULL) {
        staging = store_take_orphan_by_id(server->worker->store, file_id, note);
        if (staging != NULL) {
            (void)read_note(note, &client_id, out_kept);
        }
    }
    (void)pthread_mutex_unlock(&server->lock);
    return staging;
}

/* False: no memory, or the worker is to stop. */
static bool adopt_orphan(struct cache_handle_server *server, struct staging_file *staging,
                         uint64_t file_id, const char *note)
{
    struct orphan *orphan = calloc(1, sizeof(*orphan));
    struct cache_handle_recovery *left = calloc(1, sizeof(*left) + 1); /* its path is not known */
    struct alx_error ignored;
    unsigned flags;
    uint64_t client_id;

    if (orphan == NULL || left == NULL || worker_write_begin(server->worker, &ignored) != ALX_OK) {
        free(orphan);
        free(left);
        return false;
    }
    flags = read_note(note, &client_id, &left->kept);
    left->client_id = (int64_t)client_id;
    left->recoverable = (flags & CACHE_HANDLE_RECOVERABLE) != 0;
    *orphan = (struct orphan){
        .server = server,
        .staging = staging,
        .left = left,
        .facts = {.file_id = file_id},
        .unpersisted = (flags & CACHE_HANDLE_UNPERSISTED) != 0,
        .cached_only = (flags & CACHE_HANDLE_CACHED_ONLY) != 0,
        .inherited = true,
        .since_ms = clock_mono_ms(clock_real()),
        .process = -1,
        .unseen = true,
    };
    start_orphan(orphan);
    return true;
}

/* Those who write now need threads, too. */
static bool may_take_another(struct cache_handle_server *server)
{
    bool may;

    (void)pthread_mutex_lock(&server->lock);
    may = server->inherited < ORPHANS_AT_ONCE;
    server->inherited += may;
    (void)pthread_mutex_unlock(&server->lock);
    return may;
}

static void adopt_next_orphan(struct cache_handle_server *server)
{
    char note[STAGING_NOTE_BYTES];
    struct staging_file *staging;
    uint64_t file_id;

    if (!may_take_another(server)) {
        return;
    }
    staging = store_take_orphan(server->worker->store, &file_id, note);
    if (staging != NULL && adopt_orphan(server, staging, file_id, note)) {
        return;
    }
    if (staging != NULL) {
        store_put_orphan(staging);
    }
    (void)pthread_mutex_lock(&server->lock);
    server->inherited--;
    (void)pthread_mutex_unlock(&server->lock);
}

void cache_handle_recover_orphans(struct cache_handle_server *server)
{
    for (unsigned i = 0; i < ORPHANS_AT_ONCE; i++) {
        adopt_next_orphan(server); /* each brings another one at its end */
    }
}
