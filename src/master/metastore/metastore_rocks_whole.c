/* Operations on the whole metastore: open, replace, checkpoint and free-space checks.
 *
 * To clear the metastore or adopt a checkpoint, we close it, replace its files and reopen it.
 * close_store() first waits for the readers of frozen views. */
#include <dirent.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/crc32c.h"
#include "common/base/disk_reserve.h"
#include "common/base/io.h"
#include "common/base/rocksdb_error.h"
#include "master/metastore/metastore_rocks_internal.h"

#define SECTION_BYTES_MAX ((size_t)1 << 30) /* sanity limit between two commits */
#define BATCH_BYTES (64u << 10)
#define OPEN_BYTES (512u << 10) /* for RocksDB's new manifest, options and similar files */
#define SPACE_CHECK_MS 500u
#define COMMITS_UNCHECKED 64u
/* Limit on unflushed write buffers. Bounds memory use and journal replay after a crash. */
#define BUFFERS_WAITING_MAX 3u
#define BUFFERS_WAIT_MS 5000u
/* Limit on level-0 files. A read must search each of them. */
#define FILES_WAITING_MAX 24
#define FILES_WAIT_MS 2u

void metastore_rocks_options_init(struct metastore_rocks_options *options)
{
    *options = (struct metastore_rocks_options){
        .hot = {.records_max = 1000000, .high = 0.85, .low = 0.8, .evict_batch = 1000},
        .inodes = {.bloom = true, .cache_bytes = 128u << 20, .index = -1},
        .edges = {.bloom = true, .cache_bytes = 64u << 20, .index = -1},
        .readahead_bytes = 4u << 20,
        .write_buffer_bytes = 16u << 20,
        .free_bytes_min = 256u << 20,
    };
}

/* ---------------------------------------------------------------- opening and closing */

static enum alx_code find_last_container(struct rocks *rocks, struct alx_error *err)
{
    rocksdb_iterator_t *at =
        rocksdb_create_iterator_cf(rocks->db.db, rocks->db.scan, rocks->db.tables[TABLE_EDGES]);
    char *text = NULL;
    size_t bytes;

    rocks->last_container = 0;
    rocksdb_iter_seek_to_last(at);
    if (rocksdb_iter_valid(at)) {
        const char *key = rocksdb_iter_key(at, &bytes);

        rocks->last_container = bytes == CONTAINER_BYTES ? container_read(key) : ID_CONTAINER_MAX;
    }
    rocksdb_iter_get_error(at, &text);
    rocksdb_iter_destroy(at);
    return text == NULL ? ALX_OK
                        : alx_from_rocksdb(err, text, "reading the metastore in %s", rocks->folder);
}

static bool has_free_bytes(const char *folder, uint64_t bytes)
{
    struct statvfs disk;

    return statvfs(folder, &disk) != 0 || /* a write will report the error */
           (uint64_t)disk.f_bavail * disk.f_frsize >= bytes;
}

/* Ensure there is disk space to open the metastore. RocksDB aborts on an assertion otherwise. */
static enum alx_code ensure_open_space(const struct rocks *rocks, struct alx_error *err)
{
    if (rocks->options.read_only || has_free_bytes(rocks->folder, OPEN_BYTES) ||
        (disk_reserve_use(rocks->folder) && has_free_bytes(rocks->folder, OPEN_BYTES))) {
        return ALX_OK;
    }
    return alx_fail_posix(err, ALX_RESOURCE_EXHAUSTED, ENOSPC,
                          "the disk of the metastore (%s) is full: opening it takes %u KiB there",
                          rocks->folder, OPEN_BYTES >> 10);
}

static enum alx_code open_store(struct rocks *rocks, struct alx_error *err)
{
    enum alx_code code = ensure_open_space(rocks, err);

    if (code != ALX_OK) {
        return code;
    }
    pthread_rwlock_wrlock(&rocks->open);
    code = rocks_db_open(&rocks->db, rocks->folder, rocks->options.read_only, err);
    pthread_rwlock_unlock(&rocks->open);
    if (code == ALX_OK && !rocks->options.read_only && !rocks->options.temporary) {
        disk_reserve_keep(rocks->folder);
    }
    if (code == ALX_OK) {
        code = find_last_container(rocks, err);
        if (code != ALX_OK) {
            pthread_rwlock_wrlock(&rocks->open);
            rocks_db_close(&rocks->db);
            pthread_rwlock_unlock(&rocks->open);
        }
    }
    rocks_note_damage(rocks, code);
    return code;
}

