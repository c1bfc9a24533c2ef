/* The master's state machine: the tree of files and directories, the mounts, the operation ids and
 * the shared keys. It changes by namespace_apply() alone, which the journal calls with commands
 * that are in the log; everything else only reads.
 *
 * Thread: readers on any thread, between namespace_rdlock() and namespace_rdunlock(); what a
 * reader borrows (texts, views, mounts) is valid until the unlock. Hold the lock for a bounded
 * number of steps (some thousand inodes), never across anything that waits. The lock is not
 * recursive. Writers go first, and apply in short batches. */
#ifndef ALX_MASTER_NAMESPACE_H
#define ALX_MASTER_NAMESPACE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "alluxd/journal.pb-c.h"
#include "common/base/arena.h"
#include "common/base/ids.h"
#include "common/base/path.h"
#include "common/base/status.h"
#include "master/metastore/inode.h"

struct namespace;
struct metastore_misses;
struct metastore_rocks_options;

/* An inode changes, comes (@before is NULL) or goes (@after is NULL). */
struct namespace_notice {
    uint64_t change; /* which one: namespace_result.change */
    uint64_t client; /* who makes it: the first half of the operation's id; 0: unknown */
    const struct inode_view *before, *after;
    bool
        grows; /* the file goes, since a new content of it takes its place, which begins with the old one */
};

struct namespace_options {
    /* Where inodes lie: on disk as this says (read by namespace_new() alone); NULL: on the heap. */
    const struct metastore_rocks_options *rocks;
    /* A file is gone for good, or its content was replaced under another id: its blocks
     * (id_block(id_container(file_id), 0 .. block_count - 1)) are nobody's. Called under the write
     * lock by the applying thread: must be quick and must not call the namespace. May be NULL. */
    void (*file_gone)(void *context, uint64_t file_id, uint32_t block_count);
    /* Called likewise, while the inode is still as it was before. May read the namespace. May be
     * NULL. */
    void (*changed)(void *context, const struct namespace_notice *notice);
    void *context;
};

/* An empty one: not even the root; or what the disk has. @options may be NULL. Errors as
 * metastore_rocks_new(). */
ALX_MUST_USE enum alx_code namespace_new(const struct namespace_options *options,
                                         struct namespace **out, struct alx_error *err);
void namespace_free(struct namespace *ns); /* NULL is a no-op */

void namespace_rdlock(struct namespace *ns);
void namespace_rdunlock(struct namespace *ns);

/* An inode that the disk cannot read seems not to exist. From now on *@unread becomes true when
 * that happens on this thread, so that nobody reports or acts on a false absence. NULL: stop
 * watching. Returns the @unread of before. */
bool *namespace_watch(bool *unread);
/* metastore_use_memory_only() and metastore_fetch(), by which the disk is read while no lock is held. */
void namespace_use_memory_only(struct metastore_misses *far);
void namespace_fetch(struct namespace *ns, const struct metastore_misses *far);
/* The error for a caller who met that: UNAVAILABLE. */
enum alx_code namespace_fail_unread(struct alx_error *err);

/* ---------------------------------------------------------------- inodes (under the lock) */

/* True before the first Mount command made the root. */
bool namespace_is_empty(const struct namespace *ns);

/* A mount; borrowed like a view. */
struct mount_view {
    int64_t id;
    uint64_t root_id; /* the directory it is bound to */
    const char *path;
    const char *ufs_uri;
    bool read_only;
    bool shared;
    const Alluxd__Journal__MountInfo *info; /* all of it, with the options */
};

struct namespace_lookup {
    bool found;
    struct inode_view inode; /* found: the path's inode; else the deepest that exists */
    const char *missing;     /* not found: what is left of the path, from the first missing name */
    struct mount_view mount; /* the innermost one that covers the path */
    bool through_file;       /* not found since a component is a file (posix ENOTDIR) */
    unsigned depth;          /* components that exist: 0 for the root */
};

