/* Files that programs were writing when the worker ended, perhaps with its whole host. They are in a folder of their
 * own, named "<id>.<version>.<note>". What was synced of them is there, as in any local file. */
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

/* False: it is none of ours. */
static bool read_name(const char *name, uint64_t *out_id, uint64_t *out_version,
                      char out_note[PRIVATE_NOTE_BYTES])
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

static enum alx_code load_one(struct store *store, struct tier_dir *dir, int folder_fd,
                              const char *name, uint64_t id, struct alx_error *err)
{
    struct private_file *private_file = calloc(1, sizeof(*private_file));
    struct stat status;

    if (private_file == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    if (fstatat(folder_fd, name, &status, AT_SYMLINK_NOFOLLOW) != 0) {
        free(private_file);
        return alx_from_errno(err, errno, "%s/%s", dir->left, name);
    }
    private_file->store = store;
    private_file->id = id;
    private_file->dir = dir;
    private_file->since_ms = clock_mono_ms(store->clock);
    private_file->fd = -1;
    (void)snprintf(private_file->path, sizeof(private_file->path), "%.*s/%s",
                   PATH_MAX - NAME_MAX - 2, dir->left, name);
    private_file->reserved_bytes = (uint64_t)status.st_blocks * 512;
    dir->used_bytes += private_file->reserved_bytes;
    list_push_back(&store->left, &private_file->left_link);
    return ALX_OK;
}

static uint64_t version_of(const struct private_file *private_file)
{
    char note[PRIVATE_NOTE_BYTES];
    uint64_t id, version = 0;

    (void)!read_name(strrchr(private_file->path, '/') + 1, &id, &version, note);
    return version;
}

static void forget(struct private_file *private_file)
{
    (void)unlink(private_file->path); /* else it is found again at the next start */
    private_file->dir->used_bytes -= private_file->reserved_bytes;
    list_remove(&private_file->left_link);
    free(private_file);
}

/* A writer that outlived a worker has begun the file anew. When the next worker ended, too, there are both. */
static enum alx_code keep_newest(struct store *store, struct alx_error *err)
{
    struct map newest = {0};
    enum alx_code code = ALX_OK;

    list_for_each_safe (at, &store->left) {
        struct private_file *found = container_of(at, struct private_file, left_link);
        struct private_file *other = map_get(&newest, found->id);

        if (other != NULL && version_of(other) > version_of(found)) {
            forget(found);
            continue;
        }
        if (!map_put(&newest, found->id, found)) {
            code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
            break;
        }
        if (other != NULL) {
            forget(other);
        }
    }
    map_deinit(&newest);
    return code;
}

enum alx_code left_load(struct store *store, struct tier_dir *dir, struct alx_error *err)
{
    DIR *folder = opendir(dir->left);
    unsigned count = 0;
    enum alx_code code = ALX_OK;

    if (folder == NULL) {
        return alx_from_errno(err, errno, "opening %s", dir->left);
    }
    for (struct dirent *entry = readdir(folder); code == ALX_OK && entry != NULL;
         entry = readdir(folder)) {
        char note[PRIVATE_NOTE_BYTES];
        uint64_t id, version;

        if (read_name(entry->d_name, &id, &version, note)) {
            if (store->last_version < version) {
                store->last_version = version;
            }
            code = load_one(store, dir, dirfd(folder), entry->d_name, id, err);
            count++;
        } else if (entry->d_type == DT_REG) {
            (void)unlinkat(dirfd(folder), entry->d_name, 0); /* not ours: no harm if it stays */
        }
    }
    (void)closedir(folder); /* only read */
    if (count > 0) {
        LOG_INFO("event=unfinished_files_found dir=%s files=%u", dir->root, count);
    }
    return code == ALX_OK ? keep_newest(store, err) : code;
}

/* Else it is in the folder of those that go. */
static bool has_note(const struct private_file *private_file)
{
    const char *left = private_file->dir == NULL ? "" : private_file->dir->left;

    return left[0] != '\0' && strncmp(private_file->path, left, strlen(left)) == 0;
}

bool left_note(const struct private_file *private_file, char out_note[PRIVATE_NOTE_BYTES])
{
    uint64_t id, version;

    return has_note(private_file) &&
           read_name(strrchr(private_file->path, '/') + 1, &id, &version, out_note);
}

void private_leave(struct private_file *private_file)
{
    if (private_file != NULL && has_note(private_file)) {
        private_file->path[0] = '\0';
    }
    private_abort(private_file);
}

enum alx_code private_keep(struct private_file *private_file, const char *note,
                           struct alx_error *err)
{
    char path[sizeof(private_file->path)];

    (void)snprintf(path, sizeof(path), "%.*s/%" PRIu64 ".%" PRIu64 ".%s",
                   PATH_MAX - 48 - (int)PRIVATE_NOTE_BYTES, private_file->dir->left,
                   private_file->id, ++private_file->store->last_version, note);
    if (rename(private_file->path, path) != 0) {
        return alx_from_errno(err, errno, "keeping %s", private_file->path);
    }
    memcpy(private_file->path, path, sizeof(path));
    /* With its new name: a file that was given another one has changed. */
    return fsync(private_file->fd) == 0 ? ALX_OK : alx_from_errno(err, errno, "syncing %s", path);
}

static struct private_file *take(struct store *store, uint64_t id)
{
    struct private_file *found = NULL;

    store_lock(store);
    list_for_each (at, &store->left) {
        struct private_file *private_file = container_of(at, struct private_file, left_link);

        if (id == 0 || private_file->id == id) {
            found = private_file;
            list_remove(&found->left_link);
            break;
        }
    }
    store_unlock(store);
    return found;
}

struct private_file *store_take_left(struct store *store, uint64_t *out_id,
                                     char out_note[PRIVATE_NOTE_BYTES])
{
    struct private_file *private_file = take(store, 0);
    uint64_t version;

    if (private_file != NULL) {
        (void)!read_name(strrchr(private_file->path, '/') + 1, out_id, &version, out_note);
    }
    return private_file;
}

struct private_file *store_take_left_of(struct store *store, uint64_t id,
                                        char out_note[PRIVATE_NOTE_BYTES])
{
    struct private_file *private_file = take(store, id);
    uint64_t version;

    if (private_file != NULL) {
        (void)!read_name(strrchr(private_file->path, '/') + 1, &id, &version, out_note);
    }
    return private_file;
}

void store_put_left(struct private_file *private_file)
{
    struct store *store = private_file->store;

    if (!has_note(private_file)) {
        private_abort(private_file);
        return;
    }
    private_set_fd(private_file, -1);
    store_lock(store);
    if (map_get(&store->writing, private_file->id) == private_file) {
        (void)map_remove(&store->writing, private_file->id);
    }
    list_push_back(&store->left, &private_file->left_link);
    store_unlock(store);
}

enum alx_code private_resume(struct private_file *private_file, struct alx_error *err)
{
    struct store *store = private_file->store;
    enum alx_code code = private_open(private_file, err);
    const struct private_file *other;

    if (code != ALX_OK) {
        return code;
    }
    store_lock(store);
    other = map_get(&store->writing, private_file->id);
    if (other != NULL && other != private_file) {
        code = alx_fail(err, ALX_ALREADY_EXISTS, "%" PRIu64 " is being written", private_file->id);
    } else if (other == NULL && !map_put(&store->writing, private_file->id, private_file)) {
        code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "private file: out of memory");
    }
    store_unlock(store);
    return code;
}

