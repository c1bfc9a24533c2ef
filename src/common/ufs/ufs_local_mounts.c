/* Local driver: tracks the file systems that make up a UFS. One holds the root, and others may be
 * mounted below it.
 *
 * After opening a path, each call checks with local_check_mount() that it is on the same mount as
 * last time. If not, /proc/self/mountinfo distinguishes three cases:
 * - Unmounted: the call reached the directory under the mount point, which is not part of the UFS.
 * - Remounted, possibly with a different mount id.
 * - Newly mounted: if this process had found entries in the directory now hidden, local_covered()
 *   reports that to the master. Older namespace entries may belong to the new mount, because
 *   automounted or late shares appear after every start.
 *
 * Before Linux 5.8 statx(2) reports no mount id, and every mount is accepted. */
#include "common/ufs/ufs_local_internal.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/log.h"
#include "common/base/path.h"
#include "common/ufs/ufs_posix.h"

#ifndef STATX_MNT_ID_UNIQUE
#define STATX_MNT_ID_UNIQUE 0x4000u /* since Linux 6.8: an id that is never reused */
#endif

struct local_mount {
    struct list_node link;
    uint64_t key;                    /* mount id from statx(2); 0 if not known yet */
    uint32_t id, parent_id;          /* mountinfo ids of this mount and its parent */
    bool used;                       /* a call has accessed it */
    bool covers;                     /* hides entries found earlier; not yet acknowledged */
    uint64_t hash;                   /* of its line in mountinfo */
    const char *type, *source, *top; /* identify the file system across remounts */
    const char *point;               /* mount point as seen by this process */
    const char *path;                /* mount point within the UFS; "/" if it holds the root */
    /* Status of @path, saved for use while the file system is unmounted. */
    bool has_status;
    struct ufs_status status;
    char line[]; /* holds the strings above */
};

void local_mounts_init(struct local_mounts *mounts)
{
    pthread_rwlock_init(&mounts->lock, NULL);
    pthread_mutex_init(&mounts->list_lock, NULL);
    mounts->list_fd = -1;
    mounts->found_levels = LOCAL_FOUND_LEVELS;
    list_init(&mounts->list);
}

void local_mounts_deinit(struct local_mounts *mounts)
{
    while (!list_empty(&mounts->list)) {
        free(container_of(list_pop_front(&mounts->list), struct local_mount, link));
    }
    for (size_t i = 0; i < LOCAL_FOUND_LEVELS; i++) {
        map_deinit(&mounts->found[i]);
    }
    local_close_fd(mounts->list_fd);
    pthread_mutex_destroy(&mounts->list_lock);
    pthread_rwlock_destroy(&mounts->lock);
}

/* --- Parsing mountinfo --- */

/* Decode octal escapes such as "\040" in place. */
static void unescape(char *text)
{
    char *to = text;

    for (const char *from = text; *from != '\0'; to++) {
        bool escaped = from[0] == '\\' && strspn(from + 1, "01234567") >= 3;

        *to =
            escaped ? (char)((from[1] - '0') * 64 + (from[2] - '0') * 8 + (from[3] - '0')) : *from;
        from += escaped ? 4 : 1;
    }
    *to = '\0';
}

/* Return the UFS path of mount point @point: "/" if it is at or above the root, NULL if it is
 * unrelated. */
static const char *path_in_ufs(const char *root, const char *point)
{
    size_t bytes = strcmp(root, "/") == 0 ? 0 : strlen(root);

    return path_has_prefix(root, point) ? "/" : path_has_prefix(point, root) ? point + bytes : NULL;
}

/* Parse mount->line, from /proc/self/mountinfo (proc(5)), in place. Returns false if the mount is
 * unrelated to this UFS. */
static bool parse_mount(struct local_mount *mount, const char *root)
{
    char *rest = strstr(mount->line, " - "), *device, *point, *save = NULL;

    mount->hash = hash_bytes(mount->line, strlen(mount->line));
    if (rest == NULL ||
        sscanf(mount->line, "%" SCNu32 " %" SCNu32, &mount->id, &mount->parent_id) != 2) {
        return false;
    }
    *rest = '\0';
    (void)strtok_r(mount->line, " ", &save);
    (void)strtok_r(NULL, " ", &save);
    device = strtok_r(NULL, " ", &save);
    mount->top = strtok_r(NULL, " ", &save);
    mount->point = point = strtok_r(NULL, " ", &save);
    mount->type = strtok_r(rest + 3, " ", &save);
    mount->source = strtok_r(NULL, " ", &save);
    if (point == NULL || mount->source == NULL) {
        return false;
    }
    /* Identify a tmpfs or ramfs by device number, since each mount is a new file system. Identify
     * others by source, since their device numbers can change. */
    if (strcmp(mount->type, "tmpfs") == 0 || strcmp(mount->type, "ramfs") == 0) {
        mount->source = device;
    }
    unescape(point);
    mount->path = path_in_ufs(root, point);
    return mount->path != NULL;
}

