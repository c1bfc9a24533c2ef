/* mount_get() finds a mount in the table, or fetches it from the master. mount_open_ufs() opens the
 * UFS on first use.
 *
 * The master may change a mount, so it is fetched again when its TTL expires, when the UFS could
 * not be opened, or when a path is outside its root. A changed mount replaces the table entry. The
 * old one stays in memory for its remaining users. */
#include "worker/ufs/ufs_mounts.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/base/map.h"
#include "common/base/path.h"
#include "common/metrics/metrics.h"

#define POOL_THREADS 32u
#define POOL_QUEUE_MAX 16384u

struct mount {
    int64_t id;
    struct mount_info info;
    pthread_mutex_t lock;          /* held while the UFS is opened */
    struct ufs *ufs;               /* NULL before the first use */
    _Atomic uint64_t refreshed_ms; /* time of the last lookup at the master */
    _Atomic bool failed;           /* the open failed; the mount may have changed since */
    struct pool *pool;
    bool is_async;
    struct inflight_limit inflight_limit;
    struct metric *bytes_read, *bytes_written;
    struct mount *next; /* in the owner's list */
};

struct mounts {
    pthread_mutex_t lock;
    mount_lookup_fn lookup;
    void *context;
    struct mounts_limits limits;
    struct map table;  /* id -> mount */
    struct mount *all; /* includes replaced mounts, which may still be in use */
};

enum alx_code mounts_new(mount_lookup_fn lookup, void *context, const struct mounts_limits *limits,
                         struct mounts **out_mounts, struct alx_error *err)
{
    struct mounts *mounts = calloc(1, sizeof(*mounts));

    if (mounts == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "mounts: out of memory");
    }
    (void)pthread_mutex_init(&mounts->lock, NULL); /* cannot fail with default attributes */
    mounts->lookup = lookup;
    mounts->context = context;
    mounts->limits = *limits;
    *out_mounts = mounts;
    return ALX_OK;
}

static void free_mount(struct mount *mount)
{
    if (mount != NULL) {
        pool_free(mount->pool);
        ufs_close(mount->ufs);
        mount_info_free(&mount->info);
        inflight_limit_deinit(&mount->inflight_limit);
        (void)pthread_mutex_destroy(&mount->lock);
        free(mount);
    }
}

void mounts_close(struct mounts *mounts)
{
    struct mount *mount;

    if (mounts == NULL) {
        return;
    }
    /* New mounts are added at the head, and no thread can add one any more. */
    (void)pthread_mutex_lock(&mounts->lock);
    mount = mounts->all;
    (void)pthread_mutex_unlock(&mounts->lock);
    for (; mount != NULL; mount = mount->next) {
        pool_close(mount->pool);
    }
}

void mounts_free(struct mounts *mounts)
{
    if (mounts == NULL) {
        return;
    }
    while (mounts->all != NULL) {
        struct mount *mount = mounts->all;

        mounts->all = mount->next;
        free_mount(mount);
    }
    map_deinit(&mounts->table);
    (void)pthread_mutex_destroy(&mounts->lock);
    free(mounts);
}

static struct mount *find_known(struct mounts *mounts, int64_t mount_id)
{
    struct mount *mount;

    (void)pthread_mutex_lock(&mounts->lock);
    mount = map_get(&mounts->table, (uint64_t)mount_id);
    (void)pthread_mutex_unlock(&mounts->lock);
    return mount != NULL && !atomic_load(&mount->failed) ? mount : NULL;
}

static void renew_ttl(struct mount *mount)
{
    atomic_store(&mount->refreshed_ms, clock_mono_ms(clock_real()));
}

struct mount *mount_find(struct mounts *mounts, int64_t mount_id)
{
    struct mount *mount = find_known(mounts, mount_id);

    return mount != NULL &&
                   clock_elapsed(clock_mono_ms(clock_real()), atomic_load(&mount->refreshed_ms)) <
                       mounts->limits.trust_ms
               ? mount
               : NULL;
}

/* Fetch a mount from the master and strip trailing slashes from its URI, except "/" itself. */
static enum alx_code fetch_mount_info(struct mounts *mounts, int64_t mount_id,
                                      struct mount_info *out, struct alx_error *err)
{
    enum alx_code code = mounts->lookup(mounts->context, mount_id, out, err);

    if (code == ALX_OK) {
        for (size_t length = strlen(out->uri); length > 1 && out->uri[length - 1] == '/';
             length--) {
            out->uri[length - 1] = '\0';
        }
    }
    return code;
}

/* Takes ownership of @info. */
static enum alx_code new_mount(const struct mounts *mounts, int64_t mount_id,
                               const struct mount_info *info, struct mount **out_mount,
                               struct alx_error *err)
{
    struct mount *mount = calloc(1, sizeof(*mount));
    struct mount_info taken = *info;
    const struct ufs_capabilities *can = ufs_capabilities_of_uri(info->uri);
    char name[24];
    enum alx_code code;

    if (mount == NULL) {
        mount_info_free(&taken);
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "mount: out of memory");
    }
    mount->id = mount_id;
    mount->info = taken;
    renew_ttl(mount);
    (void)pthread_mutex_init(&mount->lock, NULL); /* cannot fail with default attributes */
    mount->is_async = can != NULL && can->async;
    inflight_limit_init(&mount->inflight_limit, mounts->limits.flight_bytes_max);
    (void)snprintf(name, sizeof(name), "ufs%" PRId64, mount_id);
    code = pool_new(name, POOL_THREADS, POOL_QUEUE_MAX, &mount->pool, err);
    if (code == ALX_OK) {
        mount->bytes_read =
            metric_counter_of("Worker.BytesReadPerUfs", "UFS", taken.uri, "bytes of one UFS");
        mount->bytes_written =
            metric_counter_of("Worker.BytesWrittenPerUfs", "UFS", taken.uri, "bytes of one UFS");
        if (mount->bytes_read == NULL || mount->bytes_written == NULL) {
            code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "mount: out of memory");
        }
    }
    if (code != ALX_OK) {
        free_mount(mount);
        return code;
    }
    *out_mount = mount;
    return ALX_OK;
}

