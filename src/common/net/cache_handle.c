/* Code shared by both ends of the cache handle socket: the presence map, and packets with
 * descriptors. SOCK_SEQPACKET preserves packet boundaries. An oversized packet (MSG_TRUNC) is
 * rejected. Descriptors that arrive with a rejected packet are closed. */
#include "common/net/cache_handle.h"

#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <unistd.h>

#include "common/base/assert.h"

/* --- Presence map --- */

/* Acquire pairs with the worker's release: a reader that sees the bit sees the data. */
static uint8_t map_byte(const uint8_t *map, uint64_t index)
{
    return __atomic_load_n(map + index, __ATOMIC_ACQUIRE);
}

/* Return true if pages first..last are all present. */
static bool has_pages(const uint8_t *map, uint64_t first, uint64_t last)
{
    uint64_t first_byte = first / 8;
    uint64_t last_byte = last / 8;
    uint8_t head = (uint8_t)(0xffu << (first % 8));
    uint8_t tail = (uint8_t)(0xffu >> (7 - last % 8));

    if (first_byte == last_byte) {
        head &= tail;
        return (map_byte(map, first_byte) & head) == head;
    }
    if ((map_byte(map, first_byte) & head) != head) {
        return false;
    }
    for (uint64_t i = first_byte + 1; i < last_byte; i++) {
        if (map_byte(map, i) != 0xff) {
            return false;
        }
    }
    return (map_byte(map, last_byte) & tail) == tail;
}

bool cache_handle_map_has_range(const uint8_t *map, uint32_t page_bytes, uint64_t offset_bytes,
                                uint64_t length_bytes)
{
    ALX_ASSERT(page_bytes > 0);
    if (length_bytes == 0) {
        return true;
    }
    ALX_ASSERT(length_bytes - 1 <= UINT64_MAX - offset_bytes);
    return has_pages(map, offset_bytes / page_bytes,
                     (offset_bytes + (length_bytes - 1)) / page_bytes);
}

/* --- Ids --- */

static const char hex_digits[] = "0123456789abcdef";

void cache_handle_put_id(char out_digits[CACHE_HANDLE_ID_DIGITS], uint64_t id)
{
    for (unsigned i = 0; i < CACHE_HANDLE_ID_DIGITS; i++) {
        out_digits[i] = hex_digits[id >> (4 * (CACHE_HANDLE_ID_DIGITS - 1 - i)) & 15];
    }
}

bool cache_handle_get_id(const char digits[CACHE_HANDLE_ID_DIGITS], uint64_t *out_id)
{
    uint64_t id = 0;

    for (unsigned i = 0; i < CACHE_HANDLE_ID_DIGITS; i++) {
        const char *digit = memchr(hex_digits, digits[i], sizeof(hex_digits) - 1);

        if (digit == NULL) {
            return false;
        }
        id = id << 4 | (uint64_t)(digit - hex_digits);
    }
    *out_id = id;
    return true;
}

#define FILE_NUMBERS 5u

bool cache_handle_put_file(char *text, size_t capacity_bytes, size_t *used_bytes,
                           const struct cache_handle_prefetch_file *file)
{
    size_t path_bytes = strlen(file->ufs_path);
    const uint64_t numbers[FILE_NUMBERS] = {file->file_id, file->length_bytes,
                                            file->block_size_bytes, file->content_hash, path_bytes};
    char *at = text + *used_bytes;

    if (FILE_NUMBERS * CACHE_HANDLE_ID_DIGITS + path_bytes + 1 > capacity_bytes - *used_bytes) {
        return false;
    }
    for (unsigned i = 0; i < FILE_NUMBERS; i++, at += CACHE_HANDLE_ID_DIGITS) {
        cache_handle_put_id(at, numbers[i]);
    }
    memcpy(at, file->ufs_path, path_bytes);
    at[path_bytes] = '\n';
    *used_bytes = (size_t)(at - text) + path_bytes + 1;
    return true;
}

bool cache_handle_get_file(char **text, struct cache_handle_prefetch_file *out_file)
{
    uint64_t numbers[FILE_NUMBERS], path_bytes;
    char *at = *text;

    for (unsigned i = 0; i < FILE_NUMBERS; i++, at += CACHE_HANDLE_ID_DIGITS) {
        if (!cache_handle_get_id(at, &numbers[i])) { /* stops at a NUL */
            return false;
        }
    }
    path_bytes = numbers[FILE_NUMBERS - 1];
    if (path_bytes >= strlen(at) || at[path_bytes] != '\n') {
        return false;
    }
    at[path_bytes] = '\0';
    *out_file =
        (struct cache_handle_prefetch_file){numbers[0], numbers[1], numbers[2], numbers[3], at};
    *text = at + path_bytes + 1;
    return true;
}

/* --- Packets --- */

uint32_t cache_handle_other_protocol(const void *packet, size_t bytes)
{
    uint32_t magic = 0;

    if (bytes >= sizeof(magic)) {
        memcpy(&magic, packet, sizeof(magic));
    }
    return magic != CACHE_HANDLE_MAGIC && (magic & ~0xffffu) == CACHE_HANDLE_TAG ? magic & 0xffffu
                                                                                 : 0;
}

union control {
    struct cmsghdr align;
    char bytes[CMSG_SPACE(sizeof(int) * CACHE_HANDLE_FDS_MAX)];
};

