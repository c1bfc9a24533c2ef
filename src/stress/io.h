/* Shared by the data benchmarks: each thread reads or writes ranges of files, one buffer at a time.
 * The benchmark chooses the ranges. */
#ifndef ALX_STRESS_IO_H
#define ALX_STRESS_IO_H

#include "common/base/path.h"
#include "stress/target.h"

/* A byte range of a file. Consecutive ranges of the same file reuse the open file. */
struct io_range {
    char path[PATH_BUFFER_BYTES];
    uint64_t from, to; /* a read also stops at the end of the file */
};

struct io;
/* Produce a thread's range number @turn, counted from 0. OUT_OF_RANGE: no ranges are left. */
typedef enum alx_code (*io_next_fn)(struct io *io, unsigned thread, uint64_t turn,
                                    struct io_range *out_range, struct alx_error *err);

struct io_thread;
struct io {
    const struct stress *stress;
    /* Set by the benchmark, after io_open(). */
    bool writes;
    io_next_fn next;
    uint64_t file_bytes, block_bytes;
    /* Set by io_open(). */
    char base[PATH_BUFFER_BYTES];
    struct load load; /* from stress_load_init(); the benchmark may set its own step */
    struct targets targets;
    /* Private to io.c. */
    struct target_content content;
    struct io_thread *threads;
};

/* Set up from --clients, --file-size, --buffer-size and the path in option @base. Call io_close()
 * even after a failure. */
ALX_MUST_USE enum alx_code io_open(const struct stress *stress, const char *base, struct io *out_io,
                                   struct alx_error *err);
/* Call load_run() with @threads. May be called repeatedly. */
ALX_MUST_USE enum alx_code io_run(struct io *io, int64_t threads, struct alx_error *err);
void io_close(struct io *io);

/* Add "iobytes", "iombps", "throughput" and "nodeResults" to @summary. */
void io_summarise(const json_t *tasks, json_t *summary);

#endif
