/* Reserves disk space in a file named "reserve", in case other programs fill the disk. Opening a
 * journal or a metastore writes a few files, even if it is only read. */
#ifndef ALX_BASE_DISK_RESERVE_H
#define ALX_BASE_DISK_RESERVE_H

#include <stdbool.h>

#define DISK_RESERVE_BYTES (2 << 20)

/* Reserve as much as is available, up to the limit. A no-op if already reserved. */
void disk_reserve_keep(const char *folder);
/* Release the reserve after running out of space. Returns false if there was none. */
bool disk_reserve_use(const char *folder);

#endif
