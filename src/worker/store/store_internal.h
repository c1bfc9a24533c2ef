/* Internals of the block store. */
#ifndef ALX_WORKER_STORE_INTERNAL_H
#define ALX_WORKER_STORE_INTERNAL_H

#include <pthread.h>

#include "common/base/departures.h"
#include "common/base/id_set.h"
#include "common/base/ids.h"
#include "common/base/map.h"
#include "common/base/pool.h"
#include "worker/store/datasets.h"
#include "worker/store/policy.h"
#include "worker/store/store.h"

/* The unit of eviction inside a large file. */
#define STORE_EXTENT_BYTES (64u << 20)
/* Maximum page size. A page never spans two blocks, so odd block sizes give odd page sizes. Files
 * that need larger pages are not cached. */
#define STORE_PAGE_BYTES_MAX (64u << 20)
/* Maximum concurrent block file copies. Further readers stream through the worker. */
#define STORE_COPIERS_MAX 4u
/* Accesses at least this far apart count as separate reads for promotion. */
#define STORE_PROMOTE_AFTER_MS 1000u

struct extent {
    struct policy_node node;
    struct cache_file *file;
};

/* An entry of the file table: the head of a struct cache_file or a compact entry
 * (store_compact.c). */
struct file_entry {
    uint64_t file_id;
    bool compact;
};

/* A field that outlives the uses of a small file must either be stored in struct compact_file or
 * prevent compaction. */
struct cache_file {
    union {
        struct file_entry entry;
        uint64_t file_id;
    };
    struct store *store;
    uint64_t version;      /* unique; part of the name on disk */
    uint64_t length_bytes; /* so far, unless exact */
    uint64_t block_size_bytes;
    uint64_t used_bytes; /* charged to its directory: reserved or filled */
    struct record_identity identity;
    struct tier_dir *dir; /* NULL until the first reservation */
    uint32_t page_bytes, page_count, pages_present, pages_verified;
    uint32_t refs; /* uses + handles + table + reaper; freed at 0 */
    uint32_t uses, handles;
    uint8_t one_bits[2]; /* storage for @present and @verified of a one-page file */
    uint16_t dataset;    /* as datasets_find() */
    uint8_t part;        /* its cache part */
    bool length_exact;
    bool detached;    /* removed from the table; unlinked or about to be */
    bool unpunched;   /* may have readers without a cache handle, e.g. from before a restart */
    bool writer_open; /* its writer may still have it open; see file_write_fd() */
    bool on_disk;
    bool dirty;       /* its index record is pending */
    bool pinned;      /* by the master's list */
    bool placed;      /* pinned and moved to a requested medium: never promoted */
    bool unpersisted; /* written here, and not known to be in the UFS */
    bool restored;    /* unpersisted, and a restored master may not know it; see store_join.c */
    bool aside;       /* detached while unpersisted: hide it instead of unlinking */
    /* Being copied to another directory, and no page was added or removed since the copy began. */
    bool moving;
    bool withheld;   /* until store_report_file() */
    bool transient;  /* store_admit.c */
    bool wanted;     /* by store_want(), or frequently read */
    bool prefetched; /* store_mark_prefetched() */
    bool judged;     /* reuse_is_hot() was consulted */
    bool doubled;    /* an unrequested duplicate; see store_mark_duplicate() */
    /* Evicted only as a whole, because its disk usage differs from the size of its pages: it has
     * holes or shares data with another file. */
    bool undivided;
    bool continued; /* a newer file appends or has appended to it; no other may */
    bool surplus;   /* the disk file may be too long; see file_truncate_surplus() */
    bool stamped;   /* @mtime_ns is from when the pages were verified or written */
    /* The append chain (store_append.c). The files share an inode, and the newest is charged for
     * the space. */
    struct cache_file *older, *newer;
    uint64_t older_bytes; /* space taken over from the older file */
    int64_t mtime_ns;
    int fd_read, fd_write, map_fd;
    uint32_t one_crc;            /* storage for @crcs of a one-page file */
    uint8_t *map;                /* mapped presence map; if set, @verified points to it */
    uint8_t *present, *verified; /* bitmaps */
    uint32_t *crcs;
    uint32_t extent_pages, extent_count;
    struct extent *extents; /* of a large file, else &one_extent */
    struct extent one_extent;
    struct list_node claims;
    struct list_node dirty_link; /* in store.dirty */
    struct list_node open_link;  /* has descriptors, least recently used first */
    struct list_node reap_link;  /* in the compaction, unlink or dead list */
    struct list_node unpersisted_link;
    struct list_node transient_link; /* transient and unused */
    struct list_node promote_link;
    /* Deadline for releasing its recalled handles (store_reaper.c). 0 if not recalled since the
     * last handle was taken. */
    uint64_t recall_until_ms;
    uint64_t lower_read_ms; /* time of the first read in a lower tier, or 0 */
};

