/* The calls of the client library that only the mount and the alluxio command use. They are not
 * installed or exported, so they can change freely. The rules of alluxd.h apply. */
#ifndef ALX_CLIENT_PRIVATE_API_H
#define ALX_CLIENT_PRIVATE_API_H

#include "alluxd/alluxd.h"

/* Have the master list @fs as the FUSE mount at @point. Call it after the first operation. */
void alx_fs_announce_mount(struct alx_fs *fs, const char *point);

/* --- Statuses --- */

/* The allocation that holds a struct alx_status, with the fields that applications do not see. */
struct status_private {
    _Atomic unsigned references;
    /* Incomplete file: its writer cannot continue if another file replaces it. Complete file: it
     * may be claimed, see alx_fs_claim(). */
    bool alone;
    struct alx_status *base; /* if not NULL, strings and arrays may point into it */
    int64_t origin_id;       /* file_id of the first version of the file */
    int64_t grown_id;        /* file_id of the oldest version that has only been appended to */
    /* If not 0: this file replaced that file while it was being written, and all of this file's
     * data was appended. */
    int64_t displaced_id;
    struct alx_status status;
};
/* @status must come from the library. */
static inline struct status_private *status_private(const struct alx_status *status)
{
    return (struct status_private *)((uintptr_t)status - offsetof(struct status_private, status));
}
/* Return a copy of @status with the owner, group, mode and times of @attributes, for a file that is
 * still open after it was deleted. Release it with alx_status_free(). NULL: out of memory. */
struct alx_status *alx_status_with(const struct alx_status *status,
                                   const struct alx_attributes *attributes);
/* Return true if the file is persisted, and no worker had it when @status was fetched. */
bool alx_status_is_uncached(const struct alx_status *status);
/* Return @mask of @attributes together with the bits of the fields that are not zero. */
uint32_t alx_attributes_mask(const struct alx_attributes *attributes);

/* --- Namespace --- */

/* Require the directory @path to have the id @directory_id in this thread's following calls on
 * names in it. If another client has moved the directory, they fail with ABORTED (ESTALE), whatever
 * is at @path now. The last two expectations apply. */
void alx_fs_expect_directory(const char *path, int64_t directory_id);
/* Clear this thread's expectations from alx_fs_expect_directory(). */
void alx_fs_expect_nothing(void);
/* Like alx_fs_get_status(), but by id. NOT_FOUND: the file or directory no longer exists. */
ALX_MUST_USE enum alx_code alx_fs_find(struct alx_fs *fs, int64_t file_id,
                                       struct alx_status **out_status, struct alx_error *err);
/* Like alx_fs_find(), but also find a file that got a new id because another client recently
 * appended to it. @origin_id is from its status. */
ALX_MUST_USE enum alx_code alx_fs_find_grown(struct alx_fs *fs, int64_t file_id, int64_t origin_id,
                                             struct alx_status **out_status, struct alx_error *err);
/* Return true if this user owns @status and the owner's mode grants @bits. No other ACL entry
 * applies to the owner. On false, call alx_fs_check_access(). */
bool alx_fs_may_as_owner(const struct alx_fs *fs, const struct alx_status *status, unsigned bits);
/* Return true if a delegation shows that @path does not exist, or is a file that this client is
 * writing. Looking up or creating such a path does not wait for the master. */
bool alx_fs_knows(struct alx_fs *fs, const char *path);
/* Check that the eviction of @path has finished. FAILED_PRECONDITION: the message names a file that
 * is still partly or fully cached. */
ALX_MUST_USE enum alx_code alx_fs_check_evicted(struct alx_fs *fs, const char *path,
                                                struct alx_error *err);
/* Write "host:port" of the primary master to @out, truncated to @out_bytes. */
ALX_MUST_USE enum alx_code alx_fs_leader(struct alx_fs *fs, char *out, size_t out_bytes,
                                         struct alx_error *err);

typedef void (*alx_path_fn)(void *context, const char *path);
/* Call @visit, in order, for each path at or below @path that differs from the UFS, is missing
 * there or is new there; at most 100,000 per call. Changes nothing: to sync, call
 * alx_fs_get_status() with ALX_SYNC_ALWAYS. */
ALX_MUST_USE enum alx_code alx_fs_check_consistency(struct alx_fs *fs, const char *path,
                                                    alx_path_fn visit, void *context,
                                                    struct alx_error *err);

