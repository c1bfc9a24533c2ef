#include "common/http/headers.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "common/base/array.h"

void http_headers_deinit(struct http_headers *headers)
{
    http_headers_clear(headers);
    free(headers->items);
    *headers = (struct http_headers){0};
}

void http_headers_clear(struct http_headers *headers)
{
    for (size_t i = 0; i < headers->count; i++) {
        free(headers->items[i].name);
    }
    headers->count = 0;
}

bool http_headers_add(struct http_headers *headers, const char *name, const char *format, ...)
{
    size_t name_bytes = strlen(name) + 1;
    va_list args;
    char *memory;
    int length;

    va_start(args, format);
    length = vsnprintf(NULL, 0, format, args);
    va_end(args);
    if (length < 0 || !ARRAY_RESERVE(headers->items, headers->capacity, headers->count + 1)) {
        return false;
    }
    memory = malloc(name_bytes + (size_t)length + 1); /* name, then value */
    if (memory == NULL) {
        return false;
    }
    memcpy(memory, name, name_bytes);
    va_start(args, format);
    (void)vsnprintf(memory + name_bytes, (size_t)length + 1, format, args);
    va_end(args);
    headers->items[headers->count++] = (struct http_header){memory, memory + name_bytes};
    return true;
}

const char *http_headers_get(const struct http_headers *headers, const char *name)
{
    for (size_t i = 0; i < headers->count; i++) {
        if (strcasecmp(headers->items[i].name, name) == 0) {
            return headers->items[i].value;
        }
    }
    return NULL;
}
