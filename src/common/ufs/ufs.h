/* Under file systems: one interface, a driver per scheme. Blocking; call it from a pool.
 * Thread: a ufs, and a reader of it, may be used by any number of threads at once; a writer by one.
 * Paths are relative to the mount's root: "/" or "/a/b". One that is not normalised, has ".." or
 * is too long (posix ENAMETOOLONG) is INVALID_ARGUMENT everywhere. Nothing leaves the root: no
 * symbolic link below it is ever followed, so what lies behind one is NOT_FOUND (posix ENOTDIR). A
 * failing disk or network, and a root that is away, are UNAVAILABLE, a full disk or quota is
 * RESOURCE_EXHAUSTED, refused access PERMISSION_DENIED (posix EPERM for a file under retention).
 * A conflict that the server reports is UNKNOWN. Reading or copying an archived file is
 * FAILED_PRECONDITION (posix ENODATA). Only the functions that say so return ABORTED: callers take
 * it for a race and restart without a backoff. */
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

#define UFS_TIME_LEAVE INT64_MIN
#define UFS_USER_BYTES 64
#define UFS_CONTENT_HASH_BYTES 96

struct ufs_status {
    enum ufs_type type;
    uint64_t length_bytes; /* of a file, else 0 */
    int64_t mtime_ns; /* times.h; UFS_TIME_LEAVE: a directory of which the store does not tell */
    uint32_t mode;    /* permission bits, with set-id and sticky */
    char owner[UFS_USER_BYTES]; /* "": a store without owners does not say */
    char group[UFS_USER_BYTES];
    /* Changes whenever the content may have changed; local: length, mtime in ns, ctime in ns,
     * inode; object stores: the ETag. "" for a directory. */
    char content_hash[UFS_CONTENT_HASH_BYTES];
    /* Where a link leads, borrowed. ufs_list() sets it; after ufs_stat() ask ufs_read_link(). */
    const char *link;
};

/* Options of a mount: key/value pairs, e.g. credentials. Borrowed during ufs_open(). */
struct ufs_option {
    const char *key, *value;
};

/* What a mount's options leave open, the site's properties say. Called once, before the first
 * ufs_open(); @site outlives every ufs. Without it the defaults count. */
void ufs_set_site(const struct conf *site);

/* Open the root @uri: "/data", "file:///data", "s3://bucket/prefix" ...
 * INVALID_ARGUMENT: unknown scheme (the message names the known ones). NOT_FOUND: no such root.
 * FAILED_PRECONDITION: not a directory. */
ALX_MUST_USE enum alx_code ufs_open(const char *uri, const struct ufs_option *options,
                                    size_t option_count, struct ufs **out_ufs,
                                    struct alx_error *err);
/* The process ends, and waits no longer for stores that are asked over HTTP: calls that run, and all later
 * ones, fail soon. Others go on. */
void ufs_stop_all(void);
void ufs_close(struct ufs *ufs); /* no reader or writer may be left; NULL is a no-op */
const char *ufs_uri(const struct ufs *ufs);
/* For who may change the store. From now on ufs_list() removes hidden files that nobody has written to for
 * @after_ms: their writers died. A store that has no such files has its own ways. */
void ufs_remove_leftovers(struct ufs *ufs, uint32_t after_ms);

/* For how long has the store answered none of the calls that wait for it? They cannot be ended: the server
 * of a share that is mounted `hard` may be gone for good. 0: it answers, or is not asked, or its driver
 * gives up by itself. Calls of readers and writers do not count. */
uint64_t ufs_silent_ms(struct ufs *ufs);
/* Does such a call wait for it at the moment, whatever its driver? */
bool ufs_is_asked(struct ufs *ufs);
/* Server.UfsErrors of its URI: it changes with each call that fails, of readers and writers too. */
int64_t ufs_failure_count(struct ufs *ufs);
/* Has a call failed within the last @within_ms since the store is read-only or full? Not those of writers. */
bool ufs_has_refused(struct ufs *ufs, uint64_t within_ms);

/* What a store can do, so that nobody has to try. Owners, modes and times that it does not keep are the
 * namespace's alone: the calls below leave them out, and its statuses always say the same of them. */
