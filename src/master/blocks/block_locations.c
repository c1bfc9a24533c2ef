/* Open addressing with linear probing and backward-shift deletion. Each shard has its own lock and
 * grows independently, so a resize does not stall the others.
 *
 * An entry's value packs up to four 16-bit replicas (slot << 4 | kind, 0 = none). A fifth moves
 * them to an overflow list. The top 16 bits are then all ones, which is not a valid replica, and
 * the lower 48 hold the pointer (enough for user addresses on supported machines). */
#include "master/blocks/block_locations.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "common/base/assert.h"
#include "common/base/map.h"

#define SHARD_COUNT 256u
#define INLINE_REPLICAS 4u
#define BATCH 1024u
#define ADD_BATCH 4096u
#define HUGE_BYTES (2u << 20)
#define CAPACITY_MIN 16u
#define OVERFLOW_TAG 0xFFFFull
#define OVERFLOW_SHIFT 48

struct entry {
    uint64_t block_id; /* 0: free (no block has container 0) */
    uint64_t value;
};

struct overflow_list {
    uint32_t count, capacity;
    uint16_t replicas[];
};

struct shard {
    pthread_rwlock_t lock;
    struct entry *entries;
    size_t capacity;
    size_t count;
};

struct block_locations {
    struct shard shards[SHARD_COUNT];
    _Atomic uint64_t block_count, replica_count, bytes;
};

static uint16_t pack(struct block_replica replica)
{
    return (uint16_t)(replica.slot << 4 | replica.kind);
}

static struct block_replica unpack(uint16_t packed)
{
    return (struct block_replica){.slot = packed >> 4, .kind = packed & 15u};
}

static bool is_overflow(uint64_t value)
{
    return value >> OVERFLOW_SHIFT == OVERFLOW_TAG;
}

static struct overflow_list *overflow_of(uint64_t value)
{
    return (struct overflow_list *)(uintptr_t)(value & ((1ull << OVERFLOW_SHIFT) - 1));
}

static uint64_t overflow_value(struct overflow_list *list)
{
    uint64_t address = (uint64_t)(uintptr_t)list;

    ALX_ASSERT(address >> OVERFLOW_SHIFT == 0);
    return OVERFLOW_TAG << OVERFLOW_SHIFT | address;
}

/* Read a value's replicas, inline or not. */
static size_t value_read(uint64_t value, uint16_t out[BLOCK_REPLICAS_MAX])
{
    size_t count = 0;

    if (is_overflow(value)) {
        struct overflow_list *list = overflow_of(value);

        ALX_ASSERT(list->count <= BLOCK_REPLICAS_MAX);
        memcpy(out, list->replicas, list->count * sizeof(out[0]));
        return list->count;
    }
    for (; value != 0; value >>= 16) {
        out[count++] = (uint16_t)value;
    }
    return count;
}

/* Store @replicas in *@value, reusing its overflow list if possible. Returns false if out of
 * memory. */
static bool value_write(struct block_locations *locations, uint64_t *value,
                        const uint16_t *replicas, size_t count)
{
    struct overflow_list *old = is_overflow(*value) ? overflow_of(*value) : NULL;

    if (count <= INLINE_REPLICAS) {
        uint64_t packed = 0;

        for (size_t i = count; i > 0; i--) {
            packed = packed << 16 | replicas[i - 1];
        }
        if (old != NULL) {
            atomic_fetch_sub(&locations->bytes, sizeof(*old) + old->capacity * sizeof(uint16_t));
            free(old);
        }
        *value = packed;
        return true;
    }
    if (old == NULL || old->capacity < count) {
        uint32_t capacity = old == NULL ? 8 : old->capacity * 2;
        struct overflow_list *grown = malloc(sizeof(*grown) + capacity * sizeof(uint16_t));

        if (grown == NULL) {
            return false;
        }
        grown->capacity = capacity;
        atomic_fetch_add(&locations->bytes, sizeof(*grown) + capacity * sizeof(uint16_t));
        if (old != NULL) {
            atomic_fetch_sub(&locations->bytes, sizeof(*old) + old->capacity * sizeof(uint16_t));
            free(old);
        }
        old = grown;
    }
    ALX_ASSERT(count <= old->capacity);
    memcpy(old->replicas, replicas, count * sizeof(replicas[0]));
    old->count = (uint32_t)count;
    *value = overflow_value(old);
    return true;
}

/* The shard and the index use different bits of one hash. */
static struct shard *shard_of(const struct block_locations *locations, uint64_t block_id)
{
    return (struct shard *)&locations->shards[hash_u64(block_id) >> 56];
}

