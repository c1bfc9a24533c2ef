#include "common/web/json.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/chars.h"
#include "common/base/format.h"
#include "common/http/text.h"

json_t *web_bytes(const void *data, size_t bytes)
{
    const uint8_t *at = data;
    struct buf out = {0};
    bool ok = true;
    json_t *text = NULL;

    for (size_t done = 0; ok && done < bytes;) {
        uint32_t code;
        size_t taken = utf8_get(at + done, bytes - done, &code);

        ok = taken > 0 ? buf_append(&out, at + done, taken)
                       : buf_append(&out, "\xef\xbf\xbd", 3); /* U+FFFD */
        done += taken > 0 ? taken : 1;
    }
    if (ok) {
        text = json_stringn(out.length_bytes == 0 ? "" : (const char *)out.data, out.length_bytes);
    }
    buf_deinit(&out);
    return text;
}

json_t *web_text(const char *text)
{
    return text == NULL ? json_string("") : web_bytes(text, strlen(text));
}

json_t *web_url_text(const char *path)
{
    struct buf out = {0};
    json_t *text = NULL;

    if (http_escape(&out, path, "/")) {
        text = json_string(buf_text(&out));
    }
    buf_deinit(&out);
    return text;
}

json_t *web_size(int64_t bytes)
{
    char text[32];

    return json_string(format_size(bytes, text));
}

json_t *web_date(const struct conf *conf, int64_t wall_ms)
{
    char text[64];

    return web_text(
        format_date(conf_string(conf, CONF_ALLUXIO_USER_DATE_FORMAT_PATTERN), wall_ms, text));
}

json_t *web_duration(int64_t ms)
{
    char text[96];

    return json_string(format_duration(ms, text));
}

int web_percent(int64_t part, int64_t total)
{
    double percent = total <= 0 || part <= 0 ? 0 : 100.0 * (double)part / (double)total;

    return percent > 100 ? 100 : (int)percent;
}

int web_reply(struct web_response *answer, json_t *root)
{
    char *text = root == NULL ? NULL : json_dumps(root, JSON_COMPACT | JSON_ENCODE_ANY);
    bool made = text != NULL && buf_append_text(&answer->body, text);

    free(text);
    json_decref(root);
    return made ? 200 : 500;
}
