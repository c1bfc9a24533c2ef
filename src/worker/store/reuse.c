#include "worker/store/reuse.h"

#include <math.h>
#include <stddef.h>
#include <stdlib.h>

#include "common/base/assert.h"
#include "common/base/list.h"
#include "common/base/map.h"

/* So many of the cached keys are in the sample, at most; and a quarter of it, if there are as many. */
#define SAMPLE_CACHED 2048u
/* The last reads of the sample, by which is judged. After as many a dataset that nobody reads any more counts no
 * longer. */
#define WINDOW 256u
#define JUDGE_EVERY 16u
#define HITS_MIN 4u
#define HITS_OVER 1024.0 /* reads of the sample */
/* Reads of the sample that are remembered: datasets of up to 32 times the cache are known again. They are counted
 * in slots, so that judging need not look at each. */
#define SLOT_READS 64u
#define SLOTS 1024u

struct seen {
    struct list_node link;
    uint64_t key, time;
    uint64_t slot; /* that it was last read in */
};

/* Of what was not cached lately: which key, when, and how often was it wanted again? Once more within a short while
 * may be the same read that goes on, so it counts for less. But where few files are read, nothing else happens
 * between two reads of one, and the time stands still: many of them count, too. */
#define REFUSED_MAX 65536u
#define PLACES 4u /* where a key may be, by its hash */
#define AGAIN 3u
#define AGAIN_AT_ONCE 1u
#define FAVOURITE (2 * AGAIN)
#define FAVOURITE_PART 8u /* of what is cached: no more is read between two reads of one */
struct refused {
    uint64_t key, time;
    unsigned again;
};

struct reuse {
    uint64_t now;
    uint64_t cached;
    unsigned shift;         /* one of 2^shift keys is in the sample */
    struct map seen;        /* key -> struct seen */
    struct list_node order; /* of them; the front was read last */
    struct {
        uint64_t since;
        uint32_t count; /* of keys that were last read in it */
    } slots[SLOTS];
    uint64_t noted;             /* reads of the sample so far */
    uint64_t distances[WINDOW]; /* of the last ones, since the same key was read before; 0: never */
    bool found[WINDOW];         /* whether those were hits */
    uint64_t keep_distance;     /* what came of it; 0: replace */
    uint64_t again_distance; /* within which things are read again; 0: too many are new to tell */
    uint64_t lifetime;       /* how long LRU keeps what is not read again */
    double share;            /* of all that is being read again, what is cached */
    enum reuse_keeping keeping;
    struct reuse_hits hits;
    struct refused refused[REFUSED_MAX];
};

struct reuse *reuse_new(void)
{
    struct reuse *reuse = calloc(1, sizeof(*reuse));

    if (reuse != NULL) {
        list_init(&reuse->order);
        reuse->lifetime = UINT64_MAX;
        reuse->share = 1;
    }
    return reuse;
}

static struct seen *oldest(const struct reuse *reuse)
{
    return list_empty(&reuse->order) ? NULL : container_of(reuse->order.prev, struct seen, link);
}

static void forget(struct reuse *reuse, struct seen *seen)
{
    reuse->slots[seen->slot % SLOTS].count--;
    list_remove(&seen->link);
    (void)map_remove(&reuse->seen, seen->key);
    free(seen);
}

void reuse_free(struct reuse *reuse)
{
    if (reuse == NULL) {
        return;
    }
    for (struct seen *seen = oldest(reuse); seen != NULL; seen = oldest(reuse)) {
        forget(reuse, seen);
    }
    map_deinit(&reuse->seen);
    free(reuse);
}

void reuse_set_keeping(struct reuse *reuse, enum reuse_keeping keeping)
{
    reuse->keeping = keeping;
}

/* --- The sample --- */

static bool is_sampled(const struct reuse *reuse, uint64_t key)
{
    return (hash_u64(key) & ((1ull << reuse->shift) - 1)) == 0;
}

