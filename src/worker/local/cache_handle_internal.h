/* What the files of the lease server share. */
#ifndef ALX_WORKER_CACHE_HANDLE_INTERNAL_H
#define ALX_WORKER_CACHE_HANDLE_INTERNAL_H

#include <pthread.h>

#include "common/net/cache_handle.h"
#include "worker/local/cache_handle_server.h"

#define LEASE_CONNECTIONS_MAX 16384u
#define LEASES_PER_CONNECTION_MAX (1u << 20)
/* A file up to this is fetched within OPEN, so that the reply is complete at once. */
#define LEASE_FETCH_IN_OPEN_BYTES (1u << 20)
/* A file that an earlier life left is checked within OPEN up to this. */
#define LEASE_VERIFY_IN_OPEN_BYTES (64u << 20)

/* What is needed of a file whose writer dies, or comes back. */
struct lease_left {
    bool outlives;     /* LEASE_OUTLIVES */
    int64_t client_id; /* the writer, as the master knows him */
    /* LEASE_KEEP. */
    struct lease_kept {
        uint64_t replaced_id; /* 0: it has its place already */
        uint64_t continued_id, continued_bytes;
    } kept;
    char path[]; /* in the namespace */
};

struct lease {
    struct cache_file *file;      /* reading: leased */
    struct private_file *private; /* writing */
    struct fetch_source *source;  /* reading what is not all here */
    uint64_t file_id, block_size_bytes;
    /* Of a reader that reads in order: where it began, and goes on, and how far it was fetched ahead. */
    uint64_t order_begin, next_offset, ahead_end;
    uint32_t generation; /* part of the id, so that the id of a lease given back names no other */
    bool used, unsaved, complete;
    bool writes;             /* made by CREATE: worker->writes counts it until its end */
    bool cached_only;        /* as CREATE said */
    struct lease_left *left; /* NULL: it goes with its writer */
    bool withheld;           /* committed here: the master hears of @file when the lease ends */
};

/* Owned by the server's thread, or by the one job that works for it. */
struct lease_connection {
    struct lease_server *server;
    int fd;
    unsigned position; /* in the server's table */
    struct lease *leases;
    uint32_t lease_count, lease_capacity;
    uint32_t *free_slots;
    uint32_t free_count;

    /* The request that a job works on. */
    struct lease_request request;
    uint64_t began_ns;
    char path[LEASE_PACKET_MAX_BYTES];
    struct lease *lease;
    struct cache_file *file; /* a use */
    struct fetch_source *source;
    bool again;  /* another version was cached and dropped: this is the second attempt */
    bool cached; /* all of the file was there when it was asked for */
    struct fetch fetch;
    struct pool_job job;
};

struct lease_server {
    struct worker *worker;
    int listen_fd, epoll_fd, wake_fd;
    char socket_path[108];
    pthread_t thread;
    atomic_bool stopping;
    struct lease_connection **connections;
    unsigned connection_count, connection_capacity;
    pthread_mutex_t lock; /* of what follows */
    pthread_cond_t idle;
    unsigned jobs;
    struct list_node orphans; /* cache_handle_orphans.c */
    unsigned inherited;       /* of these */
    /* The last client about whom the master was asked. */
    struct lease_client_seen {
        int64_t client_id;
        bool heard;
        uint64_t at_ms;
    } seen;
};

/* cache_handle_requests.c: deal with connection->request. Answers now, or begins a job that will. */
void lease_handle(struct lease_connection *connection);
void lease_release(struct lease_connection *connection, struct lease *lease);
/* @reply's text and descriptors may be NULL. */
void lease_answer(struct lease_connection *connection, const struct lease_reply *reply,
                  const char *text, const int *fds);
void lease_answer_fail(struct lease_connection *connection, enum alx_code code, const char *text);
void lease_answer_error(struct lease_connection *connection, const struct alx_error *error);
/* A new one, counted. */
struct lease *lease_take(struct lease_connection *connection, struct alx_error *err);
/* A lease of a file that is all here, and what OPEN answers with it. The caller has a use of lease->file, for as long as
 * he needs *out_fd. NULL: it cannot be had without waiting. */
struct lease *lease_take_complete(struct lease_connection *connection,
                                  const struct file_facts *facts, struct lease_reply *out_reply,
                                  int *out_fd);
/* @run ends with lease_finish_job(), which answers an @error. */
void lease_start_job(struct lease_connection *connection, struct pool *pool,
                     void (*run)(struct pool_job *job));
void lease_finish_job(struct lease_connection *connection, const struct alx_error *error);
/* Are the numbers of an OPEN or a CREATE in their range? */
bool lease_good_open(const struct lease_request *request);

/* cache_handle_prefetch.c */
void lease_handle_ahead(struct lease_connection *connection);
void lease_handle_open_many(struct lease_connection *connection);

/* cache_handle_writes.c */
void lease_handle_create(struct lease_connection *connection);
void lease_handle_reserve(struct lease_connection *connection, struct lease *lease);
void lease_handle_keep(struct lease_connection *connection, struct lease *lease);
void lease_handle_commit(struct lease_connection *connection, struct lease *lease);

/* cache_handle_orphans.c */
/* Before lease_release(), when the client has hung up. */
void lease_leave(struct lease_connection *connection, struct lease *lease);
/* For the next worker: what it has to know of a private file, and what it does with those that it finds. */
void lease_write_note(const struct lease *lease, char out_note[PRIVATE_NOTE_BYTES]);
void lease_take_left(struct lease_server *server);
/* The writer of a file is back: he has its descriptor, and goes on. *out_kept: as he said by LEASE_KEEP. NULL: it is not
 * here any more, or is being completed. */
struct private_file *lease_take_back(struct lease_server *server, uint64_t file_id,
                                     struct lease_kept *out_kept);

/* cache_handle_server.c */
/* A job begins; the connection is not listened to until lease_job_end(). */
void lease_job_begin(struct lease_connection *connection);
void lease_job_end(struct lease_connection *connection);
struct lease *lease_new(struct lease_connection *connection, struct alx_error *err);
struct lease *lease_find(struct lease_connection *connection, uint64_t lease_id);
uint64_t lease_id_of(const struct lease_connection *connection, const struct lease *lease);
void lease_forget(struct lease_connection *connection, struct lease *lease);

#endif
