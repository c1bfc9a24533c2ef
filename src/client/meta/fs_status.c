/* Status, existence and listings. A directory is listed in pages of ListStatusPartial, each of
 * which can be retried after a failover. A recursive listing is one stream; if it breaks, it
 * restarts and skips the entries already visited. */
#include <errno.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>

#include "client/meta/fs_internal.h"
#include "client/status/file_info.h"

#define LIST_PAGE 1000
#define FIND_ATTEMPTS_MAX 5u
#define PLACE_TIMEOUT_MS 3000
#define PLACE_ARENA_BYTES 65536u

/* Cache @status. A symbolic link is cached only if the caller resolves links itself (a mount). */
static void cache_status(struct alx_fs *fs, const char *path, const struct alx_status *status,
                         uint64_t asked_ns)
{
    if (fs->cache != NULL &&
        (status->link == NULL || atomic_load(&fs->links) == ALX_LINKS_RESOLVED)) {
        meta_cache_put(fs->cache, path, status, asked_ns);
    }
}

/* Get a status from the master and cache it. A missing path is cached too. */
static enum alx_code fetch_status(struct alx_fs *fs, const char *path,
                                  const Alluxio__Grpc__File__GetStatusPOptions *options,
                                  struct alx_status **out_status, struct alx_error *err)
{
    Alluxio__Grpc__File__GetStatusPRequest request = ALLUXIO__GRPC__FILE__GET_STATUS_PREQUEST__INIT;
    struct arena *arena = NULL;
    const Alluxio__Grpc__File__GetStatusPResponse *reply = NULL;
    uint64_t asked_ns = clock_mono_ns(clock_real());
    enum alx_code code;

    request.path = (char *)(uintptr_t)path;
    request.options = (Alluxio__Grpc__File__GetStatusPOptions *)(uintptr_t)options;
    code = fs_call(fs, FS_SERVICE "GetStatus", &request.base,
                   &alluxio__grpc__file__get_status_presponse__descriptor, &arena, &reply, err);
    if (code == ALX_NOT_FOUND && fs->cache != NULL) {
        meta_cache_put_absent(fs->cache, path, asked_ns);
    }
    if (code != ALX_OK) {
        return code;
    }
    const Alluxio__Grpc__File__FileInfo *info = reply->fileinfo;

    code = info == NULL ? alx_fail(err, ALX_INTERNAL, "GetStatus of %s: the reply is empty", path)
                        : file_info_to_status(info, out_status, err);
    arena_free(arena);
    if (code == ALX_OK) {
        cache_status(fs, path, *out_status, asked_ns);
    }
    return code;
}

/* Look up @path in the cache. A miss is ALX_OK with *out_status NULL. */
static enum alx_code lookup_cache(struct alx_fs *fs, const char *path,
                                  struct alx_status **out_status, struct alx_error *err)
{
    *out_status = NULL;
    if (fs->cache != NULL && atomic_load(&fs->links) != ALX_LINKS_NOFOLLOW &&
        meta_cache_get(fs->cache, path, out_status) == META_ABSENT) {
        return alx_fail(err, ALX_NOT_FOUND, "Path \"%s\" does not exist.", path);
    }
    return ALX_OK;
}

static Alluxio__Grpc__File__LoadMetadataPType load_type(const struct alx_fs *fs)
{
    const char *text = conf_string(fs->conf, CONF_ALLUXIO_USER_FILE_METADATA_LOAD_TYPE);

    if (text != NULL && strcmp(text, "NEVER") == 0) {
        return ALLUXIO__GRPC__FILE__LOAD_METADATA_PTYPE__NEVER;
    }
    return text != NULL && strcmp(text, "ALWAYS") == 0
               ? ALLUXIO__GRPC__FILE__LOAD_METADATA_PTYPE__ALWAYS
               : ALLUXIO__GRPC__FILE__LOAD_METADATA_PTYPE__ONCE;
}

