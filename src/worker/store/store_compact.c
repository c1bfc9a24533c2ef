/* Compact entries. A worker has millions of small files, of which few are in use at once. An unused
 * one is replaced, in the table and the eviction order, by a struct compact_file of a quarter of
 * the size. A lookup expands it again.
 *
 * Only the store's thread compacts files, and only unreferenced ones. Compaction is therefore
 * invisible to code that holds the lock or a reference. */
#include <assert.h>
#include <stdlib.h>

#include "common/base/assert.h"
#include "worker/store/store_internal.h"

#define COMPACT_PER_LOCK 256u

/* The boolean fields of struct cache_file that a compact entry preserves. */
/* clang-format off */
#define KEPT_FLAGS(X) \
    X(length_exact) X(unpunched) X(writer_open) X(pinned) X(placed) X(wanted) X(prefetched) \
    X(judged) X(doubled) X(surplus) X(stamped)
/* clang-format on */

/* A file with a single, present page. Its length is node.bytes. */
struct compact_file {
    union {
        struct file_entry entry;
        struct { /* uses the padding of @entry */
            uint8_t of_entry[offsetof(struct file_entry, compact) + 1];
            uint8_t dir; /* directory position, or NO_DIR */
            uint16_t dataset;
            uint32_t crc;
        };
    };
    struct policy_node node;
    uint64_t version;
    int64_t mount_id, ufs_mtime_ms; /* these and @content_hash are the identity */
    uint64_t content_hash;
    int64_t mtime_ns;
    uint32_t block_size_bytes;
    unsigned page_shift : 5; /* log2 of the page size */
    bool identity_known : 1;
    bool verified : 1;
    bool read_below : 1; /* lower_read_ms was set */
#define AS_MEMBER(name) bool name : 1;
    KEPT_FLAGS(AS_MEMBER)
#undef AS_MEMBER
};
#define NO_DIR UINT8_MAX

static_assert(sizeof(struct compact_file) <= 112, "the next allocation size is 128");
static_assert(TIER_DIRS_MAX <= NO_DIR, "a byte names the directory");

static struct compact_file *compact_of(struct file_entry *entry)
{
    ALX_ASSERT(entry->compact);
    return container_of(entry, struct compact_file, entry);
}

/* --- Conversion --- */

/* Return true if a struct compact_file can represent the file's full state. */
static bool is_compactable(const struct cache_file *file)
{
    return file->page_count == 1 && file->pages_present == 1 && file->on_disk &&
           file->used_bytes == file->length_bytes &&
           file->one_extent.node.bytes == file->length_bytes &&
           file->block_size_bytes <= UINT32_MAX &&
           (file->page_bytes & (file->page_bytes - 1)) == 0 && !file->undivided &&
           !file->continued && file->older == NULL && file->newer == NULL && !file->unpersisted &&
           !file->restored && !file->transient && !file->withheld && !file->moving &&
           file->fd_read < 0 && file->fd_write < 0 && file->map == NULL;
}

/* Return NULL if out of memory. */
static struct compact_file *to_compact(struct cache_file *file)
{
    struct compact_file *compact = calloc(1, sizeof(*compact));

    if (compact == NULL) {
        return NULL;
    }
    compact->entry.file_id = file->file_id;
    compact->entry.compact = true;
    compact->dir = file->dir == NULL ? NO_DIR : (uint8_t)file->dir->position;
    compact->dataset = file->dataset;
    compact->crc = file->one_crc;
    compact->version = file->version;
    compact->identity_known = file->identity.known;
    compact->mount_id = file->identity.mount_id;
    compact->ufs_mtime_ms = file->identity.mtime_ms;
    compact->content_hash = file->identity.content_hash;
    compact->mtime_ns = file->mtime_ns;
    compact->block_size_bytes = (uint32_t)file->block_size_bytes;
    compact->page_shift = (unsigned)__builtin_ctz(file->page_bytes) & 31u;
    compact->verified = file->pages_verified > 0;
    compact->read_below = file->lower_read_ms != 0;
#define KEEP(name) compact->name = file->name;
    KEPT_FLAGS(KEEP)
#undef KEEP
    policy_relocate(file->dir == NULL ? NULL : file_policy(file), &file->one_extent.node,
                    &compact->node);
    compact->node.part = file->part;
    compact->node.compact = true;
    return compact;
}

/* Return NULL if out of memory. */
static struct cache_file *to_expanded(struct store *store, struct compact_file *compact)
{
    struct cache_file *file = file_new_as(store, compact->entry.file_id, compact->version,
                                          compact->block_size_bytes, 1u << compact->page_shift);

