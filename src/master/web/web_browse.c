/* Browse files as an unprivileged user. The page queries the leader and a worker over the network,
 * under a user name that does not exist. Permissions therefore apply as for any client, directories
 * are loaded from the UFS, and a standby shows the same as the leader. */
#include <string.h>

#include "alluxio/block_worker.pb-c.h"
#include "alluxio/file_system_master.pb-c.h"
#include "common/base/format.h"
#include "common/base/ids.h"
#include "common/base/messages.h"
#include "common/base/path.h"
#include "common/rpc/client/call.h"
#include "master/web/web_internal.h"

#define SERVICE "/alluxio.grpc.file.FileSystemMasterClientService/"
#define READ_BLOCK "/alluxio.grpc.block.BlockWorker/ReadBlock"
#define RESPONSE_CHUNK_FIELD 1u
#define CHUNK_DATA_FIELD 1u
#define PAGE_ENTRIES 20 /* as in Alluxio */
#define PAGE_ENTRIES_MAX 1000
#define PREVIEW_BYTES 5120 /* as in Alluxio */
#define BLOCKS_SHOWN_MAX 1000u
#define REPLY_BYTES (64u << 20)

/* The requested range: entries of a directory, or bytes of a file. */
struct part {
    int64_t offset;
    bool from_end;     /* @offset counts from the end */
    const char *after; /* start after this name; NULL: skip @offset entries, one by one */
    int64_t limit;     /* entries */
    bool usage;        /* sum the subtree instead of listing; @after is then an absolute path */
};

/* Return the start of @part within @total entries or bytes. */
static int64_t begin_of(const struct part *part, int64_t total)
{
    return !part->from_end ? part->offset : part->offset < total ? total - part->offset : 0;
}

struct browsing {
    const struct master_web *web;
    struct arena *arena;
    struct deadline deadline;
    struct alx_error err;
};

/* --- A file or directory in JSON --- */

static json_t *locations_json(const Alluxio__Grpc__BlockInfo *block, bool with_tier)
{
    json_t *array = json_array();

    for (size_t i = 0; i < block->n_locations; i++) {
        const Alluxio__Grpc__BlockLocation *at = block->locations[i];
        json_t *host = web_text(at->workeraddress == NULL ? "" : at->workeraddress->host);

        (void)json_array_append_new(array, with_tier ? json_pack("{s:o, s:o}", "host", host, "tier",
                                                                 web_text(at->tieralias))
                                                     : host);
    }
    return array;
}

static json_t *block_json(const Alluxio__Grpc__BlockInfo *block)
{
    return json_pack(
        "{s:I, s:I, s:b, s:b, s:i, s:o, s:o}", "id", (json_int_t)block->blockid, "blockLength",
        (json_int_t)block->length, "inTier", block->n_locations > 0, "isInHighestTier",
        block->n_locations > 0 && strcmp(text_or_empty(block->locations[0]->tieralias), "MEM") == 0,
        "lastAccessTimeMs", 0, "locations", locations_json(block, false), "replicas",
        locations_json(block, true));
}

static json_t *blocks_json(const Alluxio__Grpc__File__FileInfo *info)
{
    json_t *array = json_array();

    for (size_t i = 0; i < info->n_fileblockinfos && i < BLOCKS_SHOWN_MAX; i++) {
        if (info->fileblockinfos[i]->blockinfo != NULL) {
            (void)json_array_append_new(array, block_json(info->fileblockinfos[i]->blockinfo));
        }
    }
    return array;
}

/* Build Alluxio's UIFileInfo, plus the raw numbers behind its formatted fields. */
static json_t *file_json(const struct conf *conf, const Alluxio__Grpc__File__FileInfo *info)
{
    char mode[12];
    json_t *file = json_pack(
        "{s:o, s:o, s:o, s:b, s:s, s:o, s:o, s:o, s:b, s:i, s:b, s:o}", "name",
        web_text(info->name), "absolutePath", web_text(info->path), "urlPath",
        web_url_text(text_or_empty(info->path)), "isDirectory", (int)info->folder, "mode",
        format_mode((uint32_t)info->mode, info->folder, mode), "owner", web_text(info->owner),
        "group", web_text(info->group), "persistenceState", web_text(info->persistencestate),
        "pinned", (int)info->pinned, "inAlluxioPercentage", info->inalluxiopercentage, "inAlluxio",
        info->inalluxiopercentage == 100, "size", web_size(info->length));

    (void)json_object_update_new(
        file, json_pack("{s:I, s:I, s:o, s:o, s:o, s:I, s:b, s:b, s:[], s:{}}", "id",
                        (json_int_t)info->fileid, "sizeBytes", (json_int_t)info->length,
                        "blockSizeBytes", web_size(info->blocksizebytes), "creationTime",
                        web_date(conf, info->creationtimems), "modificationTime",
                        web_date(conf, info->lastmodificationtimems), "modificationTimeMs",
                        (json_int_t)info->lastmodificationtimems, "completed", (int)info->completed,
                        "mountPoint", (int)info->mountpoint, "fileLocations", "blocksOnTier"));
    return file;
}

