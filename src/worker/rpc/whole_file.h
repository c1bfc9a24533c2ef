/* Receives a whole file that a remote client staged on its own disk (WriteRequestCommand.file).
 * Data arrives in any order, and holes are preserved. Data shared with a version already cached
 * here is not sent. All functions block: call them in a pool. */
#ifndef ALX_WORKER_WHOLE_FILE_H
#define ALX_WORKER_WHOLE_FILE_H

#include "alluxio/block_worker.pb-c.h"
#include "worker/parts.h"

struct whole_file;

/* Start receiving a file. @wire is borrowed, and the length in @facts is ignored.
 * FAILED_PRECONDITION: the base version is not fully cached. RESOURCE_EXHAUSTED, here or later: no
 * space. */
ALX_MUST_USE enum alx_code whole_file_open(struct worker *worker, const struct file_facts *facts,
                                           const Alluxd__Write__WholeFile *wire,
                                           struct whole_file **out_file, struct alx_error *err);
ALX_MUST_USE enum alx_code whole_file_write(struct whole_file *file, const void *data, size_t bytes,
                                            uint64_t offset_bytes, struct alx_error *err);
/* Commit the file to the cache. It is not reported to the masters before whole_file_close(). */
ALX_MUST_USE enum alx_code
whole_file_commit(struct whole_file *file, const struct tier_dir **out_dir, struct alx_error *err);
/* Discard anything uncommitted. NULL is a no-op. */
void whole_file_close(struct whole_file *file);

#endif
