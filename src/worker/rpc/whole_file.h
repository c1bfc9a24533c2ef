/* A file that a client on another host has written on its own disk, and sends whole: WriteRequestCommand.file. Its data
 * come in any order, and holes stay holes. What it has in common with a content that is cached here already does not
 * come at all. All functions block: call them in a pool. */
#ifndef ALX_WORKER_WHOLE_FILE_H
#define ALX_WORKER_WHOLE_FILE_H

#include "alluxio/block_worker.pb-c.h"
#include "worker/parts.h"

struct whole_file;

/* @wire is borrowed, @facts is of the file; its length is not looked at. FAILED_PRECONDITION: the worker does not have
 * all of the content with which it is to begin. RESOURCE_EXHAUSTED: there is no room, here or later. */
ALX_MUST_USE enum alx_code whole_file_open(struct worker *worker, const struct file_facts *facts,
                                           const Alluxd__Write__WholeFile *wire,
                                           struct whole_file **out_file, struct alx_error *err);
ALX_MUST_USE enum alx_code whole_file_write(struct whole_file *file, const void *data, size_t bytes,
                                            uint64_t offset_bytes, struct alx_error *err);
/* All of it has come: it is cached from now on. The masters are not told before whole_file_close(). */
ALX_MUST_USE enum alx_code
whole_file_commit(struct whole_file *file, const struct tier_dir **out_dir, struct alx_error *err);
/* What was not committed is gone. NULL is a no-op. */
void whole_file_close(struct whole_file *file);

#endif
