/* Inodes in RocksDB.
 *
 * Reads try the hot-record cache, then RocksDB, and copy the result to the thread's arena. Writes
 * go to an indexed batch, which reads see; metastore_rocks_commit() writes it. A directory's child
 * count and times are accumulated beside the batch and written once.
 *
 * Failures:
 * - Read: the inode appears absent, the metastore_watch() flag is set, and an affected change is
 *   rolled back.
 * - Commit: the changes are rolled back.
 * - Background flush: RocksDB retries; metastore_rocks_settle() detects the growing backlog. */
#include "master/metastore/metastore_rocks.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/assert.h"
#include "common/base/log.h"
#include "common/base/rocksdb_error.h"
#include "common/base/times.h"
#include "master/metastore/metastore_arena.h"
#include "master/metastore/metastore_rocks_internal.h"

#define LOAD_INODES 5000u /* per write batch */
#define UNREAD_LOG_MS 10000
#define NO_MEMORY "no memory for a change of the metastore"
#define INCOMPLETE "Result incomplete" /* prefix of RocksDB's Status::ToString() */
#define FETCH_RECORDS 1024u            /* covers the longest page of a listing */

/* ---------------------------------------------------------------- reading */

/* Report a failed read. The caller continues as if the record were absent. */
static void report_read_error(const struct rocks *rocks, const struct alx_error *error)
{
    static _Atomic long long last_ms;

    rocks_note_damage(rocks, error->code);
    metastore_flag_read_error();
    if (log_every(&last_ms, UNREAD_LOG_MS)) {
        LOG_ERROR("event=metastore_unreadable folder=%s error=\"%s\" action=refuse_call",
                  rocks->folder, log_text(error->message));
    }
}

static void report_failure(const struct rocks *rocks, enum alx_code code, const char *message)
{
    struct alx_error error;

    (void)alx_fail(&error, code, "%s", message);
    report_read_error(rocks, &error);
}

static void record_miss(unsigned table, const char *key, size_t key_bytes, bool row)
{
    struct metastore_misses *misses = metastore_thread_misses();

    metastore_flag_read_error();
    if (!misses->any) {
        misses->any = true;
        misses->row = row;
        misses->table = (uint8_t)table;
        misses->key_bytes = (uint16_t)key_bytes;
        memcpy(misses->key, key, key_bytes);
    }
}

/* Return true if RocksDB's error @text means that a memory-only read needs the disk. If so, free
 * @text and record the miss for metastore_fetch(). */
static bool check_miss(unsigned table, const char *key, size_t key_bytes, bool row, char *text)
{
    if (metastore_thread_misses() == NULL || strncmp(text, INCOMPLETE, strlen(INCOMPLETE)) != 0) {
        return false;
    }
    free(text);
    record_miss(table, key, key_bytes, row);
    return true;
}

/* A value from RocksDB. Either @pinned or @copy is set. */
struct value {
    rocksdb_pinnableslice_t *pinned;
    char *copy;
    const char *data;
    size_t bytes;
};

static void value_free(struct value *value)
{
    if (value->pinned != NULL) {
        rocksdb_pinnableslice_destroy(value->pinned);
    }
    free(value->copy);
}

/* Read a value. Returns false if it is absent or unreadable. */
static bool value_get(const struct rocks *rocks, unsigned table, const char *key, size_t key_bytes,
                      struct value *out)
{
    struct alx_error error;
    char *text = NULL;

    *out = (struct value){0};
    if (rocks->db.db == NULL) {
        report_failure(rocks, ALX_UNAVAILABLE, "the metastore is not open");
        return false;
    }
    if (rocks->changed) {
        out->copy = rocksdb_writebatch_wi_get_from_batch_and_db_cf(
            rocks->batch, rocks->db.db, rocks->db.get, rocks->db.tables[table], key, key_bytes,
            &out->bytes, &text);
        out->data = out->copy;
    } else {
        out->pinned = rocksdb_get_pinned_cf(
            rocks->db.db,
            metastore_thread_misses() == NULL ? rocks->db.get : rocks->db.get_memory_only,
            rocks->db.tables[table], key, key_bytes, &text);
        out->data =
            out->pinned == NULL ? NULL : rocksdb_pinnableslice_value(out->pinned, &out->bytes);
    }
    if (out->pinned != NULL && out->bytes == 0 && metastore_thread_misses() != NULL) {
        /* RocksDB before 9.1 returns an empty value for an unopened table. No record is empty. */
        value_free(out);
        *out = (struct value){0};
        record_miss(table, key, key_bytes, false);
        return false;
    }
    if (text != NULL && !check_miss(table, key, key_bytes, false, text)) {
        (void)alx_from_rocksdb(&error, text, "reading the metastore");
        report_read_error(rocks, &error);
    }
    return text == NULL && out->data != NULL;
}

