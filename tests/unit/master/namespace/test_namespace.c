/* The commands that create, complete, delete and rename inodes, and reading the tree. */
#include "commands_fixture.h"

static struct namespace_counts counts(void)
{
    struct namespace_counts out;

    namespace_rdlock(ns);
    namespace_counts(ns, &out);
    namespace_rdunlock(ns);
    return out;
}

/* ---------------------------------------------------------------- create */

static void a_create_chain_adds_missing_ancestors(void **state)
{
    Alluxd__Journal__CreateInodes create;
    Alluxd__Journal__NewInode wire[3];
    Alluxd__Journal__NewInode *inodes[] = {&wire[0], &wire[1], &wire[2]};

    (void)state;
    for (unsigned round = 0; round < 2; round++) {
        Alluxd__Journal__Command command = create_command(&create, inodes, 3, INODE_ROOT_ID);

        new_inode_init(&wire[0], ns, "a", true);
        new_inode_init(&wire[1], ns, "b", true);
        new_inode_init(&wire[2], ns, round == 0 ? "one" : "two", false);
        for (unsigned i = 0; i < 3; i++) {
            wire[i].has_allow_exists = 1;
            wire[i].allow_exists = i < 2;
            wire[i].has_parent_index = i > 0;
            wire[i].parent_index = i > 0 ? i - 1 : 0;
        }
        assert_int_equal(fixture_apply(ns, &command), ALX_OK);
        assert_int_equal(fixture_result.count, round == 0 ? 3 : 1);
    }
    assert_int_equal(id_of_path(ns, "/a/b/two"), fixture_result.id);
    assert_int_not_equal(id_of_path(ns, "/a/b/one"), 0);
    assert_int_equal(counts().directories, 3);
    assert_int_equal(counts().files, 2);
    check_copy();
}

static void an_existing_name_is_refused_with_alluxios_message(void **state)
{
    uint64_t dir = make_directory(ns, INODE_ROOT_ID, "d");

    (void)state;
    (void)make_file(ns, dir, "f");
    assert_int_equal(try_create(ns, dir, "f", false), ALX_ALREADY_EXISTS);
    assert_string_equal(fixture_error.message,
                        "/d/f already exists. If you want to overwrite the file, you need to "
                        "specify the overwrite option.");
    assert_int_equal(try_create(ns, INODE_ROOT_ID, "d", true), ALX_ALREADY_EXISTS);
    assert_string_equal(fixture_error.message,
                        "Not allowed to create directory because path already exists: /d");
    assert_int_equal(counts().files, 1);
}

static void overwrite_replaces_a_file_but_no_directory(void **state)
{
    uint64_t old = finished_file(INODE_ROOT_ID, "f", FIXTURE_BLOCK_BYTES + 1, -1);
    Alluxd__Journal__CreateInodes create;
    Alluxd__Journal__NewInode inode;
    Alluxd__Journal__NewInode *inodes[] = {&inode};
    Alluxd__Journal__Command command = create_command(&create, inodes, 1, INODE_ROOT_ID);

    (void)state;
    create.has_overwrite = create.overwrite = 1;
    new_inode_init(&inode, ns, "f", false);
    assert_int_equal(fixture_apply(ns, &command), ALX_OK);
    assert_int_equal(fixture_result.replaced_id, old);
    assert_int_not_equal(fixture_result.id, old);
    assert_int_equal(gone_count, 1);
    assert_int_equal(gone_files[0], old);
    assert_int_equal(gone_blocks[0], 2);
    assert_int_equal(counts().files, 1);
    assert_int_equal(counts().bytes, 0);
    (void)make_directory(ns, INODE_ROOT_ID, "d");
    new_inode_init(&inode, ns, "d", false);
    assert_int_equal(fixture_apply(ns, &command), ALX_ALREADY_EXISTS);
    assert_int_equal(fixture_error.posix, EISDIR);
    check_copy();
}

static uint64_t origin_of(uint64_t id)
{
    struct arena *arena = arena_new(1u << 20);
    struct inode_view view = view_of(ns, id);
    uint64_t origin_id = namespace_origin_id(&view, namespace_opt_attrs(&view, arena));

    arena_free(arena);
    return origin_id;
}

