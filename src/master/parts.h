/* The master's components. They are set once before the RPC server serves, and remain until it has
 * stopped. Each does its own locking. */
#ifndef ALX_MASTER_PARTS_H
#define ALX_MASTER_PARTS_H

#include <stdatomic.h>

#include "common/base/clock.h"
#include "common/base/pool.h"
#include "common/conf/conf.h"
#include "common/rpc/server/server.h"
#include "master/access/groups.h"
#include "master/access/permission.h"
#include "master/blocks/block_master.h"
#include "master/journal/journal.h"
#include "master/namespace/namespace.h"

struct ufs_mounts;
struct ufs_sync;
struct active_sync;
struct ufs_guard;
struct delegations;
struct fs_delays;
struct turns;
struct watchers;
struct fs_watch;
struct fs_moves;
struct audit;
struct persist;
struct worker_channels;
struct jobs;
struct backups;
struct upkeep;
struct conf_check;
struct leadership;
struct master_web;
struct rpc_auth;

struct master {
    struct conf *conf; /* borrowed */
    const struct clock *clock;
    struct namespace *ns;
    struct journal *journal;
    struct block_master *blocks;
    struct groups *groups;
    struct permission permission;
    struct ufs_mounts *mounts; /* handles and thread pools of UFSs */
    struct ufs_guard *guard;
    struct ufs_sync *sync;
    struct active_sync *active_sync;
    struct delegations *delegations;
    struct turns *turns;      /* locks of clients that append to the same file */
    struct fs_delays *delays; /* calls waiting for one of those locks or a delegation */
    struct watchers *watchers;
    struct fs_watch *watch; /* services the watchers */
    struct fs_moves *moves; /* renames in progress in a UFS */
    struct audit *audit;
    struct worker_channels *workers; /* for requests to workers */
    struct conf_check *conf_check;   /* the workers' reported configurations */
    struct persist *persist;
    struct jobs *jobs;
    struct backups *backups;
    struct upkeep *upkeep;
    struct leadership *_Atomic leadership; /* NULL until this master serves */
    struct pool *names;                    /* name service lookups */
    struct pool *lists;                    /* long listings */
    struct pool *probes;                   /* probes of UFSs being mounted */
    struct pool *reads;                    /* metastore disk reads */
    struct rpc_server *rpc;
    struct rpc_auth *auth;
    struct master_web *web;
    char host[256]; /* as advertised: alluxio.master.hostname */
    uint16_t rpc_port, web_port;
    int64_t start_ms; /* wall time */
    char version[32];
    _Atomic uint64_t block_size_bytes; /* for files loaded from a UFS */
};

/* --- Common journal commands --- */

/* The SetKeys change for one shared key. It must not move, and borrows the strings. */
struct one_key {
    Alluxd__Journal__SetKeys set;
    Alluxd__Journal__KeyValue key, *keys;
};
/* Fill @change and return its message. A NULL @value removes the key, and a NULL @key the whole
 * space. */
Alluxd__Journal__SetKeys *one_key_init(struct one_key *change, const char *space, const char *key,
                                       const char *value);

/* journal_change() for such a key, and for the attributes of inodes. */
ALX_MUST_USE enum alx_code master_set_key(struct master *master, const char *space, const char *key,
                                          const char *value, struct alx_error *err);
ALX_MUST_USE enum alx_code master_set_attributes(struct master *master,
                                                 Alluxd__Journal__SetAttributes *set,
                                                 struct alx_error *err);

#endif
