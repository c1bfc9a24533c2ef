/* liballuxd: the file system client. It has the semantics of Alluxio 2.9's client (read types,
 * write types, location policies, retries, master failover, metadata cache). These rules apply to
 * every function, unless its comment says otherwise.
 *
 * Threads: any number of threads may share an alx_fs, an alx_status, or an alx_file that is open
 * for reading. An alx_file that is open for writing is for one thread at a time. No other thread
 * may use an object while it is closed or freed. Callbacks run on the calling thread. After
 * fork(2), the child must not use or close the alx_fs and alx_file objects of its parent.
 *
 * Ownership: arguments are borrowed until the call returns. Outputs are named out_x, and are valid
 * only after ALX_OK.
 *
 * Timeouts: every call blocks. It returns a result or an error within
 * alluxio.user.rpc.retry.max.duration (metadata) or alluxio.user.block.read.retry.max.duration
 * (data). alx_fs_set_interrupt() lets the caller end a wait early.
 *
 * Errors: a call that can fail returns an enum alx_code and describes a failure in *err, which must
 * not be NULL. Each function lists its own errors, with the errno of alx_error_errno() in
 * parentheses. Any call that contacts the cluster can also fail with:
 *
 * INVALID_ARGUMENT    a path, an option or a property is invalid
 * NOT_FOUND           the path does not exist
 * PERMISSION_DENIED   the user may not do this, or the UFS is mounted read-only
 * UNAUTHENTICATED     the cluster does not accept the user
 * UNAVAILABLE or      the cluster or the UFS did not reply in time; a change may still have been
 * DEADLINE_EXCEEDED   made
 * CANCELLED (EINTR)   the interrupt callback ended the wait
 * RESOURCE_EXHAUSTED  out of memory
 * UNIMPLEMENTED       an option is set that this version of the library does not have
 *
 * Paths are absolute ("/a/b") or URIs ("alluxio://host:port/a/b"). UFS means under file system.
 *
 * Defaults: in every struct of options or attributes, a zero field means "default" or "unchanged".
 * A NULL pointer to such a struct means that all its fields are zero.
 *
 * Compatibility: a struct that starts with @size may get more fields at its end. Other structs
 * never change.
 *  - Options: zero the struct, and set @size to its sizeof. A newer library uses defaults for the
 *    fields that the program does not have. An older library accepts unknown fields if they are
 *    zero. A @size of 0 means the struct of version 0.1, so later fields are then not read.
 *  - Results: the library allocates the struct and sets @size. Check ALX_HAS_FIELD() before reading
 *    a field that was added after version 0.1. */
#ifndef ALLUXD_ALLUXD_H
#define ALLUXD_ALLUXD_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "alluxd/status.h"

