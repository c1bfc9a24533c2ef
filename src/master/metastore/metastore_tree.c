/* Each entry of an inner node holds a child and the smallest record below it. A descent takes the
 * last entry whose smallest record is not greater than the key, or else the first entry. A change
 * to a node's first record is propagated to its ancestors. */
#include "master/metastore/metastore_tree.h"

#include <assert.h>
#include <string.h>

#include "common/base/assert.h"

#define LEAF_MAX 126u
#define INNER_MAX 63u
#define LEAF_LOW 31u   /* a smaller leaf is merged with its neighbour ... */
#define LEAF_JOIN 100u /* ... if the result has at most this many records */
#define INNER_LOW 15u
#define INNER_JOIN 50u

struct inner_entry {
    uint32_t child, least;
};

struct tree_node {
    uint16_t level; /* 0: a leaf */
    uint16_t count;
    uint32_t unused;
    union {
        uint32_t refs[LEAF_MAX];
        struct inner_entry entries[INNER_MAX];
    };
};
static_assert(sizeof(struct tree_node) == 512, "a node is one piece of 512 bytes");

static struct tree_node *node_at(const struct tree *tree, uint32_t ref)
{
    return slab_at(tree->space, ref);
}

static uint32_t node_new(struct tree *tree, uint16_t level)
{
    uint32_t ref = slab_alloc(tree->space, sizeof(struct tree_node));
    struct tree_node *node = node_at(tree, ref);

    node->level = level;
    node->count = 0;
    node->unused = 0;
    return ref;
}

static void node_free(struct tree *tree, uint32_t ref)
{
    slab_release(tree->space, ref, sizeof(struct tree_node));
}

static uint32_t node_least(const struct tree_node *node)
{
    return node->level == 0 ? node->refs[0] : node->entries[0].least;
}

/* Compare @key with a record; negative if @key sorts first. */
static int compare_key(const struct tree *tree, const struct tree_key *key, uint32_t ref)
{
    struct tree_key other;
    size_t common;
    int order;

    tree->key_of(tree->space, ref, &other);
    if (key->parent != other.parent) {
        return key->parent < other.parent ? -1 : 1;
    }
    common = key->name_bytes < other.name_bytes ? key->name_bytes : other.name_bytes;
    order = memcmp(key->name, other.name, common);
    if (order != 0) {
        return order;
    }
    return (key->name_bytes > other.name_bytes) - (key->name_bytes < other.name_bytes);
}

