#include "master/audit/audit_line.h"

#include <stdio.h>
#include <string.h>

#define NO_TEXT UINT16_MAX          /* length that stands for NULL */
#define CUT_BYTES PATH_BUFFER_BYTES /* a text of this length was truncated */
#define NOTE_BYTES_MAX (sizeof(struct audit_note) + TEXTS * (sizeof(uint16_t) + CUT_BYTES))

enum which { SOURCE, PERMISSION, TARGET, USER, GROUP, PEER, COMMAND, TEXTS };

_Static_assert(NOTE_BYTES_MAX < UINT16_MAX, "a note has 16 bits for its length");

/* --- Caller side --- */

/* Copy @name and a colon; NULL if they do not fit. For short names this loop beats libc. */
static char *copy_name(char *at, const char *end, const char *name)
{
    for (; at != NULL && at < end; at++, name++) {
        if (*name == '\0') {
            *at = ':';
            return at + 1;
        }
        *at = *name;
    }
    return NULL;
}

void audit_permission_set(struct audit_permission *out, struct arena *arena,
                          const struct inode_view *inode)
{
    static const char letters[8][4] = {"---", "--x", "-w-", "-wx", "r--", "r-x", "rw-", "rwx"};
    const char *end = out->text + sizeof(out->text) - sizeof("rwxrwxrwx");
    char *at = copy_name(copy_name(out->text, end, inode->owner), end, inode->group);

    out->long_text = NULL;
    if (at == NULL) {
        out->text[0] = '\0';
        out->long_text = at =
            arena_alloc(arena, strlen(inode->owner) + strlen(inode->group) + sizeof("::rwxrwxrwx"));
        if (at == NULL) {
            return;
        }
        at += sprintf(at, "%s:%s:", inode->owner, inode->group);
    }
    memcpy(at, letters[inode->mode >> 6 & 7], 4);
    memcpy(at + 3, letters[inode->mode >> 3 & 7], 4);
    memcpy(at + 6, letters[inode->mode & 7], 4);
}

static char *note_text(char *at, const char *text)
{
    uint16_t bytes = text != NULL ? (uint16_t)strnlen(text, CUT_BYTES) : NO_TEXT;

    at = mempcpy(at, &bytes, sizeof(bytes));
    return text != NULL ? mempcpy(at, text, bytes) : at;
}

static bool is_like_last(const struct audit_notes *notes, const struct audit_entry *entry)
{
    return notes->buf.length_bytes > 0 && notes->connection != 0 &&
           entry->connection == notes->connection && entry->groups != NULL &&
           entry->groups->number == notes->groups && entry->command == notes->command &&
           entry->succeeded == notes->succeeded && entry->allowed == notes->allowed &&
           entry->target == NULL && entry->permission != NULL &&
           memcmp(entry->permission, &notes->permission, sizeof(notes->permission)) == 0;
}

/* All texts but the source. */
static __attribute__((noinline)) char *note_others(char *at, struct audit_notes *notes,
                                                   const struct audit_entry *entry)
{
    const struct group_list *groups = entry->groups;
    const struct audit_permission *permission = &notes->permission;

    notes->permission =
        entry->permission != NULL ? *entry->permission : (struct audit_permission){0};
    notes->connection = groups != NULL && entry->target == NULL && permission->long_text == NULL
                            ? entry->connection
                            : 0;
    notes->groups = groups != NULL ? groups->number : 0;
    notes->command = entry->command;
    notes->succeeded = entry->succeeded;
    notes->allowed = entry->allowed;
    at = note_text(at, permission->text[0] != '\0' ? permission->text : permission->long_text);
    at = note_text(at, entry->target);
    at = note_text(at, entry->user);
    at = note_text(at, groups != NULL && groups->count > 0 ? groups->names[0] : NULL);
    at = note_text(at, entry->peer);
    return note_text(at, entry->command);
}

bool audit_notes_add(struct audit_notes *notes, const struct audit_entry *entry)
{
    struct buf *buf = &notes->buf;
    const bool is_short = is_like_last(notes, entry);
    struct audit_note *note;
    char *end;

    if (buf->capacity_bytes - buf->length_bytes < NOTE_BYTES_MAX &&
        !buf_reserve(buf, NOTE_BYTES_MAX)) {
        return false;
    }
    note = (struct audit_note *)(buf->data + buf->length_bytes);
    end = note_text((char *)(note + 1), entry->source);
    end = is_short ? end : note_others(end, notes, entry);
    *note = (struct audit_note){.ended_ns = entry->ended_ns,
                                .took_us = entry->took_us,
                                .bytes = (uint16_t)(end - (char *)note),
                                .succeeded = entry->succeeded,
                                .allowed = entry->allowed,
                                .is_short = is_short};
    buf->length_bytes += (size_t)(end - (char *)note);
    __builtin_prefetch(end + 128, 1); /* for the next note; the writer touched it last */
    return true;
}

