/* Datasets are the paths that workers account separately: each mount point, for its cache hit
 * statistics, and each path with a cache quota or an eviction policy (fsadmin pathConf add
 * --property alluxd.worker.cache.percent=N, alluxd.worker.cache.policy=NAME). */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/messages.h"
#include "master/fs/fs_service.h"

struct datasets {
    struct fs_call *call;
    Alluxd__Dataset__Dataset **list;
    size_t count;
    bool failed; /* out of memory */
};

struct path_default {
    char *path, *value; /* in the call's arena; NULL: there is none */
};

/* Find @key at @path or its nearest ancestor that has it. */
static struct path_default find_default(const char *key, struct datasets *all, const char *path)
{
    char at[PATH_BUFFER_BYTES];
    struct path_default found = {0};
    const char *value = namespace_path_default(all->call->master->ns, path, key, at);

    if (value != NULL) {
        found.path = arena_strdup(all->call->arena, at);
        found.value = arena_strdup(all->call->arena, value);
        all->failed = all->failed || found.path == NULL || found.value == NULL;
    }
    return found;
}

static void add_rules(struct datasets *all, const char *path, Alluxd__Dataset__Dataset *dataset)
{
    struct path_default percent = find_default(CONF_ALLUXD_WORKER_CACHE_PERCENT, all, path);
    struct path_default policy = find_default(CONF_ALLUXD_WORKER_CACHE_POLICY, all, path);

    if (percent.value != NULL) {
        dataset->part_path = percent.path;
        dataset->has_part_percent = true;
        dataset->part_percent = (uint32_t)strtoul(percent.value, NULL, 10);
    }
    dataset->policy_path = policy.path;
    dataset->policy = policy.value;
}

static void add_dataset(struct datasets *all, const char *path)
{
    struct arena *arena = all->call->arena;
    Alluxd__Dataset__Dataset *dataset =
        MESSAGE_APPEND(arena, all->list, all->count, &alluxd__dataset__dataset__descriptor);
    struct mount_view mount;
    const char *rest;
    int length;

    if (dataset == NULL || !namespace_mount_of(all->call->master->ns, path, &mount, &rest)) {
        all->failed = true;
        return;
    }
    length = (int)strlen(mount.ufs_uri);
    while (length > 0 && mount.ufs_uri[length - 1] == '/') {
        length--;
    }
    dataset->has_mount_id = true;
    dataset->mount_id = mount.id;
    dataset->path = arena_strdup(arena, path);
    dataset->ufs_path = arena_printf(arena, "%.*s%s", length, mount.ufs_uri,
                                     strcmp(rest, "/") != 0 ? rest : (length == 0 ? "/" : ""));
    add_rules(all, path, dataset);
    all->failed = all->failed || dataset->path == NULL || dataset->ufs_path == NULL;
}

/* Return true for exactly one of a path's dataset keys. */
static bool makes_dataset(struct namespace *ns, const char *space, const char *key)
{
    return strcmp(key, CONF_ALLUXD_WORKER_CACHE_PERCENT) == 0 ||
           (strcmp(key, CONF_ALLUXD_WORKER_CACHE_POLICY) == 0 &&
            namespace_key(ns, space, CONF_ALLUXD_WORKER_CACHE_PERCENT) == NULL);
}

static void add_configured(void *context, const char *space, const char *key, const char *value)
{
    struct datasets *all = context;
    const char *path = space + strlen(PATH_CONF_SPACE);
    struct mount_view mount;
    const char *rest;

    (void)value;
    if (makes_dataset(all->call->master->ns, space, key) &&
        namespace_mount_of(all->call->master->ns, path, &mount, &rest) && strcmp(rest, "/") != 0) {
        add_dataset(all, path); /* mount points were added already */
    }
}

bool fs_add_datasets(struct fs_call *call, Alluxio__Grpc__File__GetPinnedFileIdsPResponse *reply)
{
    struct namespace *ns = call->master->ns;
    struct datasets all = {.call = call};
    struct mount_view mount;

    namespace_rdlock(ns);
    for (size_t i = 0; !all.failed && namespace_mount_at(ns, i, &mount); i++) {
        add_dataset(&all, mount.path);
    }
    if (!all.failed) {
        namespace_keys(ns, PATH_CONF_SPACE, add_configured, &all);
    }
    namespace_rdunlock(ns);
    reply->datasets = all.list;
    reply->n_datasets = all.count;
    return !all.failed;
}
