#include "master/session/delegations.h"

#include <pthread.h>
#include <stdlib.h>

#include "common/base/list.h"
#include "common/base/map.h"

#define ENTRIES_MAX 65536u  /* directories remembered; the one used longest ago goes first */
#define CONTENDED_MS 10000u /* not lent for so long after somebody had to wait */

struct directory {
    struct list_node link; /* the front was used last */
    uint64_t id;
    uint64_t client; /* has it, or had it last and knows all its names; 0: nobody */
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
    /* Containers to give away: a stretch, and the one after it. They are this master's for good,
     * whoever leads. */
    struct stretch {
        uint64_t first;
        uint32_t count;
    } stretches[2];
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

static void forget(struct delegations *delegations, struct directory *directory)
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
        forget(delegations, container_of(delegations->all.next, struct directory, link));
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

        /* This master may have led before, and others since, who let names be added. */
        directory->client = 0;
        directory->until_ms = 0;
    }
    (void)pthread_mutex_unlock(&delegations->lock);
}

/* Those that say nothing any more, from the one used longest ago on. */
static void drop_old(struct delegations *delegations, uint64_t now_ms)
{
    while (!list_empty(&delegations->all)) {
        struct directory *oldest = container_of(delegations->all.prev, struct directory, link);
        bool spent = oldest->client == 0 && now_ms >= oldest->contended_until_ms;

        if (oldest->changes > 0 || now_ms < oldest->until_ms ||
            (!spent && delegations->by_id.count < ENTRIES_MAX)) {
            return;
        }
        forget(delegations, oldest);
    }
}

/* NULL when memory runs out. */
static struct directory *get(struct delegations *delegations, uint64_t id, uint64_t now_ms)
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
    directory = get(delegations, change->directory_id, now_ms);
    if (directory == NULL) {
        /* Without memory nothing can be counted: the caller tries again until there is some. */
        wait_until_ms = now_ms + DELEGATION_HELD_MS;
    } else if (directory->client != change->client || change->client == 0) {
        if (now_ms < directory->until_ms) {
            directory->contended_until_ms = directory->until_ms + CONTENDED_MS;
            wait_until_ms =
                directory->until_ms > wait_until_ms ? directory->until_ms : wait_until_ms;
        } else {
            directory->client = 0; /* there will be a name that it does not know */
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
    directory = map_get(&delegations->by_id, directory_id); /* there since the change began */
    directory->changes--;
    (void)pthread_mutex_unlock(&delegations->lock);
}

enum delegation_answer delegations_grant(struct delegations *delegations, uint64_t directory_id,
                                         uint64_t client, const struct delegation_names *names)
{
    uint64_t now_ms = clock_mono_ms(delegations->clock);
    enum delegation_answer answer = DELEGATION_REFUSED;
    struct directory *directory;
    bool knows_all;

    (void)pthread_mutex_lock(&delegations->lock);
    directory = get(delegations, directory_id, now_ms);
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

void delegations_take_back(struct delegations *delegations, uint64_t directory_id)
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
    struct stretch *stretches = delegations->stretches;
    uint64_t first = 0;

    (void)pthread_mutex_lock(&delegations->lock);
    if (stretches[0].count < count) { /* the few that are left are nobody's */
        stretches[0] = stretches[1];
        stretches[1].count = 0;
    }
    if (stretches[0].count >= count) {
        first = stretches[0].first;
        stretches[0].first += count;
        stretches[0].count -= count;
    }
    (void)pthread_mutex_unlock(&delegations->lock);
    return first;
}

bool delegations_want_containers(struct delegations *delegations)
{
    bool wanted;

    (void)pthread_mutex_lock(&delegations->lock);
    wanted = delegations->stretches[1].count == 0;
    (void)pthread_mutex_unlock(&delegations->lock);
    return wanted;
}

void delegations_add_containers(struct delegations *delegations, uint64_t first, uint32_t count)
{
    (void)pthread_mutex_lock(&delegations->lock);
    delegations->stretches[1] = (struct stretch){.first = first, .count = count};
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
