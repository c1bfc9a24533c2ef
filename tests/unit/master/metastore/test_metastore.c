/* The contract common to all metastores, plus tests specific to the heap metastore. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <ftw.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/base/ids.h"
#include "common/base/map.h"
#include "iterations.h"
#include "master/metastore/metastore.h"
#include "master/metastore/metastore_rocks.h"

#define ROOT INODE_ROOT_ID

static struct metastore *store;
static bool on_disk;
static char folder[64];
static uint64_t changes; /* every third change is followed by a commit */

static void commit(void)
{
    struct alx_error error;

    if (on_disk && metastore_rocks_commit(store, &error) != ALX_OK) {
        fail_msg("%s", error.message);
    }
}

static void put_view(const struct inode_view *inode)
{
    struct inode_view before;
    bool is_new = !metastore_find(store, id_container(inode->id), &before);

    metastore_put(store, is_new ? NULL : &before, inode);
    if (++changes % 3 == 0) {
        commit();
    }
}

static void remove_id(uint64_t id)
{
    struct inode_view inode;

    assert_true(metastore_get(store, id, &inode));
    metastore_remove(store, &inode);
    if (++changes % 3 == 0) {
        commit();
    }
}

static struct inode_view plain(uint64_t id, uint64_t parent_id, const char *name)
{
    return (struct inode_view){
        .id = id,
        .parent_id = parent_id,
        .name = name,
        .name_bytes = (uint8_t)strlen(name),
        .owner = "alice",
        .group = "staff",
        .mode = 0644,
        .directory = !id_is_file(id),
        .completed = true,
        .block_bytes = id_is_file(id) ? 65536 : 0,
        .creation_ms = 1700000000000,
        .modification_ns = 1700000000001000000,
        .access_ns = 1700000000002000000,
        .change_ns = 1700000000001000000,
    };
}

static void put_root(void)
{
    struct inode_view root = plain(ROOT, 0, "");

    put_view(&root);
}

static uint64_t put(uint64_t container, bool directory, uint64_t parent_id, const char *name)
{
    struct inode_view inode =
        plain(directory ? id_directory(container) : id_file(container), parent_id, name);

    put_view(&inode);
    return inode.id;
}

static struct inode_view get(uint64_t id)
{
    struct inode_view view;

    assert_true(metastore_get(store, id, &view));
    return view;
}

static int new_heap(void **state)
{
    (void)state;
    assert_int_equal(metastore_heap_new(&store, NULL), ALX_OK);
    put_root();
    return 0;
}

static int remove_visit(const char *path, const struct stat *status, int flag, struct FTW *ftw)
{
    (void)status;
    (void)flag;
    (void)ftw;
    return remove(path);
}

static struct metastore_rocks_options rocks_options(void)
{
    struct metastore_rocks_options options;

    metastore_rocks_options_init(&options);
    options.folder = folder;
    options.write_buffer_bytes = 1u << 20;
    options.free_bytes_min = 0;
    return options;
}

static int new_rocks_with(uint64_t hot_records)
{
    struct metastore_rocks_options options = rocks_options();
    struct alx_error error;

    (void)snprintf(folder, sizeof(folder), "/tmp/alx-metastore-XXXXXX");
    assert_non_null(mkdtemp(folder));
    options.hot.records_max = hot_records;
    if (metastore_rocks_new(&options, &store, &error) != ALX_OK) {
        fail_msg("%s", error.message);
    }
    on_disk = true;
    put_root();
    return 0;
}

static int new_rocks(void **state)
{
    (void)state;
    return new_rocks_with(100000);
}

static int new_cold_rocks(void **state)
{
    (void)state;
    return new_rocks_with(0);
}

static int free_store(void **state)
{
    (void)state;
    metastore_free(store);
    store = NULL;
    if (on_disk) {
        on_disk = false;
        return nftw(folder, remove_visit, 16, FTW_DEPTH | FTW_PHYS);
    }
    return 0;
}

