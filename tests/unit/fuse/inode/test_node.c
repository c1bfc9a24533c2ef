/* The inode table: lifetimes, names, and attributes cached from listings. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <cmocka.h>

#include "client/status/file_info.h"
#include "common/base/clock.h"
#include "fuse/inode/node.h"

#define TRUST_NS 600000000000ull

static uint64_t now(void)
{
    return clock_mono_ns(clock_real());
}

static struct alx_status *make_status(int64_t id, bool folder)
{
    Alluxio__Grpc__File__FileInfo info = ALLUXIO__GRPC__FILE__FILE_INFO__INIT;
    struct alx_status *status = NULL;
    struct alx_error err;

    info.fileid = id;
    info.folder = folder;
    info.completed = true;
    assert_int_equal(file_info_to_status(&info, &status, &err), ALX_OK);
    return status;
}

static struct node *look_up(struct node_table *table, struct node *parent, const char *name,
                            int64_t id)
{
    struct alx_status *status = make_status(id, false);
    bool late;
    struct node *node = node_look_up(table, parent, name, status, now(), &late);

    assert_non_null(node);
    alx_status_free(status);
    return node;
}

static struct node_table *new_table(const char *path)
{
    struct node_table *table = node_table_new(path, TRUST_NS);

    assert_non_null(table);
    node_table_trust(table, UINT64_MAX);
    return table;
}

static struct node *root_of(struct node_table *table)
{
    return node_of(table, FUSE_ROOT_ID);
}

static void check_path(struct node_table *table, struct node *node, const char *want)
{
    char path[PATH_BUFFER_BYTES];

    if (want == NULL) {
        assert_false(node_path(table, node, path));
    } else {
        assert_true(node_path(table, node, path));
        assert_string_equal(path, want);
    }
}

static void paths_follow_names(void **state)
{
    struct node_table *table = new_table("/root");
    struct node *d = look_up(table, root_of(table), "d", 1);
    struct node *f = look_up(table, d, "f", 2);
    char path[PATH_BUFFER_BYTES];

    (void)state;
    check_path(table, root_of(table), "/root");
    check_path(table, f, "/root/d/f");
    assert_true(node_child_path(table, d, "new", path));
    assert_string_equal(path, "/root/d/new");
    assert_true(node_rename(table, root_of(table), "d", root_of(table), "e", NULL));
    check_path(table, f, "/root/e/f");
    assert_true(node_rename(table, d, "f", root_of(table), "g", NULL));
    check_path(table, f, "/root/g");
    assert_true(node_is_below(table, f, root_of(table)));
    assert_false(node_is_below(table, f, d));
    assert_int_equal(node_ino(table, root_of(table)), FUSE_ROOT_ID);
    assert_ptr_equal(node_of(table, node_ino(table, f)), f);
    node_table_free(table);
    table = new_table("/");
    check_path(table, root_of(table), "/");
    check_path(table, look_up(table, root_of(table), "x", 1), "/x");
    node_table_free(table);
}

static void too_long_a_path_is_refused(void **state)
{
    struct node_table *table = new_table("/");
    struct node *node = root_of(table);
    char name[256], path[PATH_BUFFER_BYTES];

    (void)state;
    memset(name, 'n', 255);
    name[255] = '\0';
    for (unsigned i = 0; i < 15; i++) { /* 15 x 256 = 3,840 */
        node = look_up(table, node, name, i + 1);
    }
    name[254] = '\0';
    assert_true(node_child_path(table, node, name, path)); /* 4,095: the maximum */
    assert_int_equal(strlen(path), 4095);
    name[254] = 'n';
    assert_false(node_child_path(table, node, name, path));
    node_table_free(table);
}

