/* Dump a journal's folder as JSON lines: the newest intact checkpoint (keys, mounts, inodes), then
 * one line per logged change. Its master must be stopped. Nothing is modified. */
#ifndef ALX_MASTER_JOURNAL_DUMP_H
#define ALX_MASTER_JOURNAL_DUMP_H

#include <stdint.h>
#include <stdio.h>

#include "common/base/status.h"

struct journal_dump_options {
    const char *folder;
    uint64_t first_index; /* of the log; if > 0 the checkpoint is omitted */
    uint64_t last_index;
    FILE *out;
};
/* ALREADY_EXISTS (posix EBUSY): a master is running on it. DATA_LOSS: something is damaged; the
 * data before the damage were written, and the message says where they end. */
ALX_MUST_USE enum alx_code journal_dump(const struct journal_dump_options *options,
                                        struct alx_error *err);

#endif
