/* Audit log line formatting. A call only copies its fields into a record, a note. The writer
 * formats notes in batches, which is much cheaper than formatting inside each call.
 *
 * Thread: any. */
#ifndef ALX_MASTER_AUDIT_LINE_H
#define ALX_MASTER_AUDIT_LINE_H

#include "common/base/buf.h"
#include "common/base/path.h"
#include "master/audit/audit.h"

/* Seven texts, each byte of which may become four. */
#define AUDIT_LINE_BYTES_MAX (7u * PATH_BUFFER_BYTES * 4u + 1024u)

/* Followed by its texts, each a 16-bit length and the bytes: source, permission, target, user,
 * group, peer, command. */
struct audit_note {
    uint64_t ended_ns, took_us;
    uint16_t bytes; /* offset of the next note */
    bool succeeded, allowed;
    bool is_short; /* has only the source; the other texts are those of the previous note */
} __attribute__((packed));

/* A sequence of notes. Initially zeroed. */
struct audit_notes {
    struct buf buf;
    /* The last full note. Valid while @buf is not empty. */
    uint64_t connection, groups; /* 0: the next note cannot be short */
    const char *command;
    struct audit_permission permission;
    bool succeeded, allowed;
};

/* The last line formatted from a sequence of notes. Initially zeroed. */
struct audit_line {
    const struct audit_note *note;            /* the last full note */
    const char *text;                         /* set to NULL when the line's buffer is reused */
    const char *source, *after_source, *took; /* positions in @text */
};

/* False: out of memory. */
ALX_MUST_USE bool audit_notes_add(struct audit_notes *notes, const struct audit_entry *entry);

/* Format a line without its timestamp, at most AUDIT_LINE_BYTES_MAX, and return its end. Pass the
 * notes of a sequence in order, and keep them valid until the last is done. */
char *audit_line_add(char *at, const struct audit_note *note, const char *authentication,
                     struct audit_line *before);

#endif