/* Read all mounts at, above and below the root. Returns false if the root cannot be opened. */
static bool read_mounts(const struct local_ufs *ufs, struct list_node *out)
{
    char self[40], root[PATH_MAX] = "", *line = NULL;
    int fd = open(ufs->root, O_PATH | O_DIRECTORY | O_CLOEXEC);
    size_t capacity = 0;
    FILE *file;

    /* mountinfo has paths with links resolved. */
    (void)snprintf(self, sizeof(self), "/proc/self/fd/%d", fd);
    (void)!readlink(self, root, sizeof(root) - 1); /* on failure, it stays empty */
    local_close_fd(fd);
    list_init(out);
    file = root[0] == '/' ? fopen("/proc/self/mountinfo", "re") : NULL;
    while (file != NULL && getline(&line, &capacity, file) > 0) {
        struct local_mount *mount = calloc(1, sizeof(*mount) + strlen(line) + 1);

        if (mount != NULL) {
            memcpy(mount->line, line, strlen(line));
        }
        if (mount != NULL && parse_mount(mount, root)) {
            list_push_back(out, &mount->link);
        } else {
            free(mount);
        }
    }
    free(line);
    if (file != NULL) {
        (void)fclose(file); /* read-only */
    }
    return root[0] == '/';
}

uint64_t local_hash_mounts(const struct local_ufs *ufs)
{
    struct list_node now;
    uint64_t hash = 0;

    (void)read_mounts(ufs, &now); /* a missing root has none */
    list_for_each_safe (node, &now) {
        struct local_mount *mount = container_of(node, struct local_mount, link);

        hash = hash * 31 + mount->hash;
        free(mount);
    }
    return hash;
}

/* --- Directories known to have entries --- */

#define FOUND_MAX 65536u /* directories; about 4 MB */

/* Return the length of the tracked prefix of @directory (0 for the root), and its depth in
 * *out_depth. */
static size_t found_bytes(const struct local_mounts *mounts, const char *directory,
                          size_t *out_depth)
{
    size_t bytes = 0;

    for (*out_depth = 0; *out_depth + 1 < mounts->found_levels && directory[bytes] == '/' &&
                         directory[bytes + 1] != '\0';
         ++*out_depth) {
        bytes += 1 + strcspn(directory + bytes + 1, "/");
    }
    return bytes;
}

static bool was_found(const struct local_mounts *mounts, const char *directory)
{
    size_t depth, bytes = found_bytes(mounts, directory, &depth);

    return mounts->found_levels == 0 ||
           map_get(&mounts->found[depth], hash_bytes(directory, bytes)) != NULL;
}

/* Record @directory and its ancestors. Returns false if the table is full. */
static bool add_found(struct local_mounts *mounts, const char *directory)
{
    size_t depth, bytes = found_bytes(mounts, directory, &depth);

    for (;;) {
        uint64_t hash = hash_bytes(directory, bytes);

        if (map_get(&mounts->found[depth], hash) == NULL) {
            if (mounts->found_count == FOUND_MAX || !map_put(&mounts->found[depth], hash, mounts)) {
                return false;
            }
            mounts->found_count++;
        }
        if (depth-- == 0) {
            return true;
        }
        while (directory[--bytes] != '/') {
        }
    }
}

void local_mount_found(struct local_ufs *ufs, const char *directory)
{
    struct local_mounts *mounts = &ufs->mounts;

    pthread_rwlock_rdlock(&mounts->lock);
    bool known = was_found(mounts, directory);
    pthread_rwlock_unlock(&mounts->lock);
    if (known) {
        return;
    }
    pthread_rwlock_wrlock(&mounts->lock);
    while (mounts->found_levels > 0 && !add_found(mounts, directory)) {
        struct map *deepest =
            &mounts->found[--mounts->found_levels]; /* deep mount points are rare */

        mounts->found_count -= deepest->count;
        map_deinit(deepest);
    }
    pthread_rwlock_unlock(&mounts->lock);
}