/* Identify this client if it caches the reply. @operation must outlive @common. */
static void fill_client_id(const struct alx_fs *fs, Alluxio__Grpc__File__FsOpPId *operation,
                           Alluxio__Grpc__File__FileSystemMasterCommonPOptions *common)
{
    if (atomic_load_explicit(&fs->caches_metadata, memory_order_relaxed)) {
        *operation = (Alluxio__Grpc__File__FsOpPId)ALLUXIO__GRPC__FILE__FS_OP_PID__INIT;
        operation->has_mostsignificantbits = true;
        operation->mostsignificantbits = fs->client_id;
        common->operationid = operation;
    }
}

static enum alx_code get_status(struct alx_fs *fs, const char *path, int64_t sync_interval_ms,
                                bool for_open, bool fresh, struct alx_status **out_status,
                                struct alx_error *err)
{
    Alluxio__Grpc__File__GetStatusPOptions options = ALLUXIO__GRPC__FILE__GET_STATUS_POPTIONS__INIT;
    Alluxio__Grpc__File__FileSystemMasterCommonPOptions common;
    Alluxio__Grpc__File__FsOpPId reader;

    /* The delegations and the cache do not exist before the first call to the master. */
    bool connected = atomic_load_explicit(&fs->connected, memory_order_acquire);

    switch (connected ? delegations_lookup(fs->delegations, path, out_status) : DELEGATION_ASK) {
    case DELEGATION_MADE:
        return ALX_OK;
    case DELEGATION_ABSENT:
        if (sync_interval_ms == ALX_SYNC_DEFAULT) {
            return alx_fail(err, ALX_NOT_FOUND, "Path \"%s\" does not exist.", path);
        }
        break;
    case DELEGATION_ASK:
        break;
    }
    if (connected && sync_interval_ms == ALX_SYNC_DEFAULT && !fresh) {
        enum alx_code code = lookup_cache(fs, path, out_status, err);

        if (code != ALX_OK || *out_status != NULL) {
            return code;
        }
    }
    if (!connected) { /* the options come from the merged configuration */
        struct deadline deadline;

        if (fs_begin(fs, &deadline, err) != ALX_OK) {
            return err->code;
        }
    }
    fs_common_options(fs, sync_interval_ms, NULL, &common);
    fill_client_id(fs, &reader, &common);
    options.commonoptions = &common;
    options.has_loadmetadatatype = true;
    options.loadmetadatatype = load_type(fs);
    options.has_updatetimestamps = true;
    options.updatetimestamps =
        for_open && !conf_bool(fs->conf, CONF_ALLUXIO_USER_UPDATE_FILE_ACCESSTIME_DISABLED);
    if (for_open) {
        options.has_accessmode = true;
        options.accessmode = ALLUXIO__GRPC__BITS__READ;
    }
    return fetch_status(fs, path, &options, out_status, err);
}

enum alx_code alx_fs_get_status(struct alx_fs *fs, const char *path, int64_t sync_interval_ms,
                                struct alx_status **out_status, struct alx_error *err)
{
    char normal[PATH_BUFFER_BYTES];
    enum alx_code code = uri_path(fs->conf, path, normal, err);

    return code != ALX_OK ? code
                          : get_status(fs, normal, sync_interval_ms, false, false, out_status, err);
}

/* Get a status by id. If @origin_id is not 0, accept a later version, as in alx_fs_find_grown(). */
static enum alx_code find_by_id(struct alx_fs *fs, int64_t file_id, int64_t origin_id,
                                struct alx_status **out_status, struct alx_error *err)
{
    Alluxio__Grpc__File__GetFilePathPRequest request =
        ALLUXIO__GRPC__FILE__GET_FILE_PATH_PREQUEST__INIT;
    enum alx_code code = ALX_ABORTED;

    request.has_fileid = true;
    request.fileid = file_id;
    request.has_grown = request.grown = origin_id != 0;
    for (unsigned attempt = 0; code == ALX_ABORTED && attempt < FIND_ATTEMPTS_MAX; attempt++) {
        struct arena *arena = NULL;
        const Alluxio__Grpc__File__GetFilePathPResponse *reply = NULL;

        code =
            fs_call(fs, FS_SERVICE "GetFilePath", &request.base,
                    &alluxio__grpc__file__get_file_path_presponse__descriptor, &arena, &reply, err);
        if (code != ALX_OK) {
            return code;
        }
        const char *path = reply->path;

        code = get_status(fs, path == NULL ? "" : path, ALX_SYNC_DEFAULT, false, true, out_status,
                          err);
        arena_free(arena);
        if (code == ALX_OK && (*out_status)->file_id != file_id &&
            (origin_id == 0 || status_private(*out_status)->origin_id != origin_id)) {
            alx_status_free(*out_status);
            code = ALX_NOT_FOUND;
        }
        if (code == ALX_NOT_FOUND) { /* moved meanwhile */
            code = alx_fail(err, ALX_ABORTED, "file %lld is moved again and again",
                            (long long)file_id);
        }
    }
    return code;
}

