/* Tests for each source of S3 credentials, against a fake AWS server. */
#include "ufs_fixture.h"

#include "common/ufs/s3/credentials.h"
#include "common/ufs/ufs_driver.h"
#include "unit/common/http/http_server.h"

static const char *const variables[] = {
    "AWS_ACCESS_KEY_ID",
    "AWS_SECRET_ACCESS_KEY",
    "AWS_SESSION_TOKEN",
    "AWS_PROFILE",
    "AWS_SHARED_CREDENTIALS_FILE",
    "AWS_CONFIG_FILE",
    "AWS_ROLE_ARN",
    "AWS_WEB_IDENTITY_TOKEN_FILE",
    "AWS_ENDPOINT_URL",
    "AWS_ENDPOINT_URL_S3",
    "AWS_ENDPOINT_URL_STS",
    "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS",
    "AWS_CONTAINER_CREDENTIALS_FULL_URI",
    "AWS_CONTAINER_AUTHORIZATION_TOKEN",
    "AWS_EC2_METADATA_SERVICE_ENDPOINT",
    "AWS_ACCESS_KEY",
    "AWS_REGION",
    "AWS_DEFAULT_REGION",
    "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI",
};

static int reset_environment(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof(variables) / sizeof(variables[0]); i++) {
        (void)unsetenv(variables[i]);
    }
    (void)setenv("HOME", "/nowhere", 1);
    (void)setenv("AWS_EC2_METADATA_DISABLED", "true", 1);
    return 0;
}

static const struct s3_credentials_options aws_options = {.aws = true, .region = "us-east-1"};

/* Sign a request. Return the values of the added headers, one per line, or "" if it is
 * anonymous. */
static const char *sign(struct s3_credentials *credentials)
{
    static char out[4096];
    struct http_headers headers = {0};

    assert_true(http_headers_add(&headers, "x-amz-date", "20130524T000000Z"));
    assert_true(http_headers_add(&headers, "x-amz-content-sha256", "UNSIGNED-PAYLOAD"));
    assert_true(s3_credentials_sign(
        credentials,
        (struct s3_signing){
            .method = "GET", .host = "h", .path = "/", .query = "", .region = "r", .service = "s3"},
        &headers, &(struct s3_keys_use){0}));
    out[0] = '\0';
    for (size_t i = 2; i < headers.count; i++) {
        (void)strcat(strcat(out, headers.items[i].value), "\n");
    }
    http_headers_deinit(&headers);
    return out;
}

/* Assert that requests are signed with key @id from @source, and carry @token unless it is NULL. */
static void assert_keys_of(const char *id, const char *token, const char *source)
{
    struct s3_credentials *credentials;
    struct alx_error err;
    char prefix[128];

    assert_ok(s3_credentials_open(&aws_options, &credentials, &err), &err);
    (void)snprintf(prefix, sizeof(prefix), "%s%sAWS4-HMAC-SHA256 Credential=%s/",
                   token != NULL ? token : "", token != NULL ? "\n" : "", id);
    assert_memory_equal(sign(credentials), prefix, strlen(prefix));
    assert_non_null(strstr(s3_credentials_source(credentials), source));
    s3_credentials_close(credentials);
}

static void without_keys_requests_are_anonymous(void **state)
{
    struct s3_credentials *credentials;
    struct alx_error err;

    (void)state;
    assert_ok(s3_credentials_open(&aws_options, &credentials, &err), &err);
    assert_null(s3_credentials_source(credentials));
    assert_string_equal(sign(credentials), "");
    assert_false(s3_credentials_renew(credentials, &(struct s3_keys_use){0}, true));
    s3_credentials_close(credentials);
}

static void environment_variables_take_precedence(void **state)
{
    (void)state;
    (void)setenv("AWS_ACCESS_KEY_ID", "ID", 1);
    (void)setenv("AWS_SECRET_ACCESS_KEY", "secret", 1);
    assert_keys_of("ID", NULL, "AWS_ACCESS_KEY_ID");
    (void)setenv("AWS_SESSION_TOKEN", "token", 1);
    assert_keys_of("ID", "token", "AWS_ACCESS_KEY_ID");
}

