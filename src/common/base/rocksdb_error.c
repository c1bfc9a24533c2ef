#include "common/base/rocksdb_error.h"

#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

void alx_remove_partial_options(const char *folder)
{
    DIR *directory = opendir(folder);
    const struct dirent *file;

    while (directory != NULL && (file = readdir(directory)) != NULL) {
        if (strncmp(file->d_name, "OPTIONS-", 8) == 0) {
            (void)unlinkat(dirfd(directory), file->d_name, 0); /* the next start retries */
        }
    }
    if (directory != NULL) {
        (void)closedir(directory); /* read-only */
    }
}

enum alx_code alx_from_rocksdb(struct alx_error *err, char *text, const char *format, ...)
{
    enum alx_code code = ALX_INTERNAL;
    char what[256];
    int posix = 0;
    va_list args;

    va_start(args, format);
    (void)vsnprintf(what, sizeof(what), format, args); /* may truncate */
    va_end(args);
    if (strstr(text, "Corruption") != NULL) {
        code = ALX_DATA_LOSS;
    } else if (strstr(text, "No space left") != NULL) {
        code = ALX_RESOURCE_EXHAUSTED;
        posix = ENOSPC;
    } else if (strstr(text, "IO error") != NULL) {
        code = ALX_UNAVAILABLE;
    }
    code = alx_fail_posix(err, code, posix, "%s: %s", what, text);
    free(text); /* same as rocksdb_free(), which this library does not link */
    return code;
}
