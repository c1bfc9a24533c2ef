/* URIs are compared as text, component by component. One that a driver or a server could read in
 * another way ("..", "%2e", "//") is refused instead of normalised. */
#include "master/access/mount_policy.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/path.h"
#include "common/ufs/ufs.h"

#define PREFIXES CONF_ALLUXD_MASTER_MOUNT_ALLOWED_PREFIXES

/* An allowlist, so that a new option is for superusers until it is added here. Endpoints, regions
 * and proxies decide where credentials are sent; keyrings and configuration files are read with the
 * servers' privileges; user names select another of the site's identities. */
static const char *const user_options[] = {
    CONF_S3A_ACCESSKEYID,
    CONF_S3A_SECRETKEY,
    CONF_FS_OSS_ACCESSKEYID,
    CONF_FS_OSS_ACCESSKEYSECRET,
    CONF_FS_COS_ACCESS_KEY,
    CONF_FS_COS_SECRET_KEY,
    CONF_FS_OBS_ACCESSKEY,
    CONF_FS_OBS_SECRETKEY,
    CONF_FS_GCS_ACCESSKEYID,
    CONF_FS_GCS_SECRETACCESSKEY,
    CONF_ALLUXD_UNDERFS_HDFS_TOKEN,
    CONF_ALLUXIO_UNDERFS_S3_DEFAULT_MODE,
    CONF_ALLUXIO_UNDERFS_GCS_DEFAULT_MODE,
    CONF_ALLUXIO_UNDERFS_S3_DIRECTORY_SUFFIX,
    CONF_ALLUXIO_UNDERFS_GCS_DIRECTORY_SUFFIX,
};

/* Returns the path of a local URI, and any other URI unchanged. */
static const char *strip_file_scheme(const char *uri)
{
    return strncmp(uri, "file:///", 8) == 0 ? uri + 7 : uri;
}

/* Returns true for "/path" and "scheme://[authority][/path]" with at least one of the two parts. */
static bool is_normalised(const char *uri)
{
    const char *authority = uri[0] == '/' ? NULL : strstr(uri, "://");
    const char *at = authority == NULL ? uri : authority + 3 + strcspn(authority + 3, "/");

    if (uri[0] != '/' && (authority == NULL || authority[3] == '\0' ||
                          strpbrk(uri, "%?#;\\") != NULL || ufs_capabilities_of_uri(uri) == NULL)) {
        return false;
    }
    while (at[0] == '/' && at[1] != '\0') {
        size_t bytes = strcspn(++at, "/");

        if (bytes <= 2 && strspn(at, ".") == bytes) { /* "", "." or ".." */
            return false;
        }
        at += bytes;
    }
    return true;
}

/* Returns what follows the longest listed prefix in @uri, "" or "/a/b"; NULL if none matches. */
static const char *find_rest(const struct conf *conf, const char *uri)
{
    size_t count;
    const char *const *prefixes = conf_list(conf, PREFIXES, &count);
    const char *rest = NULL;

    for (size_t i = 0; i < count; i++) {
        const char *prefix = strip_file_scheme(prefixes[i]);
        size_t bytes = strlen(prefix);

        bytes -= bytes > 0 && prefix[bytes - 1] == '/';
        if (is_normalised(prefix) && strncmp(prefix, uri, bytes) == 0 &&
            (uri[bytes] == '\0' || uri[bytes] == '/') && (rest == NULL || uri + bytes > rest)) {
            rest = uri + bytes;
        }
    }
    return rest;
}

enum alx_code mount_policy_check_conf(const struct conf *conf, struct alx_error *err)
{
    size_t count;
    const char *const *prefixes = conf_list(conf, PREFIXES, &count);

    for (size_t i = 0; i < count; i++) {
        if (!is_normalised(strip_file_scheme(prefixes[i]))) {
            return alx_fail(err, ALX_INVALID_ARGUMENT,
                            "%s: \"%.200s\" is not a prefix such as /data/teams or s3://bucket/a",
                            PREFIXES, prefixes[i]);
        }
    }
    return ALX_OK;
}

enum alx_code mount_policy_check_uri(const struct conf *conf, const char *uri,
                                     struct alx_error *err)
{
    const char *plain = strip_file_scheme(uri), *rest = find_rest(conf, plain);

    if (rest == NULL) {
        return alx_fail(err, ALX_PERMISSION_DENIED,
                        "Permission denied: only superusers may mount, update or unmount a URI "
                        "outside %s",
                        PREFIXES);
    }
    if (!is_normalised(plain)) {
        return alx_fail(err, ALX_PERMISSION_DENIED,
                        "Permission denied: only superusers may use a URI with an empty, \".\" or "
                        "\"..\" component, or one of %% ? # ; \\");
    }
    /* libcephfs follows symbolic links in the path that it mounts. */
    if (strcmp(ufs_type_of_uri(uri), "cephfs") == 0 && rest[strspn(rest, "/")] != '\0') {
        return alx_fail(err, ALX_PERMISSION_DENIED,
                        "Permission denied: a CephFS directory must itself be listed in %s",
                        PREFIXES);
    }
    return ALX_OK;
}

enum alx_code mount_policy_check_option(const char *key, const char *value, struct alx_error *err)
{
    const struct conf_property *row = conf_property_find(key); /* resolves aliases */

    if (strstr(value, "${") != NULL) { /* it would expand to a site property, secrets included */
        return alx_fail(err, ALX_PERMISSION_DENIED,
                        "Permission denied: only superusers may use ${...} in the option %.100s",
                        key);
    }
    for (size_t i = 0; row != NULL && i < sizeof(user_options) / sizeof(user_options[0]); i++) {
        if (strcmp(row->name, user_options[i]) == 0) {
            return ALX_OK;
        }
    }
    return alx_fail(err, ALX_PERMISSION_DENIED,
                    "Permission denied: mounts with the option %.100s are for superusers", key);
}

/* The local driver resolves the path of its root on every call. A check for links at mount time
 * therefore holds only if no user can replace a component afterwards. */
enum alx_code mount_policy_check_links(const struct conf *conf, const char *uri,
                                       struct alx_error *err)
{
    const char *path = strip_file_scheme(uri);
    enum alx_code code = mount_policy_check_uri(conf, uri, err);
    char parent[PATH_BUFFER_BYTES], child[PATH_BUFFER_BYTES];
    struct stat status;

    if (code != ALX_OK || path[0] != '/') {
        return code;
    }
    for (const char *at = find_rest(conf, path); *at != '\0';) {
        (void)snprintf(parent, sizeof(parent), "%.*s", at == path ? 1 : (int)(at - path), path);
        at += 1 + strcspn(at + 1, "/");
        (void)snprintf(child, sizeof(child), "%.*s", (int)(at - path), path);
        if (stat(parent, &status) != 0) {
            return alx_from_errno(err, errno, "%.200s", parent);
        }
        if ((status.st_uid != 0 && status.st_uid != geteuid()) || (status.st_mode & 022) != 0) {
            return alx_fail(err, ALX_PERMISSION_DENIED,
                            "Permission denied: users can replace the entries of %.200s, so only "
                            "superusers may mount them",
                            parent);
        }
        if (lstat(child, &status) != 0) {
            return alx_from_errno(err, errno, "%.200s", child);
        }
        if (S_ISLNK(status.st_mode)) {
            return alx_fail(err, ALX_PERMISSION_DENIED,
                            "Permission denied: %.200s is a symbolic link", child);
        }
    }
    return ALX_OK;
}
