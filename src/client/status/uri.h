/* What a user writes for a path: "/data", or "alluxio://host:19998/data". */
#ifndef ALX_CLIENT_URI_H
#define ALX_CLIENT_URI_H

#include "common/base/path.h"
#include "common/conf/conf.h"

/* path_normalize(), for the configured cluster alone. The authority of a URI is never connected to;
 * one that names a master that is not configured here fails with INVALID_ARGUMENT, unless
 * alluxio.user.skip.authority.check: what was meant for another cluster must not change this one.
 * @out: PATH_BUFFER_BYTES. */
ALX_MUST_USE enum alx_code uri_path(const struct conf *conf, const char *text, char *out,
                                    struct alx_error *err);

#endif
