/* A sharded, chained hash table with one lock per shard. The CLOCK hand sweeps the chains. */
#include "master/metastore/metastore_hot.h"

#include <assert.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/map.h"
#include "master/metastore/metastore_arena.h"

#define SHARDS 64u
#define CHAINS_MIN 64u
#define VALUE_BYTES_MAX 4096u /* larger values are not cached: they would evict many */

struct record {
    struct record *next;
    uint32_t hash;
    uint16_t value_bytes;
    uint16_t key_bytes;
    bool used;   /* since the hand last passed */
    char data[]; /* value, key, NUL */
};

struct shard {
    _Alignas(64) pthread_mutex_t lock;
    struct record **chains; /* NULL: none yet */
    uint32_t chain_count;   /* power of two */
    uint32_t hand;
    uint64_t count;
    uint64_t bytes;
};

struct hot {
    struct hot_options options;
    uint64_t high, low; /* records per shard */
    struct shard shards[SHARDS];
};

struct hot *hot_new(const struct hot_options *options)
{
    struct hot *hot = aligned_alloc(64, sizeof(*hot));

    if (hot == NULL) {
        return NULL;
    }
    memset(hot, 0, sizeof(*hot));
    hot->options = *options;
    if (options->records_max > 0) {
        hot->high = (uint64_t)((double)options->records_max * options->high) / SHARDS + 1;
        hot->low = (uint64_t)((double)options->records_max * options->low) / SHARDS + 1;
    }
    for (unsigned i = 0; i < SHARDS; i++) {
        (void)pthread_mutex_init(&hot->shards[i].lock, NULL);
    }
    return hot;
}

static size_t record_bytes(const struct record *record)
{
    return sizeof(*record) + record->value_bytes + record->key_bytes + 1u;
}

static void unlink_record(struct shard *shard, struct record **at)
{
    struct record *record = *at;

    *at = record->next;
    shard->count--;
    shard->bytes -= record_bytes(record);
    free(record);
}

static void clear_shard(struct shard *shard)
{
    for (uint32_t i = 0; i < shard->chain_count; i++) {
        while (shard->chains[i] != NULL) {
            unlink_record(shard, &shard->chains[i]);
        }
    }
}

void hot_free(struct hot *hot)
{
    if (hot == NULL) {
        return;
    }
    for (unsigned i = 0; i < SHARDS; i++) {
        clear_shard(&hot->shards[i]);
        free(hot->shards[i].chains);
        (void)pthread_mutex_destroy(&hot->shards[i].lock);
    }
    free(hot);
}

static struct shard *shard_lock(struct hot *hot, uint64_t hash)
{
    struct shard *shard = &hot->shards[hash >> 58];

    static_assert(SHARDS == 64, "six bits of the hash");
    (void)pthread_mutex_lock(&shard->lock);
    return shard;
}

/* Return the link that points to the record, or NULL. */
static struct record **find_record(struct shard *shard, uint64_t hash, const void *key,
                                   size_t key_bytes)
{
    struct record **at;

    if (shard->chains == NULL) {
        return NULL;
    }
    at = &shard->chains[(uint32_t)hash & (shard->chain_count - 1)];
    for (; *at != NULL; at = &(*at)->next) {
        const struct record *record = *at;

        if (record->hash == (uint32_t)hash && record->key_bytes == key_bytes &&
            memcmp(record->data + record->value_bytes, key, key_bytes) == 0) {
            return at;
        }
    }
    return NULL;
}

const char *hot_get(struct hot *hot, const void *key, size_t key_bytes, size_t *out_value_bytes)
{
    uint64_t hash = hash_bytes(key, key_bytes);
    struct shard *shard = shard_lock(hot, hash);
    struct record **at = find_record(shard, hash, key, key_bytes);
    char *copy = NULL;

    if (at != NULL) {
        size_t bytes = (*at)->value_bytes + key_bytes + 1;

        copy = metastore_arena_alloc(bytes);
        if (copy != NULL) {
            memcpy(copy, (*at)->data, bytes);
            *out_value_bytes = (*at)->value_bytes;
        }
        (*at)->used = true;
    }
    (void)pthread_mutex_unlock(&shard->lock);
    return copy;
}

