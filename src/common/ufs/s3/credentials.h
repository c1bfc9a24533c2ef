/* S3 credentials, from the configuration or from the AWS environment. Temporary keys are renewed
 * before they expire. Thread: any. */
#ifndef ALX_UFS_S3_CREDENTIALS_H
#define ALX_UFS_S3_CREDENTIALS_H

#include "common/base/status.h"
#include "common/ufs/s3/sign.h"

struct s3_credentials;

/* @key_id and @secret are the configured keys, and @name is their property. If both are NULL and
 * @aws is set, the first available source is used:
 * - the variables AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN;
 * - a web identity (AWS_WEB_IDENTITY_TOKEN_FILE, AWS_ROLE_ARN), as in Kubernetes pods;
 * - the profile (AWS_PROFILE) in ~/.aws/credentials or ~/.aws/config;
 * - the container's or the instance's role.
 *
 * With no source, requests are anonymous. Opening blocks. PERMISSION_DENIED: a configured source
 * has no keys. UNAVAILABLE: the source does not reply. */
struct s3_credentials_options {
    const char *key_id, *secret, *name;
    bool aws;
    const char *region; /* region of STS, which exchanges a web identity for keys */
};
ALX_MUST_USE enum alx_code s3_credentials_open(const struct s3_credentials_options *options,
                                               struct s3_credentials **out_credentials,
                                               struct alx_error *err);
void s3_credentials_close(struct s3_credentials *credentials); /* NULL is a no-op */

/* Records which keys last signed a request. Zero-initialised; private. */
struct s3_keys_use {
    unsigned generation, waits;
    bool refused;
};

/* If the keys expired while idle, block until their source has replied. */
void s3_credentials_await(struct s3_credentials *credentials);
/* Add the authentication headers to @headers. @signing supplies everything but the keys and
 * headers. Returns false if out of memory. */
ALX_MUST_USE bool s3_credentials_sign(struct s3_credentials *credentials, struct s3_signing signing,
                                      struct http_headers *headers, struct s3_keys_use *use);
/* Return true if the keys come from a source that may supply new ones: a role or a profile. */
bool s3_credentials_are_renewable(const struct s3_credentials *credentials);
/* Start renewing the keys after the server refused a request. @too_old: the server reported them as
 * expired. Returns true if new keys are or may soon be available, so a retry is worthwhile. */
bool s3_credentials_renew(struct s3_credentials *credentials, struct s3_keys_use *use,
                          bool too_old);
/* Describe the source of the keys, for messages. Returns NULL if requests are anonymous. */
const char *s3_credentials_source(const struct s3_credentials *credentials);

/* Get the region from the AWS variables or profile. Returns false if there is none. */
bool s3_region_of_environment(char *out, size_t out_bytes);
/* Return the name of the variable that sets an endpoint: @of_service, else the one for all
 * services, else NULL. */
const char *s3_endpoint_variable(const char *of_service);

#endif