enum alx_code alx_fs_find(struct alx_fs *fs, int64_t file_id, struct alx_status **out_status,
                          struct alx_error *err)
{
    return find_by_id(fs, file_id, 0, out_status, err);
}

enum alx_code alx_fs_find_grown(struct alx_fs *fs, int64_t file_id, int64_t origin_id,
                                struct alx_status **out_status, struct alx_error *err)
{
    return find_by_id(fs, file_id, origin_id, out_status, err);
}

enum alx_code fs_status_for_open(struct alx_fs *fs, const char *path, bool fresh,
                                 struct alx_status **out_status, struct alx_error *err)
{
    return get_status(fs, path, ALX_SYNC_DEFAULT, true, fresh, out_status, err);
}

bool alx_fs_may_as_owner(const struct alx_fs *fs, const struct alx_status *status, unsigned bits)
{
    return (status->mode >> 6 & bits) == bits &&
           strcmp(status->owner, rpc_client_user(fs->rpc)) == 0;
}

enum alx_code alx_fs_check_access(struct alx_fs *fs, const char *path, uint32_t bits,
                                  struct alx_error *err)
{
    Alluxio__Grpc__File__CheckAccessPRequest request =
        ALLUXIO__GRPC__FILE__CHECK_ACCESS_PREQUEST__INIT;
    Alluxio__Grpc__File__CheckAccessPOptions options =
        ALLUXIO__GRPC__FILE__CHECK_ACCESS_POPTIONS__INIT;
    Alluxio__Grpc__File__FileSystemMasterCommonPOptions common;
    char normal[PATH_BUFFER_BYTES];
    enum alx_code code = uri_path(fs->conf, path, normal, err);

    if (code == ALX_OK) {
        code = delegations_publish(fs->delegations, normal, false, err);
    }
    if (code != ALX_OK) {
        return code;
    }
    fs_common_options(fs, ALX_SYNC_DEFAULT, NULL, &common);
    options.commonoptions = &common;
    options.has_bits = true;
    options.bits = (Alluxio__Grpc__Bits)((bits & 7u) + 1); /* the wire's value is the digit + 1 */
    request.path = normal;
    request.options = &options;
    return fs_call_only(fs, FS_SERVICE "CheckAccess", &request.base, err);
}

enum alx_code alx_fs_exists(struct alx_fs *fs, const char *path, bool *out_exists,
                            struct alx_error *err)
{
    struct alx_status *status = NULL;
    enum alx_code code = alx_fs_get_status(fs, path, ALX_SYNC_DEFAULT, &status, err);

    if (code != ALX_OK && code != ALX_NOT_FOUND) {
        return code;
    }
    *out_exists = code == ALX_OK;
    alx_status_free(status);
    return ALX_OK;
}

/* --- Listings --- */

struct listing {
    struct alx_fs *fs;
    const char *path;
    alx_list_fn visit;
    void *context;
    bool stopped; /* the callback returned false */
    uint64_t visited;
    uint64_t asked_ns; /* when the current entries were requested */
    /* Streams only: the last path visited. A broken stream restarts and resumes after it, unless
     * the master uses another order. */
    char last[PATH_BUFFER_BYTES];
    bool unordered, again;
};

