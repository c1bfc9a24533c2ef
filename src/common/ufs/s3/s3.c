/* Driver for S3 and compatible stores: presents a bucket, or a key prefix in it, as a file system.
 *
 * S3 has no directories. A directory exists if some key begins with its name and a '/'. An empty
 * object with exactly that key is its marker, and keeps an empty directory in existence. A
 * configured suffix replaces the '/' in markers. Owners, modes and times exist only in the
 * namespace. See list.c for the handling of unusual keys written by other tools. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/ufs/s3/s3_internal.h"

#define CONNECTIONS 256u /* default limit */
#define PART_BYTES (UINT64_C(8) << 20)
#define MARKED_MAX 100000u
#define MARKED_MS 1000u /* how long a marker is cached; other clients may remove it */

static struct s3 *s3_of(struct ufs *ufs)
{
    return container_of(ufs, struct s3, base);
}

/* --- Directory existence --- */

static bool note_any(void *context, const struct s3_entry *entries, size_t count)
{
    (void)entries;
    *(bool *)context = count > 0;
    return false;
}

/* Return OK if a key begins with @prefix, or NOT_FOUND if a complete listing has none. */
static enum alx_code find_any(struct s3 *s3, const char *prefix, struct alx_error *err)
{
    const struct s3_listing one = {.prefix = prefix, .page_entries = 1};
    bool any = false;
    enum alx_code code = s3_list_keys(s3, &one, note_any, &any, err);

    return code != ALX_OK || any ? code : alx_fail(err, ALX_NOT_FOUND, "%.300s: not found", prefix);
}

/* Convert a directory key with its trailing '/' into the key of its marker. */
static enum alx_code to_marker(const struct s3 *s3, struct s3_key *key, struct alx_error *err)
{
    size_t bytes = strlen(key->text) - 1;

    if (s3->suffix == NULL) {
        return ALX_OK;
    }
    if (bytes + strlen(s3->suffix) > S3_KEY_BYTES_MAX) {
        return alx_fail_posix(err, ALX_INVALID_ARGUMENT, ENAMETOOLONG,
                              "%.200s...: its marker would have a name of more than %u bytes",
                              key->text, S3_KEY_BYTES_MAX);
    }
    memcpy(key->text + bytes, s3->suffix, strlen(s3->suffix) + 1);
    return ALX_OK;
}

static enum alx_code find_marker(struct s3 *s3, const char *key, struct alx_error *err)
{
    struct alx_error own = {0};
    struct ufs_status status;
    struct s3_key marker;
    enum alx_code code;

    (void)snprintf(marker.text, sizeof(marker.text), "%s", key);
    code = to_marker(s3, &marker, &own);
    if (code == ALX_OK) {
        code = s3_head(s3, marker.text, &status, &own);
    }
    if (code == ALX_INVALID_ARGUMENT || (code == ALX_OK && status.length_bytes > 0)) {
        return alx_fail(err, ALX_NOT_FOUND, "%.300s: not found", key);
    }
    return code == ALX_OK ? ALX_OK : ufs_pass_error(&own, err);
}

enum alx_code s3_find_directory(struct s3 *s3, const char *key, struct alx_error *err)
{
    struct ufs_status status;
    enum alx_code code =
        atomic_load(&s3->seaweedfs) ? s3_head(s3, key, &status, err) : find_any(s3, key, err);

    if (code == ALX_NOT_FOUND && s3->suffix != NULL && strcmp(key, s3->place.prefix) != 0) {
        alx_error_clear(err);
        code = find_marker(s3, key, err);
    }
    return code;
}

/* --- Open and close --- */

