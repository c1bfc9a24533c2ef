/* Derives a bucket's address from its URI and properties: either the provider's regional host name
 * or a configured endpoint. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/chars.h"
#include "common/http/text.h"
#include "common/ufs/s3/s3_internal.h"

#define BUCKET_BYTES_MAX 255u
#define S3_DIALECT(name)                                                                           \
    {                                                                                              \
        .scheme = name, .endpoint = CONF_ALLUXIO_UNDERFS_S3_ENDPOINT,                              \
        .region = CONF_ALLUXIO_UNDERFS_S3_REGION, .key_id = CONF_S3A_ACCESSKEYID,                  \
        .secret = CONF_S3A_SECRETKEY, .mode = CONF_ALLUXIO_UNDERFS_S3_DEFAULT_MODE,                \
        .suffix = CONF_ALLUXIO_UNDERFS_S3_DIRECTORY_SUFFIX, .host = "s3.*.amazonaws.com",          \
        .aws = true, .copies_parts = true, .deletes_many = true                                    \
    }

static const struct s3_dialect dialects[] = {
    S3_DIALECT("s3"),
    S3_DIALECT("s3a"),
    S3_DIALECT("s3n"),
    {.scheme = "oss",
     .endpoint = CONF_FS_OSS_ENDPOINT,
     .key_id = CONF_FS_OSS_ACCESSKEYID,
     .secret = CONF_FS_OSS_ACCESSKEYSECRET,
     .mode = CONF_ALLUXIO_UNDERFS_S3_DEFAULT_MODE,
     .suffix = CONF_ALLUXIO_UNDERFS_S3_DIRECTORY_SUFFIX,
     .copies_parts = true,
     .deletes_many = true},
    {.scheme = "cos",
     .region = CONF_FS_COS_REGION,
     .key_id = CONF_FS_COS_ACCESS_KEY,
     .secret = CONF_FS_COS_SECRET_KEY,
     .mode = CONF_ALLUXIO_UNDERFS_S3_DEFAULT_MODE,
     .suffix = CONF_ALLUXIO_UNDERFS_S3_DIRECTORY_SUFFIX,
     .host = "cos.*.myqcloud.com",
     .copies_parts = true,
     .deletes_many = true},
    {.scheme = "obs",
     .endpoint = CONF_FS_OBS_ENDPOINT,
     .key_id = CONF_FS_OBS_ACCESSKEY,
     .secret = CONF_FS_OBS_SECRETKEY,
     .mode = CONF_ALLUXIO_UNDERFS_S3_DEFAULT_MODE,
     .suffix = CONF_ALLUXIO_UNDERFS_S3_DIRECTORY_SUFFIX,
     .copies_parts = true,
     .deletes_many = true},
    {.scheme = "gs",
     .key_id = CONF_FS_GCS_ACCESSKEYID,
     .secret = CONF_FS_GCS_SECRETACCESSKEY,
     .mode = CONF_ALLUXIO_UNDERFS_GCS_DEFAULT_MODE,
     .suffix = CONF_ALLUXIO_UNDERFS_GCS_DIRECTORY_SUFFIX,
     .host = "storage.googleapis.com"},
};

/* Providers that use virtual-hosted-style addressing. */
static const char *const clouds[] = {
    "amazonaws.com",  "amazonaws.com.cn",  "aliyuncs.com",   "myqcloud.com",
    "myhwclouds.com", "myhuaweicloud.com", "googleapis.com",
};

static bool ends_with(const char *text, size_t bytes, const char *end)
{
    size_t end_bytes = strlen(end);

    return bytes > end_bytes && text[bytes - end_bytes - 1] == '.' &&
           memcmp(text + bytes - end_bytes, end, end_bytes) == 0;
}

/* Return the length of @host before a known provider's domain, or 0 if it has none. */
static size_t before_cloud(const char *host)
{
    size_t bytes = strcspn(host, ":");

    for (size_t i = 0; i < sizeof(clouds) / sizeof(clouds[0]); i++) {
        if (ends_with(host, bytes, clouds[i])) {
            return bytes - strlen(clouds[i]) - 1;
        }
    }
    return 0;
}

/* Extract the region from hosts like "s3.us-west-2", "s3-us-west-2" or "oss-cn-hangzhou". */
static void region_of_host(const char *host, char out[S3_REGION_BYTES])
{
    static const char *const services[] = {"s3-", "oss-"};
    size_t bytes = before_cloud(host);
    const char *dot = memrchr(host, '.', bytes), *label = dot != NULL ? dot + 1 : host;

    for (size_t i = 0; i < sizeof(services) / sizeof(services[0]); i++) {
        size_t skip = strlen(services[i]);

        label += strncmp(label, services[i], skip) == 0 ? skip : 0;
    }
    bytes = host + bytes > label ? (size_t)(host + bytes - label) : 0;
    if (bytes < S3_REGION_BYTES && memchr(label, '-', bytes) != NULL) {
        (void)snprintf(out, S3_REGION_BYTES, "%.*s", (int)bytes, label);
    }
}

