/* Handles the race between truncation and reads through the page cache.
 *
 * The kernel learns the new length from the reply to truncate(2), or to open(2) with O_TRUNC. Until
 * then it pads a short READ reply with zeros, which the reader sees as file data
 * (findings/fuse-reads-zeros-while-it-truncates.sh). So short replies wait until the kernel has
 * applied the length.
 *
 * The kernel does not report when it has. The next request from the truncating thread proves it,
 * but that thread may be waiting for the reader's page, or send no more requests. So the wait also
 * ends TRUNCATE_WAIT_TAKEN_NS after the reply; the thread needs only microseconds of CPU time.
 * Thread: any, within an operation on the node. */
#ifndef ALX_FUSE_TRUNCATE_WAIT_H
#define ALX_FUSE_TRUNCATE_WAIT_H

#include "fuse/inode/node.h"

#define TRUNCATE_WAIT_TAKEN_NS 50000000u
#define TRUNCATE_WAIT_WAIT_NS 1000000000u

/* Bracket an operation that may shorten the file: begin before any change, and end before any
 * reply. @thread sent the request (0: it is in another PID namespace). */
void truncate_wait_begin(struct node_table *nodes, struct node *node);
void truncate_wait_end(struct node_table *nodes, struct node *node, pid_t thread);
/* Record that @thread is writing or closing the file. */
void truncate_wait_see_thread(struct node_table *nodes, struct node *node, pid_t thread);

/* Wait before sending @thread a short reply for the page cache. ABORTED (ESTALE): the truncation
 * still runs after TRUNCATE_WAIT_WAIT_NS. It may be waiting for the reader's page; the kernel
 * retries the read once. */
ALX_MUST_USE enum alx_code truncate_wait_wait(struct node_table *nodes, struct node *node,
                                              pid_t thread, struct alx_error *err);

#endif
