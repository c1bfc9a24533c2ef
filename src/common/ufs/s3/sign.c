/* The canonical request is hashed, and the hash is signed with a key derived from the secret, date,
 * region and service ("Authenticating Requests" in Amazon's S3 reference). */
#include "common/ufs/s3/sign.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include <openssl/evp.h>
#include <openssl/hmac.h>

#include "common/base/assert.h"

#define HEADERS_MAX 32u
#define DATE_BYTES 8 /* the date part of "20130524T000000Z" */

static void digest(const EVP_MD *kind, const void *data, size_t bytes, uint8_t *out)
{
    int done = EVP_Digest(data, bytes, out, NULL, kind, NULL);

    ALX_ASSERT(done == 1); /* both digests are part of every OpenSSL */
}

/* Avoid printf(): for the 64 bytes of each request it would take a tenth of the request's time. */
void s3_write_hex(const uint8_t *data, size_t bytes, char *out)
{
    static const char digits[] = "0123456789abcdef";

    for (size_t i = 0; i < bytes; i++) {
        *out++ = digits[data[i] >> 4];
        *out++ = digits[data[i] & 15];
    }
    *out = '\0';
}

void s3_sha256_hex(const void *data, size_t bytes, char out[S3_SHA256_HEX_BYTES])
{
    uint8_t hash[S3_SHA256_BYTES];

    digest(EVP_sha256(), data, bytes, hash);
    s3_write_hex(hash, S3_SHA256_BYTES, out);
}

void s3_md5(const void *data, size_t bytes, uint8_t out[S3_MD5_BYTES])
{
    digest(EVP_md5(), data, bytes, out);
}

void s3_md5_base64(const void *data, size_t bytes, char out[S3_MD5_BASE64_BYTES])
{
    uint8_t hash[S3_MD5_BYTES];

    s3_md5(data, bytes, hash);
    (void)EVP_EncodeBlock((uint8_t *)out, hash, S3_MD5_BYTES);
}

/* --- The canonical request --- */

/* Sort the headers, including Host, by name. Returns their count. */
static size_t sort_headers(const struct s3_signing *signing, struct http_header *out)
{
    size_t count = 0;

    ALX_ASSERT(signing->headers->count < HEADERS_MAX);
    for (size_t i = 0; i <= signing->headers->count; i++) {
        struct http_header one = i < signing->headers->count
                                     ? signing->headers->items[i]
                                     : (struct http_header){(char *)(uintptr_t) "host",
                                                            (char *)(uintptr_t)signing->host};
        size_t at = count++;

        for (; at > 0 && strcasecmp(out[at - 1].name, one.name) > 0; at--) {
            out[at] = out[at - 1];
        }
        out[at] = one;
    }
    return count;
}

static bool append_lower(struct buf *out, const char *text)
{
    size_t begin = out->length_bytes;

    if (!buf_append_text(out, text)) {
        return false;
    }
    for (size_t i = begin; i < out->length_bytes; i++) {
        out->data[i] = (uint8_t)tolower(out->data[i]);
    }
    return true;
}

/* Append @value, trimming spaces and collapsing runs of them. */
static bool append_value(struct buf *out, const char *value)
{
    bool ok = true;

    value += strspn(value, " ");
    while (ok && *value != '\0') {
        size_t word = strcspn(value, " "), blanks = strspn(value + word, " ");

        ok = buf_append(out, value, word) &&
             (blanks == 0 || value[word + blanks] == '\0' || buf_append(out, " ", 1));
        value += word + blanks;
    }
    return ok;
}

static bool append_names(struct buf *out, const struct http_header *headers, size_t count)
{
    bool ok = true;

    for (size_t i = 0; ok && i < count; i++) {
        ok = (i == 0 || buf_append(out, ";", 1)) && append_lower(out, headers[i].name);
    }
    return ok;
}

static bool append_request(struct buf *out, const struct s3_signing *signing,
                           const struct http_header *headers, size_t count)
{
    const char *payload = http_headers_get(signing->headers, "x-amz-content-sha256");
    bool ok = buf_printf(out, "%s\n%s\n%s\n", signing->method, signing->path, signing->query);

    for (size_t i = 0; ok && i < count; i++) {
        ok = append_lower(out, headers[i].name) && buf_append(out, ":", 1) &&
             append_value(out, headers[i].value) && buf_append(out, "\n", 1);
    }
    return ok && buf_append(out, "\n", 1) && append_names(out, headers, count) &&
           buf_printf(out, "\n%s", payload);
}

/* --- The signature --- */

static void sign(uint8_t key[S3_SHA256_BYTES], const void *text, size_t bytes)
{
    uint8_t out[S3_SHA256_BYTES];
    const void *done = HMAC(EVP_sha256(), key, S3_SHA256_BYTES, text, bytes, out, NULL);

    ALX_ASSERT(done != NULL);
    memcpy(key, out, S3_SHA256_BYTES);
}

static bool make_key(const struct s3_signing *signing, const char *date,
                     uint8_t key[S3_SHA256_BYTES])
{
    struct buf secret = {0};
    bool ok = buf_printf(&secret, "AWS4%s", signing->secret) &&
              HMAC(EVP_sha256(), secret.data, (int)secret.length_bytes, (const uint8_t *)date,
                   DATE_BYTES, key, NULL) != NULL;

    if (ok) {
        sign(key, signing->region, strlen(signing->region));
        sign(key, signing->service, strlen(signing->service));
        sign(key, "aws4_request", strlen("aws4_request"));
    }
    buf_deinit(&secret);
    return ok;
}

static bool get_day_key(const struct s3_signing *signing, const char *date,
                        uint8_t out[S3_SHA256_BYTES])
{
    struct s3_day_key *kept = signing->day_key;
    char scope[sizeof(kept->scope)];
    int bytes = snprintf(scope, sizeof(scope), "%.*s/%s/%s", DATE_BYTES, date, signing->region,
                         signing->service);

    if (strcmp(kept->scope, scope) != 0 || bytes >= (int)sizeof(scope)) {
        kept->scope[0] = '\0';
        if (!make_key(signing, date, kept->key)) {
            return false;
        }
        memcpy(kept->scope, scope, sizeof(scope));
    }
    memcpy(out, kept->key, S3_SHA256_BYTES);
    return true;
}

bool s3_sign(const struct s3_signing *signing, struct buf *out)
{
    const char *time = http_headers_get(signing->headers, "x-amz-date");
    struct http_header headers[HEADERS_MAX + 1];
    size_t count = sort_headers(signing, headers);
    char hash[S3_SHA256_HEX_BYTES];
    uint8_t key[S3_SHA256_BYTES];
    struct buf text = {0};
    bool ok = append_request(&text, signing, headers, count) && get_day_key(signing, time, key);

    if (ok) {
        s3_sha256_hex(text.data, text.length_bytes, hash);
        buf_clear(&text);
        ok = buf_printf(&text, "AWS4-HMAC-SHA256\n%s\n%.*s/%s/%s/aws4_request\n%s", time,
                        DATE_BYTES, time, signing->region, signing->service, hash);
    }
    if (ok) {
        sign(key, text.data, text.length_bytes);
        ok =
            buf_printf(out, "AWS4-HMAC-SHA256 Credential=%s/%.*s/%s/%s/aws4_request,SignedHeaders=",
                       signing->key_id, DATE_BYTES, time, signing->region, signing->service) &&
            append_names(out, headers, count) && buf_append_text(out, ",Signature=");
        s3_write_hex(key, S3_SHA256_BYTES, hash);
        ok = ok && buf_append_text(out, hash);
    }
    buf_deinit(&text);
    return ok;
}