/* All changes happen within the same millisecond. */
static void a_new_version_keeps_the_origin_id(void **state)
{
    uint64_t first = finished_file(INODE_ROOT_ID, "f", 1, -1);
    uint64_t other = finished_file(INODE_ROOT_ID, "g", 1, -1);
    Alluxd__Journal__CreateInodes create;
    Alluxd__Journal__NewInode inode;
    Alluxd__Journal__NewInode *inodes[] = {&inode};
    Alluxd__Journal__Command command = create_command(&create, inodes, 1, INODE_ROOT_ID);

    (void)state;
    create.has_overwrite = create.overwrite = create.has_rewrite = create.rewrite = 1;
    for (unsigned i = 0; i < 2; i++) {
        new_inode_init(&inode, ns, "f", false);
        assert_int_equal(fixture_apply(ns, &command), ALX_OK);
        assert_int_not_equal(fixture_result.id, first);
        assert_int_equal(origin_of(fixture_result.id), first);
        assert_int_equal(try_complete(ns, fixture_result.id, 1, -1), ALX_OK);
        assert_int_equal(origin_of(fixture_result.id), first);
    }
    check_copy();
    assert_int_equal(try_rename(ns, other, INODE_ROOT_ID, "f", true), ALX_OK);
    assert_int_equal(origin_of(id_of_path(ns, "/f")), other);
    create.rewrite = 0;
    new_inode_init(&inode, ns, "f", false);
    assert_int_equal(fixture_apply(ns, &command), ALX_OK);
    assert_int_equal(origin_of(fixture_result.id), fixture_result.id);
}

/* Make @id the new version of /f. @unfinished_id is the id of /f if it is still being written, or 0
 * if it is complete. */
static void replace_content(uint64_t id, uint64_t unfinished_id, bool grows)
{
    Alluxd__Journal__Command command = ALLUXD__JOURNAL__COMMAND__INIT;
    Alluxd__Journal__Rename rename = ALLUXD__JOURNAL__RENAME__INIT;
    struct inode_view view = view_of(ns, id);

    rename.has_id = rename.has_parent_id = rename.has_to_parent_id = rename.has_replace = 1;
    rename.has_rewrite = rename.has_grows = rename.replace = rename.rewrite = 1;
    rename.id = id;
    rename.parent_id = rename.to_parent_id = INODE_ROOT_ID;
    rename.name = (char *)(uintptr_t)view.name;
    rename.to_name = (char *)(uintptr_t) "f";
    rename.grows = grows;
    rename.has_if_existing_id = rename.has_if_existing_unfinished = unfinished_id != 0;
    rename.if_existing_unfinished = unfinished_id != 0;
    rename.if_existing_id = unfinished_id;
    command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_RENAME;
    command.rename = &rename;
    assert_int_equal(fixture_apply(ns, &command), ALX_OK);
}

/* Make @id the new version of /f. Returns the id that the file had before it was appended to. */
static uint64_t grown_of(uint64_t id, bool grows)
{
    struct arena *arena = arena_new(1u << 20);
    const Alluxd__Journal__OptionalAttrs *opt_attrs;
    struct inode_view view;
    uint64_t grown_id;

    replace_content(id, 0, grows);
    view = view_of(ns, id);
    opt_attrs = namespace_opt_attrs(&view, arena);
    grown_id = opt_attrs->has_grown_id ? opt_attrs->grown_id : id;
    arena_free(arena);
    return grown_id;
}

static void an_append_records_the_grown_id(void **state)
{
    uint64_t first = finished_file(INODE_ROOT_ID, "f", 1, -1);
    uint64_t other = finished_file(INODE_ROOT_ID, "c", 1, -1);

    (void)state;
    assert_int_equal(grown_of(finished_file(INODE_ROOT_ID, "a", 1, -1), true), first);
    assert_int_equal(grown_of(finished_file(INODE_ROOT_ID, "b", 1, -1), true), first);
    assert_int_equal(grown_of(other, false), other);
    assert_int_equal(grown_of(finished_file(INODE_ROOT_ID, "d", 1, -1), true), other);
}

static uint64_t displaced_of(const char *path)
{
    struct arena *arena = arena_new(1u << 20);
    struct inode_view view = view_of(ns, id_of_path(ns, path));
    uint64_t displaced_id = namespace_opt_attrs(&view, arena)->displaced_id;

    arena_free(arena);
    return displaced_id;
}

/* This lets the displaced file's writer merge its data with what others only appended meanwhile. */
static void replacing_an_incomplete_file_records_the_displaced_id(void **state)
{
    uint64_t unfinished = make_file(ns, INODE_ROOT_ID, "f");

    (void)state;
    replace_content(finished_file(INODE_ROOT_ID, "a", 1, -1), unfinished, false);
    assert_int_equal(displaced_of("/f"), unfinished);
    replace_content(finished_file(INODE_ROOT_ID, "b", 1, -1), 0, true);
    assert_int_equal(displaced_of("/f"), unfinished);
    check_copy();
    replace_content(finished_file(INODE_ROOT_ID, "c", 1, -1), 0, false);
    assert_int_equal(displaced_of("/f"), 0);
}

static void creating_below_a_file_or_nowhere_is_refused(void **state)
{
    uint64_t file = make_file(ns, INODE_ROOT_ID, "f");
    uint64_t dir = make_directory(ns, INODE_ROOT_ID, "d");

    (void)state;
    assert_int_equal(try_create(ns, file, "x", false), ALX_NOT_FOUND);
    assert_int_equal(fixture_error.posix, ENOTDIR);
    assert_int_equal(try_delete(ns, dir, false), ALX_OK);
    assert_int_equal(try_create(ns, dir, "x", false), ALX_ABORTED);
}

