/* HDFS directory creation and attribute changes. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/log.h"
#include "common/base/path.h"
#include "common/base/times.h"
#include "common/ufs/hdfs/hdfs_internal.h"

#define PARENT_MODE 0755

/* --- Attributes --- */

/* Run and free @call, which changes one attribute. */
static enum alx_code run_attribute_call(struct hdfs_call *call, struct alx_error *err)
{
    enum alx_code code = hdfs_call_run(call, "setting the attributes of", err);

    hdfs_call_deinit(call);
    return code;
}

static bool differs(const char *wanted, const char *is)
{
    return wanted != NULL && strcmp(wanted, is) != 0;
}

static enum alx_code apply_owner(struct hdfs_ufs *ufs, const char *path,
                                 const struct ufs_attributes *attributes, struct ufs_status *status,
                                 struct alx_error *err)
{
    static _Atomic long long last_ms;
    const char *owner = differs(attributes->owner, status->owner) ? attributes->owner : NULL;
    const char *group = differs(attributes->group, status->group) ? attributes->group : NULL;
    struct hdfs_call call;
    enum alx_code code;

    if (owner == NULL && group == NULL) {
        return ALX_OK;
    }
    hdfs_call_init(&call, ufs, "PUT", "op=SETOWNER", path);
    hdfs_call_add(&call, "owner", owner);
    hdfs_call_add(&call, "group", group);
    code = run_attribute_call(&call, err);
    if (code == ALX_OK && owner != NULL) {
        (void)snprintf(status->owner, sizeof(status->owner), "%s", owner);
    }
    if (code == ALX_OK && group != NULL) {
        (void)snprintf(status->group, sizeof(status->group), "%s", group);
    }
    if (code != ALX_PERMISSION_DENIED || attributes->owner_required) {
        return code;
    }
    if (log_every(&last_ms, 10000)) {
        LOG_WARN("event=owner_not_in_ufs file=%s reason=\"%s\" action=kept_in_namespace "
                 "hint=\"only the HDFS superuser can change owners\"",
                 log_text(path), log_text(err->message));
    }
    return ALX_OK;
}

enum alx_code hdfs_apply(struct hdfs_ufs *ufs, const char *path,
                         const struct ufs_attributes *attributes, struct ufs_status *status,
                         struct alx_error *err)
{
    uint32_t mode = (uint32_t)attributes->mode & 01777u; /* HDFS has no set-id bits */
    int64_t mtime_ms = times_to_ms(attributes->mtime_ns);
    enum alx_code code = apply_owner(ufs, path, attributes, status, err);
    struct hdfs_call call;
    char text[32];

    if (code == ALX_OK && attributes->mode != -1 && mode != status->mode) {
        (void)snprintf(text, sizeof(text), "%" PRIo32, mode);
        hdfs_call_init(&call, ufs, "PUT", "op=SETPERMISSION", path);
        hdfs_call_add(&call, "permission", text);
        code = run_attribute_call(&call, err);
        status->mode = mode;
    }
    if (code == ALX_OK && attributes->mtime_ns != UFS_TIME_UNCHANGED &&
        mtime_ms != times_to_ms(status->mtime_ns)) {
        mtime_ms = mtime_ms < 0 ? 0 : mtime_ms; /* HDFS treats a negative time as "unchanged" */
        (void)snprintf(text, sizeof(text), "%" PRId64, mtime_ms);
        hdfs_call_init(&call, ufs, "PUT", "op=SETTIMES&accesstime=-1", path);
        hdfs_call_add(&call, "modificationtime", text);
        code = run_attribute_call(&call, err);
        hdfs_status_set_time(status, mtime_ms);
    }
    return code;
}

enum alx_code hdfs_set_attributes(struct ufs *base, const char *path,
                                  const struct ufs_attributes *attributes, struct alx_error *err)
{
    struct ufs_status status;
    enum alx_code code = hdfs_stat(base, path, &status, err);

    return code == ALX_OK ? hdfs_apply(hdfs_of(base), path, attributes, &status, err) : code;
}

/* --- Directories --- */

static enum alx_code make_directory(struct hdfs_ufs *ufs, const char *path, uint32_t mode,
                                    struct alx_error *err)
{
    struct hdfs_call call;
    char text[16];
    bool done = false;
    enum alx_code code;

    (void)snprintf(text, sizeof(text), "%" PRIo32, mode & 01777u);
    hdfs_call_init(&call, ufs, "PUT", "op=MKDIRS", path);
    hdfs_call_add(&call, "permission", text);
    code = hdfs_call_run_boolean(&call, "making the directory", &done, err);
    hdfs_call_deinit(&call);
    return code != ALX_OK || done
               ? code
               : alx_fail(err, ALX_UNAVAILABLE, "making the directory %.300s: HDFS returned false",
                          path);
}

enum alx_code hdfs_mkdir(struct ufs *base, const char *path,
                         const struct ufs_attributes *attributes, struct alx_error *err)
{
    struct hdfs_ufs *ufs = hdfs_of(base);
    struct ufs_status status;
    enum alx_code code = hdfs_stat(base, path, &status, err);
    uint32_t mode = attributes->mode == -1 ? PARENT_MODE : (uint32_t)attributes->mode;
    char parent[LIMIT_PATH_BYTES + 1];

    if (code == ALX_OK) {
        return status.type == UFS_DIRECTORY
                   ? ALX_OK
                   : alx_fail_posix(err, ALX_ALREADY_EXISTS, EEXIST,
                                    "making the directory %.300s: a file has this name", path);
    }
    if (code != ALX_NOT_FOUND) {
        return code;
    }
    path_parent(path, parent);
    code = mode == PARENT_MODE ? ALX_OK : make_directory(ufs, parent, PARENT_MODE, err);
    if (code == ALX_OK) { /* MKDIRS gives missing parents the same mode */
        code = make_directory(ufs, path, mode, err);
    }
    if (code == ALX_OK) {
        code = hdfs_stat(base, path, &status, err);
    }
    return code == ALX_OK ? hdfs_apply(ufs, path, attributes, &status, err) : code;
}
