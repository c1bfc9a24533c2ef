#include "worker/ufs/inflight_limit.h"

#include "common/base/assert.h"

void flight_init(struct flight *flight, uint64_t bytes_max)
{
    (void)pthread_mutex_init(&flight->lock, NULL); /* cannot fail with default attributes */
    flight->bytes = 0;
    flight->bytes_max = bytes_max;
    list_init(&flight->waiting);
}

void flight_deinit(struct flight *flight)
{
    ALX_ASSERT(flight->bytes == 0 && list_empty(&flight->waiting));
    (void)pthread_mutex_destroy(&flight->lock);
}

/* Let those begin for whom there is room, after @left bytes have arrived. It is a loop, since each of
 * thousands may end at once. */
static void begin_waiting(struct flight *flight, uint64_t left)
{
    for (;;) {
        struct flight_pass *pass = NULL;
        uint64_t bytes;

        (void)pthread_mutex_lock(&flight->lock);
        ALX_ASSERT(flight->bytes >= left);
        flight->bytes -= left;
        if (!list_empty(&flight->waiting)) {
            pass = container_of(flight->waiting.next, struct flight_pass, link);
            if (flight->bytes > 0 && flight->bytes + pass->bytes > flight->bytes_max) {
                pass = NULL;
            } else {
                list_remove(&pass->link);
                flight->bytes += pass->bytes;
            }
        }
        (void)pthread_mutex_unlock(&flight->lock);
        if (pass == NULL) {
            return;
        }
        bytes = pass->bytes;
        left = pass->begin(pass) ? 0 : bytes;
    }
}

void flight_enter(struct flight *flight, struct flight_pass *pass)
{
    (void)pthread_mutex_lock(&flight->lock);
    list_push_back(&flight->waiting, &pass->link);
    (void)pthread_mutex_unlock(&flight->lock);
    begin_waiting(flight, 0);
}

void flight_leave(struct flight *flight, uint64_t bytes)
{
    begin_waiting(flight, bytes);
}
