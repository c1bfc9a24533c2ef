/* Delegation support for request handlers; see delegations.h. */
#ifndef ALX_MASTER_FS_DELEGATE_H
#define ALX_MASTER_FS_DELEGATE_H

#include "master/fs/fs_call.h"
#include "master/session/delegations.h"

/* Create the queue of delayed restarts. Returns NULL when memory runs out. */
struct fs_delays *fs_delays_new(struct master *master);
void fs_delays_free(struct fs_delays *delays); /* after the pools; NULL is a no-op */

/* Consume the call and restart its handler after @ms. */
void fs_restart_after(struct fs_call *call, uint32_t ms);

/* Return the client id: Alluxd clients put it in the high half of operation ids. 0: none. */
uint64_t fs_client_of(const Alluxio__Grpc__File__FsOpPId *operation);

/* Call before adding a name to a directory, or removing or replacing it; at most two per call. The
 * change lasts until the call ends or restarts. Returns false if another client holds a delegation.
 * The call is then consumed, and restarts when that expires. */
ALX_MUST_USE bool fs_begin_change(struct fs_call *call, const struct delegation_change *change);
/* Does nothing if no change was begun. */
void fs_end_change(struct fs_call *call);

/* Delegate the directory if @wanted (may be NULL) and possible, then continue with @next, possibly
 * in a pool. Call it on the journal's thread or in a pool, without locks. */
void fs_delegate(struct fs_call *call, uint64_t directory_id, uint64_t client,
                 const Alluxd__Posix__DelegationRequest *wanted, fs_step_fn next);
/* Append the result of fs_delegate() as fields 2 and 3. Returns false when memory runs out. */
ALX_MUST_USE bool fs_append_delegation(const struct fs_call *call, struct buf *out);

#endif
