/* Guarantees of the on-disk metastore beyond test_metastore.c: atomic commits, disk errors, copies
 * and frozen views. */
#include <dirent.h>
#include <fcntl.h>
#include <sys/mount.h>

#include "master/metastore/metastore_hot.h"
#include "master/metastore/metastore_arena.h"
#include "namespace_fixture.h"

static char folder[80];
static struct metastore_rocks_options options;

static int set_up(void **state)
{
    assert_int_equal(fixture_on_disk(state), 0);
    (void)snprintf(folder, sizeof(folder), "%s/store", fixture_folder);
    options = fixture_rocks(folder);
    return 0;
}

static struct namespace *open_namespace(void)
{
    struct namespace_options with_store = {.rocks = &options};
    struct namespace *ns = NULL;
    struct alx_error error;

    if (namespace_new(&with_store, &ns, &error) != ALX_OK) {
        fail_msg("%s", error.message);
    }
    return ns;
}

static void make_files(struct namespace *ns, unsigned first, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        char name[32];

        (void)snprintf(name, sizeof(name), "file-%06u", first + i);
        (void)make_file(ns, INODE_ROOT_ID, name);
    }
}

static struct namespace_counts counts_of(struct namespace *ns)
{
    struct namespace_counts counts;

    namespace_rdlock(ns);
    namespace_counts(ns, &counts);
    namespace_rdunlock(ns);
    return counts;
}

static void state_survives_reopening(void **state)
{
    Alluxd__Journal__SetAttributes set = ALLUXD__JOURNAL__SET_ATTRIBUTES__INIT;
    struct namespace *ns = open_namespace();
    uint64_t pinned, hash, next, ids[4];

    (void)state;
    assert_int_equal(fixture_mount_root(ns), ALX_OK);
    make_files(ns, 0, 700);
    pinned = make_file(ns, INODE_ROOT_ID, "pinned");
    set.has_pinned = set.pinned = 1;
    assert_int_equal(try_set(ns, pinned, &set), ALX_OK);
    hash = namespace_hash(ns);
    next = namespace_allocate(ns, 1);
    namespace_free(ns);

    ns = open_namespace();
    assert_int_equal(namespace_hash(ns), hash);
    assert_int_equal(namespace_position(ns).index, fixture_index);
    assert_true(namespace_allocate(ns, 1) >= next);
    assert_int_equal(namespace_set_ids(ns, NAMESPACE_PINNED, 0, ids, 4), 1);
    assert_int_equal(ids[0], pinned);
    assert_int_equal(namespace_set_count(ns, NAMESPACE_INCOMPLETE), 701);
    assert_int_equal(counts_of(ns).files, 701);
    namespace_free(ns);
}

static void state_of_another_journal_is_dropped(void **state)
{
    struct namespace_position position;
    struct namespace *ns = open_namespace();

    (void)state;
    assert_int_equal(namespace_resume(ns, "first", &position, NULL), ALX_OK);
    assert_int_equal(position.index, 0);
    assert_int_equal(fixture_mount_root(ns), ALX_OK);
    assert_int_equal(namespace_resume(ns, "first", &position, NULL), ALX_OK);
    assert_int_equal(position.index, fixture_index);
    namespace_free(ns);

    ns = open_namespace();
    assert_int_equal(namespace_resume(ns, "second", &position, NULL), ALX_OK);
    assert_int_equal(position.index, 0);
    assert_true(namespace_is_empty(ns));
    namespace_free(ns);
}

/* ---------------------------------------------------------------- memory-only reads */

/* Return the number of fetches from disk needed before @lookup succeeds. */
static unsigned fetches_until(struct metastore *store,
                              bool (*lookup)(const struct metastore *store))
{
    struct metastore_misses misses = {0};
    bool unread = false;
    unsigned count = 0;

    (void)metastore_watch(&unread);
    metastore_use_memory_only(&misses);
    while (!lookup(store)) {
        assert_true(unread);
        assert_true(misses.any);
        assert_in_range(++count, 1, 20);
        unread = misses.any = false;
        metastore_fetch(store, &misses);
    }
    assert_false(unread);
    metastore_use_memory_only(NULL);
    (void)metastore_watch(NULL);
    return count;
}

