/* io_run() has load_run() call step(), which reads or writes one buffer of the thread's range and
 * fetches the next range when that one is done. */
#include "stress/io.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/io_memory.h"
#include "common/base/list.h"

struct io_thread {
    struct target_file *file; /* the file at range.path */
    struct io_range range;
    uint64_t at, turn;
    uint8_t *buffer; /* for reads */
};

enum alx_code io_open(const struct stress *stress, const char *base, struct io *out_io,
                      struct alx_error *err)
{
    const struct params *params = &stress->params;
    enum alx_code code;

    *out_io =
        (struct io){.stress = stress, .file_bytes = (uint64_t)params_number(params, "file-size")};
    if (params_knows(params, "block-size")) {
        out_io->block_bytes = (uint64_t)params_number(params, "block-size");
    }
    stress_load_init(stress, &out_io->load);
    code = target_content_init(&out_io->content, out_io->file_bytes,
                               (uint64_t)params_number(params, "buffer-size"), err);
    if (code == ALX_OK) {
        code = targets_open(stress, &out_io->targets, err);
    }
    if (code == ALX_OK) {
        code = target_path(out_io->targets.all[0], params_text(params, base), out_io->base, err);
    }
    return code;
}

void io_close(struct io *io)
{
    targets_close(&io->targets);
    free(io->content.data);
    json_decref(io->load.errors);
}

/* --- One step --- */

static enum alx_code close_file(struct io_thread *thread, struct alx_error *err)
{
    struct target_file *file = thread->file;

    thread->file = NULL;
    return target_close_file(file, err);
}

static enum alx_code begin_range(struct io *io, unsigned index, struct alx_error *err)
{
    struct io_thread *thread = &io->threads[index];
    struct target *target = targets_of(&io->targets, index);
    struct io_range range = {.to = io->file_bytes};

    if (io->next(io, index, thread->turn++, &range, err) != ALX_OK) {
        return err->code;
    }
    if (thread->file != NULL && strcmp(range.path, thread->range.path) != 0 &&
        close_file(thread, err) != ALX_OK) {
        return err->code;
    }
    thread->range = range;
    thread->at = range.from;
    if (thread->file != NULL) {
        return ALX_OK;
    }
    return io->writes ? target_create(target, range.path, io->block_bytes, &thread->file, err)
                      : target_open_file(target, range.path, &thread->file, err);
}

static enum alx_code step(struct load *load, unsigned index, uint64_t number, uint64_t *out_bytes,
                          struct alx_error *err)
{
    struct io *io = container_of(load, struct io, load);
    struct io_thread *thread = &io->threads[index];
    size_t bytes, got;
    uint64_t left;

    (void)number;
    if ((thread->file == NULL || thread->at >= thread->range.to) &&
        begin_range(io, index, err) != ALX_OK) {
        return err->code;
    }
    left = thread->range.to - thread->at;
    bytes = left < io->content.buffer_bytes ? (size_t)left : io->content.buffer_bytes;
    got = bytes;
    if ((io->writes
             ? target_write(thread->file, io->content.data, bytes, err)
             : target_read(thread->file, thread->buffer, bytes, thread->at, &got, err)) != ALX_OK) {
        return err->code;
    }
    if (!io->writes && got == 0 && thread->at == thread->range.from && io->file_bytes > 0) {
        return alx_fail(err, ALX_FAILED_PRECONDITION, "%s has no byte %llu: is --file-size right?",
                        thread->range.path, (unsigned long long)thread->at);
    }
    thread->at = got < bytes ? thread->range.to : thread->at + got;
    *out_bytes = got;
    return io->writes && thread->at >= thread->range.to ? close_file(thread, err) : ALX_OK;
}

/* --- The run --- */

enum alx_code io_run(struct io *io, int64_t threads, struct alx_error *err)
{
    enum alx_code code = stress_set_threads(&io->load, threads, err);
    struct alx_error ignored; /* written files are already closed by then */

    if (code != ALX_OK) {
        return code;
    }
    if (io->load.step == NULL) {
        io->load.step = step;
    }
    io->threads = calloc(io->load.threads, sizeof(*io->threads));
    for (unsigned i = 0; io->threads != NULL && i < io->load.threads; i++) {
        io->threads[i].buffer = io_memory_new(io->content.buffer_bytes);
        if (io->threads[i].buffer == NULL) {
            code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
        }
    }
    if (io->threads == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    if (code == ALX_OK) {
        code = load_run(&io->load, err);
    }
    for (unsigned i = 0; i < io->load.threads; i++) {
        (void)!target_close_file(io->threads[i].file, &ignored);
        free(io->threads[i].buffer);
    }
    free(io->threads);
    io->threads = NULL;
    return code;
}

void io_summarise(const json_t *tasks, json_t *summary)
{
    struct stress_span span = stress_span(tasks);
    int64_t bytes = stress_sum(tasks, "iobytes");
    double mbps = stress_mbps(bytes, span.end_ms - span.start_ms);

    json_object_set_new(summary, "iobytes", json_integer(bytes));
    json_object_set_new(summary, "iombps", json_real(mbps));
    json_object_set_new(summary, "throughput", json_real(mbps));
    json_object_set_new(summary, "nodeResults", stress_nodes(tasks));
}
