/* Writes the records of cache files to their directory's index. The store's thread writes changes
 * in batches. Commits, which may be the only copy, are written immediately. A failed index is
 * reopened once its disk has space, and all records are rewritten. */
#include <errno.h>

#include "common/base/assert.h"
#include "common/base/log.h"
#include "worker/store/index.h"
#include "worker/store/store_internal.h"

#define BATCH_RECORDS 1024u

struct records {
    struct index_batch *batch;
    struct buf encoded;
    size_t count;
};

bool file_encode_locked(const struct cache_file *file, struct buf *out)
{
    struct record record = {
        .version = file->version,
        .length_bytes = file->length_bytes,
        .length_exact = file->length_exact,
        .undivided = file->undivided,
        .doubled = file->doubled,
        .block_size_bytes = file->block_size_bytes,
        .page_bytes = file->page_bytes,
        .identity = file->identity,
        .page_count = file->page_count,
        .present = file->present,
        .crcs = file->crcs,
    };

    return file->pages_present > 0 && record_encode(&record, out);
}

static void add_record_locked(struct records *records, struct cache_file *file)
{
    ALX_ASSERT(!file->detached); /* the index would list a deleted file */
    buf_clear(&records->encoded);
    list_remove(&file->dirty_link);
    file_queue_compact_locked(file);
    (void)map_remove(&file->store->deleted[file->dir->position], file->file_id);
    if (!file_encode_locked(file, &records->encoded)) {
        index_batch_delete(records->batch, file->file_id);
    } else {
        index_batch_put(records->batch, file->file_id, records->encoded.data,
                        records->encoded.length_bytes);
    }
    records->count++;
}

/* Requires the index lock. */
static enum alx_code write_batch(struct store *store, struct tier_dir *dir,
                                 struct index_batch *batch, struct alx_error *err)
{
    enum alx_code code = index_write(dir->index, batch, err);

    if (code != ALX_OK) {
        dir->index_failed = true;
        if (err->posix != 0) {
            (void)dir_failed(store, dir, err->posix, "its index");
        }
    }
    return code;
}

/* Reopen a failed index once there is space, and mark all records dirty. Requires the index
 * lock. */
static bool repair_index(struct store *store, struct tier_dir *dir)
{
    struct file_entry *entry;
    struct alx_error err = {0};
    size_t cursor = 0;

    if (tier_disk_own_free_bytes(dir) < INDEX_OPEN_BYTES) {
        (void)dir_failed(store, dir, ENOSPC, "its index"); /* triggers more eviction */
        return false;
    }
    if (index_reopen(dir->index, &err) != ALX_OK) {
        return false;
    }
    store_lock(store);
    while ((entry = entry_next_locked(store, &cursor)) != NULL) {
        struct cache_file *file =
            entry_dir(store, entry) == dir ? file_expand_locked(store, entry) : NULL;

        if (file != NULL) {
            mark_dirty_locked(file);
        }
    }
    store_unlock(store);
    dir->index_failed = false;
    LOG_INFO("event=index_repaired dir=%s", dir->root);
    return true;
}

enum alx_code file_write_record(struct cache_file *file, struct alx_error *err)
{
    struct store *store = file->store;
    struct records records = {.batch = index_batch_new()};
    struct tier_dir *dir = file->dir; /* a file in use does not move */
    enum alx_code code = ALX_OK;
    bool kept;

    if (records.batch == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "index: out of memory");
    }
    index_lock(dir->index);
    store_lock(store);
    kept = !file->detached;
    if (kept) {
        add_record_locked(&records, file);
    }
    store_unlock(store);
    if (kept) {
        code = write_batch(store, dir, records.batch, err);
    }
    index_unlock(dir->index);
    if (code != ALX_OK) {
        store_lock(store);
        mark_dirty_locked(file);
        store_unlock(store);
    }
    index_batch_free(records.batch);
    buf_deinit(&records.encoded);
    return code;
}

/* Add the directory's next dirty files to the batch. Return false if none remain. */
static bool collect_locked(struct store *store, struct tier_dir *dir, struct records *records)
{
    unsigned looked = 0;

    list_for_each_safe (at, &store->dirty[dir->position]) {
        struct cache_file *file = container_of(at, struct cache_file, dirty_link);

        if (++looked > BATCH_RECORDS / 16) {
            return true;
        }
        add_record_locked(records, file);
    }
    return false;
}

static void write_records(struct store *store, struct tier_dir *dir, struct records *records)
{
    struct alx_error err = {0};

    if (records->count > 0 && write_batch(store, dir, records->batch, &err) != ALX_OK) {
        static _Atomic long long last_ms;

        /* The index lags further: after a crash these pages are fetched again. */
        if (log_every(&last_ms, 10000)) {
            LOG_WARN("event=index_write_failed dir=%s error=\"%s\" action=retry_later", dir->root,
                     log_text(err.message));
        }
        index_batch_free(records->batch);
        records->batch = index_batch_new();
    }
    records->count = 0;
}

/* Write one batch under the index lock. Return false if there is nothing more to write now. */
static bool write_some(struct store *store, struct tier_dir *dir, struct records *records)
{
    struct map deleted;
    struct map_slot slot;
    size_t cursor = 0;
    bool more = true;

    /* Do not reopen the index of a lost directory: read errors would get it emptied for good. */
    if (store_dir_lost(store, dir) || (dir->index_failed && !repair_index(store, dir))) {
        return false;
    }
    store_lock(store);
    deleted = store->deleted[dir->position];
    store->deleted[dir->position] = (struct map){0};
    store_unlock(store);
    /* Unlink files before deleting their records, since a file without a record may be an only
     * copy. */
    store_reap(store);
    /* Deletions go first, since an id may have been cached again. */
    while (map_next(&deleted, &cursor, &slot)) {
        index_batch_delete(records->batch, slot.key);
        records->count++;
    }
    map_deinit(&deleted);
    while (more && records->count < BATCH_RECORDS) {
        store_lock(store);
        more = collect_locked(store, dir, records);
        store_unlock(store);
    }
    write_records(store, dir, records);
    return more && !dir->index_failed;
}

void store_write_dir_index(struct store *store, unsigned dir_index)
{
    struct tier_dir *dir = store->tiers.dirs[dir_index];
    struct records records = {.batch = index_batch_new()};
    bool more = true;

    /* Use trylock so that a slow sync does not delay other directories. Unlock between batches to
     * let commits in; their records are newer than any earlier batch. */
    while (more && dir->index != NULL && index_trylock(dir->index)) {
        more = write_some(store, dir, &records);
        index_unlock(dir->index);
    }
    index_batch_free(records.batch);
    buf_deinit(&records.encoded);
}

void store_write_index(struct store *store)
{
    for (unsigned i = 0; i < store->tiers.dir_count; i++) {
        store_write_dir_index(store, i);
    }
}