static void every_field_round_trips(void **state)
{
    static const uint8_t opt_attrs[] = {1, 2, 3, 0, 5};
    struct inode_view in = plain(id_file(77), ROOT, "name with blanks");
    struct inode_view out;

    (void)state;
    in.length_bytes = 65536 * 3 + 1;
    in.mode = 07644;
    in.modification_ns = -1;
    in.access_ns = 999999;
    in.change_ns = 1700000000003000000;
    in.persistence = INODE_TO_BE_PERSISTED;
    in.pinned = in.has_ttl = in.has_replication = in.has_opt_attrs = in.has_fingerprint = in.link =
        true;
    in.opt_attrs = opt_attrs;
    in.opt_attrs_bytes = sizeof(opt_attrs);
    in.fingerprint_head = "TYPE:FILE CONTENT_HASH:";
    in.fingerprint = "xyz 12";
    in.fingerprint_bytes = 6;
    put_view(&in);
    out = get(in.id);
    assert_int_equal(out.id, in.id);
    assert_int_equal(out.parent_id, ROOT);
    assert_string_equal(out.name, in.name);
    assert_int_equal(out.name_bytes, in.name_bytes);
    assert_string_equal(out.owner, "alice");
    assert_string_equal(out.group, "staff");
    assert_int_equal(out.mode, 07644);
    assert_int_equal(out.length_bytes, in.length_bytes);
    assert_int_equal(out.block_bytes, 65536);
    assert_int_equal(out.block_count, 4);
    assert_int_equal(out.creation_ms, in.creation_ms);
    assert_int_equal(out.modification_ns, in.modification_ns);
    assert_int_equal(out.access_ns, in.access_ns);
    assert_int_equal(out.change_ns, in.change_ns);
    assert_int_equal(out.persistence, INODE_TO_BE_PERSISTED);
    assert_true(out.pinned && out.has_ttl && out.has_replication && out.completed && out.link);
    assert_false(out.directory || out.mount_point || out.children_loaded);
    assert_int_equal(out.opt_attrs_bytes, sizeof(opt_attrs));
    assert_memory_equal(out.opt_attrs, opt_attrs, sizeof(opt_attrs));
    assert_string_equal(out.fingerprint_head, in.fingerprint_head);
    assert_int_equal(out.fingerprint_bytes, 6);
    assert_memory_equal(out.fingerprint, "xyz 12", 6);
}

static void extreme_values_round_trip(void **state)
{
    static const int64_t times[] = {0, -1, -9000000000000000000, 9000000000123456789};
    static const uint64_t blocks[] = {1, 3, 65536, 1ull << 40, (1ull << 40) - 1};
    char name[256];

    (void)state;
    memset(name, 'n', 255);
    name[255] = '\0';
    for (size_t i = 0; i < sizeof(times) / sizeof(times[0]); i++) {
        for (size_t j = 0; j < sizeof(blocks) / sizeof(blocks[0]); j++) {
            struct inode_view in = plain(id_file(ID_CONTAINER_MAX), ROOT, name);
            struct inode_view out;

            in.creation_ms = in.modification_ns = in.access_ns = in.change_ns = times[i];
            in.creation_ms /= 1000000;
            in.block_bytes = blocks[j];
            in.length_bytes = (1ull << 50) - 1;
            in.has_fingerprint = true;
            in.fingerprint_head = "";
            in.fingerprint = name;
            in.fingerprint_bytes = METASTORE_FINGERPRINT_MAX;
            put_view(&in);
            out = get(in.id);
            assert_int_equal(out.creation_ms, times[i] / 1000000);
            assert_int_equal(out.modification_ns, times[i]);
            assert_int_equal(out.access_ns, times[i]);
            assert_int_equal(out.change_ns, times[i]);
            assert_int_equal(out.block_bytes, blocks[j]);
            assert_int_equal(out.length_bytes, in.length_bytes);
            assert_int_equal(out.name_bytes, 255);
            assert_string_equal(out.name, name);
        }
    }
}