/* Called for each directory above the path's inode, root first; false stops with @found false and
 * out->missing NULL. */
typedef bool (*namespace_visit_fn)(void *context, const struct inode_view *directory);

/* Walk @path (normalised, see common/base/path.h). @visit may be NULL. The namespace must not be
 * empty. */
void namespace_lookup(const struct namespace *ns, const char *path, namespace_visit_fn visit,
                      void *context, struct namespace_lookup *out);

/* Where a path leads when symbolic links are followed. */
struct namespace_route {
    unsigned links; /* followed so far; set to 0 before the first call */
    /* There are no links in it, as far as its inodes are known: the way may go on from the last one
     * once more of the UFS is loaded. */
    char path[PATH_BUFFER_BYTES];
    bool found;
    struct inode_view inode; /* found: at path */
};
/* Walk @path, following the links on the way, and with @last also one at its end. An absolute link leads
 * into the namespace where it names something in a mounted local UFS. @visit as in namespace_lookup().
 *
 * NOT_FOUND          a link leads out of the namespace
 * INVALID_ARGUMENT   too many links (posix ELOOP), or a path that is too long
 * PERMISSION_DENIED  @visit returned false */
ALX_MUST_USE enum alx_code namespace_follow(const struct namespace *ns, const char *path, bool last,
                                            namespace_visit_fn visit, void *context,
                                            struct namespace_route *route, struct alx_error *err);

/* False: no such inode. A deleted one is gone at once, even where its memory is given back later. */
bool namespace_get(const struct namespace *ns, uint64_t id, struct inode_view *out);
bool namespace_child(const struct namespace *ns, uint64_t parent_id, const char *name,
                     size_t name_bytes, struct inode_view *out);
/* The path into @out (PATH_BUFFER_BYTES). False: no such inode, or the path is longer than
 * LIMIT_PATH_BYTES. */
bool namespace_path(const struct namespace *ns, uint64_t id, char *out);
/* True when @id is @ancestor_id or lies below it. */
bool namespace_is_below(const struct namespace *ns, uint64_t id, uint64_t ancestor_id);

/* Children in the order of their names (bytes), those after @start_after ("" or NULL: from the
 * first). Writes at most @max views, returns how many; fewer than @max: the end. */
size_t namespace_children(const struct namespace *ns, uint64_t parent_id, const char *start_after,
                          struct inode_view *out, size_t max);

/* The fingerprint's text in @arena; "" when it has none, NULL when the arena is full. */
const char *namespace_fingerprint(const struct inode_view *inode, struct arena *arena);
/* TTL, replication, pinned media, xattrs, ACLs, state of an incomplete file. All defaults where
 * !has_opt_attrs; NULL when the arena is full. Lives as long as the arena. */
const Alluxd__Journal__OptionalAttrs *namespace_opt_attrs(const struct inode_view *inode,
                                                          struct arena *arena);
/* Check that the staging file @staging_id (0: a new one) may become the next version of @file.
 * ABORTED (EBUSY): another staging file has claimed it. */
ALX_MUST_USE enum alx_code namespace_check_claim(const struct namespace *ns,
                                                 const struct inode_view *file, uint64_t staging_id,
                                                 struct arena *arena, struct alx_error *err);
/* Of a file: stays the same while new contents take its place (OptionalAttrs.origin_id). @rare: its own. */
static inline uint64_t namespace_origin_id(const struct inode_view *inode,
                                           const Alluxd__Journal__OptionalAttrs *opt_attrs)
{
    return opt_attrs->has_origin_id ? opt_attrs->origin_id : inode->id;
}
/* Could an inode have these? As namespace_apply() will say it: INVALID_ARGUMENT, RESOURCE_EXHAUSTED.
 * Without the lock. */
ALX_MUST_USE enum alx_code
namespace_check_opt_attrs(const Alluxd__Journal__OptionalAttrs *opt_attrs, struct alx_error *err);
/* The length that block @index has: block_bytes for all but the last of a completed file; for an
 * incomplete one what was committed, 0 before. */
