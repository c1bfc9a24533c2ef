#include "common/web/site.h"

#include <stdio.h>
#include <string.h>

#include "common/base/log.h"
#include "common/base/log_kept.h"
#include "common/metrics/metrics.h"

#define VIEW_BYTES 65536 /* most log bytes per reply */

/* --- Pages --- */

/* Embed a file from page/ between the symbols page_NAME and page_NAME_end. */
#define EMBED(name, file)                                                                          \
    __asm__(".pushsection .rodata\n"                                                               \
            ".global page_" #name "\n"                                                             \
            "page_" #name ":\n"                                                                    \
            ".incbin \"" PAGE_DIR file "\"\n"                                                      \
            ".global page_" #name "_end\n"                                                         \
            "page_" #name "_end:\n"                                                                \
            ".byte 0\n"                                                                            \
            ".popsection\n");                                                                      \
    extern const char page_##name[] __attribute__((visibility("hidden")));                         \
    extern const char page_##name##_end[] __attribute__((visibility("hidden")))

EMBED(index, "index.html");
EMBED(script, "app.js");
EMBED(style, "style.css");
EMBED(icon, "icon.svg");

static const struct page {
    const char *path, *content_type, *data, *end;
} pages[] = {
    {"/", "text/html; charset=utf-8", page_index, page_index_end},
    {"/index.html", "text/html; charset=utf-8", page_index, page_index_end},
    {"/app.js", "text/javascript; charset=utf-8", page_script, page_script_end},
    {"/style.css", "text/css; charset=utf-8", page_style, page_style_end},
    {"/icon.svg", "image/svg+xml", page_icon, page_icon_end},
};

int web_site_page(void *context, const struct web_request *request, struct web_response *answer)
{
    const struct web_site *site = context;
    const struct page *page = pages; /* default for Alluxio's URLs, which the script routes */

    if (!conf_bool(site->conf, CONF_ALLUXIO_WEB_UI_ENABLED)) {
        return web_refuse(answer, 404,
                          "the web UI is disabled: " CONF_ALLUXIO_WEB_UI_ENABLED "=false");
    }
    for (size_t i = 0; i < sizeof(pages) / sizeof(pages[0]); i++) {
        if (strcmp(pages[i].path, web_path(request)) == 0) {
            page = &pages[i];
        }
    }
    answer->content_type = page->content_type;
    return buf_append(&answer->body, page->data, (size_t)(page->end - page->data)) ? 200 : 500;
}

struct web_server *web_site_start_for_jobs(const struct conf *conf, const char *host_key,
                                           const char *default_host, uint16_t port)
{
    const char *bind_host =
        conf_is_set(conf, host_key) ? conf_string(conf, host_key) : default_host;
    struct web_server *server = NULL;
    struct alx_error err;

    if (conf_bool(conf, CONF_ALLUXD_JOB_MASTER_ENABLED) &&
        web_server_start(bind_host, port, NULL, &server, &err) != ALX_OK) {
        LOG_INFO("event=job_web_port_off reason=\"%s\"", log_text(err.message));
    }
    return server;
}

/* --- Configuration --- */

static void add_triple(void *context, const char *key, const char *value, const char *source)
{
    (void)json_array_append_new(context,
                                json_pack("{s:o, s:o, s:o}", "left", web_text(key), "middle",
                                          web_text(value), "right", web_text(source)));
}

int web_site_config(void *context, const struct web_request *request, struct web_response *answer)
{
    const struct web_site *site = context;
    json_t *properties = json_array();

    (void)request;
    conf_for_each(site->conf, true, add_triple, properties);
    /* Every path may be cached. */
    return web_reply(answer,
                     json_pack("{s:o, s:[s]}", "configuration", properties, "whitelist", "/"));
}

static void add_property(void *context, const char *key, const char *value, const char *source)
{
    (void)source;
    (void)json_object_set_new(context, key, value == NULL ? json_null() : web_text(value));
}

json_t *web_configuration(const struct conf *conf)
{
    json_t *object = json_object();

    conf_for_each(conf, true, add_property, object);
    return object;
}

/* --- The log --- */

bool web_site_shows_files(const struct conf *conf)
{
    return conf_bool(conf, CONF_ALLUXIO_WEB_FILE_INFO_ENABLED);
}

