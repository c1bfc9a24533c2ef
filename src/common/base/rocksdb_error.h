/* Translates the allocated error strings of RocksDB's C API. */
#ifndef ALX_BASE_ROCKSDB_ERROR_H
#define ALX_BASE_ROCKSDB_ERROR_H

#include <rocksdb/c.h>

#include "common/base/assert.h"
#include "common/base/status.h"

/* Disable RocksDB's info log: RocksDB fails an assertion if it writes to it after the disk has been
 * full. Only a level above the highest (5) does that. RocksDB cannot name that level in its OPTIONS
 * file, which we do not need, and version 9 would refuse to open the database for that reason. */
static inline void alx_silence_rocksdb(rocksdb_options_t *options)
{
    char *text = NULL;

    rocksdb_get_options_from_string(options, "fail_if_options_file_error=false", options, &text);
    ALX_ASSERT(text == NULL);
    rocksdb_options_set_info_log_level(options, 6);
}

/* Call after opening the database in @folder for writing. RocksDB 7.8 leaves a partial OPTIONS file
 * each time it fails to save its options (see alx_silence_rocksdb()). */
void alx_remove_partial_options(const char *folder);

/* Set @err to "<what>: <text>" and free @text. DATA_LOSS: corrupt files. RESOURCE_EXHAUSTED (posix
 * ENOSPC): the disk is full. UNAVAILABLE: I/O error. */
enum alx_code alx_from_rocksdb(struct alx_error *err, char *text, const char *format, ...)
    ALX_PRINTF(3, 4);

#endif
