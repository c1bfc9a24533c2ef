/* The inode cache: a tree of the nodes below the mounted path, each with its last status from the
 * master. The kernel identifies a node by its number (ino.h; the root is FUSE_ROOT_ID).
 *
 * Each status comes with the time at which it was requested (@asked_ns, from clock_real()). It is
 * trusted, that is, valid, for a period from then, unless this mount changes the name or the file
 * or receives an invalidation. All entries expire when the master has been silent for a while
 * (invalidate.h).
 *
 * Lifetime: a node lives while it has kernel lookup references (dropped by node_forget()),
 * children, or holds (node_hold()). Thread: any; attributes need node_lock(). */
#ifndef ALX_FUSE_NODE_H
#define ALX_FUSE_NODE_H

#include <fuse_lowlevel.h>
#include <pthread.h>

#include "client/private_api.h"
#include "common/base/buf.h"
#include "common/base/list.h"
#include "common/base/path.h"

#define NODE_LISTED_MAX 50000u                /* about 15 MB */
#define NODE_LONG_TIMEOUT_NS 3600000000000ull /* the long cache timeout */
/* Largest file for which the node tracks which pages the kernel has cached. */
#define NODE_PAGED_BYTES_MAX (32u * NODE_PAGE_BYTES)
#define NODE_PAGE_BYTES 4096u
#define NODE_UNSETTLED_NS 3000000000ll
#define NODE_LOG_NS 3600000000000ll

struct compact_status;
struct node_table;
struct open_file;
struct writer_handle; /* write_file.h */

/* State of a node that is in use. It is separate because few of millions of nodes are open. */
struct node_use {
    struct alx_status *whole;  /* private: node_status() */
    struct open_file *current; /* for the next open (open_file.h) */
    const void *passthrough;   /* owner of the backing file: an open_file or a writer */
    struct open_file *reader;  /* the last one opened, while it is open */
    unsigned passthrough_opens, plain_opens;
    struct writer_handle *left; /* the last writer, while the node is still open */
    /* The st_ino to report if the file got a new version, and so a new id, while open. It must not
     * change for the program (SQLite and tail -F check it). 0: use the file id. */
    int64_t number;
    /* Length with which this mount last completed the file; -1: use the master's. Needed for files
     * that stay open after their name is gone. */
    int64_t last_bytes;
    uint64_t pages_generation; /* changed by node_disown_pages(); does not keep this struct alive */
    /* See truncate_wait.h: the number of running truncations, and the thread and reply time of the
     * last one (0: the kernel has applied it). */
    unsigned truncations;
    pid_t truncating_thread;
    uint64_t truncated_ns;
};

/* Keep this at 128 bytes: the allocator's next size class is 160. */
struct node {
    /* Private to node.c, under the table's lock. */
    fuse_ino_t ino; /* must be first (ino.h) */
    struct node *hash_next;
    struct node *parent; /* held; NULL: the root */
    char *name;
    uint32_t lookups; /* saturates at UINT32_MAX */
    unsigned holds;
    bool listed : 1;             /* held by node_cache_listed() */
    bool retry_invalidation : 1; /* retry the invalidation: the kernel did not know the inode yet */
    bool : 0;
    /* The node is detached, but the kernel still has a name for it, which this mount renamed.
     * Locked like @gone. */
    bool misnamed;
    bool gone;         /* detached from its name; changing it also needs node_lock() */
    bool is_directory; /* constant; needs no lock */

    /* Without a lock. */
    _Atomic bool unlinked;
    /* another client removed, moved or replaced the file while this mount wrote it */
    _Atomic bool displaced;
    /* The kernel's length is too large, or is a smaller one from another version. */
    _Atomic bool resized;
    _Atomic bool name_kept;          /* the kernel may have cached the dentry */
    _Atomic uint64_t reported_bytes; /* the length last reported to the kernel */
    _Atomic uint32_t reported_time;  /* the mtime last reported, as node_time_mark() */

