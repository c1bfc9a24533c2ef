/* TTL expiry. Depending on its action, an expired file or directory is freed, deleted from the
 * namespace and the UFS, or deleted from the namespace only. */
#ifndef ALX_MASTER_TTL_H
#define ALX_MASTER_TTL_H

#include <stdatomic.h>
#include <stdbool.h>

struct master;

/* Check every inode with a TTL once. Blocks on UFSs and the journal, so use a dedicated thread.
 * Return soon after *stop is set. Failures are retried by the next check. */
void ttl_check(struct master *master, const _Atomic bool *stop);

#endif
