/* Under file system (UFS) interface, with one driver per URI scheme. Calls block; make them from a
 * thread pool.
 *
 * Thread: any number of threads may share a ufs or a reader. A writer is single-threaded.
 *
 * Paths are relative to the mount's root: "/" or "/a/b". A path that is not normalised, contains
 * ".." or is too long (posix ENAMETOOLONG) fails with INVALID_ARGUMENT. No call escapes the root:
 * symbolic links below it are never followed, and a path through one is NOT_FOUND (posix ENOTDIR).
 *
 * Errors common to all calls:
 * UNAVAILABLE          disk or network failure, or the root is missing
 * RESOURCE_EXHAUSTED   the disk or quota is full
 * PERMISSION_DENIED    access refused (posix EPERM for a file under retention)
 * UNKNOWN              the server reported a conflict
 * FAILED_PRECONDITION  reading or copying an archived file (posix ENODATA)
 *
 * Only functions that document it return ABORTED, because callers treat it as a race and restart
 * without backoff. */
#ifndef ALX_UFS_UFS_H
#define ALX_UFS_UFS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/limits.h"
#include "common/base/sink.h"
#include "common/base/status.h"

struct conf;
struct ufs;
struct ufs_reader;
struct ufs_writer;

enum ufs_type { UFS_FILE, UFS_DIRECTORY, UFS_LINK };

#define UFS_TIME_UNCHANGED INT64_MIN
#define UFS_USER_BYTES 64
#define UFS_CONTENT_HASH_BYTES 96

struct ufs_status {
    enum ufs_type type;
    uint64_t length_bytes; /* 0 unless a file */
    /* See times.h. UFS_TIME_UNCHANGED for a directory whose mtime the UFS does not report. */
    int64_t mtime_ns;
    uint32_t mode;              /* permission bits, with set-id and sticky */
    char owner[UFS_USER_BYTES]; /* "" if the UFS has no owners */
    char group[UFS_USER_BYTES];
    /* Changes whenever the content may have changed. Local: length, mtime and ctime in ns, and
     * inode number. Object stores: the ETag. "" for a directory. */
    char content_hash[UFS_CONTENT_HASH_BYTES];
    /* Symlink target, borrowed. Set by ufs_list(); after ufs_stat(), use ufs_read_link(). */
    const char *link;
};

/* Options of a mount: key/value pairs, e.g. credentials. Borrowed during ufs_open(). */
struct ufs_option {
    const char *key, *value;
};

/* Set the site configuration, which supplies the properties that a mount's options do not set. Call
 * once, before the first ufs_open(); otherwise the defaults apply. @site must outlive every ufs. */
void ufs_set_site(const struct conf *site);

/* Open the root @uri: "/data", "file:///data", "s3://bucket/prefix" ...
 * INVALID_ARGUMENT     unknown scheme (the message lists the known ones)
 * NOT_FOUND            the root does not exist
 * FAILED_PRECONDITION  the root is not a directory */
ALX_MUST_USE enum alx_code ufs_open(const char *uri, const struct ufs_option *options,
                                    size_t option_count, struct ufs **out_ufs,
                                    struct alx_error *err);
/* Make running and future calls to HTTP-based UFSs fail promptly, for process shutdown. Other
 * drivers are unaffected. */
void ufs_stop_all(void);
void ufs_close(struct ufs *ufs); /* Close all readers and writers first. NULL is a no-op. */
const char *ufs_uri(const struct ufs *ufs);
/* Make ufs_list() remove temporary files that have not been written for @after_ms, whose writers
 * are presumed dead. Only for callers that may modify the UFS. Drivers without temporary files
 * clean up by other means. */
void ufs_remove_leftovers(struct ufs *ufs, uint32_t after_ms);

/* Return how long calls have been pending without any reply from the UFS. Such calls cannot be
 * cancelled, and the server of a `hard` NFS mount may never return. Returns 0 if the UFS responds,
 * is idle, or has a driver with its own timeouts. Reader and writer calls do not count. */
uint64_t ufs_silent_ms(struct ufs *ufs);
/* Return true if a call is in progress, with any driver. Reader and writer calls do not count. */
bool ufs_is_busy(struct ufs *ufs);
/* Return Server.UfsErrors for this URI. It counts every failed call, including those of readers and
 * writers. */