    /* Under node_lock(). */
    bool owns_pages : 1;   /* the kernel's page cache has only pages of @file_id (open_file.h) */
    bool has_pages : 1;    /* the kernel has read pages since the last invalidation */
    bool stale_pages : 1;  /* mount.kernel_opens: @page_version has changed since then */
    bool grown : 1;        /* another client appended, so the file has a new id */
    bool fetched : 1;      /* prefetched (prefetch.h); the status lists no worker yet */
    bool lengthened : 1;   /* by another client; op_notify_length() is pending */
    bool granted : 1;      /* it was opened for reading since its owner, mode or ACL changed */
    bool cached_long : 1;  /* the kernel may cache it with the long timeout: node_cache_long() */
    bool outdated : 1;     /* ... and its copy is stale */
    uint32_t page_version; /* version that the kernel's page cache may hold */
    uint32_t pages;        /* bitmap of the first 32 pages of @file_id that the kernel has read */
    uint64_t presence;     /* alx_file_eviction_stamp() of the opened version */
    struct compact_status *compact_status; /* private: node_status() */
    struct node_use *use;                  /* use only under node_lock(), where it is never NULL */

    /* Changed under node_lock(), and also read without it. */
    _Atomic int64_t file_id;                /* node_set_file() */
    _Atomic uint64_t asked_ns;              /* when the status was requested; 0: invalid */
    _Atomic uint64_t changed_ns;            /* time of the last local change or invalidation */
    _Atomic(struct writer_handle *) writer; /* this mount's writer */
};

/* Create a table whose root is @path. Statuses are valid for @trust_ns, once node_table_trust() has
 * been called. Return NULL if out of memory. */
struct node_table *node_table_new(const char *path, uint64_t trust_ns);
/* Free the table and all nodes, regardless of lookup references. No node may be in use. */
void node_table_free(struct node_table *table);

/* --- Cache validity --- */

/* Record that the master guarantees invalidations until @until_ns. */
void node_table_trust(struct node_table *table, uint64_t until_ns);
/* How long cached statuses are valid while that guarantee lasts. */
enum node_memory {
    NODE_TRUSTED_BRIEFLY, /* for the table's @trust_ns */
    NODE_TRUSTED_LONG,    /* for NODE_LONG_TIMEOUT_NS */
    /* The same, and the kernel may cache them as long. If they expire early, the kernel must be
     * notified (node_invalidate(), node_next_kept()). */
    NODE_KERNEL_TRUSTS,
};
void node_table_keep(struct node_table *table, enum node_memory memory);
/* Limit existing entries to the short timeout, because access to them may have been revoked. */
void node_table_access_revoked(struct node_table *table);
/* Return true if, since @since_ns, no other client has moved a directory and no invalidation was
 * missed. Any move of a file has then invalidated its node. */
bool node_table_knows_paths(const struct node_table *table, uint64_t since_ns);
/* Return true if the kernel caches with the long timeout (NODE_KERNEL_TRUSTS). */
bool node_table_keeps(const struct node_table *table);
/* Return true if the node's status is valid at @now_ns. */
bool node_is_fresh(const struct node_table *table, const struct node *node, uint64_t now_ns);
/* Return true if a status requested at @asked_ns is still valid. Needs node_lock(). */
bool node_holds_since(const struct node_table *table, const struct node *node, uint64_t asked_ns);
/* Return the remaining kernel cache timeout, given @timeout_ns from the time of the request. For a
 * file that this mount is writing, the timeout starts now. */
uint64_t node_trust_left_ns(const struct node_table *table, const struct node *node,
                            uint64_t timeout_ns);

/* Under NODE_TRUSTED_LONG, let the kernel cache unchanging files with the long timeout too. */
void node_table_cache_long(struct node_table *table, bool on);
/* Return the long timeout for a reply with @status, or 0 if node_trust_left_ns() applies. A node
 * with the long timeout expires on any change, or when it is no longer valid. */
uint64_t node_cache_long(struct node_table *table, struct node *node,
                         const struct alx_status *status);
/* Expire all nodes that have the long timeout. */
void node_expire_all(struct node_table *table);
/* Fill the empty @inos with the numbers (fuse_ino_t) of the nodes expired since the last call. */
void node_take_expired(struct node_table *table, struct buf *inos);
/* Get the name under which the kernel may know @ino. Return false if there is none. */
bool node_kernel_name(struct node_table *table, fuse_ino_t ino, fuse_ino_t *out_directory,
                      char out_name[LIMIT_NAME_BYTES + 1]);

/* Callback that invalidates an inode's attributes in the kernel, and returns false if the kernel
 * does not know the inode. It runs without the table lock, as it may wait for operations on the
 * file. */
