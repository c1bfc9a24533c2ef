/* What the files of the store share. */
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
/* Odd block sizes make odd pages, as a page never spans two blocks; larger than this, and the file
 * is not cached. */
#define STORE_PAGE_BYTES_MAX (64u << 20)
/* Block files that are made at a time. Who would have to queue reads through the worker. */
#define STORE_COPIERS_MAX 4u
/* Who reads a file does so in several steps. A read so much later is another one. */
#define STORE_CLIMB_AFTER_MS 1000u

struct extent {
    struct policy_node node;
    struct cache_file *file;
};

/* What the store's table has of a file: this begins a struct cache_file, or what stands for one (store_compact.c). */
struct file_entry {
    uint64_t file_id;
    bool compact;
};

/* A member that outlasts the uses of a small file needs a place in struct compact_file, or has to keep it awake. */
struct cache_file {
    union {
        struct file_entry entry;
        uint64_t file_id;
    };
    struct store *store;
    uint64_t version;      /* part of its name on the disk, which no other file ever had */
    uint64_t length_bytes; /* so far, unless exact */
    uint64_t block_size_bytes;
    uint64_t used_bytes; /* of its directory: reserved or filled */
    struct record_identity identity;
    struct tier_dir *dir; /* NULL until the first reservation */
    uint32_t page_bytes, page_count, pages_present, pages_verified;
    uint32_t refs; /* uses + leases + the table's + the reaper's; freed at 0 */
    uint32_t uses, handles;
    uint8_t one_bits[2]; /* what @present and @verified point to, in a file of one page */
    uint16_t dataset;    /* as datasets_find() */
    uint8_t part;        /* of the cache, that it belongs to */
    bool length_exact;
    bool detached;  /* in no table; its name is gone or going */
    bool unpunched; /* somebody may read it without a lease: from an earlier life, or so far */
    bool lent;      /* who wrote it may have it open still, and write on: see file_write_fd() */
    bool on_disk;
    bool dirty;       /* its record waits to be written */
    bool pinned;      /* by the master's list */
    bool placed;      /* pinned, and moved to a medium that was asked for: it does not go up */
    bool unpersisted; /* written here, and not known to be in the UFS */
    bool restored;    /* unsaved, and the master may have forgotten it: store_join.c */
    bool aside;       /* detached while it was: its name becomes a hidden one, instead of going */
    /* Its pages are being copied to another directory, and none came or went since that began. */
    bool moving;
    bool withheld;  /* until store_tell() */
    bool transient; /* store_admit.c */
    bool wanted;    /* store_want(), or a favourite */
    bool foreseen;  /* store_foresee() */
    bool judged;    /* it is known whether it is a favourite */
    bool doubled;   /* another worker has it, too, and nobody wants it here: store_double() */
    /* Its room is not that of its pages, since it has holes, or its bytes are also those of another
     * file: so it goes only as a whole. */
    bool undivided;
    bool continued; /* by a newer one, now or before: nobody else may write behind its end */
    bool surplus;   /* what lies on the disk may be longer than the file: see file_cut() */
    bool stamped;   /* mtime_ns is of the file on the disk as its pages were checked or written */
    /* store_append.c: the files that this one continues, and that continues this one. They have the
     * same bytes on the disk, and the newest has the room for them. */
    struct cache_file *older, *newer;
    uint64_t older_bytes; /* the room that came from the older one */
    int64_t mtime_ns;
    int fd_read, fd_write, map_fd;
    uint32_t one_crc;            /* what @crcs points to, in a file of one page */
    uint8_t *map;                /* mapped presence map, then verified points to it */
    uint8_t *present, *verified; /* bitmaps */
    uint32_t *crcs;
    uint32_t extent_pages, extent_count;
    struct extent *extents; /* of a large file, else &one_extent */
    struct extent one_extent;
    struct list_node claims;
    struct list_node dirty_link; /* dirty */
    struct list_node open_link;  /* has descriptors, least recently used first */
    struct list_node reap_link;  /* drowsy; once it is detached: to unlink, or dead */
    struct list_node unpersisted_link;
    struct list_node transient_link; /* passing, and in no use */
    struct list_node climb_link;
    uint64_t
        recall_until_ms; /* store_reaper.c waits so long for its leases; 0: not recalled since the last one began */
    uint64_t lower_read_ms; /* when it was first read in a lower tier; 0: not yet */
};

