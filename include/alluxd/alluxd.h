/* liballuxd: the file system client, with the semantics of Alluxio 2.9's (read types, write types,
 * location policies, retries, fail-over between masters, metadata cache).
 *
 * Thread: an alx_fs, and an alx_file open for reading, may be used by any number of threads at once;
 * an alx_file open for writing by one. Every call blocks, and ends within
 * alluxio.user.rpc.retry.max.duration (metadata) or alluxio.user.block.read.retry.max.duration (data):
 * with an answer or an error, never later. alx_fs_set_interrupt() lets a caller end waits early.
 * Paths are absolute ("/a/b") or "alluxio://host:port/a/b".
 *
 * Defaults: in every struct of options or attributes a field that is zero means "default" or
 * "unchanged", and a NULL pointer to such a struct means that all its fields are zero. */
#ifndef ALLUXD_ALLUXD_H
#define ALLUXD_ALLUXD_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "alluxd/status.h"

#ifdef __cplusplus
extern "C" {
#endif

struct alx_conf; /* a configuration: made by alx_conf_new(), or the program's own (conf.h) */
struct alx_fs;
struct alx_file;

/* The site file in @conf_dir (NULL: $ALLUXIO_CONF_DIR, else the search path) with "key=value"
 * overrides. */
ALX_MUST_USE enum alx_code alx_conf_new(const char *conf_dir, const char *const *overrides,
                                        size_t override_count, struct alx_conf **out_conf,
                                        struct alx_error *err);
void alx_conf_free(struct alx_conf *conf);

/* Does not connect: the first call does. @conf is borrowed until alx_fs_close(). */
ALX_MUST_USE enum alx_code alx_fs_open(struct alx_conf *conf, struct alx_fs **out_fs,
                                       struct alx_error *err);
/* All files must be closed. NULL is a no-op. */
void alx_fs_close(struct alx_fs *fs);

/* What alx_fs_set_interrupt() installs is asked during each wait (about every 50 ms and before each
 * retry), on the waiting thread: true ends the call with CANCELLED (EINTR). NULL: never asked. */
typedef bool (*alx_interrupted_fn)(void);
void alx_fs_set_interrupt(struct alx_fs *fs, alx_interrupted_fn interrupted);

/* How symbolic links in paths are taken. What removes or renames means the link itself in any case, and
 * nothing that goes down a tree goes through one. */
enum alx_links {
    ALX_LINKS_SHOWN,    /* followed; listings show them as links */
    ALX_LINKS_MEANT,    /* the same, but at the end of a path the link itself is meant: lstat(2) */
    ALX_LINKS_FOLLOWED, /* none is followed: the caller has done that, as the kernel for a mount */
};
/* ALX_LINKS_SHOWN without it. */
void alx_fs_set_links(struct alx_fs *fs, enum alx_links links);

/* Names in the directory @path, in what this thread calls from now on, mean names in the directory with this
 * id. When another client has moved that, a call is ABORTED (ESTALE), whatever lies at @path by now. The last
 * two such directories count. */
void alx_fs_expect_directory(const char *path, int64_t directory_id);
void alx_fs_expect_nothing(void);

enum alx_read_type {
    ALX_READ_DEFAULT, /* alluxio.user.file.readtype.default */
    ALX_READ_NO_CACHE,
    ALX_READ_CACHE,
    ALX_READ_CACHE_PROMOTE,
    /* As ALX_READ_NO_CACHE, and nothing that is cached is kept there for it. */
    ALX_READ_AROUND,
    /* As the default, for who has read the file @status before: he is not checked again, and alx_file_pin() holds. */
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
    uint16_t port; /* where data is asked for (dataPort) */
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

/* What the namespace says of a path. All text and arrays lie in the same allocation: one
 * alx_status_free() frees the struct and everything in it. Not to be changed: it may be shared. */
struct alx_status {
    int64_t file_id;
    int64_t origin_id; /* the first file_id, of before its content was replaced */
    int64_t
        grown_id; /* the first since which it was only appended to: the content begins with all of that one */
    /* Not 0: it took the place of this file while that was being written, and all that it has was appended. */
    int64_t displaced_id;
    const char *name, *path, *ufs_path;
    const char *link;      /* of a symbolic link: its text; else NULL */
    uint64_t length_bytes; /* of a directory: number of children; of a link: of its text */
    uint64_t block_size_bytes;
    int64_t creation_time_ms; /* since 1970, as the next, which are negative before */
    int64_t modification_time_ns, access_time_ns;
    int64_t change_time_ns; /* when owner, mode, name or content changed last: nobody can set it */
    bool completed, folder, pinned, cacheable, persisted, mount_point;
    /* Not completed: its writer cannot go on if another file takes its place. Completed: it may be
     * claimed, see alx_fs_claim(). */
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
    const char *const *xattr_names; /* pairs with xattr_values */
    const struct alx_bytes *xattr_values;
    size_t xattr_count;
};
void alx_status_free(struct alx_status *status);
/* Another reference to it, to be given back by alx_status_free() as well. */
struct alx_status *alx_status_ref(const struct alx_status *status);
struct alx_attributes;
/* @status with other owner, group, mode and times: for who still has open what the namespace has no
 * more. NULL: no memory. */
struct alx_status *alx_status_with(const struct alx_status *status,
                                   const struct alx_attributes *attributes);

ALX_MUST_USE enum alx_code alx_fs_get_status(struct alx_fs *fs, const char *path,
                                             int64_t sync_interval_ms,
                                             struct alx_status **out_status, struct alx_error *err);

/* The same of the file or directory with this id, wherever it is. NOT_FOUND: there is none any more. */
ALX_MUST_USE enum alx_code alx_fs_find(struct alx_fs *fs, int64_t file_id,
                                       struct alx_status **out_status, struct alx_error *err);
/* Also where others have appended to it lately, which gives it another id. @origin_id: as in its status. */
ALX_MUST_USE enum alx_code alx_fs_find_grown(struct alx_fs *fs, int64_t file_id, int64_t origin_id,
                                             struct alx_status **out_status, struct alx_error *err);

/* Children in order of name; recursive: a parent before its children. The entry is borrowed for the
 * callback; false stops (the call is OK). A file gives itself. Works in pages: bounded memory. */
typedef bool (*alx_list_fn)(void *context, const struct alx_status *status);
struct alx_list_options {
    bool recursive;
    bool load_metadata_only;
    int64_t sync_interval_ms; /* see ALX_SYNC_DEFAULT */
    const char *start_after;  /* a name: only what comes after it; NULL: all. Not with recursive */
    uint32_t count_max;       /* visit no more; 0: all. Not with recursive */
    /* List this one, wherever it was moved; @path is where the caller knows it. NOT_FOUND: it was
     * removed. FAILED_PRECONDITION: its store was unmounted. NULL: list what lies at @path. Not
     * with recursive. */
    const struct alx_status *directory;
};
ALX_MUST_USE enum alx_code alx_fs_list(struct alx_fs *fs, const char *path,
                                       const struct alx_list_options *options, alx_list_fn visit,
                                       void *context, struct alx_error *err);

ALX_MUST_USE enum alx_code alx_fs_exists(struct alx_fs *fs, const char *path, bool *out_exists,
                                         struct alx_error *err);

/* May this user do that? PERMISSION_DENIED: no. @bits as of access(2): R_OK, W_OK, X_OK. */
ALX_MUST_USE enum alx_code alx_fs_check_access(struct alx_fs *fs, const char *path, uint32_t bits,
                                               struct alx_error *err);
/* True: by @status he may, since he is its owner, to whom no other entry of an ACL applies. False: ask. */
bool alx_fs_may_as_owner(const struct alx_fs *fs, const struct alx_status *status, unsigned bits);

struct alx_mkdir_options {
    bool recursive, allow_exists;
    uint32_t mode; /* 07777; 0: 0777 less the umask property */
    bool has_mode; /* use @mode even if it is 0 */
    enum alx_write_type write_type;
    const char *owner, *group; /* NULL: the caller; others need a superuser */
};
ALX_MUST_USE enum alx_code alx_fs_mkdir(struct alx_fs *fs, const char *path,
                                        const struct alx_mkdir_options *options,
                                        struct alx_error *err);

/* mkdir(2), for who goes on in the new directory: its status comes with the answer, and it may be
 * lent to this client at once. */
ALX_MUST_USE enum alx_code alx_fs_make_directory(struct alx_fs *fs, const char *path,
                                                 const struct alx_mkdir_options *options,
                                                 struct alx_status **out_status,
                                                 struct alx_error *err);
/* symlink(2), with owner, group and write type of @options. A link that is written through is in the
 * under file system when this returns. */
ALX_MUST_USE enum alx_code alx_fs_make_link(struct alx_fs *fs, const char *target, const char *path,
                                            const struct alx_mkdir_options *options,
                                            struct alx_status **out_status, struct alx_error *err);
/* Is it known without asking a server that there is no @path, or that it is a file that this client
 * is writing? Then a look at it, or making it, does not wait for the master. */
bool alx_fs_knows(struct alx_fs *fs, const char *path);

enum alx_delete_kind {
    ALX_DELETE_ANY,
    ALX_DELETE_FILE,      /* unlink(2): INVALID_ARGUMENT (EISDIR) for a directory */
    ALX_DELETE_DIRECTORY, /* rmdir(2): INVALID_ARGUMENT (ENOTDIR) for anything else */
};
struct alx_delete_options {
    bool recursive, alluxio_only, unchecked;
    bool unmount;     /* what is mounted below; else that is an error */
    bool sync_parent; /* the next access to the parent compares it with its store */
    enum alx_delete_kind kind;
};
ALX_MUST_USE enum alx_code alx_fs_delete(struct alx_fs *fs, const char *path,
                                         const struct alx_delete_options *options,
                                         struct alx_error *err);

enum alx_rename {
    ALX_RENAME_NEW,     /* ALREADY_EXISTS when @to exists */
    ALX_RENAME_REPLACE, /* rename(2): a file over a file, a directory over an empty directory */
};
/* Atomic. */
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
    const char *owner, *group;                    /* a number is an id */
    bool any_group;                               /* as chown(2): the owner need not be a member */
    uint32_t mode;                                /* 07777 */
    int64_t modification_time_ns, access_time_ns; /* since 1970 */
    bool pinned;
    const char *const *pinned_media; /* only with @pinned */
    size_t pinned_media_count;
    int64_t ttl_ms;                           /* -1: none */
    enum alx_ttl_action ttl_action;           /* only with @ttl_ms */
    int32_t replication_min, replication_max; /* a maximum of -1: no limit */
    /* Of a directory: 1: the next access syncs it with its UFS; -1: it does not. */
    int sync_next;
    bool recursive;
};
/* Return @mask of @attributes together with the bits of the fields that are not zero. */
uint32_t alx_attributes_mask(const struct alx_attributes *attributes);
/* INVALID_ARGUMENT: a value is out of range, or lacks the field that it goes with. Nothing is
 * changed then. */
ALX_MUST_USE enum alx_code alx_fs_set_attributes(struct alx_fs *fs, const char *path,
                                                 const struct alx_attributes *attributes,
                                                 struct alx_error *err);

/* With the wire's numbers. */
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
    uint32_t bits;    /* R_OK, W_OK, X_OK as of access(2); not looked at when it is removed */
    bool is_default;  /* what a new file or directory in this one gets */
};
/* As setfacl(1). */
enum alx_acl_change {
    ALX_ACL_MODIFY,         /* -m */
    ALX_ACL_REPLACE,        /* --set: with the owner, the owning group and others */
    ALX_ACL_REMOVE,         /* -x */
    ALX_ACL_REMOVE_ALL,     /* -b: without entries, as the next */
    ALX_ACL_REMOVE_DEFAULT, /* -k */
};
struct alx_acl_options {
    enum alx_acl_change change;
    const struct alx_acl_entry *entries;
    size_t entry_count;
    bool recursive;
};
ALX_MUST_USE enum alx_code alx_fs_set_acl(struct alx_fs *fs, const char *path,
                                          const struct alx_acl_options *options,
                                          struct alx_error *err);

