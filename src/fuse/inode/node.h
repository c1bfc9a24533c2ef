/* The inodes the kernel knows of: a tree of names below the mounted path, with what the master said
 * of each. The kernel knows a node by a number (numbers.h; the root is FUSE_ROOT_ID).
 *
 * What the master says comes with the time when it was asked (@asked_ns, of clock_real()): it is
 * trusted for a while from then, unless this mount changed the name or the file since, or was told that
 * somebody else did. All trust ends when the master has not been heard for a while (invalidate.h).
 *
 * Lifetime: a node lives while the kernel has looked it up (node_forget() takes that back), has
 * children that live, or is held (node_hold()). Thread: any; attributes under node_lock(). */
#ifndef ALX_FUSE_NODE_H
#define ALX_FUSE_NODE_H

#include <fuse_lowlevel.h>
#include <pthread.h>

#include "alluxd/alluxd.h"
#include "common/base/buf.h"
#include "common/base/list.h"
#include "common/base/path.h"

#define NODE_FORESEEN_MAX 50000u      /* some 15 MB */
#define NODE_KEPT_NS 3600000000000ull /* so long the kernel may remember what is known of a node */
/* The longest file of which it is noted whether the kernel's page cache has all. */
#define NODE_PAGED_BYTES_MAX (32u * NODE_PAGE_BYTES)
#define NODE_PAGE_BYTES 4096u
#define NODE_UNSETTLED_NS 3000000000ll
#define NODE_LOG_NS 3600000000000ll

struct compact_status;
struct node_table;
struct open_file;
struct writer_handle; /* write_file.h */

/* What a node has only while somebody uses it: the kernel may know millions, and few are open. */
struct node_use {
    struct alx_status *whole;  /* private: node_status() */
    struct open_file *current; /* for the next open (open_file.h) */
    const void *passthrough;   /* whose backing file the kernel has open: an open_file, a writer */
    struct open_file *reader;  /* the last that was opened, while it is open */
    unsigned passthrough_opens, plain_opens;
    struct writer_handle *left; /* the last writer, while others have the node open */
    /* The inode number while somebody has it open, and its content has changed since: the file gets another id with
     * each new one, but to that program it must be the same (SQLite and tail -F do look). 0: the file's id. */
    int64_t number;
    /* The length with which this mount last completed the file; -1: ask the master. For programs
     * that have it open when its name is gone. */
    int64_t last_bytes;
    uint64_t pages_turn; /* another one after each node_disown_pages(); not kept for itself */
    /* truncate_wait.h: operations that make the file shorter now; when the last one answered (0: the kernel has taken that),
     * and whom. */
    unsigned cuts;
    pid_t cutter;
    uint64_t cut_ns;
};

/* It has 128 bytes, and the next size that memory comes in is 160. */
struct node {
    /* Private to node.c, under the table's lock. */
    fuse_ino_t ino; /* first: numbers.h */
    struct node *hash_next;
    struct node *parent; /* held; NULL: the root */
    char *name;
    uint32_t lookups; /* stays at UINT32_MAX once it is there */
    unsigned holds;
    bool foreseen : 1; /* which holds it */
    bool untold : 1;   /* the kernel shall forget its attributes, but did not know it yet */
    bool : 0;
    /* The kernel still has it by some name, though it is gone: this mount renamed that. Changed as @gone is. */
    bool misnamed;
    bool gone; /* its name means something else now, or nothing; changed under node_lock(), too */
    bool is_directory; /* for its life, and for everybody */

    /* Without a lock. */
    _Atomic bool unlinked;
    _Atomic bool
        displaced; /* others have removed, moved or replaced the file while this mount wrote it */
    /* The kernel has only heard of a greater length; or of a smaller one, which is of another content. */
    _Atomic bool resized;
    _Atomic bool name_kept;      /* the kernel may remember the name for a while */
    _Atomic uint64_t told_bytes; /* the length that the kernel heard last */
    _Atomic uint32_t told_time;  /* and the time, as node_time_mark() */

