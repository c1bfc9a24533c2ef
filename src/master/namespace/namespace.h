/* The master's state machine: the tree of files and directories, the mounts, the operation ids and
 * the shared keys. Only namespace_apply() changes it; the journal calls it with logged commands.
 *
 * Thread: read on any thread, between namespace_rdlock() and namespace_rdunlock(). Borrowed
 * strings, views and mounts are valid until the unlock. Hold the lock for a bounded number of steps
 * (a few thousand inodes), and never across a blocking call. The lock is not recursive. Writers
 * have priority and apply in short batches. */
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

/* An inode is changed, created (@before is NULL) or removed (@after is NULL). */
struct namespace_notice {
    uint64_t change; /* as namespace_result.change */
    uint64_t client; /* first half of the operation id; 0: unknown */
    const struct inode_view *before, *after;
    bool grows; /* the file is replaced by a new version that starts with the old data */
};

struct namespace_options {
    /* Options of an on-disk metastore (read only by namespace_new()); NULL: use the heap. */
    const struct metastore_rocks_options *rocks;
    /* Called when a file is deleted or replaced by a version with another id. Its blocks,
     * id_block(id_container(file_id), 0 .. block_count - 1), are now orphaned. Runs on the applying
     * thread under the write lock; must be quick and must not call the namespace. May be NULL. */
    void (*file_gone)(void *context, uint64_t file_id, uint32_t block_count);
    /* Called likewise, before an inode changes. May read the namespace. May be NULL. */
    void (*changed)(void *context, const struct namespace_notice *notice);
    void *context;
};

/* Create a namespace that is empty (without a root) or has the on-disk metastore's content.
 * @options may be NULL. Errors as metastore_rocks_new(). */
ALX_MUST_USE enum alx_code namespace_new(const struct namespace_options *options,
                                         struct namespace **out, struct alx_error *err);
void namespace_free(struct namespace *ns); /* NULL is a no-op */

void namespace_rdlock(struct namespace *ns);
void namespace_rdunlock(struct namespace *ns);

/* Set *@unread whenever a read fails on this thread. An unreadable inode appears absent, and
 * callers must not report or act on that. NULL stops watching. Returns the previous pointer. */
bool *namespace_watch(bool *unread);
/* Wrap metastore_use_memory_only() and metastore_fetch(), which move disk reads out of the lock. */
void namespace_use_memory_only(struct metastore_misses *misses);
void namespace_fetch(struct namespace *ns, const struct metastore_misses *misses);
/* Fail with UNAVAILABLE after a failed read. */
enum alx_code namespace_fail_unread(struct alx_error *err);

/* ---------------------------------------------------------------- inodes (under the lock) */

/* Return true until the first Mount command has created the root. */
bool namespace_is_empty(const struct namespace *ns);

/* A mount; borrowed like a view. */
struct mount_view {
    int64_t id;
    uint64_t root_id; /* the mount point */
    const char *path;
    const char *ufs_uri;
    bool read_only;
    bool shared;
    const Alluxd__Journal__MountInfo *info; /* the full record, with the options */
};

struct namespace_lookup {
    bool found;
    struct inode_view inode; /* found: the path's inode; else the deepest that exists */
    const char *missing;     /* not found: the rest of the path, from the first missing name */
    struct mount_view mount; /* the innermost one that covers the path */
    bool through_file;       /* not found since a component is a file (posix ENOTDIR) */
    unsigned depth;          /* components that exist: 0 for the root */
};

/* Called for each ancestor of the path's inode, root first. Returning false stops the lookup with
 * out->found false and out->missing NULL. */
typedef bool (*namespace_visit_fn)(void *context, const struct inode_view *directory);

/* Walk @path (normalised, see common/base/path.h). @visit may be NULL. The namespace must not be
 * empty. */
void namespace_lookup(const struct namespace *ns, const char *path, namespace_visit_fn visit,
                      void *context, struct namespace_lookup *out);

/* The result of resolving the symlinks in a path. */
struct namespace_route {
    unsigned links; /* followed so far; set to 0 before the first call */
    /* Free of links as far as its inodes are known. Resolution may continue from the last known
     * inode once more of the UFS is loaded. */
    char path[PATH_BUFFER_BYTES];
    bool found;
    struct inode_view inode; /* if found: the inode at @path */
};
/* Resolve the symlinks in @path; a final one only with @last. An absolute link resolves if its
 * target is in a mounted local UFS. @visit is as in namespace_lookup().
 *
 * NOT_FOUND          a link leads out of the namespace
 * INVALID_ARGUMENT   too many links (posix ELOOP), or a path that is too long
 * PERMISSION_DENIED  @visit returned false */
