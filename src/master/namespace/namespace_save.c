/* Serialisation of the whole namespace. Numbers are LEB128 varints, zigzag if signed. Each inode is
 * delta-encoded against the previous one, so one with a 16-character name takes about 35 bytes.
 * Inodes are in metastore order (parent, name), so loading only appends.
 *
 *   "AXNS" version | next_container | keys | mounts | operations | inodes | 0 | counts
 *
 * Saving does not allocate, because it runs in a forked child. */
#include <endian.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/array.h"
#include "common/base/messages.h"
#include "common/base/numbers.h"
#include "common/base/times.h"
#include "master/metastore/inode_core.h"
#include "master/namespace/namespace_internal.h"

#define SAVE_MAGIC "AXNS"
#define SAVE_VERSION 1u
#define SAVE_BUFFER_BYTES 65536u /* the stream is framed: u32 length, then the data */
#define SAVE_HEAD_BYTES 4u
#define TEXTS_BYTES_MAX ((size_t)4 * LIMIT_COMMAND_MEMORY) /* sanity limit for one key or mount */

/* Flags in an inode's first varint. 0 ends the list, so SAVE_INODE is always set. */
enum {
    SAVE_INODE = 1 << 0,
    SAVE_DIRECTORY = 1 << 1,
    SAVE_COMPLETED = 1 << 2,
    SAVE_PINNED = 1 << 3,
    SAVE_MOUNT_POINT = 1 << 4,
    SAVE_CHILDREN_LOADED = 1 << 5,
    SAVE_PERSISTENCE_SHIFT = 6, /* two bits */
    SAVE_NEW_PARENT = 1 << 8,
    SAVE_NEW_OWNERSHIP = 1 << 9,
    SAVE_NEW_BLOCK_BYTES = 1 << 10,
    SAVE_FINGERPRINT = 1 << 11,
    SAVE_NEW_FINGERPRINT_HEAD = 1 << 12,
    SAVE_OPT_ATTRS = 1 << 13,
    SAVE_TTL = 1 << 14,
    SAVE_REPLICATION = 1 << 15,
    SAVE_LINK = 1 << 16,
    SAVE_TIMES = 1 << 17,
    SAVE_BITS_END = 1 << 18,
    /* As CORE_DIRECTORY_WRITTEN and CORE_FILE_WRITTEN. */
    SAVE_DIRECTORY_WRITTEN = SAVE_LINK,
    SAVE_FILE_WRITTEN = SAVE_CHILDREN_LOADED,
};

/* The base for delta-encoding the next inode. */
struct previous {
    uint64_t container;
    uint64_t parent;
    uint64_t block_bytes;
    int64_t creation_ms;
    uint32_t mode;
    char owner[INODE_USER_BYTES_MAX + 1], group[INODE_USER_BYTES_MAX + 1];
    char fingerprint_head[LIMIT_PATH_BYTES + 1];
};

/* ---------------------------------------------------------------- saving */

struct saver {
    const struct namespace *ns;
    namespace_sink_fn sink;
    void *context;
    bool failed;
    size_t used;
    struct previous previous;
    uint8_t buffer[SAVE_BUFFER_BYTES];
};

static void flush_piece(struct saver *saver)
{
    uint32_t bytes = (uint32_t)(saver->used - SAVE_HEAD_BYTES);

    if (!saver->failed && bytes > 0) {
        bytes = htole32(bytes);
        memcpy(saver->buffer, &bytes, SAVE_HEAD_BYTES);
        saver->failed = !saver->sink(saver->context, saver->buffer, saver->used);
    }
    saver->used = SAVE_HEAD_BYTES;
}

static void put_bytes(struct saver *saver, const void *data, size_t bytes)
{
    const uint8_t *from = data;

    while (bytes > 0) {
        size_t piece = sizeof(saver->buffer) - saver->used;

        piece = piece < bytes ? piece : bytes;
        memcpy(saver->buffer + saver->used, from, piece);
        saver->used += piece;
        from += piece;
        bytes -= piece;
        if (saver->used == sizeof(saver->buffer)) {
            flush_piece(saver);
        }
    }
}