static enum alx_code open_http(struct s3 *s3, struct alx_error *err)
{
    const struct conf *conf = s3->conf;
    const char *proxy = conf_string(conf, CONF_ALLUXIO_UNDERFS_S3_PROXY_HOST);
    int64_t ttl_ms = conf_ms(conf, CONF_ALLUXIO_UNDERFS_S3_CONNECTION_TTL);
    struct http_options options = {
        .name = "s3",
        .connections_max = conf_is_set(conf, CONF_ALLUXIO_UNDERFS_S3_THREADS_MAX)
                               ? (unsigned)conf_int(conf, CONF_ALLUXIO_UNDERFS_S3_THREADS_MAX)
                               : CONNECTIONS,
        .idle_ms = (uint32_t)conf_ms(conf, CONF_ALLUXIO_UNDERFS_S3_SOCKET_TIMEOUT),
        .connection_ttl_ms = ttl_ms > 0 ? (uint32_t)ttl_ms : 0,
        .ca_file = getenv("AWS_CA_BUNDLE"), /* as in the AWS tools */
    };
    char url[512];

    if (proxy != NULL && proxy[0] != '\0') {
        int64_t port = conf_int(conf, CONF_ALLUXIO_UNDERFS_S3_PROXY_PORT);

        (void)snprintf(url, sizeof(url), "http://%s:%d", proxy, port > 0 ? (int)port : 80);
        options.proxy = url;
    }
    return http_open(&options, &s3->http, err);
}

static enum alx_code open_credentials(struct s3 *s3, struct alx_error *err)
{
    const struct s3_dialect *dialect = s3->place.dialect;
    const char *key_id = conf_string(s3->conf, dialect->key_id);
    const char *secret = conf_string(s3->conf, dialect->secret);
    struct s3_credentials_options options = {
        .key_id = key_id != NULL && key_id[0] != '\0' ? key_id : NULL,
        .secret = secret != NULL && secret[0] != '\0' ? secret : NULL,
        .name = dialect->key_id,
        .aws = dialect->aws,
        .region = s3->place.region,
    };

    if ((options.key_id == NULL) != (options.secret == NULL)) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "%s is set, and %s is not",
                        options.key_id != NULL ? dialect->key_id : dialect->secret,
                        options.key_id != NULL ? dialect->secret : dialect->key_id);
    }
    return s3_credentials_open(&options, &s3->credentials, err);
}

static void read_limits(struct s3 *s3)
{
    const struct conf *conf = s3->conf;
    int64_t tries = conf_int(conf, CONF_ALLUXIO_UNDERFS_S3_MAX_ERROR_RETRY);
    int64_t total_ms = conf_ms(conf, CONF_ALLUXIO_UNDERFS_S3_REQUEST_TIMEOUT);
    int64_t entries = conf_int(conf, CONF_ALLUXIO_UNDERFS_LISTING_LENGTH);
    int64_t parallel = conf_int(conf, CONF_ALLUXIO_UNDERFS_OBJECT_STORE_SERVICE_THREADS);
    int64_t parts = conf_int(conf, CONF_ALLUXIO_UNDERFS_S3_UPLOAD_THREADS_MAX);
    const char *mode = conf_string(conf, s3->place.dialect->mode);

    s3->retry = (struct http_retry){
        .tries_max = tries >= 0 ? (unsigned)tries + 1 : 0,
        .first_ms = 100,
        .most_ms = 10000,
        .total_ms = total_ms > 0 ? (uint32_t)total_ms : 0,
    };
    s3->page_entries = entries > 0 && entries <= 1000 ? (unsigned)entries : 1000;
    s3->parallel = parallel > 0 ? (unsigned)parallel : 1;
    s3->parallel_parts = parts > 0 ? (unsigned)parts : 1;
    s3->mode = (uint32_t)strtoul(mode != NULL ? mode : "0700", NULL, 8) & 0777;
    s3->verifies = conf_bool(conf, CONF_ALLUXD_UNDERFS_S3_CHECKSUM_ENABLED);
    s3->part_bytes =
        conf_is_set(conf, CONF_ALLUXIO_UNDERFS_S3_STREAMING_UPLOAD_PARTITION_SIZE)
            ? (uint64_t)conf_bytes(conf, CONF_ALLUXIO_UNDERFS_S3_STREAMING_UPLOAD_PARTITION_SIZE)
            : PART_BYTES;
}

