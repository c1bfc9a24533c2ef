#include "master/metastore/metastore_arena.h"

#include <pthread.h>

#include "common/base/arena.h"
#include "common/base/assert.h"
#include "master/metastore/metastore.h"

#define ARENA_BYTES_MAX ((size_t)4 << 30) /* sanity limit */

static _Thread_local struct arena *thread_arena;
static _Thread_local bool *unread_flag;
static _Thread_local struct metastore_misses *thread_misses; /* NULL: disk reads are allowed */
static pthread_key_t arena_key;                              /* frees the arena at thread exit */

static void free_thread_arena(void *arena)
{
    arena_free(arena);
}

static void make_key(void)
{
    int error = pthread_key_create(&arena_key, free_thread_arena);

    ALX_ASSERT(error == 0); /* a process has 1024 keys */
}

static struct arena *make_thread_arena(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;

    (void)pthread_once(&once, make_key);
    thread_arena = arena_new(ARENA_BYTES_MAX);
    if (thread_arena != NULL && pthread_setspecific(arena_key, thread_arena) != 0) {
        arena_free(thread_arena);
        thread_arena = NULL;
    }
    return thread_arena;
}

void *metastore_arena_alloc(size_t bytes)
{
    if (thread_arena == NULL && make_thread_arena() == NULL) {
        return NULL;
    }
    return arena_alloc(thread_arena, bytes);
}

void metastore_arena_release(void)
{
#ifdef ALLUXD_SANITIZED
    /* Free the arena, so that the sanitizer detects use after release. */
    if (thread_arena != NULL && pthread_setspecific(arena_key, NULL) == 0) {
        arena_free(thread_arena);
        thread_arena = NULL;
    }
#else
    if (thread_arena != NULL) {
        arena_reset(thread_arena);
    }
#endif
}

void metastore_flag_read_error(void)
{
    if (unread_flag != NULL) {
        *unread_flag = true;
    }
}

bool *metastore_watch(bool *unread)
{
    bool *before = unread_flag;

    unread_flag = unread;
    return before;
}

void metastore_use_memory_only(struct metastore_misses *misses)
{
    thread_misses = misses;
}

struct metastore_misses *metastore_thread_misses(void)
{
    return thread_misses;
}
