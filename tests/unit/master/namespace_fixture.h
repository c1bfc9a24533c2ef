/* Test fixture: a namespace with a root on either metastore, and one-line command helpers. */
#ifndef TEST_NAMESPACE_FIXTURE_H
#define TEST_NAMESPACE_FIXTURE_H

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

#include "common/base/buf.h"
#include "common/base/map.h"
#include "common/base/path.h"
#include "master/metastore/metastore_rocks.h"
#include "master/namespace/namespace.h"

#define FIXTURE_WALL_MS 1700000000000
#define FIXTURE_BLOCK_BYTES 65536u

static struct namespace_result fixture_result; /* result of the last command */
static struct alx_error fixture_error;
static uint64_t fixture_index; /* journal index; each command counts as one entry */

/* ---------------------------------------------------------------- metastore selection */

static char fixture_folder[32]; /* holds all on-disk metastores; "": use the heap metastore */
static unsigned fixture_folders;

static int fixture_remove_visit(const char *path, const struct stat *status, int flag,
                                struct FTW *ftw)
{
    (void)status;
    (void)flag;
    (void)ftw;
    return remove(path);
}

static inline void fixture_remove_tree(const char *path)
{
    assert_int_equal(nftw(path, fixture_remove_visit, 16, FTW_DEPTH | FTW_PHYS), 0);
}

/* Group set-up and tear-down. In between, new namespaces use the on-disk metastore. */
static inline int fixture_on_disk(void **state)
{
    (void)state;
    (void)strcpy(fixture_folder, "/tmp/alx-namespace-XXXXXX");
    return mkdtemp(fixture_folder) == NULL ? -1 : 0;
}

static inline int fixture_off_disk(void **state)
{
    (void)state;
    fixture_remove_tree(fixture_folder);
    fixture_folder[0] = '\0';
    return 0;
}

static inline struct metastore_rocks_options fixture_rocks(const char *folder)
{
    struct metastore_rocks_options rocks;

    metastore_rocks_options_init(&rocks);
    rocks.folder = folder;
    rocks.write_buffer_bytes = 1u << 20; /* small, so that some records reach the disk */
    rocks.hot.records_max = 1000;        /* and some leave the hot cache */
    rocks.free_bytes_min = 0;
    return rocks;
}

static inline struct namespace *fixture_new(const struct namespace_options *options)
{
    struct namespace_options with_store = {0};
    struct metastore_rocks_options rocks;
    struct namespace *ns = NULL;
    struct alx_error error;
    char folder[64];

    if (options != NULL) {
        with_store = *options;
    }
    if (fixture_folder[0] != '\0') {
        (void)snprintf(folder, sizeof(folder), "%s/%u", fixture_folder, fixture_folders++);
        rocks = fixture_rocks(folder);
        with_store.rocks = &rocks;
    }
    if (namespace_new(&with_store, &ns, &error) != ALX_OK) {
        fail_msg("%s", error.message);
    }
    return ns;
}

static inline void fixture_commit(struct namespace *ns)
{
    struct namespace_position position = {.index = ++fixture_index};
    struct alx_error error;

    if (namespace_commit(ns, position, &error) != ALX_OK) {
        fail_msg("%s", error.message);
    }
}

/* ---------------------------------------------------------------- commands */

static inline enum alx_code fixture_apply(struct namespace *ns, Alluxd__Journal__Command *command)
{
    uint8_t *packed;
    size_t bytes;
    Alluxd__Journal__Command *unpacked;
    enum alx_code code;

    if (!command->has_wall_ms) {
        command->has_wall_ms = 1;
        command->wall_ms = FIXTURE_WALL_MS;
    }
    /* Pack and unpack the command, as the journal does. */
    bytes = alluxd__journal__command__get_packed_size(command);
    packed = malloc(bytes + 1);
    assert_non_null(packed);
    (void)alluxd__journal__command__pack(command, packed);
    unpacked = alluxd__journal__command__unpack(NULL, bytes, packed);
    free(packed);
    assert_non_null(unpacked);
    memset(&fixture_error, 0, sizeof(fixture_error));
    namespace_wrlock(ns);
    code = namespace_apply(ns, unpacked, &fixture_result, &fixture_error);
    fixture_commit(ns);
    namespace_wrunlock(ns);
    alluxd__journal__command__free_unpacked(unpacked, NULL);
    return code;
}

