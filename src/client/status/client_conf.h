/* The bridge between the library's opaque struct alx_conf and a program's own struct conf.
 * For the programs of this tree; not installed. */
#ifndef ALX_CLIENT_CLIENT_CONF_H
#define ALX_CLIENT_CLIENT_CONF_H

#include "client/private_api.h"
#include "common/conf/conf.h"

/* @conf is borrowed until alx_conf_free() of the result, which leaves @conf alone. NULL when
 * memory runs out. */
struct alx_conf *alx_conf_wrap(struct conf *conf);

struct conf *alx_conf_unwrap(struct alx_conf *conf);

/* Check that alx_fs_open() would accept @conf, without connecting. INVALID_ARGUMENT names the
 * property. */
ALX_MUST_USE enum alx_code client_conf_check(const struct conf *conf, struct alx_error *err);

#endif
