/* Cluster administration, for the alluxio command; not installed or exported. The rules of alluxd.h
 * apply. Data passed to a callback is valid only until the callback returns. */
#ifndef ALX_CLIENT_ADMIN_H
#define ALX_CLIENT_ADMIN_H

#include "alluxd/jobs.h"

/* A byte count for one storage tier. */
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
    const struct alx_tier_space *capacity_tiers, *used_tiers; /* sorted by name */
    size_t capacity_tier_count, used_tier_count;
};
/* Get a summary of the cluster. Free *out_cluster with alx_cluster_free(). */
ALX_MUST_USE enum alx_code alx_admin_cluster(struct alx_fs *fs, struct alx_cluster **out_cluster,
                                             struct alx_error *err);
/* Free @cluster and everything it points to. NULL is a no-op. */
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
typedef void (*alx_worker_fn)(void *context, const struct alx_worker *worker);
/* Call @visit for each worker in @range, or, if @hosts is not NULL, for each worker on the hosts in
 * that NULL-terminated list. */
ALX_MUST_USE enum alx_code alx_admin_workers(struct alx_fs *fs, enum alx_worker_range range,
                                             const char *const *hosts, alx_worker_fn visit,
                                             void *context, struct alx_error *err);

/* A failed storage directory of a live worker. */
struct alx_lost_storage {
    const char *host, *tier, *path;
};
typedef void (*alx_lost_storage_fn)(void *context, const struct alx_lost_storage *lost);
/* Call @visit for each failed storage directory. */
ALX_MUST_USE enum alx_code alx_admin_lost_storage(struct alx_fs *fs, alx_lost_storage_fn visit,
                                                  void *context, struct alx_error *err);

struct alx_problem_file {
    const char *path;
    const char *error; /* of the last persist attempt; "": none */
};
struct alx_storage_problems {
    uint64_t lost_total;    /* LOST files */
    uint64_t failing_total; /* files that repeatedly fail to persist; capped at 10,000 */
    const struct alx_problem_file *lost, *failing;
    size_t lost_count, failing_count;
    const char *root_ufs_error; /* why the master cannot write to the root UFS; NULL: it can */
};
typedef void (*alx_storage_problems_fn)(void *context, const struct alx_storage_problems *problems);
/* Call @visit once with the data that is lost or at risk. The lists are samples of at most 100
 * files that the caller may list. */
ALX_MUST_USE enum alx_code alx_admin_storage_problems(struct alx_fs *fs,
                                                      alx_storage_problems_fn visit, void *context,
                                                      struct alx_error *err);

/* The progress of decommissioning a worker. */
struct alx_decommission {
    bool idle;           /* no client is writing to the worker */
    uint64_t files_left; /* files that exist only on this worker */
};
/* Prepare a worker for shutdown: it accepts no new writes, and data that only it has is copied to
 * other workers. Repeat the call until @out shows that it is done. NOT_FOUND: no live worker has
 * registered with this host and web port (0: any port). */
ALX_MUST_USE enum alx_code alx_admin_decommission(struct alx_fs *fs, const char *host,
                                                  int32_t web_port, struct alx_decommission *out,
                                                  struct alx_error *err);
/* Undo alx_admin_decommission(): the worker accepts writes again. */
ALX_MUST_USE enum alx_code alx_admin_recommission(struct alx_fs *fs, const char *host,
                                                  int32_t web_port, struct alx_error *err);

/* A metric of the primary master. */
struct alx_metric {
    const char *name; /* "Cluster.BytesReadLocal" ... */
    const char *type; /* "COUNTER", "GAUGE" ... */
    const char *text; /* NULL: the metric is numeric, see @value */
    double value;
};
typedef void (*alx_metric_fn)(void *context, const struct alx_metric *metric);
/* Call @visit for each metric of the primary master, in order of name. */
ALX_MUST_USE enum alx_code alx_admin_metrics(struct alx_fs *fs, alx_metric_fn visit, void *context,
                                             struct alx_error *err);

