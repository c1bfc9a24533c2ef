/* Replies are parsed with jansson. A listing can be long (HttpFS does not paginate), so its entries
 * are parsed one at a time. */
#include "common/ufs/hdfs/answer.h"

#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/times.h"

#define LIST_KEY "\"FileStatus\""

static enum alx_code fail_malformed(struct hdfs_reply answer, struct alx_error *err)
{
    int bytes = answer.bytes < 100 ? (int)answer.bytes : 100;

    return alx_fail(err, ALX_UNAVAILABLE, "the reply is truncated or not from WebHDFS: \"%.*s\"",
                    bytes, answer.bytes == 0 ? "" : answer.text);
}

/* Parse the reply and return the value of @key, or NULL. The caller releases *out_whole. */
static json_t *parse(struct hdfs_reply answer, const char *key, json_t **out_whole)
{
    *out_whole = answer.bytes == 0 ? NULL : json_loadb(answer.text, answer.bytes, 0, NULL);
    return json_object_get(*out_whole, key);
}

static const char *text_at(const json_t *object, const char *key)
{
    const char *text = json_string_value(json_object_get(object, key));

    return text == NULL ? "" : text;
}

static int64_t number_at(const json_t *object, const char *key)
{
    return json_integer_value(json_object_get(object, key));
}

static void set_time(struct ufs_status *status, int64_t mtime_ms, uint64_t file_id)
{
    status->mtime_ns = times_from_ms(mtime_ms, 0);
    if (status->type == UFS_FILE) {
        (void)snprintf(status->content_hash, sizeof(status->content_hash),
                       "%" PRIx64 "-%" PRIx64 "-%" PRIx64, file_id, status->length_bytes,
                       (uint64_t)mtime_ms);
    }
}

void hdfs_status_set_time(struct ufs_status *status, int64_t mtime_ms)
{
    set_time(status, mtime_ms, strtoull(status->content_hash, NULL, 16));
}

/* Parse a status. Returns false unless it is a file or directory. */
static bool read_status(const json_t *object, struct ufs_status *out)
{
    const char *type = text_at(object, "type");
    int64_t length = number_at(object, "length");

    memset(out, 0, sizeof(*out));
    out->type = strcmp(type, "DIRECTORY") == 0 ? UFS_DIRECTORY : UFS_FILE;
    out->mode = (uint32_t)strtoul(text_at(object, "permission"), NULL, 8) & 07777u;
    (void)snprintf(out->owner, sizeof(out->owner), "%s", text_at(object, "owner"));
    (void)snprintf(out->group, sizeof(out->group), "%s", text_at(object, "group"));
    out->length_bytes = out->type == UFS_FILE && length > 0 ? (uint64_t)length : 0;
    set_time(out, number_at(object, "modificationTime"), (uint64_t)number_at(object, "fileId"));
    return out->type == UFS_DIRECTORY || strcmp(type, "FILE") == 0;
}

enum alx_code hdfs_reply_status(struct hdfs_reply answer, struct ufs_status *out,
                                struct alx_error *err)
{
    json_t *whole, *object = parse(answer, "FileStatus", &whole);
    enum alx_code code = ALX_OK;

    if (!json_is_object(object)) {
        code = fail_malformed(answer, err);
    } else if (!read_status(object, out)) {
        code = alx_fail(err, ALX_FAILED_PRECONDITION,
                        "it is a %.40s: only files and directories can be used",
                        text_at(object, "type"));
    }
    json_decref(whole);
    return code;
}

enum alx_code hdfs_reply_boolean(struct hdfs_reply answer, bool *out, struct alx_error *err)
{
    json_t *whole, *value = parse(answer, "boolean", &whole);
    enum alx_code code = json_is_boolean(value) ? ALX_OK : fail_malformed(answer, err);

    if (code == ALX_OK) {
        *out = json_is_true(value);
    }
    json_decref(whole);
    return code;
}

enum alx_code hdfs_reply_space(struct hdfs_reply answer, int64_t *out_total_bytes,
                               int64_t *out_used_bytes, struct alx_error *err)
{
    json_t *whole, *object = parse(answer, "FsStatus", &whole);
    enum alx_code code = json_is_object(object) ? ALX_OK : fail_malformed(answer, err);

    if (code == ALX_OK) {
        *out_total_bytes = number_at(object, "capacity");
        *out_used_bytes = number_at(object, "used");
    }
    json_decref(whole);
    return code;
}

/* --- Listings --- */

