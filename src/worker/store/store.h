/* The cache: one sparse file for each cached file, block i of it at offset i x block size, and a
 * presence map of pages with a CRC32C each.
 *
 * A page is absent, unverified (found in the index after a restart; its checksum was not compared
 * in this life) or ready. Whoever fills, verifies or clears pages first claims them: one claim
 * covers a page at a time, others wait for it. Bytes of one cache file are always of one version
 * of its file: when that changes, the cache file is detached (unlinked; readers keep it until they
 * are done) and a new one begins.
 *
 * Eviction runs on the store's own thread. It never touches a file in use; a leased file, or one
 * that somebody may read without a lease (inherited from an earlier life of the worker, or opened
 * while it was written), is only ever unlinked, never punched.
 *
 * Thread: any. One lock, held for memory work alone; functions marked "blocks" do file I/O. */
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

/* Told of blocks that became wholly present, or stopped being so. Runs under the store's lock:
 * note it and return. */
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

/* INVALID_ARGUMENT: store_open() would refuse these settings. Touches no directory. */
ALX_MUST_USE enum alx_code store_check_conf(const struct conf *conf, struct alx_error *err);
/* Opens the directories, adopts what their indexes list, removes other files, starts the thread.
 * Errors are sentences for the operator. Blocks. */
ALX_MUST_USE enum alx_code store_open(const struct store_options *options, struct store **out_store,
                                      struct alx_error *err);
/* Nobody may use a file any more. Writes the index. NULL is a no-op. */
void store_close(struct store *store);
/* Take the quotas that the configuration has by now. What is beyond a lower one moves down or is evicted soon; what may
 * not be evicted, and finds no room elsewhere, stays. A tier whose quotas are wrong keeps its old ones (a WARN line says
 * why). Blocks. */
void store_follow_quotas(struct store *store);

/* --- Files --- */

#define STORE_LENGTH_UNKNOWN UINT64_MAX /* being written */

/* What an asker knows of a file. */
struct file_facts {
    uint64_t file_id;
    uint64_t length_bytes; /* or STORE_LENGTH_UNKNOWN */
    uint64_t block_size_bytes;
    /* Where it lies in its UFS, as the wire carries it: tells whose reads are counted. NULL: not known. */
    const char *ufs_path;
    int64_t mount_id;
};

/* A use of the cache file, or NULL when there is none. Ended by store_put(). Until then it is not
 * evicted, and its descriptor stays open. */
struct cache_file *store_get(struct store *store, uint64_t file_id);
/* The same, but never NULL: a file is made when there is none, or when the one there contradicts @facts
 * (it is detached). Touches no disk.
 * RESOURCE_EXHAUSTED: no memory, or the file has more pages than are ever cached. */
ALX_MUST_USE enum alx_code store_obtain(struct store *store, const struct file_facts *facts,
                                        struct cache_file **out_file, struct alx_error *err);
/* Could bytes cached under @file belong to the file of @facts? */
bool store_matches(struct cache_file *file, const struct file_facts *facts);
void store_ref(struct cache_file *file); /* one more use */
/* Somebody wants it to be cached, not only to read it: something else goes for it, if need be. */
void store_want(struct cache_file *file);
/* It is to be a copy of what another worker has. It goes before all that only this one has. No-op where it stays
 * already. */
void store_double(struct cache_file *file);
void store_put(struct cache_file *file); /* NULL is a no-op */

