/* Rename in two phases: copy, then delete the redundant side. The phases share no state outside the
 * bucket, so another process can run the second. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/array.h"
#include "common/ufs/s3/s3_internal.h"

#define DELETED_MAX 1000u /* keys per request */

/* Tolerated clock skew between the servers of an object store. */
#define CLOCKS_APART_S 5

/* The key prefixes of a tree and of its copy, both with a trailing '/'. */
struct trees {
    struct s3_key of, twin;
};

static enum alx_code find_trees(struct s3 *s3, const char *of, const char *twin, struct trees *out,
                                struct alx_error *err)
{
    enum alx_code code = s3_key_of(s3, of, true, &out->of, err);

    return code == ALX_OK ? s3_key_of(s3, twin, true, &out->twin, err) : code;
}

static enum alx_code out_of_memory(const char *key, struct alx_error *err)
{
    return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "renaming %s: out of memory", key);
}

/* --- Walking a tree --- */

struct walk {
    s3_page_fn visit;
    void *context;
    struct text_list folders; /* stack of directories waiting to be listed */
    bool stopped, no_memory;
};

static bool visit_folder(void *context, const struct s3_entry *entries, size_t count)
{
    struct walk *walk = context;

    for (size_t i = 0; i < count; i++) {
        if (entries[i].prefix && !text_list_add(&walk->folders, entries[i].key)) {
            walk->no_memory = true;
            return false;
        }
    }
    walk->stopped = !walk->visit(walk->context, entries, count);
    return !walk->stopped;
}

/* Walk one directory at a time, reporting each as a marker. SeaweedFS shows an unmarked directory
 * only in its parent's listing. */
static enum alx_code walk_folders(struct s3 *s3, const char *root, s3_page_fn visit, void *context,
                                  struct alx_error *err)
{
    struct walk walk = {.visit = visit, .context = context};
    const struct s3_entry itself = {.key = root, .prefix = true, .etag = ""};
    enum alx_code code = s3_find_directory(s3, root, err);

    if (code == ALX_NOT_FOUND) {
        alx_error_clear(err);
        return ALX_OK;
    }
    if (code != ALX_OK) {
        return code;
    }
    (void)visit_folder(&walk, &itself, 1);
    while (walk.folders.count > 0 && code == ALX_OK && !walk.stopped && !walk.no_memory) {
        char *key = walk.folders.items[--walk.folders.count];

        code = s3_list_keys(s3, &(struct s3_listing){.prefix = key, .flat = true}, visit_folder,
                            &walk, err);
        free(key);
    }
    text_list_deinit(&walk.folders);
    return code == ALX_OK && walk.no_memory ? out_of_memory(root, err) : code;
}

/* Visit all keys below @root, including directory markers. */
static enum alx_code walk_tree(struct s3 *s3, const struct s3_key *root, s3_page_fn visit,
                               void *context, struct alx_error *err)
{
    return atomic_load(&s3->seaweedfs)
               ? walk_folders(s3, root->text, visit, context, err)
               : s3_list_keys(s3, &(struct s3_listing){.prefix = root->text}, visit, context, err);
}

/* --- Copying --- */

struct copies {
    struct s3 *s3;
    struct trees trees;
    struct s3_batch batch;
    struct alx_error error;
};

struct copying {
    struct s3_batch_call call;
    struct s3_key to;
};

static bool is_marker(const struct s3_entry *entry)
{
    return entry->length_bytes == 0 && entry->key[strlen(entry->key) - 1] == '/';
}

static enum alx_code copy_entry(struct copies *copies, const struct s3_entry *entry)
{
    struct copying *copying = calloc(1, sizeof(*copying));
    struct ufs_status status;
    enum alx_code code;
    int bytes;

    if (copying == NULL) {
        return out_of_memory(entry->key, &copies->error);
    }
    bytes = snprintf(copying->to.text, sizeof(copying->to.text), "%s%s", copies->trees.twin.text,
                     entry->key + strlen(copies->trees.of.text));
    if (bytes > (int)S3_KEY_BYTES_MAX) {
        free(copying);
        return alx_fail_posix(&copies->error, ALX_INVALID_ARGUMENT, ENAMETOOLONG,
                              "%s would have a name of more than %u bytes", entry->key,
                              S3_KEY_BYTES_MAX);
    }
    s3_entry_status(copies->s3, entry, &status);
    if (!s3_copies_whole(copies->s3, &status)) {
        code = s3_copy(copies->s3, entry->key, copying->to.text, &status, &copies->error);
        free(copying);
        return code;
    }
    if (is_marker(entry)) { /* not every server can copy a marker */
        s3_call_init(&copying->call.call, copies->s3, "PUT", copying->to.text);
    } else if (!s3_call_init_copy(&copying->call.call, copies->s3, entry->key, copying->to.text)) {
        s3_batch_call_free(&copying->call);
        return out_of_memory(entry->key, &copies->error);
    }
    return s3_batch_start(&copies->batch, &copying->call, &copies->error);
}