    /* Under node_lock(). */
    bool owns_pages : 1;  /* the kernel's page cache has only pages of @file_id (open_file.h) */
    bool has_pages : 1;   /* it has read any since it was told to drop them */
    bool stale_pages : 1; /* mount.kernel_opens: @page_version has changed since then */
    bool grown : 1;       /* others have appended to it, so that it has another file id by now */
    bool
        fetched : 1; /* for a reader who is still to come (prefetch.h); the status names no worker yet */
    bool lengthened : 1; /* by others, and the kernel may not have taken that: op_tell_length() */
    bool granted : 1;    /* it was opened for reading since its owner, mode or ACL changed */
    bool
        cached_long : 1; /* the kernel may remember its name and attributes for long: node_cache_long() */
    bool outdated : 1;     /* ... and those are not the newest */
    uint32_t page_version; /* of the content that the kernel's page cache may hold */
    uint32_t pages;        /* which of the first 32 (NODE_PAGE_BYTES) it has read, of @file_id */
    uint64_t presence;     /* of the content that was opened, alx_file_eviction_stamp() */
    struct compact_status *compact_status; /* private: node_status() */
    struct node_use *use; /* never NULL under the lock, and not to be touched without it */

    /* Changed under node_lock(), and also read without it. */
    _Atomic int64_t file_id;     /* node_set_file() */
    _Atomic uint64_t asked_ns;   /* when the master was asked for it; 0: it is not to be trusted */
    _Atomic uint64_t changed_ns; /* when this mount last changed it, or heard of a change */
    _Atomic(struct writer_handle *) writer; /* writing it, on this mount */
};

/* The root is at @path. What the master says is trusted for @trust_ns, once node_table_trust() was
 * called. NULL when memory runs out. */
struct node_table *node_table_new(const char *path, uint64_t trust_ns);
/* All nodes are gone with it, whatever the kernel said; nobody uses one any more. */
void node_table_free(struct node_table *table);

/* --- Trust --- */

/* The master tells of others' changes, which it will go on to do until @until_ns. */
void node_table_trust(struct node_table *table, uint64_t until_ns);
/* How long what is known is trusted while that lasts. */
enum node_memory {
    NODE_TRUSTED_BRIEFLY, /* for the table's @trust_ns */
    NODE_TRUSTED_LONG,    /* for NODE_KEPT_NS */
    NODE_KERNEL_TRUSTS, /* ... and the kernel may remember it for as long: when trust ends early, it is told to forget
                           * (node_invalidate(), node_next_kept()) */
};
void node_table_keep(struct node_table *table, enum node_memory memory);
/* The master may refuse by now what it told before: that is trusted no longer than briefly. */
void node_table_closed(struct node_table *table);
/* Has no directory been moved by others since @since_ns, and were all their changes told? Then a node has heard of it if
 * its file was moved. */
bool node_table_knows_paths(const struct node_table *table, uint64_t since_ns);
/* Does the kernel remember for long? */
bool node_table_keeps(const struct node_table *table);
/* Is the node's status to be trusted at @now_ns? */
bool node_is_fresh(const struct node_table *table, const struct node *node, uint64_t now_ns);
/* Under node_lock(): is what the master said of it at @asked_ns still true? */
bool node_holds_since(const struct node_table *table, const struct node *node, uint64_t asked_ns);
/* How much longer the kernel may remember it, which does so for @timeout_ns from the question on. What
 * this mount is writing it knows without one. */
uint64_t node_trust_left_ns(const struct node_table *table, const struct node *node,
                            uint64_t timeout_ns);

/* Under NODE_TRUSTED_LONG the kernel may remember files that stay as they are for as long, while this is on. */
void node_table_cache_long(struct node_table *table, bool on);
/* The kernel is about to hear of @status. How long it may remember that and the name; 0: node_trust_left_ns() says.
 * Such a node lapses when it changes in any way, or is not trusted any more. */
uint64_t node_cache_long(struct node_table *table, struct node *node,
                         const struct alx_status *status);
/* All that were entrusted lapse. */
void node_expire_all(struct node_table *table);
/* Exchanges @inos, which is empty, for the numbers (fuse_ino_t) of the nodes that have lapsed since the last call. */
void node_take_expired(struct node_table *table, struct buf *inos);
/* The name by which the kernel may know @ino. False: none. */
bool node_kernel_name(struct node_table *table, fuse_ino_t ino, fuse_ino_t *out_directory,
                      char out_name[LIMIT_NAME_BYTES + 1]);

