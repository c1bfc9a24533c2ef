#include "common/base/arena.h"

#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define BLOCK_BYTES 4096u
#define BLOCK_BYTES_MAX (1u << 20)
#define ALIGN 16u

struct arena_block {
    struct arena_block *next;
    size_t capacity_bytes;
    _Alignas(ALIGN) uint8_t data[];
};

struct arena {
    ProtobufCAllocator protobuf;
    size_t max_bytes;
    size_t total_bytes;         /* allocated so far */
    struct arena_block *blocks; /* newest first; the last is the one kept by a reset */
    size_t block_used_bytes;    /* in the newest block */
};

static void *protobuf_alloc(void *data, size_t bytes)
{
    return arena_alloc(data, bytes);
}

static void protobuf_free(void *data, void *pointer)
{
    (void)data;
    (void)pointer;
}

struct arena *arena_new(size_t max_bytes)
{
    struct arena *arena = calloc(1, sizeof(*arena));

    if (arena != NULL) {
        arena->protobuf = (ProtobufCAllocator){protobuf_alloc, protobuf_free, arena};
        arena->max_bytes = max_bytes;
    }
    return arena;
}

static void free_blocks(struct arena *arena, struct arena_block *until)
{
    while (arena->blocks != until) {
        struct arena_block *next = arena->blocks->next;

        free(arena->blocks);
        arena->blocks = next;
    }
}

void arena_free(struct arena *arena)
{
    if (arena != NULL) {
        free_blocks(arena, NULL);
        free(arena);
    }
}

void arena_reset(struct arena *arena)
{
    struct arena_block *last = arena->blocks;

    while (last != NULL && last->next != NULL) {
        last = last->next;
    }
    if (last != NULL && last->capacity_bytes > BLOCK_BYTES) {
        last = NULL; /* one large request must not pin its memory */
    }
    free_blocks(arena, last);
    arena->block_used_bytes = 0;
    arena->total_bytes = 0;
}

void *arena_alloc(struct arena *arena, size_t bytes)
{
    struct arena_block *block = arena->blocks;

    if (bytes > arena->max_bytes - arena->total_bytes) {
        return NULL;
    }
    bytes = (bytes + ALIGN - 1) & ~(size_t)(ALIGN - 1);
    if (block == NULL || bytes > block->capacity_bytes - arena->block_used_bytes) {
        /* Doubling keeps a large message from taking thousands of small blocks; the bound keeps one
         * huge field from making the next small one cost twice as much. */
        size_t capacity = block == NULL ? BLOCK_BYTES - sizeof(*block) : block->capacity_bytes * 2;

        capacity = capacity < BLOCK_BYTES_MAX ? capacity : BLOCK_BYTES_MAX;
        if (capacity < bytes) {
            capacity = bytes;
        }
        block = malloc(sizeof(*block) + capacity);
        if (block == NULL) {
            return NULL;
        }
        block->capacity_bytes = capacity;
        block->next = arena->blocks;
        arena->blocks = block;
        arena->block_used_bytes = 0;
    }
    void *result = block->data + arena->block_used_bytes;

    arena->block_used_bytes += bytes;
    arena->total_bytes += bytes;
    if (arena->total_bytes > arena->max_bytes) {
        arena->total_bytes = arena->max_bytes; /* alignment rounded past the limit */
    }
    return result;
}

void *arena_zalloc(struct arena *arena, size_t bytes)
{
    void *result = arena_alloc(arena, bytes);

    if (result != NULL) {
        memset(result, 0, bytes);
    }
    return result;
}

char *arena_strndup(struct arena *arena, const char *text, size_t length)
{
    char *result = arena_alloc(arena, length + 1);

    if (result != NULL) {
        memcpy(result, text, length);
        result[length] = '\0';
    }
    return result;
}

char *arena_strdup(struct arena *arena, const char *text)
{
    return arena_strndup(arena, text, strlen(text));
}

char *arena_printf(struct arena *arena, const char *format, ...)
{
    va_list args;
    int length;
    char *result;

    va_start(args, format);
    length = vsnprintf(NULL, 0, format, args);
    va_end(args);
    if (length < 0 || (result = arena_alloc(arena, (size_t)length + 1)) == NULL) {
        return NULL;
    }
    va_start(args, format);
    (void)vsnprintf(result, (size_t)length + 1, format, args); /* measured above */
    va_end(args);
    return result;
}

ProtobufCAllocator *arena_protobuf(struct arena *arena)
{
    return &arena->protobuf;
}
