/* A master and a worker in this process, just enough of them to drive the client library and the
 * mount: a namespace in memory, cache files and a "UFS" in a temporary directory, gRPC over loopback
 * TCP, leases over a Unix socket. What a test wants to go wrong it sets in `trouble`. */
#ifndef ALX_FAKE_CLUSTER_H
#define ALX_FAKE_CLUSTER_H

#include <stdbool.h>
#include <stdint.h>

#include "common/conf/conf.h"

struct fake_cluster;

struct fake_trouble {
    _Atomic unsigned master_unavailable; /* so many calls to come are answered UNAVAILABLE */
    _Atomic unsigned lose_answers;       /* ... do their work, then answer UNAVAILABLE */
    _Atomic unsigned master_silent;      /* ... get no answer until they are cancelled */
    _Atomic unsigned removes_abort;      /* so many Remove calls are ABORTED */
    _Atomic bool master_stopped;         /* nor does the question for its version */
    _Atomic unsigned list_silent;      /* so many questions for the workers get no answer either */
    _Atomic unsigned reads_fail;       /* ReadBlock streams end with UNAVAILABLE halfway */
    _Atomic unsigned reads_stall;      /* ... say no more halfway */
    _Atomic unsigned reads_silent;     /* ... say nothing */
    _Atomic unsigned reads_too_long;   /* ... send a byte more than was asked for */
    _Atomic unsigned reads_malformed;  /* ... send what is no ReadResponse halfway */
    _Atomic unsigned chunk_bytes;      /* in one message of ReadBlock; 0: 256 KiB */
    _Atomic bool worker_full;          /* no room: RESOURCE_EXHAUSTED */
    _Atomic unsigned blocks_refused;   /* so many blocks that are sent to it find no room */
    _Atomic uint64_t refused_at_bytes; /* one block finds no room when it has so many; 0: none */
    _Atomic bool worker_old; /* it does not know CACHE_HANDLE_READ_AGAIN and CACHE_HANDLE_KEEP */
    _Atomic bool worker_awaited;    /* the master cannot tell whether one will come with a block */
    _Atomic bool worker_broken;     /* one of its disks failed */
    _Atomic uint64_t bytes_written; /* no trouble: how many were sent to it */
    _Atomic unsigned ufs_writes_fail; /* so many streams to the UFS end with INTERNAL */
    _Atomic bool handles_stall;       /* CACHE_HANDLE_FETCH waits until this is false again */
    _Atomic bool handles_silent;      /* every request on the lease socket does */
    _Atomic unsigned open_aborts;     /* so many LEASE_OPENs are ABORTED */
    _Atomic unsigned open_expires;    /* ... are DEADLINE_EXCEEDED */
    _Atomic bool worker_started;      /* just now: it does not know its id */
    _Atomic unsigned commit_probes;   /* CACHE_HANDLE_COMMIT waits for so many liveness probes */
    _Atomic unsigned commits_fail;    /* so many LEASE_COMMITs are INTERNAL */
    _Atomic bool lends_nothing;       /* directories stay the master's */
    _Atomic unsigned lent_ms;         /* a directory is lent for so long; 0: 250 */
    /* Runs once, when the master is asked to compare a file with the UFS. */
    void (*_Atomic before_comparing)(void);
};

struct fake_options {
    bool no_handle;           /* the worker is on another host: gRPC only */
    bool second_worker;       /* another one, at 127.0.0.2, has the same */
    bool one_copy;            /* but the master does not say so */
    unsigned masters;         /* 0: one. Of several the last is the primary */
    bool first_is_full;       /* as the master says of the other one */
    uint64_t block_bytes;     /* of new files by default; 0: 64 MiB */
    const char *const *extra; /* "key=value" for the clients, NULL-terminated; may be NULL */
};

/* Stops the test program when it cannot be started. */
struct fake_cluster *fake_cluster_start(const struct fake_options *options);
void fake_cluster_stop(struct fake_cluster *cluster);

