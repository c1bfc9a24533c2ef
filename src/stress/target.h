/* Access to a benchmark's files: in a cluster through the client library, or on a FUSE mount (or
 * any local directory) through system calls. Thread: any, but each file belongs to one thread. */
#ifndef ALX_STRESS_TARGET_H
#define ALX_STRESS_TARGET_H

#include "client/private_api.h"
#include "stress/stress.h"

struct alx_fs;
struct target;
struct target_file;

/* Open a client with the benchmark's configuration. */
ALX_MUST_USE enum alx_code target_open_fs(const struct stress *stress, struct alx_fs **out_fs,
                                          struct alx_error *err);
/* Open the target that --client-type selects; without that option, a local directory. */
ALX_MUST_USE enum alx_code target_open(const struct stress *stress, struct target **out_target,
                                       struct alx_error *err);
void target_close(struct target *target); /* NULL is a no-op */

/* Convert @uri to a path for the functions below. @out has PATH_BUFFER_BYTES. */
ALX_MUST_USE enum alx_code target_path(const struct target *target, const char *uri, char *out,
                                       struct alx_error *err);

/* Create a directory and its parents. It may already exist. */
ALX_MUST_USE enum alx_code target_mkdir(struct target *target, const char *path,
                                        struct alx_error *err);
/* NOT_FOUND: @path does not exist. */
ALX_MUST_USE enum alx_code target_stat(struct target *target, const char *path, bool *out_directory,
                                       struct alx_error *err);
/* Count the entries of a directory. */
ALX_MUST_USE enum alx_code target_list(struct target *target, const char *path, uint64_t *out_count,
                                       struct alx_error *err);
ALX_MUST_USE enum alx_code target_rename(struct target *target, const char *from, const char *to,
                                         struct alx_error *err);
ALX_MUST_USE enum alx_code target_chmod(struct target *target, const char *path, uint32_t mode,
                                        struct alx_error *err);
/* Force a recursive metadata sync. Client library only. */
ALX_MUST_USE enum alx_code target_load_metadata(struct target *target, const char *path,
                                                struct alx_error *err);
/* Remove a file or an empty directory. */
ALX_MUST_USE enum alx_code target_remove(struct target *target, const char *path,
                                         struct alx_error *err);
/* Remove a directory tree that a benchmark created, if it exists. Its entries must be files named
 * @prefix plus a number or, if @prefix is NULL, task directories that contain "fixed".
 * FAILED_PRECONDITION: it has other entries; nothing is deleted. */
ALX_MUST_USE enum alx_code target_remove_made(struct target *target, const char *path,
                                              const char *prefix, struct alx_error *err);
/* Free @path from the cache and wait. Client library only. */
ALX_MUST_USE enum alx_code target_free(struct target *target, const char *path,
                                       struct alx_error *err);

/* Create or replace a file, creating its parents. @block_bytes 0: the default. */
ALX_MUST_USE enum alx_code target_create(struct target *target, const char *path,
                                         uint64_t block_bytes, struct target_file **out_file,
                                         struct alx_error *err);
ALX_MUST_USE enum alx_code target_open_file(struct target *target, const char *path,
                                            struct target_file **out_file, struct alx_error *err);
ALX_MUST_USE enum alx_code target_write(struct target_file *file, const void *data, size_t bytes,
                                        struct alx_error *err);
/* Read at @offset. A short read happens only at the end of the file. */
ALX_MUST_USE enum alx_code target_read(struct target_file *file, void *data, size_t bytes,
                                       uint64_t offset, size_t *out_bytes, struct alx_error *err);
/* Close @file and free it even on failure. NULL is a no-op. */
ALX_MUST_USE enum alx_code target_close_file(struct target_file *file, struct alx_error *err);

/* The contents of a file of @bytes, written from @data in chunks of @buffer_bytes. */
struct target_content {
    uint8_t *data;
    size_t buffer_bytes;
    uint64_t bytes, block_bytes;
};
/* Allocate a buffer of at most @buffer_bytes. The caller frees content->data. */
ALX_MUST_USE enum alx_code target_content_init(struct target_content *content, uint64_t bytes,
                                               uint64_t buffer_bytes, struct alx_error *err);
ALX_MUST_USE enum alx_code target_write_file(struct target *target, const char *path,
                                             const struct target_content *content,
                                             struct alx_error *err);

/* One target per --clients, shared by the threads. */
struct targets {
    struct target **all;
    size_t count;
};
ALX_MUST_USE enum alx_code targets_open(const struct stress *stress, struct targets *out_targets,
                                        struct alx_error *err);
/* Call this even if targets_open() failed. */
void targets_close(struct targets *targets);
static inline struct target *targets_of(const struct targets *targets, unsigned thread)
{
    return targets->all[thread % targets->count];
}

#endif