ALX_MUST_USE enum alx_code namespace_follow(const struct namespace *ns, const char *path, bool last,
                                            namespace_visit_fn visit, void *context,
                                            struct namespace_route *route, struct alx_error *err);

/* Get an inode. Returns false if it does not exist or is deleted, even if not yet reaped. */
bool namespace_get(const struct namespace *ns, uint64_t id, struct inode_view *out);
bool namespace_child(const struct namespace *ns, uint64_t parent_id, const char *name,
                     size_t name_bytes, struct inode_view *out);
/* Write the inode's path to @out (PATH_BUFFER_BYTES). Returns false if the inode does not exist or
 * the path exceeds LIMIT_PATH_BYTES. */
bool namespace_path(const struct namespace *ns, uint64_t id, char *out);
/* Return true if @id is @ancestor_id or a descendant of it. */
bool namespace_is_below(const struct namespace *ns, uint64_t id, uint64_t ancestor_id);

/* List up to @max children after @start_after ("" or NULL: from the first), in byte order. Returns
 * the count; fewer than @max means the end. */
size_t namespace_children(const struct namespace *ns, uint64_t parent_id, const char *start_after,
                          struct inode_view *out, size_t max);

/* The same for paging: also advance @after, which starts as "", past the listed children. */
size_t namespace_next_children(const struct namespace *ns, uint64_t parent_id,
                               char after[LIMIT_NAME_BYTES + 1], struct inode_view *out,
                               size_t max);

/* Return the fingerprint, allocated in @arena: "" if there is none, NULL if the arena is full. */
const char *namespace_fingerprint(const struct inode_view *inode, struct arena *arena);
/* Unpack the optional attributes into @arena: TTL, replication, pinned media, xattrs, ACLs and the
 * state of an incomplete file. Returns the defaults if !has_opt_attrs, and NULL if the arena is
 * full. */
const Alluxd__Journal__OptionalAttrs *namespace_opt_attrs(const struct inode_view *inode,
                                                          struct arena *arena);
/* Check that the staging file @staging_id (0: a new one) may become the next version of @file.
 * ABORTED (EBUSY): another staging file has claimed it. */
ALX_MUST_USE enum alx_code namespace_check_claim(const struct namespace *ns,
                                                 const struct inode_view *file, uint64_t staging_id,
                                                 struct arena *arena, struct alx_error *err);
/* Return the id that stays the same across a file's versions (OptionalAttrs.origin_id). @opt_attrs
 * belongs to @inode. */
static inline uint64_t namespace_origin_id(const struct inode_view *inode,
                                           const Alluxd__Journal__OptionalAttrs *opt_attrs)
{
    return opt_attrs->has_origin_id ? opt_attrs->origin_id : inode->id;
}
/* Validate optional attributes as namespace_apply() does: INVALID_ARGUMENT, RESOURCE_EXHAUSTED.
 * Needs no lock. */
ALX_MUST_USE enum alx_code
namespace_check_opt_attrs(const Alluxd__Journal__OptionalAttrs *opt_attrs, struct alx_error *err);
/* Return the length of block @index. For an incomplete file this is the committed length, or 0 if
 * the block is not committed. */
uint64_t namespace_block_length(const struct inode_view *inode, uint32_t index,
                                struct arena *arena);
/* Set unknown[i] for each block that belongs to no file, so that a worker may remove it. All blocks
 * of an incomplete file are known, since a worker may report one before the block count is final.
 * Takes the read lock itself. */
void namespace_find_unknown(struct namespace *ns, const uint64_t *block_ids, size_t count,
                            bool *unknown);

/* Sets of inodes that upkeep and persisting iterate over. */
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
/* List the set's ids after @after_id (0: from the first), in container order. Returns the count;
 * fewer than @max means the end. */
size_t namespace_set_ids(const struct namespace *ns, enum namespace_set set, uint64_t after_id,
                         uint64_t *out_ids, size_t max);
uint64_t namespace_set_count(const struct namespace *ns, enum namespace_set set);

/* ---------------------------------------------------------------- mounts (under the lock) */

/* Get a mount by id. Returns false if there is none. */
bool namespace_mount(const struct namespace *ns, int64_t mount_id, struct mount_view *out);
/* Find the innermost mount that covers @path. @out_rest (may be NULL) is the path within it, "/" or
 * "/a/b"; it points into @path or to a constant. Returns false only in an empty namespace. */
bool namespace_mount_of(const struct namespace *ns, const char *path, struct mount_view *out,
                        const char **out_rest);
