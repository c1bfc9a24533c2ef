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

bool text_list_add(struct text_list *list, const char *text)
{
    char *copy = strdup(text);

    if (copy == NULL || !ARRAY_RESERVE(list->items, list->capacity, list->count + 2)) {
        free(copy);
        return false;
    }
    list->items[list->count++] = copy;
    list->items[list->count] = NULL;
    return true;
}

void text_list_deinit(struct text_list *list)
{
    for (size_t i = 0; i < list->count; i++) {
        free(list->items[i]);
    }
    free(list->items);
    *list = (struct text_list){0};
}

static int compare_texts(const void *left, const void *right)
{
    return strcmp(*(char *const *)left, *(char *const *)right);
}

void sort_texts(char **texts, size_t count)
{
    if (count > 0) {
        qsort(texts, count, sizeof(*texts), compare_texts);
    }
}