static void put_number(struct saver *saver, uint64_t value)
{
    if (sizeof(saver->buffer) - saver->used < VARINT_BYTES_MAX) {
        flush_piece(saver);
    }
    saver->used += varint_put(saver->buffer + saver->used, value);
}

static void put_signed(struct saver *saver, int64_t value)
{
    put_number(saver, (uint64_t)value << 1 ^ (uint64_t)(value >> 63));
}

static void put_text(struct saver *saver, const char *text)
{
    size_t bytes = strlen(text);

    put_number(saver, bytes);
    put_bytes(saver, text, bytes);
}

static unsigned bits_of(const struct inode_view *inode, const struct previous *previous)
{
    unsigned bits = SAVE_INODE | (unsigned)inode->persistence << SAVE_PERSISTENCE_SHIFT;

    bits |= inode->directory ? SAVE_DIRECTORY : 0u;
    bits |= inode->link ? SAVE_LINK : 0u;
    bits |= inode->completed ? SAVE_COMPLETED : 0u;
    bits |= inode->pinned ? SAVE_PINNED : 0u;
    bits |= inode->mount_point ? SAVE_MOUNT_POINT : 0u;
    bits |= inode->children_loaded ? SAVE_CHILDREN_LOADED : 0u;
    bits |= !inode->written ? 0u : inode->directory ? SAVE_DIRECTORY_WRITTEN : SAVE_FILE_WRITTEN;
    bits |= inode->has_fingerprint ? SAVE_FINGERPRINT : 0u;
    bits |= inode->has_opt_attrs ? SAVE_OPT_ATTRS : 0u;
    bits |= inode->has_ttl ? SAVE_TTL : 0u;
    bits |= inode->has_replication ? SAVE_REPLICATION : 0u;
    bits |= inode_core_times_flags(inode) != 0 ? SAVE_TIMES : 0u;
    bits |= id_container(inode->parent_id) != previous->parent ? SAVE_NEW_PARENT : 0u;
    if (inode->mode != previous->mode || strcmp(inode->owner, previous->owner) != 0 ||
        strcmp(inode->group, previous->group) != 0) {
        bits |= SAVE_NEW_OWNERSHIP;
    }
    if (!inode->directory && inode->block_bytes != previous->block_bytes) {
        bits |= SAVE_NEW_BLOCK_BYTES;
    }
    if (inode->has_fingerprint &&
        strcmp(inode->fingerprint_head, previous->fingerprint_head) != 0) {
        bits |= SAVE_NEW_FINGERPRINT_HEAD;
    }
    return bits;
}

