#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/base/log_file.h"
#include "common/base/trace.h"

static char dir[] = "/tmp/alx-log-XXXXXX";
static char path[64], moved[64];

static int set_up(void **state)
{
    struct alx_error err;

    (void)state;
    if (mkdtemp(dir) == NULL) {
        return -1;
    }
    (void)snprintf(path, sizeof(path), "%s/x.log", dir);
    (void)snprintf(moved, sizeof(moved), "%s/x.log.1", dir);
    return log_open(path, LOG_LEVEL_INFO, &err) == ALX_OK ? 0 : -1;
}

static int tear_down(void **state)
{
    (void)state;
    (void)unlink(path);
    (void)unlink(moved);
    return rmdir(dir);
}

/* Return the contents of the file as a string. The caller frees it. */
static char *read_file(const char *name)
{
    FILE *file = fopen(name, "re");
    char *text = calloc(1, 1u << 20);

    assert_non_null(text);
    if (file != NULL) {
        size_t bytes = fread(text, 1, (1u << 20) - 1, file);

        text[bytes] = '\0';
        (void)fclose(file);
    }
    return text;
}

static void lines_below_the_level_are_dropped(void **state)
{
    (void)state;
    LOG_INFO("event=shown number=%d", 5);
    LOG_DEBUG("event=hidden");
    log_set_level(LOG_LEVEL_DEBUG);
    LOG_DEBUG("event=debug_shown");
    log_set_level(LOG_LEVEL_OFF);
    LOG_ERROR("event=off");
    log_set_level(LOG_LEVEL_INFO);
    char *text = read_file(path);

    assert_non_null(strstr(text, "INFO"));
    assert_non_null(strstr(text, "test_log.c:"));
    assert_non_null(strstr(text, "event=shown number=5\n"));
    assert_non_null(strstr(text, "event=debug_shown\n"));
    assert_null(strstr(text, "hidden"));
    assert_null(strstr(text, "event=off"));
    free(text);
}

static void moved_log_is_reopened(void **state)
{
    (void)state;
    LOG_INFO("event=before");
    assert_int_equal(rename(path, moved), 0);
    log_reopen();
    LOG_INFO("event=after");
    char *old = read_file(moved), *new = read_file(path);

    assert_non_null(strstr(old, "event=before"));
    assert_null(strstr(old, "event=after"));
    assert_non_null(strstr(new, "event=after"));
    free(old);
    free(new);
}

static void long_line_is_truncated_and_keeps_its_newline(void **state)
{
    char *big = malloc(10001);

    (void)state;
    assert_non_null(big);
    memset(big, 'y', 10000);
    big[10000] = '\0';
    LOG_INFO("event=long %s", big);
    LOG_INFO("event=next");
    char *text = read_file(path);
    char *line = strstr(text, "event=long");

    assert_non_null(line);
    assert_true(strcspn(line, "\n") < 4096);
    assert_non_null(strstr(line, "event=next"));
    free(text);
    free(big);
}

static void *write_lines(void *arg)
{
    for (int i = 0; i < 200; i++) {
        LOG_INFO("event=mixed thread=%s end", (const char *)arg);
    }
    return NULL;
}

static void lines_of_threads_do_not_interleave(void **state)
{
    static char names[4][64];
    pthread_t threads[4];
    size_t lines = 0;

    (void)state;
    for (int i = 0; i < 4; i++) {
        memset(names[i], 'a' + i, 40);
        assert_int_equal(pthread_create(&threads[i], NULL, write_lines, names[i]), 0);
    }
    for (int i = 0; i < 4; i++) {
        assert_int_equal(pthread_join(threads[i], NULL), 0);
    }
    char *text = read_file(path), *save = NULL;

    for (char *line = strtok_r(text, "\n", &save); line != NULL;
         line = strtok_r(NULL, "\n", &save)) {
        char *at = strstr(line, "event=mixed thread=");

        if (at != NULL) {
            at += strlen("event=mixed thread=");
            assert_int_equal(strspn(at, (const char[]){at[0], '\0'}), 40);
            assert_string_equal(at + 40, " end");
            lines++;
        }
    }
    assert_int_equal(lines, 800);
    free(text);
}

static void a_file_that_cannot_be_opened_is_an_error(void **state)
{
    struct alx_error err;

    (void)state;
    assert_int_equal(log_open("/nonexistent/x.log", LOG_LEVEL_INFO, &err), ALX_NOT_FOUND);
    assert_non_null(strstr(err.message, "/nonexistent/x.log"));
}

static void level_names_are_case_insensitive(void **state)
{
    enum log_level level = LOG_LEVEL_OFF;

    (void)state;
    assert_true(log_level_parse("warn", &level));
    assert_int_equal(level, LOG_LEVEL_WARN);
    assert_true(log_level_parse("DEBUG", &level));
    assert_string_equal(log_level_name(level), "DEBUG");
    assert_false(log_level_parse("loud", &level));
    assert_int_equal(level, LOG_LEVEL_DEBUG);
}

static void untrusted_text_is_escaped_and_truncated(void **state)
{
    char big[2000];

    (void)state;
    assert_string_equal(log_text("plain"), "plain");
    assert_string_equal(log_text("a\nb\"c\\"), "a\\x0ab\\x22c\\x5c");
    assert_string_equal(log_text(NULL), "(none)");
    memset(big, '\n', sizeof(big) - 1);
    big[sizeof(big) - 1] = '\0';
    const char *truncated = log_text(big);

    assert_in_range(strlen(truncated), 400, 511);
    assert_string_equal(truncated + strlen(truncated) - 3, "...");
    /* log_text() rotates through four buffers, so one line may use several results. */
    const char *one = log_text("1"), *two = log_text("2"), *three = log_text("3");

    assert_string_equal(one, "1");
    assert_string_equal(two, "2");
    assert_string_equal(three, "3");
}

