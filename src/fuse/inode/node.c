/* On a LOOKUP, node_look_up() finds the node in the hash table or creates it. node_forget() drops
 * lookup references. collect_dead() collects an unreferenced node, and the ancestors that only it
 * kept alive.
 *
 * Lock order: table->lock (tree and hash table), then node_lock() (one node's attributes). */
#include "fuse/inode/node_internal.h"

#include <assert.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "client/status/compact_status.h"
#include "common/base/assert.h"
#include "common/base/clock.h"
#include "common/base/map.h"

#define BUCKETS_MIN 1024u

static_assert(sizeof(void *) != 8 || sizeof(struct node) == 128, "the kernel may know millions");
static_assert(offsetof(struct node, ino) == 0, "required by ino.h");

struct node_table *node_table_new(const char *path, uint64_t trust_ns)
{
    struct node_table *table = calloc(1, sizeof(*table));

    if (table == NULL) {
        return NULL;
    }
    table->buckets = calloc(BUCKETS_MIN, sizeof(*table->buckets));
    table->ino_table = ino_table_new();
    table->status_models = status_models_new();
    if (table->buckets == NULL || table->ino_table == NULL || table->status_models == NULL) {
        status_models_free(table->status_models);
        free(table->buckets);
        ino_table_free(table->ino_table);
        free(table);
        return NULL;
    }
    table->bucket_count = BUCKETS_MIN;
    table->trust_ns = trust_ns;
    (void)pthread_mutex_init(&table->lock, NULL);
    (void)pthread_mutex_init(&table->expired_lock, NULL);
    for (unsigned i = 0; i < NODE_LOCKS; i++) {
        (void)pthread_mutex_init(&table->locks[i].mutex, NULL);
    }
    memcpy(table->root_path, path, strlen(path) + 1);
    table->root.lookups = 1; /* the kernel never forgets it */
    return table;
}

static void free_node(struct node *node)
{
    node_free_status(node);
    free(node->name);
    free(node);
}

void node_table_free(struct node_table *table)
{
    if (table == NULL) {
        return;
    }
    for (size_t i = 0; i < table->bucket_count; i++) {
        while (table->buckets[i] != NULL) {
            struct node *node = table->buckets[i];

            table->buckets[i] = node->hash_next;
            free_node(node);
        }
    }
    node_free_status(&table->root);
    status_models_free(table->status_models);
    free(table->buckets);
    ino_table_free(table->ino_table);
    for (unsigned i = 0; i < NODE_LOCKS; i++) {
        (void)pthread_mutex_destroy(&table->locks[i].mutex);
        free(table->locks[i].spare);
    }
    buf_deinit(&table->expired);
    (void)pthread_mutex_destroy(&table->expired_lock);
    (void)pthread_mutex_destroy(&table->lock);
    free(table);
}

struct node *node_of(struct node_table *table, fuse_ino_t ino)
{
    struct node *node = ino == FUSE_ROOT_ID ? &table->root : ino_table_node(table->ino_table, ino);

    ALX_ASSERT(node != NULL); /* a node lives while the kernel references it */
    return node;
}

fuse_ino_t node_ino(struct node_table *table, const struct node *node)
{
    return node == &table->root ? FUSE_ROOT_ID : node->ino;
}

/* --- Hash table; the caller holds table->lock --- */

uint64_t node_name_hash(const struct node *parent, const char *name)
{
    return hash_u64(hash_u64((uintptr_t)parent) ^ hash_bytes(name, strlen(name)));
}

static struct node **bucket_of(const struct node_table *table, const struct node *parent,
                               const char *name)
{
    return &table->buckets[node_name_hash(parent, name) & (table->bucket_count - 1)];
}

struct node *node_find_name(const struct node_table *table, const struct node *parent,
                            const char *name)
{
    for (struct node *node = *bucket_of(table, parent, name); node != NULL;
         node = node->hash_next) {
        if (node->parent == parent && !node->gone && strcmp(node->name, name) == 0) {
            return node;
        }
    }
    return NULL;
}

