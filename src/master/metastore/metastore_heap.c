/* Inodes as packed records in slabs: 42 bytes, the name, then optional fields. A table of 4-byte
 * references indexes them by id, and a B+tree by parent and name. A file with a 16-character name
 * takes 64 + 4 + 4.1 to 6 bytes.
 *
 *   struct record | name NUL | [times] | [block size u64]
 *                 | [fingerprint: head u24, length u8, bytes]
 *                 | [optional attributes: length u16, bytes  or  struct opt_attrs_outside]
 *
 * Nothing here fails for lack of memory, because a logged change must be applied. has_space() is
 * checked before a change is proposed. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/assert.h"
#include "common/base/ids.h"
#include "common/base/limits.h"
#include "master/metastore/inode_core.h"
#include "master/metastore/inode_radix.h"
#include "master/metastore/metastore.h"
#include "master/metastore/metastore_intern.h"
#include "master/metastore/metastore_slab.h"
#include "master/metastore/metastore_tree.h"

#define OPT_ATTRS_INSIDE_MAX 256u

struct record {
    uint32_t container_low;
    uint32_t parent_low;
    uint8_t container_high;
    uint8_t parent_high;
    uint16_t ownership_low; /* interned (owner, group, mode) */
    uint8_t ownership_high;
    uint8_t name_bytes;
    struct inode_core core;
    char name[];
} __attribute__((packed));
static_assert(sizeof(struct record) == 42, "memory use per file depends on this");

struct opt_attrs_outside {
    uint8_t *data; /* owned by the record */
    uint32_t bytes;
} __attribute__((packed));

struct heap {
    struct metastore base;
    struct slab_space *space;
    struct radix by_id; /* leaves of uint32_t references */
    struct tree by_name;
    struct intern ownership;
    uint32_t last_ownership;
    struct intern fingerprint_heads;
    uint64_t outside_bytes;
};

static struct heap *heap_of(struct metastore *store)
{
    return (struct heap *)(void *)store;
}

static const struct heap *heap_of_const(const struct metastore *store)
{
    return (const struct heap *)(const void *)store;
}

/* ---------------------------------------------------------------- records */

static uint64_t record_container(const struct record *record)
{
    return (uint64_t)record->container_high << 32 | record->container_low;
}

static uint64_t record_parent(const struct record *record)
{
    return (uint64_t)record->parent_high << 32 | record->parent_low;
}

static void key_of(const struct slab_space *space, uint32_t ref, struct tree_key *out)
{
    const struct record *record = slab_at(space, ref);

    out->parent = record_parent(record);
    out->name = record->name;
    out->name_bytes = record->name_bytes;
}

static size_t fingerprint_bytes(const struct inode_view *inode)
{
    return inode->has_fingerprint ? 4 + (size_t)inode->fingerprint_bytes : 0;
}

static size_t opt_attrs_bytes(const struct inode_view *inode)
{
    if (!inode->has_opt_attrs) {
        return 0;
    }
    return inode->opt_attrs_bytes <= OPT_ATTRS_INSIDE_MAX ? 2 + (size_t)inode->opt_attrs_bytes
                                                          : sizeof(struct opt_attrs_outside);
}

static size_t record_bytes_for(const struct inode_view *inode)
{
    size_t times = inode_core_times_bytes(inode_core_times_flags(inode));
    size_t odd = inode_core_is_odd(inode->block_bytes) ? 8 : 0;

    return sizeof(struct record) + inode->name_bytes + 1u + times + odd + fingerprint_bytes(inode) +
           opt_attrs_bytes(inode);
}

static_assert(sizeof(struct record) + LIMIT_NAME_BYTES + 1 + TIMES_BYTES_MAX + 8 + 4 +
                      METASTORE_FINGERPRINT_MAX + 2 + OPT_ATTRS_INSIDE_MAX <=
                  SLAB_PIECE_MAX,
              "the largest record is one piece");

static uint8_t *record_times(struct record *record)
{
    return (uint8_t *)record->name + record->name_bytes + 1;
}

/* Return the fields after the times. */
static char *record_tail(struct record *record)
{
    return (char *)record_times(record) + inode_core_times_bytes(record->core.flags);
}

