/* The cache handle protocol: how a process on the worker's host gets descriptors of cache files.
 *
 * It uses a SOCK_SEQPACKET Unix socket (CONF_ALLUXD_WORKER_LEASE_SOCKET). Each request gets one
 * reply, in order, and descriptors are passed with the reply by SCM_RIGHTS. Numbers are in host
 * byte order. A handle lives until CACHE_HANDLE_CLOSE or the end of its connection. Until then its
 * cache file may be unlinked, but no holes are punched in it.
 *
 * This file defines the protocol and the few functions that both ends share. */
#ifndef ALX_NET_CACHE_HANDLE_H
#define ALX_NET_CACHE_HANDLE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/status.h"
#include "common/base/version.h"

/* The first four bytes of every packet, in all versions of the protocol. The worker replies to a
 * request of another version with only these bytes. */
#define CACHE_HANDLE_TAG 0x414c0000u
#define CACHE_HANDLE_MAGIC (CACHE_HANDLE_TAG | PROTOCOL_VERSION)
#define CACHE_HANDLE_PACKET_MAX_BYTES 8192u
#define CACHE_HANDLE_MANY_MAX 32u
#define CACHE_HANDLE_FDS_MAX CACHE_HANDLE_MANY_MAX
#define CACHE_HANDLE_TEXT_MAX_BYTES 1024u /* of a reply */

enum cache_handle_op {
    /* Open a complete file for reading. Reply: descriptor 0 is the cache file and descriptor 1 the
     * presence map, both read-only. The map is absent with CACHE_HANDLE_COMPLETE: every byte is
     * present and its checksum was verified since the worker started. CACHE_HANDLE_HOLD may add
     * descriptor 2.
     *
     * NOT_FOUND: the file is neither cached nor in the UFS, or cannot be cached now (no space, read
     * type NO_CACHE); read it by gRPC instead. */
    CACHE_HANDLE_OPEN = 1,
    /* Load [offset, offset+length) into the cache file of an open handle. The reply is sent once
     * those pages, or those of @needed_bytes, are present. It has CACHE_HANDLE_COMPLETE once the
     * whole file is.
     *
     * RESOURCE_EXHAUSTED: no space; read by gRPC instead. NOT_FOUND: the UFS file is gone. ABORTED:
     * the UFS file has changed since the handle was opened. */
    CACHE_HANDLE_FETCH = 2,
    /* Create a staging file for writing @file_id. Reply: descriptor 0, read-write and empty. With
     * CACHE_HANDLE_RECOVERABLE the path is the namespace path. @length is the expected size, or 0
     * if unknown. RESOURCE_EXHAUSTED: no space. ALREADY_EXISTS: the file is cached or being
     * written. */
    CACHE_HANDLE_CREATE = 3,
    /* Commit the staging file of @cache_handle_id with @length bytes. The worker checks its size,
     * computes checksums and indexes it; with CACHE_HANDLE_SYNC it also calls fdatasync(). The
     * handle becomes a read handle. The blocks are not reported to the master until it is closed,
     * because the master may not know the file yet.
     *
     * With @continued_id, the file starts with all @offset bytes of that cached file, and the
     * staging file has a hole there. The worker reuses those bytes in place, and the handle's
     * descriptor no longer refers to the file. FAILED_PRECONDITION: that is not possible and the
     * handle is unchanged; fill the hole. */
    CACHE_HANDLE_COMMIT = 4,
    /* Close a handle. An uncommitted staging file is discarded. The path may be replaced by the
     * ids of more handles (cache_handle_put_id()). */
    CACHE_HANDLE_CLOSE = 5,
    /* Reserve @length more bytes for a staging file before writing them. RESOURCE_EXHAUSTED: no
     * space. */
    CACHE_HANDLE_RESERVE = 6,
    /* Report that open files were read again without a request, so that the worker keeps them
     * cached. The path is replaced by their ids (cache_handle_put_id()). */
    CACHE_HANDLE_READ_AGAIN = 7,
    /* Declare that a staging file holds a new version of @file_id, the file at the path. If the
     * client process dies, the data written so far replaces that file. @continued_id and @offset
     * are as in COMMIT. The reply is sent once this is recorded on disk. */
    CACHE_HANDLE_KEEP = 8,
    /* Get the eviction counters: descriptor 0 is for departures_map(). */
    CACHE_HANDLE_DEPARTURES = 9,
    /* Prefetch whole files from the UFS @mount_id without opening handles. The path is replaced by
     * up to CACHE_HANDLE_PREFETCH_MAX files (cache_handle_put_file()). The reply is sent once they
     * are cached. Files that are missing, changed or inaccessible to the worker are skipped.
     * Nothing is evicted: RESOURCE_EXHAUSTED if there is no free space. */
    CACHE_HANDLE_PREFETCH = 10,
    /* OPEN the fully cached ones of up to CACHE_HANDLE_MANY_MAX files, given as in PREFETCH. The
     * UFS is not accessed. The reply's text has two ids per file: its handle (0: none) and the
     * flags. The descriptors belong to the handles, in order. */
    CACHE_HANDLE_OPEN_MANY = 11,
};
#define CACHE_HANDLE_OPS (CACHE_HANDLE_OPEN_MANY + 1) /* size of a table indexed by op */

