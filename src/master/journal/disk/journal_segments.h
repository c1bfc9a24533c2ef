/* Checks of libraft's open segments before it loads them. libraft truncates an open segment at the
 * first invalid batch, assuming a torn write. That is correct only for the last batch. Earlier
 * damage means that acknowledged changes are lost, and must be reported. */
#ifndef ALX_MASTER_JOURNAL_SEGMENTS_H
#define ALX_MASTER_JOURNAL_SEGMENTS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/status.h"

/* Check the segments in @folder. DATA_LOSS: an open segment is damaged before its end. Set @repair
 * if libraft is about to load them. A segment torn in its first write is then emptied, since
 * libraft would consider it damaged, and interrupted removals are finished (see
 * journal_files_finish_removal()). */
ALX_MUST_USE enum alx_code journal_segments_check(const char *folder, bool repair,
                                                  struct alx_error *err);

/* The content of one open segment. */
enum journal_segment_state {
    JOURNAL_SEGMENT_UNUSED, /* only zeros */
    JOURNAL_SEGMENT_WHOLE,
    JOURNAL_SEGMENT_TORN,   /* invalid from *out_offset to the end */
    JOURNAL_SEGMENT_DAMAGED /* a valid batch follows *out_offset */
};
enum journal_segment_state journal_segment_classify(const uint8_t *data, size_t bytes,
                                                    size_t *out_offset);

/* One entry in libraft's format; @type is libraft's. */
struct journal_segment_entry {
    uint64_t term;
    unsigned type;
    const uint8_t *data;
    size_t bytes;
};
/* Visit the entries of an open or closed segment up to the first invalid batch, and return that
 * batch's offset. @visit returns false to stop. */
typedef bool (*journal_segment_fn)(void *context, const struct journal_segment_entry *entry);
size_t journal_segment_walk(const uint8_t *data, size_t bytes, journal_segment_fn visit,
                            void *context);

#endif