static void invalid_commands_fail_and_change_nothing(void **state)
{
    static const char *const names[] = {"", ".", "..", "a/b"};
    uint64_t before = namespace_hash(ns);
    Alluxd__Journal__CreateInodes create;
    Alluxd__Journal__NewInode inode;
    Alluxd__Journal__NewInode *inodes[] = {&inode, &inode};
    Alluxd__Journal__Command command = create_command(&create, inodes, 1, INODE_ROOT_ID);
    Alluxd__Journal__Command empty = ALLUXD__JOURNAL__COMMAND__INIT;
    char long_name[300];

    (void)state;
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        assert_int_equal(try_create(ns, INODE_ROOT_ID, names[i], false), ALX_INVALID_ARGUMENT);
    }
    memset(long_name, 'x', sizeof(long_name));
    long_name[256] = '\0';
    assert_int_equal(try_create(ns, INODE_ROOT_ID, long_name, false), ALX_INVALID_ARGUMENT);
    new_inode_init(&inode, ns, "f", false);
    inode.container = INODE_ROOT_CONTAINER;
    assert_int_equal(fixture_apply(ns, &command), ALX_INVALID_ARGUMENT);
    new_inode_init(&inode, ns, "f", false);
    inode.block_bytes = 0;
    assert_int_equal(fixture_apply(ns, &command), ALX_INVALID_ARGUMENT);
    new_inode_init(&inode, ns, "f", false);
    create.n_inodes = 2; /* the same container twice */
    assert_int_equal(fixture_apply(ns, &command), ALX_INVALID_ARGUMENT);
    create.n_inodes = 0;
    assert_int_equal(fixture_apply(ns, &command), ALX_INVALID_ARGUMENT);
    assert_int_equal(fixture_apply(ns, &empty), ALX_UNIMPLEMENTED);
    assert_int_equal(namespace_hash(ns), before);
}

static void creating_and_deleting_moves_the_parents_mtime(void **state)
{
    Alluxd__Journal__Command command = ALLUXD__JOURNAL__COMMAND__INIT;
    Alluxd__Journal__CreateInodes create;
    Alluxd__Journal__NewInode inode;
    Alluxd__Journal__NewInode *inodes[] = {&inode};
    uint64_t dir = make_directory(ns, INODE_ROOT_ID, "d");

    (void)state;
    command = create_command(&create, inodes, 1, dir);
    command.has_wall_ms = 1;
    command.wall_ms = FIXTURE_WALL_MS + 5;
    new_inode_init(&inode, ns, "f", false);
    assert_int_equal(fixture_apply(ns, &command), ALX_OK);
    assert_int_equal(view_of(ns, dir).modification_ns / 1000000, FIXTURE_WALL_MS + 5);
    assert_int_equal(view_of(ns, fixture_result.id).creation_ms, FIXTURE_WALL_MS + 5);
    assert_int_equal(view_of(ns, INODE_ROOT_ID).modification_ns / 1000000, FIXTURE_WALL_MS);
}

/* ---------------------------------------------------------------- load */

static void a_load_keeps_existing_inodes_and_marks_the_directory(void **state)
{
    Alluxd__Journal__CreateInodes create;
    Alluxd__Journal__NewInode wire[4];
    Alluxd__Journal__NewInode *inodes[] = {&wire[0], &wire[1], &wire[2], &wire[3]};
    Alluxd__Journal__Command command = create_command(&create, inodes, 4, INODE_ROOT_ID);
    uint64_t mine = make_file(ns, INODE_ROOT_ID, "b");
    struct arena *arena = arena_new(1u << 20);
    struct inode_view view;

    (void)state;
    new_inode_init(&wire[0], ns, "a", false);
    new_inode_init(&wire[1], ns, "b", false);
    new_inode_init(&wire[2], ns, "c", true);
    new_inode_init(&wire[3], ns, "below c", false);
    wire[3].has_parent_index = 1;
    wire[3].parent_index = 2;
    wire[0].has_completed = wire[0].completed = 1;
    wire[0].has_length_bytes = 1;
    wire[0].length_bytes = 100;
    wire[0].has_persistence = 1;
    wire[0].persistence = ALLUXD__JOURNAL__PERSISTENCE__PERSISTED;
    wire[0].fingerprint = (char *)(uintptr_t) "TYPE:FILE UFS:local OWNER:a CONTENT_HASH:(100,7) ";
    create.has_load = create.load = 1;
    create.has_children_loaded = create.children_loaded = 1;
    create.parent_path = (char *)(uintptr_t) "/";
    assert_int_equal(fixture_apply(ns, &command), ALX_OK);
    assert_int_equal(fixture_result.count, 3);
    assert_int_equal(id_of_path(ns, "/b"), mine);
    assert_int_not_equal(id_of_path(ns, "/c/below c"), 0);
    view = view_of(ns, id_of_path(ns, "/a"));
    assert_int_equal(view.length_bytes, 100);
    assert_int_equal(view.block_count, 1);
    assert_int_equal(view.persistence, INODE_PERSISTED);
    assert_false(view.written || view_of(ns, id_of_path(ns, "/c")).written);
    assert_true(view_of(ns, mine).written &&
                view_of(ns, make_directory(ns, INODE_ROOT_ID, "d")).written);
    assert_string_equal(namespace_fingerprint(&view, arena), wire[0].fingerprint);
    assert_true(view_of(ns, INODE_ROOT_ID).children_loaded);
    arena_free(arena);
    check_copy();
    struct namespace *copy = fixture_copy(ns, NULL);
    assert_true(view_of(copy, mine).written && !view_of(copy, id_of_path(ns, "/a")).written);
    namespace_free(copy);
}

