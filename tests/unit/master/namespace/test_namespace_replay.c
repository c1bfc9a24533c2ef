/* Replay is deterministic: the same commands give the same state on another master, after a
 * checkpoint, and across metastores. No damaged checkpoint may crash the loader. */
#include <stdio.h>

#include "iterations.h"
#include "namespace_fixture.h"

#define STEPS_MAX 20000u
#define STEPS ITERATIONS(STEPS_MAX)
#define NAMES 30u

struct log_entry {
    uint8_t *data;
    size_t bytes;
};

static struct log_entry entries[STEPS_MAX];
static size_t entry_count;
static uint64_t seed;
static uint64_t applied_ok;

static uint64_t random_below(uint64_t limit)
{
    seed = hash_u64(seed + 0x9e3779b97f4a7c15ull);
    return seed % limit;
}

static enum alx_code apply_packed(struct namespace *ns, const struct log_entry *entry)
{
    Alluxd__Journal__Command *command =
        alluxd__journal__command__unpack(NULL, entry->bytes, entry->data);
    struct namespace_result result;
    enum alx_code code;

    assert_non_null(command);
    namespace_wrlock(ns);
    code = namespace_apply(ns, command, &result, NULL);
    fixture_commit(ns);
    namespace_wrunlock(ns);
    alluxd__journal__command__free_unpacked(command, NULL);
    return code;
}

static void record(struct namespace *ns, Alluxd__Journal__Command *command)
{
    struct log_entry *entry = &entries[entry_count++];

    command->has_wall_ms = 1;
    command->wall_ms = FIXTURE_WALL_MS + (int64_t)entry_count;
    if (random_below(3) == 0) {
        command->has_operation_high = command->has_operation_low = 1;
        command->operation_high = random_below(50);
        command->operation_low = random_below(50);
    }
    entry->bytes = alluxd__journal__command__get_packed_size(command);
    entry->data = malloc(entry->bytes + 1);
    assert_non_null(entry->data);
    (void)alluxd__journal__command__pack(command, entry->data);
    applied_ok += apply_packed(ns, entry) == ALX_OK;
}

/* Return a random inode below the root, or the root if it has no children. */
static struct inode_view any_inode(struct namespace *ns, bool directory)
{
    struct inode_view at;
    struct inode_view children[16];

    at = view_of(ns, INODE_ROOT_ID);
    namespace_rdlock(ns);
    for (unsigned depth = 0; depth < 6; depth++) {
        char after[16];
        size_t got;

        (void)snprintf(after, sizeof(after), "%c%u", random_below(2) ? 'd' : 'f',
                       (unsigned)random_below(NAMES));
        got = namespace_children(ns, at.id, after, children, 16);
        got = got > 0 ? got : namespace_children(ns, at.id, "", children, 16);
        if (got == 0) {
            break;
        }
        at = children[random_below(got)];
        if (!at.directory || (directory && random_below(2) == 0)) {
            break;
        }
    }
    if (directory && !at.directory) {
        assert_true(namespace_get(ns, at.parent_id, &at));
    }
    keep_texts(&at);
    namespace_rdunlock(ns);
    return at;
}

static void random_create(struct namespace *ns)
{
    Alluxd__Journal__CreateInodes create;
    Alluxd__Journal__NewInode wire[3];
    Alluxd__Journal__NewInode *inodes[] = {&wire[0], &wire[1], &wire[2]};
    Alluxd__Journal__OptionalAttrs opt_attrs = ALLUXD__JOURNAL__OPTIONAL_ATTRS__INIT;
    char names[3][16];
    size_t count = 1 + random_below(3);
    struct inode_view parent = any_inode(ns, true);
    Alluxd__Journal__Command command = create_command(&create, inodes, count, parent.id);
    bool load = random_below(4) == 0;

    opt_attrs.link = (char *)(uintptr_t) "../d1";
    for (size_t i = 0; i < count; i++) {
        bool directory = i + 1 < count || random_below(4) == 0;

        (void)snprintf(names[i], sizeof(names[i]), "%c%u", directory ? 'd' : 'f',
                       (unsigned)random_below(NAMES));
        new_inode_init(&wire[i], ns, names[i], directory);
        wire[i].has_allow_exists = 1;
        wire[i].allow_exists = directory;
        wire[i].has_parent_index = i > 0 && (!load || random_below(2) == 0);
        wire[i].parent_index = i > 0 ? (uint32_t)i - 1 : 0;
        if (load && !directory) {
            wire[i].has_completed = wire[i].completed = 1;
            wire[i].has_length_bytes = 1;
            wire[i].opt_attrs = random_below(4) == 0 ? &opt_attrs : NULL;
            wire[i].length_bytes = wire[i].opt_attrs == NULL ? random_below(1u << 20) : 0;
            wire[i].fingerprint =
                (char *)(uintptr_t)(random_below(2) ? "TYPE:FILE CONTENT_HASH:abc "
                                                    : "TYPE:FILE OWNER:x CONTENT_HASH:(1,2) ");
        }
    }
    create.has_load = 1;
    create.load = load;
    create.has_overwrite = 1;
    create.overwrite = random_below(2) == 0;
    create.has_children_loaded = 1;
    create.children_loaded = load && random_below(2) == 0;
    record(ns, &command);
}