/* Return a block's first probe index. Capacities are not powers of two, since doubling would leave
 * half of a large table empty. */
static size_t home_of(const struct shard *shard, uint64_t block_id)
{
    return (size_t)((hash_u64(block_id) & UINT32_MAX) * shard->capacity >> 32);
}

static size_t next_index(const struct shard *shard, size_t index)
{
    return index + 1 == shard->capacity ? 0 : index + 1;
}

/* Return the number of probe steps from @from to @to. */
static size_t distance(const struct shard *shard, size_t from, size_t to)
{
    return to >= from ? to - from : to + shard->capacity - from;
}

/* Return the block's entry, or the free one where it would go. NULL if the table is empty. */
static struct entry *shard_find(const struct shard *shard, uint64_t block_id)
{
    if (shard->capacity == 0) {
        return NULL;
    }
    for (size_t i = home_of(shard, block_id);; i = next_index(shard, i)) {
        struct entry *entry = &shard->entries[i];

        if (entry->block_id == block_id || entry->block_id == 0) {
            return entry;
        }
    }
}

/* Allocate a table with mmap(); malloc() would retain a twentieth of all memory in outgrown tables.
 * Prefault it, since all of it is written soon, and use huge pages for the random access. */
static struct entry *table_new(size_t capacity)
{
    size_t bytes = capacity * sizeof(struct entry);
    void *table = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);

    if (table == MAP_FAILED) {
        return NULL;
    }
    if (bytes >= HUGE_BYTES) {
        (void)madvise(table, bytes, MADV_HUGEPAGE); /* only an optimisation */
    }
#ifdef MADV_POPULATE_WRITE /* glibc 2.35 and Linux 5.14; older ones fault on demand */
    (void)madvise(table, bytes, MADV_POPULATE_WRITE);
#endif
    return table;
}

static void table_free(struct entry *table, size_t capacity)
{
    if (table != NULL) {
        (void)munmap(table, capacity * sizeof(*table));
    }
}

/* Resize for the current entries and @more, plus a quarter, or a half for bulk inserts. With less
 * headroom, rehashing would dominate registration. Returns false without a change if out of
 * memory. */
static bool shard_resize(struct block_locations *locations, struct shard *shard, size_t more)
{
    size_t count = shard->count + more;
    size_t capacity = count + count / (more > 1 ? 2 : 4) + CAPACITY_MIN;
    struct entry *old = shard->entries;
    size_t old_capacity = shard->capacity;
    struct entry *entries = table_new(capacity);

    if (entries == NULL) {
        return false;
    }
    shard->entries = entries;
    shard->capacity = capacity;
    for (size_t i = 0; i < old_capacity; i++) {
        if (old[i].block_id != 0) {
            *shard_find(shard, old[i].block_id) = old[i];
        }
    }
    table_free(old, old_capacity);
    atomic_fetch_add(&locations->bytes, capacity * sizeof(*entries));
    atomic_fetch_sub(&locations->bytes, old_capacity * sizeof(*entries));
    return true;
}

static bool shard_reserve(struct block_locations *locations, struct shard *shard, size_t more)
{
    return shard->count + more <= shard->capacity / 8 * 7 || shard_resize(locations, shard, more);
}

/* Shrink after removals. This moves entries, so do not call it during an iteration. */
static void shard_trim(struct block_locations *locations, struct shard *shard)
{
    if (shard->capacity > 4 * CAPACITY_MIN && shard->count < shard->capacity / 2) {
        (void)shard_resize(locations, shard, 0); /* keeps its size if out of memory */
    }
}

/* Erase an entry and shift later ones back, so that probing still finds them. */
static void shard_erase(struct block_locations *locations, struct shard *shard, struct entry *entry)
{
    size_t hole = (size_t)(entry - shard->entries);

    ALX_ASSERT(entry->block_id != 0);
    for (size_t i = next_index(shard, hole); shard->entries[i].block_id != 0;
         i = next_index(shard, i)) {
        size_t home = home_of(shard, shard->entries[i].block_id);

        if (distance(shard, home, i) >= distance(shard, hole, i)) {
            shard->entries[hole] = shard->entries[i];
            hole = i;
        }
    }
    shard->entries[hole] = (struct entry){0};
    shard->count--;
    atomic_fetch_sub(&locations->block_count, 1);
}

struct block_locations *block_locations_new(void)
{
    struct block_locations *locations = calloc(1, sizeof(*locations));

