/* What the files of one run share: ufs_sync_look.c (the namespace's and the UFS's word on a path),
 * ufs_sync_difference.c (what brings an inode to what the UFS says), ufs_sync_list.c (what the UFS has in
 * a directory), ufs_sync_prefetch.c (in those that come next), ufs_sync_children.c (a directory's children),
 * ufs_sync_tree.c (all below a directory) and ufs_sync_run.c (the path itself). */
#ifndef ALX_MASTER_UFS_SYNC_RUN_H
#define ALX_MASTER_UFS_SYNC_RUN_H

#include <semaphore.h>

#include "master/sync/ufs_sync_internal.h"

struct sync_link {
    struct sync_link *next;
    const char *name;
};

/* Paths, each malloc'd. */
struct sync_paths {
    char **paths;
    size_t count, capacity;
};
enum alx_code sync_paths_add(struct sync_paths *paths, const char *path, struct alx_error *err);
void sync_paths_clear(struct sync_paths *paths);

/* A directory on the way down a tree, and the names of those in it. */
struct sync_level {
    struct sync_level *above; /* it stands at the directory before its @next */
    char *path;
    struct sync_paths names;
    size_t next;  /* the first whose turn has not come */
    size_t asked; /* the first that nobody has begun to list */
};

struct sync_prefetch;

struct sync_change {
    struct proposal proposal;
    sem_t made;
};

/* A change that the journal has, and that nobody has waited for yet. */
struct sync_pending {
    struct sync_change change;
    struct arena *arena;   /* of its command; stays for the next one */
    uint64_t directory_id; /* which gets names by it; 0: none does, and it may fail */
    const char *settled;   /* then this path is; NULL: not yet */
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
    struct ufs *ufs;             /* of the mount */
    struct sync_link *links;     /* that the last listing has met */
    struct sync_prefetch *ahead; /* listings that were begun before their turn */
    /* Directories that the UFS has no more, and that could not go at once: they hold what only we have, or
     * too much. See clear_gone(). */
    struct sync_paths gone;
    /* The same, in one that is gone for certain. A store without directories may still list what a file hides. */
    struct sync_paths gone_within;
    uint64_t gone_moment; /* of the guard, before the UFS was asked whether they are gone */
    bool clearing;        /* what the UFS has in directories does not count: they are gone */
    int64_t start_ms;
    struct alx_error *err;
    /* In a walk through a tree nobody waits for the journal after each directory: ufs_sync_change.c. */
    bool walking;
    struct sync_pending pending[SYNC_PENDING_MAX]; /* a ring */
    size_t pending_first, pending_count;
    bool made_directories; /* among them */
    bool failed;           /* one of them did, since the run began anew */
};

/* What the namespace says of a path, copied so that no lock is held. */
struct sync_place {
    uint64_t moment;     /* of the guard, before it was looked at: ask the UFS only afterwards */
    const char *path;    /* of the inode below: the asked one, or the deepest that exists */
    const char *missing; /* in the asked path; NULL when it exists */
    uint64_t id, parent_id, length_bytes;
    const char *name, *owner, *group, *fingerprint;
    const Alluxd__Journal__OptionalAttrs *opt_attrs;
    int64_t mount_id;
    const char *mount_path, *ufs_uri;
    uint32_t mode;
    uint8_t persistence;
    int64_t modification_ns;
    uint32_t block_count;
    bool directory, link, completed, pinned, mount_point, children_loaded, mount_below,
        through_file, written;
};

/* An inode as the UFS is asked about it. */
struct sync_known {
    uint64_t id, parent_id, length_bytes;
    const char *name, *owner, *group, *fingerprint;
    const Alluxd__Journal__OptionalAttrs *opt_attrs;
    enum ufs_type type;
    uint32_t mode;
    int64_t modification_ns;
    uint32_t block_count;
    bool pinned;
    bool unpersisted; /* a directory that was made in the namespace alone, or a file that is lost */
    bool written;     /* made here */
};

/* Is an inode compared with the UFS? Files only once it has them. A directory that was made in the namespace
 * alone may be there by now as well: then they are one. So may a file that is lost: somebody has brought it back. */
static inline bool sync_compares(uint8_t persistence, bool directory)
{
    return persistence == INODE_PERSISTED ||
           persistence == (directory ? INODE_NOT_PERSISTED : INODE_LOST);
}

static inline enum ufs_type sync_type_of(bool directory, bool link)
{
    return directory ? UFS_DIRECTORY : link ? UFS_LINK : UFS_FILE;
}

enum alx_code sync_no_memory(struct sync_run *run);

/* --- ufs_sync_look.c --- */