    if (file == NULL) {
        return NULL;
    }
    file->dir = entry_dir(store, &compact->entry);
    file->dataset = compact->dataset;
    file->part = compact->node.part;
    file->length_bytes = file->used_bytes = compact->node.bytes;
    file->on_disk = true;
    file->page_count = file->pages_present = file->present[0] = 1;
    file->pages_verified = file->verified[0] = compact->verified;
    file->one_crc = compact->crc;
    file->identity = (struct record_identity){.known = compact->identity_known,
                                              .mount_id = compact->mount_id,
                                              .mtime_ms = compact->ufs_mtime_ms,
                                              .content_hash = compact->content_hash};
    file->mtime_ns = compact->mtime_ns;
    file->lower_read_ms = compact->read_below; /* 1 means long ago */
#define TAKE(name) file->name = compact->name;
    KEPT_FLAGS(TAKE)
#undef TAKE
    policy_relocate(file->dir == NULL ? NULL : file_policy(file), &compact->node,
                    &file->one_extent.node);
    file->one_extent.node.compact = false;
    return file;
}

struct file_entry *file_pack(struct cache_file *file)
{
    struct compact_file *compact = is_compactable(file) ? to_compact(file) : NULL;

    if (compact == NULL) {
        return &file->entry;
    }
    file_free(file);
    return &compact->entry;
}

struct cache_file *file_unpack(struct store *store, struct file_entry *entry)
{
    struct cache_file *file;

    if (!entry->compact) {
        return entry_file(entry);
    }
    file = to_expanded(store, compact_of(entry));
    if (file != NULL) {
        entry_free(entry);
    }
    return file;
}

void entry_free(struct file_entry *entry)
{
    if (entry->compact) {
        free(compact_of(entry));
    } else {
        file_free(entry_file(entry));
    }
}

/* --- In the table --- */

struct file_entry *entry_next_locked(const struct store *store, size_t *cursor)
{
    return (struct file_entry *)id_set_next(&store->files, cursor);
}

struct tier_dir *entry_dir(const struct store *store, struct file_entry *entry)
{
    if (!entry->compact) {
        return entry_file(entry)->dir;
    }
    return compact_of(entry)->dir == NO_DIR ? NULL : store->tiers.dirs[compact_of(entry)->dir];
}

bool entry_is_pinned(struct file_entry *entry)
{
    return entry->compact ? compact_of(entry)->pinned : entry_file(entry)->pinned;
}

struct cache_file *file_expand_locked(struct store *store, struct file_entry *entry)
{
    struct cache_file *file;

    if (!entry->compact) {
        return entry_file(entry);
    }
    file = to_expanded(store, compact_of(entry));
    if (file != NULL) {
        id_set_replace(&store->files, &file->file_id);
        entry_free(entry);
        file->refs = 1; /* the table's reference */
        file_queue_compact_locked(file);
    }
    return file;
}

struct cache_file *file_find_locked(struct store *store, uint64_t file_id)
{
    struct file_entry *entry = (struct file_entry *)id_set_get(&store->files, file_id);

    return entry == NULL ? NULL : file_expand_locked(store, entry);
}

struct extent *extent_expand_locked(struct store *store, struct policy_node *node)
{
    struct cache_file *file;

    if (node == NULL || !node->compact) {
        return node == NULL ? NULL : container_of(node, struct extent, node);
    }
    file = file_expand_locked(store, &container_of(node, struct compact_file, node)->entry);
    return file == NULL ? NULL : &file->one_extent;
}

/* --- Compaction --- */

void file_queue_compact_locked(struct cache_file *file)
{
    if (!file->detached && file->refs == 1 && file->uses == 0 && file->page_count == 1 &&
        list_empty(&file->reap_link)) {
        list_push_back(&file->store->compact_queue, &file->reap_link);
    }
}

/* Compact the file if possible. Each obstacle other than time calls file_queue_compact_locked()
 * when it ends. */
static void try_compact_locked(struct cache_file *file, uint64_t now_ms)
{
    struct compact_file *compact;

    if (file->refs > 1 || !is_compactable(file) || !list_empty(&file->claims) ||
        !list_empty(&file->dirty_link) || !list_empty(&file->promote_link)) {
        return;
    }
    if (file->lower_read_ms != 0 &&
        clock_elapsed(now_ms, file->lower_read_ms) < STORE_PROMOTE_AFTER_MS) {
        file_queue_compact_locked(file);
        return;
    }
    compact = to_compact(file);
    if (compact != NULL) {
        id_set_replace(&file->store->files, &compact->entry.file_id);
        file_free(file);
    }
}

void store_compact_files(struct store *store)
{
    uint64_t now_ms = clock_mono_ms(store->clock);
    struct list_node compact_queue, *at;

    list_init(&compact_queue);
    store_lock(store);
    list_splice_back(&compact_queue, &store->compact_queue);
    for (unsigned count = 1; (at = list_pop_front(&compact_queue)) != NULL; count++) {
        try_compact_locked(container_of(at, struct cache_file, reap_link), now_ms);
        if (count % COMPACT_PER_LOCK == 0) {
            store_unlock(store);
            store_lock(store);
        }
    }
    store_unlock(store);
}