struct staging_file {
    struct store *store;
    uint64_t id;
    struct tier_dir *dir;
    uint64_t reserved_bytes; /* in @dir */
    bool read_incomplete;    /* a reader has a descriptor but no cache handle */
    bool shared;             /* world-writable until committed */
    uint64_t since_ms;
    bool reported; /* reported by store_report_writing() */
    _Atomic int fd;
    char path[PATH_MAX];
    struct list_node orphan_link;
    struct cache_file *older; /* a use of the file that it appends to, or NULL */
};

struct store {
    pthread_mutex_t lock;    /* lock order: after an index lock */
    pthread_cond_t wake;     /* the store's thread has work */
    pthread_cond_t changed;  /* space was freed, or a file became unused */
    unsigned unused_waiters; /* threads waiting for a file to become unused */
    pthread_cond_t mover_wake;
    pthread_t thread, mover;
    _Atomic bool stopping;
    const struct clock *clock;
    struct store_observer observer;
    struct tiers tiers;
    enum tier_allocator allocator;
    unsigned allocator_cursor;
    uint32_t page_bytes;
    const struct conf *conf;          /* borrowed */
    bool watermarks[TIER_LEVELS_MAX]; /* set by the operator */
    unsigned promote_percent;         /* promote without swapping up to this share of a quota */
    uint64_t move_bandwidth;          /* bytes per second */
    struct policy *policies[TIER_DIRS_MAX]; /* per directory */
    struct cache_parts parts;
    struct datasets *datasets;
    struct id_set files;            /* of struct file_entry */
    struct list_node compact_queue; /* candidates for compaction */
    struct departures *departures;  /* files that left @files */
    size_t block_count;             /* fully present blocks in @files */
    struct map writing;             /* id -> staging_file */
    struct list_node left;          /* orphaned staging files */
    struct map pinned;              /* ids of the master's list */
    uint64_t pinned_hash;
    bool pins_known;
    struct list_node dirty[TIER_DIRS_MAX]; /* files with pending index records */
    struct list_node open_files, unlinks, dead;
    struct list_node late; /* old copies of moved files whose new record is pending */
    /* Unused transient files per directory, oldest first. Some may be in use again. */
    struct list_node transient[TIER_DIRS_MAX], transient_leased[TIER_DIRS_MAX];
    struct list_node promote_queue; /* promotion candidates: reread in a lower tier */
    size_t promote_count;
    struct list_node unpersisted;      /* least recently checked with the master first */
    _Atomic uint64_t damaged_pages;    /* in unpersisted files */
    struct map deleted[TIER_DIRS_MAX]; /* ids whose records the next batch deletes */
    struct map block_files;            /* store_share.c: block id -> block_file */
    struct list_node idle_block_files[TIER_DIRS_MAX]; /* longest idle first */
    struct list_node dropped_block_files;
    struct pool *copiers;
    unsigned copier_count;    /* running copies */
    uint64_t shared_until_ms; /* until then, expect requests for blocks by path */
    size_t open_count, open_max;
    _Atomic uint64_t last_version; /* also numbers staging files */
    uint64_t check_due_ms, write_due_ms;
    pthread_mutex_t join_lock; /* protects the next two; taken before all other locks */
    int64_t namespace_ms;      /* 0: not known yet */
    char cluster_id[STORE_CLUSTER_ID_BYTES];
    bool run_now;
    uint64_t rounds; /* finished rounds of the store's thread */
};

