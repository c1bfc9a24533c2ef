/* Master addresses, as used by clients, workers and other masters. In order of preference:
 * alluxio.master.rpc.addresses, the hosts of alluxio.master.embedded.journal.addresses with the RPC
 * port, the single master. */
#ifndef ALX_CONF_MASTERS_H
#define ALX_CONF_MASTERS_H

#include "common/conf/conf.h"

#define CONF_MASTERS_MAX 64u

struct conf_master {
    char host[256];
    uint16_t port;
};
/* Parse "host:port" or "[v6]:port". Otherwise fails with INVALID_ARGUMENT, naming @key. */
ALX_MUST_USE enum alx_code conf_parse_master(const char *key, const char *text,
                                             struct conf_master *out, struct alx_error *err);
/* At least one. INVALID_ARGUMENT: none is configured, there are too many, or one is not host:port.
 */
ALX_MUST_USE enum alx_code conf_masters(const struct conf *conf,
                                        struct conf_master out[CONF_MASTERS_MAX], size_t *out_count,
                                        struct alx_error *err);

#endif
