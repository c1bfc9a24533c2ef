#include "master/sync/ufs_events.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/clock.h"
#include "common/base/map.h"
#include "common/base/path.h"

struct ufs_events {
    size_t names_max;
    struct map by_path;
    struct list_node changes; /* oldest first */
};

struct ufs_events *ufs_events_new(size_t names_max)
{
    struct ufs_events *events = calloc(1, sizeof(*events));

    if (events != NULL) {
        events->names_max = names_max;
        list_init(&events->changes);
    }
    return events;
}

void ufs_event_batch_free(struct ufs_event_batch *change)
{
    text_list_deinit(&change->names);
    free(change);
}

void ufs_events_free(struct ufs_events *events)
{
    struct list_node *node;

    if (events == NULL) {
        return;
    }
    while ((node = list_pop_front(&events->changes)) != NULL) {
        ufs_event_batch_free(container_of(node, struct ufs_event_batch, link));
    }
    map_deinit(&events->by_path);
    free(events);
}

/* Find or create the directory's entry. Returns NULL at the limit or when memory runs out. */
static struct ufs_event_batch *change_of(struct ufs_events *events, const char *path,
                                         uint64_t now_ms)
{
    size_t bytes = strlen(path);
    struct ufs_event_batch *change = map_get_text(&events->by_path, path, bytes);

    if (change != NULL) {
        change->last_ms = now_ms;
        return change;
    }
    change = events->by_path.count < UFS_EVENTS_DIRECTORIES_MAX
                 ? calloc(1, sizeof(*change) + bytes + 1)
                 : NULL;
    if (change == NULL) {
        return NULL;
    }
    change->path = memcpy(change + 1, path, bytes + 1);
    change->first_ms = change->last_ms = now_ms;
    if (!map_put_text(&events->by_path, change->path, bytes, change)) {
        ufs_event_batch_free(change);
        return NULL;
    }
    list_push_back(&events->changes, &change->link);
    return change;
}

static bool add_name(struct ufs_events *events, struct ufs_event_batch *change, const char *name)
{
    for (size_t i = 0; i < change->names.count; i++) {
        if (strcmp(change->names.items[i], name) == 0) {
            return true;
        }
    }
    if (change->names.count == events->names_max) {
        change->whole = true;
        return true;
    }
    return text_list_add(&change->names, name);
}

bool ufs_events_add(struct ufs_events *events, const char *directory, const char *name, bool tree,
                    uint64_t now_ms)
{
    char path[PATH_BUFFER_BYTES];
    struct ufs_event_batch *change;

    if (tree) {
        if (!path_join(directory, name, path)) {
            return true; /* too long for the namespace as well */
        }
        change = change_of(events, path, now_ms);
        if (change != NULL) {
            change->tree = true;
        }
        return change != NULL;
    }
    change = change_of(events, directory, now_ms);
    return change != NULL && (change->tree || change->whole || add_name(events, change, name));
}

static bool is_due(const struct ufs_event_batch *change, uint64_t now_ms, uint64_t busy_max_ms)
{
    uint64_t quiet_ms = clock_elapsed(now_ms, change->last_ms);
    uint64_t age_ms = clock_elapsed(now_ms, change->first_ms);

    return change->whole ? quiet_ms >= UFS_EVENTS_QUIET_MS || age_ms >= busy_max_ms
                         : quiet_ms >= UFS_EVENTS_SETTLE_MS || age_ms >= UFS_EVENTS_QUIET_MS;
}

struct ufs_event_batch *ufs_events_take(struct ufs_events *events, uint64_t now_ms,
                                        uint64_t busy_max_ms)
{
    list_for_each (node, &events->changes) {
        struct ufs_event_batch *change = container_of(node, struct ufs_event_batch, link);

        if (is_due(change, now_ms, busy_max_ms)) {
            list_remove(&change->link);
            (void)map_remove_text(&events->by_path, change->path, strlen(change->path));
            return change;
        }
    }
    return NULL;
}

bool ufs_events_put_back(struct ufs_events *events, struct ufs_event_batch *change, uint64_t now_ms)
{
    struct ufs_event_batch *now = change_of(events, change->path, now_ms);
    bool kept = now != NULL;

    if (kept) {
        now->tree = now->tree || change->tree;
        now->whole = now->whole || change->whole;
    }
    for (size_t i = 0; kept && !now->whole && i < change->names.count; i++) {
        kept = add_name(events, now, change->names.items[i]);
    }
    ufs_event_batch_free(change);
    return kept;
}