enum alx_code private_open(struct private_file *private_file, struct alx_error *err)
{
    int fd;

    if (private_file->fd >= 0) {
        return ALX_OK;
    }
    fd = open(private_file->path, O_RDWR | O_CLOEXEC);
    if (fd < 0) {
        return alx_from_errno(err, errno, "opening %s", private_file->path);
    }
    private_set_fd(private_file, fd);
    return ALX_OK;
}

/* A lease for writing is given only to who is alone with the file. Ours is shared with the program that got it, so it is
 * opened anew first. Whoever opens the file in between would have us sent a signal, by default a deadly one. */
bool private_is_held(struct private_file *private_file, bool unsure)
{
    struct alx_error ignored; /* whoever wants its content hears it, too */
    char path[64];
    bool held;
    int fd;

    if (private_open(private_file, &ignored) != ALX_OK) {
        return unsure;
    }
    (void)snprintf(path, sizeof(path), "/proc/self/fd/%d", private_file->fd);
    fd = open(path, O_RDWR | O_CLOEXEC);
    if (fd < 0) {
        return unsure;
    }
    private_set_fd(private_file, fd);
    store_lock(private_file->store); /* for private_open_so_far() */
    held = fcntl(fd, F_SETSIG, SIGURG) != 0 || fcntl(fd, F_SETLEASE, F_WRLCK) != 0;
    held = held && (unsure || errno == EAGAIN || errno == EBUSY);
    (void)fcntl(fd, F_SETLEASE, F_UNLCK); /* fails where there is none */
    store_unlock(private_file->store);
    return held;
}

void left_free(struct store *store)
{
    struct list_node *node;

    while ((node = list_pop_front(&store->left)) != NULL) {
        free(container_of(node, struct private_file, left_link));
    }
}
