/* The sources are tried in order until one has keys. A background thread queries that source again
 * when the keys have under five minutes left or a server refuses them; the old keys are used
 * meanwhile. A profile has no expiry time and may be rewritten externally, so it is reread every
 * minute. */
#include "common/ufs/s3/credentials.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include <jansson.h>

#include "common/base/chars.h"
#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/base/pool.h"
#include "common/http/http.h"
#include "common/http/text.h"
#include "common/ufs/s3/xml.h"

#define RENEW_BEFORE_S 300
#define RENEW_AGAIN_S 10 /* minimum interval between attempts */
#define REREAD_S 60
#define REFUSED_WAITS_MAX 4u /* per request, waiting for keys that may turn out unchanged */
#define FILE_BYTES_MAX (1u << 20)
#define KEY_BYTES 8192u /* session tokens are about 1,000 bytes */
#define METADATA_CONNECT_MS 1000u

struct keys {
    char id[256], secret[256], token[KEY_BYTES]; /* token "": none */
    int64_t expires_s;                           /* 0: never */
    struct s3_day_key day_key;
};

struct source {
    /* Returns NOT_FOUND if the source is not available on this host. */
    enum alx_code (*fetch)(const struct s3_credentials *credentials, struct keys *out,
                           struct alx_error *err);
    const char *name;
    bool file; /* cheap to query, and may change at any time */
};

struct s3_credentials {
    char region[64];
    const struct source *source; /* NULL: keys from the configuration, or none */
    const char *name;            /* for messages; NULL: anonymous */
    struct pool *pool;           /* runs renewals; NULL if the keys are static */
    struct pool_job job;
    pthread_mutex_t lock; /* protects the fields below */
    struct keys keys;
    unsigned generation; /* incremented when the keys change */
    bool renewing;
    pthread_cond_t renewed;
    int64_t renewed_s; /* time of the last attempt */
};

static int64_t now_s(void)
{
    return clock_wall_ms(clock_real()) / 1000;
}

/* Return an environment variable, or NULL if it is unset or empty. */
static const char *get_variable(const char *name)
{
    const char *value = getenv(name);

    return value != NULL && value[0] != '\0' ? value : NULL;
}

static bool copy_text(char *out, size_t out_bytes, const char *text)
{
    size_t bytes = text != NULL ? strlen(text) : 0;

    if (bytes == 0 || bytes >= out_bytes) {
        return false;
    }
    memcpy(out, text, bytes + 1);
    return true;
}

/* --- Environment variables --- */

static enum alx_code fetch_from_environment(const struct s3_credentials *credentials,
                                            struct keys *out, struct alx_error *err)
{
    const char *id = get_variable("AWS_ACCESS_KEY_ID"),
               *secret = get_variable("AWS_SECRET_ACCESS_KEY");

    (void)credentials;
    id = id != NULL ? id : get_variable("AWS_ACCESS_KEY");
    secret = secret != NULL ? secret : get_variable("AWS_SECRET_KEY");
    if (id == NULL || secret == NULL) {
        return alx_fail(err, ALX_NOT_FOUND, "not set");
    }
    (void)copy_text(out->token, sizeof(out->token), get_variable("AWS_SESSION_TOKEN"));
    return copy_text(out->id, sizeof(out->id), id) &&
                   copy_text(out->secret, sizeof(out->secret), secret)
               ? ALX_OK
               : alx_fail(err, ALX_PERMISSION_DENIED, "too long");
}

/* --- Profiles --- */

/* Read the value of @key in [@section] of an INI file. */
static bool read_profile(const char *path, const char *section, const char *key, char *out,
                         size_t out_bytes)
{
    FILE *file = fopen(path, "re");
    char *line = NULL, name[256];
    size_t capacity = 0;
    bool inside = false, found = false;

    while (file != NULL && !found && getline(&line, &capacity, file) >= 0) {
        char *text = line + strspn(line, " \t"), *value = strchr(text, '=');

        text[strcspn(text, "\r\n")] = '\0';
        if (text[0] == '[') {
            inside = sscanf(text, "[%255[^]]", name) == 1 && strcmp(name, section) == 0;
        } else if (inside && value != NULL) {
            *value++ = '\0';
            value += strspn(value, " \t");
            value[strcspn(value, " \t")] = '\0';
            text[strcspn(text, " \t")] = '\0';
            found = strcasecmp(text, key) == 0 && copy_text(out, out_bytes, value);
        }
    }
    free(line);
    if (file != NULL) {
        (void)fclose(file);
    }
    return found;
}

