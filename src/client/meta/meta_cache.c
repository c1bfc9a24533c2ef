#include "client/meta/meta_cache.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "client/status/file_info.h"
#include "common/base/changes.h"
#include "common/base/list.h"
#include "common/base/map.h"
#include "common/base/path.h"

struct meta_entry {
    struct list_node link;     /* in @used, most recently used first */
    struct alx_status *status; /* NULL: the path does not exist */
    uint64_t expires_ms;
    char path[];
};

struct meta_cache {
    pthread_mutex_t lock;
    struct map by_path;
    struct list_node used;
    size_t entries_max;
    uint64_t expiration_ms;
    const struct clock *clock;
    struct changes dropped;
    uint64_t subtree_dropped_ns;
};

struct meta_cache *meta_cache_new(size_t entries_max, uint64_t expiration_ms,
                                  const struct clock *clock)
{
    struct meta_cache *cache = calloc(1, sizeof(*cache));

    if (cache != NULL) {
        (void)pthread_mutex_init(&cache->lock, NULL);
        list_init(&cache->used);
        cache->entries_max = entries_max == 0 ? 1 : entries_max;
        cache->expiration_ms = expiration_ms;
        cache->clock = clock;
    }
    return cache;
}

static void free_entry(struct meta_cache *cache, struct meta_entry *entry)
{
    (void)map_remove_text(&cache->by_path, entry->path, strlen(entry->path));
    list_remove(&entry->link);
    alx_status_free(entry->status);
    free(entry);
}

static void drop_all(struct meta_cache *cache)
{
    (void)pthread_mutex_lock(&cache->lock);
    while (!list_empty(&cache->used)) {
        free_entry(cache, container_of(cache->used.next, struct meta_entry, link));
    }
    (void)pthread_mutex_unlock(&cache->lock);
}

void meta_cache_free(struct meta_cache *cache)
{
    if (cache != NULL) {
        drop_all(cache);
        map_deinit(&cache->by_path);
        (void)pthread_mutex_destroy(&cache->lock);
        free(cache);
    }
}

enum meta_result meta_cache_get(struct meta_cache *cache, const char *path,
                                struct alx_status **out_status)
{
    enum meta_result result = META_UNKNOWN;
    struct meta_entry *entry;

    (void)pthread_mutex_lock(&cache->lock);
    entry = map_get_text(&cache->by_path, path, strlen(path));
    if (entry != NULL && clock_mono_ms(cache->clock) >= entry->expires_ms) {
        free_entry(cache, entry);
        entry = NULL;
    }
    if (entry != NULL) {
        list_remove(&entry->link);
        list_push_front(&cache->used, &entry->link);
        result = META_ABSENT;
        if (entry->status != NULL) {
            *out_status = alx_status_ref(entry->status);
            result = META_PRESENT;
        }
    }
    (void)pthread_mutex_unlock(&cache->lock);
    return result;
}

/* Insert an entry, and take ownership of @status. Does nothing if out of memory. */
static void put_entry(struct meta_cache *cache, const char *path, struct alx_status *status,
                      uint64_t asked_ns)
{
    size_t bytes = strlen(path);
    struct meta_entry *entry = malloc(sizeof(*entry) + bytes + 1);
    struct meta_entry *old;

    if (entry == NULL) {
        alx_status_free(status);
        return;
    }
    memcpy(entry->path, path, bytes + 1);
    entry->status = status;
    (void)pthread_mutex_lock(&cache->lock);
    if (cache->subtree_dropped_ns > asked_ns ||
        changes_since(&cache->dropped, hash_bytes(path, bytes), asked_ns)) {
        (void)pthread_mutex_unlock(&cache->lock);
        alx_status_free(status);
        free(entry);
        return;
    }
    entry->expires_ms = clock_mono_ms(cache->clock) + cache->expiration_ms;
    old = map_get_text(&cache->by_path, path, bytes);
    if (old != NULL) {
        free_entry(cache, old);
    }
    while (cache->by_path.count >= cache->entries_max) {
        free_entry(cache, container_of(cache->used.prev, struct meta_entry, link));
    }
    list_init(&entry->link);
    if (map_put_text(&cache->by_path, entry->path, bytes, entry)) {
        list_push_front(&cache->used, &entry->link);
    } else {
        alx_status_free(entry->status);
        free(entry);
    }
    (void)pthread_mutex_unlock(&cache->lock);
}

void meta_cache_put(struct meta_cache *cache, const char *path, const struct alx_status *status,
                    uint64_t asked_ns)
{
    if (status->folder || status->completed) {
        put_entry(cache, path, alx_status_ref(status), asked_ns);
    }
}

void meta_cache_put_absent(struct meta_cache *cache, const char *path, uint64_t asked_ns)
{
    put_entry(cache, path, NULL, asked_ns);
}

static void drop_one(struct meta_cache *cache, const char *path)
{
    struct meta_entry *entry = map_get_text(&cache->by_path, path, strlen(path));

    changes_note(&cache->dropped, hash_bytes(path, strlen(path)), clock_mono_ns(cache->clock));
    if (entry != NULL) {
        free_entry(cache, entry);
    }
}

void meta_cache_drop(struct meta_cache *cache, const char *path, bool subtree)
{
    char parent[PATH_BUFFER_BYTES];

    path_parent(path, parent);
    (void)pthread_mutex_lock(&cache->lock);
    drop_one(cache, path);
    drop_one(cache, parent);
    if (subtree) {
        cache->subtree_dropped_ns = clock_mono_ns(cache->clock);
        list_for_each_safe (node, &cache->used) {
            struct meta_entry *entry = container_of(node, struct meta_entry, link);

            if (path_has_prefix(entry->path, path)) {
                free_entry(cache, entry);
            }
        }
    }
    (void)pthread_mutex_unlock(&cache->lock);
}