/* Have all workers drop what is cached of @path. They do when they next hear of the master: what is
 * cached anew before that goes, too. */
ALX_MUST_USE enum alx_code alx_fs_free(struct alx_fs *fs, const char *path, bool recursive,
                                       bool forced, struct alx_error *err);
/* Have they? FAILED_PRECONDITION names a file of which something is still cached. */
ALX_MUST_USE enum alx_code alx_fs_check_free(struct alx_fs *fs, const char *path,
                                             struct alx_error *err);
/* Have the master write a file to the under file system, beginning in @wait_ms. Returns at once: the
 * status tells when it is persisted. */
ALX_MUST_USE enum alx_code alx_fs_persist(struct alx_fs *fs, const char *path, int64_t wait_ms,
                                          struct alx_error *err);
/* Bring all of a file's blocks into the cache of one worker (the local one first). */
ALX_MUST_USE enum alx_code alx_fs_load(struct alx_fs *fs, const char *path, struct alx_error *err);

struct alx_mount_option {
    const char *key, *value;
};
struct alx_mount_options {
    bool read_only, shared;
    const struct alx_mount_option *properties;
    size_t property_count;
    /* It went well, but may not be what was meant: the key may only read, or options are gone. May be NULL. */
    void (*warn)(const char *text);
};
ALX_MUST_USE enum alx_code alx_fs_mount(struct alx_fs *fs, const char *path, const char *ufs_uri,
                                        const struct alx_mount_options *options,
                                        struct alx_error *err);
