/* With an on-disk metastore, the namespace's other state is written as notes in the same commit as
 * the inodes. The disk thus always holds one consistent state and its journal position.
 *
 *   'S'                     struct saved_state
 *   'T'                     keys and mounts, as namespace_save_tables() writes them
 *   'O' block u32           NOTE_OPERATIONS slots of the ring of operation ids
 *   's' set u8 container 5  a leaf of an inode set: a bitmap of 512 containers
 *
 * Numbers in keys are big-endian. */
#include <endian.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/assert.h"
#include "common/base/log.h"
#include "master/metastore/metastore_record.h"
#include "master/metastore/metastore_rocks.h"
#include "master/namespace/namespace_internal.h"

#define NOTE_VERSION 1u
#define NOTE_OPERATIONS 16u /* per note; a new operation rewrites its whole note */
static_assert(OPERATIONS_REMEMBERED % NOTE_OPERATIONS == 0, "blocks fill the ring");

struct saved_state {
    uint32_t version;
    uint32_t partial;
    uint64_t index;
    uint64_t next_container, files, directories, bytes, detached, operations;
    char journal_id[NAMESPACE_JOURNAL_ID_BYTES];
};

struct saved_operation {
    uint64_t high, low, inode_id;
};

/* ---------------------------------------------------------------- writing */

/* Return a leaf's identifier in the list of dirty leaves. */
static uint64_t leaf_name(unsigned set, uint64_t container)
{
    return (uint64_t)set << 56 | container / RADIX_LEAF_SLOTS;
}

void namespace_mark_leaf_dirty(struct namespace *ns, unsigned set, uint64_t container)
{
    struct buf *leaves = &ns->dirty_notes.leaves;
    uint64_t name = leaf_name(set, container);
    uint64_t last;

    if (ns->dirty_notes.everything) {
        return;
    }
    for (size_t back = 1; back <= 2 && back * sizeof(last) <= leaves->length_bytes; back++) {
        memcpy(&last, leaves->data + leaves->length_bytes - back * sizeof(last), sizeof(last));
        if (last == name) {
            return; /* the common case: containers are allocated in order */
        }
    }
    if (!buf_append(leaves, &name, sizeof(name))) {
        ns->dirty_notes.everything = true; /* needs no memory */
    }
}

static void write_leaf(struct namespace *ns, unsigned set, uint64_t container)
{
    const void *leaf = radix_leaf(&ns->sets[set].radix, container);
    char key[2 + CONTAINER_BYTES] = {'s', (char)set};

    container_write(container & ~(uint64_t)(RADIX_LEAF_SLOTS - 1), key + 2);
    metastore_rocks_note(ns->store, key, sizeof(key), leaf, INODE_SET_LEAF_BYTES);
}

static void write_leaves(struct namespace *ns)
{
    const struct buf *leaves = &ns->dirty_notes.leaves;

    for (size_t at = 0; at < leaves->length_bytes; at += sizeof(uint64_t)) {
        uint64_t name;

        memcpy(&name, leaves->data + at, sizeof(name));
        write_leaf(ns, (unsigned)(name >> 56), (name & ((1ull << 56) - 1)) * RADIX_LEAF_SLOTS);
    }
}

static void write_all_leaves(struct namespace *ns)
{
    for (unsigned set = 0; set < NAMESPACE_SETS; set++) {
        uint64_t container = 0;

        while (radix_next_leaf(&ns->sets[set].radix, container, &container) != NULL) {
            write_leaf(ns, set, container);
            container += RADIX_LEAF_SLOTS;
        }
    }
}

static void write_operations(struct namespace *ns, uint64_t from)
{
    const struct operations *operations = &ns->operations;

    if (operations->total - from > OPERATIONS_REMEMBERED) {
        from = operations->total - OPERATIONS_REMEMBERED;
    }
    for (uint64_t at = from - from % NOTE_OPERATIONS; at < operations->total;
         at += NOTE_OPERATIONS) {
        uint32_t first = (uint32_t)(at % OPERATIONS_REMEMBERED);
        struct saved_operation kept[NOTE_OPERATIONS];
        char key[1 + sizeof(uint32_t)] = {'O'};
        uint32_t block = htobe32(first / NOTE_OPERATIONS);

        for (unsigned i = 0; i < NOTE_OPERATIONS; i++) {
            const struct operation *operation = &operations->ring[first + i];

            kept[i] =
                (struct saved_operation){operation->high, operation->low, operation->inode_id};
        }
        memcpy(key + 1, &block, sizeof(block));
        metastore_rocks_note(ns->store, key, sizeof(key), kept, sizeof(kept));
    }
}