#define CACHE_HANDLE_COMPLETE 1u /* reply of OPEN and FETCH */
/* Reply of OPEN: the file was not admitted to the cache and is evicted when its space is needed.
 * Close the handle as soon as it has no readers. */
#define CACHE_HANDLE_TRANSIENT 64u
#define CACHE_HANDLE_NO_CACHE 2u /* request OPEN: do not begin caching what is not cached */
/* Request OPEN: open a file that is being written through a CREATE handle, or just was. Reply:
 * descriptor 0 has the data so far, and grows. NOT_FOUND: it is not being written here. */
#define CACHE_HANDLE_INCOMPLETE 32u
/* Request OPEN: another worker has the file, so do not load it from the UFS. NOT_FOUND: it is not
 * here; read it from that worker by gRPC, and have it copied. */
#define CACHE_HANDLE_ELSEWHERE 128u
/* Reply of READ_AGAIN: a storage directory that held some of these files has failed. Reopen them,
 * since their descriptors may be unusable. */
#define CACHE_HANDLE_BROKEN 256u
#define CACHE_HANDLE_SYNC 4u        /* request COMMIT */
#define CACHE_HANDLE_UNPERSISTED 8u /* request CREATE: the file will not be in the UFS at commit */

#define CACHE_HANDLE_CACHED_ONLY 256u /* request CREATE: nor will it be persisted later */
/* Request CREATE: if the client process dies, complete the file with the data written so far. */
#define CACHE_HANDLE_RECOVERABLE 512u
/* Request CREATE: reclaim the staging file of @file_id, which the client got from an earlier
 * connection or worker process. The client still has the descriptor, so the reply has none.
 * NOT_FOUND: the worker no longer has the file. */
#define CACHE_HANDLE_RECLAIM 1024u

/* Request OPEN: the client wants to keep reading if the file is removed or replaced. Reply: unless
 * the file is fully cached, descriptor 2 is the UFS file, read-only, provided that the UFS is local
 * and has the requested version. */
#define CACHE_HANDLE_HOLD 2048u

/* Request RESERVE: only this client has the staging file open for writing, so the worker may copy
 * it to another storage directory if it outgrows its own. Reply: descriptor 0, if present, is the
 * new staging file. */
#define CACHE_HANDLE_MAY_MOVE 4096u

#define CACHE_HANDLE_PREFETCH_MAX 64u
#define CACHE_HANDLE_READ_AGAIN_MAX 500u

/* A request packet: this struct, then @path_bytes of the path: in its UFS (OPEN of a persisted
 * file), or in the namespace (CREATE, KEEP). */