struct profile {
    const char *name;
    char credentials[4096], config[4096]; /* paths */
};

static void find_file(const char *set_by, const char *name, char *out, size_t out_bytes)
{
    const char *home = get_variable("HOME");

    if (!copy_text(out, out_bytes, get_variable(set_by))) {
        (void)snprintf(out, out_bytes, "%s/.aws/%s", home != NULL ? home : "/root", name);
    }
}

static void find_profile(struct profile *out)
{
    out->name = get_variable("AWS_PROFILE") != NULL ? get_variable("AWS_PROFILE") : "default";
    find_file("AWS_SHARED_CREDENTIALS_FILE", "credentials", out->credentials,
              sizeof(out->credentials));
    find_file("AWS_CONFIG_FILE", "config", out->config, sizeof(out->config));
}

/* Look up @key in the credentials file, then in the config file. */
static bool profile_value(const struct profile *profile, const char *key, char *out,
                          size_t out_bytes)
{
    char section[256];

    (void)snprintf(section, sizeof(section), "%s%s",
                   strcmp(profile->name, "default") == 0 ? "" : "profile ", profile->name);
    return read_profile(profile->credentials, profile->name, key, out, out_bytes) ||
           read_profile(profile->config, section, key, out, out_bytes);
}

/* Return the profile's unsupported credential method, or NULL. Ignoring it would send requests
 * under another identity. A credential_process may prompt a human, which a server must not wait
 * for. */
static const char *find_unsupported_method(const struct profile *profile)
{
    static const char *const methods[] = {"credential_process", "source_profile",
                                          "credential_source",  "web_identity_token_file",
                                          "sso_session",        "sso_start_url"};
    char value[4096];

    for (size_t i = 0; i < sizeof(methods) / sizeof(methods[0]); i++) {
        if (profile_value(profile, methods[i], value, sizeof(value))) {
            return methods[i];
        }
    }
    return NULL;
}

static enum alx_code fetch_from_profile(const struct s3_credentials *credentials, struct keys *out,
                                        struct alx_error *err)
{
    struct profile profile;
    const char *unsupported;

    (void)credentials;
    find_profile(&profile);
    if (profile_value(&profile, "aws_access_key_id", out->id, sizeof(out->id)) &&
        profile_value(&profile, "aws_secret_access_key", out->secret, sizeof(out->secret))) {
        (void)profile_value(&profile, "aws_session_token", out->token, sizeof(out->token));
        return ALX_OK;
    }
    unsupported = find_unsupported_method(&profile);
    if (unsupported != NULL) {
        return alx_fail(
            err, ALX_PERMISSION_DENIED,
            "\"%.60s\" gets its keys by %s, which is not supported: write them into %.150s, or set "
            "s3a.accessKeyId and s3a.secretKey",
            profile.name, unsupported, profile.credentials);
    }
    return get_variable("AWS_PROFILE") == NULL
               ? alx_fail(err, ALX_NOT_FOUND, "no profile")
               : alx_fail(err, ALX_PERMISSION_DENIED,
                          "AWS_PROFILE is \"%.100s\", and %.150s has no aws_access_key_id and "
                          "aws_secret_access_key for it",
                          profile.name, profile.credentials);
}

const char *s3_endpoint_variable(const char *of_service)
{
    const char *ignore = get_variable("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS");

    if (ignore != NULL && strcasecmp(ignore, "true") == 0) {
        return NULL;
    }
    if (get_variable(of_service) != NULL) {
        return of_service;
    }
    return get_variable("AWS_ENDPOINT_URL") != NULL ? "AWS_ENDPOINT_URL" : NULL;
}

bool s3_region_of_environment(char *out, size_t out_bytes)
{
    struct profile profile;

    find_profile(&profile);
    return copy_text(out, out_bytes, get_variable("AWS_REGION")) ||
           copy_text(out, out_bytes, get_variable("AWS_DEFAULT_REGION")) ||
           profile_value(&profile, "region", out, out_bytes);
}

