/* The commands for attributes, mounts, metadata sync, keys and links, and retried commands. */
#include "commands_fixture.h"

/* ---------------------------------------------------------------- attributes */

static void attributes_change_one_by_one(void **state)
{
    uint64_t id = finished_file(INODE_ROOT_ID, "f", 5, -1);
    Alluxd__Journal__SetAttributes set = ALLUXD__JOURNAL__SET_ATTRIBUTES__INIT;
    struct arena *arena = arena_new(1u << 20);
    const Alluxd__Journal__OptionalAttrs *opt_attrs;
    struct inode_view view;

    (void)state;
    set.owner = (char *)(uintptr_t) "bob";
    set.has_mode = 1;
    set.mode = 0600;
    set.has_pinned = set.pinned = 1;
    set.has_ttl_ms = 1;
    set.ttl_ms = 60000;
    set.has_replication_min = 1;
    set.replication_min = 2;
    assert_int_equal(try_set(ns, id, &set), ALX_OK);
    view = view_of(ns, id);
    assert_string_equal(view.owner, "bob");
    assert_string_equal(view.group, "staff");
    assert_int_equal(view.mode, 0600);
    assert_true(view.pinned && view.has_opt_attrs && view.has_ttl && view.has_replication);
    opt_attrs = namespace_opt_attrs(&view, arena);
    assert_int_equal(opt_attrs->ttl_ms, 60000);
    assert_int_equal(opt_attrs->ttl_start_ms, FIXTURE_WALL_MS);
    assert_int_equal(opt_attrs->replication_min, 2);
    assert_int_equal(opt_attrs->replication_max, -1);
    assert_int_equal(namespace_set_count(ns, NAMESPACE_PINNED), 1);
    assert_int_equal(namespace_set_count(ns, NAMESPACE_TTL), 1);
    assert_int_equal(namespace_set_count(ns, NAMESPACE_REPLICATION), 1);
    check_copy();
    alluxd__journal__set_attributes__init(&set);
    set.has_ttl_ms = set.has_replication_min = set.has_pinned = 1;
    set.ttl_ms = -1;
    assert_int_equal(try_set(ns, id, &set), ALX_OK);
    view = view_of(ns, id);
    assert_false(view.has_opt_attrs || view.has_ttl || view.has_replication || view.pinned);
    assert_int_equal(view.mode, 0600);
    assert_int_equal(namespace_set_count(ns, NAMESPACE_TTL), 0);
    alluxd__journal__set_attributes__init(&set);
    set.has_replication_min = set.has_replication_max = 1;
    set.replication_min = 3;
    set.replication_max = 2;
    assert_int_equal(try_set(ns, id, &set), ALX_INVALID_ARGUMENT);
    assert_int_equal(try_set(ns, id + 16777216, &set), ALX_NOT_FOUND);
    arena_free(arena);
}

static void reading_only_moves_the_access_time_forward(void **state)
{
    uint64_t id = finished_file(INODE_ROOT_ID, "f", 5, -1);
    Alluxd__Journal__SetAttributes set = ALLUXD__JOURNAL__SET_ATTRIBUTES__INIT;
    int64_t wall_ns = FIXTURE_WALL_MS * 1000000ll;

    (void)state;
    set.has_access_ms = set.has_was_read = set.was_read = 1;
    set.access_ms = 7;
    assert_int_equal(try_set(ns, id, &set), ALX_OK);
    assert_int_equal(view_of(ns, id).access_ns, wall_ns);
    set.access_ms = FIXTURE_WALL_MS + 1;
    assert_int_equal(try_set(ns, id, &set), ALX_OK);
    assert_int_equal(view_of(ns, id).access_ns, wall_ns + 1000000);
    set.was_read = 0; /* a user may set any time */
    set.access_ms = -7;
    set.has_access_rest_ns = 1;
    set.access_rest_ns = 1;
    assert_int_equal(try_set(ns, id, &set), ALX_OK);
    assert_int_equal(view_of(ns, id).access_ns, -6999999);
    assert_int_equal(view_of(ns, id).modification_ns, wall_ns);
}

static void set_at(uint64_t id, Alluxd__Journal__SetAttributes *set, int64_t wall_ms)
{
    Alluxd__Journal__Command command = ALLUXD__JOURNAL__COMMAND__INIT;

    command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_SET_ATTRIBUTES;
    command.has_wall_ms = 1;
    command.wall_ms = wall_ms;
    command.set_attributes = set;
    set->n_ids = 1;
    set->ids = &id;
    assert_int_equal(fixture_apply(ns, &command), ALX_OK);
}