/* Return the size of an existing record. */
static size_t record_bytes(struct record *record)
{
    const char *at = record_tail(record);

    if ((record->core.flags & CORE_BLOCK_ODD) != 0) {
        at += 8;
    }
    if ((record->core.flags & CORE_FINGERPRINT) != 0) {
        at += 4 + (uint8_t)at[3];
    }
    if ((record->core.flags & CORE_OPT_ATTRS_OUTSIDE) != 0) {
        at += sizeof(struct opt_attrs_outside);
    } else if ((record->core.flags & CORE_OPT_ATTRS) != 0) {
        uint16_t bytes;

        memcpy(&bytes, at, sizeof(bytes));
        at += 2 + bytes;
    }
    return (size_t)(at - (const char *)record);
}

static void ownership_read(const struct heap *heap, uint32_t number, struct inode_view *out)
{
    const char *text = intern_at(&heap->ownership, number);

    memcpy(&out->mode, text, sizeof(out->mode));
    out->owner = text + sizeof(out->mode);
    out->group = out->owner + strlen(out->owner) + 1;
}

static void record_read(const struct heap *heap, uint32_t ref, struct inode_view *out)
{
    struct record *record = slab_at(heap->space, ref);
    uint16_t flags = record->core.flags;
    const char *at = record_tail(record);

    inode_core_read(&record->core, record_times(record), out);
    out->id =
        out->directory ? id_directory(record_container(record)) : id_file(record_container(record));
    out->parent_id = id_directory(record_parent(record));
    out->name = record->name;
    out->name_bytes = record->name_bytes;
    ownership_read(heap, (uint32_t)record->ownership_high << 16 | record->ownership_low, out);
    if ((flags & CORE_BLOCK_ODD) != 0) {
        uint64_t block_bytes;

        memcpy(&block_bytes, at, sizeof(block_bytes));
        inode_core_set_block_bytes(out, block_bytes);
        at += 8;
    }
    if (out->has_fingerprint) {
        uint32_t head = 0;

        memcpy(&head, at, 3);
        out->fingerprint_head = intern_at(&heap->fingerprint_heads, head);
        out->fingerprint_bytes = (uint8_t)at[3];
        out->fingerprint = at + 4;
        at += 4 + out->fingerprint_bytes;
    }
    if ((flags & CORE_OPT_ATTRS_OUTSIDE) != 0) {
        struct opt_attrs_outside outside;

        memcpy(&outside, at, sizeof(outside));
        out->opt_attrs = outside.data;
        out->opt_attrs_bytes = outside.bytes;
    } else if ((flags & CORE_OPT_ATTRS) != 0) {
        uint16_t bytes;

        memcpy(&bytes, at, sizeof(bytes));
        out->opt_attrs_bytes = bytes;
        out->opt_attrs = (const uint8_t *)at + 2;
    }
}

static bool ownership_is(const struct heap *heap, uint32_t number, const struct inode_view *inode)
{
    struct inode_view other;

    if (number >= heap->ownership.count) {
        return false;
    }
    ownership_read(heap, number, &other);
    return other.mode == inode->mode && strcmp(other.owner, inode->owner) == 0 &&
           strcmp(other.group, inode->group) == 0;
}

static uint32_t ownership_number(struct heap *heap, const struct inode_view *inode)
{
    size_t owner_bytes = strlen(inode->owner);
    size_t group_bytes = strlen(inode->group);
    char text[sizeof(inode->mode) + 2 * (INODE_USER_BYTES_MAX + 1)];
    size_t bytes = sizeof(inode->mode) + owner_bytes + 1 + group_bytes + 1;

    /* Consecutive files usually have the same owner. */
    if (ownership_is(heap, heap->last_ownership, inode)) {
        return heap->last_ownership;
    }
    ALX_ASSERT(owner_bytes <= INODE_USER_BYTES_MAX && group_bytes <= INODE_USER_BYTES_MAX);
    memcpy(text, &inode->mode, sizeof(inode->mode));
    memcpy(text + sizeof(inode->mode), inode->owner, owner_bytes + 1);
    memcpy(text + sizeof(inode->mode) + owner_bytes + 1, inode->group, group_bytes + 1);
    heap->last_ownership = intern_put(&heap->ownership, text, bytes);
    return heap->last_ownership;
}

