/* The operations by kind, and what they share. Private to src/fuse/ops*.c. */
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

/* Of <linux/fuse.h>: bounds their numbers. */
#define OPCODES 64u

struct fuse_metrics {
    struct metric *times[OPCODES]; /* parts of Fuse.TotalCalls */
    struct metric *errors[OP_COUNT];
    struct metric *passthrough_opens, *plain_opens, *reused_opens, *bytes_read, *bytes_written;
};
extern struct fuse_metrics fuse_metrics;
void fuse_metrics_register(struct mount *mount);
/* Counts the operation, and logs it when it took too long (alluxio.fuse.logging.threshold). */
void op_served(void *context, const struct session_served *served);

/* Return the errno that a program gets when @op fails with @err. Only file system errors pass.
 * Those of sockets, timeouts and cancelled calls become EIO: programs would take them for errors of
 * their own connections, and the kernel stops sending an operation that fails with ENOSYS. */
int reply_errno_for(enum op op, const struct alx_error *err);

/* --- Answers; each ends the request --- */

void reply_failed(fuse_req_t request, enum op op, const struct alx_error *err);
/* The same where ENOENT only says that another client removed, or is replacing, what the kernel has just
 * looked up: it is told to look again (ESTALE). */
void reply_node_failed(fuse_req_t request, enum op op, struct alx_error *err);
void reply_errno(fuse_req_t request, enum op op, int error);
void reply_entry(fuse_req_t request, struct node *node, const struct alx_status *status);
/* Of an entry in a readdirplus buffer. */
void fill_entry(struct mount *mount, struct node *node, const struct alx_status *status,
                struct fuse_entry_param *out);
void reply_attributes(fuse_req_t request, struct node *node, const struct alx_status *status);
/* S_IFREG ... */
mode_t type_of_status(const struct alx_status *status);

struct open_answer {
    uint64_t handle;
    enum open_mode mode;
    int32_t backing_id;
    bool keep_pages;
    bool
        past_pages; /* OPEN_CACHED, but only mappings use the page cache: each read(2) comes to us */
    bool no_flush;
};
void reply_open(fuse_req_t request, enum op op, const struct open_answer *answer);
void reply_create(fuse_req_t request, struct node *node, const struct alx_status *status,
                  const struct open_answer *answer);

/* How often an operation begins anew because the file was changed meanwhile (ABORTED). */
#define OP_ATTEMPTS_MAX 16u

/* Restarts that op_may_restart() allows, and how many of them come without a backoff. */
#define OP_RESTARTS_MAX 32u
#define OP_RESTARTS_IMMEDIATE 8u

/* --- Waiting --- */

/* Count a restart after a lost race in *restarts (0 at first), and sleep for its backoff: about a
 * second in all. Return false if the limit is reached. */
bool op_may_restart(fuse_req_t request, unsigned *restarts);

/* Call it before anything that asks a server: session_may_wait(), and from now on an interrupt of
 * @request ends the wait. */
void op_may_wait(fuse_req_t request);
/* The same for the worker of this host, which answers at once as a rule. */
void op_may_wait_briefly(fuse_req_t request);
/* The same before the master is asked about @path, or for a new file there; briefly where the
 * library knows the answer itself. */
void op_may_ask(fuse_req_t request, const char *path);

/* What the master says of the node, from memory when that is fresh; the caller frees it. @fresh: ask
 * in any case. NOT_FOUND: somebody else removed the file (ENOENT), or its name means another one
 * (ESTALE): then the kernel looks it up again. */
ALX_MUST_USE enum alx_code op_status(fuse_req_t request, struct node *node, bool fresh,
                                     struct alx_status **out_status, struct alx_error *err);
/* Of a file that is open here, for fstat(2) when op_status() finds it no more. NULL: it is not open. */
struct alx_status *op_last_known(struct mount *mount, struct node *node);
/* What the master said at @asked_ns, or later. NOT_FOUND (ESTALE): the node's name means another file by
 * now, and the old one is open here, or others were just told: the next look-up gives another node. */
