#include "master/session/delegations.h"

#include <pthread.h>
#include <stdlib.h>

#include "common/base/list.h"
#include "common/base/map.h"

#define ENTRIES_MAX 65536u  /* directories tracked; evicted in LRU order */
#define CONTENDED_MS 10000u /* no delegation for this long after a conflict */

struct directory {
    struct list_node link; /* most recently used first */
    uint64_t id;
    uint64_t client; /* current holder, or last one if it still knows all names; 0: none */
    uint64_t until_ms;
    uint64_t contended_until_ms;
    unsigned changes; /* names being added */
    bool is_new;      /* as delegations_note_new() */
};

struct delegations {
    const struct clock *clock;
    pthread_mutex_t lock;
    struct map by_id; /* directory id -> struct directory */
    struct list_node all;
    uint64_t closed_until_ms;
    /* Container ids to hand out: the current range and the next. They stay reserved for this master
     * across leader changes. */
    struct id_range {
        uint64_t first;
        uint32_t count;
    } ranges[2];
};

struct delegations *delegations_new(const struct clock *clock)
{
    struct delegations *delegations = calloc(1, sizeof(*delegations));

    if (delegations != NULL) {
        delegations->clock = clock;
        (void)pthread_mutex_init(&delegations->lock,
                                 NULL); /* cannot fail with default attributes */
        list_init(&delegations->all);
    }
    return delegations;
}

static void remove_directory(struct delegations *delegations, struct directory *directory)
{
    list_remove(&directory->link);
    (void)map_remove(&delegations->by_id, directory->id);
    free(directory);
}

void delegations_free(struct delegations *delegations)
{
    if (delegations == NULL) {
        return;
    }
    while (!list_empty(&delegations->all)) {
        remove_directory(delegations, container_of(delegations->all.next, struct directory, link));
    }
    map_deinit(&delegations->by_id);
    (void)pthread_mutex_destroy(&delegations->lock);
    free(delegations);
}

void delegations_lead(struct delegations *delegations)
{
    (void)pthread_mutex_lock(&delegations->lock);
    delegations->closed_until_ms = clock_mono_ms(delegations->clock) + DELEGATION_HELD_MS;
    list_for_each (node, &delegations->all) {
        struct directory *directory = container_of(node, struct directory, link);

        /* Another leader may have added names since this master last led. */
        directory->client = 0;
        directory->until_ms = 0;
    }
    (void)pthread_mutex_unlock(&delegations->lock);
}

/* Evict obsolete entries, least recently used first. */
static void drop_old(struct delegations *delegations, uint64_t now_ms)
{
    while (!list_empty(&delegations->all)) {
        struct directory *oldest = container_of(delegations->all.prev, struct directory, link);
        bool spent = oldest->client == 0 && now_ms >= oldest->contended_until_ms;

        if (oldest->changes > 0 || now_ms < oldest->until_ms ||
            (!spent && delegations->by_id.count < ENTRIES_MAX)) {
            return;
        }
        remove_directory(delegations, oldest);
    }
}

/* Find or create the entry. Returns NULL when memory runs out. */
static struct directory *get_directory(struct delegations *delegations, uint64_t id,
                                       uint64_t now_ms)
{
    struct directory *directory = map_get(&delegations->by_id, id);

    if (directory != NULL) {
        list_remove(&directory->link);
        list_push_front(&delegations->all, &directory->link);
        return directory;
    }
    drop_old(delegations, now_ms);
    directory = calloc(1, sizeof(*directory));
    if (directory == NULL || !map_put(&delegations->by_id, id, directory)) {
        free(directory);
        return NULL;
    }
    directory->id = id;
    list_push_front(&delegations->all, &directory->link);
    return directory;
}

uint32_t delegations_begin_change(struct delegations *delegations,
                                  const struct delegation_change *change)
{
    uint64_t now_ms = clock_mono_ms(delegations->clock), wait_until_ms = 0;
    struct directory *directory;

    (void)pthread_mutex_lock(&delegations->lock);
    if (!change->at_once) {
        wait_until_ms = delegations->closed_until_ms;
    }
    directory = get_directory(delegations, change->directory_id, now_ms);
    if (directory == NULL) {
        /* The change cannot be tracked without memory, so make the caller retry. */
        wait_until_ms = now_ms + DELEGATION_HELD_MS;
    } else if (directory->client != change->client || change->client == 0) {
        if (now_ms < directory->until_ms) {
            directory->contended_until_ms = directory->until_ms + CONTENDED_MS;
            wait_until_ms =
                directory->until_ms > wait_until_ms ? directory->until_ms : wait_until_ms;
        } else {
            directory->client = 0; /* the last holder will not know the new name */
        }
    }
    if (now_ms >= wait_until_ms) {
        directory->changes++;
    }
    (void)pthread_mutex_unlock(&delegations->lock);
    return now_ms >= wait_until_ms ? 0 : (uint32_t)(wait_until_ms - now_ms);
}