struct ufs_abilities {
    bool changes; /* false: it is only read, and every change is refused (FAILED_PRECONDITION) */
    /* There is ufs_rename(). It takes a moment, whatever the size, and is done wholly or not at all. Else
     * there is ufs_copy(). */
    bool renames;
    /* The store itself has directories, and lets nothing lie below a file. Else names alone make them. */
    bool directories;
    bool owners; /* with their groups */
    bool modes;
    bool times; /* of modification, as they are set */
    bool links;
    bool grows; /* ufs_append() */
    bool async; /* ufs_read_start() */
    bool trees; /* ufs_list_trees(), if ufs_lists_trees() says so of the single store */
    /* Who may read it may often not write, and ufs_check_writable() finds out. */
    bool refuses;
    bool charges; /* each request may cost money */
};
const struct ufs_abilities *ufs_abilities(const struct ufs *ufs);

/* The kind of store as Alluxio names it, in mount tables and fingerprints: "local", "s3", "hdfs" ...
 * "unknown": no driver has the URI's scheme. */
const char *ufs_type_of_uri(const char *uri);
/* What stores of this kind can do; NULL: no driver has the URI's scheme. */
const struct ufs_abilities *ufs_abilities_of_uri(const char *uri);
/* INVALID_ARGUMENT, as of ufs_open(): no driver has the URI's scheme. */
ALX_MUST_USE enum alx_code ufs_check_uri(const char *uri, struct alx_error *err);

/* A path under the root as the full URI text the wire carries (FileInfo.ufsPath): root + path.
 * False when it does not fit. */
ALX_MUST_USE bool ufs_full_path(const char *root_uri, const char *path, char *out,
                                size_t out_bytes);

/* NOT_FOUND: absent, or a parent is not a directory (posix ENOTDIR). What is neither file nor
 * directory nor link (device, socket, FIFO) is FAILED_PRECONDITION, and is left out of listings. */
ALX_MUST_USE enum alx_code ufs_stat(struct ufs *ufs, const char *path, struct ufs_status *out,
                                    struct alx_error *err);

/* The text of a symbolic link, whatever it leads to. NOT_FOUND: there is none. */
ALX_MUST_USE enum alx_code ufs_read_link(struct ufs *ufs, const char *path,
                                         char out[LIMIT_PATH_BYTES + 1], struct alx_error *err);

/* Children of a directory, each once, in no order. @visit returns false to stop early (the call is still OK).
 * A child that vanishes meanwhile is left out; one that cannot be read is an error.
 * PERMISSION_DENIED with UFS_ERRNO_UNLISTED: the store shows nobody what is in it, so no right would mend that. */
#define UFS_ERRNO_UNLISTED EOPNOTSUPP
typedef bool (*ufs_visit_fn)(void *context, const char *name, const struct ufs_status *status);
ALX_MUST_USE enum alx_code ufs_list(struct ufs *ufs, const char *path, ufs_visit_fn visit,
                                    void *context, struct alx_error *err);

/* Some directories of @path, each with all that lies below it. Of each directory is told what ufs_list() would
 * tell of it. Where a store has all names in one order (ufs_lists_trees()) that takes a request for some
 * thousand names, instead of one for each directory. */
struct ufs_trees {
    const char *path;
    const char *const *names; /* of the directories, in any order, each once */
    size_t count;             /* 1 or more */
    void *context;
    /* A directory: one of @names, or a child of the one entered last, which was visited before. False stops. */
    bool (*enter)(void *context, const char *name);
    ufs_visit_fn visit;           /* a child of the one entered last; false stops */
    void (*leave)(void *context); /* that one: all of its children were visited */
};
/* Some stores of a kind that can do so turn out not to do it well: then never again. */
bool ufs_lists_trees(const struct ufs *ufs);
/* OK also when it was stopped. Of a directory that was not left by then ask ufs_list(): not all of it was
 * visited, or nothing seems to lie in it. */
ALX_MUST_USE enum alx_code ufs_list_trees(struct ufs *ufs, const struct ufs_trees *trees,
                                          struct alx_error *err);

/* Was another file system mounted over a directory in which this process had found something? That lies hidden, and is
 * absent until it is unmounted. False: no, or that was dealt with. */
