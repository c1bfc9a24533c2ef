/* The block store: one sparse file per cached file, with block i at offset i x block size, and a
 * presence map of pages with a CRC32C each.
 *
 * A page is absent, unverified (found in the index after a restart, checksum not yet compared) or
 * ready. A thread claims pages before it fills, verifies or clears them. A page has at most one
 * claim; others wait for it. A cache file holds one version of its file. When the version changes,
 * the cache file is detached (unlinked; current readers keep it) and a new one is started.
 *
 * Eviction runs on the store's thread and never touches a file in use. A file is only unlinked,
 * never hole-punched, if it has cache handles or may be read without one (it predates a restart, or
 * was opened while being written).
 *
 * Thread: any. There is one lock, held only for in-memory work. Functions marked "Blocking" do file
 * I/O. */
#ifndef ALX_WORKER_STORE_H
#define ALX_WORKER_STORE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/clock.h"
#include "common/base/list.h"
#include "common/base/map.h"
#include "common/base/sink.h"
#include "common/base/status.h"
#include "common/conf/conf.h"
#include "worker/store/datasets.h"
#include "worker/store/record.h"
#include "worker/store/reuse.h"
#include "worker/store/tier.h"

struct store;
struct cache_file;
struct block_file;

/* Notified when a block becomes fully present or ceases to be. Called under the store's lock, so it
 * must not block. */
struct store_observer {
    void (*block_added)(void *context, uint64_t block_id, const struct tier_dir *dir);
    void (*block_removed)(void *context, uint64_t block_id);
    void (*dir_lost)(void *context, const struct tier_dir *dir);
    void *context;
};

struct store_options {
    const struct conf *conf;        /* outlives the store */
    const struct clock *clock;      /* outlives the store */
    struct store_observer observer; /* may be all zero */
};

/* Validate the settings without touching a directory. INVALID_ARGUMENT: store_open() would reject
 * them. */
ALX_MUST_USE enum alx_code store_check_conf(const struct conf *conf, struct alx_error *err);
/* Open the directories, adopt the indexed files, remove other files and start the thread. Error
 * messages are meant for the operator. Blocking. */
ALX_MUST_USE enum alx_code store_open(const struct store_options *options, struct store **out_store,
                                      struct alx_error *err);
/* Write the index and close. No file may be in use. NULL is a no-op. */
void store_close(struct store *store);
/* Apply the configured quotas. Data above a lowered quota is soon demoted or evicted, unless it can
 * be neither. A tier with invalid quotas keeps its old ones and logs a warning. Blocking. */
void store_follow_quotas(struct store *store);

/* --- Files --- */

#define STORE_LENGTH_UNKNOWN UINT64_MAX /* being written */

/* What the caller knows about a file. */
struct file_facts {
    uint64_t file_id;
    uint64_t length_bytes; /* or STORE_LENGTH_UNKNOWN */
    uint64_t block_size_bytes;
    /* UFS location in wire format, which selects the dataset. NULL if unknown. */
    const char *ufs_path;
    int64_t mount_id;
};

/* Take a use (a counted reference) of a cache file, or return NULL if there is none. Until
 * store_put(), the file is not evicted and its descriptor stays open. */
struct cache_file *store_get(struct store *store, uint64_t file_id);
/* Like store_get(), but create the file if it is missing or contradicts @facts (the old one is
 * detached). No disk I/O. RESOURCE_EXHAUSTED: out of memory, or too many pages to cache. */
ALX_MUST_USE enum alx_code store_obtain(struct store *store, const struct file_facts *facts,
                                        struct cache_file **out_file, struct alx_error *err);
/* Return true if the data cached in @file is consistent with @facts. */
bool store_matches(struct cache_file *file, const struct file_facts *facts);
void store_ref(struct cache_file *file); /* take another use */
/* Mark the file as explicitly requested, so that it is admitted even if that requires eviction. */
void store_want(struct cache_file *file);
/* Mark the file as a duplicate of another worker's copy. Duplicates are evicted first. No-op if the
 * file was already admitted. */
