/* The client's metadata cache (alluxio.user.metadata.cache.*): what the master said of a path, for
 * a while; also that a path does not exist. Bounded, least recently used goes first. Only complete
 * files and directories are kept: a file that is being written changes.
 * Thread: any. */
#ifndef ALX_CLIENT_META_CACHE_H
#define ALX_CLIENT_META_CACHE_H

#include "alluxd/alluxd.h"
#include "common/base/clock.h"

struct meta_cache;

/* NULL when memory runs out. @clock is borrowed. */
struct meta_cache *meta_cache_new(size_t entries_max, uint64_t expiration_ms,
                                  const struct clock *clock);
void meta_cache_free(struct meta_cache *cache); /* NULL is a no-op */

enum meta_answer { META_UNKNOWN, META_PRESENT, META_ABSENT };
/* PRESENT: *out_status is the caller's to free. */
enum meta_answer meta_cache_get(struct meta_cache *cache, const char *path,
                                struct alx_status **out_status);
/* @asked_ns: when the master was asked, by the cache's clock. What was dropped since is not kept. */
void meta_cache_put(struct meta_cache *cache, const char *path, const struct alx_status *status,
                    uint64_t asked_ns);
void meta_cache_put_absent(struct meta_cache *cache, const char *path, uint64_t asked_ns);

/* The path and its parent are no longer known; with @subtree all below it neither (a walk over the
 * whole cache). */
void meta_cache_drop(struct meta_cache *cache, const char *path, bool subtree);

#endif
