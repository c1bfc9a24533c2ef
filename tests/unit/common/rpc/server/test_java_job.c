#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/rpc/server/java_job.h"

/* Serialised instances of Alluxio 2.9.3's own classes. */
static const char load_request[] =
    "\254\355\0\5sr\0\32alluxio.job.LoadJobRequest\307\26\274\325[b~7\2\0\2L\0\10mOptionst\0"
    "\36Lalluxio/grpc/LoadJobPOptions;L\0\5mPatht\0\22Ljava/lang/String;xpsr\0007com.google.p"
    "rotobuf.GeneratedMessageLite$SerializedForm\0\0\0\0\0\0\0\0\2\0\3[\0\7asBytest\0\2[BL\0"
    "\14messageClasst\0\21Ljava/lang/Class;L\0\20messageClassNameq\0~\0\2xpur\0\2[B\254\363"
    "\27\370\6\10T\340\2\0\0xp\0\0\0\10\10\300\204=\20\1\30\1vr\0\34alluxio.grpc.LoadJobPOpti"
    "ons\0\0\0\0\0\0\0\0\2\0\5J\0\12bandwidth_I\0\12bitField0_B\0\25memoizedIsInitializedZ\0"
    "\17partialListing_Z\0\7verify_xr\0&com.google.protobuf.GeneratedMessageV3\0\0\0\0\0\0\0"
    "\1\2\0\1L\0\15unknownFieldst\0%Lcom/google/protobuf/UnknownFieldSet;xpt\0\34alluxio.grpc"
    ".LoadJobPOptionst\0\11/data/set";

static const char copy_request[] =
    "\254\355\0\5sr\0\32alluxio.job.CopyJobRequest\211!\221>\322\5K|\2\0\3L\0\4mDstt\0\22Ljav"
    "a/lang/String;L\0\10mOptionst\0\36Lalluxio/grpc/CopyJobPOptions;L\0\4mSrcq\0~\0\1xpt\0\3"
    "/tosr\0007com.google.protobuf.GeneratedMessageLite$SerializedForm\0\0\0\0\0\0\0\0\2\0\3["
    "\0\7asBytest\0\2[BL\0\14messageClasst\0\21Ljava/lang/Class;L\0\20messageClassNameq\0~\0"
    "\1xpur\0\2[B\254\363\27\370\6\10T\340\2\0\0xp\0\0\0\2 \1vr\0\34alluxio.grpc.CopyJobPOpti"
    "ons\0\0\0\0\0\0\0\0\2\0\6J\0\12bandwidth_I\0\12bitField0_B\0\25memoizedIsInitializedZ\0"
    "\12overwrite_Z\0\17partialListing_Z\0\7verify_xr\0&com.google.protobuf.GeneratedMessageV"
    "3\0\0\0\0\0\0\0\1\2\0\1L\0\15unknownFieldst\0%Lcom/google/protobuf/UnknownFieldSet;xpt\0"
    "\34alluxio.grpc.CopyJobPOptionst\0\5/from";

static const char load_command[] =
    "\254\355\0\5sr\0\42alluxio.job.cmd.load.LoadCliConfig\266\341\340G\302\20V2\2\0\10I\0\12"
    "mBatchSizeZ\0\14mDirectCacheI\0\14mReplicationL\0\24mExcludedLocalityIdst\0\17Ljava/util"
    "/Set;L\0\22mExcludedWorkerSetq\0~\0\1L\0\11mFilePatht\0\22Ljava/lang/String;L\0\14mLocal"
    "ityIdsq\0~\0\1L\0\12mWorkerSetq\0~\0\1xp\0\0\0\24\1\0\0\0\1sr\0\21java.util.HashSet\272D"
    "\205\225\226\270\2674\3\0\0xpw\14\0\0\0\20\77@\0\0\0\0\0\0xsq\0~\0\4w\14\0\0\0\20\77@\0"
    "\0\0\0\0\0xt\0\11/data/setsq\0~\0\4w\14\0\0\0\20\77@\0\0\0\0\0\0xsq\0~\0\4w\14\0\0\0\20"
    "\77@\0\0\0\0\0\2t\0\5HOST2t\0\5host1x";

static const char load[] =
    "\254\355\0\5sr\0 alluxio.job.plan.load.LoadConfig\221\331\273\213\236-(\10\2\0\7Z\0\14mD"
    "irectCacheI\0\14mReplicationL\0\24mExcludedLocalityIdst\0\17Ljava/util/Set;L\0\22mExclud"
    "edWorkerSetq\0~\0\1L\0\11mFilePatht\0\22Ljava/lang/String;L\0\14mLocalityIdsq\0~\0\1L\0"
    "\12mWorkerSetq\0~\0\1xp\0\0\0\0\2sr\0\21java.util.HashSet\272D\205\225\226\270\2674\3\0"
    "\0xpw\14\0\0\0\20\77@\0\0\0\0\0\1t\0\6rack=axsq\0~\0\4w\14\0\0\0\20\77@\0\0\0\0\0\0xt\0"
    "\16/data/\303\244\355\240\275\355\270\200sq\0~\0\4w\14\0\0\0\20\77@\0\0\0\0\0\0xsq\0~\0"
    "\4w\14\0\0\0\20\77@\0\0\0\0\0\2t\0\5HOST2t\0\5host1x";

