/* The client's metadata cache (alluxio.user.metadata.cache.*): a bounded LRU cache of statuses and
 * negative entries, with expiry. Incomplete files are not cached, because they change. Thread:
 * any. */
#ifndef ALX_CLIENT_META_CACHE_H
#define ALX_CLIENT_META_CACHE_H

#include "client/private_api.h"
#include "common/base/clock.h"

struct meta_cache;

/* NULL when memory runs out. @clock is borrowed. */
struct meta_cache *meta_cache_new(size_t entries_max, uint64_t expiration_ms,
                                  const struct clock *clock);
void meta_cache_free(struct meta_cache *cache); /* NULL is a no-op */

enum meta_result { META_UNKNOWN, META_PRESENT, META_ABSENT };
/* Look up @path. On META_PRESENT the caller frees *out_status. */
enum meta_result meta_cache_get(struct meta_cache *cache, const char *path,
                                struct alx_status **out_status);
/* Cache a status that was requested at @asked_ns, by the cache's clock. It is ignored if @path was
 * invalidated since. */
void meta_cache_put(struct meta_cache *cache, const char *path, const struct alx_status *status,
                    uint64_t asked_ns);
void meta_cache_put_absent(struct meta_cache *cache, const char *path, uint64_t asked_ns);

/* Invalidate @path and its parent. @subtree also invalidates everything below, which scans the
 * whole cache. */
void meta_cache_drop(struct meta_cache *cache, const char *path, bool subtree);

#endif
