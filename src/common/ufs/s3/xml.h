/* Parses S3's XML replies. Thread: any. */
#ifndef ALX_UFS_S3_XML_H
#define ALX_UFS_S3_XML_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/arena.h"
#include "common/base/buf.h"
#include "common/base/status.h"

/* Called at the end of each element with its parent's name ("" for the root) and its own text,
 * which may be modified. Returns false if out of memory. */
typedef bool (*s3_xml_fn)(void *context, const char *parent, const char *name, char *text);
/* Parse @xml. UNAVAILABLE: it is truncated or malformed. */
ALX_MUST_USE enum alx_code s3_xml_parse(const struct buf *xml, s3_xml_fn element, void *context,
                                        struct alx_error *err);

/* Copy the text of the first element named @name, at any depth, to @out. Returns false, with @out
 * empty, if there is none or it does not fit. */
bool s3_xml_text(const struct buf *xml, const char *name, char *out, size_t out_bytes);

/* One key, or a common prefix of several. */
struct s3_entry {
    const char *key; /* a prefix ends in '/' */
    bool prefix;
    uint64_t length_bytes;
    int64_t mtime_s;
    const char *etag; /* unquoted; "" if the server sent none */
};

struct s3_page {
    struct s3_entry *entries; /* sorted bytewise */
    size_t count;
    bool ordered;     /* the server sent them sorted */
    const char *next; /* token for the next page; NULL on the last page */
};

/* Parse a ListObjects reply (v1 or v2), allocating @out from @arena. UNAVAILABLE: it is not a
 * complete listing. */
ALX_MUST_USE enum alx_code s3_parse_page(const struct buf *xml, struct arena *arena,
                                         struct s3_page *out, struct alx_error *err);

/* Decode, in place, a key from a reply with EncodingType "url". Returns false if it contains a
 * NUL. */
ALX_MUST_USE bool s3_unescape_key(char *key);
/* Convert "2009-10-12T17:50:30.000Z" to seconds since 1970. Returns 0 if invalid. */
int64_t s3_parse_time(const char *text);
/* Strip the quotes, in place. */
char *s3_plain_etag(char *etag);

#endif