/* --- Credential services --- */

/* Send one request. The caller frees the reply in request->answer. */
static enum alx_code query_service(struct http_request *request, uint32_t connect_ms,
                                   struct alx_error *err)
{
    const struct http_retry retry = {.tries_max = 3, .first_ms = 100, .most_ms = 1000};
    const struct http_options options = {
        .name = "s3-keys",
        .connect_ms = connect_ms,
        .idle_ms = 5000,
        /* Link-local metadata services bypass the proxy. */
        .proxy = connect_ms == METADATA_CONNECT_MS ? "" : NULL,
    };
    struct http *http = NULL;
    enum alx_code code = http_open(&options, &http, err);

    request->retry = connect_ms == METADATA_CONNECT_MS ? NULL : &retry;
    if (code == ALX_OK) {
        code = http_run(http, request, err);
    }
    http_close(http);
    return code == ALX_OK ? http_check(request, err) : code;
}

/* {"AccessKeyId": .., "SecretAccessKey": .., "Token": .., "Expiration": ..} */
static enum alx_code parse_json_keys(const struct buf *answer, struct keys *out,
                                     struct alx_error *err)
{
    json_t *json = json_loadb((const char *)answer->data, answer->length_bytes, 0, NULL);
    const char *expires = json_string_value(json_object_get(json, "Expiration"));
    bool ok = copy_text(out->id, sizeof(out->id),
                        json_string_value(json_object_get(json, "AccessKeyId"))) &&
              copy_text(out->secret, sizeof(out->secret),
                        json_string_value(json_object_get(json, "SecretAccessKey")));

    (void)copy_text(out->token, sizeof(out->token),
                    json_string_value(json_object_get(json, "Token")));
    out->expires_s = expires != NULL ? s3_parse_time(expires) : 0;
    json_decref(json);
    return ok ? ALX_OK : alx_fail(err, ALX_UNAVAILABLE, "the reply has no keys");
}

/* Read a small file and strip trailing whitespace. */
static bool read_token(const char *path, struct buf *out)
{
    FILE *file = fopen(path, "re");
    bool ok = file != NULL && buf_reserve(out, FILE_BYTES_MAX);

    if (ok) {
        out->length_bytes = fread(out->data, 1, FILE_BYTES_MAX - 1, file);
        out->length_bytes = chars_trim_end((const char *)out->data, out->length_bytes, "\r\n ");
    }
    if (file != NULL) {
        (void)fclose(file);
    }
    return ok && out->length_bytes > 0 && buf_text(out) != NULL;
}

static bool identity_form(const char *role, const char *token, struct buf *out)
{
    const char *session = get_variable("AWS_ROLE_SESSION_NAME");

    return buf_append_text(out, "Action=AssumeRoleWithWebIdentity&Version=2011-06-15&RoleArn=") &&
           http_escape(out, role, "") && buf_append_text(out, "&RoleSessionName=") &&
           http_escape(out, session != NULL ? session : "alluxd", "") &&
           buf_append_text(out, "&WebIdentityToken=") && http_escape(out, token, "");
}

static enum alx_code exchange_identity(const char *url, const char *role, const struct buf *token,
                                       struct keys *out, struct alx_error *err)
{
    struct http_request request = {.method = "POST", .url = url};
    struct buf form = {0};
    char expires[64], message[256];
    enum alx_code code;

    if (!identity_form(role, (const char *)token->data, &form) ||
        !http_headers_add(&request.headers, "Content-Type", "application/x-www-form-urlencoded")) {
        code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    } else {
        request.body = form.data;
        request.body_bytes = form.length_bytes;
        code = query_service(&request, 0, err);
    }
    if (code != ALX_OK && s3_xml_text(&request.answer, "Message", message, sizeof(message))) {
        code = alx_wrap(err, "%s", log_text(message));
    } else if (code == ALX_OK) {
        (void)s3_xml_text(&request.answer, "SessionToken", out->token, sizeof(out->token));
        if (s3_xml_text(&request.answer, "Expiration", expires, sizeof(expires))) {
            out->expires_s = s3_parse_time(expires);
        }
        if (!s3_xml_text(&request.answer, "AccessKeyId", out->id, sizeof(out->id)) ||
            !s3_xml_text(&request.answer, "SecretAccessKey", out->secret, sizeof(out->secret))) {
            code = alx_fail(err, ALX_UNAVAILABLE, "the reply has no keys");
        }
    }
    http_request_deinit(&request);
    buf_deinit(&form);
    return code;
}