static enum alx_code visit_infos(struct listing *listing,
                                 Alluxio__Grpc__File__FileInfo *const *infos, size_t count,
                                 struct alx_error *err)
{
    for (size_t i = 0; i < count && !listing->stopped; i++) {
        struct alx_status *status = NULL;
        enum alx_code code = file_info_to_status(infos[i], &status, err);

        if (code != ALX_OK) {
            return code;
        }
        if (!listing->again || path_compare_walk(status->path, listing->last) > 0) {
            cache_status(listing->fs, status->path, status, listing->asked_ns);
            listing->visited++;
            listing->stopped = !listing->visit(listing->context, status);
        }
        alx_status_free(status);
    }
    return ALX_OK;
}

struct list_request {
    Alluxio__Grpc__File__FsOpPId reader;
    Alluxio__Grpc__File__FileSystemMasterCommonPOptions common;
    Alluxio__Grpc__File__ListStatusPOptions options;
};

/* Filled in place: the options point at the common ones. */
static void fill_list_request(struct alx_fs *fs, const struct alx_list_options *options,
                              struct list_request *out)
{
    fs_common_options(fs, options->sync_interval_ms, NULL, &out->common);
    fill_client_id(fs, &out->reader, &out->common);
    out->options =
        (Alluxio__Grpc__File__ListStatusPOptions)ALLUXIO__GRPC__FILE__LIST_STATUS_POPTIONS__INIT;
    out->options.commonoptions = &out->common;
    out->options.has_loadmetadatatype = true;
    out->options.loadmetadatatype = load_type(fs);
    out->options.has_recursive = true;
    out->options.recursive = options->recursive;
    out->options.has_loadmetadataonly = true;
    out->options.loadmetadataonly = options->load_metadata_only;
}

static enum alx_code list_pages(struct listing *listing, struct list_request *list,
                                const struct alx_list_options *from, struct alx_error *err)
{
    Alluxio__Grpc__File__ListStatusPartialPRequest by_path =
        ALLUXIO__GRPC__FILE__LIST_STATUS_PARTIAL_PREQUEST__INIT;
    Alluxd__Posix__ListDirectoryPRequest by_id = ALLUXD__POSIX__LIST_DIRECTORY_PREQUEST__INIT;
    Alluxio__Grpc__File__ListStatusPartialPOptions options =
        ALLUXIO__GRPC__FILE__LIST_STATUS_PARTIAL_POPTIONS__INIT;
    char after[LIMIT_NAME_BYTES + 1] = "";
    enum alx_code code = ALX_OK;
    bool truncated = true;

    by_path.path = (char *)(uintptr_t)listing->path;
    if (from->directory != NULL) {
        by_id.has_directory_id = by_id.has_mount_id = true;
        by_id.directory_id = from->directory->file_id;
        by_id.mount_id = from->directory->mount_id;
    }
    by_path.options = by_id.options = &options;
    options.options = &list->options;
    options.has_batchsize = true;
    if (from->start_after != NULL) {
        if (strlen(from->start_after) > LIMIT_NAME_BYTES) {
            return alx_fail_posix(err, ALX_INVALID_ARGUMENT, ENAMETOOLONG,
                                  "listing %s: the name to start after is too long", listing->path);
        }
        (void)snprintf(after, sizeof(after), "%s", from->start_after);
    }
    while (code == ALX_OK && truncated && !listing->stopped) {
        struct arena *arena = NULL;
        const Alluxio__Grpc__File__ListStatusPartialPResponse *page = NULL;
        uint64_t left = from->count_max == 0 ? LIST_PAGE : from->count_max - listing->visited;

        if (left == 0) {
            break;
        }
        options.batchsize = left < LIST_PAGE ? (int32_t)left : LIST_PAGE;
        if (after[0] != '\0') {
            options.offset_type_case =
                ALLUXIO__GRPC__FILE__LIST_STATUS_PARTIAL_POPTIONS__OFFSET_TYPE_START_AFTER;
            options.startafter = after;
        }
        listing->asked_ns = clock_mono_ns(clock_real());
        code = fs_call(listing->fs,
                       from->directory == NULL ? FS_SERVICE "ListStatusPartial"
                                               : POSIX_SERVICE "ListDirectory",
                       from->directory == NULL ? &by_path.base : &by_id.base,
                       &alluxio__grpc__file__list_status_partial_presponse__descriptor, &arena,
                       &page, err);
        if (code != ALX_OK) {
            return code;
        }
        const char *last =
            page->n_fileinfos == 0 ? NULL : page->fileinfos[page->n_fileinfos - 1]->name;

        truncated = page->istruncated;
        if (truncated &&
            (last == NULL || strlen(last) > LIMIT_NAME_BYTES || strcmp(last, after) == 0)) {
            code = alx_fail(err, ALX_INTERNAL, "listing %s: the master's page does not go forward",
                            listing->path);
        } else {
            code = visit_infos(listing, page->fileinfos, page->n_fileinfos, err);
            if (last != NULL) {
                (void)snprintf(after, sizeof(after), "%s", last); /* its length was checked */
            }
        }
        arena_free(arena);
        /* The first page has done the metadata sync. */
        list->common.syncintervalms = -1;
    }
    return code;
}

