/* Small helpers for protobuf-c messages that live in a request's arena. */
#ifndef ALX_BASE_MESSAGES_H
#define ALX_BASE_MESSAGES_H

#include <protobuf-c/protobuf-c.h>

#include "common/base/arena.h"

/* Our own fields in all requests to the master: RequestExtension in proto/alluxd/posix.proto. */
#define REQUEST_LINKS_FIELD 1000u
#define REQUEST_DIRECTORIES_FIELD 1001u
#define REQUEST_USER_FIELD 1002u

/* An initialised message, NULL when the arena is full. */
static inline void *message_new(struct arena *arena, const ProtobufCMessageDescriptor *type)
{
    ProtobufCMessage *message = arena_zalloc(arena, type->sizeof_message);

    if (message != NULL) {
        protobuf_c_message_init(type, message);
    }
    return message;
}

/* Append a new message of @type to the repeated field @list, which has @count entries and was built
 * only by this macro. Returns the message, or NULL with the list unchanged if the arena is full. */
#define MESSAGE_APPEND(arena, list, count, type) message_append(arena, &(list), &(count), type)
void *message_append(struct arena *arena, void *list_address, size_t *count,
                     const ProtobufCMessageDescriptor *type);

/* Return an optional string field, or "" if it is absent. */
static inline const char *text_or_empty(const char *value)
{
    return value == NULL ? "" : value;
}

#endif