static enum alx_code fetch_from_web_identity(const struct s3_credentials *credentials,
                                             struct keys *out, struct alx_error *err)
{
    const char *path = get_variable("AWS_WEB_IDENTITY_TOKEN_FILE"),
               *role = get_variable("AWS_ROLE_ARN");
    const char *endpoint = s3_endpoint_variable("AWS_ENDPOINT_URL_STS");
    struct buf token = {0};
    char url[512];
    enum alx_code code;

    if (path == NULL || role == NULL) {
        return alx_fail(err, ALX_NOT_FOUND, "not set");
    }
    if (endpoint != NULL) {
        (void)snprintf(url, sizeof(url), "%s/", get_variable(endpoint));
    } else {
        (void)snprintf(url, sizeof(url), "https://sts.%s.amazonaws.com%s/", credentials->region,
                       strncmp(credentials->region, "cn-", 3) == 0 ? ".cn" : "");
    }
    code = read_token(path, &token)
               ? exchange_identity(url, role, &token, out, err)
               : alx_fail(err, ALX_PERMISSION_DENIED,
                          "AWS_WEB_IDENTITY_TOKEN_FILE names %.200s, which cannot be read", path);
    buf_deinit(&token);
    return code;
}

static enum alx_code fetch_from_container(const struct s3_credentials *credentials,
                                          struct keys *out, struct alx_error *err)
{
    const char *relative = get_variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI");
    const char *full = get_variable("AWS_CONTAINER_CREDENTIALS_FULL_URI");
    const char *path = get_variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE");
    const char *secret = get_variable("AWS_CONTAINER_AUTHORIZATION_TOKEN");
    struct http_request request = {.method = "GET"};
    struct buf token = {0};
    char url[1024];
    enum alx_code code = ALX_OK;

    (void)credentials;
    if (relative == NULL && full == NULL) {
        return alx_fail(err, ALX_NOT_FOUND, "not set");
    }
    (void)snprintf(url, sizeof(url), "%s%s", relative != NULL ? "http://169.254.170.2" : "",
                   relative != NULL ? relative : full);
    request.url = url;
    if (path != NULL && read_token(path, &token)) {
        secret = (const char *)token.data;
    }
    if (secret != NULL && !http_headers_add(&request.headers, "Authorization", "%s", secret)) {
        code = alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    if (code == ALX_OK) {
        code = query_service(&request, METADATA_CONNECT_MS, err);
    }
    if (code == ALX_OK) {
        code = parse_json_keys(&request.answer, out, err);
    }
    http_request_deinit(&request);
    buf_deinit(&token);
    return code;
}

/* Query the EC2 metadata service. An empty @token selects IMDSv1. */
static enum alx_code query_instance_metadata(const char *method, const char *path,
                                             const char *token, struct buf *out,
                                             struct alx_error *err)
{
    const char *endpoint = get_variable("AWS_EC2_METADATA_SERVICE_ENDPOINT");
    struct http_request request = {.method = method};
    char url[1024];
    bool ok =
        strcmp(method, "PUT") == 0
            ? http_headers_add(&request.headers, "X-aws-ec2-metadata-token-ttl-seconds", "600")
            : token[0] == '\0' ||
                  http_headers_add(&request.headers, "X-aws-ec2-metadata-token", "%s", token);
    enum alx_code code = ok ? ALX_OK : alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");

    (void)snprintf(url, sizeof(url), "%s/latest/%s",
                   endpoint != NULL ? endpoint : "http://169.254.169.254", path);
    request.url = url;
    if (code == ALX_OK) {
        code = query_service(&request, METADATA_CONNECT_MS, err);
    }
    if (code == ALX_OK) {
        buf_clear(out);
        code = buf_append(out, request.answer.data, request.answer.length_bytes) &&
                       buf_text(out) != NULL
                   ? ALX_OK
                   : alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    http_request_deinit(&request);
    return code;
}

static enum alx_code fetch_from_instance(const struct s3_credentials *credentials, struct keys *out,
                                         struct alx_error *err)
{
    static const char roles[] = "meta-data/iam/security-credentials/";
    const char *disabled = get_variable("AWS_EC2_METADATA_DISABLED");
    char token[512] = "", path[512];
    struct buf answer = {0};
    enum alx_code code = disabled != NULL && strcmp(disabled, "true") == 0
                             ? alx_fail(err, ALX_NOT_FOUND, "disabled")
                             : query_instance_metadata("PUT", "api/token", "", &answer, err);