static bool save_inode(void *context, const struct inode_view *inode)
{
    struct saver *saver = context;
    struct previous *previous = &saver->previous;
    uint64_t container = id_container(inode->id);
    int64_t modification_ms = times_to_ms(inode->modification_ns);
    unsigned bits = bits_of(inode, previous);

    put_number(saver, bits);
    put_signed(saver, (int64_t)(container - previous->container));
    if ((bits & SAVE_NEW_PARENT) != 0) {
        put_number(saver, id_container(inode->parent_id));
    }
    put_number(saver, inode->name_bytes);
    put_bytes(saver, inode->name, inode->name_bytes);
    if ((bits & SAVE_NEW_OWNERSHIP) != 0) {
        put_text(saver, inode->owner);
        put_text(saver, inode->group);
        put_number(saver, inode->mode);
        (void)stpcpy(previous->owner, inode->owner);
        (void)stpcpy(previous->group, inode->group);
        previous->mode = inode->mode;
    }
    put_signed(saver, inode->creation_ms - previous->creation_ms);
    put_signed(saver, modification_ms - inode->creation_ms);
    put_signed(saver, times_to_ms(inode->access_ns) - modification_ms);
    if ((bits & SAVE_TIMES) != 0) {
        put_number(saver, times_rest_ns(inode->modification_ns));
        put_number(saver, times_rest_ns(inode->access_ns));
        put_signed(saver, times_to_ms(inode->change_ns) - modification_ms);
    }
    put_number(saver, inode->completed ? inode->length_bytes : inode->block_count);
    if ((bits & SAVE_NEW_BLOCK_BYTES) != 0) {
        put_number(saver, inode->block_bytes);
        previous->block_bytes = inode->block_bytes;
    }
    if ((bits & SAVE_NEW_FINGERPRINT_HEAD) != 0) {
        put_text(saver, inode->fingerprint_head);
        (void)stpcpy(previous->fingerprint_head, inode->fingerprint_head);
    }
    if ((bits & SAVE_FINGERPRINT) != 0) {
        put_number(saver, inode->fingerprint_bytes);
        put_bytes(saver, inode->fingerprint, inode->fingerprint_bytes);
    }
    if ((bits & SAVE_OPT_ATTRS) != 0) {
        put_number(saver, inode->opt_attrs_bytes);
        put_bytes(saver, inode->opt_attrs, inode->opt_attrs_bytes);
    }
    previous->container = container;
    previous->parent = id_container(inode->parent_id);
    previous->creation_ms = inode->creation_ms;
    return !saver->failed;
}

static void save_mount(struct saver *saver, const Alluxd__Journal__MountInfo *info)
{
    put_number(saver, (uint64_t)info->mount_id);
    put_number(saver, id_container(info->root_id));
    put_text(saver, info->path);
    put_text(saver, info->ufs_uri);
    put_number(saver, (info->read_only ? 1u : 0u) | (info->shared ? 2u : 0u));
    put_number(saver, info->n_options);
    for (size_t i = 0; i < info->n_options; i++) {
        put_text(saver, info->options[i]->key == NULL ? "" : info->options[i]->key);
        put_text(saver, info->options[i]->value == NULL ? "" : info->options[i]->value);
    }
}

static void save_tables(struct saver *saver)
{
    const struct namespace *ns = saver->ns;

    put_number(saver, ns->key_count);
    for (size_t i = 0; i < ns->key_count; i++) {
        put_text(saver, ns->keys[i].space);
        put_text(saver, ns->keys[i].key);
        put_text(saver, ns->keys[i].value);
    }
    put_number(saver, ns->mount_count);
    for (size_t i = 0; i < ns->mount_count; i++) {
        save_mount(saver, ns->mounts[i]);
    }
}

static void save_operations(struct saver *saver)
{
    const struct namespace *ns = saver->ns;
    const struct operation *operation;
    uint32_t count = 0;

    while (operations_at(&ns->operations, count) != NULL) {
        count++;
    }
    put_number(saver, count);
    for (uint32_t i = 0; (operation = operations_at(&ns->operations, i)) != NULL; i++) {
        put_bytes(saver, &operation->high, sizeof(operation->high));
        put_bytes(saver, &operation->low, sizeof(operation->low));
        put_number(saver, operation->inode_id);
    }
}

bool namespace_save_tables(const struct namespace *ns, namespace_sink_fn sink, void *context)
{
    struct saver saver = {.ns = ns, .sink = sink, .context = context, .used = SAVE_HEAD_BYTES};

    save_tables(&saver);
    flush_piece(&saver);
    return !saver.failed;
}

bool namespace_save(const struct namespace *ns, namespace_sink_fn sink, void *context)
{
    struct saver saver = {.ns = ns, .sink = sink, .context = context, .used = SAVE_HEAD_BYTES};

    put_bytes(&saver, SAVE_MAGIC, strlen(SAVE_MAGIC));
    put_number(&saver, SAVE_VERSION);
    put_number(&saver, ns->next_container);
    save_tables(&saver);
    save_operations(&saver);
    saver.failed |= !metastore_scan(ns->store, save_inode, &saver);
    put_number(&saver, 0);
    put_number(&saver, ns->files);
    put_number(&saver, ns->directories);
    put_number(&saver, ns->bytes);
    flush_piece(&saver);
    return !saver.failed;
}