static bool same_info(const struct mount_info *a, const struct mount_info *b)
{
    bool same = strcmp(a->uri, b->uri) == 0 && a->option_count == b->option_count;

    for (size_t i = 0; same && i < a->option_count; i++) {
        same = strcmp(a->options[i].key, b->options[i].key) == 0 &&
               strcmp(a->options[i].value, b->options[i].value) == 0;
    }
    return same;
}

/* Fetch a mount from the master. Return the existing entry if it is unchanged, or else replace
 * it. */
static enum alx_code refresh_mount(struct mounts *mounts, int64_t mount_id,
                                   struct mount **out_mount, struct alx_error *err)
{
    struct mount_info info = {0};
    struct mount *fresh = NULL, *mount, *spare = NULL;
    enum alx_code code = fetch_mount_info(mounts, mount_id, &info, err);

    if (code == ALX_OK) {
        code = new_mount(mounts, mount_id, &info, &fresh, err);
    }
    if (code != ALX_OK) {
        return code;
    }
    (void)pthread_mutex_lock(&mounts->lock);
    mount = map_get(&mounts->table, (uint64_t)mount_id);
    if (mount != NULL && same_info(&mount->info, &fresh->info)) {
        spare = fresh;
    } else if (map_put(&mounts->table, (uint64_t)mount_id, fresh)) {
        mount = fresh;
        mount->next = mounts->all;
        mounts->all = mount;
    } else {
        spare = fresh;
        code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "mount: out of memory");
    }
    (void)pthread_mutex_unlock(&mounts->lock);
    free_mount(spare);
    if (code == ALX_OK) {
        *out_mount = mount;
    }
    return code;
}

enum alx_code mount_get(struct mounts *mounts, int64_t mount_id, struct mount **out_mount,
                        struct alx_error *err)
{
    struct mount *mount = mount_find(mounts, mount_id);
    enum alx_code code;

    if (mount != NULL) {
        *out_mount = mount;
        return ALX_OK;
    }
    mount = find_known(mounts, mount_id);
    if (mount != NULL) { /* let others use it during the refresh */
        renew_ttl(mount);
    }
    code = refresh_mount(mounts, mount_id, out_mount, err);
    if (mount != NULL && code != ALX_OK && code != ALX_NOT_FOUND) {
        alx_error_clear(err); /* keep the old entry if the master is unavailable */
        *out_mount = mount;
        code = ALX_OK;
    }
    return code;
}

/* INVALID_ARGUMENT: the path is outside the mount. */
static enum alx_code relative_path(const struct mount *mount, const char *ufs_path, char *out,
                                   struct alx_error *err)
{
    const char *uri = mount->info.uri;
    size_t bytes = strcmp(uri, "/") == 0 ? 0 : strlen(uri);

    if (strncmp(ufs_path, uri, bytes) != 0 || (ufs_path[bytes] != '/' && ufs_path[bytes] != '\0')) {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "%s does not lie under %s, the root of mount %" PRId64, ufs_path, uri,
                        mount->id);
    }
    return path_normalize(ufs_path[bytes] == '\0' ? "/" : ufs_path + bytes, out, err);
}

enum alx_code mount_locate(struct mounts *mounts, int64_t mount_id, const char *ufs_path,
                           struct mount **out_mount, char *out_path, struct alx_error *err)
{
    struct mount *mount = NULL;
    struct alx_error elsewhere = {0};
    enum alx_code code = mount_get(mounts, mount_id, &mount, err);

    if (code == ALX_OK && relative_path(mount, ufs_path, out_path, &elsewhere) != ALX_OK) {
        code = refresh_mount(mounts, mount_id, &mount, err);
        if (code == ALX_OK) {
            code = relative_path(mount, ufs_path, out_path, err);
        }
    }
    if (code == ALX_OK) {
        *out_mount = mount;
    }
    return code;
}

enum alx_code mount_open_ufs(struct mount *mount, struct ufs **out_ufs, struct alx_error *err)
{
    enum alx_code code = ALX_OK;

    (void)pthread_mutex_lock(&mount->lock);
    if (mount->ufs == NULL) {
        code = ufs_open(mount->info.uri, mount->info.options, mount->info.option_count, &mount->ufs,
                        err);
        if (code == ALX_NOT_FOUND) { /* callers would take that for a missing file */
            code = alx_fail_posix(err, ALX_UNAVAILABLE, ALX_ERRNO_UFS,
                                  "the under file system %.300s is not there", mount->info.uri);
        }
        atomic_store(&mount->failed, code != ALX_OK);
    }
    if (code == ALX_OK) {
        *out_ufs = mount->ufs;
    }
    (void)pthread_mutex_unlock(&mount->lock);
    return code;
}

struct pool *mount_pool(const struct mount *mount)
{
    return mount->pool;
}

struct inflight_limit *mount_inflight_limit(struct mount *mount)
{
    return mount->is_async ? &mount->inflight_limit : NULL;
}

void mount_count_read(const struct mount *mount, uint64_t bytes)
{
    metric_add(mount->bytes_read, (int64_t)bytes);
}

void mount_count_written(const struct mount *mount, uint64_t bytes)
{
    metric_add(mount->bytes_written, (int64_t)bytes);
}
