#include "common/base/version.h"

#include <stdio.h>

void version_print(const char *program, const char *revision)
{
    printf("%s (Alluxd) %s%s%.12s, protocol %u, compatible with Alluxio %s\n", program,
           ALLUXD_RELEASE, revision[0] != '\0' ? ", commit " : "", revision, PROTOCOL_VERSION,
           ALLUXD_VERSION);
}

enum alx_code protocol_fail_mismatch(struct alx_error *err, const char *server,
                                     uint32_t server_version, uint32_t caller_version)
{
    return alx_fail_posix(err, ALX_FAILED_PRECONDITION, PROTOCOL_MISMATCH_ERRNO,
                          "the %s speaks Alluxd protocol %u, but its caller speaks protocol %u: "
                          "run the same version of Alluxd on all hosts",
                          server, server_version, caller_version);
}

bool protocol_is_mismatch(const struct alx_error *err)
{
    return err->code != ALX_OK && err->posix == PROTOCOL_MISMATCH_ERRNO;
}

const char *version_release(void)
{
    return ALLUXD_RELEASE;
}