static inline void new_inode_init(Alluxd__Journal__NewInode *inode, struct namespace *ns,
                                  const char *name, bool directory)
{
    alluxd__journal__new_inode__init(inode);
    inode->has_container = inode->has_directory = inode->has_mode = 1;
    inode->container = namespace_allocate(ns, 1);
    inode->directory = directory;
    inode->name = (char *)(uintptr_t)name;
    inode->owner = (char *)(uintptr_t) "alice";
    inode->group = (char *)(uintptr_t) "staff";
    inode->mode = directory ? 0755 : 0644;
    if (!directory) {
        inode->has_block_bytes = 1;
        inode->block_bytes = FIXTURE_BLOCK_BYTES;
    }
}

static inline enum alx_code fixture_mount_root(struct namespace *ns)
{
    Alluxd__Journal__Command command = ALLUXD__JOURNAL__COMMAND__INIT;
    Alluxd__Journal__Mount mount = ALLUXD__JOURNAL__MOUNT__INIT;
    Alluxd__Journal__MountInfo info = ALLUXD__JOURNAL__MOUNT_INFO__INIT;
    Alluxd__Journal__CreateInodes create = ALLUXD__JOURNAL__CREATE_INODES__INIT;
    Alluxd__Journal__NewInode inode;
    Alluxd__Journal__NewInode *inodes[] = {&inode};

    new_inode_init(&inode, ns, "", true);
    inode.container = INODE_ROOT_CONTAINER;
    create.n_inodes = 1;
    create.inodes = inodes;
    info.has_mount_id = 1;
    info.mount_id = 1;
    info.path = (char *)(uintptr_t) "/";
    info.ufs_uri = (char *)(uintptr_t) "/tmp/ufs";
    mount.mount = &info;
    mount.create = &create;
    command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_MOUNT;
    command.mount = &mount;
    return fixture_apply(ns, &command);
}

static inline struct namespace *fixture_namespace(const struct namespace_options *options)
{
    struct namespace *ns = fixture_new(options);

    assert_true(namespace_is_empty(ns));
    assert_int_equal(fixture_mount_root(ns), ALX_OK);
    return ns;
}

/* Create a namespace on the heap metastore, even in an on-disk group. */
static inline struct namespace *fixture_namespace_on_heap(void)
{
    char folder[sizeof(fixture_folder)];
    struct namespace *ns;

    memcpy(folder, fixture_folder, sizeof(folder));
    fixture_folder[0] = '\0';
    ns = fixture_namespace(NULL);
    memcpy(fixture_folder, folder, sizeof(folder));
    return ns;
}

static inline Alluxd__Journal__Command create_command(Alluxd__Journal__CreateInodes *create,
                                                      Alluxd__Journal__NewInode **inodes,
                                                      size_t count, uint64_t parent_id)
{
    Alluxd__Journal__Command command = ALLUXD__JOURNAL__COMMAND__INIT;

    alluxd__journal__create_inodes__init(create);
    create->has_parent_id = 1;
    create->parent_id = parent_id;
    create->n_inodes = count;
    create->inodes = inodes;
    command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_CREATE_INODES;
    command.create_inodes = create;
    return command;
}

/* Create an inode. Its id is in fixture_result. */
static inline enum alx_code try_create(struct namespace *ns, uint64_t parent_id, const char *name,
                                       bool directory)
{
    Alluxd__Journal__CreateInodes create;
    Alluxd__Journal__NewInode inode;
    Alluxd__Journal__NewInode *inodes[] = {&inode};
    Alluxd__Journal__Command command = create_command(&create, inodes, 1, parent_id);

    new_inode_init(&inode, ns, name, directory);
    return fixture_apply(ns, &command);
}

static inline uint64_t make_directory(struct namespace *ns, uint64_t parent_id, const char *name)
{
    assert_int_equal(try_create(ns, parent_id, name, true), ALX_OK);
    return fixture_result.id;
}