static void write_file(const char *path, const char *text)
{
    FILE *file = fopen(path, "we");

    assert_non_null(file);
    assert_int_equal(fputs(text, file) >= 0 && fclose(file) == 0, true);
}

static void a_profile_has_keys_and_region(void **state)
{
    char path[] = "/tmp/alx-keys-XXXXXX", region[64];
    struct s3_credentials *credentials;
    struct alx_error err;
    int fd = mkstemp(path);

    (void)state;
    assert_true(fd >= 0 && close(fd) == 0);
    write_file(path, "[default]\naws_access_key_id = ONE\naws_secret_access_key=x\n\n"
                     "[other]\nAWS_ACCESS_KEY_ID=TWO\n aws_secret_access_key = y \n"
                     "aws_session_token=t\nregion=far\n"
                     "[program]\ncredential_process = some program\n");
    (void)setenv("AWS_SHARED_CREDENTIALS_FILE", path, 1);
    assert_keys_of("ONE", NULL, "profile");
    assert_false(s3_region_of_environment(region, sizeof(region)));
    (void)setenv("AWS_PROFILE", "other", 1);
    assert_keys_of("TWO", "t", "profile");
    assert_true(s3_region_of_environment(region, sizeof(region)));
    assert_string_equal(region, "far");
    (void)setenv("AWS_PROFILE", "absent", 1);
    assert_int_equal(s3_credentials_open(&aws_options, &credentials, &err), ALX_PERMISSION_DENIED);
    assert_non_null(strstr(err.message, "AWS_PROFILE is \"absent\""));
    assert_non_null(strstr(err.message, path));
    (void)setenv("AWS_PROFILE", "program", 1);
    assert_int_equal(s3_credentials_open(&aws_options, &credentials, &err), ALX_PERMISSION_DENIED);
    assert_non_null(strstr(err.message, "by credential_process, which is not supported"));
    (void)unlink(path);
}

/* --- Roles --- */

/* Serve numbered keys. The first ones expire after a minute. */
static bool serve_aws(void *context, struct server_request *request)
{
    static const char *const json = "{\"AccessKeyId\": \"ROLE%u\", \"SecretAccessKey\": \"s\","
                                    " \"Token\": \"t%u\", \"Expiration\": \"%s\"}";
    atomic_uint *issued = context;
    char body[512], secret[64] = "";
    time_t expires = time(NULL) + (*issued == 0 ? 60 : 3600);
    char text[32];
    struct tm tm;

    (void)strftime(text, sizeof(text), "%Y-%m-%dT%H:%M:%SZ", gmtime_r(&expires, &tm));
    if (strcmp(request->method, "POST") == 0) { /* the security token service */
        assert_non_null(strstr(buf_text(&request->body), "RoleArn=arn%3Arole&"));
        assert_non_null(strstr(buf_text(&request->body), "WebIdentityToken=proof"));
        server_answer_text(request, "200 OK", "",
                           "<R><Credentials><AccessKeyId>WEB</AccessKeyId><SecretAccessKey>s"
                           "</SecretAccessKey><SessionToken>t</SessionToken></Credentials></R>");
        return true;
    }
    if (strcmp(request->target, "/latest/api/token") == 0) {
        assert_string_equal(request->method, "PUT");
        server_answer_text(request, "200 OK", "", "session");
        return true;
    }
    if (strncmp(request->target, "/latest/", 8) == 0) {
        assert_true(server_header(request, "X-aws-ec2-metadata-token", secret, sizeof(secret)));
        assert_string_equal(secret, "session");
    } else {
        assert_true(server_header(request, "Authorization", secret, sizeof(secret)));
        assert_string_equal(secret, "pass");
    }
    if (strcmp(request->target, "/latest/meta-data/iam/security-credentials/") == 0) {
        server_answer_text(request, "200 OK", "", "my-role\n");
        return true;
    }
    (void)snprintf(body, sizeof(body), json, *issued, *issued, text);
    (void)atomic_fetch_add(issued, 1);
    server_answer_text(request, "200 OK", "", body);
    return true;
}

