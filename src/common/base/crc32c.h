/* CRC32C (Castagnoli, RFC 3720 appendix B.4), using the CPU instruction if available. */
#ifndef ALX_BASE_CRC32C_H
#define ALX_BASE_CRC32C_H

#include <stddef.h>
#include <stdint.h>

/* @crc is 0 for the first piece, then the previous result. */
uint32_t crc32c(uint32_t crc, const void *data, size_t bytes);

/* Table-based fallback for CPUs without the instruction. Exposed for tests. */
uint32_t crc32c_portable(uint32_t crc, const void *data, size_t bytes);

#endif
