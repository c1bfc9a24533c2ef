/* Who asks a store: keys that the configuration gives, or those that the environment of a program on AWS
 * does. Keys that live for an hour are renewed in time. Thread: any. */
#ifndef ALX_UFS_S3_CREDENTIALS_H
#define ALX_UFS_S3_CREDENTIALS_H

#include "common/base/status.h"
#include "common/ufs/s3/sign.h"

struct s3_credentials;

/* @key_id and @secret: as configured, for which @name is the property; or both NULL. Then, if @aws, the
 * first of these that there is:
 *
 * - the variables AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN;
 * - a web identity (AWS_WEB_IDENTITY_TOKEN_FILE, AWS_ROLE_ARN), as Kubernetes gives to pods;
 * - the profile (AWS_PROFILE) of ~/.aws/credentials or ~/.aws/config;
 * - the role of the container, or of the machine.
 *
 * Without any, requests are anonymous. Blocks. PERMISSION_DENIED: a place is configured, and has no keys.
 * UNAVAILABLE: it does not answer. */
struct s3_credentials_options {
    const char *key_id, *secret, *name;
    bool aws;
    const char *region; /* of the service that changes a web identity into keys */
};
ALX_MUST_USE enum alx_code s3_credentials_open(const struct s3_credentials_options *options,
                                               struct s3_credentials **out_credentials,
                                               struct alx_error *err);
void s3_credentials_close(struct s3_credentials *credentials); /* NULL is a no-op */

/* Which keys one request was last signed with. Zeroed at first; private. */
struct s3_keys_use {
    unsigned generation, waits;
    bool refused;
};

/* Keys may have run out while nobody used them: then this blocks until their source has answered. */
void s3_credentials_await(struct s3_credentials *credentials);
/* Add to @headers what says who asks. @signing has all but the keys and the headers. False when memory runs
 * out. */
ALX_MUST_USE bool s3_credentials_sign(struct s3_credentials *credentials, struct s3_signing signing,
                                      struct http_headers *headers, struct s3_keys_use *use);
/* Return true if the keys come from a source that may supply new ones: a role or a profile. */
bool s3_credentials_are_renewable(const struct s3_credentials *credentials);
/* The server has refused a request, perhaps for its keys; @too_old: it says so. Starts renewing them. True: there are
 * other keys by now, or may be soon, so that the request is worth repeating. */
bool s3_credentials_renew(struct s3_credentials *credentials, struct s3_keys_use *use,
                          bool too_old);
/* Where the keys come from, for messages; NULL: requests are anonymous. */
const char *s3_credentials_source(const struct s3_credentials *credentials);

/* The region that the variables or the profile of AWS name. False: none. */
bool s3_region_of_environment(char *out, size_t out_bytes);
/* The name of the variable that has an endpoint: @of_service, or else the one for all services. NULL: neither. */
const char *s3_endpoint_variable(const char *of_service);

#endif
