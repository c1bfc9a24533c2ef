/* tiers_open() reads and validates the tier configuration, creates and locks the folders of each
 * storage directory, and checks the quota against the disk size.
 *
 * The store calls tiers_choose() to place each new file. If a disk fills before its quota does, the
 * store lowers the directory's limit, and raises it again when there is space. */
#include "worker/store/tier.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "common/base/format.h"
#include "common/base/ids.h"
#include "common/base/log.h"
#include "common/base/random.h"

#define TMPFS_MAGIC 0x01021994
#define RAMFS_MAGIC 0x858458f6
#define KEY_BYTES 128
#define DISK_MARGIN_PART 64u /* 1/64 of the quota */

/* "alluxio.worker.tieredstore.level<n>.<what>" */
static const char *level_key(char *out, unsigned level, const char *what)
{
    (void)snprintf(out, KEY_BYTES, "alluxio.worker.tieredstore.level%u.%s", level, what);
    return out;
}

static enum alx_code read_ratios(const struct conf *conf, unsigned level, struct tier *tier,
                                 struct alx_error *err)
{
    char high_key[KEY_BYTES], low_key[KEY_BYTES];

    (void)level_key(high_key, level, "watermark.high.ratio");
    (void)level_key(low_key, level, "watermark.low.ratio");
    tier->high_ratio = conf_string(conf, high_key) != NULL ? conf_double(conf, high_key) : 0.95;
    tier->low_ratio = conf_string(conf, low_key) != NULL ? conf_double(conf, low_key) : 0.7;
    if (!(tier->low_ratio > 0 && tier->low_ratio <= tier->high_ratio && tier->high_ratio <= 1)) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "%s=%g and %s=%g: want 0 < low <= high <= 1",
                        low_key, tier->low_ratio, high_key, tier->high_ratio);
    }
    return ALX_OK;
}

static bool join_path(char *out, const char *dir, const char *name)
{
    size_t dir_bytes = strlen(dir);
    size_t name_bytes;

    while (dir_bytes > 1 && dir[dir_bytes - 1] == '/') {
        dir_bytes--;
    }
    while (*name == '/') {
        name++;
    }
    name_bytes = strlen(name);
    while (name_bytes > 0 && name[name_bytes - 1] == '/') {
        name_bytes--;
    }
    /* Leave space for a bucket and a file name. */
    if (dir_bytes + 1 + name_bytes + 64 > PATH_MAX) {
        return false;
    }
    (void)snprintf(out, PATH_MAX, "%.*s/%.*s", (int)dir_bytes, dir, (int)name_bytes, name);
    return true;
}

/* Read the quota of directory @at of @level. */
static enum alx_code read_quota(const struct conf *conf, unsigned level, size_t at,
                                uint64_t *out_bytes, struct alx_error *err)
{
    char key[KEY_BYTES], path_key[KEY_BYTES];
    size_t paths_count, quota_count;
    const char *const *quotas = conf_list(conf, level_key(key, level, "dirs.quota"), &quota_count);
    int64_t quota;

    (void)conf_list(conf, level_key(path_key, level, "dirs.path"), &paths_count);
    if (quota_count != 1 && quota_count != paths_count) {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "%s has %zu values for the %zu directories of %s: give one for all or one "
                        "for each",
                        key, quota_count, paths_count, path_key);
    }
    if (conf_parse_bytes(quotas[quota_count == 1 ? 0 : at], &quota, err) != ALX_OK) {
        return alx_wrap(err, "%s", key);
    }
    if (quota <= 0) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "%s=%s: want a size above 0", key,
                        quotas[quota_count == 1 ? 0 : at]);
    }
    *out_bytes = (uint64_t)quota;
    return ALX_OK;
}

static enum alx_code fill_dir(const struct conf *conf, unsigned level, size_t at,
                              struct tier_dir *dir, struct alx_error *err)
{
    char key[KEY_BYTES], path_key[KEY_BYTES];
    size_t paths_count, medium_count;
    const char *const *paths =
        conf_list(conf, level_key(path_key, level, "dirs.path"), &paths_count);
    const char *const *mediums =
        conf_list(conf, level_key(key, level, "dirs.mediumtype"), &medium_count);
    const char *medium;
    enum alx_code code = read_quota(conf, level, at, &dir->limit_bytes, err);

