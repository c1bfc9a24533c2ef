/* The reader of java.util.Properties' format (its class documentation is the source). One pass over
 * the text: leading blanks of a logical line are skipped, a key ends at the first '=', ':' or blank
 * that is not escaped, the rest after the separator is the value. */
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "common/base/buf.h"
#include "common/base/chars.h"
#include "common/base/io.h"
#include "common/conf/conf_internal.h"

struct reader {
    const char *at, *end;
    unsigned line;
    struct buf key, value;
    struct alx_error *err;
};

static enum alx_code fail(struct reader *reader, unsigned line, const char *what)
{
    return alx_fail(reader->err, ALX_INVALID_ARGUMENT, "line %u: %s", line, what);
}

static bool is_blank(char c)
{
    return c == ' ' || c == '\t' || c == '\f';
}

static bool is_eol(char c)
{
    return c == '\n' || c == '\r';
}

/* Step over one end of line: \n, \r or \r\n. */
static void skip_eol(struct reader *reader)
{
    if (reader->at < reader->end) {
        reader->at += reader->end - reader->at >= 2 && memcmp(reader->at, "\r\n", 2) == 0 ? 2 : 1;
        reader->line++;
    }
}

static void skip_blanks(struct reader *reader)
{
    while (reader->at < reader->end && is_blank(*reader->at)) {
        reader->at++;
    }
}

/* After "\u": one code point, which takes two escapes when it lies beyond 16 bits. */
static enum alx_code read_unicode(struct reader *reader, struct buf *out)
{
    int code = reader->end - reader->at >= 4 ? chars_parse_hex(reader->at, 4) : -1;
    char text[4];

    if (code <= 0) {
        return fail(reader, reader->line, "\\u needs four hexadecimal digits, other than 0000");
    }
    reader->at += 4;
    if (code >= 0xd800 && code < 0xe000) {
        bool follows = reader->end - reader->at >= 6 && memcmp(reader->at, "\\u", 2) == 0;
        int low = follows ? chars_parse_hex(reader->at + 2, 4) : -1;

        if (code >= 0xdc00 || low < 0xdc00 || low >= 0xe000) {
            return fail(reader, reader->line, "half of a \\u surrogate pair");
        }
        reader->at += 6;
        code = 0x10000 + ((code - 0xd800) << 10) + (low - 0xdc00);
    }
    return buf_append(out, text, utf8_put(text, (uint32_t)code))
               ? ALX_OK
               : alx_fail(reader->err, ALX_RESOURCE_EXHAUSTED, "out of memory");
}

/* After a backslash: a continuation or an escaped character. */
static enum alx_code read_escape(struct reader *reader, struct buf *out)
{
    static const char from[] = "tnrf", to[] = "\t\n\r\f";
    const char *known;
    char c;

    if (reader->at == reader->end) {
        return ALX_OK; /* as java.util.Properties: a lone backslash at the end is dropped */
    }
    if (is_eol(*reader->at)) {
        skip_eol(reader);
        skip_blanks(reader);
        return ALX_OK;
    }
    c = *reader->at++;
    if (c == 'u') {
        return read_unicode(reader, out);
    }
    known = c != '\0' ? strchr(from, c) : NULL;
    c = known != NULL ? to[known - from] : c;
    return buf_append(out, &c, 1) ? ALX_OK
                                  : alx_fail(reader->err, ALX_RESOURCE_EXHAUSTED, "out of memory");
}

/* Append to @out until the end of the logical line, a key only until its separator. */
static enum alx_code read_text(struct reader *reader, bool key, size_t bytes_max, struct buf *out)
{
    enum alx_code code = ALX_OK;
    unsigned line = reader->line;

