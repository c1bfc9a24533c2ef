/* Files that are being made shorter while somebody reads them through the kernel's page cache.
 *
 * The kernel learns the new length from the answer to truncate(2), or to an open(2) with O_TRUNC. A READ that is answered
 * short before that is filled up with zeros, which its reader gets as the file's content
 * (findings/fuse-reads-zeros-while-it-truncates.sh). So such an answer waits until the kernel has the length.
 *
 * The kernel does not say when that is. The next request of the thread that has cut the file proves it. But that thread
 * may itself wait for the reader's page, or ask nothing more. Then TRUNCATE_WAIT_TAKEN_NS after its answer count as proof: it
 * needs some microseconds of a processor. Thread: any, in an operation on the node. */
#ifndef ALX_FUSE_TRUNCATE_WAIT_H
#define ALX_FUSE_TRUNCATE_WAIT_H

#include "fuse/inode/node.h"

#define TRUNCATE_WAIT_TAKEN_NS 50000000u
#define TRUNCATE_WAIT_WAIT_NS 1000000000u

/* An operation that may make the file shorter calls the first before it changes anything, and the second before it
 * answers, whatever the answer is. @thread made the request (0: it is in another PID namespace). */
void truncate_wait_begin(struct node_table *nodes, struct node *node);
void truncate_wait_end(struct node_table *nodes, struct node *node, pid_t thread);
/* @thread writes to the file, or closes it. */
void truncate_wait_see_thread(struct node_table *nodes, struct node *node, pid_t thread);

/* Before @thread gets a short answer for the page cache. ABORTED (ESTALE): the file is still being cut after
 * TRUNCATE_WAIT_WAIT_NS. That operation may wait for the reader's page; the kernel asks for it once more. */
ALX_MUST_USE enum alx_code truncate_wait_wait(struct node_table *nodes, struct node *node,
                                              pid_t thread, struct alx_error *err);

#endif