    (void)credentials;
    if (code == ALX_OK) {
        (void)copy_text(token, sizeof(token), (const char *)answer.data);
    }
    if (code != ALX_NOT_FOUND && code != ALX_UNAVAILABLE) { /* IMDSv1 issues no token */
        code = query_instance_metadata("GET", roles, token, &answer, err);
    }
    if (code != ALX_OK) { /* not an EC2 instance with a role */
        code = alx_fail(err, ALX_NOT_FOUND, "no role");
    } else {
        (void)snprintf(path, sizeof(path), "%s%.*s", roles,
                       (int)strcspn((const char *)answer.data, "\r\n"), (const char *)answer.data);
        code = query_instance_metadata("GET", path, token, &answer, err);
    }
    if (code == ALX_OK) {
        code = parse_json_keys(&answer, out, err);
    }
    buf_deinit(&answer);
    return code;
}

static const struct source sources[] = {
    {fetch_from_environment, "the variable AWS_ACCESS_KEY_ID"},
    {fetch_from_web_identity, "the web identity of AWS_ROLE_ARN"},
    {fetch_from_profile, "the AWS profile", true},
    {fetch_from_container, "the container's role"},
    {fetch_from_instance, "the machine's role"},
};

/* --- Keys --- */

static bool are_same(const struct keys *a, const struct keys *b)
{
    return strcmp(a->id, b->id) == 0 && strcmp(a->secret, b->secret) == 0 &&
           strcmp(a->token, b->token) == 0;
}

static bool have_expired(const struct keys *keys)
{
    return keys->expires_s != 0 && keys->expires_s <= now_s();
}

static void renew_keys(struct pool_job *job)
{
    struct s3_credentials *credentials = container_of(job, struct s3_credentials, job);
    struct alx_error err = {0};
    struct keys keys = {0};
    enum alx_code code = credentials->source->fetch(credentials, &keys, &err);

    if (code != ALX_OK) {
        LOG_WARN("event=keys_not_renewed source=\"%s\" error=\"%s\" action=keep_old_keys",
                 credentials->source->name, log_text(err.message));
    }
    (void)pthread_mutex_lock(&credentials->lock);
    if (code == ALX_OK) {
        credentials->generation += !are_same(&credentials->keys, &keys);
        credentials->keys = keys;
    }
    credentials->renewing = false;
    credentials->renewed_s = now_s();
    (void)pthread_cond_broadcast(&credentials->renewed);
    (void)pthread_mutex_unlock(&credentials->lock);
}

/* Start a renewal, unless one was attempted within @pause_s. The caller holds the lock. */
static void start_renewing(struct s3_credentials *credentials, int64_t pause_s)
{
    if (!credentials->renewing && now_s() - credentials->renewed_s >= pause_s) {
        credentials->renewing = pool_submit(credentials->pool, &credentials->job, NULL) == ALX_OK;
    }
}

void s3_credentials_await(struct s3_credentials *credentials)
{
    if (credentials->pool == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&credentials->lock);
    if (have_expired(&credentials->keys)) {
        start_renewing(credentials, RENEW_AGAIN_S);
        while (credentials->renewing) { /* bounded by the request timeouts */
            (void)pthread_cond_wait(&credentials->renewed, &credentials->lock);
        }
    }
    (void)pthread_mutex_unlock(&credentials->lock);
}

bool s3_credentials_are_renewable(const struct s3_credentials *credentials)
{
    return credentials->pool != NULL;
}

bool s3_credentials_renew(struct s3_credentials *credentials, struct s3_keys_use *use, bool too_old)
{
    bool again;

    if (credentials->pool == NULL) {
        return false;
    }
    (void)pthread_mutex_lock(&credentials->lock);
    too_old = too_old || have_expired(&credentials->keys);
    again = use->generation != credentials->generation;
    if (!again && (too_old || !use->refused)) { /* most refusals are genuine, so renew only once */
        start_renewing(credentials, credentials->source->file ? 0 : RENEW_AGAIN_S);
        use->refused = true;
    }
    again = again || too_old || (credentials->renewing && use->waits++ < REFUSED_WAITS_MAX);
    (void)pthread_mutex_unlock(&credentials->lock);
    return again;
}

static enum alx_code find_keys(struct s3_credentials *credentials, struct alx_error *err)
{
    for (size_t i = 0; i < sizeof(sources) / sizeof(sources[0]); i++) {
        enum alx_code code = sources[i].fetch(credentials, &credentials->keys, err);

        if (code == ALX_OK) {
            credentials->source = &sources[i];
            credentials->name = sources[i].name;
            credentials->renewed_s = sources[i].file ? now_s() : 0;
            return credentials->keys.expires_s == 0 && !sources[i].file
                       ? ALX_OK
                       : pool_new("s3-keys", 1, 1, &credentials->pool, err);
        }
        if (code != ALX_NOT_FOUND) {
            return alx_wrap(err, "keys of %s", sources[i].name);
        }
        alx_error_clear(err);
        credentials->keys = (struct keys){0};
    }
    return ALX_OK;
}

enum alx_code s3_credentials_open(const struct s3_credentials_options *options,
                                  struct s3_credentials **out_credentials, struct alx_error *err)
{
    struct s3_credentials *credentials = calloc(1, sizeof(*credentials));
    struct alx_error reason = {0};
    enum alx_code code = ALX_OK;