struct node *node_next_known(const struct node_table *table, const struct node *parent,
                             const char *name, const struct node *last)
{
    struct node *node = last == NULL ? *bucket_of(table, parent, name) : last->hash_next;

    while (node != NULL &&
           (node->parent != parent || node->lookups == 0 || strcmp(node->name, name) != 0)) {
        node = node->hash_next;
    }
    return node;
}

/* Double the bucket count. If out of memory, the chains just get longer. */
static void grow_buckets(struct node_table *table)
{
    size_t old_count = table->bucket_count;
    struct node **old = table->buckets;
    struct node **buckets = calloc(old_count * 2, sizeof(*buckets));

    if (buckets == NULL) {
        return;
    }
    table->buckets = buckets;
    table->bucket_count = old_count * 2;
    for (size_t i = 0; i < old_count; i++) {
        while (old[i] != NULL) {
            struct node *node = old[i];
            struct node **bucket = bucket_of(table, node->parent, node->name);

            old[i] = node->hash_next;
            node->hash_next = *bucket;
            *bucket = node;
        }
    }
    free(old);
}

static void hash_insert(struct node_table *table, struct node *node)
{
    struct node **bucket;

    if (table->count >= table->bucket_count) {
        grow_buckets(table);
    }
    bucket = bucket_of(table, node->parent, node->name);
    node->hash_next = *bucket;
    *bucket = node;
    table->count++;
}

static void hash_remove(struct node_table *table, struct node *node)
{
    struct node **at = bucket_of(table, node->parent, node->name);

    while (*at != node) {
        at = &(*at)->hash_next;
    }
    *at = node->hash_next;
    node->hash_next = NULL;
    table->count--;
}

/* --- Lifetime --- */

/* Remove @node if it is unreferenced, and the ancestors that only it kept alive. Return them as a
 * list. The caller holds table->lock. */
static struct node *collect_dead(struct node_table *table, struct node *node)
{
    struct node *dead = NULL;

    while (node != NULL && node != &table->root && node->lookups == 0 && node->holds == 0) {
        struct node *parent = node->parent;

        hash_remove(table, node);
        ino_table_release(table->ino_table, node->ino, node->unlinked ? 0 : node->file_id);
        node->hash_next = dead;
        dead = node;
        ALX_ASSERT(parent->holds > 0);
        parent->holds--;
        node = parent;
    }
    return dead;
}

static void free_dead(struct node *dead)
{
    while (dead != NULL) {
        struct node *next = dead->hash_next;

        free_node(dead);
        dead = next;
    }
}

/* Drop the reference from node_cache_listed(). Locking and result as for collect_dead(). */
static struct node *drop_listing_hold(struct node_table *table, struct node *node)
{
    if (node == NULL || !node->listed) {
        return NULL;
    }
    node->listed = false;
    ALX_ASSERT(node->holds > 0);
    node->holds--;
    return collect_dead(table, node);
}

static void count_lookup(struct node *node)
{
    node->lookups += node->lookups < UINT32_MAX;
}

void node_hold(struct node_table *table, struct node *node)
{
    (void)pthread_mutex_lock(&table->lock);
    node->holds++;
    (void)pthread_mutex_unlock(&table->lock);
}

void node_unhold(struct node_table *table, struct node *node)
{
    struct node *dead;

    (void)pthread_mutex_lock(&table->lock);
    ALX_ASSERT(node->holds > 0);
    node->holds--;
    dead = collect_dead(table, node);
    (void)pthread_mutex_unlock(&table->lock);
    free_dead(dead);
}

void node_forget(struct node_table *table, struct node *node, uint64_t lookups)
{
    struct node *dead;

    if (node == &table->root) {
        return;
    }
    (void)pthread_mutex_lock(&table->lock);
    if (node->lookups < UINT32_MAX) {
        node->lookups -= lookups < node->lookups ? (uint32_t)lookups : node->lookups;
    }
    dead = collect_dead(table, node);
    (void)pthread_mutex_unlock(&table->lock);
    free_dead(dead);
}

