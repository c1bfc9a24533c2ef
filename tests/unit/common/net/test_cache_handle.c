/* The part of the cache handle protocol that clients and workers share: the presence map, and
 * packets that carry descriptors. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/net/cache_handle.h"

#define PAGES 200u
#define PAGE_BYTES 4096u

/* Workers close the connection if a packet has a NUL after the request. */
static void ids_are_encoded_as_text(void **state)
{
    static const uint64_t ids[] = {0, 1, 0x0123456789abcdef, 33554431, UINT64_MAX};
    char digits[CACHE_HANDLE_ID_DIGITS + 1] = "";
    uint64_t id;

    (void)state;
    for (size_t i = 0; i < sizeof(ids) / sizeof(ids[0]); i++) {
        cache_handle_put_id(digits, ids[i]);
        assert_int_equal(strlen(digits), CACHE_HANDLE_ID_DIGITS);
        assert_true(cache_handle_get_id(digits, &id));
        assert_int_equal(id, ids[i]);
    }
    digits[CACHE_HANDLE_ID_DIGITS - 1] = '\0';
    assert_false(cache_handle_get_id(digits, &id));
    digits[0] = 'g';
    assert_false(cache_handle_get_id(digits, &id));
}

static void range_is_present_if_all_its_pages_are(void **state)
{
    uint8_t map[PAGES / 8];
    unsigned seed = 7;

    (void)state;
    for (unsigned round = 0; round < 300; round++) {
        /* Keep most pages present, so that both results are common. */
        memset(map, 0xff, sizeof(map));
        for (unsigned i = 0; i < round % 5; i++) {
            unsigned page = (unsigned)rand_r(&seed) % PAGES;

            map[page / 8] = (uint8_t)(map[page / 8] & ~(1u << (page % 8)));
        }
        for (unsigned i = 0; i < 200; i++) {
            uint64_t offset = (uint64_t)rand_r(&seed) % (PAGES * PAGE_BYTES);
            uint64_t length = (uint64_t)rand_r(&seed) % (PAGES * PAGE_BYTES - offset + 1);
            bool all = true;

            for (uint64_t page = offset / PAGE_BYTES; page * PAGE_BYTES < offset + length; page++) {
                all = all && (length == 0 || (map[page / 8] >> (page % 8) & 1) != 0);
            }
            assert_int_equal(cache_handle_map_has_range(map, PAGE_BYTES, offset, length), all);
        }
    }
}

static void range_ends_at_page_bounds_exactly(void **state)
{
    uint8_t map[2] = {0x0f, 0x00}; /* pages 0..3 */

    (void)state;
    assert_true(cache_handle_map_has_range(map, PAGE_BYTES, 0, 4 * PAGE_BYTES));
    assert_false(cache_handle_map_has_range(map, PAGE_BYTES, 0, 4 * PAGE_BYTES + 1));
    assert_true(cache_handle_map_has_range(map, PAGE_BYTES, 4 * PAGE_BYTES - 1, 1));
    assert_false(cache_handle_map_has_range(map, PAGE_BYTES, 4 * PAGE_BYTES, 1));
    assert_true(cache_handle_map_has_range(map, PAGE_BYTES, 9 * PAGE_BYTES, 0));
}

struct pair {
    int ends[2];
};

static int setup(void **state)
{
    struct pair *pair = malloc(sizeof(*pair));

    if (pair == NULL || socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, pair->ends) != 0) {
        return -1;
    }
    *state = pair;
    return 0;
}

static int teardown(void **state)
{
    struct pair *pair = *state;

    (void)close(pair->ends[0]); /* some tests have already closed it */
    (void)close(pair->ends[1]);
    free(pair);
    return 0;
}

/* Return a descriptor of an empty file. */
static int make_file(void)
{
    int fd = memfd_create("lease", MFD_CLOEXEC);

    assert_true(fd >= 0);
    return fd;
}

static bool same_file(int a, int b)
{
    struct stat stat_a;
    struct stat stat_b;

    assert_int_equal(fstat(a, &stat_a), 0);
    assert_int_equal(fstat(b, &stat_b), 0);
    return stat_a.st_ino == stat_b.st_ino && stat_a.st_dev == stat_b.st_dev;
}

static unsigned open_fds(void)
{
    unsigned count = 0;

    for (int fd = 0; fd < 256; fd++) {
        count += fcntl(fd, F_GETFD) >= 0;
    }
    return count;
}

