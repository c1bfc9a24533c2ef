/* Whose files these are. Each storage directory notes the namespace and the cluster of the leading master
 * (D/<data folder>/.cluster).
 *
 * Another namespace gives its files the numbers that others had, and its master has all removed that it does not know.
 * So what only this cache has leaves it then, as a data folder of its own with an index: a worker of the former cluster
 * can go on with that. The rest is in stores, and is dropped.
 *
 * Where the namespace is the same and the cluster another one, the masters were restored from a backup or from one of
 * them. They may lack what was written last. So what is here by then is set aside when they want it removed. */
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

/* What a directory notes. */
struct note {
    int64_t namespace_ms;
    char id[STORE_CLUSTER_ID_BYTES];
};

/* False: it belongs to nobody yet. */
static bool read_note(const char *folder, struct note *out)
{
    char path[PATH_MAX];
    FILE *file;
    bool good;

    (void)snprintf(path, sizeof(path), "%.*s/.cluster", FOLDER_BYTES, folder);
    file = fopen(path, "re");
    good = file != NULL &&
           fscanf(file, "namespace=%" SCNd64 "\ncluster=%63s", &out->namespace_ms, out->id) == 2;
    if (file != NULL) {
        (void)fclose(file); /* only read */
    }
    return good;
}

static enum alx_code write_note(const char *folder, const struct note *note, struct alx_error *err)
{
    char path[PATH_MAX], temporary[PATH_MAX];
    FILE *file;
    bool good;

    (void)snprintf(path, sizeof(path), "%.*s/.cluster", FOLDER_BYTES, folder);
    (void)snprintf(temporary, sizeof(temporary), "%.*s/.cluster.new", FOLDER_BYTES, folder);
    file = fopen(temporary, "we");
    good = file != NULL &&
           fprintf(file, "namespace=%" PRId64 "\ncluster=%s\n", note->namespace_ms, note->id) > 0 &&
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

/* Of those that were here when the master was told what there is; later ones are of its own namespace. */
static void choose_files(struct leaving *leaving, uint64_t last_version)
{
    struct store *store = leaving->store;
    struct file_entry *entry;
    size_t cursor = 0, count = 0;

    store_lock(store);
    leaving->files = calloc(store->files.count + 1, sizeof(struct cache_file *));
    while (leaving->files != NULL && (entry = entry_next_locked(store, &cursor)) != NULL) {
        struct cache_file *file =
            entry_dir(store, entry) == leaving->dir ? file_wake_locked(store, entry) : NULL;

        if (file == NULL && entry_dir(store, entry) == leaving->dir) {
            free(leaving->files); /* as if there had been no memory for that */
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

/* Those that cannot move are set aside where they are. The lock is held for each rename(2), so that the mover does not
 * take the file elsewhere meanwhile. */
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

static void leave(struct store *store, struct tier_dir *dir, const struct note *old,
                  uint64_t last_version)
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
                 write_note(leaving.folder, old, &err) == ALX_OK;
        move_files(&leaving, listed);
        LOG_ERROR("event=other_namespace dir=%s unsaved_files=%zu moved=%zu bytes=%" PRIu64
                  " to=%s error=\"%s\" reason=\"the master has another namespace than the one that "
                  "they are "
                  "of\" mend=\"delete the folder; or start a worker of the former cluster with "
                  "alluxio.worker.data.folder=%s\"",
                  dir->root, leaving.count, leaving.moved, leaving.bytes, leaving.folder,
                  log_text(err.message), leaving.folder + strlen(dir->root) + 1);
    }
    free(leaving.files);
}

/* --- Joining --- */

static void distrust_removals(struct store *store, const struct tier_dir *dir,
                              uint64_t last_version)
{
    store_lock(store);
    list_for_each (at, &store->unpersisted) {
        struct cache_file *file = container_of(at, struct cache_file, unpersisted_link);

        file->restored = file->restored || (file->dir == dir && file->version <= last_version);
    }
    store_unlock(store);
}

static enum alx_code join(struct store *store, struct tier_dir *dir,
                          const struct store_cluster *cluster, struct alx_error *err)
{
    struct note now = {.namespace_ms = cluster->namespace_ms}, old;

    (void)snprintf(now.id, sizeof(now.id), "%s", cluster->id);
    if (read_note(dir->data, &old)) {
        if (old.namespace_ms != now.namespace_ms) {
            leave(store, dir, &old, cluster->last_version);
        } else if (strcmp(old.id, now.id) == 0) {
            return ALX_OK;
        } else {
            distrust_removals(store, dir, cluster->last_version);
        }
    }
    return write_note(dir->data, &now, err);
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
                code = join(store, dir, cluster, err);
            }
            /* On a full disk it is noted the next time: nothing is evicted before the worker has joined. */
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