static inline void store_lock(struct store *store)
{
    (void)pthread_mutex_lock(&store->lock); /* fails only on misuse */
}
static inline void store_unlock(struct store *store)
{
    (void)pthread_mutex_unlock(&store->lock);
}

static inline bool bit_get(const uint8_t *bits, uint32_t at)
{
    return (bits[at / 8] >> (at % 8) & 1) != 0;
}
static inline void bit_set(uint8_t *bits, uint32_t at)
{
    bits[at / 8] = (uint8_t)(bits[at / 8] | 1u << (at % 8));
}
static inline void bit_clear(uint8_t *bits, uint32_t at)
{
    bits[at / 8] = (uint8_t)(bits[at / 8] & ~(1u << (at % 8)));
}

/* Each source file below calls only those above it, except that the first two call each other. The
 * suffix "_locked" means that the caller holds the store's lock. */

/* --- store_file.c: file table, life cycle, metrics --- */

/* Visit the staging files reported by store_report_writing(). In store_write.c. */
void staging_for_each_reported_locked(struct store *store, store_block_fn visit, void *context);
/* Load the orphaned staging files of @dir and charge their space. Runs before the store's threads
 * start. In store_orphans.c. */
ALX_MUST_USE enum alx_code orphans_load(struct store *store, struct tier_dir *dir,
                                        struct alx_error *err);
/* Get the file's recovery note. Return false if it has none. */
bool staging_get_note(const struct staging_file *staging_file, char out_note[STAGING_NOTE_BYTES]);
void orphans_free(struct store *store); /* free the orphans that were not taken */

/* The counters of the store. */
struct store_metrics {
    struct metric *hits, *misses;
    struct metric *blocks_evicted, *blocks_deleted, *blocks_lost, *pages_corrupted, *pages_lost;
    struct metric *bytes_scrubbed, *block_files_made;
};
const struct store_metrics *store_metrics(void);

static inline uint32_t pages_per_block(const struct cache_file *file)
{
    return (uint32_t)(file->block_size_bytes / file->page_bytes);
}
/* Return the page size for a new file, or 0 if the block size cannot be cached. Existing files keep
 * their page size. */
uint32_t page_bytes_for(uint32_t wanted_bytes, uint64_t block_size_bytes);
uint32_t page_length_locked(const struct cache_file *file, uint32_t page);
uint32_t block_count_locked(const struct cache_file *file);
/* Get the block's page range: [*out_first, return value). */
uint32_t block_pages_locked(const struct cache_file *file, uint32_t sequence, uint32_t *out_first);
bool block_present_locked(const struct cache_file *file, uint32_t sequence);
struct policy *file_policy(const struct cache_file *file);
/* Return the read statistics of the file's cache part. */
static inline struct reuse *file_reuse(const struct cache_file *file)
{
    return file->store->parts.at[file->part].reuse;
}
void mark_dirty_locked(struct cache_file *file);

/* Return NULL if out of memory or @page_bytes is 0. */
struct cache_file *file_new(struct store *store, uint64_t file_id, uint64_t block_size_bytes,
                            uint32_t page_bytes);
/* Like file_new(), with an existing version. */
struct cache_file *file_new_as(struct store *store, uint64_t file_id, uint64_t version,
                               uint64_t block_size_bytes, uint32_t page_bytes);
ALX_MUST_USE bool file_set_length_locked(struct cache_file *file, uint64_t length_bytes);
/* Build the file's path in @dir. */
void file_path(const struct cache_file *file, const struct tier_dir *dir, char out[PATH_MAX]);
/* Like file_path(), for another version. */
void file_version_path(const struct cache_file *file, uint64_t version, const struct tier_dir *dir,
                       char out[PATH_MAX]);
void file_free(struct cache_file *file); /* must be unreferenced; closes its descriptors */
void file_unref_locked(struct cache_file *file);
/* Return false if out of memory or the id is already in the table. */
ALX_MUST_USE bool file_insert_locked(struct cache_file *file);
/* Remove the file from the table. With @unlink_name also unlink it, or hide it if unpersisted. */
void file_detach_locked(struct cache_file *file, bool unlink_name);
/* Delete the file even if it is unpersisted: the master removed it, the write failed, or a full
 * copy exists elsewhere. */