static void tail_write(struct heap *heap, const struct inode_view *inode, uint16_t flags, char *at)
{
    if ((flags & CORE_BLOCK_ODD) != 0) {
        memcpy(at, &inode->block_bytes, 8);
        at += 8;
    }
    if ((flags & CORE_FINGERPRINT) != 0) {
        uint32_t head = intern_put(&heap->fingerprint_heads, inode->fingerprint_head,
                                   strlen(inode->fingerprint_head));

        ALX_ASSERT(inode->fingerprint_bytes <= METASTORE_FINGERPRINT_MAX);
        memcpy(at, &head, 3);
        at[3] = (char)inode->fingerprint_bytes;
        memcpy(at + 4, inode->fingerprint, inode->fingerprint_bytes);
        at += 4 + inode->fingerprint_bytes;
    }
    if ((flags & CORE_OPT_ATTRS) != 0) {
        uint16_t bytes = (uint16_t)inode->opt_attrs_bytes;

        ALX_ASSERT(inode->opt_attrs_bytes <= OPT_ATTRS_INSIDE_MAX);
        memcpy(at, &bytes, sizeof(bytes));
        memcpy(at + 2, inode->opt_attrs, bytes);
    } else if ((flags & CORE_OPT_ATTRS_OUTSIDE) != 0) {
        struct opt_attrs_outside outside = {.data = malloc(inode->opt_attrs_bytes),
                                            .bytes = inode->opt_attrs_bytes};

        ALX_ASSERT(outside.data != NULL);
        memcpy(outside.data, inode->opt_attrs, inode->opt_attrs_bytes);
        heap->outside_bytes += inode->opt_attrs_bytes;
        memcpy(at, &outside, sizeof(outside));
    }
}

/* Fill @record, which has record_bytes_for(@inode) bytes. @children applies to directories. */
static void record_write(struct heap *heap, const struct inode_view *inode, uint64_t children,
                         struct record *record)
{
    uint64_t container = id_container(inode->id);
    uint64_t parent = id_container(inode->parent_id);
    uint32_t ownership = ownership_number(heap, inode);

    record->container_low = (uint32_t)container;
    record->container_high = (uint8_t)(container >> 32);
    record->parent_low = (uint32_t)parent;
    record->parent_high = (uint8_t)(parent >> 32);
    record->ownership_low = (uint16_t)ownership;
    record->ownership_high = (uint8_t)(ownership >> 16);
    record->name_bytes = inode->name_bytes;
    inode_core_write(&record->core, record_times(record), inode, children);
    if (inode->has_opt_attrs && inode->opt_attrs_bytes > OPT_ATTRS_INSIDE_MAX) {
        record->core.flags =
            (uint16_t)((record->core.flags & ~CORE_OPT_ATTRS) | CORE_OPT_ATTRS_OUTSIDE);
    }
    memcpy(record->name, inode->name, inode->name_bytes);
    record->name[inode->name_bytes] = '\0';
    tail_write(heap, inode, record->core.flags, record_tail(record));
}

/* Return the record's out-of-line attributes, or NULL. */
static uint8_t *record_outside(struct record *record, uint32_t *out_bytes)
{
    struct opt_attrs_outside outside;

    if ((record->core.flags & CORE_OPT_ATTRS_OUTSIDE) == 0) {
        return NULL;
    }
    memcpy(&outside, (const char *)record + record_bytes(record) - sizeof(outside),
           sizeof(outside));
    *out_bytes = outside.bytes;
    return outside.data;
}

/* ---------------------------------------------------------------- finding */

static uint32_t *slot_of(const struct heap *heap, uint64_t container)
{
    uint32_t *leaf = radix_leaf(&heap->by_id, container);

    return leaf == NULL ? NULL : &leaf[container % RADIX_LEAF_SLOTS];
}

static uint32_t ref_of(const struct heap *heap, uint64_t container)
{
    uint32_t *slot = slot_of(heap, container);

    return slot == NULL ? 0 : *slot;
}

static bool heap_find(const struct metastore *store, uint64_t container, struct inode_view *out)
{
    const struct heap *heap = heap_of_const(store);
    uint32_t ref = ref_of(heap, container);

    if (ref == 0) {
        return false;
    }
    record_read(heap, ref, out);
    return true;
}

static bool heap_child(const struct metastore *store, uint64_t parent_id, const char *name,
                       size_t name_bytes, struct inode_view *out)
{
    const struct heap *heap = heap_of_const(store);
    struct tree_key key = {
        .parent = id_container(parent_id), .name = name, .name_bytes = name_bytes};
    uint32_t ref = tree_find(&heap->by_name, &key);

    if (ref == 0) {
        return false;
    }
    record_read(heap, ref, out);
    return true;
}

