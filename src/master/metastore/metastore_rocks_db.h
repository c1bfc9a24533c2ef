/* RocksDB configuration of the metastore: three column families flushed atomically, no write-ahead
 * log, and no write stalls inside RocksDB (see metastore_rocks_settle()). */
#ifndef ALX_MASTER_METASTORE_ROCKS_DB_H
#define ALX_MASTER_METASTORE_ROCKS_DB_H

#include <rocksdb/c.h>

#include "common/base/status.h"
#include "master/metastore/metastore_rocks.h"

enum {
    TABLE_NOTES,  /* key of a note -> note */
    TABLE_INODES, /* parent, name -> inode */
    TABLE_EDGES,  /* container -> key in TABLE_INODES */
    TABLES,
};

struct rocks_db {
    rocksdb_t *db; /* NULL: not open */
    rocksdb_column_family_handle_t *tables[TABLES];
    rocksdb_options_t *options[TABLES]; /* the first also holds the database-wide options */
    rocksdb_readoptions_t *get;
    rocksdb_readoptions_t *list; /* for iterators over one parent's children */
    rocksdb_readoptions_t *scan; /* for full scans */
    rocksdb_readoptions_t *get_memory_only, *list_memory_only; /* memory-only variants */
    rocksdb_writeoptions_t *write;
};

/* Set up the options without opening the database. */
void rocks_db_init(struct rocks_db *db, const struct metastore_rocks_options *options);
void rocks_db_deinit(struct rocks_db *db); /* closes it first */

/* Open the database, creating it if needed. Errors as metastore_rocks_new(). */
ALX_MUST_USE enum alx_code rocks_db_open(struct rocks_db *db, const char *folder, bool read_only,
                                         struct alx_error *err);
void rocks_db_close(struct rocks_db *db); /* no-op if not open */

/* Return an integer property of RocksDB, or 0 if unavailable. */
uint64_t rocks_db_number(const struct rocks_db *db, unsigned table, const char *property);

#endif
