#include "common/base/path.h"

#include <string.h>

static const char alluxio_scheme[] = "alluxio:";

/* Return what follows the "alluxio:" scheme and authority, or @text if it has no such scheme. */
static const char *skip_scheme(const char *text)
{
    if (strncmp(text, alluxio_scheme, sizeof(alluxio_scheme) - 1) != 0) {
        return text;
    }
    text += sizeof(alluxio_scheme) - 1;
    if (strncmp(text, "//", 2) == 0) {
        text += 2;
        text += strcspn(text, "/");
    }
    return *text == '\0' ? "/" : text;
}

enum alx_code path_normalize(const char *text, char *out, struct alx_error *err)
{
    const char *at = skip_scheme(text);
    size_t used = 0, bytes;
    const char *name;

    if (*at != '/') {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "Path \"%s\" is invalid.", text);
    }
    while ((name = path_next(&at, &bytes)) != NULL) {
        if ((bytes == 1 && name[0] == '.') || (bytes == 2 && name[0] == '.' && name[1] == '.')) {
            return alx_fail(err, ALX_INVALID_ARGUMENT,
                            "Path \"%s\" is invalid: it has a component \".\" or \"..\".", text);
        }
        if (bytes > LIMIT_NAME_BYTES) {
            return alx_fail_posix(err, ALX_INVALID_ARGUMENT, ENAMETOOLONG,
                                  "Path is invalid: a name has %zu bytes, the limit is %u", bytes,
                                  LIMIT_NAME_BYTES);
        }
        if (used + 1 + bytes > LIMIT_PATH_BYTES) {
            return alx_fail_posix(err, ALX_INVALID_ARGUMENT, ENAMETOOLONG,
                                  "Path is invalid: it is longer than %u bytes", LIMIT_PATH_BYTES);
        }
        out[used++] = '/';
        memcpy(out + used, name, bytes);
        used += bytes;
    }
    if (used == 0) {
        out[used++] = '/';
    }
    out[used] = '\0';
    return ALX_OK;
}

const char *path_next(const char **cursor, size_t *out_bytes)
{
    const char *name = *cursor + strspn(*cursor, "/");
    size_t bytes = strcspn(name, "/");

    *cursor = name + bytes;
    *out_bytes = bytes;
    return bytes == 0 ? NULL : name;
}

const char *path_name(const char *path)
{
    const char *slash = strrchr(path, '/');

    return slash != NULL ? slash + 1 : path;
}

void path_parent(const char *path, char *out)
{
    const char *slash = strrchr(path, '/');
    size_t bytes = slash == NULL || slash == path ? 1 : (size_t)(slash - path);

    memmove(out, path, bytes);
    out[bytes] = '\0';
}

bool path_join(const char *dir, const char *name, char *out)
{
    size_t dir_bytes = strcmp(dir, "/") == 0 ? 0 : strlen(dir);
    size_t name_bytes = strlen(name);

    if (dir_bytes + 1 + name_bytes > LIMIT_PATH_BYTES) {
        return false;
    }
    memmove(out, dir, dir_bytes);
    out[dir_bytes] = '/';
    memcpy(out + dir_bytes + 1, name, name_bytes + 1);
    return true;
}

bool path_has_prefix(const char *path, const char *prefix)
{
    size_t bytes = strlen(prefix);

    if (bytes == 1) {
        return true; /* the root */
    }
    return strncmp(path, prefix, bytes) == 0 && (path[bytes] == '/' || path[bytes] == '\0');
}

int path_compare_walk(const char *left, const char *right)
{
    while (*left != '\0' && *left == *right) {
        left++;
        right++;
    }
    if (*left == '\0' || *right == '\0') {
        return (*left != '\0') - (*right != '\0');
    }
    /* A name that ends here comes before a longer one. */
    return (*left == '/' ? 0 : (unsigned char)*left) - (*right == '/' ? 0 : (unsigned char)*right);
}

unsigned path_depth(const char *path)
{
    unsigned depth = 0;
    size_t bytes;

    while (path_next(&path, &bytes) != NULL) {
        depth++;
    }
    return depth;
}
