/* The in-memory tail of the Raft log: unapplied entries, and older ones that lagging masters may
 * need. Indices start at 1.
 *
 * Thread: one at a time. */
#ifndef ALX_MASTER_JOURNAL_LOG_H
#define ALX_MASTER_JOURNAL_LOG_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/status.h"

enum log_kind {
    LOG_COMMANDS = 1, /* journal_entry.h */
    LOG_NOTHING = 2,  /* a new leader's first entry */
    LOG_MEMBERS = 3,  /* quorum_members_pack() */
};

struct log_entry {
    uint64_t term;
    enum log_kind kind;
    uint32_t bytes;
    void *data;
};

struct journal_log {
    struct log_entry *ring;
    size_t capacity, head, count;
    uint64_t first_index; /* of the oldest entry here, or of the next one */
    uint64_t before_term; /* of the entry before it */
    uint64_t bytes;       /* of all data */
};

/* Initialise an empty log whose next entry is @first_index. @before_term is the term of the
 * previous entry, or 0 if there is none. */
void journal_log_init(struct journal_log *log, uint64_t first_index, uint64_t before_term);
void journal_log_deinit(struct journal_log *log);

static inline uint64_t journal_log_last(const struct journal_log *log)
{
    return log->first_index + log->count - 1;
}
/* Return an entry's term, or 0 if it was dropped or is past the end. */
uint64_t journal_log_term(const struct journal_log *log, uint64_t index);
/* Return an entry, or NULL. It is valid until the log changes, and its data until the entry is
 * dropped or truncated. */
const struct log_entry *journal_log_at(const struct journal_log *log, uint64_t index);

/* Append an entry and take ownership of its malloc()ed data, except on failure
 * (RESOURCE_EXHAUSTED). */
ALX_MUST_USE enum alx_code journal_log_append(struct journal_log *log,
                                              const struct log_entry *entry, struct alx_error *err);
/* Remove the entries from @index on. */
void journal_log_truncate(struct journal_log *log, uint64_t index);
/* Remove the oldest entry. */
void journal_log_drop_first(struct journal_log *log);

#endif
