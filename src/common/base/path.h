/* Paths of the namespace: absolute, `/`-separated, no empty component, no `.` or `..`, no trailing
 * slash except the root itself. */
#ifndef ALX_BASE_PATH_H
#define ALX_BASE_PATH_H

#include <stdbool.h>
#include <stddef.h>

#include "common/base/limits.h"
#include "common/base/status.h"

#define PATH_BUFFER_BYTES (LIMIT_PATH_BYTES + 1)

/* Normalise a user's path or URI (`/a//b/`, `alluxio://host:19998/a`, `alluxio:///a`) into @out
 * (PATH_BUFFER_BYTES). INVALID_ARGUMENT: relative, another scheme, `.`/`..`, a NUL, a name or the
 * whole too long (posix ENAMETOOLONG). */
ALX_MUST_USE enum alx_code path_normalize(const char *text, char *out, struct alx_error *err);

/* The last component: "" for "/". Points into @path. */
const char *path_name(const char *path);
/* The parent's path into @out: "/" for "/a" and for "/". */
void path_parent(const char *path, char *out);
/* @dir + "/" + @name into @out; false when it does not fit in PATH_BUFFER_BYTES. */
ALX_MUST_USE bool path_join(const char *dir, const char *name, char *out);
/* True when @path is @prefix or lies below it. */
bool path_has_prefix(const char *path, const char *prefix);
/* Compare like strcmp(), in pre-order: a directory sorts before its contents, and siblings sort
 * bytewise. */
int path_compare_walk(const char *left, const char *right);
/* The next component of *cursor (which starts as the path): length in *out_bytes, NULL at the
 * end. */
const char *path_next(const char **cursor, size_t *out_bytes);
/* Number of components: 0 for "/". */
unsigned path_depth(const char *path);

#endif