static bool append_sink(void *context, const void *data, size_t bytes)
{
    return buf_append(context, data, bytes);
}

/* Write the keys and mounts. Returns false if out of memory. */
static bool write_tables(struct namespace *ns)
{
    struct buf saved = {0};
    bool whole = namespace_save_tables(ns, append_sink, &saved);

    if (whole) {
        metastore_rocks_note(ns->store, "T", 1, saved.data, saved.length_bytes);
    }
    buf_deinit(&saved);
    return whole;
}

static void write_state(struct namespace *ns, struct namespace_position position)
{
    struct saved_state state = {
        .version = NOTE_VERSION,
        .partial = position.partial,
        .index = position.index,
        .next_container = ns->next_container,
        .files = ns->files,
        .directories = ns->directories,
        .bytes = ns->bytes,
        .detached = ns->detached,
        .operations = ns->operations.total,
    };

    memcpy(state.journal_id, ns->journal_id, sizeof(state.journal_id));
    metastore_rocks_note(ns->store, "S", 1, &state, sizeof(state));
}

static enum alx_code write_notes(struct namespace *ns, struct namespace_position position,
                                 struct alx_error *err)
{
    struct dirty_notes *dirty_notes = &ns->dirty_notes;

    if (dirty_notes->everything) {
        write_all_leaves(ns);
        write_operations(ns, 0);
    } else {
        write_leaves(ns);
        write_operations(ns, dirty_notes->operations);
    }
    if ((dirty_notes->everything || dirty_notes->keys_version != ns->keys_version) &&
        !write_tables(ns)) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "no memory for a change of the metastore");
    }
    write_state(ns, position);
    return ALX_OK;
}

static void mark_clean(struct namespace *ns)
{
    buf_clear(&ns->dirty_notes.leaves);
    ns->dirty_notes.operations = ns->operations.total;
    ns->dirty_notes.keys_version = ns->keys_version;
    ns->dirty_notes.everything = false;
}

/* ---------------------------------------------------------------- reading */

static enum alx_code read_bytes(void *context, void *data, size_t bytes, struct alx_error *err)
{
    struct buf *buf = context;

    if (bytes > buf->length_bytes) {
        return alx_fail(err, ALX_DATA_LOSS,
                        "the metastore's tables of keys and mounts are damaged");
    }
    memcpy(data, buf->data, bytes);
    buf_consume(buf, bytes);
    return ALX_OK;
}

struct notes {
    struct namespace *ns;
    struct saved_state state;
    bool found;
    struct buf tables;
};

static bool read_state(void *context, const char *key, size_t key_bytes, const char *value,
                       size_t value_bytes)
{
    struct notes *notes = context;

    if (key_bytes != 1 || key[0] != 'S' || value_bytes != sizeof(notes->state)) {
        return false;
    }
    memcpy(&notes->state, value, sizeof(notes->state));
    notes->found = true;
    return notes->state.version == NOTE_VERSION &&
           notes->state.journal_id[sizeof(notes->state.journal_id) - 1] == '\0';
}

static bool read_tables(void *context, const char *key, size_t key_bytes, const char *value,
                        size_t value_bytes)
{
    struct notes *notes = context;

    (void)key;
    return key_bytes == 1 && buf_append(&notes->tables, value, value_bytes);
}

static bool read_operations(void *context, const char *key, size_t key_bytes, const char *value,
                            size_t value_bytes)
{
    struct operation *ring = ((struct notes *)context)->ns->operations.ring;
    struct saved_operation kept[NOTE_OPERATIONS];
    uint32_t block;

    if (key_bytes != 1 + sizeof(block) || value_bytes != sizeof(kept)) {
        return false;
    }
    memcpy(&block, key + 1, sizeof(block));
    block = be32toh(block);
    if (block >= OPERATIONS_REMEMBERED / NOTE_OPERATIONS) {
        return false;
    }
    memcpy(kept, value, sizeof(kept));
    for (unsigned i = 0; i < NOTE_OPERATIONS; i++) {
        ring[block * NOTE_OPERATIONS + i] = (struct operation){
            .high = kept[i].high, .low = kept[i].low, .inode_id = kept[i].inode_id};
    }
    return true;
}