void local_mount_renamed(struct local_ufs *ufs, const char *from, const char *to)
{
    pthread_rwlock_rdlock(&ufs->mounts.lock);
    bool found = was_found(&ufs->mounts, from);
    pthread_rwlock_unlock(&ufs->mounts.lock);
    if (found) {
        local_mount_found(ufs, to);
    }
}

/* --- Known mounts --- */

/* Return the used mount that should hold @path, or NULL if there is none yet. */
static struct local_mount *find_expected_mount(const struct local_mounts *mounts, const char *path)
{
    struct local_mount *deepest = NULL;

    list_for_each (node, &mounts->list) {
        struct local_mount *mount = container_of(node, struct local_mount, link);

        if (mount->used && path_has_prefix(path, mount->path) &&
            (deepest == NULL || strlen(mount->path) > strlen(deepest->path))) {
            deepest = mount;
        }
    }
    return deepest;
}

static struct local_mount *find_mount(const struct list_node *list, uint32_t id)
{
    list_for_each (node, list) {
        struct local_mount *mount = container_of(node, struct local_mount, link);

        if (mount->id == id) {
            return mount;
        }
    }
    return NULL;
}

static bool is_same(const struct local_mount *mount, const struct local_mount *other)
{
    return strcmp(mount->point, other->point) == 0 && strcmp(mount->type, other->type) == 0 &&
           strcmp(mount->source, other->source) == 0 && strcmp(mount->top, other->top) == 0;
}

/* Return the known mount that matches @mount, or NULL if it is new. */
static struct local_mount *find_same(const struct local_mounts *mounts,
                                     const struct local_mount *mount)
{
    list_for_each (node, &mounts->list) {
        struct local_mount *other = container_of(node, struct local_mount, link);

        if (is_same(other, mount)) {
            return other;
        }
    }
    return NULL;
}

/* Forget the used mounts at or below @mount, and any earlier record of @mount. */
static void forget_hidden(struct local_mounts *mounts, const struct local_mount *mount)
{
    list_for_each_safe (node, &mounts->list) {
        struct local_mount *old = container_of(node, struct local_mount, link);

        if (is_same(old, mount) || (old->used && path_has_prefix(old->path, mount->path))) {
            list_remove(node);
            free(old);
        }
    }
}

static void note_status(const struct local_ufs *ufs, struct local_mount *mount)
{
    struct stat st;
    int root_fd = open(ufs->root, O_PATH | O_DIRECTORY | O_CLOEXEC);

    mount->has_status =
        root_fd >= 0 &&
        fstatat(root_fd, local_relative(mount->path), &st, AT_SYMLINK_NOFOLLOW) == 0 &&
        ufs_posix_status(&st, &mount->status);
    local_close_fd(root_fd);
}

/* Record that @path resolved to mountinfo entry @now. Returns false if the expected file system is
 * unmounted. */
static bool accept_mount(struct local_ufs *ufs, struct local_mount *now, const char *path,
                         uint64_t key)
{
    struct local_mounts *mounts = &ufs->mounts;
    struct local_mount *expected = find_expected_mount(mounts, path);

    if (expected != NULL && is_same(expected, now)) { /* remounted */
        expected->id = now->id;
        expected->parent_id = now->parent_id;
        expected->key = key;
        return true;
    }
    if (expected != NULL &&
        (expected->parent_id == now->id || (strcmp(expected->point, now->point) != 0 &&
                                            path_has_prefix(expected->point, now->point)))) {
        return false;
    }
    const struct local_mount *recorded = find_same(mounts, now);

    now->covers = recorded == NULL ? was_found(mounts, now->path) : recorded->covers;
    if (now->covers) {
        LOG_INFO("event=ufs_mounted root=%s path=%s action=use_new_mount", log_text(ufs->root),
                 log_text(now->path));
    }
    if (expected != NULL) {
        forget_hidden(mounts, now);
    }
    list_remove(&now->link);
    now->used = true;
    now->key = key;
    note_status(ufs, now);
    list_push_back(&mounts->list, &now->link);
    return true;
}

/* Add an entry for the mount that holds the process root, which mountinfo omits after chroot(2)
 * into a plain directory. Returns NULL if out of memory. */
static struct local_mount *add_unlisted(struct list_node *list, uint32_t id)
{
    struct local_mount *mount = calloc(1, sizeof(*mount));

