#include "master/namespace/namespace_operations.h"

#include <stdlib.h>

#include "common/base/assert.h"
#include "common/base/map.h"

#define CHAINS (1u << 17)

enum alx_code operations_init(struct operations *operations, struct alx_error *err)
{
    *operations = (struct operations){
        .ring = calloc(OPERATIONS_REMEMBERED, sizeof(struct operation)),
        .chains = calloc(CHAINS, sizeof(uint32_t)),
    };
    if (operations->ring == NULL || operations->chains == NULL) {
        operations_deinit(operations);
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "no memory for the operation ids");
    }
    return ALX_OK;
}

void operations_deinit(struct operations *operations)
{
    free(operations->ring);
    free(operations->chains);
    *operations = (struct operations){0};
}

static uint32_t *chain_of(const struct operations *operations, uint64_t high, uint64_t low)
{
    return &operations->chains[hash_u64(high + 3 * hash_u64(low)) % CHAINS];
}

const struct operation *operations_find(const struct operations *operations, uint64_t high,
                                        uint64_t low)
{
    uint32_t at = *chain_of(operations, high, low);

    while (at != 0) {
        const struct operation *operation = &operations->ring[at - 1];

        if (operation->high == high && operation->low == low) {
            return operation;
        }
        at = operation->next;
    }
    return NULL;
}

static void unlink_operation(struct operations *operations, const struct operation *old)
{
    uint32_t *at = chain_of(operations, old->high, old->low);

    while (&operations->ring[*at - 1] != old) {
        ALX_ASSERT(*at != 0);
        at = &operations->ring[*at - 1].next;
    }
    *at = old->next;
}

void operations_add(struct operations *operations, uint64_t high, uint64_t low, uint64_t inode_id)
{
    uint32_t index = (uint32_t)(operations->total % OPERATIONS_REMEMBERED);
    struct operation *operation = &operations->ring[index];
    uint32_t *chain = chain_of(operations, high, low);

    if (operations->total >= OPERATIONS_REMEMBERED) {
        unlink_operation(operations, operation);
    }
    *operation = (struct operation){.high = high, .low = low, .inode_id = inode_id, .next = *chain};
    *chain = index + 1;
    operations->total++;
}

void operations_refill(struct operations *operations, uint64_t total)
{
    uint64_t kept = total < OPERATIONS_REMEMBERED ? total : OPERATIONS_REMEMBERED;

    for (uint32_t i = 0; i < kept; i++) {
        struct operation *operation = &operations->ring[i];
        uint32_t *chain = chain_of(operations, operation->high, operation->low);

        operation->next = *chain;
        *chain = i + 1;
    }
    operations->total = total;
}

const struct operation *operations_at(const struct operations *operations, uint32_t index)
{
    uint64_t kept =
        operations->total < OPERATIONS_REMEMBERED ? operations->total : OPERATIONS_REMEMBERED;

    if (index >= kept) {
        return NULL;
    }
    return &operations->ring[(operations->total - kept + index) % OPERATIONS_REMEMBERED];
}