static bool sees_a_child(const struct metastore *store)
{
    struct inode_view view;

    return metastore_child(store, INODE_ROOT_ID, "file-000123", 11, &view);
}

static bool sees_an_id(const struct metastore *store)
{
    struct inode_view view;

    return metastore_find(store, INODE_ROOT_CONTAINER, &view);
}

static bool sees_a_page(const struct metastore *store)
{
    struct inode_view views[100];

    return metastore_children(store, INODE_ROOT_ID, "file-000500", views, 100) == 100;
}

static void memory_only_reads_succeed_after_fetching(void **state)
{
    static bool (*const lookups[])(const struct metastore *) = {sees_a_child, sees_an_id,
                                                                sees_a_page};
    struct namespace *ns = open_namespace();
    struct metastore *store;
    struct inode_view view;
    struct metastore_misses misses = {0};

    (void)state;
    assert_int_equal(fixture_mount_root(ns), ALX_OK);
    make_files(ns, 0, 1000);
    namespace_free(ns); /* flushes the SST files */
    options.hot.records_max = 0;
    for (size_t i = 0; i < sizeof(lookups) / sizeof(lookups[0]); i++) {
        assert_int_equal(metastore_rocks_new(&options, &store, NULL), ALX_OK);
        assert_true(fetches_until(store, lookups[i]) > 0);
        assert_int_equal(fetches_until(store, lookups[i]), 0);
        metastore_free(store);
    }
    assert_int_equal(metastore_rocks_new(&options, &store, NULL), ALX_OK);
    assert_true(sees_a_child(store)); /* a normal read needs no fetch */
    metastore_use_memory_only(&misses);
    assert_false(metastore_child(store, INODE_ROOT_ID, "nothing", 7, &view));
    metastore_use_memory_only(NULL);
    metastore_free(store);
}

/* ---------------------------------------------------------------- disk errors */

/* Overwrite parts of each SST file, so that RocksDB's checksums fail. */
static void damage_tables(void)
{
    char noise[64];
    DIR *dir = opendir(folder);
    const struct dirent *entry;
    unsigned damaged = 0;

    assert_non_null(dir);
    memset(noise, 0x5A, sizeof(noise));
    while ((entry = readdir(dir)) != NULL) {
        size_t bytes = strlen(entry->d_name);
        int fd;

        if (bytes < 4 || strcmp(entry->d_name + bytes - 4, ".sst") != 0) {
            continue;
        }
        fd = openat(dirfd(dir), entry->d_name, O_WRONLY | O_CLOEXEC);
        assert_true(fd >= 0);
        for (off_t at = 0; at < 4096; at += 1024) {
            assert_int_equal(pwrite(fd, noise, sizeof(noise), at), sizeof(noise));
        }
        (void)close(fd);
        damaged++;
    }
    (void)closedir(dir);
    assert_true(damaged > 0);
}

static void read_errors_are_reported_and_change_nothing(void **state)
{
    struct namespace_position before;
    struct inode_view view;
    struct namespace *ns;
    struct metastore *store = NULL;
    struct alx_error error;
    bool unread = false;

    (void)state;
    options.hot.records_max = 0;
    ns = open_namespace();
    assert_int_equal(fixture_mount_root(ns), ALX_OK);
    make_files(ns, 0, 300);
    before = namespace_position(ns);
    namespace_free(ns); /* flushes the SST files */
    damage_tables();
    if (metastore_rocks_new(&options, &store, &error) != ALX_OK) {
        assert_int_equal(error.code, ALX_DATA_LOSS); /* detecting it on open is fine too */
        return;
    }
    (void)metastore_watch(&unread);
    assert_false(metastore_child(store, INODE_ROOT_ID, "file-000000", 11, &view));
    assert_true(unread);
    unread = false;
    assert_int_equal(metastore_children(store, INODE_ROOT_ID, "", &view, 1), 0);
    assert_true(unread);
    (void)metastore_watch(NULL);
    metastore_free(store);
    assert_true(before.index > 0);
}

