/* A writer buffers one part in memory. A file that fits is sent with one PUT. Otherwise each part
 * is uploaded while the next is being filled. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/ufs/s3/s3_internal.h"

/* S3 allows 10,000 parts. The part size doubles every thousand parts, so starting at 8 MiB reaches
 * 8 TiB. */
#define PARTS_OF_ONE_SIZE 1000u

struct writer {
    struct ufs_writer base;
    struct s3 *s3;
    struct buf data;
    bool uploading;
    struct s3_upload upload;
    struct alx_error error; /* first write error */
    struct s3_key key;
    char path[];
};

static struct writer *writer_of(struct ufs_writer *writer)
{
    return container_of(writer, struct writer, base);
}

enum alx_code s3_create(struct ufs *ufs, const char *path, const struct ufs_attributes *attributes,
                        struct ufs_writer **out_writer, struct alx_error *err)
{
    struct writer *writer = calloc(1, sizeof(*writer) + strlen(path) + 1);
    enum alx_code code;

    (void)attributes; /* S3 stores none */
    if (writer == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "creating %.300s: out of memory", path);
    }
    writer->s3 = container_of(ufs, struct s3, base);
    memcpy(writer->path, path, strlen(path) + 1);
    code = s3_key_of(writer->s3, path, false, &writer->key, err);
    if (code != ALX_OK) {
        free(writer);
        return code;
    }
    *out_writer = &writer->base;
    return ALX_OK;
}

static void writer_free(struct writer *writer)
{
    buf_deinit(&writer->data);
    free(writer);
}

void s3_abort(struct ufs_writer *base)
{
    struct writer *writer = writer_of(base);

    if (writer->uploading) {
        (void)!s3_upload_end(&writer->upload, ALX_CANCELLED, NULL);
    }
    writer_free(writer);
}

/* --- Parts --- */

static uint64_t part_bytes(const struct writer *writer)
{
    unsigned number = writer->uploading ? writer->upload.facts.part_count : 0;

    return writer->s3->part_bytes << number / PARTS_OF_ONE_SIZE;
}

static void release_data(struct s3_batch_call *call)
{
    free((void *)(uintptr_t)call->call.http.body);
}

/* Send the buffered data as a part and start a new buffer. */
static enum alx_code send_part(struct writer *writer, struct alx_error *err)
{
    struct s3_batch_call *call;
    enum alx_code code;

    if (!writer->uploading) {
        code = s3_upload_begin(&writer->upload, writer->s3, writer->key.text, err);
        if (code != ALX_OK) {
            return code;
        }
        writer->uploading = true;
    }
    call = s3_upload_part(&writer->upload);
    if (call == NULL || !s3_call_set_body(&call->call, &writer->data)) {
        if (call != NULL) {
            s3_batch_call_free(call);
        }
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "writing %.300s: out of memory", writer->path);
    }
    call->release = release_data;
    writer->upload.facts.length_bytes += writer->data.length_bytes;
    writer->data = (struct buf){0};
    return s3_batch_start(&writer->upload.batch, call, err);
}

static enum alx_code append(struct writer *writer, const void *data, size_t bytes,
                            struct alx_error *err)
{
    while (bytes > 0) {
        uint64_t free_bytes = part_bytes(writer) - writer->data.length_bytes;
        size_t piece = bytes < free_bytes ? bytes : (size_t)free_bytes;

        if (free_bytes == 0) {
            enum alx_code code = send_part(writer, err);

            if (code != ALX_OK) {
                return code;
            }
            continue;
        }
        if (!buf_reserve(&writer->data, piece)) {
            return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "writing %.300s: out of memory",
                            writer->path);
        }
        if (data != NULL) {
            memcpy(writer->data.data + writer->data.length_bytes, data, piece);
            data = (const char *)data + piece;
        } else {
            memset(writer->data.data + writer->data.length_bytes, 0, piece);
        }
        writer->data.length_bytes += piece;
        bytes -= piece;
    }
    return ALX_OK;
}

enum alx_code s3_write(struct ufs_writer *base, const void *data, size_t length_bytes,
                       struct alx_error *err)
{
    struct writer *writer = writer_of(base);

    if (writer->error.code == ALX_OK) {
        (void)!append(writer, data, length_bytes, &writer->error);
    }
    return ufs_pass_error(&writer->error, err);
}

/* --- Commit --- */

/* Upload with one PUT. *out describes the data written here, even if another client has since
 * replaced the object. */
static enum alx_code put_whole(struct writer *writer, struct ufs_status *out, struct alx_error *err)
{
    char etag[UFS_CONTENT_HASH_BYTES];
    enum alx_code code = s3_put(writer->s3, writer->key.text, &writer->data, etag, err);