/* Apply a directory's uncommitted child count and times to @inode. */
static void apply_pending(const struct rocks *rocks, struct inode_view *inode)
{
    const struct pending *pending;

    if (rocks->pending.count == 0 || !inode->directory) {
        return;
    }
    pending = map_get(&rocks->pending, id_container(inode->id));
    if (pending != NULL) {
        inode->length_bytes = pending->children;
        if (pending->touched) {
            inode->modification_ns = inode->change_ns = times_from_ms(pending->touched_ms, 0);
        }
    }
}

/* Unpack @copied, which holds the value, the key and a NUL. */
static bool unpack_copy(const struct rocks *rocks, const char *copied, size_t value_bytes,
                        size_t key_bytes, struct inode_view *out)
{
    if (!record_unpack(copied, value_bytes, copied + value_bytes, key_bytes, out)) {
        report_failure(rocks, ALX_DATA_LOSS, "a record is damaged");
        return false;
    }
    apply_pending(rocks, out);
    return true;
}

static bool view_copy(const struct rocks *rocks, const char *value, size_t value_bytes,
                      const char *key, size_t key_bytes, struct inode_view *out)
{
    char *copied = metastore_arena_alloc(value_bytes + key_bytes + 1);

    if (copied == NULL) {
        report_failure(rocks, ALX_RESOURCE_EXHAUSTED, "no memory to read an inode");
        return false;
    }
    memcpy(copied, value, value_bytes);
    memcpy(copied + value_bytes, key, key_bytes);
    copied[value_bytes + key_bytes] = '\0';
    return unpack_copy(rocks, copied, value_bytes, key_bytes, out);
}

static bool find_by_key(const struct rocks *rocks, const char *key, size_t key_bytes,
                        struct inode_view *out)
{
    size_t value_bytes = 0;
    const char *copied = hot_get(rocks->inodes, key, key_bytes, &value_bytes);
    struct value value;
    bool found;

    if (copied != NULL) {
        return unpack_copy(rocks, copied, value_bytes, key_bytes, out);
    }
    found = value_get(rocks, TABLE_INODES, key, key_bytes, &value);
    if (found) {
        hot_put(rocks->inodes, key, key_bytes, value.data, value.bytes);
        found = view_copy(rocks, value.data, value.bytes, key, key_bytes, out);
    }
    value_free(&value);
    return found;
}

static bool rocks_child(const struct metastore *store, uint64_t parent_id, const char *name,
                        size_t name_bytes, struct inode_view *out)
{
    struct record_key key;

    if (name_bytes > LIMIT_NAME_BYTES) {
        return false;
    }
    record_key_make(parent_id, name, name_bytes, &key);
    return find_by_key(rocks_of_const(store), key.data, key.bytes, out);
}

/* Look up the key of a container's inode. */
static bool find_edge(const struct rocks *rocks, uint64_t container, struct record_key *out)
{
    char key[CONTAINER_BYTES];
    size_t bytes = 0;
    const char *copied;
    struct value value;
    bool found;

    container_write(container, key);
    copied = hot_get(rocks->edges, key, sizeof(key), &bytes);
    if (copied != NULL) {
        out->bytes = (uint16_t)bytes;
        memcpy(out->data, copied, bytes);
        return true;
    }
    found = value_get(rocks, TABLE_EDGES, key, sizeof(key), &value);
    if (found && (value.bytes < CONTAINER_BYTES || value.bytes > RECORD_KEY_MAX)) {
        report_failure(rocks, ALX_DATA_LOSS, "a record is damaged");
        found = false;
    }
    if (found) {
        hot_put(rocks->edges, key, sizeof(key), value.data, value.bytes);
        out->bytes = (uint16_t)value.bytes;
        memcpy(out->data, value.data, value.bytes);
    }
    value_free(&value);
    return found;
}

static bool rocks_find(const struct metastore *store, uint64_t container, struct inode_view *out)
{
    const struct rocks *rocks = rocks_of_const(store);
    struct record_key key;

    if (container == 0 || (container > rocks->last_container && rocks->db.db != NULL)) {
        return false;
    }
    return find_edge(rocks, container, &key) && find_by_key(rocks, key.data, key.bytes, out);
}