void store_mark_duplicate(struct cache_file *file);
void store_put(struct cache_file *file); /* NULL is a no-op */

/* A snapshot of a cache file's state. */
struct cache_facts {
    uint64_t file_id, block_size_bytes; /* constant, like the next two */
    uint32_t page_bytes, page_count;
    uint64_t length_bytes; /* as known so far */
    uint64_t used_bytes;   /* charged to its directory */
    bool whole;            /* the length is final and all pages are present */
    bool complete;         /* whole, and all pages are ready */
    bool detached;
    bool transient;             /* not admitted: dropped when unused and space is needed */
    const struct tier_dir *dir; /* NULL: none chosen yet */
    int fd;                     /* as cache_file_fd(); -1 if not open */
    /* Whether the UFS version of the data is known. It is not while the file is empty, or if the
     * data was written here. */
    enum identity_state { IDENTITY_KNOWN, IDENTITY_OF_NOTHING, IDENTITY_OF_WRITTEN } identity_state;
    struct record_identity identity;
};
struct cache_facts cache_file_facts(struct cache_file *file);
/* Return the length of page or block @index: shorter at the end of the file, 0 past it. */
static inline uint64_t piece_length(uint64_t length_bytes, uint64_t piece_bytes, uint64_t index)
{
    uint64_t offset = index * piece_bytes;
    uint64_t left = offset < length_bytes ? length_bytes - offset : 0;

    return left < piece_bytes ? left : piece_bytes;
}

/* Get the read descriptor, which is valid during the use. Blocking. */
ALX_MUST_USE enum alx_code cache_file_fd(struct cache_file *file, int *out_fd,
                                         struct alx_error *err);
/* Report that reading the descriptor failed with errno @error. If the storage directory is at
 * fault, it is marked lost and the file is detached, unless it is unpersisted. */
void store_read_failed(struct cache_file *file, int error);
/* Create the sparse file on disk, so that a cache handle can be issued before it has pages.
 * Blocking. RESOURCE_EXHAUSTED: no directory has space. */
ALX_MUST_USE enum alx_code cache_file_materialize(struct cache_file *file, struct alx_error *err);

/* Compare the UFS file's version with the cached one.
 * - OK: they match. An empty cache file adopts @identity.
 * - ABORTED: they differ, and the cache file is detached.
 * - ABORTED (ESTALE): they match, but the cache file was evicted or removed. */
ALX_MUST_USE enum alx_code store_check_identity(struct cache_file *file,
                                                const struct record_identity *identity,
                                                struct alx_error *err);
/* Record that the UFS holds the same data as @identity, after a persist, rename or mode change. */
void store_set_identity(struct cache_file *file, const struct record_identity *identity);

/* Unlink the file and remove it from the table. Existing uses and cache handles stay valid.
 * Idempotent. An unpersisted file stays on disk under a hidden name. */
void store_detach(struct cache_file *file, const char *reason);
/* Like store_detach(), but also delete unpersisted data. For failed writes and for files that the
 * master removed. */
void store_discard(struct cache_file *file, const char *reason);

/* Take a cache handle. It is like a use, but the file may be unlinked. It keeps the presence map
 * alive. When the file is about to be evicted, it is listed in store_departures_fd(), and clients
 * that are not reading it release their handles. */
void store_open_handle(struct cache_file *file);
void store_close_handle(struct cache_file *file); /* the original use may have ended */
/* Get a read-only descriptor of the presence map. The file owns it, and it is valid while a cache
 * handle is held. The length must be known. Blocking. */
ALX_MUST_USE enum alx_code store_handle_map(struct cache_file *file, int *out_fd,
                                            struct alx_error *err);
/* Fast path for open: look up, check and take a cache handle under one lock. Return NULL unless the
 * file is complete, matches @facts, and is already open or in memory. */
struct cache_file *store_open_complete_handle(struct store *store, const struct file_facts *facts,
                                              int *out_fd);