static bool copy_page(void *context, const struct s3_entry *entries, size_t count)
{
    enum alx_code code = ALX_OK;

    for (size_t i = 0; code == ALX_OK && i < count; i++) {
        code = copy_entry(context, &entries[i]);
    }
    return code == ALX_OK;
}

static enum alx_code copy_tree(struct s3 *s3, const char *from, const char *to,
                               struct alx_error *err)
{
    struct copies copies = {.s3 = s3};
    enum alx_code code = find_trees(s3, from, to, &copies.trees, err);

    s3_batch_init(&copies.batch, s3->parallel);
    if (code == ALX_OK) {
        code = walk_tree(s3, &copies.trees.of, copy_page, &copies, err);
    }
    (void)!s3_batch_end(&copies.batch, ALX_OK, &copies.error); /* reported below */
    code = code == ALX_OK ? ufs_pass_error(&copies.error, err) : code;
    return code == ALX_OK && s3->suffix != NULL ? s3_set_sibling_marker(s3, to, true, err) : code;
}

enum alx_code s3_copy_all(struct ufs *ufs, const char *from, const char *to, struct alx_error *err)
{
    struct s3 *s3 = container_of(ufs, struct s3, base);
    struct s3_key from_key, to_key;
    struct ufs_status status;
    enum alx_code code = s3_stat(ufs, from, &status, err);

    if (code != ALX_OK || status.type == UFS_DIRECTORY) {
        return code != ALX_OK ? code : copy_tree(s3, from, to, err);
    }
    code = s3_key_of(s3, from, false, &from_key, err);
    if (code == ALX_OK) {
        code = s3_key_of(s3, to, false, &to_key, err);
    }
    return code == ALX_OK ? s3_copy(s3, from_key.text, to_key.text, &status, err) : code;
}

/* --- Deleting --- */

/* An object in the tree that is kept. */
struct twin {
    uint64_t hash; /* hash of its relative name and length */
    int64_t mtime_s;
};

struct deletion {
    struct s3 *s3;
    struct trees trees; /* the tree to delete, and the one to keep */
    bool originals;     /* deleting the originals: keep those modified since the copy */
    struct twin *twins; /* sorted by hash */
    size_t count, capacity;
    struct alx_error error;
};

static uint64_t hash_entry(const struct s3_entry *entry, const struct s3_key *tree)
{
    const char *name = entry->key + strlen(tree->text);

    return hash_u64(hash_bytes(name, strlen(name)) + entry->length_bytes);
}

static bool note_page(void *context, const struct s3_entry *entries, size_t count)
{
    struct deletion *deletion = context;

    if (!ARRAY_RESERVE(deletion->twins, deletion->capacity, deletion->count + count)) {
        return out_of_memory(deletion->trees.of.text, &deletion->error) == ALX_OK;
    }
    for (size_t i = 0; i < count; i++) {
        deletion->twins[deletion->count++] = (struct twin){
            .hash = hash_entry(&entries[i], &deletion->trees.twin), .mtime_s = entries[i].mtime_s};
    }
    return true;
}

static int compare_twins(const void *a, const void *b)
{
    const struct twin *left = a, *right = b;

    return (left->hash > right->hash) - (left->hash < right->hash);
}

static bool should_delete(const struct deletion *deletion, const struct s3_entry *entry)
{
    const struct twin wanted = {.hash = hash_entry(entry, &deletion->trees.of)};
    const struct twin *twin = deletion->count == 0
                                  ? NULL
                                  : bsearch(&wanted, deletion->twins, deletion->count,
                                            sizeof(*deletion->twins), compare_twins);

    return twin != NULL &&
           (!deletion->originals || entry->mtime_s <= twin->mtime_s + CLOCKS_APART_S);
}

/* Delete @gone, and each directory after its last entry in @gone, because SeaweedFS keeps empty
 * directories. A directory with other entries stays. */