/* All options anew: none of the old ones stays. The store counts as it is now: one that was emptied while
 * no master ran is empty. */
ALX_MUST_USE enum alx_code alx_fs_update_mount(struct alx_fs *fs, const char *path,
                                               const struct alx_mount_options *options,
                                               struct alx_error *err);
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
ALX_MUST_USE enum alx_code alx_fs_mounts(struct alx_fs *fs, alx_mount_fn visit, void *context,
                                         struct alx_error *err);

/* What others change in a store. The next access to @path, or to anything below it, has the master compare
 * it with its store, whatever the sync interval. */
ALX_MUST_USE enum alx_code alx_fs_needs_sync(struct alx_fs *fs, const char *path,
                                             struct alx_error *err);
/* Every path at or below @path that its store has otherwise, has no more, or that is new there, in order;
 * 100,000 at a time. It changes nothing: alx_fs_get_status() with ALX_SYNC_ALWAYS does. */
typedef void (*alx_path_fn)(void *context, const char *path);
ALX_MUST_USE enum alx_code alx_fs_check_consistency(struct alx_fs *fs, const char *path,
                                                    alx_path_fn visit, void *context,
                                                    struct alx_error *err);

/* While it is @on the masters keep the directory as its store has it, though nobody looks. */
ALX_MUST_USE enum alx_code alx_fs_set_sync_point(struct alx_fs *fs, const char *path, bool on,
                                                 struct alx_error *err);