/* ---------------------------------------------------------------- iterating */

/* Create an iterator that also sees the uncommitted batch. */
static rocksdb_iterator_t *iterate(const struct rocks *rocks, unsigned table,
                                   const rocksdb_readoptions_t *options)
{
    rocksdb_iterator_t *at =
        rocksdb_create_iterator_cf(rocks->db.db, options, rocks->db.tables[table]);

    return rocks->changed ? rocksdb_writebatch_wi_create_iterator_with_base_cf(
                                rocks->batch, at, rocks->db.tables[table])
                          : at;
}

/* Destroy an iterator that began at @seek. If it failed, report that and return false. */
static bool iterate_end(const struct rocks *rocks, rocksdb_iterator_t *at,
                        const struct record_key *seek)
{
    struct alx_error error;
    char *text = NULL;

    rocksdb_iter_get_error(at, &text);
    rocksdb_iter_destroy(at);
    if (text != NULL && !check_miss(TABLE_INODES, seek->data, seek->bytes, true, text)) {
        (void)alx_from_rocksdb(&error, text, "reading the metastore");
        report_read_error(rocks, &error);
    }
    return text == NULL;
}

static bool is_below(const char *key, size_t key_bytes, const struct record_key *from)
{
    return key_bytes >= CONTAINER_BYTES && memcmp(key, from->data, CONTAINER_BYTES) == 0;
}

static size_t rocks_children(const struct metastore *store, uint64_t parent_id,
                             const char *start_after, struct inode_view *out, size_t max)
{
    const struct rocks *rocks = rocks_of_const(store);
    size_t name_bytes = strlen(start_after);
    const struct record_key *seek;
    struct record_key from;
    rocksdb_iterator_t *at;
    size_t count = 0;

    if (rocks->db.db == NULL || name_bytes > LIMIT_NAME_BYTES) {
        struct value none;

        (void)value_get(rocks, TABLE_INODES, "", 0, &none); /* reports the error */
        return 0;
    }
    record_key_make(parent_id, start_after, name_bytes, &from);
    seek = name_bytes == 0 && is_below(rocks->drained->data, rocks->drained->bytes, &from)
               ? rocks->drained
               : &from;
    at = iterate(rocks, TABLE_INODES,
                 metastore_thread_misses() == NULL ? rocks->db.list : rocks->db.list_memory_only);
    for (rocksdb_iter_seek(at, seek->data, seek->bytes); count < max && rocksdb_iter_valid(at);
         rocksdb_iter_next(at)) {
        size_t key_bytes, value_bytes;
        const char *key = rocksdb_iter_key(at, &key_bytes);
        const char *value = rocksdb_iter_value(at, &value_bytes);

        if (!is_below(key, key_bytes, &from)) {
            break;
        }
        if (key_bytes == from.bytes && memcmp(key, from.data, key_bytes) == 0) {
            continue; /* @start_after is exclusive */
        }
        if (!view_copy(rocks, value, value_bytes, key, key_bytes, &out[count])) {
            break;
        }
        if (count++ == 0 && name_bytes == 0 && rocks->changed) { /* only the writer gets here */
            rocks->drained->bytes = (uint16_t)key_bytes;
            memcpy(rocks->drained->data, key, key_bytes);
        }
    }
    return iterate_end(rocks, at, seek) ? count : 0;
}

static bool rocks_scan(const struct metastore *store,
                       bool (*visit)(void *context, const struct inode_view *inode), void *context)
{
    const struct rocks *rocks = rocks_of_const(store);
    rocksdb_iterator_t *at;
    bool ok = true;

    if (rocks->db.db == NULL) {
        report_failure(rocks, ALX_UNAVAILABLE, "the metastore is not open");
        return false;
    }
    at = iterate(rocks, TABLE_INODES, rocks->db.scan);
    for (rocksdb_iter_seek_to_first(at); ok && rocksdb_iter_valid(at); rocksdb_iter_next(at)) {
        char named[RECORD_KEY_MAX + 1]; /* the key and a NUL */
        size_t key_bytes, value_bytes;
        const char *key = rocksdb_iter_key(at, &key_bytes);
        const char *value = rocksdb_iter_value(at, &value_bytes);
        struct inode_view view;

        memcpy(named, key, key_bytes <= RECORD_KEY_MAX ? key_bytes : 0);
        named[key_bytes <= RECORD_KEY_MAX ? key_bytes : 0] = '\0';
        ok = record_unpack(value, value_bytes, named, key_bytes, &view);
        if (!ok) {
            report_failure(rocks, ALX_DATA_LOSS, "a record is damaged");
        } else {
            apply_pending(rocks, &view);
            ok = visit(context, &view) && !rocks_is_thawing(rocks);
        }
    }
    return iterate_end(rocks, at, &(struct record_key){0}) && ok;
}