static inline uint64_t make_file(struct namespace *ns, uint64_t parent_id, const char *name)
{
    assert_int_equal(try_create(ns, parent_id, name, false), ALX_OK);
    return fixture_result.id;
}

static inline enum alx_code try_complete(struct namespace *ns, uint64_t file_id, int64_t length,
                                         int persistence)
{
    Alluxd__Journal__Command command = ALLUXD__JOURNAL__COMMAND__INIT;
    Alluxd__Journal__CompleteFile complete = ALLUXD__JOURNAL__COMPLETE_FILE__INIT;

    complete.has_file_id = 1;
    complete.file_id = file_id;
    complete.has_length_bytes = length >= 0;
    complete.length_bytes = length >= 0 ? (uint64_t)length : 0;
    complete.has_persistence = persistence >= 0;
    complete.persistence = (Alluxd__Journal__Persistence)(persistence >= 0 ? persistence : 0);
    command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_COMPLETE_FILE;
    command.complete_file = &complete;
    return fixture_apply(ns, &command);
}

static inline enum alx_code try_add_block(struct namespace *ns, uint64_t file_id)
{
    Alluxd__Journal__Command command = ALLUXD__JOURNAL__COMMAND__INIT;
    Alluxd__Journal__AddBlock add = ALLUXD__JOURNAL__ADD_BLOCK__INIT;

    add.has_file_id = 1;
    add.file_id = file_id;
    command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_ADD_BLOCK;
    command.add_block = &add;
    return fixture_apply(ns, &command);
}

static inline enum alx_code try_commit_block(struct namespace *ns, uint64_t block_id,
                                             uint64_t length)
{
    Alluxd__Journal__Command command = ALLUXD__JOURNAL__COMMAND__INIT;
    Alluxd__Journal__CommitBlock commit = ALLUXD__JOURNAL__COMMIT_BLOCK__INIT;

    commit.has_block_id = commit.has_length_bytes = 1;
    commit.block_id = block_id;
    commit.length_bytes = length;
    command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_COMMIT_BLOCK;
    command.commit_block = &commit;
    return fixture_apply(ns, &command);
}

/* Delete @id, using its current parent and name. */
static inline enum alx_code try_delete(struct namespace *ns, uint64_t id, bool recursive)
{
    Alluxd__Journal__Command command = ALLUXD__JOURNAL__COMMAND__INIT;
    Alluxd__Journal__Delete delete = ALLUXD__JOURNAL__DELETE__INIT;
    struct inode_view inode = {.name = "?"};
    char name[256];

    namespace_rdlock(ns);
    (void)namespace_get(ns, id, &inode);
    (void)snprintf(name, sizeof(name), "%s", inode.name);
    namespace_rdunlock(ns);
    delete.has_id = delete.has_parent_id = delete.has_recursive = 1;
    delete.id = id;
    delete.parent_id = inode.parent_id;
    delete.name = name;
    delete.recursive = recursive;
    command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_DELETE;
    command.delete_ = &delete;
    return fixture_apply(ns, &command);
}

static inline enum alx_code try_rename(struct namespace *ns, uint64_t id, uint64_t to_parent_id,
                                       const char *to_name, bool replace)
{
    Alluxd__Journal__Command command = ALLUXD__JOURNAL__COMMAND__INIT;
    Alluxd__Journal__Rename rename = ALLUXD__JOURNAL__RENAME__INIT;
    struct inode_view inode = {.name = "?"};
    char name[256];

    namespace_rdlock(ns);
    (void)namespace_get(ns, id, &inode);
    (void)snprintf(name, sizeof(name), "%s", inode.name);
    namespace_rdunlock(ns);
    rename.has_id = rename.has_parent_id = rename.has_to_parent_id = rename.has_replace = 1;
    rename.id = id;
    rename.parent_id = inode.parent_id;
    rename.name = name;
    rename.to_parent_id = to_parent_id;
    rename.to_name = (char *)(uintptr_t)to_name;
    rename.replace = replace;
    command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_RENAME;
    command.rename = &rename;
    return fixture_apply(ns, &command);
}