static void an_incomplete_file_has_blocks_and_no_length(void **state)
{
    struct inode_view in = plain(id_file(5), ROOT, "f");

    (void)state;
    in.completed = false;
    in.block_count = 17;
    put_view(&in);
    assert_int_equal(get(in.id).block_count, 17);
    assert_int_equal(get(in.id).length_bytes, 0);
}

static void an_id_names_only_its_own_kind(void **state)
{
    struct inode_view view;

    (void)state;
    (void)put(9, false, ROOT, "f");
    assert_true(metastore_get(store, id_file(9), &view));
    assert_false(metastore_get(store, id_directory(9), &view));
    assert_false(metastore_get(store, id_block(9, 0) + 3, &view));
    assert_false(metastore_get(store, id_file(10), &view));
    assert_false(metastore_get(store, UINT64_MAX, &view));
}

static void children_are_counted(void **state)
{
    uint64_t a = put(10, true, ROOT, "a");
    uint64_t b = put(11, true, ROOT, "b");
    struct inode_view moved;

    (void)state;
    assert_int_equal(get(ROOT).length_bytes, 2);
    (void)put(12, false, a, "x");
    assert_int_equal(get(a).length_bytes, 1);
    moved = get(id_file(12));
    moved.parent_id = b;
    moved.name = "y";
    moved.name_bytes = 1;
    put_view(&moved);
    assert_int_equal(get(a).length_bytes, 0);
    assert_int_equal(get(b).length_bytes, 1);
    remove_id(id_file(12));
    remove_id(a);
    assert_int_equal(get(b).length_bytes, 0);
    assert_int_equal(get(ROOT).length_bytes, 1);
}

static void a_directory_keeps_its_count_when_put_again(void **state)
{
    uint64_t a = put(10, true, ROOT, "a");
    struct inode_view view;

    (void)state;
    (void)put(11, false, a, "x");
    view = get(a);
    view.mode = 0700;
    view.length_bytes = 99;
    put_view(&view);
    assert_int_equal(get(a).length_bytes, 1);
    assert_int_equal(get(a).mode, 0700);
}

static void a_moved_inode_is_found_only_at_its_new_place(void **state)
{
    uint64_t a = put(10, true, ROOT, "a");
    struct inode_view view;

    (void)state;
    (void)put(11, false, ROOT, "old name");
    view = get(id_file(11));
    view.parent_id = a;
    view.name = "a new name that is much longer than the old one was, so that it needs more room";
    view.name_bytes = (uint8_t)strlen(view.name);
    put_view(&view);
    assert_false(metastore_child(store, ROOT, "old name", 8, &view));
    assert_true(
        metastore_child(store, a, get(id_file(11)).name, get(id_file(11)).name_bytes, &view));
    assert_int_equal(view.id, id_file(11));
}

static void attributes_may_grow_shrink_and_vanish(void **state)
{
    struct inode_view in = plain(id_file(11), ROOT, "f");
    static const uint32_t sizes[] = {0, 1, 7, 100, 256, 257, 70000, 300, 256, 5, 70000, 0};
    uint8_t *data = malloc(70000);

    (void)state;
    assert_non_null(data);
    for (size_t i = 0; i < 70000; i++) {
        data[i] = (uint8_t)(i * 7);
    }
    for (size_t i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++) {
        struct inode_view out;

        in.has_opt_attrs = sizes[i] > 0;
        in.opt_attrs = data;
        in.opt_attrs_bytes = sizes[i];
        put_view(&in);
        out = get(in.id);
        assert_int_equal(out.has_opt_attrs, sizes[i] > 0);
        if (sizes[i] > 0) {
            assert_int_equal(out.opt_attrs_bytes, sizes[i]);
            assert_memory_equal(out.opt_attrs, data, sizes[i]);
        }
        /* A view read from the metastore can be put back with its attributes. */
        out.mode = 0600 + (uint32_t)i;
        put_view(&out);
        out = get(in.id);
        assert_int_equal(out.mode, 0600 + i);
        assert_true(sizes[i] == 0 || memcmp(out.opt_attrs, data, sizes[i]) == 0);
    }
    in.has_opt_attrs = true;
    in.opt_attrs_bytes = 5000;
    put_view(&in); /* must be freed with the metastore, or a leak is reported */
    free(data);
}

