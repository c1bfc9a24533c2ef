#include "worker/store/reuse.h"

#include <math.h>
#include <stddef.h>
#include <stdlib.h>

#include "common/base/assert.h"
#include "common/base/list.h"
#include "common/base/map.h"

/* Maximum number of cached keys in the sample. The minimum is a quarter of this, if that many are
 * cached. */
#define SAMPLE_CACHED 2048u
/* Number of recent sampled reads used for the estimate. An abandoned dataset stops counting after
 * this many. */
#define WINDOW 256u
#define ESTIMATE_EVERY 16u
#define HITS_MIN 4u
#define HITS_OVER 1024.0 /* sampled reads to average over */
/* History of sampled reads, enough to recognize datasets of up to 32 times the cache size. Reads
 * are grouped in slots so that the estimate need not visit each. */
#define SLOT_READS 64u
#define SLOTS 1024u

struct seen {
    struct list_node link;
    uint64_t key, time;
    uint64_t slot; /* slot of its last read */
};

/* Tracks recently refused keys and how often they were requested again. A quick repeat may continue
 * the same read, so it scores less. It still scores, because with few files the read clock does not
 * advance between two reads. */
#define REFUSED_MAX 65536u
#define BUCKET_SLOTS 4u /* slots per hash bucket */
#define REREAD_SCORE 3u
#define QUICK_REREAD_SCORE 1u
#define HOT_SCORE (2 * REREAD_SCORE)
#define HOT_DISTANCE_DIVISOR 8u /* a hot key is reread within this fraction of the cache */
struct refused {
    uint64_t key, time;
    unsigned again;
};

struct reuse {
    uint64_t now;
    uint64_t cached;
    unsigned shift;         /* one of 2^shift keys is in the sample */
    struct map seen;        /* key -> struct seen */
    struct list_node order; /* of struct seen, most recently read first */
    struct {
        uint64_t since;
        uint32_t count; /* keys last read in this slot */
    } slots[SLOTS];
    uint64_t noted;             /* sampled reads so far */
    uint64_t distances[WINDOW]; /* reuse distances of recent reads; 0 for a first read */
    bool found[WINDOW];         /* whether those were hits */
    uint64_t keep_distance;     /* keep data read within this distance; 0: replace */
    uint64_t again_distance;    /* typical maximum reuse distance; 0: too many first reads */
    uint64_t lifetime;          /* how long LRU keeps a key that is not reread */
    double share;               /* cached fraction of the data being reread */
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

static void forget_key(struct reuse *reuse, struct seen *seen)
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
        forget_key(reuse, seen);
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
                forget_key(reuse, seen);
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

/* --- Estimation --- */

static int compare_u64(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

    return (x > y) - (x < y);
}

/* Return the number of sampled keys read within @distance. *out_lifetime receives how long LRU
 * would keep a key that is not reread. */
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

/* Estimate from hits alone. One of several workers sees all reads of its own data but few misses,
 * which flatters LRU and hides rereads. If old entries get as many hits as new ones, replacing
 * gains nothing. Return the distance up to which that holds, or 0. */
static uint64_t estimate_from_hits(const struct reuse *reuse, size_t count)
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

static void update_estimate(struct reuse *reuse)
{
    size_t count = reuse->noted < WINDOW ? (size_t)reuse->noted : WINDOW, again = 0, soon = 0;
    uint64_t distances[WINDOW];
    uint64_t longest, live, by_hits = estimate_from_hits(reuse, count);
    double keeping;

    for (size_t i = 0; i < count; i++) {
        if (reuse->distances[i] > 0) {
            distances[again++] = reuse->distances[i];
        }
    }
    if (again <= count / 16) {
        reuse->keep_distance = by_hits;
        reuse->again_distance = 0; /* nearly all reads are first reads */
        return;
    }
    qsort(distances, again, sizeof(distances[0]), compare_u64);
    longest = distances[again - 1 - again / 128]; /* ignore outliers */
    longest += longest / 8;
    reuse->again_distance = again >= count - count / 4 ? longest : 0;
    live = count_live(reuse, longest, &reuse->lifetime);
    reuse->share = fmin((double)(reuse->cached >> reuse->shift) / (double)live, 1);
    while (soon < again && distances[soon] <= reuse->lifetime) {
        soon++;
    }
    keeping = (double)again * reuse->share;
    /* Bias toward keeping: the sample is small, and the estimates tie at the start of an epoch. */
    keeping = reuse->keep_distance > 0 ? 2 * keeping + WINDOW / 32 : 1.25 * keeping;
    reuse->keep_distance = keeping > (double)soon && longest > by_hits ? longest : by_hits;
}

/* --- Reads --- */

static void begin_slot(struct reuse *reuse, uint64_t slot)
{
    for (struct seen *seen = oldest(reuse); seen != NULL && seen->slot + SLOTS <= slot;
         seen = oldest(reuse)) {
        forget_key(reuse, seen);
    }
    reuse->slots[slot % SLOTS].since = reuse->now;
}

/* Return the hit probability of a read at reuse distance @distance. */
static double hit_chance(const struct reuse *reuse, uint64_t distance)
{
    if (distance == 0) {
        return 0;
    }
    if (!reuse_is_keeping(reuse)) {
        return distance <= reuse->lifetime ? 1 : 0;
    }
    return distance <= reuse->cached / HOT_DISTANCE_DIVISOR ? 1 : reuse->share;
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
            return read; /* just shrinks the sample */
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
    if (reuse->noted % ESTIMATE_EVERY == 0) {
        update_estimate(reuse);
    }
    return read;
}

struct reuse_hits reuse_hits(const struct reuse *reuse)
{
    return reuse->hits;
}

/* Return the slot of @key, or else the oldest slot in its bucket. */
static struct refused *find_refused(struct reuse *reuse, uint64_t key)
{
    struct refused *first =
        &reuse->refused[hash_u64(key) % (REFUSED_MAX / BUCKET_SLOTS) * BUCKET_SLOTS];
    struct refused *stalest = first;

    for (struct refused *at = first; at < first + BUCKET_SLOTS; at++) {
        if (at->key == key) {
            return at;
        }
        stalest = at->time < stalest->time ? at : stalest;
    }
    return stalest;
}

/* A key is hot if read three times within a quarter of the cache size. Two epochs take longer. */
bool reuse_is_hot(struct reuse *reuse, uint64_t key)
{
    struct refused *refused = find_refused(reuse, key);
    uint64_t distance = reuse->now - refused->time;

    if (refused->key != key || distance > reuse->cached / HOT_DISTANCE_DIVISOR) {
        *refused = (struct refused){.key = key, .time = reuse->now};
    } else if (distance > reuse->cached / 64) {
        refused->again += REREAD_SCORE;
        refused->time = reuse->now;
    } else if (refused->again < HOT_SCORE) {
        refused->again += QUICK_REREAD_SCORE;
    }
    return refused->again >= HOT_SCORE;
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
