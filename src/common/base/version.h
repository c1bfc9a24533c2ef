/* Versions: the output of --version, and the protocol number that peers must share. */
#ifndef ALX_BASE_VERSION_H
#define ALX_BASE_VERSION_H

#include <stdint.h>

#include "common/base/status.h"

/* The version of everything that Alluxd adds to Alluxio's protocol: proto/alluxd, our fields in
 * proto/alluxio, and common/net/cache_handle.h. Increment it with every change that a peer without
 * the change would misread. From 1 to 65535. */
#define PROTOCOL_VERSION 1u
#define PROTOCOL_MISMATCH_ERRNO EPROTONOSUPPORT

/* Fail with FAILED_PRECONDITION and a message that names both versions. @server is the server's
 * role, such as "master". */
enum alx_code protocol_fail_mismatch(struct alx_error *err, const char *server,
                                     uint32_t server_version, uint32_t caller_version);
/* Return true for that error, also after it has crossed a connection. A retry cannot succeed. */
bool protocol_is_mismatch(const struct alx_error *err);

/* Print Alluxd's version, the commit @revision unless it is "", PROTOCOL_VERSION, and the
 * compatible Alluxio version, as one line on standard output. */
void version_print(const char *program, const char *revision);
/* Return Alluxd's own version, such as "0.1.0". */
const char *version_release(void);

#endif