struct staging_file {
    struct store *store;
    uint64_t id;
    struct tier_dir *dir;
    uint64_t reserved_bytes; /* of @dir */
    bool read_incomplete;    /* somebody has a descriptor, and no lease */
    bool shared;             /* others can write it until it is committed */
    uint64_t since_ms;
    bool told; /* store_tell_writing() */
    _Atomic int fd;
    char path[PATH_MAX];
    struct list_node left_link;
    struct cache_file *older; /* whose content it continues, used; NULL: none */
};

struct store {
    pthread_mutex_t lock;    /* taken after that of an index */
    pthread_cond_t wake;     /* the thread has something to do */
    pthread_cond_t changed;  /* room was made, or a file is not used any more */
    unsigned unused_waiters; /* how many wait for the last of these */
    pthread_cond_t mover_wake;
    pthread_t thread, mover;
    _Atomic bool stopping;
    const struct clock *clock;
    struct store_observer observer;
    struct tiers tiers;
    enum tier_allocator allocator;
    unsigned allocator_cursor;
    uint32_t page_bytes;
    const struct conf *conf;                /* borrowed */
    bool watermarks[TIER_LEVELS_MAX];       /* set by the operator */
    unsigned promote_percent;               /* of a quota, to be filled so without a swap */
    uint64_t move_bandwidth;                /* bytes a second */
    struct policy *policies[TIER_DIRS_MAX]; /* of each directory */
    struct cache_parts parts;               /* of the cache */
    struct datasets *datasets;
    struct id_set files;           /* of struct file_entry */
    struct list_node drowsy;       /* files that may be ready to go dormant */
    struct departures *departures; /* from these */
    size_t block_count;            /* wholly present, of these files */
    struct map writing;            /* id -> staging_file */
    struct list_node left;         /* store_take_left() */
    struct map pinned;             /* ids of the master's list */
    uint64_t pinned_hash;
    bool pins_known;
    struct list_node dirty[TIER_DIRS_MAX]; /* files whose records wait to be written */
    struct list_node open_files, unlinks, dead;
    struct list_node late; /* store_move.c: old copies of files whose new ones have no record yet */
    /* Passing files in no use, of each directory; the front is so for longest. Some are in use again. */
    struct list_node transient[TIER_DIRS_MAX], transient_leased[TIER_DIRS_MAX];
    struct list_node climbers; /* in lower tiers, and read again: they may go up */
    size_t climber_count;
    struct list_node unpersisted;      /* those that the master was asked about longest ago first */
    _Atomic uint64_t damaged_pages;    /* of them */
    struct map deleted[TIER_DIRS_MAX]; /* ids whose records go with the next batch */
    struct map block_files;            /* store_share.c: block id -> block_file */
    struct list_node idle_block_files[TIER_DIRS_MAX]; /* the front is so for longest */
    struct list_node dropped_block_files;
    struct pool *copiers;
    unsigned copier_count;    /* at work */
    uint64_t shared_until_ms; /* so long somebody probably asks for blocks by path */
    size_t open_count, open_max;
    _Atomic uint64_t last_version; /* also numbers unfinished files */
    uint64_t check_due_ms, write_due_ms;
    pthread_mutex_t join_lock; /* of the next two; taken before all others */
    int64_t namespace_ms;      /* 0: not known yet */
    char cluster_id[STORE_CLUSTER_ID_BYTES];
    bool run_now;
    uint64_t rounds; /* of the thread, finished */
};

