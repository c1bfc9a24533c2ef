/* The worker's calls to the leader: file and mount lookups, and block commits. It knows the
 * configured masters and those that they report.
 *
 * Thread: any except a network loop, since calls block. */
#ifndef ALX_WORKER_MASTER_CLIENT_H
#define ALX_WORKER_MASTER_CLIENT_H

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>

#include "alluxio/common.pb-c.h"
#include "alluxio/file_system_master.pb-c.h"
#include "common/conf/masters.h"
#include "common/rpc/client/client.h"
#include "common/ufs/ufs.h"
#include "worker/store/tier.h"

struct master_client;

#define MOUNT_OPTIONS_MAX 256u

/* A mount as described by the master. Free it with mount_info_free(). */
struct mount_info {
    char *uri;
    struct ufs_option *options; /* keys and values owned */
    size_t option_count;
};
void mount_info_free(struct mount_info *info);

/* @conf and @rpc are borrowed. INVALID_ARGUMENT: a configured address is invalid. */
ALX_MUST_USE enum alx_code master_client_new(const struct conf *conf, struct rpc_client *rpc,
                                             struct master_client **out_client,
                                             struct alx_error *err);
/* End the calls that have no deadline (master_call_may_take_long()) with CANCELLED, from now on. */
void master_client_stop(struct master_client *client);
void master_client_free(struct master_client *client); /* NULL is a no-op */

/* The link to all masters that are known so far. */
struct master_link *master_client_link(struct master_client *client);
/* Ask @master for the other masters. The configuration may lack those added later. */
void master_client_learn(struct master_client *client, unsigned master);
/* Record a reply from a master. Without recent replies, calls do not wait for an election. */
void master_client_heard(struct master_client *client);

/* The id assigned by the master; 0 before registration. */
void master_client_set_worker_id(struct master_client *client, int64_t worker_id);
int64_t master_client_worker_id(struct master_client *client);

/* Call the leader. With several masters, wait for an election. UNAVAILABLE: there is no leader.
 * @out_reply is the address of a pointer to @reply_type. The caller frees *out_arena (NULL on
 * failure), which holds the reply. */
ALX_MUST_USE enum alx_code master_client_call(struct master_client *client, const char *path,
                                              const ProtobufCMessage *request,
                                              const ProtobufCMessageDescriptor *reply_type,
                                              struct arena **out_arena, void *out_reply,
                                              struct alx_error *err);
/* Likewise, but discard the reply. */
ALX_MUST_USE enum alx_code master_client_send(struct master_client *client, const char *path,
                                              const ProtobufCMessage *request,
                                              struct alx_error *err);
/* Return a random operation id, which makes the retries of a change idempotent. */
Alluxio__Grpc__File__FsOpPId master_client_operation_id(void);

struct file_info {
    uint64_t file_id;
    uint64_t length_bytes;
    uint64_t block_size_bytes;
    bool completed, persisted;
    int64_t mount_id;
    char ufs_path[PATH_MAX]; /* "" if there is none or it is too long */
    uint64_t content_hash;   /* fingerprint_content_hash(), as the master knows it */
};
/* Get file information. @fresh bypasses the cache. NOT_FOUND: no such file. */
ALX_MUST_USE enum alx_code master_client_file_info(struct master_client *client, uint64_t file_id,
                                                   bool fresh, struct file_info *out,
                                                   struct alx_error *err);
/* Likewise, after a metadata sync of the file. NOT_FOUND: the UFS now has another version. */
ALX_MUST_USE enum alx_code master_client_sync_file(struct master_client *client, uint64_t file_id,
                                                   struct file_info *out, struct alx_error *err);
/* Likewise, uncached, for a block write by @user. PERMISSION_DENIED: @user may not write it. */
ALX_MUST_USE enum alx_code master_client_file_to_write(struct master_client *client,
                                                       uint64_t file_id, const char *user,
                                                       struct file_info *out,
                                                       struct alx_error *err);
/* Likewise, uncached, for the newest version of the file if it was only appended to. */
ALX_MUST_USE enum alx_code master_client_grown_file(struct master_client *client, uint64_t file_id,
                                                    struct file_info *out, struct alx_error *err);