static enum alx_code delete_with_folders(struct deletion *deletion, const struct s3_entry *gone,
                                         size_t count)
{
    struct s3_entry *entries = calloc(DELETED_MAX, sizeof(*entries));
    struct s3_key *keys = calloc(DELETED_MAX, sizeof(*keys));
    size_t tree_bytes = strlen(deletion->trees.of.text), used = 0;
    enum alx_code code = entries != NULL && keys != NULL
                             ? ALX_OK
                             : out_of_memory(deletion->trees.of.text, &deletion->error);

    for (size_t i = count; code == ALX_OK && i-- > 0;) {
        const char *key = gone[i].key, *before = i > 0 ? gone[i - 1].key : "";
        size_t whole = strlen(key);

        for (size_t bytes = whole; code == ALX_OK && bytes >= tree_bytes; bytes--) {
            if (bytes < whole && (key[bytes - 1] != '/' || strncmp(before, key, bytes) == 0)) {
                continue; /* not a directory, or one that is handled later */
            }
            (void)snprintf(keys[used].text, sizeof(keys[used].text), "%.*s", (int)bytes, key);
            entries[used].key = keys[used].text;
            if (++used == DELETED_MAX) {
                code = s3_delete_many(deletion->s3, entries, used, &deletion->error);
                used = 0;
            }
        }
    }
    if (code == ALX_OK) {
        code = s3_delete_many(deletion->s3, entries, used, &deletion->error);
    }
    free(entries);
    free(keys);
    return code;
}

static bool delete_page(void *context, const struct s3_entry *entries, size_t count)
{
    struct deletion *deletion = context;
    struct s3_entry *gone = calloc(count + 1, sizeof(*gone));
    size_t gone_count = 0;
    enum alx_code code;

    if (gone == NULL) {
        return out_of_memory(deletion->trees.of.text, &deletion->error) == ALX_OK;
    }
    for (size_t i = 0; i < count; i++) {
        if (should_delete(deletion, &entries[i])) {
            gone[gone_count++] = entries[i];
        }
    }
    code = atomic_load(&deletion->s3->seaweedfs)
               ? delete_with_folders(deletion, gone, gone_count)
               : s3_delete_many(deletion->s3, gone, gone_count, &deletion->error);
    free(gone);
    return code == ALX_OK;
}

static enum alx_code visit_all(struct deletion *deletion, const struct s3_key *tree,
                               s3_page_fn visit, struct alx_error *err)
{
    enum alx_code code = walk_tree(deletion->s3, tree, visit, deletion, err);

    return code == ALX_OK ? ufs_pass_error(&deletion->error, err) : code;
}

static enum alx_code delete_tree(struct s3 *s3, const char *path, const char *twin, bool originals,
                                 struct alx_error *err)
{
    struct deletion deletion = {.s3 = s3, .originals = originals};
    enum alx_code code = find_trees(s3, path, twin, &deletion.trees, err);

    if (code == ALX_OK) {
        code = visit_all(&deletion, &deletion.trees.twin, note_page, err);
    }
    if (code == ALX_OK && deletion.count > 0) {
        qsort(deletion.twins, deletion.count, sizeof(*deletion.twins), compare_twins);
        s3_forget_marked(s3);
        code = visit_all(&deletion, &deletion.trees.of, delete_page, err);
    }
    if (code == ALX_OK && s3->suffix != NULL) { /* the tree's own marker is its sibling */
        code = s3_find_directory(s3, deletion.trees.twin.text, err);
        code = code == ALX_OK ? s3_set_sibling_marker(s3, path, false, err) : code;
    }
    free(deletion.twins);
    return code;
}

static enum alx_code delete_file(struct s3 *s3, const char *path, const char *twin,
                                 const struct ufs_status *status, struct alx_error *err)
{
    struct ufs_status other;
    struct s3_key key;
    enum alx_code code = s3_stat(&s3->base, twin, &other, err);

    if (code != ALX_OK || other.type != UFS_FILE || other.length_bytes != status->length_bytes) {
        return code;
    }
    code = s3_key_of(s3, path, false, &key, err);
    return code == ALX_OK ? s3_delete(s3, key.text, err) : code;
}

enum alx_code s3_end_copy(struct ufs *ufs, const char *from, const char *to, bool moved,
                          struct alx_error *err)
{
    struct s3 *s3 = container_of(ufs, struct s3, base);
    const char *path = moved ? from : to, *twin = moved ? to : from;
    struct ufs_status status;
    enum alx_code code = s3_stat(ufs, path, &status, err);

    if (code == ALX_OK) {
        code = s3_keep_parent(s3, path, err);
    }
    if (code == ALX_OK) {
        code = status.type == UFS_DIRECTORY ? delete_tree(s3, path, twin, moved, err)
                                            : delete_file(s3, path, twin, &status, err);
    }
    if (code == ALX_NOT_FOUND) { /* source or destination is already gone */
        alx_error_clear(err);
        code = ALX_OK;
    }
    return code;
}
