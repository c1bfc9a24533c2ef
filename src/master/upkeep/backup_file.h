/* A backup file is a gzip-compressed checkpoint of the namespace (checkpoint.h), in which each
 * block can be verified. Thread: any; the calls block. */
#ifndef ALX_MASTER_BACKUP_FILE_H
#define ALX_MASTER_BACKUP_FILE_H

#include <stdatomic.h>

#include "common/ufs/ufs.h"

#define BACKUP_NAME_BYTES 64

/* Format a name such as "alluxio-backup-2026-12-17-1797573600000.gz". */
void backup_name(int64_t wall_ms, char out[BACKUP_NAME_BYTES]);
/* Parse the time in a backup's name. Return false if @name is not one. */
bool backup_name_time(const char *name, int64_t *out_wall_ms);

/* Return the latest time up to @now_ms that was "HH:MM" (UTC), or 0 if the text is invalid. */
int64_t backup_last_ms(const char *hour_minute, int64_t now_ms);

/* Compress the checkpoint in @fd into a new file, which appears atomically. CANCELLED: *@give_up
 * became true. */
ALX_MUST_USE enum alx_code backup_file_write(struct ufs *ufs, const char *path, int fd,
                                             const _Atomic bool *give_up, struct alx_error *err);
/* Decompress a backup into the empty @fd. DATA_LOSS: not a backup, or truncated. */
ALX_MUST_USE enum alx_code backup_file_read(struct ufs *ufs, const char *path, int fd,
                                            struct alx_error *err);
/* Get the time of the newest backup in @directory from its name, or 0 if there is none. Backups
 * dated more than a day after @now_ms come from a wrong clock; this function and the next ignore
 * them. */
ALX_MUST_USE enum alx_code backup_file_newest(struct ufs *ufs, const char *directory,
                                              int64_t now_ms, int64_t *out_wall_ms,
                                              struct alx_error *err);
/* Remove the oldest backups in @directory, by their names, until @retained are left. */
ALX_MUST_USE enum alx_code backup_file_retain(struct ufs *ufs, const char *directory,
                                              int64_t now_ms, size_t retained,
                                              struct alx_error *err);

#endif
