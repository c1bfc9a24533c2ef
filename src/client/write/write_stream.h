/* One WriteBlock stream to a worker (wire contract 3.2): a block, or a file of the UFS. When the
 * worker goes away before much was sent, another one gets it all; a worker that is stopped in order
 * lets what is being written come to its end.
 * Thread: one at a time. */
#ifndef ALX_CLIENT_WRITE_STREAM_H
#define ALX_CLIENT_WRITE_STREAM_H

#include "alluxio/block_worker.pb-c.h"
#include "client/meta/fs_internal.h"
#include "client/workers/cache_handle_client.h"

struct write_stream;

/* Of the configuration. */
enum worker_policy write_stream_policy(const struct alx_fs *fs);
/* Does it let the worker of this host have the next block? */
bool write_stream_prefers_local(struct alx_fs *fs, uint64_t block_bytes);

/* Picks a worker by alluxio.user.block.write.location.policy.class, and waits for one to appear
 * (alluxio.user.file.write.init.*). @command is sent as the first message. A refusal by the worker
 * shows at a later call. */
ALX_MUST_USE enum alx_code write_stream_open(struct alx_fs *fs, const struct worker_ask *ask,
                                             Alluxio__Grpc__Block__WriteRequestCommand *command,
                                             struct write_stream **out_stream,
                                             struct alx_error *err);
ALX_MUST_USE enum alx_code write_stream_send(struct write_stream *stream, const void *data,
                                             size_t length_bytes, struct alx_error *err);
/* A hole of so many bytes; in a file of the UFS, or a whole one. */
ALX_MUST_USE enum alx_code write_stream_skip(struct write_stream *stream, uint64_t hole_bytes,
                                             struct alx_error *err);
uint64_t write_stream_sent(const struct write_stream *stream);
/* All of a whole file (WriteRequestCommand.file) was sent: the worker caches it, and says where. The master is to be told
 * before write_stream_finish(). */
ALX_MUST_USE enum alx_code write_stream_commit(struct write_stream *stream,
                                               struct cache_handle_place *out_place,
                                               struct alx_error *err);
/* All was sent: wait until the worker has committed it. */
ALX_MUST_USE enum alx_code write_stream_finish(struct write_stream *stream, struct alx_error *err);
/* Frees; throws away what was not finished. NULL is a no-op. */
void write_stream_close(struct write_stream *stream);

#endif
