/* Shared by remote_reader.c, remote_choice.c and remote_stream.c. */
#ifndef ALX_CLIENT_REMOTE_READER_INTERNAL_H
#define ALX_CLIENT_REMOTE_READER_INTERNAL_H

#include <pthread.h>

#include "client/read/remote_reader.h"

#define STREAMS_MAX 4u
#define PASSIVE_MAX 64u

struct block_stream {
    struct rpc_stream *rpc; /* NULL: the slot is free */
    struct worker *worker;
    bool from_ufs;     /* the worker is not known to have the block */
    uint64_t asked_ns; /* time of the request; 0: the worker has replied */
    uint64_t block_index;
    uint64_t at, end; /* in the file */
    uint64_t used;    /* LRU stamp */
    bool busy;
};

struct passive {
    uint64_t block_index;
    struct worker *worker; /* that served it */
};

struct remote_reader {
    struct alx_fs *fs;
    const struct alx_status *status;
    enum alx_read_type read_type;
    _Atomic bool any_version;
    _Atomic bool has_first; /* remote_reader_begin() has read @first, which is unconsumed */
    uint8_t first;          /* first byte of the file; an open stream has the next ones */
    pthread_mutex_t lock;
    pthread_cond_t moved; /* a stream is no longer busy */
    struct block_stream streams[STREAMS_MAX];
    uint64_t turn;
    uint64_t last_end; /* end of the last read, to detect sequential reads */
    struct passive passive[PASSIVE_MAX];
    unsigned passive_count;
};

struct piece { /* within a block */
    uint64_t block_index;
    uint64_t offset_bytes; /* in the file */
    size_t length_bytes;
    uint8_t *data;
};

/* Return true if the reads of @reader must not be cached. */
bool remote_caches_nothing(const struct remote_reader *reader);

/* --- remote_choice.c: choosing a worker --- */

struct failed_tries {
    uint64_t since_ms; /* time of the first failure; 0: none */
    bool not_found;    /* the last worker found the block neither in its cache nor in the UFS */
};
/* Choose the worker to read a block from. DATA_LOSS: no worker has the block any more. The file may
 * have been persisted since reader->status was fetched. */
ALX_MUST_USE enum alx_code remote_choose(struct remote_reader *reader,
                                         const struct deadline *deadline, uint64_t block_index,
                                         const struct failed_tries *failed,
                                         struct worker **out_worker, bool *out_from_ufs,
                                         struct alx_error *err);
/* Choose another worker than @asked for a hedged read: another replica, else any worker if the file
 * is persisted. NULL: there is none. A worker checks the version only of data that it caches. So a
 * reader that caches nothing is not switched to the UFS midway. */
struct worker *remote_choose_other(struct remote_reader *reader, uint64_t block_index,
                                   const struct worker *asked, bool *out_from_ufs);

/* --- remote_stream.c: one request --- */

/* Request the piece from stream->worker, and with @to_block_end the rest of the block. The caller
 * sets .worker and .from_ufs, and zeroes the other fields. */
ALX_MUST_USE enum alx_code remote_stream_open(struct remote_reader *reader,
                                              const struct piece *piece, bool to_block_end,
                                              const struct deadline *deadline,
                                              struct block_stream *stream, struct alx_error *err);
/* Receive the piece, which is next on the stream, directly into its buffer. If the worker is slow,
 * request the whole piece from another one too (hedged read). *stream becomes the stream that
 * replies first. */
ALX_MUST_USE enum alx_code remote_stream_receive(struct remote_reader *reader,
                                                 struct block_stream *stream,
                                                 const struct piece *piece,
                                                 const struct deadline *deadline,
                                                 struct alx_error *err);
void remote_stream_close(struct block_stream *stream);

#endif
