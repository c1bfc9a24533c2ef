/* Export and import of the whole state.
 *
 * Export takes a checkpoint, which is the state in one file. An on-disk metastore's checkpoints are
 * folders, so the file is written from a frozen view instead.
 *
 * To import, the leader sends such a file through the log in pieces, so that it is replicated like
 * any change. Each master assembles it in <folder>, and after the last piece loads it in place of
 * its empty namespace. A partial import left by a deposed leader is replaced by the next first
 * piece, or discarded by any other change. No checkpoint is taken between pieces, since it would
 * lack the earlier ones.
 *
 * Deterministic failures (a namespace exists, the content is invalid) are returned to the leader. A
 * local disk or memory failure stops this master's journal, which retries the piece. */
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/base/io.h"
#include "common/base/log.h"
#include "master/journal/journal_internal.h"

#define PIECE_BYTES (1u << 20)
/* Containers to skip after an import. They may have been allocated after the export, and workers
 * may still hold their blocks, which must not be mistaken for new files. Enough for 500 imports. */
#define SKIPPED_CONTAINERS (1ull << 30)

/* ---------------------------------------------------------------- export */

static enum alx_code open_file(const char *folder, uint64_t index, bool temporary,
                               struct checkpoint *out, int *out_fd, struct alx_error *err)
{
    char name[CHECKPOINT_NAME_BYTES];
    char path[PATH_MAX + CHECKPOINT_NAME_BYTES];
    enum alx_code code;

    checkpoint_name(index, name);
    (void)snprintf(path, sizeof(path), "%s/%s", folder, name); /* fits */
    *out_fd = open(path, O_RDONLY | O_CLOEXEC);
    if (*out_fd < 0) {
        /* ENOENT is possible if two more checkpoints were taken meanwhile. */
        return alx_from_errno(err, errno, "opening the checkpoint %s", path);
    }
    if (temporary) {
        (void)unlink(path); /* on failure, checkpoint_clean() removes it */
    }
    code = checkpoint_peek(*out_fd, out, err);
    if (code != ALX_OK) {
        (void)close(*out_fd);
    }
    return code;
}

static enum alx_code export_frozen(struct journal *journal, struct checkpoint *out, int *out_fd,
                                   struct alx_error *err)
{
    struct namespace *frozen = NULL;
    uint64_t index;
    enum alx_code code;

    namespace_rdlock(journal->ns);
    code = namespace_freeze(journal->ns, &frozen, err);
    index = namespace_position(journal->ns).index;
    namespace_rdunlock(journal->ns);
    if (code == ALX_OK) {
        /* Nothing would thaw a view that was frozen after journal_end_exports(). */
        code = atomic_load(&journal->leaving)
                   ? ALX_UNAVAILABLE
                   : checkpoint_write(journal->paths.folder, frozen, index, out, err);
    }
    namespace_free(frozen);
    if (code != ALX_OK && atomic_load(&journal->leaving)) {
        return alx_fail(err, ALX_UNAVAILABLE, "the master is stopping");
    }
    return code == ALX_OK ? open_file(journal->paths.folder, index, true, out, out_fd, err) : code;
}

enum alx_code journal_export(struct journal *journal, struct checkpoint *out, int *out_fd,
                             struct alx_error *err)
{
    uint64_t index;
    enum alx_code code;

    if (namespace_is_on_disk(journal->ns)) {
        return export_frozen(journal, out, out_fd, err);
    }
    code = journal_checkpoint(journal, &index, err);
    return code == ALX_OK ? open_file(journal->paths.checkpoints, index, false, out, out_fd, err)
                          : code;
}

/* ---------------------------------------------------------------- import: the leader */

static enum alx_code propose_file(struct journal *journal, int fd, const struct checkpoint *from,
                                  uint8_t *data, struct alx_error *err)
{
    Alluxd__Journal__Command command = ALLUXD__JOURNAL__COMMAND__INIT;
    Alluxd__Journal__ImportPiece piece = ALLUXD__JOURNAL__IMPORT_PIECE__INIT;
    Alluxd__Journal__CheckpointManifest whole = ALLUXD__JOURNAL__CHECKPOINT_MANIFEST__INIT;
    enum alx_code code = ALX_OK;

    command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_IMPORT_PIECE;
    command.import_piece = &piece;
    piece.has_offset = piece.has_data = 1;
    piece.data.data = data;
    piece.whole = &whole;
    whole.has_applied_index = whole.has_bytes = whole.has_crc32c = 1;
    whole.applied_index = from->applied_index;
    whole.bytes = from->bytes;
    whole.crc32c = from->crc;
    for (; code == ALX_OK && piece.offset < from->bytes; piece.offset += PIECE_BYTES) {
        uint64_t left = from->bytes - piece.offset;

        piece.data.len = left < PIECE_BYTES ? (size_t)left : PIECE_BYTES;
        code = io_read_all(fd, data, piece.data.len, piece.offset, "the state to import", err);
        if (code == ALX_OK) {
            code = journal_change(journal, &command, NULL, err);
        }
    }
    return code;
}