bool ufs_covered(struct ufs *ufs, char out_path[LIMIT_PATH_BYTES + 1]);
void ufs_end_cover(struct ufs *ufs, const char *path);

/* Hears what others change in a directory, and in all directories below it. Thread: one at a time. */
struct ufs_watch;
struct ufs_event {
    const char *directory; /* in which something is new, changed or gone */
    const char *name;      /* of it; "": the watched directory itself */
    bool tree;             /* a directory has come. What happened in it before this nobody heard */
};
typedef void (*ufs_event_fn)(void *context, const struct ufs_event *news);
/* From now on everything is heard. The ufs must stay until the watch is closed.
 * UNIMPLEMENTED: the store tells nothing, or not all. RESOURCE_EXHAUSTED: the system does not let us watch
 * so many directories. */
ALX_MUST_USE enum alx_code ufs_watch_open(struct ufs *ufs, const char *path,
                                          struct ufs_watch **out_watch, struct alx_error *err);
/* Hand on all news, for which it waits @timeout_ms at most. After any error close the watch, open another
 * one, and compare everything; ABORTED: something may have been missed. */
ALX_MUST_USE enum alx_code ufs_watch_wait(struct ufs_watch *watch, uint32_t timeout_ms,
                                          ufs_event_fn visit, void *context, struct alx_error *err);
void ufs_watch_close(struct ufs_watch *watch); /* NULL is a no-op */

/* A store far away may be asked only when the first byte is read, to save a journey: that there is no
 * such file is NOT_FOUND then. */
ALX_MUST_USE enum alx_code ufs_open_reader(struct ufs *ufs, const char *path,
                                           struct ufs_reader **out_reader, struct alx_error *err);
/* Exactly @length_bytes unless the file ends before; *out_bytes tells. When the file was replaced since it
 * was opened, this reads the old content, or is ABORTED. A store that can do neither reads the new one,
 * and ufs_reader_stat() tells: so ask it after reading. */
ALX_MUST_USE enum alx_code ufs_pread(struct ufs_reader *reader, void *data, size_t length_bytes,
                                     uint64_t offset_bytes, size_t *out_bytes,
                                     struct alx_error *err);
/* As ufs_pread(), for callers that keep what they read in a cache of their own. It reads past the
 * page cache, so that memory does not hold the bytes twice, unless something of the file is there
 * already. For a small file that takes a third less time and work; a large one misses the kernel's
 * readahead. @data is of io_memory_new(): the rest of its last page may be written to. */
ALX_MUST_USE enum alx_code ufs_pread_once(struct ufs_reader *reader, void *data,
                                          size_t length_bytes, uint64_t offset_bytes,
                                          size_t *out_bytes, struct alx_error *err);
/* A read that keeps no thread waiting, so that hundreds run at a time. Only where the store can do that
 * (ufs_abilities.async). Embedded. From a successful ufs_read_start() until @done it belongs to the store,
 * with @data, and must not move; the reader stays open. */
struct ufs_read {
    /* Set by the caller. */
    struct ufs_reader *reader;
    void *data;          /* NULL: the bytes go to @sink, on a thread of the store */
    struct sink *sink;   /* borrowed until @done */
    size_t length_bytes; /* 1 or more */
    uint64_t offset_bytes;
    /* Runs once, on a thread of the store, and must not block; never from within ufs_read_start(). */
    void (*done)(struct ufs_read *read);
    /* Valid in @done: as *out_bytes and the errors of ufs_pread(). */
    size_t read_bytes;
    struct alx_error error;
    /* Private to ufs.c and to the driver. */
    uint64_t began_ns;
    void *context;
};
/* On an error @done never runs. */
ALX_MUST_USE enum alx_code ufs_read_start(struct ufs_read *read, struct alx_error *err);
/* The status of what was read (fstat), to see that the file is still what it was. A store whose answers
 * say which version they are of is not asked again. */
ALX_MUST_USE enum alx_code ufs_reader_stat(struct ufs_reader *reader, struct ufs_status *out,
                                           struct alx_error *err);
/* The descriptor of a local file for copy_file_range/sendfile, or -1. Owned by the reader. */
int ufs_reader_fd(const struct ufs_reader *reader);
void ufs_reader_close(struct ufs_reader *reader);

