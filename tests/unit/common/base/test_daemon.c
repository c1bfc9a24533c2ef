#include <pthread.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/base/daemon.h"
#include "common/base/log.h"

/* Send the signals and return the result of daemon_wait(). Runs in a child to leave the signal
 * state of the test program unchanged. The signals are blocked and stay pending until
 * daemon_wait(), so timing does not matter. */
static int wait_after_signals(int first, int second)
{
    int status;
    pid_t child = fork();

    assert_true(child >= 0);
    if (child == 0) {
        log_set_level(LOG_LEVEL_OFF);
        daemon_init("alx-test");
        (void)kill(getpid(), first);
        if (second != 0) {
            (void)kill(getpid(), second);
        }
        _exit(daemon_wait());
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFEXITED(status));
    return WEXITSTATUS(status);
}

static void sigterm_and_sigint_end_the_wait(void **state)
{
    (void)state;
    assert_int_equal(wait_after_signals(SIGTERM, 0), SIGTERM);
    assert_int_equal(wait_after_signals(SIGINT, 0), SIGINT);
}

static void other_signals_do_not_end_the_wait(void **state)
{
    (void)state;
    assert_int_equal(wait_after_signals(SIGHUP, SIGTERM), SIGTERM);
    assert_int_equal(wait_after_signals(SIGPIPE, SIGTERM), SIGTERM);
    assert_int_equal(wait_after_signals(SIGUSR1, SIGTERM), SIGTERM);
}

static void open_file_limit_is_raised_to_the_hard_limit(void **state)
{
    int status;
    pid_t child = fork();

    (void)state;
    assert_true(child >= 0);
    if (child == 0) {
        struct rlimit limit;

        daemon_init("alx-test");
        (void)getrlimit(RLIMIT_NOFILE, &limit);
        _exit(limit.rlim_cur == limit.rlim_max ? 0 : 1);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
}

static int notify_socket(const char *path, socklen_t bytes)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);

    memcpy(address.sun_path, path, bytes);
    assert_true(fd >= 0);
    assert_int_equal(bind(fd, (struct sockaddr *)&address,
                          (socklen_t)(offsetof(struct sockaddr_un, sun_path) + bytes)),
                     0);
    return fd;
}

static void expect_notice(int fd, const char *state_text)
{
    char text[64] = "";

    daemon_notify(state_text);
    assert_int_equal(recv(fd, text, sizeof(text), MSG_DONTWAIT), strlen(state_text));
    assert_string_equal(text, state_text);
}

static void systemd_is_notified_on_path_and_abstract_sockets(void **state)
{
    char dir[] = "/tmp/alx-daemon-XXXXXX", path[64], name[64];
    int fd;

    (void)state;
    assert_non_null(mkdtemp(dir));
    (void)snprintf(path, sizeof(path), "%s/notify", dir);
    fd = notify_socket(path, (socklen_t)strlen(path));
    assert_int_equal(setenv("NOTIFY_SOCKET", path, 1), 0);
    expect_notice(fd, "READY=1");
    (void)close(fd);
    (void)unlink(path);
    (void)rmdir(dir);
    (void)snprintf(name, sizeof(name), "@alx-daemon-%ld", (long)getpid());
    (void)snprintf(path, sizeof(path), "%calx-daemon-%ld", '\0', (long)getpid());
    fd = notify_socket(path, (socklen_t)strlen(name));
    assert_int_equal(setenv("NOTIFY_SOCKET", name, 1), 0);
    expect_notice(fd, "STOPPING=1");
    (void)close(fd);
    assert_int_equal(unsetenv("NOTIFY_SOCKET"), 0);
    daemon_notify("READY=1"); /* a no-op without NOTIFY_SOCKET */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(sigterm_and_sigint_end_the_wait),
        cmocka_unit_test(other_signals_do_not_end_the_wait),
        cmocka_unit_test(open_file_limit_is_raised_to_the_hard_limit),
        cmocka_unit_test(systemd_is_notified_on_path_and_abstract_sockets),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