/* --- The URI --- */

/* Return the prefix of "BUCKET/PREFIX", and its length without trailing slashes. */
static const char *find_prefix(const char *root, size_t *out_bytes)
{
    const char *prefix = root + strcspn(root, "/");

    prefix += strspn(prefix, "/");
    *out_bytes = chars_trim_end(prefix, strlen(prefix), "/");
    return prefix;
}

enum alx_code s3_check_root(const char *scheme, const char *root, struct alx_error *err)
{
    size_t bytes = strcspn(root, "/"), rest;
    const char *prefix = find_prefix(root, &rest);

    if (bytes == 0 || bytes > BUCKET_BYTES_MAX) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "a bucket is missing: write %s://BUCKET/PREFIX",
                        scheme);
    }
    if (rest >= S3_KEY_BYTES_MAX || memmem(prefix, rest, "//", 2) != NULL) {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "%s://%.200s: a prefix has at most %u bytes and no \"//\"", scheme, root,
                        S3_KEY_BYTES_MAX);
    }
    return ALX_OK;
}

static enum alx_code parse_root(struct s3_place *place, const char *root, const char *app_id,
                                struct alx_error *err)
{
    size_t bytes = strcspn(root, "/"), rest;
    const char *prefix = find_prefix(root, &rest);
    enum alx_code code = s3_check_root(place->dialect->scheme, root, err);

    if (code != ALX_OK) {
        return code;
    }
    /* Tencent bucket names end in the owner's app id. */
    if (asprintf(&place->bucket, "%.*s%s%s", (int)bytes, root, app_id != NULL ? "-" : "",
                 app_id != NULL ? app_id : "") < 0) {
        place->bucket = NULL;
    }
    if (asprintf(&place->prefix, "%.*s%s", (int)rest, prefix, rest > 0 ? "/" : "") < 0) {
        place->prefix = NULL;
    }
    return place->bucket != NULL && place->prefix != NULL
               ? ALX_OK
               : alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
}

/* --- The endpoint --- */

/* Return true for a standard Amazon host. It is derived from the region, which the server may
 * correct. */
static bool is_regional(const char *endpoint)
{
    return (strncmp(endpoint, "s3.", 3) == 0 || strncmp(endpoint, "s3-", 3) == 0) &&
           strstr(endpoint, ".amazonaws.com") != NULL && strchr(endpoint, ':') == NULL &&
           strstr(endpoint, "dualstack") == NULL && strstr(endpoint, "vpce") == NULL;
}

static enum alx_code parse_endpoint(struct s3_place *place, const char *text, struct alx_error *err)
{
    const char *host = strstr(text, "://"), *port;
    size_t bytes;

    if (strchr(text, '@') != NULL) { /* the endpoint appears in errors and logs */
        return alx_fail(err, ALX_INVALID_ARGUMENT, "%s: an endpoint has no user and no password",
                        place->dialect->endpoint);
    }
    if (host != NULL) {
        place->tls = strncmp(text, "https://", 8) == 0;
        if (!place->tls && strncmp(text, "http://", 7) != 0) {
            return alx_fail(err, ALX_INVALID_ARGUMENT,
                            "%s=%.200s: write http://HOST:PORT or https://HOST:PORT",
                            place->endpoint_source, text);
        }
    }
    host = host != NULL ? host + 3 : text;
    bytes = strcspn(host, "/");
    if (bytes == 0 || host[bytes + strspn(host + bytes, "/")] != '\0') {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "%s=%.200s: an endpoint is a host and perhaps a port, without a path",
                        place->endpoint_source, text);
    }
    region_of_host(host, place->region);
    if (place->dialect->aws && is_regional(host)) {
        return ALX_OK;
    }
    port = place->tls ? ":443" : ":80"; /* the default port is not sent in Host */
    if (bytes > strlen(port) && strncmp(host + bytes - strlen(port), port, strlen(port)) == 0) {
        bytes -= strlen(port);
    }
    /* Alibaba serves its S3 API under an "s3." host. */
    if (asprintf(&place->endpoint, "%s%.*s", strncmp(host, "oss-", 4) == 0 ? "s3." : "", (int)bytes,
                 host) < 0) {
        place->endpoint = NULL;
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    return ALX_OK;
}

/* Return the configured endpoint, or NULL. */
static const char *find_endpoint(struct s3_place *place, const struct conf *conf)
{
    const char *property = place->dialect->endpoint;
    const char *endpoint = property != NULL ? conf_string(conf, property) : NULL;

    if (endpoint != NULL && endpoint[0] != '\0') {
        place->endpoint_source = property;
        return endpoint;
    }
    place->endpoint_source =
        place->dialect->aws ? s3_endpoint_variable("AWS_ENDPOINT_URL_S3") : NULL;
    return place->endpoint_source != NULL ? getenv(place->endpoint_source) : NULL;
}