/* Get a mount by index, in path order. Returns false past the end. */
bool namespace_mount_at(const struct namespace *ns, size_t index, struct mount_view *out);
size_t namespace_mount_count(const struct namespace *ns);
/* Return true if a mount point lies strictly below @path. */
bool namespace_has_mount_below(const struct namespace *ns, const char *path);

/* ---------------------------------------------------------------- keys (under the lock) */

/* Key space of the sync points (`fs startSync`), by path. Unmounting removes those at and below the
 * mount point. */
#define SYNC_POINT_SPACE "syncpoint"

/* Prefix of the key spaces of path defaults (`fsadmin pathConf`); the path follows it. Key and
 * value are the property's. */
#define PATH_CONF_SPACE "pathconf:"

/* Key space of UFS renames in progress, by inode; see master/fs/fs_moves.h. */
#define MOVING_SPACE "moving"
#define MOVING_KEY_BYTES 17u
void namespace_moving_key(uint64_t id, char out[MOVING_KEY_BYTES]);

/* Return a key's value, or NULL. */
const char *namespace_key(const struct namespace *ns, const char *space, const char *key);
/* Return the path default (`fsadmin pathConf`) of @key at @path or at its nearest ancestor that has
 * one, or NULL. @out_path receives the path that has it. */
const char *namespace_path_default(const struct namespace *ns, const char *path, const char *key,
                                   char out_path[PATH_BUFFER_BYTES]);
/* Visit all keys whose space begins with @space_prefix, ordered by space, then key. */
typedef void (*namespace_key_fn)(void *context, const char *space, const char *key,
                                 const char *value);
void namespace_keys(const struct namespace *ns, const char *space_prefix, namespace_key_fn visit,
                    void *context);
/* Return a number that increases with each change of a key or mount. Use it to validate derived
 * state. */
uint64_t namespace_keys_version(const struct namespace *ns);

/* ---------------------------------------------------------------- the leader (any thread) */

/* Allocate @count consecutive containers for new inodes and return the first. Another leader reuses
 * them if the inodes are never journaled, so do not use them for anything else until then; see
 * UseContainers in journal.proto. */
uint64_t namespace_allocate(struct namespace *ns, uint64_t count);
/* Return true if this leader or an earlier one allocated @container. */
bool namespace_is_allocated(const struct namespace *ns, uint64_t container);

/* Return true if the operation was already applied. @out_id (may be NULL) receives its result.
 * Under the lock. */
bool namespace_operation_done(const struct namespace *ns, uint64_t high, uint64_t low,
                              uint64_t *out_id);

/* Return the newest version that file @old_id has grown into. A file grows into a replacement that
 * starts with all its data (an unfinished file has none). Returns 0 if it did not grow or the
 * record has expired. Under the lock. */
uint64_t namespace_grown_into(const struct namespace *ns, uint64_t old_id);

/* Skip the next @count containers. No master that does the same allocates them. Applying thread. */
void namespace_skip_containers(struct namespace *ns, uint64_t count);

struct namespace_counts {
    uint64_t files, directories; /* directories include the root */
    uint64_t bytes;              /* sum of the lengths of completed files */
    uint64_t heap_bytes;         /* held by the metastore */
};
void namespace_counts(const struct namespace *ns,
                      struct namespace_counts *out); /* under the lock */

/* Return true if directory @id was removed since @since_ms because it or an ancestor was deleted or
 * renamed in the UFS. Times are by the then leader's clock; events before this process started are
 * unknown. After thousands of such removals it may also return true for a directory that a client
 * removed. Under the lock. */
bool namespace_was_unloaded(const struct namespace *ns, uint64_t id, int64_t since_ms);

/* ---------------------------------------------------------------- applying (journal only) */

/* The result of a change. */
struct namespace_result {
    /* The created inode (the last of a CreateInodes, or an equivalent replaced or existing one),
     * the new block, or the changed inode. For UseContainers, the first of @count containers. */
    uint64_t id;
    uint64_t replaced_id; /* file replaced by an overwrite or rename; 0: none */
    uint64_t change;      /* sequence number of the change on this master */
    uint32_t count;       /* inodes created, deleted or changed */
    bool repeated;        /* the operation id was known, so nothing was done */
};

/* Apply a command, on the journal's thread and under the write lock. A failure changes nothing. A
 * malformed command returns an error and never crashes.
 *
 * NOT_FOUND            an inode, mount or parent no longer exists (or a parent is a file:
 *                      posix ENOTDIR)
 * ALREADY_EXISTS       the name is taken; the file is completed
 * FAILED_PRECONDITION  directory not empty (posix ENOTEMPTY)
 * INVALID_ARGUMENT     invalid for the inode: a directory for a file, a move into itself, a
 *                      file completed before its blocks ...
 * ABORTED              the tree changed since the leader read it: reread and retry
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
/* Commit a group of changes that bring the namespace to @position. Under the write lock.
 *
 * This can fail with an on-disk metastore. The group is then rolled back, its results are void, and
 * the changes must be applied again. */
