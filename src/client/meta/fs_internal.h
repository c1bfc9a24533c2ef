/* Shared by the modules of the client library: the open file system and its call helpers. */
#ifndef ALX_CLIENT_FS_INTERNAL_H
#define ALX_CLIENT_FS_INTERNAL_H

#include <pthread.h>

#include "alluxio/file_system_master.pb-c.h"
#include "client/meta/delegation.h"
#include "client/meta/meta_cache.h"
#include "client/meta/path_defaults.h"
#include "client/private_api.h"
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
    _Atomic bool connected; /* cluster defaults are loaded, and the fields below are set */
    struct rpc_client *rpc;
    struct master_link *master;
    struct workers *workers;
    struct cache_handle_client *handles; /* NULL: short circuit is off */
    struct eviction_map *presence;       /* of the local worker; NULL if @handles is */
    struct io_metrics *io_metrics;       /* NULL: not counted */
    struct meta_cache *cache;            /* NULL: off */
    struct delegations *delegations;     /* NULL: off */
    int64_t client_id;                   /* random */
    _Atomic int64_t operations;
    _Atomic bool caches_metadata; /* the program caches metadata: see watch.h */
};

/* Start the deadline of a metadata operation. The first call loads the cluster defaults. */
ALX_MUST_USE enum alx_code fs_begin(struct alx_fs *fs, struct deadline *deadline,
                                    struct alx_error *err);
/* Reload the path defaults from the leader, unless cluster defaults are disabled. */
ALX_MUST_USE enum alx_code fs_load_path_defaults(struct alx_fs *fs, const struct deadline *deadline,
                                                 struct alx_error *err);
/* Apply the configured threshold above which slow calls are logged. */
void fs_log_slower(const struct alx_fs *fs);
/* Return true if the location policy makes the local worker read the UFS for this client. */
bool fs_reads_ufs_locally(const struct alx_fs *fs);
/* Start a deadline of @ms, with the interrupt callback of @fs. */
void fs_start_deadline(struct alx_fs *fs, struct deadline *deadline, int64_t ms);
/* Begin or end the cleanup after a failed operation on this thread. In between, calls wait for the
 * path lock as long as the master is alive, but only a few seconds for a dead master. The interrupt
 * that may have ended the operation is ignored for those seconds. */
void fs_clean_up(bool begins);

/* Add the symbolic link mode and the expected directories to a request. fs_call() does this. */
void fs_mark_request(const struct alx_fs *fs, ProtobufCMessage *message);
/* Return false if alx_fs_expect_directory() made this thread expect another id than @id at
 * @path. */
bool fs_matches_expected(const char *path, size_t path_bytes, int64_t id);
/* Make one call to the master. The caller frees *out_arena (NULL on failure), which holds the
 * reply. @out_reply is the address of a pointer to a message of @reply_type. */
ALX_MUST_USE enum alx_code fs_call(struct alx_fs *fs, const char *path, ProtobufCMessage *message,
                                   const ProtobufCMessageDescriptor *reply_type,
                                   struct arena **out_arena, void *out_reply,
                                   struct alx_error *err);
/* Like fs_call(), but discard the reply. */
ALX_MUST_USE enum alx_code fs_call_only(struct alx_fs *fs, const char *path,
                                        ProtobufCMessage *message, struct alx_error *err);

/* Return a new operation id, which makes a change idempotent (wire contract 1.9). Its first half is
 * the client id, by which the master recognizes the holder of a delegation. */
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
/* Copy the caller's options @in, which may be NULL or of another version, to *@out; see
 * "Compatibility" in alluxd.h. @last is the last field that the struct had in version 0.1. Never
 * change it: it defines what a size of 0 means. */
#define OPTIONS_COPY(out, in, last, err)                                                           \
    fs_copy_options(out, sizeof(*(out)), in,                                                       \
                    offsetof(__typeof__(*(in)), last) + sizeof((out)->last), err)
ALX_MUST_USE enum alx_code fs_copy_options(void *out, size_t out_bytes, const void *in,
                                           size_t first_version_bytes, struct alx_error *err);
/* The options of CreateFile, also used to publish a locally created file. They are filled in place,
 * and point to each other and to @operation. */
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

/* Invalidate @path in the metadata cache. */
void fs_changed(struct alx_fs *fs, const char *path, bool subtree);

/* The parameters of a rename or replace. */
struct fs_renaming {
    enum alx_rename how;
    struct alx_existing existing; /* of alx_file_put_in_place() */
    /* If not NULL: the file is incomplete, and this data is appended to the existing UFS file. */
    const void *rest;
    size_t rest_bytes;
    uint64_t existing_bytes;
    int64_t written_ms; /* when @rest was written */
    /* If not NULL: the file is incomplete, and this request completes it. */
    Alluxd__Posix__CommitFilePRequest *commit;
};
ALX_MUST_USE enum alx_code fs_change_name(struct alx_fs *fs, const char *from, const char *to,
                                          const struct fs_renaming *renaming,
                                          struct alx_error *err);
/* Where a file that was at @path is now. fs_file_place() has a short timeout, and returns THERE if
 * the masters are unavailable or in doubt. @out_path (PATH_BUFFER_BYTES, may be NULL) receives the
 * new path of a moved file. */
enum fs_file_place { FS_FILE_THERE, FS_FILE_MOVED, FS_FILE_GONE };
enum fs_file_place fs_file_place(struct alx_fs *fs, int64_t file_id, const char *path,
                                 char *out_path);
/* Get the status for an open, with access mode READ. @fresh bypasses the metadata cache. */
ALX_MUST_USE enum alx_code fs_status_for_open(struct alx_fs *fs, const char *path, bool fresh,
                                              struct alx_status **out_status,
                                              struct alx_error *err);

#endif
