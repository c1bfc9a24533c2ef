/* Internals of the namespace. */
#ifndef ALX_MASTER_NAMESPACE_INTERNAL_H
#define ALX_MASTER_NAMESPACE_INTERNAL_H

#include <pthread.h>
#include <stdatomic.h>

#include "common/base/buf.h"
#include "common/base/limits.h"
#include "common/base/map.h"
#include "common/base/path.h"
#include "master/metastore/inode_radix.h"
#include "master/metastore/metastore.h"
#include "master/namespace/namespace.h"
#include "master/namespace/namespace_operations.h"

#define FINGERPRINT_UNKNOWN "UNKNOWN" /* of a UFS version that will soon be replaced */

#define LIMIT_MOUNTS 10000u
#define LIMIT_KEYS 100000u
#define LIMIT_KEY_BYTES 65536u            /* of a key's space, name and value each */
#define LIMIT_OPT_ATTRS_BYTES (1u << 20)  /* xattrs, ACLs and the like of one inode, packed */
#define LIMIT_COMMAND_INODES 100000u      /* of one CreateInodes or SetAttributes */
#define LIMIT_COMMAND_MEMORY (256u << 20) /* scratch memory for applying one command */

/* Inodes that a Delete, Rename or Unmount frees at once; Reap commands free the rest. */
#define DELETE_INODES_AT_ONCE 500u
#define REAP_INODES_MAX 10000u

#define NAMESPACE_JOURNAL_ID_BYTES 40u

struct key_value {
    char *space, *key, *value; /* owned; one allocation, starting at @space */
};

/* State not yet written to the notes of an on-disk metastore; see namespace_keep.c. */
struct dirty_notes {
    struct buf leaves;     /* dirty set leaves, uint64_t each */
    uint64_t operations;   /* operations.total as last written */
    uint64_t keys_version; /* keys_version as last written */
    bool everything;
};

/* A directory that was removed because it disappeared from its UFS. */
struct unloaded {
    uint64_t id;
    int64_t ms;
};
#define UNLOADED_MAX 16384u
#define UNLOAD_INODES_MAX 10000u /* scanned for unpersisted files before unloading a tree */

struct namespace
{
    struct namespace_options options;
    pthread_rwlock_t lock;
    struct metric *lock_waits; /* waits for @lock */
    _Atomic bool full; /* the metastore was full after the last change; read without @lock */
    struct metastore *store;
    bool on_disk; /* @store is a RocksDB metastore */
    /* State of the command being applied. */
    struct arena *scratch;
    uint64_t change, client; /* as in namespace_notice */
    bool grows;

    struct namespace_position position;
    struct namespace_position reached; /* highest position so far */
    bool behind;                       /* @position < @reached: reads are refused */
    bool unread;                       /* a read failed during a change */
    bool refused;                      /* a commit failed: the metastore must be reopened */
    char journal_id[NAMESPACE_JOURNAL_ID_BYTES];
    struct dirty_notes dirty_notes;

    uint64_t files, directories, bytes;
    uint64_t detached;                      /* tops of deleted trees, below parent 0 */
    struct unloaded unloaded[UNLOADED_MAX]; /* ring of the most recent ones */
    uint64_t unloaded_count;                /* total */
    int64_t unloaded_ms;                    /* time of the latest */
    int64_t unloaded_forgotten_ms;          /* time of the latest one dropped from the ring */
    uint64_t unloading[UNLOAD_INODES_MAX];  /* directories below the one being unloaded */
    struct inode_set sets[NAMESPACE_SETS];

    _Atomic uint64_t next_container; /* above all containers ever used */
    _Atomic uint64_t next_allocated; /* above all containers ever allocated */

    /* Owned, by path. mount_id, root_id, path and ufs_uri are set. */
    Alluxd__Journal__MountInfo **mounts;
    size_t mount_count;
    size_t mount_capacity;
    struct map mount_by_root; /* container -> info */

    struct key_value *keys; /* by space, then key */
    size_t key_count;
    size_t key_capacity;
    uint64_t keys_version;

    struct operations operations;
};

/* ---------------------------------------------------------------- namespace.c */

