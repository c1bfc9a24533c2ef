/* Files that no UFS has: for a worker that stops, and for reports of problems.
 * Thread: any but a network loop; the calls may wait for the metastore and the journal. */
#ifndef ALX_MASTER_UNPERSISTED_H
#define ALX_MASTER_UNPERSISTED_H

#include "alluxd/posix.pb-c.h"
#include "common/base/arena.h"
#include "master/access/permission.h"

struct master;

/* Handle a FindPersisted request that has `drain` set. The lists of @reply are in @arena.
 *
 * INVALID_ARGUMENT    more than 512 files
 * RESOURCE_EXHAUSTED  out of memory
 * others              the journal's */
ALX_MUST_USE enum alx_code unpersisted_drain(struct master *master,
                                             const Alluxd__Posix__FindPersistedPRequest *request,
                                             struct arena *arena,
                                             Alluxd__Posix__FindPersistedPResponse *reply,
                                             struct alx_error *err);

/* Fill @reply, in @arena, naming at most @names_max files of each kind that @caller may list.
 * Returns false when memory runs out. */
ALX_MUST_USE bool unpersisted_find_problems(struct master *master, const struct caller *caller,
                                            size_t names_max, struct arena *arena,
                                            Alluxd__Posix__GetStorageProblemsPResponse *reply);

#endif