static void packets_carry_bytes_and_descriptors(void **state)
{
    struct pair *pair = *state;
    struct alx_error err = {0};

    for (size_t count = 0; count <= CACHE_HANDLE_FDS_MAX; count++) {
        int sent[CACHE_HANDLE_FDS_MAX] = {-1, -1};
        int got[CACHE_HANDLE_FDS_MAX];
        size_t got_count = 99;
        size_t bytes = 0;
        char packet[16];

        for (size_t i = 0; i < count; i++) {
            sent[i] = make_file();
        }
        assert_int_equal(cache_handle_send(pair->ends[0], "hello", 5, sent, count, &err), ALX_OK);
        assert_int_equal(
            cache_handle_recv(pair->ends[1], packet, sizeof(packet), &bytes, got, &got_count, &err),
            ALX_OK);
        assert_int_equal(bytes, 5);
        assert_memory_equal(packet, "hello", 5);
        assert_int_equal(got_count, count);
        for (size_t i = 0; i < count; i++) {
            assert_true(same_file(sent[i], got[i]));
            assert_true((fcntl(got[i], F_GETFD) & FD_CLOEXEC) != 0);
            (void)close(sent[i]);
            (void)close(got[i]);
        }
    }
}

static void the_largest_packet_goes_through(void **state)
{
    struct pair *pair = *state;
    struct alx_error err = {0};
    static char out[CACHE_HANDLE_PACKET_MAX_BYTES];
    static char in[CACHE_HANDLE_PACKET_MAX_BYTES];
    size_t bytes = 0;
    size_t count = 0;
    int fds[CACHE_HANDLE_FDS_MAX];

    memset(out, 'x', sizeof(out));
    assert_int_equal(cache_handle_send(pair->ends[0], out, sizeof(out), NULL, 0, &err), ALX_OK);
    assert_int_equal(cache_handle_recv(pair->ends[1], in, sizeof(in), &bytes, fds, &count, &err),
                     ALX_OK);
    assert_int_equal(bytes, sizeof(out));
    assert_memory_equal(in, out, sizeof(out));
}

static void a_packet_over_the_capacity_is_refused_and_its_descriptors_closed(void **state)
{
    struct pair *pair = *state;
    struct alx_error err = {0};
    unsigned before = open_fds();
    int sent[CACHE_HANDLE_FDS_MAX] = {make_file(), make_file()};
    int got[CACHE_HANDLE_FDS_MAX];
    size_t bytes;
    size_t count;
    char packet[4];

    assert_int_equal(cache_handle_send(pair->ends[0], "12345", 5, sent, 2, &err), ALX_OK);
    assert_int_equal(
        cache_handle_recv(pair->ends[1], packet, sizeof(packet), &bytes, got, &count, &err),
        ALX_INVALID_ARGUMENT);
    (void)close(sent[0]);
    (void)close(sent[1]);
    assert_int_equal(open_fds(), before);
}

static void more_descriptors_than_allowed_are_refused_and_closed(void **state)
{
    struct pair *pair = *state;
    struct alx_error err = {0};
    unsigned before = open_fds();
    int files[CACHE_HANDLE_FDS_MAX + 1];
    union {
        struct cmsghdr align;
        char bytes[CMSG_SPACE(sizeof(files))];
    } control = {0};
    struct iovec iov = {.iov_base = "full", .iov_len = 4};
    struct msghdr message = {.msg_iov = &iov,
                             .msg_iovlen = 1,
                             .msg_control = control.bytes,
                             .msg_controllen = sizeof(control.bytes)};
    struct cmsghdr *head = CMSG_FIRSTHDR(&message);
    int got[CACHE_HANDLE_FDS_MAX];
    size_t bytes;
    size_t count;
    char packet[16];

    if (getenv("ALLUXD_QEMU") != NULL) {
        print_message("qemu-user drops excess descriptors without MSG_CTRUNC\n");
        skip();
    }
    for (size_t i = 0; i <= CACHE_HANDLE_FDS_MAX; i++) {
        files[i] = make_file();
    }
    head->cmsg_level = SOL_SOCKET;
    head->cmsg_type = SCM_RIGHTS;
    head->cmsg_len = CMSG_LEN(sizeof(files));
    memcpy(CMSG_DATA(head), files, sizeof(files));
    assert_int_equal(sendmsg(pair->ends[0], &message, 0), 4);
    assert_int_equal(
        cache_handle_recv(pair->ends[1], packet, sizeof(packet), &bytes, got, &count, &err),
        ALX_INVALID_ARGUMENT);
    for (size_t i = 0; i <= CACHE_HANDLE_FDS_MAX; i++) {
        (void)close(files[i]);
    }
    assert_int_equal(open_fds(), before);
}

