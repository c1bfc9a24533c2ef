/* Internals of checkpoints.
 *
 *   checkpoint.c         file checkpoints; removing old checkpoints
 *   checkpoint_folder.c  RocksDB folder checkpoints; conversion between the two */
#ifndef ALX_MASTER_CHECKPOINT_INTERNAL_H
#define ALX_MASTER_CHECKPOINT_INTERNAL_H

#include <limits.h>

#include "master/journal/disk/checkpoint.h"

/* ---------------------------------------------------------------- checkpoint.c */

ALX_MUST_USE enum alx_code checkpoint_path(const char *folder, uint64_t applied_index,
                                           char out[PATH_MAX], struct alx_error *err);

/* ---------------------------------------------------------------- checkpoint_folder.c */

ALX_MUST_USE enum alx_code checkpoint_verify_folder(const char *folder,
                                                    const struct checkpoint *expected,
                                                    const _Atomic bool *give_up,
                                                    struct alx_error *err);
ALX_MUST_USE enum alx_code
checkpoint_read_folder(const char *folder, const struct checkpoint *expected, struct namespace *ns,
                       _Atomic uint64_t *out_loaded_bytes, const _Atomic bool *give_up,
                       struct alx_error *err);

#endif