static size_t heap_children(const struct metastore *store, uint64_t parent_id,
                            const char *start_after, struct inode_view *out, size_t max)
{
    const struct heap *heap = heap_of_const(store);
    uint64_t parent = id_container(parent_id);
    struct tree_key key = {
        .parent = parent, .name = start_after, .name_bytes = strlen(start_after)};
    struct tree_cursor cursor;
    size_t count = 0;
    uint32_t ref;

    tree_seek(&heap->by_name, &key, false, &cursor);
    while (count < max && (ref = tree_next(&heap->by_name, &cursor)) != 0) {
        const struct record *record = slab_at(heap->space, ref);

        if (record_parent(record) != parent) {
            break;
        }
        record_read(heap, ref, &out[count++]);
    }
    return count;
}

static bool heap_scan(const struct metastore *store,
                      bool (*visit)(void *context, const struct inode_view *inode), void *context)
{
    const struct heap *heap = heap_of_const(store);
    struct tree_key key = {.parent = 0, .name = "", .name_bytes = 0};
    struct tree_cursor cursor;
    uint32_t ref;

    tree_seek(&heap->by_name, &key, true, &cursor);
    while ((ref = tree_next(&heap->by_name, &cursor)) != 0) {
        struct inode_view view;

        record_read(heap, ref, &view);
        if (!visit(context, &view)) {
            return false;
        }
    }
    return true;
}

/* ---------------------------------------------------------------- changing */

static void count_child(struct heap *heap, uint64_t parent_id, int64_t change)
{
    uint64_t parent = id_container(parent_id);
    struct record *record;
    uint32_t ref;

    if (parent == 0) {
        return;
    }
    ref = ref_of(heap, parent);
    ALX_ASSERT(ref != 0);
    record = slab_at(heap->space, ref);
    ALX_ASSERT((record->core.flags & CORE_DIRECTORY) != 0);
    ALX_ASSERT(change > 0 || (record->core.length & CORE_LENGTH_MASK) > 0);
    record->core.length = (uint64_t)((int64_t)record->core.length + change);
}

/* Allocate a record and index it by id, but not yet by name. */
static uint32_t add_record(struct heap *heap, const struct inode_view *inode, uint64_t children)
{
    uint64_t container = id_container(inode->id);
    uint32_t ref = slab_alloc(heap->space, record_bytes_for(inode));
    uint32_t *leaf;

    record_write(heap, inode, children, slab_at(heap->space, ref));
    leaf = radix_use(&heap->by_id, container, 1);
    leaf[container % RADIX_LEAF_SLOTS] = ref;
    return ref;
}

static void heap_load(struct metastore *store, const struct inode_view *inode)
{
    struct heap *heap = heap_of(store);

    if (inode != NULL) {
        tree_append(&heap->by_name, add_record(heap, inode, inode->length_bytes));
    }
}

/* The strings of @inode may point into the old record, so the new one is built in a buffer
 * first. */
static void heap_put(struct metastore *store, const struct inode_view *before,
                     const struct inode_view *inode)
{
    struct heap *heap = heap_of(store);
    uint32_t *slot = slot_of(heap, id_container(inode->id));
    char scratch[SLAB_PIECE_MAX];
    struct tree_key old_key;
    struct tree_key new_key = {.parent = id_container(inode->parent_id),
                               .name = inode->name,
                               .name_bytes = inode->name_bytes};
    size_t new_bytes = record_bytes_for(inode);
    struct record *old;
    size_t old_bytes;
    uint32_t old_ref;
    uint32_t new_ref;
    uint32_t outside_bytes = 0;
    uint8_t *outside;
    bool stays;

    ALX_ASSERT((before != NULL) == (slot != NULL && *slot != 0));
    ALX_ASSERT(new_bytes <= sizeof(scratch));
    if (before == NULL) {
        tree_insert(&heap->by_name, &new_key, add_record(heap, inode, 0));
        count_child(heap, inode->parent_id, 1);
        return;
    }
    old_ref = *slot;
    old = slab_at(heap->space, old_ref);
    old_bytes = record_bytes(old);
    outside = record_outside(old, &outside_bytes);
    record_write(heap, inode, old->core.length & CORE_LENGTH_MASK,
                 (struct record *)(void *)scratch);
    key_of(heap->space, old_ref, &old_key);
    stays = old_key.parent == new_key.parent && old_key.name_bytes == new_key.name_bytes &&
            memcmp(old_key.name, new_key.name, new_key.name_bytes) == 0;
    if (stays && slab_same_size(old_bytes, new_bytes)) {
        memcpy(old, scratch, new_bytes);
    } else {
        new_ref = slab_alloc(heap->space, new_bytes);
        memcpy(slab_at(heap->space, new_ref), scratch, new_bytes);
        if (stays) {
            tree_replace(&heap->by_name, &old_key, old_ref, new_ref);
        } else {
            tree_remove(&heap->by_name, &old_key);
            tree_insert(&heap->by_name, &new_key, new_ref);
            count_child(heap, id_directory(old_key.parent), -1);
            count_child(heap, inode->parent_id, 1);
        }
        *slot = new_ref;
        slab_release(heap->space, old_ref, old_bytes);
    }
    free(outside);
    ALX_ASSERT(heap->outside_bytes >= outside_bytes);
    heap->outside_bytes -= outside_bytes;
}

