/* Verifies a whole object against the checksum in the reply headers, or else against an ETag that
 * looks like an MD5. Owner: the embedding struct. Thread: one at a time. */
#ifndef ALX_UFS_S3_CHECKSUM_H
#define ALX_UFS_S3_CHECKSUM_H

#include <stdint.h>

#include <openssl/types.h>

#include "common/http/headers.h"

#define S3_CHECKSUM_BYTES 48u /* as text: a SHA-256 in base 64 */

/* Zero-initialised. */
struct s3_checksum {
    const struct s3_checksum_kind *kind; /* NULL if the reply has no checksum */
    char expected[S3_CHECKSUM_BYTES];
    /* Private. */
    uint64_t crc;
    EVP_MD_CTX *digest;
};

/* Start or restart for the reply with @headers. If @etag, the ETag may serve as the checksum. */
void s3_checksum_begin(struct s3_checksum *checksum, const struct http_headers *headers, bool etag);
void s3_checksum_add(struct s3_checksum *checksum, const void *data, size_t bytes);
/* Write the computed checksum to @out, in the format of the expected one. Requires @kind. */
void s3_checksum_end(struct s3_checksum *checksum, char out[S3_CHECKSUM_BYTES]);
/* Return the name of the header that carried the checksum. Requires @kind. */
const char *s3_checksum_name(const struct s3_checksum *checksum);
/* Return true if the expected value is an ETag, which may not be a checksum at all. */
bool s3_checksum_is_etag(const struct s3_checksum *checksum);
void s3_checksum_deinit(struct s3_checksum *checksum);

#endif
