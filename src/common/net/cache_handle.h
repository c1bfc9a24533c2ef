/* The lease protocol: how a program on the worker's host gets descriptors of cache files.
 *
 * A SOCK_SEQPACKET Unix socket (CONF_ALLUXD_WORKER_LEASE_SOCKET). One request, one reply, in order;
 * descriptors travel by SCM_RIGHTS with the reply. Numbers are in the machine's byte order: both
 * ends are one host. A lease lives until CACHE_HANDLE_CLOSE or until its connection ends, whatever comes
 * first; while it lives its cache file is never punched, only unlinked.
 *
 * This file is the contract of both ends and the few functions they share. */
#ifndef ALX_NET_CACHE_HANDLE_H
#define ALX_NET_CACHE_HANDLE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/status.h"

#define CACHE_HANDLE_MAGIC 0x31584c41u /* "ALX1" */
#define CACHE_HANDLE_PACKET_MAX_BYTES 8192u
#define CACHE_HANDLE_MANY_MAX 32u
#define CACHE_HANDLE_FDS_MAX CACHE_HANDLE_MANY_MAX
#define CACHE_HANDLE_TEXT_MAX_BYTES 1024u /* of a reply */

enum cache_handle_op {
    /* Read a complete file. Reply: descriptor 0 = the cache file, read-only; descriptor 1 = the
     * presence map, read-only (absent when CACHE_HANDLE_COMPLETE: then every byte is there and its
     * checksum was verified in this life of the worker); with CACHE_HANDLE_HOLD maybe descriptor 2.
     * NOT_FOUND: nothing of it is cached and it has no UFS copy, or caching it is not possible
     * now (no space, read type NO_CACHE): read by gRPC instead. */
    CACHE_HANDLE_OPEN = 1,
    /* Bring [offset, offset+length) into the cache file of an opened lease; the reply comes when
     * the pages are there, or those of @needed_bytes.
     * RESOURCE_EXHAUSTED: no room, read by gRPC instead. NOT_FOUND: the UFS
     * file is gone. ABORTED: the UFS file is no longer what the lease was opened for. Reply flags
     * gain CACHE_HANDLE_COMPLETE when the whole file is present. */
    CACHE_HANDLE_FETCH = 2,
    /* A private new cache file for writing file @file_id: descriptor 0, read-write, empty. With CACHE_HANDLE_RECOVERABLE the
     * path is that in the namespace. @length: how long it will be; 0: not known.
     * RESOURCE_EXHAUSTED: no room. ALREADY_EXISTS: that file is cached or being written. */
    CACHE_HANDLE_CREATE = 3,
    /* The file written through lease @cache_handle_id is complete, @length bytes: the worker checks its
     * size, computes checksums, indexes it, with CACHE_HANDLE_SYNC also fdatasync()s it. The lease stays,
     * as one of reading; the master is not told of the blocks before it is given back, since it
     * may not know the file yet.
     * With @continued_id the file begins with all @offset bytes of that cached file, and the private
     * file has a hole there. The worker takes them as they lie. The lease's descriptor is no longer of
     * the file then. FAILED_PRECONDITION: it cannot, and the lease is as before: fill the hole. */
    CACHE_HANDLE_COMMIT = 4,
    /* Give a lease back. A lease of CACHE_HANDLE_CREATE that was not committed is thrown away. In place of the path there may be
     * the ids of further ones, as of cache_handle_put_id(), if the worker knows OPEN_MANY. */
    CACHE_HANDLE_CLOSE = 5,
    /* Reserve @length more bytes for a lease of CACHE_HANDLE_CREATE before writing them.
     * RESOURCE_EXHAUSTED: no room. */
    CACHE_HANDLE_RESERVE = 6,
    /* Files that the client has open were read again, without a request: the worker keeps what is read.
     * In place of the path there are their ids, as of cache_handle_put_id(). FAILED_PRECONDITION: an older worker, which
     * does not know this request. */
    CACHE_HANDLE_READ_AGAIN = 7,
    /* A lease of CREATE has a new content for file @file_id, which lies at the path. When the client's process dies, it
     * takes the place of that with what has been written. @continued_id and @offset are as in COMMIT. Replied when that
     * is on the disk. */
    CACHE_HANDLE_KEEP = 8,
    /* What leaves the cache from now on: descriptor 0 is for departures_map(). FAILED_PRECONDITION as of READ_AGAIN. */
    CACHE_HANDLE_DEPARTURES = 9,
    /* Bring whole files of the store @mount_id for a reader who is still to come, and lease none. In place of the path
     * there are up to CACHE_HANDLE_PREFETCH_MAX, as of cache_handle_put_file(). The reply comes when they are there. A file that is gone,
     * changed or closed to the worker is left out. Nothing is evicted for them: RESOURCE_EXHAUSTED, there is no room to
     * spare. FAILED_PRECONDITION as of READ_AGAIN. */
    CACHE_HANDLE_PREFETCH = 10,
    /* OPEN those of up to CACHE_HANDLE_MANY_MAX files, given as in AHEAD, that are all in the cache. No store is asked. The reply's
     * text has two ids for each file: its lease (0: none) and the flags. The descriptors are those of the leases, in
     * order. FAILED_PRECONDITION as of READ_AGAIN. */
    CACHE_HANDLE_OPEN_MANY = 11,
};
#define CACHE_HANDLE_OPS (CACHE_HANDLE_OPEN_MANY + 1) /* the length of a table of them */