    if (locations == NULL) {
        return NULL;
    }
    for (size_t i = 0; i < SHARD_COUNT; i++) {
        pthread_rwlock_init(&locations->shards[i].lock, NULL);
    }
    return locations;
}

void block_locations_free(struct block_locations *locations)
{
    if (locations == NULL) {
        return;
    }
    for (size_t i = 0; i < SHARD_COUNT; i++) {
        struct shard *shard = &locations->shards[i];

        for (size_t j = 0; j < shard->capacity; j++) {
            if (is_overflow(shard->entries[j].value)) {
                free(overflow_of(shard->entries[j].value));
            }
        }
        table_free(shard->entries, shard->capacity);
        pthread_rwlock_destroy(&shard->lock);
    }
    free(locations);
}

static bool shard_add(struct block_locations *locations, struct shard *shard, uint64_t block_id,
                      uint16_t packed)
{
    uint16_t replicas[BLOCK_REPLICAS_MAX + 1];
    size_t count = 0, at;

    if (!shard_reserve(locations, shard, 1)) {
        return false;
    }
    struct entry *entry = shard_find(shard, block_id);
    if (entry->block_id != 0) {
        count = value_read(entry->value, replicas);
    }
    for (at = 0; at < count && replicas[at] >> 4 != packed >> 4; at++) {
    }
    if (at == BLOCK_REPLICAS_MAX) {
        return false;
    }
    replicas[at] = packed;
    size_t now = at == count ? count + 1 : count;
    if (!value_write(locations, &entry->value, replicas, now)) {
        return false;
    }
    if (entry->block_id == 0) {
        entry->block_id = block_id;
        shard->count++;
        atomic_fetch_add(&locations->block_count, 1);
    }
    atomic_fetch_add(&locations->replica_count, now - count);
    return true;
}

bool block_locations_add(struct block_locations *locations, uint64_t block_id,
                         struct block_replica replica)
{
    struct shard *shard = shard_of(locations, block_id);

    ALX_ASSERT(block_id != 0 && replica.slot != 0 && replica.slot <= BLOCK_SLOT_MAX &&
               replica.kind <= BLOCK_KIND_MAX);
    pthread_rwlock_wrlock(&shard->lock);
    bool added = shard_add(locations, shard, block_id, pack(replica));
    pthread_rwlock_unlock(&shard->lock);
    return added;
}

/* Add blocks to a locked shard. The entries are scattered in memory, so prefetch them first. */
static void shard_add_all(struct block_locations *locations, struct shard *shard,
                          const uint64_t *block_ids, size_t count, uint16_t packed)
{
    if (shard_reserve(locations, shard, count)) {
        for (size_t i = 0; i < count; i++) {
            __builtin_prefetch(&shard->entries[home_of(shard, block_ids[i])], 1);
        }
    }
    for (size_t i = 0; i < count; i++) {
        (void)shard_add(locations, shard, block_ids[i], packed);
    }
}

/* Add blocks sorted by shard, locking each shard once. Contended shards come last, or all
 * registering workers would queue behind one preempted thread. */
static void add_batch(struct block_locations *locations, const uint64_t *block_ids, size_t count,
                      uint16_t packed)
{
    uint64_t sorted[ADD_BATCH];
    size_t ends[SHARD_COUNT + 1] = {0}; /* start offsets at first, then end offsets */
    bool done[SHARD_COUNT] = {0};

    for (size_t i = 0; i < count; i++) {
        ends[(hash_u64(block_ids[i]) >> 56) + 1]++;
    }
    for (size_t i = 1; i <= SHARD_COUNT; i++) {
        ends[i] += ends[i - 1];
    }
    for (size_t i = 0; i < count; i++) {
        sorted[ends[hash_u64(block_ids[i]) >> 56]++] = block_ids[i];
    }
    for (size_t at = 0; at < 2 * SHARD_COUNT; at++) {
        size_t i = at % SHARD_COUNT, begin = i == 0 ? 0 : ends[i - 1];
        struct shard *shard = &locations->shards[i];

        if (done[i] || ends[i] == begin ||
            (at < SHARD_COUNT && pthread_rwlock_trywrlock(&shard->lock) != 0)) {
            continue;
        }
        if (at >= SHARD_COUNT) {
            pthread_rwlock_wrlock(&shard->lock);
        }
        shard_add_all(locations, shard, &sorted[begin], ends[i] - begin, packed);
        pthread_rwlock_unlock(&shard->lock);
        done[i] = true;
    }
}