ALX_MUST_USE enum alx_code op_take_status(struct mount *mount, struct node *node,
                                          const struct alx_status *status, uint64_t asked_ns,
                                          struct alx_error *err);
/* The kernel asks for the attributes, and may have pages of an older content. It drops them itself when it hears of
 * another length or time. Only else it is told to: it does not take attributes that it asked for before that. */
void op_forget_old_pages(struct mount *mount, struct node *node, const struct alx_status *status);
/* Path of a node or of a name in a directory. NOT_FOUND (ESTALE): no longer in the tree. What this thread
 * then asks about the name is about one in this directory: see op_follow(). */
ALX_MUST_USE enum alx_code op_path(struct mount *mount, struct node *node, const char *name,
                                   char *out, struct alx_error *err);
/* May the mount's user write to the existing file? Its directory must grant that, too: the new
 * content takes the place of the old one there. PERMISSION_DENIED: no. */
ALX_MUST_USE enum alx_code op_check_writable(struct mount *mount, const struct alx_status *status,
                                             struct alx_error *err);
/* Change what is set in @change; of a file without a name only who has it open will see it. */
ALX_MUST_USE enum alx_code op_set_attributes(struct mount *mount, struct node *node,
                                             struct alx_attributes *change, struct alx_error *err);
/* The node has other times now: it was renamed, or a name in it was added or taken away. */
void op_changed(struct mount *mount, struct node *node);

/* Owner and group of what the caller creates, by alluxio.fuse.auth.policy.class; NULL: the mount's
 * user. The texts live in @names. */
struct owner_names {
    char user[256], group[256];
    const char *owner, *owner_group;
};
void op_owner(fuse_req_t request, struct owner_names *names);

/* --- ops_meta.c --- */
/* An operation on a name in @directory has failed with @err. True: since another client has moved the
 * directory. Its node is at the new place, so do it again, from op_path() on. Else @err may say more.
 * @restarts is the operation's counter for op_may_restart(); the result is false at its limit. */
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
/* Those that the kernel did not release: its connection is gone. */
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
/* The writer behind a handle; NULL: it is one for reading. */
struct writer_handle *op_writer(const struct fuse_file_info *info);
/* The same for one for reading; NULL: it is a writer. */
struct open_file *op_reader(const struct fuse_file_info *info, enum open_mode *out_mode);
/* Where the kernel opens files by itself: what an open(2) would find. It is the caller's to release. */
ALX_MUST_USE enum alx_code op_open_for_read(fuse_req_t request, struct node *node,
                                            struct open_file **out_file, enum open_mode *out_mode,
                                            struct alx_error *err);
/* End an open that the kernel has released, or did not take. */
void op_end_open(struct mount *mount, const struct fuse_file_info *info);

/* --- ops_read.c --- */
void op_read(fuse_req_t request, fuse_ino_t ino, size_t bytes, off_t offset,
             struct fuse_file_info *info);
/* This mount is about to remove or replace the file (NULL: none): who has it open goes on reading it, if that can be.
 * CANCELLED: the caller was interrupted, and had better leave the file alone. */
ALX_MUST_USE enum alx_code op_hold(fuse_req_t request, struct node *node, struct alx_error *err);
/* Before somebody reads the node through the kernel's page cache: that shall have pages of its newest content alone. */
void op_claim_pages(fuse_req_t request, struct node *node);
/* Before an open or the attributes are answered: the kernel learns that others have made an open file longer. It would not
 * ask before it maps the file or splices from it, and it throws an answer away that is overtaken by news of the file. */
void op_tell_length(fuse_req_t request, struct node *node);
/* A writer has gone. Who else has the file open goes on with what it is by now, also when that writer's data were
 * thrown away, or joined with those of others. @cut: he has only set the length. Then the kernel drops its pages by
 * itself, and they must not be waited for (truncate_wait.h). */
void op_settle_pages(fuse_req_t request, struct node *node, bool cut);

#endif