void reuse_count_cached(struct reuse *reuse, int64_t change)
{
    ALX_ASSERT(change >= 0 || reuse->cached >= (uint64_t)-change);
    reuse->cached += (uint64_t)change;
    if (reuse->cached >> reuse->shift > SAMPLE_CACHED) {
        reuse->shift++;
        list_for_each_safe (at, &reuse->order) {
            struct seen *seen = container_of(at, struct seen, link);

            if (!is_sampled(reuse, seen->key)) {
                forget(reuse, seen);
            }
        }
    } else if (reuse->shift > 0 && reuse->cached >> reuse->shift < SAMPLE_CACHED / 4) {
        reuse->shift--;
    }
}

uint64_t reuse_cached(const struct reuse *reuse)
{
    return reuse->cached;
}

/* --- Judging --- */

static int compare(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

    return (x > y) - (x < y);
}

/* Of what is in the sample: how much was read within @distance? *out_lifetime: how long LRU would keep what is
 * not read again. */
static uint64_t count_live(const struct reuse *reuse, uint64_t distance, uint64_t *out_lifetime)
{
    uint64_t last = (reuse->noted - 1) / SLOT_READS, age = 0, count = 0;

    *out_lifetime = UINT64_MAX;
    for (uint64_t i = 0; i <= last && i < SLOTS && age <= distance; i++) {
        age = reuse->now - reuse->slots[(last - i) % SLOTS].since;
        count += reuse->slots[(last - i) % SLOTS].count;
        if (*out_lifetime == UINT64_MAX && count > reuse->cached >> reuse->shift) {
            *out_lifetime = age;
        }
    }
    return count;
}

/* One of several workers sees each read of what it has, but few of the others. So LRU seems better than it is, and the
 * less of a dataset it has, the less seems to be read again at all. What can be trusted are the hits: if those that lie long
 * in the cache have as many as the new ones, it gains nothing by replacing. Returns for how long they have; 0: not so. */
static uint64_t judge_by_hits(const struct reuse *reuse, size_t count)
{
    uint64_t longest = 0, half = reuse->cached / 2;
    size_t young = 0, old = 0, missed = 0;

    for (size_t i = 0; i < count; i++) {
        uint64_t distance = reuse->distances[i];

        if (distance > 0 && reuse->found[i]) {
            young += distance <= half;
            old += distance > half;
            longest = distance > longest ? distance : longest;
        }
        missed += distance > 0 && distance <= reuse->cached && !reuse->found[i];
    }
    return old >= HITS_MIN && 3 * old >= 2 * young && 2 * missed <= old ? longest + longest / 4 : 0;
}

static void judge(struct reuse *reuse)
{
    size_t count = reuse->noted < WINDOW ? (size_t)reuse->noted : WINDOW, again = 0, soon = 0;
    uint64_t distances[WINDOW];
    uint64_t longest, live, by_hits = judge_by_hits(reuse, count);
    double keeping;

    for (size_t i = 0; i < count; i++) {
        if (reuse->distances[i] > 0) {
            distances[again++] = reuse->distances[i];
        }
    }
    if (again <= count / 16) {
        reuse->keep_distance = by_hits;
        reuse->again_distance = 0; /* all that comes is new */
        return;
    }
    qsort(distances, again, sizeof(distances[0]), compare);
    longest = distances[again - 1 - again / 128]; /* not by chance */
    longest += longest / 8;
    reuse->again_distance = again >= count - count / 4 ? longest : 0;
    live = count_live(reuse, longest, &reuse->lifetime);
    reuse->share = fmin((double)(reuse->cached >> reuse->shift) / (double)live, 1);
    while (soon < again && distances[soon] <= reuse->lifetime) {
        soon++;
    }
    keeping = (double)again * reuse->share;
    /* Where one gives as much as the other, as at the beginning of an epoch, nothing is replaced; and the sample
     * is small. */
    keeping = reuse->keep_distance > 0 ? 2 * keeping + WINDOW / 32 : 1.25 * keeping;
    reuse->keep_distance = keeping > (double)soon && longest > by_hits ? longest : by_hits;
}

/* --- Reads --- */

static void begin_slot(struct reuse *reuse, uint64_t slot)
{
    for (struct seen *seen = oldest(reuse); seen != NULL && seen->slot + SLOTS <= slot;
         seen = oldest(reuse)) {
        forget(reuse, seen);
    }
    reuse->slots[slot % SLOTS].since = reuse->now;
}

