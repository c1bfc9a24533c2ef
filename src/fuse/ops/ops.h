/* The FUSE operations and their shared helpers. Private to src/fuse. */
#ifndef ALX_FUSE_OPS_H
#define ALX_FUSE_OPS_H

#include "fuse/ops/mount.h"
#include "fuse/write/write_file.h"

/* X(function, name in metrics) */
#define OPS_MAP(X)                                                                                 \
    X(lookup, "Lookup")                                                                            \
    X(getattr, "Getattr")                                                                          \
    X(setattr, "Setattr")                                                                          \
    X(mknod, "Mknod")                                                                              \
    X(mkdir, "Mkdir")                                                                              \
    X(unlink, "Unlink")                                                                            \
    X(rmdir, "Rmdir")                                                                              \
    X(readlink, "Readlink")                                                                        \
    X(symlink, "Symlink")                                                                          \
    X(link, "Link")                                                                                \
    X(rename, "Rename")                                                                            \
    X(open, "Open")                                                                                \
    X(read, "Read")                                                                                \
    X(write, "Write")                                                                              \
    X(flush, "Flush")                                                                              \
    X(fsync, "Fsync")                                                                              \
    X(opendir, "Opendir")                                                                          \
    X(readdir, "Readdir")                                                                          \
    X(statfs, "Statfs")                                                                            \
    X(create, "Create")
enum op {
#define OPS_ENUM(function, name) OP_##function,
    OPS_MAP(OPS_ENUM)
#undef OPS_ENUM
        OP_COUNT
};

/* Upper bound of the opcodes in <linux/fuse.h>. */
#define OPCODES 64u

struct fuse_metrics {
    struct metric *times[OPCODES]; /* parts of Fuse.TotalCalls */
    struct metric *errors[OP_COUNT];
    struct metric *passthrough_opens, *plain_opens, *reused_opens, *bytes_read, *bytes_written;
};
extern struct fuse_metrics fuse_metrics;
void fuse_metrics_register(struct mount *mount);
/* Count the operation, and log it if it was slow (alluxio.fuse.logging.threshold). */
void op_served(void *context, const struct session_served *served);

/* Return the errno that a program gets when @op fails with @err. Only file system errors pass.
 * Those of sockets, timeouts and cancelled calls become EIO: programs would take them for errors of
 * their own connections, and the kernel stops sending an operation that fails with ENOSYS. */
int reply_errno_for(enum op op, const struct alx_error *err);

/* --- Replies; each ends the request --- */

void reply_failed(fuse_req_t request, enum op op, const struct alx_error *err);
/* Like reply_failed(), but turn ENOENT into ESTALE, so that the kernel repeats its lookup. Use it
 * where ENOENT only means that another client removed or is replacing the file. */
void reply_node_failed(fuse_req_t request, enum op op, struct alx_error *err);
void reply_errno(fuse_req_t request, enum op op, int error);
void reply_entry(fuse_req_t request, struct node *node, const struct alx_status *status);
/* Fill in an entry for a lookup or readdirplus reply. */
void fill_entry(struct mount *mount, struct node *node, const struct alx_status *status,
                struct fuse_entry_param *out);
void reply_attributes(fuse_req_t request, struct node *node, const struct alx_status *status);
/* Return S_IFREG, S_IFDIR or S_IFLNK. */
mode_t type_of_status(const struct alx_status *status);

struct open_reply {
    uint64_t handle;
    enum open_mode mode;
    int32_t backing_id;
    bool keep_pages;
    bool bypass_pages; /* OPEN_CACHED, but read(2) bypasses the page cache; only mappings use it */
    bool no_flush;
};
void reply_open(fuse_req_t request, enum op op, const struct open_reply *reply);
void reply_create(fuse_req_t request, struct node *node, const struct alx_status *status,
                  const struct open_reply *reply);

/* Most attempts of an operation whose file changes concurrently (ABORTED). */
#define OP_ATTEMPTS_MAX 16u

/* Restarts that op_may_restart() allows, and how many of them come without a backoff. */
#define OP_RESTARTS_MAX 32u
#define OP_RESTARTS_IMMEDIATE 8u

/* --- Waiting --- */

/* Count a restart after a lost race in *restarts (0 at first), and sleep for its backoff: about a
 * second in all. Return false if the limit is reached. */