    if (credentials == NULL) {
        return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    (void)pthread_mutex_init(&credentials->lock, NULL); /* cannot fail with default attributes */
    (void)pthread_cond_init(&credentials->renewed, NULL);
    credentials->job.run = renew_keys;
    (void)snprintf(credentials->region, sizeof(credentials->region), "%s", options->region);
    if (options->key_id != NULL) {
        credentials->name = options->name;
        if (!copy_text(credentials->keys.id, sizeof(credentials->keys.id), options->key_id) ||
            !copy_text(credentials->keys.secret, sizeof(credentials->keys.secret),
                       options->secret)) {
            code = alx_fail(&reason, ALX_INVALID_ARGUMENT, "%s or its secret is too long",
                            options->name);
        }
    } else if (options->aws) {
        code = find_keys(credentials, &reason);
    }
    if (code != ALX_OK) {
        s3_credentials_close(credentials);
        return alx_fail(err, code, "%s", reason.message);
    }
    *out_credentials = credentials;
    return ALX_OK;
}

void s3_credentials_close(struct s3_credentials *credentials)
{
    if (credentials != NULL) {
        pool_free(credentials->pool);
        (void)pthread_mutex_destroy(&credentials->lock);
        (void)pthread_cond_destroy(&credentials->renewed);
        explicit_bzero(&credentials->keys, sizeof(credentials->keys));
        free(credentials);
    }
}

const char *s3_credentials_source(const struct s3_credentials *credentials)
{
    return credentials->name;
}

bool s3_credentials_sign(struct s3_credentials *credentials, struct s3_signing signing,
                         struct http_headers *headers, struct s3_keys_use *use)
{
    struct keys *keys = &credentials->keys;
    struct buf value = {0};
    bool ok;

    if (credentials->name == NULL) {
        return true;
    }
    (void)pthread_mutex_lock(&credentials->lock);
    if (credentials->pool != NULL && keys->expires_s - now_s() < RENEW_BEFORE_S) {
        start_renewing(credentials, credentials->source->file ? REREAD_S : RENEW_AGAIN_S);
    }
    use->generation = credentials->generation;
    ok = keys->token[0] == '\0' ||
         http_headers_add(headers, "x-amz-security-token", "%s", keys->token);
    signing.headers = headers;
    signing.key_id = keys->id;
    signing.secret = keys->secret;
    signing.day_key = &keys->day_key;
    ok = ok && s3_sign(&signing, &value) && buf_text(&value) != NULL;
    (void)pthread_mutex_unlock(&credentials->lock);
    ok = ok && http_headers_add(headers, "Authorization", "%s", (const char *)value.data);
    buf_deinit(&value);
    return ok;
}
