/* A file of the namespace that is written through to its UFS. It has a hidden name there, and the master puts it in its
 * place: it may have been removed, replaced or renamed since.
 *
 *   ufs_file_locate() -> ufs_file_create() -> ufs_write() to its writer -> ufs_file_commit()
 *
 * Thread: one at a time, of a pool: all of these block. */
#ifndef ALX_WORKER_UFS_FILE_H
#define ALX_WORKER_UFS_FILE_H

#include "worker/parts.h"

/* Embedded, and all zero but for what the caller sets. */
struct ufs_file {
    /* Set by the caller. */
    struct worker *worker;
    uint64_t file_id;
    bool completes; /* the writer is done with the commit; else he tells the master himself */
    struct ufs_attributes attributes; /* the names are borrowed */
    /* Set here. */
    struct mount *mount;
    char *path; /* owned; below the mount's root, as it was when last asked for */
    struct ufs_writer *writer;
    /* Private. */
    uint64_t temporary; /* under which it is written: for ufs_temporary_name() */
    unsigned levels_up; /* that it is written above its directory */
};

/* Arguments and errors as of mount_locate(). */
ALX_MUST_USE enum alx_code ufs_file_locate(struct ufs_file *file, int64_t mount_id,
                                           const char *ufs_path, struct alx_error *err);
/* For who has set the mount himself. @path is copied. */
ALX_MUST_USE enum alx_code ufs_file_set_path(struct ufs_file *file, const char *path,
                                             struct alx_error *err);
/* Sets the writer. Errors: of the UFS. */
ALX_MUST_USE enum alx_code ufs_file_create(struct ufs_file *file, struct alx_error *err);
/* Ends the writer, also when it fails. @user: who has written it. NOT_FOUND: there is no such file any more.
 * UNAVAILABLE: it must be written again. */
ALX_MUST_USE enum alx_code ufs_file_commit(struct ufs_file *file, const char *user,
                                           struct alx_error *err);
/* What was not committed goes. */
void ufs_file_deinit(struct ufs_file *file);

#endif