/* Like namespace_new(), on an existing metastore. Takes ownership of @store, even on failure. */
ALX_MUST_USE enum alx_code namespace_new_over(struct metastore *store,
                                              const struct namespace_options *options,
                                              struct namespace **out, struct alx_error *err);
/* Initialise all state but the inodes. Keeps next_allocated, so no container is allocated twice. */
ALX_MUST_USE enum alx_code namespace_init_tables(struct namespace *ns, struct alx_error *err);
void namespace_free_tables(struct namespace *ns);
/* Fail with RESOURCE_EXHAUSTED and a hint. */
enum alx_code namespace_fail_full(const struct namespace *ns, struct alx_error *err);
/* Get an inode that must exist. An unreadable one appears as an empty directory with no parent. */
void namespace_get_known(const struct namespace *ns, uint64_t id, struct inode_view *out);

/* Put an inode and update the sets and counters. @before is its old state, or NULL if it is new. */
void namespace_put(struct namespace *ns, const struct inode_view *before,
                   const struct inode_view *after);
/* Add an inode from a checkpoint. */
void namespace_note_loaded(struct namespace *ns, const struct inode_view *inode);
/* Remove an inode without children. Calls file_gone for a file. */
void namespace_remove(struct namespace *ns, const struct inode_view *inode);
/* Update a directory's times after an entry was added or removed. No-op if it does not exist. */
void namespace_touch(struct namespace *ns, uint64_t directory_id, int64_t wall_ms);
/* Mark @container as used. */
void namespace_use_container(struct namespace *ns, uint64_t container);
/* Return an inode's path for a message, in the scratch arena. */
const char *namespace_path_for_message(struct namespace *ns, uint64_t id);
void mount_view_of(const Alluxd__Journal__MountInfo *info, struct mount_view *out);

/* ---------------------------------------------------------------- namespace_keep.c */

/* Load the sets, keys, counters and so on from the notes of an on-disk metastore. */
ALX_MUST_USE enum alx_code namespace_load_notes(struct namespace *ns, struct alx_error *err);
/* Mark the set's leaf for @container as dirty. */
void namespace_mark_leaf_dirty(struct namespace *ns, unsigned set, uint64_t container);

/* ---------------------------------------------------------------- namespace_save.c */

/* Save or load only the keys and mounts. Loading requires a namespace that has none. */
bool namespace_save_tables(const struct namespace *ns, namespace_sink_fn sink, void *context);
ALX_MUST_USE enum alx_code namespace_load_tables(struct namespace *ns, namespace_source_fn source,
                                                 void *context, struct alx_error *err);

/* Records of which file grew into which are kept in the retry cache, with this as the upper half of
 * the operation id. */
#define NAMESPACE_GROWN 1u

/* ---------------------------------------------------------------- the commands */

/* Context for applying a command. */
struct change {
    struct namespace *ns;
    int64_t wall_ms;
    struct namespace_result *result;
    struct alx_error *err;
};

/* namespace_create.c */
ALX_MUST_USE enum alx_code apply_create(struct change *change,
                                        const Alluxd__Journal__CreateInodes *create);
/* The same for a mount: the last inode is a mount point, or the root of an empty namespace. */
ALX_MUST_USE enum alx_code apply_create_mount_point(struct change *change,
                                                    const Alluxd__Journal__CreateInodes *create);

/* namespace_delete.c */
ALX_MUST_USE enum alx_code apply_delete(struct change *change,
                                        const Alluxd__Journal__Delete *delete);
ALX_MUST_USE enum alx_code apply_rename(struct change *change,
                                        const Alluxd__Journal__Rename *rename);
ALX_MUST_USE enum alx_code apply_reap(struct change *change, const Alluxd__Journal__Reap *reap);
/* If @asked, fail with ABORTED unless the inode's persistence is still @expected. The leader's UFS
 * operations and worker checks depended on it, and a persist may have intervened. */
ALX_MUST_USE enum alx_code namespace_check_persistence(struct change *change, bool asked,
                                                       Alluxd__Journal__Persistence expected,
                                                       const struct inode_view *inode);
/* Detach the tree at @top and free the first batch of its inodes. */
void namespace_cut(struct change *change, const struct inode_view *top);

