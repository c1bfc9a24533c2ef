/* Log file rotation. Thread: any. */
#ifndef ALX_BASE_LOG_FILE_H
#define ALX_BASE_LOG_FILE_H

#include <stdbool.h>
#include <stdint.h>

/* Adopt stderr as the log file if it is redirected to @path, as is usual for daemons. As after
 * log_open(), the log can then be reopened and rotated; stdout and stderr follow it. */
void log_file_adopt(const char *path);
/* Rotate the log when it reaches @file_bytes (0: never): PATH becomes PATH.1, PATH.1 becomes
 * PATH.2, and so on. At most @old_files are kept; with 0 the log is discarded. */
void log_file_limit(uint64_t file_bytes, unsigned old_files);

/* Rotate any file now. Returns false and sets errno if a rename fails. */
bool log_file_rotate(const char *path, unsigned old_files);
/* Return true if @fd is still the file at @path, which logrotate(8) may have renamed. */
bool log_file_is_at(const char *path, int fd);

#endif