static void a_node_lives_until_it_is_forgotten_with_its_children(void **state)
{
    struct node_table *table = new_table("/");
    struct node *d = look_up(table, root_of(table), "d", 1);
    struct node *f = look_up(table, d, "f", 2);

    (void)state;
    assert_ptr_equal(look_up(table, d, "f", 2), f);
    assert_int_equal(node_count(table), 2);
    node_forget(table, d, 1); /* its child holds it */
    assert_int_equal(node_count(table), 2);
    node_forget(table, f, 1);
    assert_int_equal(node_count(table), 2);
    node_hold(table, f);
    node_forget(table, f, 1);
    check_path(table, f, "/d/f");
    node_unhold(table, f);
    assert_int_equal(node_count(table), 0);
    node_forget(table, root_of(table), 5); /* the root stays */
    check_path(table, root_of(table), "/");
    node_table_free(table);
}

static void a_name_that_means_another_file_gets_another_node(void **state)
{
    struct node_table *table = new_table("/");
    struct node *old = look_up(table, root_of(table), "f", 1);
    struct node *new = look_up(table, root_of(table), "f", 2), *made;
    struct alx_status *status = make_status(3, false);

    (void)state;
    assert_ptr_not_equal(old, new);
    check_path(table, new, "/f");
    check_path(table, old, NULL);
    assert_false(old->unlinked);
    node_forget(table, old, 1);
    assert_int_equal(node_count(table), 1);
    made = node_look_up(table, root_of(table), "f", status, now(), NULL);
    assert_ptr_not_equal(made, new);
    assert_true(new->unlinked); /* by another client, or the create would have failed */
    alx_status_free(status);
    node_table_free(table);
}

/* Set the open counts of @node. */
static void set_opens(struct node_table *table, struct node *node, unsigned plain,
                      unsigned passthrough)
{
    node_lock(table, node);
    node->use->plain_opens = plain;
    node->use->passthrough_opens = passthrough;
    node_unlock(table, node);
}

static void a_file_that_others_append_to_keeps_its_node(void **state)
{
    struct node_table *table = new_table("/");
    struct node *log = look_up(table, root_of(table), "f", 1), *now_there;
    struct alx_status *status = make_status(2, false);
    bool late;

    (void)state;
    set_opens(table, log, 1, 0);
    status_private(status)->grown_id = 1;
    status->length_bytes = 5;
    now_there = node_look_up(table, root_of(table), "f", status, now(), &late);
    assert_ptr_equal(now_there, log);
    assert_int_equal(log->file_id, 2);
    assert_int_equal(log->use->number, 1);
    set_opens(table, log, 0, 1); /* passthrough: the kernel reads the old version */
    status->file_id = 3;
    assert_ptr_not_equal(node_look_up(table, root_of(table), "f", status, now(), &late), log);
    alx_status_free(status);
    node_table_free(table);
}

static void unlink_and_replace_detach_nodes(void **state)
{
    struct node_table *table = new_table("/");
    struct node *a = look_up(table, root_of(table), "a", 1);
    struct node *b = look_up(table, root_of(table), "b", 2);

    (void)state;
    assert_true(node_rename(table, root_of(table), "a", root_of(table), "b", NULL));
    check_path(table, a, "/b");
    check_path(table, b, NULL);
    assert_true(b->unlinked);
    node_unlink(table, root_of(table), "b");
    check_path(table, a, NULL);
    assert_null(node_find(table, root_of(table), "b"));
    node_unlink(table, root_of(table), "never there");
    assert_true(node_rename(table, root_of(table), "gone", root_of(table), "x", NULL));
    node_table_free(table);
}

