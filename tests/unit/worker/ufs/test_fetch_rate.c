/* Tests of which slow UFS transfers are allowed to finish and which are aborted. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "worker/ufs/fetch_rate.h"

#define MIB (UINT64_C(1) << 20)
#define PIECE_BYTES 16384u

struct transfer {
    struct fetch_rate fetch_rate;
    uint64_t received_bytes, now_ms;
};

static struct transfer start_transfer(uint64_t length_bytes)
{
    return (struct transfer){.fetch_rate = {.page_bytes = MIB, .length_bytes = length_bytes}};
}

/* Receive one piece every @step_ms, up to @end_bytes. Return false if the transfer was aborted. */
static bool receive_until(struct transfer *transfer, uint64_t end_bytes, unsigned step_ms)
{
    while (transfer->received_bytes < end_bytes && !transfer->fetch_rate.too_slow) {
        transfer->now_ms += step_ms;
        (void)fetch_rate_note(
            &transfer->fetch_rate,
            (struct fetch_rate_piece){transfer->received_bytes, PIECE_BYTES, transfer->now_ms});
        transfer->received_bytes += PIECE_BYTES;
    }
    return !transfer->fetch_rate.too_slow;
}

static void a_slow_transfer_that_ends_soon_is_not_aborted(void **state)
{
    struct transfer transfer = start_transfer(4 * MIB);

    (void)state;
    assert_true(receive_until(&transfer, 4 * MIB, 36)); /* 450 kB/s */
    assert_true(transfer.fetch_rate.page_ms >= FETCH_RATE_SLOW_PAGE_MS);
}

static void an_abort_wastes_at_most_a_fifth(void **state)
{
    (void)state;
    for (uint64_t bytes = MIB + MIB / 4; bytes <= 4 * MIB; bytes += MIB / 4) {
        for (unsigned step_ms = 1; step_ms < 1000; step_ms++) {
            struct transfer transfer = start_transfer(bytes);

            assert_true(receive_until(&transfer, bytes, step_ms) ||
                        transfer.received_bytes <= bytes / 5);
        }
    }
}

static void one_pause_does_not_make_a_transfer_slow(void **state)
{
    struct transfer transfer = start_transfer(4 * MIB);

    (void)state;
    assert_true(receive_until(&transfer, MIB / 8, 1));
    transfer.now_ms += 5000;
    assert_true(receive_until(&transfer, MIB, 1));
    assert_true(transfer.fetch_rate.page_ms < FETCH_RATE_SLOW_PAGE_MS);
}

static void a_very_slow_transfer_is_aborted_unless_it_is_one_page(void **state)
{
    struct transfer run = start_transfer(4 * MIB), page = start_transfer(MIB);

    (void)state;
    assert_true(receive_until(&run, 2 * MIB, 1));
    assert_false(receive_until(&run, 2 * MIB + 3 * PIECE_BYTES, 1600)); /* 10 kB/s */
    assert_true(receive_until(&page, MIB, 1600));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_slow_transfer_that_ends_soon_is_not_aborted),
        cmocka_unit_test(an_abort_wastes_at_most_a_fifth),
        cmocka_unit_test(one_pause_does_not_make_a_transfer_slow),
        cmocka_unit_test(a_very_slow_transfer_is_aborted_unless_it_is_one_page),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
