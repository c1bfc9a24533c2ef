/* The storage directories of this worker, by tier: what alluxio.worker.tieredstore.* says, whether
 * each is there and works, and how much of its quota is taken. A directory D holds
 *   D/<alluxio.worker.data.folder>/                 the data folder
 *     00 ... ff/<file id>.<version>                 cache files, by the low byte of the container
 *     00 ... ff/.<file id>.<version>                set aside for a human: their records were damaged
 *     <alluxio.worker.data.folder.tmp>/             files being written, and block files
 *     .index/                                       which pages of the cache files are valid
 *     .cluster                                      whose files these are: store_join.c
 *     .lock                                         held while a worker uses the directory
 *   D/<alluxio.worker.data.folder>.shared/          see tier_dir_shared_path()
 *   D/<alluxio.worker.data.folder>.<a time>/        such a data folder of a namespace that the master had before
 * Other users get into the data folder only as far as alluxio.worker.data.folder.permissions lets them.
 * Thread: the numbers are the owner's (the store) to lock; tiers_open() and tiers_format() run
 * before there are threads. */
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
    char temp[PATH_MAX]; /* data + the folder of unfinished files */
    char left[PATH_MAX]; /* data + the folder of those that outlive this worker */
    char shared[PATH_MAX];
    _Atomic uint64_t quota_bytes; /* changed under the store's lock */
    bool memory_backed;           /* tmpfs: reading it never waits for a disk */
    int lock_fd;

    /* Under the store's lock. */
    uint64_t used_bytes;    /* reserved or filled, until the disk has it back */
    uint64_t leaving_bytes; /* the part of it that unlinked files hold until their last user ends */
    uint64_t limit_bytes;   /* the quota, or less where the disk was found to hold less */
    uint64_t transient_bytes; /* the part of it that passing files have: store_admit.c */
    uint64_t idle_bytes;      /* no part of it: block files that nobody reads, see store_share.c */
    uint64_t ahead_bytes;     /* kept free for what comes; 0: room was never short */
    uint64_t wanted_bytes;    /* asked for and not free: the reserver makes room */
    uint64_t retry_ms;        /* there was nothing to evict: not again before */
    uint64_t demote_bytes;  /* the mover shall have so much free, by moving files to lower tiers */
    bool demoted_in_vain;   /* it could not */
    bool lost;              /* it failed: nothing more is read from or written to it */
    uint64_t full_until_ms; /* the disk itself was full: take nothing new before */
    struct index *index;    /* set by the store */
    bool index_failed;      /* under the index's lock: records are missing there */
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

/* Read the configuration, see that each directory is there (made when its parent is) and writable,
 * make the data folder, lock it. Where that fails for some of several directories, the others are used, and
 * these are lost (an ERROR line says so). The message names the property and the mend.
 * INVALID_ARGUMENT: the configuration contradicts itself. NOT_FOUND, PERMISSION_DENIED ...: no
 * directory can be used. ALREADY_EXISTS: another worker uses one.
 * FAILED_PRECONDITION: one belongs to another user, who could read and change what is cached. */
ALX_MUST_USE enum alx_code tiers_open(const struct conf *conf, struct tiers *out_tiers,
                                      struct alx_error *err);
/* The INVALID_ARGUMENT errors of tiers_open() that can be found without looking at a directory. */
ALX_MUST_USE enum alx_code tiers_check_conf(const struct conf *conf, struct alx_error *err);
/* @dir failed with @code as it was opened. Is it just out of order, as a dead disk, and is there another? */
bool tiers_can_spare(const struct tiers *tiers, const struct tier_dir *dir, enum alx_code code);
void tiers_close(struct tiers *tiers);

/* What the configuration says now of the directories of @level, in their order. INVALID_ARGUMENT: as of tiers_open().
 * Blocks. */
ALX_MUST_USE enum alx_code tier_read_quotas(const struct conf *conf, unsigned level,
                                            uint64_t out_bytes[TIER_DIRS_MAX],
                                            struct alx_error *err);
/* Before tiers_open(): quotas from `fsadmin updateConf` that are wrong for this host count no more (a WARN line says so).
 * A worker that does not start could not be told better ones. */
void tiers_take_back_wrong_quotas(struct conf *conf);

/* Remove everything in the data folders (`alluxio formatWorker`). */
ALX_MUST_USE enum alx_code tiers_format(const struct conf *conf, struct alx_error *err);

/* A new name into @out (PATH_MAX bytes), for a file that a client of any user opens by path. The
 * folder cannot be listed, and the name is random: only who is told it finds the file. */
void tier_dir_shared_path(const struct tier_dir *dir, char out[PATH_MAX]);

/* Remove what lies below @path, not @path itself. */
ALX_MUST_USE enum alx_code tier_remove_tree(const char *path, struct alx_error *err);

enum tier_allocator { ALLOCATOR_MAX_FREE, ALLOCATOR_ROUND_ROBIN, ALLOCATOR_GREEDY };
enum tier_allocator tier_allocator_parse(const char *name); /* that conf_class() gives */

/* The directory for a new file, at or below @level_min: one where all @bytes fit, else one that has
 * @bytes_now free. NULL when there is none. @cursor: the caller's, for ROUND_ROBIN. */
struct tier_dir *tiers_choose(struct tiers *tiers, enum tier_allocator allocator,
                              unsigned level_min, uint64_t bytes_now, uint64_t bytes,
                              uint64_t now_ms, unsigned *cursor);

/* The disk is full before the quota is: it charges whole pages, and others may use it. Lowers the limit
 * below what the cache holds now, so that something is evicted for what comes. */
void tier_dir_lower_limit(struct tier_dir *dir);
/* Raises the limit again, up to the quota, as far as the disk has room by now. @free_bytes:
 * tier_disk_free_bytes(). */
void tier_dir_raise_limit(struct tier_dir *dir, uint64_t free_bytes);
/* What anybody may still write to the disk under the directory; 0 when it is short of inodes. */
uint64_t tier_disk_free_bytes(const struct tier_dir *dir);
/* What this process may still write: file systems keep some of their room for root. */
uint64_t tier_disk_own_free_bytes(const struct tier_dir *dir);

static inline uint64_t tier_dir_free_bytes(const struct tier_dir *dir)
{
    return dir->used_bytes < dir->limit_bytes ? dir->limit_bytes - dir->used_bytes : 0;
}

#endif