#ifdef __cplusplus
extern "C" {
#endif

/* The version of this header. Later versions have larger numbers. */
#define ALX_MAKE_VERSION(major, minor, patch) (1000000 * (major) + 1000 * (minor) + (patch))
#define ALX_VERSION ALX_MAKE_VERSION(0, 1, 0)
/* Return the ALX_VERSION of the library that the program runs with. */
int alx_version(void);

/* True if the library has filled in @field of the struct that @result points to. */
#define ALX_HAS_FIELD(result, field)                                                               \
    ((size_t)((const char *)(&(result)->field + 1) - (const char *)(result)) <= (result)->size)

/* --- Clients --- */

struct alx_conf;
struct alx_fs;
struct alx_file;

/* Load the site file in @conf_dir (NULL: $ALLUXIO_CONF_DIR, else the search path) and apply the
 * "key=value" @overrides. Free *out_conf with alx_conf_free(). INVALID_ARGUMENT: a property is
 * invalid; the message names it. */
ALX_MUST_USE enum alx_code alx_conf_new(const char *conf_dir, const char *const *overrides,
                                        size_t override_count, struct alx_conf **out_conf,
                                        struct alx_error *err);
/* Free @conf. Close the clients that use it first. NULL is a no-op. */
void alx_conf_free(struct alx_conf *conf);

/* Create a client. It connects on first use. @conf is borrowed until *out_fs is freed with
 * alx_fs_close(). INVALID_ARGUMENT: the client cannot work with a property of @conf. */
ALX_MUST_USE enum alx_code alx_fs_open(struct alx_conf *conf, struct alx_fs **out_fs,
                                       struct alx_error *err);
/* Disconnect and free @fs. All its files must be closed. NULL is a no-op. */
void alx_fs_close(struct alx_fs *fs);

/* Polled on the waiting thread, about every 50 ms and before each retry. Returning true ends the
 * call with CANCELLED (EINTR). */
typedef bool (*alx_interrupted_fn)(void);
/* Install the callback that can interrupt the waits of all threads on @fs. NULL removes it. */
void alx_fs_set_interrupt(struct alx_fs *fs, alx_interrupted_fn interrupted);

/* How symbolic links in paths are resolved. Delete and rename always act on the link itself, and
 * recursive operations never follow links. */
enum alx_links {
    ALX_LINKS_SHOWN,    /* followed; listings show them as links */
    ALX_LINKS_NOFOLLOW, /* the same, but a final link is not followed, as in lstat(2) */
    ALX_LINKS_RESOLVED, /* never followed: the caller has resolved them, like the kernel */
};
/* Set how @fs resolves symbolic links, for all threads. The default is ALX_LINKS_SHOWN. */
void alx_fs_set_links(struct alx_fs *fs, enum alx_links links);

enum alx_read_type {
    ALX_READ_DEFAULT, /* alluxio.user.file.readtype.default */
    ALX_READ_NO_CACHE,
    ALX_READ_CACHE,
    ALX_READ_CACHE_PROMOTE,
    /* Like ALX_READ_NO_CACHE, but the read does not keep cached data from being evicted. */
    ALX_READ_AROUND,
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

/* --- Looking up and listing --- */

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
    size_t size;
    int64_t file_id; /* changes when the file is rewritten */
    const char *name, *path, *ufs_path;
    const char *link;      /* target of a symbolic link, or NULL */
    uint64_t length_bytes; /* directory: number of children; link: length of the target */
    uint64_t block_size_bytes;
    int64_t creation_time_ms; /* since the epoch, like the times below; may be negative */
    int64_t modification_time_ns, access_time_ns;
    int64_t change_time_ns; /* last change of owner, mode, name or data; cannot be set */
    bool completed, folder, pinned, cacheable, persisted, mount_point;
    int64_t ttl_ms;                 /* -1: none */
    enum alx_ttl_action ttl_action; /* never ALX_TTL_DEFAULT */
    uint32_t mode;                  /* 07777 */
    const char *owner, *group;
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

/* Get the status of @path. See ALX_SYNC_DEFAULT for @sync_interval_ms. Release *out_status with
 * alx_status_free(). NOT_FOUND: @path does not exist. */
ALX_MUST_USE enum alx_code alx_fs_get_status(struct alx_fs *fs, const char *path,
                                             int64_t sync_interval_ms,
                                             struct alx_status **out_status, struct alx_error *err);
/* Set *out_exists to whether @path exists. A missing path is not an error. */
ALX_MUST_USE enum alx_code alx_fs_exists(struct alx_fs *fs, const char *path, bool *out_exists,
                                         struct alx_error *err);
/* Check that this user may access @path. @bits are R_OK, W_OK and X_OK, as for access(2).
 * PERMISSION_DENIED: the user may not. */
ALX_MUST_USE enum alx_code alx_fs_check_access(struct alx_fs *fs, const char *path, uint32_t bits,
                                               struct alx_error *err);

/* Called for each entry of a listing. @status is borrowed for the call; alx_status_ref() keeps it.
 * Returning false stops the listing without an error. */
typedef bool (*alx_list_fn)(void *context, const struct alx_status *status);
struct alx_list_options {
    size_t size;
    bool recursive;
    bool load_metadata_only;  /* load the entries from the UFS, but do not visit them */
    int64_t sync_interval_ms; /* see ALX_SYNC_DEFAULT */
    const char *start_after; /* list only the names after this one; NULL: all. Not with recursive */
    uint32_t count_max;      /* maximum number of entries; 0: all. Not with recursive */
    /* List this directory even if it was moved; @path is its last known path. NOT_FOUND: it was
     * deleted. FAILED_PRECONDITION: its UFS was unmounted. NULL: list whatever is at @path. Not
     * with recursive. */
    const struct alx_status *directory;
};
/* Call @visit for each child of @path, in order of name. A recursive listing visits a parent before
 * its children. If @path is a file, visit the file itself. Memory use is bounded. A listing that
 * fails may have visited some entries. */
ALX_MUST_USE enum alx_code alx_fs_list(struct alx_fs *fs, const char *path,
                                       const struct alx_list_options *options, alx_list_fn visit,
                                       void *context, struct alx_error *err);

/* --- Changing the namespace --- */

struct alx_mkdir_options {
    size_t size;
    bool recursive, allow_exists;
    /* Ask the master for a delegation of the new directory, because the caller is about to fill it.
     * The client can then create files in it without waiting for the master. */
    bool delegate;
    bool has_mode; /* use @mode even if it is 0 */
    uint32_t mode; /* 07777; 0: 0777 less the umask property */
    enum alx_write_type write_type;
    const char *owner, *group; /* NULL: the caller; other values need a superuser */
};
/* Create the directory @path. Release *out_status with alx_status_free(); @out_status may be NULL.
 *
 * ALREADY_EXISTS  @path exists; with @options->allow_exists, only if it is not a directory
 * NOT_FOUND       its parent is missing, and @options->recursive is not set */
ALX_MUST_USE enum alx_code alx_fs_mkdir(struct alx_fs *fs, const char *path,
                                        const struct alx_mkdir_options *options,
                                        struct alx_status **out_status, struct alx_error *err);
/* Create a symbolic link at @path that points to @target, with the owner, group and write type of
 * @options. A write-through link is in the UFS on return. Release *out_status with
 * alx_status_free(); @out_status may be NULL. ALREADY_EXISTS: @path exists. */
ALX_MUST_USE enum alx_code alx_fs_make_link(struct alx_fs *fs, const char *target, const char *path,
                                            const struct alx_mkdir_options *options,
                                            struct alx_status **out_status, struct alx_error *err);

enum alx_delete_kind {
    ALX_DELETE_ANY,
    ALX_DELETE_FILE,      /* unlink(2): INVALID_ARGUMENT (EISDIR) for a directory */
    ALX_DELETE_DIRECTORY, /* rmdir(2): INVALID_ARGUMENT (ENOTDIR) for anything else */
};
struct alx_delete_options {
    size_t size;
    bool recursive;
    bool alluxio_only; /* keep the data in the UFS */
    bool unchecked;    /* also delete UFS entries that the namespace does not have */
    bool unmount;      /* also unmount the mount points below; otherwise they are an error */
    enum alx_delete_kind kind;
    bool sync_parent; /* the next access to the parent syncs it with its UFS */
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
/* Rename @from to @to. The change is atomic in the namespace. @how says what happens if @to exists.
 *
 * ALREADY_EXISTS                   @to exists, and @how is ALX_RENAME_NEW
 * FAILED_PRECONDITION (ENOTEMPTY)  @to is a directory that is not empty */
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
    size_t size;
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
    bool recursive;
    /* Directories only. 1: the next access syncs it with its UFS; -1: it does not. */
    int sync_next;
};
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
    size_t size;
    enum alx_acl_change change;
    bool recursive;
    const struct alx_acl_entry *entries;
    size_t entry_count;
};
/* Change the ACL of @path.
 *
 * INVALID_ARGUMENT  @options->change is unknown, or an entry cannot be removed
 * UNKNOWN           ALX_ACL_REPLACE lacks the owner, the owning group or others */
ALX_MUST_USE enum alx_code alx_fs_set_acl(struct alx_fs *fs, const char *path,
                                          const struct alx_acl_options *options,
                                          struct alx_error *err);

/* --- Controlling the cache --- */

/* Evict the cached data of @path from all workers. Each worker evicts at its next heartbeat,
 * including data that was cached again until then. UNKNOWN, as in Alluxio: a file is not persisted,
 * a file is pinned and @forced is not set, or a directory has entries and @recursive is unset. */
ALX_MUST_USE enum alx_code alx_fs_evict(struct alx_fs *fs, const char *path, bool recursive,
                                        bool forced, struct alx_error *err);
/* Schedule the file @path to be persisted to the UFS after @wait_ms. Returns at once; the status of
 * the file shows when it is persisted. INVALID_ARGUMENT: the file is incomplete. */
ALX_MUST_USE enum alx_code alx_fs_persist(struct alx_fs *fs, const char *path, int64_t wait_ms,
                                          struct alx_error *err);
/* Load all blocks of the file @path into the cache of one worker, preferably the local one, and
 * wait for it. Fails like alx_file_open(). To load a directory, see alx_job_load() in jobs.h. */
ALX_MUST_USE enum alx_code alx_fs_load(struct alx_fs *fs, const char *path, struct alx_error *err);
/* Force a metadata sync on the next access to @path or anything below it, regardless of the sync
 * interval. Use it after changing the UFS directly. */
ALX_MUST_USE enum alx_code alx_fs_needs_sync(struct alx_fs *fs, const char *path,
                                             struct alx_error *err);

struct alx_space {
    int64_t capacity_bytes, used_bytes;
};
/* Get the total and used cache capacity of the cluster. */
ALX_MUST_USE enum alx_code alx_fs_space(struct alx_fs *fs, struct alx_space *out_space,
                                        struct alx_error *err);

/* --- UFS mounts --- */

struct alx_mount_option {
    const char *key, *value;
};
struct alx_mount_options {
    size_t size;
    bool read_only, shared;
    const struct alx_mount_option *properties;
    size_t property_count;
    /* Receives the warnings of a successful call, for example that the credentials are read-only or
     * that options were dropped. May be NULL. */
    void (*warn)(const char *text);
};
/* Mount the UFS at @ufs_uri on @path, which must not exist yet. PERMISSION_DENIED: the user is not
 * a superuser, and alluxd.master.mount.allowed.prefixes does not list @ufs_uri. */
ALX_MUST_USE enum alx_code alx_fs_mount(struct alx_fs *fs, const char *path, const char *ufs_uri,
                                        const struct alx_mount_options *options,
                                        struct alx_error *err);
/* Replace all options of the mount at @path. This also accepts the current state of the UFS: one
 * that was emptied while no master ran is treated as empty. INVALID_ARGUMENT: @path is not a mount
 * point. */
ALX_MUST_USE enum alx_code alx_fs_update_mount(struct alx_fs *fs, const char *path,
                                               const struct alx_mount_options *options,
                                               struct alx_error *err);
/* Remove the mount at @path from the namespace. The data in its UFS is not deleted.
 * INVALID_ARGUMENT: @path is not a mount point. */
ALX_MUST_USE enum alx_code alx_fs_unmount(struct alx_fs *fs, const char *path,
                                          struct alx_error *err);
struct alx_mount_point {
    size_t size;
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

/* --- Files --- */

struct alx_create_options {
    size_t size;
    enum alx_write_type write_type;
    uint64_t block_size_bytes; /* 0: alluxio.user.block.size.bytes.default */
    uint32_t mode;             /* 07777; 0: 0666 less the umask property */
    bool has_mode;             /* use @mode even if it is 0 */
    bool recursive;            /* create missing parent directories */
    bool overwrite;            /* replace an existing file */
    /* Like overwrite, but keep the old file's owner, mode, ACL, xattrs, pinning, TTL and
     * replication. */
    bool rewrite;
    int64_t existing_id;       /* with rewrite: ABORTED unless the path has this file id; 0: any */
    const char *owner, *group; /* NULL: the caller; other values need a superuser */
    int64_t ttl_ms;            /* 0: alluxio.user.file.create.ttl; -1: none */
    enum alx_ttl_action ttl_action;
    /* Allow random writes and reading back. Without a local worker, the file is staged on the local
     * disk until it is complete, up to alluxd.user.file.private.size. Otherwise such a client
     * streams the file sequentially as it is written. */
    bool random_access;
    /* If this process dies, the local worker, if it has the file, completes it with the data
     * written so far, as on a local disk. Otherwise the file stays incomplete. */
    bool recoverable;
    /* Expected length, used to choose a tier that can hold the file; 0: unknown. Not a limit. */
    uint64_t expected_bytes;
};
/* Create the file @path and open it for writing. The file is incomplete until alx_file_close()
 * returns OK. Free *out_file with alx_file_close() or alx_file_cancel().
 *
 * ALREADY_EXISTS  @path exists, and neither overwrite nor rewrite is set
 * NOT_FOUND       its parent is missing, and recursive is not set */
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

/* Read @length_bytes at @offset_bytes. *out_bytes is smaller only at the end of the file. Fastest
 * if @data and @offset_bytes have the same offset within a page. A file that is open for writing
 * returns the data written so far.
 *
 * NOT_FOUND (ESTALE)  the file was deleted or replaced, and its data is gone
 * DATA_LOSS           neither a worker nor the UFS has the data
 * UNIMPLEMENTED       the file is being streamed: see alx_create_options.random_access */
ALX_MUST_USE enum alx_code alx_file_pread(struct alx_file *file, void *data, size_t length_bytes,
                                          uint64_t offset_bytes, size_t *out_bytes,
                                          struct alx_error *err);
/* Append @length_bytes to a file that is open for writing. After an error, cancel the file.
 *
 * FAILED_PRECONDITION (EBADF)  it is open for reading
 * RESOURCE_EXHAUSTED           the cache is full, and the data has nowhere else to go */
ALX_MUST_USE enum alx_code alx_file_write(struct alx_file *file, const void *data,
                                          size_t length_bytes, struct alx_error *err);
/* Like alx_file_write(), but write at @offset_bytes. Holes read as zeros. UNIMPLEMENTED: that is
 * not the end of the file, and the file is being streamed; see alx_create_options.random_access. */
ALX_MUST_USE enum alx_code alx_file_pwrite(struct alx_file *file, const void *data,
                                           size_t length_bytes, uint64_t offset_bytes,
                                           struct alx_error *err);
/* Return the length of @file in bytes. For a file that is being written, that is its length so
 * far. */
uint64_t alx_file_length(const struct alx_file *file);
/* Return the status from when @file was opened or created. It is valid as long as @file. The result
 * changes if a read finds the file replaced and returns data of the new version. */
const struct alx_status *alx_file_status(const struct alx_file *file);

/* Close and free @file, also on failure. A file that is open for writing is completed first. If
 * that fails, with an error of alx_file_write() or because the file was deleted (NOT_FOUND), it is
 * cancelled. Closing a file that is open for reading never fails. */
ALX_MUST_USE enum alx_code alx_file_close(struct alx_file *file, struct alx_error *err);
/* Free @file, and discard any data written to it. If the UFS has a previous version, the path shows
 * that again. Otherwise the path is removed, or stays as an empty file if it was created with an
 * existing_id. NULL is a no-op. */
void alx_file_cancel(struct alx_file *file);

#ifdef __cplusplus
}
#endif
#endif
