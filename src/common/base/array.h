/* Growth of heap arrays. The owner keeps the pointer, the count and the capacity, and calls free().
 * An empty array is NULL with capacity 0. */
#ifndef ALX_BASE_ARRAY_H
#define ALX_BASE_ARRAY_H

#include <stddef.h>

#include "common/base/status.h"

/* Make the array @items, which may move, hold at least @count items. @capacity is a size_t. Returns
 * false, with both unchanged, if out of memory. */
#define ARRAY_RESERVE(items, capacity, count)                                                      \
    array_reserve(&(items), &(capacity), count, sizeof(*(items)))
ALX_MUST_USE bool array_reserve(void *items_address, size_t *capacity, size_t count,
                                size_t item_bytes);

/* A list of owned strings. Zeroed, it is empty. Once it has an item, a NULL follows the last. */
struct text_list {
    char **items;
    size_t count, capacity;
};
/* Append a copy of @text. Returns false, with the list unchanged, if out of memory. */
ALX_MUST_USE bool text_list_add(struct text_list *list, const char *text);
/* Free the strings and leave the list empty. */
void text_list_deinit(struct text_list *list);

/* Sort @count strings bytewise. */
void sort_texts(char **texts, size_t count);

#endif
