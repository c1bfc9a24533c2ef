/* Which errors of a bucket the S3 driver retries, how often, and what it reports in the end. */
#include "ufs_fixture.h"

#include "common/ufs/ufs_driver.h"
#include "unit/common/http/http_server.h"

#define ALWAYS 1000u

/* A bucket that fails the first @times requests of one method. */
struct bucket {
    const char *method, *status, *code, *message;
    unsigned times;
    const char *profile;  /* a file that gets new keys at the last failure; may be NULL */
    atomic_uint requests; /* of that method */
    struct server *server;
    struct ufs *ufs;
    struct alx_error err;
};

static void write_profile(const char *path, const char *token)
{
    FILE *file = fopen(path, "we");

    ALX_ASSERT(file != NULL);
    (void)fprintf(file,
                  "[default]\naws_access_key_id=i\naws_secret_access_key=s\naws_session_token=%s\n",
                  token);
    (void)fclose(file);
}

static bool serve_bucket(void *context, struct server_request *request)
{
    struct bucket *bucket = context;
    char text[256] = "";

    if (strstr(request->target, "list-type") != NULL) {
        server_answer_text(request, "200 OK", "", "<ListBucketResult></ListBucketResult>");
        return true;
    }
    if (bucket->method == NULL || strcmp(request->method, bucket->method) == 0) {
        unsigned number = atomic_fetch_add(&bucket->requests, 1) + 1;

        if (bucket->profile != NULL && number == bucket->times) {
            write_profile(bucket->profile, "new");
        }
        (void)server_header(request, "x-amz-security-token", text, sizeof(text));
        if (number <= bucket->times || strcmp(text, "old") == 0) {
            (void)snprintf(text, sizeof(text),
                           "<Error><Code>%s</Code><Message>%s</Message></Error>", bucket->code,
                           bucket->message != NULL ? bucket->message : "the reason");
            server_answer_text(request, bucket->status, "", text);
            return true;
        }
    }
    server_answer_text(request, "200 OK", "ETag: \"e\"\r\n", "");
    return true;
}

/* @timeout covers all attempts of one request. */
static void open_bucket(struct bucket *bucket, const char *timeout)
{
    struct ufs_option options[] = {
        {CONF_ALLUXIO_UNDERFS_S3_ENDPOINT, NULL},
        {CONF_ALLUXIO_UNDERFS_S3_REQUEST_TIMEOUT, timeout},
        {CONF_S3A_ACCESSKEYID, "id"},
        {CONF_S3A_SECRETKEY, "secret"},
    };

    bucket->server = server_start(serve_bucket, bucket);
    options[0].value = bucket->server->url;
    assert_ok(ufs_open("s3://bucket", options, bucket->profile != NULL ? 2 : 4, &bucket->ufs,
                       &bucket->err),
              &bucket->err);
}

static void close_bucket(struct bucket *bucket)
{
    ufs_close(bucket->ufs);
    server_stop(bucket->server);
}

static enum alx_code put(struct bucket *bucket, const char *timeout)
{
    struct ufs_writer *writer;
    enum alx_code code;

    open_bucket(bucket, timeout);
    assert_ok(
        ufs_create(bucket->ufs, "/f", &(struct ufs_attributes){.mode = -1}, &writer, &bucket->err),
        &bucket->err);
    assert_ok(ufs_write(writer, "data", 4, &bucket->err), &bucket->err);
    code = ufs_commit(writer, NULL, &bucket->err);
    close_bucket(bucket);
    return code;
}

static void a_locked_object_fails_at_once_with_eperm(void **state)
{
    struct bucket buckets[] = {
        {"PUT", "409 Conflict", "ObjectUnderRetention", "until Monday", ALWAYS},
        {"PUT", "403 Forbidden", "AccessDenied", "forbidden by object lock", ALWAYS},
        {"PUT", "400 Bad Request", "InvalidRequest", "it is WORM protected", ALWAYS},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(buckets) / sizeof(buckets[0]); i++) {
        assert_int_equal(put(&buckets[i], "1min"), ALX_PERMISSION_DENIED);
        assert_int_equal(alx_error_errno(&buckets[i].err), EPERM);
        assert_int_equal(buckets[i].requests, 1);
        assert_non_null(strstr(buckets[i].err.message, buckets[i].message));
        assert_null(strstr(buckets[i].err.message, "keys"));
    }
}