static void rocks_fetch(struct metastore *store, const struct metastore_misses *misses)
{
    struct rocks *rocks = rocks_of(store);
    char *text = NULL; /* ignored: the next reader gets the same error */

    pthread_rwlock_rdlock(&rocks->open);
    if (rocks->db.db != NULL && !misses->row) {
        rocksdb_pinnableslice_t *value =
            rocksdb_get_pinned_cf(rocks->db.db, rocks->db.get, rocks->db.tables[misses->table],
                                  misses->key, misses->key_bytes, &text);

        if (value != NULL) {
            rocksdb_pinnableslice_destroy(value);
        }
    } else if (rocks->db.db != NULL) {
        rocksdb_iterator_t *at = rocksdb_create_iterator_cf(rocks->db.db, rocks->db.list,
                                                            rocks->db.tables[misses->table]);

        rocksdb_iter_seek(at, misses->key, misses->key_bytes);
        for (unsigned i = 0; i < FETCH_RECORDS && rocksdb_iter_valid(at); i++) {
            rocksdb_iter_next(at);
        }
        rocksdb_iter_destroy(at);
    }
    pthread_rwlock_unlock(&rocks->open);
    free(text);
}

/* ---------------------------------------------------------------- changing */

static void batch_put(struct rocks *rocks, unsigned table, const void *key, size_t key_bytes,
                      const void *value, size_t value_bytes)
{
    rocksdb_writebatch_wi_put_cf(rocks->batch, rocks->db.tables[table], key, key_bytes, value,
                                 value_bytes);
    rocks->changed = true;
}

static void batch_delete(struct rocks *rocks, unsigned table, const void *key, size_t key_bytes)
{
    rocksdb_writebatch_wi_delete_cf(rocks->batch, rocks->db.tables[table], key, key_bytes);
    rocks->changed = true;
}

/* Make the next commit fail. The first error is kept. */
static void fail_commit(struct rocks *rocks, enum alx_code code, const char *message)
{
    if (rocks->error.code == ALX_OK) {
        (void)alx_fail(&rocks->error, code, "%s", message);
    }
}

static void put_record(struct rocks *rocks, const struct record_key *key, const char *value,
                       size_t value_bytes)
{
    batch_put(rocks, TABLE_INODES, key->data, key->bytes, value, value_bytes);
    hot_put(rocks->inodes, key->data, key->bytes, value, value_bytes);
}

/* Return a directory's pending entry. Returns NULL and fails the commit on a read error or if out
 * of memory. */
static struct pending *pending_of(struct rocks *rocks, uint64_t container)
{
    struct pending *pending = map_get(&rocks->pending, container);
    struct inode_view inode;

    if (pending != NULL) {
        return pending;
    }
    if (!rocks_find(&rocks->base, container, &inode)) {
        fail_commit(rocks, ALX_UNAVAILABLE, "a directory cannot be read");
        return NULL;
    }
    ALX_ASSERT(inode.directory);
    if (record_pack(&inode, inode.length_bytes, &rocks->packed)) {
        pending = arena_alloc(rocks->section, sizeof(*pending) + rocks->packed.length_bytes);
    }
    if (pending == NULL || !map_put(&rocks->pending, container, pending)) {
        fail_commit(rocks, ALX_RESOURCE_EXHAUSTED, NO_MEMORY);
        return NULL;
    }
    record_key_make(inode.parent_id, inode.name, inode.name_bytes, &pending->key);
    pending->children = inode.length_bytes;
    pending->touched = false;
    pending->value_bytes = rocks->packed.length_bytes;
    memcpy(pending->value, rocks->packed.data, rocks->packed.length_bytes);
    return pending;
}

static void count_child(struct rocks *rocks, uint64_t parent_id, int change)
{
    struct pending *pending = parent_id == 0 ? NULL : pending_of(rocks, id_container(parent_id));

    if (pending != NULL) {
        ALX_ASSERT(change > 0 || pending->children > 0);
        pending->children += (uint64_t)(int64_t)change;
    }
}

