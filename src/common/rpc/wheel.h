/* Hashed timer wheel with O(1) add and remove, for many deadlines that mostly never expire. Pure
 * logic: the owner supplies the time and asks when to call again. Thread: one at a time. A timer
 * belongs to the struct that embeds it. */
#ifndef ALX_RPC_WHEEL_H
#define ALX_RPC_WHEEL_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/list.h"

#define WHEEL_TICK_MS 8u
#define WHEEL_SLOTS 512u /* about 4 s per revolution; later timers wait several */

struct wheel_timer {
    struct list_node link;
    uint64_t due_ms;
    void (*fire)(struct wheel_timer *timer); /* once; may add and remove any timer */
};

struct wheel {
    struct list_node slots[WHEEL_SLOTS];
    uint64_t used[WHEEL_SLOTS / 64]; /* bit set: the slot may hold timers */
    uint64_t tick;                   /* last tick processed */
};

void wheel_init(struct wheel *wheel, uint64_t now_ms);
void wheel_timer_init(struct wheel_timer *timer, void (*fire)(struct wheel_timer *timer));
/* Arm or re-arm @timer to fire at @due_ms or up to a tick later. */
void wheel_add(struct wheel *wheel, struct wheel_timer *timer, uint64_t due_ms);
/* A no-op if @timer is not armed. */
void wheel_remove(struct wheel_timer *timer);
void wheel_advance(struct wheel *wheel, uint64_t now_ms);
/* Return when to advance next: never after the first due timer, sometimes before. UINT64_MAX if no
 * timer is armed. */
uint64_t wheel_next_ms(struct wheel *wheel);

#endif
