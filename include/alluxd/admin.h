/* liballuxd, the administrator's part: what the cluster says of itself. Same rules as alluxd.h. */
#ifndef ALLUXD_ADMIN_H
#define ALLUXD_ADMIN_H

#include "alluxd/alluxd.h"

#ifdef __cplusplus
extern "C" {
#endif

/* A named number of bytes: one tier. */
struct alx_tier_space {
    const char *tier;
    int64_t bytes;
};

struct alx_cluster {
    const char *leader_address; /* "host:19998" */
    const char *version;
    int32_t rpc_port, web_port;
    int64_t start_time_ms, up_time_ms;
    bool safe_mode;
    bool raft_journal;
    const char *const *raft_addresses;
    size_t raft_address_count;
    int32_t live_workers, lost_workers;
    int64_t capacity_bytes, used_bytes, free_bytes;
    const struct alx_tier_space *capacity_tiers, *used_tiers; /* in order of name */
    size_t capacity_tier_count, used_tier_count;
};
/* alx_cluster_free() frees the struct and everything in it. */
ALX_MUST_USE enum alx_code alx_admin_cluster(struct alx_fs *fs, struct alx_cluster **out_cluster,
                                             struct alx_error *err);
void alx_cluster_free(struct alx_cluster *cluster);

enum alx_worker_range {
    ALX_WORKERS_ALL,
    ALX_WORKERS_LIVE,
    ALX_WORKERS_LOST,
    ALX_WORKERS_DECOMMISSIONED
};

struct alx_worker {
    int64_t id;
    const char *host;
    const char *state; /* "ACTIVE", "LOST", "DECOMMISSIONED" */
    int32_t last_contact_s;
    int64_t capacity_bytes, used_bytes;
    const struct alx_tier_space *capacity_tiers, *used_tiers;
    size_t capacity_tier_count, used_tier_count;
    const char *version, *revision; /* "" when not reported */
    uint16_t rpc_port, web_port;
};
/* @hosts (NULL-terminated) restricts to those; NULL: all of the range. */
typedef void (*alx_worker_fn)(void *context, const struct alx_worker *worker);
ALX_MUST_USE enum alx_code alx_admin_workers(struct alx_fs *fs, enum alx_worker_range range,
                                             const char *const *hosts, alx_worker_fn visit,
                                             void *context, struct alx_error *err);

/* Storage directories of live workers that failed. */
struct alx_lost_storage {
    const char *host, *tier, *path;
};
typedef void (*alx_lost_storage_fn)(void *context, const struct alx_lost_storage *lost);
ALX_MUST_USE enum alx_code alx_admin_lost_storage(struct alx_fs *fs, alx_lost_storage_fn visit,
                                                  void *context, struct alx_error *err);

/* Data that is lost or at risk. The callback runs once; what it gets is valid until it returns. The
 * lists are samples of at most 100 files, of those that the caller may list. */
struct alx_problem_file {
    const char *path;
    const char *error; /* of the last attempt to persist it; "": none */
};
struct alx_storage_problems {
    uint64_t lost_total;    /* LOST files */
    uint64_t failing_total; /* files whose persisting keeps failing; counts to 10,000 */
    const struct alx_problem_file *lost, *failing;
    size_t lost_count, failing_count;
    const char *root_ufs_error; /* why the master cannot write to the root UFS; NULL: it can */
};
typedef void (*alx_storage_problems_fn)(void *context, const struct alx_storage_problems *problems);
ALX_MUST_USE enum alx_code alx_admin_storage_problems(struct alx_fs *fs,
                                                      alx_storage_problems_fn visit, void *context,
                                                      struct alx_error *err);

/* Prepare a worker for being stopped: it takes no new writes, and what only it has is copied to others. Repeat
 * it until @out says that it is done. NOT_FOUND: no live worker has announced this host and web port (0: any). */
struct alx_decommission {
    bool idle;           /* nobody writes to it any more */
    uint64_t files_left; /* that are nowhere else */
};
ALX_MUST_USE enum alx_code alx_admin_decommission(struct alx_fs *fs, const char *host,
                                                  int32_t web_port, struct alx_decommission *out,
                                                  struct alx_error *err);
/* It goes on as before. */
ALX_MUST_USE enum alx_code alx_admin_recommission(struct alx_fs *fs, const char *host,
                                                  int32_t web_port, struct alx_error *err);

/* All metrics of the primary master, in order of name. */
struct alx_metric {
    const char *name; /* "Cluster.BytesReadLocal" ... */
    const char *type; /* "COUNTER", "GAUGE" ... */
    const char *text; /* NULL: it is a number */
    double value;
};
typedef void (*alx_metric_fn)(void *context, const struct alx_metric *metric);
ALX_MUST_USE enum alx_code alx_admin_metrics(struct alx_fs *fs, alx_metric_fn visit, void *context,
                                             struct alx_error *err);

/* Have a worker count all anew; @worker NULL: the leading master. */
ALX_MUST_USE enum alx_code
alx_admin_clear_metrics(struct alx_fs *fs, const struct alx_worker *worker, struct alx_error *err);
/* Have a worker drop all that it has cached. What no store has stays. */
ALX_MUST_USE enum alx_code alx_admin_free_worker(struct alx_fs *fs, const struct alx_worker *worker,
                                                 struct alx_error *err);

/* What the cluster may do in all that is mounted from @uri or below it, a store in maintenance for example. */
enum alx_ufs_mode { ALX_UFS_READ_WRITE, ALX_UFS_READ_ONLY, ALX_UFS_NO_ACCESS };
ALX_MUST_USE enum alx_code alx_admin_ufs_mode(struct alx_fs *fs, const char *uri,
                                              enum alx_ufs_mode mode, struct alx_error *err);

/* The threads that hold the lock of the master's state, or wait for it. Our masters have no such lock. */
typedef void (*alx_text_fn)(void *context, const char *text);
ALX_MUST_USE enum alx_code alx_admin_state_lock(struct alx_fs *fs, alx_text_fn visit, void *context,
                                                struct alx_error *err);

/* Path defaults: what clients take for properties at and below a path, unless a program chose otherwise.
 * In order of path, then key. */
struct alx_path_property {
    const char *path, *key, *value;
};
typedef void (*alx_path_property_fn)(void *context, const struct alx_path_property *property);
ALX_MUST_USE enum alx_code alx_admin_path_properties(struct alx_fs *fs, alx_path_property_fn visit,
                                                     void *context, struct alx_error *err);
/* All of @properties are of @path. */
ALX_MUST_USE enum alx_code alx_admin_set_path_properties(struct alx_fs *fs, const char *path,
                                                         const struct alx_path_property *properties,
                                                         size_t count, struct alx_error *err);
/* @count 0: all of the path. */
ALX_MUST_USE enum alx_code alx_admin_remove_path_properties(struct alx_fs *fs, const char *path,
                                                            const char *const *keys, size_t count,
                                                            struct alx_error *err);

struct alx_property {
    const char *key, *value;
};
/* Change properties in the running cluster: on masters, workers and mounts, for good. Those that the masters
 * refuse are named to @refused, with the reason; the others are changed. A NULL value takes a change back. For
 * superusers. */
typedef void (*alx_refused_fn)(void *context, const char *key, const char *reason);
ALX_MUST_USE enum alx_code alx_admin_update_properties(struct alx_fs *fs,
                                                       const struct alx_property *properties,
                                                       size_t count, alx_refused_fn refused,
                                                       void *context, struct alx_error *err);

/* A value of a property about which the servers do not agree. */
struct alx_difference {
    bool wrong;                 /* they must agree; else they should */
    const char *key, *value;    /* @value NULL: it is not set there */
    const char *const *servers; /* "host:port" */
    size_t server_count;
};
/* Errors first; the values of one property follow each other. */
typedef void (*alx_difference_fn)(void *context, const struct alx_difference *difference);
ALX_MUST_USE enum alx_code alx_admin_differences(struct alx_fs *fs, alx_difference_fn visit,
                                                 void *context, struct alx_error *err);

/* Addresses of all masters of the configuration ("host:port"), and which one is the primary. */
typedef void (*alx_master_fn)(void *context, const char *address, bool primary);
ALX_MUST_USE enum alx_code alx_admin_masters(struct alx_fs *fs, alx_master_fn visit, void *context,
                                             struct alx_error *err);

/* The configuration as the primary master sees it. */
typedef void (*alx_property_fn)(void *context, const char *key, const char *value,
                                const char *source);
ALX_MUST_USE enum alx_code alx_admin_properties(struct alx_fs *fs, alx_property_fn visit,
                                                void *context, struct alx_error *err);

/* --- The cluster's masters, which keep one journal by Raft ---
 *
 * A master is named by the address of its Raft endpoint ("host:19200"), as in
 * alluxio.master.embedded.journal.addresses. */

struct alx_member {
    const char *address; /* "" where only the configuration names it, and it gave no answer */
    const char *client_address; /* "host:19998", where it was asked; "": it is not configured */
    bool member;                /* false: it was removed, or not taken in yet */
    bool voter;                 /* false: a learner, which is brought up to date first */
    bool leader;
    bool reachable; /* the leader hears it */
    int32_t priority;
    uint64_t lag;            /* entries behind the leader, as far as the leader knows */
    const char *error;       /* why it gave no answer; NULL: it did, and what follows is known */
    const char *state;       /* "LEADER", "FOLLOWER", "LOADING", "FAILED", "FOREIGN" */
    const char *state_error; /* what keeps it from its work; else "" */
    bool fresh;              /* formatted, and not counted in yet */
    bool paused;             /* it starts no elections */
    int64_t round_trip_us;
    /* Its wall clock against those of the other masters that answered; negative: it is behind. As
     * exact as half a round trip. */
    int64_t clock_ahead_ms;
    uint64_t term, last_index, committed_index, applied_index;
    uint64_t checkpoint_index, checkpoint_bytes; /* 0: none yet */
    int64_t checkpoint_time_ms;
    uint64_t free_bytes; /* on its journal's disk */
    const char *version;
    const char *cluster_id;
    /* Its journal is of another cluster: it gave way to this one (then its state says so, and
     * state_error what to do), or it will as soon as the two hear each other. */
    bool foreign;
};
struct alx_quorum {
    const char *cluster_id;
    const char *leader; /* its address; "": none is known */
    size_t voters, voters_reachable;
    const struct alx_member *members;
    size_t member_count;
};
/* Asks all masters at once, each for @timeout_ms at most (0: 3 s): needs no leader.
 * UNAVAILABLE: none answered. alx_quorum_free() frees it with all in it. */
ALX_MUST_USE enum alx_code alx_admin_quorum(struct alx_fs *fs, uint32_t timeout_ms,
                                            struct alx_quorum **out_quorum, struct alx_error *err);
void alx_quorum_free(struct alx_quorum *quorum);

/* What the leader does. All wait for the end. */

/* A master that is formatted and running, as a learner; it votes when it is up to date.
 * ALREADY_EXISTS: it is a member. FAILED_PRECONDITION: nobody answers there, or a master of another
 * cluster; @force adds it all the same. */
ALX_MUST_USE enum alx_code alx_admin_member_add(struct alx_fs *fs, const char *address, bool force,
                                                struct alx_error *err);
enum alx_removal {
    ALX_REMOVE_IF_AWAY, /* only one that the leader does not reach */
    ALX_REMOVE,
    ALX_REMOVE_ANYHOW, /* too few of the others may be left for a majority */
};
/* FAILED_PRECONDITION: it leads, or @removal does not allow it. NOT_FOUND: no member. */
ALX_MUST_USE enum alx_code alx_admin_member_remove(struct alx_fs *fs, const char *address,
                                                   enum alx_removal removal, struct alx_error *err);
/* The highest becomes the leader when it can; 1 is what everybody has. */
ALX_MUST_USE enum alx_code alx_admin_member_priority(struct alx_fs *fs, const char *address,
                                                     int32_t priority, struct alx_error *err);
/* Hand the leadership from @from (NULL: whoever leads; a master that does not lead has nothing to
 * give) to @to (NULL: the most up to date). *out_reset: all priorities were reset, for the
 * leadership would have gone back. FAILED_PRECONDITION: it cannot lead now. */
ALX_MUST_USE enum alx_code alx_admin_transfer(struct alx_fs *fs, const char *from, const char *to,
                                              bool *out_reset, struct alx_error *err);
/* All are equal again. */
ALX_MUST_USE enum alx_code alx_admin_reset_priorities(struct alx_fs *fs, struct alx_error *err);
/* On the leader; @out_host is where. */
ALX_MUST_USE enum alx_code alx_admin_checkpoint(struct alx_fs *fs, char *out_host, size_t out_bytes,
                                                struct alx_error *err);

/* What one master does: @member as alx_admin_quorum() gave it. UNAVAILABLE: no answer. */

/* Until it restarts it starts no elections, and leads only when it is handed the leadership. */
ALX_MUST_USE enum alx_code alx_admin_member_pause(struct alx_fs *fs,
                                                  const struct alx_member *member, bool paused,
                                                  struct alx_error *err);
struct alx_checkpoint {
    uint64_t index; /* of the last entry in it */
    uint64_t bytes;
};
ALX_MUST_USE enum alx_code alx_admin_member_checkpoint(struct alx_fs *fs,
                                                       const struct alx_member *member,
                                                       struct alx_checkpoint *out,
                                                       struct alx_error *err);

/* --- Backups of the namespace --- */

struct alx_backup_options {
    const char *directory;  /* in the root UFS; NULL: alluxio.master.backup.directory */
    bool local;             /* on the disk of the master that takes it */
    bool allow_leader;      /* the leader may, where no standby can */
    bool bypass_delegation; /* the leader does */
};
enum alx_backup_state { ALX_BACKUP_UNKNOWN, ALX_BACKUP_RUNNING, ALX_BACKUP_COMPLETED };
struct alx_backup {
    char id[40];
    enum alx_backup_state state; /* UNKNOWN: another master leads since, or it is long ago */
    /* COMPLETED */
    char host[256];
    char uri[8192];
    uint64_t entries; /* files and directories */
};
/* Begins one; alx_admin_backup_status() tells what becomes of it, or fails as it did.
 * FAILED_PRECONDITION: another is being taken. */
ALX_MUST_USE enum alx_code alx_admin_backup(struct alx_fs *fs,
                                            const struct alx_backup_options *options,
                                            struct alx_backup *out, struct alx_error *err);
/* @id may be out->id. */
ALX_MUST_USE enum alx_code alx_admin_backup_status(struct alx_fs *fs, const char *id,
                                                   struct alx_backup *out, struct alx_error *err);

#ifdef __cplusplus
}
#endif
#endif