static void listing_is_in_byte_order(void **state)
{
    static const char *const names[] = {"Z",  "a", "a.b",      "a/", "aa",
                                        "ab", "b", "\xc3\xa4", "1",  "10"};
    static const char *const sorted[] = {"1",  "10", "Z",  "a", "a.b",
                                         "a/", "aa", "ab", "b", "\xc3\xa4"};
    struct inode_view views[16];
    uint64_t dir = put(10, true, ROOT, "d");
    uint64_t other = put(11, true, ROOT, "e");

    (void)state;
    for (size_t i = 0; i < 10; i++) {
        (void)put(20 + i, false, dir, names[i]);
    }
    (void)put(50, false, other, "stranger");
    assert_int_equal(metastore_children(store, dir, "", views, 16), 10);
    for (size_t i = 0; i < 10; i++) {
        assert_string_equal(views[i].name, sorted[i]);
    }
    assert_int_equal(metastore_children(store, dir, "a", views, 3), 3);
    assert_string_equal(views[0].name, "a.b");
    assert_int_equal(metastore_children(store, dir, "a0", views, 16), 4);
    assert_string_equal(views[0].name, "aa");
    assert_int_equal(metastore_children(store, dir, "\xff", views, 16), 0);
    assert_int_equal(metastore_children(store, other, "", views, 16), 1);
    assert_int_equal(metastore_children(store, id_directory(99), "", views, 16), 0);
    assert_int_equal(metastore_children(store, 0, "", views, 16), 0); /* not the root itself */
}

/* Runs with and without times that need the longer encoding. */
static void touch_sets_only_the_times(void **state)
{
    (void)state;
    for (unsigned odd = 0; odd < 2; odd++) {
        struct inode_view in = plain(id_directory(11 + odd), ROOT, odd ? "odd" : "even"), out;

        in.modification_ns += odd;
        in.access_ns += odd;
        put_view(&in);
        metastore_touch(store, in.id, 5);
        if (odd) {
            commit();
        }
        out = get(in.id);
        assert_int_equal(out.modification_ns, 5000000);
        assert_int_equal(out.change_ns, 5000000);
        assert_int_equal(out.access_ns, in.access_ns);
        assert_int_equal(out.creation_ms, in.creation_ms);
        assert_int_equal(out.mode, 0644);
        assert_string_equal(out.group, "staff");
    }
}

struct scan {
    uint64_t parent;
    char name[256];
    size_t count;
};

static bool scan_visit(void *context, const struct inode_view *inode)
{
    struct scan *scan = context;

    assert_true(inode->parent_id > scan->parent ||
                (inode->parent_id == scan->parent &&
                 (scan->count == 0 || strcmp(inode->name, scan->name) > 0)));
    scan->parent = inode->parent_id;
    (void)snprintf(scan->name, sizeof(scan->name), "%s", inode->name);
    scan->count++;
    return scan->count < 1000;
}

static void a_scan_sees_all_in_order_and_can_stop(void **state)
{
    struct scan scan = {0};

    (void)state;
    for (uint64_t i = 0; i < 600; i++) {
        char name[32];

        (void)snprintf(name, sizeof(name), "%llu", (unsigned long long)hash_u64(i));
        (void)put(100 + i, i % 10 == 0, i < 10 ? ROOT : id_directory(100 + i / 100 * 10), name);
    }
    assert_true(metastore_scan(store, scan_visit, &scan));
    assert_int_equal(scan.count, 601);
    scan = (struct scan){.count = 0};
    for (uint64_t i = 0; i < 600; i++) {
        char name[32];

        (void)snprintf(name, sizeof(name), "more-%llu", (unsigned long long)i);
        (void)put(1000 + i, false, ROOT, name);
    }
    assert_false(metastore_scan(store, scan_visit, &scan));
    assert_int_equal(scan.count, 1000);
}

/* ---------------------------------------------------------------- against a model */

#define MODEL_SLOTS 3000u
#define MODEL_STEPS ITERATIONS(60000u)

