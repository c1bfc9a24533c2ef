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

bool memory_read_inode(struct namespace *ns, uint64_t id, struct inode_view *out)
{
    struct memory_read read = {0};
    bool found;

    do {
        memory_read_begin(&read, ns);
        found = namespace_get(ns, id, out);
    } while (memory_read_retry(&read));
    return found;
}

const Alluxd__Journal__OptionalAttrs *memory_read_attrs(struct namespace *ns, uint64_t id,
                                                        struct arena *arena, struct inode_view *out)
{
    const Alluxd__Journal__OptionalAttrs *opt_attrs;
    struct memory_read read = {0};

    do {
        arena_reset(arena);
        memory_read_begin(&read, ns);
        opt_attrs = namespace_get(ns, id, out) ? namespace_opt_attrs(out, arena) : NULL;
    } while (memory_read_retry(&read));
    return opt_attrs;
}

bool set_walk_next(struct set_walk *walk, struct namespace *ns)
{
    if (walk->at == walk->count) {
        walk->at = 0;
        namespace_rdlock(ns);
        walk->count = namespace_set_ids(ns, walk->set, walk->id, walk->page,
                                        sizeof(walk->page) / sizeof(walk->page[0]));
        namespace_rdunlock(ns);
    }
    if (walk->count == 0) {
        return false;
    }
    walk->id = walk->page[walk->at++];
    return true;
}