static struct node *new_node(struct node_table *table, struct node *parent, const char *name,
                             const struct alx_status *status, uint64_t asked_ns)
{
    struct node *node = calloc(1, sizeof(*node));

    if (node == NULL) {
        return NULL;
    }
    node->name = strdup(name);
    if (node->name == NULL || !ino_table_assign(table->ino_table, node, status->file_id)) {
        free(node->name);
        free(node);
        return NULL;
    }
    node->parent = parent;
    node->is_directory = status->folder;
    node->file_id = status->file_id;
    node->owns_pages = true; /* the kernel has none yet */
    node_lock(table, node);
    node_set_attributes(node, alx_status_ref(status));
    node_unlock(table, node);
    node_trust_from(table, node, asked_ns);
    return node;
}

void node_directory_changed(struct node_table *table, struct node *node)
{
    char name[LIMIT_NAME_BYTES + 1];
    struct node *directory = node_parent(table, node, name);

    if (directory != NULL) {
        node_lock(table, directory);
        node_changed(directory, NULL);
        node_unlock(table, directory);
        node_unhold(table, directory);
    }
}

/* Return true if @node still represents @status; otherwise detach it from its name. @made: this
 * mount has just created that file. The caller holds table->lock. */
static bool revalidate_node(struct node_table *table, struct node *node,
                            const struct alx_status *status, bool made)
{
    bool same;

    node_lock(table, node);
    /* A file that this mount is writing gets a new id on completion, but keeps its origin. */
    same = node->file_id == status->file_id ||
           (node->writer != NULL && !made &&
            (node_status(node) == NULL ||
             status_private(node_status(node))->origin_id == status_private(status)->origin_id)) ||
           (!made && node_grows(node, status));
    same = same && node->is_directory == status->folder;
    if (!same) {
        node->gone = true; /* it lives on while it is referenced */
        /* The name was free, so another client removed or moved the file. A writer has to find out
         * which. */
        node->unlinked = node->unlinked || (made && node->writer == NULL);
    }
    node_unlock(table, node);
    return same;
}

/* Return true if this mount changed the name or its file after @asked_ns. The caller holds
 * table->lock. */
static bool changed_since(struct node_table *table, struct node *parent, const char *name,
                          uint64_t asked_ns)
{
    struct node *node = node_find_name(table, parent, name);
    bool late = changes_since(&table->names, node_name_hash(parent, name), asked_ns);

    if (!late && node != NULL) {
        node_lock(table, node);
        late = node->changed_ns > asked_ns;
        node_unlock(table, node);
    }
    return late;
}

/* Move @node to a free name. Takes ownership of @new_name. The caller holds table->lock. */
static struct node *move_node(struct node_table *table, struct node *node, struct node *new_parent,
                              char *new_name)
{
    struct node *parent = node->parent;

    hash_remove(table, node);
    free(node->name);
    node->name = new_name;
    new_parent->holds++;
    node->parent = new_parent;
    hash_insert(table, node);
    ALX_ASSERT(parent->holds > 0);
    parent->holds--;
    return collect_dead(table, parent);
}

/* Move the existing node of a renamed directory to its new name, and add a lookup reference. Open
 * handles and working directories stay valid. Return NULL if there is no such node or it cannot be
 * moved there. The caller holds table->lock. */
static struct node *reuse_moved_directory(struct node_table *table, struct node *parent,
                                          const char *name, const struct alx_status *status,
                                          struct node **out_left)
{
    struct node *node =
        !status->folder
            ? NULL
            : ino_table_node(table->ino_table, ino_table_number(table->ino_table, status->file_id));
    const struct node *above = parent;
    char *copy;

    while (above != NULL && above != node) {
        above = above->parent;
    }
    if (node == NULL || node->unlinked || node->file_id != status->file_id || above != NULL ||
        (copy = strdup(name)) == NULL) {
        return NULL;
    }
    count_lookup(node);
    *out_left = move_node(table, node, parent, copy);
    node_lock(table, node);
    node->gone = false;
    node_unlock(table, node);
    atomic_store(&table->renamed, true);
    return node;
}