/* Was all compared that was there when it began? Or is it not to be? */
enum alx_sync_state { ALX_SYNC_SKIPPED, ALX_SYNC_RUNNING, ALX_SYNC_DONE };
typedef void (*alx_sync_point_fn)(void *context, const char *path, enum alx_sync_state state);
ALX_MUST_USE enum alx_code alx_fs_sync_points(struct alx_fs *fs, alx_sync_point_fn visit,
                                              void *context, struct alx_error *err);

struct alx_space {
    int64_t capacity_bytes, used_bytes;
};
ALX_MUST_USE enum alx_code alx_fs_space(struct alx_fs *fs, struct alx_space *out_space,
                                        struct alx_error *err);

/* "host:port" of the primary master. */
ALX_MUST_USE enum alx_code alx_fs_leader(struct alx_fs *fs, char *out, size_t out_bytes,
                                         struct alx_error *err);

/* --- Files --- */

struct alx_create_options {
    enum alx_write_type write_type;
    uint64_t block_size_bytes; /* 0: alluxio.user.block.size.bytes.default */
    uint32_t mode;             /* 07777; 0: 0666 less the umask property */
    bool has_mode;             /* use @mode even if it is 0 */
    bool recursive, overwrite;
    /* As overwrite, but what was set on the old file stays (alx_file_put_in_place()). */
    bool rewrite;
    int64_t existing_id; /* with rewrite: ABORTED when it is not this file; 0: whatever is there */
    const char *owner, *group; /* NULL: the caller; others need a superuser */
    int64_t ttl_ms;            /* 0: alluxio.user.file.create.ttl; -1: none */
    enum alx_ttl_action ttl_action;
    /* It is to be written anywhere, and read back. Where no worker runs on this host, its disk takes it until it is
     * complete, as far as alluxd.user.file.private.size allows. Else it is sent in order, as it is written. */
    bool anywhere;
    /* When this process dies, the file is complete with what was written by then, as on a local disk, where this
     * host's worker has it. Else it stays unfinished. */
    bool outlives;
    /* How long it will be, so that it is begun in a tier that can hold it; 0: not known. It may become longer. */
    uint64_t expected_bytes;
};
/* Write once, in order: alx_file_write() appends. Nothing is visible as complete before
 * alx_file_close() returned OK. */
