#include "support.h"

#include "common/base/crc32c.h"
#include "worker/store/record.h"

#define PAGES 19

static struct buf sample(void)
{
    static uint8_t present[3] = {0xa5, 0x00, 0x04}; /* pages 0 2 5 7 18 */
    static uint32_t crcs[PAGES];
    struct buf out = {0};

    for (uint32_t i = 0; i < PAGES; i++) {
        crcs[i] = 0x01010101u * i + 7;
    }
    struct record record = {
        .version = 1ull << 40,
        .length_bytes = 18 * MIB + 5,
        .length_exact = true,
        .doubled = true,
        .block_size_bytes = 64 * MIB,
        .page_bytes = MIB,
        .identity = {true, 42, 1234567890123, 0xfeedfacecafebeefull},
        .page_count = PAGES,
        .present = present,
        .crcs = crcs,
    };
    assert_true(record_encode(&record, &out));
    return out;
}

static void a_record_survives_a_round_trip(void **state)
{
    struct buf bytes = sample(), storage = {0};
    struct record record;

    (void)state;
    assert_ok(record_decode(bytes.data, bytes.length_bytes, &storage, &record, TEST_ERR));
    assert_int_equal(record.version, 1ull << 40);
    assert_int_equal(record.length_bytes, 18 * MIB + 5);
    assert_true(record.length_exact);
    assert_true(record.doubled);
    assert_int_equal(record.block_size_bytes, 64 * MIB);
    assert_int_equal(record.page_bytes, MIB);
    assert_true(record.identity.known);
    assert_int_equal(record.identity.mount_id, 42);
    assert_int_equal(record.identity.mtime_ms, 1234567890123);
    assert_true(record.identity.content_hash == 0xfeedfacecafebeefull);
    assert_int_equal(record.page_count, PAGES);
    assert_int_equal(record.present[0], 0xa5);
    assert_int_equal(record.crcs[7], 0x01010101u * 7 + 7);
    assert_int_equal(record.crcs[18], 0x01010101u * 18 + 7);
    assert_int_equal(record.crcs[1], 0); /* absent pages have no checksum */
    buf_deinit(&bytes);
    buf_deinit(&storage);
}

static void a_record_truncated_at_any_byte_is_rejected(void **state)
{
    struct buf bytes = sample(), storage = {0};
    struct record record;
    struct alx_error err = {0};

    (void)state;
    for (size_t cut = 0; cut < bytes.length_bytes; cut++) {
        uint8_t *copy = malloc(cut + 1); /* so that a sanitizer sees a read past the end */

        memcpy(copy, bytes.data, cut);
        assert_int_equal(record_decode(copy, cut, &storage, &record, &err), ALX_DATA_LOSS);
        free(copy);
    }
    buf_deinit(&bytes);
    buf_deinit(&storage);
}

static void a_flipped_bit_anywhere_is_detected(void **state)
{
    struct buf bytes = sample(), storage = {0};
    struct record record;
    struct alx_error err = {0};

    (void)state;
    for (size_t at = 0; at < bytes.length_bytes; at++) {
        bytes.data[at] ^= 0x10;
        assert_int_equal(record_decode(bytes.data, bytes.length_bytes, &storage, &record, &err),
                         ALX_DATA_LOSS);
        bytes.data[at] ^= 0x10;
    }
    buf_deinit(&bytes);
    buf_deinit(&storage);
}

/* A checksum only proves that the record is what was written, so fields are still validated. */
static void out_of_range_fields_are_rejected_despite_a_valid_checksum(void **state)
{
    static const struct {
        size_t offset;
        uint64_t value;
        size_t bytes;
    } changes[] = {
        {8, 9, 2},                       /* version */
        {12, 0, 4},                      /* page size */
        {16, 1ull << 60, 8},             /* length */
        {16, 5, 8},                      /* length that contradicts the pages */
        {16, 1ull << 45, 8}, {24, 0, 8}, /* block size */
        {24, 1ull << 50, 8},
    };
    struct alx_error err = {0};

    (void)state;
    for (size_t i = 0; i < sizeof(changes) / sizeof(changes[0]); i++) {
        struct buf bytes = sample(), storage = {0};
        struct record record;
        uint32_t crc;

        memcpy(bytes.data + changes[i].offset, &changes[i].value, changes[i].bytes);
        crc = crc32c(0, bytes.data + 8, bytes.length_bytes - 8);
        memcpy(bytes.data + 4, &crc, sizeof(crc));
        assert_int_equal(record_decode(bytes.data, bytes.length_bytes, &storage, &record, &err),
                         ALX_DATA_LOSS);
        buf_deinit(&bytes);
        buf_deinit(&storage);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_record_survives_a_round_trip),
        cmocka_unit_test(a_record_truncated_at_any_byte_is_rejected),
        cmocka_unit_test(a_flipped_bit_anywhere_is_detected),
        cmocka_unit_test(out_of_range_fields_are_rejected_despite_a_valid_checksum),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