static void random_blocks(struct namespace *ns)
{
    Alluxd__Journal__Command command = ALLUXD__JOURNAL__COMMAND__INIT;
    Alluxd__Journal__AddBlock add = ALLUXD__JOURNAL__ADD_BLOCK__INIT;
    Alluxd__Journal__CommitBlock commit = ALLUXD__JOURNAL__COMMIT_BLOCK__INIT;
    Alluxd__Journal__CompleteFile complete = ALLUXD__JOURNAL__COMPLETE_FILE__INIT;
    struct inode_view file = any_inode(ns, false);

    switch (random_below(4)) {
    case 0:
        add.has_file_id = 1;
        add.file_id = file.id;
        command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_ADD_BLOCK;
        command.add_block = &add;
        break;
    case 1:
        commit.has_block_id = commit.has_length_bytes = 1;
        commit.block_id = id_block(id_container(file.id), (uint32_t)random_below(3));
        commit.length_bytes =
            random_below(3) == 0 ? random_below(FIXTURE_BLOCK_BYTES) : FIXTURE_BLOCK_BYTES;
        command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_COMMIT_BLOCK;
        command.commit_block = &commit;
        break;
    default:
        complete.has_file_id = 1;
        complete.file_id = file.id;
        complete.has_length_bytes = random_below(2) == 0;
        complete.length_bytes = random_below(1u << 20);
        complete.has_persistence = 1;
        complete.persistence = (Alluxd__Journal__Persistence)random_below(4);
        command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_COMPLETE_FILE;
        command.complete_file = &complete;
        break;
    }
    record(ns, &command);
}

static void random_delete(struct namespace *ns)
{
    Alluxd__Journal__Command command = ALLUXD__JOURNAL__COMMAND__INIT;
    Alluxd__Journal__Delete delete = ALLUXD__JOURNAL__DELETE__INIT;
    struct inode_view inode = any_inode(ns, random_below(4) == 0);
    char name[256];

    (void)snprintf(name, sizeof(name), "%s", inode.name);
    delete.has_id = delete.has_parent_id = delete.has_recursive = delete.has_unload = 1;
    delete.id = inode.id;
    delete.parent_id = random_below(20) == 0 ? INODE_ROOT_ID : inode.parent_id;
    delete.name = name;
    delete.recursive = random_below(8) == 0;
    delete.unload = random_below(4) == 0;
    command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_DELETE;
    command.delete_ = &delete;
    record(ns, &command);
}

static void random_rename(struct namespace *ns)
{
    Alluxd__Journal__Command command = ALLUXD__JOURNAL__COMMAND__INIT;
    Alluxd__Journal__Rename rename = ALLUXD__JOURNAL__RENAME__INIT;
    struct inode_view inode = any_inode(ns, random_below(2) == 0);
    char name[256];
    char to_name[16];

    (void)snprintf(name, sizeof(name), "%s", inode.name);
    (void)snprintf(to_name, sizeof(to_name), "%c%u", inode.directory ? 'd' : 'f',
                   (unsigned)random_below(NAMES));
    rename.has_id = rename.has_parent_id = rename.has_to_parent_id = rename.has_replace = 1;
    rename.id = inode.id;
    rename.parent_id = inode.parent_id;
    rename.name = name;
    rename.to_parent_id = any_inode(ns, true).id;
    rename.to_name = to_name;
    rename.replace = random_below(2) == 0;
    command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_RENAME;
    command.rename = &rename;
    record(ns, &command);
}