    if (code != ALX_OK) {
        return code;
    }
    if (medium_count > 1 && medium_count != paths_count) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "%s has %zu values for %zu directories",
                        level_key(key, level, "dirs.mediumtype"), medium_count, paths_count);
    }
    medium = medium_count == 0 ? dir->alias : mediums[medium_count == 1 ? 0 : at];
    if (strlen(medium) >= TIER_NAME_BYTES) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "%s: a name is longer than %u bytes",
                        level_key(key, level, "dirs.mediumtype"), TIER_NAME_BYTES - 1);
    }
    (void)snprintf(dir->medium, sizeof(dir->medium), "%s", medium);
    dir->quota_bytes = dir->limit_bytes;
    if (paths[at][0] != '/') {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "%s=%s: want an absolute path", path_key,
                        paths[at]);
    }
    if (!join_path(dir->root, paths[at], "") ||
        !join_path(dir->data, paths[at], conf_string(conf, CONF_ALLUXIO_WORKER_DATA_FOLDER)) ||
        !join_path(dir->temp, dir->data, conf_string(conf, CONF_ALLUXIO_WORKER_DATA_FOLDER_TMP))) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "%s: the path is too long", path_key);
    }
    dir->root[strlen(dir->root) - 1] = '\0'; /* strip the slash added by join_path() */
    (void)snprintf(dir->left, sizeof(dir->left), "%.*s/.left", PATH_MAX - 8, dir->data);
    (void)snprintf(dir->shared, sizeof(dir->shared), "%.*s.shared", PATH_MAX - 8, dir->data);
    return ALX_OK;
}

static enum alx_code read_level(const struct conf *conf, unsigned level, struct tiers *tiers,
                                struct alx_error *err)
{
    char key[KEY_BYTES];
    struct tier *tier = &tiers->levels[level];
    const char *alias = conf_string(conf, level_key(key, level, "alias"));
    size_t count;
    enum alx_code code;

    if (alias == NULL || alias[0] == '\0' || strlen(alias) >= sizeof(tier->alias)) {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "%s is not set: %s=%u needs a name such as MEM, SSD or HDD for each tier",
                        key, CONF_ALLUXIO_WORKER_TIEREDSTORE_LEVELS, tiers->level_count);
    }
    (void)snprintf(tier->alias, sizeof(tier->alias), "%s", alias);
    code = read_ratios(conf, level, tier, err);
    if (code != ALX_OK) {
        return code;
    }
    (void)conf_list(conf, level_key(key, level, "dirs.quota"), &count);
    if (count == 0) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "%s is not set: give a size such as 100GB", key);
    }
    (void)conf_list(conf, level_key(key, level, "dirs.path"), &count);
    if (count == 0) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "%s is not set: name a directory", key);
    }
    for (size_t i = 0; i < count; i++) {
        struct tier_dir *dir;

        if (tiers->dir_count == TIER_DIRS_MAX) {
            return alx_fail(err, ALX_INVALID_ARGUMENT, "%s: more than %u directories in all", key,
                            TIER_DIRS_MAX);
        }
        dir = calloc(1, sizeof(*dir));
        if (dir == NULL) {
            return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "storage directories: out of memory");
        }
        dir->level = level;
        dir->position = tiers->dir_count;
        dir->lock_fd = -1;
        (void)snprintf(dir->alias, sizeof(dir->alias), "%s", alias);
        tiers->dirs[tiers->dir_count++] = dir;
        code = fill_dir(conf, level, i, dir, err);
        if (code != ALX_OK) {
            return code;
        }
        for (unsigned other = 0; other + 1 < tiers->dir_count; other++) {
            if (strcmp(tiers->dirs[other]->root, dir->root) == 0) {
                return alx_fail(err, ALX_INVALID_ARGUMENT,
                                "%s: %s is named twice; each directory belongs to one tier", key,
                                dir->root);
            }
        }
    }
    return ALX_OK;
}

static enum alx_code read_tiers(const struct conf *conf, struct tiers *tiers, struct alx_error *err)
{
    int64_t levels = conf_int(conf, CONF_ALLUXIO_WORKER_TIEREDSTORE_LEVELS);
    enum alx_code code = ALX_OK;

    if (levels < 1 || levels > TIER_LEVELS_MAX) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "%s=%" PRId64 ": want 1 to %u",
                        CONF_ALLUXIO_WORKER_TIEREDSTORE_LEVELS, levels, TIER_LEVELS_MAX);
    }
    tiers->level_count = (unsigned)levels;
    for (unsigned level = 0; code == ALX_OK && level < tiers->level_count; level++) {
        code = read_level(conf, level, tiers, err);
    }
    return code;
}

