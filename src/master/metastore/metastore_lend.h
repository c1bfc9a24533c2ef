/* What a metastore on disk keeps for each thread that reads it: the memory of the texts that it
 * lends, which lie nowhere else for long; what metastore_watch() and metastore_use_memory_only() were
 * given. */
#ifndef ALX_MASTER_METASTORE_LEND_H
#define ALX_MASTER_METASTORE_LEND_H

#include <stddef.h>

/* Valid until metastore_lend_release() on this thread, or its end. NULL: out of memory. */
void *metastore_lend(size_t bytes);
void metastore_lend_release(void);

/* Something could not be read on this thread: see metastore_watch(). */
void metastore_lend_unread(void);

/* What metastore_use_memory_only() was given last. */
struct metastore_misses *metastore_lend_far(void);

#endif