/* A read error during a change rolls back the change's whole group. */
static void a_group_with_a_read_error_is_rolled_back(void **state)
{
    struct namespace *ns = open_namespace();
    struct namespace_position position;
    struct alx_error error;
    uint64_t hash;

    (void)state;
    assert_int_equal(fixture_mount_root(ns), ALX_OK);
    make_files(ns, 0, 20);
    hash = namespace_hash(ns);
    position = namespace_position(ns);
    namespace_wrlock(ns);
    {
        struct namespace_result result;
        Alluxd__Journal__Command command = ALLUXD__JOURNAL__COMMAND__INIT;
        Alluxd__Journal__SetKeys keys = ALLUXD__JOURNAL__SET_KEYS__INIT;
        Alluxd__Journal__KeyValue key = ALLUXD__JOURNAL__KEY_VALUE__INIT, *all[] = {&key};

        key.space = key.key = key.value = (char *)(uintptr_t) "x";
        keys.n_keys = 1;
        keys.keys = all;
        command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_SET_KEYS;
        command.set_keys = &keys;
        assert_int_equal(namespace_apply(ns, &command, &result, NULL), ALX_OK);
        assert_string_equal(namespace_key(ns, "x", "x"), "x");
        metastore_flag_read_error(); /* as the metastore would */
    }
    position.index++;
    assert_int_equal(namespace_commit(ns, position, &error), ALX_UNAVAILABLE);
    namespace_wrunlock(ns);
    assert_null(namespace_key(ns, "x", "x"));
    assert_int_equal(namespace_position(ns).index, position.index - 1);
    assert_int_equal(namespace_hash(ns), hash);
    make_files(ns, 20, 1); /* later changes succeed */
    namespace_free(ns);
}

static void a_full_disk_refuses_changes_until_space_is_freed(void **state)
{
    struct metastore *store = NULL;
    enum alx_code code = ALX_OK;
    struct alx_error error;
    struct inode_view inode = {.parent_id = 0,
                               .name = "",
                               .owner = "o",
                               .group = "g",
                               .directory = true,
                               .completed = true,
                               .id = INODE_ROOT_ID};
    uint64_t container = 1;
    char name[16];

    (void)state;
    assert_int_equal(mkdir(folder, 0700), 0);
    if (mount("tmpfs", folder, "tmpfs", 0, "size=8m") != 0) {
        skip(); /* needs root */
    }
    assert_int_equal(metastore_rocks_new(&options, &store, NULL), ALX_OK);
    metastore_put(store, NULL, &inode);
    inode.parent_id = INODE_ROOT_ID;
    inode.name = name;
    inode.directory = false;
    while (code == ALX_OK && container < 2000000) {
        for (unsigned i = 0; i < 64; i++) {
            inode.id = id_file(++container);
            inode.name_bytes = (uint8_t)snprintf(name, sizeof(name), "%u", /* unique */
                                                 (uint32_t)container * 2654435761u);
            inode.creation_ms = (int64_t)(hash_u64(container) >> 20); /* does not compress */
            inode.modification_ns = (int64_t)(hash_u64(~container) >> 1);
            metastore_put(store, NULL, &inode);
        }
        code = metastore_rocks_commit(store, &error);
        code = code == ALX_OK ? metastore_rocks_settle(store, &error) : code;
    }
    assert_int_equal(code, ALX_RESOURCE_EXHAUSTED);
    assert_int_equal(error.posix, ENOSPC);
    assert_int_equal(mount("tmpfs", folder, "tmpfs", MS_REMOUNT, "size=256m"), 0);
    assert_int_equal(metastore_rocks_reopen(store, &error), ALX_OK);
    /* The state on disk is consistent: the directory's child count matches its children. */
    {
        struct inode_view root, children[64];
        char after[16] = "";
        uint64_t seen = 0;
        size_t got;

        assert_true(metastore_get(store, INODE_ROOT_ID, &root));
        do {
            got = metastore_children(store, INODE_ROOT_ID, after, children, 64);
            seen += got;
            if (got > 0) {
                (void)snprintf(after, sizeof(after), "%s", children[got - 1].name);
            }
            metastore_release(store);
        } while (got == 64);
        assert_int_equal(seen, root.length_bytes);
        assert_true(seen > 0);
    }
    metastore_free(store);
    assert_int_equal(umount(folder), 0);
}

