/* The client's end of the lease protocol (common/net/cache_handle.h): a few connections to the worker of
 * this host, and the leases taken through them. Thread: any; requests through one lease are
 * answered one at a time. */
#ifndef ALX_CLIENT_CACHE_HANDLE_CLIENT_H
#define ALX_CLIENT_CACHE_HANDLE_CLIENT_H

#include "alluxd/alluxd.h"
#include "common/net/cache_handle.h"
#include "common/rpc/client/call.h"

struct cache_handle_client;
struct cache_handle_conn;

/* @path: of the worker's socket (copied). Does not connect. */
ALX_MUST_USE enum alx_code cache_handle_client_new(const char *path,
                                                   struct cache_handle_client **out_client,
                                                   struct alx_error *err);
/* All leases must be closed. NULL is a no-op. */
void cache_handle_client_free(struct cache_handle_client *client);

/* A worker answers on the socket. Cheap: a failed try is remembered for a second. */
bool cache_handle_client_available(struct cache_handle_client *client);
/* For how long has nobody listened on the socket, as far as was tried? */
uint64_t cache_handle_client_away_ms(struct cache_handle_client *client);

struct cache_handle {
    struct cache_handle_conn *conn; /* NULL: no lease */
    uint64_t id;
    int fd; /* of the cache file, owned */
    uint32_t page_bytes;
    const uint8_t *map; /* presence map; NULL when complete at open or created */
    size_t map_bytes;
    bool in_no_hurry;      /* it is given back together with others, two seconds later at most */
    _Atomic bool complete; /* every byte is there */
    _Atomic bool passing;  /* as CACHE_HANDLE_TRANSIENT */
};

struct cache_handle_file {
    uint64_t file_id, block_size_bytes, length_bytes;
    const char *ufs_path; /* NULL: not persisted */
    int64_t mount_id;
    uint64_t content_hash; /* fingerprint_content_hash() */
    const char *path;      /* CREATE with CACHE_HANDLE_RECOVERABLE: in the namespace */
    int64_t client_id;     /* CREATE: who writes it, as the master knows him; 0: he does not */
    uint32_t flags;
};

/* As CACHE_HANDLE_OPEN and CACHE_HANDLE_CREATE. UNAVAILABLE: no worker on this host. @lease is filled on success
 * only, and so is @out_ufs_fd (NULL: not wanted): as of CACHE_HANDLE_HOLD, the caller's, or -1. */
ALX_MUST_USE enum alx_code cache_handle_open(struct cache_handle_client *client,
                                             const struct deadline *deadline,
                                             const struct cache_handle_file *file,
                                             struct cache_handle *handle, int *out_ufs_fd,
                                             struct alx_error *err);
ALX_MUST_USE enum alx_code cache_handle_create(struct cache_handle_client *client,
                                               const struct deadline *deadline,
                                               const struct cache_handle_file *file,
                                               struct cache_handle *handle, struct alx_error *err);

/* The worker that gave a lease of CREATE has ended, or hung up: have it lend the same file again, as CACHE_HANDLE_RECLAIM. @file:
 * as of cache_handle_create(). UNAVAILABLE: there is none now. NOT_FOUND: it has the file no more. Then the lease is as before;
 * its descriptor always is. */
ALX_MUST_USE enum alx_code cache_handle_reclaim(struct cache_handle_client *client,
                                                const struct deadline *deadline,
                                                const struct cache_handle_file *file,
                                                struct cache_handle *handle, struct alx_error *err);

/* As CACHE_HANDLE_READ_AGAIN; at most CACHE_HANDLE_READ_AGAIN_MAX of them. *out_broken: CACHE_HANDLE_BROKEN. An older worker is asked
 * once. */
ALX_MUST_USE enum alx_code cache_handle_read_again(struct cache_handle_client *client,
                                                   const struct deadline *deadline,
                                                   const uint64_t *file_ids, size_t count,
                                                   bool *out_broken, struct alx_error *err);

/* As CACHE_HANDLE_PREFETCH; @files is made by cache_handle_put_file(). */
ALX_MUST_USE enum alx_code cache_handle_prefetch(struct cache_handle_client *client,
                                                 const struct deadline *deadline, int64_t mount_id,
                                                 const char *files, size_t files_bytes,
                                                 struct alx_error *err);

/* As CACHE_HANDLE_OPEN_MANY, of @count @files. Those of @out_handles that the worker does not give stay as they are. */
ALX_MUST_USE enum alx_code cache_handle_open_many(struct cache_handle_client *client,
                                                  const struct deadline *deadline, int64_t mount_id,
                                                  const char *files, size_t files_bytes,
                                                  struct cache_handle *out_handles, size_t count,
                                                  struct alx_error *err);

/* As CACHE_HANDLE_DEPARTURES: @lease has the descriptor, and lives as long as the worker. */
ALX_MUST_USE enum alx_code cache_handle_departures(struct cache_handle_client *client,
                                                   const struct deadline *deadline,
                                                   struct cache_handle *handle,
                                                   struct alx_error *err);

/* As CACHE_HANDLE_FETCH. UNAVAILABLE: the worker is gone, and so is the lease. */
struct cache_handle_range {
    uint64_t offset_bytes, length_bytes;
    uint64_t more_bytes; /* behind it: they are brought, but need not be waited for */
};
ALX_MUST_USE enum alx_code cache_handle_fetch(struct cache_handle *handle,
                                              const struct deadline *deadline,
                                              struct cache_handle_range range,
                                              struct alx_error *err);
/* @may_move: as CACHE_HANDLE_MAY_MOVE; the lease's descriptor keeps its number. After another error than RESOURCE_EXHAUSTED it
 * may be of the wrong file then, so the lease must not be committed unless it was taken again. */
ALX_MUST_USE enum alx_code cache_handle_reserve(struct cache_handle *handle,
                                                const struct deadline *deadline,
                                                uint64_t more_bytes, bool may_move,
                                                struct alx_error *err);

/* As CACHE_HANDLE_KEEP. @file: id and path of the one to be replaced, and who writes. @continued: as of cache_handle_commit().
 * UNIMPLEMENTED: an older worker. */
ALX_MUST_USE enum alx_code cache_handle_keep(struct cache_handle *handle,
                                             const struct deadline *deadline,
                                             const struct cache_handle_file *file,
                                             const struct cache_handle_file *continued,
                                             struct alx_error *err);

/* Where the worker put a committed file; empty texts when it did not say. */
struct cache_handle_place {
    int64_t worker_id; /* -1: not said */
    char tier[64], medium[64];
};
/* As CACHE_HANDLE_COMMIT. @continued: id and length of the cached file that this one begins with; NULL: none. */
ALX_MUST_USE enum alx_code
cache_handle_commit(struct cache_handle *handle, const struct deadline *deadline,
                    uint64_t length_bytes, const struct cache_handle_file *continued,
                    uint32_t flags, struct cache_handle_place *out_place, struct alx_error *err);

/* False once the worker that gave the lease is gone: what was read stays right, but the next open
 * should ask anew. One atomic load. */
bool cache_handle_alive(const struct cache_handle *handle);
/* The same, but asks the connection: so it is right from the moment the worker's process ended. */
bool cache_handle_holds(const struct cache_handle *handle);
/* Give back; the struct is empty afterwards. An empty lease is a no-op. */
void cache_handle_close(struct cache_handle *handle);

#endif