/* --- Directories --- */

/* Get a status. With @to_read, fail with PERMISSION_DENIED unless the contents are readable. */
static enum alx_code get_status(struct browsing *at, const char *path, bool to_read,
                                const Alluxio__Grpc__File__FileInfo **out_info)
{
    Alluxio__Grpc__File__GetStatusPRequest request = ALLUXIO__GRPC__FILE__GET_STATUS_PREQUEST__INIT;
    Alluxio__Grpc__File__GetStatusPOptions options = ALLUXIO__GRPC__FILE__GET_STATUS_POPTIONS__INIT;
    ProtobufCMessage *reply;

    request.path = (char *)(uintptr_t)path; /* protobuf-c fields are not const */
    request.options = &options;
    options.has_updatetimestamps = 1; /* browsing does not count as an access */
    options.updatetimestamps = 0;
    options.has_accessmode = to_read;
    options.accessmode = ALLUXIO__GRPC__BITS__READ;
    if (master_call(at->web->masters, &at->deadline, SERVICE "GetStatus", &request.base,
                    &alluxio__grpc__file__get_status_presponse__descriptor, at->arena, &reply,
                    &at->err) != ALX_OK) {
        return at->err.code;
    }
    *out_info = ((const Alluxio__Grpc__File__GetStatusPResponse *)reply)->fileinfo;
    return *out_info != NULL
               ? ALX_OK
               : alx_fail(&at->err, ALX_INTERNAL, "the master's reply contains no file");
}

/* Fetch one page of the listing. The master sends only that page, however large the directory. */
static enum alx_code list_piece(struct browsing *at, const char *path, const struct part *part,
                                const Alluxio__Grpc__File__ListStatusPartialPResponse **out_listing)
{
    Alluxio__Grpc__File__ListStatusPartialPRequest request =
        ALLUXIO__GRPC__FILE__LIST_STATUS_PARTIAL_PREQUEST__INIT;
    Alluxio__Grpc__File__ListStatusPartialPOptions options =
        ALLUXIO__GRPC__FILE__LIST_STATUS_PARTIAL_POPTIONS__INIT;
    Alluxio__Grpc__File__ListStatusPOptions plain = ALLUXIO__GRPC__FILE__LIST_STATUS_POPTIONS__INIT;
    Alluxio__Grpc__File__FileSystemMasterCommonPOptions common =
        ALLUXIO__GRPC__FILE__FILE_SYSTEM_MASTER_COMMON_POPTIONS__INIT;
    ProtobufCMessage *reply;

    request.path = (char *)(uintptr_t)path;
    request.options = &options;
    options.options = &plain;
    if (part->usage) { /* loading or syncing a whole subtree would have no bound */
        plain.has_recursive = plain.recursive = 1;
        plain.has_loadmetadatatype = 1;
        plain.loadmetadatatype = ALLUXIO__GRPC__FILE__LOAD_METADATA_PTYPE__NEVER;
        plain.commonoptions = &common;
        common.has_syncintervalms = 1;
        common.syncintervalms = -1;
    }
    options.has_batchsize = 1;
    options.batchsize = (int32_t)part->limit;
    if (part->after != NULL) {
        options.offset_type_case =
            ALLUXIO__GRPC__FILE__LIST_STATUS_PARTIAL_POPTIONS__OFFSET_TYPE_START_AFTER;
        options.startafter = (char *)(uintptr_t)part->after;
    } else {
        options.offset_type_case =
            ALLUXIO__GRPC__FILE__LIST_STATUS_PARTIAL_POPTIONS__OFFSET_TYPE_OFFSET_COUNT;
        options.offsetcount = part->offset > INT32_MAX ? INT32_MAX : (int32_t)part->offset;
    }
    if (master_call(at->web->masters, &at->deadline, SERVICE "ListStatusPartial", &request.base,
                    &alluxio__grpc__file__list_status_partial_presponse__descriptor, at->arena,
                    &reply, &at->err) != ALX_OK) {
        return at->err.code;
    }
    *out_listing = (const Alluxio__Grpc__File__ListStatusPartialPResponse *)reply;
    return ALX_OK;
}