void file_remove_locked(struct cache_file *file);
/* Add the file to the eviction order or remove it, according to its flags. */
void file_rank_locked(struct cache_file *file);
void file_set_unpersisted_locked(struct cache_file *file, bool unpersisted);
bool file_busy_locked(const struct cache_file *file);
/* Call when a use or cache handle has ended. */
void file_use_ended_locked(struct cache_file *file);
/* Add an extent to the eviction order. */
void extent_rank_locked(struct cache_file *file, uint32_t extent);
/* Notify the observer of all present blocks. */
void file_report_locked(struct cache_file *file);
void file_touch_open_locked(struct cache_file *file);
/* Record a read, and queue a file for promotion if it is reread in a lower tier. Unpersisted files
 * are not promoted, since the upper tier may be volatile memory. */
void file_queue_promote_locked(struct cache_file *file);
/* Cancel a pending promotion. */
void file_cancel_promote_locked(struct cache_file *file);
/* Record the mtime of @fd. Call while the pages are known to be valid. */
void file_stamp(struct cache_file *file, int fd);
/* Mark all pages unverified if another process truncated or modified the file on disk. The caller
 * holds a use. Does not block. */
void file_notice_change(struct cache_file *file);

/* --- store_compact.c: compact entries for small unused files --- */

/* Look up a file and expand it. It stays expanded while the lock or a reference is held. Return
 * NULL if it is missing or memory runs out. */
struct cache_file *file_find_locked(struct store *store, uint64_t file_id);
struct cache_file *file_expand_locked(struct store *store, struct file_entry *entry);
/* Likewise for a policy member, which may be NULL. The result's node replaces @node. */
struct extent *extent_expand_locked(struct store *store, struct policy_node *node);
/* Iterate over the table from *cursor = 0 until NULL. During iteration files may be expanded, but
 * not added or removed. */
struct file_entry *entry_next_locked(const struct store *store, size_t *cursor);
/* Return NULL for a compact entry. Such a file has one present, reported block, and is persisted
 * and not transient. */
static inline struct cache_file *entry_file(struct file_entry *entry)
{
    return entry->compact ? NULL : container_of(entry, struct cache_file, entry);
}
struct tier_dir *entry_dir(const struct store *store, struct file_entry *entry);
bool entry_is_pinned(struct file_entry *entry);
/* Queue the file for compaction if it may have become eligible. */
void file_queue_compact_locked(struct cache_file *file);
/* Compact the eligible queued files. Takes the lock. */
void store_compact_files(struct store *store);
/* Compact or expand a file that is in no table, policy or list. Packing cannot fail. If out of
 * memory, unpacking returns NULL and leaves @entry unchanged. */
struct file_entry *file_pack(struct cache_file *file);
struct cache_file *file_unpack(struct store *store, struct file_entry *entry);
void entry_free(struct file_entry *entry); /* as file_free() */

/* --- store_disk.c: descriptors, space, failing directories --- */

/* Modes of cache files. The sticky bit marks an only copy in case the index is lost. At startup,
 * marked files without a record are set aside, and others are removed. */
#define MODE_PERSISTED 0644
#define MODE_UNPERSISTED (MODE_PERSISTED | S_ISVTX)
/* Give cache file @name in @folder_fd a hidden name, outside the quota, for manual recovery. @name
 * may be a path. On failure, log a warning and return false. */
bool set_aside(int folder_fd, const char *name);

/* Get the descriptor for filling pages and punching holes. ABORTED: the original writer still has
 * the inode open, so it must not be changed; the file is dropped unless it is unpersisted. */
ALX_MUST_USE enum alx_code file_write_fd(struct cache_file *file, int *out_fd,
                                         struct alx_error *err);
ALX_MUST_USE enum alx_code file_reserve_locked(struct cache_file *file, uint64_t bytes,
                                               const char *medium, struct alx_error *err);
/* If the file has no directory, assign the one where @bytes would be reserved, unless it is full.
 * Reserves nothing. */