    if (mount != NULL) {
        mount->id = id;
        mount->parent_id = UINT32_MAX;
        mount->type = mount->source = mount->top = "";
        mount->point = mount->path = "/";
        list_push_back(list, &mount->link);
    }
    return mount;
}

/* Merge and empty the remaining mountinfo entries. A new mount covers entries found there even if
 * it is never used. Unused mounts that have disappeared are forgotten. */
static void merge_other_mounts(struct local_mounts *mounts, struct list_node *now)
{
    list_for_each_safe (node, &mounts->list) {
        struct local_mount *old = container_of(node, struct local_mount, link);
        bool present = old->used;

        list_for_each (other, now) {
            present = present || is_same(container_of(other, struct local_mount, link), old);
        }
        if (!present) {
            list_remove(node);
            free(old);
        }
    }
    while (!list_empty(now)) {
        struct local_mount *mount = container_of(list_pop_front(now), struct local_mount, link);

        if (find_same(mounts, mount) != NULL) {
            free(mount);
        } else {
            mount->covers = was_found(mounts, mount->path);
            list_push_back(&mounts->list, &mount->link);
        }
    }
}

static bool revalidate_mount(struct local_ufs *ufs, uint32_t id, const char *path, uint64_t key)
{
    struct list_node now;
    bool known;

    if (!read_mounts(ufs, &now)) {
        return true; /* the next call reports the error */
    }
    pthread_rwlock_wrlock(&ufs->mounts.lock);
    struct local_mount *mount = find_mount(&now, id);
    bool listed = mount != NULL;
    mount = listed ? mount : add_unlisted(&now, id);
    known = mount == NULL || accept_mount(ufs, mount, path, key);
    if (!listed && !known) { /* it lies under the unmounted file system */
        list_remove(&mount->link);
        free(mount);
    }
    /* Record the other mounts before any entry is found in them. */
    merge_other_mounts(&ufs->mounts, &now);
    pthread_rwlock_unlock(&ufs->mounts.lock);
    return known;
}

/* Return true, preserving errno, if @fd is on the file system expected at @path. @fd is @path or
 * its nearest existing ancestor. */
static bool check_mount(struct local_ufs *ufs, int fd, const char *path)
{
    struct local_mounts *mounts = &ufs->mounts;
    const int quick = AT_EMPTY_PATH | AT_STATX_DONT_SYNC; /* needs no server round trip */
    const struct local_mount *mount;
    int error = errno;
    struct statx st;
    bool good = true;

    if (statx(fd, "", quick, STATX_MNT_ID | STATX_MNT_ID_UNIQUE, &st) == 0 &&
        (st.stx_mask & (STATX_MNT_ID | STATX_MNT_ID_UNIQUE)) != 0) {
        uint64_t key = st.stx_mnt_id;

        pthread_rwlock_rdlock(&mounts->lock);
        mount = find_expected_mount(mounts, path);
        good = mount != NULL && mount->key == key;
        pthread_rwlock_unlock(&mounts->lock);
        if (!good) {
            good = statx(fd, "", quick, STATX_MNT_ID, &st) != 0 ||
                   revalidate_mount(ufs, (uint32_t)st.stx_mnt_id, path, key);
        }
    }
    errno = good ? error : LOCAL_UNMOUNTED;
    return good;
}

/* Open the nearest existing ancestor of @path, whose open failed with errno. Returns -1 if even the
 * root fails. */
static int open_nearest(int root_fd, const char *path)
{
    char at[PATH_BUFFER_BYTES];
    bool itself = errno == ENOTDIR; /* @path may be a bind-mounted file */

    for (;; path = at) {
        if (itself) {
            int fd =
                local_open_plain(root_fd, local_relative(path), O_PATH | O_DIRECTORY | O_CLOEXEC);

            if (fd < 0 && errno == ENOTDIR) {
                fd = local_open_plain(root_fd, local_relative(path),
                                      O_PATH | O_NOFOLLOW | O_CLOEXEC);
            }
            if (fd >= 0 || path[1] == '\0') {
                return fd;
            }
        }
        path_parent(path, at);
        itself = true;
    }
}

