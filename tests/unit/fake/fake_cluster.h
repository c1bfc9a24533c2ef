/* A minimal in-process master and worker for testing the client library and the FUSE mount. It has
 * an in-memory namespace, cache files and a "UFS" in a temporary directory, gRPC over loopback TCP,
 * and cache handles over a Unix socket. Tests inject faults through struct fake_trouble, where a
 * counter is the number of upcoming requests that the fault affects. */
#ifndef ALX_FAKE_CLUSTER_H
#define ALX_FAKE_CLUSTER_H

#include <stdbool.h>
#include <stdint.h>

#include "common/conf/conf.h"

struct fake_cluster;

struct fake_trouble {
    _Atomic unsigned master_unavailable; /* master calls fail with UNAVAILABLE */
    _Atomic unsigned lose_replies;       /* ... take effect, then fail with UNAVAILABLE */
    _Atomic unsigned master_silent;      /* ... get no reply until they are cancelled */
    _Atomic unsigned removes_abort;      /* Remove calls fail with ABORTED */
    _Atomic bool master_stopped;         /* version requests get no reply */
    _Atomic unsigned list_silent;        /* worker list requests get no reply */
    _Atomic unsigned reads_fail;         /* ReadBlock streams fail with UNAVAILABLE halfway */
    _Atomic unsigned reads_stall;        /* ... hang halfway */
    _Atomic unsigned reads_silent;       /* ... send nothing */
    _Atomic unsigned reads_too_long;     /* ... send one byte more than requested */
    _Atomic unsigned reads_malformed;    /* ... send a malformed ReadResponse halfway */
    _Atomic unsigned chunk_bytes;        /* per ReadBlock message; 0: 256 KiB */
    _Atomic bool worker_full;            /* no free space: RESOURCE_EXHAUSTED */
    _Atomic unsigned blocks_refused;     /* block writes fail for lack of space */
    _Atomic uint64_t refused_at_bytes;   /* one block runs out of space at this size; 0: off */
    _Atomic bool worker_awaited;         /* a worker may still report a block to the master */
    _Atomic bool worker_broken;          /* one of the worker's disks has failed */
    _Atomic uint64_t bytes_written;      /* not a fault: bytes sent to the worker */
    _Atomic unsigned ufs_writes_fail;    /* UFS write streams fail with INTERNAL */
    _Atomic bool handles_stall;          /* CACHE_HANDLE_FETCH blocks while this is set */
    _Atomic bool handles_silent;         /* all cache handle requests block while this is set */
    _Atomic unsigned open_aborts;        /* CACHE_HANDLE_OPEN fails with ABORTED */
    _Atomic unsigned open_expires;       /* ... with DEADLINE_EXCEEDED */
    _Atomic bool worker_started;         /* the worker just started and has no id yet */
    _Atomic unsigned commit_probes; /* CACHE_HANDLE_COMMIT waits for this many liveness probes. */
    _Atomic unsigned commits_fail;  /* CACHE_HANDLE_COMMIT fails with INTERNAL */
    _Atomic bool no_delegations;    /* the master grants no delegations */
    _Atomic unsigned delegation_ms; /* duration of a delegation; 0: 200 */
    /* Called once, before the master's next metadata sync of a file. */
    void (*_Atomic before_metadata_sync)(void);
};

struct fake_options {
    bool no_handle;           /* the worker is on another host: gRPC only */
    bool second_worker;       /* a second worker at 127.0.0.2 has the same data */
    bool one_copy;            /* ... but the master reports only one replica */
    unsigned masters;         /* 0: one. The last master is the primary */
    bool first_is_full;       /* the master reports the first worker as full */
    uint64_t block_bytes;     /* default for new files; 0: 64 MiB */
    const char *const *extra; /* "key=value" for the clients, NULL-terminated; may be NULL */
};

/* Start the cluster. Aborts the test program on failure. */
struct fake_cluster *fake_cluster_start(const struct fake_options *options);
void fake_cluster_stop(struct fake_cluster *cluster);

