#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <cmocka.h>

#include "master/access/acl.h"

#define OWNER ALLUXIO__GRPC__FILE__PACL_ENTRY_TYPE__Owner
#define NAMED_USER ALLUXIO__GRPC__FILE__PACL_ENTRY_TYPE__NamedUser
#define OWNING_GROUP ALLUXIO__GRPC__FILE__PACL_ENTRY_TYPE__OwningGroup
#define NAMED_GROUP ALLUXIO__GRPC__FILE__PACL_ENTRY_TYPE__NamedGroup
#define MASK ALLUXIO__GRPC__FILE__PACL_ENTRY_TYPE__Mask
#define OTHER ALLUXIO__GRPC__FILE__PACL_ENTRY_TYPE__Other

#define REPLACE ALLUXIO__GRPC__FILE__SET_ACL_ACTION__REPLACE
#define MODIFY ALLUXIO__GRPC__FILE__SET_ACL_ACTION__MODIFY
#define REMOVE ALLUXIO__GRPC__FILE__SET_ACL_ACTION__REMOVE
#define REMOVE_ALL ALLUXIO__GRPC__FILE__SET_ACL_ACTION__REMOVE_ALL
#define REMOVE_DEFAULT ALLUXIO__GRPC__FILE__SET_ACL_ACTION__REMOVE_DEFAULT

struct world {
    struct arena *arena;
    struct acl acl;
};

/* Apply a request with one entry. @letters is a subset of "rwx". */
static enum alx_code change(struct world *world, Alluxio__Grpc__File__SetAclAction action,
                            Alluxio__Grpc__File__PAclEntryType type, const char *subject,
                            const char *letters, bool is_default)
{
    Alluxio__Grpc__File__PAclEntry entry = ALLUXIO__GRPC__FILE__PACL_ENTRY__INIT;
    Alluxio__Grpc__File__PAclEntry *entries[] = {&entry};
    Alluxio__Grpc__File__PAclAction actions[3];
    struct alx_error err;

    entry.has_type = 1;
    entry.type = type;
    entry.subject = (char *)subject;
    entry.has_isdefault = 1;
    entry.isdefault = is_default;
    for (const char *letter = letters; *letter != '\0'; letter++) {
        actions[entry.n_actions++] =
            (Alluxio__Grpc__File__PAclAction)(strchr("rwx", *letter) - "rwx");
    }
    entry.actions = actions;
    return acl_change(&world->acl, true, action, entries, 1, world->arena, &err);
}

static int actions_of(const struct acl *acl, bool defaults, uint32_t type, const char *subject)
{
    Alluxd__Journal__AclEntry **entries = defaults ? acl->defaults : acl->entries;
    size_t count = defaults ? acl->default_count : acl->count;

    for (size_t i = 0; i < count; i++) {
        const char *name = entries[i]->subject == NULL ? "" : entries[i]->subject;

        if (entries[i]->type == type && strcmp(name, subject) == 0) {
            return (int)entries[i]->actions;
        }
    }
    return -1;
}

static int set_up(void **state)
{
    static struct world world;

    world = (struct world){.arena = arena_new(8u << 20), .acl = {.mode = 0755}};
    *state = &world;
    return 0;
}

static int tear_down(void **state)
{
    struct world *world = *state;

    arena_free(world->arena);
    return 0;
}

static void base_entries_are_the_mode(void **state)
{
    struct world *world = *state;

    assert_int_equal(change(world, MODIFY, OWNER, "", "r", false), ALX_OK);
    assert_int_equal(change(world, MODIFY, OWNING_GROUP, "", "", false), ALX_OK);
    assert_int_equal(change(world, MODIFY, OTHER, "", "rwx", false), ALX_OK);
    assert_int_equal(world->acl.mode, 0407);
    assert_int_equal(world->acl.count, 0);
}

static void a_named_entry_adds_a_mask_that_covers_all_groups(void **state)
{
    struct world *world = *state;

    assert_int_equal(change(world, MODIFY, NAMED_USER, "alice", "w", false), ALX_OK);
    assert_int_equal(actions_of(&world->acl, false, NAMED_USER, "alice"), 2);
    assert_int_equal(actions_of(&world->acl, false, MASK, ""), 7); /* the group's r-x, plus w */
    assert_int_equal(change(world, MODIFY, MASK, "", "r", false), ALX_OK);
    assert_int_equal(actions_of(&world->acl, false, MASK, ""), 4);
    assert_int_equal(change(world, MODIFY, NAMED_GROUP, "lab", "x", false), ALX_OK);
    assert_int_equal(actions_of(&world->acl, false, MASK, ""), 7);
    assert_int_equal(world->acl.mode, 0755);
}

static void removing_the_last_named_entry_removes_the_mask(void **state)
{
    struct world *world = *state;

    assert_int_equal(change(world, MODIFY, NAMED_USER, "alice", "w", false), ALX_OK);
    assert_int_equal(change(world, REMOVE, MASK, "", "", false), ALX_INVALID_ARGUMENT);
    assert_int_equal(change(world, REMOVE, OWNER, "", "", false), ALX_INVALID_ARGUMENT);
    assert_int_equal(change(world, REMOVE, NAMED_USER, "nobody", "", false), ALX_OK);
    assert_int_equal(world->acl.count, 2);
    assert_int_equal(change(world, REMOVE, NAMED_USER, "alice", "", false), ALX_OK);
    assert_int_equal(world->acl.count, 0);
}

