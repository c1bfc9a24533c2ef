/* Bump allocator for one request: everything is freed at once. Owner: the request.
 * Thread: one at a time. */
#ifndef ALX_BASE_ARENA_H
#define ALX_BASE_ARENA_H

#include <stddef.h>
#include <protobuf-c/protobuf-c.h>

#include "common/base/status.h"

struct arena;

/* Create an arena that allocates at most @max_bytes. Returns NULL if out of memory. */
struct arena *arena_new(size_t max_bytes);
void arena_free(struct arena *arena); /* NULL is a no-op */
/* Forget all allocations, keep the first block of memory for the next use. */
void arena_reset(struct arena *arena);

/* Aligned to 16 bytes, not zeroed; NULL over the limit or out of memory. */
void *arena_alloc(struct arena *arena, size_t bytes);
void *arena_zalloc(struct arena *arena, size_t bytes);
char *arena_strdup(struct arena *arena, const char *text);
char *arena_strndup(struct arena *arena, const char *text, size_t length);
char *arena_printf(struct arena *arena, const char *format, ...) ALX_PRINTF(2, 3);

/* Return an allocator for x__unpack(). Its memory lives as long as the arena; never call
 * x__free_unpacked(). */
ProtobufCAllocator *arena_protobuf(struct arena *arena);

#endif
