/* Writes a file through to its UFS. It is written under a hidden name and published by the master,
 * since it may have been removed, replaced or renamed meanwhile.
 *
 *   ufs_file_locate() -> ufs_file_create() -> ufs_write() on its writer -> ufs_file_commit()
 *
 * Thread: one pool thread at a time. All functions block. */
#ifndef ALX_WORKER_UFS_FILE_H
#define ALX_WORKER_UFS_FILE_H

#include "worker/parts.h"

/* Embedded. Fields that the caller does not set must be zero. */
struct ufs_file {
    /* Set by the caller. */
    struct worker *worker;
    uint64_t file_id;
    bool completes;                   /* the commit completes the file; otherwise the client does */
    struct ufs_attributes attributes; /* the names are borrowed */
    /* Set here. */
    struct mount *mount;
    char *path; /* owned; relative to the mount's root, as of the last lookup */
    struct ufs_writer *writer;
    /* Private. */
    uint64_t temporary; /* for ufs_temporary_name() */
    unsigned levels_up; /* levels above its directory where it is written */
};

/* Arguments and errors as for mount_locate(). */
ALX_MUST_USE enum alx_code ufs_file_locate(struct ufs_file *file, int64_t mount_id,
                                           const char *ufs_path, struct alx_error *err);
/* Set the path when the caller has set the mount. @path is copied. */
ALX_MUST_USE enum alx_code ufs_file_set_path(struct ufs_file *file, const char *path,
                                             struct alx_error *err);
/* Create the writer. Errors come from the UFS. */
ALX_MUST_USE enum alx_code ufs_file_create(struct ufs_file *file, struct alx_error *err);
/* Commit the file written by @user and end the writer, even on error. NOT_FOUND: the file no longer
 * exists. UNAVAILABLE: it must be written again. */
ALX_MUST_USE enum alx_code ufs_file_commit(struct ufs_file *file, const char *user,
                                           struct alx_error *err);
/* Discard anything uncommitted. */
void ufs_file_deinit(struct ufs_file *file);

#endif