/* Return a client configuration. It is freed with the cluster. */
struct conf *fake_cluster_conf(struct fake_cluster *cluster);
/* Return the same configuration as "key=value" strings, for a separate process. They live as long
 * as the cluster. */
const char *const *fake_cluster_overrides(struct fake_cluster *cluster, size_t *out_count);
/* Return the cluster's temporary directory. */
const char *fake_cluster_directory(const struct fake_cluster *cluster);
struct fake_trouble *fake_cluster_trouble(struct fake_cluster *cluster);

/* Add a persisted, uncached file with @length bytes of fake_byte(seed, i). */
void fake_cluster_add_file(struct fake_cluster *cluster, const char *path, uint64_t length,
                           unsigned seed);
void fake_cluster_add_directory(struct fake_cluster *cluster, const char *path);
/* Simulate a rewrite by another client, which gives the file a new id. If the file was still being
 * written, this counts as an append. */
void fake_cluster_rewrite(struct fake_cluster *cluster, const char *path, uint64_t length,
                          unsigned seed);
/* Notify the client of the rewrite, and wait for its acknowledgement. */
void fake_cluster_notify_rewritten(struct fake_cluster *cluster, const char *path);
/* Wait up to a minute for the client to get its first WatchChanges reply. Until then it does not
 * trust its metadata cache. */
void fake_cluster_await_watcher(struct fake_cluster *cluster);
/* Change the file's data and length in the UFS. The namespace sees this at the next metadata
 * sync. */
void fake_cluster_change_ufs(struct fake_cluster *cluster, const char *path, uint64_t length,
                             unsigned seed);
/* Persist a file that was written only to the cache, and evict it. */
void fake_cluster_persist(struct fake_cluster *cluster, const char *path);
/* Delete the file from the UFS. The namespace sees this at the next metadata sync. */
void fake_cluster_lose_ufs(struct fake_cluster *cluster, const char *path);
uint8_t fake_byte(unsigned seed, uint64_t index);
/* Fill @data with the bytes [offset, offset + length) of the pattern for @seed. */
void fake_fill(uint8_t *data, size_t length, uint64_t offset, unsigned seed);
/* Return the index at which @data first differs from the pattern, or @length if it matches. */
size_t fake_difference(const uint8_t *data, size_t length, uint64_t offset, unsigned seed);

/* Simulate a worker crash and restart, which drops its cache handles and streams. @meanwhile runs
 * while the worker is down; it may be NULL. */
void fake_cluster_restart_worker(struct fake_cluster *cluster, void (*meanwhile)(void));
/* Reply with success to the held calls, which must be changes, without performing them. */
void fake_cluster_reply_to_held_calls(struct fake_cluster *cluster);
/* Evict the file by unlinking its cache file. */
void fake_cluster_evict(struct fake_cluster *cluster, const char *path);

struct fake_counts {
    unsigned calls; /* all calls to the master */
    unsigned creates, commits, completes, removes;
    unsigned makes;               /* MakeFile calls; complete files also count in @commits */
    unsigned operations_repeated; /* calls with an operation id that was seen before */
    unsigned reads_uncached;      /* the @reads that bypass the cache */
    unsigned cache_handle_opens, cache_handle_fetches, reads, handles_open, read_again;
    unsigned cache_handle_misses;               /* the @cache_handle_opens of uncached files */
    unsigned prefetch_requests, prefetch_files; /* CACHE_HANDLE_PREFETCH */
    unsigned many_requests;                     /* CACHE_HANDLE_OPEN_MANY */
    unsigned synced;                            /* CACHE_HANDLE_COMMIT with CACHE_HANDLE_SYNC */
    char attributes[160];                       /* set by the last SetAttribute: "pinned=1 " */
};
struct fake_counts fake_cluster_counts(struct fake_cluster *cluster);
/* Return a malloc()ed copy of the file's data, or NULL if the file is missing or incomplete. */
uint8_t *fake_cluster_content(struct fake_cluster *cluster, const char *path, uint64_t *out_length);

#endif
