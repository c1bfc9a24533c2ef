/* Three streams hide the three-cycle latency of the crc32 instruction; their results are joined by
 * shifting a CRC over a run of zeros, which is linear and so a table of 4 x 256 entries per
 * length. */
#include "common/base/crc32c.h"

#include <pthread.h>
#include <stdbool.h>
#include <string.h>

#define POLYNOMIAL 0x82f63b78u /* 0x1EDC6F41 reflected */
#define LANE_BYTES 4096u

static uint32_t byte_table[8][256];
static uint32_t shift_table[4][256]; /* over LANE_BYTES zeros */
static pthread_once_t once = PTHREAD_ONCE_INIT;

static uint32_t shift_zeros(uint32_t crc, size_t bytes)
{
    while (bytes-- > 0) {
        crc = byte_table[0][crc & 0xff] ^ (crc >> 8);
    }
    return crc;
}

static void init_tables(void)
{
    for (uint32_t n = 0; n < 256; n++) {
        uint32_t crc = n;

        for (int bit = 0; bit < 8; bit++) {
            crc = (crc & 1) != 0 ? (crc >> 1) ^ POLYNOMIAL : crc >> 1;
        }
        byte_table[0][n] = crc;
    }
    for (uint32_t n = 0; n < 256; n++) {
        for (int k = 1; k < 8; k++) {
            uint32_t before = byte_table[k - 1][n];

            byte_table[k][n] = byte_table[0][before & 0xff] ^ (before >> 8);
        }
    }
    /* Compute single bits only. Shifting is linear, so the other entries are XORs of those. */
    for (int k = 0; k < 4; k++) {
        for (uint32_t n = 1; n < 256; n++) {
            uint32_t lowest = n & -n;

            shift_table[k][n] = n == lowest ? shift_zeros(n << (8 * k), LANE_BYTES)
                                            : shift_table[k][n - lowest] ^ shift_table[k][lowest];
        }
    }
}

uint32_t crc32c_portable(uint32_t crc, const void *data, size_t bytes)
{
    const uint8_t *at = data;
    uint64_t word;

    (void)pthread_once(&once, init_tables);
    crc = ~crc;
    for (; bytes >= 8; bytes -= 8, at += 8) {
        memcpy(&word, at, 8);
        word ^= crc;
        crc = byte_table[7][word & 0xff] ^ byte_table[6][word >> 8 & 0xff] ^
              byte_table[5][word >> 16 & 0xff] ^ byte_table[4][word >> 24 & 0xff] ^
              byte_table[3][word >> 32 & 0xff] ^ byte_table[2][word >> 40 & 0xff] ^
              byte_table[1][word >> 48 & 0xff] ^ byte_table[0][word >> 56];
    }
    for (; bytes > 0; bytes--, at++) {
        crc = byte_table[0][(crc ^ *at) & 0xff] ^ (crc >> 8);
    }
    return ~crc;
}

#if defined(__x86_64__)
#include <immintrin.h>
#define CRC_TARGET "sse4.2"
#define CRC_SUPPORTED() __builtin_cpu_supports("sse4.2")
#define CRC_WORD(crc, word) _mm_crc32_u64(crc, word)
#define CRC_BYTE(crc, byte) _mm_crc32_u8((uint32_t)(crc), byte)
#elif defined(__aarch64__)
#include <arm_acle.h>
#include <sys/auxv.h>
#define CRC_TARGET "+crc" /* optional before ARMv8.1 */
#define CRC_SUPPORTED() ((getauxval(AT_HWCAP) & HWCAP_CRC32) != 0)
#define CRC_WORD(crc, word) __crc32cd((uint32_t)(crc), word)
#define CRC_BYTE(crc, byte) __crc32cb((uint32_t)(crc), byte)
#endif

#ifdef CRC_TARGET
static uint32_t shift_lane(uint32_t crc)
{
    return shift_table[0][crc & 0xff] ^ shift_table[1][crc >> 8 & 0xff] ^
           shift_table[2][crc >> 16 & 0xff] ^ shift_table[3][crc >> 24];
}

__attribute__((target(CRC_TARGET))) static uint32_t crc32c_hardware(uint32_t crc, const uint8_t *at,
                                                                    size_t bytes)
{
    uint64_t a = (uint32_t)~crc, b, c, x, y, z;

    while (bytes >= 3 * LANE_BYTES) {
        b = c = 0;
        for (size_t i = 0; i < LANE_BYTES; i += 8) {
            memcpy(&x, at + i, 8);
            memcpy(&y, at + LANE_BYTES + i, 8);
            memcpy(&z, at + 2 * LANE_BYTES + i, 8);
            a = CRC_WORD(a, x);
            b = CRC_WORD(b, y);
            c = CRC_WORD(c, z);
        }
        a = shift_lane(shift_lane((uint32_t)a) ^ (uint32_t)b) ^ (uint32_t)c;
        at += 3 * LANE_BYTES;
        bytes -= 3 * LANE_BYTES;
    }
    for (; bytes >= 8; bytes -= 8, at += 8) {
        memcpy(&x, at, 8);
        a = CRC_WORD(a, x);
    }
    for (; bytes > 0; bytes--, at++) {
        a = CRC_BYTE(a, *at);
    }
    return ~(uint32_t)a;
}

uint32_t crc32c(uint32_t crc, const void *data, size_t bytes)
{
    if (!CRC_SUPPORTED()) {
        return crc32c_portable(crc, data, bytes);
    }
    (void)pthread_once(&once, init_tables);
    return crc32c_hardware(crc, data, bytes);
}
#else
uint32_t crc32c(uint32_t crc, const void *data, size_t bytes)
{
    return crc32c_portable(crc, data, bytes);
}
#endif