static void a_listed_entry_serves_a_lookup(void **state)
{
    struct node_table *table = new_table("/");
    struct alx_status *status = make_status(7, false), *found = NULL;
    uint64_t requested_ns = now();
    struct node *node;

    (void)state;
    node_cache_listed(table, root_of(table), "f", status, requested_ns);
    assert_null(node_look_up_known(table, root_of(table), "f", requested_ns + TRUST_NS,
                                   &found)); /* too old */
    assert_null(node_look_up_known(table, root_of(table), "g", requested_ns, &found));
    node = node_look_up_known(table, root_of(table), "f", requested_ns + TRUST_NS - 1, &found);
    assert_non_null(node);
    assert_int_equal(found->file_id, 7);
    alx_status_free(found);
    node_forget(table, node, 1);
    assert_int_equal(node_count(table), 0);
    /* A listed entry that is then deleted or replaced leaves no node behind. */
    node_cache_listed(table, root_of(table), "f", status, now());
    node_unlink(table, root_of(table), "f");
    assert_int_equal(node_count(table), 0);
    node_cache_listed(table, root_of(table), "f", status, now());
    node_forget(table, look_up(table, root_of(table), "f", 8), 1);
    assert_int_equal(node_count(table), 0);
    alx_status_free(status);
    node_table_free(table);
}

static void the_number_of_listed_entries_is_bounded(void **state)
{
    struct node_table *table = new_table("/");
    struct alx_status *status = make_status(7, false);

    (void)state;
    for (unsigned i = 0; i < 60000; i++) {
        char name[16];

        (void)snprintf(name, sizeof(name), "f%u", i);
        node_cache_listed(table, root_of(table), name, status, now());
    }
    assert_int_equal(node_count(table), 50000);
    alx_status_free(status);
    node_table_free(table);
}

static void a_file_is_paged_with_its_last_page(void **state)
{
    const uint64_t lengths[] = {1, NODE_PAGE_BYTES + 1, NODE_PAGED_BYTES_MAX - 1,
                                NODE_PAGED_BYTES_MAX};

    (void)state;
    for (size_t i = 0; i < sizeof(lengths) / sizeof(lengths[0]); i++) {
        struct node_table *table = new_table("/");
        struct node *node = look_up(table, node_of(table, FUSE_ROOT_ID), "f", 7);
        uint64_t last = (lengths[i] - 1) / NODE_PAGE_BYTES * NODE_PAGE_BYTES;
        struct alx_status *status = make_status(7, false);

        status->length_bytes = lengths[i];
        node_lock(table, node);
        node_set_attributes(node, status);
        node->granted = true;
        node_note_pages(node, 7, 0, last);
        assert_false(node_is_paged(node));
        node_note_pages(node, 7, last, NODE_PAGE_BYTES);
        assert_true(node_is_paged(node));
        node_unlock(table, node);
        node_table_free(table);
    }
}

static void a_new_file_id_changes_the_page_version(void **state)
{
    struct node_table *table = new_table("/");
    struct node *node = look_up(table, root_of(table), "f", 1);
    uint64_t version = node->page_version;
    struct alx_status *same = make_status(1, false), *other = make_status(2, false);

    (void)state;
    node_lock(table, node);
    assert_false(node_update(table, node, same, now()));
    assert_int_equal(node->page_version, version);
    assert_true(node_update(table, node, other, now()));
    assert_int_not_equal(node->page_version, version);
    assert_int_equal(node->file_id, 2);
    node_unlock(table, node);
    alx_status_free(same);
    alx_status_free(other);
    node_table_free(table);
}

/* Programs rename and delete while a listing or lookup is in flight. */
static void a_reply_requested_before_a_change_is_stale(void **state)
{
    struct node_table *table = new_table("/");
    struct node *root = root_of(table);
    struct alx_status *one = make_status(1, false), *two = make_status(2, false), *found = NULL;
    struct node *node = look_up(table, root, "old", 1);
    uint64_t requested_ns = now();
    bool late = false;

    (void)state;
    assert_true(node_rename(table, root, "old", root, "new", NULL));
    node_cache_listed(table, root, "old", one, requested_ns);
    assert_null(node_find(table, root, "old"));
    assert_null(node_look_up(table, root, "old", one, requested_ns, &late));
    assert_true(late);
    node_cache_listed(table, root, "new", two, requested_ns); /* the replaced file */
    assert_null(node_look_up(table, root, "new", two, requested_ns, &late));
    assert_true(late);
    check_path(table, node, "/new");
    assert_ptr_equal(node_look_up(table, root, "new", one, now(), &late), node);
    assert_false(late);

    requested_ns = now();
    node_lock(table, node);
    node_changed(node, two);
    assert_false(node_update(table, node, one, requested_ns));
    node_unlock(table, node);
    assert_int_equal(node->file_id, 2);
    assert_null(node_look_up(table, root, "new", one, requested_ns, &late));
    assert_true(late);
    assert_null(node_look_up_known(table, root, "new", now(), &found)); /* needs an RPC */

    requested_ns = now();
    node_unlink(table, root, "new");
    node_cache_listed(table, root, "new", two, requested_ns);
    assert_null(node_find(table, root, "new"));
    alx_status_free(one);
    alx_status_free(two);
    node_table_free(table);
}