struct ufs_attributes {
    const char *owner, *group; /* NULL: leave; set best effort (needs privilege) */
    /* Permission bits, with set-id and sticky; -1: leave, new files get 0644, directories 0755. The
     * set-id bits act for owner and group: they are set only where both are given and can be set. */
    int32_t mode;
    int64_t mtime_ns; /* UFS_TIME_LEAVE: leave */
    /* ufs_set_attributes(): PERMISSION_DENIED when owner or group cannot be set, and nothing changes. */
    bool owner_required;
};

/* A writer's file appears whole at commit, or not at all: local writes to a temporary name in the
 * same directory (".alluxio_tmp.<random>", hidden from ufs_list), syncs, renames. Missing parents
 * are made. An existing file is replaced. */
ALX_MUST_USE enum alx_code ufs_create(struct ufs *ufs, const char *path,
                                      const struct ufs_attributes *attributes,
                                      struct ufs_writer **out_writer, struct alx_error *err);
/* @data NULL: zeros, which take no room where the store can have holes. */
ALX_MUST_USE enum alx_code ufs_write(struct ufs_writer *writer, const void *data,
                                     size_t length_bytes, struct alx_error *err);
/* Frees the writer whatever happens; on an error nothing is left behind. @out (may be NULL): the
 * status of the new file. */
ALX_MUST_USE enum alx_code ufs_commit(struct ufs_writer *writer, struct ufs_status *out,
                                      struct alx_error *err);
void ufs_abort(struct ufs_writer *writer);

/* Only where ufs_abilities.grows. Put @data at the end of a file, in place: who has it open sees it grow, and all
 * its names have the new content. It survives a power cut when this returns. @known: what ufs_stat() said of the file.
 * @mtime_ns: UFS_TIME_LEAVE: now.
 * @out: what it would say now; longer than expected when somebody else has appended in that very moment.
 * FAILED_PRECONDITION: it is another file by now, or was changed. After any error it ends where it did before, unless
 * the store did not answer, or somebody else has appended since. */
ALX_MUST_USE enum alx_code ufs_append(struct ufs *ufs, const char *path,
                                      const struct ufs_status *known, const void *data,
                                      size_t length_bytes, int64_t mtime_ns, struct ufs_status *out,
                                      struct alx_error *err);

/* A file that one process writes and another puts in its place. Only the leading master knows where a
 * file belongs by the time a worker has written it. So the worker writes it where nobody sees it, and the
 * master publishes it in its turn. Until then a store that renames has it under a hidden name. Another
 * one has an upload that waits to be completed: the ticket says which. */
#define UFS_TEMPORARY_BYTES 32u
/* A name for such a file. The same @key gives the same name. */
void ufs_temporary_name(uint64_t key, char out[UFS_TEMPORARY_BYTES]);

#define UFS_TICKET_BYTES 2048u
struct ufs_hidden {
    const char *hidden; /* a path with a name of ufs_temporary_name() */
    const char *path;   /* where the file belongs, as far as is known */
    const char *ticket; /* of ufs_commit_hidden(); not needed to create */
};

/* As ufs_create(), but missing parents are not made: NOT_FOUND. Whoever discards the file while it is
 * written has the commit fail. */
ALX_MUST_USE enum alx_code ufs_create_hidden(struct ufs *ufs, const struct ufs_hidden *file,
                                             const struct ufs_attributes *attributes,
                                             struct ufs_writer **out_writer, struct alx_error *err);
/* As ufs_commit(), of such a writer. @out_ticket is text, "" where the store renames. The time and the
 * content hash of @out may be known only later: then they are 0 and "". */
ALX_MUST_USE enum alx_code ufs_commit_hidden(struct ufs_writer *writer, struct ufs_status *out,
                                             char out_ticket[UFS_TICKET_BYTES],
                                             struct alx_error *err);
/* Replaces an existing file or link; the parent must exist.
 * NOT_FOUND: there is no such file; with a ticket only when none was published by it.
 * ABORTED: the ticket is for another path than file->path: write it again. */
ALX_MUST_USE enum alx_code ufs_publish(struct ufs *ufs, const struct ufs_hidden *file,
                                       struct alx_error *err);
