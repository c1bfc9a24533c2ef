/* What the files of the namespace share. */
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

#define FINGERPRINT_UNKNOWN "UNKNOWN" /* of a content of the UFS that will not be there for long */

#define LIMIT_MOUNTS 10000u
#define LIMIT_KEYS 100000u
#define LIMIT_KEY_BYTES 65536u            /* of a key's space, name and value each */
#define LIMIT_OPT_ATTRS_BYTES (1u << 20)  /* xattrs, ACLs and the like of one inode, packed */
#define LIMIT_COMMAND_INODES 100000u      /* of one CreateInodes or SetAttributes */
#define LIMIT_COMMAND_MEMORY (256u << 20) /* what applying one command may take for a moment */

/* Inodes that a Delete, Rename or Unmount gives back at once; the rest is left to Reap commands. */
#define DELETE_INODES_AT_ONCE 500u
#define REAP_INODES_MAX 10000u

#define NAMESPACE_JOURNAL_ID_BYTES 40u

struct mount {
    Alluxd__Journal__MountInfo *info; /* owned; mount_id, root_id, path, ufs_uri are there */
};

struct key_value {
    char *space, *key, *value; /* owned, one allocation behind space */
};

/* What is not in its notes yet, of a metastore on disk: see namespace_keep.c. */
struct unkept {
    struct buf leaves;     /* of the sets: uint64_t each */
    uint64_t operations;   /* total of those that are there */
    uint64_t keys_version; /* of the keys and mounts that are there */
    bool everything;
};

/* A directory that went since its UFS had it no more. */
struct unloaded {
    uint64_t id;
    int64_t ms;
};
#define UNLOADED_MAX 16384u
#define UNLOAD_INODES_MAX 10000u /* looked through for unpersisted files before a tree goes */

struct namespace
{
    struct namespace_options options;
    pthread_rwlock_t lock;
    struct metric *lock_waits; /* those for @lock */
    struct metastore *store;
    bool on_disk;      /* @store is one of metastore_rocks.h */
    _Atomic bool full; /* the metastore has no room, as of the last change */
    /* Of the command being applied. */
    struct arena *scratch;
    uint64_t change, client; /* as in namespace_notice */
    bool grows;

    struct namespace_position position;
    struct namespace_position reached; /* the furthest ever */
    bool behind;                       /* it is not there: readers are refused */
    bool unread;                       /* something could not be read while changing */
    bool refused; /* the disk did not take a commit: the store is to be opened again */
    char journal_id[NAMESPACE_JOURNAL_ID_BYTES];
    struct unkept unkept;

    uint64_t files, directories, bytes;
    uint64_t detached;                      /* tops of deleted trees, below parent 0 */
    struct unloaded unloaded[UNLOADED_MAX]; /* the last ones, in turn */
    uint64_t unloaded_count;                /* of all */
    int64_t unloaded_ms;                    /* when the last one went */
    int64_t unloaded_forgotten_ms;          /* when the last one went that is not there any more */
    uint64_t unloading[UNLOAD_INODES_MAX];  /* directories below the one that is about to go */
    struct inode_set sets[NAMESPACE_SETS];

    _Atomic uint64_t next_container; /* all that were ever used are smaller */
    _Atomic uint64_t next_allocated; /* the same for those given out */