static void only_user_changes_update_the_change_time(void **state)
{
    uint64_t id = finished_file(INODE_ROOT_ID, "f", 5, -1);
    Alluxd__Journal__SetAttributes mode = ALLUXD__JOURNAL__SET_ATTRIBUTES__INIT;
    Alluxd__Journal__SetAttributes time = ALLUXD__JOURNAL__SET_ATTRIBUTES__INIT;
    Alluxd__Journal__SetAttributes internal = ALLUXD__JOURNAL__SET_ATTRIBUTES__INIT;

    (void)state;
    mode.has_mode = 1;
    mode.mode = 04711;
    set_at(id, &mode, FIXTURE_WALL_MS + 10);
    assert_int_equal(view_of(ns, id).mode, 04711);
    assert_int_equal(view_of(ns, id).change_ns / 1000000, FIXTURE_WALL_MS + 10);
    time.has_modification_ms = 1;
    time.modification_ms = -1;
    set_at(id, &time, FIXTURE_WALL_MS + 20);
    assert_int_equal(view_of(ns, id).modification_ns, -1000000);
    assert_int_equal(view_of(ns, id).change_ns / 1000000, FIXTURE_WALL_MS + 20);
    internal.has_pinned = internal.pinned = 1;
    set_at(id, &internal, FIXTURE_WALL_MS + 30);
    assert_int_equal(view_of(ns, id).change_ns / 1000000, FIXTURE_WALL_MS + 20);
}

static size_t xattrs_of(uint64_t id, char *out, size_t out_bytes)
{
    struct arena *arena = arena_new(1u << 20);
    struct inode_view view = view_of(ns, id);
    const Alluxd__Journal__OptionalAttrs *opt_attrs = namespace_opt_attrs(&view, arena);
    size_t count = opt_attrs->n_xattrs;

    out[0] = '\0';
    for (size_t i = 0; i < count; i++) {
        size_t used = strlen(out);

        (void)snprintf(out + used, out_bytes - used, "%s=%.*s ", opt_attrs->xattrs[i]->name,
                       (int)opt_attrs->xattrs[i]->value.len,
                       (const char *)opt_attrs->xattrs[i]->value.data);
    }
    arena_free(arena);
    return count;
}

static void xattrs_union_preserve_truncate_and_remove(void **state)
{
    uint64_t id = finished_file(INODE_ROOT_ID, "f", 5, -1);
    Alluxd__Journal__SetAttributes set = ALLUXD__JOURNAL__SET_ATTRIBUTES__INIT;
    Alluxd__Journal__Xattr a = ALLUXD__JOURNAL__XATTR__INIT;
    Alluxd__Journal__Xattr b = ALLUXD__JOURNAL__XATTR__INIT;
    Alluxd__Journal__Xattr *both[] = {&a, &b};
    char *gone[] = {(char *)(uintptr_t) "a"};
    char text[256];
    static uint8_t big[LIMIT_XATTR_BYTES + 1];

    (void)state;
    a.name = (char *)(uintptr_t) "a";
    b.name = (char *)(uintptr_t) "b";
    a.has_value = b.has_value = 1;
    a.value = (ProtobufCBinaryData){.len = 1, .data = (uint8_t *)(uintptr_t) "1"};
    b.value = (ProtobufCBinaryData){.len = 1, .data = (uint8_t *)(uintptr_t) "2"};
    set.n_set_xattrs = 2;
    set.set_xattrs = both;
    assert_int_equal(try_set(ns, id, &set), ALX_OK);
    (void)xattrs_of(id, text, sizeof(text));
    assert_string_equal(text, "a=1 b=2 ");
    a.value.data = (uint8_t *)(uintptr_t) "9";
    set.n_set_xattrs = 1;
    set.has_preserve_xattrs = set.preserve_xattrs = 1;
    assert_int_equal(try_set(ns, id, &set), ALX_OK);
    (void)xattrs_of(id, text, sizeof(text));
    assert_string_equal(text, "a=1 b=2 ");
    set.preserve_xattrs = 0;
    assert_int_equal(try_set(ns, id, &set), ALX_OK);
    (void)xattrs_of(id, text, sizeof(text));
    assert_string_equal(text, "a=9 b=2 ");
    set.has_truncate_xattrs = set.truncate_xattrs = 1;
    assert_int_equal(try_set(ns, id, &set), ALX_OK);
    (void)xattrs_of(id, text, sizeof(text));
    assert_string_equal(text, "a=9 ");
    alluxd__journal__set_attributes__init(&set);
    set.n_remove_xattrs = 1;
    set.remove_xattrs = gone;
    assert_int_equal(try_set(ns, id, &set), ALX_OK);
    assert_false(view_of(ns, id).has_opt_attrs);
    /* At the limit, and one past it. */
    alluxd__journal__set_attributes__init(&set);
    set.n_set_xattrs = 1;
    set.set_xattrs = both;
    a.value = (ProtobufCBinaryData){.len = LIMIT_XATTR_BYTES, .data = big};
    assert_int_equal(try_set(ns, id, &set), ALX_OK);
    assert_true(view_of(ns, id).opt_attrs_bytes > LIMIT_XATTR_BYTES);
    check_copy();
    a.value.len++;
    assert_int_equal(try_set(ns, id, &set), ALX_INVALID_ARGUMENT);
}

