/* List fully cached files. There may be millions, so only a sample is examined. */
#include <stdlib.h>
#include <string.h>

#include "common/base/format.h"
#include "common/base/ids.h"
#include "common/base/times.h"
#include "master/namespace/memory_read.h"
#include "master/web/web_internal.h"

#define FILES_MAX 10000
#define PAGE_FILES 20
#define BLOCKS_MAX 100000u /* blocks checked, over all files */

struct cached_file {
    char *path;              /* owned */
    struct inode_view inode; /* its strings are invalid; see the copies below */
    char owner[256], group[256];
};

/* Fill @out and return true if the file is fully cached and visible to every user. */
static bool get_cached_file(const struct master *master, const struct caller *caller,
                            uint64_t file_id, unsigned *blocks_left, struct cached_file *out)
{
    char path[PATH_BUFFER_BYTES];
    struct memory_read read = {0};
    bool found;

    do {
        struct namespace_lookup at;
        struct alx_error err;

        memory_read_begin(&read, master->ns);
        found = namespace_get(master->ns, file_id, &out->inode) && out->inode.completed &&
                namespace_path(master->ns, file_id, path) &&
                permission_lookup(caller, master->ns, path, &at, &err) == ALX_OK && at.found;
        if (found) {
            (void)strncpy(out->owner, out->inode.owner, sizeof(out->owner) - 1);
            (void)strncpy(out->group, out->inode.group, sizeof(out->group) - 1);
        }
    } while (memory_read_retry(&read));
    found = found && out->inode.block_count <= *blocks_left;
    for (uint32_t i = 0; found && i < out->inode.block_count; i++) {
        (*blocks_left)--;
        found = block_master_presence(master->blocks, id_block(id_container(file_id), i))
                    .replica_count > 0;
    }
    out->path = found ? strdup(path) : NULL;
    return out->path != NULL;
}

static int compare_paths(const void *a, const void *b)
{
    return strcmp(((const struct cached_file *)a)->path, ((const struct cached_file *)b)->path);
}

static json_t *file_json(const struct conf *conf, const struct cached_file *file)
{
    const struct inode_view *inode = &file->inode;
    char mode[12];

    return json_pack(
        "{s:o, s:o, s:o, s:b, s:b, s:i, s:o, s:I, s:o, s:o, s:s, s:o, s:I, s:b}", "name",
        web_text(strrchr(file->path, '/') + 1), "absolutePath", web_text(file->path), "urlPath",
        web_url_text(file->path), "isDirectory", 0, "inAlluxio", 1, "inAlluxioPercentage", 100,
        "size", web_size((int64_t)inode->length_bytes), "sizeBytes",
        (json_int_t)inode->length_bytes, "owner", web_text(file->owner), "group",
        web_text(file->group), "mode", format_mode(inode->mode, false, mode), "modificationTime",
        web_date(conf, times_to_ms(inode->modification_ns)), "modificationTimeMs",
        (json_int_t)times_to_ms(inode->modification_ns), "pinned", (int)inode->pinned);
}

/* Collect up to @max cached files, sorted by path, and return their number. */
static size_t collect_files(const struct master *master, struct cached_file *files, size_t max)
{
    const struct group_list *groups = groups_lookup(master->groups, WEB_USER);
    uint64_t *ids = malloc(max * sizeof(*ids));
    unsigned blocks_left = BLOCKS_MAX;
    struct caller caller;
    size_t count = 0, sampled;

    if (ids != NULL && groups != NULL) {
        caller_init(&caller, &master->permission, WEB_USER, groups);
        sampled = block_master_sample(master->blocks, ids, max);
        for (size_t i = 0; i < sampled; i++) {
            count += get_cached_file(master, &caller, id_file_of_block(ids[i]), &blocks_left,
                                     &files[count]);
        }
    }
    group_list_unref(groups);
    free(ids);
    qsort(files, count, sizeof(*files), compare_paths);
    return count;
}

int web_data(void *context, const struct web_request *request, struct web_response *answer)
{
    const struct master_web *web = context;
    const struct master *master = web->master;
    int64_t offset = web_count(request, "offset", 0);
    int64_t limit = web_count(request, "limit", PAGE_FILES);
    int64_t max = conf_int(master->conf, CONF_ALLUXIO_MASTER_WEB_IN_ALLUXIO_DATA_PAGE_COUNT);
    struct cached_file *files;
    json_t *shown;
    size_t count;

    if (offset < 0 || limit < 0) {
        return web_refuse(answer, 400, "offset and limit must be at least 0");
    }
    if (!web_site_shows_files(master->conf)) {
        return web_refuse(answer, 403,
                          "files are not shown: " CONF_ALLUXIO_WEB_FILE_INFO_ENABLED "=false");
    }
    max = max < 1 ? 1 : max > FILES_MAX ? FILES_MAX : max;
    files = calloc((size_t)max, sizeof(*files));
    if (files == NULL) {
        return 500;
    }
    shown = json_array();
    count = collect_files(master, files, (size_t)max);
    for (size_t i = (size_t)offset; i < count && i - (size_t)offset < (size_t)limit; i++) {
        (void)json_array_append_new(shown, file_json(master->conf, &files[i]));
    }
    for (size_t i = 0; i < count; i++) {
        free(files[i].path);
    }
    free(files);
    return web_reply(answer, json_pack("{s:b, s:s, s:s, s:b, s:o, s:I, s:o}", "debug", 0,
                                       "fatalError", "", "permissionError", "", "showPermissions",
                                       (int)master->permission.enabled, "fileInfos", shown,
                                       "inAlluxioFileNum", (json_int_t)count, "masterNodeAddress",
                                       json_sprintf("%s:%u", master->host, master->rpc_port)));
}