/* What a cache file is at the moment. */
struct cache_facts {
    uint64_t file_id, block_size_bytes; /* fixed for life, as is the next */
    uint32_t page_bytes, page_count;
    uint64_t length_bytes; /* as far as it is known by now */
    uint64_t used_bytes;   /* of its directory */
    bool whole;            /* the length is final and every page there */
    bool complete;         /* and ready */
    bool detached;
    bool transient;             /* it goes when nobody uses it and its room is needed */
    const struct tier_dir *dir; /* NULL: none chosen yet */
    int fd;                     /* as cache_file_fd(); -1: it is not open */
    /* Is it known which UFS version the bytes are of? Not before the first of them comes, and not
     * when they were written here. */
    enum identity_state { IDENTITY_KNOWN, IDENTITY_OF_NOTHING, IDENTITY_OF_WRITTEN } identity_state;
    struct record_identity identity;
};
struct cache_facts cache_file_facts(struct cache_file *file);
/* Bytes of a file's page or block number @index; fewer at the end of the file, 0 past it. */
static inline uint64_t piece_length(uint64_t length_bytes, uint64_t piece_bytes, uint64_t index)
{
    uint64_t offset = index * piece_bytes;
    uint64_t left = offset < length_bytes ? length_bytes - offset : 0;

    return left < piece_bytes ? left : piece_bytes;
}

/* The descriptor for reading; valid during the use. Blocks. */
ALX_MUST_USE enum alx_code cache_file_fd(struct cache_file *file, int *out_fd,
                                         struct alx_error *err);
/* Reading that descriptor failed; @error is the errno. Where its storage directory is to blame, that is given up, and
 * the file is detached, unless no UFS has it. */
void store_read_failed(struct cache_file *file, int error);
/* Make the (sparse) file on the disk, so that it can be leased before it has pages. Blocks.
 * RESOURCE_EXHAUSTED: no directory has room. */
ALX_MUST_USE enum alx_code cache_file_materialize(struct cache_file *file, struct alx_error *err);

/* Compares the version of the UFS file with that of the cached bytes. OK: they are the same; while
 * nothing is cached, @identity is taken over. ABORTED: they differ, and the cache file is detached.
 * ABORTED (ESTALE): they are the same, but the cache file was evicted or removed meanwhile. */
ALX_MUST_USE enum alx_code store_check_identity(struct cache_file *file,
                                                const struct record_identity *identity,
                                                struct alx_error *err);
/* From now on the UFS has the same content as @identity: it was written there, or its file got another
 * name or mode. */
void store_set_identity(struct cache_file *file, const struct record_identity *identity);

/* Unlink and forget; uses and leases go on with what they hold. Harmless when repeated. A file that no UFS has stays on
 * the disk, under a hidden name. */
void store_detach(struct cache_file *file, const char *reason);
/* The same of what nobody wants any more: its writer hears that it failed, or the master has removed it. */
void store_discard(struct cache_file *file, const char *reason);

/* A lease: like a use, but the file may be unlinked. While it lives the presence map is kept. When the file is among the
 * next to be evicted, it counts as departed (store_departures_fd()): who does not read it gives his lease back then. */
void store_open_handle(struct cache_file *file);
void store_unlease(struct cache_file *file); /* the use it was taken through may be over */
/* Descriptor of the presence map, read-only, owned by the file, valid while leased; the length
 * must be known. Blocks. */
ALX_MUST_USE enum alx_code store_handle_map(struct cache_file *file, int *out_fd,
                                            struct alx_error *err);
/* The fast way to open a cached file: looks it up, checks and leases it under one lock. NULL unless
 * it is complete, matches @facts, and has its descriptor open or lies in memory. */
struct cache_file *store_open_complete_handle(struct store *store, const struct file_facts *facts,
                                              int *out_fd);

/* The caller is about to fetch the file for a reader who is still to come. That counts as its read, and the first lease
 * does not: else it would seem to be read twice. Nothing changes where somebody has begun with it already. */
void store_foresee(struct cache_file *file);
/* After a lease. True: it was that first one. */
bool store_take_foreseen(struct cache_file *file);

/* It was read by a descriptor of an earlier lease. False: nothing is cached of it, since a storage directory has
 * failed, perhaps. */
bool store_note_read(struct store *store, uint64_t file_id);
/* For other processes: departures_map(). It stays the store's. */
int store_departures_fd(const struct store *store);