    if (code == ALX_OK && out != NULL) {
        struct ufs_status status;

        code = s3_head(writer->s3, writer->key.text, &status, err); /* to get the mtime */
        if (code == ALX_OK) {
            *out = status;
            out->length_bytes = writer->data.length_bytes;
            memcpy(out->content_hash, etag, sizeof(etag));
        }
    }
    return code;
}

enum alx_code s3_commit(struct ufs_writer *base, struct ufs_status *out, struct alx_error *err)
{
    struct writer *writer = writer_of(base);
    enum alx_code code = ufs_pass_error(&writer->error, err);

    if (code != ALX_OK) {
        s3_abort(base);
        return code;
    }
    if (!writer->uploading) {
        code = put_whole(writer, out, err);
    } else {
        code = send_part(writer, err);
        code = s3_upload_end(&writer->upload, code, err);
        if (code == ALX_OK && out != NULL) {
            code = s3_head(writer->s3, writer->key.text, out, err);
        }
    }
    writer_free(writer);
    return code;
}

/* --- Hidden files --- */

/* Format a ticket: "ID PARTS LENGTH BEGUN ETAG WHOLE PATH". The path is last because it may contain
 * spaces. */
static bool write_ticket(const struct s3_upload_state *facts, const char *path, char *out)
{
#define OR_DASH(text) ((text)[0] != '\0' ? (text) : "-")
    int bytes = snprintf(out, UFS_TICKET_BYTES, "%s %u %" PRIu64 " %" PRId64 " %s %s %s",
                         OR_DASH(facts->id), facts->part_count, facts->length_bytes, facts->begun_s,
                         OR_DASH(facts->etag), OR_DASH(facts->whole), path);
#undef OR_DASH

    return bytes > 0 && bytes < (int)UFS_TICKET_BYTES;
}

static bool read_ticket(const char *ticket, struct s3_upload_state *out, const char **out_path)
{
    char *texts[] = {out->id, out->etag, out->whole};
    int used = 0;

    if (sscanf(ticket, "%511s %u %" SCNu64 " %" SCNd64 " %79s %79s%n", out->id, &out->part_count,
               &out->length_bytes, &out->begun_s, out->etag, out->whole, &used) != 6 ||
        ticket[used] != ' ') {
        return false;
    }
    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        texts[i][0] = strcmp(texts[i], "-") == 0 ? '\0' : texts[i][0];
    }
    *out_path = ticket + used + 1;
    return true;
}

enum alx_code s3_commit_hidden(struct ufs_writer *base, struct ufs_status *out, char *out_ticket,
                               struct alx_error *err)
{
    struct writer *writer = writer_of(base);
    struct s3_upload *upload = &writer->upload;
    enum alx_code code = ufs_pass_error(&writer->error, err);

    if (code == ALX_OK && writer->data.length_bytes > 0) { /* an empty object needs no upload */
        code = send_part(writer, err);
    }
    if (code == ALX_OK && writer->uploading) {
        code = s3_upload_wait(upload, err);
    }
    if (code == ALX_OK && !write_ticket(&upload->facts, writer->path, out_ticket)) {
        code = alx_fail(err, ALX_UNAVAILABLE, "%.300s: the server's upload id is too long",
                        writer->path);
    }
    if (code != ALX_OK) {
        s3_abort(base);
        return code;
    }
    if (out != NULL) {
        s3_entry_status(writer->s3, &(struct s3_entry){.etag = ""}, out);
        out->length_bytes = upload->facts.length_bytes;
        out->content_hash[0] = '\0';
    }
    if (writer->uploading) {
        s3_upload_detach(upload);
    }
    writer_free(writer);
    return ALX_OK;
}

enum alx_code s3_publish(struct ufs *ufs, const char *ticket, const char *path,
                         struct alx_error *err)
{
    struct s3 *s3 = container_of(ufs, struct s3, base);
    struct s3_upload_state facts = {0};
    const char *written;
    struct s3_key key;
    enum alx_code code;

    if (!read_ticket(ticket, &facts, &written)) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "%.300s: a malformed ticket", path);
    }
    if (strcmp(written, path) != 0) {
        return alx_fail(err, ALX_ABORTED, "%.300s was written as %.300s", path, written);
    }
    code = s3_key_of(s3, path, false, &key, err);
    return code == ALX_OK ? s3_complete(s3, key.text, &facts, err) : code;
}

void s3_discard(struct ufs *ufs, const char *ticket)
{
    struct s3 *s3 = container_of(ufs, struct s3, base);
    struct s3_upload_state facts = {0};
    const char *path;
    struct s3_key key;

    if (read_ticket(ticket, &facts, &path) && s3_key_of(s3, path, false, &key, NULL) == ALX_OK) {
        (void)!s3_upload_abort(s3, key.text, &facts, NULL);
    }
}