ALX_MUST_USE enum alx_code
namespace_commit(struct namespace *ns, struct namespace_position position, struct alx_error *err);
/* Wait while the metastore's disk lags behind. Call before locking for a group. UNAVAILABLE,
 * RESOURCE_EXHAUSTED: the disk no longer accepts writes. */
ALX_MUST_USE enum alx_code namespace_settle(struct namespace *ns, struct alx_error *err);

/* Prepare to replay a journal, at startup or after a failure. *@out is the position to replay from.
 * An on-disk metastore that belongs to another journal is cleared. Changes that failed to reach the
 * disk are lost, and reads are refused (namespace_watch()) until the replay restores them. */
ALX_MUST_USE enum alx_code namespace_resume(struct namespace *ns, const char *journal_id,
                                            struct namespace_position *out, struct alx_error *err);
/* Return the current position. Applying thread, or under the lock. */
struct namespace_position namespace_position(const struct namespace *ns);
/* Set the new journal id after the master has joined a cluster. */
void namespace_rename_journal(struct namespace *ns, const char *journal_id);
/* Empty the namespace. Reads are refused until the replay reaches @end. */
ALX_MUST_USE enum alx_code namespace_clear(struct namespace *ns, struct namespace_position end,
                                           struct alx_error *err);

/* Return true if deleted trees await Reap commands. Applying thread, or under the lock. */
bool namespace_reap_wanted(const struct namespace *ns);

/* Fail with RESOURCE_EXHAUSTED if the metastore is full. Call before proposing. Any thread. */
ALX_MUST_USE enum alx_code namespace_admit(const struct namespace *ns, struct alx_error *err);

/* Serialise the whole state. The stream is identical on all masters that applied the same commands,
 * whatever their metastore. Returns false if @sink does, or if a read fails. Applying thread, or
 * under the lock. With a heap metastore it does not allocate, so a forked child may call it. */
typedef bool (*namespace_sink_fn)(void *context, const void *data, size_t bytes);
bool namespace_save(const struct namespace *ns, namespace_sink_fn sink, void *context);
/* Load a namespace_save() stream into an empty namespace. @source reads exactly @bytes or fails.
 * DATA_LOSS: the stream is malformed, and the namespace is unusable. */
typedef enum alx_code (*namespace_source_fn)(void *context, void *data, size_t bytes,
                                             struct alx_error *err);
ALX_MUST_USE enum alx_code namespace_load(struct namespace *ns, namespace_source_fn source,
                                          void *context, struct alx_error *err);
/* Create an empty namespace with the same kind of metastore, to load another state into. An on-disk
 * metastore is placed beside that of @ns and removed by namespace_free(). */
ALX_MUST_USE enum alx_code namespace_new_beside(struct namespace *ns, struct namespace **out,
                                                struct alx_error *err);
/* Move the content of such an @other into @ns, which is then at @position of its own journal and
 * keeps its options. Afterwards @other may only be freed. Readers see either the old or the new
 * content. Only disk errors make it fail; reads are then refused until the journal is reopened.
 * Applying thread. */
ALX_MUST_USE enum alx_code namespace_replace(struct namespace *ns, struct namespace *other,
                                             struct namespace_position position,
                                             struct alx_error *err);
/* Return a hash of the namespace_save() stream. */
uint64_t namespace_hash(const struct namespace *ns);

/* ---------------------------------------------------------------- metastores on disk */

bool namespace_is_on_disk(const struct namespace *ns);
/* Return true if a read found corruption since the content was last replaced. Any thread. */
bool namespace_is_damaged(const struct namespace *ns);
/* Copy at least all committed changes to the new folder @path, using hard links on the same file
 * system. Any thread, without the lock. */
ALX_MUST_USE enum alx_code namespace_copy_folder(struct namespace *ns, const char *path,
                                                 struct alx_error *err);
/* Create a read-only view of the last commit; @ns stays writable. Free it with namespace_free(), on
 * any thread, before @ns. Under the lock, or on the applying thread. */
ALX_MUST_USE enum alx_code namespace_freeze(struct namespace *ns, struct namespace **out,
                                            struct alx_error *err);
/* Make saves of frozen views stop. Any thread; a no-op without a view. */
void namespace_thaw(struct namespace *ns);
/* Replace the content by a copy from namespace_copy_folder(). */
ALX_MUST_USE enum alx_code namespace_adopt_folder(struct namespace *ns, const char *path,
                                                  struct alx_error *err);

#endif