static void an_inode_number_resolves_after_the_node_is_freed(void **state)
{
    const int64_t first = 7 << 24 | 0xFFFFFF, second = 8 << 24 | 0xFFFFFF;
    struct node_table *table = new_table("/");
    struct node *f = look_up(table, root_of(table), "f", first);
    struct alx_status *rewritten = make_status(second, false);
    fuse_ino_t ino = node_ino(table, f);

    (void)state;
    assert_ptr_equal(node_look_up_again(table, ino), f);
    node_forget(table, f, 2);
    assert_null(node_look_up_again(table, ino));
    assert_int_equal(node_file_of(table, ino), first);
    /* A rewritten file has a new file id on the master, but the same inode number. */
    f = look_up(table, root_of(table), "f", first);
    assert_int_equal(node_ino(table, f), ino);
    node_lock(table, f);
    node_changed(f, rewritten);
    node_unlock(table, f);
    node_forget(table, f, 1);
    assert_int_equal(node_file_of(table, ino), second);
    f = look_up(table, root_of(table), "f", second);
    assert_int_equal(node_ino(table, f), ino);
    /* An unlinked file leaves nothing behind. */
    node_unlink(table, root_of(table), "f");
    node_forget(table, f, 1);
    assert_null(node_look_up_again(table, ino));
    assert_int_equal(node_file_of(table, 0), 0);
    alx_status_free(rewritten);
    node_table_free(table);
}

static void a_node_moves_to_where_its_file_was_found(void **state)
{
    struct node_table *table = new_table("/");
    struct node *f = look_up(table, root_of(table), "f", 1);
    struct node *d = look_up(table, root_of(table), "d", 2);
    struct node *other = look_up(table, root_of(table), "f", 3); /* takes over the name */

    (void)state;
    check_path(table, f, NULL);
    assert_true(node_move(table, f, d, "g"));
    check_path(table, f, "/d/g");
    check_path(table, other, "/f");
    node_table_free(table);
}

/* The inodes that were invalidated in the kernel. */
struct forgotten {
    fuse_ino_t inos[8];
    unsigned count, unknown; /* unknown: calls to fail as if the inode were unknown */
};

static bool forget(void *context, fuse_ino_t ino)
{
    struct forgotten *forgotten = context;

    if (forgotten->unknown > 0) {
        forgotten->unknown--;
        return false;
    }
    assert_in_range(forgotten->count, 0, 7);
    forgotten->inos[forgotten->count++] = ino;
    return true;
}

static bool is_known(struct node_table *table, struct node *parent, const char *name)
{
    struct alx_status *status = NULL;
    bool known = node_look_up_known(table, parent, name, now(), &status) != NULL;

    alx_status_free(status);
    return known;
}