static void random_set(struct namespace *ns)
{
    Alluxd__Journal__Command command = ALLUXD__JOURNAL__COMMAND__INIT;
    Alluxd__Journal__SetAttributes set = ALLUXD__JOURNAL__SET_ATTRIBUTES__INIT;
    Alluxd__Journal__Xattr xattr = ALLUXD__JOURNAL__XATTR__INIT;
    Alluxd__Journal__Xattr *xattrs[] = {&xattr};
    uint64_t ids[2] = {any_inode(ns, false).id, any_inode(ns, true).id};
    static uint8_t value[600];

    xattr.name = (char *)(uintptr_t)(random_below(2) ? "user.a" : "user.b");
    xattr.has_value = 1;
    xattr.value = (ProtobufCBinaryData){.len = random_below(600), .data = value};
    set.n_ids = 1 + random_below(2);
    set.ids = ids;
    set.has_mode = random_below(2) == 0;
    set.mode = 0600 + (uint32_t)random_below(64);
    set.has_pinned = random_below(2) == 0;
    set.pinned = random_below(2) == 0;
    set.has_ttl_ms = random_below(3) == 0;
    set.ttl_ms = (int64_t)random_below(3) - 1;
    set.has_replication_max = random_below(3) == 0;
    set.replication_max = (int32_t)random_below(3) - 1;
    set.has_persistence = random_below(3) == 0;
    set.persistence = (Alluxd__Journal__Persistence)random_below(4);
    set.n_set_xattrs = random_below(2);
    set.set_xattrs = xattrs;
    set.has_truncate_xattrs = 1;
    set.truncate_xattrs = random_below(4) == 0;
    command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_SET_ATTRIBUTES;
    command.set_attributes = &set;
    record(ns, &command);
}

static void random_key_or_reap(struct namespace *ns)
{
    Alluxd__Journal__Command command = ALLUXD__JOURNAL__COMMAND__INIT;
    Alluxd__Journal__SetKeys set = ALLUXD__JOURNAL__SET_KEYS__INIT;
    Alluxd__Journal__KeyValue key = ALLUXD__JOURNAL__KEY_VALUE__INIT;
    Alluxd__Journal__KeyValue *keys[] = {&key};
    Alluxd__Journal__Reap wanted = ALLUXD__JOURNAL__REAP__INIT;
    char name[16];

    if (random_below(2) == 0) {
        wanted.has_inodes_max = 1;
        wanted.inodes_max = (uint32_t)random_below(10);
        command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_REAP;
        command.reap = &wanted;
    } else {
        (void)snprintf(name, sizeof(name), "%u", (unsigned)random_below(20));
        key.space = (char *)(uintptr_t) "conf";
        key.key = name;
        key.value = random_below(3) == 0 ? NULL : name;
        set.n_keys = 1;
        set.keys = keys;
        command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_SET_KEYS;
        command.set_keys = &set;
    }
    record(ns, &command);
}

static void random_step(struct namespace *ns)
{
    uint64_t kind = random_below(20);

    if (kind < 8) {
        random_create(ns);
    } else if (kind < 12) {
        random_blocks(ns);
    } else if (kind < 14) {
        random_delete(ns);
    } else if (kind < 17) {
        random_rename(ns);
    } else if (kind < 19) {
        random_set(ns);
    } else {
        random_key_or_reap(ns);
    }
}

/* Check that every inode is found by its path and every directory's child count is right. Returns
 * the number of inodes. */
static uint64_t check_tree(struct namespace *ns, uint64_t id)
{
    struct inode_view children[8];
    struct inode_view self = view_of(ns, id);
    char path[PATH_BUFFER_BYTES];
    char after[256] = "";
    uint64_t count = 0;
    uint64_t total = 1;
    size_t got;

    assert_true(namespace_path(ns, id, path));
    assert_int_equal(id_of_path(ns, path), id);
    if (!self.directory) {
        return 1;
    }
    do {
        uint64_t ids[8];

        got = namespace_children(ns, id, after, children, 8);
        for (size_t i = 0; i < got; i++) {
            assert_int_equal(children[i].parent_id, id);
            ids[i] = children[i].id;
            (void)snprintf(after, sizeof(after), "%s", children[i].name);
        }
        for (size_t i = 0; i < got; i++) {
            total += check_tree(ns, ids[i]);
        }
        count += got;
    } while (got == 8);
    assert_int_equal(count, self.length_bytes);
    return total;
}