struct node_invalidator {
    bool (*forget)(void *context, fuse_ino_t ino);
    void *context;
};
/* Invalidate @path, and with @below its subtree, after another client changed it. This includes
 * statuses in flight. Return false if the kernel may be about to apply an earlier reply: the caller
 * should retry shortly. */
bool node_invalidate(struct node_table *table, const char *path, bool below,
                     const struct node_invalidator *invalidator);
/* Return true if node_invalidate() was called after @since_ns for a path without a node. */
bool node_missed_since(const struct node_table *table, uint64_t since_ns);
/* Get the directory and last component of @path, if the kernel has looked up that name for any
 * file. */
bool node_known_name(struct node_table *table, const char *path, fuse_ino_t *out_directory,
                     char out_name[LIMIT_NAME_BYTES + 1]);
/* Return, with a hold, an open but detached node that the kernel may still find by @path. Each node
 * is returned once. Return NULL if there are no more. */
struct node *node_lost(struct node_table *table, const char *path, fuse_ino_t *out_directory,
                       char out_name[LIMIT_NAME_BYTES + 1]);
/* Iterate over the dentries that the kernel may have cached, each once. Start with *@at = 0. */
bool node_next_kept(struct node_table *table, size_t *at, fuse_ino_t *out_directory,
                    char out_name[LIMIT_NAME_BYTES + 1]);
/* Return true if the root is at or below the namespace path @path. */
bool node_root_is_at(const struct node_table *table, const char *path);
/* Return the node at the namespace path @path with a hold, or NULL. */
struct node *node_at(struct node_table *table, const char *path);
/* Return true if the kernel has a lookup reference. */
bool node_is_known(struct node_table *table, struct node *node);

/* Return the node that the kernel has looked up as @ino. */
struct node *node_of(struct node_table *table, fuse_ino_t ino);
fuse_ino_t node_ino(struct node_table *table, const struct node *node);
/* Like node_of(), but the kernel may have forgotten @ino. Add a lookup reference, or return
 * NULL. */
struct node *node_look_up_again(struct node_table *table, fuse_ino_t ino);
/* Return the file that had number @ino, to resolve a file handle. 0: unknown. */
int64_t node_file_of(struct node_table *table, fuse_ino_t ino);
/* Return the node number for @file_id, or 0 if it has none of its own. */
fuse_ino_t node_ino_of(struct node_table *table, int64_t file_id);

/* Return the node for @status under @parent, and add a lookup reference. If the name now refers to
 * another file, create a new node, so that opens of the old file are unaffected. @status is
 * referenced.
 *
 * Return NULL if out of memory, or with *out_late set if the name changed after @asked_ns. Pass
 * NULL for @out_late if this mount created the file after @asked_ns: the name was free, and the
 * kernel keeps it locked. */
struct node *node_look_up(struct node_table *table, struct node *parent, const char *name,
                          const struct alx_status *status, uint64_t asked_ns, bool *out_late);
/* Cache a listing entry for the lookup that may follow. The last NODE_LISTED_MAX are kept. */
void node_cache_listed(struct node_table *table, struct node *parent, const char *name,
                       const struct alx_status *status, uint64_t asked_ns);
/* Return the node if its status is cached and valid at @now_ns, else NULL. Add a lookup reference
 * and a status reference. */
struct node *node_look_up_known(struct node_table *table, struct node *parent, const char *name,
                                uint64_t now_ns, struct alx_status **out_status);
/* Return the cached node with a hold, or NULL. */
struct node *node_find(struct node_table *table, struct node *parent, const char *name);
/* Return the parent with a hold, and copy the node's name to @out_name (LIMIT_NAME_BYTES + 1).
 * Return NULL for the root or a detached node. */
struct node *node_parent(struct node_table *table, struct node *node, char *out_name);
void node_hold(struct node_table *table, struct node *node);
void node_unhold(struct node_table *table, struct node *node);
void node_forget(struct node_table *table, struct node *node, uint64_t lookups);

/* Write the namespace path to @out (PATH_BUFFER_BYTES). Return false if it is too long or the node
 * is detached. */
ALX_MUST_USE bool node_path(struct node_table *table, struct node *node, char *out);
/* Likewise for the nearest ancestor that is still attached. */
ALX_MUST_USE bool node_directory_path(struct node_table *table, struct node *node, char *out);
/* Likewise for a child, which need not exist. */
ALX_MUST_USE bool node_child_path(struct node_table *table, struct node *parent, const char *name,
                                  char *out);
