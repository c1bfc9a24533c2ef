#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "alluxio/file_system_master.pb-c.h"
#include "master/access/permission.h"

struct named_groups {
    uint64_t number;
    size_t count;
    const char *names[4];
};

_Static_assert(offsetof(struct named_groups, names) == offsetof(struct group_list, names),
               "must match the layout of group_list");

static const struct permission permission = {
    .enabled = true, .umask = 022, .superuser = "boss", .supergroup = "wheel"};

static const struct group_list *groups(struct named_groups *groups)
{
    return (const struct group_list *)(void *)groups;
}

static struct caller caller_of(const char *user, struct named_groups *list)
{
    struct caller caller;

    caller_init(&caller, &permission, user, groups(list));
    return caller;
}

static struct inode_view inode_of(const char *owner, const char *group, uint32_t mode)
{
    return (struct inode_view){.id = 1u << 24,
                               .parent_id = 1,
                               .name = "x",
                               .owner = owner,
                               .group = group,
                               .mode = mode,
                               .directory = true};
}

/* Only the bits of the caller's class apply: the owner gets nothing from the group bits. */
static void only_the_bits_of_the_callers_class_apply(void **state)
{
    struct named_groups in = {.count = 1, .names = {"staff"}},
                        out = {.count = 1, .names = {"others"}};
    struct caller owner = caller_of("alice", &in), member = caller_of("bob", &in);
    struct caller other = caller_of("carol", &out);
    struct inode_view inode = inode_of("alice", "staff", 0);

    (void)state;
    for (uint32_t mode = 0; mode < 0777; mode++) {
        inode.mode = mode;
        for (unsigned bits = 0; bits < 8; bits++) {
            assert_int_equal(permission_has(&owner, &inode, bits), ((mode >> 6) & bits) == bits);
            assert_int_equal(permission_has(&member, &inode, bits), ((mode >> 3) & bits) == bits);
            assert_int_equal(permission_has(&other, &inode, bits), (mode & bits) == bits);
        }
    }
}

static void superusers_have_all_permissions(void **state)
{
    struct named_groups none = {0}, wheel = {.count = 2, .names = {"a", "wheel"}};
    struct caller by_name = caller_of("boss", &none), by_group = caller_of("bob", &wheel);
    struct caller anonymous = caller_of("", &none); /* without authentication */
    struct inode_view inode = inode_of("alice", "staff", 0);

    (void)state;
    assert_true(permission_has(&by_name, &inode, 7));
    assert_true(permission_has(&by_group, &inode, 7));
    assert_true(permission_has(&anonymous, &inode, 7));
    assert_string_equal(anonymous.user, "boss");
}

static void disabled_permissions_deny_nothing(void **state)
{
    struct permission off = permission;
    struct named_groups none = {0};
    struct inode_view inode = inode_of("alice", "staff", 0);
    struct caller caller;

    (void)state;
    off.enabled = false;
    caller_init(&caller, &off, "eve", groups(&none));
    assert_true(permission_has(&caller, &inode, 7));
}

static void a_denial_names_user_access_path_and_inode(void **state)
{
    struct named_groups none = {0};
    struct caller caller = caller_of("eve", &none);
    struct inode_view inode = inode_of("alice", "staff", 0750);
    struct alx_error err;

    (void)state;
    assert_int_equal(permission_check(&caller, &inode, PERMISSION_WRITE, "/a/x", &err),
                     ALX_PERMISSION_DENIED);
    assert_string_equal(err.message,
                        "Permission denied: user=eve, access=-w-, path=/a/x: failed at x, inode "
                        "owner=alice, inode group=staff, inode mode=rwxr-x---");
}

static void the_group_of_new_inodes_is_the_primary_one_or_the_users_name(void **state)
{
    struct named_groups none = {0}, two = {.count = 2, .names = {"first", "second"}};
    struct caller with = caller_of("a", &two), without = caller_of("b", &none);

    (void)state;
    assert_string_equal(caller_group(&with), "first");
    assert_string_equal(caller_group(&without), "b");
}

/* --- Extended entries --- */

static uint8_t *pack_acl(struct inode_view *inode, Alluxd__Journal__AclEntry **entries,
                         size_t count)
{
    Alluxd__Journal__OptionalAttrs opt_attrs = ALLUXD__JOURNAL__OPTIONAL_ATTRS__INIT;

    opt_attrs.n_acl = count;
    opt_attrs.acl = entries;
    uint8_t *packed = malloc(alluxd__journal__optional_attrs__get_packed_size(&opt_attrs));
    inode->has_opt_attrs = true;
    inode->opt_attrs = packed;
    inode->opt_attrs_bytes = (uint32_t)alluxd__journal__optional_attrs__pack(&opt_attrs, packed);
    return packed;
}

static Alluxd__Journal__AclEntry entry_of(uint32_t type, const char *subject, uint32_t actions)
{
    Alluxd__Journal__AclEntry entry = ALLUXD__JOURNAL__ACL_ENTRY__INIT;

    entry.has_type = entry.has_actions = 1;
    entry.type = type;
    entry.subject = (char *)subject;
    entry.actions = actions;
    return entry;
}

static void named_entries_are_limited_by_the_mask(void **state)
{
    struct named_groups staff = {.count = 1, .names = {"staff"}},
                        lab = {.count = 1, .names = {"lab"}},
                        both = {.count = 2, .names = {"staff", "lab"}};
    struct named_groups none = {0};
    struct inode_view inode = inode_of("alice", "staff", 0740);
    Alluxd__Journal__AclEntry user =
        entry_of(ALLUXIO__GRPC__FILE__PACL_ENTRY_TYPE__NamedUser, "bob", 7);
    Alluxd__Journal__AclEntry group =
        entry_of(ALLUXIO__GRPC__FILE__PACL_ENTRY_TYPE__NamedGroup, "lab", 6);
    Alluxd__Journal__AclEntry mask = entry_of(ALLUXIO__GRPC__FILE__PACL_ENTRY_TYPE__Mask, NULL, 6);
    Alluxd__Journal__AclEntry *entries[] = {&user, &group, &mask};
    uint8_t *packed = pack_acl(&inode, entries, 3);
    struct caller bob = caller_of("bob", &both), member = caller_of("carol", &staff);
    struct caller researcher = caller_of("dave", &lab), two = caller_of("erin", &both);
    struct caller other = caller_of("eve", &none), owner = caller_of("alice", &none);

    (void)state;
    assert_true(permission_has(&bob, &inode, 6)); /* 7 masked to 6 */
    assert_false(permission_has(&bob, &inode, 1));
    assert_true(permission_has(&member, &inode, 4));
    assert_false(permission_has(&member, &inode, 2));
    assert_true(permission_has(&researcher, &inode, 6));
    assert_true(permission_has(&two, &inode, 6)); /* one matching group is enough */
    assert_false(permission_has(&other, &inode, 4));
    assert_true(permission_has(&owner, &inode, 7)); /* the mask does not apply to the owner */
    free(packed);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_the_bits_of_the_callers_class_apply),
        cmocka_unit_test(superusers_have_all_permissions),
        cmocka_unit_test(disabled_permissions_deny_nothing),
        cmocka_unit_test(a_denial_names_user_access_path_and_inode),
        cmocka_unit_test(the_group_of_new_inodes_is_the_primary_one_or_the_users_name),
        cmocka_unit_test(named_entries_are_limited_by_the_mask),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