/* --- Writer side. Each function writes at @at, unchecked, and returns the end. --- */

#define ADD(at, literal) ((char *)mempcpy(at, literal, sizeof(literal) - 1))

struct text {
    const char *start;
    uint16_t bytes;
};

/* Reads the text of a note at @at, and returns its end. */
static const char *read_text(const char *at, struct text *out)
{
    memcpy(&out->bytes, at, sizeof(out->bytes));
    out->start = at + sizeof(out->bytes);
    return out->start + (out->bytes != NO_TEXT ? out->bytes : 0);
}

/* snprintf() would dominate the cost of a line. */
static char *add_number(char *at, uint64_t number)
{
    char *end = at + 1;

    for (uint64_t rest = number; rest >= 10; rest /= 10) {
        end++;
    }
    for (char *digit = end; digit > at; number /= 10) {
        *--digit = (char)('0' + number % 10);
    }
    return end;
}

static bool is_plain_byte(unsigned char byte)
{
    return byte >= ' ' && byte != 0x7f && byte != '\\';
}

typedef uint8_t sixteen_bytes __attribute__((vector_size(16)));

/* Copy 16 bytes. Returns false unless all are is_plain_byte(). */
static bool copy_plain(char *to, const char *text)
{
    sixteen_bytes all;
    uint64_t halves[2];

    memcpy(&all, text, sizeof(all));
    memcpy(to, &all, sizeof(all));
    all = (sixteen_bytes)((all < ' ') | (all == 0x7f) | (all == '\\'));
    memcpy(halves, &all, sizeof(halves));
    return (halves[0] | halves[1]) == 0;
}

/* Escape a text so that it cannot inject a line or a field. Backslashes are escaped too, so "\x0a"
 * always means a newline and "\..." always means truncation. */
static char *add_text(char *at, struct text whole)
{
    const char *text = whole.start;
    const size_t bytes = whole.bytes;
    static const char digits[] = "0123456789abcdef";
    const size_t step = sizeof(sixteen_bytes);
    size_t done = 0;

    if (bytes == NO_TEXT) {
        return ADD(at, "null");
    }
    while (bytes - done >= step && copy_plain(at + done, text + done)) {
        done += step;
    }
    if (done > 0 && bytes - done < step && copy_plain(at + bytes - step, text + bytes - step)) {
        done = bytes;
    }
    for (at += done; done < bytes; done++) {
        unsigned char byte = (unsigned char)text[done];

        if (is_plain_byte(byte)) {
            *at++ = text[done];
        } else {
            at = ADD(at, "\\x");
            *at++ = digits[byte >> 4];
            *at++ = digits[byte & 15];
        }
    }
    return bytes == CUT_BYTES ? ADD(at, "\\...") : at;
}

/* Format a line from @source and the other texts of before->note. */
static char *add_full_line(char *at, struct text source, const char *authentication,
                           struct audit_line *before)
{
    const struct audit_note *note = before->note;
    const char *next = (const char *)(note + 1);
    struct text texts[TEXTS];

    for (unsigned i = 0; i < TEXTS; i++) {
        next = read_text(next, &texts[i]);
    }
    before->text = at;
    at = ADD(at, " INFO AUDIT_LOG - succeeded=");
    at = note->succeeded ? ADD(at, "true") : ADD(at, "false");
    at = note->allowed ? ADD(at, "\tallowed=true") : ADD(at, "\tallowed=false");
    at = add_text(ADD(at, "\tugi="), texts[USER]);
    if (texts[GROUP].bytes != NO_TEXT) {
        at = add_text(ADD(at, ","), texts[GROUP]);
    }
    at = stpcpy(ADD(at, " (AUTH="), authentication);
    at = add_text(ADD(at, ")\tip=/"), texts[PEER]);
    at = add_text(ADD(at, "\tcmd="), texts[COMMAND]);
    before->source = at = ADD(at, "\tsrc=");
    before->after_source = at = add_text(at, source);
    at = add_text(ADD(at, "\tdst="), texts[TARGET]);
    at = add_text(ADD(at, "\tperm="), texts[PERMISSION]);
    before->took = at = ADD(at, "\texecutionTimeUs=");
    return at;
}

char *audit_line_add(char *at, const struct audit_note *note, const char *authentication,
                     struct audit_line *before)
{
    struct text source;

    (void)read_text((const char *)(note + 1), &source);
    if (note->is_short && before->text != NULL) {
        at = mempcpy(at, before->text, (size_t)(before->source - before->text));
        at = add_text(at, source);
        at = mempcpy(at, before->after_source, (size_t)(before->took - before->after_source));
    } else {
        before->note = note->is_short ? before->note : note;
        at = add_full_line(at, source, authentication, before);
    }
    return ADD(add_number(at, note->took_us), "\tproto=rpc\n");
}
