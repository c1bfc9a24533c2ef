/* The audit log: who asked for what on files, and how it went. Each operation is a line of
 * master_audit.log in alluxio.logs.dir, in the form that Alluxio 2.9.3 gives it. It is on while
 * alluxio.master.audit.logging.enabled is, which may be changed while running.
 *
 * A thread of its own writes the lines, 100 ms later. While
 * alluxio.master.audit.logging.queue.capacity lines wait, whoever adds one does, too. A disk that stands still
 * holds up one call for 100 ms, and then nobody: the master may be needed by all. What such a disk, or one that
 * refuses, does not take is lost. Master.AuditLogEntriesLost counts it, and the master's log tells of it.
 *
 * A flood of lines is written past the page cache, while the disk keeps up with that.
 *
 * At 100 MiB the file becomes master_audit.log.1, and the ten last ones are kept.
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
    char text[48];         /* most have room here */
    const char *long_text; /* the others */
};

/* All texts are borrowed, and may have any bytes; NULL is written as "null". One that is longer than a path is cut,
 * and ends in "\...". */
struct audit_entry {
    bool succeeded, allowed;
    const char *user;
    const struct group_list *groups;
    const char *peer;    /* "127.0.0.1:4711" */
    const char *command; /* as Alluxio names it: "getFileInfo" */
    /* Not 0: rpc_call_connection(), @groups are those of @user, and @command is a literal. Then these are not
     * looked at again for each of many calls in a row. */
    uint64_t connection;
    const char *source, *target;
    const struct audit_permission *permission; /* of the source */
    uint64_t took_us;
    /* Of clock_real(), monotonic. Lines are written in this order, but for a few of calls that ran at the same time. */
    uint64_t ended_ns;
};

/* @conf is borrowed. NULL when memory runs out. */
struct audit *audit_new(struct conf *conf);
/* Writes what waits. NULL is a no-op. */
void audit_free(struct audit *audit);
/* The configuration may have changed. */
void audit_configure(struct audit *audit);
/* Without a lock, for each call. @audit may be NULL. */
bool audit_is_on(const struct audit *audit);
/* Was one lost within the last minute? @audit may be NULL. */
bool audit_loses_lines(const struct audit *audit);
void audit_add(struct audit *audit, const struct audit_entry *entry);

/* @out is zeroed, or was set before. A long text is in the arena, and is missing when memory runs out. */
void audit_permission_set(struct audit_permission *out, struct arena *arena,
                          const struct inode_view *inode);

#endif