static inline enum alx_code try_set(struct namespace *ns, uint64_t id,
                                    Alluxd__Journal__SetAttributes *set)
{
    Alluxd__Journal__Command command = ALLUXD__JOURNAL__COMMAND__INIT;

    set->n_ids = 1;
    set->ids = &id;
    command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_SET_ATTRIBUTES;
    command.set_attributes = set;
    return fixture_apply(ns, &command);
}

static inline uint32_t reap(struct namespace *ns, uint32_t most)
{
    Alluxd__Journal__Command command = ALLUXD__JOURNAL__COMMAND__INIT;
    Alluxd__Journal__Reap request = ALLUXD__JOURNAL__REAP__INIT;

    request.has_inodes_max = 1;
    request.inodes_max = most;
    command.change_case = ALLUXD__JOURNAL__COMMAND__CHANGE_REAP;
    command.reap = &request;
    assert_int_equal(fixture_apply(ns, &command), ALX_OK);
    return fixture_result.count;
}

/* Return the inode id of @path, or 0 if it does not exist. */
static inline uint64_t id_of_path(struct namespace *ns, const char *path)
{
    struct namespace_lookup lookup;

    namespace_rdlock(ns);
    namespace_lookup(ns, path, NULL, NULL, &lookup);
    namespace_rdunlock(ns);
    return lookup.found ? lookup.inode.id : 0;
}

/* Copy the strings of @view to memory that lives until the test program exits. */
static inline void keep_texts(struct inode_view *view)
{
    static struct arena *texts;

    if (texts == NULL) {
        texts = arena_new((size_t)1 << 30);
        assert_non_null(texts);
    }
    view->name = arena_strdup(texts, view->name);
    view->owner = arena_strdup(texts, view->owner);
    view->group = arena_strdup(texts, view->group);
    if (view->has_fingerprint) {
        view->fingerprint_head = arena_strdup(texts, view->fingerprint_head);
        view->fingerprint = arena_strndup(texts, view->fingerprint, view->fingerprint_bytes);
    }
    if (view->has_opt_attrs) {
        view->opt_attrs =
            (uint8_t *)arena_strndup(texts, (const char *)view->opt_attrs, view->opt_attrs_bytes);
    }
}

static inline struct inode_view view_of(struct namespace *ns, uint64_t id)
{
    struct inode_view view;

    namespace_rdlock(ns);
    assert_true(namespace_get(ns, id, &view));
    keep_texts(&view);
    namespace_rdunlock(ns);
    return view;
}

/* ---------------------------------------------------------------- saving and loading */

static inline bool fixture_sink(void *context, const void *data, size_t bytes)
{
    return buf_append(context, data, bytes);
}

struct fixture_source {
    const uint8_t *data;
    size_t left;
};

static inline enum alx_code fixture_read(void *context, void *data, size_t bytes,
                                         struct alx_error *err)
{
    struct fixture_source *source = context;

    if (bytes > source->left) {
        return alx_fail(err, ALX_DATA_LOSS, "the end");
    }
    memcpy(data, source->data, bytes);
    source->data += bytes;
    source->left -= bytes;
    return ALX_OK;
}

/* Copy @ns by saving and loading it, and check that the hashes are equal. */
static inline struct namespace *fixture_copy(struct namespace *ns,
                                             const struct namespace_options *options)
{
    struct namespace *copy = fixture_new(options);
    struct buf saved = {0};
    struct fixture_source source;
    struct alx_error error = {0};

    namespace_rdlock(ns);
    assert_true(namespace_save(ns, fixture_sink, &saved));
    namespace_rdunlock(ns);
    source = (struct fixture_source){.data = saved.data, .left = saved.length_bytes};
    if (namespace_load(copy, fixture_read, &source, &error) != ALX_OK) {
        fail_msg("loading: %s", error.message);
    }
    namespace_wrlock(copy);
    fixture_commit(copy);
    namespace_wrunlock(copy);
    assert_int_equal(source.left, 0);
    assert_int_equal(namespace_hash(copy), namespace_hash(ns));
    buf_deinit(&saved);
    return copy;
}

#endif