static void heap_touch(struct metastore *store, uint64_t directory_id, int64_t now_ms)
{
    struct heap *heap = heap_of(store);
    uint32_t ref = ref_of(heap, id_container(directory_id));
    struct record *record = slab_at(heap->space, ref);

    ALX_ASSERT(ref != 0);
    inode_core_touch(&record->core, record_times(record), now_ms);
}

static void heap_remove(struct metastore *store, const struct inode_view *inode)
{
    struct heap *heap = heap_of(store);
    uint64_t container = id_container(inode->id);
    uint32_t *slot = slot_of(heap, container);
    struct tree_key key;
    struct record *record;
    uint32_t outside_bytes = 0;
    uint32_t ref;

    ALX_ASSERT(slot != NULL && *slot != 0);
    ref = *slot;
    record = slab_at(heap->space, ref);
    ALX_ASSERT((record->core.flags & CORE_DIRECTORY) == 0 ||
               (record->core.length & CORE_LENGTH_MASK) == 0);
    key_of(heap->space, ref, &key);
    tree_remove(&heap->by_name, &key);
    *slot = 0;
    radix_unuse(&heap->by_id, container);
    count_child(heap, id_directory(key.parent), -1);
    free(record_outside(record, &outside_bytes));
    ALX_ASSERT(heap->outside_bytes >= outside_bytes);
    heap->outside_bytes -= outside_bytes;
    slab_release(heap->space, ref, record_bytes(record));
}

/* ---------------------------------------------------------------- the metastore */

static bool heap_has_space(const struct metastore *store)
{
    const struct heap *heap = heap_of_const(store);

    return slab_space_can_grow(heap->space) && heap->ownership.count < INTERN_MAX - 65536 &&
           heap->fingerprint_heads.count < INTERN_MAX - 65536;
}

static uint64_t heap_bytes(const struct metastore *store)
{
    const struct heap *heap = heap_of_const(store);

    return slab_space_bytes(heap->space) + heap->by_id.bytes + heap->ownership.bytes +
           heap->fingerprint_heads.bytes + heap->outside_bytes;
}

static bool free_outside(void *context, const struct inode_view *inode)
{
    (void)context;
    if (inode->has_opt_attrs && inode->opt_attrs_bytes > OPT_ATTRS_INSIDE_MAX) {
        free((void *)(uintptr_t)inode->opt_attrs);
    }
    return true;
}

static void heap_free(struct metastore *store)
{
    struct heap *heap = heap_of(store);

    if (heap->outside_bytes > 0) {
        (void)heap_scan(store, free_outside, NULL);
    }
    radix_deinit(&heap->by_id);
    intern_deinit(&heap->ownership);
    intern_deinit(&heap->fingerprint_heads);
    slab_space_free(heap->space);
    free(heap);
}

enum alx_code metastore_heap_new(struct metastore **out, struct alx_error *err)
{
    static const struct metastore_ops ops = {
        .free = heap_free,
        .find = heap_find,
        .child = heap_child,
        .children = heap_children,
        .put = heap_put,
        .touch = heap_touch,
        .load = heap_load,
        .remove = heap_remove,
        .scan = heap_scan,
        .has_space = heap_has_space,
        .bytes = heap_bytes,
    };
    struct heap *heap = calloc(1, sizeof(*heap));
    enum alx_code code;

    if (heap == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "no memory for the metastore");
    }
    code = slab_space_new(&heap->space, err);
    if (code != ALX_OK) {
        free(heap);
        return code;
    }
    heap->base.ops = &ops;
    heap->by_name = (struct tree){.space = heap->space, .key_of = key_of};
    radix_init(&heap->by_id, RADIX_LEAF_SLOTS * sizeof(uint32_t));
    *out = &heap->base;
    return ALX_OK;
}
