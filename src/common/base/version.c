#include "common/base/version.h"

#include <stdio.h>

void version_print(const char *program, const char *revision)
{
    printf("%s (Alluxd) %s%s%.12s, compatible with Alluxio %s\n", program, ALLUXD_RELEASE,
           revision[0] != '\0' ? ", commit " : "", revision, ALLUXD_VERSION);
}