static void a_persist_that_comes_too_late_is_aborted(void **state)
{
    uint64_t id =
        finished_file(INODE_ROOT_ID, "f", 5, ALLUXD__JOURNAL__PERSISTENCE__TO_BE_PERSISTED);
    Alluxd__Journal__SetAttributes set = ALLUXD__JOURNAL__SET_ATTRIBUTES__INIT;

    (void)state;
    set.has_persistence = 1;
    set.persistence = ALLUXD__JOURNAL__PERSISTENCE__PERSISTED;
    set.expect_path = (char *)(uintptr_t) "/other";
    assert_int_equal(try_set(ns, id, &set), ALX_ABORTED);
    set.expect_path = (char *)(uintptr_t) "/f";
    assert_int_equal(try_set(ns, id, &set), ALX_OK);
    assert_int_equal(view_of(ns, id).persistence, INODE_PERSISTED);
    assert_int_equal(namespace_set_count(ns, NAMESPACE_TO_BE_PERSISTED), 0);
    assert_int_equal(try_set(ns, id, &set), ALX_ABORTED);
}

/* ---------------------------------------------------------------- mounts */

static const char *option_value = "value";

static enum alx_code try_mount(int64_t mount_id, uint64_t parent_id, const char *path,
                               const char *name)
{
    Alluxd__Journal__Command command = ALLUXD__JOURNAL__COMMAND__INIT;
    Alluxd__Journal__Mount mount = ALLUXD__JOURNAL__MOUNT__INIT;
    Alluxd__Journal__MountInfo info = ALLUXD__JOURNAL__MOUNT_INFO__INIT;
    Alluxd__Journal__MountOption option = ALLUXD__JOURNAL__MOUNT_OPTION__INIT;
    Alluxd__Journal__MountOption *mount_options[] = {&option};
    Alluxd__Journal__CreateInodes create;
    Alluxd__Journal__NewInode inode;
    Alluxd__Journal__NewInode *inodes[] = {&inode};

    (void)create_command(&create, inodes, 1, parent_id);
    new_inode_init(&inode, ns, name, true);
    option.key = (char *)(uintptr_t) "key";
    option.value = (char *)(uintptr_t)option_value;
    info.has_mount_id = info.has_read_only = info.read_only = 1;
    info.mount_id = mount_id;
    info.path = (char *)(uintptr_t)path;
    info.ufs_uri = (char *)(uintptr_t) "/data";
    info.n_options = 1;
    info.options = mount_options;
    mount.mount = &info;
    mount.create = &create;
    command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_MOUNT;
    command.mount = &mount;
    return fixture_apply(ns, &command);
}

static enum alx_code try_unmount(int64_t mount_id)
{
    Alluxd__Journal__Command command = ALLUXD__JOURNAL__COMMAND__INIT;
    Alluxd__Journal__Unmount unmount = ALLUXD__JOURNAL__UNMOUNT__INIT;

    unmount.has_mount_id = 1;
    unmount.mount_id = mount_id;
    command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_UNMOUNT;
    command.unmount = &unmount;
    return fixture_apply(ns, &command);
}