static void add_edge(struct rocks *rocks, uint64_t container, const struct record_key *key)
{
    char edge[CONTAINER_BYTES];

    container_write(container, edge);
    batch_put(rocks, TABLE_EDGES, edge, sizeof(edge), key->data, key->bytes);
    hot_put(rocks->edges, edge, sizeof(edge), key->data, key->bytes);
    if (container > rocks->last_container) {
        rocks->last_container = container;
    }
}

static void remove_record(struct rocks *rocks, const struct record_key *key)
{
    batch_delete(rocks, TABLE_INODES, key->data, key->bytes);
    hot_remove(rocks->inodes, key->data, key->bytes);
}

static void rocks_put(struct metastore *store, const struct inode_view *before,
                      const struct inode_view *inode)
{
    struct rocks *rocks = rocks_of(store);
    uint64_t container = id_container(inode->id);
    const struct pending *pending = map_get(&rocks->pending, container);
    uint64_t children = pending != NULL  ? pending->children
                        : before != NULL ? before->length_bytes
                                         : 0;
    struct record_key old_key = {0};
    struct record_key key;

    if (!record_pack(inode, children, &rocks->packed)) {
        fail_commit(rocks, ALX_RESOURCE_EXHAUSTED, NO_MEMORY);
        return;
    }
    record_key_make(inode->parent_id, inode->name, inode->name_bytes, &key);
    if (before != NULL) {
        record_key_make(before->parent_id, before->name, before->name_bytes, &old_key);
    }
    (void)map_remove(&rocks->pending, container); /* the new record includes it */
    put_record(rocks, &key, (const char *)rocks->packed.data, rocks->packed.length_bytes);
    if (key.bytes == old_key.bytes && memcmp(key.data, old_key.data, key.bytes) == 0) {
        return;
    }
    rocks->drained->bytes = 0;
    add_edge(rocks, container, &key);
    if (before != NULL) {
        remove_record(rocks, &old_key);
        count_child(rocks, before->parent_id, -1);
    }
    count_child(rocks, inode->parent_id, 1);
}

static void rocks_touch(struct metastore *store, uint64_t directory_id, int64_t now_ms)
{
    struct pending *pending = pending_of(rocks_of(store), id_container(directory_id));

    if (pending != NULL) {
        pending->touched = true;
        pending->touched_ms = now_ms;
    }
}

static void rocks_remove(struct metastore *store, const struct inode_view *inode)
{
    struct rocks *rocks = rocks_of(store);
    uint64_t container = id_container(inode->id);
    char edge[CONTAINER_BYTES];
    struct record_key key;

    record_key_make(inode->parent_id, inode->name, inode->name_bytes, &key);
    container_write(container, edge);
    remove_record(rocks, &key);
    batch_delete(rocks, TABLE_EDGES, edge, sizeof(edge));
    hot_remove(rocks->edges, edge, sizeof(edge));
    (void)map_remove(&rocks->pending, container);
    count_child(rocks, inode->parent_id, -1);
}

void metastore_rocks_note(struct metastore *store, const void *key, size_t key_bytes,
                          const void *value, size_t value_bytes)
{
    if (value == NULL) {
        batch_delete(rocks_of(store), TABLE_NOTES, key, key_bytes);
    } else {
        batch_put(rocks_of(store), TABLE_NOTES, key, key_bytes, value, value_bytes);
    }
}

enum alx_code metastore_rocks_notes(struct metastore *store, char kind,
                                    metastore_rocks_note_fn visit, void *context,
                                    struct alx_error *err)
{
    struct rocks *rocks = rocks_of(store);
    rocksdb_iterator_t *at;
    char *text = NULL;
    bool good = true;

    if (rocks->db.db == NULL) {
        return alx_fail(err, ALX_UNAVAILABLE, "the metastore is not open");
    }
    at = rocksdb_create_iterator_cf(rocks->db.db, rocks->db.scan, rocks->db.tables[TABLE_NOTES]);
    for (rocksdb_iter_seek(at, &kind, 1); good && rocksdb_iter_valid(at); rocksdb_iter_next(at)) {
        size_t key_bytes, value_bytes;
        const char *key = rocksdb_iter_key(at, &key_bytes);
        const char *value = rocksdb_iter_value(at, &value_bytes);

        if (key_bytes == 0 || key[0] != kind) {
            break;
        }
        good = visit(context, key, key_bytes, value, value_bytes);
    }
    rocksdb_iter_get_error(at, &text);
    rocksdb_iter_destroy(at);
    if (text != NULL) {
        return alx_from_rocksdb(err, text, "reading the metastore");
    }
    return good ? ALX_OK : alx_fail(err, ALX_DATA_LOSS, "a note in %s is damaged", rocks->folder);
}

