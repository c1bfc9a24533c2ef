#include "fuse/inode/truncate_wait.h"

#include <errno.h>
#include <time.h>

#include "common/base/assert.h"
#include "common/base/clock.h"

#define PAUSE_NS 500000

void truncate_wait_begin(struct node_table *nodes, struct node *node)
{
    node_hold(nodes, node); /* an interrupted caller gets its reply early */
    node_lock(nodes, node);
    node->use->truncations++;
    node_unlock(nodes, node);
}

void truncate_wait_end(struct node_table *nodes, struct node *node, pid_t thread)
{
    node_lock(nodes, node);
    ALX_ASSERT(node->use->truncations > 0);
    node->use->truncations--;
    node->use->truncating_thread = thread;
    node->use->truncated_ns = clock_mono_ns(clock_real());
    node_unlock(nodes, node);
    node_unhold(nodes, node);
}

void truncate_wait_see_thread(struct node_table *nodes, struct node *node, pid_t thread)
{
    node_lock(nodes, node);
    if (node->use->truncating_thread == thread) {
        node->use->truncated_ns = 0;
    }
    node_unlock(nodes, node);
}

static bool is_unknown_to_kernel(struct node_table *nodes, struct node *node, uint64_t now_ns)
{
    bool unknown;

    node_lock(nodes, node);
    unknown =
        node->use->truncations > 0 ||
        (node->use->truncated_ns != 0 && now_ns < node->use->truncated_ns + TRUNCATE_WAIT_TAKEN_NS);
    node_unlock(nodes, node);
    return unknown;
}

enum alx_code truncate_wait_wait(struct node_table *nodes, struct node *node, pid_t thread,
                                 struct alx_error *err)
{
    const struct timespec pause = {.tv_nsec = PAUSE_NS};
    uint64_t begun_ns = clock_mono_ns(clock_real()), now_ns = begun_ns;

    if (thread != 0) { /* 0 does not identify a thread */
        truncate_wait_see_thread(nodes, node, thread);
    }
    while (is_unknown_to_kernel(nodes, node, now_ns)) {
        if (now_ns >= begun_ns + TRUNCATE_WAIT_WAIT_NS) {
            return alx_fail_posix(err, ALX_ABORTED, ESTALE, "the file is being made shorter");
        }
        (void)nanosleep(&pause, NULL);
        now_ns = clock_mono_ns(clock_real());
    }
    return ALX_OK;
}
