#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <unistd.h>
#include <cmocka.h>

#include "fuse/kernel/handshake.h"

struct request { /* fuse_in_header and fuse_init_in */
    uint32_t length, opcode;
    uint64_t unique, rest[3];
    uint32_t major, minor, readahead, flags, flags2;
};
struct reply_head { /* fuse_out_header */
    uint32_t length;
    int32_t error;
    uint64_t unique;
};

#define ID 42u
#define OFFER (HANDSHAKE_DIRECT_MMAP | HANDSHAKE_PASSTHROUGH)
static const struct request init = {
    .length = sizeof(struct request), 26, ID, .minor = 41, .flags = 1u << 30, .flags2 = OFFER};

/* fuse_init_out as 32-bit words, as libfuse makes it. */
enum { MINOR = 1, FLAGS = 3, MAX_WRITE = 5, PAGES = 7, FLAGS2 = 8, DEPTH = 9 };
static const uint32_t init_reply[16] = {7, 31, [FLAGS] = 5, [MAX_WRITE] = 4096};

static bool is_init_reply(struct handshake *handshake, struct reply_head head,
                          const uint32_t words[16], struct handshake_terms *out)
{
    uint32_t copy[16];
    struct iovec iov[2] = {{&head, sizeof(head)}, {copy, sizeof(copy)}};

    memcpy(copy, words, sizeof(copy));
    return handshake_is_reply(handshake, iov, 2, out);
}

static void only_the_reply_to_init_is_recognised(void **state)
{
    struct handshake handshake = {0};
    struct handshake_terms terms;

    (void)state;
    assert_false(is_init_reply(&handshake, (struct reply_head){80, 0, 0}, init_reply, &terms));
    handshake_see_request(&handshake, &init, sizeof(init));
    assert_false(is_init_reply(&handshake, (struct reply_head){80, 0, ID + 1}, init_reply, &terms));
    assert_true(is_init_reply(&handshake, (struct reply_head){80, 0, ID}, init_reply, &terms));
    assert_int_equal(terms.offered, OFFER);
    assert_false(is_init_reply(&handshake, (struct reply_head){80, 0, ID}, init_reply, &terms));
}

static void nothing_is_offered_without_kernel_support(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 3; i++) {
        struct handshake handshake = {0};
        struct handshake_terms terms;
        struct request request = init;

        request.flags = i == 0 ? 0 : request.flags; /* flags2 is then ignored */
        request.flags2 = i == 1 ? 0 : request.flags2;
        handshake_see_request(&handshake, &request, sizeof(request));
        assert_true(is_init_reply(&handshake, (struct reply_head){80, i == 2 ? -71 : 0, ID},
                                  init_reply, &terms));
        assert_int_equal(terms.offered, 0);
    }
    /* An old kernel's request is shorter. A truncated request is ignored. */
    for (size_t bytes = 0; bytes <= offsetof(struct request, flags2) + 4; bytes++) {
        struct handshake handshake = {0};

        handshake_see_request(&handshake, &init, bytes);
        assert_int_equal(handshake.offered,
                         bytes == offsetof(struct request, flags2) + 4 ? OFFER : 0);
        assert_int_equal(handshake.init_id, bytes >= offsetof(struct request, major) ? ID : 0);
    }
}

static size_t payload_of(uint32_t flags, uint32_t pages, uint32_t max_write)
{
    struct handshake handshake = {0};
    struct handshake_terms terms;
    uint32_t words[16] = {7, 31, [FLAGS] = flags, [MAX_WRITE] = max_write, [PAGES] = pages};

    handshake_see_request(&handshake, &init, sizeof(init));
    assert_true(is_init_reply(&handshake, (struct reply_head){80, 0, ID}, words, &terms));
    return terms.payload_bytes;
}

static void the_payload_is_as_large_as_the_largest_request(void **state)
{
    size_t page_bytes = (size_t)sysconf(_SC_PAGESIZE);

    (void)state;
    assert_int_equal(payload_of(0, 999, 4096), 32 * page_bytes);
    assert_int_equal(payload_of(1u << 22, 256 | 7u << 16, 4096), 256 * page_bytes);
    assert_int_equal(payload_of(1u << 22, 1, 16u << 20), 16u << 20);
    assert_int_equal(payload_of(1u << 22, 0, 0), 8192);
}

static void accepted_features_are_set_in_the_reply(void **state)
{
    static const struct {
        uint32_t accepted, minor, flags, depth;
    } cases[] = {
        {0, 31, 5, 0},
        {HANDSHAKE_DIRECT_MMAP, 40, 5 | 1u << 30, 0},
        {HANDSHAKE_PASSTHROUGH | HANDSHAKE_RING, 40, 5 | 1u << 30, 1},
    };

    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        uint32_t words[16], out[16];
        uint8_t body[HANDSHAKE_BODY_BYTES];
        struct iovec iov[2] = {{NULL, 0}, {words, sizeof(words)}};

        memcpy(words, init_reply, sizeof(words));
        handshake_accept(iov, cases[i].accepted, body);
        memcpy(out, iov[1].iov_base, sizeof(out));
        assert_int_equal(out[MINOR], cases[i].minor);
        assert_int_equal(out[FLAGS], cases[i].flags);
        assert_int_equal(out[FLAGS2], cases[i].accepted);
        assert_int_equal(out[DEPTH], cases[i].depth);
        assert_int_equal(out[MAX_WRITE], 4096);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_the_reply_to_init_is_recognised),
        cmocka_unit_test(nothing_is_offered_without_kernel_support),
        cmocka_unit_test(the_payload_is_as_large_as_the_largest_request),
        cmocka_unit_test(accepted_features_are_set_in_the_reply),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
