/* Signing examples from Amazon's S3 reference ("Authenticating Requests: Using the Authorization
 * Header"). */
#include "ufs_fixture.h"

#include "common/ufs/s3/sign.h"

#define EMPTY "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"

struct example {
    const char *method, *path, *query, *payload;
    const char *headers[4][2]; /* in addition to the usual ones */
    const char *signed_headers, *signature;
};

static const struct example examples[] = {
    {"GET",
     "/test.txt",
     "",
     EMPTY,
     {{"Range", "bytes=0-9"}},
     "host;range;x-amz-content-sha256;x-amz-date",
     "f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41"},
    {"PUT",
     "/test%24file.text",
     "",
     "44ce7dd67c959e0d3524ffac1771dfbba87d2b6b4b4e99e42034a8b803f8b072",
     {{"Date", "Fri, 24 May 2013 00:00:00 GMT"}, {"x-amz-storage-class", "REDUCED_REDUNDANCY"}},
     "date;host;x-amz-content-sha256;x-amz-date;x-amz-storage-class",
     "98ad721746da40c64f1a55b78f14c238d841ea1380cd77a1b5971af0ece108bd"},
    {"GET",
     "/",
     "lifecycle=",
     EMPTY,
     {{NULL}},
     "host;x-amz-content-sha256;x-amz-date",
     "fea454ca298b7da1c68078a5d1bdbfbbe0d65c699e0f91ac7a200a0136783543"},
    {"GET",
     "/",
     "max-keys=2&prefix=J",
     EMPTY,
     {{NULL}},
     "host;x-amz-content-sha256;x-amz-date",
     "34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7"},
};

static void signs_as_amazon_does(void **state)
{
    struct s3_day_key day_key = {0}; /* derived once, reused by later examples */

    (void)state;
    for (size_t i = 0; i < sizeof(examples) / sizeof(examples[0]); i++) {
        const struct example *example = &examples[i];
        struct http_headers headers = {0};
        struct buf value = {0};
        char expected[512];

        assert_true(http_headers_add(&headers, "x-amz-date", "20130524T000000Z"));
        assert_true(http_headers_add(&headers, "x-amz-content-sha256", "%s", example->payload));
        for (size_t j = 0; j < 4 && example->headers[j][0] != NULL; j++) {
            assert_true(
                http_headers_add(&headers, example->headers[j][0], "%s", example->headers[j][1]));
        }
        assert_true(
            s3_sign(&(struct s3_signing){.method = example->method,
                                         .host = "examplebucket.s3.amazonaws.com",
                                         .path = example->path,
                                         .query = example->query,
                                         .headers = &headers,
                                         .region = "us-east-1",
                                         .service = "s3",
                                         .key_id = "AKIAIOSFODNN7EXAMPLE",
                                         .secret = "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY",
                                         .day_key = &day_key},
                    &value));
        (void)snprintf(expected, sizeof(expected),
                       "AWS4-HMAC-SHA256 "
                       "Credential=AKIAIOSFODNN7EXAMPLE/20130524/us-east-1/s3/aws4_request,"
                       "SignedHeaders=%s,Signature=%s",
                       example->signed_headers, example->signature);
        assert_string_equal(buf_text(&value), expected);
        buf_deinit(&value);
        http_headers_deinit(&headers);
    }
}

static void signing_key_is_per_day_and_region(void **state)
{
    static const char *const cases[][2] = {{"20130524T000000Z", "us-east-1"},
                                           {"20130525T000000Z", "us-east-1"},
                                           {"20130525T000000Z", "eu-west-1"}};
    struct s3_day_key kept = {0};

    (void)state;
    for (size_t i = 0; i < 3; i++) {
        struct s3_day_key none = {0};
        struct http_headers headers = {0};
        struct buf with = {0}, without = {0};
        struct s3_signing signing = {.method = "GET",
                                     .host = "h",
                                     .path = "/",
                                     .query = "",
                                     .headers = &headers,
                                     .region = cases[i][1],
                                     .service = "s3",
                                     .key_id = "id",
                                     .secret = "secret",
                                     .day_key = &kept};

        assert_true(http_headers_add(&headers, "x-amz-date", "%s", cases[i][0]));
        assert_true(http_headers_add(&headers, "x-amz-content-sha256", EMPTY));
        assert_true(s3_sign(&signing, &with));
        signing.day_key = &none;
        assert_true(s3_sign(&signing, &without));
        assert_string_equal(buf_text(&with), buf_text(&without));
        buf_deinit(&with);
        buf_deinit(&without);
        http_headers_deinit(&headers);
    }
}

static void hashes_use_the_s3_encodings(void **state)
{
    char sha256[S3_SHA256_HEX_BYTES], md5[S3_MD5_BASE64_BYTES];

    (void)state;
    s3_sha256_hex("", 0, sha256);
    assert_string_equal(sha256, EMPTY);
    s3_md5_base64("hello", 5, md5);
    assert_string_equal(md5, "XUFAKrxLKna5cZ2REBfFkg==");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(signs_as_amazon_does),
        cmocka_unit_test(signing_key_is_per_day_and_region),
        cmocka_unit_test(hashes_use_the_s3_encodings),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
