/* Per-thread state of the on-disk metastore: the arena that backs the strings of inode views, and
 * the arguments of metastore_watch() and metastore_use_memory_only(). */
#ifndef ALX_MASTER_METASTORE_LEND_H
#define ALX_MASTER_METASTORE_LEND_H

#include <stddef.h>

/* Allocate from the thread's arena. Valid until metastore_arena_release() on this thread, or thread
 * exit. Returns NULL if out of memory. */
void *metastore_arena_alloc(size_t bytes);
void metastore_arena_release(void);

/* Flag a failed read on this thread; see metastore_watch(). */
void metastore_flag_read_error(void);

/* Return this thread's last argument to metastore_use_memory_only(). */
struct metastore_misses *metastore_thread_misses(void);

#endif