static void web_identity_is_exchanged_for_keys(void **state)
{
    char path[] = "/tmp/alx-token-XXXXXX";
    int fd = mkstemp(path);
    atomic_uint issued = 0;
    struct server *server = server_start(serve_aws, &issued);

    (void)state;
    assert_true(fd >= 0 && close(fd) == 0);
    write_file(path, "proof\n");
    (void)setenv("AWS_ROLE_ARN", "arn:role", 1);
    (void)setenv("AWS_WEB_IDENTITY_TOKEN_FILE", path, 1);
    (void)setenv("AWS_ENDPOINT_URL_STS", server->url, 1);
    assert_keys_of("WEB", "t", "web identity");
    server_stop(server);
    (void)unlink(path);
}

static void container_role_provides_keys(void **state)
{
    atomic_uint issued = 0;
    struct server *server = server_start(serve_aws, &issued);
    char url[128];

    (void)state;
    (void)snprintf(url, sizeof(url), "%s/role", server->url);
    (void)setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", url, 1);
    (void)setenv("AWS_CONTAINER_AUTHORIZATION_TOKEN", "pass", 1);
    assert_keys_of("ROLE0", "t0", "container");
    server_stop(server);
}

static void instance_role_keys_are_renewed(void **state)
{
    atomic_uint issued = 0;
    struct server *server = server_start(serve_aws, &issued);
    struct s3_credentials *credentials;
    struct alx_error err;

    (void)state;
    (void)unsetenv("AWS_EC2_METADATA_DISABLED");
    (void)setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", server->url, 1);
    assert_ok(s3_credentials_open(&aws_options, &credentials, &err), &err);
    assert_non_null(strstr(sign(credentials), "Credential=ROLE0/"));
    while (strstr(sign(credentials), "Credential=ROLE1/") == NULL) {
        (void)usleep(1000);
    }
    assert_int_equal(issued, 2);
    s3_credentials_close(credentials);
    server_stop(server);
}

/* --- Keys that a bucket rejects --- */

struct bucket {
    _Atomic(const char *) token; /* the only valid token */
    atomic_uint refused, roles;
    const char *first_expiry; /* expiry of the role's first keys */
};

/* Serve a container role, and a bucket whose errors have no body. */
static bool serve_bucket(void *context, struct server_request *request)
{
    struct bucket *bucket = context;
    char text[256] = "";

    if (strcmp(request->target, "/role") == 0) {
        bool first = atomic_fetch_add(&bucket->roles, 1) == 0;

        (void)snprintf(text, sizeof(text),
                       "{\"AccessKeyId\": \"i\", \"SecretAccessKey\": \"s\", \"Token\": \"%s\", "
                       "\"Expiration\": \"%s\"}",
                       first ? "old" : "new",
                       first ? bucket->first_expiry : "2999-01-01T00:00:00Z");
        server_answer_text(request, "200 OK", "", text);
    } else if (server_header(request, "x-amz-security-token", text, sizeof(text)) &&
               strcmp(text, bucket->token) == 0) {
        server_answer_text(request, "200 OK", "", "<ListBucketResult></ListBucketResult>");
    } else {
        atomic_fetch_add(&bucket->refused, 1);
        server_answer_text(request, "400 Bad Request", "", "");
    }
    return true;
}

static struct ufs *open_bucket(const struct server *server)
{
    const struct ufs_option option = {CONF_ALLUXIO_UNDERFS_S3_ENDPOINT, server->url};
    struct alx_error err;
    struct ufs *ufs;

    assert_ok(ufs_open("s3://bucket", &option, 1, &ufs, &err), &err);
    return ufs;
}

static struct server *start_role(struct bucket *bucket)
{
    struct server *server = server_start(serve_bucket, bucket);
    char url[128];

    (void)snprintf(url, sizeof(url), "%s/role", server->url);
    (void)setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", url, 1);
    return server;
}

static void request_waits_for_renewal_of_expired_keys(void **state)
{
    struct bucket bucket = {.token = "new", .first_expiry = "2020-01-01T00:00:00Z"};
    struct server *server = start_role(&bucket);

    (void)state;
    ufs_close(open_bucket(server));
    assert_int_equal(bucket.refused, 0);
    server_stop(server);
}

