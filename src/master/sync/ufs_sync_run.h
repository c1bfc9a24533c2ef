/* Shared by the files that implement a sync run:
 * ufs_sync_run.c         the path itself
 * ufs_sync_lookup.c        namespace lookup and checks
 * ufs_sync_difference.c  the change that makes an inode match the UFS
 * ufs_sync_list.c        UFS listings
 * ufs_sync_prefetch.c    prefetch of listings
 * ufs_sync_children.c    a directory's children
 * ufs_sync_tree.c        a whole subtree */
#ifndef ALX_MASTER_UFS_SYNC_RUN_H
#define ALX_MASTER_UFS_SYNC_RUN_H

#include <semaphore.h>

#include "common/base/array.h"
#include "master/sync/ufs_sync_internal.h"

struct sync_link {
    struct sync_link *next;
    const char *name;
};

/* One level of a tree walk: a directory and the names of its subdirectories. */
struct sync_level {
    struct sync_level *above; /* the parent, whose @next is one past this directory */
    char *path;
    struct text_list names;
    size_t next;  /* first name not yet visited */
    size_t asked; /* first name not yet prefetched */
};

struct sync_prefetch;

struct sync_change {
    struct proposal proposal;
    sem_t made;
};

/* A proposed change that has not been waited for. */
struct sync_pending {
    struct sync_change change;
    struct arena *arena;   /* holds the command; reused */
    uint64_t directory_id; /* the directory that gains names; 0: none, and failure is ignored */
    const char *settled;   /* path to report as settled afterwards, or NULL */
};
#define SYNC_PENDING_MAX 8u
#define SYNC_ARENA_BYTES (8ull << 30) /* a listing of some ten million names */

struct sync_run {
    struct sync_task *task;
    struct ufs_sync *sync;
    struct namespace *ns;
    struct arena *arena;   /* of the whole run */
    struct arena *scratch; /* of one batch */
    struct ufs_mount *mount;
    struct ufs *ufs;                /* of the mount */
    struct sync_link *links;        /* links in the last listing */
    struct sync_prefetch *prefetch; /* prefetched listings */
    /* Directories deleted in the UFS that could not be dropped at once, because they hold
     * unpersisted inodes or are too large. See clear_gone(). */
    struct text_list gone;
    /* The same, below a directory known to be gone. An object store may still list keys that a file
     * shadows. */
    struct text_list gone_within;
    uint64_t gone_moment; /* guard moment before the UFS was checked for them */
    bool clearing;        /* treat UFS directories as gone, without listing them */
    int64_t start_ms;
    struct alx_error *err;
    /* A tree walk pipelines its journal writes; see ufs_sync_change.c. */
    bool walking;
    struct sync_pending pending[SYNC_PENDING_MAX]; /* a ring */
    size_t pending_first, pending_count;
    bool made_directories; /* a pending change creates directories */
    bool failed;           /* a pending change failed in this attempt */
};

/* A copy of a path's namespace state, for use without the lock. */
struct sync_place {
    uint64_t moment;         /* guard moment before the lookup; query the UFS only afterwards */
    const char *path;        /* the requested path, or its deepest existing ancestor */
    const char *missing;     /* first missing component of the requested path, or NULL */
    struct inode_view inode; /* of its pointers, only name, owner and group are valid */
    const char *fingerprint;
    const Alluxd__Journal__OptionalAttrs *opt_attrs;
    int64_t mount_id;
    const char *mount_path, *ufs_uri;
    bool mount_below, through_file;
};

/* An inode to compare with the UFS. */
struct sync_known {
    const struct inode_view *inode;
    const char *fingerprint;
    const Alluxd__Journal__OptionalAttrs *opt_attrs;
};

/* Return true if a sync covers such an inode: a persisted one, a namespace-only directory (which
 * may have appeared in the UFS), or a lost file (which may have been restored there). */
static inline bool sync_compares(const struct inode_view *inode)
{
    return inode->completed && !inode->mount_point &&
           (inode->persistence == INODE_PERSISTED ||
            inode->persistence == (inode->directory ? INODE_NOT_PERSISTED : INODE_LOST));
}

enum alx_code sync_no_memory(struct sync_run *run);

/* --- ufs_sync_lookup.c --- */

enum alx_code sync_lookup(struct sync_run *run, const char *path, struct sync_place *out);
/* Set run->mount and run->ufs. On an error both are NULL. */
enum alx_code sync_open_mount(struct sync_run *run, int64_t mount_id);
/* Call before applying a difference at or below @place; see ufs_sync_lead(). @listed: its contents
 * were known. */
enum alx_code sync_check_settled(struct sync_run *run, const struct sync_place *place, bool listed);
/* Return ABORTED if this master moved @place or an ancestor after @moment. Absence from the UFS
 * then proves nothing. */
enum alx_code sync_check_in_place(struct sync_run *run, const struct sync_place *place,
                                  uint64_t moment);
const char *sync_within_mount(const struct sync_place *place, const char *path);

/* --- ufs_sync_change.c --- */

/* Hand the command to the journal, with the guard locked; then wait, with it unlocked. */
enum alx_code sync_change_begin(struct sync_run *run, struct sync_change *change,
                                const Alluxd__Journal__Command *command);