int64_t ufs_failure_count(struct ufs *ufs);
/* Return true if a call failed within the last @within_ms because the UFS is read-only or full.
 * Writer calls do not count. */
bool ufs_has_refused(struct ufs *ufs, uint64_t within_ms);

/* Capabilities of a UFS. Owners, modes and times that it cannot store exist only in the namespace:
 * the calls below ignore them, and statuses report constant values. */
struct ufs_capabilities {
    bool changes; /* false: read-only; every change fails with FAILED_PRECONDITION */
    /* ufs_rename() is supported; it is atomic and takes constant time. If false, use ufs_copy(). */
    bool renames;
    /* The UFS has real directories, and allows nothing below a file. If false, directories are
     * implied by name prefixes. */
    bool directories;
    bool owners; /* and groups */
    bool modes;
    bool times; /* mtimes can be set */
    bool links;
    bool grows; /* ufs_append() */
    bool async; /* ufs_read_start() */
    bool trees; /* ufs_list_trees(), if ufs_lists_trees() is true for the instance */
    /* Read-only access is common, and ufs_check_writable() detects it. */
    bool refuses;
    bool charges; /* each request may cost money */
};
const struct ufs_capabilities *ufs_capabilities(const struct ufs *ufs);

/* Return Alluxio's name for the UFS type, as used in mount tables and fingerprints: "local", "s3",
 * "hdfs" ... Returns "unknown" if no driver handles the scheme. */
const char *ufs_type_of_uri(const char *uri);
/* Return the capabilities of the driver for @uri, or NULL if no driver handles the scheme. */
const struct ufs_capabilities *ufs_capabilities_of_uri(const char *uri);
/* Validate @uri without opening it. INVALID_ARGUMENT as for ufs_open(). */
ALX_MUST_USE enum alx_code ufs_check_uri(const char *uri, struct alx_error *err);

/* Join @root_uri and @path into the full URI sent on the wire (FileInfo.ufsPath). Returns false if
 * it does not fit. */
ALX_MUST_USE bool ufs_full_path(const char *root_uri, const char *path, char *out,
                                size_t out_bytes);

/* Get the status of @path. NOT_FOUND: it is absent, or a parent is not a directory (posix ENOTDIR).
 * Devices, sockets and FIFOs fail with FAILED_PRECONDITION and are omitted from listings. */
ALX_MUST_USE enum alx_code ufs_stat(struct ufs *ufs, const char *path, struct ufs_status *out,
                                    struct alx_error *err);

/* Read the target of a symbolic link, which need not exist. NOT_FOUND: @path is not a link. */
ALX_MUST_USE enum alx_code ufs_read_link(struct ufs *ufs, const char *path,
                                         char out[LIMIT_PATH_BYTES + 1], struct alx_error *err);

/* List the children of a directory, each once, unordered. @visit returns false to stop early; the
 * call still returns OK. A child that vanishes during the listing is omitted; an unreadable one is
 * an error. PERMISSION_DENIED with UFS_ERRNO_UNLISTED: the UFS does not list this directory for any
 * user. */
#define UFS_ERRNO_UNLISTED EOPNOTSUPP
typedef bool (*ufs_visit_fn)(void *context, const char *name, const struct ufs_status *status);
ALX_MUST_USE enum alx_code ufs_list(struct ufs *ufs, const char *path, ufs_visit_fn visit,
                                    void *context, struct alx_error *err);

/* A recursive listing of some subdirectories of @path. Each directory yields the same entries as
 * with ufs_list(). On a UFS with a flat, ordered key space (ufs_lists_trees()), this takes one
 * request per few thousand names instead of one per directory. */
struct ufs_trees {
    const char *path;
    const char *const *names; /* subdirectories, unordered, no duplicates */
    size_t count;             /* 1 or more */
    void *context;
    /* Enter a directory: one of @names, or an already visited child of the current directory.
     * Return false to stop. */
    bool (*enter)(void *context, const char *name);
    ufs_visit_fn visit;           /* a child of the current directory; false stops */
    void (*leave)(void *context); /* all children of the current directory were visited */
};
/* Return true if ufs_list_trees() can be used. A driver disables it permanently for a server that
 * turns out to handle it badly. */
bool ufs_lists_trees(const struct ufs *ufs);
/* List @trees. Returns OK even if stopped early. Use ufs_list() for any directory that did not get
 * a leave() call: it was visited only in part, or appears to be empty. */