/* Parse the mode of the data folder, given in ls(1) notation. */
static enum alx_code read_mode(const struct conf *conf, mode_t *out_mode, struct alx_error *err)
{
    const char *text = conf_string(conf, CONF_ALLUXIO_WORKER_DATA_FOLDER_PERMISSIONS);
    bool good = strlen(text) == 9;
    mode_t mode = 0;

    for (unsigned i = 0; good && i < 9; i++) {
        good = text[i] == '-' || text[i] == "rwx"[i % 3];
        mode = mode << 1 | (text[i] != '-');
    }
    if (!good || (mode & 0700) != 0700) {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "%s=%s: want rwx------ or more, such as rwxr-x---",
                        CONF_ALLUXIO_WORKER_DATA_FOLDER_PERMISSIONS, text);
    }
    *out_mode = mode;
    return ALX_OK;
}

static enum alx_code fail_foreign_owner(const char *path, uid_t owner, struct alx_error *err)
{
    return alx_fail(err, ALX_FAILED_PRECONDITION,
                    "%s belongs to user %u, who could read and change what this worker (user %u) "
                    "caches there: chown it, or name another directory",
                    path, owner, geteuid());
}

/* Create a directory, or fix the mode of an existing one: another worker version may have left it
 * more permissive. */
static enum alx_code make_dir(const char *path, mode_t mode, struct alx_error *err)
{
    struct stat status;
    enum alx_code code = ALX_OK;
    int fd;

    if (mkdir(path, 0700) != 0 && errno != EEXIST) {
        return alx_from_errno(err, errno, "making %s", path);
    }
    fd = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0 || fstat(fd, &status) != 0) {
        code = alx_from_errno(err, errno, "opening %s", path);
    } else if (status.st_uid != geteuid()) {
        code = fail_foreign_owner(path, status.st_uid, err);
    } else if ((status.st_mode & 07777) != mode && fchmod(fd, mode) != 0) {
        code = alx_from_errno(err, errno, "chmod of %s", path);
    }
    if (fd >= 0) {
        (void)close(fd); /* nothing was written */
    }
    return code;
}

/* Create the storage directory only if its parent exists, as Alluxio does. A missing parent usually
 * means an unmounted disk, and filling the root disk would be worse than failing. */
static enum alx_code ensure_root(const struct tier_dir *dir, struct alx_error *err)
{
    char key[KEY_BYTES];
    struct stat status;

    (void)level_key(key, dir->level, "dirs.path");
    if (mkdir(dir->root, 0755) != 0 && errno != EEXIST) {
        int error = errno;

        (void)alx_from_errno(err, error, "%s", dir->root);
        return alx_wrap(err,
                        "%s: cannot make the storage directory; create it, mount its disk, or "
                        "name another",
                        key);
    }
    if (stat(dir->root, &status) != 0) {
        (void)alx_from_errno(err, errno, "%s", dir->root);
        return alx_wrap(err, "%s", key);
    }
    if (!S_ISDIR(status.st_mode)) {
        return alx_fail(err, ALX_FAILED_PRECONDITION, "%s: %s is not a directory", key, dir->root);
    }
    if (access(dir->root, W_OK | X_OK) != 0) {
        (void)alx_from_errno(err, errno, "%s", dir->root);
        return alx_wrap(err, "%s: this worker cannot write the storage directory", key);
    }
    if (status.st_uid != 0 && status.st_uid != geteuid()) {
        (void)fail_foreign_owner(dir->root, status.st_uid, err);
        return alx_wrap(err, "%s", key);
    }
    return ALX_OK;
}

static enum alx_code lock_dir(struct tier_dir *dir, struct alx_error *err)
{
    char path[PATH_MAX];

    (void)snprintf(path, sizeof(path), "%.*s/.lock", PATH_MAX - 8, dir->data);
    dir->lock_fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0644);
    if (dir->lock_fd < 0) {
        return alx_from_errno(err, errno, "opening %s", path);
    }
    if (flock(dir->lock_fd, LOCK_EX | LOCK_NB) != 0) {
        if (errno == EWOULDBLOCK) {
            return alx_fail(err, ALX_ALREADY_EXISTS,
                            "%s is used by another worker: stop it, or give this one other "
                            "directories",
                            dir->data);
        }
        return alx_from_errno(err, errno, "locking %s", path);
    }
    return ALX_OK;
}

