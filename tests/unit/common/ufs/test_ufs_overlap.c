/* Tests for detecting mounts that would expose the same files. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/ufs/ufs_overlap.h"

static void overlap_depends_on_the_server_not_the_spelling(void **state)
{
    static const struct {
        const char *uri, *endpoint, *other_uri, *other_endpoint;
        bool overlap;
    } cases[] = {
        {"s3://b", "http://one:9000", "s3://b", "http://two:9000", false},
        {"s3://b", "http://one:9000", "s3://b/d", "http://one:9001", false},
        {"s3://b", "http://one", "s3://b", NULL, false},
        {"s3://b", "http://one:9000", "s3a://b/d", "http://one:9000/", true},
        {"s3://b/", "https://One:443", "s3n://b", "one", true},
        {"s3://b", "s3.us-west-2.amazonaws.com", "s3://b/d", NULL, true},
        {"s3://b/d", NULL, "s3a://b/dd", NULL, false},
        {"s3://b", NULL, "gs://b", NULL, false},
        {"gs://b", "http://one", "gs://b", "http://two", true},
        {"/a", NULL, "file:///a/b", NULL, true},
        {"/", NULL, "/a", NULL, true},
        {"/a", NULL, "/ab", NULL, false},
        {"/", NULL, "cephfs:///a", NULL, false},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        const struct ufs_option options[] = {
            {"alluxio.underfs.s3.endpoint", cases[i].endpoint},
            {"alluxio.underfs.s3.endpoint", cases[i].other_endpoint}};
        const struct ufs_location one = {cases[i].uri, &options[0], options[0].value != NULL};
        const struct ufs_location other = {cases[i].other_uri, &options[1],
                                           options[1].value != NULL};

        assert_int_equal(ufs_locations_overlap(&one, &other), cases[i].overlap);
        assert_int_equal(ufs_locations_overlap(&other, &one), cases[i].overlap);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(overlap_depends_on_the_server_not_the_spelling),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
