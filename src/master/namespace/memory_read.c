#include "master/namespace/memory_read.h"

#include "master/metastore/metastore_arena.h"

#define FETCHES_MAX 64u /* beyond this, the cache is too small for the read */

void memory_read_begin(struct memory_read *read, struct namespace *ns)
{
    read->ns = ns;
    read->unread = false;
    read->misses.any = false;
    read->watcher = namespace_watch(&read->unread);
    read->before = metastore_thread_misses();
    namespace_use_memory_only(read->fetches < FETCHES_MAX ? &read->misses : NULL);
    namespace_rdlock(ns);
}

bool memory_read_retry(struct memory_read *read)
{
    namespace_rdunlock(read->ns);
    namespace_use_memory_only(read->before);
    (void)namespace_watch(read->watcher);
    if (read->misses.any) {
        namespace_fetch(read->ns, &read->misses);
        read->fetches++;
        return true;
    }
    read->fetches = 0;
    if (read->unread) {
        metastore_flag_read_error();
    }
    return false;
}