static enum alx_code add_listing(struct browsing *at, json_t *page, const char *path,
                                 struct part *part)
{
    const struct part first = {.limit = 1};
    const Alluxio__Grpc__File__ListStatusPartialPResponse *listing;
    enum alx_code code = ALX_OK;

    if (part->from_end) { /* the status may not count entries that only the UFS has */
        code = list_piece(at, path, &first, &listing);
        part->offset = code == ALX_OK ? begin_of(part, listing->filecount) : part->offset;
    }
    code = code == ALX_OK ? list_piece(at, path, part, &listing) : code;
    if (code != ALX_OK) {
        return code;
    }
    json_t *files = json_array();

    for (size_t i = 0; i < listing->n_fileinfos; i++) {
        (void)json_array_append_new(files, file_json(at->web->master->conf, listing->fileinfos[i]));
    }
    (void)json_object_set_new(page, "fileInfos", files);
    (void)json_object_set_new(page, "ntotalFile", json_integer((json_int_t)listing->filecount));
    return ALX_OK;
}

/* Return true if a recursive listing includes all children of the directory @id. It omits those
 * that only the UFS has, and those of a directory that the page's user cannot read. */
static bool lists_all_children(const struct master_web *web, int64_t id)
{
    struct master *master = web->master;
    const struct group_list *groups = groups_lookup(master->groups, WEB_USER);
    struct inode_view inode;
    struct caller caller;
    bool all;

    if (groups == NULL) {
        return false;
    }
    caller_init(&caller, &master->permission, WEB_USER, groups);
    namespace_rdlock(master->ns);
    all = namespace_get(master->ns, (uint64_t)id, &inode) &&
          (inode.children_loaded || !inode_is_in_ufs(&inode)) &&
          permission_has(&caller, &inode, PERMISSION_READ | PERMISSION_EXECUTE);
    namespace_rdunlock(master->ns);
    group_list_unref(groups);
    return all;
}

/* Sum one page of the recursive listing, as `fs du` sums all of it. The cost is that of a page,
 * however large the subtree. "next" is the value of "after" that continues the sum, or null. */
static enum alx_code add_usage(struct browsing *at, json_t *page, const char *path, int64_t id,
                               const struct part *part)
{
    const Alluxio__Grpc__File__ListStatusPartialPResponse *listing;
    uint64_t size_bytes = 0, cached_bytes = 0;
    bool unlisted = !lists_all_children(at->web, id);
    const char *last = NULL;

    if (list_piece(at, path, part, &listing) != ALX_OK) {
        return at->err.code;
    }
    for (size_t i = 0; i < listing->n_fileinfos; i++) {
        const Alluxio__Grpc__File__FileInfo *info = listing->fileinfos[i];

        if (info->folder) {
            unlisted = unlisted || !lists_all_children(at->web, info->fileid);
        } else if (info->length > 0) {
            size_bytes += (uint64_t)info->length;
            cached_bytes += (uint64_t)info->length * (uint64_t)info->inalluxiopercentage / 100;
        }
        last = info->path;
    }
    (void)json_object_set_new(
        page, "usage",
        json_pack("{s:I, s:I, s:b, s:o}", "sizeBytes", (json_int_t)size_bytes, "cachedBytes",
                  (json_int_t)cached_bytes, "unlisted", (int)unlisted, "next",
                  listing->istruncated && last != NULL ? web_url_text(last) : json_null()));
    return ALX_OK;
}

/* --- Content --- */

/* Return a worker that has the block, or else any worker, or NULL. */
static const Alluxio__Grpc__WorkerNetAddress *
choose_worker(struct browsing *at, const Alluxio__Grpc__File__FileInfo *info, uint32_t index)
{
    Alluxio__Grpc__Block__WorkerInfo **workers;

    if (index < info->n_fileblockinfos && info->fileblockinfos[index]->blockinfo != NULL &&
        info->fileblockinfos[index]->blockinfo->n_locations > 0) {
        return info->fileblockinfos[index]->blockinfo->locations[0]->workeraddress;
    }
    return web_list_workers(at->web->master, false, at->arena, &workers) == 0 ? NULL
                                                                              : workers[0]->address;
}

struct piece {
    uint32_t block;
    uint64_t offset_bytes; /* in the block */
    size_t length_bytes;
};

