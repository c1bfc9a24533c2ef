/* Warm restart. Files that are both indexed and on disk are adopted with unverified pages. Other
 * files in the data folders are removed, except possible only copies (MODE_UNPERSISTED) whose
 * record was lost. Those are set aside. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/log.h"
#include "worker/store/index.h"
#include "worker/store/store_internal.h"

struct load {
    struct store *store;
    struct tier_dir *dir;
    unsigned dir_index;
    struct map waiting; /* file id -> file_entry: indexed, not yet seen on disk */
    struct buf storage;
    bool damaged; /* the index could not be read completely */
    uint64_t adopted, adopted_bytes, broken, removed, set_aside;
};

/* Build a file from a record without charging the quota. Return NULL if the record is unusable. */
static struct cache_file *file_of_record(struct load *load, uint64_t file_id,
                                         const struct record *record)
{
    struct cache_file *file = NULL;
    uint64_t used = 0;

    if (!id_is_file(file_id) || id_container(file_id) > ID_CONTAINER_MAX ||
        record->page_bytes > STORE_PAGE_BYTES_MAX ||
        record->block_size_bytes % record->page_bytes != 0) {
        return NULL;
    }
    file = file_new_as(load->store, file_id, record->version, record->block_size_bytes,
                       record->page_bytes);
    if (file == NULL) {
        return NULL;
    }
    if (!file_set_length_locked(file, record->length_bytes)) {
        file_free(file);
        return NULL;
    }
    file->length_exact = record->length_exact;
    file->undivided = record->undivided;
    file->doubled = record->doubled;
    file->identity = record->identity;
    file->unpunched = true;
    file->writer_open = record->length_exact; /* otherwise it may be written block by block */
    file->on_disk = true;
    file->surplus = record->length_exact;
    for (uint32_t page = 0; page < record->page_count; page++) {
        if (bit_get(record->present, page)) {
            bit_set(file->present, page);
            file->crcs[page] = record->crcs[page];
            file->pages_present++;
            file->extents[page / file->extent_pages].node.bytes += page_length_locked(file, page);
            used += page_length_locked(file, page);
        }
    }
    file->used_bytes = used;
    if (file->pages_present == 0) {
        file_free(file);
        return NULL;
    }
    return file;
}

static void visit_record(void *context, uint64_t file_id, const uint8_t *data, size_t bytes)
{
    struct load *load = context;
    struct alx_error err = {0};
    struct record record;
    struct cache_file *file = NULL;
    struct file_entry *entry;

    if (record_decode(data, bytes, &load->storage, &record, &err) == ALX_OK) {
        file = file_of_record(load, file_id, &record);
    }
    entry = file == NULL ? NULL : file_pack(file);
    if (entry == NULL) {
        load->broken++;
    } else if (!map_put(&load->waiting, file_id, entry)) {
        entry_free(entry);
        entry = NULL;
    }
    if (entry == NULL) {
        /* If this fails, the next startup drops the record. */
        (void)!map_put(&load->store->deleted[load->dir_index], file_id, load->store);
    }
}

static bool has_pages_of(const struct cache_file *file, const struct cache_file *other)
{
    if (file->pages_present == file->page_count && file->length_bytes >= other->length_bytes) {
        return true;
    }
    if (file->page_bytes != other->page_bytes || file->page_count < other->page_count) {
        return false;
    }
    for (uint32_t page = 0; page < other->page_count; page++) {
        if (bit_get(other->present, page) && !bit_get(file->present, page)) {
            return false;
        }
    }
    return true;
}

/* Return true if @other can be dropped in favor of @file without losing data. */
static bool supersedes(const struct cache_file *file, const struct cache_file *other)
{
    return file->identity.known || other->identity.known || has_pages_of(file, other);
}

/* Choose between two copies of a file. Duplicates result from a crash during a move, or from a
 * temporary directory failure, during which blocks may have been written to only one copy. */
static bool is_better(const struct cache_file *file, const struct cache_file *than)
{
    if (supersedes(file, than) != supersedes(than, file)) {
        return supersedes(file, than);
    }
    return supersedes(file, than) && file->version != than->version
               ? file->version > than->version
               : file->pages_present > than->pages_present;
}

enum adopt_result { ADOPTED, SUPERSEDED, NOT_ADOPTED };

/* Add a file to the table. No lock is needed, since the threads have not started. The master later
 * reports which written files have been persisted. */
static enum adopt_result adopt_file(struct load *load, struct cache_file *file)
{
    struct store *store = load->store;
    struct cache_file *other = file_find_locked(store, file->file_id);

    if (other != NULL && !is_better(file, other)) {
        return supersedes(other, file) ? SUPERSEDED : NOT_ADOPTED;
    }
    if (other != NULL && supersedes(file, other)) {
        file_remove_locked(other);
    } else if (other != NULL) {
        file_detach_locked(other, true);
    }
    if (!file_insert_locked(file)) {
        return NOT_ADOPTED;
    }
    if (store->last_version < file->version) {
        store->last_version = file->version;
    }
    file->dir = load->dir;
    load->dir->used_bytes += file->used_bytes;
    if (file->identity.known) {
        file_rank_locked(file);
    } else {
        file_set_unpersisted_locked(file, true);
    }
    if (load->damaged) {
        mark_dirty_locked(file);
    }
    file_queue_compact_locked(file);
    load->adopted++;
    load->adopted_bytes += file->used_bytes;
    return ADOPTED;
}