/* Mark the file as being prefetched. The prefetch counts as its read and the first cache handle
 * does not, so that it is not counted twice. No-op if the file is already in use or has data. */
void store_mark_prefetched(struct cache_file *file);
/* Clear the prefetch mark after taking a cache handle. Return true if it was set. */
bool store_take_prefetched(struct cache_file *file);

/* Record a read through an earlier cache handle. Return false if the file is not cached, possibly
 * because a storage directory failed. */
bool store_note_read(struct store *store, uint64_t file_id);
/* Return the descriptor that clients pass to departures_map(). The store owns it. */
int store_departures_fd(const struct store *store);

/* --- Pages --- */

enum page_state { PAGE_ABSENT, PAGE_UNVERIFIED, PAGE_READY };

enum page_state store_page_state(struct cache_file *file, uint32_t page);
/* Return the number of ready bytes at the offset, up to @max_bytes. Counts as an access. */
uint64_t store_ready_bytes(struct cache_file *file, uint64_t offset_bytes, uint64_t max_bytes);
/* Return the first page in [first, first + count) that is not ready, or first + count. */
uint32_t store_first_not_ready(struct cache_file *file, uint32_t first, uint32_t count);

struct page_claim {
    struct cache_file *file; /* the claim holds a use */
    uint32_t first, count;
    struct list_node link, waiters; /* private */
    bool checks;                    /* private: the claim does not write */
};
/* @done runs once, without locks, on the thread that ended the wait. If @error is NULL, check the
 * page again. */
struct page_waiter {
    void (*done)(struct page_waiter *waiter, const struct alx_error *error);
    uint32_t page; /* private from here */
    struct list_node link;
};

/* Claim up to @count_max consecutive unclaimed pages in @state, starting at @first. Return false if
 * none qualifies. */
ALX_MUST_USE bool store_claim(struct cache_file *file, enum page_state state, uint32_t first,
                              uint32_t count_max, struct page_claim *claim);
/* End a claim. Remaining waiters fail with @error, or check again if it is NULL. */
void store_claim_end(struct page_claim *claim, const struct alx_error *error);
/* Wait for a claimed page. Return false if it is not claimed; the caller checks again. */
ALX_MUST_USE bool store_wait(struct cache_file *file, uint32_t page, struct page_waiter *waiter);

/* Reserve space for the absent pages of a claim, all or nothing. Release what is not committed with
 * store_unreserve(). RESOURCE_EXHAUSTED: no space now (the evictor was woken), or the cached data
 * is worth more. */
ALX_MUST_USE enum alx_code store_reserve(struct cache_file *file, uint64_t bytes,
                                         struct alx_error *err);
void store_unreserve(struct cache_file *file, uint64_t bytes);
/* A read of a block that is not cached here. */
struct store_admit_request {
    uint64_t block_id, bytes;
    bool elsewhere;       /* another worker has it */
    const char *ufs_path; /* as in struct file_facts */
    int64_t mount_id;
};
/* Admission decision. Call store_admits() once per read: frequently read blocks are admitted. */
enum store_place {
    PLACE_NONE,
    PLACE_DOUBLED, /* until the space is needed for unique data; see store_mark_duplicate() */
    PLACE_OWN,
};
enum store_place store_admits(struct store *store, const struct store_admit_request *ask);
/* Return true if there is enough free space to prefetch a file without evicting anything. */
bool store_has_spare(struct store *store, uint64_t bytes);
/* Write a claimed, reserved page and mark it ready. @bytes is its full length. Blocking. */
ALX_MUST_USE enum alx_code store_write_page(struct page_claim *claim, uint32_t page,
                                            const void *data, size_t bytes, struct alx_error *err);
/* Streams data into claimed, reserved pages from a thread that must not block. The data is
 * invisible until store_keep_poured().
 *
 * store_pour_new() is blocking. It returns NULL if the cache is on a disk or the pages may already
 * have readers. In that case buffer the pages and use store_write_page(). */
