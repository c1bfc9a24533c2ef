/* Uses the cheapest checksum that the reply offers. Checksums and ETags of multipart uploads are
 * composites ending in "-N"; they are recognised by their length and ignored. */
#include "common/ufs/s3/checksum.h"

#include <ctype.h>
#include <endian.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>

#include <openssl/evp.h>
#include <zlib.h>

#include "common/base/assert.h"
#include "common/base/crc32c.h"
#include "common/ufs/s3/sign.h"

/* --- CRCs --- */

/* CRC-64/NVME, which none of our libraries provides. Slicing-by-8: table entry [n][b] is the effect
 * of byte b followed by n zero bytes. */
#define CRC64_REFLECTED UINT64_C(0x9a6c9329ac4bc9b5)
static uint64_t crc64_steps[8][256];

static void fill_steps(void)
{
    for (unsigned byte = 0; byte < 256; byte++) {
        uint64_t crc = byte;

        for (unsigned bit = 0; bit < 8 * 8; bit++) {
            crc = (crc >> 1) ^ ((crc & 1) != 0 ? CRC64_REFLECTED : 0);
            crc64_steps[bit / 8][byte] = crc;
        }
    }
}

static uint64_t add_crc64(uint64_t crc, const void *data, size_t bytes)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    const uint8_t *at = data;

    (void)pthread_once(&once, fill_steps);
    crc = ~crc;
    for (; bytes >= 8; at += 8, bytes -= 8) {
        uint64_t word;

        memcpy(&word, at, sizeof(word));
        word = le64toh(word) ^ crc;
        crc = 0;
#pragma GCC unroll 8
        for (unsigned i = 0; i < 8; i++) {
            crc ^= crc64_steps[7 - i][(word >> 8 * i) & 0xff];
        }
    }
    for (size_t i = 0; i < bytes; i++) {
        crc = (crc >> 8) ^ crc64_steps[0][(crc ^ at[i]) & 0xff];
    }
    return ~crc;
}

static uint64_t add_crc32c(uint64_t crc, const void *data, size_t bytes)
{
    return crc32c((uint32_t)crc, data, bytes);
}

static uint64_t add_crc32(uint64_t crc, const void *data, size_t bytes)
{
    return bytes == 0 ? crc : crc32_z(crc, data, bytes); /* zlib resets the CRC if data is NULL */
}

/* --- Choosing a checksum --- */

struct s3_checksum_kind {
    const char *header;
    unsigned bytes;
    /* either this or @digest is set */
    uint64_t (*add_crc)(uint64_t crc, const void *data, size_t bytes);
    const EVP_MD *(*digest)(void);
};

static const struct s3_checksum_kind kinds[] = {
    {"x-amz-checksum-crc32c", 4, add_crc32c, NULL},
    {"x-amz-checksum-crc64nvme", 8, add_crc64, NULL},
    {"x-amz-checksum-crc32", 4, add_crc32, NULL},
    {"x-amz-checksum-sha1", 20, NULL, EVP_sha1},
    {"x-amz-checksum-sha256", 32, NULL, EVP_sha256},
};
static const struct s3_checksum_kind md5_etag = {"ETag", 16, NULL, EVP_md5};

static const struct s3_checksum_kind *find_checksum(const struct http_headers *headers,
                                                    char out[S3_CHECKSUM_BYTES])
{
    const char *type = http_headers_get(headers, "x-amz-checksum-type");

    if (type != NULL && strcmp(type, "FULL_OBJECT") != 0) {
        return NULL;
    }
    for (size_t i = 0; i < sizeof(kinds) / sizeof(kinds[0]); i++) {
        const char *expected = http_headers_get(headers, kinds[i].header);

        if (expected != NULL && strlen(expected) == (kinds[i].bytes + 2) / 3 * 4) {
            (void)snprintf(out, S3_CHECKSUM_BYTES, "%s", expected);
            return &kinds[i];
        }
    }
    return NULL;
}

/* Use the ETag as an MD5, except with SSE-KMS or SSE-C, where it only looks like one. */
static const struct s3_checksum_kind *find_etag(const struct http_headers *headers,
                                                char out[S3_CHECKSUM_BYTES])
{
    const char *etag = http_headers_get(headers, "ETag");
    const char *encryption = http_headers_get(headers, "x-amz-server-side-encryption");
    size_t digits = 2 * md5_etag.bytes;

    if (etag == NULL || (encryption != NULL && strcmp(encryption, "AES256") != 0) ||
        http_headers_get(headers, "x-amz-server-side-encryption-customer-algorithm") != NULL) {
        return NULL;
    }
    etag += etag[0] == '"';
    if (strspn(etag, "0123456789abcdefABCDEF") != digits || strcspn(etag, "\"") != digits) {
        return NULL;
    }
    for (size_t i = 0; i < digits; i++) {
        out[i] = (char)tolower((unsigned char)etag[i]);
    }
    out[digits] = '\0';
    return &md5_etag;
}

/* --- Computing it --- */

void s3_checksum_begin(struct s3_checksum *checksum, const struct http_headers *headers, bool etag)
{
    s3_checksum_deinit(checksum);
    checksum->kind = find_checksum(headers, checksum->expected);
    if (checksum->kind == NULL && etag) {
        checksum->kind = find_etag(headers, checksum->expected);
    }
    if (checksum->kind != NULL && checksum->kind->digest != NULL) {
        checksum->digest = EVP_MD_CTX_new();
        if (checksum->digest == NULL ||
            EVP_DigestInit_ex(checksum->digest, checksum->kind->digest(), NULL) != 1) {
            s3_checksum_deinit(checksum); /* OpenSSL may be configured to refuse MD5 */
        }
    }
}

void s3_checksum_add(struct s3_checksum *checksum, const void *data, size_t bytes)
{
    if (checksum->digest != NULL) {
        /* a failure shows up as a mismatch */
        (void)EVP_DigestUpdate(checksum->digest, data, bytes);
    } else if (checksum->kind != NULL) {
        checksum->crc = checksum->kind->add_crc(checksum->crc, data, bytes);
    }
}

void s3_checksum_end(struct s3_checksum *checksum, char out[S3_CHECKSUM_BYTES])
{
    const struct s3_checksum_kind *kind = checksum->kind;
    uint8_t sum[EVP_MAX_MD_SIZE] = {0};

    ALX_ASSERT(kind != NULL);
    if (checksum->digest != NULL) {
        /* a failure shows up as a mismatch */
        (void)EVP_DigestFinal_ex(checksum->digest, sum, NULL);
    } else {
        uint64_t big = htobe64(checksum->crc << (64 - 8 * kind->bytes));

        memcpy(sum, &big, sizeof(big));
    }
    if (kind != &md5_etag) {
        (void)EVP_EncodeBlock((uint8_t *)out, sum, (int)kind->bytes);
        return;
    }
    s3_write_hex(sum, kind->bytes, out);
}

const char *s3_checksum_name(const struct s3_checksum *checksum)
{
    return checksum->kind->header;
}

bool s3_checksum_is_etag(const struct s3_checksum *checksum)
{
    return checksum->kind == &md5_etag;
}

void s3_checksum_deinit(struct s3_checksum *checksum)
{
    EVP_MD_CTX_free(checksum->digest);
    *checksum = (struct s3_checksum){0};
}