static void remote_changes_invalidate_nodes(void **state)
{
    struct node_table *table = new_table("/root");
    struct node *root = root_of(table), *d = look_up(table, root, "d", 1);
    struct node *f = look_up(table, d, "f", 2), *node;
    struct alx_status *status = make_status(3, false);
    uint64_t requested_ns = now();
    struct forgotten forgotten = {.unknown = 1};
    const struct node_invalidator invalidator = {forget, &forgotten};
    bool late = false;

    (void)state;
    (void)look_up(table, d, "g", 4);
    (void)look_up(table, root, "other", 5);
    assert_false(node_invalidate(table, "/root/d/f", false, &invalidator)); /* lookup in flight */
    assert_true(node_invalidate(table, "/root/d/f", false, &invalidator));
    assert_int_equal(forgotten.count, 1);
    assert_int_equal(forgotten.inos[0], node_ino(table, f));
    assert_false(is_known(table, d, "f"));
    assert_true(is_known(table, d, "g"));
    assert_true(node_invalidate(table, "/root/d/new", false, &invalidator)); /* not cached */
    assert_true(node_invalidate(table, "/other/d/g", false, &invalidator));
    assert_int_equal(forgotten.count, 1);
    assert_null(node_look_up(table, d, "new", status, requested_ns, &late));
    assert_true(late);

    node = node_at(table, "/root/d");
    assert_ptr_equal(node, d);
    node_unhold(table, node);
    forgotten.unknown = 2; /* the directory, and g */
    assert_false(node_invalidate(table, "/root/d", true, &invalidator));
    assert_int_equal(forgotten.count, 1);
    assert_true(node_invalidate(table, "/root/d", true, &invalidator));
    assert_false(is_known(table, root, "d"));
    assert_false(is_known(table, d, "g"));
    assert_int_equal(forgotten.count, 3);
    assert_true(is_known(table, root, "other"));
    node_cache_listed(table, d, "late", status, requested_ns);
    assert_false(is_known(table, d, "late"));
    (void)look_up(table, root, "d", 1);
    assert_true(is_known(table, root, "d"));
    assert_true(node_invalidate(table, "/", true, &invalidator)); /* includes the table's root */
    assert_false(is_known(table, root, "d"));
    alx_status_free(status);
    node_table_free(table);
}

static void the_kernel_name_survives_detaching(void **state)
{
    struct node_table *table = new_table("/root");
    struct node *d = look_up(table, root_of(table), "d", 1), *f = look_up(table, d, "f", 2);
    char name[LIMIT_NAME_BYTES + 1];
    fuse_ino_t directory = 0;

    (void)state;
    node_detach(table, f);
    assert_true(node_known_name(table, "/root/d/f", &directory, name));
    assert_int_equal(directory, node_ino(table, d));
    assert_string_equal(name, "f");
    assert_false(node_known_name(table, "/root/d/g", &directory, name));
    assert_false(node_known_name(table, "/root", &directory, name));
    assert_false(node_known_name(table, "/", &directory, name));
    node_forget(table, f, 1);
    assert_false(node_known_name(table, "/root/d/f", &directory, name));
    node_table_free(table);
}

static void an_open_file_that_lost_its_name_is_found_by_it_once(void **state)
{
    struct node_table *table = new_table("/");
    struct node *f = look_up(table, root_of(table), "f", 2);
    char name[LIMIT_NAME_BYTES + 1];
    fuse_ino_t directory = 0;

    (void)state;
    f->name_kept = true;
    set_opens(table, f, 1, 0);
    assert_null(node_lost(table, "/f", &directory, name)); /* still attached */
    node_detach(table, f);
    (void)look_up(table, root_of(table), "f", 3);
    assert_ptr_equal(node_lost(table, "/f", &directory, name), f);
    assert_int_equal(directory, FUSE_ROOT_ID);
    assert_string_equal(name, "f");
    node_unhold(table, f);
    assert_null(node_lost(table, "/f", &directory, name));
    f->name_kept = true;
    set_opens(table, f, 0, 0);
    assert_null(node_lost(table, "/f", &directory, name)); /* no longer open */
    node_table_free(table);
}

