/* Shared by cache_handle_client.c (connections) and cache_handle_calls.c (requests). */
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
    struct list_node link; /* in client->conns; unlinked once dead */
    pthread_mutex_t lock;  /* held from a request to its reply */
    int fd;
    uint32_t late_op;     /* request whose reply is pending; 0: none */
    unsigned late_closes; /* pending replies to CACHE_HANDLE_CLOSE, after that one */
    struct buf unsent;    /* ids of handles to close once the worker accepts requests */
    _Atomic bool dead;
    _Atomic unsigned references; /* the client's list, each handle, each user */
};

struct cache_handle_client {
    pthread_mutex_t lock; /* protects the list and dialing */
    struct list_node conns;
    unsigned count;
    uint64_t failed_ns;               /* time of the last dial if it failed, else 0 */
    _Atomic uint64_t unavailable_ns;  /* time of the first of these consecutive failures */
    bool refused;                     /* this user may not connect; already logged */
    _Atomic uint64_t silent_until_ns; /* avoid the hung worker until then; 0: it responds */
    int epoll_fd, stop_fd;
    pthread_t monitor;
    struct sockaddr_un address;
};

/* A request and its reply. */
struct exchange {
    struct cache_handle_request request;
    const void *path; /* or another payload */
    size_t path_bytes;
    struct cache_handle_reply reply;
    char text[CACHE_HANDLE_TEXT_MAX_BYTES + 1]; /* of the reply, truncated */
    int fds[CACHE_HANDLE_FDS_MAX];
    size_t fd_count;
};

/* Make a request on any connection. *out_conn, if wanted, is that connection, with a reference. */
ALX_MUST_USE enum alx_code cache_handle_exchange_any(struct cache_handle_client *client,
                                                     const struct deadline *deadline,
                                                     struct exchange *exchange,
                                                     struct cache_handle_conn **out_conn,
                                                     struct alx_error *err);
/* Make a request about @handle, on its connection. */
ALX_MUST_USE enum alx_code cache_handle_exchange(struct cache_handle *handle,
                                                 const struct deadline *deadline,
                                                 struct exchange *exchange, struct alx_error *err);
void cache_handle_close_fds(struct exchange *exchange);
void cache_handle_conn_unref(struct cache_handle_conn *conn);
/* Parse the handle id and flags of file @index from an OPEN_MANY reply. False: no such entry. */
bool cache_handle_one_of_many(const char *text, size_t text_bytes, size_t index, uint64_t *out_id,
                              uint64_t *out_flags);

#endif
