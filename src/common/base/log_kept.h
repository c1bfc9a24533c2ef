/* In-memory copy of the most recent log lines, which the web UI shows when the log's destination is
 * unknown. Thread: any. */
#ifndef ALX_BASE_LOG_KEPT_H
#define ALX_BASE_LOG_KEPT_H

#include <stdint.h>

#include "common/base/buf.h"

#define LOG_KEPT_BYTES (1u << 20) /* size used by daemons */

/* Start keeping about @bytes of recent lines. Call once, before other threads start. */
ALX_MUST_USE enum alx_code log_keep(size_t bytes, struct alx_error *err);
/* Append the kept lines to @out. *out_dropped_bytes is the amount logged before the first of them.
 * Returns false if out of memory. */
ALX_MUST_USE bool log_kept(struct buf *out, uint64_t *out_dropped_bytes);

/* Add one line, including its newline. For log.c. */
void log_kept_add(const char *line, size_t bytes);

#endif
