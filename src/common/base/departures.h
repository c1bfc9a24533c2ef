/* Shared-memory counters that let client processes detect which files have left a cache. A file's
 * counter is incremented when the file leaves or is about to. Files share counters, so false
 * positives are possible. */
#ifndef ALX_BASE_DEPARTURES_H
#define ALX_BASE_DEPARTURES_H

#include <stdint.h>

#include "common/base/status.h"

struct departures;

/* Create the counters. Afterwards any thread may use them. */
ALX_MUST_USE enum alx_code departures_new(struct departures **out_departures,
                                          struct alx_error *err);
/* NULL is a no-op. */
void departures_free(struct departures *departures);
/* Return a read-only descriptor to pass to another process. The caller must not close it. */
int departures_fd(const struct departures *departures);
/* Map the counters in the other process. Does not take @fd, which may be closed afterwards. */
ALX_MUST_USE enum alx_code departures_map(int fd, struct departures **out_departures,
                                          struct alx_error *err);

void departures_note(struct departures *departures, uint64_t file_id);
uint32_t departures_count(const struct departures *departures, uint64_t file_id);

#endif
