/* The worker's storage directories by tier: their configuration (alluxio.worker.tieredstore.*),
 * health and quota usage. A directory D contains:
 *
 * D/<alluxio.worker.data.folder>/          the data folder
 *   00 ... ff/<file id>.<version>          cache files, by the container id's low byte
 *   00 ... ff/.<file id>.<version>         set aside for manual recovery: record damaged
 *   <alluxio.worker.data.folder.tmp>/      staging files and block files
 *   .index/                                valid pages of the cache files
 *   .cluster                               cluster identity; see store_join.c
 *   .lock                                  held while a worker uses the directory
 * D/<alluxio.worker.data.folder>.shared/   see tier_dir_shared_path()
 * D/<alluxio.worker.data.folder>.<time>/   data folder of an earlier namespace
 *
 * alluxio.worker.data.folder.permissions controls other users' access to the data folder.
 *
 * Thread: the store's lock protects the counters. tiers_open() and tiers_format() run before any
 * thread starts. */
#ifndef ALX_WORKER_TIER_H
#define ALX_WORKER_TIER_H

#include <limits.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/status.h"
#include "common/conf/conf.h"

#define TIER_LEVELS_MAX 8u
#define TIER_DIRS_MAX 64u /* in all tiers */
#define TIER_BUCKETS 256u
#define TIER_NAME_BYTES 64u

struct index;

struct tier_dir {
    unsigned level;
    unsigned position; /* in tiers.dirs */
    char alias[TIER_NAME_BYTES], medium[TIER_NAME_BYTES];
    char root[PATH_MAX]; /* as configured */
    char data[PATH_MAX]; /* root + the data folder */
    char temp[PATH_MAX]; /* data + the folder for temporary files */
    char left[PATH_MAX]; /* data + the folder for recoverable staging files */
    char shared[PATH_MAX];
    _Atomic uint64_t quota_bytes; /* changed under the store's lock */
    bool memory_backed;           /* tmpfs: reads never wait for a disk */
    int lock_fd;

    /* Under the store's lock. */
    uint64_t used_bytes;      /* reserved or filled, until the disk space is released */
    uint64_t leaving_bytes;   /* part of used_bytes: unlinked files still in use */
    uint64_t limit_bytes;     /* the quota, or less if the disk filled up earlier */
    uint64_t transient_bytes; /* part of used_bytes: transient files (store_admit.c) */
    uint64_t idle_bytes;      /* not in used_bytes: idle block files (store_share.c) */
    uint64_t headroom_bytes;  /* headroom for new files; 0 if space was never short */
    uint64_t wanted_bytes;    /* a refused reservation, for the evictor to free */
    uint64_t retry_ms;        /* nothing was evictable; do not retry before this time */
    uint64_t demote_bytes;    /* free space that the mover should reach by demoting */
    bool demote_failed;       /* the mover could not reach it */
    bool lost;                /* failed: no longer read or written */
    uint64_t full_until_ms;   /* the disk was full; accept nothing new before this time */
    struct index *index;      /* set by the store */
    bool index_failed;        /* under the index lock: the index lacks records */
};

struct tier {
    char alias[TIER_NAME_BYTES];
    double high_ratio, low_ratio;
};

struct tiers {
    struct tier levels[TIER_LEVELS_MAX];
    unsigned level_count;
    struct tier_dir *dirs[TIER_DIRS_MAX]; /* ordered by level */
    unsigned dir_count;
};

/* Read the configuration, check that each directory exists (creating it if its parent does) and is
 * writable, then create and lock the data folder. If only some directories fail, they are marked
 * lost and logged at ERROR. Messages name the property and the fix.
 * - INVALID_ARGUMENT: the configuration is inconsistent.
 * - NOT_FOUND, PERMISSION_DENIED, ...: no directory is usable.
 * - ALREADY_EXISTS: another worker uses a directory.
 * - FAILED_PRECONDITION: a directory belongs to another user, who could read and modify the
 * cache. */
ALX_MUST_USE enum alx_code tiers_open(const struct conf *conf, struct tiers *out_tiers,
                                      struct alx_error *err);
/* Run the INVALID_ARGUMENT checks of tiers_open() that need no directory access. */
ALX_MUST_USE enum alx_code tiers_check_conf(const struct conf *conf, struct alx_error *err);
/* Return true if the worker can start without @dir, which failed to open with @code: it is a fault
 * such as a dead disk, and another directory remains. */
bool tiers_can_spare(const struct tiers *tiers, const struct tier_dir *dir, enum alx_code code);
void tiers_close(struct tiers *tiers);

/* Read the current quotas of the directories of @level, in order. INVALID_ARGUMENT: as for
 * tiers_open(). Blocking. */
ALX_MUST_USE enum alx_code tier_read_quotas(const struct conf *conf, unsigned level,
                                            uint64_t out_bytes[TIER_DIRS_MAX],
                                            struct alx_error *err);
/* Drop quotas set by `fsadmin updateConf` that are invalid on this host, with a warning. Call
 * before tiers_open(): a worker that fails to start could not receive corrected ones. */
void tiers_revert_invalid_quotas(struct conf *conf);

/* Remove everything in the data folders (`alluxio formatWorker`). */
ALX_MUST_USE enum alx_code tiers_format(const struct conf *conf, struct alx_error *err);

/* Generate a path for a file that any user's client may open. The name is random and the folder
 * cannot be listed, so only a client given the path can find it. */
void tier_dir_shared_path(const struct tier_dir *dir, char out[PATH_MAX]);

/* Remove everything below @path, but not @path itself. */
ALX_MUST_USE enum alx_code tier_remove_tree(const char *path, struct alx_error *err);

enum tier_allocator { ALLOCATOR_MAX_FREE, ALLOCATOR_ROUND_ROBIN, ALLOCATOR_GREEDY };
enum tier_allocator tier_allocator_parse(const char *name); /* @name is from conf_class() */

/* Choose the directory for a new file, at or below @level_min. Prefer one with @bytes free, then
 * one with @bytes_now free; otherwise return NULL. @cursor is the caller's ROUND_ROBIN state. */
struct tier_dir *tiers_choose(struct tiers *tiers, enum tier_allocator allocator,
                              unsigned level_min, uint64_t bytes_now, uint64_t bytes,
                              uint64_t now_ms, unsigned *cursor);

/* Lower the limit below the current usage, to force eviction. Call when the disk fills before the
 * quota does, because of page rounding or other users of the disk. */
void tier_dir_lower_limit(struct tier_dir *dir);
/* Raise the limit toward the quota as far as @free_bytes, from tier_disk_free_bytes(), allows. */
void tier_dir_raise_limit(struct tier_dir *dir, uint64_t free_bytes);
/* Return the disk space available to any user, or 0 if inodes are short. */
uint64_t tier_disk_free_bytes(const struct tier_dir *dir);
/* Return the disk space available to this process, including the root reserve if it applies. */
uint64_t tier_disk_own_free_bytes(const struct tier_dir *dir);

static inline uint64_t tier_dir_free_bytes(const struct tier_dir *dir)
{
    return dir->used_bytes < dir->limit_bytes ? dir->limit_bytes - dir->used_bytes : 0;
}

#endif