enum alx_code journal_import(struct journal *journal, int fd, struct alx_error *err)
{
    uint8_t *data = malloc(PIECE_BYTES);
    struct checkpoint from;
    enum alx_code code;

    if (data == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "no memory to import a state");
    }
    code = checkpoint_peek(fd, &from, err);
    if (code == ALX_OK) {
        code = propose_file(journal, fd, &from, data, err);
    }
    free(data);
    return code;
}

/* ---------------------------------------------------------------- import: every master */

static enum alx_code write_piece(const struct journal *journal,
                                 const Alluxd__Journal__ImportPiece *piece, struct alx_error *err)
{
    char name[CHECKPOINT_NAME_BYTES];
    char path[PATH_MAX + CHECKPOINT_NAME_BYTES];
    int error;
    int fd;

    checkpoint_name(piece->whole->applied_index, name);
    (void)snprintf(path, sizeof(path), "%s/%s", journal->paths.folder, name); /* fits */
    fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC | (piece->offset == 0 ? O_TRUNC : 0), 0600);
    if (fd < 0) {
        return alx_from_errno(err, errno, "creating %s", path);
    }
    error = io_write(fd, piece->data.data, piece->data.len, piece->offset) ? 0 : errno;
    (void)close(fd); /* not synced: after a crash the log has the pieces */
    return error == 0 ? ALX_OK : alx_from_errno(err, error, "writing %s", path);
}

/* Load the assembled file. If it is intact but its content is invalid, that goes to @result. */
static enum alx_code load_whole(struct journal *journal, const struct checkpoint *checkpoint,
                                struct alx_error *result, struct alx_error *err)
{
    const struct namespace_position after = {.index = atomic_load(&journal->applied_index),
                                             .partial = journal->partial_count + 1};
    const char *folder = journal->paths.folder;
    struct namespace *loaded = NULL;
    enum alx_code code = checkpoint_verify(folder, checkpoint, &journal->give_up, err);

    if (code == ALX_OK) {
        code = namespace_new_beside(journal->ns, &loaded, err);
    }
    if (code == ALX_OK) {
        code = checkpoint_read(folder, checkpoint, loaded, NULL, &journal->give_up, err);
        if (code == ALX_DATA_LOSS) {
            *result = *err;
            code = ALX_OK;
        } else if (code == ALX_OK) {
            namespace_skip_containers(loaded, SKIPPED_CONTAINERS);
            code = namespace_replace(journal->ns, loaded, after, err);
        }
        if (code == ALX_OK && result->code == ALX_OK) {
            LOG_INFO("event=state_imported bytes=%" PRIu64, checkpoint->bytes);
        }
    }
    namespace_free(loaded);
    return code;
}

void journal_import_end(struct journal *journal)
{
    journal->import_bytes = 0;
    checkpoint_clean(journal->paths.folder, 0, NULL);
}

static enum alx_code check_piece(const struct journal *journal,
                                 const Alluxd__Journal__ImportPiece *piece,
                                 struct alx_error *result)
{
    const Alluxd__Journal__CheckpointManifest *whole = piece->whole;

    if (!namespace_is_empty(journal->ns)) {
        return alx_fail(result, ALX_FAILED_PRECONDITION, "there is a namespace already");
    }
    if (whole == NULL || piece->data.len == 0 ||
        (piece->offset != 0 && piece->offset != journal->import_bytes) ||
        piece->offset > whole->bytes || piece->data.len > whole->bytes - piece->offset) {
        return alx_fail(result, ALX_ABORTED, "an import piece is out of sequence");
    }
    return ALX_OK;
}

enum alx_code journal_import_apply(struct journal *journal,
                                   const Alluxd__Journal__ImportPiece *piece,
                                   struct alx_error *result, struct alx_error *err)
{
    struct checkpoint whole;
    enum alx_code code;

    if (check_piece(journal, piece, result) != ALX_OK) {
        journal_import_end(journal);
        return ALX_OK;
    }
    code = write_piece(journal, piece, err);
    if (code != ALX_OK) {
        return code;
    }
    if (piece->offset == 0) {
        journal->import_from = namespace_position(journal->ns);
    }
    if (piece->offset + piece->data.len < piece->whole->bytes) {
        journal->import_bytes = piece->offset + piece->data.len;
        return ALX_OK;
    }
    whole = (struct checkpoint){.applied_index = piece->whole->applied_index,
                                .bytes = piece->whole->bytes,
                                .crc = piece->whole->crc32c};
    code = load_whole(journal, &whole, result, err);
    if (code == ALX_OK) {
        journal_import_end(journal);
    }
    return code;
}
