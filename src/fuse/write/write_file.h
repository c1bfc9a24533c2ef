/* Files being written on this mount. All opens for writing of one node share one handle.
 *
 * close(2) reports what happened to the data: the FLUSH that it causes completes the file, when it
 * comes from the process that opened it. An empty file, one made anew and one that is streamed to a
 * worker wait until that process has closed its other descriptors of the file, too. A descriptor
 * that was handed on may write afterwards: then the file is made anew, with what it held. Thread:
 * any. */
#ifndef ALX_FUSE_WRITE_FILE_H
#define ALX_FUSE_WRITE_FILE_H

#include <sys/stat.h>
#include <sys/types.h>

#include "client/private_api.h"
#include "fuse/inode/node.h"
#include "fuse/kernel/passthrough.h"
#include "fuse/read/open_file.h"

struct writers;
struct writer_handle;

ALX_MUST_USE enum alx_code writers_new(struct alx_fs *fs, struct node_table *nodes,
                                       struct open_files *opens, struct passthrough *passthrough,
                                       struct writers **out_writers, struct alx_error *err);
/* Completes what is still open. */
void writers_free(struct writers *writers);

/* Create the file at @path, with the @flags of open(2); the handle has no node yet. */
ALX_MUST_USE enum alx_code writers_create(struct writers *writers, const char *path,
                                          const struct alx_create_options *options, int flags,
                                          pid_t opener, struct writer_handle **out_handle,
                                          struct alx_error *err);
const struct alx_status *writer_status(struct writer_handle *handle);
/* Give a created handle its node, with one open counted. */
enum open_mode writer_attach(struct writer_handle *handle, struct node *node);
/* Throw away a created handle that got no node. */
void writer_drop(struct writer_handle *handle);

/* Have the kernel write through us. For an open that may read, too; before writer_attach(). Such an
 * open can be mapped, and in passthrough a mapping goes on writing after the release, to a file
 * that is complete and checked by then. */
void writer_forgo_passthrough(struct writer_handle *handle);

/* Open an existing file for writing, with the @flags of open(2), while its path is kept (path_lock.h).
 * The file stays as it is until the first change; O_TRUNC empties it at once. Joins the handle of a
 * node that is being written. @asked_ns: @status is at least as new. ABORTED: it is out of date;
 * ask the master and call again. */
ALX_MUST_USE enum alx_code writers_open(struct writers *writers, struct node *node,
                                        const struct alx_status *status, uint64_t asked_ns,
                                        int flags, pid_t opener, struct writer_handle **out_handle,
                                        enum open_mode *out_mode, struct alx_error *err);
/* Open a node for reading that is open for writing; *out_handle is NULL when it is not any more. */
ALX_MUST_USE enum alx_code writers_open_for_read(struct writers *writers, struct node *node,
                                                 struct writer_handle **out_handle,
                                                 enum open_mode *out_mode, struct alx_error *err);

/* Another client is writing the file (@status is not complete). Can others append to it meanwhile? Only to a new one,
 * whose writer then joins what there is; not where its data lie with workers already. */
bool writers_can_join(const struct alx_status *status);

int32_t writer_backing_id(const struct writer_handle *handle);
/* Are the kernel's pages of the file those of the present content? False at the first open: the caller has
 * the kernel drop them, and calls writer_know_pages(). The other opens wait here for that. Else the kernel
 * could drop a page that one of them writes to, and read it anew before that write has come to us. */
bool writer_knows_pages(struct writer_handle *handle);
void writer_know_pages(struct writer_handle *handle);
#define WRITER_END UINT64_MAX /* as offset: where the file ends now */
/* @mapped: whole pages, which a program has changed in a mapping. */
ALX_MUST_USE enum alx_code writer_handle_write(struct writer_handle *handle, const void *data,
                                               size_t length_bytes, uint64_t offset_bytes,
                                               bool mapped, struct alx_error *err);