struct model_inode {
    bool exists;
    uint64_t parent_slot; /* a directory */
    char name[40];
    uint64_t length;
    size_t children;
};

static uint64_t seed;

static uint64_t random_below(uint64_t limit)
{
    seed = hash_u64(seed + 0x9e3779b97f4a7c15ull);
    return seed % limit;
}

/* Slot 0 is the root; slots below 100 are directories. Container = slot + 1. */
static uint64_t slot_id(uint64_t slot)
{
    return slot < 100 ? id_directory(slot + 1) : id_file(slot + 1);
}

static bool name_exists(const struct model_inode *model, uint64_t parent_slot, const char *name)
{
    for (size_t i = 0; i < MODEL_SLOTS; i++) {
        if (model[i].exists && i != 0 && model[i].parent_slot == parent_slot &&
            strcmp(model[i].name, name) == 0) {
            return true;
        }
    }
    return false;
}

static void model_step(struct model_inode *model)
{
    uint64_t slot = 1 + random_below(MODEL_SLOTS - 1);
    uint64_t parent = random_below(100);
    struct model_inode *inode = &model[slot];
    char name[40];
    struct inode_view view;

    while (!model[parent].exists) {
        parent = random_below(100);
    }
    (void)snprintf(name, sizeof(name), "%.*s%llu", (int)random_below(20),
                   "abcdefghijklmnopqrstuvwxyz", (unsigned long long)random_below(50));
    /* Directories only move to the root, so that the model needs no test for cycles. */
    parent = slot < 100 ? 0 : parent;
    if (inode->exists && random_below(3) == 0) {
        if (inode->children == 0) {
            remove_id(slot_id(slot));
            model[inode->parent_slot].children--;
            inode->exists = false;
        }
        return;
    }
    if (name_exists(model, parent, name)) {
        return;
    }
    view = plain(slot_id(slot), slot_id(parent), name);
    view.length_bytes = random_below(1ull << 40);
    put_view(&view);
    if (inode->exists) {
        model[inode->parent_slot].children--;
    }
    model[parent].children++;
    inode->exists = true;
    inode->parent_slot = parent;
    inode->length = view.length_bytes;
    (void)snprintf(inode->name, sizeof(inode->name), "%s", name);
}

static void compare_with_model(const struct model_inode *model)
{
    for (size_t i = 0; i < MODEL_SLOTS; i++) {
        struct inode_view view;

        assert_int_equal(metastore_get(store, slot_id(i), &view), model[i].exists);
        if (!model[i].exists) {
            continue;
        }
        assert_string_equal(view.name, model[i].name);
        assert_int_equal(view.length_bytes, i < 100 ? model[i].children : model[i].length);
        if (i != 0) {
            assert_true(metastore_child(store, slot_id(model[i].parent_slot), model[i].name,
                                        strlen(model[i].name), &view));
            assert_int_equal(view.id, slot_id(i));
        }
    }
    for (size_t i = 0; i < 100; i++) {
        struct inode_view views[7];
        char after[256] = "";
        size_t seen = 0;
        size_t got;

        if (!model[i].exists) {
            continue;
        }
        do {
            got = metastore_children(store, slot_id(i), after, views, 7);
            for (size_t j = 0; j < got; j++) {
                assert_true(strcmp(views[j].name, after) > 0);
                (void)snprintf(after, sizeof(after), "%s", views[j].name);
            }
            seen += got;
        } while (got == 7);
        assert_int_equal(seen, model[i].children);
    }
}

static void random_changes_match_a_model(void **state)
{
    struct model_inode *model = calloc(MODEL_SLOTS, sizeof(*model));

    (void)state;
    assert_non_null(model);
    seed = 42;
    model[0].exists = true;
    for (unsigned i = 0; i < MODEL_STEPS; i++) {
        model_step(model);
        if (i % (MODEL_STEPS / 6) == 0) {
            compare_with_model(model);
        }
    }
    compare_with_model(model);
    free(model);
}

/* ---------------------------------------------------------------- memory */

#define MANY 200000u

