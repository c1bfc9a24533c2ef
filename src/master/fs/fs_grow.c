/* Appends to a UFS file in place. The steps: verify that the UFS file is the known version, journal
 * an intent record, append the data, and journal the completion and rename of the new version.
 *
 * The master may die, or the UFS time out, before the journal has the new length. The retry then
 * compares the bytes after the old end with its data, and writes only what is missing. */
#include "master/fs/fs_rename_internal.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/io_memory.h"
#include "common/base/times.h"
#include "master/fs/fs_service.h"

static enum alx_code fail_cannot_grow(struct fs_call *call, const char *ufs_path, const char *why)
{
    return alx_fail(&call->err, ALX_UNIMPLEMENTED, "%.300s cannot grow in place: %.100s", ufs_path,
                    why);
}

/* Return how many bytes of the data already follow the old end; 0 if none or if they differ. */
static size_t count_appended(struct ufs *ufs, const char *ufs_path, const struct fs_growth *growth)
{
    struct ufs_reader *reader = NULL;
    struct alx_error ignored; /* an error counts as no match */
    uint8_t *there = io_memory_new(growth->length_bytes);
    size_t got = 0;

    if (there == NULL || ufs_open_reader(ufs, ufs_path, &reader, &ignored) != ALX_OK ||
        ufs_pread(reader, there, growth->length_bytes, growth->old_bytes, &got, &ignored) !=
            ALX_OK ||
        memcmp(there, growth->data, got) != 0) {
        got = 0;
    }
    ufs_reader_close(reader);
    free(there);
    return got;
}

/* Return true if the UFS status @now has the content of the fingerprint @known. */
static bool is_known(struct fs_call *call, const char *known, const struct ufs_status *now)
{
    char fingerprint[FINGERPRINT_BYTES];

    fingerprint_make(now, ufs_type_of_uri(call->mount->uri), fingerprint);
    return known != NULL && fingerprint_compare(known, fingerprint) != FINGERPRINT_CONTENT;
}

/* Return true if a fallback is pointless. After other errors a full rewrite may still work. */
static bool is_final(enum alx_code code)
{
    return code == ALX_RESOURCE_EXHAUSTED || code == ALX_UNAVAILABLE ||
           code == ALX_DEADLINE_EXCEEDED || code == ALX_CANCELLED;
}

/* @known is the file's recorded fingerprint, and @out_fingerprint receives the new one. After a
 * concurrent external append it stays the old one, so that a sync detects the change. */
static enum alx_code grow_in_ufs(struct fs_call *call, const char *ufs_path, const char *known,
                                 const struct fs_growth *growth, struct ufs_status *out,
                                 char out_fingerprint[FINGERPRINT_BYTES])
{
    struct ufs_status status;
    size_t there = 0;
    enum alx_code code = ufs_stat(call->ufs, ufs_path, &status, &call->err);

    if (code != ALX_OK) {
        return is_final(code) ? code : fail_cannot_grow(call, ufs_path, "it is not there");
    }
    if (status.length_bytes != growth->old_bytes || !is_known(call, known, &status)) {
        there = growth->begun ? count_appended(call->ufs, ufs_path, growth) : 0;
        if (there == 0) {
            return fail_cannot_grow(call, ufs_path, "it was changed in the under file system");
        }
    } else if (!growth->begun) {
        code = fs_note_begun(call, growth->common);
    }
    if (code == ALX_OK && !fs_is_current(call)) { /* this master may have stalled */
        code = call->err.code;
    }
    if (code != ALX_OK) {
        return code;
    }
    *out = status;
    if (there < growth->length_bytes) {
        code = ufs_append(call->ufs, ufs_path, &status, growth->data + there,
                          growth->length_bytes - there, growth->mtime_ns, out, &call->err);
    }
    if (code != ALX_OK && !is_final(code)) {
        call->err.posix = 0;
        call->err.code = code = ALX_UNIMPLEMENTED;
    }
    if (code != ALX_OK) {
        return code;
    }
    if (out->length_bytes == growth->old_bytes + growth->length_bytes || known == NULL) {
        fingerprint_make(out, ufs_type_of_uri(call->mount->uri), out_fingerprint);
    } else {
        (void)snprintf(out_fingerprint, FINGERPRINT_BYTES, "%s", known);
    }
    return ALX_OK;
}

