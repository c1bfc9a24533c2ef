/* Is a whole object what its store says? By the checksum in the headers of the answer, or else by an ETag that
 * looks like an MD5. Owner: whoever embeds it. Thread: one at a time. */
#ifndef ALX_UFS_S3_CHECKSUM_H
#define ALX_UFS_S3_CHECKSUM_H

#include <stdint.h>

#include <openssl/types.h>

#include "common/http/headers.h"

#define S3_CHECKSUM_BYTES 48u /* as text: a SHA-256 in base 64 */

/* Zeroed at first. */
struct s3_checksum {
    const struct s3_checksum_kind *kind; /* NULL: the answer has none */
    char said[S3_CHECKSUM_BYTES];
    /* Private. */
    uint64_t crc;
    EVP_MD_CTX *digest;
};

/* Begin anew, for the content of the answer that has these @headers. @etag: its ETag counts, too. */
void s3_checksum_begin(struct s3_checksum *checksum, const struct http_headers *headers, bool etag);
void s3_checksum_add(struct s3_checksum *checksum, const void *data, size_t bytes);
/* Only with a @kind. @out: what the content has, written as @said is. */
void s3_checksum_end(struct s3_checksum *checksum, char out[S3_CHECKSUM_BYTES]);
/* Only with a @kind: the header that it came in. */
const char *s3_checksum_name(const struct s3_checksum *checksum);
/* Then @said may be no checksum at all. */
bool s3_checksum_is_etag(const struct s3_checksum *checksum);
void s3_checksum_deinit(struct s3_checksum *checksum);

#endif