static enum alx_code read_suffix(struct s3 *s3, struct alx_error *err)
{
    const char *property = s3->place.dialect->suffix, *suffix = conf_string(s3->conf, property);

    if (suffix == NULL || suffix[0] == '\0' || strcmp(suffix, "/") == 0) {
        return ALX_OK;
    }
    if (strchr(suffix, '/') != NULL) {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "%s=%.100s: write a slash alone, or a text without one", property, suffix);
    }
    s3->suffix = suffix;
    return ALX_OK;
}

static void s3_close(struct ufs *ufs)
{
    struct s3 *s3 = s3_of(ufs);

    http_close(s3->http);
    s3_credentials_close(s3->credentials);
    s3_forget_marked(s3);
    map_deinit(&s3->warned);
    (void)pthread_mutex_destroy(&s3->lock);
    if (s3->place.dialect != NULL) {
        s3_place_deinit(&s3->place);
    }
    conf_free(s3->conf);
    free(s3);
}

/* Retry policy for calls that should fail fast. */
static const struct http_retry fail_fast = {.tries_max = 3, .first_ms = 100, .most_ms = 500};

static enum alx_code probe_bucket(struct s3 *s3, struct alx_error *err)
{
    const struct http_retry usual = s3->retry;
    enum alx_code code;

    s3->retry = fail_fast;
    code = find_any(s3, s3->place.prefix, err);
    s3->retry = usual;
    if (code == ALX_UNAVAILABLE && err->posix == ENODEV) { /* no such bucket */
        err->code = ALX_NOT_FOUND;
        return ALX_NOT_FOUND;
    }
    if (code == ALX_NOT_FOUND) { /* an empty bucket, or a prefix with no keys yet */
        alx_error_clear(err);
        return ALX_OK;
    }
    return code;
}

/* Append a hint to the error for an unreachable bucket. */
static void advise_endpoint(const struct s3_place *place, struct alx_error *err)
{
    size_t used = strlen(err->message), free_bytes = sizeof(err->message) - used;

    if (strstr(err->message, "certificate") != NULL) {
        (void)snprintf(err->message + used, free_bytes,
                       "; set AWS_CA_BUNDLE to a file of trusted certificates");
    } else if (strstr(err->message, "RequestTimeTooSkewed") != NULL ||
               strstr(err->message, "the keys come from") != NULL) {
        return; /* the server replied, and the message already has a hint */
    } else if (place->endpoint_source != NULL) {
        (void)snprintf(err->message + used, free_bytes, "; check %s, and that the server runs",
                       place->endpoint_source);
    } else if (place->dialect->aws) {
        (void)snprintf(err->message + used, free_bytes, "; for a server other than Amazon's set %s",
                       place->dialect->endpoint);
    }
}

