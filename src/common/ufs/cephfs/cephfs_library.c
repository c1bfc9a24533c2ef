#include "common/ufs/cephfs/cephfs_library.h"

#include <dlfcn.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>

#define LIBRARY "libcephfs.so.2"

static struct cephfs_library library;
static char load_error[256]; /* "" once it is loaded */

static void *find_symbol(void *handle, const char *name)
{
    void *found = dlsym(handle, name);

    if (found == NULL && load_error[0] == '\0') {
        (void)snprintf(load_error, sizeof(load_error), "%s has no %s()", LIBRARY, name);
    }
    return found;
}

static void load_library(void)
{
    void *handle = dlopen(LIBRARY, RTLD_NOW | RTLD_LOCAL);

    if (handle == NULL) {
        (void)snprintf(load_error, sizeof(load_error), "%s", dlerror());
        return;
    }
    /* POSIX guarantees that a function pointer fits in a void pointer, but ISO C has no cast for
     * it. */
#define CEPHFS_FIND(result, name, parameters)                                                      \
    {                                                                                              \
        void *found = find_symbol(handle, "ceph_" #name);                                          \
        memcpy(&library.name, &found, sizeof(found));                                              \
    }
    CEPHFS_FUNCTIONS(CEPHFS_FIND)
#undef CEPHFS_FIND
}

enum alx_code cephfs_library_load(const struct cephfs_library **out_library, struct alx_error *err)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    (void)pthread_once(&once, load_library);
    if (load_error[0] != '\0') {
        return alx_fail(err, ALX_FAILED_PRECONDITION,
                        "a CephFS needs Ceph's client library on each master and worker: install "
                        "the package libcephfs2 (%s)",
                        load_error);
    }
    *out_library = &library;
    return ALX_OK;
}