/* Double the number of chains. If out of memory, the chains just get longer. */
static void grow_shard(struct shard *shard)
{
    uint32_t count = shard->chain_count == 0 ? CHAINS_MIN : shard->chain_count * 2;
    struct record **chains = calloc(count, sizeof(struct record *));

    if (chains == NULL) {
        return;
    }
    for (uint32_t i = 0; i < shard->chain_count; i++) {
        struct record *record = shard->chains[i];

        while (record != NULL) {
            struct record *next = record->next;
            struct record **chain = &chains[record->hash & (count - 1)];

            record->next = *chain;
            *chain = record;
            record = next;
        }
    }
    shard->bytes += (count - shard->chain_count) * sizeof(struct record *);
    free(shard->chains);
    shard->chains = chains;
    shard->chain_count = count;
}

static void evict_records(struct hot *hot, struct shard *shard)
{
    uint32_t left = hot->options.evict_batch;

    while (left > 0 && shard->count > hot->low) {
        struct record **at = &shard->chains[shard->hand++ & (shard->chain_count - 1)];

        while (*at != NULL && left > 0) {
            if ((*at)->used) {
                (*at)->used = false;
                at = &(*at)->next;
            } else {
                unlink_record(shard, at);
                left--;
            }
        }
    }
}

void hot_put(struct hot *hot, const void *key, size_t key_bytes, const void *value,
             size_t value_bytes)
{
    uint64_t hash = hash_bytes(key, key_bytes);
    struct record *record = NULL;
    struct record **at;
    struct shard *shard;

    if (hot->high == 0) {
        return;
    }
    if (value_bytes <= VALUE_BYTES_MAX && key_bytes <= UINT16_MAX) {
        record = malloc(sizeof(*record) + value_bytes + key_bytes + 1);
    }
    if (record != NULL) {
        *record = (struct record){.hash = (uint32_t)hash,
                                  .value_bytes = (uint16_t)value_bytes,
                                  .key_bytes = (uint16_t)key_bytes};
        memcpy(record->data, value, value_bytes);
        memcpy(record->data + value_bytes, key, key_bytes);
        record->data[value_bytes + key_bytes] = '\0';
    }
    shard = shard_lock(hot, hash);
    at = find_record(shard, hash, key, key_bytes);
    if (at != NULL) {
        unlink_record(shard, at);
    }
    if (record != NULL && shard->count >= shard->chain_count) {
        grow_shard(shard);
    }
    if (record != NULL && shard->chain_count > 0) {
        at = &shard->chains[record->hash & (shard->chain_count - 1)];
        record->next = *at;
        *at = record;
        shard->count++;
        shard->bytes += record_bytes(record);
        record = NULL;
        if (shard->count > hot->high) {
            evict_records(hot, shard);
        }
    }
    (void)pthread_mutex_unlock(&shard->lock);
    free(record);
}

void hot_remove(struct hot *hot, const void *key, size_t key_bytes)
{
    uint64_t hash = hash_bytes(key, key_bytes);
    struct shard *shard = shard_lock(hot, hash);
    struct record **at = find_record(shard, hash, key, key_bytes);

    if (at != NULL) {
        unlink_record(shard, at);
    }
    (void)pthread_mutex_unlock(&shard->lock);
}

void hot_clear(struct hot *hot)
{
    for (unsigned i = 0; i < SHARDS; i++) {
        struct shard *shard = shard_lock(hot, (uint64_t)i << 58);

        clear_shard(shard);
        (void)pthread_mutex_unlock(&shard->lock);
    }
}

uint64_t hot_bytes(struct hot *hot)
{
    uint64_t bytes = sizeof(*hot);

    for (unsigned i = 0; i < SHARDS; i++) {
        struct shard *shard = shard_lock(hot, (uint64_t)i << 58);

        bytes += shard->bytes;
        (void)pthread_mutex_unlock(&shard->lock);
    }
    return bytes;
}