/* Start (@on) or stop active sync: the masters keep the directory @path in sync with its UFS even
 * if no client accesses it. */
ALX_MUST_USE enum alx_code alx_fs_set_sync_point(struct alx_fs *fs, const char *path, bool on,
                                                 struct alx_error *err);
/* The state of the initial sync of a sync point. */
enum alx_sync_state { ALX_SYNC_SKIPPED, ALX_SYNC_RUNNING, ALX_SYNC_DONE };
typedef void (*alx_sync_point_fn)(void *context, const char *path, enum alx_sync_state state);
/* Call @visit for each directory under active sync. */
ALX_MUST_USE enum alx_code alx_fs_sync_points(struct alx_fs *fs, alx_sync_point_fn visit,
                                              void *context, struct alx_error *err);

/* --- Reading --- */

/* A read type for alx_file_open(): reopen the version in @status with the default read type. Skips
 * the permission check, and implies alx_file_pin(). */
#define ALX_READ_SAME ((enum alx_read_type)64)

/* Like alx_file_open(), but also open a file that is still being written. Reads return the data
 * written so far. Hosts other than the writer's see data after a second or two, or, if the writer's
 * host has no worker, only once the file is complete. */
ALX_MUST_USE enum alx_code alx_file_open_incomplete(struct alx_fs *fs, const char *path,
                                                    const struct alx_status *status,
                                                    struct alx_file **out_file,
                                                    struct alx_error *err);
/* Return the current length in bytes of the incomplete file @status; 0 if it is unknown. */
uint64_t alx_fs_incomplete_length(struct alx_fs *fs, const struct alx_status *status);
/* Return the descriptor of the local cache file that holds the whole file, or -1. For a reader the
 * data is complete and verified; for a writer it is the staging file. @file owns the descriptor. A
 * mount passes it to the kernel for passthrough. The result can change from -1 once reads have
 * cached the whole file. */
int alx_file_fd(struct alx_file *file);
/* Fetch a range and return a descriptor of the local cache file in which that range is complete and
 * verified. The caller closes *out_fd. If it is -1, use alx_file_pread(). After an error,
 * alx_file_pread() would only wait and fail again. */
ALX_MUST_USE enum alx_code alx_file_range_fd(struct alx_file *file, size_t length_bytes,
                                             uint64_t offset_bytes, int *out_fd,
                                             struct alx_error *err);
/* Add @bytes that were read through a descriptor to the cluster's metrics. */
void alx_file_count_read(struct alx_file *file, uint64_t bytes);
/* Reading: return false once the worker that provided the descriptor is gone. Data already read
 * stays valid, but a caller that caches open files should reopen this one. Cheap. */
bool alx_file_fresh(struct alx_file *file);
/* Reading: return true if the worker has evicted the cache file, whose space stays in use until
 * @file is closed. Also true if alx_file_open_incomplete() opened @file while it was incomplete. */
bool alx_file_evicted(struct alx_file *file);
/* Reading: return the eviction stamp from when @file was opened; 0 if it is unknown. It equals
 * alx_fs_eviction_stamp() until the local worker evicts the file or is about to. Once they differ,
 * a caller that caches open files should close this one. */
uint64_t alx_file_eviction_stamp(const struct alx_file *file);
/* Return the current eviction stamp of @file_id on the local worker; 0 if it is unknown. */
uint64_t alx_fs_eviction_stamp(struct alx_fs *fs, int64_t file_id);
/* Reading: bind @file to its current version, because the caller already returned data of it
 * through another alx_file. Reads fail with ESTALE once that version is replaced and its data is
 * gone. */
void alx_file_pin(struct alx_file *file);
/* Reading: keep @file readable after this process deletes or replaces it. Data that would be lost
 * is copied to this host first, which may take long. RESOURCE_EXHAUSTED: it does not fit, and later
 * reads may fail. */
ALX_MUST_USE enum alx_code alx_file_hold(struct alx_file *file, struct alx_error *err);
/* Reading: return true if the local worker has no space to keep the file, or had none when it was
 * opened. A caller that caches open files should reopen this one. */
bool alx_file_is_transient(const struct alx_file *file);
/* Report that these files were read again without being reopened. Call it periodically, because the
 * local worker evicts files that appear unused. May block briefly. Returns true if a disk of the
 * worker has failed: some of the files may be unreadable, so reopen them. */
