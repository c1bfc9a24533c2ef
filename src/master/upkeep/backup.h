/* Back up the namespace, and restore it at startup. A standby takes the backup, so that the leader
 * is not disturbed. One backup runs at a time. Thread: any. */
#ifndef ALX_MASTER_BACKUP_H
#define ALX_MASTER_BACKUP_H

#include "common/base/path.h"
#include "common/base/random.h"
#include "common/rpc/server/server.h"
#include "common/ufs/ufs.h"

struct master;
struct backups;

ALX_MUST_USE enum alx_code backups_new(struct master *master, struct backups **out,
                                       struct alx_error *err);
/* Abort the running backup, reply to all waiters and refuse new requests. Call while the journal is
 * open. NULL is a no-op. */
void backups_stop(struct backups *backups);
void backups_free(struct backups *backups); /* after backups_stop(); NULL is a no-op */

struct backup_request {
    const char *directory; /* root UFS or local path; NULL: alluxio.master.backup.directory */
    bool local;            /* write to the disk of the master that takes it */
    bool allow_leader;     /* the leader may take it if no standby can */
    bool bypass;           /* always take it on the leader */
};

enum backup_state { BACKUP_NONE, BACKUP_WAITS, BACKUP_RUNS, BACKUP_COMPLETED, BACKUP_FAILED };
struct backup_status {
    char id[UUID_BYTES];
    enum backup_state state;
    struct alx_error error; /* if FAILED */
    char host[256];         /* if COMPLETED: the master that took it */
    char uri[2 * PATH_BUFFER_BYTES];
    uint64_t inodes;
};

/* Start a backup on the leader and return its ID in @out. FAILED_PRECONDITION: another backup is
 * running. INVALID_ARGUMENT: invalid directory. */
ALX_MUST_USE enum alx_code backups_start(struct backups *backups,
                                         const struct backup_request *request,
                                         struct backup_status *out, struct alx_error *err);
/* Get a backup's status, with @wait after it ends. The state is NONE if @id is too old or from
 * another leader. */
void backups_status(struct backups *backups, const char *id, bool wait, struct backup_status *out);

/* On a standby, take a backup for the leader with all changes up to @applied_index. Replies to
 * @call. */
void backups_serve(struct backups *backups, struct rpc_call *call,
                   const struct backup_request *request, uint64_t applied_index);

/* Take the daily backup, unless any leader has taken a backup since the scheduled time. Call
 * periodically on the leader. A failure is retried after a few minutes. */
void backups_daily(struct backups *backups);

/* Restore the backup at @uri into the empty namespace. Call on the leader; blocks. @options are
 * those of the root UFS. DATA_LOSS: the file is not a complete backup; nothing was changed. */
ALX_MUST_USE enum alx_code backup_restore(struct master *master, const char *uri,
                                          const struct ufs_option *options, size_t option_count,
                                          struct alx_error *err);

#endif