static bool hash_sink(void *context, const void *data, size_t bytes)
{
    uint64_t *hash = context;

    *hash = hash_u64(*hash ^ hash_bytes(data, bytes));
    return true;
}

uint64_t namespace_hash(const struct namespace *ns)
{
    uint64_t hash = 0;

    (void)namespace_save(ns, hash_sink, &hash);
    return hash;
}

/* ---------------------------------------------------------------- loading */

/* The number of inodes loaded below one parent. */
struct family {
    uint64_t parent; /* container */
    uint64_t children;
};

struct loader {
    struct namespace *ns;
    namespace_source_fn source;
    void *context;
    struct alx_error *err;
    enum alx_code code; /* first failure; all getters return zeros after it */
    struct previous previous;
    struct inode_set seen; /* containers */
    char name[LIMIT_NAME_BYTES + 1];
    char last_name[LIMIT_NAME_BYTES + 1];
    size_t last_bytes;
    struct family *families; /* by parent */
    size_t family_count, family_capacity;
    uint64_t parents; /* directories with a non-zero child count */
    char fingerprint[METASTORE_FINGERPRINT_MAX];
    size_t at, filled; /* within @piece */
    uint8_t piece[SAVE_BUFFER_BYTES];
    struct arena *texts; /* of one key or mount */
    struct buf opt_attrs;
};

static void fail_damaged(struct loader *loader, const char *what)
{
    if (loader->code == ALX_OK) {
        loader->code = alx_fail(loader->err, ALX_DATA_LOSS,
                                "the checkpoint is damaged, or of another version: %s", what);
    }
}

static void next_piece(struct loader *loader)
{
    uint32_t bytes = 0;

    loader->code = loader->source(loader->context, &bytes, sizeof(bytes), loader->err);
    bytes = le32toh(bytes);
    if (loader->code == ALX_OK && (bytes == 0 || bytes > sizeof(loader->piece))) {
        fail_damaged(loader, "the length of a piece");
    }
    if (loader->code == ALX_OK) {
        loader->code = loader->source(loader->context, loader->piece, bytes, loader->err);
    }
    loader->at = 0;
    loader->filled = loader->code == ALX_OK ? bytes : 0;
}

static void get_bytes(struct loader *loader, void *data, size_t bytes)
{
    uint8_t *out = data;

    while (bytes > 0) {
        size_t piece = loader->filled - loader->at;

        if (piece == 0) {
            if (loader->code == ALX_OK) {
                next_piece(loader);
            }
            if (loader->code != ALX_OK) {
                memset(out, 0, bytes);
                return;
            }
            continue;
        }
        piece = piece < bytes ? piece : bytes;
        memcpy(out, loader->piece + loader->at, piece);
        loader->at += piece;
        out += piece;
        bytes -= piece;
    }
}

static uint8_t get_byte(struct loader *loader)
{
    uint8_t byte;

    if (loader->at < loader->filled) {
        return loader->piece[loader->at++];
    }
    get_bytes(loader, &byte, 1);
    return byte;
}

static uint64_t get_number(struct loader *loader)
{
    uint64_t value = 0;
    uint8_t byte;
    unsigned shift = 0;

    do {
        byte = get_byte(loader);
        value |= (uint64_t)(byte & 0x7F) << shift;
        shift += 7;
    } while ((byte & 0x80) != 0 && shift < 70);
    if ((byte & 0x80) != 0) {
        fail_damaged(loader, "a number");
    }
    return value;
}

static int64_t get_signed(struct loader *loader)
{
    uint64_t value = get_number(loader);

    return (int64_t)(value >> 1 ^ (~(value & 1) + 1));
}

/* Add with wraparound: corrupt deltas must not cause undefined behaviour. */
static int64_t add_wrapping(int64_t a, int64_t b)
{
    return (int64_t)((uint64_t)a + (uint64_t)b);
}

