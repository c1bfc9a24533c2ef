/* liballuxd: the file system client. It has the semantics of Alluxio 2.9's client (read types,
 * write types, location policies, retries, master failover, metadata cache).
 *
 * Threads: any number of threads may share an alx_fs, or an alx_file that is open for reading. An
 * alx_file that is open for writing is for one thread at a time.
 *
 * Timeouts: every call blocks. It returns a result or an error within
 * alluxio.user.rpc.retry.max.duration (metadata) or alluxio.user.block.read.retry.max.duration
 * (data). alx_fs_set_interrupt() lets the caller end a wait early.
 *
 * Errors: a call that can fail returns an enum alx_code and describes a failure in *err.
 *
 * Paths are absolute ("/a/b") or URIs ("alluxio://host:port/a/b"). UFS means under file system.
 *
 * Defaults: in every struct of options or attributes, a zero field means "default" or "unchanged".
 * A NULL pointer to such a struct means that all its fields are zero. */
#ifndef ALLUXD_ALLUXD_H
#define ALLUXD_ALLUXD_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "alluxd/status.h"

#ifdef __cplusplus
extern "C" {
#endif

struct alx_conf; /* from alx_conf_new(), or a wrapper of the program's own (conf.h) */
struct alx_fs;
struct alx_file;

/* Load the site file in @conf_dir (NULL: $ALLUXIO_CONF_DIR, else the search path) and apply the
 * "key=value" @overrides. Free *out_conf with alx_conf_free(). */
ALX_MUST_USE enum alx_code alx_conf_new(const char *conf_dir, const char *const *overrides,
                                        size_t override_count, struct alx_conf **out_conf,
                                        struct alx_error *err);
/* Free @conf. Close the clients that use it first. NULL is a no-op. */
void alx_conf_free(struct alx_conf *conf);

/* Create a client. It connects on first use. @conf is borrowed until alx_fs_close(). */
ALX_MUST_USE enum alx_code alx_fs_open(struct alx_conf *conf, struct alx_fs **out_fs,
                                       struct alx_error *err);
/* Disconnect and free @fs. All its files must be closed. NULL is a no-op. */
void alx_fs_close(struct alx_fs *fs);

/* Polled on the waiting thread, about every 50 ms and before each retry. Returning true ends the
 * call with CANCELLED (EINTR). */
typedef bool (*alx_interrupted_fn)(void);
/* Install the callback that can interrupt the waits of @fs. NULL removes it. */
void alx_fs_set_interrupt(struct alx_fs *fs, alx_interrupted_fn interrupted);

/* How symbolic links in paths are resolved. Delete and rename always act on the link itself, and
 * recursive operations never follow links. */
enum alx_links {
    ALX_LINKS_SHOWN,    /* followed; listings show them as links */
    ALX_LINKS_NOFOLLOW, /* the same, but a final link is not followed, as in lstat(2) */
    ALX_LINKS_FOLLOWED, /* never followed: the caller has resolved them, like the kernel */
};
/* Set how @fs resolves symbolic links. The default is ALX_LINKS_SHOWN. */
void alx_fs_set_links(struct alx_fs *fs, enum alx_links links);

/* Require the directory @path to have the id @directory_id in this thread's following calls on
 * names in it. If another client has moved the directory, they fail with ABORTED (ESTALE), whatever
 * is at @path now. The last two expectations apply. */
void alx_fs_expect_directory(const char *path, int64_t directory_id);
/* Clear this thread's expectations from alx_fs_expect_directory(). */
void alx_fs_expect_nothing(void);

enum alx_read_type {
    ALX_READ_DEFAULT, /* alluxio.user.file.readtype.default */
    ALX_READ_NO_CACHE,
    ALX_READ_CACHE,
    ALX_READ_CACHE_PROMOTE,
    /* Like ALX_READ_NO_CACHE, but the read does not keep cached data from being evicted. */
    ALX_READ_AROUND,
    /* Reopen the version in @status with the default read type. Skips the permission check, and
     * implies alx_file_pin(). */
    ALX_READ_SAME,
};
enum alx_write_type {
    ALX_WRITE_DEFAULT, /* alluxio.user.file.writetype.default */
    ALX_WRITE_MUST_CACHE,
    ALX_WRITE_TRY_CACHE,
    ALX_WRITE_CACHE_THROUGH,
    ALX_WRITE_THROUGH,
    ALX_WRITE_ASYNC_THROUGH,
};

/* A sync interval: the master syncs a path with its UFS if the last sync is older than this many
 * milliseconds. Either a positive number, or one of these. */
#define ALX_SYNC_DEFAULT 0 /* alluxio.user.file.metadata.sync.interval */
#define ALX_SYNC_NEVER (-1)
#define ALX_SYNC_ALWAYS INT64_MIN

/* What happens to a path when its TTL expires. */
enum alx_ttl_action {
    ALX_TTL_DEFAULT,        /* alluxio.user.file.create.ttl.action */
    ALX_TTL_DELETE,         /* from the namespace and from the UFS */
    ALX_TTL_FREE,           /* evict it from the cache */
    ALX_TTL_DELETE_ALLUXIO, /* from the namespace only */
};

struct alx_location {
    int64_t worker_id;
    const char *host;
    uint16_t port; /* for data transfer (dataPort) */
    uint16_t rpc_port, web_port;
    const char *container_host, *domain_socket_path; /* "" when there is none */
    const char *node, *rack;                         /* tiered identity; NULL when not given */
    const char *tier;
    const char *medium;
};

struct alx_block {
    int64_t block_id;
    uint64_t offset_bytes; /* in the file */
    uint64_t length_bytes;
    const struct alx_location *locations;
    size_t location_count;
};

struct alx_bytes {
    const void *data;
    size_t length_bytes;
};

/* The metadata of a path. It is reference-counted and may be shared, so do not modify it. It owns
 * all its strings and arrays. Release it with alx_status_free(). */
struct alx_status {
    int64_t file_id;
    int64_t origin_id; /* file_id of the first version of the file */
    int64_t
        grown_id; /* file_id of the oldest version since which the file has only been appended to */
    /* If not 0: this file replaced that file while it was being written, and all of this file's
     * data was appended. */
    int64_t displaced_id;
    const char *name, *path, *ufs_path;
    const char *link;      /* target of a symbolic link, or NULL */
    uint64_t length_bytes; /* directory: number of children; link: length of the target */
    uint64_t block_size_bytes;
    int64_t creation_time_ms; /* since the epoch, like the times below; may be negative */
    int64_t modification_time_ns, access_time_ns;
    int64_t change_time_ns; /* last change of owner, mode, name or data; cannot be set */
    bool completed, folder, pinned, cacheable, persisted, mount_point;
    /* Incomplete file: its writer cannot continue if another file replaces it. Complete file: it
     * may be claimed, see alx_fs_claim(). */
    bool alone;
    int64_t ttl_ms;                 /* -1: none */
    enum alx_ttl_action ttl_action; /* never ALX_TTL_DEFAULT */
    const char *owner, *group;
    uint32_t mode;
    const char *persistence_state; /* "PERSISTED" ... */
    int64_t mount_id;
    int32_t in_alluxio_percentage, in_memory_percentage;
    int32_t replication_min, replication_max;
    const char *ufs_fingerprint;
    const struct alx_block *blocks;
    size_t block_count;
    const char *const *pinned_media;
    size_t pinned_media_count;
    const char *const *acl; /* "user::rw-" ... */
    size_t acl_count;
    const char *const *default_acl;
    size_t default_acl_count;
    const char *const *xattr_names; /* parallel to xattr_values */
    const struct alx_bytes *xattr_values;
    size_t xattr_count;
};
/* Release a reference to @status. The last one frees it. NULL is a no-op. */
void alx_status_free(struct alx_status *status);
/* Take another reference to @status and return it. Release it with alx_status_free(). */
struct alx_status *alx_status_ref(const struct alx_status *status);
struct alx_attributes;
/* Return a copy of @status with the owner, group, mode and times of @attributes, for a file that is
 * still open after it was deleted. Release it with alx_status_free(). NULL: out of memory. */
struct alx_status *alx_status_with(const struct alx_status *status,
                                   const struct alx_attributes *attributes);

/* Get the status of @path. See ALX_SYNC_DEFAULT for @sync_interval_ms. Release *out_status with
 * alx_status_free(). NOT_FOUND: @path does not exist. */
ALX_MUST_USE enum alx_code alx_fs_get_status(struct alx_fs *fs, const char *path,
                                             int64_t sync_interval_ms,
                                             struct alx_status **out_status, struct alx_error *err);

/* Like alx_fs_get_status(), but by id. NOT_FOUND: the file or directory no longer exists. */
ALX_MUST_USE enum alx_code alx_fs_find(struct alx_fs *fs, int64_t file_id,
                                       struct alx_status **out_status, struct alx_error *err);
/* Like alx_fs_find(), but also find a file that got a new id because another client recently
 * appended to it. @origin_id is from its status. */
ALX_MUST_USE enum alx_code alx_fs_find_grown(struct alx_fs *fs, int64_t file_id, int64_t origin_id,
                                             struct alx_status **out_status, struct alx_error *err);

/* Called for each entry of a listing. @status is borrowed for the call. Returning false stops the
 * listing without an error. */
typedef bool (*alx_list_fn)(void *context, const struct alx_status *status);
struct alx_list_options {
    bool recursive;
    bool load_metadata_only;
    int64_t sync_interval_ms; /* see ALX_SYNC_DEFAULT */
    const char *start_after; /* list only the names after this one; NULL: all. Not with recursive */
    uint32_t count_max;      /* maximum number of entries; 0: all. Not with recursive */
    /* List this directory even if it was moved; @path is its last known path. NOT_FOUND: it was
     * deleted. FAILED_PRECONDITION: its UFS was unmounted. NULL: list whatever is at @path. Not
     * with recursive. */
    const struct alx_status *directory;
};
/* Call @visit for each child of @path, in order of name. A recursive listing visits a parent before
 * its children. If @path is a file, visit the file itself. Memory use is bounded. */
ALX_MUST_USE enum alx_code alx_fs_list(struct alx_fs *fs, const char *path,
                                       const struct alx_list_options *options, alx_list_fn visit,
                                       void *context, struct alx_error *err);

/* Set *out_exists to whether @path exists. A missing path is not an error. */
ALX_MUST_USE enum alx_code alx_fs_exists(struct alx_fs *fs, const char *path, bool *out_exists,
                                         struct alx_error *err);

/* Check that this user may access @path. @bits are R_OK, W_OK and X_OK, as for access(2).
 * PERMISSION_DENIED: the user may not. */
ALX_MUST_USE enum alx_code alx_fs_check_access(struct alx_fs *fs, const char *path, uint32_t bits,
                                               struct alx_error *err);
/* Return true if this user owns @status and the owner's mode grants @bits. No other ACL entry
 * applies to the owner. On false, call alx_fs_check_access(). */
bool alx_fs_may_as_owner(const struct alx_fs *fs, const struct alx_status *status, unsigned bits);

struct alx_mkdir_options {
    bool recursive, allow_exists;
    uint32_t mode; /* 07777; 0: 0777 less the umask property */
    bool has_mode; /* use @mode even if it is 0 */
    enum alx_write_type write_type;
    const char *owner, *group; /* NULL: the caller; other values need a superuser */
};
/* Create the directory @path, and with @options->recursive its missing ancestors. ALREADY_EXISTS:
 * it exists, and @options->allow_exists is not set. */
ALX_MUST_USE enum alx_code alx_fs_mkdir(struct alx_fs *fs, const char *path,
                                        const struct alx_mkdir_options *options,
                                        struct alx_error *err);

/* Like alx_fs_mkdir(), for a caller that will create entries in the new directory. The master may
 * delegate the directory to this client at once. Release *out_status with alx_status_free(). */
ALX_MUST_USE enum alx_code alx_fs_make_directory(struct alx_fs *fs, const char *path,
                                                 const struct alx_mkdir_options *options,
                                                 struct alx_status **out_status,
                                                 struct alx_error *err);
/* Create a symbolic link at @path that points to @target, with the owner, group and write type of
 * @options. A write-through link is in the UFS on return. Release *out_status with
 * alx_status_free(). */
ALX_MUST_USE enum alx_code alx_fs_make_link(struct alx_fs *fs, const char *target, const char *path,
                                            const struct alx_mkdir_options *options,
                                            struct alx_status **out_status, struct alx_error *err);
/* Return true if a delegation shows that @path does not exist, or is a file that this client is
 * writing. Looking up or creating such a path does not wait for the master. */
bool alx_fs_knows(struct alx_fs *fs, const char *path);

enum alx_delete_kind {
    ALX_DELETE_ANY,
    ALX_DELETE_FILE,      /* unlink(2): INVALID_ARGUMENT (EISDIR) for a directory */
    ALX_DELETE_DIRECTORY, /* rmdir(2): INVALID_ARGUMENT (ENOTDIR) for anything else */
};
struct alx_delete_options {
    bool recursive, alluxio_only, unchecked;
    bool unmount;     /* also unmount the mount points below; otherwise they are an error */
    bool sync_parent; /* the next access to the parent syncs it with its UFS */
    enum alx_delete_kind kind;
};
/* Delete @path from the namespace and, unless @options->alluxio_only is set, from the UFS.
 * FAILED_PRECONDITION (ENOTEMPTY): the directory is not empty, and @options->recursive is not
 * set. */
ALX_MUST_USE enum alx_code alx_fs_delete(struct alx_fs *fs, const char *path,
                                         const struct alx_delete_options *options,
                                         struct alx_error *err);

enum alx_rename {
    ALX_RENAME_NEW,     /* ALREADY_EXISTS when @to exists */
    ALX_RENAME_REPLACE, /* rename(2): a file over a file, a directory over an empty directory */
};
/* Rename @from to @to atomically. @how says what happens if @to exists. */
ALX_MUST_USE enum alx_code alx_fs_rename(struct alx_fs *fs, const char *from, const char *to,
                                         enum alx_rename how, struct alx_error *err);

/* The fields of struct alx_attributes for which zero is also a value. */
enum alx_attribute {
    ALX_SET_MODE = 1 << 0,
    ALX_SET_MODIFICATION_TIME = 1 << 1,
    ALX_SET_ACCESS_TIME = 1 << 2,
    ALX_SET_PINNED = 1 << 3,
    ALX_SET_TTL = 1 << 4,
    ALX_SET_REPLICATION_MIN = 1 << 5,
    ALX_SET_REPLICATION_MAX = 1 << 6,
};
/* A change of attributes. A field is set if it is not zero, or if its bit is in @mask. All other
 * attributes stay as they are: {.pinned = true} pins, and {.mask = ALX_SET_PINNED} unpins. */
struct alx_attributes {
    uint32_t mask;                                /* bits of enum alx_attribute */
    const char *owner, *group;                    /* a name or a numeric id */
    bool any_group;                               /* as chown(2): the owner need not be a member */
    uint32_t mode;                                /* 07777 */
    int64_t modification_time_ns, access_time_ns; /* since the epoch */
    bool pinned;
    const char *const *pinned_media; /* only with @pinned */
    size_t pinned_media_count;
    int64_t ttl_ms;                           /* -1: none */
    enum alx_ttl_action ttl_action;           /* only with @ttl_ms */
    int32_t replication_min, replication_max; /* a maximum of -1: no limit */
    /* Directories only. 1: the next access syncs it with its UFS; -1: it does not. */
    int sync_next;
    bool recursive;
};
/* Return @mask of @attributes together with the bits of the fields that are not zero. */
uint32_t alx_attributes_mask(const struct alx_attributes *attributes);
/* Change the attributes of @path. INVALID_ARGUMENT: a value is out of range, or a field that it
 * depends on is not set; nothing is changed. */
ALX_MUST_USE enum alx_code alx_fs_set_attributes(struct alx_fs *fs, const char *path,
                                                 const struct alx_attributes *attributes,
                                                 struct alx_error *err);

/* The values are those of the wire protocol. */
enum alx_acl_type {
    ALX_ACL_OWNER,
    ALX_ACL_USER,
    ALX_ACL_OWNING_GROUP,
    ALX_ACL_GROUP,
    ALX_ACL_MASK,
    ALX_ACL_OTHER,
};
struct alx_acl_entry {
    enum alx_acl_type type;
    const char *name; /* of a USER or GROUP; else NULL */
    uint32_t bits;    /* R_OK, W_OK, X_OK as for access(2); ignored on removal */
    bool is_default;  /* inherited by new entries of this directory */
};
/* As setfacl(1). */
enum alx_acl_change {
    ALX_ACL_MODIFY,         /* -m */
    ALX_ACL_REPLACE,        /* --set: must include owner, owning group and others */
    ALX_ACL_REMOVE,         /* -x */
    ALX_ACL_REMOVE_ALL,     /* -b: takes no entries */
    ALX_ACL_REMOVE_DEFAULT, /* -k: takes no entries */
};
struct alx_acl_options {
    enum alx_acl_change change;
    const struct alx_acl_entry *entries;
    size_t entry_count;
    bool recursive;
};
/* Change the ACL of @path. INVALID_ARGUMENT: @options->change is unknown. */
ALX_MUST_USE enum alx_code alx_fs_set_acl(struct alx_fs *fs, const char *path,
                                          const struct alx_acl_options *options,
                                          struct alx_error *err);

/* Evict the cached data of @path from all workers. @forced also evicts pinned files. Each worker
 * evicts at its next heartbeat, including data that was cached again until then. */
ALX_MUST_USE enum alx_code alx_fs_evict(struct alx_fs *fs, const char *path, bool recursive,
                                        bool forced, struct alx_error *err);
/* Check that the eviction of @path has finished. FAILED_PRECONDITION: the message names a file that
 * is still partly or fully cached. */
ALX_MUST_USE enum alx_code alx_fs_check_evicted(struct alx_fs *fs, const char *path,
                                                struct alx_error *err);
/* Schedule the file @path to be persisted to the UFS after @wait_ms. Returns at once; the status of
 * the file shows when it is persisted. */
ALX_MUST_USE enum alx_code alx_fs_persist(struct alx_fs *fs, const char *path, int64_t wait_ms,
                                          struct alx_error *err);
/* Load all blocks of the file @path into the cache of one worker, preferably the local one. */
ALX_MUST_USE enum alx_code alx_fs_load(struct alx_fs *fs, const char *path, struct alx_error *err);

struct alx_mount_option {
    const char *key, *value;
};
struct alx_mount_options {
    bool read_only, shared;
    const struct alx_mount_option *properties;
    size_t property_count;
    /* Receives the warnings of a successful call, for example that the credentials are read-only or
     * that options were dropped. May be NULL. */
    void (*warn)(const char *text);
};
/* Mount the UFS at @ufs_uri on @path. */
ALX_MUST_USE enum alx_code alx_fs_mount(struct alx_fs *fs, const char *path, const char *ufs_uri,
                                        const struct alx_mount_options *options,
                                        struct alx_error *err);
/* Replace all options of the mount at @path. This also accepts the current state of the UFS: one
 * that was emptied while no master ran is treated as empty. */
ALX_MUST_USE enum alx_code alx_fs_update_mount(struct alx_fs *fs, const char *path,
                                               const struct alx_mount_options *options,
                                               struct alx_error *err);
/* Remove the mount at @path from the namespace. The data in its UFS is not deleted. */
ALX_MUST_USE enum alx_code alx_fs_unmount(struct alx_fs *fs, const char *path,
                                          struct alx_error *err);
struct alx_mount_point {
    const char *path, *ufs_uri, *ufs_type;
    int64_t capacity_bytes, used_bytes; /* -1: unknown */
    bool read_only, shared;
    int64_t mount_id;
    const struct alx_mount_option *properties;
    size_t property_count;
};
typedef void (*alx_mount_fn)(void *context, const struct alx_mount_point *mount);
/* Call @visit for each mount point. Its argument is valid until it returns. */
ALX_MUST_USE enum alx_code alx_fs_mounts(struct alx_fs *fs, alx_mount_fn visit, void *context,
                                         struct alx_error *err);

/* Force a metadata sync on the next access to @path or anything below it, regardless of the sync
 * interval. Use it after changing the UFS directly. */
ALX_MUST_USE enum alx_code alx_fs_needs_sync(struct alx_fs *fs, const char *path,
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

struct alx_space {
    int64_t capacity_bytes, used_bytes;
};
/* Get the total and used cache capacity of the cluster. */
ALX_MUST_USE enum alx_code alx_fs_space(struct alx_fs *fs, struct alx_space *out_space,
                                        struct alx_error *err);

/* Write "host:port" of the primary master to @out, truncated to @out_bytes. */
ALX_MUST_USE enum alx_code alx_fs_leader(struct alx_fs *fs, char *out, size_t out_bytes,
                                         struct alx_error *err);

/* --- Files --- */

struct alx_create_options {
    enum alx_write_type write_type;
    uint64_t block_size_bytes; /* 0: alluxio.user.block.size.bytes.default */
    uint32_t mode;             /* 07777; 0: 0666 less the umask property */
    bool has_mode;             /* use @mode even if it is 0 */
    bool recursive, overwrite;
    /* Like overwrite, but keeps the old file's attributes (see alx_file_put_in_place()). */
    bool rewrite;
    int64_t existing_id;       /* with rewrite: ABORTED unless the path has this file id; 0: any */
    const char *owner, *group; /* NULL: the caller; other values need a superuser */
    int64_t ttl_ms;            /* 0: alluxio.user.file.create.ttl; -1: none */
    enum alx_ttl_action ttl_action;
    /* Allow random writes and reading back. Without a local worker, the file is staged on the local
     * disk until it is complete, up to alluxd.user.file.private.size. Otherwise such a client
     * streams the file sequentially as it is written. */
    bool anywhere;
    /* If this process dies, the local worker, if it has the file, completes it with the data
     * written so far, as on a local disk. Otherwise the file stays incomplete. */
    bool recoverable;
    /* Expected length, used to choose a tier that can hold the file; 0: unknown. Not a limit. */
    uint64_t expected_bytes;
};
/* Create the file @path and open it for writing. The file is incomplete until alx_file_close()
 * returns OK. Free *out_file with alx_file_close() or alx_file_cancel(). */
ALX_MUST_USE enum alx_code alx_file_create(struct alx_fs *fs, const char *path,
                                           const struct alx_create_options *options,
                                           struct alx_file **out_file, struct alx_error *err);

/* Open the file @path for reading. @status is its status if the caller has it (the file takes its
 * own reference), or NULL to fetch it. For an uncached file a worker checks that the UFS still has
 * that version; if not, alx_file_status() returns a newer one. Free *out_file with
 * alx_file_close().
 *
 * FAILED_PRECONDITION (EISDIR)  @path is a directory
 * UNAVAILABLE (EBUSY)           the file is incomplete */
ALX_MUST_USE enum alx_code alx_file_open(struct alx_fs *fs, const char *path,
                                         const struct alx_status *status,
                                         enum alx_read_type read_type, struct alx_file **out_file,
                                         struct alx_error *err);

/* Like alx_file_open(), but also open a file that is still being written. Reads return the data
 * written so far. Hosts other than the writer's see data after a second or two, or, if the writer's
 * host has no worker, only once the file is complete. */
ALX_MUST_USE enum alx_code alx_file_open_incomplete(struct alx_fs *fs, const char *path,
                                                    const struct alx_status *status,
                                                    struct alx_file **out_file,
                                                    struct alx_error *err);
/* Return the current length in bytes of the incomplete file @status; 0 if it is unknown. */
uint64_t alx_fs_incomplete_length(struct alx_fs *fs, const struct alx_status *status);

/* Read @length_bytes at @offset_bytes. *out_bytes is smaller only at the end of the file. Fastest
 * if @data and @offset_bytes have the same offset within a page. A file that is being written
 * returns the data written so far; UNIMPLEMENTED if its writer has no alx_file_fd(). */
ALX_MUST_USE enum alx_code alx_file_pread(struct alx_file *file, void *data, size_t length_bytes,
                                          uint64_t offset_bytes, size_t *out_bytes,
                                          struct alx_error *err);
/* Append @length_bytes to a file that is open for writing. FAILED_PRECONDITION (EBADF): it is open
 * for reading. RESOURCE_EXHAUSTED: the cache is full, and the data has nowhere else to go. */
ALX_MUST_USE enum alx_code alx_file_write(struct alx_file *file, const void *data,
                                          size_t length_bytes, struct alx_error *err);
/* Write @length_bytes at @offset_bytes. Holes read as zeros. Only for files that are staged on this
 * host until close (alx_file_fd() >= 0). */
ALX_MUST_USE enum alx_code alx_file_pwrite(struct alx_file *file, const void *data,
                                           size_t length_bytes, uint64_t offset_bytes,
                                           struct alx_error *err);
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
/* Return the length of @file in bytes. For a file that is being written, that is its length so
 * far. */
uint64_t alx_file_length(const struct alx_file *file);
/* Return the descriptor of the local cache file that holds the whole file, or -1. For a reader the
 * data is complete and verified; for a writer it is the staging file. @file owns the descriptor. A
 * mount passes it to the kernel for passthrough. The result can change from -1 once reads have
 * cached the whole file. */
int alx_file_fd(struct alx_file *file);
/* Writing: declare that a duplicate or a mapping of alx_file_fd() is in use from now on. Otherwise
 * a file that outgrows its tier is copied to a lower one, and alx_file_fd() refers to the copy. */
void alx_file_share_fd(struct alx_file *file);
/* Writing: return true if the kernel may write to alx_file_fd() directly. False for a file that is
 * staged on the local disk; see alx_create_options.anywhere. */
bool alx_file_has_cache_handle(const struct alx_file *file);
/* Return the maximum length in bytes of a file that is staged on the local disk. */
uint64_t alx_fs_staging_max_bytes(const struct alx_fs *fs);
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
/* Return true if the file is persisted, and no worker had it when @status was fetched. */
bool alx_status_is_uncached(const struct alx_status *status);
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
/* Return the status from when @file was opened or created. It is valid as long as @file. The result
 * changes if a read finds the file replaced and returns data of the new version. */
const struct alx_status *alx_file_status(const struct alx_file *file);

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
     * workers already have its data, or alx_status.alone is set. */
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
/* Close and free @file. A file that is open for writing is completed first; if that fails, it is
 * cancelled and still freed. */
ALX_MUST_USE enum alx_code alx_file_close(struct alx_file *file, struct alx_error *err);
/* Free @file, and discard any data written to it. If the UFS has a previous version, the path shows
 * that again. Otherwise the path is removed, or stays as an empty file if it was created with an
 * existing_id. NULL is a no-op. */
void alx_file_cancel(struct alx_file *file);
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

#ifdef __cplusplus
}
#endif
#endif