ALX_MUST_USE enum alx_code ufs_list_trees(struct ufs *ufs, const struct ufs_trees *trees,
                                          struct alx_error *err);

/* Return true and the path if a file system was mounted over a directory in which this process had
 * found entries. Those entries are hidden until it is unmounted. ufs_end_cover() acknowledges the
 * report. */
bool ufs_covered(struct ufs *ufs, char out_path[LIMIT_PATH_BYTES + 1]);
void ufs_end_cover(struct ufs *ufs, const char *path);

/* Watches a directory tree for external changes. Thread: one at a time. */
struct ufs_watch;
struct ufs_event {
    const char *directory; /* parent of the created, changed or deleted entry */
    const char *name;      /* entry name; "" for the watched directory itself */
    bool tree;             /* A directory appeared. Earlier changes inside it were not observed. */
};
typedef void (*ufs_event_fn)(void *context, const struct ufs_event *event);
/* Start watching @path; every later change is reported. @ufs must outlive the watch.
 * UNIMPLEMENTED       the UFS does not report changes, or not all of them
 * RESOURCE_EXHAUSTED  the system limit on watched directories was reached */
ALX_MUST_USE enum alx_code ufs_watch_open(struct ufs *ufs, const char *path,
                                          struct ufs_watch **out_watch, struct alx_error *err);
/* Wait up to @timeout_ms for events and pass them to @visit. ABORTED: events may have been lost.
 * After any error, close the watch, open a new one and run a full metadata sync. */
ALX_MUST_USE enum alx_code ufs_watch_wait(struct ufs_watch *watch, uint32_t timeout_ms,
                                          ufs_event_fn visit, void *context, struct alx_error *err);
void ufs_watch_close(struct ufs_watch *watch); /* NULL is a no-op */

/* Open a file for reading. To save a round trip, a remote driver may defer the request until the
 * first read, which then returns NOT_FOUND for a missing file. */
ALX_MUST_USE enum alx_code ufs_open_reader(struct ufs *ufs, const char *path,
                                           struct ufs_reader **out_reader, struct alx_error *err);
/* Read exactly @length_bytes, or fewer at end of file; *out_bytes is the count. If the file was
 * replaced since it was opened, this reads the old version or fails with ABORTED. A UFS that can do
 * neither returns the new version, so check ufs_reader_stat() after reading. */
ALX_MUST_USE enum alx_code ufs_pread(struct ufs_reader *reader, void *data, size_t length_bytes,
                                     uint64_t offset_bytes, size_t *out_bytes,
                                     struct alx_error *err);
/* Like ufs_pread(), for callers that cache the data themselves. Bypasses the page cache to avoid
 * double caching, unless part of the file is already there. This saves a third of the time and CPU
 * for a small file; a large file loses the kernel's readahead. @data must come from
 * io_memory_new(), because the rest of its last page may be overwritten. */
ALX_MUST_USE enum alx_code ufs_pread_once(struct ufs_reader *reader, void *data,
                                          size_t length_bytes, uint64_t offset_bytes,
                                          size_t *out_bytes, struct alx_error *err);
/* An asynchronous read, embedded in the caller's struct. Requires ufs_capabilities.async. From a
 * successful ufs_read_start() until @done, the driver owns this struct and @data, the struct must
 * not move, and the reader must stay open. */
struct ufs_read {
    /* Set by the caller. */
    struct ufs_reader *reader;
    void *data;          /* NULL: write to @sink, on a driver thread */
    struct sink *sink;   /* borrowed until @done */
    size_t length_bytes; /* 1 or more */
    uint64_t offset_bytes;
    /* Called once, on a driver thread, never from within ufs_read_start(). Must not block. */
    void (*done)(struct ufs_read *read);
    /* Valid in @done. Same meaning as *out_bytes and the error of ufs_pread(). */
    size_t read_bytes;
    struct alx_error error;
    /* Private to ufs.c and to the driver. */
    uint64_t began_ns;
    void *context;
};
/* Start @read. If this fails, @done is never called. */
ALX_MUST_USE enum alx_code ufs_read_start(struct ufs_read *read, struct alx_error *err);
/* Get the status of the open file (fstat), to detect a change during the read. Sends no request if
 * the read replies already identified the version. */
ALX_MUST_USE enum alx_code ufs_reader_stat(struct ufs_reader *reader, struct ufs_status *out,
                                           struct alx_error *err);