/* ---------------------------------------------------------------- copies */

static void a_frozen_view_ignores_later_changes(void **state)
{
    struct namespace *ns = open_namespace();
    struct namespace *frozen = NULL;
    uint64_t hash;

    (void)state;
    assert_int_equal(fixture_mount_root(ns), ALX_OK);
    make_files(ns, 0, 500);
    hash = namespace_hash(ns);
    assert_int_equal(namespace_freeze(ns, &frozen, NULL), ALX_OK);
    make_files(ns, 500, 500);
    assert_int_not_equal(namespace_hash(ns), hash);
    assert_int_equal(namespace_hash(frozen), hash);
    assert_int_equal(counts_of(frozen).files, 500);
    namespace_free(frozen);
    namespace_free(ns);
}

static void a_copied_folder_is_a_whole_state(void **state)
{
    struct namespace *ns = open_namespace();
    struct namespace *other;
    char copy[96];
    uint64_t hash;

    (void)state;
    (void)snprintf(copy, sizeof(copy), "%s/copy", fixture_folder);
    assert_int_equal(fixture_mount_root(ns), ALX_OK);
    make_files(ns, 0, 500);
    hash = namespace_hash(ns);
    assert_int_equal(namespace_copy_folder(ns, copy, NULL), ALX_OK);
    make_files(ns, 500, 10);
    other = fixture_new(NULL);
    assert_int_equal(namespace_adopt_folder(other, copy, NULL), ALX_OK);
    assert_int_equal(namespace_hash(other), hash);
    make_files(other, 900, 10); /* must not modify the copy */
    assert_int_equal(namespace_adopt_folder(ns, copy, NULL), ALX_OK);
    assert_int_equal(namespace_hash(ns), hash);
    namespace_free(other);
    namespace_free(ns);
}

/* ---------------------------------------------------------------- hot records */

/* Count the cached keys below @end. */
static uint64_t count_hot(struct hot *hot, uint64_t end)
{
    uint64_t count = 0;
    size_t bytes;

    for (uint64_t i = 0; i < end; i++) {
        count += hot_get(hot, &i, sizeof(i), &bytes) != NULL;
        metastore_arena_release();
    }
    return count;
}

static void hot_cache_is_bounded_and_keeps_used_records(void **state)
{
    struct hot_options few = {.records_max = 10000, .high = 0.85, .low = 0.8, .evict_batch = 1000};
    struct hot *hot = hot_new(&few);
    size_t bytes;

    (void)state;
    assert_non_null(hot);
    for (uint64_t i = 0; i < 200000; i++) {
        uint64_t favourite = i % 100;

        if (i >= 100) {
            const char *got = hot_get(hot, &favourite, sizeof(favourite), &bytes);

            assert_non_null(got);
            assert_int_equal(bytes, sizeof(i));
            assert_memory_equal(got, &favourite, sizeof(favourite));
        }
        hot_put(hot, &i, sizeof(i), &i, sizeof(i));
        metastore_arena_release();
    }
    assert_in_range(count_hot(hot, 200000), few.records_max / 2, few.records_max);
    hot_clear(hot);
    assert_int_equal(count_hot(hot, 200000), 0);
    hot_free(hot);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, fixture_off_disk)
    const struct CMUnitTest tests[] = {
        TEST(state_survives_reopening),
        TEST(state_of_another_journal_is_dropped),
        TEST(memory_only_reads_succeed_after_fetching),
        TEST(read_errors_are_reported_and_change_nothing),
        TEST(a_group_with_a_read_error_is_rolled_back),
        TEST(a_full_disk_refuses_changes_until_space_is_freed),
        TEST(a_frozen_view_ignores_later_changes),
        TEST(a_copied_folder_is_a_whole_state),
        TEST(hot_cache_is_bounded_and_keeps_used_records),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
