#include "master/metastore/metastore_rocks_db.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/rocksdb_error.h"
#include "master/metastore/metastore_record.h"

#define BLOCK_BYTES 8192u
#define METADATA_BLOCK_BYTES 8192u
#define BLOOM_BITS 10
#define NOTES_CACHE_BYTES (1u << 20)
#define OPEN_FILES_MAX 2000
#define READ_MEMORY 1 /* RocksDB's kBlockCacheTier */
#define COMPRESSION_LZ4 rocksdb_lz4_compression
/* Compact files with DELETION_TRIGGER tombstones among DELETION_WINDOW consecutive records.
 * Listings would have to skip them. */
#define DELETION_WINDOW 10000u
#define DELETION_TRIGGER 5000u
/* Never reached: the metastore throttles earlier, while no lock is held. */
#define STALL_NEVER (1 << 20)

static int background_jobs(void)
{
    long cores = sysconf(_SC_NPROCESSORS_ONLN);

    return cores < 8 ? 2 : cores > 32 ? 8 : (int)(cores / 4);
}

static void set_table(rocksdb_options_t *options, const struct rocks_table_options *wanted)
{
    rocksdb_block_based_table_options_t *table = rocksdb_block_based_options_create();
    rocksdb_cache_t *cache = rocksdb_cache_create_lru(wanted->cache_bytes);
    int index = wanted->index >= 0 ? wanted->index
                                   : rocksdb_block_based_table_index_type_two_level_index_search;

    rocksdb_block_based_options_set_block_cache(table, cache);
    rocksdb_cache_destroy(cache); /* the table keeps a reference */
    rocksdb_block_based_options_set_block_size(table, BLOCK_BYTES);
    rocksdb_block_based_options_set_format_version(table, 5);
    rocksdb_block_based_options_set_index_type(table, index);
    rocksdb_block_based_options_set_data_block_index_type(
        table, wanted->data_block_hash
                   ? rocksdb_block_based_table_data_block_index_type_binary_search_and_hash
                   : rocksdb_block_based_table_data_block_index_type_binary_search);
    /* Indexes and filters grow with the namespace, so partition them and put them in the cache. */
    rocksdb_block_based_options_set_cache_index_and_filter_blocks(table, 1);
    rocksdb_block_based_options_set_cache_index_and_filter_blocks_with_high_priority(table, 1);
    rocksdb_block_based_options_set_pin_top_level_index_and_filter(table, 1);
    rocksdb_block_based_options_set_metadata_block_size(table, METADATA_BLOCK_BYTES);
    if (wanted->bloom) {
        rocksdb_block_based_options_set_filter_policy(
            table, rocksdb_filterpolicy_create_bloom_full(BLOOM_BITS)); /* takes ownership */
        rocksdb_block_based_options_set_partition_filters(
            table, index == rocksdb_block_based_table_index_type_two_level_index_search);
    }
    rocksdb_options_set_block_based_table_factory(options, table);
    rocksdb_block_based_options_destroy(table);
}

static rocksdb_options_t *make_options(const struct metastore_rocks_options *wanted,
                                       const struct rocks_table_options *table)
{
    rocksdb_options_t *options = rocksdb_options_create();

    rocksdb_options_set_create_if_missing(options, 1);
    rocksdb_options_set_create_missing_column_families(options, 1);
    rocksdb_options_set_atomic_flush(options, 1);
    rocksdb_options_set_max_background_jobs(options, background_jobs());
    rocksdb_options_set_max_open_files(options, OPEN_FILES_MAX);
    rocksdb_options_set_skip_stats_update_on_db_open(options, 1);
    rocksdb_options_set_keep_log_file_num(options, 2);
    rocksdb_options_set_max_log_file_size(options, 1u << 20);
    alx_silence_rocksdb(options);
    rocksdb_options_set_stats_dump_period_sec(options, 0);
    rocksdb_options_set_stats_persist_period_sec(options, 0);
    rocksdb_options_set_bytes_per_sync(options, 1u << 20);
    rocksdb_options_set_allow_concurrent_memtable_write(options, 0); /* one writer */

    rocksdb_options_set_write_buffer_size(options, wanted->write_buffer_bytes);
    rocksdb_options_set_max_write_buffer_number(options, STALL_NEVER);
    rocksdb_options_set_level0_slowdown_writes_trigger(options, STALL_NEVER);
    rocksdb_options_set_level0_stop_writes_trigger(options, STALL_NEVER);
    rocksdb_options_set_soft_pending_compaction_bytes_limit(options, 0);
    rocksdb_options_set_hard_pending_compaction_bytes_limit(options, 0);
    rocksdb_options_set_level_compaction_dynamic_level_bytes(options, 1);
    rocksdb_options_set_compression(options, COMPRESSION_LZ4);
    rocksdb_options_set_memtable_prefix_bloom_size_ratio(options, 0.05);
    rocksdb_options_set_memtable_whole_key_filtering(options, 1);
    rocksdb_options_add_compact_on_deletion_collector_factory(options, DELETION_WINDOW,
                                                              DELETION_TRIGGER);
    set_table(options, table);
    return options;
}