static const char copy_command[] =
    "\254\355\0\5sr\0(alluxio.job.cmd.migrate.MigrateCliConfigW$\350\227\274_G\352\2\0\5I\0"
    "\12mBatchSizeZ\0\12mOverwriteL\0\14mDestinationt\0\22Ljava/lang/String;L\0\7mSourceq\0~"
    "\0\1L\0\12mWriteTypet\0\32Lalluxio/client/WriteType;xp\0\0\0\24\1t\0\3/tot\0\5/from~r\0"
    "\30alluxio.client.WriteType\0\0\0\0\0\0\0\0\22\0\0xr\0\16java.lang.Enum\0\0\0\0\0\0\0\0"
    "\22\0\0xpt\0\15CACHE_THROUGH";

static const char nothing[] =
    "\254\355\0\5sr\0\37alluxio.job.plan.NoopPlanConfig\22\34sz\300\177n\373\2\0\0xp";

#define BODY(literal) ((struct rpc_bytes){(const uint8_t *)(literal), sizeof(literal) - 1})

static struct arena *arena;

static int make_arena(void **state)
{
    (void)state;
    arena = arena_new(1u << 20);
    return arena == NULL;
}

static int free_arena(void **state)
{
    (void)state;
    arena_free(arena);
    return 0;
}

static struct java_job read_job(struct rpc_bytes body)
{
    struct java_job job;
    struct alx_error err = {0};

    if (java_job_read(body, arena, &job, &err) != ALX_OK) {
        fail_msg("%s", err.message);
    }
    return job;
}

static void a_load_by_the_file_system_master_is_read(void **state)
{
    struct java_job job = read_job(BODY(load_request));

    (void)state;
    assert_int_equal(job.kind, JAVA_JOB_LOAD);
    assert_string_equal(job.path, "/data/set");
    assert_int_equal(job.bandwidth_bytes, 1000000);
    assert_int_equal(job.replication, 1);
    assert_true(job.verify && job.partial_listing);
    assert_int_equal(job.hosts.count, 0);
}

static void a_copy_by_the_file_system_master_is_read(void **state)
{
    struct java_job job = read_job(BODY(copy_request));

    (void)state;
    assert_int_equal(job.kind, JAVA_JOB_COPY);
    assert_string_equal(job.path, "/from");
    assert_string_equal(job.target, "/to");
    assert_null(job.write_type);
    assert_true(job.overwrite);
    assert_false(job.verify || job.partial_listing);
}

static void a_distributed_load_is_read(void **state)
{
    struct java_job job = read_job(BODY(load_command));

    (void)state;
    assert_int_equal(job.kind, JAVA_JOB_LOAD);
    assert_string_equal(job.path, "/data/set");
    assert_int_equal(job.replication, 1);
    assert_int_equal(job.hosts.count, 2);
    assert_string_equal(job.hosts.texts[0], "HOST2");
    assert_string_equal(job.hosts.texts[1], "host1");
    assert_int_equal(job.excluded_hosts.count + job.localities.count, 0);
}

/* Parse load_command with its set of hosts replaced by @set. */
static enum alx_code read_with_hosts(const char *set, size_t bytes, struct java_job *out,
                                     struct alx_error *err)
{
    static const char hash_set[] = "sq\0~\0\4w\14\0\0\0\20\77@\0\0\0\0\0\2t\0\5HOST2t\0\5host1x";
    size_t before = sizeof(load_command) - sizeof(hash_set);
    uint8_t body[1024];

    assert_memory_equal(load_command + before, hash_set, sizeof(hash_set));
    assert_true(before + bytes <= sizeof(body));
    memcpy(body, load_command, before);
    memcpy(body + before, set, bytes);
    return java_job_read((struct rpc_bytes){body, before + bytes}, arena, out, err);
}

static void unsupported_set_class_is_not_read_as_empty(void **state)
{
    static const char singleton[] =
        "sr\0\42java.util.Collections$SingletonSet,RA\230)\300\261\277\2\0\1L\0\7elementt\0"
        "\22Ljava/lang/Object;xpt\0\5host1";
    static const char unmodifiable[] =
        "sr\0%java.util.Collections$UnmodifiableSet\200\35\222\321\217\233\200U\2\0\0xr\0,"
        "java.util.Collections$UnmodifiableCollection\31B\0\200\313^\367\36\2\0\1L\0\1ct\0\26L"
        "java/util/Collection;xpsr\0\21java.util.HashSet\272D\205\225\226\270\2674\3\0\0xpw\14\0"
        "\0\0\20\77@\0\0\0\0\0\1t\0\5host1x";
    static const char empty[] = "sr\0\23java.util.ArrayListx\201\322\35\231\307a\235\3\0\1I\0\4size"
                                "xp\0\0\0\0w\4\0\0\0\0x";
    struct java_job job;
    struct alx_error err;

    (void)state;
    assert_int_equal(read_with_hosts(singleton, sizeof(singleton) - 1, &job, &err),
                     ALX_INVALID_ARGUMENT);
    assert_non_null(strstr(err.message, "mWorkerSet is a java.util.Collections$SingletonSet"));
    assert_int_equal(read_with_hosts(unmodifiable, sizeof(unmodifiable) - 1, &job, &err),
                     ALX_INVALID_ARGUMENT);
    assert_int_equal(read_with_hosts(empty, sizeof(empty) - 1, &job, &err), ALX_OK);
    assert_int_equal(job.hosts.count, 0);
}

