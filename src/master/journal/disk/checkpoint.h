/* A snapshot of the namespace on disk; the log continues from it. For a heap metastore it is a file
 * with a checksum per block:
 *
 *   "AXCP" u32 version | u64 applied index | blocks: u32 bytes, u32 CRC32C, data |
 *   u32 0, u32 CRC32C of all blocks' CRCs
 *
 * For an on-disk metastore it is a folder of its tables, hard-linked where possible. Both appear
 * atomically, and either kind of metastore loads either kind. */
#ifndef ALX_MASTER_CHECKPOINT_H
#define ALX_MASTER_CHECKPOINT_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "common/base/status.h"
#include "master/namespace/namespace.h"

#define CHECKPOINT_NAME_BYTES 64

struct checkpoint {
    uint64_t applied_index; /* Raft index of the last entry it holds */
    uint64_t bytes;         /* of the file, or of all in the folder */
    uint32_t crc;           /* of all blocks' CRCs, or of the names and sizes in the folder */
};

/* "checkpoint-<index, 20 digits>" */
void checkpoint_name(uint64_t applied_index, char out[CHECKPOINT_NAME_BYTES]);

/* Write a checkpoint file: write, sync, rename, sync the folder. @ns must not change meanwhile, so
 * use a forked child or namespace_freeze(). Does not use the heap. An error leaves at most the
 * temporary file, which the next attempt replaces. */
ALX_MUST_USE enum alx_code checkpoint_write(const char *folder, const struct namespace *ns,
                                            uint64_t applied_index, struct checkpoint *out,
                                            struct alx_error *err);

/* Sync @folder to make a rename in it durable. Returns errno, or 0. */
int checkpoint_sync_folder(const char *folder);

/* Read a file's header and trailer without verifying it, for the functions below. DATA_LOSS: it is
 * clearly not a checkpoint. */
ALX_MUST_USE enum alx_code checkpoint_peek(int fd, struct checkpoint *out, struct alx_error *err);

/* Write a folder checkpoint of an on-disk namespace, which may keep changing. Any thread. The
 * content may be newer than @applied_index, and records its own position. */
ALX_MUST_USE enum alx_code checkpoint_copy(const char *folder, struct namespace *ns,
                                           uint64_t applied_index, struct checkpoint *out,
                                           struct alx_error *err);

/* Verify a checkpoint without loading it. DATA_LOSS: it is missing, short, damaged or not
 * @expected. CANCELLED: *@give_up (may be NULL) became true. */
ALX_MUST_USE enum alx_code checkpoint_verify(const char *folder, const struct checkpoint *expected,
                                             const _Atomic bool *give_up, struct alx_error *err);
/* Load into the empty @ns, with either metastore. After an error @ns is unusable. @out_loaded_bytes
 * (may be NULL) shows the progress. Errors as above. */
ALX_MUST_USE enum alx_code checkpoint_read(const char *folder, const struct checkpoint *expected,
                                           struct namespace *ns, _Atomic uint64_t *out_loaded_bytes,
                                           const _Atomic bool *give_up, struct alx_error *err);

/* Describe the file or folder checkpoint of @applied_index. Errors as checkpoint_peek(). */
ALX_MUST_USE enum alx_code checkpoint_find(const char *folder, uint64_t applied_index,
                                           struct checkpoint *out, struct alx_error *err);
/* Return true if the checkpoint is a folder, which only this machine can load. */
bool checkpoint_is_folder(const char *folder, uint64_t applied_index);

/* Return the wall time when it was written, or 0 if unknown. */
int64_t checkpoint_written_ms(const char *folder, const struct checkpoint *checkpoint);

/* Remove the checkpoint if it exists. */
void checkpoint_remove(const char *folder, uint64_t applied_index);
/* Remove temporary files, orphaned checkpoints newer than @current_index, and all older ones but
 * the latest. Freeing a large file at once stalls other writes to the disk, so removal is throttled
 * until *@hurry is set. With @hurry NULL it is not throttled. */
void checkpoint_clean(const char *folder, uint64_t current_index, const _Atomic bool *hurry);

#endif
