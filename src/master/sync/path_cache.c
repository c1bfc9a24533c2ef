#include "master/sync/path_cache.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/list.h"
#include "common/base/map.h"

#define GENERATION_COUNT 1024u

struct entry {
    struct list_node link; /* in order of use, the oldest first */
    struct path_note note;
    size_t path_bytes;
    char path[];
};

struct path_cache {
    pthread_mutex_t lock;
    struct map paths;
    struct list_node order;
    size_t capacity;
    /* Indexed by path hash. A collision only drops a put. */
    uint64_t generations[GENERATION_COUNT];
};

struct path_cache *path_cache_new(size_t capacity)
{
    struct path_cache *cache = calloc(1, sizeof(*cache));

    if (cache != NULL) {
        pthread_mutex_init(&cache->lock, NULL);
        list_init(&cache->order);
        cache->capacity = capacity;
    }
    return cache;
}

static void entry_remove(struct path_cache *cache, struct entry *entry)
{
    (void)map_remove_text(&cache->paths, entry->path, entry->path_bytes);
    list_remove(&entry->link);
    free(entry);
}

void path_cache_clear(struct path_cache *cache)
{
    pthread_mutex_lock(&cache->lock);
    while (!list_empty(&cache->order)) {
        entry_remove(cache, container_of(cache->order.next, struct entry, link));
    }
    for (size_t i = 0; i < GENERATION_COUNT; i++) {
        cache->generations[i]++;
    }
    pthread_mutex_unlock(&cache->lock);
}

void path_cache_free(struct path_cache *cache)
{
    if (cache == NULL) {
        return;
    }
    path_cache_clear(cache);
    map_deinit(&cache->paths);
    pthread_mutex_destroy(&cache->lock);
    free(cache);
}

static struct entry *entry_find(struct path_cache *cache, const char *path, size_t bytes)
{
    struct entry *entry = map_get_text(&cache->paths, path, bytes);

    if (entry != NULL) {
        list_remove(&entry->link);
        list_push_back(&cache->order, &entry->link);
    }
    return entry;
}

size_t path_cache_free_slots(struct path_cache *cache)
{
    pthread_mutex_lock(&cache->lock);
    size_t free_slots = cache->capacity - cache->paths.count;
    pthread_mutex_unlock(&cache->lock);
    return free_slots;
}

bool path_cache_get(struct path_cache *cache, const char *path, struct path_note *out)
{
    pthread_mutex_lock(&cache->lock);
    struct entry *entry = entry_find(cache, path, strlen(path));
    if (entry != NULL) {
        *out = entry->note;
    }
    pthread_mutex_unlock(&cache->lock);
    return entry != NULL;
}

static int64_t later(int64_t a, int64_t b)
{
    return a > b ? a : b;
}

static void put_locked(struct path_cache *cache, const char *path, size_t bytes,
                       const struct path_note *note)
{
    struct entry *entry = entry_find(cache, path, bytes);

    if (entry != NULL) {
        if (entry->note.mount_id != note->mount_id) {
            entry->note = *note;
        }
        entry->note.self_ms = later(entry->note.self_ms, note->self_ms);
        entry->note.children_ms = later(entry->note.children_ms, note->children_ms);
        entry->note.recursive_ms = later(entry->note.recursive_ms, note->recursive_ms);
        return;
    }
    if (cache->capacity == 0) {
        return;
    }
    if (cache->paths.count >= cache->capacity) {
        entry_remove(cache, container_of(cache->order.next, struct entry, link));
    }
    entry = malloc(sizeof(*entry) + bytes + 1);
    if (entry == NULL) {
        return;
    }
    memcpy(entry->path, path, bytes + 1);
    entry->path_bytes = bytes;
    entry->note = *note;
    if (!map_put_text(&cache->paths, entry->path, bytes, entry)) {
        free(entry);
        return;
    }
    list_push_back(&cache->order, &entry->link);
}

void path_cache_put(struct path_cache *cache, const char *path, const struct path_note *note)
{
    pthread_mutex_lock(&cache->lock);
    put_locked(cache, path, strlen(path), note);
    pthread_mutex_unlock(&cache->lock);
}

static uint64_t *generation_of(struct path_cache *cache, const char *path, size_t bytes)
{
    return &cache->generations[hash_bytes(path, bytes) % GENERATION_COUNT];
}

uint64_t path_cache_generation(struct path_cache *cache, const char *path)
{
    pthread_mutex_lock(&cache->lock);
    uint64_t generation = *generation_of(cache, path, strlen(path));
    pthread_mutex_unlock(&cache->lock);
    return generation;
}

void path_cache_put_if(struct path_cache *cache, const char *path, const struct path_note *note,
                       uint64_t generation)
{
    size_t bytes = strlen(path);

    pthread_mutex_lock(&cache->lock);
    if (*generation_of(cache, path, bytes) == generation) {
        put_locked(cache, path, bytes, note);
    }
    pthread_mutex_unlock(&cache->lock);
}

static void forget_locked(struct path_cache *cache, const char *path, size_t bytes)
{
    struct entry *entry = map_get_text(&cache->paths, path, bytes);

    ++*generation_of(cache, path, bytes);
    if (entry != NULL) {
        entry_remove(cache, entry);
    }
}

void path_cache_forget(struct path_cache *cache, const char *path)
{
    size_t bytes = strlen(path);

    pthread_mutex_lock(&cache->lock);
    while (bytes > 1) {
        forget_locked(cache, path, bytes);
        while (bytes > 0 && path[--bytes] != '/') {
        }
    }
    forget_locked(cache, "/", 1);
    pthread_mutex_unlock(&cache->lock);
}