    buf_clear(out);
    while (code == ALX_OK && reader->at < reader->end && !is_eol(*reader->at)) {
        char c = *reader->at;

        if (key && (c == '=' || c == ':' || is_blank(c))) {
            break;
        }
        reader->at++;
        if (c == '\0') {
            return fail(reader, line, "a NUL byte: this is not a text file");
        }
        if (c == '\\') {
            code = read_escape(reader, out);
        } else if (!buf_append(out, &c, 1)) {
            return alx_fail(reader->err, ALX_RESOURCE_EXHAUSTED, "out of memory");
        }
        if (out->length_bytes > bytes_max) {
            return fail(reader, line, key ? "the key is too long" : "the value is too long");
        }
    }
    return code;
}

static enum alx_code read_entry(struct reader *reader, properties_entry_fn entry, void *context)
{
    unsigned line = reader->line;
    enum alx_code code = read_text(reader, true, CONF_KEY_BYTES_MAX, &reader->key);

    if (code != ALX_OK) {
        return code;
    }
    skip_blanks(reader);
    if (reader->at < reader->end && (*reader->at == '=' || *reader->at == ':')) {
        reader->at++;
        skip_blanks(reader);
    }
    code = read_text(reader, false, CONF_VALUE_BYTES_MAX, &reader->value);
    if (code != ALX_OK) {
        return code;
    }
    const char *key = buf_text(&reader->key), *value = buf_text(&reader->value);

    if (key == NULL || value == NULL) {
        return alx_fail(reader->err, ALX_RESOURCE_EXHAUSTED, "out of memory");
    }
    if (memchr(key, '\0', reader->key.length_bytes) != NULL ||
        memchr(value, '\0', reader->value.length_bytes) != NULL) {
        return fail(reader, line, "a NUL byte: this is not a text file"); /* came as an escape */
    }
    code = entry(context, key, value, line, reader->err);
    return code == ALX_OK ? ALX_OK : alx_wrap(reader->err, "line %u", line);
}

enum alx_code properties_parse(const char *text, size_t bytes, properties_entry_fn entry,
                               void *context, struct alx_error *err)
{
    struct reader reader = {.at = text, .end = text + bytes, .line = 1, .err = err};
    enum alx_code code = ALX_OK;

    while (code == ALX_OK && reader.at < reader.end) {
        skip_blanks(&reader);
        if (reader.at == reader.end) {
            break;
        }
        if (*reader.at == '#' || *reader.at == '!') {
            while (reader.at < reader.end && !is_eol(*reader.at)) {
                reader.at++;
            }
        }
        if (reader.at < reader.end && is_eol(*reader.at)) {
            skip_eol(&reader);
        } else if (reader.at < reader.end) {
            code = read_entry(&reader, entry, context);
        }
    }
    buf_deinit(&reader.key);
    buf_deinit(&reader.value);
    return code;
}

static enum alx_code read_all(int fd, const char *path, struct buf *out, struct alx_error *err)
{
    for (;;) {
        if (!buf_reserve(out, 65536)) {
            return alx_fail(err, ALX_RESOURCE_EXHAUSTED, "%s: out of memory", path);
        }
        ssize_t bytes = io_read(fd, out->data + out->length_bytes, 65536, IO_NEXT);

        if (bytes < 0) {
            return alx_from_errno(err, errno, "reading %s", path);
        }
        if (bytes == 0) {
            return ALX_OK;
        }
        out->length_bytes += (size_t)bytes;
        if (out->length_bytes > CONF_FILE_BYTES_MAX) {
            return alx_fail(err, ALX_INVALID_ARGUMENT, "%s is larger than %u bytes", path,
                            CONF_FILE_BYTES_MAX);
        }
    }
}

enum alx_code properties_read_file(const char *path, properties_entry_fn entry, void *context,
                                   struct alx_error *err)
{
    struct buf text = {0};
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    enum alx_code code;

    if (fd < 0) {
        return alx_from_errno(err, errno, "opening %s", path);
    }
    code = read_all(fd, path, &text, err);
    (void)close(fd); /* read only */
    if (code == ALX_OK) {
        code = properties_parse((const char *)text.data, text.length_bytes, entry, context, err);
        if (code != ALX_OK) {
            (void)alx_wrap(err, "%s", path);
        }
    }
    buf_deinit(&text);
    return code;
}
