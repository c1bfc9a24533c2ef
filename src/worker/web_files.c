/* The block store knows only file ids, so the names for one page come from the leader. The requests
 * use an unprivileged user, so the master refuses names that are not public. */
#include "worker/web_files.h"

#include <stdlib.h>
#include <string.h>

#include "alluxio/file_system_master.pb-c.h"
#include "common/base/ids.h"
#include "common/base/messages.h"
#include "common/rpc/client/master_link.h"
#include "common/web/site.h"

#define SERVICE "/alluxio.grpc.file.FileSystemMasterClientService/"
#define WAIT_MS 5000
#define PAGE_FILES 20
#define PAGE_FILES_MAX 100
#define BLOCKS_MAX 100000u /* maximum blocks scanned */
#define REPLY_BYTES (64u << 20)

struct web_files {
    struct worker *worker;
    struct rpc_client *rpc;
    struct master_link *masters;
};

struct cached_block {
    uint64_t id;
    const struct tier_dir *dir;
};

struct blocks {
    struct cached_block *list;
    size_t count;
};

static bool collect_block(void *context, uint64_t block_id, const struct tier_dir *dir)
{
    struct blocks *blocks = context;

    blocks->list[blocks->count++] = (struct cached_block){.id = block_id, .dir = dir};
    return blocks->count < BLOCKS_MAX;
}

static int compare_block_ids(const void *a, const void *b)
{
    uint64_t left = ((const struct cached_block *)a)->id;
    uint64_t right = ((const struct cached_block *)b)->id;

    return left < right ? -1 : left > right;
}

/* Get a file's status. Return NULL if it is not visible or the master is unavailable. */
static const Alluxio__Grpc__File__FileInfo *get_file_info(struct web_files *files,
                                                          struct deadline *deadline,
                                                          struct arena *arena, uint64_t file_id)
{
    Alluxio__Grpc__File__GetFilePathPRequest by_id =
        ALLUXIO__GRPC__FILE__GET_FILE_PATH_PREQUEST__INIT;
    Alluxio__Grpc__File__GetStatusPRequest request = ALLUXIO__GRPC__FILE__GET_STATUS_PREQUEST__INIT;
    Alluxio__Grpc__File__GetStatusPOptions options = ALLUXIO__GRPC__FILE__GET_STATUS_POPTIONS__INIT;
    ProtobufCMessage *reply;
    struct alx_error err;
    char *path;

    by_id.has_fileid = 1;
    by_id.fileid = (int64_t)file_id;
    if (master_call(files->masters, deadline, SERVICE "GetFilePath", &by_id.base,
                    &alluxio__grpc__file__get_file_path_presponse__descriptor, arena, &reply,
                    &err) != ALX_OK) {
        return NULL;
    }
    path = strdup(text_or_empty(((Alluxio__Grpc__File__GetFilePathPResponse *)reply)->path));
    request.path = path;
    request.options = &options;
    options.has_updatetimestamps = 1;
    options.updatetimestamps = 0;
    if (path == NULL || master_call(files->masters, deadline, SERVICE "GetStatus", &request.base,
                                    &alluxio__grpc__file__get_status_presponse__descriptor, arena,
                                    &reply, &err) != ALX_OK) {
        reply = NULL;
    }
    free(path);
    return reply == NULL ? NULL : ((Alluxio__Grpc__File__GetStatusPResponse *)reply)->fileinfo;
}

/* {tier: [{"id":..,"blockLength":..}, ...]} */
static json_t *on_tiers(const struct cached_block *blocks, size_t count,
                        const Alluxio__Grpc__File__FileInfo *info)
{
    json_t *object = json_object();

    for (size_t i = 0; i < count; i++) {
        const char *alias = blocks[i].dir == NULL ? "" : blocks[i].dir->alias;
        uint64_t length = info == NULL
                              ? 0
                              : piece_length((uint64_t)info->length, (uint64_t)info->blocksizebytes,
                                             id_sequence(blocks[i].id));

        if (json_object_get(object, alias) == NULL) {
            (void)json_object_set_new(object, alias, json_array());
        }
        (void)json_array_append_new(json_object_get(object, alias),
                                    json_pack("{s:I, s:I, s:b, s:b}", "id",
                                              (json_int_t)blocks[i].id, "blockLength",
                                              (json_int_t)length, "inTier", 1, "isInHighestTier",
                                              blocks[i].dir != NULL && blocks[i].dir->level == 0));
    }
    return object;
}

