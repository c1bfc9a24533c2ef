#include "common/conf/masters.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum alx_code conf_parse_master(const char *key, const char *text, struct conf_master *out,
                                struct alx_error *err)
{
    const char *colon = strrchr(text, ':');
    char *end = NULL;
    unsigned long port = colon == NULL ? 0 : strtoul(colon + 1, &end, 10);
    size_t bytes = colon == NULL ? 0 : (size_t)(colon - text);

    if (bytes > 2 && text[0] == '[' && text[bytes - 1] == ']') {
        text++;
        bytes -= 2;
    }
    if (bytes == 0 || bytes >= sizeof(out->host) || *end != '\0' || port == 0 ||
        port > UINT16_MAX) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "%s: \"%s\" is not host:port", key, text);
    }
    (void)snprintf(out->host, sizeof(out->host), "%.*s", (int)bytes, text);
    out->port = (uint16_t)port;
    return ALX_OK;
}

static enum alx_code get_single_master(const struct conf *conf, struct conf_master *out,
                                       struct alx_error *err)
{
    const char *host = conf_string(conf, CONF_ALLUXIO_MASTER_HOSTNAME);

    if (host == NULL || host[0] == '\0' || strlen(host) >= sizeof(out->host)) {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "no master is configured: set alluxio.master.hostname");
    }
    (void)snprintf(out->host, sizeof(out->host), "%s", host);
    return ALX_OK;
}

enum alx_code conf_masters(const struct conf *conf, struct conf_master out[CONF_MASTERS_MAX],
                           size_t *out_count, struct alx_error *err)
{
    uint16_t rpc_port = (uint16_t)conf_int(conf, CONF_ALLUXIO_MASTER_RPC_PORT);
    const char *key = CONF_ALLUXIO_MASTER_RPC_ADDRESSES;
    size_t count = 0;
    const char *const *list = conf_list(conf, key, &count);
    bool own_ports = count > 0;
    enum alx_code code = ALX_OK;

    if (count == 0) {
        key = CONF_ALLUXIO_MASTER_EMBEDDED_JOURNAL_ADDRESSES;
        list = conf_list(conf, key, &count);
    }
    if (count > CONF_MASTERS_MAX) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "%s: more than %u masters", key,
                        CONF_MASTERS_MAX);
    }
    for (size_t i = 0; i < count && code == ALX_OK; i++) {
        code = conf_parse_master(key, list[i], &out[i], err);
        out[i].port = own_ports ? out[i].port : rpc_port;
    }
    if (count == 0) {
        code = get_single_master(conf, &out[0], err);
        out[0].port = rpc_port;
        count = 1;
    }
    *out_count = count;
    return code;
}
