#include "worker/tasks/ufs_file.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/path.h"
#include "common/base/random.h"
#include "common/base/times.h"

enum alx_code ufs_file_set_path(struct ufs_file *file, const char *path, struct alx_error *err)
{
    free(file->path);
    file->path = strdup(path);
    return file->path != NULL
               ? ALX_OK
               : alx_fail(err, ALX_RESOURCE_EXHAUSTED, "writing to a UFS: out of memory");
}

enum alx_code ufs_file_locate(struct ufs_file *file, int64_t mount_id, const char *ufs_path,
                              struct alx_error *err)
{
    char path[PATH_BUFFER_BYTES];
    enum alx_code code =
        mount_locate(file->worker->mounts, mount_id, ufs_path, &file->mount, path, err);

    return code == ALX_OK ? ufs_file_set_path(file, path, err) : code;
}

/* Build the temporary path in @path. It is in the file's directory, or in an ancestor if that is
 * missing or its path is too long. */
static struct ufs_hidden hidden_location(const struct ufs_file *file,
                                         char directory[PATH_BUFFER_BYTES],
                                         char path[PATH_BUFFER_BYTES])
{
    char name[UFS_TEMPORARY_BYTES];

    ufs_temporary_name(file->temporary, name);
    path_parent(file->path, directory);
    for (unsigned i = 0; i < file->levels_up || !path_join(directory, name, path); i++) {
        path_parent(directory, directory);
    }
    return (struct ufs_hidden){.hidden = path, .path = file->path};
}

/* Create the temporary file without creating directories. A missing directory may have been
 * renamed, and creating it would bring it back. The master creates it when it publishes the
 * file. */
static enum alx_code create_hidden(struct ufs_file *file, struct ufs *ufs, struct alx_error *err)
{
    char directory[PATH_BUFFER_BYTES], path[PATH_BUFFER_BYTES];
    struct ufs_hidden hidden;
    enum alx_code code;

    random_fill(&file->temporary, sizeof(file->temporary));
    hidden = hidden_location(file, directory, path);
    code = ufs_create_hidden(ufs, &hidden, &file->attributes, &file->writer, err);
    while (code == ALX_NOT_FOUND && strcmp(directory, "/") != 0) {
        alx_error_clear(err);
        file->levels_up++;
        hidden = hidden_location(file, directory, path);
        code = ufs_create_hidden(ufs, &hidden, &file->attributes, &file->writer, err);
    }
    return code;
}

/* Refresh the UFS path. Our own client sends the file id and the path at open time, which is
 * sufficient only for a UFS that can rename. */
static enum alx_code refresh_path(struct ufs_file *file, struct ufs **ufs, struct alx_error *err)
{
    struct file_info info;
    enum alx_code code;

    if (!file->completes || ufs_capabilities(*ufs)->renames) {
        return ALX_OK;
    }
    code = master_client_file_info(file->worker->master, file->file_id, true, &info, err);
    if (code != ALX_OK || info.ufs_path[0] == '\0') {
        return code;
    }
    code = ufs_file_locate(file, info.mount_id, info.ufs_path, err);
    return code == ALX_OK ? mount_open_ufs(file->mount, ufs, err) : code;
}

enum alx_code ufs_file_create(struct ufs_file *file, struct alx_error *err)
{
    struct ufs *ufs;
    enum alx_code code = mount_open_ufs(file->mount, &ufs, err);

    if (code == ALX_OK) {
        code = refresh_path(file, &ufs, err);
    }
    return code == ALX_OK ? create_hidden(file, ufs, err) : code;
}

/* Ask the master to publish the complete temporary file. */
static enum alx_code publish_file(struct ufs_file *file, const struct ufs_status *status,
                                  const char *ticket, const char *user, struct alx_error *err)
{
    char directory[PATH_BUFFER_BYTES], path[PATH_BUFFER_BYTES];
    struct written_file written = {.file_id = file->file_id,
                                   .directory = directory,
                                   .temporary = file->temporary,
                                   .ticket = ticket,
                                   .length_bytes = status->length_bytes,
                                   .mtime_ms = times_to_ms(status->mtime_ns),
                                   .user = user,
                                   .complete = file->completes};
    struct ufs_hidden hidden = hidden_location(file, directory, path);
    struct alx_error ignored;
    struct ufs *ufs;
    enum alx_code code;

    hidden.ticket = ticket;
    code = master_client_place_file(file->worker->master, &written, err);
    if (code != ALX_OK && mount_open_ufs(file->mount, &ufs, &ignored) == ALX_OK) {
        ufs_discard(ufs, &hidden);
    }
    if (code == ALX_ABORTED) {
        err->code = code = ALX_UNAVAILABLE; /* makes the writer resend the file */
    }
    return code;
}

enum alx_code ufs_file_commit(struct ufs_file *file, const char *user, struct alx_error *err)
{
    char ticket[UFS_TICKET_BYTES];
    struct ufs_status status;
    enum alx_code code = ufs_commit_hidden(file->writer, &status, ticket, err);

    file->writer = NULL;
    return code == ALX_OK ? publish_file(file, &status, ticket, user, err) : code;
}

void ufs_file_deinit(struct ufs_file *file)
{
    if (file->writer != NULL) {
        ufs_abort(file->writer);
    }
    free(file->path);
    *file = (struct ufs_file){.worker = file->worker};
}
