#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/base/log.h"
#include "common/base/log_kept.h"

#define KEPT_BYTES 1000u

static void the_newest_lines_are_kept_whole(void **state)
{
    struct alx_error err;
    struct buf out = {0};
    uint64_t dropped;

    (void)state;
    assert_int_equal(log_open("/dev/null", LOG_LEVEL_INFO, &err), ALX_OK);
    LOG_INFO("event=before");
    assert_true(log_kept(&out, &dropped));
    assert_int_equal(out.length_bytes, 0);
    assert_int_equal(log_keep(KEPT_BYTES, &err), ALX_OK);
    LOG_INFO("event=first");
    assert_true(log_kept(&out, &dropped));
    assert_non_null(strstr(buf_text(&out), "event=first\n"));
    assert_int_equal(dropped, 0);
    for (int i = 0; i < 500; i++) {
        LOG_INFO("event=line number=%d", i);
        buf_clear(&out);
        assert_true(log_kept(&out, &dropped));
        assert_true(out.length_bytes <= KEPT_BYTES);
        const char *text = buf_text(&out);

        assert_memory_equal(text, "20", 2); /* each line starts with the year */
        assert_int_equal(text[out.length_bytes - 1], '\n');
        char last[64];

        (void)snprintf(last, sizeof(last), "number=%d\n", i);
        assert_non_null(strstr(text, last));
    }
    assert_true(dropped > 0);
    buf_deinit(&out);
}

static void a_forked_child_can_write(void **state)
{
    pid_t child = fork();
    int status;

    (void)state;
    if (child == 0) {
        LOG_INFO("event=child");
        _exit(0);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_newest_lines_are_kept_whole),
        cmocka_unit_test(a_forked_child_can_write),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