/* Close the metastore and drop all cached state. The caller holds @whole. */
static void close_store(struct rocks *rocks)
{
    pthread_mutex_lock(&rocks->views);
    metastore_rocks_thaw(&rocks->base);
    while (rocks->frozen > 0) {
        (void)pthread_cond_wait(&rocks->thawed, &rocks->views);
    }
    metastore_rocks_roll_back(&rocks->base);
    rocksdb_writebatch_clear(rocks->load);
    pthread_rwlock_wrlock(&rocks->open);
    rocks_db_close(&rocks->db);
    pthread_rwlock_unlock(&rocks->open);
    pthread_mutex_unlock(&rocks->views);
}

static void free_memory(struct rocks *rocks)
{
    hot_free(rocks->inodes);
    hot_free(rocks->edges);
    arena_free(rocks->section);
    buf_deinit(&rocks->packed);
    free(rocks->drained);
    free(rocks->folder);
    free(rocks);
}

static void free_frozen(struct rocks *rocks)
{
    struct rocks *live = rocks->live;

    rocksdb_release_snapshot(rocks->db.db, rocks->snapshot);
    rocksdb_readoptions_destroy(rocks->db.get);
    rocksdb_readoptions_destroy(rocks->db.list);
    rocksdb_readoptions_destroy(rocks->db.scan);
    free_memory(rocks);
    pthread_mutex_lock(&live->views);
    live->frozen--;
    pthread_cond_broadcast(&live->thawed);
    pthread_mutex_unlock(&live->views);
}

void rocks_free(struct metastore *store)
{
    struct rocks *rocks = rocks_of(store);

    if (rocks->live != NULL) {
        free_frozen(rocks);
        return;
    }
    pthread_mutex_lock(&rocks->whole); /* a checkpoint may be under way */
    close_store(rocks);
    if (rocks->options.temporary) {
        (void)metastore_rocks_remove(rocks->folder, NULL); /* the next open retries this */
    }
    pthread_mutex_unlock(&rocks->whole);
    rocks_db_deinit(&rocks->db);
    rocksdb_writebatch_wi_destroy(rocks->batch);
    rocksdb_writebatch_destroy(rocks->load);
    (void)pthread_mutex_destroy(&rocks->whole);
    (void)pthread_mutex_destroy(&rocks->views);
    (void)pthread_rwlock_destroy(&rocks->open);
    (void)pthread_cond_destroy(&rocks->thawed);
    free_memory(rocks);
}

/* Allocate everything but the RocksDB objects. Returns NULL if out of memory. */
static struct rocks *rocks_new(const struct metastore_rocks_options *options,
                               const struct hot_options *hot)
{
    struct rocks *rocks = calloc(1, sizeof(*rocks));

    if (rocks == NULL) {
        return NULL;
    }
    rocks->base.ops = &rocks_ops;
    rocks->options = *options;
    rocks->folder = strdup(options->folder);
    rocks->options.folder = rocks->folder;
    rocks->inodes = hot_new(hot);
    rocks->edges = hot_new(hot);
    rocks->section = arena_new(SECTION_BYTES_MAX);
    rocks->drained = calloc(1, sizeof(*rocks->drained));
    if (rocks->folder == NULL || rocks->inodes == NULL || rocks->edges == NULL ||
        rocks->section == NULL || rocks->drained == NULL) {
        free_memory(rocks);
        return NULL;
    }
    return rocks;
}

enum alx_code metastore_rocks_new(const struct metastore_rocks_options *options,
                                  struct metastore **out, struct alx_error *err)
{
    struct rocks *rocks = rocks_new(options, &options->hot);
    enum alx_code code;

    if (rocks == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "no memory for the metastore");
    }
    (void)pthread_mutex_init(&rocks->whole, NULL);
    (void)pthread_mutex_init(&rocks->views, NULL);
    (void)pthread_rwlock_init(&rocks->open, NULL);
    (void)pthread_cond_init(&rocks->thawed, NULL);
    rocks->batch = rocksdb_writebatch_wi_create(BATCH_BYTES, 1);
    rocks->load = rocksdb_writebatch_create();
    rocks_db_init(&rocks->db, options);
    code = options->temporary ? metastore_rocks_remove(rocks->folder, err) : ALX_OK;
    if (code == ALX_OK) {
        code = open_store(rocks, err);
    }
    if (code != ALX_OK) {
        rocks_free(&rocks->base);
        return code;
    }
    *out = &rocks->base;
    return ALX_OK;
}

