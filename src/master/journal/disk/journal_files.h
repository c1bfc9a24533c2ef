/* Parsing the names of libraft's files, and setting a damaged checkpoint aside. */
#ifndef ALX_MASTER_JOURNAL_FILES_H
#define ALX_MASTER_JOURNAL_FILES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/status.h"

struct journal_files {
    uint64_t newest_index; /* of the newest manifest; 0: none */
    uint64_t newest_term;  /* of its last entry */
    uint64_t older_index;  /* of the one before; 0: none */
    uint64_t first_index;  /* of the oldest closed segment; 0: no closed segment */
};
/* Summarise the files in libraft's folder @raft. */
ALX_MUST_USE enum alx_code journal_files_list(const char *raft, struct journal_files *out,
                                              struct alx_error *err);

/* A segment of the log. */
struct journal_segment_file {
    unsigned long long first, last; /* of a closed one */
    unsigned long long counter;     /* of an open one; else 0 */
    bool cut_off;                   /* a truncation was removing it when the master crashed */
};
/* List the segments in log order. The caller frees *@out. */
ALX_MUST_USE enum alx_code journal_files_list_segments(const char *raft,
                                                       struct journal_segment_file **out,
                                                       size_t *out_count, struct alx_error *err);

/* Finish an interrupted removal of closed segments. libraft removes them after writing their
 * replacement, and considers the log damaged after a crash in between. @goes_on: open segments have
 * entries. */
ALX_MUST_USE enum alx_code journal_files_finish_removal(const char *raft, bool goes_on,
                                                        struct alx_error *err);

/* Return true if the log reaches back to the previous checkpoint, or to its start if there is
 * none. */
bool journal_files_can_use_older(const struct journal_files *files);

/* Rename the manifest and the checkpoint of @index to "damaged-...", so that they are ignored. */
ALX_MUST_USE enum alx_code journal_files_set_aside(const char *raft, const char *checkpoints,
                                                   uint64_t index, struct alx_error *err);

#endif