int local_check_mount(struct local_ufs *ufs, int root_fd, int fd, const char *path)
{
    bool absent = fd < 0 && (errno == ENOENT || errno == ENOTDIR || errno == ELOOP);
    char above[PATH_BUFFER_BYTES];
    int error = errno, found = fd;

    if (fd < 0 && !absent) {
        return -1;
    }
    if (absent) {
        found = open_nearest(root_fd, path);
    }
    errno = error;
    if (found >= 0 && !check_mount(ufs, found, path)) {
        error = errno;
        fd = -1;
    } else if (fd >= 0 && path[1] != '\0') {
        path_parent(path, above);
        local_mount_found(ufs, above);
    }
    if (found != fd && found >= 0) {
        (void)close(found);
    }
    errno = error;
    return fd;
}

void local_mount_path(struct local_ufs *ufs, const char *path, char out[PATH_BUFFER_BYTES])
{
    pthread_rwlock_rdlock(&ufs->mounts.lock);
    const struct local_mount *mount = find_expected_mount(&ufs->mounts, path);
    (void)snprintf(out, PATH_BUFFER_BYTES, "%s", mount == NULL ? "/" : mount->path);
    pthread_rwlock_unlock(&ufs->mounts.lock);
}

/* --- Listings --- */

struct local_unmounted *local_find_unmounted(struct local_ufs *ufs, const char *directory)
{
    struct local_unmounted *first = NULL, *unmounted;
    char parent[PATH_BUFFER_BYTES];

    pthread_rwlock_rdlock(&ufs->mounts.lock);
    list_for_each (node, &ufs->mounts.list) {
        const struct local_mount *mount = container_of(node, struct local_mount, link);

        path_parent(mount->path, parent);
        if (!mount->has_status || mount->path[1] == '\0' || strcmp(parent, directory) != 0) {
            continue;
        }
        unmounted = malloc(sizeof(*unmounted));
        if (unmounted != NULL) { /* if out of memory, list the underlying directory */
            unmounted->next = first;
            unmounted->status = mount->status;
            (void)snprintf(unmounted->name, sizeof(unmounted->name), "%s", path_name(mount->path));
            first = unmounted;
        }
    }
    pthread_rwlock_unlock(&ufs->mounts.lock);
    for (struct local_unmounted **at = &first; (unmounted = *at) != NULL;) {
        int fd = path_join(directory, unmounted->name, parent)
                     ? local_openat(ufs, parent, O_PATH | O_NOFOLLOW | O_CLOEXEC)
                     : -1;

        if (fd < 0 && errno == LOCAL_UNMOUNTED) {
            at = &unmounted->next;
            continue;
        }
        local_close_fd(fd);
        *at = unmounted->next;
        free(unmounted);
    }
    return first;
}

/* --- Reporting new mounts --- */

/* Return true if the mount table has changed since the last call. */
static bool have_mounts_changed(struct local_mounts *mounts)
{
    struct pollfd list = {.fd = mounts->list_fd, .events = POLLPRI};

    if (mounts->list_fd < 0) {
        mounts->list_fd = open("/proc/self/mountinfo", O_RDONLY | O_CLOEXEC);
        return true;
    }
    return poll(&list, 1, 0) > 0 && (list.revents & POLLPRI) != 0;
}

bool local_covered(struct ufs *base, char *out_path)
{
    struct local_ufs *ufs = container_of(base, struct local_ufs, base);
    struct local_mounts *mounts = &ufs->mounts;
    struct list_node now;
    bool found = false;

    pthread_mutex_lock(&mounts->list_lock);
    if (have_mounts_changed(mounts) && read_mounts(ufs, &now)) {
        pthread_rwlock_wrlock(&mounts->lock);
        merge_other_mounts(mounts, &now);
        pthread_rwlock_unlock(&mounts->lock);
    }
    pthread_mutex_unlock(&mounts->list_lock);
    pthread_rwlock_rdlock(&mounts->lock);
    list_for_each (node, &mounts->list) {
        const struct local_mount *mount = container_of(node, struct local_mount, link);

        if (!found && mount->covers) {
            (void)snprintf(out_path, PATH_BUFFER_BYTES, "%s", mount->path);
            found = true;
        }
    }
    pthread_rwlock_unlock(&mounts->lock);
    return found;
}

void local_end_cover(struct ufs *base, const char *path)
{
    struct local_mounts *mounts = &container_of(base, struct local_ufs, base)->mounts;

    pthread_rwlock_wrlock(&mounts->lock);
    list_for_each (node, &mounts->list) {
        struct local_mount *mount = container_of(node, struct local_mount, link);

        mount->covers = mount->covers && strcmp(mount->path, path) != 0;
    }
    pthread_rwlock_unlock(&mounts->lock);
}