struct page_pour;
struct page_pour *store_pour_new(struct page_claim *claim);
struct sink *store_pour_sink(struct page_pour *pour); /* offset 0 is the claim's first page */
/* End the stream. An error explains why the sink refused or lost data. */
ALX_MUST_USE enum alx_code store_pour_end(struct page_pour *pour, struct alx_error *err);
/* After store_pour_end(), mark a fully received page ready. Call for all pages or none. */
void store_keep_poured(struct page_pour *pour, uint32_t page);
void store_pour_free(struct page_pour *pour); /* before the claim ends; NULL is a no-op */
/* Verify the checksums of claimed unverified pages; each becomes ready or absent. Blocking. */
ALX_MUST_USE enum alx_code store_verify(struct page_claim *claim, struct alx_error *err);

/* --- Corruption --- */

/* Cursor of an endless scan over the cache. It starts at fraction @from (0 to 1) of the table and
 * of each file. Varying @from covers all data even if rounds rarely finish. */
struct scrub {
    double from;
    bool begun; /* private from here */
    size_t slot;
    uint64_t file_id;
    uint32_t page, left;
};
struct scrubbed {
    uint64_t bytes; /* bytes read */
    bool round;     /* the scan wrapped around */
    struct cache_file
        *damaged;       /* NULL, or the file with the corrupt @page. The caller receives a use. */
    uint32_t page, crc; /* @crc is the expected checksum */
};
/* Check data read from the file against its checksums. Only whole pages are checked, and changes by
 * a writer that still has the file open are accepted. On a mismatch, mark the page unverified and
 * return false. */
bool store_is_intact(struct cache_file *file, uint64_t offset_bytes, const void *data,
                     size_t bytes);
/* Return the number of unpersisted pages found corrupt since the store was opened. The observer has
 * been notified of their blocks. */
uint64_t store_damaged_pages(const struct store *store);
/* Verify the next MiB or so. Corrupt pages become absent. Blocking. */
void store_scrub(struct store *store, struct scrub *scrub, struct scrubbed *out);

/* --- Blocks --- */

bool store_has_block(struct store *store, uint64_t block_id);
/* Like store_has_block(), but also apply store_want() if the block is present. */
bool store_want_block(struct store *store, uint64_t block_id);
/* Notify the observer of a block written here. Call once the master knows the block. */
void store_report_block(struct store *store, uint64_t block_id);

/* Wait up to @wait_ms for all uses of the file to end, ignoring cache handles. Most uses are short,
 * and an unused file can be moved or have single blocks removed. Blocking. */
void store_wait_unused(struct store *store, uint64_t file_id, uint64_t wait_ms);
/* Remove a block; OK if it is absent. A file that is held can only be removed whole. That happens
 * if it is persisted, or if all its other blocks are in @also (optional; block id -> any non-NULL
 * value). UNAVAILABLE: the block is in use, or unique blocks would be lost; retry later. */
ALX_MUST_USE enum alx_code store_remove_block(struct store *store, uint64_t block_id,
                                              const struct map *also, struct alx_error *err);
/* Drop all persisted files, including pinned ones. Return the number of unpersisted files kept. */
size_t store_free_all(struct store *store);

/* Return false to stop. */
typedef bool (*store_block_fn)(void *context, uint64_t block_id, const struct tier_dir *dir);
/* Visit every fully present block. @visit runs under the lock and must not block. */
void store_for_each_block(struct store *store, store_block_fn visit, void *context);

/* Move a whole file to a directory of @medium (MoveBlock). Without a medium, move it to the top
 * tier unless it is unpersisted. A pinned file stays on the medium, and space is freed there for a
 * retry. Blocking. NOT_FOUND: no such medium, or not cached. UNAVAILABLE: in use, or no space. */
ALX_MUST_USE enum alx_code store_move(struct store *store, uint64_t file_id, const char *medium,
                                      struct alx_error *err);

/* --- Blocks by path --- */

/* A file that starts with a block, under a path that any user's client can open for reading
 * (tier_dir_shared_path()). All zero when closed. */