uint64_t namespace_block_length(const struct inode_view *inode, uint32_t index,
                                struct arena *arena);
/* Set unknown[i] for each block that belongs to no file, so that a worker may remove it. All blocks
 * of an incomplete file are known: a worker may report one before the file's completion says how
 * many there are. Takes the read lock itself. */
void namespace_find_unknown(struct namespace *ns, const uint64_t *block_ids, size_t count,
                            bool *unknown);

/* Inodes that upkeep or persisting goes through, kept as sets. */
enum namespace_set {
    NAMESPACE_PINNED,          /* files */
    NAMESPACE_TO_BE_PERSISTED, /* files */
    NAMESPACE_TTL,             /* files and directories with a TTL */
    NAMESPACE_REPLICATION,     /* files with a replication_min > 0 or a replication_max >= 0 */
    NAMESPACE_INCOMPLETE,
    NAMESPACE_LOST,
    NAMESPACE_CACHED, /* completed files that are NOT_PERSISTED: only workers have their data */
    NAMESPACE_DIRECTORIES_TO_BE_PERSISTED,
    NAMESPACE_SETS,
};
/* Ids of the set in rising order of containers, those after @after_id (0: from the first). Returns
 * how many; fewer than @max: the end. */
size_t namespace_set_ids(const struct namespace *ns, enum namespace_set set, uint64_t after_id,
                         uint64_t *out_ids, size_t max);
uint64_t namespace_set_count(const struct namespace *ns, enum namespace_set set);

/* ---------------------------------------------------------------- mounts (under the lock) */

/* False: no such mount. */
bool namespace_mount(const struct namespace *ns, int64_t mount_id, struct mount_view *out);
/* The innermost mount that covers @path; @out_rest (may be NULL) is the path within it: "/" or
 * "/a/b", pointing into @path or at a constant. False only in an empty namespace. */
bool namespace_mount_of(const struct namespace *ns, const char *path, struct mount_view *out,
                        const char **out_rest);
/* By index, in the order of their paths; false beyond the last. */
bool namespace_mount_at(const struct namespace *ns, size_t index, struct mount_view *out);
size_t namespace_mount_count(const struct namespace *ns);
/* A mount lies at or below @path (other than the one whose root is @path itself). */
bool namespace_has_mount_below(const struct namespace *ns, const char *path);

/* ---------------------------------------------------------------- keys (under the lock) */

/* The space of directories that are kept as their stores have them, by path (`fs startSync`). Unmounting
 * takes those at and below the mount point away. */
#define SYNC_POINT_SPACE "syncpoint"

/* The spaces of path defaults (`fsadmin pathConf`): followed by the path. Key and value are the property's. */
#define PATH_CONF_SPACE "pathconf:"

/* The space of renames that are under way in a store, by inode: see master/fs/fs_moves.h. */
#define MOVING_SPACE "moving"
#define MOVING_KEY_BYTES 17u
void namespace_moving_key(uint64_t id, char out[MOVING_KEY_BYTES]);

/* NULL: absent. */
const char *namespace_key(const struct namespace *ns, const char *space, const char *key);
/* All keys whose space begins with @space_prefix, ordered by space, then key. */
typedef void (*namespace_key_fn)(void *context, const char *space, const char *key,
                                 const char *value);
void namespace_keys(const struct namespace *ns, const char *space_prefix, namespace_key_fn visit,
                    void *context);
/* Rises with each change of a key or a mount: compare it before using what you derived from
 * them. */
uint64_t namespace_keys_version(const struct namespace *ns);

/* ---------------------------------------------------------------- the leader's side (any thread) */

/* Returns the first of @count consecutive containers for new inodes. Another leader gives them out
 * again if the journal never gets these inodes. So use them for nothing else before: see
 * UseContainers in journal.proto. */
uint64_t namespace_allocate(struct namespace *ns, uint64_t count);
/* Was the container given out by this leader, or before it? */
bool namespace_is_allocated(const struct namespace *ns, uint64_t container);