/* --- Pages --- */

enum page_state { PAGE_ABSENT, PAGE_UNVERIFIED, PAGE_READY };

enum page_state store_page_state(struct cache_file *file, uint32_t page);
/* Bytes from @offset that are ready, at most @max_bytes; also an access for the eviction order. */
uint64_t store_ready_bytes(struct cache_file *file, uint64_t offset_bytes, uint64_t max_bytes);
/* First page of [first, first + count) that is not ready; first + count when all are. */
uint32_t store_first_not_ready(struct cache_file *file, uint32_t first, uint32_t count);

struct page_claim {
    struct cache_file *file; /* holds a use of it */
    uint32_t first, count;
    struct list_node link, waiters; /* private */
    bool checks;                    /* private: nothing is written to the file for it */
};
/* Runs once, on the thread that ended the wait, without locks. @error NULL: look again. */
struct page_waiter {
    void (*done)(struct page_waiter *waiter, const struct alx_error *error);
    uint32_t page; /* private from here */
    struct list_node link;
};

/* Claim pages from @first on, at most @count_max, as long as they are in @state and unclaimed.
 * False: already the first is not. */
ALX_MUST_USE bool store_claim(struct cache_file *file, enum page_state state, uint32_t first,
                              uint32_t count_max, struct page_claim *claim);
/* @error NULL: whoever still waits looks again; else the waiters fail with it. */
void store_claim_end(struct page_claim *claim, const struct alx_error *error);
/* Wait for a claimed page. False when nobody claims it: look again. */
ALX_MUST_USE bool store_wait(struct cache_file *file, uint32_t page, struct page_waiter *waiter);

/* Room for absent pages of a claim, all or nothing; given back by store_unreserve() for those not
 * committed. RESOURCE_EXHAUSTED: none now (the evictor was told), or what is cached is worth more. */
ALX_MUST_USE enum alx_code store_reserve(struct cache_file *file, uint64_t bytes,
                                         struct alx_error *err);
void store_unreserve(struct cache_file *file, uint64_t bytes);
/* Somebody has read a block that is not here. */
struct store_ask {
    uint64_t block_id, bytes;
    bool elsewhere;       /* another worker has it */
    const char *ufs_path; /* as in struct file_facts */
    int64_t mount_id;
};
/* Is it worth a place? Ask once for each read: what is read often is. */
enum store_place {
    PLACE_NONE,
    PLACE_DOUBLED, /* as long as the room is not needed for what nobody has: store_double() */
    PLACE_OWN,
};
enum store_place store_admits(struct store *store, const struct store_ask *ask);
/* Is there so much room that a file which nobody asked for yet can be cached without anything being
 * evicted for it? */
bool store_has_spare(struct store *store, uint64_t bytes);
/* Write a claimed, reserved page and make it ready; @bytes is its whole length. Blocks. */
ALX_MUST_USE enum alx_code store_write_page(struct page_claim *claim, uint32_t page,
                                            const void *data, size_t bytes, struct alx_error *err);
/* The claimed, reserved pages in pieces, from a thread that must not block. What the sink took is seen by
 * nobody before store_keep_poured(). NULL: this cache lies on a disk, which would keep the thread waiting, or
 * somebody may read these pages already; collect them and write them with store_write_page(). Blocks. */
struct page_pour;
struct page_pour *store_pour_new(struct page_claim *claim);
struct sink *
store_pour_sink(struct page_pour *pour); /* its bytes begin at the claim's first page */
/* Nothing more comes. An error: why the sink took no more, or could not keep what it took. */
ALX_MUST_USE enum alx_code store_pour_end(struct page_pour *pour, struct alx_error *err);
/* After that: make a page ready that has come whole. All of them, or none. */
void store_keep_poured(struct page_pour *pour, uint32_t page);
void store_pour_free(struct page_pour *pour); /* before the claim ends; NULL is a no-op */
/* Compare the checksums of claimed unverified pages: each becomes ready or absent. Blocks. */
ALX_MUST_USE enum alx_code store_verify(struct page_claim *claim, struct alx_error *err);