/* Return the indexed file with this id and version that has not been seen yet, or NULL. */
static struct cache_file *find_listed(struct load *load, uint64_t file_id, uint64_t version)
{
    struct file_entry *entry = map_get(&load->waiting, file_id);
    struct alx_error ignored; /* the damage was logged */
    struct cache_file *file;

    if (entry == NULL && load->damaged) {
        (void)!index_find(load->dir->index, file_id, visit_record, load, &ignored);
        entry = map_get(&load->waiting, file_id);
    }
    file = entry == NULL ? NULL : file_unpack(load->store, entry);
    if (file != NULL && file->version != version) {
        (void)!map_put(&load->waiting, file_id,
                       &file->entry); /* replaces an entry, so it cannot fail */
        return NULL;
    }
    if (file != NULL) {
        (void)map_remove(&load->waiting, file_id);
    }
    return file;
}

/* Return true if the file is marked unpersisted and has no other link (store_append.c). */
static bool is_only_copy(const struct stat *status)
{
    return (status->st_mode & S_ISVTX) != 0 && status->st_nlink == 1;
}

static void load_file(struct load *load, int bucket_fd, const char *name)
{
    uint64_t file_id = 0, version = 0;
    struct cache_file *file = NULL;
    enum adopt_result adopt_result = NOT_ADOPTED;
    char canonical[48];
    struct stat status;

    (void)sscanf(name, "%" SCNu64 ".%" SCNu64, &file_id, &version);
    (void)snprintf(canonical, sizeof(canonical), "%" PRIu64 ".%" PRIu64, file_id, version);
    if (strcmp(canonical, name) == 0) {
        file = find_listed(load, file_id, version);
    }
    if (file != NULL && file->undivided && fstatat(bucket_fd, name, &status, 0) == 0) {
        file->used_bytes = (uint64_t)status.st_blocks * 512;
    }
    if (file != NULL) {
        adopt_result = adopt_file(load, file);
    }
    if (adopt_result == ADOPTED) {
        return;
    }
    if (file != NULL) {
        (void)!map_put(&load->store->deleted[load->dir_index], file_id, load->store);
        file_free(file);
    }
    if (adopt_result == NOT_ADOPTED &&
        fstatat(bucket_fd, name, &status, AT_SYMLINK_NOFOLLOW) == 0 && is_only_copy(&status)) {
        load->set_aside += set_aside(bucket_fd, name);
        return;
    }
    load->removed++;
    if (unlinkat(bucket_fd, name, 0) != 0) {
        LOG_WARN("event=unknown_file_not_removed dir=%s name=\"%s\" error=\"%s\"", load->dir->data,
                 log_text(name), strerrordesc_np(errno));
    }
}

/* Remove a stray directory that could collide with a cache file. */
static enum alx_code remove_folder(const char *bucket, const char *name, struct alx_error *err)
{
    char path[PATH_MAX];
    enum alx_code code;

    if (snprintf(path, sizeof(path), "%s/%s", bucket, name) >= (int)sizeof(path)) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "%s/%s: the path is too long", bucket, name);
    }
    code = tier_remove_tree(path, err);
    return code != ALX_OK || rmdir(path) == 0 ? code
                                              : alx_from_errno(err, errno, "removing %s", path);
}

static enum alx_code walk_bucket(struct load *load, unsigned bucket, struct alx_error *err)
{
    char path[PATH_MAX];
    enum alx_code code = ALX_OK;
    DIR *dir;

    (void)snprintf(path, sizeof(path), "%.*s/%02x", PATH_MAX - 8, load->dir->data, bucket);
    dir = opendir(path);
    if (dir == NULL) {
        return alx_from_errno(err, errno, "opening %s", path);
    }
    for (struct dirent *entry = readdir(dir); entry != NULL; entry = readdir(dir)) {
        if (entry->d_type == DT_DIR && entry->d_name[0] != '.') {
            code = remove_folder(path, entry->d_name, err);
            if (code != ALX_OK) {
                break;
            }
            load->removed++;
        } else if (entry->d_name[0] != '.') {
            load_file(load, dirfd(dir), entry->d_name);
        }
    }
    (void)closedir(dir); /* read-only */
    return code;
}

/* Load the index. If part of it is damaged, the remaining files are later looked up one by one. */
static enum alx_code read_index(struct load *load, struct alx_error *err)
{
    enum alx_code code = index_for_each(load->dir->index, visit_record, load, err);

    if (code == ALX_DATA_LOSS) {
        LOG_WARN("event=index_damaged dir=%s error=\"%s\" action=keep_readable_records",
                 load->dir->root, log_text(err->message));
        load->damaged = true;
        code = ALX_OK;
    }
    return code;
}

/* Write all adopted files to a new index. It is built in the temporary folder, which every startup
 * empties. */