/* Reset the metrics of @worker, or of the leader if @worker is NULL. */
ALX_MUST_USE enum alx_code
alx_admin_clear_metrics(struct alx_fs *fs, const struct alx_worker *worker, struct alx_error *err);
/* Evict everything that @worker has cached, except unpersisted data. */
ALX_MUST_USE enum alx_code alx_admin_free_worker(struct alx_fs *fs, const struct alx_worker *worker,
                                                 struct alx_error *err);

/* What the cluster may do with a UFS, for example during maintenance. */
enum alx_ufs_mode { ALX_UFS_READ_WRITE, ALX_UFS_READ_ONLY, ALX_UFS_NO_ACCESS };
/* Set the @mode of everything that is mounted from @uri or below it. */
ALX_MUST_USE enum alx_code alx_admin_ufs_mode(struct alx_fs *fs, const char *uri,
                                              enum alx_ufs_mode mode, struct alx_error *err);

typedef void (*alx_text_fn)(void *context, const char *text);
/* Call @visit for each thread that holds or waits for the master's state lock. Alluxd masters have
 * no such lock. */
ALX_MUST_USE enum alx_code alx_admin_state_lock(struct alx_fs *fs, alx_text_fn visit, void *context,
                                                struct alx_error *err);

/* A path default: the value that clients use for a property at and below a path, unless the
 * application sets the property itself. */
struct alx_path_property {
    const char *path, *key, *value;
};
typedef void (*alx_path_property_fn)(void *context, const struct alx_path_property *property);
/* Call @visit for each path default, in order of path and then key. */
ALX_MUST_USE enum alx_code alx_admin_path_properties(struct alx_fs *fs, alx_path_property_fn visit,
                                                     void *context, struct alx_error *err);
/* Set @count path defaults for @path. The path fields of @properties are ignored. */
ALX_MUST_USE enum alx_code alx_admin_set_path_properties(struct alx_fs *fs, const char *path,
                                                         const struct alx_path_property *properties,
                                                         size_t count, struct alx_error *err);
/* Remove the path defaults @keys from @path, or all of them if @count is 0. */
ALX_MUST_USE enum alx_code alx_admin_remove_path_properties(struct alx_fs *fs, const char *path,
                                                            const char *const *keys, size_t count,
                                                            struct alx_error *err);

struct alx_property {
    const char *key, *value;
};
typedef void (*alx_refused_fn)(void *context, const char *key, const char *reason);
/* Change properties permanently on the running masters, workers and mounts. A NULL value reverts an
 * earlier change. @refused is called with the reason for each property that the masters reject; the
 * others are still changed. Needs a superuser. */
ALX_MUST_USE enum alx_code alx_admin_update_properties(struct alx_fs *fs,
                                                       const struct alx_property *properties,
                                                       size_t count, alx_refused_fn refused,
                                                       void *context, struct alx_error *err);

/* One value of a property on which the servers disagree. */
struct alx_difference {
    bool wrong;                 /* true: an error, they must agree; false: a warning */
    const char *key, *value;    /* @value NULL: not set on these servers */
    const char *const *servers; /* "host:port" */
    size_t server_count;
};
typedef void (*alx_difference_fn)(void *context, const struct alx_difference *difference);
/* Call @visit for each value of each property on which the servers disagree. Errors come first, and
 * the values of one property are adjacent. */
ALX_MUST_USE enum alx_code alx_admin_differences(struct alx_fs *fs, alx_difference_fn visit,
                                                 void *context, struct alx_error *err);

typedef void (*alx_master_fn)(void *context, const char *address, bool primary);
/* Call @visit with the "host:port" of each configured master, and whether it is the primary. */
ALX_MUST_USE enum alx_code alx_admin_masters(struct alx_fs *fs, alx_master_fn visit, void *context,
                                             struct alx_error *err);

typedef void (*alx_property_fn)(void *context, const char *key, const char *value,
                                const char *source);
/* Call @visit for each property in the configuration of the primary master. */
ALX_MUST_USE enum alx_code alx_admin_properties(struct alx_fs *fs, alx_property_fn visit,
                                                void *context, struct alx_error *err);

/* --- The Raft quorum of masters ---
 *
 * A master is identified by the address of its Raft endpoint ("host:19200"), as in
 * alluxio.master.embedded.journal.addresses. */

