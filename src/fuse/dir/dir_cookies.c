#include "fuse/dir/dir_cookies.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/assert.h"
#include "common/base/list.h"
#include "common/base/map.h"

#define BLOCK PLACES_FIRST /* numbers for one call of places_add() */

/* Of one call. Their numbers begin at @block * BLOCK. */
struct names {
    struct list_node link; /* in places->all */
    uint64_t block;
    size_t bytes;
    /* One after the other. A byte says how much each begins as the one before; its rest follows, and a 0. */
    char text[];
};

struct places {
    pthread_mutex_t lock;
    struct list_node all; /* the front is the newest */
    struct map by_block;
    uint64_t blocks; /* numbered so far */
    size_t bytes, bytes_max;
};

struct places *places_new(size_t bytes_max)
{
    struct places *places = calloc(1, sizeof(*places));

    if (places != NULL) {
        (void)pthread_mutex_init(&places->lock, NULL);
        list_init(&places->all);
        places->bytes_max = bytes_max;
    }
    return places;
}

/* Under the lock, as the next. */
static void forget(struct places *places, struct names *names)
{
    list_remove(&names->link);
    (void)map_remove(&places->by_block, names->block);
    places->bytes -= names->bytes;
    free(names);
}

/* The first number; 0: out of memory. */
static uint64_t keep(struct places *places, struct names *names)
{
    names->block = places->blocks + 1;
    if (!map_put(&places->by_block, names->block, names)) {
        return 0;
    }
    places->blocks++;
    places->bytes += names->bytes;
    list_push_front(&places->all, &names->link);
    while (places->bytes > places->bytes_max && places->all.prev != &names->link) {
        forget(places, container_of(places->all.prev, struct names, link));
    }
    return names->block * BLOCK;
}

void places_free(struct places *places)
{
    if (places == NULL) {
        return;
    }
    while (!list_empty(&places->all)) {
        forget(places, container_of(places->all.next, struct names, link));
    }
    map_deinit(&places->by_block);
    (void)pthread_mutex_destroy(&places->lock);
    free(places);
}

static size_t shared_bytes(struct alx_status *const *entries, size_t at)
{
    const char *name = entries[at]->name, *before = at == 0 ? "" : entries[at - 1]->name;
    size_t bytes = 0;

    while (bytes < LIMIT_NAME_BYTES && name[bytes] != '\0' && name[bytes] == before[bytes]) {
        bytes++;
    }
    return bytes;
}

uint64_t places_add(struct places *places, struct alx_status *const *entries, size_t count)
{
    size_t bytes = sizeof(struct names);
    struct names *names;
    uint64_t first;
    char *at;

    ALX_ASSERT(count <= BLOCK);
    for (size_t i = 0; i < count; i++) {
        bytes += 1 + strlen(entries[i]->name) - shared_bytes(entries, i) + 1;
    }
    names = malloc(bytes);
    if (names == NULL) {
        return 0;
    }
    names->bytes = bytes;
    at = names->text;
    for (size_t i = 0; i < count; i++) {
        size_t shared = shared_bytes(entries, i);

        *at++ = (char)shared;
        at = stpcpy(at, entries[i]->name + shared) + 1;
    }
    (void)pthread_mutex_lock(&places->lock);
    first = keep(places, names);
    (void)pthread_mutex_unlock(&places->lock);
    if (first == 0) {
        free(names);
    }
    return first;
}

/* False: there are fewer. */
static bool find_name(const struct names *names, uint64_t index, char *out)
{
    const char *at = names->text, *end = (const char *)names + names->bytes;

    for (uint64_t i = 0; at < end; i++) {
        size_t shared = (uint8_t)*at++, rest = strlen(at);
        size_t kept = rest < LIMIT_NAME_BYTES - shared ? rest : LIMIT_NAME_BYTES - shared;

        *(char *)mempcpy(out + shared, at, kept) = '\0';
        if (i == index) {
            return true;
        }
        at += rest + 1;
    }
    return false;
}

bool places_name(struct places *places, uint64_t place, char *out)
{
    const struct names *names;
    bool found;

    (void)pthread_mutex_lock(&places->lock);
    names = map_get(&places->by_block, place / BLOCK);
    found = names != NULL && find_name(names, place % BLOCK, out);
    (void)pthread_mutex_unlock(&places->lock);
    return found;
}