/* Was the change with this operation id made already? @out_id (may be NULL): what its result
 * was. Under the lock. */
bool namespace_operation_done(const struct namespace *ns, uint64_t high, uint64_t low,
                              uint64_t *out_id);

/* The file @old_id was replaced by a newer content that begins with all that it had (an unfinished one had nothing), that
 * one maybe by a further one ...: the newest. 0: it was not, or so long ago that nobody remembers. Under the lock. */
uint64_t namespace_grown_into(const struct namespace *ns, uint64_t old_id);

/* Never give out the next @count containers, on no master that does the same. Applying thread. */
void namespace_skip_containers(struct namespace *ns, uint64_t count);

struct namespace_counts {
    uint64_t files, directories; /* directories with the root */
    uint64_t bytes;              /* sum of the lengths of completed files */
    uint64_t heap_bytes;         /* held by the metastore */
};
void namespace_counts(const struct namespace *ns,
                      struct namespace_counts *out); /* under the lock */

/* Has the directory @id gone since @since_ms because its UFS had it, or one above it, no more: removed there, or renamed?
 * By the clock of the master that led, and not before this process began. Of thousands that go so, also true for one that
 * a client removed. Under the lock. */
bool namespace_was_unloaded(const struct namespace *ns, uint64_t id, int64_t since_ms);

/* ---------------------------------------------------------------- applying (journal only) */

/* What a change came to. */
struct namespace_result {
    /* created inode (the last of a CreateInodes, the replaced or existing one where that is as
     * good), new block's id, or the id of what was changed; of UseContainers the first container,
     * and how many they are in @count */
    uint64_t id;
    uint64_t replaced_id; /* file that made way (overwrite, rename with replace); 0: none */
    uint64_t change;      /* counts what this master applied */
    uint32_t count;       /* inodes created, deleted or changed */
    bool repeated;        /* the operation id was known: nothing was done now */
};

/* Between namespace_wrlock() and namespace_wrunlock(), on the journal's thread. Failing changes
 * nothing. A command that only a bug can have made is an error as well, never a crash.
 *
 * NOT_FOUND            an inode, mount or parent is not there any more (or a parent is a file:
 *                      posix ENOTDIR)
 * ALREADY_EXISTS       the name is taken; the file is completed
 * FAILED_PRECONDITION  directory not empty (posix ENOTEMPTY)
 * INVALID_ARGUMENT     does not fit the inode: a directory for a file, a move into itself, a
 *                      file completed before its blocks ...
 * ABORTED              the tree changed since the leader looked: look and try again
 * RESOURCE_EXHAUSTED   too many mounts, keys or xattrs */
ALX_MUST_USE enum alx_code namespace_apply(struct namespace *ns,
                                           const Alluxd__Journal__Command *command,
                                           struct namespace_result *out, struct alx_error *err);
void namespace_wrlock(struct namespace *ns);
void namespace_wrunlock(struct namespace *ns);

/* How much of the journal the namespace holds: the entries up to @index, and the first @partial
 * commands of the next one. */
struct namespace_position {
    uint64_t index;
    uint32_t partial;
};
/* End a group of changes, still under the write lock: with them the namespace is at @position. This
 * may fail when the metastore is on disk. Then the namespace is as it was before the group, the
 * results are void, and the changes must be applied again. */
ALX_MUST_USE enum alx_code
namespace_commit(struct namespace *ns, struct namespace_position position, struct alx_error *err);
/* Call it before the lock is taken for a group: it waits while the metastore's disk is behind.
 * UNAVAILABLE, RESOURCE_EXHAUSTED: the disk takes nothing any more. */
ALX_MUST_USE enum alx_code namespace_settle(struct namespace *ns, struct alx_error *err);

/* Call it before a journal is read, at the start or after a failure: *out says how much of it the
 * namespace holds. A metastore on disk throws away what it has of another journal. What its disk
 * refused is lost, and readers are refused (namespace_watch()) until the journal has brought it
 * back. */
