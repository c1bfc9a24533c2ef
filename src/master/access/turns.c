#include "master/access/turns.h"

#include <pthread.h>
#include <stdlib.h>

#include "common/base/list.h"

#define TURNS_MAX 10000u /* more go without order */
#define ASK_AGAIN_MS 5u  /* who is next loses no more than that */
#define WAIT_AGAIN_MS 50u

struct turn {
    struct list_node link;
    struct turn_asker asker;
    uint64_t until_ms; /* it is over then, or, not @begun, the client has lost patience */
    bool begun;
};

/* There are few at a time, so one list in the order in which they asked serves all files. */
struct turns {
    const struct clock *clock;
    pthread_mutex_t lock;
    struct list_node all;
    size_t count;
};

struct turns *turns_new(const struct clock *clock)
{
    struct turns *turns = calloc(1, sizeof(*turns));

    if (turns != NULL) {
        turns->clock = clock;
        (void)pthread_mutex_init(&turns->lock, NULL); /* cannot fail with default attributes */
        list_init(&turns->all);
    }
    return turns;
}

static void drop_turn(struct turns *turns, struct turn *turn)
{
    list_remove(&turn->link);
    turns->count--;
    free(turn);
}

void turns_free(struct turns *turns)
{
    if (turns == NULL) {
        return;
    }
    while (!list_empty(&turns->all)) {
        drop_turn(turns, container_of(turns->all.next, struct turn, link));
    }
    (void)pthread_mutex_destroy(&turns->lock);
    free(turns);
}

static void drop_expired(struct turns *turns, uint64_t now_ms)
{
    list_for_each_safe (at, &turns->all) {
        struct turn *turn = container_of(at, struct turn, link);

        if (now_ms >= turn->until_ms) {
            drop_turn(turns, turn);
        }
    }
}

/* The first at the file; or with @own the client's; or NULL. */
static struct turn *find_turn(const struct turns *turns, const struct turn_asker *asker, bool own)
{
    list_for_each (at, &turns->all) {
        struct turn *turn = container_of(at, struct turn, link);

        if (turn->asker.file == asker->file && (!own || turn->asker.client == asker->client)) {
            return turn;
        }
    }
    return NULL;
}

static uint32_t left_ms(const struct turn *turn, uint64_t now_ms, uint32_t most_ms)
{
    uint64_t left = turn->until_ms - now_ms;

    return left < most_ms ? (uint32_t)left : most_ms;
}

uint32_t turns_take(struct turns *turns, const struct turn_asker *asker, uint32_t ms)
{
    uint64_t now_ms = clock_mono_ms(turns->clock);
    struct turn *own, *first;
    uint32_t wait_ms = 0;

    (void)pthread_mutex_lock(&turns->lock);
    drop_expired(turns, now_ms);
    own = find_turn(turns, asker, true);
    if (own == NULL && turns->count < TURNS_MAX && (own = calloc(1, sizeof(*own))) != NULL) {
        own->asker = *asker;
        list_push_back(&turns->all, &own->link);
        turns->count++;
    }
    first = find_turn(turns, asker, false);
    if (own != NULL && first == own) {
        own->begun = true;
        own->until_ms = now_ms + (ms < TURN_MAX_MS ? ms : TURN_MAX_MS);
    } else if (own != NULL) {
        own->until_ms = now_ms + TURN_PATIENCE_MS;
        wait_ms = left_ms(first, now_ms, ASK_AGAIN_MS);
    }
    (void)pthread_mutex_unlock(&turns->lock);
    return wait_ms;
}

uint32_t turns_wait(struct turns *turns, const struct turn_asker *asker)
{
    uint64_t now_ms = clock_mono_ms(turns->clock);
    const struct turn *first;
    uint32_t wait_ms = 0;

    (void)pthread_mutex_lock(&turns->lock);
    drop_expired(turns, now_ms);
    first = find_turn(turns, asker, false);
    if (first != NULL && first->begun && first->asker.client != asker->client) {
        wait_ms = left_ms(first, now_ms, WAIT_AGAIN_MS);
    }
    (void)pthread_mutex_unlock(&turns->lock);
    return wait_ms;
}

void turns_end(struct turns *turns, const struct turn_asker *asker)
{
    struct turn *turn;

    (void)pthread_mutex_lock(&turns->lock);
    turn = find_turn(turns, asker, true);
    if (turn != NULL && turn->begun) {
        drop_turn(turns, turn);
    }
    (void)pthread_mutex_unlock(&turns->lock);
}

size_t turns_count(struct turns *turns)
{
    size_t count;

    (void)pthread_mutex_lock(&turns->lock);
    count = turns->count;
    (void)pthread_mutex_unlock(&turns->lock);
    return count;
}