static void conflict_is_retried_and_not_reported_as_a_race(void **state)
{
    struct bucket transient = {"PUT", "409 Conflict", "ConditionalRequestConflict", NULL, 1};
    struct bucket persistent = {"PUT", "409 Conflict", "Unheard", NULL, ALWAYS};
    struct bucket precondition = {"PUT", "412 Precondition Failed", "PreconditionFailed", NULL,
                                  ALWAYS};

    (void)state;
    assert_ok(put(&transient, "1min"), &transient.err);
    assert_int_equal(put(&persistent, "1min"), ALX_UNKNOWN);
    assert_int_equal(persistent.requests, 4);
    assert_non_null(strstr(persistent.err.message, "the reason (Unheard)"));
    assert_int_equal(put(&precondition, "1min"), ALX_UNAVAILABLE);
}

static void a_damaged_body_is_sent_again(void **state)
{
    struct bucket md5 = {"PUT", "400 Bad Request", "BadDigest", NULL, ALWAYS};
    struct bucket sha256 = {"PUT", "400 Bad Request", "XAmzContentSHA256Mismatch", NULL, 1};

    (void)state;
    assert_ok(put(&sha256, "1min"), &sha256.err);
    assert_int_equal(put(&md5, "1min"), ALX_UNAVAILABLE);
    assert_int_equal(md5.requests, 4);
}

static void an_archived_object_fails_at_once(void **state)
{
    struct bucket bucket = {"GET", "403 Forbidden", "InvalidObjectState", NULL, ALWAYS};
    struct ufs_reader *reader;
    size_t got;
    char byte;

    (void)state;
    open_bucket(&bucket, "1min");
    assert_ok(ufs_open_reader(bucket.ufs, "/f", &reader, &bucket.err), &bucket.err);
    assert_int_equal(ufs_pread(reader, &byte, 1, 0, &got, &bucket.err), ALX_FAILED_PRECONDITION);
    assert_int_equal(alx_error_errno(&bucket.err), ENODATA);
    assert_int_equal(bucket.requests, 1);
    assert_non_null(strstr(bucket.err.message, "must be restored"));
    assert_null(strstr(bucket.err.message, "keys"));
    ufs_reader_close(reader);
    close_bucket(&bucket);
}

static void an_expired_token_is_an_outage_if_it_can_be_renewed(void **state)
{
    char path[] = "/tmp/alx-keys-XXXXXX";
    int fd = mkstemp(path);
    struct bucket fixed = {"PUT", "400 Bad Request", "ExpiredToken", NULL, ALWAYS};
    struct bucket renewed = {"PUT", "400 Bad Request", "ExpiredToken", NULL, 4, path};
    struct bucket never = {NULL, "400 Bad Request", "ExpiredToken", NULL, ALWAYS, path};
    struct ufs_status status;

    (void)state;
    assert_true(fd >= 0 && close(fd) == 0);
    assert_int_equal(put(&fixed, "1min"), ALX_PERMISSION_DENIED);
    assert_int_equal(fixed.requests, 1);
    (void)unsetenv("AWS_ACCESS_KEY_ID");
    (void)unsetenv("AWS_ROLE_ARN");
    (void)unsetenv("AWS_PROFILE");
    (void)setenv("AWS_SHARED_CREDENTIALS_FILE", path, 1);
    write_profile(path, "old");
    assert_ok(put(&renewed, "1min"), &renewed.err);
    open_bucket(&never, "200ms");
    /* The reply to HEAD does not name the error. */
    assert_int_equal(ufs_stat(never.ufs, "/f", &status, &never.err), ALX_UNAVAILABLE);
    assert_non_null(strstr(never.err.message, "has expired"));
    close_bucket(&never);
    (void)unlink(path);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_locked_object_fails_at_once_with_eperm),
        cmocka_unit_test(conflict_is_retried_and_not_reported_as_a_race),
        cmocka_unit_test(a_damaged_body_is_sent_again),
        cmocka_unit_test(an_archived_object_fails_at_once),
        cmocka_unit_test(an_expired_token_is_an_outage_if_it_can_be_renewed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
