/* String helpers that libc lacks. Thread: any. */
#ifndef ALX_BASE_CHARS_H
#define ALX_BASE_CHARS_H

#include "common/base/buf.h"

/* Return the length of the first @bytes of @text without trailing characters from @set. */
size_t chars_trim_end(const char *text, size_t bytes, const char *set);
/* Parse exactly @digits (at most 7) hex digits. Returns -1 at the first other character. */
int chars_parse_hex(const char *text, size_t digits);
/* Free @buf and return a copy of its text, which the caller frees. Returns NULL unless @ok, or if
 * out of memory. */
char *chars_from_buf(struct buf *buf, bool ok);

/* Write @code as UTF-8, without a NUL. Returns its length, 1 to 4. */
size_t utf8_put(char *out, uint32_t code);
/* Decode the first character of @text, which has 1 or more @bytes. Returns its length, or 0 if it
 * is invalid (RFC 3629). */
size_t utf8_get(const uint8_t *text, size_t bytes, uint32_t *out_code);

#endif