static void keys_rejected_before_expiry_are_renewed(void **state)
{
    struct bucket bucket = {.token = "old", .first_expiry = "2999-01-01T00:00:00Z"};
    struct server *server = start_role(&bucket);
    struct ufs *ufs = open_bucket(server);
    struct ufs_status status;
    struct alx_error err;

    (void)state;
    bucket.token = "new";
    assert_ok(ufs_stat(ufs, "/a", &status, &err), &err);
    ufs_close(ufs);
    server_stop(server);
}

static void profile_is_reloaded_when_its_keys_are_rejected(void **state)
{
    char path[] = "/tmp/alx-keys-XXXXXX";
    int fd = mkstemp(path);
    struct bucket bucket = {.token = "old"};
    struct server *server = server_start(serve_bucket, &bucket);
    struct ufs_status status;
    struct alx_error err;
    struct ufs *ufs;

    (void)state;
    assert_true(fd >= 0 && close(fd) == 0);
    (void)setenv("AWS_SHARED_CREDENTIALS_FILE", path, 1);
    write_file(path,
               "[default]\naws_access_key_id=i\naws_secret_access_key=s\naws_session_token=old\n");
    ufs = open_bucket(server);
    bucket.token = "new";
    assert_int_equal(ufs_stat(ufs, "/a", &status, &err),
                     ALX_INVALID_ARGUMENT); /* does not retry forever */
    assert_in_range(bucket.refused, 2, 10); /* HEAD, then GET for the reason */
    write_file(path,
               "[default]\naws_access_key_id=i\naws_secret_access_key=s\naws_session_token=new\n");
    assert_ok(ufs_stat(ufs, "/a", &status, &err), &err);
    ufs_close(ufs);
    server_stop(server);
    (void)unlink(path);
}

static void endpoint_falls_back_to_environment_variables(void **state)
{
    struct bucket bucket = {.token = "old", .first_expiry = "2999-01-01T00:00:00Z"};
    struct server *server = server_start(serve_bucket, &bucket);
    struct alx_error err;
    struct ufs *ufs;

    (void)state;
    (void)setenv("AWS_ACCESS_KEY_ID", "i", 1);
    (void)setenv("AWS_SECRET_ACCESS_KEY", "s", 1);
    (void)setenv("AWS_SESSION_TOKEN", "old", 1);
    (void)setenv("AWS_ENDPOINT_URL", "ftp://all", 1);
    assert_int_equal(ufs_open("s3://bucket", NULL, 0, &ufs, &err), ALX_INVALID_ARGUMENT);
    assert_non_null(strstr(err.message, "AWS_ENDPOINT_URL=ftp://all"));
    ufs_close(open_bucket(server));
    (void)setenv("AWS_ENDPOINT_URL_S3", server->url, 1);
    assert_ok(ufs_open("s3://bucket", NULL, 0, &ufs, &err), &err);
    ufs_close(ufs);
    (void)setenv("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", "true", 1);
    assert_null(s3_endpoint_variable("AWS_ENDPOINT_URL_S3"));
    server_stop(server);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(without_keys_requests_are_anonymous, reset_environment),
        cmocka_unit_test_setup(environment_variables_take_precedence, reset_environment),
        cmocka_unit_test_setup(a_profile_has_keys_and_region, reset_environment),
        cmocka_unit_test_setup(web_identity_is_exchanged_for_keys, reset_environment),
        cmocka_unit_test_setup(container_role_provides_keys, reset_environment),
        cmocka_unit_test_setup(instance_role_keys_are_renewed, reset_environment),
        cmocka_unit_test_setup(request_waits_for_renewal_of_expired_keys, reset_environment),
        cmocka_unit_test_setup(keys_rejected_before_expiry_are_renewed, reset_environment),
        cmocka_unit_test_setup(profile_is_reloaded_when_its_keys_are_rejected, reset_environment),
        cmocka_unit_test_setup(endpoint_falls_back_to_environment_variables, reset_environment),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