#define CACHE_HANDLE_COMPLETE 1u /* reply of OPEN and FETCH */
/* Reply of OPEN: the file is not worth its room in the cache, and goes when that is needed. So give this one back as
 * soon as nobody reads. */
#define CACHE_HANDLE_TRANSIENT 64u
#define CACHE_HANDLE_NO_CACHE 2u /* request OPEN: do not begin caching what is not cached */
/* 16 is taken: older clients set it in OPEN. */
/* Request OPEN: of a file that is being written through a lease of CREATE, or was until just now.
 * Reply: descriptor 0 has what there is so far, and grows. NOT_FOUND: nobody writes it here. */
#define CACHE_HANDLE_INCOMPLETE 32u
/* Request OPEN: another worker has the file, so it is not brought from its UFS. NOT_FOUND: it is not here; read it by
 * gRPC from there, and have it copied. */
#define CACHE_HANDLE_ELSEWHERE 128u
/* Reply of READ_AGAIN: a storage directory has failed, and some of these files were in it. Open them anew: their
 * descriptors may be of no use. */
#define CACHE_HANDLE_BROKEN 256u
#define CACHE_HANDLE_SYNC 4u /* request COMMIT */
#define CACHE_HANDLE_UNPERSISTED                                                                   \
    8u /* request CREATE: the UFS will not have the file when it is committed */

#define CACHE_HANDLE_CACHED_ONLY 256u /* request CREATE: nor is it to get there later */
/* Request CREATE: when the client's process dies, the file is completed with what has been written. */
#define CACHE_HANDLE_RECOVERABLE 512u
/* Request CREATE: an earlier connection, or an earlier worker, has lent the private file of @file_id to this client,
 * which has its descriptor. So the reply has none. NOT_FOUND: the worker has it no more. */
#define CACHE_HANDLE_RECLAIM 1024u

/* Request OPEN: the client wants to go on reading when the file is removed or replaced. Reply: unless it is all in the
 * cache, descriptor 2 = the file in its UFS, read-only, where that is a local one and has what the client means. */
#define CACHE_HANDLE_HOLD 2048u

/* Request RESERVE: the client alone has the private file open to write. Where that outgrows its storage directory, it is
 * copied to another one. Reply: descriptor 0, if there is one, is the private file from now on. */
#define CACHE_HANDLE_MAY_MOVE 4096u

#define CACHE_HANDLE_PREFETCH_MAX 64u
#define CACHE_HANDLE_READ_AGAIN_MAX 500u

/* A request packet: this struct, then @path_bytes of the path: in its UFS (OPEN of a persisted file), or in the
 * namespace (CREATE, KEEP). */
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
        int64_t mount_id;  /* OPEN with a UFS path, AHEAD, OPEN_MANY */
        int64_t client_id; /* CREATE, KEEP: as the master knows it; 0: it does not */
    };
    union {
        uint64_t continued_id; /* COMMIT, KEEP; 0: none */
        uint64_t
            needed_bytes; /* FETCH: it may be answered when so many of the range are there; 0: all */
    };
    uint32_t flags;
    uint32_t path_bytes; /* behind this struct */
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

/* Where a request has trace_request() of the client: in a field that its kind does not need. */
uint64_t *cache_handle_trace(struct cache_handle_request *request);

/* The presence map is a shared memory file: bit n (of byte n / 8, lowest first) set = page n of
 * the file is in the cache file, whole, verified. Bits are set by the worker with release order
 * after the data; within a lease they are never cleared. */
/* All pages of [offset, offset + length) present? */
bool cache_handle_map_has_range(const uint8_t *map, uint32_t page_bytes, uint64_t offset_bytes,
                                uint64_t length_bytes);

/* An id as text: workers hang up on a packet with a NUL behind the request. */
#define CACHE_HANDLE_ID_DIGITS 16u
void cache_handle_put_id(char out_digits[CACHE_HANDLE_ID_DIGITS], uint64_t id);
/* False: that is no id. */
ALX_MUST_USE bool cache_handle_get_id(const char digits[CACHE_HANDLE_ID_DIGITS], uint64_t *out_id);

/* A file of AHEAD or OPEN_MANY as text: its four numbers and the length of its path as ids, then the path and a line feed. */
struct cache_handle_prefetch_file {
    uint64_t file_id, length_bytes, block_size_bytes;
    uint64_t content_hash; /* as in OPEN */
    const char *ufs_path;
};
/* Behind the *@used_bytes of @text, which grow. False: it does not fit. */
ALX_MUST_USE bool cache_handle_put_file(char *text, size_t capacity_bytes, size_t *used_bytes,
                                        const struct cache_handle_prefetch_file *file);
/* From *@text, which ends with a NUL, and is moved on. The path stays there: its line feed becomes a NUL. False: that is
 * no file. */
ALX_MUST_USE bool cache_handle_get_file(char **text, struct cache_handle_prefetch_file *out_file);

/* One packet with descriptors, either direction; blocking sockets wait, non-blocking ones give
 * UNAVAILABLE (posix EAGAIN). Received descriptors are CLOEXEC and owned by the caller. When this
 * process may have no more of them, the packet comes without them.
 * UNAVAILABLE posix ECONNRESET: the peer is gone. */
ALX_MUST_USE enum alx_code cache_handle_send(int fd, const void *packet, size_t bytes,
                                             const int *fds, size_t fd_count,
                                             struct alx_error *err);
ALX_MUST_USE enum alx_code cache_handle_recv(int fd, void *packet, size_t capacity_bytes,
                                             size_t *out_bytes, int *out_fds, size_t *out_fd_count,
                                             struct alx_error *err);

#endif