/* Likewise, by UFS path, for a write-through by @user. */
ALX_MUST_USE enum alx_code master_client_file_at(struct master_client *client, int64_t mount_id,
                                                 const char *ufs_path, const char *user,
                                                 struct file_info *out, struct alx_error *err);
/* PERMISSION_DENIED: @user is neither this worker's user nor a superuser according to the master,
 * which logs the refusal under @command. */
ALX_MUST_USE enum alx_code master_client_check_superuser(struct master_client *client,
                                                         const char *user, const char *command,
                                                         struct alx_error *err);
/* Returns true if master_client_check_superuser() would succeed without asking the masters, whose
 * consent is cached for 10 s. Never blocks. */
bool master_client_knows_superuser(struct master_client *client, const char *user);
/* PERMISSION_DENIED: @user neither owns the file nor may write it. NOT_FOUND: no such file. */
ALX_MUST_USE enum alx_code master_client_check_writer(struct master_client *client,
                                                      uint64_t file_id, const char *user,
                                                      struct alx_error *err);
/* PERMISSION_DENIED: no live worker is registered at this address. Success is cached for 10 s. */
ALX_MUST_USE enum alx_code master_client_check_worker(struct master_client *client,
                                                      const char *host, uint16_t port,
                                                      struct alx_error *err);
/* PERMISSION_DENIED: @user may not read the file. Success is cached for a few seconds. The check is
 * skipped if permissions are off, and for this worker's own user, which other workers also use. */
ALX_MUST_USE enum alx_code master_client_check_reader(struct master_client *client,
                                                      uint64_t file_id, const char *user,
                                                      struct alx_error *err);
/* Return true if master_client_check_reader() would succeed without a call. Never blocks. */
bool master_client_knows_reader(struct master_client *client, uint64_t file_id, const char *user);

/* A mount_lookup_fn; @context is the client. */
enum alx_code master_client_lookup_mount(void *context, int64_t mount_id, struct mount_info *out,
                                         struct alx_error *err);

struct commit_info {
    uint64_t block_id;
    uint64_t length_bytes;
    const struct tier_dir *dir;
    uint64_t tier_used_bytes;
};
ALX_MUST_USE enum alx_code master_client_commit_block(struct master_client *client,
                                                      const struct commit_info *commit,
                                                      struct alx_error *err);
ALX_MUST_USE enum alx_code master_client_commit_in_ufs(struct master_client *client,
                                                       uint64_t block_id, uint64_t length_bytes,
                                                       struct alx_error *err);

/* A file written to the UFS under a hidden name. */
struct written_file {
    uint64_t file_id;
    const char *directory; /* relative to the mount's root */
    uint64_t temporary;    /* for ufs_temporary_name() */
    const char *ticket;    /* from ufs_commit_hidden() */
    uint64_t length_bytes;
    int64_t mtime_ms;
    const char *user; /* the writer */
    bool complete;    /* also complete the file; otherwise the client does */
};
/* A file orphaned by a dead writer and cached here. */
struct orphan_file {
    uint64_t file_id;
    uint64_t length_bytes;
    int64_t modification_ms;
    const struct tier_dir *dir;              /* NULL if the file is empty */
    bool persists;                           /* persist it to the UFS */
    int64_t persist_wait_ms;                 /* delay before persisting */
    bool unsent;                             /* it should have reached the UFS before completion */
    Alluxio__Grpc__File__FsOpPId *operation; /* the same in each retry */
};
/* Complete an orphaned file. NOT_FOUND, ALREADY_EXISTS: it was replaced or is already complete. */
ALX_MUST_USE enum alx_code master_client_complete_orphan(struct master_client *client,
                                                         const struct orphan_file *file,
                                                         struct alx_error *err);

/* Ask whether the client is still connected to the master, which takes a second or two to notice
 * its death. */
ALX_MUST_USE enum alx_code master_client_find_client(struct master_client *client,
                                                     int64_t client_id, bool *out_heard,
                                                     struct alx_error *err);

/* Ask the master to publish the file. NOT_FOUND: the file no longer exists. ABORTED: it has moved
 * and must be written again. */
ALX_MUST_USE enum alx_code master_client_place_file(struct master_client *client,
                                                    const struct written_file *file,
                                                    struct alx_error *err);

#endif
