/* CephFS driver: readers and writers.
 *
 * A reader survives a reconnect by reopening the same file. A writer does not: its unflushed data
 * is lost, so its commit fails. A writer uses a temporary name next to its target until the commit.
 * A file created explicitly under a temporary name keeps that name. */
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/list.h"
#include "common/base/log.h"
#include "common/ufs/cephfs/cephfs_internal.h"

#define PIECE_BYTES (4u << 20) /* per call; the size of a RADOS object */

struct cephfs_reader {
    struct ufs_reader base;
    struct cephfs_ufs *ufs;
    pthread_mutex_t lock; /* protects @file */
    struct cephfs_file *file;
    uint64_t inode;
    char path[];
};

struct cephfs_writer {
    struct ufs_writer base;
    struct cephfs_ufs *ufs;
    struct cephfs_file *file;
    struct cephfs_change change;
    uint64_t length_bytes;
    bool ends_with_hole;
    struct alx_error failed;             /* first write error */
    char temporary[UFS_TEMPORARY_BYTES]; /* "" if no rename is needed */
    char path[];
};

static struct cephfs_reader *reader_of(struct ufs_reader *reader)
{
    return container_of(reader, struct cephfs_reader, base);
}

static struct cephfs_writer *writer_of(struct ufs_writer *writer)
{
    return container_of(writer, struct cephfs_writer, base);
}

/* --- Reading --- */

/* Open the file. Leaves @opened NULL if it is not a regular file. */
static int run_open(struct cephfs_operation *operation)
{
    struct cephfs_connection *connection = operation->connection;
    struct Inode *inode;
    int result = cephfs_walk(connection, operation->path, &inode, &operation->status);

    if (result != 0) {
        return result;
    }
    operation->opened = S_ISREG(operation->status.stx_mode) ? cephfs_file_new(connection) : NULL;
    if (operation->opened == NULL) {
        cephfs_put(connection, inode);
        return S_ISREG(operation->status.stx_mode) ? -ENOMEM : 0;
    }
    operation->opened->inode = inode;
    return connection->ceph->ll_open(connection->mount, inode, O_RDONLY, &operation->opened->handle,
                                     connection->user);
}

/* Open @path, returning a reference to the file and its inode number. */
static enum alx_code open_file(struct cephfs_ufs *ufs, const char *path,
                               struct cephfs_file **out_file, uint64_t *out_inode,
                               struct alx_error *err)
{
    struct cephfs_operation *done;
    enum alx_code code = cephfs_operate(
        ufs, &(struct cephfs_operation){.run = run_open, .verb = "opening", .path = path}, &done,
        err);

    if (code != ALX_OK) {
        return code;
    }
    if (done->opened != NULL) {
        *out_file = cephfs_file_ref(done->opened);
        *out_inode = done->status.stx_ino;
    } else if (S_ISDIR(done->status.stx_mode)) {
        code = alx_fail_posix(err, ALX_FAILED_PRECONDITION, EISDIR,
                              "opening %.300s: it is a directory", path);
    } else if (S_ISLNK(done->status.stx_mode)) {
        code = alx_fail_posix(err, ALX_NOT_FOUND, ENOTDIR, "opening %.300s: it is a symbolic link",
                              path);
    } else {
        code = cephfs_fail_special(ufs, path, err);
    }
    cephfs_operation_free(done);
    return code;
}

enum alx_code cephfs_open_reader(struct ufs *base, const char *path, struct ufs_reader **out_reader,
                                 struct alx_error *err)
{
    size_t path_bytes = strlen(path) + 1;
    struct cephfs_reader *reader = calloc(1, sizeof(*reader) + path_bytes);
    enum alx_code code;

    if (reader == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "opening %.300s: out of memory", path);
    }
    reader->ufs = container_of(base, struct cephfs_ufs, base);
    memcpy(reader->path, path, path_bytes);
    code = open_file(reader->ufs, path, &reader->file, &reader->inode, err);
    if (code != ALX_OK) {
        free(reader);
        return code;
    }
    (void)pthread_mutex_init(&reader->lock, NULL); /* cannot fail with default attributes */
    *out_reader = &reader->base;
    return ALX_OK;
}