bool alx_fs_read_again(struct alx_fs *fs, const uint64_t *file_ids, size_t count);
/* Return true if the cluster has more than one worker. The worker list is cached for
 * alluxio.user.worker.list.refresh.interval. May block briefly. */
bool alx_fs_has_several_workers(struct alx_fs *fs);
/* Return true if @status lists no local worker and the cluster has several workers. Refresh such a
 * status before reading if it is old. Otherwise the UFS may be read for data that another worker
 * has cached since. */
bool alx_fs_may_be_elsewhere(struct alx_fs *fs, const struct alx_status *status);
/* Return true if prefetching is possible: a worker runs on this host, the read type is not
 * NO_CACHE, and the location policy is local first. */
bool alx_fs_can_prefetch(struct alx_fs *fs);
/* Have the local worker cache these uncached @files, as far as they fit without evicting anything,
 * and wait for it. Files that are gone or changed are skipped. RESOURCE_EXHAUSTED: no free space.
 * UNAVAILABLE: the UFS is unavailable, or alx_fs_can_prefetch() is false. */
ALX_MUST_USE enum alx_code alx_fs_prefetch(struct alx_fs *fs, struct alx_status *const *files,
                                           size_t count, struct alx_error *err);
/* Open for reading those @files that the local worker has cached completely, in batched requests.
 * Each opened file has an alx_file_fd(), and the caller closes it. The other elements of @out_files
 * are set to NULL; all are unless alx_fs_can_prefetch(). */
void alx_fs_open_cached(struct alx_fs *fs, struct alx_status *const *files, size_t count,
                        struct alx_file **out_files);

/* --- Writing --- */

/* Truncate a staged file, or extend it with a hole, which uses no space. */
ALX_MUST_USE enum alx_code alx_file_set_length(struct alx_file *file, uint64_t length_bytes,
                                               struct alx_error *err);
/* Make the new, empty, staged @file start with the data of @old, which is open for reading. If @old
 * is cached on this host, its data is copied only when it is overwritten. Returns true and takes
 * ownership of @old on success. On false, the caller must write the data itself. */
ALX_MUST_USE bool alx_file_continue(struct alx_file *file, struct alx_file *old);
/* Writing: if @needed, fail with RESOURCE_EXHAUSTED when the cache is full, instead of falling back
 * to the UFS. Data written directly to the UFS cannot be modified afterwards. */
void alx_file_need_cache(struct alx_file *file, bool needed);
/* Return how many leading bytes of the file are still a hole in alx_file_fd(); see
 * alx_file_copy_base(). After alx_file_complete(), the descriptor has the whole file only if this
 * is 0. */
uint64_t alx_file_continued_bytes(const struct alx_file *file);
/* Return true if the file was only appended to, so that it starts with the whole old version. */
bool alx_file_grows(const struct alx_file *file);
/* Copy the alx_file_continued_bytes() of the old version into alx_file_fd(). */
ALX_MUST_USE enum alx_code alx_file_copy_base(struct alx_file *file, struct alx_error *err);
/* Writing: declare that a duplicate or a mapping of alx_file_fd() is in use from now on. Otherwise
 * a file that outgrows its tier is copied to a lower one, and alx_file_fd() refers to the copy. */
void alx_file_share_fd(struct alx_file *file);
/* Writing: return true if the kernel may write to alx_file_fd() directly. False for a file that is
 * staged on the local disk; see alx_create_options.random_access. */
bool alx_file_has_cache_handle(const struct alx_file *file);
/* Return the maximum length in bytes of a file that is staged on the local disk. */
uint64_t alx_fs_staging_max_bytes(const struct alx_fs *fs);
/* Reserve space on the worker for data written through the descriptor. Call it periodically.
 * RESOURCE_EXHAUSTED: the worker is full, and the data has nowhere else to go. */
ALX_MUST_USE enum alx_code alx_file_account(struct alx_file *file, struct alx_error *err);
/* Writing: make the file visible to other clients, if the master does not know it yet. */
ALX_MUST_USE enum alx_code alx_file_publish(struct alx_file *file, struct alx_error *err);
/* Writing: if this process dies before alx_file_put_in_place(), have the local worker, if it has
 * the file, replace file @existing_id at @path with the data written so far. UNIMPLEMENTED: the
 * worker is too old. */
