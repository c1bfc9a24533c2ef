#include "master/metastore/metastore_conf.h"

#include <stdio.h>
#include <string.h>

/* Return RocksDB's number for an index type, or -1. */
static int index_of(const char *name)
{
    static const char *const names[] = {"kBinarySearch", "kHashSearch", "kTwoLevelIndexSearch",
                                        "kBinarySearchWithFirstKey"};

    for (int i = 0; name != NULL && i < (int)(sizeof(names) / sizeof(names[0])); i++) {
        if (strcmp(name, names[i]) == 0) {
            return i;
        }
    }
    return -1;
}

static bool is_hashed(const char *name)
{
    return name != NULL && strcmp(name, "kDataBlockBinaryAndHash") == 0;
}

static enum alx_code read_hot(const struct conf *conf, struct hot_options *out,
                              struct alx_error *err)
{
    int64_t most = conf_int(conf, CONF_ALLUXIO_MASTER_METASTORE_INODE_CACHE_MAX_SIZE);
    int64_t batch = conf_int(conf, CONF_ALLUXIO_MASTER_METASTORE_INODE_CACHE_EVICT_BATCH_SIZE);

    out->high = conf_double(conf, CONF_ALLUXIO_MASTER_METASTORE_INODE_CACHE_HIGH_WATER_MARK_RATIO);
    out->low = conf_double(conf, CONF_ALLUXIO_MASTER_METASTORE_INODE_CACHE_LOW_WATER_MARK_RATIO);
    if (most < 0 || batch < 1 || out->low < 0 || out->low > out->high || out->high > 1) {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "alluxio.master.metastore.inode.cache.*: the size may not be negative, at "
                        "least 1 is evicted at a time, and 0 <= low water mark <= high <= 1");
    }
    out->records_max = (uint64_t)most;
    out->evict_batch = (uint32_t)(batch < UINT32_MAX ? batch : UINT32_MAX);
    return ALX_OK;
}

enum alx_code metastore_conf_read(const struct conf *conf, struct metastore_conf *out,
                                  struct alx_error *err)
{
    struct metastore_rocks_options *rocks = &out->rocks;
    const char *dir = conf_string(conf, CONF_ALLUXIO_MASTER_METASTORE_DIR_INODE);

    out->on_disk = strcmp(conf_string(conf, CONF_ALLUXIO_MASTER_METASTORE_INODE), "ROCKS") == 0;
    metastore_rocks_options_init(rocks);
    if (!out->on_disk) {
        return ALX_OK;
    }
    if (dir == NULL || dir[0] != '/' ||
        snprintf(out->folder, sizeof(out->folder), "%s/namespace", dir) >=
            (int)sizeof(out->folder)) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "%s=%.200s is not an absolute path",
                        CONF_ALLUXIO_MASTER_METASTORE_DIR_INODE, dir == NULL ? "" : dir);
    }
    rocks->folder = out->folder;
    rocks->inodes = (struct rocks_table_options){
        .bloom = conf_bool(conf, CONF_ALLUXIO_MASTER_METASTORE_ROCKS_INODE_BLOOM_FILTER),
        .cache_bytes =
            (uint64_t)conf_int(conf, CONF_ALLUXIO_MASTER_METASTORE_ROCKS_INODE_CACHE_SIZE),
        .data_block_hash =
            is_hashed(conf_string(conf, CONF_ALLUXIO_MASTER_METASTORE_ROCKS_INODE_BLOCK_INDEX)),
        .index = index_of(conf_string(conf, CONF_ALLUXIO_MASTER_METASTORE_ROCKS_INODE_INDEX)),
    };
    rocks->edges = (struct rocks_table_options){
        .bloom = conf_bool(conf, CONF_ALLUXIO_MASTER_METASTORE_ROCKS_EDGE_BLOOM_FILTER),
        .cache_bytes =
            (uint64_t)conf_int(conf, CONF_ALLUXIO_MASTER_METASTORE_ROCKS_EDGE_CACHE_SIZE),
        .data_block_hash =
            is_hashed(conf_string(conf, CONF_ALLUXIO_MASTER_METASTORE_ROCKS_EDGE_BLOCK_INDEX)),
        .index = index_of(conf_string(conf, CONF_ALLUXIO_MASTER_METASTORE_ROCKS_EDGE_INDEX)),
    };
    rocks->readahead_bytes =
        (uint64_t)conf_bytes(conf, CONF_ALLUXIO_MASTER_METASTORE_ITERATOR_READAHEAD_SIZE);
    return read_hot(conf, &rocks->hot, err);
}