static void a_load_into_a_moved_directory_is_aborted(void **state)
{
    uint64_t dir = make_directory(ns, INODE_ROOT_ID, "d");
    Alluxd__Journal__CreateInodes create;
    Alluxd__Journal__NewInode inode;
    Alluxd__Journal__NewInode *inodes[] = {&inode};
    Alluxd__Journal__Command command = create_command(&create, inodes, 1, dir);

    (void)state;
    create.has_load = create.load = 1;
    create.parent_path = (char *)(uintptr_t) "/d";
    assert_int_equal(try_rename(ns, dir, INODE_ROOT_ID, "e", false), ALX_OK);
    new_inode_init(&inode, ns, "f", false);
    assert_int_equal(fixture_apply(ns, &command), ALX_ABORTED);
    assert_int_equal(counts().files, 0);
}

/* ---------------------------------------------------------------- blocks */

static void a_file_is_as_long_as_its_committed_blocks(void **state)
{
    uint64_t id = make_file(ns, INODE_ROOT_ID, "f");
    struct arena *arena = arena_new(1u << 20);
    struct inode_view view;

    (void)state;
    for (uint32_t i = 0; i < 20; i++) {
        assert_int_equal(try_add_block(ns, id), ALX_OK);
        assert_int_equal(fixture_result.id, id_block(id_container(id), i));
    }
    assert_int_equal(try_complete(ns, id, -1, -1), ALX_INVALID_ARGUMENT);
    for (uint32_t i = 20; i-- > 0;) { /* last block first, as the client does */
        assert_int_equal(
            try_commit_block(ns, id_block(id_container(id), i), i == 19 ? 7 : FIXTURE_BLOCK_BYTES),
            ALX_OK);
        if (i == 10) {
            view = view_of(ns, id);
            assert_int_equal(namespace_block_length(&view, 19, arena), 7);
            assert_int_equal(namespace_block_length(&view, 10, arena), FIXTURE_BLOCK_BYTES);
            assert_int_equal(namespace_block_length(&view, 9, arena), 0);
            check_copy();
        }
    }
    assert_int_equal(namespace_set_count(ns, NAMESPACE_INCOMPLETE), 1);
    assert_int_equal(try_complete(ns, id, -1, ALLUXD__JOURNAL__PERSISTENCE__TO_BE_PERSISTED),
                     ALX_OK);
    view = view_of(ns, id);
    assert_true(view.completed && !view.has_opt_attrs);
    assert_int_equal(view.length_bytes, 19 * FIXTURE_BLOCK_BYTES + 7);
    assert_int_equal(view.block_count, 20);
    assert_int_equal(namespace_block_length(&view, 19, arena), 7);
    assert_int_equal(view.persistence, INODE_TO_BE_PERSISTED);
    assert_int_equal(namespace_set_count(ns, NAMESPACE_INCOMPLETE), 0);
    assert_int_equal(namespace_set_count(ns, NAMESPACE_TO_BE_PERSISTED), 1);
    assert_int_equal(counts().bytes, view.length_bytes);
    assert_int_equal(try_complete(ns, id, -1, -1), ALX_ALREADY_EXISTS);
    assert_int_equal(try_add_block(ns, id), ALX_ALREADY_EXISTS);
    assert_int_equal(try_commit_block(ns, id_block(id_container(id), 0), 1), ALX_OK);
    arena_free(arena);
    check_copy();
}

