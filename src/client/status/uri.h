/* Parses user-supplied paths: "/data" or "alluxio://host:19998/data". */
#ifndef ALX_CLIENT_URI_H
#define ALX_CLIENT_URI_H

#include "common/base/path.h"
#include "common/conf/conf.h"

/* Like path_normalize(), but check the authority of a URI, so that a command for another cluster
 * cannot change this one. An unconfigured master is INVALID_ARGUMENT, unless
 * alluxio.user.skip.authority.check is set. The client never connects to the authority. @out has
 * PATH_BUFFER_BYTES. */
ALX_MUST_USE enum alx_code uri_path(const struct conf *conf, const char *text, char *out,
                                    struct alx_error *err);

#endif
