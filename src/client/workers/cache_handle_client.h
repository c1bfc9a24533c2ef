/* The client's end of the lease protocol (common/net/cache_handle.h): a few connections to the worker of
 * this host, and the leases taken through them. Thread: any; requests through one lease are
 * answered one at a time. */
#ifndef ALX_CLIENT_CACHE_HANDLE_CLIENT_H
#define ALX_CLIENT_CACHE_HANDLE_CLIENT_H

#include "alluxd/alluxd.h"
#include "common/net/cache_handle.h"
#include "common/rpc/client/call.h"

struct lease_client;
struct lease_conn;

/* @path: of the worker's socket (copied). Does not connect. */
ALX_MUST_USE enum alx_code lease_client_new(const char *path, struct lease_client **out_client,
                                            struct alx_error *err);
/* All leases must be closed. NULL is a no-op. */
void lease_client_free(struct lease_client *client);

/* A worker answers on the socket. Cheap: a failed try is remembered for a second. */
bool lease_client_available(struct lease_client *client);
/* For how long has nobody listened on the socket, as far as was tried? */
uint64_t lease_client_away_ms(struct lease_client *client);

struct lease {
    struct lease_conn *conn; /* NULL: no lease */
    uint64_t id;
    int fd; /* of the cache file, owned */
    uint32_t page_bytes;
    const uint8_t *map; /* presence map; NULL when complete at open or created */
    size_t map_bytes;
    bool in_no_hurry;      /* it is given back together with others, two seconds later at most */
    _Atomic bool complete; /* every byte is there */
    _Atomic bool passing;  /* as LEASE_PASSING */
};

struct lease_file {
    uint64_t file_id, block_size_bytes, length_bytes;
    const char *ufs_path; /* NULL: not persisted */
    int64_t mount_id;
    uint64_t content_hash; /* fingerprint_content_hash() */
    const char *path;      /* CREATE with LEASE_OUTLIVES: in the namespace */
    int64_t client_id;     /* CREATE: who writes it, as the master knows him; 0: he does not */
    uint32_t flags;
};

/* As LEASE_OPEN and LEASE_CREATE. UNAVAILABLE: no worker on this host. @lease is filled on success
 * only, and so is @out_ufs_fd (NULL: not wanted): as of LEASE_HOLD, the caller's, or -1. */
ALX_MUST_USE enum alx_code lease_open(struct lease_client *client, const struct budget *budget,
                                      const struct lease_file *file, struct lease *lease,
                                      int *out_ufs_fd, struct alx_error *err);
ALX_MUST_USE enum alx_code lease_create(struct lease_client *client, const struct budget *budget,
                                        const struct lease_file *file, struct lease *lease,
                                        struct alx_error *err);

/* The worker that gave a lease of CREATE has ended, or hung up: have it lend the same file again, as LEASE_AGAIN. @file:
 * as of lease_create(). UNAVAILABLE: there is none now. NOT_FOUND: it has the file no more. Then the lease is as before;
 * its descriptor always is. */
ALX_MUST_USE enum alx_code lease_take_again(struct lease_client *client,
                                            const struct budget *budget,
                                            const struct lease_file *file, struct lease *lease,
                                            struct alx_error *err);

/* As LEASE_READ_AGAIN; at most LEASE_READ_AGAIN_MAX of them. *out_broken: LEASE_BROKEN. An older worker is asked
 * once. */
ALX_MUST_USE enum alx_code lease_read_again(struct lease_client *client,
                                            const struct budget *budget, const uint64_t *file_ids,
                                            size_t count, bool *out_broken, struct alx_error *err);

/* As LEASE_AHEAD; @files is made by lease_put_file(). */
ALX_MUST_USE enum alx_code lease_ahead(struct lease_client *client, const struct budget *budget,
                                       int64_t mount_id, const char *files, size_t files_bytes,
                                       struct alx_error *err);

/* As LEASE_OPEN_MANY, of @count @files. Those of @out_leases that the worker does not give stay as they are. */
ALX_MUST_USE enum alx_code lease_open_many(struct lease_client *client, const struct budget *budget,
                                           int64_t mount_id, const char *files, size_t files_bytes,
                                           struct lease *out_leases, size_t count,
                                           struct alx_error *err);

/* As LEASE_DEPARTURES: @lease has the descriptor, and lives as long as the worker. */
ALX_MUST_USE enum alx_code lease_departures(struct lease_client *client,
                                            const struct budget *budget, struct lease *lease,
                                            struct alx_error *err);

/* As LEASE_FETCH. UNAVAILABLE: the worker is gone, and so is the lease. */
struct lease_range {
    uint64_t offset_bytes, length_bytes;
    uint64_t more_bytes; /* behind it: they are brought, but need not be waited for */
};
ALX_MUST_USE enum alx_code lease_fetch(struct lease *lease, const struct budget *budget,
                                       struct lease_range range, struct alx_error *err);
/* @may_move: as LEASE_MAY_MOVE; the lease's descriptor keeps its number. After another error than RESOURCE_EXHAUSTED it
 * may be of the wrong file then, so the lease must not be committed unless it was taken again. */
ALX_MUST_USE enum alx_code lease_reserve(struct lease *lease, const struct budget *budget,
                                         uint64_t more_bytes, bool may_move, struct alx_error *err);

/* As LEASE_KEEP. @file: id and path of the one to be replaced, and who writes. @continued: as of lease_commit().
 * UNIMPLEMENTED: an older worker. */
ALX_MUST_USE enum alx_code lease_keep(struct lease *lease, const struct budget *budget,
                                      const struct lease_file *file,
                                      const struct lease_file *continued, struct alx_error *err);

/* Where the worker put a committed file; empty texts when it did not say. */
struct lease_place {
    int64_t worker_id; /* -1: not said */
    char tier[64], medium[64];
};
/* As LEASE_COMMIT. @continued: id and length of the cached file that this one begins with; NULL: none. */
ALX_MUST_USE enum alx_code lease_commit(struct lease *lease, const struct budget *budget,
                                        uint64_t length_bytes, const struct lease_file *continued,
                                        uint32_t flags, struct lease_place *out_place,
                                        struct alx_error *err);

/* False once the worker that gave the lease is gone: what was read stays right, but the next open
 * should ask anew. One atomic load. */
bool lease_alive(const struct lease *lease);
/* The same, but asks the connection: so it is right from the moment the worker's process ended. */
bool lease_holds(const struct lease *lease);
/* Give back; the struct is empty afterwards. An empty lease is a no-op. */
void lease_close(struct lease *lease);

#endif