ALX_MUST_USE enum alx_code alx_file_create(struct alx_fs *fs, const char *path,
                                           const struct alx_create_options *options,
                                           struct alx_file **out_file, struct alx_error *err);

/* FAILED_PRECONDITION: a directory (EISDIR); UNAVAILABLE: not complete yet. @status may be NULL (it
 * is asked for) or what the caller already knows (copied). Of a file that is not cached a worker looks whether the store
 * still has that one; if not, alx_file_status() is a newer one. */
ALX_MUST_USE enum alx_code alx_file_open(struct alx_fs *fs, const char *path,
                                         const struct alx_status *status,
                                         enum alx_read_type read_type, struct alx_file **out_file,
                                         struct alx_error *err);

/* As alx_file_open(), but a file that is still being written gives what there is of it so far, and goes
 * on as that grows. On other hosts than the writer's that begins after a second or two, and where that has
 * no worker, once the file is complete. */
ALX_MUST_USE enum alx_code alx_file_open_incomplete(struct alx_fs *fs, const char *path,
                                                    const struct alx_status *status,
                                                    struct alx_file **out_file,
                                                    struct alx_error *err);
/* How long that is, for who has not opened it. @status: of a file that is not complete. */
uint64_t alx_fs_incomplete_length(struct alx_fs *fs, const struct alx_status *status);

/* Exactly @length_bytes unless the file ends before; of a file that is being written, what there is so
 * far (UNIMPLEMENTED without alx_file_fd()). Fastest where @data and @offset_bytes lie alike
 * in their pages (aligned memory for whole pages of the file). */
ALX_MUST_USE enum alx_code alx_file_pread(struct alx_file *file, void *data, size_t length_bytes,
                                          uint64_t offset_bytes, size_t *out_bytes,
                                          struct alx_error *err);
ALX_MUST_USE enum alx_code alx_file_write(struct alx_file *file, const void *data,
                                          size_t length_bytes, struct alx_error *err);
/* Write at an offset, holes are zeros: only for files of which all data stay on this host until close
 * (alx_file_fd() >= 0). */
ALX_MUST_USE enum alx_code alx_file_pwrite(struct alx_file *file, const void *data,
                                           size_t length_bytes, uint64_t offset_bytes,
                                           struct alx_error *err);
/* Cut such a file, or let it end with a hole, which takes no room. */
ALX_MUST_USE enum alx_code alx_file_set_length(struct alx_file *file, uint64_t length_bytes,
                                               struct alx_error *err);
/* Let such a file, which is new and empty, begin with all of @old, which is open for reading. Where the
 * cache of this host has @old, nothing is copied before somebody writes over it. Takes @old. False: it
 * does not, write the content. */
ALX_MUST_USE bool alx_file_continue(struct alx_file *file, struct alx_file *old);
/* Writing: from now on data that find no room in the cache are an error, RESOURCE_EXHAUSTED, or not any more.
 * What is written past it, to the under file system alone, could not be changed afterwards. */
void alx_file_need_cache(struct alx_file *file, bool needed);
/* So many of its first bytes are a hole in alx_file_fd(), and alx_file_own() copies them there. After
 * alx_file_complete() only 0 means that the descriptor has the whole file. */
uint64_t alx_file_continued_bytes(const struct alx_file *file);
/* Was it only added to, so that it begins with all of the old content? */
bool alx_file_grows(const struct alx_file *file);
ALX_MUST_USE enum alx_code alx_file_own(struct alx_file *file, struct alx_error *err);
uint64_t alx_file_length(const struct alx_file *file);
/* The descriptor of the local cache file that holds the *whole* file (reading: complete and
 * verified; writing: the private file), or -1. Owned by the file. This is what a mount hands to the
 * kernel for passthrough. A file that becomes complete by reading may answer -1 first. */
int alx_file_fd(struct alx_file *file);
/* Writing: a copy of that descriptor, or a mapping, is in use from now on. Without this a write that makes the file too
 * large for its tier has it copied to a lower one, and alx_file_fd() is of that copy then. */
void alx_file_share_fd(struct alx_file *file);
/* Writing: may the kernel write there by itself? Not on this host's own disk: see struct
 * alx_create_options.anywhere. */