static bool read_leaf(void *context, const char *key, size_t key_bytes, const char *value,
                      size_t value_bytes)
{
    struct namespace *ns = ((struct notes *)context)->ns;

    if (key_bytes != 2 + CONTAINER_BYTES || value_bytes != INODE_SET_LEAF_BYTES ||
        (unsigned char)key[1] >= NAMESPACE_SETS || container_read(key + 2) > ID_CONTAINER_MAX) {
        return false;
    }
    inode_set_load_leaf(&ns->sets[(unsigned char)key[1]], container_read(key + 2), value);
    return true;
}

static enum alx_code read_notes(struct notes *notes, struct alx_error *err)
{
    struct metastore *store = notes->ns->store;
    enum alx_code code = metastore_rocks_notes(store, 'S', read_state, notes, err);

    if (code != ALX_OK || !notes->found) {
        return code;
    }
    code = metastore_rocks_notes(store, 'T', read_tables, notes, err);
    /* absent until the first key or mount */
    if (code == ALX_OK && notes->tables.length_bytes > 0) {
        code = namespace_load_tables(notes->ns, read_bytes, &notes->tables, err);
    }
    if (code == ALX_OK) {
        code = metastore_rocks_notes(store, 'O', read_operations, notes, err);
    }
    if (code == ALX_OK) {
        code = metastore_rocks_notes(store, 's', read_leaf, notes, err);
    }
    return code;
}

/* Move the tables of @fresh into @ns. */
static void move_tables(struct namespace *ns, struct namespace *fresh,
                        const struct saved_state *state)
{
    uint64_t keys_version = ns->keys_version + 1;

    namespace_free_tables(ns);
    memcpy(ns->sets, fresh->sets, sizeof(ns->sets));
    ns->mounts = fresh->mounts;
    ns->mount_count = fresh->mount_count;
    ns->mount_capacity = fresh->mount_capacity;
    ns->mount_by_root = fresh->mount_by_root;
    ns->keys = fresh->keys;
    ns->key_count = fresh->key_count;
    ns->key_capacity = fresh->key_capacity;
    ns->keys_version = keys_version;
    ns->operations = fresh->operations;
    operations_refill(&ns->operations, state->operations);
    ns->files = state->files;
    ns->directories = state->directories;
    ns->bytes = state->bytes;
    ns->detached = state->detached;
    ns->next_container = INODE_ROOT_CONTAINER + 1;
    if (state->next_container > ns->next_container) {
        namespace_use_container(ns, state->next_container - 1);
    }
    ns->position = (struct namespace_position){.index = state->index, .partial = state->partial};
    if (ns->journal_id[0] == '\0') { /* a copy may come from another journal */
        memcpy(ns->journal_id, state->journal_id, sizeof(ns->journal_id));
    }
}

/* Reads everything before changing @ns, so that @ns stays readable on failure. */
enum alx_code namespace_load_notes(struct namespace *ns, struct alx_error *err)
{
    struct namespace *fresh = calloc(1, sizeof(*fresh));
    struct notes notes = {.ns = fresh};
    enum alx_code code;

    if (fresh == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "no memory for the namespace");
    }
    fresh->store = ns->store;
    code = namespace_init_tables(fresh, err);
    if (code == ALX_OK && ns->on_disk) {
        code = read_notes(&notes, err);
    }
    if (code == ALX_OK && ns->on_disk && !notes.found) {
        code = metastore_rocks_clear(ns->store, err); /* discard an unfinished load */
    }
    if (code == ALX_OK) {
        move_tables(ns, fresh, &notes.state);
        mark_clean(ns);
    } else {
        namespace_free_tables(fresh);
    }
    buf_deinit(&notes.tables);
    free(fresh);
    return code;
}

/* ---------------------------------------------------------------- committing */

static void note_position(struct namespace *ns, struct namespace_position position)
{
    ns->position = position;
    ns->behind = position.index < ns->reached.index ||
                 (position.index == ns->reached.index && position.partial < ns->reached.partial);
    if (!ns->behind) {
        ns->reached = position;
    }
}

