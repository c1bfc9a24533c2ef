#include "common/base/array.h"

#include <stdlib.h>
#include <string.h>

bool array_reserve(void *items_address, size_t *capacity, size_t count, size_t item_bytes)
{
    size_t grown = 2 * *capacity + 8 < count ? count : 2 * *capacity + 8;
    void *items;

    if (count <= *capacity) {
        return true;
    }
    memcpy(&items, items_address, sizeof(items));
    items = reallocarray(items, grown, item_bytes);
    if (items == NULL) {
        return false;
    }
    memcpy(items_address, &items, sizeof(items));
    *capacity = grown;
    return true;
}