static void blocks_that_do_not_fit_are_refused(void **state)
{
    uint64_t id = make_file(ns, INODE_ROOT_ID, "f");
    uint64_t container = id_container(id);

    (void)state;
    assert_int_equal(try_commit_block(ns, id_block(container, 0), 1), ALX_NOT_FOUND);
    assert_int_equal(try_commit_block(ns, id_block(container + 9, 0), 1), ALX_NOT_FOUND);
    assert_int_equal(try_add_block(ns, id + 16777216), ALX_NOT_FOUND);
    assert_int_equal(try_add_block(ns, INODE_ROOT_ID), ALX_NOT_FOUND);
    assert_int_equal(try_add_block(ns, id), ALX_OK);
    assert_int_equal(try_add_block(ns, id), ALX_OK);
    assert_int_equal(try_commit_block(ns, id_block(container, 0), FIXTURE_BLOCK_BYTES + 1),
                     ALX_INVALID_ARGUMENT);
    assert_int_equal(try_commit_block(ns, id_block(container, 0), 9), ALX_OK);
    assert_int_equal(try_commit_block(ns, id_block(container, 0), 9), ALX_OK); /* a replica */
    assert_int_equal(try_commit_block(ns, id_block(container, 0), 8), ALX_INVALID_ARGUMENT);
    assert_int_equal(try_commit_block(ns, id_block(container, 1), 5), ALX_INVALID_ARGUMENT);
    assert_int_equal(try_commit_block(ns, id_block(container, 1), FIXTURE_BLOCK_BYTES), ALX_OK);
    /* A short block that is not the last. */
    assert_int_equal(try_complete(ns, id, -1, -1), ALX_INVALID_ARGUMENT);
    assert_false(view_of(ns, id).completed);
}

static void an_empty_file_completes_with_no_block(void **state)
{
    uint64_t id = make_file(ns, INODE_ROOT_ID, "f");

    (void)state;
    assert_int_equal(try_complete(ns, id, -1, -1), ALX_OK);
    assert_int_equal(view_of(ns, id).length_bytes, 0);
    assert_int_equal(view_of(ns, id).block_count, 0);
}

static void an_explicit_length_sets_the_block_count(void **state)
{
    uint64_t id = make_file(ns, INODE_ROOT_ID, "f");

    (void)state;
    assert_int_equal(try_complete(ns, id, 1ll << 51, -1), ALX_INVALID_ARGUMENT);
    assert_int_equal(try_complete(ns, id, (int64_t)FIXTURE_BLOCK_BYTES << 24, -1),
                     ALX_INVALID_ARGUMENT);
    assert_int_equal(try_complete(ns, id, FIXTURE_BLOCK_BYTES * 2, -1), ALX_OK);
    assert_int_equal(view_of(ns, id).block_count, 2);
}

static void blocks_are_unknown_when_no_file_has_or_awaits_them(void **state)
{
    uint64_t done = finished_file(INODE_ROOT_ID, "done", FIXTURE_BLOCK_BYTES + 1, -1);
    uint64_t open = make_file(ns, INODE_ROOT_ID, "open");
    const uint64_t ids[] = {id_block(id_container(done), 1), id_block(id_container(done), 2),
                            id_block(id_container(open), 5), id_block(id_container(open) + 9, 0)};
    const bool expected[] = {false, true, false, true}, none[4] = {false};
    bool unknown[4] = {false};
    struct namespace *empty = fixture_new(NULL);

    (void)state;
    namespace_find_unknown(empty, ids, 4, unknown); /* its files may not be loaded yet */
    assert_memory_equal(unknown, none, sizeof(none));
    namespace_find_unknown(ns, ids, 4, unknown);
    assert_memory_equal(unknown, expected, sizeof(expected));
    namespace_free(empty);
}

/* ---------------------------------------------------------------- delete */

static void deleting_a_non_empty_directory_needs_recursive(void **state)
{
    uint64_t dir = make_directory(ns, INODE_ROOT_ID, "d");
    uint64_t file = finished_file(dir, "f", 10, -1);

    (void)state;
    assert_int_equal(try_delete(ns, dir, false), ALX_FAILED_PRECONDITION);
    assert_int_equal(fixture_error.posix, ENOTEMPTY);
    assert_string_equal(fixture_error.message,
                        "Cannot delete non-empty directory /d because recursive is set to false");
    assert_int_equal(try_delete(ns, dir, true), ALX_OK);
    assert_int_equal(fixture_result.count, 2);
    assert_int_equal(gone_count, 1);
    assert_int_equal(gone_files[0], file);
    assert_int_equal(try_delete(ns, dir, true), ALX_ABORTED);
    assert_int_equal(try_delete(ns, INODE_ROOT_ID, true), ALX_INVALID_ARGUMENT);
    assert_int_equal(counts().directories, 1);
    assert_int_equal(counts().bytes, 0);
    check_copy();
}

static void deleting_a_moved_inode_is_aborted(void **state)
{
    uint64_t file = make_file(ns, INODE_ROOT_ID, "f");
    Alluxd__Journal__Command command = ALLUXD__JOURNAL__COMMAND__INIT;
    Alluxd__Journal__Delete delete = ALLUXD__JOURNAL__DELETE__INIT;

    (void)state;
    assert_int_equal(try_rename(ns, file, INODE_ROOT_ID, "g", false), ALX_OK);
    delete.has_id = delete.has_parent_id = 1;
    delete.id = file;
    delete.parent_id = INODE_ROOT_ID;
    delete.name = (char *)(uintptr_t) "f";
    command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_DELETE;
    command.delete_ = &delete;
    assert_int_equal(fixture_apply(ns, &command), ALX_ABORTED);
    assert_int_not_equal(id_of_path(ns, "/g"), 0);
}