bool alx_file_has_cache_handle(const struct alx_file *file);
/* So long may a file be there. */
uint64_t alx_fs_anywhere_bytes(const struct alx_fs *fs);
/* A descriptor of the local cache file in which that range is complete and verified, whatever else is; it is
 * fetched first. The caller closes it. -1: use alx_file_pread(). An error: that would only wait in vain once
 * more. */
ALX_MUST_USE enum alx_code alx_file_range_fd(struct alx_file *file, size_t length_bytes,
                                             uint64_t offset_bytes, int *out_fd,
                                             struct alx_error *err);
/* Reading through the descriptor: so many bytes, for the metrics of the cluster. */
void alx_file_count_read(struct alx_file *file, uint64_t bytes);
/* Reading: false once the worker that gave the descriptor is gone. What was read stays right, but
 * whoever keeps files open for later users should open anew. Costs next to nothing. */
bool alx_file_fresh(struct alx_file *file);
/* Reading: the worker has evicted its cache file, whose space is used as long as this is open. Also
 * true of what alx_file_open_incomplete() opened before it was complete. */
bool alx_file_evicted(struct alx_file *file);
/* Reading: the same number as that of alx_fs_eviction_stamp(), as long as the file has not left the cache of this host's
 * worker since it was opened, and is not about to. Else whoever keeps it open for later users should close it. 0: nobody
 * knows. */
uint64_t alx_file_eviction_stamp(const struct alx_file *file);
uint64_t alx_fs_eviction_stamp(struct alx_fs *fs, int64_t file_id);
/* Reading: bytes of the file were given out before, through another struct alx_file. So it stays this file: once
 * another one is in its place, and its content gone, reads fail (ESTALE). */
void alx_file_pin(struct alx_file *file);
/* Reading: this process is about to remove or replace the file, and shall go on reading it. What nobody will have then
 * is brought to this host, which may take long. RESOURCE_EXHAUSTED: it does not take that much, and reading on may fail. */
ALX_MUST_USE enum alx_code alx_file_hold(struct alx_file *file, struct alx_error *err);
/* Reading: the worker of this host has no room to spare for the file, or had none when it was opened. Whoever keeps
 * files open for later users shall open this one anew. */
bool alx_file_is_transient(const struct alx_file *file);
/* These files were read again without being opened anew. The worker of this host evicts what is not read, so tell it
 * now and then. It may be asked for a moment.
 * True: its disk has failed, and some of them may be unreadable by now. Open them anew. */
bool alx_fs_read_again(struct alx_fs *fs, const uint64_t *file_ids, size_t count);
/* A file that its store has, and no worker had when the master was asked. */
bool alx_status_is_uncached(const struct alx_status *status);
/* As the master said within alluxio.user.worker.list.refresh.interval. It may be asked for a moment. */
bool alx_fs_has_several_workers(struct alx_fs *fs);
/* The status names no worker of this host, and there are several. Whoever has kept it for long should ask again before he
 * reads: else the store may be asked for what another worker has got since. */
bool alx_fs_may_be_elsewhere(struct alx_fs *fs, const struct alx_status *status);
/* For a reader who is still to come, the worker of this host brings these uncached files into its cache, as far as there
 * is room without evicting anything. Returns when they are there. A file that is gone or changed is left out.
 * RESOURCE_EXHAUSTED: no room to spare. UNAVAILABLE: the store is away, or alx_fs_can_prefetch() is false: no worker
 * runs here, the read type is NO_CACHE, or the location policy is not local first. */
bool alx_fs_can_prefetch(struct alx_fs *fs);
ALX_MUST_USE enum alx_code alx_fs_prefetch(struct alx_fs *fs, struct alx_status *const *files,
                                           size_t count, struct alx_error *err);
/* Open for reading those of @files that the worker of this host has whole, with one request for many: each has an
 * alx_file_fd(). The others of @out_files are NULL; all are unless alx_fs_can_prefetch(). */
void alx_fs_open_cached(struct alx_fs *fs, struct alx_status *const *files, size_t count,
                        struct alx_file **out_files);
/* Writing through the descriptor: claims room on the worker for what the file has grown by. Call it
 * now and then. RESOURCE_EXHAUSTED: the worker is full, and nobody else will take the data. */
