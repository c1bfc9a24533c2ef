/* HDFS deletes. A reply can be lost after the delete took effect, so a retry that finds the path
 * gone counts as success. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/latch.h"
#include "common/ufs/hdfs/hdfs_internal.h"

enum alx_code hdfs_delete(struct hdfs_ufs *ufs, const char *path, struct alx_error *err)
{
    struct hdfs_call call;
    bool done = false;
    enum alx_code code;

    hdfs_call_init(&call, ufs, "DELETE", "op=DELETE&recursive=false", path);
    code = hdfs_call_run_boolean(&call, "deleting", &done, err);
    if (code == ALX_OK && !done && call.sent <= 1) {
        code = alx_fail(err, ALX_NOT_FOUND, "deleting %.300s: it is not there", path);
    }
    hdfs_call_deinit(&call);
    return code;
}

struct leftovers {
    struct buf names; /* NUL-separated */
    bool others;      /* the directory has other entries */
};

static bool note_leftover(void *context, const char *name, const struct ufs_status *status)
{
    struct leftovers *leftovers = context;

    (void)status;
    leftovers->others =
        !ufs_is_temporary(name) || !buf_append(&leftovers->names, name, strlen(name) + 1);
    return !leftovers->others;
}

/* Remove the temporary files of a directory that is being deleted, if it has nothing else. */
static enum alx_code remove_leftovers(struct hdfs_ufs *ufs, const char *path, struct alx_error *err)
{
    struct leftovers leftovers = {0};
    enum alx_code code = hdfs_list_all(ufs, path, note_leftover, &leftovers, err);
    const char *end = (const char *)leftovers.names.data + leftovers.names.length_bytes;
    const char *name = (const char *)leftovers.names.data;

    for (; code == ALX_OK && !leftovers.others && name < end; name += strlen(name) + 1) {
        char file[LIMIT_PATH_BYTES + LIMIT_NAME_BYTES + 2];

        (void)snprintf(file, sizeof(file), "%s/%s", path, name);
        code = hdfs_delete(ufs, file, err);
        code = code == ALX_NOT_FOUND ? ALX_OK : code;
    }
    buf_deinit(&leftovers.names);
    return code;
}

enum alx_code hdfs_remove(struct ufs *base, const char *path, enum ufs_type type, bool durable,
                          struct alx_error *err)
{
    struct hdfs_ufs *ufs = hdfs_of(base);
    struct ufs_status status;
    enum alx_code code = hdfs_stat(base, path, &status, err);

    (void)durable; /* the name node journals the change before it replies */
    if (code != ALX_OK) {
        return code;
    }
    if ((status.type == UFS_DIRECTORY) != (type == UFS_DIRECTORY)) {
        return alx_fail_posix(err, ALX_INVALID_ARGUMENT, type == UFS_DIRECTORY ? ENOTDIR : EISDIR,
                              "deleting %.300s: it is %s", path,
                              type == UFS_DIRECTORY ? "not a directory" : "a directory");
    }
    code = hdfs_delete(ufs, path, err);
    if (code == ALX_FAILED_PRECONDITION && err->posix == ENOTEMPTY) {
        code = remove_leftovers(ufs, path, err);
        code = code == ALX_OK ? hdfs_delete(ufs, path, err) : code;
    }
    return code;
}

/* --- Bulk deletes --- */

struct removal {
    struct hdfs_call call;
    struct latch *latch;
    struct alx_error error;
};

static void removal_done(struct http_request *request)
{
    struct removal *removal = container_of(request, struct removal, call.request);

    /* ignore the boolean: false means already gone */
    (void)!hdfs_call_end(&removal->call, "deleting", &removal->error);
    latch_done(removal->latch);
}

/* Start all deletes at once. The name node connection limit bounds the concurrency. */
enum alx_code hdfs_remove_files(struct ufs *base, const char *const *paths, size_t count,
                                struct alx_error *err)
{
    struct hdfs_ufs *ufs = hdfs_of(base);
    struct removal *removals = calloc(count, sizeof(*removals));
    enum alx_code code = ALX_OK;
    struct latch latch;

    if (removals == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "deleting files: out of memory");
    }
    latch_init(&latch, count);
    for (size_t i = 0; i < count; i++) {
        struct removal *removal = &removals[i];

        removal->latch = &latch;
        hdfs_call_init(&removal->call, ufs, "DELETE", "op=DELETE&recursive=false", paths[i]);
        removal->call.request.done = removal_done;
        if (http_start(ufs->names, &removal->call.request, &removal->error) != ALX_OK) {
            latch_done(&latch);
        }
    }
    latch_wait(&latch, 0);
    for (size_t i = 0; i < count; i++) {
        code = code == ALX_OK ? ufs_pass_error(&removals[i].error, err) : code;
        hdfs_call_deinit(&removals[i].call);
    }
    free(removals);
    return code;
}
