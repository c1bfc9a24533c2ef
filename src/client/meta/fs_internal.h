/* What the modules of the client library share: the open file system and how an operation begins. */
#ifndef ALX_CLIENT_FS_INTERNAL_H
#define ALX_CLIENT_FS_INTERNAL_H

#include <pthread.h>

#include "alluxd/alluxd.h"
#include "alluxio/file_system_master.pb-c.h"
#include "client/meta/delegation.h"
#include "client/meta/meta_cache.h"
#include "client/meta/path_defaults.h"
#include "client/status/uri.h"
#include "client/workers/cache_handle_client.h"
#include "client/workers/eviction_map.h"
#include "client/workers/io_metrics.h"
#include "client/workers/workers.h"
#include "common/rpc/client/master_link.h"

#define FS_SERVICE "/alluxio.grpc.file.FileSystemMasterClientService/"
#define POSIX_SERVICE "/alluxd.posix.PosixService/"
#define REPLY_ARENA_BYTES (400u << 20) /* 4 x the largest message: unpacked it is larger */

struct alx_fs {
    struct conf *conf;
    struct path_defaults *path_defaults;
    _Atomic(alx_interrupted_fn) interrupted;
    _Atomic int links; /* enum alx_links */
    pthread_mutex_t connect_lock;
    _Atomic bool connected; /* cluster defaults are loaded, what follows is set */
    struct rpc_client *rpc;
    struct master_link *master;
    struct workers *workers;
    struct cache_handle_client *handles; /* NULL: short circuit is off */
    struct eviction_map *presence;       /* of files in that worker's cache; NULL as that */
    struct io_metrics *io_metrics;       /* NULL: not counted */
    struct meta_cache *cache;            /* NULL: off */
    struct delegations *delegations;     /* NULL: off */
    int64_t client_id;                   /* random */
    _Atomic int64_t operations;
    _Atomic bool remembers; /* what the master says: see watch.h */
};

/* Start the budget of a metadata operation and, the first time, load the cluster's defaults. */
ALX_MUST_USE enum alx_code fs_begin(struct alx_fs *fs, struct deadline *deadline,
                                    struct alx_error *err);
/* Ask the leader again what holds for paths, unless this client takes no defaults from the cluster. */
ALX_MUST_USE enum alx_code fs_load_path_defaults(struct alx_fs *fs, const struct deadline *deadline,
                                                 struct alx_error *err);
/* The configuration says how long a master may take before its answer is logged. */
void fs_log_slower(const struct alx_fs *fs);
/* False: by the location policy others than this host's worker may be the ones to read a store for this client. */
bool fs_reads_stores_here(const struct alx_fs *fs);
/* A budget for something longer. */
void fs_start_deadline(struct alx_fs *fs, struct deadline *deadline, int64_t ms);
/* Between fs_clean_up(true) and fs_clean_up(false) this thread removes what a failed operation
 * left. Its calls wait for the path lock while the master is alive, and only some seconds for one
 * that is not. The interrupt that may have ended the operation is ignored for as long. */
void fs_clean_up(bool begins);

/* Say in the request how symbolic links are taken; fs_call() does. */
void fs_mark_request(const struct alx_fs *fs, ProtobufCMessage *message);
/* False: this thread's call was told by alx_fs_expect_directory() that another directory than @id lies at @path. */
bool fs_may_mean(const char *path, size_t path_bytes, int64_t id);
/* One call: begin, arena, request, reply. The caller frees *out_arena (NULL on failure). */
ALX_MUST_USE enum alx_code fs_call(struct alx_fs *fs, const char *path, ProtobufCMessage *message,
                                   const ProtobufCMessageDescriptor *reply_type,
                                   struct arena **out_arena, ProtobufCMessage **out_reply,
                                   struct alx_error *err);
/* A call whose reply says nothing. */
ALX_MUST_USE enum alx_code fs_call_only(struct alx_fs *fs, const char *path,
                                        ProtobufCMessage *message,
                                        const ProtobufCMessageDescriptor *reply_type,
                                        struct alx_error *err);

