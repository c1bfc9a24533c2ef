/* Reading a journal's log without libraft, which would modify it. A closed segment's name gives its
 * indices. Open segments continue after the last closed one, or after the checkpoint if that
 * replaced the log. */
#ifndef ALX_MASTER_JOURNAL_SCAN_H
#define ALX_MASTER_JOURNAL_SCAN_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/status.h"
#include "master/journal/disk/journal_segments.h"

struct journal_scan {
    void *context;
    void (*entry)(void *context, uint64_t index, const struct journal_segment_entry *entry);
    /* Called if the log ends with a torn write, which was never acknowledged. May be NULL. */
    void (*torn)(void *context, const char *segment, size_t offset);
};
/* Scan the log in libraft's folder @raft. DATA_LOSS: entries are missing; all others were
 * visited. */
ALX_MUST_USE enum alx_code journal_scan(const char *raft, const struct journal_scan *scan,
                                        struct alx_error *err);

#endif