/* Return the descriptor of a local file for copy_file_range/sendfile, or -1. The reader owns it. */
int ufs_reader_fd(const struct ufs_reader *reader);
void ufs_reader_close(struct ufs_reader *reader);

struct ufs_attributes {
    const char *owner, *group; /* NULL: unchanged; best effort (needs privilege) */
    /* Permission bits, with set-id and sticky. -1: unchanged; new files get 0644, directories 0755.
     * Set-id bits are applied only if both owner and group are given and can be set. */
    int32_t mode;
    int64_t mtime_ns; /* UFS_TIME_UNCHANGED: unchanged */
    /* Make ufs_set_attributes() fail with PERMISSION_DENIED, and change nothing, if the owner or
     * group cannot be set. */
    bool owner_required;
};

/* Create a file, which appears atomically at commit and replaces any existing file. Creates missing
 * parents. The local driver writes to ".alluxio_tmp.<random>" in the same directory (hidden from
 * ufs_list), syncs and renames. */
ALX_MUST_USE enum alx_code ufs_create(struct ufs *ufs, const char *path,
                                      const struct ufs_attributes *attributes,
                                      struct ufs_writer **out_writer, struct alx_error *err);
/* Append to the file. If @data is NULL, write zeros, as a hole where the UFS supports that. */
ALX_MUST_USE enum alx_code ufs_write(struct ufs_writer *writer, const void *data,
                                     size_t length_bytes, struct alx_error *err);
/* Commit the file. Always frees the writer; an error leaves nothing behind. @out (may be NULL)
 * receives the status of the new file. */
ALX_MUST_USE enum alx_code ufs_commit(struct ufs_writer *writer, struct ufs_status *out,
                                      struct alx_error *err);
void ufs_abort(struct ufs_writer *writer);

/* Append @data to a file in place, durably. Open descriptors and hard links see the new data.
 * Requires ufs_capabilities.grows.
 * @known     the file's status from ufs_stat()
 * @mtime_ns  UFS_TIME_UNCHANGED means the current time
 * @out       the new status; longer than expected after a concurrent append
 *
 * FAILED_PRECONDITION: the file was replaced or modified. After any error the file has its old
 * length, unless the UFS did not reply or another process has appended since. */
ALX_MUST_USE enum alx_code ufs_append(struct ufs *ufs, const char *path,
                                      const struct ufs_status *known, const void *data,
                                      size_t length_bytes, int64_t mtime_ns, struct ufs_status *out,
                                      struct alx_error *err);

/* Hidden files: written by one process, published by another. Only the leader knows a file's path
 * once a worker has finished writing it, so the worker writes it invisibly and the master publishes
 * it under the path lock. Until then it has a hidden name if the UFS can rename; otherwise it is a
 * pending upload, identified by a ticket. */
#define UFS_TEMPORARY_BYTES 32u
/* Make a name for a hidden file. The same @key gives the same name. */
void ufs_temporary_name(uint64_t key, char out[UFS_TEMPORARY_BYTES]);

#define UFS_TICKET_BYTES 2048u
struct ufs_hidden {
    const char *hidden; /* path whose name comes from ufs_temporary_name() */
    const char *path;   /* final path, as currently known */
    const char *ticket; /* from ufs_commit_hidden(); not needed to create */
};

/* Like ufs_create(), but a missing parent is NOT_FOUND. Discarding the file while it is being
 * written makes the commit fail. */
ALX_MUST_USE enum alx_code ufs_create_hidden(struct ufs *ufs, const struct ufs_hidden *file,
                                             const struct ufs_attributes *attributes,
                                             struct ufs_writer **out_writer, struct alx_error *err);
/* Like ufs_commit(), for a hidden file. @out_ticket is a string, "" if the UFS can rename. The
 * mtime and content hash in @out are 0 and "" if not known yet. */
ALX_MUST_USE enum alx_code ufs_commit_hidden(struct ufs_writer *writer, struct ufs_status *out,
                                             char out_ticket[UFS_TICKET_BYTES],
                                             struct alx_error *err);
/* Move a hidden file to file->path, replacing an existing file or link. The parent must exist.
 * NOT_FOUND  no such hidden file; with a ticket, only if it was never published
 * ABORTED    the ticket is for a path other than file->path; write the file again */
ALX_MUST_USE enum alx_code ufs_publish(struct ufs *ufs, const struct ufs_hidden *file,
                                       struct alx_error *err);