static void free_log(void)
{
    while (entry_count > 0) {
        free(entries[--entry_count].data);
    }
}

static void full_replay_equals_checkpoint_plus_replay(void **state)
{
    struct namespace *first = fixture_namespace(NULL);
    struct namespace *second = fixture_namespace_on_heap();
    struct namespace *third = NULL;
    struct namespace_counts counts;

    (void)state;
    seed = 4711;
    applied_ok = 0;
    for (size_t i = 0; i < STEPS; i++) {
        random_step(first);
        if (i == STEPS / 2) {
            third = fixture_copy(first, NULL);
        }
        if (i % 1000 == 0) {
            namespace_free(fixture_copy(first, NULL));
        }
    }
    assert_true(applied_ok > STEPS / 3); /* enough commands succeeded to be meaningful */
    for (size_t i = 0; i < entry_count; i++) {
        (void)apply_packed(second, &entries[i]);
        if (i > STEPS / 2) {
            (void)apply_packed(third, &entries[i]);
        }
    }
    assert_int_equal(namespace_hash(second), namespace_hash(first));
    assert_int_equal(namespace_hash(third), namespace_hash(first));
    while (namespace_reap_wanted(first)) {
        (void)reap(first, 1000);
    }
    namespace_counts(first, &counts);
    assert_int_equal(check_tree(first, INODE_ROOT_ID), counts.files + counts.directories);
    namespace_free(first);
    namespace_free(second);
    namespace_free(third);
    free_log();
}

static void different_states_have_different_hashes(void **state)
{
    struct namespace *a = fixture_namespace(NULL);
    struct namespace *b = fixture_namespace(NULL);

    (void)state;
    assert_int_equal(namespace_hash(a), namespace_hash(b));
    (void)make_file(a, INODE_ROOT_ID, "x");
    assert_int_not_equal(namespace_hash(a), namespace_hash(b));
    (void)make_file(b, INODE_ROOT_ID, "y");
    assert_int_not_equal(namespace_hash(a), namespace_hash(b));
    namespace_free(a);
    namespace_free(b);
}

/* Loading a damaged stream must terminate, either with an error or without one (a changed name or
 * time). Checksums belong to the checkpoint file and are not tested here. */
static void loading_damaged_data_never_crashes(void **state)
{
    struct namespace *ns = fixture_namespace(NULL);
    struct buf saved = {0};
    uint8_t *copy;
    unsigned refused = 0;

    (void)state;
    seed = 99;
    free_log();
    for (size_t i = 0; i < 80; i++) {
        random_step(ns);
    }
    assert_true(namespace_save(ns, fixture_sink, &saved));
    copy = malloc(saved.length_bytes);
    assert_non_null(copy);
    for (size_t at = 0; at < saved.length_bytes; at += ITERATIONS_DIVISOR) {
        static const uint8_t flips[] = {0x01, 0x80, 0xFF};

        for (unsigned i = 0; i < 4; i++) {
            struct namespace *loaded;
            /* The last variant truncates the stream here. */
            struct fixture_source source = {.data = copy, .left = i < 3 ? saved.length_bytes : at};

            memcpy(copy, saved.data, saved.length_bytes);
            if (i < 3) {
                copy[at] ^= flips[i];
            }
            loaded = fixture_new(NULL);
            if (namespace_load(loaded, fixture_read, &source, NULL) != ALX_OK) {
                refused++;
            } else {
                assert_true(i < 3);
                (void)namespace_hash(loaded);
            }
            namespace_free(loaded);
        }
    }
    assert_true(refused > saved.length_bytes / ITERATIONS_DIVISOR);
    free(copy);
    buf_deinit(&saved);
    namespace_free(ns);
    free_log();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(full_replay_equals_checkpoint_plus_replay),
        cmocka_unit_test(different_states_have_different_hashes),
    };
    const struct CMUnitTest damage[] = {
        cmocka_unit_test(loading_damaged_data_never_crashes),
    };

    return cmocka_run_group_tests_name("HEAP", tests, NULL, NULL) +
           cmocka_run_group_tests_name("ROCKS", tests, fixture_on_disk, fixture_off_disk) +
           cmocka_run_group_tests_name("damage", damage, NULL, NULL);
}