/* Read a string of at most @max bytes into @out, which holds @max + 1. */
static size_t get_text(struct loader *loader, char *out, size_t max)
{
    uint64_t bytes = get_number(loader);

    if (bytes > max) {
        fail_damaged(loader, "the length of a text");
        bytes = 0;
    }
    get_bytes(loader, out, (size_t)bytes);
    out[bytes] = '\0';
    return (size_t)bytes;
}

/* Read a string of at most @max bytes into loader->texts. Returns NULL only after a failure. */
static char *get_long_text(struct loader *loader, size_t max)
{
    uint64_t bytes = get_number(loader);
    char *text = bytes > max ? NULL : arena_alloc(loader->texts, (size_t)bytes + 1);

    if (text == NULL) {
        fail_damaged(loader, "the length of a text");
        return NULL;
    }
    get_bytes(loader, text, (size_t)bytes);
    text[bytes] = '\0';
    return text;
}

static void load_keys(struct loader *loader)
{
    uint64_t count = get_number(loader);

    if (count > LIMIT_KEYS) {
        fail_damaged(loader, "the number of keys");
    }
    for (uint64_t i = 0; i < count && loader->code == ALX_OK; i++) {
        const char *space = get_long_text(loader, LIMIT_KEY_BYTES);
        const char *key = get_long_text(loader, LIMIT_KEY_BYTES);
        const char *value = get_long_text(loader, LIMIT_KEY_BYTES);

        if (loader->code == ALX_OK) {
            namespace_put_key(loader->ns, space, key, value);
        }
        arena_reset(loader->texts);
    }
}

/* Load the mounts. Options are limited only by the entry size: anything applied must load. */
static void load_mounts(struct loader *loader)
{
    uint64_t count = get_number(loader);

    for (uint64_t i = 0; i < count && loader->code == ALX_OK; i++) {
        Alluxd__Journal__MountInfo info = ALLUXD__JOURNAL__MOUNT_INFO__INIT, *copy;
        uint64_t root, flags, options;

        info.has_mount_id = info.has_root_id = info.has_read_only = info.has_shared = 1;
        info.mount_id = (int64_t)get_number(loader);
        root = get_number(loader);
        info.path = get_long_text(loader, LIMIT_PATH_BYTES);
        info.ufs_uri = get_long_text(loader, LIMIT_KEY_BYTES);
        flags = get_number(loader);
        options = get_number(loader);
        if (count > LIMIT_MOUNTS || options > LIMIT_JOURNAL_ENTRY_BYTES ||
            root > ID_CONTAINER_MAX) {
            fail_damaged(loader, "a mount");
            return;
        }
        info.root_id = id_directory(root);
        info.read_only = (flags & 1) != 0;
        info.shared = (flags & 2) != 0;
        while (info.n_options < options && loader->code == ALX_OK) {
            Alluxd__Journal__MountOption *option =
                MESSAGE_APPEND(loader->texts, info.options, info.n_options,
                               &alluxd__journal__mount_option__descriptor);

            if (option == NULL) {
                loader->code = alx_fail(loader->err, ALX_RESOURCE_EXHAUSTED, "loading the mounts");
                return;
            }
            option->key = get_long_text(loader, LIMIT_JOURNAL_ENTRY_BYTES);
            option->value = get_long_text(loader, LIMIT_JOURNAL_ENTRY_BYTES);
        }
        copy = loader->code == ALX_OK ? mount_info_copy(&info, loader->texts) : NULL;
        if (copy == NULL) {
            fail_damaged(loader, "a mount");
            return;
        }
        namespace_insert_mount(loader->ns, copy);
        arena_reset(loader->texts);
    }
}

