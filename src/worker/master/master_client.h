/* What a worker asks the leading master: facts of files and mounts, and to note committed blocks. Knows
 * the masters of the configuration, and others that they tell of.
 * Thread: any but a network loop: every call blocks. */
#ifndef ALX_WORKER_MASTER_CLIENT_H
#define ALX_WORKER_MASTER_CLIENT_H

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>

#include "alluxio/common.pb-c.h"
#include "common/conf/masters.h"
#include "common/rpc/client/client.h"
#include "common/ufs/ufs.h"
#include "worker/store/tier.h"

struct master_client;

#define MOUNT_OPTIONS_MAX 256u

/* What the master says of a mount. Ownership: mount_info_free(). */
struct mount_info {
    char *uri;
    struct ufs_option *options; /* keys and values owned */
    size_t option_count;
};
void mount_info_free(struct mount_info *info);

/* @conf and @rpc are borrowed. INVALID_ARGUMENT: an address in the configuration is none. */
ALX_MUST_USE enum alx_code master_client_new(const struct conf *conf, struct rpc_client *rpc,
                                             struct master_client **out_client,
                                             struct alx_error *err);
/* End the calls that have no deadline (master_call_may_take_long()) with CANCELLED, from now on. */
void master_client_stop(struct master_client *client);
void master_client_free(struct master_client *client); /* NULL is a no-op */

/* The link to all masters that are known so far. */
struct master_link *master_client_link(struct master_client *client);
/* Ask @master whom it knows. The configuration may lack some that were added later. */
void master_client_learn(struct master_client *client, unsigned master);
/* A master answered. While none does, those who ask are not kept waiting for an election. */
void master_client_heard(struct master_client *client);

/* What the master gave this worker; 0 until it registered. */
void master_client_set_worker_id(struct master_client *client, int64_t worker_id);
int64_t master_client_worker_id(struct master_client *client);

/* Call the leading master. Where there are several it waits for the next one to be elected.
 * UNAVAILABLE: none leads. */
ALX_MUST_USE enum alx_code master_client_call(struct master_client *client, const char *path,
                                              const ProtobufCMessage *request,
                                              const ProtobufCMessageDescriptor *reply_type,
                                              struct arena *arena, ProtobufCMessage **out_reply,
                                              struct alx_error *err);

struct file_info {
    uint64_t file_id;
    uint64_t length_bytes;
    uint64_t block_size_bytes;
    bool completed, persisted;
    int64_t mount_id;
    char ufs_path[PATH_MAX]; /* "": none, or longer */
    uint64_t content_hash;   /* fingerprint_content_hash(), as the master knows it */
};
/* @fresh: ask even if an answer of the last seconds is there. NOT_FOUND: no such file. */
ALX_MUST_USE enum alx_code master_client_file_info(struct master_client *client, uint64_t file_id,
                                                   bool fresh, struct file_info *out,
                                                   struct alx_error *err);
/* The same, when the master has compared the file with its store. NOT_FOUND: that has another content by now. */
ALX_MUST_USE enum alx_code master_client_compare_file(struct master_client *client,
                                                      uint64_t file_id, struct file_info *out,
                                                      struct alx_error *err);
/* The same, asked anew, of a file that @user wants to write a block of. PERMISSION_DENIED: he may not. */
ALX_MUST_USE enum alx_code master_client_file_to_write(struct master_client *client,
                                                       uint64_t file_id, const char *user,
                                                       struct file_info *out,
                                                       struct alx_error *err);
/* The same, asked anew, of the newest content of a file, if that begins with all that the file had. */
ALX_MUST_USE enum alx_code master_client_grown_file(struct master_client *client, uint64_t file_id,
                                                    struct file_info *out, struct alx_error *err);
/* The same, of a file that @user wants to write through, by where it lies in its UFS. */
ALX_MUST_USE enum alx_code master_client_file_at(struct master_client *client, int64_t mount_id,
                                                 const char *ufs_path, const char *user,
                                                 struct file_info *out, struct alx_error *err);
/* PERMISSION_DENIED: @user is neither this worker's own nor a superuser of the masters, who are asked.
 * They log a refusal as one of @command. */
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
/* PERMISSION_DENIED: @user may not read the file. The master is asked once in some seconds, and not at
 * all for this worker's own user, as whom other workers come, or where permissions are off. */
ALX_MUST_USE enum alx_code master_client_check_reader(struct master_client *client,
                                                      uint64_t file_id, const char *user,
                                                      struct alx_error *err);
/* Is that known, so that the master need not be asked? Never blocks. */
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

/* What was written of a file to its UFS, under a hidden name. */
struct written_file {
    uint64_t file_id;
    const char *directory; /* below the root of the mount */
    uint64_t temporary;    /* for ufs_temporary_name() */
    const char *ticket;    /* of ufs_commit_hidden() */
    uint64_t length_bytes;
    int64_t mtime_ms;
    const char *user; /* who writes it */
    bool complete;    /* so the file is complete; else its writer says so */
};
/* What a writer has left that has died. It is cached here. */
struct left_file {
    uint64_t file_id;
    uint64_t length_bytes;
    int64_t modification_ms;
    const struct tier_dir *dir; /* NULL: it is empty */
    bool persists;              /* the UFS is to get it */
    int64_t persist_wait_ms;    /* not before */
    bool unsent;                /* it was to be there before it was complete */
    int64_t operation[2];       /* random, and the same each time: an answer may get lost */
};
/* So the file is complete. NOT_FOUND, ALREADY_EXISTS: others have made another one of it, or it is complete. */
ALX_MUST_USE enum alx_code master_client_complete_left(struct master_client *client,
                                                       const struct left_file *file,
                                                       struct alx_error *err);

/* Does the master still hear this client? It takes a second or two to notice that one has died. */
ALX_MUST_USE enum alx_code master_client_find_client(struct master_client *client,
                                                     int64_t client_id, bool *out_heard,
                                                     struct alx_error *err);

/* Have the master put it in its place. NOT_FOUND: there is no such file any more. ABORTED: it has
 * another place by now, for which it must be written again. */
ALX_MUST_USE enum alx_code master_client_place_file(struct master_client *client,
                                                    const struct written_file *file,
                                                    struct alx_error *err);

#endif
