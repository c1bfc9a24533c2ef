/* Check our libcephfs declarations against its header, if libcephfs-dev is installed. */
#define _FILE_OFFSET_BITS 64
#define ceph_statx our_statx
#include "common/ufs/cephfs/cephfs_library.h"
#undef ceph_statx

#include "ufs_fixture.h"

#if __has_include(<cephfs/libcephfs.h>)
#include <cephfs/libcephfs.h>

#define SAME_FUNCTION(result, name, parameters)                                                    \
    _Static_assert(__builtin_types_compatible_p(__typeof__(ceph_##name), result parameters),       \
                   "ceph_" #name);
CEPHFS_FUNCTIONS(SAME_FUNCTION)

#define SAME_MEMBER(name)                                                                          \
    _Static_assert(offsetof(struct ceph_statx, name) == offsetof(struct our_statx, name) &&        \
                       sizeof(((struct ceph_statx *)0)->name) ==                                   \
                           sizeof(((struct our_statx *)0)->name),                                  \
                   #name);
SAME_MEMBER(stx_nlink)
SAME_MEMBER(stx_uid)
SAME_MEMBER(stx_gid)
SAME_MEMBER(stx_mode)
SAME_MEMBER(stx_ino)
SAME_MEMBER(stx_size)
SAME_MEMBER(stx_ctime)
SAME_MEMBER(stx_mtime)
_Static_assert(sizeof(struct ceph_statx) == sizeof(struct our_statx), "struct ceph_statx");

_Static_assert(CEPHFS_WANT_STATUS == CEPH_STATX_BASIC_STATS &&
                   CEPHFS_SET_MODE == CEPH_SETATTR_MODE && CEPHFS_SET_UID == CEPH_SETATTR_UID &&
                   CEPHFS_SET_GID == CEPH_SETATTR_GID && CEPHFS_SET_MTIME == CEPH_SETATTR_MTIME &&
                   CEPHFS_SET_SIZE == CEPH_SETATTR_SIZE,
               "constants");
#endif

static void library_loads_or_error_names_its_package(void **state)
{
    const struct cephfs_library *library;
    struct alx_error err;

    (void)state;
    if (cephfs_library_load(&library, &err) == ALX_OK) {
        assert_non_null(library->ll_rename);
    } else {
        assert_int_equal(err.code, ALX_FAILED_PRECONDITION);
        assert_non_null(strstr(err.message, "libcephfs2"));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(library_loads_or_error_names_its_package),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