/* Reject a quota larger than the disk, which would cause write failures. A file system of unknown
 * size (ramfs) reports 0. */
static enum alx_code check_quota(unsigned level, const char *root, uint64_t quota_bytes,
                                 uint64_t disk_bytes, struct alx_error *err)
{
    char key[KEY_BYTES], quota[32], disk[32];

    if (disk_bytes == 0 || quota_bytes <= disk_bytes) {
        return ALX_OK;
    }
    return alx_fail(
        err, ALX_INVALID_ARGUMENT,
        "%s: %s is more than the file system of %s has (%s): lower it, or name another directory",
        level_key(key, level, "dirs.quota"), format_size((int64_t)quota_bytes, quota), root,
        format_size((int64_t)disk_bytes, disk));
}

/* Return the size of the file system that holds or would hold @root, or 0 if unknown. */
static uint64_t disk_size_bytes(const char *root)
{
    char parent[PATH_MAX];
    struct statfs disk;

    (void)snprintf(parent, sizeof(parent), "%s", root);
    return statfs(root, &disk) == 0 || (errno == ENOENT && statfs(dirname(parent), &disk) == 0)
               ? (uint64_t)disk.f_blocks * (uint64_t)disk.f_frsize
               : 0;
}

enum alx_code tier_read_quotas(const struct conf *conf, unsigned level,
                               uint64_t out_bytes[TIER_DIRS_MAX], struct alx_error *err)
{
    char key[KEY_BYTES];
    size_t count;
    const char *const *paths = conf_list(conf, level_key(key, level, "dirs.path"), &count);
    enum alx_code code = ALX_OK;

    for (size_t i = 0; code == ALX_OK && i < count && i < TIER_DIRS_MAX; i++) {
        code = read_quota(conf, level, i, &out_bytes[i], err);
        if (code == ALX_OK) {
            code = check_quota(level, paths[i], out_bytes[i], disk_size_bytes(paths[i]), err);
        }
    }
    return code;
}

/* Drop a cluster update of @key if it makes the quotas of @level invalid. */
static void revert_if_invalid(struct conf *conf, unsigned level, const char *key)
{
    uint64_t quotas[TIER_DIRS_MAX];
    struct alx_error err = {0};

    if (conf_source(conf, key) == CONF_SOURCE_CLUSTER_UPDATE &&
        tier_read_quotas(conf, level, quotas, &err) != ALX_OK) {
        LOG_WARN("event=conf_update_skipped key=%s error=\"%s\"", key, log_text(err.message));
        (void)!conf_set(conf, key, NULL, CONF_SOURCE_CLUSTER_UPDATE,
                        &err); /* on failure the error is reported again */
    }
}

void tiers_revert_invalid_quotas(struct conf *conf)
{
    char key[KEY_BYTES];

    for (unsigned level = 0; level < TIER_LEVELS_MAX; level++) {
        revert_if_invalid(conf, level, level_key(key, level, "dirs.quota"));
    }
    revert_if_invalid(conf, 0, CONF_ALLUXIO_WORKER_RAMDISK_SIZE);
}

static enum alx_code prepare_dir(struct tier_dir *dir, mode_t mode, struct alx_error *err)
{
    char path[PATH_MAX];
    struct statfs file_system;
    enum alx_code code;

    code = ensure_root(dir, err);
    if (code != ALX_OK) {
        return code;
    }
    code = make_dir(dir->data, mode, err);
    if (code == ALX_OK) {
        code = lock_dir(dir, err);
    }
    if (code == ALX_OK) {
        code = make_dir(dir->temp, 0755, err);
    }
    if (code == ALX_OK) {
        code = make_dir(dir->left, 0755, err);
    }
    if (code == ALX_OK) {
        code = make_dir(dir->shared, 0711, err);
    }
    for (unsigned bucket = 0; code == ALX_OK && bucket < TIER_BUCKETS; bucket++) {
        (void)snprintf(path, sizeof(path), "%.*s/%02x", PATH_MAX - 8, dir->data, bucket);
        code = make_dir(path, 0755, err);
    }
    if (code != ALX_OK) {
        return code;
    }
    if (statfs(dir->data, &file_system) != 0) {
        return alx_from_errno(err, errno, "statfs of %s", dir->data);
    }
    dir->memory_backed = (unsigned long)file_system.f_type == TMPFS_MAGIC ||
                         (unsigned long)file_system.f_type == RAMFS_MAGIC;
    return check_quota(dir->level, dir->root, dir->quota_bytes, disk_size_bytes(dir->data), err);
}