static void a_huge_tree_is_unlinked_at_once_and_reaped_in_steps(void **state)
{
    uint64_t dir = make_directory(ns, INODE_ROOT_ID, "huge");
    uint64_t deep = dir;
    uint64_t last = 0;
    struct inode_view view;
    uint32_t steps = 0;

    (void)state;
    for (unsigned i = 0; i < 3000; i++) {
        char name[32];

        (void)snprintf(name, sizeof(name), "%u", i);
        if (i % 100 == 99) {
            deep = make_directory(ns, deep, name);
        } else {
            last = make_file(ns, deep, name);
        }
    }
    assert_int_equal(try_delete(ns, dir, true), ALX_OK);
    assert_true(fixture_result.count < 3000);
    assert_int_equal(id_of_path(ns, "/huge"), 0);
    namespace_rdlock(ns);
    assert_false(namespace_get(ns, last, &view));
    assert_false(namespace_get(ns, deep, &view));
    assert_false(namespace_child(ns, deep, "2998", 4, &view));
    assert_int_equal(namespace_children(ns, deep, "", &view, 1), 0);
    assert_true(namespace_reap_wanted(ns));
    namespace_rdunlock(ns);
    /* The ids of the deleted tree are invalid: nothing can be created in it or moved into it. */
    assert_int_equal(try_create(ns, deep, "x", false), ALX_ABORTED);
    assert_int_equal(try_add_block(ns, last), ALX_NOT_FOUND);
    assert_int_equal(try_rename(ns, make_file(ns, INODE_ROOT_ID, "f"), deep, "x", false),
                     ALX_ABORTED);
    /* The name is free, and other trees may be deleted meanwhile. */
    (void)make_directory(ns, INODE_ROOT_ID, "huge");
    check_copy();
    while (namespace_reap_wanted(ns)) {
        assert_true(reap(ns, 100) <= 100);
        steps++;
    }
    assert_in_range(steps, 20, 40);
    assert_int_equal(counts().files, 1);
    assert_int_equal(counts().directories, 2);
    assert_int_equal(gone_count, 2970);
    assert_int_equal(reap(ns, 100), 0);
    check_copy();
}

static void unload_spares_unpersisted_files(void **state)
{
    uint64_t dir = make_directory(ns, INODE_ROOT_ID, "d");
    uint64_t sub = make_directory(ns, dir, "sub");
    uint64_t file;
    Alluxd__Journal__Command command = ALLUXD__JOURNAL__COMMAND__INIT;
    Alluxd__Journal__Delete delete = ALLUXD__JOURNAL__DELETE__INIT;

    (void)state;
    (void)finished_file(dir, "a", 1, ALLUXD__JOURNAL__PERSISTENCE__PERSISTED);
    (void)make_directory(ns, sub, "empty");
    file = finished_file(sub, "x", 1, ALLUXD__JOURNAL__PERSISTENCE__TO_BE_PERSISTED);
    delete.has_id = delete.has_parent_id = delete.has_recursive = delete.has_unload = 1;
    delete.id = dir;
    delete.parent_id = INODE_ROOT_ID;
    delete.name = (char *)(uintptr_t) "d";
    delete.recursive = delete.unload = 1;
    command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_DELETE;
    command.delete_ = &delete;
    assert_int_equal(fixture_apply(ns, &command), ALX_ABORTED);
    assert_int_equal(try_delete(ns, file, false), ALX_OK);
    assert_int_equal(fixture_apply(ns, &command), ALX_OK);
    assert_int_equal(counts().files, 0);
}

/* ---------------------------------------------------------------- rename */

static void rename_moves_and_replaces_as_rename_2(void **state)
{
    uint64_t a = make_directory(ns, INODE_ROOT_ID, "a");
    uint64_t b = make_directory(ns, INODE_ROOT_ID, "b");
    uint64_t f = finished_file(a, "f", 5, -1);
    uint64_t g = finished_file(b, "g", 6, -1);

    (void)state;
    assert_int_equal(try_rename(ns, f, b, "g", false), ALX_ALREADY_EXISTS);
    assert_string_equal(fixture_error.message,
                        "Cannot rename because destination already exists. src: /a/f dst: /b/g");
    assert_int_equal(try_rename(ns, f, b, "g", true), ALX_OK);
    assert_int_equal(fixture_result.replaced_id, g);
    assert_int_equal(id_of_path(ns, "/b/g"), f);
    assert_int_equal(id_of_path(ns, "/a/f"), 0);
    assert_int_equal(gone_count, 1);
    assert_int_equal(try_rename(ns, f, b, "g", false), ALX_OK); /* onto itself */
    assert_int_equal(try_rename(ns, a, b, "g", true), ALX_INVALID_ARGUMENT);
    assert_int_equal(fixture_error.posix, ENOTDIR);
    assert_int_equal(try_rename(ns, f, INODE_ROOT_ID, "a", true), ALX_INVALID_ARGUMENT);
    assert_int_equal(fixture_error.posix, EISDIR);
    assert_int_equal(try_rename(ns, a, INODE_ROOT_ID, "b", true), ALX_FAILED_PRECONDITION);
    assert_int_equal(fixture_error.posix, ENOTEMPTY);
    assert_int_equal(try_rename(ns, b, INODE_ROOT_ID, "a", true), ALX_OK);
    assert_int_equal(id_of_path(ns, "/a/g"), f);
    assert_int_equal(try_rename(ns, b, b, "x", false), ALX_INVALID_ARGUMENT);
    assert_int_equal(try_rename(ns, INODE_ROOT_ID, b, "x", false), ALX_INVALID_ARGUMENT);
    assert_int_equal(try_rename(ns, f, f, "x", false), ALX_NOT_FOUND);
    assert_int_equal(try_rename(ns, f, b, "a/b", false), ALX_INVALID_ARGUMENT);
    check_copy();
}

