/* Cluster identity. Each storage directory records the leader's namespace and cluster id in D/<data
 * folder>/.cluster.
 *
 * A different namespace reuses file ids, and its master removes all blocks that it does not know.
 * Unpersisted files are therefore moved to a separate data folder with its own index, which a
 * worker of the former cluster can use. Persisted files are dropped.
 *
 * The same namespace with a different cluster id means that the masters were restored from a backup
 * or from one master. They may lack the latest writes, so existing unpersisted files are set aside
 * when the master asks to remove them. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/log.h"
#include "worker/store/index.h"
#include "worker/store/store_internal.h"

#define FOLDER_BYTES (PATH_MAX - 64)

/* Contents of the .cluster file. */
struct dir_identity {
    int64_t namespace_ms;
    char id[STORE_CLUSTER_ID_BYTES];
};

/* Return false if the directory has no identity yet. */
static bool read_identity(const char *folder, struct dir_identity *out)
{
    char path[PATH_MAX];
    FILE *file;
    bool good;

    (void)snprintf(path, sizeof(path), "%.*s/.cluster", FOLDER_BYTES, folder);
    file = fopen(path, "re");
    good = file != NULL &&
           fscanf(file, "namespace=%" SCNd64 "\ncluster=%63s", &out->namespace_ms, out->id) == 2;
    if (file != NULL) {
        (void)fclose(file); /* read-only */
    }
    return good;
}

static enum alx_code write_identity(const char *folder, const struct dir_identity *dir_identity,
                                    struct alx_error *err)
{
    char path[PATH_MAX], temporary[PATH_MAX];
    FILE *file;
    bool good;

    (void)snprintf(path, sizeof(path), "%.*s/.cluster", FOLDER_BYTES, folder);
    (void)snprintf(temporary, sizeof(temporary), "%.*s/.cluster.new", FOLDER_BYTES, folder);
    file = fopen(temporary, "we");
    good = file != NULL &&
           fprintf(file, "namespace=%" PRId64 "\ncluster=%s\n", dir_identity->namespace_ms,
                   dir_identity->id) > 0 &&
           fflush(file) == 0 && fsync(fileno(file)) == 0;
    if (file != NULL) {
        good = fclose(file) == 0 && good;
    }
    return good && rename(temporary, path) == 0 ? ALX_OK
                                                : alx_from_errno(err, errno, "writing %s", path);
}

/* --- Leaving --- */

struct leaving {
    struct store *store;
    struct tier_dir *dir;
    char folder[PATH_MAX];
    struct cache_file **files; /* references */
    size_t count, moved;
    uint64_t bytes;
};

static bool make_folders(const struct leaving *leaving)
{
    char path[PATH_MAX];
    bool good = mkdir(leaving->folder, 0700) == 0 || errno == EEXIST;

    for (unsigned bucket = 0; good && bucket < TIER_BUCKETS; bucket++) {
        (void)snprintf(path, sizeof(path), "%.*s/%02x", FOLDER_BYTES, leaving->folder, bucket);
        good = mkdir(path, 0755) == 0 || errno == EEXIST;
    }
    return good;
}

static enum alx_code write_records(const struct leaving *leaving, struct alx_error *err)
{
    struct index_batch *batch = index_batch_new();
    struct index *index = NULL;
    struct buf encoded = {0};
    char path[PATH_MAX];
    enum alx_code code;

    (void)snprintf(path, sizeof(path), "%.*s/.index", FOLDER_BYTES, leaving->folder);
    code = batch != NULL ? index_open(path, &index, err)
                         : alx_fail(err, ALX_RESOURCE_EXHAUSTED, "index: out of memory");
    for (size_t i = 0; code == ALX_OK && i < leaving->count; i++) {
        store_lock(leaving->store);
        buf_clear(&encoded);
        if (file_encode_locked(leaving->files[i], &encoded)) {
            index_batch_put(batch, leaving->files[i]->file_id, encoded.data, encoded.length_bytes);
        }
        store_unlock(leaving->store);
    }
    if (code == ALX_OK) {
        index_lock(index);
        code = index_write(index, batch, err);
        index_unlock(index);
    }
    if (code == ALX_OK) {
        code = index_sync(index, err);
    }
    index_close(index);
    index_batch_free(batch);
    buf_deinit(&encoded);
    return code;
}

/* Select files that existed at the block report. Later ones belong to the new namespace. */
static void choose_files(struct leaving *leaving, uint64_t last_version)
{
    struct store *store = leaving->store;
    struct file_entry *entry;
    size_t cursor = 0, count = 0;

    store_lock(store);
    leaving->files = calloc(store->files.count + 1, sizeof(struct cache_file *));
    while (leaving->files != NULL && (entry = entry_next_locked(store, &cursor)) != NULL) {
        struct cache_file *file =
            entry_dir(store, entry) == leaving->dir ? file_expand_locked(store, entry) : NULL;

        if (file == NULL && entry_dir(store, entry) == leaving->dir) {
            free(leaving->files); /* treat like a failed allocation of the list */
            leaving->files = NULL;
            count = 0;
        } else if (file != NULL && file->version <= last_version) {
            leaving->files[count++] = file;
        }
    }
    for (size_t i = 0; i < count; i++) {
        struct cache_file *file = leaving->files[i];

        if (file->unpersisted && file->pages_present > 0) {
            file->refs++;
            leaving->files[leaving->count++] = file;
        } else {
            file_detach_locked(file, true);
        }
    }
    store_unlock(store);
}