/* --- Damage --- */

/* A walk over all that is cached, round and round. It begins at @from (0 to 1) of it, and in each file there. So who
 * begins somewhere else each time gets to all, however seldom he ends a round. */
struct scrub {
    double from;
    bool begun; /* private, as what follows */
    size_t slot;
    uint64_t file_id;
    uint32_t page, left;
};
struct scrubbed {
    uint64_t bytes; /* that were read */
    bool round;     /* the last file was there, and the first one is next */
    struct cache_file
        *damaged;       /* NULL, or a use of it for the caller: this page was not as it had been */
    uint32_t page, crc; /* what it was */
};
/* Are these bytes, read from the file, what they were, or a program's that has the file open to write? Only whole pages
 * can tell. False: that page is unverified now. */
bool store_is_intact(struct cache_file *file, uint64_t offset_bytes, const void *data,
                     size_t bytes);
/* How many were damaged since the store was opened of files that no UFS has. The observer has heard of their blocks. */
uint64_t store_damaged_pages(const struct store *store);
/* Compare what is next, a MiB or so, with its checksums. A page that is wrong is absent then. Blocks. */
void store_scrub(struct store *store, struct scrub *scrub, struct scrubbed *out);

/* --- Blocks --- */

bool store_has_block(struct store *store, uint64_t block_id);
/* The same; and if it is here, it stays, as by store_want(). */
bool store_want_block(struct store *store, uint64_t block_id);
/* The observer hears of a block that was written here. For when the master knows it: till then nobody does. */
void store_tell_block(struct store *store, uint64_t block_id);

/* Wait until nobody uses the file, at most @wait_ms. Most users are done soon, and then a block can be
 * removed without the rest of its file, or the file be moved. Leases are not waited for. Blocks. */
void store_wait_unused(struct store *store, uint64_t file_id, uint64_t wait_ms);
/* Remove a block; absent is OK. A file that somebody holds can only be removed whole. That is done
 * when the UFS has the file, or when its other blocks are to go as well: @also (may be NULL) has
 * their ids, with any value that is not NULL. UNAVAILABLE: the block is in use, or blocks that exist
 * nowhere else would be lost; ask again later. */
ALX_MUST_USE enum alx_code store_remove_block(struct store *store, uint64_t block_id,
                                              const struct map *also, struct alx_error *err);
/* Drop everything that a UFS has, pinned files too. How many files stayed, since none has them? */
size_t store_free_all(struct store *store);

/* False: no more of them. */
typedef bool (*store_block_fn)(void *context, uint64_t block_id, const struct tier_dir *dir);
/* Every wholly present block; under the lock: note it and return. */
void store_for_each_block(struct store *store, store_block_fn visit, void *context);

/* Move a whole file to a directory of this medium (MoveBlock), or without one up to the top tier, unless no UFS has it.
 * A pinned one stays on that medium, and room is made there for the next try. Blocks.
 * NOT_FOUND: no such medium here, or nothing cached. UNAVAILABLE: in use, or no room. */
ALX_MUST_USE enum alx_code store_move(struct store *store, uint64_t file_id, const char *medium,
                                      struct alx_error *err);

/* --- Blocks by path --- */

/* A file that begins with a block, under a name that a client of any user can open for reading
 * (tier_dir_shared_path()). All zero when it is closed. */
struct block_share {
    char path[PATH_MAX];
    struct cache_file *leased; /* private, as the next */
    struct block_file *copy;
};
/* All pages of the block are ready. It stays as it is until the share is closed; the use of @file need not last. All
 * blocks but the first are copied for that, unless they were before: a copy that takes longer than @wait_ms is made for
 * later readers. Nothing is evicted to make one. After any error the block can still be read from @file. Blocks. */