static void note_last(struct listing *listing, Alluxio__Grpc__File__FileInfo *const *infos,
                      size_t count)
{
    const char *last = listing->last;

    for (size_t i = 0; i < count; i++) {
        if (infos[i]->path != NULL && path_compare_walk(infos[i]->path, last) > 0) {
            last = infos[i]->path;
        } else {
            listing->unordered |= !listing->again;
        }
    }
    if (last != listing->last) {
        (void)snprintf(listing->last, sizeof(listing->last), "%s", last);
    }
}

/* Receive a streamed listing. A large tree takes long, so the timeout is per message. */
static enum alx_code receive_infos(struct listing *listing, struct rpc_stream *stream,
                                   struct alx_error *err)
{
    int64_t wait_ms = conf_ms(listing->fs->conf, CONF_ALLUXIO_USER_STREAMING_DATA_READ_TIMEOUT);

    while (!listing->stopped) {
        struct deadline deadline;
        struct rpc_bytes message;
        struct arena *arena;
        ProtobufCMessage *reply;
        enum alx_code code;

        fs_start_deadline(listing->fs, &deadline, wait_ms);
        code = call_recv(stream, &deadline, &message, err);
        if (code != ALX_OK || message.data == NULL) {
            return code;
        }
        arena = arena_new(REPLY_ARENA_BYTES);
        reply = arena == NULL ? NULL
                              : protobuf_c_message_unpack(
                                    &alluxio__grpc__file__list_status_presponse__descriptor,
                                    arena_protobuf(arena), message.length_bytes, message.data);
        if (reply == NULL) {
            arena_free(arena);
            return alx_fail(err, ALX_INTERNAL, "listing %s: the reply does not parse",
                            listing->path);
        }
        const Alluxio__Grpc__File__ListStatusPResponse *batch =
            (const Alluxio__Grpc__File__ListStatusPResponse *)reply;

        code = visit_infos(listing, batch->fileinfos, batch->n_fileinfos, err);
        if (code == ALX_OK) {
            note_last(listing, batch->fileinfos, batch->n_fileinfos);
        }
        arena_free(arena);
        if (code != ALX_OK) {
            return code;
        }
    }
    return ALX_OK;
}

static enum alx_code list_stream(struct listing *listing, struct list_request *list,
                                 struct alx_error *err)
{
    Alluxio__Grpc__File__ListStatusPRequest request =
        ALLUXIO__GRPC__FILE__LIST_STATUS_PREQUEST__INIT;
    struct deadline deadline;
    struct backoff backoff;
    enum alx_code code = fs_begin(listing->fs, &deadline, err);