/* Reopen the file on a new connection. The caller holds the reader's lock. */
static enum alx_code reopen_file(struct cephfs_reader *reader, struct alx_error *err)
{
    struct cephfs_file *file;
    uint64_t inode;
    enum alx_code code = open_file(reader->ufs, reader->path, &file, &inode, err);

    if (code == ALX_NOT_FOUND || (code == ALX_OK && inode != reader->inode)) {
        if (code == ALX_OK) {
            cephfs_file_unref(file);
        }
        return alx_fail(err, ALX_ABORTED, "%.300s was replaced or removed while it was read",
                        reader->path);
    }
    if (code == ALX_OK) {
        cephfs_file_unref(reader->file);
        reader->file = file;
    }
    return code;
}

/* Get a reference to the reader's file, reopening it if its connection is broken. */
static enum alx_code acquire_file(struct cephfs_reader *reader, struct cephfs_file **out_file,
                                  struct alx_error *err)
{
    enum alx_code code = ALX_OK;

    (void)pthread_mutex_lock(&reader->lock);
    if (atomic_load(&reader->file->connection->broken)) {
        code = reopen_file(reader, err);
    }
    if (code == ALX_OK) {
        *out_file = cephfs_file_ref(reader->file);
    }
    (void)pthread_mutex_unlock(&reader->lock);
    return code;
}

static int run_read(struct cephfs_operation *operation)
{
    struct cephfs_connection *connection = operation->connection;
    int bytes;

    do {
        bytes =
            connection->ceph->ll_read(connection->mount, operation->file->handle,
                                      (int64_t)(operation->offset_bytes + operation->done_bytes),
                                      operation->data_bytes - operation->done_bytes,
                                      (char *)operation->data + operation->done_bytes);
        operation->done_bytes += bytes > 0 ? (size_t)bytes : 0;
    } while (bytes > 0 && operation->done_bytes < operation->data_bytes);
    return bytes < 0 ? bytes : 0;
}

enum alx_code cephfs_pread(struct ufs_reader *base, void *data, size_t length_bytes,
                           uint64_t offset_bytes, size_t *out_bytes, struct alx_error *err)
{
    struct cephfs_reader *reader = reader_of(base);
    struct cephfs_file *file;
    enum alx_code code = acquire_file(reader, &file, err);
    size_t done_bytes = 0;
    bool ended = false;

    if (code != ALX_OK) {
        return code;
    }
    while (code == ALX_OK && !ended && done_bytes < length_bytes) {
        size_t rest_bytes = length_bytes - done_bytes;
        struct cephfs_operation *done;

        code =
            cephfs_operate(reader->ufs,
                           &(struct cephfs_operation){
                               .run = run_read,
                               .verb = "reading",
                               .path = reader->path,
                               .file = file,
                               .offset_bytes = offset_bytes + done_bytes,
                               .data_bytes = rest_bytes < PIECE_BYTES ? rest_bytes : PIECE_BYTES},
                           &done, err);
        if (code == ALX_OK) {
            memcpy((char *)data + done_bytes, done->data, done->done_bytes);
            done_bytes += done->done_bytes;
            ended = done->done_bytes < done->data_bytes;
            cephfs_operation_free(done);
        }
    }
    cephfs_file_unref(file);
    *out_bytes = done_bytes;
    return code;
}

static int run_getattr(struct cephfs_operation *operation)
{
    return cephfs_getattr(operation->connection, operation->file->inode, &operation->status);
}

enum alx_code cephfs_reader_stat(struct ufs_reader *base, struct ufs_status *out,
                                 struct alx_error *err)
{
    struct cephfs_reader *reader = reader_of(base);
    struct cephfs_operation wanted = {
        .run = run_getattr, .verb = "looking up", .path = reader->path};
    enum alx_code code = acquire_file(reader, &wanted.file, err);

    if (code == ALX_OK) {
        code = cephfs_operate_stat(reader->ufs, &wanted, out, err);
        cephfs_file_unref(wanted.file);
    }
    return code;
}