/* Return the position just inside the array of entries, or NULL if there is no array. */
static const char *find_entries(struct hdfs_reply answer)
{
    const char *end = answer.text + answer.bytes;
    const char *at = answer.bytes == 0
                         ? NULL
                         : memmem(answer.text, answer.bytes, LIST_KEY, sizeof(LIST_KEY) - 1);

    /* No user-supplied text precedes the key. */
    for (at = at == NULL ? end : at + sizeof(LIST_KEY) - 1; at < end; at++) {
        if (*at == '[') {
            return at + 1;
        }
        if (strchr(" \t\r\n:", *at) == NULL) {
            return NULL;
        }
    }
    return NULL;
}

/* Read "remainingEntries" by parsing the reply with its entries removed. */
static bool read_remaining(struct hdfs_reply answer, const char *entries, const char *rest,
                           uint64_t *out_remaining)
{
    struct buf text = {0};
    json_t *whole = NULL, *left = NULL;

    if (buf_append(&text, answer.text, (size_t)(entries - answer.text)) &&
        buf_append(&text, rest, (size_t)(answer.text + answer.bytes - rest))) {
        left =
            json_object_get(parse((struct hdfs_reply){(const char *)text.data, text.length_bytes},
                                  "DirectoryListing", &whole),
                            "remainingEntries");
    }
    *out_remaining = (uint64_t)json_integer_value(left);
    bool found = json_is_integer(left) && json_integer_value(left) >= 0;
    json_decref(whole);
    buf_deinit(&text);
    return found;
}

static bool is_name(const char *name)
{
    size_t bytes = strlen(name);

    return bytes <= LIMIT_NAME_BYTES && strchr(name, '/') == NULL && strcmp(name, ".") != 0 &&
           strcmp(name, "..") != 0;
}

static enum alx_code visit_entry(const json_t *object, ufs_visit_fn visit, void *context,
                                 struct hdfs_page *page, struct alx_error *err)
{
    const char *name = text_at(object, "pathSuffix");
    struct ufs_status status;

    if (name[0] == '\0' && page->count == 0) {
        return alx_fail_posix(err, ALX_NOT_FOUND, ENOTDIR, "it is a file");
    }
    if (name[0] == '\0' || !is_name(name)) {
        return alx_fail(err, ALX_UNAVAILABLE,
                        "the server lists \"%.300s\", which is not a valid name", name);
    }
    page->count++;
    (void)snprintf(page->last, sizeof(page->last), "%s", name);
    if (read_status(object, &status)) {
        page->stopped = !visit(context, name, &status);
    }
    return ALX_OK;
}

enum alx_code hdfs_reply_page(struct hdfs_reply answer, ufs_visit_fn visit, void *context,
                              struct hdfs_page *out, struct alx_error *err)
{
    const char *end = answer.text + answer.bytes, *entries = find_entries(answer), *at = entries;
    enum alx_code code = ALX_OK;

    *out = (struct hdfs_page){0};
    while (code == ALX_OK && !out->stopped && at != NULL && at < end && *at != ']') {
        json_error_t parsed;
        json_t *object;

        if (strchr(" \t\r\n,", *at) != NULL) {
            at++;
            continue;
        }
        object = json_loadb(at, (size_t)(end - at), JSON_DISABLE_EOF_CHECK, &parsed);
        at = object == NULL ? NULL : at + parsed.position;
        if (object != NULL) {
            code = visit_entry(object, visit, context, out, err);
        }
        json_decref(object);
    }
    if (code != ALX_OK || out->stopped) {
        return code;
    }
    return at != NULL && at < end && read_remaining(answer, entries, at, &out->left)
               ? ALX_OK
               : fail_malformed(answer, err);
}

/* --- Errors --- */