/* Was it appended to what other clients had written meanwhile? Then the kernel has its pages at other places. */
bool writer_is_merged(const struct writer_handle *handle);
/* What a program wrote to a mapping is lost: it is told by its close(2) or fsync(2), not by the kernel. */
void writer_handle_fail(struct writer_handle *handle, const struct alx_error *err);
ALX_MUST_USE enum alx_code writer_handle_read(struct writer_handle *handle, void *data,
                                              size_t length_bytes, uint64_t offset_bytes,
                                              size_t *out_bytes, struct alx_error *err);
/* Has the node no other content by now? */
bool writer_is_newest(const struct writer_handle *handle);
/* The same for who opened @node before it was written to, and shares the kernel's pages with the
 * writer, or goes on with what that has left. @err: how it went. False: there is neither. */
ALX_MUST_USE bool writers_read(struct writers *writers, struct node *node, void *data,
                               size_t length_bytes, uint64_t offset_bytes, size_t *out_bytes,
                               struct alx_error *err);
ALX_MUST_USE enum alx_code writer_handle_truncate(struct writer_handle *handle,
                                                  uint64_t length_bytes, struct alx_error *err);
/* truncate(2), on a handle that was opened for it in @mode. Releases the handle, too. */
ALX_MUST_USE enum alx_code writer_handle_set_length(struct writer_handle *handle,
                                                    enum open_mode mode, uint64_t length_bytes,
                                                    struct alx_error *err);
/* A close(2) by process @pid. */
ALX_MUST_USE enum alx_code writer_handle_flush(struct writer_handle *handle, pid_t pid,
                                               struct alx_error *err);
/* ABORTED (ESTALE): another client has changed or removed the file, so close(2) could not keep what was
 * written. ABORTED (EBUSY): another mount has synced its own changes first. */
ALX_MUST_USE enum alx_code writer_handle_sync(struct writer_handle *handle, struct alx_error *err);
/* The kernel's open in @mode ended; @reading: one of writers_open_for_read(). The last open that
 * could write completes the file. Whoever still reads keeps that content, and others see what the
 * namespace has. */
void writer_handle_release(struct writer_handle *handle, enum open_mode mode, bool reading);

/* Of a node that is open for writing, so far. False: as the namespace has it. */
struct written {
    uint64_t length_bytes;
    int64_t modified_ns, changed_ns; /* ALX_TIME_LEAVE: as the namespace has them */
};
bool writers_get_written(struct writers *writers, struct node *node, struct written *out);
/* Is it open for writing, and may others have moved it since without that its node has heard of it? */
bool writers_may_be_moved(struct writers *writers, struct node *node);
/* The file that is open for writing, wherever it is by now. NOT_FOUND: nowhere, or it is not open so. */
ALX_MUST_USE enum alx_code writers_find(struct writers *writers, struct node *node,
                                        struct alx_status **out_status, struct alx_error *err);
/* Times set while the file is written are told when it is completed, unless it is written to after
 * that. ALX_TIME_LEAVE: not this one. Not *out_later: nothing is left to be completed, set them
 * now. */
ALX_MUST_USE enum alx_code writers_set_times(struct writers *writers, struct node *node,
                                             int64_t modification_ns, int64_t access_ns,
                                             bool *out_later, struct alx_error *err);

/* Between path_lock_change() and path_lock_release(), around the renaming of @node to the name of @target,
 * or the removal of @target; either may be NULL. What is being written at or below @node is
 * completed, and what is written later goes to the new name; what is written to @target has no name
 * afterwards, unless others had moved that file. Between the two calls only the kernel by itself may write there. On an error, which
 * is one of completing, nobody is held up, and the second call does nothing. */
struct writers_rename {
    struct writer_handle **handles; /* private */
    size_t count, locked;
    struct node *named; /* @target, unless that had no name before */
};
ALX_MUST_USE enum alx_code writers_begin_rename(struct writers *writers, struct node *node,
                                                struct node *target, struct writers_rename *out,
                                                struct alx_error *err);
/* After node_rename() or node_unlink(), or when there is none. */
void writers_end_rename(struct writers_rename *rename);

#endif