ALX_MUST_USE enum alx_code block_share_open(struct cache_file *file, uint32_t sequence,
                                            uint32_t wait_ms, struct block_share *share,
                                            struct alx_error *err);
void block_share_close(struct block_share *share); /* no-op for a closed one */
/* Of such copies that nobody reads now. Their room counts as free. */
uint64_t store_idle_bytes(struct store *store);

/* --- Writing --- */

/* What is written is not told to the observer: the writer commits it at the master, which must
 * know a block before it hears of a replica.
 *
 * A file of its own, outside the cache until it is committed: for a program on this host that
 * writes it itself. */
struct staging_file;

struct staging_options {
    uint64_t id; /* file id, or block id: two at once of one id are refused */
    uint64_t reserve_bytes;
    uint64_t expected_bytes; /* it is begun in a directory that can hold so much; 0: not known */
    uint32_t timeout_ms;     /* how long to wait for room */
    const char *medium;      /* NULL or "": any */
    bool shared;             /* the client opens it by path, as itself */
    /* Should this worker end, the file stays for the next one, which store_take_left() tells this. Letters, digits,
     * dots. NULL: it goes. */
    const char *note;
};
#define STAGING_NOTE_BYTES 128u

/* RESOURCE_EXHAUSTED: no room. ALREADY_EXISTS: one of that id is being written. Blocks. */
ALX_MUST_USE enum alx_code staging_create(struct store *store,
                                          const struct staging_options *options,
                                          struct staging_file **out_staging, struct alx_error *err);
int staging_fd(const struct staging_file *staging_file); /* read-write */
const char *staging_path(const struct staging_file *staging_file);
/* Tell the observer of files that have been written for a second by now: as having the block
 * ID_SEQUENCE_WRITER, until their end. */
void store_tell_writing(struct store *store);
/* A descriptor for reading, the caller's, of what is being written as @id. NOT_FOUND: nothing is. */
ALX_MUST_USE enum alx_code staging_open_incomplete(struct store *store, uint64_t id, int *out_fd,
                                                   struct alx_error *err);
/* Would it be larger than its directory's quota with so much more? */
bool staging_outgrows(const struct staging_file *staging_file, uint64_t more_bytes);
/* As staging_reserve(), for one that does: it is copied to a larger directory. staging_fd() is of that copy afterwards,
 * and what is written by an older descriptor is no part of the file. On an error nothing has changed. */
ALX_MUST_USE enum alx_code staging_move(struct staging_file *staging_file, uint64_t more_bytes,
                                        uint32_t timeout_ms, struct alx_error *err);
/* RESOURCE_EXHAUSTED: no room within @timeout_ms; at once where it outgrows its directory. Blocks. */
ALX_MUST_USE enum alx_code staging_reserve(struct staging_file *staging_file, uint64_t more_bytes,
                                           uint32_t timeout_ms, struct alx_error *err);
void staging_abort(struct staging_file *staging_file); /* NULL is a no-op */
/* The same, but what has a note stays for the next worker. */
void staging_leave(struct staging_file *staging_file);
/* It has another note from now on, and is on the disk with all that was written so far. Blocks. */
ALX_MUST_USE enum alx_code staging_keep(struct staging_file *staging_file, const char *note,
                                        struct alx_error *err);
/* What a program was writing when the worker before this one ended, as staging_create() gave it; its id is @out_id. The
 * program may still be writing. NULL: there is no other one. What nobody takes stays for the next worker. */
struct staging_file *store_take_left(struct store *store, uint64_t *out_id,
                                     char out_note[STAGING_NOTE_BYTES]);
/* The one of that id. NULL: there is none, or it was taken. */
struct staging_file *store_take_left_of(struct store *store, uint64_t id,
                                        char out_note[STAGING_NOTE_BYTES]);
/* Back to the others, the last to be taken. Without a note it goes. */
void store_put_left(struct staging_file *staging_file);
/* Its program goes on writing, as if this worker had made the file. On an error nothing has changed. ALREADY_EXISTS:
 * one of that id is being written. */
