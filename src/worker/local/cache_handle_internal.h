/* What the files of the lease server share. */
#ifndef ALX_WORKER_CACHE_HANDLE_INTERNAL_H
#define ALX_WORKER_CACHE_HANDLE_INTERNAL_H

#include <pthread.h>

#include "common/net/cache_handle.h"
#include "worker/local/cache_handle_server.h"

#define CACHE_HANDLE_CONNECTIONS_MAX 16384u
#define HANDLES_PER_CONNECTION_MAX (1u << 20)
/* A file up to this is fetched within OPEN, so that the reply is complete at once. */
#define CACHE_HANDLE_FETCH_IN_OPEN_BYTES (1u << 20)
/* A file that an earlier life left is checked within OPEN up to this. */
#define CACHE_HANDLE_VERIFY_IN_OPEN_BYTES (64u << 20)

/* What is needed of a file whose writer dies, or comes back. */
struct cache_handle_left {
    bool outlives;     /* CACHE_HANDLE_RECOVERABLE */
    int64_t client_id; /* the writer, as the master knows him */
    /* CACHE_HANDLE_KEEP. */
    struct cache_handle_kept {
        uint64_t replaced_id; /* 0: it has its place already */
        uint64_t continued_id, continued_bytes;
    } kept;
    char path[]; /* in the namespace */
};

struct cache_handle {
    struct cache_file *file;      /* reading: leased */
    struct staging_file *staging; /* writing */
    struct fetch_source *source;  /* reading what is not all here */
    uint64_t file_id, block_size_bytes;
    /* Of a reader that reads in order: where it began, and goes on, and how far it was fetched ahead. */
    uint64_t order_begin, next_offset, ahead_end;
    uint32_t generation; /* part of the id, so that the id of a lease given back names no other */
    bool used, unpersisted, complete;
    bool writes;                    /* made by CREATE: worker->writes counts it until its end */
    bool cached_only;               /* as CREATE said */
    struct cache_handle_left *left; /* NULL: it goes with its writer */
    bool withheld; /* committed here: the master hears of @file when the lease ends */
};

/* Owned by the server's thread, or by the one job that works for it. */
struct cache_handle_connection {
    struct cache_handle_server *server;
    int fd;
    unsigned position; /* in the server's table */
    struct cache_handle *handles;
    uint32_t cache_handle_count, cache_handle_capacity;
    uint32_t *free_slots;
    uint32_t free_count;

    /* The request that a job works on. */
    struct cache_handle_request request;
    uint64_t began_ns;
    char path[CACHE_HANDLE_PACKET_MAX_BYTES];
    struct cache_handle *handle;
    struct cache_file *file; /* a use */
    struct fetch_source *source;
    bool again;  /* another version was cached and dropped: this is the second attempt */
    bool cached; /* all of the file was there when it was asked for */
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
    unsigned connection_count, connection_capacity;
    pthread_mutex_t lock; /* of what follows */
    pthread_cond_t idle;
    unsigned jobs;
    struct list_node orphans; /* cache_handle_orphans.c */
    unsigned inherited;       /* of these */
    /* The last client about whom the master was asked. */
    struct cache_handle_client_seen {
        int64_t client_id;
        bool heard;
        uint64_t at_ms;
    } seen;
};

/* cache_handle_requests.c: deal with connection->request. Answers now, or begins a job that will. */
void cache_handle_dispatch(struct cache_handle_connection *connection);
void cache_handle_release(struct cache_handle_connection *connection, struct cache_handle *handle);
/* @reply's text and descriptors may be NULL. */
void cache_handle_answer(struct cache_handle_connection *connection,
                         const struct cache_handle_reply *reply, const char *text, const int *fds);
void cache_handle_answer_fail(struct cache_handle_connection *connection, enum alx_code code,
                              const char *text);
void cache_handle_answer_error(struct cache_handle_connection *connection,
                               const struct alx_error *error);
/* A new one, counted. */
struct cache_handle *cache_handle_take(struct cache_handle_connection *connection,
                                       struct alx_error *err);
/* A lease of a file that is all here, and what OPEN answers with it. The caller has a use of lease->file, for as long as
 * he needs *out_fd. NULL: it cannot be had without waiting. */
struct cache_handle *cache_handle_take_complete(struct cache_handle_connection *connection,
                                                const struct file_facts *facts,
                                                struct cache_handle_reply *out_reply, int *out_fd);
/* @run ends with cache_handle_finish_job(), which answers an @error. */
void cache_handle_start_job(struct cache_handle_connection *connection, struct pool *pool,
                            void (*run)(struct pool_job *job));
void cache_handle_finish_job(struct cache_handle_connection *connection,
                             const struct alx_error *error);
/* Are the numbers of an OPEN or a CREATE in their range? */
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
/* Before cache_handle_release(), when the client has hung up. */
void cache_handle_leave(struct cache_handle_connection *connection, struct cache_handle *handle);
/* For the next worker: what it has to know of a private file, and what it does with those that it finds. */
void cache_handle_write_note(const struct cache_handle *handle, char out_note[STAGING_NOTE_BYTES]);
void cache_handle_take_left(struct cache_handle_server *server);
/* The writer of a file is back: he has its descriptor, and goes on. *out_kept: as he said by CACHE_HANDLE_KEEP. NULL: it is not
 * here any more, or is being completed. */
struct staging_file *cache_handle_take_back(struct cache_handle_server *server, uint64_t file_id,
                                            struct cache_handle_kept *out_kept);

/* cache_handle_server.c */
/* A job begins; the connection is not listened to until cache_handle_job_end(). */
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