ALX_MUST_USE enum alx_code namespace_resume(struct namespace *ns, const char *journal_id,
                                            struct namespace_position *out, struct alx_error *err);
/* Where it is. Applying thread, or under the lock. */
struct namespace_position namespace_position(const struct namespace *ns);
/* The journal has another id from now on: it joined a cluster. */
void namespace_rename_journal(struct namespace *ns, const char *journal_id);
/* Make it empty. Readers are refused until the journal has brought it to @end. */
ALX_MUST_USE enum alx_code namespace_clear(struct namespace *ns, struct namespace_position end,
                                           struct alx_error *err);

/* Deleted trees are waiting for Reap commands. Applying thread, or under the lock. */
bool namespace_reap_wanted(const struct namespace *ns);

/* RESOURCE_EXHAUSTED: no room for more inodes; asked before a change is proposed. Any thread. */
ALX_MUST_USE enum alx_code namespace_admit(const struct namespace *ns, struct alx_error *err);

/* The whole state as a stream of bytes, the same on every master that applied the same commands,
 * whichever its metastore. @sink returns false to stop (then so does this; and when the metastore
 * cannot be read). Applying thread, or under the lock; with a metastore on the heap it allocates
 * nothing, so that a forked child may call it. */
typedef bool (*namespace_sink_fn)(void *context, const void *data, size_t bytes);
bool namespace_save(const struct namespace *ns, namespace_sink_fn sink, void *context);
/* Loads what namespace_save() wrote into an empty namespace. @source fills @data with exactly
 * @bytes or fails. DATA_LOSS: not what namespace_save() writes; the namespace is useless then. */
typedef enum alx_code (*namespace_source_fn)(void *context, void *data, size_t bytes,
                                             struct alx_error *err);
ALX_MUST_USE enum alx_code namespace_load(struct namespace *ns, namespace_source_fn source,
                                          void *context, struct alx_error *err);
/* An empty one with the same kind of metastore, to load another state into; a metastore on disk
 * lies beside that of @ns and goes with namespace_free(). */
ALX_MUST_USE enum alx_code namespace_new_beside(struct namespace *ns, struct namespace **out,
                                                struct alx_error *err);
/* Give @ns the content of such an @other; with it @ns is at @position of its own journal.
 * Afterwards @other is only good for namespace_free(). The options stay. Readers of @ns see the old
 * content or the new one. It fails for a disk only: then readers are refused until the journal was
 * opened again. Applying thread. */
ALX_MUST_USE enum alx_code namespace_replace(struct namespace *ns, struct namespace *other,
                                             struct namespace_position position,
                                             struct alx_error *err);
/* Of namespace_save()'s stream. */
uint64_t namespace_hash(const struct namespace *ns);

/* ---------------------------------------------------------------- metastores on disk */

bool namespace_is_on_disk(const struct namespace *ns);
/* Reading met damage. That stays true until the metastore gets another content. Any thread. */
bool namespace_is_damaged(const struct namespace *ns);
/* Copy what is committed, and perhaps more, to a folder that does not exist: links where it is on
 * the same file system. Any thread, without the lock. */
ALX_MUST_USE enum alx_code namespace_copy_folder(struct namespace *ns, const char *path,
                                                 struct alx_error *err);
/* The state as it was committed last, for reading and saving while @ns goes on; freed by
 * namespace_free(), on any thread, before @ns. Under the lock, or the applying thread. */
ALX_MUST_USE enum alx_code namespace_freeze(struct namespace *ns, struct namespace **out,
                                            struct alx_error *err);
/* Whoever saves a frozen view may stop. Any thread; a no-op without one. */
void namespace_thaw(struct namespace *ns);
/* Replace all by such a copy. */
ALX_MUST_USE enum alx_code namespace_adopt_folder(struct namespace *ns, const char *path,
                                                  struct alx_error *err);

#endif