/* The same for loading @inodes below @directory. @loaded: mark it as fully loaded. */
enum alx_code sync_begin_load(struct sync_run *run, struct sync_change *change,
                              const struct sync_place *directory,
                              Alluxd__Journal__NewInode **inodes, size_t count, bool loaded);
enum alx_code sync_begin_update(struct sync_run *run, struct sync_change *change,
                                Alluxd__Journal__UfsChange **changes, size_t count);
enum alx_code sync_change_wait(struct sync_run *run, struct sync_change *change);
/* Pipelined form for walks: take a slot, begin its change, then keep it. The command must be in the
 * scratch arena, which is swapped for another. A nonzero @directory_id requires sync_names_begin(),
 * and the matching end is automatic. With 0 the change adds no names and its failure is ignored. */
enum alx_code sync_pending_take(struct sync_run *run, struct sync_pending **out_pending);
void sync_pending_keep(struct sync_run *run, struct sync_pending *pending, uint64_t directory_id);
/* Report @path as settled once the pending changes are applied. */
void sync_settled(struct sync_run *run, const char *path);
/* Wait for all pending changes and return the first error. */
enum alx_code sync_wait_for_all(struct sync_run *run);
/* Bracket the addition of names to a directory. Waits up to DELEGATION_HELD_MS for a delegation, so
 * the guard must not be locked. */
void sync_names_begin(struct sync_run *run, const struct sync_place *directory);
void sync_names_end(struct sync_run *run, uint64_t directory_id);

/* --- ufs_sync_difference.c --- */

/* Everything but container and parent_index; NULL: out of memory. Texts in the scratch arena. */
Alluxd__Journal__NewInode *sync_inode_from(struct sync_run *run, const struct sync_place *parent,
                                           const char *name, const struct ufs_status *status);
void sync_number_inodes(struct sync_run *run, Alluxd__Journal__NewInode **inodes, size_t count);
/* The change that brings @known to @status (NULL: gone from the UFS). *out NULL: none needed. */
enum alx_code sync_difference(struct sync_run *run, const struct sync_place *parent,
                              const struct sync_known *known, const struct ufs_status *status,
                              Alluxd__Journal__UfsChange **out);

/* Queue a directory for clear_gone() if it still exists after its deletion was proposed. */
enum alx_code sync_note_gone(struct sync_run *run, const char *path, uint64_t id);
/* Return true if @change is visible to users, not only a new fingerprint. For
 * sync_task.findings. */
bool sync_is_visible(const Alluxd__Journal__UfsChange *change);
enum alx_code sync_note(struct sync_run *run, const char *path);

/* --- ufs_sync_list.c --- */

struct sync_child {
    const char *name, *owner, *group, *content_hash;
    const char *link; /* of a link */
    uint64_t length_bytes;
    int64_t mtime_ns;
    uint32_t mode;
    enum ufs_type type;
};

/* A UFS directory listing. */
struct sync_listing {
    struct arena *arena; /* holds the strings; borrowed */
    size_t count_max;    /* a longer listing is truncated and sets @too_long */
    uint64_t moment;     /* guard moment before the namespace lookup */
    /* Set by sync_list(). */
    struct sync_child *children; /* sorted by name; the caller frees it */
    size_t count, capacity;
    struct sync_link *links; /* the links among them */
    bool out_of_memory, too_long;
    struct alx_error error; /* of ufs_list() */
};
void sync_list(struct sync_listing *listing, struct ufs *ufs, const char *path);
/* Add entries to the sync_listing @context, then sort them. False: the listing must stop. */
bool sync_listing_add(void *context, const char *name, const struct ufs_status *status);
void sync_listing_sort(struct sync_listing *listing);

/* --- ufs_sync_prefetch.c --- */

/* Prefetch the listings of the next directories of @top and its ancestors, and drop those that the
 * walk has passed. */
void sync_prefetch_advance(struct sync_run *run, struct sync_level *top, bool compare);
/* Return the prefetched listing of @within, a path in the mount, waiting for it if needed. NULL:
 * the caller must list it. Valid until the next sync_prefetch_advance(). */
struct sync_listing *sync_prefetch_take(struct sync_run *run, const char *within);
/* Drop all prefetched listings. */
void sync_prefetch_clear(struct sync_run *run);

/* --- ufs_sync_tree.c --- */

/* sync_settle_directory() for all directories below @path, in the order of a walk. */
enum alx_code sync_settle_below(struct sync_run *run, const char *path, bool compare);

/* --- ufs_sync_run.c --- */

/* Run sync_settle_children(), then remove the directories that it found deleted. */
enum alx_code sync_settle_directory(struct sync_run *run, const char *path, bool compare);
/* Load what the namespace lacks of @path. With @compare, also sync it if it exists. */
enum alx_code sync_settle_self(struct sync_run *run, const char *path, bool compare);

/* --- ufs_sync_children.c --- */

/* Load or sync the children of a directory. Link targets are loaded too, because listings show them
 * to clients without link support. */
enum alx_code sync_settle_children(struct sync_run *run, const char *path, bool compare);
/* Load the rest of @directory once @known_count names, loaded one by one, are a 32nd of it. Checked
 * each time the count doubles. Name-by-name access thus needs few journal writes, while a few
 * lookups do not load a huge directory. */
void sync_load_neighbours(struct sync_run *run, const struct sync_place *directory,
                          uint64_t known_count);

#endif