struct alx_member {
    const char *address;        /* "" if only the configuration lists it and it did not reply */
    const char *client_address; /* "host:19998"; "": not configured */
    bool member;                /* false: removed, or not added yet */
    bool voter;                 /* false: a learner that is still catching up */
    bool leader;
    bool reachable; /* from the leader */
    int32_t priority;
    uint64_t lag;            /* entries behind the leader, as far as the leader knows */
    const char *error;       /* why it did not reply; NULL: it did, and the fields below are set */
    const char *state;       /* "LEADER", "FOLLOWER", "LOADING", "FAILED", "FOREIGN" */
    const char *state_error; /* why it cannot work, or "" */
    bool fresh;              /* formatted, and not counted in the quorum yet */
    bool paused;             /* it starts no elections */
    int64_t round_trip_us;
    /* Offset of its wall clock from those of the other masters that replied; negative if it is
     * behind. Accurate to half a round trip. */
    int64_t clock_ahead_ms;
    uint64_t term, last_index, committed_index, applied_index;
    uint64_t checkpoint_index, checkpoint_bytes; /* 0: none yet */
    int64_t checkpoint_time_ms;
    uint64_t free_bytes; /* on its journal's disk */
    const char *version;
    const char *cluster_id;
    /* Its journal belongs to another cluster. Either it has yielded to this cluster (@state says
     * so, and @state_error says what to do), or it will as soon as the two communicate. */
    bool foreign;
};
struct alx_quorum {
    const char *cluster_id;
    const char *leader; /* its address; "": none is known */
    size_t voters, voters_reachable;
    const struct alx_member *members;
    size_t member_count;
};
/* Get the state of all masters. Queries them in parallel, each for at most @timeout_ms (0: 3 s),
 * and needs no leader. Free *out_quorum with alx_quorum_free(). UNAVAILABLE: no master replied. */
ALX_MUST_USE enum alx_code alx_admin_quorum(struct alx_fs *fs, uint32_t timeout_ms,
                                            struct alx_quorum **out_quorum, struct alx_error *err);
/* Free @quorum and everything it points to. NULL is a no-op. */
void alx_quorum_free(struct alx_quorum *quorum);

/* The leader executes the following calls. Each returns when the operation has finished. */

/* Add a formatted, running master as a learner. It becomes a voter once it has caught up.
 *
 * ALREADY_EXISTS       it is a member already
 * FAILED_PRECONDITION  it does not reply, or belongs to another cluster; @force overrides this */
ALX_MUST_USE enum alx_code alx_admin_member_add(struct alx_fs *fs, const char *address, bool force,
                                                struct alx_error *err);
enum alx_removal {
    ALX_REMOVE_IF_UNREACHABLE, /* only if the leader cannot reach it */
    ALX_REMOVE,
    ALX_REMOVE_FORCE, /* even if too few masters remain for a majority */
};
/* Remove a master from the quorum.
 *
 * FAILED_PRECONDITION  it is the leader, or @removal does not allow it
 * NOT_FOUND            it is not a member */
ALX_MUST_USE enum alx_code alx_admin_member_remove(struct alx_fs *fs, const char *address,
                                                   enum alx_removal removal, struct alx_error *err);
/* Set the election priority of a master (default 1). The master with the highest priority becomes
 * the leader when it can. */
ALX_MUST_USE enum alx_code alx_admin_member_priority(struct alx_fs *fs, const char *address,
                                                     int32_t priority, struct alx_error *err);
/* Transfer leadership from @from (NULL: the current leader) to @to (NULL: the most up-to-date
 * master). If @from is not the leader, there is nothing to transfer. *out_reset is true if all
 * priorities were reset to keep leadership from moving back. FAILED_PRECONDITION: @to cannot lead
 * now. */
ALX_MUST_USE enum alx_code alx_admin_transfer(struct alx_fs *fs, const char *from, const char *to,
                                              bool *out_reset, struct alx_error *err);
/* Reset the election priorities of all masters to the default. */
ALX_MUST_USE enum alx_code alx_admin_reset_priorities(struct alx_fs *fs, struct alx_error *err);
/* Take a checkpoint on the leader, and write its host name to @out_host. */
ALX_MUST_USE enum alx_code alx_admin_checkpoint(struct alx_fs *fs, char *out_host, size_t out_bytes,
                                                struct alx_error *err);