enum alx_code metastore_rocks_reopen(struct metastore *store, struct alx_error *err)
{
    struct rocks *rocks = rocks_of(store);
    enum alx_code code;

    pthread_mutex_lock(&rocks->whole);
    close_store(rocks);
    code = open_store(rocks, err);
    pthread_mutex_unlock(&rocks->whole);
    return code;
}

bool metastore_rocks_is_damaged(const struct metastore *store)
{
    return atomic_load_explicit(&rocks_of_const(store)->damaged, memory_order_relaxed);
}

static rocksdb_readoptions_t *frozen_reads(const struct rocks *rocks)
{
    rocksdb_readoptions_t *options = rocksdb_readoptions_create();

    rocksdb_readoptions_set_snapshot(options, rocks->snapshot);
    rocksdb_readoptions_set_total_order_seek(options, 1);
    rocksdb_readoptions_set_fill_cache(options, 0);
    rocksdb_readoptions_set_readahead_size(options, rocks->options.readahead_bytes);
    return options;
}

enum alx_code metastore_rocks_freeze(struct metastore *store, struct metastore **out,
                                     struct alx_error *err)
{
    const struct hot_options none = {0};
    struct rocks *live = rocks_of(store);
    struct rocks *rocks;

    rocks = rocks_new(&live->options, &none);
    if (rocks == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "no memory for the metastore");
    }
    pthread_mutex_lock(&live->views); /* not @whole: a checkpoint may copy for minutes */
    if (live->db.db == NULL) {
        pthread_mutex_unlock(&live->views);
        free_memory(rocks);
        return alx_fail(err, ALX_UNAVAILABLE, "the metastore in %s is not open", live->folder);
    }
    live->frozen++;
    atomic_store(&live->thawing, false);
    rocks->live = live;
    rocks->last_container = live->last_container;
    rocks->db = live->db;
    rocks->snapshot = rocksdb_create_snapshot(live->db.db);
    pthread_mutex_unlock(&live->views);
    rocks->db.get = frozen_reads(rocks);
    rocks->db.list = frozen_reads(rocks);
    rocks->db.scan = frozen_reads(rocks);
    *out = &rocks->base;
    return ALX_OK;
}

void metastore_rocks_thaw(struct metastore *store)
{
    atomic_store(&rocks_of(store)->thawing, true);
}

/* ---------------------------------------------------------------- copies */

enum alx_code metastore_rocks_checkpoint(struct metastore *store, const char *path,
                                         struct alx_error *err)
{
    struct rocks *rocks = rocks_of(store);
    rocksdb_checkpoint_t *checkpoint;
    char *text = NULL;

    pthread_mutex_lock(&rocks->whole);
    if (rocks->db.db == NULL) {
        pthread_mutex_unlock(&rocks->whole);
        return alx_fail(err, ALX_UNAVAILABLE, "the metastore is not open");
    }
    checkpoint = rocksdb_checkpoint_object_create(rocks->db.db, &text);
    if (text == NULL) {
        rocksdb_checkpoint_create(checkpoint, path, 0, &text);
        rocksdb_checkpoint_object_destroy(checkpoint);
    }
    pthread_mutex_unlock(&rocks->whole);
    return text == NULL ? ALX_OK : alx_from_rocksdb(err, text, "copying the metastore to %s", path);
}

static enum alx_code copy_file(int from_folder, int to_folder, const char *name,
                               struct alx_error *err)
{
    int from = openat(from_folder, name, O_RDONLY | O_CLOEXEC);
    int to = openat(to_folder, name, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    bool copied = from >= 0 && to >= 0 && io_copy(from, 0, to, 0, SIZE_MAX) >= 0 && fsync(to) == 0;
    enum alx_code code = copied ? ALX_OK : alx_from_errno(err, errno, "copying %s", name);

    if (from >= 0) {
        (void)close(from); /* read-only */
    }
    if (to >= 0) {
        (void)close(to); /* synced */
    }
    return code;
}

static bool is_table(const char *name)
{
    size_t bytes = strlen(name);

    return bytes > 4 && strcmp(name + bytes - 4, ".sst") == 0;
}

static bool belongs_to_store(const char *name)
{
    return is_table(name) || strncmp(name, "MANIFEST-", 9) == 0 ||
           strncmp(name, "OPTIONS-", 8) == 0;
}

/* Link or copy a checkpoint's files. SST files are immutable and can be hard-linked; the others are
 * copied. CURRENT makes the folder a valid database, so it comes last. */
static enum alx_code import_files(DIR *from, int to, struct alx_error *err)
{
    enum alx_code code = ALX_OK;
    const struct dirent *entry;

