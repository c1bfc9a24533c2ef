/* Parses FileInfo.ufsFingerprint, which master/ufs/fingerprint.h generates. */
#ifndef ALX_BASE_FINGERPRINT_H
#define ALX_BASE_FINGERPRINT_H

#include <stdint.h>

/* Return hash_bytes() of the file's UFS content hash, or 0 if unknown. */
uint64_t fingerprint_content_hash(const char *fingerprint);

#endif