ALX_MUST_USE enum alx_code staging_resume(struct staging_file *staging_file, struct alx_error *err);
/* To be called before anything else is done with that one: there may be more of them than descriptors. No-op for
 * others. Blocks. */
ALX_MUST_USE enum alx_code staging_open(struct staging_file *staging_file, struct alx_error *err);
/* Does another process, or the kernel for one, still have it open? @unsure where its file system cannot tell. Blocks;
 * staging_fd() is another one afterwards. */
bool staging_is_held(struct staging_file *staging_file, bool unsure);
/* The private file has a hole where the content of the cached file @old shall be. Give it that without
 * copying it: what follows the hole is put behind @old's bytes on the disk, which both files have in
 * common from then on. staging_fd() is another one afterwards. FAILED_PRECONDITION, RESOURCE_EXHAUSTED:
 * nothing has changed. Blocks. */
ALX_MUST_USE enum alx_code staging_continue(struct staging_file *staging_file,
                                            const struct file_facts *old, struct alx_error *err);

struct staging_commit {
    /* Of the file. Its length may be unknown: that of the private file. What a program writes behind it meanwhile
     * stays in the private file's inode, but is no part of the cached one. */
    struct file_facts facts;
    bool sync;        /* on the disk before it returns */
    bool unpersisted; /* the UFS has it not: never evict, until store_set_saved() */
    /* The master may not know the file yet, and would have its blocks removed. So the observer does
     * not hear of them before store_tell(). */
    bool withhold;
    uint32_t timeout_ms; /* how long to wait for room, where it needs more than was reserved */
};
/* The whole file is there: it becomes the cache file. Takes @staging_file, also on errors. @out_file
 * (may be NULL): a use of it. FAILED_PRECONDITION: it is shorter than @facts say. ALREADY_EXISTS.
 * RESOURCE_EXHAUSTED: it grew beyond what there is room for. One that has outgrown its directory is moved first
 * (staging_move()). Blocks. */
ALX_MUST_USE enum alx_code staging_commit_file(struct staging_file *staging_file,
                                               const struct staging_commit *commit,
                                               struct cache_file **out_file, struct alx_error *err);
/* The observer hears now of the blocks of a file committed with @withhold. Harmless for others. */
void store_tell(struct cache_file *file);
/* The private file is one block of a file. @facts' length is not looked at. */
ALX_MUST_USE enum alx_code staging_commit_block(struct staging_file *staging_file,
                                                uint64_t block_id,
                                                const struct staging_commit *commit,
                                                uint64_t *out_length_bytes, struct alx_error *err);

/* A block written through this process, straight into its place in the cache file. */
struct block_writer;

struct block_writer_options {
    struct file_facts facts; /* length unknown */
    uint32_t sequence;
    uint64_t reserve_bytes;
    /* A block up to this long takes only what is written; 0: none does. */
    uint64_t reserve_after_bytes;
    uint32_t timeout_ms; /* each time room is needed */
    const char *medium;
    bool sync;    /* on the disk before the commit returns */
    bool copy;    /* others have the block, too, and the master knows it: the observer is told */
    bool doubled; /* nobody asked for this copy: see store_double() */
};
/* ALREADY_EXISTS: the block is here or being written. RESOURCE_EXHAUSTED: no room. Blocks. */
ALX_MUST_USE enum alx_code block_writer_open(struct store *store,
                                             const struct block_writer_options *options,
                                             struct block_writer **out_writer,
                                             struct alx_error *err);
ALX_MUST_USE enum alx_code block_writer_append(struct block_writer *writer, const void *data,
                                               size_t bytes, struct alx_error *err);
/* What was written so far (to move it elsewhere): exactly @bytes at @offset. */
ALX_MUST_USE enum alx_code block_writer_read(struct block_writer *writer, uint64_t offset_bytes,
                                             void *data, size_t bytes, struct alx_error *err);