bool tiers_can_spare(const struct tiers *tiers, const struct tier_dir *dir, enum alx_code code)
{
    bool others = false;

    for (unsigned i = 0; i < tiers->dir_count; i++) {
        others = others || (tiers->dirs[i] != dir && !tiers->dirs[i]->lost);
    }
    return others && code != ALX_ALREADY_EXISTS && code != ALX_FAILED_PRECONDITION;
}

static enum alx_code open_all(const struct conf *conf, bool can_spare, struct tiers *out_tiers,
                              struct alx_error *err)
{
    struct tiers tiers = {0};
    mode_t mode = 0;
    enum alx_code code = read_mode(conf, &mode, err);

    if (code == ALX_OK) {
        code = read_tiers(conf, &tiers, err);
    }
    for (unsigned i = 0; code == ALX_OK && i < tiers.dir_count; i++) {
        code = prepare_dir(tiers.dirs[i], mode, err);
        if (code != ALX_OK && can_spare && tiers_can_spare(&tiers, tiers.dirs[i], code)) {
            LOG_ERROR("event=storage_lost dir=%s reason=\"%s\" action=start_without_it "
                      "hint=\"repair the directory and restart the worker\"",
                      tiers.dirs[i]->root, log_text(err->message));
            tiers.dirs[i]->lost = true;
            code = ALX_OK;
        }
    }
    if (code != ALX_OK) {
        tiers_close(&tiers);
        return code;
    }
    *out_tiers = tiers;
    return ALX_OK;
}

enum alx_code tiers_check_conf(const struct conf *conf, struct alx_error *err)
{
    struct tiers tiers = {0};
    mode_t mode;
    enum alx_code code = read_mode(conf, &mode, err);

    if (code == ALX_OK) {
        code = read_tiers(conf, &tiers, err);
    }
    tiers_close(&tiers);
    return code;
}

enum alx_code tiers_open(const struct conf *conf, struct tiers *out_tiers, struct alx_error *err)
{
    return open_all(conf, true, out_tiers, err);
}

void tiers_close(struct tiers *tiers)
{
    for (unsigned i = 0; i < tiers->dir_count; i++) {
        if (tiers->dirs[i]->lock_fd >= 0) {
            (void)close(tiers->dirs[i]->lock_fd); /* only a lock file */
        }
        free(tiers->dirs[i]);
    }
    *tiers = (struct tiers){0};
}

static enum alx_code remove_entry(int dir_fd, const char *path, const char *name,
                                  struct alx_error *err)
{
    char child[PATH_MAX];

    if (unlinkat(dir_fd, name, 0) == 0 || errno == ENOENT) {
        return ALX_OK;
    }
    if (errno != EISDIR && errno != EPERM) {
        return alx_from_errno(err, errno, "removing %s/%s", path, name);
    }
    if (snprintf(child, sizeof(child), "%s/%s", path, name) >= (int)sizeof(child)) {
        return alx_fail(err, ALX_INVALID_ARGUMENT, "removing %s/%s: the path is too long", path,
                        name);
    }
    enum alx_code code = tier_remove_tree(child, err);
    if (code == ALX_OK && rmdir(child) != 0 && errno != ENOENT) {
        code = alx_from_errno(err, errno, "removing %s", child);
    }
    return code;
}

enum alx_code tier_remove_tree(const char *path, struct alx_error *err)
{
    DIR *dir = opendir(path);
    enum alx_code code = ALX_OK;

    if (dir == NULL) {
        return errno == ENOENT ? ALX_OK : alx_from_errno(err, errno, "opening %s", path);
    }
    for (struct dirent *entry = readdir(dir); code == ALX_OK && entry != NULL;
         entry = readdir(dir)) {
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0) {
            code = remove_entry(dirfd(dir), path, entry->d_name, err);
        }
    }
    (void)closedir(dir); /* read-only */
    return code;
}

enum alx_code tiers_format(const struct conf *conf, struct alx_error *err)
{
    struct tiers tiers;
    enum alx_code code = open_all(conf, false, &tiers, err);

    if (code != ALX_OK) {
        return code;
    }
    for (unsigned i = 0; code == ALX_OK && i < tiers.dir_count; i++) {
        code = tier_remove_tree(tiers.dirs[i]->data, err);
        if (code == ALX_OK) {
            code = tier_remove_tree(tiers.dirs[i]->shared, err);
        }
        /* The worker recreates them, possibly as another user. */
        (void)rmdir(tiers.dirs[i]->data);
        (void)rmdir(tiers.dirs[i]->shared);
    }
    tiers_close(&tiers);
    return code;
}

