/* Orphaned staging files: those being written when the worker or its host stopped. They have their
 * own folder and are named "<id>.<version>.<note>". Synced data survives, as in any local file. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/log.h"
#include "worker/store/store_internal.h"

/* Parse a file name. Return false if it is not that of a staging file. */
static bool parse_name(const char *name, uint64_t *out_id, uint64_t *out_version,
                       char out_note[STAGING_NOTE_BYTES])
{
    char canonical[NAME_MAX + 1];

    if (sscanf(name, "%" SCNu64 ".%" SCNu64 ".%127[0-9A-Za-z.]", out_id, out_version, out_note) !=
        3) {
        return false;
    }
    (void)snprintf(canonical, sizeof(canonical), "%" PRIu64 ".%" PRIu64 ".%s", *out_id,
                   *out_version, out_note);
    return strcmp(canonical, name) == 0 && id_is_file(*out_id);
}

static enum alx_code load_orphan(struct store *store, struct tier_dir *dir, int folder_fd,
                                 const char *name, uint64_t id, struct alx_error *err)
{
    struct staging_file *staging_file = calloc(1, sizeof(*staging_file));
    struct stat status;

    if (staging_file == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    if (fstatat(folder_fd, name, &status, AT_SYMLINK_NOFOLLOW) != 0) {
        free(staging_file);
        return alx_from_errno(err, errno, "%s/%s", dir->left, name);
    }
    staging_file->store = store;
    staging_file->id = id;
    staging_file->dir = dir;
    staging_file->since_ms = clock_mono_ms(store->clock);
    staging_file->fd = -1;
    (void)snprintf(staging_file->path, sizeof(staging_file->path), "%.*s/%s",
                   PATH_MAX - NAME_MAX - 2, dir->left, name);
    staging_file->reserved_bytes = (uint64_t)status.st_blocks * 512;
    dir->used_bytes += staging_file->reserved_bytes;
    list_push_back(&store->left, &staging_file->orphan_link);
    return ALX_OK;
}

static uint64_t version_of(const struct staging_file *staging_file)
{
    char note[STAGING_NOTE_BYTES];
    uint64_t id, version = 0;

    (void)!parse_name(strrchr(staging_file->path, '/') + 1, &id, &version, note);
    return version;
}

static void delete_orphan(struct staging_file *staging_file)
{
    (void)unlink(staging_file->path); /* on failure the next startup finds it again */
    staging_file->dir->used_bytes -= staging_file->reserved_bytes;
    list_remove(&staging_file->orphan_link);
    free(staging_file);
}

/* Keep only the newest file of each id. A writer that outlives a worker may restart its file, so a
 * second crash leaves two. */
static enum alx_code keep_newest(struct store *store, struct alx_error *err)
{
    struct map newest = {0};
    enum alx_code code = ALX_OK;

    list_for_each_safe (at, &store->left) {
        struct staging_file *found = container_of(at, struct staging_file, orphan_link);
        struct staging_file *other = map_get(&newest, found->id);

        if (other != NULL && version_of(other) > version_of(found)) {
            delete_orphan(found);
            continue;
        }
        if (!map_put(&newest, found->id, found)) {
            code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
            break;
        }
        if (other != NULL) {
            delete_orphan(other);
        }
    }
    map_deinit(&newest);
    return code;
}

enum alx_code orphans_load(struct store *store, struct tier_dir *dir, struct alx_error *err)
{
    DIR *folder = opendir(dir->left);
    unsigned count = 0;
    enum alx_code code = ALX_OK;

    if (folder == NULL) {
        return alx_from_errno(err, errno, "opening %s", dir->left);
    }
    for (struct dirent *entry = readdir(folder); code == ALX_OK && entry != NULL;
         entry = readdir(folder)) {
        char note[STAGING_NOTE_BYTES];
        uint64_t id, version;

        if (parse_name(entry->d_name, &id, &version, note)) {
            if (store->last_version < version) {
                store->last_version = version;
            }
            code = load_orphan(store, dir, dirfd(folder), entry->d_name, id, err);
            count++;
        } else if (entry->d_type == DT_REG) {
            (void)unlinkat(dirfd(folder), entry->d_name, 0); /* a stray file; failure is harmless */
        }
    }
    (void)closedir(folder); /* read-only */
    if (count > 0) {
        LOG_INFO("event=unfinished_files_found dir=%s files=%u", dir->root, count);
    }
    return code == ALX_OK ? keep_newest(store, err) : code;
}

/* Return true if the file is in the folder for recoverable files. */
static bool has_note(const struct staging_file *staging_file)
{
    const char *left = staging_file->dir == NULL ? "" : staging_file->dir->left;

    return left[0] != '\0' && strncmp(staging_file->path, left, strlen(left)) == 0;
}

bool staging_get_note(const struct staging_file *staging_file, char out_note[STAGING_NOTE_BYTES])
{
    uint64_t id, version;

    return has_note(staging_file) &&
           parse_name(strrchr(staging_file->path, '/') + 1, &id, &version, out_note);
}

void staging_leave(struct staging_file *staging_file)
{
    if (staging_file != NULL && has_note(staging_file)) {
        staging_file->path[0] = '\0';
    }
    staging_abort(staging_file);
}

enum alx_code staging_keep(struct staging_file *staging_file, const char *note,
                           struct alx_error *err)
{
    char path[sizeof(staging_file->path)];

    (void)snprintf(path, sizeof(path), "%.*s/%" PRIu64 ".%" PRIu64 ".%s",
                   PATH_MAX - 48 - (int)STAGING_NOTE_BYTES, staging_file->dir->left,
                   staging_file->id, ++staging_file->store->last_version, note);
    if (rename(staging_file->path, path) != 0) {
        return alx_from_errno(err, errno, "keeping %s", staging_file->path);
    }
    memcpy(staging_file->path, path, sizeof(path));
    /* The rename changed the inode, so this also syncs the new name. */
    return fsync(staging_file->fd) == 0 ? ALX_OK : alx_from_errno(err, errno, "syncing %s", path);
}

static struct staging_file *take_orphan(struct store *store, uint64_t id)
{
    struct staging_file *found = NULL;

    store_lock(store);
    list_for_each (at, &store->left) {
        struct staging_file *staging_file = container_of(at, struct staging_file, orphan_link);

        if (id == 0 || staging_file->id == id) {
            found = staging_file;
            list_remove(&found->orphan_link);
            break;
        }
    }
    store_unlock(store);
    return found;
}

struct staging_file *store_take_orphan(struct store *store, uint64_t *out_id,
                                       char out_note[STAGING_NOTE_BYTES])
{
    struct staging_file *staging_file = take_orphan(store, 0);
    uint64_t version;

    if (staging_file != NULL) {
        (void)!parse_name(strrchr(staging_file->path, '/') + 1, out_id, &version, out_note);
    }
    return staging_file;
}

struct staging_file *store_take_orphan_by_id(struct store *store, uint64_t id,
                                             char out_note[STAGING_NOTE_BYTES])
{
    struct staging_file *staging_file = take_orphan(store, id);
    uint64_t version;

    if (staging_file != NULL) {
        (void)!parse_name(strrchr(staging_file->path, '/') + 1, &id, &version, out_note);
    }
    return staging_file;
}

void store_put_orphan(struct staging_file *staging_file)
{
    struct store *store = staging_file->store;

    if (!has_note(staging_file)) {
        staging_abort(staging_file);
        return;
    }
    staging_set_fd(staging_file, -1);
    store_lock(store);
    if (map_get(&store->writing, staging_file->id) == staging_file) {
        (void)map_remove(&store->writing, staging_file->id);
    }
    list_push_back(&store->left, &staging_file->orphan_link);
    store_unlock(store);
}

enum alx_code staging_resume(struct staging_file *staging_file, struct alx_error *err)
{
    struct store *store = staging_file->store;
    enum alx_code code = staging_open(staging_file, err);
    const struct staging_file *other;

    if (code != ALX_OK) {
        return code;
    }
    store_lock(store);
    other = map_get(&store->writing, staging_file->id);
    if (other != NULL && other != staging_file) {
        code = alx_fail(err, ALX_ALREADY_EXISTS, "%" PRIu64 " is being written", staging_file->id);
    } else if (other == NULL && !map_put(&store->writing, staging_file->id, staging_file)) {
        code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "staging file: out of memory");
    }
    store_unlock(store);
    return code;
}