static enum alx_code rebuild_index(struct load *load, struct alx_error *err)
{
    struct index *old = load->dir->index, *new = NULL;
    char path[PATH_MAX];
    enum alx_code code;

    (void)snprintf(path, sizeof(path), "%.*s/index", PATH_MAX - 16, load->dir->temp);
    code = index_open(path, &new, err);
    if (code != ALX_OK) {
        return code;
    }
    load->dir->index = new;
    store_write_dir_index(load->store, load->dir_index);
    load->dir->index = old;
    code = load->dir->index_failed ? alx_fail(err, ALX_UNAVAILABLE, "%s: a write failed", path)
                                   : index_sync(new, err);
    if (code == ALX_OK) {
        code = index_replace(old, new, err);
    }
    index_close(new);
    return code == ALX_OK ? tier_remove_tree(load->dir->temp, err) : code;
}

static void log_set_aside(const struct load *load)
{
    if (load->set_aside > 0) {
        LOG_ERROR(
            "event=files_set_aside dir=%s files=%" PRIu64
            " reason=\"their records are lost\" hint=\"look in %s/*/.<file id>.* for what was "
            "not persisted, then delete them\"",
            load->dir->root, load->set_aside, load->dir->data);
    }
}

static void repair_damage(struct load *load)
{
    struct alx_error err = {0};

    if (rebuild_index(load, &err) != ALX_OK) {
        LOG_WARN("event=index_rebuild_failed dir=%s error=\"%s\" action=keep_damaged_index",
                 load->dir->root, log_text(err.message));
        load->dir->index_failed = true;
    }
}

/* Drop persisted files if the quota was lowered or the disk is full. Unpersisted files stay, and
 * new data waits for space. */
static void fit_quota(struct load *load)
{
    struct policy *policy = load->store->policies[load->dir->position];
    struct tier_dir *dir = load->dir;
    struct extent *extent;
    uint64_t dropped = 0;

    while (dir->used_bytes - dir->leaving_bytes > dir->limit_bytes &&
           (extent = extent_expand_locked(load->store, policy_coldest(policy))) != NULL) {
        file_detach_locked(extent->file, true);
        dropped++;
    }
    if (dropped > 0) {
        LOG_INFO("event=quota_reduced dir=%s quota=%" PRIu64 " files_dropped=%" PRIu64
                 " reason=\"the under file system has them\"",
                 dir->root, dir->quota_bytes, dropped);
    }
    if (dir->used_bytes - dir->leaving_bytes > dir->limit_bytes) {
        LOG_WARN("event=over_quota dir=%s quota=%" PRIu64 " limit=%" PRIu64 " bytes=%" PRIu64
                 " reason=\"files that may be nowhere else\" action=keep_them",
                 dir->root, dir->quota_bytes, dir->limit_bytes,
                 dir->used_bytes - dir->leaving_bytes);
    }
}

static enum alx_code load_dir(struct store *store, unsigned dir_index, struct alx_error *err)
{
    struct load load = {
        .store = store,
        .dir = store->tiers.dirs[dir_index],
        .dir_index = dir_index,
    };
    size_t cursor = 0;
    struct map_slot slot;
    enum alx_code code;

    code = tier_remove_tree(load.dir->temp, err);
    if (code == ALX_OK) {
        code = tier_remove_tree(load.dir->shared, err);
    }
    if (code == ALX_OK) {
        code = read_index(&load, err);
    }
    for (unsigned bucket = 0; code == ALX_OK && bucket < TIER_BUCKETS; bucket++) {
        code = walk_bucket(&load, bucket, err);
        store_compact_files(store);
    }
    while (map_next(&load.waiting, &cursor, &slot)) {
        (void)!map_put(&store->deleted[dir_index], slot.key, store);
        entry_free(slot.value);
    }
    log_set_aside(&load);
    if (code == ALX_OK && load.damaged) {
        repair_damage(&load);
    }
    map_deinit(&load.waiting);
    buf_deinit(&load.storage);
    if (code == ALX_OK) {
        code = orphans_load(store, load.dir, err);
    }
    if (code == ALX_OK) {
        fit_quota(&load);
        LOG_INFO("event=storage_opened dir=%s tier=%s medium=%s quota=%" PRIu64 " files=%" PRIu64
                 " bytes=%" PRIu64 " removed=%" PRIu64 " broken_records=%" PRIu64,
                 load.dir->root, load.dir->alias, load.dir->medium, load.dir->quota_bytes,
                 load.adopted, load.adopted_bytes, load.removed, load.broken);
    }
    return code;
}

enum alx_code store_load(struct store *store, struct alx_error *err)
{
    enum alx_code code = ALX_OK;

    for (unsigned i = 0; code == ALX_OK && i < store->tiers.dir_count; i++) {
        struct tier_dir *dir = store->tiers.dirs[i];

        if (!dir->lost) {
            code = load_dir(store, i, err);
        }
        if (code != ALX_OK && tiers_can_spare(&store->tiers, dir, code)) {
            dir_lost_locked(store, dir, log_text(err->message));
            code = ALX_OK;
        }
    }
    return code;
}
