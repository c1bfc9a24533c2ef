/* The client side of the cache handle protocol (common/net/cache_handle.h): a few connections to
 * the local worker, and the handles opened through them. Thread: any; requests on one handle are
 * serialized. */
#ifndef ALX_CLIENT_CACHE_HANDLE_CLIENT_H
#define ALX_CLIENT_CACHE_HANDLE_CLIENT_H

#include "client/private_api.h"
#include "common/net/cache_handle.h"
#include "common/rpc/client/call.h"

struct cache_handle_client;
struct cache_handle_conn;

/* Create a client for the worker's socket at @path (copied). Does not connect. */
ALX_MUST_USE enum alx_code cache_handle_client_new(const char *path,
                                                   struct cache_handle_client **out_client,
                                                   struct alx_error *err);
/* All handles must be closed. NULL is a no-op. */
void cache_handle_client_free(struct cache_handle_client *client);

/* Return true if a worker is reachable on the socket. Cheap: a failure is cached for a second. */
bool cache_handle_client_available(struct cache_handle_client *client);
/* Return how long dialing has been failing; 0 if the last dial succeeded. */
uint64_t cache_handle_client_unavailable_ms(struct cache_handle_client *client);

struct cache_handle {
    struct cache_handle_conn *conn; /* NULL: no handle */
    uint64_t id;
    int fd; /* of the cache file, owned */
    uint32_t page_bytes;
    const uint8_t *map; /* presence map; NULL when complete at open or created */
    size_t map_bytes;
    bool lazy_close;        /* closed in a batch, at most two seconds later */
    _Atomic bool complete;  /* all data is cached */
    _Atomic bool transient; /* see CACHE_HANDLE_TRANSIENT */
};

struct cache_handle_file {
    uint64_t file_id, block_size_bytes, length_bytes;
    const char *ufs_path; /* NULL: not persisted */
    int64_t mount_id;
    uint64_t content_hash; /* fingerprint_content_hash() */
    const char *path;      /* CREATE with CACHE_HANDLE_RECOVERABLE: in the namespace */
    int64_t client_id;     /* CREATE: the writer's client id; 0: unknown to the master */
    uint32_t flags;
};

/* Send CACHE_HANDLE_OPEN or CACHE_HANDLE_CREATE. UNAVAILABLE: no local worker. The outputs are set
 * only on success. *out_ufs_fd (NULL: not wanted) is the descriptor of CACHE_HANDLE_HOLD, which the
 * caller closes, or -1. */
ALX_MUST_USE enum alx_code cache_handle_open(struct cache_handle_client *client,
                                             const struct deadline *deadline,
                                             const struct cache_handle_file *file,
                                             struct cache_handle *handle, int *out_ufs_fd,
                                             struct alx_error *err);
ALX_MUST_USE enum alx_code cache_handle_create(struct cache_handle_client *client,
                                               const struct deadline *deadline,
                                               const struct cache_handle_file *file,
                                               struct cache_handle *handle, struct alx_error *err);

/* Reclaim a staging file after its worker exited or hung up (CACHE_HANDLE_RECLAIM). @file is as for
 * cache_handle_create(). UNAVAILABLE: no worker runs. NOT_FOUND: it no longer has the file. On
 * failure @handle is unchanged; its descriptor never changes. */
ALX_MUST_USE enum alx_code cache_handle_reclaim(struct cache_handle_client *client,
                                                const struct deadline *deadline,
                                                const struct cache_handle_file *file,
                                                struct cache_handle *handle, struct alx_error *err);

/* Send CACHE_HANDLE_READ_AGAIN for at most CACHE_HANDLE_READ_AGAIN_MAX files. *out_broken reports
 * CACHE_HANDLE_BROKEN. */
ALX_MUST_USE enum alx_code cache_handle_read_again(struct cache_handle_client *client,
                                                   const struct deadline *deadline,
                                                   const uint64_t *file_ids, size_t count,
                                                   bool *out_broken, struct alx_error *err);

/* Send CACHE_HANDLE_PREFETCH. Build @files with cache_handle_put_file(). */
ALX_MUST_USE enum alx_code cache_handle_prefetch(struct cache_handle_client *client,
                                                 const struct deadline *deadline, int64_t mount_id,
                                                 const char *files, size_t files_bytes,
                                                 struct alx_error *err);

/* Send CACHE_HANDLE_OPEN_MANY for @count @files. Elements of @out_handles for which the worker
 * returns no handle are unchanged. */
ALX_MUST_USE enum alx_code cache_handle_open_many(struct cache_handle_client *client,
                                                  const struct deadline *deadline, int64_t mount_id,
                                                  const char *files, size_t files_bytes,
                                                  struct cache_handle *out_handles, size_t count,
                                                  struct alx_error *err);

/* Send CACHE_HANDLE_DEPARTURES. @handle gets the descriptor, and is alive as long as the worker. */
ALX_MUST_USE enum alx_code cache_handle_departures(struct cache_handle_client *client,
                                                   const struct deadline *deadline,
                                                   struct cache_handle *handle,
                                                   struct alx_error *err);

/* A range for CACHE_HANDLE_FETCH. UNAVAILABLE from cache_handle_fetch() means that the worker and
 * the handle are gone. */
struct cache_handle_range {
    uint64_t offset_bytes, length_bytes;
    uint64_t more_bytes; /* readahead: fetched too, but not waited for */
};
ALX_MUST_USE enum alx_code cache_handle_fetch(struct cache_handle *handle,
                                              const struct deadline *deadline,
                                              struct cache_handle_range range,
                                              struct alx_error *err);
/* Reserve @more_bytes for a staging file. With @may_move (CACHE_HANDLE_MAY_MOVE) the descriptor
 * keeps its number. After an error other than RESOURCE_EXHAUSTED it may then refer to the wrong
 * file, so reclaim the handle before committing it. */
ALX_MUST_USE enum alx_code cache_handle_reserve(struct cache_handle *handle,
                                                const struct deadline *deadline,
                                                uint64_t more_bytes, bool may_move,
                                                struct alx_error *err);

/* Send CACHE_HANDLE_KEEP. @file has the id and path of the file to replace, and the writer's client
 * id. @continued is as for cache_handle_commit(). */
ALX_MUST_USE enum alx_code cache_handle_keep(struct cache_handle *handle,
                                             const struct deadline *deadline,
                                             const struct cache_handle_file *file,
                                             const struct cache_handle_file *continued,
                                             struct alx_error *err);

/* Where the worker stored a committed file. The strings are empty if it did not report them. */
struct cache_handle_place {
    int64_t worker_id; /* -1: not reported */
    char tier[64], medium[64];
};
/* Send CACHE_HANDLE_COMMIT. @continued has the id and length of the cached version that this file
 * starts with, or is NULL. */
ALX_MUST_USE enum alx_code
cache_handle_commit(struct cache_handle *handle, const struct deadline *deadline,
                    uint64_t length_bytes, const struct cache_handle_file *continued,
                    uint32_t flags, struct cache_handle_place *out_place, struct alx_error *err);

/* Return false once the worker that issued the handle is gone. Data already read stays valid, but
 * the next open should get a new handle. Costs one atomic load. */
bool cache_handle_alive(const struct cache_handle *handle);
/* The same, but polls the connection, so it is accurate as soon as the worker has exited. */
bool cache_handle_holds(const struct cache_handle *handle);
/* Release the handle and empty the struct. An empty handle is a no-op. */
void cache_handle_close(struct cache_handle *handle);

#endif