/* A fresh operation id, so that a repeated change is not made twice (wire contract 1.9). Its first
 * half is always this client's: the master knows by it to whom it has lent a directory. */
Alluxio__Grpc__File__FsOpPId fs_operation_id(struct alx_fs *fs);
/* commonOptions with the sync interval, and an operation id when @operation is not NULL. */
void fs_common_options(const struct alx_fs *fs, int64_t sync_interval_ms,
                       Alluxio__Grpc__File__FsOpPId *operation,
                       Alluxio__Grpc__File__FileSystemMasterCommonPOptions *out);
Alluxio__Grpc__PMode fs_mode(uint32_t mode);
/* The mode of a new inode: @mode, or @all (0666, 0777) less the umask property if it is not set. */
uint32_t fs_default_mode(const struct alx_fs *fs, uint32_t mode, bool has_mode, uint32_t all);
/* Check a caller's mode and TTL action: INVALID_ARGUMENT if out of range. */
ALX_MUST_USE enum alx_code fs_check_mode(uint32_t mode, struct alx_error *err);
ALX_MUST_USE enum alx_code fs_check_ttl_action(enum alx_ttl_action action, struct alx_error *err);
/* @action, or the configured action for @path if it is ALX_TTL_DEFAULT. */
enum alx_ttl_action fs_ttl_action(const struct alx_fs *fs, const char *path,
                                  enum alx_ttl_action action);
/* @options, or if that is NULL a zeroed struct @type that lives until the end of the block. */
#define OPTIONS_OR_DEFAULT(type, options) ((options) != NULL ? (options) : &(const struct type){0})
/* CreateFile's options, for that call and for telling of a file made here. Filled in place: they
 * point at each other, and at @operation. */
struct create_wire {
    Alluxio__Grpc__File__CreateFilePOptions options;
    Alluxio__Grpc__File__FileSystemMasterCommonPOptions common;
    Alluxio__Grpc__PMode mode;
};
void fs_create_options(const struct alx_fs *fs, const char *path,
                       const struct alx_create_options *options,
                       Alluxio__Grpc__File__WritePType type,
                       Alluxio__Grpc__File__FsOpPId *operation, struct create_wire *out);
Alluxio__Grpc__File__WritePType fs_write_type(const struct alx_fs *fs, const char *path,
                                              enum alx_write_type type);
enum alx_read_type fs_read_type(const struct alx_fs *fs, const char *path, enum alx_read_type type);

/* This client changed the path: the metadata cache forgets it. */
void fs_changed(struct alx_fs *fs, const char *path, bool subtree);

/* alx_fs_rename(), and more. */
struct fs_renaming {
    enum alx_rename how;
    struct alx_existing existing; /* of alx_file_put_in_place() */
    /* Not NULL: the file is not complete, and the store gets this at the end of the existing one. */
    const void *rest;
    size_t rest_bytes;
    uint64_t existing_bytes;
    int64_t written_ms; /* when that was written */
    /* Not NULL: the file is not complete, and becomes so with this. */
    Alluxd__Posix__CommitFilePRequest *commit;
};
ALX_MUST_USE enum alx_code fs_change_name(struct alx_fs *fs, const char *from, const char *to,
                                          const struct fs_renaming *renaming,
                                          struct alx_error *err);
/* Where the file that was at @path lies by now. Does not wait for long: when the masters are away,
 * or in doubt, it says THERE. @out_path (PATH_BUFFER_BYTES, may be NULL): where it was moved to. */
enum fs_file_place { FS_FILE_THERE, FS_FILE_MOVED, FS_FILE_GONE };
enum fs_file_place fs_file_place(struct alx_fs *fs, int64_t file_id, const char *path,
                                 char *out_path);
/* GetStatus with access mode READ for an open; not through the metadata cache when @fresh. */
ALX_MUST_USE enum alx_code fs_status_for_open(struct alx_fs *fs, const char *path, bool fresh,
                                              struct alx_status **out_status,
                                              struct alx_error *err);

#endif