static enum alx_code commit_to_disk(struct namespace *ns, struct namespace_position position,
                                    struct alx_error *err)
{
    enum alx_code code =
        ns->unread ? alx_fail(err, ALX_UNAVAILABLE,
                              "a change needs a record that cannot be read from the metastore")
                   : write_notes(ns, position, err);

    if (code == ALX_OK) {
        code = metastore_rocks_commit(ns->store, err);
        ns->refused = code != ALX_OK;
    } else {
        metastore_rocks_roll_back(ns->store);
    }
    ns->unread = false;
    return code;
}

enum alx_code namespace_commit(struct namespace *ns, struct namespace_position position,
                               struct alx_error *err)
{
    struct alx_error again;
    enum alx_code code = ns->on_disk ? commit_to_disk(ns, position, err) : ALX_OK;

    if (code == ALX_OK) {
        mark_clean(ns);
        note_position(ns, position);
        return ALX_OK;
    }
    if (namespace_load_notes(ns, &again) != ALX_OK) {
        LOG_ERROR("event=metastore_unreadable error=\"%s\" action=refuse_calls",
                  log_text(again.message));
        ns->refused = true; /* namespace_resume() reopens it */
        ns->behind = true;
    }
    return code;
}

enum alx_code namespace_settle(struct namespace *ns, struct alx_error *err)
{
    return ns->on_disk ? metastore_rocks_settle(ns->store, err) : ALX_OK;
}

/* ---------------------------------------------------------------- replacing the content */

static enum alx_code clear_locked(struct namespace *ns, struct alx_error *err)
{
    enum alx_code code;

    if (ns->on_disk) {
        code = metastore_rocks_clear(ns->store, err);
    } else {
        struct metastore *old = ns->store;

        code = metastore_heap_new(&ns->store, err);
        if (code == ALX_OK) {
            metastore_free(old);
        }
    }
    return code == ALX_OK ? namespace_load_notes(ns, err) : code;
}

enum alx_code namespace_clear(struct namespace *ns, struct namespace_position end,
                              struct alx_error *err)
{
    enum alx_code code;

    namespace_wrlock(ns);
    code = clear_locked(ns, err);
    ns->refused = code != ALX_OK;
    ns->reached = end;
    note_position(ns, ns->position);
    namespace_wrunlock(ns);
    return code;
}

static enum alx_code resume_locked(struct namespace *ns, const char *journal_id,
                                   struct alx_error *err)
{
    enum alx_code code = ALX_OK;

    if (ns->refused) {
        code = metastore_rocks_reopen(ns->store, err);
        if (code == ALX_OK) {
            code = namespace_load_notes(ns, err);
        }
        ns->refused = code != ALX_OK;
    }
    if (code == ALX_OK && ns->journal_id[0] != '\0' && strcmp(ns->journal_id, journal_id) != 0) {
        LOG_WARN("event=metastore_of_another_journal metastore=%s journal=%s action=start_empty",
                 log_text(ns->journal_id), journal_id);
        ns->reached = (struct namespace_position){0};
        code = clear_locked(ns, err);
    }
    return code;
}

enum alx_code namespace_resume(struct namespace *ns, const char *journal_id,
                               struct namespace_position *out, struct alx_error *err)
{
    enum alx_code code;

    ALX_ASSERT(strlen(journal_id) < sizeof(ns->journal_id));
    namespace_wrlock(ns);
    code = resume_locked(ns, journal_id, err);
    if (code == ALX_OK) {
        memcpy(ns->journal_id, journal_id, strlen(journal_id) + 1);
        note_position(ns, ns->position);
        *out = ns->position;
    }
    namespace_wrunlock(ns);
    return code;
}

struct namespace_position namespace_position(const struct namespace *ns)
{
    return ns->position;
}

void namespace_rename_journal(struct namespace *ns, const char *journal_id)
{
    ALX_ASSERT(strlen(journal_id) < sizeof(ns->journal_id));
    namespace_wrlock(ns);
    memcpy(ns->journal_id, journal_id, strlen(journal_id) + 1);
    namespace_wrunlock(ns);
}

bool namespace_is_on_disk(const struct namespace *ns)
{
    return ns->on_disk;
}

bool namespace_is_damaged(const struct namespace *ns)
{
    return ns->on_disk && metastore_rocks_is_damaged(ns->store);
}

