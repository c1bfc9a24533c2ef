/* Shared by the files of the driver: cephfs.c (the namespace), cephfs_file.c (contents), and
 * cephfs_operation.c, by which both ask Ceph. */
#ifndef ALX_UFS_CEPHFS_INTERNAL_H
#define ALX_UFS_CEPHFS_INTERNAL_H

#include <string.h>

#include "common/ufs/cephfs/cephfs_walk.h"
#include "common/ufs/ufs_driver.h"

struct cephfs_ufs {
    struct ufs base;
    struct conf *conf;
    char *monitors, *root;                /* as in struct cephfs_target */
    pthread_mutex_t lock;                 /* of all below; whoever connects has it meanwhile */
    struct cephfs_connection *connection; /* NULL: there is none now */
    struct alx_error failed;              /* why not */
    uint64_t failed_ms;                   /* when connecting came to nothing; 0: it did not */
};

/* What is open on a connection. Counted, since operations on it may go on after they were given up. */
struct cephfs_file {
    atomic_uint refs;
    struct cephfs_connection *connection; /* in use as long */
    struct Inode *inode;
    struct Inode *parent;              /* of one that is being written, else NULL */
    struct Fh *handle;                 /* of a file, else NULL */
    struct ceph_dir_result *directory; /* of a directory, else NULL */
    struct cephfs_call closing;        /* private to cephfs_operation.c */
};

/* What is to be set, in the terms of libcephfs. */
struct cephfs_change {
    struct ceph_statx to;
    int mask;
    bool owner_required;
};

/* All that an operation needs, and what it brings. It is wholly done in one call (cephfs_call.h), which
 * has copies of all that @path, @text and @source point to. */
struct cephfs_operation {
    /* 0, or a negative errno. */
    int (*run)(struct cephfs_operation *operation);
    const char *verb; /* "looking up", for messages; static */
    const char *path;
    const char *text;         /* another path, a name, or what a link says */
    struct cephfs_file *file; /* borrowed; NULL: it begins at the root */
    struct cephfs_change change;
    enum ufs_type type;
    bool lasting; /* it must survive a power cut when it returns */
    uint64_t offset_bytes;
    int64_t
        leftovers_ns; /* listing: a hidden file that did not change since is removed; 0: none is */
    const void *source; /* copied to @data; NULL: @data is room for results */
    size_t data_bytes;  /* 0: no data */
    /* Results. */
    void *data;
    size_t done_bytes;
    struct ceph_statx status;
    struct cephfs_file *opened; /* NULL, or a reference that the caller may take */
    /* For run(). */
    struct cephfs_connection *connection;
};

/* Runs a copy of @wanted. On success *out_done is the copy, with its results: cephfs_operation_free().
 * @out_done may be NULL. UNAVAILABLE: the cluster is away, or does not answer in time. */
ALX_MUST_USE enum alx_code cephfs_operate(struct cephfs_ufs *ufs,
                                          const struct cephfs_operation *wanted,
                                          struct cephfs_operation **out_done,
                                          struct alx_error *err);
void cephfs_operation_free(struct cephfs_operation *done);

/* Opens the connection. Only ufs_open() needs to. */
ALX_MUST_USE enum alx_code cephfs_use(struct cephfs_ufs *ufs,
                                      struct cephfs_connection **out_connection,
                                      struct alx_error *err);

static inline bool cephfs_is_temporary(const char *name)
{
    return strncmp(name, UFS_TEMPORARY_PREFIX, sizeof(UFS_TEMPORARY_PREFIX) - 1) == 0;
}

struct cephfs_file *cephfs_file_new(struct cephfs_connection *connection);
struct cephfs_file *cephfs_file_ref(struct cephfs_file *file);
/* The last one closes it, and waits for nothing. NULL is a no-op. */
void cephfs_file_unref(struct cephfs_file *file);

/* "reading /a/b in cephfs://mon/: <reason>", of a negative errno. */
enum alx_code cephfs_fail(const struct cephfs_ufs *ufs, int result, const char *verb,
                          const char *path, struct alx_error *err);

/* For run(): 0 or a negative errno. */
int cephfs_apply(struct cephfs_connection *connection, struct Inode *inode,
                 const struct cephfs_change *change);

/* What @attributes ask for. PERMISSION_DENIED: an owner that is required is unknown on this host. */
ALX_MUST_USE enum alx_code cephfs_change(const struct ufs_attributes *attributes,
                                         struct cephfs_change *out, struct alx_error *err);
/* False for what is neither a file, a directory nor a link; @out is not written then. */
bool cephfs_status(const struct ceph_statx *status, struct ufs_status *out);
enum alx_code cephfs_fail_special(const struct cephfs_ufs *ufs, const char *path,
                                  struct alx_error *err);

enum alx_code cephfs_open_reader(struct ufs *ufs, const char *path, struct ufs_reader **out_reader,
                                 struct alx_error *err);
enum alx_code cephfs_pread(struct ufs_reader *reader, void *data, size_t length_bytes,
                           uint64_t offset_bytes, size_t *out_bytes, struct alx_error *err);
enum alx_code cephfs_reader_stat(struct ufs_reader *reader, struct ufs_status *out,
                                 struct alx_error *err);
void cephfs_reader_close(struct ufs_reader *reader);
enum alx_code cephfs_create(struct ufs *ufs, const char *path,
                            const struct ufs_attributes *attributes, struct ufs_writer **out_writer,
                            struct alx_error *err);
enum alx_code cephfs_write(struct ufs_writer *writer, const void *data, size_t length_bytes,
                           struct alx_error *err);
enum alx_code cephfs_commit(struct ufs_writer *writer, struct ufs_status *out,
                            struct alx_error *err);
void cephfs_abort(struct ufs_writer *writer);

#endif
