#include "fuse/inode/ino.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "common/base/id_set.h"
#include "common/base/ids.h"
#include "common/base/map.h"

#define SHARDS 64u
#define SPARE (UINT64_C(1) << 62) /* marks a node whose file's own number is taken */
#define REWRITTEN_MAX (1u << 20)

struct shard {
    pthread_mutex_t lock;
    struct id_set nodes; /* by number */
};

struct ino_table {
    struct shard shards[SHARDS];
    _Atomic uint64_t spares;
    /* Rewritten files that have no node. The values are integers, not pointers. */
    pthread_mutex_t lock;
    struct map file_of, number_of;
    _Atomic size_t rewritten;
};

struct ino_table *ino_table_new(void)
{
    struct ino_table *ino_table = calloc(1, sizeof(*ino_table));

    if (ino_table != NULL) {
        (void)pthread_mutex_init(&ino_table->lock, NULL);
        for (unsigned i = 0; i < SHARDS; i++) {
            (void)pthread_mutex_init(&ino_table->shards[i].lock, NULL);
        }
    }
    return ino_table;
}

void ino_table_free(struct ino_table *ino_table)
{
    if (ino_table == NULL) {
        return;
    }
    for (unsigned i = 0; i < SHARDS; i++) {
        id_set_deinit(&ino_table->shards[i].nodes);
        (void)pthread_mutex_destroy(&ino_table->shards[i].lock);
    }
    map_deinit(&ino_table->file_of);
    map_deinit(&ino_table->number_of);
    (void)pthread_mutex_destroy(&ino_table->lock);
    free(ino_table);
}

/* --- Number = 2 * container id, plus 1 for a file. 0: the id has no number. --- */

static uint64_t own_number(int64_t file_id)
{
    uint64_t id = (uint64_t)file_id, container = id_container(id);

    if (file_id <= 0 || container == 0) {
        return 0;
    }
    return id_is_file(id) ? container << 1 | 1 : id == id_directory(container) ? container << 1 : 0;
}

static int64_t own_file(uint64_t number)
{
    uint64_t container = number >> 1;

    if (container == 0 || container > ID_CONTAINER_MAX) {
        return 0;
    }
    return (int64_t)((number & 1) != 0 ? id_file(container) : id_directory(container));
}

/* --- Numbers that have a node --- */

/* Use a different hash than the shard's set does. */
static struct shard *shard_of(struct ino_table *ino_table, uint64_t number)
{
    return &ino_table->shards[hash_u64(~number) % SHARDS];
}

/* Return false if another node has the number, or if out of memory. */
static bool insert_node(struct ino_table *ino_table, uint64_t number, struct node *node)
{
    struct shard *shard = shard_of(ino_table, number);
    bool done;

    (void)pthread_mutex_lock(&shard->lock);
    *(uint64_t *)node = number;
    done = id_set_get(&shard->nodes, number) == NULL && id_set_add(&shard->nodes, (uint64_t *)node);
    (void)pthread_mutex_unlock(&shard->lock);
    return done;
}

struct node *ino_table_node(struct ino_table *ino_table, uint64_t number)
{
    struct shard *shard = shard_of(ino_table, number);
    struct node *node;

    (void)pthread_mutex_lock(&shard->lock);
    node = (struct node *)id_set_get(&shard->nodes, number);
    (void)pthread_mutex_unlock(&shard->lock);
    return node;
}

/* --- Rewritten files --- */

static void record_rewritten(struct ino_table *ino_table, uint64_t number, int64_t file_id)
{
    (void)pthread_mutex_lock(&ino_table->lock);
    if (ino_table->number_of.count >= REWRITTEN_MAX) {
        map_deinit(&ino_table->file_of);
        map_deinit(&ino_table->number_of);
    }
    /* If out of memory, the file's handles become stale. */
    if (map_put(&ino_table->file_of, number, (void *)(uintptr_t)file_id)) {
        (void)!map_put(&ino_table->number_of, (uint64_t)file_id, (void *)(uintptr_t)number);
    }
    atomic_store(&ino_table->rewritten, ino_table->number_of.count);
    (void)pthread_mutex_unlock(&ino_table->lock);
}

/* Return 0 if not found. */
static uint64_t find_rewritten(struct ino_table *ino_table, const struct map *map, uint64_t key)
{
    uint64_t value;

    if (atomic_load_explicit(&ino_table->rewritten, memory_order_relaxed) == 0) {
        return 0;
    }
    (void)pthread_mutex_lock(&ino_table->lock);
    value = (uintptr_t)map_get(map, key);
    (void)pthread_mutex_unlock(&ino_table->lock);
    return value;
}

/* --- Allocation and release --- */

uint64_t ino_table_number(struct ino_table *ino_table, int64_t file_id)
{
    uint64_t number = find_rewritten(ino_table, &ino_table->number_of, (uint64_t)file_id);

    return number != 0 ? number : own_number(file_id);
}

bool ino_table_assign(struct ino_table *ino_table, struct node *node, int64_t file_id)
{
    uint64_t number = ino_table_number(ino_table, file_id);

    return (number != 0 && insert_node(ino_table, number, node)) ||
           insert_node(ino_table, SPARE | atomic_fetch_add(&ino_table->spares, 1), node);
}

void ino_table_release(struct ino_table *ino_table, uint64_t number, int64_t file_id)
{
    struct shard *shard = shard_of(ino_table, number);

    if (file_id != 0 && number < SPARE && own_number(file_id) != number) {
        record_rewritten(ino_table, number, file_id);
    }
    (void)pthread_mutex_lock(&shard->lock);
    id_set_remove(&shard->nodes, number);
    (void)pthread_mutex_unlock(&shard->lock);
}

int64_t ino_table_file(struct ino_table *ino_table, uint64_t number)
{
    int64_t file_id = (int64_t)find_rewritten(ino_table, &ino_table->file_of, number);

    return file_id != 0 ? file_id : own_file(number);
}
