/* Names of temporary sibling files. */
#ifndef ALX_BASE_ASIDE_H
#define ALX_BASE_ASIDE_H

#include <stdbool.h>
#include <string.h>

/* A mount that rewrites a file writes the new version to ".PID-...alluxio-fuse", which replaces the
 * original once it is complete. */
#define ASIDE_REWRITTEN_SUFFIX ".alluxio-fuse"

static inline bool aside_is_rewritten(const char *name)
{
    size_t bytes = strlen(name), suffix_bytes = sizeof(ASIDE_REWRITTEN_SUFFIX) - 1;

    return name[0] == '.' && bytes > suffix_bytes &&
           strcmp(name + bytes - suffix_bytes, ASIDE_REWRITTEN_SUFFIX) == 0;
}

#endif
