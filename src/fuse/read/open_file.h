/* Files open for reading, shared by all opens of one version of a node.
 *
 * Large files are read in passthrough, and kept open for a while after the last close, so that the
 * next open needs no RPC. Their number is bounded, as each holds a descriptor and a cache handle. A
 * thread closes those that are idle for long or being evicted: an evicted file frees its space only
 * when it is closed.
 *
 * Small files, and files that cannot use passthrough, are read through the kernel's page cache
 * (OPEN_CACHED). Each version of a file has its own file id. All opens of an inode share its pages,
 * which must come from one version:
 * - A read returns node->file_id, or what this mount is writing, or an error. It does not return
 *   the version that the reader opened (open_files_newest()).
 * - An open while node->owns_pages is false first invalidates the pages: op_claim_pages().
 * - node->owns_pages is false while this mount writes the file, and after a direct read. When the
 *   last writer closes, remaining opens switch to the resulting version: op_settle_pages().
 *
 * Once the kernel has read all of a small file, an open needs no RPC and holds no cache handle
 * (open_files_add_paged()). But the kernel may drop pages, and other clients may replace or remove
 * the file. So the handle is requested when that happens, or after the file has been open for a
 * second. Thread: any. */
#ifndef ALX_FUSE_OPEN_FILE_H
#define ALX_FUSE_OPEN_FILE_H

#include "client/private_api.h"
#include "fuse/inode/node.h"
#include "fuse/kernel/passthrough.h"

/* Largest file that is read through the page cache although passthrough is possible. For larger
 * files, the first copy costs more than the next read saves. */
#define OPEN_SMALL_BYTES_MAX (32u << 10)

struct open_files;

struct open_file {
    struct node *node; /* held */
    /* Owned. NULL until open_files_content() requests it from the worker. */
    struct alx_file *_Atomic file;
    int32_t backing_id;    /* 0: none; otherwise the whole file is cached */
    uint32_t page_version; /* of the node when it was opened */
    _Atomic bool again;    /* reopened, and not yet reported to the worker */
    _Atomic bool prefetch; /* opened by prefetch.h and not read since */
    /* Private. */
    struct alx_status *status; /* owned; the version to open; NULL if @file was always set */
    struct list_node all;      /* in files->all */
    struct list_node link;     /* in files->idle, files->empty or files->dead */
    bool idle;
    _Atomic uint64_t since_ns;   /* since when it is idle, or open without @file */
    _Atomic unsigned references; /* the node's `current`, each open, each user */
    unsigned opens;              /* under node_lock() */
};

/* @kept_max: the most idle files to keep open. */
ALX_MUST_USE enum alx_code open_files_new(struct alx_fs *fs, struct node_table *nodes,
                                          struct passthrough *passthrough, unsigned kept_max,
                                          struct open_files **out_files, struct alx_error *err);
/* Stop requesting cache handles in the background. Call before open_files_free(), while waits for
 * the worker can still be interrupted. */
void open_files_stop(struct open_files *files);
/* Close all files, including those that the disconnected kernel did not release. */
void open_files_free(struct open_files *files);

/* How the kernel reads an open file. */
enum open_mode {
    OPEN_DIRECT,      /* every read comes to us */
    OPEN_CACHED,      /* through the kernel's page cache */
    OPEN_PASSTHROUGH, /* no read comes to us */
    OPEN_REFUSED,     /* no mode is allowed: use another inode (node_detach()) */
};

/* Choose a mode by the kernel's rules and count the open. @owner owns @backing_id (0: none). Needs
 * node_lock(). */
enum open_mode open_mode_begin(struct node *node, const void *owner, int32_t backing_id,
                               bool direct_io);
void open_mode_end(struct node *node, enum open_mode mode);

/* Set @awaits when a writer got OPEN_REFUSED, which the kernel retries once with another inode.
 * Until then, for at most a second, no reader starts passthrough on the file, or the writer would
 * be refused again. */
void open_files_await_writer(struct open_files *files, struct node *node, bool awaits);

/* Make @file the node's current file, replacing an older one, and count one open (*out_mode). Takes
 * ownership of @file. If out of memory, close it and return NULL. */
struct open_file *open_files_add(struct open_files *files, struct node *node, struct alx_file *file,
                                 bool direct_io, enum open_mode *out_mode);
/* Like open_files_add(), without an alx_file, if the page cache has the whole file. Return NULL if
 * it does not, if the status has expired, or if the worker has evicted the file: the UFS may have a
 * newer version. */
struct open_file *open_files_add_paged(struct open_files *files, struct node *node,
                                       enum open_mode *out_mode);
/* Enable passthrough for the node's current file if it has become fully cached since it was opened.
 * May read the cache file: call it before open_files_reuse(), without node_lock(). */
void open_files_prepare_reuse(struct open_files *files, struct node *node);
/* Return the current file and count one open, if it is the newest version and its worker is alive.
 * Otherwise return NULL: the caller must open the file. Cheap. Needs node_lock(). */
struct open_file *open_files_reuse(struct open_files *files, struct node *node, bool direct_io,
                                   enum open_mode *out_mode);
/* Share an existing open of a detached node, and count one more open. Return NULL if there is none,
 * if it has no alx_file, or if the dentry was not invalidated: then the caller's open may have
 * started after the change. */
struct open_file *open_files_join(struct open_files *files, struct node *node, bool direct_io,
                                  enum open_mode *out_mode);
/* Release an open that was counted in @mode. */
void open_files_release(struct open_files *files, struct open_file *file, enum open_mode mode);
/* After any open of the node ends, make the current file idle or drop it. It stays in use while any
 * open goes through the page cache. Needs node_lock(). */
void open_files_rest(struct open_files *files, struct node *node);
/* Drop the current file, so that the next open does not reuse it. Needs node_lock(). */
void open_files_forget(struct open_files *files, struct node *node);

/* Return the file from which to fill the page cache: the reader's @own (may be NULL) if it is
 * node->file_id, or another one that is. Release it with open_files_unref(). Return NULL if the
 * node's status is of another version, or if out of memory. */
struct open_file *open_files_newest(struct open_files *files, struct node *node,
                                    struct open_file *own);
void open_files_unref(struct open_files *files, struct open_file *file);
/* Get the alx_file, from the worker on first use. NOT_FOUND (ESTALE): the version is gone. */
ALX_MUST_USE enum alx_code open_files_content(struct open_files *files, struct open_file *file,
                                              struct alx_file **out_file, struct alx_error *err);
/* Get cache handles for the opens of @node (NULL: all nodes) while another client is replacing or
 * removing it, so that they can keep reading. Waits at most OPEN_HOLD_NS. */
#define OPEN_HOLD_NS 300000000ull
void open_files_hold(struct open_files *files, const struct node *node);

/* Return the file id of the opened version. */
int64_t open_file_id(const struct open_file *file);
/* Return the cache file descriptor of the newest version, or -1 if it is not open and fully cached.
 * Needs node_lock(). */
int open_files_newest_fd(const struct node *node);

size_t open_files_kept(struct open_files *files);

#endif
