#include "common/rpc/wheel.h"

#include <string.h>

static unsigned slot_of(uint64_t tick)
{
    return (unsigned)(tick % WHEEL_SLOTS);
}

void wheel_init(struct wheel *wheel, uint64_t now_ms)
{
    for (unsigned i = 0; i < WHEEL_SLOTS; i++) {
        list_init(&wheel->slots[i]);
    }
    memset(wheel->used, 0, sizeof(wheel->used));
    wheel->tick = now_ms / WHEEL_TICK_MS;
}

void wheel_timer_init(struct wheel_timer *timer, void (*fire)(struct wheel_timer *timer))
{
    list_init(&timer->link);
    timer->due_ms = 0;
    timer->fire = fire;
}

/* The first tick that is not before @due_ms. */
static uint64_t tick_of(uint64_t due_ms)
{
    return due_ms / WHEEL_TICK_MS + (due_ms % WHEEL_TICK_MS != 0);
}

void wheel_add(struct wheel *wheel, struct wheel_timer *timer, uint64_t due_ms)
{
    uint64_t tick = tick_of(due_ms);
    unsigned slot;

    if (tick <= wheel->tick) {
        tick = wheel->tick + 1;
    }
    slot = slot_of(tick);
    timer->due_ms = due_ms;
    list_remove(&timer->link);
    list_push_back(&wheel->slots[slot], &timer->link);
    wheel->used[slot / 64] |= 1ull << (slot % 64);
}

void wheel_remove(struct wheel_timer *timer)
{
    list_remove(&timer->link);
}

static void collect_due(struct wheel *wheel, unsigned slot, uint64_t now_tick,
                        struct list_node *due)
{
    list_for_each_safe (node, &wheel->slots[slot]) {
        struct wheel_timer *timer = container_of(node, struct wheel_timer, link);

        if (tick_of(timer->due_ms) <= now_tick) {
            list_remove(node);
            list_push_back(due, node);
        }
    }
    if (list_empty(&wheel->slots[slot])) {
        wheel->used[slot / 64] &= ~(1ull << (slot % 64));
    }
}

void wheel_advance(struct wheel *wheel, uint64_t now_ms)
{
    uint64_t now_tick = now_ms / WHEEL_TICK_MS;
    struct list_node due;
    struct list_node *node;

    if (now_tick <= wheel->tick) {
        return;
    }
    list_init(&due);
    if (now_tick - wheel->tick > WHEEL_SLOTS) {
        wheel->tick = now_tick - WHEEL_SLOTS; /* one full turn sees every slot */
    }
    while (wheel->tick < now_tick) {
        unsigned slot;

        wheel->tick++;
        slot = slot_of(wheel->tick);
        if (wheel->used[slot / 64] & 1ull << (slot % 64)) {
            collect_due(wheel, slot, now_tick, &due);
        }
    }
    /* Fire after collecting: a callback may remove any of them, and timers it adds wait for a later
     * tick. */
    while ((node = list_pop_front(&due)) != NULL) {
        struct wheel_timer *timer = container_of(node, struct wheel_timer, link);

        timer->fire(timer);
    }
}

uint64_t wheel_next_ms(struct wheel *wheel)
{
    for (unsigned ahead = 1; ahead <= WHEEL_SLOTS; ahead++) {
        uint64_t tick = wheel->tick + ahead;
        unsigned slot = slot_of(tick);

        if (wheel->used[slot / 64] == 0) {
            ahead += 63 - slot % 64; /* the rest of this word */
            continue;
        }
        if ((wheel->used[slot / 64] & 1ull << (slot % 64)) == 0) {
            continue;
        }
        if (!list_empty(&wheel->slots[slot])) {
            return tick * WHEEL_TICK_MS;
        }
        wheel->used[slot / 64] &= ~(1ull << (slot % 64)); /* emptied by wheel_remove() */
    }
    return UINT64_MAX;
}
