/* Ordered headers of an HTTP request or response. Owner: the embedding struct. Thread: one at a
 * time. */
#ifndef ALX_HTTP_HEADERS_H
#define ALX_HTTP_HEADERS_H

#include <stdbool.h>
#include <stddef.h>

#include "common/base/status.h"

struct http_header {
    char *name, *value; /* never NULL; changed only through the functions below */
};

/* A zeroed struct is an empty one. */
struct http_headers {
    struct http_header *items;
    size_t count, capacity;
};

void http_headers_deinit(struct http_headers *headers);
void http_headers_clear(struct http_headers *headers);

/* Append a header, even if the name is already present. Returns false if out of memory. */
ALX_MUST_USE bool http_headers_add(struct http_headers *headers, const char *name,
                                   const char *format, ...) ALX_PRINTF(3, 4);
/* Return the value of the first header named @name, ignoring case, or NULL. */
const char *http_headers_get(const struct http_headers *headers, const char *name);

#endif
