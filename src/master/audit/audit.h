/* The audit log: one line per file operation in master_audit.log in alluxio.logs.dir, in the format
 * of Alluxio 2.9.3. alluxio.master.audit.logging.enabled switches it, also at run time.
 *
 * A dedicated thread writes the lines, 100 ms later. Callers block while
 * alluxio.master.audit.logging.queue.capacity lines are queued. A hung disk delays one call by 100
 * ms and no further ones, so the master stays available. Lines that cannot be written are dropped,
 * counted in Master.AuditLogEntriesLost, and reported in the master's log.
 *
 * Large batches bypass the page cache as long as the disk keeps up.
 *
 * At 100 MiB the file is rotated to master_audit.log.1. Ten old files are kept.
 *
 * Thread: any. */
#ifndef ALX_MASTER_AUDIT_H
#define ALX_MASTER_AUDIT_H

#include "common/base/arena.h"
#include "common/conf/conf.h"
#include "master/access/groups.h"
#include "master/metastore/inode.h"

struct audit;

/* "alice:staff:rw-r--r--". Zeroed: none. */
struct audit_permission {
    char text[48];         /* fits most */
    const char *long_text; /* used if @text is too small */
};

/* All strings are borrowed and may contain any bytes. NULL is written as "null". A string longer
 * than a path is truncated and ends in "\...". */
struct audit_entry {
    bool succeeded, allowed;
    const char *user;
    const struct group_list *groups;
    const char *peer;    /* "127.0.0.1:4711" */
    const char *command; /* as Alluxio names it: "getFileInfo" */
    /* Optional rpc_call_connection(). If set, @groups must be those of @user and @command a
     * literal. Consecutive calls then skip copying these fields. */
    uint64_t connection;
    const char *source, *target;
    const struct audit_permission *permission; /* of the source */
    uint64_t took_us;
    /* Monotonic time of clock_real(). Lines are written in this order, except for a few concurrent
     * calls. */
    uint64_t ended_ns;
};

/* @conf is borrowed. NULL when memory runs out. */
struct audit *audit_new(struct conf *conf);
/* Write the queued lines and free @audit. NULL is a no-op. */
void audit_free(struct audit *audit);
/* Reload the configuration. */
void audit_configure(struct audit *audit);
/* Lock-free. @audit may be NULL. */
bool audit_is_on(const struct audit *audit);
/* Return true if a line was lost within the last minute. @audit may be NULL. */
bool audit_loses_lines(const struct audit *audit);
void audit_add(struct audit *audit, const struct audit_entry *entry);

/* @out must be zeroed or set earlier. A long text goes to @arena, or is omitted if that fails. */
void audit_permission_set(struct audit_permission *out, struct arena *arena,
                          const struct inode_view *inode);

#endif
