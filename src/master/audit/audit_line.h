/* One line of the audit log. A call only copies what it has to tell: a note. The writer makes lines of many notes
 * in a row, which takes a fraction of the time that each would take between the steps of a call.
 *
 * Thread: any. */
#ifndef ALX_MASTER_AUDIT_LINE_H
#define ALX_MASTER_AUDIT_LINE_H

#include "common/base/buf.h"
#include "common/base/path.h"
#include "master/audit/audit.h"

/* Seven texts, each byte of which may become four. */
#define AUDIT_LINE_BYTES_MAX (7u * PATH_BUFFER_BYTES * 4u + 1024u)

/* Its texts follow, each as a length of 16 bits and its bytes: source, then permission, target, user, group, peer and
 * command. */
struct audit_note {
    uint64_t ended_ns, took_us;
    uint16_t bytes; /* until the next note */
    bool succeeded, allowed;
    bool is_short; /* it has only its source: all other texts are those of the note before */
} __attribute__((packed));

/* Notes in a row. Begins zeroed. */
struct audit_notes {
    struct buf buf;
    /* The last one that is not short, while @buf has some. */
    uint64_t connection, groups; /* 0: no note can follow it as a short one */
    const char *command;
    struct audit_permission permission;
    bool succeeded, allowed;
};

/* The last line that was made of a row of notes. Begins zeroed. */
struct audit_line {
    const struct audit_note *note;            /* the last one that is not short */
    const char *text;                         /* to be set to NULL when that is gone */
    const char *source, *after_source, *took; /* where these begin in it */
};

/* False: out of memory. */
ALX_MUST_USE bool audit_notes_add(struct audit_notes *notes, const struct audit_entry *entry);

/* Writes all of the line but its time, AUDIT_LINE_BYTES_MAX at most, and returns the end. @note is the next of its
 * row, whose notes stay until its end. */
char *audit_line_add(char *at, const struct audit_note *note, const char *authentication,
                     struct audit_line *before);

#endif