ALX_MUST_USE enum alx_code alx_file_make_recoverable(struct alx_file *file, const char *path,
                                                     int64_t existing_id, struct alx_error *err);
/* Reserve the next version of the file @file_id for @staging, which is open for writing. Until
 * @staging is put in place or removed, alx_file_put_in_place() of other files fails with EBUSY.
 * With @staging NULL, only check that no other file holds the claim.
 *
 * ABORTED (EBUSY)   another file holds the claim
 * ABORTED (ESTALE)  @file_id was replaced or deleted */
ALX_MUST_USE enum alx_code alx_fs_claim(struct alx_fs *fs, int64_t file_id,
                                        const struct alx_file *staging, struct alx_error *err);
/* Writing: set the times that the file has once it is closed, whatever is written meanwhile. Only
 * the two times of @times are used, each if it is set (see struct alx_attributes). */
void alx_file_set_times(struct alx_file *file, const struct alx_attributes *times);
/* Writing: make the data survive a crash of this host once alx_file_complete() has returned,
 * regardless of the write type. Requires that the worker caches on a disk. */
void alx_file_sync_at_end(struct alx_file *file);
/* Writing: complete the file without freeing it. Afterwards the caller can get its status, close it
 * or cancel it. After an error it can only be cancelled. */
ALX_MUST_USE enum alx_code alx_file_complete(struct alx_file *file, struct alx_error *err);
/* The file that is to be replaced, and the conditions for replacing it. */
struct alx_existing {
    int64_t file_id; /* 0: any file */
    /* Another client was still writing the file. That client's close then fails with NOT_FOUND, and
     * it may continue from the new version. ABORTED (ESTALE): the file is complete by now. EBUSY:
     * workers already have its data, or status_private.alone is set. */
    bool unfinished;
    bool grows; /* the new version starts with the whole old one */
    /* The appended data could also follow a newer version. So also fail with ABORTED (ESTALE) if
     * the file changed in the UFS, unless the new version continues a cached one and is not written
     * through. */
    bool joins;
    /* Another client moved the file since it was opened. This client then gets an invalidation for
     * the change, like all others. */
    bool moved;
};
/* Atomically make the complete @file the new version of @existing at @to. The caller needs write
 * permission on @existing, whose attributes are kept (owner, mode, ACL, xattrs, pinning, TTL,
 * replication). Both files are followed if they were moved. ABORTED (ESTALE): @existing is gone. */
ALX_MUST_USE enum alx_code alx_file_put_in_place(struct alx_file *file, const char *to,
                                                 const struct alx_existing *existing,
                                                 struct alx_error *err);
/* Writing: alx_file_complete(), combined with alx_file_put_in_place() if the master can do both at
 * once. If *out_placed is false, the caller still has to put the file in place. If a write-through
 * file starts with all of @existing (alx_file_continue()) and the UFS can append, only the new data
 * is sent. */
ALX_MUST_USE enum alx_code alx_file_complete_for(struct alx_file *file, const char *to,
                                                 const struct alx_existing *existing,
                                                 bool *out_placed, struct alx_error *err);
/* Wait for the exclusive right to replace the file at @path. Use it when replacing keeps failing
 * with ESTALE because of other clients. The lock lasts for @ms, or until
 * alx_file_put_in_place(). */
ALX_MUST_USE enum alx_code alx_fs_lock_replace(struct alx_fs *fs, const char *path, uint32_t ms,
                                               struct alx_error *err);
/* Like alx_file_cancel(). Returns the id of the restored version, or else that of @file. */
int64_t alx_file_roll_back(struct alx_file *file);
/* Like alx_file_cancel(), but leave the path alone. Use it if the path was deleted meanwhile. */
void alx_file_abandon(struct alx_file *file);
/* Writing: return true if the local worker, which has the written data, is down. After its restart
 * it completes the file, unless alx_file_complete() has done so. A caller that will not retry calls
 * alx_file_abandon(). */
bool alx_file_is_orphaned(struct alx_file *file);
/* Writing: return true if the local worker restarted and lost the file. Even synced data is then
 * lost when this process exits, unless the file is completed. */
bool alx_file_is_lost(const struct alx_file *file);

#endif