void file_choose_dir(struct cache_file *file, uint64_t bytes, const char *medium);
void file_unreserve_locked(struct cache_file *file, uint64_t bytes);
/* Reserve @bytes in *@dir_place. If that is NULL, choose a directory, preferably one that can hold
 * @whole_bytes. */
ALX_MUST_USE enum alx_code space_reserve_locked(struct store *store, struct tier_dir **dir_place,
                                                uint64_t bytes, uint64_t whole_bytes,
                                                const char *medium, struct alx_error *err);
/* true if any directory is large enough */
bool space_exists_locked(struct store *store, uint64_t bytes);
void space_release_locked(struct store *store, struct tier_dir *dir, uint64_t bytes);
/* Wait until space may have been freed. Return false on timeout or if the store is closing. */
bool space_wait_locked(struct store *store, uint64_t deadline_ns);
/* Like file_reserve_locked(), but wait for space. Call without the lock. */
ALX_MUST_USE enum alx_code file_reserve_wait(struct cache_file *file, uint64_t bytes,
                                             const char *medium, uint32_t timeout_ms,
                                             struct alx_error *err);
/* Update the directory's state after an I/O error. Return true if it is now full or lost. */
bool dir_failed(struct store *store, struct tier_dir *dir, int error, const char *what);
void dir_lost_locked(struct store *store, struct tier_dir *dir, const char *why);
/* Return true if the writer still has the file open. A mount keeps using the inode after the
 * commit, without a cache handle, until the last close. The caller holds a use. */
bool file_is_still_written(struct cache_file *file);

/* --- store_admit.c: admission --- */

/* Record a space shortage. From now on keep headroom, also for transient files of @file_bytes. */
void dir_note_shortage(struct tier_dir *dir, uint64_t file_bytes);
/* Return the bytes that the evictor must free for headroom, or 0. */
uint64_t dir_lacks_bytes(const struct tier_dir *dir);
/* Decide whether a new file of @bytes is admitted or transient. No-op once decided. */
void file_admit_locked(struct cache_file *file, uint64_t bytes);
/* Set the file's dataset if @facts has a UFS path. */
void file_set_dataset_locked(struct cache_file *file, const struct file_facts *facts);
/* Move the file to the current part of its dataset. */
void file_set_part_locked(struct cache_file *file);
/* Record a read of @page. @cached: no UFS read is needed. */
void file_note_read_locked(struct cache_file *file, uint32_t page, bool cached);
/* Make an unused transient file available for dropping. */
void file_idle_transient_locked(struct cache_file *file);
/* Drop transient files until @bytes are free or about to be. @leased_too includes whole files that
 * have cache handles. */
void transient_give_up_locked(struct store *store, const struct tier_dir *dir, uint64_t bytes,
                              bool leased_too);
/* Admit the file, so that it stays cached after its last use. */
void file_retain_locked(struct cache_file *file);

/* --- store_index.c: records --- */

/* Append the file's record to @out. Return false if it has no pages or memory runs out. */
ALX_MUST_USE bool file_encode_locked(const struct cache_file *file, struct buf *out);
/* Write a file's record before replying to its commit. It may be the only copy, and recovery needs
 * the record. Blocking. */
ALX_MUST_USE enum alx_code file_write_record(struct cache_file *file, struct alx_error *err);
void store_write_dir_index(struct store *store, unsigned dir_index);
void store_write_index(struct store *store);

/* --- store_page.c: pages, claims, blocks --- */

/* Mark a written page present and verified. With @notify, notify the observer. */
void page_commit_locked(struct cache_file *file, uint32_t page, uint32_t crc, bool notify);
void page_clear_locked(struct cache_file *file, uint32_t page);
/* Handle errno @error from writing a claimed page. Return the code set in @err. */
enum alx_code page_write_failed(struct cache_file *file, int error, struct alx_error *err);
/* Mark a page ready after writing it through @fd. */
void page_written(struct page_claim *claim, uint32_t page, uint32_t crc, int fd);
/* Mark a page ready after verifying it. */
void page_checked(struct page_claim *claim, uint32_t page, uint32_t crc);
struct page_claim *claim_over_locked(struct cache_file *file, uint32_t first, uint32_t count);
void claim_begin_locked(struct cache_file *file, uint32_t first, uint32_t count,
                        struct page_claim *claim);