int web_site_logs(void *context, const struct web_request *request, struct web_response *answer)
{
    const struct web_site *site = context;
    const char *path = web_argument(request, "path");
    int64_t offset = web_count(request, "offset", 0);
    struct buf log = {0};
    char name[32];
    uint64_t dropped;
    json_t *reply;
    int status;

    if (offset < 0) {
        return web_refuse(answer, 400, "offset must be a non-negative number");
    }
    if (!web_site_shows_files(site->conf)) {
        return web_refuse(answer, 403,
                          "the log is not shown: " CONF_ALLUXIO_WEB_FILE_INFO_ENABLED "=false");
    }
    status = web_admit(request, answer);
    if (status != 200) {
        return status;
    }
    (void)snprintf(name, sizeof(name), "%s.log", site->role);
    if (path != NULL && path[0] != '\0' && strcmp(path + (path[0] == '/'), name) != 0) {
        return web_refuse(answer, 404, "no such log: omit path= to list the logs");
    }
    if (!log_kept(&log, &dropped)) {
        buf_deinit(&log);
        return 500;
    }
    reply =
        json_pack("{s:b, s:s, s:s, s:s, s:i, s:I}", "debug", 0, "currentPath", name, "fatalError",
                  "", "invalidPathError", "", "ntotalFile", 1, "dropped", (json_int_t)dropped);
    if (path == NULL || path[0] == '\0') {
        (void)json_object_set_new(reply, "fileInfos",
                                  json_pack("[{s:s, s:s, s:b, s:o, s:I}]", "name", name,
                                            "absolutePath", name, "isDirectory", 0, "size",
                                            web_size((int64_t)log.length_bytes), "sizeBytes",
                                            (json_int_t)log.length_bytes));
        (void)json_object_set_new(reply, "fileData", json_null());
    } else {
        int64_t length = (int64_t)log.length_bytes;

        if (web_argument(request, "end") != NULL) {
            offset = offset < length ? length - offset : 0;
        }
        offset = offset < length ? offset : length;
        length = length - offset < VIEW_BYTES ? length - offset : VIEW_BYTES;
        (void)json_object_set_new(
            reply, "fileData",
            web_bytes(log.data == NULL ? "" : (char *)log.data + offset, (size_t)length));
        (void)json_object_set_new(reply, "fileInfos", json_null());
        (void)json_object_set_new(reply, "viewingOffset", json_integer(offset));
    }
    buf_deinit(&log);
    return web_reply(answer, reply);
}

/* --- Metrics --- */

static void add_metric(void *context, const char *name, enum metric_kind kind, double value)
{
    (void)kind;
    (void)json_object_set_new(context, name, json_integer((json_int_t)value));
}

json_t *web_metrics(void)
{
    json_t *object = json_object();

    metrics_for_each(add_metric, object);
    return object;
}

struct counters {
    const char *prefix;
    json_t *object;
};

static void add_counter(void *context, const char *name, enum metric_kind kind, double value)
{
    const struct counters *counters = context;
    size_t bytes = strlen(counters->prefix);

    if (kind != METRIC_GAUGE && strncmp(name, counters->prefix, bytes) == 0) {
        (void)json_object_set_new(counters->object, name + bytes,
                                  json_pack("{s:I}", "count", (json_int_t)value));
    }
}

json_t *web_counters(const char *prefix)
{
    struct counters counters = {.prefix = prefix, .object = json_object()};

    metrics_for_each_kept(add_counter, &counters);
    return counters.object;
}

json_t *web_used_of(int64_t total_bytes, int64_t used_bytes)
{
    return json_pack("{s:I, s:I}", "total", (json_int_t)total_bytes, "used",
                     (json_int_t)used_bytes);
}

json_t *web_storage(const char *alias, int64_t capacity_bytes, int64_t used_bytes)
{
    int used = web_percent(used_bytes, capacity_bytes);

    return json_pack("{s:o, s:o, s:o, s:o, s:i, s:i, s:I, s:I}", "storageTierAlias",
                     web_text(alias), "capacity", web_size(capacity_bytes), "usedCapacity",
                     web_size(used_bytes), "freeCapacity", web_size(capacity_bytes - used_bytes),
                     "usedSpacePercent", used, "freeSpacePercent", 100 - used, "capacityBytes",
                     (json_int_t)capacity_bytes, "usedBytes", (json_int_t)used_bytes);
}