/* Has the kernel forget the attributes of an inode. False: it does not know the inode. Without the table's
 * lock: the kernel may wait for operations on the file. */
struct node_forgetter {
    bool (*forget)(void *context, fuse_ino_t ino);
    void *context;
};
/* Somebody else changed what is at @path in the namespace, and with @below all that lies there. What is
 * known of it, or on its way, is not trusted any more. False: the kernel may be about to take in what it
 * was told just before; call it again after a moment. */
bool node_invalidate(struct node_table *table, const char *path, bool below,
                     const struct node_forgetter *forgetter);
/* Was node_invalidate() called since for a path that led to no node? */
bool node_missed_since(const struct node_table *table, uint64_t since_ns);
/* The directory and the last name of @path, if the kernel has looked that up, whatever it meant then. */
bool node_known_name(struct node_table *table, const char *path, fuse_ino_t *out_directory,
                     char out_name[LIMIT_NAME_BYTES + 1]);
/* An open file that the kernel may still find by @path, though that means another one by now, or nothing; held. Each once.
 * NULL: there is none (more). */
struct node *node_lost(struct node_table *table, const char *path, fuse_ino_t *out_directory,
                       char out_name[LIMIT_NAME_BYTES + 1]);
/* The next name that the kernel may remember, once, in its directory; *@at begins with 0. */
bool node_next_kept(struct node_table *table, size_t *at, fuse_ino_t *out_directory,
                    char out_name[LIMIT_NAME_BYTES + 1]);
/* Does the root lie at or below @path in the namespace? */
bool node_root_is_at(const struct node_table *table, const char *path);
/* The node at @path in the namespace, held; NULL: there is none. */
struct node *node_at(struct node_table *table, const char *path);
/* Has the kernel looked it up? */
bool node_is_known(struct node_table *table, struct node *node);

/* The node that the kernel has looked up as @ino. */
struct node *node_of(struct node_table *table, fuse_ino_t ino);
fuse_ino_t node_ino(struct node_table *table, const struct node *node);
/* The same where the kernel may have forgotten it, with one more lookup. NULL: there is none. */
struct node *node_look_up_again(struct node_table *table, fuse_ino_t ino);
/* The file that such a node was, when somebody has a handle of it. 0: not known. */
int64_t node_file_of(struct node_table *table, fuse_ino_t ino);
/* The number that a node of this file has. 0: it has none of its own. */
fuse_ino_t node_ino_of(struct node_table *table, int64_t file_id);

/* The node of @status under @parent, with one more lookup. A name that means another file than
 * before gets a new node, so that open files of the old one stay what they are. @status is
 * referenced. NULL when memory runs out, or *out_late: it was changed since the master was asked.
 * @out_late is NULL for what this mount has made since @asked_ns: the kernel keeps all others from the
 * name, which was free. */
struct node *node_look_up(struct node_table *table, struct node *parent, const char *name,
                          const struct alx_status *status, uint64_t asked_ns, bool *out_late);
/* Remember an entry of a listing, to answer the look-up that may follow, until
 * NODE_FORESEEN_MAX more were. */
void node_foresee(struct node_table *table, struct node *parent, const char *name,
                  const struct alx_status *status, uint64_t asked_ns);
/* The node if it is known and its status can be trusted at @now_ns, with one more lookup and a
 * reference to the status; or NULL. */
struct node *node_look_up_known(struct node_table *table, struct node *parent, const char *name,
                                uint64_t now_ns, struct alx_status **out_status);
/* The node if the kernel knows it, held; or NULL. */
struct node *node_find(struct node_table *table, struct node *parent, const char *name);
/* The directory it is in, held, and its name there (LIMIT_NAME_BYTES + 1). NULL: it is the root, or no
 * longer in the tree. */
struct node *node_parent(struct node_table *table, struct node *node, char *out_name);
void node_hold(struct node_table *table, struct node *node);
void node_unhold(struct node_table *table, struct node *node);
void node_forget(struct node_table *table, struct node *node, uint64_t lookups);

/* Full path in the namespace, into PATH_BUFFER_BYTES. False: too long, or no longer in the tree. */
ALX_MUST_USE bool node_path(struct node_table *table, struct node *node, char *out);
/* Of the directory it is in, or of the nearest above that is still there. */
ALX_MUST_USE bool node_directory_path(struct node_table *table, struct node *node, char *out);
/* Of a child that may not exist yet. */
ALX_MUST_USE bool node_child_path(struct node_table *table, struct node *parent, const char *name,
                                  char *out);
