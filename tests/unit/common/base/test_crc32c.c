#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/crc32c.h"
#include "common/base/map.h"

/* RFC 3720, appendix B.4. */
static void rfc_3720_vectors_match(void **state)
{
    static const uint8_t scsi_read[48] = {0x01, 0xc0, 0, 0,    0,    0, 0, 0,    0,    0, 0,    0,
                                          0,    0,    0, 0,    0x14, 0, 0, 0,    0,    0, 0x04, 0,
                                          0,    0,    0, 0x14, 0,    0, 0, 0x18, 0x28, 0, 0,    0,
                                          0,    0,    0, 0,    0x02, 0, 0, 0,    0,    0, 0,    0};
    uint8_t data[32];

    (void)state;
    memset(data, 0, sizeof(data));
    assert_int_equal(crc32c(0, data, 32), 0x8a9136aa);
    assert_int_equal(crc32c_portable(0, data, 32), 0x8a9136aa);
    memset(data, 0xff, sizeof(data));
    assert_int_equal(crc32c(0, data, 32), 0x62a8ab43);
    assert_int_equal(crc32c_portable(0, data, 32), 0x62a8ab43);
    for (uint8_t i = 0; i < 32; i++) {
        data[i] = i;
    }
    assert_int_equal(crc32c(0, data, 32), 0x46dd794e);
    for (uint8_t i = 0; i < 32; i++) {
        data[i] = (uint8_t)(31 - i);
    }
    assert_int_equal(crc32c(0, data, 32), 0x113fdb5c);
    assert_int_equal(crc32c(0, scsi_read, 48), 0xd9963a56);
    assert_int_equal(crc32c_portable(0, scsi_read, 48), 0xd9963a56);
    assert_int_equal(crc32c(0, "123456789", 9), 0xe3069283);
    assert_int_equal(crc32c(0, "", 0), 0);
}

static void hardware_and_table_agree_at_every_length_and_alignment(void **state)
{
    static const size_t lengths[] = {4095, 4096, 4097, 12287, 12288, 12289, 24576, 40000};
    uint8_t *data = malloc(40100);

    (void)state;
    assert_non_null(data);
    for (size_t i = 0; i < 40100; i++) {
        data[i] = (uint8_t)hash_u64(i);
    }
    for (size_t length = 0; length < 300; length++) {
        for (size_t offset = 0; offset < 9; offset++) {
            assert_int_equal(crc32c(7, data + offset, length),
                             crc32c_portable(7, data + offset, length));
        }
    }
    for (size_t i = 0; i < sizeof(lengths) / sizeof(lengths[0]); i++) {
        assert_int_equal(crc32c(0, data + i, lengths[i]), crc32c_portable(0, data + i, lengths[i]));
    }
    free(data);
}

static void incremental_crc_equals_one_shot_crc(void **state)
{
    uint8_t *data = malloc(30000);
    uint32_t whole;

    (void)state;
    assert_non_null(data);
    for (size_t i = 0; i < 30000; i++) {
        data[i] = (uint8_t)hash_u64(i);
    }
    whole = crc32c(0, data, 30000);
    for (size_t split = 0; split <= 30000; split += 997) {
        assert_int_equal(crc32c(crc32c(0, data, split), data + split, 30000 - split), whole);
    }
    free(data);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(rfc_3720_vectors_match),
        cmocka_unit_test(hardware_and_table_agree_at_every_length_and_alignment),
        cmocka_unit_test(incremental_crc_equals_one_shot_crc),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