void cephfs_reader_close(struct ufs_reader *base)
{
    struct cephfs_reader *reader = reader_of(base);

    cephfs_file_unref(reader->file);
    (void)pthread_mutex_destroy(&reader->lock);
    free(reader);
}

/* --- Writing --- */

/* Create the file under the temporary name @text, or at @path if @text is "". Leaves @opened NULL
 * if @path is a directory. */
static int run_create(struct cephfs_operation *operation)
{
    struct cephfs_connection *connection = operation->connection;
    const struct cephfs_library *ceph = connection->ceph;
    struct cephfs_file *file = cephfs_file_new(connection);
    bool in_place = operation->text[0] == '\0';
    struct Inode *existing;
    const char *name;
    int result;

    if (file == NULL) {
        return -ENOMEM;
    }
    operation->opened = file;
    result = cephfs_walk_to_parent(connection, operation->path, !in_place, &file->parent, &name);
    if (result != 0) {
        return result;
    }
    /* Fail early, before any data is written. The rename makes the final check. */
    if (ceph->ll_lookup(connection->mount, file->parent, name, &existing, &operation->status, 0, 0,
                        connection->user) == 0) {
        cephfs_put(connection, existing);
        if (S_ISDIR(operation->status.stx_mode)) {
            cephfs_file_unref(file);
            operation->opened = NULL;
            return 0;
        }
    }
    return ceph->ll_create(connection->mount, file->parent, in_place ? name : operation->text, 0600,
                           O_WRONLY | O_CREAT | O_EXCL, &file->inode, &file->handle,
                           &operation->status, 0, 0, connection->user);
}

enum alx_code cephfs_create(struct ufs *base, const char *path,
                            const struct ufs_attributes *attributes, struct ufs_writer **out_writer,
                            struct alx_error *err)
{
    size_t path_bytes = strlen(path) + 1;
    struct cephfs_writer *writer = calloc(1, sizeof(*writer) + path_bytes);
    struct ufs_attributes own = *attributes;
    struct cephfs_operation *done;
    enum alx_code code;

    if (writer == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "creating %.300s: out of memory", path);
    }
    writer->ufs = container_of(base, struct cephfs_ufs, base);
    memcpy(writer->path, path, path_bytes);
    if (!ufs_is_temporary(strrchr(path, '/') + 1)) {
        ufs_random_name(writer->temporary);
    }
    own.mode = own.mode == -1 ? UFS_FILE_MODE : own.mode;
    code = cephfs_change(&own, &writer->change, err);
    if (code == ALX_OK) {
        code = cephfs_operate(
            writer->ufs,
            &(struct cephfs_operation){
                .run = run_create, .verb = "creating", .path = path, .text = writer->temporary},
            &done, err);
    }
    if (code != ALX_OK) {
        free(writer);
        return code;
    }
    if (done->opened == NULL) {
        free(writer);
        code = alx_fail_posix(err, ALX_ALREADY_EXISTS, EISDIR,
                              "creating %.300s: a directory has this name", path);
    } else {
        writer->file = cephfs_file_ref(done->opened);
        *out_writer = &writer->base;
    }
    cephfs_operation_free(done);
    return code;
}

static int run_write(struct cephfs_operation *operation)
{
    struct cephfs_connection *connection = operation->connection;

    while (operation->done_bytes < operation->data_bytes) {
        int bytes =
            connection->ceph->ll_write(connection->mount, operation->file->handle,
                                       (int64_t)(operation->offset_bytes + operation->done_bytes),
                                       operation->data_bytes - operation->done_bytes,
                                       (const char *)operation->data + operation->done_bytes);

        if (bytes <= 0) {
            return bytes < 0 ? bytes : -EIO;
        }
        operation->done_bytes += (size_t)bytes;
    }
    return 0;
}

enum alx_code cephfs_write(struct ufs_writer *base, const void *data, size_t length_bytes,
                           struct alx_error *err)
{
    struct cephfs_writer *writer = writer_of(base);
    enum alx_code code = writer->failed.code;