static inline void store_lock(struct store *store)
{
    (void)pthread_mutex_lock(&store->lock); /* fails only on our own bug */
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

/* The files of the store, each of which calls only those above it; the first two call each other. "_locked": the caller holds the
 * lock. */

/* --- store_file.c: life in the table, numbers --- */

/* store_write.c: what store_tell_writing() told of. */
void staging_for_each_told_locked(struct store *store, store_block_fn visit, void *context);
/* store_left.c: find what is left in @dir, and count its room. The store's threads do not run yet. */
ALX_MUST_USE enum alx_code left_load(struct store *store, struct tier_dir *dir,
                                     struct alx_error *err);
/* What it is left with for the next worker. False: it goes. */
bool left_note(const struct staging_file *staging_file, char out_note[STAGING_NOTE_BYTES]);
void left_free(struct store *store); /* those that nobody took */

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
/* Of a new file; 0: files of such blocks are not cached. Each file keeps its own, whatever is wanted later. */
uint32_t page_bytes_for(uint32_t wanted_bytes, uint64_t block_size_bytes);
uint32_t page_length_locked(const struct cache_file *file, uint32_t page);
uint32_t block_count_locked(const struct cache_file *file);
/* Pages [*out_first, return value) of the block. */
uint32_t block_pages_locked(const struct cache_file *file, uint32_t sequence, uint32_t *out_first);
bool block_present_locked(const struct cache_file *file, uint32_t sequence);
struct policy *file_policy(const struct cache_file *file);
/* What is known of the reads in its part of the cache. */
static inline struct reuse *file_reuse(const struct cache_file *file)
{
    return file->store->parts.at[file->part].reuse;
}
void mark_dirty_locked(struct cache_file *file);

/* NULL: no memory, or @page_bytes is 0. */
struct cache_file *file_new(struct store *store, uint64_t file_id, uint64_t block_size_bytes,
                            uint32_t page_bytes);
/* The same under a version that it had before. */
struct cache_file *file_new_as(struct store *store, uint64_t file_id, uint64_t version,
                               uint64_t block_size_bytes, uint32_t page_bytes);
ALX_MUST_USE bool file_set_length_locked(struct cache_file *file, uint64_t length_bytes);
/* Where it lies, or would lie, in @dir. */
void file_path(const struct cache_file *file, const struct tier_dir *dir, char out[PATH_MAX]);
/* The same under another version. */
void file_version_path(const struct cache_file *file, uint64_t version, const struct tier_dir *dir,
                       char out[PATH_MAX]);
void file_free(struct cache_file *file); /* no references; closes what is open */
void file_unref_locked(struct cache_file *file);
/* False: no memory, or the table has a file of that id. */
ALX_MUST_USE bool file_insert_locked(struct cache_file *file);
/* With @unlink_name the name goes, too; that of an unsaved file is set aside instead. */
void file_detach_locked(struct cache_file *file, bool unlink_name);
/* It goes, even if it is unsaved: the master has removed it, its writer hears that it failed, or all of it is
 * elsewhere. */
void file_remove_locked(struct cache_file *file);
/* Into the order of eviction, or out of it, after what keeps it has changed. */
void file_rank_locked(struct cache_file *file);
void file_set_unpersisted_locked(struct cache_file *file, bool unpersisted);
bool file_busy_locked(const struct cache_file *file);
/* A use or a lease is over, perhaps the last one. */
void file_use_ended_locked(struct cache_file *file);
/* It can be evicted from now on. */
void extent_rank_locked(struct cache_file *file, uint32_t extent);
/* Tell the observer of all blocks that are there. */
void file_tell_locked(struct cache_file *file);
void file_touch_open_locked(struct cache_file *file);
/* It was read. Where it is read again after a while, and lies in a lower tier, it is to go up. What is unsaved stays
 * there: a tier above may be memory, which a reboot empties. */
void file_climb_locked(struct cache_file *file);
/* It is not any more. */
void file_rest_below_locked(struct cache_file *file);
/* @fd: of the file, while its pages are what the store thinks. */
void file_stamp(struct cache_file *file, int fd);
/* Has somebody else cut or written the file on the disk since? Then its pages are to be checked
 * again. The caller has a use of it. Does not wait. */
void file_notice_change(struct cache_file *file);

/* --- store_compact.c: the table, in which small files that nobody uses take little memory --- */

/* The file, awake until the lock is given up, and then as long as it has a reference. NULL: there is none, or no
 * memory to wake it. */
struct cache_file *file_find_locked(struct store *store, uint64_t file_id);
struct cache_file *file_wake_locked(struct store *store, struct file_entry *entry);
/* The same for a member of a policy (may be NULL). The result's node takes the place of @node. */
struct extent *extent_wake_locked(struct store *store, struct policy_node *node);
/* Start with *cursor = 0; NULL at the end. Meanwhile files may be woken, and none may come or go. */
struct file_entry *entry_next_locked(const struct store *store, size_t *cursor);
/* NULL: it is dormant. Then it has one block, which is there and was told of. It is saved, and not passing. */
static inline struct cache_file *entry_file(struct file_entry *entry)
{
    return entry->compact ? NULL : container_of(entry, struct cache_file, entry);
}
struct tier_dir *entry_dir(const struct store *store, struct file_entry *entry);
bool entry_is_pinned(struct file_entry *entry);
/* What has kept it awake may be over. */
void file_doze_locked(struct cache_file *file);
/* Those of them that are ready go dormant. Takes the lock. */
void store_lull(struct store *store);
/* A file that is in no table, order or list, as small as it can be; and back. The first one cannot fail. The second one
 * leaves @entry as it is where memory runs out (NULL). */
struct file_entry *file_pack(struct cache_file *file);
struct cache_file *file_unpack(struct store *store, struct file_entry *entry);
void entry_free(struct file_entry *entry); /* as file_free() */

/* --- store_disk.c: descriptors, room, failing directories --- */

/* Modes of cache files. An only copy says so by itself, since the index could get lost: without a record it is
 * set aside at the next start, while all others are removed. */
#define MODE_SAVED 0644
#define MODE_UNPERSISTED (MODE_SAVED | S_ISVTX)
/* Whoever finds it may know what it is: the cache file @name in @folder_fd gets a hidden name, and is out of the quota.
 * @name may be a path. False: it has its old one still (a WARN line says why). */
bool set_aside(int folder_fd, const char *name);

/* For the pages that the store fills and the holes that it punches. ABORTED: a program has the inode open from
 * when it wrote it. Its bytes are that one's, so the store drops the file, unless it is in no UFS. */
ALX_MUST_USE enum alx_code file_write_fd(struct cache_file *file, int *out_fd,
                                         struct alx_error *err);
ALX_MUST_USE enum alx_code file_reserve_locked(struct cache_file *file, uint64_t bytes,
                                               const char *medium, struct alx_error *err);
/* A file without a directory gets the one in which @bytes would be reserved, unless that is full. No room is taken. */
void file_choose_dir(struct cache_file *file, uint64_t bytes, const char *medium);
void file_unreserve_locked(struct cache_file *file, uint64_t bytes);
/* Take @bytes of *dir's quota, choosing a directory when it is NULL: if there is any, one that can hold @whole_bytes. */
ALX_MUST_USE enum alx_code room_take_locked(struct store *store, struct tier_dir **dir_place,
                                            uint64_t bytes, uint64_t whole_bytes,
                                            const char *medium, struct alx_error *err);
bool room_exists_locked(struct store *store, uint64_t bytes); /* is any directory so large? */
void room_give_locked(struct store *store, struct tier_dir *dir, uint64_t bytes);
/* Something may have become free: try again. False: the deadline passed, or the store closes. */
bool room_wait_locked(struct store *store, uint64_t deadline_ns);
/* As file_reserve_locked(), waiting for room. Called without the lock. */
ALX_MUST_USE enum alx_code file_reserve_wait(struct cache_file *file, uint64_t bytes,
                                             const char *medium, uint32_t timeout_ms,
                                             struct alx_error *err);
/* What an errno of a cache file says about its directory. True when it is full or lost now. */
bool dir_failed(struct store *store, struct tier_dir *dir, int error, const char *what);
void dir_lost_locked(struct store *store, struct tier_dir *dir, const char *why);
/* A mount goes on reading and writing the inode of a file after its commit, until the last open(2) of it ends.
 * It holds no lease for that. The caller has a use of it. */
bool file_is_still_written(struct cache_file *file);

/* --- store_admit.c: what is cached of what is read --- */

/* It had no room for something: from now on some is kept free, for passing files of @file_bytes, too. */
void dir_is_short(struct tier_dir *dir, uint64_t file_bytes);
/* How much the evictor shall make free for that; 0: there is enough. */
uint64_t dir_lacks_bytes(const struct tier_dir *dir);
/* Does a new file of @bytes stay, or pass? No-op once that is settled. */
void file_admit_locked(struct cache_file *file, uint64_t bytes);
/* The asker may know where it lies. */
void file_set_dataset_locked(struct cache_file *file, const struct file_facts *facts);
/* That of its dataset may be another one by now. */
void file_set_part_locked(struct cache_file *file);
/* Somebody reads it there. @cached: he need not wait for the under file system. */
void file_note_read_locked(struct cache_file *file, uint32_t page, bool cached);
/* Nobody uses a passing file just now: it goes when its room is needed. */
void file_rest_locked(struct cache_file *file);
/* Have @bytes free, or about to be, by giving up such files; @leased_too: also whole ones that have leases. */
void transient_give_up_locked(struct store *store, const struct tier_dir *dir, uint64_t bytes,
                              bool leased_too);
/* It stays when nobody uses it any more. */
void file_stay_locked(struct cache_file *file);

/* --- store_index.c: records --- */

/* Its record is appended to @out. False: it has no pages, or memory runs out. */
ALX_MUST_USE bool file_encode_locked(const struct cache_file *file, struct buf *out);
/* Write the record of a file before its commit is answered. This may be the only copy, and with its
 * record the file is adopted after a crash. Blocks. */
ALX_MUST_USE enum alx_code file_write_record(struct cache_file *file, struct alx_error *err);
void store_write_dir_index(struct store *store, unsigned dir_index);
void store_write_index(struct store *store);

/* --- store_page.c: pages, claims, blocks --- */

/* The page's bytes are in the file: present, verified, and with @tell told to the observer. */
void page_commit_locked(struct cache_file *file, uint32_t page, uint32_t crc, bool tell);
void page_clear_locked(struct cache_file *file, uint32_t page);
/* A claimed page could not be written: @error is the errno. Returns the code in @err. */
enum alx_code page_write_failed(struct cache_file *file, int error, struct alx_error *err);
/* It was, and is ready from now on. @fd: of the file. */
void page_written(struct page_claim *claim, uint32_t page, uint32_t crc, int fd);
/* It is as it was, and ready from now on. */
void page_checked(struct page_claim *claim, uint32_t page, uint32_t crc);
struct page_claim *claim_over_locked(struct cache_file *file, uint32_t first, uint32_t count);
void claim_begin_locked(struct cache_file *file, uint32_t first, uint32_t count,
                        struct page_claim *claim);
/* Give back to the disk what the claimed pages take. False: the file keeps it until it goes. */
ALX_MUST_USE bool claim_punch(const struct page_claim *claim);

/* --- store_scrub.c --- */

/* Checksum of a piece of a cache file, read into @buffer of SUM_BUFFER_BYTES. Holes are not read. *crc
 * is 0, or that of the bytes before in the same page.
 * DATA_LOSS: the file is too short. */
#define SUM_BUFFER_BYTES (256u << 10)
ALX_MUST_USE enum alx_code sum_page(int fd, uint64_t offset_bytes, size_t bytes, uint8_t *buffer,
                                    uint32_t *crc, struct alx_error *err);

/* --- store_append.c --- */

/* @file becomes the cache file of a private file that continues staging_file->older: it takes over the
 * room. */
void file_continue_locked(struct cache_file *file, struct staging_file *staging_file);
/* @file goes: what it continued is the newest again, and has its room back. */
void file_part_locked(struct cache_file *file);
/* Cut off what is behind the end of the file, left there by a commit that came to nothing. @fd: of the
 * file, for reading. Blocks. */
void file_cut(struct cache_file *file, int fd);
/* Another descriptor instead of the old one, which is closed. Takes @fd; -1: none. */
void staging_set_fd(struct staging_file *staging_file, int fd);
/* A private file that is given up continues nothing any more. Blocks. */
void staging_part(struct staging_file *staging_file);

/* --- store_write.c, and above it store_block.c --- */

/* What a commit promises: after a crash the file is adopted; with @sync after a power cut, too. Blocks. */
ALX_MUST_USE enum alx_code file_keep(struct cache_file *file, bool sync, struct alx_error *err);
/* Claim all pages of a block that is wholly absent. ALREADY_EXISTS. */
ALX_MUST_USE enum alx_code block_claim(struct cache_file *file, uint32_t sequence,
                                       struct page_claim *claim, struct alx_error *err);
/* Its first @length_bytes are in the file, reserved, with one checksum a page. */
ALX_MUST_USE enum alx_code block_publish(struct page_claim *claim, uint64_t length_bytes,
                                         const uint32_t *crcs, bool copy, struct alx_error *err);

/* --- store_share.c: block files. Those above tell it what becomes of blocks and room. --- */

/* The block has become whole. */
void block_file_foresee_locked(struct cache_file *file, uint32_t sequence);
/* The block of @page may not be what its copy is; or any block of the file. Who reads a copy keeps it. */
void block_file_drop_locked(const struct cache_file *file, uint32_t page);
void block_files_drop_locked(const struct cache_file *file);
/* @dir has less room than it had. */
void block_files_give_way_locked(struct store *store, const struct tier_dir *dir);
/* Unlink those that were dropped. Blocks. */
void block_files_reap(struct store *store);
/* The store closes: no more are made, and all are dropped. Blocks. */
void block_files_close(struct store *store);

/* --- store_move.c, store_load.c --- */

/* Move @file (used by the caller alone) to @target. Blocks. */
ALX_MUST_USE enum alx_code file_move(struct cache_file *file, struct tier_dir *target,
                                     struct alx_error *err);
/* Old copies of moved files, which stay as long as the new ones have no record: look again. Blocks. */
void store_settle_late(struct store *store);
/* The store closes: the next start sorts them out. */
void store_forget_late(struct store *store);
ALX_MUST_USE enum alx_code store_load(struct store *store, struct alx_error *err);

/* --- store_mover.c: another thread of the store --- */

void *store_run_mover(void *store);
/* Have @bytes free by moving files to other directories. False: it cannot be left to that, or not now. */
bool mover_ask_locked(struct store *store, struct tier_dir *dir, uint64_t bytes, bool urgent);

/* --- store_reaper.c: the store's thread; store.c --- */

void *store_run_thread(void *store);
void store_reap(struct store *store);

#endif