/* ---------------------------------------------------------------- loading */

static void load_write(struct rocks *rocks)
{
    struct alx_error error;
    char *text = NULL;

    rocksdb_write(rocks->db.db, rocks->db.write, rocks->load, &text);
    rocksdb_writebatch_clear(rocks->load);
    enum alx_code code =
        text != NULL ? alx_from_rocksdb(&error, text, "writing the metastore in %s", rocks->folder)
                     : metastore_rocks_settle(&rocks->base, &error);
    if (code != ALX_OK && rocks->error.code == ALX_OK) {
        rocks->error = error; /* makes the next commit fail */
    }
}

/* A partial load is harmless: the notes that make the metastore valid are written by the commit. */
static void rocks_load(struct metastore *store, const struct inode_view *inode)
{
    struct rocks *rocks = rocks_of(store);
    uint64_t container = inode == NULL ? 0 : id_container(inode->id);
    char edge[CONTAINER_BYTES];
    struct record_key key;

    if (inode == NULL) {
        load_write(rocks);
        return;
    }
    if (!record_pack(inode, inode->length_bytes, &rocks->packed)) {
        fail_commit(rocks, ALX_RESOURCE_EXHAUSTED, NO_MEMORY);
        return;
    }
    record_key_make(inode->parent_id, inode->name, inode->name_bytes, &key);
    container_write(container, edge);
    rocksdb_writebatch_put_cf(rocks->load, rocks->db.tables[TABLE_INODES], key.data, key.bytes,
                              (const char *)rocks->packed.data, rocks->packed.length_bytes);
    rocksdb_writebatch_put_cf(rocks->load, rocks->db.tables[TABLE_EDGES], edge, sizeof(edge),
                              key.data, key.bytes);
    if (container > rocks->last_container) {
        rocks->last_container = container;
    }
    if (rocksdb_writebatch_count(rocks->load) >= (int)(2 * LOAD_INODES)) {
        load_write(rocks);
    }
}

/* ---------------------------------------------------------------- committing */

static void reset_section(struct rocks *rocks)
{
    rocksdb_writebatch_wi_clear(rocks->batch);
    rocks->changed = false;
    map_deinit(&rocks->pending);
    arena_reset(rocks->section);
    alx_error_clear(&rocks->error);
}

void metastore_rocks_roll_back(struct metastore *store)
{
    struct rocks *rocks = rocks_of(store);

    reset_section(rocks);
    hot_clear(rocks->inodes);
    hot_clear(rocks->edges);
    rocks->drained->bytes = 0;
}

static void put_pending(struct rocks *rocks)
{
    struct map_slot slot;
    size_t cursor = 0;

    while (map_next(&rocks->pending, &cursor, &slot)) {
        struct pending *pending = slot.value;

        record_set_children(pending->value, pending->children);
        if (pending->touched) {
            record_touch(pending->value, pending->touched_ms);
        }
        put_record(rocks, &pending->key, pending->value, pending->value_bytes);
    }
}

enum alx_code metastore_rocks_commit(struct metastore *store, struct alx_error *err)
{
    struct rocks *rocks = rocks_of(store);
    char *text = NULL;

    if (rocks->error.code == ALX_OK) {
        put_pending(rocks);
        rocksdb_write_writebatch_wi(rocks->db.db, rocks->db.write, rocks->batch, &text);
        if (text == NULL) {
            reset_section(rocks);
            return ALX_OK;
        }
        rocks_note_damage(rocks, alx_from_rocksdb(&rocks->error, text,
                                                  "writing the metastore in %s", rocks->folder));
    }
    if (err != NULL) {
        *err = rocks->error;
    }
    enum alx_code code = rocks->error.code;
    metastore_rocks_roll_back(store);
    return code;
}

const struct metastore_ops rocks_ops = {
    .free = rocks_free,
    .find = rocks_find,
    .child = rocks_child,
    .children = rocks_children,
    .put = rocks_put,
    .touch = rocks_touch,
    .load = rocks_load,
    .remove = rocks_remove,
    .scan = rocks_scan,
    .has_space = rocks_has_space,
    .bytes = rocks_bytes,
    .release = metastore_arena_release,
    .fetch = rocks_fetch,
};
