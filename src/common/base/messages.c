#include "common/base/messages.h"

#include <string.h>

void *message_append(struct arena *arena, void *list_address, size_t *count,
                     const ProtobufCMessageDescriptor *type)
{
    void *message = message_new(arena, type);
    char *list;

    if (message == NULL) {
        return NULL;
    }
    memcpy(&list, list_address, sizeof(list));
    if ((*count & (*count - 1)) == 0) { /* the capacity is the next power of two */
        char *grown = arena_alloc(arena, (*count == 0 ? 1 : 2 * *count) * sizeof(message));

        if (grown == NULL) {
            return NULL;
        }
        list = *count == 0 ? grown : memcpy(grown, list, *count * sizeof(message));
        memcpy(list_address, &list, sizeof(list));
    }
    memcpy(list + (*count)++ * sizeof(message), &message, sizeof(message));
    return message;
}
