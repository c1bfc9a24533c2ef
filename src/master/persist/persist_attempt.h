/* One attempt to write a TO_BE_PERSISTED file to its UFS and mark it PERSISTED. A directory is
 * simply created, under its path lock. A file takes these steps, any of which may end the attempt:
 *
 *   persist_attempt_init()   look the file up
 *   persist_attempt_start()  choose a worker
 *   under the path lock      create and mark the ancestors
 *   RPC                      the worker writes a temporary file or an upload (ufs_hidden)
 *   under the path lock      publish it and journal PERSISTED, or discard it if obsolete
 *
 * A worker never touches the final path, since it may take hours and finish under another leader.
 * The hidden name is fixed per file, and each attempt first removes what earlier ones, of any
 * master, left there. A worker that still writes for an earlier attempt can only make this one
 * fail. An upload is bound to a path and is repeated if the file was renamed. The path locks
 * (ufs_guard.h) are held briefly. No thread blocks on them or on the worker.
 *
 * A rewrite creates a new inode, which is queued in place of the old one. The old version is still
 * published; otherwise a growing log would never be persisted.
 *
 * A symbolic link needs no worker, so the last step follows directly.
 *
 * The caller embeds the struct, which must not move between init and deinit. Thread: any; it may be
 * cancelled while it runs. */
#ifndef ALX_MASTER_PERSIST_ATTEMPT_H
#define ALX_MASTER_PERSIST_ATTEMPT_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

#include "common/base/arena.h"
#include "common/base/path.h"
#include "common/base/pool.h"
#include "common/base/status.h"
#include "common/rpc/client/client.h"
#include "common/ufs/ufs.h"
#include "master/metastore/inode.h"
#include "master/persist/worker_channels.h"
#include "master/ufs/ufs_guard.h"

struct master;
struct ufs_mount;
struct persist_attempt;

enum persist_outcome {
    PERSIST_DONE,
    PERSIST_FAILED,   /* see attempt->error; retry later */
    PERSIST_OBSOLETE, /* the file is gone or no longer needs persisting */
};

/* Exactly once per started attempt, on a thread of the mount's pool or of the RPC client; never
 * from inside persist_attempt_start(). */
typedef void (*persist_attempt_fn)(struct persist_attempt *attempt, enum persist_outcome outcome);

/* Namespace paths; "": no longer exists. */
struct persist_places {
    char file[PATH_BUFFER_BYTES];
    char temporary[PATH_BUFFER_BYTES];
    bool newer; /* a newer version has replaced the file */
};

/* What a file shares with its newer versions. */
struct persist_identity {
    uint64_t file_id; /* differs between versions */
    uint64_t parent_id;
    uint64_t origin_id;
    char name[LIMIT_NAME_BYTES + 1];
};

struct persist_attempt {
    /* Set by the caller, the rest zero; borrowed until deinit. */
    struct master *master; /* its conf, namespace, journal, blocks, mounts and guard are used */
    uint64_t file_id;
    persist_attempt_fn done;
    /* Valid from init to deinit. */
    const char *path;
    bool directory;
    int64_t mount_id;
    uint64_t length_bytes;
    struct persist_identity identity;
    struct alx_error error; /* of a failed init or start, or in @done */
    /* Private to persist_attempt.c. */
    struct arena *arena;
    const char *link; /* target of a symbolic link; NULL for a file */
    const char *user, *group;
    uint32_t mode, block_count;
    int64_t modification_ns;
    uint64_t block_bytes;
    struct ufs_mount *mount;
    size_t mount_path_bytes; /* strip this prefix to get the UFS path */
    uint64_t directory_id;   /* in which the worker writes */
    char temporary_name[UFS_TEMPORARY_BYTES];
    char *temporary; /* UFS path sent to the worker */
    struct persist_places places;
    struct ufs_change change; /* path lock of @places */
    bool changing;
    void (*step)(struct persist_attempt *attempt); /* runs under the path lock */
    struct pool_job job;
    struct worker_channel *worker;
    struct rpc_request request;
    const char *content_hash; /* from the worker; "": unknown until published */
    const char *ticket;       /* for struct ufs_hidden; "": none, or not yet */
    pthread_mutex_t lock;
    bool asking, cancelled; /* under the lock; asking: the RPC is in flight */
};

/* Look the file up. Call deinit even on failure.
 * FAILED_PRECONDITION  the file is not due to be persisted
 * RESOURCE_EXHAUSTED   out of memory */
ALX_MUST_USE enum alx_code persist_attempt_init(struct persist_attempt *attempt);
/* Not while it runs; from inside @done or later. */
void persist_attempt_deinit(struct persist_attempt *attempt);

/* Start on the worker that holds most of the file, or on another after @earlier_failures; see
 * block_master_choose(). On an error @done never runs. */
ALX_MUST_USE enum alx_code persist_attempt_start(struct persist_attempt *attempt,
                                                 unsigned earlier_failures);
/* Return true if the file or a newer version is still TO_BE_PERSISTED. If not, cancel the attempt.
 * Blocks on the metastore. */
bool persist_attempt_is_wanted(struct master *master, const struct persist_identity *identity);
/* Request cancellation. @done still runs. */
void persist_attempt_cancel(struct persist_attempt *attempt);

/* Return true if the file has the state @persistence, or cannot be read. */
bool persist_may_be(struct master *master, uint64_t file_id, enum inode_persistence persistence);

#endif
