/* JSON replies in the format that Alluxio's pages and dashboards expect. The caller owns each
 * returned value, which is NULL if out of memory. Jansson's *_new() functions take ownership even
 * when they fail. */
#ifndef ALX_WEB_JSON_H
#define ALX_WEB_JSON_H

#include <jansson.h>

#include "common/conf/conf.h"
#include "common/net/web.h"

/* Convert bytes to a string, replacing invalid UTF-8 with U+FFFD. NULL gives "". */
json_t *web_text(const char *text);
json_t *web_bytes(const void *data, size_t bytes);
/* Percent-encode a path, so that any bytes survive a round trip through a URL. */
json_t *web_url_text(const char *path);
/* Format as Alluxio does: "64.00MB", "12-24-2026 18:00:00:000". */
json_t *web_size(int64_t bytes);
json_t *web_date(const struct conf *conf, int64_t wall_ms);
json_t *web_duration(int64_t ms);
/* Return @part as a percentage of @total, 0 to 100. */
int web_percent(int64_t part, int64_t total);

/* Serialize @root as the reply body and release it. Return the HTTP status. */
int web_reply(struct web_response *answer, json_t *root);

#endif