static void a_directory_cannot_move_below_itself(void **state)
{
    uint64_t a = make_directory(ns, INODE_ROOT_ID, "a");
    uint64_t b = make_directory(ns, a, "b");
    uint64_t c = make_directory(ns, b, "c");

    (void)state;
    assert_int_equal(try_rename(ns, a, c, "x", false), ALX_INVALID_ARGUMENT);
    assert_int_equal(try_rename(ns, c, a, "x", false), ALX_OK);
    assert_int_equal(id_of_path(ns, "/a/x"), c);
}

/* ---------------------------------------------------------------- reading */

static bool count_visit(void *context, const struct inode_view *directory)
{
    unsigned *left = context;

    assert_true(directory->directory);
    return (*left)-- > 0;
}

static void lookup_reports_where_it_stopped(void **state)
{
    uint64_t a = make_directory(ns, INODE_ROOT_ID, "a");
    uint64_t f = make_file(ns, a, "f");
    struct namespace_lookup lookup;
    unsigned left = 1;

    (void)state;
    namespace_rdlock(ns);
    namespace_lookup(ns, "/", NULL, NULL, &lookup);
    assert_true(lookup.found && lookup.depth == 0 && lookup.inode.id == INODE_ROOT_ID);
    assert_string_equal(lookup.inode.name, "");
    namespace_lookup(ns, "/a/f", NULL, NULL, &lookup);
    assert_true(lookup.found && lookup.inode.id == f && lookup.depth == 2);
    namespace_lookup(ns, "/a/f/x/y", NULL, NULL, &lookup);
    assert_true(!lookup.found && lookup.through_file && lookup.inode.id == f);
    assert_string_equal(lookup.missing, "x/y");
    namespace_lookup(ns, "/a/g/h", NULL, NULL, &lookup);
    assert_true(!lookup.found && !lookup.through_file && lookup.inode.id == a);
    assert_string_equal(lookup.missing, "g/h");
    namespace_lookup(ns, "/a/f", count_visit, &left, &lookup); /* accepts the root, rejects /a */
    assert_false(lookup.found);
    assert_null(lookup.missing);
    namespace_rdunlock(ns);
}

static void paths_lead_back_to_the_root(void **state)
{
    char path[PATH_BUFFER_BYTES];
    char name[256];
    uint64_t at = INODE_ROOT_ID;

    (void)state;
    assert_true(namespace_path(ns, INODE_ROOT_ID, path));
    assert_string_equal(path, "/");
    memset(name, 'x', sizeof(name));
    name[254] = '\0';
    for (unsigned i = 0; i < 16; i++) {
        at = make_directory(ns, at, name);
        assert_true(namespace_path(ns, at, path));
        assert_int_equal(strlen(path), 255 * (i + 1));
    }
    at = make_directory(ns, at, "12345678901234"); /* 4,095 bytes: the longest path */
    assert_true(namespace_path(ns, at, path));
    assert_int_equal(strlen(path), 4095);
    assert_int_equal(id_of_path(ns, path), at);
    at = make_directory(ns, at, "y"); /* exceeds the path limit: unreachable but harmless */
    assert_false(namespace_path(ns, at, path));
    assert_false(namespace_path(ns, at + 16777216, path));
    assert_true(namespace_is_below(ns, at, INODE_ROOT_ID));
    assert_true(namespace_is_below(ns, at, at));
    assert_false(namespace_is_below(ns, INODE_ROOT_ID, at));
}

static void sets_are_paged_by_id(void **state)
{
    uint64_t ids[8];
    uint64_t after = 0;
    size_t seen = 0;
    size_t got;

    (void)state;
    for (unsigned i = 0; i < 2000; i++) {
        char name[32];

        (void)snprintf(name, sizeof(name), "%u", i);
        (void)make_file(ns, INODE_ROOT_ID, name);
    }
    do {
        got = namespace_set_ids(ns, NAMESPACE_INCOMPLETE, after, ids, 8);
        for (size_t i = 0; i < got; i++) {
            assert_true(ids[i] > after && id_is_file(ids[i]));
            after = ids[i];
        }
        seen += got;
    } while (got == 8);
    assert_int_equal(seen, 2000);
    assert_int_equal(namespace_set_ids(ns, NAMESPACE_LOST, 0, ids, 8), 0);
}