/* Give compactions a lower CPU priority than requests. */
static void lower_background(void)
{
    rocksdb_env_t *env = rocksdb_create_default_env(); /* process-wide */

    rocksdb_env_lower_thread_pool_cpu_priority(env);
    rocksdb_env_destroy(env);
}

void rocks_db_init(struct rocks_db *db, const struct metastore_rocks_options *options)
{
    const struct rocks_table_options notes = {.cache_bytes = NOTES_CACHE_BYTES, .index = 0};

    *db = (struct rocks_db){
        .options = {make_options(options, &notes), make_options(options, &options->inodes),
                    make_options(options, &options->edges)},
        .get = rocksdb_readoptions_create(),
        .list = rocksdb_readoptions_create(),
        .scan = rocksdb_readoptions_create(),
        .get_memory_only = rocksdb_readoptions_create(),
        .list_memory_only = rocksdb_readoptions_create(),
        .write = rocksdb_writeoptions_create(),
    };
    lower_background();
    rocksdb_options_set_prefix_extractor(
        db->options[TABLE_INODES],
        rocksdb_slicetransform_create_fixed_prefix(CONTAINER_BYTES)); /* takes ownership */
    rocksdb_readoptions_set_prefix_same_as_start(db->list, 1);
    rocksdb_readoptions_set_read_tier(db->get_memory_only, READ_MEMORY);
    rocksdb_readoptions_set_read_tier(db->list_memory_only, READ_MEMORY);
    rocksdb_readoptions_set_prefix_same_as_start(db->list_memory_only, 1);
    rocksdb_readoptions_set_total_order_seek(db->scan, 1);
    rocksdb_readoptions_set_fill_cache(db->scan, 0);
    rocksdb_readoptions_set_readahead_size(db->scan, options->readahead_bytes);
    rocksdb_writeoptions_disable_WAL(db->write, 1);
}

void rocks_db_deinit(struct rocks_db *db)
{
    rocks_db_close(db);
    for (unsigned i = 0; i < TABLES; i++) {
        rocksdb_options_destroy(db->options[i]);
    }
    rocksdb_readoptions_destroy(db->get);
    rocksdb_readoptions_destroy(db->list);
    rocksdb_readoptions_destroy(db->scan);
    rocksdb_readoptions_destroy(db->get_memory_only);
    rocksdb_readoptions_destroy(db->list_memory_only);
    rocksdb_writeoptions_destroy(db->write);
}

enum alx_code rocks_db_open(struct rocks_db *db, const char *folder, bool read_only,
                            struct alx_error *err)
{
    static const char *const names[TABLES] = {"default", "inodes", "edges"};
    const rocksdb_options_t *options[TABLES] = {db->options[0], db->options[1], db->options[2]};
    char *text = NULL;

    if (read_only) {
        db->db = rocksdb_open_for_read_only_column_families(db->options[0], folder, TABLES, names,
                                                            options, db->tables, 0, &text);
    } else {
        db->db = rocksdb_open_column_families(db->options[0], folder, TABLES, names, options,
                                              db->tables, &text);
    }
    if (text == NULL) {
        if (!read_only) {
            alx_remove_partial_options(folder);
        }
        return ALX_OK;
    }
    db->db = NULL;
    if (strstr(text, "LOCK") != NULL) {
        free(text);
        return alx_fail_posix(err, ALX_ALREADY_EXISTS, EBUSY,
                              "another master is running on the metastore in %s: stop it first",
                              folder);
    }
    return alx_from_rocksdb(err, text, "opening the metastore in %s", folder);
}

void rocks_db_close(struct rocks_db *db)
{
    if (db->db == NULL) {
        return;
    }
    for (unsigned i = 0; i < TABLES; i++) {
        rocksdb_column_family_handle_destroy(db->tables[i]);
    }
    rocksdb_close(db->db); /* flushes the write buffers if it can */
    db->db = NULL;
}

enum alx_code metastore_rocks_remove(const char *folder, struct alx_error *err)
{
    rocksdb_options_t *options;
    char *text = NULL;

    if (access(folder, F_OK) != 0) {
        return ALX_OK;
    }
    options = rocksdb_options_create();
    rocksdb_destroy_db(options, folder, &text);
    rocksdb_options_destroy(options);
    return text == NULL ? ALX_OK : alx_from_rocksdb(err, text, "removing %s", folder);
}

uint64_t rocks_db_number(const struct rocks_db *db, unsigned table, const char *property)
{
    uint64_t number = 0;

    if (db->db == NULL ||
        rocksdb_property_int_cf(db->db, db->tables[table], property, &number) != 0) {
        return 0;
    }
    return number;
}
