/* A look at libraft's open segments before it loads them: it cuts an open segment at the first batch
 * that does not check out, taking it for the write that a crash tore. That is right for the last
 * batch alone. Damage anywhere before means that acknowledged changes are lost, and must be said. */
#ifndef ALX_MASTER_JOURNAL_SEGMENTS_H
#define ALX_MASTER_JOURNAL_SEGMENTS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/status.h"

/* @folder holds the segments. DATA_LOSS: an open segment is damaged before its end.
 * @mend, when libraft is about to load them: a segment that a crash tore at its first write is
 * emptied, since libraft takes one without its first bytes for damaged; and closed segments that it
 * was removing go: see journal_files_finish_removal(). */
ALX_MUST_USE enum alx_code journal_segments_check(const char *folder, bool repair,
                                                  struct alx_error *err);

/* The content of one open segment. */
enum journal_segment_state {
    JOURNAL_SEGMENT_UNUSED, /* only zeros */
    JOURNAL_SEGMENT_WHOLE,
    JOURNAL_SEGMENT_TORN,   /* bad from *out_offset on, and nothing good after it */
    JOURNAL_SEGMENT_DAMAGED /* good again after *out_offset */
};
enum journal_segment_state journal_segment_judge(const uint8_t *data, size_t bytes,
                                                 size_t *out_offset);

/* One entry as libraft has it; @type is its own. */
struct journal_segment_entry {
    uint64_t term;
    unsigned type;
    const uint8_t *data;
    size_t bytes;
};
/* Visits the entries of a segment, open or closed, up to the first batch that does not check out;
 * its offset is returned. @visit returns false to stop. */
typedef bool (*journal_segment_fn)(void *context, const struct journal_segment_entry *entry);
size_t journal_segment_walk(const uint8_t *data, size_t bytes, journal_segment_fn visit,
                            void *context);

#endif