enum alx_code namespace_copy_folder(struct namespace *ns, const char *path, struct alx_error *err)
{
    return metastore_rocks_checkpoint(ns->store, path, err);
}

enum alx_code namespace_freeze(struct namespace *ns, struct namespace **out, struct alx_error *err)
{
    const struct namespace_options options = {.rocks = metastore_rocks_options(ns->store)};
    struct metastore *store = NULL;
    enum alx_code code = metastore_rocks_freeze(ns->store, &store, err);

    return code == ALX_OK ? namespace_new_over(store, &options, out, err) : code;
}

void namespace_thaw(struct namespace *ns)
{
    if (ns->on_disk) {
        metastore_rocks_thaw(ns->store);
    }
}

enum alx_code namespace_adopt_folder(struct namespace *ns, const char *path, struct alx_error *err)
{
    enum alx_code code;

    namespace_wrlock(ns);
    code = metastore_rocks_adopt(ns->store, path, err);
    if (code == ALX_OK) {
        code = namespace_load_notes(ns, err);
    }
    ns->refused = code != ALX_OK;
    note_position(ns, ns->position);
    ns->behind |= ns->refused;
    namespace_wrunlock(ns);
    return code;
}

enum alx_code namespace_new_beside(struct namespace *ns, struct namespace **out,
                                   struct alx_error *err)
{
    struct metastore_rocks_options rocks;
    struct namespace_options options = {0};
    char folder[PATH_MAX];

    if (ns->on_disk) {
        rocks = *metastore_rocks_options(ns->store);
        if (snprintf(folder, sizeof(folder), "%s.new", rocks.folder) >= (int)sizeof(folder)) {
            return alx_fail(err, ALX_INVALID_ARGUMENT, "the metastore folder's path is too long");
        }
        rocks.folder = folder;
        rocks.temporary = true;
        options.rocks = &rocks;
    }
    return namespace_new(&options, out, err);
}

/* The content is everything but the options, the lock, and what is read without the lock. */
#define CONTENT_OFFSET offsetof(struct namespace, store)

static void swap_content(struct namespace *ns, struct namespace *other)
{
    struct namespace kept;
    size_t bytes = sizeof(*ns) - CONTENT_OFFSET;
    char *mine = (char *)ns + CONTENT_OFFSET, *its = (char *)other + CONTENT_OFFSET;

    ALX_ASSERT(!other->on_disk);
    namespace_wrlock(ns);
    memcpy((char *)&kept + CONTENT_OFFSET, mine, bytes);
    memcpy(mine, its, bytes);
    memcpy(its, (char *)&kept + CONTENT_OFFSET, bytes);
    ns->full = other->full;
    /* Invalidate state derived from the old keys and mounts. */
    ns->keys_version = kept.keys_version > ns->keys_version ? kept.keys_version : ns->keys_version;
    ns->keys_version++;
    namespace_wrunlock(ns);
}

/* Commit the journal id of @ns and @position to @other, so that the copy has them from the
 * start. */
static enum alx_code stamp_position(const struct namespace *ns, struct namespace *other,
                                    struct namespace_position position, struct alx_error *err)
{
    enum alx_code code;

    namespace_wrlock(other);
    memcpy(other->journal_id, ns->journal_id, sizeof(other->journal_id));
    other->reached = (struct namespace_position){0}; /* may refer to another journal */
    code = namespace_commit(other, position, err);
    namespace_wrunlock(other);
    return code;
}

enum alx_code namespace_replace(struct namespace *ns, struct namespace *other,
                                struct namespace_position position, struct alx_error *err)
{
    char path[PATH_MAX];
    enum alx_code code = stamp_position(ns, other, position, err);

    if (code != ALX_OK) {
        return code;
    }
    if (!ns->on_disk) {
        swap_content(ns, other);
        return ALX_OK;
    }
    if (snprintf(path, sizeof(path), "%s.copy", metastore_rocks_options(other->store)->folder) >=
        (int)sizeof(path)) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "the metastore folder's path is too long");
    }
    code = metastore_rocks_remove(path, err); /* left over from a crash */
    if (code == ALX_OK) {
        code = metastore_rocks_checkpoint(other->store, path, err);
    }
    if (code == ALX_OK) {
        code = namespace_adopt_folder(ns, path, err);
    }
    (void)metastore_rocks_remove(path, NULL); /* the next call retries */
    return code;
}
