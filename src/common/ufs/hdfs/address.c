/* An hdfs:// URI names a name node by its RPC port, or a name service with several name nodes.
 * WebHDFS listens on another port of the same hosts, which only Hadoop's configuration gives. */
#include "common/ufs/hdfs/address.h"

#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/assert.h"
#include "common/base/chars.h"

#define HOST_BYTES 264u /* with a port */

struct scheme {
    const char *name;
    bool rpc; /* the URI's port is the RPC port */
    bool tls;
    const char *port; /* default port */
};

static const struct scheme schemes[] = {
    {"hdfs", .rpc = true, .port = "9870"},
    {"webhdfs", .port = "9870"},
    {"swebhdfs", .tls = true, .port = "9871"},
    {"httpfs", .port = "14000"},
};

static const struct scheme *scheme_of(const char *name)
{
    for (size_t i = 0; i < sizeof(schemes) / sizeof(schemes[0]); i++) {
        if (strcmp(schemes[i].name, name) == 0) {
            return &schemes[i];
        }
    }
    ALX_ASSERT(!"a scheme of the registry that is not in the table above");
    return &schemes[0];
}

/* Return the ":8020" of "nn1:8020" or "[::1]:8020", or the end of the string. */
static const char *port_of(const char *authority)
{
    const char *closing = strchr(authority, ']');

    authority = closing != NULL ? closing : authority;
    return authority + strcspn(authority, ":");
}

/* Return true if two RPC addresses such as "nn1:8020" are equal. The port defaults to 8020. */
static bool same_rpc_address(const char *wanted, const char *known)
{
    const char *a = port_of(wanted), *b = port_of(known);

    return a - wanted == b - known && strncasecmp(wanted, known, (size_t)(a - wanted)) == 0 &&
           strcmp(*a == '\0' ? ":8020" : a, *b == '\0' ? ":8020" : b) == 0;
}

struct finding {
    const struct hadoop_conf *hadoop;
    const struct scheme *scheme;
    struct hdfs_address *out;
    const char *web_key; /* dfs.namenode.http-address or https-address */
    const char *web_port;
    bool tls;
};

static void add_node(struct finding *finding, const char *host, size_t host_bytes, const char *port)
{
    struct hdfs_address *out = finding->out;

    if (out->node_count < HDFS_NODES_MAX && host_bytes < HOST_BYTES && strlen(port) < 8) {
        (void)snprintf(out->nodes[out->node_count++], HDFS_NODE_BYTES, "%s://%.*s:%s",
                       finding->tls ? "https" : "http", (int)host_bytes, host, port);
    }
}

/* Add the web address of name node @node (NULL: the only one) of @service. For a wildcard address,
 * use the host of the RPC address. */
static void add_configured(struct finding *finding, const char *service, const char *node)
{
    const char *web = hadoop_conf_get_of(finding->hadoop, finding->web_key, service, node);
    const char *rpc =
        hadoop_conf_get_of(finding->hadoop, "dfs.namenode.rpc-address", service, node);
    const char *port = web == NULL ? "" : port_of(web);
    const char *host = web == NULL || strncmp(web, "0.0.0.0:", 8) == 0 ? rpc : web;

    if (host != NULL) {
        add_node(finding, host, (size_t)(port_of(host) - host),
                 *port == ':' ? port + 1 : finding->web_port);
    }
}

/* Return true if @authority names @service or is, if @by_address, the RPC address of @node. */
static bool is_named(const struct finding *finding, const char *service, const char *node,
                     const char *authority, bool by_address)
{
    const char *rpc =
        hadoop_conf_get_of(finding->hadoop, "dfs.namenode.rpc-address", service, node);

    return by_address ? finding->scheme->rpc && rpc != NULL && same_rpc_address(authority, rpc)
                      : strcmp(service, authority) == 0;
}

/* Add each name node of @service that @authority names. */
static void add_nodes(struct finding *finding, const char *service, const char *authority,
                      bool by_address)
{
    const char *nodes = hadoop_conf_get_of(finding->hadoop, "dfs.ha.namenodes", service, NULL);
    char *copy = strdup(nodes == NULL ? "" : nodes), *rest = copy;

    if (nodes == NULL && is_named(finding, service, NULL, authority, by_address)) {
        add_configured(finding, service, NULL);
    }
    for (const char *node; rest != NULL && (node = strsep(&rest, ", \t\n")) != NULL;) {
        if (node[0] != '\0' && is_named(finding, service, node, authority, by_address)) {
            add_configured(finding, service, node);
        }
    }
    free(copy);
}