/* namespace_file.c */
ALX_MUST_USE enum alx_code apply_add_block(struct change *change,
                                           const Alluxd__Journal__AddBlock *add);
ALX_MUST_USE enum alx_code apply_commit_block(struct change *change,
                                              const Alluxd__Journal__CommitBlock *commit);
ALX_MUST_USE enum alx_code apply_complete_file(struct change *change,
                                               const Alluxd__Journal__CompleteFile *complete);
/* Mark @inode complete. The caller puts it, or discards it on an error. */
ALX_MUST_USE enum alx_code namespace_complete(struct change *change,
                                              const Alluxd__Journal__CompleteFile *complete,
                                              struct inode_view *inode);

/* namespace_attributes.c */
ALX_MUST_USE enum alx_code apply_set_attributes(struct change *change,
                                                const Alluxd__Journal__SetAttributes *set);
/* Set the fingerprint of @inode, in two pieces; "" removes it. INVALID_ARGUMENT: too long. */
ALX_MUST_USE enum alx_code namespace_split_fingerprint(struct change *change, const char *text,
                                                       struct inode_view *inode);
/* Set the optional attributes of @inode, omitting defaults. Packs into the scratch arena. */
ALX_MUST_USE enum alx_code namespace_pack_opt_attrs(struct change *change,
                                                    const Alluxd__Journal__OptionalAttrs *opt_attrs,
                                                    struct inode_view *inode);
/* Copy the attributes of @old to @inode, which replaces it as the same file. @rename describes how
 * the two versions are related; NULL: they are not. */
ALX_MUST_USE enum alx_code namespace_take_over(struct change *change, const struct inode_view *old,
                                               const Alluxd__Journal__Rename *rename,
                                               struct inode_view *inode);
/* The file @inode is about to take the name of @old. Unless @inode is persisted itself, the UFS
 * keeps its version of @old: record that in @inode (see inode_is_in_ufs()). */
ALX_MUST_USE enum alx_code namespace_keep_ufs_version(struct change *change,
                                                      const struct inode_view *old,
                                                      struct inode_view *inode);
/* Make a mutable copy in the scratch arena. */
ALX_MUST_USE enum alx_code namespace_copy_opt_attrs(struct change *change,
                                                    const struct inode_view *inode,
                                                    Alluxd__Journal__OptionalAttrs *out);

/* namespace_claim.c */
ALX_MUST_USE enum alx_code apply_claim_file(struct change *change,
                                            const Alluxd__Journal__ClaimFile *claim);

/* namespace_mount.c */
ALX_MUST_USE enum alx_code apply_mount(struct change *change, const Alluxd__Journal__Mount *mount);
ALX_MUST_USE enum alx_code apply_unmount(struct change *change,
                                         const Alluxd__Journal__Unmount *unmount);
ALX_MUST_USE enum alx_code apply_update_mount(struct change *change,
                                              const Alluxd__Journal__UpdateMount *update);
/* Deep-copy @info to the heap, by way of @scratch. Returns NULL if out of memory. */
Alluxd__Journal__MountInfo *mount_info_copy(const Alluxd__Journal__MountInfo *info,
                                            struct arena *scratch);
/* Insert a mount. Takes ownership of @info (freed by protobuf_c_message_free_unpacked). */
void namespace_insert_mount(struct namespace *ns, Alluxd__Journal__MountInfo *info);
/* Return true if a mount point is at or below @inode. */
bool namespace_covers_mount(const struct namespace *ns, const struct inode_view *inode);
void namespace_free_mounts(struct namespace *ns);

/* namespace_keys.c */
ALX_MUST_USE enum alx_code apply_set_keys(struct change *change,
                                          const Alluxd__Journal__SetKeys *set);
/* Add or replace a key. */
void namespace_put_key(struct namespace *ns, const char *space, const char *key, const char *value);
/* Remove the sync points at and below @path. */
void namespace_drop_sync_points(struct namespace *ns, const char *path);
/* Remove the record of a UFS rename in progress (MOVING_SPACE). */
void namespace_end_move(struct namespace *ns, uint64_t id);
void namespace_free_keys(struct namespace *ns);

#endif
