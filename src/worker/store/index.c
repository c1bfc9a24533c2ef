#include "worker/store/index.h"

#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <rocksdb/c.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/log.h"
#include "common/base/rocksdb_error.h"
#include "worker/store/tier.h"

#define WRITE_BUFFER_BYTES (4u << 20)
#define BLOCK_CACHE_BYTES (4u << 20)
#define LOG_BYTES (8u << 20) /* write-ahead log size that triggers a flush */

struct index {
    pthread_mutex_t lock;
    rocksdb_t *db;            /* NULL after a failed write */
    _Atomic uint64_t written; /* batches written */
    uint64_t synced;          /* batches synced */
    rocksdb_options_t *options;
    rocksdb_readoptions_t *read_options;
    rocksdb_writeoptions_t *write_options;
    char path[];
};

static rocksdb_options_t *make_options(void)
{
    rocksdb_options_t *options = rocksdb_options_create();
    rocksdb_block_based_table_options_t *table = rocksdb_block_based_options_create();
    rocksdb_cache_t *cache = rocksdb_cache_create_lru(BLOCK_CACHE_BYTES);

    rocksdb_options_set_create_if_missing(options, 1);
    rocksdb_options_set_write_buffer_size(options, WRITE_BUFFER_BYTES);
    rocksdb_options_set_max_write_buffer_number(options, 2);
    rocksdb_options_set_max_background_jobs(options, 2);
    rocksdb_options_set_max_open_files(options, 64);
    rocksdb_options_set_max_total_wal_size(options, LOG_BYTES);
    rocksdb_options_set_keep_log_file_num(options, 2);
    rocksdb_options_set_max_log_file_size(options, 1u << 20);
    alx_silence_rocksdb(options);
    /* checksums do not compress */
    rocksdb_options_set_compression(options, rocksdb_no_compression);
    rocksdb_block_based_options_set_block_cache(table, cache);
    rocksdb_block_based_options_set_cache_index_and_filter_blocks(table, 1);
    rocksdb_options_set_block_based_table_factory(options, table);
    rocksdb_cache_destroy(cache); /* the table keeps a reference */
    rocksdb_block_based_options_destroy(table);
    return options;
}

static enum alx_code open_db(struct index *index, struct alx_error *err)
{
    char *text = NULL;

    index->db = rocksdb_open(index->options, index->path, &text);
    if (index->db == NULL) {
        return alx_from_rocksdb(err, text, "%s", index->path);
    }
    alx_remove_partial_options(index->path);
    return ALX_OK;
}

static void close_db(struct index *index)
{
    if (index->db != NULL) {
        rocksdb_close(index->db);
        index->db = NULL;
    }
}

static enum alx_code clear_db(struct index *index, struct alx_error *err)
{
    enum alx_code code;

    close_db(index);
    code = tier_remove_tree(index->path, err);
    return code == ALX_OK ? open_db(index, err) : code;
}

/* Rebuild the database from the remaining tables and logs. */
static enum alx_code repair_db(struct index *index, struct alx_error *err)
{
    char *text = NULL;

    rocksdb_repair_db(index->options, index->path, &text);
    return text == NULL ? open_db(index, err) : alx_from_rocksdb(err, text, "%s", index->path);
}

static enum alx_code open_or_clear(struct index *index, struct alx_error *err)
{
    enum alx_code code = open_db(index, err);

    if (code == ALX_DATA_LOSS) {
        LOG_WARN("event=index_unreadable path=%s error=\"%s\" action=repair", index->path,
                 log_text(err->message));
        code = repair_db(index, err);
    }
    if (code == ALX_DATA_LOSS) {
        LOG_WARN("event=index_beyond_repair path=%s error=\"%s\" action=begin_empty", index->path,
                 log_text(err->message));
        code = clear_db(index, err);
    }
    return code == ALX_OK ? code : alx_wrap(err, "opening the index");
}

void index_lock(struct index *index)
{
    (void)pthread_mutex_lock(&index->lock); /* fails only on misuse */
}

bool index_trylock(struct index *index)
{
    return pthread_mutex_trylock(&index->lock) == 0;
}

void index_unlock(struct index *index)
{
    (void)pthread_mutex_unlock(&index->lock);
}

enum alx_code index_reopen(struct index *index, struct alx_error *err)
{
    return index->db == NULL ? open_or_clear(index, err) : ALX_OK;
}

enum alx_code index_replace(struct index *index, struct index *by, struct alx_error *err)
{
    enum alx_code code = ALX_OK;

    close_db(by);
    close_db(index);
    if (renameat2(AT_FDCWD, by->path, AT_FDCWD, index->path, RENAME_EXCHANGE) != 0) {
        code = alx_from_errno(err, errno, "renaming %s to %s", by->path, index->path);
    }
    return code == ALX_OK ? open_db(index, err) : code;
}

enum alx_code index_open(const char *path, struct index **out_index, struct alx_error *err)
{
    struct index *index = calloc(1, sizeof(*index) + strlen(path) + 1);
    enum alx_code code;