static void mounts_nest_and_cover_by_the_longest_prefix(void **state)
{
    struct mount_view mount;
    struct namespace_lookup lookup;
    const char *rest;
    uint64_t m;

    (void)state;
    assert_int_equal(try_mount(7, INODE_ROOT_ID, "/m", "m"), ALX_OK);
    m = fixture_result.id;
    assert_int_equal(try_mount(7, INODE_ROOT_ID, "/n", "n"), ALX_ABORTED);
    assert_int_equal(try_mount(8, INODE_ROOT_ID, "/m", "m"), ALX_ALREADY_EXISTS);
    assert_int_equal(try_mount(8, m, "/m/deep", "deep"), ALX_OK);
    assert_int_equal(try_mount(9, m, "/other/x", "x"), ALX_ABORTED);
    assert_int_equal(try_mount(9, INODE_ROOT_ID, "/m.x", "m.x"), ALX_OK);
    namespace_rdlock(ns);
    assert_true(namespace_mount_of(ns, "/m/deep/a/b", &mount, &rest));
    assert_int_equal(mount.id, 8);
    assert_string_equal(rest, "/a/b");
    assert_true(namespace_mount_of(ns, "/m/deeper", &mount, &rest));
    assert_int_equal(mount.id, 7);
    assert_string_equal(rest, "/deeper");
    assert_true(namespace_mount_of(ns, "/m", &mount, &rest));
    assert_int_equal(mount.id, 7);
    assert_string_equal(rest, "/");
    assert_true(namespace_mount_of(ns, "/m.y", &mount, &rest));
    assert_int_equal(mount.id, 1);
    assert_string_equal(rest, "/m.y");
    assert_true(namespace_mount_of(ns, "/", &mount, &rest));
    assert_string_equal(rest, "/");
    namespace_lookup(ns, "/m/deep/nothing/here", NULL, NULL, &lookup);
    assert_false(lookup.found);
    assert_int_equal(lookup.mount.id, 8);
    assert_string_equal(lookup.missing, "nothing/here");
    assert_int_equal(lookup.depth, 2);
    assert_true(namespace_mount(ns, 7, &mount));
    assert_true(mount.read_only && !mount.shared);
    assert_string_equal(mount.info->options[0]->value, "value");
    assert_false(namespace_mount(ns, 99, &mount));
    assert_int_equal(namespace_mount_count(ns), 4);
    assert_true(namespace_has_mount_below(ns, "/m"));
    assert_false(namespace_has_mount_below(ns, "/m/deep"));
    namespace_rdunlock(ns);
    check_copy();
}

static void a_mount_option_of_any_length_is_loaded_again(void **state)
{
    static char text[1u << 20];

    (void)state;
    memset(text, 'v', sizeof(text) - 1);
    option_value = text;
    assert_int_equal(try_mount(7, INODE_ROOT_ID, "/m", "m"), ALX_OK);
    option_value = "value";
    check_copy();
}

static void mount_points_cannot_be_deleted_or_renamed(void **state)
{
    uint64_t dir = make_directory(ns, INODE_ROOT_ID, "d");
    uint64_t point;

    (void)state;
    assert_int_equal(try_mount(7, dir, "/d/m", "m"), ALX_OK);
    point = fixture_result.id;
    assert_true(view_of(ns, point).mount_point);
    assert_int_equal(try_delete(ns, point, true), ALX_INVALID_ARGUMENT);
    assert_int_equal(fixture_error.posix, EBUSY);
    assert_int_equal(try_delete(ns, dir, true), ALX_INVALID_ARGUMENT);
    assert_int_equal(try_rename(ns, dir, INODE_ROOT_ID, "e", false), ALX_INVALID_ARGUMENT);
    assert_int_equal(try_rename(ns, point, INODE_ROOT_ID, "e", false), ALX_INVALID_ARGUMENT);
    (void)finished_file(point, "f", 3, -1);
    assert_int_equal(try_unmount(1), ALX_INVALID_ARGUMENT);
    assert_int_equal(try_unmount(5), ALX_NOT_FOUND);
    assert_int_equal(try_unmount(7), ALX_OK);
    assert_int_equal(gone_count, 1);
    assert_int_equal(id_of_path(ns, "/d/m"), 0);
    assert_int_equal(try_delete(ns, dir, true), ALX_OK);
    check_copy();
}

static void a_mount_with_others_below_is_not_unmounted(void **state)
{
    (void)state;
    assert_int_equal(try_mount(7, INODE_ROOT_ID, "/m", "m"), ALX_OK);
    assert_int_equal(try_mount(8, fixture_result.id, "/m/n", "n"), ALX_OK);
    assert_int_equal(try_unmount(7), ALX_INVALID_ARGUMENT);
    assert_int_equal(try_unmount(8), ALX_OK);
    assert_int_equal(try_unmount(7), ALX_OK);
}