static enum alx_code receive(struct browsing *at, struct rpc_channel *channel,
                             const Alluxio__Grpc__File__FileInfo *info, const struct piece *piece,
                             uint8_t *data)
{
    uint64_t block_bytes = (uint64_t)info->blocksizebytes, length = (uint64_t)info->length;
    uint64_t start = piece->block * block_bytes;
    Alluxio__Grpc__Block__ReadRequest request = ALLUXIO__GRPC__BLOCK__READ_REQUEST__INIT;
    Alluxio__Proto__Dataserver__OpenUfsBlockOptions ufs =
        ALLUXIO__PROTO__DATASERVER__OPEN_UFS_BLOCK_OPTIONS__INIT;
    struct rpc_fill fill = {.field = RESPONSE_CHUNK_FIELD,
                            .inner_field = CHUNK_DATA_FIELD,
                            .data = data,
                            .capacity_bytes = piece->length_bytes,
                            .minimum_bytes = piece->length_bytes};
    struct rpc_stream *stream = NULL;
    enum alx_code code;

    request.has_block_id = request.has_offset = request.has_length = request.has_chunk_size = 1;
    request.block_id = (int64_t)id_block(id_container((uint64_t)info->fileid), piece->block);
    request.offset = (int64_t)piece->offset_bytes;
    request.length = request.chunk_size = (int64_t)piece->length_bytes;
    if (info->persisted) { /* otherwise only workers have it */
        request.open_ufs_block_options = &ufs;
        ufs.ufs_path = info->ufspath;
        ufs.has_offset_in_file = ufs.has_block_size = ufs.has_mountid = ufs.has_no_cache = 1;
        ufs.offset_in_file = (int64_t)start;
        ufs.block_size = (int64_t)(length - start < block_bytes ? length - start : block_bytes);
        ufs.mountid = info->mountid;
        ufs.no_cache = 1; /* browsing must not change the cache */
    }
    code = rpc_stream_open(channel, READ_BLOCK, deadline_remaining_ms(&at->deadline), &stream,
                           &at->err);
    if (code == ALX_OK) {
        code = call_send_message(stream, &at->deadline, &request.base, &at->err);
    }
    if (code == ALX_OK) {
        code = call_fill(stream, &at->deadline, &fill, &at->err);
    }
    if (code == ALX_OK && fill.length_bytes < piece->length_bytes) {
        code = alx_fail(&at->err, ALX_OUT_OF_RANGE, "the file is shorter than its recorded length");
    }
    if (stream != NULL) {
        rpc_stream_half_close(stream);
        rpc_stream_close(stream);
    }
    return code;
}

/* Add up to PREVIEW_BYTES from @offset, stopping at the end of the block. */
static enum alx_code add_content(struct browsing *at, json_t *page,
                                 const Alluxio__Grpc__File__FileInfo *info, uint64_t offset)
{
    uint64_t length = (uint64_t)info->length, block_bytes = (uint64_t)info->blocksizebytes;
    uint8_t data[PREVIEW_BYTES];
    struct rpc_channel *channel = NULL;
    struct piece piece;
    enum alx_code code;

    if (!info->completed) {
        return alx_fail(&at->err, ALX_FAILED_PRECONDITION, "the file is still being written");
    }
    if (offset >= length || block_bytes == 0) {
        (void)json_object_set_new(page, "fileData", json_string(""));
        return ALX_OK;
    }
    piece = (struct piece){.block = (uint32_t)(offset / block_bytes),
                           .offset_bytes = offset % block_bytes,
                           .length_bytes = PREVIEW_BYTES};
    if (piece.length_bytes > length - offset) {
        piece.length_bytes = (size_t)(length - offset);
    }
    if (piece.length_bytes > block_bytes - piece.offset_bytes) {
        piece.length_bytes = (size_t)(block_bytes - piece.offset_bytes);
    }
    const Alluxio__Grpc__WorkerNetAddress *worker = choose_worker(at, info, piece.block);

    if (worker == NULL) {
        return alx_fail(&at->err, ALX_UNAVAILABLE, "no worker is available to read the file");
    }
    struct rpc_channel_options options = {
        .address = {.host = worker->host, .port = (uint16_t)worker->rpcport},
        .group = RPC_GROUP_STREAMING};

    code = rpc_channel_new(at->web->rpc, &options, &channel, &at->err);
    code = code == ALX_OK ? receive(at, channel, info, &piece, data) : code;
    if (code == ALX_OK) {
        (void)json_object_set_new(page, "fileData", web_bytes(data, piece.length_bytes));
    }
    rpc_channel_close(channel);
    return code;
}

/* --- The page --- */

static json_t *ancestors_json(const char *path)
{
    json_t *array = json_array();
    char above[PATH_BUFFER_BYTES];

    for (const char *end = path; end != NULL && path[1] != '\0'; end = strchr(end + 1, '/')) {
        size_t bytes = end == path ? 1 : (size_t)(end - path);

        memcpy(above, path, bytes);
        above[bytes] = '\0';
        (void)json_array_append_new(
            array, json_pack("{s:o, s:o, s:o}", "name", web_text(strrchr(above, '/') + (bytes > 1)),
                             "absolutePath", web_text(above), "urlPath", web_url_text(above)));
    }
    return array;
}