static void a_node_is_reattached_only_if_its_name_is_free(void **state)
{
    struct node_table *table = new_table("/");
    struct node *d = look_up(table, root_of(table), "d", 1), *f = look_up(table, d, "f", 2), *other;
    char path[PATH_BUFFER_BYTES];
    bool misnamed = false;

    (void)state;
    assert_false(node_reattach(table, f)); /* still attached */
    node_detach(table, f);
    assert_false(node_path(table, f, path));
    assert_true(node_reattach(table, f));
    assert_true(node_path(table, f, path));
    assert_string_equal(path, "/d/f");
    node_detach(table, f);
    set_opens(table, f, 1, 0);
    assert_false(node_reattach(table, f));
    set_opens(table, f, 0, 0);
    other = look_up(table, d, "f", 3);
    assert_ptr_not_equal(other, f);
    assert_false(node_reattach(table, f));
    node_unlink(table, d, "f");
    assert_true(node_reattach(table, f));
    node_unlink(table, d, "f"); /* local unlink: a later file of that name is a different one */
    assert_false(node_reattach(table, f));
    assert_true(node_rename(table, d, "f", d, "h", &misnamed)); /* the kernel lacks the name too */
    assert_false(misnamed);

    f = look_up(table, d, "g", 4);
    node_detach(table, f);
    assert_true(node_rename(table, d, "g", d, "h", &misnamed)); /* the kernel now calls it h */
    assert_true(misnamed);
    assert_false(node_reattach(table, f));

    f = look_up(table, d, "i", 5);
    assert_true(node_rename(table, d, "i", d, "j", &misnamed));
    assert_false(misnamed);
    node_misname(table, f);
    node_detach(table, f);
    assert_true(node_reattach(table, f)); /* it was attached at node_misname() */
    node_detach(table, f);
    node_misname(table, f);
    assert_false(node_reattach(table, f));
    node_table_free(table);
}

static void nothing_is_trusted_while_the_master_is_unresponsive(void **state)
{
    struct node_table *table = new_table("/");
    struct node *f = look_up(table, root_of(table), "f", 1);

    (void)state;
    assert_in_range(node_trust_left_ns(table, f, TRUST_NS), 1, TRUST_NS);
    assert_int_equal(node_trust_left_ns(table, f, 0), 0);
    node_table_trust(table, now() + TRUST_NS / 2);
    assert_in_range(node_trust_left_ns(table, f, TRUST_NS), 1, TRUST_NS / 2);
    assert_true(is_known(table, root_of(table), "f"));
    assert_true(node_holds_since(table, f, now()));
    node_table_trust(table, now() - 1);
    assert_int_equal(node_trust_left_ns(table, f, TRUST_NS), 0);
    assert_false(is_known(table, root_of(table), "f"));
    assert_false(node_holds_since(table, f, now()));
    node_table_trust(table, UINT64_MAX);
    node_changed(f, NULL);
    assert_false(node_holds_since(table, f, f->changed_ns - 1));
    assert_true(node_holds_since(table, f, f->changed_ns));
    node_table_free(table);
}

static void names_cached_by_the_kernel_are_listed_for_invalidation(void **state)
{
    struct node_table *table = new_table("/");
    struct node *d = look_up(table, root_of(table), "d", 1), *f = look_up(table, d, "f", 2);
    char name[LIMIT_NAME_BYTES + 1];
    fuse_ino_t directory = 0;
    size_t at = 0;

    (void)state;
    node_table_keep(table, NODE_KERNEL_TRUSTS);
    node_table_trust(table, now() + TRUST_NS / 2);
    assert_in_range(node_trust_left_ns(table, f, TRUST_NS), TRUST_NS, NODE_LONG_TIMEOUT_NS);
    f->name_kept = true;
    assert_true(node_next_kept(table, &at, &directory, name));
    assert_string_equal(name, "f");
    assert_int_equal(directory, node_ino(table, d));
    assert_false(node_next_kept(table, &at, &directory, name));
    at = 0;
    assert_false(node_next_kept(table, &at, &directory, name)); /* returned only once */
    node_table_trust(table, now() - 1);
    assert_int_equal(node_trust_left_ns(table, f, TRUST_NS), 0);
    assert_false(is_known(table, d, "f"));
    node_table_trust(table, UINT64_MAX);
    node_table_keep(table, NODE_TRUSTED_BRIEFLY);
    assert_in_range(node_trust_left_ns(table, f, TRUST_NS), 1, TRUST_NS);
    node_table_free(table);
}