bool op_may_restart(fuse_req_t request, unsigned *restarts);

/* Call before any RPC. Calls session_may_wait(), and lets an interrupt of @request end the wait. */
void op_may_wait(fuse_req_t request);
/* Likewise before a call to the local worker, which usually replies at once. */
void op_may_wait_briefly(fuse_req_t request);
/* Likewise before looking up or creating @path. The wait is brief if the client library can answer
 * locally. */
void op_may_wait_for_path(fuse_req_t request, const char *path);

/* Get the node's status, from the cache if it is valid and @fresh is false. The caller frees it.
 * NOT_FOUND: another client removed the file (ENOENT) or replaced it (ESTALE, which makes the
 * kernel repeat its lookup). */
ALX_MUST_USE enum alx_code op_status(fuse_req_t request, struct node *node, bool fresh,
                                     struct alx_status **out_status, struct alx_error *err);
/* Return the last status of an open file, for fstat(2) after op_status() has failed to find it.
 * Return NULL if the file is not open. */
struct alx_status *op_last_known(struct mount *mount, struct node *node);
/* Apply a status that was requested at @asked_ns or later. NOT_FOUND (ESTALE): the name now refers
 * to another file, and the old one is open here or was just invalidated. The next lookup gets a new
 * node. */
ALX_MUST_USE enum alx_code op_apply_status(struct mount *mount, struct node *node,
                                           const struct alx_status *status, uint64_t asked_ns,
                                           struct alx_error *err);
/* On GETATTR, invalidate pages of an older version. The kernel does that itself if the length or
 * mtime changes. Notify it only otherwise, since a notification makes it discard the pending
 * reply. */
void op_invalidate_old_pages(struct mount *mount, struct node *node,
                             const struct alx_status *status);
/* Get the path of @node, or of @name in it. NOT_FOUND (ESTALE): the node is detached. This thread's
 * next RPCs on @name also verify the directory's identity: see op_follow(). */
ALX_MUST_USE enum alx_code op_path(struct mount *mount, struct node *node, const char *name,
                                   char *out, struct alx_error *err);
/* Check that the mount's user may write to an existing file. Its directory must be writable too,
 * because the new version replaces the old one there. Errors: PERMISSION_DENIED. */
ALX_MUST_USE enum alx_code op_check_writable(struct mount *mount, const struct alx_status *status,
                                             struct alx_error *err);
/* Apply @change. For a file without a name, it is visible only through existing opens. */
ALX_MUST_USE enum alx_code op_set_attributes(struct mount *mount, struct node *node,
                                             struct alx_attributes *change, struct alx_error *err);
/* Invalidate the status after its times changed: the node was renamed, or gained or lost an
 * entry. */
void op_changed(struct mount *mount, struct node *node);

/* Owner and group for new files, by alluxio.fuse.auth.policy.class; NULL: the mount's user. The
 * strings are stored in the struct. */
struct owner_names {
    char user[256], group[256];
    const char *owner, *owner_group;
};
void op_owner(fuse_req_t request, struct owner_names *names);

/* --- ops_meta.c --- */
/* Handle the failure @err of an operation on a name in @directory. Return true if another client
 * moved the directory: its node is then updated, and the caller must retry from op_path().
 * Otherwise @err may be refined. @restarts is the counter for op_may_restart(); the result is false
 * at its limit. */
bool op_follow(fuse_req_t request, struct node *directory, unsigned *restarts,
               struct alx_error *err);
void op_lookup(fuse_req_t request, fuse_ino_t parent, const char *name);
void op_forget(fuse_req_t request, fuse_ino_t ino, uint64_t lookups);
void op_forget_multi(fuse_req_t request, size_t count, struct fuse_forget_data *forgets);
void op_getattr(fuse_req_t request, fuse_ino_t ino, struct fuse_file_info *info);
void op_setattr(fuse_req_t request, fuse_ino_t ino, struct stat *attributes, int to_set,
                struct fuse_file_info *info);
void op_statfs(fuse_req_t request, fuse_ino_t ino);