struct node *node_look_up(struct node_table *table, struct node *parent, const char *name,
                          const struct alx_status *status, uint64_t asked_ns, bool *out_late)
{
    struct node *node, *old, *dead = NULL, *left = NULL;
    bool made = out_late == NULL, late;

    (void)pthread_mutex_lock(&table->lock);
    late = changed_since(table, parent, name, asked_ns);
    if (!made) {
        *out_late = late;
    }
    if (late && !made) {
        (void)pthread_mutex_unlock(&table->lock);
        return NULL;
    }
    asked_ns = late ? 0 : asked_ns; /* another client may have removed it by now */
    old = node_find_name(table, parent, name);
    if (old != NULL && revalidate_node(table, old, status, made)) {
        node = old;
        count_lookup(node);
        (void)drop_listing_hold(table, node); /* the lookup keeps it alive */
        node_lock(table, node);
        if (node->writer == NULL) {
            (void)node_update(table, node, status, asked_ns);
        }
        node_unlock(table, node);
    } else if (!made &&
               (node = reuse_moved_directory(table, parent, name, status, &left)) != NULL) {
        dead = drop_listing_hold(table, old);
        (void)drop_listing_hold(table, node); /* the lookup keeps it alive */
        node_lock(table, node);
        (void)node_update(table, node, status, asked_ns);
        node_unlock(table, node);
    } else if ((node = new_node(table, parent, name, status, asked_ns)) != NULL) {
        node->lookups = 1;
        parent->holds++;
        hash_insert(table, node);
        dead = drop_listing_hold(table, old);
    }
    (void)pthread_mutex_unlock(&table->lock);
    free_dead(left);
    free_dead(dead);
    return node;
}

void node_cache_listed(struct node_table *table, struct node *parent, const char *name,
                       const struct alx_status *status, uint64_t asked_ns)
{
    struct node *node, *dead = NULL;

    (void)pthread_mutex_lock(&table->lock);
    node = node_find_name(table, parent, name);
    if (node != NULL) {
        node_lock(table, node);
        if (node->writer == NULL && node->file_id == status->file_id) {
            (void)node_update(table, node, status, asked_ns);
        }
        node_unlock(table, node);
    } else if (!changes_since(&table->names, node_name_hash(parent, name), asked_ns) &&
               (node = new_node(table, parent, name, status, asked_ns)) != NULL) {
        node->holds = 1;
        parent->holds++;
        hash_insert(table, node);
        dead = drop_listing_hold(
            table, ino_table_node(table->ino_table, table->listed[table->listed_next]));
        node->listed = true;
        table->listed[table->listed_next] = node->ino;
        table->listed_next = (table->listed_next + 1) % NODE_LISTED_MAX;
    }
    (void)pthread_mutex_unlock(&table->lock);
    free_dead(dead);
}

struct node *node_look_up_again(struct node_table *table, fuse_ino_t ino)
{
    struct node *node;

    (void)pthread_mutex_lock(&table->lock); /* nodes are removed under this lock */
    node = ino == FUSE_ROOT_ID ? &table->root : ino_table_node(table->ino_table, ino);
    if (node != NULL) {
        count_lookup(node);
        (void)drop_listing_hold(table, node); /* the lookup keeps it alive */
    }
    (void)pthread_mutex_unlock(&table->lock);
    return node;
}

int64_t node_file_of(struct node_table *table, fuse_ino_t ino)
{
    return ino_table_file(table->ino_table, ino);
}

fuse_ino_t node_ino_of(struct node_table *table, int64_t file_id)
{
    return ino_table_number(table->ino_table, file_id);
}

struct node *node_look_up_known(struct node_table *table, struct node *parent, const char *name,
                                uint64_t now_ns, struct alx_status **out_status)
{
    struct node *node;
    bool known = false;

    (void)pthread_mutex_lock(&table->lock);
    node = node_find_name(table, parent, name);
    if (node != NULL) {
        node_lock(table, node);
        known = node->writer == NULL && node_is_fresh(table, node, now_ns);
        if (known) {
            *out_status = alx_status_ref(node_status(node));
        }
        node_unlock(table, node);
    }
    if (known) {
        count_lookup(node);
        (void)drop_listing_hold(table, node); /* the lookup keeps it alive */
    }
    (void)pthread_mutex_unlock(&table->lock);
    return known ? node : NULL;
}

struct node *node_find(struct node_table *table, struct node *parent, const char *name)
{
    struct node *node;

    (void)pthread_mutex_lock(&table->lock);
    node = node_find_name(table, parent, name);
    if (node != NULL) {
        node->holds++;
    }
    (void)pthread_mutex_unlock(&table->lock);
    return node;
}

