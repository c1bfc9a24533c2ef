/* Encoding and parsing of URLs and header values. Thread: any. */
#ifndef ALX_HTTP_TEXT_H
#define ALX_HTTP_TEXT_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"

/* Append @text with every byte as %XX but A-Z a-z 0-9 - _ . ~ and those in @kept: "/" for a path,
 * "" for a name or a value of the query. This is also S3's canonical form. False when memory runs
 * out. */
ALX_MUST_USE bool http_escape(struct buf *out, const char *text, const char *kept);
/* Unescape in place; a % without two digits is kept. Returns false if @text contains %00. */
ALX_MUST_USE bool http_unescape(char *text);

/* Resolve @reference (a link or Location header) against @base and append the URL. Returns false if
 * it is invalid or memory runs out. */
ALX_MUST_USE bool http_resolve(struct buf *out, const char *base, const char *reference);

/* Parse "Sun, 06 Nov 1994 08:49:37 GMT" or another form of RFC 9110, 5.6.7 into seconds since 1970.
 * Returns false if invalid. */
ALX_MUST_USE bool http_parse_date(const char *text, int64_t *out_s);

#endif
