/* Translates the allocated error strings of RocksDB's C API. */
#ifndef ALX_BASE_ROCKSDB_ERROR_H
#define ALX_BASE_ROCKSDB_ERROR_H

#include "common/base/status.h"

/* Value for rocksdb_options_set_info_log_level() above the highest level (5), to disable logging.
 * RocksDB fails an assertion if it writes to its log after the disk has been full. */
#define ROCKSDB_LOG_NOTHING 6

/* Set @err to "<what>: <text>" and free @text. DATA_LOSS: corrupt files. RESOURCE_EXHAUSTED (posix
 * ENOSPC): the disk is full. UNAVAILABLE: I/O error. */
enum alx_code alx_from_rocksdb(struct alx_error *err, char *text, const char *format, ...)
    ALX_PRINTF(3, 4);

#endif