static void load_operations(struct loader *loader)
{
    uint64_t count = get_number(loader);

    if (count > OPERATIONS_REMEMBERED) {
        fail_damaged(loader, "the number of operations");
        return;
    }
    for (uint64_t i = 0; i < count && loader->code == ALX_OK; i++) {
        uint64_t name[2];
        uint64_t inode_id;

        get_bytes(loader, name, sizeof(name));
        inode_id = get_number(loader);
        operations_add(&loader->ns->operations, name[0], name[1], inode_id);
    }
}

static void load_texts(struct loader *loader, unsigned bits, struct inode_view *out)
{
    struct previous *previous = &loader->previous;

    if ((bits & SAVE_NEW_FINGERPRINT_HEAD) != 0) {
        (void)get_text(loader, previous->fingerprint_head, LIMIT_PATH_BYTES);
    }
    if ((bits & SAVE_FINGERPRINT) != 0) {
        uint64_t bytes = get_number(loader);

        if (bytes > sizeof(loader->fingerprint)) {
            fail_damaged(loader, "a fingerprint");
            return;
        }
        get_bytes(loader, loader->fingerprint, (size_t)bytes);
        out->has_fingerprint = true;
        out->fingerprint_head = previous->fingerprint_head;
        out->fingerprint = loader->fingerprint;
        out->fingerprint_bytes = (uint32_t)bytes;
    }
    if ((bits & SAVE_OPT_ATTRS) != 0) {
        uint64_t bytes = get_number(loader);

        buf_clear(&loader->opt_attrs);
        if (bytes == 0 || bytes > LIMIT_OPT_ATTRS_BYTES ||
            !buf_reserve(&loader->opt_attrs, (size_t)bytes)) {
            fail_damaged(loader, "the attributes of an inode");
            return;
        }
        get_bytes(loader, loader->opt_attrs.data, (size_t)bytes);
        out->has_opt_attrs = true;
        out->opt_attrs = loader->opt_attrs.data;
        out->opt_attrs_bytes = (uint32_t)bytes;
    }
}

static void load_times(struct loader *loader, unsigned bits, struct inode_view *out)
{
    int64_t modification_ms = add_wrapping(out->creation_ms, get_signed(loader));
    int64_t access_ms = add_wrapping(modification_ms, get_signed(loader));
    uint32_t rests_ns[2] = {0};
    int64_t change_ms = modification_ms;

    if ((bits & SAVE_TIMES) != 0) {
        rests_ns[0] = (uint32_t)get_number(loader) % TIMES_MS_NS;
        rests_ns[1] = (uint32_t)get_number(loader) % TIMES_MS_NS;
        change_ms = add_wrapping(modification_ms, get_signed(loader));
    }
    out->modification_ns = times_from_ms(modification_ms, rests_ns[0]);
    out->access_ns = times_from_ms(access_ms, rests_ns[1]);
    out->change_ns =
        change_ms == modification_ms ? out->modification_ns : times_from_ms(change_ms, 0);
}