enum alx_code rename_check_growth(struct fs_call *call, const struct inode_view *source,
                                  const struct inode_view *existing)
{
    struct renaming *renaming = call->state;

    renaming->to_fingerprint = namespace_fingerprint(existing, call->arena);
    return !source->completed && source->persistence == INODE_PERSISTED && existing->completed &&
                   existing->persistence == INODE_PERSISTED &&
                   existing->length_bytes == renaming->how.growth.old_bytes
               ? ALX_OK
               : alx_fail(&call->err, ALX_UNIMPLEMENTED,
                          "%.300s cannot grow in place: the under file system does not have "
                          "all of it",
                          renaming->to);
}

void rename_grow(struct fs_call *call)
{
    struct renaming *renaming = call->state;
    const struct fs_growth *growth = &renaming->how.growth;
    Alluxd__Journal__CompleteFile complete = ALLUXD__JOURNAL__COMPLETE_FILE__INIT;
    Alluxd__Journal__Rename change = ALLUXD__JOURNAL__RENAME__INIT;
    Alluxd__Journal__Command command;
    char fingerprint[FINGERPRINT_BYTES];
    struct ufs_status status;

    if (grow_in_ufs(call, renaming->to_ufs_path, renaming->to_fingerprint, growth, &status,
                    fingerprint) != ALX_OK) {
        fs_fail(call);
        return;
    }
    renaming->fingerprint = arena_strdup(call->arena, fingerprint);
    if (renaming->fingerprint == NULL) { /* the client retries, or a sync finds the longer file */
        fs_fail_memory(call);
        return;
    }
    command = rename_command(call, &change);
    change.complete = &complete;
    complete.has_file_id = complete.has_length_bytes = 1;
    complete.file_id = renaming->id;
    complete.length_bytes = growth->old_bytes + growth->length_bytes;
    complete.has_modification_ms = complete.has_modification_rest_ns = 1;
    complete.modification_ms = times_to_ms(status.mtime_ns);
    complete.modification_rest_ns = times_rest_ns(status.mtime_ns);
    fs_count(FS_FILES_COMPLETED, 1);
    fs_propose(call, &command, rename_done);
}

void rename_find_grown(struct fs_call *call)
{
    const struct renaming *renaming = call->state;
    Alluxd__Journal__Command command =
        fs_command(call, ALLUXD__JOURNAL__COMMAND__CHANGE_DELETE, renaming->common);
    Alluxd__Journal__Delete change = ALLUXD__JOURNAL__DELETE__INIT;

    if (count_appended(call->ufs, call->ufs_path, &renaming->how.growth) !=
        renaming->how.growth.length_bytes) {
        fs_fail(call);
        return;
    }
    alx_error_clear(&call->err);
    change.has_id = change.has_parent_id = 1;
    change.id = renaming->id;
    change.parent_id = renaming->parent_id;
    change.name = (char *)path_name(call->path);
    command.delete_ = &change;
    fs_propose(call, &command, fs_reply_empty);
}

void fs_grow_file(struct fs_call *call)
{
    const Alluxd__Posix__GrowFilePRequest *request = call->request;
    const struct fs_growth growth = {.old_bytes = (uint64_t)request->existing_length,
                                     .data = request->data.data,
                                     .length_bytes = request->data.len,
                                     .mtime_ns =
                                         request->has_modification_time_ms
                                             ? times_from_ms(request->modification_time_ms, 0)
                                             : UFS_TIME_UNCHANGED};

    if (request->rename == NULL || request->rename->existing_id == 0 ||
        request->rename->operation_id == NULL || !request->rename->grows ||
        request->rename->existing_unfinished || request->existing_length < 0 ||
        (uint64_t)request->existing_length > LIMIT_FILE_BYTES || request->data.len == 0 ||
        request->data.len > LIMIT_APPEND_BYTES) {
        fs_fail_with(call, ALX_INVALID_ARGUMENT,
                     "GrowFile: %zu bytes behind %" PRId64 " of file %" PRId64, request->data.len,
                     request->existing_length,
                     request->rename == NULL ? 0 : request->rename->existing_id);
        return;
    }
    rename_replace(call, request->rename, (struct rename_how){.growth = growth});
}
