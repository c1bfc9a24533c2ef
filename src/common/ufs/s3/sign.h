/* AWS Signature Version 4. Thread: any. */
#ifndef ALX_UFS_S3_SIGN_H
#define ALX_UFS_S3_SIGN_H

#include "common/base/buf.h"
#include "common/http/headers.h"

#define S3_SHA256_HEX_BYTES 65u
#define S3_MD5_BASE64_BYTES 25u
#define S3_MD5_BYTES 16u
#define S3_SHA256_BYTES 32u

/* Write two hex digits per byte, then a NUL. */
void s3_write_hex(const uint8_t *data, size_t bytes, char *out);
void s3_sha256_hex(const void *data, size_t bytes, char out[S3_SHA256_HEX_BYTES]);
void s3_md5(const void *data, size_t bytes, uint8_t out[S3_MD5_BYTES]);
/* Compute the value of a Content-MD5 header. */
void s3_md5_base64(const void *data, size_t bytes, char out[S3_MD5_BASE64_BYTES]);

/* Cached signing key for one day, region and service; deriving it is most of a signature's cost.
 * Zero it initially and when the secret changes. The caller provides locking. */
struct s3_day_key {
    char scope[128]; /* "20130524/us-east-1/s3" */
    uint8_t key[S3_SHA256_BYTES];
};

struct s3_signing {
    const char *method;
    const char *host;  /* as sent: with the port, unless it is the scheme's default */
    const char *path;  /* escaped by http_escape(), begins with '/' */
    const char *query; /* "a=1&b=": escaped likewise, sorted by name */
    /* All are signed. Must include x-amz-date ("20130524T000000Z") and x-amz-content-sha256. */
    const struct http_headers *headers;
    const char *region, *service;
    const char *key_id, *secret;
    struct s3_day_key *day_key; /* cache for @secret */
};

/* Append the value of the Authorization header. False when memory runs out. */
ALX_MUST_USE bool s3_sign(const struct s3_signing *signing, struct buf *out);

#endif