static void load_inode(struct loader *loader, unsigned bits, struct inode_view *out)
{
    struct previous *previous = &loader->previous;
    bool directory = (bits & SAVE_DIRECTORY) != 0;
    uint64_t number;

    *out = (struct inode_view){
        .persistence = (uint8_t)(bits >> SAVE_PERSISTENCE_SHIFT & 3),
        .directory = directory,
        .link = !directory && (bits & SAVE_LINK) != 0,
        .completed = (bits & SAVE_COMPLETED) != 0,
        .pinned = (bits & SAVE_PINNED) != 0,
        .mount_point = (bits & SAVE_MOUNT_POINT) != 0,
        .children_loaded = directory && (bits & SAVE_CHILDREN_LOADED) != 0,
        .written = (bits & (directory ? SAVE_DIRECTORY_WRITTEN : SAVE_FILE_WRITTEN)) != 0,
        .has_ttl = (bits & SAVE_TTL) != 0,
        .has_replication = (bits & SAVE_REPLICATION) != 0,
    };
    previous->container += (uint64_t)get_signed(loader);
    if ((bits & SAVE_NEW_PARENT) != 0) {
        previous->parent = get_number(loader);
    }
    if (previous->container == 0 || previous->container > ID_CONTAINER_MAX ||
        previous->parent > ID_CONTAINER_MAX) {
        fail_damaged(loader, "a container id");
        return;
    }
    out->id = out->directory ? id_directory(previous->container) : id_file(previous->container);
    out->parent_id = id_directory(previous->parent);
    out->name = loader->name;
    out->name_bytes = (uint8_t)get_text(loader, loader->name, LIMIT_NAME_BYTES);
    if ((bits & SAVE_NEW_OWNERSHIP) != 0) {
        (void)get_text(loader, previous->owner, INODE_USER_BYTES_MAX);
        (void)get_text(loader, previous->group, INODE_USER_BYTES_MAX);
        previous->mode = (uint32_t)get_number(loader);
    }
    out->owner = previous->owner;
    out->group = previous->group;
    out->mode = previous->mode;
    previous->creation_ms = add_wrapping(previous->creation_ms, get_signed(loader));
    out->creation_ms = previous->creation_ms;
    load_times(loader, bits, out);
    number = get_number(loader);
    if ((bits & SAVE_NEW_BLOCK_BYTES) != 0) {
        previous->block_bytes = get_number(loader);
    }
    out->block_bytes = out->directory ? 0 : previous->block_bytes;
    if (out->completed) {
        out->length_bytes = number;
    } else {
        out->block_count = (uint32_t)number;
    }
    if (number >= LIMIT_FILE_BYTES || (!out->directory && out->block_bytes == 0) ||
        (!out->completed && (out->directory || number >= LIMIT_BLOCKS_PER_FILE))) {
        fail_damaged(loader, "the length of an inode");
    }
    load_texts(loader, bits, out);
}

/* Record @inode. Returns true if it sorts after the previous one and has a new id. */
static bool accept_inode(struct loader *loader, const struct inode_view *inode)
{
    uint64_t container = id_container(inode->id);
    uint64_t parent = id_container(inode->parent_id);
    size_t common = inode->name_bytes < loader->last_bytes ? inode->name_bytes : loader->last_bytes;
    int order = memcmp(loader->last_name, inode->name, common);
    bool rises = order < 0 || (order == 0 && loader->last_bytes < inode->name_bytes);
    /* Inodes are sorted by parent, so only the last family can match. */
    struct family *last =
        loader->family_count > 0 ? &loader->families[loader->family_count - 1] : NULL;

    if (last != NULL && (parent < last->parent || (parent == last->parent && !rises))) {
        return false;
    }
    if (last != NULL && parent == last->parent) {
        last->children++;
    } else if (ARRAY_RESERVE(loader->families, loader->family_capacity, loader->family_count + 1)) {
        loader->families[loader->family_count++] = (struct family){.parent = parent, .children = 1};
    } else {
        loader->code =
            alx_fail(loader->err, ALX_RESOURCE_EXHAUSTED, "no memory for the directories");
        return false;
    }
    loader->last_bytes = inode->name_bytes;
    memcpy(loader->last_name, inode->name, inode->name_bytes);
    if (inode_set_has(&loader->seen, container)) {
        return false;
    }
    inode_set_add(&loader->seen, container);
    loader->parents += inode->directory && inode->length_bytes > 0;
    return true;
}

/* Return true if the parent exists, its child count matches, and it descends from the root or the
 * top of a deleted tree. */
static bool is_family_consistent(const struct namespace *ns, const struct family *family)
{
    struct inode_view at;

    if (!metastore_get(ns->store, id_directory(family->parent), &at) || !at.directory ||
        at.length_bytes != family->children) {
        return false;
    }
    for (uint64_t steps = 0; at.parent_id != 0; steps++) {
        if (steps > ns->directories || !metastore_get(ns->store, at.parent_id, &at)) {
            return false;
        }
    }
    return true;
}

