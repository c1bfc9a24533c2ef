/* Records which pages of the cache files in one storage directory are valid. The index is a RocksDB
 * next to the data, so both are lost together.
 *
 * It may lag behind the block store: an unlisted page is absent, and a listed page is trusted only
 * after its checksum is verified. Changes are therefore batched and not synced. Data committed on
 * this worker may be the only copy, so its record is written immediately (to the RocksDB log, which
 * survives a process crash), and synced if the writer was promised that.
 *
 * Thread: any. */
#ifndef ALX_WORKER_INDEX_H
#define ALX_WORKER_INDEX_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/status.h"

struct index;
struct index_batch;

/* Open the index in directory @path, creating it if needed. An unreadable index is repaired or,
 * failing that, emptied. Both are logged at WARN. */
ALX_MUST_USE enum alx_code index_open(const char *path, struct index **out_index,
                                      struct alx_error *err);
void index_close(struct index *index); /* NULL is a no-op */
/* Replace the contents of @index with those of @by by exchanging their directories atomically.
 * Afterwards @by may only be closed; its directory holds the old contents. Handle an error like a
 * failed index_write(). */
ALX_MUST_USE enum alx_code index_replace(struct index *index, struct index *by,
                                         struct alx_error *err);

/* Return NULL if out of memory. */
struct index_batch *index_batch_new(void);
void index_batch_free(struct index_batch *batch); /* NULL is a no-op */
void index_batch_put(struct index_batch *batch, uint64_t file_id, const void *data, size_t bytes);
void index_batch_delete(struct index_batch *batch, uint64_t file_id);
/* The lock for writing, syncing and opening. A sync holds it while waiting for the disk. Hold it
 * from collecting records until they are written, to keep them in order. */
void index_lock(struct index *index);
ALX_MUST_USE bool index_trylock(struct index *index);
void index_unlock(struct index *index);

/* Write @batch and empty it on success. Requires the lock. After a failure, writes fail with
 * RESOURCE_EXHAUSTED until index_reopen(). */
ALX_MUST_USE enum alx_code index_write(struct index *index, struct index_batch *batch,
                                       struct alx_error *err);

/* Flush all writes to disk. Call without the lock. Fails like index_write(). */
ALX_MUST_USE enum alx_code index_sync(struct index *index, struct alx_error *err);
/* Reopen after a failed write, once the disk has INDEX_OPEN_BYTES free. Requires the lock. Any
 * record may have been lost. */
#define INDEX_OPEN_BYTES (1u << 20)
ALX_MUST_USE enum alx_code index_reopen(struct index *index, struct alx_error *err);

/* Visit all records in id order; @data is borrowed for the call. DATA_LOSS: some records are
 * unreadable; others may have been visited. */
typedef void (*index_visit_fn)(void *context, uint64_t file_id, const uint8_t *data, size_t bytes);
ALX_MUST_USE enum alx_code index_for_each(struct index *index, index_visit_fn visit, void *context,
                                          struct alx_error *err);
/* Visit the record of one file. NOT_FOUND: there is none. DATA_LOSS: it is unreadable. */
ALX_MUST_USE enum alx_code index_find(struct index *index, uint64_t file_id, index_visit_fn visit,
                                      void *context, struct alx_error *err);

#endif
