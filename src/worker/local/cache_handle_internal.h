/* Internals of the cache handle server. */
#ifndef ALX_WORKER_CACHE_HANDLE_INTERNAL_H
#define ALX_WORKER_CACHE_HANDLE_INTERNAL_H

#include <pthread.h>

#include "common/net/cache_handle.h"
#include "worker/local/cache_handle_server.h"

#define CACHE_HANDLE_CONNECTIONS_MAX 16384u
#define HANDLES_PER_CONNECTION_MAX (1u << 20)
/* OPEN fetches files up to this size, so that its reply is already complete. */
#define CACHE_HANDLE_FETCH_IN_OPEN_BYTES (1u << 20)
/* OPEN verifies files from before a restart up to this size. */
#define CACHE_HANDLE_VERIFY_IN_OPEN_BYTES (64u << 20)

/* State for recovering a file whose writer dies or reconnects. */
struct cache_handle_recovery {
    bool recoverable;  /* CACHE_HANDLE_RECOVERABLE */
    int64_t client_id; /* the writer's id at the master */
    /* Set by CACHE_HANDLE_KEEP. */
    struct cache_handle_kept {
        uint64_t replaced_id; /* 0 if it already has its final name */
        uint64_t continued_id, continued_bytes;
    } kept;
    char path[]; /* in the namespace */
};

struct cache_handle {
    struct cache_file *file;      /* reading: held by store_open_handle() */
    struct staging_file *staging; /* writing */
    struct fetch_source *source;  /* reading a partly cached file */
    uint64_t file_id, block_size_bytes;
    /* Sequential read detection: start, next expected offset and end of readahead. */
    uint64_t order_begin, next_offset, readahead_end;
    uint32_t generation; /* part of the id, so that a stale id matches no new handle */
    bool used, unpersisted, complete;
    bool writes;                        /* from CREATE: counted in worker->writes until released */
    bool cached_only;                   /* from CREATE */
    struct cache_handle_recovery *left; /* NULL: not recoverable */
    bool withheld; /* committed here; @file is reported to the master on release */
};

/* Owned by the server's thread, or by the connection's one running job. */
struct cache_handle_connection {
    struct cache_handle_server *server;
    int fd;
    unsigned position; /* in the server's table */
    struct cache_handle *handles;
    uint32_t cache_handle_count, cache_handle_capacity;
    uint32_t *free_slots;
    uint32_t free_count;

    /* The current request. */
    struct cache_handle_request request;
    uint64_t began_ns;
    char path[CACHE_HANDLE_PACKET_MAX_BYTES];
    struct cache_handle *handle;
    struct cache_file *file; /* a use */
    struct fetch_source *source;
    bool again;  /* a stale version was dropped; this is the second attempt */
    bool cached; /* the whole file was cached when requested */
    struct fetch fetch;
    struct pool_job job;
};

struct cache_handle_server {
    struct worker *worker;
    int listen_fd, epoll_fd, wake_fd;
    char socket_path[108];
    pthread_t thread;
    atomic_bool stopping;
    struct cache_handle_connection **connections;
    unsigned connection_count;
    size_t connection_capacity;
    pthread_mutex_t lock; /* protects the rest */
    pthread_cond_t idle;
    unsigned jobs;
    struct list_node orphans; /* cache_handle_orphans.c */
    unsigned inherited;       /* orphans taken from the block store's list */
    /* Result of the last client liveness check at the master. */
    struct cache_handle_client_seen {
        int64_t client_id;
        bool heard;
        uint64_t at_ms;
    } seen;
};

/* Handle connection->request: reply now, or start a job that will. In cache_handle_requests.c. */
void cache_handle_dispatch(struct cache_handle_connection *connection);
void cache_handle_release(struct cache_handle_connection *connection, struct cache_handle *handle);
/* Send a reply. @text and @fds may be NULL. */
void cache_handle_send_reply(struct cache_handle_connection *connection,
                             const struct cache_handle_reply *reply, const char *text,
                             const int *fds);
void cache_handle_reply_fail(struct cache_handle_connection *connection, enum alx_code code,
                             const char *text);
/* Take a handle of a complete file and build the OPEN reply. The caller receives a use of
 * handle->file, to hold while it needs *out_fd. Return NULL if that would block. */
struct cache_handle *cache_handle_take_complete(struct cache_handle_connection *connection,
                                                const struct file_facts *facts,
                                                struct cache_handle_reply *out_reply, int *out_fd);
/* @run must end with cache_handle_finish_job(), which replies with @error if there is one. */
void cache_handle_start_job(struct cache_handle_connection *connection, struct pool *pool,
                            void (*run)(struct pool_job *job));
void cache_handle_finish_job(struct cache_handle_connection *connection,
                             const struct alx_error *error);
/* Return true if the numbers of an OPEN or CREATE are in range. */
bool cache_handle_good_open(const struct cache_handle_request *request);

/* cache_handle_prefetch.c */
void cache_handle_serve_prefetch(struct cache_handle_connection *connection);
void cache_handle_serve_open_many(struct cache_handle_connection *connection);

/* cache_handle_writes.c */
void cache_handle_serve_create(struct cache_handle_connection *connection);
void cache_handle_serve_reserve(struct cache_handle_connection *connection,
                                struct cache_handle *handle);
void cache_handle_serve_keep(struct cache_handle_connection *connection,
                             struct cache_handle *handle);
void cache_handle_serve_commit(struct cache_handle_connection *connection,
                               struct cache_handle *handle);

/* cache_handle_orphans.c */
/* Hand an unfinished write over to recovery. Call before cache_handle_release() when the client has
 * disconnected. */
void cache_handle_leave(struct cache_handle_connection *connection, struct cache_handle *handle);
/* Encode a staging file's recovery note, and recover the files of the previous worker process. */
void cache_handle_write_note(const struct cache_handle *handle, char out_note[STAGING_NOTE_BYTES]);
void cache_handle_recover_orphans(struct cache_handle_server *server);
/* Return a staging file to its reconnected writer, which still has the descriptor. *out_kept
 * receives its CACHE_HANDLE_KEEP state. Return NULL if the file is gone or being completed. */
struct staging_file *cache_handle_reclaim(struct cache_handle_server *server, uint64_t file_id,
                                          struct cache_handle_kept *out_kept);

/* cache_handle_server.c */
/* Stop polling the connection until cache_handle_job_end(). */
void cache_handle_job_begin(struct cache_handle_connection *connection);
void cache_handle_job_end(struct cache_handle_connection *connection);
struct cache_handle *cache_handle_new(struct cache_handle_connection *connection,
                                      struct alx_error *err);
struct cache_handle *cache_handle_find(struct cache_handle_connection *connection,
                                       uint64_t cache_handle_id);
uint64_t cache_handle_id_of(const struct cache_handle_connection *connection,
                            const struct cache_handle *handle);
void cache_handle_forget(struct cache_handle_connection *connection, struct cache_handle *handle);

#endif