struct block_share {
    char path[PATH_MAX];
    struct cache_file *leased; /* private from here */
    struct block_file *copy;
};
/* Share a block whose pages are all ready. It stays unchanged until the share is closed, even if
 * the use of @file ends. Any block but the first needs a copy, which is reused. A copy that takes
 * longer than @wait_ms is finished for later readers. Nothing is evicted for a copy. After an error
 * the block can still be read from @file. Blocking. */
ALX_MUST_USE enum alx_code block_share_open(struct cache_file *file, uint32_t sequence,
                                            uint32_t wait_ms, struct block_share *share,
                                            struct alx_error *err);
void block_share_close(struct block_share *share); /* no-op if already closed */
/* Return the size of block copies without readers. Their space counts as free. */
uint64_t store_idle_bytes(struct store *store);

/* --- Writing --- */

/* The observer is not notified of written blocks. The writer commits them at the master, which must
 * know a block before a replica is reported.
 *
 * A staging file is written directly by a local client and stays outside the cache until it is
 * committed. */
struct staging_file;

struct staging_options {
    uint64_t id; /* file or block id; only one staging file per id */
    uint64_t reserve_bytes;
    uint64_t expected_bytes; /* size hint for choosing the directory; 0 if unknown */
    uint32_t timeout_ms;     /* how long to wait for space */
    const char *medium;      /* NULL or "": any */
    bool shared;             /* the client opens it by path, as its own user */
    /* If set, the file survives a worker restart and store_take_orphan() returns this note. Only
     * letters, digits and dots. If NULL, the file is deleted. */
    const char *note;
};
#define STAGING_NOTE_BYTES 128u

/* RESOURCE_EXHAUSTED: no space. ALREADY_EXISTS: that id is being written. Blocking. */
ALX_MUST_USE enum alx_code staging_create(struct store *store,
                                          const struct staging_options *options,
                                          struct staging_file **out_staging, struct alx_error *err);
int staging_fd(const struct staging_file *staging_file); /* read-write */
const char *staging_path(const struct staging_file *staging_file);
/* Report staging files older than a second to the observer, as block ID_SEQUENCE_WRITER. The block
 * is removed when the write ends. */
void store_report_writing(struct store *store);
/* Open staging file @id for reading. The caller owns the descriptor. NOT_FOUND: there is none. */
ALX_MUST_USE enum alx_code staging_open_incomplete(struct store *store, uint64_t id, int *out_fd,
                                                   struct alx_error *err);
/* Return true if @more_bytes would take the file beyond its directory's quota. */
bool staging_outgrows(const struct staging_file *staging_file, uint64_t more_bytes);
/* Like staging_reserve(), but copy the file to a larger directory. staging_fd() then refers to the
 * copy, and writes through older descriptors are lost. On error nothing changes. */
ALX_MUST_USE enum alx_code staging_move(struct staging_file *staging_file, uint64_t more_bytes,
                                        uint32_t timeout_ms, struct alx_error *err);
/* Reserve more space. RESOURCE_EXHAUSTED: none within @timeout_ms, or immediately if the file
 * outgrows its directory. Blocking. */
ALX_MUST_USE enum alx_code staging_reserve(struct staging_file *staging_file, uint64_t more_bytes,
                                           uint32_t timeout_ms, struct alx_error *err);
void staging_abort(struct staging_file *staging_file); /* NULL is a no-op */
/* Like staging_abort(), but keep a file that has a note for the next worker process. */
void staging_leave(struct staging_file *staging_file);
/* Replace the note and sync the file to disk. Blocking. */
ALX_MUST_USE enum alx_code staging_keep(struct staging_file *staging_file, const char *note,
                                        struct alx_error *err);
/* Take an orphaned staging file from the previous worker process, or return NULL if none is left.
 * Its client may still be writing. Files not taken survive the next restart too. */
struct staging_file *store_take_orphan(struct store *store, uint64_t *out_id,
                                       char out_note[STAGING_NOTE_BYTES]);
/* Take the orphan with this id. Return NULL if there is none or it was already taken. */
struct staging_file *store_take_orphan_by_id(struct store *store, uint64_t id,
                                             char out_note[STAGING_NOTE_BYTES]);
