/* Random numbers, and UUIDs as text. Thread: any. */
#ifndef ALX_BASE_RANDOM_H
#define ALX_BASE_RANDOM_H

#include <stddef.h>

#define UUID_BYTES 37 /* with the NUL */

/* Fill at most 256 bytes, which the kernel returns in one call. Blocks after boot until entropy is
 * available. */
void random_fill(void *out, size_t bytes);
/* Version 4. */
void uuid_new(char out[UUID_BYTES]);

#endif