/* The following calls address one @member from alx_admin_quorum(). UNAVAILABLE: no reply. */

/* Pause or resume elections on @member. A paused master starts no elections, and leads only after a
 * leadership transfer. The setting lasts until the master restarts. */
ALX_MUST_USE enum alx_code alx_admin_member_pause(struct alx_fs *fs,
                                                  const struct alx_member *member, bool paused,
                                                  struct alx_error *err);
struct alx_checkpoint {
    uint64_t index; /* of its last journal entry */
    uint64_t bytes;
};
/* Take a checkpoint on @member, and describe it in @out. */
ALX_MUST_USE enum alx_code alx_admin_member_checkpoint(struct alx_fs *fs,
                                                       const struct alx_member *member,
                                                       struct alx_checkpoint *out,
                                                       struct alx_error *err);

/* --- Backups of the namespace --- */

struct alx_backup_options {
    const char *directory;  /* in the root UFS; NULL: alluxio.master.backup.directory */
    bool local;             /* write to the local disk of the master that takes the backup */
    bool allow_leader;      /* the leader may take it if no standby can */
    bool bypass_delegation; /* always take it on the leader */
};
enum alx_backup_state { ALX_BACKUP_UNKNOWN, ALX_BACKUP_RUNNING, ALX_BACKUP_COMPLETED };
struct alx_backup {
    char id[40];
    enum alx_backup_state state; /* UNKNOWN: the leader changed, or the backup is too old */
    /* Set when the state is COMPLETED. */
    char host[256];
    char uri[8192];
    uint64_t entries; /* files and directories */
};
/* Start a backup and return at once. Poll it with alx_admin_backup_status(). FAILED_PRECONDITION:
 * another backup is running. */
ALX_MUST_USE enum alx_code alx_admin_backup(struct alx_fs *fs,
                                            const struct alx_backup_options *options,
                                            struct alx_backup *out, struct alx_error *err);
/* Get the state of backup @id, which may point to out->id. If the backup failed, return its
 * error. */
ALX_MUST_USE enum alx_code alx_admin_backup_status(struct alx_fs *fs, const char *id,
                                                   struct alx_backup *out, struct alx_error *err);

/* --- Jobs in Alluxio's formats --- */

/* A job as Alluxio's job master reports it. */
struct alx_job_info {
    int64_t id;
    const char *name;        /* "Load" */
    const char *status;      /* "RUNNING", "COMPLETED", "FAILED", "CANCELED" */
    const char *description; /* the request */
    const char *error;       /* why it failed, or "" */
    int64_t updated_ms;      /* since the epoch */
};
/* @job is valid until the callback returns. */
typedef void (*alx_job_visit_fn)(void *context, const struct alx_job_info *job);
/* Call @visit for each job, oldest first. */
ALX_MUST_USE enum alx_code alx_job_list(struct alx_fs *fs, alx_job_visit_fn visit, void *context,
                                        struct alx_error *err);
/* Call @visit once, for job @id. NOT_FOUND: no such job. */
ALX_MUST_USE enum alx_code alx_job_info(struct alx_fs *fs, int64_t id, alx_job_visit_fn visit,
                                        void *context, struct alx_error *err);
typedef void (*alx_job_file_fn)(void *context, const char *path, bool failed);
/* Call @visit for each file that job @id has processed, starting with at most 100 failed ones. A
 * running job reports only the failed files. Another user's job reports none. */
ALX_MUST_USE enum alx_code alx_job_files(struct alx_fs *fs, int64_t id, alx_job_file_fn visit,
                                         void *context, struct alx_error *err);

struct alx_report_options {
    bool json, verbose;
};
/* Get the progress report of the newest load at @path in Alluxio's format, as text or JSON. Free
 * *out_report with free(). NOT_FOUND: there is no such load. */
ALX_MUST_USE enum alx_code alx_job_load_report(struct alx_fs *fs, const char *path,
                                               struct alx_report_options options, char **out_report,
                                               struct alx_error *err);
/* Stop the load at @path. *out_stopped is false if none is running. */
ALX_MUST_USE enum alx_code alx_job_load_stop(struct alx_fs *fs, const char *path, bool *out_stopped,
                                             struct alx_error *err);

#endif