static enum alx_code socket_error(struct alx_error *err, int error, const char *what)
{
    if (error == EPIPE || error == ECONNRESET || error == ENOTCONN) {
        return alx_fail_posix(err, ALX_UNAVAILABLE, ECONNRESET,
                              "%s the lease socket: the other end is gone", what);
    }
    if (error == EAGAIN) {
        return alx_fail_posix(err, ALX_UNAVAILABLE, EAGAIN, "%s the lease socket: not ready", what);
    }
    return alx_from_errno(err, error, "%s the lease socket", what);
}

enum alx_code cache_handle_send(int fd, const void *packet, size_t bytes, const int *fds,
                                size_t fd_count, struct alx_error *err)
{
    struct iovec iov = {.iov_base = (void *)(uintptr_t)packet, .iov_len = bytes};
    struct msghdr message = {.msg_iov = &iov, .msg_iovlen = 1};
    union control control;
    ssize_t sent;

    ALX_ASSERT(bytes > 0 && bytes <= CACHE_HANDLE_PACKET_MAX_BYTES);
    ALX_ASSERT(fd_count <= CACHE_HANDLE_FDS_MAX);
    if (fd_count > 0) {
        struct cmsghdr *head;

        memset(&control, 0, sizeof(control));
        message.msg_control = control.bytes;
        message.msg_controllen = CMSG_SPACE(sizeof(int) * fd_count);
        head = CMSG_FIRSTHDR(&message);
        head->cmsg_level = SOL_SOCKET;
        head->cmsg_type = SCM_RIGHTS;
        head->cmsg_len = CMSG_LEN(sizeof(int) * fd_count);
        memcpy(CMSG_DATA(head), fds, sizeof(int) * fd_count);
    }
    do {
        sent = sendmsg(fd, &message, MSG_NOSIGNAL);
    } while (sent < 0 && errno == EINTR);
    if (sent < 0) {
        return socket_error(err, errno, "sending on");
    }
    ALX_ASSERT((size_t)sent == bytes); /* SOCK_SEQPACKET: whole or not at all */
    return ALX_OK;
}

static void close_fds(const int *fds, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        (void)close(fds[i]); /* useless without the others or their packet */
    }
}

/* Extract the descriptors of a message: all of them, or none if this process is at its descriptor
 * limit. If there are too many, close them all and return false. */
static bool extract_fds(struct msghdr *message, int *out_fds, size_t *out_count)
{
    bool truncated = (message->msg_flags & MSG_CTRUNC) != 0, good = true;
    size_t count = 0;

    for (struct cmsghdr *head = CMSG_FIRSTHDR(message); head != NULL;
         head = CMSG_NXTHDR(message, head)) {
        size_t here;

        if (head->cmsg_level != SOL_SOCKET || head->cmsg_type != SCM_RIGHTS) {
            continue;
        }
        here = (head->cmsg_len - CMSG_LEN(0)) / sizeof(int);
        for (size_t i = 0; i < here; i++) {
            int fd;

            memcpy(&fd, CMSG_DATA(head) + i * sizeof(int), sizeof(fd));
            if (count < CACHE_HANDLE_FDS_MAX) {
                out_fds[count++] = fd;
            } else {
                (void)close(fd); /* over the limit */
                good = false;
            }
        }
    }
    good &= !truncated || count < CACHE_HANDLE_FDS_MAX;
    if (truncated || !good) {
        close_fds(out_fds, count);
        count = 0;
    }
    *out_count = count;
    return good;
}

static ssize_t receive_message(int fd, struct msghdr *message)
{
    ssize_t got;

    do {
        got = recvmsg(fd, message, MSG_CMSG_CLOEXEC);
    } while (got < 0 && errno == EINTR);
    return got;
}

enum alx_code cache_handle_recv(int fd, void *packet, size_t capacity_bytes, size_t *out_bytes,
                                int *out_fds, size_t *out_fd_count, struct alx_error *err)
{
    struct iovec iov = {.iov_base = packet, .iov_len = capacity_bytes};
    union control control;
    struct msghdr message = {.msg_iov = &iov,
                             .msg_iovlen = 1,
                             .msg_control = control.bytes,
                             .msg_controllen = sizeof(control.bytes)};
    int fds[CACHE_HANDLE_FDS_MAX];
    size_t fd_count;
    ssize_t got;

    got = receive_message(fd, &message);
    if (got < 0 && errno == ECONNRESET) {
        /* The peer closed with unread data. Linux reports that once, before the peer's last
         * packets. */
        got = receive_message(fd, &message);
    }
    if (got < 0) {
        return socket_error(err, errno, "receiving from");
    }
    if (!extract_fds(&message, fds, &fd_count)) {
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "a packet on the lease socket carries more than %u descriptors",
                        CACHE_HANDLE_FDS_MAX);
    }
    if (message.msg_flags & MSG_TRUNC) {
        close_fds(fds, fd_count);
        return alx_fail(err, ALX_INVALID_ARGUMENT,
                        "a packet on the lease socket is longer than %zu bytes", capacity_bytes);
    }
    if (got == 0) { /* packets are never empty, so this is EOF */
        close_fds(fds, fd_count);
        return socket_error(err, ECONNRESET, "receiving from");
    }
    memcpy(out_fds, fds, fd_count * sizeof(int));
    *out_fd_count = fd_count;
    *out_bytes = (size_t)got;
    return ALX_OK;
}