/* Return the number of nodes expired since the last call. Assert that the first is @node. */
static size_t count_expired(struct node_table *table, const struct node *node)
{
    struct buf inos = {0};
    size_t count;

    node_take_expired(table, &inos);
    count = inos.length_bytes / sizeof(fuse_ino_t);
    if (count > 0) {
        assert_memory_equal(inos.data, &node->ino, sizeof(node->ino));
    }
    buf_deinit(&inos);
    return count;
}

static void a_long_timeout_expires_when_the_file_changes(void **state)
{
    struct node_table *table = new_table("/");
    struct node *root = root_of(table), *f = look_up(table, root, "f", 1),
                *g = look_up(table, root, "g", 2);
    char name[LIMIT_NAME_BYTES + 1];
    struct alx_status *of_f = make_status(1, false), *of_g = make_status(2, false);
    fuse_ino_t directory = 0;

    (void)state;
    assert_null(f->use); /* not in use */
    node_table_keep(table, NODE_TRUSTED_LONG);
    assert_int_equal(node_cache_long(table, f, of_f), 0);
    node_table_cache_long(table, true);
    assert_int_equal(node_cache_long(table, f, of_g), 0); /* not the current status */
    assert_in_range(node_cache_long(table, f, of_f), 2 * TRUST_NS, NODE_LONG_TIMEOUT_NS);
    assert_int_equal(count_expired(table, f), 0);
    node_expire_all(table);
    node_expire_all(table);
    assert_int_equal(count_expired(table, f), 1);

    assert_true(node_cache_long(table, f, of_f) > 0);
    node_lock(table, f);
    node_changed(f, NULL);
    node_unlock(table, f);
    assert_int_equal(count_expired(table, f), 1);
    assert_int_equal(node_cache_long(table, f, of_f), 0);

    assert_true(node_cache_long(table, g, of_g) > 0);
    (void)look_up(table, root, "g", 3); /* another file takes the name */
    assert_int_equal(count_expired(table, g), 1);
    assert_int_equal(node_cache_long(table, g, of_g), 0);
    assert_true(node_kernel_name(table, g->ino, &directory, name));
    assert_string_equal(name, "g");
    assert_int_equal(directory, FUSE_ROOT_ID);
    alx_status_free(of_f);
    alx_status_free(of_g);
    node_table_free(table);
}

static void long_trust_does_not_extend_the_kernel_timeout(void **state)
{
    struct node_table *table = new_table("/");
    struct node *f = look_up(table, root_of(table), "f", 1);
    struct alx_status *found = NULL;
    uint64_t later = now() + 2 * TRUST_NS;

    (void)state;
    assert_null(node_look_up_known(table, root_of(table), "f", later, &found));
    node_table_keep(table, NODE_TRUSTED_LONG);
    assert_ptr_equal(node_look_up_known(table, root_of(table), "f", later, &found), f);
    alx_status_free(found);
    assert_int_equal(node_trust_left_ns(table, f, TRUST_NS), TRUST_NS);
    node_table_access_revoked(table);
    assert_null(node_look_up_known(table, root_of(table), "f", later, &found));
    assert_true(is_known(table, root_of(table), "f")); /* until the short timeout */
    (void)look_up(table, root_of(table), "f", 1);
    assert_ptr_equal(node_look_up_known(table, root_of(table), "f", later, &found), f);
    alx_status_free(found);
    node_table_trust(table, later);
    assert_null(node_look_up_known(table, root_of(table), "f", later, &found));
    node_table_free(table);
}

