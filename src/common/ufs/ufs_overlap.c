/* Schemes of the same UFS type are aliases. If the URI does not name the server, a property
 * does. */
#include "common/ufs/ufs_overlap.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "common/base/chars.h"
#include "common/conf/conf.h"
#include "common/ufs/ufs_driver.h"

#define SERVER_BYTES 512u

/* Other clouds need no entry: their bucket names are unique across endpoints. */
static const struct {
    const char *type, *key;
} servers[] = {
    {"s3", CONF_ALLUXIO_UNDERFS_S3_ENDPOINT},
    {"cephfs", CONF_ALLUXIO_UNDERFS_CEPHFS_MDS_NAMESPACE},
};

static const char *without_scheme(const char *uri)
{
    const char *colon = uri + strcspn(uri, ":/");

    return *colon != ':' ? uri : strncmp(colon, "://", 3) == 0 ? colon + 3 : colon + 1;
}

static bool is_at_or_above(const char *upper, const char *lower)
{
    size_t bytes = chars_trim_end(upper, strlen(upper), "/");

    return strncmp(upper, lower, bytes) == 0 && (lower[bytes] == '\0' || lower[bytes] == '/');
}

static void strip_suffix(char *text, const char *end)
{
    size_t bytes = strlen(text), end_bytes = strlen(end);

    if (bytes >= end_bytes && strcmp(text + bytes - end_bytes, end) == 0) {
        text[bytes - end_bytes] = '\0';
    }
}

/* Get the server named by property @key; "" for the default, which includes all Amazon endpoints.
 * Returns false if the options are invalid. */
static bool find_server(const struct ufs_location *place, const char *key, char out[SERVER_BYTES])
{
    struct conf *conf = NULL;
    struct alx_error ignored; /* ufs_open() will report it */
    const char *text, *host;

    if (ufs_configure(place->options, place->option_count, &conf, &ignored) != ALX_OK) {
        return false;
    }
    text = conf_string(conf, key);
    text = text == NULL || strstr(text, ".amazonaws.com") != NULL ? "" : text;
    host = strstr(text, "://");
    host = host != NULL ? host + 3 : text;
    (void)snprintf(out, SERVER_BYTES, "%.*s", (int)strcspn(host, "/"), host);
    strip_suffix(out, ":80");
    strip_suffix(out, ":443");
    conf_free(conf);
    return true;
}

bool ufs_locations_overlap(const struct ufs_location *one, const struct ufs_location *other)
{
    const char *type = ufs_type_of_uri(one->uri);
    const char *root = without_scheme(one->uri), *other_root = without_scheme(other->uri);
    char server[SERVER_BYTES], other_server[SERVER_BYTES];

    if (strcmp(type, ufs_type_of_uri(other->uri)) != 0 ||
        (!is_at_or_above(root, other_root) && !is_at_or_above(other_root, root))) {
        return false;
    }
    for (size_t i = 0; i < sizeof(servers) / sizeof(servers[0]); i++) {
        if (strcmp(servers[i].type, type) == 0 && find_server(one, servers[i].key, server) &&
            find_server(other, servers[i].key, other_server) &&
            strcasecmp(server, other_server) != 0) {
            return false;
        }
    }
    return true;
}