static void choose_region(struct s3_place *place, const struct conf *conf)
{
    const char *names[] = {
        place->dialect->aws ? CONF_ALLUXIO_UNDERFS_S3_ENDPOINT_REGION : NULL,
        place->dialect->region,
    };

    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        const char *region = names[i] != NULL ? conf_string(conf, names[i]) : NULL;

        if (region != NULL && region[0] != '\0') {
            (void)snprintf(place->region, sizeof(place->region), "%s", region);
            return;
        }
    }
    if (place->region[0] == '\0' &&
        !(place->dialect->aws && s3_region_of_environment(place->region, sizeof(place->region)))) {
        (void)snprintf(place->region, sizeof(place->region), "%s",
                       strcmp(place->dialect->scheme, "gs") == 0 ? "auto" : "us-east-1");
    }
}

/* Return true for path-style addressing, which self-hosted servers usually need. */
static bool wants_path_style(const struct s3_place *place, const struct conf *conf)
{
    if (conf_is_set(conf, CONF_ALLUXIO_UNDERFS_S3_DISABLE_DNS_BUCKETS)) {
        return conf_bool(conf, CONF_ALLUXIO_UNDERFS_S3_DISABLE_DNS_BUCKETS);
    }
    /* no certificate matches a dotted bucket */
    return (place->endpoint != NULL && before_cloud(place->endpoint) == 0) ||
           (place->tls && strchr(place->bucket, '.') != NULL);
}

enum alx_code s3_place_init(struct s3_place *place, const char *scheme, const char *root,
                            const struct conf *conf, struct alx_error *err)
{
    const struct s3_dialect *dialect = dialects;
    const char *endpoint;
    enum alx_code code;

    while (strcmp(dialect->scheme, scheme) != 0) {
        dialect++; /* the registry passes only these schemes */
    }
    *place = (struct s3_place){.dialect = dialect};
    (void)pthread_mutex_init(&place->lock, NULL); /* cannot fail with default attributes */
    endpoint = find_endpoint(place, conf);
    /* Unless configured, use TLS for known providers only. Alluxio defaults to plain HTTP even for
     * Amazon. */
    place->tls = conf_is_set(conf, CONF_ALLUXIO_UNDERFS_S3_SECURE_HTTP_ENABLED)
                     ? conf_bool(conf, CONF_ALLUXIO_UNDERFS_S3_SECURE_HTTP_ENABLED)
                     : endpoint == NULL || before_cloud(endpoint) > 0;
    code =
        parse_root(place, root,
                   strcmp(scheme, "cos") == 0 ? conf_string(conf, CONF_FS_COS_APP_ID) : NULL, err);
    if (code == ALX_OK && endpoint != NULL) {
        code = parse_endpoint(place, endpoint, err);
    }
    if (code == ALX_OK) {
        choose_region(place, conf);
        place->path_style = wants_path_style(place, conf);
    }
    if (code == ALX_OK && place->endpoint == NULL && dialect->host == NULL) {
        code = alx_fail(err, ALX_INVALID_ARGUMENT, "set %s", dialect->endpoint);
    }
    if (code != ALX_OK) {
        s3_place_deinit(place);
    }
    return code;
}

void s3_place_deinit(struct s3_place *place)
{
    free(place->bucket);
    free(place->prefix);
    free(place->endpoint);
    (void)pthread_mutex_destroy(&place->lock);
    *place = (struct s3_place){0};
}

bool s3_place_locate(struct s3_place *place, const char *key, struct buf *out_host,
                     struct buf *out_path, char out_region[S3_REGION_BYTES])
{
    const char *host = place->endpoint != NULL ? place->endpoint : place->dialect->host;
    size_t before = place->endpoint != NULL ? strlen(host) : strcspn(host, "*");
    bool ok;

    (void)pthread_mutex_lock(&place->lock);
    memcpy(out_region, place->region, S3_REGION_BYTES);
    (void)pthread_mutex_unlock(&place->lock);
    ok = (place->path_style || buf_printf(out_host, "%s.", place->bucket)) &&
         buf_append(out_host, host, before) &&
         (host[before] == '\0' ||
          buf_printf(out_host, "%s%s%s", out_region, host + before + 1,
                     place->dialect->aws && strncmp(out_region, "cn-", 3) == 0 ? ".cn" : ""));
    ok = ok && buf_append(out_path, "/", 1) &&
         (!place->path_style || (http_escape(out_path, place->bucket, "") &&
                                 (key == NULL || buf_append(out_path, "/", 1))));
    return ok && (key == NULL || http_escape(out_path, key, "/")) && buf_text(out_host) != NULL &&
           buf_text(out_path) != NULL;
}

bool s3_place_set_region(struct s3_place *place, const char *region)
{
    bool changed;

    (void)pthread_mutex_lock(&place->lock);
    changed =
        region[0] != '\0' && strlen(region) < S3_REGION_BYTES && strcmp(region, place->region) != 0;
    if (changed) {
        (void)snprintf(place->region, sizeof(place->region), "%s", region);
    }
    (void)pthread_mutex_unlock(&place->lock);
    return changed;
}