    request.path = (char *)(uintptr_t)listing->path;
    request.options = &list->options;
    backoff_init(&backoff, conf_ms(listing->fs->conf, CONF_ALLUXIO_USER_RPC_RETRY_BASE_SLEEP),
                 conf_ms(listing->fs->conf, CONF_ALLUXIO_USER_RPC_RETRY_MAX_SLEEP));
    while (code == ALX_OK) {
        struct rpc_stream *stream = NULL;
        uint64_t visited = listing->visited;

        io_metrics_add(listing->fs->io_metrics, IO_MASTER_REQUESTS, 1);
        code = master_stream(listing->fs->master, &deadline, FS_SERVICE "ListStatus", &stream, err);
        if (code != ALX_OK) {
            break;
        }
        listing->asked_ns = clock_mono_ns(clock_real());
        fs_mark_request(listing->fs, &request.base);
        code = call_send_message(stream, &deadline, &request.base, err);
        if (code == ALX_OK) {
            rpc_stream_half_close(stream);
            code = receive_infos(listing, stream, err);
        }
        rpc_stream_close(stream);
        if (listing->visited > visited) { /* progress restarts the deadline */
            fs_start_deadline(listing->fs, &deadline,
                              conf_ms(listing->fs->conf, CONF_ALLUXIO_USER_RPC_RETRY_MAX_DURATION));
        }
        listing->again = listing->visited > 0;
        if (code == ALX_OK || (listing->again && listing->unordered) || !master_should_retry(err) ||
            backoff_ufs_is_unavailable(
                &backoff, err,
                conf_ms(listing->fs->conf, CONF_ALLUXD_USER_UFS_RETRY_MAX_DURATION))) {
            return code;
        }
        master_link_lost(listing->fs->master);
        if (!deadline_pause(&deadline, backoff_next_ms(&backoff), err)) {
            return error_is_interrupt(err)
                       ? err->code
                       : alx_wrap(err, "gave up after %u attempts", backoff.attempts);
        }
        code = ALX_OK;
    }
    return code;
}

enum alx_code alx_fs_list(struct alx_fs *fs, const char *path,
                          const struct alx_list_options *wanted, alx_list_fn visit, void *context,
                          struct alx_error *err)
{
    char normal[PATH_BUFFER_BYTES];
    struct listing listing = {.fs = fs, .path = normal, .visit = visit, .context = context};
    struct list_request list;
    struct deadline deadline;
    struct alx_list_options options;
    enum alx_code code = OPTIONS_COPY(&options, wanted, directory, err);

    if (code == ALX_OK) {
        code = uri_path(fs->conf, path, normal, err);
    }
    if (code == ALX_OK) {
        code =
            fs_begin(fs, &deadline, err); /* the options below come from the merged configuration */
    }
    if (code == ALX_OK) {
        code = delegations_publish(fs->delegations, normal, true, err);
    }
    if (code != ALX_OK) {
        return code;
    }
    fill_list_request(fs, &options, &list);
    return options.recursive || options.load_metadata_only
               ? list_stream(&listing, &list, err)
               : list_pages(&listing, &list, &options, err);
}

enum fs_file_place fs_file_place(struct alx_fs *fs, int64_t file_id, const char *path,
                                 char *out_path)
{
    Alluxio__Grpc__File__GetFilePathPRequest request =
        ALLUXIO__GRPC__FILE__GET_FILE_PATH_PREQUEST__INIT;
    struct arena *arena = arena_new(PLACE_ARENA_BYTES);
    enum fs_file_place place = FS_FILE_THERE;
    ProtobufCMessage *reply = NULL;
    struct alx_error error;
    struct deadline deadline;

    if (arena == NULL) {
        return FS_FILE_THERE;
    }
    fs_start_deadline(fs, &deadline, PLACE_TIMEOUT_MS);
    request.has_fileid = true;
    request.fileid = file_id;
    enum alx_code code = master_call(fs->master, &deadline, FS_SERVICE "GetFilePath", &request.base,
                                     &alluxio__grpc__file__get_file_path_presponse__descriptor,
                                     arena, &reply, &error);
    const Alluxio__Grpc__File__GetFilePathPResponse *found =
        (const Alluxio__Grpc__File__GetFilePathPResponse *)reply;

    if (code == ALX_NOT_FOUND) {
        place = FS_FILE_GONE;
    } else if (code == ALX_OK && found->path != NULL && strcmp(found->path, path) != 0 &&
               strlen(found->path) < PATH_BUFFER_BYTES) {
        place = FS_FILE_MOVED;
        if (out_path != NULL) {
            memcpy(out_path, found->path, strlen(found->path) + 1);
        }
    }
    arena_free(arena);
    return place;
}

bool alx_fs_knows(struct alx_fs *fs, const char *path)
{
    return atomic_load_explicit(&fs->connected, memory_order_acquire) &&
           delegations_lookup(fs->delegations, path, NULL) != DELEGATION_ASK;
}