static void repeats_are_logged_once_per_interval(void **state)
{
    _Atomic long long last = 0;

    (void)state;
    assert_true(log_every(&last, 3600000));
    assert_false(log_every(&last, 3600000));
    assert_true(log_every(&last, 0));
}

static void lines_carry_the_request_id(void **state)
{
    char *text, digits[TRACE_DIGITS];
    uint64_t request = trace_new_request();

    (void)state;
    assert_int_equal(trace_set_request(request), 0);
    LOG_INFO("event=within");
    assert_true(trace_set_request(0) == request);
    LOG_INFO("event=without");
    trace_put_request(digits, request);
    assert_true(trace_get_request(digits, sizeof(digits)) == request);
    assert_true(trace_get_request(digits, sizeof(digits) - 1) == 0);
    assert_true(trace_get_request("0123456789abcdeF", TRACE_DIGITS) == 0);
    text = read_file(path);
    char line[64];

    (void)snprintf(line, sizeof(line), "event=within request=%.16s\n", digits);
    assert_non_null(strstr(text, line));
    assert_non_null(strstr(text, "event=without\n"));
    free(text);
}

static void rate_limit_suppresses_and_counts_lines(void **state)
{
    struct log_rate rate = {0};
    char *text;

    (void)state;
    for (unsigned i = 0; i < LOG_RATE_LINES + 7; i++) {
        assert_true(log_some(&rate) == (i < LOG_RATE_LINES));
    }
    rate.since_ms = 0; /* simulate the start of the next minute */
    assert_true(log_some(&rate));
    text = read_file(path);
    assert_non_null(strstr(text, "event=lines_suppressed count=7 "));
    free(text);
}

static void log_is_rotated_at_its_size_limit(void **state)
{
    char oldest[80], line[1001];

    (void)state;
    (void)snprintf(oldest, sizeof(oldest), "%s/x.log.2", dir);
    memset(line, 'x', sizeof(line) - 1);
    line[sizeof(line) - 1] = '\0';
    (void)truncate(path, 0);
    log_file_limit(10000, 1);
    for (int i = 0; i < 35; i++) {
        LOG_INFO("event=long line=%d text=%s", i, line);
    }
    log_file_limit(0, 0);
    char *new = read_file(path), *old = read_file(moved);

    assert_in_range(strlen(old), 10000, 11200);
    assert_in_range(strlen(new), 1000, 10000);
    assert_non_null(strstr(new, "line=34 "));
    assert_int_not_equal(access(oldest, F_OK), 0);
    free(new);
    free(old);
}

static void log_without_backups_restarts_empty(void **state)
{
    struct stat status;

    (void)state;
    (void)unlink(moved);
    log_file_limit(2000, 0);
    for (int i = 0; i < 100; i++) {
        LOG_INFO("event=short line=%d", i);
    }
    log_file_limit(0, 0);
    assert_int_equal(stat(path, &status), 0);
    assert_in_range(status.st_size, 0, 2000);
    assert_int_not_equal(access(moved, F_OK), 0);
}

static void external_rotation_is_detected(void **state)
{
    uint64_t end_ms = clock_mono_ms(clock_real()) + 60000;

    (void)state;
    log_file_limit(1u << 20, 1);
    assert_int_equal(rename(path, moved), 0);
    while (access(path, F_OK) != 0 && clock_mono_ms(clock_real()) < end_ms) {
        LOG_INFO("event=goes_on");
        (void)usleep(10000);
    }
    log_file_limit(0, 0);
    assert_int_equal(access(path, F_OK), 0);
}

/* Another mount that writes to the same file holds the lock and is about to rotate it. */
static void rotation_is_skipped_while_another_writer_holds_the_lock(void **state)
{
    int other = open(path, O_RDONLY | O_CLOEXEC);

    (void)state;
    (void)unlink(moved);
    assert_int_equal(flock(other, LOCK_EX), 0);
    log_file_limit(2000, 1);
    for (int i = 0; i < 100; i++) {
        LOG_INFO("event=short line=%d", i);
    }
    assert_int_not_equal(access(moved, F_OK), 0);
    (void)close(other);
    for (int i = 0; i < 100; i++) {
        LOG_INFO("event=short line=%d", i);
    }
    log_file_limit(0, 0);
    assert_int_equal(access(moved, F_OK), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(lines_below_the_level_are_dropped),
        cmocka_unit_test(moved_log_is_reopened),
        cmocka_unit_test(long_line_is_truncated_and_keeps_its_newline),
        cmocka_unit_test(lines_of_threads_do_not_interleave),
        cmocka_unit_test(a_file_that_cannot_be_opened_is_an_error),
        cmocka_unit_test(level_names_are_case_insensitive),
        cmocka_unit_test(untrusted_text_is_escaped_and_truncated),
        cmocka_unit_test(repeats_are_logged_once_per_interval),
        cmocka_unit_test(lines_carry_the_request_id),
        cmocka_unit_test(rate_limit_suppresses_and_counts_lines),
        cmocka_unit_test(log_is_rotated_at_its_size_limit),
        cmocka_unit_test(log_without_backups_restarts_empty),
        cmocka_unit_test(external_rotation_is_detected),
        cmocka_unit_test(rotation_is_skipped_while_another_writer_holds_the_lock),
    };
    return cmocka_run_group_tests(tests, set_up, tear_down);
}