struct node *node_parent(struct node_table *table, struct node *node, char *out_name)
{
    struct node *parent = NULL;

    (void)pthread_mutex_lock(&table->lock);
    if (node != &table->root && !node->gone) {
        parent = node->parent;
        parent->holds++;
        memcpy(out_name, node->name, strlen(node->name) + 1);
    }
    (void)pthread_mutex_unlock(&table->lock);
    return parent;
}

/* --- Paths; built under table->lock --- */

/* Build the path backwards, from the leaf to the root. */
static bool build_path(const struct node_table *table, const struct node *node, const char *leaf,
                       char *out)
{
    char buffer[PATH_BUFFER_BYTES];
    size_t at = sizeof(buffer) - 1;
    size_t root_bytes = strlen(table->root_path);

    if (root_bytes == 1) {
        root_bytes = 0; /* "/" */
    }
    buffer[at] = '\0';
    while (leaf != NULL || node != &table->root) {
        const char *name = leaf != NULL ? leaf : node->name;
        size_t bytes = strlen(name);

        if (leaf == NULL) {
            if (node->gone) {
                return false;
            }
            node = node->parent;
        }
        leaf = NULL;
        if (bytes + 1 > at) {
            return false;
        }
        at -= bytes;
        memcpy(buffer + at, name, bytes);
        buffer[--at] = '/';
    }
    if (root_bytes + sizeof(buffer) - at > PATH_BUFFER_BYTES) {
        return false;
    }
    memcpy(out, table->root_path, root_bytes);
    memcpy(out + root_bytes, buffer + at, sizeof(buffer) - at);
    if (out[0] == '\0') {
        memcpy(out, "/", 2);
    }
    return true;
}

bool node_path(struct node_table *table, struct node *node, char *out)
{
    bool built;

    (void)pthread_mutex_lock(&table->lock);
    built = build_path(table, node, NULL, out);
    (void)pthread_mutex_unlock(&table->lock);
    return built;
}

bool node_directory_path(struct node_table *table, struct node *node, char *out)
{
    bool built = false;

    (void)pthread_mutex_lock(&table->lock);
    for (node = node->parent; node != NULL && !built; node = node->parent) {
        built = build_path(table, node, NULL, out);
    }
    (void)pthread_mutex_unlock(&table->lock);
    return built;
}

bool node_child_path(struct node_table *table, struct node *parent, const char *name, char *out)
{
    bool built;

    (void)pthread_mutex_lock(&table->lock);
    built = build_path(table, parent, name, out);
    (void)pthread_mutex_unlock(&table->lock);
    return built;
}

/* Mark @node as deleted or replaced. The caller holds table->lock. */
static void unlink_node(struct node_table *table, struct node *node)
{
    node_lock(table, node);
    node->gone = true;
    node->unlinked = true;
    node_unlock(table, node);
}

void node_unlink(struct node_table *table, struct node *parent, const char *name)
{
    struct node *node, *dead = NULL;

    (void)pthread_mutex_lock(&table->lock);
    changes_note(&table->names, node_name_hash(parent, name), clock_mono_ns(clock_real()));
    node = node_find_name(table, parent, name);
    if (node != NULL) {
        unlink_node(table, node);
        dead = drop_listing_hold(table, node);
    }
    (void)pthread_mutex_unlock(&table->lock);
    free_dead(dead);
}

void node_detach(struct node_table *table, struct node *node)
{
    (void)pthread_mutex_lock(&table->lock);
    node_lock(table, node);
    node->gone = node->gone || node->writer == NULL;
    node_unlock(table, node);
    (void)drop_listing_hold(table, node); /* the caller holds a reference */
    (void)pthread_mutex_unlock(&table->lock);
}

bool node_reattach(struct node_table *table, struct node *node)
{
    bool joined = false;

    (void)pthread_mutex_lock(&table->lock);
    if (node->gone && node_find_name(table, node->parent, node->name) == NULL) {
        node_lock(table, node);
        joined = !node->unlinked && !node->misnamed && !node_is_open(node);
        node->gone = !joined;
        node_unlock(table, node);
    }
    (void)pthread_mutex_unlock(&table->lock);
    return joined;
}

