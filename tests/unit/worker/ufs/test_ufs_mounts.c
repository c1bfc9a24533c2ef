#include "support.h"

#include <sys/stat.h>

#include "worker/ufs/ufs_mounts.h"

static bool master_unavailable;

static enum alx_code look_up_mount(void *context, int64_t mount_id, struct mount_info *out,
                                   struct alx_error *err)
{
    (void)mount_id;
    if (master_unavailable) {
        return alx_fail(err, ALX_UNAVAILABLE, "no master");
    }
    *out = (struct mount_info){.uri = strdup(context)};
    return ALX_OK;
}

static void a_mount_is_known_before_its_ufs_is_reachable(void **state)
{
    struct place place;
    struct mounts *mounts;
    struct mount *mount, *again;
    struct ufs *ufs;
    struct alx_error err = {0};
    char root[PATH_MAX];

    (void)state;
    place_make(&place);
    (void)snprintf(root, sizeof(root), "%s/ufs", place.root);
    assert_ok(
        mounts_new(look_up_mount, root, &(struct mounts_limits){1, UINT32_MAX}, &mounts, TEST_ERR));
    assert_ok(mount_get(mounts, 1, &mount, TEST_ERR));
    assert_ptr_equal(mount_find(mounts, 1), mount);
    /* The next lookup queries the master again, because the mount may have changed. */
    assert_int_equal(mount_open_ufs(mount, &ufs, &err), ALX_UNAVAILABLE);
    assert_null(mount_find(mounts, 1));
    assert_ok(mount_get(mounts, 1, &again, TEST_ERR));
    assert_ptr_equal(again, mount);
    assert_int_equal(mkdir(root, 0755), 0);
    assert_ok(mount_open_ufs(mount, &ufs, TEST_ERR));
    assert_ptr_equal(mount_find(mounts, 1), mount);
    mounts_close(mounts);
    mounts_free(mounts);
    place_remove(&place);
}

static void the_master_may_change_a_mount(void **state)
{
    struct mounts *mounts;
    struct mount *old, *mount;
    char root[16] = "/tmp";

    (void)state;
    assert_ok(mounts_new(look_up_mount, root, &(struct mounts_limits){1, 0}, &mounts, TEST_ERR));
    assert_ok(mount_get(mounts, 1, &old, TEST_ERR));
    assert_null(mount_find(mounts, 1));
    assert_ok(mount_get(mounts, 1, &mount, TEST_ERR));
    assert_ptr_equal(mount, old);
    master_unavailable = true;
    (void)snprintf(root, sizeof(root), "/var/tmp");
    assert_ok(mount_get(mounts, 1, &mount, TEST_ERR));
    assert_ptr_equal(mount, old);
    master_unavailable = false;
    assert_ok(mount_get(mounts, 1, &mount, TEST_ERR));
    assert_ptr_not_equal(mount, old);
    mounts_close(mounts);
    mounts_free(mounts);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_mount_is_known_before_its_ufs_is_reachable),
        cmocka_unit_test(the_master_may_change_a_mount),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