    while (code == ALX_OK && (entry = readdir(from)) != NULL) {
        if (is_table(entry->d_name) &&
            linkat(dirfd(from), entry->d_name, to, entry->d_name, 0) == 0) {
            continue;
        }
        if (belongs_to_store(entry->d_name)) {
            code = copy_file(dirfd(from), to, entry->d_name, err);
        }
    }
    if (code == ALX_OK) {
        code = copy_file(dirfd(from), to, "CURRENT", err);
    }
    if (code == ALX_OK && fsync(to) != 0) {
        code = alx_from_errno(err, errno, "syncing the metastore's folder");
    }
    return code;
}

static enum alx_code import_folder(const char *from_path, const char *to_path,
                                   struct alx_error *err)
{
    DIR *from = opendir(from_path);
    enum alx_code code;
    int to;

    if (from == NULL) {
        return alx_from_errno(err, errno, "opening %s", from_path);
    }
    if (mkdir(to_path, 0700) != 0 && errno != EEXIST) {
        code = alx_from_errno(err, errno, "creating %s", to_path);
    } else if ((to = open(to_path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)) < 0) {
        code = alx_from_errno(err, errno, "opening %s", to_path);
    } else {
        code = import_files(from, to, err);
        (void)close(to); /* synced */
    }
    (void)closedir(from); /* read-only */
    return code;
}

/* Replace the content with the checkpoint at @path, or with nothing if that is NULL. */
static enum alx_code replace_store(struct rocks *rocks, const char *path, struct alx_error *err)
{
    enum alx_code code;

    pthread_mutex_lock(&rocks->whole);
    close_store(rocks);
    code = metastore_rocks_remove(rocks->folder, err);
    atomic_store(&rocks->damaged, false);
    if (code == ALX_OK && path != NULL) {
        code = import_folder(path, rocks->folder, err);
    }
    if (code == ALX_OK) {
        code = open_store(rocks, err);
    }
    pthread_mutex_unlock(&rocks->whole);
    return code;
}

enum alx_code metastore_rocks_clear(struct metastore *store, struct alx_error *err)
{
    struct rocks *rocks = rocks_of(store);

    if (rocks->options.read_only || rocks->live != NULL) {
        return alx_fail(err, ALX_DATA_LOSS, "%s is not a whole metastore", rocks->folder);
    }
    return replace_store(rocks, NULL, err);
}

enum alx_code metastore_rocks_adopt(struct metastore *store, const char *path,
                                    struct alx_error *err)
{
    enum alx_code code = replace_store(rocks_of(store), path, err);

    return code == ALX_OK ? ALX_OK : alx_wrap(err, "restoring the metastore from %s", path);
}

enum alx_code metastore_rocks_sum(const char *path, uint64_t *out_bytes, uint32_t *out_crc,
                                  struct alx_error *err)
{
    DIR *folder = opendir(path);
    enum alx_code code = ALX_OK;
    const struct dirent *entry;
    uint64_t bytes = 0;
    uint32_t crc = 0;

    if (folder == NULL) {
        return errno == ENOENT ? alx_fail(err, ALX_DATA_LOSS, "%s is missing", path)
                               : alx_from_errno(err, errno, "opening %s", path);
    }
    while (code == ALX_OK && (entry = readdir(folder)) != NULL) {
        struct stat status;

        if (!belongs_to_store(entry->d_name)) {
            continue;
        }
        if (fstatat(dirfd(folder), entry->d_name, &status, 0) != 0) {
            code = alx_from_errno(err, errno, "stat of %s/%s", path, entry->d_name);
        } else {
            uint64_t size = (uint64_t)status.st_size;

            bytes += size;
            /* Use a sum, since directory order is undefined. */
            crc += crc32c(crc32c(0, entry->d_name, strlen(entry->d_name)), &size, sizeof(size));
        }
    }
    (void)closedir(folder); /* read-only */
    if (code == ALX_OK) {
        *out_bytes = bytes;
        *out_crc = crc;
    }
    return code;
}

static enum alx_code verify_table(const struct rocks_db *db, unsigned table,
                                  const _Atomic bool *give_up, const char *path,
                                  struct alx_error *err)
{
    rocksdb_iterator_t *at = rocksdb_create_iterator_cf(db->db, db->scan, db->tables[table]);
    bool go_on = true;
    char *text = NULL;