static void updating_a_mount_replaces_its_options(void **state)
{
    Alluxd__Journal__Command command = ALLUXD__JOURNAL__COMMAND__INIT;
    Alluxd__Journal__UpdateMount update = ALLUXD__JOURNAL__UPDATE_MOUNT__INIT;
    Alluxd__Journal__MountInfo info = ALLUXD__JOURNAL__MOUNT_INFO__INIT;
    struct mount_view mount;
    uint64_t version;

    (void)state;
    assert_int_equal(try_mount(7, INODE_ROOT_ID, "/m", "m"), ALX_OK);
    version = namespace_keys_version(ns);
    update.has_mount_id = info.has_mount_id = info.has_shared = info.shared = 1;
    update.mount_id = 7;
    update.mount = &info;
    info.mount_id = 70;
    command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_UPDATE_MOUNT;
    command.update_mount = &update;
    assert_int_equal(fixture_apply(ns, &command), ALX_OK);
    namespace_rdlock(ns);
    assert_false(namespace_mount(ns, 7, &mount));
    assert_true(namespace_mount(ns, 70, &mount));
    assert_string_equal(mount.path, "/m");
    assert_string_equal(mount.ufs_uri, "/data");
    assert_true(mount.shared && !mount.read_only);
    assert_int_equal(mount.info->n_options, 0);
    assert_true(namespace_keys_version(ns) > version);
    namespace_rdunlock(ns);
    assert_int_equal(fixture_apply(ns, &command), ALX_NOT_FOUND);
    check_copy();
}

/* ---------------------------------------------------------------- sync, keys, operations */

static void a_sync_replaces_changed_files_and_skips_unpersisted_ones(void **state)
{
    uint64_t a = finished_file(INODE_ROOT_ID, "a", 5, ALLUXD__JOURNAL__PERSISTENCE__PERSISTED);
    uint64_t b = finished_file(INODE_ROOT_ID, "b", 5, -1); /* not persisted: stays */
    Alluxd__Journal__Command command = ALLUXD__JOURNAL__COMMAND__INIT;
    Alluxd__Journal__UpdateFromUfs update = ALLUXD__JOURNAL__UPDATE_FROM_UFS__INIT;
    Alluxd__Journal__UfsChange changes[2];
    Alluxd__Journal__UfsChange *both[] = {&changes[0], &changes[1]};
    Alluxd__Journal__Delete deletes[2];
    Alluxd__Journal__CreateInodes creates[2];
    Alluxd__Journal__NewInode wire[2];
    Alluxd__Journal__NewInode *inodes[] = {&wire[0], &wire[1]};

    (void)state;
    for (unsigned i = 0; i < 2; i++) {
        alluxd__journal__ufs_change__init(&changes[i]);
        alluxd__journal__delete__init(&deletes[i]);
        (void)create_command(&creates[i], &inodes[i], 1, INODE_ROOT_ID);
        creates[i].has_load = creates[i].load = 1;
        new_inode_init(&wire[i], ns, i == 0 ? "a" : "b", false);
        wire[i].has_completed = wire[i].completed = wire[i].has_length_bytes = 1;
        wire[i].length_bytes = 77;
        deletes[i].has_id = deletes[i].has_parent_id = 1;
        deletes[i].has_unload = deletes[i].unload = 1;
        deletes[i].id = i == 0 ? a : b;
        deletes[i].parent_id = INODE_ROOT_ID;
        deletes[i].name = wire[i].name;
        changes[i].delete_ = &deletes[i];
        changes[i].create = &creates[i];
    }
    update.n_changes = 2;
    update.changes = both;
    command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_UPDATE_FROM_UFS;
    command.update_from_ufs = &update;
    assert_int_equal(fixture_apply(ns, &command), ALX_OK);
    assert_int_equal(fixture_result.count, 1);
    assert_int_not_equal(id_of_path(ns, "/a"), a);
    assert_int_equal(view_of(ns, id_of_path(ns, "/a")).length_bytes, 77);
    assert_int_equal(id_of_path(ns, "/b"), b);
    assert_int_equal(gone_count, 1);
    check_copy();
}

static enum alx_code try_key(const char *space, const char *key, const char *value, bool clear)
{
    Alluxd__Journal__Command command = ALLUXD__JOURNAL__COMMAND__INIT;
    Alluxd__Journal__SetKeys set = ALLUXD__JOURNAL__SET_KEYS__INIT;
    Alluxd__Journal__KeyValue wire = ALLUXD__JOURNAL__KEY_VALUE__INIT;
    Alluxd__Journal__KeyValue *keys[] = {&wire};

    wire.space = (char *)(uintptr_t)space;
    wire.key = (char *)(uintptr_t)key;
    wire.value = (char *)(uintptr_t)value;
    set.n_keys = 1;
    set.keys = keys;
    set.has_clear_space = set.clear_space = clear;
    command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_SET_KEYS;
    command.set_keys = &set;
    return fixture_apply(ns, &command);
}

