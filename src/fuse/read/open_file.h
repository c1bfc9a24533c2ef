/* Files open for reading, shared by all opens of one version of a node.
 *
 * Large ones are read in passthrough, and kept for a while after the last close: the next open then asks nobody. The
 * number kept is bounded (each holds a descriptor and a lease); a thread gives back what was not used for long and what
 * the worker has evicted or is about to, since an evicted file frees its space only when nobody holds it.
 *
 * Small ones are read through the kernel's page cache (OPEN_CACHED), and so is what cannot be in passthrough. Each new
 * content of a file has another file id. The pages of an inode, which all who have it open share, are those of one:
 *
 * - Whoever reads gets the content of node->file_id, or what this mount is writing, or an error; not what was there
 *   when he opened it (open_files_newest()).
 * - Whoever opens it while node->owns_pages is false has the kernel drop the pages first: op_claim_pages().
 * - While this mount writes the file, and when somebody reads it past the page cache, node->owns_pages is false. When the
 *   last writer is gone, who has the file open gets pages of what it is then: op_settle_pages().
 *
 * Once the kernel has read all of a small file, an open of it asks nobody and holds nothing (open_files_add_paged()).
 * The kernel may drop pages at any time, and others may replace or remove the file. So the worker is asked for the
 * content when that happens, and when somebody has had it open for a second. Thread: any. */
#ifndef ALX_FUSE_OPEN_FILE_H
#define ALX_FUSE_OPEN_FILE_H

#include "alluxd/alluxd.h"
#include "fuse/inode/node.h"
#include "fuse/kernel/passthrough.h"

/* The longest file that is read through the kernel's page cache, though it could be in passthrough. For longer ones the copy
 * costs the first time more than it saves the next. */
#define OPEN_SMALL_BYTES_MAX (32u << 10)

struct open_files;

struct open_file {
    struct node *node; /* held */
    /* Owned. NULL: the worker was not asked for it yet, open_files_content(). */
    struct alx_file *_Atomic file;
    int32_t backing_id;    /* 0: none; the whole file is in the cache when there is one */
    uint32_t page_version; /* of the node when it was opened */
    _Atomic bool again;    /* it was opened again, and the worker was not told yet */
    _Atomic bool prefetch; /* by prefetch.h, and nobody read it since */
    /* Private. */
    struct alx_status *status; /* owned: what @file is to be; NULL: there always was one */
    struct list_node all;      /* of all there are */
    struct list_node link; /* of the idle ones, of those without a file, or of those to be closed */
    bool idle;
    _Atomic uint64_t since_ns;   /* idle, or open without a file */
    _Atomic unsigned references; /* the node's `current`, each open, each user */
    unsigned opens;              /* under node_lock() */
};

/* @kept_max: how many stay open without being used. */
ALX_MUST_USE enum alx_code open_files_new(struct alx_fs *fs, struct node_table *nodes,
                                          struct passthrough *passthrough, unsigned kept_max,
                                          struct open_files **out_files, struct alx_error *err);
/* From now on the worker is only asked for what somebody reads. Before open_files_free(), while waiting for the worker
 * can still be interrupted. */
void open_files_stop(struct open_files *files);
/* Closes all, also what the kernel has not released: its connection is gone. */
void open_files_free(struct open_files *files);

/* How an open of the kernel goes. */
enum open_mode {
    OPEN_DIRECT,      /* every read comes to us */
    OPEN_CACHED,      /* through the kernel's page cache */
    OPEN_PASSTHROUGH, /* no read comes to us */
    OPEN_REFUSED,     /* the kernel would refuse every way: it needs another inode, node_part() */
};

/* Count one more open of @node by the rules of the kernel, for @owner of @backing_id (0: none).
 * Under node_lock(). */
enum open_mode open_mode_begin(struct node *node, const void *owner, int32_t backing_id,
                               bool direct_io);
void open_mode_end(struct node *node, enum open_mode mode);

/* @awaits: a writer was refused (OPEN_REFUSED), and the kernel tries once more, with another inode. Until he has come,
 * for a second at most, nobody begins to read that file in passthrough: he would be refused again. */
void open_files_await_writer(struct open_files *files, struct node *node, bool awaits);

/* Make @file the node's current one, in place of an older one, with one open counted for the caller
 * (*out_mode). Takes @file, and closes it when memory runs out (NULL). */
struct open_file *open_files_add(struct open_files *files, struct node *node, struct alx_file *file,
                                 bool direct_io, enum open_mode *out_mode);
/* The same without a file, since the kernel has all of it. NULL: it has not, or what is known of the node is old, or
 * the worker does not have the file any more: what it gets next time may be newer in the store. */
struct open_file *open_files_add_paged(struct open_files *files, struct node *node,
                                       enum open_mode *out_mode);
/* Enable passthrough for the node's current file if it has become fully cached since it was opened.
 * May read the cache file: call it before open_files_reuse(), without node_lock(). */
void open_files_prepare_reuse(struct open_files *files, struct node *node);
/* The current one if it is of the node's newest version and its worker lives, with one open
 * counted; NULL: open anew. Under node_lock(), and cheap. */
struct open_file *open_files_reuse(struct open_files *files, struct node *node, bool direct_io,
                                   enum open_mode *out_mode);
/* What others have open of a node whose name means another file by now, or nothing, with one more open counted. NULL:
 * nobody has, its content is not known to be here, or the kernel was not told to forget the name: then the caller may
 * have come after the change. */
struct open_file *open_files_join(struct open_files *files, struct node *node, bool direct_io,
                                  enum open_mode *out_mode);
/* The kernel's open in @mode ended. */
void open_files_release(struct open_files *files, struct open_file *file, enum open_mode mode);
/* An open of the node has ended, a writer's, too: nobody may need the current one for now. Who has the node open
 * through the page cache does, whatever he has opened. Under node_lock(). */
void open_files_rest(struct open_files *files, struct node *node);
/* The next open shall begin anew. Under node_lock(). */
void open_files_forget(struct open_files *files, struct node *node);

/* What a node that is open through the page cache is read from: @own, which the reader has opened (NULL: none), if that
 * is of node->file_id, or another one that is. For open_files_unref(). NULL: the node's status is not of that content,
 * or memory ran out. */
struct open_file *open_files_newest(struct open_files *files, struct node *node,
                                    struct open_file *own);
void open_files_unref(struct open_files *files, struct open_file *file);
/* Its content. Asks the worker, once. NOT_FOUND (ESTALE): it is gone. */
ALX_MUST_USE enum alx_code open_files_content(struct open_files *files, struct open_file *file,
                                              struct alx_file **out_file, struct alx_error *err);
/* Others replace or remove the file now: who has it open goes on with its content, so get that from the worker while it
 * is there. NULL: any file. Waits for OPEN_HOLD_NS at most. */
#define OPEN_HOLD_NS 300000000ull
void open_files_hold(struct open_files *files, const struct node *node);

/* The file whose content it has. */
int64_t open_file_id(const struct open_file *file);
/* Of the node's newest content; -1: nobody has it whole. Under node_lock(). */
int open_files_newest_fd(const struct node *node);

size_t open_files_kept(struct open_files *files);

#endif