void tier_dir_shared_path(const struct tier_dir *dir, char out[PATH_MAX])
{
    char name[UUID_BYTES];

    uuid_new(name);
    (void)snprintf(out, PATH_MAX, "%.*s/%s", PATH_MAX - UUID_BYTES - 1, dir->shared, name);
}

/* Return the disk space to leave free when the limit is lowered. */
static uint64_t disk_margin_bytes(const struct tier_dir *dir)
{
    return dir->quota_bytes / DISK_MARGIN_PART;
}

void tier_dir_lower_limit(struct tier_dir *dir)
{
    uint64_t margin = disk_margin_bytes(dir);
    uint64_t held = dir->used_bytes < dir->limit_bytes ? dir->used_bytes : dir->limit_bytes;

    dir->limit_bytes = held > margin ? held - margin : 0;
}

void tier_dir_raise_limit(struct tier_dir *dir, uint64_t free_bytes)
{
    uint64_t taken = tier_dir_free_bytes(dir) + 2 * disk_margin_bytes(dir);

    /* Keep a margin, or the disk would fill up repeatedly. */
    if (free_bytes > taken) {
        uint64_t more = free_bytes - taken;

        dir->limit_bytes =
            dir->quota_bytes - dir->limit_bytes > more ? dir->limit_bytes + more : dir->quota_bytes;
    }
}

static uint64_t disk_free_bytes(const struct tier_dir *dir, bool with_reserve)
{
    struct statfs disk;

    if (statfs(dir->data, &disk) != 0 || (disk.f_files > 0 && disk.f_ffree < disk.f_files / 64)) {
        return 0;
    }
    if (disk.f_blocks == 0) {
        return UINT64_MAX; /* ramfs does not know its size */
    }
    return (uint64_t)(with_reserve ? disk.f_bfree : disk.f_bavail) * (uint64_t)disk.f_frsize;
}

uint64_t tier_disk_free_bytes(const struct tier_dir *dir)
{
    return disk_free_bytes(dir, false);
}

uint64_t tier_disk_own_free_bytes(const struct tier_dir *dir)
{
    return disk_free_bytes(dir, geteuid() == 0);
}

enum tier_allocator tier_allocator_parse(const char *name)
{
    return strcmp(name, "RoundRobinAllocator") == 0 ? ALLOCATOR_ROUND_ROBIN
           : strcmp(name, "GreedyAllocator") == 0   ? ALLOCATOR_GREEDY
                                                    : ALLOCATOR_MAX_FREE;
}

static struct tier_dir *choose_in_level(struct tiers *tiers, enum tier_allocator allocator,
                                        unsigned level, uint64_t bytes, uint64_t now_ms,
                                        unsigned *cursor)
{
    struct tier_dir *best = NULL;

    for (unsigned i = 0; i < tiers->dir_count; i++) {
        unsigned at = allocator == ALLOCATOR_ROUND_ROBIN ? (*cursor + i) % tiers->dir_count : i;
        struct tier_dir *dir = tiers->dirs[at];

        if (dir->level != level || dir->lost || dir->full_until_ms > now_ms ||
            tier_dir_free_bytes(dir) < bytes) {
            continue;
        }
        if (allocator == ALLOCATOR_ROUND_ROBIN) {
            *cursor = at + 1;
        }
        if (allocator != ALLOCATOR_MAX_FREE) {
            return dir;
        }
        if (best == NULL || tier_dir_free_bytes(dir) > tier_dir_free_bytes(best)) {
            best = dir;
        }
    }
    return best;
}

struct tier_dir *tiers_choose(struct tiers *tiers, enum tier_allocator allocator,
                              unsigned level_min, uint64_t bytes_now, uint64_t bytes,
                              uint64_t now_ms, unsigned *cursor)
{
    uint64_t wants[] = {bytes > bytes_now ? bytes : bytes_now, bytes_now};

    for (size_t i = 0; i < 2; i++) {
        for (unsigned level = level_min; level < tiers->level_count; level++) {
            struct tier_dir *dir =
                choose_in_level(tiers, allocator, level, wants[i], now_ms, cursor);

            if (dir != NULL) {
                return dir;
            }
        }
    }
    return NULL;
}
