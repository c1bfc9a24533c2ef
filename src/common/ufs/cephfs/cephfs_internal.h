/* Shared by the CephFS driver's files: cephfs.c (namespace), cephfs_file.c (file data) and
 * cephfs_operation.c (running operations). */
#ifndef ALX_UFS_CEPHFS_INTERNAL_H
#define ALX_UFS_CEPHFS_INTERNAL_H

#include "common/ufs/cephfs/cephfs_walk.h"
#include "common/ufs/ufs_driver.h"

struct cephfs_ufs {
    struct ufs base;
    struct conf *conf;
    char *monitors, *root;                /* as in struct cephfs_target */
    pthread_mutex_t lock;                 /* protects the fields below; held while connecting */
    struct cephfs_connection *connection; /* NULL if disconnected */
    struct alx_error failed;              /* last connection error */
    uint64_t failed_ms;                   /* time of that error; 0 if none */
};

/* An open file or directory. Reference counted, because abandoned operations may still use it. */
struct cephfs_file {
    atomic_uint refs;
    struct cephfs_connection *connection; /* holds a reference */
    struct Inode *inode;
    struct Inode *parent;              /* for a file being written, else NULL */
    struct Fh *handle;                 /* for a file, else NULL */
    struct ceph_dir_result *directory; /* for a directory, else NULL */
    struct cephfs_call closing;        /* private to cephfs_operation.c */
};

/* An attribute change in libcephfs form. */
struct cephfs_change {
    struct ceph_statx to;
    int mask;
    bool owner_required;
};

/* Inputs and results of an operation. It runs as one call (cephfs_call.h), on copies of @path,
 * @text and @source. */
struct cephfs_operation {
    /* Returns 0 or a negative errno. */
    int (*run)(struct cephfs_operation *operation);
    const char *verb; /* "looking up", for messages; static */
    const char *path;
    const char *text;         /* a second path, a name or a link target */
    struct cephfs_file *file; /* borrowed; NULL: resolve @path from the root */
    struct cephfs_change change;
    enum ufs_type type;
    bool durable; /* must be durable on return */
    uint64_t offset_bytes;
    /* For listings: remove hidden files unchanged since this time. 0: remove none. */
    int64_t leftovers_ns;
    const void *source; /* copied to @data; NULL: @data is an output buffer */
    size_t data_bytes;  /* 0: no data */
    /* Results. */
    void *data;
    size_t done_bytes;
    struct ceph_statx status;
    struct cephfs_file *opened; /* NULL, or a reference that the caller may take */
    /* For run(). */
    struct cephfs_connection *connection;
};

/* Run a copy of @wanted. On success *out_done (if not NULL) is the copy with its results; free it
 * with cephfs_operation_free(). UNAVAILABLE: the cluster is unreachable or timed out. */
ALX_MUST_USE enum alx_code cephfs_operate(struct cephfs_ufs *ufs,
                                          const struct cephfs_operation *wanted,
                                          struct cephfs_operation **out_done,
                                          struct alx_error *err);
void cephfs_operation_free(struct cephfs_operation *done);
/* Run @wanted and convert the status that it finds. */
ALX_MUST_USE enum alx_code cephfs_operate_stat(struct cephfs_ufs *ufs,
                                               const struct cephfs_operation *wanted,
                                               struct ufs_status *out, struct alx_error *err);

/* Get a reference to the connection, connecting if necessary. Only ufs_open() needs to call this
 * directly. */
ALX_MUST_USE enum alx_code cephfs_use(struct cephfs_ufs *ufs,
                                      struct cephfs_connection **out_connection,
                                      struct alx_error *err);

struct cephfs_file *cephfs_file_new(struct cephfs_connection *connection);
struct cephfs_file *cephfs_file_ref(struct cephfs_file *file);
/* Drop a reference. The last one closes the file asynchronously. NULL is a no-op. */
void cephfs_file_unref(struct cephfs_file *file);

/* Apply @change, from within run(). Returns 0 or a negative errno. */
int cephfs_apply(struct cephfs_connection *connection, struct Inode *inode,
                 const struct cephfs_change *change);

/* Convert @attributes. PERMISSION_DENIED: a required owner is unknown on this host. */
ALX_MUST_USE enum alx_code cephfs_change(const struct ufs_attributes *attributes,
                                         struct cephfs_change *out, struct alx_error *err);
/* Convert @status. Returns false and leaves @out untouched unless it is a file, directory or
 * link. */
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
