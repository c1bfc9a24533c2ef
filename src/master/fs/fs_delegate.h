/* What the handlers of changes have to do with delegations (delegations.h). */
#ifndef ALX_MASTER_FS_DELEGATE_H
#define ALX_MASTER_FS_DELEGATE_H

#include "master/fs/fs_call.h"
#include "master/session/delegations.h"

/* Calls that begin anew after a while. NULL when memory runs out. */
struct fs_delays *fs_delays_new(struct master *master);
void fs_delays_free(struct fs_delays *delays); /* after the pools; NULL is a no-op */

/* The call is given away, and begins anew after so many ms. */
void fs_restart_after(struct fs_call *call, uint32_t ms);

/* The client that sends an operation: ours keeps the first half of its ids. 0: no id. */
uint64_t fs_client_of(const Alluxio__Grpc__File__FsOpPId *operation);

/* Call it before a name is added to a directory, or the directory is removed or replaced: for two of
 * them at most. It holds until the call ends or begins anew. False: another client has the directory. The
 * call is given away, and begins anew when the loan is over. */
ALX_MUST_USE bool fs_begin_change(struct fs_call *call, const struct delegation_change *change);
/* Harmless without a change. */
void fs_end_change(struct fs_call *call);

/* Lend the directory to the caller when it asks for that and it is possible, then go on with @next,
 * maybe in a pool. @wanted may be NULL. On the journal's thread or in a pool; not under a lock. */
void fs_delegate(struct fs_call *call, uint64_t directory_id, uint64_t client,
                 const Alluxd__Posix__DelegationRequest *wanted, fs_step_fn next);
/* Append what fs_delegate() came to, as fields 2 and 3 of the reply. False: out of memory. */
ALX_MUST_USE bool fs_append_delegation(const struct fs_call *call, struct buf *out);

#endif