/* Return true if all families are consistent and no directory lacks its children. */
static bool is_tree(const struct loader *loader)
{
    const struct family *families = loader->families;
    uint64_t parents = 0;

    for (size_t i = 0; i < loader->family_count; i++) {
        if (families[i].parent != 0) {
            if (!is_family_consistent(loader->ns, &families[i])) {
                return false;
            }
            parents++;
        }
    }
    return parents == loader->parents;
}

static void load_inodes(struct loader *loader)
{
    struct namespace *ns = loader->ns;
    struct inode_view inode;
    uint64_t bits;

    while (loader->code == ALX_OK && (bits = get_number(loader)) != 0) {
        if (bits >= SAVE_BITS_END || (bits & SAVE_INODE) == 0) {
            fail_damaged(loader, "an inode");
            return;
        }
        load_inode(loader, (unsigned)bits, &inode);
        if (loader->code == ALX_OK && !accept_inode(loader, &inode)) {
            fail_damaged(loader, "duplicate id or name");
        }
        if (loader->code != ALX_OK) {
            return;
        }
        if (!metastore_has_space(ns->store)) {
            loader->code = namespace_fail_full(ns, loader->err);
            return;
        }
        namespace_note_loaded(ns, &inode);
    }
    metastore_load(ns->store, NULL);
    if (loader->code == ALX_OK &&
        (get_number(loader) != ns->files || get_number(loader) != ns->directories ||
         get_number(loader) != ns->bytes || !is_tree(loader))) {
        fail_damaged(loader, "inconsistent counts or tree");
    }
    if (loader->code == ALX_OK && loader->at != loader->filled) {
        fail_damaged(loader, "trailing data");
    }
}

static struct loader *loader_new(struct namespace *ns, namespace_source_fn source, void *context,
                                 struct alx_error *err)
{
    struct loader *loader = calloc(1, sizeof(*loader));

    if (loader == NULL || (loader->texts = arena_new(TEXTS_BYTES_MAX)) == NULL) {
        free(loader);
        (void)alx_fail(err, ALX_RESOURCE_EXHAUSTED, "no memory for loading a checkpoint");
        return NULL;
    }
    loader->ns = ns;
    loader->source = source;
    loader->context = context;
    loader->err = err;
    inode_set_init(&loader->seen);
    return loader;
}

static enum alx_code loader_end(struct loader *loader)
{
    enum alx_code code = loader->code;

    inode_set_deinit(&loader->seen);
    arena_free(loader->texts);
    buf_deinit(&loader->opt_attrs);
    free(loader->families);
    free(loader);
    return code;
}

enum alx_code namespace_load_tables(struct namespace *ns, namespace_source_fn source, void *context,
                                    struct alx_error *err)
{
    struct loader *loader = loader_new(ns, source, context, err);

    if (loader == NULL) {
        return ALX_RESOURCE_EXHAUSTED;
    }
    load_keys(loader);
    load_mounts(loader);
    return loader_end(loader);
}

enum alx_code namespace_load(struct namespace *ns, namespace_source_fn source, void *context,
                             struct alx_error *err)
{
    struct loader *loader = loader_new(ns, source, context, err);
    char magic[4];
    uint64_t next_container;

    if (loader == NULL) {
        return ALX_RESOURCE_EXHAUSTED;
    }
    ns->dirty_notes.everything = true;
    get_bytes(loader, magic, sizeof(magic));
    if (loader->code == ALX_OK &&
        (memcmp(magic, SAVE_MAGIC, sizeof(magic)) != 0 || get_number(loader) != SAVE_VERSION)) {
        fail_damaged(loader, "its first bytes");
    }
    next_container = get_number(loader);
    if (next_container == 0 || next_container > ID_CONTAINER_MAX) {
        fail_damaged(loader, "the next container");
    }
    load_keys(loader);
    load_mounts(loader);
    load_operations(loader);
    load_inodes(loader);
    if (loader->code == ALX_OK) {
        namespace_use_container(ns, next_container - 1);
    }
    return loader_end(loader);
}
