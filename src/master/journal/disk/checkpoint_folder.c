/* Folder checkpoints: an on-disk metastore is copied and restored with hard links. To load such a
 * folder into a heap metastore, one thread serialises it while another loads the stream. */
#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/io.h"
#include "common/base/log.h"
#include "master/journal/disk/checkpoint_internal.h"
#include "master/metastore/metastore_rocks.h"

bool checkpoint_is_folder(const char *folder, uint64_t applied_index)
{
    char path[PATH_MAX];
    struct stat status;

    return checkpoint_path(folder, applied_index, path, NULL) == ALX_OK &&
           stat(path, &status) == 0 && S_ISDIR(status.st_mode);
}

enum alx_code checkpoint_copy(const char *folder, struct namespace *ns, uint64_t applied_index,
                              struct checkpoint *out, struct alx_error *err)
{
    struct checkpoint checkpoint = {.applied_index = applied_index};
    char path[PATH_MAX];
    enum alx_code code = checkpoint_path(folder, applied_index, path, err);
    int error;

    if (code == ALX_OK) {
        checkpoint_remove(folder, applied_index); /* an orphan without a manifest */
        code = namespace_copy_folder(ns, path, err);
    }
    if (code == ALX_OK) {
        code = metastore_rocks_sum(path, &checkpoint.bytes, &checkpoint.crc, err);
    }
    if (code != ALX_OK) {
        return code;
    }
    error = checkpoint_sync_folder(folder);
    if (error != 0) {
        return alx_from_errno(err, error, "syncing %s", folder);
    }
    *out = checkpoint;
    return ALX_OK;
}

enum alx_code checkpoint_find(const char *folder, uint64_t applied_index, struct checkpoint *out,
                              struct alx_error *err)
{
    char path[PATH_MAX];
    enum alx_code code = checkpoint_path(folder, applied_index, path, err);
    int fd;

    if (code != ALX_OK) {
        return code;
    }
    if (checkpoint_is_folder(folder, applied_index)) {
        out->applied_index = applied_index;
        return metastore_rocks_sum(path, &out->bytes, &out->crc, err);
    }
    fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return alx_fail(err, ALX_DATA_LOSS, "%s cannot be opened: %s", path, strerror(errno));
    }
    code = checkpoint_peek(fd, out, err);
    (void)close(fd); /* read-only */
    return code == ALX_OK ? ALX_OK : alx_wrap(err, "%s", path);
}

enum alx_code checkpoint_verify_folder(const char *folder, const struct checkpoint *expected,
                                       const _Atomic bool *give_up, struct alx_error *err)
{
    struct checkpoint found = {0};
    char path[PATH_MAX];
    enum alx_code code = checkpoint_path(folder, expected->applied_index, path, err);

    if (code == ALX_OK) {
        code = metastore_rocks_sum(path, &found.bytes, &found.crc, err);
    }
    if (code == ALX_OK && (found.bytes != expected->bytes || found.crc != expected->crc)) {
        code = alx_fail(err, ALX_DATA_LOSS, "files are missing in %s, or have another size", path);
    }
    return code == ALX_OK ? metastore_rocks_verify(path, give_up, err) : code;
}

/* ---------------------------------------------------------------- to a metastore on the heap */

static enum alx_code open_folder(const char *path, struct namespace **out, struct alx_error *err)
{
    struct metastore_rocks_options rocks;
    struct namespace_options options = {.rocks = &rocks};

    metastore_rocks_options_init(&rocks);
    rocks.folder = path;
    rocks.read_only = true;
    return namespace_new(&options, out, err);
}

struct pump {
    const struct namespace *from;
    int in, out; /* socket pair */
    _Atomic uint64_t *loaded;
    const _Atomic bool *give_up;
};

static bool pump_write(void *context, const void *data, size_t bytes)
{
    const struct pump *pump = context;
    const char *at = data;

    while (bytes > 0) {
        ssize_t done = send(pump->in, at, bytes, MSG_NOSIGNAL);

        if (done < 0 && errno == EINTR) {
            continue;
        }
        if (done <= 0) {
            return false; /* the loader has stopped */
        }
        at += done;
        bytes -= (size_t)done;
    }
    return true;
}

static void *pump_save(void *context)
{
    struct pump *pump = context;

    (void)pthread_setname_np(pthread_self(), "checkpoint");
    (void)namespace_save(pump->from, pump_write, pump); /* the loader detects a failure */
    (void)close(pump->in);
    return NULL;
}

static enum alx_code pump_read(void *context, void *data, size_t bytes, struct alx_error *err)
{
    const struct pump *pump = context;

    if (pump->give_up != NULL && atomic_load_explicit(pump->give_up, memory_order_relaxed)) {
        return alx_fail(err, ALX_CANCELLED, "loading a checkpoint: the master is stopping");
    }
    if (pump->loaded != NULL) {
        atomic_fetch_add_explicit(pump->loaded, bytes, memory_order_relaxed);
    }
    return io_read_all(pump->out, data, bytes, IO_NEXT, "the checkpoint", err);
}

static enum alx_code convert(struct pump *pump, struct namespace *to, struct alx_error *err)
{
    pthread_t thread;
    int ends[2];
    int error;

    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0) {
        return alx_from_errno(err, errno, "a socket for the checkpoint");
    }
    pump->in = ends[0];
    pump->out = ends[1];
    error = pthread_create(&thread, NULL, pump_save, pump);
    if (error != 0) {
        (void)close(ends[0]);
        (void)close(ends[1]);
        return alx_from_errno(err, error, "a thread for the checkpoint");
    }
    enum alx_code code = namespace_load(to, pump_read, pump, err);
    (void)close(ends[1]);
    (void)pthread_join(thread, NULL);
    if (code == ALX_OK) {
        namespace_wrlock(to);
        code = namespace_commit(to, namespace_position(pump->from), err);
        namespace_wrunlock(to);
    }
    return code;
}

enum alx_code checkpoint_read_folder(const char *folder, const struct checkpoint *expected,
                                     struct namespace *ns, _Atomic uint64_t *out_loaded_bytes,
                                     const _Atomic bool *give_up, struct alx_error *err)
{
    struct pump pump = {.loaded = out_loaded_bytes, .give_up = give_up};
    struct namespace *from = NULL;
    char path[PATH_MAX];
    enum alx_code code = checkpoint_verify_folder(folder, expected, give_up, err);

    if (code == ALX_OK) {
        code = checkpoint_path(folder, expected->applied_index, path, err);
    }
    if (code != ALX_OK || namespace_is_on_disk(ns)) {
        return code == ALX_OK ? namespace_adopt_folder(ns, path, err) : code;
    }
    LOG_INFO("event=metastore_converted from=ROCKS to=HEAP index=%" PRIu64,
             expected->applied_index);
    code = open_folder(path, &from, err);
    if (code == ALX_OK) {
        pump.from = from;
        code = convert(&pump, ns, err);
        namespace_free(from);
    }
    return code;
}