/* First position in a leaf whose record is >= @key (> with @after). */
static unsigned leaf_position(const struct tree *tree, const struct tree_node *leaf,
                              const struct tree_key *key, bool after, bool *out_equal)
{
    unsigned low = 0;
    unsigned high = leaf->count;

    *out_equal = false;
    while (low < high) {
        unsigned middle = (low + high) / 2;
        int order = compare_key(tree, key, leaf->refs[middle]);

        if (order == 0) {
            *out_equal = true;
            return after ? middle + 1 : middle;
        }
        if (order > 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static unsigned inner_position(const struct tree *tree, const struct tree_node *node,
                               const struct tree_key *key)
{
    unsigned low = 1;
    unsigned high = node->count;

    while (low < high) {
        unsigned middle = (low + high) / 2;

        if (compare_key(tree, key, node->entries[middle].least) >= 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low - 1;
}

/* The path to the leaf where @key is or would be; path[0] is the leaf. */
struct path {
    uint32_t ref[TREE_LEVELS_MAX];
    unsigned index[TREE_LEVELS_MAX]; /* entry taken in each inner node; position in the leaf */
    unsigned levels;
};

/* Returns true if @key exists. With @after, the path then ends behind its record. */
static bool descend(const struct tree *tree, const struct tree_key *key, bool after,
                    struct path *out)
{
    uint32_t ref = tree->root;
    const struct tree_node *node = node_at(tree, ref);
    bool equal;

    out->levels = node->level + 1u;
    ALX_ASSERT(out->levels <= TREE_LEVELS_MAX);
    while (node->level > 0) {
        unsigned position = inner_position(tree, node, key);

        out->ref[node->level] = ref;
        out->index[node->level] = position;
        ref = node->entries[position].child;
        node = node_at(tree, ref);
    }
    out->ref[0] = ref;
    out->index[0] = leaf_position(tree, node, key, after, &equal);
    return equal;
}

uint32_t tree_find(const struct tree *tree, const struct tree_key *key)
{
    const struct tree_node *node;
    bool equal;
    unsigned position;

    if (tree->root == 0) {
        return 0;
    }
    node = node_at(tree, tree->root);
    while (node->level > 0) {
        node = node_at(tree, node->entries[inner_position(tree, node, key)].child);
    }
    position = leaf_position(tree, node, key, false, &equal);
    return equal ? node->refs[position] : 0;
}

/* Update the ancestors after the first record of path->ref[level] changed. */
static void least_changed(struct tree *tree, const struct path *path, unsigned level)
{
    while (level + 1 < path->levels) {
        struct tree_node *parent = node_at(tree, path->ref[level + 1]);
        unsigned index = path->index[level + 1];

        parent->entries[index].least = node_least(node_at(tree, path->ref[level]));
        if (index > 0) {
            return;
        }
        level++;
    }
}

static void root_grow(struct tree *tree, struct path *path)
{
    struct tree_node *old = node_at(tree, tree->root);
    uint32_t ref = node_new(tree, (uint16_t)(old->level + 1));
    struct tree_node *root = node_at(tree, ref);

    ALX_ASSERT(path->levels < TREE_LEVELS_MAX);
    root->entries[0] = (struct inner_entry){.child = tree->root, .least = node_least(old)};
    root->count = 1;
    path->ref[path->levels] = ref;
    path->index[path->levels] = 0;
    path->levels++;
    tree->root = ref;
}

static void entry_insert(struct tree_node *node, unsigned position, struct inner_entry entry)
{
    memmove(node->entries + position + 1, node->entries + position,
            (node->count - position) * sizeof(entry));
    node->entries[position] = entry;
    node->count++;
}

/* Put @right, a new neighbour of path->ref[level - 1], into the inner node of @level. */
static void inner_insert(struct tree *tree, struct path *path, unsigned level, uint32_t right)
{
    struct inner_entry entry = {.child = right, .least = node_least(node_at(tree, right))};
    struct tree_node *node;
    unsigned position;

    if (level == path->levels) {
        root_grow(tree, path);
    }
    node = node_at(tree, path->ref[level]);
    position = path->index[level] + 1;
    if (node->count == INNER_MAX) {
        /* Splitting at the insertion point keeps nodes full for sorted input. */
        unsigned keep = position >= INNER_MAX - 4 ? position : INNER_MAX / 2;
        uint32_t other_ref = node_new(tree, (uint16_t)level);
        struct tree_node *other = node_at(tree, other_ref);

        other->count = (uint16_t)(INNER_MAX - keep);
        memcpy(other->entries, node->entries + keep, other->count * sizeof(entry));
        node->count = (uint16_t)keep;
        if (position >= keep) {
            entry_insert(other, position - keep, entry);
        } else {
            entry_insert(node, position, entry);
        }
        inner_insert(tree, path, level + 1, other_ref);
        return;
    }
    entry_insert(node, position, entry);
}

static void leaf_put(struct tree_node *leaf, unsigned position, uint32_t ref)
{
    memmove(leaf->refs + position + 1, leaf->refs + position,
            (leaf->count - position) * sizeof(ref));
    leaf->refs[position] = ref;
    leaf->count++;
}

/* Put @ref at @position of the leaf that @path leads to. */
static void leaf_insert(struct tree *tree, struct path *path, unsigned position, uint32_t ref)
{
    struct tree_node *leaf = node_at(tree, path->ref[0]);
    uint32_t right_ref = 0;

    if (leaf->count == LEAF_MAX) {
        unsigned keep = position >= LEAF_MAX - 8 ? position : LEAF_MAX / 2;
        struct tree_node *right;

        right_ref = node_new(tree, 0);
        right = node_at(tree, right_ref);
        right->count = (uint16_t)(LEAF_MAX - keep);
        memcpy(right->refs, leaf->refs + keep, right->count * sizeof(ref));
        leaf->count = (uint16_t)keep;
        if (position >= keep) {
            leaf = right;
            position -= keep;
        }
    }
    leaf_put(leaf, position, ref);
    if (position == 0 && leaf == node_at(tree, path->ref[0])) {
        least_changed(tree, path, 0);
    }
    if (right_ref != 0) {
        inner_insert(tree, path, 1, right_ref);
    }
}

void tree_insert(struct tree *tree, const struct tree_key *key, uint32_t ref)
{
    struct path path;

    if (tree->root == 0) {
        tree_append(tree, ref);
        return;
    }
    bool equal = descend(tree, key, false, &path);
    ALX_ASSERT(!equal);
    leaf_insert(tree, &path, path.index[0], ref);
}

void tree_append(struct tree *tree, uint32_t ref)
{
    const struct tree_node *node;
    struct path path;

    if (tree->root == 0) {
        tree->root = node_new(tree, 0);
    }
    path.ref[0] = tree->root;
    node = node_at(tree, tree->root);
    path.levels = node->level + 1u;
    while (node->level > 0) {
        unsigned last = node->count - 1u;

        path.ref[node->level] = path.ref[0];
        path.index[node->level] = last;
        path.ref[0] = node->entries[last].child;
        node = node_at(tree, path.ref[0]);
    }
    leaf_insert(tree, &path, node->count, ref);
}

static void inner_erase(struct tree *tree, struct path *path, unsigned level, unsigned index);

/* Merge the underfull node path->ref[level] with a sibling if both fit in one node. */
static void node_join(struct tree *tree, struct path *path, unsigned level)
{
    struct tree_node *parent;
    struct tree_node *left;
    struct tree_node *right;
    unsigned index;
    unsigned limit = level == 0 ? LEAF_JOIN : INNER_JOIN;

    if (level + 1 >= path->levels) {
        return;
    }
    parent = node_at(tree, path->ref[level + 1]);
    index = path->index[level + 1];
    if (index + 1 == parent->count) {
        if (index == 0) {
            return;
        }
        index--;
    }
    left = node_at(tree, parent->entries[index].child);
    right = node_at(tree, parent->entries[index + 1].child);
    if ((unsigned)left->count + right->count > limit) {
        return;
    }
    if (level == 0) {
        memcpy(left->refs + left->count, right->refs, right->count * sizeof(left->refs[0]));
    } else {
        memcpy(left->entries + left->count, right->entries,
               right->count * sizeof(left->entries[0]));
    }
    left->count = (uint16_t)(left->count + right->count);
    node_free(tree, parent->entries[index + 1].child);
    inner_erase(tree, path, level + 1, index + 1);
}

/* Remove entry @index from the inner node at @level. Its child is already freed. */
static void inner_erase(struct tree *tree, struct path *path, unsigned level, unsigned index)
{
    struct tree_node *node = node_at(tree, path->ref[level]);

    memmove(node->entries + index, node->entries + index + 1,
            (node->count - index - 1) * sizeof(node->entries[0]));
    node->count--;
    if (node->count == 0) {
        node_free(tree, path->ref[level]);
        if (level + 1 == path->levels) {
            tree->root = 0;
        } else {
            inner_erase(tree, path, level + 1, path->index[level + 1]);
        }
        return;
    }
    if (index == 0) {
        least_changed(tree, path, level);
    }
    if (level + 1 == path->levels) {
        if (node->count == 1) {
            tree->root = node->entries[0].child;
            node_free(tree, path->ref[level]);
        }
        return;
    }
    if (node->count < INNER_LOW) {
        node_join(tree, path, level);
    }
}

void tree_remove(struct tree *tree, const struct tree_key *key)
{
    struct path path;

    ALX_ASSERT(tree->root != 0);
    bool equal = descend(tree, key, false, &path);
    struct tree_node *leaf = node_at(tree, path.ref[0]);
    unsigned position = path.index[0];
    ALX_ASSERT(equal);
    memmove(leaf->refs + position, leaf->refs + position + 1,
            (leaf->count - position - 1) * sizeof(leaf->refs[0]));
    leaf->count--;
    if (leaf->count == 0) {
        node_free(tree, path.ref[0]);
        if (path.levels == 1) {
            tree->root = 0;
        } else {
            inner_erase(tree, &path, 1, path.index[1]);
        }
        return;
    }
    if (position == 0) {
        least_changed(tree, &path, 0);
    }
    if (leaf->count < LEAF_LOW) {
        node_join(tree, &path, 0);
    }
}

void tree_replace(struct tree *tree, const struct tree_key *key, uint32_t old_ref, uint32_t new_ref)
{
    struct path path;
    bool equal = descend(tree, key, false, &path);
    struct tree_node *leaf = node_at(tree, path.ref[0]);
    unsigned position = path.index[0];

    ALX_ASSERT(equal && leaf->refs[position] == old_ref);
    leaf->refs[position] = new_ref;
    if (position == 0) {
        least_changed(tree, &path, 0);
    }
}

void tree_seek(const struct tree *tree, const struct tree_key *key, bool or_equal,
               struct tree_cursor *out)
{
    struct path path;

    out->levels = 0;
    if (tree->root == 0) {
        return;
    }
    (void)descend(tree, key, !or_equal, &path);
    out->levels = path.levels;
    for (unsigned level = 0; level < path.levels; level++) {
        out->node[level] = path.ref[level];
        out->index[level] = (uint16_t)path.index[level];
    }
}

uint32_t tree_next(const struct tree *tree, struct tree_cursor *cursor)
{
    const struct tree_node *leaf;
    unsigned level = 0;

    if (cursor->levels == 0) {
        return 0;
    }
    leaf = node_at(tree, cursor->node[0]);
    if (cursor->index[0] < leaf->count) {
        return leaf->refs[cursor->index[0]++];
    }
    do {
        level++;
        if (level == cursor->levels) {
            cursor->levels = 0;
            return 0;
        }
    } while (cursor->index[level] + 1u >= node_at(tree, cursor->node[level])->count);
    cursor->index[level]++;
    while (level > 0) {
        const struct tree_node *node = node_at(tree, cursor->node[level]);

        cursor->node[level - 1] = node->entries[cursor->index[level]].child;
        cursor->index[level - 1] = 0;
        level--;
    }
    leaf = node_at(tree, cursor->node[0]);
    cursor->index[0] = 1;
    return leaf->refs[0];
}