/* Alluxio has a field for each kind of error. */
static void add_error(json_t *page, const struct alx_error *err)
{
    const char *field = err->code == ALX_NOT_FOUND           ? "fileDoesNotExistException"
                        : err->code == ALX_PERMISSION_DENIED ? "accessControlException"
                        : err->code == ALX_INVALID_ARGUMENT  ? "invalidPathException"
                                                             : "fatalError";

    (void)json_object_set_new(page, field, web_text(err->message));
}

static enum alx_code fill_page(struct browsing *at, json_t *page, const char *path,
                               struct part part)
{
    const Alluxio__Grpc__File__FileInfo *found;
    enum alx_code code = get_status(at, path, false, &found);

    if (code != ALX_OK) {
        return code;
    }
    (void)json_object_set_new(page, "currentDirectory", file_json(at->web->master->conf, found));
    (void)json_object_set_new(page, "blockSizeBytes", web_size(found->blocksizebytes));
    /* The next call reuses the arena, so use this reply first. */
    if (found->folder && part.usage) {
        code = add_usage(at, page, path, found->fileid, &part);
    } else if (found->folder) {
        code = add_listing(at, page, path, &part);
    } else {
        part.offset = begin_of(&part, found->length);
        (void)json_object_set_new(page, "fileBlocks", blocks_json(found));
        (void)json_object_set_new(page, "blockCount", json_integer((json_int_t)found->n_blockids));
        /* Check read permission here: visibility does not imply it, and workers do not check. */
        code = get_status(at, path, true, &found);
        code = code == ALX_OK ? add_content(at, page, found, (uint64_t)part.offset) : code;
    }
    (void)json_object_set_new(page, "viewingOffset", json_integer((json_int_t)part.offset));
    return code;
}

int web_browse(void *context, const struct web_request *request, struct web_response *answer)
{
    const struct master_web *web = context;
    const char *requested = web_argument(request, "path");
    const struct part part = {
        .offset = web_count(request, "offset", 0),
        .from_end = web_argument(request, "end") != NULL,
        .after = web_argument(request, "after"), /* extension: equally fast at any position */
        .limit = web_count(request, "limit", PAGE_ENTRIES),
        .usage = web_argument(request, "usage") != NULL, /* extension */
    };
    struct browsing at = {.web = web};
    char path[PATH_BUFFER_BYTES] = "/";
    enum alx_code code = ALX_OK;
    json_t *page;

    if (part.offset < 0 || part.limit <= 0 || part.limit > PAGE_ENTRIES_MAX) {
        return web_refuse(answer, 400, "offset must be at least 0, and limit from 1 to 1000");
    }
    if (!web_site_shows_files(web->master->conf)) {
        return web_refuse(answer, 403,
                          "files are not shown: " CONF_ALLUXIO_WEB_FILE_INFO_ENABLED "=false");
    }
    page = json_pack("{s:b, s:b, s:s, s:s, s:s, s:s, s:s, s:i, s:i, s:[], s:[], s:s}", "debug", 0,
                     "showPermissions", (int)web->master->permission.enabled, "fatalError", "",
                     "accessControlException", "", "fileDoesNotExistException", "",
                     "invalidPathException", "", "invalidPathError", "", "ntotalFile", 0,
                     "viewingOffset", 0, "fileInfos", "fileBlocks", "highestTierAlias", "MEM");
    (void)json_object_set_new(page, "fileData", json_null());
    (void)json_object_set_new(page, "masterNodeAddress",
                              json_sprintf("%s:%u", web->master->host, web->master->rpc_port));
    at.arena = arena_new(REPLY_BYTES);
    deadline_start(&at.deadline, web->browse_ms, NULL);
    at.deadline.strict = true; /* report a slow UFS instead of waiting */
    if (at.arena == NULL) {
        code = alx_fail(&at.err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    } else if (requested != NULL && requested[0] != '\0') {
        code = path_normalize(requested, path, &at.err);
    }
    code = code == ALX_OK ? fill_page(&at, page, path, part) : code;
    if (code != ALX_OK) {
        add_error(page, &at.err);
    }
    (void)json_object_set_new(page, "currentPath", web_text(path));
    (void)json_object_set_new(page, "pathInfos", ancestors_json(path));
    arena_free(at.arena);
    return web_reply(answer, page);
}