static json_t *file_json(struct web_files *files, struct deadline *deadline, struct arena *arena,
                         const struct cached_block *blocks, size_t count)
{
    uint64_t file_id = id_file_of_block(blocks[0].id);
    const Alluxio__Grpc__File__FileInfo *info = get_file_info(files, deadline, arena, file_id);

    return json_pack("{s:I, s:o, s:o, s:o, s:o, s:I, s:i, s:b, s:b, s:i, s:o}", "id",
                     (json_int_t)file_id, "name", web_text(info == NULL ? NULL : info->name),
                     "absolutePath", web_text(info == NULL ? NULL : info->path), "urlPath",
                     web_url_text(info == NULL ? "" : text_or_empty(info->path)), "size",
                     web_size(info == NULL ? -1 : info->length), "sizeBytes",
                     (json_int_t)(info == NULL ? -1 : info->length), "blockCount", (int)count,
                     "isDirectory", 0, "inAlluxio", 1, "inAlluxioPercentage",
                     info == NULL ? 0 : info->inalluxiopercentage, "blocksOnTier",
                     on_tiers(blocks, count, info));
}

int web_files_serve(void *context, const struct web_request *request, struct web_response *answer)
{
    struct web_files *files = context;
    struct store *store = files->worker->store;
    int64_t offset = web_count(request, "offset", 0);
    int64_t limit = web_count(request, "limit", PAGE_FILES);
    struct blocks blocks = {0};
    struct deadline deadline;
    struct arena *arena;
    json_t *shown, *tiers;
    int64_t number = 0;

    if (offset < 0 || limit < 0 || limit > PAGE_FILES_MAX) {
        return web_refuse(answer, 400, "offset is a number from 0 on, limit one from 0 to 100");
    }
    if (!web_site_shows_files(files->worker->conf)) {
        return web_refuse(answer, 403,
                          "files are not shown: " CONF_ALLUXIO_WEB_FILE_INFO_ENABLED "=false");
    }
    blocks.list = malloc(BLOCKS_MAX * sizeof(*blocks.list));
    arena = arena_new(REPLY_BYTES);
    if (blocks.list == NULL || arena == NULL) {
        free(blocks.list);
        arena_free(arena);
        return 500;
    }
    shown = json_array();
    tiers = json_array();
    store_for_each_block(store, collect_block, &blocks);
    qsort(blocks.list, blocks.count, sizeof(*blocks.list), compare_block_ids);
    deadline_start(&deadline, WAIT_MS, NULL);
    deadline.strict = true; /* files not resolved in time are shown without names */
    for (size_t i = 0, end; i < blocks.count; i = end, number++) {
        for (end = i + 1; end < blocks.count &&
                          id_container(blocks.list[end].id) == id_container(blocks.list[i].id);) {
            end++;
        }
        if (number >= offset && number - offset < limit) {
            (void)json_array_append_new(
                shown, file_json(files, &deadline, arena, &blocks.list[i], end - i));
        }
    }
    for (unsigned level = 0; level < store_tier_count(store); level++) {
        (void)json_array_append_new(tiers, json_string(store_tier_alias(store, level)));
    }
    free(blocks.list);
    arena_free(arena);
    return web_reply(answer, json_pack("{s:b, s:s, s:s, s:s, s:[], s:o, s:I, s:I, s:o, s:s}",
                                       "debug", 0, "fatalError", "", "invalidPathError", "", "path",
                                       "", "fileBlocksOnTier", "fileInfos", shown, "ntotalFile",
                                       (json_int_t)number, "cachedFiles",
                                       (json_int_t)store_file_count(store), "orderedTierAliases",
                                       tiers, "blockSizeBytes", ""));
}

void web_files_free(struct web_files *files)
{
    if (files != NULL) {
        master_link_close(files->masters);
        rpc_client_free(files->rpc);
        free(files);
    }
}

enum alx_code web_files_new(struct worker *worker, struct web_files **out_files,
                            struct alx_error *err)
{
    struct web_files *files = calloc(1, sizeof(*files));
    enum alx_code code;

    if (files == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    files->worker = worker;
    code = rpc_client_new(worker->conf, 1, &files->rpc, err);
    if (code == ALX_OK) {
        rpc_client_set_user(files->rpc, WEB_USER);
        code = master_link_open(worker->conf, files->rpc, NULL, &files->masters, err);
    }
    if (code != ALX_OK) {
        web_files_free(files);
        return code;
    }
    *out_files = files;
    return ALX_OK;
}