static void count_key(void *context, const char *space, const char *key, const char *value)
{
    (void)space;
    (void)key;
    (void)value;
    ++*(unsigned *)context;
}

static void keys_are_set_read_removed_and_cleared(void **state)
{
    unsigned count = 0;

    (void)state;
    assert_int_equal(try_key("conf", "b", "2", false), ALX_OK);
    assert_int_equal(try_key("conf", "a", "1", false), ALX_OK);
    assert_int_equal(try_key("conf", "a", "3", false), ALX_OK);
    assert_int_equal(try_key("pathconf:/x", "a", "4", false), ALX_OK);
    assert_int_equal(try_key("pathconf:/y", "a", "5", false), ALX_OK);
    assert_string_equal(namespace_key(ns, "conf", "a"), "3");
    assert_null(namespace_key(ns, "conf", "c"));
    namespace_keys(ns, "pathconf:", count_key, &count);
    assert_int_equal(count, 2);
    check_copy();
    assert_int_equal(try_key("conf", "a", NULL, false), ALX_OK);
    assert_null(namespace_key(ns, "conf", "a"));
    assert_int_equal(try_key("pathconf:/x", NULL, NULL, true), ALX_OK);
    assert_null(namespace_key(ns, "pathconf:/x", "a"));
    assert_string_equal(namespace_key(ns, "pathconf:/y", "a"), "5");
    assert_int_equal(try_key(NULL, "a", "1", false), ALX_INVALID_ARGUMENT);
}

static void keys_can_be_removed_when_there_are_too_many(void **state)
{
    static Alluxd__Journal__KeyValue many[LIMIT_KEYS], *keys[LIMIT_KEYS];
    static char names[LIMIT_KEYS][8];
    Alluxd__Journal__Command command = ALLUXD__JOURNAL__COMMAND__INIT;
    Alluxd__Journal__SetKeys set = ALLUXD__JOURNAL__SET_KEYS__INIT;

    (void)state;
    for (unsigned i = 0; i < LIMIT_KEYS; i++) {
        (void)snprintf(names[i], sizeof(names[i]), "%05u", i);
        alluxd__journal__key_value__init(&many[i]);
        many[i].space = (char *)(uintptr_t) "many";
        many[i].key = many[i].value = names[i];
        keys[i] = &many[i];
    }
    set.n_keys = LIMIT_KEYS;
    set.keys = keys;
    command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_SET_KEYS;
    command.set_keys = &set;
    assert_int_equal(fixture_apply(ns, &command), ALX_OK);
    assert_int_equal(try_key("conf", "a", "1", false), ALX_RESOURCE_EXHAUSTED);
    assert_int_equal(try_key("many", "99999", NULL, false), ALX_OK);
    assert_int_equal(try_key("conf", "a", "1", false), ALX_OK);
}

static enum alx_code named_create(const char *name, uint64_t operation)
{
    Alluxd__Journal__CreateInodes create;
    Alluxd__Journal__NewInode inode;
    Alluxd__Journal__NewInode *inodes[] = {&inode};
    Alluxd__Journal__Command command = create_command(&create, inodes, 1, INODE_ROOT_ID);

    new_inode_init(&inode, ns, name, false);
    command.has_operation_high = command.has_operation_low = 1;
    command.operation_high = hash_u64(operation);
    command.operation_low = operation;
    return fixture_apply(ns, &command);
}

static void retried_operations_are_idempotent(void **state)
{
    struct namespace *copy;
    uint64_t id;
    uint64_t hash;

    (void)state;
    assert_int_equal(named_create("f", 5), ALX_OK);
    id = fixture_result.id;
    assert_false(fixture_result.repeated);
    hash = namespace_hash(ns);
    assert_int_equal(named_create("f", 5), ALX_OK);
    assert_true(fixture_result.repeated);
    assert_int_equal(fixture_result.id, id);
    assert_int_equal(namespace_hash(ns), hash);
    /* A failed operation can be retried. */
    assert_int_equal(named_create("f", 6), ALX_ALREADY_EXISTS);
    assert_int_equal(try_delete(ns, id, false), ALX_OK);
    assert_int_equal(named_create("f", 6), ALX_OK);
    assert_false(fixture_result.repeated);
    /* Operation ids survive a checkpoint. */
    copy = fixture_copy(ns, NULL);
    assert_true(namespace_operation_done(copy, hash_u64(6), 6, &id));
    assert_int_equal(id, fixture_result.id);
    assert_false(namespace_operation_done(copy, hash_u64(7), 7, &id));
    namespace_free(copy);
}

