#include "common/base/chars.h"

#include <ctype.h>
#include <string.h>

size_t chars_trim_end(const char *text, size_t bytes, const char *set)
{
    while (bytes > 0 && strchr(set, text[bytes - 1]) != NULL) {
        bytes--;
    }
    return bytes;
}

int chars_parse_hex(const char *text, size_t digits)
{
    int value = 0;

    for (size_t i = 0; i < digits; i++) {
        if (!isxdigit((unsigned char)text[i])) {
            return -1;
        }
        value = value * 16 + (text[i] <= '9' ? text[i] - '0' : (text[i] | 0x20) - 'a' + 10);
    }
    return value;
}

char *chars_from_buf(struct buf *buf, bool ok)
{
    const char *text = ok ? buf_text(buf) : NULL;
    char *copy = text != NULL ? strdup(text) : NULL;

    buf_deinit(buf);
    return copy;
}

size_t utf8_put(char *out, uint32_t code)
{
    static const uint8_t leads[] = {0, 0, 0xc0, 0xe0, 0xf0};
    size_t count = code < 0x80 ? 1 : code < 0x800 ? 2 : code < 0x10000 ? 3 : 4;

    for (size_t i = count - 1; i > 0; i--, code >>= 6) {
        out[i] = (char)(0x80 | (code & 0x3f));
    }
    out[0] = (char)(leads[count] | code);
    return count;
}

size_t utf8_get(const uint8_t *text, size_t bytes, uint32_t *out_code)
{
    static const uint32_t least[] = {0, 0, 0x80, 0x800, 0x10000};
    size_t count = text[0] >= 0xf0 ? 4 : text[0] >= 0xe0 ? 3 : text[0] >= 0xc0 ? 2 : 1;
    uint32_t code = text[0] & (0xffu >> count);

    if ((text[0] & 0xc0) == 0x80 || text[0] >= 0xf8 || count > bytes) {
        return 0;
    }
    for (size_t i = 1; i < count; i++) {
        if ((text[i] & 0xc0) != 0x80) {
            return 0;
        }
        code = code << 6 | (text[i] & 0x3fu);
    }
    *out_code = code;
    return code < least[count] || (code >= 0xd800 && code <= 0xdfff) || code > 0x10ffff ? 0 : count;
}