/* Of a read, @distance after the last one of its key. */
static double hit_chance(const struct reuse *reuse, uint64_t distance)
{
    if (distance == 0) {
        return 0;
    }
    if (!reuse_is_keeping(reuse)) {
        return distance <= reuse->lifetime ? 1 : 0;
    }
    return distance <= reuse->cached / FAVOURITE_PART ? 1 : reuse->share;
}

struct reuse_read reuse_note(struct reuse *reuse, uint64_t key, bool hit)
{
    struct reuse_read read = {0};
    struct seen *seen;
    uint64_t distance = 0, slot = reuse->noted / SLOT_READS;

    if (!is_sampled(reuse, key)) {
        return read;
    }
    seen = map_get(&reuse->seen, key);
    if (seen != NULL && reuse_is_same_read(reuse, seen->time)) {
        return read;
    }
    if (seen != NULL) {
        distance = reuse->now - seen->time;
        reuse->slots[seen->slot % SLOTS].count--;
        list_remove(&seen->link);
    } else {
        seen = calloc(1, sizeof(*seen));
        if (seen == NULL || !map_put(&reuse->seen, key, seen)) {
            free(seen);
            return read; /* a smaller sample */
        }
        seen->key = key;
    }
    if (reuse->noted % SLOT_READS == 0) {
        begin_slot(reuse, slot);
    }
    reuse->now += 1ull << reuse->shift;
    seen->time = reuse->now;
    seen->slot = slot;
    reuse->slots[slot % SLOTS].count++;
    list_push_front(&reuse->order, &seen->link);
    reuse->distances[reuse->noted % WINDOW] = distance;
    reuse->found[reuse->noted % WINDOW] = hit;
    reuse->hits.found += ((hit ? 1 : 0) - reuse->hits.found) / HITS_OVER;
    read =
        (struct reuse_read){.reads = 1ull << reuse->shift, .chance = hit_chance(reuse, distance)};
    reuse->hits.expected += (read.chance - reuse->hits.expected) / HITS_OVER;
    reuse->noted++;
    if (reuse->noted % JUDGE_EVERY == 0) {
        judge(reuse);
    }
    return read;
}

struct reuse_hits reuse_hits(const struct reuse *reuse)
{
    return reuse->hits;
}

/* Of @key, or else the oldest in its places. */
static struct refused *find_refused(struct reuse *reuse, uint64_t key)
{
    struct refused *first = &reuse->refused[hash_u64(key) % (REFUSED_MAX / PLACES) * PLACES];
    struct refused *stalest = first;

    for (struct refused *at = first; at < first + PLACES; at++) {
        if (at->key == key) {
            return at;
        }
        stalest = at->time < stalest->time ? at : stalest;
    }
    return stalest;
}

/* Three times within a quarter of what the cache holds: two epochs are longer. */
bool reuse_is_favourite(struct reuse *reuse, uint64_t key)
{
    struct refused *refused = find_refused(reuse, key);
    uint64_t distance = reuse->now - refused->time;

    if (refused->key != key || distance > reuse->cached / FAVOURITE_PART) {
        *refused = (struct refused){.key = key, .time = reuse->now};
    } else if (distance > reuse->cached / 64) {
        refused->again += AGAIN;
        refused->time = reuse->now;
    } else if (refused->again < FAVOURITE) {
        refused->again += AGAIN_AT_ONCE;
    }
    return refused->again >= FAVOURITE;
}

uint64_t reuse_now(const struct reuse *reuse)
{
    return reuse->now;
}

bool reuse_is_keeping(const struct reuse *reuse)
{
    return reuse->keeping == REUSE_KEEP_ALWAYS ||
           (reuse->keeping == REUSE_KEEP_IF_BETTER && reuse->keep_distance > 0);
}

bool reuse_is_same_read(const struct reuse *reuse, uint64_t read)
{
    return reuse->now - read <= reuse->cached / 64;
}

bool reuse_keeps(const struct reuse *reuse, uint64_t read)
{
    if (reuse->keeping == REUSE_KEEP_ALWAYS) {
        return reuse->again_distance == 0 || reuse->now - read <= reuse->again_distance;
    }
    return reuse_is_keeping(reuse) && reuse->now - read <= reuse->keep_distance;
}