    for (rocksdb_iter_seek_to_first(at); go_on && rocksdb_iter_valid(at); rocksdb_iter_next(at)) {
        go_on = give_up == NULL || !atomic_load_explicit(give_up, memory_order_relaxed);
    }
    rocksdb_iter_get_error(at, &text);
    rocksdb_iter_destroy(at);
    if (text != NULL) {
        return alx_from_rocksdb(err, text, "reading %s", path);
    }
    return go_on ? ALX_OK
                 : alx_fail(err, ALX_CANCELLED, "reading %s: the master is stopping", path);
}

enum alx_code metastore_rocks_verify(const char *path, const _Atomic bool *give_up,
                                     struct alx_error *err)
{
    struct metastore_rocks_options options;
    struct rocks_db db;
    enum alx_code code;

    metastore_rocks_options_init(&options);
    rocks_db_init(&db, &options);
    code = rocks_db_open(&db, path, true, err);
    for (unsigned i = 0; i < TABLES && code == ALX_OK; i++) {
        code = verify_table(&db, i, give_up, path, err);
    }
    rocks_db_deinit(&db);
    return code;
}

const struct metastore_rocks_options *metastore_rocks_options(const struct metastore *store)
{
    return &rocks_of_const(store)->options;
}

/* ---------------------------------------------------------------- disk space */

bool rocks_has_space(const struct metastore *store)
{
    struct rocks *rocks = (struct rocks *)(uintptr_t)store;
    uint64_t now = clock_mono_ms(clock_real());
    uint64_t checked = atomic_load_explicit(&rocks->space_checked_ms, memory_order_relaxed);

    if (checked == 0 || clock_elapsed(now, checked) >= SPACE_CHECK_MS) {
        atomic_store_explicit(&rocks->space_checked_ms, now, memory_order_relaxed);
        atomic_store_explicit(&rocks->full,
                              !has_free_bytes(rocks->folder, rocks->options.free_bytes_min),
                              memory_order_relaxed);
    }
    return !atomic_load_explicit(&rocks->full, memory_order_relaxed);
}

static unsigned buffers_waiting(const struct rocks *rocks)
{
    uint64_t most = 0;

    for (unsigned i = 0; i < TABLES; i++) {
        uint64_t waiting = rocks_db_number(&rocks->db, i, "rocksdb.num-immutable-mem-table");

        most = waiting > most ? waiting : most;
    }
    return (unsigned)most;
}

static int files_waiting(const struct rocks *rocks)
{
    char *text = rocksdb_property_value_cf(rocks->db.db, rocks->db.tables[TABLE_INODES],
                                           "rocksdb.num-files-at-level0");
    int count = text == NULL ? 0 : atoi(text);

    free(text);
    return count;
}

enum alx_code metastore_rocks_settle(struct metastore *store, struct alx_error *err)
{
    struct rocks *rocks = rocks_of(store);
    unsigned waited_ms = 0;

    if (rocks->db.db == NULL) {
        return alx_fail(err, ALX_UNAVAILABLE, "the metastore in %s is not open", rocks->folder);
    }
    if (++rocks->commits < COMMITS_UNCHECKED) {
        return ALX_OK;
    }
    while (buffers_waiting(rocks) >= BUFFERS_WAITING_MAX) {
        if (waited_ms++ >= BUFFERS_WAIT_MS) {
            return has_free_bytes(rocks->folder, rocks->options.free_bytes_min)
                       ? alx_fail(err, ALX_UNAVAILABLE,
                                  "the disk of the metastore (%s) no longer accepts writes",
                                  rocks->folder)
                       : alx_fail_posix(err, ALX_RESOURCE_EXHAUSTED, ENOSPC,
                                        "the disk of the metastore (%s) is full: free some space",
                                        rocks->folder);
        }
        (void)usleep(1000);
    }
    /* Compaction is behind: throttle writes. */
    if (files_waiting(rocks) > FILES_WAITING_MAX) {
        (void)usleep(FILES_WAIT_MS * 1000);
    } else {
        rocks->commits = 0;
    }
    return ALX_OK;
}

uint64_t rocks_bytes(const struct metastore *store)
{
    const struct rocks *rocks = rocks_of_const(store);
    uint64_t bytes = hot_bytes(rocks->inodes) + hot_bytes(rocks->edges);

    for (unsigned i = 0; i < TABLES; i++) {
        bytes += rocks_db_number(&rocks->db, i, "rocksdb.size-all-mem-tables") +
                 rocks_db_number(&rocks->db, i, "rocksdb.block-cache-usage");
    }
    return bytes;
}