enum alx_code sync_look(struct sync_run *run, const char *path, struct sync_place *out);
/* Into run->mount and run->ufs; on an error both are NULL. */
enum alx_code sync_open_mount(struct sync_run *run, int64_t mount_id);
/* Ask it before a difference at or below @place is taken over: see ufs_sync_lead(). @listed: it was known
 * what lies there. */
enum alx_code sync_check_settled(struct sync_run *run, const struct sync_place *place, bool listed);
/* ABORTED: what the UFS did not have at or in @place says nothing, since this master moved that, or a directory
 * above, after @moment. */
enum alx_code sync_check_in_place(struct sync_run *run, const struct sync_place *place,
                                  uint64_t moment);
const char *sync_within_mount(const struct sync_place *place, const char *path);

Alluxd__Journal__Command sync_command(const struct sync_run *run,
                                      Alluxd__Journal__Command__ChangeCase which);
/* --- ufs_sync_change.c --- */

/* Hand the command to the journal, with the guard locked; then wait, with it unlocked. */
enum alx_code sync_change_begin(struct sync_run *run, struct sync_change *change,
                                const Alluxd__Journal__Command *command);
enum alx_code sync_change_wait(struct sync_run *run, struct sync_change *change);
/* The same without waiting, in a walk: begin the change of what is taken, and keep it. Its command is in the scratch
 * arena, which is another one afterwards. @directory_id: after sync_names_begin(), whose end is seen to. 0: for
 * no names, and whether it succeeds does not matter. */
enum alx_code sync_pending_take(struct sync_run *run, struct sync_pending **out_pending);
void sync_pending_keep(struct sync_run *run, struct sync_pending *pending, uint64_t directory_id);
/* The directory at @path is settled once what is on its way has come. */
void sync_settled(struct sync_run *run, const char *path);
/* Until all is in the namespace. The error is that of the first that failed. */
enum alx_code sync_wait_for_all(struct sync_run *run);
/* Call them before names are added to a directory, and after. Waits while a client has it lent, so not
 * with the guard locked: DELEGATION_HELD_MS at most. */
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

/* A directory was to go, since the UFS has it no more: if it is still there, it holds more than that. */
enum alx_code sync_note_gone(struct sync_run *run, const char *path, uint64_t id);
/* For sync_task.findings. Does the change bring more than a fingerprint, which says nothing to users? */
bool sync_is_told(const Alluxd__Journal__UfsChange *change);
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

/* What a UFS has in a directory. */
struct sync_listing {
    struct arena *arena; /* of its texts; borrowed */
    size_t count_max;    /* a longer one ends there, and is @too_long */
    uint64_t moment;     /* of the guard, before the directory was looked at in the namespace */
    /* Set by sync_list(). */
    struct sync_child *children; /* in order of name; to be freed */
    size_t count, capacity;
    struct sync_link *links; /* among them */
    bool out_of_memory, too_long;
    struct alx_error error; /* of ufs_list() */
};
void sync_list(struct sync_listing *listing, struct ufs *ufs, const char *path);
/* One entry after the other, and then all in order. False: no more of them. */
bool sync_listing_add(struct sync_listing *listing, const char *name,
                      const struct ufs_status *status);
void sync_listing_sort(struct sync_listing *listing);

/* --- ufs_sync_prefetch.c --- */

/* A store that is far away is asked for several directories at a time. @top comes next: begin to list the
 * directories of it and of those above, and forget what lies behind. */
void sync_prefetch_look(struct sync_run *run, struct sync_level *top, bool compare);
/* The listing of the directory at @within its mount, if one was begun: waits for it. NULL: it is still to be asked
 * for. Valid until the next sync_prefetch_look(). */
struct sync_listing *sync_prefetch_take(struct sync_run *run, const char *within);
/* Forget them all. */
void sync_prefetch_clear(struct sync_run *run);

/* --- ufs_sync_tree.c --- */

/* sync_settle_directory() for all directories below @path, in the order of a walk. */
enum alx_code sync_settle_below(struct sync_run *run, const char *path, bool compare);

/* --- ufs_sync_run.c --- */

/* sync_settle_children(), and what that finds to have gone. */
enum alx_code sync_settle_directory(struct sync_run *run, const char *path, bool compare);
/* Load what the namespace lacks of @path. */
enum alx_code sync_load_path(struct sync_run *run, const char *path);

/* --- ufs_sync_children.c --- */

/* Load the children of a directory, or compare them. With the links among them comes what they lead to:
 * listings for clients that know no links show that. */
enum alx_code sync_settle_children(struct sync_run *run, const char *path, bool compare);
/* Names of @directory were loaded one by one, @known_count by now: each time that doubles, the rest
 * is loaded at once if those are a 32nd of it. So a caller that asks for name after name waits for
 * few journal writes, and one that wants a few files of a huge directory does not have it
 * listed. */
void sync_load_neighbours(struct sync_run *run, const struct sync_place *directory,
                          uint64_t known_count);

#endif