static void replacing_needs_all_base_entries(void **state)
{
    struct world *world = *state;

    assert_int_equal(change(world, REPLACE, OWNER, "", "rwx", false), ALX_UNKNOWN);
    assert_int_equal(world->acl.mode, 0755);
}

static void a_default_acl_begins_with_the_base_entries(void **state)
{
    struct world *world = *state;

    assert_int_equal(change(world, MODIFY, NAMED_USER, "alice", "r", true), ALX_OK);
    assert_int_equal(world->acl.count, 0);
    assert_int_equal(world->acl.default_count, 5);
    assert_int_equal(actions_of(&world->acl, true, OWNER, ""), 7);
    assert_int_equal(actions_of(&world->acl, true, OTHER, ""), 5);
    assert_int_equal(actions_of(&world->acl, true, MASK, ""), 5);
    assert_int_equal(change(world, REMOVE_DEFAULT, OWNER, "", "", false), ALX_OK);
    assert_int_equal(world->acl.default_count, 0);
}

static void remove_all_leaves_the_mode(void **state)
{
    struct world *world = *state;

    assert_int_equal(change(world, MODIFY, NAMED_USER, "alice", "r", false), ALX_OK);
    assert_int_equal(change(world, MODIFY, NAMED_USER, "alice", "r", true), ALX_OK);
    assert_int_equal(change(world, REMOVE_ALL, OWNER, "", "", false), ALX_OK);
    assert_int_equal(world->acl.count + world->acl.default_count, 0);
    assert_int_equal(world->acl.mode, 0755);
}

static void invalid_entries_are_rejected(void **state)
{
    struct world *world = *state;
    struct alx_error err;
    Alluxio__Grpc__File__PAclEntry entry = ALLUXIO__GRPC__FILE__PACL_ENTRY__INIT;
    Alluxio__Grpc__File__PAclEntry *entries[] = {&entry};

    assert_int_equal(change(world, MODIFY, NAMED_USER, "", "r", false), ALX_INVALID_ARGUMENT);
    entry.has_isdefault = entry.isdefault = 1; /* a default entry on a file */
    assert_int_equal(acl_change(&world->acl, false, MODIFY, entries, 1, world->arena, &err),
                     ALX_INVALID_ARGUMENT);
    entry.isdefault = 0;
    entry.type = (Alluxio__Grpc__File__PAclEntryType)77;
    assert_int_equal(acl_change(&world->acl, true, MODIFY, entries, 1, world->arena, &err),
                     ALX_INVALID_ARGUMENT);
}

/* Alluxio's `cp --preserve` sends the entries back in this form. */
static void base_entries_may_have_a_subject(void **state)
{
    struct world *world = *state;

    assert_int_equal(change(world, MODIFY, OWNER, "alice", "r", false), ALX_OK);
    assert_int_equal(change(world, MODIFY, OWNING_GROUP, "lab", "", false), ALX_OK);
    assert_int_equal(world->acl.mode, 0405);
    assert_int_equal(world->acl.count, 0);
}

/* Add entries until one does not fit. The existing entries are kept. */
static void an_acl_takes_entries_up_to_its_limit(void **state)
{
    struct world *world = *state;
    enum alx_code code = ALX_OK;
    unsigned added = 0;

    while (code == ALX_OK) {
        struct arena *old = world->arena;
        char name[16];

        world->arena = arena_new(8u << 20);
        (void)snprintf(name, sizeof(name), "u%u", added);
        code = change(world, MODIFY, NAMED_USER, name, "r", false);
        for (size_t i = 0; i < world->acl.count; i++) { /* copy out of the old arena */
            Alluxd__Journal__AclEntry *entry = world->acl.entries[i];
            Alluxd__Journal__AclEntry *copy = arena_alloc(world->arena, sizeof(*copy));

            *copy = *entry;
            copy->subject =
                entry->subject == NULL ? NULL : arena_strdup(world->arena, entry->subject);
            world->acl.entries[i] = copy;
        }
        if (code == ALX_OK) {
            arena_free(old);
            added++;
        } else {
            arena_free(world->arena);
            world->arena = old;
        }
        assert_in_range(added, 0, 2000);
    }
    assert_int_equal(code, ALX_RESOURCE_EXHAUSTED);
    assert_in_range(added, 1000, 1024);
}

int main(void)
{
#define T(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        T(base_entries_are_the_mode),
        T(a_named_entry_adds_a_mask_that_covers_all_groups),
        T(removing_the_last_named_entry_removes_the_mask),
        T(replacing_needs_all_base_entries),
        T(a_default_acl_begins_with_the_base_entries),
        T(remove_all_leaves_the_mode),
        T(invalid_entries_are_rejected),
        T(base_entries_may_have_a_subject),
        T(an_acl_takes_entries_up_to_its_limit),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