/* Nobody wants it any more. Best effort: what stays is hidden, and goes with its directory, or after a
 * time. */
void ufs_discard(struct ufs *ufs, const struct ufs_hidden *file);

/* Missing parents are made; an existing directory is OK and left as it is. ALREADY_EXISTS: a file
 * has the name. @attributes may be NULL, as in ufs_create(). A directory stays until it is deleted
 * itself, also when the last file in it is deleted or renamed. */
ALX_MUST_USE enum alx_code ufs_mkdir(struct ufs *ufs, const char *path,
                                     const struct ufs_attributes *attributes,
                                     struct alx_error *err);
/* A symbolic link with the text @target, as ufs_create() and ufs_commit() make a file. UNIMPLEMENTED:
 * this under file system has no links; they are the namespace's alone. */
ALX_MUST_USE enum alx_code ufs_symlink(struct ufs *ufs, const char *target, const char *path,
                                       const struct ufs_attributes *attributes,
                                       struct alx_error *err);
/* Files, links and empty directories; FAILED_PRECONDITION (ENOTEMPTY). NOT_FOUND when absent, or OK where
 * the store does not tell. A link is deleted, never what it leads to. */
ALX_MUST_USE enum alx_code ufs_delete(struct ufs *ufs, const char *path, enum ufs_type type,
                                      struct alx_error *err);
/* The same for what lies in a directory that ufs_delete() removes afterwards. Only that last removal is
 * synced, so that a million files do not sync a million times. */
ALX_MUST_USE enum alx_code ufs_delete_in_tree(struct ufs *ufs, const char *path, enum ufs_type type,
                                              struct alx_error *err);
/* The same for files of one directory, named without it; those that are not there are passed over. A store
 * far away takes a thousand with one request. */
ALX_MUST_USE enum alx_code ufs_delete_files(struct ufs *ufs, const char *directory,
                                            const char *const *names, size_t count,
                                            struct alx_error *err);
/* Replaces an existing file or link; within this ufs. The parent of @to must exist. As after
 * ufs_set_attributes(), the content hash may be another one. */
ALX_MUST_USE enum alx_code ufs_rename(struct ufs *ufs, const char *from, const char *to,
                                      struct alx_error *err);
/* Where the store does not rename: a file, or a directory with all that is in it, is at @from and @to
 * afterwards. Replaces a file. After an error some of it may be at @to. */
ALX_MUST_USE enum alx_code ufs_copy(struct ufs *ufs, const char *from, const char *to,
                                    struct alx_error *err);
/* Also in another process, and again: deletes the originals at @from when it @moved, else the copies at @to.
 * Only what is at both goes, so what others have put or changed there stays. OK when nothing is there. */
ALX_MUST_USE enum alx_code ufs_end_copy(struct ufs *ufs, const char *from, const char *to,
                                        bool moved, struct alx_error *err);
/* Of a link: its own, but for the mode, which it has not. Where the store keeps nothing of what is set,
 * it is not even asked. */
ALX_MUST_USE enum alx_code ufs_set_attributes(struct ufs *ufs, const char *path,
                                              const struct ufs_attributes *attributes,
                                              struct alx_error *err);
/* Does the store let us write at @path? It is asked without changing anything, so OK only means that it has not
 * said no. PERMISSION_DENIED: it has. Only buckets and local directories are asked. */
ALX_MUST_USE enum alx_code ufs_check_writable(struct ufs *ufs, const char *path,
                                              struct alx_error *err);
/* Does the store keep anything of them? */
bool ufs_keeps(const struct ufs *ufs, const struct ufs_attributes *attributes);
/* Can the root be listed? Costs the same however much is in it, as far as the store allows. */
ALX_MUST_USE enum alx_code ufs_check(struct ufs *ufs, struct alx_error *err);
/* Of the file system that holds the root; -1 where unknown. */
ALX_MUST_USE enum alx_code ufs_space(struct ufs *ufs, int64_t *out_total_bytes,
                                     int64_t *out_used_bytes, struct alx_error *err);
/* Remove what killed writers left, if it is as old as the store's options say. May take long. */
ALX_MUST_USE enum alx_code ufs_clean_up(struct ufs *ufs, struct alx_error *err);

#endif