void block_locations_add_all(struct block_locations *locations, const uint64_t *block_ids,
                             size_t count, struct block_replica replica)
{
    ALX_ASSERT(replica.slot != 0 && replica.slot <= BLOCK_SLOT_MAX &&
               replica.kind <= BLOCK_KIND_MAX);
    for (size_t at = 0, some; at < count; at += some) {
        some = count - at < ADD_BATCH ? count - at : ADD_BATCH;
        add_batch(locations, block_ids + at, some, pack(replica));
    }
}

/* Drop the replicas in @retired slots, or if that is NULL the one in @slot. Returns true if there
 * were any. An entry that becomes empty is erased. */
static bool entry_drop(struct block_locations *locations, struct shard *shard, struct entry *entry,
                       const bool *retired, uint16_t slot)
{
    uint16_t replicas[BLOCK_REPLICAS_MAX];
    size_t count = value_read(entry->value, replicas), kept = 0;

    for (size_t i = 0; i < count; i++) {
        uint16_t at = replicas[i] >> 4;

        if (retired != NULL ? !retired[at] : at != slot) {
            replicas[kept++] = replicas[i];
        }
    }
    if (kept == count) {
        return false;
    }
    bool written = value_write(locations, &entry->value, replicas, kept);
    ALX_ASSERT(written); /* a shorter list needs no memory */
    atomic_fetch_sub(&locations->replica_count, count - kept);
    if (kept == 0) {
        shard_erase(locations, shard, entry);
    }
    return true;
}

bool block_locations_remove(struct block_locations *locations, uint64_t block_id, uint16_t slot)
{
    struct shard *shard = shard_of(locations, block_id);

    pthread_rwlock_wrlock(&shard->lock);
    struct entry *entry = shard_find(shard, block_id);
    bool dropped =
        entry != NULL && entry->block_id != 0 && entry_drop(locations, shard, entry, NULL, slot);
    if (dropped) {
        shard_trim(locations, shard);
    }
    pthread_rwlock_unlock(&shard->lock);
    return dropped;
}

size_t block_locations_get(const struct block_locations *locations, uint64_t block_id,
                           struct block_replica out[BLOCK_REPLICAS_MAX])
{
    struct shard *shard = shard_of(locations, block_id);
    uint16_t replicas[BLOCK_REPLICAS_MAX];
    size_t count = 0;

    pthread_rwlock_rdlock(&shard->lock);
    struct entry *entry = shard_find(shard, block_id);
    if (entry != NULL && entry->block_id != 0) {
        count = value_read(entry->value, replicas);
    }
    pthread_rwlock_unlock(&shard->lock);
    for (size_t i = 0; i < count; i++) {
        out[i] = unpack(replicas[i]);
    }
    return count;
}

void block_locations_sweep(struct block_locations *locations,
                           const bool retired[BLOCK_SLOT_MAX + 1])
{
    for (size_t i = 0; i < SHARD_COUNT; i++) {
        struct shard *shard = &locations->shards[i];
        size_t at = 0;

        /* Hold the lock for the whole shard: concurrent changes could move entries past the
         * cursor. */
        pthread_rwlock_wrlock(&shard->lock);
        while (at < shard->capacity) {
            struct entry *entry = &shard->entries[at];

            /* Erasing shifts entries into this index, so examine it again. */
            at += entry->block_id == 0 || !entry_drop(locations, shard, entry, retired, 0);
        }
        shard_trim(locations, shard);
        pthread_rwlock_unlock(&shard->lock);
    }
}

void block_locations_for_each(struct block_locations *locations, block_ids_fn visit, void *context)
{
    for (size_t i = 0; i < SHARD_COUNT; i++) {
        struct shard *shard = &locations->shards[i];
        size_t cursor = 0, count;
        uint64_t ids[BATCH];

        /* A shard that grows or shrinks meanwhile reorders its entries: some may be seen twice or
         * not at all, which suits periodic checks. */
        do {
            count = 0;
            pthread_rwlock_rdlock(&shard->lock);
            for (; cursor < shard->capacity && count < BATCH; cursor++) {
                if (shard->entries[cursor].block_id != 0) {
                    ids[count++] = shard->entries[cursor].block_id;
                }
            }
            pthread_rwlock_unlock(&shard->lock);
            if (count > 0 && !visit(context, ids, count)) {
                return;
            }
        } while (count == BATCH);
    }
}

uint64_t block_locations_block_count(const struct block_locations *locations)
{
    return atomic_load(&locations->block_count);
}

uint64_t block_locations_replica_count(const struct block_locations *locations)
{
    return atomic_load(&locations->replica_count);
}

uint64_t block_locations_bytes(const struct block_locations *locations)
{
    return atomic_load(&locations->bytes);
}