static void the_last_hundred_thousand_operations_are_known(void **state)
{
    (void)state;
    if (ITERATIONS_DIVISOR > (fixture_folder[0] == '\0' ? 4 : 1)) {
        skip(); /* it cannot be scaled down, and takes minutes on disk under a sanitizer */
    }
    for (uint64_t i = 1; i <= 100002; i++) {
        assert_int_equal(named_create("f", i), i == 1 ? ALX_OK : ALX_ALREADY_EXISTS);
        if (i == 1) {
            assert_int_equal(try_delete(ns, fixture_result.id, false), ALX_OK);
            assert_int_equal(named_create("f", 100003), ALX_OK);
        }
    }
    /* Only successful operations count, so 1 and 100003 are still known. */
    assert_true(namespace_operation_done(ns, hash_u64(1), 1, NULL));
    for (uint64_t i = 0; i < 100000; i++) {
        uint64_t id = id_of_path(ns, "/f");

        assert_int_equal(try_delete(ns, id, false), ALX_OK);
        assert_int_equal(named_create("f", 200000 + i), ALX_OK);
    }
    assert_false(namespace_operation_done(ns, hash_u64(1), 1, NULL));
    assert_false(namespace_operation_done(ns, hash_u64(100003), 100003, NULL));
    assert_true(namespace_operation_done(ns, hash_u64(200000), 200000, NULL));
    check_copy();
}

/* ---------------------------------------------------------------- links */

static enum alx_code try_link(uint64_t parent, const char *name, const char *text)
{
    Alluxd__Journal__CreateInodes create;
    Alluxd__Journal__NewInode inode;
    Alluxd__Journal__NewInode *inodes[] = {&inode};
    Alluxd__Journal__Command command = create_command(&create, inodes, 1, parent);
    Alluxd__Journal__OptionalAttrs opt_attrs = ALLUXD__JOURNAL__OPTIONAL_ATTRS__INIT;

    new_inode_init(&inode, ns, name, false);
    inode.has_completed = inode.completed = 1;
    inode.opt_attrs = &opt_attrs;
    opt_attrs.link = (char *)(uintptr_t)text;
    return fixture_apply(ns, &command);
}

static void a_link_keeps_its_target(void **state)
{
    Alluxd__Journal__SetAttributes set = ALLUXD__JOURNAL__SET_ATTRIBUTES__INIT;
    char longest[LIMIT_PATH_BYTES + 2];
    struct inode_view view;
    struct arena *arena = arena_new(1u << 20);
    uint64_t id;

    (void)state;
    assert_int_equal(try_link(INODE_ROOT_ID, "l", "../some where"), ALX_OK);
    id = fixture_result.id;
    set.has_ttl_ms = set.has_pinned = 1; /* repacks the optional attributes */
    set.ttl_ms = 1000;
    set.pinned = 1;
    assert_int_equal(try_set(ns, id, &set), ALX_OK);
    view = view_of(ns, id);
    assert_true(view.link && view.completed && !view.directory && view.block_count == 0);
    assert_string_equal(namespace_opt_attrs(&view, arena)->link, "../some where");
    /* A link has no data to manage. */
    assert_int_equal(namespace_set_count(ns, NAMESPACE_CACHED), 0);
    assert_int_equal(namespace_set_count(ns, NAMESPACE_PINNED), 0);
    check_copy();

    assert_int_equal(try_link(INODE_ROOT_ID, "e", ""), ALX_INVALID_ARGUMENT);
    memset(longest, 'x', sizeof(longest));
    longest[LIMIT_PATH_BYTES + 1] = '\0';
    assert_int_equal(try_link(INODE_ROOT_ID, "e", longest), ALX_INVALID_ARGUMENT);
    longest[LIMIT_PATH_BYTES] = '\0';
    assert_int_equal(try_link(INODE_ROOT_ID, "e", longest), ALX_OK);
    arena_free(arena);
}

static struct namespace_route follow(const char *path, bool last)
{
    struct namespace_route route = {0};

    namespace_rdlock(ns);
    memset(&fixture_error, 0, sizeof(fixture_error));
    (void)!namespace_follow(ns, path, last, NULL, NULL, &route, &fixture_error);
    namespace_rdunlock(ns);
    return route;
}

