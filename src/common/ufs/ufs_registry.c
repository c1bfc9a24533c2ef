/* The registry of drivers: URIs, their options, and opening and closing a UFS. */
#include "common/ufs/ufs.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/assert.h"
#include "common/base/list.h"
#include "common/base/trace.h"
#include "common/http/http.h"
#include "common/ufs/ufs_driver.h"

static const struct registry_entry {
    const char *scheme; /* "" : a plain path */
    const char *type;   /* Alluxio's name for it: see ufs_type_of_uri() */
    const struct ufs_driver *driver;
} registry[] = {
    {"", "local", &ufs_local_driver},      {"file", "local", &ufs_local_driver},
    {"s3", "s3", &ufs_s3_driver},          {"s3a", "s3", &ufs_s3_driver},
    {"s3n", "s3", &ufs_s3_driver},         {"oss", "oss", &ufs_s3_driver},
    {"cos", "cos", &ufs_s3_driver},        {"obs", "obs", &ufs_s3_driver},
    {"gs", "gcs", &ufs_s3_driver},         {"http", "web", &ufs_web_driver},
    {"https", "web", &ufs_web_driver},     {"hdfs", "hdfs", &ufs_hdfs_driver},
    {"webhdfs", "hdfs", &ufs_hdfs_driver}, {"swebhdfs", "hdfs", &ufs_hdfs_driver},
    {"httpfs", "hdfs", &ufs_hdfs_driver},  {"cephfs", "cephfs", &ufs_cephfs_driver},
};

#define REGISTRY_COUNT (sizeof(registry) / sizeof(registry[0]))
#define SCHEME_BYTES_MAX 32u

static const struct conf *site_conf;

void ufs_set_site(const struct conf *site)
{
    site_conf = site;
    ufs_meter_set_site(site);
}

enum alx_code ufs_configure(const struct ufs_option *options, size_t option_count,
                            struct conf **out_conf, struct alx_error *err)
{
    struct conf *conf = NULL;
    enum alx_code code = conf_derive(site_conf, &conf, err);

    for (size_t i = 0; i < option_count && code == ALX_OK; i++) {
        code = conf_set(conf, options[i].key, options[i].value, CONF_SOURCE_RUNTIME, err);
    }
    if (code != ALX_OK) {
        conf_free(conf);
        return code;
    }
    *out_conf = conf;
    return ALX_OK;
}

/* Split "s3://bucket/a" into "s3" and "bucket/a", "file:/a" into "file" and "/a", "/a" into "" and
 * "/a" (RFC 3986, 3.1). */
static const char *split_uri(const char *uri, char scheme[SCHEME_BYTES_MAX])
{
    size_t length = strcspn(uri, ":/");

    if (uri[length] != ':' || length >= SCHEME_BYTES_MAX) {
        scheme[0] = '\0';
        return uri;
    }
    memcpy(scheme, uri, length);
    scheme[length] = '\0';
    uri += length + 1;
    return strncmp(uri, "//", 2) == 0 ? uri + 2 : uri;
}

/* Return the registry entry for @uri, or NULL. *out_root is the root to pass to the driver. */
static const struct registry_entry *find_registry_entry(const char *uri, const char **out_root)
{
    char scheme[SCHEME_BYTES_MAX];

    *out_root = split_uri(uri, scheme);
    for (size_t i = 0; i < REGISTRY_COUNT; i++) {
        if (strcmp(registry[i].scheme, scheme) == 0) {
            return scheme[0] == '\0' && (*out_root)[0] != '/' ? NULL : &registry[i];
        }
    }
    return NULL;
}

const char *ufs_type_of_uri(const char *uri)
{
    const char *root;
    const struct registry_entry *entry = find_registry_entry(uri, &root);

    return entry == NULL ? "unknown" : entry->type;
}

const struct ufs_capabilities *ufs_capabilities_of_uri(const char *uri)
{
    const char *root;
    const struct registry_entry *entry = find_registry_entry(uri, &root);

    return entry == NULL ? NULL : &entry->driver->can;
}

static enum alx_code fail_unknown_scheme(const char *uri, struct alx_error *err)
{
    char known[512] = "";
    size_t used = 0;

    for (size_t i = 0; i < REGISTRY_COUNT; i++) {
        const char *scheme = registry[i].scheme;
        int n = scheme[0] == '\0' ? snprintf(known + used, sizeof(known) - used, "an absolute path")
                                  : snprintf(known + used, sizeof(known) - used, ", %s://", scheme);

        ALX_ASSERT(n > 0 && (size_t)n < sizeof(known) - used); /* the registry is static */
        used += (size_t)n;
    }
    return alx_fail(err, ALX_INVALID_ARGUMENT,
                    "no under file system for the URI \"%.200s\": use %s", uri, known);
}

enum alx_code ufs_check_uri(const char *uri, struct alx_error *err)
{
    const char *root;
    const struct registry_entry *entry = find_registry_entry(uri, &root);

    if (entry == NULL) {
        return fail_unknown_scheme(uri, err);
    }
    return entry->driver->check_root == NULL ? ALX_OK
                                             : entry->driver->check_root(entry->scheme, root, err);
}

enum alx_code ufs_open(const char *uri, const struct ufs_option *options, size_t option_count,
                       struct ufs **out_ufs, struct alx_error *err)
{
    const char *root;
    const struct registry_entry *entry = find_registry_entry(uri, &root);
    struct ufs *ufs = NULL;
    enum alx_code code;
    char *copy;

    if (entry == NULL) {
        return fail_unknown_scheme(uri, err);
    }
    copy = strdup(uri);
    if (copy == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "opening %.200s: out of memory", uri);
    }
    code = alx_blame_ufs(entry->driver->open(entry->scheme, root, options, option_count, &ufs, err),
                         err);
    if (code != ALX_OK) {
        free(copy);
        return code;
    }
    ufs->driver = entry->driver;
    ufs->uri = copy;
    *out_ufs = ufs;
    return ALX_OK;
}

void ufs_stop_all(void)
{
    http_stop_all();
}

void ufs_close(struct ufs *ufs)
{
    char *uri;

    if (ufs == NULL) {
        return;
    }
    uri = ufs->uri;
    ufs->driver->close(ufs);
    free(uri);
}

const char *ufs_uri(const struct ufs *ufs)
{
    return ufs->uri;
}

void ufs_remove_leftovers(struct ufs *ufs, uint32_t after_ms)
{
    ufs->leftovers_ms = after_ms;
}

const struct ufs_capabilities *ufs_capabilities(const struct ufs *ufs)
{
    return &ufs->driver->can;
}

bool ufs_full_path(const char *root_uri, const char *path, char *out, size_t out_bytes)
{
    size_t length = strlen(root_uri), path_bytes;

    /* Strip trailing slashes, but not those of "://". */
    while (length > 0 && root_uri[length - 1] == '/' &&
           !(length >= 3 && memcmp(root_uri + length - 3, "://", 3) == 0)) {
        length--;
    }
    if (length > LIMIT_PATH_BYTES) {
        return false;
    }
    if (strcmp(path, "/") == 0 && length > 0 && root_uri[length - 1] != '/') {
        path = ""; /* no trailing slash, unless the root is "/" */
    }
    path_bytes = strlen(path);
    if (length + path_bytes >= out_bytes) {
        return false;
    }
    memcpy(out, root_uri, length); /* avoid printf: this runs for every status and listed child */
    memcpy(out + length, path, path_bytes + 1);
    return true;
}