/* Frees the writer, also on errors. @out_dir (may be NULL): where it lies, for CommitBlock. */
ALX_MUST_USE enum alx_code block_writer_commit(struct block_writer *writer,
                                               const struct tier_dir **out_dir,
                                               struct alx_error *err);
void block_writer_abort(struct block_writer *writer); /* NULL is a no-op */

/* --- What is never evicted --- */

/* The master's list: these files are never evicted. Before the first list no file is. */
ALX_MUST_USE enum alx_code store_set_pinned(struct store *store, const int64_t *file_ids,
                                            size_t count, struct alx_error *err);
/* What was written here is never evicted either, until the master has said that the UFS has it: nobody
 * else may. These are the ids to ask about, at most @max; those that were not asked for longest come
 * first. Returns how many. */
size_t store_list_unpersisted(struct store *store, int64_t *out_ids, size_t max);
/* Append to @ids (int64_t) all such files that lie on a tmpfs or ramfs. False: out of memory. */
struct buf;
ALX_MUST_USE bool store_list_unpersisted_in_memory(struct store *store, struct buf *ids);
void store_set_saved(struct store *store, const int64_t *file_ids, size_t count);
bool store_is_unpersisted(struct store *store, uint64_t file_id);
/* Treat a copy of what others have as if it had been written here: they may go, and no UFS has it. Blocks.
 * NOT_FOUND: the block is not here any more. */
ALX_MUST_USE enum alx_code store_keep_block(struct store *store, uint64_t block_id,
                                            struct alx_error *err);

/* --- Whose files these are --- */

#define STORE_CLUSTER_ID_BYTES 64u
/* As its leading master says. */
struct store_cluster {
    const char *id;        /* shorter than STORE_CLUSTER_ID_BYTES, without spaces */
    int64_t namespace_ms;  /* when its namespace was made; a restored one is the same */
    uint64_t last_version; /* store_last_version() of before it was told what is here */
};
/* To be told before anything is removed for this master, or saved; and again each time, since a full disk notes it
 * later. Where its namespace is another one than before, all that was cached goes; what no UFS has goes to a folder
 * beside the data folder, and the log says so. Blocks. */
ALX_MUST_USE enum alx_code store_join(struct store *store, const struct store_cluster *cluster,
                                      struct alx_error *err);
uint64_t store_last_version(const struct store *store);

/* --- Numbers --- */

struct store_usage {
    uint64_t capacity_bytes, used_bytes;
};
unsigned store_tier_count(const struct store *store);
const char *store_tier_alias(const struct store *store, unsigned level);
struct store_usage store_tier_usage(struct store *store, unsigned level);
/* Storage directories, lost ones too; stay while the store does. */
const struct tiers *store_tiers(const struct store *store);
bool store_dir_lost(struct store *store, const struct tier_dir *dir);
size_t store_file_count(struct store *store);
size_t store_block_count(struct store *store); /* wholly present */
struct reuse_hits store_hits(struct store *store);
/* Somebody began to read what lies there; @hit: all that he asks for is cached. Counted for its dataset; without a path
 * nowhere: what no UFS has is always cached. */
void store_count_read(struct store *store, int64_t mount_id, const char *ufs_path, bool hit);
/* The paths below which reads are counted apart, and those with a percent or a policy, as datasets_set().
 * What is cached already belongs to its part from the next read on. To be called with each heartbeat: it also renews
 * the metrics of which policy is in force. */
ALX_MUST_USE enum alx_code store_set_datasets(struct store *store,
                                              const struct dataset_place *places, size_t count,
                                              struct alx_error *err);
/* Cache files whose last change a crash would forget. Blocks. */
size_t store_records_pending(struct store *store);
/* One round of eviction, index writing and checking now, for tests. Blocks. */
void store_run_once(struct store *store);

#endif