/* Create /a/f, /b/c, and links to them in /b. The fixture's root mount is /tmp/ufs. */
static void links_resolve_as_in_the_kernel(void **state)
{
    static const struct {
        const char *name, *text, *path, *to;
        bool found;
    } cases[] = {
        {"up", "../a", "/b/up/f", "/a/f", true},
        {"file", "../a/f", "/b/file", "/a/f", true},
        {"here", ".", "/b/here/here/c", "/b/c", true},
        {"chain", "up/f", "/b/chain", "/a/f", true},
        /* ".." after a link is relative to the link's target. */
        {"turn", "up/../b/c", "/b/turn", "/b/c", true},
        {"store", "/tmp/ufs/a/f", "/b/store", "/a/f", true},
        {"slash", "../a//", "/b/slash/f", "/a/f", true},
        {"dead", "x/y", "/b/dead/z", "/b/x/y/z", false},
        {"back", "x/../c", "/b/back", "/b/c", true},
        {"below", "c", "/b/below/d", "/b/c/d", false},
    };
    uint64_t a = make_directory(ns, INODE_ROOT_ID, "a"), b = make_directory(ns, INODE_ROOT_ID, "b");

    (void)state;
    (void)make_file(ns, a, "f");
    (void)make_file(ns, b, "c");
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        assert_int_equal(try_link(b, cases[i].name, cases[i].text), ALX_OK);
    }
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct namespace_route route = follow(cases[i].path, true);

        assert_string_equal(route.path, cases[i].to);
        assert_int_equal(route.found, cases[i].found);
        assert_int_equal(fixture_error.code, ALX_OK);
    }
    assert_string_equal(follow("/b/here/file", false).path, "/b/file");
    assert_true(follow("/b/here/file", false).inode.link);
    assert_string_equal(follow("/", true).path, "/");
}

static void unresolvable_links_report_the_reason(void **state)
{
    char text[64];

    (void)state;
    assert_int_equal(try_link(INODE_ROOT_ID, "out", "/etc/passwd"), ALX_OK);
    assert_int_equal(try_link(INODE_ROOT_ID, "near", "/tmp/ufs2/x"), ALX_OK);
    assert_int_equal(try_link(INODE_ROOT_ID, "above", "../x"), ALX_OK);
    assert_int_equal(try_link(INODE_ROOT_ID, "loop", "loop"), ALX_OK);
    assert_false(follow("/out", true).found);
    assert_int_equal(fixture_error.code, ALX_NOT_FOUND);
    assert_non_null(strstr(fixture_error.message, "/etc/passwd"));
    assert_false(follow("/near", true).found);
    assert_int_equal(fixture_error.code, ALX_NOT_FOUND);
    assert_false(follow("/above", true).found);
    assert_int_equal(fixture_error.code, ALX_NOT_FOUND);
    assert_false(follow("/loop/x", true).found);
    assert_int_equal(fixture_error.posix, ELOOP);
    for (unsigned i = 0; i < 41; i++) { /* each link points to the previous one */
        char name[16];

        (void)snprintf(name, sizeof(name), "l%u", i);
        (void)snprintf(text, sizeof(text), i == 0 ? "." : "l%u", i - 1);
        assert_int_equal(try_link(INODE_ROOT_ID, name, text), ALX_OK);
    }
    assert_true(follow("/l39", true).found);
    assert_false(follow("/l40", true).found);
    assert_int_equal(fixture_error.posix, ELOOP);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        TEST(a_link_keeps_its_target),
        TEST(links_resolve_as_in_the_kernel),
        TEST(unresolvable_links_report_the_reason),
        TEST(attributes_change_one_by_one),
        TEST(reading_only_moves_the_access_time_forward),
        TEST(only_user_changes_update_the_change_time),
        TEST(xattrs_union_preserve_truncate_and_remove),
        TEST(a_persist_that_comes_too_late_is_aborted),
        TEST(mounts_nest_and_cover_by_the_longest_prefix),
        TEST(a_mount_option_of_any_length_is_loaded_again),
        TEST(mount_points_cannot_be_deleted_or_renamed),
        TEST(a_mount_with_others_below_is_not_unmounted),
        TEST(updating_a_mount_replaces_its_options),
        TEST(a_sync_replaces_changed_files_and_skips_unpersisted_ones),
        TEST(keys_are_set_read_removed_and_cleared),
        TEST(keys_can_be_removed_when_there_are_too_many),
        TEST(retried_operations_are_idempotent),
        TEST(the_last_hundred_thousand_operations_are_known),
    };

    return cmocka_run_group_tests_name("HEAP", tests, NULL, NULL) +
           cmocka_run_group_tests_name("ROCKS", tests, fixture_on_disk, fixture_off_disk);
}
