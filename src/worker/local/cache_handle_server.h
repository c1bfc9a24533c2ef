/* The cache handle socket, which passes descriptors of cache files to local clients
 * (net/cache_handle.h).
 *
 * One thread polls all connections and answers requests that need no waiting, above all opening a
 * complete file. Other requests go to a pool, and the thread that finishes one replies. The
 * connection is not polled meanwhile, so its requests are answered in order. */
#ifndef ALX_WORKER_CACHE_HANDLE_SERVER_H
#define ALX_WORKER_CACHE_HANDLE_SERVER_H

#include "worker/parts.h"

struct cache_handle_server;

/* INVALID_ARGUMENT: @socket_path is not absolute, or too long for a socket. */
ALX_MUST_USE enum alx_code cache_handle_server_check_path(const char *socket_path,
                                                          struct alx_error *err);

/* Start the server, creating missing parent directories and replacing a stale socket.
 * ALREADY_EXISTS: another worker is listening there. */
ALX_MUST_USE enum alx_code cache_handle_server_start(struct worker *worker, const char *socket_path,
                                                     struct cache_handle_server **out_server,
                                                     struct alx_error *err);
/* Close all connections and handles, and wait for running jobs. NULL is a no-op. */
void cache_handle_server_stop(struct cache_handle_server *server);

#endif