static void ids_are_never_given_out_twice(void **state)
{
    uint64_t first = namespace_allocate(ns, 1);
    struct namespace *copy;

    (void)state;
    assert_int_equal(namespace_allocate(ns, 10), first + 1);
    (void)make_file(ns, INODE_ROOT_ID, "f");
    assert_int_equal(try_delete(ns, id_of_path(ns, "/f"), false), ALX_OK);
    copy = fixture_copy(ns, NULL);
    assert_true(namespace_allocate(copy, 1) > first + 11);
    namespace_free(copy);
}

/* ---------------------------------------------------------------- threads */

static _Atomic bool writer_ended;

static void *run_reader(void *unused)
{
    uint64_t seen = 0;

    (void)unused;
    while (!writer_ended) {
        struct inode_view views[16];
        char after[256] = "";
        size_t got;

        do {
            namespace_rdlock(ns);
            got = namespace_children(ns, INODE_ROOT_ID, after, views, 16);
            for (size_t i = 0; i < got; i++) {
                char path[PATH_BUFFER_BYTES];
                struct namespace_lookup lookup;

                assert_true(namespace_path(ns, views[i].id, path));
                namespace_lookup(ns, path, NULL, NULL, &lookup);
                assert_true(lookup.found && lookup.inode.id == views[i].id);
                (void)snprintf(after, sizeof(after), "%s", views[i].name);
                seen++;
            }
            namespace_rdunlock(ns);
        } while (got == 16);
        assert_int_equal(namespace_admit(ns, NULL), ALX_OK);
        (void)namespace_allocate(ns, 1);
    }
    return (void *)(uintptr_t)seen;
}

static void readers_see_whole_changes_while_a_writer_works(void **state)
{
    pthread_t readers[3];

    (void)state;
    writer_ended = false;
    for (unsigned i = 0; i < 3; i++) {
        assert_int_equal(pthread_create(&readers[i], NULL, run_reader, NULL), 0);
    }
    for (unsigned i = 0; i < ITERATIONS(20000); i++) {
        char name[32];
        uint64_t id;

        (void)snprintf(name, sizeof(name), "%u", i % 300);
        namespace_rdlock(ns);
        {
            struct inode_view view;

            id = namespace_child(ns, INODE_ROOT_ID, name, strlen(name), &view) ? view.id : 0;
        }
        namespace_rdunlock(ns);
        if (id == 0) {
            (void)make_file(ns, INODE_ROOT_ID, name);
        } else {
            assert_int_equal(try_delete(ns, id, false), ALX_OK);
        }
    }
    writer_ended = true;
    for (unsigned i = 0; i < 3; i++) {
        (void)pthread_join(readers[i], NULL);
    }
    check_copy();
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        TEST(a_create_chain_adds_missing_ancestors),
        TEST(an_existing_name_is_refused_with_alluxios_message),
        TEST(overwrite_replaces_a_file_but_no_directory),
        TEST(a_new_version_keeps_the_origin_id),
        TEST(an_append_records_the_grown_id),
        TEST(replacing_an_incomplete_file_records_the_displaced_id),
        TEST(creating_below_a_file_or_nowhere_is_refused),
        TEST(invalid_commands_fail_and_change_nothing),
        TEST(creating_and_deleting_moves_the_parents_mtime),
        TEST(a_load_keeps_existing_inodes_and_marks_the_directory),
        TEST(a_load_into_a_moved_directory_is_aborted),
        TEST(a_file_is_as_long_as_its_committed_blocks),
        TEST(blocks_that_do_not_fit_are_refused),
        TEST(an_empty_file_completes_with_no_block),
        TEST(an_explicit_length_sets_the_block_count),
        TEST(blocks_are_unknown_when_no_file_has_or_awaits_them),
        TEST(deleting_a_non_empty_directory_needs_recursive),
        TEST(deleting_a_moved_inode_is_aborted),
        TEST(a_huge_tree_is_unlinked_at_once_and_reaped_in_steps),
        TEST(unload_spares_unpersisted_files),
        TEST(rename_moves_and_replaces_as_rename_2),
        TEST(a_directory_cannot_move_below_itself),
        TEST(lookup_reports_where_it_stopped),
        TEST(paths_lead_back_to_the_root),
        TEST(sets_are_paged_by_id),
        TEST(ids_are_never_given_out_twice),
        TEST(readers_see_whole_changes_while_a_writer_works),
    };

    return cmocka_run_group_tests_name("HEAP", tests, NULL, NULL) +
           cmocka_run_group_tests_name("ROCKS", tests, fixture_on_disk, fixture_off_disk);
}