    struct mount *mounts; /* by path */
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

/* namespace_new() over a metastore. Takes @store, also when it fails. */
ALX_MUST_USE enum alx_code namespace_new_over(struct metastore *store,
                                              const struct namespace_options *options,
                                              struct namespace **out, struct alx_error *err);
/* All but the inodes: empty. Keeps next_allocated, so that no container is given out twice. */
ALX_MUST_USE enum alx_code namespace_init_tables(struct namespace *ns, struct alx_error *err);
void namespace_free_tables(struct namespace *ns);
/* RESOURCE_EXHAUSTED, and what can be done. */
enum alx_code namespace_fail_full(const struct namespace *ns, struct alx_error *err);
/* An inode that must be there: what is not readable looks like a directory that leads nowhere. */
void namespace_get_known(const struct namespace *ns, uint64_t id, struct inode_view *out);

/* Put an inode and keep sets and counters; @before is what it was, NULL when it is new. */
void namespace_put(struct namespace *ns, const struct inode_view *before,
                   const struct inode_view *after);
/* A new inode from a checkpoint. */
void namespace_note_loaded(struct namespace *ns, const struct inode_view *inode);
/* Remove an inode without children; tells file_gone. */
void namespace_remove(struct namespace *ns, const struct inode_view *inode);
/* A name came to the directory, or went. Nothing happens when it is not there. */
void namespace_touch(struct namespace *ns, uint64_t directory_id, int64_t wall_ms);
/* Note that this container is used. */
void namespace_use_container(struct namespace *ns, uint64_t container);
/* The path of an inode for a message, in the scratch arena. */
const char *namespace_say(struct namespace *ns, uint64_t id);
void mount_view_of(const Alluxd__Journal__MountInfo *info, struct mount_view *out);

/* ---------------------------------------------------------------- namespace_keep.c */

/* Sets, keys, counters and the like from the notes of a metastore on disk. */
ALX_MUST_USE enum alx_code namespace_recall(struct namespace *ns, struct alx_error *err);
/* The set changed around @container. */
void namespace_keep_leaf(struct namespace *ns, unsigned set, uint64_t container);

/* ---------------------------------------------------------------- namespace_save.c */

/* Keys and mounts alone, into a namespace that has none. */
bool namespace_save_tables(const struct namespace *ns, namespace_sink_fn sink, void *context);
ALX_MUST_USE enum alx_code namespace_load_tables(struct namespace *ns, namespace_source_fn source,
                                                 void *context, struct alx_error *err);

/* Which file has grown into which is remembered as the operations are, with this for the upper half of the id. */
#define NAMESPACE_GROWN 1u

/* ---------------------------------------------------------------- the commands */

/* What every command is applied with. */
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
/* ABORTED: a persist came between, so the inode is not @expected any more. What the leader did in
 * the UFS, or saw of the workers, depended on that. */
ALX_MUST_USE enum alx_code namespace_check_persistence(struct change *change, bool asked,
                                                       Alluxd__Journal__Persistence expected,
                                                       const struct inode_view *inode);
/* Cut off the tree below @top with it, give back the first of its inodes. */
void namespace_cut(struct change *change, const struct inode_view *top);

/* namespace_file.c */
ALX_MUST_USE enum alx_code apply_add_block(struct change *change,
                                           const Alluxd__Journal__AddBlock *add);
ALX_MUST_USE enum alx_code apply_commit_block(struct change *change,
                                              const Alluxd__Journal__CommitBlock *commit);
ALX_MUST_USE enum alx_code apply_complete_file(struct change *change,
                                               const Alluxd__Journal__CompleteFile *complete);
/* Make @inode complete, which is put by the caller. */
ALX_MUST_USE enum alx_code namespace_complete(struct change *change,
                                              const Alluxd__Journal__CompleteFile *complete,
                                              struct inode_view *inode);

/* namespace_attributes.c */
ALX_MUST_USE enum alx_code apply_set_attributes(struct change *change,
                                                const Alluxd__Journal__SetAttributes *set);
/* Give @inode the fingerprint @text (in two pieces), "" takes it away. INVALID_ARGUMENT: longer
 * than an inode takes. */
ALX_MUST_USE enum alx_code namespace_split_fingerprint(struct change *change, const char *text,
                                                       struct inode_view *inode);
/* Give @inode what @rare says, without what are defaults; packs into the scratch arena. */
ALX_MUST_USE enum alx_code namespace_pack_opt_attrs(struct change *change,
                                                    const Alluxd__Journal__OptionalAttrs *opt_attrs,
                                                    struct inode_view *inode);
/* @inode is to replace @old as the same file: give it what was set on that one. @rename says what it has of the old
 * content; NULL: nothing. */
ALX_MUST_USE enum alx_code namespace_take_over(struct change *change, const struct inode_view *old,
                                               const Alluxd__Journal__Rename *rename,
                                               struct inode_view *inode);
/* The file @inode is about to take the name of @old. Unless @inode is persisted itself, the UFS
 * keeps its version of @old: record that in @inode (see inode_is_in_ufs()). */
ALX_MUST_USE enum alx_code namespace_keep_ufs_version(struct change *change,
                                                      const struct inode_view *old,
                                                      struct inode_view *inode);
/* A changeable copy in the scratch arena. */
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
/* Takes @info, which lies on the heap (protobuf_c_message_free_unpacked). */
void namespace_insert_mount(struct namespace *ns, Alluxd__Journal__MountInfo *info);
/* A mount's root is @inode or lies below it. */
bool namespace_covers_mount(const struct namespace *ns, const struct inode_view *inode);
void namespace_free_mounts(struct namespace *ns);

/* namespace_keys.c */
ALX_MUST_USE enum alx_code apply_set_keys(struct change *change,
                                          const Alluxd__Journal__SetKeys *set);
/* Replaces an old value. */
void namespace_put_key(struct namespace *ns, const char *space, const char *key, const char *value);
/* Sync points at and below @path. */
void namespace_drop_sync_points(struct namespace *ns, const char *path);
/* A rename that was under way in a store is done (MOVING_SPACE). */
void namespace_end_move(struct namespace *ns, uint64_t id);
void namespace_free_keys(struct namespace *ns);

#endif
