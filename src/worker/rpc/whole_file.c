/* whole_file_open() creates a staging file, as for a local client. If the new version only appends
 * to a cached one, staging_continue() joins them at the commit. Otherwise the old data is copied
 * first. */
#include "worker/rpc/whole_file.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/io.h"
#include "common/base/limits.h"

#define RESERVE_STEP_BYTES (16u << 20)

struct whole_file {
    struct worker *worker;
    struct staging_file *staging; /* NULL once committed */
    struct cache_file *file;      /* a use, once committed */
    struct file_facts facts, old; /* old.file_id is 0 if there is no base version */
    bool unpersisted, sync;
    uint64_t reserved_bytes, taken_bytes;
};

static enum alx_code reserve_space(struct whole_file *file, uint64_t bytes, struct alx_error *err)
{
    uint64_t more_bytes;
    enum alx_code code;

    file->taken_bytes += bytes;
    if (file->taken_bytes <= file->reserved_bytes) {
        return ALX_OK;
    }
    more_bytes = file->taken_bytes - file->reserved_bytes;
    more_bytes = more_bytes < RESERVE_STEP_BYTES && file->taken_bytes > RESERVE_STEP_BYTES
                     ? RESERVE_STEP_BYTES
                     : more_bytes;
    code = staging_reserve(file->staging, more_bytes, worker_space_wait_ms(file->worker), err);
    file->reserved_bytes += code == ALX_OK ? more_bytes : 0;
    return code;
}

/* Copy the base version, part of which will be overwritten. */
static enum alx_code copy_old(struct whole_file *file, uint64_t bytes, struct alx_error *err)
{
    struct cache_file *old = store_get(file->worker->store, file->old.file_id);
    struct stat status;
    enum alx_code code = ALX_OK;
    int fd;

    if (old == NULL || !cache_file_facts(old).complete || !store_matches(old, &file->old)) {
        store_put(old);
        return alx_fail(err, ALX_FAILED_PRECONDITION, "file %" PRIu64 " is not fully cached",
                        file->old.file_id);
    }
    file->old.file_id = 0;
    code = cache_file_fd(old, &fd, err);
    if (code == ALX_OK && fstat(fd, &status) != 0) {
        code = alx_from_errno(err, errno, "file %" PRIu64, cache_file_facts(old).file_id);
    }
    if (code == ALX_OK) {
        uint64_t disk_bytes = (uint64_t)status.st_blocks * 512;

        code = reserve_space(file, disk_bytes < bytes ? disk_bytes : bytes, err);
    }
    if (code == ALX_OK && !io_copy_data(fd, staging_fd(file->staging), 0, bytes)) {
        code = alx_from_errno(err, errno, "copying file %" PRIu64, cache_file_facts(old).file_id);
    }
    store_put(old);
    return code;
}

static enum alx_code create_staging(struct whole_file *file, const Alluxd__Write__WholeFile *wire,
                                    struct alx_error *err)
{
    uint64_t kept =
        (uint64_t)(wire->old_kept < wire->old_length ? wire->old_kept : wire->old_length);
    const struct staging_options options = {.id = file->facts.file_id,
                                            .expected_bytes =
                                                wire->appends ? 0 : (uint64_t)wire->length,
                                            .timeout_ms = worker_space_wait_ms(file->worker)};
    enum alx_code code = staging_create(file->worker->store, &options, &file->staging, err);

    if (code == ALX_ALREADY_EXISTS) { /* the client's previous attempt has not ended here yet */
        err->code = code = ALX_UNAVAILABLE;
    }
    if (code == ALX_OK && file->old.file_id != 0 && !wire->appends) {
        code = copy_old(file, kept, err);
    }
    if (code == ALX_OK && ftruncate(staging_fd(file->staging), (off_t)wire->length) != 0) {
        code = alx_from_errno(err, errno, "file %" PRIu64, file->facts.file_id);
    }
    return code;
}

enum alx_code whole_file_open(struct worker *worker, const struct file_facts *facts,
                              const Alluxd__Write__WholeFile *wire, struct whole_file **out_file,
                              struct alx_error *err)
{
    struct whole_file *file;
    enum alx_code code;

    if (wire->length <= 0 || (uint64_t)wire->length > LIMIT_CACHED_FILE_BYTES || wire->old_id < 0 ||
        wire->old_length < 0 || wire->old_kept < 0) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "WholeFile: a number is out of its range");
    }
    file = calloc(1, sizeof(*file));
    if (file == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "WriteBlock: out of memory");
    }
    file->worker = worker;
    file->facts = *facts;
    file->facts.length_bytes = (uint64_t)wire->length;
    file->old = (struct file_facts){.file_id = (uint64_t)wire->old_id,
                                    .length_bytes = (uint64_t)wire->old_length,
                                    .block_size_bytes = facts->block_size_bytes};
    file->unpersisted = wire->unpersisted;
    file->sync = wire->sync;
    code = create_staging(file, wire, err);
    if (code != ALX_OK) {
        whole_file_close(file);
        return code;
    }
    *out_file = file;
    return ALX_OK;
}

enum alx_code whole_file_write(struct whole_file *file, const void *data, size_t bytes,
                               uint64_t offset_bytes, struct alx_error *err)
{
    enum alx_code code;

    if (file->staging == NULL || offset_bytes > file->facts.length_bytes ||
        bytes > file->facts.length_bytes - offset_bytes) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "WriteBlock: data behind the end of the file");
    }
    code = reserve_space(file, bytes, err);
    if (code == ALX_OK && !io_write(staging_fd(file->staging), data, bytes, offset_bytes)) {
        code = alx_from_errno(err, errno, "file %" PRIu64, file->facts.file_id);
    }
    return code;
}

enum alx_code whole_file_commit(struct whole_file *file, const struct tier_dir **out_dir,
                                struct alx_error *err)
{
    struct staging_file *staging = file->staging;
    const struct staging_commit commit = {
        .facts = file->facts,
        .sync = file->sync,
        .unpersisted = file->unpersisted,
        .withhold = true,
        .timeout_ms = worker_space_wait_ms(file->worker),
    };
    enum alx_code code = ALX_OK;

    if (staging == NULL) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "WriteBlock: the file is complete already");
    }
    if (file->old.file_id != 0) {
        code = staging_continue(staging, &file->old, err);
    }
    if (code == ALX_OK) {
        file->staging = NULL;
        code = staging_commit_file(staging, &commit, &file->file, err);
    }
    if (code == ALX_ALREADY_EXISTS) { /* an earlier attempt succeeded, but its reply was lost */
        file->file = store_get(file->worker->store, file->facts.file_id);
        code = file->file != NULL && store_matches(file->file, &file->facts) ? ALX_OK : code;
    }
    if (code == ALX_OK) {
        *out_dir = cache_file_facts(file->file).dir;
    }
    return code;
}

void whole_file_close(struct whole_file *file)
{
    if (file != NULL) {
        staging_abort(file->staging);
        if (file->file != NULL) {
            store_report_file(file->file);
            store_put(file->file);
        }
        free(file);
    }
}