enum alx_code staging_open(struct staging_file *staging_file, struct alx_error *err)
{
    int fd;

    if (staging_file->fd >= 0) {
        return ALX_OK;
    }
    fd = open(staging_file->path, O_RDWR | O_CLOEXEC);
    if (fd < 0) {
        return alx_from_errno(err, errno, "opening %s", staging_file->path);
    }
    staging_set_fd(staging_file, fd);
    return ALX_OK;
}

/* The kernel grants a write lease (F_SETLEASE) only if no other open file refers to the inode. Our
 * open file is shared with the client, so reopen it first. A concurrent open would send us a signal
 * that is fatal by default, hence F_SETSIG. */
bool staging_is_held(struct staging_file *staging_file, bool unsure)
{
    struct alx_error ignored; /* a later read reports the same error */
    char path[64];
    bool held;
    int fd;

    if (staging_open(staging_file, &ignored) != ALX_OK) {
        return unsure;
    }
    (void)snprintf(path, sizeof(path), "/proc/self/fd/%d", staging_file->fd);
    fd = open(path, O_RDWR | O_CLOEXEC);
    if (fd < 0) {
        return unsure;
    }
    staging_set_fd(staging_file, fd);
    store_lock(staging_file->store); /* for staging_open_incomplete() */
    held = fcntl(fd, F_SETSIG, SIGURG) != 0 || fcntl(fd, F_SETLEASE, F_WRLCK) != 0;
    held = held && (unsure || errno == EAGAIN || errno == EBUSY);
    (void)fcntl(fd, F_SETLEASE, F_UNLCK); /* fails if there is no lease */
    store_unlock(staging_file->store);
    return held;
}

void orphans_free(struct store *store)
{
    struct list_node *node;

    while ((node = list_pop_front(&store->left)) != NULL) {
        free(container_of(node, struct staging_file, orphan_link));
    }
}
