/* One WriteBlock stream to a worker (wire contract 3.2), for a block or a UFS file. If the worker
 * fails early in the stream, the data is resent to another one. A worker that shuts down cleanly
 * lets running writes finish. Thread: one at a time. */
#ifndef ALX_CLIENT_WRITE_STREAM_H
#define ALX_CLIENT_WRITE_STREAM_H

#include "alluxio/block_worker.pb-c.h"
#include "client/meta/fs_internal.h"
#include "client/workers/cache_handle_client.h"

struct write_stream;

/* Return the configured write location policy. */
enum worker_policy write_stream_policy(const struct alx_fs *fs);
/* Return true if the policy gives the next block to the local worker. */
bool write_stream_prefers_local(struct alx_fs *fs, uint64_t block_bytes);

/* Open a stream, and send @command as its first message. Picks a worker by
 * alluxio.user.block.write.location.policy.class, waiting for one if necessary
 * (alluxio.user.file.write.init.*). A later call reports a refusal by the worker. */
ALX_MUST_USE enum alx_code write_stream_open(struct alx_fs *fs, const struct worker_query *ask,
                                             Alluxio__Grpc__Block__WriteRequestCommand *command,
                                             struct write_stream **out_stream,
                                             struct alx_error *err);
ALX_MUST_USE enum alx_code write_stream_send(struct write_stream *stream, const void *data,
                                             size_t length_bytes, struct alx_error *err);
/* Send a hole of @hole_bytes. Only for UFS files and whole files. */
ALX_MUST_USE enum alx_code write_stream_skip(struct write_stream *stream, uint64_t hole_bytes,
                                             struct alx_error *err);
uint64_t write_stream_sent(const struct write_stream *stream);
/* Commit a whole file (WriteRequestCommand.file) after sending it. The worker caches it and returns
 * the location. Report that to the master before write_stream_finish(). */
ALX_MUST_USE enum alx_code write_stream_commit(struct write_stream *stream,
                                               struct cache_handle_place *out_place,
                                               struct alx_error *err);
/* End the stream, and wait until the worker has committed the data. */
ALX_MUST_USE enum alx_code write_stream_finish(struct write_stream *stream, struct alx_error *err);
/* Free the stream, and discard unfinished data. NULL is a no-op. */
void write_stream_close(struct write_stream *stream);

#endif