struct cache_handle_request {
    uint32_t magic;
    uint32_t op;              /* enum cache_handle_op */
    uint64_t cache_handle_id; /* all but OPEN, CREATE and READ_AGAIN */
    uint64_t file_id;
    uint64_t block_size_bytes; /* OPEN, CREATE */
    union {
        uint64_t offset_bytes; /* FETCH; COMMIT and KEEP with @continued_id */
        uint64_t content_hash; /* OPEN with a UFS path: fingerprint_content_hash() */
    };
    uint64_t length_bytes; /* OPEN, CREATE: of the file; FETCH: of the range; COMMIT, RESERVE */
    union {
        int64_t mount_id;  /* OPEN with a UFS path, PREFETCH, OPEN_MANY */
        int64_t client_id; /* CREATE, KEEP: the id known to the master, or 0 */
    };
    union {
        uint64_t continued_id; /* COMMIT, KEEP; 0: none */
        uint64_t needed_bytes; /* FETCH: reply once this much of the range is present; 0: all */
    };
    uint64_t trace; /* the client's trace_request() */
    uint32_t flags;
    uint32_t path_bytes; /* follow this struct */
};

struct cache_handle_reply {
    uint32_t magic;
    uint32_t code; /* enum alx_code; when not OK the rest is 0 and the message text follows */
    uint64_t cache_handle_id;
    uint32_t flags;
    uint32_t page_bytes; /* OPEN: unit of the presence map */
    uint32_t fd_count;
    uint32_t message_bytes; /* text after this struct */
};

/* Return the sender's protocol version if it differs from ours. Otherwise, and if @packet is not
 * from this protocol at all, return 0. */
uint32_t cache_handle_other_protocol(const void *packet, size_t bytes);

/* The presence map is a shared memory file: bit n (of byte n / 8, lowest first) set = page n of
 * the file is in the cache file, whole, verified. Bits are set by the worker with release order
 * after the data; within a lease they are never cleared. */
/* Return true if all pages of [offset, offset + length) are present. */
bool cache_handle_map_has_range(const uint8_t *map, uint32_t page_bytes, uint64_t offset_bytes,
                                uint64_t length_bytes);

/* Encode an id as text: workers disconnect if a NUL follows the request struct. */
#define CACHE_HANDLE_ID_DIGITS 16u
void cache_handle_put_id(char out_digits[CACHE_HANDLE_ID_DIGITS], uint64_t id);
/* Decode an id. Returns false if it is malformed. */
ALX_MUST_USE bool cache_handle_get_id(const char digits[CACHE_HANDLE_ID_DIGITS], uint64_t *out_id);

/* A file in PREFETCH or OPEN_MANY. Encoded as its four numbers and the path length, each like an
 * id, then the path and a newline. */
struct cache_handle_prefetch_file {
    uint64_t file_id, length_bytes, block_size_bytes;
    uint64_t content_hash; /* as in OPEN */
    const char *ufs_path;
};
/* Append @file to @text and advance *@used_bytes. Returns false if it does not fit. */
ALX_MUST_USE bool cache_handle_put_file(char *text, size_t capacity_bytes, size_t *used_bytes,
                                        const struct cache_handle_prefetch_file *file);
/* Parse a file from the NUL-terminated *@text and advance it. The path points into the text, where
 * its newline becomes a NUL. Returns false if malformed. */
ALX_MUST_USE bool cache_handle_get_file(char **text, struct cache_handle_prefetch_file *out_file);

/* Send or receive one packet with descriptors. A non-blocking socket that is not ready fails with
 * UNAVAILABLE (posix EAGAIN). Received descriptors are CLOEXEC and owned by the caller. If the
 * process is at its descriptor limit, the packet arrives without them. UNAVAILABLE with posix
 * ECONNRESET: the peer is gone. */
ALX_MUST_USE enum alx_code cache_handle_send(int fd, const void *packet, size_t bytes,
                                             const int *fds, size_t fd_count,
                                             struct alx_error *err);
ALX_MUST_USE enum alx_code cache_handle_recv(int fd, void *packet, size_t capacity_bytes,
                                             size_t *out_bytes, int *out_fds, size_t *out_fd_count,
                                             struct alx_error *err);

#endif