static void non_ascii_names_are_read(void **state)
{
    struct java_job job = read_job(BODY(load));

    (void)state;
    assert_string_equal(job.path, "/data/\xc3\xa4\xf0\x9f\x98\x80");
    assert_int_equal(job.replication, 2);
    assert_int_equal(job.excluded_localities.count, 1);
    assert_string_equal(job.excluded_localities.texts[0], "rack=a");
}

static void a_distributed_copy_is_read(void **state)
{
    struct java_job job = read_job(BODY(copy_command));

    (void)state;
    assert_int_equal(job.kind, JAVA_JOB_COPY);
    assert_string_equal(job.path, "/from");
    assert_string_equal(job.target, "/to");
    assert_string_equal(job.write_type, "CACHE_THROUGH");
    assert_true(job.overwrite);
}

static void other_jobs_are_refused_by_name(void **state)
{
    struct java_job job;
    struct alx_error err;

    (void)state;
    assert_int_equal(java_job_read(BODY(nothing), arena, &job, &err), ALX_UNIMPLEMENTED);
    assert_non_null(strstr(err.message, "alluxio.job.plan.NoopPlanConfig"));
}

/* Parse an exact-size heap copy, so that sanitizers catch reads past the end. */
static enum alx_code read_copy(const uint8_t *data, size_t length)
{
    uint8_t *copy = malloc(length + (length == 0));
    struct java_job job;
    struct alx_error err;
    enum alx_code code;

    assert_non_null(copy);
    memcpy(copy, data, length);
    arena_reset(arena);
    code = java_job_read((struct rpc_bytes){copy, length}, arena, &job, &err);
    free(copy);
    return code;
}

static void truncated_input_and_trailing_bytes_are_refused(void **state)
{
    struct rpc_bytes body = BODY(load_command);
    uint8_t longer[sizeof(load_command)];

    (void)state;
    for (size_t length = 0; length < body.length_bytes; length++) {
        assert_int_equal(read_copy(body.data, length), ALX_INVALID_ARGUMENT);
    }
    memcpy(longer, body.data, sizeof(longer)); /* includes the trailing NUL */
    assert_int_equal(read_copy(longer, sizeof(longer)), ALX_INVALID_ARGUMENT);
}

static void bit_flips_are_parsed_safely(void **state)
{
    struct rpc_bytes body = BODY(load_request);
    uint8_t corrupted[sizeof(load_request) - 1];

    (void)state;
    for (size_t i = 0; i < sizeof(corrupted); i++) {
        for (unsigned bit = 0; bit < 8; bit++) {
            memcpy(corrupted, body.data, sizeof(corrupted));
            corrupted[i] ^= (uint8_t)(1u << bit);
            (void)read_copy(corrupted, sizeof(corrupted)); /* some are still valid jobs */
        }
    }
}

/* Each nested set takes a few bytes of input and one more level of recursion. */
static void excessive_nesting_is_refused(void **state)
{
    static const char head[] = "\254\355\0\5sr\0\1X\0\0\0\0\0\0\0\0\3\0\0xp";
    static const char again[] = "sq\0~\0\0";
    uint8_t body[sizeof(head) + 10000 * sizeof(again)];
    size_t length = sizeof(head) - 1;

    (void)state;
    memcpy(body, head, length);
    for (unsigned i = 0; i < 10000; i++) {
        memcpy(body + length, again, sizeof(again) - 1);
        length += sizeof(again) - 1;
    }
    assert_int_equal(read_copy(body, length), ALX_INVALID_ARGUMENT);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_load_by_the_file_system_master_is_read),
        cmocka_unit_test(a_copy_by_the_file_system_master_is_read),
        cmocka_unit_test(a_distributed_load_is_read),
        cmocka_unit_test(unsupported_set_class_is_not_read_as_empty),
        cmocka_unit_test(non_ascii_names_are_read),
        cmocka_unit_test(a_distributed_copy_is_read),
        cmocka_unit_test(other_jobs_are_refused_by_name),
        cmocka_unit_test(truncated_input_and_trailing_bytes_are_refused),
        cmocka_unit_test(bit_flips_are_parsed_safely),
        cmocka_unit_test(excessive_nesting_is_refused),
    };

    return cmocka_run_group_tests(tests, make_arena, free_arena);
}