/* Put an orphan back at the end of the list. A file without a note is deleted. */
void store_put_orphan(struct staging_file *staging_file);
/* Turn an orphan back into an active staging file. On error nothing changes. ALREADY_EXISTS: that
 * id is being written. */
ALX_MUST_USE enum alx_code staging_resume(struct staging_file *staging_file, struct alx_error *err);
/* Open an orphan; required before any other use. Orphans are opened lazily because they may
 * outnumber descriptors. No-op for other files. Blocking. */
ALX_MUST_USE enum alx_code staging_open(struct staging_file *staging_file, struct alx_error *err);
/* Return true if another process, or the kernel on its behalf, has the file open. Return @unsure if
 * the file system cannot determine that. Changes staging_fd(). Blocking. */
bool staging_is_held(struct staging_file *staging_file, bool unsure);
/* Fill the leading hole of a staging file with the cached file @old, without copying it. The data
 * after the hole is appended to @old's inode, which both files then share. Changes staging_fd().
 * FAILED_PRECONDITION, RESOURCE_EXHAUSTED: nothing changed. Blocking. */
ALX_MUST_USE enum alx_code staging_continue(struct staging_file *staging_file,
                                            const struct file_facts *old, struct alx_error *err);

struct staging_commit {
    /* An unknown length means that of the staging file. Data written past the length stays in the
     * inode but is not part of the cached file. */
    struct file_facts facts;
    bool sync;        /* sync to disk before returning */
    bool unpersisted; /* not in the UFS: never evict before store_set_persisted() */
    /* Do not notify the observer before store_report_file(). The master may not know the file yet
     * and would have its blocks removed. */
    bool withhold;
    uint32_t timeout_ms; /* how long to wait for space beyond the reservation */
};
/* Turn a complete staging file into the cache file, moving it first if it has outgrown its
 * directory. Consumes @staging_file, even on error. @out_file (optional) receives a use. Blocking.
 *
 * FAILED_PRECONDITION: shorter than @facts state. ALREADY_EXISTS. RESOURCE_EXHAUSTED: no space for
 * its final size. */
ALX_MUST_USE enum alx_code staging_commit_file(struct staging_file *staging_file,
                                               const struct staging_commit *commit,
                                               struct cache_file **out_file, struct alx_error *err);
/* Notify the observer of the blocks of a file committed with @withhold. No-op for others. */
void store_report_file(struct cache_file *file);
/* Commit a staging file as one block of a file. The length in @facts is ignored. */
ALX_MUST_USE enum alx_code staging_commit_block(struct staging_file *staging_file,
                                                uint64_t block_id,
                                                const struct staging_commit *commit,
                                                uint64_t *out_length_bytes, struct alx_error *err);

/* Writes a block directly into its place in the cache file. */
struct block_writer;

struct block_writer_options {
    struct file_facts facts; /* length unknown */
    uint32_t sequence;
    uint64_t reserve_bytes;
    /* Blocks up to this size reserve only what is written; 0 disables that. */
    uint64_t reserve_after_bytes;
    uint32_t timeout_ms; /* for each wait for space */
    const char *medium;
    bool sync;    /* sync to disk before the commit returns */
    bool copy;    /* replica of a block known to the master: notify the observer */
    bool doubled; /* an unrequested copy; see store_mark_duplicate() */
};
/* ALREADY_EXISTS: the block is cached or being written. RESOURCE_EXHAUSTED: no space. Blocking. */
ALX_MUST_USE enum alx_code block_writer_open(struct store *store,
                                             const struct block_writer_options *options,
                                             struct block_writer **out_writer,
                                             struct alx_error *err);
ALX_MUST_USE enum alx_code block_writer_append(struct block_writer *writer, const void *data,
                                               size_t bytes, struct alx_error *err);
/* Read back exactly @bytes of the written data, to move it elsewhere. */
ALX_MUST_USE enum alx_code block_writer_read(struct block_writer *writer, uint64_t offset_bytes,
                                             void *data, size_t bytes, struct alx_error *err);
