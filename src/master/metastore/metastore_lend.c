#include "master/metastore/metastore_lend.h"

#include <pthread.h>

#include "common/base/arena.h"
#include "common/base/assert.h"
#include "master/metastore/metastore.h"

#define LENT_BYTES_MAX ((size_t)4 << 30) /* a bound for our own mistakes only */

static _Thread_local struct arena *lent;
static _Thread_local bool *watcher;
static _Thread_local struct metastore_misses *far_away; /* NULL: all may be read */
static pthread_key_t lent_key;                          /* only to free it at the thread's end */

static void free_lent(void *arena)
{
    arena_free(arena);
}

static void make_key(void)
{
    int error = pthread_key_create(&lent_key, free_lent);

    ALX_ASSERT(error == 0); /* a process has 1024 */
}

static struct arena *make_lent(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    (void)pthread_once(&once, make_key);
    lent = arena_new(LENT_BYTES_MAX);
    if (lent != NULL && pthread_setspecific(lent_key, lent) != 0) {
        arena_free(lent);
        lent = NULL;
    }
    return lent;
}

void *metastore_lend(size_t bytes)
{
    if (lent == NULL && make_lent() == NULL) {
        return NULL;
    }
    return arena_alloc(lent, bytes);
}

void metastore_lend_release(void)
{
#ifdef ALLUXD_SANITIZED
    /* So that whoever keeps a text for too long is found. */
    if (lent != NULL && pthread_setspecific(lent_key, NULL) == 0) {
        arena_free(lent);
        lent = NULL;
    }
#else
    if (lent != NULL) {
        arena_reset(lent);
    }
#endif
}

void metastore_lend_unread(void)
{
    if (watcher != NULL) {
        *watcher = true;
    }
}

bool *metastore_watch(bool *unread)
{
    bool *before = watcher;

    watcher = unread;
    return before;
}

void metastore_use_memory_only(struct metastore_misses *far)
{
    far_away = far;
}

struct metastore_misses *metastore_lend_far(void)
{
    return far_away;
}
