/* The cache handle client against a misbehaving worker. The end-to-end tests cover normal
 * operation. */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <cmocka.h>

#include "client/workers/cache_handle_client.h"

#define QUEUE_MAX 16
#define ENDS_MAX 32

static int listen_in(char *folder, struct sockaddr_un *address, int queue_length)
{
    int server = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0);

    assert_non_null(mkdtemp(folder));
    address->sun_family = AF_UNIX;
    (void)snprintf(address->sun_path, sizeof(address->sun_path), "%s/lease", folder);
    assert_int_equal(bind(server, (struct sockaddr *)address, sizeof(*address)), 0);
    assert_int_equal(listen(server, queue_length), 0);
    return server;
}

/* The worker does not accept connections, and its listen backlog is full. */
static void a_hung_worker_is_not_waited_for(void **state)
{
    struct sockaddr_un address;
    char folder[] = "/tmp/alx-lease-XXXXXX";
    int server = listen_in(folder, &address, 1), waiting[QUEUE_MAX], count = 0;
    struct cache_handle_client *client;
    struct alx_error err;

    (void)state;
    do {
        assert_true(count < QUEUE_MAX);
        waiting[count] = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    } while (connect(waiting[count++], (struct sockaddr *)&address, sizeof(address)) == 0);
    assert_int_equal(errno, EAGAIN);
    assert_int_equal(cache_handle_client_new(address.sun_path, &client, &err), ALX_OK);
    assert_false(cache_handle_client_available(client));
    cache_handle_client_free(client);
    while (count > 0) {
        (void)close(waiting[--count]);
    }
    (void)close(server);
    assert_int_equal(unlink(address.sun_path), 0);
    assert_int_equal(rmdir(folder), 0);
}

static void send_reply(int fd, const struct cache_handle_request *request)
{
    struct cache_handle_reply reply = {.magic = CACHE_HANDLE_MAGIC, .cache_handle_id = 7};
    struct alx_error err;
    int file = -1;

    if (request->op == CACHE_HANDLE_OPEN) {
        reply.flags = CACHE_HANDLE_COMPLETE;
        reply.fd_count = 1;
        file = open("/dev/null", O_RDONLY | O_CLOEXEC);
    }
    /* A client that only probed the worker may have disconnected. */
    (void)!cache_handle_send(fd, &reply, sizeof(reply), &file, reply.fd_count, &err);
    if (file >= 0) {
        (void)close(file);
    }
}

/* Fake a worker that delays its reply to the first CACHE_HANDLE_CLOSE on the first connection until
 * an open arrives on another one. Return the number of opens on the first connection. */
static void *serve(void *context)
{
    struct pollfd ends[ENDS_MAX] = {{.fd = *(int *)context, .events = POLLIN}};
    struct cache_handle_request late = {0};
    bool replied = false;
    intptr_t opens = 0;

    for (nfds_t count = 1; poll(ends, count, -1) > 0;) {
        for (nfds_t i = 1; i < count; i++) {
            struct cache_handle_request request;
            struct alx_error err;
            size_t bytes, fd_count;
            int fds[CACHE_HANDLE_FDS_MAX];

            if (ends[i].revents == 0) {
                continue;
            }
            if (cache_handle_recv(ends[i].fd, &request, sizeof(request), &bytes, fds, &fd_count,
                                  &err) != ALX_OK) {
                (void)close(ends[i].fd);
                ends[i].fd = -1;
                continue;
            }
            opens += i == 1 && request.op == CACHE_HANDLE_OPEN;
            if (i == 1 && request.op == CACHE_HANDLE_CLOSE && late.op == 0) {
                late = request;
                continue;
            }
            send_reply(ends[i].fd, &request);
            if (request.op == CACHE_HANDLE_OPEN && late.op != 0 && !replied) {
                (void)usleep(100000); /* time for waiting opens to pick another connection */
                send_reply(ends[1].fd, &late);
                replied = true;
            }
        }
        if (ends[0].revents != 0) {
            int fd = accept(ends[0].fd, NULL, NULL);

            if (fd < 0 || count == ENDS_MAX) {
                break; /* the test is over */
            }
            ends[count++] = (struct pollfd){.fd = fd, .events = POLLIN};
        }
    }
    for (size_t i = 1; i < ENDS_MAX; i++) {
        if (ends[i].events != 0 && ends[i].fd >= 0) {
            (void)close(ends[i].fd);
        }
    }
    return (void *)opens;
}

static void *open_one(void *context)
{
    const struct cache_handle_file file = {.file_id = 1, .length_bytes = 1};
    struct cache_handle handle = {.fd = -1};
    struct deadline deadline;
    struct alx_error err;
    enum alx_code code;

    deadline_start(&deadline, 60000, NULL);
    code = cache_handle_open(context, &deadline, &file, &handle, NULL, &err);
    if (code == ALX_OK) {
        cache_handle_close(&handle);
    }
    return (void *)(intptr_t)code;
}

/* One open waits for the reply on the first connection. The other is served on a second one. */
static void a_late_close_reply_delays_only_one_open(void **state)
{
    struct sockaddr_un address;
    char folder[] = "/tmp/alx-lease-XXXXXX";
    int server = listen_in(folder, &address, QUEUE_MAX);
    pthread_t worker, opens[2];
    struct cache_handle_client *client;
    struct alx_error err;
    void *result;

    (void)state;
    assert_int_equal(pthread_create(&worker, NULL, serve, &server), 0);
    assert_int_equal(cache_handle_client_new(address.sun_path, &client, &err), ALX_OK);
    assert_int_equal((intptr_t)open_one(client), ALX_OK);
    for (size_t i = 0; i < 2; i++) {
        assert_int_equal(pthread_create(&opens[i], NULL, open_one, client), 0);
    }
    for (size_t i = 0; i < 2; i++) {
        assert_int_equal(pthread_join(opens[i], &result), 0);
        assert_int_equal((intptr_t)result, ALX_OK);
    }
    cache_handle_client_free(client);
    assert_int_equal(shutdown(server, SHUT_RDWR), 0);
    assert_int_equal(pthread_join(worker, &result), 0);
    assert_int_equal((intptr_t)result, 2);
    (void)close(server);
    assert_int_equal(unlink(address.sun_path), 0);
    assert_int_equal(rmdir(folder), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_hung_worker_is_not_waited_for),
        cmocka_unit_test(a_late_close_reply_delays_only_one_open),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