static enum alx_code s3_open(const char *scheme, const char *root, const struct ufs_option *options,
                             size_t option_count, struct ufs **out_ufs, struct alx_error *err)
{
    struct s3 *s3 = calloc(1, sizeof(*s3));
    enum alx_code code;

    if (s3 == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    (void)pthread_mutex_init(&s3->lock, NULL); /* cannot fail with default attributes */
    code = ufs_configure(options, option_count, &s3->conf, err);
    if (code == ALX_OK) {
        code = s3_place_init(&s3->place, scheme, root, s3->conf, err);
    }
    if (code == ALX_OK) {
        read_limits(s3);
        code = read_suffix(s3, err);
    }
    if (code == ALX_OK) {
        code = open_credentials(s3, err);
    }
    if (code == ALX_OK) {
        code = open_http(s3, err);
    }
    if (code == ALX_OK) {
        code = probe_bucket(s3, err);
        if (code == ALX_UNAVAILABLE) {
            advise_endpoint(&s3->place, err);
        }
    }
    if (code != ALX_OK) {
        s3_close(&s3->base);
        return code;
    }
    *out_ufs = &s3->base;
    return ALX_OK;
}

/* --- Markers --- */

struct marked {
    uint64_t seen_ms;
    char key[];
};

static uint64_t now_ms(void)
{
    return clock_mono_ms(clock_real());
}

static void forget_marked_locked(struct s3 *s3)
{
    struct map_slot slot;
    size_t cursor = 0;

    while (map_next(&s3->marked, &cursor, &slot)) {
        free(slot.value);
    }
    map_deinit(&s3->marked);
    s3->marked = (struct map){0};
}

void s3_forget_marked(struct s3 *s3)
{
    (void)pthread_mutex_lock(&s3->lock);
    forget_marked_locked(s3);
    (void)pthread_mutex_unlock(&s3->lock);
}

static bool is_marked(struct s3 *s3, const char *key)
{
    const struct marked *known;
    bool marked;

    (void)pthread_mutex_lock(&s3->lock);
    known = map_get_text(&s3->marked, key, strlen(key));
    marked = known != NULL && now_ms() - known->seen_ms < MARKED_MS;
    (void)pthread_mutex_unlock(&s3->lock);
    return marked;
}

/* Cache a marker's existence to save a request. Best effort. */
static void note_marked(struct s3 *s3, const char *key)
{
    size_t bytes = strlen(key);
    struct marked *marked;

    (void)pthread_mutex_lock(&s3->lock);
    if (s3->marked.count >= MARKED_MAX) {
        forget_marked_locked(s3);
    }
    marked = map_get_text(&s3->marked, key, bytes);
    if (marked == NULL) {
        marked = malloc(sizeof(*marked) + bytes + 1);
        if (marked != NULL) {
            memcpy(marked->key, key, bytes + 1);
        }
        if (marked != NULL && !map_put_text(&s3->marked, marked->key, bytes, marked)) {
            free(marked);
            marked = NULL;
        }
    }
    if (marked != NULL) {
        marked->seen_ms = now_ms();
    }
    (void)pthread_mutex_unlock(&s3->lock);
}

static enum alx_code put_marker(struct s3 *s3, const char *key, struct alx_error *err)
{
    enum alx_code code = s3_put(s3, key, &(struct buf){0}, NULL, err);

    if (code == ALX_OK) {
        note_marked(s3, key);
    }
    return code;
}

/* Write a marker if possible. MinIO accepts some names for files that are too long for a marker;
 * such a directory disappears with its last file. */
static enum alx_code keep_marker(struct s3 *s3, const char *key, struct alx_error *err)
{
    struct alx_error own = {0};
    enum alx_code code = put_marker(s3, key, &own);

    if (code == ALX_INVALID_ARGUMENT) {
        LOG_WARN("event=directory_marker_refused error=\"%s\" action=continue_without_marker",
                 log_text(own.message));
        note_marked(s3, key); /* avoid retrying for every file */
        return ALX_OK;
    }
    return code == ALX_OK ? ALX_OK : ufs_pass_error(&own, err);
}

enum alx_code s3_keep_parent(struct s3 *s3, const char *path, struct alx_error *err)
{
    char parent[LIMIT_PATH_BYTES + 1];
    struct ufs_status status;
    struct s3_key key;
    enum alx_code code;

    (void)snprintf(parent, sizeof(parent), "%.*s", (int)(strrchr(path, '/') - path), path);
    if (parent[0] == '\0' ||
        !conf_bool(s3->conf, CONF_ALLUXIO_UNDERFS_OBJECT_STORE_BREADCRUMBS_ENABLED)) {
        return ALX_OK;
    }
    code = s3_key_of(s3, parent, true, &key, err);
    if (code == ALX_OK && to_marker(s3, &key, NULL) != ALX_OK) {
        return ALX_OK; /* the name is too long for a marker */
    }
    if (code != ALX_OK || is_marked(s3, key.text)) {
        return code;
    }
    code = atomic_load(&s3->seaweedfs) ? ALX_NOT_FOUND : s3_head(s3, key.text, &status, err);
    if (code == ALX_OK) {
        note_marked(s3, key.text);
        return ALX_OK;
    }
    return code == ALX_NOT_FOUND || code == ALX_INVALID_ARGUMENT /* a HEAD reply gives no reason */
               ? keep_marker(s3, key.text, err)
               : code;
}

enum alx_code s3_set_sibling_marker(struct s3 *s3, const char *path, bool there,
                                    struct alx_error *err)
{
    struct s3_key key;
    enum alx_code code = s3_key_of(s3, path, true, &key, err);

    if (code != ALX_OK || strcmp(path, "/") == 0 || to_marker(s3, &key, NULL) != ALX_OK) {
        return code; /* it cannot have a marker */
    }
    if (there) {
        return put_marker(s3, key.text, err);
    }
    s3_forget_marked(s3);
    return s3_delete(s3, key.text, err);
}

/* --- Status --- */

enum alx_code s3_stat(struct ufs *ufs, const char *path, struct ufs_status *out,
                      struct alx_error *err)
{
    struct s3 *s3 = s3_of(ufs);
    bool root = strcmp(path, "/") == 0;
    struct alx_error refused = {0};
    struct ufs_status file = {0};
    struct s3_key key;
    enum alx_code code = s3_key_of(s3, path, false, &key, err), found;

    if (code != ALX_OK) {
        return code;
    }
    code = root ? ALX_NOT_FOUND : s3_head(s3, key.text, &file, &refused);
    if (code == ALX_OK && file.length_bytes > 0) {
        *out = file;
        return ALX_OK;
    }
    if (code != ALX_OK && code != ALX_NOT_FOUND && code != ALX_PERMISSION_DENIED) {
        return ufs_pass_error(&refused, err);
    }
    /* An empty object may be another tool's directory marker. */
    found = s3_key_of(s3, path, true, &key, err);
    if (found == ALX_OK) {
        found = s3_find_directory(s3, key.text, err);
    }
    if (found == ALX_OK || (found == ALX_NOT_FOUND && root)) {
        s3_directory_status(s3, out);
        return ALX_OK;
    }
    if (found == ALX_NOT_FOUND && code == ALX_OK) {
        *out = file;
        return ALX_OK;
    }
    return found == ALX_NOT_FOUND && code == ALX_PERMISSION_DENIED ? ufs_pass_error(&refused, err)
                                                                   : found;
}

/* --- Changes --- */

static enum alx_code s3_mkdir(struct ufs *ufs, const char *path,
                              const struct ufs_attributes *attributes, struct alx_error *err)
{
    struct s3 *s3 = s3_of(ufs);
    struct ufs_status status;
    struct s3_key key;
    enum alx_code code = s3_key_of(s3, path, true, &key, err);

    (void)attributes; /* S3 stores none */
    if (code != ALX_OK || strcmp(path, "/") == 0) {
        return code;
    }
    code = s3_stat(ufs, path, &status, err);
    if (code == ALX_OK && status.type == UFS_FILE) {
        return alx_fail(err, ALX_ALREADY_EXISTS, "%.300s: a file has this name", path);
    }
    if (code == ALX_OK || code == ALX_NOT_FOUND) {
        code = to_marker(s3, &key, err);
    }
    return code == ALX_OK ? put_marker(s3, key.text, err) : code;
}

struct content {
    const char *marker;
    bool marked, other; /* found the marker; found another key */
};

static bool note_content(void *context, const struct s3_entry *entries, size_t count)
{
    struct content *content = context;

    for (size_t i = 0; i < count; i++) {
        bool itself = strcmp(entries[i].key, content->marker) == 0;

        content->marked |= itself;
        content->other |= !itself;
    }
    return false;
}

static enum alx_code remove_directory(struct s3 *s3, const char *path, struct alx_error *err)
{
    struct s3_key key;
    struct content content = {.marker = key.text};
    enum alx_code code = s3_key_of(s3, path, true, &key, err);

    if (code == ALX_OK) {
        code = s3_list_keys(s3, &(struct s3_listing){.prefix = key.text, .page_entries = 2},
                            note_content, &content, err);
    }
    if (code == ALX_OK && content.other) {
        return alx_fail_posix(err, ALX_FAILED_PRECONDITION, ENOTEMPTY, "%.300s is not empty", path);
    }
    if (code == ALX_OK) {
        s3_forget_marked(s3);
        code = s3_delete(s3, key.text, err);
        /* the name is invalid for a marker */
        if (code == ALX_INVALID_ARGUMENT && !content.marked) {
            alx_error_clear(err);
            code = ALX_OK;
        }
    }
    return code == ALX_OK && s3->suffix != NULL ? s3_set_sibling_marker(s3, path, false, err)
                                                : code;
}

static enum alx_code s3_remove(struct ufs *ufs, const char *path, enum ufs_type type, bool durable,
                               struct alx_error *err)
{
    struct s3 *s3 = s3_of(ufs);
    /* When a whole tree is being deleted, the parent need not be preserved. */
    enum alx_code code = durable ? s3_keep_parent(s3, path, err) : ALX_OK;
    struct s3_key key;

    if (code == ALX_OK && type == UFS_DIRECTORY) {
        return remove_directory(s3, path, err);
    }
    if (code == ALX_OK) {
        code = s3_key_of(s3, path, false, &key, err);
    }
    return code == ALX_OK ? s3_delete(s3, key.text, err) : code;
}

static enum alx_code s3_remove_files(struct ufs *ufs, const char *const *paths, size_t count,
                                     struct alx_error *err)
{
    struct s3_entry *entries = calloc(count, sizeof(*entries));
    struct s3_key *keys = calloc(count, sizeof(*keys));
    enum alx_code code = entries != NULL && keys != NULL
                             ? ALX_OK
                             : alx_fail(err, ALX_RESOURCE_EXHAUSTED, "deleting: out of memory");

    for (size_t i = 0; code == ALX_OK && i < count; i++) {
        code = s3_key_of(s3_of(ufs), paths[i], false, &keys[i], err);
        entries[i].key = keys[i].text;
    }
    if (code == ALX_OK) {
        code = s3_delete_many(s3_of(ufs), entries, count, err);
    }
    free(entries);
    free(keys);
    return code;
}

/* Upload a part for a nonexistent upload. Servers check permissions before they look up the
 * upload. */
static enum alx_code s3_check_writable(struct ufs *ufs, const char *path, struct alx_error *err)
{
    struct s3 *s3 = s3_of(ufs);
    struct alx_error refused = {0};
    struct s3_call call;
    struct s3_key key;
    enum alx_code code = s3_key_of(s3, strcmp(path, "/") == 0 ? "/" UFS_TEMPORARY_PREFIX "0" : path,
                                   false, &key, err);

    if (code != ALX_OK) {
        return code;
    }
    s3_call_init(&call, s3, "PUT", key.text);
    call.query = "partNumber=1&uploadId=0";
    call.http.retry = &fail_fast;
    code = s3_call_finish(&call, &refused);
    return code == ALX_PERMISSION_DENIED ? ufs_pass_error(&refused, err) : ALX_OK;
}

const struct ufs_driver ufs_s3_driver = {
    .can = {.changes = true, .async = true, .refuses = true, .trees = true, .charges = true},
    .check_root = s3_check_root,
    .open = s3_open,
    .close = s3_close,
    .stat = s3_stat,
    .list = s3_list,
    .list_trees = s3_list_trees,
    .open_reader = s3_open_reader,
    .read_start = s3_read_start,
    .reader_stat = s3_reader_stat,
    .reader_close = s3_reader_close,
    .create = s3_create,
    .write = s3_write,
    .commit = s3_commit,
    .abort = s3_abort,
    .create_hidden = s3_create,
    .commit_hidden = s3_commit_hidden,
    .publish = s3_publish,
    .discard = s3_discard,
    .mkdir = s3_mkdir,
    .remove = s3_remove,
    .remove_files = s3_remove_files,
    .copy = s3_copy_all,
    .end_copy = s3_end_copy,
    .check_writable = s3_check_writable,
    .space = ufs_space_unknown,
    .clean_up = s3_clean_up,
};