/* A configuration of a client of it; freed with the cluster. */
struct conf *fake_cluster_conf(struct fake_cluster *cluster);
/* The same as "key=value" texts, for a program of its own; they live as long as the cluster. */
const char *const *fake_cluster_overrides(struct fake_cluster *cluster, size_t *out_count);
/* Where its files lie. */
const char *fake_cluster_directory(const struct fake_cluster *cluster);
struct fake_trouble *fake_cluster_trouble(struct fake_cluster *cluster);

/* A persisted file with @length bytes of fake_byte(seed, i), not cached. */
void fake_cluster_add_file(struct fake_cluster *cluster, const char *path, uint64_t length,
                           unsigned seed);
void fake_cluster_add_directory(struct fake_cluster *cluster, const char *path);
/* Another client gives the file another content: it gets another id. If it was being written, this was appended. */
void fake_cluster_rewrite(struct fake_cluster *cluster, const char *path, uint64_t length,
                          unsigned seed);
/* ... and the client hears of it. Returns when it has dealt with that. */
void fake_cluster_tell_rewritten(struct fake_cluster *cluster, const char *path);
/* Until the client has had its first answer about changes, a minute at most. Before that it trusts nothing. */
void fake_cluster_await_watcher(struct fake_cluster *cluster);
/* Another content of another length in the UFS, which the namespace learns when it is asked to
 * synchronise. */
void fake_cluster_change_ufs(struct fake_cluster *cluster, const char *path, uint64_t length,
                             unsigned seed);
/* A file that was written to the cache alone is persisted, and cached no more. */
void fake_cluster_persist(struct fake_cluster *cluster, const char *path);
/* The UFS has it no more, which the namespace learns as well. */
void fake_cluster_lose_ufs(struct fake_cluster *cluster, const char *path);
uint8_t fake_byte(unsigned seed, uint64_t index);
/* The bytes [offset, offset + length) of such a file. */
void fake_fill(uint8_t *data, size_t length, uint64_t offset, unsigned seed);
/* Where @data differs from them; @length: nowhere. */
size_t fake_difference(const uint8_t *data, size_t length, uint64_t offset, unsigned seed);

/* The worker's process dies (its leases and streams with it), and comes back. @meanwhile may be NULL. */
void fake_cluster_restart_worker(struct fake_cluster *cluster, void (*meanwhile)(void));
/* The silent calls, which are changes, are answered after all: made, without doing anything. */
void fake_cluster_answer_silent(struct fake_cluster *cluster);
/* What was cached is gone: files are unlinked. */
void fake_cluster_evict(struct fake_cluster *cluster, const char *path);

struct fake_counts {
    unsigned calls; /* to the master, in all */
    unsigned creates, commits, completes, removes;
    unsigned makes; /* files that the client made; commits counts those that are complete, too */
    unsigned operations_repeated; /* with an operation id that was seen before */
    unsigned reads_uncached;      /* of @reads those that leave nothing in the cache */
    unsigned cache_handle_opens, cache_handle_fetches, reads, handles_open, read_again,
        unknown_requests;
    unsigned cache_handle_misses;         /* of @cache_handle_opens those of what was not cached */
    unsigned prefetch_requests, prefetch_files; /* CACHE_HANDLE_PREFETCH */
    unsigned many_requests;               /* CACHE_HANDLE_OPEN_MANY */
    unsigned synced;                      /* by CACHE_HANDLE_COMMIT with CACHE_HANDLE_SYNC */
    char attributes[160];                 /* what the last SetAttribute sets: "pinned=1 " */
};
struct fake_counts fake_cluster_counts(struct fake_cluster *cluster);
/* The content of a complete file as the cluster holds it, malloc()ed; NULL: not there or not
 * complete. */
uint8_t *fake_cluster_content(struct fake_cluster *cluster, const char *path, uint64_t *out_length);

#endif