/* Remove the name. The node lives on while it is referenced. */
void node_unlink(struct node_table *table, struct node *parent, const char *name);
/* Detach @node from its name: the next lookup gets a new node, and existing opens keep this one.
 * No-op while this mount writes the file. */
void node_detach(struct node_table *table, struct node *node);
/* Undo node_detach(), unless another node has the name or this one is open. */
ALX_MUST_USE bool node_reattach(struct node_table *table, struct node *node);
/* Rename, and unlink any node at the target. Return false if out of memory. *out_misnamed (may be
 * NULL) is set if the caller must invalidate the new name, because the kernel has moved a detached
 * inode to it. */
ALX_MUST_USE bool node_rename(struct node_table *table, struct node *parent, const char *name,
                              struct node *new_parent, const char *new_name, bool *out_misnamed);
/* Record that the dentry of a detached node could not be invalidated. */
void node_misname(struct node_table *table, struct node *node);
/* Apply another client's rename. A detached node is attached again. */
ALX_MUST_USE bool node_move(struct node_table *table, struct node *node, struct node *new_parent,
                            const char *new_name);
/* Return true if any node has been renamed. */
bool node_table_renamed(const struct node_table *table);
/* Return true if @node is at or below @ancestor, or was when it was detached. */
bool node_is_below(struct node_table *table, struct node *node, struct node *ancestor);

/* Lock the node. The locks are striped: never hold two, and never block while holding one. */
void node_lock(struct node_table *table, struct node *node);
void node_unlock(struct node_table *table, struct node *node);

/* Return true if a program has the node open. Needs node_lock(). */
static inline bool node_is_open(const struct node *node)
{
    return node->use->plain_opens + node->use->passthrough_opens > 0;
}
/* Hash a timestamp to 32 bits, for equality tests. */
static inline uint32_t node_time_mark(int64_t time_ns)
{
    return (uint32_t)((uint64_t)time_ns ^ (uint64_t)time_ns >> 32);
}
/* Set the node's file id. Needs node_lock(). */
void node_set_file(struct node *node, int64_t file_id);
/* Record that the file has a new version. Needs node_lock(). */
void node_renew_content(struct node *node);
/* Return the last status from the master, or NULL if there is none or if out of memory. Needs
 * node_lock(); the result is valid until node_unlock(). */
const struct alx_status *node_status(const struct node *node);
/* Replace the status locally, for the same file. Takes ownership of @status. Needs node_lock(). */
void node_set_attributes(struct node *node, struct alx_status *status);
/* Store a reference to @status, unless it is outdated. Return true if the content has changed.
 * Needs node_lock(). */
bool node_update(const struct node_table *table, struct node *node, const struct alx_status *status,
                 uint64_t asked_ns);
/* Return true if the page cache has all of the newest version, and an open may rely on that.
 * Applies only to small files without a local writer. Needs node_lock(). */
bool node_is_paged(const struct node *node);
/* Return true if this mount is writing the file, or it changed within NODE_UNSETTLED_NS. The
 * kernel's length may then be wrong or about to change. Needs node_lock(). */
bool node_is_unsettled(const struct node *node);
/* Return true if the file was appended to within NODE_LOG_NS. Needs node_lock(). */
bool node_is_log(const struct node *node);
/* Record that the page cache may get pages that are not from node->file_id. Needs node_lock(). */
void node_disown_pages(struct node *node);
/* Record that the kernel has read this range of @file_id. Needs node_lock(). */
void node_note_pages(struct node *node, int64_t file_id, uint64_t offset_bytes, size_t bytes);
/* Return true if @status is the same file after an append by another client. Open readers then
 * continue with it, and the kernel can keep the inode: all its pages but the last are correct, and
 * it drops them when it sees the new length. False while the file is open in passthrough. Needs
 * node_lock(). */
bool node_grows(const struct node *node, const struct alx_status *status);
/* Record a local change, with the new @status if known (else NULL). The status is invalid until it
 * is fetched from the master again. Needs node_lock(). */
void node_changed(struct node *node, const struct alx_status *status);
/* Call node_changed() on the parent. The caller holds no lock. */
void node_directory_changed(struct node_table *table, struct node *node);

size_t node_count(struct node_table *table);

#endif
