/* An in-memory LRU cache of facts about paths: which are absent from their UFS, and when a path was
 * last synced. Thread: any. */
#ifndef ALX_MASTER_PATH_CACHE_H
#define ALX_MASTER_PATH_CACHE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct path_cache;

struct path_note {
    int64_t mount_id;
    int64_t self_ms;      /* monotonic time for the path itself; 0: never */
    int64_t children_ms;  /* including its children */
    int64_t recursive_ms; /* including its whole subtree */
};

/* @capacity paths at most; 0 remembers nothing. NULL when memory runs out. */
struct path_cache *path_cache_new(size_t capacity);
void path_cache_free(struct path_cache *cache);

/* Return how many more paths fit before one is evicted. */
size_t path_cache_free_slots(struct path_cache *cache);
bool path_cache_get(struct path_cache *cache, const char *path, struct path_note *out);
/* Merge @note, keeping the newest times. Another mount id replaces the entry. Best effort. */
void path_cache_put(struct path_cache *cache, const char *path, const struct path_note *note);

/* Guard a put against races. path_cache_forget() increments the path's generation, and a put with
 * an older generation is ignored. */
uint64_t path_cache_generation(struct path_cache *cache, const char *path);
void path_cache_put_if(struct path_cache *cache, const char *path, const struct path_note *note,
                       uint64_t generation);
/* Forget a path and all its ancestors. */
void path_cache_forget(struct path_cache *cache, const char *path);
/* Forget everything. */
void path_cache_clear(struct path_cache *cache);

#endif
