#include "worker/ufs/inflight_limit.h"

#include "common/base/assert.h"

void inflight_limit_init(struct inflight_limit *inflight_limit, uint64_t bytes_max)
{
    (void)pthread_mutex_init(&inflight_limit->lock, NULL); /* cannot fail with default attributes */
    inflight_limit->bytes = 0;
    inflight_limit->bytes_max = bytes_max;
    list_init(&inflight_limit->waiting);
}

void inflight_limit_deinit(struct inflight_limit *inflight_limit)
{
    ALX_ASSERT(inflight_limit->bytes == 0 && list_empty(&inflight_limit->waiting));
    (void)pthread_mutex_destroy(&inflight_limit->lock);
}

/* Release @left bytes and start the queued reads that fit. This loops instead of recursing, since
 * thousands may fail immediately. */
static void begin_waiting(struct inflight_limit *inflight_limit, uint64_t left)
{
    for (;;) {
        struct inflight_limit_pass *pass = NULL;
        uint64_t bytes;

        (void)pthread_mutex_lock(&inflight_limit->lock);
        ALX_ASSERT(inflight_limit->bytes >= left);
        inflight_limit->bytes -= left;
        if (!list_empty(&inflight_limit->waiting)) {
            pass = container_of(inflight_limit->waiting.next, struct inflight_limit_pass, link);
            if (inflight_limit->bytes > 0 &&
                inflight_limit->bytes + pass->bytes > inflight_limit->bytes_max) {
                pass = NULL;
            } else {
                list_remove(&pass->link);
                inflight_limit->bytes += pass->bytes;
            }
        }
        (void)pthread_mutex_unlock(&inflight_limit->lock);
        if (pass == NULL) {
            return;
        }
        bytes = pass->bytes;
        left = pass->begin(pass) ? 0 : bytes;
    }
}

void inflight_limit_enter(struct inflight_limit *inflight_limit, struct inflight_limit_pass *pass)
{
    (void)pthread_mutex_lock(&inflight_limit->lock);
    list_push_back(&inflight_limit->waiting, &pass->link);
    (void)pthread_mutex_unlock(&inflight_limit->lock);
    begin_waiting(inflight_limit, 0);
}

void inflight_limit_leave(struct inflight_limit *inflight_limit, uint64_t bytes)
{
    begin_waiting(inflight_limit, bytes);
}