/* Move the files, and set aside those that cannot be moved. Hold the lock across each rename(2) to
 * exclude the mover. */
static void move_files(struct leaving *leaving, bool listed)
{
    char from[PATH_MAX], to[PATH_MAX];

    for (size_t i = 0; i < leaving->count; i++) {
        struct cache_file *file = leaving->files[i];
        bool moved;

        store_lock(leaving->store);
        file_path(file, file->dir, from);
        (void)snprintf(to, sizeof(to), "%.*s%s", FOLDER_BYTES, leaving->folder,
                       from + strlen(leaving->dir->data));
        moved = listed && file->dir == leaving->dir && rename(from, to) == 0;
        leaving->moved += moved;
        leaving->bytes += moved ? file->length_bytes : 0;
        file_detach_locked(file, !moved);
        file_unref_locked(file);
        store_unlock(leaving->store);
    }
}

static void leave_namespace(struct store *store, struct tier_dir *dir,
                            const struct dir_identity *old, uint64_t last_version)
{
    struct leaving leaving = {.store = store, .dir = dir};
    struct alx_error err = {0};
    bool listed = false;

    LOG_INFO("event=cache_dropped dir=%s reason=\"the master has another namespace\"", dir->root);
    (void)snprintf(leaving.folder, sizeof(leaving.folder), "%.*s.%" PRId64, FOLDER_BYTES, dir->data,
                   old->namespace_ms);
    choose_files(&leaving, last_version);
    if (leaving.count > 0) {
        listed = make_folders(&leaving) && write_records(&leaving, &err) == ALX_OK &&
                 write_identity(leaving.folder, old, &err) == ALX_OK;
        move_files(&leaving, listed);
        LOG_ERROR("event=other_namespace dir=%s unpersisted_files=%zu moved=%zu bytes=%" PRIu64
                  " to=%s error=\"%s\" reason=\"the files are not from the master's namespace\" "
                  "hint=\"delete the folder; or start a worker of the former cluster with "
                  "alluxio.worker.data.folder=%s\"",
                  dir->root, leaving.count, leaving.moved, leaving.bytes, leaving.folder,
                  log_text(err.message), leaving.folder + strlen(dir->root) + 1);
    }
    free(leaving.files);
}

/* --- Joining --- */

static void mark_restored(struct store *store, const struct tier_dir *dir, uint64_t last_version)
{
    store_lock(store);
    list_for_each (at, &store->unpersisted) {
        struct cache_file *file = container_of(at, struct cache_file, unpersisted_link);

        file->restored = file->restored || (file->dir == dir && file->version <= last_version);
    }
    store_unlock(store);
}

static enum alx_code join_dir(struct store *store, struct tier_dir *dir,
                              const struct store_cluster *cluster, struct alx_error *err)
{
    struct dir_identity now = {.namespace_ms = cluster->namespace_ms}, old;

    (void)snprintf(now.id, sizeof(now.id), "%s", cluster->id);
    if (read_identity(dir->data, &old)) {
        if (old.namespace_ms != now.namespace_ms) {
            leave_namespace(store, dir, &old, cluster->last_version);
        } else if (strcmp(old.id, now.id) == 0) {
            return ALX_OK;
        } else {
            mark_restored(store, dir, cluster->last_version);
        }
    }
    return write_identity(dir->data, &now, err);
}

enum alx_code store_join(struct store *store, const struct store_cluster *cluster,
                         struct alx_error *err)
{
    enum alx_code code = ALX_OK;
    bool noted = true;

    (void)pthread_mutex_lock(&store->join_lock);
    if (store->namespace_ms != cluster->namespace_ms ||
        strcmp(store->cluster_id, cluster->id) != 0) {
        for (unsigned i = 0; code == ALX_OK && i < store->tiers.dir_count; i++) {
            struct tier_dir *dir = store->tiers.dirs[i];

            if (!store_dir_lost(store, dir)) {
                code = join_dir(store, dir, cluster, err);
            }
            /* On a full disk, retry next time: eviction starts only after the worker has joined. */
            if (code != ALX_OK && dir_failed(store, dir, err->posix, dir->data)) {
                noted = store_dir_lost(store, dir) && noted;
                code = ALX_OK;
            }
        }
        if (code == ALX_OK && noted) {
            store->namespace_ms = cluster->namespace_ms;
            (void)snprintf(store->cluster_id, sizeof(store->cluster_id), "%s", cluster->id);
        }
    }
    (void)pthread_mutex_unlock(&store->join_lock);
    return code;
}

uint64_t store_last_version(const struct store *store)
{
    return atomic_load(&store->last_version);
}