static const struct {
    const char *exception;
    const char *message; /* substring to match; NULL: any message */
    enum alx_code code;
    int posix;
} exceptions[] = {
    {"AccessControlException", "is not a directory", ALX_NOT_FOUND, ENOTDIR},
    {"AccessControlException", NULL, ALX_PERMISSION_DENIED, 0},
    {"AuthorizationException", NULL, ALX_PERMISSION_DENIED, 0},
    {"SecurityException", NULL, ALX_PERMISSION_DENIED, 0},
    {"InvalidToken", NULL, ALX_PERMISSION_DENIED, 0},
    {"RemoteException", "not allowed to impersonate", ALX_PERMISSION_DENIED, 0},
    {"FileNotFoundException", NULL, ALX_NOT_FOUND, 0},
    {"ParentNotDirectoryException", NULL, ALX_NOT_FOUND, ENOTDIR},
    {"FileAlreadyExistsException", NULL, ALX_ALREADY_EXISTS, 0},
    {"AlreadyBeingCreatedException", NULL, ALX_ALREADY_EXISTS, 0},
    {"PathIsNotEmptyDirectoryException", NULL, ALX_FAILED_PRECONDITION, ENOTEMPTY},
    {"IOException", "directory is not empty", ALX_FAILED_PRECONDITION, ENOTEMPTY},
    {"IOException", "must both be directories", ALX_INVALID_ARGUMENT, EISDIR},
    {"IOException", "under source", ALX_INVALID_ARGUMENT, EINVAL},
    {"SnapshotException", NULL, ALX_FAILED_PRECONDITION, EBUSY},
    {"SnapshotAccessControlException", NULL, ALX_PERMISSION_DENIED, EROFS},
    {"QuotaExceededException", NULL, ALX_RESOURCE_EXHAUSTED, EDQUOT},
    {"NSQuotaExceededException", NULL, ALX_RESOURCE_EXHAUSTED, EDQUOT},
    {"DSQuotaExceededException", NULL, ALX_RESOURCE_EXHAUSTED, EDQUOT},
    {"QuotaByStorageTypeExceededException", NULL, ALX_RESOURCE_EXHAUSTED, EDQUOT},
    {"MaxDirectoryItemsExceededException", NULL, ALX_RESOURCE_EXHAUSTED, ENOSPC},
    {"PathComponentTooLongException", NULL, ALX_INVALID_ARGUMENT, ENAMETOOLONG},
    {"RemoteException", "component name limit", ALX_INVALID_ARGUMENT, ENAMETOOLONG},
    {"InvalidPathException", NULL, ALX_INVALID_ARGUMENT, EINVAL},
    {"IllegalArgumentException", NULL, ALX_INVALID_ARGUMENT, EINVAL},
    {"UnsupportedOperationException", NULL, ALX_UNIMPLEMENTED, 0},
};

static enum alx_code fail_without_exception(int http_status, struct alx_error *err)
{
    if (http_status == 401) {
        return alx_fail(err, ALX_PERMISSION_DENIED,
                        "the server requires authentication (HTTP 401): a cluster with Kerberos "
                        "needs a delegation token, set as alluxd.underfs.hdfs.token");
    }
    return alx_fail(err, http_status == 403 ? ALX_PERMISSION_DENIED : ALX_UNAVAILABLE,
                    "the server answered HTTP %d without a reason", http_status);
}

static bool is_at(const json_t *location, const char *port_key, const char *node)
{
    char address[300];

    (void)snprintf(address, sizeof(address), "%s:%" PRId64, text_at(location, "hostName"),
                   number_at(location, port_key));
    return strcmp(address, node) == 0;
}

void hdfs_reply_exclude(struct hdfs_reply answer, const char *node, unsigned failed_count,
                        struct buf *out)
{
    json_t *whole,
        *blocks = json_object_get(parse(answer, "LocatedBlocks", &whole), "locatedBlocks");
    const json_t *locations = json_object_get(json_array_get(blocks, 0), "locations");

    for (size_t i = 0; json_array_size(locations) > failed_count && i < json_array_size(locations);
         i++) {
        const json_t *location = json_array_get(locations, i);

        if (is_at(location, "infoPort", node) || is_at(location, "infoSecurePort", node)) {
            /* on failure, the node may be chosen again */
            (void)!buf_printf(out, "%s,", text_at(location, "name"));
        }
    }
    json_decref(whole);
}

enum alx_code hdfs_reply_fail(int http_status, struct hdfs_reply answer, struct alx_error *err)
{
    json_t *whole, *reason = parse(answer, "RemoteException", &whole);
    const char *exception = text_at(reason, "exception"), *message = text_at(reason, "message");
    enum alx_code code = ALX_UNAVAILABLE; /* default for unknown exceptions */
    int posix = 0;
    size_t line_bytes;

    if (exception[0] == '\0') {
        json_decref(whole);
        return fail_without_exception(http_status, err);
    }
    for (size_t i = 0; i < sizeof(exceptions) / sizeof(exceptions[0]); i++) {
        if (strcmp(exceptions[i].exception, exception) == 0 &&
            (exceptions[i].message == NULL || strstr(message, exceptions[i].message) != NULL)) {
            code = exceptions[i].code;
            posix = exceptions[i].posix;
            break;
        }
    }
    /* Keep only the first line. A data node appends the name node's stack trace. */
    line_bytes = strcspn(message, "\r\n");
    (void)alx_fail_posix(err, code, posix, "%.*s (%.60s)", line_bytes < 300 ? (int)line_bytes : 300,
                         message, exception);
    json_decref(whole);
    return code;
}

bool hdfs_reply_is_transient(int http_status, struct hdfs_reply answer)
{
    json_t *whole, *reason = parse(answer, "RemoteException", &whole);
    const char *exception = text_at(reason, "exception");
    bool transient = exception[0] == '\0' ? http_status == 429 || http_status == 502 ||
                                                http_status == 503 || http_status == 504
                                          : strcmp(exception, "StandbyException") == 0 ||
                                                strcmp(exception, "RetriableException") == 0;

    json_decref(whole);
    return transient;
}
