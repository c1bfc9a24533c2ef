/* Which answers of a store are waited for, and which are broken off. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "worker/ufs/fetch_rate.h"

#define MIB (UINT64_C(1) << 20)
#define PIECE_BYTES 16384u

struct line {
    struct fetch_rate fetch_rate;
    uint64_t came_bytes, now_ms;
};

static struct line ask_for(uint64_t length_bytes)
{
    return (struct line){.fetch_rate = {.page_bytes = MIB, .length_bytes = length_bytes}};
}

/* A piece each @step_ms, up to @end_bytes. False: it was broken off. */
static bool flow(struct line *line, uint64_t end_bytes, unsigned step_ms)
{
    while (line->came_bytes < end_bytes && !line->fetch_rate.too_slow) {
        line->now_ms += step_ms;
        (void)fetch_rate_note(&line->fetch_rate, (struct fetch_rate_piece){
                                                     line->came_bytes, PIECE_BYTES, line->now_ms});
        line->came_bytes += PIECE_BYTES;
    }
    return !line->fetch_rate.too_slow;
}

static void an_answer_that_ends_soon_is_waited_for_though_it_is_slow(void **state)
{
    struct line line = ask_for(4 * MIB);

    (void)state;
    assert_true(flow(&line, 4 * MIB, 36)); /* 450 kB/s */
    assert_true(line.fetch_rate.page_ms >= FETCH_RATE_SLOW_PAGE_MS);
}

static void breaking_off_loses_a_fifth_at_most(void **state)
{
    (void)state;
    for (uint64_t bytes = MIB + MIB / 4; bytes <= 4 * MIB; bytes += MIB / 4) {
        for (unsigned step_ms = 1; step_ms < 1000; step_ms++) {
            struct line line = ask_for(bytes);

            assert_true(flow(&line, bytes, step_ms) || line.came_bytes <= bytes / 5);
        }
    }
}

static void one_pause_says_nothing_of_a_line(void **state)
{
    struct line line = ask_for(4 * MIB);

    (void)state;
    assert_true(flow(&line, MIB / 8, 1));
    line.now_ms += 5000;
    assert_true(flow(&line, MIB, 1));
    assert_true(line.fetch_rate.page_ms < FETCH_RATE_SLOW_PAGE_MS);
}

static void a_line_that_begins_to_crawl_is_broken_off_unless_it_brings_one_page(void **state)
{
    struct line run = ask_for(4 * MIB), page = ask_for(MIB);

    (void)state;
    assert_true(flow(&run, 2 * MIB, 1));
    assert_false(flow(&run, 2 * MIB + 3 * PIECE_BYTES, 1600)); /* 10 kB/s */
    assert_true(flow(&page, MIB, 1600));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_answer_that_ends_soon_is_waited_for_though_it_is_slow),
        cmocka_unit_test(breaking_off_loses_a_fifth_at_most),
        cmocka_unit_test(one_pause_says_nothing_of_a_line),
        cmocka_unit_test(a_line_that_begins_to_crawl_is_broken_off_unless_it_brings_one_page),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