/* Punch a hole over the claimed pages. On failure the space is freed only with the file. */
ALX_MUST_USE bool claim_punch(const struct page_claim *claim);

/* --- store_scrub.c --- */

/* Checksum a range of a cache file, using @buffer of SUM_BUFFER_BYTES and skipping holes. *crc
 * starts as 0 or as the checksum of the page's earlier bytes. DATA_LOSS: the file is too short. */
#define SUM_BUFFER_BYTES (256u << 10)
ALX_MUST_USE enum alx_code sum_page(int fd, uint64_t offset_bytes, size_t bytes, uint8_t *buffer,
                                    uint32_t *crc, struct alx_error *err);

/* --- store_append.c --- */

/* Make @file the successor of staging_file->older and transfer the space to it. */
void file_continue_locked(struct cache_file *file, struct staging_file *staging_file);
/* Remove @file from its append chain. Its predecessor becomes the newest and regains its space. */
void file_part_locked(struct cache_file *file);
/* Truncate data past the end of the file, left by a failed commit. @fd is a read descriptor.
 * Blocking. */
void file_truncate_surplus(struct cache_file *file, int fd);
/* Close the descriptor and take ownership of @fd, which may be -1. */
void staging_set_fd(struct staging_file *staging_file, int fd);
/* Detach an aborted staging file from the file that it appends to. Blocking. */
void staging_part(struct staging_file *staging_file);

/* --- store_write.c, and above it store_block.c --- */

/* Make a commit survive a process crash and, with @sync, a power failure. Blocking. */
ALX_MUST_USE enum alx_code file_keep(struct cache_file *file, bool sync, struct alx_error *err);
/* Claim all pages of a fully absent block. Otherwise fail with ALREADY_EXISTS. */
ALX_MUST_USE enum alx_code block_claim(struct cache_file *file, uint32_t sequence,
                                       struct page_claim *claim, struct alx_error *err);
/* Publish a block whose @length_bytes are written and reserved. @crcs has one checksum per page. */
ALX_MUST_USE enum alx_code block_publish(struct page_claim *claim, uint64_t length_bytes,
                                         const uint32_t *crcs, bool copy, struct alx_error *err);

/* --- store_share.c: block files. The files above call it when blocks or space change. --- */

/* Call when a block becomes whole; may start copying it in advance. */
void block_file_precopy_locked(struct cache_file *file, uint32_t sequence);
/* Invalidate the copy of the block that holds @page, or all copies of the file. Current readers
 * keep theirs. */
void block_file_drop_locked(const struct cache_file *file, uint32_t page);
void block_files_drop_locked(const struct cache_file *file);
/* Drop idle copies after free space in @dir has shrunk. */
void block_files_give_way_locked(struct store *store, const struct tier_dir *dir);
/* Unlink dropped copies. Blocking. */
void block_files_reap(struct store *store);
/* Stop copying and drop all copies, at shutdown. Blocking. */
void block_files_close(struct store *store);

/* --- store_move.c, store_load.c --- */

/* Move @file to @target. The caller holds the only use. Blocking. */
ALX_MUST_USE enum alx_code file_move(struct cache_file *file, struct tier_dir *target,
                                     struct alx_error *err);
/* Remove the old copies of moved files whose new record can now be written. Blocking. */
void store_settle_late(struct store *store);
/* Forget those copies at shutdown. The next startup resolves them. */
void store_forget_late(struct store *store);
ALX_MUST_USE enum alx_code store_load(struct store *store, struct alx_error *err);

/* --- store_mover.c: the mover thread --- */

void *store_run_mover(void *store);
/* Ask the mover to free @bytes by moving files. Return false if the caller cannot rely on that. */
bool mover_request_locked(struct store *store, struct tier_dir *dir, uint64_t bytes, bool urgent);

/* --- store_reaper.c: the store's thread; store.c --- */

void *store_run_thread(void *store);
void store_reap(struct store *store);

#endif