    if (index == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "index %s: out of memory", path);
    }
    memcpy(index->path, path, strlen(path) + 1);
    (void)pthread_mutex_init(&index->lock, NULL); /* cannot fail with default attributes */
    index->options = make_options();
    index->read_options = rocksdb_readoptions_create();
    rocksdb_readoptions_set_fill_cache(index->read_options, 0);
    index->write_options = rocksdb_writeoptions_create();
    code = open_or_clear(index, err);
    if (code != ALX_OK) {
        index_close(index);
        return code;
    }
    *out_index = index;
    return ALX_OK;
}

void index_close(struct index *index)
{
    if (index == NULL) {
        return;
    }
    close_db(index);
    rocksdb_readoptions_destroy(index->read_options);
    rocksdb_writeoptions_destroy(index->write_options);
    rocksdb_options_destroy(index->options);
    (void)pthread_mutex_destroy(&index->lock);
    free(index);
}

/* struct index_batch is never defined; it is an opaque alias of RocksDB's batch. */
static rocksdb_writebatch_t *to_writebatch(struct index_batch *batch)
{
    return (rocksdb_writebatch_t *)batch;
}

struct index_batch *index_batch_new(void)
{
    return (struct index_batch *)rocksdb_writebatch_create();
}

void index_batch_free(struct index_batch *batch)
{
    if (batch != NULL) {
        rocksdb_writebatch_destroy(to_writebatch(batch));
    }
}

void index_batch_put(struct index_batch *batch, uint64_t file_id, const void *data, size_t bytes)
{
    uint64_t key = htobe64(file_id);

    rocksdb_writebatch_put(to_writebatch(batch), (const char *)&key, sizeof(key), data, bytes);
}

void index_batch_delete(struct index_batch *batch, uint64_t file_id)
{
    uint64_t key = htobe64(file_id);

    rocksdb_writebatch_delete(to_writebatch(batch), (const char *)&key, sizeof(key));
}

/* Close the database after a failed write, because RocksDB asserts on any further log write or
 * sync. Reopening recovers the earlier writes from the log. */
static enum alx_code after_write(struct index *index, char *text, struct alx_error *err)
{
    enum alx_code code = ALX_OK;

    if (text != NULL) {
        code = alx_from_rocksdb(err, text, "writing the index");
        close_db(index);
    }
    return code;
}

static enum alx_code fail_closed(const struct index *index, struct alx_error *err)
{
    return alx_fail(err, ALX_RESOURCE_EXHAUSTED,
                    "%s is closed after a failed write, waiting for space", index->path);
}

enum alx_code index_write(struct index *index, struct index_batch *batch, struct alx_error *err)
{
    char *text = NULL;
    enum alx_code code;

    if (index->db == NULL) {
        return fail_closed(index, err);
    }
    rocksdb_write(index->db, index->write_options, to_writebatch(batch), &text);
    code = after_write(index, text, err);
    if (code == ALX_OK) {
        rocksdb_writebatch_clear(to_writebatch(batch));
        index->written++;
    }
    return code;
}

enum alx_code index_sync(struct index *index, struct alx_error *err)
{
    uint64_t wanted = atomic_load(&index->written);
    char *text = NULL;
    enum alx_code code = ALX_OK;

    index_lock(index);
    if (index->db == NULL) {
        code = fail_closed(index, err);
    } else if (index->synced < wanted) { /* otherwise an earlier sync covered our writes */
        rocksdb_flush_wal(index->db, 1, &text);
        code = after_write(index, text, err);
    }
    if (code == ALX_OK) {
        index->synced = index->written;
    }
    index_unlock(index);
    return code;
}

enum alx_code index_find(struct index *index, uint64_t file_id, index_visit_fn visit, void *context,
                         struct alx_error *err)
{
    uint64_t key = htobe64(file_id);
    char *text = NULL;
    size_t bytes;
    char *value =
        rocksdb_get(index->db, index->read_options, (const char *)&key, sizeof(key), &bytes, &text);

    if (text != NULL) {
        return alx_from_rocksdb(err, text, "reading the index");
    }
    if (value == NULL) {
        return alx_fail(err, ALX_NOT_FOUND, "the index does not list file %" PRIu64, file_id);
    }
    visit(context, file_id, (const uint8_t *)value, bytes);
    rocksdb_free(value);
    return ALX_OK;
}

enum alx_code index_for_each(struct index *index, index_visit_fn visit, void *context,
                             struct alx_error *err)
{
    rocksdb_iterator_t *at = rocksdb_create_iterator(index->db, index->read_options);
    char *text = NULL;

    for (rocksdb_iter_seek_to_first(at); rocksdb_iter_valid(at); rocksdb_iter_next(at)) {
        size_t key_bytes, bytes;
        const char *key = rocksdb_iter_key(at, &key_bytes);
        const char *value = rocksdb_iter_value(at, &bytes);
        uint64_t file_id;

        if (key_bytes == sizeof(file_id)) {
            memcpy(&file_id, key, sizeof(file_id));
            visit(context, be64toh(file_id), (const uint8_t *)value, bytes);
        }
    }
    rocksdb_iter_get_error(at, &text);
    rocksdb_iter_destroy(at);
    return text == NULL ? ALX_OK : alx_from_rocksdb(err, text, "reading the index");
}