/* Match @authority against the name services, then against their name nodes. */
static void find_in_services(struct finding *finding, const char *authority)
{
    const char *services = hadoop_conf_get(finding->hadoop, "dfs.nameservices");

    for (size_t i = 0; i < 2 && services != NULL && finding->out->node_count == 0; i++) {
        char *copy = strdup(services), *rest = copy;

        for (const char *service; rest != NULL && (service = strsep(&rest, ", \t\n")) != NULL;) {
            if (service[0] != '\0') {
                add_nodes(finding, service, authority, i == 1);
            }
        }
        free(copy);
    }
}

/* Get "nn1:8020" from "nn1:8020/a" or from fs.defaultFS. Returns false if there is no host. */
static bool authority_of(const char *root, const struct hadoop_conf *hadoop, char out[HOST_BYTES])
{
    const char *other = hadoop == NULL ? NULL : hadoop_conf_get(hadoop, "fs.defaultFS");
    size_t bytes = strcspn(root, "/");

    if (bytes == 0 && other != NULL && strncmp(other, "hdfs://", 7) == 0) {
        return authority_of(other + 7, NULL, out);
    }
    if (bytes == 0 || bytes >= HOST_BYTES) {
        return false;
    }
    memcpy(out, root, bytes);
    out[bytes] = '\0';
    return port_of(out) != out;
}

static enum alx_code parse_root(const struct hdfs_uri *uri, struct hdfs_address *out,
                                struct alx_error *err)
{
    const char *root = uri->root + strcspn(uri->root, "/");
    size_t bytes = chars_trim_end(root, strlen(root), "/");

    if (bytes > LIMIT_PATH_BYTES) {
        return alx_fail_posix(err, ALX_INVALID_ARGUMENT, ENAMETOOLONG,
                              "the path of %s://%.100s... has %zu bytes, allowed are %u",
                              uri->scheme, uri->root, bytes, LIMIT_PATH_BYTES);
    }
    memcpy(out->root, root, bytes);
    out->root[bytes] = '\0';
    return ALX_OK;
}

/* Add a host that is not in the configuration, assuming that it serves WebHDFS too. */
static void add_unknown(struct finding *finding, const char *authority)
{
    const char *port = port_of(authority);
    const char *web = hadoop_conf_get(finding->hadoop, finding->web_key);
    size_t host_bytes = (size_t)(port - authority);

    if (finding->scheme->rpc) { /* the URI's port is not the web port */
        port = web == NULL ? "" : port_of(web);
        finding->out->guessed = web == NULL;
    }
    add_node(finding, authority, host_bytes, *port == ':' ? port + 1 : finding->web_port);
}

enum alx_code hdfs_address_find(const struct hdfs_uri *uri, const struct hadoop_conf *hadoop,
                                struct hdfs_address *out, struct alx_error *err)
{
    const struct scheme *scheme = scheme_of(uri->scheme);
    const char *policy = hadoop_conf_get(hadoop, "dfs.http.policy");
    bool tls = scheme->tls || (scheme->rpc && policy != NULL && strcmp(policy, "HTTPS_ONLY") == 0);
    struct finding finding = {
        .hadoop = hadoop,
        .scheme = scheme,
        .out = out,
        .web_key = tls ? "dfs.namenode.https-address" : "dfs.namenode.http-address",
        .web_port = scheme->rpc && tls ? "9871" : scheme->port,
        .tls = tls,
    };
    char authority[HOST_BYTES];

    out->node_count = 0;
    out->guessed = false;
    if (authority_of(uri->root, scheme->rpc ? hadoop : NULL, authority)) {
        find_in_services(&finding, authority);
        if (out->node_count == 0) {
            add_unknown(&finding, authority);
        }
    }
    if (out->node_count == 0) {
        return alx_fail(
            err, ALX_INVALID_ARGUMENT,
            "\"%s://%.200s\" names no host: use %s://NAMENODE/PATH, or the name service "
            "that is in hdfs-site.xml",
            uri->scheme, uri->root, uri->scheme);
    }
    return parse_root(uri, out, err);
}
