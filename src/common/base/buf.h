/* Growable byte buffer. Owner: the embedding struct. Thread: one at a time. */
#ifndef ALX_BASE_BUF_H
#define ALX_BASE_BUF_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/status.h"

struct buf {
    uint8_t *data;
    size_t length_bytes;
    size_t capacity_bytes;
};

/* A zeroed struct buf is an empty one. */
void buf_deinit(struct buf *buf);
void buf_clear(struct buf *buf); /* keeps the memory */

/* These return false if out of memory, and leave the buffer unchanged. */
ALX_MUST_USE bool buf_reserve(struct buf *buf, size_t more_bytes);
ALX_MUST_USE bool buf_append(struct buf *buf, const void *data, size_t bytes);
ALX_MUST_USE bool buf_append_text(struct buf *buf, const char *text);
/* Appends no NUL; buf_text() does. */
ALX_MUST_USE bool buf_printf(struct buf *buf, const char *format, ...) ALX_PRINTF(2, 3);
/* Return the data, NUL-terminated (the NUL is not counted), or NULL if out of memory. */
const char *buf_text(struct buf *buf);
/* Drop the first @bytes. */
void buf_consume(struct buf *buf, size_t bytes);

#endif