static void fill(uint64_t first, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        char name[32];

        (void)snprintf(name, sizeof(name), "image-%010u", i);
        (void)put(first + i, false, ROOT, name);
    }
}

static void a_file_takes_less_than_eighty_bytes(void **state)
{
    uint64_t before = metastore_bytes(store);

    (void)state;
    fill(1000, MANY);
    assert_true((metastore_bytes(store) - before) / MANY < 80);
}

static void memory_is_released_after_a_mass_delete(void **state)
{
    const unsigned count = ITERATIONS(MANY);
    uint64_t before = metastore_bytes(store);

    (void)state;
    fill(1000, count);
    for (unsigned i = 0; i < count; i++) {
        remove_id(id_file(1000 + (uint64_t)i * 7919 % count));
    }
    assert_true(metastore_bytes(store) <= before + (1u << 20));
    assert_int_equal(get(ROOT).length_bytes, 0);
}

/* ---------------------------------------------------------------- loading */

#define LOADED ITERATIONS(300000u)

static bool count_visit(void *context, const struct inode_view *inode)
{
    unsigned *count = context;
    char name[32];

    (void)snprintf(name, sizeof(name), "image-%010u", *count);
    assert_string_equal(inode->name, inode->parent_id == 0 ? "" : name);
    *count += inode->parent_id != 0;
    return true;
}

static void a_bulk_loaded_metastore_works_normally(void **state)
{
    struct inode_view root = plain(ROOT, 0, "");
    unsigned count = 0;

    (void)state;
    metastore_free(store);
    assert_int_equal(metastore_heap_new(&store, NULL), ALX_OK);
    root.length_bytes = LOADED;
    metastore_load(store, &root);
    for (unsigned i = 0; i < LOADED; i++) {
        char name[32];
        struct inode_view file;

        (void)snprintf(name, sizeof(name), "image-%010u", i);
        file = plain(id_file(1000 + (uint64_t)i * 7919 % LOADED), ROOT, name);
        metastore_load(store, &file);
    }
    metastore_load(store, NULL);
    assert_true(metastore_scan(store, count_visit, &count));
    assert_int_equal(count, LOADED);
    for (unsigned i = 0; i < LOADED; i += 2) {
        char name[32];

        (void)snprintf(name, sizeof(name), "image-%010u", i);
        assert_int_equal(get(id_file(1000 + (uint64_t)i * 7919 % LOADED)).name_bytes, strlen(name));
        assert_true(metastore_child(store, ROOT, name, strlen(name), &root));
        remove_id(root.id);
    }
    assert_int_equal(get(ROOT).length_bytes, LOADED / 2);
    (void)put(999, false, ROOT, "image-0000000000");
    assert_int_equal(get(ROOT).length_bytes, LOADED / 2 + 1);
}

int main(void)
{
#define EACH(name)                                                                                 \
    cmocka_unit_test_setup_teardown(name, new_heap, free_store),                                   \
        cmocka_unit_test_setup_teardown(name, new_rocks, free_store),                              \
        cmocka_unit_test_setup_teardown(name, new_cold_rocks, free_store)
#define HEAP(name) cmocka_unit_test_setup_teardown(name, new_heap, free_store)
    const struct CMUnitTest tests[] = {
        EACH(every_field_round_trips),
        EACH(extreme_values_round_trip),
        EACH(an_incomplete_file_has_blocks_and_no_length),
        EACH(an_id_names_only_its_own_kind),
        EACH(children_are_counted),
        EACH(a_directory_keeps_its_count_when_put_again),
        EACH(a_moved_inode_is_found_only_at_its_new_place),
        EACH(attributes_may_grow_shrink_and_vanish),
        EACH(listing_is_in_byte_order),
        EACH(touch_sets_only_the_times),
        EACH(a_scan_sees_all_in_order_and_can_stop),
        EACH(random_changes_match_a_model),
        HEAP(a_file_takes_less_than_eighty_bytes),
        HEAP(memory_is_released_after_a_mass_delete),
        HEAP(a_bulk_loaded_metastore_works_normally),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
