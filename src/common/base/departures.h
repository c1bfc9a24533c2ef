/* Which files have left a cache, for processes that remember what they read from it: some counters in memory that they
 * share with it. A file's counter has grown when the file left or is about to, and now and then for another one. */
#ifndef ALX_BASE_DEPARTURES_H
#define ALX_BASE_DEPARTURES_H

#include <stdint.h>

#include "common/base/status.h"

struct departures;

/* Thread: any, after this. */
ALX_MUST_USE enum alx_code departures_new(struct departures **out_departures,
                                          struct alx_error *err);
/* NULL is a no-op. */
void departures_free(struct departures *departures);
/* For another process, which can only read. It stays the owner's. */
int departures_fd(const struct departures *departures);
/* The other process: takes nothing, @fd can be closed. */
ALX_MUST_USE enum alx_code departures_map(int fd, struct departures **out_departures,
                                          struct alx_error *err);

void departures_note(struct departures *departures, uint64_t file_id);
uint32_t departures_count(const struct departures *departures, uint64_t file_id);

#endif
