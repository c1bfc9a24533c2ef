/* What cache_handle_client.c (connections) and cache_handle_calls.c (one function for each request) share. */
#ifndef ALX_CLIENT_CACHE_HANDLE_INTERNAL_H
#define ALX_CLIENT_CACHE_HANDLE_INTERNAL_H

#include <pthread.h>
#include <stdatomic.h>
#include <sys/un.h>

#include "client/workers/cache_handle_client.h"
#include "common/base/buf.h"
#include "common/base/list.h"

struct cache_handle_conn {
    struct cache_handle_client *client;
    struct list_node link; /* in client->conns; alone once dead */
    pthread_mutex_t lock;  /* held from a request to its reply */
    int fd;
    uint32_t late_op;     /* a reply to this request is still to come; 0: none */
    unsigned late_closes; /* and after it to so many LEASE_CLOSEs */
    struct buf unsent;    /* ids of leases to give back once the worker takes requests again */
    bool closes_many;     /* the worker has answered CACHE_HANDLE_OPEN_MANY */
    _Atomic bool dead;
    _Atomic unsigned references; /* the client's list, each lease, each user */
};

struct cache_handle_client {
    pthread_mutex_t lock; /* of the list and of dialling */
    struct list_node conns;
    unsigned count;
    uint64_t failed_ns;               /* when the last dial failed, 0: it did not */
    _Atomic uint64_t away_ns;         /* and the first of those in a row */
    bool refused;                     /* this user may not connect; it was said */
    _Atomic bool is_old;              /* the worker does not know CACHE_HANDLE_READ_AGAIN */
    _Atomic uint64_t silent_until_ns; /* 0: the worker answers */
    int epoll_fd, stop_fd;
    pthread_t monitor;
    struct sockaddr_un address;
};

/* A request, and then its reply. */
struct exchange {
    struct cache_handle_request request;
    const void *path; /* or other data that follow the request */
    size_t path_bytes;
    struct cache_handle_reply reply;
    char text[CACHE_HANDLE_TEXT_MAX_BYTES + 1]; /* of the reply, cut */
    int fds[CACHE_HANDLE_FDS_MAX];
    size_t fd_count;
};

/* On any connection. *out_conn: that one, with a reference. */
ALX_MUST_USE enum alx_code cache_handle_exchange_any(struct cache_handle_client *client,
                                                     const struct deadline *deadline,
                                                     struct exchange *exchange,
                                                     struct cache_handle_conn **out_conn,
                                                     struct alx_error *err);
/* About @lease, on its connection. */
ALX_MUST_USE enum alx_code cache_handle_exchange(struct cache_handle *handle,
                                                 const struct deadline *deadline,
                                                 struct exchange *exchange, struct alx_error *err);
void cache_handle_close_fds(struct exchange *exchange);
void cache_handle_conn_unref(struct cache_handle_conn *conn);
/* The lease and the flags of a file in the text of a reply to OPEN_MANY. False: it has no such file. */
bool cache_handle_one_of_many(const char *text, size_t text_bytes, size_t index, uint64_t *out_id,
                              uint64_t *out_flags);

#endif
