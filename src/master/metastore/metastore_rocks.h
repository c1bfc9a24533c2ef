/* The on-disk metastore (RocksDB), for namespaces larger than memory. This header adds to
 * metastore.h. The write-ahead log is off, because the journal serves as the log.
 *
 * The writer sees its changes at once. metastore_rocks_commit() atomically publishes all changes
 * and notes since the last commit to the disk and to readers. A crash leaves the state of some
 * commit, so the writer records the journal position in each. The folder is only a working copy;
 * the journal and its checkpoints are authoritative.
 *
 * Thread: as metastore.h; metastore_rocks_checkpoint() on any thread. */
#ifndef ALX_MASTER_METASTORE_ROCKS_H
#define ALX_MASTER_METASTORE_ROCKS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/status.h"
#include "master/metastore/metastore.h"
#include "master/metastore/metastore_hot.h"

/* alluxio.master.metastore.rocks.<table>.* */
struct rocks_table_options {
    bool bloom;
    uint64_t cache_bytes;
    bool data_block_hash;
    int index; /* RocksDB index type; -1: the one that suits large tables */
};

struct metastore_rocks_options {
    const char *folder; /* created if needed; must contain nothing else */
    bool read_only;     /* for opening a checkpoint */
    bool temporary;     /* starts empty; the folder is removed on free */
    struct hot_options hot;
    struct rocks_table_options inodes, edges;
    uint64_t readahead_bytes;    /* for scans */
    uint64_t write_buffer_bytes; /* per table; also bounds journal replay after a crash */
    uint64_t free_bytes_min;     /* new inodes are refused with less free disk space */
};
/* Set the defaults for everything but the folder. */
void metastore_rocks_options_init(struct metastore_rocks_options *options);

/* Open or create the metastore. DATA_LOSS: it is damaged. ALREADY_EXISTS (posix EBUSY): another
 * process has it open. */
ALX_MUST_USE enum alx_code metastore_rocks_new(const struct metastore_rocks_options *options,
                                               struct metastore **out, struct alx_error *err);

/* ---------------------------------------------------------------- notes */

/* Put a note, a small value stored beside the inodes. A NULL @value removes it. */
void metastore_rocks_note(struct metastore *store, const void *key, size_t key_bytes,
                          const void *value, size_t value_bytes);
/* Visit, in order, the committed notes whose keys begin with @kind. If @visit returns false, stop
 * and fail with DATA_LOSS. */
typedef bool (*metastore_rocks_note_fn)(void *context, const char *key, size_t key_bytes,
                                        const char *value, size_t value_bytes);
ALX_MUST_USE enum alx_code metastore_rocks_notes(struct metastore *store, char kind,
                                                 metastore_rocks_note_fn visit, void *context,
                                                 struct alx_error *err);

/* ---------------------------------------------------------------- changes */

/* Commit the pending changes. On failure they are rolled back. */
ALX_MUST_USE enum alx_code metastore_rocks_commit(struct metastore *store, struct alx_error *err);
/* Discard the changes since the last commit. */
void metastore_rocks_roll_back(struct metastore *store);
/* Wait while the disk lags behind the commits. Call before a change, without a lock. UNAVAILABLE,
 * RESOURCE_EXHAUSTED: the disk no longer accepts writes. */
ALX_MUST_USE enum alx_code metastore_rocks_settle(struct metastore *store, struct alx_error *err);

/* ---------------------------------------------------------------- the whole metastore */

/* Close and reopen. Changes that could not be flushed are lost. After an error, all reads fail
 * until a reopen succeeds. */
ALX_MUST_USE enum alx_code metastore_rocks_reopen(struct metastore *store, struct alx_error *err);
/* Return true if a read or write found corruption since the last clear or adopt. Any thread. */
bool metastore_rocks_is_damaged(const struct metastore *store);
/* Empty the metastore. Errors as above. */
ALX_MUST_USE enum alx_code metastore_rocks_clear(struct metastore *store, struct alx_error *err);

/* Copy at least all committed changes to the new folder @path and sync it. Uses hard links on the
 * same file system. */
ALX_MUST_USE enum alx_code metastore_rocks_checkpoint(struct metastore *store, const char *path,
                                                      struct alx_error *err);
/* Return a checkpoint's size and a checksum of its file names and sizes, to detect missing
 * files. */
ALX_MUST_USE enum alx_code metastore_rocks_sum(const char *path, uint64_t *out_bytes,
                                               uint32_t *out_crc, struct alx_error *err);
/* Create a read-only view of the last commit; @store stays writable. Writer's thread. */
ALX_MUST_USE enum alx_code metastore_rocks_freeze(struct metastore *store, struct metastore **out,
                                                  struct alx_error *err);
/* Make scans of frozen views stop. */
void metastore_rocks_thaw(struct metastore *store);
/* Verify all block checksums of a checkpoint. DATA_LOSS: one is wrong, or a file is missing.
 * CANCELLED: *@give_up (may be NULL) became true. */
ALX_MUST_USE enum alx_code metastore_rocks_verify(const char *path, const _Atomic bool *give_up,
                                                  struct alx_error *err);
/* Replace the content by that of a checkpoint, which is not modified. Errors as for reopening. */
ALX_MUST_USE enum alx_code metastore_rocks_adopt(struct metastore *store, const char *path,
                                                 struct alx_error *err);

/* Remove a checkpoint if it exists. */
enum alx_code metastore_rocks_remove(const char *path, struct alx_error *err);
/* Return the options that @store was opened with; valid as long as @store. */
const struct metastore_rocks_options *metastore_rocks_options(const struct metastore *store);

#endif