/* Detach the node that has this name, unless it is @node (may be NULL). The caller holds
 * table->lock. */
static struct node *clear_name(struct node_table *table, struct node *parent, const char *name,
                               const struct node *node)
{
    struct node *replaced = node_find_name(table, parent, name);

    if (replaced == NULL || replaced == node) {
        return NULL;
    }
    node_lock(table, replaced);
    replaced->gone = true;
    /* A file that another client displaced from this name was not replaced: it may exist
     * elsewhere. */
    replaced->unlinked = replaced->unlinked || replaced->writer == NULL || !replaced->displaced;
    node_unlock(table, replaced);
    return drop_listing_hold(table, replaced);
}

/* Mark the detached nodes of this name as misnamed, since the kernel renames whichever inode it has
 * cached for it. Return true if the kernel knows one of them. The caller holds table->lock. */
static bool mark_misnamed(struct node_table *table, const struct node *parent, const char *name)
{
    bool known = false;

    for (struct node *node = *bucket_of(table, parent, name); node != NULL;
         node = node->hash_next) {
        if (node->parent == parent && node->gone && !node->unlinked &&
            strcmp(node->name, name) == 0) {
            node_lock(table, node);
            node->misnamed = true;
            node_unlock(table, node);
            known = known || node->lookups > 0;
        }
    }
    return known;
}

void node_misname(struct node_table *table, struct node *node)
{
    (void)pthread_mutex_lock(&table->lock);
    node_lock(table, node);
    node->misnamed = node->gone;
    node_unlock(table, node);
    (void)pthread_mutex_unlock(&table->lock);
}

bool node_rename(struct node_table *table, struct node *parent, const char *name,
                 struct node *new_parent, const char *new_name, bool *out_misnamed)
{
    char *copy = strdup(new_name);
    struct node *node, *dead, *left = NULL;
    uint64_t now_ns;
    bool misnamed;

    if (copy == NULL) {
        return false;
    }
    (void)pthread_mutex_lock(&table->lock);
    now_ns = clock_mono_ns(clock_real());
    changes_note(&table->names, node_name_hash(parent, name), now_ns);
    changes_note(&table->names, node_name_hash(new_parent, new_name), now_ns);
    node = node_find_name(table, parent, name);
    dead = clear_name(table, new_parent, new_name, node);
    misnamed = mark_misnamed(table, parent, name);
    if (node != NULL) {
        left = move_node(table, node, new_parent, copy);
        copy = NULL;
    }
    (void)pthread_mutex_unlock(&table->lock);
    atomic_store(&table->renamed, true);
    free_dead(dead);
    free_dead(left);
    free(copy);
    if (out_misnamed != NULL) {
        *out_misnamed = misnamed;
    }
    return true;
}

bool node_move(struct node_table *table, struct node *node, struct node *new_parent,
               const char *new_name)
{
    char *copy = strdup(new_name);
    struct node *dead, *left, *other;

    if (copy == NULL) {
        return false;
    }
    (void)pthread_mutex_lock(&table->lock);
    other = node_find_name(table, new_parent, new_name);
    if (other != NULL && other != node && other->writer != NULL) {
        other->displaced = true;
    }
    dead = clear_name(table, new_parent, new_name, node);
    left = move_node(table, node, new_parent, copy);
    node_lock(table, node);
    node->gone = false;
    node_unlock(table, node);
    (void)pthread_mutex_unlock(&table->lock);
    atomic_store(&table->renamed, true);
    free_dead(dead);
    free_dead(left);
    return true;
}

bool node_table_renamed(const struct node_table *table)
{
    return atomic_load_explicit(&table->renamed, memory_order_relaxed);
}

bool node_is_below(struct node_table *table, struct node *node, struct node *ancestor)
{
    bool below = false;

    (void)pthread_mutex_lock(&table->lock);
    for (; node != NULL && !below; node = node->parent) {
        below = node == ancestor;
    }
    (void)pthread_mutex_unlock(&table->lock);
    return below;
}

size_t node_count(struct node_table *table)
{
    size_t count;

    (void)pthread_mutex_lock(&table->lock);
    count = table->count;
    (void)pthread_mutex_unlock(&table->lock);
    return count;
}