/* Delete a hidden file, best effort. A leftover stays hidden and is removed with its directory or
 * after a timeout. */
void ufs_discard(struct ufs *ufs, const struct ufs_hidden *file);

/* Create a directory and its missing parents. An existing directory is OK and left unchanged.
 * ALREADY_EXISTS: a file has the name. @attributes may be NULL, as in ufs_create(). The directory
 * remains when its last file is deleted or renamed. */
ALX_MUST_USE enum alx_code ufs_mkdir(struct ufs *ufs, const char *path,
                                     const struct ufs_attributes *attributes,
                                     struct alx_error *err);
/* Create a symbolic link to @target, with the semantics of ufs_create() plus ufs_commit().
 * UNIMPLEMENTED: the UFS has no links, so they exist only in the namespace. */
ALX_MUST_USE enum alx_code ufs_symlink(struct ufs *ufs, const char *target, const char *path,
                                       const struct ufs_attributes *attributes,
                                       struct alx_error *err);
/* Delete a file, a link (never its target) or an empty directory. FAILED_PRECONDITION (ENOTEMPTY):
 * the directory has entries. An absent path gives NOT_FOUND, or OK if the UFS does not report
 * that. */
ALX_MUST_USE enum alx_code ufs_delete(struct ufs *ufs, const char *path, enum ufs_type type,
                                      struct alx_error *err);
/* Like ufs_delete(), but without a sync, for entries of a directory that ufs_delete() removes
 * afterwards. A whole tree then costs one sync. */
ALX_MUST_USE enum alx_code ufs_delete_in_tree(struct ufs *ufs, const char *path, enum ufs_type type,
                                              struct alx_error *err);
/* Like ufs_delete_in_tree(), for several files of @directory. Absent @names are skipped. A remote
 * UFS deletes up to a thousand per request. */
ALX_MUST_USE enum alx_code ufs_delete_files(struct ufs *ufs, const char *directory,
                                            const char *const *names, size_t count,
                                            struct alx_error *err);
/* Rename within this UFS, replacing an existing file or link. The parent of @to must exist. The
 * content hash may change, as it may with ufs_set_attributes(). */
ALX_MUST_USE enum alx_code ufs_rename(struct ufs *ufs, const char *from, const char *to,
                                      struct alx_error *err);
/* Copy a file or a directory tree, on a UFS that cannot rename. Replaces an existing file. An error
 * may leave a partial copy at @to. */
ALX_MUST_USE enum alx_code ufs_copy(struct ufs *ufs, const char *from, const char *to,
                                    struct alx_error *err);
/* Finish a ufs_copy(): delete the originals at @from if @moved, otherwise the copies at @to.
 * Idempotent, and may run in another process. Only files present at both paths are deleted, so
 * external additions and changes survive. OK if nothing exists. */
ALX_MUST_USE enum alx_code ufs_end_copy(struct ufs *ufs, const char *from, const char *to,
                                        bool moved, struct alx_error *err);
/* Set attributes. For a link, set those of the link itself and ignore the mode. Sends no request if
 * the UFS stores none of them. */
ALX_MUST_USE enum alx_code ufs_set_attributes(struct ufs *ufs, const char *path,
                                              const struct ufs_attributes *attributes,
                                              struct alx_error *err);
/* Check for write access at @path without changing anything. PERMISSION_DENIED: the UFS refused. OK
 * is no guarantee. Only buckets and local directories are checked. */
ALX_MUST_USE enum alx_code ufs_check_writable(struct ufs *ufs, const char *path,
                                              struct alx_error *err);
/* Return true if the UFS stores any of @attributes. */
bool ufs_stores_attributes(const struct ufs *ufs, const struct ufs_attributes *attributes);
/* Check that the root can be listed, in constant time where the UFS allows. */
ALX_MUST_USE enum alx_code ufs_check(struct ufs *ufs, struct alx_error *err);
/* Get the size and usage of the file system that holds the root; -1 if unknown. */
ALX_MUST_USE enum alx_code ufs_space(struct ufs *ufs, int64_t *out_total_bytes,
                                     int64_t *out_used_bytes, struct alx_error *err);
/* Remove leftovers of killed writers that are older than the UFS options allow. May be slow. */
ALX_MUST_USE enum alx_code ufs_clean_up(struct ufs *ufs, struct alx_error *err);

#endif
