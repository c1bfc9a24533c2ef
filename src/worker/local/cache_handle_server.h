/* The lease socket: programs on this host get descriptors of cache files (net/lease.h).
 *
 * One thread waits on all connections and answers by itself what needs no waiting: opening a
 * complete file above all. The rest goes to a pool, and whoever finishes it answers; until then the
 * connection is not listened to, so that requests of one connection are answered in order. */
#ifndef ALX_WORKER_CACHE_HANDLE_SERVER_H
#define ALX_WORKER_CACHE_HANDLE_SERVER_H

#include "worker/parts.h"

struct cache_handle_server;

/* INVALID_ARGUMENT: @socket_path is not absolute, or too long for a socket. */
ALX_MUST_USE enum alx_code cache_handle_server_check_path(const char *socket_path,
                                                          struct alx_error *err);

/* Missing folders above @socket_path are made. A stale socket is replaced.
 * ALREADY_EXISTS: another worker listens there. */
ALX_MUST_USE enum alx_code cache_handle_server_start(struct worker *worker, const char *socket_path,
                                                     struct cache_handle_server **out_server,
                                                     struct alx_error *err);
/* Ends all connections and leases, waits for what runs. NULL is a no-op. */
void cache_handle_server_stop(struct cache_handle_server *server);

#endif