/* --- ops_dir.c --- */
/* Free the directories that the disconnected kernel did not release. */
void directories_free(struct mount *mount);
void op_mknod(fuse_req_t request, fuse_ino_t parent, const char *name, mode_t mode, dev_t device);
void op_mkdir(fuse_req_t request, fuse_ino_t parent, const char *name, mode_t mode);
void op_unlink(fuse_req_t request, fuse_ino_t parent, const char *name);
void op_rmdir(fuse_req_t request, fuse_ino_t parent, const char *name);
void op_rename(fuse_req_t request, fuse_ino_t parent, const char *name, fuse_ino_t new_parent,
               const char *new_name, unsigned flags);
void op_readlink(fuse_req_t request, fuse_ino_t ino);
void op_symlink(fuse_req_t request, const char *target, fuse_ino_t parent, const char *name);
void op_link(fuse_req_t request, fuse_ino_t ino, fuse_ino_t new_parent, const char *new_name);
void op_opendir(fuse_req_t request, fuse_ino_t ino, struct fuse_file_info *info);
void op_readdir(fuse_req_t request, fuse_ino_t ino, size_t bytes, off_t offset,
                struct fuse_file_info *info);
void op_readdirplus(fuse_req_t request, fuse_ino_t ino, size_t bytes, off_t offset,
                    struct fuse_file_info *info);
void op_releasedir(fuse_req_t request, fuse_ino_t ino, struct fuse_file_info *info);
void op_fsyncdir(fuse_req_t request, fuse_ino_t ino, int data_only, struct fuse_file_info *info);

/* --- ops_file.c --- */
void op_open(fuse_req_t request, fuse_ino_t ino, struct fuse_file_info *info);
void op_create(fuse_req_t request, fuse_ino_t parent, const char *name, mode_t mode,
               struct fuse_file_info *info);
void op_write(fuse_req_t request, fuse_ino_t ino, const char *data, size_t bytes, off_t offset,
              struct fuse_file_info *info);
void op_flush(fuse_req_t request, fuse_ino_t ino, struct fuse_file_info *info);
void op_fsync(fuse_req_t request, fuse_ino_t ino, int data_only, struct fuse_file_info *info);
void op_release(fuse_req_t request, fuse_ino_t ino, struct fuse_file_info *info);
/* Open an existing file for writing with the @flags of open(2). */
ALX_MUST_USE enum alx_code op_open_writer(fuse_req_t request, struct node *node, int flags,
                                          struct writer_handle **out_handle,
                                          enum open_mode *out_mode, struct alx_error *err);
/* Return the writer of a handle, or NULL for a read handle. */
struct writer_handle *op_writer(const struct fuse_file_info *info);
/* Return the open file of a read handle, or NULL for a writer. */
struct open_file *op_reader(const struct fuse_file_info *info, enum open_mode *out_mode);
/* With kernel_opens, open the file as open(2) would. The caller releases it. */
ALX_MUST_USE enum alx_code op_open_for_read(fuse_req_t request, struct node *node,
                                            struct open_file **out_file, enum open_mode *out_mode,
                                            struct alx_error *err);
/* End an open that the kernel has released, or whose reply it rejected. */
void op_end_open(struct mount *mount, const struct fuse_file_info *info);

/* --- ops_read.c --- */
void op_read(fuse_req_t request, fuse_ino_t ino, size_t bytes, off_t offset,
             struct fuse_file_info *info);
/* Before this mount removes or replaces @node (may be NULL), keep its data readable for existing
 * opens, if possible. CANCELLED: the request was interrupted, and should leave the file alone. */
ALX_MUST_USE enum alx_code op_hold(fuse_req_t request, struct node *node, struct alx_error *err);
/* Before a read through the page cache, ensure that it holds only pages of the newest version. */
void op_claim_pages(fuse_req_t request, struct node *node);
/* Before replying to OPEN or GETATTR, notify the kernel that another client has extended an open
 * file. The kernel does not revalidate the length before mmap(2) or splice(2), and it discards a
 * reply that an invalidation overtakes. */
void op_notify_length(fuse_req_t request, struct node *node);
/* After a writer has closed, switch the remaining opens to the file's current version, also if the
 * writer's data was discarded or merged with another client's. @cut: the writer only truncated. The
 * kernel then drops its pages itself, and we must not wait for them (truncate_wait.h). */
void op_settle_pages(fuse_req_t request, struct node *node, bool cut);

#endif