/* The name is gone: the node stays for those who hold it. */
void node_unlink(struct node_table *table, struct node *parent, const char *name);
/* The next look-up of its name gives another node; this one stays for those who have it open. Not
 * while this mount writes it. */
void node_part(struct node_table *table, struct node *node);
/* Takes that back, if no other node has the name by now, and nobody has this one open. */
ALX_MUST_USE bool node_rejoin(struct node_table *table, struct node *node);
/* False when memory runs out. What was at the new place is unlinked. *out_misnamed (may be NULL): the kernel has to
 * forget the new name, since it takes a file for it that had lost the old one. */
ALX_MUST_USE bool node_rename(struct node_table *table, struct node *parent, const char *name,
                              struct node *new_parent, const char *new_name, bool *out_misnamed);
/* The kernel could not be told to forget the name of a node that is gone. */
void node_misname(struct node_table *table, struct node *node);
/* The same when another client did it, and the node may have lost its name: it gets one again. */
ALX_MUST_USE bool node_move(struct node_table *table, struct node *node, struct node *new_parent,
                            const char *new_name);
/* Was anything renamed here yet? */
bool node_table_renamed(const struct node_table *table);
/* Is @node @ancestor or below it, or was when it lost its name? */
bool node_is_below(struct node_table *table, struct node *node, struct node *ancestor);

/* One of a fixed set of locks: never held while something waits, never two at a time. */
void node_lock(struct node_table *table, struct node *node);
void node_unlock(struct node_table *table, struct node *node);

/* Under node_lock(): does a program have it open? */
static inline bool node_is_open(const struct node *node)
{
    return node->use->plain_opens + node->use->passthrough_opens > 0;
}
/* Equal for equal times, and for hardly any others. */
static inline uint32_t node_time_mark(int64_t time_ns)
{
    return (uint32_t)((uint64_t)time_ns ^ (uint64_t)time_ns >> 32);
}
/* Under node_lock(): it is this file from now on. */
void node_set_file(struct node *node, int64_t file_id);
/* Under node_lock(): the content is another one from now on. */
void node_renew_content(struct node *node);
/* Under node_lock(): what the master said of it last, until node_unlock(). NULL: nothing, or memory ran out. */
const struct alx_status *node_status(const struct node *node);
/* Under node_lock(): the same file with other attributes, which only this mount knows. Takes @status. */
void node_set_attributes(struct node *node, struct alx_status *status);
/* Under node_lock(): take what the master said (referenced), unless it is out of date. True: the
 * content has changed. */
bool node_update(const struct node_table *table, struct node *node, const struct alx_status *status,
                 uint64_t asked_ns);
/* Under node_lock(): has the kernel all of the newest content, and may it be opened with that? Only a small file
 * that nobody writes here. */
bool node_is_paged(const struct node *node);
/* Under node_lock(): is the file being written here, or was it changed within NODE_UNSETTLED_NS? Then the kernel may have
 * another length of it, or get one soon. */
bool node_is_unsettled(const struct node *node);
/* Under node_lock(): was it appended to within NODE_LOG_NS? */
bool node_is_log(const struct node *node);
/* Under node_lock(): from now on the kernel may get other pages than those of node->file_id. */
void node_disown_pages(struct node *node);
/* Under node_lock(): the kernel has got this range of @file_id. */
void node_note_pages(struct node *node, int64_t file_id, uint64_t offset_bytes, size_t bytes);
/* Under node_lock(): is @status of the same file, to which others have appended since? Then who has it open reads on
 * there, and the kernel may keep the inode: the pages that it has are right, but for the last, and it drops all when it
 * hears of another length. Not where it reads the old content by itself (passthrough). */
bool node_grows(const struct node *node, const struct alx_status *status);
/* Under node_lock(): this mount changed the node, to @status where that is known (else NULL). The
 * status is trusted again once the master was asked. */
void node_changed(struct node *node, const struct alx_status *status);
/* Without a lock: so was the directory it is in. */
void node_directory_changed(struct node_table *table, struct node *node);

size_t node_count(struct node_table *table);

#endif
