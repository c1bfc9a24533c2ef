#include "master/namespace/memory_read.h"

#include "master/metastore/metastore_lend.h"

#define FETCHES_MAX 64u /* then memory is too small to hold all that is looked at */

void near_read_begin(struct near_read *read, struct namespace *ns)
{
    read->ns = ns;
    read->unread = false;
    read->far.any = false;
    read->watcher = namespace_watch(&read->unread);
    read->before = metastore_lend_far();
    namespace_stay_near(read->fetches < FETCHES_MAX ? &read->far : NULL);
    namespace_rdlock(ns);
}

bool near_read_again(struct near_read *read)
{
    namespace_rdunlock(read->ns);
    namespace_stay_near(read->before);
    (void)namespace_watch(read->watcher);
    if (read->far.any) {
        namespace_fetch(read->ns, &read->far);
        read->fetches++;
        return true;
    }
    read->fetches = 0;
    if (read->unread) {
        metastore_lend_unread();
    }
    return false;
}
