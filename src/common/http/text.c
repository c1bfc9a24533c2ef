#include "common/http/text.h"

#include <curl/curl.h>
#include <string.h>

#include "common/base/chars.h"

bool http_escape(struct buf *out, const char *text, const char *kept)
{
    static const char digits[] = "0123456789ABCDEF";

    for (; *text != '\0'; text++) {
        unsigned char byte = (unsigned char)*text;
        bool plain = (byte >= 'A' && byte <= 'Z') || (byte >= 'a' && byte <= 'z') ||
                     (byte >= '0' && byte <= '9') || strchr("-_.~", byte) != NULL ||
                     strchr(kept, byte) != NULL;
        const char escaped[3] = {'%', digits[byte >> 4], digits[byte & 15]};

        if (!(plain ? buf_append(out, text, 1) : buf_append(out, escaped, 3))) {
            return false;
        }
    }
    return true;
}

bool http_unescape(char *text)
{
    char *to = text;

    while (*text != '\0') {
        int byte = text[0] == '%' ? chars_parse_hex(text + 1, 2) : -1;

        if (byte < 0) {
            *to++ = *text++;
        } else if (byte == 0) {
            return false;
        } else {
            *to++ = (char)byte;
            text += 3;
        }
    }
    *to = '\0';
    return true;
}

bool http_resolve(struct buf *out, const char *base, const char *reference)
{
    CURLU *url = curl_url();
    char *text = NULL;
    bool ok = url != NULL && curl_url_set(url, CURLUPART_URL, base, 0) == CURLUE_OK &&
              curl_url_set(url, CURLUPART_URL, reference, CURLU_URLENCODE) == CURLUE_OK &&
              curl_url_get(url, CURLUPART_URL, &text, 0) == CURLUE_OK && buf_append_text(out, text);

    curl_free(text);
    curl_url_cleanup(url);
    return ok;
}

bool http_parse_date(const char *text, int64_t *out_s)
{
    time_t time = curl_getdate(text, NULL);

    if (time == -1) {
        return false;
    }
    *out_s = time;
    return true;
}