void delegations_end_change(struct delegations *delegations, uint64_t directory_id)
{
    struct directory *directory;

    (void)pthread_mutex_lock(&delegations->lock);
    directory = map_get(&delegations->by_id, directory_id); /* exists while a change runs */
    directory->changes--;
    (void)pthread_mutex_unlock(&delegations->lock);
}

enum delegation_result delegations_grant(struct delegations *delegations, uint64_t directory_id,
                                         uint64_t client, const struct delegation_names *names)
{
    uint64_t now_ms = clock_mono_ms(delegations->clock);
    enum delegation_result answer = DELEGATION_REFUSED;
    struct directory *directory;
    bool knows_all;

    (void)pthread_mutex_lock(&delegations->lock);
    directory = get_directory(delegations, directory_id, now_ms);
    if (directory != NULL && now_ms >= directory->contended_until_ms &&
        now_ms >= delegations->closed_until_ms && client != 0) {
        knows_all = directory->client == client && names->known;
        if (knows_all && (names->complete || (directory->is_new && now_ms < directory->until_ms))) {
            answer = DELEGATION_RENEWED;
        } else if (names->complete &&
                   (directory->client == client ||
                    (now_ms >= directory->until_ms && directory->changes == 0))) {
            answer = DELEGATION_GRANTED;
        }
    }
    if (answer != DELEGATION_REFUSED) {
        directory->client = client;
        directory->until_ms = now_ms + DELEGATION_HELD_MS;
    }
    (void)pthread_mutex_unlock(&delegations->lock);
    return answer;
}

void delegations_note_new(struct delegations *delegations, uint64_t directory_id, bool is_new)
{
    struct directory *directory;

    (void)pthread_mutex_lock(&delegations->lock);
    directory = map_get(&delegations->by_id, directory_id);
    if (directory != NULL) {
        directory->is_new = is_new;
    }
    (void)pthread_mutex_unlock(&delegations->lock);
}

void delegations_revoke(struct delegations *delegations, uint64_t directory_id)
{
    struct directory *directory;

    (void)pthread_mutex_lock(&delegations->lock);
    directory = map_get(&delegations->by_id, directory_id);
    if (directory != NULL) {
        directory->client = 0;
        directory->until_ms = 0;
    }
    (void)pthread_mutex_unlock(&delegations->lock);
}

uint64_t delegations_take_containers(struct delegations *delegations, uint32_t count)
{
    struct id_range *ranges = delegations->ranges;
    uint64_t first = 0;

    (void)pthread_mutex_lock(&delegations->lock);
    if (ranges[0].count < count) { /* discard the remainder */
        ranges[0] = ranges[1];
        ranges[1].count = 0;
    }
    if (ranges[0].count >= count) {
        first = ranges[0].first;
        ranges[0].first += count;
        ranges[0].count -= count;
    }
    (void)pthread_mutex_unlock(&delegations->lock);
    return first;
}

bool delegations_want_containers(struct delegations *delegations)
{
    bool wanted;

    (void)pthread_mutex_lock(&delegations->lock);
    wanted = delegations->ranges[1].count == 0;
    (void)pthread_mutex_unlock(&delegations->lock);
    return wanted;
}

void delegations_add_containers(struct delegations *delegations, uint64_t first, uint32_t count)
{
    (void)pthread_mutex_lock(&delegations->lock);
    delegations->ranges[1] = (struct id_range){.first = first, .count = count};
    (void)pthread_mutex_unlock(&delegations->lock);
}

size_t delegations_count(struct delegations *delegations)
{
    size_t count;

    (void)pthread_mutex_lock(&delegations->lock);
    count = delegations->by_id.count;
    (void)pthread_mutex_unlock(&delegations->lock);
    return count;
}
