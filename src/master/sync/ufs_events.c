#include "master/sync/ufs_events.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/clock.h"
#include "common/base/map.h"
#include "common/base/path.h"

struct ufs_events {
    size_t names_max;
    struct map by_path;
    struct list_node changes; /* in the order in which they began */
};

struct ufs_events *ufs_events_new(size_t names_max)
{
    struct ufs_events *news = calloc(1, sizeof(*news));

    if (news != NULL) {
        news->names_max = names_max;
        list_init(&news->changes);
    }
    return news;
}

void store_change_free(struct store_change *change)
{
    for (size_t i = 0; i < change->name_count; i++) {
        free(change->names[i]);
    }
    free(change->names);
    free(change);
}

void ufs_events_free(struct ufs_events *news)
{
    struct list_node *node;

    if (news == NULL) {
        return;
    }
    while ((node = list_pop_front(&news->changes)) != NULL) {
        store_change_free(container_of(node, struct store_change, link));
    }
    map_deinit(&news->by_path);
    free(news);
}

/* That of the directory, made where there is none. NULL: there is no room. */
static struct store_change *change_of(struct ufs_events *news, const char *path, uint64_t now_ms)
{
    size_t bytes = strlen(path);
    struct store_change *change = map_get_text(&news->by_path, path, bytes);

    if (change != NULL) {
        change->last_ms = now_ms;
        return change;
    }
    change = news->by_path.count < UFS_EVENTS_DIRECTORIES_MAX
                 ? calloc(1, sizeof(*change) + bytes + 1)
                 : NULL;
    if (change == NULL) {
        return NULL;
    }
    change->path = memcpy(change + 1, path, bytes + 1);
    change->names = calloc(news->names_max + 1, sizeof(*change->names));
    change->first_ms = change->last_ms = now_ms;
    if (change->names == NULL || !map_put_text(&news->by_path, change->path, bytes, change)) {
        store_change_free(change);
        return NULL;
    }
    list_push_back(&news->changes, &change->link);
    return change;
}

static bool add_name(struct ufs_events *news, struct store_change *change, const char *name)
{
    for (size_t i = 0; i < change->name_count; i++) {
        if (strcmp(change->names[i], name) == 0) {
            return true;
        }
    }
    if (change->name_count == news->names_max) {
        change->whole = true;
        return true;
    }
    change->names[change->name_count] = strdup(name);
    return change->names[change->name_count++] != NULL;
}

bool ufs_events_add(struct ufs_events *news, const char *directory, const char *name, bool tree,
                    uint64_t now_ms)
{
    char path[PATH_BUFFER_BYTES];
    struct store_change *change;

    if (tree) {
        if (!path_join(directory, name, path)) {
            return true; /* too long for the namespace as well */
        }
        change = change_of(news, path, now_ms);
        if (change != NULL) {
            change->tree = true;
        }
        return change != NULL;
    }
    change = change_of(news, directory, now_ms);
    return change != NULL && (change->tree || change->whole || add_name(news, change, name));
}

static bool is_due(const struct store_change *change, uint64_t now_ms, uint64_t busy_max_ms)
{
    uint64_t quiet_ms = clock_elapsed(now_ms, change->last_ms);
    uint64_t age_ms = clock_elapsed(now_ms, change->first_ms);

    return change->whole ? quiet_ms >= UFS_EVENTS_QUIET_MS || age_ms >= busy_max_ms
                         : quiet_ms >= UFS_EVENTS_SETTLE_MS || age_ms >= UFS_EVENTS_QUIET_MS;
}

struct store_change *ufs_events_take(struct ufs_events *news, uint64_t now_ms, uint64_t busy_max_ms)
{
    list_for_each (node, &news->changes) {
        struct store_change *change = container_of(node, struct store_change, link);

        if (is_due(change, now_ms, busy_max_ms)) {
            list_remove(&change->link);
            (void)map_remove_text(&news->by_path, change->path, strlen(change->path));
            return change;
        }
    }
    return NULL;
}

bool ufs_events_put_back(struct ufs_events *news, struct store_change *change, uint64_t now_ms)
{
    struct store_change *now = change_of(news, change->path, now_ms);
    bool kept = now != NULL;

    if (kept) {
        now->tree = now->tree || change->tree;
        now->whole = now->whole || change->whole;
    }
    for (size_t i = 0; kept && !now->whole && i < change->name_count; i++) {
        kept = add_name(news, now, change->names[i]);
    }
    store_change_free(change);
    return kept;
}
