/* Reading the namespace without keeping others waiting for the disk that it may lie on; for threads
 * that may wait themselves.
 *
 *     struct memory_read read = {0};
 *
 *     do {
 *         memory_read_begin(&read, ns);
 *         ... from the start each time ...
 *     } while (memory_read_retry(&read));
 *
 * The lock is held between the two, and memory alone is looked at. What was missed there is read before
 * the next try, without the lock; so whatever is done beside looking waits until nothing was missed. */
#ifndef ALX_MASTER_MEMORY_READ_H
#define ALX_MASTER_MEMORY_READ_H

#include <stdbool.h>

#include "master/metastore/metastore.h"
#include "master/namespace/namespace.h"

struct memory_read {
    /* When it is over: something cannot be read at all; what seems to be absent may be there. Who
     * watches (namespace_watch()) was told. */
    bool unread;
    /* Private. */
    struct namespace *ns;
    bool *watcher;
    struct metastore_misses far, *before; /* what was missed; of whoever stays near anyway */
    unsigned fetches;                     /* in a row */
};

void memory_read_begin(struct memory_read *read, struct namespace *ns);
/* Not all that was looked at is in memory: it seems to be absent, and there will be another try. */
static inline bool memory_read_missed(const struct memory_read *read)
{
    return read->far.any;
}
/* False: it is over. The same struct may be used for the next one. */
bool memory_read_retry(struct memory_read *read);

#endif