/* Commit the block and free the writer, even on error. @out_dir (optional) receives its directory,
 * for CommitBlock. */
ALX_MUST_USE enum alx_code block_writer_commit(struct block_writer *writer,
                                               const struct tier_dir **out_dir,
                                               struct alx_error *err);
void block_writer_abort(struct block_writer *writer); /* NULL is a no-op */

/* --- Pinned and unpersisted files --- */

/* Set the master's list of files that must not be evicted. Eviction starts after the first list. */
ALX_MUST_USE enum alx_code store_set_pinned(struct store *store, const int64_t *file_ids,
                                            size_t count, struct alx_error *err);
/* List up to @max unpersisted files to check with the master, least recently listed first, and
 * return the count. Data written here may be the only copy, so it is not evicted until the master
 * confirms that it is persisted. */
size_t store_list_unpersisted(struct store *store, int64_t *out_ids, size_t max);
/* Append the ids (int64_t) of unpersisted files on tmpfs or ramfs. Return false if out of
 * memory. */
struct buf;
ALX_MUST_USE bool store_list_unpersisted_in_memory(struct store *store, struct buf *ids);
void store_set_persisted(struct store *store, const int64_t *file_ids, size_t count);
bool store_is_unpersisted(struct store *store, uint64_t file_id);
/* Mark a replica as unpersisted, because the other replicas may go away and the UFS does not have
 * it. Blocking. NOT_FOUND: the block is no longer cached. */
ALX_MUST_USE enum alx_code store_keep_block(struct store *store, uint64_t block_id,
                                            struct alx_error *err);

/* --- Cluster identity --- */

#define STORE_CLUSTER_ID_BYTES 64u
/* As reported by the leader. */
struct store_cluster {
    const char *id;        /* shorter than STORE_CLUSTER_ID_BYTES, without spaces */
    int64_t namespace_ms;  /* creation time of the namespace; a restore preserves it */
    uint64_t last_version; /* store_last_version() before the block report */
};
/* Record the cluster identity. Call before removing blocks or marking files persisted for this
 * master, every time, since a full disk delays the record. If the namespace changed, drop the
 * cache, move unpersisted files to a sibling of the data folder, and log that. Blocking. */
ALX_MUST_USE enum alx_code store_join(struct store *store, const struct store_cluster *cluster,
                                      struct alx_error *err);
uint64_t store_last_version(const struct store *store);

/* --- Statistics --- */

struct store_usage {
    uint64_t capacity_bytes, used_bytes;
};
unsigned store_tier_count(const struct store *store);
const char *store_tier_alias(const struct store *store, unsigned level);
struct store_usage store_tier_usage(struct store *store, unsigned level);
/* Return the capacity and the used bytes of all tiers. */
struct store_usage store_total_usage(struct store *store);
/* Return all storage directories, including lost ones. Valid until the store is closed. */
const struct tiers *store_tiers(const struct store *store);
bool store_dir_lost(struct store *store, const struct tier_dir *dir);
size_t store_file_count(struct store *store);
size_t store_block_count(struct store *store); /* fully present blocks */
struct reuse_hits store_hits(struct store *store);
/* Count a read for the dataset of a UFS path. @hit: the whole range is cached. No-op without a
 * path, since unpersisted files are always cached. */
void store_count_read(struct store *store, int64_t mount_id, const char *ufs_path, bool hit);
/* Set the datasets; see datasets_set(). A cached file moves to its new part on its next read. Call
 * on every heartbeat, since it also updates the policy metrics. */
ALX_MUST_USE enum alx_code store_set_datasets(struct store *store,
                                              const struct dataset_place *places, size_t count,
                                              struct alx_error *err);
/* Return the number of cache files whose last change a crash would lose. Blocking. */
size_t store_records_pending(struct store *store);
/* Run one round of eviction, index writing and checks. For tests. Blocking. */
void store_run_once(struct store *store);

#endif