/* This mount renames /d to /e. An invalidation of /e/f arrives before the reply to the rename. */
static void a_change_below_a_new_path_is_not_missed(void **state)
{
    struct node_table *table = new_table("/");
    struct node *d = look_up(table, root_of(table), "d", 1);
    struct forgotten forgotten = {0};
    const struct node_invalidator invalidator = {.forget = forget, .context = &forgotten};
    uint64_t begun_ns = now();

    (void)state;
    (void)look_up(table, d, "f", 2);
    assert_true(node_invalidate(table, "/d", false, &invalidator));
    assert_false(node_missed_since(table, begun_ns));
    assert_true(node_invalidate(table, "/e/f", false, &invalidator));
    assert_true(node_missed_since(table, begun_ns));
    assert_true(node_rename(table, root_of(table), "d", root_of(table), "e", NULL));
    assert_true(is_known(table, d, "f"));
    assert_true(node_invalidate(table, "/e", true, &invalidator));
    assert_false(is_known(table, d, "f"));
    assert_false(node_missed_since(table, now() + 1));
    node_table_free(table);
}

/* After `fs needsSync`, only a request to the master triggers the metadata sync. */
static void nodes_cached_before_a_sync_request_are_revalidated(void **state)
{
    const enum node_memory memories[] = {NODE_TRUSTED_LONG, NODE_KERNEL_TRUSTS};

    (void)state;
    for (unsigned i = 0; i < 2; i++) {
        struct node_table *table = new_table("/");
        struct node *f, *g;
        struct alx_status *found = NULL;
        uint64_t later = now() + 2 * TRUST_NS;

        node_table_keep(table, memories[i]);
        f = look_up(table, root_of(table), "f", 1);
        node_table_keep(table, NODE_TRUSTED_BRIEFLY);
        node_table_keep(table, memories[i]);
        g = look_up(table, root_of(table), "g", 2);
        assert_null(node_look_up_known(table, root_of(table), "f", later, &found));
        assert_in_range(node_trust_left_ns(table, f, TRUST_NS), 1, TRUST_NS);
        assert_ptr_equal(node_look_up_known(table, root_of(table), "g", later, &found), g);
        alx_status_free(found);
        node_table_free(table);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(paths_follow_names),
        cmocka_unit_test(too_long_a_path_is_refused),
        cmocka_unit_test(a_node_lives_until_it_is_forgotten_with_its_children),
        cmocka_unit_test(a_name_that_means_another_file_gets_another_node),
        cmocka_unit_test(a_file_that_others_append_to_keeps_its_node),
        cmocka_unit_test(unlink_and_replace_detach_nodes),
        cmocka_unit_test(a_listed_entry_serves_a_lookup),
        cmocka_unit_test(the_number_of_listed_entries_is_bounded),
        cmocka_unit_test(a_file_is_paged_with_its_last_page),
        cmocka_unit_test(a_new_file_id_changes_the_page_version),
        cmocka_unit_test(a_reply_requested_before_a_change_is_stale),
        cmocka_unit_test(an_inode_number_resolves_after_the_node_is_freed),
        cmocka_unit_test(a_node_moves_to_where_its_file_was_found),
        cmocka_unit_test(remote_changes_invalidate_nodes),
        cmocka_unit_test(the_kernel_name_survives_detaching),
        cmocka_unit_test(an_open_file_that_lost_its_name_is_found_by_it_once),
        cmocka_unit_test(a_node_is_reattached_only_if_its_name_is_free),
        cmocka_unit_test(nothing_is_trusted_while_the_master_is_unresponsive),
        cmocka_unit_test(names_cached_by_the_kernel_are_listed_for_invalidation),
        cmocka_unit_test(a_long_timeout_expires_when_the_file_changes),
        cmocka_unit_test(long_trust_does_not_extend_the_kernel_timeout),
        cmocka_unit_test(nodes_cached_before_a_sync_request_are_revalidated),
        cmocka_unit_test(a_change_below_a_new_path_is_not_missed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
