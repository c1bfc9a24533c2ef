/* What is shared by remote_reader.c, remote_choice.c and remote_stream.c. */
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
    uint64_t asked_ns; /* 0: it has answered */
    uint64_t block_index;
    uint64_t at, end; /* in the file */
    uint64_t used;    /* turn of the last use */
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
    _Atomic bool has_first; /* remote_reader_begin() has read @first, and nobody else yet */
    uint8_t first;          /* of the file's bytes; a stream has the next ones */
    pthread_mutex_t lock;
    pthread_cond_t moved; /* a stream is no longer busy */
    struct block_stream streams[STREAMS_MAX];
    uint64_t turn;
    uint64_t last_end; /* of the newest read: where a sequential one goes on */
    struct passive passive[PASSIVE_MAX];
    unsigned passive_count;
};

struct piece { /* within a block */
    uint64_t block_index;
    uint64_t offset_bytes; /* in the file */
    size_t length_bytes;
    uint8_t *data;
};

/* Nothing is to be cached for this reader. */
bool remote_caches_nothing(const struct remote_reader *reader);

/* --- remote_choice.c: which worker --- */

struct failed_tries {
    uint64_t since_ms; /* when the first one failed; 0: there was none */
    bool not_found;    /* the last worker neither had the block nor found it in the store */
};
/* DATA_LOSS: nobody has the block any more. If the file was not persisted yet as reader->status tells, it may be by
 * now. */
ALX_MUST_USE enum alx_code remote_choose(struct remote_reader *reader,
                                         const struct deadline *deadline, uint64_t block_index,
                                         const struct failed_tries *failed,
                                         struct worker **out_worker, bool *out_from_ufs,
                                         struct alx_error *err);
/* Who may have the same bytes, beside @asked: another holder, else any worker if they are in the store. NULL:
 * nobody. What is to be cached is of the version that the namespace knows: the worker sees to that. What is read past
 * the cache is whatever the store has by now, so a reader that caches nothing is not sent there halfway. */
struct worker *remote_choose_other(struct remote_reader *reader, uint64_t block_index,
                                   const struct worker *asked, bool *out_from_ufs);

/* --- remote_stream.c: what is asked of it --- */

/* Ask stream->worker for the piece, or with @to_block_end for all that follows as well. The caller has set .worker
 * and .from_ufs, and the rest to 0. */
ALX_MUST_USE enum alx_code remote_stream_open(struct remote_reader *reader,
                                              const struct piece *piece, bool to_block_end,
                                              const struct deadline *deadline,
                                              struct block_stream *stream, struct alx_error *err);
/* The piece's bytes, which come next on the stream, straight to where they are wanted. When the worker keeps silent,
 * another one is asked for the whole piece, too. The first to say something goes on; *stream is his afterwards. */
ALX_MUST_USE enum alx_code remote_stream_receive(struct remote_reader *reader,
                                                 struct block_stream *stream,
                                                 const struct piece *piece,
                                                 const struct deadline *deadline,
                                                 struct alx_error *err);
void remote_stream_close(struct block_stream *stream);

#endif