static void packet_arrives_without_descriptors_at_the_open_file_limit(void **state)
{
    struct pair *pair = *state;
    struct alx_error err = {0};
    int sent[CACHE_HANDLE_FDS_MAX] = {make_file(), make_file()}, got[CACHE_HANDLE_FDS_MAX];
    struct rlimit before, none;
    size_t bytes = 0, count = 1;
    char packet[16];
    enum alx_code code;

    assert_int_equal(cache_handle_send(pair->ends[0], "hello", 5, sent, 2, &err), ALX_OK);
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &before), 0);
    none = (struct rlimit){.rlim_cur = 0, .rlim_max = before.rlim_max};
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &none), 0);
    code = cache_handle_recv(pair->ends[1], packet, sizeof(packet), &bytes, got, &count, &err);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &before), 0);
    assert_int_equal(code, ALX_OK);
    assert_int_equal(bytes, 5);
    assert_int_equal(count, 0);
    (void)close(sent[0]);
    (void)close(sent[1]);
}

static void closed_peer_is_unavailable_with_econnreset(void **state)
{
    struct pair *pair = *state;
    struct alx_error err = {0};
    int fds[CACHE_HANDLE_FDS_MAX];
    size_t bytes;
    size_t count;
    char packet[16];

    (void)close(pair->ends[0]);
    assert_int_equal(
        cache_handle_recv(pair->ends[1], packet, sizeof(packet), &bytes, fds, &count, &err),
        ALX_UNAVAILABLE);
    assert_int_equal(err.posix, ECONNRESET);
    err.posix = 0;
    assert_int_equal(cache_handle_send(pair->ends[1], "x", 1, NULL, 0, &err), ALX_UNAVAILABLE);
    assert_int_equal(err.posix, ECONNRESET);
}

static void packets_arrive_after_the_peer_closes_with_unread_replies(void **state)
{
    struct pair *pair = *state;
    struct alx_error err = {0};
    int fds[CACHE_HANDLE_FDS_MAX];
    size_t bytes, count;
    char packet[16];

    assert_int_equal(cache_handle_send(pair->ends[1], "unread", 6, NULL, 0, &err), ALX_OK);
    assert_int_equal(cache_handle_send(pair->ends[0], "1", 1, NULL, 0, &err), ALX_OK);
    assert_int_equal(cache_handle_send(pair->ends[0], "2", 1, NULL, 0, &err), ALX_OK);
    (void)close(pair->ends[0]);
    for (char expected = '1'; expected <= '2'; expected++) {
        assert_int_equal(
            cache_handle_recv(pair->ends[1], packet, sizeof(packet), &bytes, fds, &count, &err),
            ALX_OK);
        assert_int_equal(bytes, 1);
        assert_int_equal(packet[0], expected);
    }
    assert_int_equal(
        cache_handle_recv(pair->ends[1], packet, sizeof(packet), &bytes, fds, &count, &err),
        ALX_UNAVAILABLE);
    assert_int_equal(err.posix, ECONNRESET);
}

static void nonblocking_socket_fails_with_eagain(void **state)
{
    struct pair *pair = *state;
    struct alx_error err = {0};
    static char packet[CACHE_HANDLE_PACKET_MAX_BYTES];
    int fds[CACHE_HANDLE_FDS_MAX];
    size_t bytes;
    size_t count;
    enum alx_code code;

    for (size_t i = 0; i < 2; i++) {
        assert_int_equal(fcntl(pair->ends[i], F_SETFL, O_NONBLOCK), 0);
    }
    assert_int_equal(
        cache_handle_recv(pair->ends[1], packet, sizeof(packet), &bytes, fds, &count, &err),
        ALX_UNAVAILABLE);
    assert_int_equal(err.posix, EAGAIN);
    do {
        code = cache_handle_send(pair->ends[0], packet, sizeof(packet), NULL, 0, &err);
    } while (code == ALX_OK); /* until the socket's buffer is full */
    assert_int_equal(code, ALX_UNAVAILABLE);
    assert_int_equal(err.posix, EAGAIN);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(ids_are_encoded_as_text),
        cmocka_unit_test(range_is_present_if_all_its_pages_are),
        cmocka_unit_test(range_ends_at_page_bounds_exactly),
        cmocka_unit_test_setup_teardown(packets_carry_bytes_and_descriptors, setup, teardown),
        cmocka_unit_test_setup_teardown(the_largest_packet_goes_through, setup, teardown),
        cmocka_unit_test_setup_teardown(
            a_packet_over_the_capacity_is_refused_and_its_descriptors_closed, setup, teardown),
        cmocka_unit_test_setup_teardown(more_descriptors_than_allowed_are_refused_and_closed, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(packet_arrives_without_descriptors_at_the_open_file_limit,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(closed_peer_is_unavailable_with_econnreset, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(packets_arrive_after_the_peer_closes_with_unread_replies,
                                        setup, teardown),
        cmocka_unit_test_setup_teardown(nonblocking_socket_fails_with_eagain, setup, teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