    writer->ends_with_hole = data == NULL || (length_bytes == 0 && writer->ends_with_hole);
    if (data == NULL) {
        writer->length_bytes += length_bytes;
        length_bytes = 0;
    }
    for (size_t done_bytes = 0; code == ALX_OK && done_bytes < length_bytes;) {
        size_t rest_bytes = length_bytes - done_bytes;
        size_t piece_bytes = rest_bytes < PIECE_BYTES ? rest_bytes : PIECE_BYTES;

        code = cephfs_operate(writer->ufs,
                              &(struct cephfs_operation){.run = run_write,
                                                         .verb = "writing",
                                                         .path = writer->path,
                                                         .file = writer->file,
                                                         .offset_bytes = writer->length_bytes,
                                                         .source = (const char *)data + done_bytes,
                                                         .data_bytes = piece_bytes},
                              NULL, &writer->failed);
        done_bytes += piece_bytes;
        writer->length_bytes += piece_bytes;
    }
    return ufs_pass_error(&writer->failed, err);
}

/* Set attributes, sync and rename into place. */
static int run_commit(struct cephfs_operation *operation)
{
    struct cephfs_connection *connection = operation->connection;
    const struct cephfs_library *ceph = connection->ceph;
    const struct cephfs_file *file = operation->file;
    const char *name = strrchr(operation->path, '/') + 1;
    bool in_place = operation->text[0] == '\0';
    int result = cephfs_apply(connection, file->inode, &operation->change);

    if (result == 0) {
        result = ceph->ll_fsync(connection->mount, file->handle, 0);
    }
    if (result == 0 && !in_place) {
        result = ceph->ll_rename(connection->mount, file->parent, operation->text, file->parent,
                                 name, connection->user);
    }
    if (result == 0 && !in_place) { /* for a hidden file, ufs_rename() syncs */
        result = cephfs_sync(connection, file->parent);
    }
    if (result == 0) {
        result = run_getattr(operation);
    }
    return result == 0 && operation->status.stx_nlink == 0 && in_place ? -ENOENT : result;
}

enum alx_code cephfs_commit(struct ufs_writer *base, struct ufs_status *out, struct alx_error *err)
{
    struct cephfs_writer *writer = writer_of(base);
    struct cephfs_operation *done;
    enum alx_code code = ufs_pass_error(&writer->failed, err);

    if (writer->ends_with_hole) {
        writer->change.mask |= CEPHFS_SET_SIZE;
        writer->change.to.stx_size = writer->length_bytes;
    }
    if (code == ALX_OK) {
        code = cephfs_operate(writer->ufs,
                              &(struct cephfs_operation){.run = run_commit,
                                                         .verb = "finishing",
                                                         .path = writer->path,
                                                         .text = writer->temporary,
                                                         .file = writer->file,
                                                         .change = writer->change},
                              &done, err);
    }
    if (code != ALX_OK) {
        cephfs_abort(base);
        return code;
    }
    if (out != NULL && !cephfs_status(&done->status, out)) {
        code = cephfs_fail_special(writer->ufs, writer->path, err);
    }
    cephfs_operation_free(done);
    cephfs_file_unref(writer->file);
    free(writer);
    return code;
}

static int run_abort(struct cephfs_operation *operation)
{
    struct cephfs_connection *connection = operation->connection;

    return connection->ceph->ll_unlink(connection->mount, operation->file->parent, operation->text,
                                       connection->user);
}

void cephfs_abort(struct ufs_writer *base)
{
    struct cephfs_writer *writer = writer_of(base);
    const char *name =
        writer->temporary[0] == '\0' ? strrchr(writer->path, '/') + 1 : writer->temporary;
    struct alx_error err;

    if (cephfs_operate(writer->ufs,
                       &(struct cephfs_operation){.run = run_abort,
                                                  .verb = "removing the partial file",
                                                  .path = writer->path,
                                                  .text = name,
                                                  .file = writer->file},
                       NULL, &err) != ALX_OK) {
        LOG_DEBUG("event=temporary_file_left file=%s reason=\"%s\" action=remove_with_directory",
                  log_text(writer->path), log_text(err.message));
    }
    cephfs_file_unref(writer->file);
    free(writer);
}
