/* Usage: http_load [-j N] [-p BYTES] < URLS
 *
 * Request each URL once, as fast as the server can reply, and print one line:
 *   requests=N bytes=N seconds=S per_s=N mb_per_s=N errors=N
 *
 *   -j N      number of persistent connections, each with its own thread (default 32)
 *   -p BYTES  PUT this many random bytes instead of sending a GET
 *
 * All URLs must be presigned, have the form http://HOST:PORT/... and name the same server. The exit
 * code is 1 if any request failed.
 *
 * Reply bodies are discarded, so no client of the same server can be much faster. */
#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "common/base/io_memory.h"

#define BUFFER_BYTES (256u << 10)
#define URL_BYTES 4096u
#define ERRORS_SHOWN 5u

static char **paths; /* each starts at the '/' after the host */
static size_t path_count;
static char host[256], port[16];
static struct addrinfo *address;
static const char *body; /* NULL for GET */
static size_t body_bytes;
static atomic_size_t next_path;
static _Atomic uint64_t total_bytes, errors;

static void fail(const char *what)
{
    (void)fprintf(stderr, "http_load: %s: %s\n", what, strerror(errno));
    exit(2);
}

static void read_urls(void)
{
    static char line[URL_BYTES];
    size_t capacity = 0;

    while (fgets(line, sizeof(line), stdin) != NULL) {
        char *path = strncmp(line, "http://", 7) == 0 ? strchr(line + 7, '/') : NULL;

        line[strcspn(line, "\n")] = '\0';
        if (path == NULL || sscanf(line, "http://%255[^:/]:%15[0-9]", host, port) != 2) {
            errno = EINVAL;
            fail(line);
        }
        if (path_count == capacity) {
            capacity = capacity == 0 ? 1024 : capacity * 2;
            paths = realloc(paths, capacity * sizeof(*paths));
        }
        if (paths == NULL || (paths[path_count++] = strdup(path)) == NULL) {
            fail("reading the URLs");
        }
    }
}

static int connect_to_server(void)
{
    int fd = socket(address->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0), one = 1;

    if (fd < 0 || connect(fd, address->ai_addr, address->ai_addrlen) != 0 ||
        setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof(one)) != 0) {
        fail("connecting");
    }
    return fd;
}

static bool send_all(int fd, const char *data, size_t bytes, int flags)
{
    while (bytes > 0) {
        ssize_t sent = send(fd, data, bytes, MSG_NOSIGNAL | flags);

        if (sent <= 0) {
            return false;
        }
        data += sent;
        bytes -= (size_t)sent;
    }
    return true;
}

/* Receive the reply headers and any body bytes that arrive with them. Return false if no valid
 * reply was received. */
static bool receive_head(int fd, char *buffer, size_t *out_left, bool *out_ok, bool *out_last)
{
    size_t got = 0;
    char *end = NULL, *length;

    while (end == NULL && got < BUFFER_BYTES - 1) {
        ssize_t more = recv(fd, buffer + got, BUFFER_BYTES - 1 - got, 0);

        if (more <= 0) {
            return false;
        }
        got += (size_t)more;
        buffer[got] = '\0';
        end = strstr(buffer, "\r\n\r\n");
    }
    if (end == NULL || strncmp(buffer, "HTTP/1.1 ", 9) != 0) {
        return false;
    }
    *end = '\0';
    length = strcasestr(buffer, "\r\nContent-Length:");
    *out_left = length != NULL ? strtoull(length + 17, NULL, 10) : 0;
    (void)atomic_fetch_add(&total_bytes, *out_left);
    *out_left -= got - (size_t)(end + 4 - buffer);
    *out_ok = buffer[9] == '2';
    *out_last = strcasestr(buffer, "\r\nConnection: close") != NULL;
    return true;
}

/* Send one request and discard the reply body. Return false if the connection cannot be reused. */
static bool send_request(int fd, const char *path, char *buffer, bool *out_ok)
{
    size_t left;
    bool last;
    int head = snprintf(buffer, BUFFER_BYTES,
                        "%s %s HTTP/1.1\r\nHost: %s:%s\r\nContent-Length: %zu\r\n\r\n",
                        body != NULL ? "PUT" : "GET", path, host, port, body_bytes);

    *out_ok = false;
    if (!send_all(fd, buffer, (size_t)head, body_bytes > 0 ? MSG_MORE : 0) ||
        !send_all(fd, body, body_bytes, 0) || !receive_head(fd, buffer, &left, out_ok, &last)) {
        return false;
    }
    while (left > 0) {
        ssize_t got = recv(fd, buffer, left < BUFFER_BYTES ? left : BUFFER_BYTES, 0);

        if (got <= 0) {
            *out_ok = false;
            return false;
        }
        left -= (size_t)got;
    }
    return !last;
}

static void *run_connection(void *unused)
{
    char *buffer = io_memory_new(BUFFER_BYTES);
    int fd = connect_to_server();
    size_t i;

    if (buffer == NULL) {
        fail("allocating a buffer");
    }
    while ((i = atomic_fetch_add(&next_path, 1)) < path_count) {
        bool ok, keep = send_request(fd, paths[i], buffer, &ok);

        if (!ok && atomic_fetch_add(&errors, 1) < ERRORS_SHOWN) {
            (void)fprintf(stderr, "http_load: %.60s: %.200s\n", paths[i], buffer);
        }
        if (!keep) {
            (void)close(fd);
            fd = connect_to_server();
        }
    }
    (void)close(fd);
    free(buffer);
    return unused;
}

static double now_s(void)
{
    struct timespec now;

    (void)clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

static void make_body(size_t bytes)
{
    char *data = malloc(bytes + 1);

    for (size_t at = 0; data != NULL && at < bytes;) {
        ssize_t got = getrandom(data + at, bytes - at, 0);

        at += got > 0 ? (size_t)got : 0;
    }
    if (data == NULL) {
        fail("allocating the request body");
    }
    body = data;
    body_bytes = bytes;
}

int main(int argc, char **argv)
{
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
    unsigned long count = 32;
    pthread_t *threads;
    double seconds;
    int option;

    while ((option = getopt(argc, argv, "j:p:")) != -1) {
        if (option == 'j') {
            count = strtoul(optarg, NULL, 10);
        } else if (option == 'p') {
            make_body(strtoull(optarg, NULL, 10));
        } else {
            return 2;
        }
    }
    threads = calloc(count, sizeof(*threads));
    read_urls();
    if (count == 0 || threads == NULL || path_count == 0 ||
        getaddrinfo(host, port, &hints, &address) != 0) {
        (void)fprintf(stderr, "usage: http_load [-j N] [-p BYTES] < URLS\n");
        return 2;
    }
    seconds = now_s();
    for (unsigned long i = 0; i < count; i++) {
        if (pthread_create(&threads[i], NULL, run_connection, NULL) != 0) {
            fail("starting a thread");
        }
    }
    for (unsigned long i = 0; i < count; i++) {
        (void)pthread_join(threads[i], NULL);
    }
    seconds = now_s() - seconds;
    (void)printf("requests=%zu bytes=%llu seconds=%.3f per_s=%.0f mb_per_s=%.0f errors=%llu\n",
                 path_count, (unsigned long long)total_bytes, seconds, (double)path_count / seconds,
                 (double)total_bytes / 1e6 / seconds, (unsigned long long)errors);
    return errors > 0;
}