ALX_MUST_USE enum alx_code alx_file_account(struct alx_file *file, struct alx_error *err);
/* Writing: others know of the file once this has returned. */
ALX_MUST_USE enum alx_code alx_file_tell(struct alx_file *file, struct alx_error *err);
/* Writing what alx_file_put_in_place() shall put at @path, in the place of file @existing_id: should this process die
 * before, that is done with what was written by then, where this host's worker has it. UNIMPLEMENTED: that one is too
 * old to do it. */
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
/* What the namespace said of the file when it was opened or created; lives as long as the file. Another one
 * after a read that found the file replaced, and gave bytes of the new one. */
const struct alx_status *alx_file_status(const struct alx_file *file);

/* Writing: once alx_file_complete() has returned, the content outlives a crash of this host, whatever the write type,
 * if its worker caches on a disk. */
void alx_file_sync_at_end(struct alx_file *file);
/* Writing: complete the file. It can be asked for its status afterwards, be closed, or cancelled,
 * which is all there is to do after an error. */
ALX_MUST_USE enum alx_code alx_file_complete(struct alx_file *file, struct alx_error *err);
/* The file at a path that is to be replaced, if it is still that one. */
struct alx_existing {
    int64_t file_id; /* 0: whatever is there */
    /* Another client was still writing it. Its close fails then, with NOT_FOUND, and it may go on from the
     * new content. ABORTED (ESTALE) if it is complete by now; EBUSY: its data lie with workers already, or it is
     * alone (struct alx_status). */
    bool unfinished;
    bool grows; /* the new content begins with all of its own */
    /* What follows it could be put behind a newer content as well. So ABORTED (ESTALE), too, when others have changed it
     * in the under file system, unless the new content continues a cached one and is not written through. */
    bool joins;
    /* Another client has moved it since it was opened. So this one is told of the change, as others are. */
    bool moved;
};
/* A complete file is a new content of the one at @to, @existing, to which the caller may write:
 * it takes its place, and what was set on that one stays (owner, mode, ACL, xattrs, pinning, TTL,
 * replication). Both are followed where somebody moved them. ABORTED (ESTALE): the one at @to is
 * gone. Atomic. */
ALX_MUST_USE enum alx_code alx_file_put_in_place(struct alx_file *file, const char *to,
                                                 const struct alx_existing *existing,
                                                 struct alx_error *err);
/* Writing: alx_file_complete(), and where the master can do both at once also alx_file_put_in_place(). *out_placed false:
 * that is still to be done. A store that can append is sent only what is new of a file that is written through, and begins
 * with all of @existing (alx_file_continue()). */
ALX_MUST_USE enum alx_code alx_file_complete_for(struct alx_file *file, const char *to,
                                                 const struct alx_existing *existing,
                                                 bool *out_placed, struct alx_error *err);
/* Others replace the file at @path all the time by new contents, so that ours come too late (ESTALE). Wait until
 * nobody else may do that: for @ms from now on, or until alx_file_put_in_place(). */
ALX_MUST_USE enum alx_code alx_fs_take_turn(struct alx_fs *fs, const char *path, uint32_t ms,
                                            struct alx_error *err);
/* Reading: frees. Writing: completes the file, unless it is; on an error the file is cancelled and
 * freed all the same. */
ALX_MUST_USE enum alx_code alx_file_close(struct alx_file *file, struct alx_error *err);
/* Reading: frees, as closing does. Writing: discards what was written. If the UFS has a previous
 * version, the path shows that again; otherwise the path is removed, or stays as an empty file if
 * it was created with an existing_id. */
void alx_file_cancel(struct alx_file *file);
/* As alx_file_cancel(). Returns the id of the restored version, or else that of @file. */
int64_t alx_file_roll_back(struct alx_file *file);
/* The same, but leaves the path alone: for a file whose path was deleted meanwhile. */
void alx_file_abandon(struct alx_file *file);
/* Writing: is this host's worker away, which has what was written? When it is back it completes the file, unless
 * alx_file_complete() has done so by then. Who does not try that again calls alx_file_abandon(). */
bool alx_file_is_left(struct alx_file *file);
/* Writing: was that worker restarted, and has nothing of the file any more? Then what was synced goes with this process,
 * unless the file is completed. */
bool alx_file_is_forgotten(const struct alx_file *file);

#ifdef __cplusplus
}
#endif
#endif
